//! The nodes that differ between two atlases, found and serialised once for all classes of viewers.
//!
//! A tailnet with services has a class for each host, so what one class adds to a delta must be little.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use imbl::ordmap::DiffItem;
use state_machine::NodeId;

use crate::{
    atlas::{PeerTables, Viewer},
    frame::ChunkCache,
    node::{NodeDifference, PeerView, RenderedNode},
    peer_delta::{ComparedClass, PeerDelta, PeerDeltaCache},
};

/// The differences between the nodes of two atlases.
pub(crate) struct PeerChanges {
    /// By id.
    changed: Vec<PeerChange>,
    deltas: PeerDeltaCache,
    /// Nodes that only have another class, by their classes in both atlases. A new policy may renumber all of them.
    reclassed: BTreeMap<[u32; 2], Vec<NodeId>>,
    /// All other nodes by class; collected when a class of viewers first needs them.
    unchanged: OnceLock<BTreeMap<u32, Vec<NodeId>>>,
}

/// One node in two atlases.
pub(crate) struct PeerChange {
    pub id: NodeId,
    pub old: Option<Arc<RenderedNode>>,
    pub new: Option<Arc<RenderedNode>>,
    /// For viewers whose view of it stays the same.
    difference: OnceLock<NodeDifference>,
}

impl PeerChanges {
    pub fn between(old: &PeerTables, new: &PeerTables) -> PeerChanges {
        let (mut changed, mut reclassed) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for item in old.nodes.diff(&new.nodes) {
            match item {
                DiffItem::Update { old: (id, old), new: (_, new) } if old.is_reclassed(new) => {
                    reclassed.entry([old.facts.class, new.facts.class]).or_default().push(*id);
                }
                DiffItem::Update { new: (id, _), .. } | DiffItem::Add(id, _) | DiffItem::Remove(id, _) => {
                    changed.push(PeerChange::of(*id, old, new));
                }
            }
        }
        PeerChanges { deltas: PeerDeltaCache::of(&changed), changed, reclassed, unchanged: OnceLock::new() }
    }

    /// Adds the nodes that only have another class, if the viewer sees them in just one atlas.
    pub fn add_reclassed(&self, [before, after]: &[Viewer; 2], ids: &mut BTreeSet<NodeId>) {
        let differing =
            self.reclassed.iter().filter(|([old, new], _)| before.sees_class(*old) != after.sees_class(*new));
        ids.extend(differing.flat_map(|(_, nodes)| nodes));
    }

    /// The same for nodes that did not change, after the viewer's class or the policy did.
    pub fn add_unchanged(&self, latest: &PeerTables, [before, after]: &[Viewer; 2], ids: &mut BTreeSet<NodeId>) {
        let unchanged = self.unchanged.get_or_init(|| {
            let reclassed: BTreeSet<&NodeId> = self.reclassed.values().flatten().collect();
            let mut by_class = BTreeMap::<_, Vec<_>>::new();
            for (id, node) in latest.nodes.iter().filter(|(id, _)| !self.contains(**id) && !reclassed.contains(id)) {
                by_class.entry(node.facts.class).or_default().push(*id);
            }
            by_class
        });
        let differing = unchanged.iter().filter(|(class, _)| before.sees_class(**class) != after.sees_class(**class));
        ids.extend(differing.flat_map(|(_, nodes)| nodes));
    }

    /// The delta of a class. `others` are nodes that may look different to it, whether or not they changed.
    pub fn delta(
        &self,
        tables: [&PeerTables; 2],
        others: BTreeSet<NodeId>,
        class: &ComparedClass,
        chunks: &ChunkCache,
    ) -> Arc<PeerDelta> {
        let others = others.into_iter().filter(|id| !self.contains(*id)).collect();
        self.deltas.get(&self.changed, others, tables, class, chunks)
    }

    /// Whether a node is in [`PeerChanges::changed`].
    fn contains(&self, id: NodeId) -> bool {
        self.changed.binary_search_by_key(&id, |change| change.id).is_ok()
    }
}

impl PeerChange {
    pub fn of(id: NodeId, old: &PeerTables, new: &PeerTables) -> PeerChange {
        let (old, new) = (old.nodes.get(&id).cloned(), new.nodes.get(&id).cloned());
        PeerChange { id, old, new, difference: OnceLock::new() }
    }

    /// The node in the earlier and in the later atlas.
    pub fn versions(&self) -> [Option<&RenderedNode>; 2] {
        [self.old.as_deref(), self.new.as_deref()]
    }

    /// The difference for a viewer that saw the node, if it did, in one way and now sees it in the other.
    pub fn difference(&self, before: Option<&PeerView>, after: &PeerView) -> NodeDifference {
        match (&self.old, &self.new, before) {
            (Some(old), Some(new), Some(before)) if before == after => {
                self.difference.get_or_init(|| old.change(new)).clone()
            }
            (Some(old), Some(new), Some(before)) if old.json_for(before) == new.json_for(after) => {
                NodeDifference::Nothing
            }
            _ => NodeDifference::Full,
        }
    }
}
