//! The verdict, and the status that shows it.

use api::cluster::{ClusterStatus, ClusterSummary, ClusterVerdict, MemberList};
use state_machine::{Finding, Severity, State, Timestamp, findings};

use crate::{
    faults, history, links, members, tailnet, upkeep,
    view::{RaftView, name_of},
};

/// The health of the cluster. Status, members, checks, metrics and the console all show this.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    pub verdict: ClusterVerdict,
    /// How many more voters can fail; none without a quorum, or without a current view.
    pub can_lose: Option<u64>,
    /// Why it is not healthy.
    pub findings: Vec<Finding>,
    /// The other findings about the members.
    pub warnings: Vec<Finding>,
}

impl Verdict {
    pub fn is_healthy(&self) -> bool {
        self.verdict == ClusterVerdict::Healthy
    }

    pub fn can_commit(&self) -> bool {
        self.verdict != ClusterVerdict::NoQuorum
    }
}

/// The findings that follow from the members' reports. The time that this takes does not grow with the nodes.
pub fn cluster_findings(state: &State, view: &RaftView) -> Vec<Finding> {
    let has_quorum = view.quorum.can_commit();
    let mut found = faults::write_failures(state, view);
    found.extend(if has_quorum { faults::of_members(state, view) } else { faults::own(state, view) });
    found.extend(findings::first_few(upkeep::all(state, view)));
    if !found.iter().any(|finding| finding.severity.affects_verdict()) {
        found.extend(faults::missing_evidence(state, view));
    }
    found
}

pub fn verdict(state: &State, view: &RaftView) -> Verdict {
    let (findings, warnings): (Vec<_>, _) =
        cluster_findings(state, view).into_iter().partition(|it| it.severity.affects_verdict());
    let verdict = match (view.quorum.can_commit(), findings.is_empty()) {
        (false, _) => ClusterVerdict::NoQuorum,
        (true, false) => ClusterVerdict::Degraded,
        (true, true) => ClusterVerdict::Healthy,
    };
    let is_known = view.quorum.can_commit() && view.seen.is_fresh();
    Verdict { verdict, can_lose: is_known.then(|| view.availability(state).failures_tolerated()), findings, warnings }
}

/// Whether nothing is known to be wrong, but some reports have not arrived.
pub fn lacks_only_reports(state: &State, view: &RaftView) -> bool {
    faults::missing_evidence(state, view).is_some_and(|missing| cluster_findings(state, view).contains(&missing))
}

/// The English texts of the first few findings of each code.
pub fn texts(found: impl IntoIterator<Item = Finding>) -> Vec<String> {
    findings::first_few(found).iter().map(Finding::to_string).collect()
}

/// Members in the order in which they came, without the removed ones unless `removed_too`.
pub fn member_list(state: &State, view: &RaftView, removed_too: bool) -> MemberList {
    MemberList { members: members::rows(state, view, removed_too), summary: summary(state, view) }
}

fn summary(state: &State, view: &RaftView) -> ClusterSummary {
    let Verdict { verdict, can_lose, findings, warnings } = verdict(state, view);
    let all = findings.into_iter().chain(warnings).chain(tailnet::all(state, view));
    let findings = Vec::from_iter(all.map(|finding| api::cluster::Finding::from(&finding)));
    let texts = |is_meant: fn(Severity) -> bool| {
        findings.iter().filter(|finding| is_meant(finding.severity)).map(|finding| finding.text.clone()).collect()
    };
    let (voters, backups) = (view.voters.len() as u64, view.seen.members.values().flat_map(|seen| &seen.report));
    ClusterSummary {
        verdict: Some(verdict),
        election_timeout_ms: view.election_timeout.as_millis() as u64,
        voters,
        quorum: voters / 2 + 1,
        can_lose,
        term: view.term,
        leader: view.working_leader().map(|id| name_of(state, id)),
        leading_secs: view.seen.leading_for.as_secs(),
        seen_by: view.seen.by.map(|id| name_of(state, id)),
        seen_ms_ago: view.seen.age.as_millis() as u64,
        is_fresh: view.seen.is_fresh(),
        backup_at: backups.filter_map(|report| Some(Timestamp(report.backup.as_ref()?.archived_at_ms))).max(),
        warnings: texts(|severity| !severity.affects_verdict()),
        outages: texts(|severity| severity == Severity::Outage),
        advice: texts(Severity::affects_verdict),
        recent_incidents: history::count_recent(state, view.now),
        findings,
    }
}

/// One screen about the cluster.
pub fn status(state: &State, view: &RaftView) -> ClusterStatus {
    let MemberList { members, summary } = member_list(state, view, false);
    ClusterStatus {
        verdict: summary.verdict.unwrap_or_default(),
        reasons: summary.advice.clone(),
        findings: summary.findings.iter().filter(|finding| finding.severity.affects_verdict()).cloned().collect(),
        cluster_id: state.cluster_id().to_owned(),
        relay_hosts: api::relays::RelayHostInfo::all(state, view.now),
        server_url: state.settings().server_url.clone(),
        me: name_of(state, view.me),
        leader: summary.leader.clone(),
        summary,
        last_log: view.last_log,
        committed: view.committed,
        applied: view.applied,
        revision: state.revision().0,
        feature_level: state.feature_level(),
        users: state.users().len() as u64,
        nodes: state.nodes().len() as u64,
        nodes_online: state.online().count() as u64,
        services: state.services().len() as u64,
        services_available: state.placements().keys().filter(|name| state.is_service_available(name)).count() as u64,
        members,
        links: links::links(state, view),
    }
}
