//! R4, R5, R6: what clients notice when a member goes away.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result, ensure};
use resilience::limits;
use tokio::time::Instant;

use super::GoalRequest;
use crate::torture::{
    cluster_network::ClusterNetwork,
    emulated_clients::{ClientEvent, EmulatedClients},
    process_cluster::{ProcessCluster, TIMEOUT},
    report::Measurement,
};

/// Each client of each process that ends is a repetition.
const ROUNDS: usize = 25;

pub async fn move_after_kill(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let figure = Measurement::new("R4", "process killed: its clients have a map elsewhere", limits::R4);
    move_after("-KILL", figure, options).await
}

pub async fn move_after_stop(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let figure = Measurement::new("R6", "planned restart: its clients have a map elsewhere", limits::R6_CLIENTS);
    move_after("-TERM", figure, options).await
}

/// The member with the most clients gets the signal.
async fn move_after(signal: &str, mut figure: Measurement, options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let mut clients = EmulatedClients::invite(&cluster, options.clients).await?;
    let rounds = options.repeats.min(ROUNDS);
    for round in 0..rounds {
        clients.catch_up();
        let busiest =
            (0..cluster.plan.members).max_by_key(|member| clients.at(&cluster.members[*member].address()).len());
        let victim = busiest.context("there are members")?;
        let address = cluster.members[victim].address();
        let (whom, since) = (clients.at(&address), Instant::now());
        cluster.signal(victim, signal).await?;
        match clients.moved(&whom, &address, since, Duration::from_secs(60)).await {
            Ok(times) => times.into_iter().for_each(|time| figure.took(time)),
            Err(missing) => {
                figure.fail(format!("round {round}: {missing} of {} clients have no map after 60 s", whom.len()))
            }
        }
        let status = cluster.exit(victim, TIMEOUT).await?;
        ensure!(status.success() || signal == "-KILL", "round {round}: the member ended with {status}");
        cluster.start_all().await?;
    }
    figure.note("rounds", rounds);
    figure.note("emulated_clients", options.clients);
    Ok(vec![figure.judged(options.repeats)])
}

/// A follower stops responding. Each client of the other members is a repetition.
pub async fn lose_silent_relay(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut figure = Measurement::new("R5", "member silent: its relay leaves the others' DERP maps", limits::R5_RELAY);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let mut clients = EmulatedClients::invite(&cluster, options.clients).await?;
    let victim = (cluster.leader().await? + 1) % 3;
    let members = cluster.members().await.context("a member answers")?;
    let row = members.iter().find(|row| row["name"] == cluster.members[victim].name).context("it is listed")?;
    let region = row["regionId"].as_u64().context("it has a region")? as u32;
    clients.catch_up();
    let own = clients.at(&cluster.members[victim].address());
    let mut waiting = BTreeSet::from_iter((0..options.clients).filter(|client_index| !own.contains(client_index)));
    let since = Instant::now();
    cluster.signal(victim, "-STOP").await?;
    while !waiting.is_empty() {
        let event = clients.hear(since + TIMEOUT).await;
        let event = event.with_context(|| format!("{} clients still have the relay", waiting.len()))?;
        if let ClientEvent::Regions { client_index, regions, at } = event
            && !regions.contains(&region)
            && waiting.remove(&client_index)
        {
            figure.took(at - since);
        }
    }
    Ok(vec![figure.judged(options.repeats)])
}
