//! A member whose cluster-wide settings are invalid starts with the cluster's, so that one bad edit cannot stop them all.

use std::path::Path;

use raft::data_dir::CONFIG_BASELINE_FILE;
use serde::{Deserialize, Serialize};
use state_machine::{NodeCertificateMode, Settings};

use super::document::ReadFile;

/// What a member needs of the cluster's settings before it has opened its database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fallback {
    server_url: String,
    base_domain: String,
    node_certificates: NodeCertificateMode,
    /// Without them the member would follow the rules of its invalid file.
    pub has_sign_in_rules: bool,
}

impl Fallback {
    pub fn of(settings: &Settings) -> Fallback {
        Fallback {
            server_url: settings.server_url.clone(),
            base_domain: settings.base_domain.clone(),
            node_certificates: settings.node_certificates,
            has_sign_in_rules: settings.oidc.is_some(),
        }
    }

    pub fn read(data_dir: &Path, read: ReadFile<'_>) -> Option<Fallback> {
        let text = read(&std::path::absolute(data_dir.join(CONFIG_BASELINE_FILE)).ok()?)?.ok()?;
        serde_json::from_value(serde_json::from_str::<serde_json::Value>(&text).ok()?.get_mut("fallback")?.take()).ok()
    }

    pub fn settings(&self) -> Settings {
        let Fallback { server_url, base_domain, node_certificates, .. } = self.clone();
        Settings { server_url, base_domain, node_certificates, ..Settings::default() }
    }
}
