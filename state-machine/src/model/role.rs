use std::{collections::BTreeSet, fmt, str::FromStr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ids::{ApiKeyId, UserId};

/// The role of a user, which determines the user's permissions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    Owner,
    Admin,
    NetworkAdmin,
    ItAdmin,
    /// An administrator of the users and tags in a [`Delegation`].
    DelegatedAdmin,
    Auditor,
    #[default]
    Member,
}

impl Role {
    pub const ALL: [Role; 7] = [
        Role::Owner,
        Role::Admin,
        Role::NetworkAdmin,
        Role::ItAdmin,
        Role::DelegatedAdmin,
        Role::Auditor,
        Role::Member,
    ];

    /// As commands and the API write it.
    pub fn name(self) -> &'static str {
        match self {
            Role::Owner => "owner",
            Role::Admin => "admin",
            Role::NetworkAdmin => "network-admin",
            Role::ItAdmin => "it-admin",
            Role::DelegatedAdmin => "delegated-admin",
            Role::Auditor => "auditor",
            Role::Member => "member",
        }
    }

    pub fn is_member(&self) -> bool {
        *self == Role::Member
    }

    /// What it means in a policy.
    pub fn in_policy(self) -> policy::UserRole {
        match self {
            Role::Owner => policy::UserRole::Owner,
            Role::Admin => policy::UserRole::Admin,
            Role::NetworkAdmin => policy::UserRole::NetworkAdmin,
            Role::ItAdmin => policy::UserRole::ItAdmin,
            Role::Auditor => policy::UserRole::Auditor,
            Role::DelegatedAdmin | Role::Member => policy::UserRole::Member,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Role, String> {
        let found = Role::ALL.into_iter().find(|role| role.name() == text.replace('_', "-"));
        found.ok_or_else(|| format!("invalid role {text:?}; valid roles are {}", Role::ALL.map(Role::name).join(", ")))
    }
}

/// What a delegated administrator manages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredDelegation")]
pub struct Delegation {
    pub users: BTreeSet<UserId>,
    pub tags: BTreeSet<String>,
    /// Tags that a managed node may have beside one of `tags`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub role_tags: BTreeSet<String>,
}

impl Delegation {
    /// Whether it includes an object with these tags.
    pub fn includes(&self, tags: &BTreeSet<String>) -> bool {
        (tags.is_empty() || !tags.is_disjoint(&self.tags))
            && tags.difference(&self.tags).all(|tag| self.role_tags.contains(tag))
    }

    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.tags.is_empty() && self.role_tags.is_empty()
    }
}

/// Who created a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredCreator")]
pub struct Creator {
    /// The caller, as in the audit log: `cli`, `api key <prefix>`, `oidc <person>`.
    pub name: String,
    /// The user who created the key, directly or through other keys.
    pub user: Option<UserId>,
}

impl Creator {
    /// What stands before the prefix of its key in the name of a federated identity.
    pub const FEDERATED: &str = "federated identity ";

    /// The prefix of the key in a caller's name, such as `api key ab12`.
    pub fn key_prefix(name: &str) -> Option<&str> {
        let federated = || name.strip_prefix(Creator::FEDERATED)?.split(' ').next();
        name.strip_prefix("api key ").or(name.strip_prefix("oauth client ")).or_else(federated)
    }
}

/// Everyone who created a key or node or changed its permissions, directly or through other keys. It outlives those keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredOrigin")]
pub struct Origin {
    pub users: BTreeSet<UserId>,
    pub api_keys: BTreeSet<ApiKeyId>,
}

impl Origin {
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.api_keys.is_empty()
    }
}
