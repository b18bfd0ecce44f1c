//! Exchanges health reports with all members once a second.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use state_machine::{Finding, MemberId, findings, mutants};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    encoding::{PeerMethod, decode, encode},
    health::{HealthReport, ReportResponse, forks::TERMS_REPORTED, monitor::HealthMonitor, staleness::STALE_AFTER},
    interface::{fatal::Fatal, status::RaftStatus},
    pki,
    storage::disk_space::DiskSpace,
    transport::{
        self, Dialer,
        address_book::Hint,
        link::{Link, PendingReport},
    },
};

/// This member is outdated after this many periods without an answer while another server presents a newer CA.
const PERIODS_UNTIL_OUTDATED: u32 = 5;
/// Interval of the health reports.
const PERIOD: Duration = Duration::from_secs(1);
/// After a change of the leader or the members, `status` cannot say "healthy" until reports have reached the leader and its
/// view has come back. So one is sent at once, and the next after this time. More would load a slow uplink too much.
const EARLY_PERIOD: Duration = Duration::from_millis(300);
/// A report cannot be timed as a probe can; this is assumed to be its longest delay.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(10);

/// Exchanges health reports for the member's lifetime. A member that learns that it was removed ends.
///
/// `configured_address`: none if the address was learned.
pub async fn exchange_reports(
    health: Arc<HealthMonitor>,
    configured_address: Option<String>,
    is_rehearsal: impl Fn() -> bool,
) {
    let mut statuses = health.replica.statuses.clone();
    let mut round_trip = Duration::ZERO;
    // A member gets its next report when it has answered the last one, so a slow member delays nobody else's.
    let (mut pending, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
    let mut reaches = BTreeSet::new();
    let (mut outdated, mut has_changed) = (OutdatedCheck::default(), true);
    let standing = |status: &RaftStatus| (status.term, status.leader, status.voters.len() + status.learners.len());
    loop {
        let (before, status) = (standing(&statuses.borrow()), health.replica.status());
        health.tracker.sample(&status, Instant::now());
        for (to, sent_at) in health.replica.dialer.links.map(Link::sent_at) {
            sent_at.inspect(|at| health.tracker.note_transfer(to, *at));
        }
        let others = health.replica.others();
        reaches.retain(|member| others.contains(&MemberId(*member)));
        health.tracker.take_able(health.common_level(&status), Instant::now());
        let report = HealthReport {
            round_trip_ms: round_trip.as_millis() as u64,
            reaches: reaches.clone(),
            is_rehearsal: is_rehearsal(),
            outdated_address: configured_address
                .clone()
                .filter(|it| *it != *health.replica.dialer.greeter.address.borrow()),
            ..own_report(&health, &status)
        };
        health.update_backup_metrics(report.backup.clone());
        health.tracker.inner().own = report.clone();
        let report = Bytes::from(encode(&report));
        for to in others.into_iter().filter(|to| asked.insert(*to)) {
            pending.push(send_report(&health.replica.dialer, to, report.clone()));
        }
        let next = Instant::now() + if std::mem::take(&mut has_changed) { EARLY_PERIOD } else { PERIOD };

        loop {
            let changed =
                async { statuses.wait_for(|now| now.leader.is_some() && standing(now) != before).await.is_ok() };
            let (member, outcome) = tokio::select! { biased;
                Some(answered) = pending.next() => answered,
                () = sleep_until(next) => break,
                true = changed => {
                    has_changed = true;
                    break;
                }
            };
            asked.remove(&member);
            match outcome {
                ReportOutcome::Answered(response, took) => {
                    health.tracker.note_call();
                    reaches.insert(member.0);
                    round_trip = took;
                    health.take_response(member, *response);
                }
                ReportOutcome::Removed => return health.replica.fatal.report(Fatal::Removed),
                ReportOutcome::NoAnswer => _ = reaches.remove(&member.0),
            }
        }
        if let Some(why) = outdated.check(&health) {
            return health.replica.fatal.report(why);
        }
    }
}

fn own_report(health: &HealthMonitor, status: &RaftStatus) -> HealthReport {
    let (client_port_closed, relay_key, detours, port_probes) = {
        let inner = health.tracker.inner();
        (inner.client_port_closed.clone(), inner.relay_key.clone(), inner.detours.clone(), inner.port_probes.clone())
    };
    let (time, failures) = (health.replica.clock.read(), health.replica.dialer.links.map(|link| link.failure.clone()));
    let announced_outage = health.tracker.inner().announced_outage.clone();
    let mut findings = health.tracker.findings();
    findings.extend(health.crashing(time.now_ms));
    // Before the term is read: that must be no older than the one in which these entries were committed.
    let history = health.replica.latest.borrow().log_history().recent(TERMS_REPORTED);
    HealthReport {
        incarnation: health.replica.dialer.greeter.incarnation,
        history,
        term: status.term.max(health.replica.log.position().0),
        applied: status.applied.unwrap_or_default(),
        settled: status.applied.unwrap_or_default().min(health.replica.metrics.store.synced.load(Ordering::Acquire)),
        clock_ms: time.host_ms,
        certificate_ends_ms: pki::not_after_ms(&health.replica.dialer.tls.certificate()).unwrap_or(0),
        append_p99_us: health.replica.metrics.store.pace.p99().map(|p99| p99.as_micros() as u64),
        stepped_aside_ms_ago: health.tracker.own_step_aside_ago().map(|ago| ago.as_millis() as u64),
        backup: health.tracker.backup().map(|backup| backup.at(time.now_ms)),
        fingerprints: health.tracker.fingerprints(),
        feature_level: health.replica.supported_level(),
        disk_space: Some(health.replica.disk_space()).filter(|disk_space| *disk_space != DiskSpace::default()),
        scrubbed_ms: health.tracker.scrubbed_ms(),
        certificate: health.member_certificate(),
        client_certificate: health.tracker.client_certificate(),
        findings,
        announced_outage,
        relay_hosts: health.tracker.relay_hosts(),
        maps_delivered: health.tracker.maps_delivered(),
        duplicated_nodes: health.tracker.duplicated_nodes(),
        failed_entry: health.replica.failed_entry(),
        client_port_closed,
        links: health.replica.dialer.links.map(Link::health).into_iter().map(|(to, link)| (to.0, link)).collect(),
        relay_key,
        clock_ahead_ms: time.host_ahead_ms,
        disk_failure: health.disk_failure(),
        stale_ms: Some(health.behind_for()).filter(|span| *span >= STALE_AFTER).map(|span| span.as_millis() as u64),
        dial_failures: failures.into_iter().filter_map(|(to, failure)| Some((to.0, failure?))).collect(),
        detours,
        copies: health.replica.dialer.greeter.stopped_copies(),
        port_probes,
        ..HealthReport::default()
    }
}

impl HealthMonitor {
    fn crashing(&self, now_ms: u64) -> Option<Finding> {
        let name = &self.replica.quarantine_report.name;
        let crashes = self.tracker.inner().write_check.record.recent_crashes(now_ms);
        crashes.map(|(count, within)| findings::member_crashing(name, count, within.as_secs().div_ceil(60).max(1)))
    }

    /// Receives a health report; a leader answers with its view of all members.
    pub fn answer_report(&self, from: MemberId, report: HealthReport) -> ReportResponse {
        self.take_report(from, report);
        let is_one_way = !self.tracker.inner().own.reaches.contains(&from.0);
        let report = is_one_way.then(|| self.tracker.inner().own.clone()).filter(|own| own.incarnation > 0);
        ReportResponse { cluster_health: self.local_cluster_health(), report }
    }

    fn take_response(&self, from: MemberId, response: ReportResponse) {
        if let Some(view) = response.cluster_health {
            let term = self.replica.leadership.borrow().term;
            self.tracker.see(view, term);
        }
        if let Some(report) = response.report {
            self.take_report(from, report);
        }
    }

    fn take_report(&self, from: MemberId, report: HealthReport) {
        self.check_for_fork(from, &report);
        let fresh = self.replica.dialer.fresh();
        let has_clock =
            |link: &Link| link.answered_within(fresh) && link.response().is_some_and(|it| it.member.is_some());
        if self.replica.dialer.links.get(from, has_clock) != Some(true) {
            self.replica.clock.record(from, report.clock_ms, REPORT_DELAY_MAX);
        }
        for (member, detour) in &report.detours {
            self.replica.dialer.book.add_hint(MemberId(*member), Hint::Reported, &detour.address);
        }
        self.tracker.hear(from, report);
    }
}

/// Notices that this member has missed a rotation of the CA.
#[derive(Default)]
struct OutdatedCheck {
    checked_at: Option<Instant>,
    periods: u32,
}

impl OutdatedCheck {
    fn check(&mut self, health: &HealthMonitor) -> Option<Fatal> {
        if self.checked_at.is_some_and(|at| at.elapsed() < PERIOD) {
            return None;
        }
        self.checked_at = Some(Instant::now());
        // Not decided by the known leader: an isolated member keeps the last leader it knew.
        let is_alone = !health.tracker.take_called();
        let newer =
            health.replica.dialer.tls.take_newer().filter(|_| is_alone && !mutants::is_active("newer-ca-not-noticed"));
        // A member that refuses is not dialled in every period.
        self.periods = if is_alone { self.periods + u32::from(newer.is_some()) } else { 0 };
        let theirs = newer.filter(|_| self.periods >= PERIODS_UNTIL_OUTDATED)?;
        Some(Fatal::Outdated { theirs, ours: health.replica.latest.borrow().authority_generation() })
    }
}

enum ReportOutcome {
    Answered(Box<ReportResponse>, Duration),
    NoAnswer,
    Removed,
}

/// With a probe if there is a stream of them, and otherwise as a call.
async fn send_report(dialer: &Dialer, to: MemberId, report: Bytes) -> (MemberId, ReportOutcome) {
    let (within, (reply, carried)) = (dialer.timeout(to), oneshot::channel());
    let pending = PendingReport { report: report.clone(), reply };
    dialer.links.get(to, |link| link.reports.as_ref().map(|reports| reports.try_send(pending).is_ok()));
    let send = async {
        if let Ok((response, took)) = carried.await {
            return decode(&response)
                .map_or(ReportOutcome::NoAnswer, |response| ReportOutcome::Answered(response, took));
        }
        let start = Instant::now();
        match transport::call(dialer.control(to), PeerMethod::Report, report, within).await {
            Ok(response) => ReportOutcome::Answered(response, start.elapsed()),
            Err(status) if status.code() == tonic::Code::PermissionDenied => ReportOutcome::Removed,
            Err(_) => ReportOutcome::NoAnswer,
        }
    };
    (to, timeout(within, send).await.unwrap_or(ReportOutcome::NoAnswer))
}
