//! Two kinds of file. Each is: magic, length and bytes of the head (encoding.rs), the body, CRC32C of everything before.
//!
//! The body of a full backup is State's own snapshot; the body of a segment is log rows, each preceded by its length.
//! If the magic ends in 2, the body is compressed with zstd.

use std::io::{self, Read};

use bytes::Bytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use state_machine::{LogHistory, Revision, State, codec};

use crate::encoding::{self, Blob, types::Entry};

const FULL: &[u8; 8] = b"HSRFULL1";
const SEGMENT: &[u8; 8] = b"HSRLOGS1";

/// The last byte of the magic of a compressed file.
const COMPRESSED: u8 = b'2';
/// Its window of 2 MiB spans the largest policy, so each version in the history costs only its differences.
const ZSTD_LEVEL: i32 = 8;
/// Shorter matches are mostly chance in the audit log's hashes and keys, and cost more than they save.
const MATCH_BYTES_MIN: u32 = 7;
/// More than a member can hold.
const BODY_BYTES_MAX: u64 = 4 << 30;

pub(super) fn compress(body: &[u8]) -> Vec<u8> {
    let compressed = zstd::bulk::Compressor::new(ZSTD_LEVEL).and_then(|mut compressor| {
        compressor.set_parameter(zstd::zstd_safe::CParameter::MinMatch(MATCH_BYTES_MIN))?;
        compressor.compress(body)
    });
    compressed.expect("compression in memory does not fail")
}

fn decompress(bytes: &[u8]) -> io::Result<Bytes> {
    let mut body = Vec::new();
    zstd::Decoder::with_buffer(bytes)?.take(BODY_BYTES_MAX).read_to_end(&mut body)?;
    Ok(body.into())
}

fn compressed(magic: &[u8; 8]) -> [u8; 8] {
    let mut magic = *magic;
    magic[7] = COMPRESSED;
    magic
}

fn write_compressed<H: Serialize>(magic: &[u8; 8], head: &H, body: &[u8]) -> Vec<u8> {
    write(&compressed(magic), head, &compress(body))
}

fn read_whole<H: DeserializeOwned>(magic: &[u8; 8], file: &Bytes) -> Result<(H, Bytes), String> {
    let (head, body) = read(magic, file)?;
    Ok((head, if file.starts_with(magic) { body } else { decompress(&body).map_err(|error| error.to_string())? }))
}

/// Header of a full backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FullBackupHeader {
    pub cluster_id: String,
    /// Name of the member that wrote it.
    pub member: String,
    /// The log index it reflects.
    pub index: u64,
    pub term: u64,
    /// When it was written, in milliseconds since 1970.
    pub taken_ms: u64,
    /// The State's own time: of the last command in it.
    pub state_ms: u64,
    pub state_hash: Blob,
    /// Version of the program.
    pub program: String,
    #[serde(skip_serializing_if = "LogHistory::has_no_terms")]
    pub history: LogHistory,
    /// The clusters that this one has superseded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
}

/// Header of a log segment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogSegmentHeader {
    pub cluster_id: String,
    pub member: String,
    pub first: u64,
    pub last: u64,
    pub term: u64,
    pub taken_ms: u64,
    /// Of the log that it was cut from, which may go on after it.
    #[serde(skip_serializing_if = "LogHistory::has_no_terms")]
    pub history: LogHistory,
}

/// A decoded full backup.
#[derive(Clone, Debug)]
pub struct FullBackup {
    pub head: FullBackupHeader,
    pub state: State,
}

fn write<H: Serialize>(magic: &[u8; 8], head: &H, body: &[u8]) -> Vec<u8> {
    let head = encoding::encode(head);
    let mut file = Vec::with_capacity(magic.len() + 4 + head.len() + body.len() + 4);
    file.extend(magic);
    file.extend((head.len() as u32).to_le_bytes());
    file.extend(head);
    file.extend(body);
    let sum = crc32c::crc32c(&file);
    file.extend(sum.to_le_bytes());
    file
}

fn read<H: DeserializeOwned>(magic: &[u8; 8], file: &Bytes) -> Result<(H, Bytes), String> {
    let (body, sum) = file.split_last_chunk::<4>().ok_or("it is too short")?;
    if crc32c::crc32c(body) != u32::from_le_bytes(*sum) {
        return Err("the checksum does not match".into());
    }
    let rest = body
        .strip_prefix(magic)
        .or(body.strip_prefix(&compressed(magic)))
        .ok_or("unknown file type, possibly written by a newer version")?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or("it is too short")?;
    let length = u32::from_le_bytes(*length) as usize;
    let head = rest.get(..length).ok_or("it is too short")?;
    let head = encoding::decode(head).map_err(|error| error.to_string())?;
    Ok((head, file.slice(magic.len() + 4 + length..body.len())))
}

/// Encodes a full backup.
pub fn full_to_file(head: &FullBackupHeader, state: &State) -> Vec<u8> {
    write_compressed(FULL, head, &state.to_snapshot())
}

/// The same in the form that every release reads.
pub fn full_to_uncompressed_file(head: &FullBackupHeader, state: &State) -> Vec<u8> {
    write(FULL, head, &state.to_snapshot())
}

/// Reads [`full_to_file`] and compares the State's hash.
pub fn full_from_file(file: &Bytes) -> Result<FullBackup, String> {
    let (head, body): (FullBackupHeader, Bytes) = read_whole(FULL, file)?;
    let state = State::from_snapshot(&body).map_err(|error| error.to_string())?;
    if state.hash_in_backup()[..] != head.state_hash.0[..] || state.revision().0 != head.index {
        return Err("the state does not match the header".into());
    }
    Ok(FullBackup { head, state })
}

/// The head alone; the checksum over everything is compared all the same.
pub fn full_head(file: &Bytes) -> Result<FullBackupHeader, String> {
    read(FULL, file).map(|(head, _)| head)
}

pub fn segment_head(file: &Bytes) -> Result<LogSegmentHeader, String> {
    read(SEGMENT, file).map(|(head, _)| head)
}

/// Encodes a log segment.
pub fn segment_to_file(head: &LogSegmentHeader, entries: &[Entry]) -> Vec<u8> {
    let mut body = Vec::new();
    for entry in entries {
        let row = encoding::entry_to_row(entry);
        body.extend((row.len() as u32).to_le_bytes());
        body.extend(row);
    }
    write_compressed(SEGMENT, head, &body)
}

/// Reads [`segment_to_file`].
pub fn segment_from_file(file: &Bytes) -> Result<(LogSegmentHeader, Vec<Entry>), String> {
    let (head, body): (LogSegmentHeader, Bytes) = read_whole(SEGMENT, file)?;
    let mut entries = Vec::new();
    let mut rest = &body[..];
    while let Some((length, more)) = rest.split_first_chunk::<4>() {
        let (row, more) = more.split_at_checked(u32::from_le_bytes(*length) as usize).ok_or("truncated entry")?;
        let entry = encoding::entry_from_row(row).map_err(|error| error.to_string())?;
        if entry.log_id.index != head.first + entries.len() as u64 {
            return Err(format!(
                "found entry {} where entry {} was expected",
                entry.log_id.index,
                head.first + entries.len() as u64
            ));
        }
        entries.push(entry);
        rest = more;
    }
    if !rest.is_empty() || entries.last().is_none_or(|entry| entry.log_id.index != head.last) {
        return Err("the last entry does not match the header".into());
    }
    Ok((head, entries))
}

/// Applies one entry to a State as a member does. `Ok(false)`: the entry is later than `until_ms`, nothing happened.
pub fn apply(state: &mut State, entry: &Entry, until_ms: Option<u64>) -> Result<bool, String> {
    let (revision, term) = (Revision(entry.log_id.index), entry.log_id.leader_id.term);
    let EntryPayload::Normal(payload) = &entry.payload else {
        state.advance(revision);
        state.record_term(term, None);
        return Ok(true);
    };
    let command = codec::decode_entry(&payload.0).map_err(|error| format!("log entry {revision}: {error}"))?;
    if until_ms.is_some_and(|until| command.at.0 > until) {
        return Ok(false);
    }
    // A refused command changes nothing, as at the first time.
    let _ = state.apply_entry(revision, &command);
    state.record_term(term, Some(command.at));
    Ok(true)
}
