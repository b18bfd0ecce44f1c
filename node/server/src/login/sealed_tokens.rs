//! Encrypts refresh tokens before they enter the log.
//!
//! They are too many, and change too often, for the cluster's secrets, which a rotation encrypts again in one entry. After
//! a rotation, each token gets the new key at its next refresh.

use raft::Cluster;
use state_machine::SealedSecret;
use world::Entropy;

use super::provider::{Credentials, Provider};
use crate::process::derived_key::{DerivedKey, Purpose};

const PURPOSE: Purpose = Purpose { label: "hsraft refresh tokens 1", name: "refresh-token-key" };
/// Below the limit of a sealed secret. Casdoor's tokens, the longest known, have 3 KB.
const CREDENTIALS_BYTES_MAX: usize = 60 << 10;

pub struct TokenKey(DerivedKey);

/// None without a quorum.
pub async fn current_key(cluster: &Cluster, by: &str) -> Option<TokenKey> {
    let key = PURPOSE.current_key(cluster);
    key.store(cluster, by).await.map(|()| TokenKey(key))
}

impl TokenKey {
    /// None if the provider's tokens are too long.
    pub fn seal(
        &self,
        credentials: &Credentials,
        provider: &Provider,
        person: &str,
        entropy: &Entropy,
    ) -> Option<SealedSecret> {
        let bytes = serde_json::to_vec(credentials).ok()?;
        if bytes.len() > CREDENTIALS_BYTES_MAX {
            tracing::warn!(person, bytes = bytes.len(), "the refresh token is too long to be stored");
            return None;
        }
        self.0.seal(bytes, &owner(provider, person), entropy)
    }
}

pub fn open(cluster: &Cluster, sealed: &SealedSecret, provider: &Provider, person: &str) -> Option<Credentials> {
    serde_json::from_slice(&PURPOSE.open(cluster, sealed, &owner(provider, person))?).ok()
}

/// So a member whose file names another provider cannot send the token there.
fn owner(provider: &Provider, person: &str) -> String {
    format!("{} {person}", provider.name())
}
