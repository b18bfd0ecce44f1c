//! Writes a small file now and then, so that a disk that hangs or is read-only is noticed in an idle cluster too. The
//! file tells the next process when and how this one ended.

use std::{io, path::Path, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use state_machine::Timestamp;
use tokio::time::{Instant, sleep};
use world::Disk;

use crate::{
    encoding::{decode, encode},
    health::{STALLED_AFTER, monitor::HealthMonitor},
    storage::run_blocking,
};

const FILE: &str = "ready.probe";
/// The file is overwritten in place, so it always has this length.
const FILE_BYTES: usize = 256;
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// A member keeps crashing if it has done so this often within [`CRASH_WINDOW`].
const CRASHES_MIN: usize = 3;
const CRASH_WINDOW: Duration = Duration::from_secs(900);
const CRASHES_KEPT: usize = 10;
/// It is stable again after this time, or after twice the time between its last two crashes.
const STABLE_AFTER: Duration = Duration::from_secs(45);

/// The last check.
#[derive(Default)]
pub struct WriteCheck {
    running_since: Option<Instant>,
    error: Option<String>,
    pub record: RunRecord,
    pub previous: Option<PreviousRun>,
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunRecord {
    alive_at: Timestamp,
    is_stopping: bool,
    /// The starts that followed a crash.
    crashes: Vec<Timestamp>,
}

/// The end of a member's previous process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreviousRun {
    /// Up to five seconds before it ended.
    pub alive_at: Timestamp,
    pub has_crashed: bool,
}

impl RunRecord {
    /// How often it has crashed and within what time, if it keeps crashing.
    pub fn recent_crashes(&self, now_ms: u64) -> Option<(usize, Duration)> {
        let (now, [.., before, last]) = (Timestamp(now_ms), &self.crashes[..]) else { return None };
        let is_stable = *last > now.after(STABLE_AFTER) || now.since(*last) > STABLE_AFTER.max(last.since(*before) * 2);
        (self.crashes.len() >= CRASHES_MIN && !is_stable).then(|| (self.crashes.len(), last.since(self.crashes[0])))
    }

    fn to_file(&self) -> Vec<u8> {
        let mut bytes = encode(self);
        bytes.resize(FILE_BYTES, 0);
        bytes
    }

    fn of_next_run(mut self, now: Timestamp) -> RunRecord {
        self.crashes.retain(|at| *at <= now && now.since(*at) <= CRASH_WINDOW && !self.is_stopping);
        self.crashes.extend((!self.is_stopping).then_some(now));
        self.crashes.drain(..self.crashes.len().saturating_sub(CRASHES_KEPT));
        RunRecord { alive_at: now, is_stopping: false, crashes: self.crashes }
    }
}

impl WriteCheck {
    /// Reads what the previous process has left. Earlier versions leave nothing that can be read.
    pub fn after_start(disk: &dyn Disk, folder: &Path, now: Timestamp) -> WriteCheck {
        let bytes = disk.read(&folder.join(FILE)).ok().flatten().unwrap_or_default();
        let Ok(record) = decode::<RunRecord>(&bytes) else { return WriteCheck::default() };
        let previous = Some(PreviousRun { alive_at: record.alive_at, has_crashed: !record.is_stopping });
        WriteCheck { record: record.of_next_run(now), previous, ..WriteCheck::default() }
    }
}

/// Runs for the member's lifetime. A write that hangs blocks one thread of its own.
pub async fn check_writes(health: Arc<HealthMonitor>) {
    loop {
        health.tracker.inner().write_check.running_since = Some(Instant::now());
        let error = health.write_run_record().await.err().map(|error| format!("refuses writes: {error}"));
        {
            let check = &mut health.tracker.inner().write_check;
            (check.running_since, check.error) = (None, error);
        }
        sleep(CHECK_EVERY).await;
    }
}

impl HealthMonitor {
    async fn write_run_record(&self) -> io::Result<()> {
        let record = self.tracker.inner().write_check.record.clone();
        let record = RunRecord { alive_at: Timestamp(self.replica.world.clock.now_ms()), ..record };
        let bytes = record.to_file();
        let (disk, path) = (self.replica.world.disk.clone(), self.replica.quarantine_report.folder.join(FILE));
        run_blocking(&self.replica.world.disk, move || disk.note(&path, &bytes)).await.flatten()
    }

    /// The end of this process is no crash.
    pub async fn note_deliberate_stop(&self) {
        self.tracker.inner().write_check.record.is_stopping = true;
        if let Err(error) = self.write_run_record().await {
            tracing::debug!(%error, "cannot record that the member stops deliberately");
        }
    }

    /// What is wrong with this member's disk, to follow "the disk".
    pub fn disk_failure(&self) -> Option<String> {
        let log_write = self.replica.metrics.store.pace.running_for();
        let check = &self.tracker.inner().write_check;
        let waited = log_write.max(check.running_since.map(|at| at.elapsed()).unwrap_or_default());
        let hangs = (waited >= STALLED_AFTER).then(|| format!("has not completed a write for {} s", waited.as_secs()));
        hangs.or_else(|| check.error.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn three_crashes_count_until_the_member_is_stable_or_is_stopped() {
        let after =
            |crashes: &[u64]| crashes.iter().fold(RunRecord::default(), |it, at| it.of_next_run(Timestamp(at * 1000)));
        let count = |record: &RunRecord, secs: u64| record.recent_crashes(secs * 1000).map(|(count, _)| count);
        assert_eq!(count(&after(&[10, 15]), 16), None);
        assert_eq!([21, 64, 66].map(|now| count(&after(&[10, 15, 20]), now)), [Some(3), Some(3), None]);
        assert_eq!([900, 1_300].map(|now| count(&after(&[10, 310, 610]), now)), [Some(3), None]);
        assert_eq!(count(&after(&[10, 2_000, 2_005]), 2_006), None, "the first is too long ago");
        let stopped = RunRecord { is_stopping: true, ..after(&[10, 15, 20]) };
        assert_eq!(count(&stopped.of_next_run(Timestamp(25_000)), 26), None);
    }

    #[test]
    fn the_next_process_reads_how_this_one_ended() {
        let (folder, disk) = (tempfile::tempdir().unwrap(), world::real::world().disk);
        let previous = || WriteCheck::after_start(&*disk, folder.path(), Timestamp(9_000)).previous;
        assert_eq!(previous(), None);
        for is_stopping in [false, true] {
            let record = RunRecord { alive_at: Timestamp(5_000), is_stopping, crashes: Vec::new() };
            disk.note(&folder.path().join(FILE), &record.to_file()).unwrap();
            assert_eq!(previous(), Some(PreviousRun { alive_at: Timestamp(5_000), has_crashed: !is_stopping }));
        }
    }

    #[test]
    fn the_longest_record_fits_the_file() {
        let late = Timestamp(9_999_999_999_999);
        let record = RunRecord { alive_at: late, is_stopping: false, crashes: vec![late; CRASHES_KEPT] };
        assert!(encode(&record).len() <= FILE_BYTES);
    }
}
