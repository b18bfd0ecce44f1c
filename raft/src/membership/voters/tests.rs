//! What the loop decides, and that it ends what a dead leader began.

use openraft::EntryPayload;
use state_machine::{ApplyContext, JoinToken, Revision, Settings};

use super::*;
use crate::{
    health::{ClusterHealth, HealthReport, MemberHealth},
    interface::{
        options::{Options, StartMode},
        status::ReplicationProgress,
    },
    member::cluster::Cluster,
};

/// Members 1..=`voters` vote, the next ones listen; 1 leads. `silent` were not heard from.
fn group(voters: u64, learners: u64, role: MemberRole, silent: &[u64]) -> (State, RaftStatus) {
    let all = 1..=voters + learners;
    let mut state = State::default();
    let mut apply =
        |id, command| state.apply(ApplyContext { at: Timestamp(1), revision: Revision(id) }, command).unwrap();
    let named = |id: u64| Member {
        id: MemberId(id),
        name: format!("hs{id}"),
        feature_level: state_machine::FEATURE_LEVEL,
        ..Member::default()
    };
    let (settings, secrets) = (Settings::default(), vec![]);
    apply(1, Command::Found { cluster_id: "c".into(), member: named(1), settings, secrets });
    for id in all.clone().skip(1) {
        let token = JoinToken {
            id: format!("t{id}"),
            secret_sha256: [0; 32],
            name: String::new(),
            role: if id > voters { role } else { MemberRole::Voter },
            created_at: Timestamp(1),
            expires_at: Timestamp(2),
            used_by: None,
            ..JoinToken::default()
        };
        apply(id, Command::CreateJoinToken { token });
        apply(id, Command::AdmitMember { token: format!("t{id}"), member: named(id), replaces: String::new() });
    }
    let progress = |id: u64| ReplicationProgress {
        matched: Some(100),
        lag: 0,
        last_contact: (!silent.contains(&id)).then_some(Duration::from_millis(10)),
    };
    let status = RaftStatus {
        me: MemberId(1),
        role: Role::Leader,
        voters: (1..=voters).map(MemberId).collect(),
        learners: (voters + 1..=voters + learners).map(MemberId).collect(),
        members: all.skip(1).map(|id| (MemberId(id), progress(id))).collect(),
        ..RaftStatus::default()
    };
    (state, status)
}

fn members(state: &State, status: &RaftStatus) -> Availability {
    let report = Some(HealthReport::default());
    let own = MemberHealth { last_contact: Some(Duration::ZERO), report, ..MemberHealth::default() };
    let seen = |it: &ReplicationProgress| MemberHealth {
        matched: it.matched,
        lag: it.lag,
        last_contact: it.last_contact,
        ..own.clone()
    };
    let members = status.members.iter().map(|(id, progress)| (*id, seen(progress))).chain([(status.me, own.clone())]);
    let view = ClusterHealth { by: Some(status.me), members: members.collect(), ..ClusterHealth::default() };
    view.availability(state, &status.voters, Duration::ZERO)
}

fn promoted(voters: u64, learners: u64, silent: &[u64]) -> Vec<u64> {
    let (state, status) = group(voters, learners, MemberRole::Voter, silent);
    match promote(&state, &status, &members(&state, &status), |_| true) {
        Some(MembershipStep::Promote(members)) => members.into_iter().collect(),
        None => vec![],
        other => panic!("{other:?}"),
    }
}

#[test]
fn number_of_voters_stays_odd() {
    assert_eq!(promoted(1, 1, &[]), [2]);
    assert_eq!(promoted(1, 2, &[]), [2, 3]);
    assert_eq!(promoted(2, 1, &[]), [3]);
    assert_eq!(promoted(3, 1, &[]), [0; 0], "a warm standby");
    assert_eq!(promoted(3, 2, &[]), [4, 5]);
    assert_eq!(promoted(7, 2, &[]), [0; 0], "enough");
    assert_eq!(promoted(2, 1, &[2]), [3], "two of three are healthy then");
    let (state, status) = group(1, 1, MemberRole::Learner, &[]);
    assert_eq!(promote(&state, &status, &members(&state, &status), |_| true), None, "a learner for good");
    let (state, status) = group(1, 1, MemberRole::Voter, &[]);
    assert_eq!(promote(&state, &status, &members(&state, &status), |_| false), None, "not caught up");
}

#[test]
fn voter_is_removed_only_with_a_healthy_majority() {
    let me = MemberId(1);
    let (mut state, status) = group(3, 0, MemberRole::Voter, &[]);
    assert_eq!(demote(me, &state, &status, &members(&state, &status)), None);
    let listen = |state: &mut State, id| {
        let command = Command::SetMemberRole { id: MemberId(id), role: MemberRole::Learner, insist: false };
        state.apply(ApplyContext { at: Timestamp(1), revision: Revision(9) }, command).unwrap();
    };
    listen(&mut state, 2);
    assert_eq!(demote(me, &state, &status, &members(&state, &status)), Some(MembershipStep::Demote(MemberId(2))));
    let (_, silent) = group(3, 0, MemberRole::Voter, &[3]);
    assert_eq!(demote(me, &state, &silent, &members(&state, &silent)), None, "one of two would be left");
    listen(&mut state, 1);
    assert_eq!(
        demote(me, &state, &status, &members(&state, &status)),
        Some(MembershipStep::HandOver),
        "a leader does not demote itself"
    );
}

#[test]
fn leadership_goes_to_a_suitable_voter() {
    let me = MemberId(1);
    let (mut state, status) = group(3, 0, MemberRole::Voter, &[3]);
    let mut drain = |id, draining| {
        let command = Command::SetMemberDraining { id: MemberId(id), draining };
        state.apply(ApplyContext { at: Timestamp(1), revision: Revision(9) }, command).unwrap();
        hand_over_when_draining(me, &state, &members(&state, &status))
    };
    assert_eq!(drain(1, true), Some(MembershipStep::HandOver));
    assert_eq!(drain(2, true), None, "the other one is drained too, the third is silent");
    assert_eq!(drain(1, false), None);
}

#[test]
fn member_that_never_started_is_removed() {
    let (state, _) = group(1, 1, MemberRole::Voter, &[]);
    let late = Timestamp(1).after(COME_UP_WITHIN);
    assert_eq!(remove_never_started(&state, Timestamp(late.0 - 1)), None);
    // The founder of this test never came up either.
    assert_eq!(remove_never_started(&state, late), Some(MembershipStep::RemoveNeverStarted(MemberId(1))));
}

#[test]
fn learner_is_promoted_after_being_stable() {
    let (mut history, fresh) = (ReconcileHistory::default(), Duration::from_secs(1));
    let (state, mut status) = group(1, 1, MemberRole::Voter, &[]);
    let start = Instant::now();
    remember_ready(&mut history, &status, &members(&state, &status), start);
    remember_ready(&mut history, &status, &members(&state, &status), start + fresh);
    assert_eq!(history.ready_since.get(&MemberId(2)), Some(&start));
    status.members.get_mut(&MemberId(2)).unwrap().lag = state_machine::availability::CAUGHT_UP_LAG + 1;
    remember_ready(&mut history, &status, &members(&state, &status), start + fresh);
    assert!(history.ready_since.is_empty());
}

/// Members over the loopback, in one process.
async fn member(name: &str, folder: &std::path::Path, start: StartMode) -> Cluster {
    let options = Options::for_tests(name, &folder.join(name), start);
    Cluster::start(options, &world::real::world()).await.unwrap()
}

async fn joined(name: &str, folder: &std::path::Path, at: &Cluster, role: MemberRole) -> Cluster {
    let token = at.create_join_token(Duration::from_secs(60), name, role, "test").await.unwrap();
    let address = at.latest().member(at.me()).unwrap().peer_address.clone();
    member(name, folder, StartMode::Join { address: vec![address], token, replaces: String::new() }).await
}

async fn until(member: &Cluster, fits: impl FnMut(&RaftStatus) -> bool) {
    let mut statuses = member.watch_status();
    timeout(Duration::from_secs(60), statuses.wait_for(fits)).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_completes_a_membership_change() {
    let folder = tempfile::tempdir().unwrap();
    let founding = StartMode::FoundIfEmpty { settings: Box::default(), secrets: vec![] };
    let one = member("hs1", folder.path(), founding).await;
    let two = joined("hs2", folder.path(), &one, MemberRole::Voter).await;
    let three = joined("hs3", folder.path(), &one, MemberRole::Voter).await;
    until(&one, |status| status.voters.len() == 3 && !status.joint).await;
    // Stays a learner, so that nothing but the broken change wants it to vote.
    let four = joined("hs4", folder.path(), &one, MemberRole::Learner).await;
    until(&one, |status| status.learners == [four.me()]).await;
    one.transfer_leader(Some(one.me())).await.unwrap();
    until(&one, |status| status.leader == Some(one.me())).await;

    // The first half of a change, and then the leader is gone.
    let old: BTreeSet<u64> = [&one, &two, &three].map(|member| member.me().0).into();
    let new: BTreeSet<u64> = [&two, &three, &four].map(|member| member.me().0).into();
    let raft_nodes: BTreeMap<u64, RaftNode> = {
        let metrics = one.core.replica.raft.metrics().borrow_watched().clone();
        metrics.membership_config.membership().nodes().map(|(id, node)| (*id, node.clone())).collect()
    };
    let joint = Membership::new(vec![old, new.clone()], raft_nodes).unwrap();
    one.core
        .replica
        .raft
        .call(|raft| async move { raft.append_membership(joint, EntryPayload::Blank, []).await })
        .await
        .unwrap();
    until(&two, |status| status.joint).await;
    drop(one);

    for member in [&two, &three, &four] {
        until(member, |status| !status.joint && status.voters.iter().map(|id| id.0).eq(new.iter().copied())).await;
    }
}
