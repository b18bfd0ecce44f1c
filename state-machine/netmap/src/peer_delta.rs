//! The part of a delta that concerns peers.
//!
//! Each service host has a class of its own, but most classes see the same of the nodes that changed. Those share one
//! [`PeerDelta`], so the work for hundreds of changed nodes is not repeated for hundreds of classes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use state_machine::NodeId;

use crate::{
    SharedChunk,
    atlas::{PeerTables, Viewer},
    frame::ChunkCache,
    host_changes::{HostChange, HostChanges},
    node::{EncodedPeer, NodeDifference, PeerView},
    peer_changes::PeerChange,
    services::AccessibleServices,
    wire::ListBuilder,
};

/// Deltas from one atlas that are kept, and chunks of all deltas.
pub(crate) const CACHED_MAX: usize = 4096;
/// A viewer that has changed too gets a copy of one chunk without itself. When all nodes change, copies of the whole list
/// would take quadratic time.
const PEERS_PER_CHUNK: usize = 128;

/// All that a [`PeerDelta`] reads of a class, in the earlier and in the later atlas.
pub(crate) struct ComparedClass<'a> {
    pub viewers: [Viewer<'a>; 2],
    pub services: [&'a Arc<AccessibleServices>; 2],
}

/// The changes of peers for some classes.
#[derive(Default)]
pub(crate) struct PeerDelta {
    /// Peers that are new or must be sent again, without service hosts.
    pub changed: PeerList,
    pub hosts: Arc<HostChanges>,
    /// Sorted.
    pub removed: Vec<NodeId>,
    /// Peers for which a patch is enough.
    pub patched: PeerList,
    /// Owners of peers that were not visible before.
    pub owners: BTreeSet<u64>,
    /// Whether a peer is no exit node any more. A client with `--exit-node=auto:any` chooses again only when it rebuilds
    /// its whole map (`netmap/nodemut.go`), as it does for a frame with its own node.
    pub exit_node_lost: bool,
    pub peer_expired: bool,
}

impl PeerDelta {
    pub fn names_peers(&self) -> bool {
        !self.changed.peers.is_empty() || !self.patched.peers.is_empty() || !self.removed.is_empty()
    }

    fn add(&mut self, peer: &PeerChange, class: &ComparedClass, hosts: &mut Vec<HostChange>) {
        let (id, [viewer_before, viewer_now]) = (peer.id, &class.viewers);
        let old = peer.old.as_ref().filter(|rendered| viewer_before.sees(rendered));
        let new = peer.new.as_ref().filter(|rendered| viewer_now.sees(rendered));
        let before = old.map(|old| viewer_before.look(old));
        let was_exit_node = before.as_ref().is_some_and(PeerView::is_exit_node);
        let Some(new) = new else {
            self.removed.extend(old.map(|_| id));
            self.exit_node_lost |= was_exit_node;
            return;
        };
        self.peer_expired |= new.facts.expired && old.is_some_and(|old| !old.facts.expired);
        let look = viewer_now.look(new);
        // A peer that is sent whole does not count as going offline, which would make the client choose again.
        let goes_offline = old.is_some_and(|old| old.facts.online) && !new.facts.online;
        let change = peer.difference(before.as_ref(), &look);
        self.exit_node_lost |=
            was_exit_node && (!look.is_exit_node() || (goes_offline && matches!(change, NodeDifference::Full)));
        // A viewer may get both the whole host and its patch; they agree.
        if let Some(old) = old.filter(|_| change != NodeDifference::Full) {
            hosts.extend(HostChange::of_routes([old, new], class));
        }
        match change {
            NodeDifference::Nothing => return,
            NodeDifference::Patch(patch) => self.patched.peers.push((id, patch)),
            NodeDifference::Full if new.is_host() => hosts.push(HostChange::whole(new)),
            NodeDifference::Full => self.changed.peers.push((id, new.json_for(&look))),
        }
        if old.is_none_or(|old| old.facts.owner != new.facts.owner) {
            self.owners.insert(new.facts.owner);
        }
    }
}

/// Peers or patches by id, and their bytes in chunks.
#[derive(Default)]
pub(crate) struct PeerList {
    peers: Vec<EncodedPeer>,
    chunks: Vec<Arc<SharedChunk>>,
}

impl PeerList {
    /// Sorts the list. Classes that get the same one share its chunks.
    fn finish(&mut self, chunks: &ChunkCache) {
        self.peers.sort_by_key(|(id, _)| *id);
        let items = |peers: &[EncodedPeer]| peers.iter().map(|(_, json)| json.clone()).collect();
        self.chunks =
            self.peers.chunks(PEERS_PER_CHUNK).map(|peers| chunks.chunk_of(items(peers), CACHED_MAX)).collect();
    }

    pub fn write_without(&self, viewer: NodeId, list: &mut ListBuilder) {
        for (peers, chunk) in self.peers.chunks(PEERS_PER_CHUNK).zip(&self.chunks) {
            match peers.binary_search_by_key(&viewer, |(id, _)| *id) {
                Ok(_) => peers.iter().filter(|(id, _)| *id != viewer).for_each(|(_, json)| list.item(json)),
                Err(_) => list.chunk(chunk),
            }
        }
    }
}

/// The deltas between two atlases.
pub(crate) struct PeerDeltaCache {
    /// The classes of the changed nodes, in each atlas.
    classes: [BTreeSet<u32>; 2],
    /// The changed nodes that are routers in either atlas.
    routers: Vec<NodeId>,
    deltas: Cache<DeltaKey, PeerDelta>,
    /// By the hosts, and whether each is sent whole. Classes that see other nodes mostly see the same hosts.
    hosts: Cache<Vec<(NodeId, bool)>, HostChanges>,
}

/// What a class sees of the nodes that a delta compares.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DeltaKey {
    others: Vec<NodeId>,
    classes: [Vec<u32>; 2],
    routers: [Vec<PeerView>; 2],
}

impl PeerDeltaCache {
    pub fn of(changed: &[PeerChange]) -> PeerDeltaCache {
        let nodes = |at: usize| changed.iter().filter_map(move |change| change.versions()[at]);
        let is_router = |change: &&PeerChange| change.versions().iter().flatten().any(|it| !it.facts.routes.is_empty());
        PeerDeltaCache {
            classes: [0, 1].map(|at| nodes(at).map(|node| node.facts.class).collect()),
            routers: changed.iter().filter(is_router).map(|change| change.id).collect(),
            deltas: Cache(Mutex::default()),
            hosts: Cache(Mutex::default()),
        }
    }

    /// The delta of a class. `changed` is the list that the cache was made of; `others` is sorted.
    pub fn get(
        &self,
        changed: &[PeerChange],
        others: Vec<NodeId>,
        tables: [&PeerTables; 2],
        class: &ComparedClass,
        chunks: &ChunkCache,
    ) -> Arc<PeerDelta> {
        let classes = [0, 1].map(|at| match others.is_empty() {
            true => self.classes[at].iter().copied().filter(|seen| class.viewers[at].sees_class(*seen)).collect(),
            false => class.viewers[at].seen_classes().collect(),
        });
        let routers = [0, 1].map(|at| {
            let (viewer, peers) = (&class.viewers[at], tables[at]);
            let ids = self.routers.iter().chain(others.iter().filter(|id| peers.routers.contains_key(*id)));
            let seen = ids.filter_map(|id| peers.nodes.get(id)).filter(|router| viewer.sees(router));
            seen.map(|router| viewer.look(router)).collect()
        });
        self.deltas.get(DeltaKey { others, classes, routers }, class, |key| {
            let (mut delta, mut hosts) = (PeerDelta::default(), Vec::new());
            changed.iter().for_each(|peer| delta.add(peer, class, &mut hosts));
            key.others.iter().for_each(|id| delta.add(&PeerChange::of(*id, tables[0], tables[1]), class, &mut hosts));
            delta.changed.finish(chunks);
            delta.patched.finish(chunks);
            delta.removed.sort_unstable();
            PeerDelta { hosts: self.share(hosts, class), ..delta }
        })
    }

    fn share(&self, hosts: Vec<HostChange>, class: &ComparedClass) -> Arc<HostChanges> {
        // The routes of a router depend on the class.
        if hosts.iter().any(|host| !host.new.facts.routes.is_empty()) {
            return Arc::new(HostChanges::new(hosts));
        }
        let key = hosts.iter().map(|host| (host.new.row.id, host.old.is_none())).collect();
        self.hosts.get(key, class, |_| HostChanges::new(hosts))
    }
}

/// Values by a key, for classes that have the same services and the same address families.
struct Cache<K, V>(Mutex<BTreeMap<(ServicesKey, K), Cached<V>>>);

/// In each atlas, the address in memory of the accessible services, and whether IPv4 is hidden.
type ServicesKey = [(usize, bool); 2];

struct Cached<V> {
    /// Keeps the addresses from being used for other services.
    _services: [Arc<AccessibleServices>; 2],
    value: Arc<V>,
}

impl<K: Ord, V> Cache<K, V> {
    fn get(&self, key: K, class: &ComparedClass, make: impl FnOnce(&K) -> V) -> Arc<V> {
        let key = ([0, 1].map(|at| (Arc::as_ptr(class.services[at]).addr(), class.viewers[at].only_ipv6)), key);
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().get(&key) {
            return known.value.clone();
        }
        // Without the lock: a new policy can change thousands of peers.
        let value = Arc::new(make(&key.1));
        let mut values = lock();
        if values.len() >= CACHED_MAX {
            values.clear();
        }
        values.insert(key, Cached { _services: class.services.map(Arc::clone), value: value.clone() });
        value
    }
}
