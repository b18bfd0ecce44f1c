//! The posture of a node, as `/api/v1/node/{id}/posture` shows it.

use std::borrow::Cow;

use policy::AttributeValue;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use state_machine::Timestamp;

use crate::types::Moment;

/// The attributes of a node, and the postures that it meets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodePosture {
    pub attributes: Vec<NodeAttribute>,
    /// Every posture of the policy.
    pub postures: Vec<PostureResult>,
}

/// An attribute that the node reports (`node:`) or that an administrator has set (`custom:`).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeAttribute {
    pub name: String,
    #[schemars(with = "AttributeValueSchema")]
    pub value: AttributeValue,
    /// When the attribute is removed. Null if it does not expire.
    #[serde(with = "Moment")]
    pub expiry: Option<Timestamp>,
    pub comment: String,
}

/// Whether a node meets a posture.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PostureResult {
    /// The name, such as `posture:managed`.
    pub name: String,
    pub met: bool,
    /// The conditions that do not hold, as they are written in the policy.
    pub failed_conditions: Vec<String>,
    /// The posture's `endUserMessage`, if it is not met and has one.
    pub message: Option<String>,
}

/// The schema of an [`AttributeValue`], for `#[schemars(with = "…")]`.
pub struct AttributeValueSchema;

impl JsonSchema for AttributeValueSchema {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "AttributeValue".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["string", "integer", "boolean"] })
    }
}
