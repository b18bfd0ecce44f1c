//! Passes atlases on to open streams in rounds. All streams then compare the same two atlases, and share the result.
//!
//! A round wakes only the streams that it concerns, and moves the others on to the new atlas itself. `rounds/timing.rs`
//! decides when it leaves.

mod timing;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use imbl::{OrdMap, ordmap::DiffItem};
use netmap::Atlas;
use state_machine::{NodeId, Revision, SessionId};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until},
};

use crate::control::first_maps::FirstMaps;
use timing::RoundTiming;

/// A round yields after it has woken this many streams, so that they and other tasks can run.
const STREAMS_PER_TURN: usize = 16;
/// The same if it may revoke access. In a failover, the handshakes between two turns take far longer than a short turn.
const URGENT_STREAMS_PER_TURN: usize = 256;
/// On a full uplink a round waits while its deltas are so far ahead. Sent at once, they would overflow the queue, and
/// some of them, like some of Raft's packets, would arrive only after several retransmissions.
const BACKLOG_MAX: Duration = Duration::from_millis(4);
/// It is slowed down for so long at most.
const PACED_FOR: Duration = Duration::from_secs(2);

/// Cheap to clone.
#[derive(Clone)]
pub struct Rounds(Arc<SharedRounds>);

struct SharedRounds {
    latest: Mutex<Atlas>,
    newest: watch::Receiver<Atlas>,
    /// The revision of the last round that may have revoked access.
    urgent_at: AtomicU64,
    /// No atlas will follow: the member has stopped.
    have_ended: AtomicBool,
    streams: Mutex<BTreeMap<(NodeId, SessionId), Arc<Follower>>>,
}

struct Follower {
    position: Mutex<Position>,
    woken: Notify,
}

struct Position {
    /// The atlas that the client's map equals.
    known: Atlas,
    /// Whether the next round wakes the stream in any case: it is still behind, or has asked for that.
    is_due: bool,
}

/// One stream's part in the rounds, until it is dropped.
pub struct Subscription {
    rounds: Rounds,
    key: (NodeId, SessionId),
    follower: Arc<Follower>,
}

impl Rounds {
    /// Returns the rounds with their task, which ends with `newest`.
    pub fn start(mut newest: watch::Receiver<Atlas>, first_maps: FirstMaps) -> (Rounds, impl Future<Output = ()>) {
        let latest = Mutex::new(newest.borrow_and_update().clone());
        let rounds = Rounds(Arc::new(SharedRounds {
            latest,
            newest: newest.clone(),
            urgent_at: 0.into(),
            have_ended: false.into(),
            streams: Mutex::default(),
        }));
        let (own, mut timing) = (rounds.clone(), RoundTiming::new(newest.clone(), first_maps.is_waited_for()));
        let mut sent = rounds.latest();
        let task = async move {
            while newest.changed().await.is_ok() {
                let streams = lock(&own.0.streams).len();
                timing.until_next(&sent, streams).await;
                let latest = newest.borrow_and_update().clone();
                let woken = own.run(&sent, &latest, &first_maps).await;
                sent = latest;
                timing.rest_after(woken).await;
            }
            own.0.have_ended.store(true, Ordering::Release);
            lock(&own.0.streams).values().for_each(|follower| follower.woken.notify_one());
        };
        (rounds, task)
    }

    /// The atlas of the last round.
    pub fn latest(&self) -> Atlas {
        lock(&self.0.latest).clone()
    }

    /// From the last round's revision to the newest with the same maps. Endpoints do not count: they may wait for seconds.
    pub fn current_revisions(&self) -> RangeInclusive<Revision> {
        let (sent, newest) = (self.latest(), self.0.newest.borrow().clone());
        sent.revision()..=if sent.differs_only_in_endpoints(&newest) { newest.revision() } else { sent.revision() }
    }

    /// Whether a stream has been sent the map of that revision or a later one, apart from such endpoints.
    pub fn has_sent(&self, node: NodeId, session: SessionId, revision: Revision) -> bool {
        let current = self.current_revisions();
        self.revision_of(node, session) >= Some(if current.contains(&revision) { *current.start() } else { revision })
    }

    pub fn may_have_revoked_after(&self, known: &Atlas) -> bool {
        self.0.urgent_at.load(Ordering::Acquire) > known.revision().0
    }

    /// For a stream whose client has the map of `known`.
    pub fn subscribe(&self, node: NodeId, session: SessionId, known: Atlas) -> Subscription {
        let position = Mutex::new(Position { known, is_due: true });
        let follower = Arc::new(Follower { position, woken: Notify::new() });
        lock(&self.0.streams).insert((node, session), follower.clone());
        // It may have missed a round.
        follower.woken.notify_one();
        Subscription { rounds: self.clone(), key: (node, session), follower }
    }

    /// The revision that a stream has been sent; none before its first map.
    pub fn revision_of(&self, node: NodeId, session: SessionId) -> Option<Revision> {
        let follower = lock(&self.0.streams).get(&(node, session))?.clone();
        Some(lock(&follower.position).known.revision())
    }

    /// First maps and deltas lead to this atlas from now on. Waiting clients that it takes access from are served first.
    fn publish(&self, latest: &Atlas, first_maps: &FirstMaps) {
        let before = self.latest();
        let is_urgent = timing::is_urgent(before.state(), latest.state());
        if is_urgent {
            self.0.urgent_at.store(latest.revision().0, Ordering::Release);
        }
        *lock(&self.0.latest) = latest.clone();
        if is_urgent {
            let served = Vec::from_iter(lock(&self.0.streams).keys().map(|(node, _)| *node));
            // In a failover, the log may still show streams at the dead member.
            let is_failover = *first_maps.is_waited_for().borrow();
            let presences = before.state().presences().iter();
            let may_ask = presences.filter(|(_, it)| it.online && (is_failover || it.session.is_none()));
            let absent = may_ask.map(|(node, _)| *node).filter(|node| served.binary_search(node).is_err());
            let is_outdated =
                |node: &NodeId| catch_unwind(AssertUnwindSafe(|| netmap::may_revoke(&before, latest, *node)));
            first_maps.prefer(&absent.filter(|node| is_outdated(node).unwrap_or(true)).collect());
        }
    }

    /// Returns how many streams it has woken.
    async fn run(&self, sent: &Atlas, latest: &Atlas, first_maps: &FirstMaps) -> usize {
        self.publish(latest, first_maps);
        let (before, after) = (sent.state(), latest.state());
        let is_urgent = timing::is_urgent(before, after);
        // Their sessions check whether they are still the node's stream.
        let own_changes: BTreeSet<NodeId> =
            changed(before.presences(), after.presences()).chain(changed(before.nodes(), after.nodes())).collect();
        let streams: Vec<_> = lock(&self.0.streams).iter().map(|((node, _), one)| (*node, one.clone())).collect();
        // In a failover a round takes seconds, which a further revocation must not wait for. Only one is published early,
        // because that compares the map of every waiting client.
        let mut without_revocation = first_maps.is_waited_for().borrow().then(|| latest.clone());
        let (mut woken, paced_until) = (0, Instant::now() + PACED_FOR);
        let turn_max = if is_urgent { URGENT_STREAMS_PER_TURN } else { STREAMS_PER_TURN };
        let mut due =
            streams.iter().filter(|(node, it)| lock(&it.position).pass(*node, latest, own_changes.contains(node)));
        loop {
            let is_paced = Instant::now() < paced_until;
            let size = if is_paced { first_maps.deltas_in(BACKLOG_MAX).clamp(1, turn_max) } else { turn_max };
            match due.by_ref().take(size).map(|(_, follower)| follower.woken.notify_one()).count() {
                0 => return woken,
                count => woken += count,
            }
            tokio::task::yield_now().await;
            let (now, backlog) = (Instant::now(), first_maps.delta_backlog());
            if backlog > BACKLOG_MAX && now < paced_until {
                if is_urgent {
                    first_maps.pause();
                }
                sleep_until(paced_until.min(now + backlog - BACKLOG_MAX)).await;
            }
            if let Some(seen) = without_revocation.take() {
                let newest = self.0.newest.borrow().clone();
                match timing::is_urgent(seen.state(), newest.state()) {
                    true => self.publish(&newest, first_maps),
                    false => without_revocation = Some(newest),
                }
            }
        }
    }
}

impl Position {
    /// Moves on to `latest` if nothing differs for the node; otherwise returns true.
    fn pass(&mut self, node: NodeId, latest: &Atlas, has_changed: bool) -> bool {
        self.is_due |= has_changed;
        // A first map may be from a newer atlas than the round's.
        if !self.is_due && latest.revision() >= self.known.revision() {
            // A bug in one comparison must end one stream, when its session repeats it, and not the member.
            let may_concern = AssertUnwindSafe(|| netmap::may_concern(&self.known, latest, node));
            match catch_unwind(may_concern).unwrap_or(true) {
                true => self.is_due = true,
                false => self.known = latest.clone(),
            }
        }
        self.is_due
    }
}

impl Subscription {
    /// Waits for a round that may concern the stream. False: there will be none. Cancel safe.
    pub async fn woken(&self) -> bool {
        self.follower.woken.notified().await;
        !self.rounds.0.have_ended.load(Ordering::Acquire)
    }

    pub fn wake_at_next_round(&self) {
        lock(&self.follower.position).is_due = true;
    }

    /// Moves on to the last round. Returns the atlas that the client knows and the one that it must be brought to; none
    /// if its first map was newer.
    pub fn advance(&self) -> Option<(Atlas, Atlas)> {
        let mut position = lock(&self.follower.position);
        let latest = self.rounds.latest();
        position.is_due = false;
        (latest.revision() >= position.known.revision())
            .then(|| (std::mem::replace(&mut position.known, latest.clone()), latest))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        lock(&self.rounds.0.streams).remove(&self.key);
    }
}

pub(super) fn changed<'a, V: PartialEq>(
    old: &'a OrdMap<NodeId, V>,
    new: &'a OrdMap<NodeId, V>,
) -> impl Iterator<Item = NodeId> {
    old.diff(new).map(|item| match item {
        DiffItem::Add(node, _) | DiffItem::Remove(node, _) | DiffItem::Update { new: (node, _), .. } => *node,
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
