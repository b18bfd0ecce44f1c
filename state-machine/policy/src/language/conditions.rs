//! A condition of a posture, such as `node:os IN ['macos', 'linux']`: its syntax and its meaning.

use std::{cmp::Ordering, mem::discriminant};

use crate::posture_attributes::{
    AttributeValue, CUSTOM, NAME_BYTES_MAX, PostureAttributes, REPORTED, ValueRef, is_name_character,
};

/// A long list is cut where a condition is shown.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// `runtime.GOOS`, and the names that `version.OS` has for Apple's systems.
const SYSTEMS: [&str; 15] = [
    "macos",
    "windows",
    "linux",
    "ios",
    "tvos",
    "android",
    "freebsd",
    "openbsd",
    "netbsd",
    "dragonfly",
    "illumos",
    "solaris",
    "aix",
    "plan9",
    "js",
];
const RELEASE_TRACKS: [&str; 2] = ["stable", "unstable"];

/// A test of one attribute.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    /// As written.
    pub shown: String,
    attribute: String,
    operator: Operator,
}

#[derive(Clone, Debug)]
enum Operator {
    /// `IS SET` and `NOT SET`.
    Set(bool),
    /// `==` and `IN`. Sorted, and of one type.
    In(Vec<AttributeValue>),
    /// `!=` and `NOT IN`. The same.
    NotIn(Vec<AttributeValue>),
    /// `<` and `>`, or `<=` and `>=`.
    Compare { wanted: Ordering, or_equal: bool, limit: AttributeValue },
}

impl Condition {
    /// The error says what is wrong, without the condition itself.
    pub fn parse(text: &str) -> Result<Condition, String> {
        let text = text.trim();
        if text.contains(|character: char| character.is_control() && character != '\t') {
            return Err("control characters are not allowed".to_owned());
        }
        let (attribute, rest) = text.split_at(text.find(|c| !is_name_character(c)).unwrap_or(text.len()));
        check_attribute_name(attribute)?;
        let mut scanner = Scanner { attribute, rest };
        let operator = scanner.operator()?;
        if !scanner.rest.trim().is_empty() {
            return Err("unexpected text after the condition; write each condition as a string of its own".to_owned());
        }
        Ok(Condition { shown: shortened(text), attribute: attribute.to_owned(), operator })
    }

    /// An attribute that is not set, or has another type, fails the negative operators too: `!=` must not admit a
    /// node because its value was stored as `"true"` instead of `true`.
    pub fn holds(&self, attributes: &PostureAttributes) -> bool {
        let value = attributes.value(&self.attribute);
        let find = |list: &[AttributeValue], value| list.binary_search_by(|entry| ValueRef::from(entry).cmp(&value));
        match (&self.operator, value) {
            (Operator::Set(wanted), value) => value.is_some() == *wanted,
            (_, None) => false,
            (Operator::In(list), Some(value)) => find(list, value).is_ok(),
            (Operator::NotIn(list), Some(value)) => {
                let has_type = |first| discriminant(&ValueRef::from(first)) == discriminant(&value);
                list.first().is_none_or(has_type) && find(list, value).is_err()
            }
            (Operator::Compare { wanted, or_equal, limit }, Some(value)) => {
                let order = match (value, limit) {
                    (ValueRef::Number(value), AttributeValue::Number(limit)) => value.cmp(limit),
                    (ValueRef::Text(value), AttributeValue::Text(limit)) => compare_versions(value, limit),
                    _ => return false,
                };
                order == *wanted || (*or_equal && order.is_eq())
            }
        }
    }

    /// Why the condition probably does not do what its author expects.
    pub fn warning(&self) -> Option<String> {
        let attribute = self.attribute.as_str();
        if !attribute.starts_with(CUSTOM) && !REPORTED.contains(&attribute) {
            let effect = if matches!(self.operator, Operator::Set(false)) { "every" } else { "no" };
            return Some(format!(
                "{attribute} is never set in hsraft, so {effect} node meets this condition: use a custom: attribute"
            ));
        }
        let known: &[&str] = match attribute {
            "node:os" => &SYSTEMS,
            "node:tsReleaseTrack" => &RELEASE_TRACKS,
            _ => return None,
        };
        let (Operator::In(list) | Operator::NotIn(list)) = &self.operator else { return None };
        let unknown = list.iter().map(ToString::to_string).find(|value| !known.contains(&value.as_str()))?;
        Some(format!("no client reports {unknown:?} as {attribute}: use one of {}", known.join(", ")))
    }
}

/// Why an attribute cannot be tested. Names of other namespaces are valid, because Tailscale's integrations set them.
pub(crate) fn check_attribute_name(name: &str) -> Result<(), String> {
    match name.split_once(':') {
        _ if name.len() > NAME_BYTES_MAX => Err(format!("the name of an attribute has at most {NAME_BYTES_MAX} bytes")),
        Some(("node", _)) if !REPORTED.contains(&name) => {
            Err(format!("unknown attribute {name:?}: use one of {}", REPORTED.join(", ")))
        }
        Some((namespace, own)) if !namespace.is_empty() && !own.is_empty() && own.chars().all(is_name_character) => {
            Ok(())
        }
        _ => Err("expected the name of an attribute, such as node:os or custom:managed".to_owned()),
    }
}

/// A value as a reported attribute would have it. Policies also write `'true'` for `true` and `'macOS'` for `'macos'`.
pub(crate) fn value_for(attribute: &str, value: AttributeValue) -> Result<AttributeValue, String> {
    match (attribute, value) {
        ("node:tsAutoUpdate" | "node:tsStateEncrypted", value) => match value.to_string().parse() {
            Ok(flag) => Ok(AttributeValue::Bool(flag)),
            Err(_) => Err(format!("{attribute} is true or false")),
        },
        ("node:os" | "node:tsReleaseTrack", AttributeValue::Text(text)) => {
            Ok(AttributeValue::Text(text.to_ascii_lowercase()))
        }
        (_, value @ AttributeValue::Text(_)) => Ok(value),
        (_, value) if REPORTED.contains(&attribute) => Err(format!("{attribute} is a string: put {value} in quotes")),
        (_, value) => Ok(value),
    }
}

pub(crate) fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Reads what follows the name of the attribute.
struct Scanner<'a> {
    attribute: &'a str,
    rest: &'a str,
}

impl Scanner<'_> {
    fn operator(&mut self) -> Result<Operator, String> {
        // The policy of a new Tailscale tailnet has `node:tsAutoUpdate` alone.
        if self.rest.is_empty() {
            let flag = value_for(self.attribute, AttributeValue::Bool(true));
            return flag.map(|flag| Operator::In(vec![flag])).map_err(|_| EXPECTED_OPERATOR.to_owned());
        }
        let orders =
            [("<=", Ordering::Less), (">=", Ordering::Greater), ("<", Ordering::Less), (">", Ordering::Greater)];
        if let Some((sign, wanted)) = orders.into_iter().find(|(sign, _)| self.take(sign)) {
            let limit = self.value()?;
            let is_version = matches!(self.attribute, "node:osVersion" | "node:tsVersion");
            return match &limit {
                AttributeValue::Text(text) if is_version && !text.starts_with(|c: char| c.is_ascii_digit()) => {
                    Err("a version starts with a digit, as in '1.98'".to_owned())
                }
                AttributeValue::Text(_) | AttributeValue::Bool(_) if !is_version => {
                    Err(format!("{sign} compares only numbers, node:osVersion and node:tsVersion"))
                }
                _ => Ok(Operator::Compare { wanted, or_equal: sign.len() == 2, limit }),
            };
        }
        if self.take("==") {
            Ok(Operator::In(vec![self.value()?]))
        } else if self.take("!=") {
            Ok(Operator::NotIn(vec![self.value()?]))
        } else if self.take_words(&["IS", "SET"]) {
            Ok(Operator::Set(true))
        } else if self.take_words(&["NOT", "SET"]) {
            Ok(Operator::Set(false))
        } else if self.take_words(&["NOT", "IN"]) {
            Ok(Operator::NotIn(self.list()?))
        } else if self.take_words(&["IN"]) {
            Ok(Operator::In(self.list()?))
        } else {
            Err(EXPECTED_OPERATOR.to_owned())
        }
    }

    fn list(&mut self) -> Result<Vec<AttributeValue>, String> {
        let expected = || "expected a list, such as ['macos', 'linux']".to_owned();
        if !self.take("[") {
            return Err(expected());
        }
        let mut list = Vec::new();
        while !self.take("]") {
            list.push(self.value()?);
            if !self.take(",") && !self.rest.trim_start().starts_with(']') {
                return Err(expected());
            }
        }
        if list.iter().any(|value| discriminant(value) != discriminant(&list[0])) {
            return Err("the values of a list must have one type".to_owned());
        }
        list.sort_unstable();
        Ok(list)
    }

    fn value(&mut self) -> Result<AttributeValue, String> {
        let rest = self.rest.trim_start();
        let (value, rest) = match rest.chars().next() {
            Some(quote @ ('\'' | '"')) => {
                let (text, rest) = rest[1..].split_once(quote).ok_or("a string has no closing quote")?;
                (AttributeValue::Text(text.to_owned()), rest)
            }
            _ => {
                let (word, rest) = rest.split_at(rest.find([',', ']', ' ', '\t']).unwrap_or(rest.len()));
                let value = word.parse().map(AttributeValue::Bool).or(word.parse().map(AttributeValue::Number));
                (value.map_err(|_| "expected an integer, true, false, or a string or version in single quotes")?, rest)
            }
        };
        self.rest = rest;
        value_for(self.attribute, value)
    }

    /// Skips spaces and the sign, if it comes next.
    fn take(&mut self, sign: &str) -> bool {
        self.rest.trim_start().strip_prefix(sign).map(|rest| self.rest = rest).is_some()
    }

    /// The same for whole words, ignoring case.
    fn take_words(&mut self, words: &[&str]) -> bool {
        let mut rest = self.rest;
        for word in words {
            let (next, after) = split_run(rest.trim_start(), |byte| byte.is_ascii_alphabetic());
            if !next.eq_ignore_ascii_case(word) {
                return false;
            }
            rest = after;
        }
        self.rest = rest;
        true
    }
}

const EXPECTED_OPERATOR: &str =
    "expected one of ==, !=, <, <=, >, >=, IN, NOT IN, IS SET and NOT SET after the attribute";

/// The order that Tailscale documents for postures: runs of digits are compared as numbers, and what lies between them
/// as text. So `1.100` is after `1.98`, and `1.98.0` is after `1.98`.
fn compare_versions(mut a: &str, mut b: &str) -> Ordering {
    /// Numbers may be longer than any integer type, so they are compared by length first.
    fn next_field<'a>(version: &mut &'a str) -> (&'a str, usize, &'a str) {
        let (text, rest) = split_run(version, |byte| !byte.is_ascii_digit());
        let (digits, rest) = split_run(rest, |byte| byte.is_ascii_digit());
        *version = rest;
        let digits = digits.trim_start_matches('0');
        (text, digits.len(), digits)
    }
    while !a.is_empty() || !b.is_empty() {
        let order = next_field(&mut a).cmp(&next_field(&mut b));
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}

/// `belongs` must treat all bytes outside ASCII alike.
fn split_run(text: &str, belongs: impl Fn(u8) -> bool) -> (&str, &str) {
    text.split_at(text.bytes().position(|byte| !belongs(byte)).unwrap_or(text.len()))
}
