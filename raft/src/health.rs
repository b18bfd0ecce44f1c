//! Health of all members, equal on every member.
//!
//! Only the leader knows how far the other members are and when they last answered. So every member sends a health
//! report to every other one once a second, and the leader answers with its view of all. Without a leader, members keep
//! the last view and its age. The reports also show which members can reach each other: a learner is promoted only when
//! it has connections to and from all voters (membership/voters.rs). And members remember reports, so a member whose folder
//! was restored from an old copy is refused ([`RememberedProgress`]).

mod conditions;
pub mod exchange;
pub mod forks;
pub mod monitor;
pub mod own_status;
pub mod probe_stream;
pub mod probes;
pub mod quorum;
mod reports;
pub mod staleness;
pub mod write_check;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use state_machine::{Finding, Incident, MemberId, NodeId, findings};
use tokio::time::Instant;

use crate::{
    engine::fingerprints::{FINGERPRINTS_REPORTED, Fingerprint},
    health::write_check::WriteCheck,
    interface::status::{RaftStatus, ReplicationProgress, Role},
    transport::hello::RememberedProgress,
};

pub use reports::{
    BackupHealth, ClientCertificate, ClusterHealth, Detour, HealthReport, MemberCertificate, MemberHealth, PortProbe,
    PublicPort, ReportResponse, WireClusterHealth, WireMemberHealth,
};

/// Entries that wait for this long are worth a warning.
pub const STALLED_AFTER: Duration = Duration::from_secs(5);
/// Older reports are ignored.
const FRESH: Duration = Duration::from_secs(5);
/// A report is sent every second; the metrics name all.
const DUPLICATED_NODES_MAX: usize = 20;
/// Samples, one a second, over which a rate is computed.
const SAMPLES: usize = 10;

/// A received report.
struct ReceivedReport {
    report: HealthReport,
    pub at: Instant,
}

#[derive(Default)]
pub struct Inner {
    received: BTreeMap<MemberId, ReceivedReport>,
    /// The last view received from a leader.
    pub seen: Option<(Instant, WireClusterHealth)>,
    /// Recent replication progress of the other members; on the leader.
    pub matched: BTreeMap<MemberId, VecDeque<(Instant, u64)>>,
    /// Members that lack entries, and this leader while entries are not committed: the index reached, and since when.
    waiting: BTreeMap<MemberId, (Option<u64>, Instant)>,
    commit_waiting: Option<(Option<u64>, Instant)>,
    /// When each member last sent an append or a heartbeat.
    appended: BTreeMap<MemberId, Instant>,
    pub relay_key: String,
    /// The last report of this member.
    pub own: HealthReport,
    /// The term this member leads, and since when.
    pub leading: Option<(u64, Instant)>,
    /// The feature level every member's program can apply, and since when; on the leader.
    pub able: Option<(u32, Instant)>,
    pub backup: Option<BackupHealth>,
    stepped_aside: Option<Instant>,
    pub fingerprints: Vec<Fingerprint>,
    pub scrubbed_ms: u64,
    pub client_certificate: Option<ClientCertificate>,
    pub client_port_closed: Option<String>,
    /// By the part of the member that has found them.
    findings: BTreeMap<&'static str, Vec<Finding>>,
    pub announced_outage: Option<Incident>,
    pub relay_hosts: BTreeMap<u32, Instant>,
    pub maps_delivered: Option<(u64, u64)>,
    duplicated_nodes: Vec<NodeId>,
    pub staleness: staleness::Staleness,
    pub write_check: WriteCheck,
    pub detours: BTreeMap<u64, Detour>,
    pub port_probes: Vec<PortProbe>,
    /// Set by calls from other members; cleared once a second.
    called: bool,
}

/// Collects the reports of the other members.
#[derive(Default)]
pub struct HealthTracker(Mutex<Inner>);

impl HealthTracker {
    pub fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("nobody panics while holding the board")
    }

    /// The latest report of `member`, if recent.
    pub fn report_of(&self, member: MemberId) -> Option<HealthReport> {
        self.inner()
            .received
            .get(&member)
            .filter(|received| received.at.elapsed() < FRESH)
            .map(|received| received.report.clone())
    }

    /// Another member calls this one, so it is not outdated.
    pub fn note_call(&self) {
        self.inner().called = true;
    }

    pub fn note_append(&self, from: MemberId) {
        let mut inner = self.inner();
        inner.called = true;
        inner.appended.insert(from, Instant::now());
    }

    pub fn appended_within(&self, from: MemberId, span: Duration) -> bool {
        self.inner().appended.get(&from).is_some_and(|at| at.elapsed() < span)
    }

    /// For how long entries have waited on this leader without one being committed.
    pub fn commit_wait(&self) -> Duration {
        self.inner().commit_waiting.map(|(_, since)| since.elapsed()).unwrap_or_default()
    }

    /// A transfer to this member made progress then.
    pub fn note_transfer(&self, to: MemberId, at: Instant) {
        if let Some((_, since)) = self.inner().waiting.get_mut(&to) {
            *since = at.max(*since);
        }
    }

    pub fn take_called(&self) -> bool {
        std::mem::take(&mut self.inner().called)
    }

    /// This member transfers its leadership because of a slow disk.
    pub fn note_stepping_aside(&self) {
        self.inner().stepped_aside = Some(Instant::now());
    }

    /// Time since any member last transferred its leadership because of a slow disk, as far as reported.
    pub fn stepped_aside_ago(&self) -> Option<Duration> {
        let inner = self.inner();
        let received = inner.received.values().filter_map(|received| {
            Some(Duration::from_millis(received.report.stepped_aside_ms_ago?) + received.at.elapsed())
        });
        received.chain(inner.stepped_aside.map(|at| at.elapsed())).min()
    }

    /// Updates the backup status.
    pub fn report_backup(&self, report: BackupHealth) {
        self.inner().backup = Some(report);
    }

    /// This member no longer has the storage that its last report was about.
    pub fn forget_backup(&self) {
        self.inner().backup = None;
    }

    pub fn client_certificate(&self) -> Option<ClientCertificate> {
        self.inner().client_certificate.clone()
    }

    /// The certificate presented to clients.
    pub fn report_client_certificate(&self, shown: Option<ClientCertificate>) {
        self.inner().client_certificate = shown;
    }

    /// Why the port for clients is closed; empty: it is open.
    pub fn report_client_port(&self, closed: String) {
        self.inner().client_port_closed = Some(closed);
    }

    /// Replaces what this source has reported before.
    pub fn report_findings(&self, source: &'static str, found: impl IntoIterator<Item = Finding>) {
        let found = findings::first_few(found);
        self.inner().findings.insert(source, found);
    }

    pub fn findings(&self) -> Vec<Finding> {
        self.inner().findings.values().flatten().cloned().collect()
    }

    pub fn relay_hosts(&self) -> Vec<u32> {
        let hosts = &mut self.inner().relay_hosts;
        hosts.retain(|_, at| at.elapsed() < Duration::from_secs(10));
        hosts.keys().copied().collect()
    }

    pub fn maps_delivered(&self) -> Option<(u64, u64)> {
        self.inner().maps_delivered
    }

    pub fn report_duplicated_nodes(&self, nodes: impl Iterator<Item = NodeId>) {
        self.inner().duplicated_nodes = nodes.take(DUPLICATED_NODES_MAX).collect();
    }

    pub fn duplicated_nodes(&self) -> Vec<NodeId> {
        self.inner().duplicated_nodes.clone()
    }

    /// Adds the fingerprint of another minute.
    pub fn report_fingerprint(&self, print: Fingerprint) {
        let mut inner = self.inner();
        inner.fingerprints.push(print);
        let old = inner.fingerprints.len().saturating_sub(FINGERPRINTS_REPORTED);
        inner.fingerprints.drain(..old);
    }

    pub fn fingerprints(&self) -> Vec<Fingerprint> {
        self.inner().fingerprints.clone()
    }

    /// A scrub of this member's disk ended without damage.
    pub fn report_scrubbed(&self, at_ms: u64) {
        self.inner().scrubbed_ms = at_ms;
    }

    /// When that was; zero: never.
    pub fn scrubbed_ms(&self) -> u64 {
        self.inner().scrubbed_ms
    }

    pub fn own_step_aside_ago(&self) -> Option<Duration> {
        self.inner().stepped_aside.map(|at| at.elapsed())
    }

    /// Recent backup status of the other members that make backups.
    pub fn backups(&self) -> BTreeMap<MemberId, BackupHealth> {
        let inner = self.inner();
        let fresh = inner.received.iter().filter(|(_, received)| received.at.elapsed() < FRESH);
        fresh.filter_map(|(id, received)| Some((*id, received.report.backup.clone()?))).collect()
    }

    pub fn backup(&self) -> Option<BackupHealth> {
        self.inner().backup.clone()
    }

    pub fn hear(&self, from: MemberId, report: HealthReport) {
        let mut inner = self.inner();
        inner.staleness.note_applied_elsewhere(report.applied);
        inner.received.insert(from, ReceivedReport { report, at: Instant::now() });
    }

    /// Stores a leader's view, unless that leader was replaced and has not noticed. `term`: this member's.
    pub fn see(&self, view: WireClusterHealth, term: u64) {
        let seen = &mut self.inner().seen;
        let newest = seen.as_ref().map_or(term, |(_, known)| known.term.max(term));
        if view.term >= newest {
            *seen = Some((Instant::now(), view));
        }
    }

    pub fn sample(&self, status: &RaftStatus, now: Instant) {
        let mut inner = self.inner();
        if status.role != Role::Leader {
            inner.matched.clear();
            inner.waiting.clear();
            (inner.leading, inner.commit_waiting) = (None, None);
            return;
        }
        if inner.leading.is_none_or(|(term, _)| term != status.term) {
            inner.leading = Some((status.term, now));
        }
        let still = |before: Option<(Option<u64>, Instant)>, index| {
            before.filter(|(was, _)| *was == index).unwrap_or((index, now))
        };
        inner.commit_waiting =
            (status.committed < status.last_log).then(|| still(inner.commit_waiting, status.committed));
        let behind = status.members.iter().filter(|(_, progress)| progress.lag > 0);
        inner.waiting =
            behind.map(|(id, progress)| (*id, still(inner.waiting.get(id).copied(), progress.matched))).collect();
        inner.matched.retain(|member, _| status.members.contains_key(member));
        for (member, progress) in &status.members {
            let samples = inner.matched.entry(*member).or_default();
            samples.push_back((now, progress.matched.unwrap_or_default()));
            while samples.len() > SAMPLES {
                samples.pop_front();
            }
        }
    }

    /// The feature level all programs can apply, and for how long without interruption; on the leader.
    pub fn able(&self) -> Option<(u32, Duration)> {
        self.inner().able.map(|(level, since)| (level, since.elapsed()))
    }

    pub fn take_able(&self, common: Option<u32>, now: Instant) {
        let mut inner = self.inner();
        if inner.able.map(|(level, _)| level) != common {
            inner.able = common.map(|level| (level, now));
        }
    }

    pub fn remember(&self, member: MemberId) -> RememberedProgress {
        self.inner().received.get(&member).map_or_else(RememberedProgress::default, |received| RememberedProgress {
            incarnation: received.report.incarnation,
            has: received.report.settled,
            acknowledged: None,
        })
    }
}

/// Entries a second between the first and the last sample.
fn per_second(samples: &VecDeque<(Instant, u64)>) -> Option<u64> {
    let ((start, first), (end, last)) = (samples.front()?, samples.back()?);
    let span = end.duration_since(*start).as_millis() as u64;
    (span > 0).then(|| last.saturating_sub(*first) * 1000 / span)
}

impl Inner {
    /// One other member as this leader sees it.
    pub fn seen(&self, member: MemberId, progress: &ReplicationProgress) -> WireMemberHealth {
        let received = self.received.get(&member).filter(|received| received.at.elapsed() < FRESH);
        WireMemberHealth {
            matched: progress.matched,
            lag: progress.lag,
            last_contact_ms: progress.last_contact.map(|silence| silence.as_millis() as u64),
            per_second: self.matched.get(&member).and_then(per_second),
            clock_ahead_ms: None,
            stalled: self.waiting.get(&member).is_some_and(|(_, since)| since.elapsed() >= STALLED_AFTER),
            report: received.map(|received| received.report.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::monitor::durable_index;

    #[test]
    fn member_without_a_report_may_lack_entries_unless_it_is_down() {
        let applied = |applied| Some(HealthReport { applied, ..HealthReport::default() });
        let (now, long) = (Duration::ZERO, FRESH);
        for (report, last_contact, leading_for, expected) in [
            (applied(7), Some(now), long, false),
            (applied(6), Some(now), long, true),
            (None, Some(now), long, true),
            (None, Some(long), long, false),
            (None, None, now, true),
            (None, None, long, false),
        ] {
            let members = [(MemberId(2), MemberHealth { report, last_contact, ..MemberHealth::default() })].into();
            let health = ClusterHealth { members, leading_for, ..ClusterHealth::default() };
            assert_eq!(health.may_lack(MemberId(2), 7), expected, "{health:?}");
            assert!(health.may_lack(MemberId(3), 7), "joined after the leader's last view");
        }
    }

    #[test]
    fn uncommitted_entries_may_be_truncated() {
        let mut status = RaftStatus { committed: Some(40), ..RaftStatus::default() };
        let progress = |matched| ReplicationProgress { matched: Some(matched), lag: 0, last_contact: None };
        status.members = [(MemberId(2), progress(43)), (MemberId(3), progress(38))].into();
        assert_eq!(durable_index(&status, MemberId(2)), 40);
        assert_eq!(durable_index(&status, MemberId(3)), 38);
        assert_eq!(durable_index(&status, MemberId(4)), 0);
        status.committed = None;
        assert_eq!(durable_index(&status, MemberId(2)), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn health_ages_and_rates_are_averages() {
        let health = HealthTracker::default();
        let mut status = RaftStatus { role: Role::Leader, me: MemberId(1), ..RaftStatus::default() };
        for second in 0..20u64 {
            let progress = ReplicationProgress { matched: Some(second * 500), lag: 10, last_contact: None };
            status.members.insert(MemberId(2), progress);
            health.sample(&status, Instant::now());
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let inner = health.inner();
        let row = WireClusterHealth {
            by: 1,
            term: 3,
            members: [(
                2,
                WireMemberHealth {
                    last_contact_ms: Some(20),
                    ..inner.seen(MemberId(2), &status.members[&MemberId(2)])
                },
            )]
            .into(),
            leading_ms: 0,
            able: None,
        };
        assert_eq!(row.members[&2].per_second, Some(500));
        let cluster_health = row.aged(Duration::from_secs(7));
        assert_eq!((cluster_health.by, cluster_health.age), (Some(MemberId(1)), Duration::from_secs(7)));
        assert_eq!(cluster_health.members[&MemberId(2)].last_contact, Some(Duration::from_millis(7020)));
    }

    #[tokio::test(start_paused = true)]
    async fn entries_that_wait_without_progress_are_a_stall() {
        let (health, member) = (HealthTracker::default(), MemberId(2));
        let mut status =
            RaftStatus { role: Role::Leader, last_log: Some(9), committed: Some(7), ..RaftStatus::default() };
        status.members.insert(member, ReplicationProgress { matched: Some(7), lag: 2, last_contact: None });
        let after_a_while = async |status: &RaftStatus| {
            tokio::time::advance(STALLED_AFTER).await;
            health.sample(status, Instant::now());
            let stalled = health.inner().seen(member, &status.members[&member]).stalled;
            (health.commit_wait() >= STALLED_AFTER, stalled)
        };
        assert_eq!(after_a_while(&status).await, (false, false));
        assert_eq!(after_a_while(&status).await, (true, true));
        health.note_transfer(member, Instant::now() + STALLED_AFTER);
        assert_eq!(after_a_while(&status).await, (true, false), "a large entry is on its way");
        status.committed = Some(9);
        assert_eq!(after_a_while(&status).await, (false, true), "committed without this member");
    }

    #[tokio::test(start_paused = true)]
    async fn the_view_of_a_replaced_leader_is_ignored() {
        let health = HealthTracker::default();
        let see = |by, term, own_term| {
            health.see(WireClusterHealth { by, term, ..WireClusterHealth::default() }, own_term);
            health.inner().seen.as_ref().map(|(_, view)| view.by)
        };
        assert_eq!(see(1, 3, 4), None);
        assert_eq!(see(2, 5, 4), Some(2));
        assert_eq!(see(1, 4, 4), Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn outdated_reports_still_prove_progress() {
        let health = HealthTracker::default();
        let report = HealthReport {
            incarnation: 7,
            term: 3,
            settled: 90,
            clock_ms: 10_000,
            round_trip_ms: 40,
            ..HealthReport::default()
        };
        health.hear(MemberId(2), report.clone());
        assert_eq!(health.report_of(MemberId(2)), Some(report));

        tokio::time::advance(FRESH).await;
        assert_eq!(health.report_of(MemberId(2)), None);
        assert_eq!(health.remember(MemberId(2)), RememberedProgress { incarnation: 7, has: 90, acknowledged: None });
        assert_eq!(health.remember(MemberId(3)), RememberedProgress::default());
    }
}
