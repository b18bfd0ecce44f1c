//! The requests of tailnet lock (`tailcfg/tka.go`).

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

use crate::{Blob, NodeKey};

/// Any request to `/machine/tka/…`; each path uses some of the fields. Only the Go client sends it, so it is parsed
/// directly, which takes less memory for the megabytes of `init/finish`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct LockRequest {
    pub node_key: NodeKey,
    pub head: String,
    #[serde(deserialize_with = "or_default")]
    pub ancestors: Vec<String>,
    #[serde(rename = "GenesisAUM", deserialize_with = "or_default")]
    pub genesis: Blob,
    /// By node id.
    #[serde(deserialize_with = "or_default")]
    pub signatures: BTreeMap<u64, Blob>,
    #[serde(deserialize_with = "or_default")]
    pub support_disablement: Blob,
    #[serde(rename = "MissingAUMs", deserialize_with = "or_default")]
    pub updates: Vec<Blob>,
    /// The updates come from `tailscale lock add` or `remove`.
    pub interactive: bool,
    #[serde(deserialize_with = "or_default")]
    pub signature: Blob,
    #[serde(rename = "KeyID", deserialize_with = "or_default")]
    pub key_id: Blob,
    #[serde(deserialize_with = "or_default")]
    pub disablement_secret: Blob,
}

/// Go writes an empty list as `null`.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(deserializer: D) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
