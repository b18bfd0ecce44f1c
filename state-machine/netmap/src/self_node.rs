//! The field `Node`: a node as it sees itself.

use std::sync::Arc;

use ::policy::Capabilities;
use state_machine::{Node, Timestamp};
use tailcfg::{CapMap, DiscoKey, MachineKey, NodeKey};

use crate::{
    atlas::Viewer,
    capability, connectors,
    field_inputs::FieldInputs,
    fields::Field,
    node::{self, RenderedNode},
    node_info::NodeInfo,
    node_routes::{self, NodeRoutes},
    services::{self, AccessibleServices},
    wire::{FrameBuilder, SharedBytes, fields_of, time, to_bytes},
};

#[derive(PartialEq)]
pub(crate) struct SelfNodeField {
    capabilities: Arc<Capabilities>,
    tailnet_id: Arc<str>,
    pub services: Arc<AccessibleServices>,
}

pub(crate) struct SelfNode<'a> {
    field: &'a SelfNodeField,
    row: &'a Node,
    facts: &'a NodeInfo,
    /// The same `Arc` while nothing but the node's class changes.
    as_peer: &'a SharedBytes,
}

impl Field for SelfNodeField {
    type Value<'a> = SelfNode<'a>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        SelfNodeField {
            capabilities: inputs.shared.capabilities.clone(),
            tailnet_id: inputs.shared.tailnet_id.clone(),
            services: inputs.services_of(class),
        }
    }

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> SelfNode<'a> {
        SelfNode { field: self, row: &viewer.row, facts: &viewer.facts, as_peer: &viewer.json }
    }

    fn write(own: SelfNode<'_>, frame: &mut FrameBuilder) {
        let hostinfo = node::object(&own.row.hostinfo.raw);
        let mut node = own.node(&hostinfo);
        let capabilities = std::mem::take(&mut node.cap_map);
        frame.page("Node", b"{");
        frame.text(fields_of(&to_bytes(&node)));
        frame.page("CapMap", b"{");
        frame.text(fields_of(&to_bytes(&capabilities)));
        frame.body(&own.field.services.capabilities);
        frame.text(b"}}");
    }
}

impl SelfNodeField {
    /// Writes the node after it was deleted: a client whose key has expired asks for a login.
    pub fn write_deleted(&self, viewer: &RenderedNode, now: Timestamp, frame: &mut FrameBuilder) {
        let row = Node { expiry: viewer.row.expiry.min(Some(now)).or(Some(now)), ..(*viewer.row).clone() };
        let facts = NodeInfo { expired: true, online: false, ..viewer.facts.clone() };
        SelfNodeField::write(SelfNode { field: self, row: &row, facts: &facts, as_peer: &viewer.json }, frame);
    }
}

impl SelfNode<'_> {
    fn node<'a>(&self, hostinfo: &'a serde_json::value::RawValue) -> tailcfg::Node<'a> {
        let SelfNode { row, facts, .. } = *self;
        let addresses = node::addresses(row, facts.hides_ipv4);
        let routes = NodeRoutes::of_self(&addresses, &facts.routes, facts.primary_routes.clone());
        let key_expiry = row.expiry.map(|expiry| if facts.expired { backdated_expiry(expiry) } else { expiry });
        tailcfg::Node {
            user: facts.own_user(row),
            stable_tailnet_id: if row.capability_version >= capability::READS_TAILNET_ID {
                self.field.tailnet_id.to_string()
            } else {
                String::new()
            },
            key_expiry: key_expiry.map(time),
            ..node::node(row, facts, hostinfo, addresses, routes, self.capabilities())
        }
    }

    /// Without those of the services that it has access to, which its class shares.
    fn capabilities(&self) -> CapMap {
        let mut capabilities =
            capability::of_node(&self.field.capabilities, self.facts.is_admin, &self.facts.attributes);
        node_routes::remove_unserved(&mut capabilities);
        if self.row.capability_version >= capability::CACHES_MAPS
            && !capabilities.contains_key("disable-cache-network-maps")
        {
            capabilities.entry("cache-network-maps".to_owned()).or_default();
        }
        if self.field.services.capabilities.json_bytes() > 0 {
            capabilities.retain(|name, _| !name.starts_with(services::SERVICE_PREFIX));
        }
        let hosted = self.facts.hosted.iter().map(|hosted| &*hosted.service);
        services::add_host_capability(&mut capabilities, hosted, self.facts.hides_ipv4);
        // Also without an app: the connector must withdraw the routes of its last one.
        if self.facts.offers_connector() {
            capabilities.entry(connectors::STORE_ROUTES.to_owned()).or_default();
        }
        capabilities
    }

    /// The node without what the client knows better than the server.
    fn news(&self) -> SharedBytes {
        to_bytes(&tailcfg::Node {
            disco_key: DiscoKey::default(),
            endpoints: Vec::new(),
            home_derp: 0,
            cap: 0,
            last_seen: None,
            online: false,
            ..self.node(&node::object("{}"))
        })
    }
}

/// A client rebuilds its whole configuration for every self node, so it gets none for what it reported itself.
impl PartialEq for SelfNode<'_> {
    fn eq(&self, other: &Self) -> bool {
        let same_inputs =
            Arc::ptr_eq(self.as_peer, other.as_peer) && self.field.capabilities == other.field.capabilities;
        self.field.services.capabilities == other.field.services.capabilities
            && (same_inputs || self.news() == other.news())
    }
}

/// An unknown node as it sees itself: only a key that expired long ago.
pub(crate) fn unknown_node(machine_key: MachineKey, node_key: NodeKey, now: Timestamp) -> SharedBytes {
    let row = Node { machine_key, node_key, expiry: Some(backdated_expiry(now)), ..Node::default() };
    let facts = NodeInfo { expired: true, ..NodeInfo::default() };
    let hostinfo = node::object("{}");
    let node = node::node(&row, &facts, &hostinfo, Vec::new(), NodeRoutes::default(), CapMap::new());
    // Clients store the id with the account, and find accounts by it.
    to_bytes(&tailcfg::Node { stable_id: String::new(), ..node })
}

/// Clients compare the expiry with their own clock (`ipnlocal/local.go`, `isExpired`). A clock that is slow or in the
/// wrong time zone must also find it expired.
fn backdated_expiry(expiry: Timestamp) -> Timestamp {
    Timestamp(expiry.0.saturating_sub(24 * 3600 * 1000))
}
