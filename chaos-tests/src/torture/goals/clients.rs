//! R3, R4, R5: how long devices take to move when a member fails.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, Result};
use resilience::limits;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::GoalRequest;
use crate::{
    client::{Identity, dial::DnsName, go::GoClient},
    torture::{
        cluster_network::{self, ClusterNetwork},
        emulated_clients::{ClientEvent, EmulatedClients},
        process_cluster::ProcessCluster,
        report::Measurement,
    },
};

/// The cluster has settled after so long.
const CALM: Duration = Duration::from_secs(2);
/// Each device of each killed process is a repetition.
const KILLS: usize = 25;
/// Between two keep-alives of a stream, about.
const KEEP_ALIVE: Duration = Duration::from_secs(55);

/// New devices register while one of three addresses is a host that vanished.
pub async fn register_with_dead_address(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    const WHAT: &str = "a device registers while one address is dead";
    if let Some(why) = cluster_network::why_no_bridge().await {
        return Ok(vec![Measurement::skipped("R3", WHAT, why)]);
    }
    let mut figure = Measurement::new("R3", WHAT, limits::R3);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::bridge()).await?;
    let addresses: Vec<String> = cluster.members.iter().map(|process| process.address()).collect();
    let leader = cluster.leader().await?;
    // Half of the times the dead one led.
    for (half, dead) in [(0, (leader + 1) % 3), (1, leader)] {
        cluster_network::set_link_down(&cluster.members[dead].place, true).await?;
        sleep(CALM).await;
        for number in 0..options.repeats.div_ceil(2) {
            let identity = Identity::new(&cluster.world.entropy, &format!("late-{half}-{number}"));
            let begun = Instant::now();
            let client = GoClient::new(cluster.world.clone(), identity.clone(), DnsName::new(addresses.clone()));
            let connection = client.connection().await?;
            connection.register_with(&identity, &cluster.auth_key).await?;
            let connection = client.connection().await?;
            let mut stream = connection.stream(&identity, true).await?;
            stream.next().await.context("a first map")?;
            figure.took(begun.elapsed());
        }
        cluster_network::set_link_down(&cluster.members[dead].place, false).await?;
        cluster.whole().await?;
    }
    figure.note("until", "first map");
    Ok(vec![figure.judged(options.repeats)])
}

/// A process dies; the devices whose streams it held have a map from another member.
pub async fn reconnect_after_kill(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut figure = Measurement::new("R4", "process killed: its devices have a map elsewhere", limits::R4);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let mut clients = EmulatedClients::invite(&cluster, options.clients).await?;
    let kills = options.repeats.min(KILLS);
    for round in 0..kills {
        clients.catch_up();
        // The member with the most devices.
        let busiest =
            (0..cluster.plan.members).max_by_key(|member| clients.at(&cluster.members[*member].address()).len());
        let victim = busiest.context("there are members")?;
        let address = cluster.members[victim].address();
        let whom = clients.at(&address);
        let since = Instant::now();
        cluster.kill(victim).await?;
        match clients.moved(&whom, &address, since, Duration::from_secs(60)).await {
            Ok(times) => times.into_iter().for_each(|time| figure.took(time)),
            Err(missing) => {
                figure.fail(format!("round {round}: {missing} of {} devices have no map after 60 s", whom.len()))
            }
        }
        cluster.start_all().await?;
    }
    figure.note("kills", kills);
    figure.note("emulated", true);
    figure.note("devices", options.clients);
    Ok(vec![figure.judged(options.repeats)])
}

/// A host vanishes; its devices notice by their watchdog. After the same silence the others are told that its relay is
/// down.
pub async fn reconnect_after_vanished_host(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    const WHAT: &str = "host vanished: its devices have a map elsewhere";
    const RELAY: &str = "host vanished: devices elsewhere know a map without its relay";
    if let Some(why) = cluster_network::why_no_bridge().await {
        return Ok(vec![Measurement::skipped("R5", WHAT, &why), Measurement::skipped("R5b", RELAY, why)]);
    }
    let mut figure = Measurement::new("R5", WHAT, limits::R5);
    let mut relay = Measurement::new("R5b", RELAY, limits::R5_RELAY);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::bridge()).await?;
    // Devices that do not see each other: a change of one would be a frame for all, and their watchdogs, which fire
    // 120 s after the last frame, would fire together. So each stream has only its own keep-alives (50 to 59 s), and
    // because the streams were opened all through such a span, the host vanishes at every moment between two of them.
    let apart = json!({ "policy": json!({ "acls": [] }).to_string() });
    cluster.ask(0, http::Method::PUT, "/api/v1/policy", Some(&apart)).await?;
    // Each member holds a third; and the victim's are the repetitions.
    let many = (options.repeats * 4).max(12);
    let mut clients = EmulatedClients::invite_over(&cluster, many, KEEP_ALIVE).await?;
    clients.catch_up();
    let busiest = (0..cluster.plan.members).max_by_key(|member| clients.at(&cluster.members[*member].address()).len());
    let victim = busiest.context("there are members")?;
    let (address, name) = (cluster.members[victim].address(), cluster.members[victim].name.clone());
    let region = region_of(&mut cluster, &name).await?;
    let whom: BTreeSet<usize> = clients.at(&address).into_iter().collect();
    let mut elsewhere: BTreeSet<usize> = (0..many).filter(|client_index| !whom.contains(client_index)).collect();
    let since = Instant::now();
    cluster_network::set_link_down(&cluster.members[victim].place, true).await?;
    let mut away = whom.clone();
    let until = since + Duration::from_secs(200);
    while !away.is_empty() {
        match clients.hear(until).await {
            Some(ClientEvent::Polled { client_index, address: new, at })
                if new != address && away.remove(&client_index) =>
            {
                figure.took(at - since);
            }
            Some(ClientEvent::Regions { client_index, regions, at })
                if !regions.contains(&region) && elsewhere.remove(&client_index) =>
            {
                relay.took(at - since);
            }
            Some(_) => {}
            None => break,
        }
    }
    if !away.is_empty() {
        figure.fail(format!("{} of {} devices have no map after 200 s", away.len(), whom.len()));
    }
    figure.note("devices", whom.len());
    figure.note("events", 1);
    figure.note(
        "emulates",
        "tailscaled on a desktop: keep-alives after 30 s, every 15 s, nine of them, no TCP_USER_TIMEOUT; watchdog 120 s",
    );
    cluster_network::set_link_down(&cluster.members[victim].place, false).await?;
    cluster.whole().await?;
    let waiting = elsewhere.len();
    relay.note("still_waiting", waiting);
    if waiting > 0 {
        relay.fail(format!("{waiting} devices never had a map without the relay"));
    }
    relay.note("events", 1);
    relay.note("then", "the client measures again within 20 to 26 s");
    Ok(vec![figure.judged(options.repeats), relay.judged(options.repeats)])
}

async fn region_of(cluster: &mut ProcessCluster, name: &str) -> Result<u32> {
    let members = cluster.members().await.context("a member answers")?;
    let row = members.iter().find(|row| row["name"] == name).context("the member is listed")?;
    Ok(row["regionId"].as_u64().context("it has a region")? as u32)
}
