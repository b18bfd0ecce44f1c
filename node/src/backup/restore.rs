//! `snapshot restore`: chooses a backup, opens its secrets and writes a new member.

use std::{cmp::Reverse, collections::BTreeSet, path::Path};

use api::{cluster::ClockStatus, files, problem::Problem, systemd};
use cli::{
    Output,
    backup::{AdminsArgs, KeyArgs, RevocationKind},
};
use raft::{
    World,
    backup::{
        BackupObject, Predecessors, RecoveryKey, ReplayResult, ReplayStart, RestoredState, SealingKey, TailnetKey,
    },
};
use state_machine::{State, Timestamp, codes};

use super::{
    Location, failed,
    predecessors::{self, Archive, Archives},
    read_file, users_and_nodes,
};
use crate::data;

/// The flags that decide what is restored, and what becomes of the old cluster.
pub struct RestoreOptions {
    pub at: Option<Timestamp>,
    pub reset_clock: bool,
    pub keep_revocations: Vec<RevocationKind>,
    pub rehearsal: bool,
    pub offline_peers_confirmed: bool,
    pub admins: AdminsArgs,
    /// Where the continuous backups are, if a single file is restored.
    pub configured: Option<Location>,
}

/// `snapshot restore`.
pub async fn restore(
    location: &Location,
    options: RestoreOptions,
    data_dir: &Path,
    name: &str,
    key: &KeyArgs,
    output: &Output,
    world: &World,
) -> Result<(), Problem> {
    node::config::member_address::check_name(name).map_err(|why| Problem::of(&codes::CONFIG_WRONG, why))?;
    if data::resume_restore(data_dir, output, world)? {
        return Ok(());
    }
    // Before the backups are read, which can take minutes.
    raft::data_dir::require_no_member(&*world.disk, data_dir).map_err(data::problem)?;
    let (found, mut archives) = read_backups(location, options.at, output, world).await?;
    let now = Timestamp(world.clock.now_ms());
    let (Backup { mut state, term, source, .. }, sealing) =
        found.open_newest(&location.name, &RestoreKey::read(key, world)?, now, output)?;
    let appointments = super::raise::prepare(&state, &options.admins, options.rehearsal, output)?;
    let is_file = Path::new(&location.name).is_file();
    match (is_file, &options.configured) {
        (true, Some(configured)) => archives = Archives::read(configured, &state, world).await,
        (false, _) if options.at.is_some() => archives = Archives::read(location, &state, world).await,
        _ => archives.keep_tailnet_of(&state),
    }
    let replaces = predecessors_of(&state, &sealing, &archives, &options, output, world).await?;
    let (upto, changed_at, kept) = (state.revision(), state.now(), state.log_history());
    if state.is_ahead_of(now) {
        output.notice(&cli::clock::page(&ClockStatus::of(&state, now)));
        if options.reset_clock {
            state = state.with_clock_reset(now).0;
            output.notice("clients still have the wrong time; once they have reconnected, restart the member");
        } else {
            output.notice("if this host's clock is right, start the member and run: hsraft cluster clock reset");
        }
    }
    let (state, revocations) = match latest_state(&state, &archives, location) {
        Ok(latest) if is_file || options.at.is_some() => {
            // Both at one level, at which every revocation can be repeated.
            let latest = latest.clone().raised_to_serve();
            super::revocations::choose(state.raised_to_serve(), &latest, &options.keep_revocations, now, output)?
        }
        Err(problem) if options.keep_revocations.iter().any(|kind| *kind != RevocationKind::None) => {
            return Err(problem);
        }
        latest => {
            // The end of continuous backups is only seconds old; a file may be from any time.
            let is_earlier = is_file || options.at.is_some();
            if state.is_lock_allowed() || is_earlier {
                output.warn(super::lock::warning(&state, None).as_slice());
            }
            if let Some(problem) = latest.err().filter(|_| is_earlier) {
                output.notice(&format!("later changes and revocations cannot be listed: {problem}"));
            }
            (state, Vec::new())
        }
    };
    let next = systemd::start_restored(&state.settings().server_url);
    let restored = RestoredState { state, commands: [appointments, revocations].concat(), replaces, kept };
    let settled =
        raft::backup::restore_folder(data_dir, name, restored, term, &sealing, world).await.map_err(failed)?;
    archives.leave_note(settled.note.as_deref(), output).await;
    data::give_to_owner(data_dir, world)?;
    output.notice(
        "the sealing and recovery keys are those of the backup; once the member runs, replace them: \
         hsraft key rotate --sealing-key",
    );
    if let Some(aside) = &settled.set_aside {
        output.notice(&format!("files from an earlier start were moved to {}", aside.display()));
    }
    output.done(&format!(
        "restored from {source}: log index {upto}, last change {changed_at}; {}\nnew cluster {}, member {}, same Noise \
         key; members of the old cluster cannot connect to it\nnext: {next}; then hsraft member token create for each \
         additional member",
        users_and_nodes(settled.users, settled.nodes),
        settled.cluster_id,
        settled.member,
    ))
}

/// Asks them whether they still run, unless this is a rehearsal.
async fn predecessors_of(
    state: &State,
    sealing: &SealingKey,
    archives: &Archives,
    options: &RestoreOptions,
    output: &Output,
    world: &World,
) -> Result<Predecessors, Problem> {
    let Some(key) = TailnetKey::of(state, sealing).filter(|_| !options.rehearsal) else {
        return Ok(Predecessors { is_rehearsal: options.rehearsal, ..Predecessors::default() });
    };
    let mut replaces = archives.predecessors(state, Some(&key), output).await;
    let states = Vec::from_iter([state].into_iter().chain(archives.list.iter().map(|it| &it.end.state)));
    predecessors::require_stopped(&states, &key, &mut replaces, options.offline_peers_confirmed, output, world).await?;
    Ok(replaces)
}

/// The end of the tailnet's backups, if that is no older than the restored state.
fn latest_state<'a>(state: &State, archives: &'a Archives, location: &Location) -> Result<&'a State, Problem> {
    match archives.current(state).filter(|it| it.succeeds(state) || it.end.state.revision() >= state.revision()) {
        Some(Archive { end: ReplayResult { stopped: Some(why), .. }, .. }) => {
            Err(Problem::of(&codes::BACKUP_DAMAGED, why.clone()))
        }
        Some(archive) => Ok(&archive.end.state),
        None => Err(archives
            .problem
            .clone()
            .unwrap_or_else(|| Problem::of(&codes::BACKUP_UNFIT, format!("{} has no later state", location.name)))),
    }
}

/// The state of a file, or that of each repository in a folder or bucket. The archives end at `at` too.
async fn read_backups(
    location: &Location,
    at: Option<Timestamp>,
    output: &Output,
    world: &World,
) -> Result<(RestorableStates, Archives), Problem> {
    let (mut found, mut archives) = (RestorableStates::default(), Archives::default());
    let file = Path::new(&location.name);
    if file.is_file() {
        let full = read_file(file, world)?;
        if let Some(at) = at.filter(|at| *at < full.state.now()) {
            let text = format!(
                "{} contains a single state, last changed at {}, which is after {at}; --at requires a backup directory \
                 or bucket",
                location.name,
                full.state.now()
            );
            return Err(Problem::of(&codes::BACKUP_UNFIT, text));
        }
        found.add(location.name.clone(), full.state, full.head.term, full.head.replaces);
        return Ok((found, archives));
    }
    // The time of the newest file among the repositories that were read, and among those that failed.
    let (mut newest_read, mut newest_failed) = (None, None);
    for repository in location.require_repositories(world).await? {
        let times: Vec<u64> = repository.items().await.map_err(failed)?.iter().map(BackupObject::taken_ms).collect();
        let (oldest, newest) = (times.iter().min().copied(), times.iter().max().copied());
        let problem = match raft::backup::replay(&repository, at.map(|at| at.0), ReplayStart::Newest).await {
            Ok(ReplayResult { stopped: Some(why), had_read_error: true, .. }) => Problem::of(
                &codes::START_PLACE,
                format!(
                    "{}: a file cannot be read, so the latest changes would be missing: {why}; nothing was changed; try \
                     again, or move that file away to restore without them",
                    repository.name()
                ),
            ),
            Ok(done) => {
                if let Some(why) = &done.stopped {
                    output.notice(&format!("{}: {why}", repository.name()));
                }
                output.warn(done.other_history.as_slice());
                found.add(repository.name(), done.state.clone(), done.term, done.head.replaces.clone());
                archives.list.push(Archive { repository, end: done });
                newest_read = newest_read.max(newest);
                continue;
            }
            Err(error) => failed(error),
        };
        output.notice(&problem.to_string());
        // A cluster that began after the requested time is not a candidate.
        let newest = newest.filter(|_| at.is_none_or(|at| oldest <= Some(at.0)));
        if newest_failed.as_ref().is_none_or(|(known, _)| *known < newest) {
            newest_failed = Some((newest, problem));
        }
    }
    match newest_failed {
        Some((_, problem)) if found.0.is_empty() => Err(problem),
        // An older cluster has keys and access that were revoked since.
        Some((newest, problem)) if newest > newest_read => {
            let text = format!(
                "the newest backups cannot be restored: {problem}; to restore an older cluster, specify its directory: \
                 hsraft backup restore {} …",
                found.0[0].source
            );
            Err(Problem::of(problem.code(), text).exiting(problem.exit))
        }
        _ => Ok((found, archives)),
    }
}

/// What opens the secrets in a backup.
pub enum RestoreKey {
    Recovery(RecoveryKey),
    /// With the name of its file.
    Sealing(SealingKey, String),
}

impl RestoreKey {
    pub fn read(key: &KeyArgs, world: &World) -> Result<RestoreKey, Problem> {
        match (&key.recovery_key_file, &key.sealing_key_file) {
            (Some(file), None) => {
                let shown = file.display();
                let text = files::read(file).and_then(|text| text.ok_or(std::io::ErrorKind::NotFound.into()));
                let text = text.map_err(|error| {
                    Problem::of(&codes::FILE_UNREADABLE, format!("{shown} cannot be read: {error}"))
                })?;
                RecoveryKey::parse(&text).map(RestoreKey::Recovery).ok_or_else(|| {
                    Problem::of(&codes::RECOVERY_KEY_FILE, format!("{shown} contains no valid recovery key (hsrk1-…)"))
                })
            }
            (None, Some(file)) => {
                let key = raft::backup::sealing_key_of(file, world).map_err(failed)?;
                Ok(RestoreKey::Sealing(key, file.display().to_string()))
            }
            _ => Err(Problem::of(
                &codes::FLAG_MISSING,
                "a key is required; pass --recovery-key-file FILE, or --sealing-key-file FILE with a member's \
                 `sealing.key` file",
            )),
        }
    }

    fn open(&self, state: &State) -> Option<SealingKey> {
        match self {
            RestoreKey::Recovery(key) => key.unwrap(state),
            RestoreKey::Sealing(key, _) => (key.opens(state) != Some(false)).then(|| key.clone()),
        }
    }

    fn mismatch(&self) -> String {
        match self {
            RestoreKey::Recovery(_) => {
                "this recovery key does not decrypt this backup: it belongs to another cluster, or was replaced".into()
            }
            RestoreKey::Sealing(_, file) => {
                format!(
                    "the sealing key in {file} does not decrypt this backup: it belongs to another cluster, or was \
                     replaced after the backup was made; use the recovery key that was valid at that time"
                )
            }
        }
    }
}

/// The state of one file or repository.
pub struct Backup {
    pub state: State,
    pub term: u64,
    source: String,
    replaces: Vec<String>,
}

/// What can be restored from one location; it may hold backups of several clusters.
#[derive(Default)]
pub struct RestorableStates(Vec<Backup>);

impl RestorableStates {
    pub fn add(&mut self, source: String, state: State, term: u64, replaces: Vec<String>) {
        self.0.push(Backup { state, term, source, replaces });
    }

    /// The newest backup and its sealing key; other clusters are listed with the commands that restore them.
    ///
    /// An older one is never taken in its place: the key may be an outdated one of the same tailnet.
    pub fn open_newest(
        mut self,
        location: &str,
        key: &RestoreKey,
        now: Timestamp,
        output: &Output,
    ) -> Result<(Backup, SealingKey), Problem> {
        // A successor, because its ancestor may have gone on for a while before it stopped.
        // Of two others the one that changed last; within a cluster the backup with the highest revision.
        // A date in the future says nothing. A restored cluster continues the revisions of the one before.
        let has_dates = !self.0.iter().any(|backup| backup.state.is_ahead_of(now));
        let is_replaced =
            |old: &&Backup| self.0.iter().any(|it| raft::backup::succeeds(&it.state, &it.replaces, &old.state));
        let replaced = BTreeSet::from_iter(self.0.iter().filter(is_replaced).map(|it| it.source.clone()));
        self.0.sort_by_key(|Backup { state, source, .. }| {
            (replaced.contains(source), Reverse((has_dates.then(|| state.now()), state.revision())))
        });
        let newest = self.0.first().ok_or_else(|| Problem::of(&codes::BACKUP_NONE, "nothing to restore"))?;
        let count = self.0.iter().map(|backup| backup.state.cluster_id()).collect::<BTreeSet<_>>().len();
        if count > 1 {
            output.notice(&format!("backups of {count} clusters in {location}; using the newest:"));
            for Backup { state, source, .. } in &self.0 {
                let (at, size) = (state.now(), users_and_nodes(state.users().len(), state.nodes().len()));
                let size = if replaced.contains(source) { format!("{size}, replaced") } else { size };
                output.notice(&match state.cluster_id() == newest.state.cluster_id() {
                    true => format!("* {at}  {source}  {size}"),
                    false => format!("  {at}  {source}  {size}   hsraft backup restore {source} …"),
                });
            }
        }
        if let Some(sealing) = key.open(&newest.state) {
            return Ok((self.0.swap_remove(0), sealing));
        }
        let text = match self.0.iter().find(|backup| key.open(&backup.state).is_some()) {
            Some(older) => format!(
                "the key does not decrypt the newest backup, {}, but it decrypts the older {1}; nothing was changed; \
                 to restore that one, run: hsraft backup restore {1} …",
                newest.source, older.source
            ),
            None => key.mismatch(),
        };
        Err(Problem::of(&codes::RECOVERY_KEY_OTHER, text))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use cli::Format;
    use raft::backup::{BackupRepository, FullBackupHeader};
    use state_machine::{Command, LogEntry, Member, MemberId, Revision, Settings};

    use super::*;

    /// A backup of a cluster whose only change was made at that time.
    async fn write(target: &Path, cluster: &str, at: u64, world: &World) {
        let member = Member {
            id: MemberId(1),
            name: "hs1".into(),
            feature_level: state_machine::FEATURE_LEVEL,
            ..Member::default()
        };
        let command =
            Command::Found { cluster_id: cluster.into(), member, settings: Settings::default(), secrets: Vec::new() };
        let (mut state, at) = (State::default(), Timestamp(at));
        state.apply_entry(Revision(1), &LogEntry { request: None, at, by: String::new(), command, api: None }).unwrap();
        let storage = raft::backup::folder(target.to_str().unwrap(), &world.disk);
        let repository = BackupRepository::new(storage, cluster, world.disk.clone());
        let head = FullBackupHeader { cluster_id: cluster.into(), index: 1, term: 1, ..FullBackupHeader::default() };
        repository.put_full(head, Arc::new(state)).await.unwrap();
    }

    #[tokio::test]
    async fn of_several_clusters_the_newest_is_restored_and_the_others_are_named() {
        let (folder, world) = (tempfile::tempdir().unwrap(), world::real::world());
        let target = folder.path().to_str().unwrap();
        write(folder.path(), "old", 1_700_000_000_000, &world).await;
        let (output, text) = Output::captured(Format::Human);
        let (location, key) = (Location::named(target, &world).unwrap(), SealingKey::new(&world.entropy));
        let key = RestoreKey::Sealing(key, String::new());
        let newest = async || {
            let (found, _) = read_backups(&location, None, &output, &world).await.unwrap();
            found.open_newest(target, &key, Timestamp(u64::MAX), &output).unwrap().0
        };
        let Backup { state, .. } = newest().await;
        assert_eq!((state.cluster_id(), text.lock().unwrap().as_str()), ("old", ""));

        write(folder.path(), "new", 1_800_000_000_000, &world).await;
        let Backup { state, source, .. } = newest().await;
        assert_eq!((state.cluster_id(), source), ("new", format!("{target}/new")));
        let expected = format!(
            "backups of 2 clusters in {target}; using the newest:\n* 2027-01-15T08:00:00Z  {target}/new  0 users, 0 nodes\n  \
             2023-11-14T22:13:20Z  {target}/old  0 users, 0 nodes   hsraft backup restore {target}/old …\n"
        );
        assert_eq!(*text.lock().unwrap(), expected);

        let damaged = folder.path().join("newest");
        world.disk.create_dir_all(&damaged).unwrap();
        let name = BackupObject::Full { index: 1, taken_ms: 1_900_000_000_000 }.file_name();
        world.disk.write(&damaged.join(name), b"damaged").unwrap();
        let refused = read_backups(&location, None, &output, &world).await.err().unwrap();
        assert!(
            refused.exit == 41 && refused.to_string().contains("to restore an older cluster, specify its directory"),
            "{refused}"
        );
        assert!(read_backups(&location, Some(Timestamp(1_850_000_000_000)), &output, &world).await.is_ok());
    }
}
