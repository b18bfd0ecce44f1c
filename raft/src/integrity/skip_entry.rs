//! Decides about an entry at which this member has ended twice (`engine/failed_entry.rs`).
//!
//! The operator's decision to skip it is an entry of the log, which a waiting member finds without applying it. The
//! member then replaces the failed entry with an empty one in its own log, so that no new member and no backup gets it.
//! Nothing after a failed entry has been applied, so no acknowledged write is lost. A member that has applied the
//! entry after all has another State, and is found by its fingerprint.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use openraft::EntryPayload;
use state_machine::{Command, LogEntry, codec, codes};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    engine::failed_entry::{FailedEntry, Hold, SKIP_AUTHOR, Stage, skipped_by},
    integrity::Integrity,
    interface::{error::ProposeError, fatal::Fatal},
};

/// A request that is repeated leaves copies of the entry. Further ones need another decision.
const COPIES_MAX: usize = 16;
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Answers the state machine, for the member's lifetime.
pub async fn decide_holds(integrity: Arc<Integrity>, mut holds: mpsc::Receiver<Hold>) {
    while let Some(Hold { entry, found, decided }) = holds.recv().await {
        tracing::error!("{}", entry.advice("this member"));
        integrity.replica.waits_at.send_replace(Some(entry.clone()));
        match decide(&integrity, entry.index, found).await {
            Ok(skipped) => {
                match skipped.is_empty() {
                    true => tracing::warn!("trying {entry} again"),
                    false => tracing::warn!(indexes = ?skipped, "skipped {entry}"),
                }
                integrity.replica.waits_at.send_replace(None);
                _ = decided.send(skipped);
            }
            Err(error) => integrity.replica.fatal.report(Fatal::Failed(format!("cannot skip {entry}: {error}"))),
        }
    }
    std::future::pending().await
}

async fn decide(integrity: &Integrity, index: u64, found: Stage) -> io::Result<BTreeSet<u64>> {
    let mut searched = index;
    loop {
        let may_retry = match found {
            Stage::Waiting => true,
            // The two ends may have had another cause.
            Stage::Applying => integrity.applied_elsewhere() >= index,
            Stage::ApplyingAgain => false,
        };
        // A decision that has been made is at this index or before it.
        let certain = if may_retry { integrity.requests.read_index().await } else { None };
        let (Some(log), committed) =
            (integrity.replica.log.upgrade(), integrity.replica.status().committed.unwrap_or_default())
        else {
            return std::future::pending().await;
        };
        let mut decision = None;
        for_each_command(integrity, searched + 1, committed, |_, entry| {
            let skipped = skipped_by(&entry.by, &entry.command).filter(|skipped| skipped.contains(&index));
            decision = decision.take().or(skipped);
        })?;
        searched = searched.max(committed);
        if let Some(mut skipped) = decision {
            skipped.retain(|other| (index..=committed).contains(other));
            return log.make_blank(&skipped).await.map(|()| skipped);
        }
        if certain.is_some_and(|certain| certain <= committed) {
            return Ok(BTreeSet::new());
        }
        drop(log);
        sleep(LOOK_EVERY).await;
    }
}

fn for_each_command(
    integrity: &Integrity,
    from: u64,
    last: u64,
    mut each: impl FnMut(u64, LogEntry),
) -> io::Result<()> {
    let log = integrity.replica.log.upgrade().ok_or_else(|| io::Error::other("the member is stopping"))?;
    for index in from..=last {
        if let Some(EntryPayload::Normal(payload)) = log.entry(index)?.map(|entry| entry.payload)
            && let Ok(entry) = codec::decode_entry(&payload.0)
        {
            each(index, entry);
        }
    }
    Ok(())
}

impl Integrity {
    /// The highest index that another member has reported as applied.
    fn applied_elsewhere(&self) -> u64 {
        self.health.tracker.inner().staleness.newest()
    }

    pub async fn skip_entry(&self, index: u64, by: &str) -> Result<FailedEntry, ProposeError> {
        let refused = |why: String| ProposeError::NotReady { code: codes::ENTRY_FAILED.number, why };
        let entry = match self.replica.failed_entry() {
            Some(entry) if entry.index == index => entry,
            Some(entry) => return Err(refused(format!("this member waits at {entry}, not at {index}"))),
            None => return Err(refused("this member does not wait at an entry; see: hsraft status".into())),
        };
        if self.applied_elsewhere() >= index {
            return Err(refused(format!(
                "another member has applied {entry}, so it cannot be skipped; give this member more memory or the \
                 other member's version, and restart it"
            )));
        }
        let waits = |id| {
            let seen = self.health.cluster_health().members.remove(&id).and_then(|seen| seen.report?.failed_entry);
            id == self.replica.me || seen.is_some_and(|theirs| theirs.index == index)
        };
        let status = self.replica.status();
        let waiting = status.voters.iter().filter(|id| waits(**id)).count();
        if 2 * waiting <= status.voters.len() {
            let voters = status.voters.len();
            return Err(refused(format!(
                "{waiting} of {voters} voters are known to wait at {entry}, but a majority is required; start the \
                 other members, and try again"
            )));
        }
        let (mut command, mut copies) = (None, Vec::new());
        for_each_command(self, index, status.committed.unwrap_or(index).max(index), |at, other| {
            if copies.len() < COPIES_MAX && *command.get_or_insert_with(|| other.command.clone()) == other.command {
                copies.push(at.to_string());
            }
        })
        .map_err(|error| refused(error.to_string()))?;
        let author = format!("{SKIP_AUTHOR}{} for {by}", copies.join(","));
        self.requests.propose(self.replica.new_request(), author.as_str(), Command::Elapse).await.map(|_| entry)
    }
}
