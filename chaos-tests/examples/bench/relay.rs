//! What packets and connections cost a DERP relay over TLS: a member's, a relay host's, and derper.
//!
//! The relay runs on core 0, the clients on core 1. Method and figures: `docs/reference/performance.md`.

use std::{
    cell::RefCell,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use chaos_tests::{
    client::{Connection, Identity, tls::ClientTls},
    harness::free_ports,
    programs,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use derp::{PrivateKey, client::DerpClient, frame::Frame, hello::ClientInfo};
use futures::future::try_join_all;
use tailcfg::NodeKey;
use tokio::{
    io::BufReader,
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};
use world::World;

use crate::{
    table::{ResultTable, percentile, size, tail, time},
    usage::{ServerProcesses, run_on_core},
};

const HOST: &str = "relay.test";
const PACKET: [u8; 1280] = [7; 1280];
const PAIRS: usize = 20;
/// Packets that a pair has under way at full speed: as many as derper queues for a client.
const WINDOW: usize = 32;
/// A packet that takes longer is lost.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// What to measure.
#[derive(clap::Args)]
pub struct Arguments {
    /// How long packets are sent at each speed.
    #[arg(long, default_value_t = 4)]
    secs: u64,
    /// Idle connections whose memory is measured.
    #[arg(long, default_value_t = 1000)]
    connections: usize,
    /// A derper program to measure as well.
    #[arg(long, env = "DERPER")]
    derper: Option<PathBuf>,
}

/// Measures each relay.
pub async fn run(arguments: Arguments) -> Result<ResultTable> {
    let (world, folder, mut table) = (world::real::world(), tempfile::tempdir()?, ResultTable::default());
    let [certificate, key] = ["crt", "key"].map(|ending| format!("{}/{HOST}.{ending}", folder.path().display()));
    let made = rcgen::generate_simple_self_signed([HOST.to_owned()])?;
    world.disk.write(certificate.as_ref(), made.cert.pem().as_bytes())?;
    world.disk.write(key.as_ref(), made.signing_key.serialize_pem().as_bytes())?;
    let keys = Vec::from_iter((0..arguments.connections + 2 + 4 * PAIRS).map(|_| world.entropy.bytes()));
    let relay = |port: u16, pid: Option<u32>| RelayUnderLoad {
        world: world.clone(),
        keys: RefCell::new(keys.clone()),
        address: format!("127.0.0.1:{port}"),
        processes: ServerProcesses(pid.into_iter().collect()),
    };

    if let Some(program) = &arguments.derper {
        table.begin_run("derper".into());
        run_on_core(0).await?;
        let (child, port) = start_derper(program, folder.path(), &world).await?;
        relay(port, child.id()).measure(&arguments, &mut table).await?;
    }
    table.begin_run("Member".into());
    run_on_core(0).await?;
    let plan = ClusterPlan { members: 1, ..ClusterPlan::three() };
    let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Loopback).await?;
    let settings = [
        ("HSRAFT_DERP_SERVER_VERIFY_CLIENTS", "false"),
        ("HSRAFT_CLUSTER_DERP_HOST_NAME", HOST),
        ("HSRAFT_CLUSTER_DERP_TLS_CERT_PATH", &certificate),
        ("HSRAFT_CLUSTER_DERP_TLS_KEY_PATH", &key),
    ];
    cluster.start_with(0, &settings)?;
    cluster.found().await?;
    relay(cluster.members[0].place.derp, cluster.pid(0)).measure(&arguments, &mut table).await?;
    table.begin_run("Relay host".into());
    for key in &keys {
        let identity =
            Identity { node_key: PrivateKey::from_bytes(*key).public(), ..Identity::new(&world.entropy, "node") };
        Connection::open_registered(&world, &cluster.members[0].address(), &identity, &cluster.auth_key).await?;
    }
    run_on_core(0).await?;
    let (child, port) = start_relay_host(&cluster, &folder.path().join("relay"), &world).await?;
    relay(port, child.id()).measure(&arguments, &mut table).await?;
    Ok(table)
}

async fn start_relay_host(cluster: &ProcessCluster, folder: &Path, world: &World) -> Result<(Child, u16)> {
    let (program, port) = (programs::hsraft()?, free_ports(world, 1).await?);
    let created = Command::new(&program)
        .args(["cluster", "relays", "create", "relay", "--socket"])
        .arg(cluster.members[0].socket())
        .output()
        .await?;
    let (address, mut join) = (format!("127.0.0.1:{port}"), Command::new(&program));
    join.args(String::from_utf8(created.stdout)?.split_whitespace().skip(1));
    join.args(["--listen", &address, "--stun-listen", &address, "--data-dir"]).arg(folder);
    let mut child = join.stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    while world.disk.read(&folder.join("admitted.json"))?.is_none() {
        ensure!(child.try_wait()?.is_none(), "the relay host ended at its start");
        sleep(Duration::from_millis(100)).await;
    }
    Ok((child, port))
}

async fn start_derper(program: &Path, folder: &Path, world: &World) -> Result<(Child, u16)> {
    let port = free_ports(world, 1).await?;
    let (address, mut command) = (format!("127.0.0.1:{port}"), Command::new(program));
    command.args(["-a", &address, "-hostname", HOST, "-certmode=manual", "-http-port=-1", "-stun=false"]);
    command.arg("-certdir").arg(folder).arg("-c").arg(folder.join("derper.json"));
    let mut child = command.stderr(Stdio::null()).kill_on_drop(true).spawn().context("cannot start DERPER")?;
    while world.net.connect(&address).await.is_err() {
        ensure!(child.try_wait()?.is_none(), "derper ended at its start");
        sleep(Duration::from_millis(100)).await;
    }
    Ok((child, port))
}

struct RelayUnderLoad {
    world: World,
    /// Private keys that have not connected yet.
    keys: RefCell<Vec<[u8; 32]>>,
    address: String,
    processes: ServerProcesses,
}

type RelayClient = (NodeKey, DerpClient);

impl RelayUnderLoad {
    async fn measure(&self, arguments: &Arguments, table: &mut ResultTable) -> Result<()> {
        run_on_core(1).await?;
        let (mut first, mut second) = (self.connect().await?, self.connect().await?);
        let (cpu, memory, mut idle) = (self.processes.cpu_secs(), self.processes.memory_kb()?, Vec::new());
        for _ in 0..arguments.connections {
            idle.push(self.connect().await?);
        }
        let [cpu, memory] = [(self.processes.cpu_secs() - cpu) * 1e3, self.processes.memory_kb()? - memory]
            .map(|all| all / idle.len() as f64);
        table.record("CPU time per new connection (ms)", cpu, time(0.02));
        table.record("Memory per connection (KB)", memory, size(2.0));
        table.record("Memory of the process (MB)", self.processes.memory_kb()? / 1024.0, size(3.0));

        let mut micros = Vec::new();
        for _ in 0..5000 {
            let begun = Instant::now();
            let arrived = transfer(&mut first, &mut second, 1).await? + transfer(&mut second, &mut first, 1).await?;
            ensure!(arrived == 2, "an idle relay lost a packet");
            micros.push(begun.elapsed().as_secs_f64() * 1e6);
        }
        let [p50, p99] = [0.5, 0.99].map(|share| percentile(&mut micros, share));
        table.record("Round-trip latency, median (µs)", p50, tail(10.0));
        table.record("Round-trip latency, p99 (µs)", p99, tail(50.0));

        for (name, window, every) in
            [("Full load", WINDOW, Duration::ZERO), ("20,000 packets/s", 5, Duration::from_millis(5))]
        {
            let (cpu, begun) = (self.processes.cpu_secs(), Instant::now());
            let until = begun + Duration::from_secs(arguments.secs);
            let pairs = try_join_all((0..PAIRS).map(|_| self.send_until(until, window, every))).await?;
            let [sent, arrived] = [0, 1].map(|at| pairs.iter().map(|pair| pair[at]).sum::<usize>() as f64);
            let (rate, each) =
                (arrived / begun.elapsed().as_secs_f64(), (self.processes.cpu_secs() - cpu) * 1e6 / arrived);
            if every.is_zero() {
                table.record("Full load: throughput (packets/s)", rate, None);
            }
            table.record(&format!("{name}: CPU time per packet (µs)"), each, time(0.1));
            table.record(&format!("{name}: packets lost"), sent - arrived, tail(0.0));
        }
        Ok(())
    }

    /// One pair of clients; how many packets were sent, and how many arrived.
    async fn send_until(&self, until: Instant, window: usize, every: Duration) -> Result<[usize; 2]> {
        let (mut from, mut to) = (self.connect().await?, self.connect().await?);
        let (mut next, mut sent, mut arrived) = (Instant::now(), 0, 0);
        while Instant::now() < until {
            sent += window;
            arrived += transfer(&mut from, &mut to, window).await?;
            next += every;
            if next > Instant::now() {
                tokio::time::sleep_until(next).await;
            }
        }
        Ok([sent, arrived])
    }

    async fn connect(&self) -> Result<RelayClient> {
        let stream = BufReader::with_capacity(64 << 10, self.world.net.connect(&self.address).await?);
        let (_, stream) = ClientTls::unverified(HOST)?.secure(Box::new(stream), &self.address).await?;
        let key = PrivateKey::from_bytes(self.keys.borrow_mut().pop().context("too few keys")?);
        Ok((key.public(), DerpClient::connect(stream, &key, &ClientInfo::default(), &self.world.entropy).await?))
    }
}

/// Sends packets in one write, and returns how many arrived.
async fn transfer((_, from): &mut RelayClient, (key, to): &mut RelayClient, packets: usize) -> Result<usize> {
    from.write(&Frame::SendPacket { to: *key, packet: &PACKET }.to_vec().repeat(packets)).await?;
    let mut arrived = 0;
    let receive = async {
        while arrived < packets {
            arrived +=
                usize::from(matches!(to.next().await?.frame()?, Frame::RecvPacket { packet, .. } if packet == PACKET));
        }
        anyhow::Ok(())
    };
    timeout(LOST_AFTER, receive).await.unwrap_or(Ok(()))?;
    Ok(arrived)
}
