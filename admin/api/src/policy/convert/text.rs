//! Finds the values of a HuJSON text by their paths, and replaces them in place, so that comments and layout stay.

use std::ops::Range;

use serde_json::Value;

/// A text and the positions of its values.
pub(super) struct LocatedText<'a> {
    pub text: &'a str,
    /// The text with spaces instead of comments and trailing commas.
    plain: String,
    pub document: Value,
    /// A list or an object follows its content.
    pub spans: Vec<Span>,
}

/// A key or a value. Strings include their quotes.
pub(super) struct Span {
    pub path: Vec<Step>,
    pub bytes: Range<usize>,
    pub is_key: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Step {
    Key(String),
    Index(usize),
}

/// Bytes of the text, and what replaces them.
pub(super) type Edit = (Range<usize>, String);

impl Step {
    pub fn is(&self, name: &str) -> bool {
        matches!(self, Step::Key(key) if is_key(key, name))
    }
}

/// Keys of a policy are compared without case, dashes and underscores.
pub fn is_key(key: &str, name: &str) -> bool {
    key.bytes()
        .filter(|c| !b"-_".contains(c))
        .map(|c| c.to_ascii_lowercase())
        .eq(name.bytes().map(|c| c.to_ascii_lowercase()))
}

impl<'a> LocatedText<'a> {
    pub fn parse(text: &'a str) -> Result<LocatedText<'a>, String> {
        let plain = policy::hujson::standardize(text).map_err(|error| error.to_string())?;
        let document = policy::hujson::parse(text).map_err(|error| error.to_string())?;
        let mut scanner = Scanner { plain: plain.as_bytes(), at: 0, spans: Vec::new() };
        scanner.value(&mut Vec::new());
        let spans = scanner.spans;
        Ok(LocatedText { text, plain, document, spans })
    }

    /// `None` if the span is no string.
    pub fn string(&self, span: &Span) -> Option<String> {
        let plain = &self.plain[span.bytes.clone()];
        plain.starts_with('"').then(|| serde_json::from_str(plain).ok())?
    }

    /// The strings of a list.
    pub fn strings(&self, span: &Span) -> Option<Vec<String>> {
        serde_json::from_str(&self.plain[span.bytes.clone()]).ok()
    }

    /// The value that a span holds.
    pub fn value(&self, span: &Span) -> Value {
        serde_json::from_str(&self.plain[span.bytes.clone()]).unwrap_or_default()
    }

    /// The value of a section.
    pub fn section(&self, name: &str) -> Option<&Span> {
        self.spans.iter().rfind(|span| !span.is_key && matches!(span.path.as_slice(), [key] if key.is(name)))
    }

    /// Inserts entries at the start of an object; `None` if the span is no object.
    pub fn prepend(&self, object: &Span, entries: String) -> Option<Edit> {
        let at = object.bytes.start + 1;
        self.plain[object.bytes.clone()].starts_with('{').then_some((at..at, entries))
    }

    /// Inserts a section at the start of the policy.
    pub fn prepend_section(&self, section: &str) -> Option<Edit> {
        self.prepend(self.spans.last()?, format!("\n  {section},"))
    }

    /// The end of the comma after a value, or of the value if none follows.
    pub fn end_with_comma(&self, value: &Span) -> usize {
        let end = value.bytes.end;
        let mut rest = &self.text[end..];
        // `plain` has no trailing commas, so the comments are skipped here.
        loop {
            rest = rest.trim_start();
            rest = match (rest.strip_prefix("//"), rest.strip_prefix("/*")) {
                (Some(line), _) => line.split_once('\n').map_or("", |(_, after)| after),
                (_, Some(block)) => block.split_once("*/").map_or("", |(_, after)| after),
                _ => return rest.strip_prefix(',').map_or(end, |after| self.text.len() - after.len()),
            };
        }
    }

    /// The text after the edits, which must not overlap.
    pub fn edited(&self, edits: Vec<Edit>) -> String {
        self.edited_part(0..self.text.len(), edits)
    }

    /// A part of the text after the edits, which must lie inside it.
    pub fn edited_part(&self, part: Range<usize>, mut edits: Vec<Edit>) -> String {
        edits.sort_by_key(|(bytes, _)| bytes.start);
        let (mut text, mut at) = (String::new(), part.start);
        for (bytes, new) in edits {
            text += &self.text[at..bytes.start];
            text += &new;
            at = bytes.end;
        }
        text + &self.text[at..part.end]
    }
}

/// `"a", "b"`.
pub(super) fn quoted(words: &[String]) -> String {
    words.iter().map(|word| Value::from(word.as_str()).to_string()).collect::<Vec<_>>().join(", ")
}

/// `acls[3].src`.
pub(super) fn place(path: &[Step]) -> String {
    let mut text = String::new();
    for step in path {
        match step {
            Step::Key(key) if text.is_empty() => text += key,
            Step::Key(key) => text += &format!(".{key}"),
            Step::Index(index) => text += &format!("[{index}]"),
        }
    }
    text
}

/// Walks JSON that is known to be well formed and not deep.
struct Scanner<'a> {
    plain: &'a [u8],
    at: usize,
    spans: Vec<Span>,
}

impl Scanner<'_> {
    fn value(&mut self, path: &mut Vec<Step>) {
        self.space();
        let start = self.at;
        match self.plain.get(self.at) {
            Some(b'{') => self.object(path),
            Some(b'[') => self.list(path),
            Some(b'"') => _ = self.string(),
            _ => {
                while self.plain.get(self.at).is_some_and(|c| !b",]} \n\r\t".contains(c)) {
                    self.at += 1;
                }
            }
        }
        self.spans.push(Span { path: path.clone(), bytes: start..self.at.min(self.plain.len()), is_key: false });
        self.space();
    }

    fn object(&mut self, path: &mut Vec<Step>) {
        self.at += 1;
        self.space();
        while self.plain.get(self.at) == Some(&b'"') {
            let (start, end) = self.string();
            self.spans.push(Span { path: path.clone(), bytes: start..end, is_key: true });
            let key =
                std::str::from_utf8(&self.plain[start..end]).ok().and_then(|text| serde_json::from_str(text).ok());
            self.space();
            self.at += 1;
            path.push(Step::Key(key.unwrap_or_default()));
            self.value(path);
            path.pop();
            self.skip(b',');
        }
        self.at += 1;
    }

    fn list(&mut self, path: &mut Vec<Step>) {
        self.at += 1;
        self.space();
        let mut index = 0;
        while self.at < self.plain.len() && self.plain[self.at] != b']' {
            path.push(Step::Index(index));
            self.value(path);
            path.pop();
            self.skip(b',');
            index += 1;
        }
        self.at += 1;
    }

    fn string(&mut self) -> (usize, usize) {
        let start = self.at;
        self.at += 1;
        while let Some(c) = self.plain.get(self.at) {
            self.at += match c {
                b'\\' => 2,
                _ => 1,
            };
            if *c == b'"' {
                break;
            }
        }
        (start, self.at.min(self.plain.len()))
    }

    fn skip(&mut self, c: u8) {
        if self.plain.get(self.at) == Some(&c) {
            self.at += 1;
            self.space();
        }
    }

    fn space(&mut self) {
        while self.plain.get(self.at).is_some_and(u8::is_ascii_whitespace) {
            self.at += 1;
        }
    }
}
