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
    atlas::{AtlasInner, Viewer},
    fields::{Field, FieldChanges},
    frame::ChunkCache,
    map,
    node::{EncodedPeer, NodeDifference, PeerView, RenderedNode},
    node_info::NodeInfo,
    peer_changes::{PeerChange, PeerChanges},
    self_node::{self, SelfNodeField},
    service_hosts::{self, HostChanges},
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
    frame.page("DERPMap", &atlas.inner().inputs.shared.derp_map);
    if let Some(domain) = &atlas.inner().inputs.shared.domain {
        frame.page("Domain", domain);
    }
    frame.finish(moment)
}

/// Compares the atlas that the viewer knows with a later one.
pub fn delta(known: &Atlas, latest: &Atlas, viewer: NodeId, moment: &FrameTime) -> Delta {
    if std::ptr::eq(known.inner(), latest.inner()) {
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
    if shared.exit_node_lost && !written.node {
        SelfNodeField::write(shared.fields.after.node.value(new), &mut frame);
    }
    shared.write_changed_peers([known, latest], [old, new], &mut frame);
    let mut patches = ListBuilder::new(&mut frame, "PeersChangedPatch");
    shared.patched.write_without(viewer, &mut patches);
    patches.finish();
    let own_profile = shared.own_profile(known, latest, old, new);
    if own_profile.is_some() || shared.removed.binary_search(&viewer).is_ok() {
        frame.body(&shared.body_for(Some(viewer), own_profile.as_ref()));
    } else {
        frame.body(&shared.body);
    }
    if frame.is_empty() { Delta::Nothing } else { Delta::Frame(frame.into_frame(moment)) }
}

/// The delta of a class, without what concerns the viewer itself.
pub(crate) struct ClassDelta {
    fields: FieldChanges,
    /// Peers that are new or must be sent again, without service hosts.
    changed: PeerList,
    hosts: HostChanges,
    removed: Vec<NodeId>,
    /// Peers for which a patch is enough.
    patched: PeerList,
    /// Owners of peers that were not visible before.
    owners: BTreeSet<u64>,
    /// User id → profile.
    profiles: BTreeMap<u64, SharedBytes>,
    /// Whether a peer is no exit node any more. A client with `--exit-node=auto:any` chooses again only when it rebuilds
    /// its whole map (`netmap/nodemut.go`), as it does for a frame with its own node.
    exit_node_lost: bool,
    /// Removals and profiles, for viewers that it does not mention.
    body: Arc<SharedChunk>,
}

/// Peers or patches by id, and their bytes as one chunk.
#[derive(Default)]
struct PeerList {
    peers: Vec<EncodedPeer>,
    chunk: Arc<SharedChunk>,
}

impl PeerList {
    /// Sorts the list. Classes that get the same one share its chunk.
    fn finish(&mut self, cache: &DeltaCache) {
        self.peers.sort_by_key(|(id, _)| *id);
        self.chunk = cache.chunk_of(self.peers.iter().map(|(_, json)| json.clone()).collect());
    }

    fn write_without(&self, viewer: NodeId, list: &mut ListBuilder) {
        match self.peers.binary_search_by_key(&viewer, |(id, _)| *id) {
            Ok(_) => self.peers.iter().filter(|(id, _)| *id != viewer).for_each(|(_, json)| list.item(json)),
            Err(_) => list.chunk(&self.chunk),
        }
    }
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
        let mut shared = ClassDelta {
            fields: FieldChanges::between(known.fields_of(self.viewers[0]), latest.fields_of(self.viewers[1])),
            changed: PeerList::default(),
            hosts: HostChanges::default(),
            removed: Vec::new(),
            patched: PeerList::default(),
            owners: BTreeSet::new(),
            profiles: BTreeMap::new(),
            exit_node_lost: false,
            body: Arc::default(),
        };
        self.peers(&mut shared);
        for item in old.profiles.diff(&new.profiles) {
            if let DiffItem::Add(owner, profile) | DiffItem::Update { new: (owner, profile), .. } = item
                && self.is_owner_seen(*owner, 1)
            {
                shared.profiles.insert(*owner, profile.clone());
            }
        }
        for owner in std::mem::take(&mut shared.owners) {
            // The viewer knows the profiles of owners whose nodes it saw before.
            if let Some(profile) = new.profiles.get(&owner).filter(|_| !self.is_owner_seen(owner, 0)) {
                shared.profiles.insert(owner, profile.clone());
            }
        }
        shared.changed.finish(&latest.inner().deltas);
        shared.patched.finish(&latest.inner().deltas);
        shared.removed.sort_unstable();
        shared.body = shared.body_for(None, None);
        shared
    }

    fn peers(&self, shared: &mut ClassDelta) {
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
        if !Arc::ptr_eq(&known.inner().routing, &latest.inner().routing) || !same_class {
            ids.extend(old.routers.keys().chain(new.routers.keys()).copied());
        }
        if !shared.fields.before.node.services.has_same_services(&shared.fields.after.node.services) {
            ids.extend(old.hosts.keys().chain(new.hosts.keys()).copied());
        }
        self.changes.changed.iter().for_each(|change| self.peer(change, &viewers, shared));
        let others = ids.into_iter().filter(|id| !self.changes.contains(*id));
        others.for_each(|id| self.peer(&PeerChange::of(id, old, new), &viewers, shared));
    }

    /// Adds the change of one peer.
    fn peer(&self, peer: &PeerChange, [viewer_before, viewer_now]: &[Viewer; 2], shared: &mut ClassDelta) {
        let id = peer.id;
        let old = peer.old.as_ref().filter(|rendered| viewer_before.sees(rendered));
        let new = peer.new.as_ref().filter(|rendered| viewer_now.sees(rendered));
        let before = old.map(|old| viewer_before.look(old));
        let was_exit_node = before.as_ref().is_some_and(PeerView::is_exit_node);
        let Some(new) = new else {
            shared.removed.extend(old.map(|_| id));
            shared.exit_node_lost |= was_exit_node;
            return;
        };
        let look = viewer_now.look(new);
        // A peer that is sent whole does not count as going offline, which would make the client choose again.
        let goes_offline = old.is_some_and(|old| old.facts.online) && !new.facts.online;
        let change = peer.difference(before.as_ref(), &look);
        shared.exit_node_lost |=
            was_exit_node && (!look.is_exit_node() || (goes_offline && matches!(change, NodeDifference::Full)));
        // A viewer may get both the whole host and its patch; they agree.
        if let Some(old) = old.filter(|_| change != NodeDifference::Full) {
            let classes = [(&shared.fields.before, &viewer_before), (&shared.fields.after, &viewer_now)];
            let classes = classes.map(|(fields, viewer)| (&*fields.node.services, viewer.only_ipv6));
            shared.hosts.add_if_routes_differ([old, new], classes);
        }
        match change {
            NodeDifference::Nothing => return,
            NodeDifference::Patch(patch) => shared.patched.peers.push((id, patch)),
            NodeDifference::Full if new.is_host() => shared.hosts.add_whole(new),
            NodeDifference::Full => shared.changed.peers.push((id, new.json_for(&look))),
        }
        if old.is_none_or(|old| old.facts.owner != new.facts.owner) {
            shared.owners.insert(new.facts.owner);
        }
    }

    /// Whether the class sees a node of this owner in the first or in the second atlas.
    fn is_owner_seen(&self, owner: u64, at: usize) -> bool {
        let atlas = self.atlases[at];
        let viewer = atlas.viewer_of(self.viewers[at]);
        let sees = |id: &NodeId| {
            atlas.rendered_node(*id).is_some_and(|rendered| rendered.facts.owner == owner && viewer.sees(rendered))
        };
        match owner == crate::TAGGED_DEVICES {
            // One of them may be the viewer itself, which has a user id of its own.
            true => atlas.inner().peers.nodes.keys().filter(|id| sees(id)).nth(1).is_some(),
            false => atlas.state().nodes_of_user(UserId(owner)).any(|node| sees(&node.id)),
        }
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
        self.changed.write_without(new.row.id, &mut list);
        let viewers = [known.service_viewer(old, &self.fields.before), latest.service_viewer(new, &self.fields.after)];
        let hosts = self.hosts.of_viewer(&viewers, &known.inner().peers.host_groups, &latest.inner().peers.hosts);
        service_hosts::write_changed(&mut list, hosts.into_values(), &viewers[1], |items| {
            latest.inner().deltas.chunk_of(items)
        });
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
        let removed: Vec<u64> = self.removed.iter().filter(|id| Some(**id) != viewer).map(|id| id.0).collect();
        if !removed.is_empty() {
            frame.page("PeersRemoved", &to_bytes(&removed));
        }
        frame.list("UserProfiles", self.profiles.values().chain(own_profile).map(|profile| &**profile));
        frame.into_body()
    }
}

/// For both atlases, the viewer's class and whether IPv4 is hidden from it.
type ClassKey = [(u32, bool); 2];

/// Deltas from earlier atlases to this one.
#[derive(Default)]
pub(crate) struct DeltaCache {
    /// By the revision of the earlier atlas.
    made: Mutex<BTreeMap<Revision, CachedDeltas>>,
    chunks: ChunkCache,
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
/// Deltas from one atlas that are kept, and chunks of all deltas.
const CACHED_MAX: usize = 4096;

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
            let key = [old, new].map(|viewer| (viewer.facts.viewer_class(), viewer.facts.hides_ipv4));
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

    fn chunk_of(&self, items: Vec<SharedBytes>) -> Arc<SharedChunk> {
        self.chunks.chunk_of(items, CACHED_MAX)
    }
}
