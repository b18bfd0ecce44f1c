//! What to simulate, and how a run ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};

use super::{
    disasters::Disaster,
    host::derive_seed,
    maintenance::{self, MaintenanceTask},
    scripts::Script,
    wide_area::Conditions,
};
use crate::nemesis::{self, ScheduledFault};

/// How much longer than planned the fault phase lasts at most.
const EXTENSION_MAX: Duration = Duration::from_secs(120);

/// What a seed is about. Everything else is the same in all classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SeedClass {
    /// Three members and all faults.
    Trio,
    /// Three members become five and three again during the faults.
    Churn,
    /// A machine is wiped during the faults and replaced; in the end one is restored to an earlier state.
    Rough,
    /// Devices never send anything: only their watchdog of two minutes notices a dead connection.
    Patient,
    /// Three or five members in different clouds; one fault at a time, for up to two minutes.
    Wide,
}

impl SeedClass {
    pub const ALL: [SeedClass; 5] =
        [SeedClass::Trio, SeedClass::Churn, SeedClass::Rough, SeedClass::Patient, SeedClass::Wide];

    /// Of ten seeds three are trios, one is wide, three churn, two are rough, and one is patient.
    pub fn of(seed: u64) -> SeedClass {
        match seed % 10 {
            1..=3 => SeedClass::Trio,
            4 => SeedClass::Wide,
            5..=7 => SeedClass::Churn,
            8 | 9 => SeedClass::Rough,
            _ => SeedClass::Patient,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            SeedClass::Trio => "trio",
            SeedClass::Churn => "churn",
            SeedClass::Rough => "rough",
            SeedClass::Patient => "patient",
            SeedClass::Wide => "wide",
        }
    }
}

/// What to simulate.
#[derive(Clone, Debug)]
pub struct SimulationPlan {
    pub seed: u64,
    pub class: SeedClass,
    /// Decides the cluster and its faults; the seed then only varies workload and timing.
    pub script: Option<Script>,
    pub devices: u64,
    /// How long faults are injected, in simulated time.
    pub storm: Duration,
    /// Only these faults of the schedule; all when absent.
    pub only: Option<BTreeSet<usize>>,
    /// Disks answer syncs without doing them: the checks must notice.
    pub lying_disks: bool,
    /// Remember every event as text.
    pub keep_trace: bool,
}

impl SimulationPlan {
    /// Members that found the cluster.
    pub const FOUNDERS: u64 = 3;

    /// Members of the cluster when the faults begin.
    pub fn founders(&self) -> u64 {
        match &self.script {
            Some(script) => script.members,
            None if self.class == SeedClass::Wide && self.seed / 10 % 2 == 1 => 5,
            None => SimulationPlan::FOUNDERS,
        }
    }

    /// How long faults begin, at least.
    pub fn fault_phase(&self) -> Duration {
        match &self.script {
            Some(script) => script.lasting,
            None if self.class == SeedClass::Wide => self.storm * 6,
            None => self.storm,
        }
    }

    /// The faults, in the order of their times. Those after the fault phase are injected only if a run needs more.
    pub fn faults(&self) -> Vec<ScheduledFault> {
        let (only, seed) = (self.only.as_ref(), derive_seed(self.seed, 4));
        let is_kept = |fault: &&ScheduledFault| only.is_none_or(|only| only.contains(&fault.number));
        match (&self.script, self.class) {
            (Some(script), _) => script.faults.iter().filter(is_kept).cloned().collect(),
            (None, SeedClass::Wide) => nemesis::wide_area_schedule(seed, self.machines(), self.fault_phase(), only),
            (None, _) => nemesis::fault_schedule(seed, self.machines(), self.fault_phase() + EXTENSION_MAX, only),
        }
    }

    /// What operators do besides the workload, and when.
    pub fn maintenance(&self) -> Vec<(Duration, MaintenanceTask)> {
        if let Some(script) = &self.script {
            return script.maintenance.clone();
        }
        let tasks = maintenance::tasks(self.seed, self.storm, self.backups());
        if self.restarts() { maintenance::and_sealing_keys(self.seed, self.storm, tasks) } else { tasks }
    }

    /// The network at the start, if the members are in different clouds.
    pub fn wide_area(&self) -> Option<Conditions> {
        match &self.script {
            Some(script) => script.wide_area.clone(),
            None => (self.class == SeedClass::Wide).then(|| nemesis::wide_area_conditions(derive_seed(self.seed, 10))),
        }
    }

    /// Machines a member may run on.
    pub fn machines(&self) -> u64 {
        if self.class == SeedClass::Churn { 5 } else { self.founders() }
    }

    /// Hosts are given turns of so long, and segments arrive at the beginning of a turn. Finer for some seeds; coarser
    /// where most of the time devices wait for their watchdogs, or segments are on their way.
    pub fn tick(&self) -> Duration {
        Duration::from_millis(match self.class {
            SeedClass::Patient | SeedClass::Wide => 8,
            _ if self.seed.is_multiple_of(7) => 2,
            _ => 6,
        })
    }

    /// Whether all members are restarted as planned, once during the faults and once after recovery, and get other
    /// sealing keys.
    pub fn restarts(&self) -> bool {
        let by_seed = self.class != SeedClass::Wide && (self.seed % 6 == 5 || self.seed % 60 == 30);
        self.script.as_ref().map_or(by_seed, |script| script.restarts)
    }

    /// Seven shares no factor with the numbers that choose classes and backups.
    pub fn uses_lock(&self) -> bool {
        self.script.is_none() && self.seed % 7 == 3
    }

    /// Whether the cluster has an object store for backups.
    pub fn backups(&self) -> bool {
        self.script.as_ref().map_or(self.seed % 4 == 1, |script| script.backups)
    }

    /// What ends a run with backups.
    pub fn disaster(&self, members: usize) -> Option<Disaster> {
        match &self.script {
            Some(script) => script.disaster,
            None => self.backups().then(|| Disaster::choose(derive_seed(self.seed, 12), members)),
        }
    }

    /// Often enough that snapshots are built, sent and installed in every run; but for every other run with backups,
    /// where the log is kept long enough to be archived in segments.
    pub fn snapshot_every(&self) -> u64 {
        match self.class {
            SeedClass::Wide if !self.script.as_ref().is_some_and(|script| script.backups) => 400,
            _ if self.script.as_ref().map_or(self.seed % 8 == 1, |script| script.backups) => 4000,
            _ => 80,
        }
    }
}

/// How a run ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SimulationReport {
    pub seed: u64,
    pub class: String,
    /// Equal seeds, equal hashes.
    pub hash: String,
    pub events: u64,
    /// Invariants that were broken; empty is good.
    pub broken: Vec<String>,
    /// What the run should have exercised and did not: then it proves nothing.
    pub void: Vec<String>,
    pub acknowledged: u64,
    pub refused: u64,
    pub unanswered: u64,
    pub reads: u64,
    /// Reads and writes of registers.
    pub operations: u64,
    pub registrations: u64,
    pub logins: u64,
    pub policies: u64,
    pub frames: u64,
    pub streams: u64,
    pub crashes: u64,
    pub partitions: u64,
    pub snapshots_installed: u64,
    pub leaders: u64,
    /// Injected faults, by their number in the schedule.
    pub strikes: Vec<usize>,
    /// "fault / phase" → how often.
    pub coverage: BTreeMap<String, u64>,
    pub simulated_secs: f64,
    /// Processor time of the process that ran it, where known.
    pub cpu_secs: f64,
    pub wall_secs: f64,
    #[serde(skip)]
    pub trace: Vec<String>,
}
