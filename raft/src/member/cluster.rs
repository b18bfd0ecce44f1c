//! The public API: propose, watch, confirm, shut down. Starting is in `start.rs`.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt, future::BoxFuture};
use ipnet::IpNet;
use state_machine::{
    Command, Finding, Incident, JoinToken, MemberId, MemberRole, Proposer, RequestId, SealedSecret, State,
    availability::Availability,
};
use tokio::{
    sync::{broadcast, watch},
    time::timeout,
};
use zeroize::Zeroizing;

use crate::{
    backup::{self, RecoveryKey, format},
    engine::{failed_entry::FailedEntry, fingerprints::StateAgreement, log::LogEntryInfo},
    health::{ClusterHealth, HealthReport, PortProbe, write_check::PreviousRun},
    integrity::{
        damage::StateComparison,
        scrub::{ScrubReport, ScrubStatus},
    },
    interface::{
        error::{ProposeError, ReadError},
        fatal::Fatal,
        metrics::Metrics,
        options::Timing,
        status::{Quorum, RaftStatus, RelayAddresses, Role},
    },
    member::core::{MemberCore, ShutdownGuard},
    membership::token::JoinCredential,
    pki,
    requests::propose::{AppliedCommand, PROPOSE_TIMEOUT},
    runtime::{
        drills::{DrillController, DrillError, Fault},
        task_group,
    },
    sealing::RECOVERY_SECRET,
    storage::disk_space::DiskSpace,
    transport::{
        link::{Lane, Link, LinkHealth},
        proto::Frame,
    },
};

/// What a join token allows.
#[derive(Clone, Debug, Default)]
pub struct JoinTokenRequest {
    /// From now.
    pub ttl: Duration,
    /// Only for a member of this name; empty for any.
    pub name: String,
    pub role: MemberRole,
    /// For so many members; zero and one are the same.
    pub uses: u32,
    /// Only for joiners that call from these networks; empty for any.
    pub from: Vec<IpNet>,
}

/// Another command may replace the data key between sealing and applying; twice in a row is rare.
const SECRET_WRITE_ATTEMPTS: usize = 5;

/// One member of the cluster. Cheap to clone; dropping the last clone stops the member's tasks.
#[derive(Clone)]
pub struct Cluster {
    pub(crate) core: Arc<MemberCore>,
    pub(crate) _guard: Arc<ShutdownGuard>,
}

impl Cluster {
    /// Proposes a command from any member; returns once this member has applied it. Retries use one request id until a
    /// deadline of ten seconds (later while a large transfer makes progress), so the command is applied at most once. After an error it may still be applied, unless
    /// the error rules that out.
    pub fn propose<'a>(
        &'a self,
        by: impl Into<Proposer>,
        command: Command,
    ) -> BoxFuture<'a, Result<AppliedCommand, ProposeError>> {
        self.core.requests.propose(self.core.replica.new_request(), by, command)
    }

    /// An id for [`Cluster::propose_as`] that no other request has.
    pub fn new_request(&self) -> RequestId {
        self.core.replica.new_request()
    }

    /// Sends packets of relay clients to another member until they end, on a connection that Raft does not use.
    pub fn forward_relay_packets(
        &self,
        to: MemberId,
        packets: impl Stream<Item = Bytes> + Send + 'static,
    ) -> BoxFuture<'static, std::io::Result<()>> {
        let mut client = self.core.replica.dialer.channel(to, Lane::Background);
        let frames = packets.map(|data| Frame::new(0, data));
        Box::pin(async move { client.relay(frames).await.map(drop).map_err(std::io::Error::other) })
    }

    /// From now on, what other members send with [`Cluster::forward_relay_packets`].
    pub fn relay_packets(&self) -> broadcast::Receiver<Bytes> {
        self.core.relay_packets.subscribe()
    }

    /// [`Cluster::propose`] with the caller's request id: two calls with one id are one request.
    pub fn propose_as<'a>(
        &'a self,
        id: RequestId,
        by: impl Into<Proposer>,
        command: Command,
    ) -> BoxFuture<'a, Result<AppliedCommand, ProposeError>> {
        self.core.requests.propose(id, by, command)
    }

    /// The State this member has applied; may lag behind the leader.
    pub fn latest(&self) -> Arc<State> {
        self.core.replica.latest.borrow().clone()
    }

    /// Every State this member applies; slow watchers skip some.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.core.replica.latest.clone()
    }

    /// A State that includes every write acknowledged before this call by any member.
    pub async fn confirm(&self) -> Result<Arc<State>, ReadError> {
        self.core.requests.confirm(PROPOSE_TIMEOUT).await
    }

    pub fn me(&self) -> MemberId {
        self.core.replica.me
    }

    pub fn cluster_id(&self) -> &str {
        &self.core.replica.cluster_id
    }

    /// Whether it was restored as a test, and must leave everything outside itself alone.
    pub fn is_rehearsal(&self) -> bool {
        self.core.lineage.is_rehearsal()
    }

    /// Whether this member leads, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.core.replica.me)
    }

    pub fn leader(&self) -> Option<MemberId> {
        self.core.replica.leadership.borrow().leader
    }

    /// Where this member stands now.
    pub fn status(&self) -> RaftStatus {
        self.core.replica.status()
    }

    /// Whether the cluster can commit a write made at this member.
    pub fn quorum(&self) -> Quorum {
        self.core.health.quorum()
    }

    /// The cluster's timing now.
    pub fn timing(&self) -> Timing {
        self.core.replica.dialer.timing()
    }

    /// The way from this member to each other one.
    pub fn links(&self) -> BTreeMap<MemberId, LinkHealth> {
        self.core.replica.dialer.links.map(Link::health)
    }

    /// Puts the addresses of this member's relay into the DERP map, unless its options name some.
    pub fn set_relay_addresses(&self, addresses: RelayAddresses) {
        self.core.membership.relay_addresses.send_replace(Some(addresses));
    }

    /// Puts the pin of this member's self-signed certificate into the DERP map.
    pub fn set_relay_pin(&self, pin: state_machine::CertificatePin) {
        self.core.membership.relay_pin.send_replace(Some(pin));
    }

    /// Tells the other members that the relay host of this region gets its updates from this one.
    pub fn report_relay_host(&self, region: u32) {
        self.core.health.tracker.inner().relay_hosts.insert(region, tokio::time::Instant::now());
    }

    /// Whether any member has recently reported that.
    pub fn updates_relay_host(&self, region: u32) -> bool {
        let reports_it = |id| self.report_of(id).is_some_and(|report| report.relay_hosts.contains(&region));
        self.core.health.tracker.relay_hosts().contains(&region)
            || self.latest().active_members().any(|it| reports_it(it.id))
    }

    /// Tells the other members the public key of this member's relay.
    pub fn report_relay_key(&self, key: String) {
        self.core.health.tracker.inner().relay_key = key;
    }

    /// Tells the other members that all but so many of its clients have the map of a revision.
    pub fn report_maps_delivered(&self, revision: u64, exceptions: u64) {
        self.core.health.tracker.inner().maps_delivered = Some((revision, exceptions));
    }

    /// The newest entries of this member's log, oldest first: entries that members share must be equal.
    pub fn newest_entries(&self, count: u64) -> std::io::Result<Vec<LogEntryInfo>> {
        let log = self.core.replica.log.upgrade().ok_or_else(|| std::io::Error::other("this member has stopped"))?;
        log.newest(count)
    }

    /// Health of all members as the leader sees it: equal on every member, at most a second old while one leads.
    pub fn cluster_health(&self) -> ClusterHealth {
        self.core.health.cluster_health()
    }

    /// Whether each member's State agrees with the others, as of the last comparison.
    pub fn agreements(&self) -> BTreeMap<MemberId, StateAgreement> {
        self.core.health.cluster_health().agreements(&self.core.replica.status().voters)
    }

    /// Runs a task that the member's process depends on: if it panics, [`Cluster::fatal`] resolves and the process must
    /// end.
    pub fn vital(
        &self,
        what: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        let fatal = self.core.replica.fatal.clone();
        async move { task_group::vital(what, &fatal, task).await }
    }

    /// The entry at which this member waits.
    pub fn failed_entry(&self) -> Option<FailedEntry> {
        self.core.replica.failed_entry()
    }

    /// Has all members continue without the entry at which they wait, and without its copies. Returns the entry.
    pub async fn skip_entry(&self, index: u64, by: &str) -> Result<FailedEntry, ProposeError> {
        self.core.integrity.skip_entry(index, by).await
    }

    /// Makes all members fingerprint their State at one revision and compares the results; from any member.
    pub async fn compare_states(&self) -> Result<StateComparison, ProposeError> {
        self.core.integrity.compare_states().await
    }

    /// Scrubs this member's disk at 20 MB a second at most; damage quarantines the member.
    pub async fn scrub(&self) -> Result<ScrubReport, String> {
        self.core.integrity.scrub().await
    }

    /// Scrubs in the background, unless a scrub is running.
    pub fn begin_scrub(&self) -> ScrubStatus {
        self.core.integrity.begin_scrub()
    }

    /// Progress and result of the last scrub.
    pub fn scrubbing(&self) -> ScrubStatus {
        self.core.integrity.scrubbing()
    }

    /// End of the last scrub without damage, in milliseconds since 1970; zero: never.
    pub fn scrubbed_ms(&self) -> u64 {
        self.core.health.tracker.scrubbed_ms()
    }

    /// Why writes are refused although there may be a quorum: States differ and no majority agrees.
    pub fn halted(&self) -> Option<String> {
        self.core.replica.halted.borrow().clone()
    }

    /// Free space on this member's disk; none where the disk does not report it.
    pub fn disk_space(&self) -> Option<DiskSpace> {
        Some(self.core.replica.disk_space()).filter(|disk_space| *disk_space != DiskSpace::default())
    }

    /// How far this host's clock is behind the majority (negative: ahead), in milliseconds; none without a majority.
    pub fn clock_behind_ms(&self) -> Option<i64> {
        self.core.replica.clock.read().host_ahead_ms.map(|ahead| -ahead)
    }

    /// For how long this member has lacked entries that another one has applied; see [`crate::STALE_AFTER`].
    pub fn behind_for(&self) -> Duration {
        self.core.health.behind_for()
    }

    /// What is wrong with this member's disk, to follow "the disk".
    pub fn disk_failure(&self) -> Option<String> {
        self.core.health.disk_failure()
    }

    /// Which members store entries, could lead, and may be away.
    pub fn availability(&self) -> Availability {
        self.core.health.availability()
    }

    /// Tells all members what only this one can notice. It replaces what `source` has reported before.
    pub fn report_findings(&self, source: &'static str, findings: impl IntoIterator<Item = Finding>) {
        self.core.health.tracker.report_findings(source, findings);
    }

    /// Tells the others that the webhooks know of this loss of writes.
    pub fn report_announced_outage(&self, incident: Option<Incident>) {
        self.core.health.tracker.inner().announced_outage = incident;
    }

    /// How the process before this one ended; none at the first start.
    pub fn previous_run(&self) -> Option<PreviousRun> {
        self.core.health.tracker.inner().write_check.previous
    }

    /// The last health report of this member.
    pub fn own_report(&self) -> HealthReport {
        self.core.health.tracker.inner().own.clone()
    }

    /// The last health report that another member sent to this one, if it is recent.
    pub fn report_of(&self, member: MemberId) -> Option<HealthReport> {
        self.core.health.tracker.report_of(member)
    }

    /// Tells the others which of their public ports this member reaches.
    pub fn report_port_probes(&self, probes: Vec<PortProbe>) {
        self.core.health.tracker.inner().port_probes = probes;
    }

    /// The status after every change of leader, term or membership, and once a second.
    pub fn watch_status(&self) -> watch::Receiver<RaftStatus> {
        self.core.replica.statuses.clone()
    }

    /// Signs sessions and access tokens. It is the same at all members, and changes with the sealing key.
    pub fn token_key(&self) -> [u8; 32] {
        let root = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, self.core.keys.sealing.of(&self.latest()).bytes());
        ring::hmac::sign(&root, b"hsraft token key 2").as_ref().try_into().expect("SHA-256 has 32 bytes")
    }

    /// A secret of the cluster: `noise` is the Noise private key, `ca` the CA's private key.
    pub fn secret(&self, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.core.keys.secret(name)
    }

    /// Replaces [`Options::backup`](crate::Options::backup). The same storage again changes nothing.
    pub fn set_backup_storage(&self, storage: crate::backup::CurrentStorage) {
        self.core.backup_storage.send_if_modified(|current| {
            let is_same = current.as_ref().map(|it| Arc::as_ptr(it).cast::<()>())
                == storage.as_ref().map(|it| Arc::as_ptr(it).cast::<()>());
            *current = storage;
            !is_same
        });
    }

    /// Replaces [`Options::auto_remove_after`](crate::Options::auto_remove_after).
    pub fn set_auto_remove_after(&self, after: Option<std::time::Duration>) {
        self.core.membership.auto_remove_after.send_replace(after);
    }

    /// Seals a secret for a command.
    pub fn seal(&self, name: &str, secret: &[u8]) -> SealedSecret {
        let state = self.latest();
        self.core.keys.sealing.of(&state).seal_in(&state, name, secret, &self.core.replica.world.entropy)
    }

    /// Seals a secret and replicates it.
    pub async fn put_secret(&self, name: &str, secret: &[u8], by: &str) -> Result<AppliedCommand, ProposeError> {
        let mut attempts = 0;
        loop {
            let command = Command::PutSecret { name: name.into(), secret: self.seal(name, secret) };
            let applied = self.propose(by, command).await?;
            attempts += 1;
            // All secrets got another data key in the meantime: seal this one again.
            if applied.answer != Err(state_machine::Refusal::SecretsChanged) || attempts == SECRET_WRITE_ATTEMPTS {
                return Ok(applied);
            }
        }
    }

    /// Creates the recovery key for backups and replicates the sealing key wrapped with it; the text is shown once.
    pub async fn create_recovery_key(&self, by: impl Into<Proposer>) -> Result<Zeroizing<String>, ProposeError> {
        let by = by.into();
        let key = RecoveryKey::new(&self.core.replica.world.entropy);
        for _ in 0..SECRET_WRITE_ATTEMPTS {
            let sealing = self.core.keys.sealing.of(&self.latest());
            let secret = key.wrap(&sealing, &self.core.replica.world.entropy);
            let command = Command::PutSecret { name: RECOVERY_SECRET.into(), secret };
            let applied = self.propose(by.clone(), command).await?;
            applied.answer.map_err(ProposeError::Refused)?;
            // The sealing key may have been replaced in the meantime; the recovery key would then open nothing.
            if self.is_recovery_key(&key.text()) {
                return Ok(key.text());
            }
        }
        Err(ProposeError::Refused(state_machine::Refusal::SecretsChanged))
    }

    /// Whether a text is the current recovery key.
    pub fn is_recovery_key(&self, text: &str) -> bool {
        let state = self.latest();
        let sealing = RecoveryKey::parse(text).and_then(|key| key.unwrap(&state));
        sealing.is_some_and(|sealing| sealing.bytes() == self.core.keys.sealing.of(&state).bytes())
    }

    /// The latest State as a full backup: file name and content.
    pub fn full_backup(&self) -> (String, Vec<u8>) {
        let state = self.latest();
        let now = self.core.replica.world.clock.now_ms();
        let head = backup::FullBackupHeader {
            state_hash: crate::encoding::Blob(state.hash_in_backup().to_vec().into()),
            ..self.core.lineage.full_backup_header(&state, now)
        };
        let item = backup::BackupObject::Full { index: head.index, taken_ms: now };
        (item.file_name(), format::full_to_file(&head, &state))
    }

    /// Creates a join token for one member; shown once. `name`: only for a member of this name; empty for any.
    pub async fn create_join_token(
        &self,
        ttl: Duration,
        name: &str,
        role: MemberRole,
        by: &str,
    ) -> Result<String, ProposeError> {
        self.create_token(JoinTokenRequest { ttl, name: name.into(), role, ..JoinTokenRequest::default() }, by).await
    }

    /// Creates a join token with conditions; shown once.
    pub async fn create_token(&self, request: JoinTokenRequest, by: &str) -> Result<String, ProposeError> {
        let core = &self.core;
        let token = self.credential_from(&core.replica.world.entropy)?;
        let now = state_machine::Timestamp(core.replica.world.clock.now_ms()).max(core.replica.latest.borrow().now());
        let row = JoinToken {
            id: token.id.clone(),
            secret_sha256: token.secret_sha256(),
            name: request.name,
            role: request.role,
            created_at: now,
            expires_at: now.after(request.ttl),
            used_by: None,
            uses: request.uses,
            from: request.from,
            ..JoinToken::default()
        };
        let applied = self.propose(by, Command::CreateJoinToken { token: row }).await?;
        applied.answer.map_err(ProposeError::Refused)?;
        Ok(token.text())
    }

    /// A join token made of these random bytes, for a caller that stores it itself.
    pub fn join_credential(
        &self,
        random: impl FnMut(&mut [u8]) + Send + 'static,
    ) -> Result<JoinCredential, ProposeError> {
        self.credential_from(&world::Entropy::new(random))
    }

    fn credential_from(&self, entropy: &world::Entropy) -> Result<JoinCredential, ProposeError> {
        let issuer = self.core.keys.trust(&self.latest()).issuer;
        let pin = pki::spki_sha256(&issuer.0)
            .ok_or_else(|| ProposeError::Impossible("the cluster's certificate cannot be read".into()))?;
        Ok(JoinCredential::new(&self.core.replica.cluster_id, pin, entropy))
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter; from any member.
    pub async fn transfer_leader(&self, to: Option<MemberId>) -> Result<(), ProposeError> {
        self.core.membership.transfer_leader(to).await
    }

    /// Removes a member permanently; its id is never used again. From any member. Refused when the remaining voters
    /// would have no quorum, unless `force`.
    pub async fn remove_member(&self, id: MemberId, force: bool, by: impl Into<Proposer>) -> Result<(), ProposeError> {
        self.core.membership.remove_member(id, force, by.into()).await
    }

    /// Transfers leadership (for at most a second, or two leases), stops, and closes the database.
    pub async fn shutdown(&self) {
        let core = &self.core;
        if core.replica.status().role == Role::Leader && core.replica.status().voters.len() > 1 {
            match timeout(
                (self.timing().election_max() * 2).max(Duration::from_secs(1)),
                core.membership.hand_over_here(None),
            )
            .await
            {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(error, "leadership transfer failed"),
                Err(_) => tracing::warn!("leadership transfer timed out"),
            }
        }
        core.replica.stopping.store(true, Ordering::SeqCst);
        _ = timeout(Duration::from_secs(1), core.health.note_deliberate_stop()).await;
        if let Err(error) = core.replica.raft.shutdown().await {
            tracing::warn!(%error, "Raft engine did not stop cleanly");
        }
        core.replica.tasks.stop();
        core.replica.tasks.ended(Duration::from_secs(2)).await;
        if timeout(Duration::from_secs(5), core.closed.wait()).await.is_err() {
            tracing::warn!("database did not close in time");
        }
    }

    /// Resolves when this member cannot continue. The process must end, with the exit code of this reason as a
    /// [`StartError`](crate::StartError).
    pub async fn fatal(&self) -> Fatal {
        self.core.replica.fatal.wait().await
    }

    /// Fault injection for drills.
    pub fn drills(&self) -> &DrillController {
        &self.core.replica.dialer.drills
    }

    /// Injects a fault for a limited time, within a drill's session.
    pub fn inject(&self, drill: &str, fault: Fault, within: Duration) -> Result<(), DrillError> {
        let is_crash = fault == Fault::Crash;
        self.drills().inject(drill, fault, within, &self.core.replica.tasks)?;
        if is_crash {
            let core = self.core.clone();
            self.core.replica.tasks.spawn(async move { core.health.note_deliberate_stop().await });
        }
        Ok(())
    }

    /// Prometheus collectors.
    pub fn metrics(&self) -> Metrics {
        self.core.replica.metrics.clone()
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} of {}", self.core.replica.me, self.core.replica.cluster_id)
    }
}
