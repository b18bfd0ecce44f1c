//! Exchanges health reports with all members once a second.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use state_machine::{Feature, Finding, MemberId, findings, mutants};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    backup,
    encoding::{PeerMethod, encode},
    health::{HealthReport, ReportResponse, staleness::STALE_AFTER},
    integrity::forks::TERMS_REPORTED,
    interface::{fatal::Fatal, status::RaftStatus},
    member::core::MemberCore,
    pki,
    storage::disk_space::DiskSpace,
    transport::{self, Dialer, address_book::Hint, link::Link, probe_stream::PendingReport},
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
pub async fn exchange_reports(core: Arc<MemberCore>, configured_address: Option<String>) {
    let mut statuses = core.statuses.clone();
    let mut round_trip = Duration::ZERO;
    // A member gets its next report when it has answered the last one, so a slow member delays nobody else's.
    let (mut pending, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
    let mut reaches = BTreeSet::new();
    let (mut outdated, mut has_changed) = (OutdatedCheck::default(), true);
    let standing = |status: &RaftStatus| (status.term, status.leader, status.voters.len() + status.learners.len());
    loop {
        let (before, status) = (standing(&statuses.borrow()), core.status());
        core.health.sample(&status, Instant::now());
        for (to, sent_at) in core.dialer.links.map(Link::sent_at) {
            sent_at.inspect(|at| core.health.note_transfer(to, *at));
        }
        let others = core.others();
        reaches.retain(|member| others.contains(&MemberId(*member)));
        core.health.take_able(core.common_level(&status), Instant::now());
        let report = HealthReport {
            round_trip_ms: round_trip.as_millis() as u64,
            reaches: reaches.clone(),
            outdated_address: configured_address.clone().filter(|it| *it != *core.dialer.greeter.address.borrow()),
            ..own_report(&core, &status)
        };
        backup::update_backup_metrics(&core, report.backup.clone());
        core.health.inner().own = report.clone();
        let report = Bytes::from(encode(&report));
        for to in others.into_iter().filter(|to| asked.insert(*to)) {
            pending.push(send_report(&core.dialer, to, report.clone()));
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
                    core.health.note_call();
                    reaches.insert(member.0);
                    round_trip = took;
                    core.take_response(member, *response);
                }
                ReportOutcome::Removed => return core.fatal.report(Fatal::Removed),
                ReportOutcome::NoAnswer => _ = reaches.remove(&member.0),
            }
        }
        if let Some(why) = outdated.check(&core) {
            return core.fatal.report(why);
        }
    }
}

fn own_report(core: &MemberCore, status: &RaftStatus) -> HealthReport {
    let (client_port_closed, relay_key, detours, port_probes) = {
        let inner = core.health.inner();
        (inner.client_port_closed.clone(), inner.relay_key.clone(), inner.detours.clone(), inner.port_probes.clone())
    };
    let (time, failures) = (core.clock.read(), core.dialer.links.map(|link| link.failure.clone()));
    let announced_outage = core.health.inner().announced_outage.clone();
    let mut findings = core.health.findings();
    findings.extend(core.own_findings(time.now_ms));
    let may_have_old_members =
        core.latest.borrow().active_members().any(|it| it.feature_level < Feature::HealthHistory.level());
    // Before the term is read: that must be no older than the one in which these entries were committed.
    let history = core.latest.borrow().log_history().recent(TERMS_REPORTED);
    HealthReport {
        incarnation: core.dialer.greeter.incarnation,
        history,
        is_rehearsal: core.is_rehearsal(),
        term: status.term.max(core.log.position().0),
        applied: status.applied.unwrap_or_default(),
        settled: status.applied.unwrap_or_default().min(core.metrics.store.synced.load(Ordering::Acquire)),
        clock_ms: time.host_ms,
        certificate_ends_ms: pki::not_after_ms(&core.dialer.tls.certificate()).unwrap_or(0),
        append_p99_us: core.metrics.store.pace.p99().map(|p99| p99.as_micros() as u64),
        stepped_aside_ms_ago: core.health.own_step_aside_ago().map(|ago| ago.as_millis() as u64),
        backup: core.health.backup().map(|backup| backup.at(time.now_ms)),
        fingerprints: core.health.fingerprints(),
        feature_level: core.feature_level,
        disk_space: Some(core.disk_space()).filter(|disk_space| *disk_space != DiskSpace::default()),
        scrubbed_ms: core.health.scrubbed_ms(),
        certificate: core.member_certificate(),
        client_certificate: core.health.client_certificate(),
        plain_warnings: findings
            .iter()
            .filter(|_| may_have_old_members)
            .map(|it| it.clone().with("members", "this member").to_string())
            .collect(),
        findings,
        announced_outage,
        relay_hosts: core.health.relay_hosts(),
        maps_delivered: core.health.maps_delivered(),
        duplicated_nodes: core.health.duplicated_nodes(),
        failed_entry: core.failed_entry(),
        client_port_closed,
        links: core.dialer.links.map(Link::health).into_iter().map(|(to, link)| (to.0, link)).collect(),
        relay_key,
        clock_ahead_ms: time.host_ahead_ms,
        disk_failure: core.disk_failure(),
        stale_ms: Some(core.behind_for()).filter(|span| *span >= STALE_AFTER).map(|span| span.as_millis() as u64),
        dial_failures: failures.into_iter().filter_map(|(to, failure)| Some((to.0, failure?))).collect(),
        detours,
        copies: core.dialer.greeter.stopped_copies(),
        port_probes,
        ..HealthReport::default()
    }
}

impl MemberCore {
    fn own_findings(&self, now_ms: u64) -> impl Iterator<Item = Finding> {
        let name = &self.quarantine_report.name;
        let crashes = self.health.inner().write_check.record.recent_crashes(now_ms);
        let crashing =
            crashes.map(|(count, within)| findings::member_crashing(name, count, within.as_secs().div_ceil(60).max(1)));
        crashing.into_iter().chain(self.scrubbing().error.map(|error| findings::integrity_check_failed(name, error)))
    }

    /// Receives a health report; a leader answers with its view of all members.
    pub fn answer_report(&self, from: MemberId, report: HealthReport) -> ReportResponse {
        self.take_report(from, report);
        let is_one_way = !self.health.inner().own.reaches.contains(&from.0);
        let report = is_one_way.then(|| self.health.inner().own.clone()).filter(|own| own.incarnation > 0);
        ReportResponse { cluster_health: self.local_cluster_health(), report }
    }

    fn take_response(&self, from: MemberId, response: ReportResponse) {
        if let Some(view) = response.cluster_health {
            let term = self.leadership.borrow().term;
            self.health.see(view, term);
        }
        if let Some(report) = response.report {
            self.take_report(from, report);
        }
    }

    fn take_report(&self, from: MemberId, report: HealthReport) {
        self.check_for_fork(from, &report);
        let fresh = self.dialer.fresh();
        let has_clock =
            |link: &Link| link.answered_within(fresh) && link.response().is_some_and(|it| it.member.is_some());
        if self.dialer.links.get(from, has_clock) != Some(true) {
            self.clock.record(from, report.clock_ms, REPORT_DELAY_MAX);
        }
        for (member, detour) in &report.detours {
            self.dialer.book.add_hint(MemberId(*member), Hint::Reported, &detour.address);
        }
        self.health.hear(from, report);
    }
}

/// Notices that this member has missed a rotation of the CA.
#[derive(Default)]
struct OutdatedCheck {
    checked_at: Option<Instant>,
    periods: u32,
}

impl OutdatedCheck {
    fn check(&mut self, core: &MemberCore) -> Option<Fatal> {
        if self.checked_at.is_some_and(|at| at.elapsed() < PERIOD) {
            return None;
        }
        self.checked_at = Some(Instant::now());
        // Not decided by the known leader: an isolated member keeps the last leader it knew.
        let is_alone = !core.health.take_called();
        let newer = core.dialer.tls.take_newer().filter(|_| is_alone && !mutants::is_active("newer-ca-not-noticed"));
        // A member that refuses is not dialled in every period.
        self.periods = if is_alone { self.periods + u32::from(newer.is_some()) } else { 0 };
        let theirs = newer.filter(|_| self.periods >= PERIODS_UNTIL_OUTDATED)?;
        Some(Fatal::Outdated { theirs, ours: core.latest.borrow().authority_generation() })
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
            return ReportOutcome::Answered(response.into(), took);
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
