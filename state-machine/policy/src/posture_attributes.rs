//! The attributes of a node that postures test: what the node reports, and what an administrator has set.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The prefix of attributes that an administrator sets.
pub(crate) const CUSTOM: &str = "custom:";
/// As in Tailscale's API, with the prefix.
pub(crate) const NAME_BYTES_MAX: usize = 128;
const TEXT_BYTES_MAX: usize = 256;
/// The largest integer that every JSON reader keeps exactly.
const NUMBER_MAX: u64 = (1 << 53) - 1;

/// The attributes that follow from a node's `Hostinfo`.
pub(crate) const REPORTED: [&str; 6] = [
    "node:os",
    "node:osVersion",
    "node:tsAutoUpdate",
    "node:tsReleaseTrack",
    "node:tsStateEncrypted",
    "node:tsVersion",
];

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a string, an integer, true or false")]
pub enum AttributeValue {
    Bool(bool),
    Number(i64),
    Text(String),
}

impl fmt::Display for AttributeValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AttributeValue::Bool(value) => value.fmt(f),
            AttributeValue::Number(value) => value.fmt(f),
            AttributeValue::Text(value) => value.fmt(f),
        }
    }
}

/// Why a custom attribute cannot have this name or value.
pub fn check_attribute(name: &str, value: &AttributeValue) -> Result<(), String> {
    check_custom_name(name)?;
    match value {
        AttributeValue::Text(text) if text.len() > TEXT_BYTES_MAX => {
            Err(format!("the value of an attribute has at most {TEXT_BYTES_MAX} bytes"))
        }
        AttributeValue::Text(text) if text.contains(char::is_control) => {
            Err("the value of an attribute must not contain control characters".to_owned())
        }
        AttributeValue::Number(number) if number.unsigned_abs() > NUMBER_MAX => {
            Err(format!("a number in an attribute is between -{NUMBER_MAX} and {NUMBER_MAX}"))
        }
        _ => Ok(()),
    }
}

fn check_custom_name(name: &str) -> Result<(), String> {
    let Some(own) = name.strip_prefix(CUSTOM) else {
        return Err(format!("only attributes that start with {CUSTOM:?} can be set, such as custom:managed"));
    };
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("the name of an attribute has at most {NAME_BYTES_MAX} bytes"));
    }
    if own.is_empty() || !own.chars().all(is_name_character) {
        return Err(format!(
            "after {CUSTOM:?} the name of an attribute consists of letters, digits, '_', '-', '.' and ':'"
        ));
    }
    Ok(())
}

pub(crate) fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '-' | '.' | ':')
}

/// All attributes of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PostureAttributes {
    /// Texts are empty if the node does not report them.
    os: Box<str>,
    os_version: Box<str>,
    version: Box<str>,
    auto_update: Option<bool>,
    state_encrypted: Option<bool>,
    custom: BTreeMap<String, AttributeValue>,
}

/// The fields of `tailcfg.Hostinfo` that attributes come from. One of a wrong type does not spoil the others.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Reported {
    #[serde(rename = "OS")]
    os: Value,
    #[serde(rename = "OSVersion")]
    os_version: Value,
    #[serde(rename = "IPNVersion")]
    version: Value,
    allows_update: Value,
    state_encrypted: Value,
}

impl PostureAttributes {
    /// The names in `custom` start with `custom:`. What the `Hostinfo` lacks is not set.
    pub fn new(hostinfo_json: &str, custom: BTreeMap<String, AttributeValue>) -> PostureAttributes {
        let reported: Reported = serde_json::from_str(hostinfo_json).unwrap_or_default();
        let text = |value| Value::as_str(value).filter(|text| text.len() <= TEXT_BYTES_MAX).unwrap_or_default();
        let version = text(&reported.version).split('-').next().unwrap_or_default();
        PostureAttributes {
            // Clients send `macOS` and `iOS`; policies say `macos` and `ios`.
            os: text(&reported.os).to_ascii_lowercase().into(),
            os_version: text(&reported.os_version).into(),
            version: version.into(),
            // Clients leave the field out when it is false.
            auto_update: reported.allows_update.as_bool().or((!version.is_empty()).then_some(false)),
            state_encrypted: reported.state_encrypted.as_bool(),
            custom,
        }
    }

    /// Exactly these attributes, of any namespace.
    pub(crate) fn given(attributes: BTreeMap<String, AttributeValue>) -> PostureAttributes {
        PostureAttributes { custom: attributes, ..PostureAttributes::default() }
    }

    /// The value of an attribute; `None` if it is not set.
    pub fn get(&self, name: &str) -> Option<AttributeValue> {
        self.value(name).map(ValueRef::to_value)
    }

    /// All attributes that are set.
    pub fn all(&self) -> BTreeMap<String, AttributeValue> {
        let reported = REPORTED.iter().filter_map(|name| Some(((*name).to_owned(), self.get(name)?)));
        reported.chain(self.custom.clone()).collect()
    }

    pub(crate) fn value(&self, name: &str) -> Option<ValueRef<'_>> {
        self.reported(name).or_else(|| self.custom.get(name).map(ValueRef::from))
    }

    fn reported(&self, name: &str) -> Option<ValueRef<'_>> {
        let text = |text| Some(ValueRef::Text(text)).filter(|_| !str::is_empty(text));
        match name {
            "node:os" => text(&self.os),
            "node:osVersion" => text(&self.os_version),
            "node:tsVersion" => text(&self.version),
            // `version/prop.go`, `IsUnstableBuild`.
            "node:tsReleaseTrack" => {
                let minor: u32 = self.version.split('.').nth(1)?.parse().ok()?;
                text(if minor % 2 == 1 { "unstable" } else { "stable" })
            }
            "node:tsAutoUpdate" => self.auto_update.map(ValueRef::Bool),
            "node:tsStateEncrypted" => self.state_encrypted.map(ValueRef::Bool),
            _ => None,
        }
    }
}

/// An [`AttributeValue`] that is borrowed, so that testing a node allocates nothing. Both sort alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ValueRef<'a> {
    Bool(bool),
    Number(i64),
    Text(&'a str),
}

impl ValueRef<'_> {
    fn to_value(self) -> AttributeValue {
        match self {
            ValueRef::Bool(value) => AttributeValue::Bool(value),
            ValueRef::Number(value) => AttributeValue::Number(value),
            ValueRef::Text(value) => AttributeValue::Text(value.to_owned()),
        }
    }
}

impl<'a> From<&'a AttributeValue> for ValueRef<'a> {
    fn from(value: &'a AttributeValue) -> ValueRef<'a> {
        match value {
            AttributeValue::Bool(value) => ValueRef::Bool(*value),
            AttributeValue::Number(value) => ValueRef::Number(*value),
            AttributeValue::Text(value) => ValueRef::Text(value),
        }
    }
}
