//! The peers of full maps, cached by ranges of node ids.
//!
//! After a failover thousands of clients ask for a full map at once. Viewers that see the same nodes of a range share one
//! chunk, and a node that changes invalidates its own range only. Neighbouring ranges are sent as one block, except
//! around the viewer: each chunk repeats the names of the fields and the tables of the compression.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use state_machine::NodeId;

use crate::{
    atlas::{PeerTables, Viewer, ViewerKey},
    frame::SharedChunk,
    node::RenderedNode,
    wire::ListBuilder,
};

/// Longer ranges compress better, but each viewer's own range is compressed for it alone.
const RANGE_IDS: u64 = u128::BITS as u64;
/// Saves 4 of 87 bytes for each peer; longer blocks save less than one more.
const BLOCK_IDS: u64 = 4 * RANGE_IDS;
/// Different lists that a range keeps: bounds the memory where thousands of classes each see something else.
const LISTS_MAX: usize = 64;
/// Shorter lists are compressed with their neighbours: alone, their field names would outweigh their keys.
const SHARED_BYTES_MIN: usize = 4096;

/// The cached lists of one range, or of one block. Atlases share it until a node of the range changes.
#[derive(Default)]
pub(crate) struct PeerRange(Mutex<CachedLists>);

#[derive(Default)]
struct CachedLists {
    by_viewer: BTreeMap<ViewerKey, Arc<PeerList>>,
    /// By which of `classes` are seen; only lists without routers, whose routes depend on more. Most classes see the
    /// same nodes as another one.
    by_visibility: BTreeMap<(u128, bool), Arc<PeerList>>,
    /// The class of each node, and whether it is a router; collected when first needed.
    classes: Vec<(u32, bool)>,
    distinct: Vec<Arc<PeerList>>,
    /// In a block: by the lists of its ranges.
    by_parts: Vec<(Vec<Arc<PeerList>>, Arc<PeerList>)>,
}

/// The nodes of a range that a class sees.
#[derive(PartialEq, Eq)]
struct PeerList {
    /// Id and owner of each item of the chunk.
    nodes: Vec<(NodeId, u64)>,
    owners: BTreeSet<u64>,
    chunk: Arc<SharedChunk>,
}

/// The first and the last id of a node's range.
pub(crate) fn range_of(node: NodeId) -> (NodeId, NodeId) {
    ids_around(node, RANGE_IDS)
}

/// The same of its block.
pub(crate) fn block_of(node: NodeId) -> (NodeId, NodeId) {
    ids_around(node, BLOCK_IDS)
}

fn ids_around(node: NodeId, count: u64) -> (NodeId, NodeId) {
    let first = node.0 - node.0 % count;
    (NodeId(first), NodeId(first + (count - 1)))
}

/// Adds the peers that host no services to a list, and returns their owners.
pub(crate) fn write_peers(all: &mut ListBuilder, peers: &PeerTables, viewer: &Viewer, own: NodeId) -> BTreeSet<u64> {
    let mut owners = BTreeSet::new();
    for (ids, block) in &peers.blocks {
        match *ids == block_of(own) {
            true => range_lists(peers, viewer, *ids).for_each(|list| list.write_without(own, all, &mut owners)),
            false => block.joined_list(peers, viewer, *ids).write_without(own, all, &mut owners),
        }
    }
    owners
}

/// The lists of the ranges of a block.
fn range_lists(
    peers: &PeerTables,
    viewer: &Viewer,
    (first, last): (NodeId, NodeId),
) -> impl Iterator<Item = Arc<PeerList>> {
    peers.ranges.range(range_of(first)..=range_of(last)).map(|(ids, range)| range.list(peers, viewer, *ids))
}

impl PeerRange {
    fn joined_list(&self, peers: &PeerTables, viewer: &Viewer, block: (NodeId, NodeId)) -> Arc<PeerList> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = viewer.key();
        if let Some(list) = cached.by_viewer.get(&key) {
            return list.clone();
        }
        let parts: Vec<_> = range_lists(peers, viewer, block).collect();
        let is_same = |known: &[Arc<PeerList>]| known.iter().map(Arc::as_ptr).eq(parts.iter().map(Arc::as_ptr));
        let list = match cached.by_parts.iter().find(|(known, _)| is_same(known)) {
            Some((_, list)) => list.clone(),
            None => {
                if cached.by_parts.len() == LISTS_MAX {
                    *cached = CachedLists::default();
                }
                let list = Arc::new(PeerList::join(&parts));
                cached.by_parts.push((parts, list.clone()));
                list
            }
        };
        cached.by_viewer.insert(key, list.clone());
        list
    }

    fn list(&self, peers: &PeerTables, viewer: &Viewer, ids: (NodeId, NodeId)) -> Arc<PeerList> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = viewer.key();
        if let Some(list) = cached.by_viewer.get(&key) {
            return list.clone();
        }
        let visibility = cached.visibility(peers, viewer, ids);
        let list = match visibility.and_then(|visibility| cached.by_visibility.get(&visibility)) {
            Some(list) => list.clone(),
            None => cached.share(PeerList::render(peers, viewer, ids)),
        };
        cached.by_visibility.extend(visibility.map(|visibility| (visibility, list.clone())));
        cached.by_viewer.insert(key, list.clone());
        list
    }
}

impl CachedLists {
    /// The viewer's key in `by_visibility`; none if it sees a router.
    fn visibility(&mut self, peers: &PeerTables, viewer: &Viewer, ids: (NodeId, NodeId)) -> Option<(u128, bool)> {
        if self.classes.is_empty() {
            self.classes = nodes_in(peers, ids).map(|node| (node.facts.class, !node.facts.routes.is_empty())).collect();
        }
        let mut seen = self.classes.iter().enumerate().filter(|(_, (class, _))| viewer.sees_class(*class));
        let mask = seen.try_fold(0, |mask, (at, (_, is_router))| (!is_router).then_some(mask | 1 << at))?;
        Some((mask, viewer.only_ipv6))
    }

    /// An equal list that is known, or else this one.
    fn share(&mut self, list: PeerList) -> Arc<PeerList> {
        if let Some(equal) = self.distinct.iter().find(|known| ***known == list) {
            return equal.clone();
        }
        if self.distinct.len() == LISTS_MAX {
            *self = CachedLists::default();
        }
        let list = Arc::new(list);
        self.distinct.push(list.clone());
        list
    }
}

/// The nodes of a range that host no services.
fn nodes_in(peers: &PeerTables, (first, last): (NodeId, NodeId)) -> impl Iterator<Item = &RenderedNode> {
    peers.nodes.range(first..=last).map(|(_, node)| &**node).filter(|node| !node.is_host())
}

impl PeerList {
    fn write_without(&self, own: NodeId, all: &mut ListBuilder, owners: &mut BTreeSet<u64>) {
        let has_viewer = self.nodes.binary_search_by_key(&own, |(id, _)| *id).is_ok();
        if !has_viewer && self.chunk.json_bytes() >= SHARED_BYTES_MIN {
            all.chunk(&self.chunk);
            return owners.extend(&self.owners);
        }
        all.reserve(self.chunk.json_bytes() + 1);
        for ((_, owner), json) in self.nodes.iter().zip(self.chunk.items()).filter(|((id, _), _)| *id != own) {
            all.item(json);
            owners.insert(*owner);
        }
    }

    fn join(parts: &[Arc<PeerList>]) -> PeerList {
        PeerList {
            nodes: parts.iter().flat_map(|part| &part.nodes).copied().collect(),
            owners: parts.iter().flat_map(|part| &part.owners).copied().collect(),
            chunk: SharedChunk::new(parts.iter().flat_map(|part| part.chunk.items()).cloned().collect()),
        }
    }

    fn render(peers: &PeerTables, viewer: &Viewer, ids: (NodeId, NodeId)) -> PeerList {
        let (mut nodes, mut items) = (Vec::new(), Vec::new());
        for peer in nodes_in(peers, ids).filter(|peer| viewer.sees(peer)) {
            nodes.push((peer.row.id, peer.facts.owner));
            items.push(match peer.facts.routes.is_empty() && !viewer.only_ipv6 {
                true => peer.json.clone(),
                false => peer.json_for(&viewer.look(peer)),
            });
        }
        let owners = nodes.iter().map(|(_, owner)| *owner).collect();
        PeerList { nodes, owners, chunk: SharedChunk::new(items) }
    }
}
