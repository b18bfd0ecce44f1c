//! Failed attempts of clients, by cause.

use std::{collections::BTreeMap, fmt};

#[derive(Default)]
pub struct Failures(BTreeMap<String, usize>);

impl Failures {
    /// Shows the causes as progress.
    pub fn count(&self) -> f64 {
        self.0.iter().for_each(|(cause, count)| eprintln!("  {count} attempts: {cause}"));
        self.0.values().sum::<usize>() as f64
    }

    pub fn add(&mut self, error: &anyhow::Error) {
        *self.0.entry(error.to_string()).or_default() += 1;
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let causes: Vec<_> = self.0.iter().map(|(cause, count)| format!("{count} ({cause})")).collect();
        if causes.is_empty() { formatter.write_str("0") } else { formatter.write_str(&causes.join(", ")) }
    }
}
