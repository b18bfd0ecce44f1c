//! The web console: its built pages under `/console`, and sessions that every member accepts.

pub mod files;
pub mod session;
#[cfg(test)]
mod tests;

use axum::{
    Router,
    http::{HeaderMap, Uri, header},
    response::{IntoResponse, Redirect, Response},
    routing::get,
};

use crate::{context::Api, route};

/// What needs no API key.
pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/console", get(async || Redirect::permanent("/console/")))
        .route("/console/", get(files::show))
        .route("/console/{file}", get(files::show))
        .route("/console/assets/{file}", get(files::show))
        .route("/console/manual/{*file}", get(files::show))
        .route("/favicon.ico", get(files::icon))
        .merge(route::router("", session::ROUTES))
}

/// Leads a browser that opens the bare address of a member to the console. Others get a 200, as from Headscale: load
/// balancers probe this path by default.
pub(crate) fn from_root(uri: &Uri, headers: &HeaderMap) -> Option<Response> {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    (uri.path() == "/").then(|| match accept.contains("text/html") {
        true => Redirect::to("/console/").into_response(),
        false => "hsraft\n".into_response(),
    })
}
