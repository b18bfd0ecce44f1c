//! HuJSON, and the encodings in which files are saved.

use ::policy::{
    hujson::{
        self,
        SyntaxProblem::{NameTwice, TooDeep, TooLong},
    },
    saved_text,
};
use serde_json::Value;

pub fn check(input: &[u8]) -> bool {
    let Ok(text) = saved_text::decode(input) else { return false };
    let plain = match hujson::standardize(&text) {
        Ok(plain) => plain,
        Err(error) => {
            assert!((1..=text.split('\n').count()).contains(&(error.line as usize)), "{error}");
            let is_stricter = matches!(error.what, TooLong(_) | TooDeep | NameTwice(_));
            assert!(is_stricter || serde_json::from_str::<Value>(&text).is_err(), "valid JSON is refused: {error}");
            return false;
        }
    };
    assert_eq!(plain.len(), text.len(), "positions in errors refer to the original text");
    assert_eq!(hujson::standardize(&plain).as_ref(), Ok(&plain));
    if let Err(error) = serde_json::from_str::<Value>(&plain) {
        assert!(error.to_string().starts_with("number out of range"), "accepted, but not JSON: {error}");
        return false;
    }
    if let Some(formatted) = hujson::format(&text).filter(|formatted| formatted.len() <= hujson::BYTES_MAX) {
        assert_eq!(hujson::parse(&formatted), hujson::parse(&text), "formatting changes the value");
    }
    true
}

pub fn seeds() -> Vec<Vec<u8>> {
    let commented =
        "// 策略\n{\"a\": [1, -2.5e3, true, null,], /* b */ \"b\": {\"\\u00e9\\ud83d\\ude00\\n\": \"\"},\r\n}\n";
    let utf16 = format!("\u{feff}{commented}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    vec![commented.into(), format!("\u{feff}{commented}").into(), utf16, b"[[], {}]".into()]
}
