//! A node as its peers see it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use ::policy::{CompiledPolicy, is_exit_route};
use ipnet::IpNet;
use serde_json::value::RawValue;
use state_machine::{Node, NodeId, State, Timestamp};
use tailcfg::{CapMap, PeerChange};

use crate::{
    fields::NotCompared,
    node_info::NodeInfo,
    node_routes::{self, NodeRoutes},
    wire::{SharedBytes, time, to_bytes},
};

/// Views of one node that are kept. A host of many services has one for each combination that viewers get.
const VARIANTS_MAX: usize = 1_024;
/// Fewer are kept of a router with many routes.
const VARIANT_BYTES_MAX: usize = 2 << 20;

/// A node with its serialised form: its row, what other tables add to it, and its bytes in the lists of its peers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RenderedNode {
    pub row: Arc<Node>,
    pub facts: NodeInfo,
    /// The Hostinfo that peers get.
    hostinfo: Arc<str>,
    /// The node as a peer without routes.
    pub json: SharedBytes,
    /// Its bytes for other views, rendered on demand.
    variants: NotCompared<Mutex<BTreeMap<PeerView, SharedBytes>>>,
}

/// How a viewer sees the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PeerView {
    /// The routes that the viewer may use through the node, with the addresses of services.
    pub routes: Vec<IpNet>,
    /// Whether the viewer gets no IPv4 addresses.
    pub only_ipv6: bool,
}

impl PeerView {
    pub(crate) fn is_exit_node(&self) -> bool {
        self.routes.iter().any(is_exit_route)
    }
}

/// How two versions of a node differ for its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeDifference {
    Nothing,
    /// A patch can express the difference.
    Patch(SharedBytes),
    /// The whole peer must be sent.
    Full,
}

impl RenderedNode {
    pub(crate) fn draw(state: &State, compiled: &CompiledPolicy, row: &Arc<Node>) -> RenderedNode {
        let hostinfo = tailcfg::hostinfo_for_peers(&row.hostinfo.raw).get().into();
        RenderedNode::of(row, NodeInfo::of(state, compiled, row), hostinfo)
    }

    fn of(row: &Arc<Node>, facts: NodeInfo, hostinfo: Arc<str>) -> RenderedNode {
        let json = peer(row, &facts, &hostinfo, &PeerView::default());
        RenderedNode { row: row.clone(), facts, hostinfo, json, variants: NotCompared::default() }
    }

    /// The node in a later state; the same `Arc` if nothing changed.
    pub(crate) fn redraw(
        self: &Arc<RenderedNode>,
        state: &State,
        compiled: &CompiledPolicy,
        row: &Arc<Node>,
    ) -> Arc<RenderedNode> {
        let same_row = Arc::ptr_eq(&self.row, row) || self.row == *row;
        let facts = NodeInfo::of(state, compiled, row);
        match same_row {
            true if self.facts == facts => self.clone(),
            // Classes are renumbered; a new number does not change the bytes.
            true if self.facts == (NodeInfo { class: self.facts.class, ..facts.clone() }) => {
                let (row, json, hostinfo) = (row.clone(), self.json.clone(), self.hostinfo.clone());
                Arc::new(RenderedNode { row, facts, hostinfo, json, variants: NotCompared::default() })
            }
            _ => {
                let hostinfo = match self.row.hostinfo.raw == row.hostinfo.raw {
                    true => self.hostinfo.clone(),
                    false => tailcfg::hostinfo_for_peers(&row.hostinfo.raw).get().into(),
                };
                Arc::new(RenderedNode::of(row, facts, hostinfo))
            }
        }
    }

    /// Whether it is a host of any service.
    pub(crate) fn is_host(&self) -> bool {
        !self.facts.hosted.is_empty()
    }

    /// The node as a peer.
    pub(crate) fn json_for(&self, look: &PeerView) -> SharedBytes {
        if look.routes.is_empty() && (!look.only_ipv6 || self.facts.hides_ipv4) {
            return self.json.clone();
        }
        let mut variants = self.variants.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(json) = variants.get(look) {
            return json.clone();
        }
        let json = peer(&self.row, &self.facts, &self.hostinfo, look);
        if variants.len() >= VARIANTS_MAX.min(VARIANT_BYTES_MAX / json.len()) {
            variants.clear();
        }
        variants.insert(look.clone(), json.clone());
        json
    }

    /// Whether it is no router, and [`RenderedNode::redraw`] gave it nothing but another class.
    pub(crate) fn is_reclassed(&self, new: &RenderedNode) -> bool {
        Arc::ptr_eq(&self.json, &new.json) && self.facts.routes.is_empty()
    }

    /// A peer asks for new endpoints only after it has tried old ones (`magicsock/endpoint.go`, `sentAny`).
    pub(crate) fn differs_only_in_endpoints(&self, new: &RenderedNode) -> bool {
        let endpoints = new.row.endpoints.clone();
        // A report of endpoints brings new latencies along.
        let hostinfo = state_machine::Hostinfo { raw: new.row.hostinfo.raw.clone(), ..self.row.hostinfo.clone() };
        self.row.home_derp != 0
            && !self.row.endpoints.is_empty()
            && (&self.facts, &self.hostinfo) == (&new.facts, &new.hostinfo)
            && *new.row == Node { endpoints, hostinfo, ..(*self.row).clone() }
    }

    /// The change for a viewer whose view of the node stays the same.
    pub(crate) fn change(&self, new: &RenderedNode) -> NodeDifference {
        if self.json == new.json {
            return NodeDifference::Nothing;
        }
        if self.hostinfo != new.hostinfo || self.unpatchable_differs(new) {
            return NodeDifference::Full;
        }
        self.patch(new).map_or(NodeDifference::Full, |patch| NodeDifference::Patch(to_bytes(&patch)))
    }

    /// Whether peers would miss a difference after a patch, the Hostinfo aside. Found by patching and comparing, so a
    /// new field of maps cannot be forgotten here.
    fn unpatchable_differs(&self, new: &RenderedNode) -> bool {
        let facts = NodeInfo { online: new.facts.online, last_seen: new.facts.last_seen, ..self.facts.clone() };
        let Node { home_derp, capability_version, node_key, disco_key, expiry, .. } = *new.row;
        let (endpoints, key_signature) = (new.row.endpoints.clone(), new.row.key_signature.clone());
        let row = Node {
            home_derp,
            capability_version,
            node_key,
            disco_key,
            expiry,
            endpoints,
            key_signature,
            ..(*self.row).clone()
        };
        (facts != new.facts || row != *new.row) && peer(&row, &facts, &new.hostinfo, &PeerView::default()) != new.json
    }

    /// `None` where a patch cannot express the difference: it cannot remove a value.
    fn patch(&self, new: &RenderedNode) -> Option<PeerChange> {
        let (old_row, new_row) = (&self.row, &new.row);
        let mut patch = PeerChange { node_id: new_row.id.0, ..PeerChange::default() };
        if old_row.home_derp != new_row.home_derp {
            patch.derp_region = Some(home_region(new_row)).filter(|region| *region != 0)?;
        }
        if old_row.capability_version != new_row.capability_version {
            patch.cap = Some(new_row.capability_version).filter(|version| *version != 0)?;
        }
        if addrs(old_row).ne(addrs(new_row)) {
            patch.endpoints = Some(addrs(new_row).collect());
        }
        if old_row.node_key != new_row.node_key {
            patch.key = Some(new_row.node_key);
        }
        if old_row.key_signature != new_row.key_signature {
            patch.key_signature = Some(new_row.key_signature.clone()).filter(|signature| !signature.is_empty())?;
        }
        if old_row.disco_key != new_row.disco_key {
            patch.disco_key = Some(Some(new_row.disco_key).filter(|key| !key.is_zero())?);
        }
        if self.facts.online != new.facts.online {
            patch.online = Some(new.facts.online);
        }
        if self.facts.last_seen != new.facts.last_seen && !new.facts.online {
            patch.last_seen = Some(time(new.facts.last_seen?));
        }
        if old_row.expiry != new_row.expiry {
            patch.key_expiry = Some(time(new_row.expiry?));
        }
        Some(patch)
    }
}

/// An entry of a list of peers.
pub(crate) type EncodedPeer = (NodeId, SharedBytes);

/// The name that clients resolve: the given name in the base domain, with a trailing dot; or the given name alone.
pub(crate) fn node_fqdn(state: &State, row: &Node) -> String {
    match state.settings().base_domain.trim_matches('.') {
        "" => row.given_name.clone(),
        domain => format!("{}.{domain}.", row.given_name),
    }
}

/// Renders the node as a peer.
fn peer(row: &Node, facts: &NodeInfo, hostinfo: &str, look: &PeerView) -> SharedBytes {
    let addresses = addresses(row, facts.hides_ipv4 || look.only_ipv6);
    let view = NodeRoutes::of_peer(&addresses, &look.routes);
    let mut capabilities = view.peer_capabilities();
    node_routes::add_shown_to_peers(&mut capabilities, &facts.attributes);
    let hostinfo = object(hostinfo);
    let mut peer = tailcfg::Node { machine: None, ..node(row, facts, &hostinfo, addresses, view, capabilities) };
    if peer.allowed_ips == peer.addresses {
        peer.allowed_ips.clear();
    }
    to_bytes(&peer)
}

pub(crate) fn node<'a>(
    row: &Node,
    facts: &NodeInfo,
    hostinfo: &'a RawValue,
    addresses: Vec<IpNet>,
    view: NodeRoutes,
    cap_map: CapMap,
) -> tailcfg::Node<'a> {
    tailcfg::Node {
        id: row.id.0,
        stable_id: row.id.to_string(),
        name: facts.name.clone(),
        user: facts.owner,
        key: row.node_key,
        key_signature: row.key_signature.clone(),
        key_expiry: row.expiry.map(time),
        machine: Some(row.machine_key),
        disco_key: row.disco_key,
        addresses,
        allowed_ips: view.allowed_ips,
        endpoints: addrs(row).collect(),
        home_derp: home_region(row),
        hostinfo,
        // Clients only display it, and the milliseconds would be 2% of a compressed map.
        created: time(Timestamp(row.created_at.0 / 1000 * 1000)),
        cap: row.capability_version,
        tags: row.tags.iter().cloned().collect(),
        primary_routes: view.primary_routes,
        last_seen: facts.last_seen.map(time),
        online: facts.online,
        machine_authorized: !row.is_excluded(),
        cap_map,
        expired: facts.expired,
        stable_tailnet_id: String::new(),
    }
}

/// The client's own Hostinfo, checked again: invalid bytes would break every frame that contains them.
pub(crate) fn object(text: &str) -> Box<RawValue> {
    let raw = RawValue::from_string(text.to_owned()).ok().filter(|raw| raw.get().starts_with('{'));
    raw.unwrap_or_else(|| RawValue::from_string("{}".to_owned()).expect("an empty object"))
}

pub(crate) fn addresses(row: &Node, only_ipv6: bool) -> Vec<IpNet> {
    let v4 = row.ipv4.filter(|_| !only_ipv6 || row.ipv6.is_none()).map(|ip| IpNet::from(std::net::IpAddr::from(ip)));
    let v6 = row.ipv6.map(|ip| IpNet::from(std::net::IpAddr::from(ip)));
    v4.into_iter().chain(v6).collect()
}

/// An `int` of Go, which has 32 bits on some clients.
fn home_region(row: &Node) -> u32 {
    if i32::try_from(row.home_derp).is_ok() { row.home_derp } else { 0 }
}

fn addrs(row: &Node) -> impl Iterator<Item = std::net::SocketAddr> + '_ {
    row.endpoints.iter().map(|endpoint| endpoint.addr)
}
