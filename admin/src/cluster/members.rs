//! Members: list, remove, transfer leadership, status.

use std::time::Duration;

use api::{
    Empty,
    cluster::{ConnectedMember, MemberList},
    types,
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, MemberId, MemberRole, MemberState, State};
use tokio::time::{Instant, sleep};

use crate::{
    caller::Caller,
    cluster::live::TimedStatus,
    context::{Api, QUORUM_TIMEOUT},
    request::{Json, Path, Query, Shared},
    status::ApiError,
};

/// Options for listing members.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct MemberListQuery {
    /// Include removed members.
    all: bool,
}

/// `GET /cluster/members`.
pub(crate) async fn list(
    Shared(api): Shared<Api>,
    query: Query<MemberListQuery>,
) -> Result<Reply<MemberList>, ApiError> {
    await_reports(&api).await;
    let state = api.read(&query).await?;
    Ok(Reply(health::member_list(&state, &api.backend.raft_view(), query.all)))
}

/// `GET /cluster/status`: always an answer, also without a quorum.
pub(crate) async fn status(Shared(api): Shared<Api>) -> Reply<TimedStatus> {
    // Brings this member up to date; or, after a failure a moment ago, waits until that has been noticed.
    let _ = tokio::time::timeout(QUORUM_TIMEOUT, api.backend.confirm()).await;
    await_reports(&api).await;
    Reply(TimedStatus::of(&api))
}

/// After an election or a join, the members' reports are some round trips away.
async fn await_reports(api: &Api) {
    const WAIT_MAX: Duration = Duration::from_secs(2);
    const POLL_INTERVAL: Duration = Duration::from_millis(50);
    let until = Instant::now() + WAIT_MAX;
    while Instant::now() < until && health::lacks_only_reports(&api.backend.latest(), &api.backend.raft_view()) {
        sleep(POLL_INTERVAL).await;
    }
}

/// Where another member is now.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ConnectRequest {
    /// Its host and peer port, such as `203.0.113.7:7443`.
    #[schemars(length(max = ADDRESS_BYTES_MAX))]
    address: String,
}

/// A DNS name and a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// `POST /cluster/connect`.
pub(crate) async fn connect(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(ConnectRequest { address }): Json<ConnectRequest>,
) -> Result<Reply<ConnectedMember>, ApiError> {
    if address.len() > ADDRESS_BYTES_MAX || !address.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(ApiError::invalid("the address must be host:port, such as 203.0.113.7:7443"));
    }
    let member = api.backend.connect_to(&address).await?;
    tracing::info!(by = caller.by, %member, address, "connected to a member at the given address");
    Ok(Reply(ConnectedMember { name: health::name_of(&api.backend.latest(), member) }))
}

/// The target of a leadership transfer.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct TransferLeaderRequest {
    /// The name or id of the new leader. Empty means the most up-to-date member.
    #[serde(with = "types::NameOrId")]
    to: String,
}

/// `POST /cluster/transfer-leader`.
pub(crate) async fn transfer_leader(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): Json<TransferLeaderRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let to = match request.to.as_str() {
        "" => None,
        text => Some(find(&*api.current().await?, text)?),
    };
    let wanted = if request.to.is_empty() { "the member with the newest log" } else { &request.to };
    tracing::info!(by = caller.by, to = wanted, "transferring leadership");
    api.backend.transfer_leader(to).await?;
    Ok(Reply(Empty {}))
}

/// The new role of a member.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetRoleRequest {
    #[schemars(extend("enum" = ["voter", "learner"]))]
    role: String,
    /// Apply the change even if the number of voters becomes even.
    force: bool,
}

/// `POST /cluster/members/{id}/role`: the leader makes it so when it is safe.
pub(crate) async fn set_role(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): Json<SetRoleRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let id = find(&*api.current().await?, &id)?;
    let role = match request.role.as_str() {
        "voter" => MemberRole::Voter,
        "learner" => MemberRole::Learner,
        other => return Err(ApiError::invalid(format!("role is {other:?}; it must be voter or learner"))),
    };
    api.propose(&caller, Command::SetMemberRole { id, role, insist: request.force && role == MemberRole::Voter })
        .await?;
    Ok(Reply(Empty {}))
}

/// Whether to drain a member or return it to service.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetDrainingRequest {
    draining: bool,
}

/// `POST /cluster/members/{id}/draining`.
pub(crate) async fn set_draining(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): Json<SetDrainingRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let id = find(&*api.current().await?, &id)?;
    api.propose(&caller, Command::SetMemberDraining { id, draining: request.draining }).await?;
    Ok(Reply(Empty {}))
}

/// Options for removing a member.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct RemoveMemberQuery {
    /// Remove the member even if the remaining members would have no quorum.
    pub(super) risk_quorum: bool,
}

/// `DELETE /cluster/members/{id}`: for ever; the id never comes back.
pub(crate) async fn remove(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    query: Query<RemoveMemberQuery>,
) -> Result<Reply<Empty>, ApiError> {
    let id = find(&*api.current().await?, &id)?;
    let raft_view = api.backend.raft_view();
    if raft_view.voters.len() == 1 && raft_view.voters.contains(&id) {
        return Err(ApiError::invalid("the last voter cannot be removed; a cluster needs at least one voter"));
    }
    api.backend.remove_member(id, query.risk_quorum, api.proposer(&caller)).await?;
    Ok(Reply(Empty {}))
}

/// Finds an active member by name or id.
pub(crate) fn find(state: &State, text: &str) -> Result<MemberId, ApiError> {
    let active = || state.members().values().filter(|member| member.state == MemberState::Active);
    let by_id = || text.parse().ok().and_then(|id| active().find(|member| member.id == MemberId(id)));
    active()
        .find(|member| member.name == text)
        .or_else(by_id)
        .map(|member| member.id)
        .ok_or_else(|| ApiError::not_found(format!("member not found: {text:?}; see: hsraft member list")))
}
