//! Finds every mutant (state-machine/src/mutants.rs).

use std::{fmt::Write, path::PathBuf};

use anyhow::{Result, bail};
use clap::Parser;
use futures::StreamExt;
use state_machine::mutants::ALL;

use crate::{
    RunOptions,
    many::{SeedResult, run_seeds},
    minimise::law_of,
};

/// Runs the simulation against every mutant.
#[derive(Clone, Parser)]
pub struct Mutants {
    /// Seeds each mutant may take.
    #[arg(long, default_value_t = 500)]
    within: u64,
    /// Only this one.
    #[arg(long)]
    name: Option<String>,
    /// Writes the table into this file.
    #[arg(long)]
    table: Option<PathBuf>,
}

pub fn choose(name: &str) -> Result<()> {
    match state_machine::mutants::activate(name) {
        true => Ok(()),
        false => bail!("no mutant is called {name:?}"),
    }
}

struct Detection {
    seed: u64,
    how: String,
    simulated_secs: f64,
}

impl Mutants {
    /// Whether all were found.
    pub async fn find_all(&self, run: &RunOptions) -> Result<bool> {
        let mut table = String::from(HEAD);
        let mut missed = 0;
        for (name, what) in ALL.iter().filter(|(name, _)| self.name.as_ref().is_none_or(|wanted| wanted == name)) {
            match self.find(run, name).await {
                Some(Detection { seed, how, simulated_secs }) => {
                    println!("{name}: seed {seed} ({simulated_secs:.0} simulated s): {how}");
                    let law = law_of(&how);
                    _ = writeln!(table, "| `{name}` | {what} | {law} | {seed} | {seed} | {simulated_secs:.0} |");
                }
                None => {
                    missed += 1;
                    println!("{name}: NOT FOUND within {} seeds", self.within);
                    _ = writeln!(table, "| `{name}` | {what} | **not found** | | > {} | |", self.within);
                }
            }
            // Written after each mutant, so that a run can be followed.
            if let Some(path) = &self.table {
                world::real::world().disk.write(path, table.as_bytes())?;
            }
        }
        Ok(missed == 0)
    }

    async fn find(&self, run: &RunOptions, name: &str) -> Option<Detection> {
        let run = RunOptions { mutant: Some(name.into()), ..run.clone() };
        let mut runs = std::pin::pin!(run_seeds(&run, 1..=self.within, false));
        let mut simulated_secs = 0.0;
        while let Some((seed, ended)) = runs.next().await {
            let how = match ended {
                SeedResult::Broken(verdict, how) => {
                    simulated_secs += verdict.simulated_secs;
                    how
                }
                SeedResult::Died(why) => format!("the process ends: {why}"),
                SeedResult::Passed(verdict) | SeedResult::Void(verdict, _) => {
                    simulated_secs += verdict.simulated_secs;
                    continue;
                }
            };
            return Some(Detection { seed, how, simulated_secs });
        }
        None
    }
}

const HEAD: &str = "\
# Mutants, and what finds them

Written by `cargo sim-mutants --table chaos-tests/MUTANTS.md`. Each mutant (state-machine/src/mutants.rs) changes
one place of the code, in builds with the feature `mutants`. Seeds are tried from 1 upwards; a seed that breaks
an invariant, or ends the process, has found it.

| mutant | what is wrong | found by | seed | seeds needed | simulated seconds until then |
|---|---|---|---|---|---|
";
