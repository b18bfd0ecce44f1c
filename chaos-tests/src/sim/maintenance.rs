//! What operators do now and then, also during faults: certificates, CAs, keys; and outages of the object store for
//! backups. Drawn from its own random numbers, so that fault schedules do not change.

use std::time::Duration;

use raft::backup::{BackupRepository, ReplayStart, replay};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use state_machine::{Command, PresenceChange, Revision, SessionId};

use super::{host::derive_seed, member::MemberCommand, run::Simulation, trace};
use crate::checks::backups_restore::TrialRestore;

/// Longer than two periods of the task that fills the share, and than the silence after which another member does it.
const ARCHIVED_WITHIN: Duration = Duration::from_secs(60);

/// One thing to be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MaintenanceTask {
    RenewCertificate,
    RotateCa,
    RotateDataKey,
    RotateSealingKey,
    /// A linearizable read at every running member, just after the leader has failed. Only for scripts.
    ReadDuringFailover,
    /// A device closes its connections and stays off. Only for scripts.
    ShutDownDevice,
    /// A member's report of a stream commits when the device is already off, as after a timeout. Only for scripts.
    CommitLateSession,
    /// The object store does not answer for so long.
    ObjectStoreOutage(Duration),
}

/// What is to be done, and when, since the start of the fault phase.
pub fn tasks(seed: u64, storm: Duration, backups: bool) -> Vec<(Duration, MaintenanceTask)> {
    let mut rng = SmallRng::seed_from_u64(derive_seed(seed, 5));
    let mut tasks = Vec::new();
    let mut at = Duration::from_millis(rng.random_range(500..6000));
    while at < storm {
        let task = match rng.random_range(0..10) {
            0..4 => MaintenanceTask::RenewCertificate,
            4..7 => MaintenanceTask::RotateCa,
            7..8 => MaintenanceTask::RotateDataKey,
            _ => MaintenanceTask::ObjectStoreOutage(Duration::from_millis(rng.random_range(500..12_000))),
        };
        if backups || !matches!(task, MaintenanceTask::ObjectStoreOutage(_)) {
            tasks.push((at, task));
        }
        at += Duration::from_millis(rng.random_range(2000..9000));
    }
    tasks
}

/// Adds other sealing keys, at moments of their own.
pub fn and_sealing_keys(
    seed: u64,
    storm: Duration,
    mut tasks: Vec<(Duration, MaintenanceTask)>,
) -> Vec<(Duration, MaintenanceTask)> {
    let mut rng = SmallRng::seed_from_u64(derive_seed(seed, 9));
    let mut at = Duration::from_millis(rng.random_range(500..5000));
    while at < storm {
        tasks.push((at, MaintenanceTask::RotateSealingKey));
        at += Duration::from_millis(rng.random_range(2000..8000));
    }
    tasks.sort_by_key(|(at, _)| *at);
    tasks
}

impl Simulation<'_> {
    /// Does what is due.
    pub fn run_maintenance(&mut self, since_storm: Duration) {
        while let Some((_, task)) = self.tasks.pop_front_if(|(at, _)| *at <= since_storm) {
            let up: Vec<u64> = self.shared.up.borrow().keys().copied().collect();
            let (by, about) =
                (self.maintenance_rng.random_range(0..u64::MAX), self.maintenance_rng.random_range(0..u64::MAX));
            // A script must know which member is asked.
            let by = if self.plan.script.is_some() { 0 } else { by };
            let choose = |rng: u64| up.get(rng as usize % up.len().max(1)).copied();
            trace::event("upkeep", 0, format!("{task:?}").as_bytes());
            match (task, choose(by), choose(about)) {
                (MaintenanceTask::ObjectStoreOutage(lasting), ..) => {
                    if let Some(backups) = &self.shared.backups {
                        backups.set_unavailable(true);
                        self.share_back = Some(self.net.elapsed() + lasting);
                    }
                }
                (MaintenanceTask::RenewCertificate, Some(by), Some(about)) => {
                    let me = self.shared.up.borrow().get(&about).map(|running| running.cluster.me());
                    me.map(|member| self.send(by, MemberCommand::Renew(member)));
                }
                (MaintenanceTask::RotateCa, Some(by), _) => _ = self.send(by, MemberCommand::RotateCa),
                (MaintenanceTask::RotateDataKey, Some(by), _) => _ = self.send(by, MemberCommand::RotateDataKey),
                (MaintenanceTask::RotateSealingKey, Some(by), _) => _ = self.send(by, MemberCommand::RotateSealingKey),
                (MaintenanceTask::ReadDuringFailover, ..) => {
                    up.iter().for_each(|member| _ = self.send(*member, MemberCommand::ReadDuringFailover));
                }
                (MaintenanceTask::ShutDownDevice, ..) => self.shut_down_device(),
                (MaintenanceTask::CommitLateSession, Some(by), _) => self.commit_late_session(by),
                // No member runs.
                _ => {}
            }
        }
        if let Some(back) = self.share_back.filter(|back| *back <= self.net.elapsed()) {
            tracing::debug!(?back, "the share is back");
            self.share_back = None;
            self.shared.backups.as_ref().inspect(|backups| backups.set_unavailable(false));
        }
    }

    fn commit_late_session(&mut self, machine: u64) {
        let member = self.shared.up.borrow()[&machine].cluster.me();
        let changes = {
            let devices = self.shared.devices.borrow();
            let nodes = devices.values().filter(|device| device.off).filter_map(|device| device.node);
            nodes.map(|node| PresenceChange { node, session: SessionId(u64::MAX), here: true }).collect()
        };
        self.send(machine, MemberCommand::Propose(Box::new(Command::Presence { member, changes })));
    }

    /// At rest: waits until everything is archived, and restores it, from the newest and the oldest full backup.
    pub fn trial_restore(&mut self) -> Result<(), String> {
        let Some(backups) = self.shared.backups.clone() else { return Ok(()) };
        let end = self.net.elapsed() + ARCHIVED_WITHIN;
        let name = {
            let up = self.shared.up.borrow();
            let (_, running) = up.first_key_value().ok_or("no member runs")?;
            running.cluster.cluster_id().to_owned()
        };
        let disk = self.machines[&1].disk.clone();
        loop {
            let place = BackupRepository::new(std::sync::Arc::new(backups.image()), name.clone(), disk.clone());
            let items = block_on(place.items()).map_err(|error| error.to_string())?;
            let newest = self.revisions().values().max().copied().unwrap_or_default();
            if items.iter().map(|item| item.last()).max().is_some_and(|last| Revision(last) >= newest) {
                for begin in [ReplayStart::Newest, ReplayStart::OLDEST] {
                    // An object that is torn is skipped when a restore begins, but not when all are compared.
                    if begin == ReplayStart::Newest || backups.torn() == 0 {
                        let restored = block_on(replay(&place, None, begin)).map_err(|error| error.to_string());
                        self.restored.push(restored.map(|done| TrialRestore {
                            revision: done.state.revision(),
                            hash: done.state.hash(),
                            stopped: done.stopped,
                        }));
                    }
                }
                return Ok(());
            }
            if self.net.elapsed() > end {
                return Err(format!(
                    "backups restore: {} objects are stored and do not reach revision {newest}: {}",
                    items.len(),
                    self.describe()
                ));
            }
            self.run_for(Duration::from_millis(500))?;
        }
    }
}

/// Nothing here waits: the objects are a copy in memory, and a simulated disk works at once.
pub(super) fn block_on<T>(work: impl Future<Output = T>) -> T {
    futures::executor::block_on(work)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upkeep_is_its_seeds_and_every_task_comes_sooner_or_later() {
        let minute = Duration::from_secs(60);
        assert_eq!(tasks(3, minute, true), tasks(3, minute, true));
        let all: Vec<MaintenanceTask> =
            (0..20).flat_map(|seed| tasks(seed, minute, true)).map(|(_, task)| task).collect();
        for task in [MaintenanceTask::RenewCertificate, MaintenanceTask::RotateCa, MaintenanceTask::RotateDataKey] {
            assert!(all.contains(&task), "{task:?}");
        }
        assert!(all.iter().any(|task| matches!(task, MaintenanceTask::ObjectStoreOutage(_))));
        assert!(!tasks(3, minute, false).iter().any(|(_, task)| matches!(task, MaintenanceTask::ObjectStoreOutage(_))));
    }
}
