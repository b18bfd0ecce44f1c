//! A leader hands over when another voter would serve the cluster better.
//!
//! Raft replaces only a leader whose heartbeats stop. One that still sends them may be of no use: its disk is full, or its
//! followers cannot connect to it to forward their writes. All voters are ranked in one order, so leadership never moves
//! in a circle, and a fault that all share moves nothing.

use std::{sync::Arc, time::Duration};

use state_machine::{MemberId, MemberState, mutants};
use tokio::time::{Instant, sleep};

use crate::{
    interface::status::RaftStatus,
    member::core::MemberCore,
    transport::link::{MemberFacts, PROBE_EVERY},
};

/// How long another voter must have been better if most members cannot write. A link counts as down only after a timeout.
const URGENT_AFTER: Duration = Duration::from_millis(750);
/// The same if most can: longer than any outage that packet loss causes.
const OTHERWISE_AFTER: Duration = Duration::from_secs(10);

/// How well a voter could lead; more is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fitness {
    pub has_majority: bool,
    can_write: bool,
    /// Voters with which it has connections in both directions.
    connected: usize,
}

impl Fitness {
    fn of(facts: &MemberFacts, voters: &[MemberId]) -> Fitness {
        let connected = facts.connected.iter().filter(|member| voters.contains(&MemberId(**member))).count();
        Fitness { has_majority: connected >= voters.len() / 2, can_write: facts.can_write, connected }
    }

    fn is_usable(self) -> bool {
        self.has_majority && self.can_write
    }
}

/// Runs for the member's lifetime; acts only on the leader.
pub async fn hand_over_to_better(core: Arc<MemberCore>) {
    let mut leadership = core.leadership.clone();
    // Since when another voter has been better, and since when that has been urgent.
    let mut since = [None::<Instant>; 2];
    while leadership.wait_for(|now| now.leader == Some(core.me)).await.is_ok() {
        sleep(PROBE_EVERY).await;
        let status = core.status();
        let own = Fitness::of(&core.own_facts(), &status.voters);
        let best = core.best_successor(&status).filter(|(_, fitness)| fitness.is_usable() && *fitness > own);
        let Some((successor, _)) = best.filter(|_| !mutants::is_active("unusable-leader-stays")) else {
            since = [None; 2];
            continue;
        };
        since[1].take_if(|_| own.is_usable());
        let [better_for, urgent_for] = since.each_mut().map(|at| at.get_or_insert_with(Instant::now).elapsed());
        if better_for < OTHERWISE_AFTER && urgent_for < URGENT_AFTER {
            continue;
        }
        since = [None; 2];
        let why = if own.can_write { "more members can connect to it" } else { "this member's disk accepts no writes" };
        tracing::warn!(%successor, why, "transferring leadership");
        if let Err(error) = core.hand_over_here(Some(successor)).await {
            tracing::warn!(error, %successor, "leadership transfer was not confirmed");
        }
    }
}

impl MemberCore {
    /// On the leader: the fittest other voter, and of those the one with the longest log.
    pub fn best_successor(&self, status: &RaftStatus) -> Option<(MemberId, Fitness)> {
        let (state, fresh) = (self.latest.borrow().clone(), self.dialer.fresh());
        let may_lead = |id: &&MemberId| {
            state.member(**id).is_none_or(|member| member.state == MemberState::Active && !member.draining)
                && status.heard_within(**id, fresh)
        };
        let fitness = |id: MemberId| match self.dialer.links.get(id, |link| link.response()?.member.clone()).flatten() {
            Some(facts) => Fitness::of(&facts, &status.voters),
            // 0.2.0 and older report only their disk.
            None => {
                let report = self.health.report_of(id);
                let can_write = report.is_some_and(|report| report.disk_space.is_none_or(|space| !space.short));
                Fitness { has_majority: true, can_write, connected: 0 }
            }
        };
        let candidates = status.voters.iter().filter(may_lead).map(|id| (*id, fitness(*id)));
        candidates.max_by_key(|(id, fitness)| (*fitness, status.members.get(id).and_then(|progress| progress.matched)))
    }
}
