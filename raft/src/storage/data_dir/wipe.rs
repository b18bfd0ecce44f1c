//! Deletes the data of a member that has left its cluster.
//!
//! Deletes only hsraft's own files, by name: backups or a configuration in the folder are kept. A marker file remains,
//! so that a service that starts on the empty folder does not found a new cluster.

use std::{io, path::Path};

use world::Disk;

use super::{FILES, FOLDERS, other_files, replace::STAGING};
use crate::storage::identity;

/// Deletes a member's files from a folder that no process uses, keys first. Returns the names of other files.
pub fn wipe(disk: &dyn Disk, folder: &Path) -> io::Result<Vec<String>> {
    // Fails where the process still runs.
    let _lock = disk.lock(folder)?;
    disk.write(
        &folder.join(identity::LEFT_FILE),
        b"The member of this folder left its cluster, and its data was deleted.\n\
          Join again with: hsraft join. While this file exists, no new cluster is founded here.\n",
    )?;
    for file in FILES {
        disk.remove(&folder.join(file))?;
    }
    for below in FOLDERS.map(|name| folder.join(name)) {
        for name in disk.list(&below)? {
            disk.remove(&below.join(name))?;
        }
    }
    // An interrupted restore or recovery leaves a whole member there.
    if !disk.list(&folder.join(STAGING))?.is_empty() {
        disk.remove_folder(&folder.join(STAGING))?;
    }
    // Last: it identifies the owner of the rest.
    disk.remove(&folder.join(identity::FILE))?;
    other_files(disk, folder)
}

/// Undoes an interrupted start in a folder that was unused before.
pub fn discard_new_member(disk: &dyn Disk, folder: &Path) -> io::Result<()> {
    if super::is_untouched(disk, folder)? {
        return Ok(());
    }
    wipe(disk, folder)?;
    disk.remove(&folder.join(identity::LEFT_FILE))
}
