//! Watches the health of the cluster, and writes its history.

pub mod outages;

use std::{sync::Arc, time::Duration};

use health::{
    RaftView,
    recorder::{Recorder, after_the_last},
};
use limits::offload::Queue;
use raft::Cluster;
use state_machine::{Command, Finding, Incident, Revision, State, Timestamp, findings};
use tokio::time::{Instant, sleep};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// For work that grows with the nodes.
const SCAN_EVERY: Duration = Duration::from_secs(5);
/// Such work takes at most this share of one core.
const SCAN_PAUSE_FACTOR: u32 = 200;
/// Unless findings would come later than this.
const SCAN_PAUSE_MAX: Duration = Duration::from_secs(25);
/// With an unchanged state, only the time can begin a finding, as when a certificate nears its end.
const UNCHANGED_SCAN_EVERY: Duration = Duration::from_secs(60);

static SCANS: Queue = Queue::new();

/// Also returns when the next scan is due.
async fn scan<T>(work: impl FnOnce() -> T) -> (T, Instant) {
    SCANS
        .run(|| {
            let (begun, result) = (Instant::now(), work());
            (result, Instant::now() + (begun.elapsed() * SCAN_PAUSE_FACTOR).clamp(SCAN_EVERY, SCAN_PAUSE_MAX))
        })
        .await
}

/// The findings about the tailnet, as of the last scans.
struct TailnetFindings {
    of_streams: Vec<Finding>,
    of_state: Vec<Finding>,
    /// When `of_state` was made.
    scanned: Option<(Revision, Instant)>,
    due: Instant,
}

impl TailnetFindings {
    fn new() -> TailnetFindings {
        TailnetFindings { of_streams: Vec::new(), of_state: Vec::new(), scanned: None, due: Instant::now() }
    }

    async fn current(&mut self, state: &State, view: &RaftView) -> Vec<Finding> {
        if self.due <= Instant::now() {
            let is_current =
                |(revision, at): (_, Instant)| revision == state.revision() && at.elapsed() < UNCHANGED_SCAN_EVERY;
            let work = || {
                if !self.scanned.is_some_and(is_current) {
                    self.of_state = health::tailnet::of_state(state, view.now);
                    self.scanned = Some((state.revision(), Instant::now()));
                }
                health::tailnet::of_streams(state, view)
            };
            (self.of_streams, self.due) = scan(work).await;
        }
        [&self.of_streams[..], &self.of_state].concat()
    }
}

/// Every member records its own restart; the leader records everything else.
pub async fn record_findings(cluster: Cluster, name: String) {
    let mut restart = cluster.previous_run().map(|previous| Incident {
        finding: findings::member_restarted(
            &name,
            if previous.has_crashed { "true" } else { "" },
            env!("CARGO_PKG_VERSION"),
        ),
        began: previous.alive_at,
        ended: Some(Timestamp(cluster.now_ms())),
    });
    // Of the current term.
    let mut leading: Option<(u64, Recorder, TailnetFindings)> = None;
    loop {
        sleep(LOOK_EVERY).await;
        let state = cluster.latest();
        if !cluster.quorum().can_commit() {
            leading = None;
            continue;
        }
        if let Some(incident) = restart.clone()
            && record(&cluster, &name, vec![after_the_last(&state, incident)]).await
        {
            restart = None;
        }
        if !cluster.is_leader() {
            leading = None;
            continue;
        }
        let view = RaftView::of(&cluster);
        leading.take_if(|(term, ..)| *term != view.term);
        let (_, recorder, tailnet) =
            leading.get_or_insert_with(|| (view.term, Recorder::new(&view), TailnetFindings::new()));
        let found = [health::cluster_findings(&state, &view), tailnet.current(&state, &view).await].concat();
        let incidents = recorder.observe(&state, &view, found);
        if !incidents.is_empty() {
            record(&cluster, &name, incidents).await;
        }
    }
}

/// False if it has to be repeated.
async fn record(cluster: &Cluster, by: &str, incidents: Vec<Incident>) -> bool {
    let result = cluster.propose(by, Command::RecordIncidents { incidents }).await;
    result.inspect_err(|error| tracing::debug!(%error, "cannot record findings")).is_ok()
}

/// Runs them on the leader after the policy, a user, a node or a service has changed.
pub async fn run_policy_tests(cluster: Cluster) {
    let mut tested: Option<Arc<State>> = None;
    loop {
        let (state, mut due) = (cluster.latest(), Instant::now() + LOOK_EVERY);
        let is_same = |old: &Arc<State>| {
            old.policy() == state.policy()
                && old.users().ptr_eq(state.users())
                && old.nodes().ptr_eq(state.nodes())
                && old.services().ptr_eq(state.services())
        };
        if !cluster.is_leader() || !state.policy_in_force().is_some_and(|policy| policy.has_tests()) {
            cluster.report_findings(findings::policy_test_fails::CODE, None);
            tested = None;
        } else if !tested.as_ref().is_some_and(is_same) {
            let failed;
            (failed, due) = scan(|| health::policies::failed_tests(&state)).await;
            cluster.report_findings(findings::policy_test_fails::CODE, failed);
            tested = Some(state);
        }
        tokio::time::sleep_until(due).await;
    }
}
