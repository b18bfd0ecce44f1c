//! The cluster-wide settings, under the keys and in the notation of the configuration file.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use state_machine::Timestamp;

use crate::types::Moment;

/// The settings in effect.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingList {
    pub version: u64,
    pub settings: Vec<SettingValue>,
}

/// A setting and its origin.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingValue {
    pub key: String,
    pub value: Value,
    /// Who last changed it. Without a recorded change: `default`, or `initial`.
    pub origin: String,
    #[serde(with = "Moment")]
    pub changed_at: Option<Timestamp>,
    /// Whether the files of the member that answers have another value.
    pub file_differs: bool,
}

/// The change of a setting, or of one name in it, as in `dns.extra_records[wiki]`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingChange {
    pub key: String,
    pub before: Value,
    pub after: Value,
}

/// What a change of the settings did, or would do.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingsReport {
    pub changes: Vec<SettingChange>,
    /// The number of nodes whose DNS name changes or stops resolving.
    pub renamed_nodes: usize,
    /// The number of nodes that lose some of their access. Only a dry run computes it for a policy.
    pub cut_off_nodes: Option<usize>,
    /// The member's own settings that a reload has applied.
    pub reloaded: Vec<String>,
    pub needs_restart: Vec<String>,
    /// The edits that are not in effect, each with its reason.
    pub not_applied: Vec<String>,
    pub warnings: Vec<String>,
}

/// The latest changes of the settings, newest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingsHistory {
    pub versions: Vec<SettingsHistoryEntry>,
}

/// One version of the settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingsHistoryEntry {
    pub number: u64,
    pub author: String,
    #[serde(with = "Moment")]
    pub set_at: Option<Timestamp>,
    pub changes: Vec<SettingChange>,
}

/// New values of settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SetSettingsRequest {
    /// By key, written as in an environment variable. An empty value is like a key that is absent from the file.
    pub values: BTreeMap<String, String>,
    pub dry_run: bool,
}

/// The version of the settings to restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RollBackSettingsRequest {
    /// By default, the one before the current one.
    pub to: Option<u64>,
    pub dry_run: bool,
}

/// Options of a reload.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ReloadRequest {
    pub dry_run: bool,
    /// Settings for which the file's value replaces the cluster's; `all` stands for every listed edit.
    pub overwrite: Vec<String>,
    /// Settings whose edits are discarded; `all` stands for every listed edit.
    pub discard: Vec<String>,
}
