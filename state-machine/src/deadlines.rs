//! Deadlines: what happens without a request, and when.
//!
//! The leader waits until [`State::next_deadline`] and then proposes [`Command::Elapse`](crate::Command::Elapse), which
//! executes everything that is due (`apply/elapse.rs`). The expiry of node keys is different: it is a comparison with
//! [`State::now`], so it needs only a command that advances the time.

use std::time::Duration;

use crate::{
    apply::text_records::TEXT_RECORD_REMOVAL_RETENTION,
    model::*,
    state::{State, Tables},
};

/// How long a used or expired join token stays visible.
const JOIN_TOKEN_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// How long the key of a finished job stays visible.
const SPENT_KEY_RETENTION: Duration = Duration::from_secs(3600);

/// An event that `Elapse` executes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ScheduledEvent {
    Offline(NodeId),
    EphemeralIdle(NodeId),
    Login(LoginId),
    JoinToken(String),
    SshCheck(String),
    SignIn(String),
    TextRecord(String),
    Attributes(NodeId),
    SpentKey(PreAuthKeyId),
    DeletedNode(NodeId),
    LongOutage(NodeId),
}

impl ScheduledEvent {
    fn why(&self) -> &'static str {
        match self {
            ScheduledEvent::Offline(_) => "a node goes offline",
            ScheduledEvent::EphemeralIdle(_) => "an ephemeral node is deleted",
            ScheduledEvent::Login(_) => "a login expires",
            ScheduledEvent::JoinToken(_) => "a used join token is removed",
            ScheduledEvent::SshCheck(_) => "an SSH check is removed",
            ScheduledEvent::SignIn(_) => "a sign-in expires",
            ScheduledEvent::TextRecord(_) => "a TXT record is removed",
            ScheduledEvent::Attributes(_) => "a posture attribute expires",
            ScheduledEvent::SpentKey(_) => "a spent pre-auth key is removed",
            ScheduledEvent::DeletedNode(_) => "a deleted node is removed",
            ScheduledEvent::LongOutage(_) => "a node has been offline for long enough to be reported",
        }
    }
}

impl State {
    /// The next deadline, with a description. After an `Elapse` at that time it is a later one. O(log n).
    pub fn next_deadline(&self) -> Option<(Timestamp, &'static str)> {
        let due = self.indexes.deadlines.get_min().map(|((at, due), ())| (*at, due.why()));
        let expiry = self.indexes.expiries.get_min().map(|((at, _), ())| (*at, "a node key expires"));
        [due, expiry, self.next_expiry_warning()].into_iter().flatten().min()
    }
}

/// The deadlines of a node: when it counts as offline, and when it is deleted if it is ephemeral.
pub(crate) fn node_deadline(tables: &Tables, id: NodeId) -> [Option<(Timestamp, ScheduledEvent)>; 2] {
    let Some(node) = tables.nodes.get(&id) else { return [None, None] };
    let presence = tables.presences.get(&id).map(|presence| &**presence);
    let offline = presence.filter(|presence| presence.online).and_then(|presence| presence.offline_at);
    let idle = ephemeral_idle(node, presence, &tables.settings);
    [offline.map(|at| (at, ScheduledEvent::Offline(id))), idle.map(|at| (at, ScheduledEvent::EphemeralIdle(id)))]
}

/// Since the end of the last stream, or since the creation of a node without one.
fn ephemeral_idle(node: &Node, presence: Option<&Presence>, settings: &Settings) -> Option<Timestamp> {
    if !node.ephemeral || presence.is_some_and(|presence| presence.session.is_some()) {
        return None;
    }
    let since = presence.and_then(|presence| presence.last_seen).unwrap_or(node.created_at);
    let idle = since.after(Duration::from_secs(settings.ephemeral_inactivity_secs));
    let offline = presence.filter(|presence| presence.online).and_then(|presence| presence.offline_at);
    Some(offline.map_or(idle, |offline| idle.max(offline)))
}

/// When the first of a node's attributes expires.
pub(crate) fn attribute_deadline(node: &Node) -> Option<(Timestamp, ScheduledEvent)> {
    let first = node.attributes.values().filter_map(|attribute| attribute.expiry).min()?;
    Some((first, ScheduledEvent::Attributes(node.id)))
}

/// A job that failed early has left its key unused.
pub(crate) fn spent_key_deadline(key: &PreAuthKey) -> Option<(Timestamp, ScheduledEvent)> {
    let since = key.spent_at.or(key.expiration.filter(|_| key.ephemeral && !key.used)).filter(|_| key.removable)?;
    Some((since.after(SPENT_KEY_RETENTION), ScheduledEvent::SpentKey(key.id)))
}

pub(crate) fn join_token_deadline(token: &JoinToken) -> (Timestamp, ScheduledEvent) {
    (token.expires_at.after(JOIN_TOKEN_RETENTION), ScheduledEvent::JoinToken(token.id.clone()))
}

/// A record that an external DNS server may have is kept after its end, until the leader has removed it there.
pub(crate) fn text_record_deadline(record: &TextRecord) -> (Timestamp, ScheduledEvent) {
    let at = if record.elsewhere { record.ends_at.after(TEXT_RECORD_REMOVAL_RETENTION) } else { record.ends_at };
    (at, ScheduledEvent::TextRecord(TextRecord::key(&record.name, &record.value)))
}

pub(crate) fn deleted_node_deadline(row: &DeletedNode) -> (Timestamp, ScheduledEvent) {
    (row.kept_until(), ScheduledEvent::DeletedNode(row.node.id))
}

pub(crate) fn long_outage_deadline(id: NodeId, row: &NodeOutages) -> Option<(Timestamp, ScheduledEvent)> {
    Some((*row.pending.values().min()?, ScheduledEvent::LongOutage(id)))
}
