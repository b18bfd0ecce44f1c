//! The web console: its built pages under `/console`, and sessions that every member accepts.

pub mod files;
pub mod session;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use axum::{
    Router,
    http::{HeaderMap, Uri, header},
    response::{IntoResponse, Redirect, Response},
    routing::get,
};
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{MemberState, State, User};
use url::Url;

use crate::{Api, route, users};

/// What needs no API key.
pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/console", get(async || Redirect::permanent("/console/")))
        .route("/console/", get(files::show))
        .route("/console/{file}", get(files::show))
        .route("/console/assets/{file}", get(files::show))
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

/// Where browsers reach the cluster: the members by themselves, and all of them by their shared name.
pub(crate) fn origins(state: &State) -> BTreeSet<String> {
    let active = state.members().values().filter(|member| member.state == MemberState::Active);
    let urls = active.map(|member| member.client_url.as_str()).chain([state.settings().server_url.as_str()]);
    let origins = urls.filter_map(|url| Some(Url::parse(url).ok()?.origin())).filter(url::Origin::is_tuple);
    // They become words of a header.
    let is_plain =
        |origin: &String| origin.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:/[]".contains(&byte));
    origins.map(|origin| origin.ascii_serialization()).filter(is_plain).collect()
}

/// The id and name of a user or node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub(crate) struct Named {
    pub id: String,
    pub name: String,
}

impl Named {
    pub fn user(user: &User) -> Named {
        Named { id: user.id.to_string(), name: users::view(user).name }
    }

    pub fn node(node: &state_machine::Node) -> Named {
        Named { id: node.id.to_string(), name: node.given_name.clone() }
    }
}
