//! The peers that host services. Their routes depend on the viewer, because each viewer has its own host of a service.
//!
//! They follow the other peers in `Peers` and `PeersChanged`, so that those stay the same bytes for a whole class.
//! Clients keep peers by id and do not need one order (`controlclient/map.go`, `updatePeersStateFromResponse`). Viewers
//! that get the same routes from a group of hosts share one chunk, whatever their class, cohort or region.
//!
//! An address moves in one frame that has both hosts. A client commits all peers of a frame to its route table at once
//! (`ipnlocal/node_backend.go`, `UpdateNetmapDelta`); older clients build their whole map again.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use imbl::OrdMap;
use ipnet::IpNet;
use state_machine::{Affinity, NodeId, Revision, Service, ServiceId, ServicePlacement, State};

use crate::{
    SharedChunk,
    atlas::Viewer,
    frame::ChunkCache,
    node::RenderedNode,
    services::{self, AccessibleServices},
    wire::{ListBuilder, SharedBytes},
};

/// Larger groups compress better, but fewer viewers get the same routes from all their hosts.
const GROUP_HOSTS: usize = 16;
/// Different chunks that a group keeps, of about 3 KB each.
const GROUP_CHUNKS_MAX: usize = 512;

/// A service of which a node is a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HostedService {
    pub service: Arc<Service>,
    /// Absent while no host serves it.
    placement: Option<Arc<ServicePlacement>>,
}

/// The services of which a node is a host, by name.
pub(crate) fn hosted_by(state: &State, node: NodeId) -> Vec<HostedService> {
    let hosted = |name: &String| {
        Some(HostedService { service: state.service(name)?.clone(), placement: state.placements().get(name).cloned() })
    };
    state.services_hosted_by(node).filter_map(hosted).collect()
}

/// One viewer in one atlas.
pub(crate) struct ServiceViewer<'a> {
    pub node: &'a RenderedNode,
    pub class: Viewer<'a>,
    pub services: &'a AccessibleServices,
}

impl ServiceViewer<'_> {
    /// A host as this viewer's peer.
    fn json_of(&self, host: &RenderedNode) -> SharedBytes {
        let mut look = self.class.look(host);
        look.routes.extend(self.routes_through(host).map(IpNet::from));
        host.json_for(&look)
    }

    fn routes_through(&self, host: &RenderedNode) -> impl Iterator<Item = IpAddr> {
        host.facts.hosted.iter().flat_map(|hosted| self.routes_to(hosted, host))
    }

    /// The addresses of a service, if this is the viewer's host of it. As [`State::host_for`], without its lookups.
    fn routes_to(&self, hosted: &HostedService, host: &RenderedNode) -> impl Iterator<Item = IpAddr> + use<> {
        let RenderedNode { row, facts, .. } = self.node;
        let is_chosen = self.services.contains(&hosted.service)
            && hosted.placement.as_ref().is_some_and(|placement| {
                placement.host_for(row.id, facts.affinity) == Some(host.row.id)
                    && (facts.hosted.is_empty() || !placement.is_serving(row.id))
            });
        // A host without IPv4 drops all IPv4 packets of its peers.
        services::addresses(&hosted.service, facts.hides_ipv4 || host.facts.hides_ipv4).filter(move |_| is_chosen)
    }

    fn has_peer(&self, host: &RenderedNode) -> bool {
        self.class.sees(host) && host.row.id != self.node.row.id
    }
}

/// All hosts, in groups by id. Atlases share a group until one of its hosts changes.
#[derive(Clone, Default)]
pub(crate) struct HostGroups(Arc<Vec<Arc<HostGroup>>>);

struct HostGroup {
    hosts: Vec<Arc<RenderedNode>>,
    /// Where the newest cohort of any of their services begins.
    newest_cohort: Revision,
    chunks: ChunkCache,
}

impl HostGroups {
    /// The groups of these hosts, with the caches of those that stay the same.
    pub fn regroup(&self, hosts: &OrdMap<NodeId, Arc<RenderedNode>>) -> HostGroups {
        let hosts: Vec<&Arc<RenderedNode>> = hosts.values().collect();
        let group = |(at, hosts): (usize, &[&Arc<RenderedNode>])| {
            let is_same =
                |old: &&Arc<HostGroup>| old.hosts.iter().map(Arc::as_ptr).eq(hosts.iter().copied().map(Arc::as_ptr));
            self.0.get(at).filter(is_same).cloned().unwrap_or_else(|| Arc::new(HostGroup::of(hosts)))
        };
        HostGroups(Arc::new(hosts.chunks(GROUP_HOSTS).enumerate().map(group).collect()))
    }

    /// Adds the hosts that the viewer sees to the peers of a full map, and their owners to `owners`.
    pub fn write(&self, list: &mut ListBuilder, viewer: &ServiceViewer, owners: &mut BTreeSet<u64>) {
        for group in &*self.0 {
            let peers = || group.hosts.iter().filter(|host| viewer.has_peer(host));
            owners.extend(peers().map(|host| host.facts.owner));
            list.chunk(&group.chunks.chunk_of(peers().map(|host| viewer.json_of(host)).collect(), GROUP_CHUNKS_MAX));
        }
    }
}

impl HostGroup {
    fn of(hosts: &[&Arc<RenderedNode>]) -> HostGroup {
        let placements = hosts.iter().flat_map(|host| &host.facts.hosted).flat_map(|hosted| &hosted.placement);
        HostGroup {
            hosts: hosts.iter().copied().cloned().collect(),
            newest_cohort: placements.flat_map(|placement| placement.cohort_starts()).max().unwrap_or_default(),
            chunks: ChunkCache::default(),
        }
    }

    /// Whether a viewer gets the same hosts with both; so does one that just came online.
    fn treats_alike(&self, [old, new]: [Affinity; 2]) -> bool {
        old.region == new.region && (old.since == new.since || self.newest_cohort <= old.since.min(new.since))
    }
}

/// The hosts that some viewers of a class must get again.
#[derive(Default)]
pub(crate) struct HostChanges(Vec<HostChange>);

/// A peer of both atlases or of the later one.
struct HostChange {
    new: Arc<RenderedNode>,
    /// Absent if every viewer must get the host.
    old: Option<Arc<RenderedNode>>,
    /// The services for which the route may have changed: where each is in the lists of `old` and `new`.
    services: Vec<[Option<usize>; 2]>,
}

impl HostChanges {
    /// Adds a host that all viewers must get.
    pub fn add_whole(&mut self, new: &Arc<RenderedNode>) {
        self.0.push(HostChange { new: new.clone(), old: None, services: Vec::new() });
    }

    /// Adds a peer that viewers need only if their routes to its services changed.
    pub fn add_if_routes_differ(&mut self, hosts: [&Arc<RenderedNode>; 2], classes: [(&AccessibleServices, bool); 2]) {
        if !hosts[0].is_host() && !hosts[1].is_host() {
            return;
        }
        let mut places: BTreeMap<ServiceId, [Option<usize>; 2]> = BTreeMap::new();
        for (side, (host, (accessible, _))) in hosts.iter().zip(classes).enumerate() {
            let hosted = host.facts.hosted.iter().enumerate().filter(|(_, one)| accessible.contains(&one.service));
            hosted.for_each(|(at, hosted)| places.entry(hosted.service.id).or_default()[side] = Some(at));
        }
        let inputs = |side: usize, at: Option<usize>| {
            let (facts, (_, only_ipv6)) = (&hosts[side].facts, classes[side]);
            at.map(|at| (&facts.hosted[at], only_ipv6 || facts.hides_ipv4))
        };
        let services: Vec<_> = places.into_values().filter(|at| inputs(0, at[0]) != inputs(1, at[1])).collect();
        if !services.is_empty() {
            self.0.push(HostChange { new: hosts[1].clone(), old: Some(hosts[0].clone()), services });
        }
    }

    /// The hosts that one viewer must get. Costs nothing unless hosts changed, or the viewer's affinity did.
    pub fn of_viewer<'a>(
        &'a self,
        [before, after]: &[ServiceViewer; 2],
        known_groups: &HostGroups,
        latest_hosts: &'a OrdMap<NodeId, Arc<RenderedNode>>,
    ) -> BTreeMap<NodeId, &'a RenderedNode> {
        let is_needed = |change: &&HostChange| {
            let Some(old) = &change.old else { return true };
            change.services.iter().any(|[was_at, is_at]| {
                let was = was_at.iter().flat_map(|at| before.routes_to(&old.facts.hosted[*at], old));
                was.ne(is_at.iter().flat_map(|at| after.routes_to(&change.new.facts.hosted[*at], &change.new)))
            })
        };
        let changed = self.0.iter().filter(|change| after.has_peer(&change.new)).filter(is_needed);
        let mut hosts: BTreeMap<_, _> = changed.map(|change| (change.new.row.id, &*change.new)).collect();
        let affinities = [before, after].map(|viewer| viewer.node.facts.affinity);
        if affinities[0] != affinities[1] {
            let groups = known_groups.0.iter().filter(|group| !group.treats_alike(affinities));
            for old in groups.flat_map(|group| &group.hosts) {
                let new = latest_hosts.get(&old.row.id).filter(|new| after.has_peer(new));
                let differing = new.filter(|new| before.routes_through(old).ne(after.routes_through(new)));
                hosts.extend(differing.map(|new| (new.row.id, &**new)));
            }
        }
        hosts
    }
}

/// Adds hosts to the changed peers of a delta.
pub(crate) fn write_changed<'a>(
    list: &mut ListBuilder,
    hosts: impl Iterator<Item = &'a RenderedNode>,
    viewer: &ServiceViewer,
    chunk_of: impl Fn(Vec<SharedBytes>) -> Arc<SharedChunk>,
) {
    let items: Vec<SharedBytes> = hosts.map(|host| viewer.json_of(host)).collect();
    items.chunks(GROUP_HOSTS).for_each(|group| list.chunk(&chunk_of(group.to_vec())));
}
