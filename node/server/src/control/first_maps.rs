//! The queue of clients that wait for their first map.
//!
//! After a failover thousands ask at once. Sent together, their maps would fill the uplink's queue for a minute, in front
//! of Raft, deltas and relayed packets, and nobody would have a map before the end. So only as many are under way as the
//! uplink carries without a queue. A map is under way until its client has answered the ping behind it.
//!
//! While clients wait, deltas are paced, and no map begins during a round that revokes access.
//!
//! Handshakes go first: a client gives one up after ten seconds, but waits for its map for minutes.
//!
//! `window.rs` decides how many maps are under way, from the delay that `queue_delay.rs` measures.

mod queue_delay;
mod window;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use queue_delay::{DelayProbes, UplinkState};
use state_machine::{NodeId, Presence};
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep},
};
use window::{ADJUST_EVERY, MAP_WEIGHT_MAX, Window};
use world::Entropy;

use crate::{control::streams::OpenStreams, net::ConnectionLimiter, observe::metrics::Metrics};

/// A window that was not needed for so long says nothing about the next burst.
const WINDOW_KEPT: Duration = Duration::from_secs(5);

/// Headers of HTTP/2, Noise, TLS, TCP and IP around a short frame.
const PACKET_OVERHEAD_BYTES: usize = 120;
/// A delta that replaces a part of a packet filter.
const USUAL_DELTA_BYTES: usize = 1000;
/// Deltas hold maps back for so long at most: the throughput may be underestimated.
const DELTAS_AHEAD_MAX: Duration = Duration::from_secs(1);
/// Revocations can follow each other without end, as when CI jobs log out.
const PAUSE_MAX: Duration = Duration::from_secs(2);
const PAUSE_EVERY: Duration = Duration::from_secs(8);
/// A revocation concerns few if so many times as many clients wait.
const FEW_FACTOR: usize = 10;
/// Of those few, one for so many waiting clients is served whatever the window. The handshakes of a large failover shrink it
/// to a single map, although a member with many clients has an uplink for more.
const WAITING_PER_URGENT_MAP: usize = 200;

/// Who is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Others depend on it: a subnet router, exit node, service host or app connector.
    Router,
    /// Its old map allows what has been revoked, like those of so many clients in all. A revocation that concerns everybody
    /// cannot be sped up, and must not delay one that concerns a few.
    Outdated(usize),
    Ordinary,
}

type TicketId = u64;

/// Cheap to clone.
#[derive(Clone)]
pub struct FirstMaps(Arc<Mutex<Queue>>);

struct Queue {
    under_way_max: usize,
    tickets: u64,
    waiting: BTreeMap<TicketId, Waiter>,
    order: BTreeSet<(Priority, TicketId)>,
    under_way: BTreeMap<TicketId, Transfer>,
    /// Nodes that have missed a revocation and may still ask, and until when they are expected.
    outdated: BTreeMap<NodeId, (Priority, Instant)>,
    window: Window,
    /// When the uplink will have sent the deltas so far.
    deltas_sent_at: Instant,
    /// The beginning and the end of the last one.
    pause: Option<(Instant, Instant)>,
    /// While handshakes queue up: how many maps may begin before the next adjustment. Not none, or a flood of connections
    /// would keep all clients from their maps.
    allowance: Option<usize>,
    is_waited_for: watch::Sender<bool>,
}

struct Waiter {
    node: NodeId,
    priority: Priority,
    admit: oneshot::Sender<()>,
}

struct Transfer {
    node: NodeId,
    /// Absent until the map is made.
    bytes: Option<usize>,
    begun_at: Instant,
}

/// A place in the queue, and then among the maps under way, until it is dropped.
pub struct Ticket {
    maps: FirstMaps,
    id: TicketId,
    turn: oneshot::Receiver<()>,
}

impl FirstMaps {
    /// See [`ServerLimits::unread_maps_max`](crate::options::ServerLimits::unread_maps_max).
    pub fn new(under_way_max: usize) -> FirstMaps {
        let (waiting, order, under_way, outdated, is_waited_for) = Default::default();
        let (window, deltas_sent_at) = (Window::new(Instant::now()), Instant::now());
        let queue = Queue {
            under_way_max,
            tickets: 0,
            waiting,
            order,
            under_way,
            outdated,
            window,
            deltas_sent_at,
            pause: None,
            allowance: None,
            is_waited_for,
        };
        FirstMaps(Arc::new(Mutex::new(queue)))
    }

    pub fn enter(&self, node: NodeId, priority: Priority) -> Ticket {
        let (mut queue, (admit, turn)) = (self.queue(), oneshot::channel());
        queue.tickets += 1;
        let id = queue.tickets;
        let outdated = queue.outdated.get(&node).filter(|(_, until)| Instant::now() < *until);
        let priority = outdated.map_or(priority, |(raised, _)| priority.min(*raised));
        queue.waiting.insert(id, Waiter { node, priority, admit });
        queue.order.insert((priority, id));
        queue.admit();
        Ticket { maps: self.clone(), id, turn }
    }

    /// Serves these nodes, which have missed one revocation, before others: now, or when they ask.
    pub fn prefer(&self, nodes: &BTreeSet<NodeId>) {
        let (queue, now, priority) = (&mut *self.queue(), Instant::now(), Priority::Outdated(nodes.len()));
        queue.outdated.retain(|_, (_, until)| now < *until);
        for node in nodes {
            let mark = queue.outdated.entry(*node).or_insert((priority, now));
            if priority <= mark.0 {
                *mark = (priority, now + Presence::CLIENT_TIMEOUT);
            }
        }
        for (id, waiter) in queue.waiting.iter_mut().filter(|(_, waiter)| nodes.contains(&waiter.node)) {
            queue.order.remove(&(waiter.priority, *id));
            waiter.priority = waiter.priority.min(priority);
            queue.order.insert((waiter.priority, *id));
        }
    }

    /// Whether any client waits.
    pub fn is_waited_for(&self) -> watch::Receiver<bool> {
        self.queue().is_waited_for.subscribe()
    }

    /// Makes room for a delta. The rate of the uplink is known only while first maps fill it.
    pub fn sending_delta(&self, bytes: usize) {
        let (mut queue, now) = (self.queue(), Instant::now());
        if let Some(takes) = queue.time_for_delta(bytes) {
            queue.deltas_sent_at = (queue.deltas_sent_at.max(now) + takes).min(now + DELTAS_AHEAD_MAX);
        }
    }

    /// How many usual deltas may be sent in this time.
    pub fn deltas_in(&self, span: Duration) -> usize {
        self.queue().time_for_delta(USUAL_DELTA_BYTES).map_or(usize::MAX, |takes| span.div_duration_f64(takes) as usize)
    }

    /// Begins no map until the deltas so far are sent. Lost deltas are all sent again at the same moment, and lost again.
    pub fn pause(&self) {
        let mut queue = self.queue();
        let begun = queue
            .pause
            .map(|(begun, _)| begun)
            .filter(|begun| begun.elapsed() < PAUSE_EVERY)
            .unwrap_or_else(Instant::now);
        queue.pause = Some((begun, (queue.deltas_sent_at + ADJUST_EVERY).min(begun + PAUSE_MAX)));
    }

    /// How long the uplink still needs for the deltas so far.
    pub fn delta_backlog(&self) -> Duration {
        self.queue().deltas_sent_at.saturating_duration_since(Instant::now())
    }

    fn is_under_way(&self, node: NodeId) -> bool {
        self.queue().under_way.values().any(|transfer| transfer.node == node)
    }

    fn yield_to_handshakes(&self, have_backlog: bool) {
        self.queue().allowance = have_backlog.then_some(1);
    }

    fn adjust(&self, uplink: UplinkState) {
        let mut queue = self.queue();
        queue.window.adjust(uplink);
        queue.admit();
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    /// Maps that are under way keep their half of the uplink.
    fn time_for_delta(&self, bytes: usize) -> Option<Duration> {
        let alone = self.window.time_for(bytes + PACKET_OVERHEAD_BYTES).filter(|_| !self.waiting.is_empty())?;
        Some(if self.under_way.is_empty() { alone } else { alone * 2 })
    }

    /// Routers count too, because they are ahead in the queue.
    fn has_room_for_urgent_map(&self) -> bool {
        let few = Priority::Outdated(self.waiting.len() / FEW_FACTOR);
        self.under_way.len() < self.waiting.len() / WAITING_PER_URGENT_MAP
            && self.order.first().is_some_and(|(priority, _)| *priority <= few)
    }

    fn admit(&mut self) {
        let now = Instant::now();
        let counts =
            |transfer: &&Transfer| self.window.is_congested() || now - transfer.begun_at < self.window.slow_after();
        let weights = self.under_way.values().filter(counts).map(|transfer| window::weight(transfer.bytes));
        let mut weight: usize = weights.sum();
        let is_free = self.deltas_sent_at <= now + ADJUST_EVERY && self.pause.is_none_or(|(_, until)| until <= now);
        while ((is_free && weight < self.window.size() && self.allowance != Some(0)) || self.has_room_for_urgent_map())
            && self.under_way.len() < self.under_way_max
            && let Some((_, id)) = self.order.pop_first()
            && let Some(Waiter { node, admit, .. }) = self.waiting.remove(&id)
        {
            self.under_way.insert(id, Transfer { node, bytes: None, begun_at: now });
            weight += MAP_WEIGHT_MAX;
            self.allowance = self.allowance.map(|left| left.saturating_sub(1));
            // The ticket is being dropped otherwise, which removes the transfer.
            let _ = admit.send(());
        }
        let is_waited_for = !self.waiting.is_empty();
        self.is_waited_for.send_if_modified(|was| std::mem::replace(was, is_waited_for) != is_waited_for);
    }
}

impl Ticket {
    /// Waits until the map may be sent. Cancel safe; must not be called again after it has returned.
    pub async fn turn(&mut self) {
        // The queue drops the sender only after using it.
        let _ = (&mut self.turn).await;
    }

    pub fn sending(&self, bytes: usize) {
        let mut queue = self.maps.queue();
        queue.under_way.entry(self.id).and_modify(|transfer| transfer.bytes = Some(bytes));
        queue.admit();
    }

    /// The client has the whole map.
    pub fn delivered(self) {
        let mut queue = self.maps.queue();
        let (bytes, others) = (queue.under_way.remove(&self.id).and_then(|map| map.bytes), queue.under_way.len());
        queue.window.delivered(bytes.unwrap_or_default(), others, Instant::now());
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut queue = self.maps.queue();
        if let Some(waiter) = queue.waiting.remove(&self.id) {
            queue.order.remove(&(waiter.priority, self.id));
        }
        queue.under_way.remove(&self.id);
        queue.admit();
    }
}

/// Adjusts the window while clients wait. At other times nothing is measured, and no client is woken.
pub async fn follow_uplink(
    maps: FirstMaps,
    streams: Arc<OpenStreams>,
    connections: Arc<ConnectionLimiter>,
    entropy: Entropy,
    metrics: Metrics,
) {
    let (mut is_waited_for, mut probes) = (maps.is_waited_for(), DelayProbes::default());
    loop {
        if tokio::time::timeout(WINDOW_KEPT, async { drop(is_waited_for.wait_for(|is| *is).await) }).await.is_err() {
            (maps.queue().window, probes) = (Window::new(Instant::now()), DelayProbes::default());
            metrics.uplink_delay_seconds.set(0.0);
            drop(is_waited_for.wait_for(|is| *is).await);
        }
        sleep(ADJUST_EVERY).await;
        let is_needed = *is_waited_for.borrow();
        maps.yield_to_handshakes(is_needed && connections.has_backlog());
        if is_needed {
            let uplink = probes.measure(&streams, &entropy, |node| maps.is_under_way(node));
            metrics.uplink_delay_seconds.set(uplink.delay.as_secs_f64());
            maps.adjust(uplink);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn enter(maps: &FirstMaps, count: u64, priority: Priority) -> Vec<Ticket> {
        (0..count).map(|node| maps.enter(NodeId(node), priority)).collect()
    }

    /// Takes the tickets whose turn has come.
    fn admitted(tickets: &mut Vec<Ticket>) -> Vec<Ticket> {
        tickets.extract_if(.., |ticket| ticket.turn().now_or_never().is_some()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn maps_are_sent_a_few_at_a_time_and_to_routers_first() {
        let maps = FirstMaps::new(1024);
        let mut ordinary = enter(&maps, 10, Priority::Ordinary);
        let mut under_way = admitted(&mut ordinary);
        assert_eq!((under_way.len(), *maps.is_waited_for().borrow()), (3, true));
        let mut routers = enter(&maps, 1, Priority::Router);
        under_way.remove(0).delivered();
        under_way.extend(admitted(&mut routers));
        assert_eq!((routers.len(), admitted(&mut ordinary).len()), (0, 0));

        // A client that leaves the queue takes no turn.
        ordinary.remove(0);
        under_way.remove(0);
        let next = admitted(&mut ordinary);
        assert_eq!(next.iter().map(|ticket| ticket.id).collect::<Vec<_>>(), [5]);
        ordinary.clear();
        assert!(!*maps.is_waited_for().borrow());
    }

    #[tokio::test(start_paused = true)]
    async fn maps_pause_while_the_uplink_sends_deltas() {
        let maps = FirstMaps::new(1024);
        let mut waiting = enter(&maps, 10, Priority::Ordinary);
        let mut under_way = admitted(&mut waiting);
        maps.sending_delta(1 << 20);
        assert_eq!(maps.delta_backlog(), Duration::ZERO, "the throughput is not known yet");
        under_way[0].sending(100_000);
        sleep(Duration::from_secs(1)).await;
        under_way.remove(0).delivered();
        under_way.extend(admitted(&mut waiting));

        maps.sending_delta(25_000 - PACKET_OVERHEAD_BYTES);
        assert_eq!(maps.delta_backlog(), Duration::from_millis(500), "at half of the throughput");
        under_way.clear();
        assert_eq!(admitted(&mut waiting).len(), 0);
        maps.pause();
        sleep(maps.delta_backlog()).await;
        maps.adjust(UplinkState::default());
        assert_eq!(admitted(&mut waiting).len(), 0, "the round may have more deltas");
        sleep(ADJUST_EVERY).await;
        maps.adjust(UplinkState::default());
        assert!(admitted(&mut waiting).len() >= 3);
    }

    #[tokio::test(start_paused = true)]
    async fn endless_revocations_leave_most_of_the_time_to_first_maps() {
        let (maps, mut served) = (FirstMaps::new(1024), 0);
        for _ in 0..80 {
            maps.queue().deltas_sent_at = Instant::now();
            maps.pause();
            served += admitted(&mut enter(&maps, 1, Priority::Ordinary)).len();
            sleep(Duration::from_millis(200)).await;
        }
        assert_eq!(served, 60);
    }

    #[tokio::test(start_paused = true)]
    async fn in_a_large_failover_a_revocation_for_a_few_exceeds_the_window() {
        let maps = FirstMaps::new(1024);
        let mut waiting = enter(&maps, 1700, Priority::Ordinary);
        let _under_way = admitted(&mut waiting);
        let mut admitted_after = |nodes: std::ops::Range<u64>| {
            maps.prefer(&nodes.map(NodeId).collect());
            maps.adjust(UplinkState::with_delay(Duration::from_secs(1)));
            Vec::from_iter(admitted(&mut waiting).iter().map(|ticket| ticket.id - 1))
        };
        assert!(admitted_after(0..1700).is_empty());
        assert_eq!(admitted_after(1000..1017), [1000, 1001, 1002, 1003, 1004]);
    }

    #[tokio::test(start_paused = true)]
    async fn while_handshakes_queue_up_one_map_begins_in_each_interval() {
        let maps = FirstMaps::new(1024);
        maps.yield_to_handshakes(true);
        let mut waiting = enter(&maps, 100, Priority::Ordinary);
        for _ in 0..10 {
            assert_eq!(admitted(&mut waiting).len(), 1);
            assert_eq!(admitted(&mut waiting).len(), 0, "although the window is empty");
            maps.yield_to_handshakes(true);
            maps.adjust(UplinkState::default());
        }
        maps.yield_to_handshakes(false);
        maps.adjust(UplinkState::default());
        assert!(admitted(&mut waiting).len() >= 3);
    }

    #[tokio::test(start_paused = true)]
    async fn small_maps_leave_room_for_more() {
        let maps = FirstMaps::new(1024);
        let (mut waiting, mut under_way) = (enter(&maps, 100, Priority::Ordinary), Vec::new());
        for _ in 0..100 {
            under_way.extend(admitted(&mut waiting).into_iter().inspect(|ticket| ticket.sending(8 << 10)));
        }
        assert_eq!(under_way.len(), 24);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_clients_keep_others_waiting_only_on_a_full_uplink() {
        let maps = FirstMaps::new(1024);
        let mut waiting = enter(&maps, 10, Priority::Ordinary);
        let _slow = admitted(&mut waiting);
        let slow_after = maps.queue().window.slow_after();
        sleep(slow_after).await;
        maps.adjust(UplinkState::with_delay(Duration::from_millis(500)));
        assert_eq!(admitted(&mut waiting).len(), 0);
        maps.adjust(UplinkState::default());
        assert!(admitted(&mut waiting).len() >= 3);
    }
}
