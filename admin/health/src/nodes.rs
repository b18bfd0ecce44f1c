//! Problems of nodes: those that clients report about their machines, and those that the server finds.

use std::collections::BTreeSet;

use ipnet::IpNet;
use policy::is_exit_route;
use state_machine::{Finding, HostStatus, MessageLanguage, Node, NodeId, State, Timestamp, findings};
use tailcfg::Omission;

use crate::view::optional;

const FORWARDING_OFF: &str = "warn-ip-forwarding-off";
/// An expiry that nobody has undone within this many seconds is taken to be intended.
const EXPIRY_SHOWN_SECS: u64 = 86_400;

/// A sentence each, without the node's name.
pub fn warnings(state: &State, node: &Node) -> Vec<String> {
    of(state, node).iter().map(|finding| finding.text_without_node(MessageLanguage::English)).collect()
}

pub fn of(state: &State, node: &Node) -> Vec<Finding> {
    crate::lock::problem_of(state, node).map(|it| it.finding()).into_iter().chain(without_lock(state, node)).collect()
}

pub fn without_lock(state: &State, node: &Node) -> Vec<Finding> {
    // Everything with a flag is also in the client's own list of warnings.
    let is_new = |name: &str| !node.debug_flags.contains(&format!("warn-{name}"));
    let health = node.health.iter().filter(|(name, _)| is_new(name)).map(|(_, text)| quoted(node, text));
    node.debug_flags.iter().map(|flag| of_flag(node, flag)).chain(health).chain(found_by_server(state, node)).collect()
}

/// What `hsraft status` shows of a node. A laptop's own warnings are not the cluster's business.
pub(crate) fn for_status(state: &State, node: &Node, now: Timestamp) -> impl Iterator<Item = Finding> {
    let is_router = || node.enabled_routes().next().is_some() && state.is_online(node.id);
    let forwarding = (node.debug_flags.contains(FORWARDING_OFF) && is_router()).then(|| of_flag(node, FORWARDING_OFF));
    let is_recent = |expiry: Timestamp| now.since(expiry).as_secs() < EXPIRY_SHOWN_SECS;
    let is_expired = node.is_tagged() && state.is_expired(node.id) && node.expiry.is_some_and(is_recent);
    let expired = is_expired.then(|| findings::tagged_node_expired(&node.given_name, node.id));
    found_by_server(state, node).into_iter().chain(forwarding).chain(expired)
}

/// A flag of `tailcfg.MapRequest.DebugFlags`.
fn of_flag(node: &Node, flag: &str) -> Finding {
    match flag {
        FORWARDING_OFF => findings::forwarding_off(&node.given_name, node.id),
        "warn-router-unhealthy" => findings::router_unhealthy(&node.given_name, node.id),
        "warn-etc-apt-source-disabled" => findings::package_repository_disabled(&node.given_name, node.id),
        _ => quoted(node, flag),
    }
}

/// A node can say anything, so its text must not look like the server's advice, and cannot end its own quotation.
fn quoted(node: &Node, text: &str) -> Finding {
    findings::client_warning(&node.given_name, node.id, api::terminal::clean_line(text).replace('"', "'"))
}

fn found_by_server(state: &State, node: &Node) -> Vec<Finding> {
    let (name, id) = (&node.given_name, node.id);
    let conflict = node.ipv4.zip(node.conflicting_cloud_service());
    let mut found = Vec::from_iter(Omission::all_in(&node.hostinfo.raw).iter().map(|it| omission(node, it)));
    found.extend(conflict.map(|(address, service)| findings::address_of_cloud_service(name, id, address, service)));
    // These follow from services and the policy, so a caller who sees neither gets none.
    if !state.is_subset() {
        let omitted = node.offered.omitted as usize + node.offered.services.len() - node.offered.valid().count();
        found.extend(routes_without_rule(state, node).into_iter().chain(services(state, node)));
        found.extend(
            (omitted > 0)
                .then(|| findings::offers_omitted(name, id, omitted))
                .into_iter()
                .chain(connector(state, node)),
        );
    }
    found
}

/// A connector does not choose its routes, so it needs other advice than a subnet router.
fn omission(node: &Node, omission: &Omission) -> Finding {
    let (name, id, count) = (&node.given_name, node.id, omission.entries());
    match (omission.is_routes(), node.hostinfo.is_app_connector()) {
        (true, true) => findings::connector_routes_omitted(name, id, node.hostinfo.routable_ips.len(), count),
        (true, false) => findings::routes_omitted(name, id, count, tailcfg::ROUTES_MAX),
        (false, _) => findings::report_omitted(name, id, omission.field(), optional((count > 0).then_some(count))),
    }
}

fn services<'a>(state: &'a State, node: &'a Node) -> impl Iterator<Item = Finding> + 'a {
    let (own, id) = (&node.given_name, node.id);
    // A service that is drained, or was never advertised, is meant to get no traffic.
    node.offered.valid().filter(|(_, offer)| offer.active).filter_map(move |(name, _)| {
        let Some(service) = state.service(name) else { return Some(findings::service_undefined(own, id, name)) };
        let host = state.service_host(name, id)?;
        match host.status {
            HostStatus::NotApproved => Some(findings::host_not_approved(own, id, name)),
            HostStatus::NotTagged => Some(findings::host_not_tagged(own, id, name)),
            HostStatus::Misconfigured => {
                Some(findings::host_lacks_ports(own, id, name, host.ports.join(", "), service.ports.join(", ")))
            }
            _ => None,
        }
    })
}

fn connector(state: &State, node: &Node) -> Option<Finding> {
    let (name, id) = (&node.given_name, node.id);
    if !node.hostinfo.is_app_connector() {
        return None;
    }
    if !state.policy_in_force().is_some_and(|policy| policy.is_connector(&state.inventory_node(node))) {
        return Some(findings::connector_without_app(name, id));
    }
    let routes = node.hostinfo.routable_ips.iter().filter(|route| !is_exit_route(route));
    let waiting = routes.filter(|it| !node.approved_routes.contains(it) && !node.withdrawn_routes.contains(it));
    let contested = state.contested_routes(node);
    let (contested, unapproved): (Vec<&IpNet>, Vec<&IpNet>) = waiting.partition(|route| contested.contains(route));
    match contested.first() {
        Some(first) => Some(findings::connector_routes_contested(name, id, contested.len(), first)),
        None => Some(findings::connector_routes_unapproved(name, id, unapproved.len(), unapproved.first()?)),
    }
}

/// Automatic approvals outlive their rule, as in Headscale.
fn routes_without_rule(state: &State, node: &Node) -> Option<Finding> {
    let routes = Some(state.routes_without_rule(node)).filter(|routes| !routes.is_empty())?;
    Some(findings::routes_without_rule(&node.given_name, node.id, route_list(&routes)))
}

/// The same for all nodes, after a change of the policy.
pub fn outlived_approvals(state: &State) -> impl Iterator<Item = String> {
    let nodes = state.nodes().values().filter(|_| !state.is_subset());
    nodes.filter_map(|node| Some(routes_without_rule(state, node)?.to_string()))
}

/// The routes that a node has lost with its user or tags.
pub fn ended_approvals(before: &State, after: &State, id: NodeId) -> Option<String> {
    let (old, new) = before.node(id).zip(after.node(id))?;
    withdrawn_routes(old, new).filter(|_| (old.user, &old.tags) != (new.user, &new.tags))
}

pub fn withdrawn_routes(old: &Node, new: &Node) -> Option<String> {
    let routes = Some(&old.approved_routes - &new.approved_routes).filter(|routes| !routes.is_empty())?;
    Some(format!("node {} ({}) is no longer approved for {}", new.id, new.given_name, route_list(&routes)))
}

/// An app connector has thousands.
fn route_list(routes: &BTreeSet<IpNet>) -> String {
    const SHOWN_MAX: usize = 15;
    let shown = Vec::from_iter(routes.iter().take(SHOWN_MAX).map(ToString::to_string)).join(", ");
    match routes.len().saturating_sub(SHOWN_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thing_is_told_once() {
        let text = |text: &str| text.to_owned();
        let node = Node {
            debug_flags: [text("warn-ip-forwarding-off"), text("warn-new")].into(),
            health: [
                (text("ip-forwarding-off"), text("Subnet routing is off")),
                (text("dns"), text("DNS is \"slow\"")),
            ]
            .into(),
            ..Node::default()
        };
        assert_eq!(of(&State::default(), &node)[0].code, findings::forwarding_off::CODE);
        let quoted = ["the client reports: \"warn-new\"", "the client reports: \"DNS is 'slow'\""];
        assert_eq!(warnings(&State::default(), &node)[1..], [quoted[0], quoted[1]]);
    }

    #[test]
    fn the_server_adds_what_it_finds() {
        let mut node = Node { ipv4: Some([100, 100, 2, 136].into()), ..Node::default() };
        node.hostinfo.raw = r#"{"OmittedByServer":{"RoutableIPs":76},"OS":"linux"}"#.into();
        let warnings = warnings(&State::default(), &node);
        assert!(warnings[0].starts_with("the server ignores at least 76 of the advertised routes"), "{warnings:?}");
        assert!(warnings[1].contains("Alibaba Cloud's DNS resolvers"), "{warnings:?}");
    }
}
