//! Thousands of seeds and a report of one page.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    path::PathBuf,
};

use anyhow::Result;
use chaos_tests::sim::{SeedClass, SimulationReport};
use clap::Parser;
use futures::StreamExt;
use resilience::Figure;

use crate::{
    RunOptions,
    many::{SeedResult, Totals, run_seeds},
};

/// Operations a class of seeds must have had checked for linearizability; fewer prove little.
const OPERATIONS_FLOOR: u64 = 10_000;

/// Thousands of seeds and a report of one page.
#[derive(Clone, Parser)]
pub struct Night {
    #[arg(long, default_value_t = 5000)]
    count: u64,
    /// The first seed; each night should have its own.
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Writes the report into this file.
    #[arg(long)]
    report: Option<PathBuf>,
    /// What was simulated, for the head of the report: a version or a commit.
    #[arg(long, default_value = "")]
    of: String,
}

#[derive(Default)]
struct NightResults {
    sum: Totals,
    classes: BTreeMap<String, Totals>,
    coverage: BTreeMap<String, u64>,
    recoveries_ms: Vec<u64>,
    pauses_ms: Vec<u64>,
    slowest: Vec<(f64, u64)>,
    failures: Vec<String>,
}

impl NightResults {
    fn add(&mut self, seed: u64, ended: &SeedResult, run: &RunOptions) {
        self.sum.seeds += 1;
        let verdict: &SimulationReport = match ended {
            SeedResult::Passed(verdict) => verdict,
            SeedResult::Void(verdict, why) => {
                self.sum.void += 1;
                self.failures.push(format!("seed {seed} VOID: {why}"));
                verdict
            }
            SeedResult::Broken(verdict, why) => {
                self.sum.failed += 1;
                self.failures.push(format!("seed {seed}: {why}; `{}`", run.command_line(seed)));
                verdict
            }
            SeedResult::Died(why) => {
                self.sum.failed += 1;
                return self.failures.push(format!("seed {seed}: {why}; `{}`", run.command_line(seed)));
            }
        };
        self.sum.add(verdict);
        let class = self.classes.entry(verdict.class.clone()).or_default();
        class.seeds += 1;
        class.add(verdict);
        for (cell, count) in &verdict.coverage {
            *self.coverage.entry(cell.clone()).or_default() += count;
        }
        self.recoveries_ms.extend(&verdict.recoveries_ms);
        self.pauses_ms.extend(&verdict.pauses_ms);
        self.slowest.push((verdict.cpu_secs, seed));
        self.slowest.sort_by(|one, other| other.0.total_cmp(&one.0));
        self.slowest.truncate(5);
    }
}

impl Night {
    /// Whether every invariant held, no run was void, and enough operations were checked.
    pub async fn watch(&self, run: &RunOptions) -> Result<bool> {
        let begun = tokio::time::Instant::now();
        let mut book = NightResults::default();
        let mut runs = std::pin::pin!(run_seeds(run, self.first..self.first + self.count, false));
        while let Some((seed, ended)) = runs.next().await {
            let known = book.failures.len();
            book.add(seed, &ended, run);
            for failure in &book.failures[known..] {
                eprintln!("{failure}");
            }
            if book.sum.seeds.is_multiple_of(100) {
                let minutes = begun.elapsed().as_secs() / 60;
                let Totals { seeds, failed, void, .. } = book.sum;
                eprintln!("{seeds} of {} seeds, {failed} failed, {void} void, {minutes} minutes", self.count);
                // A night that is cut short leaves its page, too.
                self.write(&self.page(&book, begun.elapsed().as_secs_f64()))?;
            }
        }
        let report = self.page(&book, begun.elapsed().as_secs_f64());
        println!("{report}");
        self.write(&report)?;
        let thin = book.classes.values().any(|class| class.operations < OPERATIONS_FLOOR);
        Ok(book.sum.failed == 0 && book.sum.void == 0 && !thin)
    }

    fn write(&self, report: &str) -> Result<()> {
        match &self.report {
            Some(path) => Ok(world::real::world().disk.write(path, report.as_bytes())?),
            None => Ok(()),
        }
    }

    fn page(&self, book: &NightResults, wall: f64) -> String {
        let (sum, mut page) = (&book.sum, String::new());
        let days = sum.simulated_secs / 86_400.0;
        _ = writeln!(page, "# Nightly simulation: {}\n", self.of);
        _ = writeln!(
            page,
            "Seeds {} to {}: **{} run, {} failed, {} void**. {days:.2} simulated days in {:.0} minutes: {:.0} simulated \
             seconds a second, {:.0} a processor second.\n",
            self.first,
            self.first + self.count - 1,
            sum.seeds,
            sum.failed,
            sum.void,
            wall / 60.0,
            sum.simulated_secs / wall.max(0.001),
            sum.simulated_secs / sum.cpu_secs.max(0.001)
        );
        _ = writeln!(
            page,
            "{} acknowledged writes, {} unanswered, {} certain reads, {} registrations, {} map frames, {} crashes, \
             {} partitions, {} snapshots installed.\n",
            sum.acknowledged,
            sum.unanswered,
            sum.reads,
            sum.registrations,
            sum.frames,
            sum.crashes,
            sum.partitions,
            sum.snapshots_installed
        );
        for failure in book.failures.iter().take(20) {
            _ = writeln!(page, "* {failure}");
        }
        _ = writeln!(
            page,
            "\n| class | seeds | simulated s | operations checked for linearizability |\n|---|---|---|---|"
        );
        for class in SeedClass::ALL {
            let Some(one) = book.classes.get(class.name()) else { continue };
            let thin = if one.operations < OPERATIONS_FLOOR { " (VOID: too few)" } else { "" };
            let (name, seeds, secs) = (class.name(), one.seeds, one.simulated_secs);
            _ = writeln!(page, "| {name} | {seeds} | {secs:.0} | {}{thin} |", one.operations);
        }
        self.coverage(book, &mut page);
        histogram(&book.recoveries_ms, &mut page);
        pauses(&book.pauses_ms, &mut page);
        let slowest = book.slowest.iter().map(|(secs, seed)| format!("{seed} ({secs:.1} s)"));
        _ = writeln!(page, "\nSlowest seeds (processor time): {}.", slowest.collect::<Vec<_>>().join(", "));
        page
    }

    fn coverage(&self, book: &NightResults, page: &mut String) {
        let cells: BTreeMap<(&str, &str), u64> =
            book.coverage.iter().filter_map(|(cell, count)| Some((cell.split_once(" / ")?, *count))).collect();
        // What operators do now and then lands at no phase.
        let (upkeep, cells): (BTreeMap<_, _>, BTreeMap<_, _>) =
            cells.into_iter().partition(|((fault, _), _)| *fault == "upkeep");
        let phases: BTreeSet<&str> = cells.keys().map(|(_, phase)| *phase).collect();
        let blows: BTreeSet<&str> = cells.keys().map(|(fault, _)| *fault).collect();
        _ = writeln!(page, "\nFaults by the state of the cluster when they were injected:\n");
        _ = writeln!(page, "| fault | {} |", phases.iter().copied().collect::<Vec<_>>().join(" | "));
        _ = writeln!(page, "|---|{}", "---|".repeat(phases.len()));
        for fault in blows {
            let row = phases.iter().map(|phase| cells.get(&(fault, *phase)).copied().unwrap_or(0).to_string());
            _ = writeln!(page, "| {fault} | {} |", row.collect::<Vec<_>>().join(" | "));
        }
        let done = upkeep.iter().map(|((_, what), count)| format!("{what} {count}"));
        _ = writeln!(page, "\nMaintenance and features: {}.", done.collect::<Vec<_>>().join(", "));
    }
}

/// While a member is restarted as planned and nothing else is wrong: the longest a write at another member took.
fn pauses(pauses_ms: &[u64], page: &mut String) {
    let Some(Figure { values, p50, p99, max, .. }) = Figure::of("ms", pauses_ms.to_vec()) else { return };
    _ = writeln!(
        page,
        "\nMembers restarted as planned, with nothing else wrong: {} times; no write at another member failed unless a check \
         above says so; the longest of each time took p50 {p50} ms, p99 {p99} ms (goal 250), longest {max} ms.",
        values.len()
    );
}

/// From the loss of a leader to the first write that was asked and answered after it.
fn histogram(recoveries_ms: &[u64], page: &mut String) {
    let Some(Figure { values, p50, p99, max, .. }) = Figure::of("ms", recoveries_ms.to_vec()) else { return };
    _ = writeln!(
        page,
        "\nFrom the loss of a leader to the first write asked and answered after it, other trouble included: {} times, \
         p50 {p50} ms, p99 {p99} ms, longest {max} ms.\n",
        values.len()
    );
    let bounds = [250, 500, 750, 1000, 1500, 2000, 3000, 5000, u64::MAX];
    let mut below = 0;
    for bound in bounds {
        let count = values.iter().filter(|ms| **ms >= below && **ms < bound).count();
        let bar = "#".repeat(count * 60 / values.len().max(1));
        let name = if bound == u64::MAX { format!(">= {below} ms") } else { format!("< {bound} ms") };
        _ = writeln!(page, "    {name:<12} {count:>6} {bar}");
        below = bound;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recoveries_fall_into_their_boxes() {
        let mut page = String::new();
        histogram(&[100, 600, 600, 9000], &mut page);
        assert!(page.contains("p50 600 ms, p99 9000 ms, longest 9000 ms"), "{page}");
        assert!(page.contains("< 750 ms          2"), "{page}");
        assert!(page.contains(">= 5000 ms        1"), "{page}");
        pauses(&[30, 400, 20], &mut page);
        assert!(page.contains("3 times") && page.contains("p50 30 ms, p99 400 ms (goal 250)"), "{page}");
    }
}
