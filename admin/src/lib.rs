//! The server's API: REST, gRPC and the OpenAPI documents.
//!
//! [`router`] is the HTTP face of one member, Headscale-shaped under `/api/v1` with our own verbs under
//! `/api/v1/cluster`. Nothing here opens sessions or sockets: a handler reads a State or proposes a command, and the rest
//! of the server reacts to the new State. The objects of the API and its client are in the crate `api`.
//!
//! A resource has one module, with its table of routes and its handlers for every interface. A module imports only from
//! those listed before it.
//!
//! | module | holds |
//! |---|---|
//! | [`backend`] | what handlers ask of the cluster |
//! | [`status`] | refusal → HTTP status, one table |
//! | [`paging`] | pages of long lists |
//! | [`etag`] | conditional writes |
//! | [`stale`] | replies that may be old |
//! | [`metering`] | the memory that a request may take |
//! | [`permission`] | what a route needs |
//! | [`idempotency_key`] | the ids of a request that may come twice |
//! | [`caller`] | who makes a request |
//! | [`console_files`] | the built pages of the console |
//! | [`options`] | what the server passes in |
//! | [`context`] | what every handler holds |
//! | [`request`] | reading requests |
//! | [`signature`] | what a handler takes and returns, for OpenAPI |
//! | [`polled`] | long replies that are cached |
//! | [`route`] | how a route is declared |
//! | [`consistency`] | which state a handler reads, and how its commands enter the log |
//! | [`idempotency`] | a request that is sent twice changes once |
//! | [`auth`] | API keys and console sessions |
//! | [`federation`] | federated identities, and the keys of their issuers |
//! | [`oauth`] | access tokens |
//! | [`readiness`] | health checks |
//! | [`named`] | references to objects in replies |
//! | [`origins`] | the origins of the cluster's own pages |
//! | [`policy_warnings`] | what a change does to the names in the policy |
//! | [`remaining_keys`] | the keys that outlast their creator |
//! | [`lock`] | tailnet lock |
//! | [`users`] | users |
//! | [`keys`] | pre-auth keys, API keys and OAuth clients |
//! | [`diagnosis`] | checks one connection with its clients |
//! | [`nodes`] | nodes |
//! | [`logins`] | logins and SSH connections that wait |
//! | [`legacy`] | the routes that Headscale has removed |
//! | [`services`] | services |
//! | [`policies`] | the policy, and questions about it |
//! | [`settings`] | the settings of the tailnet |
//! | [`transfer`] | rows of a Headscale into the cluster and back |
//! | [`cluster`] | members, history, join tokens, backups, webhooks, the audit log and events |
//! | [`route_tables`] | the routes of all resources |
//! | [`access`] | from a request to its caller |
//! | [`v2`] | the router and the errors of Tailscale's API |
//! | [`grpc`] | the same operations for Headscale's own command line |
//! | [`console`] | serves the console, and opens its sessions |
//! | [`cors`] | which pages a browser may let ask |
//! | [`openapi`] | OpenAPI, Swagger and a page, derived from the routes |

mod access;
#[cfg(test)]
mod ageing_tests;
mod auth;
mod backend;
mod caller;
mod cluster;
mod consistency;
mod console;
mod console_files;
mod context;
mod cors;
mod diagnosis;
mod etag;
#[cfg(test)]
mod fake_cluster;
mod federation;
mod grpc;
mod idempotency;
mod idempotency_key;
mod keys;
mod legacy;
mod lock;
mod logins;
mod metering;
mod named;
mod nodes;
mod oauth;
mod openapi;
mod options;
mod origins;
mod paging;
mod permission;
mod policies;
mod policy_warnings;
mod polled;
mod readiness;
mod remaining_keys;
mod request;
mod route;
mod route_tables;
#[cfg(test)]
mod script_tests;
mod services;
pub mod settings;
mod signature;
pub mod stale;
mod status;
mod transfer;
mod users;
mod v2;

pub use auth::session;
pub use backend::Random;
pub use cluster::raise::router_until_raised;
pub use console_files::ConsoleFiles;
pub use metering::metered;
pub use options::{AskClient, IssuerClient, RouterOptions, SendTestEvent};
pub use policies::questions::{check_policy_file, nodes_losing_access};

use std::sync::Arc;

use axum::{
    Json, Router,
    http::{HeaderMap, Uri},
    middleware,
    response::{IntoResponse, Response},
    routing::get,
};

use crate::{context::Api, status::ApiError};

/// The HTTP face of this member: `/api/v1/…`, `/health`, `/version`, and the same operations as gRPC for callers that
/// speak HTTP/2.
///
/// On the client port callers prove themselves with an API key, and a request should carry
/// `axum::extract::ConnectInfo<SocketAddr>` as an extension, so that it counts for its address; and the router must be inside
/// [`metered`]. On the unix socket
/// ([`RouterOptions::trusted`]) no key is asked for.
pub fn router(cluster: raft::Cluster, options: RouterOptions) -> Router {
    router_over(Api::new(Arc::new(cluster), options))
}

fn router_over(api: Api) -> Router {
    let v1 = route::router(route::V1, crate::route_tables::current())
        .merge(legacy::router())
        .layer(middleware::from_fn_with_state(api.clone(), access::middleware::check_v1));
    Router::new()
        .nest(route::V1, v1)
        .nest(route::V2, v2::router(&api))
        .merge(grpc::routes(&api))
        .merge(openapi::routes())
        .merge(console::routes())
        .route("/health", get(readiness::ready))
        .route("/version", get(|| async { Json(api::version::this()) }))
        .fallback(unknown_path)
        .layer(middleware::from_fn_with_state(api.clone(), cors::check))
        .layer(middleware::from_fn(stale::add_header))
        .with_state(api)
}

async fn unknown_path(uri: Uri, headers: HeaderMap) -> Response {
    if let Some(redirect) = keys::appended_attributes::redirect(&uri) {
        return redirect;
    }
    match (grpc::is_meant(&headers), console::from_root(&uri, &headers)) {
        (true, _) => grpc::unknown_method(uri.path()),
        (false, Some(answer)) => answer,
        (false, None) => ApiError::not_found(format!("no such path: {}", uri.path())).into_response(),
    }
}

// Both ends know these; `raft` decides.
const _: () = assert!(api::PEER_PORT == raft::PEER_PORT);
const _: () = assert!(api::CRASH_AFTER.as_millis() == raft::drills::CRASH_AFTER.as_millis());
