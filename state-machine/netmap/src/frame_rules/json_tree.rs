//! A frame as a tree that remembers which strings were written with escapes.

use std::{borrow::Cow, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};

use super::{CheckResult, FrameError, bad};

/// JSON as a borrowing reader sees it: a string is borrowed exactly when it was written without escapes.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum JsonTree<'a> {
    Null,
    Bool(bool),
    Whole(u64),
    Number(f64),
    Text(Cow<'a, str>),
    List(Vec<JsonTree<'a>>),
    Map(Vec<(Cow<'a, str>, JsonTree<'a>)>),
}

impl<'a> JsonTree<'a> {
    pub fn get(&self, name: &str) -> Option<&JsonTree<'a>> {
        let JsonTree::Map(fields) = self else { return None };
        fields.iter().find(|(key, _)| key == name).map(|(_, value)| value)
    }

    pub fn need(&self, name: &str, at: &str) -> Result<&JsonTree<'a>, FrameError> {
        self.get(name).ok_or_else(|| bad(at, format!("lacks {name}")))
    }

    pub fn text(&self) -> Option<&str> {
        if let JsonTree::Text(text) = self { Some(text) } else { None }
    }

    /// Every JSON reader keeps integers below 2^53.
    pub fn id(&self) -> Option<u64> {
        if let JsonTree::Whole(id) = self { Some(*id).filter(|id| *id < 1 << 53) } else { None }
    }

    pub fn number(&self) -> Option<f64> {
        match self {
            JsonTree::Whole(number) => Some(*number as f64),
            JsonTree::Number(number) => Some(*number),
            _ => None,
        }
    }

    pub fn positive(&self, at: &str) -> CheckResult {
        self.id().filter(|number| *number > 0).map(drop).ok_or_else(|| bad(at, "has a number that is not positive"))
    }

    pub fn flag(&self, at: &str) -> CheckResult {
        if matches!(self, JsonTree::Bool(_)) { Ok(()) } else { Err(bad(at, "is not true or false")) }
    }

    pub fn time(&self, at: &str) -> CheckResult {
        self.text().and_then(tailcfg::Time::parse).map(drop).ok_or_else(|| bad(at, "is not an RFC 3339 time"))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for JsonTree<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsonTree<'a>, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = JsonTree<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Bool(flag))
    }

    fn visit_u64<E>(self, number: u64) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Whole(number))
    }

    fn visit_i64<E>(self, number: i64) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Number(number as f64))
    }

    fn visit_f64<E>(self, number: f64) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Number(number))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<JsonTree<'de>, A::Error> {
        let mut list = Vec::new();
        while let Some(one) = seq.next_element()? {
            list.push(one);
        }
        Ok(JsonTree::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<JsonTree<'de>, A::Error> {
        let mut fields = Vec::new();
        while let Some((JsonTree::Text(key), value)) = map.next_entry::<JsonTree, JsonTree>()? {
            fields.push((key, value));
        }
        Ok(JsonTree::Map(fields))
    }
}
