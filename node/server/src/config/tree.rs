//! YAML or JSON as a tree whose values know their lines. Scalars keep their spelling: the key decides what they mean.
//!
//! The library tells positions only in errors. But it lends a scalar as a slice of the text, whose address is its
//! position. It does so for numbers only when asked for a string, so a first pass finds out where the scalars are.

use std::{collections::BTreeMap, fmt};

use api::yaml::YamlError;
use serde::de::{self, Deserialize, DeserializeSeed, IgnoredAny, VariantAccess};

use super::{problem::Finding, spelling};

/// A value, and where it stands.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// Counted from 1. In a mapping it is the line of the key.
    pub line: Option<usize>,
    pub value: Value,
}

#[derive(Clone, Debug, Default)]
pub enum Value {
    #[default]
    Null,
    Text(String),
    List(Vec<Node>),
    /// In the order of the file, with `<<` merged.
    Map(Vec<(String, Node)>),
}

impl Node {
    pub fn of_text(text: &str) -> Node {
        Node { line: None, value: Value::Text(text.to_owned()) }
    }

    /// A scalar, without the spaces around it.
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text.trim()) } else { None }
    }

    /// Null, `""`, `[]` or `{}`: templates write any of them for nothing.
    pub fn is_empty(&self) -> bool {
        match &self.value {
            Value::Null => true,
            Value::Text(text) => text.trim().is_empty(),
            Value::List(items) => items.is_empty(),
            Value::Map(entries) => entries.is_empty(),
        }
    }

    /// The value of a key, whatever the case of its letters; none where it is empty.
    pub fn get(&self, name: &str) -> Option<&Node> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(key, node)| key.trim().eq_ignore_ascii_case(name) && !node.is_empty()).map(|(_, it)| it)
    }

    /// The keys of a mapping; none for a value that is neither a mapping nor empty.
    pub fn entries(&self) -> Option<&[(String, Node)]> {
        match &self.value {
            Value::Map(entries) => Some(entries),
            _ => self.is_empty().then_some(&[]),
        }
    }

    /// The items of a list that are not empty. Another value counts as a list of one.
    pub fn items(&self) -> impl Iterator<Item = &Node> {
        let items = if let Value::List(items) = &self.value { items } else { std::slice::from_ref(self) };
        items.iter().filter(|item| !item.is_empty())
    }

    /// The list or mapping that a text holds, as variables bring them; another value stays as it is.
    pub fn unpacked(self) -> Node {
        let packed = self.text().filter(|text| text.starts_with(['[', '{']));
        match packed.and_then(|text| parse(text, &mut Vec::new()).ok()) {
            Some(mut inner) => {
                inner.move_to(self.line);
                inner
            }
            None => self,
        }
    }

    fn move_to(&mut self, line: Option<usize>) {
        self.line = line;
        match &mut self.value {
            Value::List(items) => items.iter_mut().for_each(|item| item.move_to(line)),
            Value::Map(entries) => entries.iter_mut().for_each(|(_, node)| node.move_to(line)),
            Value::Null | Value::Text(_) => {}
        }
    }
}

/// Reads a text. A text that cannot be read has exactly one error.
pub fn parse(whole: &str, warnings: &mut Vec<Finding>) -> Result<Node, Finding> {
    let (text, second) = api::yaml::first_document(whole);
    if second.is_some() {
        warnings.push(Finding::new(second, "a second document begins here and is ignored; remove the --- line"));
    }
    if let Some((line, why)) = spelling::mistake(text) {
        return Err(Finding::new(Some(line), why));
    }
    let invalid = |error: YamlError| Finding::new(error.line(), format!("not valid YAML: {error}"));
    let shape: Shape = match api::yaml::parse(text) {
        Ok(shape) => shape,
        // YAML lacks some escapes of JSON, such as surrogate pairs.
        Err(error @ YamlError::Invalid(_)) => {
            return serde_json::from_str(text).map(of_json).map_err(|_| invalid(error));
        }
        Err(error) => return Err(invalid(error)),
    };
    if matches!(shape, Shape::Null) {
        return Ok(Node::default());
    }
    let lines = Lines::of(text);
    let mut root = api::yaml::parse_with(text, Located { shape: &shape, lines: &lines }).map_err(invalid)?;
    merge(&mut root, "")?;
    Ok(root)
}

fn of_json(value: serde_json::Value) -> Node {
    use serde_json::Value as Json;
    let value = match value {
        Json::Null => Value::Null,
        Json::String(text) => Value::Text(text),
        Json::Array(items) => Value::List(items.into_iter().map(of_json).collect()),
        Json::Object(entries) => Value::Map(entries.into_iter().map(|(key, value)| (key, of_json(value))).collect()),
        scalar => Value::Text(scalar.to_string()),
    };
    Node { line: None, value }
}

/// Refuses repeated keys and resolves `<<`: own keys win, then earlier mappings (yaml.org/type/merge.html).
fn merge(node: &mut Node, path: &str) -> Result<(), Finding> {
    let entries = match &mut node.value {
        Value::Map(entries) => entries,
        Value::List(items) => return items.iter_mut().try_for_each(|item| merge(item, path)),
        Value::Null | Value::Text(_) => return Ok(()),
    };
    let mut seen = BTreeMap::new();
    for (key, child) in entries.iter_mut() {
        // Bounded, because it is copied for every key below.
        let path = if path.is_empty() { format!("{key:.100}") } else { format!("{path:.200}.{key:.100}") };
        if let Some(first) = seen.insert(key.clone(), child.line) {
            let place = first.map(|line| format!(" in line {line}")).unwrap_or_default();
            let why = format!("{path} is already set{place}; a key can appear only once, so merge the two");
            return Err(Finding::new(child.line, why));
        }
        merge(child, &path)?;
    }
    let Some(at) = entries.iter().position(|(key, _)| key == "<<") else { return Ok(()) };
    let (_, merged) = entries.remove(at);
    for source in merged.items() {
        let why = || Finding::new(merged.line, "<< can merge only sections; for example, use <<: *defaults");
        for (key, child) in source.entries().ok_or_else(why)? {
            if seen.insert(key.clone(), None).is_none() {
                entries.push((key.clone(), child.clone()));
            }
        }
    }
    Ok(())
}

/// The first pass.
enum Shape {
    Null,
    Scalar,
    List(Vec<Shape>),
    Map(Vec<Shape>),
}

impl<'de> Deserialize<'de> for Shape {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Shape, D::Error> {
        deserializer.deserialize_any(ShapeVisitor)
    }
}

struct ShapeVisitor;

macro_rules! shapes {
    ($shape:ident: $($visit:ident($($kind:ty)?)),*) => {
        $(fn $visit<E: de::Error>(self $(, _: $kind)?) -> Result<Shape, E> {
            Ok(Shape::$shape)
        })*
    };
}

impl<'de> de::Visitor<'de> for ShapeVisitor {
    type Value = Shape;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any YAML value")
    }

    shapes!(Null: visit_unit(), visit_none());
    shapes!(Scalar: visit_bool(bool), visit_f64(f64), visit_str(&str));
    shapes!(Scalar: visit_i64(i64), visit_u64(u64), visit_i128(i128), visit_u128(u128));

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<Shape, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Shape::List)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut entries: A) -> Result<Shape, A::Error> {
        let mut shapes = Vec::new();
        while let Some((IgnoredAny, shape)) = entries.next_entry()? {
            shapes.push(shape);
        }
        Ok(Shape::Map(shapes))
    }

    /// A value with a tag.
    fn visit_enum<A: de::EnumAccess<'de>>(self, tagged: A) -> Result<Shape, A::Error> {
        let (IgnoredAny, value) = tagged.variant()?;
        value.newtype_variant()
    }
}

/// The addresses at which the lines of a text end.
struct Lines<'a> {
    text: &'a str,
    ends: Vec<usize>,
}

impl Lines<'_> {
    fn of(text: &str) -> Lines<'_> {
        let breaks = text.match_indices(['\n', '\r']).filter(|(at, _)| !text[*at..].starts_with("\r\n"));
        Lines { text, ends: breaks.map(|(_, end)| end.as_ptr().addr()).collect() }
    }

    fn line_of(&self, part: &str) -> Option<usize> {
        let is_part = self.text.as_bytes().as_ptr_range().contains(&part.as_ptr());
        is_part.then(|| self.ends.partition_point(|end| *end < part.as_ptr().addr()) + 1)
    }
}

/// The second pass.
#[derive(Clone, Copy)]
struct Located<'a> {
    shape: &'a Shape,
    lines: &'a Lines<'a>,
}

impl<'a> Located<'a> {
    fn children(self) -> impl Iterator<Item = Located<'a>> {
        let shapes = if let Shape::List(shapes) | Shape::Map(shapes) = self.shape { &shapes[..] } else { &[] };
        shapes.iter().map(move |shape| Located { shape, lines: self.lines })
    }
}

impl<'de> DeserializeSeed<'de> for Located<'_> {
    type Value = Node;

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Result<Node, D::Error> {
        match self.shape {
            Shape::Null => IgnoredAny::deserialize(deserializer).map(|_| Node::default()),
            Shape::Scalar => deserializer.deserialize_str(self),
            Shape::List(_) => deserializer.deserialize_seq(self),
            Shape::Map(_) => deserializer.deserialize_map(self),
        }
    }
}

impl<'de> de::Visitor<'de> for Located<'_> {
    type Value = Node;

    /// Only a key can have another shape than expected.
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a key; fill in placeholders such as {{ name }}")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Node, E> {
        Ok(Node { line: self.lines.line_of(text), ..Node::of_text(text) })
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut items: Vec<Node> = Vec::new();
        for child in self.children() {
            items.extend(access.next_element_seed(child)?);
        }
        Ok(Node { line: items.iter().find_map(|item| item.line), value: Value::List(items) })
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut access: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        for child in self.children() {
            let name = Located { shape: &Shape::Scalar, lines: self.lines };
            if let Some((Node { line, value: Value::Text(key) }, node)) = access.next_entry_seed(name, child)? {
                entries.push((key, Node { line: line.or(node.line), ..node }));
            }
        }
        Ok(Node { line: entries.iter().find_map(|(_, node)| node.line), value: Value::Map(entries) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at<'a>(root: &'a Node, path: &str) -> (Option<usize>, &'a str) {
        let node = path.split('.').fold(root, |node, part| match part.parse() {
            Ok(nth) => node.items().nth(nth).unwrap(),
            Err(_) => node.get(part).unwrap(),
        });
        (node.line, node.text().unwrap())
    }

    #[test]
    fn values_keep_line_and_spelling_in_every_style() {
        let text = "# 名\na:\n  - 1.10\n  - {b: 0o770,\n     'c': !x 123456789012345678901}\n\"d\": [~,\n  e]\n";
        for end in ["\n", "\r\n", "\r"] {
            let root = parse(&text.replace('\n', end), &mut Vec::new()).unwrap();
            assert_eq!(at(&root, "a.0"), (Some(3), "1.10"));
            assert_eq!(at(&root, "a.1.b"), (Some(4), "0o770"));
            assert_eq!(at(&root, "a.1.c"), (Some(5), "123456789012345678901"));
            assert_eq!(at(&root, "d.0"), (Some(7), "e"));
        }
        assert_eq!(at(&parse(r#"{"a": "\ud83d\ude00"}"#, &mut Vec::new()).unwrap(), "a").1, "😀");
    }

    #[test]
    fn own_keys_win_over_merged_ones_and_earlier_over_later() {
        let text = "x: &x {a: 1, b: 1, c: 1}\ny: &y {<<: *x, b: 2}\nz:\n  <<: [*y, {b: 3, d: 3}]\n  a: 4\n";
        let root = parse(text, &mut Vec::new()).unwrap();
        let found = ["z.a", "z.b", "z.c", "z.d"].map(|path| at(&root, path));
        assert_eq!(found, [(Some(5), "4"), (Some(2), "2"), (Some(1), "1"), (Some(4), "3")]);
    }

    #[test]
    fn an_error_has_its_own_line() {
        for (text, line, why) in [
            ("a:\n  - b: 1\n    c: 1\n    b: 2\n", 4, "a.b is already set in line 2"),
            ("a: 1\nb: {{ name }}\n", 2, "fill in placeholders"),
            ("a: 1\n<<: 7\n", 2, "can merge only sections"),
            ("a: 1\nb: c: d\n", 2, "not valid YAML"),
        ] {
            let error = parse(text, &mut Vec::new()).unwrap_err();
            assert!(error.line == Some(line) && error.text.contains(why), "{text:?}: {error:?}");
        }
    }

    #[test]
    fn only_the_first_document_is_read() {
        let mut warnings = Vec::new();
        assert_eq!(at(&parse("# c\n---\na: 1\n---\n# d\n", &mut warnings).unwrap(), "a"), (Some(3), "1"));
        assert_eq!(warnings, []);
        assert_eq!(at(&parse("a: 1\n---\na: 2\n", &mut warnings).unwrap(), "a").1, "1");
        assert_eq!(warnings[0].line, Some(2));
    }
}
