//! How ids and times are written in JSON. Each type is for `#[serde(with = "…")]`, and has the schema of what it writes.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serializer};
use state_machine::Timestamp;

macro_rules! schema {
    ($name:ident, $schema:tt) => {
        schema!($name, written: $schema, read: $schema);
    };
    ($name:ident, written: $written:tt, read: $read:tt) => {
        impl JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(generator: &mut SchemaGenerator) -> Schema {
                match generator.contract().is_serialize() {
                    true => json_schema!($written),
                    false => json_schema!($read),
                }
            }
        }
    };
}

/// An id: written as a string, read from a string or a number.
pub struct Id;

schema!(Id, { "type": "string", "format": "uint64" });

impl Id {
    pub fn serialize<S: Serializer>(id: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    /// Absent and empty are 0.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let name = NameOrId::deserialize(deserializer)?;
        if name.is_empty() {
            return Ok(0);
        }
        name.parse().map_err(|_| serde::de::Error::custom(format!("{name:?} is not an id (a whole number)")))
    }
}

/// An [`Id`] in a field that may be left out.
pub struct OptionalId;

schema!(OptionalId, { "type": "string", "format": "uint64" });

impl OptionalId {
    pub fn serialize<S: Serializer>(id: &Option<u64>, serializer: S) -> Result<S::Ok, S::Error> {
        Id::serialize(&id.unwrap_or_default(), serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
        Id::deserialize(deserializer).map(Some)
    }
}

/// A name or an id, as people and old consoles mix them: read from a string, a number or null, and kept as text.
pub struct NameOrId;

schema!(NameOrId, { "type": ["string", "integer", "null"] });

impl NameOrId {
    pub fn serialize<S: Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(name)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = String;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a string or a whole number")
            }
            fn visit_str<E>(self, text: &str) -> Result<String, E> {
                Ok(text.trim().to_owned())
            }
            fn visit_u64<E>(self, number: u64) -> Result<String, E> {
                Ok(number.to_string())
            }
            fn visit_i64<E>(self, number: i64) -> Result<String, E> {
                Ok(number.to_string())
            }
            fn visit_f64<E: serde::de::Error>(self, number: f64) -> Result<String, E> {
                // JavaScript has no other numbers; a whole one below 2^53 is exact.
                if number.fract() == 0.0 && (0.0..9_007_199_254_740_992.0).contains(&number) {
                    return Ok((number as u64).to_string());
                }
                Err(E::invalid_value(serde::de::Unexpected::Float(number), &self))
            }
            fn visit_unit<E>(self) -> Result<String, E> {
                Ok(String::new())
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// A time in RFC 3339, or null. Old servers and consoles write year 1 for "none", so times before 1970 are none.
pub struct Moment;

schema!(
    Moment,
    written: { "type": ["string", "null"], "format": "date-time" },
    read: { "anyOf": [{ "type": "string", "format": "date-time" }, { "enum": ["", null] }] }
);

impl Moment {
    pub fn serialize<S: Serializer>(moment: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
        match moment {
            Some(moment) => serializer.collect_str(moment),
            None => serializer.serialize_none(),
        }
    }

    /// An empty string is none too.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Timestamp>, D::Error> {
        match Option::<String>::deserialize(deserializer)? {
            Some(text) => parse_moment(&text).map_err(serde::de::Error::custom),
            None => Ok(None),
        }
    }
}

/// A time in RFC 3339 that is always there.
pub struct Time;

schema!(Time, { "type": "string", "format": "date-time" });

impl Time {
    pub fn serialize<S: Serializer>(time: &Timestamp, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(time)
    }
}

/// Reads RFC 3339; empty text and moments before 1970 are none.
pub fn parse_moment(text: &str) -> Result<Option<Timestamp>, String> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(None);
    }
    let moment: jiff::Timestamp = text
        .parse()
        .map_err(|_| format!("{text:?} is not a valid time; use RFC 3339 format, such as 2030-01-31T12:00:00Z"))?;
    Ok(u64::try_from(moment.as_millisecond()).ok().map(Timestamp))
}
