//! Swagger 2.0, for clients that were generated from Headscale's document. They want its operations and no others.

use serde_json::{Map, Value, json};

use super::document::{Family, SCHEMAS, each_object, operations};

/// Headscale's names of definitions begin with `v1`.
const DEFINITIONS: &str = "#/definitions/v1";

pub(super) fn convert(openapi: &Value) -> Value {
    let (mut paths, error) = (json!({}), &openapi["components"]["responses"]["Error"]);
    for operation in operations().filter(|operation| Family::of(operation.path) == Family::Headscale) {
        let method = operation.method.to_lowercase();
        paths[operation.path][&method] =
            convert_operation(&openapi["paths"][operation.path][&method], error, operation.id);
    }
    let (mut definitions, mut wanted) = (Map::new(), convert_schemas(&mut paths));
    while let Some(name) = wanted.pop() {
        let mut schema = openapi["components"]["schemas"][&name].clone();
        let references = convert_schemas(&mut schema);
        if definitions.insert(format!("v1{name}"), schema).is_none() {
            wanted.extend(references);
        }
    }
    json!({
        "swagger": "2.0",
        "info": openapi["info"],
        "consumes": ["application/json"],
        "produces": ["application/json"],
        "securityDefinitions": { "key": { "type": "apiKey", "name": "Authorization", "in": "header" } },
        "security": [{ "key": [] }],
        "paths": paths,
        "definitions": definitions,
    })
}

fn convert_operation(operation: &Value, error: &Value, id: &str) -> Value {
    let mut parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
    for parameter in parameters.iter_mut().filter_map(Value::as_object_mut) {
        if let Some(Value::Object(schema)) = parameter.remove("schema") {
            parameter.extend(schema);
        }
    }
    let schema = |holder: &Value| holder["content"]["application/json"]["schema"].clone();
    if let Some(body) = operation.get("requestBody") {
        parameters.push(json!({ "name": "body", "in": "body", "required": true, "schema": schema(body) }));
    }
    let response = |response: &Value| json!({ "description": response["description"], "schema": schema(response) });
    json!({
        "operationId": format!("HeadscaleService_{id}"),
        "tags": ["HeadscaleService"],
        "summary": operation["summary"],
        "parameters": parameters,
        "responses": { "200": response(&operation["responses"]["200"]), "default": response(error) },
    })
}

/// Swagger has neither null nor choices of types. Returns the names that are referred to.
fn convert_schemas(value: &mut Value) -> Vec<String> {
    let mut names = Vec::new();
    each_object(value, &mut |schema| {
        if let Some(Value::Array(choices)) = schema.remove("anyOf") {
            schema.extend(choices.first().and_then(Value::as_object).cloned().unwrap_or_default());
            schema.insert("x-nullable".into(), true.into());
        }
        if let Some(Value::Array(kinds)) = schema.get("type").cloned() {
            schema["type"] = kinds[0].clone();
            schema.insert("x-nullable".into(), kinds.iter().any(|kind| kind == "null").into());
        }
        if schema.remove("patternProperties").is_some() {
            schema.remove("additionalProperties");
        }
        if schema.get("type").is_some_and(|kind| kind == "array") {
            schema.entry("items").or_insert_with(|| json!({ "type": "object" }));
        }
        if let Some(name) = schema.get("$ref").and_then(Value::as_str).and_then(|to| to.strip_prefix(SCHEMAS)) {
            names.push(name.to_owned());
            schema["$ref"] = format!("{DEFINITIONS}{name}").into();
        }
    });
    names
}
