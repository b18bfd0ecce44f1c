//! What moves in and out of a cluster: imports, exports and backups.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ImportedRows, Service, State};

/// The cluster's data for an export to Headscale.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ExportedTailnet {
    pub rows: ImportedRows,
    /// The current policy.
    pub policy: Option<String>,
    /// Headscale has no services, so the export names them and removes their addresses from the policy.
    pub services: Vec<Service>,
    pub feature_level: u32,
}

impl ExportedTailnet {
    pub fn of(state: &State) -> ExportedTailnet {
        let seen = |id| state.presence(id).and_then(|presence| presence.last_seen);
        let rows = ImportedRows {
            users: state.users().values().map(|user| (**user).clone()).collect(),
            pre_auth_keys: state.pre_auth_keys().values().map(|key| (**key).clone()).collect(),
            api_keys: state.api_keys().values().map(|key| (**key).clone()).collect(),
            nodes: state.nodes().values().map(|node| (**node).clone()).collect(),
            last_seen: state.nodes().keys().filter_map(|id| Some((*id, seen(*id)?))).collect(),
        };
        let policy = state.policy().map(|policy| policy.text.to_string());
        ExportedTailnet {
            rows,
            policy,
            services: state.services().values().map(|service| (**service).clone()).collect(),
            feature_level: state.feature_level(),
        }
    }
}

/// Information about the cluster that an importer needs before it starts.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportTarget {
    /// The server's public Noise key (`mkey:…`). Empty if this member does not know it.
    pub noise_key: String,
    pub prefix_v4: Option<ipnet::Ipv4Net>,
    pub prefix_v6: Option<ipnet::Ipv6Net>,
    pub users: u64,
    pub nodes: u64,
    pub policy: Option<String>,
    /// Whether the policy is read from a file and therefore cannot be set.
    pub policy_from_file: bool,
    /// Imported nodes cannot have the names or addresses of these services.
    pub services: Vec<Service>,
    pub feature_level: u32,
}

/// The number of rows that were added.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Imported {
    pub changed: u64,
}

/// A full backup.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SavedBackup {
    pub file: String,
    /// The contents of the backup, encoded in base64.
    pub data: String,
    /// Whether a recovery key decrypts it. Otherwise only a member's `sealing.key` file does.
    #[serde(default, rename = "hasRecoveryKey")]
    pub has_recovery_key: bool,
}

pub const NO_RECOVERY_KEY: &str = "the cluster has no recovery key, so this backup can be restored only with a member's \
                                   sealing.key file; run hsraft key recovery create, then save the backup again";
