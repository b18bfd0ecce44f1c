//! `/api/v1/cluster/policy`: questions about policies that Headscale has no path for.

use api::{
    policy::{
        AccessExplanation, PolicyCheckReply, PolicyImpact, PolicySize,
        review::{AccessMatrix, AccessReview},
    },
    types::{Policy, WithWarnings},
};
use axum::{
    Extension, Json as Reply,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use limits::offload::{LONG, SHORT};
use reachability::{
    coverage, impact, matrix,
    reach::{self, NodeReach},
    review,
};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, NodeId, State};

use super::v1;
use crate::{
    caller::Caller,
    context::Api,
    nodes,
    policy_warnings::policy_warnings,
    request::{Json, PolicyJson, Query, Shared, StrictJson, StrictPolicyJson},
    signature::{Output, Signature},
    status::ApiError,
};

/// A policy to check.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct PolicyRequest {
    policy: String,
}

/// `POST /policy/check`: as `/api/v1/policy/check`, with warnings.
pub(crate) async fn check(
    Shared(api): Shared<Api>,
    Json(request): PolicyJson<PolicyRequest>,
) -> Result<Reply<PolicyCheckReply>, ApiError> {
    let state = api.current().await?;
    let check = || {
        let (parsed, size) = v1::judge_with_size(&request.policy, &state)?;
        let size = PolicySize::of(size, |id| state.node(NodeId(id)).map(|node| node.given_name.clone()));
        Ok(Reply(PolicyCheckReply { warnings: policy_warnings(&parsed, &state), size: Some(size) }))
    };
    SHORT.run(check).await
}

/// The connection to explain.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct WhyQuery {
    /// A node, an address, a user, a tag or a group.
    src: String,
    /// The same, a service or a domain of an app connector, with or without a port.
    dst: String,
    proto: Option<String>,
}

/// `GET /policy/why`.
pub(crate) async fn why(
    Shared(api): Shared<Api>,
    query: Query<WhyQuery>,
) -> Result<Reply<AccessExplanation>, ApiError> {
    let state = api.read(&query).await?;
    let answer = LONG.run(|| coverage::explain(&state, &query.src, &query.dst, query.proto.as_deref())).await;
    answer.map(Reply).map_err(ApiError::invalid)
}

/// Which node.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ReachQuery {
    /// The name or id of the node.
    node: String,
}

/// `GET /policy/reach`: who reaches a node, and whom it reaches.
pub(crate) async fn reach(Shared(api): Shared<Api>, query: Query<ReachQuery>) -> Result<Reply<NodeReach>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &query.node)?.id;
    Ok(Reply(SHORT.run(|| reach::of(&state, node)).await))
}

/// `GET /policy/destinations`: also for the node's user.
pub(crate) async fn destinations(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<ReachQuery>,
) -> Result<Reply<reach::Destinations>, ApiError> {
    let node = nodes::find(&*api.read(&query).await?, &query.node)?.id;
    // The caller's view has no peers.
    let state = api.backend.latest();
    let queue = if caller.rights.is_limited() { &LONG } else { &SHORT };
    Ok(Reply(queue.run(|| reach::destinations(&state, node)).await))
}

/// Whose access to show, and under which policy.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ReviewRequest {
    /// A node, user, group, tag, service, address, subnet, host or IP set, or `*` for everything.
    subject: String,
    /// A draft. By default, the current policy.
    policy: Option<String>,
}

/// `POST /policy/access`.
pub(crate) async fn review(
    Shared(api): Shared<Api>,
    query: Query,
    Json(request): StrictPolicyJson<ReviewRequest>,
) -> Result<Reply<AccessReview>, ApiError> {
    under(&*api.read(&query).await?, request.policy, |state| review::of(state, &request.subject)).await.map(Reply)
}

pub(crate) struct Csv(String);

impl IntoResponse for Csv {
    fn into_response(self) -> Response {
        ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], self.0).into_response()
    }
}

impl Output for Csv {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<String>(StatusCode::OK, "text/csv");
    }
}

/// `POST /policy/access/csv`.
pub(crate) async fn export(
    Shared(api): Shared<Api>,
    query: Query,
    Json(request): StrictPolicyJson<ReviewRequest>,
) -> Result<Csv, ApiError> {
    under(&*api.read(&query).await?, request.policy, |it| review::of(it, &request.subject)?.to_csv()).await.map(Csv)
}

/// The policy to show.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct MatrixRequest {
    /// A draft. By default, the current policy.
    policy: Option<String>,
}

/// `POST /policy/matrix`.
pub(crate) async fn matrix(
    Shared(api): Shared<Api>,
    query: Query,
    Json(request): StrictPolicyJson<MatrixRequest>,
) -> Result<Reply<AccessMatrix>, ApiError> {
    under(&*api.read(&query).await?, request.policy, matrix::of).await.map(Reply)
}

/// Answers from the state as it would be with the draft.
async fn under<T>(
    state: &State,
    draft: Option<String>,
    answer: impl FnOnce(&State) -> Result<T, String>,
) -> Result<T, ApiError> {
    LONG.run(|| {
        let Some(text) = draft else { return answer(state).map_err(ApiError::invalid) };
        v1::judge(&text, state)?;
        let state = state.preview(Command::SetPolicy { text: text.into(), author: "draft".into() })?;
        answer(&state).map_err(ApiError::invalid)
    })
    .await
}

/// `POST /policy/impact`: who would gain and lose what against the policy in force.
pub(crate) async fn impact(
    Shared(api): Shared<Api>,
    Json(request): PolicyJson<PolicyRequest>,
) -> Result<Reply<PolicyImpact>, ApiError> {
    let state = api.current().await?;
    SHORT.run(|| v1::judge(&request.policy, &state)).await?;
    compare(&state, &request.policy).await.map(Reply).map_err(ApiError::invalid)
}

/// Why a policy from a file must not be proposed: it is invalid, or exceeds the budget.
pub async fn check_policy_file(state: &State, text: &str) -> Option<String> {
    let check = || match policy::Policy::parse(text) {
        Ok(parsed) => parsed.policy.check_size(state.inventory()).err(),
        Err(error) => Some(error),
    };
    SHORT.run(check).await.map(|error| error.to_string())
}

/// How many nodes could no longer reach something under this policy; none if there is too much to compare.
pub async fn nodes_losing_access(state: &state_machine::State, policy: &str) -> Option<usize> {
    Some(compare(state, policy).await.ok()?.nodes_losing_access)
}

async fn compare(state: &state_machine::State, policy: &str) -> Result<PolicyImpact, String> {
    LONG.run(|| impact::of(state, policy)).await
}

/// The policy version to restore.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct RollbackRequest {
    /// The version number. The default is the version before the current one.
    number: Option<u64>,
}

/// `POST /policy/rollback`: an older text is set again, as a new version.
pub(crate) async fn rollback(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictJson<RollbackRequest>,
) -> Result<Reply<WithWarnings<Policy>>, ApiError> {
    let state = api.current().await?;
    let history = state.policy_history();
    let number = match request.number {
        Some(number) => number,
        None => {
            let before = history.values().rev().nth(1).map(|version| version.number);
            before.ok_or_else(|| ApiError::invalid("there is no earlier policy"))?
        }
    };
    let version = history
        .get(&number)
        .ok_or_else(|| ApiError::not_found(format!("policy {number} not found; see: hsraft policy history")))?;
    v1::refuse_in_file_mode(&api)?;
    let mut warnings = SHORT.run(|| v1::judge(&version.text, &state).map(|it| policy_warnings(&it, &state))).await?;
    let author = format!("{} (back to {number})", caller.by);
    // "The one before" is another version once somebody else has set a policy.
    let over = state.policy().map(|current| current.number).filter(|_| request.number.is_none());
    api.propose(&caller, Command::RollBackPolicy { to: number, over, author }).await?;
    let after = api.written();
    warnings.extend(state.nodes().values().filter_map(|old| health::nodes::withdrawn_routes(old, after.node(old.id)?)));
    v1::in_force(&api, version.text.to_string(), warnings)
}
