//! Explains which rule allows a connection, or which rules nearly do.

use std::net::IpAddr;

use super::indexed::IndexedDocument;
use crate::{
    language::document::{Rule, SshRule},
    posture::{PostureFailure, admits},
    subjects::{Connection, PolicySubject, RuleMatch, ViaRequirement, match_rule},
    tailnet::Tailnet,
};

/// What the rules say about a connection. Whether packets arrive also depends on the routes of both ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessVerdict {
    pub allowed: bool,
    /// The rules that allow it, in order; without any, up to three that nearly do.
    pub rules: Vec<RuleExplanation>,
}

/// A rule of one compiled policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RuleId {
    /// A grant or an ACL.
    Network(usize),
    Ssh(usize),
}

/// A rule, and which parts of it match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleExplanation {
    /// `acls[3]`.
    pub rule: String,
    /// Byte position of its start; 0 for the rule that a policy without rules has.
    pub at: u32,
    /// A summary of the rule: `src … → dst …`.
    pub shown: String,
    /// The parts that do not match: `source`, `destination`, `port`, `protocol`, `via`, `posture`. Empty if the rule
    /// allows it.
    pub misses: Vec<&'static str>,
    /// If `posture` is among the misses: the postures of the rule, none of which the source meets.
    pub posture_failures: Vec<PostureFailure>,
}

pub(crate) struct AccessQuery<'a> {
    pub program: &'a IndexedDocument,
    pub tailnet: &'a Tailnet,
    pub source: IpAddr,
    pub target: IpAddr,
    pub port: Option<u16>,
    /// `None`: TCP or UDP.
    pub protocol: Option<u8>,
}

pub(crate) fn explain_access(case: &AccessQuery) -> AccessVerdict {
    let document = &case.program.document;
    if !document.restricts {
        return AccessVerdict { allowed: true, rules: vec![describe(None)] };
    }
    let (source, target) = (PolicySubject::at(case.tailnet, case.source), PolicySubject::at(case.tailnet, case.target));
    let protocols = case.protocol.map_or(vec![6, 17], |protocol| vec![protocol]);
    let connection = Connection {
        source: &source,
        target: &target,
        port: case.port,
        protocols: &protocols,
        routers: ViaRequirement::Present,
    };
    let postures = &document.names.postures;
    let attributes = case.tailnet.node_at(case.source).map(|node| node.posture.clone()).unwrap_or_default();
    let failed = if source.has_posture() { postures.failed_by(&attributes) } else { Default::default() };
    let fit = |rule: &Rule| {
        let fit = match_rule(document, case.tailnet, rule, &connection);
        // The posture is compared only for a source that matches.
        RuleMatch { fails_posture: fit.source && !admits(&rule.postures, &failed), ..fit }
    };
    let mut fits: Vec<(RuleMatch, &Rule)> = document.rules.iter().map(|rule| (fit(rule), rule)).collect();
    let allowed = fits.iter().any(|(fit, _)| fit.all());
    match allowed {
        true => fits.retain(|(fit, _)| fit.all()),
        false => {
            // A rule that matches neither end is not listed.
            fits.retain(|(fit, _)| fit.source || fit.target);
            fits.sort_by_key(|(fit, _)| (std::cmp::Reverse(fit.count()), fit.fails_posture));
            fits.truncate(3);
        }
    }
    let explain = |(fit, rule): (RuleMatch, &Rule)| {
        let unmet = rule.postures.iter().filter(|_| fit.fails_posture);
        let posture_failures = unmet.filter_map(|posture| postures.list[posture].failure(&attributes)).collect();
        RuleExplanation { misses: misses(fit), posture_failures, ..describe(Some(rule)) }
    };
    AccessVerdict { allowed, rules: fits.into_iter().map(explain).collect() }
}

fn misses(fit: RuleMatch) -> Vec<&'static str> {
    let parts = [
        (fit.source, "source"),
        (fit.target, "destination"),
        // The port is compared only for a destination that matches.
        (fit.port || !fit.target, "port"),
        (fit.protocol, "protocol"),
        (fit.via, "via"),
        (!fit.fails_posture, "posture"),
    ];
    parts.into_iter().filter(|(fits, _)| !fits).map(|(_, name)| name).collect()
}

/// `None` is the rule that a policy without rules has.
pub(crate) fn describe(rule: Option<&Rule>) -> RuleExplanation {
    let (rule, at, shown) = match rule {
        Some(rule) => (format!("{}[{}]", rule.section.name(), rule.index), rule.at, shown(rule)),
        None => {
            let shown = "the policy has neither acls nor grants, so all traffic is allowed";
            ("no rules".to_owned(), 0, shown.to_owned())
        }
    };
    RuleExplanation { rule, at, shown, misses: Vec::new(), posture_failures: Vec::new() }
}

pub(crate) fn describe_ssh(index: usize, rule: &SshRule) -> RuleExplanation {
    let lists =
        [&rule.sources, &rule.targets].map(|all| Vec::from_iter(all.iter().map(ToString::to_string)).join(", "));
    RuleExplanation { rule: format!("ssh[{index}]"), at: rule.at, shown: lists.join(" → "), ..describe(None) }
}

fn shown(rule: &Rule) -> String {
    let list = |words: Vec<String>| words.join(", ");
    let ports = |ports: &[crate::language::ports::PolicyPorts]| list(ports.iter().map(ToString::to_string).collect());
    let sources = rule.sources.iter().map(ToString::to_string).collect();
    let targets = rule.targets.iter().map(|target| match target.ports.is_empty() {
        true => target.alias.to_string(),
        false => format!("{}:{}", target.alias, ports(&target.ports).replace(", ", ",")),
    });
    let mut shown = format!("{} → {}", list(sources), list(targets.collect()));
    for traffic in &rule.traffic {
        match (traffic.protocol, traffic.ports.is_empty()) {
            (None, true) => {}
            (Some(protocol), true) => shown += &format!(" ({})", crate::protocol_name(protocol)),
            (None, false) => shown += &format!(" (ports {})", ports(&traffic.ports)),
            (Some(protocol), false) => {
                shown += &format!(" ({} {})", crate::protocol_name(protocol), ports(&traffic.ports));
            }
        }
    }
    if !rule.via.is_empty() {
        shown += &format!(" via {}", rule.via.join(", "));
    }
    shown
}
