//! Values under dotted paths, whatever the case of their letters.

use yaml_serde::{Mapping, Value};

use super::{keys, tree::Node, values};

/// A file with every known key in lower case and in its sections, whatever its spelling.
pub fn read_nested(text: &str) -> Result<Value, String> {
    // For its errors, which have lines.
    super::tree::parse(text, &mut Vec::new()).map_err(|error| match error.line {
        Some(line) => format!("line {line}: {}", error.text),
        None => error.text,
    })?;
    let mut nested = Value::Mapping(Mapping::new());
    match api::yaml::parse_file(text).map_err(|error| format!("not valid YAML: {error}"))? {
        Value::Mapping(mapping) => nest("", mapping, &mut nested),
        Value::Null => {}
        _ => return Err("the file must be a YAML mapping of keys and values".to_owned()),
    }
    Ok(nested)
}

fn nest(above: &str, mapping: Mapping, to: &mut Value) {
    let mut entries: Vec<(String, Value)> = mapping.into_iter().map(|(key, value)| (scalar(&key), value)).collect();
    // Dotted keys win.
    entries.sort_by_key(|(name, _)| name.matches('.').count());
    for (name, value) in entries {
        let written = if above.is_empty() { name } else { format!("{above}.{name}") };
        let path = written.to_ascii_lowercase();
        match (keys::find(&path), value) {
            (None, Value::Mapping(below)) if keys::is_section(&path) && !below.is_empty() => nest(&path, below, to),
            (Some(keys::KnownKey::Read(key)), value) if key.path != path => {
                let mut section = at(to, key.path).and_then(Value::as_mapping).cloned().unwrap_or_default();
                section.insert(written[key.path.len() + 1..].into(), value);
                put(to, key.path, Value::Mapping(section));
            }
            (_, value) => put(to, &path, value),
        }
    }
}

fn scalar(value: &Value) -> String {
    value.as_str().map_or_else(|| yaml_serde::to_string(value).unwrap_or_default().trim().to_owned(), str::to_owned)
}

/// The texts of a list, or the words of a text.
pub fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Sequence(items) => items.iter().filter(|item| !item.is_null()).map(scalar).collect(),
        Value::String(text) => {
            values::texts(&Node::of_text(text).unpacked()).into_iter().flatten().map(|(_, text)| text).collect()
        }
        _ => Vec::new(),
    }
}

/// Null, `""`, `[]` or `{}`.
pub fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.trim().is_empty(),
        Value::Sequence(items) => items.is_empty(),
        Value::Mapping(entries) => entries.is_empty(),
        _ => false,
    }
}

/// The value under a dotted path.
pub fn at<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |value, part| {
        let Value::Mapping(mapping) = value else { return None };
        let is_it = |key: &Value| key.as_str().is_some_and(|key| key.eq_ignore_ascii_case(part));
        mapping.iter().find(|(key, _)| is_it(key)).map(|(_, value)| value)
    })
}

pub fn text_at(value: &Value, path: &str) -> Option<String> {
    at(value, path)?.as_str().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned)
}

/// Sets a value, and makes the sections around it.
pub fn put(value: &mut Value, path: &str, new: Value) {
    let (head, rest) = path.split_once('.').map_or((path, None), |(head, rest)| (head, Some(rest)));
    if !value.is_mapping() {
        *value = Value::Mapping(Mapping::new());
    }
    let Value::Mapping(mapping) = value else { unreachable!("made a line before") };
    let known = mapping.keys().find(|key| key.as_str().is_some_and(|key| key.eq_ignore_ascii_case(head))).cloned();
    let entry = mapping.entry(known.unwrap_or_else(|| head.into())).or_insert(Value::Null);
    match rest {
        Some(rest) => put(entry, rest, new),
        None => *entry = new,
    }
}

/// Takes a value out, and what encloses it when nothing else is left there.
pub fn take(value: &mut Value, path: &str) {
    let Value::Mapping(mapping) = value else { return };
    let (head, rest) = path.split_once('.').map_or((path, None), |(head, rest)| (head, Some(rest)));
    let is_empty = match (mapping.get_mut(head), rest) {
        (None, _) => return,
        (Some(_), None) => true,
        (Some(below), Some(rest)) => {
            take(below, rest);
            below.as_mapping().is_some_and(Mapping::is_empty)
        }
    };
    if is_empty {
        mapping.shift_remove(head);
    }
}
