//! The DNS configuration of single viewers, and what else a client is told about itself.

mod common;

use std::sync::Arc;

use common::{Tailnet, hostinfo};
use netmap::{Atlas, Delta, FramePart, delta, full_map, full_map_frame};
use serde_json::{Value, json};
use state_machine::*;

/// The nodes `ann`, `bob` and `eve`, each of a user of that name.
fn tailnet(change: impl FnOnce(&mut Settings)) -> (Tailnet, [NodeId; 3]) {
    let mut tailnet = Tailnet::new(2);
    let nodes = ["ann", "bob", "eve"].map(|name| {
        let user = tailnet.user(name);
        let key = tailnet.key(Some(user), &[], false);
        tailnet.join(&key, name)
    });
    let mut settings = (**tailnet.state.settings()).clone();
    change(&mut settings);
    tailnet.must(Command::ApplySettings { settings });
    (tailnet, nodes)
}

/// Applies a command; returns the field `DNSConfig` of each node's next frame, or null.
fn sent_after(tailnet: &mut Tailnet, nodes: [NodeId; 3], command: Command) -> [Value; 3] {
    let known = Atlas::draw(&tailnet.latest());
    tailnet.must(command);
    let latest = known.redraw(&tailnet.latest());
    nodes.map(|viewer| match delta(&known, &latest, viewer, &tailnet.moment()) {
        Delta::Frame(frame) => serde_json::from_slice::<Value>(&frame.to_json()).unwrap()["DNSConfig"].take(),
        _ => Value::Null,
    })
}

fn policy(text: &str) -> Command {
    Command::SetPolicy { text: text.into(), author: "test".into() }
}

#[test]
fn an_alias_follows_its_node_for_those_who_see_it() {
    let (mut tailnet, nodes) = tailnet(|settings| settings.dns_aliases = [("git".into(), "bob".into())].into());
    let only_ann = policy(r#"{"acls": [{"action": "accept", "src": ["ann@"], "dst": ["bob@:22"]}]}"#);
    let [ann, bob, eve] = sent_after(&mut tailnet, nodes, only_ann);
    assert!(ann.is_null() && bob.is_null());
    assert!(eve.is_object() && !eve.to_string().contains("git"), "{eve}");

    let moved = Command::SetNodeAddresses { node: nodes[1], ipv4: Some([100, 64, 9, 9].into()), ipv6: None };
    let [ann, bob, eve] = sent_after(&mut tailnet, nodes, moved);
    assert_eq!(ann["ExtraRecords"][3], json!({"Name": "git.tail.example.net", "Value": "100.64.9.9"}));
    assert_eq!((bob, eve), (ann, Value::Null));

    let [ann, _, eve] = sent_after(&mut tailnet, nodes, Command::RenameNode { node: nodes[1], name: "old".into() });
    assert!(ann.is_object() && ann.get("ExtraRecords").is_none() && eve.is_null());
}

#[test]
fn an_alias_has_no_ipv4_address_for_a_node_without_one() {
    let (mut tailnet, nodes) = tailnet(|settings| settings.dns_aliases = [("git.example".into(), "bob".into())].into());
    let [ann, _, eve] =
        sent_after(&mut tailnet, nodes, policy(r#"{"nodeAttrs": [{"target": ["ann@"], "attr": ["disable-ipv4"]}]}"#));
    assert_eq!(ann["ExtraRecords"], json!([{"Name": "git.example", "Value": "fd7a:115c:a1e0::2"}]));
    assert!(eve.is_null());
}

#[test]
fn attributes_choose_the_profile_of_next_dns() {
    let (mut tailnet, nodes) = tailnet(|settings| {
        settings.split_dns = [("corp.example".into(), vec!["https://dns.nextdns.io/cc33".into()])].into();
    });
    let text = r#"{"nodeAttrs": [{"target": ["ann@"], "attr": ["nextdns:aa11"]},
        {"target": ["bob@"], "attr": ["nextdns:no-device-info"]}]}"#;
    let sent =
        sent_after(&mut tailnet, nodes, policy(text)).map(|dns| dns["Routes"]["corp.example"][0]["Addr"].clone());
    let of_ann = "https://dns.nextdns.io/aa11?device_ip=100.64.0.1&device_model=linux&device_name=ann";
    assert_eq!(sent, [json!(of_ann), json!("https://dns.nextdns.io/cc33"), Value::Null]);
}

#[test]
fn viewers_with_different_resolvers_share_the_records() {
    let record =
        |number| DnsRecord { name: format!("host{number}"), kind: "A".into(), value: [192, 0, 2, number].into() };
    let (tailnet, nodes) = tailnet(|settings| {
        settings.nameservers = vec!["https://dns.nextdns.io/cc33".into()];
        settings.extra_records = (1..50).map(record).collect();
    });
    let atlas = Atlas::draw(&tailnet.latest());
    let [ann, bob, _] = nodes.map(|viewer| {
        let frame = full_map_frame(&atlas, viewer, &tailnet.moment()).unwrap();
        netmap::frame_rules::check(&frame.to_json()).unwrap();
        let shared = |part: &FramePart| if let FramePart::Shared(chunk) = part { Some(chunk.clone()) } else { None };
        frame.parts().iter().rev().find_map(shared).unwrap()
    });
    assert!(Arc::ptr_eq(&ann, &bob));
}

#[test]
fn a_client_is_told_that_routes_were_left_out() {
    let (mut tailnet, [ann, ..]) = tailnet(|_| {});
    let routes: Vec<String> = (0..1_100).map(|number| format!("10.0.{}.{}/32", number / 256, number % 256)).collect();
    let routes: Vec<&str> = routes.iter().map(String::as_str).collect();
    tailnet.report(ann, |report| report.hostinfo = Some(hostinfo("ann", &routes)));
    assert_eq!(tailnet.state.node(ann).unwrap().hostinfo.routable_ips.len(), 1_024);
    let map = full_map(&Atlas::draw(&tailnet.latest()), ann, &tailnet.moment()).unwrap();
    netmap::frame_rules::check(&map).unwrap();
    let map: Value = serde_json::from_slice(&map).unwrap();
    assert!(map["DisplayMessages"]["report-too-large"]["Text"].as_str().unwrap().contains("at least 76 of the"));
}
