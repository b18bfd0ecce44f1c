//! Reads objects, lists and strings of a policy, with errors that contain the position.

use super::tree::{LocatedKey, LocatedValue, TreeValue};
use crate::{edition::PolicyEdition, error::ReadError};

/// The fields of one object; those that nobody takes are unknown.
pub(crate) struct ObjectFields<'a> {
    /// Byte position of the object.
    pub at: u32,
    fields: Vec<Option<&'a (LocatedKey, LocatedValue)>>,
    known: Vec<&'static str>,
    edition: PolicyEdition,
}

impl<'a> ObjectFields<'a> {
    /// `what` names the object in errors.
    pub fn of(edition: PolicyEdition, value: &'a LocatedValue, what: &str) -> Result<ObjectFields<'a>, ReadError> {
        match &value.tree {
            TreeValue::Object(fields) => {
                Ok(ObjectFields { at: value.at, fields: fields.iter().map(Some).collect(), known: Vec::new(), edition })
            }
            _ => Err(ReadError::new(value.at, format!("{what} must be an object, not {}", value.kind()))),
        }
    }

    /// Takes a field by its name, ignoring case; `null` counts as absent. Headscale also ignores `_` and `-`.
    pub fn take(&mut self, name: &'static str) -> Result<Option<&'a LocatedValue>, ReadError> {
        self.known.push(name);
        let mut found: Option<&'a (LocatedKey, LocatedValue)> = None;
        let is_ignored = |c: &u8| self.edition >= PolicyEdition::Third && b"_-".contains(c);
        let is_named = |key: &str| {
            let letters = key.bytes().filter(|c| !is_ignored(c)).map(|c| c.to_ascii_lowercase());
            letters.eq(name.bytes().map(|c| c.to_ascii_lowercase()))
        };
        for field in &mut self.fields {
            if let Some(given) = field.filter(|(key, _)| is_named(&key.name)) {
                if found.is_some() {
                    return Err(ReadError::new(given.0.at, format!("{name:?} appears twice")));
                }
                found = Some(given);
                *field = None;
            }
        }
        Ok(found.map(|(_, value)| value).filter(|value| !value.is_null()))
    }

    /// A string, not trimmed; empty if absent.
    pub fn text(&mut self, name: &'static str) -> Result<Option<(&'a str, u32)>, ReadError> {
        self.take(name)?.map(|value| text(value, name).map(|text| (text, value.at))).transpose()
    }

    /// A list of strings; empty if absent.
    pub fn texts(&mut self, name: &'static str) -> Result<Vec<(&'a str, u32)>, ReadError> {
        self.take(name)?.map_or(Ok(Vec::new()), |value| texts(value, name))
    }

    pub fn flag(&mut self, name: &'static str) -> Result<bool, ReadError> {
        match self.take(name)? {
            None => Ok(false),
            Some(LocatedValue { tree: TreeValue::Bool(flag), .. }) => Ok(*flag),
            Some(value) => Err(ReadError::new(value.at, format!("{name} must be true or false, not {}", value.kind()))),
        }
    }

    /// Reports fields that nobody took. Names that begin with `#` are comments.
    pub fn finish(self) -> Result<(), ReadError> {
        match self.fields.iter().flatten().find(|(key, _)| !key.name.starts_with('#')) {
            None => Ok(()),
            Some((key, _)) => Err(ReadError::new(key.at, format!("unknown field {:?}", key.name))
                .hint(format!("valid fields: {}", self.known.join(", ")))),
        }
    }
}

/// The entries of an object with arbitrary names.
pub(crate) fn entries<'a>(value: &'a LocatedValue, what: &str) -> Result<&'a [(LocatedKey, LocatedValue)], ReadError> {
    match &value.tree {
        TreeValue::Object(fields) => Ok(fields),
        _ => Err(ReadError::new(value.at, format!("{what} must be an object, not {}", value.kind()))),
    }
}

pub(crate) fn list<'a>(value: &'a LocatedValue, what: &str) -> Result<&'a [LocatedValue], ReadError> {
    match &value.tree {
        TreeValue::List(items) => Ok(items),
        _ => Err(ReadError::new(value.at, format!("{what} must be a list, not {}", value.kind()))),
    }
}

pub(crate) fn text<'a>(value: &'a LocatedValue, what: &str) -> Result<&'a str, ReadError> {
    match &value.tree {
        TreeValue::Text(text) => Ok(text),
        _ => Err(ReadError::new(value.at, format!("{what} must be a string, not {}", value.kind()))),
    }
}

pub(crate) fn texts<'a>(value: &'a LocatedValue, what: &str) -> Result<Vec<(&'a str, u32)>, ReadError> {
    match &value.tree {
        TreeValue::List(items) => items.iter().map(|item| text(item, what).map(|text| (text, item.at))).collect(),
        TreeValue::Null => Ok(Vec::new()),
        _ => Err(ReadError::new(value.at, format!("{what} must be a list of strings, not {}", value.kind()))
            .hint(format!("write \"{what}\": [ … ]"))),
    }
}
