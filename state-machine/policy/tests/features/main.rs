//! Services, app connectors, device postures and Taildrop, by example. `oracle.rs` covers their combinations.

mod connectors;
mod postures;
mod services;
mod taildrop;

use std::{net::IpAddr, sync::Arc};

use policy::{CompiledPolicy, FilterRule, Policy, PolicyEdition, PolicyNode, PolicyUser, Ranges, Tailnet};
use serde_json::{Value, json};

const ALICE: u64 = 1;
const BOB: u64 = 2;
const SERVER: u64 = 3;
const ALICE_PHONE: u64 = 4;

fn tailnet() -> Tailnet {
    let mut tailnet = Tailnet::default();
    for (id, name) in [(1, "alice"), (2, "bob")] {
        tailnet.users.insert(id, Arc::new(PolicyUser { id, name: name.into(), ..PolicyUser::default() }));
    }
    for (id, user) in [(ALICE, Some(1)), (BOB, Some(2)), (SERVER, None), (ALICE_PHONE, Some(1))] {
        let tags = if user.is_none() { vec!["tag:server".to_owned()] } else { vec![] };
        let ipv4 = Some([100, 64, 0, id as u8].into());
        tailnet.nodes.insert(id, Arc::new(PolicyNode { id, user, tags, ipv4, online: true, ..PolicyNode::default() }));
    }
    tailnet
}

fn change(tailnet: &mut Tailnet, node: u64, edit: impl FnOnce(&mut PolicyNode)) {
    edit(Arc::make_mut(&mut tailnet.nodes[&node]));
}

/// Makes the server the primary of these routes.
fn advertise(tailnet: &mut Tailnet, routes: &[&str]) {
    let mut routes: Vec<ipnet::IpNet> = routes.iter().map(|route| route.parse().unwrap()).collect();
    routes.sort();
    tailnet.primaries = routes.iter().map(|route| (*route, SERVER)).collect();
    change(tailnet, SERVER, |server| server.routes = routes);
}

fn text(sections: &Value) -> String {
    let mut policy = sections.clone();
    policy["tagOwners"] = json!({"tag:server": [], "tag:prod": []});
    policy.to_string()
}

fn parse(sections: &Value) -> Policy {
    Policy::parse(&text(sections)).unwrap_or_else(|error| panic!("{error}\n{sections}")).policy
}

fn compile(sections: &Value, tailnet: &Tailnet) -> CompiledPolicy {
    CompiledPolicy::compile(&parse(sections), tailnet.clone())
}

fn grant(source: &str, destination: &str) -> Value {
    json!({"src": [source], "dst": [destination], "ip": ["tcp:443"]})
}

#[track_caller]
fn assert_refused(sections: &Value, expected: &str) {
    let outcome = Policy::parse(&text(sections)).and_then(|parsed| parsed.policy.check(&tailnet()));
    let error = outcome.err().unwrap_or_else(|| panic!("accepted: {sections}")).to_string();
    assert!(error.contains(expected), "{sections}\n  said     {error}\n  expected {expected}");
}

#[track_caller]
fn assert_warnings(sections: &Value, expected: &[&str]) {
    let warnings = Policy::parse(&text(sections)).unwrap().warnings;
    let fit = warnings.iter().zip(expected).all(|(warning, part)| warning.message.contains(part));
    assert!(fit && warnings.len() == expected.len(), "{sections}\n  said     {warnings:?}\n  expected {expected:?}");
}

fn address(node: u64) -> String {
    format!("100.64.0.{node}")
}

/// Whether the filter of a node passes TCP.
fn passes(compiled: &CompiledPolicy, node: u64, from: &str, (to, port): (&str, u16)) -> bool {
    let (from, to): (IpAddr, IpAddr) = (from.parse().unwrap(), to.parse().unwrap());
    compiled.filter(node).iter().any(|rule| match rule {
        FilterRule::Network { sources, destinations, protocol } => {
            protocol.is_none_or(|protocol| protocol == 6)
                && Ranges::of_words(sources.words()).contains(from)
                && destinations.iter().any(|(word, ports)| {
                    ports.contains(port) && Ranges::of_words(std::slice::from_ref(word)).contains(to)
                })
        }
        FilterRule::Application { .. } => false,
    })
}

/// The capabilities that the filter of a node gives to a source at an address.
fn capabilities(compiled: &CompiledPolicy, node: u64, from: &str, to: &str) -> Vec<String> {
    let (from, to): (IpAddr, IpAddr) = (from.parse().unwrap(), to.parse().unwrap());
    let granted = compiled.filter(node).into_iter().flat_map(|rule| match rule {
        FilterRule::Application { sources, destinations, capabilities }
            if Ranges::of_words(sources.words()).contains(from) && Ranges::of(&destinations).contains(to) =>
        {
            capabilities.keys().cloned().collect()
        }
        _ => Vec::new(),
    });
    granted.collect()
}

#[test]
fn an_ip_set_keeps_its_addresses_beside_a_source_that_overlaps_it() {
    let rule = json!({"src": ["ipset:two", "tag:server"], "dst": ["bob@"], "ip": ["*"]});
    let policy = json!({"ipsets": {"ipset:two": [address(ALICE), address(SERVER)]}, "grants": [rule]});
    let compiled = compile(&policy, &tailnet());
    for (source, is_open) in [(ALICE, true), (SERVER, true), (ALICE_PHONE, false)] {
        assert_eq!(passes(&compiled, BOB, &address(source), (&address(BOB), 443)), is_open, "{source}");
    }
}

/// Old logs are replayed, so what was refused must stay refused.
#[test]
fn released_editions_refuse_what_came_later() {
    let table = [
        (r#"{"postures":{"posture:a":[]}}"#, "postures: device postures are not supported"),
        (r#"{"grants":[{"ip":["*"],"srcPosture":["posture:a"]}]}"#, "srcPosture: device postures are not supported"),
        (r#"{"tests":[{"srcPostureAttrs":{}}]}"#, "srcPostureAttrs: device postures are not supported"),
        (r#"{"grants":[{"dst":["svc:a"]}]}"#, "services are not supported"),
        (r#"{"grants":[{"app":{"tailscale.com/cap/file-send":[]}}]}"#, "must not be in the tailscale.com domain"),
        (r#"{"ssh":[{"srcPosture":[],"action":"accept","users":["root"]}]}"#, "unknown field \"srcPosture\""),
        (r#"{"sshTests":[{"srcPostureAttrs":{}}]}"#, "unknown field \"srcPostureAttrs\""),
    ];
    for edition in [PolicyEdition::First, PolicyEdition::Second] {
        for (text, expected) in table {
            let error = Policy::parse_as(edition, text).unwrap_err();
            assert!(error.message.ends_with(expected), "{error}");
        }
    }
}

#[test]
fn what_released_editions_ignored_still_loads() {
    for (sections, expected) in [
        (json!({"autoApprovers": {"services": 7}}), &["services must be an object", "approves no host"][..]),
        (json!({"nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [7]}}]}), &["an app must be"]),
        (json!({"postures": [], "defaultSrcPosture": {}, "grants": [{"ip": ["*"], "srcPosture": []}]}), &[]),
    ] {
        Policy::parse_as(PolicyEdition::Second, &text(&sections)).unwrap();
        let stored = Policy::parse_stored(&text(&sections)).unwrap();
        let fit = stored.outdated().iter().zip(expected).all(|(warning, part)| warning.message.contains(part));
        assert!(fit && stored.outdated().len() == expected.len(), "{:?}", stored.outdated());
    }
}

#[test]
fn an_error_quotes_the_policy_unchanged() {
    for source in ["rename users, x", "a\" rename users, x"] {
        assert_refused(&json!({"grants": [grant(source, "*")]}), &format!("{source:?}"));
    }
}
