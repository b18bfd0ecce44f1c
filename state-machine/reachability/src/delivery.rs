//! Follows one packet through the maps of its two ends and the filter of the receiver.

use std::{collections::BTreeSet, net::IpAddr};

use ipnet::IpNet;
use policy::{RuleExplanation, is_exit_route};
use state_machine::{AddressOwner, Node, NodeId, Service, State};

use super::{
    inbound::{FilterReader, TCP, UDP},
    network::{Client, INTERNET, Network},
    service_notes,
};

/// The first packet of a connection.
#[derive(Clone, Copy)]
pub(super) struct Packet {
    pub from: IpAddr,
    pub to: IpAddr,
    /// `None`: TCP or UDP.
    pub protocol: Option<u8>,
    /// `None`: any port.
    pub port: Option<u16>,
}

impl Packet {
    /// One of them is enough.
    pub fn protocols(&self) -> Vec<u8> {
        self.protocol.map_or(vec![TCP, UDP], |protocol| vec![protocol])
    }

    /// For a packet that does not arrive. A rule whose text matches it is said to miss `obstacle`.
    pub fn closest_rules(&self, network: &Network, obstacle: &'static str) -> Vec<RuleExplanation> {
        let mut rules = network.compiled.why(self.from, self.to, self.port, self.protocol).rules;
        rules.iter_mut().filter(|rule| rule.misses.is_empty()).for_each(|rule| rule.misses.push(obstacle));
        rules
    }
}

/// What becomes of a packet.
pub(super) struct Delivery {
    pub packet: Packet,
    /// The rules that let it in; none if it does not arrive.
    pub rules: Vec<RuleExplanation>,
    /// The routers or hosts of a service that deliver it, by name.
    pub through: Vec<String>,
    /// The apps of those routers that are connectors.
    pub apps: BTreeSet<String>,
    /// What its source is granted at its destination.
    pub capabilities: BTreeSet<String>,
    /// Whether it is for a service, and no host serves it.
    pub lacks_host: bool,
    /// For people: the routers on its way, and what stops it other than the rules.
    pub notes: Vec<String>,
}

/// The node with this address.
pub(super) fn node_at(state: &State, address: IpAddr) -> Option<&Node> {
    let node = match address {
        IpAddr::V4(address) => state.node_by_ipv4(address),
        IpAddr::V6(address) => state.node_by_ipv6(address),
    };
    node.map(|node| &**node)
}

/// The service with this address.
pub(super) fn service_at(state: &State, address: IpAddr) -> Option<&Service> {
    let AddressOwner::Service(id) = state.address_owner(address)? else { return None };
    state.service_by_id(id).map(|service| &**service)
}

/// What keeps a node from all connections.
pub(super) fn condition(state: &State, node: &Node) -> Option<String> {
    let name = &node.given_name;
    if node.suspended {
        Some(format!("the user of {name} is suspended, so other nodes do not see it"))
    } else if node.unapproved {
        Some(format!("{name} is awaiting approval, so other nodes do not see it"))
    } else if state.is_expired(node.id) {
        Some(format!("the key of {name} has expired, so other nodes do not see it"))
    } else if node.locked_out {
        Some(format!("{name} is locked out by tailnet lock, so other nodes ignore it"))
    } else {
        (!state.is_online(node.id)).then(|| format!("{name} is not connected"))
    }
}

impl Delivery {
    pub fn of(state: &State, network: &Network, packet: Packet) -> Delivery {
        let (source, target) = (node_at(state, packet.from), node_at(state, packet.to));
        let trace = Trace { state, network, packet, source, target, service: service_at(state, packet.to) };
        let senders = trace.senders();
        let reached: Vec<&Client> = trace.receivers().into_iter().filter(|it| trace.gets_to(&senders, it)).collect();
        let mut reader = FilterReader::default();
        let (mut rules, mut accepting, mut capabilities) = (Vec::new(), Vec::new(), BTreeSet::new());
        for receiver in &reached {
            let found = reader.accepting(&network.compiled, receiver.id, packet);
            if !found.is_empty() && trace.closed_port(receiver).is_none() {
                rules.extend(found);
                accepting.push(*receiver);
            }
            let filter = reader.inbound(&network.compiled, receiver.id).rules;
            capabilities.extend(filter.iter().flat_map(|rule| rule.capabilities(packet.from, packet.to)).cloned());
        }
        rules.sort_by_key(|rule| rule.at);
        rules.dedup();
        let routers = || accepting.iter().filter(|_| trace.target.is_none());
        let through = routers().map(|router| trace.name(router).to_owned()).collect();
        let apps = routers().flat_map(|router| trace.apps(&senders, router)).collect();
        let lacks_host = trace.service.is_some_and(|service| !service_notes::is_served(state, &service.name))
            || reached.iter().any(|host| trace.closed_port(host).is_some());
        let notes = trace.notes(&senders, if accepting.is_empty() { &reached } else { &accepting });
        Delivery { packet, rules, through, apps, capabilities, lacks_host, notes }
    }
}

struct Trace<'a> {
    state: &'a State,
    network: &'a Network,
    packet: Packet,
    /// The nodes that have the packet's addresses.
    source: Option<&'a Node>,
    target: Option<&'a Node>,
    /// The service that has its destination.
    service: Option<&'a Service>,
}

impl<'a> Trace<'a> {
    fn name(&self, client: &Client) -> &'a str {
        self.state.node(NodeId(client.id)).map_or("", |node| &node.given_name)
    }

    /// The source, or the routers that it may be behind.
    fn senders(&self) -> Vec<&'a Client> {
        let is_before =
            |client: &&Client| client.router.as_ref().is_some_and(|it| it.sources.contains(self.packet.from));
        match self.source {
            Some(node) => self.network.clients.get(&node.id.0).into_iter().collect(),
            None => self.network.clients.values().filter(is_before).collect(),
        }
    }

    /// The target, the hosts of the service, or the routers that the target may be behind.
    fn receivers(&self) -> Vec<&'a Client> {
        if let Some(service) = self.service {
            let hosts = self.network.serving_hosts(&service.name).into_iter();
            return hosts.filter_map(|host| self.network.clients.get(&host.0)).collect();
        }
        let is_before = |client: &&Client| {
            client.router.iter().flat_map(|router| &router.routes).any(|route| route.contains(&self.packet.to))
        };
        match self.target {
            Some(node) => self.network.clients.get(&node.id.0).into_iter().collect(),
            None => self.network.clients.values().filter(is_before).collect(),
        }
    }

    /// Whether the map of `viewer` leads an address to `node`.
    fn leads(&self, viewer: &Client, node: &Client, address: IpAddr) -> bool {
        if let Some(service) = self.service.filter(|_| address == self.packet.to) {
            let is_hidden = address.is_ipv4() && (viewer.hides_ipv4 || node.hides_ipv4) && service.ipv6.is_some();
            return !is_hidden && self.network.host_for(viewer, &service.name).is_some_and(|host| host.id == node.id);
        }
        self.network.peer(viewer, node).is_some_and(|peer| match [node.ipv4, node.ipv6].contains(&Some(address)) {
            true => peer.own.has(address),
            false => peer.routed.now.contains(address),
        })
    }

    fn is_loop(&self) -> bool {
        self.source.zip(self.target).is_some_and(|(source, target)| source.id == target.id)
    }

    /// Whether the packet gets as far as the filter of `receiver`.
    fn gets_to(&self, senders: &[&Client], receiver: &Client) -> bool {
        let Packet { from, to, .. } = self.packet;
        // `why tag:web tag:web:22` names one node twice, and asks what the rules say.
        let is_own_service = self.service.is_some() && self.source.is_some_and(|source| source.id.0 == receiver.id);
        self.is_loop()
            || is_own_service
            || senders.iter().any(|it| self.leads(it, receiver, to) && self.leads(receiver, it, from))
    }

    fn closed_port(&self, host: &Client) -> Option<String> {
        service_notes::closed_port(self.state, NodeId(host.id), &self.service?.name, self.packet)
    }

    /// The longest subnet route by which the packet gets to a router.
    fn subnet_at(&self, senders: &[&Client], router: &Client) -> Option<IpNet> {
        let routes = senders.iter().flat_map(|viewer| self.network.routes(viewer, router));
        routes.filter(|it| !is_exit_route(it) && it.contains(&self.packet.to)).max_by_key(IpNet::prefix_len)
    }

    /// The apps of a connector that gets the packet by a route. It does not report for which one it learned the route.
    fn apps(&self, senders: &[&Client], router: &Client) -> Vec<String> {
        let node = &self.network.compiled.tailnet().nodes[&router.id];
        let apps = self.state.policy_in_force().filter(|_| self.subnet_at(senders, router).is_some());
        let apps = apps.into_iter().flat_map(|policy| policy.connector_apps());
        apps.filter(|app| app.has_connector(node)).map(|app| app.name.clone()).collect()
    }

    /// `receivers`: those that accept the packet, or else those that it gets to.
    fn notes(&self, senders: &[&Client], receivers: &[&Client]) -> Vec<String> {
        let Packet { from, to, .. } = self.packet;
        let mut notes =
            Vec::from_iter(self.source.into_iter().chain(self.target).filter_map(|it| condition(self.state, it)));
        notes.dedup();
        if self.is_loop() {
            notes.push(
                "the source and the destination are the same node, and a node does not filter its own packets"
                    .to_owned(),
            );
        }
        let ends = [self.source, self.target].map(|end| end.and_then(|node| self.network.clients.get(&node.id.0)));
        if let [Some(source), Some(target)] = ends
            && self.network.are_peers(source, target)
            && receivers.is_empty()
        {
            notes.push("disable-ipv4 in nodeAttrs prevents IPv4 traffic between the two".to_owned());
        }
        if self.source.is_none() {
            notes.extend(self.source_note(senders, receivers));
        }
        if let Some(service) = self.service {
            notes.extend(self.service_notes(service, ends[0], receivers));
            return notes;
        }
        if self.target.is_none() {
            notes.extend(self.target_notes(senders, receivers));
        }
        if let [Some(source), None] = ends
            && receivers.is_empty()
            && let Some(router) = self.receivers().into_iter().find(|router| self.leads(source, router, to))
        {
            notes.push(format!("disable-ipv4 in nodeAttrs hides {from} from {}", self.name(router)));
        }
        notes
    }

    fn service_notes(&self, service: &Service, source: Option<&Client>, hosts: &[&Client]) -> Vec<String> {
        let (name, mut notes) = (&service.name, service_notes::unserved(self.state, service));
        for host in hosts {
            notes.push(match source {
                _ if let Some(closed) = self.closed_port(host) => closed,
                Some(source) if source.id == host.id => {
                    format!("{} serves {name} itself, so its connections do not leave it", self.name(host))
                }
                _ => format!("{} serves {name} for this source", self.name(host)),
            });
        }
        match source.filter(|_| hosts.is_empty()) {
            Some(source) if !self.network.has_access(source, name) => {
                notes.push(format!(
                    "{} has no access to {name}, so it gets neither its name nor its route",
                    self.name(source)
                ));
            }
            Some(source) if self.network.host_for(source, name).is_some() => {
                notes
                    .push("disable-ipv4 in nodeAttrs prevents IPv4 traffic between the source and its host".to_owned());
            }
            _ => {}
        }
        notes
    }

    fn source_note(&self, senders: &[&Client], receivers: &[&Client]) -> Option<String> {
        let from = self.packet.from;
        let mut used = senders.iter().filter(|sender| receivers.iter().any(|it| self.leads(it, sender, from)));
        match (used.next(), senders.is_empty()) {
            (Some(router), _) => Some(format!("packets from {from} enter the tailnet at {}", self.name(router))),
            (None, true) => Some(format!("{from} is not a node and is not behind a subnet router")),
            (None, false) => self.target.map(|node| format!("{} has no route back to {from}", node.given_name)),
        }
    }

    fn target_notes(&self, senders: &[&Client], receivers: &[&Client]) -> Vec<String> {
        let to = self.packet.to;
        let mut notes = Vec::new();
        for router in receivers {
            let apps = self.apps(senders, router).join(", ");
            notes.push(match self.subnet_at(senders, router) {
                Some(route) if apps.is_empty() => format!("{} serves {route}", self.name(router)),
                Some(route) => format!("{} serves {route} as a connector of {apps}", self.name(router)),
                None => format!("the source has to select {} as its exit node", self.name(router)),
            });
            notes.extend(self.state.node(NodeId(router.id)).and_then(|node| condition(self.state, node)));
        }
        if !receivers.is_empty() {
            return notes;
        }
        let serving = self.state.primaries().iter().filter(|(route, _)| route.contains(&to));
        let serving = serving.max_by_key(|(route, _)| route.prefix_len());
        let has_route = self.receivers().iter().any(|router| senders.iter().any(|it| self.leads(it, router, to)));
        notes.push(match serving.and_then(|(route, id)| Some((route, &self.state.node(*id)?.given_name))) {
            Some((route, name)) if has_route => format!("{name} serves {route}"),
            Some((route, name)) => format!("{name} serves {route}, but the source does not receive that route"),
            None => format!("no node serves a route to {to}"),
        });
        notes.extend(self.state.nodes().values().filter(|_| serving.is_none()).find_map(|node| {
            let mut waiting = node.hostinfo.routable_ips.difference(&node.approved_routes);
            let route = waiting.find(|route| !is_exit_route(route) && route.contains(&to))?;
            Some(format!("{} advertises {route}, which is not approved", node.given_name))
        }));
        if INTERNET.contains(to) && !has_route {
            let has_apps = self.state.policy_in_force().is_some_and(|policy| !policy.connector_apps().is_empty());
            let also = if has_apps { " and to the routes of app connectors" } else { "" };
            notes.push(format!(
                "no exit node is available to the source; autogroup:internet applies only to exit nodes{also}"
            ));
        }
        notes
    }
}
