//! One state, prepared for rendering maps.
//!
//! What all viewers share is serialised here once per version: every node as a peer, every profile, DNS, relays and
//! filters. Updating to a later state costs what changed, because the tables of the states are compared instead of
//! read. A node that did not change keeps its bytes.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, Weak},
};

use ::policy::{CompiledPolicy, PolicyError};
use imbl::{OrdMap, ordmap::DiffItem};
use state_machine::{NodeId, Revision, State, mutants};

use crate::{
    delta::DeltaCache,
    derp, dial_plan, filter,
    node::{PeerView, RenderedNode},
    peer_ranges::{PeerRange, range_of},
    policy_in_force::PolicyInForce,
    profiles, ssh,
    viewer_dns::{AliasTargets, SharedDns},
    wire::{FrameBuilder, SharedBytes, to_bytes},
};

/// One state, prepared for rendering maps; cheap to clone.
#[derive(Clone)]
pub struct Atlas(Arc<AtlasInner>);

/// The contents of an atlas.
pub(crate) struct AtlasInner {
    pub state: Arc<State>,
    pub rules: PolicyInForce,
    /// Nodes that serve routes, or could.
    pub routers: OrdMap<NodeId, ()>,
    /// The same `Arc` in all atlases that offer the same routes to the same classes.
    pub routing: Arc<()>,
    pub nodes: OrdMap<NodeId, Arc<RenderedNode>>,
    /// The ranges of ids that have nodes.
    pub peer_ranges: OrdMap<(NodeId, NodeId), Arc<PeerRange>>,
    sources: Arc<filter::SourceChunks>,
    /// Owner → how many nodes it has.
    owners: OrdMap<u64, u64>,
    /// The profiles of those owners.
    pub profiles: OrdMap<u64, SharedBytes>,
    pub pages: SharedFields,
    /// The same `Arc` in all atlases in which the same nodes have aliases.
    pub alias_targets: Arc<AliasTargets>,
    /// The deltas that were computed from earlier atlases to this one.
    pub deltas: DeltaCache,
}

/// The fields of a frame that are the same for all viewers.
#[derive(Clone)]
pub(crate) struct SharedFields {
    pub derp_map: SharedBytes,
    derp_map_without_backups: SharedBytes,
    pub dns: Arc<SharedDns>,
    /// A JSON string; absent while the tailnet has no name.
    pub domain: Option<SharedBytes>,
    pub debug: Option<SharedBytes>,
    /// At least one. The plan of a viewer is found by [`dial_plan::dial_plan_of`].
    pub dial_plans: Vec<SharedBytes>,
}

/// A viewer's class: nodes of one class see the same peers and get the same fields.
pub(crate) struct Viewer<'a> {
    pub class: u32,
    pub only_ipv6: bool,
    compiled: &'a CompiledPolicy,
}

impl Viewer<'_> {
    pub fn sees(&self, rendered: &RenderedNode) -> bool {
        self.compiled.class_sees(self.class, rendered.facts.class)
    }

    pub fn look(&self, rendered: &RenderedNode) -> PeerView {
        let routes = match rendered.facts.routes.is_empty() {
            true => Vec::new(),
            false => self.compiled.routes_for_class(self.class, rendered.row.id.0),
        };
        PeerView { routes, only_ipv6: self.only_ipv6 }
    }
}

impl Atlas {
    /// Builds an atlas from scratch.
    pub fn draw(state: &Arc<State>) -> Atlas {
        let pages = SharedFields::draw(state);
        let mut inner = AtlasInner {
            state: state.clone(),
            rules: PolicyInForce::of(state),
            routers: OrdMap::new(),
            routing: Arc::default(),
            nodes: OrdMap::new(),
            peer_ranges: OrdMap::new(),
            sources: Arc::default(),
            owners: OrdMap::new(),
            profiles: OrdMap::new(),
            alias_targets: Arc::new(pages.dns.targets(state)),
            pages,
            deltas: DeltaCache::default(),
        };
        for (id, row) in state.nodes() {
            inner.put(*id, Arc::new(RenderedNode::draw(state, &inner.rules.compiled, row)));
        }
        Atlas(Arc::new(inner))
    }

    /// Builds the atlas of a later state and reuses what did not change. The state may also be an earlier one, or of
    /// another cluster: what is reused is decided by comparing.
    pub fn redraw(&self, state: &Arc<State>) -> Atlas {
        let old = &*self.0;
        if Arc::ptr_eq(&old.state, state) {
            return self.clone();
        }
        let mut moved = moved(&old.state, state);
        let (mut rules, reconsidered) = old.rules.moved(&old.state, state, moved.iter().copied());
        if !same_policy(&old.state, state) {
            rules = PolicyInForce::compile(state, rules.compiled.tailnet().clone());
        }
        moved.extend(reconsidered.into_iter().map(NodeId));
        let (before, after) = (&old.rules.compiled, &rules.compiled);
        if !before.same_numbers(after) {
            moved.extend(old.nodes.keys().filter(|node| !before.same_class_and_attributes(after, node.0)));
        }
        let same_routing = before.same(after) || before.same_routing(after);
        let pages = old.pages.redraw(&old.state, state);
        let mut alias_targets = Arc::new(pages.dns.targets(state));
        keep(&mut alias_targets, &old.alias_targets);
        let mut inner = AtlasInner {
            state: state.clone(),
            rules: rules.clone(),
            routers: old.routers.clone(),
            routing: if same_routing { old.routing.clone() } else { Arc::default() },
            nodes: old.nodes.clone(),
            peer_ranges: old.peer_ranges.clone(),
            sources: old.sources.clone(),
            owners: old.owners.clone(),
            profiles: old.profiles.clone(),
            pages,
            alias_targets,
            deltas: DeltaCache::default(),
        };
        // What a class sees of a node can change while the node does not.
        if !before.same_numbers(after) {
            old.peer_ranges.keys().for_each(|(first, _)| inner.invalidate_range(*first));
        } else if !same_routing {
            old.routers.keys().for_each(|router| inner.invalidate_range(*router));
        }
        for id in moved {
            match (state.node(id), inner.nodes.get(&id).cloned()) {
                (Some(row), None) => inner.put(id, Arc::new(RenderedNode::draw(state, &rules.compiled, row))),
                (Some(row), Some(rendered)) => {
                    let drawn = rendered.redraw(state, &rules.compiled, row);
                    if !Arc::ptr_eq(&drawn, &rendered) {
                        inner.put(id, drawn);
                    }
                }
                (None, _) => inner.remove(id),
            }
        }
        for owner in changed_keys(old.state.users(), state.users()) {
            if inner.owners.contains_key(&owner.0) {
                inner.put_profile(owner.0);
            }
        }
        Atlas(Arc::new(inner))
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

    pub(crate) fn downgrade(&self) -> Weak<AtlasInner> {
        Arc::downgrade(&self.0)
    }

    pub(crate) fn is(&self, other: &Weak<AtlasInner>) -> bool {
        std::ptr::eq(Arc::as_ptr(&self.0), other.as_ptr())
    }

    pub(crate) fn rendered_node(&self, node: NodeId) -> Option<&Arc<RenderedNode>> {
        self.0.nodes.get(&node)
    }

    /// Why this program cannot read the policy in force. Then no node may reach another.
    pub fn policy_problem(&self) -> Option<&PolicyError> {
        self.0.rules.problem.as_deref()
    }

    /// The compiled policy.
    pub fn compiled_policy(&self) -> &CompiledPolicy {
        &self.0.rules.compiled
    }

    /// The class of a viewer, and whether IPv4 is hidden from it.
    pub(crate) fn viewer_of(&self, viewer: &RenderedNode) -> Viewer<'_> {
        Viewer {
            class: viewer.facts.viewer_class(),
            only_ipv6: viewer.facts.hides_ipv4,
            compiled: self.compiled_policy(),
        }
    }

    /// The profile of the viewer's own user, as the viewer sees it.
    pub(crate) fn own_profile(&self, viewer: &RenderedNode) -> Option<SharedBytes> {
        match viewer.facts.owner {
            profiles::TAGGED_DEVICES => Some(to_bytes(&profiles::self_profile(&viewer.row, &viewer.facts.name))),
            owner => self.0.profiles.get(&owner).cloned(),
        }
    }

    /// Writes the packet filters of a viewer.
    pub(crate) fn write_filters(&self, frame: &mut FrameBuilder, viewer: &RenderedNode) {
        // No node has the id 0.
        let id = if viewer.facts.expired { 0 } else { viewer.row.id.0 };
        filter::write_filters(frame, &self.compiled_policy().filter(id), &self.0.sources);
    }

    /// The SSH rules of a class.
    pub(crate) fn ssh_policy(&self, class: u32) -> SharedBytes {
        ssh::page(&self.compiled_policy().ssh_of_class(class))
    }
}

impl fmt::Debug for Atlas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Atlas").field("revision", &self.revision()).field("nodes", &self.0.nodes.len()).finish()
    }
}

impl AtlasInner {
    fn put(&mut self, id: NodeId, rendered: Arc<RenderedNode>) {
        let owner = rendered.facts.owner;
        match rendered.facts.routes.is_empty() {
            true => _ = self.routers.remove(&id),
            false => _ = self.routers.insert(id, ()),
        }
        let old = self.nodes.insert(id, rendered);
        self.invalidate_range(id);
        let old = old.map(|old| old.facts.owner);
        if old != Some(owner) {
            let count = self.owners.get(&owner).copied().unwrap_or(0);
            self.owners.insert(owner, count + 1);
            if count == 0 {
                self.put_profile(owner);
            }
            old.into_iter().for_each(|old| self.release(old));
        }
    }

    fn remove(&mut self, id: NodeId) {
        if let Some(rendered) = self.nodes.remove(&id) {
            self.routers.remove(&id);
            self.invalidate_range(id);
            self.release(rendered.facts.owner);
        }
    }

    /// Drops the cached peers of a node's range.
    fn invalidate_range(&mut self, node: NodeId) {
        let (first, last) = range_of(node);
        match self.nodes.range(first..=last).next() {
            Some(_) => self.peer_ranges.insert((first, last), Arc::default()),
            None => self.peer_ranges.remove(&(first, last)),
        };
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

    fn put_profile(&mut self, owner: u64) {
        let bytes = to_bytes(&profiles::owner_profile(&self.state, owner));
        if self.profiles.get(&owner) != Some(&bytes) {
            self.profiles.insert(owner, bytes);
        }
    }
}

impl SharedFields {
    pub fn derp_map_for(&self, viewer: &RenderedNode) -> &SharedBytes {
        if derp::uses_backups(&viewer.row) { &self.derp_map } else { &self.derp_map_without_backups }
    }

    /// Whether both forms of the DERP map are unchanged.
    pub fn same_derp_maps(&self, other: &SharedFields) -> bool {
        self.derp_map == other.derp_map && self.derp_map_without_backups == other.derp_map_without_backups
    }

    fn draw(state: &State) -> SharedFields {
        let settings = state.settings();
        let debug = tailcfg::Debug { disable_log_tail: true, ..tailcfg::Debug::default() };
        SharedFields {
            derp_map: to_bytes(&derp::map(state, true)),
            derp_map_without_backups: to_bytes(&derp::map(state, false)),
            dns: Arc::new(SharedDns::of(settings)),
            domain: domain(settings).map(|domain| to_bytes(&tailcfg::strip_escaped(domain))),
            debug: (!settings.logtail).then(|| to_bytes(&debug)),
            dial_plans: dial_plan::pages(state),
        }
    }

    fn redraw(&self, old: &State, new: &State) -> SharedFields {
        let same = Arc::ptr_eq(old.settings(), new.settings())
            && old.members().ptr_eq(new.members())
            && old.feature_level() == new.feature_level()
            && old.derp_regions().ptr_eq(new.derp_regions());
        if same {
            return self.clone();
        }
        let mut pages = SharedFields::draw(new);
        keep(&mut pages.derp_map, &self.derp_map);
        keep(&mut pages.derp_map_without_backups, &self.derp_map_without_backups);
        keep(&mut pages.dns, &self.dns);
        if pages.dial_plans == self.dial_plans {
            pages.dial_plans.clone_from(&self.dial_plans);
        }
        pages
    }
}

/// Keeps the old value where they are equal, so that later comparisons are comparisons of pointers.
fn keep<T: PartialEq + ?Sized>(new: &mut Arc<T>, old: &Arc<T>) {
    if *new == *old {
        *new = old.clone();
    }
}

/// The name of the tailnet: the host name of the server's URL, as in Headscale; otherwise the base domain.
fn domain(settings: &state_machine::Settings) -> Option<&str> {
    let url = settings.server_url.as_str();
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.strip_prefix('[') {
        Some(literal) => literal.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    };
    [host, settings.base_domain.trim_matches('.')].into_iter().find(|name| !name.is_empty())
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

/// Nodes whose entries in maps may have changed.
fn moved(old: &State, new: &State) -> BTreeSet<NodeId> {
    if old.settings().base_domain != new.settings().base_domain || old.feature_level() != new.feature_level() {
        return old.nodes().keys().chain(new.nodes().keys()).copied().collect();
    }
    let mut moved: BTreeSet<NodeId> = changed_keys(old.nodes(), new.nodes()).collect();
    moved.extend(changed_keys(old.presences(), new.presences()));
    moved.extend(changed_keys(old.expired(), new.expired()));
    for item in old.primaries().diff(new.primaries()) {
        match item {
            DiffItem::Add(_, node) | DiffItem::Remove(_, node) => _ = moved.insert(*node),
            DiffItem::Update { old: (_, old), new: (_, new) } => moved.extend([*old, *new]),
        }
    }
    for user in changed_keys(old.users(), new.users()) {
        moved.extend(old.nodes_of_user(user).chain(new.nodes_of_user(user)).map(|node| node.id));
    }
    moved
}

pub(crate) fn changed_keys<K: Copy + Ord, V: PartialEq>(
    old: &OrdMap<K, V>,
    new: &OrdMap<K, V>,
) -> impl Iterator<Item = K> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => *key,
    })
}
