//! Strings that need no JSON escapes.
//!
//! The Rust client borrows many strings directly from the frame; a single backslash in one of them ends its stream.
//! Names come from users and other clients, so all such strings are filtered here before they are sent.

use std::borrow::Cow;

use serde::{Serializer, ser::SerializeSeq};

/// Whether a character can move the cursor, start an escape sequence, end a line or reorder text (Unicode, UAX #9).
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether the text needs no escapes in JSON.
pub fn is_plain(text: &str) -> bool {
    !text.bytes().any(needs_escape)
}

/// Removes the characters that need an escape in JSON: quotes, backslashes, control characters.
pub fn strip_escaped(text: &str) -> Cow<'_, str> {
    if is_plain(text) {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(text.chars().filter(|&c| !(c.is_ascii() && needs_escape(c as u8))).collect())
    }
}

fn needs_escape(byte: u8) -> bool {
    byte < 0x20 || byte == b'"' || byte == b'\\'
}

/// For `#[serde(serialize_with)]`: a string without escapes.
pub(crate) fn serialize_plain<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&strip_escaped(text))
}

/// For `#[serde(serialize_with)]`: a list of strings without escapes.
pub(crate) fn serialize_plain_list<S: Serializer>(texts: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    let mut list = serializer.serialize_seq(Some(texts.len()))?;
    for text in texts {
        list.serialize_element(&*strip_escaped(text))?;
    }
    list.end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_json_escapes_is_lost() {
        assert_eq!(strip_escaped("Ann \"the\\admin\"\n\u{7}"), "Ann theadmin");
        assert_eq!(strip_escaped("Zoë <zoe@example.com> & 名字/x"), "Zoë <zoe@example.com> & 名字/x");
        assert!(matches!(strip_escaped("ann"), Cow::Borrowed(_)));
        for text in ["Zoë", "名字", "a/b<c>&'", "\u{7f}"] {
            assert!(!serde_json::to_string(text).unwrap().contains('\\'), "{text}");
        }
    }
}
