//! Approving routes. The primary of a route is chosen in `primaries.rs`.

use std::collections::BTreeSet;

use ipnet::IpNet;
use tailcfg::ROUTES_MAX;

use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Refusal},
    primaries,
    state::State,
};

use super::{feature_levels::Feature, invalid};

impl State {
    /// Replaces all approved routes. A route may be approved before it is advertised.
    pub(super) fn approve_routes(&mut self, id: NodeId, routes: BTreeSet<IpNet>) -> CommandResult {
        let node = self.known_node(id)?;
        if routes.len() > ROUTES_MAX {
            return Err(invalid(ObjectKind::Route, format!("more than {ROUTES_MAX} routes")));
        }
        let mut approved = BTreeSet::new();
        for route in routes {
            let route = route.trunc();
            check_route(&route)?;
            approved.insert(route);
        }
        if approved.iter().any(primaries::is_exit_route) {
            // An exit node always serves both families.
            approved.insert("0.0.0.0/0".parse().expect("a prefix"));
            approved.insert("::/0".parse().expect("a prefix"));
        }
        let withdrawn_routes = self.withdrawn_routes(&node, &approved);
        self.replace_node(&node.clone(), Node { approved_routes: approved, withdrawn_routes, ..node })
    }

    /// The routes that are taken away, now or earlier, and that the policy would approve again.
    fn withdrawn_routes(&self, node: &Node, approved: &BTreeSet<IpNet>) -> BTreeSet<IpNet> {
        if !self.has(Feature::WithdrawnRoutes) {
            return BTreeSet::new();
        }
        let earlier = node.approved_routes.iter().chain(&node.withdrawn_routes);
        let removed = earlier.filter(|route| !approved.contains(route)).copied();
        self.approved_by_policy(node, removed).into_iter().take(2 * ROUTES_MAX).collect()
    }
}

fn check_route(route: &IpNet) -> Result<(), Refusal> {
    let first = route.network();
    if !primaries::is_exit_route(route) && (first.is_loopback() || first.is_multicast()) {
        return Err(invalid(ObjectKind::Route, format!("{route} never leaves a machine or is multicast")));
    }
    Ok(())
}
