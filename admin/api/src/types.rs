//! The objects of REST v1, with Headscale's field names.
//!
//! Ids travel as strings and are read from strings or numbers; every field is present; absent moments and objects are
//! `null`. The command line reads the same types back, so that both ends agree by construction.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{ApiKeyRole, Role, Timestamp};

pub use crate::formats::{Id, Moment, NameOrId, OptionalId, Time, parse_moment};

/// A user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct User {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    pub display_name: String,
    pub email: String,
    pub provider_id: String,
    pub provider: String,
    pub profile_pic_url: String,
    /// Not in Headscale: the user's role.
    pub role: Role,
    /// Not in Headscale: whether the role is assigned from `oidc.console` at each sign-in.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub role_from_provider: bool,
    /// Not in Headscale: the users and tags that a delegated administrator manages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manages: Option<Managed>,
    /// Not in Headscale: whether the user is suspended.
    pub suspended: bool,
    /// Not in Headscale: present in the replies of `/user` while automatic offboarding is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider_check: Option<crate::identities::ProviderCheck>,
}

/// The users and tags that a delegated administrator manages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Managed {
    /// The ids of the managed users.
    pub users: Vec<String>,
    pub tags: Vec<String>,
    /// Further tags that the managed nodes may have.
    #[serde(rename = "roleTags", skip_serializing_if = "Vec::is_empty")]
    pub role_tags: Vec<String>,
}

/// The creator of a key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct KeyCreator {
    /// The caller's name, as it appears in the audit log.
    pub name: String,
    /// The name of the user on whose behalf the key was created.
    pub user: Option<String>,
}

impl std::fmt::Display for KeyCreator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.user {
            Some(user) => write!(f, "{user} ({})", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// A pre-auth key. `key` is returned in full only when the key is created, and is masked afterward.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PreAuthKey {
    pub user: Option<User>,
    #[serde(with = "Id")]
    pub id: u64,
    pub key: String,
    pub reusable: bool,
    pub ephemeral: bool,
    pub used: bool,
    #[serde(with = "Moment")]
    pub expiration: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    pub acl_tags: Vec<String>,
    /// Not in Headscale: a description of the key's purpose.
    pub description: String,
    /// Not in Headscale: whether nodes that register with the key skip approval.
    pub preauthorized: bool,
    /// Not in Headscale: the creator of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<KeyCreator>,
}

/// An API key, without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiKey {
    #[serde(with = "Id")]
    pub id: u64,
    /// The key's prefix, `hskey-api-<12>`. It has no asterisks, so that consoles can match it against the full key.
    pub prefix: String,
    #[serde(with = "Moment")]
    pub expiration: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub last_seen: Option<Timestamp>,
    /// Not in Headscale: the key's role.
    #[schemars(extend("enum" = api_key_roles()))]
    pub role: String,
    /// Not in Headscale: the person whose console sign-in created the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// Not in Headscale: the name of the user for whom the key acts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Not in Headscale: the scopes of an OAuth client.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
    /// Not in Headscale: a description of the key's purpose.
    pub description: String,
    /// Not in Headscale: the creator of the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<KeyCreator>,
}

fn api_key_roles() -> Vec<&'static str> {
    ApiKeyRole::ALL.into_iter().map(ApiKeyRole::name).chain(["oauth_client", "federated_identity"]).collect()
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Node {
    #[serde(with = "Id")]
    pub id: u64,
    pub machine_key: String,
    pub node_key: String,
    pub disco_key: String,
    pub ip_addresses: Vec<String>,
    pub name: String,
    pub user: Option<User>,
    #[serde(with = "Moment")]
    pub last_seen: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub expiry: Option<Timestamp>,
    pub pre_auth_key: Option<PreAuthKey>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    pub register_method: RegisterMethod,
    pub given_name: String,
    pub online: bool,
    pub approved_routes: Vec<String>,
    pub available_routes: Vec<String>,
    pub subnet_routes: Vec<String>,
    pub tags: Vec<String>,
    /// The same as `tags`, for consoles written before Headscale 0.28.
    pub forced_tags: Vec<String>,
    pub valid_tags: Vec<String>,
    pub invalid_tags: Vec<String>,
    /// Not in Headscale: health warnings that the client reports about its machine.
    pub warnings: Vec<String>,
    /// Not in Headscale: an operator's note. It is never sent to clients.
    pub note: String,
    /// Not in Headscale: the operating system that the client reports.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub os: String,
    /// Not in Headscale: the version that the client reports.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub client_version: String,
}

/// How a node was registered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub enum RegisterMethod {
    #[default]
    #[serde(rename = "REGISTER_METHOD_UNSPECIFIED")]
    Unspecified,
    #[serde(rename = "REGISTER_METHOD_AUTH_KEY")]
    AuthKey,
    #[serde(rename = "REGISTER_METHOD_CLI")]
    Cli,
    #[serde(rename = "REGISTER_METHOD_OIDC")]
    Oidc,
}

impl RegisterMethod {
    /// The enum's number on Headscale's older wire.
    pub fn number(self) -> u64 {
        match self {
            RegisterMethod::Unspecified => 0,
            RegisterMethod::AuthKey => 1,
            RegisterMethod::Cli => 2,
            RegisterMethod::Oidc => 3,
        }
    }
}

/// The policy text and the time when it was set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Policy {
    pub policy: String,
    #[serde(with = "Moment")]
    pub updated_at: Option<Timestamp>,
}

/// Not in Headscale: one version in the policy history.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyVersion {
    pub number: u64,
    pub author: String,
    #[serde(with = "Moment")]
    pub set_at: Option<Timestamp>,
    /// The size of the text in bytes.
    pub size: u64,
    pub policy: String,
}

/// Every reply is an object around one value; this is the family of them.
macro_rules! envelope {
    ($($(#[$doc:meta])* $name:ident { $field:ident: $kind:ty })*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
            #[serde(rename_all = "camelCase", default)]
            pub struct $name {
                pub $field: $kind,
            }
        )*
    };
}

envelope! {
    /// A response with one user.
    OneUser { user: User }
    /// A response with one node.
    OneNode { node: Node }
    /// The deleted nodes that can be brought back, the latest first.
    DeletedNodes { nodes: Vec<DeletedNode> }
    /// A response with one pre-auth key.
    OnePreAuthKey { pre_auth_key: PreAuthKey }
    /// A new API key, including its secret.
    OneApiKey { api_key: String }
    /// The changes that a backfill made, one line for each.
    Changes { changes: Vec<String> }
    /// Whether the member can read current state, in Headscale's format.
    Health { database_connectivity: bool }
    /// Not in Headscale: the versions of the policy.
    PolicyHistory { history: Vec<PolicyVersion> }
}

/// A response that may include warnings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}WithWarnings")]
pub struct WithWarnings<T> {
    #[serde(flatten)]
    pub reply: T,
    /// Warnings about the change. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A list of users.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Users {
    pub users: Vec<User>,
    /// Not in Headscale: the value to pass as `after` for the next page, if there is one.
    #[serde(with = "OptionalId", skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// A list of pre-auth keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PreAuthKeys {
    pub pre_auth_keys: Vec<PreAuthKey>,
    /// Not in Headscale: the value to pass as `after` for the next page, if there is one.
    #[serde(with = "OptionalId", skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// A list of API keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiKeys {
    pub api_keys: Vec<ApiKey>,
    /// Not in Headscale: the value to pass as `after` for the next page, if there is one.
    #[serde(with = "OptionalId", skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// Not in Headscale: the result of deleting spent pre-auth keys.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PrunedKeys {
    pub deleted: u64,
}

/// Not in Headscale: a suspended user, and the access that the suspension does not revoke.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SuspendedUser {
    pub user: User,
    /// The number of nodes that lost access.
    pub nodes: u64,
    /// Valid keys that the user created for automation, directly or through other keys.
    pub program_keys: Vec<ProgramKey>,
    /// The names of tagged nodes that the user registered, or that registered with a key that the user created.
    pub tagged_nodes: Vec<String>,
}

/// A key that stays valid when its creator is suspended.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProgramKey {
    /// `API key`, `OAuth client` or `pre-auth key`.
    pub kind: String,
    #[serde(with = "Id")]
    pub id: u64,
    pub prefix: String,
    pub description: String,
    /// Whether this request expired the key.
    pub expired: bool,
}

/// A list of nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Nodes {
    pub nodes: Vec<Node>,
    /// Not in Headscale: the value to pass as `after` for the next page, if there is one.
    #[serde(with = "OptionalId", skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
}

/// A deleted node that can be brought back.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeletedNode {
    pub id: String,
    pub name: String,
    /// The name of its user; empty for a tagged node.
    pub user: String,
    /// Empty for a tagged node.
    pub user_id: String,
    pub tags: Vec<String>,
    pub ip_addresses: Vec<String>,
    #[serde(with = "Moment")]
    pub deleted_at: Option<Timestamp>,
    /// When it is deleted for good.
    #[serde(with = "Moment")]
    pub kept_until: Option<Timestamp>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_strings_and_read_from_both() {
        let user: User =
            serde_json::from_str(r#"{"id": 7, "createdAt": "0001-01-01T00:00:00Z", "stranger": 1}"#).unwrap();
        assert_eq!((user.id, user.created_at), (7, None));
        let text = serde_json::to_string(&user).unwrap();
        assert!(text.starts_with(r#"{"id":"7","name":"","createdAt":null,"displayName":"""#), "{text}");
        assert_eq!(serde_json::from_str::<User>(&text).unwrap(), user);
        assert!(serde_json::from_str::<User>(r#"{"id":"x"}"#).is_err());
        assert!(serde_json::from_str::<User>(r#"{"id":-1}"#).is_err());
        assert!(serde_json::from_str::<User>(r#"{"id":1.5}"#).is_err());
    }

    #[test]
    fn moments_are_rfc_3339() {
        let key = ApiKey { created_at: Some(Timestamp(1_700_000_000_000)), ..ApiKey::default() };
        let text = serde_json::to_string(&key).unwrap();
        assert!(text.contains(r#""createdAt":"2023-11-14T22:13:20Z""#), "{text}");
        assert_eq!(serde_json::from_str::<ApiKey>(&text).unwrap(), key);
        assert!(serde_json::from_str::<ApiKey>(r#"{"createdAt":"tomorrow"}"#).is_err());
    }
}
