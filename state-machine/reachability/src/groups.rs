//! Nodes, and addresses behind routers, that no rule or route tells apart, so that one of them stands for all.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use api::policy::{NodeGroup, PlaceKind};
use ipnet::IpNet;
use policy::{Ranges, is_exit_route};
use state_machine::{NodeId, State};

use super::network::{Client, Families, Network, Router, union};

/// Node names shown per group.
const NAMES_MAX: usize = 20;

/// Nodes that all compared policies treat alike. A router is always alone.
pub(super) struct Group {
    pub nodes: Vec<u64>,
    pub names: NodeGroup,
}

/// Source addresses of a node that all compared policies treat alike.
pub(super) struct Origin {
    pub kind: PlaceKind,
    pub addresses: Ranges,
    /// The addresses that stand for all.
    pub ipv4: Option<IpAddr>,
    pub ipv6: Option<IpAddr>,
}

/// Groups the clients of networks that have the same nodes.
pub(super) fn groups(state: &State, networks: &[&Network]) -> Vec<Group> {
    groups_by(state, networks, |_| ())
}

/// The same, but clients with different keys are in different groups.
pub(super) fn groups_by<K: Ord>(state: &State, networks: &[&Network], key: impl Fn(&Client) -> K) -> Vec<Group> {
    let named: BTreeSet<IpNet> = networks.iter().flat_map(|network| network.compiled.named_prefixes()).collect();
    let lengths: BTreeSet<u8> = named.iter().map(IpNet::prefix_len).collect();
    let tailnet = policy::tailnet_addresses();
    // A class says that an alias matches a node, but not with which of its addresses.
    let position = |address: IpAddr| {
        let around = lengths.iter().rev().filter_map(|length| IpNet::new(address, *length).ok());
        (around.map(|net| net.trunc()).find(|net| named.contains(net)), tailnet.contains(address))
    };
    let mut groups: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for (id, client) in networks.iter().take(1).flat_map(|network| &network.clients) {
        let versions = || networks.iter().map(|network| &network.clients[id]);
        let classes: Vec<(u32, u32)> = versions().map(|client| (client.class, client.region)).collect();
        let router = versions().any(|client| client.router.is_some()).then_some(*id);
        groups
            .entry((classes, router, client.ipv4.map(position), client.ipv6.map(position), key(client)))
            .or_default()
            .push(*id);
    }
    groups.into_values().map(|nodes| Group { names: named_nodes(state, nodes.iter().copied()), nodes }).collect()
}

impl Group {
    /// A node that stands for the group towards `other`, which may belong to it.
    pub fn other_than(&self, other: u64) -> Option<u64> {
        self.nodes.iter().copied().find(|node| *node != other)
    }
}

/// Nodes by the order of their names.
pub(super) fn named_nodes(state: &State, nodes: impl IntoIterator<Item = u64>) -> NodeGroup {
    let nodes = nodes.into_iter().filter_map(|id| state.node(NodeId(id)));
    named(nodes.map(|node| node.given_name.as_str()).collect())
}

/// Nodes or services by the order of their names.
pub(super) fn named(mut names: Vec<&str>) -> NodeGroup {
    names.sort_unstable();
    NodeGroup {
        count: names.len(),
        names: names.into_iter().take(NAMES_MAX).map(str::to_owned).collect(),
        ..NodeGroup::default()
    }
}

/// The nodes of several groups.
pub(super) fn joined<'a>(groups: impl IntoIterator<Item = &'a Group>) -> NodeGroup {
    let (mut count, mut first): (usize, Vec<&String>) = (0, Vec::new());
    for group in groups {
        count += group.names.count;
        for name in &group.names.names {
            if first.get(NAMES_MAX - 1).is_some_and(|last| *last < name) {
                break;
            }
            first.insert(first.partition_point(|earlier| *earlier < name), name);
            first.truncate(NAMES_MAX);
        }
    }
    NodeGroup { count, names: first.into_iter().cloned().collect(), ..NodeGroup::default() }
}

/// The union of two sorted lists of groups.
pub(super) fn merged(one: &[u32], other: &[u32]) -> Vec<u32> {
    let mut all = [one, other].concat();
    all.sort();
    all.dedup();
    all
}

impl Origin {
    /// The node's own addresses.
    pub fn own(client: &Client) -> Origin {
        Origin { kind: PlaceKind::Node, addresses: Ranges::default(), ipv4: client.ipv4, ipv6: client.ipv6 }
    }

    pub fn families(&self) -> Families {
        Families { ipv4: self.ipv4.is_some(), ipv6: self.ipv6.is_some() }
    }
}

/// All addresses, cut wherever a rule or a route begins or ends.
pub(super) struct AddressCells {
    /// Each prefix with what longer ones leave of it; a prefix is followed by those inside it.
    cells: Vec<(IpNet, Ranges)>,
    of_nodes: Ranges,
}

impl AddressCells {
    pub fn of(networks: &[&Network]) -> AddressCells {
        let mut prefixes = policy::tailnet_addresses().prefixes();
        let mut of_nodes = Vec::new();
        for compiled in networks.iter().map(|network| &network.compiled) {
            prefixes.extend(compiled.named_prefixes());
            of_nodes.extend(compiled.tailnet().services.values().flat_map(|it| it.addresses()).map(IpNet::from));
            for node in compiled.tailnet().nodes.values() {
                prefixes.extend(&node.routes);
                of_nodes.extend(node.addresses().map(IpNet::from));
            }
        }
        prefixes.sort_by_key(order);
        prefixes.dedup();
        let cells = prefixes.iter().enumerate().map(|(at, prefix)| {
            let later = &prefixes[at + 1..];
            let inside = &later[..later.partition_point(|other| prefix.contains(other))];
            (*prefix, Ranges::of(&[*prefix]).without(&Ranges::of(inside)))
        });
        AddressCells { cells: cells.collect(), of_nodes: Ranges::of(&of_nodes) }
    }

    /// The sources behind a router.
    pub fn behind(&self, router: &Router) -> Vec<Origin> {
        let inside = router.routes.iter().flat_map(|route| {
            let first = self.cells.partition_point(|(prefix, _)| order(prefix) < order(route));
            (first..self.cells.len()).take_while(move |at| route.contains(&self.cells[*at].0))
        });
        let subnets = router.routes.iter().filter(|route| !is_exit_route(route));
        let subnets = union(subnets.map(|route| Ranges::of(&[*route])));
        let origins = inside.collect::<BTreeSet<usize>>().into_iter().filter_map(|at| {
            let addresses = self.cells[at].1.both(&router.sources);
            // The address of a node means that node, whatever routes contain it.
            let (address, _) = *addresses.without(&self.of_nodes).ends().first()?;
            Some(Origin {
                kind: if subnets.contains(address) { PlaceKind::Subnet } else { PlaceKind::Internet },
                addresses,
                ipv4: address.is_ipv4().then_some(address),
                ipv6: address.is_ipv6().then_some(address),
            })
        });
        origins.collect()
    }
}

fn order(prefix: &IpNet) -> (IpAddr, u8) {
    (prefix.network(), prefix.prefix_len())
}
