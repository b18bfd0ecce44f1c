//! When the cluster must be able to commit, judged by the faults that the simulation has injected.

use std::{collections::BTreeMap, time::Duration};

use raft::RaftStatus;

use super::run::Simulation;
use crate::{checks::majority_commits::Liveness, nemesis::Fault};

/// A majority commits within this time plus [`ROUND_TRIPS`] of the longest round trip.
const COMMITS_WITHIN: Duration = Duration::from_secs(5);
const ROUND_TRIPS: u32 = 12;
/// A member that is further behind is still catching up after the fault before.
const CAUGHT_UP_LAG_MAX: u64 = 30;

impl Simulation<'_> {
    /// The time within which a write must be acknowledged starts again, after `grace`.
    pub fn disturb(&mut self, grace: Duration) {
        self.undisturbed_from = self.undisturbed_from.max(self.net.elapsed() + grace);
    }

    /// Called before a fault takes effect. One that only slows an intact cluster down must fail no write.
    pub fn expect_liveness_after(&mut self, fault: &Fault) {
        let grace = match *fault {
            // Once to the leader, then to each follower; the log keeps its order, so other writes wait.
            Fault::LargeWrite { bytes, uplink_kbit } => {
                Duration::from_millis(bytes as u64 * self.plan.machines() * 8 / uplink_kbit)
            }
            // An election takes a sync at the candidate, one at the voters, and those of the first entry.
            Fault::OtherDisksSlow { sync, .. } => sync * 4,
            _ => Duration::ZERO,
        };
        self.disturb(grace + self.time_to_catch_up());
        if let Fault::LargeWrite { bytes, .. } = fault {
            self.large_write_bytes += bytes;
        }
        let only_slows = matches!(
            fault,
            Fault::Distance { .. }
                | Fault::FarMember { .. }
                | Fault::LargeWrite { .. }
                | Fault::FullUplink { .. }
                | Fault::OtherDisksSlow { .. }
        );
        let is_intact = only_slows && self.is_intact();
        self.shared.history.borrow_mut().forbid_failed_writes(is_intact);
    }

    /// Every member runs and has caught up, and no fault lasts.
    pub fn is_intact(&self) -> bool {
        self.repairs.is_empty() && self.is_whole(self.plan.machines()) && self.have_caught_up()
    }

    fn have_caught_up(&self) -> bool {
        let revisions: Vec<u64> = self.revisions().values().map(|revision| revision.0).collect();
        let newest = revisions.iter().copied().max().unwrap_or_default();
        revisions.iter().all(|revision| newest - revision <= CAUGHT_UP_LAG_MAX)
    }

    /// The majority that a fault leaves may need a member that still lacks a snapshot, with all large writes in it. And a
    /// new leader must send a large entry again, to every follower, if the fault has interrupted its transfer.
    fn time_to_catch_up(&self) -> Duration {
        let is_sending = self.shared.up.borrow().values().any(|running| running.cluster.quorum() == raft::Quorum::Slow);
        let copies = if is_sending { self.plan.machines() as usize - 1 } else { usize::from(!self.have_caught_up()) };
        let network = self.wide_area.as_ref();
        network.map_or(Duration::ZERO, |network| network.conditions().time_to_send(self.large_write_bytes * copies))
    }

    pub fn liveness(&self, statuses: &BTreeMap<u64, RaftStatus>) -> Liveness {
        let network = self.wide_area.as_ref().map(|network| network.conditions());
        let round_trip = network.map_or(Duration::ZERO, |conditions| conditions.longest_round_trip());
        Liveness {
            operators_write: self.shared.open.get() && !self.shared.quiet.get(),
            undisturbed_from: self.undisturbed_from,
            has_majority: self.has_connected_majority(statuses),
            within: COMMITS_WITHIN + round_trip * ROUND_TRIPS,
        }
    }

    pub fn reach_each_other(&self, one: u64, other: u64) -> bool {
        let (one, other) = (&self.machines[&one].name, &self.machines[&other].name);
        !self.repairs.iter().any(|(_, repair)| repair.parts(one, other) || repair.holds(one, other))
    }

    /// Whether some running members all reach each other, and each of them takes them for a majority.
    fn has_connected_majority(&self, statuses: &BTreeMap<u64, RaftStatus>) -> bool {
        let reach = |one: &u64, other: &u64| self.reach_each_other(*one, *other);
        (1..1_u32 << self.plan.machines()).any(|set| {
            let chosen = || statuses.iter().filter(move |(machine, _)| set & (1 << (**machine - 1)) != 0);
            let is_majority = |status: &RaftStatus| {
                let voters = chosen().filter(|(_, other)| status.voters.contains(&other.me)).count();
                !status.joint && voters > status.voters.len() / 2
            };
            chosen().next().is_some()
                && chosen().all(|(one, status)| is_majority(status) && chosen().all(|(other, _)| reach(one, other)))
        })
    }
}
