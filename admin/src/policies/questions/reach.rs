//! Who reaches a node under the policy in force, and whom it reaches.

use std::collections::BTreeMap;

use api::policy::NodeGroup;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{NodeId, State};

use super::{
    difference::Permissions,
    groups::{self, Origin},
    inbound::{FilterReader, Inbound},
    link::{Link, Peering},
    network::{Client, Network},
};

/// A node's inbound and outbound access, grouped by what is allowed.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct NodeReach {
    from: Vec<AllowedServices>,
    to: Vec<AllowedServices>,
}

/// A group of nodes and the traffic that is allowed from or to them.
#[derive(Debug, Serialize, JsonSchema)]
struct AllowedServices {
    nodes: NodeGroup,
    /// The allowed access, such as `443`, `tcp:22` or `ssh as root`.
    what: Vec<String>,
}

pub(super) fn of(state: &State, node: NodeId) -> NodeReach {
    let network = Network::of(state);
    let Some(node) = network.clients.get(&node.0) else { return NodeReach::default() };
    let mut reader = FilterReader::default();
    let inbound = reader.inbound(&network.compiled, node.id);
    let (mut from, mut to) = (BTreeMap::new(), BTreeMap::new());
    for group in groups::groups(state, &[&network]) {
        let other = group.other_than(node.id).map(|id| &network.clients[&id]);
        let Some(other) = other.filter(|other| network.are_peers(node, other)) else { continue };
        let incoming = allowed(&network, other, node, &inbound);
        let outgoing = allowed(&network, node, other, &reader.inbound(&network.compiled, other.id));
        for (direction, what) in [(&mut from, incoming), (&mut to, outgoing)] {
            if !what.is_empty() {
                let others = group.nodes.iter().copied().filter(|id| *id != node.id);
                direction.entry(what).or_insert_with(Vec::new).extend(others);
            }
        }
    }
    let view = |services: BTreeMap<Vec<String>, Vec<u64>>| {
        let named = |(what, nodes): (_, Vec<u64>)| AllowedServices { nodes: groups::named_nodes(state, nodes), what };
        let mut groups: Vec<AllowedServices> = services.into_iter().map(named).collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.nodes.count));
        groups
    };
    NodeReach { from: view(from), to: view(to) }
}

/// What a node may do at another from its own addresses.
fn allowed(network: &Network, sender: &Client, receiver: &Client, inbound: &Inbound) -> Vec<String> {
    let origin = Origin::own(sender);
    let link = Peering::of(network, sender, receiver).map(|it| it.link(&origin, receiver, inbound));
    let [all, nothing] = [link.unwrap_or_default(), Link::default()].map(|it| Permissions::of(receiver, inbound, &it));
    all.beyond(&nothing, origin.families()).iter().map(ToString::to_string).collect()
}
