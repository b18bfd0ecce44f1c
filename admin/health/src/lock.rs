//! Findings about tailnet lock.

use std::collections::BTreeMap;

use api::lock::{LockProblem, LockedNode};
use state_machine::{Finding, Node, State, findings, tailnet_lock::KEYS_MAX};

pub fn problems(state: &State) -> Vec<LockedNode> {
    let mut nodes = Vec::from_iter(state.nodes().values().filter_map(|node| LockedNode::of(state, node)));
    nodes.sort_by_key(|node| node.problem);
    nodes
}

/// Every node is behind for a moment after each update, so only the lock's own status shows that.
fn is_lasting(node: &LockedNode) -> bool {
    node.problem != LockProblem::NotCurrent
}

pub fn problem_of(state: &State, node: &Node) -> Option<LockedNode> {
    LockedNode::of(state, node).filter(is_lasting)
}

pub fn all(state: &State) -> impl Iterator<Item = Finding> {
    // A provider offboards users, and keys expire, without a reply in which that could be said.
    let inactive = state.signing_nodes().filter(|node| state.active_node(node.id).is_err());
    let inactive = inactive.map(|node| still_trusted(state, node).with("inactive", true));
    problems(state).into_iter().filter(is_lasting).map(|node| node.finding()).chain(inactive).chain(of_keys(state))
}

/// One for each key.
pub fn usable_signers(state: &State) -> Vec<&Node> {
    let nodes = Vec::from_iter(state.signing_nodes().filter(|node| state.active_node(node.id).is_ok()));
    // Any node can report a key, which is public. The oldest one is least likely to have copied it.
    BTreeMap::from_iter(nodes.into_iter().rev().map(|node| (node.nl_key, &**node))).into_values().collect()
}

pub fn of_keys(state: &State) -> Vec<Finding> {
    let Some(chain) = state.lock().filter(|_| !state.is_subset()) else { return Vec::new() };
    let few = match usable_signers(state)[..] {
        [] => Some(findings::no_signing_node()),
        [only] => Some(findings::one_signing_node(&only.given_name)),
        _ => None,
    };
    let count = chain.authority().keys.len();
    few.into_iter()
        .chain((count >= KEYS_MAX * 3 / 4).then(|| findings::lock_keys_nearly_full(count, KEYS_MAX)))
        .collect()
}

/// Only the node says that the key is its own. One that names another node's key must not get that key removed.
pub fn still_trusted(state: &State, node: &Node) -> Finding {
    let (name, key) = (&node.given_name, node.nl_key.for_people());
    match state.signing_nodes().find(|other| other.nl_key == node.nl_key && other.machine_key != node.machine_key) {
        Some(other) => findings::lock_key_shared(name, &other.given_name, key, ""),
        None => findings::lock_key_still_trusted(name, key, ""),
    }
}
