//! Decides on the leader when a finding begins and ends.
//!
//! A finding begins when it has lasted for the delay of its kind, and ends when it has been absent for a while. Both are
//! recorded with their true times. Each return within an hour doubles the wait for the end, so a cause that comes and
//! goes becomes one incident.

use std::{collections::BTreeMap, time::Duration};

use state_machine::{Finding, FindingHistory, Incident, Severity, State, Timestamp, findings};

use crate::{
    history::incidents_of,
    view::{RaftView, name_of},
};

const END_AFTER: Duration = Duration::from_secs(15);
const END_AFTER_MAX: Duration = Duration::from_secs(900);
/// Shorter pauses do not restart the delay.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// For findings that strangers can cause with ever new subjects.
const BEGINNINGS_PER_HOUR_MAX: usize = 20;

/// What one leader has seen.
pub struct Recorder {
    /// What was open before has been absent since then, until it is seen.
    leading_since: Timestamp,
    looked_at: Timestamp,
    seen: BTreeMap<String, Sighting>,
}

struct Sighting {
    first: Timestamp,
    last: Timestamp,
    /// Without its pauses.
    lasted: Duration,
}

impl Recorder {
    pub fn new(view: &RaftView) -> Recorder {
        Recorder { leading_since: before(view.now, view.seen.leading_for), looked_at: view.now, seen: BTreeMap::new() }
    }

    /// What the state lacks. Without writes nothing can be recorded, so critical findings take another way.
    pub fn observe(&mut self, state: &State, view: &RaftView, found: Vec<Finding>) -> Vec<Incident> {
        let (now, mut changes) = (view.now, Vec::new());
        let found = found.into_iter().chain([findings::leader(name_of(state, view.me))]);
        let found = found.filter(|finding| finding.severity < Severity::Critical);
        let found = BTreeMap::from_iter(found.map(|finding| (FindingHistory::key(&finding), finding)));
        let is_open = |key: &String| state.finding_history().get(key).is_some_and(|row| row.open().is_some());
        for (key, open) in state.finding_history().iter().filter_map(|(key, row)| Some((key, row.open()?))) {
            let ended = self.seen.get(key).map_or(self.leading_since, |sighting| sighting.last);
            if !found.contains_key(key) && now.since(ended) >= end_delay(state, key, now) {
                changes.push(Incident { ended: Some(ended), ..open.clone() });
            }
        }
        self.seen.retain(|key, sighting| {
            let ended = state.finding_history().get(key).and_then(|row| row.incidents.last()?.ended);
            is_open(key) || (now.since(sighting.last) <= FORGOTTEN_AFTER && ended != Some(sighting.last))
        });
        for (key, finding) in found {
            let first = self.beginning(state, view, &finding);
            let sighting =
                self.seen.entry(key.clone()).or_insert(Sighting { first, last: now, lasted: Duration::ZERO });
            if sighting.last == self.looked_at {
                sighting.lasted += now.since(self.looked_at);
            }
            sighting.last = now;
            let delay = finding.kind().map_or(END_AFTER, |kind| kind.delay);
            if !is_open(&key) && sighting.lasted >= delay && has_room(state, &finding, now) {
                changes.push(after_the_last(state, Incident { finding, began: sighting.first, ended: None }));
            }
        }
        self.looked_at = now;
        changes.truncate(FindingHistory::CHANGES_MAX);
        changes
    }

    /// A member is silent for some seconds before that is a finding, perhaps already under the previous leader.
    fn beginning(&self, state: &State, view: &RaftView, finding: &Finding) -> Timestamp {
        if finding.code == findings::leader::CODE {
            return self.leading_since;
        }
        let member =
            state.active_members().find(|it| it.name == finding.argument("member") && view.is_unreachable(it.id));
        let link = member.and_then(|member| view.links.get(&member.id));
        before(view.now, link.map(|link| Duration::from_millis(link.silent_ms)).unwrap_or_default())
    }
}

/// Moves the beginning behind the previous incident of its code and subject, for which it would be taken otherwise.
pub fn after_the_last(state: &State, incident: Incident) -> Incident {
    let last = state
        .finding_history()
        .get(&FindingHistory::key(&incident.finding))
        .and_then(|row| row.incidents.last()?.ended);
    Incident { began: last.map_or(incident.began, |ended| incident.began.max(Timestamp(ended.0 + 1))), ..incident }
}

fn before(now: Timestamp, span: Duration) -> Timestamp {
    Timestamp(now.0.saturating_sub(span.as_millis() as u64))
}

fn end_delay(state: &State, key: &str, now: Timestamp) -> Duration {
    let incidents = state.finding_history().get(key).map(|row| &row.incidents[..]).unwrap_or_default();
    let returns = incidents.iter().filter(|it| it.ended.is_some_and(|ended| now.since(ended) < HOUR)).count();
    match incidents.last().is_some_and(|it| it.finding.severity == Severity::Info) {
        true => Duration::ZERO,
        false => (END_AFTER * (1 << returns.min(8))).min(END_AFTER_MAX),
    }
}

fn has_room(state: &State, finding: &Finding, now: Timestamp) -> bool {
    let recent = incidents_of(state, &finding.code).filter(|it| now.since(it.began) < HOUR);
    let rows = state.finding_history();
    // Otherwise apply would ignore it, and it would be proposed again and again.
    let fits = rows.len() < FindingHistory::ROWS_MAX
        || rows.contains_key(&FindingHistory::key(finding))
        || state.displaced_from_history(finding.severity).is_some();
    fits && (finding.severity.is_of_members() || recent.count() < BEGINNINGS_PER_HOUR_MAX)
}
