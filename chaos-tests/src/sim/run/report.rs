//! What a run has exercised, and whether that is enough to count as a pass.

use super::{HEARD_AFTER_WATCHDOG, Simulation};
use crate::sim::plan::{SeedClass, SimulationPlan, SimulationReport};

impl Simulation<'_> {
    pub(super) fn verdict(&self) -> SimulationReport {
        let mut coverage = self.coverage.clone();
        coverage.extend(self.shared.upkeep.borrow().iter().map(|(what, count)| (format!("upkeep / {what}"), *count)));
        coverage.extend(self.shared.features.borrow().iter().map(|(what, count)| (format!("upkeep / {what}"), *count)));
        if self.rolling.restarted > 0 {
            coverage.insert("upkeep / restarted as planned".into(), self.rolling.restarted);
        }
        if !self.restored.is_empty() {
            coverage.insert("upkeep / backup restored on trial".into(), self.restored.len() as u64);
        }
        let history = self.shared.history.borrow();
        let counts = history.counts;
        SimulationReport {
            seed: self.plan.seed,
            class: self.plan.class.name().into(),
            acknowledged: counts.acknowledged,
            refused: counts.refused,
            unanswered: counts.unanswered,
            reads: counts.reads,
            operations: history.operations.iter().filter(|operation| operation.end.is_some()).count() as u64,
            registrations: counts.registrations,
            logins: counts.logins,
            policies: counts.policies,
            frames: counts.frames,
            streams: self.shared.devices.borrow().values().map(|device| device.streams).sum(),
            crashes: self.crashes,
            partitions: self.partitions,
            snapshots_installed: self.snapshots_installed,
            leaders: self.leaders.len() as u64,
            strikes: self.struck.clone(),
            coverage,
            simulated_secs: self.net.elapsed().as_secs_f64(),
            ..SimulationReport::default()
        }
    }

    /// Whether the fault phase goes on: a random schedule may have spared the leader, or never left the cluster whole
    /// for a replacement. A shortened schedule is injected to its end.
    pub(super) fn needs_more_faults(&self) -> bool {
        let changes_members = matches!(self.plan.class, SeedClass::Churn | SeedClass::Rough);
        self.plan.only.is_some()
            || (changes_members && !self.membership.has_begun())
            || self.required_faults().iter().any(|(_, had, least)| had < least)
    }

    /// What is counted, how many there were, and how many there must be. A shortened schedule needs no faults.
    fn required_faults(&self) -> Vec<(&'static str, u64, u64)> {
        let faults = self.struck.len() as u64;
        if self.plan.script.is_some() {
            // One that finds its member down is left out.
            vec![("faults", faults, self.plan.faults().len().div_ceil(2) as u64)]
        } else if self.plan.only.is_some() {
            Vec::new()
        } else if self.plan.class == SeedClass::Wide {
            vec![("faults", faults, 1)]
        } else {
            vec![
                ("faults", faults, 5),
                ("crashes or partitions", self.crashes + self.partitions, 2),
                ("leaders", self.leaders.len() as u64, 2),
            ]
        }
    }

    /// What a run of this class must have exercised.
    pub(super) fn void(&self, verdict: &SimulationReport) -> Vec<String> {
        let uses = |words: &[&str]| -> u64 {
            let features = self.shared.features.borrow();
            features
                .iter()
                .filter(|(what, _)| words.iter().any(|word| what.contains(word)))
                .map(|(_, count)| count)
                .sum()
        };
        let mut owed = vec![
            ("acknowledged writes", verdict.acknowledged, 150),
            ("answered operations on registers", verdict.operations, 60),
            ("certain reads", verdict.reads, 20),
            ("registrations", verdict.registrations, self.plan.devices + 5),
            ("map frames", verdict.frames, 20),
            (
                "changes of services and attributes",
                uses(&["service", "attribute", "api key", "host advertised", "host drained"]),
                10,
            ),
        ];
        if self.plan.script.is_some() {
            // Scripts are shorter, and stop the workload for much of their time.
            owed.iter_mut().for_each(|(_, _, least)| *least /= 2);
        }
        if self.plan.class == SeedClass::Patient {
            owed.push(("map frames after the watchdog", self.frames_after_watchdog(), HEARD_AFTER_WATCHDOG));
        }
        if self.plan.uses_lock() {
            owed.push(("enabled tailnet locks", uses(&["enable lock"]), 1));
        }
        if self.plan.restarts() {
            owed.push(("planned restarts", self.rolling.restarted, SimulationPlan::FOUNDERS));
        }
        owed.extend(self.required_faults());
        match self.plan.class {
            _ if self.plan.script.is_some() || self.plan.only.is_some() => {}
            SeedClass::Churn => owed.push(("members that came and went", self.membership.changes, 4)),
            SeedClass::Rough => owed.push(("members that were replaced", self.membership.changes, 1)),
            SeedClass::Trio | SeedClass::Patient | SeedClass::Wide => {}
        }
        let missed = owed.into_iter().filter(|(_, had, owed)| had < owed);
        missed.map(|(what, had, owed)| format!("{had} {what} instead of at least {owed}")).collect()
    }
}
