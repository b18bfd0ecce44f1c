//! Clients that find another member when theirs dies, and note when they learn of revocations.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use chaos_tests::client::{MapStream, stream::WATCHDOG};
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::Value;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    load::server::ControlServer,
    nodes::{FIRST_REGION, Fleet, Node, keep_roaming},
    shape::{NODES_PER_TURN, rule},
};

/// One server in a hundred nodes has it open.
const REVOKED_PORT: u16 = 18443;
/// Real clients report another home relay about so long after theirs has died, within as long again.
const NEW_HOME_AFTER: Duration = Duration::from_secs(6);
/// A map that begins to arrive so long after the removal of a node was made without that node.
const MAP_AGE_MAX: Duration = Duration::from_secs(10);
const REGISTRATIONS_AT_ONCE: usize = 32;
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
    /// Of a sample of the clients, since then: first maps, their peers, and their compressed bytes.
    pub sampled: [usize; 3],
    /// The clients whose maps allow [`REVOKED_PORT`].
    with_port: BTreeSet<usize>,
    /// When each of the others closed it.
    port_closed: BTreeMap<usize, Instant>,
    removal: Option<Removal>,
}

/// Whether each named part of a packet filter allows [`REVOKED_PORT`].
type Filters = BTreeMap<String, bool>;

struct Removal {
    /// What removes the node from a map.
    text: String,
    begun: Instant,
    /// When clients heard of it, and when they had received their map.
    heard: Vec<(Instant, Instant)>,
}

#[derive(Clone)]
struct SharedProgress(Arc<Mutex<Progress>>);

pub struct Clients {
    pub fleet: Arc<Fleet>,
    /// The id of a node that all others see, and that never connects.
    pub revoked: String,
    shared: SharedProgress,
    nodes: Vec<Arc<Node>>,
    limit: Duration,
    tasks: JoinSet<()>,
}

fn has_port(node: &Node) -> bool {
    node.number % 100 == 37
}

impl Clients {
    /// Makes users, policy and nodes.
    pub async fn register(server: &ControlServer, count: usize, limit_secs: u64) -> Result<Clients> {
        let (fleet, keys) = (Fleet::new(server.addresses.clone(), server.tls.clone()).await?, server.populate().await?);
        let register = async |number: usize| {
            let node = fleet.register(number, &keys[number % keys.len()]).await?;
            node.report().await.map(|()| node)
        };
        let numbers = (0..count / 2).chain([0]).chain(count / 2..count);
        let mut nodes: Vec<_> =
            stream::iter(numbers).map(register).buffered(REGISTRATIONS_AT_ONCE).try_collect().await?;
        let look_up = async |node: &Node, field: &str| {
            let found = server.call(Method::GET, &format!("/api/v1/node/{}", node.identity().hostname), None).await?;
            found["node"].pointer(field).and_then(Value::as_str).map(str::to_owned).context("a node lacks a field")
        };
        let (revoked, mut ports) = (look_up(&nodes.remove(count / 2), "/id").await?, Vec::new());
        for node in nodes.iter().filter(|node| has_port(node)) {
            ports.push(format!("{}:{REVOKED_PORT}", look_up(node, "/ipAddresses/0").await?));
        }
        server.set_policy([rule("user0@", &ports)]).await?;
        let progress = Progress { connected: vec![0; fleet.members.len()], ..Progress::default() };
        let (shared, limit) = (SharedProgress(Arc::new(progress.into())), Duration::from_secs(limit_secs));
        Ok(Clients { fleet, revoked, shared, nodes, limit, tasks: JoinSet::new() })
    }

    pub async fn enable_lock(&self, server: &ControlServer) -> Result<()> {
        let (first, signer) = (self.nodes[0].identity(), state_machine::tailnet_lock::testing::Signer::new(1));
        let connection = chaos_tests::client::Connection::open(&server.world, &server.addresses[0], &first).await?;
        let head = connection.enable_lock(&first, &signer).await?;
        self.nodes.iter().for_each(|node| node.edit().lock_head = Some(head));
        Ok(())
    }

    pub fn connect(&mut self, numbers: Range<usize>) {
        for node in &self.nodes[numbers] {
            let (shared, node) = (self.shared.clone(), node.clone());
            self.tasks.spawn(async move { node.keep_polling(|| shared.poll(&node)).await });
        }
    }

    /// From now on nodes report new endpoints, and those whose home relay was at this member report another one.
    pub fn report_after_death_of(&mut self, member: usize) {
        self.tasks.spawn(keep_roaming(self.nodes.clone()));
        for node in &self.nodes {
            if let [.., next, home] = self.fleet.dial_order(node.number)[..]
                && home == member
            {
                let (node, after) = (node.clone(), NEW_HOME_AFTER + self.fleet.world.entropy.jitter(NEW_HOME_AFTER));
                self.tasks.spawn(async move {
                    sleep(after).await;
                    node.change(|profile| profile.home_relay = FIRST_REGION + next as u32).await;
                });
            }
        }
    }

    /// Returns when all have a map.
    pub async fn connect_gradually(&mut self) -> Result<()> {
        let (mut started, all, begun) = (0, self.nodes.len(), Instant::now());
        while started < all {
            let next = (self.progress().maps.len() + GRADUAL_AT_ONCE).min(started + GRADUAL_STEP).min(all);
            self.connect(started..next);
            started = started.max(next);
            ensure!(begun.elapsed() < self.limit, "only {started} clients have connected");
            sleep(POLL).await;
        }
        self.wait_for_maps(all).await?;
        let expected = self.nodes.iter().filter(|node| has_port(node)).count();
        ensure!(self.progress().with_port.len() == expected, "the port that is to be revoked is not open");
        Ok(())
    }

    /// Sets the counts to zero, and returns how many clients each member has.
    pub fn begin_step(&self) -> Vec<usize> {
        let mut progress = self.progress();
        (progress.maps, progress.handshakes, *self.fleet.failures(), progress.sampled) = Default::default();
        progress.connected.clone()
    }

    pub async fn wait_for_maps(&self, count: usize) -> Result<()> {
        self.wait_for("have a map", count, |progress| progress.maps.len()).await
    }

    pub async fn wait_for_handshakes(&self, count: usize) -> Result<()> {
        self.wait_for("are connected", count, |progress| progress.handshakes.len()).await
    }

    pub fn watch_for_removal(&self) {
        let text = format!(r#""PeersRemoved":[{}]"#, self.revoked);
        self.progress().removal = Some(Removal { text, begun: Instant::now(), heard: Vec::new() });
    }

    /// How long the removal took, once so many have heard of it: for the clients that had a map, and for all, which
    /// includes those whose map was under way.
    pub async fn wait_for_removals(&self, count: usize) -> Result<[Duration; 2]> {
        let heard = |progress: &Progress| progress.removal.as_ref().map_or(0, |removal| removal.heard.len());
        self.wait_for("know of the deletion", count, heard).await?;
        let Removal { begun, heard, .. } = self.progress().removal.take().context("no node was deleted")?;
        let last = |map_before| heard.iter().rfind(|(_, map_at)| *map_at < map_before).context("nobody has heard");
        Ok([last(begun)?.0 - begun, last(Instant::now())?.0 - begun])
    }

    /// When the last client closed [`REVOKED_PORT`].
    pub async fn wait_for_closed_ports(&self) -> Result<Instant> {
        let count = self.nodes.iter().filter(|node| has_port(node)).count();
        self.wait_for("have closed the port", count, |progress| progress.port_closed.len()).await?;
        self.progress().port_closed.values().max().copied().context("nobody had the port")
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

impl SharedProgress {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().expect("no panic while locked")
    }

    async fn poll(&self, node: &Node) -> Result<()> {
        let connection = node.client.connection().await?;
        let member = node.fleet.members.iter().position(|it| it == connection.server()).context("it was dialled")?;
        self.progress().handshakes.push(Instant::now());
        let mut stream = connection.stream(&node.identity(), true).await?;
        let mut filters = Filters::new();
        let mut outdated_map_at = loop {
            let bytes = timeout(WATCHDOG, stream.next_length()).await??;
            let is_early = self.progress().removal.as_ref().is_none_or(|it| it.begun.elapsed() < MAP_AGE_MAX);
            // Keep-alives may come first.
            if self.read_map(node, &mut stream, &mut filters, bytes).await? {
                break is_early.then(Instant::now);
            }
        };
        node.client.received_map();
        self.progress().maps.push(Instant::now());
        self.progress().connected[member] += 1;
        while self.read_delta(node, &mut stream, &mut filters, &mut outdated_map_at).await.is_ok() {}
        self.progress().connected[member] -= 1;
        Ok(())
    }

    /// Decompresses it only while a revocation is awaited.
    async fn read_delta(
        &self,
        node: &Node,
        stream: &mut MapStream,
        filters: &mut Filters,
        outdated_map_at: &mut Option<Instant>,
    ) -> Result<()> {
        timeout(WATCHDOG, stream.next_length()).await??;
        let is_awaited = self.progress().removal.is_some() && outdated_map_at.is_some();
        if !is_awaited && !has_port(node) {
            return stream.skip().await.map(drop);
        }
        let frame = String::from_utf8(stream.next().await?)?;
        if let Some(removal) = self.progress().removal.as_mut().filter(|removal| frame.contains(&removal.text)) {
            removal.heard.extend(outdated_map_at.take().map(|map_at| (Instant::now(), map_at)));
        }
        self.follow_filters(node, &frame, filters)
    }

    /// Whether the next frame, of so many bytes, was a map.
    async fn read_map(&self, node: &Node, stream: &mut MapStream, filters: &mut Filters, bytes: usize) -> Result<bool> {
        if node.number >= SAMPLED && !has_port(node) {
            return Ok(stream.skip().await?.is_some());
        }
        let frame = String::from_utf8(stream.next().await?)?;
        let Some(peers) = frame.matches(r#""StableID""#).count().checked_sub(1) else { return Ok(false) };
        if node.number < SAMPLED {
            self.progress().sampled.iter_mut().zip([1, peers, bytes]).for_each(|(sum, one)| *sum += one);
        }
        self.follow_filters(node, &frame, filters).map(|()| true)
    }

    fn follow_filters(&self, node: &Node, frame: &str, filters: &mut Filters) -> Result<()> {
        let Some((_, rest)) = has_port(node).then(|| frame.split_once(r#""PacketFilters":"#)).flatten() else {
            return Ok(());
        };
        let changed: BTreeMap<String, Value> =
            serde::Deserialize::deserialize(&mut serde_json::Deserializer::from_str(rest))?;
        if changed.contains_key("*") {
            filters.clear();
        }
        let port = format!(r#""First":{REVOKED_PORT}"#);
        filters.extend(changed.into_iter().map(|(name, rules)| (name, rules.to_string().contains(&port))));
        let mut progress = self.progress();
        if filters.values().any(|allows| *allows) {
            progress.with_port.insert(node.number);
        } else if progress.with_port.remove(&node.number) {
            progress.port_closed.insert(node.number, Instant::now());
        }
        Ok(())
    }
}
