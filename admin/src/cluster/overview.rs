//! `/api/v1/cluster/overview`: what the console's first page needs beside the status and the history.

use std::time::Duration;

use api::types::Time;
use axum::Json as Reply;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{OnlineCounts, Timestamp};

use crate::{
    context::Api,
    request::{Query, Shared},
    status::ApiError,
};

const EXPIRES_SOON: Duration = Duration::from_secs(14 * 24 * 3600);

/// The progress of the set-up, and the nodes that were online.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Overview {
    has_policy: bool,
    has_recovery_key: bool,
    is_recovery_key_confirmed: bool,
    /// Whether the member that answers has an identity provider.
    has_provider: bool,
    /// Whether an invitation is open, or was accepted in the last week.
    has_invitations: bool,
    /// API keys and OAuth clients that expire within 14 days, without sessions and invitations.
    expiring_keys: usize,
    /// The periods of the last seven days in which the number of online nodes has changed.
    online: Vec<OnlinePeriod>,
    period_secs: u64,
}

/// The number of online nodes during one period.
#[derive(Serialize, JsonSchema)]
struct OnlinePeriod {
    #[serde(with = "Time")]
    began: Timestamp,
    least: u64,
    most: u64,
    /// The number at its end, which holds until the next listed period.
    last: u64,
}

pub(crate) async fn show(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Overview>, ApiError> {
    let (state, now) = (api.read(&query).await?, api.now());
    let of_programs = state.api_keys().values().filter(|key| key.person().is_none() && key.invitation.is_none());
    let period = |(began, OnlineCounts { least, most, last })| OnlinePeriod { began, least, most, last };
    Ok(Reply(Overview {
        has_policy: state.policy().is_some(),
        has_recovery_key: state.recovery_fingerprint().is_some(),
        is_recovery_key_confirmed: state.recovery_confirmed(),
        has_provider: api.options.member_options.current().console_provider.is_some(),
        has_invitations: state.api_keys().values().any(|key| key.invitation.is_some()),
        expiring_keys: of_programs
            .filter(|key| !key.is_expired(now) && key.is_expired(now.after(EXPIRES_SOON)))
            .count(),
        online: state.online_history().map(period).collect(),
        period_secs: OnlineCounts::PERIOD_MS / 1_000,
    }))
}
