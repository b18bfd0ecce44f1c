//! R7 and related partitions: members cannot reach each other, while clients reach them all.

use std::{collections::BTreeMap, time::Duration};

use anyhow::Result;
use resilience::{Limits, Load, OperationKind, OperationLog, Through, limits};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::GoalRequest;
use crate::{
    lab_cluster::api::ApiClient,
    torture::{
        canaries::TestClients,
        cluster_network::{self, ClusterNetwork},
        impaired_relay::LinkConditions,
        process_cluster::{ClusterPlan, ProcessCluster},
        report::{Measurement, REPEATS_MIN},
    },
};

/// Longer than an election, and long enough for the one cut off to notice.
const CUT_FOR: Duration = Duration::from_millis(2500);
const CALM: Duration = Duration::from_millis(500);
/// A member gives a write up after ten seconds; its client waits longer.
const LONGER: Duration = Duration::from_secs(15);
/// Flapping: how long the link is down, and up.
const FLAP: Duration = Duration::from_secs(1);
const FLAPS: usize = 10;
/// Network conditions, in each direction.
struct LossScenario {
    delay: Duration,
    jitter: Duration,
    loss_percent: u64,
    /// The profile is made for it; worse conditions are reported, not judged.
    judged: bool,
}

const fn loss_scenario(delay_ms: u64, loss_percent: u64, judged: bool) -> LossScenario {
    let (delay, jitter) = (Duration::from_millis(delay_ms), Duration::from_millis(delay_ms / 2));
    LossScenario { delay, jitter, loss_percent, judged }
}

/// 100 ms ± 50, and 1 to 20 % loss; and twice the delay, the longest round trip that the profile
/// `wan` is for, and beyond.
const LOSS_SCENARIOS: [LossScenario; 5] = [
    loss_scenario(50, 1, true),
    loss_scenario(50, 5, true),
    loss_scenario(50, 20, true),
    loss_scenario(100, 5, true),
    loss_scenario(100, 20, false),
];
/// How long the network is impaired, and was good before.
const IMPAIRED_FOR: Duration = Duration::from_secs(20);
/// People and programs that write once a second, not one loop that only waits for the round trip.
const CROWD: Load = Load {
    writers_per_member: 40,
    writes_per_second: 120,
    reads_per_second: 25,
    registrations_per_second: 0,
    failover: false,
};

/// The leader is cut from both others: in every second round only what it sends is lost.
pub async fn isolated_leader(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    const WHAT: &str = "leader cut off: until a write through the others";
    if let Some(why) = cluster_network::why_no_bridge().await {
        return Ok(vec![Measurement::skipped("R7", WHAT, why)]);
    }
    let mut back = Measurement::new("R7", WHAT, limits::R7);
    let mut refused =
        Measurement::new("R7b", "leader cut off: until it refuses the write it was given then", limits::R7_REFUSAL);
    let mut cluster = ProcessCluster::up(options.plan(3), ClusterNetwork::bridge()).await?;
    let canaries = TestClients::start(&cluster, "r7");
    let mut slowest = (Duration::ZERO, String::new());
    let mut checked = 0;
    for round in 0..options.repeats {
        sleep(CALM).await;
        let leader = cluster.leader().await?;
        let others: Vec<usize> = (0..cluster.plan.members).filter(|member| *member != leader).collect();
        let both_ways = round % 2 == 0;
        // Its client is connected before: how long a connection takes is not asked here.
        let mut api = cluster.api(leader);
        api.dial(LONGER).await?;
        for other in &others {
            cluster_network::cut(&cluster.members[leader].place, &cluster.members[*other].place, true).await?;
            if both_ways {
                cluster_network::cut(&cluster.members[*other].place, &cluster.members[leader].place, true).await?;
            }
        }
        let (until, since) = (Instant::now() + CUT_FOR, canaries.log.now());
        let reads = tokio::spawn(read_at_isolated_leader(cluster.api(leader), leader, canaries.log.clone(), until));
        let name = format!("to-the-lonely-{round}");
        let lonely = tokio::spawn(async move {
            let asked = Instant::now();
            let answer = api.post("/api/v1/user", &json!({ "name": name }), LONGER).await;
            (answer.map(drop), asked.elapsed())
        });
        back.took(canaries.wait_for_write(since, Through::Except(leader)).await?);
        tokio::time::sleep_until(until).await;
        checked += reads.await?;
        for other in &others {
            cluster_network::cut(&cluster.members[leader].place, &cluster.members[*other].place, false).await?;
            if both_ways {
                cluster_network::cut(&cluster.members[*other].place, &cluster.members[leader].place, false).await?;
            }
        }
        // Requested while it was isolated: refused, or written for good after the partition ended; never in between.
        let (answer, time) = lonely.await?;
        refused.took(time);
        if answer.is_ok() && time < CUT_FOR - CALM {
            back.fail(format!("round {round}: the leader cut off took a write after {time:?}"));
        }
        if time > slowest.0 {
            let message = answer.map_or_else(|error| format!("{error:#}"), |()| "written".to_owned());
            slowest = (time, format!("{}: {message}", if both_ways { "both ways" } else { "one way" }));
        }
        cluster.whole().await?;
    }
    let relatives = other_partitions(&mut cluster, &canaries).await?;
    let log = canaries.finish(&cluster, &mut back).await?;
    back.note("linearizable_reads_at_the_one_cut_off", checked);
    back.note("stale", log.stale());
    back.note("acknowledged", log.count(OperationKind::Write));
    refused.note("one_way", options.repeats / 2);
    refused.note("slowest", slowest.1);
    let mut figures = vec![back.judged(options.repeats), refused.judged(options.repeats)];
    figures.extend(relatives);
    Ok(figures)
}

/// Asks the isolated leader for the newest acknowledged write: it may refuse, but not answer that there is none. Returns
/// how often.
async fn read_at_isolated_leader(mut api: ApiClient, leader: usize, log: OperationLog, until: Instant) -> usize {
    let mut checked = 0;
    while Instant::now() < until {
        sleep(Duration::from_millis(20)).await;
        let Some(newest) = log.newest() else { continue };
        let begun = log.now();
        let found = api.has_user(&newest, Duration::from_secs(1)).await.map_err(|error| format!("{error:#}"));
        log.record(OperationKind::Read, leader, begun, &newest, found);
        checked += 1;
    }
    checked
}

/// A follower whose messages are lost, two members that only reach the third, a flapping link.
async fn other_partitions(cluster: &mut ProcessCluster, canaries: &TestClients) -> Result<Vec<Measurement>> {
    let mut figures = vec![refusals(cluster).await?];
    let leader = cluster.leader().await?;
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);

    let mut figure = Measurement::new(
        "N18",
        "messages of a follower are lost: longest time without a write",
        Limits::max("N18", 2_000),
    );
    let before = term(cluster).await;
    for to in [leader, other] {
        cluster_network::cut(&cluster.members[one].place, &cluster.members[to].place, true).await?;
    }
    let since = canaries.log.now();
    sleep(CUT_FOR * 2).await;
    figure.took(canaries.longest_gap(since, Through::Any));
    for to in [leader, other] {
        cluster_network::cut(&cluster.members[one].place, &cluster.members[to].place, false).await?;
    }
    cluster.whole().await?;
    sleep(CALM).await;
    let changes = term(cluster).await - before;
    figure.note("terms", changes);
    if changes > 1 {
        figure.because.push(format!("{changes} new terms, one is the goal"));
    }
    figures.push(figure.judged(1));

    let leader = cluster.leader().await?;
    let one = (leader + 1) % 3;
    let mut figure = Measurement::new(
        "N19",
        "leader and follower separated, both reach the third: no write for",
        Limits::max("N19", 5_000),
    );
    let before = term(cluster).await;
    for (from, to) in [(leader, one), (one, leader)] {
        cluster_network::cut(&cluster.members[from].place, &cluster.members[to].place, true).await?;
    }
    let since = canaries.log.now();
    sleep(CUT_FOR * 4).await;
    figure.took(canaries.longest_gap(since, Through::Any));
    for (from, to) in [(leader, one), (one, leader)] {
        cluster_network::cut(&cluster.members[from].place, &cluster.members[to].place, false).await?;
    }
    cluster.whole().await?;
    let changes = term(cluster).await - before;
    figure.note("terms", changes);
    if changes > 2 {
        figure.because.push(format!("{changes} new terms, two a minute are the goal"));
    }
    figures.push(figure.judged(1));

    let leader = cluster.leader().await?;
    let mut figure =
        Measurement::new("N20", "the leader's link flaps each second: share of time with writes", Limits::default());
    let since = canaries.log.now();
    for _ in 0..FLAPS {
        cluster_network::set_link_down(&cluster.members[leader].place, true).await?;
        sleep(FLAP).await;
        cluster_network::set_link_down(&cluster.members[leader].place, false).await?;
        sleep(FLAP).await;
    }
    let now = canaries.log.now();
    let silent = resilience::total_gaps(&canaries.log.operations(), OperationKind::Write, since, now, 200_000);
    let share = 100.0 * (1.0 - silent as f64 / (now - since) as f64);
    figure.took(canaries.longest_gap(since, Through::Any));
    figure.note("available_percent", share.round());
    if share < 80.0 {
        figure.because.push(format!("available {share:.0} % of the time, 80 % is the goal"));
    }
    cluster.whole().await?;
    figures.push(figure.judged(1));
    Ok(figures)
}

/// Everything between members is delayed, and some of it is lost. The profile is `wan`, made for that; what is
/// written is compared with what the same writers wrote just before.
pub async fn lossy_network(options: GoalRequest<'_>) -> Result<Vec<Measurement>> {
    let mut figures = Vec::new();
    for LossScenario { delay, jitter, loss_percent, judged } in LOSS_SCENARIOS {
        let there_and_back = format!("{} ms ± {}", 2 * delay.as_millis(), 2 * jitter.as_millis());
        let what = format!(
            "{there_and_back} there and back, {loss_percent} % loss between members: longest time without a write"
        );
        let mut figure = Measurement::new("N16", &what, Limits::default());
        let plan = ClusterPlan { detours: true, timing: "wan", ..options.plan(3) };
        let mut cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await?;
        let canaries = TestClients::with_load(&cluster, "n16", CROWD);
        sleep(CALM * 4).await;
        let before = term(&mut cluster).await;
        let fine = written(&canaries.log, IMPAIRED_FOR).await;
        cluster.relays.turn(LinkConditions { delay, jitter, loss_percent });
        sleep(CALM * 4).await;
        let since = canaries.log.now();
        let bad = written(&canaries.log, IMPAIRED_FOR).await;
        figure.took(canaries.longest_gap(since, Through::Any));
        let failed = canaries.failed(Through::Any, since, u64::MAX);
        cluster.relays.turn(LinkConditions::default());
        cluster.whole().await?;
        let log = canaries.finish(&cluster, &mut figure).await?;
        let share = 100 * bad / fine.max(1);
        figure.note("writes_a_second_before", fine / IMPAIRED_FOR.as_secs() as usize);
        figure.note("writes_a_second", bad / IMPAIRED_FOR.as_secs() as usize);
        figure.note("throughput_percent", share);
        figure.note("failed_writes", failed.len());
        let mut reasons: BTreeMap<&str, usize> = BTreeMap::new();
        for failure in &failed {
            // For a refusal its code and status; otherwise the network error.
            let (_, why) = failure.why.rsplit_once("\"hsr\":").unwrap_or(("", &failure.why));
            *reasons.entry(why.split(',').next().unwrap_or_default()).or_default() += 1;
        }
        if let Some((why, times)) = reasons.into_iter().max_by_key(|(_, times)| *times) {
            figure.note("failed_most", format!("{times} × {why}"));
        }
        figure.note("linearizable_reads", log.count(OperationKind::Read));
        figure.note("stale", log.stale());
        figure.note("terms", term(&mut cluster).await.saturating_sub(before));
        figure.note("writers", 3 * CROWD.writers_per_member);
        figure.note("emulated", "relays between members in this process; a loss is a chunk 300 to 400 ms later");
        if judged && share < 30 {
            figure.because.push(format!("{share} % of the writes of before, 30 % are the goal"));
        }
        figures.push(figure.judged(1));
    }
    Ok(figures)
}

/// How many writes are acknowledged in so long from now.
async fn written(log: &OperationLog, span: Duration) -> usize {
    let before = log.count(OperationKind::Write);
    sleep(span).await;
    log.count(OperationKind::Write) - before
}

/// Writes to a leader that is alone, before and after it knows: each is refused, as not written or as unknown.
async fn refusals(cluster: &mut ProcessCluster) -> Result<Measurement> {
    let mut figure =
        Measurement::new("R7c", "leader cut off: what it is given each 40 ms, until it refuses", limits::R7_REFUSAL);
    let leader = cluster.leader().await?;
    // Connected before: how long a connection takes is not asked here.
    let mut apis = Vec::new();
    for _ in 0..REPEATS_MIN {
        let mut api = cluster.api(leader);
        api.dial(LONGER).await?;
        apis.push(api);
    }
    let others: Vec<usize> = (0..cluster.plan.members).filter(|member| *member != leader).collect();
    for other in &others {
        cluster_network::cut(&cluster.members[leader].place, &cluster.members[*other].place, true).await?;
    }
    let mut asked = tokio::task::JoinSet::new();
    for (number, mut api) in apis.into_iter().enumerate() {
        asked.spawn(async move {
            sleep(Duration::from_millis(40) * number as u32).await;
            let begun = Instant::now();
            let name = format!("refused-{number}");
            let answer = api.post("/api/v1/user", &json!({ "name": name }), LONGER).await;
            (answer.is_ok(), begun.elapsed())
        });
    }
    while let Some(answer) = asked.join_next().await {
        match answer? {
            (false, time) => figure.took(time),
            (true, time) => figure.fail(format!("the leader cut off took a write after {time:?}")),
        }
    }
    for other in &others {
        cluster_network::cut(&cluster.members[leader].place, &cluster.members[*other].place, false).await?;
    }
    cluster.whole().await?;
    Ok(figure.judged(REPEATS_MIN))
}

async fn term(cluster: &mut ProcessCluster) -> u64 {
    for member in cluster.running() {
        if let Some(status) = cluster.status(member).await {
            return status["summary"]["term"].as_u64().unwrap_or_default();
        }
    }
    0
}
