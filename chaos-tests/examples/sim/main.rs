//! Runs simulations. Each seed is a process of its own; this one starts them and reads what they print last.
//!
//! ```text
//! cargo sim --seeds 200                 many seeds, as many at a time as there are processors
//! cargo sim --seeds 20 --twice          every seed twice; the traces must be equal
//! cargo sim --reproduce 17              one seed, here, with the log (RUST_LOG) on standard error
//! cargo sim --reproduce 17 --trace run  the same, and everything that happened into a file
//! cargo sim --minimise 17               the fewest faults that still break the same invariant, as a script
//! cargo sim replay run --only row       walks through a recorded run
//! cargo sim scripts                     every script
//! cargo sim mutants                     every mutant, until its invariant breaks
//! ```

mod coverage;
mod many;
mod minimise;
mod mutants;
mod replay;

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use anyhow::{Context, Result};
use chaos_tests::sim::{self, SeedClass, SimulationPlan};
use clap::{Parser, Subcommand};

/// Simulates whole clusters from seeds.
#[derive(Clone, Parser)]
pub struct Arguments {
    #[command(subcommand)]
    what: Option<SimCommand>,
    #[command(flatten)]
    run: RunOptions,
    /// How many seeds.
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// The first seed; otherwise HSRAFT_TEST_SEED or the commit decides.
    #[arg(long, global = true)]
    from: Option<u64>,
    /// Runs this one seed here, with the log (RUST_LOG) on standard error.
    #[arg(long)]
    reproduce: Option<u64>,
    /// Writes every event of a reproduced run to this file.
    #[arg(long, visible_alias = "record")]
    trace: Option<PathBuf>,
    /// Removes faults from this seed's schedule as long as the same invariant stays broken.
    #[arg(long, visible_alias = "minimize")]
    minimise: Option<u64>,
    /// Runs every seed twice and compares the traces.
    #[arg(long)]
    twice: bool,
    /// Prints only failures and totals.
    #[arg(long)]
    quiet: bool,
}

/// How each seed is run.
#[derive(Clone, Parser)]
pub struct RunOptions {
    /// Processes at a time; 0: as many as there are processors.
    #[arg(long, default_value_t = 0, global = true)]
    jobs: usize,
    #[arg(long, default_value_t = 6, global = true)]
    devices: u64,
    /// Simulated seconds in which faults are injected; more if these did too little.
    #[arg(long, default_value_t = 20, global = true)]
    storm: u64,
    /// Only these faults of the schedule: `--only 3,4`; `--only none`: no faults at all.
    #[arg(long, global = true)]
    only: Option<String>,
    /// All seeds of this class, instead of what their number says: trio, churn, rough, patient or wide.
    #[arg(long, global = true)]
    class: Option<String>,
    /// A fixed cluster and schedule of faults (chaos-tests/src/sim/scripts.rs), instead of those of the seed.
    #[arg(long, global = true, conflicts_with = "class")]
    script: Option<String>,
    /// Disks that answer syncs without doing them: invariants must break, so these seeds must fail.
    #[arg(long, global = true)]
    lying_disks: bool,
    /// Activates this mutant.
    #[arg(long, global = true)]
    mutant: Option<String>,
}

#[derive(Clone, Subcommand)]
enum SimCommand {
    /// Walks through a recorded run.
    Replay(replay::Replay),
    /// Runs every script with one seed.
    Scripts,
    /// Runs each mutant's script until the mutant is found.
    Mutants(mutants::Mutants),
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    if let Some(seed) = arguments.reproduce {
        return reproduce(&arguments, seed);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let first = || arguments.from.unwrap_or_else(test_support::first_seed);
    let kept = match (&arguments.what, arguments.minimise) {
        (Some(SimCommand::Replay(replay)), _) => replay.walk().map(|()| true),
        (Some(SimCommand::Mutants(mutants)), _) => runtime.block_on(mutants.find_all(&arguments.run, first())),
        (Some(SimCommand::Scripts), _) => runtime.block_on(mutants::run_scripts(&arguments.run, first())),
        (None, Some(seed)) => runtime.block_on(minimise::minimise(&arguments.run, seed)),
        (None, None) => runtime.block_on(many::run_all(&arguments, first())),
    }?;
    std::process::exit(if kept { 0 } else { 1 });
}

/// Runs one seed in this process; the last line of standard output is the verdict.
fn reproduce(arguments: &Arguments, seed: u64) -> Result<()> {
    tracing_subscriber::fmt()
        .with_env_filter(tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "off".into()))
        .with_writer(std::io::stderr)
        .without_time()
        .init();
    if let Some(name) = &arguments.run.mutant {
        state_machine::mutants::activate(mutants::named(name)?.name);
    }
    let plan = arguments.run.plan(seed, arguments.trace.is_some())?;
    let begun = tokio::time::Instant::now();
    let mut verdict = sim::run(&plan);
    verdict.wall_secs = begun.elapsed().as_secs_f64();
    verdict.cpu_secs = chaos_tests::harness::cpu_secs().unwrap_or(0.0);
    if let Some(path) = &arguments.trace {
        let world = world::real::world();
        world.disk.write(path, verdict.trace.join("\n").as_bytes()).context("could not write the trace")?;
    }
    println!("{}", serde_json::to_string(&verdict)?);
    // The members of a run that failed half-way need not be torn down in order.
    std::process::exit(match (verdict.broken.is_empty(), verdict.void.is_empty()) {
        (false, _) => 1,
        (true, false) => 3,
        (true, true) => 0,
    });
}

impl RunOptions {
    fn plan(&self, seed: u64, keep_trace: bool) -> Result<SimulationPlan> {
        let only = match self.only.as_deref() {
            None => None,
            Some("none") => Some(BTreeSet::new()),
            Some(numbers) => {
                let numbers = numbers.split(',').map(|number| number.trim().parse());
                Some(numbers.collect::<Result<_, _>>().context("--only wants numbers: --only 3,4")?)
            }
        };
        let script = self.script.as_deref().map(mutants::script_named).transpose()?;
        let class = match &self.class {
            None => script.as_ref().map_or(SeedClass::of(seed), |script| script.class),
            Some(name) => SeedClass::ALL.into_iter().find(|class| class.name() == name).with_context(|| {
                format!("no class is called {name:?}; there are trio, churn, rough, patient and wide")
            })?,
        };
        let storm = Duration::from_secs(self.storm);
        Ok(SimulationPlan {
            seed,
            class,
            script,
            devices: self.devices,
            storm,
            only,
            lying_disks: self.lying_disks,
            keep_trace,
        })
    }

    fn jobs(&self) -> usize {
        match self.jobs {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            jobs => jobs,
        }
    }

    /// Arguments for the child process that runs this seed.
    fn words(&self, seed: u64) -> Vec<String> {
        let mut words: Vec<String> = Vec::new();
        for (name, number) in [("--reproduce", seed), ("--devices", self.devices), ("--storm", self.storm)] {
            words.extend([name.to_string(), number.to_string()]);
        }
        for (name, value) in
            [("--only", &self.only), ("--class", &self.class), ("--script", &self.script), ("--mutant", &self.mutant)]
        {
            words.extend(value.iter().flat_map(|value| [name.to_string(), value.clone()]));
        }
        if self.lying_disks {
            words.push("--lying-disks".into());
        }
        words
    }

    /// What a person types to see this seed again.
    fn command_line(&self, seed: u64) -> String {
        format!("RUST_LOG=info cargo sim {}", self.words(seed).join(" "))
    }
}
