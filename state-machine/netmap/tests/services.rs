//! Services and postures in maps.

mod common;

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use common::{
    Tailnet, endpoint, hostinfo_with,
    streams::{Streams, fields},
};
use netmap::{Atlas, FramePart, SharedChunk, full_map, full_map_frame};
use serde_json::{Value, json};
use state_machine::*;

/// `svc:shop` with two hosts, twelve nodes of ann, who has access, and one of eve, who has none.
struct Fixture {
    tailnet: Tailnet,
    shop: Arc<Service>,
    hosts: [NodeId; 2],
    viewers: Vec<NodeId>,
    outsider: NodeId,
}

fn set_policy(tailnet: &mut Tailnet, change: impl FnOnce(&mut Value)) {
    let mut policy = json!({
        "tagOwners": {"tag:host": []},
        "autoApprovers": {"services": {"svc:shop": ["tag:host"]}},
        "grants": [
            {"src": ["ann@"], "dst": ["svc:shop"], "ip": ["443"]},
            {"src": ["eve@"], "dst": ["tag:host"], "ip": ["22"]},
        ],
    });
    change(&mut policy);
    tailnet.must(Command::SetPolicy { text: policy.to_string().into(), author: "test".into() });
}

fn change_settings(tailnet: &mut Tailnet, change: impl FnOnce(&mut Settings)) {
    let mut settings = (**tailnet.state.settings()).clone();
    change(&mut settings);
    tailnet.must(Command::ApplySettings { settings });
}

fn fixture() -> Fixture {
    let mut tailnet = Tailnet::new(2);
    let [ann, eve] = ["ann", "eve"].map(|name| {
        let user = tailnet.user(name);
        tailnet.key(Some(user), &[], false)
    });
    set_policy(&mut tailnet, |_| {});
    let shop = tailnet.define("svc:shop", &["tcp:443"]);
    let hosts = ["host1", "host2"].map(|name| tailnet.join_tagged(&["tag:host"], name));
    hosts.iter().for_each(|host| tailnet.offer(*host, &[("svc:shop", true)]));
    let viewers: Vec<NodeId> = (0..12).map(|_| tailnet.join(&ann, "ann")).collect();
    viewers.iter().for_each(|viewer| tailnet.presence(*viewer, 1, true));
    let outsider = tailnet.join(&eve, "eve");
    Fixture { tailnet, shop, hosts, viewers, outsider }
}

impl Fixture {
    fn addresses(&self) -> Vec<IpAddr> {
        self.shop.addresses().collect()
    }

    fn host_of(&self, streams: &Streams, viewer: NodeId) -> Option<NodeId> {
        streams.maps[&viewer].host_of(self.addresses()[1]).map(NodeId)
    }
}

#[test]
fn viewers_and_hosts_get_their_parts_and_others_get_nothing() {
    let mut fixture = fixture();
    change_settings(&mut fixture.tailnet, |settings| {
        settings.node_certificates = NodeCertificateMode::Answered;
        settings.dns_aliases = [("store.example".into(), "shop".into())].into();
    });
    let (streams, addresses) = (Streams::open(&fixture.tailnet), fixture.addresses());
    let viewer = &streams.maps[&fixture.viewers[0]];
    let details = json!([{"Name": "svc:shop", "Addrs": addresses, "Ports": ["tcp:443"]}]);
    assert_eq!(viewer.node().unwrap()["CapMap"]["services/shop"], details);
    let dns = viewer.page("DNSConfig").unwrap();
    assert_eq!(dns["ExtraRecords"][1], json!({"Name": "shop.tail.example.net", "Value": addresses[0]}));
    assert_eq!(dns["ExtraRecords"][2], json!({"Name": "store.example", "Value": addresses[1]}));
    assert_eq!(dns["ExitNodeFilteredSet"], json!([".tail.example.net", "store.example"]));
    let used: BTreeSet<_> = fixture.viewers.iter().map(|viewer| fixture.host_of(&streams, *viewer)).collect();
    assert_eq!(used, fixture.hosts.map(Some).into(), "viewers are spread");

    let host = &streams.maps[&fixture.hosts[0]];
    assert_eq!(host.node().unwrap()["CapMap"]["service-host"], json!([{"svc:shop": addresses}]));
    let names = json!(["host1.tail.example.net", "shop.tail.example.net"]);
    assert_eq!(host.page("DNSConfig").unwrap()["CertDomains"], names);

    let outsider = full_map(&streams.atlas, fixture.outsider, &fixture.tailnet.moment()).unwrap();
    let outsider = String::from_utf8(outsider).unwrap();
    assert!(outsider.contains("host1.tail"), "it has the hosts as peers");
    for secret in ["shop", "store", &format!("{}/", addresses[0]), &format!("{}/", addresses[1])] {
        assert!(!outsider.contains(secret), "{secret}");
    }
}

#[test]
fn a_drained_host_hands_its_viewers_over_in_one_frame() {
    let mut fixture = fixture();
    let mut streams = Streams::open(&fixture.tailnet);
    let [drained, other] = fixture.hosts;
    let moving: Vec<NodeId> =
        fixture.viewers.iter().copied().filter(|viewer| fixture.host_of(&streams, *viewer) == Some(drained)).collect();
    fixture.tailnet.offer(drained, &[("svc:shop", false)]);
    let frames = streams.update(&fixture.tailnet);
    assert_eq!(frames.keys().copied().collect::<Vec<_>>(), moving, "no other node gets a frame");
    for (viewer, frame) in &frames {
        assert_eq!((fields(frame), fixture.host_of(&streams, *viewer)), (vec!["PeersChanged"], Some(other)));
    }

    fixture.tailnet.offer(drained, &[("svc:shop", true)]);
    assert_eq!(streams.update(&fixture.tailnet).len(), 0, "viewers stay where they are");
    fixture.tailnet.must(Command::RebalanceService { name: "svc:shop".into() });
    assert_eq!(streams.update(&fixture.tailnet).into_keys().collect::<Vec<_>>(), moving);

    fixture.hosts.iter().for_each(|host| fixture.tailnet.disconnect(*host));
    streams.update(&fixture.tailnet);
    let last = fixture.host_of(&streams, moving[0]).expect("the last host stays");
    fixture.tailnet.offer(last, &[("svc:shop", false)]);
    let frames = streams.update(&fixture.tailnet);
    assert_eq!(fields(&frames[&moving[0]]), ["PeersChanged"], "the name stays");
    assert_eq!(fixture.host_of(&streams, moving[0]), None);
}

#[test]
fn a_viewer_keeps_the_host_of_its_first_map_when_it_comes_online() {
    let mut fixture = fixture();
    fixture.viewers.iter().for_each(|viewer| fixture.tailnet.disconnect(*viewer));
    let mut streams = Streams::open(&fixture.tailnet);
    fixture.viewers.iter().for_each(|viewer| fixture.tailnet.presence(*viewer, 2, true));
    assert_eq!(streams.update(&fixture.tailnet).into_keys().collect::<Vec<_>>(), fixture.hosts);
}

#[test]
fn only_the_fields_that_show_a_change_are_sent() {
    let mut fixture = fixture();
    let (mut streams, viewer) = (Streams::open(&fixture.tailnet), fixture.viewers[0]);
    let mut put = |service: ServiceSpec| {
        fixture.tailnet.must(Command::PutService { service, seed: 0 });
        streams.update(&fixture.tailnet)
    };
    assert_eq!(put(ServiceSpec { comment: "new".into(), ..fixture.shop.spec() }).len(), 0);
    assert_eq!(put(ServiceSpec { name: "svc:other".into(), ..ServiceSpec::default() }).len(), 0);
    let frames = put(ServiceSpec { ports: vec![Service::ANY_HOST.into()], ..fixture.shop.spec() });
    assert_eq!((fields(&frames[&viewer]), frames.len()), (vec!["Node"], fixture.viewers.len()));
    assert_eq!(frames[&viewer]["Node"]["CapMap"]["services/shop"][0].get("Ports"), None);

    fixture.tailnet.report(fixture.hosts[0], |report| report.endpoints = Some(vec![endpoint(9, 9)]));
    assert_eq!(fields(&streams.update(&fixture.tailnet)[&viewer]), ["PeersChangedPatch"]);
}

#[test]
fn nodes_without_ipv4_get_the_ipv6_address_alone() {
    for target in ["ann@", "tag:host"] {
        let mut fixture = fixture();
        let mut streams = Streams::open(&fixture.tailnet);
        set_policy(&mut fixture.tailnet, |policy| {
            policy["nodeAttrs"] = json!([{"target": [target], "attr": ["disable-ipv4"]}])
        });
        streams.update(&fixture.tailnet);
        let map = &streams.maps[&fixture.viewers[0]];
        let routed: Vec<bool> = fixture.addresses().iter().map(|address| map.host_of(*address).is_some()).collect();
        assert_eq!(routed, [false, true], "{target}");
        let records = map.page("DNSConfig").unwrap()["ExtraRecords"].as_array().unwrap().len();
        assert_eq!(records, if target == "ann@" { 1 } else { 2 });
    }
}

#[test]
fn viewers_with_the_same_hosts_share_their_bytes() {
    let mut fixture = fixture();
    set_policy(&mut fixture.tailnet, |policy| {
        policy["grants"] = json!([{"src": ["ann@"], "dst": ["*"], "ip": ["443"]}])
    });
    (0..20).for_each(|number| _ = fixture.tailnet.define(&format!("svc:s{number}"), &["tcp:80"]));
    let atlas = Atlas::draw(&fixture.tailnet.latest());
    let mut chunks: Vec<Arc<SharedChunk>> = Vec::new();
    for viewer in &fixture.viewers {
        let frame = full_map_frame(&atlas, *viewer, &fixture.tailnet.moment()).unwrap();
        for part in frame.parts() {
            match part {
                FramePart::Shared(chunk) => chunks.push(chunk.clone()),
                FramePart::Own(json) => assert!(!String::from_utf8_lossy(json).contains("svc:")),
            }
        }
    }
    let distinct: BTreeSet<_> = chunks.iter().map(Arc::as_ptr).collect();
    assert_eq!(distinct.len(), 5, "capabilities, resolvers, records, and the hosts in two variants");
}

/// Viewers of one slot that differ only in cohort, region or access must not get each other's cached hosts.
#[test]
fn many_viewers_get_the_hosts_that_the_state_chooses() {
    let mut tailnet = Tailnet::new(2);
    let keys = ["ann", "eve"].map(|name| {
        let user = tailnet.user(name);
        tailnet.key(Some(user), &[], false)
    });
    let names = ["svc:shop", "svc:vault", "svc:wiki"];
    set_policy(&mut tailnet, |policy| {
        policy["autoApprovers"]["services"] = names.iter().map(|name| (*name, json!(["tag:host"]))).collect();
        policy["grants"] = json!([
            {"src": ["ann@"], "dst": names, "ip": ["443"]},
            {"src": ["eve@"], "dst": ["svc:shop", "tag:host"], "ip": ["443"]},
        ]);
    });
    let services = names.map(|name| tailnet.define(name, &["tcp:443"]));
    let join = |tailnet: &mut Tailnet, node: NodeId, region: u32| {
        tailnet.report(node, |report| report.home_derp = Some(region));
        tailnet.presence(node, 1, true);
    };
    let (mut hosts, mut viewers) = (Vec::new(), Vec::new());
    let mut streams = Streams::open(&tailnet);
    for round in 0..6 {
        // One delta has new hosts both for viewers that stay online and for those that do not.
        if round == 4 {
            streams = Streams::open(&tailnet);
            viewers.iter().step_by(5).for_each(|(viewer, _): &(NodeId, bool)| tailnet.disconnect(*viewer));
        }
        for name in names {
            let host = tailnet.join_tagged(&["tag:host"], "host");
            join(&mut tailnet, host, 1 + round % 2);
            tailnet.offer(host, &[(name, true)]);
            hosts.push(host);
        }
        for number in 0..VIEWER_SLOTS as u32 - 3 {
            let is_eve = round % 3 == 2;
            let viewer = tailnet.join(&keys[usize::from(is_eve)], "viewer");
            join(&mut tailnet, viewer, (number + round / 4) % 3);
            viewers.push((viewer, is_eve));
        }
    }
    streams.update(&tailnet);
    streams = Streams::open(&tailnet);
    for drained in [0, 16] {
        for (&(viewer, is_eve), service) in viewers.iter().flat_map(|one| services.iter().map(move |it| (one, it))) {
            let has_access = !is_eve || service.name == "svc:shop";
            let expected = has_access.then(|| tailnet.state.host_for(&service.name, viewer).unwrap().0);
            let address = service.addresses().next().unwrap();
            assert_eq!(streams.maps[&viewer].host_of(address), expected, "{} for {viewer}", service.name);
        }
        tailnet.offer(hosts[drained], &[(names[drained % 3], false)]);
        streams.update(&tailnet);
    }
}

#[test]
fn a_host_is_told_why_it_gets_no_traffic() {
    let mut fixture = fixture();
    let (host, outsider) = (fixture.hosts[0], fixture.outsider);
    fixture.tailnet.offer(host, &[("svc:shop", true), ("svc:vault", true)]);
    fixture.tailnet.offer(outsider, &[("svc:vault", true)]);
    let mut streams = Streams::open(&fixture.tailnet);
    assert!(streams.messages(host).starts_with("A service is not defined, or this machine is not approved"));
    assert!(streams.messages(outsider).starts_with("Only tagged machines can host services"));
    fixture.tailnet.define("svc:vault", &["tcp:80"]);
    assert_eq!(streams.update(&fixture.tailnet).len(), 0, "neither learns that the service exists now");

    set_policy(&mut fixture.tailnet, |policy| {
        policy["grants"][1] = json!({"src": ["tag:host"], "dst": ["svc:vault"], "ip": ["80"]})
    });
    streams.update(&fixture.tailnet);
    let advice = streams.messages(host);
    assert!(
        advice.contains("waiting for approval") && advice.ends_with(&format!("approve svc:vault {host}")),
        "{advice}"
    );
    fixture.tailnet.must(Command::SetServiceApproval { name: "svc:vault".into(), node: host, approved: true });
    streams.update(&fixture.tailnet);
    assert!(streams.messages(host).contains("svc:vault (needs tcp:80; serves tcp:443)"));
    fixture.tailnet.define("svc:vault", &["tcp:443"]);
    streams.update(&fixture.tailnet);
    assert_eq!(streams.messages(host), "");
    assert_eq!(streams.maps[&host].node().unwrap()["CapMap"]["service-host"][0].as_object().unwrap().len(), 2);
}

#[test]
fn a_posture_gives_access_until_its_attribute_expires() {
    let mut fixture = fixture();
    let (new, old) = (fixture.viewers[0], fixture.viewers[1]);
    fixture.tailnet.report(old, |report| report.capability_version = Some(netmap::capability::MINIMUM));
    let mut streams = Streams::open(&fixture.tailnet);
    set_policy(&mut fixture.tailnet, |policy| {
        policy["postures"] = json!({"posture:oncall": ["node:os == 'linux'", "custom:oncall == true"]});
        policy["grants"][0]["srcPosture"] = json!(["posture:oncall"]);
    });
    let frames = streams.update(&fixture.tailnet);
    let text = "This machine does not meet a device posture. Some access is blocked. posture:oncall requires \
                custom:oncall == true.";
    assert_eq!((streams.messages(new).as_str(), &frames[&old]["Health"]), (text, &json!([text])));
    assert!(!frames[&new].to_string().contains("shop") && streams.messages(fixture.outsider).is_empty());

    let hour = std::time::Duration::from_secs(3_600);
    let (value, expiry) = (AttributeValue::Bool(true), Some(fixture.tailnet.now.after(hour)));
    let attribute = CustomAttribute { value, expiry, comment: String::new() };
    fixture.tailnet.must(Command::SetNodeAttribute { node: new, name: "custom:oncall".into(), attribute });
    streams.update(&fixture.tailnet);
    assert!(fixture.host_of(&streams, new).is_some() && streams.messages(new).is_empty());
    fixture.tailnet.wait(hour);
    streams.update(&fixture.tailnet);
    assert_eq!((fixture.host_of(&streams, new), streams.messages(new).as_str()), (None, text));
}

#[test]
fn a_preview_has_services_connectors_and_postures() {
    let app = json!({"name": "git", "connectors": ["tag:host"], "domains": ["*.example.com"]});
    let policy = json!({
        "tagOwners": {"tag:host": []},
        "postures": {"posture:ok": ["node:os == 'linux'", "custom:managed == true"]},
        "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [app]}}],
        "grants": [{"src": ["ann@"], "dst": ["svc:shop", "autogroup:internet"], "ip": ["*"], "srcPosture": ["posture:ok"]}],
    });
    let scenario = json!({
        "policy": policy.to_string(),
        "users": [{"id": 1, "name": "ann"}],
        "services": {"svc:shop": {"ipv4": "100.64.0.9", "approved_hosts": ["host"]}},
        "nodes": {
            "host": {"tags": ["tag:host"], "ipv4": "100.64.0.1", "services": ["svc:shop"], "app_connector": true},
            "laptop": {"user": "ann", "ipv4": "100.64.0.2", "hostinfo": {"OS": "linux"}, "attributes": {"custom:managed": true}},
            "phone": {"user": "ann", "ipv4": "100.64.0.3", "hostinfo": {"OS": "linux"}},
        },
    });
    let nodes = netmap::preview::preview(&serde_json::from_value(scenario).unwrap()).unwrap();
    assert_eq!(nodes["host"]["cap_map"]["service-host"], json!([{"svc:shop": ["100.64.0.9"]}]));
    assert_eq!(nodes["laptop"]["peers"]["host"]["primary_routes"], json!(["100.64.0.9/32"]));
    assert_eq!(nodes["laptop"]["cap_map"]["services/shop"][0]["Name"], "svc:shop");
    assert_eq!(nodes["laptop"]["connector_domains"], json!({"example.com": ["host"]}));
    assert_eq!(nodes["phone"]["failed_postures"], json!({"posture:ok": ["custom:managed == true"]}));
    assert!(!nodes["phone"].to_string().contains("shop"));
}

#[test]
fn clients_get_the_router_of_their_region_among_those_that_via_allows() {
    let mut tailnet = Tailnet::new(2);
    let user = tailnet.user("ann");
    let set_via = |tailnet: &mut Tailnet, via: &[&str]| {
        let grants = json!([{"src": ["ann@"], "dst": ["10.9.0.0/24"], "ip": ["*"], "via": via}]);
        let text = json!({"tagOwners": {"tag:a": [], "tag:b": []}, "grants": grants}).to_string().into();
        tailnet.must(Command::SetPolicy { text, author: "test".into() });
    };
    set_via(&mut tailnet, &["tag:a", "tag:b"]);
    let routers = [("tag:a", 1), ("tag:a", 2), ("tag:b", 2), ("tag:b", 3)].map(|(tag, region)| {
        let node = tailnet.join_tagged(&[tag], "router");
        let hostinfo = hostinfo_with("router", &["10.9.0.0/24"], json!({}));
        tailnet.report(node, |report| (report.hostinfo, report.home_derp) = (Some(hostinfo), Some(region)));
        tailnet.must(Command::ApproveRoutes { node, routes: ["10.9.0.0/24".parse().unwrap()].into() });
        node.0
    });
    let key = tailnet.key(Some(user), &[], false);
    let clients = [1, 2, 3, 4].map(|region| {
        let node = tailnet.join(&key, "laptop");
        tailnet.report(node, |report| report.home_derp = Some(region));
        node
    });
    let mut streams = Streams::open(&tailnet);
    let mut expect = |tailnet: &Tailnet, expected: [usize; 4]| {
        streams.update(tailnet);
        for (client, router) in clients.iter().zip(expected) {
            let peers = streams.maps[client].picture()["Peers"].as_object().unwrap().clone();
            let with_route = peers.values().filter(|peer| peer["PrimaryRoutes"] == json!(["10.9.0.0/24"]));
            assert_eq!(Vec::from_iter(with_route.map(|peer| peer["ID"].as_u64().unwrap())), [routers[router]]);
        }
    };
    expect(&tailnet, [0; 4]);
    let route_selection = RouteSelection::RegionalRoutingFailover;
    tailnet.must(Command::ApplySettings {
        settings: Settings { route_selection, ..(**tailnet.state.settings()).clone() },
    });
    expect(&tailnet, [0, 1, 3, 0]);
    set_via(&mut tailnet, &["tag:b"]);
    expect(&tailnet, [2, 2, 3, 2]);
    tailnet.must(Command::RouterHealth {
        node: NodeId(routers[3]),
        session: Some(SessionId(routers[3])),
        responds: false,
    });
    expect(&tailnet, [2; 4]);
}
