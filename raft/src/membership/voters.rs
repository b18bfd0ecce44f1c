//! Who votes. The members table of State defines the members; on the leader this loop updates Raft's membership.
//!
//! | condition | action |
//! |---|---|
//! | joint configuration for more than two seconds | finishes the change that the previous leader started |
//! | removed member still in Raft's membership | removes it, as long as a majority of the rest is healthy |
//! | voter whose role is learner | demotes it, under the same condition |
//! | this leader is removed or drained, and a better voter can lead | transfers leadership |
//! | member not in Raft's membership | adds it as a learner |
//! | learners that caught up, stayed so, and have connections to and from all voters | promotes them |
//! | member that was admitted and never started | removes it after a quarter of an hour |
//! | voter silent for longer than `auto_remove_after`, and a learner that can replace it | removes it |
//!
//! The number of voters stays odd: 1, 3, 5, 7. A single learner beside three or more voters is a warm standby and
//! replaces a removed voter at once, unless an operator promotes it. Two voters occur only on the way from one to
//! three: the second votes as soon as it has caught up, so that nothing has to be decided when the third joins.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::{ChangeMembers, async_runtime::WatchReceiver};
use state_machine::{
    Command, Member, MemberId, MemberRole, MemberState, Proposer, State, Timestamp, availability::Availability,
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    encoding::{
        PeerMethod, encode,
        types::{Membership, RaftNode},
    },
    interface::{
        error::ProposeError,
        status::{RaftStatus, Role},
    },
    membership::MembershipManager,
    requests::propose::PROPOSE_TIMEOUT,
    transport,
};

/// A learner is promoted after keeping up for twenty heartbeats, or for this long.
const STABLE_FOR_MAX: Duration = Duration::from_secs(5);
const VOTERS_MAX: usize = 7;
/// A membership change is two entries; a live leader finishes it sooner.
const JOINT_FOR: Duration = Duration::from_secs(2);
const CHANGE_WITHIN: Duration = Duration::from_secs(5);
/// Enough for a repeated request and an election on a busy disk.
const TRANSFER_TIMEOUT_MIN: Duration = Duration::from_secs(3);

/// An admitted member starts within seconds; after this time it never will.
const COME_UP_WITHIN: Duration = Duration::from_secs(15 * 60);

/// Time after an election until the leader has a report of every healthy member and each of them has the leader's view:
/// reports are sent once a second (health.rs), and one may be lost.
const HEALTH_SETTLE_TIME: Duration = Duration::from_secs(3);
/// Interval between two checks while that has not happened.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// State of the loop between two iterations.
#[derive(Default)]
struct ReconcileHistory {
    joint_since: Option<Instant>,
    /// Since when a learner has been caught up without interruption.
    ready_since: BTreeMap<MemberId, Instant>,
    /// Since when a voter has been silent.
    silent_since: BTreeMap<MemberId, Instant>,
}

/// One change to make.
#[derive(Debug, PartialEq, Eq)]
enum MembershipStep {
    FinishChange,
    HandOver,
    RemoveNode {
        member: MemberId,
        voter: bool,
    },
    Demote(MemberId),
    RemoveNeverStarted(MemberId),
    /// Silent for too long, and another member can vote in its place.
    RemoveSilent(MemberId),
    AddLearner {
        member: MemberId,
        node: RaftNode,
    },
    Promote(BTreeSet<u64>),
}

/// Runs for the member's lifetime; acts only on the leader.
pub async fn reconcile(manager: Arc<MembershipManager>) {
    let mut leadership = manager.replica.leadership.clone();
    let mut history = ReconcileHistory::default();
    loop {
        if leadership.borrow_and_update().leader != Some(manager.replica.me) {
            history = ReconcileHistory::default();
            if leadership.changed().await.is_err() {
                return;
            }
            continue;
        }
        let status = manager.replica.status();
        if status.role == Role::Leader
            && let Some(step) = next_step(&manager, &status, &mut history)
        {
            tracing::debug!(?step, "membership");
            execute(&manager, step).await;
        }
        let period = (manager.replica.dialer.timing().heartbeat() * 2).min(Duration::from_secs(1));
        if let Ok(Err(_engine_stopped)) = timeout(period, leadership.changed()).await {
            return;
        }
    }
}

fn next_step(
    manager: &MembershipManager,
    status: &RaftStatus,
    history: &mut ReconcileHistory,
) -> Option<MembershipStep> {
    let membership = manager.replica.raft.metrics().borrow_watched().membership_config.membership().clone();
    let state = manager.replica.latest.borrow().clone();
    let now = Instant::now();
    if status.joint {
        let since = *history.joint_since.get_or_insert(now);
        return (now - since > JOINT_FOR).then_some(MembershipStep::FinishChange);
    }
    history.joint_since = None;
    let stable = (manager.replica.dialer.timing().heartbeat() * 20).min(STABLE_FOR_MAX);
    let fresh = manager.replica.dialer.fresh();
    let members = manager.health.availability();
    remember_ready(history, status, &members, now);
    remember_silent(history, status, &members, now);
    let ready = |member: &MemberId| {
        history.ready_since.get(member).is_some_and(|since| now - *since >= stable)
            && unreached(manager, status, fresh, *member).is_empty()
    };
    remove_fenced(manager.replica.me, &state, &membership, status, &members)
        .or_else(|| demote(manager.replica.me, &state, status, &members))
        .or_else(|| hand_over_when_draining(manager.replica.me, &state, &members))
        .or_else(|| add_missing(&state, &membership))
        .or_else(|| promote(&state, status, &members, ready))
        .or_else(|| {
            let after = *manager.auto_remove_after.borrow();
            remove_silent_voter(&state, status, history, after, &members, now, ready)
        })
        .or_else(|| {
            // On a slow link it may still be receiving its first snapshot.
            let receives = manager.replica.dialer.links.sent_at().is_some_and(|at| at.elapsed() < fresh);
            remove_never_started(&state, manager.replica.stamp()?).filter(|_| !receives)
        })
}

/// Voters without a working connection to or from `learner`, according to recent reports. Silent voters do not count.
pub fn unreached(
    manager: &MembershipManager,
    status: &RaftStatus,
    fresh: Duration,
    learner: MemberId,
) -> Vec<MemberId> {
    let Some(its) = manager.health.tracker.report_of(learner) else { return status.voters.clone() };
    let cut_off = |voter: &&MemberId| {
        if **voter == manager.replica.me {
            return !its.reaches.contains(&manager.replica.me.0);
        }
        let theirs = manager.health.tracker.report_of(**voter);
        status.heard_within(**voter, fresh)
            && !(its.reaches.contains(&voter.0) && theirs.is_some_and(|theirs| theirs.reaches.contains(&learner.0)))
    };
    status.voters.iter().filter(cut_off).copied().collect()
}

/// The role a member should have; `None` when State does not know it.
fn desired_role(state: &State, member: MemberId) -> Option<MemberRole> {
    state.member(member).filter(|known| known.state == MemberState::Active).map(|known| known.role)
}

fn demote(me: MemberId, state: &State, status: &RaftStatus, members: &Availability) -> Option<MembershipStep> {
    let listens = |voter: &&MemberId| desired_role(state, **voter) == Some(MemberRole::Learner);
    let voter = *status.voters.iter().find(listens)?;
    members.may_leave(voter).is_ok().then_some(if voter == me {
        MembershipStep::HandOver
    } else {
        MembershipStep::Demote(voter)
    })
}

/// A drained leader does not wait, as one does that is only less well connected than another voter.
fn hand_over_when_draining(me: MemberId, state: &State, members: &Availability) -> Option<MembershipStep> {
    let is_drained = |id: MemberId| state.member(id).is_some_and(|known| known.draining);
    members.better_leader(me).filter(|better| is_drained(me) && !is_drained(*better)).map(|_| MembershipStep::HandOver)
}

/// Never a voter without a ready replacement, and never one that the quorum needs.
fn remove_silent_voter(
    state: &State,
    status: &RaftStatus,
    history: &ReconcileHistory,
    after: Option<Duration>,
    members: &Availability,
    now: Instant,
    ready: impl Fn(&MemberId) -> bool,
) -> Option<MembershipStep> {
    let after = after?;
    let standby = |learner: &MemberId| desired_role(state, *learner) == Some(MemberRole::Voter) && ready(learner);
    if !status.learners.iter().any(standby) {
        return None;
    }
    let lost = history.silent_since.iter().find(|(_, since)| now - **since >= after).map(|(member, _)| *member)?;
    members.may_leave(lost).is_ok().then_some(MembershipStep::RemoveSilent(lost))
}

/// Measured by the current leader; a new one starts from zero.
fn remember_silent(history: &mut ReconcileHistory, status: &RaftStatus, members: &Availability, now: Instant) {
    for voter in status.voters.iter().filter(|voter| **voter != status.me) {
        if members.responds(*voter) {
            history.silent_since.remove(voter);
        } else {
            history.silent_since.entry(*voter).or_insert(now);
        }
    }
    history.silent_since.retain(|member, _| status.voters.contains(member));
}

fn remove_never_started(state: &State, now: Timestamp) -> Option<MembershipStep> {
    let never_came = |member: &&Arc<Member>| member.incarnation == 0 && member.joined_at.after(COME_UP_WITHIN) <= now;
    state.active_members().find(never_came).map(|member| MembershipStep::RemoveNeverStarted(member.id))
}

fn remember_ready(history: &mut ReconcileHistory, status: &RaftStatus, members: &Availability, now: Instant) {
    for learner in &status.learners {
        let has_log = status.members.get(learner).is_some_and(|progress| progress.matched.is_some());
        if has_log && members.doubt(*learner).is_none() {
            history.ready_since.entry(*learner).or_insert(now);
        } else {
            history.ready_since.remove(learner);
        }
    }
    history.ready_since.retain(|member, _| status.learners.contains(member));
}

/// The voters that count toward a quorum.
fn storing(status: &RaftStatus, members: &Availability, but: Option<MemberId>) -> usize {
    status.voters.iter().filter(|voter| Some(**voter) != but && members.stores_entries(**voter)).count()
}

/// A removed member has ended already, so nothing is gained by waiting for more than a quorum of the others.
fn remove_fenced(
    me: MemberId,
    state: &State,
    membership: &Membership,
    status: &RaftStatus,
    members: &Availability,
) -> Option<MembershipStep> {
    let removed = |id: &u64| state.member(MemberId(*id)).is_some_and(|known| known.state == MemberState::Removed);
    let member = membership.nodes().map(|(id, _)| *id).find(removed).map(MemberId)?;
    let voter = status.voters.contains(&member);
    if voter && storing(status, members, Some(member)) <= (status.voters.len() - 1) / 2 {
        return None;
    }
    if member == me { Some(MembershipStep::HandOver) } else { Some(MembershipStep::RemoveNode { member, voter }) }
}

fn add_missing(state: &State, membership: &Membership) -> Option<MembershipStep> {
    let newcomer = state.active_members().find(|member| membership.get_node(&member.id.0).is_none())?;
    let learner_only = newcomer.role == MemberRole::Learner;
    let node = RaftNode { address: newcomer.peer_address.clone(), learner_only };
    Some(MembershipStep::AddLearner { member: newcomer.id, node })
}

fn promote(
    state: &State,
    status: &RaftStatus,
    members: &Availability,
    ready: impl Fn(&MemberId) -> bool,
) -> Option<MembershipStep> {
    let may_vote = |member: &MemberId| desired_role(state, *member) == Some(MemberRole::Voter);
    let mut candidates: Vec<MemberId> =
        status.learners.iter().filter(|learner| may_vote(learner) && ready(learner)).copied().collect();
    let insists = |member: &MemberId| state.member(*member).is_some_and(|known| known.insist);
    candidates.sort_by_key(|candidate| !insists(candidate));
    let voters = status.voters.len();
    let wanted = match (voters, candidates.len()) {
        (_, 0) => return None,
        (1, 1) => 1,
        (odd, 1) if odd % 2 == 1 => candidates.first().filter(|only| insists(only)).map(|_| 1)?,
        (odd, _) if odd % 2 == 1 => 2,
        _ => 1,
    };
    candidates.truncate(wanted);
    let then = voters + wanted;
    if then > VOTERS_MAX || storing(status, members, None) + wanted < then / 2 + 1 {
        return None;
    }
    Some(MembershipStep::Promote(candidates.into_iter().map(|member| member.0).collect()))
}

async fn execute(manager: &Arc<MembershipManager>, step: MembershipStep) {
    let raft = &manager.replica.raft;
    let change_membership =
        |change, retain| raft.call(move |raft| async move { raft.change_membership(change, retain).await });
    world::failpoint!("membership.step.before");
    let result = match step {
        // Just after an election, the only voter that has answered may be one that cannot win the next.
        MembershipStep::HandOver if manager.health.availability().better_leader(manager.replica.me).is_none() => return,
        MembershipStep::HandOver => {
            if let Err(error) = manager.hand_over_here(None).await {
                tracing::warn!(error, "leadership transfer failed");
            }
            return;
        }
        MembershipStep::FinishChange => {
            timeout(CHANGE_WITHIN, change_membership(ChangeMembers::AddVoterIds(BTreeSet::new()), true)).await
        }
        MembershipStep::RemoveNeverStarted(id) => return propose_removal(manager, id, "never started").await,
        MembershipStep::RemoveSilent(id) => return propose_removal(manager, id, "auto_remove_after").await,
        MembershipStep::Demote(member) => {
            let change = ChangeMembers::RemoveVoters(BTreeSet::from([member.0]));
            timeout(CHANGE_WITHIN, change_membership(change, true)).await
        }
        MembershipStep::RemoveNode { member, voter: true } => {
            world::failpoint!("member.unseat.before");
            let change = ChangeMembers::RemoveVoters(BTreeSet::from([member.0]));
            timeout(CHANGE_WITHIN, change_membership(change, false)).await
        }
        MembershipStep::RemoveNode { member, voter: false } => {
            let change = ChangeMembers::RemoveNodes(BTreeSet::from([member.0]));
            timeout(CHANGE_WITHIN, change_membership(change, false)).await
        }
        MembershipStep::AddLearner { member, node } => {
            world::failpoint!("member.seat.before");
            timeout(CHANGE_WITHIN, raft.call(|raft| async move { raft.add_learner(member.0, node, false).await })).await
        }
        MembershipStep::Promote(members) => {
            world::failpoint!("member.promote.before");
            timeout(CHANGE_WITHIN, change_membership(ChangeMembers::AddVoterIds(members), true)).await
        }
    };
    world::failpoint!("membership.step.after");
    match result {
        Ok(Ok(_)) => {}
        Ok(Err(error)) => tracing::warn!(%error, "membership change failed; retrying"),
        Err(_) => tracing::warn!("membership change timed out; checking again"),
    }
}

async fn propose_removal(manager: &Arc<MembershipManager>, id: MemberId, why: &str) {
    tracing::warn!(member = %id, why, "removing member");
    if let Err(error) = manager.requests.propose(manager.replica.new_request(), why, Command::RemoveMember { id }).await
    {
        tracing::warn!(member = %id, why, %error, "removing the member failed; retrying");
    }
}

impl MembershipManager {
    /// Hands leadership to `to`, or to the best other voter.
    pub async fn hand_over_here(&self, to: Option<MemberId>) -> Result<(), String> {
        let status = self.replica.status();
        if status.role != Role::Leader {
            return Err("this member is not the leader".into());
        }
        if to == Some(self.replica.me) {
            return Ok(());
        }
        let state = self.replica.latest.borrow().clone();
        let (fresh, members) = (self.replica.dialer.fresh(), self.health.availability());
        let name = |id: MemberId| state.member(id).map_or_else(|| format!("member {id}"), |known| known.name.clone());

        let successor = match to {
            Some(to) if !status.voters.contains(&to) => return Err(format!("member {to} is not a voter")),
            // The leader would refuse writes until another member is elected.
            Some(to) if self.replica.dialer.links.get(to, |link| link.silent_for() >= fresh) == Some(true) => {
                return Err(format!("{} does not respond; leadership was not transferred", name(to)));
            }
            Some(to) => to,
            None => members.successor_of(self.replica.me).ok_or("no other voter is healthy")?,
        };
        let is_full = |id| members.members.iter().any(|member| member.id == id && member.refuses_writes);
        if is_full(successor) && !is_full(self.replica.me) {
            return Err(format!("the disk of {} is full; leadership was not transferred", name(successor)));
        }
        let mut leadership = self.replica.leadership.clone();
        world::failpoint!("leader.transfer.before", |error: std::io::Error| Err(error.to_string()));
        let timing = self.replica.dialer.timing();
        let request =
            || self.replica.raft.call(move |raft| async move { raft.trigger().transfer_leader(successor.0).await });
        // openraft sends the request once and refuses writes from then on, also when the request is lost or arrives
        // before the successor has synced its log.
        let transferred = async {
            request().await.ok()?;
            loop {
                let changed = leadership.wait_for(|now| now.leader.is_some_and(|leader| leader != self.replica.me));
                if let Ok(changed) = timeout(timing.election_min(), changed).await {
                    return changed.ok()?.leader;
                }
                if self.replica.status().heard_within(successor, fresh) {
                    request().await.ok()?;
                }
            }
        };
        let within = (timing.election_max() * 2).max(TRANSFER_TIMEOUT_MIN);
        match timeout(within, transferred).await {
            Ok(Some(leader)) if to.is_none_or(|to| to == leader) => Ok(()),
            Ok(Some(leader)) => {
                Err(format!("{} did not take over; {} was elected instead", name(successor), name(leader)))
            }
            Ok(None) => Err("Raft engine stopped".into()),
            Err(_) => Err(format!("member {successor} did not take over in {within:?}")),
        }
    }

    /// Transfers leadership from whichever member leads.
    pub async fn transfer_leader(self: &Arc<Self>, to: Option<MemberId>) -> Result<(), ProposeError> {
        let leader = self.replica.leadership.borrow().leader;
        let result = match leader {
            None => return Err(ProposeError::Deadline("no leader is known".into())),
            Some(leader) if leader == self.replica.me => self.hand_over_here(to).await,
            Some(leader) => {
                let to = encode(&to.map(|to| to.0));
                let client = self.replica.dialer.control(leader);
                let answer = transport::call(client, PeerMethod::RequestTransfer, to, PROPOSE_TIMEOUT).await;
                answer.map_err(|status| ProposeError::Deadline(format!("leader {leader}: {}", status.message())))?
            }
        };
        result.map_err(ProposeError::Impossible)
    }

    /// A removed member stops at once, but the change of the voters still needs a majority of the old ones. Where that
    /// includes this member, as with two voters, it must give up its vote while it still runs.
    async fn demote_if_needed(self: &Arc<Self>, id: MemberId, by: Proposer) -> Result<(), ProposeError> {
        let status = self.replica.status();
        if !status.voters.contains(&id)
            || storing(&status, &self.health.availability(), Some(id)) * 2 != status.voters.len()
        {
            return Ok(());
        }
        let command = Command::SetMemberRole { id, role: MemberRole::Learner, insist: false };
        self.requests.propose(self.replica.new_request(), by, command).await?.answer.map_err(ProposeError::Refused)?;
        match self.await_membership(|membership| membership.voter_ids().all(|voter| voter != id.0)).await {
            true => Ok(()),
            false => Err(ProposeError::Impossible(format!(
                "member {id} is not removed yet: it must become a learner first; check hsraft status, and try again"
            ))),
        }
    }

    /// False if it does not come about in time.
    async fn await_membership(&self, is_wanted: impl Fn(&Membership) -> bool) -> bool {
        let mut metrics = self.replica.raft.server_metrics();
        let reached = async {
            while !is_wanted(metrics.borrow_watched().membership_config.membership()) {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        timeout(PROPOSE_TIMEOUT, reached).await.is_ok()
    }

    /// Removes a member permanently. Refused when the remaining voters would have no quorum, unless `force`.
    pub async fn remove_member(self: &Arc<Self>, id: MemberId, force: bool, by: Proposer) -> Result<(), ProposeError> {
        if !force {
            let until = Instant::now() + HEALTH_SETTLE_TIME;
            // The view arrives once a second and cannot be awaited, so it is polled.
            while let Err(obstacle) = self.health.availability().may_leave(id) {
                if Instant::now() >= until {
                    return Err(ProposeError::Impossible(format!(
                        "without it, writes would stop, because {obstacle}; repair that first (see hsraft status), or pass \
                         --risk-quorum"
                    )));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        // Before a transfer: after one, this member has no view of the others for a while.
        self.demote_if_needed(id, by.clone()).await?;
        if self.replica.leadership.borrow().leader == Some(id) {
            self.transfer_leader(None).await.or_else(|error| if force { Ok(()) } else { Err(error) })?;
        }
        world::failpoint!("member.remove.before");
        let applied = self.requests.propose(self.replica.new_request(), by, Command::RemoveMember { id }).await?;
        world::failpoint!("member.remove.after");
        applied.answer.map_err(ProposeError::Refused)?;
        if id == self.replica.me {
            return Ok(());
        }
        match self.await_membership(|membership| membership.get_node(&id.0).is_none()).await {
            true => Ok(()),
            false => Err(ProposeError::Impossible(format!(
                "member {id} was removed, but counts toward the quorum until a majority of the other members is healthy"
            ))),
        }
    }
}

#[cfg(test)]
mod tests;
