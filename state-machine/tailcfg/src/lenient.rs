//! Parses messages of clients.
//!
//! Go ignores the case of JSON keys, and clients rely on it: the Go client writes `Hostinfo` and `IPNVersion` where the
//! Rust client writes `HostInfo` and `IpnVersion`. So a message is first converted to the spelling of `tailcfg.go`,
//! with a table of names and types, and then deserialised. The table also rejects values of the wrong type: parts of a
//! message are sent to peers, and would end their streams.

use std::fmt;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The maximum size of a message.
pub const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The maximum nesting of objects and lists; messages need five levels.
const DEPTH_MAX: usize = 16;
/// Each object or list takes some hundred bytes of memory, and three of text.
const CONTAINERS_MAX: usize = 16_384;

/// A message of a client.
pub trait ClientMessage: DeserializeOwned {
    /// Its fields, in the spelling of `tailcfg.go`.
    const FIELDS: MessageFields;
}

/// The fields of an object.
#[derive(Clone, Copy, Debug)]
pub struct MessageFields {
    /// Canonical names and types.
    pub known: &'static [(&'static str, FieldKind)],
    /// Whether unknown fields are kept, for the client itself.
    pub keep_unknown: bool,
}

/// The type of a value.
#[derive(Clone, Copy, Debug)]
pub enum FieldKind {
    /// A string.
    Text,
    /// `true` or `false`.
    Bool,
    /// A signed integer of 64 bits.
    Integer,
    /// An unsigned integer.
    Unsigned,
    /// An unsigned integer of 16 bits.
    Port,
    /// Any number.
    Number,
    /// A list of strings.
    Texts,
    /// A list of integers.
    Integers,
    /// A list of network prefixes.
    Prefixes,
    /// An object with arbitrary names and numbers.
    NumberMap,
    /// An object with known fields.
    Object(&'static MessageFields),
    /// A list of objects with known fields.
    Objects(&'static MessageFields),
    /// Any value, unchanged.
    Any,
}

/// Why a message is invalid. Contains only the names of fields, no values.
#[derive(Debug)]
pub enum DecodeError {
    /// Longer than [`MESSAGE_BYTES_MAX`].
    TooLong { bytes: usize },
    /// Not JSON.
    Syntax(serde_json::Error),
    /// It has too many objects and lists.
    TooManyParts,
    /// The nesting is too deep.
    TooDeep,
    /// A field has the wrong type.
    WrongKind { field: String, expected: &'static str },
    /// The fields do not form a valid message.
    Content(serde_json::Error),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::TooLong { bytes } => {
                write!(f, "the message has {bytes} bytes, but the limit is {MESSAGE_BYTES_MAX}")
            }
            DecodeError::Syntax(_) => f.write_str("message is not JSON"),
            DecodeError::TooManyParts => write!(f, "message has more than {CONTAINERS_MAX} objects and lists"),
            DecodeError::TooDeep => write!(f, "message nests deeper than {DEPTH_MAX} levels"),
            DecodeError::WrongKind { field, expected } => write!(f, "field {field} of the message is not {expected}"),
            DecodeError::Content(_) => f.write_str("message has unusable fields"),
        }
    }
}

impl std::error::Error for DecodeError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            DecodeError::Syntax(error) | DecodeError::Content(error) => Some(error),
            _ => None,
        }
    }
}

/// Parses a message: keys in any case, `null` as absent, unknown fields ignored.
pub fn from_client_json<T: ClientMessage>(bytes: &[u8]) -> Result<T, DecodeError> {
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(DecodeError::TooLong { bytes: bytes.len() });
    }
    if bytes.iter().filter(|byte| matches!(byte, b'{' | b'[')).count() > CONTAINERS_MAX {
        return Err(DecodeError::TooManyParts);
    }
    let value: Value = serde_json::from_slice(bytes).map_err(DecodeError::Syntax)?;
    let value = normal_object(value, &T::FIELDS, "message", 0)?;
    serde_json::from_value(value).map_err(DecodeError::Content)
}

fn normal_object(value: Value, fields: &MessageFields, at: &str, depth: usize) -> Result<Value, DecodeError> {
    if depth > DEPTH_MAX {
        return Err(DecodeError::TooDeep);
    }
    let Value::Object(object) = value else { return Err(wrong(at, "an object")) };
    let mut normal = Map::new();
    for (key, value) in object {
        if value.is_null() {
            continue;
        }
        match fields.known.iter().find(|(name, _)| name.eq_ignore_ascii_case(&key)) {
            Some((name, kind)) => {
                let exact = *name == key;
                let value = normal_value(value, *kind, name, depth + 1)?;
                // If a field exists in two spellings, the canonical one counts.
                if exact || !normal.contains_key(*name) {
                    normal.insert((*name).to_owned(), value);
                }
            }
            // Go also matches `ſ` with `s`, and would read such a field as a known one.
            None if fields.keep_unknown && key.is_ascii() => {
                normal.insert(key, without_nulls(value, depth + 1)?);
            }
            None => {}
        }
    }
    Ok(Value::Object(normal))
}

fn normal_value(value: Value, kind: FieldKind, at: &str, depth: usize) -> Result<Value, DecodeError> {
    let fits = match kind {
        FieldKind::Object(fields) => return normal_object(value, fields, at, depth),
        FieldKind::Objects(fields) => {
            let list = list(value, at)?.into_iter().map(|one| normal_object(one, fields, at, depth + 1));
            return list.collect::<Result<_, _>>().map(Value::Array);
        }
        FieldKind::Prefixes => return masked_prefixes(value, at),
        FieldKind::Any => return Ok(value),
        FieldKind::Text => value.is_string(),
        FieldKind::Bool => value.is_boolean(),
        FieldKind::Integer => value.is_i64(),
        FieldKind::Unsigned => value.is_u64(),
        FieldKind::Port => value.as_u64().is_some_and(|number| number <= u64::from(u16::MAX)),
        FieldKind::Number => value.is_number(),
        FieldKind::Texts => value.as_array().is_some_and(|list| list.iter().all(Value::is_string)),
        FieldKind::Integers => value.as_array().is_some_and(|list| list.iter().all(Value::is_i64)),
        FieldKind::NumberMap => value.as_object().is_some_and(|map| map.values().all(Value::is_number)),
    };
    if fits { Ok(value) } else { Err(wrong(at, expected(kind))) }
}

fn expected(kind: FieldKind) -> &'static str {
    match kind {
        FieldKind::Text => "a string",
        FieldKind::Bool => "true or false",
        FieldKind::Integer => "a whole number",
        FieldKind::Unsigned => "a non-negative whole number",
        FieldKind::Port => "a number from 0 to 65535",
        FieldKind::Number => "a number",
        FieldKind::Texts => "a list of strings",
        FieldKind::Integers => "a list of whole numbers",
        FieldKind::Prefixes => "a list of network prefixes",
        FieldKind::NumberMap => "an object of numbers",
        FieldKind::Object(_) => "an object",
        FieldKind::Objects(_) => "a list of objects",
        FieldKind::Any => "a value",
    }
}

/// Prefixes without host bits: peers reject others in some fields.
fn masked_prefixes(value: Value, at: &str) -> Result<Value, DecodeError> {
    let masked = |one: Value| {
        let prefix = one.as_str().and_then(|text| text.parse::<ipnet::IpNet>().ok());
        prefix
            .map(|prefix| Value::String(prefix.trunc().to_string()))
            .ok_or_else(|| wrong(at, expected(FieldKind::Prefixes)))
    };
    list(value, at)?.into_iter().map(masked).collect::<Result<_, _>>().map(Value::Array)
}

fn list(value: Value, at: &str) -> Result<Vec<Value>, DecodeError> {
    match value {
        Value::Array(list) => Ok(list),
        _ => Err(wrong(at, "a list")),
    }
}

/// Values that are sent to peers must not contain `null`.
fn without_nulls(value: Value, depth: usize) -> Result<Value, DecodeError> {
    if depth > DEPTH_MAX {
        return Err(DecodeError::TooDeep);
    }
    Ok(match value {
        Value::Object(object) => {
            let mut kept = Map::new();
            for (key, value) in object.into_iter().filter(|(_, value)| !value.is_null()) {
                kept.insert(key, without_nulls(value, depth + 1)?);
            }
            Value::Object(kept)
        }
        Value::Array(list) => {
            let kept = list.into_iter().filter(|one| !one.is_null()).map(|one| without_nulls(one, depth + 1));
            Value::Array(kept.collect::<Result<_, _>>()?)
        }
        other => other,
    })
}

fn wrong(at: &str, expected: &'static str) -> DecodeError {
    DecodeError::WrongKind { field: at.to_owned(), expected }
}
