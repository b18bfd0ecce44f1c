//! Clients that find another member when theirs dies, with the timeouts and the back-off of `tailscaled`.

use std::{
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use chaos_tests::client::{
    Connection, Identity, MapStream, back_off, dial::connect_racing, fetch_key_over, stream::WATCHDOG,
};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use world::{Net, World, real::KeepAlivePolicy};

use super::tls::TlsNet;
use crate::load::server::{ControlServer, NODES_PER_TURN};

/// The name of a node that all others see, and that never connects.
pub const REVOKED: &str = "revoked";
/// For dial and handshake (`controlhttp`).
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
const REGISTRATIONS_AT_ONCE: usize = 16;
/// Only the maps of the first clients are read. Those at each of three members have all keys.
const SAMPLED: usize = 3 * NODES_PER_TURN;
/// Before the measurement: so many wait for a map at most, and so many begin in each [`POLL`].
const GRADUAL_AT_ONCE: usize = 4000;
const GRADUAL_STEP: usize = 25;
const POLL: Duration = Duration::from_millis(50);
const REPORT_EVERY: Duration = Duration::from_secs(10);

/// What all clients have received.
#[derive(Default)]
pub struct Progress {
    /// The clients that have a map from each member.
    pub connected: Vec<usize>,
    /// When clients got a first map, since the step began.
    pub maps: Vec<Instant>,
    /// When handshakes were completed, since then.
    pub handshakes: Vec<Instant>,
    /// Attempts that ended without a map, since then.
    pub failed_attempts: usize,
    /// Of a sample of the clients, since then: first maps, their peers, and their compressed bytes.
    pub sampled: [usize; 3],
    /// The text that removes the revoked node, and when clients found it.
    removal: Option<(String, Vec<Instant>)>,
}

struct Shared {
    world: World,
    tls: Arc<TlsNet>,
    members: Vec<String>,
    server_key: [u8; 32],
    progress: Mutex<Progress>,
}

pub struct Clients {
    shared: Arc<Shared>,
    identities: Vec<Identity>,
    limit: Duration,
    streams: JoinSet<()>,
}

impl Clients {
    /// Makes users, policy and nodes.
    pub async fn register(server: &ControlServer, tls: Arc<TlsNet>, nodes: usize, limit_secs: u64) -> Result<Clients> {
        let world = World { net: world::real::net(KeepAlivePolicy::TAILSCALED), ..world::real::world() };
        let (members, keys) = (server.addresses.clone(), server.populate().await?);
        let server_key = fetch_key_over(tls.connect(&members[0]).await?, &members[0]).await?;
        let identity = |name: &str| Identity::new(&world.entropy, name);
        let identities: Vec<Identity> = (0..nodes).map(|number| identity(&format!("node-{number}"))).collect();
        let revoked = identity(REVOKED);
        let progress = Mutex::new(Progress { connected: vec![0; members.len()], ..Progress::default() });
        let shared = Arc::new(Shared { world, tls, members, server_key, progress });
        let register = async |(number, identity): (usize, &Identity)| {
            let (_, connection) = shared.dial(number, identity).await?;
            connection.register_with(identity, &keys[number % keys.len()]).await
        };
        let mut all: Vec<_> = identities.iter().enumerate().collect();
        all.insert(nodes / 2, (0, &revoked));
        stream::iter(all).map(register).buffer_unordered(REGISTRATIONS_AT_ONCE).try_collect::<()>().await?;
        Ok(Clients { shared, identities, limit: Duration::from_secs(limit_secs), streams: JoinSet::new() })
    }

    pub async fn enable_lock(&mut self) -> Result<()> {
        let (shared, first) = (&self.shared, &self.identities[0]);
        let stream = shared.tls.connect(&shared.members[0]).await?;
        let connection = Connection::over(stream, &shared.members[0], &shared.server_key, first).await?;
        let head = connection.enable_lock(first, &state_machine::tailnet_lock::testing::Signer::new(1)).await?;
        self.identities.iter_mut().for_each(|identity| identity.lock_head = Some(head));
        Ok(())
    }

    pub fn connect(&mut self, numbers: Range<usize>) {
        for number in numbers {
            self.streams.spawn(self.shared.clone().follow(number, self.identities[number].clone()));
        }
    }

    /// Returns when all have a map.
    pub async fn connect_gradually(&mut self) -> Result<()> {
        let (mut started, all, begun) = (0, self.identities.len(), Instant::now());
        while started < all {
            let next = (self.progress().maps.len() + GRADUAL_AT_ONCE).min(started + GRADUAL_STEP).min(all);
            self.connect(started..next);
            started = started.max(next);
            ensure!(begun.elapsed() < self.limit, "only {started} clients have connected");
            sleep(POLL).await;
        }
        self.wait_for_maps(all).await
    }

    /// Sets the counts to zero, and returns how many clients each member has.
    pub fn begin_step(&self) -> Vec<usize> {
        let mut progress = self.progress();
        (progress.maps, progress.handshakes, progress.failed_attempts, progress.sampled) = Default::default();
        progress.connected.clone()
    }

    pub async fn wait_for_maps(&self, count: usize) -> Result<()> {
        self.wait_for("have a map", count, |progress| progress.maps.len()).await
    }

    pub async fn wait_for_handshakes(&self, count: usize) -> Result<()> {
        self.wait_for("are connected", count, |progress| progress.handshakes.len()).await
    }

    pub fn watch_for_removal(&self, node: &str) {
        self.progress().removal = Some((format!(r#""PeersRemoved":[{node}]"#), Vec::new()));
    }

    /// When the last client heard of the removal, once so many have.
    pub async fn wait_for_removals(&self, count: usize) -> Result<Instant> {
        let heard = |progress: &Progress| progress.removal.as_ref().map_or(0, |(_, heard)| heard.len());
        self.wait_for("know of the revocation", count, heard).await?;
        self.progress().removal.as_ref().and_then(|(_, heard)| heard.last().copied()).context("nobody has heard")
    }

    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        self.shared.progress()
    }

    async fn wait_for(&self, what: &str, count: usize, counted: impl Fn(&Progress) -> usize) -> Result<()> {
        let (begun, mut report_at) = (Instant::now(), REPORT_EVERY);
        loop {
            let (now, waited) = (counted(&self.progress()), begun.elapsed());
            if now >= count {
                return Ok(());
            }
            ensure!(waited < self.limit, "{now} of {count} clients {what} after {} s", waited.as_secs());
            if waited >= report_at {
                eprintln!("  {now} of {count} clients {what}");
                report_at += REPORT_EVERY;
            }
            sleep(POLL).await;
        }
    }
}

impl Shared {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().expect("no panic while locked")
    }

    /// Tries the members in the order of a dial plan. Returns the one that took the connection.
    async fn dial(&self, number: usize, identity: &Identity) -> Result<(usize, Connection)> {
        let (mut order, count) = (self.members.clone(), self.members.len());
        order.rotate_left(number % count);
        order[1..].rotate_left(number / count % (count - 1));
        let dial = async {
            let (address, stream) = connect_racing(&self.world, &order).await?;
            let connection =
                Connection::over(self.tls.secure(stream, &address).await?, &address, &self.server_key, identity);
            let member = self.members.iter().position(|member| *member == address).context("it was dialled")?;
            Ok((member, connection.await?.of_go_client()))
        };
        timeout(DIAL_TIMEOUT, dial).await?
    }

    /// Holds a stream until the task is aborted.
    async fn follow(self: Arc<Shared>, number: usize, identity: Identity) {
        let mut failures = 0;
        loop {
            match self.first_map(number, &identity).await {
                Ok((member, _connection, mut stream)) => {
                    self.progress().maps.push(Instant::now());
                    self.progress().connected[member] += 1;
                    while self.read_delta(&mut stream).await.is_ok() {}
                    self.progress().connected[member] -= 1;
                    failures = 0;
                }
                Err(_) => self.progress().failed_attempts += 1,
            }
            failures += 1;
            sleep(back_off(failures, &self.world.entropy)).await;
        }
    }

    async fn first_map(&self, number: usize, identity: &Identity) -> Result<(usize, Connection, MapStream)> {
        let (member, connection) = self.dial(number, identity).await?;
        self.progress().handshakes.push(Instant::now());
        let mut stream = connection.stream(identity, true).await?;
        // Keep-alives may come first.
        while !self.read_map(number, &mut stream).await? {}
        Ok((member, connection, stream))
    }

    /// Decompresses it only while a removal is awaited.
    async fn read_delta(&self, stream: &mut MapStream) -> Result<()> {
        timeout(WATCHDOG, stream.next_length()).await??;
        if self.progress().removal.is_none() {
            return stream.skip().await.map(drop);
        }
        let frame = String::from_utf8(stream.next().await?)?;
        if let Some((text, heard)) = &mut self.progress().removal {
            heard.extend(frame.contains(&*text).then(Instant::now));
        }
        Ok(())
    }

    /// Whether the next frame was a map.
    async fn read_map(&self, number: usize, stream: &mut MapStream) -> Result<bool> {
        if number >= SAMPLED {
            return Ok(stream.skip().await?.is_some());
        }
        let bytes = timeout(WATCHDOG, stream.next_length()).await??;
        let nodes = String::from_utf8(stream.next().await?)?.matches(r#""StableID""#).count();
        let Some(peers) = nodes.checked_sub(1) else { return Ok(false) };
        self.progress().sampled.iter_mut().zip([1, peers, bytes]).for_each(|(sum, one)| *sum += one);
        Ok(true)
    }
}
