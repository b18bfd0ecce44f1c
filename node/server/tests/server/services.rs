//! Service hosts and app connectors: what they are asked, and what becomes of their reports.

use std::{net::Ipv6Addr, time::Duration};

use http::StatusCode;
use node::options::RouterProbes;
use serde_json::{Value, json};
use state_machine::{Command, NodeCertificateMode, NodeId, ServiceSpec, Settings, State};

use crate::{
    common::{Connection, Machine, MapStream, Member},
    failover::until,
    two_members::joined,
};

struct Host {
    id: NodeId,
    machine: Machine,
    connection: Connection,
    maps: MapStream,
}

impl Host {
    async fn join(member: &Member, key: &str, number: u8, name: &'static str) -> Host {
        let (id, machine) = (NodeId(number.into()), Machine::new(number, name));
        let mut connection = machine.dial(member).await;
        machine.enter(&mut connection, key).await;
        member.done(Command::SetNodeTags { node: id, tags: ["tag:web".to_owned()].into() }).await;
        let maps = connection.stream(&machine, "").await;
        // The request of the stream reports a Hostinfo too, which must not come later.
        until(member, |state| state.is_online(id) && !state.node(id).unwrap().disco_key.is_zero()).await;
        Host { id, machine, connection, maps }
    }

    async fn report(&mut self, hostinfo: Value) {
        let (status, text) = self.connection.update(&self.machine, &[("Hostinfo", hostinfo)]).await;
        assert_eq!(status, StatusCode::OK, "{text}");
    }

    /// The path for the answer to the next question.
    async fn question(&mut self) -> String {
        let frame = self.maps.until(|frame| frame.get("PingRequest").is_some()).await;
        frame["PingRequest"]["URL"].as_str().unwrap().trim_start_matches("https://unused").to_owned()
    }

    /// Offers `svc:web`, and is approved for it.
    async fn serve(&mut self, member: &Member) {
        self.report(json!({"ServicesHash": "serving"})).await;
        let path = self.question().await;
        answer(&mut self.connection, &path, "serving", true).await;
        member.done(Command::SetServiceApproval { name: "svc:web".into(), node: self.id, approved: true }).await;
    }
}

async fn answer(connection: &mut Connection, path: &str, hash: &str, active: bool) -> StatusCode {
    let list =
        json!({"VIPServices": [{"Name": "svc:web", "Ports": ["tcp:80"], "Active": active}], "ServicesHash": hash});
    connection.send(path, format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{list}\n").into()).await.0
}

async fn two_hosts(member: &Member) -> [Host; 2] {
    let key = member.auth_key().await;
    let mut hosts = [Host::join(member, &key, 1, "one").await, Host::join(member, &key, 2, "two").await];
    let service = ServiceSpec { name: "svc:web".into(), ports: vec!["tcp:80".into()], ..ServiceSpec::default() };
    member.done(Command::PutService { service, seed: Default::default() }).await;
    for host in &mut hosts {
        host.serve(member).await;
    }
    hosts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_asked_until_its_current_services_are_stored() {
    let first = Member::start().await;
    let second = joined(&first, "hs2", |_| {}).await;
    let mut host = Host::join(&first, &first.auth_key().await, 1, "one").await;
    let stored = async || {
        let state = first.server.cluster().confirm().await.unwrap();
        let offered = &state.node(NodeId(1)).unwrap().offered;
        (offered.hash.clone(), offered.services.values().any(|offer| offer.active))
    };
    host.report(json!({"ServicesHash": "serving"})).await;
    let (lost, repeated) = (host.question().await, host.question().await);
    assert_ne!(lost, repeated, "a client ignores a URL that it has seen");

    let mut stranger = Machine::new(9, "stranger").dial(&second).await;
    assert_eq!(answer(&mut stranger, &repeated, "serving", true).await, StatusCode::NOT_FOUND);
    let mut elsewhere = host.machine.dial(&second).await;
    for unusable in ["HTTP/1.1 400 Bad Request\r\n\r\nunknown c2n path", "HTTP/1.1 200 OK\r\n\r\n{\"VIPServices\":7}"] {
        assert_eq!(elsewhere.send(&repeated, unusable.into()).await.0, StatusCode::NO_CONTENT);
    }
    assert_eq!(stored().await, (String::new(), false));
    answer(&mut elsewhere, &repeated, "serving", true).await;
    assert_eq!(stored().await, ("serving".to_owned(), true));

    // Late answers change nothing, neither before nor after the current one.
    host.report(json!({"ServicesHash": "drained"})).await;
    answer(&mut elsewhere, &lost, "earlier", false).await;
    assert_eq!(stored().await, ("serving".to_owned(), true));
    answer(&mut elsewhere, &repeated, "drained", false).await;
    answer(&mut elsewhere, &lost, "serving", true).await;
    assert_eq!(stored().await, ("drained".to_owned(), false));

    host.report(json!({"Hostname": "one"})).await;
    assert_eq!(stored().await, (String::new(), false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_closes_its_connection_is_replaced_without_a_probe() {
    let day = Duration::from_secs(86_400);
    let member =
        Member::start_with(|options| options.router_probes = RouterProbes { interval: day, timeout: day }).await;
    let [one, two] = two_hosts(&member).await;
    let serving = |state: &State| Vec::from_iter(state.placements()["svc:web"].serving());
    assert_eq!(serving(&member.server.cluster().latest()), [one.id, two.id]);

    one.connection.driver.abort();
    until(&member, |state| serving(state) == [two.id]).await;
    assert!(member.server.cluster().latest().presence(one.id).unwrap().unresponsive);

    let mut connection = one.machine.dial(&member).await;
    let mut request = one.machine.map_request();
    (request["Stream"], request["Hostinfo"]) = (json!(true), json!({"ServicesHash": "serving"}));
    let _maps = connection.send("/machine/map", request.to_string().into()).await;
    until(&member, |state| serving(state) == [one.id, two.id]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_host_can_prove_the_name_of_its_service() {
    let member = Member::start().await;
    let mut hosts = two_hosts(&member).await;
    let settings = (**member.server.cluster().latest().settings()).clone();
    let name = format!("_acme-challenge.web.{}", settings.base_domain);
    let settings = Settings { node_certificates: NodeCertificateMode::Answered, ..settings };
    member.done(Command::ApplySettings { settings }).await;
    let set_dns = async |host: &mut Host, letter: &str| {
        let key = host.machine.node_key.to_string();
        let request = json!({"Version": 1, "NodeKey": key, "Name": name, "Type": "TXT", "Value": letter.repeat(43)});
        host.connection.post("/machine/set-dns", &request).await.0
    };
    let values = || Vec::from_iter(member.server.cluster().latest().text_values(&name).map(str::to_owned));
    assert_eq!([set_dns(&mut hosts[0], "a").await, set_dns(&mut hosts[1], "b").await], [StatusCode::OK; 2]);
    assert_eq!(values(), ["a".repeat(43), "b".repeat(43)]);

    member.done(Command::SetServiceApproval { name: "svc:web".into(), node: hosts[0].id, approved: false }).await;
    assert_eq!(set_dns(&mut hosts[0], "c").await, StatusCode::FORBIDDEN);
    assert_eq!(values(), ["b".repeat(43)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connector_with_too_many_routes_keeps_the_first_and_is_still_heard() {
    let member = Member::start().await;
    let mut connector = Host::join(&member, &member.auth_key().await, 1, "connector").await;
    let route = |nth: u128| format!("{}/128", Ipv6Addr::from(0x2001_0db8_ffff_ffff_ffff_ffff_ffff_ffff - nth));
    let learned = |count| json!({"AppConnector": true, "RoutableIPs": (0..count).map(route).collect::<Vec<_>>()});
    let stored = || member.server.cluster().latest().node(NodeId(1)).unwrap().hostinfo.clone();
    connector.report(learned(1_024)).await;
    let first_routes = stored().routable_ips;
    assert_eq!(first_routes.len(), 1_024);

    connector.report(learned(10_000)).await;
    connector
        .maps
        .until(|frame| frame["DisplayMessages"].to_string().contains("Its first 1024 routes keep working"))
        .await;
    let at_the_limit = stored();
    for count in 10_001..10_004 {
        connector.report(learned(count)).await;
    }
    assert_eq!(stored(), at_the_limit);

    let mut hostinfo = learned(10_004);
    hostinfo["ShieldsUp"] = json!(true);
    connector.report(hostinfo).await;
    assert!(stored().raw.contains(r#""ShieldsUp":true"#));
    assert_eq!(stored().routable_ips, first_routes);
}
