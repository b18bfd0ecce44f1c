//! Emulated clients and CI jobs for a cluster that already runs. The soak test and the upgrade scenarios start this.

use std::{cell::Cell, path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use chaos_tests::client::tls::ClientTls;
use futures::{StreamExt, TryStreamExt, future::join_all, stream};
use netmap::client_map::ClientMap;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::{Value, json};
use tokio::time::{interval, sleep, timeout};

use crate::nodes::{AuthKey, Fleet, Node, keep_roaming};

const REGISTRATIONS_AT_ONCE: usize = 16;
const JOB_EVERY: Duration = Duration::from_secs(5);
const JOB_TAKES: Duration = Duration::from_secs(30);
/// One node in so many checks every frame against its map.
const CHECKING: usize = 20;

#[derive(clap::Args)]
pub struct Arguments {
    /// The host of the login URL.
    #[arg(long)]
    name: String,
    /// The members' IP addresses.
    #[arg(long, value_delimiter = ',', required = true)]
    members: Vec<String>,
    /// The certificate of their CA.
    #[arg(long)]
    authority: PathBuf,
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    nodes: u32,
    /// A reusable pre-auth key for the nodes.
    #[arg(long)]
    key: String,
    /// A reusable, ephemeral one for the jobs.
    #[arg(long)]
    job_key: String,
}

#[derive(Default)]
struct Counts {
    connected: Cell<usize>,
    maps: Cell<usize>,
    invalid_frames: Cell<usize>,
}

/// Prints a line of JSON every second, until it is killed.
pub async fn run(arguments: Arguments) -> Result<()> {
    let tls = ClientTls::trusting(CertificateDer::from_pem_file(&arguments.authority)?, Some(arguments.name))?;
    let fleet = Fleet::new(arguments.members.iter().map(|ip| format!("{ip}:443")).collect(), tls).await?;
    let [key, job_key] = [arguments.key, arguments.job_key].map(|text| AuthKey { text, is_tagged: true });
    let registrations = stream::iter(0..arguments.nodes as usize).map(|number| join(&fleet, number, &key));
    let nodes: Vec<_> = registrations.buffered(REGISTRATIONS_AT_ONCE).try_collect().await?;
    let (counts, of_jobs) = (&Counts::default(), &Counts::default());
    let numbers = stream::iter(nodes.len()..).then(async |number| {
        sleep(JOB_EVERY).await;
        number
    });
    let jobs = numbers.for_each_concurrent(None, async |number| {
        if let Err(error) = job(&fleet, number, &job_key, of_jobs).await {
            fleet.failures().add(&anyhow::anyhow!("job: {error}"));
        }
    });
    let print = async {
        let mut next = interval(Duration::from_secs(1));
        loop {
            next.tick().await;
            let line = json!({
                "connected": counts.connected, "maps": counts.maps, "job_maps": of_jobs.maps,
                "invalid_frames": counts.invalid_frames.get() + of_jobs.invalid_frames.get(),
                "failures": fleet.failures().to_string(),
            });
            println!("{line}");
        }
    };
    let polls = join_all(nodes.iter().map(|node| node.keep_polling(|| poll(node, counts))));
    tokio::join!(polls, keep_roaming(nodes.clone()), jobs, print).3
}

async fn join(fleet: &Arc<Fleet>, number: usize, key: &AuthKey) -> Result<Arc<Node>> {
    let node = fleet.register(number, key).await?;
    node.report().await.map(|()| node)
}

/// Every second job is cancelled, and leaves its node to expire.
async fn job(fleet: &Arc<Fleet>, number: usize, key: &AuthKey, counts: &Counts) -> Result<()> {
    let node = join(fleet, number, key).await?;
    let _ = timeout(JOB_TAKES, node.keep_polling(|| poll(&node, counts))).await;
    if number.is_multiple_of(2) {
        node.client.connection().await?.log_out(&node.identity()).await?;
    }
    Ok(())
}

async fn poll(node: &Node, counts: &Counts) -> Result<()> {
    let connection = node.client.connection().await?;
    let mut stream = connection.stream(&node.identity(), true).await?;
    let (mut map, mut has_map) = (node.number.is_multiple_of(CHECKING).then(ClientMap::default), false);
    let read = async {
        loop {
            let frame = String::from_utf8(stream.next().await?)?;
            if !has_map && frame.as_bytes() != tailcfg::KEEP_ALIVE {
                has_map = true;
                node.client.received_map();
                counts.connected.update(|count| count + 1);
                counts.maps.update(|count| count + 1);
            }
            if let Some(Err(violation)) = map.as_mut().map(|map| map.apply(frame.as_bytes())) {
                eprintln!("invalid frame: {violation}");
                counts.invalid_frames.update(|count| count + 1);
            }
            follow_dial_plan(node, &frame).await?;
        }
    };
    let ended = read.await;
    counts.connected.update(|count| count - usize::from(has_map));
    ended
}

async fn follow_dial_plan(node: &Node, frame: &str) -> Result<()> {
    let Some((_, rest)) = frame.split_once(r#""ControlDialPlan":"#) else { return Ok(()) };
    let plan: Value = serde_json::Deserializer::from_str(rest).into_iter().next().context("a field has a value")??;
    let planned = plan["Candidates"].as_array().into_iter().flatten().filter_map(|it| it["IP"].as_str());
    // A client falls back to DNS.
    node.client.set_dial_plan(planned.map(|ip| format!("{ip}:443")).chain(node.fleet.members.clone()).collect()).await;
    Ok(())
}
