//! Every alert rule has a section in the manual, a test, and metrics that exist.
#![allow(clippy::disallowed_methods, reason = "a test reads the repository's own files")]

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

/// Where metrics get their names.
const SOURCES: [&str; 5] = [
    "raft/src/interface/metrics.rs",
    "node/server/src/observe/metrics.rs",
    "node/server/src/observe/metrics/cluster.rs",
    "node/server/src/observe/metrics/nodes.rs",
    "derp/src/metrics.rs",
];
/// The page with a section for each alert, relative to docs/.
const RUNBOOK: &str = "incidents/alerts.md";
/// Of Prometheus itself.
const NOT_OURS: [&str; 2] = ["up", "ALERTS"];
/// In deploy/prometheus/recorded, by chaos-tests/network/scenarios/monitoring.py.
const OUTAGES: [&str; 7] = ["one-down", "two-down", "all-down", "partition", "cut-off", "learner-down", "quarantine"];

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

pub fn text(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// A rule as the files write it: `- alert:`, and the lines below it.
struct Rule {
    name: String,
    expr: String,
    runbook: String,
}

fn rule_files() -> Vec<String> {
    let configuration = text("deploy/prometheus/prometheus.yml");
    let items = configuration.lines().filter_map(|line| line.strip_prefix("  - "));
    items.filter(|item| item.ends_with(".yml")).map(str::to_owned).collect()
}

fn rules() -> Vec<Rule> {
    let mut rules = Vec::new();
    for file in rule_files() {
        let text = text(format!("deploy/prometheus/{file}"));
        for rule in text.split("- alert: ").skip(1) {
            let (name, rest) = rule.split_once('\n').unwrap();
            let expr = rest.lines().find_map(|line| line.trim().strip_prefix("expr: ")).unwrap_or_default();
            let runbook = rest.split_once("runbook: \"").and_then(|(_, rest)| rest.split_once('"'));
            rules.push(Rule {
                name: name.into(),
                expr: expr.into(),
                runbook: runbook.map_or(String::new(), |(link, _)| link.into()),
            });
        }
    }
    rules
}

/// As Markdown makes anchors of headings.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().to_lowercase();
    let kept = kept.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().replace(' ', "-")
}

pub fn headings(page: &str) -> BTreeSet<String> {
    let mut in_code = false;
    let mut found = BTreeSet::new();
    for line in page.lines() {
        in_code ^= line.starts_with("```");
        if !in_code && line.starts_with('#') {
            found.insert(anchor(line.trim_start_matches('#')));
        }
    }
    found
}

/// Names in an expression that are neither functions, labels, values nor words of the language.
fn metrics_of(expr: &str) -> BTreeSet<String> {
    const WORDS: [&str; 13] =
        ["and", "by", "id", "instance", "le", "max", "min", "name", "node", "node_id", "region", "sum", "unless"];
    let mut outside = String::new();
    let mut depth = 0;
    for letter in expr.chars() {
        match letter {
            '{' | '[' => depth += 1,
            '}' | ']' => depth -= 1,
            _ if depth == 0 => outside.push(letter),
            _ => {}
        }
    }
    let is_part = |letter: char| letter.is_alphanumeric() || letter == '_' || letter == ':';
    let mut names = BTreeSet::new();
    let mut rest = outside.as_str();
    while let Some(start) = rest.find(|letter: char| letter.is_alphabetic()) {
        let word = &rest[start..];
        let end = word.find(|letter| !is_part(letter)).unwrap_or(word.len());
        let (name, after) = word.split_at(end);
        if !after.trim_start().starts_with('(') && !WORDS.contains(&name) {
            names.insert(name.to_owned());
        }
        rest = after;
    }
    names
}

#[test]
fn every_alert_has_a_page_a_test_and_something_to_measure() {
    let rules = rules();
    assert!(rules.len() >= 20, "an operator needs more than {}", rules.len());
    let sources: String = SOURCES.map(text).concat();
    let rule_texts: String = rule_files().iter().map(|file| text(format!("deploy/prometheus/{file}"))).collect();
    let tests = text("deploy/prometheus/tests.yml") + &text("deploy/prometheus/tests-days.yml");
    let mut sections = headings(&text(format!("docs/{RUNBOOK}")));
    let mut wrong = Vec::new();
    for Rule { name, expr, runbook } in &rules {
        let section = anchor(name);
        if *runbook != format!("{RUNBOOK}#{section}") {
            wrong.push(format!("{name}: its runbook must be {RUNBOOK}#{section}, not {runbook:?}"));
        }
        if !sections.remove(&section) {
            wrong.push(format!("{name} has no section of its own in {RUNBOOK}"));
        }
        let measured = metrics_of(expr);
        if measured.is_empty() {
            wrong.push(format!("{name} measures nothing: {expr}"));
        }
        for metric in measured.iter().filter(|metric| !NOT_OURS.contains(&metric.as_str())) {
            let of_histogram = metric.strip_suffix("_bucket").unwrap_or(metric);
            let is_recorded = rule_texts.contains(&format!("- record: {metric}\n"));
            if !is_recorded && !sources.contains(&format!("\"{of_histogram}\"")) {
                wrong.push(format!("{name} uses {metric}, which no member exports"));
            }
        }
        let fires = tests.split("- eval_time: ").skip(1).any(|test| {
            test.lines().nth(1).is_some_and(|line| line.trim() == format!("alertname: {name}"))
                && test.contains("exp_alerts:")
        });
        if !fires {
            wrong.push(format!("{name} never fires in tests.yml"));
        }
    }
    let stale = sections.iter().filter(|section| section.starts_with("hsraft"));
    wrong.extend(stale.map(|section| format!("{RUNBOOK} describes {section}, which is not a rule")));
    assert!(wrong.is_empty(), "{wrong:#?}");
    println!("{} alerts", rules.len());
}

/// Only where Prometheus' tool is installed; the samples are its own language.
#[test]
fn promtool_agrees() {
    let folder = root().join("deploy/prometheus");
    let run = |words: &[&str]| Command::new("promtool").args(words).current_dir(&folder).output();
    match run(&["--version"]) {
        Ok(output) if output.status.success() => {}
        _ => return test_support::skip("promtool_agrees", "promtool is not installed"),
    }
    let (files, recorded) = (rule_files(), OUTAGES.map(|outage| format!("recorded/{outage}.yml")));
    for words in [
        vec!["check", "config", "--syntax-only", "prometheus.yml"],
        ["check", "rules"].into_iter().chain(files.iter().map(String::as_str)).collect(),
        vec!["test", "rules", "tests.yml", "tests-days.yml"],
        ["test", "rules"].into_iter().chain(recorded.iter().map(String::as_str)).collect(),
    ] {
        let output = run(&words).unwrap();
        let printed = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "promtool {words:?}: {printed}");
    }
}

#[test]
fn the_chart_has_every_rule_file() {
    for file in rule_files() {
        let in_chart = text(format!("deploy/kubernetes/hsraft/rules/{file}"));
        assert!(in_chart == text(format!("deploy/prometheus/{file}")), "{file} differs in the chart");
    }
}

#[test]
fn names_are_found_in_expressions() {
    let found = metrics_of(
        "histogram_quantile(0.99, sum by (instance, le) (rate(a_bucket{x!=\"ok\"}[5m]))) > 0.05 and max(b) > 0",
    );
    assert_eq!(found.into_iter().collect::<Vec<_>>(), ["a_bucket", "b"]);
    assert_eq!(anchor(" When the leader's disk is slow"), "when-the-leaders-disk-is-slow");
}
