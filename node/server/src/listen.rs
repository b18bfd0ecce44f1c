//! The ports of a member, and routing of paths.

pub mod challenge;
mod client;
pub mod client_port;
pub mod monitoring;
pub mod quarantine_notice;
mod vanishing;

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use axum::{body::Body as AnyBody, extract::ConnectInfo};
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::rt::TokioIo;
use limits::{Source, body::BodyLimit};
use rustls::ServerConfig;
use state_machine::codes;
use tailcfg::{DerpAdmitClientRequest, DerpAdmitClientResponse, from_client_json};
use tokio_util::task::TaskTracker;
use tower::ServiceExt;
use world::{BoxStream, Listener};

use crate::{
    control::{
        Control,
        body::{ControlResponse, empty, error_response, json, text, web_socket},
        key, ts2021,
    },
    listen::monitoring::MonitoringService,
    net::{ConnectionLimiter, ConnectionSlot, ShutdownSignals, accept, api_server, http, with_security_headers},
    options::ServerLimits,
    relay::bootstrap_dns,
};

/// `/verify` takes this much (`headscale` draws the line there).
const VERIFY_BYTES_MAX: usize = 4 << 10;

/// The services behind the client port.
#[derive(Clone)]
pub struct ClientServices {
    pub control: Arc<Control>,
    pub relay: Option<derp::Relay>,
    /// The pages people sign in at; REST and whatever else people use, which asks for keys.
    pub api: axum::Router,
    pub tls: Option<Arc<ServerConfig>>,
    pub extra_certificates: Arc<crate::certificates::extra::ExtraCertificates>,
    pub serves_plain_http: bool,
    pub limiter: Arc<ConnectionLimiter>,
}

async fn route(
    services: &Arc<ClientServices>,
    request: Request<Incoming>,
    from: SocketAddr,
    slot: Arc<ConnectionSlot>,
    is_tls: bool,
) -> Response<AnyBody> {
    let path = request.uri().path().to_owned();
    let answer = match (request.method(), path.as_str()) {
        // Pages in a browser read it too, wherever they came from.
        (&Method::GET, "/key") => with_origin(key::answer(request.uri().query(), services.control.public_key())),
        (_, "/ts2021") => serve_control(services, request, from.ip(), slot, is_tls).await,
        (_, "/derp") if services.relay.is_some() => serve_relay(services, request, from),
        (&Method::POST, "/verify") => verify(&services.control, request, from).await,
        (&Method::GET, path) if path.starts_with(challenge::WELL_KNOWN) => {
            challenge::answer(&services.control.cluster, &request)
        }
        (&Method::GET, "/robots.txt") => text(StatusCode::OK, "User-agent: *\nDisallow: /\n"),
        (&Method::GET | &Method::HEAD, "/generate_204") => generate_204(&request),
        // A relay answers these itself; clients ask even where there is none.
        (&Method::GET | &Method::HEAD, "/derp/probe" | "/derp/latency-check") => with_origin(empty(StatusCode::OK)),
        (&Method::GET, "/bootstrap-dns") => json(&bootstrap_dns::known_names(&services.control.cluster.latest(), &[])),
        _ => return with_security_headers(api(services, request, from).await),
    };
    with_security_headers(answer.map(AnyBody::new))
}

/// From its upgrade on, a proxy's connection belongs to one client. It counts for that client's address, so that one
/// client cannot use up the limit for all behind the proxy.
async fn serve_control(
    services: &Arc<ClientServices>,
    request: Request<Incoming>,
    peer: IpAddr,
    mut slot: Arc<ConnectionSlot>,
    is_tls: bool,
) -> ControlResponse {
    let client = services.control.proxies.client_of(peer, &request);
    if client != peer.to_canonical() {
        let Some(moved) = slot.move_to(client).await else {
            let text = "too many connections from this address; try again";
            return error_response(StatusCode::TOO_MANY_REQUESTS, &codes::TOO_OFTEN, text);
        };
        slot = Arc::new(moved);
    }
    ts2021::upgrade(&services.control, request, client, slot, is_tls)
}

/// A client of the relay whose request was not the first on its connection: proxies keep connections to us alive. (The
/// relay itself looks at the first.)
fn serve_relay(services: &Arc<ClientServices>, mut request: Request<Incoming>, from: SocketAddr) -> ControlResponse {
    let from = SocketAddr::new(services.control.proxies.client_of(from.ip(), &request), from.port());
    let wants =
        request.headers().get(header::UPGRADE).is_some_and(|word| word.as_bytes().eq_ignore_ascii_case(b"derp"));
    let web_socket = web_socket(request.headers(), "derp");
    let is_web_socket = web_socket.is_some();
    let Some(relay) = services.relay.clone().filter(|_| wants || is_web_socket) else {
        return error_response(StatusCode::UPGRADE_REQUIRED, &codes::NOT_SERVED, "DERP requires connection upgrade");
    };
    let answer = web_socket.unwrap_or_else(|| {
        let mut answer = empty(StatusCode::SWITCHING_PROTOCOLS);
        let headers = answer.headers_mut();
        headers.insert(header::UPGRADE, HeaderValue::from_static("DERP"));
        headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        for (name, value) in relay.upgrade_headers() {
            headers.insert(name, HeaderValue::from_str(&value).expect("digits are a valid header value"));
        }
        answer
    });
    let upgraded = hyper::upgrade::on(&mut request);
    let served = async move {
        let Ok(upgraded) = upgraded.await else { return };
        let Ok(parts) = upgraded.downcast::<TokioIo<BoxStream>>() else { return };
        let (stream, read) = (parts.io.into_inner(), parts.read_buf);
        match is_web_socket {
            true => {
                let inside = derp::WebSocket::open(stream, read.into()).await;
                relay.serve_upgraded(&[], Box::new(inside), from).await;
            }
            false => relay.serve_upgraded(&read, stream, from).await,
        }
    };
    let cut = services.control.cut.clone();
    services.control.tasks.spawn(async move { cut.run_until_cancelled(served).await });
    answer
}

async fn api(services: &ClientServices, mut request: Request<Incoming>, from: SocketAddr) -> Response<AnyBody> {
    // Failed logins are counted by address.
    request.extensions_mut().insert(ConnectInfo(from));
    match services.api.clone().oneshot(request.map(AnyBody::new)).await {
        Ok(answer) => answer,
        Err(impossible) => match impossible {},
    }
}

/// Whether a key may use a relay. Relays outside of this cluster ask this.
async fn verify(control: &Control, request: Request<Incoming>, from: SocketAddr) -> ControlResponse {
    let source = Source::address(Some(control.proxies.client_of(from.ip(), &request)));
    let limit = BodyLimit { bytes: VERIFY_BYTES_MAX, time: control.limits.handshake };
    let body = match crate::control::body::read(&control.callers, source, limit, request).await {
        Ok((request, _)) => request.into_body(),
        Err(refusal) => return refusal,
    };
    match from_client_json::<DerpAdmitClientRequest>(&body) {
        Ok(asked) => {
            let allow = control.cluster.latest().admits_to_relays(&asked.node_public);
            json(&DerpAdmitClientResponse { allow })
        }
        Err(error) => {
            error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, format!("malformed request: {error}"))
        }
    }
}

/// For clients that check for captive portals: they send a word and expect it back.
fn generate_204<B>(request: &Request<B>) -> ControlResponse {
    let mut answer = empty(StatusCode::NO_CONTENT);
    let challenge = request.headers().get("x-tailscale-challenge").and_then(|value| value.to_str().ok());
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".:_-".contains(&byte);
    if let Some(challenge) = challenge.filter(|text| text.len() <= 64 && text.bytes().all(plain))
        && let Ok(value) = HeaderValue::from_str(&format!("response {challenge}"))
    {
        answer.headers_mut().insert(HeaderName::from_static("x-tailscale-response"), value);
    }
    let never = HeaderValue::from_static("no-cache, no-store, must-revalidate, no-transform, max-age=0");
    answer.headers_mut().insert(header::CACHE_CONTROL, never);
    answer
}

fn with_origin(mut answer: ControlResponse) -> ControlResponse {
    answer.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    answer
}

/// Serves a router to whoever may open the unix socket.
pub async fn local(
    listener: Box<dyn Listener>,
    api: axum::Router,
    limits: ServerLimits,
    tasks: TaskTracker,
    closing: ShutdownSignals,
) {
    let (stop, cut) = (closing.stop.clone(), closing.cut);
    accept(listener, "the admin socket", closing.stop, |stream, _| {
        let (api, stop, cut) = (api.clone(), stop.clone(), cut.clone());
        tasks.spawn(async move {
            cut.run_until_cancelled(api_server::serve_api(stream, None, api, &limits, stop)).await;
        });
    })
    .await;
}

/// Serves `/metrics`, `/livez` and `/readyz`.
pub async fn metrics(
    listener: Box<dyn Listener>,
    monitoring: Arc<MonitoringService>,
    limits: ServerLimits,
    tasks: TaskTracker,
    closing: ShutdownSignals,
) {
    accept(listener, "metrics", closing.stop, |stream, _| {
        let (monitoring, cut) = (monitoring.clone(), closing.cut.clone());
        tasks.spawn(async move {
            let service = service_fn(move |request: Request<Incoming>| {
                let monitoring = monitoring.clone();
                async move { Ok::<_, Infallible>(monitoring.answer(&request).await) }
            });
            cut.run_until_cancelled(http(&limits).serve_connection(TokioIo::new(stream), service)).await;
        });
    })
    .await;
}
