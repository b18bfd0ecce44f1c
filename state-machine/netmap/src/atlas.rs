//! One state, prepared for rendering maps.
//!
//! What all viewers share is serialised here once per version: every node as a peer, every profile, DNS, relays and
//! filters. Updating to a later state costs what changed, because the tables of the states are compared instead of
//! read. A node that did not change keeps its bytes.

use std::{
    fmt,
    sync::{Arc, Weak},
};

use ::policy::{CompiledPolicy, PolicyError};
use imbl::{OrdMap, ordmap::DiffItem};
use state_machine::{NodeId, Revision, State, mutants};

use crate::{
    connectors::Connector,
    delta::DeltaCache,
    field_inputs::FieldInputs,
    fields::ClassFields,
    host_groups::HostGroups,
    node::{PeerView, RenderedNode},
    node_info,
    peer_ranges::{PeerRange, block_of, range_of},
    policy_in_force::PolicyInForce,
    profiles,
    service_hosts::ServiceViewer,
    wire::{SharedBytes, to_bytes},
};

/// One state, prepared for rendering maps; cheap to clone.
#[derive(Clone)]
pub struct Atlas(Arc<AtlasInner>);

/// The contents of an atlas.
pub(crate) struct AtlasInner {
    pub state: Arc<State>,
    pub peers: PeerTables,
    /// The same `Arc` in all atlases that offer the same routes to the same classes.
    pub routing: Arc<()>,
    /// The same `Arc` for as long as only peers change.
    pub inputs: Arc<FieldInputs>,
    /// The deltas that were computed from earlier atlases to this one.
    pub deltas: DeltaCache,
}

/// The rendered nodes, and their indexes.
#[derive(Clone, Default)]
pub(crate) struct PeerTables {
    pub nodes: OrdMap<NodeId, Arc<RenderedNode>>,
    /// Nodes that serve routes, or could.
    pub routers: OrdMap<NodeId, ()>,
    /// Nodes that host services.
    pub hosts: OrdMap<NodeId, Arc<RenderedNode>>,
    pub host_groups: HostGroups,
    pub connectors: OrdMap<NodeId, Connector>,
    /// The ranges of ids that have nodes.
    pub ranges: OrdMap<(NodeId, NodeId), Arc<PeerRange>>,
    /// The same for blocks of ranges.
    pub blocks: OrdMap<(NodeId, NodeId), Arc<PeerRange>>,
    /// Owner → how many nodes it has.
    owners: OrdMap<u64, u64>,
    /// The profiles of those owners.
    pub profiles: OrdMap<u64, SharedBytes>,
}

/// A viewer's class: nodes of one class see the same peers and get the same fields.
pub(crate) struct Viewer<'a> {
    pub class: u32,
    pub only_ipv6: bool,
    /// Decides among the routers of a subnet, and nothing else.
    pub region: u32,
    compiled: &'a CompiledPolicy,
}

pub(crate) type ViewerKey = (u32, bool, u32);

impl Viewer<'_> {
    /// Viewers with the same key get the same peers from one atlas.
    pub fn key(&self) -> ViewerKey {
        (self.class, self.only_ipv6, self.region)
    }

    pub fn sees(&self, rendered: &RenderedNode) -> bool {
        self.sees_class(rendered.facts.class)
    }

    pub fn sees_class(&self, class: u32) -> bool {
        self.compiled.class_sees(self.class, class)
    }

    pub fn seen_classes(&self) -> impl Iterator<Item = u32> {
        self.compiled.classes_seen_by(self.class)
    }

    pub fn look(&self, rendered: &RenderedNode) -> PeerView {
        let routes = match rendered.facts.routes.is_empty() {
            true => Vec::new(),
            false => self.compiled.routes_for_class(self.class, self.region, rendered.row.id.0),
        };
        PeerView { routes, only_ipv6: self.only_ipv6 }
    }
}

impl Atlas {
    /// Builds an atlas from scratch.
    pub fn draw(state: &Arc<State>) -> Atlas {
        let (rules, mut peers) = (PolicyInForce::of(state), PeerTables::default());
        for row in state.nodes().values() {
            peers.put(state, Arc::new(RenderedNode::draw(state, &rules.compiled, row)));
        }
        peers.host_groups = peers.host_groups.regroup(&peers.hosts);
        let inputs = FieldInputs::of(state, rules, &peers, None);
        let (routing, deltas) = Default::default();
        Atlas(Arc::new(AtlasInner { state: state.clone(), peers, routing, inputs, deltas }))
    }

    /// Builds the atlas of a later state and reuses what did not change. The state may also be an earlier one, or of
    /// another cluster: what is reused is decided by comparing.
    pub fn redraw(&self, state: &Arc<State>) -> Atlas {
        let old = &*self.0;
        if Arc::ptr_eq(&old.state, state) {
            return self.clone();
        }
        let mut changed = node_info::changed_nodes(&old.state, state);
        let (mut rules, reconsidered) = old.inputs.rules.moved(&old.state, state, changed.iter().copied());
        if !same_policy(&old.state, state) {
            rules = PolicyInForce::compile(state, rules.compiled.tailnet().clone());
        }
        changed.extend(reconsidered.into_iter().map(NodeId));
        let (before, after) = (self.compiled_policy(), &rules.compiled);
        let same_routing = before.same(after) || before.same_routing(after);
        let mut peers = old.peers.clone();
        // What a class sees of a node can change while the node does not.
        if !before.same_numbers(after) {
            let outdated = old.peers.nodes.values().filter(|node| !node.facts.holds_under(state, after, &node.row));
            changed.extend(outdated.map(|node| node.row.id));
            old.peers.ranges.keys().for_each(|(first, _)| peers.invalidate_range(*first));
        } else if !same_routing {
            old.peers.routers.keys().for_each(|router| peers.invalidate_range(*router));
        }
        changed.into_iter().for_each(|id| peers.redraw(state, after, id));
        if !peers.hosts.ptr_eq(&old.peers.hosts) {
            peers.host_groups = peers.host_groups.regroup(&peers.hosts);
        }
        for owner in changed_keys(old.state.users(), state.users()) {
            if peers.owners.contains_key(&owner.0) {
                peers.put_profile(state, owner.0);
            }
        }
        Atlas(Arc::new(AtlasInner {
            state: state.clone(),
            routing: if same_routing { old.routing.clone() } else { Arc::default() },
            inputs: FieldInputs::of(state, rules, &peers, Some(&old.inputs)),
            peers,
            deltas: DeltaCache::default(),
        }))
    }

    /// The state it was built from.
    pub fn state(&self) -> &Arc<State> {
        &self.0.state
    }

    /// The revision of that state.
    pub fn revision(&self) -> Revision {
        self.0.state.revision()
    }

    pub(crate) fn inner(&self) -> &AtlasInner {
        &self.0
    }

    /// Whether all that maps are made of is shared with another atlas, as after a write that concerns no map.
    pub(crate) fn shares_maps_with(&self, other: &Atlas) -> bool {
        self.inner().peers.nodes.ptr_eq(&other.inner().peers.nodes) && self.shares_all_but_nodes_with(other)
    }

    /// Whether maps differ at most in endpoints that peers can also learn from their node, through its relay.
    pub fn differs_only_in_endpoints(&self, later: &Atlas) -> bool {
        self.shares_all_but_nodes_with(later)
            && self.inner().peers.nodes.diff(&later.inner().peers.nodes).all(|change| match change {
                DiffItem::Update { old: (_, old), new: (_, new) } => old.differs_only_in_endpoints(new),
                DiffItem::Add(..) | DiffItem::Remove(..) => false,
            })
    }

    fn shares_all_but_nodes_with(&self, other: &Atlas) -> bool {
        let (one, other) = (self.inner(), other.inner());
        one.peers.profiles.ptr_eq(&other.peers.profiles)
            && Arc::ptr_eq(&one.routing, &other.routing)
            && Arc::ptr_eq(&one.inputs, &other.inputs)
    }

    pub(crate) fn downgrade(&self) -> Weak<AtlasInner> {
        Arc::downgrade(&self.0)
    }

    pub(crate) fn is(&self, other: &Weak<AtlasInner>) -> bool {
        std::ptr::eq(Arc::as_ptr(&self.0), other.as_ptr())
    }

    pub(crate) fn rendered_node(&self, node: NodeId) -> Option<&Arc<RenderedNode>> {
        self.0.peers.nodes.get(&node)
    }

    /// Why this program cannot read the policy in force. Then no node may reach another.
    pub fn policy_problem(&self) -> Option<&PolicyError> {
        self.0.inputs.rules.problem.as_deref()
    }

    /// The compiled policy.
    pub fn compiled_policy(&self) -> &CompiledPolicy {
        &self.0.inputs.rules.compiled
    }

    /// The class of a viewer, and whether IPv4 is hidden from it.
    pub(crate) fn viewer_of(&self, viewer: &RenderedNode) -> Viewer<'_> {
        Viewer {
            class: viewer.facts.viewer_class(),
            only_ipv6: viewer.facts.hides_ipv4,
            region: self.compiled_policy().tailnet().routing_region(viewer.facts.affinity.region),
            compiled: self.compiled_policy(),
        }
    }

    /// The profile of the viewer's own user, as the viewer sees it.
    pub(crate) fn own_profile(&self, viewer: &RenderedNode) -> Option<SharedBytes> {
        match viewer.facts.owner {
            profiles::TAGGED_DEVICES => Some(to_bytes(&profiles::self_profile(&viewer.row, &viewer.facts.name))),
            owner => self.0.peers.profiles.get(&owner).cloned(),
        }
    }

    /// A viewer with the services that it has access to. `fields` are those of its class.
    pub(crate) fn service_viewer<'a>(&'a self, node: &'a RenderedNode, fields: &'a ClassFields) -> ServiceViewer<'a> {
        ServiceViewer { node, class: self.viewer_of(node), services: &fields.node.services }
    }

    /// The fields of a viewer's class.
    pub(crate) fn fields_of(&self, viewer: &RenderedNode) -> Arc<ClassFields> {
        self.0.inputs.fields_of(&self.viewer_of(viewer))
    }
}

impl fmt::Debug for Atlas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Atlas").field("revision", &self.revision()).field("nodes", &self.0.peers.nodes.len()).finish()
    }
}

impl PeerTables {
    fn redraw(&mut self, state: &State, compiled: &CompiledPolicy, id: NodeId) {
        match (state.node(id), self.nodes.get(&id)) {
            (Some(row), None) => self.put(state, Arc::new(RenderedNode::draw(state, compiled, row))),
            (Some(row), Some(rendered)) => {
                let drawn = rendered.redraw(state, compiled, row);
                if !Arc::ptr_eq(&drawn, rendered) {
                    self.put(state, drawn);
                }
            }
            (None, _) => self.remove(id),
        }
    }

    fn put(&mut self, state: &State, rendered: Arc<RenderedNode>) {
        let (id, owner) = (rendered.row.id, rendered.facts.owner);
        set(&mut self.routers, id, (!rendered.facts.routes.is_empty()).then_some(()));
        set(&mut self.hosts, id, rendered.is_host().then(|| rendered.clone()));
        set(&mut self.connectors, id, rendered.facts.connector.clone());
        let is_host = rendered.is_host();
        let old = self.nodes.insert(id, rendered);
        // Ranges have no hosts.
        if !is_host || old.as_ref().is_none_or(|old| !old.is_host()) {
            self.invalidate_range(id);
        }
        let old = old.map(|old| old.facts.owner);
        if old != Some(owner) {
            let count = self.owners.get(&owner).copied().unwrap_or(0);
            self.owners.insert(owner, count + 1);
            if count == 0 {
                self.put_profile(state, owner);
            }
            old.into_iter().for_each(|old| self.release(old));
        }
    }

    fn remove(&mut self, id: NodeId) {
        if let Some(rendered) = self.nodes.remove(&id) {
            set(&mut self.routers, id, None);
            set(&mut self.hosts, id, None);
            set(&mut self.connectors, id, None);
            self.invalidate_range(id);
            self.release(rendered.facts.owner);
        }
    }

    /// Drops the cached peers of a node's range and block.
    fn invalidate_range(&mut self, node: NodeId) {
        for (cache, (first, last)) in [(&mut self.ranges, range_of(node)), (&mut self.blocks, block_of(node))] {
            match self.nodes.range(first..=last).next() {
                Some(_) => cache.insert((first, last), Arc::default()),
                None => cache.remove(&(first, last)),
            };
        }
    }

    /// Counts one node less for its owner.
    fn release(&mut self, owner: u64) {
        match self.owners.get(&owner).copied().unwrap_or(0) {
            0 | 1 => {
                self.owners.remove(&owner);
                self.profiles.remove(&owner);
            }
            count => _ = self.owners.insert(owner, count - 1),
        }
    }

    fn put_profile(&mut self, state: &State, owner: u64) {
        let bytes = to_bytes(&profiles::owner_profile(state, owner));
        if self.profiles.get(&owner) != Some(&bytes) {
            self.profiles.insert(owner, bytes);
        }
    }
}

/// Puts a node into an index or takes it out. An index that does not have it stays shared with earlier atlases.
fn set<V: Clone>(index: &mut OrdMap<NodeId, V>, id: NodeId, value: Option<V>) {
    match value {
        Some(value) => _ = index.insert(id, value),
        None if index.contains_key(&id) => _ = index.remove(&id),
        None => {}
    }
}

/// Whether the same policy is in force.
fn same_policy(old: &State, new: &State) -> bool {
    if mutants::is_active("policy-not-told") {
        return old.policy().is_some();
    }
    match (old.policy(), new.policy()) {
        (None, None) => true,
        (Some(old), Some(new)) => Arc::ptr_eq(&old.text, &new.text) || old.text == new.text,
        _ => false,
    }
}

pub(crate) fn changed_keys<K: Clone + Ord, V: PartialEq>(
    old: &OrdMap<K, V>,
    new: &OrdMap<K, V>,
) -> impl Iterator<Item = K> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => key.clone(),
    })
}
