//! Findings about certificates, backups and clocks, and those that members report by themselves.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    certificates::{EARLY_RETRY, is_validation_failure},
    cluster::{BACKUP_OLD, CLOCK_SKEW_WARNING_MS},
};
use raft::{ClientCertificate, HealthReport};
use state_machine::{Finding, MemberId, State, Timestamp, findings};

use crate::view::{RaftView, name_of, optional};

/// A warning appears below this remaining fraction of the lifetime; renewal starts at a third.
const EXPIRY_WARN_FRACTION: u64 = 4;
/// So many leaders within so many minutes are too many.
const ELECTIONS: (usize, u64) = (8, 10);

pub(crate) fn all(state: &State, view: &RaftView) -> Vec<Finding> {
    let mut found = backups(state, view);
    found.extend(clock_skews(state, view).chain(frequent_elections(state, view.now)));
    found.extend(view.reports().flat_map(|(id, report)| worked_around(state, id, report)).collect::<BTreeSet<_>>());
    found.extend(reported(state, view).chain(certificates(state, view)));
    found
}

fn backups(state: &State, view: &RaftView) -> Vec<Finding> {
    let backups = Vec::from_iter(view.reports().filter_map(|(id, report)| Some((id, report.backup.as_ref()?))));
    let mut found = Vec::from_iter((backups.is_empty() && view.seen.is_fresh()).then(findings::no_backups));
    for (id, backup) in &backups {
        found.extend((!backup.error.is_empty()).then(|| findings::backup_failing(name_of(state, *id), &backup.error)));
        found.extend(
            (!backup.trial_error.is_empty()).then(|| findings::backup_damaged(&backup.place, &backup.trial_error)),
        );
    }
    let unpruned = backups.iter().find(|(_, backup)| !backup.prune_error.is_empty());
    found.extend(unpruned.map(|(_, backup)| findings::backup_pruning_failing(&backup.place, &backup.prune_error)));
    let behind = backups.iter().filter_map(|(_, backup)| backup.behind_ms).min();
    found.extend(
        behind.filter(|it| u128::from(*it) > BACKUP_OLD.as_millis()).map(|it| findings::backup_behind(it / 1000)),
    );
    if !backups.is_empty() && !state.secrets().contains_key(raft::backup::RECOVERY_SECRET) {
        found.push(findings::no_recovery_key());
    }
    found
}

/// A clock that is further off is a fault, and then it is known whether it is the leader's.
fn clock_skews<'a>(state: &'a State, view: &'a RaftView) -> impl Iterator<Item = Finding> + 'a {
    let is_wrong = move |id| {
        let ahead = view.report_of(id).and_then(|report| report.clock_ahead_ms);
        ahead.is_some_and(|ahead| ahead.unsigned_abs() > raft::CLOCK_SKEW_LIMIT_MS)
    };
    view.seen.members.iter().filter(move |(id, _)| !is_wrong(**id) && !view.seen.by.is_some_and(is_wrong)).filter_map(
        |(id, seen)| {
            let ahead = seen.clock_ahead_ms.filter(|ahead| ahead.unsigned_abs() > CLOCK_SKEW_WARNING_MS)?;
            Some(findings::clock_skew(name_of(state, *id), format!("{ahead:+}"), raft::CLOCK_SKEW_LIMIT_MS))
        },
    )
}

fn frequent_elections(state: &State, now: Timestamp) -> Option<Finding> {
    let (limit, minutes) = ELECTIONS;
    let leaders = crate::history::incidents_of(state, findings::leader::CODE);
    let count = leaders.filter(|incident| now.since(incident.began).as_secs() <= minutes * 60).count();
    (count >= limit).then(|| findings::frequent_elections(count, minutes))
}

/// Faults that the cluster has worked around.
fn worked_around(state: &State, id: MemberId, report: &HealthReport) -> Vec<Finding> {
    let name = |id: &u64| name_of(state, MemberId(*id));
    let copies = report.copies.iter().filter(|(_, copy)| copy.is_duplicate);
    let mut found = Vec::from_iter(copies.map(|(of, copy)| findings::member_copy_stopped(name(of), &copy.host)));
    found.extend(report.is_rehearsal.then(findings::rehearsal));
    found.extend(report.detours.iter().map(|(to, it)| findings::member_detour(name(to), &it.address, &it.failure)));
    let moved = report.outdated_address.as_ref().zip(state.member(id));
    found.extend(moved.map(|(old, member)| findings::member_address_changed(&member.name, old, &member.peer_address)));
    let ahead = report.backup.as_ref().and_then(|backup| Some((&backup.place, Timestamp(backup.dated_ahead_ms?))));
    found.extend(ahead.map(|(place, at)| findings::backup_dated_ahead(place, at)));
    found
}

/// One finding, however many members report it.
fn reported(state: &State, view: &RaftView) -> impl Iterator<Item = Finding> {
    let mut reporters = BTreeMap::<Finding, BTreeSet<String>>::new();
    for (id, report) in view.reports() {
        for finding in report.findings.iter().cloned() {
            reporters.entry(finding).or_default().insert(name_of(state, id));
        }
    }
    reporters.into_iter().map(|(finding, names)| finding.with("members", Vec::from_iter(names).join(", ")))
}

pub fn days_left(until_ms: u64, now: Timestamp) -> u64 {
    Timestamp(until_ms).since(now).as_secs() / 86_400
}

fn is_late(from: u64, until: u64, now: Timestamp) -> bool {
    until.saturating_sub(now.0) < until.saturating_sub(from) / EXPIRY_WARN_FRACTION
}

/// What `hsraft cluster cert status` shows too.
pub fn certificates(state: &State, view: &RaftView) -> Vec<Finding> {
    let (mut found, now) = (Vec::new(), view.now);
    for (id, report) in BTreeMap::from_iter(view.reports()) {
        let name = name_of(state, id);
        let own = report.certificate.as_ref().filter(|own| is_late(own.not_before_ms, own.not_after_ms, now));
        found.extend(own.map(|own| findings::member_certificate_expiring(&name, days_left(own.not_after_ms, now))));
        let Some(shown) = &report.client_certificate else { continue };
        found.extend(server_certificate(&name, shown, now));
        found.extend((!shown.error.is_empty()).then(|| findings::certificate_files_invalid(&name, &shown.error)));
    }
    for row in state.certificates().values().filter(|row| row.failures > 0) {
        let sooner = optional(is_validation_failure(&row.error).then_some(EARLY_RETRY));
        found.push(findings::certificate_order_failed(
            &row.request.name,
            row.failures,
            &row.error,
            row.retry_at,
            sooner,
        ));
    }
    let waiting = Vec::from_iter(state.members_to_move().iter().map(|id| name_of(state, *id)));
    found.extend((!waiting.is_empty()).then(|| findings::ca_rotation_waiting(waiting.join(", "))));
    let is_unconfirmed = state.recovery_fingerprint().is_some() && !state.recovery_confirmed();
    found.extend(is_unconfirmed.then(findings::recovery_key_unconfirmed));
    found
}

fn server_certificate(member: &str, shown: &ClientCertificate, now: Timestamp) -> Option<Finding> {
    let (from, until) = (Timestamp(shown.not_before_ms), Timestamp(shown.not_after_ms));
    Some(match () {
        () if shown.is_placeholder() => findings::server_certificate_missing(member),
        () if until <= now => findings::server_certificate_expired(member, until),
        () if from.since(now) > Timestamp::FUTURE_LIMIT => findings::server_certificate_not_yet_valid(member, from),
        () if is_late(from.0, until.0, now) => findings::server_certificate_expiring(member, days_left(until.0, now)),
        () => return None,
    })
}
