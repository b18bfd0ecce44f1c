//! What a source may do at a service. Each source has its own host, so the service is the destination, not its hosts.

use std::{net::IpAddr, sync::Arc};

use policy::{CompiledPolicy, PolicyNode, PolicyService, Ranges};

use super::{
    groups::Origin,
    inbound::{FilterReader, Inbound, InboundRule},
    link::{Link, Peering},
    network::{Client, Network, Peer},
};

/// Reads the filters of the hosts under one policy.
pub(super) struct ServiceReader<'a> {
    network: &'a Network,
    /// With one more host for each service. Its filter is what any host would get, also while there is none.
    with_stand_ins: CompiledPolicy,
    reader: FilterReader,
}

/// A service under one policy.
pub(super) struct ServiceView<'a> {
    network: &'a Network,
    name: &'a str,
    /// The service as a node that has its addresses.
    pub destination: Client,
    /// The part of a filter that concerns the service: first that of any host, then those that differ from it.
    pub filters: Vec<Inbound>,
    /// The serving hosts, each with the index of its filter.
    hosts: Vec<(u64, usize)>,
}

/// The way of one source to a service.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServiceLink {
    /// An index of [`ServiceView::filters`].
    pub filter: usize,
    pub link: Link,
}

/// No node has such an id.
fn stand_in(service: usize) -> u64 {
    u64::MAX - 1 - service as u64
}

impl<'a> ServiceReader<'a> {
    pub fn new(network: &'a Network) -> ServiceReader<'a> {
        let mut tailnet = network.compiled.tailnet().clone();
        let ids: Vec<u64> = (0..tailnet.services.len()).map(stand_in).collect();
        for (id, name) in ids.iter().zip(network.compiled.tailnet().services.keys()) {
            let host = PolicyNode { id: *id, hosts: vec![name.clone()], online: true, ..PolicyNode::default() };
            tailnet.nodes.insert(*id, Arc::new(host));
        }
        ServiceReader {
            network,
            with_stand_ins: network.compiled.moved(tailnet, &ids),
            reader: FilterReader::default(),
        }
    }

    /// All services, by name.
    pub fn views(mut self) -> impl Iterator<Item = ServiceView<'a>> {
        let services = self.network.compiled.tailnet().services.values();
        services.enumerate().map(move |(number, service)| self.view(number, service))
    }

    /// Some services, with the rules of the policy kept apart.
    pub fn views_by_rule(mut self, is_wanted: impl Fn(&str) -> bool) -> Vec<ServiceView<'a>> {
        self.reader = FilterReader::by_rule();
        let services = self.network.compiled.tailnet().services.values().enumerate();
        services.filter(|(_, it)| is_wanted(&it.name)).map(|(number, service)| self.view(number, service)).collect()
    }

    fn view(&mut self, number: usize, service: &'a PolicyService) -> ServiceView<'a> {
        let destination = Client::of_service(service);
        let addresses = destination.addresses();
        let mut filter_of = |host| concerning(self.reader.filter(&self.with_stand_ins, host), &addresses);
        let (mut filters, mut hosts) = (vec![filter_of(stand_in(number))], Vec::new());
        for host in self.network.serving_hosts(&service.name) {
            let filter = filter_of(host.0);
            let index = filters.iter().position(|known| *known == filter).unwrap_or(filters.len());
            filters.extend((index == filters.len()).then_some(filter));
            hosts.push((host.0, index));
        }
        ServiceView { network: self.network, name: &service.name, destination, filters, hosts }
    }
}

fn concerning(mut rules: Vec<InboundRule>, addresses: &Ranges) -> Inbound {
    for rule in &mut rules {
        rule.allows.iter_mut().for_each(|(_, destinations)| *destinations = destinations.both(addresses));
        rule.allows.retain(|(_, destinations)| !destinations.is_empty());
    }
    rules.retain(|rule| !rule.allows.is_empty());
    Inbound { rules, ..Inbound::default() }
}

impl<'a> ServiceView<'a> {
    pub fn name(&self) -> &'a str {
        self.name
    }

    /// Whether a node has the same access at whichever host serves it.
    pub fn has_equal_hosts(&self) -> bool {
        let facts = |(id, filter): &(u64, usize)| (self.network.clients.get(id).map(|host| host.hides_ipv4), *filter);
        self.hosts.windows(2).all(|pair| facts(&pair[0]) == facts(&pair[1]))
    }

    pub fn is_served_by(&self, node: &Client) -> bool {
        self.hosts.iter().any(|(id, _)| *id == node.id)
    }

    /// Whether the policy shows the service to a node.
    pub fn is_open_to(&self, viewer: &Client) -> bool {
        self.network.has_access(viewer, self.name)
    }

    /// The host that gets the connections of a node with access.
    pub fn host_for(&self, viewer: &Client) -> Option<&'a Client> {
        self.network.host_for(viewer, self.name)
    }

    /// `host` is the result of [`ServiceView::host_for`]; without one, the access is on standby.
    pub fn link(&self, viewer: &Client, origin: &Origin, host: Option<&Client>) -> ServiceLink {
        if !self.is_open_to(viewer) {
            return ServiceLink::default();
        }
        let filter = host.and_then(|host| self.hosts.iter().find(|(id, _)| *id == host.id)).map_or(0, |(_, it)| *it);
        let sender = host.and_then(|host| self.network.peer(host, viewer));
        let sender = sender.unwrap_or_else(|| Peer { own: viewer.families_at(viewer), ..Peer::default() });
        let mut receiver = Peer { own: self.destination.families_at(viewer), ..Peer::default() };
        // A host without IPv4 gets only the IPv6 address of its services.
        receiver.own.ipv4 &= !(receiver.own.ipv6 && host.is_some_and(|host| host.hides_ipv4));
        let mut link =
            Peering { sender, receiver }.link(origin, host.unwrap_or(&self.destination), &self.filters[filter]);
        link.standby |= host.is_none();
        ServiceLink { filter, link }
    }
}

impl Client {
    fn of_service(service: &PolicyService) -> Client {
        Client { ipv4: service.ipv4.map(IpAddr::V4), ipv6: service.ipv6.map(IpAddr::V6), ..Client::default() }
    }
}
