//! Why a caller may not make a change. The variant and its arguments are stored; the text is not.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{
    codes::{self, ErrorCode},
    model::{ApiKeyRole, Role, Timestamp},
};

/// The reason of [`Refusal::Denied`](crate::Refusal::Denied).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Denial {
    #[error("the API key is no longer valid")]
    InvalidCredential,
    #[error("a delegated administrator cannot do this; ask an administrator")]
    NotDelegated,
    #[error("this API key is restricted to the objects of its user; use a key with the admin role")]
    OwnObjectsOnly,
    #[error("this API key is read-only; use a key with the admin role")]
    ReadOnly,
    #[error("calling actor does not have enough permissions: this needs the scope {}", any_of.join(" or "))]
    MissingScope { any_of: Vec<String> },
    #[error("the owner of a node can only shorten its expiry; to extend it, log in again with tailscale up")]
    LaterExpiry,
    #[error("the caller can assign only its own tags and the tags that those own in tagOwners")]
    NodeTags,
    /// In Tailscale's words and with its status.
    #[error("requested tags [{}] are invalid or not permitted", tags.join(", "))]
    KeyTags { tags: Vec<String> },
    #[error(
        "{name} has the tags [{}]; the caller can change only objects with its own tags and the tags that those own in \
         tagOwners",
        tags.join(", ")
    )]
    ForeignTags { name: String, tags: Vec<String> },
    #[error(
        "{node} belongs to a user, and this OAuth client is restricted to its tags; use a client with the scope users, \
         or an API key"
    )]
    NodeOfUser { node: String },
    #[error("{user} has the role {role}, with permissions that you do not have")]
    Outranked { user: String, role: Role },
    #[error(
        "{address} is in {prefix}, which the policy or the DNS settings name; choose another address, or ask an \
         administrator"
    )]
    NamedAddress { address: IpAddr, prefix: IpNet },
    #[error(
        "{range} overlaps {prefix}, which the policy or the DNS settings name; choose another range, or ask an \
         administrator"
    )]
    NamedRange { range: IpNet, prefix: IpNet },
    #[error("the DNS settings use the name {name}; choose another name, or ask an administrator")]
    ConfiguredName { name: String },
    #[error("a deleted server had the name {name}; choose another name, or ask an administrator")]
    RetiredName { name: String },
    #[error("this OAuth client is restricted to its tags, so it cannot give anybody the use of other tags")]
    UnrestrictedTags,
    #[error(
        "you cannot change the attributes of your own node, because they grant access; ask another administrator, or \
         run hsraft nodes attributes on a member's host"
    )]
    OwnAttributes,
    #[error("a key that {user} created cannot restore or promote {user}; ask another administrator")]
    OwnUser { user: String },
    #[error("an administrator suspended {user}, so a delegated administrator cannot restore the user")]
    SuspendedByAdministrator { user: String },
    #[error("only an owner can do this, or an operator on a member's host with: hsraft users set-role")]
    OwnersOnly,
    #[error("only an owner can do this, or an operator on a member's host with: hsraft nodes lock")]
    LockForOwners,
    #[error("you do not have all permissions of the role {role}, so you cannot grant it")]
    UserRole { role: Role },
    #[error("you can manage pre-auth keys only for your managed users and the tags [{}]", tags.join(", "))]
    KeyNotDelegated { tags: Vec<String> },
    #[error("this API key can create only untagged pre-auth keys for its own user")]
    KeyNotOwn,
    #[error(
        "the policy gives {tag} access or approvals of its own, which are not limited to the nodes that you manage; ask \
         an administrator to assign it"
    )]
    RoleTagWithRights { tag: String },
    #[error("you do not have the scope {scope}, so you cannot grant it")]
    ClientScope { scope: String },
    #[error("only an administrator can create a personal key for another user")]
    PersonalKey,
    #[error("you do not have all permissions of the role {}; choose another role with --role", role.name())]
    KeyRole { role: ApiKeyRole },
    #[error("this key has permissions that you do not have; ask an administrator")]
    StrongerKey,
    #[error("the expiration is too late: your own keys can be valid until {limit} at most")]
    KeyLifetime { limit: Timestamp },
    #[error("you already have {most} usable pre-auth keys; expire one first")]
    TooManyKeys { most: usize },
}

impl Denial {
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            Denial::InvalidCredential => &codes::UNAUTHORIZED,
            Denial::KeyTags { .. } => &codes::INVALID,
            Denial::TooManyKeys { .. } => &codes::QUOTA,
            _ => &codes::FORBIDDEN,
        }
    }
}
