//! Deletes the data of a member that has left its cluster.
//!
//! Deletes only hsraft's own files, by name: backups or a configuration in the folder are kept. A marker file remains,
//! so that a service that starts on the empty folder does not found a new cluster.

use std::{io, path::Path};

use state_machine::MemberId;
use world::Disk;

use crate::{
    error::StartError,
    identity::{self, MemberDir},
    quarantine::QUARANTINE_FILE,
    restart,
};

/// Files beside the database: of the log, the checks, and the relay.
const FILES: [&str; 11] = [
    identity::SEALING_KEY_FILE,
    identity::SEALING_KEY_NEXT_FILE,
    identity::JOINING_KEY_FILE,
    "derp.key",
    "synced",
    "scrubbed",
    "reserve",
    "backup.trial",
    "ready.probe",
    "metrics.scraped",
    QUARANTINE_FILE,
];
const FOLDERS: [&str; 3] = ["db", "snapshots", restart::FOLDER];
/// The lock is empty; the marker was just written.
const STAYS: [&str; 2] = ["LOCK.hsraft", identity::LEFT_FILE];

/// The folder's cluster id and member id; `None` for an unused folder.
pub fn owner(disk: &dyn Disk, folder: &Path) -> Result<Option<(String, MemberId)>, StartError> {
    let identity = MemberDir { disk, folder }.identity()?;
    Ok(identity.map(|identity| (identity.cluster_id.clone(), identity.member())))
}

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
    // Last: it identifies the owner of the rest.
    disk.remove(&folder.join(identity::FILE))?;
    let mut rest = disk.list(folder)?;
    rest.retain(|name| !STAYS.contains(&name.as_str()) && !FOLDERS.contains(&name.as_str()));
    Ok(rest)
}

/// Whether the folder contains no member's files.
pub fn is_untouched(disk: &dyn Disk, folder: &Path) -> io::Result<bool> {
    for file in FILES.iter().chain(&[identity::FILE, identity::LEFT_FILE]) {
        if disk.size(&folder.join(file))?.is_some() {
            return Ok(false);
        }
    }
    for below in FOLDERS {
        if !disk.list(&folder.join(below))?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Undoes an interrupted start in a folder that was unused before.
pub fn discard_new_member(disk: &dyn Disk, folder: &Path) -> io::Result<()> {
    if disk.list(folder)?.is_empty() {
        return Ok(());
    }
    wipe(disk, folder)?;
    disk.remove(&folder.join(identity::LEFT_FILE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_member_are_deleted() {
        let world = world::real::world();
        let (disk, folder) = (&*world.disk, tempfile::tempdir().unwrap());
        let path = |name: &str| folder.path().join(name);
        disk.create_dir_all(&path("db")).unwrap();
        disk.create_dir_all(&path("backups")).unwrap();
        let identity = identity::Identity { cluster_id: "abc".into(), member: 17, ..Default::default() };
        MemberDir { disk, folder: folder.path() }.put_identity(&identity).unwrap();
        for name in ["sealing.key", "db/000004.log", "backups/full", "config.yaml", "synced", "quarantine.txt"] {
            disk.write(&path(name), b"x").unwrap();
        }
        assert_eq!(owner(disk, folder.path()).unwrap(), Some(("abc".into(), MemberId(17))));

        let lock = disk.lock(folder.path()).unwrap();
        assert_eq!(wipe(disk, folder.path()).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        assert!(disk.read(&path("sealing.key")).unwrap().is_some(), "nothing is touched while somebody runs there");
        drop(lock);

        assert_eq!(wipe(disk, folder.path()).unwrap(), ["backups", "config.yaml"]);
        assert_eq!(owner(disk, folder.path()).unwrap(), None);
        assert_eq!(disk.list(folder.path()).unwrap(), ["LOCK.hsraft", "backups", "config.yaml", "db", "left"]);
        assert!(disk.list(&path("db")).unwrap().is_empty());
        assert!(!is_untouched(disk, folder.path()).unwrap(), "somebody left");
        discard_new_member(disk, folder.path()).unwrap();
        assert!(is_untouched(disk, folder.path()).unwrap());
        disk.write(&path("db/000004.log"), b"x").unwrap();
        assert!(!is_untouched(disk, folder.path()).unwrap());
        assert_eq!(disk.list(&path("backups")).unwrap(), ["full"]);
    }
}
