//! What of a node depends on the viewer: its addresses, routes and attributes.

use ::policy::{
    Capabilities, CompiledPolicy, DISABLE_HYBRID_HANDSHAKES, DISABLE_IPV4, DNS_SUBDOMAIN_RESOLVE, FUNNEL,
    SUGGEST_EXIT_NODE, WARN_FUNNEL_NO_HTTPS, is_exit_route,
};
use ipnet::IpNet;
use serde_json::value::RawValue;
use tailcfg::CapMap;

/// A node as a viewer sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeRoutes {
    /// Addresses and routes, sorted.
    pub allowed_ips: Vec<IpNet>,
    /// The subnet routes among them for which it is the viewer's primary.
    pub primary_routes: Vec<IpNet>,
    /// Whether clients may suggest it as exit node.
    pub exit: bool,
}

impl NodeRoutes {
    /// A peer with these routes.
    pub(crate) fn of_peer(addresses: &[IpNet], routes: &[IpNet]) -> NodeRoutes {
        let mut primary_routes: Vec<IpNet> = routes.iter().filter(|route| !is_exit_route(route)).copied().collect();
        primary_routes.sort();
        let exit = primary_routes.len() < routes.len();
        NodeRoutes { allowed_ips: allowed(addresses, routes), primary_routes, exit }
    }

    /// The node as it sees itself: all its routes, and those for which it is the primary.
    pub(crate) fn of_self(addresses: &[IpNet], routes: &[IpNet], primary_routes: Vec<IpNet>) -> NodeRoutes {
        NodeRoutes { allowed_ips: allowed(addresses, routes), primary_routes, exit: false }
    }

    /// The capabilities that peers see.
    pub(crate) fn peer_capabilities(&self) -> CapMap {
        self.exit.then(|| (SUGGEST_EXIT_NODE.to_owned(), Vec::new())).into_iter().collect()
    }
}

fn allowed(addresses: &[IpNet], routes: &[IpNet]) -> Vec<IpNet> {
    let mut allowed: Vec<IpNet> = addresses.iter().chain(routes).copied().collect();
    allowed.sort();
    allowed
}

/// Whether the policy hides the node's IPv4 address, and with it those of its peers.
pub(crate) fn hides_ipv4(has_ipv6: bool, attributes: &Capabilities) -> bool {
    attributes.contains_key(DISABLE_IPV4) && has_ipv6
}

/// The node's own addresses, without routes.
pub(crate) fn addresses(node: &::policy::PolicyNode, only_ipv6: bool) -> Vec<IpNet> {
    let shown = node.addresses().filter(|address| !only_ipv6 || node.ipv6.is_none() || address.is_ipv6());
    shown.map(IpNet::from).collect()
}

/// Adds the attributes from `nodeAttrs`.
pub(crate) fn add_attributes(capabilities: &mut CapMap, attributes: &Capabilities) {
    for (name, values) in attributes {
        let given = capabilities.entry(name.clone()).or_default();
        given.extend(values.iter().filter_map(|value| RawValue::from_string(value.to_string()).ok()));
    }
    if attributes.contains_key(FUNNEL) {
        capabilities.entry(WARN_FUNNEL_NO_HTTPS.to_owned()).or_default();
    }
}

/// Adds the attributes that peers must know.
pub(crate) fn add_shown_to_peers(capabilities: &mut CapMap, attributes: &Capabilities) {
    for name in [DISABLE_HYBRID_HANDSHAKES, DNS_SUBDOMAIN_RESOLVE].into_iter().filter(|it| attributes.contains_key(*it))
    {
        capabilities.entry(name.to_owned()).or_default();
    }
}

/// Removes what a policy can give but this server does not support: without the capability clients ask the server how
/// to enable it, and show the answer.
pub(crate) fn remove_unserved(capabilities: &mut CapMap) {
    capabilities.remove(FUNNEL);
    capabilities.remove(WARN_FUNNEL_NO_HTTPS);
}

/// The routes for which the node is the primary.
pub(crate) fn primaries_of(compiled: &CompiledPolicy, node: &::policy::PolicyNode) -> Vec<IpNet> {
    let primaries = &compiled.tailnet().primaries;
    node.routes.iter().filter(|route| primaries.get(*route) == Some(&node.id)).copied().collect()
}
