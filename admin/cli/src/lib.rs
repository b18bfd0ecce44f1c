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
pub mod cobra_syntax;
pub mod context;
mod debug;
mod delivery;
mod diagnose;
mod dns;
pub mod drill;
pub mod duration;
mod federated_identities;
mod go_format;
mod grammar;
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
pub mod upgrade;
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
use clap::{
    Args, CommandFactory, FromArgMatches, Parser,
    error::{ContextKind, ContextValue},
};
use futures::future::LocalBoxFuture;
use state_machine::codes;

pub use context::CommandContext;
pub use grammar::{
    AuthCommand, CliCommand, ClusterCommand, ConfigtestArgs, ExplainArgs, KeyCommand, MemberCommand, MigrateCommand,
    NodesCommand, OauthCommand, ServeArgs,
};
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

/// The whole grammar, also for completion and manual pages.
pub fn command() -> clap::Command {
    help_groups::apply(delivery::add_flags(Cli::command()))
}

/// Parses a command line that starts with the program's name. `Err` is the exit code after help (0) or a usage error
/// (2); both have been printed.
pub fn parse(words: impl IntoIterator<Item = OsString>) -> Result<Cli, i32> {
    let words: Vec<OsString> = words.into_iter().collect();
    let is_headscale = called_as_headscale(words.first());
    let words = cobra_syntax::accept_cobra_syntax(words);
    match command().try_get_matches_from(words).and_then(|it| Ok((Cli::from_arg_matches(&it)?, delivery::flag(&it)))) {
        Ok((cli, wait_for_nodes)) => Ok(Cli { global: GlobalOptions { wait_for_nodes, ..cli.global }, ..cli }),
        Err(error) => {
            let error = with_full_commands(error);
            print_help_or_error(&error, Language::from_environment());
            Err(exit_as(is_headscale, error.exit_code()))
        }
    }
}

/// For a command that was typed without its noun, suggests where it is instead of the words that clap finds similar.
fn with_full_commands(mut error: clap::Error) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let root = command();
    let found = root
        .get_subcommands()
        .filter(|noun| !noun.is_hide_set())
        .filter_map(|noun| Some(format!("hsraft {} {}", noun.get_name(), noun.find_subcommand(word)?.get_name())));
    let found = Vec::from_iter(found);
    if (1..=3).contains(&found.len()) {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(found));
    }
    error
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
    let is_report = matches!(cli.word, CliCommand::Cluster(ClusterCommand::Drill(drill::DrillCommand::Report(_))));
    match matches!(cli.global.output, Format::Markdown | Format::Html) && !is_report {
        true => Err(Problem::of(
            &codes::FORMAT_UNFIT,
            "the formats md and html are available only for drill reports: hsraft cluster drill report -o html",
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
        CliCommand::Cluster(ClusterCommand::Drill(command)) => return drill::run(command, global, output).await,
        CliCommand::Version => return server::version(&output).await,
        CliCommand::Explain(args) => server::explain(args.code.as_deref(), &output),
        CliCommand::Generate(command) => shell::generate(&command, &output),
        CliCommand::Completion(args) => shell::completion(&args, &output),
        CliCommand::Policy(policy::PolicyCommand::Convert { file, write }) => {
            policy::convert(&policy::read(&file)?, write.as_deref(), &output)
        }
        CliCommand::Policy(policy::PolicyCommand::Check(args)) if args.offline => policy::check_offline(&args, &output),
        CliCommand::Policy(policy::PolicyCommand::Preview { scenario }) => {
            return policy::preview(&policy::read(&scenario)?, &output);
        }
        CliCommand::Cluster(ClusterCommand::Audit(audit::AuditCommand::Verify { file: Some(file) })) => {
            audit::verify_file(&file, &output)
        }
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
        CliCommand::Nodes(NodesCommand::Manage(command)) => nodes::run(command, ctx).await,
        CliCommand::Nodes(NodesCommand::Diagnose(args)) => return diagnose::run(args, ctx).await,
        CliCommand::Nodes(NodesCommand::Lock(command)) => lock::run(command, ctx).await,
        CliCommand::PreAuthKeys(command) => pre_auth_keys::run(command, ctx).await,
        CliCommand::Auth(AuthCommand::Logins(command)) => nodes::run_auth(command, ctx).await,
        CliCommand::Auth(AuthCommand::Ssh(command)) => ssh::run(command, ctx).await,
        CliCommand::Policy(command) => return policy::run(command, ctx).await,
        CliCommand::Dns(command) => return dns::run(command, ctx).await,
        CliCommand::Services(command) => services::run(command, ctx).await,
        CliCommand::ApiKeys(command) => api_keys::run(command, ctx).await,
        CliCommand::OauthClients(OauthCommand::Clients(command)) => oauth_clients::run(command, ctx).await,
        CliCommand::OauthClients(OauthCommand::Federated(command)) => federated_identities::run(command, ctx).await,
        CliCommand::Status => return cluster::status(ctx).await,
        CliCommand::Member(command) => dispatch_member(command, ctx).await,
        CliCommand::Cluster(command) => return dispatch_cluster(command, ctx).await,
        CliCommand::Settings(command) => return settings::run(command, ctx).await,
        CliCommand::Backup(command) if command.is_status() => return backup::agent_status(ctx).await,
        CliCommand::Key(KeyCommand::Data(command)) => certificates::key(command, ctx).await,
        CliCommand::Key(KeyCommand::Recovery(command)) => backup::recovery_key(command, ctx).await,
        CliCommand::Debug(command) => debug::run(command, ctx).await,
        CliCommand::Health => return server::health(ctx).await,
        CliCommand::Routes(command) => routes::run(command, ctx).await,
        _ => Err(is_of_the_program()),
    };
    done.map(|()| exit::OK)
}

async fn dispatch_member(command: MemberCommand, ctx: &CommandContext) -> Result<(), Problem> {
    match command {
        MemberCommand::List(args) => cluster::members(args, ctx).await,
        MemberCommand::Token(command) => cluster::token(command, ctx).await,
        MemberCommand::Drain(args) => cluster::drain(args, true, ctx).await,
        MemberCommand::Undrain(args) => cluster::drain(args, false, ctx).await,
        MemberCommand::TransferLeader(args) => cluster::transfer_leader(args, ctx).await,
        MemberCommand::Change(command) => cluster::member(command, ctx).await,
        _ => Err(is_of_the_program()),
    }
}

async fn dispatch_cluster(command: ClusterCommand, ctx: &CommandContext) -> Result<i32, Problem> {
    let done = match command {
        ClusterCommand::History(args) => history::run(args, ctx).await,
        ClusterCommand::Audit(command) => audit::run(command, ctx).await,
        ClusterCommand::Webhooks(command) => webhooks::run(command, ctx).await,
        ClusterCommand::Upgrade(command) => return upgrade::run(command, ctx).await,
        ClusterCommand::Cert(command) => certificates::cert(command, ctx).await,
        ClusterCommand::Relays(relays::RelayCommand::Manage(command)) => relays::run(command, ctx).await,
        ClusterCommand::Urls => urls::list(ctx).await,
        ClusterCommand::Verify(args) => return verify::run(args, ctx).await,
        ClusterCommand::Clock(command) => clock::run(command, ctx).await,
        ClusterCommand::Recover(backup::RecoverArgs {
            word: Some(backup::RecoverCommand::SkipEntry { index }),
            ..
        }) => backup::skip_entry(index, ctx).await,
        _ => Err(is_of_the_program()),
    };
    done.map(|()| exit::OK)
}

fn is_of_the_program() -> Problem {
    Problem::of(&codes::SERVER_WORD, "this command is available only in the server binary: run it as hsraft")
}

#[cfg(test)]
mod tests;
