//! Which part of a member has failed, from what it and the others report, and what to do about it.

use std::{collections::BTreeSet, time::Duration};

use api::cluster::{Cause, Finding, MemberInfo};
use raft::{DialFailure, DialStep, HealthReport, PublicPort, StoppedCopy};
use state_machine::{MemberId, State, codes};

use super::view::{REACHED, RaftView, SILENT, name_of};

/// A lag above this many entries causes a warning.
const LAG: u64 = 1000;

pub(super) fn of_cluster(cause: Cause, text: String) -> Finding {
    Finding { cause, member: None, text }
}

fn of_member(name: &str, (cause, text): (Cause, String)) -> Finding {
    Finding { cause, member: Some(name.to_owned()), text }
}

/// Why a cluster that has a quorum is not healthy, in the order of the members.
pub(super) fn findings(state: &State, view: &RaftView, members: &[MemberInfo]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for member in members.iter().filter(|member| member.role != "removed") {
        let case = Case { state, view, member, id: MemberId(member.id), name: &member.name };
        let cause = case.storage().or_else(|| case.network()).or_else(|| case.symptom());
        let causes = cause.into_iter().chain(case.clock()).chain(case.public_ports());
        findings.extend(causes.map(|cause| of_member(&member.name, cause)));
    }
    if state.is_ahead_of(view.now) {
        let text = format!(
            "cluster time is {}, which is {} s ahead of the clocks, so keys have expired early and nothing else \
             expires; if the clocks are right, run: hsraft clock reset",
            state.now(),
            state.now().since(view.now).as_secs()
        );
        findings.push(of_cluster(Cause::ClusterTimeAhead, text));
    }
    if findings.is_empty() {
        findings.extend(missing_evidence(state, view));
    }
    findings
}

/// "Healthy" needs a report of the current term from every member, and its answer to the current leader.
pub(super) fn missing_evidence(state: &State, view: &RaftView) -> Option<Finding> {
    let has_view = view.seen_by == view.leader && view.seen_ago <= SILENT;
    let has_reported = |id| has_view && view.knows_term(id) && !view.awaits_first_answer(id);
    let unknown = state.active_members().filter(|member| member.id != view.me && !has_reported(member.id));
    let names: Vec<&str> = unknown.map(|member| member.name.as_str()).collect();
    (!names.is_empty()).then(|| {
        let names = names.join(", ");
        let text = format!("there is no current health report from {names}; if this persists, run hsraft status there");
        of_cluster(Cause::MissingReport, text)
    })
}

/// What a member without a quorum knows by itself.
pub(super) fn own_findings(state: &State, view: &RaftView) -> Vec<Finding> {
    let (own, me) = (&view.own_report, name_of(state, view.me));
    let disk = own.disk_failure.as_ref().map(|failure| of_member(&me, disk_failure(&me, failure)));
    let dials = own.dial_failures.iter().map(|(to, failure)| {
        let name = name_of(state, MemberId(*to));
        let text = format!("this member cannot connect to {name}: {failure}");
        of_member(&name, (cause_of(Some(failure), Cause::Unreachable), text))
    });
    let moved = "if the members' addresses have changed, update the DNS records of the server's name, or run: hsraft \
                 member connect HOST:PORT";
    let is_unanswered = own.dial_failures.values().any(|failure| failure.step != DialStep::Response);
    disk.into_iter().chain(dials).chain(is_unanswered.then(|| of_cluster(Cause::Other, moved.to_owned()))).collect()
}

/// `otherwise`: the cause if the name was resolved and no certificate was refused.
fn cause_of(failure: Option<&DialFailure>, otherwise: Cause) -> Cause {
    match failure.map(|failure| failure.step) {
        Some(DialStep::Dns) => Cause::Dns,
        Some(DialStep::Tls) => Cause::Tls,
        Some(DialStep::Response) if otherwise == Cause::Unreachable => Cause::ProcessHangs,
        _ => otherwise,
    }
}

/// Faults that the cluster has worked around.
pub(super) fn warnings(state: &State, view: &RaftView) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for (id, report) in view.reports() {
        let name = name_of(state, id);
        for (of, copy) in report.copies.iter().filter(|(_, copy)| copy.is_duplicate) {
            warnings.insert(format!(
                "a copy of {} was started on {} and has stopped itself; the member is unaffected; on that host, run: \
                 hsraft data set-aside",
                name_of(state, MemberId(*of)),
                copy.host
            ));
        }
        if report.is_rehearsal {
            warnings.insert(
                "this cluster is a rehearsal: it writes no backups, sends no webhooks and renews no certificates; to \
                 make it the tailnet's cluster, run: hsraft recover plan"
                    .to_owned(),
            );
        }
        for (to, detour) in &report.detours {
            let (to, address, failure) = (name_of(state, MemberId(*to)), &detour.address, &detour.failure);
            warnings.insert(format!("{to} is reached at {address}, because its advertised address fails: {failure}"));
        }
        if let Some((old, member)) = report.outdated_address.as_ref().zip(state.member(id)) {
            warnings.insert(format!(
                "the address of {name} has changed from {old} to {}; update its DNS record, and \
                 cluster.peer_advertise_addr if that is set",
                member.peer_address
            ));
        }
        if let Some(backup) = &report.backup
            && let Some(at) = backup.dated_ahead_ms.map(state_machine::Timestamp)
        {
            warnings.insert(format!(
                "a backup in {} is dated {at}, so a clock was wrong; it does not count as recent, and newer backups \
                 will displace it",
                backup.place
            ));
        }
    }
    warnings
}

fn disk_failure(name: &str, failure: &str) -> (Cause, String) {
    (
        Cause::Disk,
        format!(
            "the disk of {name} {failure}, so it does not count toward the quorum; check the volume of its data \
             directory"
        ),
    )
}

struct Case<'a> {
    state: &'a State,
    view: &'a RaftView,
    member: &'a MemberInfo,
    id: MemberId,
    name: &'a str,
}

impl Case<'_> {
    fn report(&self) -> Option<&HealthReport> {
        self.view.report_of(self.id)
    }

    fn is_unreachable(&self) -> bool {
        self.member.state == "unreachable"
    }

    /// These come first: a member whose disk hangs also stops answering heartbeats.
    fn storage(&self) -> Option<(Cause, String)> {
        let name = self.name;
        let is_old = |copy: &&StoppedCopy| !copy.is_duplicate && self.is_unreachable();
        if self.view.reports().any(|(_, report)| report.copies.get(&self.id.0).filter(is_old).is_some()) {
            return Some((
                Cause::OldCopy,
                format!(
                    "{name} was started from an old copy of its data directory, and has stopped itself; replace it: \
                     run hsraft token create --name {name}, then on its machine: hsraft data set-aside, hsraft join \
                     … --replace {name}; without a quorum, stop the other members and run: hsraft recover plan"
                ),
            ));
        }
        let failure = self.report()?.disk_failure.as_ref().filter(|_| !self.member.disk_full)?;
        Some(disk_failure(name, failure))
    }

    /// The error with which another member fails to connect to it; this member's own, if it has one.
    fn last_error(&self) -> Option<&DialFailure> {
        self.view.reports().find_map(|(_, report)| report.dial_failures.get(&self.id.0))
    }

    fn network(&self) -> Option<(Cause, String)> {
        let (name, member) = (self.name, self.member);
        let last_error =
            |failure: Option<&DialFailure>| failure.map(|it| format!(" (last error: {it})")).unwrap_or_default();
        let own_error = self.report().and_then(|report| report.dial_failures.values().next());
        let advice = |failure: Option<&DialFailure>, direction: &str| match failure.map(|failure| failure.step) {
            Some(DialStep::Dns) => "check the DNS record and the resolver".to_owned(),
            Some(DialStep::Tls) => "check its clock, and that this address still belongs to the member".to_owned(),
            _ => format!("open the peer port (TCP) {direction} in its firewall or security group"),
        };
        let error = last_error(self.last_error());
        Some(match one_way(self.view, self.id) {
            Some(Closed::Inbound) => (
                cause_of(self.last_error(), Cause::PeerPortInbound),
                format!(
                    "{name} is running, but no member can connect to it{error}; {}",
                    advice(self.last_error(), "inbound")
                ),
            ),
            Some(Closed::Outbound) => (
                cause_of(own_error, Cause::PeerPortOutbound),
                format!(
                    "{name} is running, but cannot connect to any member{}; {}",
                    last_error(own_error),
                    advice(own_error, "outbound")
                ),
            ),
            None if !self.is_unreachable() => return None,
            None if !member.reached_by.is_empty() => (
                Cause::CutOffFromLeader,
                format!(
                    "{name} is running but cut off from the leader (it is reachable from {}): check the network \
                     between it and the leader{error}",
                    member.reached_by.join(", ")
                ),
            ),
            None => {
                let silence = match member.last_contact_ms {
                    Some(silence) => format!("unreachable for {} s", silence / 1000),
                    None => "unreachable since the current leader was elected".to_owned(),
                };
                let next = match self.last_error().map(|failure| failure.step) {
                    Some(DialStep::Response) => "its process may hang; restart it".to_owned(),
                    Some(DialStep::Dns | DialStep::Tls) => advice(self.last_error(), ""),
                    _ => "start it, or check its network".to_owned(),
                };
                (
                    cause_of(self.last_error(), Cause::Unreachable),
                    format!(
                        "{name} has been {silence}: {next}{error}; if the machine is permanently lost, run hsraft \
                         token create --name {name}, then on the new machine: hsraft join … --replace {name}"
                    ),
                )
            }
        })
    }

    fn symptom(&self) -> Option<(Cause, String)> {
        let (name, member) = (self.name, self.member);
        // A port that is closed at the other end is reported there.
        let is_to_blame = |other: &String| {
            self.state.active_members().any(|it| it.name == *other && one_way(self.view, it.id).is_some())
        };
        let stale_secs = self.report().and_then(|report| report.stale_ms).map(|millis| millis / 1000);
        Some(match member.role.as_str() {
            _ if member.disk_full => (
                Cause::DiskFull,
                format!(
                    "the disk of {name} is almost full ({} MiB free): it accepts no writes and cannot be the leader; \
                     free or add space for its data directory, and it will resume automatically [{}]",
                    member.disk_free_bytes.unwrap_or_default() >> 20,
                    codes::NO_SPACE
                ),
            ),
            _ if member.same_state == Some(false) => (
                Cause::DifferentState,
                format!(
                    "{name} has a different state than the other members, so its memory, disk or binary is faulty; \
                     stop it and replace it: run hsraft token create --name {name}, then on its machine: hsraft data \
                     set-aside, hsraft join … --replace {name}"
                ),
            ),
            "learner" if !member.cut_off_from.is_empty() => (
                Cause::BrokenLink,
                format!(
                    "{name} cannot vote yet: it and {} cannot reach each other; open the peer port (TCP) in both \
                     directions",
                    member.cut_off_from.join(", ")
                ),
            ),
            _ if member.stalled => (
                Cause::Stalled,
                format!(
                    "{name} responds but is not storing log entries, so it does not count toward the quorum: check \
                     its disk and network"
                ),
            ),
            _ if !member.cut_off_from.iter().all(is_to_blame) => (
                Cause::BrokenLink,
                format!(
                    "{name} cannot reach {}, so the cluster may lose its quorum if the leader fails; open the peer \
                     port (TCP) in both directions",
                    member.cut_off_from.join(", ")
                ),
            ),
            _ if member.draining => {
                (Cause::Drained, format!("{name} is drained; after the maintenance, run: hsraft undrain {name}"))
            }
            "voter" if stale_secs.is_some() => (
                Cause::Stale,
                format!(
                    "{name} has been behind the other members for {} s, so its clients use them instead: check its \
                     disk, network and load",
                    stale_secs.unwrap_or_default()
                ),
            ),
            _ if member.has_shut_clients_out() => (
                Cause::ClientPortClosed,
                format!(
                    "the client port of {name} is closed ({}): clients use other members; the port reopens \
                     automatically once the cause is fixed",
                    member.client_port_closed.as_deref().unwrap_or_default()
                ),
            ),
            "none" => (Cause::NotConnected, format!("{name} was admitted but has not connected yet: check its log")),
            "learner" if member.lag.is_some_and(|lag| lag > LAG) => (
                Cause::Lagging,
                format!("{name} is still catching up: {} entries left", member.lag.unwrap_or_default()),
            ),
            _ if member.lag.is_some_and(|lag| lag > LAG) => (
                Cause::Lagging,
                format!("{name} lags by {} entries: check its disk and network", member.lag.unwrap_or_default()),
            ),
            _ => return None,
        })
    }

    fn clock(&self) -> Option<(Cause, String)> {
        let ahead = self.report()?.clock_ahead_ms.filter(|ahead| ahead.unsigned_abs() > raft::CLOCK_SKEW_LIMIT_MS)?;
        Some((
            Cause::Clock,
            format!(
                "the clock of {} is {} s {} the majority, whose time it uses instead; check its time synchronization \
                 (NTP)",
                self.name,
                (ahead.unsigned_abs() + 500) / 1000,
                if ahead > 0 { "ahead of" } else { "behind" }
            ),
        ))
    }

    fn public_ports(&self) -> Option<(Cause, String)> {
        let failures = &self.view.contacts.get(&self.id).filter(|_| !self.is_unreachable())?.port_failures;
        let (port, error) = failures.first_key_value()?;
        let is_withdrawn = self.state.member(self.id).is_some_and(|member| member.relay_down);
        Some((
            Cause::PublicPortBlocked,
            format!(
                "no other member can connect to the {} of {} any more (last error: {error}){}; open that port (TCP) \
                 inbound in its firewall or security group",
                if *port == PublicPort::Client { "client port" } else { "relay port" },
                self.name,
                if is_withdrawn { ", so its relay was removed from the DERP map" } else { "" },
            ),
        ))
    }
}

/// The direction in which a member's connections fail.
enum Closed {
    Inbound,
    Outbound,
}

/// Whether all of a member's connections fail in one direction, while some work in the other.
fn one_way(view: &RaftView, id: MemberId) -> Option<Closed> {
    let others = || view.contacts.keys().copied().filter(|other| *other != id);
    let inbound: Duration = others().filter_map(|other| view.silence(other, id)).min()?;
    let outbound: Duration = others().filter_map(|other| view.silence(id, other)).min()?;
    // The last report of a member that has stopped is dropped after `SILENT`, and one that has just started has no answer.
    let fails = |silence: Duration| silence > SILENT + REACHED;
    let connects = view.report_of(id).is_some_and(|report| !report.reaches.is_empty());
    match () {
        () if fails(inbound) && outbound <= REACHED && connects => Some(Closed::Inbound),
        () if fails(outbound) && inbound <= REACHED => Some(Closed::Outbound),
        () => None,
    }
}

#[cfg(test)]
mod tests;
