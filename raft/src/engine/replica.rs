//! This member's Raft engine with its log and State, and what that runs on. Every later subject builds on it.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
};

use futures::future::BoxFuture;
use openraft::{ServerState, async_runtime::WatchReceiver};
use state_machine::{MemberId, RequestId, State, Timestamp, codes};
use tokio::sync::watch;
use world::World;

use crate::{
    encoding::LeaderRejection,
    engine::{
        failed_entry::{FailedEntry, skipped_by},
        fingerprints::FINGERPRINT_AUTHOR,
        handle::RaftHandle,
        log::WeakLog,
        publish::StateReader,
    },
    interface::{
        fatal::FatalSignal,
        metrics::Metrics,
        options::Timing,
        status::{Leadership, RaftStatus, ReplicationProgress, Role},
    },
    runtime::{
        cluster_clock::{ClockTrust, ClusterClock},
        task_group::{self, TaskGroup},
    },
    storage::{disk_space::DiskSpace, quarantine::QuarantineReport},
    transport::Dialer,
};

pub struct Replica {
    pub me: MemberId,
    pub cluster_id: Arc<str>,
    /// What this program can apply.
    pub feature_level: u32,
    /// Whether it has saved its data from below the serving level (member/raise.rs).
    pub has_saved_old_data: AtomicBool,
    pub raft: RaftHandle,
    /// A weak handle: a member that has shut down must not keep its database open.
    pub log: WeakLog,
    pub latest: watch::Receiver<Arc<State>>,
    pub published: StateReader,
    pub leadership: watch::Receiver<Leadership>,
    pub statuses: watch::Receiver<RaftStatus>,
    /// What this member alone needs (timing.rs).
    pub needed_timing: watch::Sender<Timing>,
    /// Why writes are refused: States differ and no majority agrees.
    pub halted: watch::Sender<Option<String>>,
    /// The entry at which this member waits.
    pub waits_at: watch::Sender<Option<FailedEntry>>,
    pub disk_space: watch::Receiver<DiskSpace>,
    pub quarantine_report: QuarantineReport,
    pub dialer: Dialer,
    /// Its clock is [`Replica::clock`].
    pub world: World,
    pub clock: ClusterClock,
    pub tasks: TaskGroup,
    pub metrics: Metrics,
    pub fatal: FatalSignal,
    /// Set by a deliberate shutdown: the engine's end is then not an error.
    pub stopping: Arc<AtomicBool>,
}

impl Replica {
    /// A unique request id.
    pub fn new_request(&self) -> RequestId {
        RequestId(u128::from_le_bytes(self.world.entropy.bytes()))
    }

    /// Whether its State is at a level at which this program serves.
    pub fn can_serve(&self, state: &State) -> bool {
        state.feature_level() >= self.dialer.greeter.serving_level
    }

    /// The level to which the leader may raise the cluster, as far as this member goes. Old data is saved first.
    pub fn supported_level(&self) -> u32 {
        let state = self.latest.borrow();
        let is_unsaved = !self.can_serve(&state) && !self.has_saved_old_data.load(std::sync::atomic::Ordering::SeqCst);
        if is_unsaved && state.is_founded() { state.feature_level() } else { self.feature_level }
    }

    pub fn others(&self) -> Vec<MemberId> {
        self.latest.borrow().active_members().map(|member| member.id).filter(|id| *id != self.me).collect()
    }

    /// The time for a log entry; none while it would rest on this host's clock alone. Apply keeps time from going back.
    pub fn stamp(&self) -> Option<Timestamp> {
        let time = self.clock.read();
        (time.trust != ClockTrust::Unconfirmed).then_some(Timestamp(time.now_ms))
    }

    pub fn update_voters_of_clock(&self) {
        let membership = self.raft.server_metrics().borrow_watched().membership_config.clone();
        self.clock.set_voters(membership.membership().voter_ids());
    }

    /// Why this leader refuses writes now.
    pub fn closed_to(
        &self,
        state_machine::LogEntry { by, command, .. }: &state_machine::LogEntry,
    ) -> Option<LeaderRejection> {
        if let Some(failed) = self.failed_entry().filter(|_| skipped_by(by, command).is_none()) {
            return Some(LeaderRejection::Closed(codes::ENTRY_FAILED.number, failed.advice("the leader")));
        }
        let halted = self.halted.borrow().clone();
        if let Some(why) = halted.filter(|_| by != FINGERPRINT_AUTHOR) {
            return Some(LeaderRejection::Closed(codes::STATES_DIFFER.number, why));
        }
        let disk_space = self.disk_space();
        disk_space.short.then(|| {
            let why = format!(
                "the disk of the leader {} is full: {} MiB are free, {} MiB more are needed in {}",
                self.quarantine_report.name,
                disk_space.free >> 20,
                (disk_space.needed >> 20) + 1,
                self.quarantine_report.folder.display()
            );
            LeaderRejection::Closed(codes::NO_SPACE.number, why)
        })
    }

    /// Free space at the last check.
    pub fn disk_space(&self) -> DiskSpace {
        *self.disk_space.borrow()
    }

    /// Everything, from openraft's newest numbers.
    pub fn status(&self) -> RaftStatus {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let last_log = metrics.last_log_index;
        let mut members: BTreeMap<MemberId, ReplicationProgress> = BTreeMap::new();
        if let Some(replication) = &metrics.replication {
            for (id, matched) in replication.iter().filter(|(id, _)| **id != self.me.0) {
                let matched = matched.map(|id| id.index);
                let next = |index: Option<u64>| index.map_or(0, |index| index + 1);
                let lag = next(last_log).saturating_sub(next(matched));
                members.insert(MemberId(*id), ReplicationProgress { matched, lag, last_contact: None });
            }
        }
        if let Some(heartbeat) = &metrics.heartbeat {
            for (id, acked) in heartbeat {
                if let (Some(progress), Some(acked)) = (members.get_mut(&MemberId(*id)), acked) {
                    progress.last_contact = Some(acked.into_inner().real().elapsed());
                }
            }
        }
        RaftStatus {
            cluster_id: self.cluster_id.to_string(),
            me: self.me,
            role: match metrics.state {
                ServerState::Leader => Role::Leader,
                ServerState::Follower => Role::Follower,
                ServerState::Candidate => Role::Candidate,
                ServerState::Learner => Role::Learner,
                ServerState::Shutdown => Role::Stopped,
            },
            term: metrics.current_term,
            leader: metrics.current_leader.map(MemberId),
            last_log,
            committed: metrics.local_committed.map(|id| id.index),
            applied: metrics.last_applied.map(|id| id.index),
            snapshot: metrics.snapshot.map(|id| id.index),
            purged: metrics.purged.map(|id| id.index),
            voters: membership.voter_ids().map(MemberId).collect(),
            learners: membership.non_write_voter_ids().map(MemberId).collect(),
            joint: membership.get_joint_config().len() > 1,
            members,
            quorum_contact: metrics.last_quorum_acked.map(|acked| acked.into_inner().real().elapsed()),
        }
    }

    /// Runs a task that this member depends on, until the member stops.
    pub fn spawn_vital(&self, what: &'static str, task: BoxFuture<'static, ()>) {
        let fatal = self.fatal.clone();
        self.tasks.spawn(async move { task_group::vital(what, &fatal, task).await });
    }

    pub fn failed_entry(&self) -> Option<FailedEntry> {
        self.waits_at.borrow().clone()
    }
}
