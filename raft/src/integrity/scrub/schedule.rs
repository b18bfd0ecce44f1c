//! Scrubs the disk once a week and on request.

use std::{
    sync::{Arc, MutexGuard},
    time::Duration,
};

use state_machine::findings;
use tokio::time::sleep;

use crate::{
    encoding::{decode, encode},
    integrity::{
        Integrity, damage,
        scrub::{ScrubReport, ScrubStatus, scrub_folder},
    },
    runtime::cluster_clock::age_ms,
    storage::database::OpenError,
};

/// A gigabyte in less than a minute, and a small load for any disk.
pub const BYTES_A_SECOND: u64 = 20 << 20;

const WEEK_MS: u64 = 7 * 24 * 3_600_000;
/// Interval of the check whether a week has passed.
const LOOK_EVERY: Duration = Duration::from_secs(600);
/// Result of the last scrub, in the member's folder.
const NOTE: &str = "scrubbed";

impl Integrity {
    fn scrubs(&self) -> MutexGuard<'_, ScrubStatus> {
        self.scrubbing.lock().expect("nobody panics while holding how reading goes")
    }

    pub fn scrubbing(&self) -> ScrubStatus {
        self.scrubs().clone()
    }

    /// Scrubs in the background, unless a scrub is running.
    pub fn begin_scrub(self: &Arc<Self>) -> ScrubStatus {
        let begin = !std::mem::replace(&mut self.scrubs().running, true);
        if begin {
            let integrity = self.clone();
            self.replica.tasks.spawn(async move {
                let done = integrity.scrub().await;
                let failed = done
                    .as_ref()
                    .err()
                    .map(|why| findings::integrity_check_failed(&integrity.replica.quarantine_report.name, why));
                integrity.health.tracker.report_findings(findings::integrity_check_failed::CODE, failed);
                let mut now = integrity.scrubs();
                now.running = false;
                match done {
                    Ok(done) => (now.last, now.error) = (Some(done), None),
                    Err(why) => now.error = Some(why),
                }
            });
        }
        self.scrubbing()
    }

    /// Scrubs this member's disk; damage quarantines it.
    pub async fn scrub(&self) -> Result<ScrubReport, String> {
        let folder = self.replica.quarantine_report.folder().to_path_buf();
        // Taken first: rows in memory reach the database at once or a moment later, never the other way round.
        let memory = self.replica.latest.borrow().clone();
        match scrub_folder(&folder, &self.replica.world.disk, Some(BYTES_A_SECOND), Some(memory)).await {
            Ok(mut done) => {
                done.at_ms = self.replica.world.clock.now_ms();
                self.health.tracker.report_scrubbed(done.at_ms);
                self.replica.metrics.scrubbed.set((done.at_ms / 1000) as i64);
                for file in &done.bad_snapshots {
                    tracing::error!(file, "damaged snapshot file; rebuilding it");
                }
                tracing::info!(
                    bytes = done.bytes,
                    entries = done.entries,
                    rows = done.rows,
                    seconds = done.took_ms / 1000,
                    "scrub finished and found no damage"
                );
                if let Err(error) = self.replica.world.disk.write(&folder.join(NOTE), &encode(&done)) {
                    tracing::warn!(%error, "cannot record the time of the scrub");
                }
                Ok(done)
            }
            Err(OpenError::Integrity(why)) => {
                damage::quarantine(self, &why).await;
                Err(why)
            }
            Err(OpenError::Io(error)) => {
                tracing::warn!(%error, "scrub failed; retrying");
                Err(error.to_string())
            }
        }
    }
}

/// Scrubs once a week for the member's lifetime.
pub async fn scrub_weekly(integrity: Arc<Integrity>) {
    let note =
        integrity.replica.world.disk.read(&integrity.replica.quarantine_report.folder().join(NOTE)).ok().flatten();
    let last = note.and_then(|bytes| decode::<ScrubReport>(&bytes).ok());
    if let Some(last) = &last {
        integrity.health.tracker.report_scrubbed(last.at_ms);
        integrity.replica.metrics.scrubbed.set((last.at_ms / 1000) as i64);
    }
    // A new member has just written all it has.
    let mut since = last.map_or_else(|| integrity.replica.world.clock.now_ms(), |last| last.at_ms);
    loop {
        sleep(LOOK_EVERY).await;
        let now = integrity.replica.world.clock.now_ms();
        if age_ms(since, now).is_none_or(|age| age >= WEEK_MS) && integrity.scrub().await.is_ok() {
            since = now;
        }
    }
}
