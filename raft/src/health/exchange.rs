//! Exchanges health reports with all members once a second.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use state_machine::{MemberId, mutants};
use tokio::time::{Instant, sleep_until};

use crate::{
    backup,
    encoding::{PeerMethod, encode},
    health::{HealthReport, ReportResponse},
    interface::fatal::Fatal,
    member::core::MemberCore,
    pki,
    storage::disk_space::DiskSpace,
    transport::{self, Client, link::Link},
};

/// This member is outdated after this many rounds without an answer while another server presents a newer CA.
const ROUNDS_UNTIL_OUTDATED: u32 = 5;
/// Interval of the health reports.
const PERIOD: Duration = Duration::from_secs(1);

/// Exchanges health reports once a second for the member's lifetime. A member that learns that it was removed ends.
pub async fn exchange_reports(core: Arc<MemberCore>, incarnation: u64) {
    let mut next = Instant::now();
    let mut round_trip = Duration::ZERO;
    // A member gets its next report when it has answered the last one, so a slow member delays nobody else's.
    let (mut pending, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
    let mut reaches = BTreeSet::new();
    let mut settled = 0;
    let mut alone_among_newer = 0;
    loop {
        let status = core.status();
        core.health.sample(&status, Instant::now());
        for (to, sent_at) in core.dialer.links.map(Link::sent_at) {
            sent_at.inspect(|at| core.health.note_transfer(to, *at));
        }
        let others = core.others();
        reaches.retain(|member| others.contains(&MemberId(*member)));
        let (client_port_closed, relay_key) = {
            let inner = core.health.inner();
            (inner.client_port_closed.clone(), inner.relay_key.clone())
        };
        core.health.take_able(core.common_level(&status), Instant::now());
        let report = HealthReport {
            incarnation,
            term: status.term,
            applied: status.applied.unwrap_or_default(),
            settled: std::mem::replace(&mut settled, status.applied.unwrap_or_default()),
            clock_ms: core.world.clock.now_ms(),
            round_trip_ms: round_trip.as_millis() as u64,
            certificate_ends_ms: pki::not_after_ms(&core.dialer.tls.certificate()).unwrap_or(0),
            reaches: reaches.clone(),
            append_p99_us: core.metrics.store.pace.p99().map(|p99| p99.as_micros() as u64),
            stepped_aside_ms_ago: core.health.own_step_aside_ago().map(|ago| ago.as_millis() as u64),
            backup: core.health.backup().map(|backup| backup.at(core.world.clock.now_ms())),
            fingerprints: core.health.fingerprints(),
            feature_level: core.feature_level,
            disk_space: Some(core.disk_space()).filter(|disk_space| *disk_space != DiskSpace::default()),
            scrubbed_ms: core.health.scrubbed_ms(),
            certificate: core.member_certificate(),
            client_certificate: core.health.client_certificate(),
            failing_services: core.health.failing_services(),
            duplicated_nodes: core.health.duplicated_nodes(),
            client_port_closed,
            links: core.dialer.links.map(Link::health).into_iter().map(|(to, link)| (to.0, link)).collect(),
            relay_key,
        };
        backup::update_backup_metrics(&core, report.backup.clone());
        core.health.inner().own = report.clone();
        let report = Bytes::from(encode(&report));
        let mut heard_anybody = false;
        for to in others.into_iter().filter(|to| asked.insert(*to)) {
            pending.push(send_report(core.dialer.control(to), to, report.clone(), core.dialer.timeout(to)));
        }
        next = next.max(Instant::now()) + PERIOD;
        loop {
            let (member, outcome) = tokio::select! { biased;
                Some(answered) = pending.next() => answered,
                () = sleep_until(next) => break,
            };
            asked.remove(&member);
            match outcome {
                ReportOutcome::Answered(response, took) => {
                    heard_anybody = true;
                    reaches.insert(member.0);
                    round_trip = took;
                    if let Some(cluster_health) = response.cluster_health {
                        core.health.inner().seen = Some((Instant::now(), cluster_health));
                    }
                }
                ReportOutcome::Removed => {
                    core.fatal.report(Fatal::Removed);
                    return;
                }
                ReportOutcome::NoAnswer => _ = reaches.remove(&member.0),
            }
        }
        // Not decided by the known leader: an isolated member keeps the last leader it knew.
        let called = core.health.take_called();
        let newer = core.dialer.tls.take_newer().filter(|_| !heard_anybody && !called);
        let newer = newer.filter(|_| !mutants::is_active("newer-ca-not-noticed"));
        alone_among_newer = if newer.is_some() { alone_among_newer + 1 } else { 0 };
        if let Some(theirs) = newer.filter(|_| alone_among_newer >= ROUNDS_UNTIL_OUTDATED) {
            let ours = core.latest.borrow().authority_generation();
            core.fatal.report(Fatal::Outdated { theirs, ours });
            return;
        }
    }
}

enum ReportOutcome {
    Answered(ReportResponse, Duration),
    NoAnswer,
    Removed,
}

async fn send_report(client: Client, to: MemberId, report: Bytes, within: Duration) -> (MemberId, ReportOutcome) {
    let start = Instant::now();
    let outcome = match transport::call(client, PeerMethod::Report, report, within).await {
        Ok(response) => ReportOutcome::Answered(response, start.elapsed()),
        Err(status) if status.code() == tonic::Code::PermissionDenied => ReportOutcome::Removed,
        Err(_) => ReportOutcome::NoAnswer,
    };
    (to, outcome)
}
