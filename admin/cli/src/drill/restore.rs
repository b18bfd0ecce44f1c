//! backup-restore: restores a new backup into a temporary folder; the running members are not changed.

use std::{collections::BTreeSet, path::PathBuf};

use api::{files, problem::Problem, transfer::SavedBackup};
use base64::{Engine, prelude::BASE64_STANDARD};
use resilience::{OperationKind, Through};

use state_machine::codes;

use super::{
    canary,
    criteria::Abort,
    run::Run,
    subprocess::{Scratch, path_text, run_hsraft},
};

/// What opens a backup.
#[derive(Clone, Debug, Default)]
pub enum BackupKey {
    #[default]
    None,
    Recovery(PathBuf),
    /// A member's own.
    Sealing(PathBuf),
}

pub async fn restore(run: &mut Run<'_>, repeat: u32) -> Result<(), Abort> {
    let (flag, file) = match &run.settings.key {
        BackupKey::Recovery(file) => ("--recovery-key-file", path_text(file)),
        BackupKey::Sealing(file) => ("--sealing-key-file", path_text(file)),
        BackupKey::None => {
            return Err(Abort::Failed("this drill requires the recovery key: pass --recovery-key-file FILE".into()));
        }
    };
    let scratch = Scratch::new(&run.stage.id, "restore")?;
    let since = run.log.now();
    run.announce(format!("#{repeat} saving a backup and restoring it into a temporary directory"));
    let saved: SavedBackup = run.stage.api.get("/api/v1/cluster/backup").await?;
    let bytes = BASE64_STANDARD
        .decode(&saved.data)
        .map_err(|error| Problem::of(&codes::ANSWER_UNREADABLE, format!("cannot read the backup: {error}")))?;
    let backup = scratch.path("now.hsfull");
    files::write_bytes(std::path::Path::new(&backup), &bytes)
        .map_err(|error| Problem::of(&codes::FILE_UNWRITABLE, format!("{backup}: {error}")))?;
    let (facts, _) = run_hsraft(&["backup", "inspect", &backup, "--names", "-o", "json"], &[]).await?;
    let facts: serde_json::Value = serde_json::from_str(&facts).map_err(|error| {
        Problem::of(&codes::ANSWER_UNREADABLE, format!("cannot read the contents of the backup: {error}"))
    })?;
    let writes = serde_json::from_value(facts["drill_writes"].clone()).unwrap_or_default();
    let has = canary::names(&writes, &run.stage.id);
    // What is acknowledged before the backup begins must be in it.
    let acknowledged: BTreeSet<String> = {
        let ops = run.log.operations();
        let written = ops.iter().filter(|op| op.kind == OperationKind::Write && op.ok && op.answered < since);
        written.map(|op| op.serial.clone()).collect()
    };
    let missing = acknowledged.iter().filter(|name| !has.contains(name.as_str())).count() as u64;

    let folder = scratch.path("data");
    let words = ["backup", "restore", &backup, "--data-dir", &folder, "--name", "drill", "--rehearsal", flag, &file];
    run_hsraft(&words, &[]).await?;
    let took = (run.log.now() - since) / 1000;
    run.value("restore", "ms", took);
    run.value("missing_in_backup", "count", missing);
    let text = format!("restored {} bytes in {took} ms, {missing} of {} missing", bytes.len(), acknowledged.len());
    run.output.notice(&format!("  {text}"));
    run.watch.note("recovered", text);
    run.check(Through::Any, None)
}
