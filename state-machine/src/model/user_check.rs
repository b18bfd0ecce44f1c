use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use super::{member::SealedSecret, role::Role, time::Timestamp};

/// What automatic offboarding knows about one user. It is not part of the user's row, which maps are made from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct UserCheck {
    /// The refresh token; none once the user is offboarded.
    pub token: Option<SealedSecret>,
    /// The provider kept the token at its last use, so a lost response cannot have replaced it.
    pub is_reusable: bool,
    /// The provider may have replaced the token, so its rejection says nothing about the user.
    pub is_in_doubt: bool,
    /// The revision of the last sign-in or of the start of the last check. A result counts only for this one.
    pub version: u64,
    /// The start of a check that has no result yet.
    pub begun_at: Option<Timestamp>,
    pub checked_at: Timestamp,
    /// When the provider last sent the user's claims.
    pub confirmed_at: Option<Timestamp>,
    /// Consecutive checks without a usable answer.
    pub failures: u32,
    /// The provider has rejected a token that was in doubt, or too old.
    pub is_lost: bool,
    /// Why the last check did not confirm the user.
    pub detail: String,
    pub loss: Option<PendingLoss>,
    /// When a check last took access away.
    pub reduced_at: Option<Timestamp>,
    /// When the first token of this series was issued; absent if that was below feature level 9.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signed_in_at: Option<Timestamp>,
}

/// An answer that would take access away, and has not been applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingLoss {
    pub answer: ProviderAnswer,
    pub since: Timestamp,
    /// It looks like a fault of the provider, so only an administrator applies it.
    pub is_held: bool,
}

/// What the provider says about a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProviderAnswer {
    Claims {
        groups: BTreeSet<String>,
        role: Role,
        /// False if the `allowed_*` rules exclude the user.
        qualifies: bool,
    },
    /// The token is invalid.
    Rejected,
    /// The same, with the account as the stated reason.
    Disabled,
    /// The same, with the age of the token or of the sign-in as the stated reason.
    TokenAged,
    /// The token is valid, but the claims that described the user are gone.
    ClaimsLost,
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckResult {
    /// None if the check failed.
    pub answer: Option<ProviderAnswer>,
    pub detail: String,
    pub token: TokenUse,
    /// The check failed at the provider, and not in the cluster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provider_failed: bool,
}

/// What a check did to the refresh token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TokenUse {
    #[default]
    NotRedeemed,
    /// The request was sent, and its response is missing.
    Unknown,
    Redeemed {
        next: SealedSecret,
        is_same: bool,
    },
}

/// The time between two checks of a user, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CheckInterval(pub u64);

impl Default for CheckInterval {
    fn default() -> CheckInterval {
        CheckInterval(3_600)
    }
}

impl CheckInterval {
    pub fn is_default(&self) -> bool {
        *self == CheckInterval::default()
    }

    pub fn duration(self) -> Duration {
        Duration::from_secs(self.0)
    }
}

impl UserCheck {
    /// Whether the cluster has lost a result, and the provider has reported no error since. Only then may the access
    /// token answer instead: Dex still accepts that of a deleted account, for which a refresh fails.
    pub fn lacks_only_a_result(&self) -> bool {
        let was_refused = self.is_lost || self.loss.as_ref().is_some_and(|loss| loss.answer.is_refusal());
        self.is_in_doubt && self.failures == 0 && !was_refused
    }

    /// The loss that is being compared with the answers for other users.
    pub(crate) fn undecided_loss(&self) -> Option<&PendingLoss> {
        self.loss.as_ref().filter(|loss| !loss.is_held)
    }
}

impl ProviderAnswer {
    pub(crate) fn is_refusal(&self) -> bool {
        !matches!(self, ProviderAnswer::Claims { .. })
    }
}
