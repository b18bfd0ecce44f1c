//! Deltas: what a client must be sent to get from one atlas to a later one.
//!
//! Changes are not recorded anywhere: two atlases are compared, so no change can be forgotten. The comparison costs
//! what differs. Its result is the same for all viewers of a class, so it is computed once and cached in the later
//! atlas. What differs for a single viewer is small: it is no peer of itself, it gets its own node, and it
//! has its own host of each service.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, OnceLock, PoisonError, Weak},
};

use imbl::ordmap::DiffItem;
use state_machine::{NodeId, Revision, UserId};
use tailcfg::{MachineKey, NodeKey};

use crate::{
    Atlas, MapFrame, SharedChunk,
    atlas::{AtlasInner, ViewerKey},
    fields::{Field, FieldChanges},
    frame::ChunkCache,
    map,
    node::RenderedNode,
    node_info::NodeInfo,
    peer_changes::PeerChanges,
    peer_delta::{CACHED_MAX, ComparedClass, PeerDelta},
    self_node::{self, SelfNodeField},
    wire::{FrameBuilder, FrameTime, ListBuilder, SharedBytes, to_bytes},
};

/// What to send next.
#[derive(Debug, PartialEq, Eq)]
pub enum Delta {
    /// Nothing changed for the viewer.
    Nothing,
    /// A frame with the changes.
    Frame(MapFrame),
    /// The viewer's node was deleted: end its stream after a [`deleted_node_frame`].
    NodeDeleted,
}

/// The last frame for a deleted node: its client asks for a login. `None`: the node was not in this atlas either.
pub fn deleted_node_frame(known: &Atlas, viewer: NodeId, moment: &FrameTime) -> Option<Vec<u8>> {
    let mut frame = FrameBuilder::new(4096);
    let rendered = known.rendered_node(viewer)?;
    known.fields_of(rendered).node.write_deleted(rendered, known.state().now(), &mut frame);
    Some(frame.finish(moment))
}

/// The full map for a client whose node does not exist. It contains the relays, as `/bootstrap-dns` does for clients
/// that are not logged in: without them the client does not connect to its home relay after the login.
pub fn unknown_node_map(atlas: &Atlas, machine_key: MachineKey, node_key: NodeKey, moment: &FrameTime) -> Vec<u8> {
    let mut frame = FrameBuilder::new(1024);
    frame.page("Node", &self_node::unknown_node(machine_key, node_key, moment.control_time));
    frame.page("DERPMap", &atlas.inner().inputs.shared.derp_maps.usual);
    if let Some(domain) = &atlas.inner().inputs.shared.domain {
        frame.page("Domain", domain);
    }
    frame.finish(moment)
}

/// False only if [`delta`] finds nothing. It is cheaper than that for the changes that concern most viewers.
pub fn may_concern(known: &Atlas, latest: &Atlas, viewer: NodeId) -> bool {
    if known.shares_maps_with(latest) {
        return false;
    }
    let (Some(old), Some(new)) = (known.rendered_node(viewer), latest.rendered_node(viewer)) else { return true };
    latest.inner().deltas.get(known, latest, old, new).peers.names_peers()
        || delta(known, latest, viewer, &FrameTime { control_time: latest.state().now() }) != Delta::Nothing
}

/// Whether a client with the map of `known` may allow something that `latest` does not.
pub fn may_revoke(known: &Atlas, latest: &Atlas, viewer: NodeId) -> bool {
    let Some(old) = known.rendered_node(viewer) else { return false };
    let Some(new) = latest.rendered_node(viewer) else { return true };
    let shared = latest.inner().deltas.get(known, latest, old, new);
    if !shared.peers.removed.is_empty() || shared.peers.peer_expired || (new.facts.expired && !old.facts.expired) {
        return true;
    }
    let changed = shared.fields.write([old, new], &mut FrameBuilder::new(0));
    changed.filters || changed.ssh_policy || changed.lock
}

/// Compares the atlas that the viewer knows with a later one.
pub fn delta(known: &Atlas, latest: &Atlas, viewer: NodeId, moment: &FrameTime) -> Delta {
    if known.shares_maps_with(latest) {
        return Delta::Nothing;
    }
    let (old, new) = match (known.rendered_node(viewer), latest.rendered_node(viewer)) {
        (Some(old), Some(new)) => (old, new),
        (_, None) => return Delta::NodeDeleted,
        // The viewer was not in that atlas, so it cannot know its map.
        (None, Some(_)) => return map::full_map_frame(latest, viewer, moment).map_or(Delta::NodeDeleted, Delta::Frame),
    };
    let shared = latest.inner().deltas.get(known, latest, old, new);

    let mut frame = FrameBuilder::new(512);
    let written = shared.fields.write([old, new], &mut frame);
    if shared.peers.exit_node_lost && !written.node {
        SelfNodeField::write(shared.fields.after.node.value(new), &mut frame);
    }
    shared.write_changed_peers([known, latest], [old, new], &mut frame);
    let mut patches = ListBuilder::new(&mut frame, "PeersChangedPatch");
    shared.peers.patched.write_without(viewer, &mut patches);
    patches.finish();
    let own_profile = shared.own_profile(known, latest, old, new);
    if own_profile.is_some() || shared.peers.removed.binary_search(&viewer).is_ok() {
        frame.body(&shared.body_for(Some(viewer), own_profile.as_ref()));
    } else {
        frame.body(&shared.body);
    }
    if frame.is_empty() { Delta::Nothing } else { Delta::Frame(frame.into_frame(moment)) }
}

/// The delta of a class, without what concerns the viewer itself.
pub(crate) struct ClassDelta {
    fields: FieldChanges,
    peers: Arc<PeerDelta>,
    /// User id → profile.
    profiles: BTreeMap<u64, SharedBytes>,
    /// Removals and profiles, for viewers that it does not mention.
    body: Arc<SharedChunk>,
}

/// Two atlases, compared for a viewer whose class may have changed between them.
struct AtlasComparison<'a> {
    atlases: [&'a Atlas; 2],
    viewers: [&'a RenderedNode; 2],
    changes: &'a PeerChanges,
}

impl AtlasComparison<'_> {
    fn shared(&self) -> ClassDelta {
        let [known, latest] = self.atlases;
        let (old, new) = (&known.inner().peers, &latest.inner().peers);
        let fields = FieldChanges::between(known.fields_of(self.viewers[0]), latest.fields_of(self.viewers[1]));
        let peers = self.peers(&fields);
        let mut shared = ClassDelta { fields, peers: peers.clone(), profiles: BTreeMap::new(), body: Arc::default() };
        for item in old.profiles.diff(&new.profiles) {
            if let DiffItem::Add(owner, profile) | DiffItem::Update { new: (owner, profile), .. } = item
                && self.is_owner_seen(*owner, 1)
            {
                shared.profiles.insert(*owner, profile.clone());
            }
        }
        for &owner in &peers.owners {
            // The viewer knows the profiles of owners whose nodes it saw before.
            if let Some(profile) = new.profiles.get(&owner).filter(|_| !self.is_owner_seen(owner, 0)) {
                shared.profiles.insert(owner, profile.clone());
            }
        }
        shared.body = shared.body_for(None, None);
        shared
    }

    fn peers(&self, fields: &FieldChanges) -> Arc<PeerDelta> {
        let [known, latest] = self.atlases;
        let (old, new) = (&known.inner().peers, &latest.inner().peers);
        let [before, after] = self.atlases.map(Atlas::compiled_policy);
        let [was, is] = self.viewers.map(|viewer| &viewer.facts);
        let [class_before, class_now] = [was, is].map(NodeInfo::viewer_class);
        let same_class = before.same_numbers(after) && class_before == class_now;
        let viewers = [0, 1].map(|at| self.atlases[at].viewer_of(self.viewers[at]));
        // Nodes that did not change, but may look different to this class.
        let mut ids = BTreeSet::new();
        self.changes.add_reclassed(&viewers, &mut ids);
        if was.hides_ipv4 != is.hides_ipv4 {
            ids.extend(new.nodes.keys());
        } else if !same_class && !before.classes_seen_by(class_before).eq(after.classes_seen_by(class_now)) {
            self.changes.add_unchanged(new, &viewers, &mut ids);
        }
        let same_routing = Arc::ptr_eq(&known.inner().routing, &latest.inner().routing);
        if !same_routing || !same_class || viewers[0].region != viewers[1].region {
            ids.extend(old.routers.keys().chain(new.routers.keys()).copied());
        }
        let services = [&fields.before.node.services, &fields.after.node.services];
        if !services[0].has_same_services(services[1]) {
            ids.extend(old.hosts.keys().chain(new.hosts.keys()).copied());
        }
        self.changes.delta([old, new], ids, &ComparedClass { viewers, services }, &latest.inner().deltas.chunks)
    }

    /// Whether the class sees a node of this owner in the first or in the second atlas.
    fn is_owner_seen(&self, owner: u64, at: usize) -> bool {
        let atlas = self.atlases[at];
        let viewer = atlas.viewer_of(self.viewers[at]);
        if owner != crate::TAGGED_DEVICES {
            return atlas.inner().deltas.classes_of(atlas, owner).iter().any(|class| viewer.sees_class(*class));
        }
        // One of them may be the viewer itself, which has a user id of its own.
        atlas
            .inner()
            .peers
            .nodes
            .values()
            .filter(|node| node.facts.owner == owner && viewer.sees(node))
            .nth(1)
            .is_some()
    }
}

impl ClassDelta {
    fn write_changed_peers(
        &self,
        [known, latest]: [&Atlas; 2],
        [old, new]: [&RenderedNode; 2],
        frame: &mut FrameBuilder,
    ) {
        let mut list = ListBuilder::new(frame, "PeersChanged");
        self.peers.changed.write_without(new.row.id, &mut list);
        let viewers = [known.service_viewer(old, &self.fields.before), latest.service_viewer(new, &self.fields.after)];
        let (known, latest) = (known.inner(), latest.inner());
        let hosts =
            self.peers.hosts.of_viewer(&viewers, &known.peers.host_groups, &latest.peers.hosts, &latest.deltas.chunks);
        hosts.iter().flat_map(|chunks| &**chunks).for_each(|chunk| list.chunk(chunk));
        list.finish();
    }

    /// The profile of the viewer's own user, if it changed and the class does not get it anyway.
    fn own_profile(
        &self,
        known: &Atlas,
        latest: &Atlas,
        old: &RenderedNode,
        new: &RenderedNode,
    ) -> Option<SharedBytes> {
        let is_own_user = new.facts.owner == crate::TAGGED_DEVICES;
        if std::ptr::eq(old, new)
            && (is_own_user || known.inner().peers.profiles.ptr_eq(&latest.inner().peers.profiles))
        {
            return None;
        }
        let profile = latest.own_profile(new)?;
        let is_sent = !is_own_user && self.profiles.contains_key(&new.facts.owner);
        (!is_sent && known.own_profile(old).as_ref() != Some(&profile)).then_some(profile)
    }

    /// The body without the viewer among the removed peers, and with one more profile.
    fn body_for(&self, viewer: Option<NodeId>, own_profile: Option<&SharedBytes>) -> Arc<SharedChunk> {
        let mut frame = FrameBuilder::new(self.body.json_bytes() + 1024);
        let removed: Vec<u64> = self.peers.removed.iter().filter(|id| Some(**id) != viewer).map(|id| id.0).collect();
        if !removed.is_empty() {
            frame.page("PeersRemoved", &to_bytes(&removed));
        }
        frame.list("UserProfiles", self.profiles.values().chain(own_profile).map(|profile| &**profile));
        frame.into_body()
    }
}

/// The viewer in both atlases.
type ClassKey = [ViewerKey; 2];

/// Deltas from earlier atlases to this one.
#[derive(Default)]
pub(crate) struct DeltaCache {
    /// By the revision of the earlier atlas.
    made: Mutex<BTreeMap<Revision, CachedDeltas>>,
    chunks: ChunkCache,
    /// User → the distinct classes of its nodes in this atlas.
    classes_of_users: Mutex<BTreeMap<u64, Arc<[u32]>>>,
}

/// The deltas from one earlier atlas.
struct CachedDeltas {
    /// Two atlases may have the same revision.
    from: Weak<AtlasInner>,
    changes: Arc<OnceLock<PeerChanges>>,
    classes: BTreeMap<ClassKey, Arc<OnceLock<Arc<ClassDelta>>>>,
}

/// Sessions are at most a few atlases behind. Deltas from older ones are dropped first.
const EARLIER_ATLASES_MAX: usize = 64;

impl DeltaCache {
    /// The delta, computed by the first session that needs it; others wait.
    fn get(&self, known: &Atlas, latest: &Atlas, old: &RenderedNode, new: &RenderedNode) -> Arc<ClassDelta> {
        let (changes, slot) = {
            let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
            if !made.get(&known.revision()).is_some_and(|cached| known.is(&cached.from)) {
                if made.len() >= EARLIER_ATLASES_MAX {
                    made.pop_first();
                }
                let cached =
                    CachedDeltas { from: known.downgrade(), changes: Arc::default(), classes: BTreeMap::new() };
                made.insert(known.revision(), cached);
            }
            let cached = made.get_mut(&known.revision()).expect("found or inserted");
            let key = [known.viewer_of(old).key(), latest.viewer_of(new).key()];
            if let Some(shared) = cached.classes.get(&key).and_then(|slot| slot.get()) {
                return shared.clone();
            }
            if cached.classes.len() >= CACHED_MAX {
                cached.classes.pop_first();
            }
            (cached.changes.clone(), cached.classes.entry(key).or_default().clone())
        };
        let compare = || {
            let changes = changes.get_or_init(|| PeerChanges::between(&known.inner().peers, &latest.inner().peers));
            Arc::new(AtlasComparison { atlases: [known, latest], viewers: [old, new], changes }.shared())
        };
        slot.get_or_init(compare).clone()
    }

    fn classes_of(&self, atlas: &Atlas, user: u64) -> Arc<[u32]> {
        let collect = || {
            let nodes = atlas.state().nodes_of_user(UserId(user)).filter_map(|node| atlas.rendered_node(node.id));
            let classes = nodes.filter(|node| node.facts.owner == user).map(|node| node.facts.class);
            classes.collect::<BTreeSet<_>>().into_iter().collect()
        };
        self.classes_of_users.lock().unwrap_or_else(PoisonError::into_inner).entry(user).or_insert_with(collect).clone()
    }
}
