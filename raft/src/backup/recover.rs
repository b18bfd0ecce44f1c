//! Recovery from a member's folder after a permanent loss of quorum.
//!
//! Uses the whole log, including entries not known to be committed: that may restore a write that was never
//! acknowledged, and loses none that this member has. Writes that other members acknowledged and this one never
//! received are lost; how many can only be seen in their folders or in a backup.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use openraft::EntryPayload;
use state_machine::{Command, LogHistory, MemberId, State, mutants};
use tokio::time::timeout;
use world::World;

use crate::{
    backup::{
        BackupError, Predecessors, ReplayResult, TailnetKey, format,
        restore::{RestoredMember, RestoredState, open_store, replace_member},
    },
    encoding::entry_from_row,
    engine::failed_entry::{FailedEntry, read_note},
    interface::error::StartError,
    sealing::{SealingKey, keyring::KeyLocation},
    storage::{
        data_dir::{self, Replacement},
        identity::MemberDir,
    },
};

/// What a member's folder holds.
#[derive(Debug)]
pub struct SurvivingMember {
    pub folder: PathBuf,
    pub cluster_id: String,
    pub member: MemberId,
    pub name: String,
    /// The term of its last vote.
    pub term: u64,
    /// The last log entry: index and term.
    pub last: (u64, u64),
    /// The indexes that were left out on request.
    pub left_out: std::ops::RangeInclusive<u64>,
    /// The index it had applied, and which was therefore committed.
    pub applied: u64,
    /// The history up to there.
    pub committed: LogHistory,
    /// The State including the end of the log.
    pub state: State,
    /// Members that voted, itself among them.
    pub voters: Vec<MemberId>,
    /// Behind NAT: where it listened, and the public address that it had found out.
    pub learned_address: Option<(String, String)>,
    /// The key that opens its secrets, or why there is none.
    sealing: Result<SealingKey, StartError>,
    keys: KeyLocation,
}

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens the folder of a stopped member with all checks of a start. Starts nothing and changes no row. `sealing_key`:
/// file of its sealing key when that is not in the folder.
pub async fn inspect_folder(
    folder: &Path,
    sealing_key: Option<&Path>,
    world: &World,
) -> Result<SurvivingMember, BackupError> {
    inspect_folder_before(folder, sealing_key, None, world).await
}

/// The same without the entry at the index `before` and all later ones.
pub async fn inspect_folder_before(
    folder: &Path,
    sealing_key: Option<&Path>,
    before: Option<u64>,
    world: &World,
) -> Result<SurvivingMember, BackupError> {
    let failed = |error| StartError::disk(folder, error);
    data_dir::require_complete(&*world.disk, folder)?;
    let home = MemberDir { disk: &*world.disk, folder };
    let identity = home.identity()?.ok_or_else(|| StartError::NoMember(folder.display().to_string()))?;
    let keys = KeyLocation::new(folder, sealing_key);
    let (store, recovered) = open_store(folder, world)?;
    let mut state = recovered.state.0.clone();
    let applied = recovered.applied.map_or(0, |id| id.index);
    let end = recovered.end().map_or(0, |id| id.index);
    let mut last = recovered.applied.map_or((0, 0), |id| (id.index, id.leader_id.term));
    let failed_index = read_note(&*world.disk, folder).map_err(failed)?.map(|(index, _)| index);
    let mut problem = before
        .filter(|before| *before <= applied)
        .map(|before| format!("the member has already applied log entry {before}; restore a backup from before it"));
    store
        .read_log(applied + 1, before.unwrap_or(u64::MAX).min(end + 1).max(applied + 1), |row| {
            let entry = entry_from_row(row)?;
            last = (entry.log_id.index, entry.log_id.leader_id.term);
            if failed_index == Some(last.0) && matches!(entry.payload, EntryPayload::Normal(_)) {
                let entry = FailedEntry::of(&entry);
                problem = Some(format!("the member ended twice while applying {entry}; add --before {}", last.0));
            } else if let Err(why) = format::apply(&mut state, &entry, None) {
                problem = Some(format!("{why}; use a newer version of hsraft"));
            }
            Ok(problem.is_none())
        })
        .map_err(failed)?;
    store.close().await;
    if let Some(why) = problem {
        return Err(BackupError::Unusable(why));
    }
    let sealing = keys.find(&*world.disk, &state);
    Ok(SurvivingMember {
        folder: folder.to_path_buf(),
        cluster_id: identity.cluster_id.clone(),
        member: identity.member(),
        name: identity.name.clone(),
        term: recovered.vote.map_or(0, |vote| vote.leader_id.term),
        last,
        left_out: last.0 + 1..=end,
        applied,
        committed: recovered.state.0.log_history(),
        state,
        voters: recovered.membership.membership().voter_ids().map(MemberId).collect(),
        learned_address: identity.address_is_learned.then(|| (identity.listen.clone(), identity.address.clone())),
        sealing,
        keys,
    })
}

impl SurvivingMember {
    /// Other voters that accept connections now, by name and address.
    pub async fn who_answers(&self, world: &World) -> Vec<(MemberId, String)> {
        let mut answering = Vec::new();
        for voter in self.voters.iter().filter(|voter| **voter != self.member) {
            let Some(known) = self.state.member(*voter) else { continue };
            // An open port is enough: the operator can override this.
            let connected = timeout(PROBE_TIMEOUT, world.net.connect(&known.peer_address)).await;
            if matches!(connected, Ok(Ok(_))) {
                answering.push((*voter, format!("{} ({})", known.name, known.peer_address)));
            }
        }
        answering
    }

    /// The first entry of a backup that this folder lacks. A longer log may end with entries that were never committed.
    pub fn first_missing_of(&self, backup: &ReplayResult) -> Option<u64> {
        let (archived, own) = (backup.state.log_history(), self.state.log_history());
        let after_end = (archived.last > own.last).then(|| own.last + 1);
        match archived.has_terms() && own.has_terms() {
            _ if mutants::is_active("plan-compares-length") => after_end,
            true => archived.first_missing_in(&own),
            false if archived.last > self.applied && backup.term > self.last.1 => Some(self.applied + 1),
            false => after_end,
        }
    }

    pub fn tailnet_key(&self) -> Option<TailnetKey> {
        TailnetKey::of(&self.state, self.sealing.as_ref().ok()?)
    }

    /// How many voters make a majority.
    pub fn quorum(&self) -> usize {
        self.voters.len() / 2 + 1
    }
}

/// Turns it into a new cluster of one member. The old files are set aside inside the folder. `commands` are
/// applied before any client can connect.
pub async fn recover(
    left: SurvivingMember,
    replaces: Predecessors,
    commands: Vec<Command>,
    world: &World,
) -> Result<RestoredMember, BackupError> {
    let sealing = left.sealing?;
    let replacement = Replacement::begin(&left.folder, world)?;
    let term = left.term.max(left.last.1);
    // Without terms, nobody can tell whether the uncommitted entries are those that the others have.
    let kept = Some(left.state.log_history()).filter(LogHistory::has_terms).unwrap_or(left.committed);
    replace_member(
        replacement,
        (&left.name, left.learned_address),
        RestoredState { state: left.state, commands, replaces, kept },
        term,
        &sealing,
        &left.keys,
        world,
    )
    .await
}

/// The sealing key a folder has, or a file that holds one.
pub fn sealing_key_of(path: &Path, world: &World) -> Result<SealingKey, BackupError> {
    let bytes = world.disk.read(path).map_err(|error| StartError::disk(path, error))?;
    bytes.as_deref().and_then(SealingKey::from_bytes).ok_or_else(|| BackupError::NoKey(path.display().to_string()))
}
