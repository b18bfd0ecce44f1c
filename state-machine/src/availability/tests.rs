//! The guards against a model of their own: a cluster writes if a running voter accepts writes, and a majority of the
//! voters stores its entries.

use sha2::{Digest, Sha256};

use super::*;

fn healthy(voters: u64) -> Availability {
    let member = |id| MemberCondition {
        id: MemberId(id),
        name: format!("hs{id}"),
        is_voter: true,
        silent_for: Some(Duration::ZERO),
        lag: Some(0),
        ..MemberCondition::default()
    };
    Availability { members: (1..=voters).map(member).collect(), election_timeout: Duration::from_millis(300) }
}

/// Three to seven voters with random faults, and perhaps a learner.
fn cluster(seed: u64) -> Availability {
    let mut bytes = (0_u64..).flat_map(|block| Sha256::digest(format!("{seed} {block}")).to_vec());
    let mut below = move |limit: u8| bytes.next().unwrap() % limit;
    let (voters, rarely) = (3 + u64::from(below(5)), 4 + below(16));
    let mut all = healthy(voters + u64::from(below(2)));
    for member in &mut all.members {
        member.is_voter = member.id.0 <= voters;
        if below(rarely) == 0 {
            member.silent_for = [None, Some(3), Some(60)][usize::from(below(3))].map(Duration::from_secs);
        }
        member.lag = if below(rarely) == 0 { Some(500) } else { Some(below(3).into()) };
        [member.refuses_entries, member.is_stale, member.is_leaving] = [(); 3].map(|()| below(rarely * 2) == 0);
        [member.refuses_writes, member.is_drained] = [(); 2].map(|()| below(rarely.min(6)) == 0);
        let others = (1..=voters).map(MemberId).filter(|other| *other != member.id);
        member.cut_off_from = others.filter(|_| below(rarely * 2) == 0).collect();
    }
    all
}

/// The voters that would commit writes as the leader, if members that are silent at all have in fact failed.
fn working_leaders(voters: &[&MemberCondition], stopped: &[MemberId]) -> Vec<MemberId> {
    let works = |it: &&&MemberCondition| {
        it.silent_for == Some(Duration::ZERO) && !it.refuses_entries && !stopped.contains(&it.id)
    };
    let commits = |leader: &&&MemberCondition| {
        let is_cut =
            |it: &&&MemberCondition| it.cut_off_from.contains(&leader.id) || leader.cut_off_from.contains(&it.id);
        !leader.refuses_writes && voters.iter().filter(works).filter(|it| !is_cut(it)).count() * 2 > voters.len()
    };
    voters.iter().filter(works).filter(commits).map(|leader| leader.id).collect()
}

#[test]
fn no_accepted_operation_loses_the_quorum() {
    let mut answers = BTreeSet::new();
    for seed in test_support::seeds(5_000) {
        let all = cluster(seed);
        let voters = Vec::from_iter(all.voters());
        for id in voters.iter().map(|member| member.id) {
            let (away, restart, leave) =
                (all.may_be_away(id).is_ok(), all.may_restart(id).is_ok(), all.may_leave(id).is_ok());
            answers.extend([(0, away), (1, restart), (2, leave)]);
            // Drained members may be stopped at the same moment.
            let stopped = Vec::from_iter(voters.iter().filter(|it| it.id == id || it.is_drained).map(|it| it.id));
            assert!(!away || !working_leaders(&voters, &stopped).is_empty(), "seed {seed}: {id} is away");
            assert!(away || !restart, "seed {seed}: {id} restarts");
            let rest = Vec::from_iter(voters.iter().copied().filter(|it| it.id != id));
            assert!(!leave || !working_leaders(&rest, &[]).is_empty(), "seed {seed}: {id} leaves");
        }
    }
    assert_eq!(answers.len(), 6, "each operation was both accepted and refused");
}

#[test]
fn some_member_leads_whenever_one_can_and_then_keeps_leading() {
    let mut handovers = 0;
    for seed in test_support::seeds(5_000) {
        let mut all = cluster(seed);
        // What a leader knows once every member has either answered or failed.
        for member in &mut all.members {
            member.silent_for = member.silent_for.filter(Duration::is_zero);
        }
        let voters = Vec::from_iter(all.voters());
        let mut able = working_leaders(&voters, &[]);
        able.retain(|id| !all.get(*id).unwrap().is_stale);
        for first in voters.iter().filter(|member| member.silent_for.is_some()) {
            let leader = all.better_leader(first.id).inspect(|_| handovers += 1).unwrap_or(first.id);
            assert!(able.is_empty() || able.contains(&leader), "seed {seed}: {leader} leads, but only {able:?} can");
            assert_eq!(all.better_leader(leader), None, "seed {seed}: leadership moves on from {leader}");
        }
    }
    assert!(handovers > 1_000, "{handovers}");
}

#[test]
fn tolerance_is_that_of_the_worst_failures() {
    for (voters, down, cuts, expected) in [
        (1, 0, vec![], 0),
        (3, 0, vec![], 1),
        (2, 0, vec![], 0),
        (3, 2, vec![], 0),
        // Without the first, the other two are no majority.
        (3, 0, vec![(2, 3)], 0),
        (5, 0, vec![], 2),
        (5, 0, vec![(1, 2)], 2),
        (5, 0, vec![(1, 2), (1, 3)], 1),
        (5, 1, vec![], 1),
    ] {
        let mut all = healthy(voters);
        all.members[..down].iter_mut().for_each(|member| member.silent_for = None);
        cuts.iter().for_each(|(one, other)| _ = all.members[one - 1].cut_off_from.insert(MemberId(*other)));
        assert_eq!(all.failures_tolerated(), expected, "{voters} voters, {down} down, cut {cuts:?}");
    }
}

#[test]
fn a_drained_member_leads_if_only_it_can_write() {
    let mut all = healthy(3);
    (all.members[0].refuses_writes, all.members[1].refuses_writes, all.members[2].is_drained) = (true, true, true);
    assert_eq!([1, 3].map(|leader| all.better_leader(MemberId(leader))), [Some(MemberId(3)), None]);
    assert_eq!(all.failures_tolerated(), 0);
}

#[test]
fn an_obstacle_names_the_member_or_the_link() {
    let mut all = healthy(3);
    all.members[1].cut_off_from.insert(MemberId(3));
    assert_eq!(all.may_restart(MemberId(1)).unwrap_err().to_string(), "hs2 and hs3 cannot reach each other");
    assert_eq!(all.may_restart(MemberId(2)), Ok(()));
    (all.members[1].refuses_entries, all.members[1].refuses_writes) = (true, true);
    assert_eq!(all.may_leave(MemberId(3)), Err(Obstacle::DiskFull("hs2".into())));
    assert_eq!(all.may_leave(MemberId(2)), Ok(()));
}
