//! Starts a member: opens its folder, founds, joins or continues, and spawns its tasks.

pub mod open;

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt,
    future::{BoxFuture, join_all},
};
use open::{OpenedMember, open_member_dir};
use openraft::errors::RaftError;
use state_machine::{Member, MemberId, MemberState, SERVING_LEVEL, State, mutants};
use tokio::{
    sync::{mpsc, watch},
    time::{sleep, timeout},
};
use world::{Listener, World};
use zeroize::Zeroizing;

use crate::{
    backup,
    encoding::{PeerMethod, types::Types},
    engine::{
        apply::{self, Raft, StateMachine},
        failed_entry::{ApplyGuard, Hold},
        handle::RaftHandle,
        leadership::watch_engine,
        log::Log,
        network::PeerNetwork,
        publish::StateReader,
        replica::Replica,
        timing,
    },
    health::{HealthTracker, exchange, monitor::HealthMonitor, own_status::publish_status, probes, write_check},
    integrity::{
        Integrity,
        damage::{self, watch_disk},
        scrub::schedule,
        skip_entry,
    },
    interface::{
        error::StartError,
        fatal::{Fatal, FatalSignal},
        metrics::Metrics,
        options::{Options, Timing},
        status::{Leadership, RaftStatus},
    },
    keys::{self, Keys, completion},
    member::{
        cluster::Cluster,
        core::{MemberCore, ShutdownGuard},
        peer_service::PeerService,
        raise,
    },
    membership::{
        MembershipManager, announce::announce, discovery, founding, handover, removal::watch_removal, slow_disk, voters,
    },
    pki::{
        MemberTls,
        renewal::{RenewalRequest, renew_if_due},
        validity::EarliestTime,
    },
    requests::Requests,
    runtime::{clock::EngineClock, cluster_clock::ClusterClock, drills::DrillController, task_group::TaskGroup},
    sealing::keyring::{KeyLocation, Keyring},
    storage::{
        DatabaseClosed, Store,
        disk_space::DiskSpace,
        identity::{self, Identity, MemberDir, MemberDirInfo},
        quarantine::QuarantineReport,
        snapshot::Snapshots,
        space_monitor,
    },
    transport::{
        self, Dialer,
        address_book::AddressBook,
        deadline::Deadline,
        hello::{Greeter, RememberedProgress},
        link::{Lane, Links},
    },
};

/// Starts this member.
async fn start(options: Options, world: World, clock: ClusterClock) -> Result<Cluster, StartError> {
    let world = World { clock: Arc::new(clock.clone()), ..world };
    let metrics = Metrics::default();
    let tasks = TaskGroup::here();
    let mut opened = None;
    let result = start_with(&options, &world, &clock, &metrics, &tasks, &mut opened).await;
    if let Err(error) = &result {
        tasks.stop();
        // RocksDB aborts a process that exits with an open database, and the exit code would be lost.
        if let Some(closed) = opened {
            let _ = timeout(CLOSE_WITHIN, closed.wait()).await;
        }
        if let StartError::Integrity(_) = error {
            QuarantineReport::new(&options, &world).report(&error.to_string());
        }
    }
    result
}

/// Founds or joins a cluster on disk only and returns; the next start of the service continues from there. Returns the
/// folder's member.
pub fn prepare<'a>(options: &'a Options, world: &'a World) -> BoxFuture<'a, Result<MemberDirInfo, StartError>> {
    // Boxed, so that it is compiled here and not with the binary.
    prepare_folder(options, world).boxed()
}

async fn prepare_folder(options: &Options, world: &World) -> Result<MemberDirInfo, StartError> {
    let (_listener, own_row) = listen(options, world).await?;
    let (metrics, mut opened) = (Metrics::default(), None);
    let prepared =
        open_member_dir(options, world, &metrics, &own_row, &DrillController::forbidden(), &mut opened).await.map(drop);
    if let Some(closed) = opened {
        let _ = timeout(CLOSE_WITHIN, closed.wait()).await;
    }
    prepared?;
    let owner = identity::member_dir_info(&*world.disk, &options.data_dir)?;
    owner.ok_or_else(|| StartError::NoMember(options.data_dir.display().to_string()))
}

/// Gives a cluster that was prepared, and has never started, its recovery key. None: the folder has no such cluster.
pub fn prepare_recovery_key(options: &Options, world: &World) -> Result<Option<Zeroizing<String>>, StartError> {
    let files = MemberDir { disk: &*world.disk, folder: &options.data_dir };
    let is_unstarted = |identity: &Identity| identity.authority_key.is_some() && identity.incarnation == 0;
    let Some(identity) = files.identity()?.filter(is_unstarted) else { return Ok(None) };
    let (key, sealing) = (backup::RecoveryKey::new(&world.entropy), KeyLocation::of(options));
    let recovery_secret = Some(key.wrap(&sealing.find(&*world.disk, &State::default())?, &world.entropy));
    files.put_identity(&Identity { recovery_secret, ..identity })?;
    Ok(Some(key.text()))
}

/// Binds the peer port before anything else: a port that is in use must not consume a join token.
async fn listen(options: &Options, world: &World) -> Result<(Box<dyn Listener>, Member), StartError> {
    let listener = world
        .net
        .listen(options.peer_listen)
        .await
        .map_err(|source| StartError::Listen { address: options.peer_listen.to_string(), source })?;
    let port = listener.local_addr().map_or(options.peer_listen.port(), |address| address.port());
    let own_row = announced_member(options, port)?;
    Ok((listener, own_row))
}

/// Time for the database to close after a failed start.
const CLOSE_WITHIN: Duration = Duration::from_secs(2);

/// Stores in `opened` a handle that resolves when the database is closed, once it is open.
async fn start_with(
    options: &Options,
    world: &World,
    clock: &ClusterClock,
    metrics: &Metrics,
    tasks: &TaskGroup,
    opened: &mut Option<DatabaseClosed>,
) -> Result<Cluster, StartError> {
    let (listener, mut own_row) = listen(options, world).await?;
    let drills = if options.drills { DrillController::allowed() } else { DrillController::forbidden() };
    let mut member = open_member_dir(options, world, metrics, &own_row, &drills, opened).boxed().await?;
    prepare_identity(options, world, clock, &mut member, &mut own_row)?;
    let engine = start_engine(options, world, clock, metrics, tasks, drills, &member).boxed().await?;
    let (renewals, renewal_requests) = mpsc::channel(8);
    let OpenedMember { store, mut identity, sealing, is_new, .. } = member;
    let (core, feeds) = new_core(options, world, metrics, &identity, sealing, &engine, renewals);
    let weak = Arc::downgrade(&core.health);
    let memory = move |member| weak.upgrade().map(|health| health.remember(member)).unwrap_or_default();
    core.replica.dialer.greeter.memory.get_or_init(|| Box::new(memory));
    let guard = ShutdownGuard {
        raft: core.replica.raft.clone(),
        tasks: core.replica.tasks.clone(),
        stopping: core.replica.stopping.clone(),
    };
    let cluster = Cluster { core: core.clone(), _guard: Arc::new(guard) };
    spawn_tasks(&core, options, listener, feeds, engine.samples, store);
    core.replica.spawn_vital("failed entry", skip_entry::decide_holds(core.integrity.clone(), engine.holds).boxed());

    if identity.authority_key.is_some() {
        founding::finish(&core.membership, options, &own_row, &mut identity).await?;
        MemberDir { disk: &*world.disk, folder: &options.data_dir }.put_identity(&identity)?;
        *core.keys.identity.lock().await = identity;
    }
    core.replica
        .spawn_vital("raise", raise::raise_old_data(core.clone(), own_row.clone(), options.data_dir.clone()).boxed());
    if is_new {
        wait_for_admission(&core, options.join_within).await?;
    }
    core.replica.spawn_vital(
        "succession",
        backup::watch_for_successor(core.lineage.clone(), core.backup_storage.subscribe()).boxed(),
    );
    if core.lineage.is_rehearsal() {
        tracing::warn!(
            "this cluster is a rehearsal: it writes no backups, and calls no webhook, CA or identity provider"
        );
    } else {
        let (name, folder, storage) = (options.name.clone(), options.data_dir.clone(), core.backup_storage.subscribe());
        let agent =
            backup::run_backup_agent(core.lineage.clone(), core.health.clone(), storage, engine.log, name, folder);
        core.replica.spawn_vital("backup", raise::once_raised(core.replica.clone(), agent).boxed());
    }
    let announcement = announce(core.membership.clone(), own_row);
    core.replica.spawn_vital("announcement", raise::once_raised(core.replica.clone(), announcement).boxed());
    core.replica.spawn_vital("discovery", discovery::follow_addresses(core.membership.clone()).boxed());
    let renewal = keys::renewal::renew_certificates(core.keys.clone(), options.name.clone(), renewal_requests);
    core.replica.spawn_vital("renewal", renewal.boxed());
    Ok(cluster)
}

/// Checks that this member may start, and updates its identity for this start. Stores nothing.
fn prepare_identity(
    options: &Options,
    world: &World,
    clock: &ClusterClock,
    member: &mut OpenedMember,
    own_row: &mut Member,
) -> Result<(), StartError> {
    let (state, identity) = (&member.recovered.state.0, &mut member.identity);
    let me = identity.member();
    if state.member(me).is_some_and(|member| member.state == MemberState::Removed) {
        return Err(StartError::Removed);
    }
    let (has, needs) = (options.feature_level, state.feature_level());
    if needs > has {
        return Err(Fatal::ProgramTooOld { has, needs }.into());
    }
    // State knows a later start if a clone once ran beside this member, which 0.2.0 allowed.
    identity.incarnation = identity.incarnation.max(state.member(me).map_or(0, |member| member.incarnation)) + 1;
    clock.start_as(me, state.now().0);
    clock.set_voters(member.recovered.membership.membership().voter_ids());
    (own_row.id, own_row.incarnation) = (me, identity.incarnation);
    (identity.listen, identity.address) = (options.peer_listen.to_string(), own_row.peer_address.clone());
    identity.address_is_learned = options.address_is_learned;
    renew_if_due(identity, state, &member.sealing.of(state), world, clock.read(), false)?;
    Ok(())
}

/// The running Raft engine, and what the member shares with it.
struct Engine {
    raft: RaftHandle,
    log: Log,
    closed: DatabaseClosed,
    clock: ClusterClock,
    dialer: Dialer,
    published: StateReader,
    /// States to fingerprint.
    samples: watch::Receiver<Option<Arc<State>>>,
    holds: mpsc::Receiver<Hold>,
}

/// Stores the identity and starts the engine, after the other members were asked whether the folder is an old copy.
async fn start_engine(
    options: &Options,
    world: &World,
    clock: &ClusterClock,
    metrics: &Metrics,
    tasks: &TaskGroup,
    drills: DrillController,
    member: &OpenedMember,
) -> Result<Engine, StartError> {
    let OpenedMember { store, recovered, identity, .. } = member;

    let snapshots = Snapshots::open(options.data_dir.join("snapshots"), world.disk.clone())
        .map_err(|error| StartError::disk(&options.data_dir.join("snapshots"), error))?;
    let snapshot_transfers = snapshots.transfers.clone();
    let failed = |error| StartError::disk(&options.data_dir, error);
    let (guard, holds) =
        ApplyGuard::open(world.disk.clone(), &options.data_dir, recovered, apply::BATCH).map_err(failed)?;
    let log = Log::new(store.clone(), recovered);
    if let Some(index) = guard.failed_index() {
        log.forget_commit_from(index, recovered.applied).map_err(failed)?;
    }
    let (mut machine, published) =
        StateMachine::new(store.clone(), snapshots, recovered, options.feature_level, metrics.apply.clone(), guard);
    if mutants::is_active("wall-clock-on-members") {
        machine.use_wall_clock(world.clock.clone());
    }
    let samples = machine.samples();
    let earliest = Arc::new(EarliestTime { clock: clock.clone(), latest: published.latest.clone() });
    let tls =
        identity.with_credentials(|credentials| MemberTls::new(credentials, earliest)).map_err(StartError::engine)?;
    let dialer = Dialer {
        net: world.net.clone(),
        tls,
        cluster_id: identity.cluster_id.as_str().into(),
        book: AddressBook::new(published.latest.clone(), &identity.peers),
        greeter: new_greeter(member, &log, &published, options, world),
        tasks: tasks.clone(),
        clock: EngineClock::new(options.timing),
        links: Links::default(),
        drills,
    };
    if recovered.state.0.member(identity.member()).is_none() {
        // Without a State these are the only members it knows.
        identity.peers.iter().for_each(|(id, _)| dialer.links.with(MemberId(*id), |_| ()));
    }
    if !member.is_new {
        let voters = Vec::from_iter(recovered.membership.membership().voter_ids().map(MemberId));
        let mut older_cluster = raise::OlderCluster::default();
        loop {
            check_for_rollback(&dialer, &recovered.state.0, identity).await?;
            if !older_cluster.is_serving(&dialer, &voters)? {
                break;
            }
            sleep(raise::LOOK_EVERY).await;
        }
        // Active members follow every CA rotation. One that missed it can only talk to members that missed it too.
        if let Some(theirs) = dialer.tls.take_newer() {
            return Err(StartError::Outdated(theirs, identity.generation));
        }
    }
    world::failpoint!("start.incarnation.before");
    MemberDir { disk: &*world.disk, folder: &options.data_dir }.put_identity(identity)?;
    world::failpoint!("start.engine.before");
    let config = Arc::new(engine_config(options, &identity.cluster_id)?);
    let network = PeerNetwork::new(dialer.clone(), snapshot_transfers);
    let raft = dialer.clock.scope(Raft::new(identity.member, config, network, log.clone(), machine));
    let raft = RaftHandle::new(raft.await.map_err(engine_error)?, dialer.clock.clone());
    world::failpoint!("start.engine.after");
    Ok(Engine { raft, log, closed: store.closed(), clock: clock.clone(), dialer, published, samples, holds })
}

fn new_greeter(
    member: &OpenedMember,
    log: &Log,
    published: &StateReader,
    options: &Options,
    world: &World,
) -> Arc<Greeter> {
    let (log, report, published) = (log.weak(), QuarantineReport::new(options, world), published.clone());
    Arc::new(Greeter {
        process: world.entropy.u64(),
        incarnation: member.identity.incarnation,
        address: watch::Sender::new(member.identity.address.clone()),
        latest: published.latest.clone(),
        own_log: Box::new(move || log.position()),
        memory: OnceLock::new(),
        has_connected: false.into(),
        exposed: OnceLock::new(),
        report: Box::new(move |why| report.report_abandoned(why, &published.freeze())),
        // This also keeps anything more from being written.
        stop: member.store.broken.clone(),
        copies: Mutex::default(),
        // A lower level stands for an earlier release, in tests.
        serving_level: SERVING_LEVEL.min(options.feature_level),
        older_members: Mutex::default(),
    })
}

/// The sending ends of what [`MemberCore`] watches.
struct Feeds {
    leadership: watch::Sender<Leadership>,
    statuses: watch::Sender<RaftStatus>,
    disk_space: watch::Sender<DiskSpace>,
}

fn new_core(
    options: &Options,
    world: &World,
    metrics: &Metrics,
    identity: &Identity,
    sealing: Keyring,
    engine: &Engine,
    renewals: mpsc::Sender<RenewalRequest>,
) -> (Arc<MemberCore>, Feeds) {
    let (leadership_sender, leadership) = watch::channel(Leadership::default());
    let (status_sender, statuses) = watch::channel(RaftStatus::default());
    let (disk_space_sender, disk_space) = watch::channel(DiskSpace::default());
    let replica = Arc::new(Replica {
        me: identity.member(),
        cluster_id: engine.dialer.cluster_id.clone(),
        feature_level: options.feature_level,
        has_saved_old_data: false.into(),
        raft: engine.raft.clone(),
        log: engine.log.weak(),
        latest: engine.published.latest.clone(),
        published: engine.published.clone(),
        leadership,
        statuses,
        needed_timing: watch::Sender::new(options.timing),
        halted: watch::Sender::default(),
        waits_at: watch::Sender::default(),
        disk_space,
        quarantine_report: QuarantineReport::new(options, world),
        dialer: engine.dialer.clone(),
        world: world.clone(),
        clock: engine.clock.clone(),
        tasks: engine.dialer.tasks.clone(),
        metrics: metrics.clone(),
        fatal: FatalSignal::default(),
        stopping: Arc::default(),
    });
    let health = Arc::new(HealthMonitor { replica: replica.clone(), tracker: HealthTracker::default() });
    let requests = Arc::new(Requests::new(health.clone()));
    let integrity = Integrity {
        replica: replica.clone(),
        health: health.clone(),
        requests: requests.clone(),
        scrubbing: Mutex::default(),
    };
    let keys = Arc::new(Keys {
        replica: replica.clone(),
        requests: requests.clone(),
        sealing,
        identity: identity.clone().into(),
        authority: identity.authority.0.to_vec(),
        renewals,
    });
    let membership = MembershipManager {
        replica: replica.clone(),
        health: health.clone(),
        requests: requests.clone(),
        keys: keys.clone(),
        auto_remove_after: watch::Sender::new(options.auto_remove_after),
        shared_config: Mutex::default(),
        relay_addresses: watch::Sender::default(),
        relay_pin: watch::Sender::default(),
    };
    let core = MemberCore {
        lineage: Arc::new(backup::Lineage::new(keys.clone())),
        integrity: Arc::new(integrity),
        membership: Arc::new(membership),
        replica,
        health,
        requests,
        keys,
        arrival: options.arrival.clone(),
        relay_packets: tokio::sync::broadcast::Sender::new(crate::transport::RELAY_PACKETS_MAX),
        client_questions: Default::default(),
        settings_trials: Default::default(),
        backup_storage: watch::Sender::new(options.backup.clone()),
        closed: engine.closed.clone(),
        raise_obstacle: watch::Sender::new(raise::CATCHING_UP.to_owned()),
    };
    (Arc::new(core), Feeds { leadership: leadership_sender, statuses: status_sender, disk_space: disk_space_sender })
}

/// Starts all tasks that do not need the member's admission.
fn spawn_tasks(
    core: &Arc<MemberCore>,
    options: &Options,
    listener: Box<dyn Listener>,
    feeds: Feeds,
    samples: watch::Receiver<Option<Arc<State>>>,
    store: Store,
) {
    let now = state_machine::Timestamp(core.replica.world.clock.now_ms());
    core.health.tracker.inner().write_check =
        write_check::WriteCheck::after_start(&*core.replica.world.disk, &options.data_dir, now);
    let (changed_sender, changed) = watch::channel(0);
    let (raft, stopping, broken) = (core.replica.raft.clone(), core.replica.stopping.clone(), store.broken.clone());
    let (fatal, dialer) = (core.replica.fatal.clone(), core.replica.dialer.clone());
    let engine = watch_engine(raft, feeds.leadership, changed_sender, fatal, broken.clone(), stopping, dialer);
    let (service, lineage) = (PeerService(core.clone()), core.lineage.clone());
    let configured_address =
        (!options.address_is_learned).then(|| core.replica.dialer.greeter.address.borrow().clone());
    let vital: [(&'static str, BoxFuture<'static, ()>); 18] = [
        ("engine", engine.boxed()),
        ("disk", watch_disk(core.integrity.clone(), broken).boxed()),
        ("integrity", damage::watch_state_agreement(core.integrity.clone()).boxed()),
        (
            "disk space",
            space_monitor::watch(
                core.replica.world.disk.clone(),
                core.replica.dialer.drills.clone(),
                core.replica.metrics.clone(),
                options.data_dir.clone(),
                options.space,
                feeds.disk_space,
            )
            .boxed(),
        ),
        ("scrub", schedule::scrub_weekly(core.integrity.clone()).boxed()),
        (
            "health",
            exchange::exchange_reports(core.health.clone(), configured_address, move || lineage.is_rehearsal()).boxed(),
        ),
        ("probes", probes::probe_members(core.health.clone()).boxed()),
        ("throughput", probes::measure_throughput(core.health.clone()).boxed()),
        ("timing", timing::follow_network(core.replica.clone(), options.timing).boxed()),
        ("removal", watch_removal(core.replica.clone()).boxed()),
        ("status", publish_status(core.health.clone(), changed, feeds.statuses).boxed()),
        ("peers", transport::listen::serve(listener, core.replica.dialer.clone(), service).boxed()),
        ("membership", voters::reconcile(core.membership.clone()).boxed()),
        ("handover", handover::hand_over_to_better(core.membership.clone()).boxed()),
        ("write check", write_check::check_writes(core.health.clone()).boxed()),
        ("slow disk", slow_disk::watch(core.membership.clone(), options.timing).boxed()),
        ("fingerprints", damage::record_fingerprints(core.integrity.clone(), samples, store.clone()).boxed()),
        ("sealing key", completion::activate_successors(core.keys.clone(), store).boxed()),
    ];
    for (what, task) in vital {
        core.replica.spawn_vital(what, task);
    }
}

/// Timeouts for the other members: to accept a connection, and to answer. One that is down, or starting as well, is not
/// waited for any longer.
const CONNECTED_WITHIN: Duration = Duration::from_secs(1);
const MEMORY_WITHIN: Duration = Duration::from_secs(5);

/// Connects to the others before the engine starts, so that a copy normally stops before it has changed anything
/// (transport/hello.rs).
async fn check_for_rollback(dialer: &Dialer, state: &State, identity: &Identity) -> Result<(), StartError> {
    let others = state.active_members().filter(|member| member.id != identity.member());
    let asked = others.map(|other| {
        let answer = transport::call(dialer.control(other.id), PeerMethod::Remember, Bytes::new(), MEMORY_WITHIN);
        let not_connected = async move {
            sleep(CONNECTED_WITHIN).await;
            !dialer.links.with(other.id, |link| link.is_connected(Lane::Control))
        };
        async move {
            tokio::select! { biased;
                answer = answer => (&other.name, answer),
                true = not_connected => (&other.name, Err(tonic::Status::unavailable("no connection"))),
            }
        }
    });
    let answers = join_all(asked).await;
    if let Some(why) = dialer.greeter.exposed.get() {
        dialer.greeter.abandon(why.clone());
        return Err(why.clone().into());
    }
    for (name, answer) in answers {
        let memory: RememberedProgress = match answer {
            Ok(memory) => memory,
            Err(status) if status.code() == tonic::Code::PermissionDenied => return Err(StartError::Removed),
            Err(_) => continue,
        };
        if let Some(why) = dialer.greeter.contradiction(name, &memory, true) {
            return Err(StartError::Integrity(why));
        }
    }
    Ok(())
}

/// The row other members get about this member.
fn announced_member(options: &Options, port: u16) -> Result<Member, StartError> {
    let peer_address = match options.peer_advertise.rsplit_once(':') {
        Some((host, "0")) => format!("{host}:{port}"),
        Some((host, text)) if !host.is_empty() && text.parse::<u16>().is_ok() => options.peer_advertise.clone(),
        _ => {
            return Err(StartError::InvalidOption(format!(
                "peer_advertise {:?} is not host:port",
                options.peer_advertise
            )));
        }
    };
    Ok(Member {
        name: options.name.clone(),
        peer_address,
        client_url: options.client_url.clone(),
        version: options.version.clone(),
        feature_level: options.feature_level,
        relay: options.relay.clone(),
        ..Member::default()
    })
}

fn engine_config(options: &Options, cluster_id: &str) -> Result<openraft::Config, StartError> {
    // The engine's clock makes this the cluster's timing (runtime/clock.rs).
    let (timing, every) = (Timing::lan(), options.snapshot_every.max(10));
    openraft::Config {
        cluster_name: cluster_id.into(),
        heartbeat_interval: timing.heartbeat().as_millis() as u64,
        election_timeout_min: timing.election_min_ms,
        election_timeout_max: timing.election_max().as_millis() as u64,
        enable_pre_vote: Some(true),
        // A former leader would campaign at its start without a pre-vote, and unseat its successor.
        enable_leader_restore: Some(false),
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(every),
        max_in_snapshot_log_to_keep: every / 6,
        replication_lag_threshold: every * 2,
        max_payload_entries: 1024,
        // A restarted member learns of new entries after this time at the latest; clients writing there wait as long.
        backoff: Some("50ms 100ms ...200ms".into()),
        ..openraft::Config::default()
    }
    .validate()
    .map_err(|error| StartError::InvalidOption(error.to_string()))
}

fn engine_error(error: RaftError<Types, openraft::ConfigError>) -> StartError {
    match error {
        RaftError::Fatal(openraft::errors::Fatal::StorageError(error)) => StartError::Integrity(error.to_string()),
        other => StartError::engine(other),
    }
}

/// A new member has joined once it has applied its own admission.
async fn wait_for_admission(core: &MemberCore, within: Duration) -> Result<(), StartError> {
    let mut latest = core.replica.latest.clone();
    let admitted = async { latest.wait_for(|state| state.member(core.replica.me).is_some()).await.is_ok() };
    let deadline = Deadline::after(within, &core.replica.dialer.links).without_limit();
    let is_admitted = tokio::select! { biased;
        is_admitted = deadline.run(admitted) => is_admitted,
        why = core.replica.fatal.wait() => return Err(why.into()),
    };
    match is_admitted {
        Some(true) => Ok(()),
        Some(false) => Err(StartError::Engine("Raft engine stopped".into())),
        None => Err(StartError::CatchingUp),
    }
}

impl Cluster {
    /// Starts this member: founds a cluster, joins one or continues, depending on the folder and the options.
    ///
    /// Boxed: it needs tens of kilobytes, which the futures of its callers would hold several times over.
    pub fn start(options: Options, world: &World) -> BoxFuture<'static, Result<Cluster, StartError>> {
        Cluster::start_with_clock(options, world, ClusterClock::new(world.clock.clone()))
    }

    /// The same, for a caller that reads the cluster's time of day too.
    pub fn start_with_clock(
        options: Options,
        world: &World,
        clock: ClusterClock,
    ) -> BoxFuture<'static, Result<Cluster, StartError>> {
        let runtime = options.runtime.clone();
        let started = start(options, world.clone(), clock).boxed();
        match runtime {
            // openraft spawns on the runtime it is made on.
            Some(runtime) => async move { runtime.spawn(started).await.map_err(StartError::engine)? }.boxed(),
            None => started,
        }
    }
}
