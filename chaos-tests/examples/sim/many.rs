//! Many seeds, each in a process of its own.

use std::{process::Stdio, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use chaos_tests::sim::SimulationReport;
use futures::{Stream, StreamExt};
use tokio::{process::Command, sync::Semaphore};

use crate::{Arguments, RunOptions, coverage::Coverage};

/// Longer than any seed takes; a run that exceeds it hangs.
const TIMEOUT: Duration = Duration::from_secs(1200);

/// A run is one thread that allocates all the time: small pieces are kept at hand, nothing is given back to the system,
/// and the system is asked for large pages (a tenth less processor time). Other allocators ignore this.
const ALLOCATOR: (&str, &str) = (
    "GLIBC_TUNABLES",
    "glibc.malloc.tcache_count=1000:glibc.malloc.trim_threshold=268435456:glibc.malloc.mmap_threshold=268435456:\
     glibc.malloc.top_pad=16777216:glibc.malloc.hugetlb=1",
);

/// How a seed ended.
pub enum SeedResult {
    Passed(Box<SimulationReport>),
    /// An invariant was broken; the first line names it.
    Broken(Box<SimulationReport>, String),
    /// Nothing was broken, but it did not exercise what it should: that proves nothing.
    Void(Box<SimulationReport>, String),
    /// There is no verdict.
    Died(String),
}

/// Results that may wait until an earlier, slower seed is reported.
const AHEAD: usize = 64;

/// Runs seeds, some at a time; the results come in the order of the seeds.
pub fn run_seeds(
    run: &RunOptions,
    seeds: impl Iterator<Item = u64>,
    twice: bool,
) -> impl Stream<Item = (u64, SeedResult)> {
    let turns = Arc::new(Semaphore::new(run.jobs()));
    let judged = move |seed| {
        let turns = turns.clone();
        async move {
            let _turn = turns.acquire().await.expect("it is never closed");
            judge(run, seed, twice).await
        }
    };
    futures::stream::iter(seeds).map(judged).buffered(AHEAD)
}

async fn judge(run: &RunOptions, seed: u64, twice: bool) -> (u64, SeedResult) {
    let ended = run_in_child(run, seed).await.unwrap_or_else(|error| SeedResult::Died(format!("{error:#}")));
    let (SeedResult::Passed(first) | SeedResult::Void(first, _), true) = (&ended, twice) else { return (seed, ended) };
    let again = run_in_child(run, seed).await.unwrap_or_else(|error| SeedResult::Died(format!("{error:#}")));
    let second = match again {
        SeedResult::Passed(verdict) | SeedResult::Void(verdict, _) | SeedResult::Broken(verdict, _) => verdict,
        SeedResult::Died(why) => return (seed, SeedResult::Died(why)),
    };
    if (&first.hash, first.events) == (&second.hash, second.events) {
        return (seed, ended);
    }
    let why = format!(
        "the same seed gave two traces: {} ({} events) and {} ({} events)",
        first.hash, first.events, second.hash, second.events
    );
    (seed, SeedResult::Broken(second, why))
}

pub async fn run_in_child(run: &RunOptions, seed: u64) -> Result<SeedResult> {
    let child = Command::new(std::env::current_exe()?)
        .args(run.words(seed))
        .env_remove("RUST_LOG")
        .env(ALLOCATOR.0, ALLOCATOR.1)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let child = tokio::time::timeout(TIMEOUT, child).await;
    let child = child.with_context(|| format!("the run does not end: {}", run.command_line(seed)))?;
    let child = child.context("could not start a run")?;
    let printed = String::from_utf8_lossy(&child.stdout);
    let verdict = printed.lines().last().and_then(|line| serde_json::from_str::<SimulationReport>(line).ok());
    let Some(verdict) = verdict.map(Box::new) else {
        let complaint = String::from_utf8_lossy(&child.stderr);
        // Under tokio_unstable a panicking task takes the process down with a second panic; the first one is the cause.
        let mut lines = complaint.lines().skip_while(|line| !line.contains("panicked at"));
        let panic: Vec<_> = lines.by_ref().take(3).collect();
        let last: Vec<_> = complaint.lines().rev().take(2).collect();
        let why = if panic.is_empty() { last.join(" ") } else { panic.join(" ") };
        return Ok(SeedResult::Died(format!("the run ended with {}: {why}", child.status)));
    };
    Ok(match (verdict.broken.first().cloned(), verdict.void.is_empty()) {
        (Some(broken), _) => SeedResult::Broken(verdict, broken),
        (None, false) => {
            let why = verdict.void.join("; ");
            SeedResult::Void(verdict, why)
        }
        (None, true) => SeedResult::Passed(verdict),
    })
}

/// Sums over many seeds.
#[derive(Default)]
struct Totals {
    seeds: u64,
    failed: u64,
    void: u64,
    acknowledged: u64,
    unanswered: u64,
    reads: u64,
    operations: u64,
    registrations: u64,
    frames: u64,
    crashes: u64,
    partitions: u64,
    snapshots_installed: u64,
    simulated_secs: f64,
    cpu_secs: f64,
    coverage: Coverage,
}

impl Totals {
    fn add(&mut self, one: &SimulationReport) {
        self.acknowledged += one.acknowledged;
        self.unanswered += one.unanswered;
        self.reads += one.reads;
        self.operations += one.operations;
        self.registrations += one.registrations;
        self.frames += one.frames;
        self.crashes += one.crashes;
        self.partitions += one.partitions;
        self.snapshots_installed += one.snapshots_installed;
        self.simulated_secs += one.simulated_secs;
        self.cpu_secs += one.cpu_secs;
        self.coverage.add(&one.coverage);
    }
}

/// Runs all seeds; returns whether every invariant held and no run was void.
pub async fn run_all(arguments: &Arguments, first: u64) -> Result<bool> {
    let begun = tokio::time::Instant::now();
    let seeds = first..first + arguments.seeds;
    let mut runs = std::pin::pin!(run_seeds(&arguments.run, seeds, arguments.twice));
    let mut sum = Totals::default();
    while let Some((seed, ended)) = runs.next().await {
        sum.seeds += 1;
        match &ended {
            SeedResult::Passed(verdict) => {
                sum.add(verdict);
                if !arguments.quiet {
                    println!("seed {seed} ok: {}", line(verdict));
                }
            }
            SeedResult::Void(verdict, why) => {
                sum.void += 1;
                sum.add(verdict);
                println!("seed {seed} VOID: {why}: {}", line(verdict));
            }
            SeedResult::Broken(_, why) | SeedResult::Died(why) => {
                sum.failed += 1;
                println!("seed {seed} FAILED: {why}");
            }
        }
        if !matches!(ended, SeedResult::Passed(_)) {
            println!("  reproduce: {}", arguments.run.command_line(seed));
        }
        if matches!(ended, SeedResult::Broken(..)) && arguments.run.script.is_none() {
            println!("  keep it as a script: cargo sim --minimise {}", arguments.run.words(seed)[1..].join(" "));
        }
    }
    if !arguments.quiet {
        sum.coverage.print();
    }
    let mut missing = sum.coverage.missing_in_ten_seeds();
    missing.retain(|_| sum.seeds - sum.failed >= 10 && arguments.run.script.is_none());
    if !missing.is_empty() {
        println!("VOID: no seed had: {}", missing.join(", "));
    }
    let wall = begun.elapsed().as_secs_f64();
    println!(
        "{} seeds, {} failed, {} void: {} acknowledged writes, {} unanswered, {} reads, {} operations on registers, \
         {} registrations, {} frames, {} crashes, {} partitions, {} snapshots installed; {:.0} simulated s in {wall:.0} s \
         ({:.1} a second, {:.1} a processor second)",
        sum.seeds,
        sum.failed,
        sum.void,
        sum.acknowledged,
        sum.unanswered,
        sum.reads,
        sum.operations,
        sum.registrations,
        sum.frames,
        sum.crashes,
        sum.partitions,
        sum.snapshots_installed,
        sum.simulated_secs,
        sum.simulated_secs / wall.max(0.001),
        sum.simulated_secs / sum.cpu_secs.max(0.001),
    );
    Ok(sum.failed == 0 && sum.void == 0 && missing.is_empty())
}

fn line(verdict: &SimulationReport) -> String {
    format!(
        "{}, {} events, hash {}, {} acknowledged, {} unanswered, {} refused, {} reads, {} operations, {} registrations, \
         {} frames on {} streams, {} crashes, {} partitions, {} leaders in {:.1} simulated s, {:.2} processor s",
        verdict.class,
        verdict.events,
        verdict.hash,
        verdict.acknowledged,
        verdict.unanswered,
        verdict.refused,
        verdict.reads,
        verdict.operations,
        verdict.registrations,
        verdict.frames,
        verdict.streams,
        verdict.crashes,
        verdict.partitions,
        verdict.leaders,
        verdict.simulated_secs,
        verdict.cpu_secs
    )
}
