//! Accepts connections and authenticates callers.

use std::{
    collections::BTreeMap,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tower::Service as _;
use world::{BoxStream, Listener};

use crate::{
    pki::{self, HELLO_PROTOCOL, SUCCESSION_PROTOCOL},
    transport::{
        Caller, EXPORTER_LABEL, MESSAGE_BYTES_MAX,
        dial::Dialer,
        fault_stream::{StreamPeer, stallable},
        hello,
        link::connection_id,
        meter::metered,
        proto::peers_server::{Peers, PeersServer},
    },
};

/// Limit of connections without an authenticated member. A further one closes the oldest: members complete their
/// handshake within a round trip, so other callers cannot lock them out.
const UNAUTHENTICATED_MAX: usize = 32;
/// Timeout of the handshake, and of a join request.
const UNAUTHENTICATED_TIMEOUT: Duration = Duration::from_secs(30);

/// What answers on the peer port.
pub trait PeerPort: Peers + Clone {
    /// For a caller from another cluster of this tailnet.
    fn answer_succession(&self, stream: impl world::Stream) -> impl Future<Output = std::io::Result<()>> + Send;
}

/// Serves until the tasks of the member end.
pub async fn serve(mut listener: Box<dyn Listener>, dialer: Dialer, service: impl PeerPort) {
    let strangers = UnauthenticatedConnections::default();
    let server = PeersServer::new(service.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                let (dialer, server, stay) = (dialer.clone(), server.clone(), strangers.enter());
                let (mut credentials, service) = (dialer.tls.changes(), service.clone());
                dialer.tasks.clone().spawn(async move {
                    match stay.bounded(handshake(stream, from, &dialer)).await {
                        Some(Ok((stream, _))) if stream.get_ref().1.alpn_protocol() == Some(SUCCESSION_PROTOCOL) => {
                            if let Some(Err(error)) = stay.bounded(service.answer_succession(stream)).await {
                                tracing::debug!(%from, %error, "exchange of recovery notes failed");
                            }
                        }
                        Some(Ok((stream, caller))) if caller.member.is_some() => {
                            drop(stay);
                            serve_connection(stream, caller, server, &dialer, &mut credentials).await;
                        }
                        Some(Ok((stream, caller))) => {
                            let talk = serve_connection(stream, caller, server, &dialer, &mut credentials);
                            if stay.bounded(talk).await.is_none() {
                                tracing::debug!(%from, "closed an unauthenticated connection");
                            }
                        }
                        Some(Err(error)) => tracing::debug!(%from, %error, "peer handshake failed"),
                        None => {
                            tracing::debug!(%from, "peer handshake timed out or was displaced by newer connections")
                        }
                    }
                });
            }
            Err(error) => {
                // Out of file descriptors, most likely: try again when some have been closed.
                tracing::warn!(%error, "cannot accept a peer connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Unauthenticated connections: number → token that closes them.
#[derive(Clone, Default)]
struct UnauthenticatedConnections(Arc<Mutex<BTreeMap<u64, CancellationToken>>>);

/// One of them; removed when dropped.
struct UnauthenticatedSlot {
    number: u64,
    until: Instant,
    out: CancellationToken,
    unauthenticated: UnauthenticatedConnections,
}

impl UnauthenticatedConnections {
    fn enter(&self) -> UnauthenticatedSlot {
        let mut unauthenticated = self.0.lock().expect("nobody panics in the hall");
        while unauthenticated.len() >= UNAUTHENTICATED_MAX
            && let Some((_, oldest)) = unauthenticated.pop_first()
        {
            oldest.cancel();
        }
        let number = unauthenticated.last_key_value().map_or(0, |(last, _)| last + 1);
        let out = CancellationToken::new();
        unauthenticated.insert(number, out.clone());
        UnauthenticatedSlot {
            number,
            until: Instant::now() + UNAUTHENTICATED_TIMEOUT,
            out,
            unauthenticated: self.clone(),
        }
    }
}

impl UnauthenticatedSlot {
    /// The result of `talk`; none when it took too long or the connection was closed for a newer one.
    async fn bounded<T>(&self, talk: impl Future<Output = T>) -> Option<T> {
        tokio::select! { biased;
            () = self.out.cancelled() => None,
            done = talk => Some(done),
            () = sleep_until(self.until) => None,
        }
    }
}

impl Drop for UnauthenticatedSlot {
    fn drop(&mut self) {
        let mut unauthenticated = self.unauthenticated.0.lock().expect("nobody panics in the hall");
        // After a cancellation the number may belong to another connection.
        if !self.out.is_cancelled() {
            unauthenticated.remove(&self.number);
        }
    }
}

async fn handshake(stream: BoxStream, from: SocketAddr, dialer: &Dialer) -> io::Result<(TlsStream<BoxStream>, Caller)> {
    let peer = StreamPeer::default();
    let (stream, meter) = metered(stallable(stream, &dialer.drills, peer.clone()));
    let mut stream = TlsAcceptor::from(dialer.tls.server()).accept(stream).await?;
    let session = stream.get_ref().1;
    let member = match session.peer_certificates() {
        None | Some([]) => None,
        Some([certificate, ..]) => Some(
            pki::member_of(certificate, &dialer.cluster_id)
                .ok_or_else(|| io::Error::other("certificate without a member name"))?,
        ),
    };
    let exporter = session.export_keying_material([0; 32], EXPORTER_LABEL, None).map_err(io::Error::other)?;
    if let Some(member) = member {
        peer.is(member);
        if session.alpn_protocol() != Some(HELLO_PROTOCOL) {
            return Err(dialer.greeter.refuse_older(member));
        }
        hello::answer(dialer, &mut stream, member, from).await?;
        dialer.greeter.has_connected.store(true, Ordering::SeqCst);
        dialer.links.accepted(member, connection_id(&exporter), meter);
    }
    Ok((stream, Caller { member, from, leaving: CancellationToken::new() }))
}

/// Pings only clean up after callers that have vanished: a caller watches its connections itself (link.rs).
const PING_AFTER: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Connections close after a certificate change; running requests may finish within this time.
const GRACEFUL_CLOSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A caller has renewed its certificate long before this much of the old one is left.
const CERTIFICATE_MARGIN: Duration = Duration::from_secs(5 * 24 * 3600);
/// Clocks may be adjusted, so long waits are split.
const LOOK_EVERY: Duration = Duration::from_secs(3600);

/// Returns when this member's certificates changed, or the caller's certificate is about to expire (at its expiry, if
/// the caller connected with an old one).
async fn outdated(shown: Option<Vec<u8>>, dialer: &Dialer, credentials: &mut watch::Receiver<u64>) {
    let left = || shown.as_ref().map(|certificate| dialer.tls.left(certificate));
    let margin = if left().is_some_and(|left| left > CERTIFICATE_MARGIN) { CERTIFICATE_MARGIN } else { Duration::ZERO };
    loop {
        let wait = left().map_or(LOOK_EVERY, |left| left.saturating_sub(margin));
        if wait.is_zero() {
            return;
        }
        tokio::select! { biased;
            // The sender lives as long as the dialer.
            _ = credentials.changed() => return,
            () = tokio::time::sleep(wait.min(LOOK_EVERY)) => {}
        }
    }
}

async fn serve_connection(
    stream: TlsStream<BoxStream>,
    caller: Caller,
    server: PeersServer<impl Peers>,
    dialer: &Dialer,
    credentials: &mut watch::Receiver<u64>,
) {
    let shown = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first()).map(|leaf| leaf.to_vec());
    let leaving = caller.leaving.clone();
    let service = hyper::service::service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(caller.clone());
        let mut server = server.clone();
        async move { server.call(request).await }
    });
    let connection = hyper::server::conn::http2::Builder::new(dialer.tasks.clone())
        .timer(TokioTimer::new())
        // The header would use the system clock, and simulations would not be repeatable.
        .auto_date_header(false)
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PING_TIMEOUT)
        .initial_stream_window_size(4 << 20)
        .initial_connection_window_size(8 << 20)
        .max_concurrent_streams(256)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let served = tokio::select! { biased;
        served = connection.as_mut() => served,
        () = outdated(shown, dialer, credentials) => {
            leaving.cancel();
            connection.as_mut().graceful_shutdown();
            match tokio::time::timeout(GRACEFUL_CLOSE_TIMEOUT, connection).await {
                Ok(served) => served,
                Err(_) => return tracing::debug!("closed a peer connection after a certificate change"),
            }
        }
    };
    if let Err(error) = served {
        tracing::debug!(%error, "peer connection closed");
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unauthenticated_connections_are_limited() {
        let unauthenticated = UnauthenticatedConnections::default();
        let slots: Vec<UnauthenticatedSlot> = (0..UNAUTHENTICATED_MAX).map(|_| unauthenticated.enter()).collect();
        let late = unauthenticated.enter();
        assert_eq!(slots[0].bounded(pending::<()>()).await, None, "the oldest made room");
        assert_eq!(slots[1].bounded(async { 1 }).await, Some(1));
        assert_eq!(unauthenticated.0.lock().unwrap().len(), UNAUTHENTICATED_MAX);
        drop(slots);
        assert_eq!(unauthenticated.0.lock().unwrap().len(), 1);
        let start = Instant::now();
        assert_eq!(late.bounded(pending::<()>()).await, None);
        assert_eq!(start.elapsed(), UNAUTHENTICATED_TIMEOUT);
        drop(late);
        assert!(unauthenticated.0.lock().unwrap().is_empty());
    }
}
