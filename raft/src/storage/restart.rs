//! Marks a member's folder during a restart by `hsraft member restart`.
//!
//! A member is drained for a restart, and no other member restarts at the same time. The restarting process holds a
//! lock in this folder, which the operating system releases when the process ends, however it ends. So the member can
//! detect that the process is gone ([`abandoned`]), and ends the drain itself.

use std::{
    io,
    path::{Path, PathBuf},
};

use world::Disk;

/// Below the member's folder.
pub const FOLDER: &str = "restart";
/// Exists from the start of the drain until its end.
const NOTE: &str = "under-way";

/// A running restart; holds the lock.
pub struct RestartLock<'a> {
    disk: &'a dyn Disk,
    folder: PathBuf,
    _lock: Box<dyn Send + Sync>,
}

impl<'a> RestartLock<'a> {
    /// Takes the lock. `AddrInUse`: another process restarts this member.
    pub fn lock(disk: &'a dyn Disk, data_dir: &Path) -> io::Result<RestartLock<'a>> {
        let folder = data_dir.join(FOLDER);
        disk.create_dir_all(&folder)?;
        let lock = disk.lock(&folder)?;
        Ok(RestartLock { disk, folder, _lock: lock })
    }

    /// Whether the member is drained for a restart, by this process or by one that ended too early.
    pub fn is_noted(&self) -> io::Result<bool> {
        Ok(self.disk.read(&self.folder.join(NOTE))?.is_some())
    }

    /// To be written before the member is drained.
    pub fn note(&self) -> io::Result<()> {
        self.disk.write(
            &self.folder.join(NOTE),
            b"This member is drained because it is being restarted: hsraft member restart\n",
        )
    }

    /// To be called when the drain has ended.
    pub fn forget(&self) -> io::Result<()> {
        self.disk.remove(&self.folder.join(NOTE))
    }
}

/// A restart whose process ended before the drain did.
pub fn abandoned<'a>(disk: &'a dyn Disk, data_dir: &Path) -> io::Result<Option<RestartLock<'a>>> {
    if !disk.list(&data_dir.join(FOLDER))?.iter().any(|name| name == NOTE) {
        return Ok(None);
    }
    match RestartLock::lock(disk, data_dir) {
        Ok(left) => Ok(left.is_noted()?.then_some(left)),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_is_abandoned_when_its_process_ended_too_early() {
        let world = world::real::world();
        let (disk, folder) = (&*world.disk, tempfile::tempdir().unwrap());
        let is_abandoned = || abandoned(disk, folder.path()).unwrap().is_some();
        assert!(!is_abandoned());

        let restarting = RestartLock::lock(disk, folder.path()).unwrap();
        let second = RestartLock::lock(disk, folder.path()).err().unwrap();
        assert_eq!(second.kind(), io::ErrorKind::AddrInUse);
        restarting.note().unwrap();
        assert!(!is_abandoned(), "it goes on");
        restarting.forget().unwrap();
        drop(restarting);
        assert!(!is_abandoned(), "it came to its end");

        let restarting = RestartLock::lock(disk, folder.path()).unwrap();
        restarting.note().unwrap();
        drop(restarting);
        let left = abandoned(disk, folder.path()).unwrap().unwrap();
        left.forget().unwrap();
        drop(left);
        assert!(!is_abandoned());
    }
}
