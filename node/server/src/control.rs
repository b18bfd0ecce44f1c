//! The Tailscale control protocol: its HTTP paths, and the tasks that look after connected clients.
//!
//! | module | holds |
//! |---|---|
//! | [`key`] | `GET /key`: our Noise key |
//! | [`ts2021`] | `/ts2021`: upgrade → Noise → HTTP/2 |
//! | [`register`] | `/machine/register`: login, logout, and waiting for approval |
//! | [`refused_keys`] | the log line for a refused pre-auth key |
//! | [`map`], [`session`], [`wire`] | `/machine/map`: reports in, maps out |
//! | [`first_maps`] | the queue of clients that wait for their first map |
//! | [`reports`] | what clients report, many of them in one command |
//! | [`connection`], [`redial`] | HTTP/2: pings that detect frozen clients, GOAWAY, and who can take it |
//! | [`streams`] | the open map streams |
//! | [`isolation`] | without a quorum, lets clients look for a better member |
//! | [`set_dns`] | `/machine/set-dns`: TXT records for certificates of nodes |
//! | [`ssh`] | `/machine/ssh/action/…`: SSH connections that wait for approval |
//! | [`c2n`] | `/machine/c2n/…`: health reports that the server requests from nodes |
//! | [`offered_services`] | the same for the services that a node offers |
//! | [`live_questions`] | the same for the pings and questions of `hsraft nodes diagnose` |
//! | [`host_loss`] | notices at once that a service host was stopped |
//! | [`proposals`] | the way into the log for what clients ask for, with its throttle |
//! | [`client_notices`] | tells `hsraft status` who is refused, is throttled or cannot use its map |
//! | [`relay_hosts`] | `/machine/relay/…`: admits relay hosts, and sends them the keys of the nodes |
//! | [`lock`] | `/machine/tka/…`: tailnet lock |
//! | [`login_url`] | which of the server's URLs a node uses |
//! | [`misc`] | the rest of `/machine/…` |
//! | [`atlas`], [`rounds`] | recompute the atlas, and pass it on to the map streams that it concerns |
//! | [`presence`] | reports which nodes are connected |
//! | [`placement`], [`draining`] | move clients to other members |
//! | [`delivery`] | reports up to which revision clients have their maps |
//! | [`router_probes`], [`duplicated_nodes`] | find failed routers and cloned machines |

pub mod atlas;
pub mod body;
mod c2n;
pub(crate) mod client_notices;
pub mod connection;
pub(crate) mod delivery;
pub(crate) mod draining;
pub(crate) mod duplicated_nodes;
pub mod first_maps;
mod host_loss;
pub mod isolation;
pub mod key;
pub(crate) mod live_questions;
mod lock;
pub(crate) mod login_url;
mod map;
mod misc;
pub mod noise;
pub mod offered_services;
pub(crate) mod placement;
pub(crate) mod presence;
pub(crate) mod proposals;
pub mod redial;
mod refused_keys;
pub mod register;
pub(crate) mod relay_hosts;
pub mod reports;
pub mod rounds;
pub(crate) mod router_probes;
mod session;
mod set_dns;
mod ssh;
pub mod streams;
pub mod ts2021;
pub mod wire;

use std::{sync::Arc, time::Duration};

use body::{ControlResponse, error_response};
use bytes::Bytes;
use connection::ClientLink;
use first_maps::FirstMaps;
use futures::future::BoxFuture;
use h2::RecvStream;
use http::{Method, Request, StatusCode};
use limits::{Limits, Source, body::BodyLimit};
use netmap::{Atlas, FrameTime};
use raft::Cluster;
use reports::Reports;
use state_machine::{State, Timestamp, codes};
use tailcfg::{ChallengeKey, MachineKey};
use tokio::sync::watch;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use world::{Clock, Entropy};
use zeroize::Zeroizing;

use crate::{
    control::{presence::Presence, rounds::Rounds},
    net::{ConnectionSlot, forwarded::TrustedProxies},
    observe::Metrics,
    options::ServerLimits,
};

pub(crate) use session::serves_others;

/// `headscale` 0.29 draws the line at the same place: Tailscale 1.80.
pub const CAPABILITY_VERSION_MIN: u16 = 113;

/// Dependencies of the control protocol.
pub struct Control {
    pub cluster: Cluster,
    pub atlas: watch::Receiver<Atlas>,
    /// What open streams follow.
    pub rounds: Rounds,
    pub first_maps: FirstMaps,
    pub streams: Arc<streams::OpenStreams>,
    pub isolation: Arc<isolation::Isolation>,
    pub presence: Presence,
    pub reports: Reports,
    pub clock: Arc<dyn Clock>,
    pub entropy: Entropy,
    pub limits: ServerLimits,
    pub metrics: Metrics,
    /// Whether routers, service hosts and app connectors are probed.
    options: tokio::sync::watch::Receiver<Arc<crate::options::Options>>,
    /// The URLs that this member was started for.
    urls: Vec<String>,
    is_self_signed: bool,
    net: Arc<dyn world::Net>,
    /// What each address, node and key may take from this member.
    pub callers: Arc<Limits>,
    open_questions: live_questions::OpenQuestions,
    pub(crate) proxies: Arc<TrustedProxies>,
    refused_keys: refused_keys::RefusedPreAuthKeys,
    pub refused_clients: Arc<client_notices::RefusedClients>,
    /// Cancelled when the member shuts down.
    pub drain: CancellationToken,
    pub departure: Arc<draining::Departure>,
    /// Cancelled at the end of the shutdown; ends what still runs.
    pub cut: CancellationToken,
    /// Every listener, connection and session of clients and of the API, so that drain can wait for them.
    pub tasks: TaskTracker,
    /// `hs1`, the actor in the audit log.
    pub name: String,
    noise_private: Zeroizing<[u8; 32]>,
    noise_public: MachineKey,
    /// The ids of repeated API requests are derived from it.
    pub request_id_key: [u8; 32],
    challenge: ChallengeKey,
}

/// What [`Control::new`] is made of.
pub struct ControlDependencies {
    pub cluster: Cluster,
    pub atlas: watch::Receiver<Atlas>,
    /// What open streams follow.
    pub rounds: Rounds,
    pub first_maps: FirstMaps,
    pub presence: Presence,
    pub reports: Reports,
    pub clock: Arc<dyn Clock>,
    pub entropy: Entropy,
    pub limits: ServerLimits,
    pub metrics: Metrics,
    pub options: tokio::sync::watch::Receiver<Arc<crate::options::Options>>,
    pub urls: Vec<String>,
    pub is_self_signed: bool,
    pub net: Arc<dyn world::Net>,
    pub trusted_proxies: Vec<ipnet::IpNet>,
    pub name: String,
    pub noise_private: Zeroizing<[u8; 32]>,
    pub cut: CancellationToken,
}

/// The client of a Noise connection.
#[derive(Clone)]
pub struct NoisePeer {
    /// Proved by the handshake.
    pub machine_key: MachineKey,
    /// As the handshake carried it; requests repeat it.
    pub version: u16,
    /// The client's address, or that of a proxy which is not in `trusted_proxies`.
    pub source: std::net::IpAddr,
    /// Cancelled when the connection ends or is about to be ended: its streams end first.
    pub leaving: CancellationToken,
    /// Anybody can complete a handshake with a temporary key: the connection counts as unauthenticated until a node
    /// uses it.
    pub slot: Arc<ConnectionSlot>,
    pub link: ClientLink,
}

impl NoisePeer {
    /// The machine is a node's: its connection no longer counts for its address.
    fn authenticated(&self) {
        self.slot.proved_by(self.machine_key);
    }

    fn address(&self) -> Source {
        Source::address(Some(self.source))
    }

    /// The node as the audit log names it.
    fn actor(&self, node: state_machine::NodeId) -> String {
        format!("node {node} from {}", self.source.to_canonical())
    }
}

impl Control {
    /// A control server that accepts nothing by itself: `listen` hands it requests.
    pub fn new(parts: ControlDependencies) -> Control {
        // Clients do not need to answer the challenge yet, so one for each start is enough; its private half is dropped
        // here.
        let challenge = ChallengeKey(noise::public_key(&parts.entropy.bytes()).0);
        Control {
            noise_public: noise::public_key(&parts.noise_private),
            request_id_key: crate::process::keys::derived(&parts.noise_private, "hsraft access tokens 1"),
            drain: CancellationToken::new(),
            departure: Arc::default(),
            streams: Arc::default(),
            isolation: Arc::default(),
            cut: parts.cut,
            tasks: TaskTracker::new(),
            cluster: parts.cluster,
            atlas: parts.atlas,
            rounds: parts.rounds,
            first_maps: parts.first_maps,
            presence: parts.presence,
            reports: parts.reports,
            clock: parts.clock,
            entropy: parts.entropy,
            limits: parts.limits,
            metrics: parts.metrics,
            options: parts.options,
            urls: parts.urls,
            is_self_signed: parts.is_self_signed,
            callers: Arc::default(),
            open_questions: live_questions::OpenQuestions::default(),
            net: parts.net,
            proxies: Arc::new(TrustedProxies::new(parts.trusted_proxies)),
            refused_keys: refused_keys::RefusedPreAuthKeys::default(),
            refused_clients: Arc::default(),
            name: parts.name,
            noise_private: parts.noise_private,
            challenge,
        }
    }

    /// The time over which the current clients are disconnected.
    fn spread(&self) -> Duration {
        connection::spread(u64::try_from(self.metrics.sessions.get()).unwrap_or_default(), &self.limits)
    }

    /// Our Noise key, the same at every member.
    pub fn public_key(&self) -> MachineKey {
        self.noise_public
    }

    /// Answers one request inside Noise.
    pub async fn answer(self: Arc<Control>, peer: NoisePeer, request: Request<RecvStream>) -> ControlResponse {
        let (machine_key, link) = (peer.machine_key, peer.link.clone());
        let path = request.uri().path().to_owned();
        let route = Route::of(request.method(), &path);
        let answer = Box::pin(async {
            let node = self.cluster.latest().nodes_of_machine(&machine_key).first().map(|node| Source::Node(node.id));
            let limit = self.body_limit(route, &path, node.is_some());
            // Also where no body is expected: clients may take an early response for a broken stream.
            let source = node.unwrap_or_else(|| peer.address());
            let (request, meter) = match body::read(&self.callers, source, limit, request.map(body::Http2Body)).await {
                Ok(read) => read,
                Err(refusal) => return refusal,
            };
            let mut response = self.handler(route, peer, &path, request).await;
            // A stranger can keep a response open. The streams of a node have limits of their own.
            if node.is_none() && self.cluster.latest().nodes_of_machine(&machine_key).is_empty() {
                response.extensions_mut().insert(meter);
            }
            response
        });
        let has_stream =
            || self.cluster.latest().nodes_of_machine(&machine_key).iter().any(|node| self.streams.has(node.id));
        let answer = self.isolation.answer_or_send_away(&link, has_stream, answer).await;
        self.metrics.requests.with_label_values(&[route.label(), answer.status().as_str()]).inc();
        tracing::debug!(machine = ?machine_key, path, status = answer.status().as_u16(), "answered");
        answer
    }

    fn handler<'a>(
        self: &'a Arc<Control>,
        route: Route,
        peer: NoisePeer,
        path: &'a str,
        request: Request<Bytes>,
    ) -> BoxFuture<'a, ControlResponse> {
        match route {
            Route::Register => Box::pin(register::answer(self, peer, request)),
            Route::Ssh => Box::pin(ssh::answer(self, peer, request)),
            Route::Map => Box::pin(map::answer(self, peer, request)),
            Route::SetDns => Box::pin(set_dns::answer(self, peer, request)),
            Route::Relay => Box::pin(relay_hosts::answer(self, peer, path, request)),
            Route::Lock => Box::pin(lock::answer(self, peer, path, request)),
            Route::Other => Box::pin(misc::answer(self, peer, path, request)),
        }
    }

    /// A machine that registers, or that this member does not know yet, may have as many routes as a node.
    fn body_limit(&self, route: Route, path: &str, is_node: bool) -> BodyLimit {
        let time = self.limits.handshake;
        match route {
            Route::Lock if is_node && path.ends_with("/init/finish") => lock::INIT_LIMIT,
            Route::Register | Route::Map => BodyLimit { bytes: self.limits.body_bytes_max, time },
            Route::Lock | Route::Other if is_node => BodyLimit { bytes: self.limits.body_bytes_max, time },
            _ => BodyLimit { time, ..BodyLimit::STRANGER },
        }
    }

    /// The wall clock.
    fn now(&self) -> Timestamp {
        Timestamp(self.clock.now_ms())
    }

    fn moment(&self) -> FrameTime {
        FrameTime { control_time: self.now() }
    }

    /// The local state, or a linearizable read when the local one lacks what a client refers to: another member may
    /// have created it a moment ago.
    async fn state_with(&self, known: impl Fn(&State) -> bool) -> Arc<State> {
        let state = self.cluster.latest();
        if known(&state) {
            return state;
        }
        self.cluster.confirm().await.unwrap_or(state)
    }
}

/// The kinds of requests inside Noise.
#[derive(Clone, Copy)]
enum Route {
    Register,
    Ssh,
    Map,
    SetDns,
    Relay,
    Lock,
    Other,
}

impl Route {
    fn of(method: &Method, path: &str) -> Route {
        match (method, path) {
            (&Method::POST, "/machine/register") => Route::Register,
            (&Method::GET, path) if path.starts_with("/machine/ssh/action/") => Route::Ssh,
            (&Method::POST, "/machine/map") => Route::Map,
            (&Method::POST, "/machine/set-dns") => Route::SetDns,
            (&Method::POST, path) if path.starts_with("/machine/relay/") => Route::Relay,
            (&Method::GET, path) if path.starts_with(lock::PREFIX) => Route::Lock,
            _ => Route::Other,
        }
    }

    /// In the metrics.
    fn label(self) -> &'static str {
        match self {
            Route::Register => "register",
            Route::Ssh => "ssh",
            Route::Map => "map",
            Route::SetDns => "set-dns",
            Route::Relay => "relay",
            Route::Lock => "lock",
            Route::Other => "other",
        }
    }
}

/// The error for clients that are too old.
fn too_old(version: u16) -> ControlResponse {
    error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_TOO_OLD, too_old_text(version))
}

fn too_old_text(version: u16) -> String {
    format!(
        "unsupported client version: capability version {version} is below {CAPABILITY_VERSION_MIN}; \
         update Tailscale to 1.80 or later"
    )
}
