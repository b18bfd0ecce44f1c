//! Where clients send packets, and from whom they accept them, under the policy in force.
//!
//! A packet arrives if the sender's map leads its destination to the receiver, the receiver's map leads its source to
//! the sender, and the receiver's packet filter (`inbound.rs`) accepts it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::LazyLock,
};

use ipnet::IpNet;
use policy::{CompiledPolicy, DISABLE_IPV4, Policy, PolicyNode, Ranges, is_exit_route};
use state_machine::{NodeId, State};

/// What exit nodes forward to (`ipnlocal/local.go`, `removeFromDefaultRoute`): public addresses without multicast.
pub(super) static INTERNET: LazyLock<Ranges> = LazyLock::new(|| policy::internet().without(&ranges(&["224.0.0.0/4"])));
/// What they forward to as well, if their filter allows it.
pub(super) static PRIVATE_IPV6: LazyLock<Ranges> =
    LazyLock::new(|| ranges(&["::/0"]).without(&ranges(&["2000::/3", "fe80::/10", "ff00::/8", "fd7a:115c:a1e0::/48"])));

fn ranges(prefixes: &[&str]) -> Ranges {
    Ranges::of(&prefixes.iter().map(|prefix| prefix.parse().expect("a prefix")).collect::<Vec<_>>())
}

/// The nodes that can exchange packets, and the policy that their maps are made from.
pub(super) struct Network {
    state: State,
    pub compiled: CompiledPolicy,
    /// Without nodes that are expired, suspended or not approved.
    pub clients: BTreeMap<u64, Client>,
}

/// A node.
#[derive(Default)]
pub(super) struct Client {
    pub id: u64,
    pub class: u32,
    /// [`policy::Tailnet::routing_region`].
    pub region: u32,
    pub ipv4: Option<IpAddr>,
    pub ipv6: Option<IpAddr>,
    pub hides_ipv4: bool,
    pub router: Option<Router>,
}

/// A subnet router or exit node.
pub(super) struct Router {
    /// Advertised and approved.
    pub routes: Vec<IpNet>,
    /// Approved or not: a client forwards to all that it advertises, if packets get to it by its exit route.
    pub subnets: Ranges,
    /// The sources for which it forwards packets into the tailnet.
    pub sources: Ranges,
    behind_exit: Ranges,
    /// Other routers whose longer prefixes take addresses from it.
    pub rivals: Vec<u64>,
}

/// Which of the two address families.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Families {
    pub ipv4: bool,
    pub ipv6: bool,
}

/// The addresses behind a router that another node's map leads to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Routed {
    /// Behind an exit node: once the other node selects it.
    pub now: Ranges,
    /// If it were the only router.
    pub at_most: Ranges,
}

/// A node in the map of another.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Peer {
    /// Which of its own addresses the map has.
    pub own: Families,
    pub routed: Routed,
}

impl Network {
    pub fn of(state: &State) -> Network {
        let compiled = compiled_in_force(state);
        let nodes = compiled.tailnet().nodes.values().filter(|node| !state.is_expired(NodeId(node.id)));
        let nodes: Vec<&PolicyNode> = nodes.map(|node| &**node).collect();
        let subnets = nodes.iter().flat_map(|node| node.routes.iter().map(|route| (*route, node.id)));
        let mut subnets: Vec<(IpNet, u64)> = subnets.filter(|(route, _)| !is_exit_route(route)).collect();
        subnets.sort_by_key(|(route, _)| route.network());
        let clients = nodes.iter().filter_map(|node| {
            let class = compiled.class_of(node.id)?;
            let client = Client {
                id: node.id,
                class,
                region: compiled.tailnet().routing_region(state.affinity(NodeId(node.id)).region),
                ipv4: node.ipv4.map(IpAddr::V4),
                ipv6: node.ipv6.map(IpAddr::V6),
                hides_ipv4: node.ipv6.is_some() && compiled.attributes_of_class(class).contains_key(DISABLE_IPV4),
                router: (!node.routes.is_empty()).then(|| Router::of(state, node, &subnets)),
            };
            Some((node.id, client))
        });
        let clients = clients.collect();
        Network { state: state.clone(), compiled, clients }
    }

    /// Whether each is in the map of the other.
    pub fn are_peers(&self, one: &Client, other: &Client) -> bool {
        one.id != other.id && self.compiled.class_sees(one.class, other.class)
    }

    /// The routes in the map of `viewer` that lead to `router`.
    pub fn routes(&self, viewer: &Client, router: &Client) -> Vec<IpNet> {
        match router.router.is_some() && self.are_peers(viewer, router) {
            true => self.compiled.routes_for_class(viewer.class, viewer.region, router.id),
            false => Vec::new(),
        }
    }

    /// What the map of `viewer` leads to `node`; `None` if they are not peers.
    pub fn peer(&self, viewer: &Client, node: &Client) -> Option<Peer> {
        self.are_peers(viewer, node).then(|| self.as_peer(viewer, node, true))
    }

    /// The same for nodes whose classes see each other.
    pub fn as_peer(&self, viewer: &Client, node: &Client, with_routes: bool) -> Peer {
        let router = node.router.as_ref().filter(|_| with_routes);
        Peer {
            own: node.families_at(viewer),
            routed: router.map(|it| self.routed(viewer, node, it)).unwrap_or_default(),
        }
    }

    /// Whether the map of `viewer` has a service.
    pub fn has_access(&self, viewer: &Client, service: &str) -> bool {
        self.compiled.services_of_class(viewer.class).binary_search_by(|it| it.name.as_str().cmp(service)).is_ok()
    }

    /// The host to which the map of `viewer` leads a service. A host that serves it has no route to another.
    pub fn host_for(&self, viewer: &Client, service: &str) -> Option<&Client> {
        let host = self.clients.get(&self.state.host_for(service, NodeId(viewer.id))?.0)?;
        (self.has_access(viewer, service) && self.are_peers(viewer, host)).then_some(host)
    }

    pub fn serving_hosts(&self, service: &str) -> BTreeSet<NodeId> {
        self.state.placements().get(service).map(|placement| placement.serving()).unwrap_or_default()
    }

    fn routed(&self, viewer: &Client, node: &Client, router: &Router) -> Routed {
        let permitted = self.compiled.permitted_routes(viewer.class, node.id);
        if permitted.is_empty() {
            return Routed::default();
        }
        let addresses = |route: &IpNet| match is_exit_route(route) {
            true => router.behind_exit.both(&Ranges::of(&[*route])),
            false => Ranges::of(&[*route]),
        };
        let rivals = router.rivals.iter().flat_map(|rival| self.routes(viewer, &self.clients[rival]));
        let rivals: Vec<IpNet> = rivals.collect();
        let unless_taken = |route: &IpNet| {
            let longer =
                rivals.iter().filter(|rival| rival.prefix_len() > route.prefix_len() && route.contains(*rival));
            addresses(route).without(&Ranges::of(&longer.copied().collect::<Vec<_>>()))
        };
        Routed {
            now: union(self.compiled.routes_for_class(viewer.class, viewer.region, node.id).iter().map(unless_taken)),
            at_most: union(permitted.iter().map(addresses)),
        }
    }
}

pub fn compiled_in_force(state: &State) -> CompiledPolicy {
    match (state.policy_in_force(), state.policy()) {
        (Some(policy), _) => CompiledPolicy::compile(policy, state.inventory()),
        // An invalid policy allows nothing.
        (None, Some(_)) => {
            let closed = Policy::parse("{\"acls\": []}").expect("a policy").policy;
            CompiledPolicy::compile(&closed, state.inventory())
        }
        (None, None) => CompiledPolicy::unset(state.inventory()),
    }
}

pub(super) fn union(sets: impl IntoIterator<Item = Ranges>) -> Ranges {
    Ranges::default().with(&sets.into_iter().collect::<Vec<_>>())
}

impl Client {
    /// Which of its addresses the map of `viewer` has.
    pub fn families_at(&self, viewer: &Client) -> Families {
        let only_ipv6 = self.ipv6.is_some() && (self.hides_ipv4 || viewer.hides_ipv4);
        Families { ipv4: self.ipv4.is_some() && !only_ipv6, ipv6: self.ipv6.is_some() }
    }

    /// All that decides its access at a peer, other than the rules that it matches. `None` if routes do too.
    pub fn traits_towards(&self, peer: &Client) -> Option<[bool; 3]> {
        (self.router.is_none() && peer.router.is_none()).then_some([
            self.ipv4.is_some(),
            self.ipv6.is_some(),
            self.hides_ipv4,
        ])
    }

    pub fn uses_ipv4(&self) -> bool {
        self.families_at(self).ipv4
    }

    /// Its addresses in the tailnet.
    pub fn addresses(&self) -> Ranges {
        Ranges::of(&self.ipv4.into_iter().chain(self.ipv6).map(IpNet::from).collect::<Vec<_>>())
    }
}

impl Router {
    /// `all`: the subnet routes of all routers, by their first address.
    fn of(state: &State, node: &PolicyNode, all: &[(IpNet, u64)]) -> Router {
        let advertised = state.node(NodeId(node.id)).into_iter().flat_map(|row| &row.hostinfo.routable_ips);
        let subnets = Ranges::of(&advertised.filter(|route| !is_exit_route(route)).copied().collect::<Vec<_>>());
        let (exits, approved): (Vec<IpNet>, Vec<IpNet>) = node.routes.iter().partition(|route| is_exit_route(route));
        let exits = Ranges::of(&exits);
        let behind_exit = union([INTERNET.clone(), PRIVATE_IPV6.clone(), subnets.clone()]).both(&exits);
        let mut rivals: Vec<u64> = Vec::new();
        for route in &approved {
            let later = &all[all.partition_point(|(other, _)| other.network() < route.network())..];
            let inside = later.iter().take_while(|(other, _)| other.network() <= route.broadcast());
            rivals.extend(inside.filter(|(other, _)| other.prefix_len() > route.prefix_len()).map(|(_, id)| id));
        }
        if node.is_exit() {
            let overlapping = all.iter().filter(|(other, _)| !Ranges::of(&[*other]).both(&behind_exit).is_empty());
            rivals.extend(overlapping.map(|(_, id)| id));
        }
        rivals.retain(|rival| *rival != node.id);
        rivals.sort_unstable();
        rivals.dedup();
        let sources = union([Ranges::of(&approved), INTERNET.both(&exits)]);
        Router { routes: node.routes.clone(), subnets, sources, behind_exit, rivals }
    }
}

impl Families {
    pub fn has(self, address: IpAddr) -> bool {
        if address.is_ipv4() { self.ipv4 } else { self.ipv6 }
    }

    /// The addresses of these families.
    pub fn of(self, addresses: &Ranges) -> Ranges {
        addresses.of_families(self.ipv4, self.ipv6)
    }
}
