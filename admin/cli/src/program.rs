//! Arguments of subcommands that the program carries out itself, because they need more than a member's API.

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};

use super::duration;

/// `check`.
#[derive(Args, Clone, Debug, Default)]
pub struct CheckArgs {
    /// Checks to run [default: all]
    #[arg(value_enum, value_name = "WHAT", value_delimiter = ',')]
    pub what: Vec<CheckKind>,
    /// Comma-separated host:port list of members for the network check [default: the members known to the local member]
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT")]
    pub members: Vec<String>,
}

/// What can be looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum CheckKind {
    /// Sync latency of the disk that holds the data directory
    Perf,
    /// Network latency to the other members
    Net,
    /// Free disk space
    Disk,
    /// Whether the server's name resolves to the members
    Dns,
    /// When certificates expire
    Certs,
    /// Clock skew between the members
    Clock,
    /// Whether backups are up to date and their storage is usable
    Backup,
    /// All checks
    All,
}

/// What can be done with the data directory of this machine.
#[derive(Debug, clap::Subcommand)]
pub enum DataCommand {
    /// Show which member a data directory belongs to; changes nothing
    #[command(after_help = "Example:\n  hsraft member data status -o json | jq .state")]
    Status(DataArgs),
    /// Move the files of a stopped member to set-aside/ in its data directory, so that the machine can join again
    #[command(after_help = "Example:\n  hsraft member data set-aside")]
    SetAside(DataArgs),
}

/// `data status` and `data set-aside`.
#[derive(Args, Clone, Debug)]
pub struct DataArgs {
    /// Data directory [default: cluster.data_dir]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `leave`.
#[derive(Args, Debug)]
pub struct LeaveArgs {
    /// How long to wait for the member's clients to reconnect to other members
    #[arg(long, default_value = "30s", value_parser = duration::parse)]
    pub drain_timeout: Duration,
    /// Remove the member even if the remaining members would have no quorum
    #[arg(long)]
    pub risk_quorum: bool,
    /// Delete the member's data and keys after its process exits
    #[arg(long)]
    pub wipe: bool,
    /// Data directory of the member, if the configuration file does not specify it
    #[arg(long, requires = "wipe", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// `restart`.
#[derive(Args, Debug)]
pub struct RestartArgs {
    /// Command that restarts the member, if it is not managed by systemd
    #[arg(long, value_name = "COMMAND")]
    pub command: Option<String>,
    /// Prepare for a stop instead of restarting: wait until the quorum is safe, drain the member, and hold its turn for
    /// a minute
    #[arg(long, conflicts_with = "command")]
    pub prepare_stop: bool,
    /// How long to wait for the other members before exiting with code 20 without a restart
    #[arg(long, default_value = "15m", value_parser = duration::parse, value_name = "DURATION")]
    pub wait_for: Duration,
    /// How long to wait for the member's clients to reconnect to other members
    #[arg(long, default_value = "10s", value_parser = duration::parse, value_name = "DURATION")]
    pub drain_timeout: Duration,
    /// Data directory of the member, if the configuration file does not specify it
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// Whose data.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum ForeignServer {
    Headscale,
}

/// `import`.
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// Type of server that the database belongs to
    #[arg(long, value_enum, default_value = "headscale")]
    pub from: ForeignServer,
    /// SQLite file, or postgres://USER:PASSWORD@HOST:PORT/NAME (without TLS) [default: from the configuration file]
    #[arg(long, value_name = "FILE|URL", env = "HSRAFT_IMPORT_DB", hide_env_values = true)]
    pub db: Option<String>,
    /// Private Noise key, which must match the cluster's [default: noise.private_key_path of the configuration file]
    #[arg(long, value_name = "FILE")]
    pub noise_key: Option<PathBuf>,
    /// Policy file that Headscale reads [default: policy.path of its configuration file, or the policy in the database]
    #[arg(long, value_name = "FILE")]
    pub policy: Option<PathBuf>,
    /// Show what would be imported and corrected, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub access: AccessArgs,
}

/// What an import does where access would change.
#[derive(Args, Clone, Copy, Debug)]
pub struct AccessArgs {
    /// Continue even if some nodes gain access that they did not have in Headscale
    #[arg(long)]
    pub accept_wider_access: bool,
    /// Let nodes with advertised tags keep the access of their users, as in Headscale 0.26 and 0.27
    #[arg(long)]
    pub keep_user_access: bool,
    /// Leave out tables, columns and settings that hsraft does not know, instead of stopping
    #[arg(long)]
    pub skip_unknown: bool,
}

/// `export`.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// Type of server to export for
    #[arg(long, value_enum, default_value = "headscale")]
    pub to: ForeignServer,
    /// SQLite file to create
    #[arg(long, value_name = "FILE")]
    pub db: PathBuf,
}

/// `config from-headscale`.
#[derive(Args, Clone, Debug)]
pub struct FromHeadscaleArgs {
    /// Headscale's configuration file
    #[arg(default_value = "/etc/headscale/config.yaml")]
    pub file: PathBuf,
    /// Show what would be done, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub access: AccessArgs,
}
