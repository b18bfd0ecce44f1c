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
    engine::failed_entry::{FailedEntry, Hold, Stage},
    interface::{error::ProposeError, fatal::Fatal},
    member::{cluster::Cluster, core::MemberCore},
};

/// The author of the decision, followed by the indexes and the operator. Its command is `Elapse`, which every feature
/// level has: a cluster cannot finalize an upgrade while it waits.
const SKIP_AUTHOR: &str = "skip entries ";
/// A request that is repeated leaves copies of the entry. Further ones need another decision.
const COPIES_MAX: usize = 16;
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The indexes that an entry decides to skip.
pub fn skipped_by(by: &str, command: &Command) -> Option<BTreeSet<u64>> {
    let indexes = by.strip_prefix(SKIP_AUTHOR).filter(|_| *command == Command::Elapse)?.split(' ').next()?;
    indexes.split(',').map(|index| index.parse().ok()).collect()
}

/// Answers the state machine, for the member's lifetime.
pub async fn decide_holds(core: Arc<MemberCore>, mut holds: mpsc::Receiver<Hold>) {
    while let Some(Hold { entry, found, decided }) = holds.recv().await {
        tracing::error!("{}", entry.advice("this member"));
        core.health.inner().failed_entry = Some(entry.clone());
        match decide(&core, entry.index, found).await {
            Ok(skipped) => {
                match skipped.is_empty() {
                    true => tracing::warn!("trying {entry} again"),
                    false => tracing::warn!(indexes = ?skipped, "skipped {entry}"),
                }
                core.health.inner().failed_entry = None;
                _ = decided.send(skipped);
            }
            Err(error) => core.fatal.report(Fatal::Failed(format!("cannot skip {entry}: {error}"))),
        }
    }
    std::future::pending().await
}

async fn decide(core: &MemberCore, index: u64, found: Stage) -> io::Result<BTreeSet<u64>> {
    let mut searched = index;
    loop {
        let may_retry = match found {
            Stage::Waiting => true,
            // The two ends may have had another cause.
            Stage::Applying => core.applied_elsewhere() >= index,
            Stage::ApplyingAgain => false,
        };
        // A decision that has been made is at this index or before it.
        let certain = if may_retry { core.read_index().await } else { None };
        let (Some(log), committed) = (core.log.upgrade(), core.status().committed.unwrap_or_default()) else {
            return std::future::pending().await;
        };
        let mut decision = None;
        for_each_command(core, searched + 1, committed, |_, entry| {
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

fn for_each_command(core: &MemberCore, from: u64, last: u64, mut each: impl FnMut(u64, LogEntry)) -> io::Result<()> {
    let log = core.log.upgrade().ok_or_else(|| io::Error::other("the member is stopping"))?;
    for index in from..=last {
        if let Some(EntryPayload::Normal(payload)) = log.entry(index)?.map(|entry| entry.payload)
            && let Ok(entry) = codec::decode_entry(&payload.0)
        {
            each(index, entry);
        }
    }
    Ok(())
}

impl FailedEntry {
    /// What has happened and what to do, for the log, for `status` and for refused requests.
    pub fn advice(&self, members: &str) -> String {
        format!(
            "{members} ended twice while applying {self}; clients get the state before it, and changes are refused; \
             to continue without the entry, run: hsraft recover skip-entry {}",
            self.index
        )
    }
}

impl MemberCore {
    pub fn failed_entry(&self) -> Option<FailedEntry> {
        self.health.inner().failed_entry.clone()
    }

    /// The highest index that another member has reported as applied.
    fn applied_elsewhere(&self) -> u64 {
        self.health.inner().staleness.newest()
    }
}

impl Cluster {
    /// The entry at which this member waits.
    pub fn failed_entry(&self) -> Option<FailedEntry> {
        self.core.failed_entry()
    }

    /// Has all members continue without the entry at which they wait, and without its copies. Returns the entry.
    pub async fn skip_entry(&self, index: u64, by: &str) -> Result<FailedEntry, ProposeError> {
        let core = &self.core;
        let refused = |why: String| ProposeError::NotReady { code: codes::ENTRY_FAILED.number, why };
        let entry = match core.failed_entry() {
            Some(entry) if entry.index == index => entry,
            Some(entry) => return Err(refused(format!("this member waits at {entry}, not at {index}"))),
            None => return Err(refused("this member does not wait at an entry; see: hsraft status".into())),
        };
        if core.applied_elsewhere() >= index {
            return Err(refused(format!(
                "another member has applied {entry}, so it cannot be skipped; give this member more memory or the \
                 other member's version, and restart it"
            )));
        }
        let waits = |id| {
            let seen = core.cluster_health().members.remove(&id).and_then(|seen| seen.report?.failed_entry);
            id == core.me || seen.is_some_and(|theirs| theirs.index == index)
        };
        let status = core.status();
        let waiting = status.voters.iter().filter(|id| waits(**id)).count();
        if 2 * waiting <= status.voters.len() {
            let voters = status.voters.len();
            return Err(refused(format!(
                "{waiting} of {voters} voters are known to wait at {entry}, but a majority is required; start the \
                 other members, and try again"
            )));
        }
        let (mut command, mut copies) = (None, Vec::new());
        for_each_command(core, index, status.committed.unwrap_or(index).max(index), |at, other| {
            if copies.len() < COPIES_MAX && *command.get_or_insert_with(|| other.command.clone()) == other.command {
                copies.push(at.to_string());
            }
        })
        .map_err(|error| refused(error.to_string()))?;
        let author = format!("{SKIP_AUTHOR}{} for {by}", copies.join(","));
        core.propose(core.new_request(), author.as_str(), Command::Elapse).await.map(|_| entry)
    }
}
