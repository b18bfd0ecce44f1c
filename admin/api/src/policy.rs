//! What `/api/v1/cluster/policy` answers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
    pub allowed: bool,
    pub source: ConnectionEnd,
    pub destination: ConnectionEnd,
    /// Absent: any port.
    pub port: Option<u16>,
    /// The rules that let it through; where there are none, the ones that come nearest.
    pub rules: Vec<MatchedRule>,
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
    /// The parts that do not match; empty if the rule allows the connection.
    pub misses: Vec<String>,
}

/// What a policy would change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct PolicyImpact {
    /// Empty: everybody reaches what they reached before.
    pub changes: Vec<AccessChange>,
    /// How many kinds of nodes were compared.
    pub kinds: usize,
}

/// Between nodes of two kinds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct AccessChange {
    pub sources: NodeGroup,
    pub destinations: NodeGroup,
    /// `443`, `tcp:22`, `10.0.0.0/8 *`, `ssh as root`.
    pub gains: Vec<String>,
    pub loses: Vec<String>,
}

/// Nodes that the policies treat alike.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct NodeGroup {
    pub count: usize,
    /// The first twenty.
    pub names: Vec<String>,
}
