//! Documents of the API: OpenAPI 3.1, Swagger 2.0 under Headscale's old path, and an HTML page.
//!
//! All schemas are derived from the types in the signatures of the handlers. `admin/openapi.json` is a copy, from which
//! the console's types are generated.

mod document;
mod page;
mod swagger;
#[cfg(test)]
mod tests;

use std::sync::LazyLock;

use axum::{
    Router,
    http::header,
    response::{Html, IntoResponse, Response},
    routing::get,
};
use serde_json::Value;

use crate::context::Api;

static OPENAPI: LazyLock<Value> = LazyLock::new(document::build);
static SWAGGER: LazyLock<Value> = LazyLock::new(|| swagger::convert(&OPENAPI));
/// Anybody may ask, so no request gets a copy.
static TEXTS: LazyLock<[String; 2]> = LazyLock::new(|| [OPENAPI.to_string(), SWAGGER.to_string()]);
static PAGE: LazyLock<String> = LazyLock::new(|| page::render(&OPENAPI));
static YAML: LazyLock<String> =
    LazyLock::new(|| yaml_serde::to_string(&*OPENAPI).expect("JSON can be written as YAML"));

/// The documents, without authentication: they are the same for every installation.
pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/swagger", get(async || Html(PAGE.as_str())))
        .route("/swagger/v1/openapiv2.json", get(async || json(&TEXTS[1])))
        .route("/api/v1/docs", get(async || Html(PAGE.as_str())))
        .route("/api/v1/openapi.json", get(async || json(&TEXTS[0])))
        .route("/api/v1/openapi.yaml", get(yaml))
}

fn json(text: &'static str) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

async fn yaml() -> Response {
    ([(header::CONTENT_TYPE, "application/yaml")], YAML.as_str()).into_response()
}
