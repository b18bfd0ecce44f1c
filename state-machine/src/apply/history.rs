//! The history of findings. The leader decides when one begins and ends; these rules bound what any member can store.

use std::sync::Arc;

use super::{changed, invalid};
use crate::{
    Finding, Severity,
    findings::ARGUMENT_CHARS_MAX,
    is_control,
    model::*,
    outcome::{CommandResult, ObjectKind},
    reason,
    state::State,
};

/// The code, the subject and all arguments of a finding.
const FINDING_BYTES_MAX: usize = 8 << 10;

impl State {
    /// By code and subject.
    pub fn finding_history(&self) -> &imbl::OrdMap<String, Arc<FindingHistory>> {
        &self.tables.finding_history
    }

    pub fn node_outages(&self) -> &imbl::OrdMap<NodeId, Arc<NodeOutages>> {
        &self.tables.node_outages
    }

    pub(super) fn record_incidents(&mut self, incidents: Vec<Incident>) -> CommandResult {
        if incidents.len() > FindingHistory::CHANGES_MAX || !incidents.iter().all(|it| is_bounded(&it.finding)) {
            return Err(invalid(ObjectKind::Member, reason::incidents_too_large()));
        }
        changed(incidents.into_iter().map(|incident| u64::from(self.record_incident(incident))).sum())
    }

    /// An incident that is known already changes nothing, so that a new leader may repeat the last one.
    fn record_incident(&mut self, Incident { finding, began, ended }: Incident) -> bool {
        let (key, now) = (FindingHistory::key(&finding), self.now());
        let mut row = self.finding_history().get(&key).map(|row| FindingHistory::clone(row)).unwrap_or_default();
        let ends_after = |began: Timestamp| ended.map(|ended| ended.min(now).max(began));
        match row.incidents.last_mut() {
            Some(open) if open.ended.is_none() && ended.is_some() && began == open.began => {
                open.ended = ends_after(open.began)
            }
            Some(last) if last.ended.is_none_or(|ended| began < ended) || began <= last.began => return false,
            None if !self.make_room_in_history(finding.severity) => return false,
            last => {
                let began = began.min(now).max(last.and_then(|last| last.ended).unwrap_or_default());
                row.incidents.push(Incident { finding, began, ended: ends_after(began) });
            }
        }
        row.incidents.drain(..row.incidents.len().saturating_sub(FindingHistory::INCIDENTS_MAX));
        row.incidents.last().inspect(|incident| self.record_finding_event(incident));
        self.tables.finding_history.insert(key, Arc::new(row));
        true
    }

    fn make_room_in_history(&mut self, severity: Severity) -> bool {
        self.finding_history().len() < FindingHistory::ROWS_MAX
            || self
                .displaced_from_history(severity)
                .cloned()
                .is_some_and(|key| self.tables.finding_history.remove(&key).is_some())
    }

    /// The row that a full history gives up for a new one. Strangers can cause findings about clients, so those never
    /// displace what happened to the members.
    pub fn displaced_from_history(&self, severity: Severity) -> Option<&String> {
        let closed = self.finding_history().iter().filter_map(|(key, row)| {
            let last = row.incidents.last()?;
            Some((last.finding.severity.is_of_members(), last.ended?, key))
        });
        closed.min().filter(|(of_members, ..)| !of_members || severity.is_of_members()).map(|(.., key)| key)
    }

    /// After `online` of a node has changed. The outage began when its stream ended, before the grace period.
    pub(crate) fn record_outage(&mut self, node: &Node, presence: &Presence) {
        if !self.has(crate::Feature::HealthHistory) || node.ephemeral {
            return;
        }
        let now = self.now();
        let mut row = self.node_outages().get(&node.id).map(|row| NodeOutages::clone(row)).unwrap_or_default();
        if presence.online {
            row.times.iter_mut().for_each(|(_, ended)| *ended = ended.or(Some(now)));
            row.pending.clear();
            for webhook in std::mem::take(&mut row.reported) {
                self.record_event_for(&webhook, NodeEventKind::Online, node);
            }
        } else {
            let began = presence.last_seen.unwrap_or(now).min(now);
            row.times.extend(node.is_tagged().then_some((began, None)));
            row.times.drain(..row.times.len().saturating_sub(NodeOutages::OUTAGES_MAX));
            let patient = self.webhooks().values().filter(|it| it.min_offline_secs > 0 && it.covers(&node.tags));
            let due = |it: &Webhook| began.after(std::time::Duration::from_secs(it.min_offline_secs));
            row.pending = patient.map(|webhook| (webhook.id.clone(), due(webhook))).collect();
        }
        self.put_node_outages(node.id, row);
    }

    /// Tells the webhooks for which the node has now been offline for long enough.
    pub(super) fn report_long_outage(&mut self, id: NodeId) {
        let (Some(row), Some(node)) = (self.node_outages().get(&id).cloned(), self.node(id).cloned()) else { return };
        let (mut next, now) = (NodeOutages::clone(&row), self.now());
        for (webhook, _) in row.pending.iter().filter(|(_, due)| **due <= now) {
            next.pending.remove(webhook);
            next.reported.insert(webhook.clone());
            self.record_event_for(webhook, NodeEventKind::Offline, &node);
        }
        self.put_node_outages(id, next);
    }
}

fn is_bounded(Finding { code, subject, arguments, .. }: &Finding) -> bool {
    let texts = || [code, subject].into_iter().chain(arguments.iter().flat_map(|(name, value)| [name, value]));
    texts().map(|text| text.len() + 1).sum::<usize>() <= FINDING_BYTES_MAX
        && texts().all(|text| text.chars().count() <= ARGUMENT_CHARS_MAX && !text.contains(is_control))
}

#[cfg(test)]
mod tests;
