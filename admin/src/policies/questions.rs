//! `/api/v1/cluster/policy`: questions about policies that Headscale has no path for.
//!
//! `why`, `reach` and `impact` answer from one model of what clients do with their maps: `network` for routes and peers,
//! `inbound` for packet filters and SSH rules, `services` and `domains` for destinations that are not nodes.

mod delivery;
mod difference;
mod domains;
mod groups;
mod impact;
mod inbound;
mod link;
mod network;
mod places;
mod reach;
mod rules;
mod service_notes;
mod services;
#[cfg(test)]
mod tests;
mod why;

use api::{
    policy::{AccessExplanation, PolicyCheckReply, PolicyImpact},
    types::{Policy, WithWarnings},
};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, State};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::Semaphore,
};

pub(crate) use self::network::compiled_in_force;
use self::{network::Network, reach::NodeReach};
use super::v1;
use crate::{
    Api,
    auth::Caller,
    nodes,
    policies::warnings::policy_warnings,
    request::{Json, PolicyJson, Query, Shared, StrictJson},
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
    let parsed = v1::judge(&request.policy, &state)?;
    Ok(Reply(PolicyCheckReply { warnings: policy_warnings(&parsed, &state) }))
}

/// Errors of the current policy, for the cluster status.
pub(crate) fn warnings(state: &State) -> Vec<String> {
    let mend = "to fix it, run hsraft policy get > FILE, edit the file, and run hsraft policy set --file FILE";
    match (state.policy(), state.policy_in_force()) {
        (Some(_), None) => {
            vec![format!("this version cannot read the current policy, so no node can reach another; {mend}")]
        }
        (_, Some(policy)) if !policy.outdated().is_empty() => {
            let outdated: Vec<String> = policy.outdated().iter().map(ToString::to_string).collect();
            vec![format!("the current policy would be rejected if it were set now: {}; {mend}", outdated.join("; "))]
        }
        _ => Vec::new(),
    }
}

/// The connection to explain.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct WhyQuery {
    /// A node or an address.
    src: String,
    /// A node, an address, a service or a domain of an app connector, with or without a port.
    dst: String,
    proto: Option<String>,
}

/// `GET /policy/why`.
pub(crate) async fn why(
    Shared(api): Shared<Api>,
    query: Query<WhyQuery>,
) -> Result<Reply<AccessExplanation>, ApiError> {
    let state = api.read(&query).await?;
    let answer = why::answer(&state, &Network::of(&state), &query.src, &query.dst, query.proto.as_deref());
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
    Ok(Reply(reach::of(&state, nodes::find(&state, &query.node)?.id)))
}

/// One at a time: in a large tailnet each takes a core for seconds.
static COMPARISONS: Semaphore = Semaphore::const_new(1);

/// `POST /policy/impact`: who would gain and lose what against the policy in force.
pub(crate) async fn impact(
    Shared(api): Shared<Api>,
    Json(request): PolicyJson<PolicyRequest>,
) -> Result<Reply<PolicyImpact>, ApiError> {
    let state = api.current().await?;
    v1::judge(&request.policy, &state)?;
    compare(&state, &request.policy).await.map(Reply).map_err(ApiError::invalid)
}

/// How many nodes could no longer reach something under this policy; none if there is too much to compare.
pub async fn nodes_losing_access(state: &state_machine::State, policy: &str) -> Option<usize> {
    Some(compare(state, policy).await.ok()?.nodes_losing_access)
}

async fn compare(state: &state_machine::State, policy: &str) -> Result<PolicyImpact, String> {
    if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
        return impact::of(state, policy);
    }
    let _turn = COMPARISONS.acquire().await;
    tokio::task::block_in_place(|| impact::of(state, policy))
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
    let mut warnings = policy_warnings(&v1::judge(&version.text, &state)?, &state);
    let author = format!("{} (back to {number})", caller.by);
    // "The one before" is another version once somebody else has set a policy.
    let over = state.policy().map(|current| current.number).filter(|_| request.number.is_none());
    api.propose(&caller, Command::RollBackPolicy { to: number, over, author }).await?;
    let after = api.written();
    warnings
        .extend(state.nodes().values().filter_map(|old| nodes::warnings::withdrawn_routes(old, after.node(old.id)?)));
    v1::in_force(&api, version.text.to_string(), warnings)
}
