//! Cluster time: compared with the clocks, and set back to them.

use api::cluster::ClockStatus;
use axum::{Extension, Json as Reply};
use state_machine::Command;

use crate::{caller::Caller, context::Api, request::Shared, status::ApiError};

/// `GET /cluster/clock`.
pub(crate) async fn status(Shared(api): Shared<Api>) -> Result<Reply<ClockStatus>, ApiError> {
    let state = api.current().await?;
    Ok(Reply(ClockStatus::of(&state, (api.options.now)())))
}

/// `POST /cluster/clock/reset`: answers with what it found. A reset ends all logins in progress, so it is made only if
/// the time is ahead.
pub(crate) async fn reset(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Reply<ClockStatus>, ApiError> {
    let state = api.current().await?;
    let before = ClockStatus::of(&state, (api.options.now)());
    if before.is_ahead {
        api.propose(&caller, Command::ResetClock).await?;
    }
    Ok(Reply(before))
}
