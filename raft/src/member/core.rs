//! What the tasks of a member share. Knows none of them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use openraft::{ServerState, async_runtime::WatchReceiver};
use state_machine::{MemberId, RequestId, State, Timestamp, codes};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use world::World;
use zeroize::Zeroizing;

use crate::{
    encoding::{Blob, LeaderRejection},
    engine::{handle::RaftHandle, log::WeakLog, publish::StateReader},
    health::{ClusterHealth, HealthTracker, MemberCertificate, WireClusterHealth, WireMemberHealth},
    integrity::{
        fingerprints::FINGERPRINT_AUTHOR, quarantine::QuarantineReport, scrub::ScrubStatus, skip_entry::skipped_by,
    },
    interface::{
        error::StartError,
        fatal::FatalSignal,
        metrics::Metrics,
        options::Timing,
        status::{Leadership, RaftStatus, RelayAddresses, ReplicationProgress, Role, SnapshotProgress},
    },
    membership::join::SharedConfig,
    pki::{
        PeerCertificateInfo,
        renewal::{CaTrust, RenewalRequest, RenewedCertificate},
    },
    requests::{forward::ProposalForwarder, shared_reads::SharedReads},
    runtime::{
        cluster_clock::{ClockTrust, ClusterClock},
        task_group::{self, TaskGroup},
    },
    sealing::{keyring::Keyring, unseal},
    storage::{
        DatabaseClosed,
        disk_space::DiskSpace,
        identity::{Identity, MemberDir},
        run_blocking,
    },
    transport::{Dialer, hello::RememberedProgress},
};

/// State shared by the tasks of a member.
pub struct MemberCore {
    pub raft: RaftHandle,
    /// A weak handle: a member that has shut down must not keep its database open.
    pub log: WeakLog,
    pub me: MemberId,
    /// What this program can apply (upgrade.rs).
    pub feature_level: u32,
    pub auto_remove_after: Option<Duration>,
    pub arrival: Option<watch::Sender<Option<SnapshotProgress>>>,
    pub cluster_id: Arc<str>,
    /// The CA of this member's certificate at start; State has later ones.
    pub authority: Vec<u8>,
    /// Requests for a new certificate of this member.
    pub renewals: mpsc::Sender<RenewalRequest>,
    pub sealing: Keyring,
    pub latest: watch::Receiver<Arc<State>>,
    pub published: StateReader,
    pub leadership: watch::Receiver<Leadership>,
    pub dialer: Dialer,
    pub forwarder: ProposalForwarder,
    pub reads: SharedReads,
    /// Its clock is [`MemberCore::clock`].
    pub world: World,
    pub clock: ClusterClock,
    /// What the identity file contains; locked while that is written.
    pub identity: tokio::sync::Mutex<Identity>,
    pub tasks: TaskGroup,
    pub metrics: Metrics,
    pub health: HealthTracker,
    /// Configuration sent to joining members (join/server.rs).
    pub shared_config: Mutex<SharedConfig>,
    /// Why writes are refused: States differ and no majority agrees.
    pub halted: watch::Sender<Option<String>>,
    /// The note of the recovery that created this cluster, once State has this member.
    pub succession: std::sync::OnceLock<Option<crate::backup::Succession>>,
    /// The note of a cluster that has replaced this one.
    pub successor: watch::Sender<Option<crate::backup::Succession>>,
    pub scrubbing: Mutex<ScrubStatus>,
    pub quarantine_report: QuarantineReport,
    pub disk_space: watch::Receiver<DiskSpace>,
    /// What this member alone needs (engine/timing.rs).
    pub needed_timing: watch::Sender<Timing>,
    /// Where clients reach this member's relay; none: not found yet.
    pub relay_addresses: watch::Sender<Option<RelayAddresses>>,
    /// Of its self-signed certificate; none: as at the start.
    pub relay_pin: watch::Sender<Option<state_machine::CertificatePin>>,
    /// What other members forward for this member's relay.
    pub relay_packets: broadcast::Sender<bytes::Bytes>,
    pub client_questions: std::sync::OnceLock<super::client_questions::Handler>,
    pub statuses: watch::Receiver<RaftStatus>,
    pub fatal: FatalSignal,
    pub closed: DatabaseClosed,
    /// Set by a deliberate shutdown: the engine's end is then not an error.
    pub stopping: Arc<AtomicBool>,
}

impl MemberCore {
    /// A unique request id.
    pub fn new_request(&self) -> RequestId {
        RequestId(u128::from_le_bytes(self.world.entropy.bytes()))
    }

    /// A secret of the cluster, unsealed from the latest State.
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        let state = self.latest.borrow().clone();
        // States of before this member's admission may be sealed with a key that was replaced since.
        state.member(self.me)?;
        unseal(&self.sealing.of(&state), &state, name)
    }

    /// Trusted CAs, and the one that signs new certificates.
    pub fn trust(&self, state: &State) -> CaTrust {
        let authority = Blob(self.authority.clone().into());
        CaTrust::of(state, &Identity { authority, ..Identity::default() })
    }

    /// A new certificate for this member.
    pub async fn renew_here(&self) -> Result<RenewedCertificate, String> {
        let (request, answer) = oneshot::channel();
        self.renewals.send(request).await.map_err(|_| "this member is shutting down".to_owned())?;
        answer.await.map_err(|_| "this member is shutting down".to_owned())?
    }

    /// All members, as the leader sees them.
    pub fn cluster_health(&self) -> ClusterHealth {
        if let Some(row) = self.local_cluster_health() {
            return row.aged(Duration::ZERO);
        }
        match &self.health.inner().seen {
            Some((at, row)) => row.aged(at.elapsed()),
            None => ClusterHealth::default(),
        }
    }

    /// The view of this member, if it leads.
    pub fn local_cluster_health(&self) -> Option<WireClusterHealth> {
        let status = self.status();
        if status.role != Role::Leader {
            return None;
        }
        let inner = self.health.inner();
        let seen = |id, progress| WireMemberHealth {
            clock_ahead_ms: self.clock.ahead_of_host_ms(id),
            ..inner.seen(id, progress)
        };
        let mut members: BTreeMap<u64, WireMemberHealth> =
            status.members.iter().map(|(id, progress)| (id.0, seen(*id, progress))).collect();
        let own = WireMemberHealth {
            matched: status.last_log,
            last_contact_ms: Some(0),
            clock_ahead_ms: Some(0),
            report: Some(inner.own.clone()),
            ..WireMemberHealth::default()
        };
        members.insert(self.me.0, own);
        let able = inner.able.map(|(level, since)| (level, since.elapsed().as_millis() as u64));
        let leading_ms = inner.leading.map_or(0, |(_, since)| since.elapsed().as_millis() as u64);
        Some(WireClusterHealth { by: self.me.0, term: status.term, members, leading_ms, able })
    }

    /// Replaces the identity file. The caller has locked [`MemberCore::identity`].
    pub async fn store_identity(&self, identity: &Identity) -> Result<(), StartError> {
        let (disk, folder, identity) =
            (self.world.disk.clone(), self.quarantine_report.folder.clone(), identity.clone());
        // The directory stays locked until the file is written, also if the member stops meanwhile.
        let log = self.log.upgrade().ok_or_else(|| StartError::engine("this member has stopped"))?;
        let write = move || {
            let _locked = log;
            MemberDir { disk: &*disk, folder: &folder }.put_identity(&identity)
        };
        run_blocking(&self.world.disk, write).await.map_err(StartError::engine)?
    }

    /// What this member knows of another one's data.
    pub fn remember(&self, member: MemberId) -> RememberedProgress {
        let memory = self.health.remember(member);
        let status = self.status();
        let stated = self.latest.borrow().member(member).map_or(0, |member| member.incarnation);
        RememberedProgress {
            incarnation: memory.incarnation.max(stated),
            has: memory.has.max(durable_index(&status, member)),
            acknowledged: status.members.get(&member).and_then(|progress| Some((status.term, progress.matched?))),
        }
    }

    pub fn others(&self) -> Vec<MemberId> {
        self.latest.borrow().active_members().map(|member| member.id).filter(|id| *id != self.me).collect()
    }

    /// The status of this member's certificate, for its health report.
    pub fn member_certificate(&self) -> Option<MemberCertificate> {
        let tls = &self.dialer.tls;
        let info = PeerCertificateInfo::of(&tls.certificate())?;
        let trusts = tls.trusted().iter().filter_map(|der| Some(PeerCertificateInfo::of(der)?.fingerprint)).collect();
        Some(MemberCertificate {
            serial: info.serial,
            not_before_ms: info.not_before_ms,
            not_after_ms: info.not_after_ms,
            trusts,
        })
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

    pub(crate) fn update_metrics(&self, status: &RaftStatus) {
        let metrics = &self.metrics;
        metrics.election_timeout.set(self.dialer.timing().election_min().as_secs_f64());
        metrics.term.set(status.term as i64);
        metrics.applied.set(status.applied.unwrap_or(0) as i64);
        metrics.last_log.set(status.last_log.unwrap_or(0) as i64);
        metrics.voters.set(status.voters.len() as i64);
        metrics.learners.set(status.learners.len() as i64);
        metrics.lag_max.set(status.members.values().map(|progress| progress.lag).max().unwrap_or(0) as i64);
        metrics.clock_behind.set(-self.clock.read().host_ahead_ms.unwrap_or(0));
        let ahead = self.stamp().map(|now| self.latest.borrow().now().since(now));
        metrics.time_ahead.set(ahead.unwrap_or_default().as_secs() as i64);
        metrics.behind.set(self.behind_for().as_secs_f64());
        metrics.changes_halted.set(i64::from(self.halted.borrow().is_some() || self.failed_entry().is_some()));
        metrics.level_possible.set(self.health.able().map_or(0, |(level, _)| i64::from(level)));
    }

    /// Runs a task that this member depends on, until the member stops.
    pub fn spawn_vital(&self, what: &'static str, task: BoxFuture<'static, ()>) {
        let fatal = self.fatal.clone();
        self.tasks.spawn(async move { task_group::vital(what, &fatal, task).await });
    }
}

/// Shuts the member down when the last handle is dropped.
pub struct ShutdownGuard {
    pub raft: RaftHandle,
    pub tasks: TaskGroup,
    pub stopping: Arc<AtomicBool>,
}

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        self.tasks.stop();
        if !self.stopping.swap(true, Ordering::SeqCst) {
            drop(self.raft.shutdown());
        }
    }
}

/// The last entry a member must have in its log, as far as this member knows from having led.
///
/// Entries beyond the committed ones may have been truncated legitimately by another leader.
pub fn durable_index(status: &RaftStatus, member: MemberId) -> u64 {
    let matched = status.members.get(&member).and_then(|progress| progress.matched).unwrap_or_default();
    matched.min(status.committed.unwrap_or_default())
}
