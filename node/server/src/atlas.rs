//! The task that recomputes the atlas when the state changes.
//!
//! A state that makes the computation panic is the same at every member: if members exited, all of them would, again
//! and again. So it is computed from scratch, in case the bug is in the incremental update; and if that fails too, the
//! last good atlas stays: clients keep their maps, commands are accepted (among them the one that reverts the damage),
//! and the next state is computed.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use imbl::ordmap::DiffItem;
use netmap::Atlas;
use raft::Cluster;
use state_machine::{Revision, State};
use tokio::{
    sync::{Semaphore, SemaphorePermit, watch},
    time::Instant,
};

use crate::observe::Metrics;

/// Between two updates. The first change after a quiet time is applied at once; a burst is applied once per interval,
/// and every session compares its own atlas with the newest anyway.
const GAP: Duration = Duration::from_millis(10);

/// Between two rounds of deltas, at least. The first after a quiet time leaves at once.
const ROUND_GAP: Duration = Duration::from_millis(100);
/// A round wakes every stream. With thousands of them the gap grows, so that rounds leave time for new clients.
const ROUND_GAP_PER_STREAM: Duration = Duration::from_micros(60);
/// A round waits so long at most for clients that have no map at all.
const ROUND_DELAY_MAX: Duration = Duration::from_secs(2);
/// First maps that are computed at the same time; each keeps a core busy.
const FIRST_MAPS_MAX: usize = 4;

/// Clients that wait for their first map, in the order of their requests.
#[derive(Clone)]
pub struct FirstMapQueue(Arc<Semaphore>);

impl Default for FirstMapQueue {
    fn default() -> FirstMapQueue {
        FirstMapQueue(Arc::new(Semaphore::new(FIRST_MAPS_MAX)))
    }
}

impl FirstMapQueue {
    /// Waits for all who came before.
    pub async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        self.0.acquire().await.ok()
    }
}

/// Passes atlases on to open streams in rounds. All streams then compare the same two atlases, and share the result.
///
/// When a service has lost a host, its clients are without it until the next round, which therefore waits only
/// [`ROUND_GAP`].
pub fn pace(
    mut newest: watch::Receiver<Atlas>,
    first_maps: FirstMapQueue,
) -> (watch::Receiver<Atlas>, impl Future<Output = ()>) {
    let (rounds, paced) = watch::channel(newest.borrow_and_update().clone());
    let task = async move {
        let (mut next_at, mut urgent) = (Instant::now(), newest.clone());
        while newest.changed().await.is_ok() {
            let sent = rounds.borrow().clone();
            let turn = async {
                tokio::time::sleep_until(next_at).await;
                drop(tokio::time::timeout(ROUND_DELAY_MAX, first_maps.turn()).await);
            };
            tokio::select! { biased;
                () = turn => {}
                _ = urgent.wait_for(|atlas| has_lost_a_host(sent.state(), atlas.state())) => {}
            }
            let atlas = newest.borrow_and_update().clone();
            rounds.send_replace(atlas);
            next_at = Instant::now() + ROUND_GAP_PER_STREAM * rounds.receiver_count() as u32;
            tokio::time::sleep(ROUND_GAP).await;
        }
    };
    (paced, task)
}

fn has_lost_a_host(before: &State, after: &State) -> bool {
    before.placements().diff(after.placements()).any(|change| match change {
        DiffItem::Update { old: (_, old), new: (_, new) } => !old.serving().is_subset(&new.serving()),
        DiffItem::Add(..) | DiffItem::Remove(..) => false,
    })
}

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
             last change with hsraft audit tail and revert it (for a policy, run hsraft policy rollback), and please \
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

    #[tokio::test(start_paused = true)]
    async fn a_round_waits_for_first_maps_but_not_for_ever() {
        let (queue, (newest, atlases)) = (FirstMapQueue::default(), watch::channel(Atlas::draw(&Arc::default())));
        let (mut paced, rounds) = pace(atlases, queue.clone());
        tokio::spawn(rounds);
        for (waiting, delay) in [(0, Duration::ZERO), (FIRST_MAPS_MAX, ROUND_GAP + ROUND_DELAY_MAX)] {
            let _turns = futures::future::join_all((0..waiting).map(|_| queue.turn())).await;
            let begun = Instant::now();
            newest.send_modify(|_| ());
            paced.changed().await.unwrap();
            assert_eq!(begun.elapsed(), delay);
        }
    }
}
