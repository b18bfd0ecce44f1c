//! For random tailnets and policies, an export to Headscale allows a subset of what the cluster allows.

use std::collections::BTreeSet;

use headscale::{
    access::Direction,
    plan::{self, HeadscalePolicy, ImportOptions},
};
use ipnet::IpNet;
use state_machine::{Command, State};
use test_support::check_seeds;

use super::{
    agreement::paths,
    clients::{Clients, is_tailnet},
    generator::{Generator, LOCAL_USERS, SERVICES},
    tailnet::Tailnet,
};

const SEEDS: u64 = 150;

/// The database, read into a new cluster. The import's model of Headscale must find the same access there.
fn exported(state: &State, story: &str) -> (State, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("db.sqlite");
    let notes = headscale::write::file(&path, &api::transfer::ExportedTailnet::of(state), state.now()).unwrap();
    let database = headscale::read::file(&path).unwrap();
    let text = database.policy.clone().unwrap();
    let options = ImportOptions { policy: HeadscalePolicy::Database, now: state.now(), ..ImportOptions::default() };
    let plan = plan::plan(database, &options).unwrap_or_else(|problem| panic!("{problem}\n{story}\n{text}"));
    assert!(plan.access.compared, "{:?}\n{story}\n{text}", plan.access.warnings);
    let only_there = plan.access.changes.iter().filter(|change| change.direction == Direction::Narrower);
    let only_there: Vec<_> = only_there
        .filter(|change| !change.destinations.iter().all(|it| is_subnet_through_exit_node(state, it)))
        .collect();
    assert!(only_there.is_empty(), "{only_there:?}\n{story}\n{text}");
    let mut tailnet = Tailnet::new();
    let nodes: Vec<_> = plan.converted.rows.nodes.iter().map(|node| node.id).collect();
    tailnet.must(Command::Import { batch: plan.converted.rows });
    tailnet.must(Command::SetPolicy { text: text.into(), author: "test".into() });
    nodes.into_iter().for_each(|node| tailnet.connect(node));
    (tailnet.state, notes)
}

/// A rule for a public subnet is kept for its router, and Headscale applies it at exit nodes as well.
fn is_subnet_through_exit_node(state: &State, destination: &str) -> bool {
    let Some((Ok(prefix), router)) = destination.split_once(" via ").map(|(it, router)| (it.parse::<IpNet>(), router))
    else {
        return false;
    };
    let routes = || state.nodes().values().flat_map(|node| node.approved_routes.iter().map(move |route| (node, route)));
    routes().any(|(node, route)| node.given_name == router && policy::is_exit_route(route))
        && routes().any(|(_, route)| !policy::is_exit_route(route) && route.contains(&prefix))
}

#[test]
fn an_export_never_widens_access() {
    let (mut reasons, mut kept) = (BTreeSet::<&str>::new(), 0);
    let expected = ["a device posture", "has no services", "app connector", "cannot grant", "a recording", "restricts"];
    check_seeds(SEEDS, |seed| {
        let mut generator = Generator::new(seed);
        let (mut tailnet, policy) = (generator.tailnet(), generator.policy());
        tailnet.set_policy(&policy);
        let story = format!("seed {seed}: {policy}");
        let (state, notes) = exported(&tailnet.state, &story);
        reasons.extend(expected.iter().filter(|reason| notes.iter().any(|note| note.contains(**reason))));
        let (here, there) = (Clients::of(&tailnet.state), Clients::of(&state));
        let is_live = |id| !tailnet.state.is_expired(state_machine::NodeId(id));
        for path in paths(&state).into_iter().filter(|path| is_live(path.sender) && is_live(path.receiver)) {
            // Which router serves a route depends on who is online, so the filters are compared.
            let (accepted, delivered) = (here.accept(path), there.deliver(path));
            for traffic in SERVICES.into_iter().filter(|traffic| delivered(*traffic)) {
                assert!(accepted(traffic), "{path:?} {traffic:?}\n{story}");
                kept += 1;
            }
            assert!(there.capabilities(path).is_subset(&here.grants(path)), "{path:?}\n{story}");
            for user in LOCAL_USERS.into_iter().filter(|_| is_tailnet(path.from) && is_tailnet(path.to)) {
                let Some(login) = there.login(path, user) else { continue };
                let before = here.login(path, user).unwrap_or_else(|| panic!("{path:?} as {user}\n{story}"));
                let is_as_strict = before[0]["accept"] == true || login[0]["accept"] != true;
                assert!(is_as_strict && before[0]["onRecordingFailure"].is_null(), "{path:?} {user} {before}\n{story}");
            }
        }
        reasons.len() == expected.len() && kept > 1000
    });
    assert!(reasons.len() == expected.len() && kept > 1000, "{reasons:?} {kept}");
}
