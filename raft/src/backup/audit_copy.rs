//! A copy of the whole audit log beside the backups, with the routine entries that the cluster discards early.
//!
//! Its files are `audit/<first>-<last>-<ms>.jsonl.zst`, with the lines of `hsraft cluster audit export`.

use std::{io, sync::Arc};

use state_machine::State;
use world::ObjectStorage;

use super::{BackupError, format};

const ENDING: &str = ".jsonl.zst";
/// Encoding one file takes some milliseconds.
const ENTRIES_PER_FILE: usize = 2_500;

pub(super) struct AuditCopy {
    place: Arc<dyn ObjectStorage>,
    folder: String,
    /// The number of the last entry in it.
    last: u64,
}

impl AuditCopy {
    pub fn new(place: Arc<dyn ObjectStorage>, cluster_id: &str) -> AuditCopy {
        AuditCopy { place, folder: format!("{cluster_id}/audit"), last: 0 }
    }

    /// Continues where another member, or an earlier start, ended.
    pub async fn pick_up(&mut self) -> Result<(), BackupError> {
        self.last = self.files().await?.into_iter().map(|(_, last, _)| last).max().unwrap_or(0);
        Ok(())
    }

    /// Whether so many entries are waiting that the cluster might discard some before the next full backup.
    pub fn is_behind(&self, state: &State) -> bool {
        let newest = state.audit_log().get_max().map_or(0, |(number, _)| *number);
        newest.saturating_sub(self.last) >= state.settings().audit_rows / 4
    }

    pub async fn append(&mut self, state: &State, now_ms: u64) -> Result<(), BackupError> {
        let new = state.audit_log().range(self.last.saturating_add(1)..);
        let new = Vec::from_iter(new.map(|(_, row)| row.clone()));
        for rows in new.chunks(ENTRIES_PER_FILE) {
            let (first, last) = (rows[0].number, rows[rows.len() - 1].number);
            let lines = String::from_iter(rows.iter().map(|row| state.audit_line(row)));
            let name = format!("{}/{first:020}-{last:020}-{now_ms:015}{ENDING}", self.folder);
            self.place.put(&name, format::compress(lines.as_bytes())).await.map_err(|error| self.failed(error))?;
            self.last = last;
        }
        Ok(())
    }

    /// Deletes the files that are older than the retention. Only days that have a file count, so that neither a wrong date
    /// nor a long outage costs more than one day of them.
    pub async fn prune(&self, retention_secs: u64) -> Result<(), BackupError> {
        let mut files = self.files().await?;
        files.sort_unstable_by_key(|(_, last, _)| *last);
        let days = files.chunk_by(|one, next| one.2 / 86_400_000 == next.2 / 86_400_000).rev();
        let old = days.skip(usize::try_from(retention_secs / 86_400 + 2).unwrap_or(usize::MAX));
        let names = Vec::from_iter(old.flatten().map(|(name, ..)| name.clone()));
        if names.is_empty() {
            return Ok(());
        }
        self.place.remove_all(&names).await.map_err(|error| self.failed(error))
    }

    /// Name, last entry, and time.
    async fn files(&self) -> Result<Vec<(String, u64, u64)>, BackupError> {
        let parse = |name: String| {
            let mut numbers = name.strip_suffix(ENDING)?.rsplit('-').map(|part| part.parse().ok());
            let (taken_ms, last) = (numbers.next()??, numbers.next()??);
            Some((name, last, taken_ms))
        };
        Ok(self
            .place
            .list(&self.folder)
            .await
            .map_err(|error| self.failed(error))?
            .into_iter()
            .filter_map(parse)
            .collect())
    }

    fn failed(&self, source: io::Error) -> BackupError {
        BackupError::Disk { path: format!("{}/{}", self.place.name(), self.folder), source }
    }
}
