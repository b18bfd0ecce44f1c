//! The OpenAPI 3.1 document.

use std::collections::BTreeSet;

use api::version;
use schemars::{Schema, SchemaGenerator, generate::SchemaSettings};
use serde_json::{Map, Value, json};

use crate::{
    console::session,
    oauth,
    route::{self, Operation},
    signature::Signature,
    status::Problem,
    v2::TailscaleProblem,
};

/// What a reference to a named schema begins with.
pub(super) const SCHEMAS: &str = "#/components/schemas/";
/// The same for the schemas of requests, until they get their final names.
const REQUESTS: &str = "#/requests/";

/// Whose API an operation belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Headscale,
    Cluster,
    Tailscale,
}

impl Family {
    pub fn of(path: &str) -> Family {
        match path {
            path if path.starts_with("/api/v1/cluster/") => Family::Cluster,
            path if path.starts_with(route::V2) => Family::Tailscale,
            _ => Family::Headscale,
        }
    }
}

/// All operations, in the order of their tables.
pub(super) fn operations() -> impl Iterator<Item = &'static Operation> {
    let open = session::ROUTES.iter().chain(oauth::ROUTES).flat_map(|route| route.documented);
    crate::route_tables::all().flat_map(|route| route.documented).chain(open)
}

/// The group of an operation.
pub(super) fn tag(path: &str) -> &str {
    match Family::of(path) {
        Family::Headscale => path.split('/').nth(3).unwrap_or_default(),
        Family::Cluster => "cluster",
        Family::Tailscale => "tailscale",
    }
}

pub(super) fn build() -> Value {
    let settings = |path: &'static str| SchemaSettings::draft2020_12().with(|it| it.definitions_path = path.into());
    let mut requests = settings(REQUESTS).for_deserialize().into_generator();
    let mut replies = settings(SCHEMAS).for_serialize().into_generator();
    let mut paths = json!({});
    for operation in operations() {
        let signature = Signature {
            method: operation.method,
            requests: &mut requests,
            replies: &mut replies,
            parameters: path_parameters(operation.path),
            body: None,
            responses: Map::new(),
        };
        paths[operation.path][operation.method.to_lowercase()] = describe(operation, signature);
    }
    let errors = shared_errors(&mut replies);
    let (mut schemas, mut inputs) = (definitions(&mut replies), definitions(&mut requests));
    let renamed = differing(&inputs, &schemas);
    let final_name = |name: &str| if renamed.contains(name) { format!("{name}Input") } else { name.to_owned() };
    inputs.retain(|name, _| renamed.contains(name) || !schemas.contains_key(name));
    schemas.extend(inputs.into_iter().map(|(name, schema)| (final_name(&name), schema)));
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "hsraft",
            "description": "The Headscale 0.29 API under /api/v1, the cluster API under /api/v1/cluster, and a subset \
                            of the Tailscale API under /api/v2. Every member serves all three.",
            "version": version::this().version,
        },
        "servers": [{ "url": "/" }],
        "security": [{ "key": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": errors,
            "securitySchemes": {
                "key": { "type": "http", "scheme": "bearer", "description": "An API key. Create one with: hsraft apikeys create" },
            },
        },
    });
    each_object(&mut document, &mut |object| {
        if let Some(name) = object.get("$ref").and_then(Value::as_str).and_then(|to| to.strip_prefix(REQUESTS)) {
            object["$ref"] = format!("{SCHEMAS}{}", final_name(name)).into();
        }
        simplify(object);
    });
    document
}

fn definitions(generator: &mut SchemaGenerator) -> Map<String, Value> {
    let mut definitions = generator.take_definitions(false);
    definitions.values_mut().for_each(|schema| each_object(schema, &mut simplify));
    // In the schema of `ipnet`, an IPv4 prefix fits both choices of a `oneOf`, and so is invalid.
    if let Some(schema) = definitions.get_mut("IpNet") {
        *schema = json!({ "type": "string", "description": "An IPv4 or IPv6 prefix, such as 10.0.0.0/24." });
    }
    definitions
}

/// The types that have another schema in requests than in replies, and so need a second name.
fn differing(requests: &Map<String, Value>, replies: &Map<String, Value>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    loop {
        let differs = |(name, schema): &(&String, &Value)| {
            let text = schema.to_string();
            let refers_to_one = found.iter().any(|other| text.contains(&format!("{REQUESTS}{other}\"")));
            let is_other = |reply: &Value| refers_to_one || text.replace(REQUESTS, SCHEMAS) != *reply.to_string();
            !found.contains(*name) && replies.get(*name).is_some_and(is_other)
        };
        match requests.iter().find(differs) {
            Some((name, _)) => found.insert(name.clone()),
            None => return found,
        };
    }
}

/// The errors of the middleware, which operations refer to.
fn shared_errors(replies: &mut SchemaGenerator) -> Value {
    let (problem, tailscale) = (replies.subschema_for::<Problem>(), replies.subschema_for::<TailscaleProblem>());
    let error = |description: &str, problem: &Schema| json!({ "description": description, "content": { "application/json": { "schema": problem } } });
    let or_text = |mut error: Value| {
        error["content"]["text/plain"] = json!({ "schema": { "type": "string" } });
        error
    };
    let too_many = "There were too many failed attempts from this address, or the user exceeded a limit.";
    json!({
        "Error": error("The request failed.", &problem),
        // Consoles of Headscale recognise an invalid key by one word, not by JSON.
        "Unauthorized": or_text(error("The API key is missing, invalid or expired.", &problem)),
        "TooManyRequests": or_text(error(too_many, &problem)),
        "TailscaleError": error("The request failed.", &tailscale),
        "TailscaleTooManyRequests": or_text(error(too_many, &tailscale)),
    })
}

fn path_parameters(path: &str) -> Vec<Value> {
    let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    names.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } })).collect()
}

fn describe(operation: &Operation, mut signature: Signature<'_>) -> Value {
    (operation.describe)(&mut signature);
    let is_tailscale = Family::of(operation.path) == Family::Tailscale;
    let problem = if is_tailscale { signature.schema::<TailscaleProblem>() } else { signature.schema::<Problem>() };
    let Signature { parameters, body, mut responses, .. } = signature;
    // The middleware may answer with the status of a handler's own error.
    for (_, response) in responses.iter_mut().filter(|(status, _)| status.starts_with('4')) {
        let schema = &mut response["content"]["application/json"]["schema"];
        *schema = json!({ "anyOf": [schema, problem] });
    }
    let shared: &[(&str, &str)] = match is_tailscale {
        true => &[("429", "TailscaleTooManyRequests"), ("default", "TailscaleError")],
        false => &[("401", "Unauthorized"), ("429", "TooManyRequests"), ("default", "Error")],
    };
    for (status, name) in shared {
        responses.entry(*status).or_insert_with(|| json!({ "$ref": format!("#/components/responses/{name}") }));
    }
    let mut described = json!({
        "operationId": operation.id,
        "tags": [tag(operation.path)],
        "summary": operation.summary,
        "parameters": parameters,
        "responses": responses,
    });
    if let Some(body) = body {
        described["requestBody"] = body;
    }
    // The credential is optional, or elsewhere.
    if ["CreateAccessToken", "CloseSession"].contains(&operation.id) {
        described["security"] = json!([{}, { "key": [] }]);
    }
    described
}

/// Removes what generators of clients stumble over.
fn simplify(schema: &mut Map<String, Value>) {
    // Defaults are empty values throughout. `responses` has an entry of this name too.
    if !schema.contains_key("200") {
        schema.remove("default");
    }
    if schema.get("required").is_some_and(|names| *names == json!([])) {
        schema.remove("required");
    }
    // Sets are read from any list.
    schema.remove("uniqueItems");
    // An enum with comments on its values comes as a choice of constants.
    let values = |choice: &Value| match choice.get("const") {
        Some(value) => Some(vec![value.clone()]),
        None => choice.get("enum")?.as_array().cloned(),
    };
    let choices = schema.get("oneOf").and_then(Value::as_array);
    if let Some(values) = choices.and_then(|choices| choices.iter().map(values).collect::<Option<Vec<_>>>()) {
        schema.remove("oneOf");
        schema.extend([("type".into(), "string".into()), ("enum".into(), values.concat().into())]);
    }
}

/// Visits every object in a document, outer ones first.
pub(super) fn each_object(value: &mut Value, visit: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Object(object) => {
            visit(object);
            object.values_mut().for_each(|value| each_object(value, visit));
        }
        Value::Array(values) => values.iter_mut().for_each(|value| each_object(value, visit)),
        _ => {}
    }
}
