//! Raises data from before the previous release to the level at which this program serves.
//!
//! Until then a member runs only Raft, which applies the old log exactly. Each member announces its program, saves a backup
//! that the old program opens, and only then reports that it supports the level. Once all do, the leader raises it, unless
//! a person must first choose the administrators.

use std::{
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use state_machine::{Command, Member, MemberId, Revision, State};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::{
    backup::{FullBackupHeader, format},
    encoding::Blob,
    engine::replica::Replica,
    interface::fatal::Fatal,
    member::{cluster::Cluster, core::MemberCore},
    storage::{data_dir::PRE_UPGRADE_FILE, run_blocking},
    transport::Dialer,
};

pub const LOOK_EVERY: Duration = Duration::from_millis(500);
pub const CATCHING_UP: &str = "it is catching up with the other members";
const CONFIRM_WITHIN: Duration = Duration::from_secs(2);
/// Longer than a member takes to stop, so that members which are restarted together do not mistake each other for a cluster
/// that stays on the earlier version.
const STOPPED_WITHIN: Duration = Duration::from_secs(12);

/// Notices that an earlier version has a quorum of its own.
#[derive(Default)]
pub struct OlderCluster {
    since: Option<Instant>,
}

impl OlderCluster {
    /// Whether it has one now. An error once it is clear that its members are not being stopped.
    pub fn is_serving(&mut self, dialer: &Dialer, voters: &[MemberId]) -> Result<bool, Fatal> {
        let mut older = dialer.greeter.running_older_members();
        older.retain(|member| voters.contains(member));
        if older.len() * 2 <= voters.len() {
            self.since = None;
            return Ok(false);
        }
        let members = names(&dialer.greeter.latest.borrow(), &older);
        let since = self.since.get_or_insert_with(|| {
            tracing::warn!(members, "other members run an earlier version; this one exits unless they stop");
            Instant::now()
        });
        if since.elapsed() < STOPPED_WITHIN { Ok(true) } else { Err(Fatal::OlderCluster(members)) }
    }
}

fn names(state: &State, members: &[MemberId]) -> String {
    let name = |id: &MemberId| state.member(*id).map_or_else(|| format!("member {id}"), |member| member.name.clone());
    Vec::from_iter(members.iter().map(name)).join(", ")
}

/// Runs a task that must not see or write data below the serving level.
pub async fn once_raised(replica: Arc<Replica>, task: impl Future<Output = ()>) {
    let mut latest = replica.latest.clone();
    if latest.wait_for(|state| replica.can_serve(state)).await.is_ok() {
        task.await;
    }
}

/// Ends when the State is at the serving level. `own_row`: this member as its options describe it.
pub async fn raise_old_data(core: Arc<MemberCore>, own_row: Member, folder: PathBuf) {
    let (replica, mut latest) = (&core.replica, core.replica.latest.clone());
    let (mut older_cluster, mut saved) = (OlderCluster::default(), None);
    while !replica.can_serve(&latest.borrow().clone()) {
        // A new member knows only the addresses that it was given.
        let voters = Some(replica.status().voters).filter(|voters| !voters.is_empty());
        let voters = voters.unwrap_or_else(|| replica.dialer.links.map(|_| ()).into_keys().collect());
        if let Err(why) = older_cluster.is_serving(&replica.dialer, &voters) {
            return replica.fatal.report(why);
        }
        if replica.latest.borrow().member(replica.me).is_some() {
            let prepared = prepare(&core, &own_row, folder.join(PRE_UPGRADE_FILE), &mut saved).await;
            let obstacle = match obstacle(&core, prepared) {
                Some(obstacle) => obstacle,
                None => raise(&core, &own_row.name).await,
            };
            core.raise_obstacle.send_if_modified(|known| std::mem::replace(known, obstacle.clone()) != obstacle);
        }
        _ = timeout(LOOK_EVERY, async { latest.wait_for(|state| replica.can_serve(state)).await.is_ok() }).await;
    }
}

/// Announces this program, and saves all that the cluster has committed. `saved`: the revision that the file has.
async fn prepare(
    core: &MemberCore,
    own_row: &Member,
    file: PathBuf,
    saved: &mut Option<Revision>,
) -> Result<(), String> {
    let (replica, requests) = (&core.replica, &core.requests);
    let state = requests.confirm(CONFIRM_WITHIN).await.map_err(|_| "the members have no leader yet")?;
    let Some(known) = state.member(replica.me).filter(|_| !replica.can_serve(&state)) else {
        return Err(CATCHING_UP.into());
    };
    // The other facts follow after the raise, because the old program may not know their fields.
    let member = Member {
        version: own_row.version.clone(),
        feature_level: own_row.feature_level,
        incarnation: own_row.incarnation,
        peer_address: replica.dialer.greeter.address.borrow().clone(),
        ..Member::clone(known)
    };
    if member != **known {
        let announced =
            requests.propose(replica.new_request(), &own_row.name, Command::AnnounceMember { member }).await;
        announced.map_err(|error| error.to_string())?.answer.map_err(|refusal| refusal.to_string())?;
    }
    if *saved != Some(state.revision()) {
        let (disk, revision) = (replica.world.disk.clone(), state.revision());
        let head = core.lineage.full_backup_header(&state, replica.world.clock.now_ms());
        let path = file.clone();
        let write = move || {
            let head = FullBackupHeader { state_hash: Blob(state.hash_in_backup().to_vec().into()), ..head };
            disk.write(&path, &format::full_to_uncompressed_file(&head, &state))
        };
        let written = run_blocking(&replica.world.disk, write).await.and_then(|written| written);
        written.map_err(|error| format!("cannot save the backup {}: {error}", file.display()))?;
        if saved.replace(revision).is_none() {
            tracing::warn!(file = %file.display(), "saved the data of the earlier version, which can restore this backup");
        }
        replica.has_saved_old_data.store(true, Ordering::SeqCst);
    }
    Ok(())
}

/// Why the level cannot be raised yet, and what a person can do about it.
fn obstacle(core: &MemberCore, prepared: Result<(), String>) -> Option<String> {
    let (replica, state) = (&core.replica, core.replica.latest.borrow().clone());
    let older = replica.dialer.greeter.running_older_members();
    if !older.is_empty() {
        let older = names(&state, &older);
        return Some(format!(
            "an earlier version still runs on {older}; stop it there, install this one, and start it"
        ));
    }
    let (silent, reporting): (Vec<_>, Vec<_>) =
        replica.others().into_iter().partition(|member| core.health.level_of(*member).is_none());
    if !silent.is_empty() {
        let voters = replica.status().voters;
        let past_the_dead = match voters.iter().filter(|voter| !silent.contains(voter)).count() * 2 > voters.len() {
            true => "remove one that is lost for good with: hsraft member remove NAME",
            false => {
                "if a majority is lost for good, stop this member and run: hsraft cluster recover plan --survivor DIR"
            }
        };
        return Some(format!(
            "there is no response from {}; start each with this version; {past_the_dead}",
            names(&state, &silent)
        ));
    }
    if let Err(why) = prepared {
        return Some(why);
    }
    let level = replica.dialer.greeter.serving_level;
    let unsaved = Vec::from_iter(reporting.into_iter().filter(|member| core.health.level_of(*member) < Some(level)));
    if !unsaved.is_empty() {
        return Some(format!("no backup has been saved yet on {}; the log there says why", names(&state, &unsaved)));
    }
    let losing = state.users_losing_admin().len();
    (losing > 0).then(|| {
        format!(
            "{} would leave autogroup:admin; list them with hsraft cluster upgrade status, then choose who stays: hsraft \
             cluster upgrade finalize --admins NAME,NAME",
            state_machine::counted(losing, "user")
        )
    })
}

/// Acts on the leader. Returns what is waited for if the level stays as it is.
async fn raise(core: &MemberCore, by: &str) -> String {
    let replica = &core.replica;
    if replica.leadership.borrow().leader != Some(replica.me) {
        return "the leader has not raised the feature level yet; its log says why".into();
    }
    let command = Command::RaiseFeatureLevel { level: replica.dialer.greeter.serving_level, at_once: true };
    match core.requests.propose(replica.new_request(), by, command).await.map(|applied| applied.answer) {
        Ok(Ok(_)) => CATCHING_UP.into(),
        Ok(Err(refusal)) => refusal.to_string(),
        Err(error) => error.to_string(),
    }
}

impl Cluster {
    /// What this member waits for while its State is below [`state_machine::SERVING_LEVEL`].
    pub fn raise_obstacle(&self) -> watch::Receiver<String> {
        self.core.raise_obstacle.subscribe()
    }
}
