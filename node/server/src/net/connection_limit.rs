//! Limits connections, in total and per address (IPv6: per /64, which one host may use as a whole).

use std::{
    collections::{BTreeMap, VecDeque},
    net::IpAddr,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
};

use tailcfg::MachineKey;
use tokio::{
    sync::{Semaphore, oneshot},
    time::{Duration, Instant, sleep, timeout, timeout_at},
};

use super::handshake_pacer::HandshakePacer;
use crate::{observe::Metrics, options::ServerLimits};

/// Connections that wait for a slot of their address, in total. They hold a socket and nothing else.
const WAITING_MAX: usize = 16_384;
/// Tailscale abandons a handshake after 10 seconds. An overloaded member that began later ones would finish none in time.
/// The rest is for the round trips, and for the second that a repeated SYN has taken.
const WAIT_MAX: Duration = Duration::from_millis(8500);
/// So many handshakes begin before all other ready tasks have run again, among them the handshakes that are half done.
const HANDSHAKES_PER_PASS: usize = 16;
/// So many waiting handshakes take a core for a tenth of a second or more.
const HANDSHAKE_BACKLOG: usize = 256;
/// Further connections of a node count for their address, like those of strangers.
const CONNECTIONS_PER_MACHINE_MAX: usize = 64;
const WARN_EVERY: Duration = Duration::from_secs(60);

/// Counts connections.
pub struct ConnectionLimiter {
    limits: ServerLimits,
    metrics: Metrics,
    counts: Mutex<ConnectionCounts>,
    beginning: Semaphore,
    /// Connections that have a slot, and wait for `beginning`.
    backlog: AtomicUsize,
    pacer: Mutex<HandshakePacer>,
}

#[derive(Default)]
struct ConnectionCounts {
    all: usize,
    /// Connections without an authenticated node, by address.
    unauthenticated: BTreeMap<IpAddr, usize>,
    /// The others, if they are of the control protocol.
    of_machine: BTreeMap<MachineKey, usize>,
    /// Who gets the next free slot of an address; no queue is empty.
    queues: BTreeMap<IpAddr, VecDeque<oneshot::Sender<ConnectionSlot>>>,
    waiting: usize,
    warned_at: Option<Instant>,
}

impl ConnectionLimiter {
    /// No connections yet.
    pub fn new(limits: ServerLimits, metrics: Metrics) -> Arc<ConnectionLimiter> {
        Arc::new(ConnectionLimiter {
            limits,
            metrics,
            counts: Mutex::default(),
            beginning: Semaphore::new(HANDSHAKES_PER_PASS),
            backlog: 0.into(),
            pacer: Mutex::default(),
        })
    }

    /// A slot for a connection; `None` when the limit is reached, in total or for this address.
    pub fn enter(limiter: &Arc<ConnectionLimiter>, from: IpAddr) -> Option<ConnectionSlot> {
        limiter.metrics.connections.inc();
        limiter.request(from, 0)?.try_recv().ok()
    }

    /// The same, but beyond the limit of its address a connection waits for its turn: behind a proxy or a NAT thousands of
    /// clients have one address, and after a failover they all come at once. It also waits while the processor is busy,
    /// and with TLS during a burst.
    pub fn enter_in_turn(
        limiter: &Arc<ConnectionLimiter>,
        from: IpAddr,
        has_tls: bool,
    ) -> Option<impl Future<Output = Option<ConnectionSlot>> + use<>> {
        limiter.metrics.connections.inc();
        let (turn, limiter, deadline) = (limiter.turn(from)?, limiter.clone(), Instant::now() + WAIT_MAX);
        limiter.pacer.lock().expect("no panic while locked").count_arrival(Instant::now());
        Some(async move {
            let slot = turn.await?;
            // Only a member that is ending drops this future, so the count needs no guard.
            limiter.backlog.fetch_add(1, Ordering::Relaxed);
            let permit = timeout_at(deadline, limiter.beginning.acquire()).await;
            limiter.backlog.fetch_sub(1, Ordering::Relaxed);
            let _permit = permit.inspect_err(|_| limiter.count_refusal("busy")).ok()?;
            let wait = limiter.pacer.lock().expect("no panic while locked").reserve(Instant::now());
            match has_tls && !wait.is_zero() {
                true => sleep(wait).await,
                false => tokio::task::yield_now().await,
            }
            Some(slot)
        })
    }

    /// Whether clients connect faster than their handshakes begin.
    pub fn has_backlog(&self) -> bool {
        self.backlog.load(Ordering::Relaxed) >= HANDSHAKE_BACKLOG
    }

    fn turn(self: &Arc<Self>, from: IpAddr) -> Option<impl Future<Output = Option<ConnectionSlot>> + use<>> {
        let (limiter, slot) = (self.clone(), self.request(from, WAITING_MAX)?);
        Some(async move {
            let slot = timeout(WAIT_MAX, slot).await;
            slot.inspect_err(|_| limiter.count_refusal("address")).ok()?.ok()
        })
    }

    fn request(self: &Arc<Self>, from: IpAddr, waiting_max: usize) -> Option<oneshot::Receiver<ConnectionSlot>> {
        let (from, (sender, slot)) = (derp::source_of(from), oneshot::channel());
        let mut counts = self.counts.lock().expect("no panic while locked");
        if counts.all >= self.limits.connections_max || counts.all + counts.waiting >= self.limits.sockets_max {
            self.count_refusal("all");
            if counts.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
                counts.warned_at = Some(Instant::now());
                let next = match counts.all < self.limits.connections_max {
                    true => "raise the limit of open files (LimitNOFILE, ulimit -n) or add members",
                    false => "add members",
                };
                tracing::warn!("refusing clients: {} connections are open; {next}", counts.all + counts.waiting);
            }
            return None;
        } else if counts.unauthenticated.get(&from).copied().unwrap_or(0) < self.limits.unauthenticated_per_address_max
        {
            // Cannot fail: the receiver is here.
            let _ = sender.send(self.take_slot(&mut counts, from));
        } else if counts.waiting < waiting_max {
            counts.waiting += 1;
            counts.queues.entry(from).or_default().push_back(sender);
        } else {
            self.count_refusal("address");
            return None;
        }
        Some(slot)
    }

    fn take_slot(self: &Arc<Self>, counts: &mut ConnectionCounts, from: IpAddr) -> ConnectionSlot {
        counts.all += 1;
        *counts.unauthenticated.entry(from).or_default() += 1;
        self.metrics.connections_open.inc();
        ConnectionSlot { limiter: self.clone(), unauthenticated_from: Mutex::new(Some(from)), machine: OnceLock::new() }
    }

    /// Passes a slot of this address on to the connection that has waited longest.
    fn release(self: &Arc<Self>, from: IpAddr) {
        let mut counts = self.counts.lock().expect("no panic while locked");
        counts.forget(from);
        while let Some(next) = counts.next_waiting(from) {
            if next.is_closed() {
                continue;
            }
            if counts.all >= self.limits.connections_max {
                self.count_refusal("all");
                continue;
            }
            let slot = self.take_slot(&mut counts, from);
            // A slot that is not taken is dropped, which needs the lock.
            drop(counts);
            return drop(next.send(slot));
        }
    }

    fn count_refusal(&self, reason: &str) {
        self.metrics.connections_refused.with_label_values(&[reason]).inc();
    }
}

/// A connection slot; given back when dropped.
pub struct ConnectionSlot {
    limiter: Arc<ConnectionLimiter>,
    unauthenticated_from: Mutex<Option<IpAddr>>,
    machine: OnceLock<MachineKey>,
}

impl ConnectionSlot {
    /// A slot of the client's address, in its turn, for a connection that has counted for its proxy so far.
    pub async fn move_to(&self, client: IpAddr) -> Option<ConnectionSlot> {
        self.proved();
        self.limiter.turn(client)?.await
    }

    /// The connection counts for this machine instead of its address, unless the machine has too many.
    pub fn proved_by(&self, machine: MachineKey) {
        let mut counts = self.limiter.counts.lock().expect("no panic while locked");
        let count = counts.of_machine.get(&machine).copied().unwrap_or(0);
        if count < CONNECTIONS_PER_MACHINE_MAX && self.machine.set(machine).is_ok() {
            counts.of_machine.insert(machine, count + 1);
            drop(counts);
            self.proved();
        }
    }

    /// The connection has authenticated as a node: it no longer counts for its address.
    pub fn proved(&self) {
        let from = self.unauthenticated_from.lock().expect("no panic while locked").take();
        if let Some(from) = from {
            self.limiter.release(from);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut counts = self.limiter.counts.lock().expect("no panic while locked");
        counts.all -= 1;
        if let Some((machine, count @ 2..)) = self.machine.get().and_then(|key| counts.of_machine.remove_entry(key)) {
            counts.of_machine.insert(machine, count - 1);
        }
        drop(counts);
        self.limiter.metrics.connections_open.dec();
        self.proved();
    }
}

impl ConnectionCounts {
    fn next_waiting(&mut self, from: IpAddr) -> Option<oneshot::Sender<ConnectionSlot>> {
        let queue = self.queues.get_mut(&from)?;
        let next = queue.pop_front();
        if queue.is_empty() {
            self.queues.remove(&from);
        }
        self.waiting -= 1;
        next
    }

    fn forget(&mut self, from: IpAddr) {
        if let Some(count) = self.unauthenticated.get_mut(&from) {
            *count -= 1;
            if *count == 0 {
                self.unauthenticated.remove(&from);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connections_of_one_address_enter_in_turn() {
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let limits = ServerLimits { unauthenticated_per_address_max: 1, sockets_max: 4, ..ServerLimits::default() };
        let limiter = ConnectionLimiter::new(limits, metrics.clone());
        let enter =
            || Box::pin(ConnectionLimiter::enter_in_turn(&limiter, IpAddr::from([192, 0, 2, 1]), true).unwrap());
        let first = enter().await.unwrap();
        assert!(enter().await.is_none(), "the wait is bounded");
        let (mut second, mut third) = (enter(), enter());
        assert!(futures::poll!(&mut second).is_pending() && futures::poll!(&mut third).is_pending());
        assert!(
            ConnectionLimiter::enter_in_turn(&limiter, IpAddr::from([192, 0, 2, 2]), true).is_none(),
            "no more open files"
        );
        first.proved();
        assert!(futures::poll!(&mut third).is_pending());
        drop(second.await.unwrap());
        drop(third.await.unwrap());
        assert_eq!(metrics.connections_open.get(), 1);
        assert_eq!(metrics.connections_refused.with_label_values(&["address"]).get(), 1);
        let counts = limiter.counts.lock().unwrap();
        assert!(counts.queues.is_empty() && counts.unauthenticated.is_empty() && counts.waiting == 0);
    }

    #[tokio::test(start_paused = true)]
    async fn one_client_does_not_use_up_the_limit_of_its_proxy() {
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let limits = ServerLimits { unauthenticated_per_address_max: 1, ..ServerLimits::default() };
        let limiter = ConnectionLimiter::new(limits, metrics.clone());
        let through_proxy = async |client: [u8; 4]| {
            ConnectionLimiter::enter(&limiter, IpAddr::from([10, 0, 0, 1])).unwrap().move_to(client.into()).await
        };
        let _first = through_proxy([192, 0, 2, 1]).await.unwrap();
        assert!(through_proxy([192, 0, 2, 1]).await.is_none());
        let _other = through_proxy([192, 0, 2, 2]).await.unwrap();
        assert_eq!((metrics.connections.get(), metrics.connections_open.get()), (3, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_member_begins_no_handshake_that_would_end_too_late() {
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let limiter = ConnectionLimiter::new(ServerLimits::default(), metrics.clone());
        let enter =
            |host| Box::pin(ConnectionLimiter::enter_in_turn(&limiter, [192, 0, 2, host].into(), true).unwrap());
        let mut not_yet_run = Vec::from_iter((0..HANDSHAKES_PER_PASS as u8).map(enter));
        for turn in &mut not_yet_run {
            assert!(futures::poll!(turn).is_pending());
        }
        let begun = Instant::now();
        assert!(enter(100).await.is_none());
        assert_eq!((begun.elapsed(), metrics.connections_refused.with_label_values(&["busy"]).get()), (WAIT_MAX, 1));
        let _silent_client = not_yet_run.remove(0).await.unwrap();
        assert!(enter(100).await.is_some());
    }

    #[test]
    fn seats_are_counted_and_given_back() {
        let metrics = Metrics::new(&prometheus::Registry::new()).unwrap();
        let limits = ServerLimits { connections_max: 3, unauthenticated_per_address_max: 2, ..ServerLimits::default() };
        let limiter = ConnectionLimiter::new(limits, metrics.clone());
        let (here, there) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let first = ConnectionLimiter::enter(&limiter, here).unwrap();
        let _second = ConnectionLimiter::enter(&limiter, here).unwrap();
        assert!(ConnectionLimiter::enter(&limiter, here).is_none(), "two strangers are enough");
        first.proved();
        let third = ConnectionLimiter::enter(&limiter, here).unwrap();
        assert!(ConnectionLimiter::enter(&limiter, there).is_none(), "three are enough in all");
        drop(third);
        drop(first);
        assert!(ConnectionLimiter::enter(&limiter, there).is_some());
        assert_eq!(metrics.connections_refused.with_label_values(&["address"]).get(), 1);
        assert_eq!(metrics.connections_refused.with_label_values(&["all"]).get(), 1);
        assert_eq!(metrics.connections_open.get(), 1);

        let limits = ServerLimits { unauthenticated_per_address_max: 1, ..ServerLimits::default() };
        let limiter = ConnectionLimiter::new(limits, metrics);
        let _first = ConnectionLimiter::enter(&limiter, "2001:db8::1".parse().unwrap()).unwrap();
        assert!(
            ConnectionLimiter::enter(&limiter, "2001:db8::2".parse().unwrap()).is_none(),
            "the same host's network"
        );
        assert!(ConnectionLimiter::enter(&limiter, "2001:db8:0:1::1".parse().unwrap()).is_some());
    }
}
