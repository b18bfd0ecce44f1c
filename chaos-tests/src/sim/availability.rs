//! What a script may require of its fault phase. The invariants must allow for any mix of faults; a script knows its own.

use std::{collections::BTreeSet, time::Duration};

use raft::Quorum;

use super::{run::Simulation, trace};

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
        match script.quorums.filter(|expected| *expected != self.quorums) {
            Some(expected) => Err(format!("the leader reports its quorum: {:?}, not {expected:?}", self.quorums)),
            None => Ok(()),
        }
    }
}
