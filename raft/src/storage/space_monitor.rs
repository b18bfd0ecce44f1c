//! Watches the free disk space.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep_until};
use world::Disk;

use crate::{
    interface::{metrics::Metrics, options::SpaceLimits},
    runtime::drills::DrillController,
    storage::disk_space::{DiskSpace, free_reserve, keep_reserve, next_disk_space},
};

/// Asking the file system takes microseconds.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Watches the free space for the member's lifetime.
pub async fn watch(
    disk: Arc<dyn Disk>,
    drills: DrillController,
    metrics: Metrics,
    folder: std::path::PathBuf,
    space: SpaceLimits,
    disk_space: tokio::sync::watch::Sender<DiskSpace>,
) {
    // Nothing to do where the disk does not report its free space.
    if !matches!(disk.free_bytes(&folder), Ok(Some(_))) {
        return;
    }
    let mut next = Instant::now();
    loop {
        let before = *disk_space.borrow();
        if let Ok(Some(free)) = disk.free_bytes(&folder) {
            // A drill may simulate an almost full disk: below the limit, but with space for acknowledged data.
            let free = if drills.disk_is_full() { free.min(space.low_bytes / 4) } else { free };
            let now = next_disk_space(before, free, space);
            if now.short && !before.short {
                tracing::error!(free, needed = now.needed, "disk almost full: refusing writes");
                if let Err(error) = free_reserve(&*disk, &folder) {
                    tracing::warn!(%error, "cannot free the disk reserve");
                }
            }
            if !now.short {
                match keep_reserve(&*disk, &folder, space, free) {
                    Ok(()) if before.short => tracing::info!(free, "enough free disk space again: accepting writes"),
                    Ok(()) => {}
                    Err(error) => tracing::warn!(%error, "cannot create the disk reserve"),
                }
            }
            metrics.disk_free.set(i64::try_from(free).unwrap_or(i64::MAX));
            metrics.disk_short.set(i64::from(now.short));
            disk_space.send_replace(now);
        }
        next = next.max(Instant::now()) + LOOK_EVERY;
        sleep_until(next).await;
    }
}
