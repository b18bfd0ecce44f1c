//! `snapshot`: backups in files, folders and buckets, on a machine where no member needs to run.

mod location;
mod lock;
mod plan;
mod predecessors;
mod raise;
mod recover;
mod restore;
mod revocations;

use std::path::Path;

use api::{
    files,
    problem::{Problem, exit},
    transfer::SavedBackup,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use cli::{
    GlobalOptions, Output,
    backup::{BackupCommand, KeyArgs},
    context::CommandContext,
    table::{Table, moment},
};
use raft::{
    World,
    backup::{BackupError, BackupObject, BackupRepository, Predecessors, ReplayStart, RestoredState, RetentionPolicy},
};
use serde_json::json;
use state_machine::{Timestamp, codes, counted};

use location::Location;
pub use recover::recover;
use restore::{RestorableStates, RestoreKey};

fn failed(error: BackupError) -> Problem {
    let (exit, code) = (error.exit_code(), error.code());
    Problem::of(code, error.to_string()).exiting(exit)
}

/// `snapshot save` and `recovery-key`, which need a member.
pub async fn save(file: &str, global: &GlobalOptions, ctx: &CommandContext, world: &World) -> Result<(), Problem> {
    let saved: SavedBackup = ctx.client.get("/api/v1/cluster/backup").await?;
    let bytes = BASE64_STANDARD
        .decode(&saved.data)
        .map_err(|error| Problem::of(&codes::ANSWER_UNREADABLE, format!("the response is not a backup: {error}")))?;
    let full =
        raft::backup::read_full(&bytes.clone().into()).map_err(|why| Problem::of(&codes::BACKUP_DAMAGED, why))?;
    let broken = |error: std::io::Error| Problem::of(&codes::FILE_UNWRITABLE, format!("{file}: {error}"));
    let (kept, name) = if bucket::is_bucket(file) {
        let place = Location::named_or_configured(Some(file), global, world)?.storage;
        place.put(&saved.file, bytes.clone()).await.map_err(broken)?;
        (place.get(&saved.file).await.map_err(broken)?, format!("{}/{}", place.name(), saved.file))
    } else {
        world.disk.write(Path::new(file), &bytes).map_err(broken)?;
        (world.disk.read(Path::new(file)).map_err(broken)?, file.to_owned())
    };
    if kept.as_ref() != Some(&bytes) {
        return Err(Problem::of(&codes::BACKUP_NOT_KEPT, format!("{name} did not store what was written")));
    }
    if full.state.recovery_fingerprint().is_none() {
        ctx.output.warn(&[api::transfer::NO_RECOVERY_KEY.to_owned()]);
    }
    ctx.output.done(&format!(
        "{name}: {} bytes, log index {}, {}; written and verified",
        bytes.len(),
        full.head.index,
        users_and_nodes(full.state.users().len(), full.state.nodes().len())
    ))
}

/// Everything that works on files.
pub async fn snapshot(
    word: BackupCommand,
    global: &GlobalOptions,
    output: &Output,
    world: &World,
) -> Result<i32, Problem> {
    let location = |named: Option<String>| Location::named_or_configured(named.as_deref(), global, world);
    match word {
        BackupCommand::Save { .. } | BackupCommand::Automatic(_) => {
            unreachable!("they call a member")
        }
        BackupCommand::List { target: None } => {
            // A configured location is empty until the first backup; a named one is more likely misspelled.
            let location = location(None)?;
            let repositories = location.repositories(world).await?;
            if repositories.is_empty() {
                output.notice(&format!("there are no backups in {} yet", location.name));
            }
            list(&repositories, output).await?;
        }
        BackupCommand::List { target } => list(&location(target)?.require_repositories(world).await?, output).await?,
        BackupCommand::Inspect { file, names } => inspect(&file, names, output, world)?,
        BackupCommand::Verify { target, restore_dry_run, key } => {
            verify(&location(target)?, restore_dry_run, &key, output, world).await?;
        }
        BackupCommand::Prune { target, keep } => {
            let kept = RetentionPolicy { hours: keep.hours, days: keep.days, weeks: keep.weeks };
            let mut gone = 0;
            for repository in location(Some(target))?.require_repositories(world).await? {
                gone += repository.prune(kept, world.clock.now_ms()).await.map_err(failed)?;
            }
            output.done(&format!("{} removed", counted(gone, "file")))?;
        }
        BackupCommand::Restore {
            target,
            at,
            data_dir,
            name,
            reset_clock,
            keep_revocations,
            rehearsal,
            offline_peers_confirmed,
            admins,
            key,
        } => {
            let configured = location(None).ok();
            let options = restore::RestoreOptions {
                at,
                reset_clock,
                keep_revocations,
                rehearsal,
                offline_peers_confirmed,
                admins,
                configured,
            };
            restore::restore(&location(target)?, options, &data_dir, &name, &key, output, world).await?;
        }
    }
    Ok(exit::OK)
}

/// "1 user, 2 nodes".
fn users_and_nodes(users: usize, nodes: usize) -> String {
    format!("{}, {}", counted(users, "user"), counted(nodes, "node"))
}

async fn list(repositories: &[BackupRepository], output: &Output) -> Result<(), Problem> {
    let (mut json, mut table) = (Vec::new(), Table::new(["Kind", "Log entries", "Taken", "File"]));
    for repository in repositories {
        for item in repository.items().await.map_err(failed)? {
            let (kind, range) = match item {
                BackupObject::Full { index, .. } => ("full", format!("up to {index}")),
                BackupObject::Segment { first, last, .. } => ("log", format!("{first} to {last}")),
            };
            let (taken, path) = (item.taken_ms(), repository.path(&item));
            json.push(json!({
                "kind": kind, "entries": range, "taken_ms": taken, "file": path, "repository": repository.name(),
            }));
            table.row([kind.into(), range, moment(Some(Timestamp(taken))).unwrap_or_default(), path]);
        }
    }
    output.show_native(&json, || table.render())
}

fn inspect(file: &Path, names: bool, output: &Output, world: &World) -> Result<(), Problem> {
    let full = read_file(file, world)?;
    let (head, state) = (&full.head, &full.state);
    let mut facts = json!({
        "cluster": head.cluster_id,
        "written_by": head.member,
        "program": head.program,
        "log_index": head.index,
        "term": head.term,
        "taken": Timestamp(head.taken_ms).to_string(),
        "state_hash": hex::encode(&head.state_hash.0),
        "users": state.users().len(),
        "nodes": state.nodes().len(),
        "services": state.services().len(),
        "members": state.members().len(),
        "recovery_key": state.secrets().contains_key(raft::backup::RECOVERY_SECRET),
    });
    if names {
        facts["user_names"] = state.users().values().map(|user| user.name.as_str()).collect();
        facts["drill_writes"] = json!(api::cluster::DrillWrites::of(state));
    }
    output.show_native(&facts, || {
        let lines = facts.as_object().expect("made a line ago").iter();
        lines
            .map(|(name, value)| format!("{:<13} {}\n", name.replace('_', " "), value.to_string().trim_matches('"')))
            .collect()
    })
}

fn read_file(file: &Path, world: &World) -> Result<raft::backup::FullBackup, Problem> {
    let bytes = world
        .disk
        .read(file)
        .map_err(|error| Problem::of(&codes::FILE_UNREADABLE, format!("{}: {error}", file.display())))?;
    let bytes = bytes.ok_or_else(|| Problem::of(&codes::FILE_MISSING, format!("{} does not exist", file.display())))?;
    raft::backup::read_full(&bytes.into())
        .map_err(|why| Problem::of(&codes::BACKUP_DAMAGED, format!("{} is damaged: {why}", file.display())))
}

async fn verify(
    location: &Location,
    dry_run: bool,
    key: &KeyArgs,
    output: &Output,
    world: &World,
) -> Result<(), Problem> {
    let target = location.name.as_str();
    let mut lines = Vec::new();
    let mut found = RestorableStates::default();
    if Path::new(target).is_file() {
        let full = read_file(Path::new(target), world)?;
        lines.push(format!("{target}: valid, log index {}", full.head.index));
        found.add(target.to_owned(), full.state, full.head.term, full.head.replaces);
    } else {
        for repository in location.require_repositories(world).await? {
            let done = raft::backup::replay(&repository, None, ReplayStart::OLDEST).await.map_err(failed)?;
            let place = repository.name();
            if let Some(why) = done.other_history {
                let text =
                    format!("{why}; a copy of the cluster has written here too; save a new backup: hsraft backup save");
                return Err(Problem::of(&codes::BACKUP_DAMAGED, text));
            }
            if let Some(why) = done.stopped {
                return Err(Problem::of(
                    &codes::BACKUP_DAMAGED,
                    format!("{place}: ends at log index {}: {why}", done.state.revision()),
                ));
            }
            lines.push(format!(
                "{place}: valid, {} replayed up to log index {}, {} compared",
                counted(done.entries, "entry"),
                done.state.revision(),
                counted(done.compared + 1, "full backup")
            ));
            for gap in &done.gaps {
                lines.push(format!("{place}: a period between two full backups cannot be restored: {gap}"));
            }
            found.add(place, done.state, done.term, done.head.replaces);
        }
    }
    if dry_run {
        let (backup, sealing) = found.open_newest(
            target,
            &RestoreKey::read(key, world)?,
            state_machine::Timestamp(world.clock.now_ms()),
            output,
        )?;
        let scratch = std::env::temp_dir().join(format!("hsraft-dry-run-{}", world.entropy.u64()));
        let state = RestoredState { replaces: Predecessors::rehearsal(), ..backup.state.into() };
        let settled = raft::backup::restore_folder(&scratch, "dry-run", state, backup.term, &sealing, world).await;
        let removed = files::remove_all(&scratch);
        let settled = settled.map_err(failed)?;
        removed.map_err(|error| Problem::of(&codes::FILE_UNWRITABLE, format!("{}: {error}", scratch.display())))?;
        lines.push(format!(
            "restored a member with {} and {} into a temporary directory",
            counted(settled.users, "user"),
            counted(settled.nodes, "node")
        ));
    }
    output.show_native(&lines, || lines.join("\n") + "\n")
}

/// `verify --deep --data-dir`: of a member that does not run.
pub async fn verify_data_dir(folder: &Path, output: &Output, world: &World) -> Result<(), Problem> {
    let done = raft::verify_folder(folder, world).await.map_err(crate::data::problem)?;
    let report = serde_json::to_value(done).and_then(serde_json::from_value);
    let report = report.map_err(|error| Problem::of(&codes::INTERNAL, error.to_string()))?;
    cli::verify::show(&report, &folder.display().to_string(), output)
}
