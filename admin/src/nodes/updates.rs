//! The update of one device's client.

use api::updates::{UpdateStatus, read_answer};
use axum::{Extension, Json as Reply};
use raft::ClientQuestion;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, Outcome, Timestamp, UpdateAnswer};

use crate::{
    caller::Caller,
    context::Api,
    nodes,
    request::{Path, Query, Shared},
    status::ApiError,
};

/// How to update.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct UpdateQuery {
    /// Also interrupt Tailscale SSH sessions on the device.
    force: bool,
}

/// `GET device/{id}/update-status`.
pub(crate) async fn status(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<UpdateStatus>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(UpdateStatus::of(&state, nodes::find(&state, &id)?, api.now())))
}

/// `POST device/{id}/update-client`: succeeds only if the client has started its update.
pub(crate) async fn start(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    query: Query<UpdateQuery>,
) -> Result<Reply<UpdateStatus>, ApiError> {
    let row = nodes::find(&*api.current().await?, &id)?.clone();
    let (node, name) = (row.id, &row.given_name);
    let Outcome::Changed(at) = api.propose(&caller, Command::BeginClientUpdate { node, is_automatic: false }).await?
    else {
        return Err(ApiError::not_found("node not found"));
    };
    let answer =
        read_answer((api.options.ask_client)(node, ClientQuestion::Update { force: query.force }).await.as_deref());
    // The member reports what it has seen; no caller may.
    let finish = Command::FinishClientUpdate { node, requested_at: Timestamp(at), answer: answer.clone() };
    if let Err(error) = api.backend.propose("client update", finish).await {
        tracing::warn!(%node, ?error, "cannot record a client's answer to the request to update");
    }
    match answer {
        UpdateAnswer::Started => Ok(Reply(UpdateStatus::of(&api.backend.latest(), &row, api.now()))),
        UpdateAnswer::Silent => Err(ApiError::invalid(format!(
            "{name} did not answer, and may have started its update all the same; see: hsraft nodes update-status"
        ))),
        UpdateAnswer::Refused(why) => {
            let remedy = match row.hostinfo.allows_update() {
                true => "update it on its own machine, or try again later",
                false => "to allow updates, run on it: tailscale set --auto-update",
            };
            Err(ApiError::invalid(format!("{name} has refused to update: {why}; {remedy}")))
        }
    }
}
