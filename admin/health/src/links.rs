//! The links between members, as far as one member knows them now.

use std::time::Duration;

use api::cluster::{LinkState, MemberLink};
use raft::LinkHealth;
use state_machine::{MemberId, MemberState, State, availability::SILENT_AFTER};

use crate::view::{REACHED, RaftView};

/// One for each pair of active members.
pub(crate) fn links(state: &State, raft_view: &RaftView) -> Vec<MemberLink> {
    let members: Vec<_> = state.members().values().filter(|member| member.state == MemberState::Active).collect();
    let mut links = Vec::new();
    for (place, one) in members.iter().enumerate() {
        for other in &members[place + 1..] {
            let (state, round_trip_us) = judge(raft_view, one.id, other.id);
            links.push(MemberLink { members: [one.name.clone(), other.name.clone()], state, round_trip_us });
        }
    }
    links
}

/// Both ends probe a link, and the worse result counts: a firewall may block connections in one direction only.
fn judge(raft_view: &RaftView, one: MemberId, other: MemberId) -> (LinkState, Option<u64>) {
    let probes: Vec<&LinkHealth> =
        [probe(raft_view, one, other), probe(raft_view, other, one)].into_iter().flatten().collect();
    let silence = probes.iter().map(|probe| Duration::from_millis(probe.silent_ms)).max();
    match (silence, probes.iter().filter_map(|probe| probe.round_trip_us).max()) {
        (Some(silence), _) if silence > SILENT_AFTER => (LinkState::Broken, None),
        (Some(silence), Some(round_trip)) if silence <= REACHED => (LinkState::Up, Some(round_trip)),
        _ => (LinkState::Unknown, None),
    }
}

/// What others measure arrives through the leader, so without one only this member's own probes are current.
fn probe(raft_view: &RaftView, from: MemberId, to: MemberId) -> Option<&LinkHealth> {
    if from == raft_view.me {
        return raft_view.links.get(&to);
    }
    raft_view.link(from, to).filter(|_| raft_view.seen.is_fresh())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The view of member 1, given probes as from, to and milliseconds of silence.
    fn view(probes: &[(u64, u64, u64)]) -> RaftView {
        let mut view = RaftView { me: MemberId(1), ..RaftView::default() };
        view.seen.by = Some(MemberId(1));
        for &(from, to, silent_ms) in probes {
            let link = LinkHealth { round_trip_us: Some(from * 100), silent_ms, ..LinkHealth::default() };
            match from {
                1 => view.links.insert(MemberId(to), link),
                _ => view
                    .seen
                    .members
                    .entry(MemberId(from))
                    .or_default()
                    .report
                    .get_or_insert_default()
                    .links
                    .insert(to, link),
            };
        }
        view
    }

    #[test]
    fn the_worse_direction_decides() {
        for (probes, expected) in [
            (vec![(2, 3, 100), (3, 2, 100)], (LinkState::Up, Some(300))),
            (vec![(2, 3, 100)], (LinkState::Up, Some(200))),
            (vec![(2, 3, 100), (3, 2, 3_000)], (LinkState::Unknown, None)),
            (vec![(2, 3, 100), (3, 2, 6_000)], (LinkState::Broken, None)),
            (vec![(1, 2, 100), (1, 3, 100)], (LinkState::Unknown, None)),
        ] {
            assert_eq!(judge(&view(&probes), MemberId(2), MemberId(3)), expected, "{probes:?}");
        }
    }

    #[test]
    fn an_outdated_view_leaves_only_own_probes() {
        let probes = [(1, 2, 6_000), (1, 3, 100), (2, 1, 100), (2, 3, 100), (3, 2, 100)];
        let mut view = view(&probes);
        view.seen.age = Duration::from_secs(6);
        let states = [(1, 2), (1, 3), (2, 3)].map(|(one, other)| judge(&view, MemberId(one), MemberId(other)).0);
        assert_eq!(states, [LinkState::Broken, LinkState::Up, LinkState::Unknown]);
    }
}
