//! Which part of the cluster has failed, from what the members report.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use raft::{DialFailure, DialStep, HealthReport, PublicPort, Quorum, StoppedCopy};
use state_machine::{
    Finding, Member, MemberId, State,
    availability::{FAULTY_LAG, SILENT_AFTER},
    findings,
};

use crate::{
    members::{cut_off_from, reached_by},
    view::{REACHED, RaftView, flag, name_of, optional},
};

/// Why a write at this member is refused.
pub fn write_failures(state: &State, view: &RaftView) -> Vec<Finding> {
    let mut waiting = BTreeMap::new();
    for (id, entry) in view.reports().filter_map(|(id, report)| Some((id, report.failed_entry.as_ref()?))) {
        waiting.entry(entry.index).or_insert((entry, BTreeSet::new())).1.insert(name_of(state, id));
    }
    let entries = waiting.into_values().map(|(entry, names)| {
        findings::entry_failed(entry.index, &entry.command, &entry.by, Vec::from_iter(names).join(", "))
    });
    if !view.quorum.can_commit() {
        return [no_quorum(state, view)].into_iter().chain(entries).collect();
    }
    let is_full = |leader| view.report_of(leader).and_then(|report| report.disk_space).is_some_and(|disk| disk.short);
    let is_stuck = |leader: &MemberId| is_full(*leader) && view.availability(state).better_leader(*leader).is_none();
    let full = view.leader.filter(is_stuck).map(|_| findings::no_writable_member());
    entries.chain(view.halted.as_ref().map(findings::states_differ)).chain(full).collect()
}

/// This member cannot tell members that are down from those it is cut off from, so it advises replacing none.
fn no_quorum(state: &State, view: &RaftView) -> Finding {
    let (voters, quorum) = (view.voters.len(), view.voters.len() / 2 + 1);
    let leader = optional(view.leader.map(|id| name_of(state, id)));
    let answers =
        |id: &&MemberId| view.links.get(id).is_some_and(|link| Duration::from_millis(link.silent_ms) <= REACHED);
    match view.quorum {
        Quorum::Stalled => findings::quorum_stalled(quorum, voters, leader),
        _ if 1 + view.voters.iter().filter(answers).count() < quorum => findings::no_quorum(quorum, voters),
        Quorum::LeaderUnreachable => findings::leader_unreachable(quorum, voters, leader),
        _ => findings::no_leader(quorum, voters),
    }
}

/// The faults of a cluster that has a quorum, in the order of the members.
pub(crate) fn of_members(state: &State, view: &RaftView) -> Vec<Finding> {
    let mut found = Vec::from_iter((view.quorum == Quorum::Slow).then(findings::slow_transfer));
    for member in state.active_members() {
        let case = Case { state, view, member, id: member.id, name: &member.name };
        let cause = case.storage().or_else(|| case.network()).or_else(|| case.symptom());
        found.extend(cause.into_iter().chain(case.clock()).chain(case.public_ports()));
    }
    if state.is_ahead_of(view.now) {
        found.push(findings::cluster_time_ahead(state.now(), state.now().since(view.now).as_secs()));
    }
    found
}

/// "Healthy" needs a report of the current term from every member, and its answer to the current leader.
pub(crate) fn missing_evidence(state: &State, view: &RaftView) -> Option<Finding> {
    let has_view = view.seen.by == view.leader && view.seen.age <= SILENT_AFTER;
    let has_reported = |id| has_view && view.knows_term(id) && !view.awaits_first_answer(id);
    let unknown = state.active_members().filter(|member| member.id != view.me && !has_reported(member.id));
    let names: Vec<&str> = unknown.map(|member| member.name.as_str()).collect();
    (!names.is_empty()).then(|| findings::missing_report(names.join(", ")))
}

/// What a member without a quorum knows by itself.
pub(crate) fn own(state: &State, view: &RaftView) -> Vec<Finding> {
    let own = &view.own_report;
    let disk = own.disk_failure.as_ref().map(|failure| findings::disk_failed(name_of(state, view.me), failure));
    let dials = own.dial_failures.iter().map(|(to, failure)| {
        let name = name_of(state, MemberId(*to));
        failed_step(&name, Some(failure), true).unwrap_or_else(|| findings::cannot_connect(&name, failure))
    });
    let is_unanswered = own.dial_failures.values().any(|failure| failure.step != DialStep::Response);
    disk.into_iter().chain(dials).chain(is_unanswered.then(findings::addresses_may_have_changed)).collect()
}

/// None if nothing more is known than that connections fail.
fn failed_step(name: &str, failure: Option<&DialFailure>, is_silent: bool) -> Option<Finding> {
    let failure = failure?;
    match failure.step {
        DialStep::Dns => Some(findings::member_dns(name, failure)),
        DialStep::Tls => Some(findings::member_tls(name, failure)),
        DialStep::Response if is_silent => Some(findings::process_hangs(name, failure)),
        _ => None,
    }
}

struct Case<'a> {
    state: &'a State,
    view: &'a RaftView,
    member: &'a Member,
    id: MemberId,
    name: &'a str,
}

impl Case<'_> {
    fn report(&self) -> Option<&HealthReport> {
        self.view.report_of(self.id)
    }

    /// These come first: a member whose disk hangs also stops answering heartbeats.
    fn storage(&self) -> Option<Finding> {
        let is_old = |copy: &StoppedCopy| !copy.is_duplicate && self.view.is_unreachable(self.id);
        if self.view.reports().any(|(_, report)| report.copies.get(&self.id.0).is_some_and(is_old)) {
            return Some(findings::old_copy(self.name));
        }
        let report = self.report().filter(|report| !report.disk_space.is_some_and(|disk| disk.short))?;
        Some(findings::disk_failed(self.name, report.disk_failure.as_ref()?))
    }

    fn network(&self) -> Option<Finding> {
        // This member's own error, if it has one.
        let error = self.view.reports().find_map(|(_, report)| report.dial_failures.get(&self.id.0));
        let own_error = self.report().and_then(|report| report.dial_failures.values().next());
        let (name, others) = (self.name, reached_by(self.state, self.view, self.id));
        Some(match one_way(self.view, self.id) {
            Some(Closed::Inbound) => {
                failed_step(name, error, false).unwrap_or_else(|| findings::peer_port_inbound(name, optional(error)))
            }
            Some(Closed::Outbound) => failed_step(name, own_error, false)
                .unwrap_or_else(|| findings::peer_port_outbound(name, optional(own_error))),
            None if !self.view.is_unreachable(self.id) => return None,
            None if !others.is_empty() => findings::cut_off_from_leader(name, others.join(", "), optional(error)),
            None => failed_step(name, error, true).unwrap_or_else(|| {
                let seconds = self.view.silent_for(self.id).map(|silence| silence.as_secs());
                findings::member_unreachable(name, optional(seconds), optional(error))
            }),
        })
    }

    fn symptom(&self) -> Option<Finding> {
        let (name, view, contact) = (self.name, self.view, self.view.contact(self.id));
        let (is_voter, is_learner) = (view.voters.contains(&self.id), view.learners.contains(&self.id));
        let cut_off = cut_off_from(view, self.member);
        let others = Vec::from_iter(cut_off.iter().map(|other| name_of(self.state, *other))).join(", ");
        let disk = self.report().and_then(|report| report.disk_space).unwrap_or_default();
        let stale_ms = self.report().and_then(|report| report.stale_ms);
        let closed = self.report().and_then(|report| report.client_port_closed.as_deref()).unwrap_or_default();
        let lag = contact.map_or(0, raft::MemberHealth::missing_entries);
        Some(match () {
            () if disk.short => findings::disk_full(name, disk.free >> 20),
            () if view.has_same_state(self.id) == Some(false) => findings::different_state(name),
            () if is_learner && !cut_off.is_empty() => findings::learner_cut_off(name, others),
            () if view.seen.is_fresh() && contact.is_some_and(|it| it.stalled) => findings::member_stalled(name),
            // A port that is closed at the other end is reported there.
            () if cut_off.iter().any(|other| one_way(view, *other).is_none()) => findings::broken_link(name, others),
            () if self.member.draining => findings::member_drained(name),
            () if is_voter && stale_ms.is_some() => findings::member_stale(name, stale_ms? / 1000),
            () if !closed.is_empty() => findings::client_port_closed(name, closed),
            () if !is_voter && !is_learner => findings::not_connected(name),
            () if lag > FAULTY_LAG && is_learner => findings::learner_catching_up(name, lag),
            () if lag > FAULTY_LAG => findings::member_lagging(name, lag),
            () => return None,
        })
    }

    fn clock(&self) -> Option<Finding> {
        let ahead = self.report()?.clock_ahead_ms.filter(|ahead| ahead.unsigned_abs() > raft::CLOCK_SKEW_LIMIT_MS)?;
        Some(findings::clock_wrong(self.name, (ahead.unsigned_abs() + 500) / 1000, flag(ahead > 0)))
    }

    fn public_ports(&self) -> Option<Finding> {
        let ports = [(PublicPort::Client, "client port"), (PublicPort::Relay, "relay port")].into_iter();
        let mut ports = ports.filter(|_| !self.view.is_unreachable(self.id));
        let (port, error) =
            ports.find_map(|(port, name)| Some((name, self.view.seen.public_port(self.id, port)?.err()?)))?;
        Some(findings::public_port_blocked(self.name, port, error, flag(self.member.relay_down)))
    }
}

/// The direction in which a member's connections fail.
enum Closed {
    Inbound,
    Outbound,
}

/// Whether all of a member's connections fail in one direction, while some work in the other.
fn one_way(view: &RaftView, id: MemberId) -> Option<Closed> {
    let others = || view.seen.members.keys().copied().filter(|other| *other != id);
    let inbound: Duration = others().filter_map(|other| view.silence(other, id)).min()?;
    let outbound: Duration = others().filter_map(|other| view.silence(id, other)).min()?;
    // The last report of a member that has stopped is dropped after `SILENT_AFTER`, and one that has just started has no answer.
    let fails = |silence: Duration| silence > SILENT_AFTER + REACHED;
    let connects = view.report_of(id).is_some_and(|report| !report.reaches.is_empty());
    match () {
        () if fails(inbound) && outbound <= REACHED && connects => Some(Closed::Inbound),
        () if fails(outbound) && inbound <= REACHED => Some(Closed::Outbound),
        () => None,
    }
}
