//! What moves in and out of a cluster: imports, exports and backups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::ImportedRows;

/// What a cluster holds that Headscale would keep in its database.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ExportedTailnet {
    pub rows: ImportedRows,
    /// The policy in force.
    pub policy: Option<String>,
}

/// What an importer should know of a cluster before it begins.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportTarget {
    /// `mkey:…`, the public Noise key of the server; empty if this member does not know it.
    pub noise_key: String,
    pub prefix_v4: Option<ipnet::Ipv4Net>,
    pub prefix_v6: Option<ipnet::Ipv6Net>,
    pub users: u64,
    pub nodes: u64,
    pub policy: Option<String>,
    /// Whether the policy comes from a file, so that it cannot be set.
    pub policy_from_file: bool,
    pub feature_level: u32,
}

/// How many rows were new.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Imported {
    pub changed: u64,
}

/// A whole backup, as the API hands it out.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SavedBackup {
    pub file: String,
    /// Base64.
    pub data: String,
}
