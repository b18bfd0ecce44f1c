//! How often placement moves idle clients that follow their dial plans, and what they receive meanwhile.

use std::time::Duration;

use anyhow::{Context, Result};
use chaos_tests::{
    client::{Connection, Identity},
    lab_cluster::{LabCluster, read_text},
};
use clap::Args;
use futures::future::try_join_all;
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
    member: usize,
    moves: usize,
    frames: usize,
}

pub async fn run(arguments: Arguments) -> Result<()> {
    let (lab, world) = (LabCluster::up(MEMBERS).await?, world::real::world());
    let mut addresses = Vec::new();
    for member in 0..MEMBERS {
        addresses.push(enable_dial_plan(&lab, &world, member).await?);
    }
    lab.run(&["lab", "down", "--dir", &lab.dir()]).await?;
    lab.run(&["lab", "up", "--dir", &lab.dir()]).await?;
    let socket = format!("--socket={}/hs1/hsraft.sock", lab.dir());
    let key = lab.run(&["preauthkeys", "create", "--user=alice", "--reusable", &socket]).await?;
    let mut clients = Vec::new();
    for number in 0..arguments.clients {
        let (identity, home) = (Identity::new(&world.entropy, &format!("client-{number}")), number % MEMBERS);
        let connection = Connection::open_registered(&world, &addresses[home], &identity, key.trim()).await?;
        connection.update(&identity, &[], 901 + home as u32).await?;
        // The last member begins empty, as after its restart.
        clients.push(Client { identity, home, member: number % (MEMBERS - 1), moves: 0, frames: 0 });
    }
    report("at first", &clients);
    let quiet = Instant::now() + CONNECT_EVERY * arguments.clients as u32 + Duration::from_secs(15);
    let (end, world, addresses) = (quiet + Duration::from_secs(60 * arguments.minutes), &world, &addresses);
    try_join_all((0..).zip(&mut clients).map(|(number, client)| async move {
        sleep(CONNECT_EVERY * number).await;
        timeout_at(end, client.follow(world, addresses, quiet)).await.unwrap_or(Ok(()))
    }))
    .await?;
    report(&format!("after {} minutes", arguments.minutes), &clients);
    Ok(())
}

/// Members of a lab differ by their ports, so each gets an address in the plan that only stands for it. Returns the real one.
async fn enable_dial_plan(lab: &LabCluster, world: &World, member: usize) -> Result<String> {
    let path = std::path::PathBuf::from(format!("{}/hs{}/config.yaml", lab.dir(), member + 1));
    let text = read_text(&path) + &format!("  dial_plan: true\n  client_addresses: [{}]\n", planned_address(member));
    world.disk.write(&path, text.as_bytes())?;
    Ok(text.lines().find_map(|line| line.strip_prefix("listen_addr: ")).context("no listen_addr")?.to_owned())
}

fn planned_address(member: usize) -> String {
    format!("192.0.2.{}", member + 1)
}

impl Client {
    async fn follow(&mut self, world: &World, addresses: &[String], quiet: Instant) -> Result<()> {
        loop {
            let connection = Connection::open(world, &addresses[self.member], &self.identity).await?.of_go_client();
            let (mut stream, mut plan) = (connection.stream(&self.identity, true).await?, Value::Null);
            while let Ok(frame) = stream.next().await {
                self.frames += usize::from(Instant::now() >= quiet);
                plan = serde_json::from_slice::<MapFrame>(&frame)?.control_dial_plan.unwrap_or(plan);
            }
            self.member =
                (0..MEMBERS).find(|it| plan["Candidates"][0]["IP"] == planned_address(*it)).context("no dial plan")?;
            self.moves += 1;
        }
    }
}

fn report(when: &str, clients: &[Client]) {
    let count = |is: &dyn Fn(&Client) -> bool| clients.iter().filter(|it| is(it)).count();
    println!(
        "{when}: streams by member {:?}, beside their home relay {}; moved once {}, more often {}; most frames to one client {}",
        Vec::from_iter((0..MEMBERS).map(|member| count(&|it| it.member == member))),
        count(&|it| it.member == it.home),
        count(&|it| it.moves == 1),
        count(&|it| it.moves > 1),
        clients.iter().map(|it| it.frames).max().unwrap_or_default(),
    );
}
