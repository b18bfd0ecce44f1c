//! Links that sign a user in once.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::Timestamp;

use crate::types::Moment;

/// A link that signs one user in to the console, once, with the role `member`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Invitation {
    pub id: String,
    /// The name of the user.
    pub user: String,
    pub state: InvitationState,
    #[serde(with = "Moment")]
    pub created_at: Option<Timestamp>,
    /// When the link ends or, once it is accepted, the session.
    #[serde(with = "Moment")]
    pub expiration: Option<Timestamp>,
    /// Returned only when the invitation is created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// What has become of an invitation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum InvitationState {
    #[default]
    Open,
    Accepted,
    /// It has expired, or was revoked, before anybody accepted it.
    Ended,
}

/// A list of invitations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Invitations {
    pub invitations: Vec<Invitation>,
}

/// Whom to invite.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct CreateInvitationRequest {
    /// The name or id of an existing user.
    pub user: String,
    /// The default is in seven days, and the latest in 30.
    #[serde(with = "Moment")]
    pub expiration: Option<Timestamp>,
}
