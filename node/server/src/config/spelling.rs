//! Mistakes that YAML reads as something else, or reports where nobody looks for them.

use policy::saved_text::lookalike;

/// The line, counted from 1, and what is wrong with it.
pub fn mistake(text: &str) -> Option<(usize, String)> {
    let found = text.lines().enumerate().find_map(|(index, line)| Some((index + 1, in_line(line)?.to_owned())));
    found.or_else(|| {
        // Within braces tabs are allowed.
        api::yaml::parse::<yaml_serde::Value>(text).err().filter(|error| !error.is_over_limit())?;
        let has_tab = |line: &str| line[..line.len() - line.trim_start().len()].contains('\t');
        let is_comment = |line: &str| ["//", "/*"].iter().any(|start| line.trim_start().starts_with(start));
        let (index, why) = match text.lines().position(is_comment) {
            Some(index) => (index, "is not a valid comment: in this file, a comment begins with #"),
            None => (text.lines().position(has_tab)?, "is indented with a tab: YAML allows only spaces"),
        };
        Some((index + 1, why.to_owned()))
    })
}

/// The same as an error, for files that the configuration names.
pub fn check(text: &str) -> Result<(), String> {
    mistake(text).map_or(Ok(()), |(line, why)| Err(format!("line {line}: {why}")))
}

fn in_line(line: &str) -> Option<&'static str> {
    let content = line.trim_start_matches([' ', '\t']);
    if content.starts_with('#') {
        return None;
    }
    let content = content.strip_prefix("- ").map_or(content, |item| item.trim_start_matches(' '));
    let is_name = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let quoted_key = content.strip_prefix('"').and_then(|key| key.trim_start_matches(is_name).strip_prefix('"'));
    let after = quoted_key.unwrap_or_else(|| content.trim_start_matches(is_name));
    let value = after.strip_prefix(':').map(|value| value.trim_start_matches([' ', '\t']));
    // In quotes, and within values, every character is somebody's text.
    lookalike(content).or_else(|| (after.len() < content.len()).then(|| lookalike(value.unwrap_or(after))).flatten())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_that_looks_right_is_named() {
        for (text, line, output) in [
            ("```yaml\nserver_url: x\n```\n", 1, "Markdown"),
            ("dns:\n\u{a0} magic_dns: true\n", 2, "no-break"),
            ("server_url:\u{a0}https://x\n", 1, "no-break"),
            ("nodes:\n  - name:\u{a0}a\n", 2, "no-break"),
            ("{\n  \"Regions\":\u{a0}{}}\n", 2, "no-break"),
            ("server_url：https://x\n", 1, "wide character"),
            ("server_url: “https://x”\n", 1, "quotation mark"),
            ("// hosts\n[\n  {\n    \"name\": \"a\"\n  }\n]\n", 1, "begins with #"),
            ("dns:\n\tmagic_dns: true\n", 2, "tab"),
        ] {
            let (at, why) = mistake(text).unwrap_or_else(|| panic!("{text:?}"));
            assert!(at == line && why.contains(output), "{text:?}: {at}: {why}");
        }
        let fine = "# “no”\nname: 'it’s: fine'\ntext: a：b\ndns: {\n\tmagic_dns: true }\n";
        assert_eq!(mistake(fine), None);
    }
}
