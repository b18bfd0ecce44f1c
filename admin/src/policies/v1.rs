//! `/api/v1/policy`: the current policy and its earlier versions.

use ::policy::{ParsedPolicy, budget::PolicySize};
use api::{
    Empty,
    types::{Policy, PolicyHistory, PolicyVersion, WithWarnings},
};
use axum::{Extension, Json as Reply, http::HeaderMap};
use limits::offload::SHORT;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::State;

use crate::{
    caller::Caller,
    context::Api,
    policy_warnings::policy_warnings,
    request::{Json, PolicyJson, Query, Shared, StrictPolicyJson, agent},
    status::ApiError,
};

/// Selects a policy version.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct PolicyQuery {
    /// Not in Headscale: the number of an earlier version.
    number: Option<u64>,
}

/// `GET /policy`.
pub(crate) async fn latest(Shared(api): Shared<Api>, query: Query<PolicyQuery>) -> Result<Reply<Policy>, ApiError> {
    let state = api.read(&query).await?;
    let version = match query.number {
        Some(number) => {
            let version = state.policy_history().get(&number);
            version
                .ok_or_else(|| ApiError::not_found(format!("policy {number} not found; see: hsraft policy history")))?
        }
        None => state.policy().ok_or_else(ApiError::no_policy)?,
    };
    Ok(Reply(Policy { policy: version.text.to_string(), updated_at: Some(version.set_at) }))
}

/// The same for REST. Scripts know by the error that no policy is set, but consoles for Headscale fail on it. They get
/// the policy that has the same effect, with a time: without one, Headplane does not let it be edited.
pub(crate) async fn latest_rest(
    api: Shared<Api>,
    headers: HeaderMap,
    query: Query<PolicyQuery>,
) -> Result<Reply<Policy>, ApiError> {
    if agent::is_headscale_console(&headers) && query.number.is_none() && api.read(&query).await?.policy().is_none() {
        return Ok(Reply(Policy { policy: ALLOW_ALL.to_owned(), updated_at: Some(api.now()) }));
    }
    latest(api, query).await
}

/// Options for listing policy versions.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct HistoryQuery {
    /// Include the text of each version.
    text: bool,
}

/// `GET /policy/history`: newest first.
pub(crate) async fn history(
    Shared(api): Shared<Api>,
    query: Query<HistoryQuery>,
) -> Result<Reply<PolicyHistory>, ApiError> {
    let state = api.read(&query).await?;
    let history = state.policy_history().values().rev().map(|version| PolicyVersion {
        number: version.number,
        author: version.author.clone(),
        set_at: Some(version.set_at),
        size: version.text.len() as u64,
        policy: if query.text { version.text.to_string() } else { String::new() },
    });
    Ok(Reply(PolicyHistory { history: history.collect() }))
}

/// The new policy text.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetPolicyRequest {
    pub policy: String,
    /// Not in Headscale: the policy is set only if the current one has this ETag.
    pub etag: Option<String>,
}

/// `PUT /policy`.
pub(crate) async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(request): StrictPolicyJson<SetPolicyRequest>,
) -> Result<Reply<WithWarnings<Policy>>, ApiError> {
    let seen = request.etag.as_deref().map(crate::etag::bare);
    let warnings = super::v2::replace(&api, &caller, &request.policy, seen).await?;
    in_force(&api, request.policy, warnings)
}

/// `POST /policy/check`: whether [`set`] would take it.
pub(crate) async fn check(
    Shared(api): Shared<Api>,
    Json(request): PolicyJson<SetPolicyRequest>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let state = api.current().await?;
    let warnings = SHORT.run(|| judge(&request.policy, &state).map(|it| policy_warnings(&it, &state))).await?;
    Ok(Reply(WithWarnings { reply: Empty {}, warnings }))
}

/// The policy that Headscale has without one.
const ALLOW_ALL: &str = r#"{"acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]}]}"#;

/// Texts that mean nothing, and those whose own tests fail in this tailnet, do not enter the log; it would refuse them
/// too. The first words are Headscale's; consoles look for them.
pub(crate) fn judge(text: &str, state: &State) -> Result<ParsedPolicy, ApiError> {
    judge_with_size(text, state).map(|(parsed, _)| parsed)
}

pub(crate) fn judge_with_size(text: &str, state: &State) -> Result<(ParsedPolicy, PolicySize), ApiError> {
    if text.trim().is_empty() {
        return Err(ApiError::invalid(format!(
            "parsing policy from bytes: the policy is empty; to allow everything: {ALLOW_ALL}"
        )));
    }
    let rejected = |error: &dyn std::fmt::Display| ApiError::invalid(format!("parsing policy from bytes: {error}"));
    let parsed = ::policy::Policy::parse(text).map_err(|error| rejected(&error))?;
    let tailnet = state.inventory_for(&parsed.policy);
    let size = parsed.policy.check_size(tailnet.clone()).map_err(|error| rejected(&error))?;
    let names = |id| state.node(state_machine::NodeId(id)).map(|node| node.given_name.clone());
    parsed.policy.check_edit(state.policy_before_edit(), &tailnet, Some(&names)).map_err(|error| rejected(&error))?;
    Ok((parsed, size))
}

/// The text begins as Headscale's does.
pub(crate) fn refuse_in_file_mode(api: &Api) -> Result<(), ApiError> {
    match api.options.policy_file {
        true => Err(ApiError::invalid(
            "update is disabled for modes other than 'database': this member reads the policy from policy.path; change \
             that file and run hsraft settings reload, or set policy.mode to database",
        )),
        false => Ok(()),
    }
}

/// What [`set`] shows.
pub(crate) fn in_force(
    api: &Api,
    policy: String,
    mut warnings: Vec<String>,
) -> Result<Reply<WithWarnings<Policy>>, ApiError> {
    let state = api.written();
    let version = state.policy().ok_or_else(ApiError::no_policy)?;
    warnings.extend(health::nodes::outlived_approvals(&state));
    let reply = Policy { policy, updated_at: Some(version.set_at) };
    Ok(Reply(WithWarnings { reply, warnings }))
}
