//! Users and their identities at the provider.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{CheckState, Timestamp};

use crate::types::{Id, Moment};

/// The result of automatic offboarding's last check of a user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProviderCheck {
    pub state: CheckState,
    /// When the identity provider last confirmed the user.
    #[serde(with = "Moment")]
    pub confirmed_at: Option<Timestamp>,
    /// The error, or the change that is held.
    pub detail: String,
}

/// What a request changed or, in a dry run, would change.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserChanges {
    pub users: Vec<UserChange>,
    pub warnings: Vec<String>,
}

/// The changes to one user.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UserChange {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    pub changes: Vec<String>,
}
