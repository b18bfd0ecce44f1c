//! Writes a small file now and then, so that a disk that hangs or is read-only is noticed in an idle cluster too.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use crate::{health::STALLED_AFTER, member::core::MemberCore, storage::run_blocking};

const FILE: &str = "ready.probe";
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The last check.
#[derive(Default)]
pub struct WriteCheck {
    running_since: Option<Instant>,
    error: Option<String>,
}

/// Runs for the member's lifetime. A write that hangs blocks one thread of its own.
pub async fn check_writes(core: Arc<MemberCore>) {
    loop {
        sleep(CHECK_EVERY).await;
        let (disk, path) = (core.world.disk.clone(), core.quarantine_report.folder.join(FILE));
        core.health.inner().write_check.running_since = Some(Instant::now());
        let written = run_blocking(&core.world.disk, move || disk.note(&path, b"probe\n")).await.flatten();
        let error = written.err().map(|error| format!("refuses writes: {error}"));
        core.health.inner().write_check = WriteCheck { running_since: None, error };
    }
}

impl MemberCore {
    /// What is wrong with this member's disk, to follow "the disk".
    pub fn disk_failure(&self) -> Option<String> {
        let log_write = self.metrics.store.pace.running_for();
        let check = &self.health.inner().write_check;
        let waited = log_write.max(check.running_since.map(|at| at.elapsed()).unwrap_or_default());
        let hangs = (waited >= STALLED_AFTER).then(|| format!("has not completed a write for {} s", waited.as_secs()));
        hangs.or_else(|| check.error.clone())
    }
}
