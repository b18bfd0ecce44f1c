//! Updates of connected clients: whose turn it is, and how each update stands.
//!
//! An update restarts `tailscaled`, so only a few run at a time, and never those of two nodes that stand in for each
//! other. Apply decides that, so that it also holds for requests at different members.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{check_text, invalid};
use crate::{
    Feature,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome},
    reason,
    state::State,
};

/// A client that still runs its old version by then has failed.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// Between two automatic requests to one client.
const RETRY_AFTER: Duration = Duration::from_secs(6 * 3_600);
/// For so long, a node that is down since its update keeps the same update from the nodes that stand in for it.
const SUSPECT_FOR: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Automatic updates at a time; in a large tailnet, one for each hundred nodes.
const CONCURRENT_UPDATES_MIN: usize = 3;

/// How the last request to update a client stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum UpdateState {
    #[default]
    NotRequested,
    Updating,
    Updated,
    Refused,
    Failed,
}

impl State {
    pub fn client_update(&self, node: NodeId) -> Option<&Arc<ClientUpdate>> {
        self.tables.client_updates.get(&node)
    }

    pub fn update_state(&self, node: &Node, now: Timestamp) -> UpdateState {
        match self.client_update(node.id) {
            None => UpdateState::NotRequested,
            Some(row) if row.from_version != node.hostinfo.ipn_version => UpdateState::Updated,
            Some(row) if matches!(row.answer, Some(UpdateAnswer::Refused(_))) => UpdateState::Refused,
            Some(row) if now.since(row.requested_at) < UPDATE_TIMEOUT => UpdateState::Updating,
            Some(_) => UpdateState::Failed,
        }
    }

    /// Whether the node runs an older version than the settings announce.
    pub fn is_outdated(&self, node: &Node) -> bool {
        runs_older_than(node, self.settings().announced_client())
    }

    /// The node that the leader should ask now. Routers come last, so that a bad version shows elsewhere first.
    pub fn next_client_update(&self, now: Timestamp) -> Option<NodeId> {
        let wanted = self.wanted_client().filter(|_| self.has(Feature::ClientUpdates))?;
        let busy = self.busy_nodes(now);
        if !self.has_room_beside(&busy, now) {
            return None;
        }
        let is_due = |node: &&Arc<Node>| {
            runs_older_than(node, Some(wanted))
                && !node.ephemeral
                && !node.is_excluded()
                && self.responds(node.id)
                && self.client_update(node.id).is_none_or(|row| now.since(row.requested_at) >= RETRY_AFTER)
                && node.hostinfo.allows_update()
                && !busy.iter().any(|other| self.stand_in_for_each_other(node, other))
        };
        self.nodes().values().filter(is_due).min_by_key(|node| self.serves_others(node)).map(|node| node.id)
    }

    /// The server does not ask Tailscale for its newest version. Unless one is announced, the tailnet shows it. A node
    /// can report any version, so it takes the nodes of two owners, if there are two.
    fn wanted_client(&self) -> Option<ClientVersion> {
        self.settings().announced_client().or_else(|| {
            self.settings().auto_update.filter(|is_on| *is_on)?;
            let mut of_owner = BTreeMap::new();
            for node in self.nodes().values().filter(|node| !node.is_excluded()) {
                let newest: &mut Option<_> = of_owner.entry(node.user.ok_or(&node.tags)).or_default();
                *newest = ClientVersion::parse(&node.hostinfo.ipn_version).filter(|it| it.is_stable()).max(*newest);
            }
            let mut versions = Vec::from_iter(of_owner.into_values());
            versions.sort_unstable();
            *versions.get(versions.len().saturating_sub(2))?
        })
    }

    /// Those that are being updated, or are down since.
    fn busy_nodes(&self, now: Timestamp) -> Vec<&Arc<Node>> {
        let rows = self.tables.client_updates.iter().filter(|(_, row)| now.since(row.requested_at) < SUSPECT_FOR);
        let is_busy = |node: &&Arc<Node>| match self.update_state(node, now) {
            UpdateState::Updating => true,
            UpdateState::Updated | UpdateState::Failed => self.serves_others(node) && !self.responds(node.id),
            UpdateState::NotRequested | UpdateState::Refused => false,
        };
        rows.filter_map(|(id, _)| self.node(*id)).filter(is_busy).collect()
    }

    fn has_room_beside(&self, busy: &[&Arc<Node>], now: Timestamp) -> bool {
        let running = busy.iter().filter(|node| self.update_state(node, now) == UpdateState::Updating);
        running.count() < CONCURRENT_UPDATES_MIN.max(self.nodes().len() / 100)
    }

    fn serves_others(&self, node: &Node) -> bool {
        self.stand_in_for_each_other(node, node)
    }

    /// Routers of one prefix, which includes exit nodes; hosts of one service; connectors with a common tag.
    fn stand_in_for_each_other(&self, one: &Node, other: &Node) -> bool {
        let is_offered = |route| other.approved_routes.contains(&route) && other.hostinfo.routable_ips.contains(&route);
        let is_hosted = |name| self.services_hosted_by(other.id).any(|hosted| hosted == name);
        let is_connector = |node: &Node| self.indexes.connectors.contains_key(&node.id);
        one.enabled_routes().any(is_offered)
            || self.services_hosted_by(one.id).any(is_hosted)
            || (is_connector(one) && is_connector(other) && !one.tags.is_disjoint(&other.tags))
    }

    /// Answers with the time that names this request.
    pub(super) fn begin_client_update(&mut self, id: NodeId, is_automatic: bool) -> CommandResult {
        let (node, now) = (self.known_node(id)?, self.now());
        let refuse = |why| Err(invalid(ObjectKind::Node, why));
        let busy = self.busy_nodes(now);
        if !self.responds(id) {
            return refuse(reason::update_needs_connection(&node.given_name));
        }
        if let Some(other) = busy.iter().find(|other| other.id != id && self.stand_in_for_each_other(&node, other)) {
            return refuse(reason::standby_is_updating(&node.given_name, &other.given_name));
        }
        if is_automatic && (!self.has_room_beside(&busy, now) || self.update_state(&node, now) == UpdateState::Updating)
        {
            return Ok(Outcome::Unchanged);
        }
        self.put_client_update(
            id,
            ClientUpdate { requested_at: now, from_version: node.hostinfo.ipn_version, answer: None },
        );
        Ok(Outcome::Changed(now.0))
    }

    pub(super) fn finish_client_update(&mut self, id: NodeId, at: Timestamp, answer: UpdateAnswer) -> CommandResult {
        if let UpdateAnswer::Refused(why) = &answer {
            check_text(ObjectKind::Node, "reason", why, 1_024)?;
        }
        let Some(row) = self.client_update(id).filter(|row| row.requested_at == at && row.answer.is_none()) else {
            return Ok(Outcome::Unchanged);
        };
        self.put_client_update(id, ClientUpdate { answer: Some(answer), ..ClientUpdate::clone(row) });
        Ok(Outcome::Done)
    }
}

fn runs_older_than(node: &Node, version: Option<ClientVersion>) -> bool {
    ClientVersion::parse(&node.hostinfo.ipn_version).zip(version).is_some_and(|(runs, version)| runs < version)
}
