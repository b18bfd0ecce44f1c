use api::cluster::ClusterVerdict;
use raft::{LinkHealth, Quorum};
use state_machine::{Command, FEATURE_LEVEL, JoinToken, Member};

use super::*;
use crate::{
    backend::Backend,
    cluster::view::{MemberContact, status},
    fake_cluster::FakeCluster,
};

/// hs3. The ID of a member is the log index of its admission.
const VICTIM: MemberId = MemberId(5);

fn admit(cluster: &FakeCluster, name: &str) -> MemberId {
    let expires_at = cluster.latest().now().after(Duration::from_secs(60));
    let token = JoinToken { id: format!("token{name}"), expires_at, ..JoinToken::default() };
    cluster.apply(Command::CreateJoinToken { token: token.clone() }).unwrap();
    let member = Member {
        name: name.into(),
        peer_address: format!("{name}:7443"),
        feature_level: FEATURE_LEVEL,
        ..Member::default()
    };
    cluster.apply(Command::AdmitMember { token: token.id, member, replaces: String::new() }).unwrap();
    MemberId(cluster.latest().revision().0)
}

/// The causes that hs1, the leader of three healthy members, reports after `change`.
fn causes(change: impl FnOnce(&mut RaftView)) -> Vec<(Cause, Option<String>)> {
    let cluster = FakeCluster::new();
    let ids = [MemberId(1), admit(&cluster, "hs2"), admit(&cluster, "hs3")];
    assert_eq!(ids[2], VICTIM);
    let link = LinkHealth { round_trip_us: Some(70_000), bits_per_second: None, silent_ms: 100 };
    *cluster.contacts.lock().unwrap() = Vec::from(ids.map(|id| {
        let others = || ids.into_iter().filter(move |other| *other != id);
        let report = HealthReport { term: 3, reaches: others().map(|it| it.0).collect(), ..HealthReport::default() };
        let links = others().map(|other| (other, link)).collect();
        (id, MemberContact { report: Some(report), silent_for: Some(Duration::ZERO), links, ..Default::default() })
    }));
    let mut view = cluster.raft_view();
    change(&mut view);
    let status = status(&cluster.latest(), &view);
    assert_eq!(status.verdict == ClusterVerdict::Healthy, status.findings.is_empty());
    assert!(status.findings.iter().map(|finding| &finding.text).eq(&status.reasons));
    status.findings.into_iter().map(|finding| (finding.cause, finding.member)).collect()
}

fn of_victim(cause: Cause) -> (Cause, Option<String>) {
    (cause, Some("hs3".into()))
}

fn victim(view: &mut RaftView) -> &mut MemberContact {
    view.contacts.get_mut(&VICTIM).unwrap()
}

fn report(view: &mut RaftView) -> &mut HealthReport {
    victim(view).report.as_mut().unwrap()
}

fn fail_connections_to_victim(view: &mut RaftView, step: DialStep) {
    victim(view).silent_for = Some(Duration::from_secs(9));
    view.contacts.values_mut().filter_map(|it| it.links.get_mut(&VICTIM)).for_each(|link| link.silent_ms = 9_000);
    view.own_report.dial_failures.insert(VICTIM.0, DialFailure { step, ..DialFailure::default() });
}

fn stop_victim(view: &mut RaftView, step: DialStep) {
    *victim(view) = MemberContact::default();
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
        victim(view).silent_for = None;
        view.leading_for = Duration::from_secs(secs_ago);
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
    let outbound = causes(|view| victim(view).links.values_mut().for_each(|link| link.silent_ms = 9_000));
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
