//! Chooses the primary of a subnet route.
//!
//! Several nodes may offer the same subnet. One is the primary: the current one while it is online and answers its
//! probes; otherwise the lowest id that has a stream and answers. Failing that, it is the current one if online, or the
//! lowest id that is online; and if none is online, the current one stays. Peers keep the route in that case, because
//! packets for the subnet would otherwise leave by another way. A router that recovers does not get its routes back,
//! and a node with an expired key serves nothing. The choice is stored in a table because it depends on history. Exit
//! routes have no primary: clients choose an exit node.
//!
//! With regional routing, a subnet with several routers also has a list of the healthy ones in each region. Clients of
//! that region use the first, and all others the primary. A node's region is that of its [`Affinity`], which does not
//! follow a flapping home relay.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use ipnet::IpNet;

use crate::{apply::Feature, model::*, state::State};

/// Region → its healthy routers of one subnet, in the order in which they became so. No list is empty.
pub type RegionalRouters = BTreeMap<u32, Vec<NodeId>>;

/// Whether the route is `0.0.0.0/0` or `::/0`.
pub(crate) fn is_exit_route(route: &IpNet) -> bool {
    route.prefix_len() == 0
}

/// Whether the route is a /32 or /128, as those that app connectors learn.
pub(crate) fn is_single_address(route: &IpNet) -> bool {
    route.prefix_len() == route.max_prefix_len()
}

/// The subnet routes for which a node could be the primary.
pub(crate) fn subnet_routes(node: &Node) -> BTreeSet<IpNet> {
    node.enabled_routes().filter(|route| !is_exit_route(route)).collect()
}

/// What the choice of routers reads of a presence: online, connected, unresponsive, and the region.
pub(crate) fn standing(presence: Option<&Presence>) -> ([bool; 3], Option<u32>) {
    let standing =
        |it: &Presence| ([it.online, it.session.is_some(), it.unresponsive], it.affinity.map(|it| it.region));
    presence.map(standing).unwrap_or_default()
}

impl State {
    /// The online routers that share a subnet with another online router.
    pub fn routers_with_standby(&self) -> BTreeSet<NodeId> {
        let offers: Vec<_> = self.indexes.routes.keys().filter(|(_, node)| self.is_online(*node)).collect();
        let shared = offers.chunk_by(|one, next| one.0 == next.0).filter(|routers| routers.len() > 1);
        shared.flatten().map(|(_, node)| *node).collect()
    }

    /// Each subnet route that is advertised and approved, with each of its routers.
    pub fn subnet_routers(&self) -> impl Iterator<Item = (IpNet, NodeId)> {
        self.indexes.routes.keys().copied()
    }

    /// Empty without regional routing.
    pub fn regional_routers(&self) -> &OrdMap<IpNet, Arc<RegionalRouters>> {
        &self.tables.regional_routers
    }

    /// Whether the node is the primary of a subnet route, for all regions or for its own.
    pub fn is_primary(&self, node: NodeId, route: &IpNet) -> bool {
        let is_first = |regions: &Arc<RegionalRouters>| regions.values().any(|routers| routers.first() == Some(&node));
        self.primaries().get(route) == Some(&node) || self.regional_routers().get(route).is_some_and(is_first)
    }

    /// The subnet routes for which it [is the primary](State::is_primary), sorted.
    pub fn primary_routes(&self, node: &Node) -> Vec<IpNet> {
        node.enabled_routes().filter(|route| self.is_primary(node.id, route)).collect()
    }

    /// Whether the node has a stream and fails no probe.
    pub fn responds(&self, node: NodeId) -> bool {
        self.is_online(node)
            && self.presence(node).is_some_and(|presence| presence.session.is_some() && !presence.unresponsive)
    }

    /// Chooses the primaries of these routes again.
    pub(crate) fn elect(&mut self, routes: impl IntoIterator<Item = IpNet>) {
        for route in routes {
            let now = self.tables.primaries.get(&route).copied();
            match self.choose(route, now) {
                next if next == now => {}
                Some(node) => _ = self.tables.primaries.insert(route, node),
                None => _ = self.tables.primaries.remove(&route),
            }
            match self.choose_in_regions(route) {
                next if next.as_ref() == self.regional_routers().get(&route).map(Arc::as_ref) => {}
                Some(next) => _ = self.tables.regional_routers.insert(route, Arc::new(next)),
                None => _ = self.tables.regional_routers.remove(&route),
            }
        }
    }

    fn routers_of(&self, route: IpNet) -> impl Iterator<Item = NodeId> {
        self.indexes.routes.range((route, NodeId(0))..=(route, NodeId(u64::MAX))).map(|((_, node), ())| *node)
    }

    pub(crate) fn choose_in_regions(&self, route: IpNet) -> Option<RegionalRouters> {
        if self.settings().route_selection.is_default() || self.routers_of(route).nth(1).is_none() {
            return None;
        }
        // One that is only between two streams keeps its place.
        let is_healthy = |node: &NodeId| {
            self.indexes.routes.contains_key(&(route, *node))
                && self.is_online(*node)
                && self.presence(*node).is_some_and(|presence| !presence.unresponsive)
        };
        let listed = self.regional_routers().get(&route).into_iter().flat_map(|regions| regions.values().flatten());
        let new = self.primaries().get(&route).copied().into_iter().chain(self.routers_of(route));
        let (mut regions, mut seen) = (RegionalRouters::new(), BTreeSet::new());
        for node in listed.copied().chain(new.filter(|node| self.responds(*node))).filter(is_healthy) {
            let region = self.affinity(node).region;
            if region != 0 && seen.insert(node) {
                regions.entry(region).or_default().push(node);
            }
        }
        Some(regions).filter(|regions| !regions.is_empty())
    }

    fn choose(&self, route: IpNet, now: Option<NodeId>) -> Option<NodeId> {
        let offers = |node: &NodeId| self.indexes.routes.contains_key(&(route, *node));
        let serves = |node: &NodeId| self.is_online(*node);
        let may_serve = |node: &NodeId| !self.has(Feature::ExpiredRoutersOffline) || !self.is_expired(*node);
        let now = now.filter(offers).filter(may_serve);
        let online = now.filter(serves);
        if online.and_then(|node| self.presence(node)).is_some_and(|presence| !presence.unresponsive) {
            return online;
        }
        let candidates = || self.routers_of(route);
        let responding = candidates().find(|node| self.has(Feature::HealthProbes) && self.responds(*node));
        responding.or(online).or_else(|| candidates().find(serves)).or(now)
    }
}
