//! Chooses the primary of a subnet route.
//!
//! Several nodes may offer the same subnet. One is the primary: the current one while it is online and answers its
//! probes; otherwise the lowest id that has a stream and answers. Failing that, it is the current one if online, or the
//! lowest id that is online; and if none is online, the current one stays. Peers keep the route in that case, because
//! packets for the subnet would otherwise leave by another way. A router that recovers does not get its routes back,
//! and a node with an expired key serves nothing. The choice is stored in a table because it depends on history. Exit
//! routes have no primary: clients choose an exit node.

use std::collections::BTreeSet;

use ipnet::IpNet;

use crate::{apply::Feature, model::*, state::State};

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

/// What the choice of a primary reads of a presence: online, connected, unresponsive.
pub(crate) fn standing(presence: Option<&Presence>) -> [bool; 3] {
    presence.map_or([false; 3], |presence| [presence.online, presence.session.is_some(), presence.unresponsive])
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
        }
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
        let range = (route, NodeId(0))..=(route, NodeId(u64::MAX));
        let candidates = || self.indexes.routes.range(range.clone()).map(|((_, node), ())| *node);
        let responding = candidates().find(|node| self.has(Feature::HealthProbes) && self.responds(*node));
        responding.or(online).or_else(|| candidates().find(serves)).or(now)
    }
}
