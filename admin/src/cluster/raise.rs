//! The API on the Unix socket of a member whose data is still below the serving level: only what helps to raise it.

use api::{Empty, cluster::UpgradeStatus};
use axum::{
    Json as Reply, Router,
    extract::State as Shared,
    routing::{delete, get, post},
};
use health::RaftView;
use raft::Cluster;
use state_machine::{Command, Proposer, SERVING_LEVEL, codes};

use super::{
    members::{self, RemoveMemberQuery},
    upgrade::{self, FinalizeRequest},
};
use crate::{
    backend::Backend,
    request::{Json, Path, Query, StrictJson},
    status::ApiError,
};

/// Whoever may open the socket, as the audit log names them.
const CALLER: &str = "cli";

/// Every other request is told what the member waits for.
pub fn router_until_raised(cluster: Cluster) -> Router {
    Router::new()
        .route("/api/v1/cluster/upgrade", get(status))
        .route("/api/v1/cluster/upgrade/finalize", post(finalize))
        .route("/api/v1/cluster/members/{member}", delete(remove))
        .fallback(not_yet)
        .with_state(cluster)
}

async fn not_yet(Shared(cluster): Shared<Cluster>) -> ApiError {
    let obstacle = cluster.raise_obstacle().borrow().clone();
    ApiError::unfit(&codes::RAISE_PENDING, format!("this member does not serve yet: {obstacle}"))
}

/// The lists that the usual message names are not served yet.
fn unknown(what: &str) -> ApiError {
    ApiError::not_found(format!("{what} is not found, and nothing was changed; see: hsraft cluster upgrade status"))
}

async fn status(Shared(cluster): Shared<Cluster>) -> Reply<UpgradeStatus> {
    let state = cluster.latest();
    let waiting_for = (state.feature_level() < SERVING_LEVEL).then(|| cluster.raise_obstacle().borrow().clone());
    Reply(UpgradeStatus { waiting_for, ..upgrade::view(&state, &RaftView::of(&cluster)) })
}

/// Raises the level only so far that the members serve. A further level is a decision of its own.
async fn finalize(
    Shared(cluster): Shared<Cluster>,
    Json(request): StrictJson<FinalizeRequest>,
) -> Result<Reply<UpgradeStatus>, ApiError> {
    let admins = request.admins_in(&cluster.latest()).map_err(|_| unknown("a user of --admins"))?;
    let raise = Command::RaiseFeatureLevel { level: SERVING_LEVEL, at_once: true };
    if !matches!(Backend::propose_as(&cluster, cluster.new_request(), CALLER.into(), raise).await, Ok(Ok(_))) {
        return Err(not_yet(Shared(cluster)).await);
    }
    for command in cluster.latest().commands_to_appoint(&admins) {
        let proposer = Proposer { by: CALLER.into(), api: Some(Box::default()) };
        Backend::propose_as(&cluster, cluster.new_request(), proposer, command).await??;
    }
    Ok(status(Shared(cluster)).await)
}

async fn remove(
    Shared(cluster): Shared<Cluster>,
    Path(name): Path<String>,
    query: Query<RemoveMemberQuery>,
) -> Result<Reply<Empty>, ApiError> {
    let member = members::find(&cluster.latest(), &name).map_err(|_| unknown(&format!("member {name:?}")))?;
    if cluster.leader().is_none() {
        return Err(not_yet(Shared(cluster)).await);
    }
    Backend::remove_member(&cluster, member, query.risk_quorum, CALLER.into()).await?;
    Ok(Reply(Empty {}))
}
