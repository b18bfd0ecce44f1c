//! How often placement moves idle clients that follow their dial plans, and what they receive meanwhile.

use std::{cell::Cell, time::Duration};

use anyhow::{Context, Result};
use chaos_tests::{
    client::{Connection, Identity, dial::DnsName, go::GoClient},
    harness::read_text,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use clap::Args;
use futures::future::join_all;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};
use world::World;

const MEMBERS: usize = 3;
const CONNECT_EVERY: Duration = Duration::from_millis(50);

#[derive(Args)]
pub struct Arguments {
    #[arg(long, default_value_t = 1000)]
    clients: usize,
    #[arg(long, default_value_t = 60)]
    minutes: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct MapFrame {
    control_dial_plan: Option<Value>,
}

struct Client {
    identity: Identity,
    home: usize,
    member: Cell<usize>,
    streams: Cell<usize>,
    frames: Cell<usize>,
}

pub async fn run(arguments: Arguments) -> Result<()> {
    let plan = ClusterPlan { members: MEMBERS, ..ClusterPlan::three() };
    let mut cluster = ProcessCluster::prepared(plan, ClusterNetwork::Loopback).await?;
    (0..MEMBERS).try_for_each(|member| enable_dial_plan(&cluster, member))?;
    cluster.go().await?;
    let (world, key) = (cluster.world.clone(), &cluster.auth_key);
    let addresses = Vec::from_iter(cluster.members.iter().map(|member| member.address()));
    let mut clients = Vec::new();
    for number in 0..arguments.clients {
        let (identity, home) = (Identity::new(&world.entropy, &format!("client-{number}")), number % MEMBERS);
        let connection = Connection::open_registered(&world, &addresses[home], &identity, key).await?;
        connection.update(&identity, &[], 901 + home as u32).await?;
        // The last member begins empty, as after its restart.
        clients.push(Client {
            identity,
            home,
            member: (number % (MEMBERS - 1)).into(),
            streams: 0.into(),
            frames: 0.into(),
        });
    }
    report("at first", &clients);
    let quiet = Instant::now() + CONNECT_EVERY * arguments.clients as u32 + Duration::from_secs(15);
    let (end, world, addresses) = (quiet + Duration::from_secs(60 * arguments.minutes), &world, &addresses);
    join_all((0..).zip(&clients).map(|(number, client)| async move {
        sleep(CONNECT_EVERY * number).await;
        timeout_at(end, client.follow(world, addresses, quiet)).await
    }))
    .await;
    report(&format!("after {} minutes", arguments.minutes), &clients);
    Ok(())
}

/// These members differ by their ports, so each gets an address in the plan that only stands for it.
fn enable_dial_plan(cluster: &ProcessCluster, member: usize) -> Result<()> {
    let path = cluster.members[member].folder.join("config.yaml");
    let text = read_text(&path) + &format!("  dial_plan: true\n  client_addresses: [{}]\n", planned_address(member));
    Ok(cluster.world.disk.write(&path, text.as_bytes())?)
}

fn planned_address(member: usize) -> String {
    format!("192.0.2.{}", member + 1)
}

impl Client {
    async fn follow(&self, world: &World, addresses: &[String], quiet: Instant) {
        let name = DnsName::starting_at(addresses.to_vec(), self.member.get());
        let client = GoClient::new(world.clone(), self.identity.clone(), name);
        let poll = || async {
            let connection = client.connection().await?;
            let mut stream = connection.stream(&self.identity, true).await?;
            self.member.set(addresses.iter().position(|it| it == connection.server()).context("it was dialled")?);
            self.streams.update(|streams| streams + 1);
            loop {
                let frame: MapFrame = serde_json::from_slice(&stream.next().await?)?;
                self.frames.update(|frames| frames + usize::from(Instant::now() >= quiet));
                if let Some(plan) = frame.control_dial_plan {
                    let first = (0..MEMBERS).find(|it| plan["Candidates"][0]["IP"] == planned_address(*it));
                    client.set_dial_plan(vec![addresses[first.context("no dial plan")?].clone()]).await;
                }
                client.received_map();
            }
        };
        client.keep_polling(poll, |error| eprintln!("an attempt failed: {error:#}")).await
    }
}

fn report(when: &str, clients: &[Client]) {
    let count = |is: &dyn Fn(&Client) -> bool| clients.iter().filter(|it| is(it)).count();
    println!(
        "{when}: streams by member {:?}, beside their home relay {}; moved once {}, more often {}; most frames to one client {}",
        Vec::from_iter((0..MEMBERS).map(|member| count(&|it| it.member.get() == member))),
        count(&|it| it.member.get() == it.home),
        count(&|it| it.streams.get() == 2),
        count(&|it| it.streams.get() > 2),
        clients.iter().map(|it| it.frames.get()).max().unwrap_or_default(),
    );
}
