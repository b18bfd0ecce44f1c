//! The cluster as one member sees it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use raft::{Cluster, ClusterHealth, HealthReport, LinkHealth, MemberHealth, Quorum};
use state_machine::{
    MemberId, NodeId, State, Timestamp,
    availability::{Availability, SILENT_AFTER},
};

/// A report is some seconds old: a shorter silence in it shows that a member answered after it fell silent for the leader.
pub(crate) const REACHED: Duration = Duration::from_millis(1500);

/// What Raft knows at this member.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RaftView {
    pub me: MemberId,
    pub leader: Option<MemberId>,
    /// Whether a write at this member would be committed.
    pub quorum: Quorum,
    pub election_timeout: Duration,
    /// From this member to the others.
    pub links: BTreeMap<MemberId, LinkHealth>,
    pub term: u64,
    pub voters: Vec<MemberId>,
    pub learners: Vec<MemberId>,
    pub last_log: u64,
    pub committed: u64,
    pub applied: u64,
    /// The leader's view of every member, with their reports.
    pub seen: ClusterHealth,
    /// Why no changes are taken though there may be a quorum: members came to different states.
    pub halted: Option<String>,
    /// The time of day at this member.
    pub now: Timestamp,
    pub own_report: HealthReport,
}

impl RaftView {
    pub fn of(cluster: &Cluster) -> RaftView {
        let status = cluster.status();
        RaftView {
            me: status.me,
            leader: status.leader,
            quorum: cluster.quorum(),
            election_timeout: cluster.timing().election_min(),
            links: cluster.links(),
            term: status.term,
            voters: status.voters,
            learners: status.learners,
            last_log: status.last_log.unwrap_or_default(),
            committed: status.committed.unwrap_or_default(),
            applied: status.applied.unwrap_or_default(),
            seen: cluster.cluster_health(),
            halted: cluster.halted(),
            now: Timestamp(cluster.now_ms()),
            own_report: cluster.own_report(),
        }
    }

    pub fn availability(&self, state: &State) -> Availability {
        self.seen.availability(state, &self.voters, self.election_timeout)
    }

    /// Nodes that some member sees on several machines.
    pub fn duplicated_nodes(&self) -> BTreeSet<NodeId> {
        self.reports().flat_map(|(_, report)| &report.duplicated_nodes).copied().collect()
    }

    /// The recent health reports, this member's first.
    pub(crate) fn reports(&self) -> impl Iterator<Item = (MemberId, &HealthReport)> {
        let others = self.seen.members.iter().filter(|(id, _)| **id != self.me && self.seen.age <= SILENT_AFTER);
        let others = others.filter_map(|(id, seen)| Some((*id, seen.report.as_ref()?)));
        [(self.me, &self.own_report)].into_iter().chain(others)
    }

    pub fn report_of(&self, member: MemberId) -> Option<&HealthReport> {
        self.reports().find_map(|(id, report)| (id == member).then_some(report))
    }

    /// The report in the leader's last view, however old that is.
    pub fn last_report_of(&self, member: MemberId) -> Option<&HealthReport> {
        self.contact(member)?.report.as_ref()
    }

    pub(crate) fn contact(&self, member: MemberId) -> Option<&MemberHealth> {
        self.seen.members.get(&member)
    }

    /// Without a quorum there is no leader, whatever was reported last.
    pub(crate) fn working_leader(&self) -> Option<MemberId> {
        self.leader.filter(|_| self.quorum.can_commit())
    }

    /// How long ago a member answered the leader.
    pub(crate) fn silent_for(&self, id: MemberId) -> Option<Duration> {
        self.contact(id)?.last_contact
    }

    /// Whether the leader hears from a member.
    pub(crate) fn is_heard(&self, id: MemberId) -> bool {
        id == self.me || self.leader == Some(id) || self.silent_for(id).is_some_and(|silence| silence <= SILENT_AFTER)
    }

    /// Whether the leader's current view shows a member as silent.
    pub(crate) fn is_unreachable(&self, id: MemberId) -> bool {
        self.seen.is_fresh() && self.contact(id).is_some() && !self.is_heard(id) && !self.awaits_first_answer(id)
    }

    pub(crate) fn knows_term(&self, id: MemberId) -> bool {
        self.report_of(id).is_some_and(|report| report.term >= self.term)
    }

    /// Whether a member that was running a moment ago has not had time to answer a new leader.
    pub(crate) fn awaits_first_answer(&self, id: MemberId) -> bool {
        let was_running = || self.knows_term(id) || self.followers_that_reach(id).next().is_some();
        self.silent_for(id).is_none() && self.seen.leading_for <= SILENT_AFTER && was_running()
    }

    pub(crate) fn followers_that_reach(&self, id: MemberId) -> impl Iterator<Item = MemberId> {
        let answers =
            |link: &LinkHealth| link.round_trip_us.is_some() && Duration::from_millis(link.silent_ms) <= REACHED;
        let followers = self.seen.members.keys().copied().filter(|other| self.leader != Some(*other));
        followers.filter(move |other| self.link(*other, id).is_some_and(answers))
    }

    /// By the report of `from`.
    pub(crate) fn link(&self, from: MemberId, to: MemberId) -> Option<&LinkHealth> {
        self.last_report_of(from)?.links.get(&to.0)
    }

    /// How long `to` has not answered `from`.
    pub(crate) fn silence(&self, from: MemberId, to: MemberId) -> Option<Duration> {
        Some(Duration::from_millis(self.link(from, to)?.silent_ms))
    }

    /// Whether its state is that of the others; none: not compared yet.
    pub(crate) fn has_same_state(&self, id: MemberId) -> Option<bool> {
        match self.seen.agreements(&self.voters).get(&id)? {
            raft::StateAgreement::Same => Some(true),
            raft::StateAgreement::Differs | raft::StateAgreement::NoMajority => Some(false),
            raft::StateAgreement::Unknown => None,
        }
    }
}

pub fn name_of(state: &State, id: MemberId) -> String {
    state.member(id).map_or_else(|| format!("member {id}"), |member| member.name.clone())
}

/// The first names, and a mark if there are more.
pub(crate) fn some_names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    const NAMES_MAX: usize = 5;
    let mut names = Vec::from_iter(names.into_iter().take(NAMES_MAX + 1));
    names.iter_mut().skip(NAMES_MAX).for_each(|name| *name = "…");
    names.join(", ")
}

/// The argument for an optional part of a text.
pub(crate) fn flag(is_set: bool) -> &'static str {
    if is_set { "true" } else { "" }
}

pub(crate) fn optional(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}
