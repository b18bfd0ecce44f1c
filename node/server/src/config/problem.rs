//! Warnings and errors about files, with their places.

use std::fmt;

/// A generated file may have the same mistake in thousands of entries.
const FINDINGS_MAX: usize = 50;

/// A warning or an error about the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigProblem {
    /// The file, or the environment variable.
    pub place: String,
    /// Counted from 1; absent where a key is missing.
    pub line: Option<usize>,
    /// What is wrong and what to write.
    pub text: String,
}

impl fmt::Display for ConfigProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys are quoted from files, also from fetched ones.
        let text = self.text.replace(char::is_control, " ");
        match self.line {
            Some(line) => write!(f, "{}:{line}: {text}", self.place),
            None => write!(f, "{}: {text}", self.place),
        }
    }
}

/// The same from a reader that does not know the name of its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub line: Option<usize>,
    pub text: String,
}

impl Finding {
    pub fn new(line: Option<usize>, text: impl Into<String>) -> Finding {
        Finding { line, text: text.into() }
    }

    pub fn at(self, place: &str) -> ConfigProblem {
        ConfigProblem { place: place.to_owned(), line: self.line, text: self.text }
    }
}

/// The first findings, and a count of the others.
pub fn bounded(mut findings: Vec<Finding>) -> Vec<Finding> {
    if findings.len() > FINDINGS_MAX {
        let (line, more) = (findings[FINDINGS_MAX].line, findings.len() - FINDINGS_MAX);
        findings.truncate(FINDINGS_MAX);
        findings.push(Finding::new(line, format!("{more} more warnings are not shown")));
    }
    findings
}
