//! R8, R12: recovery from a damaged database, a wrong policy and a mass deletion.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use http::Method;
use resilience::{Limits, OperationKind, Through, limits};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::GoalRequest;
use crate::torture::{
    SplitMix64,
    canaries::TestClients,
    cluster_network::ClusterNetwork,
    corruption::{self, Damage},
    process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT, copy_folder},
    report::Measurement,
};

/// A member that cannot trust its folder ends with this.
const QUARANTINE: i32 = 40;
/// Longer than the period of backups.
const A_BACKUP: Duration = Duration::from_secs(14);
/// Some dozens of writes.
const LOG_GROWS: Duration = Duration::from_millis(500);

/// One follower's folder is damaged: it must end at once, the others go on, and it is replaced.
pub async fn damaged_database(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut noticed =
        Measurement::new("R8", "database damaged: from the start to the quarantine", limits::R8_QUARANTINE);
    // The objective does not cover it: the member first loads its state, and then asks the others.
    let mut old_copy = Measurement::new("R8b", "old copy: from the start to the quarantine", Limits::default());
    let mut others =
        Measurement::new("R8c", "database damaged: longest time without a write elsewhere", Limits::max("R8", 1_000));
    let mut rng = SplitMix64(options.seed);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let canaries = TestClients::start(&cluster, "r8");
    let mut later = 0;
    for round in 0..options.repeats {
        let how = Damage::ALL[round % Damage::ALL.len()];
        let leader = cluster.leader().await?;
        let victim = (leader + 1 + rng.below(2)) % 3;
        cluster.kill(victim).await?;
        let (data, before) = (cluster.members[victim].data(), cluster.root().join("before"));
        copy_folder(&data, &before).await?;
        // Another start and some more traffic: what was in memory is in table files, and the copy is old.
        cluster.start(victim)?;
        cluster.whole().await?;
        // Its newest log must hold more than what a start writes: were only rows lost that are applied again from
        // entries that are still there, nothing of what it promised would be, and it would be right to go on.
        sleep(LOG_GROWS).await;
        let since = canaries.log.now();
        cluster.kill(victim).await?;
        corruption::damage(&cluster.world, &data, &before, how, &mut rng).await.with_context(|| format!("{how:?}"))?;
        std::fs::remove_dir_all(&before)?;

        let started = Instant::now();
        cluster.start(victim)?;
        match cluster.exit(victim, Duration::from_secs(5)).await {
            Ok(status) if status.code() == Some(QUARANTINE) && how == Damage::RolledBack => {
                old_copy.took(started.elapsed())
            }
            Ok(status) if status.code() == Some(QUARANTINE) => noticed.took(started.elapsed()),
            Ok(status) => noticed.fail(format!("{how:?}: ended with {status}\n{}", cluster.log_end(victim))),
            // Bytes that a start does not read (an index, a filter, rows overwritten since) are found by the scrub.
            Err(_) if how == Damage::FlippedTable => {
                cluster.kill(victim).await?;
                noticed.took(verify_stopped_member(&cluster, victim).await.with_context(|| cluster.log_end(victim))?);
                later += 1;
            }
            Err(_) => noticed.fail(format!("{how:?} was not noticed\n{}", cluster.log_end(victim))),
        }
        if cluster.members[victim].process.is_some() && cluster.ended(victim)?.is_none() {
            cluster.kill(victim).await?;
        }
        canaries.wait_until_written().await?;
        others.took(canaries.longest_gap(since, Through::Any));
        cluster.forget(victim)?;
        replace(&mut cluster, victim).await?;
    }
    noticed.note("found_by_verify_and_not_by_the_start", later);
    cluster.whole().await?;
    let log = canaries.finish(&cluster, &mut others).await?;
    others.note("acknowledged", log.count(OperationKind::Write));
    let copies = options.repeats / Damage::ALL.len();
    Ok(vec![noticed.judged(options.repeats - copies), old_copy.judged(copies), others.judged(options.repeats)])
}

/// Reads the folder of a member that does not run; it must be found damaged. What that took.
async fn verify_stopped_member(cluster: &ProcessCluster, member: usize) -> Result<Duration> {
    let since = Instant::now();
    let data = cluster.members[member].data().display().to_string();
    let (status, _, output) =
        cluster.run_command_with(member, &["cluster", "verify", "--deep", "--data-dir", &data], &[]).await?;
    ensure!(
        status.code() == Some(QUARANTINE),
        "bytes of a table were changed, and verify ended with {status}: {output}"
    );
    Ok(since.elapsed())
}

/// `join --replace` until the new one votes. One that answered a moment ago is not replaced yet; an operator asks again.
async fn replace(cluster: &mut ProcessCluster, member: usize) -> Result<()> {
    let since = Instant::now();
    let name = cluster.members[member].name.clone();
    let by = cluster.running().into_iter().next().context("a member runs")?;
    let (token, address) = cluster.token(by, "voter", &name).await?;
    loop {
        cluster.join(member, &address, &token, &["--replace", &name], &[])?;
        loop {
            let votes =
                |row: &Value| row["name"] == json!(name) && row["role"] == "voter" && row["state"] == "follower";
            if cluster.members().await.is_some_and(|list| list.iter().any(votes))
                && cluster.status(member).await.is_some()
            {
                return Ok(());
            }
            if cluster.ended(member)?.is_some() {
                break;
            }
            ensure!(since.elapsed() < TIMEOUT * 2, "{name} does not vote:\n{}", cluster.logs());
            sleep(Duration::from_millis(20)).await;
        }
        ensure!(since.elapsed() < TIMEOUT, "{name} cannot be replaced:\n{}", cluster.log_end(member));
        sleep(Duration::from_millis(200)).await;
    }
}

pub async fn undo_mistakes(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    Ok(vec![policy_rollback(options).await?, restore_to_a_moment(options).await?])
}

async fn restore_to_a_moment(options: GoalRequest<'_>) -> Result<Measurement> {
    let mut figure = Measurement::new("R12b", "mass deletion: restore --at, start, and the first write", limits::R12);
    let cluster =
        ProcessCluster::up(ClusterPlan { backups: true, ..options.plan(3) }, ClusterNetwork::Loopback).await?;
    let canaries = TestClients::start(&cluster, "r12");
    sleep(A_BACKUP).await;
    let moment = state_machine::Timestamp(cluster.world.clock.now_ms()).to_string();
    sleep(A_BACKUP).await;
    canaries.stop().await;
    let [backups, key] = [cluster.backups(), cluster.members[0].data().join("sealing.key")];
    for _ in 0..options.repeats {
        let since = Instant::now();
        let mut lone = ProcessCluster::prepared(options.plan(1), ClusterNetwork::Loopback).await?;
        let [backups, key, data] = [&backups, &key, &lone.members[0].data()].map(|path| path.display().to_string());
        let restore = ["backup", "restore", &backups, "--data-dir", &data, "--name", "hs1", "--at", &moment];
        lone.word(0, &[&restore[..], &["--sealing-key-file", &key, "--rehearsal"]].concat()).await?;
        lone.start(0)?;
        lone.known().await?;
        lone.ask(0, Method::POST, "/api/v1/user", Some(&json!({ "name": "after-the-restore" }))).await?;
        figure.took(since.elapsed());
        lone.kill(0).await?;
    }
    Ok(figure.judged(options.repeats))
}

async fn policy_rollback(options: GoalRequest<'_>) -> Result<Measurement> {
    let mut figure = Measurement::new("R12", "bad policy: policy rollback", limits::R12);
    let cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::Loopback).await?;
    let good = json!({ "acls": [{ "action": "accept", "src": ["*"], "dst": ["*:*"] }] }).to_string();
    let bad = json!({ "acls": [] }).to_string();
    let mut api = cluster.api(0);
    let put = |text: &str| json!({ "policy": text });
    for round in 0..options.repeats {
        // Through one member set, through another taken back.
        api.call(Method::PUT, "/api/v1/policy", Some(&put(&good)), TIMEOUT).await?;
        api.call(Method::PUT, "/api/v1/policy", Some(&put(&bad)), TIMEOUT).await?;
        let since = Instant::now();
        cluster.api(1 + round % 2).post("/api/v1/cluster/policy/rollback", &json!({}), TIMEOUT).await?;
        figure.took(since.elapsed());
        let now = api.get("/api/v1/policy?consistency=linearizable", TIMEOUT).await?;
        ensure!(now["policy"] == good.as_str(), "the policy in force is {now}");
    }
    Ok(figure.judged(options.repeats))
}
