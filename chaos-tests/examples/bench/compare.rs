//! `make bench`: runs each benchmark with two programs in turn, and fails if the new one is worse.
//!
//! A machine has slow minutes, so one comparison proves nothing. A run is repeated while one of its figures has been worse
//! every time, and only a figure that is worse in all rounds counts.

mod page;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use chaos_tests::programs;
use clap::builder::PossibleValuesParser;
use tokio::process::Command;

use crate::table::{ResultTable, number, percentile};

const ROUNDS_MAX: usize = 4;
const BASELINE_ATTEMPTS: usize = 6;

/// One table of the page.
struct Benchmark {
    name: &'static str,
    /// Arguments of this program. Each run is repeated by itself.
    runs: &'static [&'static str],
    /// It uses so little CPU time that both programs can run at once.
    is_light: bool,
}

const fn benchmark(name: &'static str, runs: &'static [&'static str]) -> Benchmark {
    Benchmark { name, runs, is_light: false }
}

const BENCHMARKS: &[Benchmark] = &[
    Benchmark { is_light: true, ..benchmark("idle", &["idle"]) },
    Benchmark { is_light: true, ..benchmark("traffic", &["traffic --nodes 100", "traffic --nodes 1000"]) },
    benchmark("load", &["load --nodes 1000 --rounds 5"]),
    benchmark("services", &["load --nodes 10000 --roaming", "load --nodes 10000 --roaming --services"]),
    benchmark("relay", &["relay"]),
    benchmark(
        "failover",
        &["failover --sizes 1000:5:company", "failover --sizes 1000:5", "failover --sizes 10000:100"],
    ),
    benchmark("capacity", &["capacity --learners 0", "capacity --learners 3", "capacity --learners 6"]),
    benchmark("handover", &["handover --times 5"]),
    benchmark("access", &["access"]),
    benchmark("ageing", &["ageing"]),
    benchmark("headscale", &["load --nodes 100 --with-headscale"]),
];

#[derive(clap::Args)]
pub struct Arguments {
    /// `all` includes `headscale` only if HEADSCALE is set.
    #[arg(required = true, value_parser = PossibleValuesParser::new(BENCHMARKS.iter().map(|it| it.name).chain(["all"])))]
    benchmarks: Vec<String>,
    /// The program to compare with, usually the previous release.
    #[arg(long, value_parser = |path: &str| std::path::absolute(path))]
    baseline: PathBuf,
    /// The page of the manual whose tables and plots are replaced.
    #[arg(long)]
    page: Option<PathBuf>,
}

/// The results of the baseline, and of the new program.
type Round = [ResultTable; 2];

pub async fn run(arguments: Arguments) -> Result<()> {
    let programs = [arguments.baseline.clone(), programs::hsraft()?];
    let conditions = page::conditions(&arguments.baseline).await?;
    let is_in_all = |name: &str| name != "headscale" || std::env::var_os("HEADSCALE").is_some();
    let is_chosen = |name| arguments.benchmarks.iter().any(|it| it == name || (it == "all" && is_in_all(name)));
    let mut regressions = Vec::new();
    for benchmark in BENCHMARKS.iter().filter(|it| is_chosen(it.name)) {
        let [mut old, mut new] = Round::default();
        for run in benchmark.runs {
            let mut rounds = Vec::new();
            while rounds.is_empty() || (rounds.len() < ROUNDS_MAX && !worse(&rounds).is_empty()) {
                worse(&rounds).iter().for_each(|figure| println!("Measuring again, because of {figure}"));
                rounds.push(round(run, &programs, benchmark.is_light, rounds.len()).await?);
            }
            regressions.extend(worse(&rounds).into_iter().map(|figure| format!("{}, {figure}", benchmark.name)));
            old.runs.extend(medians(&rounds, 0).runs);
            new.runs.extend(medians(&rounds, 1).runs);
        }
        let text = format!("{}\n{conditions}\n", new.markdown(&old));
        println!("\n## {}\n\n{text}", benchmark.name);
        if let Some(path) = &arguments.page {
            page::update(path, benchmark.name, &text, [&old, &new])?;
        }
    }
    ensure!(
        regressions.is_empty(),
        "worse than the baseline in all {ROUNDS_MAX} rounds:\n  {}",
        regressions.join("\n  ")
    );
    println!("No figure is worse than the baseline by more than the noise");
    Ok(())
}

async fn round(run: &str, [old, new]: &[PathBuf; 2], is_light: bool, number: usize) -> Result<Round> {
    let (old, new) = (measure_baseline(run, old), measure(run, new, false));
    Ok(match () {
        () if is_light => tokio::try_join!(old, new)?.into(),
        () if number.is_multiple_of(2) => [old.await?, new.await?],
        // The order alternates, in case it matters.
        () => {
            let new = new.await?;
            [old.await?, new]
        }
    })
}

/// A release can have an occasional fault that has been fixed since, and that says nothing about the new program.
async fn measure_baseline(run: &str, program: &Path) -> Result<ResultTable> {
    for _ in 1..BASELINE_ATTEMPTS {
        match measure(run, program, true).await {
            Ok(table) => return Ok(table),
            Err(error) => println!("Measuring the baseline again, because {error}"),
        }
    }
    measure(run, program, true).await
}

/// In a process of its own: runs bind themselves to cores and enter namespaces.
async fn measure(run: &str, program: &Path, is_baseline: bool) -> Result<ResultTable> {
    eprintln!("bench {run}, with {}", program.display());
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--json").args(run.split(' ')).env("HSRAFT_BIN", program).kill_on_drop(true);
    if is_baseline {
        command.env_remove("DERPER").env_remove("HEADSCALE");
    } else {
        let needs_headscale = run.contains("--with-headscale");
        ensure!(!needs_headscale || std::env::var_os("HEADSCALE").is_some(), "set HEADSCALE to a Headscale program");
    }
    let output = command.stdout(std::process::Stdio::piped()).spawn()?.wait_with_output().await?;
    ensure!(output.status.success(), "bench {run} failed with {}", program.display());
    serde_json::from_slice(&output.stdout).with_context(|| format!("bench {run} printed no results"))
}

/// The figures that exceed the baseline's by more than their noise in every round.
fn worse(rounds: &[Round]) -> Vec<String> {
    let runs = rounds.first().into_iter().flat_map(|[_, new]| &new.runs);
    let figures = runs.flat_map(|run| run.figures.iter().map(move |figure| (&run.name, figure)));
    let described = figures.filter_map(|(run, figure)| {
        let pairs = rounds.iter().map(|round| {
            let [old, new] = round.each_ref().map(|table| table.find(run, &figure.name).map(|it| it.value));
            let (old, new, noise) = (old?, new?, figure.noise?);
            (new - old > noise.absolute.max(old * noise.share)).then(|| format!("{} ({})", number(new), number(old)))
        });
        Some(format!("{run}: {}: {}", figure.name, pairs.collect::<Option<Vec<_>>>()?.join(", ")))
    });
    described.collect()
}

fn medians(rounds: &[Round], side: usize) -> ResultTable {
    let mut table = rounds[0][side].clone();
    for run in &mut table.runs {
        for figure in &mut run.figures {
            let all = rounds.iter().filter_map(|round| round[side].find(&run.name, &figure.name));
            let mut values = Vec::from_iter(all.map(|it| it.value));
            let upper = percentile(&mut values, 0.5);
            figure.value = upper.midpoint(values[(values.len() - 1) / 2]);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::table::{Noise, time};

    fn rounds(noise: Option<Noise>, values: &[[f64; 2]]) -> Vec<Round> {
        let table = |value| {
            let mut table = ResultTable::default();
            table.begin_run("1,000 nodes".into());
            table.record("CPU time (ms)", value, noise);
            table
        };
        values.iter().map(|pair| pair.map(table)).collect()
    }

    #[test]
    fn a_figure_is_worse_only_beyond_its_noise_and_in_every_round() {
        let slower = [[100.0, 130.0], [200.0, 260.0]];
        assert_eq!(worse(&rounds(time(1.0), &slower)), ["1,000 nodes: CPU time (ms): 130 (100), 260 (200)"]);
        assert_eq!(worse(&rounds(time(1.0), &[[0.0, 2.0]])).len(), 1);
        for (noise, values) in [
            (None, slower),
            (time(40.0), slower),
            (time(1.0), [[100.0, 200.0], [100.0, 110.0]]),
            (time(1.0), [[130.0, 100.0], [130.0, 100.0]]),
        ] {
            assert!(worse(&rounds(noise, &values)).is_empty(), "{noise:?}, {values:?}");
        }
    }

    #[test]
    fn the_table_has_the_medians_of_all_rounds() {
        let rounds = rounds(None, &[[1.0, 9.0], [3.0, 2.0], [5.0, 4.0], [90.0, 2.0]]);
        assert!(medians(&rounds, 1).markdown(&medians(&rounds, 0)).ends_with("| CPU time (ms) | 3 (4) |\n"));
    }

    #[test]
    fn every_benchmark_has_valid_arguments_and_a_place_on_the_page() {
        let text = include_str!("../../../docs/reference/performance.md");
        for Benchmark { name, runs, .. } in BENCHMARKS {
            for run in *runs {
                assert!(crate::Arguments::try_parse_from(["bench"].into_iter().chain(run.split(' '))).is_ok(), "{run}");
            }
            let replaced =
                page::with_table(text, name, "first\n").and_then(|it| page::with_table(&it, name, "second\n"));
            assert_eq!(replaced.unwrap(), page::with_table(text, name, "second\n").unwrap());
        }
        assert_eq!(text.matches("<!-- bench: ").count(), BENCHMARKS.len());
    }
}
