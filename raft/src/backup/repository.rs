//! The backups of one cluster in object storage. File names describe the content, so that listing requires no reading.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use bytes::Bytes;
use state_machine::{LogHistory, State, mutants};
use world::{Disk, Entropy, ObjectStorage};

use crate::{
    backup::{
        BackupError, TailnetKey,
        format::{self, FullBackup, FullBackupHeader, LogSegmentHeader},
    },
    encoding::{Blob, types::Entry},
    runtime::cluster_clock::age_ms,
    storage::run_blocking,
};

const FULL_ENDING: &str = ".hsfull";
const SEGMENT_ENDING: &str = ".hslog";
/// The note of the cluster that has replaced this one.
pub const NOTE_FILE: &str = "superseded";
/// The history of the log that is archived here, authenticated. It is written before the files that continue it.
const HEAD_FILE: &str = "head";
/// Of the newest files, so many are tried before the history counts as unknown.
const HISTORY_ATTEMPTS: usize = 4;

/// One object of a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupObject {
    Full { index: u64, taken_ms: u64 },
    Segment { first: u64, last: u64, taken_ms: u64 },
}

impl BackupObject {
    /// `full-<index>-<ms>.hsfull`, `log-<first>-<last>-<ms>.hslog`.
    pub fn file_name(&self) -> String {
        match self {
            BackupObject::Full { index, taken_ms } => format!("full-{index:020}-{taken_ms:015}{FULL_ENDING}"),
            BackupObject::Segment { first, last, taken_ms } => {
                format!("log-{first:020}-{last:020}-{taken_ms:015}{SEGMENT_ENDING}")
            }
        }
    }

    fn parse(name: &str) -> Option<BackupObject> {
        let number = |text: &str| text.parse::<u64>().ok();
        if let Some(rest) = name.strip_prefix("full-").and_then(|rest| rest.strip_suffix(FULL_ENDING)) {
            let (index, taken) = rest.split_once('-')?;
            return Some(BackupObject::Full { index: number(index)?, taken_ms: number(taken)? });
        }
        let rest = name.strip_prefix("log-")?.strip_suffix(SEGMENT_ENDING)?;
        let mut parts = rest.split('-').map(number);
        Some(BackupObject::Segment { first: parts.next()??, last: parts.next()??, taken_ms: parts.next()?? })
    }

    /// When it was written, in milliseconds since 1970.
    pub fn taken_ms(&self) -> u64 {
        match self {
            BackupObject::Full { taken_ms, .. } | BackupObject::Segment { taken_ms, .. } => *taken_ms,
        }
    }

    /// The last log index in it.
    pub fn last(&self) -> u64 {
        match self {
            BackupObject::Full { index, .. } => *index,
            BackupObject::Segment { last, .. } => *last,
        }
    }
}

/// Retention of full backups: one an hour, one a day, one a week.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionPolicy {
    pub hours: u64,
    pub days: u64,
    pub weeks: u64,
}

impl Default for RetentionPolicy {
    /// 24 hourly, 7 daily and 4 weekly backups.
    fn default() -> RetentionPolicy {
        RetentionPolicy { hours: 24, days: 7, weeks: 4 }
    }
}

/// The whole log is kept for this time, so that every second of it can be restored.
const LOG_RETENTION_MS: u64 = 7 * 24 * HOUR_MS;
const HOUR_MS: u64 = 3_600_000;

/// Objects that can be deleted: full backups beyond the newest of each hour, day and week, and segments that are older than
/// the oldest full backup, or older than both a week and the daily backups.
///
/// Only hours, days and weeks that have a backup count, and "newest" means the log index. So neither a long outage nor a
/// wrong date costs more than one backup of each kind.
pub fn expired_objects(items: &[BackupObject], kept: RetentionPolicy, now_ms: u64) -> Vec<BackupObject> {
    let mut fulls: Vec<&BackupObject> = items.iter().filter(|item| matches!(item, BackupObject::Full { .. })).collect();
    fulls.sort_by_key(|item| Reverse((item.last(), age_ms(item.taken_ms(), now_ms).is_some(), item.taken_ms())));
    let newest_of_each = |span: u64, count: u64| {
        let mut slots = BTreeSet::new();
        let is_too_old =
            move |slot: u64| (now_ms / span).saturating_sub(slot) >= count && mutants::is_active("retention-by-age");
        let is_kept =
            move |full: &&BackupObject| slots.insert(full.taken_ms() / span) && !is_too_old(full.taken_ms() / span);
        fulls.iter().copied().filter(is_kept).take(count as usize)
    };
    let mut keep = Vec::from_iter(fulls.first().copied());
    keep.extend(newest_of_each(HOUR_MS, kept.hours).chain(newest_of_each(24 * HOUR_MS, kept.days)));
    let oldest_daily_index = keep.iter().map(|item| item.last()).min().unwrap_or(0);
    keep.extend(newest_of_each(168 * HOUR_MS, kept.weeks));
    let oldest_index = keep.iter().map(|item| item.last()).min().unwrap_or(0);
    items
        .iter()
        .filter(|item| match item {
            BackupObject::Full { .. } => !keep.contains(item),
            BackupObject::Segment { last, taken_ms, .. } => {
                *last <= oldest_index
                    || (*last <= oldest_daily_index && taken_ms.saturating_add(LOG_RETENTION_MS) < now_ms)
            }
        })
        .cloned()
        .collect()
}

/// The objects in one folder of the storage.
#[derive(Clone)]
pub struct BackupRepository {
    place: Arc<dyn ObjectStorage>,
    /// Folder in the storage; empty: its root.
    folder: String,
    /// Determines whether slow work runs on a thread.
    disk: Arc<dyn Disk>,
}

/// Joins with a slash, unless there is nothing before it.
fn below(folder: &str, name: &str) -> String {
    if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") }
}

impl BackupRepository {
    pub fn new(place: Arc<dyn ObjectStorage>, folder: impl Into<String>, disk: Arc<dyn Disk>) -> BackupRepository {
        BackupRepository { place, folder: folder.into(), disk }
    }

    /// Display name: storage and folder.
    pub fn name(&self) -> String {
        below(self.place.name(), &self.folder)
    }

    /// Display name of an object.
    pub fn path(&self, item: &BackupObject) -> String {
        below(&self.name(), &item.file_name())
    }

    fn failed(&self, what: &str) -> impl FnOnce(io::Error) -> BackupError + use<> {
        let path = what.to_owned();
        move |source| BackupError::Disk { path, source }
    }

    fn damaged(&self, item: &BackupObject, why: impl Into<String>) -> BackupError {
        BackupError::Damaged { path: self.path(item), why: why.into() }
    }

    /// All objects, in log order.
    pub async fn items(&self) -> Result<Vec<BackupObject>, BackupError> {
        let names = self.place.list(&self.folder).await.map_err(self.failed(&self.name()))?;
        let mut items: Vec<BackupObject> = names
            .iter()
            .filter_map(|name| match self.folder.is_empty() {
                true => Some(name.as_str()),
                false => name.strip_prefix(&self.folder)?.strip_prefix('/'),
            })
            .filter_map(BackupObject::parse)
            .collect();
        items.sort_by_key(|item| (item.last(), matches!(item, BackupObject::Full { .. }), item.taken_ms()));
        Ok(items)
    }

    pub(super) async fn read(&self, item: &BackupObject) -> Result<Bytes, BackupError> {
        let name = below(&self.folder, &item.file_name());
        let bytes = self.place.get(&name).await.map_err(self.failed(&self.path(item)))?;
        Ok(bytes.ok_or_else(|| self.damaged(item, "it does not exist"))?.into())
    }

    /// Writes an object and reads it back, so that damage on the storage is noticed now.
    async fn write(&self, file: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        let (name, path) = (below(&self.folder, file), below(&self.name(), file));
        self.place.put(&name, bytes.clone()).await.map_err(self.failed(&path))?;
        let unread = |source| BackupError::NotReadBack { path: path.clone(), source };
        match self.place.get(&name).await.map_err(unread)? {
            Some(again) if again == bytes => Ok(()),
            _ => {
                // The next attempt uses another name; this object would only be reported as damaged later.
                if let Err(error) = self.place.remove(&name).await {
                    tracing::warn!(%error, name, "cannot delete a damaged backup object");
                }
                let why = "the data read back differs from the data written; the object was deleted and will be \
                           written again";
                Err(BackupError::Damaged { path, why: why.into() })
            }
        }
    }

    async fn get(&self, file: &str) -> Result<Option<Vec<u8>>, BackupError> {
        self.place.get(&below(&self.folder, file)).await.map_err(self.failed(&below(&self.name(), file)))
    }

    /// A sealed [`Succession`](super::Succession), or whatever else somebody has put in its place.
    pub async fn note(&self) -> Result<Option<Vec<u8>>, BackupError> {
        self.get(NOTE_FILE).await
    }

    pub async fn put_note(&self, sealed: Vec<u8>) -> Result<(), BackupError> {
        self.write(NOTE_FILE, sealed).await
    }

    /// None unless a member of that cluster has written it.
    pub(super) async fn head(&self, cluster_id: &str, key: &TailnetKey) -> Result<Option<LogHistory>, BackupError> {
        Ok(self.get(HEAD_FILE).await?.and_then(|bytes| key.open(&format!("{HEAD_FILE} {cluster_id}"), &bytes)))
    }

    pub(super) async fn put_head(&self, state: &State, key: &TailnetKey, entropy: &Entropy) -> Result<(), BackupError> {
        let purpose = format!("{HEAD_FILE} {}", state.cluster_id());
        self.write(HEAD_FILE, key.seal(&purpose, &state.log_history(), entropy)).await
    }

    /// What the newest undamaged file says of its log. Anybody who can write here can say that.
    pub(super) async fn history(&self, items: &[BackupObject]) -> Result<LogHistory, BackupError> {
        for item in items.iter().rev().take(HISTORY_ATTEMPTS) {
            let Some(bytes) = self.get(&item.file_name()).await?.map(Bytes::from) else { continue };
            let is_full = matches!(item, BackupObject::Full { .. });
            let read = move || match is_full {
                true => format::full_head(&bytes).map(|head| head.history),
                false => format::segment_head(&bytes).map(|head| head.history),
            };
            if let Ok(history) = self.slowly(read).await? {
                return Ok(history);
            }
        }
        Ok(LogHistory::default())
    }

    pub(super) async fn slowly<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, BackupError> {
        run_blocking(&self.disk, work).await.map_err(self.failed(&self.name()))
    }

    /// Writes a full backup; `head.state_hash` is computed here.
    pub async fn put_full(&self, mut head: FullBackupHeader, state: Arc<State>) -> Result<BackupObject, BackupError> {
        let item = BackupObject::Full { index: head.index, taken_ms: head.taken_ms };
        let work = move || {
            head.state_hash = Blob(state.hash_in_backup().to_vec().into());
            format::full_to_file(&head, &state)
        };
        let bytes = self.slowly(work).await?;
        world::failpoint!("archive.full.before", |error| Err(self.failed(&self.name())(error)));
        self.write(&item.file_name(), bytes).await?;
        world::failpoint!("archive.full.after", |error| Err(self.failed(&self.name())(error)));
        Ok(item)
    }

    pub async fn put_segment(&self, head: LogSegmentHeader, entries: Vec<Entry>) -> Result<BackupObject, BackupError> {
        let item = BackupObject::Segment { first: head.first, last: head.last, taken_ms: head.taken_ms };
        let bytes = self.slowly(move || format::segment_to_file(&head, &entries)).await?;
        world::failpoint!("archive.segment.before", |error| Err(self.failed(&self.name())(error)));
        self.write(&item.file_name(), bytes).await?;
        world::failpoint!("archive.segment.after", |error| Err(self.failed(&self.name())(error)));
        Ok(item)
    }

    pub async fn full(&self, item: &BackupObject) -> Result<FullBackup, BackupError> {
        let bytes = self.read(item).await?;
        self.slowly(move || format::full_from_file(&bytes)).await?.map_err(|why| self.damaged(item, why))
    }

    pub async fn full_head(&self, item: &BackupObject) -> Result<FullBackupHeader, BackupError> {
        let bytes = self.read(item).await?;
        self.slowly(move || format::full_head(&bytes)).await?.map_err(|why| self.damaged(item, why))
    }

    pub async fn segment(&self, item: &BackupObject) -> Result<(LogSegmentHeader, Vec<Entry>), BackupError> {
        self.decode_segment(item, self.read(item).await?).await
    }

    pub(super) async fn decode_segment(
        &self,
        item: &BackupObject,
        bytes: Bytes,
    ) -> Result<(LogSegmentHeader, Vec<Entry>), BackupError> {
        self.slowly(move || format::segment_from_file(&bytes)).await?.map_err(|why| self.damaged(item, why))
    }

    /// Deletes obsolete objects; returns how many.
    pub async fn prune(&self, kept: RetentionPolicy, now_ms: u64) -> Result<usize, BackupError> {
        let old = expired_objects(&self.items().await?, kept, now_ms);
        let names: Vec<String> = old.iter().map(|item| below(&self.folder, &item.file_name())).collect();
        if !names.is_empty() {
            self.place.remove_all(&names).await.map_err(self.failed(&self.name()))?;
        }
        Ok(names.len())
    }
}

/// All repositories in a storage, one per folder that contains backups.
pub async fn find_repositories(
    place: &Arc<dyn ObjectStorage>,
    disk: &Arc<dyn Disk>,
) -> Result<Vec<BackupRepository>, BackupError> {
    let path = place.name().to_owned();
    let names = place.list("").await.map_err(|source| BackupError::Disk { path, source })?;
    let mut folders = BTreeMap::<&str, usize>::new();
    for name in &names {
        let (folder, file) = name.rsplit_once('/').unwrap_or(("", name));
        if BackupObject::parse(file).is_some() {
            *folders.entry(folder).or_default() += 1;
        }
    }
    Ok(folders.into_keys().map(|folder| BackupRepository::new(place.clone(), folder, disk.clone())).collect())
}
