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
    wire::ListBuilder,
};

/// Longer ranges compress better, but each viewer's own range is compressed for it alone.
const RANGE_IDS: u64 = 128;
/// Different lists that a range keeps: bounds the memory where thousands of classes each see something else.
const LISTS_MAX: usize = 32;
/// Shorter lists are compressed with their neighbours: alone, their field names would outweigh their keys.
const SHARED_BYTES_MIN: usize = 4096;

/// The cached lists of one range. Atlases share it until a node of the range changes.
#[derive(Default)]
pub(crate) struct PeerRange(Mutex<CachedLists>);

#[derive(Default)]
struct CachedLists {
    /// By the viewer's class, and whether IPv4 is hidden from it.
    by_viewer: BTreeMap<(u32, bool), Arc<PeerList>>,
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
        let mut list = Arc::new(PeerList::render(peers, viewer, ids));
        if let Some(equal) = cached.distinct.iter().find(|known| **known == list) {
            list = equal.clone();
        } else {
            if cached.distinct.len() == LISTS_MAX {
                *cached = CachedLists::default();
            }
            cached.distinct.push(list.clone());
        }
        cached.by_viewer.insert(key, list.clone());
        list
    }
}

impl PeerList {
    fn render(peers: &PeerTables, viewer: &Viewer, (first, last): (NodeId, NodeId)) -> PeerList {
        let (mut nodes, mut items) = (Vec::new(), Vec::new());
        for (id, peer) in peers.nodes.range(first..=last).filter(|(_, peer)| viewer.sees(peer) && !peer.is_host()) {
            nodes.push((*id, peer.facts.owner));
            items.push(match peer.facts.routes.is_empty() && !viewer.only_ipv6 {
                true => peer.json.clone(),
                false => peer.json_for(&viewer.look(peer)),
            });
        }
        let owners = nodes.iter().map(|(_, owner)| *owner).collect();
        PeerList { nodes, owners, chunk: SharedChunk::new(items) }
    }
}
