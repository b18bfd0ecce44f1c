//! F13: the disk of one member is full, on a small file system of its own.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use resilience::{Limits, Through, limits};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{Instant, sleep},
};

use super::GoalRequest;
use crate::torture::{
    canaries::{TestClients, WRITERS},
    cluster_network::{self, ClusterNetwork},
    process_cluster::{DISK_LOW_MIB, ProcessCluster, TIMEOUT},
    report::Measurement,
};

const SIZE: &str = "size=160m";
/// Free bytes below which a follower stores no entries.
const FLOOR: u64 = (DISK_LOW_MIB << 20) / 8;
/// Repetitions are slow: a member checks its disk now and then.
const OFTEN: usize = 50;
/// How long a member may take to notice.
const NOTICED: Duration = Duration::from_secs(30);

/// The leader's disk fills up, and has free space again.
pub async fn full_disk(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    const ROOM: &str = "disk full: from free space to a write through that member";
    if std::env::var_os(cluster_network::NAMESPACES_VARIABLE).is_none() {
        return Ok(vec![Measurement::skipped("F13", ROOM, "a small file system can only be mounted as root")]);
    }
    let mut room = Measurement::new("F13", ROOM, limits::FULL_DISK);
    let mut noticed =
        Measurement::new("F13c", "disk full: until that member leads no more, or refuses", Limits::default());
    let mut others =
        Measurement::new("F13b", "disk full: longest time without a write elsewhere", Limits::max("F13", 2_000));
    let mut cluster = ProcessCluster::prepared(options.plan(3), ClusterNetwork::Loopback).await?;
    for process in &cluster.members {
        cluster.world.disk.create_dir_all(&process.data())?;
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", SIZE, "tmpfs"]).arg(process.data()).status().await?;
        ensure!(mounted.success(), "no file system for {}", process.name);
    }
    cluster.go().await?;
    let canaries = TestClients::with_load(&cluster, "f13", WRITERS);
    let times = options.repeats.min(OFTEN);
    let (mut below_floor, mut exits) = (0, 0);
    for round in 0..times {
        let leader = cluster.leader().await?;
        let ballast = cluster.members[leader].data().join("ballast");
        let (since, since_us) = (Instant::now(), canaries.log.now());
        let into = format!("of={}", ballast.display());
        let filled = Command::new("dd").args(["if=/dev/zero", "bs=64k", &into]).output().await?;
        ensure!(!filled.status.success(), "round {round}: the disk did not fill up");
        // Until it refuses, or leads no more: then what it is asked for is done by another.
        let (mut refused, mut gave_up) = (None, false);
        while refused.is_none() && !gave_up && since.elapsed() < NOTICED {
            let body = json!({ "name": format!("full-{round}-{}", since.elapsed().as_millis()) });
            refused =
                cluster.api(leader).post("/api/v1/user", &body, TIMEOUT).await.err().map(|error| format!("{error:#}"));
            let status = cluster.status(leader).await;
            let leads =
                |status: &Value| status["leader"] == json!(cluster.members[leader].name) || status["leader"].is_null();
            gave_up = status.is_some_and(|status| !leads(&status));
            sleep(Duration::from_millis(50)).await;
        }
        noticed.took(since.elapsed());
        let left = cluster.world.disk.free_bytes(&cluster.members[leader].data())?;
        canaries.wait_until_written().await?;
        others.took(canaries.longest_gap(since_us, Through::Except(leader)));
        std::fs::remove_file(&ballast)?;
        let free = Instant::now();
        let exited = write_again(&mut cluster, leader, round).await?;
        room.took(free.elapsed());
        exits += usize::from(exited);
        match refused {
            None if gave_up => {}
            Some(_) if exited => {}
            Some(why) if why.contains("HSR-2020") => {}
            // `dd` took the reserve too, or a snapshot did. Such a member stores no entries, and its writes time out.
            Some(why) if why.contains("HSR-2002") && left.is_some_and(|bytes| bytes < FLOOR) => below_floor += 1,
            Some(why) => room.because.push(format!("round {round}: the full member answered {why}")),
            None => room.fail(format!("round {round}: a full disk was not noticed within {NOTICED:?}")),
        }
        cluster.whole().await?;
    }
    // Each needs a lost race with the disk check, which happens in about one round of 50.
    for (count, what) in [(below_floor, "had no reserve"), (exits, "exited")] {
        if count > times.div_ceil(5) {
            room.fail(format!("the member {what} in {count} of {times} rounds"));
        }
    }
    room.note("rounds_without_a_reserve", below_floor);
    room.note("rounds_with_an_exit", exits);
    canaries.finish(&cluster, &mut room).await.context("comparing the members")?;
    Ok(vec![room.judged(times), others.judged(times), noticed.judged(times)])
}

/// Waits until the member takes a write, and returns whether it had exited. It may only if a write found no space before
/// it checked its disk, and is then started once, as by systemd.
async fn write_again(cluster: &mut ProcessCluster, member: usize, round: usize) -> Result<bool> {
    let (since, mut exited) = (Instant::now(), false);
    let mut api = cluster.api(member);
    for attempt in 0.. {
        let body = json!({ "name": format!("room-{round}-{attempt}") });
        if api.post("/api/v1/user", &body, TIMEOUT).await.is_ok() {
            break;
        }
        ensure!(since.elapsed() < TIMEOUT, "round {round}: the member takes no write:\n{}", cluster.log_end(member));
        if let Some(status) = cluster.ended(member)? {
            let log = cluster.log_end(member);
            let is_expected = !exited && status.code() == Some(70) && log.contains("the reserve was freed");
            ensure!(is_expected, "round {round}: the full member ended with {status}\n{log}");
            cluster.members[member].process = None;
            cluster.start(member)?;
            exited = true;
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(exited)
}
