//! Cost of the whole server: memory, registrations and first maps.

use std::time::Duration;

use anyhow::Result;
use chaos_tests::{
    client::{Connection, Identity},
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use tokio::{task::JoinSet, time::Instant};

/// What to measure.
#[derive(clap::Args)]
pub struct Arguments {
    /// Peers in the tailnet when a first map is measured; ascending.
    #[arg(long, value_delimiter = ',', default_value = "100,1000")]
    peers: Vec<u64>,
    /// Devices that register at the same time.
    #[arg(long, default_value_t = 32)]
    at_once: usize,
}

/// Memory, registrations, first maps.
pub async fn run(arguments: Arguments) -> Result<()> {
    let cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await?;
    tokio::time::sleep(Duration::from_secs(5)).await;
    report_memory(&cluster, "idle");

    let mut registered = 0;
    for peers in arguments.peers {
        register(&cluster, registered..peers + 1, arguments.at_once).await?;
        registered = peers + 1;
        first_maps(&cluster, peers).await?;
    }
    report_memory(&cluster, "after that");
    Ok(())
}

fn report_memory(cluster: &ProcessCluster, when: &str) {
    for (name, resident) in cluster.memory() {
        println!("{name} resident {when}: {resident:.0} MB");
    }
}

/// Registers devices through all members: key, Noise, HTTP/2, register.
async fn register(cluster: &ProcessCluster, numbers: std::ops::Range<u64>, at_once: usize) -> Result<()> {
    let count = numbers.end - numbers.start;
    let begun = Instant::now();
    let (mut tasks, mut millis) = (JoinSet::new(), Vec::new());
    for number in numbers {
        let (world, key) = (cluster.world.clone(), cluster.auth_key.clone());
        let server = cluster.members[number as usize % cluster.members.len()].address();
        tasks.spawn(async move {
            let begun = Instant::now();
            let identity = Identity::new(&world.entropy, &format!("device-{number}"));
            Connection::open_registered(&world, &server, &identity, &key).await?;
            anyhow::Ok(begun.elapsed().as_secs_f64() * 1e3)
        });
        if tasks.len() >= at_once {
            millis.push(tasks.join_next().await.expect("not empty")??);
        }
    }
    while let Some(done) = tasks.join_next().await {
        millis.push(done??);
    }
    let rate = count as f64 / begun.elapsed().as_secs_f64();
    let (p50, p99) = (percentile(&mut millis, 0.5), percentile(&mut millis, 0.99));
    println!("{count} registrations, {at_once} at once over 3 members: {rate:.0}/s, p50 {p50:.1} ms, p99 {p99:.1} ms");
    Ok(())
}

/// From the request for a stream to the complete first map, on an open connection.
async fn first_maps(cluster: &ProcessCluster, peers: u64) -> Result<()> {
    let identity = Identity::new(&cluster.world.entropy, "viewer");
    let server = cluster.members[0].address();
    let connection = Connection::open_registered(&cluster.world, &server, &identity, &cluster.auth_key).await?;
    let (mut millis, mut bytes) = (Vec::new(), 0);
    for _ in 0..20 {
        let begun = Instant::now();
        let mut stream = connection.stream(&identity, true).await?;
        bytes = stream.next().await?.len();
        millis.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    let (p50, worst) = (percentile(&mut millis, 0.5), percentile(&mut millis, 1.0));
    println!("first map with {peers} peers: p50 {p50:.1} ms, worst of 20 {worst:.1} ms, {} KiB of JSON", bytes >> 10);
    Ok(())
}

pub(crate) fn percentile(values: &mut [f64], share: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get((values.len().saturating_sub(1) as f64 * share).round() as usize).copied().unwrap_or_default()
}
