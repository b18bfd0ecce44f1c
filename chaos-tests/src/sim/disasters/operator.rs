//! What an operator does on a machine after a disaster, as the commands `recover` and `snapshot restore` do it.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
};

use raft::{
    Cluster,
    backup::{self, Predecessors, ReplayResult, ReplayStart, RestoredState, SealingKey},
};
use state_machine::{Command, State};
use world::{ObjectStorage, World};

use crate::{sim::host::Machine, workload::SimulationContext};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Procedure {
    /// Recovers the member, unless the backup has what it lacks.
    FollowPlan,
    Restore,
    Rehearse,
}

/// What the hosts and the driver of a disaster share.
#[derive(Default)]
pub struct RecoveryLog {
    pub has_begun: bool,
    pub sealing_key: Vec<u8>,
    /// What a machine does before its next start.
    pub next: BTreeMap<u64, Procedure>,
    /// The machines that have a new cluster.
    pub recovered: BTreeSet<u64>,
    /// The operator reads a copy of the backups.
    pub leaves_no_note: bool,
    /// Members that have stopped themselves, and why.
    pub stopped: BTreeMap<u64, String>,
    /// The users that were created.
    pub acknowledged: BTreeSet<String>,
    pub proposed: u64,
    /// What the plan has reported as lost, and the reports that were set aside.
    pub announced: String,
    /// The last one of each process.
    pub states: Vec<Arc<State>>,
}

/// All at once.
pub async fn create_users(count: u64, cluster: &Cluster, shared: &SimulationContext) {
    let create = async |_| {
        shared.recovery.borrow_mut().proposed += 1;
        let name = format!("late{}", shared.recovery.borrow().proposed);
        let [display_name, email, profile_pic_url] = Default::default();
        let command = Command::CreateUser { name: name.clone(), display_name, email, profile_pic_url };
        if cluster.propose("operator", command).await.is_ok_and(|applied| applied.answer.is_ok()) {
            shared.recovery.borrow_mut().acknowledged.insert(name);
        }
    };
    futures::future::join_all((0..count).map(create)).await;
}

/// Does nothing unless the machine has something to do.
pub async fn run_procedure(
    machine: &Machine,
    world: &World,
    shared: &SimulationContext,
) -> Result<(), backup::BackupError> {
    let Some(procedure) = shared.recovery.borrow_mut().next.remove(&machine.number) else { return Ok(()) };
    let folder = Path::new("/data");
    let place: Arc<dyn ObjectStorage> = shared.backups.clone().expect("only runs with backups have a disaster");
    let (mut ends, repositories) = (Vec::new(), backup::find_repositories(&place, &world.disk).await?);
    for repository in &repositories {
        ends.push(backup::replay(repository, None, ReplayStart::Newest).await?);
    }
    let mut replaces = Predecessors { is_rehearsal: procedure == Procedure::Rehearse, ..Predecessors::default() };
    ends.iter().for_each(|end| replaces.add_cluster(&end.state));
    let is_current =
        |end: &&ReplayResult| !ends.iter().any(|it| backup::succeeds(&it.state, &it.head.replaces, &end.state));
    let end = ends.iter().filter(is_current).max_by_key(|end| end.state.now()).expect("there are backups");

    let left = backup::inspect_folder(folder, None, world).await?;
    let is_recovered = procedure == Procedure::FollowPlan && left.first_missing_of(end).is_none();
    let report = world.disk.read(&folder.join("quarantine.txt")).ok().flatten().unwrap_or_default();
    let lost_from = left.committed.first_missing_in(&end.state.log_history());
    let lost = lost_from.filter(|_| procedure == Procedure::FollowPlan && !is_recovered);
    let lost = lost.map(|index| left.state.audit_entries_from(index)).unwrap_or_default();
    let lost = lost.into_iter().map(|row| left.state.summarize(row));
    shared.recovery.borrow_mut().announced.extend(lost.chain([String::from_utf8_lossy(&report).into_owned()]));
    // A simulated disk has room for one database.
    machine.disk.put_back(None);
    let member = if is_recovered {
        backup::recover(left, replaces, Vec::new(), world).await?
    } else {
        let sealing = SealingKey::from_bytes(&shared.recovery.borrow().sealing_key).expect("it was read from a member");
        let state = RestoredState { replaces, ..end.state.clone().into() };
        backup::restore_folder(folder, &machine.name, state, end.term, &sealing, world).await?
    };
    if let Some(note) = member.note.filter(|_| !shared.recovery.borrow().leaves_no_note) {
        for repository in &repositories {
            repository.put_note(note.clone()).await?;
        }
    }
    let mut log = shared.recovery.borrow_mut();
    log.stopped.remove(&machine.number);
    log.recovered.insert(machine.number);
    Ok(())
}
