use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::time::Timestamp;
use crate::Finding;

/// The time for which a finding lasted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Incident {
    /// As it was when it began.
    pub finding: Finding,
    pub began: Timestamp,
    /// None while it lasts.
    pub ended: Option<Timestamp>,
}

/// The latest incidents of one code and subject, oldest first. Only the last one can be open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FindingHistory {
    pub incidents: Vec<Incident>,
}

impl FindingHistory {
    /// Of each code and subject, so that a cause that comes and goes displaces only itself.
    pub const INCIDENTS_MAX: usize = 30;
    /// Pairs of code and subject.
    pub const ROWS_MAX: usize = 256;
    /// In one command.
    pub const CHANGES_MAX: usize = 32;

    pub fn key(finding: &Finding) -> String {
        format!("{} {}", finding.code, finding.subject)
    }

    pub fn open(&self) -> Option<&Incident> {
        self.incidents.last().filter(|incident| incident.ended.is_none())
    }
}

/// When a node was offline, and which webhooks with a minimum duration know of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeOutages {
    /// Beginning and end, oldest first. Only outages of a tagged node are kept.
    pub times: Vec<(Timestamp, Option<Timestamp>)>,
    /// Webhooks, each with the time at which the current outage becomes long enough for it.
    pub pending: BTreeMap<String, Timestamp>,
    /// Webhooks for which it has.
    pub reported: BTreeSet<String>,
}

impl NodeOutages {
    /// Of each node.
    pub const OUTAGES_MAX: usize = 10;
}

/// How many nodes were online during one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OnlineCounts {
    pub least: u64,
    pub most: u64,
    /// At its end, and so until the next period that has a row.
    pub last: u64,
}

impl OnlineCounts {
    pub const PERIOD_MS: u64 = 15 * 60_000;
    pub const KEPT_MS: u64 = 7 * 24 * 3_600_000;
}
