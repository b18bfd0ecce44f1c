//! Finds, adds, replaces and removes the values of a HuJSON text, and keeps every other byte.
//!
//! Syntax trees such as that of `jsonc-parser` also tidy the list that they change, for example its empty lines.

use std::{collections::BTreeMap, ops::Range};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, value::RawValue};

const BLANKS: [char; 2] = [' ', '\t'];

/// A valid text.
pub struct Text {
    text: String,
    /// With spaces for comments and trailing commas, so that positions are the same.
    plain: String,
}

/// An entry of an object, or an element of a list. It stays valid while only its content changes.
pub struct Item {
    /// Of an element: that of its list, and its index.
    pub name: String,
    start: usize,
    value: usize,
}

/// A key or a value, anywhere in the text. Strings include their quotes.
pub struct Span {
    /// Of a key: that of its object.
    pub path: Vec<Step>,
    pub bytes: Range<usize>,
    /// Where the entry or element begins: at the key, if there is one.
    pub item_start: usize,
    pub is_key: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Key(String),
    Index(usize),
}

/// Bytes of the text, and what replaces them.
pub type Splice = (Range<usize>, String);

impl Step {
    pub fn is(&self, name: &str) -> bool {
        matches!(self, Step::Key(key) if is_key(key, name))
    }
}

/// Keys of a policy are compared without case, dashes and underscores.
pub fn is_key(key: &str, name: &str) -> bool {
    key.replace(['_', '-'], "").eq_ignore_ascii_case(name)
}

impl Text {
    /// This also bounds the size and the depth.
    pub fn parse(text: String) -> Result<Text, String> {
        Ok(Text { plain: super::standardize(&text).map_err(|error| error.to_string())?, text })
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub fn root(&self) -> Item {
        let start = self.plain.len() - self.plain.trim_start().len();
        Item { name: "policy".into(), start, value: start }
    }

    pub fn strings(&self, list: &Item) -> Result<Vec<String>, String> {
        self.content(list, "a list of strings")
    }

    pub fn elements(&self, list: &Item) -> Result<Vec<Item>, String> {
        let starts = self.content::<Vec<&RawValue>>(list, "a list")?.into_iter().map(|value| self.span(value).start);
        let name = &list.name[..list.name.floor_char_boundary(50)];
        Ok(starts.enumerate().map(|(at, start)| Item { name: format!("{name}[{at}]"), start, value: start }).collect())
    }

    /// In the order of the text.
    pub fn entries(&self, object: &Item) -> Result<Vec<Item>, String> {
        let mut entries = Vec::from_iter(self.content::<BTreeMap<String, &RawValue>>(object, "an object")?);
        entries.sort_by_key(|(_, value)| self.span(value).start);
        let mut after = object.value;
        let item = |(name, value)| {
            let (start, value) = (after + self.plain[after..].find('"').unwrap_or_default(), self.span(value));
            after = value.end;
            Item { name, start, value: value.start }
        };
        Ok(entries.into_iter().map(item).collect())
    }

    /// All keys and values in the order in which they end, so a list or an object follows its content.
    pub fn spans(&self) -> Result<Vec<Span>, String> {
        let mut spans = Vec::new();
        self.collect_spans(&self.root(), Vec::new(), &mut spans)?;
        Ok(spans)
    }

    /// `None` if the span holds another type.
    pub fn read<T: DeserializeOwned>(&self, span: &Span) -> Option<T> {
        serde_json::from_str(&self.plain[span.bytes.clone()]).ok()
    }

    /// The entry or element of a value, with the comma after it.
    pub fn item_bytes(&self, value: &Span) -> Range<usize> {
        value.item_start..self.comma_after(value.bytes.end).map_or(value.bytes.end, |comma| comma + 1)
    }

    /// The text after the splices, which may overlap.
    pub fn spliced(&self, splices: Vec<Splice>) -> String {
        self.spliced_part(0..self.text.len(), splices)
    }

    /// The same for a part of the text, in which the splices must lie.
    pub fn spliced_part(&self, part: Range<usize>, mut splices: Vec<Splice>) -> String {
        splices.sort_by_key(|(range, _)| range.start);
        let (mut text, mut at) = (String::new(), part.start);
        for (range, new) in splices {
            text = text + &self.text[at..range.start.max(at)] + &new;
            at = range.end.max(at);
        }
        text + &self.text[at..part.end]
    }

    /// Its value is `null` until something is added to it.
    pub fn add_entry(&mut self, object: &Item, name: &str) -> Result<Item, String> {
        self.append(object, "{}", self.entries(object)?.pop(), &[format!("{}: null", Value::from(name))])?;
        Ok(self.entries(object)?.pop().expect("it was just added"))
    }

    /// `new` is JSON.
    pub fn add_elements(&mut self, list: &Item, new: &[String]) -> Result<(), String> {
        self.append(list, "[]", self.elements(list)?.pop(), new)
    }

    /// `items` are all of one list or object. One that has its lines to itself takes the comment at their end along.
    pub fn remove(&mut self, items: &[Item], is_removed: impl Fn(usize, &Item) -> bool) -> Result<(), String> {
        let (mut cuts, mut last_kept) = (Vec::new(), None);
        for (at, item) in items.iter().enumerate() {
            let end = self.end(item.value);
            let comma = self.comma_after(end);
            if !is_removed(at, item) {
                last_kept = comma;
                continue;
            }
            // Without a comma after the last item, the new last one has none either.
            cuts.extend(comma.or(last_kept).map(|comma| comma..comma + 1));
            let end = if comma == Some(end) { end + 1 } else { end };
            let (before, rest) =
                (self.text[..item.start].trim_end_matches(BLANKS), self.text[end..].trim_start_matches(BLANKS));
            let (next, ends_line) =
                (self.text.len() - rest.len(), ["\r\n", "\n", "//"].iter().any(|it| rest.starts_with(it)));
            cuts.push(match before.ends_with('\n') {
                true if ends_line => before.len()..next + rest.find('\n').map_or(0, |at| at + 1),
                false if last_kept.is_some() => before.len()..end,
                _ => item.start..next,
            });
        }
        self.splice(cuts.into_iter().map(|cut| (cut, String::new())).collect())
    }

    fn append(&mut self, parent: &Item, empty: &str, last: Option<Item>, new: &[String]) -> Result<(), String> {
        if self.plain[parent.value..].starts_with("null") {
            self.splice(vec![(parent.value..self.end(parent.value), empty.into())])?;
        }
        let Some(first) = new.first() else { return Ok(()) };
        let (close, outer) = (self.end(parent.value) - 1, self.indent(parent.value));
        let newline = if self.text.contains("\r\n") { "\r\n" } else { "\n" };
        let step = self.entries(&self.root())?.first().map(|it| self.indent(it.start)).filter(|it| !it.is_empty());
        let inner = last.as_ref().filter(|last| self.text[parent.value..last.start].contains('\n'));
        let inner = inner.map_or_else(|| format!("{outer}{}", step.unwrap_or("  ")), |it| self.indent(it.start).into());
        let lines = format!("{inner}{}", new.join(&format!(",{newline}{inner}")));
        let insert = |at: usize, text: String| (at..at, text);
        let closing_line =
            Some(self.text[..close].trim_end_matches(BLANKS)).filter(|it| it.ends_with('\n')).map(str::len);
        self.splice(match (closing_line, last.map(|last| self.end(last.value))) {
            (Some(at), Some(last_end)) if self.comma_after(last_end).is_some() => {
                vec![insert(at, lines + "," + newline)]
            }
            (Some(at), Some(last_end)) => vec![insert(last_end, ",".into()), insert(at, lines + newline)],
            (Some(at), None) => vec![insert(at, lines + newline)],
            (None, Some(last_end)) => vec![insert(last_end, format!(", {}", new.join(", ")))],
            (None, None) if empty == "[]" && first.starts_with('"') => vec![insert(close, new.join(", "))],
            (None, None) => vec![insert(close, format!("{newline}{lines}{newline}{outer}"))],
        })
    }

    fn splice(&mut self, splices: Vec<Splice>) -> Result<(), String> {
        *self = Text::parse(self.spliced(splices))?;
        Ok(())
    }

    fn collect_spans(&self, item: &Item, path: Vec<Step>, spans: &mut Vec<Span>) -> Result<(), String> {
        let below = |step| [&path[..], &[step]].concat();
        if self.plain[item.value..].starts_with('{') {
            for entry in self.entries(item)? {
                let key = entry.start..self.end(entry.start);
                spans.push(Span { path: path.clone(), bytes: key, item_start: entry.start, is_key: true });
                self.collect_spans(&entry, below(Step::Key(entry.name.clone())), spans)?;
            }
        } else if self.plain[item.value..].starts_with('[') {
            for (index, element) in self.elements(item)?.iter().enumerate() {
                self.collect_spans(element, below(Step::Index(index)), spans)?;
            }
        }
        spans.push(Span { path, bytes: item.value..self.end(item.value), item_start: item.start, is_key: false });
        Ok(())
    }

    /// `null` is empty.
    fn content<'a, T: Deserialize<'a> + Default>(&'a self, item: &Item, kind: &str) -> Result<T, String> {
        let content = Option::deserialize(&mut serde_json::Deserializer::from_str(&self.plain[item.value..]));
        content.map(Option::unwrap_or_default).map_err(|_| format!("{:?} must be {kind}; correct the text", item.name))
    }

    fn span(&self, value: &RawValue) -> Range<usize> {
        let start = value.get().as_ptr().addr() - self.plain.as_ptr().addr();
        start..start + value.get().len()
    }

    /// Of the key or value that starts here.
    fn end(&self, start: usize) -> usize {
        let value = <&RawValue>::deserialize(&mut serde_json::Deserializer::from_str(&self.plain[start..]));
        self.span(value.expect("the text was checked")).end
    }

    fn comma_after(&self, end: usize) -> Option<usize> {
        let mut rest = self.text[end..].trim_start();
        while rest.starts_with('/') {
            rest = rest[2..].split_once(if rest.starts_with("//") { "\n" } else { "*/" })?.1.trim_start();
        }
        rest.starts_with(',').then(|| self.text.len() - rest.len())
    }

    /// Of the line with this position, and short enough to repeat for many items.
    fn indent(&self, at: usize) -> &str {
        let line = &self.text[self.text[..at].rfind('\n').map_or(0, |end| end + 1)..];
        &line[..(line.len() - line.trim_start_matches(BLANKS).len()).min(100)]
    }
}
