//! What `/api/v1/cluster/policy` answers.

mod access;
pub mod convert;
pub mod forms;
pub mod lines;
pub mod review;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::Timestamp;

pub use self::access::{Access, AccessKind, AddressFamily, Place, PlaceKind};
use self::review::{Coverage, NodeSet};
use crate::types::Moment;

/// The result of checking a policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyCheckReply {
    /// Warnings about parts of the policy that are valid but deprecated or have no effect.
    pub warnings: Vec<String>,
    /// What the policy expands to with the current nodes and routes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<PolicySize>,
}

/// The estimated sizes of a policy, with their limits.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PolicySize {
    /// The memory for the parsed policy, on each member.
    pub policy: PolicyUsage,
    /// The memory for the rules in the maps of all nodes, on each member.
    pub all_maps: PolicyUsage,
    /// The rules in the largest map of one node.
    pub largest_map: PolicyUsage,
    /// The name of a node that has that map. Empty without nodes.
    pub largest_node: String,
}

/// One of the sizes of a policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PolicyUsage {
    pub bytes: u64,
    pub limit_bytes: u64,
    /// The part of the policy that takes the most, such as `grants[3]`.
    pub largest_part: String,
}

impl PolicySize {
    pub fn of(size: policy::budget::PolicySize, name_of: impl FnOnce(u64) -> Option<String>) -> PolicySize {
        let [policy, all_maps, largest_map] = [size.policy, size.all_maps, size.largest_map].map(|usage| PolicyUsage {
            bytes: usage.bytes,
            limit_bytes: usage.limit,
            largest_part: usage.largest_part.unwrap_or_default(),
        });
        PolicySize {
            policy,
            all_maps,
            largest_map,
            largest_node: size.largest_node.and_then(name_of).unwrap_or_default(),
        }
    }
}

/// An explanation of whether a source can reach a destination.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessExplanation {
    /// Whether the clients' routes and packet filters allow the connection when both nodes are online. A service
    /// also needs a host that serves the port, and a domain needs a connector that is online.
    pub allowed: bool,
    pub source: ConnectionEnd,
    pub destination: ConnectionEnd,
    /// The destination port. Absent means any port.
    pub port: Option<u16>,
    /// The rules that allow the connection or, if there are none, the closest rules.
    pub rules: Vec<MatchedRule>,
    /// The subnet router that forwards the traffic, or the exit nodes that forward it when the source selects one of
    /// them. For a service, the host that this source uses. For a domain, its connectors.
    pub through: Vec<String>,
    /// The apps of the app connectors that are involved.
    pub apps: Vec<String>,
    /// The application capabilities that the source has at the destination, such as that of Taildrop.
    pub capabilities: Vec<String>,
    /// When `allowed` or `capabilities` changes because a custom attribute of the source expires. Null if neither does.
    #[serde(with = "Moment")]
    pub until: Option<Timestamp>,
    /// Conditions outside the policy that affect the connection, such as offline nodes, expired keys and routes that no
    /// node serves.
    pub notes: Vec<String>,
    /// The answer for all nodes, if an end is a user, tag or group. The other fields concern one pair: the first nodes of
    /// users and tags, or with a group a pair that is not allowed, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
}

/// One end of a connection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectionEnd {
    /// The name of the node, service or domain. Empty for an address outside the tailnet.
    pub name: String,
    /// Empty for a domain, and for a service that is not defined.
    pub address: String,
}

/// A rule and how it matches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MatchedRule {
    /// The rule's location, such as `acls[3]`.
    pub rule: String,
    /// The rule's line in the policy, or 0 if unknown.
    pub line: usize,
    pub shown: String,
    /// The parts that do not match: `source`, `destination`, `port`, `protocol`, `via` or `posture`. `route` means that
    /// all parts match, but the packets do not reach a node that has the rule, and `host` that no host of the service
    /// serves them. Empty if the rule allows the connection.
    pub misses: Vec<String>,
    /// With `posture` in `misses`: the rule's postures, any one of which would be enough.
    pub postures: Vec<FailedPosture>,
}

/// A device posture that the source does not meet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FailedPosture {
    pub posture: String,
    /// The posture's message for the user, if it has one.
    pub message: Option<String>,
    pub conditions: Vec<FailedCondition>,
}

/// A condition of a posture that does not hold.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FailedCondition {
    /// The condition as it is written in the policy.
    pub condition: String,
    /// The source's value of the attribute, with text in single quotes. Null if it is not set.
    pub actual: Option<String>,
}

/// The access changes that a policy would cause.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyImpact {
    /// The changes. Empty if every node keeps the same access, peers, routes and attributes.
    pub changes: Vec<AccessChange>,
    /// The number of groups of equivalent nodes that were compared.
    pub kinds: usize,
    /// The nodes that were not compared because they are expired, suspended or awaiting approval.
    pub omitted: NodeGroup,
    /// The number of nodes that could no longer reach something.
    #[serde(default)]
    pub nodes_losing_access: usize,
    /// The groups, tags and users that `sets` of the changes refer to.
    pub sets: Vec<NodeSet>,
}

/// The access that each source gains and loses at each destination other than itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessChange {
    pub sources: NodeGroup,
    /// Where the packets come from: the sources themselves, or addresses behind them.
    pub from: Place,
    /// The nodes that receive the packets: the router for a subnet, or the exit node for the internet. Services are
    /// listed by name, such as `svc:web`, and never together with nodes. Empty for changes that affect only the sources.
    pub destinations: NodeGroup,
    /// `gained` as English text: `443`, `tcp:22`, `10.0.0.0/8 *`, `internet *`, `ssh as root`.
    pub gains: Vec<String>,
    /// `lost` as English text.
    pub loses: Vec<String>,
    /// One entry for each of `gains`, in the same order.
    pub gained: Vec<Access>,
    /// One entry for each of `loses`, in the same order.
    pub lost: Vec<Access>,
}

/// A group of nodes that both policies treat the same way.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeGroup {
    pub count: usize,
    /// The names of the first 20 nodes.
    pub names: Vec<String>,
    /// All nodes, as indexes of the reply's `sets`, which may overlap.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sets: Vec<usize>,
    /// Further indexes, of nodes to leave out. An access review has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub except: Vec<usize>,
}
