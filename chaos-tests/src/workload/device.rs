//! One device of the tailnet: registers through any member, receives maps, and reports where it is.
//!
//! Odd ones behave as `tailscaled` does, even ones as the crate `tailscale`; their timers are the true ones.

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, bail};
use netmap::client_map::ClientMap;
use state_machine::{CertificatePin, NodeId};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use world::World;

use super::{SimulationContext, owner_of, routes_of, services};
use crate::{
    client::{Connection, Identity, RegisterOutcome, dial, fetch_key_over, go::GoClient, profile},
    sim::trace,
};

/// Go's sockets probe a silent connection after the first time, and then at the second (`net/netknob`).
const TCP_KEEP_ALIVE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(15));
/// The crate's supervisor restarts it at once, but only so often in so long; then it stops for good.
const RESTARTS: usize = 5;
const RESTARTS_WITHIN: Duration = Duration::from_secs(5);
/// The program around the crate makes a new device after that.
const NEW_DEVICE: Duration = Duration::from_secs(10);
/// A system retransmits unacknowledged data at least so often in the first seconds (RFC 6298, section 5).
const REPEATED: Duration = Duration::from_secs(1);
/// Far more frames than arrive between two observations.
const FRAMES_KEPT: usize = 64;

/// What a device has in memory; it outlives its connections.
#[derive(Default)]
pub struct DeviceState {
    /// Known once it came in.
    pub node: Option<NodeId>,
    pub mirror: ClientMap,
    /// Streams it has opened so far.
    pub streams: u64,
    /// The machine it has a stream to, from the first frame to the end of the stream.
    pub connected: Option<u64>,
    /// How often that machine had been restarted when the stream began.
    pub server_restarts: u64,
    /// What its disk holds once it was switched on.
    pub identity: Option<Identity>,
    /// It has no power.
    pub off: bool,
    /// How often it lost it.
    pub power_losses: u64,
    /// The latest frames as they arrived, numbered from 1.
    pub received: VecDeque<(u64, String)>,
    /// It is a host, and does not advertise its services at the moment.
    pub drained: bool,
    /// While it uses the relays: how many packets it has received from each device.
    pub relayed: Option<BTreeMap<u64, u64>>,
}

impl DeviceState {
    pub fn keep_frame(&mut self, frame: &[u8]) {
        let number = self.received.back().map_or(1, |(last, _)| last + 1);
        self.received.push_back((number, String::from_utf8_lossy(frame).into_owned()));
        if self.received.len() > FRAMES_KEPT {
            self.received.pop_front();
        }
    }

    /// The map in memory is lost with the power; the identity stays on its disk.
    pub fn switch_off(&mut self) {
        self.off = true;
        self.relayed = None;
        self.power_losses += 1;
        self.connected = None;
        self.mirror = ClientMap::default();
    }
}

/// One device at work.
pub struct SimulatedClient {
    pub number: u64,
    /// The addresses of the name that it dials.
    pub records: Vec<String>,
    pub identity: Identity,
    pub world: World,
    pub shared: Rc<SimulationContext>,
    /// Reports where it is every second or two; otherwise once a stream.
    pub chatty: bool,
}

/// Whether the device with this number behaves as `tailscaled` does.
pub fn is_go(device: u64) -> bool {
    device % 2 == 1
}

/// Where the connection for a request comes from.
enum Transport<'a> {
    Pool(&'a GoClient),
    One(Arc<Connection>),
}

impl SimulatedClient {
    fn is_go(&self) -> bool {
        is_go(self.number)
    }

    /// With its routes, and the hash of what it offers now if it is a host.
    fn current_identity(&self) -> Identity {
        let hash = if owner_of(self.number).is_none() { services::offers_hash(self.is_drained()) } else { "" };
        let mut identity = self.identity.clone();
        if self.is_go() {
            // Older clients are not told of relay hosts.
            identity.capability_version = CertificatePin::CAPABILITY_VERSION_MIN;
        }
        Identity { services_hash: hash.into(), advertised_routes: routes_of(self.number), ..identity }
    }

    fn is_drained(&self) -> bool {
        self.shared.devices.borrow()[&self.number].drained
    }

    /// Connects, listens, and connects again, until the simulation ends.
    pub async fn run(self) -> Result<()> {
        while !self.shared.open.get() {
            super::pause(&self.world.entropy, 50, 100).await;
        }
        match self.is_go() {
            true => self.as_go().await,
            false => self.as_rust().await,
        }
    }

    async fn as_go(&self) -> Result<()> {
        // The pool is that of today's client, and the server learns this from the version in the handshake.
        let identity = Identity { capability_version: profile::CAPABILITY_VERSION, ..self.identity.clone() };
        let pool = GoClient::new(self.world.clone(), identity, dial::DnsName::new(self.records.clone()));
        let poll = || async {
            self.over(self.session(&Transport::Pool(&pool)).await);
            Ok(())
        };
        pool.keep_polling(poll, drop).await
    }

    /// The crate: the key is fetched for every connection, addresses are tried one by one, and nothing ever waits.
    async fn as_rust(&self) -> Result<()> {
        let mut restarts: Vec<Instant> = Vec::new();
        loop {
            let addresses = dial::DnsName::new(self.records.clone()).ask(&self.world.entropy);
            let session = async {
                let (server, stream) = dial::one_by_one(&self.world, &addresses).await?;
                let key = self.unless_reset(&server, fetch_key_over(stream, &server)).await?;
                let (server, stream) = dial::one_by_one(&self.world, &addresses).await?;
                let opened = Connection::over(stream, &server, &key, &self.identity);
                let connection = self.unless_reset(&server, opened).await?;
                self.session(&Transport::One(Arc::new(connection))).await
            };
            let ended = session.await;
            self.over(ended);
            restarts.retain(|restart| restart.elapsed() < RESTARTS_WITHIN);
            restarts.push(Instant::now());
            if restarts.len() > RESTARTS {
                sleep(NEW_DEVICE).await;
                restarts.clear();
            }
        }
    }

    /// A request to a machine that lost power is retransmitted by the system, and the machine, started again, resets
    /// the unknown connection. A client that only reads gets no reset; that is what its watchdog is for.
    async fn unless_reset<T>(&self, server: &str, asked: impl Future<Output = Result<T>>) -> Result<T> {
        let before = self.restarts_of(server);
        let reset = async {
            while self.restarts_of(server) == before {
                sleep(REPEATED).await;
            }
        };
        tokio::select! { biased;
            answer = asked => answer,
            () = reset => bail!("{server} was started again and knows nothing of the connection"),
        }
    }

    fn restarts_of(&self, server: &str) -> u64 {
        machine(server).map_or(0, |number| self.shared.restarts_of(number))
    }

    /// Makes a request, and returns its connection with the answer.
    async fn request<T>(
        &self,
        transport: &Transport<'_>,
        ask: impl AsyncFnOnce(&Connection) -> Result<T>,
    ) -> Result<(Arc<Connection>, T)> {
        let connection = match transport {
            Transport::Pool(pool) => pool.connection().await?,
            Transport::One(connection) => return Ok((connection.clone(), ask(connection).await?)),
        };
        let streams_from = self.shared.devices.borrow()[&self.number].connected;
        if streams_from == machine(connection.server()) {
            self.shared.dialled_again.set(streams_from);
        }
        let before = self.restarts_of(connection.server());
        let answer = self.unless_reset(connection.server(), ask(&connection)).await;
        if self.restarts_of(connection.server()) != before {
            return Err(transport.reset(&connection).await);
        }
        Ok((connection, answer?))
    }

    fn over(&self, ended: Result<()>) {
        self.shared.devices.borrow_mut().get_mut(&self.number).expect("entered before it runs").connected = None;
        trace::event("session ended", self.number, &[]);
        tracing::debug!(device = self.number, ?ended, "session ended");
    }

    async fn session(&self, transport: &Transport<'_>) -> Result<()> {
        if self.shared.devices.borrow()[&self.number].node.is_none() {
            let Some(key) = self.shared.objects.borrow().key_for(self.number) else { bail!("no key on the board yet") };
            let register =
                async |connection: &Connection| connection.register(&self.current_identity(), Some(&key.text())).await;
            match self.request(transport, register).await?.1 {
                RegisterOutcome::Accepted => {}
                other => bail!("not let in: {other:?}"),
            }
        }
        let poll = async |connection: &Connection| connection.stream(&self.current_identity(), self.is_go()).await;
        let (connection, mut stream) = self.request(transport, poll).await?;
        let (server, restarts) = (machine(connection.server()), self.restarts_of(connection.server()));
        let mut probe_at = Instant::now() + TCP_KEEP_ALIVE.0;
        let mut first = true;
        let period = Duration::from_millis(700 + self.world.entropy.below(2500));
        let mut next_news = Instant::now();
        let mut telling = None;
        let mut answering = None;
        let mut heard_at = Instant::now();
        loop {
            tokio::select! { biased;
                // The stream's own watchdog starts again whenever another branch ends.
                frame = timeout_at(heard_at + crate::client::stream::WATCHDOG, stream.next()) => {
                    self.remember(&frame.context("the stream fell silent")??, first, server, restarts)?;
                    if let Transport::Pool(pool) = transport {
                        pool.received_map();
                    }
                    (first, heard_at) = (false, Instant::now());
                    probe_at = heard_at + TCP_KEEP_ALIVE.0;
                    if let Some(url) = self.latest_question() {
                        answering = Some(Box::pin(self.answer(transport, url)));
                    }
                }
                () = sleep_until(probe_at), if self.is_go() => {
                    if self.restarts_of(connection.server()) != restarts {
                        // An update that is dialling holds the pool.
                        drop((telling, answering));
                        return Err(transport.reset(&connection).await);
                    }
                    probe_at += TCP_KEEP_ALIVE.1;
                }
                output = async { telling.as_mut().expect("looked at only while there is one").await }, if telling.is_some() => {
                    telling = None;
                    next_news = Instant::now() + period;
                    // A failed update is repeated; the watchdog ends a dead stream.
                    if let Err(error) = output {
                        let error: anyhow::Error = error;
                        tracing::debug!(device = self.number, %error, "an update failed");
                    }
                }
                () = async { answering.as_mut().expect("looked at only while there is one").await }, if answering.is_some() => {
                    answering = None;
                }
                () = sleep_until(next_news), if telling.is_none() && self.may_tell(first) => {
                    telling = Some(Box::pin(self.report(transport)));
                }
            }
        }
    }

    fn may_tell(&self, first: bool) -> bool {
        !first && self.chatty && !self.shared.quiet.get()
    }

    fn remember(&self, frame: &[u8], first: bool, server: Option<u64>, restarts: u64) -> Result<()> {
        trace::event("frame", self.number, &(frame.len() as u64).to_le_bytes());
        let mut devices = self.shared.devices.borrow_mut();
        let device = devices.get_mut(&self.number).expect("every device is entered before it runs");
        let mut history = self.shared.history.borrow_mut();
        if first {
            device.mirror = ClientMap::default();
            device.streams += 1;
            (device.connected, device.server_restarts) = (server, restarts);
        }
        device.keep_frame(frame);
        if let Err(violation) = device.mirror.apply(frame) {
            history.gap(self.number, &violation.to_string());
            bail!("a frame makes no sense: {violation}");
        }
        history.counts.frames += 1;
        let text = String::from_utf8_lossy(frame);
        if text.contains("vault") && owner_of(self.number).is_some() {
            self.shared.count_feature("service shown by posture".into());
        }
        for (part, what) in [("\"PrimaryRoutes\":[\"10.9.", "route in a map"), ("sha256-raw:", "relay host in a map")] {
            if text.contains(part) {
                self.shared.count_feature(what.into());
            }
        }
        if let Some(node) = device.mirror.node().and_then(|node| node["ID"].as_u64()).map(NodeId)
            && device.node != Some(node)
        {
            device.node = Some(node);
            history.register(self.identity.node_key, node, None);
        }
        Ok(())
    }

    async fn report(&self, transport: &Transport<'_>) -> Result<()> {
        let rng = self.world.entropy.u64();
        let endpoint = SocketAddr::from(([192, 0, 2, rng as u8], 1024 + (rng >> 8) as u16 % 50_000));
        let home = 901 + (rng >> 32) as u32 % 3;
        if owner_of(self.number).is_none() {
            // Drained for about one report in five.
            let mut devices = self.shared.devices.borrow_mut();
            devices.get_mut(&self.number).expect("entered before it runs").drained = (rng >> 40).is_multiple_of(5);
        }
        let update =
            async |connection: &Connection| connection.update(&self.current_identity(), &[endpoint], home).await;
        self.request(transport, update).await.map(drop)
    }

    /// The URL of the server's last question. Clients of this version are asked only for their services.
    fn latest_question(&self) -> Option<String> {
        let ping = self.shared.devices.borrow_mut().get_mut(&self.number)?.mirror.take_pings().pop()?;
        ping["URL"].as_str().filter(|_| ping["Types"] == "c2n").map(str::to_owned)
    }

    /// An answer that is lost is asked for again.
    async fn answer(&self, transport: &Transport<'_>, url: String) {
        let drained = self.is_drained();
        let offers = services::offers(drained);
        match self.request(transport, async |connection: &Connection| connection.answer(&url, &offers).await).await {
            Ok(_) => self.shared.count_feature(if drained { "host drained" } else { "host advertised" }.into()),
            Err(error) => tracing::debug!(device = self.number, %error, "an answer failed"),
        }
    }
}

impl Transport<'_> {
    async fn reset(&self, connection: &Arc<Connection>) -> anyhow::Error {
        if let Transport::Pool(pool) = self {
            pool.reset(connection).await;
        }
        anyhow!("{} has reset the connection", connection.server())
    }
}

/// The number of the machine behind `hsN:PORT`.
fn machine(server: &str) -> Option<u64> {
    server.split(':').next()?.strip_prefix("hs")?.parse().ok()
}
