//! The posture attributes of a node: those that it reports (`node:`), and those that administrators set (`custom:`).

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::{
    Empty,
    posture::{AttributeValueSchema, NodeAttribute, NodePosture, PostureResult},
    types::{Moment, Time, parse_moment},
};
use axum::{Extension, Json as Reply};
use policy::AttributeValue;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use state_machine::{Command, CustomAttribute, Timestamp, access::Scope};

use crate::{
    caller::Caller,
    context::Api,
    nodes,
    request::{Path, Query, RequiredJson, Shared},
    status::ApiError,
};

/// `GET /node/{id}/posture`.
pub(super) async fn posture(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<NodePosture>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &id)?;
    let values = state.posture_attributes(node);
    let attributes = values.all().into_iter().map(|(name, value)| {
        let custom = node.attributes.get(&name);
        let comment = custom.map(|custom| custom.comment.clone()).unwrap_or_default();
        NodeAttribute { value, expiry: custom.and_then(|custom| custom.expiry), comment, name }
    });
    let postures = state.policy_in_force().map(|policy| policy.postures_of(&values)).unwrap_or_default();
    let postures = postures.into_iter().map(|(name, failure)| {
        let met = failure.is_none();
        let (failed_conditions, message) = failure.map(|it| (it.conditions, it.message)).unwrap_or_default();
        PostureResult { name, met, failed_conditions, message }
    });
    Ok(Reply(NodePosture { attributes: attributes.collect(), postures: postures.collect() }))
}

/// The posture attributes of a device.
#[derive(Serialize, JsonSchema)]
pub(super) struct DeviceAttributes {
    /// Values by name. `custom:` attributes require the scope `devices:posture_attributes:read`.
    #[schemars(with = "BTreeMap<String, AttributeValueSchema>")]
    attributes: BTreeMap<String, AttributeValue>,
    /// When attributes expire, by name. Attributes without an expiry are omitted.
    #[schemars(with = "BTreeMap<String, Time>")]
    expiries: BTreeMap<String, String>,
}

/// `GET device/{id}/attributes`.
pub(super) async fn list(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<DeviceAttributes>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &id)?;
    let mut attributes = state.posture_attributes(node).all();
    // Earlier releases have these two in every reply, and show them to the scope `devices:core`.
    for (name, text) in [("node:os", &node.hostinfo.os), ("node:tsVersion", &node.hostinfo.ipn_version)] {
        attributes.entry(name.to_owned()).or_insert_with(|| AttributeValue::Text(text.clone()));
    }
    if !caller.rights.read.has(Scope::DeviceAttributes) {
        attributes.retain(|name, _| !node.attributes.contains_key(name));
    }
    let shown = node.attributes.iter().filter(|(name, _)| attributes.contains_key(*name));
    let expiries = shown.filter_map(|(name, custom)| Some((name.clone(), custom.expiry?.to_string()))).collect();
    Ok(Reply(DeviceAttributes { attributes, expiries }))
}

/// The new value of a custom attribute.
#[derive(Deserialize, JsonSchema)]
pub(super) struct SetAttributeRequest {
    #[schemars(with = "AttributeValueSchema")]
    value: Value,
    /// When the attribute is removed. Omitted, null or a date in the year 1 means never.
    #[serde(default)]
    #[schemars(with = "Moment")]
    expiry: Option<String>,
    /// The reason for the change, for the audit log.
    comment: Option<String>,
}

/// `POST device/{id}/attributes/{name}`.
pub(super) async fn set(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((id, name)): Path<(String, String)>,
    RequiredJson(request): RequiredJson<SetAttributeRequest>,
) -> Result<Reply<Empty>, ApiError> {
    let value = AttributeValue::deserialize(&request.value)
        .map_err(|_| ApiError::invalid("value must be a string, a whole number, true or false"))?;
    let expiry = parse_expiry(request.expiry.as_deref().unwrap_or_default())?;
    let attribute = CustomAttribute { value, expiry, comment: request.comment.unwrap_or_default() };
    let state = api.current().await?;
    let node = nodes::find(&state, &id)?;
    // An inventory job sends every attribute of every node in each run.
    if node.attributes.get(&name) != Some(&attribute) || !caller.may_skip_log() {
        api.propose(&caller, Command::SetNodeAttribute { node: node.id, name, attribute }).await?;
    }
    Ok(Reply(Empty {}))
}

/// Only Go's zero time means never. Any other time before 1970 is in the past, and must not grant access for ever.
fn parse_expiry(text: &str) -> Result<Option<Timestamp>, ApiError> {
    let is_never = text.is_empty() || text.starts_with("0001-01-01T");
    let expiry = parse_moment(text).map_err(ApiError::invalid)?;
    Ok((!is_never).then(|| expiry.unwrap_or_default()))
}

/// `DELETE device/{id}/attributes/{name}`.
pub(super) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path((id, name)): Path<(String, String)>,
) -> Result<Reply<Empty>, ApiError> {
    let node = nodes::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::DeleteNodeAttribute { node, name }).await?;
    Ok(Reply(Empty {}))
}
