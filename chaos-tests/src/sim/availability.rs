//! What a script may require of its fault phase. The invariants must allow for any mix of faults; a script knows its own.

use std::{collections::BTreeSet, time::Duration};

use raft::{Cluster, Quorum};

use super::{maintenance::MaintenanceTask, run::Simulation, trace};
use crate::workload::SimulationContext;

/// Several round trips, but less than what remains of the timeout of a request to the former leader.
const READ_AFTER_ELECTION: Duration = Duration::from_millis(400);
const READ_IN_TIME: &str = "read during a failover";

/// Counts a read that starts under one leader and succeeds soon after this member learns of the next.
pub async fn read_during_failover(cluster: &Cluster, shared: &SimulationContext) -> Result<(), String> {
    let former = cluster.leader().ok_or("no leader is known")?;
    let limit = async {
        _ = cluster.watch_status().wait_for(|status| status.leader.is_some_and(|leader| leader != former)).await;
        tokio::time::sleep(READ_AFTER_ELECTION).await;
    };
    tokio::select! { biased;
        read = cluster.confirm() => read.map_err(|error| error.to_string())?,
        () = limit => return Err("the read is still pending".into()),
    };
    shared.count_maintenance(READ_IN_TIME);
    Ok(())
}

/// What was seen so far.
#[derive(Debug, Default)]
pub struct Availability {
    /// The number of acknowledged writes, and when it last grew.
    acknowledged: (u64, Duration),
    longest_pause: Duration,
    /// What the leader has reported, each once.
    quorums: Vec<Quorum>,
    terms: BTreeSet<u64>,
}

impl Availability {
    pub fn observe(&mut self, simulation: &Simulation<'_>) {
        if simulation.plan.script.is_none() {
            return;
        }
        let (count, now) = (simulation.shared.history.borrow().counts.acknowledged, simulation.net.elapsed());
        if count != self.acknowledged.0 {
            self.acknowledged = (count, now);
        }
        self.longest_pause = self.longest_pause.max(now - self.acknowledged.1);
        let members = simulation.shared.up.borrow();
        self.terms.extend(members.values().map(|running| running.cluster.status().term));
        let quorum = simulation.leader().map_or(Quorum::NoLeader, |leader| members[&leader].cluster.quorum());
        if !self.quorums.contains(&quorum) {
            self.quorums.push(quorum);
        }
    }

    pub fn check(&self, simulation: &Simulation<'_>) -> Result<(), String> {
        let Some(script) = &simulation.plan.script else { return Ok(()) };
        trace::event("availability", 0, format!("{self:?}").as_bytes());
        if let Some(limit) = script.pause_max.filter(|limit| self.longest_pause > *limit) {
            return Err(format!("writes resume in time: they paused for {:?}, not {limit:?}", self.longest_pause));
        }
        if script.keeps_leader && self.terms.len() > 1 {
            return Err(format!("the leader stays: there was an election, the terms are {:?}", self.terms));
        }
        if script.maintenance.iter().any(|(_, task)| *task == MaintenanceTask::ReadDuringFailover) {
            let in_time = simulation.shared.upkeep.borrow().get(READ_IN_TIME).copied().unwrap_or_default();
            let followers = script.members - 1;
            if in_time < followers {
                return Err(format!("reads resume after an election: {in_time} of {followers} did so in time"));
            }
        }
        match script.quorums.filter(|expected| *expected != self.quorums) {
            Some(expected) => Err(format!("the leader reports its quorum: {:?}, not {expected:?}", self.quorums)),
            None => Ok(()),
        }
    }
}
