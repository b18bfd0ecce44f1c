//! Chooses the primary of a subnet route.
//!
//! Several nodes may offer the same subnet. One is the primary: the current one while it is online; otherwise the
//! lowest id that is online; and if none is online, the current one stays. Peers keep the route in that case, because
//! packets for the subnet would otherwise leave by another way. A node with an expired key serves nothing. The choice
//! is stored in a table because it depends on history. Exit routes have no primary: clients choose an exit node.

use std::collections::BTreeSet;

use ipnet::IpNet;

use crate::{apply::Feature, model::*, state::State};

/// Whether the route is `0.0.0.0/0` or `::/0`.
pub(crate) fn is_exit_route(route: &IpNet) -> bool {
    route.prefix_len() == 0
}

/// The subnet routes for which a node could be the primary.
pub(crate) fn subnet_routes(node: &Node) -> BTreeSet<IpNet> {
    node.enabled_routes().filter(|route| !is_exit_route(route)).collect()
}

impl State {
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
        if now.as_ref().is_some_and(serves) {
            return now;
        }
        let range = (route, NodeId(0))..=(route, NodeId(u64::MAX));
        let mut candidates = self.indexes.routes.range(range).map(|((_, node), ())| *node);
        candidates.find(serves).or(now)
    }
}
