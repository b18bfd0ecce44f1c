//! Runs the scripts: without a mutant they must pass, and with one they must fail.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use chaos_tests::sim::{
    mutants::{ALL, Mutant},
    scripts::{self, Script},
};
use clap::Parser;
use futures::StreamExt;

use crate::{
    RunOptions,
    many::{SeedResult, run_in_child},
    minimise::law_of,
};

/// `--script` or `--mutant` selects one.
#[derive(Clone, Parser)]
pub struct Mutants {
    /// Seeds that each mutant may take.
    #[arg(long, default_value_t = 20)]
    within: u64,
    /// Goes on after the first seed that finds a mutant, to show how reliable its script is.
    #[arg(long)]
    every_seed: bool,
}

pub fn named(name: &str) -> Result<&'static Mutant> {
    let mutant = ALL.iter().find(|mutant| mutant.name == name);
    mutant.with_context(|| format!("no mutant is called {name:?}; chaos-tests/src/sim/mutants.rs lists them"))
}

pub fn script_named(name: &str) -> Result<Script> {
    let script = scripts::all().into_iter().find(|script| script.name == name);
    script.with_context(|| format!("no script is called {name:?}; chaos-tests/src/sim/scripts.rs lists them"))
}

impl Mutants {
    /// Prints a Markdown table; returns whether all scripts passed and found their mutants.
    pub async fn find_all(&self, run: &RunOptions) -> Result<bool> {
        let only = run.mutant.as_deref().map(named).transpose()?;
        let scripts = match run.script.as_deref().or(only.map(|mutant| mutant.script)) {
            Some(name) => vec![script_named(name)?],
            None => scripts::all(),
        };
        println!("| script | mutant | seeds that found it | invariant |\n|---|---|---|---|");
        let checks = scripts.iter().map(|script| {
            let own = ALL.iter().filter(|mutant| mutant.script == script.name).collect();
            self.check(run, script.name, only.map_or(own, |mutant| vec![mutant]))
        });
        let mut checks = futures::stream::iter(checks).buffer_unordered(run.jobs());
        let mut failures = Vec::new();
        while let Some(checked) = checks.next().await {
            failures.extend(checked?);
        }
        println!("\n{} scripts, {} failures", scripts.len(), failures.len());
        failures.iter().for_each(|failure| println!("* FAILED: {failure}"));
        Ok(failures.is_empty())
    }

    /// Returns the failures of one script.
    async fn check(&self, run: &RunOptions, script: &str, mutants: Vec<&Mutant>) -> Result<Vec<String>> {
        let correct = RunOptions { script: Some(script.into()), mutant: None, ..run.clone() };
        let mut failures = Vec::new();
        // A failure is due to the mutant only if the same seed passes without it.
        let mut controls: BTreeSet<u64> = (1..=if self.every_seed { self.within } else { 1 }).collect();
        for Mutant { name, error, .. } in mutants {
            let mutated = RunOptions { mutant: Some(name.to_string()), ..correct.clone() };
            let (mut tried, mut found) = (0, Vec::new());
            while tried < self.within && (self.every_seed || found.is_empty()) {
                tried += 1;
                match run_in_child(&mutated, tried).await? {
                    SeedResult::Broken(_, why) | SeedResult::Died(why) => {
                        found.push(law_of(&why));
                        controls.insert(tried);
                    }
                    SeedResult::Passed(_) | SeedResult::Void(..) => {}
                }
            }
            let invariant = found.first().map_or("none", String::as_str);
            println!("| {script} | {name} | {} of {tried} | {invariant} |", found.len());
            if found.is_empty() {
                failures.push(format!("{script} does not find {name}: {error}"));
            }
        }
        for seed in controls {
            match run_in_child(&correct, seed).await? {
                SeedResult::Passed(_) => {}
                SeedResult::Broken(_, why) | SeedResult::Void(_, why) | SeedResult::Died(why) => {
                    failures.push(format!("{why}; reproduce: {}", correct.command_line(seed)));
                }
            }
        }
        Ok(failures)
    }
}
