//! The peers of full maps, cached by ranges of node ids.
//!
//! After a failover thousands of clients ask for a full map at once. Viewers that see the same nodes of a range share one
//! chunk, and a node that changes invalidates its own range only.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use state_machine::NodeId;

use crate::{
    atlas::{PeerTables, Viewer},
    frame::SharedChunk,
    node::RenderedNode,
    wire::ListBuilder,
};

/// Longer ranges compress better, but each viewer's own range is compressed for it alone.
const RANGE_IDS: u64 = u128::BITS as u64;
/// Different lists that a range keeps: bounds the memory where thousands of classes each see something else.
const LISTS_MAX: usize = 64;
/// Shorter lists are compressed with their neighbours: alone, their field names would outweigh their keys.
const SHARED_BYTES_MIN: usize = 4096;

/// The cached lists of one range. Atlases share it until a node of the range changes.
#[derive(Default)]
pub(crate) struct PeerRange(Mutex<CachedLists>);

#[derive(Default)]
struct CachedLists {
    /// By the viewer's class, and whether IPv4 is hidden from it.
    by_viewer: BTreeMap<(u32, bool), Arc<PeerList>>,
    /// By which of `classes` are seen; only lists without routers, whose routes depend on more. Most classes see the
    /// same nodes as another one.
    by_visibility: BTreeMap<(u128, bool), Arc<PeerList>>,
    /// The class of each node, and whether it is a router; collected when first needed.
    classes: Vec<(u32, bool)>,
    distinct: Vec<Arc<PeerList>>,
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
    let first = node.0 - node.0 % RANGE_IDS;
    (NodeId(first), NodeId(first + (RANGE_IDS - 1)))
}

/// Adds the peers that host no services to a list, and returns their owners.
pub(crate) fn write_peers(all: &mut ListBuilder, peers: &PeerTables, viewer: &Viewer, own: NodeId) -> BTreeSet<u64> {
    let mut owners = BTreeSet::new();
    for (ids, range) in &peers.ranges {
        let list = range.list(peers, viewer, *ids);
        let has_viewer = *ids == range_of(own) && list.nodes.iter().any(|(id, _)| *id == own);
        if !has_viewer && list.chunk.json_bytes() >= SHARED_BYTES_MIN {
            all.chunk(&list.chunk);
            owners.extend(&list.owners);
            continue;
        }
        for ((_, owner), json) in list.nodes.iter().zip(list.chunk.items()).filter(|((id, _), _)| *id != own) {
            all.item(json);
            owners.insert(*owner);
        }
    }
    owners
}

impl PeerRange {
    fn list(&self, peers: &PeerTables, viewer: &Viewer, ids: (NodeId, NodeId)) -> Arc<PeerList> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (viewer.class, viewer.only_ipv6);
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
