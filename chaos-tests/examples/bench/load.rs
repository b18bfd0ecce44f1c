//! What connected clients cost a control server: storms, changes, rest and memory.
//!
//! The server runs on core 0, the clients on core 1. Method and figures: `docs/reference/performance.md`.

mod clients;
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
    product::percentile,
    shape::rule,
    table::ResultTable,
    usage::run_on_core,
};
use clients::{Counters, LoadClient, Received};
use server::ControlServer;
use services::Offer;

/// No frame for so long: everybody has heard. Longer than both servers collect changes.
const QUIET: Duration = Duration::from_millis(1500);
const REST: Duration = Duration::from_secs(5);
const SETTLE: Duration = Duration::from_secs(10);
/// Longer than a member collects changes of endpoints.
const ENDPOINTS_SENT: Duration = Duration::from_secs(11);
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
    /// A Headscale program to measure as well, at the first size.
    #[arg(long, env = "HEADSCALE")]
    headscale: Option<PathBuf>,
    /// Another hsraft program to measure as well, at each size.
    #[arg(long, env = "BASELINE", value_parser = |path: &str| std::path::absolute(path))]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    method: MethodArguments,
}

/// What to compare.
#[derive(clap::Args)]
pub struct ServicesArguments {
    /// The size of the tailnet. It gets one service with two hosts for every 50 nodes.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(200..))]
    nodes: u32,
    #[command(flatten)]
    method: MethodArguments,
}

/// How to measure.
#[derive(clap::Args)]
struct MethodArguments {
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

/// Measures each server and size, and prints one table.
pub async fn run(arguments: Arguments) -> Result<()> {
    let (world, mut table) = (world::real::world(), ResultTable::default());
    let theirs = arguments.headscale.iter().map(|program| ("Headscale", Some(program.clone()), arguments.nodes[0]));
    let ours = arguments.nodes.iter().flat_map(|nodes| {
        let baseline = arguments.baseline.iter().map(|program| ("Baseline", Some(program.clone()), *nodes));
        baseline.chain([("hsraft", None, *nodes)])
    });
    let mut is_complete = true;
    for (name, program, nodes) in theirs.chain(ours) {
        run_on_core(0).await?;
        let server = match program {
            Some(program) if name == "Headscale" => ControlServer::headscale(&program, &world).await?,
            program => ControlServer::hsraft(arguments.method.members, program).await?,
        };
        table.begin_run(format!("{name}, {nodes} nodes"));
        let mut run = LoadRun::begin(&arguments.method, &server, &mut table).await?;
        if let Err(error) = run.measure(nodes as usize, arguments.connected).await {
            table.record("Not finished", format!("{error:#}"));
            is_complete = false;
        }
    }
    table.print();
    ensure!(is_complete, "a run did not finish");
    Ok(())
}

/// Measures one size without and with services and postures, and prints both runs and their ratios.
pub async fn run_services(arguments: ServicesArguments) -> Result<()> {
    let (nodes, mut table, mut costs) = (arguments.nodes as usize, ResultTable::default(), Vec::new());
    let with = format!("With {} services and 5 postures", services::count(nodes));
    for (name, has_services) in [(format!("{nodes} nodes"), false), (with, true)] {
        run_on_core(0).await?;
        let mut server = ControlServer::hsraft(arguments.method.members, None).await?;
        server.has_services = has_services;
        table.begin_run(name);
        let mut run = LoadRun::begin(&arguments.method, &server, &mut table).await?;
        run.measure(nodes, nodes).await?;
        costs.push(run.costs);
    }
    table.print();
    println!("\n| | Without | With | Ratio |\n|---|--:|--:|--:|");
    for (figure, without) in &costs[0] {
        let Some((_, with)) = costs[1].iter().find(|(same, _)| same == figure) else { continue };
        println!("| {figure} | {without:.2} | {with:.2} | {:.2} |", with / without);
    }
    Ok(())
}

/// One server at one size.
struct LoadRun<'a> {
    arguments: &'a MethodArguments,
    server: &'a ControlServer,
    fleet: Arc<Fleet>,
    counters: Counters,
    table: &'a mut ResultTable,
    /// The figures by which two runs are compared.
    costs: Vec<(String, f64)>,
}

impl<'a> LoadRun<'a> {
    async fn begin(
        arguments: &'a MethodArguments,
        server: &'a ControlServer,
        table: &'a mut ResultTable,
    ) -> Result<Self> {
        run_on_core(1).await?;
        let fleet = Fleet::new(server.addresses.clone(), server.tls.clone()).await?;
        Ok(LoadRun { arguments, server, fleet, counters: Counters::default(), table, costs: Vec::new() })
    }

    async fn measure(&mut self, nodes: usize, connected: usize) -> Result<()> {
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
        self.table.record(
            "CPU time per registration",
            format!("{:.2} ms", (processes.cpu_secs() - before) * 1e3 / nodes as f64),
        );
        if server.has_services {
            services::populate(server, nodes).await?;
        }
        self.write_latency().await?;
        clients.truncate(connected.max(3));

        let memory_before = processes.memory_kb()?;
        let mut streams = self.storm("Connect", &clients).await?;
        if server.has_services {
            services::check_serving(server, 2 * service_count).await?;
        }
        let rest = processes.cpu_share(REST).await;
        self.table.record("Idle CPU use (% of a core)", format!("{:.2} %", rest * 100.0));

        // Everybody sees the first node.
        let mover = &clients[0];
        let roam = async |_| {
            mover.node.roam().await;
            Ok(())
        };
        self.change("Endpoint change", rest, ENDPOINTS_SENT, roam).await?;
        self.change("No-op update", rest, Duration::ZERO, async |_| mover.report().await).await?;
        self.keep_roaming(&clients).await;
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
        self.change("New node", rest, Duration::ZERO, join).await?;
        let rules = |count| (0..count).map(|at| rule("group:g1", &[format!("tag:t2:{}", 8000 + at)]));
        self.change("New policy rule", rest, Duration::ZERO, async |round| server.set_policy(rules(round)).await)
            .await?;
        let memory = processes.memory_kb()?;
        let each = (memory - memory_before) / clients.len() as f64;
        self.table
            .record("Memory, all clients connected; per client", format!("{:.0} MB; {each:.0} KB", memory / 1024.0));

        self.costs.push(("Memory, all clients connected (MB)".into(), memory / 1024.0));

        streams.shutdown().await;
        let _streams = self.storm("Reconnect", &clients).await?;
        sleep(SETTLE).await;
        let memory_mb = processes.memory_kb()? / 1024.0;
        self.table.record("Memory 10 s after all reconnect", format!("{memory_mb:.0} MB"));
        self.costs.push(("Memory 10 s after all reconnect (MB)".into(), memory_mb));
        self.costs.push(("CPU time of the whole run (s)".into(), processes.cpu_secs()));
        if server.has_services {
            self.drain_hosts(&clients, rest).await?;
        }
        Ok(())
    }

    /// Measures from when the server collects changes at a steady rate.
    async fn keep_roaming(&mut self, clients: &[LoadClient]) {
        let mut roaming = Box::pin(keep_roaming(clients.iter().map(|client| client.node.clone()).collect()));
        let _ = timeout(ENDPOINTS_SENT, &mut roaming).await;
        *self.counters.received() = Received::default();
        let (share, _) = tokio::join!(self.server.processes.cpu_share(ROAMING), timeout(ROAMING, roaming));
        let Received { frames, bytes, .. } = std::mem::take(&mut *self.counters.received());
        self.table.record(
            "1% change endpoints in a minute: CPU use; map updates sent; their size",
            format!("{:.1} %; {frames}; {:.2} MB", share * 100.0, bytes as f64 / 1e6),
        );
        self.costs.push(("1% change endpoints in a minute: CPU use (%)".into(), share * 100.0));
        sleep(ENDPOINTS_SENT).await;
    }

    /// One host in each round. It comes last, because a run without services has nothing to compare it with.
    async fn drain_hosts(&mut self, clients: &[LoadClient], rest: f64) -> Result<()> {
        let hosts: Vec<_> = clients.iter().filter_map(|host| Some((host, host.offer.as_ref()?))).collect();
        let drain = async |round: usize| {
            let (host, offer) = hosts[(round - 1) % hosts.len()];
            offer.drain();
            host.report().await
        };
        self.change("Service host drained", rest, Duration::ZERO, drain).await?;
        services::check_serving(self.server, hosts.len().saturating_sub(self.arguments.rounds)).await
    }

    /// The first member leads; the last forwards to it, unless it is the only one.
    async fn write_latency(&mut self) -> Result<()> {
        let mut medians = Vec::new();
        for member in [0, self.server.addresses.len() - 1] {
            medians.push(format!("{:.2} ms", percentile(&mut self.server.time_writes(member).await?, 0.5) * 1e3));
        }
        self.table.record("Median write latency, leader; last member", medians.join("; "));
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
        let [third, last] = [1.0 / 3.0, 1.0].map(|share| percentile(&mut waits, share));
        self.table.record(
            &format!("{name}: CPU time; time to first map, p33, maximum"),
            format!("{cpu:.2} s; {third:.2} s, {last:.2} s"),
        );
        self.costs.push((format!("{name}: CPU time (s)"), cpu));
        let (megabytes, failed) = (received.bytes as f64 / 1e6, std::mem::take(&mut *self.fleet.failures()));
        self.table.record(&format!("{name}: data sent; failed attempts"), format!("{megabytes:.0} MB; {failed}"));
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
        self.table.record(
            &format!("{name}: CPU time; map updates sent; propagation time"),
            format!("{cpu:.1} ms; {frames}; {wait:.0} ms"),
        );
        // Without frames it is a matter of noise.
        if frames > 0.0 {
            self.costs.push((format!("{name}: CPU time (ms)"), cpu));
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
