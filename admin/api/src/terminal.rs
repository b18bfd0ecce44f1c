//! Text of nodes and users, made safe for a terminal.

pub use state_machine::is_control;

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
