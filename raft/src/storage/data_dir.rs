//! What a data folder holds.
//!
//! In production the folder is a mount point: it belongs to root, cannot be renamed, and has files of others, such as
//! `lost+found`. So a member's files are known by name, and nothing else in the folder is read, moved or deleted.

mod replace;
#[cfg(test)]
mod tests;
mod wipe;

use std::{io, path::Path};

use world::Disk;

use crate::{
    interface::error::StartError,
    storage::{
        disk_space::RESERVE_FILE,
        identity::{self, MemberDirInfo},
        restart,
    },
};
pub(crate) use replace::Replacement;
pub use replace::{SET_ASIDE, resume, set_aside};
pub use wipe::{discard_new_member, wipe};

/// The report in the folder of a quarantined member.
pub(crate) const QUARANTINE_FILE: &str = "quarantine.txt";

/// What the member's configuration files last said.
pub const CONFIG_BASELINE_FILE: &str = "config.baseline";

/// The self-signed certificates of a relay, with their keys.
pub const SELF_SIGNED_FILE: &str = "self-signed.json";

/// The backup of data from an earlier release, from before its feature level was raised.
pub const PRE_UPGRADE_FILE: &str = "pre-upgrade.hsfull";

/// The index of the entry that is being applied after a start.
pub(crate) const APPLYING_FILE: &str = "applying";

/// A member's files, without its identity and the marker of one that left. Keys come first: they are deleted first.
const FILES: [&str; 15] = [
    identity::SEALING_KEY_FILE,
    identity::SEALING_KEY_NEXT_FILE,
    identity::JOINING_KEY_FILE,
    "derp.key",
    SELF_SIGNED_FILE,
    SYNC_MARK,
    "scrubbed",
    APPLYING_FILE,
    RESERVE_FILE,
    "backup.trial",
    "ready.probe",
    "metrics.scraped",
    CONFIG_BASELINE_FILE,
    PRE_UPGRADE_FILE,
    QUARANTINE_FILE,
];
const FOLDERS: [&str; 3] = ["db", SNAPSHOTS, restart::FOLDER];
/// Written with the first vote or log entry; a database without it is what a failed start leaves.
const SYNC_MARK: &str = "synced";
const SNAPSHOTS: &str = "snapshots";
/// Names that are neither a member's data nor worth a mention.
const UNREMARKABLE: [&str; 3] = ["LOCK.hsraft", "hsraft.sock", "lost+found"];

/// What a data folder holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Contents {
    /// No member: a new folder or volume, or one whose data was set aside.
    Empty,
    /// No member: a join was started and has not been completed.
    Joining,
    /// No member: it left its cluster, and its data was deleted.
    Left,
    Member(MemberDirInfo),
    /// A member that must not start again.
    Quarantined(Option<MemberDirInfo>),
    /// Files that belong to no known member, and why.
    Unidentified(String),
    /// A restore, a recovery or [`set_aside`] ended while it moved files; [`resume`] completes it.
    Interrupted,
}

impl Contents {
    /// Whether a cluster can be created, joined or restored here without the loss of any data.
    pub fn has_no_member(&self) -> bool {
        matches!(self, Contents::Empty | Contents::Joining | Contents::Left)
    }

    pub fn member(&self) -> Option<&MemberDirInfo> {
        match self {
            Contents::Member(member) | Contents::Quarantined(Some(member)) => Some(member),
            _ => None,
        }
    }
}

impl std::fmt::Display for Contents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Contents::Empty => f.write_str("no member"),
            Contents::Joining => f.write_str("no member (a join was started and has not been completed)"),
            Contents::Left => f.write_str("no member (it left its cluster)"),
            Contents::Member(it) => write!(f, "member {} of cluster {}", it.name, it.cluster_id),
            Contents::Quarantined(Some(it)) => write!(f, "quarantined member {} of cluster {}", it.name, it.cluster_id),
            Contents::Quarantined(None) => f.write_str("a quarantined member"),
            Contents::Unidentified(why) => write!(f, "data of an unknown member ({why})"),
            Contents::Interrupted => f.write_str("an interrupted restore, recovery or set-aside"),
        }
    }
}

/// Reads a few small files and takes no lock, so it works beside a running member and on a read-only volume.
pub fn contents(disk: &dyn Disk, folder: &Path) -> Result<Contents, StartError> {
    let list = |folder: &Path| disk.list(folder).map_err(|error| StartError::disk(folder, error));
    let names = list(folder)?;
    let has = |wanted: &str| names.iter().any(|name| name == wanted);
    if has(replace::JOURNAL) {
        return Ok(Contents::Interrupted);
    }
    Ok(match identity::member_dir_info(disk, folder) {
        Err(error @ StartError::Disk { .. }) => return Err(error),
        member if has(QUARANTINE_FILE) => Contents::Quarantined(member.ok().flatten()),
        Ok(Some(member)) => Contents::Member(member),
        Err(_) => Contents::Unidentified("the identity file cannot be decoded".into()),
        Ok(None) if has(SYNC_MARK) || !list(&folder.join(SNAPSHOTS))?.is_empty() => {
            Contents::Unidentified("the identity file is missing".into())
        }
        Ok(None) if has(identity::JOINING_KEY_FILE) => Contents::Joining,
        Ok(None) if has(identity::LEFT_FILE) => Contents::Left,
        Ok(None) => Contents::Empty,
    })
}

/// The condition for creating, joining and restoring a cluster in this folder.
pub fn require_no_member(disk: &dyn Disk, folder: &Path) -> Result<(), StartError> {
    match contents(disk, folder)? {
        found if found.has_no_member() => Ok(()),
        Contents::Interrupted => Err(StartError::Interrupted(folder.display().to_string())),
        found => Err(StartError::OtherMember(format!("{} contains {found}", folder.display()))),
    }
}

/// Refuses a folder whose files are partly moved: it would look like an empty or a damaged one.
pub(crate) fn require_complete(disk: &dyn Disk, folder: &Path) -> Result<(), StartError> {
    match disk.read(&folder.join(replace::JOURNAL)).map_err(|error| StartError::disk(folder, error))? {
        Some(_) => Err(StartError::Interrupted(folder.display().to_string())),
        None => Ok(()),
    }
}

/// Whether the folder has none of a member's files, not even those that a failed start leaves.
pub fn is_untouched(disk: &dyn Disk, folder: &Path) -> io::Result<bool> {
    Ok(member_files(disk, folder)?.is_empty())
}

/// The names of a member's files and non-empty folders that exist, the identity first.
pub fn member_files(disk: &dyn Disk, folder: &Path) -> io::Result<Vec<&'static str>> {
    let names = disk.list(folder)?;
    let mut found = Vec::new();
    for name in all_names().filter(|wanted| names.iter().any(|name| name == wanted)) {
        if !FOLDERS.contains(&name) || !disk.list(&folder.join(name))?.is_empty() {
            found.push(name);
        }
    }
    Ok(found)
}

/// The names of everything that is not hsraft's.
pub fn other_files(disk: &dyn Disk, folder: &Path) -> io::Result<Vec<String>> {
    let known = || all_names().chain(UNREMARKABLE).chain([SET_ASIDE, replace::STAGING, replace::JOURNAL]);
    let mut names = disk.list(folder)?;
    names.retain(|name| known().all(|known| known != name));
    Ok(names)
}

fn all_names() -> impl Iterator<Item = &'static str> {
    [identity::FILE, identity::LEFT_FILE].into_iter().chain(FILES).chain(FOLDERS)
}
