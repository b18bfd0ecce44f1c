//! Replays a repository to the State at a point in time: the last full backup before it, then the log, entry by entry.

use futures::{StreamExt, stream};
use openraft::EntryPayload;
use state_machine::State;

use crate::backup::{
    BackupError,
    format::{self, FullBackupHeader},
    repository::{BackupObject, BackupRepository},
};

/// Segments read at the same time: a day of them is read from a distant bucket within minutes.
const READ_AHEAD: usize = 16;
const ENTRIES_PER_TURN: u64 = 16;

/// Result of a replay.
#[derive(Debug)]
pub struct ReplayResult {
    /// Header of the first full backup.
    pub head: FullBackupHeader,
    pub state: State,
    /// The last term seen.
    pub term: u64,
    /// Entries applied after the full backup.
    pub entries: u64,
    /// Later full backups that matched the replayed State.
    pub compared: u64,
    /// Gaps between two full backups where the later one was used to continue: the log was purged before it was
    /// archived, or a segment is damaged. Points in time within a gap cannot be restored.
    pub gaps: Vec<String>,
    /// Why the replay ended early: a gap or damage without a later full backup; none when it reached the end or the
    /// requested time.
    pub stopped: Option<String>,
    /// A file could not be read, as opposed to a damaged one: if the replay ended early, another attempt may get further.
    pub had_read_error: bool,
    /// A file continues another history than those before it: a copy of the cluster has written here too.
    pub other_history: Option<String>,
}

fn other_history(repository: &BackupRepository, item: &BackupObject, index: u64) -> String {
    format!("{} belongs to another history of this cluster, which differs at log index {index}", repository.path(item))
}

/// The last index that the segments cover without a gap from `index`.
pub fn contiguous_end(items: &[BackupObject], mut index: u64) -> u64 {
    let mut segments: Vec<(u64, u64)> = items
        .iter()
        .filter_map(|item| match item {
            BackupObject::Segment { first, last, .. } => Some((*first, *last)),
            BackupObject::Full { .. } => None,
        })
        .collect();
    segments.sort_unstable();
    for (first, last) in segments {
        if first <= index + 1 {
            index = index.max(last);
        }
    }
    index
}

/// Which full backup a replay starts with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayStart {
    /// The newest suitable one.
    Newest,
    /// This many full backups before the newest (the oldest when there are fewer); each later one is compared with the
    /// replayed State.
    FullsBeforeNewest(usize),
}

impl ReplayStart {
    /// The oldest one.
    pub const OLDEST: ReplayStart = ReplayStart::FullsBeforeNewest(usize::MAX);
}

/// The State at `until_ms` (the end when none).
pub async fn replay(
    repository: &BackupRepository,
    until_ms: Option<u64>,
    begin: ReplayStart,
) -> Result<ReplayResult, BackupError> {
    let items = repository.items().await?;
    let mut fulls: Vec<&BackupObject> = items.iter().filter(|item| matches!(item, BackupObject::Full { .. })).collect();
    match begin {
        ReplayStart::Newest => fulls.reverse(),
        ReplayStart::FullsBeforeNewest(many) => drop(fulls.drain(..fulls.len().saturating_sub(many.saturating_add(1)))),
    }
    let mut damage = None;
    for full in fulls {
        match repository.full_head(full).await {
            Ok(head) if until_ms.is_some_and(|until| head.state_ms > until) => {}
            Ok(_) => match repository.full(full).await {
                Ok(full) if begin == ReplayStart::Newest => {
                    let mut done = replay_from(repository, &items, full, until_ms, false).await?;
                    done.had_read_error |= matches!(damage, Some(BackupError::Disk { .. }));
                    return Ok(done);
                }
                Ok(full) => return replay_all_fulls(repository, &items, full, until_ms).await,
                Err(error) => damage = Some(error),
            },
            // An earlier one works too, with more of the log after it.
            Err(error) => damage = Some(error),
        }
    }
    Err(damage.unwrap_or_else(|| {
        BackupError::Unusable(format!(
            "no full backup in {}{}",
            repository.name(),
            if until_ms.is_some() { " before that time" } else { "" }
        ))
    }))
}

/// Replays from one full backup to the next: each is compared with the replayed State, or closes a gap. The replay ends
/// at a damaged one that has no successor.
async fn replay_all_fulls(
    repository: &BackupRepository,
    items: &[BackupObject],
    full: crate::backup::format::FullBackup,
    until_ms: Option<u64>,
) -> Result<ReplayResult, BackupError> {
    let mut done = replay_from(repository, items, full, until_ms, true).await?;
    let mut tried = done.state.revision().0;
    let mut damaged: Option<(u64, String)> = None;
    loop {
        let later = items.iter().filter_map(|item| match item {
            BackupObject::Full { index, .. } if *index > tried => Some((*index, item)),
            _ => None,
        });
        let reached = done.state.revision().0;
        let Some((index, item)) = later.min_by_key(|(index, _)| *index) else {
            if let Some((_, why)) = damaged.filter(|(at, _)| *at > reached) {
                done.gaps.retain(|gap| *gap != why);
                done.stopped.get_or_insert(why);
            }
            return Ok(done);
        };
        tried = index;
        let full = match repository.full(item).await {
            Ok(full) if until_ms.is_some_and(|until| full.head.state_ms > until) => return Ok(done),
            Ok(full) => full,
            Err(error) => {
                done.gaps.push(error.to_string());
                damaged = Some((index, error.to_string()));
                continue;
            }
        };
        let fork = done.state.log_history().fork_from(&full.head.history);
        let other = done.other_history.take().or(fork.map(|fork| other_history(repository, item, fork.index)));
        let gap = || format!("entries {} to {index} are missing", reached + 1);
        let mut gaps = std::mem::take(&mut done.gaps);
        gaps.push(done.stopped.take().unwrap_or_else(gap));
        let (entries, compared) = (done.entries, done.compared);
        done = replay_from(repository, items, full, until_ms, true).await?;
        tried = tried.max(done.state.revision().0);
        gaps.append(&mut done.gaps);
        done.other_history = other.or(done.other_history);
        done = ReplayResult { entries: done.entries + entries, compared: done.compared + compared, gaps, ..done };
    }
}

async fn replay_from(
    repository: &BackupRepository,
    items: &[BackupObject],
    full: crate::backup::format::FullBackup,
    until_ms: Option<u64>,
    compare: bool,
) -> Result<ReplayResult, BackupError> {
    let crate::backup::format::FullBackup { head, state } = full;
    let term = head.term;
    let mut done = ReplayResult {
        head,
        state,
        term,
        entries: 0,
        compared: 0,
        gaps: Vec::new(),
        stopped: None,
        had_read_error: false,
        other_history: None,
    };
    let begin = done.state.revision().0;
    let is_later = |item: &BackupObject| matches!(item, BackupObject::Segment { last, .. } if *last > begin);
    let later: Vec<BackupObject> = items.iter().filter(|item| is_later(item)).cloned().collect();
    let source = repository.clone();
    let mut segments = stream::iter(later)
        .map(move |item| {
            let source = source.clone();
            async move { source.read(&item).await }
        })
        .buffered(READ_AHEAD);
    // A damaged segment may have been written again under another name.
    let mut damage: Option<(u64, String)> = None;
    let mut last_term = None;
    for item in items {
        let at = done.state.revision().0;
        match item {
            BackupObject::Full { index, .. } if compare && *index == at && *index != done.head.index => {
                // One state at a time. Reading a full backup compares its state with the hash in its header.
                let replayed = std::mem::take(&mut done.state);
                let hash = repository.slowly(move || replayed.hash()).await?;
                let other = repository.full(item).await?;
                done.state = other.state;
                // The header of the first release's backups has another hash, which includes the words of refusals.
                if other.head.state_hash.0[..] != hash && done.state.hash() != hash {
                    return Err(BackupError::Damaged {
                        path: repository.path(item),
                        why: "replaying the log produces a different state".into(),
                    });
                }
                done.compared += 1;
                done.term = done.term.max(other.head.term);
            }
            BackupObject::Segment { last, .. } if *last <= begin => {}
            BackupObject::Segment { first, .. } if *first > at + 1 => {
                let gap = format!("entries {} to {} are missing", at + 1, first - 1);
                done.stopped = Some(damage.map_or(gap, |(_, why)| why));
                return Ok(done);
            }
            BackupObject::Segment { last, .. } => {
                let read = segments.next().await.expect("each later segment is read once");
                if *last <= at {
                    let head = read.ok().and_then(|bytes| format::segment_head(&bytes).ok());
                    let fork = head.and_then(|head| done.state.log_history().fork_from(&head.history));
                    done.other_history =
                        done.other_history.or(fork.map(|it| other_history(repository, item, it.index)));
                    continue;
                }
                // Only now: decoded, a segment is many times larger.
                let (segment, entries) = match async { repository.decode_segment(item, read?).await }.await {
                    Ok(read) => read,
                    Err(error) => {
                        done.had_read_error |= matches!(error, BackupError::Disk { .. });
                        damage = Some((*last, error.to_string()));
                        continue;
                    }
                };
                if let Some(fork) = done.state.log_history().fork_from(&segment.history) {
                    done.other_history.get_or_insert_with(|| other_history(repository, item, fork.index));
                    continue;
                }
                for entry in entries.iter().filter(|entry| entry.log_id.index > at) {
                    // Files from below feature level 9 name no history, but every term begins with an empty entry.
                    let term = entry.log_id.leader_id.term;
                    if last_term.replace(term).is_some_and(|last| last != term) && entry.payload != EntryPayload::Blank
                    {
                        done.other_history.get_or_insert_with(|| other_history(repository, item, entry.log_id.index));
                    }
                    let applied = format::apply(&mut done.state, entry, until_ms)
                        .map_err(|why| BackupError::Unusable(format!("{why}; use a newer version of hsraft")))?;
                    if !applied {
                        return Ok(done);
                    }
                    done.entries += 1;
                    // A test restore shares its threads with Raft.
                    if done.entries.is_multiple_of(ENTRIES_PER_TURN) {
                        tokio::task::yield_now().await;
                    }
                }
                done.term = done.term.max(segment.term);
            }
            BackupObject::Full { .. } => {}
        }
    }
    let reached = done.state.revision().0;
    done.stopped = damage.filter(|(last, _)| *last > reached).map(|(_, why)| why);
    Ok(done)
}
