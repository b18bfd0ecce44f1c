//! Follows one packet through the maps of its two ends and the filter of the receiver.

use std::net::IpAddr;

use policy::{RuleExplanation, is_exit_route};
use state_machine::{Node, NodeId, State};

use super::{
    inbound::{FilterReader, TCP, UDP},
    network::{Client, INTERNET, Network},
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

/// What becomes of a packet.
pub(super) struct Delivery {
    pub packet: Packet,
    /// The rules that let it in; none if it does not arrive.
    pub rules: Vec<RuleExplanation>,
    /// The routers that deliver it, by name.
    pub through: Vec<String>,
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

impl Delivery {
    pub fn of(state: &State, network: &Network, packet: Packet) -> Delivery {
        let trace =
            Trace { state, network, packet, source: node_at(state, packet.from), target: node_at(state, packet.to) };
        let senders = trace.senders();
        let reached: Vec<&Client> = trace.receivers().into_iter().filter(|it| trace.gets_to(&senders, it)).collect();
        let mut reader = FilterReader::default();
        let (mut rules, mut accepting) = (Vec::new(), Vec::new());
        let protocols = packet.protocol.map_or(vec![TCP, UDP], |protocol| vec![protocol]);
        for receiver in &reached {
            for (rule, filter) in network.compiled.filter_by_rule(receiver.id) {
                let accepts = filter.iter().map(|rule| reader.rule(rule)).any(|rule| {
                    protocols.iter().any(|protocol| rule.accepts(packet.from, packet.to, *protocol, packet.port))
                });
                if accepts {
                    rules.push(rule);
                    accepting.push(*receiver);
                }
            }
        }
        rules.sort_by_key(|rule| rule.at);
        rules.dedup();
        accepting.dedup_by_key(|receiver| receiver.id);
        let routers = accepting.iter().filter(|_| trace.target.is_none());
        let through = routers.map(|router| trace.name(router).to_owned()).collect();
        let notes = trace.notes(&senders, if accepting.is_empty() { &reached } else { &accepting });
        Delivery { packet, rules, through, notes }
    }
}

struct Trace<'a> {
    state: &'a State,
    network: &'a Network,
    packet: Packet,
    /// The nodes that have the packet's addresses.
    source: Option<&'a Node>,
    target: Option<&'a Node>,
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

    /// The target, or the routers that it may be behind.
    fn receivers(&self) -> Vec<&'a Client> {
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
        self.is_loop() || senders.iter().any(|it| self.leads(it, receiver, to) && self.leads(receiver, it, from))
    }

    /// `receivers`: those that accept the packet, or else those that it gets to.
    fn notes(&self, senders: &[&Client], receivers: &[&Client]) -> Vec<String> {
        let Packet { from, to, .. } = self.packet;
        let mut notes = Vec::from_iter(self.source.into_iter().chain(self.target).filter_map(|it| self.condition(it)));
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

    /// What keeps a node from all connections.
    fn condition(&self, node: &Node) -> Option<String> {
        let name = &node.given_name;
        if node.suspended {
            Some(format!("the user of {name} is suspended, so other nodes do not see it"))
        } else if node.unapproved {
            Some(format!("{name} is awaiting approval, so other nodes do not see it"))
        } else if self.state.is_expired(node.id) {
            Some(format!("the key of {name} has expired, so other nodes do not see it"))
        } else {
            (!self.state.is_online(node.id)).then(|| format!("{name} is not connected"))
        }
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
        let subnet_at = |viewers: &[&Client], router: &Client| {
            let routes = viewers.iter().flat_map(|viewer| self.network.routes(viewer, router));
            routes.filter(|route| !is_exit_route(route) && route.contains(&to)).max_by_key(|route| route.prefix_len())
        };
        let mut notes = Vec::new();
        for router in receivers {
            notes.push(match subnet_at(senders, router) {
                Some(route) => format!("{} serves {route}", self.name(router)),
                None => format!("the source has to select {} as its exit node", self.name(router)),
            });
            notes.extend(self.state.node(NodeId(router.id)).and_then(|node| self.condition(node)));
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
        if INTERNET.contains(to) && !has_route {
            notes.push(
                "no exit node is available to the source; autogroup:internet applies only to exit nodes".to_owned(),
            );
        }
        notes
    }
}
