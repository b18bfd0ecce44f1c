//! Migrates a packaged Headscale to a new cluster of one member: its keys, configuration and database are converted,
//! its service is replaced by ours.
//!
//! The whole move is tried once while Headscale still serves, in a cluster that only this command reaches and that is
//! thrown away. Then Headscale stops and it is done for good, so clients never meet a server that does not know them.
//! Whatever fails on the way is taken back, the last thing first.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use api::{
    client::{Client, Target},
    cluster::{ClusterStatus, ClusterVerdict},
    files,
    problem::{Problem, exit},
};
use cli::{
    GlobalOptions,
    context::CommandContext,
    output::Output,
    program::{AccessArgs, FromHeadscaleArgs},
};
use headscale::plan::{AccessReport, HeadscalePolicy, ImportPlan, first_lines};
use node::config::from_headscale::{CREDENTIALS, DATA, DatabaseFacts, FOLDER, MigrationPlan, PolicySource, SOCKET};
use raft::World;
use serde::Serialize;
use state_machine::{codes, counted};
use tokio::{
    process::{Child, Command},
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep},
};

use super::{import_export, local_member::LocalMember};

/// Our service, and the user it runs as.
const SERVICE: &str = "hsraft";
const HEADSCALE_SERVICE: &str = "headscale";
/// The member reads its configuration and changes nothing in it.
const READERS: &str = "root:hsraft";

/// The plan for programs.
#[derive(Serialize)]
struct MigrationPlanOutput<'a> {
    users: usize,
    nodes: usize,
    changes: &'a [String],
    left_out: &'a [String],
    unknown: &'a [String],
    repairs: &'a [String],
    access: &'a AccessReport,
    config: &'a str,
}

/// The environment of Headscale's service; empty when it does not run here.
pub async fn environment() -> BTreeMap<String, String> {
    let Some(pid) = property(HEADSCALE_SERVICE, "MainPID").await.filter(|pid| pid != "0") else {
        return BTreeMap::new();
    };
    let text = files::read(&Path::new("/proc").join(pid).join("environ")).ok().flatten().unwrap_or_default();
    let pairs = text.split('\0').filter_map(|pair| pair.split_once('='));
    let pairs = pairs.filter(|(name, _)| name.starts_with("HEADSCALE_") || *name == CREDENTIALS);
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

/// What the database tells about its configuration. If it cannot be read, the migration says so later.
pub async fn database_facts(source: &yaml_serde::Value, folder: &Path) -> Option<DatabaseFacts> {
    let database = import_export::database(None, source, folder).await.ok()?;
    Some(DatabaseFacts { is_0_30: database.release >= headscale::release::Release::V30, policy: database.policy })
}

/// `config from-headscale`; the result is the exit code.
pub async fn run(args: &FromHeadscaleArgs, plan: &MigrationPlan, global: &GlobalOptions, world: &World) -> i32 {
    let output = Output::new(global.output, cli::context::shape());
    match migrate(args, plan, global, &output, world).await {
        Ok(()) => exit::OK,
        Err(problem) => {
            output.problem(&problem);
            problem.exit
        }
    }
}

async fn migrate(
    args: &FromHeadscaleArgs,
    plan: &MigrationPlan,
    global: &GlobalOptions,
    output: &Output,
    world: &World,
) -> Result<(), Problem> {
    let found = ServiceState::look(world).await?;
    let import = read_database(plan, args.access).await?;
    let rows = &import.converted;
    let summary = MigrationPlanOutput {
        users: rows.rows.users.len(),
        nodes: rows.rows.nodes.len(),
        changes: &plan.changes,
        left_out: &plan.left_out,
        unknown: &rows.unknown,
        repairs: &rows.repairs,
        access: &import.access,
        config: &plan.config,
    };
    if args.dry_run {
        output.show_native(&summary, || page(plan, &found, &import) + "\nNothing was changed.\n")?;
        if check_access(&import, args.access).is_err() {
            output.notice(import_export::WOULD_STOP);
        }
        return Ok(());
    }
    output.notice(&page(plan, &found, &import));
    check_access(&import, args.access)?;
    let go_on = match global.force {
        true => Some(true),
        false => output.answer("Continue?"),
    };
    match go_on {
        Some(true) => {}
        Some(false) => return output.done("Nothing was changed"),
        None => {
            let text = "nothing was changed: the migration was not confirmed; pass --force to skip the confirmation";
            return Err(Problem::of(&codes::FLAG_MISSING, text));
        }
    }
    let mut done = Vec::new();
    let migrated = tokio::select! { biased;
        migrated = carry_out(plan, args.access, &found, output, world, &mut done) => migrated,
        () = stop_signal() => Err(failed("interrupted")),
    };
    match migrated {
        Ok(migrated) => output.show_native(&migrated, || next_steps(plan, &migrated)),
        Err(problem) => {
            output.notice("the migration failed; undoing all changes");
            for step in done.into_iter().rev() {
                step.take_back(output, world).await;
            }
            let served = if found.is_running { "Headscale is serving as before" } else { "everything was restored" };
            Err(failed(&format!("{problem}; {served}; fix the problem, then run the same command again")))
        }
    }
}

/// By a person, by the end of their connection, or by the machine.
async fn stop_signal() {
    let kinds = [SignalKind::interrupt(), SignalKind::hangup(), SignalKind::terminate()];
    let signals = kinds.map(|kind| {
        Box::pin(async move {
            match signal(kind) {
                Ok(mut signal) => drop(signal.recv().await),
                Err(_) => std::future::pending().await,
            }
        })
    });
    futures::future::select_all(signals).await;
}

fn failed(why: &str) -> Problem {
    Problem::of(&codes::MOVE_FAILED, why)
}

/// Everything Headscale holds at this moment.
async fn read_database(plan: &MigrationPlan, access: AccessArgs) -> Result<ImportPlan, Problem> {
    let database = import_export::database(None, &plan.source, &plan.folder).await?;
    let policy = match &plan.policy {
        PolicySource::File(text) => HeadscalePolicy::File(text.clone()),
        PolicySource::Database => HeadscalePolicy::Database,
    };
    let mut options = import_export::options(policy, &plan.source, access);
    options.has_moved_derp_map = plan.has_moved_derp_map;
    let mut import = headscale::plan::plan(database, &options)?;
    import.converted.unknown.extend(plan.unknown.iter().cloned());
    if !access.skip_unknown {
        headscale::plan::check_understood(&import.converted.unknown)?;
    }
    Ok(import)
}

/// `--force` is not enough: it answers a question that was written before anybody had seen the report.
fn check_access(import: &ImportPlan, access: AccessArgs) -> Result<(), Problem> {
    if access.accept_wider_access { Ok(()) } else { import.access.check_not_wider() }
}

/// What there is on this machine.
struct ServiceState {
    /// Headscale is a service here.
    has_service: bool,
    is_running: bool,
    is_enabled: bool,
}

impl ServiceState {
    /// Checks everything that could fail later, while Headscale still serves.
    async fn look(world: &World) -> Result<ServiceState, Problem> {
        if !rustix::process::geteuid().is_root() {
            return Err(Problem::of(
                &codes::FILE_UNREADABLE,
                "this command needs access to keys and services; run it as root",
            ));
        }
        let contents = raft::data_dir::contents(&*world.disk, Path::new(DATA)).map_err(crate::data::problem)?;
        if !contents.has_no_member() {
            let text = format!(
                "{DATA} already contains a member: {contents}; if it is no longer needed, run systemctl stop hsraft \
                 and hsraft member data set-aside, then run this command again"
            );
            return Err(Problem::of(&codes::START_FOREIGN, text));
        }
        if property(SERVICE, "LoadState").await.as_deref() != Some("loaded") || !is_done("id", &["-u", SERVICE]).await {
            let text = "the hsraft service or user does not exist on this host; install the hsraft package first";
            return Err(Problem::of(&codes::MOVE_UNPREPARED, text));
        }
        let has_service = property(HEADSCALE_SERVICE, "LoadState").await.as_deref() == Some("loaded");
        Ok(ServiceState {
            has_service,
            is_running: has_service && is_done("systemctl", &["is-active", "--quiet", HEADSCALE_SERVICE]).await,
            is_enabled: has_service && is_done("systemctl", &["is-enabled", "--quiet", HEADSCALE_SERVICE]).await,
        })
    }
}

/// The summary before the confirmation.
fn page(plan: &MigrationPlan, found: &ServiceState, import: &ImportPlan) -> String {
    let repaired = &import.converted;
    let contents = import_export::contents(repaired);
    let mut page = format!("Headscale on this host will be migrated to a single-member cluster with {contents}.\n");
    let mut part = |title: &str, lines: &[String]| {
        if !lines.is_empty() {
            page += &format!("\n{title}\n");
            lines.iter().for_each(|line| page += &format!("  {line}\n"));
        }
    };
    let mut steps = vec![format!("{FOLDER}/config.yaml is written")];
    steps.extend(plan.files.iter().map(|file| format!("{} is written", file.to.display())));
    steps.push(format!(
        "the cluster uses the Noise key from {}, so no client has to log in again",
        plan.noise_key.display()
    ));
    steps.push(match found.has_service {
        true => "the headscale service is stopped and disabled; its files are not modified".to_owned(),
        false => "Headscale does not run as a service on this host: make sure that it is stopped".to_owned(),
    });
    steps.push("the hsraft service is started and enabled".to_owned());
    part("Steps:", &steps);
    part("Changed settings:", &plan.changes);
    part("Settings that have no effect in hsraft:", &plan.left_out);
    part("Unknown, and left out:", &repaired.unknown);
    part("Corrected in the database:", &first_lines("", &repaired.repairs));
    part("Access:", &import.access.lines());
    page + "\nThe server will be down for a few seconds. Clients stay connected to each other and reconnect \
            automatically.\n"
}

/// The result of the migration.
#[derive(Serialize)]
struct MigrationResult {
    server_url: String,
    users: u64,
    nodes: u64,
    /// For how long clients had no server; absent: they had none before.
    away_ms: Option<u64>,
    repairs: Vec<String>,
    unknown: Vec<String>,
    access: AccessReport,
}

fn next_steps(plan: &MigrationPlan, migrated: &MigrationResult) -> String {
    let mended: String = (migrated.unknown.iter().map(|part| format!("left out: {part}")))
        .chain(first_lines("corrected: ", &migrated.repairs))
        .chain(migrated.access.lines())
        .map(|line| line + "\n")
        .collect();
    let copied: String =
        plan.files.iter().map(|file| format!("  copy {} to the other hosts\n", file.to.display())).collect();
    let away = migrated
        .away_ms
        .map_or_else(String::new, |away_ms| format!("; the server was down for {:.1} s", away_ms as f64 / 1000.0));
    format!(
        "{mended}{} and {} are served by hsraft at {}{away}\nnext:\n{copied}  hsraft key recovery create   # creates \
         the key that decrypts backups\n  hsraft member token create          # prints the join command for the next host\n",
        counted(migrated.users, "user"),
        counted(migrated.nodes, "node"),
        migrated.server_url,
    )
}

/// A finished step that can be undone.
enum UndoStep {
    Wrote(PathBuf),
    /// A file that was there before, and what it held.
    Replaced(PathBuf, String),
    /// Files to remove when the migration fails.
    Founded,
    StoppedHeadscale,
    DisabledHeadscale,
    StartedOurs,
}

impl UndoStep {
    async fn take_back(self, output: &Output, world: &World) {
        let result = match &self {
            UndoStep::Wrote(path) => files::remove(path).map_err(|error| error.to_string()),
            UndoStep::Replaced(path, text) => {
                files::write(path, text).map_err(|error| error.to_string()).and(own(path, READERS, "0640").await)
            }
            UndoStep::Founded => forget_founding(world).await.map_err(|error| error.to_string()),
            UndoStep::StoppedHeadscale => systemctl(&["start", HEADSCALE_SERVICE]).await,
            UndoStep::DisabledHeadscale => systemctl(&["enable", "--quiet", HEADSCALE_SERVICE]).await,
            // It may stay enabled: without data it does not start.
            UndoStep::StartedOurs => systemctl(&["stop", SERVICE]).await,
        };
        if let Err(error) = result {
            output.notice(&format!("could not undo a step: {error}"));
        }
    }
}

/// Deletes the new member as soon as its process has ended.
async fn forget_founding(world: &World) -> io::Result<()> {
    let until = Instant::now() + ENDED_WITHIN;
    let folder = Path::new(DATA);
    while files::exists(folder) {
        match raft::data_dir::discard_new_member(&*world.disk, folder) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < until => sleep(LOOKS).await,
            result => return result,
        }
    }
    Ok(())
}

/// A folder for temporary files, one of which names keys.
struct Scratch(PathBuf);

impl Drop for Scratch {
    fn drop(&mut self) {
        // The system removes it at the next boot at the latest.
        let _ = files::remove_all(&self.0);
    }
}

async fn carry_out(
    plan: &MigrationPlan,
    access: AccessArgs,
    found: &ServiceState,
    output: &Output,
    world: &World,
    done: &mut Vec<UndoStep>,
) -> Result<MigrationResult, Problem> {
    let scratch = Scratch(std::env::temp_dir().join(format!("hsraft-move-{}", std::process::id())));
    files::create_dir_all(&scratch.0).map_err(|error| failed(&format!("{}: {error}", scratch.0.display())))?;
    for file in &plan.files {
        put(&file.to, &file.text, done).await?;
    }
    output.notice("testing the migration while Headscale is still running");
    done.push(UndoStep::Founded);
    crate::setup::check_machine(&node::options::Options::new(SERVICE, Path::new(DATA)), world).await?;
    let config = plan.config.clone();
    fill(plan, access, &scratch.0, output).await?;
    forget_founding(world).await.map_err(|error| failed(&format!("{DATA}: {error}")))?;

    let away = Instant::now();
    if found.is_running {
        output.notice("stopping Headscale");
        done.push(UndoStep::StoppedHeadscale);
        systemctl(&["stop", HEADSCALE_SERVICE]).await.map_err(|why| failed(&why))?;
    }
    output.notice("creating the cluster");
    let import = fill(plan, access, &scratch.0, output).await?;
    own(Path::new(DATA), "hsraft:hsraft", "").await.map_err(|why| failed(&why))?;
    put(&Path::new(FOLDER).join("config.yaml"), &config, done).await?;

    output.notice("starting hsraft");
    done.push(UndoStep::StartedOurs);
    systemctl(&["enable", "--quiet", SERVICE]).await.map_err(|why| failed(&why))?;
    if systemctl(&["restart", SERVICE]).await.is_err() {
        return Err(failed(&last_log_line().await));
    }
    let status = serving().await?;
    let away_ms = found.is_running.then(|| u64::try_from(away.elapsed().as_millis()).unwrap_or(u64::MAX));
    // Last: should the machine go down meanwhile, Headscale is what starts.
    if found.is_enabled {
        done.push(UndoStep::DisabledHeadscale);
        systemctl(&["disable", "--quiet", HEADSCALE_SERVICE]).await.map_err(|why| failed(&why))?;
    }
    let ClusterStatus { server_url, users, nodes, .. } = status;
    Ok(MigrationResult {
        server_url,
        users,
        nodes,
        away_ms,
        repairs: import.converted.repairs,
        unknown: import.converted.unknown,
        access: import.access,
    })
}

/// Founds a cluster, and gives it all that Headscale holds at this moment.
async fn fill(
    plan: &MigrationPlan,
    access: AccessArgs,
    scratch: &Path,
    output: &Output,
) -> Result<ImportPlan, Problem> {
    let mut private = TemporaryMember::found(&plan.private_config, scratch).await?;
    if let Some((chain, key)) = &plan.certificate {
        let given = LocalMember::at(&private.socket).give_certificate(chain, key).await;
        given.map_err(|why| {
            failed(&format!("the certificate in tls_cert_path and tls_key_path cannot be used: {why}"))
        })?;
    }
    let mut import = read_database(plan, access).await?;
    check_access(&import, access)?;
    let ctx =
        CommandContext { client: private.client.clone(), output: output.clone(), force: false, now: files::now() };
    import_export::import_rows(&ctx, &mut import, Some(&plan.noise_key)).await?;
    let status: ClusterStatus = ctx.client.get("/api/v1/cluster/status").await?;
    let nodes = import.converted.rows.nodes.len();
    if status.nodes != nodes as u64 {
        return Err(failed(&format!("only {} of {nodes} nodes were imported", status.nodes)));
    }
    private.end().await?;
    Ok(import)
}

/// Writes a file for the member to read, and remembers what was there.
async fn put(path: &Path, text: &str, done: &mut Vec<UndoStep>) -> Result<(), Problem> {
    let wrong = |error: &dyn std::fmt::Display| {
        Problem::of(&codes::FILE_UNWRITABLE, format!("cannot write {}: {error}", path.display()))
    };
    if let Some(folder) = path.parent().filter(|folder| !files::exists(folder)) {
        files::create_dir_all(folder).map_err(|error| wrong(&error))?;
        own(folder, READERS, "0750").await.map_err(|error| wrong(&error))?;
    }
    match files::read(path).map_err(|error| wrong(&error))? {
        Some(before) => done.push(UndoStep::Replaced(path.to_owned(), before)),
        None => done.push(UndoStep::Wrote(path.to_owned())),
    }
    files::write(path, text).map_err(|error| wrong(&error))?;
    own(path, READERS, "0640").await.map_err(|error| wrong(&error))
}

/// A member that only this command reaches.
struct TemporaryMember {
    process: Child,
    socket: PathBuf,
    client: Client,
    log: PathBuf,
}

/// A cluster of one is founded within this, also on a slow disk.
const FOUNDED_WITHIN: Duration = Duration::from_secs(60);
/// A member ends within this.
const ENDED_WITHIN: Duration = Duration::from_secs(20);
const LOOKS: Duration = Duration::from_millis(100);

impl TemporaryMember {
    async fn found(config: &str, scratch: &Path) -> Result<TemporaryMember, Problem> {
        let (file, log) = (scratch.join("config.yaml"), scratch.join("log"));
        let wrong = |error: io::Error| failed(&format!("cannot create the cluster: {error}"));
        files::write(&file, config).map_err(wrong)?;
        let written = files::append(&log).map_err(wrong)?;
        let program = std::env::current_exe().map_err(wrong)?;
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            // What this shell sets is for its own commands, and what systemd says is for a service.
            let others = ["HSRAFT_", "HEADSCALE_", "NOTIFY_SOCKET", "INVOCATION_ID", "JOURNAL_STREAM"];
            if name.to_str().is_some_and(|name| others.iter().any(|other| name.starts_with(other))) {
                command.env_remove(name);
            }
        }
        command.arg("serve").arg("--config").arg(&file).kill_on_drop(true).stdin(Stdio::null());
        command.stdout(written.try_clone().map_err(wrong)?).stderr(written);
        let process = command.spawn().map_err(wrong)?;
        let socket = Path::new(DATA).join("hsraft.sock");
        let client = Client::new(Target::Socket(socket.clone()), Duration::from_secs(30));
        let mut private = TemporaryMember { process, socket, client, log };
        let until = Instant::now() + FOUNDED_WITHIN;
        loop {
            let status = private.client.get::<ClusterStatus>("/api/v1/cluster/status").await;
            if status.is_ok_and(|status| status.verdict != ClusterVerdict::NoQuorum) {
                return Ok(private);
            }
            if private.process.try_wait().map_err(wrong)?.is_some() || Instant::now() > until {
                let message = files::tail(&private.log, 1);
                return Err(failed(&format!(
                    "the cluster could not be created: {}",
                    message.trim_start_matches("hsraft: ")
                )));
            }
            sleep(LOOKS).await;
        }
    }

    /// In order: everything it knows is on the disk then.
    async fn end(&mut self) -> Result<(), Problem> {
        if let Some(pid) = self.process.id().and_then(|pid| rustix::process::Pid::from_raw(pid as i32)) {
            rustix::process::kill_process(pid, rustix::process::Signal::TERM)
                .map_err(|error| failed(&error.to_string()))?;
        }
        match tokio::time::timeout(ENDED_WITHIN, self.process.wait()).await {
            Ok(Ok(status)) if status.success() => Ok(()),
            Ok(Ok(_)) => Err(failed(&files::tail(&self.log, 1))),
            Ok(Err(error)) => Err(failed(&error.to_string())),
            Err(_) => Err(failed("the temporary member did not stop")),
        }
    }
}

/// The member as clients meet it.
async fn serving() -> Result<ClusterStatus, Problem> {
    let client = Client::new(Target::Socket(SOCKET.into()), Duration::from_secs(5));
    let until = Instant::now() + FOUNDED_WITHIN;
    loop {
        match client.get::<ClusterStatus>("/api/v1/cluster/status").await {
            Ok(status) if status.verdict != ClusterVerdict::NoQuorum => return Ok(status),
            _ if Instant::now() > until => return Err(failed(&last_log_line().await)),
            _ => sleep(LOOKS).await,
        }
    }
}

/// The last log line of a service that does not start.
async fn last_log_line() -> String {
    let words = ["_SYSTEMD_UNIT=hsraft.service", "--lines=1", "--output=cat", "--no-pager", "--quiet"];
    let asked = Command::new("journalctl").args(words).output().await;
    let message = asked.map(|asked| String::from_utf8_lossy(&asked.stdout).trim().to_owned()).unwrap_or_default();
    let message = if message.is_empty() { "see: journalctl -u hsraft".into() } else { message };
    format!("the hsraft service did not start: {}", message.trim_start_matches("hsraft: "))
}

async fn property(service: &str, name: &str) -> Option<String> {
    let words = ["show", service, "--value", "--property", name];
    let asked = Command::new("systemctl").args(words).stderr(Stdio::null()).output().await.ok()?;
    asked.status.success().then(|| String::from_utf8_lossy(&asked.stdout).trim().to_owned())
}

async fn is_done(program: &str, words: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(words).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().await.is_ok_and(|status| status.success())
}

async fn systemctl(words: &[&str]) -> Result<(), String> {
    run_program("systemctl", words).await
}

/// Owner and group with everything below, and the mode of the file itself; an empty mode stays.
async fn own(path: &Path, owner: &str, mode: &str) -> Result<(), String> {
    let path = path.display().to_string();
    run_program("chown", &["-R", owner, &path]).await?;
    if mode.is_empty() { Ok(()) } else { run_program("chmod", &[mode, &path]).await }
}

async fn run_program(program: &str, words: &[&str]) -> Result<(), String> {
    let message = format!("{program} {}", words.join(" "));
    match Command::new(program).args(words).stdin(Stdio::null()).output().await {
        Ok(done) if done.status.success() => Ok(()),
        Ok(done) => Err(format!("{message}: {}", String::from_utf8_lossy(&done.stderr).trim())),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(format!("{message}: {program} is not installed")),
        Err(error) => Err(format!("{message}: {error}")),
    }
}
