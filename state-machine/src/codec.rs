//! Encodes values: one version byte, then MessagePack with field names.
//!
//! Names are used instead of positions, so that fields and variants can be added: an older program skips unknown
//! fields, a newer one uses defaults for missing ones. A reader checks the length first, limits the nesting, and
//! requires that all bytes are used.

use serde::{Serialize, de::DeserializeOwned};

use crate::{command::LogEntry, outcome::CommandResult};

/// The format written by this program.
pub const FORMAT: u8 = 1;

/// The longest encoded entry of the log that is read.
pub const ENTRY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The longest encoded answer that is read.
pub const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// The longest encoded row of a table that is read.
pub const ROW_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum nesting of maps and lists, three times what the deepest value needs.
const DEPTH_MAX: usize = 32;

/// Why bytes cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("nothing to decode: the value is empty")]
    Empty,
    #[error("{bytes} bytes exceed the limit of {max}")]
    TooLong { bytes: usize, max: usize },
    #[error("format version {found} is not supported by this version of hsraft (it supports {FORMAT}); upgrade it")]
    Version { found: u8 },
    #[error("cannot be decoded: {0}")]
    Malformed(String),
    #[error("{0} bytes are left over after the value")]
    Trailing(usize),
    #[error("table {0} is not supported by this version of hsraft; upgrade it")]
    UnknownTable(u8),
    #[error("malformed key in table {table}")]
    Key { table: &'static str },
    #[error("a row of table {table} does not match its key")]
    Misplaced { table: &'static str },
    #[error("not a snapshot: {0}")]
    Snapshot(&'static str),
    #[error("the snapshot is damaged: its checksum does not match; fetch another one")]
    Checksum,
}

/// The size of a command in the log.
pub fn command_bytes(command: &crate::Command) -> usize {
    encode(command).len()
}

/// Encodes an entry of the log.
pub fn encode_entry(entry: &LogEntry) -> Vec<u8> {
    encode(entry)
}

/// Decodes an entry of the log.
pub fn decode_entry(bytes: &[u8]) -> Result<LogEntry, DecodeError> {
    decode(bytes, ENTRY_BYTES_MAX)
}

/// Encodes an answer, for the member that forwarded the request.
pub fn encode_answer(answer: &CommandResult) -> Vec<u8> {
    encode(answer)
}

/// Decodes an answer.
pub fn decode_answer(bytes: &[u8]) -> Result<CommandResult, DecodeError> {
    decode(bytes, ANSWER_BYTES_MAX)
}

/// The version byte and the value.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    bytes.push(FORMAT);
    let mut serializer = rmp_serde::Serializer::new(&mut bytes).with_struct_map();
    value.serialize(&mut serializer).expect("our types have no maps of unknown length, and a Vec takes every byte");
    bytes
}

/// The reverse of [`encode`].
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], max: usize) -> Result<T, DecodeError> {
    if bytes.len() > max {
        return Err(DecodeError::TooLong { bytes: bytes.len(), max });
    }
    let (&version, body) = bytes.split_first().ok_or(DecodeError::Empty)?;
    if version != FORMAT {
        return Err(DecodeError::Version { found: version });
    }
    let mut deserializer = rmp_serde::Deserializer::new(body);
    deserializer.set_max_depth(DEPTH_MAX);
    let value = T::deserialize(&mut deserializer).map_err(|e| DecodeError::Malformed(e.to_string()))?;
    match deserializer.get_ref().len() {
        0 => Ok(value),
        left => Err(DecodeError::Trailing(left)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Outcome, Refusal, RequestId, Timestamp, UserId};

    fn entry() -> LogEntry {
        LogEntry {
            api: None,
            request: Some(RequestId(u128::MAX - 7)),
            at: Timestamp(1_700_000_000_000),
            by: "cli".into(),
            command: Command::RenameUser { user: UserId(1), name: "alice".into() },
        }
    }

    #[test]
    fn entries_and_answers_go_both_ways() {
        assert_eq!(decode_entry(&encode_entry(&entry())), Ok(entry()));
        let elapse = LogEntry { command: Command::Elapse, request: None, ..entry() };
        assert_eq!(decode_entry(&encode_entry(&elapse)), Ok(elapse));
        for answer in [Ok(Outcome::Done), Ok(Outcome::Changed(7)), Err(Refusal::KeyUsed)] {
            assert_eq!(decode_answer(&encode_answer(&answer)), Ok(answer));
        }
    }

    #[test]
    fn bad_bytes_are_refused() {
        let good = encode_entry(&entry());
        assert_eq!(decode_entry(&[]), Err(DecodeError::Empty));
        assert_eq!(decode_entry(&[9, 1, 2]), Err(DecodeError::Version { found: 9 }));
        let mut long = good.clone();
        long.push(0);
        assert_eq!(decode_entry(&long), Err(DecodeError::Trailing(1)));
        for cut in 1..good.len() {
            assert!(matches!(decode_entry(&good[..cut]), Err(DecodeError::Malformed(_))), "cut at {cut}");
        }
        // Limits the recursion before the stack overflows.
        let mut deep = vec![FORMAT];
        deep.extend(std::iter::repeat_n(0x91, 100_000));
        assert!(decode_entry(&deep).is_err());
        assert!(matches!(decode_answer(&vec![FORMAT; ANSWER_BYTES_MAX + 1]), Err(DecodeError::TooLong { .. })));
    }
}
