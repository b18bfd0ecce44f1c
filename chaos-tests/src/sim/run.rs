//! The phases of a run.

mod report;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use raft::{LogEntryInfo, RaftStatus};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use state_machine::{MemberId, Revision, State};

use super::{
    availability::Availability,
    faults::Repair,
    host::{Machine, derive_seed},
    maintenance,
    member::{self, MemberCommand},
    membership::Membership,
    object_store::SimObjectStore,
    plan::{SeedClass, SimulationPlan, SimulationReport},
    rolling_restart::{self, RollingRestart},
    trace,
    wide_area::WideArea,
};
use crate::{
    checks::{Checker, Observation, backups_restore::TrialRestore, checkers},
    client::stream,
    monotonic_clock,
    nemesis::ScheduledFault,
    workload::{SimulationContext, device::DeviceState},
};

/// How long a cluster may take to form, and to become idle again; longer than a client's watchdog.
const TIMEOUT: Duration = Duration::from_secs(180);
/// How long the operators work on after everything is healed, twice: each member must answer some of them, and a device
/// must have spoken into a connection that is dead (an update waits ten seconds, the next comes within three).
const HEALED_WORK: Duration = Duration::from_secs(7);
/// Long enough that a member misses many entries, short enough that its devices stay connected.
const LEFT_BEHIND: Duration = Duration::from_secs(4);
/// Map frames that silent devices must have received after their watchdogs fired.
const HEARD_AFTER_WATCHDOG: u64 = 5;
/// No change for so long: the cluster is idle.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// How often the invariants are checked.
const WATCH: Duration = Duration::from_millis(24);
/// How often logs are checked: each time [`LOG_TAIL`] entries of every member are read.
const WATCH_LOGS: Duration = Duration::from_millis(480);
const LOG_TAIL: u64 = 24;

/// Runs one seed. One seed is one process: counters of tokio and of the engine are process-wide and would make a second
/// run differ from the first.
pub fn run(plan: &SimulationPlan) -> SimulationReport {
    raft::runtime::seed_thread(derive_seed(plan.seed, 1));
    monotonic_clock::set_thread_time(Some(Duration::ZERO));
    trace::start(plan.keep_trace);
    let panics = note_panics();
    let mut simulation = Simulation::new(plan);
    let broken = simulation.play().err();
    let mut verdict = simulation.verdict();
    verdict.broken.extend(broken);
    // A member survives a panic in a background task; a run with a panic fails.
    if verdict.broken.is_empty() {
        verdict.broken.extend(panics.lock().expect("no panic while locked").take());
    }
    if verdict.broken.is_empty() {
        verdict.void = simulation.void(&verdict);
    }
    // Members must not outlive the disks they write to, and the trace ends before they are torn down.
    let trace = trace::stop();
    monotonic_clock::set_thread_time(None);
    verdict.hash = trace.hash;
    verdict.events = trace.events;
    verdict.trace = trace.lines;
    verdict
}

/// Keeps the first panic of this process, wherever it is caught.
fn note_panics() -> Arc<Mutex<Option<String>>> {
    let (first, previous_hook) = (Arc::new(Mutex::new(None)), std::panic::take_hook());
    let noted = first.clone();
    std::panic::set_hook(Box::new(move |panic| {
        if let Ok(mut noted) = noted.lock() {
            noted.get_or_insert_with(|| panic.to_string());
        }
        previous_hook(panic);
    }));
    first
}

/// What the trace records of a member: its machine, term, leader, what it applied, and how many vote.
type TracedStatus = (u64, u64, Option<MemberId>, Option<u64>, usize);

pub(super) struct Simulation<'a> {
    pub plan: SimulationPlan,
    pub net: turmoil::Sim<'a>,
    /// What lies between the members (class `wide`).
    pub wide_area: Option<WideArea>,
    /// The last fault or repair.
    pub undisturbed_from: Duration,
    /// Of all large writes so far.
    pub large_write_bytes: usize,
    /// By how much all clocks were set together.
    pub common_step_ms: i64,
    pub machines: BTreeMap<u64, Arc<Machine>>,
    pub devices: BTreeMap<u64, Arc<Machine>>,
    pub shared: Rc<SimulationContext>,
    laws: Vec<Box<dyn Checker>>,
    pub rng: SmallRng,
    /// Machines that are off, and when they come back; `None`: when [`Simulation::bring_back`] is called.
    pub down: BTreeMap<u64, Option<Duration>>,
    pub repairs: Vec<(Duration, Repair)>,
    pub membership: Membership,
    pub rolling: RollingRestart,
    /// Maintenance to be done, and the random numbers that choose the member.
    pub tasks: VecDeque<(Duration, maintenance::MaintenanceTask)>,
    pub maintenance_rng: SmallRng,
    /// When the object store is available again.
    pub share_back: Option<Duration>,
    pub restored: Vec<Result<TrialRestore, String>>,
    pub crashes: u64,
    pub partitions: u64,
    pub coverage: BTreeMap<String, u64>,
    pub struck: Vec<usize>,
    leaders: BTreeSet<(u64, u64)>,
    installed: BTreeMap<u64, u64>,
    snapshots_installed: u64,
    watched: Duration,
    logs_watched: Duration,
    statuses_sent: Vec<TracedStatus>,
    acknowledged_when_healed: BTreeMap<u64, u64>,
    settled: bool,
    /// The machines whose member reported "healthy" when last asked.
    healthy: BTreeSet<u64>,
    /// Map frames until every watchdog had fired (class `patient`).
    heard_before_watchdog: u64,
}

impl Simulation<'_> {
    fn new(plan: &SimulationPlan) -> Simulation<'static> {
        let rng = SmallRng::seed_from_u64(derive_seed(plan.seed, 2));
        let mut net = turmoil::Builder::new()
            .rng_seed(derive_seed(plan.seed, 3))
            .tick_duration(plan.tick())
            .min_message_latency(Duration::from_micros(200))
            .max_message_latency(Duration::from_millis(2))
            .simulation_duration(Duration::from_secs(1 << 20))
            .tcp_capacity(1 << 16)
            // A dial into a partition never gives its port back.
            .ephemeral_ports(1024..=65535)
            .enable_random_order()
            .build();
        let backups = plan.backups().then(|| Arc::new(SimObjectStore::new(derive_seed(plan.seed, 6))));
        let shared = Rc::new(SimulationContext {
            backups,
            relay_traffic: plan.script.as_ref().is_some_and(|script| script.relay_traffic),
            uses_lock: plan.uses_lock(),
            snapshot_every: plan.snapshot_every(),
            ..SimulationContext::default()
        });
        let wide_area = plan.wide_area().map(|conditions| WideArea::new(conditions, derive_seed(plan.seed, 11)));
        let mut machines = BTreeMap::new();
        for number in 1..=plan.machines() {
            let machine = Arc::new(Machine::new(&format!("hs{number}"), number, plan.seed).across(wide_area.clone()));
            if plan.lying_disks {
                machine.disk.ignore_syncs();
            }
            machines.insert(number, machine.clone());
            let shared = shared.clone();
            let founders = plan.founders();
            net.host(machine.name.clone(), move || member::run_member(machine.clone(), founders, shared.clone()));
        }
        // Two addresses of the name lead nowhere: one refuses, one answers nothing at all.
        net.host("refusing", std::future::pending::<turmoil::Result>);
        net.host("vanished", std::future::pending::<turmoil::Result>);
        let names = machines.values().map(|machine| machine.name.as_str()).chain(["refusing", "vanished"]);
        let records: Vec<String> = names.map(|name| format!("{name}:{}", member::CLIENT_PORT)).collect();
        let chatty = plan.class != SeedClass::Patient;
        let mut devices = BTreeMap::new();
        for number in 101..101 + plan.devices {
            let machine = Arc::new(Machine::new(&format!("device{number}"), number, plan.seed));
            devices.insert(number, machine.clone());
            shared.devices.borrow_mut().insert(number, DeviceState::default());
            let (name, shared, records) = (machine.name.clone(), shared.clone(), records.clone());
            net.host(name.clone(), move || {
                member::run_device(machine.clone(), records.clone(), chatty, shared.clone())
            });
            net.partition(name, "vanished");
        }
        // No process runs there, so it needs no turns.
        net.crash("vanished");
        Simulation {
            plan: plan.clone(),
            net,
            wide_area,
            undisturbed_from: Duration::ZERO,
            large_write_bytes: 0,
            common_step_ms: 0,
            machines,
            devices,
            shared,
            laws: checkers(),
            rng,
            down: BTreeMap::new(),
            repairs: Vec::new(),
            membership: Membership::default(),
            rolling: RollingRestart::default(),
            tasks: plan.maintenance().into(),
            maintenance_rng: SmallRng::seed_from_u64(derive_seed(plan.seed, 7)),
            share_back: None,
            restored: Vec::new(),
            crashes: 0,
            partitions: 0,
            coverage: BTreeMap::new(),
            struck: Vec::new(),
            leaders: BTreeSet::new(),
            installed: BTreeMap::new(),
            snapshots_installed: 0,
            watched: Duration::ZERO,
            logs_watched: Duration::ZERO,
            statuses_sent: Vec::new(),
            acknowledged_when_healed: BTreeMap::new(),
            settled: false,
            healthy: BTreeSet::new(),
            heard_before_watchdog: 0,
        }
    }

    fn play(&mut self) -> Result<(), String> {
        self.form()?;
        self.storm()?;
        self.run_partial_failures()?;
        self.calm()?;
        self.trial_restore()?;
        self.examine(|law, sight| law.end(sight))?;
        // They hold for one history.
        self.laws.clear();
        self.run_disaster()
    }

    /// The first member founds, the others join, the operators create users, keys and registers.
    fn form(&mut self) -> Result<(), String> {
        let end = self.net.elapsed() + TIMEOUT;
        while !self.is_whole(self.plan.founders()) {
            if self.net.elapsed() > end {
                return Err(format!("the cluster did not come together: {}", self.describe()));
            }
            self.step()?;
        }
        self.shared.open.set(true);
        Ok(())
    }

    fn storm(&mut self) -> Result<(), String> {
        // Devices get in first: what goes wrong before anything was promised proves little.
        self.run_for(Duration::from_secs(2))?;
        let begin = self.net.elapsed();
        let is_wide = self.plan.class == SeedClass::Wide;
        let mut strikes: VecDeque<ScheduledFault> = self.plan.faults().into();
        let mut rolls_at = self.plan.restarts().then(|| rolling_restart::starts_at(self.plan.seed));
        // Across clouds the last fault lasts as long as the others.
        let is_lasting = |this: &Self| {
            is_wide && (!this.repairs.is_empty() || !this.down.is_empty() || this.undisturbed_from > this.net.elapsed())
        };
        let mut availability = Availability::default();
        let mut end = begin + self.plan.fault_phase();
        while self.net.elapsed() < end || is_lasting(self) {
            self.step()?;
            self.repair_due(false);
            let now = self.net.elapsed() - begin;
            while let Some(strike) = strikes.pop_front_if(|strike| strike.at <= now && !self.waits_for_target(strike)) {
                self.inject(&strike);
            }
            self.change_membership(now);
            self.run_maintenance(now);
            if rolls_at.take_if(|at| *at <= now).is_some() {
                self.begin_restarts();
            }
            self.roll();
            availability.observe(self);
            if let Some(next) = strikes.front().filter(|_| self.net.elapsed() >= end && self.needs_more_faults()) {
                end = begin + next.at;
            }
        }
        if let Some(strike) = strikes.front().filter(|strike| self.waits_for_target(strike)) {
            return Err(format!("a fault has found no target: {strike:?}"));
        }
        availability.check(self)
    }

    fn calm(&mut self) -> Result<(), String> {
        trace::event("healed", 0, &[]);
        self.repair_due(true);
        self.shared.history.borrow_mut().forbid_failed_writes(false);
        if self.plan.class == SeedClass::Wide {
            self.wait_for("members do not catch up", TIMEOUT, Self::is_intact)?;
        }
        self.shared.backups.as_ref().inspect(|backups| backups.make_reliable());
        self.finish_changes(TIMEOUT)?;
        if self.plan.restarts() {
            self.restart_after_recovery(TIMEOUT)?;
        }
        // A removed member that lost power stays off, so only their watchdog frees its devices.
        self.wait_for("devices stay with a machine that is off", TIMEOUT, Self::devices_left_dead_machines)?;
        self.wait_for_keep_alive_probes()?;
        self.isolate_follower();
        self.run_for(HEALED_WORK)?;
        // It may need a snapshot with all large writes in it, and the uplinks are still limited.
        if self.large_write_bytes > 0 && !self.is_intact() {
            self.wait_for("the follower does not catch up", TIMEOUT, Self::is_intact)?;
            self.run_for(HEALED_WORK)?;
        }
        self.settled = true;
        // The checks must have seen who is connected before a device disconnects.
        self.run_for(Duration::from_millis(100))?;
        let goes = self.any_device();
        self.switch_off(goes, Duration::from_secs(1));
        let before = self.acknowledged();
        self.run_for(HEALED_WORK)?;
        let after = self.acknowledged();
        for number in self.machines.keys() {
            let (before, after) = (before.get(number).unwrap_or(&0), after.get(number).unwrap_or(&0));
            self.acknowledged_when_healed.insert(*number, after - before);
        }
        if self.plan.seed.is_multiple_of(2) {
            self.shut_down_device();
        }
        self.shared.quiet.set(true);
        if self.plan.class == SeedClass::Patient {
            // A device that never sends notices a dead connection only by its watchdog. Then the workload goes on, so
            // that the new streams carry changes: the faults may have ended every stream at its start.
            self.run_for(stream::WATCHDOG + QUIET_PERIOD)?;
            self.heard_before_watchdog = self.shared.history.borrow().counts.frames;
            self.shared.quiet.set(false);
            // Under a policy that hides all devices there is little to send: the workload goes on until there was.
            for _ in 0..4 {
                self.run_for(HEALED_WORK)?;
                if self.frames_after_watchdog() >= HEARD_AFTER_WATCHDOG {
                    break;
                }
            }
            self.shared.quiet.set(true);
        }
        self.insist_on_final_policy()?;
        let time_limit = self.net.elapsed() + TIMEOUT;
        let (mut rests_since, mut rest) = (self.net.elapsed(), (BTreeMap::new(), 0));
        while self.net.elapsed() < rests_since + QUIET_PERIOD {
            self.step()?;
            let now = (self.revisions(), self.shared.history.borrow().counts.frames);
            // A member that receives a snapshot over a slow link shows no change until it has all of it.
            let is_catching_up = now.0.values().min() != now.0.values().max();
            if now != rest || is_catching_up || !self.all_connected() {
                (rests_since, rest) = (self.net.elapsed(), now);
            }
            if self.net.elapsed() > time_limit {
                return Err(format!("the cluster did not come to rest: {}", self.describe()));
            }
        }
        Ok(())
    }

    fn frames_after_watchdog(&self) -> u64 {
        self.shared.history.borrow().counts.frames - self.heard_before_watchdog
    }

    fn all_connected(&self) -> bool {
        self.shared.devices.borrow().values().all(|device| device.connected.is_some() || device.off)
    }

    fn devices_left_dead_machines(&self) -> bool {
        let is_off_for_good = |machine: u64| self.down.get(&machine) == Some(&None);
        !self.shared.devices.borrow().values().filter_map(|device| device.connected).any(is_off_for_good)
    }

    fn any_device(&mut self) -> u64 {
        let place = self.random() as usize % self.devices.len();
        *self.devices.keys().nth(place).expect("there are devices")
    }

    /// One follower is cut off from the other members for a while, and its devices notice nothing: when it has caught
    /// up, they must have received all they missed, on the streams they have.
    fn isolate_follower(&mut self) {
        let leader = self.leader();
        let serving: BTreeSet<u64> =
            self.shared.devices.borrow().values().filter_map(|device| device.connected).collect();
        let Some(member) = serving.into_iter().find(|member| Some(*member) != leader) else { return };
        trace::event("left behind", member, &[]);
        let until = self.net.elapsed() + LEFT_BEHIND;
        let name = self.machines[&member].name.clone();
        for other in self.other_members(member) {
            self.cut(name.clone(), other, until);
        }
    }

    /// One device is shut down and closes its connections.
    pub fn shut_down_device(&mut self) {
        let device = self.any_device();
        trace::event("device shut down", device, &[]);
        self.net.crash(self.devices[&device].name.clone());
        if let Some(device) = self.shared.devices.borrow_mut().get_mut(&device) {
            device.switch_off();
        }
    }

    /// After everything else one more policy, at whichever member takes it.
    fn insist_on_final_policy(&mut self) -> Result<(), String> {
        let end = self.net.elapsed() + TIMEOUT;
        let mut again = self.net.elapsed() + Duration::from_secs(1);
        while !self.shared.last_word.get() {
            self.step()?;
            self.repair_due(false);
            if self.net.elapsed() < again {
                continue;
            }
            again += Duration::from_secs(2);
            let by = self.shared.up.borrow().keys().next().copied();
            by.map(|by| self.send(by, MemberCommand::SetFinalPolicy));
            if self.net.elapsed() > end {
                return Err(format!("no member takes a policy after recovery: {}", self.describe()));
            }
        }
        Ok(())
    }

    pub fn run_for(&mut self, span: Duration) -> Result<(), String> {
        let end = self.net.elapsed() + span;
        while self.net.elapsed() < end {
            self.step()?;
            self.repair_due(false);
        }
        Ok(())
    }

    pub fn wait_for(&mut self, why: &str, time_limit: Duration, done: impl Fn(&Self) -> bool) -> Result<(), String> {
        let end = self.net.elapsed() + time_limit;
        while !done(self) {
            self.step()?;
            self.repair_due(false);
            if self.net.elapsed() > end {
                return Err(format!("{why}: {}", self.describe()));
            }
        }
        Ok(())
    }

    pub fn step(&mut self) -> Result<(), String> {
        trace::set_now(self.net.elapsed());
        monotonic_clock::set_thread_time(Some(self.net.elapsed()));
        self.shared.dialled_again.set(None);
        let stepped = self.net.step();
        if let Some(death) = self.shared.deaths.borrow().first() {
            return Err(death.clone());
        }
        stepped.map_err(|error| format!("a host failed: {error}"))?;
        if self.net.elapsed() >= self.watched + WATCH {
            self.watched = self.net.elapsed();
            self.examine(|law, sight| law.watch(sight))?;
        }
        Ok(())
    }

    fn examine(
        &mut self,
        look: impl Fn(&mut dyn Checker, &Observation<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        let (states, statuses) = (self.states(), self.statuses());
        self.record_statuses(&statuses);
        let mut logs: BTreeMap<u64, Vec<LogEntryInfo>> = BTreeMap::new();
        if self.net.elapsed() >= self.logs_watched + WATCH_LOGS {
            self.logs_watched = self.net.elapsed();
            self.healthy.clear();
            for (member, running) in &*self.shared.up.borrow() {
                self.healthy.extend(node::verdict(&running.cluster).is_healthy().then_some(*member));
                let log = running.cluster.newest_entries(LOG_TAIL);
                logs.insert(*member, log.map_err(|error| format!("hs{member}: its log cannot be read: {error}"))?);
            }
        }
        let (history, devices) = (self.shared.history.borrow(), self.shared.devices.borrow());
        let sight = Observation {
            at: self.net.elapsed(),
            majority_time_ms: self.majority_time_ms(),
            states: &states,
            statuses: &statuses,
            logs: &logs,
            members: &self.membership.expected(self.plan.founders()),
            liveness: self.liveness(&statuses),
            healthy: &self.healthy,
            stream_fates: &self.stream_fates(),
            settled: self.settled,
            acknowledged_when_healed: &self.acknowledged_when_healed,
            history: &history,
            devices: &devices,
            restored: &self.restored,
        };
        for law in &mut self.laws {
            look(law.as_mut(), &sight).map_err(|broken| format!("{}: {broken}", law.name()))?;
        }
        Ok(())
    }

    fn record_statuses(&mut self, statuses: &BTreeMap<u64, RaftStatus>) {
        let standing = |(member, status): (&u64, &RaftStatus)| {
            (*member, status.term, status.leader, status.applied, status.voters.len())
        };
        if !self.statuses_sent.iter().copied().eq(statuses.iter().map(standing)) {
            self.statuses_sent = statuses.iter().map(standing).collect();
            trace::event("statuses", 0, describe(statuses).as_bytes());
        }
        for (member, status) in statuses {
            if let Some(leader) = status.leader {
                self.leaders.insert((status.term, leader.0));
            }
            // A log that begins behind what was applied a moment ago came with a snapshot.
            let applied = status.applied.unwrap_or(0);
            let before = self.installed.insert(*member, applied).unwrap_or(0);
            if before > 0 && status.purged.unwrap_or(0) > before {
                self.snapshots_installed += 1;
            }
        }
    }

    pub fn states(&self) -> BTreeMap<u64, Arc<State>> {
        self.shared.up.borrow().iter().map(|(member, running)| (*member, running.cluster.latest())).collect()
    }

    pub fn statuses(&self) -> BTreeMap<u64, RaftStatus> {
        self.shared.up.borrow().iter().map(|(member, running)| (*member, running.cluster.status())).collect()
    }

    pub fn revisions(&self) -> BTreeMap<u64, Revision> {
        self.states().iter().map(|(member, state)| (*member, state.revision())).collect()
    }

    pub fn acknowledged(&self) -> BTreeMap<u64, u64> {
        self.shared.history.borrow().acknowledged_by.clone()
    }

    pub fn leader(&self) -> Option<u64> {
        let up = self.shared.up.borrow();
        let leaders = up.iter().filter(|(_, running)| running.cluster.is_leader());
        leaders.map(|(member, running)| (running.cluster.status().term, *member)).max().map(|(_, member)| member)
    }

    pub fn is_whole(&self, members: u64) -> bool {
        let up = self.shared.up.borrow();
        up.len() as u64 == members
            && self.shared.objects.borrow().registers.len() == 3
            && up.values().all(|running| {
                let status = running.cluster.status();
                status.voters.len() as u64 == members && !status.joint
            })
    }

    pub fn describe(&self) -> String {
        let down: Vec<u64> = self.down.keys().copied().collect();
        format!("{}; down {down:?}", describe(&self.statuses()))
    }

    pub fn random(&mut self) -> u32 {
        self.rng.random()
    }
}

fn describe(statuses: &BTreeMap<u64, RaftStatus>) -> String {
    let members = statuses.iter().map(|(member, status)| {
        format!(
            "hs{member}: term {} leader {:?} applied {} voters {}",
            status.term,
            status.leader.map(|leader| leader.0),
            status.applied.unwrap_or(0),
            status.voters.len()
        )
    });
    members.collect::<Vec<_>>().join("; ")
}
