//! English for messages.

use std::{borrow::Cow, fmt::Display};

/// A count with its noun, which is given in the singular: "1 user", "2 log entries", "0 more failures".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    match noun.strip_suffix('y') {
        _ if count == "1" => format!("1 {noun}"),
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{count} {stem}ies"),
        _ if noun.ends_with('s') => format!("{count} {noun}es"),
        _ => format!("{count} {noun}s"),
    }
}

/// A name in a command that operators are advised to run. Imported users can have any name.
pub fn shell_word(name: &str) -> Cow<'_, str> {
    let is_typable = !name.starts_with('-') && !name.contains(char::is_control);
    shlex::try_quote(name).ok().filter(|_| is_typable).unwrap_or("NAME".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_one_argument() {
        let names = ["ann@example.com", "a;id", "$(id)", "--force", "a\nid"];
        assert_eq!(names.map(shell_word), ["ann@example.com", "'a;id'", "'$(id)'", "NAME", "NAME"]);
    }

    #[test]
    fn only_one_is_singular() {
        for (count, noun, expected) in [
            (0, "more failure", "0 more failures"),
            (1, "more failure", "1 more failure"),
            (11, "API key", "11 API keys"),
            (1, "entry", "1 entry"),
            (2, "entry", "2 entries"),
            (2, "address", "2 addresses"),
        ] {
            assert_eq!(counted(count, noun), expected);
        }
    }
}
