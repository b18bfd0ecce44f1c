//! The recovery objectives that neither a drill nor a network scenario measures, each with its own members.

mod clients;
mod partition;
mod recovery;

use std::path::Path;

use anyhow::{Result, bail};
use tokio::time::Instant;

use super::{
    process_cluster::ClusterPlan,
    report::{Measurement, Report},
};

/// What can be asked for.
pub const ALL: [&str; 6] = ["R4", "R5", "R6", "R7", "R8", "R12"];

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

/// The named objectives, or all, one after the other. One that cannot be measured to its end has failed.
pub async fn run(names: &[String], options: GoalRequest<'_>, report: &mut Report) -> Result<()> {
    if let Some(unknown) = names.iter().find(|name| !ALL.contains(&name.to_uppercase().as_str())) {
        bail!("{unknown} is none of {}; docs/development/torture.md says what measures the others", ALL.join(" "));
    }
    for name in ALL.into_iter().filter(|name| names.is_empty() || names.iter().any(|it| it.to_uppercase() == *name)) {
        let (first, begun) = (report.figures.len(), Instant::now());
        let measured = match name {
            "R4" => clients::move_after_kill(options).await,
            "R5" => clients::lose_silent_relay(options).await,
            "R6" => clients::move_after_stop(options).await,
            "R7" => partition::isolated_leader_refuses(options).await,
            "R8" => recovery::damaged_database(options).await,
            "R12" => recovery::undo_mistakes(options).await,
            other => bail!("{other} has no measurement"),
        };
        let figures = measured.unwrap_or_else(|error| {
            let mut figure = Measurement::new(name, "broke off", Default::default());
            figure.fail(format!("{error:#}"));
            vec![figure]
        });
        figures.into_iter().for_each(|figure| report.add(figure));
        report.took(first, begun.elapsed());
    }
    Ok(())
}
