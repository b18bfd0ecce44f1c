//! The server's API: REST, gRPC and the OpenAPI documents.
//!
//! [`router`] is the HTTP face of one member, Headscale-shaped under `/api/v1` with our own verbs under
//! `/api/v1/cluster`. Nothing here opens sessions or sockets: a handler reads a State or proposes a command, and the rest
//! of the server reacts to the new State. The objects of the API and its client are in the crate `api`.
//!
//! A resource has one module, with its table of routes and its handlers for every interface.
//!
//! | module | holds |
//! |---|---|
//! | `users`, `nodes`, `services`, `logins`, `keys`, `policies`, `settings` | the resources of the tailnet |
//! | `cluster`, [`health`] | members, join tokens, backups, the audit log and events; health checks |
//! | `lock` | tailnet lock |
//! | `diagnosis` | checks one connection with its clients |
//! | [`transfer`] | rows of a Headscale into the cluster and back |
//! | [`route`], [`v2`] | how a route is declared; the router and the errors of Tailscale's API |
//! | `grpc` | the same operations for Headscale's own command line |
//! | `console` | the files of the web console, and its sessions |
//! | `access` | what each role may do, and the check of each request and change |
//! | [`auth`], [`refused_keys`] | API keys, and the log line for one that is refused |
//! | [`limits`] | the memory and the entries of the log that one source can take |
//! | `federation` | access tokens for workloads that present an OIDC token |
//! | `openapi` | OpenAPI, Swagger and a page, derived from the routes and the types of their handlers |
//! | `request`, [`idempotency`] | reading requests; one that is sent twice changes once |
//! | [`consistency`], [`etag`] | which state a handler reads, and how its commands enter the log; conditional writes |
//! | [`token_keys`] | what signs sessions and access tokens |
//! | [`paging`] | pages of long lists |
//! | [`prefixes`] | prefixes with host bits |
//! | [`status`] | refusal → HTTP status, one table |
//! | [`stale`], [`polled`] | replies that may be old; long replies that are cached |
//! | [`cors`] | which pages a browser may let ask |
//! | [`backend`] | what handlers ask of the cluster |

mod access;
#[cfg(test)]
mod ageing_tests;
mod auth;
mod backend;
mod cluster;
mod consistency;
mod console;
mod cors;
mod diagnosis;
mod etag;
#[cfg(test)]
mod fake_cluster;
mod federation;
mod grpc;
mod health;
mod idempotency;
mod keys;
pub mod limits;
mod lock;
mod logins;
pub mod nodes;
mod openapi;
mod paging;
mod policies;
mod polled;
mod prefixes;
pub mod refused_keys;
mod request;
mod route;
#[cfg(test)]
mod script_tests;
mod services;
pub mod settings;
pub mod stale;
mod status;
mod token_keys;
mod transfer;
mod users;
mod v2;

pub use auth::verify_bcrypt;
pub use cluster::view::{Verdict, verdict};
pub use console::{files::ConsoleFiles, session};
pub use diagnosis::clients::{AskClient, ClientQuestion, PingKind};
pub use federation::IssuerClient;
pub use policies::offload;
pub use policies::questions::{check_policy_file, nodes_losing_access};
pub use token_keys::TokenKeys;

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    http::{HeaderMap, StatusCode, Uri},
    middleware,
    response::{IntoResponse, Response},
    routing::get,
};
use futures::future::BoxFuture;
use state_machine::{Timestamp, Webhook};
use tokio_util::sync::CancellationToken;

use crate::{auth::AuthState, backend::Backend, status::ApiError};

/// Fills bytes with randomness.
pub type Random = Arc<dyn Fn(&mut [u8]) + Send + Sync>;

/// Sends a test event to a webhook on behalf of a caller; returns the receiver's status, or the error.
pub type SendTestEvent =
    Arc<dyn Fn(Arc<Webhook>, String) -> BoxFuture<'static, Result<StatusCode, String>> + Send + Sync>;

/// What the router needs besides the cluster.
#[derive(Clone)]
pub struct RouterOptions {
    /// The world's entropy.
    pub random: Random,
    /// How webhooks are tried.
    pub send_test_event: SendTestEvent,
    pub ask_client: AskClient,
    /// Shared with the other ports of the member.
    pub limits: Arc<limits::Limits>,
    /// Fetches the public keys of the issuers of federated identities.
    pub issuers: Arc<dyn IssuerClient>,
    /// The time of day: the world's clock.
    pub now: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// `mkey:…`: the key clients know the cluster by.
    pub noise_key: String,
    /// [`TokenKeys::fixed`].
    pub token_key: [u8; 32],
    /// Cancelled when the member stops: event streams end, so that clients continue at another member.
    pub leaving: CancellationToken,
    /// No API key is required: only for the unix socket.
    pub trusted: bool,
    /// This member reads the policy from a file (`policy.mode: file`), so the API cannot set it.
    pub policy_file: bool,
    pub config_files: Arc<dyn settings::ConfigFiles>,
    /// The pages of the web console.
    pub console: ConsoleFiles,
    /// With a login provider: whether this member's file gives anybody a role in the console.
    pub console_provider: Option<bool>,
    /// No drill begins within these spans: from, until.
    pub drills_freeze: Vec<(Timestamp, Timestamp)>,
    /// Pages from these origins (`https://ui.example.com`, or `*`) may ask from a browser.
    pub allowed_origins: Vec<String>,
}

/// The HTTP face of this member: `/api/v1/…`, `/health`, `/version`, and the same operations as gRPC for callers that
/// speak HTTP/2.
///
/// On the client port callers prove themselves with an API key, and a request should carry
/// `axum::extract::ConnectInfo<SocketAddr>` as an extension, so that it counts for its address; and the router must be inside
/// [`limits::body::metered`]. On the unix socket
/// ([`RouterOptions::trusted`]) no key is asked for.
pub fn router(cluster: raft::Cluster, options: RouterOptions) -> Router {
    router_over(Api::new(Arc::new(cluster), options))
}

fn router_over(api: Api) -> Router {
    let v1 = route::router(route::V1, route::current())
        .merge(nodes::legacy::router())
        .layer(middleware::from_fn_with_state(api.clone(), access::middleware::check_v1));
    Router::new()
        .nest(route::V1, v1)
        .nest(route::V2, v2::router(&api))
        .merge(grpc::routes(&api))
        .merge(openapi::routes())
        .merge(console::routes())
        .route("/health", get(health::ready))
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

/// How long a status waits for proof of a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a reader on a LAN waits for this member to catch up with the cluster.
const CATCH_UP: Duration = Duration::from_millis(500);

/// What every handler holds.
#[derive(Clone)]
struct Api {
    backend: Arc<dyn Backend>,
    options: Arc<RouterOptions>,
    guard: Arc<AuthState>,
    federation: Arc<federation::FederationState>,
    diagnoses: Arc<tokio::sync::Semaphore>,
    /// Decides which states the handlers read.
    reader: Option<Arc<auth::Caller>>,
}

impl Api {
    fn new(backend: Arc<dyn Backend>, options: RouterOptions) -> Api {
        Api {
            backend,
            options: Arc::new(options),
            guard: Arc::default(),
            federation: Arc::default(),
            diagnoses: Arc::new(diagnosis::slots()),
            reader: None,
        }
    }

    fn seen_by(&self, caller: &auth::Caller) -> Api {
        Api { reader: Some(Arc::new(caller.clone())), ..self.clone() }
    }

    /// Randomness for a secret that is shown once. A repeated request gets the same for the same `name`.
    fn random(&self, caller: &auth::Caller, name: &str) -> Random {
        match &caller.request {
            Some(request) => request.random(&self.signing_key(), name),
            None => self.options.random.clone(),
        }
    }

    /// The time of day, or the log's if that is later.
    fn now(&self) -> Timestamp {
        (self.options.now)().max(self.backend.latest().now())
    }

    /// A random number for choices the state machine makes.
    fn seed(&self) -> u64 {
        let mut bytes = [0; 8];
        (self.options.random)(&mut bytes);
        u64::from_le_bytes(bytes)
    }
}
