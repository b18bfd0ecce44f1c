//! Why a policy is refused, and warnings about valid ones.

use std::fmt;

/// A position in a text; both values start at 1, columns count characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TextPosition {
    pub line: u32,
    pub column: u32,
}

impl TextPosition {
    /// Converts a byte position.
    pub(crate) fn of(text: &str, at: u32) -> TextPosition {
        let mut at = (at as usize).min(text.len());
        while !text.is_char_boundary(at) {
            at -= 1;
        }
        let before = &text[..at];
        let line = before.bytes().filter(|byte| *byte == b'\n').count() as u32 + 1;
        let column = before.chars().rev().take_while(|c| *c != '\n').count() as u32 + 1;
        TextPosition { line, column }
    }
}

impl fmt::Display for TextPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// Why a policy is refused: the position, the message of the hosted control plane, and a hint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyError {
    pub message: String,
    /// Absent if the error concerns the whole policy.
    pub place: Option<TextPosition>,
    /// What to write instead.
    pub hint: Option<String>,
}

impl fmt::Display for PolicyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.place.iter().try_for_each(|place| write!(f, "{place}: "))?;
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, " ({hint})"))
    }
}

impl std::error::Error for PolicyError {}

impl From<crate::hujson::SyntaxError> for PolicyError {
    fn from(error: crate::hujson::SyntaxError) -> PolicyError {
        let place = Some(TextPosition { line: error.line, column: error.column });
        let hint = matches!(error.what, crate::hujson::SyntaxProblem::TooLong(_))
            .then(|| format!("shorten its longest lists; {}", crate::language::app_connectors::fewer_routes()));
        PolicyError { message: error.what.to_string(), place, hint }
    }
}

/// Something valid that is deprecated or has no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyWarning {
    pub message: String,
    pub place: Option<TextPosition>,
}

impl fmt::Display for PolicyWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.place.iter().try_for_each(|place| write!(f, "{place}: "))?;
        f.write_str(&self.message)
    }
}

impl From<PolicyError> for PolicyWarning {
    fn from(rejection: PolicyError) -> PolicyWarning {
        let place = rejection.place;
        PolicyWarning { message: PolicyError { place: None, ..rejection }.to_string(), place }
    }
}

/// A hint about something that older versions of Headscale accepted.
pub(crate) fn or_convert(hint: &str) -> String {
    format!("{hint}; hsraft policy convert --file FILE updates a policy from an older Headscale")
}

/// An error while reading: a byte position, a message and a hint.
#[derive(Clone, Debug)]
pub(crate) struct ReadError {
    pub at: u32,
    pub message: String,
    pub hint: Option<String>,
}

impl ReadError {
    pub fn new(at: u32, message: impl Into<String>) -> ReadError {
        ReadError { at, message: message.into(), hint: None }
    }

    pub fn hint(self, hint: impl Into<String>) -> ReadError {
        ReadError { hint: Some(hint.into()), ..self }
    }

    pub fn in_text(self, text: &str) -> PolicyError {
        PolicyError { place: Some(TextPosition::of(text, self.at)), message: self.message, hint: self.hint }
    }
}
