//! The data directory. Its [`Store`] is one RocksDB: log, metadata and applied rows in three column families over one
//! write-ahead log.
//!
//! | module | holds |
//! |---|---|
//! | [`database`] | the tables, and the jobs of the writer |
//! | [`writer`] | the one place that writes: group commit |
//! | [`sync_mark`] | the last synced log id and vote, stored outside the database |
//! | [`open_db`] | closing, also while the process exits |
//! | [`recover`] | what a start finds, and what it refuses |
//! | [`snapshot`], [`identity`], [`restart`] | the files beside the database |
//! | [`data_dir`] | what the directory holds; its files are set aside, replaced or deleted |
//! | [`disk_space`], [`space_monitor`] | a disk that is full |
//! | [`quarantine`] | the report that keeps a damaged member from starting |
//!
//! Everything is written by one queue, in order. So the write-ahead log has log entries before the rows applied from
//! them, and a vote after the entries that came before it; any synced prefix of it is a consistent member.

pub mod data_dir;
pub mod database;
pub mod disk_space;
pub mod identity;
mod open_db;
pub mod quarantine;
mod recover;
pub mod restart;
pub mod snapshot;
pub mod space_monitor;
mod sync_mark;
mod writer;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use openraft::storage::IOFlushed;
use rocksdb::{ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, Direction, IteratorMode, ReadOptions};
use tokio::sync::{mpsc, oneshot, watch};
use world::{Disk, Entropy, SyncMode};

use crate::{
    encoding::types::{LogId, Types, Vote},
    interface::{
        fatal::{Fatal, FatalSignal},
        metrics::StoreMetrics,
    },
    runtime::drills::DrillController,
};
use database::{Database, MarkUpdate, OpenError, RowChange, Table, Waiter, WriteJob, key, rocksdb_error};

pub use database::{DatabaseOwner, Durability};
pub use recover::RecoveredStore;
pub use sync_mark::SyncMark;
pub use writer::is_disk_full;

/// A handle for reading and for queueing writes.
#[derive(Clone)]
pub struct Store {
    database: Arc<Database>,
    queue: mpsc::Sender<WriteJob>,
    written: Arc<AtomicU64>,
    disk: Arc<dyn Disk>,
    /// Why nothing is written any more.
    pub broken: FatalSignal,
}

/// A [`Store`] that does not keep the database open.
pub struct WeakStore {
    database: Weak<Database>,
    queue: mpsc::WeakSender<WriteJob>,
    written: Arc<AtomicU64>,
    disk: Arc<dyn Disk>,
    broken: FatalSignal,
}

impl WeakStore {
    /// Nothing once the database is closed, or is about to be.
    pub fn upgrade(&self) -> Option<Store> {
        Some(Store {
            database: self.database.upgrade()?,
            queue: self.queue.upgrade()?,
            written: self.written.clone(),
            disk: self.disk.clone(),
            broken: self.broken.clone(),
        })
    }
}

/// What opening needs.
pub struct StoreOptions {
    /// The member's folder.
    pub folder: PathBuf,
    pub disk: Arc<dyn Disk>,
    pub entropy: Entropy,
    /// Taken by the caller, before anything in the folder was read.
    pub lock: Box<dyn Send + Sync>,
    pub metrics: StoreMetrics,
    pub drills: DrillController,
}

/// Capacity of the writer's queue; writers wait when it is full.
const QUEUE: usize = 1024;

impl Store {
    /// Opens the database (makes an empty one where there is none), checks what it finds, starts the writer.
    pub fn open(options: StoreOptions) -> Result<(Store, RecoveredStore), OpenError> {
        let StoreOptions { folder, disk, entropy, lock, metrics, drills } = options;
        let mark_path = folder.join(sync_mark::FILE);
        world::failpoint!("store.open.before", |error| Err(OpenError::Io(error)));
        let db = open_db::OpenDb::new(open_database(&folder.join("db"), &*disk)?);
        let database = Database { db, _lock: lock, gone: watch::Sender::new(()) };
        let mark = SyncMark::read(&*disk, &mark_path)?;
        let recovered = recover::recover(&database, &mark)?;
        world::failpoint!("store.open.recovered", |error| Err(OpenError::Io(error)));

        let database = Arc::new(database);
        let written = Arc::new(AtomicU64::new(0));
        let syncing = disk.syncing();
        let broken = FatalSignal::default();
        let (queue, jobs) = mpsc::channel(QUEUE);
        let writer = writer::Writer {
            database: database.clone(),
            disk: disk.clone(),
            folder,
            mark_path,
            mark,
            written: written.clone(),
            broken: broken.clone(),
            metrics,
            drills,
        };
        writer.start(jobs, syncing, entropy)?;
        Ok((Store { database, queue, written, disk, broken }, recovered))
    }

    /// For holders that outlive the member's engine: a [`Store`] keeps the database open.
    pub fn weak(&self) -> WeakStore {
        WeakStore {
            database: Arc::downgrade(&self.database),
            queue: self.queue.downgrade(),
            written: self.written.clone(),
            disk: self.disk.clone(),
            broken: self.broken.clone(),
        }
    }

    async fn send(&self, job: WriteJob) -> io::Result<()> {
        self.queue.send(job).await.map_err(|_| io::Error::other("the writer has stopped"))
    }

    /// Queues a write and does not wait for it. Later writes come later on disk as well.
    pub async fn write(&self, changes: Vec<RowChange>) -> io::Result<()> {
        let durability = Durability::Ordered;
        self.send(WriteJob { changes, durability, note: MarkUpdate::Nothing, waiter: Waiter::Nobody, number: 0 }).await
    }

    async fn write_and_wait(&self, changes: Vec<RowChange>, note: MarkUpdate) -> io::Result<()> {
        let (done, wait) = oneshot::channel();
        let durability = Durability::Synced;
        self.send(WriteJob { changes, durability, note, waiter: Waiter::Someone(done), number: 0 }).await?;
        wait.await.map_err(|_| io::Error::other("the writer has stopped"))?
    }

    /// Writes and returns once it is on disk.
    pub async fn write_durably(&self, changes: Vec<RowChange>) -> io::Result<()> {
        self.write_and_wait(changes, MarkUpdate::Nothing).await
    }

    /// Writes whose database this is.
    pub async fn write_marker(&self, marker: &DatabaseOwner) -> io::Result<()> {
        let row = crate::encoding::encode(marker);
        self.write_durably(vec![RowChange::Put(Table::Meta, key::MARKER.into(), row)]).await
    }

    /// Writes the vote and returns once it is on disk.
    pub async fn write_vote(&self, vote: Vote, change: RowChange) -> io::Result<()> {
        self.write_and_wait(vec![change], MarkUpdate::Voted(vote)).await
    }

    /// Queues log entries ending with `last`; `flushed` is told once they are on disk.
    pub async fn append(
        &self,
        changes: Vec<RowChange>,
        last: LogId,
        number: u64,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let (durability, note, waiter) = (Durability::Synced, MarkUpdate::Appended(last), Waiter::Log(flushed));
        self.send(WriteJob { changes, durability, note, waiter, number }).await
    }

    /// Queues the removal of log entries after `last`.
    pub async fn truncate(&self, change: RowChange, last: Option<LogId>, number: u64) -> io::Result<()> {
        let (durability, note) = (Durability::Ordered, MarkUpdate::Truncated(last));
        self.send(WriteJob { changes: vec![change], durability, note, waiter: Waiter::Nobody, number }).await
    }

    /// Log jobs up to this number can be read from the database.
    pub fn written(&self) -> u64 {
        self.written.load(Ordering::Acquire)
    }

    /// Rows of the log from `from` up to and without `to`, in order, until `more` says no.
    pub fn read_log(&self, from: u64, to: u64, mut more: impl FnMut(&[u8]) -> io::Result<bool>) -> io::Result<()> {
        if from >= to {
            return Ok(());
        }
        let mut options = ReadOptions::default();
        // Without the bound an iterator wanders over the tombstones of everything purged or truncated.
        options.set_iterate_upper_bound(to.to_be_bytes().to_vec());
        let start = from.to_be_bytes();
        let mode = IteratorMode::From(&start, Direction::Forward);
        for row in self.database.db.iterator_cf_opt(self.database.table(Table::Log), options, mode) {
            let (_, value) = row.map_err(database::read_error).inspect_err(|error| self.note_damage(error))?;
            if !more(&value).inspect_err(|error| self.note_damage(error))? {
                break;
            }
        }
        Ok(())
    }

    /// Runs slow work (serialising a large State, writing a large file) outside of Raft's tasks: on its own thread, or
    /// inline where the disk is simulated.
    pub async fn heavy<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        run_blocking(&self.disk, work).await
    }

    /// Damaged bytes quarantine the member.
    fn note_damage(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::InvalidData {
            self.broken.report(Fatal::Quarantined(format!("the database is damaged: {error}")));
        }
    }

    /// A handle that resolves when the database is closed.
    pub fn closed(&self) -> DatabaseClosed {
        DatabaseClosed(self.database.gone.subscribe())
    }

    /// Closes the database, once nobody else uses it.
    pub async fn close(self) {
        let closed = self.closed();
        drop(self);
        closed.wait().await;
    }
}

/// Does slow work away from the tasks of Raft: on a thread of its own, or at once where the disk is simulated.
pub async fn run_blocking<T: Send + 'static>(
    disk: &Arc<dyn Disk>,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    if disk.syncing() != SyncMode::Thread {
        return Ok(work());
    }
    let (done, wait) = oneshot::channel();
    std::thread::Builder::new().name("raft-heavy".into()).spawn(move || {
        let _ = done.send(work());
    })?;
    wait.await.map_err(|_| io::Error::other("background thread panicked"))
}

/// Resolves when the last handle of a database is dropped.
#[derive(Clone)]
pub struct DatabaseClosed(watch::Receiver<()>);

impl DatabaseClosed {
    /// Resolves when the database is closed and its folder free.
    pub async fn wait(&self) {
        let mut gone = self.0.clone();
        while gone.changed().await.is_ok() {}
    }
}

/// RocksDB's default compression depends on the libraries that it was built with, and a build without them cannot read
/// such files. Every release has written uncompressed ones.
fn portable_options() -> rocksdb::Options {
    let mut options = rocksdb::Options::default();
    options.set_compression_type(DBCompressionType::None);
    options.set_bottommost_compression_type(DBCompressionType::None);
    options.set_wal_compression_type(DBCompressionType::None);
    options
}

fn open_database(path: &Path, disk: &dyn Disk) -> Result<DB, OpenError> {
    let env = disk.database_env();
    let mut options = portable_options();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    // A torn tail after a power loss must not prevent the start; the sync mark detects missing entries.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_paranoid_checks(true);
    options.set_max_background_jobs(2);
    // RocksDB's own log, which has statistics every ten minutes.
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(8 << 20);
    options.set_max_total_wal_size(64 << 20);
    options.set_db_write_buffer_size(64 << 20);
    if let Some(env) = &env {
        options.set_env(env);
        // Background work would make a simulation unrepeatable; the writer flushes files itself.
        options.set_disable_auto_compactions(true);
        options.set_skip_stats_update_on_db_open(true);
    } else {
        disk.create_dir_all(path)?;
    }
    // The state and the end of the log are in memory, so few blocks are read twice. The default is 32 MiB for each table.
    let mut blocks = rocksdb::BlockBasedOptions::default();
    blocks.set_block_cache(&rocksdb::Cache::new_lru_cache(4 << 20));
    let families = Table::ALL.map(|table| {
        let mut family = portable_options();
        family.set_block_based_table_factory(&blocks);
        // Small buffers, and more of them in a burst: a large one fills for hours, which looks like a leak.
        let buffer_bytes = if env.is_some() { 16 << 20 } else { 2 << 20 };
        family.set_write_buffer_size(if table == Table::Meta { 1 << 20 } else { buffer_bytes });
        family.set_max_write_buffer_number(16);
        if env.is_some() {
            // Simulations run many short-lived members in one process: allocate memory in small blocks.
            family.set_arena_block_size(32 << 10);
        }
        ColumnFamilyDescriptor::new(table.name(), family)
    });
    DB::open_cf_descriptors(&options, disk.database_path(path), families).map_err(|error| match error.kind() {
        rocksdb::ErrorKind::Corruption => OpenError::Integrity(format!("the database is damaged: {error}")),
        // It names the file. An empty folder is made a database, so nothing can be missing from one that is new.
        rocksdb::ErrorKind::IOError if error.to_string().contains("No such file or directory") => {
            OpenError::Integrity(format!("a database file is missing: {error}"))
        }
        _ => OpenError::Io(rocksdb_error(error)),
    })
}
