//! The service hosts of deltas: those from which a viewer gets other routes than before.
//!
//! An address moves in one frame that has both hosts. A client commits all peers of a frame to its route table at once
//! (`ipnlocal/node_backend.go`, `UpdateNetmapDelta`); older clients build their whole map again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use imbl::OrdMap;
use state_machine::{NodeId, Revision, ServiceId, VIEWER_SLOTS};

use crate::{
    SharedChunk,
    frame::ChunkCache,
    host_groups::{GROUP_HOSTS, HostGroups},
    node::RenderedNode,
    peer_delta::{CACHED_MAX, ComparedClass},
    service_hosts::{HostedService, ServiceViewer},
    wire::SharedBytes,
};

/// The hosts that some viewers must get again, for classes with the same services.
#[derive(Default)]
pub(crate) struct HostChanges {
    changes: Vec<HostChange>,
    /// Viewers of one slot and region get the same hosts if none of these lies between their arrivals. Ascending.
    boundaries: Vec<Revision>,
    chunks: Mutex<BTreeMap<ViewerKey, HostChunks>>,
}

/// How many boundaries precede the viewer's arrival, its region and its slot.
type ViewerKey = (usize, u32, u64);

/// Items of `PeersChanged`.
type HostChunks = Arc<[Arc<SharedChunk>]>;

/// A peer of both atlases or of the later one.
pub(crate) struct HostChange {
    pub new: Arc<RenderedNode>,
    /// Absent if every viewer must get the host.
    pub old: Option<Arc<RenderedNode>>,
    /// The services for which the route may have changed: where each is in the lists of `old` and `new`.
    services: Vec<[Option<usize>; 2]>,
    /// Viewers that came online earlier keep their routes, unless they are hosts.
    affects_from: Revision,
}

impl HostChange {
    /// A host that all viewers must get.
    pub fn whole(new: &Arc<RenderedNode>) -> HostChange {
        HostChange { new: new.clone(), old: None, services: Vec::new(), affects_from: Revision(0) }
    }

    /// A peer that viewers need only if their routes to its services changed; none if they cannot have.
    pub fn of_routes(hosts: [&Arc<RenderedNode>; 2], class: &ComparedClass) -> Option<HostChange> {
        if !hosts[0].is_host() && !hosts[1].is_host() {
            return None;
        }
        let mut places: BTreeMap<ServiceId, [Option<usize>; 2]> = BTreeMap::new();
        for (side, (host, accessible)) in hosts.iter().zip(class.services).enumerate() {
            let hosted = host.facts.hosted.iter().enumerate().filter(|(_, one)| accessible.contains(one.service.id));
            hosted.for_each(|(at, hosted)| places.entry(hosted.service.id).or_default()[side] = Some(at));
        }
        let inputs = |places: &[Option<usize>; 2]| {
            [0, 1].map(|side| {
                let facts = &hosts[side].facts;
                places[side].map(|at| (&facts.hosted[at], class.viewers[side].only_ipv6 || facts.hides_ipv4))
            })
        };
        let services: Vec<_> =
            places.into_values().filter(|at| matches!(inputs(at), [old, new] if old != new)).collect();
        let affects_from = services.iter().map(|at| first_affected(inputs(at))).min()?;
        Some(HostChange { new: hosts[1].clone(), old: Some(hosts[0].clone()), services, affects_from })
    }

    fn is_needed(&self, [before, after]: &[ServiceViewer; 2]) -> bool {
        let Some(old) = &self.old else { return true };
        self.services.iter().any(|[was_at, is_at]| {
            let was = was_at.iter().flat_map(|at| before.routes_to(&old.facts.hosted[*at], old));
            was.ne(is_at.iter().flat_map(|at| after.routes_to(&self.new.facts.hosted[*at], &self.new)))
        })
    }

    fn boundaries(&self) -> impl Iterator<Item = Revision> {
        let hosted = self.old.iter().chain([&self.new]).flat_map(|host| &host.facts.hosted);
        let starts = hosted.flat_map(|hosted| &hosted.placement).flat_map(|placement| placement.cohort_starts());
        starts.filter(|start| *start > self.affects_from).chain([self.affects_from])
    }
}

/// From which arrival on a route may differ. Each side has the service, and whether IPv4 is hidden.
fn first_affected(sides: [Option<(&HostedService, bool)>; 2]) -> Revision {
    if let [Some((old, was_hidden)), Some((new, is_hidden))] = sides
        && (&old.service, was_hidden) == (&new.service, is_hidden)
        && let (Some(old), Some(new)) = (&old.placement, &new.placement)
    {
        return old.first_difference(new).unwrap_or(Revision(u64::MAX));
    }
    Revision(0)
}

impl HostChanges {
    pub fn new(changes: Vec<HostChange>) -> HostChanges {
        let boundaries: BTreeSet<Revision> = changes.iter().flat_map(HostChange::boundaries).collect();
        HostChanges { changes, boundaries: boundaries.into_iter().collect(), chunks: Mutex::default() }
    }

    /// The hosts that one viewer must get. Costs nothing unless hosts changed, or the viewer's affinity did.
    pub fn of_viewer(
        &self,
        viewers: &[ServiceViewer; 2],
        known_groups: &HostGroups,
        latest_hosts: &OrdMap<NodeId, Arc<RenderedNode>>,
        cache: &ChunkCache,
    ) -> Option<HostChunks> {
        let [before, after] = viewers;
        let affinities = [before, after].map(|viewer| viewer.node.facts.affinity);
        let reconsidered: Vec<_> = known_groups.hosts_that_distinguish(affinities).collect();
        let render = || {
            let changed = self.changes.iter().filter(|change| after.has_peer(&change.new) && change.is_needed(viewers));
            let mut hosts: BTreeMap<_, _> = changed.map(|change| (change.new.row.id, &change.new)).collect();
            for old in &reconsidered {
                let new = latest_hosts.get(&old.row.id).filter(|new| after.has_peer(new));
                let differing = new.filter(|new| before.routes_through(old).ne(after.routes_through(new)));
                hosts.extend(differing.map(|new| (new.row.id, new)));
            }
            let items: Vec<SharedBytes> = hosts.into_values().map(|host| after.json_of(host)).collect();
            items.chunks(GROUP_HOSTS).map(|group| cache.chunk_of(group.to_vec(), CACHED_MAX)).collect()
        };
        if self.changes.is_empty() && reconsidered.is_empty() {
            return None;
        }
        // A host is not its own peer, and gets no route to a service that it serves.
        if !reconsidered.is_empty() || before.node.is_host() || after.node.is_host() {
            return Some(render());
        }
        let passed = self.boundaries.partition_point(|boundary| *boundary <= affinities[1].since);
        let key = (passed, affinities[1].region, after.node.row.id.0 % VIEWER_SLOTS);
        let mut chunks = self.chunks.lock().unwrap_or_else(PoisonError::into_inner);
        if chunks.len() >= CACHED_MAX {
            chunks.clear();
        }
        Some(chunks.entry(key).or_insert_with(render).clone())
    }
}
