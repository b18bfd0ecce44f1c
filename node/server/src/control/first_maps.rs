//! The queue of clients that wait for their first map.
//!
//! After a failover thousands ask at once. Sent together, their maps would fill the uplink's queue for a minute, in front
//! of Raft, deltas and relayed packets, and nobody would have a map before the end. So only as many are under way as the
//! uplink carries without a queue. A map is under way until its client has answered the ping behind it.
//!
//! Deltas go first: while clients wait, no map begins during the time that the uplink needs for them.
//!
//! `window.rs` decides how many maps are under way, from the delay that `queue_delay.rs` measures.

mod queue_delay;
mod window;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use state_machine::NodeId;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep},
};

use super::Control;
use queue_delay::{DelayProbes, UplinkState};
use window::{ADJUST_EVERY, MAP_WEIGHT_MAX, Window};

/// A window that was not needed for so long says nothing about the next burst.
const WINDOW_KEPT: Duration = Duration::from_secs(5);

/// Headers of HTTP/2, Noise, TLS, TCP and IP around a short frame.
const PACKET_OVERHEAD_BYTES: usize = 120;
/// Deltas hold maps back for so long at most: the throughput may be underestimated.
const DELTAS_AHEAD_MAX: Duration = Duration::from_secs(1);

/// Who is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Others depend on it: a subnet router, exit node, service host or app connector.
    Router,
    Ordinary,
}

type TicketId = (Priority, u64);

/// Cheap to clone.
#[derive(Clone)]
pub struct FirstMaps(Arc<Mutex<Queue>>);

struct Queue {
    under_way_max: usize,
    tickets: u64,
    waiting: BTreeMap<TicketId, (NodeId, oneshot::Sender<()>)>,
    under_way: BTreeMap<TicketId, Transfer>,
    window: Window,
    /// When the uplink will have sent the deltas so far.
    deltas_sent_at: Instant,
    is_waited_for: watch::Sender<bool>,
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
        let (waiting, under_way, is_waited_for) = Default::default();
        let (window, deltas_sent_at) = (Window::new(Instant::now()), Instant::now());
        let queue = Queue { under_way_max, tickets: 0, waiting, under_way, window, deltas_sent_at, is_waited_for };
        FirstMaps(Arc::new(Mutex::new(queue)))
    }

    pub fn enter(&self, node: NodeId, priority: Priority) -> Ticket {
        let (mut queue, (admit, turn)) = (self.queue(), oneshot::channel());
        queue.tickets += 1;
        let id = (priority, queue.tickets);
        queue.waiting.insert(id, (node, admit));
        queue.admit();
        Ticket { maps: self.clone(), id, turn }
    }

    /// Whether any client waits.
    pub fn is_waited_for(&self) -> watch::Receiver<bool> {
        self.queue().is_waited_for.subscribe()
    }

    /// Makes room for a delta. The rate of the uplink is known only while first maps fill it.
    pub fn sending_delta(&self, bytes: usize) {
        let (mut queue, now) = (self.queue(), Instant::now());
        if let Some(takes) = queue.window.time_for(bytes + PACKET_OVERHEAD_BYTES).filter(|_| !queue.waiting.is_empty())
        {
            queue.deltas_sent_at = (queue.deltas_sent_at.max(now) + takes).min(now + DELTAS_AHEAD_MAX);
        }
    }

    /// How long the uplink still needs for the deltas so far.
    pub fn delta_backlog(&self) -> Duration {
        self.queue().deltas_sent_at.saturating_duration_since(Instant::now())
    }

    fn is_under_way(&self, node: NodeId) -> bool {
        self.queue().under_way.values().any(|transfer| transfer.node == node)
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
    fn admit(&mut self) {
        let now = Instant::now();
        let counts =
            |transfer: &&Transfer| self.window.is_congested() || now - transfer.begun_at < self.window.slow_after();
        let weights = self.under_way.values().filter(counts).map(|transfer| window::weight(transfer.bytes));
        let mut weight: usize = weights.sum();
        while weight < self.window.size()
            && self.deltas_sent_at <= now + ADJUST_EVERY
            && self.under_way.len() < self.under_way_max
            && let Some((id, (node, admit))) = self.waiting.pop_first()
        {
            self.under_way.insert(id, Transfer { node, bytes: None, begun_at: now });
            weight += MAP_WEIGHT_MAX;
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
        queue.waiting.remove(&self.id);
        queue.under_way.remove(&self.id);
        queue.admit();
    }
}

/// Adjusts the window while clients wait. At other times nothing is measured, and no client is woken.
pub async fn follow_uplink(control: Arc<Control>) {
    let maps = &control.first_maps;
    let (mut is_waited_for, mut probes) = (maps.is_waited_for(), DelayProbes::default());
    loop {
        if tokio::time::timeout(WINDOW_KEPT, async { drop(is_waited_for.wait_for(|is| *is).await) }).await.is_err() {
            (maps.queue().window, probes) = (Window::new(Instant::now()), DelayProbes::default());
            control.metrics.uplink_delay_seconds.set(0.0);
            drop(is_waited_for.wait_for(|is| *is).await);
        }
        sleep(ADJUST_EVERY).await;
        if *is_waited_for.borrow() {
            let uplink = probes.measure(&control.streams, &control.entropy, |node| maps.is_under_way(node));
            control.metrics.uplink_delay_seconds.set(uplink.delay.as_secs_f64());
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
        assert_eq!(next.iter().map(|ticket| ticket.id.1).collect::<Vec<_>>(), [5]);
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
        assert_eq!(maps.delta_backlog(), Duration::from_millis(250));
        under_way.clear();
        assert_eq!(admitted(&mut waiting).len(), 0);
        sleep(maps.delta_backlog()).await;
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
