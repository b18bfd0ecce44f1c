//! The key or access token behind a request, without its secret. The member that was asked has verified that.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Rights;
use crate::{State, Version, model::*};

/// An API key, or an access token that was issued for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Credential {
    pub key: ApiKeyId,
    /// The scopes of an access token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scopes: Option<BTreeSet<String>>,
    /// The tags of an access token; empty for all that the key has.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub tags: BTreeSet<String>,
    /// The rules of a federated identity by which the workload was accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub federation: Option<Version>,
}

impl Credential {
    pub fn of_key(key: &ApiKey) -> Credential {
        Credential { key: key.id, federation: key.federation.as_ref().map(Version::of), ..Credential::default() }
    }

    /// What it may do in a state; none if it is not valid there. A token never has more than its key.
    pub fn rights_in(&self, state: &State, now: Timestamp) -> Option<Rights> {
        let key = state.api_keys().get(&self.key)?;
        if key.federation.as_ref().map(Version::of) != self.federation
            || !self.tags.iter().all(|tag| state.tags_include_or_own(&key.tags, tag))
        {
            return None;
        }
        let mut rights = Rights::of_valid_key(state, key, now)?;
        if let Some(scopes) = &self.scopes {
            rights = rights.limited_to(&Rights::of_scopes(scopes));
        }
        if !self.tags.is_empty() {
            rights.client_tags = Some(self.tags.clone());
        }
        Some(rights)
    }
}

impl State {
    /// Whether a tag is one of these, or one of these owns it in `tagOwners`.
    pub fn tags_include_or_own(&self, tags: &BTreeSet<String>, tag: &str) -> bool {
        let owners = || Vec::from_iter(tags.iter().cloned());
        tags.contains(tag) || self.policy_in_force().is_some_and(|policy| policy.tags_may_own_tag(&owners(), tag))
    }
}
