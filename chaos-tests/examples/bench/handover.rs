//! Planned departures: writers at every member write without a pause, clients hold map streams, and a member is stopped,
//! drained, or hands its lead over.
//!
//! The stall of a writer is the longest time around the departure in which none of its writes was answered; the same
//! without a departure is printed for comparison, because any machine has pauses. An error is a request that was
//! sent and not answered with success. A member that refuses a connection is left for the next one, as every client does.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use chaos_tests::{
    client::{Identity, dial::DnsName, go::GoClient},
    harness::api::ApiClient,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    },
};
use clap::ValueEnum;
use serde_json::json;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    failures::Failures,
    table::{ResultTable, percentile, tail},
};

/// What to measure.
#[derive(clap::Args)]
pub struct Arguments {
    /// Repetitions of each departure.
    #[arg(long, default_value_t = 20)]
    times: usize,
    /// Which departures.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "nothing,transfer,drain,leader-stop,follower-stop")]
    ways: Vec<Departure>,
    /// Writers at each member.
    #[arg(long, default_value_t = 2)]
    writers: usize,
    /// Clients that hold a map stream, spread over the members.
    #[arg(long, default_value_t = 60)]
    clients: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Departure {
    /// For comparison.
    Nothing,
    Transfer,
    /// The leader is drained, and used again.
    Drain,
    /// SIGTERM.
    LeaderStop,
    FollowerStop,
}

/// How long is looked after a departure.
const WINDOW: Duration = Duration::from_secs(3);
/// For writers and clients to connect before a departure.
const SETTLE: Duration = Duration::from_secs(2);

/// One answered or failed write.
struct Write {
    writer: usize,
    at: Instant,
    error: Option<String>,
}

/// A stream that ended and the next one that began.
struct Gap {
    ended: Instant,
    again: Instant,
}

/// Everything that was seen so far.
#[derive(Default)]
struct Observations {
    writes: Vec<Write>,
    gaps: Vec<Gap>,
    failures: Failures,
}

type Log = Arc<std::sync::Mutex<Observations>>;

pub async fn run(arguments: Arguments) -> Result<ResultTable> {
    let mut cluster = ProcessCluster::up(ClusterPlan::three(), ClusterNetwork::Loopback).await?;
    let log = Log::default();
    let (stop, stopped) = watch::channel(false);
    let mut tasks = JoinSet::new();
    let count = cluster.members.len();
    for number in 0..arguments.writers * count {
        let apis = (0..count).map(|member| cluster.api(member)).collect();
        tasks.spawn(write(number, number % count, apis, log.clone(), stopped.clone()));
    }
    let identity = |number| Identity::new(&cluster.world.entropy, &format!("poller-{number}"));
    let identities: Vec<Identity> = (0..arguments.clients).map(identity).collect();
    for (client, identity) in clients(&cluster, &identities) {
        client.connection().await?.register_with(&identity, &cluster.auth_key).await?;
    }

    let mut table = ResultTable::default();
    for way in &arguments.ways {
        table.begin_run(way.to_possible_value().expect("no variant is skipped").get_name().to_owned());
        let (mut stalls, mut errors, mut ends, mut back) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for _ in 0..arguments.times {
            // Left where the last departure sent them, the clients may all be at members that stay.
            let poll = |(client, identity)| poll(client, identity, log.clone());
            let pollers: JoinSet<()> = clients(&cluster, &identities).map(poll).collect();
            sleep(SETTLE).await;
            let leader = cluster.leader().await?;
            let begun = Instant::now();
            ends.extend(depart(*way, &mut cluster, leader).await?.map(|span| span.as_secs_f64() * 1e3));
            sleep((begun + WINDOW).saturating_duration_since(Instant::now())).await;
            {
                let seen = log.lock().expect("no panic while locked");
                stalls.extend(stalls_after(&seen, begun, arguments.writers * count)?);
                errors.extend(seen.writes.iter().filter(|one| one.at > begun).filter_map(|one| one.error.clone()));
                let gaps = seen.gaps.iter().filter(|gap| gap.ended > begun);
                back.extend(gaps.map(|gap| (gap.again - begun).as_secs_f64() * 1e3));
            }
            drop(pollers);
            recover(*way, &mut cluster, leader).await?;
            log.lock().expect("no panic while locked").writes.clear();
        }
        ensure!(errors.is_empty(), "{} writes failed, the first with: {}", errors.len(), errors[0]);
        for (name, mut millis) in [
            ("Longest pause of a writer", stalls),
            ("Time until the process ends", ends),
            ("Time until a client is back", back),
        ] {
            if !millis.is_empty() {
                table.record(&format!("{name}, median (ms)"), percentile(&mut millis, 0.5), tail(50.0));
            }
        }
        let failures = std::mem::take(&mut log.lock().expect("no panic while locked").failures);
        table.record("Failed attempts of clients", failures.count(), tail(10.0));
    }
    let _ = stop.send(true);
    tasks.abort_all();
    Ok(table)
}

/// New clients, of which each member is the first choice of an equal share.
fn clients(cluster: &ProcessCluster, identities: &[Identity]) -> impl Iterator<Item = (GoClient, Identity)> {
    let servers: Vec<String> = cluster.members.iter().map(|process| process.address()).collect();
    identities.iter().enumerate().map(move |(number, identity)| {
        let name = DnsName::starting_at(servers.clone(), number % servers.len());
        (GoClient::new(cluster.world.clone(), identity.clone(), name), identity.clone())
    })
}

/// For how long each writer had no answer, at most.
fn stalls_after(seen: &Observations, begun: Instant, writers: usize) -> Result<Vec<f64>> {
    let longest = |writer: usize| {
        let answered = seen.writes.iter().filter(|one| one.writer == writer && one.error.is_none());
        let times: Vec<Instant> = answered.map(|one| one.at).filter(|at| *at + WINDOW > begun).collect();
        let after = times.iter().position(|at| *at > begun)?;
        let around = &times[after.saturating_sub(1)..];
        around.windows(2).map(|pair| (pair[1] - pair[0]).as_secs_f64() * 1e3).max_by(f64::total_cmp)
    };
    (0..writers).map(|writer| longest(writer).with_context(|| format!("writer {writer} writes no more"))).collect()
}

async fn depart(way: Departure, cluster: &mut ProcessCluster, leader: usize) -> Result<Option<Duration>> {
    let stopped = match way {
        Departure::Nothing => return Ok(None),
        Departure::Transfer => {
            return cluster.ask_by_command(leader, &["member", "transfer-leader"]).await.map(|_| None);
        }
        Departure::Drain => {
            let name = cluster.members[leader].name.clone();
            return cluster.ask_by_command(leader, &["member", "drain", &name]).await.map(|_| None);
        }
        Departure::LeaderStop => leader,
        Departure::FollowerStop => (leader + 1) % cluster.members.len(),
    };
    let begun = Instant::now();
    cluster.signal(stopped, "-TERM").await?;
    cluster.exit(stopped, TIMEOUT).await?;
    Ok(Some(begun.elapsed()))
}

/// Restores the cluster: starts a stopped member, undrains a drained one.
async fn recover(way: Departure, cluster: &mut ProcessCluster, leader: usize) -> Result<()> {
    match way {
        Departure::Nothing | Departure::Transfer => Ok(()),
        Departure::Drain => {
            let name = cluster.members[leader].name.clone();
            cluster.ask_by_command(leader, &["member", "undrain", &name]).await.map(drop)
        }
        Departure::LeaderStop | Departure::FollowerStop => cluster.start_all().await,
    }
}

/// Creates users without a pause, at its own member as long as that takes connections.
async fn write(writer: usize, home: usize, mut apis: Vec<ApiClient>, log: Log, stopped: watch::Receiver<bool>) {
    let mut at = home;
    for number in 0_u64.. {
        if *stopped.borrow() {
            return;
        }
        while apis[at].dial(Duration::from_secs(2)).await.is_err() {
            at = (at + 1) % apis.len();
        }
        let body = json!({ "name": format!("w{writer}-{number}") });
        let written = apis[at].post("/api/v1/user", &body, Duration::from_secs(15)).await;
        let error = match written {
            Ok(_) => None,
            // The member closed the connection before the request was on its way: nothing was asked.
            Err(error) if is_unsent(&error) => continue,
            Err(error) => Some(format!("{error:#}")),
        };
        log.lock().expect("no panic while locked").writes.push(Write { writer, at: Instant::now(), error });
        // Returns to its own member as soon as that accepts connections.
        if at != home && apis[home].dial(Duration::from_millis(200)).await.is_ok() {
            at = home;
        }
    }
}

fn is_unsent(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<hyper::Error>())
        .any(|error| error.is_canceled() || error.is_closed())
}

/// Holds a map stream, and records the gaps between two of them.
async fn poll(client: GoClient, identity: Identity, log: Log) {
    let ended = std::sync::Mutex::new(None);
    let hold = || async {
        let connection = client.connection().await?;
        let mut stream = connection.stream(&identity, true).await?;
        stream.next().await?;
        client.received_map();
        let gap = ended.lock().expect("no panic while locked").map(|ended| Gap { ended, again: Instant::now() });
        log.lock().expect("no panic while locked").gaps.extend(gap);
        while stream.next().await.is_ok() {}
        *ended.lock().expect("no panic while locked") = Some(Instant::now());
        Ok(())
    };
    client.keep_polling(hold, |error| log.lock().expect("no panic while locked").failures.add(&error)).await
}
