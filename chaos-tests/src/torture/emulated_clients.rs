//! Emulated devices with the timers of the real client: they race all addresses of the name, hold a map stream, and
//! come back by themselves when it ends.
//!
//! From the client's sources: the next address is dialled 300 ms after the one before (`net/dnscache`, fallbackDelay);
//! a stream in which nothing came for 120 s is given up (`control/controlclient/direct.go`, watchdogTimeout); between
//! attempts it waits n² · 10 ms, give or take half, 30 s at most (`util/backoff`); its sockets probe a silent host after
//! 30 s, every 15 s, nine times (`net/netknob`, and Go's defaults), so the watchdog is first. The poll after it
//! reuses the connection unless that has received GOAWAY (`client/go.rs`).

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::{sync::mpsc, task::JoinSet, time::Instant};
use world::{World, real::KeepAlivePolicy};

use super::process_cluster::{ProcessCluster, TIMEOUT};
use crate::client::{Connection, Identity, dial::DnsName, go::GoClient};

/// Devices that register at the same time; more would only queue.
const AT_ONCE: usize = 16;

/// What an emulated client reports.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    /// It has a first map from this address.
    Polled { client_index: usize, address: String, at: Instant },
    /// Its stream ended.
    Broken { client_index: usize },
    /// A map arrived that lists the owners of these relay regions.
    Regions { client_index: usize, regions: BTreeSet<u32>, at: Instant },
}

/// Some devices that hold streams.
pub struct EmulatedClients {
    news: mpsc::UnboundedReceiver<ClientEvent>,
    /// Where each one's stream is.
    pub homes: Vec<Option<String>>,
    _tasks: JoinSet<()>,
}

impl EmulatedClients {
    /// Registers so many devices through all members, and lets each open its stream; returns when all have a map.
    pub async fn invite(cluster: &ProcessCluster, many: usize) -> Result<EmulatedClients> {
        let addresses: Vec<String> =
            cluster.members[..cluster.plan.members].iter().map(|process| process.address()).collect();
        let identities: Vec<Identity> = (0..many)
            .map(|client_index| Identity::new(&cluster.world.entropy, &format!("guest-{client_index}")))
            .collect();
        let mut entering = JoinSet::new();
        for (client_index, identity) in identities.iter().enumerate() {
            let (world, identity, key) = (cluster.world.clone(), identity.clone(), cluster.auth_key.clone());
            let address = addresses[client_index % addresses.len()].clone();
            entering
                .spawn(async move { Connection::open_registered(&world, &address, &identity, &key).await.map(drop) });
            if entering.len() >= AT_ONCE {
                entering.join_next().await.context("a registration is pending")???;
            }
        }
        while let Some(entered) = entering.join_next().await {
            entered??;
        }
        // Nor does a device of ours notice a silent host earlier than a real one.
        let world = World { net: world::real::net(KeepAlivePolicy::TAILSCALED), ..cluster.world.clone() };
        let (events, news) = mpsc::unbounded_channel();
        let mut tasks = JoinSet::new();
        for (client_index, identity) in identities.into_iter().enumerate() {
            let (world, addresses, events) = (world.clone(), addresses.clone(), events.clone());
            let first = client_index % addresses.len();
            let pool = GoClient::new(world, identity.clone(), DnsName::starting_at(addresses, first));
            tasks.spawn(async move {
                let poll = || async {
                    let ended = hold(&pool, &identity, client_index, &events).await;
                    events.send(ClientEvent::Broken { client_index })?;
                    ended
                };
                pool.keep_polling(poll, |error| tracing::debug!(client_index, "a poll failed: {error:#}")).await
            });
        }
        let mut clients = EmulatedClients { news, homes: vec![None; many], _tasks: tasks };
        let deadline = Instant::now() + TIMEOUT;
        while clients.homes.iter().any(Option::is_none) {
            clients.hear(deadline).await.context("not every client got a map")?;
        }
        Ok(clients)
    }

    /// The next event before the deadline, already recorded.
    pub async fn hear(&mut self, until: Instant) -> Option<ClientEvent> {
        let news = tokio::time::timeout_at(until, self.news.recv()).await.ok()??;
        self.note(&news);
        Some(news)
    }

    fn note(&mut self, news: &ClientEvent) {
        match news {
            ClientEvent::Polled { client_index, address, .. } => self.homes[*client_index] = Some(address.clone()),
            ClientEvent::Broken { client_index } => self.homes[*client_index] = None,
            ClientEvent::Regions { .. } => {}
        }
    }

    /// Records all pending events.
    pub fn catch_up(&mut self) {
        // Not `hear` with a deadline of now: after many messages tokio returns none for one turn, as if at the end.
        while let Ok(news) = self.news.try_recv() {
            self.note(&news);
        }
    }

    /// The clients whose stream is at this address.
    pub fn at(&self, address: &str) -> Vec<usize> {
        (0..self.homes.len()).filter(|client_index| self.homes[*client_index].as_deref() == Some(address)).collect()
    }

    /// Waits until all of these have a map from another address; how long after `since` each had it.
    pub async fn moved(
        &mut self,
        whom: &[usize],
        from: &str,
        since: Instant,
        within: Duration,
    ) -> Result<Vec<Duration>, usize> {
        let mut times: Vec<Option<Duration>> = vec![None; self.homes.len()];
        let missing =
            |times: &[Option<Duration>]| whom.iter().filter(|client_index| times[**client_index].is_none()).count();
        while missing(&times) > 0 {
            match self.hear(since + within).await {
                Some(ClientEvent::Polled { client_index, address, at }) if address != from && at > since => {
                    times[client_index].get_or_insert(at - since);
                }
                Some(_) => {}
                None => return Err(missing(&times)),
            }
        }
        Ok(whom.iter().filter_map(|client_index| times[*client_index]).collect())
    }
}

async fn hold(
    pool: &GoClient,
    identity: &Identity,
    client_index: usize,
    events: &mpsc::UnboundedSender<ClientEvent>,
) -> Result<()> {
    let connection = pool.connection().await?;
    let mut stream = connection.stream(identity, true).await?;
    let mut first = true;
    loop {
        let frame = stream.next().await?;
        let at = Instant::now();
        if first {
            pool.received_map();
            events.send(ClientEvent::Polled { client_index, address: connection.server().to_owned(), at })?;
            first = false;
        }
        // Only a frame that has them is worth reading.
        if memchr(&frame, b"\"DERPMap\"") {
            let map: Value = serde_json::from_slice(&frame)?;
            if let Some(regions) = map["DERPMap"]["Regions"].as_object() {
                let with_owner = regions.iter().filter(|(id, region)| region["Nodes"][0]["Name"] == format!("{id}a"));
                let regions = with_owner.filter_map(|(id, _)| id.parse().ok()).collect();
                events.send(ClientEvent::Regions { client_index, regions, at })?;
            }
        }
    }
}

fn memchr(bytes: &[u8], what: &[u8]) -> bool {
    bytes.windows(what.len()).any(|window| window == what)
}
