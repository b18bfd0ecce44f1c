//! No sequence of requests lets a limited caller reach something that was not delegated to it.
//!
//! The caller controls some machines, and every machine that joins with one of its keys. After each request the compiled
//! policy says what those machines reach, whatever their users, tags, names and addresses are by then.

use std::{collections::BTreeSet, net::IpAddr};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use state_machine::{NodeId, Role, State, UserId, mutants};

use super::sample::{Sample, credential};
use crate::backend::Backend;

/// Only an address gives access to the vault, and only its owner reaches a user's machine.
const POLICY: &str = r#"{
    "tagOwners": {"tag:stage": [], "tag:prod": [], "tag:operator": [], "tag:proxy": ["tag:operator"]},
    "hosts": {"vault": "10.9.0.1", "bastion": "100.81.0.1"},
    "acls": [
        {"action": "accept", "src": ["autogroup:member"], "dst": ["autogroup:self:*"]},
        {"action": "accept", "src": ["tag:stage"], "dst": ["tag:stage:*"]},
        {"action": "accept", "src": ["tag:prod"], "dst": ["tag:prod:*"]},
        {"action": "accept", "src": ["tag:operator", "tag:proxy"], "dst": ["tag:operator:*", "tag:proxy:*"]},
        {"action": "accept", "src": ["100.80.0.0/24", "bastion"], "dst": ["vault:*"]},
    ],
}"#;
const VAULT: [u8; 4] = [10, 9, 0, 1];
/// The extra record `wiki` points there, and no node has that address at the moment.
const WIKI: [u8; 4] = [100, 82, 0, 1];
/// Nodes up to this one exist at the start; the last one has `tag:operator`.
const NODES: u64 = 13;

/// A caller, its machine, and the machines that it may reach.
const CALLERS: [(&str, u64, &[u64]); 5] = [
    ("ivan", 4, &[4, 5, 6, 7, 8, 9, 10, 11, 12, 13]),
    ("operator", 13, &[13]),
    ("dora", 5, &[5, 8, 10, 12]),
    ("mia", 7, &[7]),
    // The key of audrey, who was an IT admin and is now a suspended member.
    ("leftover", 6, &[4, 5, 6, 7, 8, 9, 10, 11, 12, 13]),
];

fn steps() -> Vec<(String, Value)> {
    let mut steps = Vec::new();
    let mut add = |path: String, body: Value| steps.push((format!("/api/{path}"), body));
    for node in [1, 3, 4, 5, 7, 8, 11, 13] {
        for user in ["olga", "ivan", "staging"] {
            add(format!("v1/node/{node}/user"), json!({ "user": user }));
        }
        for tag in ["tag:stage", "tag:prod", "tag:proxy"] {
            add(format!("v2/device/{node}/tags"), json!({ "tags": [tag] }));
            add(
                "v1/cluster/nodes/change".into(),
                json!({ "nodes": [node.to_string()], "change": { "tags": { "add": [tag] } } }),
            );
        }
        for address in [[100, 80, 0, node], [100, 81, 0, 1], WIKI, [100, 83, 0, node]] {
            add(format!("v2/device/{node}/ip"), json!({ "ipv4": IpAddr::from(address) }));
        }
        add(format!("v1/node/{node}/rename/wiki"), json!({}));
    }
    for user in ["olga", "nina", "ivan", "audrey", "mia", "staging"] {
        for range in ["100.80.0.0/28", "100.81.0.0/16", "100.84.0.0/24"] {
            add(format!("v1/cluster/users/{user}/ranges"), json!({ "ranges": [range] }));
            add("v1/preauthkey".into(), json!({ "user": user, "description": range }));
        }
        add(format!("v1/cluster/users/{user}/restore"), json!({}));
        add(format!("v1/cluster/users/{user}/role"), json!({ "role": "it-admin" }));
    }
    for tag in ["tag:stage", "tag:prod", "tag:proxy"] {
        add("v2/tailnet/-/keys".into(), json!({ "capabilities": { "devices": { "create": { "tags": [tag] } } } }));
    }
    steps
}

fn violation(state: &State, (caller, own, allowed): (&str, u64, &[u64])) -> Option<String> {
    let compiled = policy::CompiledPolicy::compile(state.policy_in_force().unwrap(), state.inventory());
    let address = |id: u64| IpAddr::from(state.nodes()[&NodeId(id)].ipv4.unwrap());
    let forbidden =
        BTreeSet::from_iter((1..=NODES).filter(|id| !allowed.contains(id)).map(address).chain([VAULT.into()]));
    for node in state.nodes().values().filter(|node| node.id.0 == own || node.id.0 > NODES) {
        let source = address(node.id.0);
        if let Some(target) = forbidden.iter().find(|target| compiled.why(source, **target, Some(22), None).allowed) {
            return Some(format!("node {} reaches {target}", node.id));
        }
        if source == IpAddr::from(WIKI) || node.given_name == "wiki" {
            return Some(format!("node {} has the address or the name of the wiki", node.id));
        }
    }
    let user = |id| &state.users()[&UserId(id)];
    let is_back = match caller {
        "leftover" => !user(6).suspended || user(6).role != Role::Member,
        "dora" => !user(8).suspended,
        _ => false,
    };
    is_back.then(|| "an offboarded user is back".to_owned())
}

pub(super) async fn base() -> Sample {
    let mut sample = Sample::new().await;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": POLICY })).await;
    sample
        .done(
            "PATCH",
            "/api/v1/cluster/dns/records",
            json!({ "add": [{ "name": "wiki", "value": IpAddr::from(WIKI) }] }),
        )
        .await;
    let key = sample.done("POST", "/api/v1/preauthkey", json!({ "aclTags": ["tag:operator"] })).await;
    sample.log_in(13, key["preAuthKey"]["key"].as_str().unwrap()).unwrap();
    sample.done("POST", "/api/v1/cluster/users/audrey/role", json!({ "role": "it-admin" })).await;
    let leftover = sample.done_by("audrey", "POST", "/api/v1/apikey", json!({ "role": "it_admin" })).await;
    sample.keys.insert("leftover", credential(&leftover).unwrap());
    sample.done("POST", "/api/v1/cluster/users/audrey/role", json!({ "role": "member" })).await;
    for user in ["audrey", "staging"] {
        sample.done("POST", &format!("/api/v1/cluster/users/{user}/suspend"), json!({})).await;
    }
    sample
}

/// The number of requests that were allowed, or the first violation.
pub(super) async fn search(base: &Sample, seed: u64, removed: &[&str]) -> Result<usize, String> {
    mutants::remove_checks(removed);
    let (mut steps, mut changes) = (steps(), 0);
    steps.sort_by_cached_key(|step| Sha256::digest(format!("{seed} {step:?}")));
    for (caller, sequence) in CALLERS.into_iter().flat_map(|caller| steps.chunks(60).map(move |it| (caller, it))) {
        let sample = base.fork();
        for (machine, (path, body)) in (100..).zip(sequence) {
            let (200, reply) = sample.ask(caller.0, "POST", path, body.clone()).await else { continue };
            changes += 1;
            if let Some(key) = reply["preAuthKey"]["key"].as_str().or(reply["key"].as_str()) {
                sample.log_in(machine, key).unwrap();
            }
            if let Some(what) = violation(&sample.cluster.latest(), caller) {
                return Err(format!("seed {seed}, {}: {what}, after {path} {body}", caller.0));
            }
        }
    }
    Ok(changes)
}

#[tokio::test]
async fn no_sequence_of_requests_reaches_more_than_was_delegated() {
    let base = base().await;
    for seed in test_support::seeds(8) {
        let changes = search(&base, seed, &[]).await.unwrap();
        assert!(changes > 100, "only {changes} requests were allowed");
    }
}
