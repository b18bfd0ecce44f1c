//! Relay: accepts streams and serves them to their end.

use std::{future::Future, io, net::SocketAddr, sync::Arc, time::Duration};

use rustls::ServerConfig;
use tailcfg::NodeKey;
use tokio::{
    runtime::Handle,
    sync::{broadcast, watch},
    time::{Instant, sleep_until, timeout, timeout_at},
};
use tokio_util::task::AbortOnDropHandle;
use world::{BoxStream, DatagramSocket, World};

use crate::{
    admission::Admission,
    connection::{DisconnectReason, push},
    frame::{PROTOCOL_VERSION, is_disco},
    handshake::RelayInner,
    http::{self, RewindStream},
    hub::Route,
    mesh::ForwardedPacket,
    metrics::Metrics,
    options::RelayOptions,
    outbox::PacketKind,
    responses::RequestKind,
    stun,
    tls::Certificate,
};

/// A running relay. Clones are handles of the same one.
#[derive(Clone)]
pub struct Relay {
    reception: Arc<RelayInner>,
}

impl Relay {
    /// Starts a relay without clients. It needs no task of its own: work happens where streams are served.
    pub fn start(options: RelayOptions, admission: Arc<dyn Admission>, world: &World) -> Relay {
        Relay { reception: Arc::new(RelayInner::open(options, admission, world)) }
    }

    /// Serves a stream that is not (or no longer) encrypted, to its end.
    pub async fn serve(&self, stream: BoxStream, from: SocketAddr) {
        self.on_own_threads(self.reception.clone().serve(stream, from)).await;
    }

    /// Accepts TLS with the relay's certificate and serves the stream to its end.
    pub async fn serve_tls(&self, stream: BoxStream, from: SocketAddr) {
        self.on_own_threads(self.reception.clone().serve_tls(stream, from)).await;
    }

    /// Looks at the first request of an unencrypted stream. When it is for the relay (a path below `/derp`,
    /// `/generate_204` or `/bootstrap-dns`), serves the stream to its end; otherwise hands it back, rewound. For ports
    /// that are shared with other services. `taken` is called when the relay's own limits begin to count the stream.
    pub async fn serve_or_return(
        &self,
        mut stream: BoxStream,
        from: SocketAddr,
        taken: impl FnOnce(),
    ) -> Option<BoxStream> {
        // Too many pending connections: this one is dropped like those of `serve`.
        let place = self.reception.knock(from).ok()?;
        let mut seen = Vec::new();
        let limit = self.reception.around.limits.handshake_timeout;
        let head = timeout(limit, async {
            loop {
                match http::parse(&seen) {
                    Ok(Some((head, _))) => return Some(head),
                    Ok(None) => http::read_some(&mut stream, &mut seen).await.ok()?,
                    // Not HTTP/1: HTTP/2, TLS or garbage; left to the next reader.
                    Err(_) => return None,
                }
            }
        })
        .await
        .unwrap_or(None);
        let ours = head.is_some_and(|head| {
            matches!(
                RequestKind::of(&head.path),
                RequestKind::Derp | RequestKind::Probe | RequestKind::Generate204 | RequestKind::BootstrapDns
            )
        });
        let stream: BoxStream = Box::new(RewindStream::new(seen, stream));
        drop(place);
        if !ours {
            return Some(stream);
        }
        taken();
        self.serve(stream, from).await;
        None
    }

    /// Serves a stream whose upgrade somebody else has answered with 101 and [`Relay::upgrade_headers`]: a request for
    /// the relay that came second on a connection, as proxies send them. `read`: bytes that came after the request.
    pub async fn serve_upgraded(&self, read: &[u8], stream: BoxStream, from: SocketAddr) {
        // Clients that use `Derp-Fast-Start` get no HTTP response.
        let mut seen =
            b"GET /derp HTTP/1.1\r\nHost: derp\r\nUpgrade: DERP\r\nConnection: Upgrade\r\nDerp-Fast-Start: 1\r\n\r\n"
                .to_vec();
        seen.extend_from_slice(read);
        self.serve(Box::new(RewindStream::new(seen, stream)), from).await;
    }

    /// Headers of the relay in a 101 response, beside those of the upgrade.
    pub fn upgrade_headers(&self) -> [(&'static str, String); 2] {
        [("derp-version", PROTOCOL_VERSION.to_string()), ("derp-public-key", hex::encode(self.public_key().0))]
    }

    /// Answers STUN on `socket` for as long as the relay takes clients. Never returns by itself.
    pub async fn serve_stun(&self, socket: Box<dyn DatagramSocket>) {
        let (metrics, draining) = (self.reception.around.metrics.clone(), self.reception.draining.subscribe());
        self.on_own_threads(serve_stun(socket, metrics, draining)).await;
    }

    /// Checks admission of all clients again: closes the connections of keys that are no longer admitted, and lets
    /// waiting ones retry. To be called when the result may have changed.
    pub fn recheck(&self) {
        self.reception.rechecks.send_modify(|count| *count += 1);
        for key in self.reception.around.router.keys() {
            if !self.reception.admission.admits(&key) {
                self.reception.around.router.refuse(&key);
            }
        }
    }

    /// From now on, the packets for keys that are not connected here.
    pub fn undelivered(&self) -> broadcast::Receiver<ForwardedPacket> {
        self.reception.around.router.undelivered.subscribe()
    }

    /// Delivers a packet that another relay forwarded. False if its receiver is not connected here.
    pub fn deliver(&self, forwarded: &ForwardedPacket) -> bool {
        let (from, packet) = (forwarded.source(), forwarded.packet());
        let Route::To(outbox) = self.reception.around.router.route(&from, &forwarded.destination()) else {
            return false;
        };
        let kind = if is_disco(packet) { PacketKind::Disco } else { PacketKind::Other };
        push(&outbox, &from, packet, kind, self.metrics());
        outbox.wake();
        self.metrics().packets_forwarded_in.inc();
        true
    }

    /// Whether a client calls this relay its home.
    pub fn is_home_of(&self, key: &NodeKey) -> bool {
        !self.reception.around.router.home_outboxes(key).is_empty()
    }

    /// Makes such a client dial its home region again.
    pub fn close_home_connections(&self, key: &NodeKey) {
        self.reception
            .around
            .router
            .home_outboxes(key)
            .iter()
            .for_each(|outbox| outbox.close(DisconnectReason::Drained));
    }

    /// The relay's public key.
    pub fn public_key(&self) -> NodeKey {
        self.reception.public_key
    }

    /// How many keys are connected.
    pub fn clients(&self) -> usize {
        self.reception.around.router.keys().len()
    }

    /// Shows another certificate from the next TLS handshake on.
    pub fn replace_certificate(&self, certificate: Certificate) {
        self.reception.identity.replace(certificate);
    }

    /// The certificate clients are shown now, without what stands behind it.
    pub fn certificate_leaf(&self) -> Option<rustls::pki_types::CertificateDer<'static>> {
        self.reception.identity.current().cert.first().cloned()
    }

    /// The relay's side of TLS, for ports that accept TLS themselves.
    pub fn tls_config(&self) -> Arc<ServerConfig> {
        self.reception.tls.clone()
    }

    /// What the relay counts.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.reception.around.metrics
    }

    /// Moves clients to other relays: stops answering STUN and probes, accepts no connections, closes connections
    /// spread over most of `within` so that they do not all arrive at the next relay at once, and returns when all are
    /// gone or the time is up.
    pub async fn drain(&self, within: Duration) {
        const SLICE: Duration = Duration::from_millis(50);
        let reception = &self.reception;
        let (start, until) = (Instant::now(), Instant::now() + within);
        reception.draining.send_replace(true);
        let outboxes = reception.around.router.outboxes();
        let slices = (within.mul_f64(0.8).as_millis() / SLICE.as_millis()).max(1) as usize;
        let per_slice = outboxes.len().div_ceil(slices).max(1);
        for (index, slice) in outboxes.chunks(per_slice).enumerate() {
            sleep_until(start + SLICE * index as u32).await;
            slice.iter().for_each(|outbox| outbox.close(DisconnectReason::Drained));
        }
        // Every client returns a permit; connections admitted meanwhile close themselves.
        let all = reception.clients_max();
        if timeout_at(until, reception.clients.acquire_many(all)).await.is_err() {
            tracing::warn!(clients = self.clients(), "drain timed out; clients are still connected");
        }
    }

    async fn on_own_threads<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) {
        let here = Handle::try_current().map(|current| current.id()).ok();
        match &self.reception.options.runtime {
            // Dropping the caller's future ends the work too.
            Some(runtime) if here != Some(runtime.id()) => drop(AbortOnDropHandle::new(runtime.spawn(work)).await),
            _ => drop(work.await),
        }
    }
}

/// Answers STUN on `socket`, unless `silent` is true: clients measure who answers and must not choose a relay that
/// takes nobody. Never returns.
pub async fn serve_stun(socket: Box<dyn DatagramSocket>, metrics: Arc<Metrics>, silent: watch::Receiver<bool>) {
    let mut buffer = [0; stun::REQUEST_BYTES_MAX];
    let count = |what: &str| metrics.stun_requests.with_label_values(&[what]).inc();
    loop {
        let (length, from) = match socket.recv_from(&mut buffer).await {
            Ok(received) => received,
            Err(error) => {
                count("read_error");
                tracing::debug!(%error, "could not read from the STUN socket");
                // Errors of earlier answers come back here; a socket that is broken for good must not spin.
                tokio::time::sleep(Duration::from_millis(10)).await;
                continue;
            }
        };
        let Some(transaction) = stun::parse_request(&buffer[..length]) else {
            count("not_stun");
            continue;
        };
        if *silent.borrow() || from.port() == 0 {
            continue;
        }
        let sent: io::Result<usize> = socket.send_to(&stun::response(&transaction, from), from).await;
        count(if sent.is_ok() { "success" } else { "write_error" });
        let family = if from.ip().to_canonical().is_ipv4() { "ipv4" } else { "ipv6" };
        metrics.stun_addrfamily.with_label_values(&[family]).inc();
    }
}
