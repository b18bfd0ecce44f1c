//! Preflight checks, abort conditions and verdicts of drills. Pure.

use api::{
    cluster::{ClusterStatus, ClusterVerdict as Health, DrillStatus},
    problem::Problem,
};
use serde::{Deserialize, Serialize};
use state_machine::{Timestamp, counted};

/// How a drill ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Verdict {
    Pass,
    Fail,
    /// Stopped for a reason other than its own fault; the goals were not evaluated.
    Aborted,
    /// The canaries were too slow for a meaningful result.
    Void,
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Verdict::Pass => "PASS",
            Verdict::Fail => "FAIL",
            Verdict::Aborted => "ABORTED",
            Verdict::Void => "VOID",
        })
    }
}

/// What came of a drill.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// Acknowledged writes that a member does not have.
    pub lost: u64,
    /// Linearizable reads that did not see what was acknowledged before.
    pub stale: u64,
    /// The members came to different states.
    pub differ: bool,
    pub aborted: bool,
    /// It was aborted because the cluster did not recover from the drill's own fault.
    pub not_recovered: bool,
    /// The canaries reached the minimum rate.
    pub floor: bool,
    pub goals_met: bool,
}

/// Lost writes and a failed recovery count first; then an abort, too little load and missed goals, in this order.
pub fn verdict(outcome: Outcome) -> Verdict {
    match outcome {
        Outcome { lost: 1.., .. } | Outcome { stale: 1.., .. } | Outcome { differ: true, .. } => Verdict::Fail,
        Outcome { not_recovered: true, .. } => Verdict::Fail,
        Outcome { aborted: true, .. } => Verdict::Aborted,
        Outcome { floor: false, .. } => Verdict::Void,
        Outcome { goals_met: false, .. } => Verdict::Fail,
        _ => Verdict::Pass,
    }
}

/// A higher share of failed writes over [`ERRORS_OVER_US`] aborts the drill.
pub const ERROR_SHARE: f64 = 0.05;
pub const ERRORS_OVER_US: u64 = 30_000_000;
/// A member that does not answer for so long is not well.
pub const UNWELL_US: u64 = 3_000_000;
/// A recovery may take so many times its goal.
pub const RTO_TIMES: u64 = 3;

/// The state in the middle of a drill. Times in microseconds.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// Members other than the broken one, and since when each does not answer; none: it does.
    pub silent_for: Vec<(String, Option<u64>)>,
    /// Failed and all writes of the last [`ERRORS_OVER_US`], the broken member's left out.
    pub writes: (u64, u64),
    /// How long they were watched.
    pub watched: u64,
    /// Since the fault, while writes are not back; none: they are.
    pub outage: Option<u64>,
    /// What the outage may take; none: no goal.
    pub goal: Option<u64>,
}

/// Why a run ends early.
#[derive(Debug, PartialEq, Eq)]
pub enum Abort {
    /// The cluster has not done what was expected. During a fault, that fails the drill.
    Failed(String),
    /// The run proves nothing.
    Inconclusive(String),
}

impl From<Problem> for Abort {
    fn from(problem: Problem) -> Abort {
        Abort::Failed(problem.to_string())
    }
}

/// The reason to abort now, if any.
pub fn abort(facts: &Progress) -> Option<Abort> {
    let unwell = facts.silent_for.iter().find(|(_, silence)| silence.is_some_and(|silence| silence > UNWELL_US));
    if let Some((name, silence)) = unwell {
        let secs = silence.unwrap_or_default() / 1_000_000;
        return Some(Abort::Inconclusive(format!(
            "{name} has not responded for {secs} s, although no fault was injected there"
        )));
    }
    let (failed, all) = facts.writes;
    if facts.watched >= ERRORS_OVER_US && all > 0 && failed as f64 > all as f64 * ERROR_SHARE {
        return Some(Abort::Failed(format!("{failed} of {all} writes in the last 30 s failed, which is more than 5%")));
    }
    match (facts.outage, facts.goal) {
        (Some(outage), Some(goal)) if outage > goal * RTO_TIMES => Some(Abort::Failed(format!(
            "writes have not recovered after {} ms, three times the goal of {} ms",
            outage / 1000,
            goal / 1000
        ))),
        _ => None,
    }
}

/// A drill needs a backup that is younger than this.
const BACKUP_AGE_MS: u64 = 15 * 60 * 1000;

/// One condition and whether it holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Condition {
    pub name: String,
    pub holds: bool,
    pub text: String,
}

impl std::fmt::Display for Condition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.name, self.text)
    }
}

/// What is looked at before anything is broken.
#[derive(Debug, Default)]
pub struct PreflightInput<'a> {
    pub status: Option<&'a ClusterStatus>,
    /// What each member says, by name, or why it does not.
    pub looks: Vec<(String, Result<DrillStatus, String>)>,
    pub check_backup: bool,
    pub despite_freeze: bool,
    pub now: Timestamp,
}

/// Every condition of a beginning.
pub fn preflight(before: &PreflightInput<'_>) -> Vec<Condition> {
    let mut all = Vec::new();
    let mut add = |name: &str, bad: Option<String>, good: &str| {
        all.push(Condition { name: name.into(), holds: bad.is_none(), text: bad.unwrap_or_else(|| good.into()) });
    };
    let Some(status) = before.status else {
        add("healthy", Some("no member responds".into()), "");
        return all;
    };
    let reasons = (status.verdict != Health::Healthy).then(|| status.reasons.join("; "));
    add("healthy", reasons, "all members are healthy");
    let spare = status.summary.can_lose;
    let thin = spare.is_none_or(|spare| spare < 1).then(|| "one more failure would stop the cluster".to_owned());
    add("failure tolerance", thin, &format!("{} can fail", counted(spare.unwrap_or_default(), "more member")));

    let silent = before.looks.iter().find_map(|(name, look)| Some(format!("{name}: {}", look.as_ref().err()?)));
    add("reachable", silent, "every member responds");
    let shut = names(&before.looks, |look| look.as_ref().is_ok_and(|look| !look.allowed));
    add(
        "drills enabled",
        describe("does not allow drills (set cluster.drills: true and restart it)", &shut),
        "every member allows drills",
    );
    let busy = names(&before.looks, |look| look.as_ref().is_ok_and(|look| look.drill.is_some()));
    add("no other drill", describe("is already running a drill", &busy), "no drill is running");
    let frozen = names(&before.looks, |look| look.as_ref().is_ok_and(|look| look.frozen_until.is_some()));
    let frozen = describe("is in a freeze window (cluster.drills_freeze)", &frozen).filter(|_| !before.despite_freeze);
    add("no freeze window", frozen, "no freeze window is active");

    let age = status.summary.backup_at.map(|at| before.now.0.saturating_sub(at.0));
    let old = match age {
        Some(age) if age <= BACKUP_AGE_MS => None,
        Some(age) => Some(format!("the newest backup is {} minutes old", age / 60_000)),
        None => Some("no member writes backups".into()),
    };
    match before.check_backup {
        true => add("backup", old, "the newest backup is less than 15 minutes old"),
        false => add("backup", None, "skipped (--no-backup-check)"),
    }
    all
}

fn names(
    looks: &[(String, Result<DrillStatus, String>)],
    is: impl Fn(&Result<DrillStatus, String>) -> bool,
) -> Vec<&str> {
    looks.iter().filter(|(_, look)| is(look)).map(|(name, _)| name.as_str()).collect()
}

fn describe(what: &str, names: &[&str]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{} {what}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::cluster::ClusterSummary;

    #[test]
    fn verdicts() {
        let fine = Outcome { floor: true, goals_met: true, ..Outcome::default() };
        for (outcome, expected) in [
            (fine, Verdict::Pass),
            (Outcome { goals_met: false, ..fine }, Verdict::Fail),
            (Outcome { floor: false, ..fine }, Verdict::Void),
            (Outcome { floor: false, goals_met: false, ..fine }, Verdict::Void),
            (Outcome { aborted: true, floor: false, ..fine }, Verdict::Aborted),
            (Outcome { lost: 1, aborted: true, floor: false, ..fine }, Verdict::Fail),
            (Outcome { aborted: true, not_recovered: true, ..fine }, Verdict::Fail),
            (Outcome { stale: 1, ..fine }, Verdict::Fail),
            (Outcome { differ: true, floor: false, ..fine }, Verdict::Fail),
        ] {
            assert_eq!(verdict(outcome), expected, "{outcome:?}");
        }
    }

    #[test]
    fn broken_off_when_it_goes_too_far() {
        let calm = Progress {
            silent_for: vec![("hs2".into(), None), ("hs3".into(), Some(UNWELL_US))],
            writes: (5, 100),
            watched: ERRORS_OVER_US,
            outage: Some(3_000_000),
            goal: Some(1_000_000),
        };
        assert_eq!(abort(&calm), None);
        assert_eq!(abort(&Progress { watched: 1, writes: (90, 100), ..calm.clone() }), None, "30 s are not over");
        assert_eq!(abort(&Progress { goal: None, outage: Some(u64::MAX), ..calm.clone() }), None);
        for (facts, word) in [
            (Progress { silent_for: vec![("hs3".into(), Some(UNWELL_US + 1))], ..calm.clone() }, "hs3"),
            (Progress { writes: (6, 100), ..calm.clone() }, "5%"),
            (Progress { outage: Some(3_000_001), ..calm.clone() }, "three times"),
        ] {
            let why = format!("{:?}", abort(&facts).unwrap());
            assert_eq!(why.starts_with("Inconclusive"), word == "hs3", "{why}");
            assert!(why.contains(word), "{why}");
        }
    }

    #[test]
    fn nothing_begins_unless_all_is_well() {
        let now = Timestamp(10_000_000);
        let well = |backup: u64| ClusterStatus {
            verdict: Health::Healthy,

            summary: ClusterSummary {
                can_lose: Some(1),
                backup_at: Some(Timestamp(backup)),
                ..ClusterSummary::default()
            },
            ..ClusterStatus::default()
        };
        let look = |change: fn(&mut DrillStatus)| {
            let mut look = DrillStatus { allowed: true, ..DrillStatus::default() };
            change(&mut look);
            vec![("hs1".to_owned(), Ok(look))]
        };
        let judged = |status: Option<&ClusterStatus>, looks, check_backup| {
            let before = PreflightInput { status, looks, check_backup, despite_freeze: false, now };
            let bad = preflight(&before).into_iter().filter(|condition| !condition.holds);
            bad.map(|condition| condition.name).collect::<Vec<_>>().join(" ")
        };
        let fine = well(now.0 - 1000);
        assert_eq!(judged(Some(&fine), look(|_| ()), true), "");
        assert_eq!(judged(None, Vec::new(), true), "healthy");
        let old = well(now.0 - BACKUP_AGE_MS.min(now.0));
        assert_eq!(judged(Some(&old), look(|_| ()), true), "");
        let late = Timestamp(BACKUP_AGE_MS + 61_000);
        let before = PreflightInput {
            status: Some(&well(1)),
            looks: look(|_| ()),

            check_backup: true,
            despite_freeze: false,
            now: late,
        };
        assert!(preflight(&before).iter().any(|c| c.name == "backup" && !c.holds && c.text.contains("16 minutes")));
        assert_eq!(judged(Some(&fine), look(|look| look.allowed = false), true), "drills enabled");
        assert_eq!(judged(Some(&fine), look(|look| look.drill = Some("x".into())), true), "no other drill");
        assert_eq!(judged(Some(&fine), look(|look| look.frozen_until = Some("t".into())), true), "no freeze window");
        assert_eq!(judged(Some(&fine), vec![("hs2".into(), Err("refused".into()))], true), "reachable");
        let alone = ClusterStatus {
            summary: ClusterSummary { can_lose: Some(0), ..ClusterSummary::default() },
            ..fine.clone()
        };
        assert_eq!(judged(Some(&alone), look(|_| ()), true), "failure tolerance backup");
        assert_eq!(judged(Some(&alone), look(|_| ()), false), "failure tolerance");
        let ill = ClusterStatus { verdict: Health::Degraded, reasons: vec!["hs3 is silent".into()], ..fine };
        assert_eq!(judged(Some(&ill), look(|_| ()), true), "healthy");
    }
}
