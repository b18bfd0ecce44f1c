//! Rounds of kill, freeze and kill-all, in an order that the seed decides, while test clients write.

use std::{path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use resilience::{Limits, OperationKind, Through, limits};
use tokio::time::{Instant, sleep};

use super::{
    SplitMix64,
    canaries::TestClients,
    cluster_network::ClusterNetwork,
    consistency::FLOOR,
    process_cluster::{ClusterPlan, ProcessCluster},
    report::{Measurement, Report},
};

/// Rounds with one cluster; then the next begins with empty folders.
const ROUNDS_PER_CLUSTER: usize = 50;
/// Between two rounds, so that there is a steady state to disturb.
const CALM: Duration = Duration::from_millis(500);
/// Longer than an election.
const NOTICED: Duration = Duration::from_secs(1);
/// Every so many rounds two joining members race for one token while the fault lasts.
const NEWCOMERS_EVERY: usize = 25;

/// A fault and its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProcessFault {
    KillLeader,
    KillFollower,
    KillAll,
    FreezeLeader,
    FreezeFollower,
}

impl ProcessFault {
    pub const ALL: [ProcessFault; 5] = [
        ProcessFault::KillLeader,
        ProcessFault::KillFollower,
        ProcessFault::KillAll,
        ProcessFault::FreezeLeader,
        ProcessFault::FreezeFollower,
    ];

    /// How often in twenty rounds.
    const OFTEN: [(ProcessFault, usize); 5] = [
        (ProcessFault::KillLeader, 6),
        (ProcessFault::KillFollower, 5),
        (ProcessFault::KillAll, 5),
        (ProcessFault::FreezeLeader, 3),
        (ProcessFault::FreezeFollower, 1),
    ];

    /// Each kind once; then by twenties, each in an order of its own, so that every kind comes as often as listed.
    fn plan(rounds: usize, rng: &mut SplitMix64) -> Vec<ProcessFault> {
        let twenty =
            || ProcessFault::OFTEN.iter().flat_map(|(fault, often)| std::iter::repeat_n(*fault, *often)).collect();
        let mut plan = Vec::new();
        if rounds < 20 {
            plan.extend(ProcessFault::ALL);
        }
        while plan.len() < rounds {
            plan.extend(rng.shuffled(twenty()));
        }
        plan.truncate(rounds);
        plan
    }

    fn figure(self) -> Measurement {
        match self {
            ProcessFault::KillLeader => Measurement::new("R1", "leader killed: until writes are back", limits::R1),
            ProcessFault::KillFollower => Measurement::new(
                "R2",
                "follower killed: writes through the others in the second after",
                Limits::default(),
            ),
            ProcessFault::KillAll => {
                Measurement::new("R9", "all killed: from the last start to the first write", limits::R9)
            }
            ProcessFault::FreezeLeader => {
                Measurement::new("F4", "leader frozen: longest time without a write", limits::R1)
            }
            ProcessFault::FreezeFollower => {
                Measurement::new("F4b", "follower frozen: longest time without a write", Limits::default())
            }
        }
    }
}

/// Options of a run.
pub struct KillRequest<'a> {
    pub rounds: usize,
    pub seed: u64,
    pub program: Option<&'a Path>,
    /// Repetitions without which a figure is void.
    pub enough: usize,
}

/// Results of the rounds.
struct KillResults {
    figures: Vec<(ProcessFault, Measurement)>,
    /// How long writes take without a fault, in microseconds.
    calm: Vec<u64>,
    kills: usize,
    acknowledged: usize,
    reads: usize,
    races: usize,
    tokens: usize,
}

/// All rounds; figures and the count of what was kept go to the report. An error is a fault of the torture itself, or
/// a cluster that did not come back.
pub async fn run(options: &KillRequest<'_>, report: &mut Report) -> Result<()> {
    let mut rng = SplitMix64(options.seed);
    let plan = ProcessFault::plan(options.rounds, &mut rng);
    let figures = ProcessFault::ALL.iter().map(|fault| (*fault, fault.figure())).collect();
    let mut book = KillResults { figures, calm: Vec::new(), kills: 0, acknowledged: 0, reads: 0, races: 0, tokens: 0 };
    let mut kept = Measurement::new("KEPT", "acknowledged writes, one-use keys and tokens", Limits::default());
    let mut round = 0;
    while round < options.rounds {
        let program = options.program.map(Path::to_owned);
        let mut cluster =
            ProcessCluster::up(ClusterPlan { spare: 2, program, ..ClusterPlan::three() }, ClusterNetwork::Loopback)
                .await?;
        let canaries = TestClients::start(&cluster, &format!("c{round}"));
        let until = options.rounds.min(round + ROUNDS_PER_CLUSTER);
        while round < until {
            let fault = plan[round];
            let before = canaries.log.count(OperationKind::Write);
            let broken = one_round(&mut cluster, fault, round, &mut rng, &canaries, &mut book).await;
            broken.with_context(|| format!("round {round}, {fault:?}, seed {}\n{}", options.seed, cluster.logs()))?;
            let written = canaries.log.count(OperationKind::Write) - before;
            println!("round {round} (seed {}): {fault:?}, {written} writes acknowledged", options.seed);
            if written < FLOOR {
                kept.fail(format!("VOID: only {written} writes in round {round}, at least {FLOOR} are needed"));
            }
            round += 1;
        }
        cluster.start_all().await?;
        book.races += canaries.races.lock().expect("no panic while locked").len();
        let log = canaries.finish(&cluster, &mut kept).await?;
        book.acknowledged += log.count(OperationKind::Write);
        book.reads += log.count(OperationKind::Read);
    }
    add_to_report(book, kept, options, report);
    Ok(())
}

fn add_to_report(book: KillResults, mut kept: Measurement, options: &KillRequest<'_>, report: &mut Report) {
    let calm_ms = resilience::percentile(&book.calm, 99).unwrap_or_default() / 1000;
    for (fault, mut figure) in book.figures {
        if fault == ProcessFault::KillFollower {
            // No write may fail, and the goal is about what the p99 adds to that before the fault.
            figure.goal.p99 = limits::R2.p99.map(|added| calm_ms + added);
            figure.note("calm_p99_ms", calm_ms);
        }
        // Freezes are few, and are judged by what there is.
        let is_freeze = matches!(fault, ProcessFault::FreezeLeader | ProcessFault::FreezeFollower);
        report.add(figure.judged(if is_freeze { 1 } else { options.enough }));
    }
    kept.note("kills", book.kills);
    kept.note("acknowledged", book.acknowledged);
    kept.note("linearizable_reads", book.reads);
    kept.note("keys_raced_for", book.races);
    kept.note("tokens_raced_for", book.tokens);
    if !matches!(kept.verdict, super::report::Verdict::Fail) {
        kept.note("lost_or_used_twice", 0);
    }
    report.add(kept.judged(0));
}

async fn one_round(
    cluster: &mut ProcessCluster,
    fault: ProcessFault,
    round: usize,
    rng: &mut SplitMix64,
    clients: &TestClients,
    book: &mut KillResults,
) -> Result<()> {
    let calm_since = clients.log.now();
    sleep(CALM).await;
    let leader = cluster.leader().await?;
    let members = cluster.plan.members;
    let follower = (leader + 1 + rng.below(members - 1)) % members;
    let everybody: Vec<usize> = (0..members).collect();
    let latencies = |through, from, span: Duration| {
        let to = from + span.as_micros() as u64;
        resilience::latencies(&clients.log.operations(), OperationKind::Write, through, from, to)
    };
    book.calm.extend(latencies(Through::Any, calm_since, CALM * 4 / 5));
    let newcomers = if round % NEWCOMERS_EVERY == NEWCOMERS_EVERY - 1 {
        Some(cluster.token((leader + 1) % members, "learner", "").await?)
    } else {
        None
    };
    if let Some((token, _)) = &newcomers {
        race_for_a_token(cluster, token, follower)?;
    }

    let mut since = clients.log.now();
    let victim = if matches!(fault, ProcessFault::KillLeader | ProcessFault::FreezeLeader) { leader } else { follower };
    let figure = &mut book.figures.iter_mut().find(|(kind, _)| *kind == fault).expect("all kinds are listed").1;
    match fault {
        ProcessFault::KillLeader | ProcessFault::KillFollower => {
            cluster.kill(victim).await?;
            book.kills += 1;
            // Clients notice within this time; the next answer then ends the stall.
            sleep(NOTICED).await;
            clients.wait_until_written().await?;
        }
        ProcessFault::FreezeLeader | ProcessFault::FreezeFollower => {
            cluster.signal(victim, "-STOP").await?;
            sleep(NOTICED + Duration::from_millis(rng.below(2000) as u64)).await;
            clients.wait_until_written().await?;
            cluster.signal(victim, "-CONT").await?;
        }
        ProcessFault::KillAll => {
            for member in &everybody {
                cluster.signal(*member, "-KILL").await?;
            }
            for member in &everybody {
                cluster.exit(*member, NOTICED * 20).await?;
            }
            book.kills += members;
            for member in rng.shuffled(everybody.clone()) {
                sleep(Duration::from_millis(rng.below(200) as u64)).await;
                cluster.start(member)?;
            }
            since = clients.log.now();
        }
    }
    match fault {
        ProcessFault::KillLeader => {
            figure.took(clients.recovered(since, Through::Except(victim)).await?);
            figure.note_longest("longest_ms_without_a_write", clients.longest_gap(since, Through::Any));
        }
        ProcessFault::FreezeLeader | ProcessFault::FreezeFollower => {
            figure.took(clients.longest_gap(since, Through::Any));
        }
        ProcessFault::KillFollower => {
            let others = Through::Except(victim);
            let failed = clients.failed(others, since, since + NOTICED.as_micros() as u64);
            let before = figure.notes.get("failed_writes").and_then(|count| count.as_u64()).unwrap_or_default();
            figure.note("failed_writes", before + failed.len() as u64);
            for failure in failed {
                figure.fail(format!("a write through {} failed: {}", cluster.members[failure.via].name, failure.why));
            }
            latencies(others, since, NOTICED).into_iter().for_each(|time| figure.took(Duration::from_micros(time)));
        }
        ProcessFault::KillAll => {
            figure.took(clients.wait_for_write(since, Through::Any).await?);
        }
    }
    if newcomers.is_some() {
        settle_the_race(cluster).await?;
        book.tokens += 1;
    }
    cluster.start_all().await
}

/// Both spare members join with the same token, at a member that survives; one of them may succeed.
fn race_for_a_token(cluster: &mut ProcessCluster, token: &str, at: usize) -> Result<()> {
    let place = &cluster.members[at].place;
    let address = format!("{}:{}", place.host, place.peer);
    for process in [cluster.plan.members, cluster.plan.members + 1] {
        cluster.join(process, &address, token, &[], &[])?;
    }
    Ok(())
}

/// One was admitted and the other refused for good; then both are removed, with their folders.
async fn settle_the_race(cluster: &mut ProcessCluster) -> Result<()> {
    let members = [cluster.plan.members, cluster.plan.members + 1];
    cluster.start_all_except(&members).await?;
    let deadline = Instant::now() + super::process_cluster::TIMEOUT;
    let refused = loop {
        let ended: Vec<usize> =
            members.iter().copied().filter(|process| matches!(cluster.ended(*process), Ok(Some(_)))).collect();
        ensure!(ended.len() < 2, "no member joined with a fresh token:\n{}", cluster.logs());
        if let [refused] = ended[..] {
            break refused;
        }
        ensure!(Instant::now() < deadline, "two members run with one token:\n{}", cluster.logs());
        sleep(Duration::from_millis(50)).await;
    };
    let status = cluster.ended(refused)?;
    let token_refused = status.and_then(|status| status.code()) == Some(10);
    ensure!(token_refused, "the second with a token ended with {status:?}:\n{}", cluster.log_end(refused));
    let admitted = members[usize::from(refused == members[0])];
    cluster.seated(admitted).await?;
    cluster.remove_and_wipe(admitted).await?;
    cluster.forget(refused)
}
