//! Text files as editors and shells save them: with a byte-order mark, in UTF-16 (Notepad, PowerShell), or with
//! characters that only look like the right ones.

use std::fmt;

use encoding_rs::{Encoding, UTF_8};

use crate::TextPosition;

/// Why bytes are no text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotText {
    /// The line is counted from 1.
    InvalidUtf8 {
        line: usize,
    },
    InvalidUtf16,
    UnmarkedUtf16,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotText::InvalidUtf8 { line } => {
                write!(f, "line {line} is not valid UTF-8; save the file with UTF-8 encoding")
            }
            NotText::InvalidUtf16 => f.write_str("the file is not valid UTF-16; save it with UTF-8 encoding"),
            NotText::UnmarkedUtf16 => {
                f.write_str("the file looks like UTF-16 without a byte order mark; save it with UTF-8 encoding")
            }
        }
    }
}

impl std::error::Error for NotText {}

/// The text of a file, without its byte-order mark. It is UTF-8 unless that mark says otherwise.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    // ASCII in UTF-16 is also valid UTF-8. Zeros further on are allowed, because logs and files of /proc have them.
    if let [0, 1..=255, ..] | [1..=255, 0, ..] = bytes {
        return Err(NotText::UnmarkedUtf16);
    }
    match UTF_8.decode(bytes) {
        (text, _, false) => Ok(text.into_owned()),
        (_, encoding, true) if encoding == UTF_8 => {
            let valid = &bytes[..Encoding::utf8_valid_up_to(bytes)];
            Err(NotText::InvalidUtf8 { line: valid.split(|byte| *byte == b'\n').count() })
        }
        _ => Err(NotText::InvalidUtf16),
    }
}

/// What the text at a position looks like, but is not; none: it is what it seems.
pub fn lookalike(text: &str) -> Option<&'static str> {
    if text.starts_with("```") {
        return Some("``` is Markdown around the text: remove these lines");
    }
    match text.chars().next()? {
        '\u{a0}' | '\u{202f}' => Some("this is a no-break space: replace it with an ordinary one"),
        '\u{3000}' => Some("this is a wide space: replace it with an ordinary one"),
        '\u{200b}' | '\u{feff}' => Some("there is an invisible character: delete it"),
        '“' | '”' | '„' | '‘' | '’' | '＂' => Some("this is a typographic quotation mark: write \""),
        '：' | '，' | '｛' | '｝' | '［' | '］' => {
            Some("this is a wide character from a Chinese input method: use the ASCII one")
        }
        _ => None,
    }
}

/// The same at a position of a whole text.
pub fn lookalike_at(text: &str, place: TextPosition) -> Option<&'static str> {
    let line = text.split('\n').nth(place.line.checked_sub(1)? as usize)?;
    let (at, _) = line.char_indices().nth(place.column.checked_sub(1)? as usize)?;
    lookalike(&line[at..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_save_a_text_gives_the_same() {
        let text = "{\"acls\": []} // böse 名\r\n";
        let wide = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        let (little, big) = (wide(u16::to_le_bytes), wide(u16::to_be_bytes));
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [&b"\xff\xfe"[..], &little].concat(),
            [&b"\xfe\xff"[..], &big].concat(),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"\0\0A=1\0").as_deref(), Ok("\0\0A=1\0"));
        assert_eq!([decode(&little), decode(&big)], [Err(NotText::UnmarkedUtf16), Err(NotText::UnmarkedUtf16)]);
        assert_eq!(decode(b"a: 1\nb: b\xf6se\n"), Err(NotText::InvalidUtf8 { line: 2 }));
        assert_eq!(decode(b"\xef\xbb\xbfa: \xef\xbf\xbd\n\n\xf6"), Err(NotText::InvalidUtf8 { line: 3 }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::InvalidUtf16));
    }

    #[test]
    fn lookalikes_are_named_where_they_stand() {
        let text = "{\n\u{a0}\"acls\"：[]\n}\n```\n";
        let at = |line, column| lookalike_at(text, TextPosition { line, column });
        assert!(at(2, 1).unwrap().contains("no-break"));
        assert!(at(2, 8).unwrap().contains("wide character"));
        assert!(at(4, 1).unwrap().contains("Markdown"));
        assert_eq!((at(1, 1), at(9, 9)), (None, None));
    }
}
