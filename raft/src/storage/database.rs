//! The database handle, its tables, and the jobs of the writer.

use std::io;

use openraft::storage::IOFlushed;
use rocksdb::ColumnFamily;
use serde::{Deserialize, Serialize};
use tokio::sync::{oneshot, watch};

use super::open_db::OpenDb;
use crate::{
    encoding::types::{LogId, Types, Vote},
    interface::error::StartError,
};

/// The column families.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Table {
    /// Index (big endian) → entry.
    Log,
    /// Name → value: vote, purged, committed, applied, membership, marker.
    Meta,
    /// The rows of State.
    State,
}

impl Table {
    pub const ALL: [Table; 3] = [Table::Log, Table::Meta, Table::State];

    pub fn name(self) -> &'static str {
        match self {
            Table::Log => "log",
            Table::Meta => "meta",
            Table::State => "state",
        }
    }
}

/// Names in [`Table::Meta`].
pub mod key {
    pub const VOTE: &[u8] = b"vote";
    pub const PURGED: &[u8] = b"purged";
    pub const COMMITTED: &[u8] = b"committed";
    pub const APPLIED: &[u8] = b"applied";
    pub const MEMBERSHIP: &[u8] = b"membership";
    pub const MARKER: &[u8] = b"marker";
}

/// The database could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Something that was written is not there, or is not what was written.
    #[error("{0}")]
    Integrity(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// One row to write or to remove.
#[derive(Debug)]
pub enum RowChange {
    Put(Table, Vec<u8>, Vec<u8>),
    Delete(Table, Vec<u8>),
    /// From (inclusive) to (exclusive).
    DeleteRange(Table, Vec<u8>, Vec<u8>),
}

/// How a job changes the sync mark.
#[derive(Clone, Copy, Debug)]
pub enum MarkUpdate {
    Nothing,
    Appended(LogId),
    /// The log ends here now.
    Truncated(Option<LogId>),
    Voted(Vote),
}

/// Who waits for a job.
pub enum Waiter {
    Nobody,
    Log(IOFlushed<Types>),
    Someone(oneshot::Sender<io::Result<()>>),
}

pub struct WriteJob {
    pub changes: Vec<RowChange>,
    pub durability: Durability,
    pub note: MarkUpdate,
    pub waiter: Waiter,
    /// Number of the log job, for [`super::Store::written`].
    pub number: u64,
}

/// The database and the lock of its folder; dropping the last handle closes both.
pub struct Database {
    pub db: OpenDb,
    pub _lock: Box<dyn Send + Sync>,
    /// Dropped last: whoever waits for it finds the database closed and the folder unlocked.
    pub gone: watch::Sender<()>,
}

impl Database {
    pub fn table(&self, table: Table) -> &ColumnFamily {
        self.db.cf_handle(table.name()).expect("all column families are made when the database is opened")
    }
}

pub fn rocksdb_error(error: rocksdb::Error) -> io::Error {
    io::Error::other(error)
}

/// Whose database this is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseOwner {
    pub cluster_id: String,
    pub member: u64,
}

pub fn integrity(what: impl Into<String>) -> OpenError {
    OpenError::Integrity(what.into())
}

pub fn damaged(error: rocksdb::Error) -> OpenError {
    match error.kind() {
        rocksdb::ErrorKind::Corruption => integrity(format!("the database is damaged: {error}")),
        _ => OpenError::Io(rocksdb_error(error)),
    }
}

/// Whether a failure to read means that bytes changed.
pub(super) fn is_damage(error: &rocksdb::Error) -> bool {
    error.kind() == rocksdb::ErrorKind::Corruption
}

/// Keeps what kind of failure it was.
pub(super) fn read_error(error: rocksdb::Error) -> std::io::Error {
    match is_damage(&error) {
        true => std::io::Error::new(std::io::ErrorKind::InvalidData, error),
        false => rocksdb_error(error),
    }
}

/// What a write has to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// In order with everything else; lost with the power, unless something later was synced.
    Ordered,
    /// On disk.
    Synced,
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> StartError {
        match error {
            OpenError::Integrity(what) => StartError::Integrity(what),
            OpenError::Io(source) => StartError::Disk { path: "database".into(), source },
        }
    }
}
