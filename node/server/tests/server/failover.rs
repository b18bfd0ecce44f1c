//! What clients and operators see when a member loses its quorum, a router fails or a machine is cloned.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use http::StatusCode;
use node::{control::noise, options::RouterProbes};
use raft::drills::Fault;
use serde_json::{Value, json};
use state_machine::{Command, DerpNode, DerpRegion, NodeId, State};
use tailcfg::{DiscoKey, NodeKey};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{
    common::{Connection, Machine, MapStream, Member, VERSION, within},
    two_members::joined,
};

const LONG: Duration = Duration::from_secs(60);

pub async fn until(member: &Member, wanted: impl Fn(&State) -> bool) {
    within(member.server.cluster().watch().wait_for(|state: &Arc<State>| wanted(state))).await.unwrap();
}

async fn until_port(member: &Member, is_open: bool) {
    within(async {
        while member.world.net.connect(&member.server.client_addr().to_string()).await.is_ok() != is_open {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

async fn readiness(member: &Member, mode: &str) -> String {
    let mut stream = member.world.net.connect(&member.server.metrics_addr().unwrap().to_string()).await.unwrap();
    let request = format!("GET /readyz?mode={mode} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut page = String::new();
    within(stream.read_to_string(&mut page)).await.unwrap();
    page[9..12].to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_quorum_sends_clients_away_and_serves_those_that_return() {
    let first = Member::start().await;
    let _second = joined(&first, "hs2", |_| {}).await;
    let third = joined(&first, "hs3", |options| {
        options.drills = true;
        options.metrics_listen = Some(([127, 0, 0, 1], 0).into());
    })
    .await;
    within(third.server.cluster().watch_status().wait_for(|status| status.voters.len() == 3)).await.unwrap();
    let key = first.auth_key().await;
    let (go, rust, new) = (Machine::new(1, "go"), Machine::new(2, "rust"), Machine::new(3, "new"));
    let (mut of_go, mut of_rust) = (go.dial_as_go(&third).await, rust.dial(&third).await);
    rust.enter(&mut of_rust, &key).await;
    go.enter(&mut go.dial(&third).await, &key).await;
    let (mut go_maps, mut rust_maps) = (of_go.stream(&go, "zstd").await, of_rust.stream(&rust, "").await);
    until(&third, |state| state.online().count() == 2).await;
    assert_eq!(readiness(&third, "quorum").await, "200");

    let cluster = third.server.cluster();
    cluster.drills().begin("cut", "test", LONG).unwrap();
    cluster.inject("cut", Fault::Cut(BTreeSet::new()), LONG).unwrap();
    while go_maps.next().await.is_some() {}
    assert_eq!([readiness(&third, "quorum").await, readiness(&third, "client").await], ["404", "200"]);

    until_port(&third, true).await;
    let mut again = go.dial_as_go(&third).await;
    assert!(again.stream(&go, "zstd").await.next().await.unwrap().get("Node").is_some());

    // A login is refused with the next round, so that the client's next dial goes elsewhere.
    let mut login = new.registration();
    login["Auth"] = json!({ "AuthKey": key });
    let mut of_new = new.dial_as_go(&third).await;
    assert_eq!(of_new.post("/machine/register", &login).await.0, StatusCode::SERVICE_UNAVAILABLE);
    assert!(third.metric("hsraft_clients_sent_away_total") >= 2.0);
    within(of_new.driver).await.unwrap();

    cluster.drills().end("").unwrap();
    first.done(Command::RenameNode { node: NodeId(1), name: "healed".into() }).await;
    // The Rust client was not sent away: it would not have come back.
    rust_maps.until(|frame| frame.to_string().contains("healed")).await;
    until_port(&third, true).await;
}

/// A router with a map stream. Its connection stands still while the sender holds true.
async fn router(member: &Member, machine: &Machine) -> (tokio::sync::watch::Sender<bool>, Connection, MapStream) {
    let (near, mut far) = tokio::io::duplex(1 << 16);
    let address = member.server.client_addr().to_string();
    let mut socket = member.world.net.connect(&address).await.unwrap();
    let (freeze, mut frozen) = tokio::sync::watch::channel(false);
    tokio::spawn(async move {
        let mut copy = std::pin::pin!(tokio::io::copy_bidirectional(&mut far, &mut socket));
        while frozen.wait_for(|is_frozen| !is_frozen).await.is_ok() {
            tokio::select! { biased;
                _ = frozen.changed() => {}
                _ = &mut copy => return,
            }
        }
    });
    let key = member.server.noise_key();
    let stream = noise::connect(near, &address, &machine.private, &key, VERSION, &member.world.entropy);
    let mut connection = Connection::over(within(stream).await.unwrap()).await;
    let maps = connection.stream(machine, "").await;
    let hostinfo = json!({ "Hostname": machine.name, "RoutableIPs": ["10.9.0.0/24"] });
    // The request of the stream reports a Hostinfo too, which must not come later.
    until(member, |state| state.node_by_key(&machine.node_key).is_some_and(|node| !node.disco_key.is_zero())).await;
    assert_eq!(connection.update(machine, &[("Hostinfo", hostinfo)]).await.0, StatusCode::OK);
    (freeze, connection, maps)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_router_loses_its_route_and_does_not_get_it_back() {
    let probes = RouterProbes { interval: Duration::from_millis(100), timeout: Duration::from_secs(2) };
    let member = Member::start_with(|options| options.router_probes = probes).await;
    let key = member.auth_key().await;
    let mut routers = Vec::new();
    for (number, name) in [(1, "one"), (2, "two")] {
        let machine = Machine::new(number, name);
        machine.enter(&mut machine.dial(&member).await, &key).await;
        routers.push(router(&member, &machine).await);
        let (node, routes) = (NodeId(number.into()), ["10.9.0.0/24".parse().unwrap()].into());
        member.done(Command::ApproveRoutes { node, routes }).await;
        until(&member, |state| state.is_online(node)).await;
    }
    let primary = |state: &State| state.primaries().values().next().map(|node| node.0);
    let is_unresponsive = |state: &State| state.presence(NodeId(1)).unwrap().unresponsive;
    assert_eq!(primary(&member.server.cluster().latest()), Some(1));

    routers[0].0.send_replace(true);
    until(&member, |state| primary(state) == Some(2)).await;
    assert!(member.server.cluster().latest().presence(NodeId(1)).unwrap().session.is_some(), "its stream stays");
    routers[0].0.send_replace(false);
    until(&member, |state| !is_unresponsive(state)).await;
    assert_eq!(primary(&member.server.cluster().latest()), Some(2));

    // A router that is killed is replaced before its grace period ends.
    drop(routers.pop());
    until(&member, |state| primary(state) == Some(1)).await;
    assert!(member.server.cluster().latest().presence(NodeId(2)).unwrap().unresponsive);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_client_is_reported_as_gone_and_resumes_its_stream() {
    let member = Member::start_with(|options| options.limits.ping_clients = Some(Duration::from_millis(100))).await;
    let machine = Machine::new(1, "phone");
    machine.enter(&mut machine.dial(&member).await, &member.auth_key().await).await;
    let (freeze, _connection, mut maps) = router(&member, &machine).await;
    let has_stream = |state: &State| state.presence(NodeId(1)).is_some_and(|presence| presence.session.is_some());
    until(&member, has_stream).await;
    freeze.send_replace(true);
    until(&member, |state| !has_stream(state)).await;
    member.done(Command::RenameNode { node: NodeId(1), name: "renamed".into() }).await;
    freeze.send_replace(false);
    maps.until(|frame| frame.to_string().contains("renamed")).await;
    until(&member, has_stream).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clones_keep_their_streams_and_are_reported() {
    let member = Member::start_with(|options| options.limits.replaced_stream = Duration::from_millis(100)).await;
    let key = member.auth_key().await;
    let original = Machine::new(1, "web");
    original.enter(&mut original.dial(&member).await, &key).await;
    let clone = Machine { disco_key: DiscoKey([9; 32]), ..original.clone() };
    let open = async |machine: &Machine| {
        let known = |state: &State| state.presence(NodeId(1)).and_then(|presence| presence.session);
        let before = known(&member.server.cluster().latest());
        let mut connection = machine.dial(&member).await;
        let maps = connection.stream(machine, "").await;
        until(&member, |state| known(state).is_some() && known(state) != before).await;
        (connection, maps)
    };
    let (_connection, mut replaced) = open(&original).await;
    let (_connection, mut of_clone) = open(&clone).await;
    while replaced.next().await.is_some() {}
    let (connection, mut of_original) = open(&original).await;

    member.metric_reaches("hsraft_node_duplicated{node=\"web\",node_id=\"1\"}", 1.0).await;
    within(async {
        let cluster = member.server.cluster();
        let reported = || cluster.cluster_health().members.remove(&cluster.me())?.report?.duplicated_nodes.pop();
        while reported() != Some(NodeId(1)) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
    member.done(Command::RenameNode { node: NodeId(1), name: "renamed".into() }).await;
    for maps in [&mut of_clone, &mut of_original] {
        maps.until(|frame| frame.to_string().contains("renamed")).await;
    }

    // The one that remains connects again, which tells its peers where it is.
    connection.driver.abort();
    drop((connection, of_original));
    while of_clone.next().await.is_some() {}

    // A new node key locks a copy out, although the node has a stream all the time.
    let (_connection, mut of_clone) = open(&clone).await;
    let (mut connection, _of_original) = open(&original).await;
    let mut renewal = Machine { node_key: NodeKey([7; 32]), ..original.clone() }.registration();
    (renewal["OldNodeKey"], renewal["Auth"]) = (json!(original.node_key.to_string()), json!({ "AuthKey": key }));
    assert_eq!(connection.register(&renewal).await["MachineAuthorized"], true);
    while of_clone.next().await.is_some() {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_external_relay_that_dies_leaves_the_map() {
    let world = world::real::world();
    let made = rcgen::generate_simple_self_signed(vec!["relay.example".to_owned()]).unwrap();
    let private = rustls_pki_types::PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(
        tls.with_single_cert(vec![made.cert.der().clone()], private.into()).unwrap(),
    ));
    let mut listener = world.net.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (status, answered) = (tokio::sync::watch::Sender::new(200), Arc::new(tokio::sync::Notify::new()));
    let (served, told) = (status.subscribe(), answered.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(mut stream) = tls.accept(stream).await else { continue };
            let response = format!("HTTP/1.1 {} X\r\n\r\n", *served.borrow());
            let _ = stream.read(&mut [0; 1024]).await;
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.flush().await;
            told.notify_one();
        }
    });

    let member = Member::start_with(|options| options.derp.probe_interval = Duration::from_millis(50)).await;
    let region = |id: u32, derp_port| {
        let (ipv4, ipv6, host_name) = ("127.0.0.1".into(), "none".into(), "relay.example".into());
        let node = DerpNode { name: format!("{id}a"), host_name, ipv4, ipv6, derp_port, ..DerpNode::default() };
        DerpRegion { id, code: format!("r{id}"), nodes: vec![node], ..DerpRegion::default() }
    };
    // The second is one that members never reach, though clients may.
    let regions = vec![region(10, port), region(11, member.server.client_addr().port())];
    member.done(Command::SetDerpRegions { regions: regions.clone() }).await;
    let (key, machine) = (member.auth_key().await, Machine::new(1, "laptop"));
    let mut connection = machine.dial(&member).await;
    machine.enter(&mut connection, &key).await;
    let mut maps = connection.stream(&machine, "").await;
    let mut next_regions = async || -> Vec<String> {
        let frame: Value = maps.until(|frame| frame.get("DERPMap").is_some()).await;
        frame["DERPMap"]["Regions"].as_object().unwrap().keys().cloned().collect()
    };
    assert_eq!(next_regions().await, ["10", "11"]);

    within(answered.notified()).await;
    status.send_replace(502);
    assert_eq!(next_regions().await, ["11"]);
    member.done(Command::SetDerpRegions { regions }).await;
    assert!(member.server.cluster().latest().derp_regions()[&10].down, "a reload does not bring it back");
    status.send_replace(200);
    assert_eq!(next_regions().await, ["10", "11"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_probes_a_region_that_was_down_returns() {
    let member = Member::start().await;
    member.done(Command::SetDerpRegions { regions: vec![DerpRegion { id: 10, ..DerpRegion::default() }] }).await;
    let outcome = member.done(Command::RegionHealth { region: 10, responds: false }).await;
    assert_eq!(outcome, state_machine::Outcome::Done);
    until(&member, |state| !state.derp_regions()[&10].down).await;
}
