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
    /// The unique name, as used in commands.
    pub name: String,
    pub display_name: String,
    pub email: String,
    /// `oidc` or `cli`; together with `provider_id`, it identifies the user at an identity provider.
    pub provider: String,
    /// `iss/sub` of an OIDC identity; empty for users that were created manually.
    pub provider_id: String,
    /// A valid URL or empty (`tailcfg.UserProfile.ProfilePicURL`).
    pub profile_pic_url: String,
    /// The user's groups at the identity provider; policies refer to them as `oidc:GROUP`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub groups: BTreeSet<String>,
    pub created_at: Timestamp,
    /// The address ranges for the user's new nodes, without host bits. Empty means the whole prefix.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub ranges: BTreeSet<IpNet>,
    #[serde(skip_serializing_if = "Role::is_member")]
    pub role: Role,
    /// Whether the role is assigned from `oidc.console` at each sign-in. A manually set role is kept.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub role_from_provider: bool,
    /// The managed users and tags. Empty unless the user is a delegated administrator.
    #[serde(skip_serializing_if = "Delegation::is_empty")]
    pub delegation: Delegation,
    /// Whether the user is suspended: the user's nodes have no access, and keys and sign-ins are rejected.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspended: bool,
    /// Whether only a delegated administrator has suspended the user, so that one may also restore the user.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub suspended_by_delegate: bool,
    /// Whether an administrator has set the name, so a sign-in does not change it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub renamed: bool,
}

impl User {
    /// Users from a login provider may come without a name.
    pub fn shown_name(&self) -> String {
        let name = [&self.name, &self.email, &self.provider_id].into_iter().find(|text| !text.is_empty());
        name.map_or_else(|| self.id.to_string(), String::clone)
    }

    /// With the provider's groups and, unless an administrator has set one, the role that its claims give.
    pub(crate) fn with_claims(&self, groups: &BTreeSet<String>, role: Role) -> User {
        let follows_provider = self.role_from_provider || self.role.is_member();
        User {
            groups: groups.clone(),
            role: if follows_provider { role } else { self.role },
            role_from_provider: follows_provider && !role.is_member(),
            ..self.clone()
        }
    }

    /// Name, mail address and identity at the provider, in the form in which names are compared.
    pub fn name_keys(&self) -> BTreeSet<String> {
        policy::name_keys(&self.name, &self.email, &self.provider_id)
    }
}
