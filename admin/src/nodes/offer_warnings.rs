//! Problems of what a node offers to the tailnet: services, and the work of an app connector.

use policy::is_exit_route;
use state_machine::{Feature, HostStatus, Node, State};
use tailcfg::Omission;

use crate::services::advice;

/// A sentence each. They follow from services and the policy, so a caller who sees neither gets none.
pub(super) fn of(state: &State, node: &Node) -> Vec<String> {
    let omitted = node.offered.omitted as usize + node.offered.services.len() - node.offered.valid().count();
    let omitted = (omitted > 0).then(|| {
        format!("the server ignores {omitted} of the services and ports that it offers, which are too many or invalid")
    });
    match state.is_subset() {
        true => Vec::new(),
        false => services(state, node).chain(omitted).chain(connector(state, node)).collect(),
    }
}

fn services<'a>(state: &'a State, node: &'a Node) -> impl Iterator<Item = String> + 'a {
    // A service that is drained, or was never advertised, is meant to get no traffic.
    node.offered.valid().filter(|(_, offer)| offer.active).filter_map(|(name, _)| {
        let Some(service) = state.service(name) else {
            return Some(format!("it offers {name}, which is not defined; run: hsraft services create {name}"));
        };
        let host = state.service_host(name, node.id)?;
        matches!(host.status, HostStatus::NotApproved | HostStatus::NotTagged | HostStatus::Misconfigured)
            .then(|| format!("it gets no traffic for {name}, because it {}", advice(service, node, &host)))
    })
}

fn connector(state: &State, node: &Node) -> Option<String> {
    if !node.hostinfo.is_app_connector() || !state.has(Feature::AppConnectors) {
        return None;
    }
    if !state.policy_in_force().is_some_and(|policy| policy.is_connector(&state.inventory_node(node))) {
        return Some(
            "it advertises itself as an app connector, but no app names it; add one of its tags to the connectors of \
             an app in the policy's nodeAttrs"
                .to_owned(),
        );
    }
    let routes = node.hostinfo.routable_ips.iter().filter(|route| !is_exit_route(route));
    let mut waiting = routes.filter(|it| !node.approved_routes.contains(it) && !node.withdrawn_routes.contains(it));
    let contested = state.contested_routes(node);
    if let Some(first) = waiting.clone().find(|route| contested.contains(route)) {
        return Some(format!(
            "the app connector has learned {} that a subnet router, DNS or the cluster already uses, such as {first}, and does \
             not serve that; if it should, add the address to the routes of its app",
            state_machine::counted(waiting.filter(|route| contested.contains(route)).count(), "route")
        ));
    }
    let first = waiting.next()?;
    Some(format!(
        "the app connector has {} without approval, such as {first}, so that traffic bypasses it; add its tag to \
         autoApprovers.routes for 0.0.0.0/0 and ::/0",
        state_machine::counted(waiting.count() + 1, "route")
    ))
}

/// The text of an omission. A connector does not choose its routes, so it needs other advice than a subnet router.
pub(super) fn omission(node: &Node, omission: &Omission) -> String {
    if !omission.is_routes() || !node.hostinfo.is_app_connector() {
        return omission.to_string();
    }
    format!(
        "the app connector has reached its limit of {} routes, so traffic to at least {} more bypasses it; add wider \
         prefixes to the app's routes, or divide its domains among connectors with different tags",
        node.hostinfo.routable_ips.len(),
        omission.entries()
    )
}
