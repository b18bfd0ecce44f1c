use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    federation::Federation,
    ids::{ApiKeyId, UserId},
    role::{Creator, Origin},
    time::Timestamp,
};

/// An API key: `hskey-api-<prefix:12>-<secret:64>`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredApiKey")]
pub struct ApiKey {
    pub id: ApiKeyId,
    /// The key's unique public prefix of 12 characters.
    pub prefix: String,
    /// SHA-256 of the secret part.
    pub secret_sha256: [u8; 32],
    /// The bcrypt or Argon2id hash of an imported key. Until its first use `secret_sha256` is zero.
    pub bcrypt: Option<String>,
    pub role: ApiKeyRole,
    /// The user for whom the key acts, if its role requires one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<UserId>,
    /// The scopes of an OAuth client, such as `devices:core:read`. Empty means all that its role allows.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub scopes: BTreeSet<String>,
    /// The tags of the auth keys that an OAuth client creates.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// The description.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    pub expiration: Option<Timestamp>,
    pub created_at: Timestamp,
    /// Updated at most once an hour.
    pub last_seen: Option<Timestamp>,
    /// Absent for sessions, imported keys, and keys from before feature level 7.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creator: Option<Creator>,
    /// Present for a federated identity: an OAuth client that presents an OIDC token instead of a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub federation: Option<Federation>,
    /// Recorded from feature level 8 on.
    #[serde(skip_serializing_if = "Origin::is_empty")]
    pub origin: Origin,
    /// Present if the key was created as an invitation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitation: Option<Invitation>,
}

/// An invitation signs one user in, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
pub enum Invitation {
    /// The key has no rights. Its secret can only accept the invitation.
    Open,
    /// The key has another secret, and backs the user's session.
    Accepted,
}

impl Invitation {
    pub const LIFE_MAX: std::time::Duration = std::time::Duration::from_secs(30 * 24 * 3600);
    /// Of the session that it opens.
    pub const SESSION_LIFE: std::time::Duration = std::time::Duration::from_secs(12 * 3600);

    pub fn name(self) -> &'static str {
        match self {
            Invitation::Open => "open",
            Invitation::Accepted => "accepted",
        }
    }
}

impl ApiKey {
    /// What stands before the person's name in the description of a session's key.
    pub const SESSION: &str = "oidc ";

    /// Who signed in at the login provider, if that created the key.
    pub fn person(&self) -> Option<&str> {
        self.description.strip_prefix(ApiKey::SESSION).filter(|_| self.scopes.is_empty() && self.creator.is_none())
    }

    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expiration.is_some_and(|expiration| expiration <= now)
    }
}

/// Whether the hash of an imported key is Argon2id, and not bcrypt.
pub fn is_argon2id(hash: &str) -> bool {
    hash.starts_with("$argon2id$")
}

/// The permissions of an API key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ApiKeyRole {
    #[default]
    Admin,
    ReadOnly,
    /// Only the nodes and pre-auth keys of one user.
    User,
    NetworkAdmin,
    ItAdmin,
    /// Whatever the role of its user allows at the time of a request.
    Personal,
}

impl ApiKeyRole {
    pub const ALL: [ApiKeyRole; 6] = [
        ApiKeyRole::Admin,
        ApiKeyRole::NetworkAdmin,
        ApiKeyRole::ItAdmin,
        ApiKeyRole::ReadOnly,
        ApiKeyRole::User,
        ApiKeyRole::Personal,
    ];

    /// As the API writes it.
    pub fn name(self) -> &'static str {
        match self {
            ApiKeyRole::Admin => "admin",
            ApiKeyRole::ReadOnly => "read_only",
            ApiKeyRole::User => "user",
            ApiKeyRole::NetworkAdmin => "network_admin",
            ApiKeyRole::ItAdmin => "it_admin",
            ApiKeyRole::Personal => "personal",
        }
    }

    /// That of an OAuth client with these scopes.
    pub fn of_scopes(scopes: &BTreeSet<String>) -> ApiKeyRole {
        if scopes.iter().all(|scope| scope.ends_with(":read")) { ApiKeyRole::ReadOnly } else { ApiKeyRole::Admin }
    }

    /// Whether a key of this role belongs to a user.
    pub fn has_user(self) -> bool {
        matches!(self, ApiKeyRole::User | ApiKeyRole::Personal)
    }
}
