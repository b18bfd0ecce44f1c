//! The results of a benchmark: a row for each figure, a column for each run.

use std::fmt::Write;

use serde::{Deserialize, Serialize};

/// By how much a figure may exceed that of another program before it counts as worse: by both amounts.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Noise {
    pub share: f64,
    /// In the unit of the figure.
    pub absolute: f64,
}

/// Bytes and memory.
pub const fn size(absolute: f64) -> Option<Noise> {
    Some(Noise { share: 0.1, absolute })
}

/// CPU time, and waits that CPU time or an uplink decides.
pub const fn time(absolute: f64) -> Option<Noise> {
    Some(Noise { share: 0.15, absolute })
}

/// Maxima, high percentiles and failures, which depend on a few events.
pub const fn tail(absolute: f64) -> Option<Noise> {
    Some(Noise { share: 0.5, absolute })
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Figure {
    /// With the unit.
    pub name: String,
    pub value: f64,
    /// Absent if a higher value is not worse.
    pub noise: Option<Noise>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Run {
    pub name: String,
    pub figures: Vec<Figure>,
    /// After how many seconds each client had its map, ascending.
    pub map_secs: Vec<f64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ResultTable {
    pub runs: Vec<Run>,
}

impl ResultTable {
    /// Begins a column.
    pub fn begin_run(&mut self, name: String) {
        eprintln!("{name}");
        self.runs.push(Run { name, ..Run::default() });
    }

    pub fn current(&mut self) -> &mut Run {
        self.runs.last_mut().expect("a run has begun")
    }

    /// Adds a figure to the last column, and shows it as progress.
    pub fn record(&mut self, name: &str, value: f64, noise: Option<Noise>) {
        eprintln!("  {name}: {}", number(value));
        self.current().figures.push(Figure { name: name.to_owned(), value, noise });
    }

    pub fn find(&self, run: &str, figure: &str) -> Option<&Figure> {
        self.runs.iter().find(|it| it.name == run)?.figures.iter().find(|it| it.name == figure)
    }

    /// With the figures of `baseline` in parentheses.
    pub fn markdown(&self, baseline: &ResultTable) -> String {
        let names = Vec::from_iter(self.runs.iter().map(|run| run.name.as_str()));
        let mut text = format!("| Measurement | {} |\n|---|{}\n", names.join(" | "), "--:|".repeat(names.len()));
        let mut rows: Vec<&str> = Vec::new();
        for figure in self.runs.iter().flat_map(|run| &run.figures) {
            if !rows.contains(&figure.name.as_str()) {
                rows.push(&figure.name);
            }
        }
        for row in rows {
            let cell = |run: &&str| match [self, baseline].map(|table| table.find(run, row).map(|it| number(it.value)))
            {
                [Some(new), Some(old)] => format!("{new} ({old})"),
                [new, _] => new.unwrap_or_default(),
            };
            writeln!(text, "| {row} | {} |", Vec::from_iter(names.iter().map(cell)).join(" | "))
                .expect("a string grows");
        }
        text
    }
}

/// Counts in full, and others with up to three significant digits.
pub fn number(value: f64) -> String {
    let decimals = [100.0, 10.0].iter().filter(|limit| value.abs() < **limit && value.fract() != 0.0).count();
    let mut text = format!("{value:.decimals$}");
    if value >= 999.5 {
        (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ','));
    }
    text
}

pub fn percentile(values: &mut [f64], share: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get((values.len().saturating_sub(1) as f64 * share).round() as usize).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_separators_and_few_digits() {
        let shown = [0.0, 0.456, 12.34, 123.4, 999.7, 8975.0, 1_234_567.8].map(number);
        assert_eq!(shown, ["0", "0.46", "12.3", "123", "1,000", "8,975", "1,234,568"]);
    }
}
