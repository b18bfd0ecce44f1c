//! The texts of findings.
//!
//! | syntax | meaning |
//! |---|---|
//! | `{name}` | the argument |
//! | `{name#noun}` | the argument as a count: `1 day`, `2 days` |
//! | `{name:term}` | the argument, which begins with a phrase that has a translation |
//! | `{name?text}`, `{name!text}` | the text if the argument is set; if it is not |
//! | `^` | the end of the summary |

use super::{Finding, MessageLanguage, translate_term};
use crate::counted;

struct Placeholder<'a> {
    name: &'a str,
    operator: Option<char>,
    operand: &'a str,
}

pub(super) fn render(template: &str, finding: &Finding, language: MessageLanguage) -> String {
    expand(template, &mut |Placeholder { name, operator, operand }| {
        let value = finding.argument(name);
        match operator {
            Some('#') => counted(value, operand),
            Some(':') if !language.is_english() => translate_term(value).unwrap_or_else(|| value.to_owned()),
            Some(test @ ('?' | '!')) if value.is_empty() == (test == '!') => render(operand, finding, language),
            Some('?' | '!') => String::new(),
            _ => value.to_owned(),
        }
    })
}

pub(super) fn pattern(template: &str) -> String {
    expand(&template.replace('^', ""), &mut |Placeholder { name, operator, operand }| match operator {
        Some('#') => counted("N", operand),
        Some('!') => pattern(operand),
        Some('?') => String::new(),
        _ => name.to_uppercase(),
    })
}

#[cfg(test)]
pub(super) fn arguments(template: &str) -> std::collections::BTreeSet<String> {
    let mut names = std::collections::BTreeSet::new();
    expand(template, &mut |placeholder| {
        names.insert(placeholder.name.to_owned());
        names.extend(arguments(placeholder.operand));
        String::new()
    });
    names
}

fn expand(mut template: &str, value: &mut dyn FnMut(Placeholder<'_>) -> String) -> String {
    let mut text = String::new();
    while let Some((before, rest)) = template.split_once('{') {
        let mut depth = 1;
        let end = rest.find(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            depth == 0
        });
        let (inside, after) = rest.split_at(end.expect("a test has expanded every template"));
        let (name, tail) = inside.split_at(inside.find(['#', ':', '?', '!']).unwrap_or(inside.len()));
        text += before;
        text += &value(Placeholder { name, operator: tail.chars().next(), operand: tail.get(1..).unwrap_or_default() });
        template = &after[1..];
    }
    text + template
}
