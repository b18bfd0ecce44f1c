//! Runs a member in this process: runtimes, signals, reloading and exit codes.

use std::io::IsTerminal;

use api::{
    problem::{Problem, exit},
    settings::{ReloadRequest, SettingsReport},
};
use cli::{Cli, JoinArgs};
use node::{
    Server,
    config::{self, LogOptions, ReadValues, verdict},
    journal,
    observe::{self, LogFilter},
    options::{AddressSource, BackupStore, ConsoleFiles, JoinTokenSecret, MemberStart, Options, PendingReload},
    service_manager::ServiceManager,
};
use raft::SharedConfig;
use state_machine::codes;
use tokio::{
    runtime::{Builder, Runtime},
    signal::unix::{Signal, SignalKind, signal},
    sync::{mpsc, watch},
};

use crate::{
    RAFT_THREADS, config_problem, environment, error_text, fail_with, heap,
    join_progress::{JoinProgress, print_transfer_progress},
    open_files, print_problem, read, read_for_start, setup,
};

/// Not there yet; safe to run again.
const EXIT_CATCHING_UP: i32 = 20;

/// `serve`, or `join` without a service; returns the exit code. `address` replaces the file's address for other members.
pub fn run_member(cli: Cli, join: Option<JoinArgs>, address: Option<(String, AddressSource)>) -> i32 {
    let config = match read_for_start(&cli.global) {
        Ok(config) => config,
        Err(error) => return config_problem(&error),
    };
    let of_variable = rust_log().map(|text| config::log_filter(&text));
    let filter = of_variable.clone().and_then(Result::ok).unwrap_or_else(|| config.log.filter());
    let log = LogState { filter: observe::start_logging(&filter, config.log.format), options: config.log.clone() };
    if let Some(Err(why)) = of_variable {
        tracing::warn!("environment variable RUST_LOG: {why}; log.level is used");
    }
    node::proxy::use_environment(&environment());
    config.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));

    node::failpoints::watch(&config.options.data_dir);
    let threads = match Runtimes::new() {
        Ok(threads) => threads,
        Err(error) => return fail_with(&codes::START_FATAL, error),
    };
    // `join` has made its own checks, with the folder and the name of its command line.
    if join.is_none() {
        match threads.main.block_on(verdict::judge(&config, &world::real::world())) {
            Ok(warnings) => warnings.iter().for_each(|warning| tracing::warn!("{warning}")),
            Err(problem) => return print_problem(problem),
        }
    }
    let backup_bucket = match config.backup.as_ref().map(bucket::open).transpose() {
        Ok(place) => place.map(BackupStore),
        Err(error) => return fail_with(&codes::BACKUP_PLACE, error),
    };
    let given = match address {
        Some((peer_advertise, address_source)) => Options { peer_advertise, address_source, ..config.options },
        None => config.options,
    };
    if join.is_none() && !raft::has_identity(&*world::real::world().disk, &given.data_dir) {
        tracing::warn!(
            "there is no member in {} yet, so a new cluster is being created; to join an existing cluster instead, \
             stop this process and run hsraft join",
            given.data_dir.display()
        );
    }
    let begun = match &join {
        None => given,
        Some(join) => as_joiner(given, join),
    };
    let (reloads, requests) = mpsc::channel(1);
    let options = Options {
        backup_bucket,
        reloads: Some(reloads),
        raft_runtime: Some(threads.raft.handle().clone()),
        relay_runtime: Some(threads.relay.handle().clone()),
        ..begun
    };
    let reloader = Reloader { cli: &cli, values: config.values, log, requests };
    let (metrics_address, data_dir) = (options.metrics_listen, options.data_dir.clone());
    let code = threads.main.block_on(run(options, config.shared, join.as_ref(), reloader));
    threads.end();
    if let (exit::INTEGRITY, Some(address)) = (code, metrics_address) {
        report_quarantine(address, &data_dir);
    }
    code
}

/// On a runtime of its own: the member's have ended, so nothing else is served. A signal ends the wait.
fn report_quarantine(address: std::net::SocketAddr, data_dir: &std::path::Path) {
    let Ok(runtime) = Builder::new_current_thread().enable_all().build() else { return };
    runtime.block_on(async {
        let Ok(mut signals) = Signals::install() else { return };
        let world = world::real::world();
        tokio::select! { biased;
            _ = signals.terminate.recv() => {}
            _ = signals.interrupt.recv() => {}
            () = node::quarantine_notice::serve(address, data_dir, &world) => {}
        }
    });
}

/// What a member of the file becomes when it shall join.
fn as_joiner(options: Options, join: &JoinArgs) -> Options {
    Options {
        start: MemberStart::Join {
            addresses: join.addresses.clone(),
            token: JoinTokenSecret(join.token.clone()),
            replaces: join.replace.clone(),
        },
        name: join.name.clone().unwrap_or(options.name),
        data_dir: join.data_dir.clone().unwrap_or(options.data_dir),
        join_within: join.retry_for,
        arrival: Some(watch::Sender::new(None)),
        ..options
    }
}

async fn run(options: Options, shared: String, join: Option<&JoinArgs>, mut reloader: Reloader<'_>) -> i32 {
    let begun = tokio::time::Instant::now();
    let world = world::real::world();
    if let Err(error) = node::preflight::check(&options, &world).await {
        let (code, hsr) = (error.exit_code(), error.code());
        return print_problem(Problem::of(hsr, error_text(error)).exiting(code));
    }
    // The server opens all ports but the relay's last. By then a cluster would be created, or a join token used.
    if !raft::has_identity(&*world.disk, &options.data_dir)
        && let Err(problem) = setup::ports::check(&Options { relay: None, ..options.clone() }, &world).await
    {
        return print_problem(problem);
    }
    let options = node::machine::with_certificate_name(options, &world).await;
    let service = ServiceManager::new(std::env::var_os("NOTIFY_SOCKET"), &world.net);
    let watchdog = service.clone().feed_watchdog(tokio::runtime::Handle::current(), world.disk.clone());
    let _watchdog = options.raft_runtime.as_ref().map(|runtime| AbortOnDrop(runtime.spawn(watchdog)));
    let options =
        Options { service_manager: service.clone(), console: ConsoleFiles::new(console_files::FILES), ..options };
    // Before the service manager is notified: a signal at that moment must still cause a clean shutdown.
    let Ok(mut signals) = Signals::install() else {
        return fail_with(&codes::START_FATAL, "cannot install signal handlers");
    };
    let server = match start(options, world, &mut signals).await {
        Ok(server) => server,
        Err(code) => return code,
    };
    server.cluster().set_shared_config(SharedConfig { configuration: shared });
    tokio::spawn(first_recovery_key(server.cluster().clone()));
    if join.is_some() {
        reloader.forget_arguments();
    }
    let serving = AbortOnDrop(tokio::spawn(service.clone().serves(server.cluster().clone())));
    let cluster = server.cluster().clone();
    let arrival = async move {
        let Some(join) = join else { return std::future::pending().await };
        let progress = JoinProgress { cluster, begun, goal: join.wait }.print();
        if join.wait.is_some() {
            return tokio::time::timeout(join.wait_for, progress).await.is_ok();
        }
        progress.await;
        std::future::pending().await
    };
    let in_time = match until_end(&server, &service, &mut signals, &mut reloader, arrival).await {
        Ok(in_time) => in_time,
        Err(why) => {
            let error = raft::StartError::from(why.clone());
            tracing::error!(%why, code = %error.code(), "this member has failed; the process is exiting");
            // 70: start again. Starting again would not help a member that was removed (14) or quarantined (40).
            return error.exit_code();
        }
    };
    drop(serving);
    service.stops();
    tokio::select! { biased;
        () = server.drain() => {}
        // The second signal stops at once.
        _ = signals.terminate.recv() => return exit::FAILED,
        _ = signals.interrupt.recv() => return exit::FAILED,
    }
    if in_time {
        return exit::OK;
    }
    let code = &codes::START_CATCHING_UP;
    journal::write_line(tracing::Level::ERROR, &format!("hsraft: {}; {}: {} [{code}]", code.what, code.why, code.next));
    EXIT_CATCHING_UP
}

/// The signals that a member handles.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl Signals {
    fn install() -> std::io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }
}

/// Starts the member, unless a signal comes first; an error is the exit code.
async fn start(mut options: Options, world: world::World, signals: &mut Signals) -> Result<Server, i32> {
    options.limits.sockets_max = open_files::raise_limit_for_clients();
    // Ends with the process.
    tokio::spawn(heap::trim_after_bursts(world.disk.clone()));
    let _starting = AbortOnDrop(tokio::spawn(options.service_manager.clone().extend_start(world.disk.clone())));
    let _progress = options.arrival.clone().map(|arrival| AbortOnDrop(tokio::spawn(print_transfer_progress(arrival))));
    let started = tokio::select! { biased;
        started = Server::start(options, world) => started,
        _ = signals.terminate.recv() => return Err(exit_by_signal(SignalKind::terminate())),
        _ = signals.interrupt.recv() => return Err(exit_by_signal(SignalKind::interrupt())),
    };
    started.map_err(|error| {
        let (code, hsr) = (error.exit_code(), error.code());
        print_problem(Problem::of(hsr, error_text(error)).exiting(code))
    })
}

/// Until a signal ends the member, or `arrival`, which says whether it came in time. An error ends the process.
async fn until_end(
    server: &Server,
    service: &ServiceManager,
    signals: &mut Signals,
    reloader: &mut Reloader<'_>,
    arrival: impl Future<Output = bool>,
) -> Result<bool, raft::Fatal> {
    tokio::pin!(arrival);
    loop {
        tokio::select! { biased;
            in_time = &mut arrival => return Ok(in_time),
            why = server.fatal() => return Err(why),
            _ = signals.terminate.recv() => return Ok(true),
            _ = signals.interrupt.recv() => return Ok(true),
            _ = signals.hang_up.recv() => {
                service.reloads();
                drop(reloader.reload(server, &ReloadRequest::default()).await);
                service.ready();
            }
            Some((request, result)) = reloader.requests.recv() => drop(result.send(reloader.reload(server, &request).await)),
        }
    }
}

/// Reads the configuration again, and compares it with that of the start.
struct Reloader<'a> {
    cli: &'a Cli,
    values: ReadValues,
    log: LogState,
    requests: mpsc::Receiver<PendingReload>,
}

impl Reloader<'_> {
    /// What was said at the command line of `join` is no change of the file.
    fn forget_arguments(&mut self) {
        if let Ok(config) = read(self.cli) {
            self.values = config.values;
        }
    }

    async fn reload(&mut self, server: &Server, request: &ReloadRequest) -> Result<SettingsReport, String> {
        let config = match read(self.cli).map_err(|error| format!("{error:#}")) {
            Ok(config) => config,
            Err(error) if request.dry_run => return Err(error),
            Err(error) => {
                tracing::error!(error, "reload failed; nothing changed");
                server.report_invalid_files(error.lines().map(str::to_owned).collect()).await;
                return Err(error);
            }
        };
        let mut report = server.reload(&config.options, request).await?;
        report.warnings.extend(config.warnings.iter().map(ToString::to_string));
        report.needs_restart.extend(self.values.needs_restart(&config).into_iter().map(str::to_owned));
        if !request.dry_run {
            self.log.reload(&config.log, &mut report);
            server.cluster().set_shared_config(SharedConfig { configuration: config.shared });
            node::reload::log(&report);
        }
        Ok(report)
    }
}

/// Nobody is served yet, so there is nothing to shut down: the process ends by the signal as if it were not handled,
/// and the sender sees that.
fn exit_by_signal(signal: SignalKind) -> i32 {
    let signal = signal.as_raw_value();
    let _ = signal_hook::low_level::emulate_default_handler(signal);
    128 + signal
}

/// The founder makes the key that opens backups while somebody watches who can write it down; it is shown this once,
/// and `hsraft status` asks until it is confirmed. What is not a terminal may be a log, and no place for it.
async fn first_recovery_key(cluster: raft::Cluster) {
    if cluster.me().0 != 1 || cluster.latest().recovery_fingerprint().is_some() {
        return;
    }
    if !std::io::stdout().is_terminal() {
        tracing::warn!(
            "there is no recovery key yet, so backups can be decrypted only with a member's sealing.key file; create \
             one: hsraft key recovery create"
        );
        return;
    }
    match cluster.create_recovery_key("founder").await {
        Ok(key) => println!(
            "recovery key, shown only once: {}\nStore it somewhere other than the members, then run: hsraft \
             key recovery confirm hsrk1-…",
            *key
        ),
        Err(error) => tracing::warn!(%error, "no recovery key was created; create one: hsraft key recovery create"),
    }
}

/// A task that is aborted when this is dropped.
struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn rust_log() -> Option<String> {
    std::env::var("RUST_LOG").ok().filter(|text| !text.is_empty())
}

/// The log filter in use.
struct LogState {
    filter: LogFilter,
    options: LogOptions,
}

impl LogState {
    fn reload(&mut self, new: &LogOptions, report: &mut SettingsReport) {
        if new.level == self.options.level {
            return;
        }
        if rust_log().is_some_and(|text| config::log_filter(&text).is_ok()) {
            report.not_applied.push("log.level (RUST_LOG is set and takes precedence)".to_owned());
            return;
        }
        match self.filter.set(&new.filter()) {
            Ok(()) => report.reloaded.push(format!("log.level: {}", new.level)),
            Err(error) => return report.not_applied.push(format!("log.level ({error})")),
        }
        self.options.level.clone_from(&new.level);
    }
}

/// Three runtimes: clients, Raft, relay.
struct Runtimes {
    main: Runtime,
    raft: Runtime,
    relay: Runtime,
}

impl Runtimes {
    fn new() -> std::io::Result<Runtimes> {
        let cores = std::thread::available_parallelism().map_or(2, usize::from);
        let build = |name: &str, threads: usize| {
            Builder::new_multi_thread().worker_threads(threads).thread_name(name).enable_all().build()
        };
        Ok(Runtimes {
            main: build("clients", cores)?,
            raft: build("raft", RAFT_THREADS)?,
            relay: build("relay", cores.div_ceil(2))?,
        })
    }

    /// Remaining tasks have had their time.
    fn end(self) {
        self.main.shutdown_background();
        self.relay.shutdown_background();
        self.raft.shutdown_background();
    }
}
