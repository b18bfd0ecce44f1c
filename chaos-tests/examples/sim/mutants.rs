//! Runs the scripts: without a mutant they must pass, and with one they must break its invariant.

use anyhow::{Context, Result};
use chaos_tests::sim::{
    mutants::{ALL, Mutant},
    scripts::{self, Script},
};
use clap::Parser;
use futures::StreamExt;

use crate::{
    RunOptions,
    many::{SeedResult, run_in_child, run_seeds},
    minimise::law_of,
};

/// `--script` or `--mutant` selects some.
#[derive(Clone, Parser)]
pub struct Mutants {
    /// Seeds after which a mutant counts as not found.
    #[arg(long, default_value_t = 100)]
    within: u64,
    /// Goes on after the first seed that finds a mutant, to show how reliable its script is.
    #[arg(long)]
    every_seed: bool,
}

pub fn named(name: &str) -> Result<&'static Mutant> {
    let mutant = ALL.iter().find(|mutant| mutant.name == name);
    let known = || Vec::from_iter(ALL.iter().map(|mutant| mutant.name)).join(" ");
    mutant.with_context(|| format!("no mutant is called {name:?}; there are: {}", known()))
}

pub fn script_named(name: &str) -> Result<Script> {
    let script = scripts::all().into_iter().find(|script| script.name == name);
    let known = || Vec::from_iter(scripts::all().iter().map(|script| script.name)).join(" ");
    script.with_context(|| format!("no script is called {name:?}; there are: {}", known()))
}

/// Runs every script with one seed; returns whether all passed.
pub async fn run_scripts(run: &RunOptions, seed: u64) -> Result<bool> {
    let scripts = scripts::all();
    let runs = scripts.iter().map(async |script| (script.name, failure_without_mutant(run, script.name, seed).await));
    let (mut runs, mut failed) = (futures::stream::iter(runs).buffer_unordered(run.jobs()), 0);
    while let Some((name, failure)) = runs.next().await {
        let failure = failure?;
        println!("{name}: {}", failure.as_ref().map_or("ok".into(), |why| format!("FAILED: {why}")));
        failed += usize::from(failure.is_some());
    }
    println!("{} scripts with seed {seed}, {failed} failed", scripts.len());
    Ok(failed == 0)
}

async fn failure_without_mutant(run: &RunOptions, script: &str, seed: u64) -> Result<Option<String>> {
    let run = RunOptions { script: Some(script.into()), mutant: None, ..run.clone() };
    Ok(match run_in_child(&run, seed).await? {
        SeedResult::Passed(_) => None,
        SeedResult::Broken(_, why) | SeedResult::Void(_, why) | SeedResult::Died(why) => {
            Some(format!("{why}; reproduce: {}", run.command_line(seed)))
        }
    })
}

impl Mutants {
    /// Prints a Markdown table; returns whether all mutants were found.
    pub async fn find_all(&self, run: &RunOptions, first_seed: u64) -> Result<bool> {
        let mutants = match (run.mutant.as_deref(), run.script.as_deref().map(script_named).transpose()?) {
            (Some(name), _) => vec![named(name)?],
            (None, script) => {
                ALL.iter().filter(|it| script.as_ref().is_none_or(|script| script.name == it.script)).collect()
            }
        };
        println!("| mutant | script | invariant | seeds that broke it | other failures |\n|---|---|---|---|---|");
        let mut failures = Vec::new();
        for mutant in &mutants {
            failures.extend(self.find(run, mutant, first_seed).await?);
        }
        println!("\n{} mutants, {} failures", mutants.len(), failures.len());
        failures.iter().for_each(|failure| println!("* FAILED: {failure}"));
        Ok(failures.is_empty() && !mutants.is_empty())
    }

    /// Returns why it does not count as found.
    async fn find(&self, run: &RunOptions, mutant: &Mutant, first_seed: u64) -> Result<Option<String>> {
        let Mutant { name, invariant, error, .. } = *mutant;
        let script = run.script.as_deref().unwrap_or(mutant.script);
        let mutated = RunOptions { script: Some(script.into()), mutant: Some(name.into()), ..run.clone() };
        let mut runs = Box::pin(run_seeds(&mutated, first_seed..first_seed + self.within, false));
        let (mut tried, mut found, mut others) = (0, Vec::new(), Vec::new());
        while (self.every_seed || found.is_empty())
            && let Some((seed, result)) = runs.next().await
        {
            tried += 1;
            match result {
                SeedResult::Broken(_, why) | SeedResult::Died(why) if why.contains(invariant) => found.push(seed),
                SeedResult::Broken(_, why) | SeedResult::Died(why) => others.push(law_of(&why)),
                SeedResult::Passed(_) | SeedResult::Void(..) => {}
            }
        }
        drop(runs);
        others.sort();
        let others = Vec::from_iter(others.chunk_by(PartialEq::eq).map(|same| format!("{} ({})", same[0], same.len())));
        println!("| {name} | {script} | {invariant} | {} of {tried} | {} |", found.len(), others.join(", "));
        match found.first() {
            // The failure is due to the mutant only if the same seed passes without it.
            Some(seed) => failure_without_mutant(run, script, *seed).await,
            None => Ok(Some(format!("{script} does not find {name}: {error}"))),
        }
    }
}
