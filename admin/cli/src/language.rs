//! The language of help and errors, chosen by the locale. Exit codes, logs and output for programs never follow it.

mod codes;
mod help;

use api::problem::Problem;
use state_machine::codes::ErrorCode;

/// A language that the command line speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Language {
    #[default]
    English,
    /// Simplified Chinese.
    Chinese,
}

impl From<Language> for state_machine::MessageLanguage {
    fn from(language: Language) -> Self {
        if language == Language::Chinese { Self::Chinese } else { Self::English }
    }
}

impl Language {
    /// The language of this process.
    pub fn from_environment() -> Language {
        Language::from_variables(|name| std::env::var(name).ok())
    }

    /// Translates help or a usage error as clap has rendered it; what has no translation stays.
    pub fn translate_help(self, text: &str) -> String {
        match self {
            Language::English => text.to_owned(),
            Language::Chinese => help::translate(text),
        }
    }

    /// An error for people, ending with its code. The English message stays in a translated one: it names the file or
    /// value, and is what people search for.
    pub fn describe(self, problem: &Problem) -> String {
        let code = problem.code();
        match self.translate_code(code) {
            Some(ErrorCode { what, why, next, .. }) => {
                format!("{what}\n  详情：{problem}\n  原因：{why}\n  处理：{} [{code}]", with_procedure(code, next))
            }
            None => problem.page(),
        }
    }

    /// What stands before an error.
    pub(crate) fn error_prefix(self) -> &'static str {
        match self {
            Language::English => "Error: ",
            Language::Chinese => "错误：",
        }
    }

    /// The line below a usage error, whose text is clap's.
    pub(crate) fn summarize(self, code: &ErrorCode) -> String {
        match self.translate_code(code) {
            Some(ErrorCode { what, why, .. }) => format!("{what}：{why} [{code}]"),
            None => format!("[{code}]"),
        }
    }

    /// An entry of `hsraft explain`.
    pub(crate) fn explain(self, code: &ErrorCode) -> String {
        match self.translate_code(code) {
            Some(ErrorCode { what, why, next, .. }) => {
                format!("{code}  {what}\n  原因：{why}\n  处理：{}\n", with_procedure(code, next))
            }
            None => {
                format!("{code}  {}\n  why   {}\n  next  {}\n", code.what, code.why, code.with_procedure(code.next))
            }
        }
    }

    fn translate_code(self, code: &ErrorCode) -> Option<ErrorCode> {
        match self {
            Language::English => None,
            Language::Chinese => codes::translations().find(|translation| translation.number == code.number),
        }
    }

    /// In the order of locale(7) and gettext(3): the list in `LANGUAGE` wins, except in the C locale that scripts set.
    fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Language {
        let first = |names: &[&str]| names.iter().find_map(|name| variable(name).filter(|value| !value.is_empty()));
        let locale = first(&["LC_ALL", "LC_MESSAGES", "LANG"]).unwrap_or_default();
        let locale = locale.split('@').next().unwrap_or_default();
        let (name, encoding) = locale.split_once('.').unwrap_or((locale, "UTF-8"));
        // The translations are UTF-8, which a terminal set to GBK would garble.
        if matches!(name, "" | "C" | "POSIX") || !encoding.replace('-', "").eq_ignore_ascii_case("utf8") {
            return Language::English;
        }
        let preferred = first(&["LANGUAGE"]).unwrap_or_default();
        preferred.split(':').chain([name]).find_map(Language::from_name).unwrap_or_default()
    }

    fn from_name(name: &str) -> Option<Language> {
        match name.split('.').next()? {
            "zh" | "zh_CN" | "zh_SG" => Some(Language::Chinese),
            name if name == "en" || name.starts_with("en_") => Some(Language::English),
            _ => None,
        }
    }
}

/// The long flags in a text; a translation names the same.
#[cfg(test)]
fn flags(text: &str) -> std::collections::BTreeSet<&str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
    words.filter(|word| word.starts_with("--")).collect()
}

/// The Chinese advice, followed by the section of the manual.
fn with_procedure(code: &ErrorCode, advice: &str) -> String {
    match code.procedure().filter(|_| !advice.contains("docs/")) {
        Some(path) => format!("{advice}；参见 {path}"),
        None => advice.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::{Language::*, *};

    #[test]
    fn the_locale_chooses_the_language() {
        for (environment, expected) in [
            ("", English),
            ("LANG=zh_CN", Chinese),
            ("LANG=zh_CN.UTF-8", Chinese),
            ("LANG=zh_CN.utf8@pinyin LC_ALL=", Chinese),
            ("LANG=zh_CN.GBK", English),
            ("LANG=zh_TW.UTF-8", English),
            ("LANG=.@.", English),
            ("LANG=en_US.UTF-8 LC_MESSAGES=zh_CN.UTF-8", Chinese),
            ("LANG=zh_CN LC_MESSAGES=zh_CN LANGUAGE=zh_CN LC_ALL=C", English),
            ("LANG=zh_CN LANGUAGE=en", English),
            ("LANG=de_DE.UTF-8 LANGUAGE=de:zh_CN:en", Chinese),
        ] {
            let variable = |name: &str| {
                environment.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(String::from)
            };
            assert_eq!(Language::from_variables(variable), expected, "{environment}");
        }
    }
}
