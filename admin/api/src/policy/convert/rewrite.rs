//! Replaces whole sections and entries of a policy. What they were stays in the text as a comment.

use serde_json::Value;

use super::{
    Converted,
    text::{LocatedText, Step, is_key, place},
};

/// A section, or an entry of one.
pub struct Part<'a> {
    section: &'a str,
    /// Of an entry of an object; otherwise empty.
    pub key: &'a str,
    /// Of an entry of a list.
    pub index: Option<usize>,
    /// `acls[3]`.
    pub place: String,
    pub value: Value,
}

impl Part<'_> {
    /// Whether it is this section or belongs to it, in any spelling.
    pub fn is_in(&self, section: &str) -> bool {
        is_key(self.section, section)
    }
}

impl Converted {
    /// Gives each section the value that `rewrite` returns for it; `None` removes it.
    pub fn rewrite_sections(&mut self, rewrite: impl FnMut(&Part) -> Option<Value>) -> Result<(), String> {
        self.rewrite_at(1, rewrite)
    }

    /// The same for each entry of each section.
    pub fn rewrite_entries(&mut self, rewrite: impl FnMut(&Part) -> Option<Value>) -> Result<(), String> {
        self.rewrite_at(2, rewrite)
    }

    /// Inserts an entry at the start of a section that is a list, or absent.
    pub fn prepend_entry(&mut self, section: &str, entry: &Value) -> Result<(), String> {
        let text = LocatedText::parse(&self.text)?;
        let edit = match text.section(section) {
            Some(null) if super::field(&text.document, section).is_null() => {
                Some((null.bytes.clone(), format!("[{entry}]")))
            }
            Some(list) => Some((list.bytes.start + 1..list.bytes.start + 1, format!("\n    {entry},"))),
            None => text.prepend_section(&format!("\"{section}\": [{entry}]")),
        };
        self.text = text.edited(edit.into_iter().collect());
        Ok(())
    }

    fn rewrite_at(&mut self, depth: usize, mut rewrite: impl FnMut(&Part) -> Option<Value>) -> Result<(), String> {
        let text = LocatedText::parse(&self.text)?;
        let (mut edits, mut key_start) = (Vec::new(), 0);
        for span in &text.spans {
            if span.is_key && span.path.len() + 1 == depth {
                key_start = span.bytes.start;
            }
            let Some(Step::Key(section)) = span.path.first().filter(|_| !span.is_key && span.path.len() == depth)
            else {
                continue;
            };
            let (key, index, start) = match &span.path[depth - 1] {
                Step::Key(key) => (if depth > 1 { key.as_str() } else { "" }, None, key_start),
                Step::Index(index) => ("", Some(*index), span.bytes.start),
            };
            let part = Part { section, key, index, place: place(&span.path), value: text.value(span) };
            let new = rewrite(&part);
            if new.as_ref() == Some(&part.value) {
                continue;
            }
            let bytes = start..text.end_with_comma(span);
            let indentation = &text.text[text.text[..start].trim_end_matches([' ', '\t']).len()..start];
            let old = text.text[bytes.clone()].lines();
            let mut lines: Vec<String> =
                old.map(|line| format!("// {}", line.strip_prefix(indentation).unwrap_or(line))).collect();
            let is_last_in_line = text.text[bytes.end..].starts_with(['\n', '\r']);
            match new {
                Some(new) => lines.push(format!("{}{new},", &text.text[start..span.bytes.start])),
                None => lines.extend((!is_last_in_line).then(String::new)),
            }
            edits.push((bytes, lines.join(&format!("\n{indentation}"))));
        }
        self.text = text.edited(edits);
        Ok(())
    }
}
