//! Keeps a log entry that ends the process from ending it again at every start.
//!
//! After a start, the entries that were waiting are applied one by one, each after a note of its index. A member that
//! finds such a note has ended twice at that entry. It applies everything before it, and then waits for a decision
//! (`integrity/skip_entry.rs`). Raft continues meanwhile, because it commits without applying.
//!
//! A member can apply a committed entry before its own disk has it. If it ends then, the entry is not among the waiting
//! ones at the next start, and it ends once more. A majority has always stored the entry.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use state_machine::{Command, codec};
use tokio::sync::{mpsc, oneshot};
use world::Disk;

use crate::{
    encoding::types::Entry,
    storage::{RecoveredStore, data_dir::APPLYING_FILE},
};

/// An entry at which a member has ended twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedEntry {
    pub index: u64,
    /// Such as `set_policy`.
    pub command: String,
    /// Who proposed it.
    pub by: String,
}

impl FailedEntry {
    pub(crate) fn of(entry: &Entry) -> FailedEntry {
        let decoded = match &entry.payload {
            EntryPayload::Normal(payload) => codec::decode_entry(&payload.0).ok(),
            _ => None,
        };
        let (command, by) =
            decoded.map(|it| (it.command.name(), it.by.chars().take(200).collect())).unwrap_or_default();
        FailedEntry { index: entry.log_id.index, command, by }
    }
}

impl std::fmt::Display for FailedEntry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "log entry {} ({} by {:?})", self.index, self.command, self.by)
    }
}

/// What the member was doing with the entry of its note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Applying = 1,
    /// It had waited at the entry before.
    ApplyingAgain = 2,
    /// So it was restarted, perhaps with more memory or another version.
    Waiting = 3,
}

/// The index and the stage in a member's folder, if its process has left them.
pub fn read_note(disk: &dyn Disk, folder: &Path) -> io::Result<Option<(u64, Stage)>> {
    let bytes = disk.read(&folder.join(APPLYING_FILE))?.unwrap_or_default();
    let Some((index, [stage])) = bytes.split_first_chunk() else { return Ok(None) };
    let stage = [Stage::Applying, Stage::ApplyingAgain, Stage::Waiting].into_iter().find(|it| *it as u8 == *stage);
    Ok(stage.map(|stage| (u64::from_be_bytes(*index), stage)))
}

/// Asks what to do with an entry.
pub struct Hold {
    pub entry: FailedEntry,
    pub found: Stage,
    /// Takes the indexes to skip; without any, the entry is tried again.
    pub decided: oneshot::Sender<BTreeSet<u64>>,
}

/// The part of the state machine that writes the notes and waits.
pub struct ApplyGuard {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    /// The last entry that gets a note. The others would pay for it in every write.
    noted_until: u64,
    found: Option<(u64, Stage)>,
    retried: Option<u64>,
    has_note: bool,
    skipped: BTreeSet<u64>,
    holds: mpsc::Sender<Hold>,
}

impl ApplyGuard {
    /// `batch`: the most entries that can have been under way when the process ended.
    pub fn open(
        disk: Arc<dyn Disk>,
        folder: &Path,
        recovered: &RecoveredStore,
        batch: usize,
    ) -> io::Result<(ApplyGuard, mpsc::Receiver<Hold>)> {
        let applied = recovered.applied.map_or(0, |id| id.index);
        let found = read_note(&*disk, folder)?.filter(|(index, _)| *index > applied);
        let noted_until = recovered.last.map_or(0, |id| id.index).min(applied + batch as u64);
        let ((holds, asked), path) = (mpsc::channel(1), folder.join(APPLYING_FILE));
        let (retried, skipped) = Default::default();
        Ok((ApplyGuard { disk, path, noted_until, found, retried, has_note: false, skipped, holds }, asked))
    }

    /// The index of the entry that needs a decision.
    pub fn failed_index(&self) -> Option<u64> {
        self.found.map(|(index, _)| index)
    }

    /// Returns when the entry may be applied or is skipped. An error: the member is stopping.
    pub async fn hold(&mut self, entry: &Entry) -> io::Result<()> {
        let Some((index, found)) = self.found.take() else { return Ok(()) };
        // It has been skipped, and the process ended before it had continued.
        if !matches!(entry.payload, EntryPayload::Normal(_)) {
            return self.disk.remove(&self.path);
        }
        self.write(index, Stage::Waiting);
        let (decided, decision) = oneshot::channel();
        _ = self.holds.send(Hold { entry: FailedEntry::of(entry), found, decided }).await;
        self.skipped = decision.await.map_err(|_| io::Error::other("the member is stopping"))?;
        self.retried = Some(index);
        Ok(())
    }

    /// To be called just before the entry is applied. Returns whether it has a note.
    pub fn begin(&mut self, entry: &mut Entry) -> bool {
        let index = entry.log_id.index;
        // It may have been read from the log before it was replaced there.
        if self.skipped.remove(&index) {
            entry.payload = EntryPayload::Blank;
        }
        let stage = if self.retried == Some(index) { Stage::ApplyingAgain } else { Stage::Applying };
        // The note of a later entry must stay until that is reached.
        let is_noted = self.found.is_none() && (index <= self.noted_until || stage == Stage::ApplyingAgain);
        if is_noted {
            self.write(index, stage);
        } else {
            // Otherwise the previous entry would be blamed if this one ends the process.
            self.end();
        }
        is_noted
    }

    /// To be called after the last entry of a batch, before anything is awaited: a process that is killed while it
    /// waits has not ended because of an entry.
    pub fn end(&mut self) {
        if std::mem::take(&mut self.has_note)
            && let Err(error) = self.disk.remove(&self.path)
        {
            tracing::warn!(%error, "cannot remove the note of the entry that was applied");
        }
    }

    fn write(&mut self, index: u64, stage: Stage) {
        self.has_note = true;
        if let Err(error) = self.disk.note(&self.path, &[&index.to_be_bytes()[..], &[stage as u8]].concat()) {
            tracing::warn!(%error, "cannot note the entry that is being applied");
        }
    }
}

/// The author of the decision to skip an entry, followed by the indexes and the operator. Its command is `Elapse`, which every feature
/// level has: a cluster cannot finalize an upgrade while it waits.
pub const SKIP_AUTHOR: &str = "skip entries ";

/// The indexes that an entry decides to skip.
pub fn skipped_by(by: &str, command: &Command) -> Option<BTreeSet<u64>> {
    let indexes = by.strip_prefix(SKIP_AUTHOR).filter(|_| *command == Command::Elapse)?.split(' ').next()?;
    indexes.split(',').map(|index| index.parse().ok()).collect()
}

impl FailedEntry {
    /// What has happened and what to do, for the log, for `status` and for refused requests.
    pub fn advice(&self, members: &str) -> String {
        format!(
            "{members} ended twice while applying {self}; clients get the state before it, and changes are refused; \
             to continue without the entry, run: hsraft cluster recover skip-entry {}",
            self.index
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::conformance::blanks;

    #[test]
    fn an_entry_without_a_note_is_not_blamed_on_an_earlier_one_of_its_batch() {
        let (folder, disk) = (tempfile::tempdir().unwrap(), world::real::world().disk);
        let mut guard = ApplyGuard {
            disk: disk.clone(),
            path: folder.path().join(APPLYING_FILE),
            noted_until: 2,
            found: None,
            retried: None,
            has_note: false,
            skipped: BTreeSet::new(),
            holds: mpsc::channel(1).0,
        };
        let notes = blanks(1, 1..=4).into_iter().map(|mut entry| {
            guard.begin(&mut entry);
            read_note(&*disk, folder.path()).unwrap().map(|(index, _)| index)
        });
        assert_eq!(Vec::from_iter(notes), [Some(1), Some(2), None, None]);
    }
}
