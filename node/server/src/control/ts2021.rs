//! `/ts2021`: upgrade → Noise → HTTP/2.

use std::{net::IpAddr, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD};
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use hyper::{body::Incoming, upgrade::OnUpgrade};
use hyper_util::rt::TokioIo;
use state_machine::{codes, findings};
use thiserror::Error;
use tokio_util::sync::CancellationToken;
use world::BoxStream;

use super::{
    Control, NoisePeer,
    body::{Body, ControlResponse, error_response, web_socket},
    connection::{self, ClientLink},
    noise::{self, HandshakeError, NoiseError, NoiseStream, handshake::INITIATION_BYTES},
    redial,
};
use crate::net::ConnectionSlot;

/// Why an upgrade was refused; the text goes to the client.
#[derive(Debug, Error, PartialEq, Eq)]
enum UpgradeError {
    #[error("use POST with Upgrade: tailscale-control-protocol")]
    Method,
    #[error("missing next protocol: send Upgrade: tailscale-control-protocol")]
    Protocol,
    #[error("missing X-Tailscale-Handshake header")]
    Missing,
    #[error("X-Tailscale-Handshake is not a handshake message in base64")]
    Invalid,
}

/// Answers the upgrade and serves the Noise connection in a task of its own, which keeps the connection slot.
pub fn upgrade(
    control: &Arc<Control>,
    mut request: Request<Incoming>,
    source: IpAddr,
    slot: Arc<ConnectionSlot>,
    is_tls: bool,
) -> ControlResponse {
    if control.drain.is_cancelled() {
        return error_response(
            StatusCode::SERVICE_UNAVAILABLE,
            &codes::STOPPED,
            "this member is shutting down; try another member",
        );
    }
    // A page in a browser can send no headers of its own, so its first message stands in the URL.
    let web_socket = web_socket(request.headers(), noise::PROTOCOL);
    let initiation = match &web_socket {
        Some(_) => initiation_in_url(request.uri().query().unwrap_or_default()),
        None => initiation(request.method(), request.headers()),
    };
    let initiation = match initiation {
        Ok(initiation) => initiation,
        Err(refused) => {
            control.metrics.handshakes.with_label_values(&["refused"]).inc();
            // A client sends both headers, and only a proxy removes one of them.
            if request.headers().contains_key(noise::HANDSHAKE_HEADER)
                && !request.headers().contains_key(header::UPGRADE)
            {
                control.refused_clients.note(findings::proxy_drops_upgrade(source.to_canonical()));
            }
            return error_response(StatusCode::BAD_REQUEST, &codes::CLIENT_UNREADABLE, refused.to_string());
        }
    };
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let may_redial =
        is_tls || redial::plain_connection_allows_redial(&control.cluster.latest().settings().server_url, host);
    let is_go = connection::is_from_go(request.headers());
    let upgraded = hyper::upgrade::on(&mut request);
    let opening = PendingUpgrade { upgraded, initiation, is_web_socket: web_socket.is_some() };
    let served = Box::pin(serve(control.clone(), opening, source, slot, may_redial, is_go));
    control.tasks.spawn(control.cut.clone().run_until_cancelled_owned(served));
    if let Some(answer) = web_socket {
        return answer;
    }
    let mut answer = Response::new(Body::Whole(None));
    *answer.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = answer.headers_mut();
    headers.insert(header::UPGRADE, header::HeaderValue::from_static(noise::PROTOCOL));
    headers.insert(header::CONNECTION, header::HeaderValue::from_static("upgrade"));
    answer
}

/// A connection whose upgrade was answered.
struct PendingUpgrade {
    upgraded: OnUpgrade,
    /// The first handshake message.
    initiation: Vec<u8>,
    is_web_socket: bool,
}

/// The first handshake message of a client in a browser.
fn initiation_in_url(query: &str) -> Result<Vec<u8>, UpgradeError> {
    let mut pairs = url::form_urlencoded::parse(query.as_bytes());
    let encoded =
        pairs.find(|(name, _)| name.eq_ignore_ascii_case(noise::HANDSHAKE_HEADER)).ok_or(UpgradeError::Missing)?;
    decoded(encoded.1.as_bytes())
}

/// The first handshake message, out of the upgrade request.
fn initiation(method: &Method, headers: &HeaderMap) -> Result<Vec<u8>, UpgradeError> {
    if method != Method::POST && method != Method::GET {
        return Err(UpgradeError::Method);
    }
    let upgrade = headers.get(header::UPGRADE).ok_or(UpgradeError::Protocol)?;
    if !upgrade.as_bytes().eq_ignore_ascii_case(noise::PROTOCOL.as_bytes()) {
        return Err(UpgradeError::Protocol);
    }
    let encoded = headers.get(noise::HANDSHAKE_HEADER).ok_or(UpgradeError::Missing)?;
    decoded(encoded.as_bytes())
}

fn decoded(text: &[u8]) -> Result<Vec<u8>, UpgradeError> {
    let message = BASE64_STANDARD.decode(text).map_err(|_| UpgradeError::Invalid)?;
    if message.len() == INITIATION_BYTES { Ok(message) } else { Err(UpgradeError::Invalid) }
}

async fn serve(
    control: Arc<Control>,
    opening: PendingUpgrade,
    source: IpAddr,
    slot: Arc<ConnectionSlot>,
    may_redial: bool,
    is_go: bool,
) {
    // Boxed, so that the connection does not keep the memory of its handshake.
    let secured = tokio::time::timeout(control.limits.handshake, Box::pin(secure(&control, opening))).await;
    let result = match &secured {
        Ok(Ok(_)) => "ok",
        Ok(Err(NoiseError::Handshake(HandshakeError::Cryptography(_)))) => {
            control.refused_clients.note(findings::client_expects_other_key(source.to_canonical()));
            "undecipherable"
        }
        Ok(Err(NoiseError::Handshake(_))) => "malformed",
        Ok(Err(_)) => "broken_off",
        Err(_) => "timeout",
    };
    control.metrics.handshakes.with_label_values(&[result]).inc();
    match secured {
        Ok(Ok(stream)) => {
            let streams_max = connection::streams_max(may_redial, is_go, stream.version());
            serve_http2(control, stream, source, slot, ClientLink::new(may_redial), streams_max).await;
        }
        Ok(Err(error)) => tracing::debug!(%error, "Noise handshake failed"),
        Err(_) => tracing::debug!("Noise handshake timed out"),
    }
}

async fn secure(control: &Control, opening: PendingUpgrade) -> Result<NoiseStream<BoxStream>, NoiseError> {
    let PendingUpgrade { upgraded, initiation, is_web_socket } = opening;
    let broken = |error: hyper::Error| NoiseError::Io(std::io::Error::other(error));
    let upgraded = upgraded.await.map_err(broken)?;
    // Taking the stream out of hyper's wrapping keeps what the parser has read beyond the request.
    let parts = upgraded
        .downcast::<TokioIo<BoxStream>>()
        .map_err(|_| NoiseError::Io(std::io::Error::other("unexpected type of the upgraded connection")))?;
    let private = &control.noise_private;
    let (mut stream, mut read) = (parts.io.into_inner(), parts.read_buf);
    if is_web_socket {
        stream = Box::new(derp::WebSocket::open(stream, std::mem::take(&mut read).into()).await);
    }
    noise::accept(stream, &read, private, &initiation, Some(control.challenge), &control.entropy).await
}

/// HTTP/2 until the client leaves or we do.
async fn serve_http2(
    control: Arc<Control>,
    stream: NoiseStream<BoxStream>,
    source: IpAddr,
    slot: Arc<ConnectionSlot>,
    link: ClientLink,
    streams_max: u32,
) {
    let leaving = CancellationToken::new();
    // Whatever ends the connection ends its streams.
    let _ends_streams = leaving.clone().drop_guard();
    let peer = NoisePeer {
        machine_key: stream.peer(),
        version: stream.version(),
        source,
        leaving: leaving.clone(),
        slot,
        link,
    };
    tracing::debug!(machine = ?peer.machine_key, version = peer.version, "Noise connection open");
    let sent_away = control.departure.token();
    let closing = async {
        tokio::select! { biased;
            () = control.drain.cancelled() => {}
            () = sent_away.cancelled() => {}
        }
        // All clients of a member that shuts down reconnect elsewhere at once; this spreads them.
        tokio::time::sleep(control.entropy.jitter(control.spread())).await;
        peer.link.mark_sent_away();
        leaving.cancel();
    };
    let answer = |request| control.clone().answer(peer.clone(), request);
    if let Err(error) = connection::serve(stream, &peer.link, &control.limits, streams_max, answer, closing).await {
        if error.is_broken() {
            control.metrics.connections_broken.inc();
            tracing::debug!(machine = ?peer.machine_key, %error, "Noise connection failed");
        } else {
            tracing::trace!(machine = ?peer.machine_key, %error, "Noise connection ended");
        }
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn the_headers_are_checked() {
        let good = HeaderValue::from_str(&BASE64_STANDARD.encode([1; INITIATION_BYTES])).unwrap();
        let protocol = HeaderValue::from_static(noise::PROTOCOL);
        let mut headers = HeaderMap::new();
        assert_eq!(initiation(&Method::POST, &headers), Err(UpgradeError::Protocol));
        headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
        assert_eq!(initiation(&Method::POST, &headers), Err(UpgradeError::Protocol));
        headers.insert(header::UPGRADE, protocol);
        assert_eq!(initiation(&Method::POST, &headers), Err(UpgradeError::Missing));
        for bad in ["", "!!!", "AAAA"] {
            headers.insert(noise::HANDSHAKE_HEADER, HeaderValue::from_static(bad));
            assert_eq!(initiation(&Method::POST, &headers), Err(UpgradeError::Invalid), "{bad}");
        }
        headers.insert(noise::HANDSHAKE_HEADER, good);
        assert_eq!(initiation(&Method::PUT, &headers), Err(UpgradeError::Method));
        assert_eq!(initiation(&Method::POST, &headers).unwrap().len(), INITIATION_BYTES);
        assert_eq!(initiation(&Method::GET, &headers).unwrap().len(), INITIATION_BYTES);
    }
}
