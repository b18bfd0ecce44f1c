//! Restores a State into a member's folder: the same tailnet continues as a new cluster of one member.
//!
//! Users, nodes, keys, policy and the Noise key are kept, so clients find the server key they pinned. The cluster gets
//! a new id, a new CA and a new member with an unused id. Surviving members of the old cluster cannot connect to it,
//! and stop when they learn of it.

use std::{
    io,
    path::{Path, PathBuf},
};

use state_machine::{
    Command, LogEntry, LogHistory, ManagedCertificate, Member, MemberId, Revision, SealedSecret, State, Timestamp,
    mutants,
};
use world::World;

use crate::{
    backup::{BackupError, Predecessors, Succession, TailnetKey, succession::SUCCESSION_SECRET},
    encoding::{WireLogId, WireMembership, WireRaftNode, WireStoredMembership, WireVote, encode},
    interface::{error::StartError, metrics::Metrics},
    membership::founding::first_identity,
    runtime::drills::DrillController,
    sealing::{CA_SECRET, SealingKey, keyring::KeyLocation},
    storage::{
        DatabaseOwner, RecoveredStore, Store, StoreOptions,
        data_dir::{self, Replacement},
        database::{RowChange, Table, key},
        identity::{Identity, MemberDir},
    },
};

/// The restored member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredMember {
    pub cluster_id: String,
    pub member: MemberId,
    pub revision: Revision,
    pub users: usize,
    pub nodes: usize,
    /// Where the files are that the folder had before.
    pub set_aside: Option<PathBuf>,
    /// For the backups of the old clusters; none after a rehearsal.
    pub note: Option<Vec<u8>>,
}

/// What a new cluster begins with.
pub struct RestoredState {
    pub state: State,
    /// Applied before any client can connect.
    pub commands: Vec<Command>,
    /// Beside the cluster of the State, and those that it has replaced.
    pub replaces: Predecessors,
    /// The part of the old log that the State is known to have.
    pub kept: LogHistory,
}

impl From<State> for RestoredState {
    fn from(state: State) -> RestoredState {
        RestoredState { kept: state.log_history(), state, commands: Vec::new(), replaces: Predecessors::default() }
    }
}

fn unusable(error: impl ToString) -> BackupError {
    BackupError::Unusable(error.to_string())
}

/// Restores a member named `name` into a folder that has none. `term`: the last term of the old cluster.
pub async fn restore_folder(
    folder: &Path,
    name: &str,
    state: impl Into<RestoredState>,
    term: u64,
    sealing: &SealingKey,
    world: &World,
) -> Result<RestoredMember, BackupError> {
    // Also before the lock: a running member is named, and nothing is created in its folder.
    data_dir::require_no_member(&*world.disk, folder)?;
    let replacement = Replacement::begin(folder, world)?;
    data_dir::require_no_member(&*world.disk, folder)?;
    replace_member(replacement, (name, None), state.into(), term, sealing, &KeyLocation::new(folder, None), world).await
}

/// What RocksDB needs beside the rows, which it writes twice: to its log and to its tables.
const DATABASE_OVERHEAD: u64 = 16 << 20;

/// Refuses a volume that has no room for this State; RocksDB's own error would not say how much is missing.
fn require_space(folder: &Path, state: &State, world: &World) -> Result<(), StartError> {
    let rows: u64 = state.rows().map(|(name, row)| (name.len() + row.len()) as u64).sum();
    let needed = 2 * rows + DATABASE_OVERHEAD;
    let Some(free) = world.disk.free_bytes(folder).ok().flatten().filter(|free| *free < needed) else { return Ok(()) };
    let why = format!(
        "{} MiB are free, and {} are needed; nothing was changed; free some space or enlarge the volume, then run the \
         same command again",
        free >> 20,
        needed.div_ceil(1 << 20)
    );
    Err(StartError::disk(folder, io::Error::new(io::ErrorKind::StorageFull, why)))
}

/// Writes the new member beside whatever the folder has, and exchanges the two once it is complete.
pub(super) async fn replace_member(
    replacement: Replacement<'_>,
    (name, learned_address): (&str, Option<(String, String)>),
    state: RestoredState,
    term: u64,
    sealing: &SealingKey,
    keys: &KeyLocation,
    world: &World,
) -> Result<RestoredMember, BackupError> {
    require_space(keys.folder(), &state.state, world)?;
    keys.put_elsewhere(&*world.disk, sealing)?;
    match write_member(name, learned_address, state, term, sealing, &keys.for_folder(&replacement.staging()), world)
        .await
    {
        Ok(member) => Ok(RestoredMember { set_aside: replacement.commit()?, ..member }),
        Err(error) => {
            replacement.abort();
            Err(error)
        }
    }
}

async fn write_member(
    name: &str,
    learned_address: Option<(String, String)>,
    RestoredState { state, commands, mut replaces, kept }: RestoredState,
    term: u64,
    sealing: &SealingKey,
    keys: &KeyLocation,
    world: &World,
) -> Result<RestoredMember, BackupError> {
    let mut state = state.raised_to_serve();
    let index = state.revision().0 + 1;
    let me = MemberId(index);
    let (identity, authority_key) = first_identity(me, name, world).map_err(unusable)?;
    let cluster_id = identity.cluster_id.clone();
    let sealed: SealedSecret = sealing.seal_in(&state, CA_SECRET, &authority_key, &world.entropy);
    let member = Member { id: me, name: name.into(), feature_level: state_machine::FEATURE_LEVEL, ..Member::default() };
    if state.feature_level() > state_machine::FEATURE_LEVEL {
        return Err(unusable("the state was written by a newer version of hsraft; use that version"));
    }
    let at = Timestamp(world.clock.now_ms());
    Succession::stored_in(&state, sealing).inspect(|note| replaces.add_note(note));
    replaces.add_cluster(&state);
    replaces.rank = replaces.rank.max(at.0);
    replaces.is_rehearsal &= !mutants::is_active("rehearsal-supersedes");
    let tailnet_id = state.tailnet_id().to_owned();
    let note = Succession { tailnet_id, cluster_id: cluster_id.clone(), created_at: at, replaces, kept };
    let stored_note = sealing.seal_in(&state, SUCCESSION_SECRET, &encode(&note), &world.entropy);
    let key = TailnetKey::of(&state, sealing).filter(|_| !note.replaces.is_rehearsal);
    let secrets = vec![(CA_SECRET.to_owned(), sealed), (SUCCESSION_SECRET.to_owned(), stored_note)];
    let command = Command::Refound { cluster_id: cluster_id.clone(), member, secrets };
    let certificate_kept = certificate_for_clients(&state, me);
    for (command, revision) in std::iter::once(command).chain(certificate_kept).chain(commands).zip(index..) {
        // As on a member's socket, so that the audit log keeps it as a person's change.
        let api = Some(Box::default());
        let entry = LogEntry { request: None, at, by: "restore".into(), command, api };
        state.apply_entry(Revision(revision), &entry).map_err(unusable)?;
        state.record_term(term + 1, Some(at));
    }

    // Without a listen address the folder would look like one written by 4bdd5f8, and only local members could join.
    let identity = Identity { listen: format!("[::]:{}", crate::interface::options::PEER_PORT), ..identity };
    let identity = match learned_address {
        Some((listen, address)) => Identity { listen, address, address_is_learned: true, ..identity },
        None => identity,
    };
    let settled = RestoredMember {
        cluster_id,
        member: me,
        revision: state.revision(),
        users: state.users().len(),
        nodes: state.nodes().len(),
        set_aside: None,
        note: key.map(|key| note.seal(&key, &world.entropy)),
    };
    write_member_dir(&identity, &state, term + 1, sealing, keys, world).await?;
    Ok(settled)
}

/// Without a request by the new member the client certificates would be deleted.
fn certificate_for_clients(state: &State, me: MemberId) -> Vec<Command> {
    let mut rows = Vec::from_iter(state.certificates().values().filter(|row| !row.chain.is_empty()));
    rows.sort_by_key(|row| row.wanted_by.len());
    let Some(first) = rows.pop() else { return Vec::new() };
    let extra = rows.iter().map(|row| row.request.clone()).collect();
    let issued = [first].into_iter().chain(rows).filter_map(|row| {
        let (name, chain) = (row.request.name.clone(), row.chain.clone());
        let key = (**state.secrets().get(&ManagedCertificate::key(&name))?).clone();
        Some(Command::IssueCertificate { name, chain, not_before: row.not_before, not_after: row.not_after, key })
    });
    [Command::WantCertificate { member: me, request: Some(first.request.clone()), extra }]
        .into_iter()
        .chain(issued)
        .collect()
}

/// Opens the database in the folder of a stopped member.
pub(super) fn open_store(folder: &Path, world: &World) -> Result<(Store, RecoveredStore), StartError> {
    let lock = world.disk.lock(folder).map_err(|error| StartError::disk(folder, error))?;
    let opened = Store::open(StoreOptions {
        folder: folder.to_path_buf(),
        disk: world.disk.clone(),
        entropy: world.entropy.clone(),
        lock,
        metrics: Metrics::default().store,
        drills: DrillController::forbidden(),
    });
    Ok(opened?)
}

async fn write_member_dir(
    identity: &Identity,
    state: &State,
    term: u64,
    sealing: &SealingKey,
    keys: &KeyLocation,
    world: &World,
) -> Result<(), BackupError> {
    let folder = keys.folder();
    let failed = |error| StartError::disk(folder, error);
    world.disk.create_dir_all(folder).map_err(failed)?;
    let (store, _) = open_store(folder, world)?;
    let written = write_rows(&store, identity, state, term).await;
    // Also after an error: the folder is deleted then.
    store.close().await;
    written.map_err(failed)?;
    world::failpoint!("restore.identity.before");
    keys.put(&*world.disk, sealing)?;
    Ok(MemberDir { disk: &*world.disk, folder }.put_identity(identity)?)
}

async fn write_rows(store: &Store, identity: &Identity, state: &State, term: u64) -> io::Result<()> {
    let me = identity.member;
    let at = WireLogId { term, member: me, index: state.revision().0 };
    let raft_nodes = [(me, WireRaftNode::default())].into();
    let seating =
        WireStoredMembership { at: Some(at), seating: WireMembership { voters: vec![[me].into()], raft_nodes } };
    let mut changes: Vec<RowChange> = state.rows().map(|(name, row)| RowChange::Put(Table::State, name, row)).collect();
    changes.push(RowChange::Put(Table::Meta, key::APPLIED.into(), encode(&at)));
    changes.push(RowChange::Put(Table::Meta, key::PURGED.into(), encode(&at)));
    changes.push(RowChange::Put(Table::Meta, key::MEMBERSHIP.into(), encode(&seating)));
    world::failpoint!("restore.rows.before");
    store.write_durably(changes).await?;
    world::failpoint!("restore.rows.after");
    let ballot = WireVote { term, member: me, committed: true };
    let change = RowChange::Put(Table::Meta, key::VOTE.into(), encode(&ballot));
    store.write_vote(ballot.into(), change).await?;
    store.write_marker(&DatabaseOwner { cluster_id: identity.cluster_id.clone(), member: me }).await
}
