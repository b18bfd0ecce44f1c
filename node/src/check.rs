//! `check`: whether this machine can run a member, before it is set up and whenever in doubt.
//!
//! Measures what can be measured from here (the disk, the network to the other members, names), asks the local member
//! for the rest, and prints for each check the result, why it matters and what to do. The results are evaluated by pure
//! functions in `check/findings.rs`.

mod backup_target;
mod findings;
mod relays;

use std::{
    collections::BTreeSet,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use api::{
    cluster::ClusterStatus,
    problem::{Problem, exit},
};
use cli::{
    GlobalOptions,
    context::{self, CommandContext},
    output::Output,
    program::{CheckArgs, CheckKind},
};
use raft::{World, timing_profile};
use serde::Serialize;
use state_machine::{
    Timestamp,
    findings::{Topic, port_443_not_served},
};
use url::Url;

pub use backup_target::BackupTarget;
use findings::{CheckResult, CheckVerdict};

const EACH: [CheckKind; 7] = [
    CheckKind::Perf,
    CheckKind::Net,
    CheckKind::Disk,
    CheckKind::Dns,
    CheckKind::Certs,
    CheckKind::Clock,
    CheckKind::Backup,
];

/// What the configuration says of this member.
#[derive(Clone, Debug, Default)]
pub struct CheckTarget {
    pub data_dir: PathBuf,
    pub server_url: String,
    pub client_addresses: Vec<IpAddr>,
    /// Where this member writes backups; none: nowhere.
    pub backup: Option<BackupTarget>,
    /// When the certificate of `tls_cert_path` ends, or why that is not known; none: there is no such file.
    pub client_certificate: Option<Result<Timestamp, String>>,
    /// The cluster keeps the certificate for clients.
    pub has_cluster_certificate: bool,
    /// What follows from the configuration alone.
    pub findings: Vec<state_machine::Finding>,
}

impl CheckTarget {
    /// A host without a configuration file. Its data directory may not exist yet, and would be on its parent's disk.
    pub fn of_new_host(data_dir: &Path) -> CheckTarget {
        let existing = data_dir.ancestors().find(|directory| directory.is_dir()).unwrap_or(data_dir);
        CheckTarget { data_dir: existing.to_owned(), ..CheckTarget::default() }
    }
}

/// The disk and the network can be measured before a host is set up.
pub fn needs_configuration(args: &CheckArgs) -> bool {
    let is_of_host = |kind: &CheckKind| matches!(kind, CheckKind::Perf | CheckKind::Net | CheckKind::Disk);
    args.what.is_empty() || !args.what.iter().all(is_of_host)
}

/// Syncs that are measured; a slow disk gets fewer.
const SYNCS: usize = 200;
const SYNCS_WITHIN: Duration = Duration::from_secs(10);
const TRIPS: usize = 7;
const TRIP_WITHIN: Duration = Duration::from_secs(2);
/// The system's resolver repeats a lost query after five seconds.
const NAME_WITHIN: Duration = Duration::from_secs(12);

/// Everything, for programs.
#[derive(Serialize)]
struct Report<'a> {
    ready: bool,
    lines: &'a [CheckResult],
}

/// Carries it out; the result is the exit code: 0, or 16 when something failed.
pub async fn run(args: CheckArgs, global: &GlobalOptions, place: &CheckTarget, world: &World) -> i32 {
    let output = Output::new(global.output, context::shape());
    let lines = look(&args, global, place, world).await;
    let ready = lines.iter().all(|line| line.verdict != CheckVerdict::Fail);
    match output.show_native(&Report { ready, lines: &lines }, || {
        findings::page(&lines, output.shows_hints(), output.language.into())
    }) {
        Ok(()) if ready => exit::OK,
        Ok(()) => exit::PREFLIGHT,
        Err(problem) => {
            output.problem(&problem);
            problem.exit
        }
    }
}

async fn look(args: &CheckArgs, global: &GlobalOptions, place: &CheckTarget, world: &World) -> Vec<CheckResult> {
    let all = args.what.is_empty() || args.what.contains(&CheckKind::All);
    let wanted = |what: &CheckKind| all || args.what.contains(what);
    // Before a member is created nothing replies; that is not an error.
    let status = ask(global).await;
    let mut lines = Vec::new();
    for what in EACH.iter().filter(|what| wanted(what)) {
        match what {
            CheckKind::Perf => lines.push(perf(place, world, status.as_ref().ok())),
            CheckKind::Net => {
                lines.extend(status.as_ref().ok().map(findings::cluster));
                lines.extend(
                    findings::about("net", Topic::Clients, &status)
                        .filter(|line| line.code != port_443_not_served::CODE),
                );
                lines.extend(net(args, world, &status).await);
                if status.is_ok() {
                    lines.extend(relays::check(global, world).await);
                }
            }
            CheckKind::Disk => lines.push(findings::disk(&place.data_dir, world.disk.free_bytes(&place.data_dir))),
            CheckKind::Dns => lines.extend(dns(place, world, status.as_ref().ok()).await),
            CheckKind::Certs => {
                let client = place.client_certificate.as_ref();
                lines.extend(findings::certs(client, place.has_cluster_certificate, &status, now(world)));
                lines.extend(place.findings.iter().map(|finding| findings::of_finding("certs", &finding.into())));
                lines.extend(findings::about("certs", Topic::Certificates, &status));
            }
            CheckKind::Clock => lines.extend(findings::clock(&status)),
            CheckKind::Backup => {
                lines.extend(findings::backup(place.backup.is_some(), &status, now(world)));
                if let Some(target) = &place.backup {
                    lines.push(target.check(world).await);
                }
            }
            CheckKind::All => {}
        }
    }
    lines
}

fn now(world: &World) -> Timestamp {
    Timestamp(world.clock.now_ms())
}

/// What the member says that runs here.
async fn ask(global: &GlobalOptions) -> Result<ClusterStatus, Problem> {
    let ctx = CommandContext::open(global, Output::default())?;
    ctx.client.get("/api/v1/cluster/status").await
}

fn perf(place: &CheckTarget, world: &World, status: Option<&ClusterStatus>) -> CheckResult {
    let live = status.and_then(|status| {
        let mine = status.members.iter().find(|member| member.name == status.me)?;
        mine.append_p99_us.map(Duration::from_micros)
    });
    let measured = timing_profile::time_appends(&*world.disk, &place.data_dir, SYNCS, SYNCS_WITHIN);
    findings::perf(&place.data_dir, measured, live)
}

async fn net(args: &CheckArgs, world: &World, status: &Result<ClusterStatus, Problem>) -> Vec<CheckResult> {
    let named = args.members.iter().map(|address| (address.clone(), address.clone()));
    let known = status.iter().flat_map(|status| {
        let others = status.members.iter().filter(move |member| member.name != status.me);
        others.map(|member| (member.name.clone(), member.peer_address.clone()))
    });
    let targets: Vec<(String, String)> = if args.members.is_empty() { known.collect() } else { named.collect() };
    if targets.is_empty() {
        return vec![findings::nobody_to_measure(status)];
    }
    let mut lines: Vec<CheckResult> =
        status.iter().flat_map(|status| &status.members).filter_map(findings::client_port).collect();
    for (name, address) in targets {
        let trips = timing_profile::time_round_trips(&*world.net, &address, TRIPS, TRIP_WITHIN).await;
        let member = status.iter().flat_map(|status| &status.members).find(|member| member.name == name);
        lines.push(findings::net(&name, &address, trips, member.and_then(|member| member.bits_per_second)));
    }
    lines
}

async fn dns(place: &CheckTarget, world: &World, status: Option<&ClusterStatus>) -> Vec<CheckResult> {
    let host = Url::parse(&place.server_url).ok().and_then(|url| url.host_str().map(str::to_owned));
    let Some(host) = host else { return vec![findings::no_name(&place.server_url)] };
    let found = match tokio::time::timeout(NAME_WITHIN, world.net.resolve(&host)).await {
        Ok(Ok(found)) => Ok(found.into_iter().collect::<BTreeSet<IpAddr>>()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no response within {} s", NAME_WITHIN.as_secs())),
    };
    let mut members = Vec::new();
    for member in status.iter().flat_map(|status| &status.members) {
        let mut addresses: BTreeSet<IpAddr> = member.addresses.iter().copied().collect();
        let own = Url::parse(&member.client_url).ok().and_then(|url| url.host_str().map(str::to_owned));
        if let (true, Some(own)) = (addresses.is_empty(), own)
            && let Ok(Ok(found)) = tokio::time::timeout(NAME_WITHIN, world.net.resolve(&own)).await
        {
            addresses.extend(found);
        }
        members.push((member.name.clone(), addresses));
    }
    if members.is_empty() && !place.client_addresses.is_empty() {
        members.push(("this member".to_owned(), place.client_addresses.iter().copied().collect()));
    }
    findings::dns(&host, found, &members)
}
