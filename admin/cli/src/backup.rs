//! `backup`, `cluster recover`, `key recovery`: backups and recovery.
//!
//! Only `backup save`, `backup status`, `recover skip-entry` and `key recovery` call a member. Everything else works on
//! files and buckets, on a machine where no member runs.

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
pub enum BackupCommand {
    /// Write a full backup of the cluster now
    #[command(
        after_help = "Examples:\n  hsraft backup save before-the-change.hsfull\n  hsraft backup save s3://backups/hsraft/by-hand"
    )]
    Save {
        /// Destination: a file, or s3://bucket/prefix (credentials from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
        /// AWS_ENDPOINT_URL)
        file: String,
    },
    /// List the backups in a directory (cluster.backup_dir) or bucket (cluster.backup_url)
    #[command(
        alias = "ls",
        after_help = "Examples:\n  hsraft backup list /backup/hsraft\n  hsraft backup list s3://backups/hsraft"
    )]
    List {
        /// Backup location: a directory, or s3://bucket/prefix [default: the configured location]
        target: Option<String>,
    },
    /// Show what a full backup contains
    #[command(after_help = "Example:\n  hsraft backup inspect before-the-change.hsfull")]
    Inspect {
        /// Full backup file
        file: PathBuf,
        /// Also list the names of all users; used by drills
        #[arg(long, hide = true)]
        names: bool,
    },
    /// Verify backups by reading every file and replaying the log; exits with code 41 if a backup is damaged
    #[command(after_help = "Example:\n  hsraft backup verify /backup/hsraft --restore-dry-run")]
    Verify {
        /// Backup file, backup directory, or s3://bucket/prefix [default: the configured location]
        target: Option<String>,
        /// Also run a test restore into a temporary directory
        #[arg(long)]
        restore_dry_run: bool,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Delete backups that are outside the retention policy
    #[command(after_help = "Example:\n  hsraft backup prune /backup/hsraft --keep 24h,7d,4w")]
    Prune {
        /// Backup location: a directory, or s3://bucket/prefix
        target: String,
        /// Number of hourly, daily and weekly full backups to keep
        #[arg(long, default_value = "24h,7d,4w", value_parser = parse_kept)]
        keep: Retention,
    },
    /// Restore a backup into an unused data directory as a new one-member cluster; start it with hsraft serve
    #[command(
        after_help = "Example:\n  hsraft backup restore /backup/hsraft --data-dir /var/lib/hsraft --name hs1 \\\n    --recovery-key-file key.txt --at 2026-09-01T10:00:00Z"
    )]
    Restore {
        /// Backup file, backup directory, or s3://bucket/prefix [default: the configured location]
        target: Option<String>,
        /// Restore the state at this point in time [default: the latest]
        #[arg(long, value_name = "TIME", value_parser = in_past)]
        at: Option<Timestamp>,
        /// Data directory of the new member
        #[arg(long)]
        data_dir: PathBuf,
        /// Name of the new member (cluster.name)
        #[arg(long)]
        name: String,
        /// If the backup's time is ahead of this host's clock, set it back, and list what becomes valid again
        #[arg(long)]
        reset_clock: bool,
        /// Repeat the revocations made after the restored state: all, none, or a list of policy, settings, api-keys,
        /// pre-auth-keys, users, nodes, services, webhooks and relay-hosts [default: ask on a terminal, otherwise none]
        #[arg(long, value_name = "KINDS", value_delimiter = ',', hide_possible_values = true)]
        keep_revocations: Vec<RevocationKind>,
        /// Restore a test cluster that leaves the old cluster, its backups, webhooks and certificates alone
        #[arg(long)]
        rehearsal: bool,
        /// Replace the old cluster even if it still responds; its members then stop
        #[arg(long, conflicts_with = "rehearsal")]
        offline_peers_confirmed: bool,
        #[command(flatten)]
        admins: AdminsArgs,
        #[command(flatten)]
        key: KeyArgs,
    },
    #[command(flatten)]
    Automatic(BackupAgentCommand),
}

impl BackupCommand {
    /// Whether it asks a member about the automatic backups.
    pub fn is_status(&self) -> bool {
        matches!(self, BackupCommand::Automatic(_))
    }
}

/// A value of `--keep-revocations`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RevocationKind {
    All,
    None,
    ApiKeys,
    PreAuthKeys,
    Users,
    Nodes,
    Webhooks,
    Policy,
    Settings,
    Services,
    RelayHosts,
}

/// Subcommands of the backup agent.
#[derive(Debug, Subcommand)]
pub enum BackupAgentCommand {
    /// Show the location and age of automatic backups; exits with code 1 if a restore would lose more than a minute of
    /// writes
    #[command(after_help = "Example:\n  hsraft backup status")]
    Status,
}

/// `recover`.
#[derive(Args, Debug)]
pub struct RecoverArgs {
    #[command(subcommand)]
    pub word: Option<RecoverCommand>,
    /// Create a new one-member cluster from this member's data directory
    #[arg(long)]
    pub force_new_cluster: bool,
    /// Data directory of the member; its old files are kept in set-aside/
    #[arg(long)]
    pub data_dir: Option<PathBuf>,
    /// File with the member's sealing key, if it is neither in the data directory nor at cluster.sealing_key_path
    #[arg(long, value_name = "FILE")]
    pub sealing_key_file: Option<PathBuf>,
    /// Last log index that `recover plan` printed
    #[arg(long, value_name = "INDEX")]
    pub expect_last_log: Option<u64>,
    /// Leave out the log entry with this index and all later ones
    #[arg(long, value_name = "INDEX")]
    pub before: Option<u64>,
    /// Accept the loss of writes that this member never received
    #[arg(long)]
    pub acknowledge_data_loss: bool,
    /// Confirm that all other members are stopped, even if something responds at their addresses
    #[arg(long)]
    pub offline_peers_confirmed: bool,
    /// Location of backups that may be newer: a directory or s3://bucket/prefix [default: the configured location]
    #[arg(long, value_name = "TARGET")]
    pub backup: Option<String>,
    /// Restore a test cluster that leaves the old cluster, its backups, webhooks and certificates alone
    #[arg(long)]
    pub rehearsal: bool,
    #[command(flatten)]
    pub admins: AdminsArgs,
}

/// The choice that data from before the roles of users needs.
#[derive(Args, Debug, Default)]
pub struct AdminsArgs {
    /// Users who get the admin role; required for data from 0.1.0 whose policy uses autogroup:admin
    #[arg(long, value_delimiter = ',', value_name = "USERS")]
    pub admins: Option<Vec<String>>,
}

/// What can be done before.
#[derive(Debug, Subcommand)]
pub enum RecoverCommand {
    /// Compare the surviving data directories and recommend one to recover from; changes nothing
    #[command(
        after_help = "Example:\n  hsraft cluster recover plan --survivor /var/lib/hsraft --survivor /mnt/hs3/hsraft --backup /backup/hsraft"
    )]
    Plan {
        /// Data directory of a surviving member; can be repeated
        #[arg(long, required = true, value_name = "DIR")]
        survivor: Vec<PathBuf>,
        /// Location of backups that may be newer: a directory or s3://bucket/prefix [default: the configured location]
        #[arg(long, value_name = "TARGET")]
        backup: Option<String>,
        /// Leave out the log entry with this index and all later ones
        #[arg(long, value_name = "INDEX")]
        before: Option<u64>,
    },
    /// Continue without a log entry that ends the members; needs a majority of them running, and no backup
    #[command(after_help = "Example:\n  hsraft cluster recover skip-entry 4711")]
    SkipEntry {
        /// Index of the entry, as shown by `status`
        index: u64,
    },
}

/// `recover skip-entry`.
pub async fn skip_entry(index: u64, ctx: &CommandContext) -> Result<(), Problem> {
    let entry: api::cluster::SkippedEntry =
        ctx.client.post("/api/v1/cluster/skip-entry", json!({ "index": index })).await?;
    ctx.output.show_native(&entry, || {
        format!(
            "Skipped log entry {index} ({} by {:?}); changes are accepted again. The same change would end the \
             members again.\n",
            entry.command, entry.by
        )
    })
}

/// What can be done with the recovery key.
#[derive(Debug, Subcommand)]
pub enum RecoveryKeyCommand {
    /// Create the recovery key, which decrypts backups; it is shown only once and replaces the previous key for new
    /// backups
    #[command(alias = "rotate", after_help = "Example:\n  hsraft key recovery create")]
    Create,
    /// Confirm that you have saved the current recovery key
    #[command(after_help = "Example:\n  hsraft key recovery confirm hsrk1-…")]
    Confirm {
        /// Recovery key (hsrk1-…)
        key: String,
    },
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
        let number = number.parse().map_err(|_| "expected a list such as 24h,7d,4w".to_owned())?;
        match unit {
            "h" => kept.hours = number,
            "d" => kept.days = number,
            "w" => kept.weeks = number,
            _ => return Err("expected a list such as 24h,7d,4w".into()),
        }
    }
    Ok(kept)
}

fn in_past(text: &str) -> Result<Timestamp, String> {
    parse_moment(text)?.ok_or_else(|| "expected a time such as 2026-09-01T10:00:00Z".into())
}

/// `recovery-key …`.
pub async fn recovery_key(word: RecoveryKeyCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match word {
        RecoveryKeyCommand::Create => {
            let question = "Create a recovery key? Any earlier key will decrypt only existing backups.";
            if !ctx.require_confirmation(question)? {
                return super::users::declined(ctx, "No key created");
            }
            let reply: Value = ctx.client.post("/api/v1/cluster/recovery-key", json!({})).await?;
            ctx.output.text(reply["key"].as_str().unwrap_or_default())?;
            ctx.output.hint(
                "Store this key in a safe place, separate from the members. You need it to restore a backup if all \
                 members are lost.",
            );
            ctx.output.hint("Then run: hsraft key recovery confirm hsrk1-…");
            Ok(())
        }
        RecoveryKeyCommand::Confirm { key } => {
            ctx.client.post::<Value>("/api/v1/cluster/recovery-key/confirm", json!({ "key": key })).await?;
            ctx.output.done("Recovery key confirmed: it decrypts all backups made from now on")
        }
    }
}

/// What opens the secrets in a backup.
#[derive(Args, Debug)]
pub struct KeyArgs {
    /// File with the recovery key that `hsraft key recovery create` printed
    #[arg(long, value_name = "FILE")]
    pub recovery_key_file: Option<PathBuf>,
    /// The `sealing.key` file from a member's data directory, as an alternative to the recovery key
    #[arg(long, value_name = "FILE")]
    pub sealing_key_file: Option<PathBuf>,
}
