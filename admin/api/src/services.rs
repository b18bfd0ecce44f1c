//! Services, as `/api/v1/service` shows them and as `/api/v2` defines them.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{HostApproval, HostStatus, Timestamp};

use crate::types::{Id, Moment};

/// A service and its hosts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceDetails {
    /// The name, such as `svc:web`.
    pub name: String,
    /// A name for people, which clients show.
    pub display_name: String,
    /// Empty if there is no base domain.
    pub dns_name: String,
    pub addresses: Vec<String>,
    pub ports: Vec<String>,
    pub tags: Vec<String>,
    pub comment: String,
    /// Data of other programs, such as the Kubernetes operator.
    pub annotations: BTreeMap<String, String>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    /// The nodes that offer the service or were approved manually.
    pub hosts: Vec<ServiceHostDetails>,
}

/// A node that offers a service, or was approved for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceHostDetails {
    /// The node's id.
    #[serde(with = "Id")]
    pub node: u64,
    /// The node's name.
    pub name: String,
    pub approval: HostApproval,
    pub status: HostStatus,
    /// Why the host does not serve, and what to do. Empty if it serves.
    pub advice: String,
    /// The ports on which the node offers the service.
    pub ports: Vec<String>,
    /// The name of the node's DERP region. Empty if it has none.
    pub region: String,
    /// The number of online nodes that have access to the service and are routed to this host.
    pub viewers: u64,
}

/// A service that nodes offer but that is not defined.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceOffer {
    pub name: String,
    /// The names of the nodes that offer it.
    pub nodes: Vec<String>,
    /// The ports on which all of these nodes offer it.
    pub ports: Vec<String>,
}

/// All services.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceOverview {
    pub services: Vec<ServiceDetails>,
    pub offers: Vec<ServiceOffer>,
}

/// A response with one service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct OneService {
    pub service: ServiceDetails,
}

/// The definition of a service, in Tailscale's format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceDefinition {
    /// The name, such as `svc:web`. In a request it is optional, and must equal the name in the path.
    pub name: String,
    /// A name for people, which clients show.
    pub display_name: String,
    /// At most one IPv4 and one IPv6 address. An omitted address is kept, or allocated for a new service.
    pub addrs: Vec<String>,
    pub comment: String,
    /// Data of other programs, returned unchanged.
    pub annotations: BTreeMap<String, String>,
    /// The ports that every host must serve, such as `tcp:443`, or only `do-not-validate`.
    pub ports: Vec<String>,
    /// Tags by which the policy can refer to the service.
    pub tags: Vec<String>,
}

/// Whether a device may host a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceApproval {
    /// Whether the device is approved, manually or by the policy.
    pub approved: bool,
    /// Whether only `autoApprovers.services` in the policy approves it.
    pub auto_approved: bool,
}

/// The DNS label in a service's name, which people may write with or without `svc:`.
pub fn label(name: &str) -> &str {
    name.strip_prefix(state_machine::Service::PREFIX).unwrap_or(name)
}
