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
    atlas::{AtlasInner, changed_keys},
    fields::{Field, FieldChanges},
    map,
    node::{EncodedPeer, NodeDifference, PeerView, RenderedNode},
    node_info::NodeInfo,
    self_node::{self, SelfNodeField},
    service_hosts::{self, ChunkCache, HostChanges},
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
    let own_profile = shared.own_profile(known, latest, old, new);
    if own_profile.is_some() || shared.mentions(viewer) {
        frame.body(&shared.body_for(Some(viewer), own_profile.as_ref()));
    } else {
        frame.body(&shared.body);
    }
    if frame.is_empty() { Delta::Nothing } else { Delta::Frame(frame.into_frame(moment)) }
}

/// The delta of a class, without what concerns the viewer itself.
pub(crate) struct ClassDelta {
    fields: FieldChanges,
    /// Peers that are new or must be sent again, by id; without service hosts.
    changed: Vec<EncodedPeer>,
    /// Their bytes.
    changed_chunk: Arc<SharedChunk>,
    hosts: HostChanges,
    removed: Vec<NodeId>,
    /// Peers for which a patch is enough, by id.
    patched: Vec<EncodedPeer>,
    /// Owners of peers that were not visible before.
    owners: BTreeSet<u64>,
    /// User id → profile.
    profiles: BTreeMap<u64, SharedBytes>,
    /// Whether a peer is no exit node any more. A client with `--exit-node=auto:any` chooses again only when it rebuilds
    /// its whole map (`netmap/nodemut.go`), as it does for a frame with its own node.
    exit_node_lost: bool,
    /// Removals, patches and profiles, for viewers that it does not mention.
    body: Arc<SharedChunk>,
}

/// Two atlases, compared for a viewer whose class may have changed between them.
struct AtlasComparison<'a> {
    atlases: [&'a Atlas; 2],
    viewers: [&'a RenderedNode; 2],
}

impl AtlasComparison<'_> {
    fn shared(&self) -> ClassDelta {
        let [known, latest] = self.atlases;
        let (old, new) = (&known.inner().peers, &latest.inner().peers);
        let mut shared = ClassDelta {
            fields: FieldChanges::between(known.fields_of(self.viewers[0]), latest.fields_of(self.viewers[1])),
            changed: Vec::new(),
            changed_chunk: Arc::default(),
            hosts: HostChanges::default(),
            removed: Vec::new(),
            patched: Vec::new(),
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
        shared.changed_chunk = SharedChunk::new(shared.changed.iter().map(|(_, json)| json.clone()).collect());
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
        let mut ids: BTreeSet<NodeId> = changed_keys(&old.nodes, &new.nodes).collect();
        if was.hides_ipv4 != is.hides_ipv4 {
            ids.extend(new.nodes.keys());
        } else if !same_class && !before.classes_seen_by(class_before).eq(after.classes_seen_by(class_now)) {
            // A peer that did not change has the same class id in both atlases.
            let differs = |class: u32| before.class_sees(class_before, class) != after.class_sees(class_now, class);
            ids.extend(new.nodes.iter().filter(|(_, peer)| differs(peer.facts.class)).map(|(id, _)| *id));
        }
        if !Arc::ptr_eq(&known.inner().routing, &latest.inner().routing) || !same_class {
            ids.extend(old.routers.keys().chain(new.routers.keys()).copied());
        }
        if !shared.fields.before.node.services.has_same_services(&shared.fields.after.node.services) {
            ids.extend(old.hosts.keys().chain(new.hosts.keys()).copied());
        }
        ids.into_iter().for_each(|id| self.peer(id, old.nodes.get(&id), new.nodes.get(&id), shared));
    }

    /// Adds the change of one peer.
    fn peer(
        &self,
        id: NodeId,
        old: Option<&Arc<RenderedNode>>,
        new: Option<&Arc<RenderedNode>>,
        shared: &mut ClassDelta,
    ) {
        let [viewer_before, viewer_now] = [0, 1].map(|at| self.atlases[at].viewer_of(self.viewers[at]));
        let old = old.filter(|rendered| viewer_before.sees(rendered));
        let new = new.filter(|rendered| viewer_now.sees(rendered));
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
        let change = match old.zip(before) {
            None => NodeDifference::Full,
            Some((old, before)) => old.change(new, [&before, &look]),
        };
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
            NodeDifference::Patch(patch) => shared.patched.push((id, to_bytes(&patch))),
            NodeDifference::Full if new.is_host() => shared.hosts.add_whole(new),
            NodeDifference::Full => shared.changed.push((id, new.json_for(&look))),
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
        match is_listed(&self.changed, new.row.id) {
            true => self.changed.iter().filter(|(id, _)| *id != new.row.id).for_each(|(_, json)| list.item(json)),
            false => list.chunk(&self.changed_chunk),
        }
        let viewers = [known.service_viewer(old, &self.fields.before), latest.service_viewer(new, &self.fields.after)];
        let hosts = self.hosts.of_viewer(&viewers, &known.inner().peers.host_groups, &latest.inner().peers.hosts);
        service_hosts::write_changed(&mut list, hosts.into_values(), &viewers[1], &latest.inner().deltas.host_chunks);
        list.finish();
    }

    /// Whether the body is about the viewer itself.
    fn mentions(&self, viewer: NodeId) -> bool {
        is_listed(&self.patched, viewer) || self.removed.binary_search(&viewer).is_ok()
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

    /// The body without the viewer in the lists of peers, and with one more profile.
    fn body_for(&self, viewer: Option<NodeId>, own_profile: Option<&SharedBytes>) -> Arc<SharedChunk> {
        let is_other = |(id, _): &EncodedPeer| Some(*id) != viewer;
        let mut frame = FrameBuilder::new(self.body.json_bytes() + 1024);
        let removed: Vec<u64> = self.removed.iter().filter(|id| Some(**id) != viewer).map(|id| id.0).collect();
        if !removed.is_empty() {
            frame.page("PeersRemoved", &to_bytes(&removed));
        }
        frame.list("PeersChangedPatch", self.patched.iter().filter(|one| is_other(one)).map(|(_, patch)| &**patch));
        frame.list("UserProfiles", self.profiles.values().chain(own_profile).map(|profile| &**profile));
        frame.into_body()
    }
}

fn is_listed(peers: &[EncodedPeer], node: NodeId) -> bool {
    peers.binary_search_by_key(&node, |(id, _)| *id).is_ok()
}

/// The revision of the earlier atlas, and for both atlases the viewer's class and whether IPv4 is hidden from it.
type DeltaKey = (Revision, [(u32, bool); 2]);

/// Deltas from earlier atlases to this one.
#[derive(Default)]
pub(crate) struct DeltaCache {
    made: Mutex<BTreeMap<DeltaKey, CachedDelta>>,
    host_chunks: ChunkCache,
}

struct CachedDelta {
    /// The earlier atlas: two atlases may have the same revision.
    from: Weak<AtlasInner>,
    shared: Arc<OnceLock<Arc<ClassDelta>>>,
}

/// Sessions are at most a few atlases behind, in some hundred classes. Further deltas are not cached.
const CACHED_DELTAS_MAX: usize = 4096;

impl DeltaCache {
    /// The delta, computed by the first session that needs it; others wait.
    fn get(&self, known: &Atlas, latest: &Atlas, old: &RenderedNode, new: &RenderedNode) -> Arc<ClassDelta> {
        let slot = {
            let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
            let viewers = [old, new];
            let key = (known.revision(), viewers.map(|viewer| (viewer.facts.viewer_class(), viewer.facts.hides_ipv4)));
            match made.get(&key) {
                Some(entry) if known.is(&entry.from) => entry.shared.clone(),
                _ => {
                    while made.len() >= CACHED_DELTAS_MAX {
                        made.pop_first();
                    }
                    let shared = Arc::new(OnceLock::new());
                    made.insert(key, CachedDelta { from: known.downgrade(), shared: shared.clone() });
                    shared
                }
            }
        };
        let comparison = AtlasComparison { atlases: [known, latest], viewers: [old, new] };
        slot.get_or_init(|| Arc::new(comparison.shared())).clone()
    }
}
