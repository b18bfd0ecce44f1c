//! R13, R14: what clients do at a member without a quorum.

use std::time::Duration;

use anyhow::Result;
use resilience::limits;
use tokio::time::Instant;

use super::GoalRequest;
use crate::torture::{
    cluster_network::{self, ClusterNetwork},
    emulated_clients::{ClientEvent, EmulatedClients},
    process_cluster::ProcessCluster,
    report::Measurement,
};

/// The clients of the other members have moved by then, and those of the first round have come back.
const SETTLED: Duration = Duration::from_secs(30);
/// Several of the longest pauses between two rounds.
const WATCHED: Duration = Duration::from_secs(240);
/// Full maps a second, on average, that still are no storm.
const RECONNECTS_PER_SECOND_MAX: f64 = 1.0;

/// The leader, and then a follower, is cut from the other members; its clients have a map elsewhere.
pub async fn isolated_member(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    const WHAT: &str = "member cut off: its devices have a map elsewhere";
    if let Some(why) = cluster_network::why_no_bridge().await {
        return Ok(vec![Measurement::skipped("R13", WHAT, why)]);
    }
    let mut figure = Measurement::new("R13", WHAT, limits::R13);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::bridge()).await?;
    let mut clients = EmulatedClients::invite(&cluster, options.clients).await?;
    let first = cluster.leader().await?;
    for round in 0..2 {
        let leader = cluster.leader().await?;
        let victim = if round == 0 { leader } else { (0..3).find(|one| ![first, leader].contains(one)).unwrap_or(0) };
        clients.catch_up();
        let address = cluster.members[victim].address();
        let (whom, since) = (clients.at(&address), Instant::now());
        set_isolated(&cluster, victim, true).await?;
        match clients.moved(&whom, &address, since, Duration::from_secs(120)).await {
            Ok(times) => times.into_iter().for_each(|time| figure.took(time)),
            Err(missing) => figure.fail(format!("{missing} of {} devices have not moved after 120 s", whom.len())),
        }
        set_isolated(&cluster, victim, false).await?;
        cluster.whole().await?;
    }
    figure.note("events", 2);
    figure.note("devices", options.clients);
    Ok(vec![figure.judged(options.repeats)])
}

async fn set_isolated(cluster: &ProcessCluster, member: usize, is_cut: bool) -> Result<()> {
    for other in (0..cluster.plan.members).filter(|other| *other != member) {
        cluster_network::cut(&cluster.members[member].place, &cluster.members[other].place, is_cut).await?;
        cluster_network::cut(&cluster.members[other].place, &cluster.members[member].place, is_cut).await?;
    }
    Ok(())
}

/// Two of three members are killed. The survivor sends clients away, and they come back.
pub async fn lost_quorum(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut figure = Measurement::new("R14", "quorum lost: a device that was sent away has its map again", limits::R14);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let mut clients = EmulatedClients::invite(&cluster, options.clients).await?;
    let survivor = cluster.members[0].address();
    let since = Instant::now();
    cluster.kill(1).await?;
    cluster.kill(2).await?;
    let mut is_here: Vec<bool> = clients.homes.iter().map(|home| home.as_ref() == Some(&survivor)).collect();
    let mut left_at = vec![None; options.clients];
    let (mut early, mut late) = (0_u32, 0_u32);
    while let Some(event) = clients.hear(since + SETTLED + WATCHED).await {
        match event {
            ClientEvent::Broken { client_index, at } if is_here[client_index] => {
                left_at[client_index].get_or_insert(at);
            }
            ClientEvent::Polled { client_index, at, .. } => {
                is_here[client_index] = true;
                if let Some(left) = left_at[client_index].take() {
                    figure.took(at - left);
                    *(if left < since + SETTLED { &mut early } else { &mut late }) += 1;
                }
            }
            _ => {}
        }
    }
    let rate = f64::from(late) / WATCHED.as_secs_f64();
    if rate > RECONNECTS_PER_SECOND_MAX {
        figure.fail(format!("{rate:.2} devices a second are sent away and come back"));
    }
    let stayed_away = left_at.iter().flatten().filter(|left| left.elapsed() > SETTLED).count();
    let lost = stayed_away + is_here.iter().filter(|is_here| !**is_here).count();
    if lost > 0 {
        figure.fail(format!("{lost} devices have no map from the survivor"));
    }
    figure.note("devices", options.clients);
    figure.note("sent_away_in_the_first_30_s", early);
    figure.note("then_per_second", format!("{rate:.2}"));
    Ok(vec![figure.judged(options.repeats)])
}
