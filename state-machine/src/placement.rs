//! Spreads the viewers of a service over its hosts, and moves a viewer only when its own host stops serving.
//!
//! Moving a viewer resets its connections, so a host that begins to serve gets only viewers that come online later.
//! Viewers are grouped by when they came online, and each such cohort keeps its set of hosts; within a cohort a
//! rendezvous hash decides. A host that stops is removed from all cohorts, and a cohort without hosts gets all current
//! ones. The cohorts are stored because they depend on history.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use imbl::OrdMap;

use crate::{Feature, model::*, state::State};

/// Further eligible hosts are standbys. This bounds the row and the cost of a change.
pub(crate) const SERVING_HOSTS_MAX: usize = 256;

/// With so many cohorts, a further host is a standby until one of them ends.
pub(crate) const COHORTS_MAX: usize = 32;

/// A client chooses its home region within a few seconds of connecting. Until then it has that of its last session.
const REGION_SETTLES_AFTER: Duration = Duration::from_secs(10);

impl State {
    /// By service name. A service without a serving host has no row.
    pub fn placements(&self) -> &OrdMap<String, Arc<ServicePlacement>> {
        &self.tables.placements
    }

    /// For a node that is offline, one that chooses the hosts that it will get when it comes online: its first map may
    /// be sent before its presence is in the log.
    pub fn affinity(&self, node: NodeId) -> Affinity {
        self.presence(node).and_then(|presence| presence.affinity).unwrap_or_else(|| Affinity {
            since: Revision(u64::MAX),
            region: self.node(node).map_or(0, |node| node.home_derp),
        })
    }

    /// The host to which a viewer with access is routed. None for a viewer that serves the service itself.
    pub fn host_for(&self, service: &str, viewer: NodeId) -> Option<NodeId> {
        let placement = self.placements().get(service).filter(|placement| !placement.is_serving(viewer))?;
        placement.host_for(viewer, self.affinity(viewer))
    }

    /// A node has an affinity exactly while it is online.
    pub(crate) fn with_affinity(&self, id: NodeId, presence: Presence) -> Presence {
        if !presence.online || !self.has(Feature::Services) {
            return Presence { affinity: None, online_at: None, ..presence };
        }
        let new = || Affinity { since: self.revision(), region: self.node(id).map_or(0, |node| node.home_derp) };
        let (affinity, online_at) = (presence.affinity.unwrap_or_else(new), presence.online_at.unwrap_or(self.now()));
        Presence { affinity: Some(affinity), online_at: Some(online_at), ..presence }
    }

    /// After a node has reported another home region.
    pub(crate) fn settle_region(&mut self, id: NodeId, region: u32) {
        let Some(presence) = self.presence(id).cloned() else { return };
        let Some((affinity, online_at)) = presence.affinity.zip(presence.online_at) else { return };
        if affinity.region == 0 || self.now().since(online_at) < REGION_SETTLES_AFTER {
            self.put_presence(id, Presence { affinity: Some(Affinity { region, ..affinity }), ..(*presence).clone() });
        }
    }

    /// Brings the cohorts of a service in line with its eligible hosts.
    pub(crate) fn place(&mut self, service: &str) {
        let hosts = self.hosts_to_serve(service);
        let mut cohorts = self.placements().get(service).map(|old| old.cohorts.clone()).unwrap_or_default();
        let ends: Vec<Revision> = cohorts.iter().skip(1).map(|next| next.from).chain([self.revision()]).collect();
        let mut ends = ends.into_iter();
        cohorts.retain(|cohort| ends.next().is_some_and(|end| self.has_viewers(cohort.from, end, &hosts)));
        for cohort in &mut cohorts {
            cohort.hosts.retain(|host, _| hosts.contains_key(host));
            if cohort.hosts.is_empty() {
                cohort.hosts.clone_from(&hosts);
            }
        }
        cohorts.push(Cohort { from: self.revision(), hosts });
        cohorts.dedup_by(|next, earlier| next.hosts == earlier.hosts);
        cohorts.truncate(COHORTS_MAX);
        self.put_placement(service, cohorts);
    }

    /// Gives all viewers all hosts, also those whose host is fine.
    pub(crate) fn place_afresh(&mut self, service: &str) {
        let hosts = self.hosts_to_serve(service);
        self.put_placement(service, vec![Cohort { from: Revision(0), hosts }]);
    }

    /// The eligible hosts that respond, or else all eligible ones, or else the last ones; each with its region. Current
    /// hosts come first.
    pub(crate) fn hosts_to_serve(&self, service: &str) -> BTreeMap<NodeId, u32> {
        let eligible = |unresponsive: bool| {
            let key = |node| (service.to_owned(), unresponsive, NodeId(node));
            self.indexes.eligible_hosts.range(key(0)..=key(u64::MAX)).map(|((_, _, node), region)| (*node, *region))
        };
        let unresponsive = eligible(false).next().is_none();
        let current = self.placements().get(service).map(|placement| placement.serving()).unwrap_or_default();
        let staying = current.into_iter().filter_map(|node| {
            Some((node, *self.indexes.eligible_hosts.get(&(service.to_owned(), unresponsive, node))?))
        });
        let mut hosts: BTreeMap<NodeId, u32> = staying.collect();
        for (node, region) in eligible(unresponsive) {
            if hosts.len() >= SERVING_HOSTS_MAX {
                break;
            }
            hosts.insert(node, region);
        }
        if hosts.is_empty() { self.offline_last_hosts(service) } else { hosts }
    }

    /// Offline means without a map stream; such a host may well answer its clients.
    fn offline_last_hosts(&self, service: &str) -> BTreeMap<NodeId, u32> {
        let placement = self.placements().get(service).filter(|_| self.has(Feature::LastHostStays));
        let mut hosts: BTreeMap<_, _> =
            placement.into_iter().flat_map(|it| &it.cohorts).flat_map(|cohort| cohort.hosts.clone()).collect();
        hosts.retain(|id, _| {
            let is_advertised =
                self.node(*id).and_then(|node| node.offered.services.get(service)).is_some_and(|it| it.active);
            is_advertised
                && self.service_host(service, *id).is_some_and(|it| it.configured && it.status == HostStatus::Offline)
        });
        hosts
    }

    /// Whether a host that is online serves it.
    pub fn is_service_available(&self, service: &str) -> bool {
        self.placements().get(service).is_some_and(|it| it.serving().into_iter().any(|host| self.is_online(host)))
    }

    /// Whether a node other than these hosts has been online since a revision in `from..end`.
    fn has_viewers(&self, from: Revision, end: Revision, hosts: &BTreeMap<NodeId, u32>) -> bool {
        let arrivals = self.indexes.arrivals.range((from, NodeId(0))..).take_while(|((since, _), ())| *since < end);
        arrivals.map(|((_, node), ())| node).any(|node| !hosts.contains_key(node))
    }
}
