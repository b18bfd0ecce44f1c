//! The task that recomputes the atlas when the state changes.
//!
//! A state that makes the computation panic is the same at every member: if members exited, all of them would, again
//! and again. So it is computed from scratch, in case the bug is in the incremental update; and if that fails too, the
//! last good atlas stays: clients keep their maps, commands are accepted (among them the one that reverts the damage),
//! and the next state is computed.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use netmap::Atlas;
use raft::Cluster;
use state_machine::{Revision, State};
use tokio::{sync::watch, time::Instant};

use crate::observe::Metrics;

/// Between two updates. The first change after a quiet time is applied at once; a burst is applied once per interval,
/// and every session compares its own atlas with the newest anyway.
const GAP: Duration = Duration::from_millis(10);

/// Computes the first atlas and returns it with the task that keeps it current; the task ends with the cluster.
pub fn start(cluster: Cluster, metrics: Metrics) -> (watch::Receiver<Atlas>, impl Future<Output = ()>) {
    let mut states = cluster.watch();
    let state = states.borrow_and_update().clone();
    // Never shown: sessions wait for the revision at which their node was registered.
    let first = draw_guarded(&metrics, &state, &[&Atlas::draw]).unwrap_or_else(|| Atlas::draw(&Arc::default()));
    log_policy_problem(None, &first);
    let (atlases, latest) = watch::channel(first);
    let task = async move {
        while states.changed().await.is_ok() {
            let state = states.borrow_and_update().clone();
            let started = Instant::now();
            let known = atlases.borrow().clone();
            if let Some(next) = draw_guarded(&metrics, &state, &[&|state| known.redraw(state), &Atlas::draw]) {
                log_policy_problem(Some(&known), &next);
                metrics.redraw_seconds.observe(started.elapsed().as_secs_f64());
                atlases.send_replace(next);
            }
            tokio::time::sleep(GAP).await;
        }
    };
    (latest, task)
}

/// A function that computes an atlas from a state.
type DrawFn<'a> = &'a dyn Fn(&Arc<State>) -> Atlas;

/// Uses the first function that does not panic; `None` when all do.
fn draw_guarded(metrics: &Metrics, state: &Arc<State>, ways: &[DrawFn]) -> Option<Atlas> {
    let panics = metrics.task_panics.with_label_values(&["atlas"]);
    let drawn = ways.iter().find_map(|draw| {
        // States are immutable, and a partial result is dropped.
        let drawn = std::panic::catch_unwind(AssertUnwindSafe(|| draw(state)));
        drawn.inspect_err(|_| panics.inc()).ok()
    });
    if drawn.is_none() {
        tracing::error!(
            revision = state.revision().0,
            "cannot compute network maps from this state, which is a bug; clients keep their current maps; find the \
             last change with hsraft cluster audit tail and revert it (for a policy, run hsraft policy rollback), and please \
             report the preceding log lines"
        );
    }
    drawn
}

/// A policy this version cannot parse denies all traffic; the log must say why.
fn log_policy_problem(known: Option<&Atlas>, next: &Atlas) {
    if let Some(problem) = next.policy_problem()
        && known.and_then(Atlas::policy_problem) != Some(problem)
    {
        tracing::error!(%problem, "this version cannot parse the active policy: all traffic is denied until the policy \
                                   is fixed");
    }
    fn outdated(atlas: &Atlas) -> &[policy::PolicyWarning] {
        atlas.state().policy_in_force().map_or(&[], policy::Policy::outdated)
    }
    if known.map(outdated) != Some(outdated(next)) {
        for why in outdated(next) {
            tracing::warn!(%why, "this version would reject the active policy: fix the policy and set it again");
        }
    }
}

/// Waits until the atlas shows at least this revision.
pub async fn wait_for_revision(atlas: &mut watch::Receiver<Atlas>, revision: Revision) -> Option<Atlas> {
    atlas.wait_for(|atlas| atlas.revision() >= revision).await.ok().map(|atlas| atlas.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_that_cannot_be_drawn_leaves_the_atlas_there_was() {
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let state = Arc::default();
        let broken: DrawFn = &|_| panic!("on purpose");
        assert!(draw_guarded(&metrics, &state, &[broken, broken]).is_none());
        assert!(draw_guarded(&metrics, &state, &[broken, &Atlas::draw]).is_some(), "from nothing it may be drawn");
        assert_eq!(metrics.task_panics.with_label_values(&["atlas"]).get(), 3);
    }
}
