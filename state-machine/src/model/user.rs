use std::collections::BTreeSet;

use ipnet::IpNet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ids::UserId,
    role::{Delegation, Role},
    time::Timestamp,
};

/// A user, who owns nodes (Headscale's table `users`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "StoredUser")]
pub struct User {
    pub id: UserId,
    /// Unique; used in commands.
    pub name: String,
    pub display_name: String,
    pub email: String,
    /// `oidc` or `cli`; with [`User::provider_id`] the identity at a login provider.
    pub provider: String,
    /// `iss/sub` of an OIDC identity; empty for users created by hand.
    pub provider_id: String,
    /// A valid URL or empty (`tailcfg.UserProfile.ProfilePicURL`).
    pub profile_pic_url: String,
    /// The user's groups at the login provider; policies refer to them as `oidc:GROUP`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<String>,
    pub created_at: Timestamp,
    /// Ranges for addresses of the user's new nodes, without host bits; empty: the whole prefix.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub ranges: BTreeSet<IpNet>,
    #[serde(skip_serializing_if = "Role::is_member")]
    pub role: Role,
    /// The role follows `oidc.console` at each sign-in. One that was set by hand stays.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub role_from_provider: bool,
    /// Empty unless the role is [`Role::DelegatedAdmin`].
    #[serde(skip_serializing_if = "Delegation::is_empty")]
    pub delegation: Delegation,
    /// The user's nodes are in no map, and the user's keys and sign-ins are refused.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
    /// An administrator has set the name, so a sign-in does not change it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub renamed: bool,
}

impl User {
    /// Name, mail address and identity at the provider, in the form in which names are compared.
    pub fn name_keys(&self) -> BTreeSet<String> {
        policy::name_keys(&self.name, &self.email, &self.provider_id)
    }
}
