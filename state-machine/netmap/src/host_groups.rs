//! The service hosts of full maps, cached in groups.
//!
//! Viewers that get the same routes from a group of hosts share one chunk, whatever their class, cohort or region. Every
//! full map has every group, so a viewer finds its chunk from a few arrays, without reading the hosts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use imbl::OrdMap;
use state_machine::{Affinity, NodeId, Revision, ServiceId, VIEWER_SLOTS};

use crate::{SharedChunk, frame::ChunkCache, node::RenderedNode, service_hosts::ServiceViewer, wire::ListBuilder};

/// Larger groups compress better, but fewer viewers get the same routes from all their hosts.
pub(crate) const GROUP_HOSTS: usize = u16::BITS as usize;
/// Different chunks that a group keeps, of about 3 KB each.
const LISTS_MAX: usize = 512;
/// Combinations of cohort, region and slot that a group keeps.
const CHOICES_MAX: usize = 2_048;

/// All hosts, in groups by id. Atlases share a group until one of its hosts changes.
#[derive(Clone, Default)]
pub(crate) struct HostGroups(Arc<Vec<Arc<HostGroup>>>);

struct HostGroup {
    hosts: Vec<Arc<RenderedNode>>,
    /// The class of each host.
    classes: Vec<u32>,
    /// The routes of a router depend on the policy, which can change while the group stays the same.
    has_routers: bool,
    /// Where the cohorts of their services begin; ascending.
    cohort_starts: Vec<Revision>,
    cached: Mutex<CachedLists>,
    chunks: ChunkCache,
}

#[derive(Default)]
struct CachedLists {
    /// By how many cohorts began before the viewer came online, its region and its slot.
    choices: BTreeMap<(usize, u32, u64), Vec<Route>>,
    lists: BTreeMap<ListKey, Arc<HostList>>,
}

/// A service, and the position of a viewer's host of it in the group.
type Route = (ServiceId, u8);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListKey {
    /// A bit for each host that the viewer sees.
    seen: u16,
    only_ipv6: bool,
    routes: Vec<Route>,
}

/// The hosts of a group as the peers of some viewers.
struct HostList {
    chunk: Arc<SharedChunk>,
    owners: BTreeSet<u64>,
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
    pub fn write(&self, all: &mut ListBuilder, viewer: &ServiceViewer, owners: &mut BTreeSet<u64>) {
        for group in &*self.0 {
            let list = group.list(viewer);
            owners.extend(&list.owners);
            all.chunk(&list.chunk);
        }
    }

    /// The hosts from which a viewer may get other routes with one affinity than with the other.
    pub fn hosts_that_distinguish(&self, affinities: [Affinity; 2]) -> impl Iterator<Item = &Arc<RenderedNode>> {
        let differs = move |group: &&Arc<HostGroup>| group.cohort_of(affinities[0]) != group.cohort_of(affinities[1]);
        let groups = if affinities[0] == affinities[1] { &[][..] } else { &self.0 };
        groups.iter().filter(differs).flat_map(|group| &group.hosts)
    }
}

impl HostGroup {
    fn of(hosts: &[&Arc<RenderedNode>]) -> HostGroup {
        let placements = hosts.iter().flat_map(|host| &host.facts.hosted).flat_map(|hosted| &hosted.placement);
        let cohort_starts: BTreeSet<Revision> = placements.flat_map(|placement| placement.cohort_starts()).collect();
        HostGroup {
            hosts: hosts.iter().copied().cloned().collect(),
            classes: hosts.iter().map(|host| host.facts.class).collect(),
            has_routers: hosts.iter().any(|host| !host.facts.routes.is_empty()),
            cohort_starts: cohort_starts.into_iter().collect(),
            cached: Mutex::default(),
            chunks: ChunkCache::default(),
        }
    }

    /// What the services of the group read of an affinity. It stays the same when a viewer comes online.
    fn cohort_of(&self, affinity: Affinity) -> (usize, u32) {
        (self.cohort_starts.partition_point(|start| *start <= affinity.since), affinity.region)
    }

    fn list(&self, viewer: &ServiceViewer) -> Arc<HostList> {
        // A host is not its own peer, and gets no route to a service that it serves.
        if self.has_routers || viewer.node.is_host() {
            return self.render(viewer);
        }
        let (id, affinity) = (viewer.node.row.id, viewer.node.facts.affinity);
        let (cohort, region) = self.cohort_of(affinity);
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        if cached.choices.len() > CHOICES_MAX || cached.lists.len() > LISTS_MAX {
            *cached = CachedLists::default();
        }
        let CachedLists { choices, lists } = &mut *cached;
        let chosen = choices.entry((cohort, region, id.0 % VIEWER_SLOTS)).or_insert_with(|| self.choose(id, affinity));
        let classes = self.classes.iter().enumerate();
        let seen = classes.fold(0, |seen, (at, class)| seen | u16::from(viewer.class.sees_class(*class)) << at);
        let is_usable = |(service, at): &Route| seen & 1 << at != 0 && viewer.services.contains(*service);
        let routes = chosen.iter().copied().filter(is_usable).collect();
        let key = ListKey { seen, only_ipv6: viewer.class.only_ipv6, routes };
        lists.entry(key).or_insert_with(|| self.render(viewer)).clone()
    }

    /// The services for which a viewer with access would use a host of this group.
    fn choose(&self, viewer: NodeId, affinity: Affinity) -> Vec<Route> {
        let mut routes = Vec::new();
        for (at, host) in (0..).zip(&self.hosts) {
            let chosen = host.facts.hosted.iter().filter(|hosted| {
                hosted.placement.as_ref().and_then(|placement| placement.host_for(viewer, affinity))
                    == Some(host.row.id)
            });
            routes.extend(chosen.map(|hosted| (hosted.service.id, at)));
        }
        routes
    }

    fn render(&self, viewer: &ServiceViewer) -> Arc<HostList> {
        let peers = || self.hosts.iter().filter(|host| viewer.has_peer(host));
        let chunk = self.chunks.chunk_of(peers().map(|host| viewer.json_of(host)).collect(), LISTS_MAX);
        Arc::new(HostList { chunk, owners: peers().map(|host| host.facts.owner).collect() })
    }
}
