//! Which members store entries, which could lead, and which may be away.
//!
//! Every guard decides here: removal, demotion, promotion, restart, handover, the client port and readiness. So does the
//! tolerance that `hsraft status` shows. A member is *doubtful* before it counts as failed: operations wait for it, but
//! nothing is reported yet.

use std::{collections::BTreeSet, time::Duration};

use crate::{MemberId, mutants};

/// A member or link that is silent for longer has failed.
pub const SILENT_AFTER: Duration = Duration::from_secs(5);
/// Members have contact at least once a second.
const DOUBTFUL_AFTER: Duration = Duration::from_secs(2);
/// Members receive the leader's view once a second; an older one is outdated.
pub const VIEW_FRESH_FOR: Duration = Duration::from_secs(3);
/// Under load a follower is always some entries behind.
pub const CAUGHT_UP_LAG: u64 = 100;
/// A larger lag is a finding.
pub const FAULTY_LAG: u64 = 1_000;
/// Two sets of seven while one replaces the other.
const VOTERS_MAX: usize = 14;

/// What the leader knows of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberCondition {
    pub id: MemberId,
    pub name: String,
    pub is_voter: bool,
    /// Since its last answer, when the leader looked. None: it has not answered this leader, or the view is outdated.
    pub silent_for: Option<Duration>,
    /// The entries that it lacks, if known.
    pub lag: Option<u64>,
    /// It takes no entries: it is stalled, its disk fails or has no room at all, or it sends no report.
    pub refuses_entries: bool,
    /// As the leader it would refuse writes: its disk is almost full.
    pub refuses_writes: bool,
    /// It has lacked applied entries for too long to serve clients.
    pub is_stale: bool,
    pub is_drained: bool,
    /// It is removed, or shall become a learner.
    pub is_leaving: bool,
    /// Clients cannot connect to it, or are not told of it.
    pub is_hidden_from_clients: bool,
    /// Clients reject its certificate.
    pub has_invalid_certificate: bool,
    /// Members that have not answered it for [`SILENT_AFTER`].
    pub cut_off_from: BTreeSet<MemberId>,
    /// Members with which it has connections in both directions at this moment. Only the leader knows that.
    pub connected: Option<BTreeSet<MemberId>>,
}

/// How well a voter could lead; more is better. Preferences come after the ability to write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fitness {
    /// It reaches a majority that stores entries, and accepts writes.
    pub can_lead: bool,
    /// It could win an election.
    has_majority: bool,
    is_staying: bool,
    is_in_service: bool,
    connected: usize,
}

/// Why an operation must wait. It has the names of members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("{0} does not reply")]
    Silent(String),
    #[error("the disk of {0} is full")]
    DiskFull(String),
    #[error("{0} is not storing log entries")]
    NotStoring(String),
    #[error("{0} has not caught up")]
    Behind(String),
    #[error("{0} is being restarted, or was drained manually (to undo: hsraft member undrain {0})")]
    Drained(String),
    #[error("{0} and {1} cannot reach each other")]
    BrokenLink(String, String),
    #[error("there is no other voter")]
    NoOtherVoter,
}

/// The members of a cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    pub members: Vec<MemberCondition>,
    /// The shortest election timeout, which follows the network.
    pub election_timeout: Duration,
}

impl Availability {
    fn get(&self, id: MemberId) -> Option<&MemberCondition> {
        self.members.iter().find(|member| member.id == id)
    }

    fn voters(&self) -> impl Iterator<Item = &MemberCondition> + Clone {
        self.members.iter().filter(|member| member.is_voter)
    }

    fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Whether it has answered so recently that nothing suggests a failure.
    pub fn responds(&self, id: MemberId) -> bool {
        let limit = DOUBTFUL_AFTER.max(self.election_timeout * 4);
        self.get(id).and_then(|member| member.silent_for).is_some_and(|silence| silence <= limit)
    }

    /// Whether it counts toward a quorum.
    pub fn stores_entries(&self, id: MemberId) -> bool {
        self.get(id).is_some_and(|member| {
            member.silent_for.is_some_and(|silence| silence <= SILENT_AFTER)
                && (!member.refuses_entries || mutants::is_active("tolerance-counts-heartbeats"))
        })
    }

    /// Why no operation should rely on this member now.
    pub fn doubt(&self, id: MemberId) -> Option<Obstacle> {
        let Some(member) = self.get(id) else { return Some(Obstacle::Silent(format!("member {id}"))) };
        let obstacle = match () {
            () if !self.responds(id) => Obstacle::Silent,
            () if member.refuses_writes => Obstacle::DiskFull,
            () if !self.stores_entries(id) => Obstacle::NotStoring,
            () if member.is_stale || member.lag.is_none_or(|lag| lag > CAUGHT_UP_LAG) => Obstacle::Behind,
            () => return None,
        };
        Some(obstacle(member.name.clone()))
    }

    pub fn fitness(&self, id: MemberId) -> Fitness {
        let Some(member) = self.get(id).filter(|member| member.is_voter) else { return Fitness::default() };
        let reaches = |other: &&MemberCondition| match &member.connected {
            _ if other.id == id => true,
            Some(connected) => connected.contains(&other.id),
            None => other.silent_for.is_some() && are_linked(member, other),
        };
        let reached = self.voters().filter(reaches);
        // One that has not answered a new leader yet gets the benefit of the doubt, since it is connected.
        let storing = reached.clone().filter(|other| !other.refuses_entries || other.silent_for.is_none());
        Fitness {
            can_lead: self.responds(id) && accepts_writes(member) && storing.count() >= self.quorum(),
            has_majority: reached.clone().count() >= self.quorum(),
            is_staying: !member.is_leaving,
            is_in_service: !member.is_drained,
            connected: member.connected.as_ref().map_or(0, |_| reached.count()),
        }
    }

    /// The fittest other voter that responds, and of those the one with the longest log.
    pub fn successor_of(&self, leader: MemberId) -> Option<MemberId> {
        let others = self.voters().filter(|member| member.id != leader && self.responds(member.id));
        others.max_by_key(|member| (self.fitness(member.id), member.lag.map(std::cmp::Reverse))).map(|member| member.id)
    }

    /// The voter that the leader should hand over to. All voters are ranked in one order, so leadership never moves in
    /// a circle, and a fault that all share moves nothing.
    pub fn better_leader(&self, leader: MemberId) -> Option<MemberId> {
        self.successor_of(leader).filter(|id| self.fitness(*id).can_lead && self.fitness(*id) > self.fitness(leader))
    }

    /// How many more voters can fail in the worst case before writes stop.
    pub fn failures_tolerated(&self) -> u64 {
        let usable = Vec::from_iter(self.voters().filter(|member| self.stores_entries(member.id)).take(VOTERS_MAX));
        let is_fatal = |failed: &u32| {
            let running = usable.iter().enumerate().filter(|(place, _)| failed & (1 << place) == 0);
            !can_commit(&Vec::from_iter(running.map(|(_, member)| *member)), self.quorum())
        };
        let fatal = (0..1_u32 << usable.len()).filter(is_fatal);
        fatal.map(u32::count_ones).min().unwrap_or_default().saturating_sub(1).into()
    }

    /// Whether writes go on while this member is stopped. A drained voter may be stopped at any moment.
    ///
    /// One or two voters have no quorum without any of them. Waiting does not help there, so one may be away while the
    /// other is well.
    pub fn may_be_away(&self, id: MemberId) -> Result<(), Obstacle> {
        match self.voters().count() {
            1 => Ok(()),
            voters => self.continues_without(id, self.quorum().min(voters - 1), |other| self.absence(other)),
        }
    }

    /// [`Availability::may_be_away`], and no other voter is away or doubtful.
    pub fn may_restart(&self, id: MemberId) -> Result<(), Obstacle> {
        let obstacle = self.voters().filter(|other| other.id != id).find_map(|other| self.absence(other));
        obstacle.map_or_else(|| self.may_be_away(id), Err)
    }

    /// Whether the other voters have a quorum among themselves.
    pub fn may_leave(&self, id: MemberId) -> Result<(), Obstacle> {
        self.continues_without(id, self.voters().count().saturating_sub(1) / 2 + 1, |other| self.doubt(other.id))
    }

    /// Whether another member takes clients.
    pub fn others_serve(&self, id: MemberId) -> bool {
        self.serving().any(|other| other.id != id)
    }

    /// Whether another member takes clients, with a certificate that they accept.
    pub fn others_are_ready(&self, id: MemberId) -> bool {
        self.serving().any(|other| other.id != id && !other.has_invalid_certificate)
    }

    fn serving(&self) -> impl Iterator<Item = &MemberCondition> {
        let is_open = |it: &&MemberCondition| !it.is_drained && !it.is_stale && !it.is_hidden_from_clients;
        self.members.iter().filter(is_open).filter(|member| self.responds(member.id))
    }

    fn absence(&self, member: &MemberCondition) -> Option<Obstacle> {
        self.doubt(member.id).or_else(|| member.is_drained.then(|| Obstacle::Drained(member.name.clone())))
    }

    fn continues_without(
        &self,
        id: MemberId,
        quorum: usize,
        obstacle: impl Fn(&MemberCondition) -> Option<Obstacle>,
    ) -> Result<(), Obstacle> {
        let others = self.voters().filter(|other| other.id != id);
        let reliable = Vec::from_iter(others.clone().filter(|other| obstacle(other).is_none()));
        if self.get(id).is_none_or(|member| !member.is_voter) || can_commit(&reliable, quorum) {
            return Ok(());
        }
        let mut pairs = reliable.iter().flat_map(|one| reliable.iter().map(move |other| (one, other)));
        let link = pairs.find(|(one, other)| !are_linked(one, other));
        let link = link.map(|(one, other)| Obstacle::BrokenLink(one.name.clone(), other.name.clone()));
        Err(others.filter_map(obstacle).last().or(link).unwrap_or(Obstacle::NoOtherVoter))
    }
}

fn accepts_writes(member: &MemberCondition) -> bool {
    !member.refuses_writes && !member.refuses_entries && !member.is_stale
}

fn are_linked(one: &MemberCondition, other: &MemberCondition) -> bool {
    !one.cut_off_from.contains(&other.id) && !other.cut_off_from.contains(&one.id)
}

/// A leader needs a quorum among those that it reaches, itself included. Its followers need not reach each other.
fn can_commit(running: &[&MemberCondition], quorum: usize) -> bool {
    let mut leaders = running.iter().filter(|member| !member.refuses_writes);
    leaders.any(|leader| running.iter().filter(|other| are_linked(leader, other)).count() >= quorum)
}

#[cfg(test)]
mod tests;
