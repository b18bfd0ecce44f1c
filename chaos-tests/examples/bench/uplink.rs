//! Members with TLS, limited uplinks and distance between them: the death of one, and what learners add.
//!
//! The members share core 0; clients run on core 1, and the delay where there is room. Method and figures: `docs/reference/performance.md`.

mod clients;
mod network;
mod quiet;
mod traffic;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos_tests::torture::{
    cluster_network::ClusterNetwork,
    process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
};
use http::Method;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    load::server::ControlServer,
    shape::Shape,
    table::{ResultTable, number, percentile, size, tail, time},
    tls,
    usage::{ServerProcesses, run_on_core},
};
use clients::Clients;
use network::Network;
pub use network::{has_own_network, run_in_own_network};
pub use quiet::{TrafficArguments, run_idle, run_traffic};
use traffic::Traffic;

/// A node key and a disco key.
const KEY_BYTES_PER_PEER: f64 = 64.0;
/// After the last handshake, when maps fill the uplinks. Before it, the clients' own core is too busy to notice.
const REVOKE_AFTER: Duration = Duration::from_secs(2);
/// The same after the death, if handshakes keep failing.
const REVOKE_AT_LATEST: Duration = Duration::from_secs(20);
/// For the members to adjust their timing, and for the last deltas.
const SETTLE: Duration = Duration::from_secs(5);
/// Longer than the leader waits before it trusts a member again.
const BALANCED_AFTER: Duration = Duration::from_secs(60);

/// What to measure.
#[derive(clap::Args)]
pub struct FailoverArguments {
    /// Nodes, and the uplink of each member in Mbit/s; with `:company`, a stricter policy.
    #[arg(long, value_delimiter = ',', default_value = "1000:5:company,1000:5,10000:100", value_parser = Size::parse)]
    sizes: Vec<Size>,
    /// Members without a vote, beside the three voters.
    #[arg(long, default_value_t = 0)]
    learners: usize,
    /// Relayed traffic at each surviving member, in per cent of its uplink.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=90))]
    relay_percent: u32,
    /// Starts the member again afterwards, and waits until no more clients move to it.
    #[arg(long)]
    restart: bool,
    #[command(flatten)]
    method: MethodArguments,
}

/// What to measure.
#[derive(clap::Args)]
pub struct CapacityArguments {
    /// Nodes, and the uplink of each member in Mbit/s.
    #[arg(long, default_value = "1000:5", value_parser = Size::parse)]
    size: Size,
    /// Members without a vote, beside the three voters; each number gets a new cluster.
    #[arg(long, value_delimiter = ',', default_value = "0,3,6")]
    learners: Vec<usize>,
    #[command(flatten)]
    method: MethodArguments,
}

/// How to measure.
#[derive(clap::Args)]
struct MethodArguments {
    /// Between any two members, and between clients and members.
    #[arg(long, default_value_t = 70)]
    round_trip_ms: u32,
    /// How long packets wait for an uplink before they are dropped.
    #[arg(long, default_value_t = 200)]
    queue_ms: u32,
    /// With tailnet lock, and all nodes signed.
    #[arg(long)]
    lock: bool,
    /// A step that takes longer ends its run.
    #[arg(long, default_value_t = 300)]
    limit_secs: u64,
}

#[derive(Clone, Copy)]
struct Size {
    nodes: usize,
    mbit: u32,
    shape: Shape,
}

impl Size {
    fn parse(text: &str) -> Result<Size> {
        let (nodes, mbit) = text.split_once(':').context("write NODES:MBIT, such as 1000:5")?;
        let (mbit, shape) = mbit.split_once(':').unwrap_or((mbit, "teams"));
        let shape = clap::ValueEnum::from_str(shape, false).map_err(anyhow::Error::msg)?;
        let size = Size { nodes: nodes.parse()?, mbit: mbit.parse()?, shape };
        ensure!(size.nodes >= 100 && size.mbit > 0, "use at least 100 nodes and 1 Mbit/s");
        Ok(size)
    }
}

/// Measures each size.
pub async fn run_failover(arguments: FailoverArguments) -> Result<ResultTable> {
    let mut table = ResultTable::default();
    let mut network = Network::new(3 + arguments.learners).await?;
    for size in &arguments.sizes {
        table.begin_run(format!("{:?}, {} nodes, {} Mbit/s", size.shape, number(size.nodes as f64), size.mbit));
        let mut run = UplinkRun::begin(&mut network, &arguments.method, *size, arguments.learners).await?;
        run.fail_over(&arguments, &mut table).await?;
    }
    Ok(table)
}

/// Measures each number of learners.
pub async fn run_capacity(arguments: CapacityArguments) -> Result<ResultTable> {
    let mut table = ResultTable::default();
    let mut network = Network::new(3 + arguments.learners.iter().max().unwrap_or(&0)).await?;
    for learners in &arguments.learners {
        table.begin_run(format!("3 voters, {learners} learners"));
        let mut run = UplinkRun::begin(&mut network, &arguments.method, arguments.size, *learners).await?;
        run.connect_at_once(&mut table).await?;
    }
    Ok(table)
}

/// Three voters and the learners, without distance between them.
async fn start_cluster(
    network: &mut Network,
    learners: usize,
    shape: Shape,
) -> Result<(ProcessCluster, ControlServer)> {
    network.reset().await?;
    run_on_core(0).await?;
    let plan = ClusterPlan { spare: learners, ..ClusterPlan::three() };
    let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Given(network.places())).await?;
    let tls = tls::enable(&mut cluster)?;
    cluster.go().await?;
    for learner in 3..3 + learners {
        cluster.admit(learner, "learner").await?;
    }
    run_on_core(1).await?;
    let server = ControlServer::of(&cluster, tls, shape);
    Ok((cluster, server))
}

/// One cluster with its nodes registered.
struct UplinkRun<'a> {
    network: &'a Network,
    method: &'a MethodArguments,
    size: Size,
    cluster: ProcessCluster,
    clients: Clients,
}

impl<'a> UplinkRun<'a> {
    async fn begin(
        network: &'a mut Network,
        method: &'a MethodArguments,
        size: Size,
        learners: usize,
    ) -> Result<UplinkRun<'a>> {
        let (cluster, server) = start_cluster(network, learners, size.shape).await?;
        eprintln!("  registering {} nodes", size.nodes);
        let clients = Clients::register(&server, size.nodes, method.limit_secs).await?;
        network.set_round_trip(method.round_trip_ms).await?;
        sleep(SETTLE).await;
        if method.lock {
            cluster.allow_lock("user0").await?;
            let begun = Instant::now();
            clients.enable_lock(&server).await?;
            eprintln!("  tailnet lock was initialized in {:.1?}", begun.elapsed());
        }
        Ok(UplinkRun { network, method, size, cluster, clients })
    }

    async fn fail_over(&mut self, arguments: &FailoverArguments, table: &mut ResultTable) -> Result<()> {
        eprintln!("  connecting them, without a limit on the uplinks");
        self.clients.connect_gradually().await?;
        sleep(SETTLE).await;
        let dead = self.cluster.leader().await?;
        let survivors: Vec<usize> = (0..self.cluster.members.len()).filter(|member| *member != dead).collect();
        let processes = ServerProcesses(survivors.iter().filter_map(|member| self.cluster.pid(*member)).collect());
        let relay_bits = f64::from(self.size.mbit * arguments.relay_percent) * 1e4;
        let traffic = Traffic::start(&self.cluster, &survivors, relay_bits).await?;
        self.network.limit_uplinks(self.size.mbit, self.method.queue_ms).await?;

        let moved = self.clients.begin_step()[dead];
        eprintln!("  killing the leader, which has {moved} clients");
        let (begun, mut api) = (Instant::now(), self.cluster.api(survivors[0]));
        self.cluster.kill(dead).await?;
        let cpu_before = processes.cpu_secs();
        self.clients.report_after_death_of(dead);
        let revoke = async {
            let _ = timeout_at(begun + REVOKE_AT_LATEST, self.clients.wait_for_handshakes(moved)).await;
            tokio::join!(sleep(REVOKE_AFTER), api.dial(TIMEOUT)).1?;
            self.clients.watch_for_removal();
            api.call(Method::DELETE, &format!("/api/v1/node/{}", self.clients.revoked), None, TIMEOUT).await?;
            sleep(REVOKE_AFTER).await;
            let (closed_at, policy) = (Instant::now(), json!({"policy": self.size.shape.policy().to_string()}));
            api.call(Method::PUT, "/api/v1/policy", Some(&policy), TIMEOUT).await.map(|_| closed_at)
        };
        let maps = async {
            let maps = self.clients.wait_for_maps(moved).await;
            (maps, self.network.sent(&survivors).await)
        };
        let (revoked_at, (maps, sent)) = tokio::join!(revoke, maps);
        maps?;
        self.record_maps(table, begun, sent?);
        self.record_floor(table, moved as f64 / survivors.len() as f64);
        table.record("CPU time of the other members (s)", processes.cpu_secs() - cpu_before, time(0.3));
        traffic.stop().await.record(table);

        // Every other client must have heard, and so must those of the dead member whose new map was made before.
        let closed_at = revoked_at?;
        let [had_map, all] = self.clients.wait_for_removals(self.size.nodes - moved).await?.map(|it| it.as_secs_f64());
        table.record("Deletion: time until clients with a map know (s)", had_map, tail(1.0));
        table.record("Deletion: the same with maps under way (s)", all, tail(1.0));
        let closing = self.clients.wait_for_closed_ports().await? - closed_at;
        table.record("Time until the port is closed, also at waiting clients (s)", closing.as_secs_f64(), tail(1.0));
        if arguments.restart {
            self.restart(dead, table).await?;
        }
        Ok(())
    }

    async fn restart(&mut self, member: usize, table: &mut ResultTable) -> Result<()> {
        let (before, begun) = (self.clients.begin_step(), Instant::now());
        run_on_core(0).await?;
        self.cluster.start(member)?;
        run_on_core(1).await?;
        let last_move = || self.clients.progress().maps.last().copied().unwrap_or(begun);
        while last_move().elapsed() < BALANCED_AFTER {
            sleep(BALANCED_AFTER / 2).await;
            eprintln!("  clients at each member: {:?}", self.clients.progress().connected);
        }
        let (took, progress) = ((last_move() - begun).as_secs_f64(), self.clients.progress());
        eprintln!("  clients at each member before: {before:?}; after: {:?}", progress.connected);
        table.record("Restart: clients moved", progress.maps.len() as f64, None);
        table.record("Restart: time until the last has moved (s)", took, None);
        Ok(())
    }

    async fn connect_at_once(&mut self, table: &mut ResultTable) -> Result<()> {
        let members: Vec<usize> = (0..self.cluster.members.len()).collect();
        let processes: Vec<_> =
            members.iter().map(|at| ServerProcesses(self.cluster.pid(*at).into_iter().collect())).collect();
        let before: Vec<f64> = processes.iter().map(ServerProcesses::cpu_secs).collect();
        self.network.limit_uplinks(self.size.mbit, self.method.queue_ms).await?;
        let begun = Instant::now();
        self.clients.connect(0..self.size.nodes);
        self.clients.wait_for_maps(self.size.nodes).await?;
        let cpu = processes.iter().zip(before).map(|(member, before)| member.cpu_secs() - before).fold(0.0, f64::max);
        self.record_maps(table, begun, self.network.sent(&members).await?);
        table.record("CPU time of the busiest member (s)", cpu, time(0.2));
        Ok(())
    }

    fn record_floor(&self, table: &mut ResultTable, maps_per_uplink: f64) {
        let [maps, peers, bytes] = self.clients.progress().sampled.map(|sum| sum as f64);
        let floor = maps_per_uplink * peers / maps * KEY_BYTES_PER_PEER * 8.0 / (f64::from(self.size.mbit) * 1e6);
        table.record("Time that the uplink needs for the peers' two keys alone (s)", floor, None);
        table.record("Peers in a first map", (peers / maps).round(), None);
        table.record("Compressed bytes per peer, including the rest of the map", bytes / peers, size(0.0));
    }

    /// `sent`: bytes of each uplink, on average.
    fn record_maps(&self, table: &mut ResultTable, begun: Instant, sent: f64) {
        let progress = self.clients.progress();
        let mut waits: Vec<f64> = progress.maps.iter().map(|at| (*at - begun).as_secs_f64()).collect();
        let connected = progress.handshakes.last().map_or(0.0, |at| (*at - begun).as_secs_f64());
        table.record("Time until the last handshake (s)", connected, tail(1.0));
        table.record("Time until half of the clients have a map (s)", percentile(&mut waits, 0.5), time(1.0));
        table.record("Time until all have a map (s)", percentile(&mut waits, 1.0), time(2.0));
        table.record(
            "Failed connection attempts",
            self.clients.fleet.failures().count(),
            tail(waits.len() as f64 / 100.0),
        );
        table.record("Data sent by each member, with all headers (MB)", sent / 1e6, size(0.5));
        table.record("Time that the uplink needs for that data (s)", sent * 8e-6 / f64::from(self.size.mbit), None);
        table.current().map_secs = waits;
    }
}
