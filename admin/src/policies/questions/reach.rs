//! Who reaches a node under the policy in force, and whom it reaches.

use std::collections::BTreeMap;

use api::policy::NodeGroup;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{NodeId, State};

use super::impact::{ReachableServices, group};

/// Both directions, by what is allowed.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeReach {
    from: Vec<AllowedServices>,
    to: Vec<AllowedServices>,
}

/// Nodes, and what may be sent from them or to them.
#[derive(Debug, Serialize, JsonSchema)]
struct AllowedServices {
    nodes: NodeGroup,
    /// `443`, `tcp:22`, `ssh as root`.
    what: Vec<String>,
}

/// Nodes of one class have the same rules, so one of them stands for all.
pub(super) fn of(state: &State, node: NodeId) -> NodeReach {
    let compiled = super::why::compiled_in_force(state);
    let mut classes: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for other in compiled.tailnet().nodes.keys().filter(|other| **other != node.0) {
        classes.entry(compiled.class_of(*other)).or_default().push(*other);
    }
    let (mut from, mut to) = (BTreeMap::new(), BTreeMap::new());
    for nodes in classes.values() {
        for (direction, source, target) in [(&mut from, nodes[0], node.0), (&mut to, node.0, nodes[0])] {
            let what = ReachableServices::of(&compiled, source, target).all();
            if !what.is_empty() {
                direction.entry(what).or_insert_with(Vec::new).extend(nodes);
            }
        }
    }
    let view = |services: BTreeMap<Vec<String>, Vec<u64>>| {
        let mut groups: Vec<AllowedServices> =
            services.into_iter().map(|(what, nodes)| AllowedServices { nodes: group(state, nodes), what }).collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.nodes.count));
        groups
    };
    NodeReach { from: view(from), to: view(to) }
}
