//! openraft's log on the [`Store`].
//!
//! The newest entries are cached in memory: an appended entry can be read before the writer has written it, and
//! replication and apply rarely read the database. The log state (first, last, vote) is cached here too; the database
//! only persists it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::{Arc, Mutex, MutexGuard},
};

use openraft::{
    EntryPayload, LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use state_machine::mutants;

use crate::{
    encoding::{
        WireLogId, WireVote, encode, entry_from_row, entry_to_row,
        types::{Entry, LogId, Types, Vote},
    },
    storage::{
        RecoveredStore, Store, WeakStore,
        database::{RowChange, Table, key},
    },
};

/// Bytes of one AppendEntries message. openraft counts entries only, gRPC counts bytes.
const MESSAGE_BYTES: usize = 1 << 20;

/// Bytes of written entries that are kept in memory.
const TAIL_BYTES: usize = 8 << 20;

/// Written entries that are kept in memory: two full AppendEntries messages. Small entries would not reach
/// [`TAIL_BYTES`] before the next snapshot, although only a member that catches up reads the older ones.
const TAIL_ENTRIES: usize = 2048;

/// One entry of a member's log, for comparing logs of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogEntryInfo {
    pub index: u64,
    pub term: u64,
    /// Of the row on disk, which holds the entry whole.
    pub checksum: u32,
}

/// What one entry costs beside its command.
const ENTRY_BYTES: usize = 96;

#[derive(Clone)]
pub struct Log {
    store: Store,
    cache: Arc<Mutex<LogCache>>,
}

/// A [`Log`] that does not keep the database open.
pub struct WeakLog {
    store: WeakStore,
    cache: Arc<Mutex<LogCache>>,
}

impl WeakLog {
    /// Nothing once the database is closed, or is about to be.
    pub fn upgrade(&self) -> Option<Log> {
        Some(Log { store: self.store.upgrade()?, cache: self.cache.clone() })
    }

    /// The term of the last vote that was synced, and the last index.
    pub fn position(&self) -> (u64, u64) {
        let cache = self.cache.lock().expect("no panic while locked");
        let last = cache.last.iter().chain(&cache.purged).map(|id| id.index).max();
        (cache.vote.map_or(0, |vote| vote.leader_id.term), last.unwrap_or_default())
    }
}

#[derive(Debug, Default)]
struct LogCache {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// The newest entries without a gap, by index, with the number of the job that writes them.
    tail: BTreeMap<u64, (Entry, u64)>,
    tail_bytes: usize,
    /// Number of the last job.
    jobs: u64,
}

pub fn size(entry: &Entry) -> usize {
    ENTRY_BYTES
        + match &entry.payload {
            EntryPayload::Normal(payload) => payload.0.len(),
            _ => 0,
        }
}

impl LogCache {
    fn push(&mut self, entry: Entry) {
        self.tail_bytes += size(&entry);
        self.tail.insert(entry.log_id.index, (entry, self.jobs));
    }

    /// Drops the oldest entries that can be read from the database.
    fn trim(&mut self, written: u64) {
        while (self.tail_bytes > TAIL_BYTES || self.tail.len() > TAIL_ENTRIES)
            && let Some(first) = self.tail.first_entry()
            && first.get().1 <= written
        {
            self.tail_bytes -= size(&first.remove().0);
        }
    }

    fn drop_where(&mut self, keep: impl Fn(u64) -> bool) {
        self.tail.retain(|index, _| keep(*index));
        self.tail_bytes = self.tail.values().map(|(entry, _)| size(entry)).sum();
    }
}

impl Log {
    pub fn new(store: Store, recovered: &RecoveredStore) -> Log {
        let cache = LogCache {
            vote: recovered.vote,
            committed: recovered.committed,
            purged: recovered.purged,
            last: recovered.last,
            ..LogCache::default()
        };
        Log { store, cache: Arc::new(Mutex::new(cache)) }
    }

    fn cache(&self) -> MutexGuard<'_, LogCache> {
        self.cache.lock().expect("nobody panics while holding the facts")
    }

    /// For holders that outlive the Raft engine.
    pub fn weak(&self) -> WeakLog {
        WeakLog { store: self.store.weak(), cache: self.cache.clone() }
    }

    /// The newest entries, oldest first, at most `count` of them.
    pub fn newest(&self, count: u64) -> io::Result<Vec<LogEntryInfo>> {
        let end = self.cache().last.map_or(0, |last| last.index + 1);
        let fact = |entry: &Entry| LogEntryInfo {
            index: entry.log_id.index,
            term: entry.log_id.leader_id.term,
            checksum: crc32c::crc32c(&entry_to_row(entry)),
        };
        Ok(self.read(end.saturating_sub(count), end, usize::MAX)?.iter().map(fact).collect())
    }

    pub fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        Ok(self.read(index, index + 1, usize::MAX)?.pop())
    }

    /// Has the engine apply nothing from this index on while it starts.
    pub fn forget_commit_from(&self, index: u64, applied: Option<LogId>) -> io::Result<()> {
        let before = self.entry(index - 1)?.map(|entry| entry.log_id).max(applied);
        let mut cache = self.cache();
        cache.committed = cache.committed.min(before);
        Ok(())
    }

    /// Replaces the commands of committed entries with nothing.
    pub async fn make_blank(&self, indexes: &BTreeSet<u64>) -> io::Result<()> {
        let mut changes = Vec::new();
        for &index in indexes {
            let Some(mut entry) = self.entry(index)?.filter(|it| matches!(it.payload, EntryPayload::Normal(_))) else {
                continue;
            };
            entry.payload = EntryPayload::Blank;
            changes.push(RowChange::Put(Table::Log, index.to_be_bytes().into(), entry_to_row(&entry)));
            let mut cache = self.cache();
            cache.tail.entry(index).and_modify(|(cached, _)| *cached = entry);
            cache.drop_where(|_| true);
        }
        self.store.write_durably(changes).await
    }

    /// Entries from `from` up to and without `to`, at most `bytes` of them but at least one.
    fn read(&self, from: u64, to: u64, bytes: usize) -> io::Result<Vec<Entry>> {
        // The database may still hold entries that were truncated or purged a moment ago; the cache does not.
        let (from, to, tail) = {
            let cache = self.cache();
            let first = cache.purged.map_or(0, |purged| purged.index + 1);
            let from = from.max(first);
            let to = to.min(cache.last.map_or(0, |last| last.index + 1));
            let tail: Vec<Entry> = if from < to {
                cache.tail.range(from..to).map(|(_, (entry, _))| entry.clone()).collect()
            } else {
                Vec::new()
            };
            (from, to, tail)
        };
        if from >= to {
            return Ok(Vec::new());
        }
        let mut entries: Vec<Entry> = Vec::new();
        let mut left = bytes;
        let until = tail.first().map_or(to, |entry| entry.log_id.index);
        self.store.read_log(from, until, |row| {
            let entry = entry_from_row(row)?;
            left = left.saturating_sub(size(&entry));
            entries.push(entry);
            Ok(left > 0)
        })?;
        for entry in tail {
            if left == 0 {
                break;
            }
            left = left.saturating_sub(size(&entry));
            entries.push(entry);
        }
        let gap = entries.windows(2).any(|pair| pair[0].log_id.index + 1 != pair[1].log_id.index);
        if gap {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the log has a gap"));
        }
        Ok(entries)
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = match range.end_bound() {
            Bound::Included(index) => index.saturating_add(1),
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        self.read(from, to, usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.cache().vote)
    }

    /// Never starts later than requested: entries purged during slow replication must not become a gap in a follower's
    /// log. openraft takes an empty result for a heartbeat and asks again.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let entries = self.read(start, end, MESSAGE_BYTES)?;
        if entries.first().is_some_and(|entry| entry.log_id.index != start) {
            tracing::debug!(start, "the log was purged while it was being read");
            return Ok(Vec::new());
        }
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let cache = self.cache();
        Ok(LogState { last_purged_log_id: cache.purged, last_log_id: cache.last })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        world::failpoint!("vote.save.before", Err);
        if mutants::is_active("vote-not-persisted") {
            self.cache().vote = Some(*vote);
            return Ok(());
        }
        let row = encode(&WireVote::from(*vote));
        self.store.write_vote(*vote, RowChange::Put(Table::Meta, key::VOTE.into(), row)).await?;
        world::failpoint!("vote.save.after", Err);
        self.cache().vote = Some(*vote);
        Ok(())
    }

    /// Only a hint that lets a starting member apply entries before it has a leader; not synced.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        world::failpoint!("committed.save", Err);
        let row = encode(&committed.map(WireLogId::from));
        self.store.write(vec![RowChange::Put(Table::Meta, key::COMMITTED.into(), row)]).await?;
        self.cache().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.cache().committed)
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        world::failpoint!("log.append.before", Err);
        let mut changes = Vec::new();
        let (number, last) = {
            let mut cache = self.cache();
            cache.jobs += 1;
            for entry in entries {
                changes.push(RowChange::Put(Table::Log, entry.log_id.index.to_be_bytes().into(), entry_to_row(&entry)));
                cache.last = Some(entry.log_id);
                cache.push(entry);
            }
            cache.trim(self.store.written());
            (cache.jobs, cache.last)
        };
        match last.filter(|_| !changes.is_empty()) {
            Some(last) => {
                self.store.append(changes, last, number, flushed).await?;
                world::failpoint!("log.append.after", Err);
                Ok(())
            }
            None => {
                flushed.io_completed(Ok(()));
                Ok(())
            }
        }
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        world::failpoint!("log.truncate.before", Err);
        let from = last.map_or(0, |last| last.index + 1);
        let (number, last) = {
            let mut cache = self.cache();
            cache.jobs += 1;
            cache.drop_where(|index| index < from);
            if cache.last.is_some_and(|known| known.index >= from) {
                cache.last = last.max(cache.purged);
            }
            (cache.jobs, cache.last)
        };
        let change = RowChange::DeleteRange(Table::Log, from.to_be_bytes().into(), u64::MAX.to_be_bytes().into());
        self.store.truncate(change, last, number).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        world::failpoint!("log.purge.before", Err);
        {
            let mut cache = self.cache();
            cache.drop_where(|index| index > upto.index);
            cache.purged = cache.purged.max(Some(upto));
            cache.last = cache.last.max(Some(upto));
        }
        let row = encode(&WireLogId::from(upto));
        let (from, to) = (0u64.to_be_bytes().into(), (upto.index + 1).to_be_bytes().into());
        let mut changes =
            vec![RowChange::Put(Table::Meta, key::PURGED.into(), row), RowChange::DeleteRange(Table::Log, from, to)];
        if mutants::is_active("purged-not-persisted") {
            changes.remove(0);
        }
        self.store.write(changes).await?;
        world::failpoint!("log.purge.after", Err);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::conformance::{blanks, reopen};
    use openraft::storage::RaftLogStorageExt;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn small_entries_leave_the_cache_once_written_and_stay_readable() {
        let folder = tempfile::tempdir().unwrap();
        let mut log = reopen(folder.path()).unwrap();
        log.blocking_append(blanks(1, 0..=4999)).await.unwrap();
        assert_eq!(log.cache().tail.len(), 5000, "none was written when the cache was trimmed");
        log.blocking_append(blanks(1, 5000..=5000)).await.unwrap();
        assert_eq!(log.cache().tail.len(), TAIL_ENTRIES);
        assert_eq!(log.try_get_log_entries(..).await.unwrap(), blanks(1, 0..=5000));

        log.truncate_after(Some(blanks(1, 99..=99)[0].log_id)).await.unwrap();
        log.blocking_append(blanks(2, 100..=101)).await.unwrap();
        assert_eq!(log.try_get_log_entries(..).await.unwrap(), [blanks(1, 0..=99), blanks(2, 100..=101)].concat());
    }
}
