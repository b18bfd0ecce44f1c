//! Live diagnosis: why one node does not reach another.
//!
//! [`checks`] runs the checks in order, [`clients`] asks the nodes, and [`findings`] has the texts.

mod checks;
pub(crate) mod clients;
mod findings;
#[cfg(test)]
mod tests;

use api::diagnosis::ConnectionDiagnosis;
use axum::{Extension, Json as Reply};
use limits::offload::SHORT;
use reachability::{Connection, Path};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, NodeId, access::Scope};
use tokio::sync::Semaphore;

use self::clients::Clients;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Shared, StrictJson},
    status::ApiError,
};

/// Each keeps up to twenty calls open at every other member.
const RUNNING_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 300;

struct Slots(Semaphore);

impl Default for Slots {
    fn default() -> Slots {
        Slots(Semaphore::new(RUNNING_MAX))
    }
}

/// The connection to check.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct DiagnoseRequest {
    /// A node.
    src: String,
    /// A node, an address, a service or a domain of an app connector, with or without a port.
    dst: String,
    proto: Option<String>,
}

/// `POST /cluster/diagnose`.
pub(crate) async fn diagnose(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(DiagnoseRequest { src, dst, proto }): StrictJson<DiagnoseRequest>,
) -> Result<Reply<ConnectionDiagnosis>, ApiError> {
    if [&src, &dst].into_iter().chain(&proto).any(|name| name.len() > NAME_BYTES_MAX) {
        return Err(ApiError::invalid(format!("a name can have at most {NAME_BYTES_MAX} bytes")));
    }
    let busy = |_| ApiError::over_quota(format!("this member is running {RUNNING_MAX} diagnoses; try again in 15 s"));
    let slots = api.shared::<Slots>();
    let _slot = slots.0.try_acquire().map_err(busy)?;
    let (state, rights) = api.confirm_for(&caller).await?;
    let found = SHORT.run(|| Connection::find(&state, &src, &dst, proto.as_deref())).await;
    // One answer for what does not exist and what the caller may not see.
    let is_managed = |it: &Connection| {
        rights.manages_node(&state, it.source) && it.receiver.is_some_and(|node| rights.manages_node(&state, node))
    };
    if rights.is_limited() && !found.as_ref().is_ok_and(is_managed) {
        return Err(ApiError::forbidden(
            "you can diagnose only a connection between two nodes that you manage; check the names and the port, or ask an administrator",
        ));
    }
    let mut connection = found.map_err(ApiError::invalid)?;
    let (source, clients) = (connection.source.id, Clients(api.options.ask_client.clone()));
    let record =
        |receiver| api.propose(&caller, Command::DiagnoseConnection { source, receiver, destination: dst.clone() });
    record(connection.receiver.map(|node| node.id)).await?;
    if connection.path == Path::ExitNode
        && connection.policy.allowed
        && let Some(preferences) = clients.preferences(source).await.value()
        && let Some(exit) = preferences.exit_node.parse().ok().and_then(|id| state.node(NodeId(id)))
        && connection.policy.through.contains(&exit.given_name)
    {
        record(Some(exit.id)).await?;
        connection.receiver = Some(exit);
    }
    let reads_policy = rights.read.has(Scope::Policy);
    let diagnosis = checks::run(&state, &connection, &clients, reads_policy).await;
    Ok(Reply(ConnectionDiagnosis { policy: reads_policy.then_some(connection.policy), ..diagnosis }))
}
