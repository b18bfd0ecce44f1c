//! The main property of the compiler: its results by class equal those of the reference implementation for each pair,
//! for random policies and tailnets, and also after nodes and users were added, removed and changed.

#[path = "common/naive.rs"]
mod naive;
#[path = "common/rng.rs"]
mod rng;

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use naive::Naive;
use policy::{CompiledPolicy, FilterRule, Policy, PolicyPorts, Tailnet};
use rng::{TestRng, elect, put};
use serde_json::{Value, json};

const CASES: u64 = 2500;

#[test]
fn classes_say_what_pairs_say() {
    for seed in 1..=CASES {
        let mut rng = TestRng::new(seed);
        let (tailnet, text) = (rng.tailnet(), rng.policy());
        let policy = Policy::parse(&text.to_string()).unwrap_or_else(|why| panic!("seed {seed}: {why}\n{text}")).policy;
        agree(seed, &CompiledPolicy::compile(&policy, tailnet.clone()), Some(&text), &tailnet);
    }
}

#[test]
fn without_a_policy_everybody_reaches_everybody() {
    for seed in 1..=200 {
        let tailnet = TestRng::new(seed).tailnet();
        agree(seed, &CompiledPolicy::unset(tailnet.clone()), None, &tailnet);
    }
}

#[test]
fn changes_say_what_compiling_anew_says() {
    for seed in 1..=CASES / 10 {
        let mut rng = TestRng::new(seed ^ 0xabcd);
        let (mut tailnet, text) = (rng.tailnet(), rng.policy());
        let policy = Policy::parse(&text.to_string()).unwrap_or_else(|why| panic!("seed {seed}: {why}\n{text}")).policy;
        let mut compiled = CompiledPolicy::compile(&policy, tailnet.clone());
        for _ in 0..12 {
            // Cached results must not survive an update.
            let asked = tailnet.nodes.keys().next().copied().unwrap_or(0);
            _ = (compiled.filter(asked), compiled.ssh(asked), compiled.attributes(asked));
            let moved = change(&mut rng, &mut tailnet);
            compiled = compiled.moved(tailnet.clone(), &moved);
            agree(seed, &compiled, Some(&text), &tailnet);
        }
    }
}

/// `policy why` agrees with the packet filter of the target, also for rules with `via`.
#[test]
fn why_says_what_filters_do() {
    let mut through_routers = 0;
    for seed in 1..=CASES / 5 {
        let mut rng = TestRng::new(seed ^ 0x5eed);
        let (tailnet, text) = (rng.tailnet(), rng.policy());
        let compiled = CompiledPolicy::compile(&Policy::parse(&text.to_string()).unwrap().policy, tailnet.clone());
        let subnet: IpAddr = "10.1.2.3".parse().unwrap();
        for (id, target) in &tailnet.nodes {
            let filter = compiled.filter(*id);
            let own = IpAddr::V4(target.ipv4.unwrap());
            for (other, source) in tailnet.nodes.iter().filter(|(other, _)| *other != id) {
                let from = IpAddr::V4(source.ipv4.unwrap());
                let asked = |to| compiled.why(from, to, Some(443), Some(6));
                let context = || format!("seed {seed}: {other} to {id}\npolicy {text}\ntailnet {:#?}", tailnet.nodes);
                assert_eq!(asked(own).allowed, lets_in(&filter, from, own), "{:?}, {}", asked(own), context());
                let is_routed =
                    compiled.routes(*other, *id).iter().any(|route| !is_exit(route) && route.contains(&subnet));
                if is_routed && lets_in(&filter, from, subnet) {
                    assert!(asked(subnet).allowed, "{:?}, {}", asked(subnet), context());
                    through_routers += 1;
                }
            }
        }
    }
    assert!(through_routers > 50, "{through_routers}");
}

fn is_exit(route: &ipnet::IpNet) -> bool {
    route.prefix_len() == 0
}

/// Whether a filter passes TCP to port 443.
fn lets_in(filter: &[FilterRule], from: IpAddr, to: IpAddr) -> bool {
    let address_of = |word: &str| word.parse::<IpAddr>().unwrap();
    let holds = |word: &str, address: IpAddr| match (word.split_once('-'), word.parse::<ipnet::IpNet>()) {
        (Some((first, last)), _) => (address_of(first)..=address_of(last)).contains(&address),
        (None, Ok(net)) => net.contains(&address),
        (None, Err(_)) => word == "*" || word.parse() == Ok(address),
    };
    filter.iter().any(|rule| match rule {
        FilterRule::Network { sources, destinations, protocol } => {
            protocol.is_none_or(|protocol| protocol == 6)
                && sources.words().iter().any(|word| holds(word, from))
                && destinations.iter().any(|(word, ports)| ports.contains(443) && holds(word, to))
        }
        FilterRule::Application { .. } => false,
    })
}

/// Applies one random change, and returns the nodes it concerns.
fn change(rng: &mut TestRng, tailnet: &mut Tailnet) -> Vec<u64> {
    let ids: Vec<u64> = tailnet.nodes.keys().copied().collect();
    let fresh = 1 + rng.roll(20);
    match rng.roll(4) {
        0 if ids.len() > 1 => {
            let id = rng.one(&ids);
            tailnet.nodes.remove(&id);
            elect(tailnet);
            vec![id]
        }
        1 => {
            let users: Vec<u64> = tailnet.users.keys().copied().collect();
            let user = rng.one(&users);
            tailnet.users.insert(user, Arc::new(rng.user(user)));
            tailnet.nodes.values().filter(|node| node.user == Some(user)).map(|node| node.id).collect()
        }
        _ => {
            let node = rng.node(fresh, tailnet);
            put(tailnet, node);
            vec![fresh]
        }
    }
}

fn agree(seed: u64, compiled: &CompiledPolicy, text: Option<&Value>, tailnet: &Tailnet) {
    let naive = Naive { policy: text, tailnet };
    let context = || format!("seed {seed}\npolicy {}\ntailnet {:#?}", text.unwrap_or(&Value::Null), tailnet.nodes);
    for (id, node) in &tailnet.nodes {
        let (mut got, mut expected) = (filter(compiled, *id), naive.filter(node));
        // `*` lists the subnet routes. The reference merges a rule that repeats one of them with a rule that does not;
        // the compiler keeps both, which allows the same.
        if text.is_some_and(has_subnet_beside_wildcard) {
            (got, expected) = (merged(&got), merged(&expected));
        }
        assert_eq!(got, expected, "filter of {id}, {}", context());
        assert_eq!(shells(compiled, *id), naive.ssh(node), "shells of {id}, {}", context());
        let attributes: BTreeSet<String> = compiled.attributes(*id).keys().cloned().collect();
        assert_eq!(attributes, naive.attributes(node), "attributes of {id}, {}", context());
        for (other, peer) in &tailnet.nodes {
            assert_eq!(compiled.sees(*id, *other), naive.sees(node, peer), "{id} sees {other}, {}", context());
            if id != other {
                let routes = compiled.routes(*id, *other);
                assert_eq!(routes, naive.routes(node, peer), "routes of {id} through {other}, {}", context());
            }
        }
    }
}

fn filter(compiled: &CompiledPolicy, node: u64) -> Vec<Value> {
    let internet = |word: &str| word.contains('-');
    let rules = compiled.filter(node).into_iter().map(|rule| match rule {
        FilterRule::Network { sources, destinations, protocol } => {
            let spelled = |(word, ports): &(String, PolicyPorts)| match (internet(word), word.starts_with("0.0.0.0-")) {
                (true, false) => None,
                (true, true) => Some(format!("internet:{ports}")),
                (false, _) => Some(format!("{word}:{ports}")),
            };
            let mut dst: Vec<String> = destinations.iter().filter_map(spelled).collect();
            dst.sort();
            json!({"src": sources.words().iter().collect::<BTreeSet<_>>(), "dst": dst, "proto": protocol})
        }
        FilterRule::Application { sources, destinations, capabilities } => {
            let dsts: BTreeSet<String> = destinations.iter().map(ToString::to_string).collect();
            json!({"src": sources.words().iter().collect::<BTreeSet<_>>(), "dsts": dsts, "caps": *capabilities})
        }
    });
    rules.collect()
}

fn has_subnet_beside_wildcard(policy: &Value) -> bool {
    let rules = ["acls", "grants"].into_iter().filter_map(|section| policy[section].as_array()).flatten();
    rules.filter_map(|rule| rule["src"].as_array()).any(|sources| {
        let mut words = sources.iter().filter_map(Value::as_str);
        words.clone().any(|word| word == "*") && words.any(|word| word == "office" || word.contains('/'))
    })
}

/// The rules in a fixed order, with one network rule for each list of sources and protocol.
fn merged(rules: &[Value]) -> Vec<Value> {
    let mut merged: Vec<Value> = Vec::new();
    for rule in rules {
        let is_alike = |known: &&mut Value| {
            ["src", "proto", "caps"].iter().all(|field| known[field] == rule[field]) && rule["dst"].is_array()
        };
        match merged.iter_mut().find(is_alike).and_then(|known| known["dst"].as_array_mut()) {
            Some(known) => {
                known.extend(rule["dst"].as_array().unwrap().iter().cloned());
                known.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
            }
            None => merged.push(rule.clone()),
        }
    }
    merged.sort_by_key(Value::to_string);
    merged
}

fn shells(compiled: &CompiledPolicy, node: u64) -> Vec<Value> {
    let of = |rule: &policy::SshRule| {
        let from: BTreeSet<String> = rule.principals.iter().map(ToString::to_string).collect();
        json!({"from": from, "users": rule.users, "check": rule.check})
    };
    compiled.ssh(node).iter().map(of).collect()
}
