//! `lab`: a whole cluster on this machine.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use api::{
    cluster::ClusterVerdict,
    files,
    problem::{Problem, exit},
};
use clap::{Args, Subcommand};

use state_machine::{codes, counted};

use super::{Output, duration, table::Table};
use crate::lab::{
    self,
    layout::{self, Layout, MemberLayout},
    memory::LabState,
    process::{self, StartMode},
    status::{LabReport, report},
    up,
};

/// Subcommands of `lab`.
#[derive(Debug, Subcommand)]
pub enum LabCommand {
    /// Start a lab cluster, reusing its data if it exists
    #[command(after_help = "Example:\n  hsraft lab up --members 3 --dir lab --base-port 8080")]
    Up(UpArgs),
    /// Show the processes and the health of the cluster
    #[command(after_help = "Example:\n  hsraft lab status --dir lab")]
    Status(LabDirArgs),
    /// Kill a member with SIGKILL
    #[command(after_help = "Example:\n  hsraft lab kill hs1 --dir lab")]
    Kill(LabMemberArgs),
    /// Start a stopped member
    #[command(after_help = "Example:\n  hsraft lab start hs1 --dir lab")]
    Start(LabMemberArgs),
    /// Stop all members and keep their data
    #[command(after_help = "Example:\n  hsraft lab down --dir lab")]
    Down(LabDirArgs),
    /// Start a member after a delay unless it is already running; used by drills
    #[command(hide = true)]
    Revive {
        #[command(flatten)]
        one: LabMemberArgs,
        /// Delay before the member is started
        #[arg(long, value_parser = duration::parse)]
        after: Duration,
    },
    /// Forward connections to the members; used by `up`
    #[command(hide = true)]
    Balance(LabDirArgs),
    /// Run a member in a session of its own; used by `up` and `start`
    #[command(hide = true)]
    Detach {
        /// Arguments for the member's process
        #[arg(last = true)]
        words: Vec<OsString>,
    },
}

/// Selects the lab cluster.
#[derive(Args, Clone, Debug)]
pub struct LabDirArgs {
    /// Directory of the lab cluster
    #[arg(long, default_value = "lab")]
    dir: PathBuf,
}

/// One member of it.
#[derive(Args, Clone, Debug)]
pub struct LabMemberArgs {
    /// Name of the member, such as hs1
    member: String,
    #[command(flatten)]
    place: LabDirArgs,
}

/// `lab up`.
#[derive(Args, Clone, Debug)]
pub struct UpArgs {
    /// Number of members
    #[arg(long, default_value_t = 3)]
    members: usize,
    #[command(flatten)]
    place: LabDirArgs,
    /// First port; each member uses ten ports [default: 8080]
    #[arg(long)]
    base_port: Option<u16>,
    /// How long to wait until all members are healthy
    #[arg(long, default_value = "2m", value_parser = duration::parse)]
    within: Duration,
}

/// How long a member may take to drain before it is killed.
const DRAIN: Duration = Duration::from_secs(15);

/// Returns the exit code.
pub async fn run(word: LabCommand, output: &Output) -> Result<i32, Problem> {
    match word {
        LabCommand::Up(args) => go_up(args, output).await,
        LabCommand::Status(place) => {
            let (layout, memory) = lab::open(&place.dir)?;
            let report = report(&layout, &memory).await;
            output.show_native(&report, || status_page(&report))?;
            Ok(exit_code(&report))
        }
        LabCommand::Kill(LabMemberArgs { member, place }) => {
            let (layout, memory) = lab::open(&place.dir)?;
            let place = lab::place(&layout, &memory, &member)?;
            match process::kill(&place)? {
                true if process::ended(&place, DRAIN).await => output.done(&format!("{member} killed"))?,
                true => {
                    return Err(Problem::of(
                        &codes::LAB_SIGNAL,
                        format!(
                            "{member} was killed but its process is still running; check whether its disk is blocked"
                        ),
                    ));
                }
                false => return Err(not_running(&member)),
            }
            Ok(exit::OK)
        }
        LabCommand::Start(LabMemberArgs { member, place }) => {
            let (layout, memory) = lab::open(&place.dir)?;
            let place = lab::place(&layout, &memory, &member)?;
            start(&place, &memory, &member)?;
            output.done(&format!("{member} started"))?;
            Ok(exit::OK)
        }
        LabCommand::Down(place) => down(place, output).await,
        LabCommand::Revive { one, after } => {
            tokio::time::sleep(after).await;
            let (layout, memory) = lab::open(&one.place.dir)?;
            let place = lab::place(&layout, &memory, &one.member)?;
            if process::is_expected(&place) && process::running(&place).is_none() {
                start(&place, &memory, &one.member)?;
            }
            Ok(exit::OK)
        }
        LabCommand::Balance(place) => Err(lab::balancer::run(&lab::open(&place.dir)?.0).await),
        LabCommand::Detach { words } => Err(process::detach(&words)),
    }
}

async fn go_up(args: UpArgs, output: &Output) -> Result<i32, Problem> {
    let dir = layout::absolute(&args.place.dir)?;
    let mut memory = LabState::load(&dir)?.unwrap_or_default();
    if memory.base_port == 0 {
        memory.base_port = args.base_port.unwrap_or(8080);
    }
    if args.base_port.is_some_and(|port| port != memory.base_port) {
        output.notice(&format!(
            "this lab cluster uses the ports starting at {}; to use other ports, choose another --dir",
            memory.base_port
        ));
    }
    memory.grow(args.members);
    let layout = Layout { dir, base_port: memory.base_port };
    layout.check(memory.members.len().max(args.members))?;
    files::create_dir_all(&layout.dir).map_err(|error| {
        Problem::of(&codes::FILE_UNWRITABLE, format!("cannot create {}: {error}", layout.dir.display()))
    })?;
    let mut up = up::LabStartup::new(layout, memory, output, args.within);
    up.run().await?;
    let report = report(&up.layout, &up.memory).await;
    output.show_native(&report, || welcome(&report))?;
    Ok(exit::OK)
}

fn start(place: &MemberLayout, memory: &LabState, member: &str) -> Result<(), Problem> {
    if process::running(place).is_some() {
        return Err(Problem::of(&codes::LAB_RUNNING, format!("{member} is running")));
    }
    if !memory.members.iter().any(|known| known.name == member && known.joined) {
        return Err(Problem::of(&codes::LAB_NOT_JOINED, format!("{member} has not joined yet; run: hsraft lab up")));
    }
    process::start(place, StartMode::Serve).map(drop)
}

async fn down(place: LabDirArgs, output: &Output) -> Result<i32, Problem> {
    let (layout, memory) = lab::open(&place.dir)?;
    let places: Vec<MemberLayout> = (0..memory.members.len()).map(|index| layout.place(index)).collect();
    let mut signalled = Vec::new();
    for place in &places {
        if process::terminate(place)? {
            signalled.push(place);
        }
    }
    let deadline = tokio::time::Instant::now() + DRAIN;
    for place in &signalled {
        let left = deadline.saturating_duration_since(tokio::time::Instant::now());
        if !process::ended(place, left).await {
            output.notice(&format!("{} did not stop within {} s and is being killed", place.name, DRAIN.as_secs()));
            process::kill(place)?;
            process::ended(place, Duration::from_secs(2)).await;
        }
    }
    let balancer = layout.balancer();
    if process::kill(&balancer)? {
        process::ended(&balancer, Duration::from_secs(2)).await;
    }
    // Also for members that were killed before: a process that waits to restart them sees that they are stopped.
    for place in places.iter().chain([&balancer]) {
        files::remove(&place.pid).ok();
    }
    let message = match signalled.len() {
        0 => "no member was running".to_owned(),
        count => format!("{} stopped; the data is kept in {}", counted(count, "member"), layout.dir.display()),
    };
    output.done(&message)?;
    Ok(exit::OK)
}

fn not_running(member: &str) -> Problem {
    Problem::of(&codes::LAB_STOPPED, format!("{member} is not running; see: hsraft lab status"))
}

fn exit_code(report: &LabReport) -> i32 {
    match report.cluster.as_ref().map(|cluster| cluster.verdict) {
        Some(ClusterVerdict::Healthy) if report.members.iter().all(|member| member.running) => exit::OK,
        Some(ClusterVerdict::Healthy | ClusterVerdict::Degraded) => exit::FAILED,
        Some(ClusterVerdict::NoQuorum) => exit::NO_QUORUM,
        None => exit::UNREACHABLE,
    }
}

fn status_page(report: &LabReport) -> String {
    let mut table = Table::new(["Member", "Process", "Login server", "Log"]);
    for member in &report.members {
        let process = member.pid.map_or_else(|| "not running".into(), |pid| pid.to_string());
        table.row([member.name.clone(), process, member.url.clone(), member.log.clone()]);
    }
    let cluster = match &report.cluster {
        Some(status) => super::cluster::page(status, api::files::now(), crate::Language::from_environment().into()),
        None => "no member responds\n".into(),
    };
    format!("{}\n{cluster}", table.render())
}

/// What a user needs after starting a lab cluster.
fn welcome(report: &LabReport) -> String {
    let program = std::env::current_exe().map_or_else(|_| "hsraft".into(), |path| path.display().to_string());
    let dir = &report.dir;
    let socket = report.members.first().map_or("", |member| member.socket.as_str());
    let servers: Vec<String> =
        report.members.iter().map(|member| format!("  {:<4} {}", member.name, member.url)).collect();
    format!(
        "\nYour cluster is running: {count} on this machine.\n\nMembers:\n{servers}\n\nConsole, in a browser:\n  {console}\n\nAPI key to sign in there, valid for a \
         year:\n  {api_key}\n\nConnect a device (through a load balancer, so any member may fail):\n  {up}\n\nPre-auth key of user {user}, reusable, valid for a \
         year:\n  {key}\n\nUse the cluster:\n  {program} --socket {socket} nodes list\n  {program} lab status --dir \
         {dir}\n  {program} lab kill hs1 --dir {dir}      and later: lab start hs1\n\nData and logs:\n  \
         {dir}/hs1/data, {dir}/hs1/hsraft.log, and so on\n\nStop it (the data stays):\n  {program} lab down --dir \
         {dir}\n",
        count = counted(report.members.len(), "member"),
        servers = servers.join("\n"),
        up = report.tailscale_up,
        user = report.user,
        key = report.auth_key,
        console = report.console,
        api_key = report.api_key,
    )
}
