//! Who reaches what, in groups, tags and users.

mod export;

use std::{collections::BTreeMap, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Access, NodeGroup, Place};

/// Nodes under the name by which a policy knows them, or one service.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeSet {
    /// A group, a user, a tag, several tags joined by `+`, `autogroup:member`, `*` or a service.
    pub name: String,
    /// The names of the nodes. Empty for a service.
    pub nodes: Vec<String>,
    /// How many nodes the name stands for. More than `nodes` has if only some are meant.
    pub total: usize,
    /// The users of the nodes, with the number of nodes of each.
    pub users: BTreeMap<String, usize>,
    /// For a tag: the other tags of its nodes, with the number of nodes that have each.
    pub other_tags: BTreeMap<String, usize>,
}

/// The access to and from a subject.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessReview {
    pub subject: String,
    /// How many of its nodes can connect.
    pub nodes: usize,
    /// Who reaches the subject.
    pub inbound: Vec<AccessEntry>,
    /// What the subject reaches. Empty for `*`, whose `inbound` has all access.
    pub outbound: Vec<AccessEntry>,
    /// The subject's nodes that are expired, suspended or awaiting approval, and so have no access.
    pub omitted: NodeGroup,
    /// The subject's users without a node that can connect. Their access is not listed.
    pub users_without_nodes: Vec<String>,
    pub sets: Vec<NodeSet>,
}

/// What one rule allows each source at each destination other than itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessEntry {
    pub sources: NodeGroup,
    /// Where the packets come from: the sources themselves, or addresses behind them.
    pub from: Place,
    /// Nodes or services. For a subnet or the internet, the routers.
    pub destinations: NodeGroup,
    /// All with the same `to`.
    pub access: Vec<Access>,
    /// `access` as English text.
    pub what: Vec<String>,
    /// The rule's location, such as `grants[3]` or `ssh[0]`.
    pub rule: String,
    /// The rule's line, or 0 if the policy has no rules.
    pub line: usize,
    /// A source must meet one of these postures. Nodes that meet none are not among the sources.
    pub postures: Vec<String>,
}

/// Which nodes of a user, tag or group the policy allows a connection.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Coverage {
    pub allowed: Vec<AccessEntry>,
    /// Only `sources` and `destinations` are set, and only for ends that are nodes.
    pub denied: Vec<AccessEntry>,
    /// The nodes that are expired, suspended or awaiting approval.
    pub omitted: NodeGroup,
    pub sets: Vec<NodeSet>,
}

/// The access between the nodes of groups and tags.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AccessMatrix {
    /// The groups and tags that have nodes, and `autogroup:member`.
    pub names: Vec<String>,
    /// The number of nodes for each of `names`.
    pub counts: Vec<usize>,
    /// The pairs that have any access.
    pub cells: Vec<MatrixCell>,
    pub access: Vec<Access>,
    /// `access` as English text.
    pub what: Vec<String>,
}

/// The access from one group or tag to another.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MatrixCell {
    /// An index of `names`.
    pub source: usize,
    /// An index of `names`.
    pub destination: usize,
    /// What a rule allows from all nodes of the source to all nodes of the destination, as indexes of `access`.
    pub all: Vec<usize>,
    /// What rules allow between some of those nodes.
    pub some: Vec<usize>,
    /// The lines of the rules.
    pub lines: Vec<usize>,
}

impl fmt::Display for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NodeSet { name, nodes, total, .. } = self;
        let count = if nodes.len() < *total { format!("{} of {total}", nodes.len()) } else { total.to_string() };
        let tags = Vec::from_iter(self.other_tags.iter().map(|(tag, count)| format!("{count} {tag}")));
        match nodes.len() {
            0 => f.write_str(name),
            1 if *total > 1 => write!(f, "{} ({count} {name})", nodes[0]),
            1..=3 => write!(f, "{name} ({count}: {})", nodes.join(", ")),
            _ if !tags.is_empty() => write!(f, "{name} ({count}: {})", tags.join(", ")),
            _ => write!(f, "{name} ({count})"),
        }
    }
}

impl NodeGroup {
    pub fn sets_in<'a>(&'a self, all: &'a [NodeSet]) -> impl Iterator<Item = &'a NodeSet> {
        self.sets.iter().filter_map(|set| all.get(*set))
    }
}
