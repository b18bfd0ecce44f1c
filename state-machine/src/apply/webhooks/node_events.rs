//! The queue of [`NodeEvent`]s: nodes that go offline or return or need a signature, keys that expire, and findings.
//!
//! They are kept apart from the audit log, where they would displace the changes made by people. The entry that causes
//! an event stores it, and only if a webhook subscribes to it; it is deleted when the last subscriber has received it.

use std::{
    ops::{Bound, RangeBounds},
    sync::Arc,
    time::Duration,
};

use crate::{model::*, state::State};

const DAY_SECS: u64 = 24 * 3600;

/// The events of a key, each with how long before the expiry it happens.
const KEY_EVENTS: [(NodeEventKind, Duration); 3] = [
    (NodeEventKind::KeyExpiringInSevenDays, Duration::from_secs(7 * DAY_SECS)),
    (NodeEventKind::KeyExpiringInOneDay, Duration::from_secs(DAY_SECS)),
    (NodeEventKind::KeyExpired, Duration::ZERO),
];

/// A key with less time left gets no warning: "expire it now" comes with the time of a clock that may be ahead.
const WARNING_MIN: Duration = Duration::from_secs(60);

impl State {
    /// After `online` of a node has changed.
    pub(crate) fn record_presence_event(&mut self, node: &Node, online: bool) {
        self.record_node_event(if online { NodeEventKind::Online } else { NodeEventKind::Offline }, node);
    }

    /// After a node was added or has changed. A new node key needs another command, so it is reported again.
    pub(crate) fn record_signature_change(&mut self, old: Option<&Node>, new: &Node) {
        let unsigned_key = |node: &Node| node.locked_out.then_some(node.node_key);
        match (old.and_then(unsigned_key), unsigned_key(new)) {
            (before, Some(key)) if before != Some(key) => self.record_node_event(NodeEventKind::NeedsSignature, new),
            (Some(_), None) if self.lock().is_some() => self.record_node_event(NodeEventKind::Signed, new),
            _ => {}
        }
    }

    /// After a node has changed. A key that is valid for less than a warning's period from the start gets no such
    /// warning, or every login would cause one.
    pub(crate) fn record_expiry_change(&mut self, old: &Node, new: &Node) {
        for (kind, lead) in KEY_EVENTS {
            let limit = self.now().after(lead);
            if new.is_expired(limit) && !old.is_expired(limit) {
                self.record_key_event(kind, new);
            }
        }
    }

    /// After the time has advanced from `before`, while the index still has the keys that expired meanwhile.
    pub(crate) fn record_expiries_since(&mut self, before: Timestamp) {
        for (kind, lead) in KEY_EVENTS {
            if !self.is_subscribed(kind) {
                continue;
            }
            let limit = self.now().after(lead);
            let due = self.expiries_after(before.after(lead)).take_while(|(expiry, _)| *expiry <= limit);
            let nodes: Vec<Arc<Node>> = due.filter_map(|(_, id)| self.node(id).cloned()).collect();
            nodes.iter().for_each(|node| self.record_key_event(kind, node));
        }
    }

    /// When the time has to advance next, so that a webhook hears of a key that expires soon.
    pub(crate) fn next_expiry_warning(&self) -> Option<(Timestamp, &'static str)> {
        let warnings = KEY_EVENTS.into_iter().filter(|(kind, lead)| !lead.is_zero() && self.is_subscribed(*kind));
        let times = warnings.filter_map(|(_, lead)| {
            let (expiry, _) = self.expiries_after(self.now().after(lead)).next()?;
            Some(Timestamp(expiry.0 - lead.as_secs() * 1000))
        });
        times.min().map(|at| (at, "a node key expires soon"))
    }

    pub(super) fn drop_unawaited_node_events(&mut self, numbers: impl RangeBounds<u64>) {
        let events = self.node_events().range(numbers).map(|(_, event)| event);
        let unawaited = events.filter(|event| !self.webhooks().values().any(|webhook| webhook.awaits(event)));
        for number in unawaited.map(|event| event.number).collect::<Vec<_>>() {
            self.tables.node_events.remove(&number);
        }
    }

    fn expiries_after(&self, at: Timestamp) -> impl Iterator<Item = (Timestamp, NodeId)> {
        let later = (Bound::Excluded((at, NodeId(u64::MAX))), Bound::Unbounded);
        self.indexes.expiries.range(later).map(|(key, ())| *key)
    }

    fn is_subscribed(&self, kind: NodeEventKind) -> bool {
        self.webhooks().values().any(|webhook| webhook.wants(kind.name()))
    }

    fn record_key_event(&mut self, kind: NodeEventKind, node: &Node) {
        if kind == NodeEventKind::KeyExpired || !node.is_expired(self.now().after(WARNING_MIN)) {
            self.record_node_event(kind, node);
        }
    }

    /// Ephemeral nodes come and go by design. Below `Feature::WebhookAlerts` no webhook can subscribe.
    fn record_node_event(&mut self, kind: NodeEventKind, node: &Node) {
        if (node.ephemeral && !NodeEventKind::OF_LOCK.contains(&kind)) || !self.is_subscribed(kind) {
            return;
        }
        self.record_event_for("", kind, node);
        // With a minimum duration, `record_outage` decides about these.
        let is_presence = matches!(kind, NodeEventKind::Offline | NodeEventKind::Online);
        for webhook in self.webhooks().clone().values().filter(|it| it.filters_nodes() && it.covers(&node.tags)) {
            if !is_presence || webhook.min_offline_secs == 0 {
                self.record_event_for(&webhook.id, kind, node);
            }
        }
    }

    /// See [`NodeEvent::webhook`].
    pub(crate) fn record_event_for(&mut self, webhook: &str, kind: NodeEventKind, node: &Node) {
        self.enqueue(NodeEvent {
            node: node.id,
            name: node.given_name.clone(),
            expiry: node.expiry,
            sign_command: if kind == NodeEventKind::NeedsSignature { node.sign_command() } else { String::new() },
            webhook: webhook.to_owned(),
            ..self.next_event(kind)
        });
    }

    /// After an incident has begun or ended.
    pub(crate) fn record_finding_event(&mut self, incident: &Incident) {
        let kind =
            if incident.ended.is_some() { NodeEventKind::FindingResolved } else { NodeEventKind::FindingStarted };
        self.enqueue(NodeEvent { incident: Some(Box::new(incident.clone())), ..self.next_event(kind) });
    }

    fn next_event(&self, kind: NodeEventKind) -> NodeEvent {
        NodeEvent {
            number: self.tables.cluster.last_node_event + 1,
            index: self.revision(),
            at: self.now(),
            kind,
            node: NodeId(0),
            name: String::new(),
            expiry: None,
            sign_command: String::new(),
            webhook: String::new(),
            incident: None,
        }
    }

    fn enqueue(&mut self, event: NodeEvent) {
        if !self.webhooks().values().any(|webhook| webhook.awaits(&event)) {
            return;
        }
        let number = event.number;
        self.cluster_mut().last_node_event = number;
        self.tables.node_events.insert(number, Arc::new(event));
        if self.tables.node_events.len() > NodeEvent::STORED_MAX
            && let Some((oldest, _)) = self.tables.node_events.get_min().cloned()
        {
            self.tables.node_events.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_loses_its_oldest_event() {
        let mut state = State::default();
        state.put_webhook(Webhook { events: ["nodeOffline".to_owned()].into(), ..Webhook::default() });
        for _ in 0..NodeEvent::STORED_MAX + 2 {
            state.record_presence_event(&Node::default(), false);
        }
        assert_eq!(state.node_events().len(), NodeEvent::STORED_MAX);
        assert_eq!(state.node_events().keys().next(), Some(&3));
    }
}
