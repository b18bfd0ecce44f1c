//! When the next round of deltas leaves.
//!
//! | change | waits for |
//! |---|---|
//! | a service has lost a host | [`GAP`] |
//! | access may be revoked, or a route has moved | also the gap that grows with the streams |
//! | any other | also clients that have no map at all |
//! | only new nodes | also until these can be reached, so that peers get one frame and not three |
//! | only endpoints | also a longer gap that grows with the streams: peers that talk exchange endpoints themselves |

use std::{sync::Arc, time::Duration};

use imbl::ordmap::DiffItem;
use netmap::Atlas;
use state_machine::{Node, State};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

use super::changed;

/// Between two rounds, at least. The first after a quiet time leaves at once.
pub(super) const GAP: Duration = Duration::from_millis(100);
/// The gap grows with the streams that a round wakes, so that rounds leave time for new clients.
const GAP_PER_STREAM: Duration = Duration::from_micros(60);
/// The same before a round for other endpoints alone. In a large tailnet they change all the time, and a frame costs far more
/// than one more patch in it.
const ENDPOINTS_GAP_PER_STREAM: Duration = Duration::from_millis(1);
/// Also the gap while clients wait for first maps.
const ENDPOINTS_GAP_MAX: Duration = Duration::from_secs(10);
/// A round waits so long at most for clients that have no map at all.
pub(super) const FIRST_MAPS_WAIT_MAX: Duration = Duration::from_secs(2);
/// And so long for a new node to connect, and then again for it to choose its home relay.
pub(super) const NEW_NODE_WAIT_MAX: Duration = Duration::from_secs(1);
/// With few streams a further frame costs less than the wait for the relay.
const RELAY_WAIT_PER_STREAM: Duration = Duration::from_millis(1);

pub(super) struct RoundTiming {
    newest: watch::Receiver<Atlas>,
    first_maps_wait: watch::Receiver<bool>,
    begun_at: Instant,
    next_at: Instant,
    endpoints_at: Instant,
}

impl RoundTiming {
    pub fn new(newest: watch::Receiver<Atlas>, first_maps_wait: watch::Receiver<bool>) -> RoundTiming {
        let now = Instant::now();
        RoundTiming { newest, first_maps_wait, begun_at: now, next_at: now, endpoints_at: now }
    }

    /// `last` is the atlas of the last round.
    pub async fn until_next(&mut self, last: &Atlas, streams: usize) {
        let (sent, newest, next_at) = (&**last.state(), &self.newest, self.next_at);
        let endpoints_at =
            if *self.first_maps_wait.borrow() { self.begun_at + ENDPOINTS_GAP_MAX } else { self.endpoints_at };
        let until = |holds: fn(&State, &State) -> bool| {
            let mut newest = newest.clone();
            async move { drop(newest.wait_for(|atlas| holds(sent, atlas.state())).await) }
        };
        let first_maps_wait = &mut self.first_maps_wait;
        let routine = async {
            // Sessions learn from rounds that they were replaced.
            let can_wait = |now: &Atlas| {
                last.differs_only_in_endpoints(now)
                    && changed(sent.presences(), now.state().presences()).next().is_none()
            };
            let _ = timeout_at(endpoints_at, async { drop(newest.clone().wait_for(|now| !can_wait(now)).await) }).await;
            let _ = timeout(NEW_NODE_WAIT_MAX, until(|sent, now| !are_joining(sent, now, is_connected))).await;
            let relay_wait = RELAY_WAIT_PER_STREAM.saturating_mul(streams as u32).min(NEW_NODE_WAIT_MAX);
            let _ =
                timeout(relay_wait, until(|sent, now| !are_joining(sent, now, |_, node| node.home_derp != 0))).await;
            sleep_until(next_at).await;
            let _ = timeout(FIRST_MAPS_WAIT_MAX, async { drop(first_maps_wait.wait_for(|wait| !wait).await) }).await;
        };
        let urgent = async {
            sleep_until(next_at).await;
            // Each state is compared with the one before: while thousands connect, the changes since `sent` only grow.
            let (mut newest, mut seen) = (newest.clone(), last.state().clone());
            let revokes = |now: &Atlas| {
                let before = std::mem::replace(&mut seen, now.state().clone());
                is_urgent(&before, &seen)
            };
            drop(newest.wait_for(revokes).await);
        };
        tokio::select! { biased;
            () = until(has_lost_a_host) => {}
            () = urgent => {}
            () = routine => {}
        }
        self.begun_at = Instant::now();
    }

    pub async fn rest_after(&mut self, woken: usize) {
        self.next_at = self.begun_at + GAP_PER_STREAM.saturating_mul(woken as u32);
        let gap = ENDPOINTS_GAP_PER_STREAM.saturating_mul(woken as u32).min(ENDPOINTS_GAP_MAX);
        self.endpoints_at = self.endpoints_at.max(self.begun_at + gap);
        sleep(GAP).await;
    }
}

fn has_lost_a_host(before: &State, after: &State) -> bool {
    before.placements().diff(after.placements()).any(|change| match change {
        DiffItem::Update { old: (_, old), new: (_, new) } => !old.serving().is_subset(&new.serving()),
        DiffItem::Add(..) | DiffItem::Remove(..) => false,
    })
}

pub(super) fn is_urgent(before: &State, after: &State) -> bool {
    // All but what clients report many times a day.
    let is_routine = |old: &Node, new: &Node| {
        let Node { disco_key, endpoints, home_derp, capability_version, health, debug_flags, .. } = new.clone();
        *new == Node {
            disco_key,
            endpoints,
            home_derp,
            capability_version,
            health,
            debug_flags,
            hostinfo: new.hostinfo.clone(),
            login_url: new.login_url.clone(),
            lock_head: new.lock_head,
            ..old.clone()
        }
    };
    before.policy().map(Arc::as_ptr) != after.policy().map(Arc::as_ptr)
        || !before.has_same_lock(after)
        || before.expired().diff(after.expired()).next().is_some()
        || before.primaries().diff(after.primaries()).next().is_some()
        || before.regional_routers() != after.regional_routers()
        || before.users().diff(after.users()).any(|change| !matches!(change, DiffItem::Add(..)))
        || before.services().diff(after.services()).next().is_some()
        || before.nodes().diff(after.nodes()).any(|change| match change {
            DiffItem::Add(..) => false,
            DiffItem::Update { old: (_, old), new: (_, new) } => !is_routine(old, new),
            DiffItem::Remove(..) => true,
        })
}

/// Whether all nodes that changed are new, and one of them is not ready.
fn are_joining(before: &State, after: &State, is_ready: fn(&State, &Node) -> bool) -> bool {
    let rows = || changed(before.nodes(), after.nodes());
    rows().chain(changed(before.presences(), after.presences())).all(|node| before.node(node).is_none())
        && rows().filter_map(|node| after.node(node)).any(|node| !node.is_excluded() && !is_ready(after, node))
}

fn is_connected(state: &State, node: &Node) -> bool {
    state.is_online(node.id) && !node.disco_key.is_zero()
}
