//! Measured values, and whether they are within their limits. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Values of one kind over all repeats.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figure {
    /// `ms` or `count`.
    pub unit: String,
    pub values: Vec<u64>,
    pub p50: u64,
    pub p99: u64,
    pub max: u64,
}

impl Figure {
    /// None of no values: what was not measured has no figure.
    pub fn of(unit: &str, values: Vec<u64>) -> Option<Figure> {
        let at = |percent| percentile(&values, percent);
        Some(Figure { unit: unit.into(), p50: at(50)?, p99: at(99)?, max: at(100)?, values })
    }

    pub fn get(&self, statistic: Statistic) -> u64 {
        match statistic {
            Statistic::P50 => self.p50,
            Statistic::P99 => self.p99,
            Statistic::Max => self.max,
        }
    }
}

/// The smallest value that `percent` of all do not exceed (nearest rank); none of none.
pub fn percentile(values: &[u64], percent: u64) -> Option<u64> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let rank = (sorted.len() as u64 * percent).div_ceil(100).max(1) as usize;
    sorted.get(rank - 1).copied()
}

/// Which value of a figure a goal is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Statistic {
    P50,
    P99,
    Max,
}

impl Statistic {
    pub fn name(self) -> &'static str {
        match self {
            Statistic::P50 => "p50",
            Statistic::P99 => "p99",
            Statistic::Max => "max",
        }
    }
}

/// The most that a figure may be; absent: any value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Limits {
    /// The goal that says so.
    #[serde(skip)]
    pub source: &'static str,
    #[serde(rename = "p50_ms")]
    pub p50: Option<u64>,
    #[serde(rename = "p99_ms")]
    pub p99: Option<u64>,
    #[serde(rename = "max_ms")]
    pub max: Option<u64>,
}

impl Limits {
    pub const fn all(source: &'static str, p50: u64, p99: u64, max: u64) -> Limits {
        Limits { source, p50: Some(p50), p99: Some(p99), max: Some(max) }
    }

    /// What is usual matters, not the worst.
    pub const fn typical(source: &'static str, p50: u64, p99: u64) -> Limits {
        Limits { source, p50: Some(p50), p99: Some(p99), max: None }
    }

    pub const fn p99(source: &'static str, p99: u64) -> Limits {
        Limits { source, p50: None, p99: Some(p99), max: None }
    }

    /// The worst counts.
    pub const fn max(source: &'static str, max: u64) -> Limits {
        Limits { source, p50: None, p99: None, max: Some(max) }
    }

    pub fn plus(self, more: u64) -> Limits {
        let [p50, p99, max] = [self.p50, self.p99, self.max].map(|limit| Some(limit? + more));
        Limits { p50, p99, max, ..self }
    }

    /// Every limit there is.
    pub fn each(self) -> impl Iterator<Item = (Statistic, u64)> {
        let all = [(Statistic::P50, self.p50), (Statistic::P99, self.p99), (Statistic::Max, self.max)];
        all.into_iter().filter_map(|(statistic, limit)| Some((statistic, limit?)))
    }
}

/// A figure and its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    pub figure: &'static str,
    pub limits: Limits,
}

/// A limit and what was measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GoalResult {
    pub figure: String,
    pub stat: Statistic,
    pub unit: String,
    pub goal: u64,
    pub source: String,
    /// Absent: not measured, which meets nothing.
    pub value: Option<u64>,
    pub met: bool,
}

/// Every limit against the figures.
pub fn check(goals: &[Goal], figures: &BTreeMap<String, Figure>) -> Vec<GoalResult> {
    let one = |goal: &Goal, stat, limit| {
        let figure = figures.get(goal.figure);
        let value = figure.map(|figure| figure.get(stat));
        GoalResult {
            figure: goal.figure.into(),
            stat,
            unit: figure.map_or("", |figure| &figure.unit).into(),
            goal: limit,
            source: goal.limits.source.into(),
            value,
            met: value.is_some_and(|value| value <= limit),
        }
    };
    goals.iter().flat_map(|goal| goal.limits.each().map(move |(stat, limit)| one(goal, stat, limit))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goals_are_met_by_what_was_measured_only() {
        let figures = BTreeMap::from([("write_rto".to_owned(), Figure::of("ms", vec![500, 900, 700]).unwrap())]);
        let goals = [
            Goal { figure: "write_rto", limits: Limits::typical("R1", 700, 899) },
            Goal { figure: "read_rto", limits: Limits::max("R1", 1_000_000) },
        ];
        let checks = check(&goals, &figures);
        assert_eq!(checks.iter().map(|check| check.met).collect::<Vec<_>>(), [true, false, false]);
        assert_eq!(checks.iter().map(|check| check.value).collect::<Vec<_>>(), [Some(700), Some(900), None]);
        assert_eq!(Figure::of("ms", Vec::new()), None);
    }

    #[test]
    fn percentiles_are_values_that_were_measured() {
        let hundred: Vec<u64> = (1..=100).rev().collect();
        for (percent, value) in [(0, 1), (1, 1), (50, 50), (99, 99), (100, 100)] {
            assert_eq!(percentile(&hundred, percent), Some(value));
        }
        assert_eq!(percentile(&[7], 99), Some(7));
        assert_eq!(percentile(&[3, 1, 2], 99), Some(3), "few values: the worst");
        assert_eq!(percentile(&[], 50), None);
    }
}
