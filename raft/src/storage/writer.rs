//! The only writer: takes the queued jobs, writes them as one batch, syncs once, and completes all of them.
//!
//! Real disks get a thread, so that neither a slow write nor a slow sync delays a heartbeat. Simulated disks get a task
//! that sleeps for the duration of a sync. Both take the same three steps: [`Writer::write`], wait, [`Writer::sync`].

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use rocksdb::{WaitForCompactOptions, WriteBatch};
use state_machine::mutants;
use tokio::sync::mpsc;
use world::{Disk, Entropy, SyncMode};

use crate::{
    interface::{
        fatal::{Fatal, FatalSignal},
        metrics::StoreMetrics,
    },
    runtime::drills::DrillController,
    storage::{
        database::{Database, Durability, MarkUpdate, RowChange, Table, Waiter, WriteJob, rocksdb_error},
        disk_space,
        sync_mark::SyncMark,
    },
};

/// At most this many jobs share one batch and one sync.
const JOBS_PER_SYNC_MAX: usize = 256;

/// Flush size of a table on a simulated disk; small, so that short runs have files too.
const SIMULATED_FILE: usize = 256 << 10;

pub(super) struct Writer {
    pub database: Arc<Database>,
    pub disk: Arc<dyn Disk>,
    /// The member's.
    pub folder: PathBuf,
    pub mark_path: PathBuf,
    pub mark: SyncMark,
    pub written: Arc<AtomicU64>,
    /// The first failure. Nothing is written after it: the state after a failed sync is unknown, and a repeated sync
    /// would report success for lost data.
    pub broken: FatalSignal,
    pub metrics: StoreMetrics,
    pub drills: DrillController,
}

impl Writer {
    pub(super) fn start(self, jobs: mpsc::Receiver<WriteJob>, syncing: SyncMode, entropy: Entropy) -> io::Result<()> {
        match syncing {
            SyncMode::Thread => {
                std::thread::Builder::new().name("raft-writer".into()).spawn(move || self.run_on_thread(jobs))?;
            }
            SyncMode::Simulated { .. } => {
                let disk = self.disk.clone();
                // Read before each sync: a simulated disk may be slow for a while.
                let span = move || match disk.syncing() {
                    SyncMode::Simulated { min, max } => min + entropy.jitter(max.saturating_sub(min)),
                    SyncMode::Thread => std::time::Duration::ZERO,
                };
                tokio::spawn(self.run_as_task(jobs, span));
            }
        }
        Ok(())
    }

    fn run_on_thread(mut self, mut queue: mpsc::Receiver<WriteJob>) {
        let mut jobs = Vec::new();
        while queue.blocking_recv_many(&mut jobs, JOBS_PER_SYNC_MAX) > 0 {
            self.metrics.pace.begin();
            let written = self.write(&jobs);
            let synced = matches!(written, Ok(true));
            let result = written.and_then(|sync| if sync { self.sync(&jobs) } else { Ok(()) });
            self.metrics.pace.end(synced);
            self.finish(&mut jobs, result);
        }
    }

    async fn run_as_task(mut self, mut queue: mpsc::Receiver<WriteJob>, span: impl Fn() -> std::time::Duration) {
        let mut jobs = Vec::new();
        let mut in_memory = [0; Table::ALL.len()];
        while queue.recv_many(&mut jobs, JOBS_PER_SYNC_MAX).await > 0 {
            self.metrics.pace.begin();
            let written = self.write(&jobs);
            let mut result = written.and_then(|sync| self.make_files(&jobs, &mut in_memory).map(|()| sync));
            if mutants::is_active("ack-before-fsync") {
                self.metrics.pace.end(false);
                self.finish(&mut jobs, result.map(drop));
                continue;
            }
            let synced = matches!(result, Ok(true));
            if synced {
                tokio::time::sleep(span()).await;
                result = self.sync(&jobs).map(|()| true);
            }
            self.metrics.pace.end(synced);
            self.finish(&mut jobs, result.map(drop));
        }
    }

    /// Puts all jobs into the write-ahead log. Whether one of them wants a sync.
    fn write(&mut self, jobs: &[WriteJob]) -> io::Result<bool> {
        if let Some(reason) = self.broken.get() {
            return Err(io::Error::other(reason));
        }
        world::failpoint!("store.batch.before", Err);
        self.lower_mark(jobs)?;
        let mut batch = WriteBatch::default();
        for change in jobs.iter().flat_map(|job| &job.changes) {
            match change {
                RowChange::Put(table, key, value) => batch.put_cf(self.database.table(*table), key, value),
                RowChange::Delete(table, key) => batch.delete_cf(self.database.table(*table), key),
                RowChange::DeleteRange(table, from, to) => {
                    batch.delete_range_cf(self.database.table(*table), from, to);
                }
            }
        }
        self.database.db.write(batch).map_err(rocksdb_error)?;
        world::failpoint!("store.batch.after", Err);
        if let Some(number) = jobs.iter().map(|job| job.number).max().filter(|number| *number > 0) {
            self.written.fetch_max(number, Ordering::AcqRel);
        }
        Ok(jobs.iter().any(|job| job.durability == Durability::Synced))
    }

    /// Flushes a table to a file when enough of its rows are `in_memory`, and returns when the file exists.
    ///
    /// RocksDB would flush by itself, at a random moment and on its own thread. Flushing also syncs the log before it,
    /// so the state after a power loss would depend on both, and one seed would have two results.
    fn make_files(&self, jobs: &[WriteJob], in_memory: &mut [usize; Table::ALL.len()]) -> io::Result<()> {
        for change in jobs.iter().flat_map(|job| &job.changes) {
            let (table, bytes) = match change {
                RowChange::Put(table, key, value) => (table, key.len() + value.len()),
                RowChange::Delete(table, key) => (table, key.len()),
                RowChange::DeleteRange(table, from, to) => (table, from.len() + to.len()),
            };
            in_memory[*table as usize] += bytes;
        }
        for (table, bytes) in Table::ALL.into_iter().zip(in_memory) {
            if *bytes >= SIMULATED_FILE {
                *bytes = 0;
                self.database.db.flush_cf(self.database.table(table)).map_err(rocksdb_error)?;
                // Obsolete write-ahead logs are deleted a moment after the flush.
                self.database.db.wait_for_compact(&WaitForCompactOptions::default()).map_err(rocksdb_error)?;
            }
        }
        Ok(())
    }

    /// The mark names entries that are about to be truncated. It must be lowered on disk first: after a power loss in
    /// between, the next start would miss them and refuse to open.
    fn lower_mark(&mut self, jobs: &[WriteJob]) -> io::Result<()> {
        let mut lowered = false;
        for job in jobs {
            if let MarkUpdate::Truncated(last) = job.note
                && self.mark.last > last
            {
                self.mark.last = last;
                lowered = true;
                self.metrics.synced.fetch_min(last.map_or(0, |last| last.index), Ordering::AcqRel);
            }
        }
        if lowered { self.mark.write(&*self.disk, &self.mark_path) } else { Ok(()) }
    }

    /// Makes everything written so far durable, then remembers how far that is.
    fn sync(&mut self, jobs: &[WriteJob]) -> io::Result<()> {
        let timer = self.metrics.sync_seconds.start_timer();
        world::failpoint!("store.sync.before", Err);
        self.drills.hold_sync();
        self.database.db.flush_wal(true).map_err(rocksdb_error)?;
        world::failpoint!("store.sync.after", Err);
        timer.observe_duration();
        let before = self.mark.clone();
        for job in jobs {
            match job.note {
                MarkUpdate::Nothing => {}
                MarkUpdate::Appended(last) => self.mark.last = Some(last),
                // A truncation after an append of the same batch.
                MarkUpdate::Truncated(last) => self.mark.last = self.mark.last.min(last),
                MarkUpdate::Voted(vote) => self.mark.vote = Some(vote),
            }
        }
        self.metrics.synced.store(self.mark.last.map_or(0, |last| last.index), Ordering::Release);
        if self.mark != before {
            self.mark.note(&*self.disk, &self.mark_path)?;
            world::failpoint!("store.mark.after", Err);
        }
        Ok(())
    }

    fn finish(&mut self, jobs: &mut Vec<WriteJob>, result: io::Result<()>) {
        if let Err(error) = &result
            && self.broken.get().is_none()
        {
            tracing::error!(%error, "disk write failed; stopping this member");
            let full = is_disk_full(error);
            if full && let Err(error) = disk_space::free_reserve(&*self.disk, &self.folder) {
                tracing::warn!(%error, "cannot free the disk reserve");
            }
            let what = if full { "the disk is full; the reserve was freed" } else { "the disk failed" };
            self.broken.report(Fatal::Failed(format!("{what}: {error}")));
        }
        for job in jobs.drain(..) {
            let result = result.as_ref().map_or_else(|error| Err(io::Error::other(error.to_string())), |()| Ok(()));
            match job.waiter {
                Waiter::Nobody => {}
                Waiter::Log(flushed) => flushed.io_completed(result),
                Waiter::Someone(done) => drop(done.send(result)),
            }
        }
    }
}

/// A write failed because the disk is full. As with any other failure, the next start finds out what was written; the
/// freed reserve makes that start possible.
pub fn is_disk_full(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::StorageFull || error.to_string().contains("No space left")
}

#[cfg(test)]
mod tests {
    use std::{path::Path, time::Duration};

    use super::*;
    use crate::{
        interface::metrics::Metrics,
        storage::{Store, StoreOptions},
    };

    /// The machine's disk, written to as if it were simulated.
    struct Simulated(Arc<dyn Disk>, rocksdb::Env);

    impl Disk for Simulated {
        fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
            self.0.read(path)
        }
        fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
            self.0.write(path, bytes)
        }
        fn remove(&self, path: &Path) -> io::Result<()> {
            self.0.remove(path)
        }
        fn list(&self, folder: &Path) -> io::Result<Vec<String>> {
            self.0.list(folder)
        }
        fn create_dir_all(&self, folder: &Path) -> io::Result<()> {
            self.0.create_dir_all(folder)
        }
        fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>> {
            self.0.lock(folder)
        }
        fn database_env(&self) -> Option<rocksdb::Env> {
            Some(self.1.clone())
        }
        fn syncing(&self) -> SyncMode {
            SyncMode::Simulated { min: Duration::ZERO, max: Duration::ZERO }
        }
    }

    #[tokio::test]
    async fn simulated_disk_gets_its_files_with_the_write() {
        let folder = tempfile::tempdir().unwrap();
        let world = world::real::world();
        let disk = Arc::new(Simulated(world.disk.clone(), rocksdb::Env::new().unwrap()));
        let (store, _) = Store::open(StoreOptions {
            folder: folder.path().into(),
            lock: disk.lock(folder.path()).unwrap(),
            disk,
            entropy: world.entropy.clone(),
            metrics: Metrics::default().store,
            drills: DrillController::forbidden(),
        })
        .unwrap();
        let row = |name: u32| RowChange::Put(Table::State, name.to_be_bytes().into(), vec![7; 1000]);
        let rows_a_file = SIMULATED_FILE as u32 / 1004 + 1;
        for number in 1..=4 * rows_a_file {
            store.write_durably(vec![row(number)]).await.unwrap();
            let database = &store.database;
            let property =
                |name| database.db.property_int_value_cf(database.table(Table::State), name).unwrap().unwrap();
            assert_eq!(property("rocksdb.num-immutable-mem-table"), 0, "after row {number}");
            assert_eq!(database.db.live_files().unwrap().len() as u32, number / rows_a_file, "after row {number}");
        }
    }
}
