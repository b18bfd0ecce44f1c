//! What `/api/v1/cluster/policy` answers.

mod access;
pub mod convert;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::access::{Access, AccessKind, AddressFamily, Place, PlaceKind};

/// The result of checking a policy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyCheckReply {
    /// What is taken, but written in a way that will not last or does nothing.
    pub warnings: Vec<String>,
}

/// The answer to "may SRC reach DST?".
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessExplanation {
    /// Whether the clients' routes and packet filters deliver it, once the nodes are connected.
    pub allowed: bool,
    pub source: ConnectionEnd,
    pub destination: ConnectionEnd,
    /// Absent: any port.
    pub port: Option<u16>,
    /// The rules that let it through; where there are none, the ones that come nearest.
    pub rules: Vec<MatchedRule>,
    /// The subnet router that delivers it, or the exit nodes that do when the source selects one of them.
    pub through: Vec<String>,
    /// What the policy does not decide: offline nodes, expired keys, routes without a server.
    pub notes: Vec<String>,
}

/// One end of a connection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ConnectionEnd {
    /// A node's name, or empty for an address outside.
    pub name: String,
    pub address: String,
}

/// A rule and how it matches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MatchedRule {
    /// `acls[3]`.
    pub rule: String,
    /// Its line in the policy; 0 if unknown.
    pub line: usize,
    pub shown: String,
    /// The parts that do not match: `source`, `destination`, `port`, `protocol`, `via`; or `route` if all match, but
    /// the packets do not get to a node that has the rule. Empty if the rule allows the connection.
    pub misses: Vec<String>,
}

/// What a policy would change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyImpact {
    /// Empty: everybody reaches what they reached before, and has the same peers, routes and attributes.
    pub changes: Vec<AccessChange>,
    /// How many kinds of nodes were compared.
    pub kinds: usize,
    /// Nodes that have no access under any policy now: expired, suspended, or waiting for approval.
    pub omitted: NodeGroup,
}

/// What each of the sources gains and loses at each of the destinations other than itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessChange {
    pub sources: NodeGroup,
    /// Where the packets come from: the sources themselves, or addresses behind them.
    pub from: Place,
    /// The nodes that receive the packets: for a subnet its router, for the internet the exit node. No nodes for
    /// attributes and approvals, which concern the sources alone.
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

/// Nodes that the policies treat alike.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeGroup {
    pub count: usize,
    /// The first twenty.
    pub names: Vec<String>,
}
