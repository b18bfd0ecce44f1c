//! Queries of the history.

use std::ops::RangeInclusive;

use api::cluster::{History, HistoryEntry};
use state_machine::{Incident, Severity, State, Timestamp, findings};

/// Which entries to list.
pub struct Filter<'a> {
    /// An entry is listed if any part of it lies in this time.
    pub time: RangeInclusive<Timestamp>,
    pub code: Option<&'a str>,
    pub subject: Option<&'a str>,
    pub min_severity: Severity,
    /// The latest so many.
    pub limit: usize,
}

pub fn list(state: &State, filter: &Filter<'_>, now: Timestamp) -> History {
    let outages = state.node_outages().iter().filter_map(|(id, row)| Some((state.node(*id)?, row)));
    let outages = outages.flat_map(|(node, row)| {
        let times = row.times.iter().filter(|(began, ended)| overlaps(*began, *ended, &filter.time));
        times.map(|&(began, ended)| Incident {
            finding: findings::node_offline(&node.given_name, node.id),
            began,
            ended,
        })
    });
    let is_wanted = |Incident { finding, began, ended }: &Incident| {
        overlaps(*began, *ended, &filter.time)
            && finding.severity >= filter.min_severity
            && filter.code.is_none_or(|code| code == finding.code)
            && filter.subject.is_none_or(|subject| subject == finding.subject)
    };
    let mut found = Vec::from_iter(incidents(state).cloned().chain(outages).filter(is_wanted));
    found.sort_by_key(|incident| incident.began);
    let omitted = found.len().saturating_sub(filter.limit);
    let mut leaders = Vec::from_iter(incidents_of(state, findings::leader::CODE));
    leaders.sort_by_key(|incident| incident.began);
    let entry = |Incident { finding, began, ended }: &Incident| {
        let time = Timestamp(began.0 + 1)..=Timestamp(ended.unwrap_or(now).0.saturating_sub(1).max(began.0 + 1));
        let leaders = leaders.iter().filter(|leader| overlaps(leader.began, leader.ended, &time));
        HistoryEntry {
            finding: finding.into(),
            began: Some(*began),
            ended: *ended,
            seconds: ended.unwrap_or(now).since(*began).as_secs(),
            leaders: leaders.map(|leader| leader.finding.subject.clone()).collect(),
        }
    };
    let entries = found[omitted..].iter().map(entry).collect();
    History { entries, omitted: omitted as u64, is_recorded: true }
}

fn overlaps(began: Timestamp, ended: Option<Timestamp>, time: &RangeInclusive<Timestamp>) -> bool {
    began <= *time.end() && ended.is_none_or(|ended| ended >= *time.start())
}

fn incidents(state: &State) -> impl Iterator<Item = &Incident> {
    state.finding_history().values().flat_map(|row| &row.incidents)
}

/// Of all subjects.
pub(crate) fn incidents_of<'a>(state: &'a State, code: &str) -> impl Iterator<Item = &'a Incident> + use<'a> {
    state.finding_history().range(format!("{code} ")..format!("{code}!")).flat_map(|(_, row)| &row.incidents)
}

/// The outages and faults that ended in the last 24 hours.
pub(crate) fn count_recent(state: &State, now: Timestamp) -> u64 {
    let ends = incidents(state).filter(|it| it.finding.severity >= Severity::Outage).filter_map(|it| it.ended);
    ends.filter(|ended| now.since(*ended).as_secs() < 86_400).count() as u64
}
