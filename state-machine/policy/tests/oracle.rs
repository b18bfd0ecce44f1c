//! The main property of the compiler: its results by class equal those of the reference implementation for each pair,
//! for random policies and tailnets, and also after nodes and users were added, removed and changed.

#[path = "common/naive.rs"]
mod naive;
#[path = "common/rng.rs"]
mod rng;

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use naive::Naive;
use policy::{CompiledPolicy, FilterRule, Policy, PolicyNode, PolicyPorts, Tailnet};
use rng::{SERVICES, TestRng, elect, put};
use serde_json::{Value, json};
use test_support::{check_seeds, seeds};

const CASES: u64 = 300;

/// Every second case has services, postures and app connectors.
fn case(rng: &mut TestRng, seed: u64) -> (Tailnet, Value) {
    match seed % 2 {
        0 => (rng.tailnet(), rng.policy()),
        _ => (rng.third_edition_tailnet(), rng.third_edition_policy()),
    }
}

#[test]
fn classes_say_what_pairs_say() {
    for seed in seeds(CASES) {
        let (tailnet, text) = case(&mut TestRng::new(seed), seed);
        let policy = Policy::parse(&text.to_string()).unwrap_or_else(|why| panic!("seed {seed}: {why}\n{text}")).policy;
        agree(seed, &CompiledPolicy::compile(&policy, tailnet.clone()), Some(&text), &tailnet);
    }
}

#[test]
fn without_a_policy_everybody_reaches_everybody() {
    for seed in seeds(200) {
        let (tailnet, _) = case(&mut TestRng::new(seed), seed);
        agree(seed, &CompiledPolicy::unset(tailnet.clone()), None, &tailnet);
    }
}

#[test]
fn changes_say_what_compiling_anew_says() {
    for seed in seeds(CASES / 10) {
        let mut rng = TestRng::new(seed ^ 0xabcd);
        let (mut tailnet, text) = case(&mut rng, seed);
        let policy = Policy::parse(&text.to_string()).unwrap_or_else(|why| panic!("seed {seed}: {why}\n{text}")).policy;
        let mut compiled = CompiledPolicy::compile(&policy, tailnet.clone());
        for _ in 0..12 {
            // Cached results must not survive an update.
            let asked = tailnet.nodes.keys().next().copied().unwrap_or(0);
            _ = (compiled.filter(asked), compiled.ssh(asked), compiled.attributes(asked));
            let moved = match seed % 2 == 1 && rng.roll(3) > 0 {
                true => third_edition_change(&mut rng, &mut tailnet),
                false => change(&mut rng, &mut tailnet),
            };
            let next = compiled.moved(tailnet.clone(), &moved);
            agree(seed, &next, Some(&text), &tailnet);
            keeps_its_promises(seed, &compiled, &next, &moved);
            compiled = next;
        }
    }
}

/// `policy why` agrees with the packet filter of the target, also for rules with `via`.
#[test]
fn why_says_what_filters_do() {
    let (mut through_routers, mut to_services, mut by_posture) = (0, 0, 0);
    check_seeds(CASES / 5, |seed| {
        let (tailnet, text) = case(&mut TestRng::new(seed ^ 0x5eed), seed);
        let compiled = CompiledPolicy::compile(&Policy::parse(&text.to_string()).unwrap().policy, tailnet.clone());
        let behind_routers: [IpAddr; 2] = [[10, 1, 2, 3].into(), [8, 8, 8, 8].into()];
        for (id, target) in &tailnet.nodes {
            let filter = compiled.filter(*id);
            let own = IpAddr::V4(target.ipv4.unwrap());
            for (other, source) in tailnet.nodes.iter().filter(|(other, _)| *other != id) {
                let from = IpAddr::V4(source.ipv4.unwrap());
                let asked = |to| compiled.why(from, to, Some(443), Some(6));
                let context = || format!("seed {seed}: {other} to {id}\npolicy {text}\ntailnet {:#?}", tailnet.nodes);
                assert_eq!(asked(own).allowed, lets_in(&filter, from, own), "{:?}, {}", asked(own), context());
                for rule in asked(own).rules {
                    assert_eq!(rule.misses.contains(&"posture"), !rule.posture_failures.is_empty(), "{}", context());
                    by_posture += usize::from(rule.misses == ["posture"]);
                }
                for behind in behind_routers {
                    let is_routed =
                        compiled.routes(*other, *id).iter().any(|route| !is_exit(route) && route.contains(&behind));
                    if is_routed && lets_in(&filter, from, behind) {
                        assert!(asked(behind).allowed, "{:?}, {}", asked(behind), context());
                        through_routers += 1;
                    }
                }
                for service in target.hosts.iter().map(|name| &tailnet.services[name]) {
                    let to = IpAddr::V4(service.ipv4.unwrap());
                    assert_eq!(asked(to).allowed, lets_in(&filter, from, to), "{:?}, {}", asked(to), context());
                    if asked(to).allowed {
                        let listed = compiled.services_of_class(compiled.class_of(*other).unwrap());
                        assert!(listed.contains(service) && compiled.sees(*other, *id), "{}", context());
                        to_services += 1;
                    }
                }
            }
        }
        through_routers > 50 && to_services > 50 && by_posture > 50
    });
    assert!(
        through_routers > 50 && to_services > 50 && by_posture > 50,
        "{through_routers} {to_services} {by_posture}"
    );
}

/// The policy's own tests, which are evaluated by class, agree with `policy why`.
#[test]
fn tests_say_what_why_says() {
    for seed in seeds(CASES / 10) {
        let mut rng = TestRng::new(seed ^ 0x7e57);
        let (tailnet, mut text) = (rng.third_edition_tailnet(), rng.third_edition_policy());
        let compiled = CompiledPolicy::compile(&Policy::parse(&text.to_string()).unwrap().policy, tailnet.clone());
        let nodes =
            tailnet.nodes.values().map(|node| (node.ipv4.unwrap().to_string(), node.addresses().take(1).collect()));
        let services = tailnet.services.values().map(|service| (service.name.clone(), service.addresses().collect()));
        let targets: Vec<(String, Vec<IpAddr>)> = nodes.chain(services).collect();
        let test = |source: &Arc<PolicyNode>| {
            let from = IpAddr::V4(source.ipv4.unwrap());
            let words = |wanted: bool| -> Vec<String> {
                let is_allowed = |to: &IpAddr| compiled.why(from, *to, Some(443), Some(6)).allowed;
                let matching = targets.iter().filter(|(_, addresses)| addresses.iter().any(is_allowed) == wanted);
                matching.map(|(name, _)| format!("{name}:443")).collect()
            };
            let attributes = source.posture.all();
            json!({"src": from, "srcPostureAttrs": attributes, "proto": "tcp", "accept": words(true), "deny": words(false)})
        };
        text["tests"] = tailnet.nodes.values().map(test).collect();
        // Tests assume a router for a tag of `via` that no node has; `why` does not.
        let has_nodes = |tag: &str| tailnet.nodes.values().any(|node| node.tags.iter().any(|own| own == tag));
        let mut via = text["grants"].as_array().into_iter().flatten().filter_map(|grant| grant["via"].as_array());
        if via.all(|tags| tags.is_empty() || tags.iter().filter_map(Value::as_str).any(has_nodes)) {
            let outcome = Policy::parse(&text.to_string()).unwrap().policy.run_tests(&tailnet);
            assert_eq!(outcome, Ok(()), "seed {seed}\npolicy {text}\ntailnet {tailnet:#?}");
        }
    }
}

/// What `same_numbers` and `same_routing` let callers skip has not changed.
fn keeps_its_promises(seed: u64, before: &CompiledPolicy, after: &CompiledPolicy, moved: &[u64]) {
    let others = || after.tailnet().nodes.keys().copied().filter(|node| !moved.contains(node));
    for viewer in others().filter(|_| before.same_numbers(after)) {
        assert_eq!(before.class_of(viewer), after.class_of(viewer), "seed {seed}");
        assert!(others().all(|peer| before.sees(viewer, peer) == after.sees(viewer, peer)), "seed {seed}");
        for router in after.tailnet().nodes.keys().filter(|_| before.same_routing(after)) {
            assert_eq!(before.routes(viewer, *router), after.routes(viewer, *router), "seed {seed}");
        }
    }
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

/// The same for services, attributes and learned routes.
fn third_edition_change(rng: &mut TestRng, tailnet: &mut Tailnet) -> Vec<u64> {
    let id = rng.one(&tailnet.nodes.keys().copied().collect::<Vec<u64>>());
    let mut node = (*tailnet.nodes[&id]).clone();
    let name = rng.one(&SERVICES[..2]);
    match rng.roll(8) {
        0 => _ = tailnet.services.remove(name),
        1 | 2 => _ = tailnet.services.insert(name.to_owned(), Arc::new(rng.service(name))),
        3 | 4 => node.posture = rng.attributes(),
        5 | 6 => rng.learn(&mut node),
        _ => node = rng.third_edition_node(id, tailnet),
    }
    let moved = if node == *tailnet.nodes[&id] { vec![] } else { vec![id] };
    put(tailnet, node);
    moved
}

fn agree(seed: u64, compiled: &CompiledPolicy, text: Option<&Value>, tailnet: &Tailnet) {
    let naive = Naive { policy: text, tailnet };
    let context = || format!("seed {seed}\npolicy {}\ntailnet {tailnet:#?}", text.unwrap_or(&Value::Null));
    for (id, node) in &tailnet.nodes {
        let (mut got, mut expected) = (filter(compiled, *id), naive.filter(node));
        // `*` lists the subnet routes. The reference merges a rule that repeats one of them with a rule that does not;
        // the compiler keeps both, which allows the same. So it is with two lists that only a posture makes equal.
        if text.is_some_and(|text| has_subnet_beside_wildcard(text) || text["postures"].is_object()) {
            (got, expected) = (merged(&got), merged(&expected));
        }
        assert_eq!(got, expected, "filter of {id}, {}", context());
        assert_eq!(shells(compiled, *id), naive.ssh(node), "shells of {id}, {}", context());
        let attributes: BTreeSet<String> = compiled.attributes(*id).keys().cloned().collect();
        assert_eq!(attributes, naive.attributes(node), "attributes of {id}, {}", context());
        let class = compiled.class_of(*id).unwrap();
        let services: Vec<String> =
            compiled.services_of_class(class).iter().map(|service| service.name.clone()).collect();
        assert_eq!(services, naive.services(node), "services of {id}, {}", context());
        let apps: Vec<_> =
            compiled.apps_of_class(class).iter().map(|(app, nodes)| (app.name.clone(), nodes.clone())).collect();
        assert_eq!(apps, naive.apps(node), "apps of {id}, {}", context());
        assert_eq!(compiled.is_connector_class(class), naive.is_connector(node), "connector {id}, {}", context());
        assert_eq!(compiled.posture_failures(*id), naive.posture_failures(node), "postures of {id}, {}", context());
        for (other, peer) in &tailnet.nodes {
            assert_eq!(compiled.sees(*id, *other), naive.sees(node, peer), "{id} sees {other}, {}", context());
            if id != other {
                let routes = compiled.routes(*id, *other);
                assert_eq!(routes, naive.routes(node, 0, peer), "routes of {id} through {other}, {}", context());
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
                known.dedup_by(|a, b| a == b && ["0.0.0.0:53", "2000:::53"].iter().any(|probe| a == probe));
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
