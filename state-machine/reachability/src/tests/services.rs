//! The part of the property test about destinations that are not nodes: services, and domains of app connectors.

use std::{collections::BTreeSet, net::IpAddr};

use api::policy::{Access, AccessKind};
use state_machine::{Command, Node, NodeId, Service};

use super::{
    super::{network::Network, why},
    agreement::{Case, has, implies, names},
    clients::{Clients, Path, list},
    generator::{Generator, SERVICES},
    tailnet::prefixes,
};

/// An address that only the connector under test has learned.
const LEARNED: &str = "9.9.9.9";

fn addresses(service: &Service) -> impl Iterator<Item = IpAddr> {
    service.ipv4.map(IpAddr::V4).into_iter().chain(service.ipv6.map(IpAddr::V6))
}

/// The node that gets such packets, whichever it is.
pub fn receiver(clients: &Clients, path: Path, traffic: (u8, u16)) -> Option<u64> {
    let mut others = clients.0.keys().copied().filter(|id| *id != path.sender);
    others.find(|receiver| clients.deliver(Path { receiver: *receiver, ..path })(traffic))
}

impl Case {
    /// From each source address to each address of each service. The receiver is left open.
    pub fn service_paths(&self) -> Vec<(String, Path)> {
        let sources: BTreeSet<(u64, IpAddr)> = self.paths.iter().map(|path| (path.sender, path.from)).collect();
        let mut paths = Vec::new();
        for service in self.tailnets[1].state.services().values() {
            for (to, (sender, from)) in addresses(service).flat_map(|to| sources.iter().map(move |it| (to, *it))) {
                let path = Path { sender, from, receiver: 0, to };
                paths.extend((from.is_ipv4() == to.is_ipv4()).then(|| (service.name.clone(), path)));
            }
        }
        paths
    }

    pub fn check_services(&mut self) {
        for (service, path) in self.service_paths() {
            let sender = &self.node(path.sender).given_name;
            let changes = self.impact.changes.iter().filter(|it| {
                it.sources.names.contains(sender)
                    && it.destinations.names.contains(&service)
                    && has(&it.from, path.from)
            });
            let changes: Vec<_> = changes.cloned().collect();
            let listed = [0, 1].map(|side| {
                let all = changes.iter().flat_map(|it| [&it.lost, &it.gained][side]);
                all.filter(|access| access.kind == AccessKind::Traffic).collect::<Vec<&Access>>()
            });
            for traffic in SERVICES {
                let delivered = self.clients.each_ref().map(|clients| receiver(clients, path, traffic).is_some());
                for side in [0, 1] {
                    let mut now = listed[side].iter().filter(|access| !access.standby);
                    let changes = delivered[side] && !delivered[1 - side];
                    let is_right = match changes {
                        true => now.any(|access| implies(access, path.to, traffic)),
                        false => !now.any(|access| names(access, path.to, traffic)),
                    };
                    assert!(is_right, "{service} {path:?} {traffic:?} is delivered: {delivered:?}\n{}", self.story());
                    self.reach("a change at a service", changes);
                    self.reach("a change at a service without a host", listed[side].iter().any(|it| it.standby));
                }
            }
        }
    }

    pub fn check_why_of_services(&mut self, generator: &mut Generator) {
        let state = self.tailnets[1].state.clone();
        let (network, paths) = (Network::of(&state), self.service_paths());
        for (service, Path { from, to, .. }) in paths.clone() {
            let serves = |id| state.placements().get(&service).is_some_and(|it| it.serving().contains(&NodeId(id)));
            let same: Vec<Path> = paths.iter().map(|it| it.1).filter(|it| (it.from, it.to) == (from, to)).collect();
            // A host delivers its own connections without a map.
            if same.iter().any(|path| serves(path.sender)) || generator.one_in(2) {
                continue;
            }
            let traffic = generator.one(&[(6, 443), (6, 443), (6, 22), (17, 53)]);
            let reached = same.iter().filter_map(|path| receiver(&self.clients[1], *path, traffic));
            let reached: Vec<&Node> = reached.collect::<BTreeSet<_>>().into_iter().map(|id| self.node(id)).collect();
            let listens = |host: &&&Node| host.offered.services[&service].ports == ["*"] || traffic == (6, 443);
            let hosts: Vec<String> = reached.iter().filter(listens).map(|host| host.given_name.clone()).collect();
            let is_closed = hosts.len() < reached.len();
            let (target, protocol) = (format!("[{to}]:{}", traffic.1), traffic.0.to_string());
            let answer = why::answer(&state, &network, &from.to_string(), &target, Some(&protocol)).unwrap();
            assert_eq!((answer.allowed, &answer.through), (!hosts.is_empty(), &hosts), "{answer:?}\n{}", self.story());
            assert_eq!(answer.destination.name, service);
            self.reach("why: allowed at a service", answer.allowed);
            self.reach("why: a port that the host does not offer", is_closed);
        }
    }

    /// The answer about a domain is what happens to an address once a connector has resolved it.
    pub fn check_why_of_domains(&mut self) {
        let state = self.tailnets[1].state.clone();
        if state.policy_in_force().is_none_or(|policy| policy.connector_apps().is_empty()) {
            return;
        }
        let connectors = state.nodes().values().filter(|node| node.hostinfo.is_app_connector());
        let after_learning = connectors.filter(|node| state.is_online(node.id)).map(|connector| {
            let (mut tailnet, route) = (self.tailnets[1].clone(), prefixes(&[&format!("{LEARNED}/32")]));
            tailnet.report(connector.id, None, |hostinfo| hostinfo.routable_ips.extend(&route));
            tailnet.must(Command::ApproveRoutes { node: connector.id, routes: &connector.approved_routes | &route });
            (connector, Clients::of(&tailnet.state))
        });
        let (after_learning, network): (Vec<_>, _) = (after_learning.collect(), Network::of(&state));
        for source in state.nodes().values().filter(|node| !state.is_expired(node.id)) {
            let resolvers = &self.clients[1].0[&source.id.0].map["DNSConfig"]["Routes"]["example.com"];
            let delivers = |(connector, clients): &&(&std::sync::Arc<Node>, Clients)| {
                let url = format!("http://{}:", connector.ipv4.unwrap());
                let (from, to) = (source.ipv4.unwrap().into(), LEARNED.parse().unwrap());
                list(resolvers).any(|resolver| resolver["Addr"].as_str().unwrap().starts_with(&url))
                    && clients.deliver(Path { sender: source.id.0, from, receiver: connector.id.0, to })((6, 443))
            };
            let expected: Vec<String> =
                after_learning.iter().filter(delivers).map(|it| it.0.given_name.clone()).collect();
            let answer = why::answer(&state, &network, &source.given_name, "www.example.com:443", Some("tcp")).unwrap();
            let story = self.story();
            assert_eq!((answer.allowed, &answer.through), (!expected.is_empty(), &expected), "{answer:?}\n{story}");
            self.reach("why: allowed at a domain", answer.allowed);
        }
    }
}
