//! The command line: every subcommand of `hsraft`, one file per noun.
//!
//! Subcommands, flags and aliases match Headscale's where it has them; removed ones still work where they have a
//! meaning. Data goes to standard output, everything else to standard error, and exit codes are stable
//! ([`api::problem::exit`]).
//!
//! It knows a member's API and nothing else of the server, so that a change here is built in seconds. What needs a disk, a
//! database or a member in this process is carried out by the program `hsraft`, which has its arguments from here.

mod api_keys;
mod attributes;
mod audit;
pub mod backup;
mod bundle;
pub mod certificates;
pub mod clock;
pub mod cluster;
pub mod context;
mod debug;
mod delivery;
mod diagnose;
pub mod drill;
pub mod duration;
mod federated_identities;
mod go_format;
mod help_groups;
mod history;
pub mod init;
pub mod join;
mod lab;
mod lab_command;
mod language;
mod lock;
mod logins;
mod nodes;
mod oauth_clients;
pub mod old_syntax;
pub mod output;
mod policy;
mod pre_auth_keys;
pub mod program;
pub mod relays;
mod routes;
mod server;
mod services;
mod settings;
mod shell;
mod ssh;
pub mod table;
mod upgrade;
pub mod urls;
pub mod users;
pub mod verify;
mod webhooks;

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    time::Duration,
};

use api::problem::{Problem, exit};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use futures::future::LocalBoxFuture;
use state_machine::codes;

pub use context::CommandContext;
pub use init::InitArgs;
pub use join::{JoinArgs, WaitFor};
pub use lab::balancer::forward_to_first;
pub use language::Language;
pub use output::{Format, Output};

/// hsraft: a Tailscale control server whose state survives the loss of a machine.
#[derive(Debug, Parser)]
#[command(name = "hsraft", version = concat!(env!("CARGO_PKG_VERSION")), disable_help_subcommand = false, args_override_self = true)]
#[command(
    after_help = "Start here:\n  hsraft init https://hs.example.com   create a cluster; prints the join command for the other machines\n  hsraft preauthkeys create --user alice\n                                       create a key that registers the first node\n  hsraft status                        show the health of the cluster\n  hsraft lab up                        start a test cluster of three members on this machine"
)]
pub struct Cli {
    #[command(flatten)]
    pub global: GlobalOptions,
    #[command(subcommand)]
    pub word: CliCommand,
}

/// Options of every subcommand.
#[derive(Args, Clone, Debug)]
pub struct GlobalOptions {
    /// Configuration file [default: config.yaml in /etc/hsraft, /etc/headscale, ~/.headscale or the current directory]
    #[arg(short, long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Machine-readable output format: json, json-line or yaml
    #[arg(short, long, global = true, default_value = "", hide_default_value = true, value_name = "FORMAT")]
    pub output: Format,
    /// Answer yes to all confirmation prompts
    #[arg(long, global = true, alias = "yes")]
    pub force: bool,
    /// Unix socket of the local member [env: HSRAFT_SOCKET]
    #[arg(long, global = true, value_name = "FILE", help_heading = "Connection")]
    pub socket: Option<PathBuf>,
    /// URL of a remote member; the API key comes from HSRAFT_CLI_API_KEY [env: HSRAFT_CLI_ADDRESS,
    /// HEADSCALE_CLI_ADDRESS]
    #[arg(long, global = true, value_name = "URL", help_heading = "Connection")]
    pub address: Option<String>,
    /// Trust only the certificate authorities in this PEM file
    #[arg(long, global = true, value_name = "FILE", help_heading = "Connection")]
    pub ca_file: Option<PathBuf>,
    /// Do not verify TLS certificates [env: HSRAFT_CLI_INSECURE, HEADSCALE_CLI_INSECURE]
    #[arg(long, global = true, help_heading = "Connection")]
    pub insecure: bool,
    /// How long to wait for a response, such as 30s
    #[arg(long, global = true, value_parser = duration::parse, value_name = "DURATION", help_heading = "Connection")]
    pub timeout: Option<Duration>,
    /// `--wait` of a command that can revoke access; none for other commands.
    #[arg(skip)]
    pub wait_for_nodes: Option<bool>,
}

/// The top-level subcommands.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Create a cluster with this machine as its first member, and print the join command for the next member
    #[command(
        alias = "found",
        after_help = "Examples:\n  hsraft init https://hs.example.com\n  hsraft init https://hs.example.com --cert fullchain.pem --key privkey.pem\n  hsraft init http://203.0.113.1:8080\n  hsraft init https://hs.example.com --plain-http   # behind a proxy that terminates TLS"
    )]
    Init(InitArgs),
    /// Run a member; if the data directory is empty, this creates a new cluster
    #[command(after_help = "Example:\n  hsraft serve --config /etc/hsraft/config.yaml")]
    Serve(ServeArgs),
    /// Join this machine to a cluster, and start the hsraft service or, if there is none, run the member in this
    /// process
    #[command(
        after_help = "Examples:\n  hsraft join 10.0.0.1 --token hsr1.…\n  hsraft join 10.0.0.1 --token hsr1.… --config config.yaml   # runs the member in this process"
    )]
    Join(JoinArgs),
    /// Check the configuration file and print its errors
    #[command(after_help = "Example:\n  hsraft configtest --config /etc/hsraft/config.yaml")]
    Configtest(ConfigtestArgs),
    /// Check the disk, network, DNS, certificates, clocks and backups of this machine; exits with code 16 if a check
    /// fails
    #[command(after_help = "Example:\n  hsraft check\n  hsraft check perf,net --members 10.0.0.1:7443 -o json")]
    Check(program::CheckArgs),
    /// Convert configuration files
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Run an OpenID Connect provider for tests; it accepts every login
    #[command(
        name = "mockoidc",
        after_help = "Example:\n  MOCKOIDC_CLIENT_ID=hsraft MOCKOIDC_CLIENT_SECRET=secret MOCKOIDC_ADDR=127.0.0.1 MOCKOIDC_PORT=10000 \\\n    MOCKOIDC_USERS='[{\"Subject\":\"1\",\"Email\":\"ann@example.com\",\"EmailVerified\":true,\"PreferredUsername\":\"ann\"}]' hsraft mockoidc"
    )]
    MockOidc,

    /// Manage users, who own nodes
    #[command(subcommand, alias = "user", aliases = ["namespaces", "namespace", "ns"])]
    Users(users::UserCommand),
    /// Manage nodes, the machines of the tailnet
    #[command(subcommand, alias = "node", aliases = ["machines", "machine"])]
    Nodes(nodes::NodeCommand),
    /// Manage services, which have their own name and are served by any healthy host
    #[command(subcommand, aliases = ["service", "svc"])]
    Services(services::ServiceCommand),
    /// Allow and inspect tailnet lock, with which nodes accept only signed peers
    #[command(subcommand)]
    Lock(lock::LockCommand),
    /// Manage pre-auth keys, which register nodes without a login
    #[command(subcommand, name = "preauthkeys", aliases = ["preauthkey", "authkey", "pre"])]
    PreAuthKeys(pre_auth_keys::PreAuthKeyCommand),
    /// Manage API keys, which authenticate API clients
    #[command(subcommand, name = "apikeys", aliases = ["apikey", "api"])]
    ApiKeys(api_keys::ApiKeyCommand),
    /// Manage OAuth clients, which obtain tokens for the Tailscale API
    #[command(subcommand, name = "oauth-clients", aliases = ["oauth-client", "oauthclients", "oauthclient", "oauth"])]
    OauthClients(oauth_clients::OauthClientCommand),
    /// Manage federated identities, with which CI jobs and pods join without a secret
    #[command(subcommand, name = "federated-identities", aliases = ["federated-identity", "federated"])]
    FederatedIdentities(federated_identities::FederatedIdentityCommand),
    /// Manage the access control policy
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Find out why a connection fails, by asking the nodes; exits with code 1 if a check fails
    #[command(
        after_help = "Examples:\n  hsraft diagnose laptop web1:443\n  hsraft diagnose laptop 10.1.2.3:22 --proto tcp"
    )]
    Diagnose(diagnose::DiagnoseArgs),
    /// Show, change, reload and roll back the cluster-wide settings
    #[command(subcommand, alias = "setting")]
    Settings(settings::SettingsCommand),
    /// Approve or reject pending logins and SSH connections
    #[command(subcommand)]
    Auth(nodes::AuthCommand),
    /// Approve or reject SSH connections that require a check
    #[command(subcommand)]
    Ssh(ssh::SshCommand),

    /// Manage webhooks, which report changes to a URL
    #[command(subcommand, alias = "webhook")]
    Webhooks(webhooks::WebhookCommand),

    /// Read the audit log: who changed what, when and from where
    #[command(subcommand)]
    Audit(audit::AuditCommand),

    /// Manage routes with the syntax of Headscale before 0.26; use nodes list-routes and nodes approve-routes instead
    #[command(subcommand, hide = true, alias = "route")]
    Routes(routes::RouteCommand),
    /// Create test nodes and support bundles
    #[command(subcommand)]
    Debug(debug::DebugCommand),

    /// List the members of the cluster
    #[command(after_help = "Example:\n  hsraft members --watch")]
    Members(cluster::MembersArgs),
    /// Remove, promote or demote a member
    #[command(subcommand)]
    Member(cluster::MemberCommand),
    /// Show cluster health; exit codes: 0 healthy, 1 degraded, 3 no quorum, 12 unreachable
    #[command(after_help = "Example:\n  hsraft status -o json | jq .verdict")]
    Status,
    /// Show past findings, leaders, restarts and outages of tagged nodes
    #[command(
        after_help = "Example:\n  hsraft history --since 12h\n  hsraft history --subject hs2 --severity degraded"
    )]
    History(history::HistoryArgs),
    /// Manage join tokens, which admit new members
    #[command(subcommand)]
    Token(cluster::TokenCommand),
    /// Manage relay hosts, which run only DERP and STUN
    #[command(subcommand, alias = "relay")]
    Relays(relays::RelayCommand),
    /// List the server URLs in use, and the nodes that do not use the current one
    #[command(after_help = "Example:\n  hsraft urls")]
    Urls,
    /// Drain a member before maintenance: it gives up leadership, moves its clients, and reports itself as not ready
    #[command(after_help = "Example:\n  hsraft drain hs2")]
    Drain(cluster::DrainArgs),
    /// Return a drained member to service
    #[command(after_help = "Example:\n  hsraft undrain hs2")]
    Undrain(cluster::DrainArgs),
    /// Restart the local member once all other members are healthy; concurrent restarts take turns
    #[command(
        after_help = "Examples:\n  hsraft restart\n  hsraft restart --command 'docker restart hsraft'\nExits with code 20 if the other members do not become healthy in time; you can then run it again."
    )]
    Restart(program::RestartArgs),
    /// Remove a member from the cluster: drain it, transfer its leadership, delete it from the member list
    #[command(
        after_help = "Examples:\n  hsraft leave --drain-timeout 1m\n  hsraft leave --wipe --config /etc/hsraft/config.yaml"
    )]
    Leave(program::LeaveArgs),
    /// Transfer leadership to another member
    #[command(after_help = "Example:\n  hsraft transfer-leader --to hs2")]
    TransferLeader(cluster::TransferArgs),

    /// Upgrade the cluster: check a new version, show progress, finalize
    #[command(subcommand)]
    Upgrade(upgrade::UpgradeCommand),
    /// Inspect cluster time, and set it back after a wrong clock has moved it ahead
    #[command(subcommand)]
    Clock(clock::ClockCommand),

    /// Import the database of a Headscale server
    #[command(
        after_help = "Examples:\n  hsraft import --from headscale --db /var/lib/headscale/db.sqlite --dry-run\n  hsraft import --from headscale --db postgres://headscale:secret@localhost:5432/headscale --dry-run"
    )]
    Import(program::ImportArgs),
    /// Export a database that a Headscale server can open
    #[command(after_help = "Example:\n  hsraft export --to headscale --db headscale.sqlite")]
    Export(program::ExportArgs),
    /// Compare the states of all members, or verify the checksums on a disk; exits with code 40 on a mismatch
    #[command(
        after_help = "Examples:\n  hsraft verify --cluster\n  hsraft verify --deep\n  hsraft verify --deep --data-dir /var/lib/hsraft   # of a stopped member"
    )]
    Verify(verify::VerifyArgs),
    /// Inspect the data directory of this machine, or set its data aside
    #[command(subcommand)]
    Data(program::DataCommand),
    /// Save, list, verify and restore backups
    #[command(subcommand, alias = "snapshots")]
    Snapshot(backup::SnapshotCommand),
    /// Manage member and server certificates
    #[command(subcommand, alias = "certs")]
    Cert(certificates::CertCommand),
    /// Manage the keys that encrypt the cluster's secrets
    #[command(subcommand)]
    Key(certificates::DataKeyCommand),
    /// Manage the recovery key, which decrypts backups
    #[command(subcommand)]
    RecoveryKey(backup::RecoveryKeyCommand),
    /// Recover when a majority of the members is lost, or all end at one log entry
    #[command(
        after_help = "Example:\n  hsraft recover plan --survivor /var/lib/hsraft\n  hsraft recover --force-new-cluster --data-dir /var/lib/hsraft --expect-last-log 184223 --acknowledge-data-loss"
    )]
    Recover(backup::RecoverArgs),

    /// Run failure drills: inject a fault under load and measure the recovery
    #[command(subcommand, alias = "drills")]
    Drill(drill::DrillCommand),

    /// Explain an error code such as HSR-2001; lists all codes if none is given
    #[command(after_help = "Example:\n  hsraft explain HSR-2001")]
    Explain(ExplainArgs),
    /// Check whether the member can serve requests; exits with code 1 if not
    #[command(after_help = "Example:\n  hsraft health && echo fine")]
    Health,
    /// Show the version of this binary
    #[command(after_help = "Example:\n  hsraft version -o json")]
    Version,
    /// Generate a key for a configuration file
    #[command(subcommand, alias = "gen")]
    Generate(shell::GenerateCommand),
    /// Generate shell completions
    #[command(after_help = "Example:\n  hsraft completion bash > /etc/bash_completion.d/hsraft")]
    Completion(shell::Completion),
    /// Generate man pages
    #[command(alias = "man", after_help = "Example:\n  hsraft manual /usr/share/man/man1")]
    Manual(shell::Manual),
    /// Run a test cluster on this machine
    #[command(subcommand)]
    Lab(lab_command::LabCommand),
}

/// `serve`.
#[derive(Args, Clone, Debug, Default)]
pub struct ServeArgs {
    /// Check the configuration and exit; for upgrade scripts written for other servers
    #[arg(long, hide = true)]
    pub migrate_only: bool,
}

/// `explain`.
#[derive(Args, Clone, Debug)]
pub struct ExplainArgs {
    /// Error code: HSR-nnnn, or only the number
    pub code: Option<String>,
}

/// What can be done with a configuration file.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Convert a configuration file from Headscale 0.22 to 0.28 to the current keys; keeps comments and lists the
    /// changes
    #[command(after_help = "Example:\n  hsraft config migrate /etc/headscale/config.yaml > /etc/hsraft/config.yaml")]
    Migrate {
        /// Configuration file to convert
        file: PathBuf,
    },
    /// Migrate the Headscale server on this machine to a new cluster: keys, files, database and service
    #[command(
        after_help = "Examples:\n  hsraft config from-headscale --dry-run\n  hsraft config from-headscale /etc/headscale/config.yaml"
    )]
    FromHeadscale(program::FromHeadscaleArgs),
}

/// `configtest`.
#[derive(Args, Clone, Debug, Default)]
pub struct ConfigtestArgs {
    /// Check for a member that will join a cluster; settings needed only to create a cluster cause warnings, not errors
    #[arg(long)]
    pub joining: bool,
}

/// The whole grammar, also for completion and manual pages.
pub fn command() -> clap::Command {
    help_groups::apply(delivery::add_flags(Cli::command()))
}

/// Parses a command line that starts with the program's name. `Err` is the exit code after help (0) or a usage error
/// (2); both have been printed.
pub fn parse(words: impl IntoIterator<Item = OsString>) -> Result<Cli, i32> {
    let words: Vec<OsString> = words.into_iter().collect();
    let is_headscale = called_as_headscale(words.first());
    let words = old_syntax::accept_old_syntax(words);
    match command().try_get_matches_from(words).and_then(|it| Ok((Cli::from_arg_matches(&it)?, delivery::flag(&it)))) {
        Ok((cli, wait_for_nodes)) => Ok(Cli { global: GlobalOptions { wait_for_nodes, ..cli.global }, ..cli }),
        Err(error) => {
            print_help_or_error(&error, Language::from_environment());
            Err(exit_as(is_headscale, error.exit_code()))
        }
    }
}

/// Help goes to standard output, errors to standard error; a failure to print is ignored.
fn print_help_or_error(error: &clap::Error, language: Language) {
    let output = Output::default();
    let translated = || language.translate_help(&error.to_string());
    match language {
        // Printed by clap, it has colours on a terminal.
        Language::English => drop(error.print()),
        _ if error.use_stderr() => output.notice(translated().trim_end()),
        _ => drop(output.write(&translated())),
    }
    if error.use_stderr() {
        output.notice(&language.summarize(&codes::USAGE));
    }
}

/// Whether the program was called by Headscale's name: a link in place of its binary.
fn called_as_headscale(name: Option<&OsString>) -> bool {
    name.and_then(|name| Path::new(name).file_name()).is_some_and(|name| name == "headscale")
}

/// The exit code of a command; Headscale knows only 0 and 1.
pub fn exit_code(code: i32) -> i32 {
    exit_as(called_as_headscale(std::env::args_os().next().as_ref()), code)
}

fn exit_as(is_headscale: bool, code: i32) -> i32 {
    if is_headscale { code.min(1) } else { code }
}

/// Markdown and HTML are for reports alone.
pub fn check_format(cli: &Cli) -> Result<(), Problem> {
    let is_report = matches!(cli.word, CliCommand::Drill(drill::DrillCommand::Report(_)));
    match matches!(cli.global.output, Format::Markdown | Format::Html) && !is_report {
        true => Err(Problem::of(
            &codes::FORMAT_UNFIT,
            "the formats md and html are available only for drill reports: hsraft drill report -o html",
        )),
        false => Ok(()),
    }
}

/// Runs a subcommand that needs no more than a member's API; returns the exit code.
///
/// Boxed, because an `async fn` is compiled in each crate that polls it: all subcommands would be compiled with the binary.
pub fn run(command: CliCommand, global: &GlobalOptions, output: Output) -> LocalBoxFuture<'_, Result<i32, Problem>> {
    Box::pin(dispatch(command, global, output))
}

async fn dispatch(command: CliCommand, global: &GlobalOptions, output: Output) -> Result<i32, Problem> {
    let done = match command {
        CliCommand::Lab(command) => return lab_command::run(command, &output).await,
        CliCommand::Drill(command) => return drill::run(command, global, output).await,
        CliCommand::Version => return server::version(&output).await,
        CliCommand::Explain(args) => server::explain(args.code.as_deref(), &output),
        CliCommand::Generate(command) => shell::generate(&command, &output),
        CliCommand::Completion(args) => shell::completion(&args, &output),
        CliCommand::Manual(args) => shell::manual(&args, &output),
        CliCommand::Policy(policy::PolicyCommand::Convert { file, write }) => {
            policy::convert(&policy::read(&file)?, write.as_deref(), &output)
        }
        CliCommand::Policy(policy::PolicyCommand::Check(args)) if args.offline => policy::check_offline(&args, &output),
        CliCommand::Policy(policy::PolicyCommand::Preview { scenario }) => {
            return policy::preview(&policy::read(&scenario)?, &output);
        }
        CliCommand::Audit(audit::AuditCommand::Verify { file: Some(file) }) => audit::verify_file(&file, &output),
        command => {
            let ctx = CommandContext::open(global, output)?;
            match (call_member(command, &ctx).await?, global.wait_for_nodes) {
                (exit::OK, Some(waits)) if ctx.client.has_written() => delivery::report(&ctx, waits).await,
                (code, _) => return Ok(code),
            }
        }
    };
    done.map(|()| exit::OK)
}

/// The same for subcommands that call a member.
pub fn call_member(command: CliCommand, ctx: &CommandContext) -> LocalBoxFuture<'_, Result<i32, Problem>> {
    Box::pin(dispatch_to_member(command, ctx))
}

async fn dispatch_to_member(command: CliCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    let done = match command {
        CliCommand::Users(command) => users::run(command, ctx).await,
        CliCommand::Nodes(command) => nodes::run(command, ctx).await,
        CliCommand::Services(command) => services::run(command, ctx).await,
        CliCommand::Lock(command) => lock::run(command, ctx).await,
        CliCommand::PreAuthKeys(command) => pre_auth_keys::run(command, ctx).await,
        CliCommand::ApiKeys(command) => api_keys::run(command, ctx).await,
        CliCommand::OauthClients(command) => oauth_clients::run(command, ctx).await,
        CliCommand::FederatedIdentities(command) => federated_identities::run(command, ctx).await,
        CliCommand::Policy(command) => return policy::run(command, ctx).await,
        CliCommand::Diagnose(args) => return diagnose::run(args, ctx).await,
        CliCommand::Settings(command) => return settings::run(command, ctx).await,
        CliCommand::Auth(command) => nodes::run_auth(command, ctx).await,
        CliCommand::Ssh(command) => ssh::run(command, ctx).await,
        CliCommand::Webhooks(command) => webhooks::run(command, ctx).await,
        CliCommand::Audit(command) => audit::run(command, ctx).await,
        CliCommand::Routes(command) => routes::run(command, ctx).await,
        CliCommand::Debug(command) => debug::run(command, ctx).await,
        CliCommand::Members(args) => cluster::members(args, ctx).await,
        CliCommand::Member(command) => cluster::member(command, ctx).await,
        CliCommand::History(args) => history::run(args, ctx).await,
        CliCommand::Status => return cluster::status(ctx).await,
        CliCommand::Token(command) => cluster::token(command, ctx).await,
        CliCommand::Relays(relays::RelayCommand::Manage(command)) => relays::run(command, ctx).await,
        CliCommand::Urls => urls::list(ctx).await,
        CliCommand::Clock(command) => clock::run(command, ctx).await,
        CliCommand::Upgrade(command) => return upgrade::run(command, ctx).await,
        CliCommand::TransferLeader(args) => cluster::transfer_leader(args, ctx).await,
        CliCommand::Drain(args) => cluster::drain(args, true, ctx).await,
        CliCommand::Undrain(args) => cluster::drain(args, false, ctx).await,
        CliCommand::Health => return server::health(ctx).await,
        CliCommand::Verify(args) => return verify::run(args, ctx).await,
        CliCommand::Recover(backup::RecoverArgs {
            word: Some(backup::RecoverCommand::SkipEntry { index }), ..
        }) => backup::skip_entry(index, ctx).await,
        CliCommand::RecoveryKey(command) => backup::recovery_key(command, ctx).await,
        CliCommand::Snapshot(backup::SnapshotCommand::Agent(_)) => return backup::agent_status(ctx).await,
        CliCommand::Cert(command) => certificates::cert(command, ctx).await,
        CliCommand::Key(command) => certificates::key(command, ctx).await,
        _ => Err(is_of_the_program()),
    };
    done.map(|()| exit::OK)
}

fn is_of_the_program() -> Problem {
    Problem::of(&codes::SERVER_WORD, "this command is available only in the server binary: run it as hsraft")
}

#[cfg(test)]
mod tests;
