//! The goals R1 to R14: each with its own members, its own fault, and at least fifty repetitions.
//!
//! What load would disturb runs alone; what mostly waits (a watchdog of two minutes, a backup's period) runs together.

mod clients;
mod disaster;
mod disk;
mod isolation;
mod network;
mod restart;

use std::{path::Path, time::Duration};

use anyhow::{Result, bail};
use tokio::time::Instant;

use super::{
    kills::{self, ProcessFault},
    process_cluster::ClusterPlan,
    report::{Measurement, Report},
};

/// What can be asked for.
pub const ALL: [&str; 16] =
    ["R1", "R2", "R3", "R4", "R5", "R6", "R7", "R8", "R9", "R10", "R11", "R12", "R13", "R14", "F13", "N16"];

/// Options of a run.
#[derive(Clone, Copy)]
pub struct GoalRequest<'a> {
    pub seed: u64,
    pub repeats: usize,
    pub program: &'a Path,
    /// Emulated devices with a stream, over three members.
    pub clients: usize,
}

impl GoalRequest<'_> {
    /// Some members of the program that is tested.
    fn plan(&self, members: usize) -> ClusterPlan {
        ClusterPlan { members, program: Some(self.program.to_owned()), ..ClusterPlan::three() }
    }
}

/// The goals named, in an order that suits the machine.
pub async fn run(names: &[String], options: GoalRequest<'_>, report: &mut Report) -> Result<()> {
    let names = checked(names)?;
    run_exclusive(&names, options, report).await?;
    run_concurrent(&names, options, report).await;
    Ok(())
}

/// In capitals, and all of them known.
fn checked(names: &[String]) -> Result<Vec<String>> {
    let names: Vec<String> = names.iter().map(|name| name.to_uppercase()).collect();
    match names.iter().find(|name| !ALL.contains(&name.as_str())) {
        Some(unknown) => bail!("{unknown} is none of {}", ALL.join(" ")),
        None => Ok(names),
    }
}

fn asks(names: &[String], name: &str) -> bool {
    names.is_empty() || names.iter().any(|asked| asked == name)
}

/// Those that load would disturb, one after the other.
pub async fn run_exclusive(names: &[String], options: GoalRequest<'_>, report: &mut Report) -> Result<()> {
    let only: Vec<ProcessFault> =
        [("R1", ProcessFault::KillLeader), ("R2", ProcessFault::KillFollower), ("R9", ProcessFault::KillAll)]
            .into_iter()
            .filter(|(name, _)| asks(names, name))
            .map(|(_, fault)| fault)
            .collect();
    if !only.is_empty() {
        let (rounds, first, begun) = (options.repeats * only.len(), report.figures.len(), Instant::now());
        let kills = kills::KillRequest {
            rounds,
            seed: options.seed,
            program: Some(options.program),
            only: &only,
            enough: options.repeats,
        };
        kills::run(&kills, report).await?;
        report.took(first, begun.elapsed());
    }
    if asks(names, "R6") {
        add(report, "R6", timed(restart::planned_restart(options)).await);
    }
    if asks(names, "R7") {
        add(report, "R7", timed(network::isolated_leader(options)).await);
    }
    if asks(names, "R8") {
        add(report, "R8", timed(disaster::damaged_database(options)).await);
    }
    if asks(names, "R3") {
        add(report, "R3", timed(clients::register_with_dead_address(options)).await);
    }
    if asks(names, "R4") {
        add(report, "R4", timed(clients::reconnect_after_kill(options)).await);
    }
    if asks(names, "R13") {
        add(report, "R13", timed(isolation::isolated_member(options)).await);
    }
    if asks(names, "R14") {
        add(report, "R14", timed(isolation::lost_quorum(options)).await);
    }
    if asks(names, "F13") {
        add(report, "F13", timed(disk::full_disk(options)).await);
    }
    if asks(names, "N16") {
        add(report, "N16", timed(network::lossy_network(options)).await);
    }
    Ok(())
}

/// Those that wait more than they work, at the same time.
pub async fn run_concurrent(names: &[String], options: GoalRequest<'_>, report: &mut Report) {
    let (r5, r10, r11, r12) = tokio::join!(
        when(asks(names, "R5"), clients::reconnect_after_vanished_host(options)),
        when(asks(names, "R10"), disaster::quorum_loss(options)),
        when(asks(names, "R11"), disaster::total_loss(options)),
        when(asks(names, "R12"), disaster::policy_rollback(options)),
    );
    for (name, figures) in [("R5", r5), ("R10", r10), ("R11", r11), ("R12", r12)] {
        if let Some(figures) = figures {
            add(report, name, figures);
        }
    }
}

type Timed = (Result<Vec<Measurement>>, Duration);

async fn when(asked: bool, work: impl Future<Output = Result<Vec<Measurement>>>) -> Option<Timed> {
    if asked { Some(timed(work).await) } else { None }
}

async fn timed(work: impl Future<Output = Result<Vec<Measurement>>>) -> Timed {
    let begun = Instant::now();
    (work.await, begun.elapsed())
}

/// What could not be measured to its end has failed, and the others go on.
fn add(report: &mut Report, name: &str, (figures, time): Timed) {
    let first = report.figures.len();
    match figures {
        Ok(figures) => figures.into_iter().for_each(|figure| report.add(figure)),
        Err(error) => {
            let mut figure = Measurement::new(name, "broke off", Default::default());
            figure.fail(format!("{error:#}"));
            report.add(figure.judged(0));
        }
    }
    report.took(first, time);
}
