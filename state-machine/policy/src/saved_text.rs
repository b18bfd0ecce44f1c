//! Text files as editors and shells save them: with a byte-order mark, in UTF-16 (Notepad, PowerShell), or with
//! characters that only look like the right ones.

use std::fmt;

use crate::TextPosition;

/// The bytes are no text in UTF-8 or UTF-16.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotText {
    /// From 1; none: the file ends within a character.
    pub line: Option<usize>,
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "line {line} is not valid UTF-8; save the file with UTF-8 encoding"),
            None => f.write_str("the file is not valid UTF-16; save it with UTF-8 encoding"),
        }
    }
}

impl std::error::Error for NotText {}

/// The text of a file, without its byte-order mark.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        // Without a mark: every second byte of ASCII is zero.
        [a, 0, b, 0, ..] if *a > 0 && *b > 0 => utf16(bytes, u16::from_le_bytes),
        [0, a, 0, b, ..] if *a > 0 && *b > 0 => utf16(bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }
}

fn utf8(bytes: &[u8]) -> Result<String, NotText> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let before = &bytes[..error.valid_up_to()];
        NotText { line: Some(before.iter().filter(|byte| **byte == b'\n').count() + 1) }
    })?;
    Ok(text.to_owned())
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, NotText> {
    let (units, rest) = bytes.as_chunks::<2>();
    let units: Vec<u16> = units.iter().map(|pair| unit(*pair)).collect();
    match rest.is_empty() {
        true => String::from_utf16(&units).map_err(|_| NotText { line: None }),
        false => Err(NotText { line: None }),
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
            little,
            big,
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text));
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"a: 1\nb: b\xf6se\n"), Err(NotText { line: Some(2) }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText { line: None }));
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
