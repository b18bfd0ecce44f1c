//! Decides which nodes are hosts of a service, and which of those are eligible to serve it.
//!
//! A host is a tagged node that offers the service and is approved for it. It is eligible while it is online, has a
//! valid key, advertises the service and serves its ports. Both are indexes, computed from the tables and the policy, so
//! an automatic approval ends with its rule or tag. `placement.rs` gives the eligible hosts their viewers.

use std::{collections::BTreeSet, sync::Arc};

use imbl::OrdMap;

use crate::{
    Feature,
    indexes::Indexes,
    model::*,
    mutants, policy_input,
    state::{State, Tables},
};

impl Indexes {
    /// Updates what the indexes say of one node and one service. Returns whether its eligibility or region changed.
    pub fn host(&mut self, tables: &Tables, name: &str, id: NodeId) -> bool {
        let pair = tables.services.get(name).zip(tables.nodes.get(&id));
        let status = pair.map(|(service, node)| self.status_of_host(tables, service, node));
        let is_host = status.is_some_and(|status| {
            use HostStatus::*;
            !matches!(status, NotOffered | NotTagged | NotApproved | Excluded | LockedOut)
        });
        let key = (id, name.to_owned());
        match (self.hosts.contains_key(&key), is_host) {
            (false, true) => _ = self.hosts.insert(key, ()),
            (true, false) => _ = self.hosts.remove(&key),
            _ => {}
        }
        let region = tables.presences.get(&id).and_then(|presence| presence.affinity).unwrap_or_default().region;
        let mut is_changed = false;
        for (unresponsive, listed) in [(false, HostStatus::Serving), (true, HostStatus::Unresponsive)] {
            let (key, region) = ((name.to_owned(), unresponsive, id), (status == Some(listed)).then_some(region));
            if self.eligible_hosts.get(&key).copied() != region {
                is_changed = true;
                match region {
                    Some(region) => self.eligible_hosts.insert(key, region),
                    None => self.eligible_hosts.remove(&key),
                };
            }
        }
        is_changed
    }

    /// `Serving` stands for every host that is eligible and responds.
    fn status_of_host(&self, tables: &Tables, service: &Service, node: &Node) -> HostStatus {
        let presence = tables.presences.get(&node.id).filter(|presence| presence.online);
        match (node.offered.services.get(&service.name), presence) {
            (None, _) => HostStatus::NotOffered,
            _ if !node.is_tagged() => HostStatus::NotTagged,
            _ if self.approval_of_host(service, node) == HostApproval::NotApproved => HostStatus::NotApproved,
            _ if node.is_excluded() => HostStatus::Excluded,
            _ if node.locked_out => HostStatus::LockedOut,
            _ if self.expired.contains_key(&node.id) => HostStatus::Expired,
            (_, None) => HostStatus::Offline,
            (Some(offer), _) if !offer.active => HostStatus::Drained,
            (Some(offer), _) if !service.is_covered_by(offer) => HostStatus::Misconfigured,
            (_, Some(presence)) if presence.unresponsive => HostStatus::Unresponsive,
            _ => HostStatus::Serving,
        }
    }

    fn approval_of_host(&self, service: &Service, node: &Node) -> HostApproval {
        if service.approved_hosts.contains(&node.id) || mutants::is_active("host-needs-no-approval") {
            return HostApproval::Manual;
        }
        let rules = self.policy.get().zip(self.policy_services.get(&service.name)).filter(|_| node.is_tagged());
        match rules.is_some_and(|(policy, service)| policy.approves_service_host(service, &policy_input::owner(node))) {
            true => HostApproval::Auto,
            false => HostApproval::NotApproved,
        }
    }
}

impl State {
    /// The services, by name with `svc:`.
    pub fn services(&self) -> &OrdMap<String, Arc<Service>> {
        &self.tables.services
    }

    pub fn service(&self, name: &str) -> Option<&Arc<Service>> {
        self.tables.services.get(name)
    }

    pub fn service_by_id(&self, id: ServiceId) -> Option<&Arc<Service>> {
        self.service(self.indexes.service_names.get(&id)?)
    }

    /// By its DNS label.
    pub fn service_by_label(&self, label: &str) -> Option<&Arc<Service>> {
        self.service(&format!("{}{label}", Service::PREFIX))
    }

    /// Which nodes offer which service, defined or not.
    pub fn offers(&self) -> &OrdMap<(String, NodeId), ()> {
        &self.indexes.offers
    }

    /// Which nodes are hosts of which service; includes those that are drained or offline.
    pub fn hosts(&self) -> &OrdMap<(NodeId, String), ()> {
        &self.indexes.hosts
    }

    /// The names of the services of which the node is a host, sorted.
    pub fn services_hosted_by(&self, node: NodeId) -> impl Iterator<Item = &String> {
        let rows = self.indexes.hosts.range((node, String::new())..);
        rows.take_while(move |((host, _), ())| *host == node).map(|((_, name), ())| name)
    }

    /// Whether the node is a host of any service.
    pub fn is_service_host(&self, node: NodeId) -> bool {
        self.services_hosted_by(node).next().is_some()
    }

    /// All nodes that offer a defined service or that an administrator has approved for it, by id.
    pub fn service_hosts(&self, service: &str) -> Vec<ServiceHost> {
        let Some(service) = self.service(service) else { return Vec::new() };
        let ids: BTreeSet<NodeId> =
            self.offering(&service.name).chain(service.approved_hosts.iter().copied()).collect();
        ids.into_iter().filter_map(|id| self.service_host(&service.name, id)).collect()
    }

    /// Who approves a node for a service, whether or not it offers it.
    pub fn host_approval(&self, service: &Service, node: &Node) -> HostApproval {
        self.indexes.approval_of_host(service, node)
    }

    /// How any node stands with a service; `None` if either does not exist.
    pub fn service_host(&self, service: &str, node: NodeId) -> Option<ServiceHost> {
        let (service, node) = (self.service(service)?, self.node(node)?);
        let offer = node.offered.services.get(&service.name);
        let is_placed = self.placements().get(&service.name).is_some_and(|placement| placement.is_serving(node.id));
        Some(ServiceHost {
            node: node.id,
            approval: self.host_approval(service, node),
            status: match self.indexes.status_of_host(&self.tables, service, node) {
                HostStatus::Serving if !is_placed => HostStatus::Standby,
                status => status,
            },
            configured: offer.is_some_and(|offer| service.is_covered_by(offer)),
            ports: offer.map(|offer| offer.ports.clone()).unwrap_or_default(),
        })
    }

    /// The online subnet routers, service hosts and app connectors whose work another node could take. A host that is
    /// marked as unresponsive stays in the set, so that it has recovered when a standby appears.
    pub fn nodes_to_probe(&self) -> BTreeSet<NodeId> {
        let mut nodes = self.routers_with_standby();
        let eligible: Vec<_> = self.indexes.eligible_hosts.keys().collect();
        let shared = eligible.chunk_by(|one, next| one.0 == next.0).filter(|hosts| hosts.len() > 1 || hosts[0].1);
        nodes.extend(shared.flatten().map(|(_, _, node)| *node));
        let Some(policy) = self.policy_in_force().filter(|_| self.has(Feature::AppConnectors)) else { return nodes };
        let connectors =
            self.indexes.connectors.keys().filter(|id| self.is_online(**id)).filter_map(|id| self.node(*id));
        let connectors: Vec<_> =
            connectors.map(|node| policy::PolicyNode { app_connector: true, ..policy_input::owner(node) }).collect();
        for app in policy.connector_apps() {
            let online: Vec<_> = connectors.iter().filter(|it| app.has_connector(it)).map(|it| NodeId(it.id)).collect();
            if online.len() > 1 {
                nodes.extend(online);
            }
        }
        nodes
    }

    pub(crate) fn offering(&self, service: &str) -> impl Iterator<Item = NodeId> + use<'_> {
        let range = (service.to_owned(), NodeId(0))..=(service.to_owned(), NodeId(u64::MAX));
        self.indexes.offers.range(range).map(|((_, node), ())| *node)
    }

    /// After a change that may concern these pairs of service and node. Viewers are placed only when all pairs are
    /// known, so that none is moved for a state that never existed.
    pub(crate) fn review_hosts(&mut self, pairs: impl IntoIterator<Item = (String, NodeId)>) {
        let changed = pairs.into_iter().filter(|(service, node)| {
            // A last host that is offline is in no index, but can still lose its approval.
            let is_kept =
                !self.is_online(*node) && self.placements().get(service).is_some_and(|it| it.is_serving(*node));
            self.indexes.host(&self.tables, service, *node) || is_kept
        });
        let services: BTreeSet<String> = changed.map(|(service, _)| service).collect();
        if !mutants::is_active("placement-not-updated") {
            services.iter().for_each(|service| self.place(service));
        }
    }

    /// The same for all that a node offers.
    pub(crate) fn review_offers_of(&mut self, id: NodeId) {
        if let Some(node) = self.node(id).filter(|node| !node.offered.services.is_empty()).cloned() {
            self.review_hosts(node.offered.services.keys().map(|service| (service.clone(), id)));
        }
    }
}
