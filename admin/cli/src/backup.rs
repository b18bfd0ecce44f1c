//! `snapshot`, `recover`, `recovery-key`: backups and recovery.
//!
//! Only `snapshot save`, `snapshot agent` and `recovery-key` call a member. Everything else works on files and buckets,
//! on a machine where no member runs.

mod agent;

use std::path::PathBuf;

pub use agent::status as agent_status;
use api::{problem::Problem, types::parse_moment};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use state_machine::Timestamp;

use super::context::CommandContext;

/// What can be done with backups.
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Write a full backup of the cluster now
    #[command(
        after_help = "Examples:\n  hsraft snapshot save before-the-change.hsfull\n  hsraft snapshot save s3://backups/hsraft/by-hand"
    )]
    Save {
        /// A file, or s3://bucket/prefix (credentials from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_ENDPOINT_URL)
        file: String,
    },
    /// List the backups in a folder (cluster.backup_dir) or bucket (cluster.backup_url)
    #[command(
        alias = "ls",
        after_help = "Examples:\n  hsraft snapshot list /backup/hsraft\n  hsraft snapshot list s3://backups/hsraft"
    )]
    List {
        /// A folder, or s3://bucket/prefix [default: the configured one]
        target: Option<String>,
    },
    /// Show what a full backup contains
    #[command(after_help = "Example:\n  hsraft snapshot inspect before-the-change.hsfull")]
    Inspect {
        file: PathBuf,
        /// Add the names of all users, for drills
        #[arg(long, hide = true)]
        names: bool,
    },
    /// Read every file, replay the log and compare the states on the way; exits 41 on damage
    #[command(after_help = "Example:\n  hsraft snapshot verify /backup/hsraft --restore-dry-run")]
    Verify {
        /// A file, a folder of backups, or s3://bucket/prefix [default: the configured one]
        target: Option<String>,
        /// Also restore a member from it into a temporary folder
        #[arg(long)]
        restore_dry_run: bool,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Delete backups that are older than the retention
    #[command(after_help = "Example:\n  hsraft snapshot prune /backup/hsraft --keep 24h,7d,4w")]
    Prune {
        /// A folder, or s3://bucket/prefix
        target: String,
        /// Number of full backups to keep for each hour, day and week
        #[arg(long, default_value = "24h,7d,4w", value_parser = parse_kept)]
        keep: Retention,
    },
    /// Restore a backup as a new cluster of one member, in a data folder without a member; then run: hsraft serve
    #[command(
        after_help = "Example:\n  hsraft snapshot restore /backup/hsraft --data-dir /var/lib/hsraft --name hs1 \\\n    --recovery-key-file key.txt --at 2026-09-01T10:00:00Z"
    )]
    Restore {
        /// A file, a folder of backups, or s3://bucket/prefix [default: the configured one]
        target: Option<String>,
        /// Restore the state at this time [default: the newest]
        #[arg(long, value_name = "TIME", value_parser = in_past)]
        at: Option<Timestamp>,
        /// Data folder of the new member
        #[arg(long)]
        data_dir: PathBuf,
        /// cluster.name of the new member
        #[arg(long)]
        name: String,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Show the backup agent
    #[command(subcommand)]
    Agent(BackupAgentCommand),
}

/// Subcommands of the backup agent.
#[derive(Debug, Subcommand)]
pub enum BackupAgentCommand {
    /// Show which member writes backups where, when the last one succeeded and what a restore would lose; exits 1 if
    /// that is more than a minute
    #[command(after_help = "Example:\n  hsraft snapshot agent status")]
    Status,
}

/// `recover`.
#[derive(Args, Debug)]
pub struct RecoverArgs {
    #[command(subcommand)]
    pub word: Option<RecoverCommand>,
    /// Make this member's data folder a new cluster of one member
    #[arg(long)]
    pub force_new_cluster: bool,
    /// Data folder of the member; its old files are kept below set-aside/
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// Sealing key of the member, if it is neither in the data folder nor at cluster.sealing_key_path
    #[arg(long, value_name = "FILE")]
    pub sealing_key_file: Option<PathBuf>,
    /// Last log index that `recover plan` printed
    #[arg(long, value_name = "INDEX")]
    pub expect_last_log: Option<u64>,
    /// Accept the loss of writes that this member never received
    #[arg(long)]
    pub acknowledge_data_loss: bool,
    /// Confirm that all other members are stopped, whatever replies at their addresses
    #[arg(long)]
    pub offline_peers_confirmed: bool,
}

/// What can be done before.
#[derive(Debug, Subcommand)]
pub enum RecoverCommand {
    /// Compare the data folders that are left and recommend one to continue with; changes nothing
    #[command(
        after_help = "Example:\n  hsraft recover plan --survivor /var/lib/hsraft --survivor /mnt/hs3/hsraft --backup /backup/hsraft"
    )]
    Plan {
        /// Data folder of a member; can be repeated
        #[arg(long, required = true, value_name = "FOLDER")]
        survivor: Vec<PathBuf>,
        /// Backups that may be newer: a folder or s3://bucket/prefix
        #[arg(long, value_name = "TARGET")]
        backup: Option<String>,
    },
}

/// What can be done with the recovery key.
#[derive(Debug, Subcommand)]
pub enum RecoveryKeyCommand {
    /// Create the key that decrypts backups; it is shown only once and replaces the previous one for new backups
    #[command(alias = "rotate", after_help = "Example:\n  hsraft recovery-key create")]
    Create,
    /// Check whether a key is the current one
    #[command(after_help = "Example:\n  hsraft recovery-key confirm hsrk1-…")]
    Confirm { key: String },
}

/// How many full backups are kept: one an hour, a day, a week.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    pub hours: u64,
    pub days: u64,
    pub weeks: u64,
}

fn parse_kept(text: &str) -> Result<Retention, String> {
    let mut kept = Retention { hours: 0, days: 0, weeks: 0 };
    for part in text.split(',') {
        let (number, unit) = part.split_at(part.len().saturating_sub(1));
        let number = number.parse().map_err(|_| "write for example 24h,7d,4w".to_owned())?;
        match unit {
            "h" => kept.hours = number,
            "d" => kept.days = number,
            "w" => kept.weeks = number,
            _ => return Err("write for example 24h,7d,4w".into()),
        }
    }
    Ok(kept)
}

fn in_past(text: &str) -> Result<Timestamp, String> {
    parse_moment(text)?.ok_or_else(|| "write for example 2026-09-01T10:00:00Z".into())
}

/// `recovery-key …`.
pub async fn recovery_key(word: RecoveryKeyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        RecoveryKeyCommand::Create => {
            let question = "Create a new recovery key? The current one will open earlier backups only.";
            if !ctx.require_confirmation(question)? {
                return super::users::declined(ctx, "No key created");
            }
            let reply: Value = ctx.client.post("/api/v1/cluster/recovery-key", json!({})).await?;
            ctx.output.text(reply["key"].as_str().unwrap_or_default())?;
            ctx.output.notice("Write it down and keep it away from the members: without it no backup can be restored.");
            ctx.output.notice("Then: hsraft recovery-key confirm hsrk1-…");
            Ok(())
        }
        RecoveryKeyCommand::Confirm { key } => {
            ctx.client.post::<Value>("/api/v1/cluster/recovery-key/confirm", json!({ "key": key })).await?;
            ctx.output.done("This key opens the backups made from now on")
        }
    }
}

/// What opens the secrets in a backup.
#[derive(Args, Debug)]
pub struct KeyArgs {
    /// File with the key that `hsraft recovery-key create` printed
    #[arg(long, value_name = "FILE")]
    pub recovery_key_file: Option<PathBuf>,
    /// Alternatively the file `sealing.key` of a member's data folder
    #[arg(long, value_name = "FILE")]
    pub sealing_key_file: Option<PathBuf>,
}
