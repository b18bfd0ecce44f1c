use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ids::{NodeId, ServiceId},
    time::Timestamp,
};
use crate::service_ports;

/// A name and addresses that belong to no node, served by one of several hosts (`tailcfg.VIPService`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredService")]
pub struct Service {
    pub id: ServiceId,
    /// `svc:` and a DNS label that no node has.
    pub name: String,
    /// What clients show instead of the name; may be empty.
    pub display_name: String,
    /// Absent if the tailnet has no prefix of that family.
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
    /// What a host must serve (`tailcfg.ProtoPortRange`), or `do-not-validate`. Ports and tags keep their order:
    /// the Kubernetes operator writes again if they come back in another one.
    pub ports: Vec<String>,
    pub tags: Vec<String>,
    pub comment: String,
    /// Stored for API clients, unchanged.
    pub annotations: BTreeMap<String, String>,
    /// The hosts that an administrator has approved. The policy may approve more.
    pub approved_hosts: BTreeSet<NodeId>,
    pub created_at: Timestamp,
}

impl Service {
    /// What stands before the label in a name.
    pub const PREFIX: &str = "svc:";

    /// As the only port: hosts are not compared with a list of ports.
    pub const ANY_HOST: &str = "do-not-validate";

    /// The DNS label.
    pub fn label(&self) -> &str {
        self.name.strip_prefix(Service::PREFIX).unwrap_or(&self.name)
    }

    /// IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + use<> {
        self.ipv4.map(IpAddr::V4).into_iter().chain(self.ipv6.map(IpAddr::V6))
    }

    /// Whether an offer has the ports that a host needs.
    pub fn is_covered_by(&self, offer: &OfferedService) -> bool {
        service_ports::covers(&offer.ports, &self.ports)
    }

    /// The definition that leaves the service as it is.
    pub fn spec(&self) -> ServiceSpec {
        let Service { name, display_name, ipv4, ipv6, ports, tags, comment, annotations, .. } = self.clone();
        ServiceSpec { name, display_name, ipv4, ipv6, ports, tags, comment, annotations }
    }
}

/// The fields of a [`Service`] that its definition sets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceSpec {
    pub name: String,
    pub display_name: String,
    /// `None`: an existing service keeps its address, and a new one gets a free one.
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
    pub ports: Vec<String>,
    pub tags: Vec<String>,
    pub comment: String,
    pub annotations: BTreeMap<String, String>,
}

/// The node or service that has an address of the tailnet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressOwner {
    Node(NodeId),
    Service(ServiceId),
}

/// A service as a node reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredOfferedService")]
pub struct OfferedService {
    /// The ports that the node serves, such as `tcp:443`. Empty if it has no serve configuration for the service.
    pub ports: Vec<String>,
    /// Whether the node advertises the service. It is false after `tailscale serve drain`.
    pub active: bool,
}

/// The services that a node offers to host, whether or not they are defined or approved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredOfferedServices")]
pub struct OfferedServices {
    /// The `ServicesHash` that the client sent with the list.
    pub hash: String,
    /// The offers, by service name.
    pub services: BTreeMap<String, OfferedService>,
    /// The number of offers that were left out because they exceed a limit or have an unusable name.
    pub omitted: u32,
}

impl OfferedServices {
    /// The most services of one node. A ProxyGroup of the Kubernetes operator hosts one for each Ingress.
    pub const SERVICES_MAX: usize = 1_024;
    /// The most port ranges of one node, in all its services.
    pub const PORTS_MAX: usize = 8_192;
    /// A SHA-256 has 64 digits. A longer hash is cut, so compare with [`OfferedServices::is_for`].
    const HASH_BYTES_MAX: usize = 128;
    /// `svc:` and a DNS label; a port range is shorter.
    const TEXT_BYTES_MAX: usize = 67;

    pub fn is_empty(&self) -> bool {
        *self == OfferedServices::default()
    }

    /// Whether this is the list for a `Hostinfo.ServicesHash`.
    pub fn is_for(&self, hash: &str) -> bool {
        self.hash == hash[..hash.floor_char_boundary(Self::HASH_BYTES_MAX)]
    }

    /// The offers with a valid name and valid ports. Others can never be served, and must not get into the commands that
    /// operators are advised to run. Earlier releases have stored such offers.
    pub fn valid(&self) -> impl Iterator<Item = (&String, &OfferedService)> {
        let is_valid = |name, offer: &OfferedService| {
            policy::check_service_name(name).is_ok() && service_ports::check(&offer.ports).is_ok()
        };
        self.services.iter().filter(move |(name, offer)| is_valid(name.as_str(), offer))
    }

    /// The offers that fit the limits, with the others counted in `omitted`.
    pub fn bounded(mut self) -> OfferedServices {
        self.hash.truncate(self.hash.floor_char_boundary(Self::HASH_BYTES_MAX));
        let is_plain = |text: &String| text.len() <= Self::TEXT_BYTES_MAX && text.bytes().all(|b| b.is_ascii_graphic());
        let (mut services, mut ports) = (0, 0);
        self.services.retain(|name, offer| {
            let fits = services < Self::SERVICES_MAX
                && ports + offer.ports.len() <= Self::PORTS_MAX
                && name.starts_with(Service::PREFIX)
                && is_plain(name)
                && offer.ports.iter().all(is_plain);
            match fits {
                true => (services, ports) = (services + 1, ports + offer.ports.len()),
                false => self.omitted = self.omitted.saturating_add(1),
            }
            fits
        });
        self
    }
}

/// Who has approved a node as a host of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HostApproval {
    NotApproved,
    /// `autoApprovers.services` in the policy.
    Auto,
    /// An administrator.
    Manual,
}

/// Whether a node serves a service, or the first reason why it does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HostStatus {
    /// Clients are routed to it.
    Serving,
    /// It is ready, and gets clients when other hosts stop or the service is rebalanced.
    Standby,
    /// Neither an administrator nor the policy has approved it.
    NotApproved,
    /// Only tagged nodes can host a service.
    NotTagged,
    /// It is approved, but does not offer the service.
    NotOffered,
    /// It does not advertise the service at the moment.
    Drained,
    /// It does not serve all ports of the service.
    Misconfigured,
    /// It is not connected.
    Offline,
    /// It fails its probes, and gets clients only while no other host responds.
    Unresponsive,
    /// Its node key has expired.
    Expired,
    /// The node itself is awaiting approval.
    Excluded,
    /// No trusted key of tailnet lock has signed the node.
    LockedOut,
}

/// A node that offers a service or is approved for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceHost {
    pub node: NodeId,
    pub approval: HostApproval,
    pub status: HostStatus,
    /// Whether it offers the service with all its ports.
    pub configured: bool,
    /// The ports that it offers.
    pub ports: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offers_beyond_the_limits_are_counted() {
        let offer = |ports: usize| OfferedService { ports: vec!["tcp:80".into(); ports], active: true };
        let mut services: BTreeMap<_, _> = (0..1_030).map(|n| (format!("svc:s{n}"), offer(1))).collect();
        services.insert("svc:a-wide".into(), offer(OfferedServices::PORTS_MAX + 1));
        services.insert("no-prefix".into(), offer(1));
        services.insert("svc:a\nb".into(), offer(1));
        let hash = "ä".repeat(100);
        let offered = OfferedServices { hash: hash.clone(), services, omitted: 0 }.bounded();
        assert_eq!((offered.services.len(), offered.omitted), (OfferedServices::SERVICES_MAX, 9));
        assert!(offered.is_for(&hash) && !offered.is_for(""));
        assert_eq!(offered.clone().bounded(), offered);
    }
}
