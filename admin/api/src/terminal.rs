//! Text of nodes and users, made safe for a terminal.

/// Whether a character can move the cursor, start an escape sequence, end a line or reorder text (Unicode, UAX #9).
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A value as one line: line breaks and tabs become spaces, other control characters `?`. It never grows.
pub fn clean_line(text: &str) -> String {
    text.chars().map(|c| if matches!(c, '\n' | '\r' | '\t') { ' ' } else { visible(c) }).collect()
}

/// The same for a text whose own lines and tabs stay.
pub fn clean_text(text: &str) -> String {
    text.replace("\r\n", "\n").chars().map(|c| if matches!(c, '\n' | '\t') { c } else { visible(c) }).collect()
}

fn visible(c: char) -> char {
    if is_control(c) { '?' } else { c }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_replaced_and_every_script_stays() {
        let text = "a\x1b[2J\u{9b}b\r\nc\u{202e}d\u{2028}\te\r\x07";
        assert_eq!(clean_line(text), "a?[2J?b  c?d? e ?");
        assert_eq!(clean_text(text), "a?[2J?b\nc?d?\te??");
        let names = "研发部 Zoë שלום 👩\u{200d}💻";
        assert_eq!(clean_line(names), names);
    }
}
