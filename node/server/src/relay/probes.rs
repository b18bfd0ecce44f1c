//! Takes external DERP regions out of the map while none of their relays answers.
//!
//! Every member probes, so that a new leader knows which relays it used to reach. Only the leader takes a region out,
//! and only one that it has reached before: a relay may be open to clients and closed to members. Any member that
//! reaches it puts it back.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::future::{join_all, select_ok};
use raft::Cluster;
use state_machine::{Command, DerpNode, DerpRegion, State};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    time::{Instant, sleep, sleep_until, timeout},
};
use world::World;

use crate::observe::Metrics;

const ANSWER_WITHIN: Duration = Duration::from_secs(4);
/// A relay host that fails leaves the map after 8 to 14 seconds.
const HOST_INTERVAL: Duration = Duration::from_secs(4);
const HOST_ANSWER_WITHIN: Duration = Duration::from_secs(2);
const HOST_WITHOUT_UPDATES_MAX: Duration = Duration::from_secs(30);
const RESTORE_EVERY: Duration = Duration::from_secs(5);
/// Probes in a row that take a region out, or put it back. With the default interval that is longer than the 8 seconds
/// for which Go's netcheck keeps a home that is not in the map.
pub(super) const IN_A_ROW: u32 = 3;

pub async fn run(cluster: Cluster, interval: Duration, world: World, metrics: Metrics, by: String) {
    if interval.is_zero() {
        return restore_regions(&cluster, &by).await;
    }
    let mut histories: BTreeMap<u32, History> = BTreeMap::new();
    let mut next = Instant::now() + interval;
    loop {
        sleep_until(next).await;
        next = Instant::now() + interval;
        let state = cluster.latest();
        let is_probed = |region: &&Arc<DerpRegion>| probed(region).next().is_some();
        let regions: Vec<_> = state.derp_regions().values().filter(is_probed).collect();
        histories.retain(|id, history| regions.iter().any(|region| region.id == *id && region.nodes == history.nodes));
        let answers = join_all(regions.iter().map(|region| answers(region, &world))).await;
        let leads = cluster.is_leader();
        metrics.derp_external_up.reset();
        for (region, responds) in regions.into_iter().zip(answers) {
            let history = histories.entry(region.id).or_insert_with(|| History::new(region));
            let is_news = history.note(responds, region.down, leads);
            if leads {
                metrics.derp_external_up.with_label_values(&[&region.id.to_string()]).set((!region.down).into());
            }
            if is_news && cluster.quorum().can_commit() {
                match cluster.propose(&by, Command::RegionHealth { region: region.id, responds }).await {
                    Ok(_) if responds => {
                        tracing::info!(region = region.id, "an external DERP region is responding again")
                    }
                    Ok(_) => tracing::warn!(region = region.id, "an external DERP region does not respond"),
                    Err(error) => tracing::debug!(%error, "cannot record the result of a relay probe"),
                }
            }
        }
    }
}

/// The same for relay hosts. One that gets no updates counts as down too: it would refuse new nodes.
pub async fn run_for_hosts(cluster: Cluster, world: World, by: String) {
    let mut histories: BTreeMap<u32, (History, Instant)> = BTreeMap::new();
    let mut next = Instant::now() + HOST_INTERVAL;
    loop {
        sleep_until(next).await;
        next = Instant::now() + HOST_INTERVAL;
        let regions = Vec::from_iter(cluster.latest().relay_host_regions());
        histories.retain(|id, _| regions.iter().any(|region| region.id == *id));
        let answers = join_all(regions.iter().map(|region| timeout(HOST_ANSWER_WITHIN, answers(region, &world)))).await;
        for (region, answer) in regions.iter().zip(answers) {
            // A member reached it when it joined.
            let new = || (History { was_reached: true, ..History::new(region) }, Instant::now());
            let (history, updated_at) = histories.entry(region.id).or_insert_with(new);
            let can_commit = cluster.quorum().can_commit();
            if cluster.updates_relay_host(region.id) || !can_commit {
                *updated_at = Instant::now();
            }
            let responds = answer == Ok(true) && updated_at.elapsed() < HOST_WITHOUT_UPDATES_MAX;
            if history.note(responds, region.down, cluster.is_leader()) && can_commit {
                match cluster.propose(&by, Command::RegionHealth { region: region.id, responds }).await {
                    Ok(_) if responds => tracing::info!(name = region.name, "a relay host is up again"),
                    Ok(_) => tracing::warn!(name = region.name, reachable = answer == Ok(true), "a relay host is down"),
                    Err(error) => tracing::debug!(%error, "cannot record the result of a relay probe"),
                }
            }
        }
    }
}

/// Without probes nothing else would put back a region that was taken out before.
async fn restore_regions(cluster: &Cluster, by: &str) {
    let down = |state: &State| state.derp_regions().values().find(|region| region.down).map(|region| region.id);
    loop {
        sleep(RESTORE_EVERY).await;
        if let Some(region) = down(&cluster.latest()).filter(|_| cluster.is_leader())
            && let Err(error) = cluster.propose(by, Command::RegionHealth { region, responds: true }).await
        {
            tracing::debug!(%error, "cannot restore an external DERP region to the DERP map");
        }
    }
}

/// What this member has seen of a region with these relays.
struct History {
    nodes: Vec<DerpNode>,
    was_reached: bool,
    responded: bool,
    in_a_row: u32,
}

impl History {
    fn new(region: &DerpRegion) -> History {
        History { nodes: region.nodes.clone(), was_reached: false, responded: false, in_a_row: 0 }
    }

    /// Adds a probe. True if the cluster should be told its result.
    fn note(&mut self, responds: bool, is_down: bool, leads: bool) -> bool {
        self.in_a_row = if responds == self.responded { self.in_a_row.saturating_add(1) } else { 1 };
        self.responded = responds;
        // If another member puts the region back, this one's own link is at fault, and it does not take it out again.
        self.was_reached = responds || (self.was_reached && !is_down);
        self.in_a_row >= IN_A_ROW && if responds { is_down } else { !is_down && leads && self.was_reached }
    }
}

/// Tailscale watches its own relays, and removes them from its map.
fn probed(region: &DerpRegion) -> impl Iterator<Item = &DerpNode> {
    region.nodes.iter().filter(|node| !node.stun_only && !node.host_name.ends_with(".tailscale.com"))
}

/// Whether any relay of the region answers at any of its addresses.
async fn answers(region: &DerpRegion, world: &World) -> bool {
    let targets: Vec<_> = probed(region)
        .map(|node| Target::of_relay(&node.host_name, [&node.ipv4, &node.ipv6], node.derp_port))
        .collect();
    let probes: Vec<_> = targets.iter().map(|target| Box::pin(target.probe(world))).collect();
    !probes.is_empty() && select_ok(probes).await.is_ok()
}

/// A port that speaks HTTP.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub name: String,
    pub addresses: Vec<String>,
    pub uses_tls: bool,
}

impl Target {
    /// With the addresses that clients choose: a family without one is looked up in DNS.
    pub fn of_relay(name: &str, [ipv4, ipv6]: [&str; 2], port: u16) -> Target {
        let port = if port == 0 { 443 } else { port };
        let literal = |text: &str| text.parse::<IpAddr>().ok().map(|ip| SocketAddr::new(ip, port).to_string());
        let named = (!name.is_empty() && (ipv4.is_empty() || ipv6.is_empty()))
            .then(|| literal(name).unwrap_or_else(|| format!("{name}:{port}")));
        let addresses = [literal(ipv4), literal(ipv6), named].into_iter().flatten().collect();
        Target { name: name.to_owned(), addresses, uses_tls: true }
    }

    /// Whether it answers at any address.
    pub async fn probe(&self, world: &World) -> Result<(), String> {
        self.at_any_address(|address| self.probe_at(address, world)).await
    }

    /// Whether it accepts a connection at any address. That takes a twentieth of the bytes.
    pub async fn connect(&self, world: &World) -> Result<(), String> {
        self.at_any_address(|address| async { world.net.connect(address).await.map(drop) }).await
    }

    async fn at_any_address<'a, F>(&'a self, probe: impl Fn(&'a String) -> F) -> Result<(), String>
    where
        F: Future<Output = io::Result<()>>,
    {
        let probes: Vec<_> = self.addresses.iter().map(probe).map(Box::pin).collect();
        if probes.is_empty() {
            return Err("it has no address".into());
        }
        let error = match timeout(ANSWER_WITHIN, select_ok(probes)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no response".to_owned(),
        };
        Err(format!("{}: {error}", self.addresses.join(", ")))
    }

    async fn probe_at(&self, address: &str, world: &World) -> io::Result<()> {
        let stream = world.net.connect(address).await?;
        match self.uses_tls {
            // Nothing secret is sent, and this machine need not trust the CA that clients trust.
            true => request(api::client::unverified_tls(&self.name, stream).await?, &self.name).await,
            false => request(stream, &self.name).await,
        }
    }
}

async fn request(mut stream: impl AsyncRead + AsyncWrite + Unpin, name: &str) -> io::Result<()> {
    let request = format!("HEAD /derp/probe HTTP/1.1\r\nHost: {name}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut start = [0; 10];
    stream.read_exact(&mut start).await?;
    // A proxy in front of a dead relay answers 502.
    match start.starts_with(b"HTTP/1.") && start[9] != b'5' {
        true => Ok(()),
        false => Err(io::ErrorKind::InvalidData.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the region is down after each probe (`+`: answered). At `!` another member puts it back.
    fn follow(probes: &str, leads: bool, mut is_down: bool) -> String {
        let mut history = History::new(&DerpRegion::default());
        let step = |probe| {
            is_down &= probe != '!';
            if history.note(probe == '+', is_down, leads) {
                is_down = probe != '+';
            }
            if is_down { 'D' } else { '.' }
        };
        probes.chars().map(step).collect()
    }

    #[test]
    fn only_the_leader_removes_a_region_and_only_one_that_it_reached() {
        assert_eq!(follow("+----+-+++---", true, false), "...DDDDDD...D");
        assert_eq!(follow("+--+--+--+", true, false), "..........");
        assert_eq!(follow("------", true, false), "......");
        assert_eq!(follow("+-----", false, false), "......");
        assert_eq!(follow("-++++", false, true), "DDD..");
        assert_eq!(follow("+----!----", true, false), "...DD.....");
    }
}
