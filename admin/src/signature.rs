//! What a handler reads and answers, derived from the types of its arguments and of its result.
//!
//! A documented handler compiles only if each of them implements [`Input`] or [`Output`]. axum's `Response` does not, so
//! no operation can be without a schema.

use std::marker::PhantomData;

use api::Empty;
use axum::{
    Extension, Json as Reply,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Response},
};
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::{
    context::Api,
    request::{Consistency, HARMLESS_FIELDS, Json, Path, Query, RemoteAddress, RequiredJson, Shared},
    status::ApiError,
};

/// An operation of the document, while it is described.
pub(crate) struct Signature<'a> {
    pub(crate) method: &'static str,
    /// A type has two schemas: a field with a default is optional in a request, and present in a reply.
    pub(crate) requests: &'a mut SchemaGenerator,
    pub(crate) replies: &'a mut SchemaGenerator,
    pub(crate) parameters: Vec<Value>,
    pub(crate) body: Option<Value>,
    /// By status.
    pub(crate) responses: Map<String, Value>,
}

impl Signature<'_> {
    /// Adds a parameter in the query.
    pub fn parameter(&mut self, name: &str, mut schema: Value, is_required: bool) {
        let mut parameter = json!({ "name": name, "in": "query", "required": is_required });
        if !is_required {
            parameter["allowEmptyValue"] = true.into();
        }
        if let Some(description) = schema.as_object_mut().and_then(|schema| schema.remove("description")) {
            parameter["description"] = description;
        }
        // A query has no null, and a name or an id is text there.
        if let Some(first) = schema["anyOf"].get(0) {
            schema = first.clone();
        }
        if let Some(first) = schema.get("type").and_then(|kinds| kinds.get(0)).cloned() {
            schema["type"] = first;
        }
        if let Some(Value::Array(values)) = schema.get_mut("enum") {
            values.retain(|value| !value.is_null());
        }
        parameter["schema"] = schema;
        self.parameters.push(parameter);
    }

    /// Adds a media type of the request body.
    pub fn body<T: JsonSchema>(&mut self, media_type: &str, is_required: bool) -> &mut Value {
        let schema = T::json_schema(self.requests).to_value();
        let is_required = is_required || schema["required"].get(0).is_some();
        let body = self.body.get_or_insert_with(|| json!({ "required": is_required }));
        let place = &mut body["content"][media_type]["schema"];
        *place = schema;
        place
    }

    /// Adds a media type of a response.
    pub fn reply<T: JsonSchema>(&mut self, status: StatusCode, media_type: &str) -> &mut Value {
        let schema = self.schema::<T>();
        let content = &mut self.response(status)["content"][media_type];
        content["schema"] = schema;
        content
    }

    /// Adds a response without a body.
    pub fn response(&mut self, status: StatusCode) -> &mut Value {
        self.responses.entry(status.as_str()).or_insert_with(|| json!({ "description": status.canonical_reason() }))
    }

    /// The schema of a type in replies.
    pub fn schema<T: JsonSchema>(&mut self) -> Value {
        self.replies.subschema_for::<T>().to_value()
    }

    fn json_body<T: JsonSchema>(&mut self, is_required: bool, is_strict: bool) {
        // Old consoles send the parameters of a DELETE in a body; it is read, but OpenAPI advises against it.
        if self.method == "DELETE" || T::schema_id() == Empty::schema_id() {
            return;
        }
        let schema = self.body::<T>("application/json", is_required);
        if is_strict && schema.get("additionalProperties").is_none() {
            let ignored = HARMLESS_FIELDS.into_iter().filter(|name| schema["properties"].get(name).is_none());
            let pattern = format!("^({})$", ignored.collect::<Vec<_>>().join("|"));
            schema["patternProperties"] = json!({ pattern: { "description": "Accepted and ignored." } });
            schema["additionalProperties"] = false.into();
        }
    }
}

/// An argument of a handler.
pub(crate) trait Input {
    fn describe(_: &mut Signature<'_>) {}
}

impl Input for Shared<Api> {}
impl Input for HeaderMap {}
impl Input for Uri {}
impl<T> Input for Extension<T> {}
impl Input for RemoteAddress {}
/// The names are in the path of the route.
impl<T> Input for Path<T> {}

impl<T: JsonSchema> Input for Query<T> {
    fn describe(signature: &mut Signature<'_>) {
        let mut inlining =
            signature.requests.settings().clone().with(|it| it.inline_subschemas = true).into_generator();
        let schema = T::json_schema(&mut inlining).to_value();
        for (name, property) in schema["properties"].as_object().into_iter().flatten() {
            let is_required = schema["required"].as_array().is_some_and(|names| names.iter().any(|it| it == name));
            signature.parameter(name, property.clone(), is_required);
        }
        if signature.method == "GET" {
            signature.parameter("consistency", Consistency::json_schema(&mut inlining).to_value(), false);
        }
    }
}

impl<T: JsonSchema, const BYTES_MAX: usize, const STRICT: bool> Input for Json<T, BYTES_MAX, STRICT> {
    fn describe(signature: &mut Signature<'_>) {
        signature.json_body::<T>(false, STRICT);
    }
}

impl<T: JsonSchema> Input for RequiredJson<T> {
    fn describe(signature: &mut Signature<'_>) {
        signature.json_body::<T>(true, true);
    }
}

/// The result of a handler.
pub(crate) trait Output {
    fn describe(signature: &mut Signature<'_>);
}

impl<T: JsonSchema> Output for Reply<T> {
    fn describe(signature: &mut Signature<'_>) {
        signature.reply::<T>(StatusCode::OK, "application/json");
    }
}

/// Headers, and a reply.
impl<Headers, R: Output> Output for (Headers, R) {
    fn describe(signature: &mut Signature<'_>) {
        R::describe(signature);
    }
}

impl<R: Output, E: Output> Output for Result<R, E> {
    fn describe(signature: &mut Signature<'_>) {
        R::describe(signature);
        E::describe(signature);
    }
}

/// Every operation has these errors, since the middleware has them too.
impl Output for ApiError {
    fn describe(_: &mut Signature<'_>) {}
}

/// A response that has the form of `R` but is written otherwise, for example as a stream. The compiler cannot check that.
pub(crate) struct Written<R>(Response, PhantomData<R>);

impl<R> Written<R> {
    pub fn by(response: impl IntoResponse) -> Written<R> {
        Written(response.into_response(), PhantomData)
    }
}

impl<R> IntoResponse for Written<R> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<R: Output> Output for Written<R> {
    fn describe(signature: &mut Signature<'_>) {
        R::describe(signature);
    }
}

/// A function whose arguments and result can be described.
pub(crate) trait Handler<Arguments> {
    fn describe(&self, signature: &mut Signature<'_>);
}

macro_rules! handler {
    ($($argument:ident)*) => {
        impl<F, R, $($argument: Input),*> Handler<($($argument,)*)> for F
        where
            F: Fn($($argument),*) -> R,
            R: Future<Output: Output>,
        {
            fn describe(&self, signature: &mut Signature<'_>) {
                $($argument::describe(signature);)*
                <R::Output>::describe(signature);
            }
        }
    };
}

handler!();
handler!(A);
handler!(A B);
handler!(A B C);
handler!(A B C D);
handler!(A B C D E);
