//! What all ports and outgoing requests share: the accept loop, limits, HTTP servers and an HTTP client.

pub mod api_server;
pub mod authority;
pub mod connection_limit;
pub mod fetch;
pub mod forwarded;
mod handshake_pacer;
pub mod http_version;
pub mod proxy;

use std::{net::SocketAddr, time::Duration};

use axum::body::Body as AnyBody;
use http::{HeaderValue, Response, StatusCode, header};
use hyper::server::conn::http1;
use hyper_util::rt::TokioTimer;
use tokio_util::sync::CancellationToken;
use world::{BoxStream, Listener};

use crate::options::ServerLimits;

pub use connection_limit::{ConnectionLimiter, ConnectionSlot};

/// After an `accept` that failed: no more file descriptors, most likely.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);
/// How long connections in the accept queue are still served before a listener closes.
const LAST_CONNECTIONS: Duration = Duration::from_millis(50);

/// The actual state of the port, as distinct from the wanted one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortState {
    /// Connections are taken here.
    Open(SocketAddr),
    /// Whoever dials is refused, and why.
    Closed(String),
}

/// When listeners close, and when connections that are still open are cut.
#[derive(Clone, Default)]
pub struct ShutdownSignals {
    pub stop: CancellationToken,
    pub cut: CancellationToken,
}

/// The accept loop of all ports: passes every stream to `serve` until told to stop. A failed `accept` is logged and
/// retried: most likely file descriptors have run out, and some will be closed.
pub async fn accept(
    mut listener: Box<dyn Listener>,
    what: &'static str,
    stop: CancellationToken,
    mut serve: impl FnMut(BoxStream, SocketAddr),
) {
    loop {
        let accepted = tokio::select! { biased;
            () = stop.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => serve(stream, from),
            Err(error) => {
                tracing::warn!(what, %error, "could not accept a connection");
                tokio::time::sleep(ACCEPT_AGAIN).await;
            }
        }
    }
    // The accept queue may hold connections with requests: closing the listener at once would reset them.
    let last = tokio::time::Instant::now() + LAST_CONNECTIONS;
    while let Ok(Ok((stream, from))) = tokio::time::timeout_at(last, listener.accept()).await {
        serve(stream, from);
    }
}

/// HTTP/1.1 with everything bounded. Nobody needs a Date, and it would not come from the world's clock.
pub fn http(limits: &ServerLimits) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .auto_date_header(false)
        .timer(TokioTimer::new())
        .header_read_timeout(limits.handshake)
        .max_buf_size(limits.head_bytes_max.max(8192));
    builder
}

/// What `headscale` puts on every answer.
pub fn with_security_headers(mut answer: Response<AnyBody>) -> Response<AnyBody> {
    if answer.status() == StatusCode::SWITCHING_PROTOCOLS {
        return answer;
    }
    let guards = [
        (header::X_FRAME_OPTIONS, "DENY"),
        (header::CONTENT_SECURITY_POLICY, "frame-ancestors 'none'"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    for (name, value) in guards {
        answer.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    answer
}
