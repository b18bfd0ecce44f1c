//! Free disk space, and what happens when it runs out.
//!
//! Every member keeps a reserve file. When free space falls below a limit, or a write fails because the disk is full,
//! the reserve is deleted: that is enough to read, to store votes and to stop cleanly. The member then reports it,
//! transfers its leadership and refuses writes; other members continue, and followers accept entries while they fit.
//! With enough free space the reserve is restored, without an operator.

use std::{io, path::Path};

use serde::{Deserialize, Serialize};
use world::Disk;

use crate::interface::options::SpaceLimits;

/// The reserve's name in the member's folder.
pub const RESERVE_FILE: &str = "reserve";

impl SpaceLimits {
    /// Free bytes at which the alarm ends (the reserve counts as free by then): the reserve fits, plus an eighth of the
    /// limit, so that the alarm does not toggle.
    fn enough(&self) -> u64 {
        self.low_bytes + self.low_bytes / 8 + self.reserve_bytes
    }

    /// Below this, even followers accept no entries: the rest is needed for votes and a clean stop.
    fn floor(&self) -> u64 {
        self.low_bytes / 8
    }
}

/// Free space on a member's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskSpace {
    /// Free bytes for unprivileged processes.
    pub free: u64,
    /// Too little: writes are refused.
    pub short: bool,
    /// Additional free bytes that end the alarm.
    pub needed: u64,
    /// Even a follower's entries are refused.
    pub exhausted: bool,
}

/// Computes the next value from the previous one and the free bytes.
pub fn next_disk_space(before: DiskSpace, free: u64, space: SpaceLimits) -> DiskSpace {
    let short = if before.short { free < space.enough() } else { free < space.low_bytes };
    DiskSpace {
        free,
        short,
        needed: if short { space.enough().saturating_sub(free) } else { 0 },
        exhausted: short && free < space.floor(),
    }
}

/// Frees the reserve.
pub fn free_reserve(disk: &dyn Disk, folder: &Path) -> io::Result<()> {
    disk.remove(&folder.join(RESERVE_FILE))
}

/// Called before the database is opened: an almost full disk gets the reserve's space first.
pub fn free_reserve_if_low(disk: &dyn Disk, folder: &Path, space: SpaceLimits) {
    if let Ok(Some(free)) = disk.free_bytes(folder)
        && free < space.low_bytes
        && let Err(error) = free_reserve(disk, folder)
    {
        tracing::warn!(%error, "cannot free the disk reserve");
    }
}

/// Creates the reserve, unless it exists or would itself fill the disk.
pub fn keep_reserve(disk: &dyn Disk, folder: &Path, space: SpaceLimits, free: u64) -> io::Result<()> {
    let path = folder.join(RESERVE_FILE);
    match disk.size(&path)? {
        Some(size) if size == space.reserve_bytes => Ok(()),
        _ if free < space.low_bytes + space.reserve_bytes => Ok(()),
        _ => disk.allocate(&path, space.reserve_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_space_ends_when_the_reserve_fits() {
        let space = SpaceLimits { low_bytes: 800, reserve_bytes: 100 };
        let fine = next_disk_space(DiskSpace::default(), 800, space);
        assert!(!fine.short && fine.needed == 0);
        let short = next_disk_space(fine, 799, space);
        assert!(short.short && !short.exhausted && short.needed == 201);
        // Freed, the reserve counts as free.
        let short = next_disk_space(short, 899, space);
        assert!(short.short && short.needed == 101);
        assert!(next_disk_space(short, 999, space).short);
        assert_eq!(next_disk_space(short, 1000, space), DiskSpace { free: 1000, ..DiskSpace::default() });
        assert!(next_disk_space(short, 99, space).exhausted);
    }
}
