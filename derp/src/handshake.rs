//! From an accepted stream to an admitted client: TLS, HTTP request, DERP handshake, registration with the hub.
//!
//! The handshake is one boxed future and the admitted client another, so that the handshake's memory is freed once the
//! client is admitted.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rustls::ServerConfig;
use tailcfg::NodeKey;
use tokio::{
    io::AsyncWriteExt,
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use world::{BoxStream, Entropy, World};

use crate::{
    admission::Admission,
    authentication::{AuthenticatedClient, ClientAuthenticator, HandshakeError},
    connection::{ClientIdentity, Connection, DisconnectReason, RelayContext},
    frame::{Frame, PROTOCOL_VERSION},
    http::{self, Head, ReadError},
    hub::{ConnectionId, HubConnection},
    metrics::Metrics,
    options::RelayOptions,
    outbox::Outbox,
    pending::{PendingConnections, PendingSlot},
    read_ahead::ReadAhead,
    responses::{self, DerpUpgrade, HttpResponse, RequestKind},
    router::PacketRouter,
    tls::{Certificate, Identity, SelfSigned},
    web_socket::WebSocket,
};

/// How much rustls may buffer for a client; small, so that a client that reads at all is noticed.
const TLS_BUFFER_BYTES: usize = 32 << 10;
/// Time limit for closing a connection properly.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The relay's shared state.
pub(crate) struct RelayInner {
    pub(crate) options: RelayOptions,
    pub(crate) admission: Arc<dyn Admission>,
    entropy: Entropy,
    pub(crate) around: RelayContext,
    pub(crate) identity: Arc<Identity>,
    pub(crate) tls: Arc<ServerConfig>,
    pub(crate) public_key: NodeKey,
    next_id: AtomicU64,
    pending: PendingConnections,
    pub(crate) clients: Arc<Semaphore>,
    /// Number of calls of `recheck`.
    pub(crate) rechecks: watch::Sender<u64>,
    pub(crate) draining: watch::Sender<bool>,
}

impl RelayInner {
    pub(crate) fn open(options: RelayOptions, admission: Arc<dyn Admission>, world: &World) -> RelayInner {
        let public_key = options.private_key.public();
        let certificate = options.certificate.clone().unwrap_or_else(|| fallback_certificate(world));
        let identity = Identity::new(certificate, public_key, world);
        let metrics = Arc::new(Metrics::new());
        let limits = Arc::new(options.limits.clone());
        let router = Arc::new(PacketRouter::new(limits.hub, metrics.clone()));
        RelayInner {
            admission,
            entropy: world.entropy.clone(),
            tls: identity.server_config(),
            identity,
            public_key,
            next_id: AtomicU64::new(1),
            pending: PendingConnections::new(limits.pending_max, limits.pending_per_source_max),
            clients: Arc::new(Semaphore::new(clients_max(limits.clients_max) as usize)),
            rechecks: watch::Sender::new(0),
            draining: watch::Sender::new(false),
            around: RelayContext { router, metrics, limits },
            options,
        }
    }

    pub(crate) async fn serve(self: Arc<Self>, stream: BoxStream, from: SocketAddr) {
        let greeted = Box::pin(async { self.greet(stream, self.knock(from)?).await }).await;
        self.host(greeted).await;
    }

    pub(crate) async fn serve_tls(self: Arc<Self>, stream: BoxStream, from: SocketAddr) {
        let greeted = Box::pin(async {
            let place = self.knock(from)?;
            let stream = self.accept_tls(stream).await?;
            self.greet(stream, place).await
        })
        .await;
        self.host(greeted).await;
    }

    /// How many permits `clients` has in all.
    pub(crate) fn clients_max(&self) -> u32 {
        clients_max(self.around.limits.clients_max)
    }

    async fn host(&self, greeted: Result<Option<Box<AdmittedClient>>, HandshakeError>) {
        match greeted {
            Ok(Some(guest)) => guest.stay().await,
            Ok(None) => {}
            Err(refusal) => {
                self.around.metrics.refused.with_label_values(&[refusal.label()]).inc();
                tracing::debug!(error = &refusal as &dyn std::error::Error, "a connection was refused");
            }
        }
    }

    /// A slot for a connection that has not authenticated yet.
    pub(crate) fn knock(&self, from: SocketAddr) -> Result<PendingSlot, HandshakeError> {
        self.pending.admit(from.ip()).ok_or(HandshakeError::Full)
    }

    async fn accept_tls(&self, stream: BoxStream) -> Result<BoxStream, HandshakeError> {
        let acceptor = TlsAcceptor::from(self.tls.clone());
        let accept =
            acceptor.accept_with(ReadAhead::new(stream), |session| session.set_buffer_limit(Some(TLS_BUFFER_BYTES)));
        match timeout(self.around.limits.handshake_timeout, accept).await {
            Ok(Ok(stream)) => Ok(Box::new(stream)),
            Ok(Err(error)) => Err(HandshakeError::Tls(error)),
            Err(_) => Err(HandshakeError::Timeout),
        }
    }

    /// Answers requests until one asks for a relayed connection, and admits that client.
    async fn greet(
        self: &Arc<Self>,
        mut stream: BoxStream,
        place: PendingSlot,
    ) -> Result<Option<Box<AdmittedClient>>, HandshakeError> {
        let mut buffer = Vec::new();
        let mut is_first = true;
        loop {
            let within = self.around.limits.handshake_timeout;
            let head = match http::read_head(&mut stream, &mut buffer, within).await {
                Ok(head) => head,
                // An idle keep-alive connection.
                Err(ReadError::Closed | ReadError::Timeout | ReadError::Io(_)) if !is_first => return Ok(None),
                Err(error) => return Err(HandshakeError::Request(error)),
            };
            is_first = false;
            let answer = match RequestKind::of(&head.path) {
                RequestKind::Derp => match self.upgrade(&head) {
                    Ok(UpgradeReply::Plain(first)) => {
                        return self.let_in(stream, &head, first, buffer, place).await.map(Some);
                    }
                    Ok(UpgradeReply::WebSocket(answer)) => {
                        let stream = web_socket(stream, buffer, &answer, within).await?;
                        return self.let_in(stream, &head, Vec::new(), Vec::new(), place).await.map(Some);
                    }
                    Err(answer) => answer,
                },
                asked => {
                    self.around.metrics.requests.with_label_values(&[asked.label()]).inc();
                    responses::respond(asked, &head, *self.draining.borrow(), &self.options.bootstrap_dns)
                }
            };
            let bytes = answer.to_wire(head.method == "HEAD", head.keep_alive);
            let written = timeout(within, async {
                stream.write_all(&bytes).await?;
                stream.flush().await
            });
            if !matches!(written.await, Ok(Ok(()))) || !head.keep_alive {
                close_stream(stream).await;
                return Ok(None);
            }
        }
    }

    /// The response to a request for a relayed connection.
    fn upgrade(&self, head: &Head) -> Result<UpgradeReply, HttpResponse> {
        if *self.draining.borrow() {
            return Err(responses::draining_response());
        }
        Ok(match responses::upgrade(head) {
            DerpUpgrade::Refused(answer) => return Err(answer),
            DerpUpgrade::FastStart => UpgradeReply::Plain(Vec::new()),
            DerpUpgrade::Derp => UpgradeReply::Plain(
                format!(
                    "HTTP/1.1 101 Switching Protocols\r\nUpgrade: DERP\r\nConnection: Upgrade\r\n\
                     Derp-Version: {PROTOCOL_VERSION}\r\nDerp-Public-Key: {}\r\n\r\n",
                    hex::encode(self.public_key.0)
                )
                .into_bytes(),
            ),
            DerpUpgrade::WebSocket(headers) => {
                let lines: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
                UpgradeReply::WebSocket(format!("HTTP/1.1 101 Switching Protocols\r\n{lines}\r\n").into_bytes())
            }
        })
    }

    async fn let_in(
        self: &Arc<Self>,
        mut stream: BoxStream,
        head: &Head,
        first: Vec<u8>,
        early: Vec<u8>,
        place: PendingSlot,
    ) -> Result<Box<AdmittedClient>, HandshakeError> {
        self.around.metrics.accepts.inc();
        let mut doorman = ClientAuthenticator {
            own: &self.options.private_key,
            admission: &*self.admission,
            rechecks: self.rechecks.subscribe(),
            time_limit: self.around.limits.admission_timeout,
            within: self.around.limits.handshake_timeout,
        };
        let newcomer = doorman.let_in(&mut stream, first, early).await?;
        let permit = self.clients.clone().try_acquire_owned().map_err(|_| HandshakeError::Full)?;
        drop(place);
        let is_ideal = head.header("ideal-node").is_none_or(str::is_empty);
        Ok(Box::new(self.register(newcomer, stream, is_ideal, permit)))
    }

    /// Registers a client with the hub.
    fn register(
        self: &Arc<Self>,
        newcomer: AuthenticatedClient,
        stream: BoxStream,
        is_ideal: bool,
        permit: OwnedSemaphorePermit,
    ) -> AdmittedClient {
        let RelayContext { router, metrics, limits } = &self.around;
        let AuthenticatedClient { key, channel, rest } = newcomer;
        let id = ConnectionId(self.next_id.fetch_add(1, Ordering::Relaxed));
        let outbox = Arc::new(Outbox::new(&limits.queue));
        // Queued first, so it is sent before any packet that arrives as soon as the client is registered.
        let sealed = channel.seal_server_info(self.entropy.bytes());
        outbox.notify(&Frame::ServerInfo { sealed: &sealed });
        if router.is_here(&key) {
            metrics.total_dup_client_conns.inc();
        }
        let here = HubRegistration::take(self.clone(), HubConnection { id, key, handle: outbox.clone() }, is_ideal);
        // The relay may have begun to drain, or the key may have been removed, since the check.
        if *self.draining.borrow() {
            outbox.close(DisconnectReason::Drained);
        }
        if !self.admission.admits(&key) {
            outbox.close(DisconnectReason::NotAdmitted);
        }
        let keep_alive_every = limits.keep_alive + self.entropy.jitter(limits.keep_alive_jitter);
        let who = ClientIdentity { id, key, keep_alive_every };
        let connection = Connection::new(self.around.clone(), who, outbox, stream, rest);
        AdmittedClient { connection, here, _permit: permit }
    }
}

/// How a relayed connection begins.
enum UpgradeReply {
    /// With these bytes, and DERP right behind them.
    Plain(Vec<u8>),
    /// With this answer, and DERP inside a WebSocket.
    WebSocket(Vec<u8>),
}

/// Answers a request for a WebSocket; what comes next is inside. `read`: bytes that came after the request.
async fn web_socket(
    mut stream: BoxStream,
    read: Vec<u8>,
    answer: &[u8],
    within: Duration,
) -> Result<BoxStream, HandshakeError> {
    let written = async {
        stream.write_all(answer).await?;
        stream.flush().await
    };
    match timeout(within, written).await {
        Ok(Ok(())) => Ok(Box::new(WebSocket::open(stream, read).await)),
        Ok(Err(error)) => Err(HandshakeError::Request(ReadError::Io(error))),
        Err(_) => Err(HandshakeError::Timeout),
    }
}

/// An admitted client.
struct AdmittedClient {
    connection: Connection,
    here: HubRegistration,
    _permit: OwnedSemaphorePermit,
}

impl AdmittedClient {
    /// Serves the client to its end.
    async fn stay(mut self: Box<Self>) {
        let ended = self.connection.run().await;
        let AdmittedClient { connection, here, _permit } = *self;
        here.reception.around.metrics.ended.with_label_values(&[ended.label()]).inc();
        tracing::debug!(key = ?here.key, reason = ended.label(), "client disconnected");
        let stream = connection.into_stream();
        drop(here);
        close_stream(stream).await;
    }
}

/// A registration with the hub, removed also when the task that holds it is dropped.
struct HubRegistration {
    reception: Arc<RelayInner>,
    key: NodeKey,
    id: ConnectionId,
    not_ideal: i64,
}

impl HubRegistration {
    fn take(reception: Arc<RelayInner>, connection: HubConnection<Arc<Outbox>>, is_ideal: bool) -> HubRegistration {
        let not_ideal = i64::from(!is_ideal);
        let here = HubRegistration { reception, key: connection.key, id: connection.id, not_ideal };
        here.reception.around.metrics.current_notideal_connections.add(not_ideal);
        here.reception.around.router.arrive(connection);
        here
    }
}

impl Drop for HubRegistration {
    fn drop(&mut self) {
        self.reception.around.router.leave(&self.key, self.id);
        self.reception.around.metrics.current_notideal_connections.sub(self.not_ideal);
    }
}

/// Closes a stream properly, within a time limit.
async fn close_stream(mut stream: BoxStream) {
    drop(timeout(CLOSE_TIMEOUT, stream.shutdown()).await);
}

fn fallback_certificate(world: &World) -> Certificate {
    SelfSigned::new(&[RelayOptions::fallback_name()], &*world.clock)
        .and_then(|made| made.certificate())
        .expect("a certificate for an address literal can always be made")
}

/// Semaphores count to less than `usize`, and a drain asks for all permits at once as a `u32`.
fn clients_max(wanted: usize) -> u32 {
    wanted.min(u32::MAX as usize >> 4) as u32
}
