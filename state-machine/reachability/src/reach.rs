//! Who reaches a node under the policy in force, and whom it reaches.

use std::collections::BTreeMap;

use api::policy::{Access, AccessKind, NodeGroup, review::NodeSet};
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{NodeId, State};

use super::{
    difference::Permissions,
    groups::{self, Group, Origin},
    inbound::{FilterReader, Inbound},
    labels::{Labels, group_members},
    link::{Link, Peering},
    network::{Client, Network},
    services::{ServiceReader, ServiceView},
};

/// A node's inbound and outbound access, grouped by what is allowed.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct NodeReach {
    from: Vec<AllowedServices>,
    to: Vec<AllowedServices>,
    /// The services that the node may use.
    services: Vec<UsableService>,
    /// Who may use the services that the node hosts, whichever host serves them now.
    hosted: Vec<ServiceUsers>,
    sets: Vec<NodeSet>,
}

/// A service and the traffic that is allowed to it.
#[derive(Debug, Serialize, JsonSchema)]
struct UsableService {
    service: String,
    /// The name of the host that serves it for this node. Empty if there is none.
    host: String,
    what: Vec<String>,
}

/// A group of nodes and the traffic that is allowed from them to a service.
#[derive(Debug, Serialize, JsonSchema)]
struct ServiceUsers {
    service: String,
    nodes: NodeGroup,
    what: Vec<String>,
}

/// A group of nodes and the traffic that is allowed from or to them.
#[derive(Debug, Serialize, JsonSchema)]
struct AllowedServices {
    nodes: NodeGroup,
    /// The allowed access, such as `443`, `tcp:22` or `ssh as root`.
    what: Vec<String>,
}

pub fn of(state: &State, node: NodeId) -> NodeReach {
    let network = Network::of(state);
    let Some(node) = network.clients.get(&node.0) else { return NodeReach::default() };
    let mut reader = FilterReader::default();
    let inbound = reader.inbound(&network.compiled, node.id);
    let (mut from, mut to) = (BTreeMap::new(), BTreeMap::new());
    let groups = groups::groups(state, &[&network]);
    for group in &groups {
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
    let mut labels = Labels::new(state, &network, group_members(state, &network)).with_exceptions();
    let mut reach = NodeReach {
        from: listed(state, &mut labels, from),
        to: listed(state, &mut labels, to),
        ..NodeReach::default()
    };
    let hosts = &network.compiled.tailnet().nodes[&node.id].hosts;
    for service in ServiceReader::new(&network).views() {
        let name = || service.name().to_owned();
        let what = allowed_at_service(&service, node, service.host_for(node));
        if !what.is_empty() {
            let host = state.host_for(service.name(), NodeId(node.id)).and_then(|host| state.node(host));
            let host = host.map(|host| host.given_name.clone()).unwrap_or_default();
            reach.services.push(UsableService { service: name(), host, what });
        }
        if hosts.iter().any(|hosted| hosted == service.name()) {
            let users = listed(state, &mut labels, users_of(&network, &groups, &service, node)).into_iter();
            reach.hosted.extend(users.map(|it| ServiceUsers { service: name(), nodes: it.nodes, what: it.what }));
        }
    }
    NodeReach { sets: labels.sets, ..reach }
}

/// What a node can connect to, for its own user: only peers and services that its map has anyway, and nothing of the
/// policy but ports and logins.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Destinations {
    destinations: Vec<Destination>,
    /// The number of further destinations that are not listed.
    omitted: usize,
}

/// A node or a service.
#[derive(Debug, Serialize, JsonSchema)]
struct Destination {
    name: String,
    /// Empty for a service.
    address: String,
    /// Null for a service.
    online: Option<bool>,
    access: Vec<Access>,
}

const DESTINATIONS_MAX: usize = 1_000;

pub fn destinations(state: &State, node: NodeId) -> Destinations {
    let network = Network::of(state);
    let Some(node) = network.clients.get(&node.0) else { return Destinations::default() };
    let visible = |all: Vec<Access>| {
        let usable =
            all.into_iter().filter(|it| matches!(it.kind, AccessKind::Traffic | AccessKind::Ssh) && !it.standby);
        Vec::from_iter(usable.map(|it| Access { recorders: vec![], enforced: false, environment: vec![], ..it }))
    };
    let (mut reader, mut found) = (FilterReader::default(), Vec::new());
    for service in ServiceReader::new(&network).views() {
        let access = visible(access_at_service(&service, node, service.host_for(node)));
        if !access.is_empty() {
            found.push(Destination { name: service.name().to_owned(), address: String::new(), online: None, access });
        }
    }
    let mut omitted = 0;
    for group in groups::groups(state, &[&network]) {
        let other = group.other_than(node.id).map(|id| &network.clients[&id]);
        let Some(other) = other.filter(|other| network.are_peers(node, other)) else { continue };
        let access = visible(access(&network, node, other, &reader.inbound(&network.compiled, other.id)));
        let peers = group.nodes.iter().filter(|id| **id != node.id && !access.is_empty());
        for peer in peers.filter_map(|id| state.node(NodeId(*id))) {
            if found.len() >= DESTINATIONS_MAX {
                omitted += 1;
                continue;
            }
            let address = peer.ipv4.map(|it| it.to_string()).or(peer.ipv6.map(|it| it.to_string())).unwrap_or_default();
            let (name, online) = (peer.given_name.clone(), Some(state.is_online(peer.id)));
            found.push(Destination { name, address, online, access: access.clone() });
        }
    }
    found.sort_by(|one, other| one.name.cmp(&other.name));
    Destinations { destinations: found, omitted }
}

/// What is allowed → the nodes.
type NodesByAccess = BTreeMap<Vec<String>, Vec<u64>>;

fn listed(state: &State, labels: &mut Labels, nodes: NodesByAccess) -> Vec<AllowedServices> {
    let named = |(what, nodes): (_, Vec<u64>)| AllowedServices {
        nodes: labels.of_nodes(&nodes).unwrap_or_else(|_| groups::named_nodes(state, nodes)),
        what,
    };
    let mut groups: Vec<AllowedServices> = nodes.into_iter().map(named).collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.nodes.count));
    groups
}

fn users_of(network: &Network, groups: &[Group], service: &ServiceView, host: &Client) -> NodesByAccess {
    let mut users = NodesByAccess::new();
    for group in groups {
        let Some(viewer) = group.other_than(host.id) else { continue };
        let what = allowed_at_service(service, &network.clients[&viewer], Some(host));
        if !what.is_empty() {
            users.entry(what).or_default().extend(group.nodes.iter().filter(|id| **id != host.id));
        }
    }
    users
}

fn allowed_at_service(service: &ServiceView, viewer: &Client, host: Option<&Client>) -> Vec<String> {
    access_at_service(service, viewer, host).iter().map(ToString::to_string).collect()
}

/// What the policy allows a node, whether or not a host serves it.
fn access_at_service(service: &ServiceView, viewer: &Client, host: Option<&Client>) -> Vec<Access> {
    let origin = Origin::own(viewer);
    let mut way = service.link(viewer, &origin, host);
    way.link.standby = false;
    let filter = &service.filters[way.filter];
    let [all, nothing] = [way.link, Link::default()].map(|link| Permissions::of(&service.destination, filter, &link));
    all.beyond(&nothing, origin.families())
}

fn allowed(network: &Network, sender: &Client, receiver: &Client, inbound: &Inbound) -> Vec<String> {
    access(network, sender, receiver, inbound).iter().map(ToString::to_string).collect()
}

/// What a node may do at another from its own addresses.
fn access(network: &Network, sender: &Client, receiver: &Client, inbound: &Inbound) -> Vec<Access> {
    let origin = Origin::own(sender);
    let link = Peering::of(network, sender, receiver).map(|it| it.link(&origin, receiver, inbound));
    let [all, nothing] = [link.unwrap_or_default(), Link::default()].map(|it| Permissions::of(receiver, inbound, &it));
    all.beyond(&nothing, origin.families())
}
