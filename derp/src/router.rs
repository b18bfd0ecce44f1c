//! The hub behind its lock; carries out the hub's actions.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tailcfg::NodeKey;
use tokio::sync::broadcast;

use crate::{
    connection::DisconnectReason,
    frame::{Frame, PeerGoneReason},
    hub::{CloseReason, ConnectionId, Hub, HubAction, HubConnection, HubLimits, Route},
    mesh::ForwardedPacket,
    metrics::Metrics,
    outbox::Outbox,
};

/// Packets that wait to be forwarded; beyond that the oldest are dropped.
const UNDELIVERED_MAX: usize = 256;

/// Routes packets between connections.
pub(crate) struct PacketRouter {
    hub: Mutex<Hub<Arc<Outbox>>>,
    metrics: Arc<Metrics>,
    pub(crate) undelivered: broadcast::Sender<ForwardedPacket>,
}

impl PacketRouter {
    pub(crate) fn new(limits: HubLimits, metrics: Arc<Metrics>) -> PacketRouter {
        PacketRouter {
            hub: Mutex::new(Hub::new(limits)),
            metrics,
            undelivered: broadcast::Sender::new(UNDELIVERED_MAX),
        }
    }

    /// Offers a packet for a key that is not connected here to the other relays.
    pub(crate) fn forward(&self, from: &NodeKey, to: &NodeKey, packet: &[u8]) {
        if self.undelivered.receiver_count() > 0 {
            let _ = self.undelivered.send(ForwardedPacket::new(from, to, packet));
        }
    }

    pub(crate) fn arrive(&self, connection: HubConnection<Arc<Outbox>>) {
        let mut hub = self.lock();
        let actions = hub.arrive(connection);
        self.show(&hub);
        drop(hub);
        self.carry_out(actions);
    }

    pub(crate) fn leave(&self, key: &NodeKey, id: ConnectionId) {
        let mut hub = self.lock();
        let actions = hub.leave(key, id);
        self.show(&hub);
        drop(hub);
        self.carry_out(actions);
    }

    pub(crate) fn spoke(&self, key: &NodeKey, id: ConnectionId) {
        self.lock().spoke(key, id);
    }

    pub(crate) fn route(&self, from: &NodeKey, to: &NodeKey) -> Route<Arc<Outbox>> {
        self.lock().route(from, to)
    }

    /// Closes the connections of a key that is no longer admitted.
    pub(crate) fn refuse(&self, key: &NodeKey) {
        let actions = self.lock().refuse(key);
        self.carry_out(actions);
    }

    /// Whether a key is connected.
    pub(crate) fn is_here(&self, key: &NodeKey) -> bool {
        self.lock().is_here(key)
    }

    /// Who is connected.
    pub(crate) fn keys(&self) -> Vec<NodeKey> {
        self.lock().keys().copied().collect()
    }

    pub(crate) fn home_outboxes(&self, key: &NodeKey) -> Vec<Arc<Outbox>> {
        let is_home = |outbox: &&Arc<Outbox>| outbox.is_home.load(std::sync::atomic::Ordering::Relaxed);
        self.lock().connections_of(key).iter().map(|connection| &connection.handle).filter(is_home).cloned().collect()
    }

    /// All connections.
    pub(crate) fn outboxes(&self) -> Vec<Arc<Outbox>> {
        self.lock().connections().map(|connection| connection.handle.clone()).collect()
    }

    fn carry_out(&self, actions: Vec<HubAction<Arc<Outbox>>>) {
        for action in actions {
            match action {
                HubAction::PeerGone { to, key } => {
                    to.notify(&Frame::PeerGone { key, why: PeerGoneReason::Disconnected });
                    self.metrics.peer_gone_disconnected_frames.inc();
                }
                HubAction::Close { handle, why } => handle.close(match why {
                    CloseReason::TooManyConnections => DisconnectReason::TooManyConnections,
                    CloseReason::Refused => DisconnectReason::NotAdmitted,
                }),
            }
        }
    }

    fn show(&self, hub: &Hub<Arc<Outbox>>) {
        let (counts, metrics) = (hub.counts(), &self.metrics);
        metrics.current_connections.set(counts.connections as i64);
        metrics.clients_local.set(counts.keys as i64);
        metrics.clients_total.set(counts.keys as i64);
        metrics.current_dup_client_keys.set(counts.shared_keys as i64);
        metrics.current_dup_client_conns.set(counts.shared_connections as i64);
    }

    fn lock(&self) -> MutexGuard<'_, Hub<Arc<Outbox>>> {
        self.hub.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
