//! App connectors: tagged nodes that resolve chosen domains for other nodes, and route the addresses that they learn.

use std::sync::Arc;

use ipnet::IpNet;

use crate::{
    language::alias::Alias,
    ranges::INTERNET,
    tailnet::{PolicyNode, is_exit_route},
};

/// An app: one value of `tailscale.com/app-connectors`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectorApp {
    /// As written, or else its first domain or route.
    pub name: String,
    /// Tags, or `*`.
    pub connectors: Vec<String>,
    /// In lower case; may start with `*.`.
    pub domains: Vec<String>,
    /// Routes that its connectors advertise without having learned them.
    pub routes: Vec<IpNet>,
    /// The `target` of its entry in `nodeAttrs`: other nodes are not told about the app.
    pub(crate) targets: Arc<[Alias]>,
    /// Byte position.
    pub(crate) at: u32,
}

impl ConnectorApp {
    /// Whether the node is one of its connectors. Even `*` means tagged nodes only: any user can make a node advertise
    /// itself as a connector, and it would then answer everybody's queries for the domains.
    pub fn has_connector(&self, node: &PolicyNode) -> bool {
        let is_target = |alias: &Alias| match alias {
            Alias::Wildcard | Alias::Tagged => true,
            Alias::Tag(tag) => node.tags.contains(tag),
            Alias::Nets(set) => node.addresses().any(|address| set.nets.containing(address).is_some()),
            _ => false,
        };
        node.app_connector
            && node.is_tagged()
            && self.connectors.iter().any(|tag| tag == "*" || node.tags.contains(tag))
            && self.targets.iter().any(is_target)
    }
}

/// Whether a route of a connector is an *app route*: a single address, as it learns them, or a public prefix.
///
/// App routes are destinations only. They are no part of `*` as a source and of the connector's class, so learning an
/// address changes no packet filter.
pub(crate) fn is_app_route(route: &IpNet) -> bool {
    route.prefix_len() == route.max_prefix_len() || is_public_route(route)
}

/// Whether `autogroup:internet` contains the whole route.
pub(crate) fn is_public_route(route: &IpNet) -> bool {
    !is_exit_route(route) && INTERNET.contains_all(route)
}
