//! Whether the cluster can commit, as far as this member can tell. Status, metrics and the console all show this.

use std::time::Duration;

use state_machine::{MemberId, availability::Availability, mutants};

use crate::{
    health::{STALLED_AFTER, monitor::HealthMonitor, staleness::STALE_AFTER},
    interface::status::Quorum,
    transport::link::{Link, MemberFacts, ProbeResponse},
};

/// A transfer counts as running for so long after it last made progress.
const TRANSFER_GAP: Duration = Duration::from_secs(2);

impl HealthMonitor {
    pub fn quorum(&self) -> Quorum {
        let leader = self.replica.leadership.borrow().leader;
        match leader {
            None => Quorum::NoLeader,
            Some(leader) => self.quorum_as_leader().unwrap_or_else(|| self.quorum_as_follower(leader)),
        }
    }

    fn quorum_as_leader(&self) -> Option<Quorum> {
        let leadership = *self.replica.leadership.borrow();
        if leadership.leader != Some(self.replica.me) {
            return None;
        }
        let entries_wait = self.tracker.commit_wait() >= STALLED_AFTER && !mutants::is_active("stall-reported-healthy");
        Some(match () {
            () if leadership.alone => Quorum::LeaderAlone,
            () if !entries_wait => Quorum::Available,
            () if self.replica.dialer.links.sent_at().is_some_and(|at| at.elapsed() < STALLED_AFTER) => Quorum::Slow,
            () => Quorum::Stalled,
        })
    }

    fn quorum_as_follower(&self, leader: MemberId) -> Quorum {
        let within = self.replica.dialer.timeout(leader);
        let reported = |link: &Link| (link.silent_for() < within).then(|| link.response()?.quorum);
        match self.replica.dialer.links.get(leader, reported).flatten() {
            Some(Some(quorum)) if !quorum.can_commit() => quorum,
            // A leader that was elected after the last probe reports nothing.
            Some(quorum) if self.tracker.appended_within(leader, within) => quorum.unwrap_or(Quorum::Available),
            _ => Quorum::LeaderUnreachable,
        }
    }

    pub fn answer_probe(&self, from: MemberId) -> ProbeResponse {
        let links = &self.replica.dialer.links;
        links.probed_by(from);
        ProbeResponse {
            connections: links.counts_for(from),
            election_min_ms: self.replica.needed_timing.borrow().election_min_ms,
            quorum: self.quorum_as_leader(),
            transferring: links.sent_at().is_some_and(|at| at.elapsed() < TRANSFER_GAP),
            member: Some(self.own_facts()),
            takes_streams: true,
        }
    }

    pub fn own_facts(&self) -> MemberFacts {
        let (timing, applied) = (self.replica.dialer.timing(), self.replica.latest.borrow().revision().0);
        let links = self.replica.dialer.links.map(|link| link.works_both_ways(timing));
        MemberFacts {
            process: self.replica.dialer.greeter.process,
            clock_ms: self.replica.clock.read().host_ms,
            applied,
            can_write: !self.replica.disk_space().short
                && self.disk_failure().is_none()
                && self.behind_for() < STALE_AFTER,
            connected: links.into_iter().filter(|(_, works)| *works).map(|(member, _)| member.0).collect(),
        }
    }

    /// On the leader with what probes say, which is newer than the reports.
    pub fn availability(&self) -> Availability {
        let (state, view) = (self.replica.latest.borrow().clone(), self.cluster_health());
        let mut all =
            view.availability(&state, &self.replica.status().voters, self.replica.dialer.timing().election_min());
        for member in all.members.iter_mut().filter(|_| view.by == Some(self.replica.me)) {
            let probed = || self.replica.dialer.links.get(member.id, |link| link.response()?.member.clone()).flatten();
            let Some(facts) = (member.id == self.replica.me).then(|| self.own_facts()).or_else(probed) else {
                continue;
            };
            member.refuses_writes =
                !facts.can_write && (member.refuses_writes || !(member.refuses_entries || member.is_stale));
            member.connected = Some(facts.connected.into_iter().map(MemberId).collect());
        }
        all
    }

    /// For how long this member has lacked entries that another one has applied.
    pub fn behind_for(&self) -> Duration {
        let applied = self.replica.latest.borrow().revision().0;
        let behind_for = self.tracker.inner().staleness.behind_for(applied);
        if mutants::is_active("stale-member-serves") { Duration::ZERO } else { behind_for }
    }
}
