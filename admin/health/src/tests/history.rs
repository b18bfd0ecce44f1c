use super::*;
use crate::{
    history::{Filter, list},
    recorder::Recorder,
};

/// Runs the recorder once a second. `at` changes the healthy view and adds findings. Also returns the log entries.
fn record(seconds: u64, at: impl Fn(u64, &mut RaftView) -> Vec<Finding>) -> (State, u64) {
    let (mut state, healthy) = cluster();
    let (mut recorder, before) = (Recorder::new(&healthy), state.revision().0);
    for second in 0..seconds {
        let mut view = RaftView { now: START.after(Duration::from_secs(second)), ..healthy.clone() };
        let mut found = at(second, &mut view);
        found.extend(crate::verdict(&state, &view).findings);
        let incidents = recorder.observe(&state, &view, found);
        if !incidents.is_empty() {
            apply(&mut state, view.now, Command::RecordIncidents { incidents });
        }
    }
    state.check();
    let entries = state.revision().0 - before;
    (state, entries)
}

/// Code, beginning and duration of the findings between two seconds.
fn listed(state: &State, from: u64, to: u64) -> Vec<(String, u64, u64)> {
    let [from, to] = [from, to].map(|secs| START.after(Duration::from_secs(secs)));
    let filter = Filter { time: from..=to, code: None, subject: None, min_severity: Severity::Warning, limit: 1_000 };
    let entries = list(state, &filter, to).entries.into_iter().inspect(|entry| assert_eq!(entry.leaders, ["hs1"]));
    entries.map(|it| (it.finding.code, it.began.unwrap().since(START).as_secs(), it.seconds)).collect()
}

#[test]
fn an_outage_is_recorded_from_the_last_answer_to_the_next() {
    let (state, _) = record(400, |second, view| {
        if (106..=200).contains(&second) {
            stop_victim(view, DialStep::Tcp);
            view.links.get_mut(&VICTIM).unwrap().silent_ms = (second - 100) * 1000;
        }
        Vec::new()
    });
    assert_eq!(listed(&state, 150, 160), [("member_unreachable".to_owned(), 100, 100)]);
    assert_eq!((listed(&state, 0, 99), listed(&state, 201, 400)), (vec![], vec![]));
}

#[test]
fn a_moment_is_no_incident_but_many_of_them_are() {
    let every = |period: u64| {
        record(600, |second, _| Vec::from_iter((second % period < 3).then(|| findings::disk_full("hs2", 1)))).0
    };
    assert_eq!((listed(&every(300), 0, 600).len(), listed(&every(10), 0, 600).len()), (0, 1));
}

#[test]
fn no_rhythm_floods_the_log() {
    for period in [20, 45, 100, 300, 700] {
        let flapping = |second: u64, _: &mut RaftView| {
            Vec::from_iter((second % period < 10).then(|| findings::disk_full("hs2", 1)))
        };
        let (_, entries) = record(3 * 3600, flapping);
        assert!((2..=3 * 14).contains(&entries), "{entries} entries in three hours, every {period} s");
    }
    let (_, entries) = record(3500, |second, _| vec![findings::source_throttled(second / 10, "new logins")]);
    assert!(entries <= 42, "{entries} entries for ever new subjects");
}
