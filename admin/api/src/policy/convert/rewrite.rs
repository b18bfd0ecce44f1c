//! Replaces whole sections and entries of a policy. What they were stays in the text as a comment.

use policy::hujson::edit::Step;
use serde_json::Value;

use super::{Converted, is_key, place};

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
        self.prepend(section, &format!("[{entry}]"), &format!("\n    {entry},"))
    }

    fn rewrite_at(&mut self, depth: usize, mut rewrite: impl FnMut(&Part) -> Option<Value>) -> Result<(), String> {
        let text = self.editor()?;
        let mut edits = Vec::new();
        for span in &text.spans()? {
            let Some(Step::Key(section)) = span.path.first().filter(|_| !span.is_key && span.path.len() == depth)
            else {
                continue;
            };
            let (key, index) = match &span.path[depth - 1] {
                Step::Key(key) => (if depth > 1 { key.as_str() } else { "" }, None),
                Step::Index(index) => ("", Some(*index)),
            };
            let part =
                Part { section, key, index, place: place(&span.path), value: text.read(span).unwrap_or_default() };
            let new = rewrite(&part);
            if new.as_ref() == Some(&part.value) {
                continue;
            }
            let (start, bytes) = (span.item_start, text.item_bytes(span));
            let indentation = &self.text[self.text[..start].trim_end_matches([' ', '\t']).len()..start];
            let old = self.text[bytes.clone()].lines();
            let mut lines: Vec<String> =
                old.map(|line| format!("// {}", line.strip_prefix(indentation).unwrap_or(line))).collect();
            let is_last_in_line = self.text[bytes.end..].starts_with(['\n', '\r']);
            match new {
                Some(new) => lines.push(format!("{}{new},", &self.text[start..span.bytes.start])),
                None => lines.extend((!is_last_in_line).then(String::new)),
            }
            edits.push((bytes, lines.join(&format!("\n{indentation}"))));
        }
        self.text = text.spliced(edits);
        Ok(())
    }
}
