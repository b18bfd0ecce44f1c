//! Hosts that run only a relay, and their tokens.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use state_machine::{RelayHost, State, Timestamp, codes};

use crate::{problem::Problem, secrets::RELAY_TOKEN, types::Moment};

/// A host that runs only a DERP and STUN region.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayHostInfo {
    pub name: String,
    pub region_id: u32,
    /// `up` or `down`; before it has joined, `waiting`, or `expired` if its token has.
    pub state: String,
    /// Its IP address and DERP port. Empty before it has joined.
    pub address: String,
    pub version: String,
    /// The number of online nodes that have it as their home relay.
    pub nodes: u64,
    #[serde(with = "Moment")]
    pub certificate_expires_at: Option<Timestamp>,
}

impl RelayHostInfo {
    pub fn all(state: &State, now: Timestamp) -> Vec<RelayHostInfo> {
        let mut homes = std::collections::BTreeMap::<u32, u64>::new();
        if !state.relay_hosts().is_empty() {
            let online = state.nodes().values().filter(|node| state.is_online(node.id));
            online.for_each(|node| *homes.entry(node.home_derp).or_default() += 1);
        }
        let info = |host: &RelayHost| RelayHostInfo {
            name: host.name.clone(),
            region_id: host.region_id,
            state: match host.joined {
                Some(_) if host.down => "down",
                Some(_) => "up",
                None if host.token_expires_at <= now => "expired",
                None => "waiting",
            }
            .into(),
            address: host.joined.iter().map(|it| it.address.to_string()).collect(),
            version: host.joined.iter().map(|it| &*it.report.version).collect(),
            nodes: homes.get(&host.region_id).copied().unwrap_or_default(),
            certificate_expires_at: host.joined.as_ref().map(|it| it.report.certificate_expires_at),
        };
        state.relay_hosts().values().map(|host| info(host)).collect()
    }
}

/// A list of relay hosts.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayHostList {
    pub relay_hosts: Vec<RelayHostInfo>,
}

/// The token with which a relay host joins.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NewRelayHost {
    pub token: String,
    pub server_url: String,
    pub warnings: Vec<String>,
}

/// Admits one relay host. With the cluster's public key in it, the host needs neither a CA nor a domain.
pub struct RelayToken {
    pub cluster_key: [u8; 32],
    pub secret: [u8; 32],
}

impl RelayToken {
    pub fn text(&self) -> String {
        format!("{RELAY_TOKEN}{}", hex::encode([self.cluster_key, self.secret].as_flattened()))
    }

    pub fn parse(text: &str) -> Result<RelayToken, Problem> {
        let mut parts = [[0; 32]; 2];
        match text.trim().strip_prefix(RELAY_TOKEN).map(|digits| hex::decode_to_slice(digits, parts.as_flattened_mut()))
        {
            Some(Ok(())) => Ok(RelayToken { cluster_key: parts[0], secret: parts[1] }),
            _ => Err(Problem::of(
                &codes::START_TOKEN,
                format!(
                    "this is not a complete relay token ({RELAY_TOKEN}…); create one on a member: hsraft cluster relays create NAME"
                ),
            )),
        }
    }

    /// What the cluster stores.
    pub fn sha256(&self) -> [u8; 32] {
        Sha256::digest(self.secret).into()
    }
}
