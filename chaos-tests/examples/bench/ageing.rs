//! A year of CI jobs and DNS edits on real members, whose clocks libfaketime moves forward.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::{Engine, prelude::BASE64_STANDARD};
use chaos_tests::{
    client::{Connection, Identity},
    harness::api::ApiClient,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    },
};
use futures::{StreamExt, TryStreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use tokio::{process::Command, time::sleep};

use crate::{
    table::{ResultTable, size, tail},
    usage::ServerProcesses,
};

/// What happens in the year.
#[derive(clap::Args)]
pub struct Arguments {
    #[arg(long, default_value_t = 3)]
    members: usize,
    /// Each takes an OAuth token, creates a one-use key, registers an ephemeral node, gets its map and logs out.
    #[arg(long, default_value_t = 100_000)]
    jobs: usize,
    /// Each replaces one of 500 extra records.
    #[arg(long, default_value_t = 10_000)]
    dns_edits: usize,
    /// The work is divided into this many parts, and the clocks move after each.
    #[arg(long, default_value_t = 25)]
    steps: usize,
}

const YEAR_SECS: usize = 365 * 86_400;
const RECORDS: usize = 500;
const JOBS_AT_ONCE: usize = 16;
const KEYS: &str = "/api/v2/tailnet/-/keys";
/// libfaketime reads its file once a second, and the members then compare their clocks.
const CLOCKS_SETTLE: Duration = Duration::from_secs(5);

pub async fn run(Arguments { members, jobs, dns_edits, steps }: Arguments) -> Result<ResultTable> {
    let mut cluster = start(members).await?;
    let policy = json!({ "policy": r#"{"tagOwners": {"tag:ci": []}}"# });
    cluster.ask(0, Method::PUT, "/api/v1/policy", Some(&policy)).await?;
    let client = json!({ "keyType": "client", "scopes": ["auth_keys"], "tags": ["tag:ci"] });
    let client = cluster.ask(0, Method::POST, KEYS, Some(&client)).await?;
    edit_records(&cluster, json!({ "add": Vec::from_iter((0..RECORDS).map(record)) })).await?;
    let first_change = cluster.ask(0, Method::GET, "/api/v1/cluster/audit?object=policy", None).await?["rows"].take();

    let largest = |cluster: &ProcessCluster| cluster.memory().into_values().fold(0.0, f64::max);

    for step in 0..steps {
        let part = |all: usize| all * step / steps..all * (step + 1) / steps;
        let running = stream::iter(part(jobs)).map(|number| job(&cluster, number % members, number, &client["key"]));
        running.buffer_unordered(JOBS_AT_ONCE).try_collect::<()>().await?;
        for number in part(dns_edits) {
            edit_records(&cluster, json!({ "add": [record(RECORDS + number)], "remove": [record(number)] })).await?;
        }

        eprintln!("{} jobs, {} DNS edits: {:.0} MB", part(jobs).end, part(dns_edits).end, largest(&cluster));
        set_clocks_ahead(&cluster, part(YEAR_SECS).end)?;
        sleep(CLOCKS_SETTLE).await;
        cluster.leader().await?;
    }

    cluster.ask(0, Method::POST, "/api/v1/user", Some(&json!({ "name": "last" }))).await?;
    let get = async |path: &str| cluster.ask(0, Method::GET, &format!("/api/v1/{path}"), None).await;
    let kept = get("cluster/audit?object=policy").await?["rows"].take();
    ensure!(kept == first_change && kept[0].is_object(), "the first change is no longer in the audit log");
    let backup = BASE64_STANDARD.decode(get("cluster/backup").await?["data"].as_str().context("no backup")?)?;

    let mut table = ResultTable::default();
    table.begin_run(format!("{members} members"));
    let keys = get("preauthkey").await?;
    table.record(
        "Pre-auth keys that remain",
        keys["preAuthKeys"].as_array().context("no list")?.len() as f64,
        size(10.0),
    );
    let processes = ServerProcesses((0..members).filter_map(|member| cluster.pid(member)).collect());
    table.record("Peak of any member, including test restores (MB)", processes.largest_peak_kb()? / 1024.0, tail(10.0));
    table.record("Largest member at the end (MB)", largest(&cluster), size(20.0));
    table.record("Full backup (MB)", backup.len() as f64 / 1e6, size(0.1));
    Ok(table)
}

async fn start(members: usize) -> Result<ProcessCluster> {
    let library = Command::new("faketime").args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"]).output().await;
    let library = String::from_utf8(library.context("cannot run faketime; install that package")?.stdout)?;
    let plan = ClusterPlan { members, backups: true, ..ClusterPlan::three() };
    let mut cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await?;
    cluster.api_key = cluster.ask_by_command(0, &["apikeys", "create", "--expiration", "800d"]).await?.trim().into();
    let file = set_clocks_ahead(&cluster, 0)?;
    let variables = [
        ("LD_PRELOAD", library.trim()),
        ("FAKETIME_TIMESTAMP_FILE", &file),
        ("FAKETIME_CACHE_DURATION", "1"),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
    ];
    for member in 0..members {
        cluster.kill(member).await?;
        cluster.start_with(member, &variables)?;
    }
    cluster.whole().await?;
    Ok(cluster)
}

/// Returns the file that libfaketime reads.
fn set_clocks_ahead(cluster: &ProcessCluster, secs: usize) -> Result<String> {
    let file = cluster.root().join("clock-offset");
    cluster.world.disk.write(&file, format!("+{secs}\n").as_bytes())?;
    Ok(file.display().to_string())
}

async fn job(cluster: &ProcessCluster, member: usize, number: usize, secret: &Value) -> Result<()> {
    let (world, address) = (&cluster.world, cluster.members[member].address());
    let request = json!({ "client_secret": secret });
    let token = ApiClient::new(world, &address, "").post("/api/v2/oauth/token", &request, TIMEOUT).await?;
    let mut api = ApiClient::new(world, &address, token["access_token"].as_str().context("no access token")?);
    let create = json!({ "ephemeral": true, "preauthorized": true, "tags": ["tag:ci"] });
    let key = api.post(KEYS, &json!({ "capabilities": { "devices": { "create": create } } }), TIMEOUT).await?;
    let identity = Identity::new(&world.entropy, &format!("job-{number}"));
    let node = Connection::open_registered(world, &address, &identity, key["key"].as_str().context("no key")?).await?;
    node.stream(&identity, true).await?.next().await?;
    node.log_out(&identity).await
}

fn record(number: usize) -> Value {
    json!({ "name": format!("host{number}.example.com"), "value": "10.0.0.1" })
}

async fn edit_records(cluster: &ProcessCluster, change: Value) -> Result<()> {
    cluster.ask(0, Method::PATCH, "/api/v1/cluster/dns/records", Some(&change)).await.map(drop)
}
