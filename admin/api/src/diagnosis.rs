//! The live diagnosis of a connection.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::policy::AccessExplanation;

/// The result of checking a connection with its clients.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ConnectionDiagnosis {
    /// In the order of the checks, at least one for each.
    pub findings: Vec<ConnectionFinding>,
    /// The index of the finding that sums it up: the first failure, a refusal by a firewall, or the result of the ping.
    pub conclusion: usize,
    /// The rules, for callers who may read the policy.
    pub policy: Option<AccessExplanation>,
}

/// One result of a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ConnectionFinding {
    pub check: ConnectionCheck,
    pub status: FindingStatus,
    /// A stable name, such as `shieldsUp`. Later versions may add others.
    pub code: String,
    /// The node that it concerns.
    pub node: String,
    /// A value that belongs to the code, such as a route, or a path with its latency.
    pub detail: String,
    /// What was found, in English.
    pub text: String,
    /// What to do, in English. May be empty.
    pub remedy: String,
    /// A command for the remedy. May be empty.
    pub command: String,
}

/// The checks, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ConnectionCheck {
    Registration,
    Policy,
    Map,
    Settings,
    Route,
    Ping,
    Refusals,
}

/// How a check ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum FindingStatus {
    Ok,
    Warning,
    Failed,
    NotChecked,
}
