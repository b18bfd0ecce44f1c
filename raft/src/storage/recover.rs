//! Recovers the database at a start, and refuses it when synced data is missing.
//!
//! Every entry of the log is read once and its checksum, index and order are compared. A log is short (it is cut after
//! each snapshot), so this takes milliseconds.

use rocksdb::IteratorMode;
use serde::de::DeserializeOwned;
use state_machine::State;

use crate::{
    encoding::{
        self, WireLogId, WireStoredMembership, WireVote,
        types::{LogId, StoredMembership, Vote},
    },
    storage::{
        database::{Database, DatabaseOwner, OpenError, Table, damaged, integrity, key},
        sync_mark::SyncMark,
    },
};

/// Everything a database holds but the entries themselves.
#[derive(Debug, Default)]
pub struct RecoveredStore {
    pub marker: Option<DatabaseOwner>,
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    /// The last entry, or what was purged last.
    pub last: Option<LogId>,
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub state: LoadedState,
}

/// The loaded State, with a Debug form for [`RecoveredStore`].
#[derive(Default)]
pub struct LoadedState(pub State);

impl std::fmt::Debug for LoadedState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "State at revision {}", self.0.revision())
    }
}

impl RecoveredStore {
    /// The database never took part in Raft.
    pub fn is_empty(&self) -> bool {
        self.vote.is_none() && self.last.is_none() && self.applied.is_none()
    }

    /// The last entry this member holds, in the log or already applied: an installed snapshot is synced before the
    /// obsolete log is purged, and power may fail in between.
    pub fn end(&self) -> Option<LogId> {
        self.last.max(self.applied)
    }
}

pub(super) fn recover(database: &Database, mark: &SyncMark) -> Result<RecoveredStore, OpenError> {
    let purged = meta::<WireLogId>(database, key::PURGED)?.map(LogId::from);
    let last = check_log(database, purged, mark)?.or(purged);
    if mark.last.is_some_and(|synced| last.is_none_or(|last| last.index < synced.index)) {
        return Err(integrity(format!(
            "the log ends at {} but was synced up to {}: its tail is lost",
            show(last),
            show(mark.last)
        )));
    }
    let vote = meta::<WireVote>(database, key::VOTE)?.map(Vote::from);
    if mark.vote.is_some_and(|synced| !vote.is_some_and(|vote| vote >= synced)) {
        return Err(integrity("a vote that was synced is lost"));
    }
    let membership = meta::<WireStoredMembership>(database, key::MEMBERSHIP)?.unwrap_or_default();
    Ok(RecoveredStore {
        marker: meta(database, key::MARKER)?,
        vote,
        committed: meta::<Option<WireLogId>>(database, key::COMMITTED)?.flatten().map(Into::into),
        purged,
        last,
        applied: meta::<WireLogId>(database, key::APPLIED)?.map(Into::into),
        membership: if membership.seating.voters.is_empty() {
            StoredMembership::default()
        } else {
            membership.try_into().map_err(|error| integrity(format!("the membership is damaged: {error}")))?
        },
        state: LoadedState(load_state(database)?),
    })
}

fn show(id: Option<LogId>) -> String {
    id.map_or_else(|| "nothing".into(), |id| format!("index {} of term {}", id.index, id.leader_id.term))
}

fn meta<T: DeserializeOwned>(database: &Database, name: &[u8]) -> Result<Option<T>, OpenError> {
    let row = database.db.get_pinned_cf(database.table(Table::Meta), name).map_err(damaged)?;
    row.map(|row| encoding::decode(&row))
        .transpose()
        .map_err(|error| integrity(format!("{} is damaged: {error}", String::from_utf8_lossy(name))))
}

/// Reads all entries; the last one's id.
fn check_log(database: &Database, purged: Option<LogId>, mark: &SyncMark) -> Result<Option<LogId>, OpenError> {
    let first = purged.map_or(0, |purged| purged.index + 1);
    let mut last = purged;
    let mut found = false;
    for (expected, row) in (first..).zip(database.db.iterator_cf(database.table(Table::Log), IteratorMode::Start)) {
        let (name, value) = row.map_err(damaged)?;
        let index =
            <[u8; 8]>::try_from(&*name).map(u64::from_be_bytes).map_err(|_| integrity("a log key is damaged"))?;
        let entry = encoding::entry_from_row(&value)
            .map_err(|error| integrity(format!("log entry {index} is damaged: {error}")))?;
        if index != expected || entry.log_id.index != index {
            return Err(integrity(format!("log entry {expected} is missing, {index} follows")));
        }
        if last.is_some_and(|last| entry.log_id < last) {
            return Err(integrity(format!("log entry {index} is older than the one before it")));
        }
        if mark.last.is_some_and(|synced| synced.index == index && synced != entry.log_id) {
            return Err(integrity(format!("log entry {index} is not the one that was synced")));
        }
        last = Some(entry.log_id);
        found = true;
    }
    Ok(last.filter(|_| found))
}

fn load_state(database: &Database) -> Result<State, OpenError> {
    let mut rows = Vec::new();
    for row in database.db.iterator_cf(database.table(Table::State), IteratorMode::Start) {
        rows.push(row.map_err(damaged)?);
    }
    if rows.is_empty() {
        return Ok(State::default());
    }
    State::from_rows(rows).map_err(|error| integrity(format!("a row of the state is damaged: {error}")))
}
