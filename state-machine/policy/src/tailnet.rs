//! The tailnet for which a policy is compiled: users and nodes.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::{Arc, LazyLock},
};

use imbl::OrdMap;
use ipnet::IpNet;

pub use crate::language::alias::UserRole;
use crate::{posture_attributes::PostureAttributes, ranges::Ranges, service::PolicyService};

/// Users, nodes, services and primary routes. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Tailnet {
    pub users: OrdMap<u64, Arc<PolicyUser>>,
    pub nodes: OrdMap<u64, Arc<PolicyNode>>,
    /// Route → its primary; exit routes have none.
    pub primaries: OrdMap<IpNet, u64>,
    /// Region and route → the healthy routers there, of which its clients use the first. Empty without regional routing.
    pub regional_routers: OrdMap<(u32, IpNet), Vec<u64>>,
    /// By name.
    pub services: OrdMap<String, Arc<PolicyService>>,
}

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyUser {
    pub id: u64,
    pub name: String,
    /// Empty when unknown.
    pub email: String,
    /// The identity at a login provider; empty for users made by hand.
    pub provider_id: String,
    /// The user's groups at the login provider.
    pub groups: BTreeSet<String>,
    pub role: UserRole,
    /// Its names that an older user has too, as [`name_key`] returns them. In a policy they mean that user.
    pub taken_names: BTreeSet<String>,
}

/// Two names or mail addresses of users are equal when this is.
pub fn name_key(name: &str) -> String {
    name.to_lowercase()
}

/// The names of a user, as [`name_key`] returns them.
///
/// A mail address is verified by the login provider. A name from the provider that only looks like one is not, and is
/// ignored. An administrator may use such a name for a user created by hand.
pub fn name_keys(name: &str, email: &str, provider_id: &str) -> BTreeSet<String> {
    let name = Some(name).filter(|name| provider_id.is_empty() || !name.contains('@'));
    [Some(email), Some(provider_id), name].into_iter().flatten().filter(|name| !name.is_empty()).map(name_key).collect()
}

impl PolicyUser {
    /// The names that mean the user in a policy, as [`name_key`] returns them.
    pub fn called(&self) -> impl Iterator<Item = String> {
        let names = name_keys(&self.name, &self.email, &self.provider_id);
        names.into_iter().filter(|name| !self.taken_names.contains(name))
    }

    /// Whether this name means the user.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        let name = name_key(name);
        self.called().any(|own| own == name)
    }

    /// The domain of the mail address.
    pub(crate) fn domain(&self) -> Option<&str> {
        self.email.split_once('@').map(|(_, domain)| domain)
    }
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyNode {
    pub id: u64,
    /// Absent for tagged nodes.
    pub user: Option<u64>,
    /// Sorted.
    pub tags: Vec<String>,
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
    /// Advertised and approved routes, exit routes included; sorted, without host bits.
    pub routes: Vec<IpNet>,
    pub online: bool,
    /// The names of the services that it offers and is approved for; sorted.
    pub hosts: Vec<String>,
    /// Whether it offers to be an app connector (`Hostinfo.AppConnector`).
    pub app_connector: bool,
    pub posture: PostureAttributes,
}

impl PolicyNode {
    /// The addresses in the tailnet, IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.ipv4.map(IpAddr::V4).into_iter().chain(self.ipv6.map(IpAddr::V6))
    }

    pub fn is_tagged(&self) -> bool {
        !self.tags.is_empty()
    }

    /// Whether it is an exit node.
    pub fn is_exit(&self) -> bool {
        self.routes.iter().any(is_exit_route)
    }
}

/// Whether the route is `0.0.0.0/0` or `::/0`.
pub fn is_exit_route(route: &IpNet) -> bool {
    route.prefix_len() == 0
}

/// Whether nodes can have the address.
pub(crate) fn is_tailnet(address: &IpAddr) -> bool {
    TAILNET_RANGES.contains(*address)
}

pub(crate) static TAILNET_RANGES: LazyLock<Ranges> = LazyLock::new(|| {
    Ranges::of(&["100.64.0.0/10", "fd7a:115c:a1e0::/48"].map(|net| net.parse::<IpNet>().expect("a prefix")))
});

impl Tailnet {
    /// Leaves each name to the oldest user who has it.
    pub fn resolve_shared_names(&mut self) {
        let mut seen = BTreeSet::new();
        for (id, user) in self.users.clone() {
            let mut taken_names = name_keys(&user.name, &user.email, &user.provider_id);
            taken_names.retain(|name| !seen.insert(name.clone()));
            self.users.insert(id, Arc::new(PolicyUser { taken_names, ..(*user).clone() }));
        }
    }

    /// The region that decides a client's routers: its own if that has any, otherwise 0. Most clients then share one.
    pub fn routing_region(&self, region: u32) -> u32 {
        let first = self.regional_routers.range((region, IpNet::default())..).next();
        first.map(|((found, _), _)| *found).filter(|found| *found == region).unwrap_or(0)
    }

    /// The routers that clients of a region use for a route, the best first.
    pub(crate) fn preferred_routers(&self, region: u32, route: &IpNet) -> impl Iterator<Item = u64> {
        self.regional_routers.get(&(region, *route)).into_iter().flatten().chain(self.primaries.get(route)).copied()
    }

    /// The node with this address.
    pub fn node_at(&self, address: IpAddr) -> Option<&Arc<PolicyNode>> {
        self.nodes.values().find(|node| node.addresses().any(|own| own == address))
    }

    /// The service with this address.
    pub fn service_at(&self, address: IpAddr) -> Option<&Arc<PolicyService>> {
        self.services.values().find(|service| service.addresses().any(|own| own == address))
    }

    /// The mail domain of the tailnet: that of the first user. `None` if no user has a mail address.
    pub fn domain(&self) -> Option<String> {
        self.users.values().find_map(|user| user.domain().map(str::to_ascii_lowercase))
    }
}
