//! What a cluster uses while little happens, 70 ms apart. Bytes are those that leave the members, which clouds bill.

use std::time::Duration;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use super::{SETTLE, network::Network, start_cluster};
use crate::{
    load::{
        clients::{Counters, LoadClient},
        endpoints_sent_after,
    },
    nodes::{Fleet, ROAM_EVERY},
    shape::Shape,
    table::{ResultTable, number, size, time},
};

const ROUND_TRIP_MS: u32 = 70;
const MEMBERS: [usize; 3] = [0, 1, 2];
/// New members first test the throughput of their links, one after the other.
const LINKS_TESTED: Duration = Duration::from_secs(65);
const IDLE: Duration = Duration::from_secs(20);
/// Two keep-alives of each client.
const IDLE_WITH_CLIENTS: Duration = Duration::from_secs(112);
/// Longer than `presence.grace`.
const OFFLINE: Duration = Duration::from_secs(14);
/// Nodes of six owners, all untagged.
const SAMPLE: [usize; 6] = [0, 3, 6, 9, 12, 15];
const MONTH_SECS: f64 = 30.0 * 86_400.0;
/// The untagged 60% of the nodes go offline and return twice a day.
const RETURNS_PER_MONTH: f64 = 0.6 * 2.0 * 30.0;

#[derive(clap::Args)]
pub struct TrafficArguments {
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(50..))]
    nodes: u32,
}

pub async fn run_idle() -> Result<ResultTable> {
    let (mut network, mut table) = (Network::new(MEMBERS.len()).await?, ResultTable::default());
    table.begin_run("3 members without clients".into());
    let (_cluster, server) = start_cluster(&mut network, 0, Shape::Teams).await?;
    network.set_round_trip(ROUND_TRIP_MS).await?;
    sleep(LINKS_TESTED).await;
    let before = server.processes.cpu_secs();
    let (bytes, secs) = sent_during(&network, sleep(IDLE)).await?;
    let count = MEMBERS.len() as f64;
    table.record("Memory of each member (MB)", server.processes.memory_kb()? / 1024.0 / count, size(2.0));
    let share = (server.processes.cpu_secs() - before) / secs / count;
    table.record("CPU use of each member (% of a core)", share * 100.0, time(0.05));
    table.record("Sent by all members (KB/s)", bytes / secs / 1e3, size(0.5));
    Ok(table)
}

pub async fn run_traffic(TrafficArguments { nodes }: TrafficArguments) -> Result<ResultTable> {
    let (mut network, mut table) = (Network::new(MEMBERS.len()).await?, ResultTable::default());
    table.begin_run(format!("{} nodes", number(nodes.into())));
    let (_cluster, server) = start_cluster(&mut network, 0, Shape::Teams).await?;
    let started = Instant::now();
    let (fleet, keys) = (Fleet::new(server.addresses.clone(), server.tls.clone()).await?, server.populate().await?);
    let counters = Counters::default();
    let register = async |number: usize| {
        let node = fleet.register(number, &keys[number % keys.len()]).await?;
        node.report().await.map(|()| LoadClient { counters: counters.clone(), node, offer: None })
    };
    let clients: Vec<LoadClient> = stream::iter(0..nodes as usize).map(register).buffered(16).try_collect().await?;
    let mut streams = JoinSet::new();
    let handles = Vec::from_iter(clients.iter().map(|client| streams.spawn(client.clone().follow())));
    let connected = async {
        while counters.received().first_maps.len() < clients.len() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(Duration::from_secs(120), connected).await?;
    network.set_round_trip(ROUND_TRIP_MS).await?;
    sleep(LINKS_TESTED.saturating_sub(started.elapsed()).max(SETTLE * 3)).await;

    let (bytes, secs) = sent_during(&network, sleep(IDLE_WITH_CLIENTS)).await?;
    let idle = bytes / secs;
    // Changes take the place of keep-alives, so this is a little too low.
    let each = |(bytes, secs): (f64, f64)| (bytes - idle * secs).max(0.0) / SAMPLE.len() as f64;
    let roam = async {
        for number in SAMPLE {
            clients[number].node.roam().await;
            sleep(endpoints_sent_after(clients.len())).await;
        }
    };
    let roaming = each(sent_during(&network, roam).await?);
    let leave_and_return = async {
        for number in SAMPLE {
            handles[number].abort();
            sleep(OFFLINE / SAMPLE.len() as u32).await;
        }
        for number in SAMPLE {
            streams.spawn(clients[number].clone().follow());
            sleep(OFFLINE / SAMPLE.len() as u32).await;
        }
    };
    let returning = each(sent_during(&network, leave_and_return).await?);
    let changes = roaming * MONTH_SECS / ROAM_EVERY.as_secs_f64() + returning * RETURNS_PER_MONTH;
    table.record("At rest (KB/s)", idle / 1e3, size(0.5));
    table.record("A node's endpoints change (KB)", roaming / 1e3, size(10.0));
    table.record("A node goes offline and returns (KB)", returning / 1e3, size(20.0));
    table.record("30 days at rest (GB)", idle * MONTH_SECS / 1e9, None);
    table.record("30 days with changes (GB)", (idle * MONTH_SECS + changes * f64::from(nodes)) / 1e9, size(2.0));
    Ok(table)
}

/// Bytes of all members, and seconds.
async fn sent_during(network: &Network, action: impl Future<Output = ()>) -> Result<(f64, f64)> {
    let (before, begun) = (network.sent(&MEMBERS).await?, Instant::now());
    action.await;
    Ok(((network.sent(&MEMBERS).await? - before) * MEMBERS.len() as f64, begun.elapsed().as_secs_f64()))
}
