//! Figures against goals, for people and for programs (`hsraft.torture/v1`).

use std::{fmt::Write, path::Path, time::Duration};

use anyhow::{Context, Result};
use resilience::{Figure, Limits, Statistic};
use serde::Serialize;
use serde_json::{Value, json};
use world::World;

use crate::harness::read_text;

/// The version of the JSON form.
pub const SCHEMA: &str = "hsraft.torture/v1";
/// A goal is judged by at least so many repetitions.
pub const REPEATS_MIN: usize = 50;

/// A measurement against its goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    Pass,
    Miss,
    /// Something was lost, or answered twice.
    Fail,
    /// Too little happened for any judgement.
    Void,
    /// Not possible on this machine.
    Skip,
}

/// One measured thing.
#[derive(Clone, Debug, Serialize)]
pub struct Measurement {
    /// R1, R2, …; faults without a goal have a name.
    pub id: String,
    pub what: String,
    pub goal: Limits,
    /// In microseconds.
    #[serde(skip)]
    samples: Vec<u64>,
    pub count: usize,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub max_ms: f64,
    /// Duration of the whole measurement, on the first of those that belong together.
    pub seconds: Option<u64>,
    pub verdict: Verdict,
    /// Counts and remarks, by name.
    pub notes: serde_json::Map<String, Value>,
    /// Why it failed, was skipped or is void; what was missed.
    pub because: Vec<String>,
}

impl Measurement {
    pub fn new(id: &str, what: &str, goal: Limits) -> Measurement {
        let (samples, notes, because) = (Vec::new(), serde_json::Map::new(), Vec::new());
        let (id, what, verdict, count, seconds) = (id.into(), what.into(), Verdict::Void, 0, None);
        let (p50_ms, p99_ms, max_ms) = (0.0, 0.0, 0.0);
        Measurement { id, what, goal, samples, count, p50_ms, p99_ms, max_ms, seconds, verdict, notes, because }
    }

    /// A figure that cannot be had here.
    pub fn skipped(id: &str, what: &str, why: impl Into<String>) -> Measurement {
        let mut figure = Measurement::new(id, what, Limits::default());
        figure.verdict = Verdict::Skip;
        figure.because.push(why.into());
        figure
    }

    /// One repetition's time.
    pub fn took(&mut self, time: Duration) {
        self.samples.push(time.as_micros() as u64);
    }

    /// A count or a remark.
    pub fn note(&mut self, name: &str, value: impl Into<Value>) {
        self.notes.insert(name.into(), value.into());
    }

    /// The largest of some times, as a remark.
    pub fn note_longest(&mut self, name: &str, time: Duration) {
        let before = self.notes.get(name).and_then(Value::as_u64).unwrap_or_default();
        self.note(name, before.max(time.as_millis() as u64));
    }

    /// Something that must never be.
    pub fn fail(&mut self, why: impl Into<String>) {
        self.verdict = Verdict::Fail;
        self.because.push(why.into());
    }

    /// Computes and judges; fewer than `enough` repetitions are VOID.
    pub fn judged(mut self, enough: usize) -> Measurement {
        let figure = Figure::of("us", self.samples.clone()).unwrap_or_default();
        let ms = |statistic| figure.get(statistic) as f64 / 1e3;
        self.count = self.samples.len();
        [self.p50_ms, self.p99_ms, self.max_ms] = [Statistic::P50, Statistic::P99, Statistic::Max].map(ms);
        if matches!(self.verdict, Verdict::Skip | Verdict::Fail) {
            return self;
        }
        for (statistic, limit) in self.goal.each().filter(|(statistic, limit)| ms(*statistic) > *limit as f64) {
            self.because.push(format!("{} {:.0} ms, goal {limit} ms", statistic.name(), ms(statistic)));
        }
        self.verdict = match () {
            () if self.count < enough => {
                self.because.push(format!("{} repetitions, {enough} are needed", self.count));
                Verdict::Void
            }
            () if self.because.is_empty() => Verdict::Pass,
            () => Verdict::Miss,
        };
        self
    }
}

/// What the figures were measured under.
#[derive(Clone, Debug, Serialize)]
pub struct Conditions {
    pub seed: u64,
    pub program: String,
    pub profile: String,
    pub cores: usize,
    /// Runnable processes over the last minute, when it began; and when it ended.
    pub load_before: String,
    pub load_after: String,
    pub kernel: String,
    pub memory_mb: u64,
    /// Unix time in seconds, when it began.
    pub began: u64,
    pub took_seconds: u64,
}

/// A whole run.
pub struct Report {
    pub conditions: Conditions,
    pub figures: Vec<Measurement>,
    world: World,
}

fn load() -> String {
    read_text(Path::new("/proc/loadavg")).split_whitespace().take(3).collect::<Vec<_>>().join(" ")
}

impl Report {
    /// Begins; `program` is what `hsraft version` says, `profile` how it was built.
    pub fn begin(world: &World, seed: u64, program: String, profile: &str) -> Report {
        let memory = read_text(Path::new("/proc/meminfo"));
        let total = memory.split_whitespace().nth(1).and_then(|kilobytes| kilobytes.parse::<u64>().ok());
        let conditions = Conditions {
            seed,
            program,
            profile: profile.into(),
            cores: std::thread::available_parallelism().map_or(0, usize::from),
            load_before: load(),
            load_after: String::new(),
            kernel: read_text(Path::new("/proc/sys/kernel/osrelease")).trim().into(),
            memory_mb: total.unwrap_or_default() / 1024,
            began: world.clock.now_ms() / 1000,
            took_seconds: 0,
        };
        Report { conditions, figures: Vec::new(), world: world.clone() }
    }

    /// Adds a measurement and prints it, so that a long run can be followed.
    pub fn add(&mut self, figure: Measurement) {
        println!("{}", line(&figure));
        self.figures.push(figure);
    }

    /// Notes what the figures since `first` took together.
    pub fn took(&mut self, first: usize, time: Duration) {
        if let Some(figure) = self.figures.get_mut(first) {
            figure.seconds = Some(time.as_secs());
        }
    }

    /// Nothing failed. A miss is a number that should be better; a failure is a broken promise.
    pub fn holds(&self) -> bool {
        self.figures.iter().all(|figure| !matches!(figure.verdict, Verdict::Fail | Verdict::Void))
    }

    /// It holds, and nothing was slower than its goal.
    pub fn meets_goals(&self) -> bool {
        self.holds() && self.figures.iter().all(|figure| figure.verdict != Verdict::Miss)
    }

    pub fn to_json(&self) -> Value {
        let misses: Vec<String> = self
            .figures
            .iter()
            .filter(|figure| figure.verdict == Verdict::Miss)
            .map(|figure| figure.id.clone())
            .collect();
        json!({ "schema": SCHEMA, "conditions": self.conditions, "figures": self.figures, "misses": misses, "holds": self.holds() })
    }

    pub fn to_text(&self) -> String {
        let Conditions {
            seed, program, profile, cores, load_before, load_after, kernel, memory_mb, took_seconds, ..
        } = &self.conditions;
        let mut text = format!(
            "torture: {program} ({profile}), seed {seed}, {cores} cores, {memory_mb} MB, Linux {kernel}, load {load_before} \
             before and {load_after} after, {took_seconds} s\n\n"
        );
        for figure in &self.figures {
            let _ = writeln!(text, "{}", line(figure));
        }
        text.push_str("\nwhat     repetitions  seconds\n");
        for figure in self.figures.iter().filter(|figure| figure.seconds.is_some()) {
            let Measurement { id, count, seconds, .. } = figure;
            let _ = writeln!(text, "{id:<8} {count:>11} {:>8}", seconds.unwrap_or_default());
        }
        text
    }

    /// Writes `<path>` as text and `<path>.json` as JSON.
    pub fn write(&mut self, path: &Path) -> Result<()> {
        self.conditions.load_after = load();
        self.conditions.took_seconds = (self.world.clock.now_ms() / 1000).saturating_sub(self.conditions.began);
        let mut json = path.as_os_str().to_owned();
        json.push(".json");
        let bytes = serde_json::to_vec_pretty(&self.to_json())?;
        self.world.disk.write(path, self.to_text().as_bytes()).with_context(|| path.display().to_string())?;
        self.world.disk.write(Path::new(&json), &bytes).with_context(|| format!("{json:?}"))
    }
}

/// One measurement on one line, followed by its remarks.
fn line(figure: &Measurement) -> String {
    let verdict = match figure.verdict {
        Verdict::Pass => "PASS",
        Verdict::Miss => "MISS",
        Verdict::Fail => "FAIL",
        Verdict::Void => "VOID",
        Verdict::Skip => "SKIP",
    };
    let Measurement { id, what, count, p50_ms, p99_ms, max_ms, goal, .. } = figure;
    let mut text = format!("{verdict} {id:<4} {what}");
    if *count > 0 {
        let _ = write!(text, ": {count} times, p50 {p50_ms:.0} ms, p99 {p99_ms:.0} ms, max {max_ms:.0} ms");
    }
    let goals: Vec<String> = goal.each().map(|(statistic, limit)| format!("{} {limit}", statistic.name())).collect();
    if !goals.is_empty() {
        let _ = write!(text, " (goal {} ms)", goals.join(", "));
    }
    if !figure.notes.is_empty() {
        let notes: Vec<String> = figure.notes.iter().map(|(name, value)| format!("{name} {value}")).collect();
        let _ = write!(text, "; {}", notes.join(", "));
    }
    for why in &figure.because {
        let _ = write!(text, "\n     {why}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(times: &[u64], goal: Limits) -> Measurement {
        let mut figure = Measurement::new("R1", "leader killed", goal);
        times.iter().for_each(|millis| figure.took(Duration::from_millis(*millis)));
        figure
    }

    #[test]
    fn judges_by_the_goal_and_by_how_often() {
        let good = figure(&[1, 2, 3, 4, 100], Limits::all("R1", 3, 100, 100)).judged(5);
        assert_eq!((good.verdict, good.p50_ms, good.p99_ms), (Verdict::Pass, 3.0, 100.0));
        let miss = figure(&[1, 2, 3], Limits::p99("R1", 2)).judged(3);
        assert_eq!((miss.verdict, miss.because.as_slice()), (Verdict::Miss, &["p99 3 ms, goal 2 ms".to_owned()][..]));
        assert_eq!(figure(&[1], Limits::p99("R1", 2)).judged(2).verdict, Verdict::Void);
        let mut lost = figure(&[1], Limits::p99("R1", 2));
        lost.fail("user 7 was acknowledged and is gone");
        assert_eq!(lost.judged(1).verdict, Verdict::Fail, "what was lost cannot be made good by being fast");
    }

    #[test]
    fn a_skip_passes_a_miss_fails_the_goals_and_a_void_fails() {
        let world = world::real::world();
        let mut report = Report::begin(&world, 7, "hsraft".into(), "debug");
        report.add(Measurement::skipped("F5", "stopped at every failpoint", "a release has none"));
        assert!(report.meets_goals());
        report.add(figure(&[3], Limits::p99("R1", 2)).judged(1));
        assert!(report.holds() && !report.meets_goals());
        report.add(figure(&[], Limits::default()).judged(1));
        assert!(!report.holds());
        assert_eq!(report.to_json()["schema"], SCHEMA);
    }
}
