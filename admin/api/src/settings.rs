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
    /// Who last changed it. Without a recorded change: `default`, `initial`, or `file` for a value that each member takes
    /// from its own file.
    pub origin: String,
    #[serde(with = "Moment")]
    pub changed_at: Option<Timestamp>,
    /// Whether the files of the member that answers have another value.
    pub file_differs: bool,
    /// Whether the value is never shown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub secret: bool,
    /// Settings of one group are often valid only together.
    pub group: String,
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
    /// What the members have tried with the new values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trials: Vec<SettingsTrial>,
}

/// What one member has tried with settings that are not stored yet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SettingsTrial {
    pub member: String,
    /// `backup` for a test write, or `oidc` for the provider's metadata and the client's credentials.
    pub subject: String,
    /// Why it failed. Empty if it succeeded.
    pub error: String,
}

/// Settings with which to try a sign-in.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TestSignInRequest {
    /// As for a change of the settings.
    pub values: BTreeMap<String, String>,
    /// The query with which the provider has sent the browser back. Empty begins a test.
    pub callback: String,
}

/// A test sign-in. It stores nothing, and signs nobody in.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TestSignIn {
    /// At the beginning: where to send the browser.
    pub url: String,
    pub name: String,
    pub email: String,
    pub groups: Vec<String>,
    /// Why the rules refuse this person. Empty if they do not.
    pub refusal: String,
    /// The person's role in the console. Null if there is none.
    pub role: Option<state_machine::Role>,
    /// If the person would be an admin or owner: lets the caller store these values from a session of the provider.
    pub proof: String,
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
    /// Store the values although a member has failed with them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// From a test sign-in with the same values. Required to change `oidc` from a session of the identity provider.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub proof: String,
}

/// The version of the settings to restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RollBackSettingsRequest {
    /// By default, the one before the current one.
    pub to: Option<u64>,
    pub dry_run: bool,
    /// Restore the values although a member has failed with them.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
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
