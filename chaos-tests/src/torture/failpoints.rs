//! Every named point of the code, one after the other: a member is stopped there, comes back, and nothing is lost.
//!
//! The list is read from the sources, so that a point that is never reached fails the run. A scenario leads to a point:
//! traffic, an election, a start, a join. It counts when the member logs that it reached the point. After that the
//! member starts again without the point, the cluster becomes healthy, each member takes a write, and what all members
//! hold is compared.

mod scenarios;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use resilience::Limits;
use tokio::time::{Instant, sleep};

use self::scenarios::Scenario;
use super::{
    SplitMix64,
    canaries::TestClients,
    cluster_network::ClusterNetwork,
    consistency,
    process_cluster::{ClusterPlan, ProcessCluster, TIMEOUT},
    report::{Measurement, Report, Verdict},
};

/// The fewest points a run must know of.
pub const FAILPOINTS_MIN: usize = 40;
/// A restart after a failpoint takes no longer than this.
const RESTART: Limits = Limits::max("F5", 15_000);
/// Entries between two snapshots where the log is to be archived, or a member must catch up without a snapshot.
const LONG_LOG: u64 = 10_000;
/// After so many visits, what the members hold is compared.
const TRUTH_EVERY: usize = 6;

/// A point as the sources have it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Failpoint {
    pub name: String,
    /// It can return an error.
    pub returns: bool,
}

/// All points of the workspace this program was built from.
pub fn find_failpoints() -> Result<Vec<Failpoint>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace is one folder up")?;
    let mut found = BTreeMap::new();
    let mut folders: Vec<PathBuf> = ["raft", "node", "admin", "derp"].iter().map(|room| root.join(room)).collect();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|ending| ending == "rs") {
                let bytes = world::real::world().disk.read(&path)?.unwrap_or_default();
                for point in in_source(&String::from_utf8_lossy(&bytes)) {
                    ensure!(found.insert(point.name.clone(), point).is_none(), "a point is named twice in {path:?}");
                }
            }
        }
    }
    Ok(found.into_values().collect())
}

fn in_source(text: &str) -> Vec<Failpoint> {
    let code: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let calls = code.split("failpoint!(").skip(1);
    let point = |call: &str| {
        let (name, rest) = call.trim_start().strip_prefix('"')?.split_once('"')?;
        Some(Failpoint { name: name.to_owned(), returns: rest.trim_start().starts_with(',') })
    };
    calls.filter_map(point).collect()
}

/// What happens at a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailpointAction {
    /// The process ends there, as under `kill -9`.
    Abort,
    /// The step fails.
    Return,
    Panic,
    /// The thread stands still for longer than an election.
    Pause,
}

impl FailpointAction {
    pub fn word(self) -> &'static str {
        match self {
            FailpointAction::Abort => "abort",
            FailpointAction::Return => "return",
            FailpointAction::Panic => "panic",
            FailpointAction::Pause => "pause",
        }
    }
}

/// Options of a run.
pub struct FailpointRequest<'a> {
    pub seed: u64,
    /// A program with points; those of a release have none.
    pub program: &'a Path,
    pub actions: &'a [FailpointAction],
    /// Only points whose name has this in it.
    pub filter: &'a str,
    /// Visits at most; the seed chooses which.
    pub visits: usize,
}

/// Why this program has no points; nothing when it has.
pub async fn why_no_points(program: &Path) -> Result<Option<String>> {
    let mut command = tokio::process::Command::new(program);
    let output = command.arg("version").env("HSRAFT_FAILPOINTS", "no such words").output().await?;
    let obeys = output.status.code() == Some(2);
    Ok((!obeys).then(|| format!("{} was built without the feature failpoints", program.display())))
}

/// How a process ends that cannot go on.
const FATAL: i32 = 70;

/// All visits; what they found goes to the report.
pub async fn run(options: &FailpointRequest<'_>, report: &mut Report) -> Result<()> {
    if let Some(why) = why_no_points(options.program).await? {
        report.add(Measurement::skipped("F5", "stopped at every failpoint", why));
        return Ok(());
    }
    let all = find_failpoints()?;
    ensure!(all.len() >= FAILPOINTS_MIN, "only {} failpoints in the sources", all.len());
    let mut visits: Vec<(Scenario, Failpoint, FailpointAction)> = Vec::new();
    for point in all.iter().filter(|point| point.name.contains(options.filter)) {
        for action in options.actions.iter().filter(|action| **action != FailpointAction::Return || point.returns) {
            visits.push((Scenario::of(&point.name), point.clone(), *action));
        }
    }
    if options.visits < visits.len() {
        // The short form keeps to what comes by quickly.
        visits.retain(|(scene, ..)| *scene <= Scenario::Start);
    }
    let mut rng = SplitMix64(options.seed);
    visits = rng.shuffled(visits);
    visits.truncate(options.visits);
    // Scenarios with their own cluster last: until then the running one is used.
    visits.sort_by_key(|(scene, ..)| *scene);

    let mut figure = Measurement::new("F5", "stopped at a failpoint: until the cluster is whole again", RESTART);
    let mut stage = FailpointCluster::up(options.program).await?;
    let mut reached = std::collections::BTreeSet::new();
    for (number, (scene, point, action)) in visits.iter().enumerate() {
        if matches!(scene, Scenario::Truncation | Scenario::LogArchive) && stage.cluster.plan.snapshot_every < LONG_LOG
        {
            stage.compare_members(&mut figure).await?;
            stage = FailpointCluster::with(options.program, LONG_LOG).await?;
        }
        let visited = stage.visit(*scene, point, *action).await;
        match visited {
            Ok(took) => {
                println!("{} {}: whole again after {:.1} s", point.name, action.word(), took.as_secs_f64());
                reached.insert(point.name.clone());
                figure.took(took);
            }
            Err(error) => {
                println!("{} {}: {error:#}", point.name, action.word());
                let first = format!("{error:#}").lines().next().unwrap_or_default().to_owned();
                figure.fail(format!("{} {}: {first}", point.name, action.word()));
                // Its state is unknown, so the next visit begins with another cluster.
                stage = FailpointCluster::up(options.program).await?;
            }
        }
        if number % TRUTH_EVERY == TRUTH_EVERY - 1 {
            stage.compare_members(&mut figure).await?;
        }
    }
    stage.compare_members(&mut figure).await?;
    let asked: std::collections::BTreeSet<_> = visits.iter().map(|(_, point, _)| point.name.clone()).collect();
    figure.note("points", all.len());
    figure.note("points_asked", asked.len());
    figure.note("points_reached", reached.len());
    let missed: Vec<_> = asked.difference(&reached).cloned().collect();
    if !missed.is_empty() {
        figure.fail(format!("never reached: {}", missed.join(", ")));
    }
    if figure.verdict != Verdict::Fail {
        figure.note("lost", 0);
    }
    report.add(figure.judged(visits.len().min(1)));
    Ok(())
}

/// A cluster with test clients, and what is needed to stop its members at a failpoint.
pub struct FailpointCluster {
    cluster: ProcessCluster,
    canaries: TestClients,
    program: PathBuf,
}

impl FailpointCluster {
    async fn up(program: &Path) -> Result<FailpointCluster> {
        // Snapshots and purges come every second or two, and backups are kept.
        FailpointCluster::with(program, 100).await
    }

    async fn with(program: &Path, snapshot_every: u64) -> Result<FailpointCluster> {
        let plan =
            ClusterPlan { snapshot_every, backups: true, program: Some(program.to_owned()), ..ClusterPlan::three() };
        let cluster = ProcessCluster::up(plan, ClusterNetwork::Loopback).await?;
        let canaries = TestClients::start(&cluster, "f");
        Ok(FailpointCluster { cluster, canaries, program: program.to_owned() })
    }

    /// Runs the scenario until the point is reached, and restarts all members; returns how long that took.
    async fn visit(&mut self, scene: Scenario, point: &Failpoint, action: FailpointAction) -> Result<Duration> {
        if let Some(took) = self.visit_alone(scene, point, action).await? {
            return Ok(took);
        }
        let marks: Vec<usize> = (0..self.cluster.members.len()).map(|member| self.cluster.log(member).len()).collect();
        let by = self.play(scene, point, action, &marks).await?;
        let by = by.with_context(|| format!("no member reached it in {scene:?}"))?;
        self.come_back(by, scene, point, action).await
    }

    async fn come_back(
        &mut self,
        by: usize,
        scene: Scenario,
        point: &Failpoint,
        action: FailpointAction,
    ) -> Result<Duration> {
        // After an error the process may end a moment later; after an abort it has. A joining one was restarted.
        if action == FailpointAction::Abort && scene != Scenario::Churn {
            let status = self.cluster.exit(by, Duration::from_secs(5)).await?;
            ensure!(status.code().is_none(), "the abort ended with {status}");
        } else {
            sleep(Duration::from_millis(300)).await;
        }
        let since = Instant::now();
        self.disarm(&point.name).await?;
        self.forget_ended()?;
        if let Err(error) = self.cluster.start_all().await {
            // On a busy machine an error ends its process later than it was looked for. That may happen once.
            let late = matches!(self.cluster.ended(by), Ok(Some(status)) if status.code() == Some(FATAL));
            ensure!(late, "{error:#}");
            self.forget_ended()?;
            self.cluster.start_all().await?;
        }
        for member in 0..self.cluster.plan.members {
            let name = format!(
                "after-{}-{}-{member}-{}",
                point.name.replace('.', "-"),
                action.word(),
                self.cluster.world.entropy.u64()
            );
            let body = serde_json::json!({ "name": name.to_lowercase().replace('_', "-") });
            let written = self.cluster.api(member).post("/api/v1/user", &body, Duration::from_secs(15)).await;
            written.with_context(|| format!("{} takes no write afterwards", self.cluster.members[member].name))?;
        }
        Ok(since.elapsed())
    }

    /// Forgets processes that have ended; none may have been quarantined.
    fn forget_ended(&mut self) -> Result<()> {
        for member in 0..self.cluster.plan.members {
            if self.cluster.members[member].process.is_none() {
                continue;
            }
            if let Some(status) = self.cluster.ended(member)? {
                let name = &self.cluster.members[member].name;
                let log = self.cluster.log_end(member);
                ensure!(status.code() != Some(40), "{name} was quarantined:\n{log}");
                self.cluster.members[member].process = None;
            }
        }
        Ok(())
    }

    async fn compare_members(&mut self, figure: &mut Measurement) -> Result<()> {
        let next = TestClients::start(&self.cluster, &format!("f{}", self.cluster.world.entropy.below(1 << 40)));
        let (log, races) = std::mem::replace(&mut self.canaries, next).stop().await;
        // The next test clients write meanwhile, so members may differ.
        let found = consistency::find_violations(&self.cluster, &log, &races).await?;
        found.broken.into_iter().for_each(|what| figure.fail(what));
        Ok(())
    }

    /// Arms a point in a running member.
    async fn arm(&mut self, member: usize, text: &str) -> Result<()> {
        let path = self.cluster.members[member].folder.join("failpoints");
        self.cluster.world.disk.write(&path, text.as_bytes())?;
        let deadline = Instant::now() + TIMEOUT;
        while path.exists() {
            if self.cluster.ended(member)?.is_some() {
                std::fs::remove_file(&path)?;
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("{} does not read {}", self.cluster.members[member].name, path.display());
            }
            sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }

    async fn disarm(&mut self, name: &str) -> Result<()> {
        for member in self.cluster.running() {
            self.arm(member, &format!("{name}=off")).await?;
        }
        Ok(())
    }

    /// Waits until a member logs that it reached the point; returns which.
    async fn who_reached(
        &mut self,
        point: &str,
        action: FailpointAction,
        marks: &[usize],
        within: Duration,
    ) -> Option<usize> {
        let line = format!("failpoint {point} reached: {}", action.word());
        let deadline = Instant::now() + within;
        loop {
            for (member, mark) in marks.iter().enumerate() {
                if self.cluster.log(member).get(*mark..).is_some_and(|new| new.contains(&line)) {
                    return Some(member);
                }
            }
            if Instant::now() > deadline {
                return None;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_are_found_in_code_and_not_in_comments() {
        let text = "/// `failpoint!(\"doc.comment\")`\nworld::failpoint!(\"a.b\");\nworld::failpoint!(\n  \"c.d\",\n  |e| Err(e)\n);";
        let found = in_source(text);
        let names: Vec<_> = found.iter().map(|point| (point.name.as_str(), point.returns)).collect();
        assert_eq!(names, [("a.b", false), ("c.d", true)]);
    }

    #[test]
    fn there_are_enough_of_them() {
        assert!(find_failpoints().unwrap().len() >= FAILPOINTS_MIN);
    }
}
