//! Routing table: which keys are connected, where a packet goes, which clients to notify. Pure: values in, values out.
//!
//! The hub knows connections by an identifier and a handle it does not look into: an outbox in production, a name in
//! the scripts that test it. A key may be connected more than once; the connection that sent last is the active one and
//! gets the packets, the others only get keep-alives.

use std::collections::{BTreeMap, BTreeSet};

use tailcfg::NodeKey;

/// Tells connections apart; never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// One connection, as the hub sees it.
#[derive(Clone, Debug)]
pub struct HubConnection<H> {
    pub id: ConnectionId,
    pub key: NodeKey,
    pub handle: H,
}

/// An action for a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HubAction<H> {
    /// The last connection of this key has ended.
    PeerGone {
        to: H,
        key: NodeKey,
    },
    Close {
        handle: H,
        why: CloseReason,
    },
}

/// Why the hub wants a connection closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// Its key has too many connections, and this is the least recently active.
    TooManyConnections,
    /// Its key is no longer admitted.
    Refused,
}

/// Where a packet goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route<H> {
    To(H),
    /// Nobody of that key is here.
    Unknown,
}

/// What can be counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub keys: usize,
    pub connections: usize,
    /// Keys with more than one connection.
    pub shared_keys: usize,
    /// Connections of those keys.
    pub shared_connections: usize,
}

/// Limits of the table.
#[derive(Clone, Copy, Debug)]
pub struct HubLimits {
    /// Connections of one key; the least recently active is closed for a new one.
    pub connections_per_key_max: usize,
    /// Peers remembered for one key: those it has sent to, and those it has received from.
    pub acquaintances_max: usize,
}

impl Default for HubLimits {
    fn default() -> HubLimits {
        HubLimits { connections_per_key_max: 8, acquaintances_max: 4096 }
    }
}

struct KeyConnections<H> {
    /// Ordered by last activity; the last one is active. Never empty.
    connections: Vec<HubConnection<H>>,
    /// Keys to notify when this key disconnects, because they received a packet from it.
    wrote_to: BTreeSet<NodeKey>,
    /// The other direction of `wrote_to`, so that a key that leaves is forgotten everywhere.
    heard_from: BTreeSet<NodeKey>,
}

/// The table of all who are connected.
pub struct Hub<H> {
    limits: HubLimits,
    clients: BTreeMap<NodeKey, KeyConnections<H>>,
    counts: Counts,
}

impl<H: Clone> Hub<H> {
    /// An empty hub.
    pub fn new(limits: HubLimits) -> Hub<H> {
        Hub { limits, clients: BTreeMap::new(), counts: Counts::default() }
    }

    /// Adds an admitted connection; it is the active one of its key from now on.
    pub fn arrive(&mut self, connection: HubConnection<H>) -> Vec<HubAction<H>> {
        let limits = self.limits;
        let client = self.clients.entry(connection.key).or_insert_with(KeyConnections::new);
        let before = client.connections.len();
        client.connections.push(connection);
        let crowd = client.connections.len().saturating_sub(limits.connections_per_key_max);
        let actions = close(&client.connections[..crowd], CloseReason::TooManyConnections);
        let after = client.connections.len();
        self.recount(before, after);
        actions
    }

    /// A connection ended.
    pub fn leave(&mut self, key: &NodeKey, id: ConnectionId) -> Vec<HubAction<H>> {
        let Some(client) = self.clients.get_mut(key) else { return Vec::new() };
        let before = client.connections.len();
        client.connections.retain(|connection| connection.id != id);
        let after = client.connections.len();
        self.recount(before, after);
        if after > 0 || before == 0 {
            return Vec::new();
        }
        let Some(gone) = self.clients.remove(key) else { return Vec::new() };
        let mut actions = Vec::new();
        for acquaintance in &gone.wrote_to {
            if let Some(other) = self.clients.get_mut(acquaintance) {
                other.heard_from.remove(key);
                actions.push(HubAction::PeerGone { to: other.active().handle.clone(), key: *key });
            }
        }
        for acquaintance in &gone.heard_from {
            if let Some(other) = self.clients.get_mut(acquaintance) {
                other.wrote_to.remove(key);
            }
        }
        actions
    }

    /// A connection sent something: it becomes the active one of its key.
    pub fn spoke(&mut self, key: &NodeKey, id: ConnectionId) {
        let Some(client) = self.clients.get_mut(key) else { return };
        if client.connections.len() > 1
            && let Some(index) = client.connections.iter().position(|connection| connection.id == id)
            && index + 1 < client.connections.len()
        {
            let connection = client.connections.remove(index);
            client.connections.push(connection);
        }
    }

    /// Where a packet of `from`, which is connected here, for `to` goes.
    pub fn route(&mut self, from: &NodeKey, to: &NodeKey) -> Route<H> {
        let Some(receiver) = self.clients.get(to) else { return Route::Unknown };
        let handle = receiver.active().handle.clone();
        let room = receiver.heard_from.len() < self.limits.acquaintances_max;
        if let Some(sender) = self.clients.get_mut(from)
            && room
            && sender.wrote_to.len() < self.limits.acquaintances_max
            && sender.wrote_to.insert(*to)
            && let Some(receiver) = self.clients.get_mut(to)
        {
            receiver.heard_from.insert(*from);
        }
        Route::To(handle)
    }

    /// Closes every connection of a key that is no longer admitted. They are removed when they have ended.
    pub fn refuse(&self, key: &NodeKey) -> Vec<HubAction<H>> {
        self.clients.get(key).map(|client| close(&client.connections, CloseReason::Refused)).unwrap_or_default()
    }

    /// Whether a key is connected.
    pub fn is_here(&self, key: &NodeKey) -> bool {
        self.clients.contains_key(key)
    }

    /// Who is connected, in the order of keys.
    pub fn keys(&self) -> impl Iterator<Item = &NodeKey> {
        self.clients.keys()
    }

    pub fn connections_of(&self, key: &NodeKey) -> &[HubConnection<H>] {
        self.clients.get(key).map_or(&[], |client| &client.connections)
    }

    /// All connections.
    pub fn connections(&self) -> impl Iterator<Item = &HubConnection<H>> {
        self.clients.values().flat_map(|client| &client.connections)
    }

    /// The numbers for the metrics, without counting anything.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// A key's number of connections went from `before` to `after`.
    fn recount(&mut self, before: usize, after: usize) {
        let shared = |connections: usize| if connections > 1 { connections } else { 0 };
        let counts = &mut self.counts;
        counts.connections = counts.connections + after - before;
        counts.keys = counts.keys + usize::from(after > 0) - usize::from(before > 0);
        counts.shared_keys = counts.shared_keys + usize::from(after > 1) - usize::from(before > 1);
        counts.shared_connections = counts.shared_connections + shared(after) - shared(before);
    }
}

impl<H> KeyConnections<H> {
    fn new() -> KeyConnections<H> {
        KeyConnections { connections: Vec::with_capacity(1), wrote_to: BTreeSet::new(), heard_from: BTreeSet::new() }
    }

    fn active(&self) -> &HubConnection<H> {
        self.connections.last().expect("a client without connections is removed at once")
    }
}

fn close<H: Clone>(connections: &[HubConnection<H>], why: CloseReason) -> Vec<HubAction<H>> {
    connections.iter().map(|connection| HubAction::Close { handle: connection.handle.clone(), why }).collect()
}
