//! What goes on during a failover: a writer, and packets through the relays of the surviving members.

use std::time::Duration;

use anyhow::{Context, Result};
use chaos_tests::{
    client::{Connection, Identity},
    harness::api::ApiClient,
    torture::process_cluster::{ProcessCluster, TIMEOUT},
};
use derp::{PrivateKey, client::DerpClient, frame::Frame, hello::ClientInfo};
use serde_json::json;
use tailcfg::NodeKey;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, interval, sleep, sleep_until},
};

use crate::table::{ResultTable, percentile, tail};

const WRITE_EVERY: Duration = Duration::from_millis(200);
const PACKET_BYTES: usize = 1280;
/// A packet that takes longer is of no use, and counts as lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// Tasks that run until [`Traffic::stop`].
pub struct Traffic {
    stop: watch::Sender<bool>,
    tasks: JoinSet<TrafficResult>,
}

#[derive(Default)]
pub struct TrafficResult {
    write_secs: Vec<f64>,
    failed_writes: usize,
    packets: usize,
    /// Of those that arrived in time.
    packet_secs: Vec<f64>,
}

impl Traffic {
    /// Writes at the first of these members, and relays so many bits a second at each.
    pub async fn start(cluster: &ProcessCluster, members: &[usize], relay_bits: f64) -> Result<Traffic> {
        let (stop, mut tasks) = (watch::Sender::new(false), JoinSet::new());
        let mut pairs = Vec::new();
        for member in members {
            pairs.push((relay_client(cluster, *member).await?.1, relay_client(cluster, *member).await?));
        }
        let mut api = cluster.api(members[0]);
        api.dial(TIMEOUT).await?;
        tasks.spawn(write(api, stop.subscribe()));
        for (from, to) in pairs {
            tasks.spawn(relay(
                from,
                to,
                Duration::from_secs_f64(PACKET_BYTES as f64 * 8.0 / relay_bits),
                stop.subscribe(),
            ));
        }
        Ok(Traffic { stop, tasks })
    }

    pub async fn stop(self) -> TrafficResult {
        self.stop.send_replace(true);
        let mut all = TrafficResult::default();
        for one in self.tasks.join_all().await {
            all.write_secs.extend(one.write_secs);
            all.packet_secs.extend(one.packet_secs);
            all.failed_writes += one.failed_writes;
            all.packets += one.packets;
        }
        all
    }
}

impl TrafficResult {
    pub fn record(mut self, table: &mut ResultTable) {
        table.record("Failed writes", self.failed_writes as f64, tail(0.0));
        table.record(
            "Longest write, which includes the election (s)",
            percentile(&mut self.write_secs, 1.0),
            tail(1.0),
        );
        let lost = 100.0 * (self.packets - self.packet_secs.len()) as f64 / self.packets as f64;
        table.record("Relayed packets that were lost or a second late (%)", lost, tail(2.0));
        let [median, p99] = [0.5, 0.99].map(|share| percentile(&mut self.packet_secs, share) * 1e3);
        table.record("Relayed packets: median latency (ms)", median, tail(20.0));
        table.record("Relayed packets: p99 of the latency (ms)", p99, tail(200.0));
    }
}

async fn write(mut api: ApiClient, stop: watch::Receiver<bool>) -> TrafficResult {
    let (mut result, request) = (TrafficResult::default(), json!({"expiration": "2099-01-01T00:00:00Z"}));
    while !*stop.borrow() {
        let begun = Instant::now();
        if let Err(error) = api.post("/api/v1/apikey", &request, TIMEOUT).await {
            eprintln!("  a write failed: {error:#}");
            result.failed_writes += 1;
        }
        result.write_secs.push(begun.elapsed().as_secs_f64());
        sleep_until(begun + WRITE_EVERY).await;
    }
    result
}

/// A node of the tailnet that is connected to a member's relay.
async fn relay_client(cluster: &ProcessCluster, member: usize) -> Result<(NodeKey, DerpClient)> {
    let (world, address) = (&cluster.world, cluster.members[member].address());
    let key = PrivateKey::generate(&world.entropy);
    let identity = Identity { node_key: key.public(), ..Identity::new(&world.entropy, "relayed") };
    Connection::open_registered(world, &address, &identity, &cluster.auth_key).await?;
    let client =
        DerpClient::connect(world.net.connect(&address).await?, &key, &ClientInfo::default(), &world.entropy).await;
    Ok((key.public(), client.context("cannot connect to the relay")?))
}

/// Each packet carries the time at which it was due, so that a sender that is held up counts as delay.
async fn relay(
    mut from: DerpClient,
    (key, mut to): (NodeKey, DerpClient),
    every: Duration,
    stop: watch::Receiver<bool>,
) -> TrafficResult {
    let (start, mut ticks, mut packets, mut packet_secs) = (Instant::now(), interval(every), 0, Vec::new());
    let send = async {
        while !*stop.borrow() {
            let mut packet = [0; PACKET_BYTES];
            packet[..8].copy_from_slice(&(ticks.tick().await - start).as_secs_f64().to_be_bytes());
            // A relay that has closed the connection loses the rest.
            let _ = from.send(&Frame::SendPacket { to: key, packet: &packet }).await;
            packets += 1;
        }
        sleep(LOST_AFTER).await;
    };
    let receive = async {
        while let Ok(received) = to.next().await {
            if let Ok(Frame::RecvPacket { packet, .. }) = received.frame() {
                let secs = packet.first_chunk().map(|due| start.elapsed().as_secs_f64() - f64::from_be_bytes(*due));
                packet_secs.extend(secs.filter(|secs| *secs < LOST_AFTER.as_secs_f64()));
            }
        }
        std::future::pending().await
    };
    tokio::select! { biased;
        () = send => {}
        () = receive => {}
    }
    TrafficResult { packets, packet_secs, ..TrafficResult::default() }
}
