//! One member's process on a simulated machine, from its start to its end.

use std::{net::SocketAddr, rc::Rc, sync::Arc, time::Duration};

use node::{
    Server, StartError,
    options::{AddressSource, BackupStore, EmbeddedRelayOptions, JoinTokenSecret, MemberStart, Options, ServerLimits},
};
use raft::{Cluster, Fatal};
use state_machine::{Command, MemberId, MemberRole, codes};
use tokio::sync::mpsc;
use world::World;

use super::{availability, disasters, host::Machine, net::SHARED_NAME, trace};
use crate::{
    client::Identity,
    workload::{
        SimulationContext,
        device::SimulatedClient,
        operator::{self, Operator},
        relay_traffic,
    },
};

/// The port between members.
pub const PEER_PORT: u16 = 9000;
/// The port for clients.
pub const CLIENT_PORT: u16 = 8080;

/// Exit codes after which a start is retried: no member was reachable, or the log is not caught up yet.
const PATIENT_EXIT_CODES: &[i32] = &[12, 20];
/// Exit code: another machine has used the join token.
const TOKEN_USED: i32 = 10;
/// Exit code: this member was removed.
const MEMBER_REMOVED: i32 = 14;
/// Exit code: the data folder lacks what the member had acknowledged.
const QUARANTINE: i32 = 40;

/// A member that runs.
pub struct RunningMember {
    pub cluster: Cluster,
    /// Commands for it: the tasks run on its own machine.
    pub errands: mpsc::Sender<MemberCommand>,
}

/// A command to a running member.
pub enum MemberCommand {
    /// Shut down gracefully: pending requests finish, clients move to other members, another member leads.
    Stop,
    Propose(Box<Command>),
    HandOver,
    /// Create a join token for a machine and publish it. `replaces`: the name of the member it replaces.
    CreateJoinToken {
        machine: u64,
        replaces: String,
    },
    /// One join token for one member, published for several machines: only one may join with it.
    ShareJoinToken(Vec<u64>),
    Remove(MemberId),
    /// Give a member a new certificate.
    Renew(MemberId),
    RotateCa,
    /// Encrypt all secrets with a new data key.
    RotateDataKey,
    /// Give all members another sealing key.
    RotateSealingKey,
    ReadDuringFailover,
    /// So many at once, during a disaster.
    CreateUsers(u64),
    /// Another policy than the one in force: the last change of a run.
    SetFinalPolicy,
    SetLargePolicy {
        bytes: usize,
        seed: u64,
    },
}

/// Starts a member, retrying while it may not start yet, and runs an operator's workload at it.
pub async fn run_member(machine: Arc<Machine>, founders: u64, shared: Rc<SimulationContext>) -> turmoil::Result {
    let number = machine.number;
    if shared.idle.borrow().contains(&number) {
        return std::future::pending().await;
    }
    let (life, world) = machine.world();
    disasters::run_procedure(&machine, &world, &shared).await?;
    let server = start_with_retries(&machine, &world, &shared).await?;
    let cluster = server.cluster().clone();
    let (errands, mut asked) = mpsc::channel(4);
    shared.up.borrow_mut().insert(number, RunningMember { cluster: cluster.clone(), errands });

    let operator = Operator {
        member: number,
        life,
        cluster: cluster.clone(),
        shared: shared.clone(),
        entropy: world.entropy.clone(),
    };
    if number == 1 && life == 1 {
        for machine in 2..=founders {
            invite(&cluster, machine, String::new(), &shared).await?;
        }
        operator.create_objects().await;
    }
    let (work, reading) = (operator.work(), operator.read_continuously());
    tokio::pin!(work, reading);
    loop {
        tokio::select! { biased;
            why = server.fatal() => {
                shared.up.borrow_mut().remove(&number);
                if is_abandoned(&why.clone().into(), number, &shared) {
                    shared.recovery.borrow_mut().states.push(cluster.latest());
                    return process_ended(number, &shared).await;
                }
                if matches!(why, Fatal::Removed | Fatal::Outdated { .. }) && shared.leaving.borrow().contains(&number) {
                    return process_ended(number, &shared).await;
                }
                if matches!(why, Fatal::Outdated { .. }) && shared.rolled_back.borrow().contains_key(&number) {
                    shared.rolled_back.borrow_mut().insert(number, true);
                    return process_ended(number, &shared).await;
                }
                if matches!(why, Fatal::Quarantined(_)) && shared.offline_copy.take() == Some(number) {
                    return process_ended(number, &shared).await;
                }
                shared.deaths.borrow_mut().push(format!("{} died: {why}", machine.name));
                return Err(why.to_string().into());
            }
            Some(command) = asked.recv() => match command {
                MemberCommand::Stop => break,
                command => drop(tokio::task::spawn_local(execute(command, number, cluster.clone(), shared.clone()))),
            },
            never = &mut work => match never {},
            never = &mut reading => match never {},
        }
    }
    trace::event("stopping", number, &[]);
    shared.up.borrow_mut().remove(&number);
    shared.stopping.borrow_mut().insert(number);
    tokio::select! { biased;
        () = server.drain() => {}
        // The workload goes on until the process has ended.
        never = &mut work => match never {},
        never = &mut reading => match never {},
    }
    trace::event("stopped", number, &[]);
    shared.stopping.borrow_mut().remove(&number);
    shared.stopped.borrow_mut().insert(number);
    // The simulation ends the process, as the system would.
    std::future::pending().await
}

/// Starts a second process of a running member, from a copy of its disk. It must refuse.
pub async fn run_clone(spare: Arc<Machine>, original: Arc<Machine>, shared: Rc<SimulationContext>) -> turmoil::Result {
    match Server::start(options(&original, MemberStart::Continue, &shared), spare.world().1).await {
        Err(error) if error.exit_code() == QUARANTINE && error.to_string().contains("another process") => {
            shared.clone_stopped.set(true)
        }
        other => {
            shared.deaths.borrow_mut().push(format!("a second process stops: its start gave {:?}", other.map(drop)))
        }
    }
    std::future::pending().await
}

/// Errors are expected: leadership moved meanwhile, or there were too many faults. The caller asks again.
async fn execute(member_command: MemberCommand, machine: u64, cluster: Cluster, shared: Rc<SimulationContext>) {
    let done = match member_command {
        // Handled by the member itself.
        MemberCommand::Stop => return,
        MemberCommand::Propose(command) => {
            flatten_refusal(cluster.propose("operator", *command).await.map(|applied| applied.answer)).map(drop)
        }
        MemberCommand::HandOver => cluster.transfer_leader(None).await.map_err(|error| error.to_string()),
        MemberCommand::CreateJoinToken { machine, replaces } => invite(&cluster, machine, replaces, &shared).await,
        MemberCommand::ShareJoinToken(machines) => invite_many(&cluster, &machines, &shared).await,
        MemberCommand::ReadDuringFailover => availability::read_during_failover(&cluster, &shared).await,
        MemberCommand::CreateUsers(count) => return disasters::create_users(count, &cluster, &shared).await,
        MemberCommand::SetFinalPolicy => operator::set_final_policy(&cluster, &shared).await,
        MemberCommand::SetLargePolicy { bytes, seed } => {
            return operator::set_large_policy(&cluster, machine, bytes, seed, &shared).await;
        }
        MemberCommand::Remove(member) => {
            cluster.remove_member(member, false, "operator").await.map_err(|error| error.to_string())
        }
        MemberCommand::Renew(member) => {
            let renewed = cluster.renew_certificate(member).await;
            renewed.map(|_| shared.count_maintenance("certificate renewed")).map_err(|error| error.to_string())
        }
        MemberCommand::RotateCa => {
            flatten_refusal(cluster.rotate_authority("operator").await).map(|_| shared.count_maintenance("CA replaced"))
        }
        MemberCommand::RotateDataKey => flatten_refusal(cluster.rotate_data_key("operator").await)
            .map(|_| shared.count_maintenance("data key replaced")),
        MemberCommand::RotateSealingKey => {
            rotate_sealing_key(&cluster).await.map(|()| shared.count_maintenance("sealing key replaced"))
        }
    };
    if let Err(error) = done {
        tracing::debug!(error, "a member command failed");
    }
}

async fn rotate_sealing_key(cluster: &Cluster) -> Result<(), String> {
    if cluster.latest().recovery_fingerprint().is_none() {
        cluster.create_recovery_key("operator").await.map_err(|error| error.to_string())?;
    }
    flatten_refusal(cluster.rotate_sealing_key("operator").await).map(drop)
}

/// Errors and refusals as one.
fn flatten_refusal<T, R: ToString, E: ToString>(answer: Result<Result<T, R>, E>) -> Result<T, String> {
    answer.map_err(|error| error.to_string())?.map_err(|refusal| refusal.to_string())
}

/// Whether the member has stopped itself as a copy, or because it was replaced; only a disaster allows that.
fn is_abandoned(why: &raft::StartError, machine: u64, shared: &SimulationContext) -> bool {
    let mut log = shared.recovery.borrow_mut();
    let is_copy = matches!(why, raft::StartError::Integrity(why) if why.contains("old copy"));
    let is_abandoned =
        log.has_begun && (is_copy || matches!(why, raft::StartError::Forked(_) | raft::StartError::Superseded(_)));
    log.stopped.extend(is_abandoned.then(|| (machine, why.to_string())));
    is_abandoned
}

/// The process has ended and is not started again. The system closes what it held open: the simulation does that, by
/// crashing the host.
async fn process_ended<T>(machine: u64, shared: &SimulationContext) -> T {
    trace::event("ended", machine, &[]);
    shared.ended.borrow_mut().insert(machine);
    std::future::pending().await
}

async fn start_with_retries(machine: &Machine, world: &World, shared: &SimulationContext) -> Result<Server, String> {
    loop {
        if let Some(start) = how_to_start(machine, shared) {
            match Server::start(options(machine, start, shared), world.clone()).await {
                Ok(server) => {
                    let join_token = shared
                        .objects
                        .borrow()
                        .join_tokens
                        .get(&machine.number)
                        .map(|(join_token, _)| join_token.clone());
                    if let Some(join_token) = join_token {
                        shared.history.borrow_mut().tickets.entry(join_token).or_default().insert(machine.number);
                    }
                    if shared.rolled_back.borrow().contains_key(&machine.number) {
                        shared.history.borrow_mut().rolled_back(machine.number);
                    }
                    return Ok(server);
                }
                Err(StartError::Raft(error)) if is_abandoned(&error, machine.number, shared) => {
                    return process_ended(machine.number, shared).await;
                }
                Err(StartError::Raft(raft::StartError::Outdated(..)))
                    if shared.leaving.borrow().contains(&machine.number) =>
                {
                    return process_ended(machine.number, shared).await;
                }
                Err(StartError::Raft(raft::StartError::Outdated(..)))
                    if shared.rolled_back.borrow().contains_key(&machine.number) =>
                {
                    trace::event("outdated", machine.number, &[]);
                    shared.rolled_back.borrow_mut().insert(machine.number, true);
                    return process_ended(machine.number, shared).await;
                }
                // Its operator sets the clock, as the message says.
                Err(StartError::Raft(raft::StartError::Clock(behind_ms))) => {
                    trace::event("clock set", machine.number, &[]);
                    machine.clock.jump(behind_ms);
                }
                // The CA was replaced before it joined: the operators create another join token.
                Err(error) if *error.code() == codes::START_WRONG_PIN || *error.code() == codes::TOKEN_OUTDATED => {
                    trace::event("join token outdated", machine.number, &[]);
                    tracing::info!(member = machine.number, %error, "its join token is too old");
                    shared.objects.borrow_mut().join_tokens.remove(&machine.number);
                }
                Err(error) if PATIENT_EXIT_CODES.contains(&error.exit_code()) => {
                    trace::event("start failed", machine.number, &[]);
                    tracing::info!(member = machine.number, %error, "could not start yet");
                }
                Err(error)
                    if error.exit_code() == MEMBER_REMOVED && shared.leaving.borrow().contains(&machine.number) =>
                {
                    return process_ended(machine.number, shared).await;
                }
                Err(error)
                    if error.exit_code() == QUARANTINE && shared.rolled_back.borrow().contains_key(&machine.number) =>
                {
                    trace::event("quarantine", machine.number, &[]);
                    shared.rolled_back.borrow_mut().insert(machine.number, true);
                    return process_ended(machine.number, shared).await;
                }
                Err(error)
                    if error.exit_code() == TOKEN_USED
                        && shared.objects.borrow_mut().withdraw_shared_token(machine.number) =>
                {
                    trace::event("join token used", machine.number, &[]);
                }
                // The member it replaces answered a moment ago; it will soon be silent long enough.
                Err(error)
                    if *error.code() == codes::REPLACES_LIVING
                        && shared.objects.borrow().empty_handed.contains(&machine.number) =>
                {
                    trace::event("start failed", machine.number, &[]);
                }
                Err(error) => {
                    let death = format!("{} could not start: {error}", machine.name);
                    shared.deaths.borrow_mut().push(death.clone());
                    return Err(death);
                }
            }
        }
        // What a service manager does.
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// The first machine founds; the others wait for their join token.
fn how_to_start(machine: &Machine, shared: &SimulationContext) -> Option<MemberStart> {
    let objects = shared.objects.borrow();
    if machine.number == 1 && !objects.empty_handed.contains(&1) {
        return Some(MemberStart::Found);
    }
    if shared.recovery.borrow().recovered.contains(&machine.number) {
        return Some(MemberStart::Continue);
    }
    let (token, replaces) = objects.join_tokens.get(&machine.number).cloned()?;
    let addresses = (1..=5).filter(|other| *other != machine.number).map(|n| format!("hs{n}:{PEER_PORT}")).collect();
    Some(MemberStart::Join { addresses, token: JoinTokenSecret(token), replaces })
}

fn options(machine: &Machine, start: MemberStart, shared: &SimulationContext) -> Options {
    let anywhere = |port| SocketAddr::from(([0, 0, 0, 0], port));
    let mut options = Options {
        start,
        peer_listen: anywhere(PEER_PORT),
        peer_advertise: format!("{}:{PEER_PORT}", machine.name),
        client_listen: anywhere(CLIENT_PORT),
        client_url: format!("http://{}:{CLIENT_PORT}", machine.name),
        snapshot_every: shared.snapshot_every,
        space: raft::SpaceLimits { reserve_bytes: 64, ..raft::SpaceLimits::default() },
        backup_bucket: shared.backups.clone().map(|backups| BackupStore(backups)),
        // No kernel here notices a device that lost power.
        limits: ServerLimits { ping_clients: Some(Duration::from_secs(20)), ..ServerLimits::default() },
        ..Options::new(&machine.name, "/data")
    };
    // As behind a proxy that ends TLS: clients of plain HTTP cannot be made to dial again.
    options.settings.server_url = format!("https://127.0.0.1:{CLIENT_PORT}");
    if machine.is_behind_nat() { behind_nat(options, machine) } else { options }
}

/// The first member is told its public address. The others know only a private one, until they have learned theirs.
fn behind_nat(mut options: Options, machine: &Machine) -> Options {
    let resident = raft::member_dir_info(&*machine.disk, &options.data_dir).ok().flatten();
    (options.peer_advertise, options.address_source) = match resident {
        _ if matches!(options.start, MemberStart::Found) => {
            (format!("{}:{PEER_PORT}", turmoil::lookup("hs1")), AddressSource::Configured)
        }
        Some(resident) if resident.address_is_learned => (resident.address, AddressSource::Learned),
        _ => (format!("refusing:{PEER_PORT}"), AddressSource::Guessed),
    };
    options.settings.server_url = format!("https://{SHARED_NAME}:{CLIENT_PORT}");
    let relay = EmbeddedRelayOptions {
        listen: None,
        stun_listen: None,
        tls: None,
        key_path: options.data_dir.join("derp.key"),
        verify_clients: false,
        advertise: true,
        region_code: String::new(),
        region_name: String::new(),
        host_name: SHARED_NAME.into(),
        ipv4: String::new(),
        ipv6: String::new(),
        port: None,
        stun_port: None,
        insecure_for_tests: true,
    };
    Options { relay: Some(relay), ..options }
}

async fn invite(cluster: &Cluster, machine: u64, replaces: String, shared: &SimulationContext) -> Result<(), String> {
    let name = format!("hs{machine}");
    let hour = Duration::from_secs(3600);
    let token = cluster.create_join_token(hour, &name, MemberRole::Voter, "operator").await;
    let token = token.map_err(|error| format!("no join token for {name}: {error}"))?;
    shared.objects.borrow_mut().join_tokens.entry(machine).or_insert((token, replaces));
    Ok(())
}

/// As an operator does who believes that a join token admits everyone who has it.
async fn invite_many(cluster: &Cluster, machines: &[u64], shared: &SimulationContext) -> Result<(), String> {
    let token = cluster.create_join_token(Duration::from_secs(3600), "", MemberRole::Voter, "operator").await;
    let token = token.map_err(|error| format!("no join token for {machines:?}: {error}"))?;
    let mut objects = shared.objects.borrow_mut();
    if objects.shared_token.is_none() {
        objects.shared_token = Some(token.clone());
        for machine in machines {
            objects.join_tokens.entry(*machine).or_insert((token.clone(), String::new()));
        }
    }
    Ok(())
}

/// Runs one device.
pub async fn run_device(
    machine: Arc<Machine>,
    records: Vec<String>,
    chatty: bool,
    shared: Rc<SimulationContext>,
) -> turmoil::Result {
    let (_, world) = machine.world();
    let identity = {
        let mut devices = shared.devices.borrow_mut();
        let device = devices.get_mut(&machine.number).expect("every device is entered before it runs");
        device.identity.get_or_insert_with(|| Identity::new(&world.entropy, &machine.name)).clone()
    };
    let (number, relays) = (machine.number, shared.relay_traffic);
    let node_key = if relays { relay_traffic::key_of(number).public() } else { identity.node_key };
    let identity = Identity { node_key, ..identity };
    let daemon = SimulatedClient { number, records, identity, world: world.clone(), shared: shared.clone(), chatty };
    let ended = tokio::select! { biased;
        ended = daemon.run() => ended,
        ended = relay_traffic::run(number, &world, &shared), if relays => ended,
    };
    ended.map_err(|error| error.to_string().into())
}
