//! One connection on the client port, from its first byte.

use std::{net::SocketAddr, sync::Arc};

use tokio_util::sync::CancellationToken;
use world::BoxStream;

use super::{ClientServices, challenge, route};
use crate::net::{
    ConnectionLimiter, ConnectionSlot, ShutdownSignals, api_server,
    http_version::{self, HttpStream},
};

/// Serves a connection in a task of its own, once a connection slot is free.
pub fn accept_client(services: &Arc<ClientServices>, stream: BoxStream, from: SocketAddr, closing: &ShutdownSignals) {
    let Some(turn) = ConnectionLimiter::enter_in_turn(&services.limiter, from.ip(), services.tls.is_some()) else {
        return;
    };
    let stream = super::vanishing::may_vanish(stream, services.control.cluster.drills());
    let (services, closing) = (services.clone(), closing.clone());
    let tasks = services.control.tasks.clone();
    tasks.spawn(async move {
        let Some(Some(slot)) = closing.cut.run_until_cancelled(turn).await else { return };
        // A connection that has become Noise lives on in a task of its own.
        let served = Box::pin(serve(services, stream, from, Arc::new(slot), closing.stop.clone()));
        closing.cut.run_until_cancelled(served).await;
    });
}

async fn serve(
    services: Arc<ClientServices>,
    stream: BoxStream,
    from: SocketAddr,
    slot: Arc<ConnectionSlot>,
    stop: CancellationToken,
) {
    let limits = services.control.limits;
    let (stream, is_tls) = match services.tls.is_some() && services.serves_plain_http {
        true => match http_version::detect_tls(stream, limits.handshake).await {
            Ok(detected) => detected,
            Err(error) => return tracing::trace!(%from, %error, "no request received"),
        },
        false => (stream, services.tls.is_some()),
    };
    let stream: BoxStream = match services.tls.as_ref().filter(|_| is_tls) {
        None => stream,
        Some(config) => {
            let Some(stream) = http_version::unless_closed(stream) else {
                return tracing::trace!(%from, "the client left before its TLS handshake");
            };
            let shaken = challenge::accept_tls(config.clone(), &services, stream);
            match tokio::time::timeout(limits.handshake, shaken).await {
                Ok(Ok(Some(stream))) => Box::new(stream),
                // The ACME server has its response.
                Ok(Ok(None)) => return,
                Ok(Err(error)) => return tracing::debug!(%from, %error, "no TLS"),
                Err(_) => return tracing::debug!(%from, "TLS handshake timed out"),
            }
        }
    };
    let stream = match http_version::detect(stream, limits.handshake).await {
        Ok(HttpStream::Http1(stream)) => stream,
        Ok(HttpStream::Http2(stream)) => {
            return api_server::http_2(stream, Some(from), services.api.clone(), &limits, stop).await;
        }
        Err(error) => return tracing::trace!(%from, %error, "no request received"),
    };
    let stream = match &services.relay {
        None => stream,
        // The relay speaks before HTTP does, so it looks at the first request itself.
        Some(relay) => match relay.serve_or_return(stream, from, || slot.proved()).await {
            Some(stream) => stream,
            None => return,
        },
    };
    let answer = move |request| {
        let (services, slot) = (services.clone(), slot.clone());
        async move { route(&services, request, from, slot, is_tls).await }
    };
    api_server::http_1(stream, Some(from), answer, &limits, stop).await;
}
