//! Approving routes. The primary of a route is chosen in `primaries.rs`.

use std::collections::BTreeSet;

use ipnet::IpNet;
use tailcfg::ROUTES_MAX;

use super::{feature_levels::Feature, invalid};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Refusal},
    primaries, reason,
    state::State,
};

// The policy crate does not depend on the protocol, so it repeats this limit for its warning.
const _: () = assert!(::policy::CONNECTOR_ROUTES_MAX == ROUTES_MAX);

impl State {
    /// Replaces all approved routes. A route may be approved before it is advertised. An automatic approval
    /// of one of the `named` routes becomes a manual one.
    pub(super) fn approve_routes(
        &mut self,
        id: NodeId,
        routes: &BTreeSet<IpNet>,
        named: &BTreeSet<IpNet>,
    ) -> CommandResult {
        let node = self.known_node(id)?;
        if routes.len() > ROUTES_MAX {
            return Err(invalid(ObjectKind::Route, reason::too_many_routes(ROUTES_MAX)));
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
        if crate::mutants::is_active("routes-stay-approved") {
            approved.extend(&node.approved_routes);
        }
        let withdrawn_routes = self.withdrawn_routes(&node, &approved);
        let names_exit = named.iter().any(primaries::is_exit_route);
        let is_named = |route: &IpNet| named.contains(route) || (names_exit && primaries::is_exit_route(route));
        let mut auto_approved = node.auto_approved.clone();
        auto_approved.retain(|route, _| approved.contains(route) && !is_named(route));
        self.replace_node(&node.clone(), Node { approved_routes: approved, withdrawn_routes, auto_approved, ..node })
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
        return Err(invalid(ObjectKind::Route, reason::local_route(route)));
    }
    Ok(())
}
