use policy::AttributeValue;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::time::Timestamp;

/// A posture attribute that an administrator or an integration has set on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "StoredAttribute")]
pub struct CustomAttribute {
    /// A string, an integer or a boolean.
    #[schemars(schema_with = "value_schema")]
    pub value: AttributeValue,
    /// When the attribute is removed. Absent means never.
    #[serde(default)]
    pub expiry: Option<Timestamp>,
    /// Why it was set.
    #[serde(default)]
    pub comment: String,
}

fn value_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({"anyOf": [{"type": "string"}, {"type": "integer"}, {"type": "boolean"}]})
}
