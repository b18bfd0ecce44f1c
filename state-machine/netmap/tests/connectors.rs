//! App connectors in maps.

mod common;

use common::{
    Tailnet, hostinfo_with,
    streams::{Streams, fields},
};
use serde_json::{Value, json};
use state_machine::*;

/// Two connectors of `example.com`, a node of ann, who may use them, and one of eve, who may not.
struct Fixture {
    tailnet: Tailnet,
    streams: Streams,
    connectors: [NodeId; 2],
    ann: NodeId,
    eve: NodeId,
}

fn set_policy(tailnet: &mut Tailnet, change: impl FnOnce(&mut Value)) {
    let app = json!({"name": "git", "connectors": ["tag:conn"], "domains": ["example.com", "*.example.com"]});
    let mut policy = json!({
        "tagOwners": {"tag:conn": []},
        "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}],
        "autoApprovers": {"routes": {"0.0.0.0/0": ["tag:conn"]}},
        "grants": [{"src": ["ann@"], "dst": ["autogroup:internet"], "ip": ["*"]}],
    });
    change(&mut policy);
    tailnet.must(Command::SetPolicy { text: policy.to_string().into(), author: "test".into() });
}

fn advertise(tailnet: &mut Tailnet, node: NodeId, port: u16, routes: &[&str]) {
    let ports = json!([{"Proto": "peerapi4", "Port": port}, {"Proto": "peerapi6", "Port": port + 1}]);
    let hostinfo = hostinfo_with("connector", routes, json!({"AppConnector": true, "Services": ports}));
    tailnet.report(node, |report| report.hostinfo = Some(hostinfo));
}

fn fixture() -> Fixture {
    let mut tailnet = Tailnet::new(2);
    let users = ["ann", "eve"].map(|name| tailnet.user(name));
    set_policy(&mut tailnet, |_| {});
    let connectors = ["one", "two"].map(|name| tailnet.join_tagged(&["tag:conn"], name));
    connectors.iter().for_each(|node| advertise(&mut tailnet, *node, 4_000, &[]));
    let [ann, eve] = users.map(|user| {
        let key = tailnet.key(Some(user), &[], false);
        tailnet.join(&key, "laptop")
    });
    Fixture { streams: Streams::open(&tailnet), tailnet, connectors, ann, eve }
}

impl Fixture {
    /// The resolvers of a node for a domain, after the latest changes.
    fn resolvers(&mut self, node: NodeId, domain: &str) -> Option<Vec<String>> {
        self.streams.update(&self.tailnet);
        let resolvers = self.streams.maps[&node].page("DNSConfig").unwrap()["Routes"][domain].as_array()?;
        Some(resolvers.iter().map(|one| one["Addr"].as_str().unwrap().to_owned()).collect())
    }
}

const ONE: &str = "http://100.64.0.1:4000/dns-query";
const TWO: &str = "http://100.64.0.2:4000/dns-query";

#[test]
fn queries_go_to_the_healthiest_connectors_and_never_around_them() {
    let mut fixture = fixture();
    let Fixture { connectors: [one, two], ann, eve, .. } = fixture;
    let routes = &fixture.streams.maps[&ann].page("DNSConfig").unwrap()["Routes"];
    assert_eq!(routes["example.com"], json!([ONE, TWO].map(|url| json!({"Addr": url, "UseWithExitNode": true}))));
    assert_eq!([one, eve].map(|node| fixture.resolvers(node, "example.com")), [None, None]);

    fixture.tailnet.must(Command::RouterHealth { node: one, session: Some(SessionId(one.0)), responds: false });
    assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), [TWO]);
    fixture.tailnet.disconnect(two);
    assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), [ONE]);
    assert_eq!(fixture.streams.messages(ann), "");
    fixture.tailnet.disconnect(one);
    assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), [ONE, TWO]);
    assert!(fixture.streams.messages(ann).contains("No connector is online for git"));
    assert_eq!(fixture.streams.messages(eve), "");

    fixture.tailnet.presence(two, 9, true);
    advertise(&mut fixture.tailnet, two, 5_000, &[]);
    assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), ["http://100.64.0.2:5000/dns-query"]);
    assert_eq!(fixture.streams.messages(ann), "");
}

#[test]
fn a_node_without_ipv4_asks_over_ipv6() {
    let mut fixture = fixture();
    set_policy(&mut fixture.tailnet, |policy| {
        policy["nodeAttrs"].as_array_mut().unwrap().push(json!({"target": ["ann@"], "attr": ["disable-ipv4"]}));
    });
    assert_eq!(fixture.resolvers(fixture.ann, "example.com").unwrap()[0], "http://[fd7a:115c:a1e0::1]:4001/dns-query");
}

#[test]
fn an_app_replaces_configured_resolvers_of_its_own_domain_only() {
    let mut fixture = fixture();
    let Fixture { connectors: [one, _], ann, eve, .. } = fixture;
    let split_dns = ["example.com", "lab.example.com"].map(|domain| (domain.into(), vec!["10.0.0.53".into()])).into();
    let settings = Settings { split_dns, ..(**fixture.tailnet.state.settings()).clone() };
    fixture.tailnet.must(Command::ApplySettings { settings });
    set_policy(&mut fixture.tailnet, |policy| {
        policy["nodeAttrs"][0]["app"]["tailscale.com/app-connectors"][0]["domains"][1] = json!("tail.example.net");
    });
    assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), [ONE, TWO]);
    for (node, domain) in [(ann, "lab.example.com"), (eve, "example.com"), (one, "example.com")] {
        assert_eq!(fixture.resolvers(node, domain).unwrap(), ["10.0.0.53"]);
    }
    assert_eq!(fixture.resolvers(ann, "tail.example.net"), Some(Vec::new()), "MagicDNS stays");
}

#[test]
fn other_changes_send_no_dns_configuration() {
    let mut fixture = fixture();
    advertise(&mut fixture.tailnet, fixture.connectors[0], 4_000, &["203.0.113.5/32"]);
    let frames = fixture.streams.update(&fixture.tailnet);
    assert_eq!(fields(&frames[&fixture.ann]), ["PeersChanged"]);
    assert_eq!(frames[&fixture.ann]["PeersChanged"][0]["PrimaryRoutes"], json!(["203.0.113.5/32"]));
    set_policy(&mut fixture.tailnet, |policy| policy["groups"] = json!({"group:unused": []}));
    assert_eq!(fixture.streams.update(&fixture.tailnet).len(), 0);
}

#[test]
fn a_connector_is_told_of_its_route_limit_and_of_having_no_app() {
    let mut fixture = fixture();
    let one = fixture.connectors[0];
    let routes: Vec<String> = (0..10_000).map(|number| format!("8.8.{}.{}/32", number / 256, number % 256)).collect();
    advertise(&mut fixture.tailnet, one, 4_000, &routes.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(fixture.resolvers(fixture.ann, "example.com").unwrap(), [ONE, TWO], "the rest of the report is kept");
    assert_eq!(fixture.streams.maps[&fixture.ann].peers()[&one.0]["PrimaryRoutes"], json!(routes[..1_024]));
    let messages = fixture.streams.messages(one);
    assert!(
        messages.starts_with("This app connector has reached its route limit") && !messages.contains('\n'),
        "{messages}"
    );
    assert!(messages.contains("At least 8976 later ones"), "{messages}");

    set_policy(&mut fixture.tailnet, |policy| policy["nodeAttrs"] = json!([]));
    assert_eq!(fixture.resolvers(fixture.ann, "example.com"), None);
    assert!(fixture.streams.messages(one).contains("not a connector of any app"));
    let capabilities = &fixture.streams.maps[&one].node().unwrap()["CapMap"];
    assert_eq!(capabilities["store-appc-routes"], json!([]), "so that it withdraws its routes");
}

#[test]
fn the_name_of_the_server_never_depends_on_a_connector() {
    let mut fixture = fixture();
    let Fixture { ann, eve, .. } = fixture;
    let id = fixture.tailnet.state.active_members().next().unwrap().id;
    fixture.tailnet.must(Command::SetMemberAddresses { id, addresses: vec![[192, 0, 2, 1].into()] });
    let base = Settings { server_url: "https://hs.example.com".into(), ..(**fixture.tailnet.state.settings()).clone() };
    let global = Settings { nameservers: vec!["192.0.2.53".into()], ..base.clone() };
    let split_dns = [("example.com".to_owned(), vec!["10.0.0.53".to_owned()])].into();
    for (settings, resolver, records) in [
        (global.clone(), Some("192.0.2.53"), Value::Null),
        (Settings { split_dns, ..global }, Some("10.0.0.53"), Value::Null),
        (Settings { dial_plan: true, ..base }, None, json!([{"Name": "hs.example.com", "Value": "192.0.2.1"}])),
    ] {
        fixture.tailnet.must(Command::ApplySettings { settings });
        assert_eq!(fixture.resolvers(ann, "example.com").unwrap(), [ONE, TWO]);
        assert_eq!(fixture.resolvers(ann, "hs.example.com"), resolver.map(|it| vec![it.to_owned()]));
        let of = |node| fixture.streams.maps[node].page("DNSConfig").unwrap()["ExtraRecords"].clone();
        assert_eq!([of(&ann), of(&eve)], [records, Value::Null]);
    }
}

#[test]
fn a_record_outside_all_routes_gets_its_own() {
    let mut fixture = fixture();
    let Fixture { ann, eve, .. } = fixture;
    let record = |name: &str| DnsRecord { name: name.into(), kind: "A".into(), value: [100, 64, 0, 1].into() };
    let extra_records = ["wiki.corp.test", "git.example.com", "server.test"].map(record).into();
    let server_url = "https://hs.server.test".into();
    let settings = Settings { extra_records, server_url, ..(**fixture.tailnet.state.settings()).clone() };
    fixture.tailnet.must(Command::ApplySettings { settings: settings.clone() });
    for (node, name, is_routed) in [
        (ann, "wiki.corp.test", true),
        (eve, "git.example.com", true),
        (ann, "git.example.com", false),
        (ann, "server.test", false),
    ] {
        assert_eq!(fixture.resolvers(node, name), is_routed.then(Vec::new), "{name}");
    }
    let settings = Settings { override_local_dns: true, nameservers: vec!["192.0.2.53".into()], ..settings };
    fixture.tailnet.must(Command::ApplySettings { settings });
    assert_eq!(fixture.resolvers(ann, "wiki.corp.test"), None, "all queries reach the client");
}
