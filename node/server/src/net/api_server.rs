//! The API over HTTP/1.1 and HTTP/2, and a port of its own for gRPC.

use std::{
    convert::Infallible,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{body::Body as AnyBody, extract::ConnectInfo};
use futures::FutureExt;
use http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::{body::Incoming, server::conn::http2, service::service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::ServerConfig;
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tower::ServiceExt;
use world::{BoxStream, Listener};

use super::{
    ConnectionLimiter, LAST_CONNECTIONS, ShutdownSignals, accept, authority,
    http_version::{self, HttpStream},
    with_security_headers,
};
use crate::options::ServerLimits;

/// Calls at once on one HTTP/2 connection.
const STREAMS_MAX: u32 = 200;
/// What a caller may send before it is read. It is outside the budget for bodies, so it is the least that HTTP/2 has.
const WINDOW_BYTES: u32 = 65_535;
/// A member that shuts down still answers on open connections: a request that is on its way would be lost, and the
/// caller could not tell whether it was executed.
const LAST_ANSWERS: Duration = Duration::from_secs(1);

/// A port of its own for gRPC, as Headscale has it (`grpc_listen_addr`). REST is reached there too.
pub struct GrpcPort {
    pub api: axum::Router,
    /// `None`: plain text (`grpc_allow_insecure`).
    pub tls: Option<Arc<ServerConfig>>,
    pub limiter: Arc<ConnectionLimiter>,
    pub limits: ServerLimits,
}

/// Serves the gRPC port until told to stop.
pub async fn grpc(listener: Box<dyn Listener>, port: GrpcPort, tasks: TaskTracker, closing: ShutdownSignals) {
    let port = Arc::new(port);
    let (stop, cut) = (closing.stop.clone(), closing.cut);
    accept(listener, "gRPC", closing.stop, |stream, from| {
        let Some(slot) = ConnectionLimiter::enter(&port.limiter, from.ip()) else { return };
        let (port, stop, cut) = (port.clone(), stop.clone(), cut.clone());
        tasks.spawn(async move {
            let _slot = slot;
            cut.run_until_cancelled(caller(&port, stream, from, stop)).await;
        });
    })
    .await;
}

async fn caller(port: &GrpcPort, stream: BoxStream, from: SocketAddr, stop: CancellationToken) {
    let limits = port.limits;
    let stream: BoxStream = match &port.tls {
        None => stream,
        Some(config) => {
            let accept = TlsAcceptor::from(config.clone()).accept(stream);
            match tokio::time::timeout(limits.handshake, accept).await {
                Ok(Ok(stream)) => Box::new(stream),
                Ok(Err(error)) => return tracing::debug!(%from, %error, "no TLS"),
                Err(_) => return tracing::debug!(%from, "TLS handshake timed out"),
            }
        }
    };
    serve_api(stream, Some(from), port.api.clone(), &limits, stop).await;
}

/// Serves the API over the HTTP version that the caller uses.
pub async fn serve_api(
    stream: BoxStream,
    from: Option<SocketAddr>,
    api: axum::Router,
    limits: &ServerLimits,
    stop: CancellationToken,
) {
    let stream = match http_version::detect(stream, limits.handshake).await {
        Ok(HttpStream::Http1(stream)) => stream,
        Ok(HttpStream::Http2(stream)) => {
            // On the unix socket, which has no address, Go names the socket's path.
            let stream = if from.is_none() { Box::new(authority::AuthorityFixStream::new(stream)) } else { stream };
            return http_2(stream, from, api, limits, stop).await;
        }
        Err(error) => return tracing::trace!(from = ?from, %error, "no request received"),
    };
    let answer = move |request| api.clone().oneshot(with_peer_address(request, from)).map(|Ok(answer)| answer);
    http_1(stream, from, answer, limits, stop).await;
}

/// Serves HTTP/1.1, to the last answer.
pub async fn http_1<F: Future<Output = Response<AnyBody>>>(
    stream: BoxStream,
    from: Option<SocketAddr>,
    answer: impl Fn(Request<Incoming>) -> F,
    limits: &ServerLimits,
    stop: CancellationToken,
) {
    let is_last = &AtomicBool::new(stop.is_cancelled());
    let service = service_fn(move |request| {
        answer(request).map(move |mut answer| {
            if is_last.load(Ordering::Relaxed) && answer.status() != StatusCode::SWITCHING_PROTOCOLS {
                answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Infallible>(answer)
        })
    });
    let connection = super::http(limits).serve_connection(TokioIo::new(stream), service).with_upgrades();
    let mut connection = std::pin::pin!(connection);
    let closing = async {
        stop.cancelled().await;
        // A caller that is told to close connects again at once, and a listener that closes just then resets the connection.
        sleep(2 * LAST_CONNECTIONS).await;
        is_last.store(true, Ordering::Relaxed);
        sleep(LAST_ANSWERS).await;
    };
    let ended = tokio::select! { biased;
        ended = connection.as_mut() => ended,
        () = closing => {
            // The request under way is answered, an idle connection closes.
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::trace!(from = ?from, %error, "connection ended");
    }
}

/// Serves the API over HTTP/2, to the last answer.
pub async fn http_2(
    stream: BoxStream,
    from: Option<SocketAddr>,
    api: axum::Router,
    limits: &ServerLimits,
    stop: CancellationToken,
) {
    let service = service_fn(move |request| {
        let api = api.clone();
        async move { api.oneshot(with_peer_address(request, from)).await.map(with_security_headers) }
    });
    let connection = bounded(limits).serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! { biased;
        ended = connection.as_mut() => ended,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::trace!(from = ?from, %error, "connection ended");
    }
}

/// The request and where it came from: failed logins are counted by address.
fn with_peer_address(mut request: Request<Incoming>, from: Option<SocketAddr>) -> Request<AnyBody> {
    if let Some(from) = from {
        request.extensions_mut().insert(ConnectInfo(from));
    }
    request.map(AnyBody::new)
}

fn bounded(limits: &ServerLimits) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .auto_date_header(false)
        .timer(TokioTimer::new())
        .keep_alive_interval(limits.keep_alive)
        .keep_alive_timeout(limits.handshake)
        .max_concurrent_streams(STREAMS_MAX)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_header_list_size(u32::try_from(limits.head_bytes_max).unwrap_or(u32::MAX));
    builder
}
