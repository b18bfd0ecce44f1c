//! The report of a drill in the format `hsraft.drill/v1`, and its comparison with the previous one.

use std::collections::BTreeMap;

use resilience::{Figure, GoalResult};
use serde::{Deserialize, Serialize};
use state_machine::counted;

use super::{
    criteria::{Condition, Verdict},
    watch::Event,
};

/// The version of this form. A reader that does not know it must not guess.
pub const SCHEMA: &str = "hsraft.drill/v1";

/// The whole report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    pub schema: String,
    pub id: String,
    pub name: String,
    /// `low`, `medium`, `high` or `lab`.
    pub risk: String,
    /// `lab`, or the value of `--env`.
    pub env: String,
    pub operator: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<String>,
    pub started: String,
    pub ended: String,
    pub versions: BTreeMap<String, String>,
    pub topology: Vec<TopologyMember>,
    pub hypothesis: String,
    pub preflight: Vec<Condition>,
    pub steady_state: SteadyState,
    pub blast_radius: String,
    pub abort_if: Vec<String>,
    pub injection: Injection,
    pub timeline: Vec<Event>,
    pub measured: Measures,
    pub evidence: Vec<Evidence>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    pub verdict: Verdict,
    /// Why, when it was broken off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborted: Option<String>,
    /// What needs attention.
    pub findings: Vec<Finding>,
}

/// A member as the drill found it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TopologyMember {
    pub id: u64,
    pub name: String,
    pub role: String,
    pub addr: String,
    pub clients: u64,
}

/// What was normal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SteadyState {
    pub window_s: f64,
    pub writes_per_s: f64,
    pub write_p50_ms: f64,
    pub write_p99_ms: f64,
}

/// What was done.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Injection {
    pub kind: String,
    pub what: String,
    pub targets: Vec<String>,
    pub healed_by: String,
    pub repeats: u32,
    pub hold_s: f64,
}

/// What was measured.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Measures {
    pub figures: BTreeMap<String, Figure>,
    pub goals: Vec<GoalResult>,
    pub rpo: Rpo,
    pub errors: BTreeMap<String, u64>,
    pub elections: usize,
    pub terms: (u64, u64),
    pub integrity: Integrity,
    /// Acknowledged canary writes per second without outages, and the minimum for a meaningful result.
    pub canary: Canary,
    /// Acknowledged writes a second over the run, a value for each half second; for the chart.
    pub writes_each_half_second: Vec<u64>,
}

/// What became of acknowledged writes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rpo {
    pub acked: u64,
    pub missing: u64,
    /// The goal allows it: they are the newest, and within the span that may be lost.
    #[serde(default)]
    pub allowed: bool,
    /// Some of the missing ones and where they are missing.
    pub missing_examples: Vec<(String, String)>,
    pub ambiguous: u64,
    pub ambiguous_applied: u64,
    pub stale_reads: u64,
    /// Reads that were answered, and so were checked. Absent in the reports of 0.3.0 and older.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<u64>,
}

impl Rpo {
    /// No write is missing that the goals protect.
    pub fn kept(&self) -> bool {
        self.missing == 0 || self.allowed
    }
}

/// How many acknowledged writes were lost, and whether they may.
fn lost(rpo: &Rpo) -> String {
    let Rpo { acked, missing, allowed, .. } = rpo;
    format!(
        "{missing} of {acked}{}",
        if *allowed && *missing > 0 { " (the most recent writes; within the goal)" } else { "" }
    )
}

/// Whether the members came to the same state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Integrity {
    /// Absent: they never stood at one revision.
    pub state_hash_equal: Option<bool>,
    pub at_revision: u64,
    pub canaries_left_behind: usize,
}

/// The load of the canaries.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Canary {
    pub writes_per_s: f64,
    pub floor_per_s: f64,
}

/// A file beside the report.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    pub file: String,
    pub sha256: String,
}

/// Against the run before.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    pub previous: String,
    pub previous_verdict: String,
    /// p99 of now less p99 of then, by figure.
    pub p99_delta: BTreeMap<String, i64>,
}

/// What needs attention.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    pub id: String,
    /// `minor`, `major` or `critical`.
    pub severity: String,
    pub text: String,
}

/// Against the run before of the same drill.
pub fn compare(now: &BTreeMap<String, Figure>, before: &Report) -> Comparison {
    let delta = |(name, figure): (&String, &Figure)| {
        let then = before.measured.figures.get(name)?;
        Some((name.clone(), figure.p99 as i64 - then.p99 as i64))
    };
    Comparison {
        previous: before.id.clone(),
        previous_verdict: before.verdict.to_string(),
        p99_delta: now.iter().filter_map(delta).collect(),
    }
}

/// Derives the findings from the measurements. Pure.
pub fn findings(measured: &Measures, aborted: Option<&str>, floor: bool) -> Vec<Finding> {
    let mut all = Vec::new();
    let mut add = |severity: &str, text: String| {
        all.push(Finding { id: format!("F{}", all.len() + 1), severity: severity.into(), text });
    };
    let Rpo { missing, stale_reads, .. } = measured.rpo;
    if !measured.rpo.kept() {
        add(
            "critical",
            format!(
                "{} missing: keep all data directories and report this as a bug",
                counted(missing, "acknowledged write")
            ),
        );
    }
    if stale_reads > 0 {
        add("critical", format!("{stale_reads} linearizable reads returned stale data"));
    }
    if measured.rpo.reads == Some(0) && measured.errors.get("reads").is_some_and(|failed| *failed > 0) {
        add("major", "every canary read failed, so stale reads were not checked; see canary-history.jsonl".into());
    }
    match measured.integrity.state_hash_equal {
        Some(false) => {
            add("critical", "the members have different states: hsraft member list shows which one differs".into())
        }
        None => add(
            "minor",
            "the members' states could not be compared at the same revision, because writes continued".into(),
        ),
        Some(true) => {}
    }
    if let Some(why) = aborted {
        add("major", format!("aborted: {why}"));
    }
    if !floor {
        let Canary { writes_per_s, floor_per_s } = measured.canary;
        add(
            "major",
            format!(
                "the drill reached {writes_per_s:.0} canary writes per second but needs at least {floor_per_s:.0}, so \
                 the results are not meaningful"
            ),
        );
    }
    for check in measured.goals.iter().filter(|check| !check.met) {
        let GoalResult { figure, goal, unit, source, .. } = check;
        match check.value {
            Some(value) => {
                add("major", format!("{figure} {:?} was {value} {unit}, the goal is {goal} ({source})", check.stat))
            }
            None => add("major", format!("{figure} was not measured; the goal is {goal} ({source})")),
        }
    }
    if measured.integrity.canaries_left_behind > 0 {
        add(
            "minor",
            format!(
                "the drill is not in the audit log, because no member accepted its result; a later drill deletes its {} test writes",
                measured.integrity.canaries_left_behind
            ),
        );
    }
    all
}

/// What a person reads first.
pub fn headline(report: &Report) -> String {
    let goals = report.measured.goals.iter();
    let missed = goals.filter(|check| !check.met).count();
    match report.verdict {
        Verdict::Pass if report.measured.rpo.missing > 0 => {
            "all goals were met; lost writes are within the goals".into()
        }
        Verdict::Pass => "all goals were met, nothing was lost".into(),
        Verdict::Fail if !report.measured.rpo.kept() => "acknowledged writes were lost".into(),
        Verdict::Fail => {
            let stopped = report.aborted.as_ref().map(|why| format!("; stopped early: {why}")).unwrap_or_default();
            format!("{missed} of {} goals were missed{stopped}", report.measured.goals.len())
        }
        Verdict::Aborted => report.aborted.clone().unwrap_or_else(|| "aborted".into()),
        Verdict::Void => "there were too few canary writes for a meaningful result".into(),
    }
}

/// Where, when and by whom.
pub fn subtitle(report: &Report) -> String {
    let Report { env, started, ended, operator, approved_by, .. } = report;
    let repeats = match report.injection.repeats {
        1 => "once".to_owned(),
        many => format!("{many} times"),
    };
    let approved = approved_by.as_ref().map(|by| format!(", approved by {by}")).unwrap_or_default();
    format!("{env}, {} to {}, {repeats}, by {operator}{approved}", moment(started), moment(ended))
}

/// `2026-09-01T10:00:00.123Z` to the second.
fn moment(text: &str) -> String {
    let seconds = text.split('.').next().unwrap_or(text).trim_end_matches('Z');
    format!("{} UTC", seconds.replace('T', " "))
}

/// A value as people read it.
pub fn quantity(value: u64, unit: &str) -> String {
    match unit {
        "ms" if value >= 10_000 => format!("{:.1} s", value as f64 / 1000.0),
        "ms" => format!("{value} ms"),
        _ => value.to_string(),
    }
}

/// Every goal: what, how much it may be, what was measured, `met` or `MISSED`.
pub fn goal_rows(report: &Report) -> Vec<[String; 4]> {
    let row = |what: String, goal, measured, met| [what, goal, measured, if met { "met" } else { "MISSED" }.into()];
    let one = |check: &GoalResult| {
        let GoalResult { figure, stat, unit, goal, source, value, met } = check;
        let value = value.map_or_else(|| "not measured".to_owned(), |value| quantity(value, unit));
        let goal = format!("at most {} ({source})", quantity(*goal, unit));
        row(format!("{} {}", figure_label(figure), stat.name()), goal, value, *met)
    };
    let (rpo, none) = (&report.measured.rpo, "none".to_owned());
    let stale = rpo.stale_reads;
    let own = [
        row("acknowledged writes lost".into(), none.clone(), lost(rpo), rpo.kept()),
        row("stale linearizable reads".into(), none, stale.to_string(), stale == 0),
    ];
    report.measured.goals.iter().map(one).chain(own).collect()
}

/// RTO, from the first time that the drill has a goal for, and RPO.
fn objectives(report: &Report) -> Vec<Vec<String>> {
    let (goals, rows) = (&report.measured.goals, goal_rows(report));
    let is_recovery = |it: &GoalResult| it.unit == "ms" && it.figure != "added_p99";
    let rpo = goals.iter().position(|it| it.figure == "lost_span").unwrap_or(goals.len());
    let row = |(name, index): (&str, Option<usize>)| {
        let [what, rest @ ..] = rows.get(index?)?.clone();
        Some([format!("{name}: {what}")].into_iter().chain(rest).collect())
    };
    [("RTO", goals.iter().position(is_recovery)), ("RPO", Some(rpo))].into_iter().filter_map(row).collect()
}

/// Acknowledged writes over time, as text. A column shows its worst half second.
fn text_chart(report: &Report) -> String {
    const COLUMNS_MAX: usize = 100;
    const BARS: [char; 8] = ['_', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    // The last half second is not a whole one.
    let Some((_, counts)) = report.measured.writes_each_half_second.split_last() else { return String::new() };
    let (step, top) = (counts.len().div_ceil(COLUMNS_MAX).max(1), counts.iter().copied().fold(1, u64::max));
    let bars = String::from_iter(
        counts.chunks(step).filter_map(|it| Some(BARS[(it.iter().min()? * 7).div_ceil(top) as usize])),
    );
    let mark = |column: usize| {
        let has =
            |kind: &str| report.timeline.iter().any(|it| it.kind == kind && (it.t * 2.0) as usize / step == column);
        [("injected", 'F'), ("recovered", 'R'), ("leader", 'L')]
            .into_iter()
            .find(|(kind, _)| has(kind))
            .map_or(' ', |(_, mark)| mark)
    };
    let marks = String::from_iter((0..counts.len().div_ceil(step)).map(mark));
    format!(
        "\n## Timeline\n\n```text\n{bars}\n{}\n```\n\nAcknowledged writes, {} s per column. F: fault, L: new leader, R: recovered.\n",
        marks.trim_end(),
        step as f64 / 2.0
    )
}

/// A part of the report, for every form in which people read it.
pub struct Section {
    pub title: String,
    /// Names of the columns.
    pub head: &'static [&'static str],
    pub rows: Vec<Vec<String>>,
    /// What stands below.
    pub remark: String,
}

/// All parts that are not empty.
pub fn sections(report: &Report) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut add = |title: &str, head: &'static [&'static str], rows: Vec<Vec<String>>, remark: String| {
        if !rows.is_empty() {
            sections.push(Section { title: title.into(), head, rows, remark });
        }
    };
    let measured = &report.measured;
    let Rpo { ambiguous, ambiguous_applied, .. } = measured.rpo;
    let remark = format!(
        "{} received no response; {ambiguous_applied} of them were applied. {}",
        counted(ambiguous, "write"),
        states(report)
    );
    let goals = goal_rows(report).into_iter().map(Vec::from).collect();
    add("Recovery objectives", &["Objective", "Goal", "Measured", ""], objectives(report), String::new());
    add("Goals", &["What", "Goal", "Measured", ""], goals, remark);
    let finding = |one: &Finding| vec![one.id.clone(), one.severity.clone(), one.text.clone()];
    add("Findings", &["", "Severity", "What"], report.findings.iter().map(finding).collect(), String::new());
    if let Some(Comparison { previous, previous_verdict, p99_delta }) = &report.comparison {
        let rows = p99_delta.iter().map(|(name, delta)| vec![figure_label(name), format!("{delta:+}")]);
        let remark = format!("{previous} was {previous_verdict}.");
        add("Compared with the previous run", &["What", "p99"], rows.collect(), remark);
    }
    let figure = |(name, figure): (&String, &Figure)| {
        let values = [figure.p50, figure.p99, figure.max].map(|value| quantity(value, &figure.unit));
        [vec![figure_label(name), figure.values.len().to_string()], values.into()].concat()
    };
    let figures = measured.figures.iter().map(figure).collect();
    add("Figures", &["What", "Times", "p50", "p99", "max"], figures, String::new());
    let events = report.timeline.iter().map(|event| vec![format!("{:.3} s", event.t), event.ev.clone()]);
    add("What happened", &["When", "What"], events.collect(), String::new());

    let SteadyState { window_s, writes_per_s, write_p50_ms, write_p99_ms } = report.steady_state;
    let Canary { writes_per_s: during, floor_per_s } = measured.canary;
    let members = report.topology.iter().map(|one| format!("{} ({}, {})", one.name, one.role, one.addr));
    let programs = report.versions.iter().map(|(name, version)| format!("{name} {version}"));
    let evidence =
        report.evidence.iter().map(|one| format!("{} (SHA-256 {})", one.file, &one.sha256[..one.sha256.len().min(16)]));
    let about = [
        ("Id", report.id.clone()),
        ("Action", report.injection.what.clone()),
        ("Broken", report.injection.targets.join(", ")),
        ("Healed by", report.injection.healed_by.clone()),
        ("Blast radius", report.blast_radius.clone()),
        ("Aborts if", report.abort_if.join("; ")),
        ("Members", members.collect::<Vec<_>>().join(", ")),
        (
            "Baseline",
            format!(
                "{writes_per_s:.0} writes/s, p50 {write_p50_ms:.1} ms, p99 {write_p99_ms:.1} ms, over {window_s:.0} s"
            ),
        ),
        ("During the run", format!("{during:.0} writes/s, minimum {floor_per_s:.0}")),
        ("Programs", programs.collect::<Vec<_>>().join(", ")),
        ("Evidence", evidence.collect::<Vec<_>>().join(", ")),
    ];
    let about = about.into_iter().map(|(name, text)| vec![name.to_owned(), text]).collect();
    add("About this run", &["", ""], about, String::new());
    sections
}

/// The report as Markdown.
pub fn markdown(report: &Report) -> String {
    let Report { name, verdict, hypothesis, .. } = report;
    let (headline, subtitle) = (headline(report), subtitle(report));
    let mut text = format!("# Drill {name}: {verdict}\n\n**{verdict}**: {headline}\n\n{subtitle}\n\n> {hypothesis}\n");
    text += &text_chart(report);
    for Section { title, head, rows, remark } in sections(report) {
        text += &format!("\n## {title}\n\n| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
        for row in rows {
            text += &format!("| {} |\n", row.join("\0").replace('|', "\\|").replace('\0', " | "));
        }
        if !remark.is_empty() {
            text += &format!("\n{remark}\n");
        }
    }
    text
}

/// Whether the states are one, in a sentence.
pub fn states(report: &Report) -> String {
    let at = report.measured.integrity.at_revision;
    match report.measured.integrity.state_hash_equal {
        Some(true) => format!("All members have the same state at revision {at}."),
        Some(false) => format!("The members DIFFER at revision {at}."),
        None => "The members' states were not compared.".into(),
    }
}

/// `write_rto` as people read it.
pub fn figure_label(figure: &str) -> String {
    match figure {
        "clients" => "clients on the member".into(),
        "clients_half" => "half of the clients had moved after".into(),
        "clients_back" => "clients had moved after".into(),
        "clients_left" => "clients that did not move".into(),
        "write_rto" => "writes recovered after".into(),
        "read_rto" => "reads recovered after".into(),
        "register_rto" => "registrations recovered after".into(),
        "added_p99" => "writes slower by".into(),
        "left_lead" => "new leader after".into(),
        "lost_span" => "age of the oldest lost write".into(),
        _ => figure.replace('_', " "),
    }
}

/// A report for tests.
#[cfg(test)]
pub fn sample() -> Report {
    let figure = |values: Vec<u64>| Figure::of("ms", values).expect("values");
    let figures = BTreeMap::from([("write_rto".to_owned(), figure(vec![540, 610, 820]))]);
    let goals = super::catalogue::find("leader-kill").expect("a drill").goals;
    let event = |t, kind: &str, ev: &str| Event { t, kind: kind.into(), ev: ev.into() };
    Report {
        schema: SCHEMA.into(),
        id: "20260901T100000Z-leader-kill".into(),
        name: "leader-kill".into(),
        risk: "medium".into(),
        env: "lab".into(),
        operator: "alice".into(),
        approved_by: None,
        started: "2026-09-01T10:00:00Z".into(),
        ended: "2026-09-01T10:04:12Z".into(),
        versions: BTreeMap::from([("hsraft".to_owned(), "1.4.0".to_owned())]),
        topology: Vec::new(),
        hypothesis: "Writes recovered.".into(),
        preflight: Vec::new(),
        steady_state: SteadyState::default(),
        blast_radius: "one member".into(),
        abort_if: Vec::new(),
        injection: Injection { repeats: 3, ..Injection::default() },
        timeline: vec![
            event(5.0, "injected", "hs1 killed"),
            event(5.6, "recovered", "writes recovered"),
            event(9.0, "well", "all are well"),
        ],
        measured: Measures {
            goals: resilience::check(goals, &figures),
            figures,
            writes_each_half_second: vec![30, 32, 29, 0, 14, 31],
            ..Measures::default()
        },
        evidence: Vec::new(),
        comparison: None,
        verdict: Verdict::Pass,
        aborted: None,
        findings: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_form_survives_the_way_to_disk_and_back() {
        let report = sample();
        let text = serde_json::to_string(&report).unwrap();
        assert_eq!(serde_json::from_str::<Report>(&text).unwrap(), report);
        assert!(text.starts_with("{\"schema\":\"hsraft.drill/v1\""), "{text}");
        assert!(text.contains("\"verdict\":\"PASS\""));
    }

    #[test]
    fn the_page_for_people_names_what_was_missed() {
        let mut report = sample();
        let text = markdown(&report);
        assert!(text.contains("# Drill leader-kill: PASS"), "{text}");
        // 610 ms at p50 is more than 600.
        assert!(text.contains("| writes recovered after p50 | at most 600 ms (R1) | 610 ms | MISSED |"), "{text}");
        report.comparison = Some(compare(&report.measured.figures, &sample()));
        assert_eq!(report.comparison.as_ref().unwrap().p99_delta["write_rto"], 0);
        assert!(markdown(&report).contains("## Compared with the previous run"));
    }

    #[test]
    fn what_should_be_looked_at_is_said() {
        let mut measured = sample().measured;
        measured.integrity.state_hash_equal = Some(true);
        let output = |measured: &Measures, floor| {
            findings(measured, None, floor).into_iter().map(|one| one.severity).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(output(&measured, true), "major", "p50");
        measured.rpo.missing = 2;
        measured.integrity.state_hash_equal = Some(false);
        assert_eq!(output(&measured, false), "critical critical major major");
    }
}
