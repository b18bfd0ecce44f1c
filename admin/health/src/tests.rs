mod history;

use std::time::Duration;

use api::cluster::{Cause, ClusterVerdict};
use raft::{
    ClientCertificate, ClusterHealth, DialFailure, DialStep, HealthReport, LinkHealth, MemberHealth, Quorum,
    StoppedCopy,
};
use state_machine::{findings::FindingKind, *};

use crate::{RaftView, status};

/// hs3. The ID of a member is the log index of its admission.
const VICTIM: MemberId = MemberId(5);
const START: Timestamp = Timestamp(1_800_000_000_000);

fn apply(state: &mut State, at: Timestamp, command: Command) {
    state.apply(ApplyContext { at, revision: Revision(state.revision().0 + 1) }, command).unwrap();
}

/// Three healthy members, as their leader hs1 sees them.
fn cluster() -> (State, RaftView) {
    let mut state = State::default();
    let member = |id: u64, name: &str| Member {
        id: MemberId(id),
        name: name.into(),
        feature_level: FEATURE_LEVEL,
        ..Member::default()
    };
    let settings = Settings::default();
    apply(
        &mut state,
        START,
        Command::Found { cluster_id: "c".into(), member: member(1, "hs1"), settings, secrets: vec![] },
    );
    for name in ["hs2", "hs3"] {
        let token =
            JoinToken { id: name.into(), expires_at: START.after(Duration::from_secs(60)), ..JoinToken::default() };
        apply(&mut state, START, Command::CreateJoinToken { token });
        apply(
            &mut state,
            START,
            Command::AdmitMember { token: name.into(), member: member(0, name), replaces: String::new() },
        );
    }
    let (ids, link) =
        ([1, 3, VICTIM.0], LinkHealth { round_trip_us: Some(70_000), bits_per_second: None, silent_ms: 100 });
    let seen = ids.map(|id| {
        let others = || ids.into_iter().filter(move |other| *other != id);
        let links = others().map(|other| (other, link)).collect();
        let report = HealthReport { term: 3, reaches: others().collect(), links, ..HealthReport::default() };
        (MemberId(id), MemberHealth { report: Some(report), last_contact: Some(Duration::ZERO), ..Default::default() })
    });
    let (me, leading_for) = (MemberId(1), Duration::from_secs(7));
    let view = RaftView {
        me,
        leader: Some(me),
        quorum: Quorum::Available,
        term: 3,
        voters: ids.map(MemberId).into(),
        links: [(MemberId(3), link), (VICTIM, link)].into(),
        seen: ClusterHealth { by: Some(me), members: seen.into(), leading_for, ..ClusterHealth::default() },
        now: START,
        ..RaftView::default()
    };
    (state, view)
}

/// The causes that hs1 reports after `change`.
fn causes(change: impl FnOnce(&mut RaftView)) -> Vec<(Cause, Option<String>)> {
    let (state, mut view) = cluster();
    change(&mut view);
    let status = status(&state, &view);
    assert_eq!(status.verdict == ClusterVerdict::Healthy, status.findings.is_empty());
    assert!(status.findings.iter().map(|finding| &finding.text).eq(&status.reasons));
    status.findings.into_iter().map(|finding| (finding.cause, finding.member)).collect()
}

fn of_victim(cause: Cause) -> (Cause, Option<String>) {
    (cause, Some("hs3".into()))
}

fn victim(view: &mut RaftView) -> &mut MemberHealth {
    view.seen.members.get_mut(&VICTIM).unwrap()
}

fn report(view: &mut RaftView) -> &mut HealthReport {
    victim(view).report.as_mut().unwrap()
}

fn fail_connections_to_victim(view: &mut RaftView, step: DialStep) {
    victim(view).last_contact = Some(Duration::from_secs(9));
    view.seen
        .members
        .values_mut()
        .filter_map(|it| it.report.as_mut()?.links.get_mut(&VICTIM.0))
        .for_each(|link| link.silent_ms = 9_000);
    view.links.values_mut().skip(1).for_each(|link| link.silent_ms = 9_000);
    view.own_report.dial_failures.insert(VICTIM.0, DialFailure { step, ..DialFailure::default() });
}

fn stop_victim(view: &mut RaftView, step: DialStep) {
    *victim(view) = MemberHealth::default();
    fail_connections_to_victim(view, step);
}

#[test]
fn healthy_needs_a_report_of_the_current_term() {
    assert_eq!(causes(|_| ()), []);
    assert_eq!(causes(|view| report(view).term = 2), [(Cause::MissingReport, None)]);
    assert_eq!(causes(|view| victim(view).report = None), [(Cause::MissingReport, None)]);
}

#[test]
fn a_running_member_has_time_to_answer_a_new_leader() {
    let elect = |view: &mut RaftView, secs_ago| {
        victim(view).last_contact = None;
        view.seen.leading_for = Duration::from_secs(secs_ago);
    };
    assert_eq!(causes(|view| elect(view, 1)), [(Cause::MissingReport, None)]);
    assert_eq!(causes(|view| elect(view, 6)), [of_victim(Cause::CutOffFromLeader)]);
    let stopped = causes(|view| {
        stop_victim(view, DialStep::Tcp);
        elect(view, 1);
    });
    assert_eq!(stopped, [of_victim(Cause::Unreachable)]);
}

#[test]
fn the_step_at_which_connections_fail_is_the_cause() {
    for (step, cause) in [
        (DialStep::Dns, Cause::Dns),
        (DialStep::Tcp, Cause::Unreachable),
        (DialStep::Tls, Cause::Tls),
        (DialStep::Response, Cause::ProcessHangs),
    ] {
        assert_eq!(causes(|view| stop_victim(view, step)), [of_victim(cause)]);
        let without_quorum = causes(|view| {
            stop_victim(view, step);
            view.quorum = Quorum::LeaderAlone;
        });
        assert_eq!(without_quorum[..2], [(Cause::NoQuorum, None), of_victim(cause)]);
    }
}

#[test]
fn a_closed_peer_port_is_reported_once_with_its_direction() {
    assert_eq!(causes(|view| fail_connections_to_victim(view, DialStep::Tcp)), [of_victim(Cause::PeerPortInbound)]);
    let outbound = causes(|view| report(view).links.values_mut().for_each(|link| link.silent_ms = 9_000));
    assert_eq!(outbound, [of_victim(Cause::PeerPortOutbound)]);
}

#[test]
fn a_cause_replaces_its_symptoms_but_not_another_cause() {
    let copy = causes(|view| {
        stop_victim(view, DialStep::Tcp);
        view.own_report.copies.insert(VICTIM.0, StoppedCopy::default());
    });
    assert_eq!(copy, [of_victim(Cause::OldCopy)]);
    let two = causes(|view| {
        victim(view).stalled = true;
        report(view).disk_failure = Some("hangs".into());
        report(view).clock_ahead_ms = Some(-60_000);
    });
    assert_eq!(two, [of_victim(Cause::Disk), of_victim(Cause::Clock)]);
}

#[test]
fn an_expired_certificate_degrades_the_cluster() {
    let expired = ClientCertificate { source: "files".into(), not_after_ms: START.0, ..ClientCertificate::default() };
    assert_eq!(causes(|view| report(view).client_certificate = Some(expired)), [of_victim(Cause::Tls)]);
}

#[test]
fn what_several_members_report_is_one_finding() {
    let (state, mut view) = cluster();
    view.own_report.findings = vec![findings::derp_map_failing("timed out")];
    report(&mut view).findings = vec![findings::derp_map_failing("timed out"), findings::member_crashing("hs3", 4, 1)];
    let status = status(&state, &view);
    assert_eq!(status.summary.outages[0], "fetching derp.urls is failing on hs1, hs3: timed out");
    assert_eq!((status.verdict, &*status.findings[0].code), (ClusterVerdict::Degraded, "member_crashing"));
}

#[test]
fn every_declared_cause_is_one_of_the_api() {
    for kind in FindingKind::all().filter(|kind| !matches!(kind.cause, "" | "other")) {
        let finding = Finding { code: kind.code.into(), ..Finding::default() };
        assert_ne!(api::cluster::Finding::from(&finding).cause, Cause::Other, "{}", kind.code);
    }
}
