//! Torture of real members, and the report on their recovery objectives.
//!
//! `torture all` is what `make torture` runs; each part can be had alone: `torture kills --rounds 200`,
//! `torture goals R4 R8 --repeats 50`. As root it runs in its own network, mount and process namespaces, and leaves
//! nothing behind, however it ends.

use std::{
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::Result;
use chaos_tests::{
    programs,
    torture::{
        failpoints::{self, FailpointAction},
        goals,
        kills::{self, KillRequest},
        report::{REPEATS_MIN, Report},
    },
};
use clap::{Args, Parser, Subcommand};

/// Set in the process that runs in the namespaces.
const NAMESPACES_VARIABLE: &str = "HSRAFT_TORTURE_INSIDE";

/// Kills, freezes, isolates and corrupts real members, and reports what it cost.
#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    common: CommonOptions,
    #[command(subcommand)]
    what: TortureCommand,
}

#[derive(Args, Clone)]
struct CommonOptions {
    /// Decides the order of faults; otherwise HSRAFT_TEST_SEED or the commit.
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// File for the report; the JSON form gets the same name with `.json`.
    #[arg(long, default_value = "torture.txt", global = true)]
    report: PathBuf,
    /// A program with failpoints; otherwise the same.
    #[arg(long, global = true)]
    failing_program: Option<PathBuf>,
    /// The program to test; otherwise HSRAFT_BIN, or hsraft in the folder of this program.
    #[arg(long, global = true)]
    program: Option<PathBuf>,
}

#[derive(Subcommand)]
enum TortureCommand {
    /// Rounds of kill, freeze and all at once under load.
    Kills {
        #[arg(long, default_value_t = 200)]
        rounds: usize,
    },
    /// The objectives that no drill measures, or some of them.
    Goals {
        /// R4 R8 …; none: all.
        names: Vec<String>,
        /// How often each.
        #[arg(long, default_value_t = REPEATS_MIN)]
        repeats: usize,
        /// Emulated devices that hold a stream.
        #[arg(long, default_value_t = 300)]
        clients: usize,
    },
    /// Kills, failpoints, and all objectives.
    All {
        #[arg(long, default_value_t = 200)]
        rounds: usize,
        #[arg(long, default_value_t = REPEATS_MIN)]
        repeats: usize,
        #[arg(long, default_value_t = 300)]
        clients: usize,
    },
    /// A member stopped at every named point of the code.
    Failpoints {
        /// Only points with this in their name.
        #[arg(long, default_value = "")]
        only: String,
        /// Also let tasks panic and threads stand still.
        #[arg(long)]
        every_action: bool,
    },
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    enter_namespaces();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("threads can be had");
    match runtime.block_on(run(arguments)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("torture: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Becomes the same program in namespaces of its own, where that is possible; whatever is started inside dies with it.
fn enter_namespaces() {
    const NAMESPACES: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
    if std::env::var_os(NAMESPACES_VARIABLE).is_some() {
        return;
    }
    let possible =
        Command::new("unshare").args(NAMESPACES).arg("true").output().is_ok_and(|tried| tried.status.success());
    let Ok(program) = std::env::current_exe() else { return };
    if possible {
        // A network of its own begins without even a loopback device.
        let begin = "ip link set lo up && exec \"$0\" \"$@\"";
        let error = Command::new("unshare")
            .args(NAMESPACES)
            .args(["sh", "-c", begin])
            .arg(program)
            .args(std::env::args_os().skip(1))
            .env(NAMESPACES_VARIABLE, "1")
            .exec();
        eprintln!("torture: unshare: {error}; going on without namespaces");
    }
}

async fn run(arguments: Arguments) -> Result<bool> {
    let CommonOptions { seed, report: path, program, failing_program } = arguments.common;
    let seed = seed.unwrap_or_else(test_support::first_seed);
    let program = match program {
        Some(program) => program,
        None => programs::hsraft()?,
    };
    let version = tokio::process::Command::new(&program).arg("version").output().await?;
    let version = String::from_utf8_lossy(&version.stdout).lines().next().unwrap_or_default().to_owned();
    // Profiles have their folder's name.
    let profile = program.parent().and_then(|folder| folder.file_name()).unwrap_or_default().to_string_lossy();
    let mut report = Report::begin(&world::real::world(), seed, version, &profile);
    let points = failing_program.as_deref().unwrap_or(&program);
    let done = match arguments.what {
        TortureCommand::Kills { rounds } => rounds_of_kills(rounds, seed, &program, &mut report).await,
        TortureCommand::Failpoints { only, every_action } => {
            let actions: &[FailpointAction] = match every_action {
                true => {
                    &[FailpointAction::Abort, FailpointAction::Return, FailpointAction::Panic, FailpointAction::Pause]
                }
                false => &[FailpointAction::Abort, FailpointAction::Return],
            };
            let options =
                failpoints::FailpointRequest { seed, program: points, actions, filter: &only, visits: usize::MAX };
            failpoints::run(&options, &mut report).await
        }
        TortureCommand::Goals { names, repeats, clients } => {
            goals::run(&names, goals::GoalRequest { seed, repeats, program: &program, clients }, &mut report).await
        }
        TortureCommand::All { rounds, repeats, clients } => {
            // The kill rounds also measure R1, R2 and R9. A part that fails is reported, and the others go on.
            let killed = rounds_of_kills(rounds, seed, &program, &mut report).await;
            let actions = &[FailpointAction::Abort, FailpointAction::Return];
            let options =
                failpoints::FailpointRequest { seed, program: points, actions, filter: "", visits: usize::MAX };
            let stopped = failpoints::run(&options, &mut report).await;
            let goal = goals::GoalRequest { seed, repeats, program: &program, clients };
            let measured = goals::run(&[], goal, &mut report).await;
            killed.and(stopped).and(measured)
        }
    };
    report.write(&path)?;
    println!("\n{}", report.to_text());
    done.map(|()| report.meets_goals())
}

async fn rounds_of_kills(rounds: usize, seed: u64, program: &Path, report: &mut Report) -> Result<()> {
    let options = KillRequest { rounds, seed, program: Some(program), enough: (rounds / 4).clamp(1, REPEATS_MIN) };
    let (first, begun) = (report.figures.len(), tokio::time::Instant::now());
    let done = kills::run(&options, report).await;
    report.took(first, begun.elapsed());
    done
}
