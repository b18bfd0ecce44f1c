//! The main property of maps: the first frame plus all deltas gives the same map as a new full frame.

mod common;

use std::{collections::BTreeMap, sync::Arc};

use common::{Tailnet, difference, naive};
use netmap::{Atlas, ClientMap, Delta, FramePart, delta, full_map, full_map_frame, may_concern};
use state_machine::{Command, NodeId};

/// One client's stream.
struct Session {
    known: Atlas,
    mirror: ClientMap,
}

fn first(atlas: &Atlas, viewer: NodeId, tailnet: &Tailnet) -> ClientMap {
    let frame = full_map(atlas, viewer, &tailnet.moment()).expect("the viewer is there");
    let mut mirror = ClientMap::default();
    mirror.apply(&frame).unwrap_or_else(|wrong| panic!("{wrong}\n{}", String::from_utf8_lossy(&frame)));
    mirror
}

fn catch_up(sessions: &mut BTreeMap<NodeId, Session>, viewer: NodeId, latest: &Atlas, tailnet: &Tailnet) {
    let Some(session) = sessions.get_mut(&viewer) else { return };
    let delta = delta(&session.known, latest, viewer, &tailnet.moment());
    assert!(delta == Delta::Nothing || may_concern(&session.known, latest, viewer), "{viewer} would not be woken");
    match delta {
        Delta::Nothing => {}
        Delta::Frame(frame) => {
            let frame = frame.to_json();
            let text = || String::from_utf8_lossy(&frame).into_owned();
            session.mirror.apply(&frame).unwrap_or_else(|wrong| panic!("viewer {viewer}: {wrong}\n{}", text()));
            assert!(!text().contains("\"Peers\":"), "a delta replaces no list");
        }
        Delta::NodeDeleted => {
            assert!(tailnet.state.node(viewer).is_none());
            sessions.remove(&viewer);
            return;
        }
    }
    sessions.get_mut(&viewer).expect("still there").known = latest.clone();
}

/// Returns the maps that were compared, as text.
fn live(seed: u64, steps: usize) -> String {
    let mut compared = String::new();
    let mut tailnet = Tailnet::new(seed);
    tailnet.hides_ipv4 = true;
    let mut atlas = Atlas::draw(&tailnet.latest());
    let mut sessions: BTreeMap<NodeId, Session> = BTreeMap::new();
    for step in 0..steps {
        tailnet.live();
        if tailnet.roll(3) == 0 {
            continue;
        }
        // From scratch, as a member does when a comparison fails.
        atlas = if tailnet.roll(16) == 0 { Atlas::draw(&tailnet.latest()) } else { atlas.redraw(&tailnet.latest()) };
        for viewer in sessions.keys().copied().collect::<Vec<_>>() {
            // Slow clients skip atlases.
            if tailnet.roll(3) > 0 {
                catch_up(&mut sessions, viewer, &atlas, &tailnet);
            }
        }
        if let Some(viewer) = tailnet.some_node()
            && sessions.len() < 6
        {
            sessions.insert(viewer, Session { known: atlas.clone(), mirror: first(&atlas, viewer, &tailnet) });
        }
        if step % 20 == 0 || step + 1 == steps {
            for viewer in sessions.keys().copied().collect::<Vec<_>>() {
                catch_up(&mut sessions, viewer, &atlas, &tailnet);
            }
            let fresh = Atlas::draw(&tailnet.latest());
            for (viewer, session) in &sessions {
                let moment = tailnet.moment();
                assert!(full_map(&atlas, *viewer, &moment) == full_map(&fresh, *viewer, &moment), "redraw is draw");
                let expected = naive::picture(&tailnet.state, *viewer);
                let now = naive::translated(first(&atlas, *viewer, &tailnet).picture());
                let policy = tailnet.state.policy().map(|version| &*version.text).unwrap_or_default();
                assert_eq!(
                    difference(&now, &expected),
                    None,
                    "full map: seed {seed} step {step} viewer {viewer}\n{policy}"
                );
                let received = naive::translated(session.mirror.picture());
                assert_eq!(difference(&received, &expected), None, "seed {seed} step {step} viewer {viewer}");
                compared += &expected.to_string();
            }
        }
    }
    assert!(tailnet.state.nodes().len() > 1, "seed {seed} was too dull");
    compared
}

#[test]
fn first_map_and_deltas_make_the_last_map() {
    let dns =
        ["nextdns.io/aa11", "nextdns.io/cc33?device_ip", "\"wiki.", "\"git.corp.example", "/dns-query", "http://[fd7a"];
    let services = ["service-host", "services/queue", "DisplayName\":\"A \\\"shop", "\"PrimaryRoutes\":[\"100."];
    let messages = ["a device posture", "all ports", "not defined", "Only tagged"];
    let mut missing = Vec::from_iter(dns.into_iter().chain(services).chain(messages));
    test_support::check_seeds(16, |seed| {
        let compared = live(seed, 250);
        missing.retain(|part| !compared.contains(part));
        missing.is_empty()
    });
    assert!(missing.is_empty(), "no map had {missing:?}");
}

#[test]
fn large_maps_share_chunks_and_follow_every_change() {
    let mut tailnet = Tailnet::new(2);
    let mut nodes = Vec::new();
    let keys = ["ann", "bob", "eve"].map(|name| {
        let user = tailnet.user(name);
        tailnet.key(Some(user), &[], false)
    });
    for number in 0..420 {
        nodes.push(tailnet.join(&keys[number % 3], &format!("n{number}")));
    }
    let text = r#"{"acls": [{"action": "accept", "src": ["bob@"], "dst": ["ann@:22"]}]}"#;
    tailnet.must(Command::SetPolicy { text: text.into(), author: "test".into() });
    let mut atlas = Atlas::draw(&tailnet.latest());
    let chunks = |atlas: &Atlas, viewer, tailnet: &Tailnet| -> Vec<_> {
        let frame = full_map_frame(atlas, viewer, &tailnet.moment()).unwrap();
        let shared = |part: &FramePart| if let FramePart::Shared(chunk) = part { Some(chunk.clone()) } else { None };
        frame.parts().iter().filter_map(shared).collect()
    };
    let before = chunks(&atlas, nodes[0], &tailnet);
    tailnet.presence(nodes[199], 1, true);
    atlas = atlas.redraw(&tailnet.latest());
    let after = chunks(&atlas, nodes[3], &tailnet);
    let kept: Vec<bool> = before.iter().zip(&after).map(|(old, new)| Arc::ptr_eq(old, new)).collect();
    assert_eq!(kept, [true, true, true, false, true, true], "DNS, the sources of the rule, and four ranges of peers");

    for step in 0..150 {
        let fresh = Atlas::draw(&tailnet.latest());
        for viewer in [nodes[0], nodes[127], nodes[419]].into_iter().filter(|id| tailnet.state.node(*id).is_some()) {
            assert!(
                full_map(&atlas, viewer, &tailnet.moment()) == full_map(&fresh, viewer, &tailnet.moment()),
                "step {step}"
            );
            if step % 50 == 0 {
                let map = naive::translated(first(&atlas, viewer, &tailnet).picture());
                assert_eq!(difference(&map, &naive::picture(&tailnet.state, viewer)), None, "step {step}");
            }
        }
        tailnet.live();
        atlas = atlas.redraw(&tailnet.latest());
    }
}

/// The users ann and bob with so many nodes, by turns; bob's may reach ann's.
fn two_users(count: usize) -> (Tailnet, [String; 2], Vec<NodeId>) {
    let mut tailnet = Tailnet::new(2);
    let keys = ["ann", "bob"].map(|name| {
        let user = tailnet.user(name);
        tailnet.key(Some(user), &[], false)
    });
    let nodes = (0..count).map(|number| tailnet.join(&keys[number % 2], &format!("n{number}"))).collect();
    allow_port(&mut tailnet, Some(22));
    (tailnet, keys, nodes)
}

fn allow_port(tailnet: &mut Tailnet, port: Option<u16>) {
    let rule = port.map(|port| format!(r#"{{"action": "accept", "src": ["bob@"], "dst": ["ann@:{port}"]}}"#));
    let text = format!(r#"{{"acls": [{}]}}"#, rule.unwrap_or_default());
    tailnet.must(Command::SetPolicy { text: text.into(), author: "test".into() });
}

#[test]
fn a_delta_has_only_the_changed_pieces_of_a_long_filter() {
    let (mut tailnet, keys, nodes) = two_users(1800);
    let (viewer, mut atlas) = (nodes[0], Atlas::draw(&tailnet.latest()));
    let mut mirror = first(&atlas, viewer, &tailnet);
    let pieces = mirror.filters().len() - 1;
    assert!(pieces >= 3, "{pieces}");
    // The filters that the next delta sets, and those that it removes.
    let mut changed = |tailnet: &Tailnet| {
        let latest = atlas.redraw(&tailnet.latest());
        let Delta::Frame(frame) = delta(&atlas, &latest, viewer, &tailnet.moment()) else { panic!("no delta") };
        let frame = frame.to_json();
        mirror.apply(&frame).unwrap();
        atlas = latest;
        let expected = naive::picture(&tailnet.state, viewer);
        assert_eq!(difference(&naive::translated(mirror.picture()), &expected), None);
        let filters = serde_json::from_slice::<ts_control_serde::MapResponse>(&frame).unwrap().packet_filters;
        let removed = filters.values().filter(|rules| rules.is_none()).count();
        (filters.len() - removed, removed)
    };
    tailnet.must(Command::DeleteNode { node: nodes[901] });
    assert_eq!(changed(&tailnet), (1, 0));
    tailnet.join(&keys[1], "new");
    assert_eq!(changed(&tailnet), (1, 0));
    // The first source names its piece.
    tailnet.must(Command::DeleteNode { node: nodes[1] });
    assert_eq!(changed(&tailnet), (1, 1));
    allow_port(&mut tailnet, Some(443));
    assert_eq!(changed(&tailnet), (pieces, 0));
    allow_port(&mut tailnet, None);
    assert_eq!(changed(&tailnet), (0, pieces));
}

#[test]
fn a_viewer_among_many_changed_nodes_shares_most_of_its_delta() {
    let mut tailnet = Tailnet::new(2);
    let user = tailnet.user("ann");
    let key = tailnet.key(Some(user), &[], false);
    let nodes = Vec::from_iter((0..513).map(|number| tailnet.join(&key, &format!("n{number}"))));
    let known = Atlas::draw(&tailnet.latest());
    for node in &nodes {
        tailnet.presence(*node, 1, true);
    }
    let latest = known.redraw(&tailnet.latest());
    for viewer in [0, 127, 128, 512].map(|at| nodes[at]) {
        let Delta::Frame(frame) = delta(&known, &latest, viewer, &tailnet.moment()) else { panic!("no frame") };
        let own = frame.parts().iter().map(|part| if let FramePart::Own(json) = part { json.len() } else { 0 });
        assert!(own.sum::<usize>() < frame.to_json().len() / 3);
        let mut mirror = first(&known, viewer, &tailnet);
        mirror.apply(&frame.to_json()).unwrap();
        assert_eq!(difference(&naive::translated(mirror.picture()), &naive::picture(&tailnet.state, viewer)), None);
    }
}

#[test]
fn distant_ranges_are_sent_as_blocks() {
    let (mut tailnet, _, nodes) = two_users(1400);
    let peer_chunks = |atlas: &Atlas, viewer, tailnet: &Tailnet| -> Vec<_> {
        let frame = full_map_frame(atlas, viewer, &tailnet.moment()).unwrap();
        let shared = |part: &FramePart| if let FramePart::Shared(chunk) = part { Some(chunk.clone()) } else { None };
        let chunks: Vec<_> = frame.parts().iter().filter_map(shared).collect();
        chunks[chunks.len() - 6..].to_vec()
    };
    let atlas = Atlas::draw(&tailnet.latest());
    let before = peer_chunks(&atlas, nodes[0], &tailnet);
    tailnet.presence(nodes[701], 1, true);
    let atlas = atlas.redraw(&tailnet.latest());
    let after = peer_chunks(&atlas, nodes[2], &tailnet);
    let kept: Vec<bool> = before.iter().zip(&after).map(|(old, new)| Arc::ptr_eq(old, new)).collect();
    assert_eq!(kept, [true, true, true, true, false, true], "four ranges and two blocks");
    for viewer in [nodes[0], nodes[511], nodes[1399]] {
        let map = naive::translated(first(&atlas, viewer, &tailnet).picture());
        assert_eq!(difference(&map, &naive::picture(&tailnet.state, viewer)), None);
    }
}

#[test]
fn a_change_concerns_only_those_who_see_it() {
    let (mut tailnet, _, nodes) = two_users(4);
    let known = Atlas::draw(&tailnet.latest());
    let concerned = |tailnet: &Tailnet| {
        let latest = known.redraw(&tailnet.latest());
        nodes.iter().map(|node| may_concern(&known, &latest, *node)).collect::<Vec<_>>()
    };
    tailnet.user("eve");
    assert_eq!(concerned(&tailnet), [false; 4]);
    tailnet.report(nodes[0], |report| report.endpoints = Some(vec![common::endpoint(1, 5)]));
    assert_eq!(concerned(&tailnet), [false, true, false, true]);
}
