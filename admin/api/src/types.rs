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
    /// Not in Headscale.
    pub role: Role,
    /// Not in Headscale: the role follows `oidc.console` at each sign-in.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub role_from_provider: bool,
    /// Not in Headscale: of a delegated administrator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub manages: Option<Managed>,
    /// Not in Headscale.
    pub suspended: bool,
}

/// What a delegated administrator manages.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Managed {
    /// Ids.
    pub users: Vec<String>,
    pub tags: Vec<String>,
}

/// Who created a key.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct KeyCreator {
    /// As in the audit log.
    pub name: String,
    /// The name of the user behind it.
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

/// A pre-auth key; `key` is whole in the answer to its creation and masked ever after.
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
    /// Not in Headscale.
    pub description: String,
    /// Not in Headscale: its nodes need no approval.
    pub preauthorized: bool,
    /// Not in Headscale.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<KeyCreator>,
}

/// An API key, without its secret.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApiKey {
    #[serde(with = "Id")]
    pub id: u64,
    /// `hskey-api-<12>`, without asterisks: one widely used console looks for the key that starts with it.
    pub prefix: String,
    #[serde(with = "Moment")]
    pub expiration: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    #[serde(with = "Moment")]
    pub last_seen: Option<Timestamp>,
    /// Not in Headscale.
    #[schemars(extend("enum" = api_key_roles()))]
    pub role: String,
    /// Not in Headscale: whose sign-in to the console made it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// Not in Headscale: the name of the user for whom it acts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Not in Headscale: of an OAuth client.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
    /// Not in Headscale.
    pub description: String,
    /// Not in Headscale.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<KeyCreator>,
}

fn api_key_roles() -> Vec<&'static str> {
    ApiKeyRole::ALL.into_iter().map(ApiKeyRole::name).chain(["oauth_client"]).collect()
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
    /// What consoles written before 0.28 read instead of `tags`.
    pub forced_tags: Vec<String>,
    pub valid_tags: Vec<String>,
    pub invalid_tags: Vec<String>,
    /// Not in Headscale: what the client finds wrong with its machine, a sentence each.
    pub warnings: Vec<String>,
    /// Not in Headscale: free text of an operator. Clients never get it.
    pub note: String,
}

/// How a node came in.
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

/// The policy text and since when it holds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Policy {
    pub policy: String,
    #[serde(with = "Moment")]
    pub updated_at: Option<Timestamp>,
}

/// Not in Headscale: one version of the policy that was in force.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyVersion {
    pub number: u64,
    pub author: String,
    #[serde(with = "Moment")]
    pub set_at: Option<Timestamp>,
    /// Bytes of the text.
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
    /// Reply around one user.
    OneUser { user: User }
    /// Reply around users.
    Users { users: Vec<User> }
    /// Reply around one node.
    OneNode { node: Node }
    /// Reply around one pre-auth key.
    OnePreAuthKey { pre_auth_key: PreAuthKey }
    /// Reply around pre-auth keys.
    PreAuthKeys { pre_auth_keys: Vec<PreAuthKey> }
    /// The whole text of a new API key.
    OneApiKey { api_key: String }
    /// Reply around API keys.
    ApiKeys { api_keys: Vec<ApiKey> }
    /// What a backfill changed, a line each.
    Changes { changes: Vec<String> }
    /// Whether the member can read current state, in Headscale's format.
    Health { database_connectivity: bool }
    /// Not in Headscale: the versions of the policy.
    PolicyHistory { history: Vec<PolicyVersion> }
}

/// A reply, with warnings about what was done.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}WithWarnings")]
pub struct WithWarnings<T> {
    #[serde(flatten)]
    pub reply: T,
    /// Absent where there is nothing to say.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Not in Headscale: a suspended user, and the access that does not end with the suspension.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SuspendedUser {
    pub user: User,
    /// How many nodes have left the maps.
    pub nodes: u64,
    /// Valid keys that the user created for programs, also through other keys.
    pub program_keys: Vec<ProgramKey>,
    /// Names of tagged nodes that the user registered, or that came with a key created by the user.
    pub tagged_nodes: Vec<String>,
}

/// A key that does not depend on its creator.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProgramKey {
    /// `API key`, `OAuth client` or `pre-auth key`.
    pub kind: String,
    #[serde(with = "Id")]
    pub id: u64,
    pub prefix: String,
    pub description: String,
    /// This request has expired it.
    pub expired: bool,
}

/// Reply around nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Nodes {
    pub nodes: Vec<Node>,
    /// Not in Headscale: the node after which the next page starts, if the list continues.
    #[serde(with = "OptionalId", skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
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
