//! The members, as the API shows them.

use std::{collections::BTreeMap, time::Duration};

use api::cluster::{BackupStatus, MemberInfo};
use raft::{MemberHealth, backup::BackupHealth};
use state_machine::{Member, MemberId, MemberRole, MemberState, State, Timestamp, availability::SILENT_AFTER};

use crate::view::{RaftView, name_of};

/// In the order in which they came, without the removed ones unless `removed_too`.
pub(crate) fn rows(state: &State, view: &RaftView, removed_too: bool) -> Vec<MemberInfo> {
    let mut streams = BTreeMap::<MemberId, u64>::new();
    for session in state.presences().values().filter_map(|presence| presence.session) {
        *streams.entry(session.member).or_default() += 1;
    }
    let availability = view.availability(state);
    let shown = state.members().values().filter(|member| removed_too || member.state == MemberState::Active);
    let row = |member: &Member| MemberInfo {
        nodes: streams.get(&member.id).copied().unwrap_or_default(),
        stores_entries: view.seen.is_fresh().then(|| availability.stores_entries(member.id)),
        can_lead: view.seen.is_fresh().then(|| availability.fitness(member.id).can_lead),
        may_be_away: view.seen.is_fresh().then(|| availability.may_be_away(member.id).is_ok()),
        ..row(state, view, member)
    };
    shown.map(|member| row(member)).collect()
}

fn row(state: &State, view: &RaftView, member: &Member) -> MemberInfo {
    let (id, contact, report) = (member.id, view.contact(member.id), view.last_report_of(member.id));
    let is_leader = view.working_leader() == Some(id);
    let link = view.links.get(&id).filter(|link| Duration::from_millis(link.silent_ms) <= SILENT_AFTER);
    let (disk, backup) =
        (report.and_then(|it| it.disk_space), report.and_then(|it| it.backup.clone()).map(backup_status));
    MemberInfo {
        id: id.0,
        name: member.name.clone(),
        peer_address: member.peer_address.clone(),
        client_url: member.client_url.clone(),
        version: member.version.clone(),
        incarnation: member.incarnation,
        role: role(view, member).into(),
        state: member_state(view, member).into(),
        draining: member.draining,
        cut_off_from: cut_off_from(view, member).into_iter().map(|other| name_of(state, other)).collect(),
        reached_by: reached_by(state, view, id),
        stalled: contact.is_some_and(|it| it.stalled) && view.seen.is_fresh(),
        round_trip_us: link.and_then(|link| link.round_trip_us),
        bits_per_second: link.and_then(|link| link.bits_per_second),
        client_port_closed: report.and_then(|it| it.client_port_closed.clone()),
        same_state: view.has_same_state(id),
        disk_full: disk.is_some_and(|disk| disk.short),
        disk_free_bytes: disk.map(|disk| disk.free),
        scrubbed_at: report.map(|it| Timestamp(it.scrubbed_ms)).filter(|at| at.0 > 0),
        backup_at: backup.as_ref().map(|backup| backup.archived_at),
        backup,
        me: view.me == id,
        lag: if is_leader { Some(0) } else { contact.map(MemberHealth::missing_entries) },
        per_second: contact.and_then(|it| it.per_second),
        eta_secs: contact.and_then(eta_secs),
        last_contact_ms: view.silent_for(id).filter(|_| !is_leader).map(|silence| silence.as_millis() as u64),
        clock_ahead_ms: contact.and_then(|it| it.clock_ahead_ms),
        certificate_ends: report.map(|it| Timestamp(it.certificate_ends_ms)).filter(|at| at.0 > 0),
        append_p99_us: report.and_then(|it| it.append_p99_us),
        addresses: member.addresses.clone(),
        region_id: member.region_id,
        joined_at: Some(member.joined_at),
        ..MemberInfo::default()
    }
}

fn backup_status(report: BackupHealth) -> BackupStatus {
    BackupStatus {
        place: report.place,
        acting: report.acting,
        archived_at: Timestamp(report.archived_at_ms),
        full_at: Timestamp(report.full_at_ms),
        index: report.index,
        behind_ms: report.behind_ms,
        verified_at: Timestamp(report.verified_at_ms),
        error: report.error,
        trial_error: report.trial_error,
        prune_error: report.prune_error,
    }
}

/// For a member that the leader does not hear: those that do.
pub(crate) fn reached_by(state: &State, view: &RaftView, id: MemberId) -> Vec<String> {
    let is_unheard = !view.is_heard(id) && view.seen.is_fresh();
    view.followers_that_reach(id).filter(|_| is_unheard).map(|other| name_of(state, other)).collect()
}

fn eta_secs(contact: &MemberHealth) -> Option<u64> {
    let (lag, rate) = (contact.missing_entries(), contact.per_second.filter(|rate| *rate > 0)?);
    (lag > 0).then(|| lag.div_ceil(rate))
}

/// For a voter, or a learner that shall vote: the running voters with which it has no path both ways.
pub(crate) fn cut_off_from(view: &RaftView, member: &Member) -> Vec<MemberId> {
    let id = member.id;
    let reaches = |from: MemberId, to: MemberId| view.last_report_of(from).is_some_and(|it| it.reaches.contains(&to.0));
    let is_cut_off = |voter: &MemberId| match view.voters.contains(&id) {
        true => view.is_heard(id) && view.silence(id, *voter).max(view.silence(*voter, id)) > Some(SILENT_AFTER),
        false => {
            member.role == MemberRole::Voter
                && view.learners.contains(&id)
                && !(reaches(id, *voter) && reaches(*voter, id))
        }
    };
    view.voters
        .iter()
        .copied()
        .filter(|voter| view.seen.is_fresh() && view.is_heard(*voter))
        .filter(is_cut_off)
        .collect()
}

fn role(view: &RaftView, member: &Member) -> &'static str {
    match member.state {
        MemberState::Removed => "removed",
        _ if view.voters.contains(&member.id) => "voter",
        _ if view.learners.contains(&member.id) => "learner",
        _ => "none",
    }
}

fn member_state(view: &RaftView, member: &Member) -> &'static str {
    match member.id {
        _ if member.state == MemberState::Removed => "removed",
        id if view.working_leader() == Some(id) => "leader",
        id if view.me == id => "follower",
        id if view.is_unreachable(id) => "unreachable",
        id if view.seen.is_fresh() && view.silent_for(id).is_some_and(|it| it <= SILENT_AFTER) => "follower",
        _ => "unknown",
    }
}
