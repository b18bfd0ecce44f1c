//! `drill`: injects a fault under load, observes the cluster and reports the result.
//!
//! | module | holds |
//! |---|---|
//! | [`catalogue`] | the drills: the fault and the goals of each |
//! | [`criteria`] | preflight checks, abort conditions, verdicts: pure |
//! | [`target`], [`watch`], [`canary`] | the members and their clients; who replies and leads; the test clients |
//! | [`mod@run`] | one run: inject, observe, heal, compare |
//! | [`restore`], [`dead_record`], [`replace`], [`disaster`], [`subprocess`] | drills with steps of their own |
//! | [`report`], [`html`], [`records`] | `hsraft.drill/v1` as JSON, Markdown and HTML; where reports are stored |

mod canary;
mod catalogue;
mod certificates;
mod clients;
mod criteria;
mod dead_record;
mod disaster;
mod html;
mod records;
mod replace;
mod report;
mod restore;
mod run;
mod subprocess;
mod target;
mod watch;

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use api::{
    cluster::ClusterStatus,
    files,
    problem::{Problem, exit},
};
use clap::{Args, Subcommand};
use resilience::{Load, Operation, OperationKind};
use serde_json::json;

use catalogue::{DRILLS, Drill, FaultAction, Risk};
use criteria::{Condition, Outcome, PreflightInput, Verdict};
use records::Records;
use report::Report;
use run::{RunResult, Settings};
use target::{DrillCluster, LocalLab};

use state_machine::codes;

use super::{Format, GlobalOptions, Output, context::CommandContext, duration, table::Table};
use crate::lab;

/// What can be done with drills.
#[derive(Debug, Subcommand)]
pub enum DrillCommand {
    /// List the available drills
    #[command(alias = "ls", after_help = "Example:\n  hsraft cluster drill list")]
    List,
    /// Show what a drill would do, to which member, and whether it can start; changes nothing
    #[command(after_help = "Example:\n  hsraft cluster drill plan leader-kill --lab lab")]
    Plan(RunArgs),
    /// Run a drill and report the result; exit codes: 0 PASS, 1 FAIL, 16 cannot start, 20 ABORTED or VOID
    #[command(
        after_help = "Examples:\n  hsraft cluster drill run leader-kill --lab lab --repeats 20\n  hsraft cluster drill run leader-transfer --yes\n  hsraft cluster drill run full-disaster --yes"
    )]
    Run(RunArgs),
    /// Show the report of a run [default: the latest]
    #[command(after_help = "Example:\n  hsraft cluster drill report --lab lab -o html > report.html")]
    Report(ReportArgs),
    /// Stop the running drill on all reachable members
    #[command(after_help = "Example:\n  hsraft cluster drill stop")]
    Stop(DrillTargetArgs),
}

/// On what, and where records are kept.
#[derive(Args, Clone, Debug)]
pub struct DrillTargetArgs {
    /// Directory of the lab cluster to test (see hsraft lab up) [default: the cluster of the member that responds]
    #[arg(long, value_name = "DIR")]
    lab: Option<PathBuf>,
    /// Directory for reports [default: drills, in the lab directory or the current directory]
    #[arg(long, value_name = "DIR")]
    records: Option<PathBuf>,
}

/// `drill plan` and `drill run`.
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
    /// Name of the drill, as shown by `drill list`
    name: String,
    #[command(flatten)]
    place: DrillTargetArgs,
    /// Number of times to repeat the fault
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    repeats: u32,
    /// How long each fault lasts [default: depends on the drill]
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    hold: Option<Duration>,
    /// How long to measure the baseline before the first fault
    #[arg(long, default_value = "10s", value_parser = duration::parse, value_name = "DURATION")]
    steady: Duration,
    /// Pause between repeats
    #[arg(long, default_value = "2s", value_parser = duration::parse, value_name = "DURATION")]
    calm: Duration,
    /// Test writes per second; a run with fewer than 50 is VOID
    #[arg(long, default_value_t = 80, value_parser = clap::value_parser!(u64).range(1..=2000), value_name = "RATE")]
    writes: u64,
    /// Delay added to each sync; slow-disk only
    #[arg(long, default_value = "200ms", value_parser = duration::parse, value_name = "DURATION")]
    slow_by: Duration,
    /// Start even without a backup from the last 15 minutes; implied in a lab cluster
    #[arg(long)]
    no_backup_check: bool,
    /// Start even in a freeze window (cluster.drills_freeze)
    #[arg(long)]
    despite_freeze: bool,
    /// File with the recovery key; backup-restore only
    #[arg(long, value_name = "FILE")]
    recovery_key_file: Option<PathBuf>,
    /// Environment to record in the report, such as prod or staging
    #[arg(long, default_value = "prod")]
    env: String,
    /// Approver to record in the report
    #[arg(long, value_name = "NAME")]
    approved_by: Option<String>,
    /// First port of the lab cluster that the drill starts
    #[arg(long, default_value_t = 28080)]
    base_port: u16,
}

/// `drill report`.
#[derive(Args, Clone, Debug)]
pub struct ReportArgs {
    /// Id of the run, as printed by `drill run`
    id: Option<String>,
    #[command(flatten)]
    place: DrillTargetArgs,
}

/// With fewer acknowledged writes a second the measurements mean nothing.
const MIN_WRITES_PER_SECOND: f64 = 50.0;
/// Each has a connection, and a process usually has 1,024 files.
const WRITERS_PER_MEMBER_MAX: usize = 128;
/// How long the cluster may take to be healthy after a fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// The exit code of a run that was aborted or void.
const EXIT_INCONCLUSIVE: i32 = exit::STILL_STARTING;

/// Returns the exit code.
pub async fn run(word: DrillCommand, global: &GlobalOptions, output: Output) -> Result<i32, Problem> {
    match word {
        DrillCommand::List => list(&output).map(|()| exit::OK),
        DrillCommand::Plan(args) => plan(args, global, output).await,
        DrillCommand::Run(args) => run_drill(args, global, output).await,
        DrillCommand::Report(args) => show(&args, &output).map(|()| exit::OK),
        DrillCommand::Stop(place) => stop(&place, global, output).await.map(|()| exit::OK),
    }
}

fn list(output: &Output) -> Result<(), Problem> {
    let rows: Vec<serde_json::Value> = DRILLS
        .iter()
        .map(|drill| {
            json!({
                "name": drill.name, "risk": drill.risk, "stage": drill.stage, "hypothesis": drill.hypothesis,
                "does": drill.does, "heals": drill.heals, "blast_radius": drill.blast_radius, "cadence": drill.cadence,
            })
        })
        .collect();
    output.show_native(&rows, || {
        let mut table = Table::new(["Drill", "Risk", "Where", "How often", "What it does"]);
        for drill in DRILLS {
            let place = match drill.stage {
                catalogue::DrillScope::Cluster => "any cluster",
                catalogue::DrillScope::Laboratory => "--lab DIR",
                catalogue::DrillScope::OwnLaboratory => "its own lab",
            };
            let risk = format!("{:?}", drill.risk).to_lowercase();
            table.row([drill.name.into(), risk, place.into(), drill.cadence.into(), drill.does.into()]);
        }
        table.render()
            + "\nTo see the details of a drill and whether it can start, run: hsraft cluster drill plan NAME\n"
    })
}

fn find(name: &str) -> Result<&'static Drill, Problem> {
    catalogue::find(name).ok_or_else(|| {
        let names: Vec<&str> = DRILLS.iter().map(|drill| drill.name).collect();
        Problem::of(
            &codes::DRILL_UNKNOWN,
            format!("unknown drill {name:?}; the available drills are {}", names.join(", ")),
        )
    })
}

impl DrillTargetArgs {
    fn records(&self) -> Records {
        let beside = || self.lab.clone().unwrap_or_default().join("drills");
        Records(self.records.clone().unwrap_or_else(beside))
    }

    /// The lab cluster, and a client for its first running member.
    fn open(&self, global: &GlobalOptions) -> Result<(Option<LocalLab>, GlobalOptions), Problem> {
        let Some(dir) = &self.lab else { return Ok((None, global.clone())) };
        let (layout, memory) = lab::open(dir)?;
        let places = (0..memory.members.len()).map(|index| layout.place(index));
        let runs = places.into_iter().find(|place| lab::process::running(place).is_some());
        let socket = runs
            .ok_or_else(|| {
                Problem::of(&codes::LAB_STOPPED, "the lab cluster is not running; start it with: hsraft lab up")
            })?
            .socket;
        Ok((Some(LocalLab { layout, memory }), GlobalOptions { socket: Some(socket), address: None, ..global.clone() }))
    }
}

fn settings(args: &RunArgs, drill: &Drill, stage: Option<&DrillCluster>) -> Settings {
    let calm = match drill.act {
        // A leader hands over because of a slow disk at most once a minute (raft/src/membership/slow_disk.rs).
        FaultAction::SlowDisk => args.calm.max(Duration::from_secs(40)),
        _ => args.calm,
    };
    let hold = match drill.act {
        FaultAction::SlowDisk => Duration::from_secs(25),
        FaultAction::CutLeader | FaultAction::FullDisk | FaultAction::KillFollower => Duration::from_secs(10),
        FaultAction::IsolateMember => Duration::from_secs(45),
        FaultAction::VanishHost => Duration::from_secs(130),
        _ => Duration::from_secs(1),
    };
    let (round_trip, members) = stage.map_or((Duration::ZERO, 1), |stage| (stage.round_trip, stage.members.len()));
    // Each writer waits for its answer, which takes some syncs and up to six round trips through a follower.
    let writers = (args.writes as f64 * (round_trip * 6 + Duration::from_millis(150)).as_secs_f64()) as usize;
    let key = match (&args.recovery_key_file, stage.and_then(DrillCluster::lab_key)) {
        (Some(file), _) => restore::BackupKey::Recovery(file.clone()),
        (None, Some(file)) => restore::BackupKey::Sealing(file),
        (None, None) => restore::BackupKey::None,
    };
    Settings {
        repeats: args.repeats,
        hold: args.hold.unwrap_or(hold),
        steady: args.steady,
        calm,
        load: Load {
            writers_per_member: writers.div_ceil(members).clamp(2, WRITERS_PER_MEMBER_MAX),
            writes_per_second: args.writes,
            reads_per_second: 10,
            registrations_per_second: if stage.is_some_and(|stage| stage.lab.is_some()) { 2 } else { 0 },
            failover: true,
        },
        round_trip,
        slow_by: args.slow_by,
        time_limit: RECOVERY_TIMEOUT,
        key,
    }
}

const ABORT_IF: [&str; 3] = [
    "another member does not respond for 3 s",
    "more than 5% of the writes in the last 30 s fail",
    "write recovery takes more than three times the goal",
];

async fn conditions(stage: &DrillCluster, args: &RunArgs) -> (Option<ClusterStatus>, Vec<Condition>) {
    let status = stage.status().await;
    let before = PreflightInput {
        status: status.as_ref(),
        looks: stage.looks().await,
        check_backup: !args.no_backup_check && stage.lab.is_none(),
        despite_freeze: args.despite_freeze,
        now: files::now(),
    };
    let conditions = criteria::preflight(&before);
    (status, conditions)
}

fn plan_page(drill: &Drill, settings: &Settings, leader: Option<&str>, conditions: &[Condition]) -> String {
    let mut page = format!(
        "{} ({:?} risk)\n\n{}\n\nAction         {}\nTarget         {}\nRepeats        {}, each fault lasts {} s, {} \
         canary writes per second\nBlast radius   {}\nHealed by      {}\nAborts if      {}\n",
        drill.name,
        drill.risk,
        drill.hypothesis_at(settings.round_trip),
        drill.does,
        drill.target(leader.unwrap_or("unknown")),
        match settings.repeats {
            1 => "once".to_owned(),
            many => format!("{many} times"),
        },
        settings.hold.as_secs_f64(),
        settings.load.writes_per_second,
        drill.blast_radius,
        drill.heals,
        ABORT_IF.join("; "),
    )
    .replace("Medium risk", "medium risk")
    .replace("Low risk", "low risk")
    .replace("High risk", "high risk")
    .replace("Lab risk", "lab clusters only");
    for goal in drill.goals_at(settings.round_trip).iter().filter(|goal| !drill.goals.contains(goal)) {
        let limits = Vec::from_iter(
            goal.limits.each().map(|(stat, ms)| format!("{} ({})", report::quantity(ms, "ms"), stat.name())),
        );
        page += &format!("Goal           {} {}\n", report::figure_label(goal.figure), limits.join(", "));
    }
    if !conditions.is_empty() {
        page.push('\n');
    }
    for condition in conditions {
        page += &format!("{} {condition}\n", if condition.holds { "[+]" } else { "[-]" });
    }
    page
}

async fn plan(args: RunArgs, global: &GlobalOptions, output: Output) -> Result<i32, Problem> {
    let drill = find(&args.name)?;
    if drill.stage == catalogue::DrillScope::OwnLaboratory {
        let page = plan_page(drill, &settings(&args, drill, None), None, &[]);
        return output.show_native(&json!({ "name": drill.name, "may_begin": true }), || page).map(|()| exit::OK);
    }
    let (lab, global) = args.place.open(global)?;
    let ctx = CommandContext::open(&global, output)?;
    let mut stage = DrillCluster::open(&new_id(drill), &ctx, &global, lab).await?;
    let (status, conditions) = conditions(&stage, &args).await;
    let leader = status.and_then(|status| status.leader);
    let may_begin = conditions.iter().all(|condition| condition.holds);
    let settings = settings(&args, drill, Some(&stage));
    stage.end().await;
    let facts = json!({ "name": drill.name, "leader": leader, "may_begin": may_begin, "conditions": conditions });
    ctx.output.show_native(&facts, || plan_page(drill, &settings, leader.as_deref(), &conditions))?;
    Ok(if may_begin { exit::OK } else { exit::PREFLIGHT })
}

/// `20260901T100000Z-leader-kill`: sorts by time, says what.
fn new_id(drill: &Drill) -> String {
    let now = files::now().to_string();
    let time: String =
        now.split('.').next().unwrap_or(&now).chars().filter(|c| !matches!(c, '-' | ':' | 'Z')).collect();
    format!("{time}Z-{}", drill.name)
}

async fn run_drill(args: RunArgs, global: &GlobalOptions, output: Output) -> Result<i32, Problem> {
    let drill = find(&args.name)?;
    let id = new_id(drill);
    let records = args.place.records();
    let started = files::now();
    let mut cluster = None;
    let (settings, preflight, status, measured) = match drill.stage {
        catalogue::DrillScope::OwnLaboratory => {
            let settings = settings(&args, drill, None);
            output.notice(&plan_page(drill, &settings, None, &[]));
            if !(global.force || output.ask("Start the drill?")) {
                return super::users::declined_by(&output, "Nothing was changed").map(|()| exit::OK);
            }
            (settings, Vec::new(), None, disaster::run(&id, drill, args.base_port, &output).await?)
        }
        _ => {
            let (lab, global) = args.place.open(global)?;
            let ctx = CommandContext::open(&global, output.clone())?;
            let mut stage = DrillCluster::open(&id, &ctx, &global, lab).await?;
            let went = run_on_cluster(&args, drill, &mut stage, &ctx).await;
            cluster.insert(stage).end().await;
            match went? {
                Some(done) => done,
                None => return Ok(exit::OK),
            }
        }
    };
    let mut report = make_report(&args, drill, &id, started, &settings, preflight, status, &measured);
    if let Some(cluster) = cluster
        && !cluster.record(report.verdict).await
    {
        report.measured.integrity.canaries_left_behind = measured.found.acknowledged as usize;
    }
    report.findings = report::findings(&report.measured, measured.aborted.as_deref(), report.verdict != Verdict::Void);
    report.comparison = records.latest(drill.name).map(|before| report::compare(&report.measured.figures, &before));
    records.keep_history(&mut report, &measured.ops)?;
    let page = records.keep(&report)?;
    tracing::info!(drill = id, verdict = %report.verdict, "drill finished");
    output.show_native(&report, || {
        format!(
            "{}{}\nReport: {}\nShow it again: hsraft cluster drill report {id} --records {}\n",
            summary(&report),
            report.findings.iter().map(|one| format!("! {}\n", one.text)).collect::<String>(),
            page.display(),
            records.0.display(),
        )
    })?;
    Ok(match report.verdict {
        Verdict::Pass => exit::OK,
        Verdict::Fail => exit::FAILED,
        Verdict::Aborted | Verdict::Void => EXIT_INCONCLUSIVE,
    })
}

type FinishedRun = (Settings, Vec<Condition>, Option<ClusterStatus>, RunResult);

/// `None`: the user declined.
async fn run_on_cluster(
    args: &RunArgs,
    drill: &Drill,
    stage: &mut DrillCluster,
    ctx: &CommandContext,
) -> Result<Option<FinishedRun>, Problem> {
    if drill.stage == catalogue::DrillScope::Laboratory && stage.lab.is_none() {
        return Err(Problem::of(
            &codes::DRILL_LAB_ONLY,
            format!(
                "{} modifies the data directories of members, so it requires a lab cluster: pass --lab DIR",
                drill.name
            ),
        ));
    }
    let settings = settings(args, drill, Some(stage));
    if drill.act == FaultAction::RestoreBackup && matches!(settings.key, restore::BackupKey::None) {
        return Err(Problem::of(
            &codes::FLAG_MISSING,
            "this drill requires the recovery key: pass --recovery-key-file FILE",
        ));
    }
    let (status, conditions) = conditions(stage, args).await;
    let leader = status.as_ref().and_then(|status| status.leader.clone());
    ctx.output.notice(&plan_page(drill, &settings, leader.as_deref(), &conditions));
    if let Some(bad) = conditions.iter().find(|condition| !condition.holds) {
        let why = format!("the drill cannot start: {bad}");
        return Err(Problem::of(&codes::DRILL_REFUSED, why).exiting(exit::PREFLIGHT));
    }
    if !ctx.is_confirmed("Start the drill?") {
        super::users::declined(ctx, "Nothing was changed")?;
        return Ok(None);
    }
    stage.begin(args.despite_freeze).await?;
    let measured = run::run(stage, drill, &settings, &ctx.output).await;
    Ok(Some((settings, conditions, status, measured)))
}

/// Writes acknowledged in each half second.
fn half_seconds(ops: &[Operation]) -> Vec<u64> {
    let done = || ops.iter().filter(|op| op.kind == OperationKind::Write && op.ok);
    let last = done().map(|op| op.answered / 500_000).max();
    let mut counts = vec![0; last.map_or(0, |last| last as usize + 1)];
    done().for_each(|op| counts[(op.answered / 500_000) as usize] += 1);
    counts
}

#[expect(clippy::too_many_arguments, reason = "everything that is known of a run comes together here, once")]
fn make_report(
    args: &RunArgs,
    drill: &Drill,
    id: &str,
    started: state_machine::Timestamp,
    settings: &Settings,
    preflight: Vec<Condition>,
    status: Option<ClusterStatus>,
    measured: &RunResult,
) -> Report {
    let (measures, outcome) = evaluate(drill, settings, measured);
    let who = |name: &str| std::env::var(name).ok().filter(|text| !text.is_empty());
    let ms = |us: u64| us as f64 / 1000.0;
    Report {
        schema: report::SCHEMA.into(),
        id: id.into(),
        name: drill.name.into(),
        risk: format!("{:?}", drill.risk).to_lowercase(),
        env: if args.place.lab.is_some() || drill.risk == Risk::Lab { "lab".into() } else { args.env.clone() },
        operator: who("SUDO_USER").or_else(|| who("USER")).unwrap_or_else(|| "unknown".into()),
        approved_by: args.approved_by.clone(),
        started: started.to_string(),
        ended: files::now().to_string(),
        versions: versions(status.as_ref()),
        topology: topology(status.as_ref()),
        hypothesis: drill.hypothesis_at(settings.round_trip),
        preflight,
        steady_state: report::SteadyState {
            window_s: settings.steady.as_secs_f64(),
            writes_per_s: measured.steady_rate,
            write_p50_ms: ms(measured.steady_p50_us),
            write_p99_ms: ms(measured.steady_p99_us),
        },
        blast_radius: drill.blast_radius.into(),
        abort_if: ABORT_IF.map(str::to_owned).to_vec(),
        injection: report::Injection {
            kind: drill.name.into(),
            what: drill.does.into(),
            targets: measured.targets.clone(),
            healed_by: drill.heals.into(),
            repeats: settings.repeats,
            hold_s: settings.hold.as_secs_f64(),
        },
        timeline: measured.events.clone(),
        measured: measures,
        evidence: Vec::new(),
        comparison: None,
        verdict: criteria::verdict(outcome),
        aborted: measured.aborted.clone(),
        findings: Vec::new(),
    }
}

/// Holds what was measured against the goals of the drill.
fn evaluate(drill: &Drill, settings: &Settings, measured: &RunResult) -> (report::Measures, Outcome) {
    let goals = resilience::check(&drill.goals_at(settings.round_trip), &measured.figures);
    let own_lab = drill.stage == catalogue::DrillScope::OwnLaboratory;
    let (states, at_revision) = match measured.hashes.first() {
        Some((_, revision, hash))
            if measured.hashes.len() == measured.members
                && measured.hashes.iter().all(|(_, other, _)| other == revision) =>
        {
            (Some(measured.hashes.iter().all(|(_, _, other)| other == hash)), *revision)
        }
        _ => (None, 0),
    };
    // Of the baseline: a rate that falls later is an effect of the fault.
    let floor = own_lab || measured.steady_rate >= MIN_WRITES_PER_SECOND;
    let outcome = Outcome {
        lost: if measured.loss_allowed { 0 } else { measured.found.missing.len() as u64 },
        stale: measured.stale,
        differ: states == Some(false),
        aborted: measured.aborted.is_some(),
        not_recovered: measured.not_recovered,
        floor,
        goals_met: goals.iter().all(|check| check.met),
    };
    let measures = report::Measures {
        figures: measured.figures.clone(),
        goals,
        rpo: report::Rpo {
            acked: measured.found.acknowledged,
            missing: measured.found.missing.len() as u64,
            allowed: measured.loss_allowed,
            missing_examples: measured.found.missing.iter().take(10).cloned().collect(),
            ambiguous: measured.found.ambiguous,
            ambiguous_applied: measured.found.ambiguous_done,
            stale_reads: measured.stale,
            reads: Some(
                measured.ops.iter().filter(|op| op.kind == resilience::OperationKind::Read && op.ok).count() as u64
            ),
        },
        errors: measured.errors.clone(),
        elections: measured.elections,
        terms: measured.terms,
        integrity: report::Integrity { state_hash_equal: states, at_revision, canaries_left_behind: 0 },
        canary: report::Canary {
            writes_per_s: measured.rate,
            floor_per_s: if own_lab { 0.0 } else { MIN_WRITES_PER_SECOND },
        },
        writes_each_half_second: half_seconds(&measured.ops),
    };
    (measures, outcome)
}

fn versions(status: Option<&ClusterStatus>) -> BTreeMap<String, String> {
    let this = api::version::this();
    let mut versions = BTreeMap::from([
        ("driver".to_owned(), this.hsraft),
        ("commit".to_owned(), this.commit),
        ("build".to_owned(), if cfg!(debug_assertions) { "debug" } else { "release" }.to_owned()),
    ]);
    for member in status.map(|status| status.members.as_slice()).unwrap_or_default() {
        versions.insert(member.name.clone(), member.version.clone());
    }
    if let Some(kernel) = files::read(std::path::Path::new("/proc/sys/kernel/osrelease")).ok().flatten() {
        versions.insert("kernel".into(), kernel.trim().into());
    }
    versions
}

fn topology(status: Option<&ClusterStatus>) -> Vec<report::TopologyMember> {
    let one = |member: &api::cluster::MemberInfo| report::TopologyMember {
        id: member.id,
        name: member.name.clone(),
        role: if member.state == "leader" { "leader".into() } else { member.role.clone() },
        addr: member.peer_address.clone(),
        clients: member.nodes,
    };
    status.map(|status| status.members.iter().map(one).collect()).unwrap_or_default()
}

/// The verdict and what it rests on, in some lines.
fn summary(report: &Report) -> String {
    let mut table = Table::new(["What", "Goal", "Measured", ""]);
    report::goal_rows(report).into_iter().for_each(|row| table.row(row));
    let (headline, states) = (report::headline(report), report::states(report));
    format!("\n{}: {headline}\n\n{}{states}\n\n", report.verdict, table.render())
}

fn show(args: &ReportArgs, output: &Output) -> Result<(), Problem> {
    let report = args.place.records().find(args.id.as_deref())?;
    match output.format {
        Format::Human | Format::Markdown => output.write(&report::markdown(&report)),
        Format::Html => output.write(&html::page(&report)),
        Format::Json | Format::JsonLine | Format::Yaml => output.as_is(&report),
    }
}

async fn stop(place: &DrillTargetArgs, global: &GlobalOptions, output: Output) -> Result<(), Problem> {
    let (lab, global) = place.open(global)?;
    let ctx = CommandContext::open(&global, output)?;
    let mut stage = DrillCluster::open("stop", &ctx, &global, lab).await?;
    let mut ended = 0;
    for member in stage.members.iter() {
        ended += usize::from(member.client.delete::<serde_json::Value>("/api/v1/cluster/drill").await.is_ok());
    }
    let message = format!("stopped the drill on {ended} of {} members", stage.members.len());
    stage.end().await;
    ctx.output.done(&message)
}
