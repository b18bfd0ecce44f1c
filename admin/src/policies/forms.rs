//! `/api/v1/cluster/policy/edit`: computes the text after an edit. Setting it is a separate request.

mod sections;
#[cfg(test)]
mod tests;

use api::policy::{
    forms::{EditedPolicy, PolicyEdit},
    lines::differences,
};
use axum::Json as Reply;
use limits::offload::SHORT;
use policy::hujson::edit::Text;
use schemars::JsonSchema;
use serde::Deserialize;

use super::v2;
use crate::{
    context::Api,
    request::{Json, Query, Shared, StrictPolicyJson},
    status::ApiError,
};

/// A policy and a change of it.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct EditPolicyRequest {
    /// A draft. By default, the current policy.
    policy: Option<String>,
    /// Without it, the policy is only read.
    edit: Option<PolicyEdit>,
}

pub(crate) async fn edit(
    Shared(api): Shared<Api>,
    query: Query,
    Json(request): StrictPolicyJson<EditPolicyRequest>,
) -> Result<Reply<EditedPolicy>, ApiError> {
    let state = api.read(&query).await?;
    let current = v2::text(&state);
    let edited = SHORT.run(|| {
        let mut text = Text::parse(request.policy.unwrap_or_else(|| current.to_owned()))?;
        request.edit.map_or(Ok(()), |edit| sections::apply(&mut text, edit))?;
        let edited = sections::read(&text)?;
        let (diff, etag) = (differences(current, &edited.policy), v2::etag(current));
        Ok::<_, String>(EditedPolicy {
            diff,
            etag,
            managed_in_file: api.options.policy_file,
            managed_externally: state.settings().policy_managed_externally,
            external_link: state.settings().policy_external_link.clone(),
            ..edited
        })
    });
    edited.await.map(Reply).map_err(ApiError::invalid)
}
