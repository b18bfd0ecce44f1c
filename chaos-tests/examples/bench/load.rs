//! What connected clients cost a control server: storms, changes, rest and memory.
//!
//! The server runs on core 0, the clients on core 1. Method and figures: `docs/reference/performance.md`.

pub mod clients;
pub mod server;
mod services;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    nodes::{Fleet, keep_roaming},
    shape::rule,
    table::{ResultTable, number, percentile, size, tail, time},
    usage::run_on_core,
};
use clients::{Counters, LoadClient, Received};
use server::ControlServer;
use services::Offer;

/// No frame for so long: everybody has heard. Longer than both servers collect changes.
const QUIET: Duration = Duration::from_millis(1500);
const REST: Duration = Duration::from_secs(5);
/// A member returns the memory of a burst after two looks at its size.
const HEAP_TRIMMED: Duration = Duration::from_secs(12);
const ROAMING: Duration = Duration::from_secs(60);
const REGISTRATIONS_AT_ONCE: usize = 16;
const POLL: Duration = Duration::from_millis(50);

/// What to measure.
#[derive(clap::Args)]
pub struct Arguments {
    /// Sizes of the tailnet; each gets a new server.
    #[arg(long, value_delimiter = ',', default_value = "100,1000,10000", value_parser = clap::value_parser!(u32).range(3..))]
    nodes: Vec<u32>,
    /// How many of the nodes connect, at most. Each needs an open file here and at the server.
    #[arg(long, default_value_t = 1_000_000)]
    connected: usize,
    /// Also measures Headscale at the first size, if HEADSCALE names that program.
    #[arg(long)]
    with_headscale: bool,
    /// Adds five device postures, and one service with two hosts for every 50 nodes.
    #[arg(long, conflicts_with = "with_headscale")]
    services: bool,
    /// Also measures a minute in which 1% of the nodes change their endpoints.
    #[arg(long)]
    roaming: bool,
    /// Members of the cluster; they share one core.
    #[arg(long, default_value_t = 1)]
    members: usize,
    /// How often each change is made; the median is shown.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// A step that takes longer ends its run.
    #[arg(long, default_value_t = 180)]
    limit_secs: u64,
}

/// Longer than a member with so many clients collects changes of endpoints.
pub fn endpoints_sent_after(nodes: usize) -> Duration {
    Duration::from_millis(nodes.min(10_000) as u64 + 1000)
}

/// Measures each server and size.
pub async fn run(arguments: Arguments) -> Result<ResultTable> {
    let (world, mut table) = (world::real::world(), ResultTable::default());
    let headscale = std::env::var_os("HEADSCALE").filter(|_| arguments.with_headscale).map(PathBuf::from);
    let theirs = headscale.iter().map(|program| (Some(program), arguments.nodes[0]));
    for (headscale, nodes) in theirs.chain(arguments.nodes.iter().map(|nodes| (None, *nodes))) {
        run_on_core(0).await?;
        let mut server = match headscale {
            Some(program) => ControlServer::headscale(program, &world).await?,
            None => ControlServer::hsraft(arguments.members).await?,
        };
        server.has_services = arguments.services;
        let variant = match headscale {
            Some(_) => ", Headscale".to_owned(),
            None if arguments.services => format!(", {} services", services::count(nodes as usize)),
            None => String::new(),
        };
        table.begin_run(format!("{} nodes{variant}", number(nodes.into())));
        LoadRun::begin(&arguments, &server, &mut table).await?.measure(nodes as usize).await?;
    }
    Ok(table)
}

/// One server at one size.
struct LoadRun<'a> {
    arguments: &'a Arguments,
    server: &'a ControlServer,
    fleet: Arc<Fleet>,
    counters: Counters,
    table: &'a mut ResultTable,
}

impl<'a> LoadRun<'a> {
    async fn begin(arguments: &'a Arguments, server: &'a ControlServer, table: &'a mut ResultTable) -> Result<Self> {
        run_on_core(1).await?;
        let fleet = Fleet::new(server.addresses.clone(), server.tls.clone()).await?;
        Ok(LoadRun { arguments, server, fleet, counters: Counters::default(), table })
    }

    async fn measure(&mut self, nodes: usize) -> Result<()> {
        let (server, fleet, counters) = (self.server, self.fleet.clone(), self.counters.clone());
        let (processes, keys) = (&server.processes, server.populate().await?);
        let service_count = if server.has_services { services::count(nodes) } else { 0 };
        let register = async |number: usize| {
            let node = fleet.register(number, &keys[number % keys.len()]).await?;
            let offer = Offer::of(number, service_count).map(Arc::new);
            anyhow::Ok(LoadClient { counters: counters.clone(), node, offer })
        };
        let before = processes.cpu_secs();
        let registrations = stream::iter(0..nodes).map(async |number| {
            let client = register(number).await?;
            client.report().await.map(|()| client)
        });
        let mut clients: Vec<LoadClient> = registrations.buffered(REGISTRATIONS_AT_ONCE).try_collect().await?;
        let each = (processes.cpu_secs() - before) * 1e3 / nodes as f64;
        self.table.record("CPU time per registration (ms)", each, time(0.1));
        if server.has_services {
            services::populate(server, nodes).await?;
        }
        self.write_latency().await?;
        clients.truncate(self.arguments.connected.max(3));

        let memory_before = processes.memory_kb()?;
        let mut streams = self.storm("All connect", &clients).await?;
        if server.has_services {
            services::check_serving(server, 2 * service_count).await?;
        }
        // A member examines the tailnet once after it has changed, which is no idle work.
        sleep(REST).await;
        let rest = processes.cpu_share(REST).await;
        self.table.record("Idle CPU use (% of a core)", rest * 100.0, tail(0.3));

        // Everybody sees the first node.
        let mover = &clients[0];
        let roam = async |_| {
            mover.node.roam().await;
            Ok(())
        };
        self.change("An endpoint changes", rest, endpoints_sent_after(nodes), roam).await?;
        self.change("A client reports nothing new", rest, Duration::ZERO, async |_| mover.report().await).await?;
        if self.arguments.roaming {
            self.keep_roaming(&clients).await;
        }
        let limit_secs = self.arguments.limit_secs;
        let join = async |round: usize| {
            let joiner = register(nodes + round).await?;
            streams.spawn(joiner.clone().follow());
            // As `tailscaled`, which finds its relay when it has a map.
            let begun = Instant::now();
            while counters.received().first_maps.is_empty() {
                ensure!(begun.elapsed().as_secs() < limit_secs, "a new node gets no map");
                sleep(POLL).await;
            }
            joiner.report().await
        };
        self.change("A node joins", rest, Duration::ZERO, join).await?;
        let rules = |count| (0..count).map(|at| rule("group:g1", &[format!("tag:t2:{}", 8000 + at)]));
        self.change("A policy rule is added", rest, Duration::ZERO, async |round| {
            server.set_policy(rules(round)).await
        })
        .await?;
        let memory = processes.memory_kb()?;
        let each = (memory - memory_before) / clients.len() as f64;
        self.table.record("Memory, all clients connected (MB)", memory / 1024.0, size(5.0));
        self.table.record("Memory per client (KB)", each, size(5000.0 / clients.len() as f64));

        streams.shutdown().await;
        let _streams = self.storm("All reconnect", &clients).await?;
        sleep(HEAP_TRIMMED).await;
        self.table.record("Memory after all reconnect (MB)", processes.memory_kb()? / 1024.0, size(5.0));
        self.table.record("CPU time of the whole run (s)", processes.cpu_secs(), time(0.1));
        if server.has_services {
            self.drain_hosts(&clients, rest).await?;
        }
        Ok(())
    }

    /// Measures from when the server collects changes at a steady rate.
    async fn keep_roaming(&mut self, clients: &[LoadClient]) {
        let mut roaming = Box::pin(keep_roaming(clients.iter().map(|client| client.node.clone()).collect()));
        let _ = timeout(endpoints_sent_after(clients.len()), &mut roaming).await;
        *self.counters.received() = Received::default();
        let (share, _) = tokio::join!(self.server.processes.cpu_share(ROAMING), timeout(ROAMING, roaming));
        let megabytes = std::mem::take(&mut *self.counters.received()).bytes as f64 / 1e6;
        self.table.record("1% change endpoints in a minute: CPU use (% of a core)", share * 100.0, time(0.3));
        self.table.record("1% change endpoints in a minute: data sent (MB)", megabytes, tail(0.5));
        sleep(endpoints_sent_after(clients.len())).await;
    }

    /// One host in each round. It comes last, because a run without services has nothing to compare it with.
    async fn drain_hosts(&mut self, clients: &[LoadClient], rest: f64) -> Result<()> {
        let hosts: Vec<_> = clients.iter().filter_map(|host| Some((host, host.offer.as_ref()?))).collect();
        let drain = async |round: usize| {
            let (host, offer) = hosts[(round - 1) % hosts.len()];
            offer.drain();
            host.report().await
        };
        self.change("A service host is drained", rest, Duration::ZERO, drain).await?;
        services::check_serving(self.server, hosts.len().saturating_sub(self.arguments.rounds)).await
    }

    /// The last member forwards to the leader, unless it is the only one.
    async fn write_latency(&mut self) -> Result<()> {
        let mut secs = self.server.time_writes(self.server.addresses.len() - 1).await?;
        self.table.record("Median write latency (ms)", percentile(&mut secs, 0.5) * 1e3, tail(0.5));
        Ok(())
    }

    /// Opens all streams at the same moment, and waits until each has its map.
    async fn connect_all(&self, clients: &[LoadClient]) -> Result<JoinSet<()>> {
        *self.counters.received() = Received::default();
        let (begun, streams) = (Instant::now(), clients.iter().cloned().map(LoadClient::follow).collect());
        loop {
            let connected = self.counters.received().first_maps.len();
            if connected >= clients.len() {
                return Ok(streams);
            }
            self.server.processes.memory_kb()?;
            let waited = begun.elapsed().as_secs();
            ensure!(
                waited < self.arguments.limit_secs,
                "{connected} of {} clients have a map after {waited} s",
                clients.len()
            );
            sleep(POLL).await;
        }
    }

    async fn storm(&mut self, name: &str, clients: &[LoadClient]) -> Result<JoinSet<()>> {
        let (before, begun) = (self.server.processes.cpu_secs(), Instant::now());
        let streams = self.connect_all(clients).await?;
        let received = self.until_quiet().await?;
        let cpu = self.server.processes.cpu_secs() - before;
        let mut waits: Vec<f64> = received.first_maps.iter().map(|at| (*at - begun).as_secs_f64()).collect();
        let failed = std::mem::take(&mut *self.fleet.failures()).count();
        self.table.record(&format!("{name}: CPU time (s)"), cpu, time(0.03));
        self.table.record(&format!("{name}: time until the last map (s)"), percentile(&mut waits, 1.0), time(0.2));
        self.table.record(&format!("{name}: data sent (MB)"), received.bytes as f64 / 1e6, size(1.0));
        self.table.record(&format!("{name}: failed attempts"), failed, tail(clients.len() as f64 / 100.0));
        Ok(streams)
    }

    /// `rest` is the share of a core that the server uses anyway; it is subtracted. Each change follows a `pause`.
    async fn change(
        &mut self,
        name: &str,
        rest: f64,
        pause: Duration,
        mut act: impl AsyncFnMut(usize) -> Result<()>,
    ) -> Result<()> {
        let (mut cpus, mut waits, mut frames) = (Vec::new(), Vec::new(), Vec::new());
        self.until_quiet().await?;
        for round in 1..=self.arguments.rounds {
            sleep(pause).await;
            let (before, begun) = (self.server.processes.cpu_secs(), Instant::now());
            act(round).await?;
            let received = self.until_quiet().await?;
            let cpu = self.server.processes.cpu_secs() - before - rest * begun.elapsed().as_secs_f64();
            cpus.push(cpu.max(0.0) * 1e3);
            waits.push(received.last_frame.map_or(0.0, |at| (at - begun).as_secs_f64() * 1e3));
            frames.push(received.frames as f64);
        }
        let [cpu, wait, frames] = [cpus, waits, frames].map(|mut values| percentile(&mut values, 0.5));
        self.table.record(&format!("{name}: CPU time (ms)"), cpu, time(2.0));
        if frames > 0.0 {
            self.table.record(&format!("{name}: map updates sent"), frames, size(5.0));
            self.table.record(&format!("{name}: time until the last update (ms)"), wait, time(POLL.as_millis() as f64));
        }
        Ok(())
    }

    /// What was received until no more frames come.
    async fn until_quiet(&self) -> Result<Received> {
        let begun = Instant::now();
        while self.counters.received().last_frame.unwrap_or(begun).max(begun).elapsed() < QUIET {
            ensure!(begun.elapsed().as_secs() < self.arguments.limit_secs, "the server does not stop sending frames");
            sleep(POLL).await;
        }
        Ok(std::mem::take(&mut *self.counters.received()))
    }
}
