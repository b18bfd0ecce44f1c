use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ids::{PreAuthKeyId, UserId},
    role::{Creator, Origin},
    time::Timestamp,
};

/// A key that registers nodes without a login: `hskey-auth-<prefix:12>-<secret:64>`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredPreAuthKey")]
pub struct PreAuthKey {
    pub id: PreAuthKeyId,
    /// The key's unique public prefix of 12 characters.
    pub prefix: String,
    /// SHA-256 of the secret part. The secret has at least 256 random bits, so a slow hash would not make it safer.
    pub secret_sha256: [u8; 32],
    /// The bcrypt or Argon2id hash of an imported key. Until its first use `secret_sha256` is zero.
    pub bcrypt: Option<String>,
    /// The owner of nodes registered with it; absent for keys with tags only.
    pub user: Option<UserId>,
    pub reusable: bool,
    pub ephemeral: bool,
    /// Whether a node was registered with it.
    pub used: bool,
    pub tags: BTreeSet<String>,
    /// The description.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Whether the key was created through API v2 without `preauthorized`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub not_preauthorized: bool,
    pub expiration: Option<Timestamp>,
    pub created_at: Timestamp,
    /// Absent for imported keys, and keys from before feature level 7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creator: Option<Creator>,
    /// Whether its user created it without administrator permissions.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub self_service: bool,
    /// Recorded from feature level 8 on.
    #[serde(skip_serializing_if = "Origin::is_empty")]
    pub origin: Origin,
    /// Whether the key is removed after its ephemeral node: true for one-use keys that were created at feature level 8.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub removable: bool,
    /// When that node was deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spent_at: Option<Timestamp>,
}

impl PreAuthKey {
    /// Whether its nodes need no approval. Every key from before feature level 7 keeps that right.
    pub fn approves(&self) -> bool {
        self.creator.is_none() || !(self.not_preauthorized || self.self_service)
    }

    /// Whether another node can register with it.
    pub fn is_usable(&self, now: Timestamp) -> bool {
        (self.reusable || !self.used) && self.expiration.is_none_or(|expiration| expiration > now)
    }
}
