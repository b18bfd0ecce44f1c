//! Sets a member's files aside inside its folder, and puts a new member in their place.
//!
//! The new member is written to `staging/` first, so a failure up to there changes nothing. Moving several files is not
//! atomic: while they move, a journal says what is left to do, no member starts, and [`resume`] completes the move.

use std::{
    io,
    path::{Path, PathBuf},
};

use state_machine::Timestamp;
use world::{Disk, World};

use super::member_files;
use crate::{interface::error::StartError, storage::disk_space};

/// Below the data folder: one data folder for each time, named after it.
pub const SET_ASIDE: &str = "set-aside";
pub(super) const STAGING: &str = "hsraft.staging";
/// `out NAME` while the old files move to `set-aside/NAME`, then `in NAME` while the staged ones move in.
pub(super) const JOURNAL: &str = "hsraft.moving";

/// A locked data folder whose member is about to be replaced.
pub(crate) struct Replacement<'a> {
    world: &'a World,
    folder: &'a Path,
    _lock: Box<dyn Send + Sync>,
}

impl<'a> Replacement<'a> {
    /// Fails while a member runs in the folder.
    pub fn begin(folder: &'a Path, world: &'a World) -> Result<Replacement<'a>, StartError> {
        let failed = |error| StartError::disk(folder, error);
        world.disk.create_dir_all(folder).map_err(failed)?;
        let lock = world.disk.lock(folder).map_err(failed)?;
        super::require_complete(&*world.disk, folder)?;
        // Of an attempt that was killed before it moved anything.
        world.disk.remove_folder(&folder.join(STAGING)).map_err(failed)?;
        Ok(Replacement { world, folder, _lock: lock })
    }

    /// Where the new member is to be written.
    pub fn staging(&self) -> PathBuf {
        self.folder.join(STAGING)
    }

    /// Deletes what was staged.
    pub fn abort(self) {
        if let Err(error) = self.world.disk.remove_folder(&self.staging()) {
            tracing::warn!(%error, "cannot delete {}", self.staging().display());
        }
    }

    /// Moves the old files out and the staged ones in. Returns where the old ones are, if there were any.
    pub fn commit(self) -> Result<Option<PathBuf>, StartError> {
        let (disk, folder) = (&*self.world.disk, self.folder);
        let moved = || {
            // It holds no data, and on a full volume the journal needs its space.
            disk_space::free_reserve(disk, folder)?;
            let name = unused_name(&disk.list(&folder.join(SET_ASIDE))?, Timestamp(self.world.clock.now_ms()));
            disk.write(&folder.join(JOURNAL), format!("out {name}").as_bytes())?;
            finish(disk, folder, true, &name)
        };
        moved().map_err(|error| StartError::disk(folder, error))
    }
}

/// `20260901T100000Z`, which sorts by time and needs no quotes in a shell.
fn unused_name(taken: &[String], now: Timestamp) -> String {
    let time = Timestamp(now.0 - now.0 % 1000).to_string().replace(['-', ':'], "");
    let mut names = std::iter::once(time.clone()).chain((2_u64..).map(|number| format!("{time}-{number}")));
    names.find(|name| !taken.contains(name)).expect("the names do not end")
}

/// Can be repeated from any point.
fn finish(disk: &dyn Disk, folder: &Path, moves_out: bool, name: &str) -> io::Result<Option<PathBuf>> {
    let (aside, staging) = (folder.join(SET_ASIDE).join(name), folder.join(STAGING));
    if moves_out {
        for file in member_files(disk, folder)? {
            disk.create_dir_all(&aside)?;
            disk.rename(&folder.join(file), &aside.join(file))?;
        }
        world::failpoint!("recover.aside.after");
        disk.write(&folder.join(JOURNAL), format!("in {name}").as_bytes())?;
    }
    // The identity last: the service starts only where it exists.
    for file in member_files(disk, &staging)?.into_iter().rev() {
        disk.rename(&staging.join(file), &folder.join(file))?;
    }
    disk.remove_folder(&staging)?;
    disk.remove(&folder.join(JOURNAL))?;
    Ok((!disk.list(&aside)?.is_empty()).then_some(aside))
}

/// Moves the files of a stopped member to a new folder below [`SET_ASIDE`] and returns it; `None` if there are none.
pub fn set_aside(folder: &Path, world: &World) -> Result<Option<PathBuf>, StartError> {
    Replacement::begin(folder, world)?.commit()
}

/// Completes an interrupted move. Returns where the old files are, if there were any.
pub fn resume(disk: &dyn Disk, folder: &Path) -> Result<Option<PathBuf>, StartError> {
    let failed = |error| StartError::disk(folder, error);
    let _lock = disk.lock(folder).map_err(failed)?;
    let path = folder.join(JOURNAL);
    let Some(journal) = disk.read(&path).map_err(failed)? else { return Ok(None) };
    let is_name = |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match String::from_utf8_lossy(&journal).split_once(' ') {
        Some((step @ ("out" | "in"), name)) if is_name(name) => {
            finish(disk, folder, step == "out", name).map_err(failed)
        }
        _ => Err(StartError::Integrity(format!("{} cannot be decoded", path.display()))),
    }
}
