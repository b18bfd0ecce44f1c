//! One run on a cluster: start the canaries; inject, observe and heal repeatedly; then compare the data.

use std::{collections::BTreeMap, time::Duration};

use api::{client::Client, cluster::DrillStatus};
use resilience::{Figure, Load, Operation, OperationKind, OperationLog, Through, WriteAudit, percentile};
use serde_json::json;
use state_machine::counted;
use tokio::time::Instant;

use super::{
    canary,
    catalogue::{Drill, FaultAction},
    criteria::{self, Abort, Progress},
    target::DrillCluster,
    watch::{Event, Watch},
};
use crate::Output;

/// How a run shall be.
#[derive(Clone, Debug)]
pub struct Settings {
    pub repeats: u32,
    /// How long something stays broken.
    pub hold: Duration,
    /// Duration of the baseline measurement before the first fault.
    pub steady: Duration,
    /// Between healing and the next fault.
    pub calm: Duration,
    pub load: Load,
    pub round_trip: Duration,
    pub slow_by: Duration,
    pub time_limit: Duration,
    /// What opens a backup; backup-restore only.
    pub key: super::restore::BackupKey,
}

/// The result of a run.
#[derive(Debug, Default)]
pub struct RunResult {
    pub steady_rate: f64,
    pub steady_p50_us: u64,
    pub steady_p99_us: u64,
    pub figures: BTreeMap<String, Figure>,
    pub events: Vec<Event>,
    pub aborted: Option<String>,
    pub not_recovered: bool,
    pub found: WriteAudit,
    pub stale: u64,
    /// Acknowledged writes a second, outages left out.
    pub rate: f64,
    pub errors: BTreeMap<String, u64>,
    pub elections: usize,
    pub terms: (u64, u64),
    /// Name, revision and hash of each member's state, at rest.
    pub hashes: Vec<(String, u64, String)>,
    pub ops: Vec<Operation>,
    /// How many members there should be in it.
    pub members: usize,
    /// Whether the goals allow the newest writes to be lost, and no others are.
    pub loss_allowed: bool,
    /// Members that were broken.
    pub targets: Vec<String>,
}

/// A run under way.
pub struct Run<'a> {
    pub stage: &'a DrillCluster,
    pub drill: &'a Drill,
    pub settings: &'a Settings,
    pub output: &'a Output,
    pub log: OperationLog,
    pub watch: Watch,
    values: BTreeMap<&'static str, (&'static str, Vec<u64>)>,
    targets: Vec<String>,
    /// Microseconds in which writes were out.
    outages: u64,
    pub names: Vec<String>,
    steady_p99: u64,
    fault: Option<CurrentFault>,
}

/// From its injection until the cluster is healthy again.
#[derive(Clone, Copy)]
struct CurrentFault {
    since: u64,
    /// Writes that began earlier say nothing about the recovery.
    takes_effect_at: u64,
    is_measured: bool,
}

/// Polling interval of goals and abort conditions.
const LOOK: Duration = Duration::from_millis(25);
/// A hand-over and what follows from it is over by then.
const TRANSFER_WINDOW_US: u64 = 2_000_000;
/// Until every test client has a connection and its first answer.
const WARM_UP_ROUND_TRIPS: u32 = 15;
/// Three times R4's goal.
const CLIENTS_BACK_US: u64 = 30_000_000;
/// R7: the old leader refuses 0.6 s after its lease at the latest; a lease lasts as long as an election, 0.3 s.
const OLD_LEADER_US: u64 = 900_000;

/// Runs a drill whose session is open. Always heals.
pub async fn run(stage: &DrillCluster, drill: &Drill, settings: &Settings, output: &Output) -> RunResult {
    let canaries = canary::start(stage, settings.load);
    let log = canaries.log.clone();
    let watch = Watch::start(stage, &log);
    let names = stage.members.iter().map(|member| member.name.clone()).collect();
    let mut run = Run {
        stage,
        drill,
        settings,
        output,
        log,
        watch,
        values: BTreeMap::new(),
        targets: Vec::new(),
        outages: 0,
        names,
        steady_p99: 0,
        fault: None,
    };
    let mut measured = RunResult::default();
    let went = tokio::select! { biased;
        went = run.all(&mut measured) => went,
        _ = tokio::signal::ctrl_c() => Err(Abort::Inconclusive("stopped by the operator".into())),
    };
    measured.not_recovered = run.fault.is_some() && matches!(went, Err(Abort::Failed(_)));
    if let Err(Abort::Failed(why) | Abort::Inconclusive(why)) = went {
        output.notice(&format!("stopping early: {why}; healing"));
        run.watch.note("aborted", why.clone());
        measured.aborted = Some(why);
    }
    run.stage.heal().await;
    if run.stage.well(run.settings.time_limit).await.is_none() {
        let why = "the cluster did not become healthy again; run hsraft status to see why".to_owned();
        run.watch.note("unwell", why.clone());
        measured.aborted.get_or_insert(why);
    }
    if let Some(fault) = run.fault.filter(|fault| measured.not_recovered && !fault.is_measured) {
        tokio::time::sleep(settings.calm).await;
        run.outcome(fault.since, run.log.now(), Through::Any);
    }
    let end = run.log.now();
    let ours =
        run.values.into_iter().filter_map(|(name, (unit, values))| Some((name.into(), Figure::of(unit, values)?)));
    measured.figures = ours.collect();
    measured.targets = run.targets;
    {
        let sight = run.watch.sight();
        measured.elections = sight.leaders.len().saturating_sub(1);
        let term = |leader: Option<&(u64, u64, String)>| leader.map_or(0, |(_, term, _)| *term);
        measured.terms = (term(sight.leaders.first()), term(sight.leaders.last()));
        measured.events = sight.events.clone();
    }
    let outages = run.outages;
    drop(run.watch);
    let ops = canaries.stop().await.operations().clone();
    measured.rate = resilience::rate(&ops, OperationKind::Write, 0, end.saturating_sub(outages));
    measured.stale = ops.iter().filter(|op| op.stale).count() as u64;
    for (kind, name) in
        [(OperationKind::Write, "writes"), (OperationKind::Read, "reads"), (OperationKind::Register, "registrations")]
    {
        let failed = ops.iter().filter(|op| op.kind == kind && !op.ok).count() as u64;
        measured.errors.insert(name.into(), failed);
    }
    count(stage, &ops, &mut measured, output).await;
    measured.ops = ops;
    measured
}

/// Looks for every acknowledged serial, and compares the members' states.
async fn count(stage: &DrillCluster, ops: &[Operation], measured: &mut RunResult, output: &Output) {
    output.notice("canary writes stopped; comparing the data on the members");
    let mut have = Vec::new();
    for member in stage.members.iter() {
        match member.canary.get(&canary::path(&stage.id)).await {
            Ok(writes) => have.push((member.name.clone(), canary::names(&writes, &stage.id))),
            Err(problem) => {
                _ = measured.aborted.get_or_insert(format!("cannot check the writes on {}: {problem}", member.name))
            }
        }
    }
    measured.found = resilience::compare(ops, &have);
    let doors: Vec<Client> = stage.members.iter().map(|member| member.canary.clone()).collect();
    measured.members = doors.len();
    measured.hashes = hashes(&doors).await;
}

/// Every member's state at one revision, once nothing moves; as they are when something always does.
pub async fn hashes(doors: &[Client]) -> Vec<(String, u64, String)> {
    let mut hashes = Vec::new();
    for _ in 0..20 {
        let look = |client: &Client| {
            let client = client.clone();
            async move { client.get::<DrillStatus>("/api/v1/cluster/drill?hash=true").await }
        };
        let looks = futures::future::join_all(doors.iter().map(look)).await;
        let reported =
            looks.into_iter().flatten().filter_map(|look| Some((look.member, look.revision, look.state_hash?)));
        hashes = reported.collect();
        if hashes.len() == doors.len() && hashes.windows(2).all(|pair| pair[0].1 == pair[1].1) {
            break;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    hashes
}

impl Run<'_> {
    async fn all(&mut self, measured: &mut RunResult) -> Result<(), Abort> {
        self.output.notice(&format!("measuring the baseline: {} s without a fault", self.settings.steady.as_secs()));
        self.rest(self.settings.round_trip * WARM_UP_ROUND_TRIPS, Through::Any).await?;
        let from = self.log.now();
        self.rest(self.settings.steady, Through::Any).await?;
        let to = self.log.now();
        {
            let ops = self.log.operations();
            measured.steady_rate = resilience::rate(&ops, OperationKind::Write, from, to);
            let took = resilience::latencies(&ops, OperationKind::Write, Through::Any, from, to);
            measured.steady_p50_us = percentile(&took, 50).unwrap_or_default();
            measured.steady_p99_us = percentile(&took, 99).unwrap_or_default();
        }
        self.steady_p99 = measured.steady_p99_us;
        let text = format!("baseline: {:.0} writes/s", measured.steady_rate);
        self.output.notice(&text);
        self.watch.note("steady", text);
        if measured.steady_rate < super::MIN_WRITES_PER_SECOND {
            self.output.notice("the baseline has too few writes, so no fault is injected");
            return Ok(());
        }
        for repeat in 1..=self.settings.repeats {
            self.once(repeat).await?;
            self.fault = None;
            if repeat < self.settings.repeats {
                self.rest(self.settings.calm, Through::Any).await?;
            }
        }
        Ok(())
    }

    async fn once(&mut self, repeat: u32) -> Result<(), Abort> {
        let leader = self.stage.leader().await.ok_or_else(|| Abort::Failed("there is no leader".into()))?;
        let follower = (leader + repeat as usize) % self.stage.members.len();
        let follower = if follower == leader { (leader + 1) % self.stage.members.len() } else { follower };
        match self.drill.act {
            FaultAction::KillLeader => self.kill(leader, repeat).await,
            FaultAction::KillFollower => self.kill(follower, repeat).await,
            FaultAction::Transfer => self.transfer(leader, repeat).await,
            FaultAction::CutLeader => self.cut(leader, repeat).await,
            FaultAction::IsolateMember | FaultAction::VanishHost => super::clients::lose_member(self, repeat).await,
            FaultAction::SlowDisk => self.slow(leader, repeat).await,
            FaultAction::FullDisk => self.full(leader, repeat).await,
            FaultAction::DeadRecord => super::dead_record::race(self, repeat).await,
            FaultAction::RestoreBackup => super::restore::restore(self, repeat).await,
            FaultAction::RenewCertificates => super::certificates::renew(self, repeat).await,
            FaultAction::RotateAuthority => super::certificates::rotate(self, repeat).await,
            FaultAction::ReplaceMember => super::replace::replace(self, follower, repeat).await,
            FaultAction::LoseQuorum | FaultAction::LoseEverything => {
                Err(Abort::Failed("this drill creates its own lab cluster".into()))
            }
        }
    }

    async fn kill(&mut self, target: usize, repeat: u32) -> Result<(), Abort> {
        let clients = self.clients(None).await;
        self.stage.schedule_restart(target)?;
        self.stage.inject(target, json!({ "kind": "crash", "forMs": 1000 })).await?;
        tokio::time::sleep(api::CRASH_AFTER).await;
        let since = self.injected(target, repeat, "process killed");
        if self.drill.act == FaultAction::KillLeader {
            self.recovered(since, Through::Except(target)).await?;
        }
        self.clients_back(since, target, clients).await?;
        self.rest(self.settings.hold, Through::Except(target)).await?;
        let to = self.log.now();
        self.outcome(since, to, Through::Except(target));
        if self.drill.act == FaultAction::KillFollower {
            let took =
                resilience::latencies(&self.log.operations(), OperationKind::Write, Through::Except(target), since, to);
            let p99 = percentile(&took, 99);
            self.value_of("added_p99", "ms", p99.map(|p99| p99.saturating_sub(self.steady_p99) / 1000));
        }
        self.heal(target, repeat).await
    }

    /// Real clients whose stream is open, at all members but one.
    async fn clients(&self, except: Option<usize>) -> u64 {
        let status = self.stage.status().await.unwrap_or_default();
        let except = except.map(|index| self.names[index].as_str());
        status.members.iter().filter(|member| Some(member.name.as_str()) != except).map(|member| member.nodes).sum()
    }

    /// Waits until the clients of the broken member have a stream elsewhere, if there were any (R4).
    async fn clients_back(&mut self, since: u64, target: usize, before: u64) -> Result<(), Abort> {
        while before > 0 && self.log.now() < since + CLIENTS_BACK_US {
            // One client in a hundred may have disconnected for other reasons.
            if self.clients(Some(target)).await * 100 >= before * 99 {
                let took = (self.log.now() - since) / 1000;
                self.watch
                    .note("clients", format!("{} reconnected elsewhere after {took} ms", counted(before, "client")));
                self.value("clients_back", "ms", took);
                break;
            }
            self.check(Through::Except(target), None)?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    async fn transfer(&mut self, leader: usize, repeat: u32) -> Result<(), Abort> {
        let since = self.log.now();
        self.target(leader);
        self.announce(format!("#{repeat}: {} transfers leadership", self.names[leader]));
        self.stage.api.post::<serde_json::Value>("/api/v1/cluster/transfer-leader", json!({})).await?;
        self.recovered(since, Through::Any).await?;
        self.rest(Duration::from_micros(TRANSFER_WINDOW_US), Through::Any).await?;
        self.outcome(since, self.log.now(), Through::Any);
        Ok(())
    }

    async fn cut(&mut self, leader: usize, repeat: u32) -> Result<(), Abort> {
        let lasts = self.settings.hold + Duration::from_secs(10);
        self.stage.inject(leader, json!({ "kind": "cut", "forMs": lasts.as_millis() as u64 })).await?;
        let since = self.injected(leader, repeat, "isolated from all members");
        self.recovered(since, Through::Except(leader)).await?;
        self.rest(self.settings.hold, Through::Except(leader)).await?;
        let to = self.log.now();
        self.outcome(since, to, Through::Except(leader));
        let old = {
            let ops = self.log.operations();
            let answered = ops
                .iter()
                .filter(|op| op.via == leader && op.ok && op.begun >= since + OLD_LEADER_US && op.answered < to);
            answered.count() as u64
        };
        self.value("acknowledged_by_old_leader", "count", old);
        self.heal(leader, repeat).await
    }

    async fn slow(&mut self, leader: usize, repeat: u32) -> Result<(), Abort> {
        let (delay, lasts) = (self.settings.slow_by, self.settings.hold + Duration::from_secs(10));
        let request = json!({
            "kind": "slow-disk",
            "delayMs": delay.as_millis() as u64,
            "forMs": lasts.as_millis() as u64,
        });
        self.stage.inject(leader, request).await?;
        let since = self.injected(leader, repeat, &format!("every sync takes {} ms longer", delay.as_millis()));
        self.rest(self.settings.hold, Through::Except(leader)).await?;
        let to = self.log.now();
        self.outcome(since, to, Through::Any);
        let elections = self.watch.sight().leaders_since(since) as u64;
        self.value("elections", "count", elections);
        let (fast, there) = {
            let ops = self.log.operations();
            // A member replies with what it has applied, and applies what it has synced: writes through the slow member
            // stay slow as long as its disk is. This is reported, but does not count against a goal.
            let led_on = self.watch.sight().leader_changed_at(since, &self.names[leader]).unwrap_or(since);
            let there = resilience::latencies(&ops, OperationKind::Write, Through::Only(leader), led_on, to);
            (fast_again(&ops, since, to, self.steady_p99, leader), percentile(&there, 99))
        };
        // Three voters commit without the slow disk, so writes through the others may never be slow: that says something only
        // when the disk was.
        if !is_felt(there, delay) {
            let p99 = there.map_or("not measured".to_owned(), |p99| format!("{} ms (p99)", p99 / 1000));
            return Err(Abort::Inconclusive(format!(
                "the disk of {} was not slow: writes through it took {p99}, and each sync should take {} ms longer",
                self.names[leader],
                delay.as_millis()
            )));
        }
        self.value_of("fast_again", "ms", fast.map(|at| (at - since) / 1000));
        self.value_of("through_it_p99", "ms", there.map(|p99| p99 / 1000));
        self.heal(leader, repeat).await
    }

    async fn full(&mut self, leader: usize, repeat: u32) -> Result<(), Abort> {
        let lasts = self.settings.hold + Duration::from_secs(10);
        self.stage.inject(leader, json!({ "kind": "full-disk", "forMs": lasts.as_millis() as u64 })).await?;
        let since = self.injected(leader, repeat, "disk reported full");
        // Writes go on until the leader has noticed.
        let left = loop {
            if let Some(at) = self.watch.sight().leader_changed_at(since, &self.names[leader]) {
                break at;
            }
            self.check(Through::Except(leader), Some(since))?;
            tokio::time::sleep(LOOK).await;
        };
        self.value("left_lead", "ms", (left - since) / 1000);
        self.fault = self.fault.map(|fault| CurrentFault { takes_effect_at: left, ..fault });
        self.recovered(since, Through::Except(leader)).await?;
        self.rest(self.settings.hold, Through::Except(leader)).await?;
        let to = self.log.now();
        self.outcome(since, to, Through::Except(leader));
        self.heal(leader, repeat).await
    }

    /// What was broken, and when.
    pub fn injected(&mut self, target: usize, repeat: u32, what: &str) -> u64 {
        let since = self.log.now();
        self.target(target);
        self.announce(format!("#{repeat} {}: {what}", self.names[target]));
        since
    }

    pub fn announce(&mut self, fault: String) {
        self.fault.get_or_insert(CurrentFault { since: self.log.now(), takes_effect_at: 0, is_measured: false });
        self.output.notice(&fault);
        self.watch.note("injected", fault);
    }

    pub fn target(&mut self, target: usize) {
        if !self.targets.contains(&self.names[target]) {
            self.targets.push(self.names[target].clone());
        }
    }

    /// Waits until writes are back.
    pub async fn recovered(&mut self, since: u64, through: Through) -> Result<(), Abort> {
        loop {
            let back = resilience::recovered_at(
                &self.log.operations(),
                OperationKind::Write,
                through,
                self.in_effect(since),
                self.gap(),
            );
            if let Some(back) = back {
                let ms = (back - since) / 1000;
                self.output.notice(&format!("  writes recovered after {ms} ms"));
                self.watch.note("recovered", format!("writes recovered after {ms} ms"));
                return Ok(());
            }
            self.check(through, Some(since))?;
            tokio::time::sleep(LOOK).await;
        }
    }

    fn in_effect(&self, since: u64) -> u64 {
        self.fault.map_or(since, |fault| fault.takes_effect_at.max(since))
    }

    /// The longest gap between successful writes that does not count as an outage; slow canaries need more.
    fn gap(&self) -> u64 {
        resilience::GAP_US.max(4_000_000 / self.settings.load.writes_per_second.max(1))
    }

    /// Figures of one fault, from what was done between two moments.
    pub fn outcome(&mut self, since: u64, to: u64, through: Through) {
        let (gap, from) = (self.gap(), self.in_effect(since));
        self.fault = self.fault.map(|fault| CurrentFault { is_measured: true, ..fault });
        let (back, stall, failed) = {
            let ops = self.log.operations();
            let back =
                |kind, gap| resilience::recovered_at(&ops, kind, through, from, gap).map(|at| (at - since) / 1000);
            let wide = 4_000_000;
            let back = [
                ("write_rto", back(OperationKind::Write, gap)),
                ("read_rto", back(OperationKind::Read, wide)),
                ("register_rto", back(OperationKind::Register, wide)),
            ];
            let stall = resilience::longest_gap(&ops, OperationKind::Write, Through::Any, since, to) / 1000;
            (back, stall, resilience::failures(&ops, OperationKind::Write, through, since, to).0)
        };
        for (name, value) in back {
            self.value_of(name, "ms", value);
        }
        self.outages += back[0].1.unwrap_or_default() * 1000;
        self.value("write_stall", "ms", stall);
        self.value("write_errors", "count", failed);
    }

    pub fn value(&mut self, name: &'static str, unit: &'static str, value: u64) {
        self.values.entry(name).or_insert((unit, Vec::new())).1.push(value);
    }

    pub fn value_of(&mut self, name: &'static str, unit: &'static str, value: Option<u64>) {
        if let Some(value) = value {
            self.value(name, unit, value);
        }
    }

    /// Ends the fault and waits until all is well.
    pub async fn heal(&mut self, target: usize, repeat: u32) -> Result<(), Abort> {
        self.stage.heal().await;
        self.watch.note("healed", format!("#{repeat} {} healed", self.names[target]));
        match self.stage.well(self.settings.time_limit).await {
            Some(took) => {
                self.watch.note("well", format!("#{repeat} all members are healthy, lag 0"));
                self.value("rejoin", "ms", took.as_millis() as u64);
                Ok(())
            }
            None => Err(Abort::Failed(format!(
                "{} is not healthy {} s after the fault was healed",
                self.names[target],
                self.settings.time_limit.as_secs()
            ))),
        }
    }

    /// Waits while the abort conditions are checked.
    pub async fn rest(&self, span: Duration, through: Through) -> Result<(), Abort> {
        let until = Instant::now() + span;
        while Instant::now() < until {
            self.check(through, None)?;
            tokio::time::sleep(LOOK.min(until - Instant::now())).await;
        }
        Ok(())
    }

    /// Checks the abort conditions, for the members without a fault.
    pub fn check(&self, healthy: Through, outage_since: Option<u64>) -> Result<(), Abort> {
        let now = self.log.now();
        let from = now.saturating_sub(criteria::ERRORS_OVER_US);
        let writes = match now >= criteria::ERRORS_OVER_US {
            true => resilience::failures(&self.log.operations(), OperationKind::Write, healthy, from, now),
            false => (0, 0),
        };
        let facts = Progress {
            silent_for: self.watch.sight().silences(&self.names, now, healthy),
            writes,
            watched: now,
            outage: outage_since.map(|since| now.saturating_sub(since)),
            goal: self.drill.outage_goal_ms(self.settings.round_trip).map(|ms| ms * 1000),
        };
        criteria::abort(&facts).map_or(Ok(()), Err)
    }
}

/// Whether writes through a member whose syncs were held up show it. `there`: their p99, in microseconds.
fn is_felt(there: Option<u64>, delay: Duration) -> bool {
    there.is_some_and(|p99| u128::from(p99) >= delay.as_micros() / 2)
}

/// Writes over so long count as fast.
const FAST_OVER_US: u64 = 2_000_000;

/// When writes through the members that are not `slow` were as fast as before for good: from then on, no window of two
/// seconds had a p99 beyond twice what was normal, or 50 ms more than it.
fn fast_again(ops: &[Operation], since: u64, to: u64, normal: u64, slow: usize) -> Option<u64> {
    let bar = (2 * normal).max(normal + 50_000);
    let late = ops.iter().filter(|op| {
        let late = op.ok && op.answered - op.begun > bar;
        late && op.kind == OperationKind::Write && op.via != slow && op.begun >= since && op.answered < to
    });
    // One slow write in a hundred is within a p99: windows are judged, not writes.
    let mut last_slow = since;
    for op in late {
        let (from, until) = (op.begun.saturating_sub(FAST_OVER_US / 2), op.begun + FAST_OVER_US / 2);
        let window = resilience::latencies(ops, OperationKind::Write, Through::Except(slow), from, until);
        if percentile(&window, 99).is_some_and(|p99| p99 > bar) {
            last_slow = last_slow.max(op.answered);
        }
    }
    (last_slow + FAST_OVER_US <= to).then_some(last_slow)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_nobody_felt_proves_nothing() {
        let delay = Duration::from_millis(200);
        assert!(is_felt(Some(410_000), delay));
        assert!(!is_felt(Some(6_000), delay), "the disk was as fast as ever");
        assert!(!is_felt(None, delay), "nobody wrote through it");
    }

    #[test]
    fn fast_again_when_no_window_is_slow_any_more() {
        let through = |via: usize, begun: u64, took: u64| Operation {
            kind: OperationKind::Write,
            via,
            begun: begun * 1000,
            answered: (begun + took) * 1000,
            ok: true,
            stale: false,
            serial: String::new(),
            why: String::new(),
        };
        let write = |begun: u64, took: u64| through(1, begun, took);
        let slow: Vec<Operation> = (0..20).map(|i| write(i * 100, 200)).collect();
        let fast = |from: u64| (0..200).map(move |i| write(from + i * 20, 5));
        let both: Vec<Operation> = slow.iter().cloned().chain(fast(2100)).collect();
        assert_eq!(fast_again(&both, 0, 6_000_000, 5_000, 0), Some(2_100_000));
        assert_eq!(fast_again(&slow, 0, 2_100_000, 5_000, 0), None, "slow to the end");
        let only_fast: Vec<Operation> = fast(0).collect();
        assert_eq!(fast_again(&only_fast, 0, 4_000_000, 5_000, 0), Some(0));
        // One slow one among many does not make a slow window.
        let one: Vec<Operation> = fast(0).chain([write(2000, 200)]).collect();
        assert_eq!(fast_again(&one, 0, 4_000_000, 5_000, 0), Some(0));
        // Through the member whose disk is slow, they are slow for as long as it is.
        let there = (0..20).map(|i| through(0, i * 200, 180));
        let others_fast: Vec<Operation> = fast(0).chain(there).collect();
        assert_eq!(fast_again(&others_fast, 0, 4_000_000, 5_000, 0), Some(0));
        assert_eq!(fast_again(&others_fast, 0, 4_000_000, 5_000, 2), None);
    }
}
