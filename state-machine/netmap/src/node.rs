//! A node as its peers see it, and as it sees itself.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use ::policy::{Capabilities, CompiledPolicy, UserRole, is_exit_route};
use ipnet::IpNet;
use serde_json::value::RawValue;
use state_machine::{Feature, Node, NodeId, Presence, State, Timestamp};
use tailcfg::{CapMap, MachineKey, NodeKey, PeerChange};

use crate::{
    capability,
    node_routes::{self, NodeRoutes},
    profiles,
    wire::{SharedBytes, time, to_bytes},
};

/// A node with its serialised form: its row, what other tables add to it, and its bytes in the lists of its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RenderedNode {
    pub row: Arc<Node>,
    pub facts: NodeInfo,
    /// The Hostinfo that peers get.
    hostinfo: Arc<str>,
    /// The node as a peer without routes.
    pub json: SharedBytes,
    variants: RenderedVariants,
}

/// What maps contain about a node beside its row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeInfo {
    /// The fully qualified name.
    pub name: String,
    /// The user id in maps.
    pub owner: u64,
    pub online: bool,
    /// Only for nodes that are offline.
    pub last_seen: Option<Timestamp>,
    pub expired: bool,
    /// Advertised and approved routes.
    pub routes: Vec<IpNet>,
    /// The subnet routes for which it is the primary.
    pub primary_routes: Vec<IpNet>,
    /// The class in the compiled policy.
    pub class: u32,
    /// The attributes from the policy.
    pub attributes: Arc<Capabilities>,
    /// Whether the policy hides its IPv4 address.
    pub hides_ipv4: bool,
    /// Whether its user is an owner or an administrator. Before users had roles, every node was told so.
    pub is_admin: bool,
}

/// How a viewer sees the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PeerView {
    /// The routes that the viewer may use through the node.
    pub routes: Vec<IpNet>,
    /// Whether the viewer gets no IPv4 addresses.
    pub only_ipv6: bool,
}

impl PeerView {
    pub(crate) fn is_exit_node(&self) -> bool {
        self.routes.iter().any(is_exit_route)
    }
}

/// The node's bytes for other views. Rendered on demand; not compared.
#[derive(Default)]
struct RenderedVariants(Mutex<BTreeMap<PeerView, SharedBytes>>);

impl Clone for RenderedVariants {
    fn clone(&self) -> RenderedVariants {
        RenderedVariants::default()
    }
}

impl PartialEq for RenderedVariants {
    fn eq(&self, _: &RenderedVariants) -> bool {
        true
    }
}

impl Eq for RenderedVariants {}

impl std::fmt::Debug for RenderedVariants {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Variants")
    }
}

/// How two versions of a node differ for its peers.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NodeDifference {
    Nothing,
    /// A patch can express the difference.
    Patch(PeerChange),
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
        RenderedNode { row: row.clone(), facts, hostinfo, json, variants: RenderedVariants::default() }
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
                Arc::new(RenderedNode { row, facts, hostinfo, json, variants: RenderedVariants::default() })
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
        variants.insert(look.clone(), json.clone());
        json
    }

    /// The node as it sees itself.
    pub(crate) fn self_json(&self, state: &State) -> SharedBytes {
        let mut capabilities = capability::of_self(state.settings(), self.facts.is_admin);
        node_routes::add_attributes(&mut capabilities, &self.facts.attributes);
        node_routes::remove_unserved(&mut capabilities);
        let addresses = addresses(&self.row, self.facts.hides_ipv4);
        let view = NodeRoutes::of_self(&addresses, &self.facts.routes, self.facts.primary_routes.clone());
        let hostinfo = object(&self.row.hostinfo.raw);
        let node = node(&self.row, &self.facts, &hostinfo, addresses, view, capabilities);
        let key_expiry =
            self.row.expiry.map(|expiry| if self.facts.expired { backdated_expiry(expiry) } else { expiry });
        to_bytes(&tailcfg::Node { user: self.own_user(), key_expiry: key_expiry.map(time), ..node })
    }

    /// The node as it sees itself after it was deleted: a client whose key has expired asks for a login.
    pub(crate) fn deleted_self_json(&self, state: &State) -> SharedBytes {
        let row = Node { expiry: self.row.expiry.min(Some(state.now())).or(Some(state.now())), ..(*self.row).clone() };
        let facts = NodeInfo { expired: true, online: false, ..self.facts.clone() };
        RenderedNode { row: Arc::new(row), facts, ..self.clone() }.self_json(state)
    }

    /// The user id that the node sees for itself.
    pub(crate) fn own_user(&self) -> u64 {
        profiles::self_user_id(self.facts.owner, &self.row)
    }

    /// Whether the node must get its own new version. It knows what it reported itself, and every self node makes the
    /// client rebuild its whole configuration.
    pub(crate) fn self_differs(&self, new: &RenderedNode) -> bool {
        self.unpatchable_differs(new)
            || self.row.node_key != new.row.node_key
            || self.row.expiry != new.row.expiry
            || self.row.is_excluded() != new.row.is_excluded()
            || self.facts.is_admin != new.facts.is_admin
            || self.facts.routes != new.facts.routes
            || self.facts.primary_routes != new.facts.primary_routes
            || self.facts.attributes != new.facts.attributes
    }

    /// The change for a viewer that sees the node now and saw it before.
    pub(crate) fn change(&self, new: &RenderedNode, looks: [&PeerView; 2]) -> NodeDifference {
        let same = std::ptr::eq(self, new) || self.json == new.json;
        if same && (looks[0] == looks[1] || self.json_for(looks[0]) == new.json_for(looks[1])) {
            return NodeDifference::Nothing;
        }
        if looks[0] != looks[1] || self.unpatchable_differs(new) || self.hostinfo != new.hostinfo {
            return NodeDifference::Full;
        }
        self.patch(new).map_or(NodeDifference::Full, NodeDifference::Patch)
    }

    /// Whether peers would miss a difference after a patch, the Hostinfo aside. Found by patching and comparing, so a
    /// new field of maps cannot be forgotten here.
    fn unpatchable_differs(&self, new: &RenderedNode) -> bool {
        let facts = NodeInfo { online: new.facts.online, last_seen: new.facts.last_seen, ..self.facts.clone() };
        let Node { home_derp, capability_version, node_key, disco_key, expiry, .. } = *new.row;
        let endpoints = new.row.endpoints.clone();
        let row = Node { home_derp, capability_version, node_key, disco_key, expiry, endpoints, ..(*self.row).clone() };
        (facts != new.facts || row != *new.row) && peer(&row, &facts, &new.hostinfo, &PeerView::default()) != new.json
    }

    /// `None` where a patch cannot express the difference: it cannot remove a value.
    fn patch(&self, new: &RenderedNode) -> Option<PeerChange> {
        let (old_row, new_row) = (&self.row, &new.row);
        let mut patch = PeerChange { node_id: new_row.id.0, ..PeerChange::default() };
        if old_row.home_derp != new_row.home_derp {
            patch.derp_region = Some(new_row.home_derp).filter(|region| *region != 0)?;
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

impl NodeInfo {
    fn of(state: &State, compiled: &CompiledPolicy, row: &Node) -> NodeInfo {
        let presence = state.presence(row.id);
        let (online, expired_at) = (state.is_online(row.id), state.expired().get(&row.id).copied());
        // A connected node counts as seen until its key expired.
        let of_use = |presence: &Presence| presence.last_seen.max(expired_at.filter(|_| presence.online));
        let routes: Vec<IpNet> = row.enabled_routes().collect();
        let primary = |route: &&IpNet| !is_exit_route(route) && state.primaries().get(*route) == Some(&row.id);
        let class = compiled.class_of(row.id.0).unwrap_or(u32::MAX);
        let attributes = compiled.attributes_of_class(class);
        let user = row.user.filter(|_| !row.is_tagged()).and_then(|user| state.user(user));
        NodeInfo {
            name: node_fqdn(state, row),
            owner: profiles::owner(state, row),
            online,
            last_seen: presence.filter(|_| !online).and_then(|presence| of_use(presence)),
            expired: expired_at.is_some(),
            primary_routes: routes.iter().filter(primary).copied().collect(),
            routes,
            class,
            hides_ipv4: node_routes::hides_ipv4(row.ipv6.is_some(), &attributes),
            attributes,
            is_admin: !state.has(Feature::UserRoles)
                || user.is_some_and(|user| user.role.in_policy() >= UserRole::Admin),
        }
    }

    /// The class by which it sees others. A node with an expired key learns nothing about the tailnet.
    pub(crate) fn viewer_class(&self) -> u32 {
        if self.expired { u32::MAX } else { self.class }
    }
}

/// An unknown node as it sees itself: only a key that expired long ago.
pub(crate) fn unknown_node(machine_key: MachineKey, node_key: NodeKey, now: Timestamp) -> SharedBytes {
    let row = Node { machine_key, node_key, expiry: Some(backdated_expiry(now)), ..Node::default() };
    let facts = NodeInfo {
        name: String::new(),
        owner: 0,
        online: false,
        last_seen: None,
        expired: true,
        routes: Vec::new(),
        primary_routes: Vec::new(),
        class: u32::MAX,
        attributes: Arc::default(),
        hides_ipv4: false,
        is_admin: false,
    };
    let hostinfo = object("");
    let node = node(&row, &facts, &hostinfo, Vec::new(), NodeRoutes::default(), CapMap::new());
    // Clients store the id with the account, and find accounts by it.
    to_bytes(&tailcfg::Node { stable_id: String::new(), ..node })
}

/// Clients compare the expiry with their own clock (`ipnlocal/local.go`, `isExpired`). A clock that is slow or in the
/// wrong time zone must also find it expired.
fn backdated_expiry(expiry: Timestamp) -> Timestamp {
    Timestamp(expiry.0.saturating_sub(24 * 3600 * 1000))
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
    to_bytes(&node(row, facts, &object(hostinfo), addresses, view, capabilities))
}

fn node<'a>(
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
        key_expiry: row.expiry.map(time),
        machine: row.machine_key,
        disco_key: row.disco_key,
        addresses,
        allowed_ips: view.allowed_ips,
        endpoints: addrs(row).collect(),
        home_derp: row.home_derp,
        hostinfo,
        created: time(row.created_at),
        cap: row.capability_version,
        tags: row.tags.iter().cloned().collect(),
        primary_routes: view.primary_routes,
        last_seen: facts.last_seen.map(time),
        online: facts.online,
        machine_authorized: !row.is_excluded(),
        cap_map,
        expired: facts.expired,
    }
}

/// The client's own Hostinfo, checked again: invalid bytes would break every frame that contains them.
fn object(text: &str) -> Box<RawValue> {
    let raw = RawValue::from_string(text.to_owned()).ok().filter(|raw| raw.get().starts_with('{'));
    raw.unwrap_or_else(|| RawValue::from_string("{}".to_owned()).expect("an empty object"))
}

pub(crate) fn addresses(row: &Node, only_ipv6: bool) -> Vec<IpNet> {
    let v4 = row.ipv4.filter(|_| !only_ipv6 || row.ipv6.is_none()).map(|ip| IpNet::from(std::net::IpAddr::from(ip)));
    let v6 = row.ipv6.map(|ip| IpNet::from(std::net::IpAddr::from(ip)));
    v4.into_iter().chain(v6).collect()
}

fn addrs(row: &Node) -> impl Iterator<Item = std::net::SocketAddr> + '_ {
    row.endpoints.iter().map(|endpoint| endpoint.addr)
}
