//! For random tailnets and pairs of policies, `impact` lists exactly what clients do differently, and `why` says what
//! they do.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use api::policy::{Access, AccessChange, AccessKind, AddressFamily, Place, PlaceKind, PolicyImpact};
use ipnet::IpNet;
use state_machine::{Command, Node, NodeId, State};
use test_support::check_seeds;

use super::{
    super::{impact, network::Network, why},
    clients::{Clients, Path, is_tailnet, nets, span},
    generator::{Generator, LOCAL_USERS, OUTSIDE, SERVICES},
    tailnet::Tailnet,
};

const SEEDS: u64 = 80;
/// Questions to `why` per seed.
const QUESTIONS: usize = 24;

/// What the generator must reach.
const CASES: [&str; 31] = [
    "a change at a node",
    "a change in a subnet",
    "a change in a part of a subnet",
    "a change in the internet",
    "a change of private IPv6 addresses behind an exit node",
    "a change only behind routers",
    "a change for one family",
    "a change of ICMP alone",
    "a change for sources in a subnet",
    "a change for sources in the internet",
    "a change on standby",
    "a change of logins",
    "a change of capabilities",
    "a change of attributes",
    "a change of peers or routes alone",
    "an approved route",
    "an edit without effect",
    "a first policy",
    "nodes without access",
    "delivery by a router that is not the primary",
    "a longer route of another router",
    "why: allowed through a router",
    "why: a matching rule without a route",
    "why: a rule that fails only by posture",
    "a change at a service",
    "a change at a service without a host",
    "a change of hosts",
    "a change of apps",
    "why: allowed at a service",
    "why: a port that the host does not offer",
    "why: allowed at a domain",
];

#[test]
fn impact_why_and_the_maps_agree() {
    let mut reached: BTreeMap<&str, u64> = CASES.iter().map(|case| (*case, 0)).collect();
    check_seeds(SEEDS, |seed| {
        let mut generator = Generator::new(seed);
        let mut case = Case::new(seed, &mut generator);
        case.check_traffic();
        case.check_capabilities_and_logins();
        case.check_maps();
        case.check_failover(&mut generator);
        case.check_why(&mut generator);
        case.check_services();
        case.check_why_of_services(&mut generator);
        case.check_why_of_domains();
        case.reached.iter().for_each(|case| *reached.get_mut(case).unwrap() += 1);
        reached.values().all(|seeds| *seeds > 0)
    });
    println!("{reached:#?}");
    assert!(reached.values().all(|seeds| *seeds > 0), "{reached:#?}");
}

/// Arrays of two hold what belongs to the old and to the new policy.
pub struct Case {
    seed: u64,
    pub tailnets: [Tailnet; 2],
    pub clients: [Clients; 2],
    pub impact: PolicyImpact,
    pub paths: Vec<Path>,
    reached: BTreeSet<&'static str>,
}

impl Case {
    pub fn new(seed: u64, generator: &mut Generator) -> Case {
        let (mut old, first) = (generator.tailnet(), generator.policy());
        if !generator.one_in(10) {
            old.set_policy(&first);
        }
        let second = if generator.one_in(4) { generator.policy() } else { generator.edited(&first) };
        let mut new = old.clone();
        new.set_policy(&second);
        let impact = impact::of(&old.state, &second.to_string()).unwrap();
        let reached = [
            ("a first policy", old.state.policy().is_none()),
            ("an edit without effect", first != second && impact.changes.is_empty()),
            ("nodes without access", impact.omitted.count > 0),
        ];
        Case {
            seed,
            clients: [Clients::of(&old.state), Clients::of(&new.state)],
            paths: paths(&new.state),
            tailnets: [old, new],
            impact,
            reached: reached.into_iter().filter(|(_, is)| *is).map(|(case, _)| case).collect(),
        }
    }

    pub fn reach(&mut self, case: &'static str, is: bool) {
        self.reached.extend(is.then_some(case));
    }

    pub fn node(&self, id: u64) -> &Node {
        self.tailnets[1].state.node(NodeId(id)).unwrap()
    }

    /// All that is needed to understand a failure.
    pub fn story(&self) -> String {
        let state = &self.tailnets[1].state;
        let mut lines = vec![format!("seed {}", self.seed)];
        lines.extend(self.tailnets.iter().map(|it| it.state.policy().map_or("no policy", |it| &*it.text).to_owned()));
        lines.extend(state.nodes().values().map(|it| {
            let routes = (&it.hostinfo.routable_ips, &it.approved_routes);
            let (online, excluded) = (state.is_online(it.id), it.is_excluded() || state.is_expired(it.id));
            format!("{} {:?} {:?} {routes:?} online={online} excluded={excluded}", it.given_name, it.user, it.tags)
        }));
        lines.extend(state.nodes().values().map(|it| {
            format!("{} {} {:?} {:?}", it.given_name, it.hostinfo.raw, it.offered.services, it.attributes.keys())
        }));
        lines.push(format!("primaries {:?}, hosts {:?}", state.primaries(), state.hosts().keys().collect::<Vec<_>>()));
        lines.extend(self.impact.changes.iter().map(|it| {
            format!("{} {:?} → {:?} +{:?} -{:?}", it.from, it.sources.names, it.destinations.names, it.gains, it.loses)
        }));
        lines.join("\n")
    }

    fn between(&self, sender: u64, receiver: u64) -> impl Iterator<Item = &AccessChange> {
        let (sender, receiver) = (&self.node(sender).given_name, &self.node(receiver).given_name);
        let changes = self.impact.changes.iter();
        changes.filter(move |it| it.sources.names.contains(sender) && it.destinations.names.contains(receiver))
    }

    /// What is listed as lost and as gained for the source of a path at its receiver.
    fn listed(&self, path: Path, kind: AccessKind) -> [Vec<Access>; 2] {
        let changes: Vec<_> = self.between(path.sender, path.receiver).filter(|it| has(&it.from, path.from)).collect();
        let sides = [0, 1].map(|side| changes.iter().flat_map(move |it| [&it.lost, &it.gained][side]));
        sides.map(|listed| listed.filter(|access| access.kind == kind).cloned().collect())
    }

    fn check_traffic(&mut self) {
        let (mut at_nodes, mut behind_routers) = (false, false);
        for path in self.paths.clone() {
            let listed = self.listed(path, AccessKind::Traffic);
            for (service, delivered) in deliveries(&self.clients, path) {
                for side in [0, 1] {
                    let changes = delivered[side] && !delivered[1 - side];
                    let now = || listed[side].iter().filter(|access| !access.standby);
                    let named = now().find(|access| names(access, path.to, service));
                    let is_right = match changes {
                        true => now().any(|access| implies(access, path.to, service)),
                        false => named.is_none(),
                    };
                    assert!(is_right, "{path:?} {service:?} is delivered: {delivered:?}\n{}", self.story());
                    let Some(Access { to, .. }) = named else { continue };
                    let routes: Vec<String> =
                        self.node(path.receiver).enabled_routes().map(|it| it.to_string()).collect();
                    let is_part = to.kind == PlaceKind::Subnet && to.addresses.iter().any(|it| !routes.contains(it));
                    self.reach("a change in a part of a subnet", is_part);
                    self.reach("a change at a node", to.kind == PlaceKind::Node);
                    self.reach("a change in a subnet", to.kind == PlaceKind::Subnet);
                    self.reach("a change in the internet", to.kind == PlaceKind::Internet);
                    let is_private = to.kind == PlaceKind::PrivateIpv6;
                    self.reach("a change of private IPv6 addresses behind an exit node", is_private);
                    self.reach("a change for one family", to.family.is_some());
                    self.reach("a change of ICMP alone", service.0 == 1);
                    self.reach("a change for sources in a subnet", kind_of(path.from) == PlaceKind::Subnet);
                    self.reach("a change for sources in the internet", kind_of(path.from) == PlaceKind::Internet);
                    at_nodes |= is_tailnet(path.to) && is_tailnet(path.from);
                    behind_routers |= !is_tailnet(path.to) && is_tailnet(path.from);
                }
            }
        }
        self.reach("a change only behind routers", behind_routers && !at_nodes);
    }

    fn check_capabilities_and_logins(&mut self) {
        for path in self.paths.clone() {
            let granted = self.clients.each_ref().map(|clients| clients.capabilities(path));
            for (side, listed) in self.listed(path, AccessKind::App).into_iter().enumerate() {
                let listed = listed.into_iter().filter(|access| !access.standby && has(&access.to, path.to));
                let listed: BTreeSet<_> = listed.map(|access| (access.name, access.value)).collect();
                assert_eq!(listed, &granted[side] - &granted[1 - side], "{path:?}\n{}", self.story());
                self.reach("a change of capabilities", !listed.is_empty());
            }
        }
        let mut pairs: BTreeMap<(u64, u64), Vec<Path>> = BTreeMap::new();
        for path in self.paths.iter().filter(|path| is_tailnet(path.from) && is_tailnet(path.to)) {
            pairs.entry((path.sender, path.receiver)).or_default().push(*path);
        }
        for paths in pairs.values() {
            let listed = self.listed(paths[0], AccessKind::Ssh);
            for user in LOCAL_USERS {
                let logins = self.clients.each_ref().map(|it| paths.iter().find_map(|path| it.login(*path, user)));
                let is_anybody =
                    |it: &Access| it.name == "*" && user != "root" && !it.except.iter().any(|it| it == user);
                for side in [0, 1] {
                    let listed = listed[side].iter().filter(|access| access.name == user || is_anybody(access));
                    let checks: Vec<bool> = listed.map(|access| access.check).collect();
                    let changed = logins[side].iter().filter(|_| logins[0] != logins[1]);
                    let expected: Vec<bool> = changed.map(|login| login[0]["accept"] != true).collect();
                    assert_eq!(checks, expected, "{:?} as {user}: {logins:?}\n{}", paths[0], self.story());
                    self.reach("a change of logins", !checks.is_empty());
                }
            }
        }
    }

    /// Peers, routes and attributes.
    fn check_maps(&mut self) {
        let state = self.tailnets[1].state.clone();
        let live = || state.nodes().values().filter(|node| !node.is_excluded() && !state.is_expired(node.id));
        assert_eq!(self.impact.omitted.count, state.nodes().len() - live().count());
        for node in live() {
            let clients = self.clients.each_ref().map(|clients| &clients.0[&node.id.0]);
            let own = self.impact.changes.iter().filter(|change| change.sources.names.contains(&node.given_name));
            let kinds: BTreeSet<_> = own.flat_map(|it| it.gained.iter().chain(&it.lost)).map(|it| it.kind).collect();
            let entries = |path: &str| {
                clients
                    .map(|client| client.map.pointer(path).and_then(|it| it.as_object()).cloned().unwrap_or_default())
            };
            let [old, new] = entries("/Node/CapMap/service-host/0");
            let hosting = !old.keys().eq(new.keys());
            assert_eq!(kinds.contains(&AccessKind::Hosting), hosting, "{}\n{}", node.id, self.story());
            let resolves = clients.map(|client| !client.map["DNSConfig"]["Routes"]["example.com"].is_null());
            let is_listed = kinds.contains(&AccessKind::Connector) || kinds.contains(&AccessKind::Attribute);
            assert!(resolves[0] == resolves[1] || is_listed, "{}\n{}", node.id, self.story());
            let mut capabilities = entries("/Node/CapMap");
            capabilities.iter_mut().for_each(|all| all.retain(|name, _| !name.starts_with("service")));
            let attributes = capabilities[0] != capabilities[1];
            assert_eq!(kinds.contains(&AccessKind::Attribute), attributes, "{}\n{}", node.id, self.story());
            let approved = clients.map(|client| routes(&nets(&client.map["Node"]["AllowedIPs"])));
            let approves = approved[0] != approved[1];
            assert_eq!(kinds.contains(&AccessKind::Approval), approves, "{}\n{}", node.id, self.story());
            let mut is_alone = false;
            for peer in live().filter(|peer| peer.id != node.id) {
                let seen = clients.map(|client| client.peers.get(&peer.id.0).map(|nets| routes(nets)));
                let (forth, back) = (|| self.between(node.id.0, peer.id.0), || self.between(peer.id.0, node.id.0));
                let mut listed = forth().flat_map(|change| change.gained.iter().chain(&change.lost));
                let is_named = listed.any(|access| matches!(access.kind, AccessKind::Route | AccessKind::Peer));
                let is_listed = forth().chain(back()).next().is_some()
                    || self.changes_at_service_of(node, peer)
                    || self.changes_at_service_of(peer, node);
                let is_right = if seen[0] == seen[1] { !is_named } else { is_listed };
                assert!(is_right, "{} sees {} with {seen:?}\n{}", node.id, peer.id, self.story());
                is_alone |= is_named;
            }
            self.reach("a change of peers or routes alone", is_alone);
            self.reach("a change of attributes", attributes);
            self.reach("an approved route", approves);
            self.reach("a change of hosts", hosting);
            self.reach("a change of apps", kinds.contains(&AccessKind::Connector));
        }
    }

    fn changes_at_service_of(&self, viewer: &Node, host: &Node) -> bool {
        let changes = self.impact.changes.iter().filter(|change| change.sources.names.contains(&viewer.given_name));
        changes.flat_map(|change| &change.destinations.names).any(|name| host.offered.services.contains_key(name))
    }

    /// With all other routers gone, what was listed as standby takes effect, and nothing that was not listed.
    fn check_failover(&mut self, generator: &mut Generator) {
        let nodes = self.tailnets[1].state.nodes().values();
        let routers: Vec<NodeId> = nodes.filter(|it| !it.hostinfo.routable_ips.is_empty()).map(|it| it.id).collect();
        if routers.is_empty() {
            return;
        }
        let last = generator.one(&routers);
        let clients = self.tailnets.clone().map(|mut tailnet| {
            for node in routers.iter().filter(|router| **router != last) {
                tailnet.must(Command::DeleteNode { node: *node });
            }
            tailnet.connect(last);
            Clients::of(&tailnet.state)
        });
        let paths = self.paths.clone().into_iter();
        for path in paths.filter(|path| path.receiver == last.0 && !routers.contains(&NodeId(path.sender))) {
            let listed = self.listed(path, AccessKind::Traffic);
            for (service, delivered) in deliveries(&clients, path) {
                for side in [0, 1] {
                    let is_standby = listed[side].iter().any(|it| it.standby && names(it, path.to, service));
                    let is_right = match delivered[side] && !delivered[1 - side] {
                        true => listed[side].iter().any(|access| implies(access, path.to, service)),
                        false => !is_standby,
                    };
                    assert!(is_right, "after a failover {path:?} {service:?}: {delivered:?}\n{}", self.story());
                    self.reach("a change on standby", is_standby);
                }
            }
        }
    }

    fn check_why(&mut self, generator: &mut Generator) {
        let state = self.tailnets[1].state.clone();
        let network = Network::of(&state);
        // Most paths lead nowhere, so every other question is about one that does.
        let connected: Vec<Path> = self.paths.iter().copied().filter(|path| self.clients[1].connect(*path)).collect();
        for number in 0..QUESTIONS {
            let asked = generator.one(if number % 2 == 0 || connected.is_empty() { &self.paths } else { &connected });
            let (Path { from, to, .. }, service) = (asked, generator.one(&SERVICES));
            let same = self.paths.iter().filter(|path| (path.from, path.to) == (from, to));
            let receivers = same.filter(|path| self.clients[1].deliver(**path)(service)).map(|path| path.receiver);
            let receivers: BTreeSet<u64> = receivers.collect();
            let target = if service.1 == 0 { to.to_string() } else { format!("[{to}]:{}", service.1) };
            let answer =
                why::answer(&state, &network, &from.to_string(), &target, Some(&service.0.to_string())).unwrap();
            let routers = receivers.iter().filter(|_| !is_tailnet(to)).map(|id| self.node(*id).given_name.clone());
            let expected = (!receivers.is_empty(), routers.collect::<Vec<_>>());
            assert_eq!((answer.allowed, answer.through.clone()), expected, "{service:?} {answer:?}\n{}", self.story());
            let is_consistent = answer.rules.iter().all(|rule| rule.misses.is_empty() == answer.allowed);
            assert!(is_consistent && !(answer.allowed && answer.rules.is_empty()), "{answer:?}\n{}", self.story());
            self.reach("why: allowed through a router", !answer.through.is_empty());
            let by_posture = answer.rules.iter().find(|rule| rule.misses == ["posture"]);
            assert!(by_posture.is_none_or(|rule| !rule.postures.is_empty()), "{answer:?}");
            self.reach("why: a rule that fails only by posture", by_posture.is_some());
            let is_live = |id| network.clients.contains_key(&id);
            let lacks_route = answer.rules.iter().any(|rule| rule.misses == ["route"]);
            self.reach("why: a matching rule without a route", lacks_route && is_live(asked.sender) && !is_tailnet(to));
        }
        for path in connected.into_iter().filter(|path| kind_of(path.to) == PlaceKind::Subnet) {
            let peers = &self.clients[1].0[&path.sender].peers;
            let leading =
                |nets: &[IpNet]| routes(nets).into_iter().filter(|it| it.prefix_len() > 0 && it.contains(&path.to));
            let is_steered =
                leading(&peers[&path.receiver]).any(|it| state.primaries().get(&it) != Some(&NodeId(path.receiver)));
            let is_longer = peers.values().filter(|nets| leading(nets).next().is_some()).count() > 1;
            self.reach("delivery by a router that is not the primary", is_steered);
            self.reach("a longer route of another router", is_longer);
        }
    }
}

/// From each node, and each outside address that it may send from, to each other node and to all outside addresses.
pub fn paths(state: &State) -> Vec<Path> {
    let outside = OUTSIDE.map(|address| address.parse::<IpAddr>().unwrap());
    let own = |node: &Node| node.ipv4.map(IpAddr::V4).into_iter().chain(node.ipv6.map(IpAddr::V6));
    let mut paths = Vec::new();
    for sender in state.nodes().values() {
        let is_behind = |address: &IpAddr| {
            let is_public = kind_of(*address) == PlaceKind::Internet;
            sender.enabled_routes().any(|route| route.contains(address) && (route.prefix_len() > 0 || is_public))
        };
        for from in own(sender).chain(outside.into_iter().filter(is_behind)) {
            for receiver in state.nodes().values().filter(|receiver| receiver.id != sender.id) {
                let is_router = !receiver.hostinfo.routable_ips.is_empty();
                let targets = own(receiver).chain(outside.into_iter().filter(|_| is_router));
                let targets = targets.filter(|to| to.is_ipv4() == from.is_ipv4());
                paths.extend(targets.map(|to| Path { sender: sender.id.0, from, receiver: receiver.id.0, to }));
            }
        }
    }
    paths
}

/// Each service, and whether it arrives under each policy.
fn deliveries([old, new]: &[Clients; 2], path: Path) -> [((u8, u16), [bool; 2]); SERVICES.len()] {
    let (old, new) = (old.deliver(path), new.deliver(path));
    SERVICES.map(|service| (service, [old(service), new(service)]))
}

fn routes(allowed: &[IpNet]) -> Vec<IpNet> {
    allowed.iter().copied().filter(|net| !is_tailnet(net.addr())).collect()
}

/// For the addresses that the generator uses.
fn kind_of(address: IpAddr) -> PlaceKind {
    match address {
        _ if is_tailnet(address) => PlaceKind::Node,
        IpAddr::V4(address) if address.is_private() => PlaceKind::Subnet,
        IpAddr::V6(address) if address.is_unique_local() => PlaceKind::PrivateIpv6,
        _ => PlaceKind::Internet,
    }
}

/// Reads a place as its documentation says.
pub fn has(place: &Place, address: IpAddr) -> bool {
    let is_in = |words: &[String]| words.iter().any(|word| span(word).contains(&address));
    let family = if address.is_ipv4() { AddressFamily::Ipv4 } else { AddressFamily::Ipv6 };
    match place.addresses.is_empty() {
        true => place.kind == kind_of(address) && place.family.is_none_or(|it| it == family) && !is_in(&place.except),
        false => is_in(&place.addresses),
    }
}

fn has_service(access: &Access, (protocol, port): (u8, u16)) -> bool {
    let has_port = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        word == "*" || (first.parse::<u16>().unwrap()..=last.parse().unwrap()).contains(&port)
    };
    access.protocols.contains(&policy::protocol_name(protocol)) && access.ports.split(',').any(has_port)
}

pub fn names(access: &Access, to: IpAddr, service: (u8, u16)) -> bool {
    has(&access.to, to) && has_service(access, service)
}

/// Also what is not listed beside it: ICMP, and private IPv6 addresses beside the internet.
pub fn implies(access: &Access, to: IpAddr, service: (u8, u16)) -> bool {
    let is_internet = access.to.kind == PlaceKind::Internet && access.to.addresses.is_empty();
    (has(&access.to, to) || (is_internet && kind_of(to) == PlaceKind::PrivateIpv6))
        && (service.0 == 1 || has_service(access, service))
}
