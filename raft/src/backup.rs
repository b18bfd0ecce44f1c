//! Backups: everything needed to restore a cluster, stored in a folder or bucket.
//!
//! | module | holds |
//! |---|---|
//! | [`mod@format`] | the two file types: full backup, log segment |
//! | [`repository`] | the backups of a cluster: list, read, write and verify, prune |
//! | [`mod@folder`] | a folder as object storage; buckets are in the crate `bucket` |
//! | [`agent`] | the task that makes backups: which member, and what is due |
//! | [`audit_copy`] | the copy of the audit log |
//! | [`probe`] | whether the storage can be used, and what is missing |
//! | [`mod@replay`] | from a repository to the State at a point in time |
//! | [`recovery_key`] | the key that opens the secrets in it |
//! | [`restore`] | from a State to a member's folder: the same tailnet as a new cluster of one |
//! | [`mod@recover`] | the same from what is left of a member's folder |
//! | [`succession`], [`tailnet_key`] | how the new cluster stops the old one, and why nobody else can |
//!
//! The leader writes the cluster's repository; when it has no storage for backups, or nothing was archived for a while,
//! another member does. Secrets are sealed in State and therefore in backups; the sealing key is included, wrapped with
//! the recovery key, which no member stores.

mod agent;
mod audit_copy;
mod folder;
pub mod format;
mod probe;
mod recover;
mod recovery_key;
mod replay;
mod repository;
pub mod restore;
mod succession;
mod tailnet_key;

use state_machine::codes::{self, ErrorCode};

pub use crate::{
    health::BackupHealth,
    sealing::{RECOVERY_SECRET, SealingKey},
};
pub use agent::run_backup_agent;
pub use folder::folder;
pub use format::{
    FullBackup, FullBackupHeader, LogSegmentHeader, full_from_file as read_full, full_to_file as write_full,
};
pub use probe::{StorageProbe, probe_storage};
pub use recover::{SurvivingMember, inspect_folder, inspect_folder_before, recover, sealing_key_of};
pub use recovery_key::RecoveryKey;
pub use replay::{ReplayResult, ReplayStart, contiguous_end, replay};
pub use repository::{BackupObject, BackupRepository, NOTE_FILE, RetentionPolicy, find_repositories};
pub use restore::{RestoredMember, RestoredState, restore_folder};
pub(crate) use succession::Lineage;
pub use succession::{
    Predecessors, Succession,
    exchange::{RunningMembers, find_running_members},
    succeeds,
    watch::watch_for_successor,
};
pub use tailnet_key::TailnetKey;
pub use world::ObjectStorage;

/// Where a member writes backups, if anywhere.
pub type CurrentStorage = Option<std::sync::Arc<dyn ObjectStorage>>;

/// A backup could not be made, read or used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("{path}: {source}")]
    Disk { path: String, source: std::io::Error },
    /// It was written, and stays there.
    #[error("{path} was written, but cannot be read: {source}")]
    NotReadBack { path: String, source: std::io::Error },
    /// The bytes are not what was written.
    #[error("{path} is damaged: {why}")]
    Damaged { path: String, why: String },
    /// No suitable backup.
    #[error("{0}")]
    Unusable(String),
    #[error("{0} is not a sealing key; use the sealing.key file from a member's data directory")]
    NoKey(String),
    #[error(transparent)]
    Start(#[from] crate::interface::error::StartError),
}

impl BackupError {
    /// Its entry in the table of error codes.
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            BackupError::Damaged { .. } => &codes::BACKUP_DAMAGED,
            BackupError::Disk { .. } | BackupError::NotReadBack { .. } => &codes::START_PLACE,
            BackupError::Unusable(_) => &codes::BACKUP_UNFIT,
            BackupError::NoKey(_) => &codes::RECOVERY_KEY_FILE,
            BackupError::Start(error) => error.code(),
        }
    }

    /// The process's exit code: 41 for damage, 1 otherwise, or what a start would say.
    pub fn exit_code(&self) -> i32 {
        match self {
            BackupError::Damaged { .. } => 41,
            BackupError::Disk { .. } | BackupError::NotReadBack { .. } => 16,
            BackupError::Unusable(_) | BackupError::NoKey(_) => 1,
            BackupError::Start(error) => error.exit_code(),
        }
    }
}

#[cfg(test)]
mod tests;
