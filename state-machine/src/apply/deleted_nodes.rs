//! Deleting nodes, and bringing them back.

use std::sync::Arc;

use imbl::OrdMap;

use super::{Feature, invalid, not_found};
use crate::{
    eviction,
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// Beyond this number, the owner who has the most loses the oldest.
const DELETED_NODES_MAX: usize = 10_000;
/// A longer `Hostinfo` is not kept: the client sends it again.
const DELETED_HOSTINFO_BYTES_MAX: usize = 2 * 1024;

impl State {
    pub fn deleted_nodes(&self) -> &OrdMap<NodeId, Arc<DeletedNode>> {
        &self.tables.deleted_nodes
    }

    pub(super) fn delete_node(&mut self, id: NodeId) -> CommandResult {
        let node = self.known_node(id)?;
        if self.has(Feature::DeletedNodes) && !node.ephemeral {
            self.keep_deleted(node);
        }
        self.bequeath_name(id);
        self.drop_node(id);
        Ok(Outcome::Done)
    }

    fn keep_deleted(&mut self, mut node: Node) {
        if self.deleted_nodes().len() >= DELETED_NODES_MAX {
            let rows = self.deleted_nodes().values();
            let rows = eviction::of_largest_source(rows, |row| (row.node.user, row.node.tags.first()));
            let oldest = rows.into_iter().min_by_key(|row| row.deleted_at).map(|row| row.node.id);
            oldest.into_iter().for_each(|id| self.drop_deleted_node(id));
        }
        (node.endpoints, node.health, node.debug_flags, node.offered) = Default::default();
        if node.hostinfo.raw.len() > DELETED_HOSTINFO_BYTES_MAX {
            node.hostinfo.raw = "".into();
        }
        let hosted = self.services().values().filter(|it| node.is_tagged() && it.approved_hosts.contains(&node.id));
        let services = hosted.map(|service| service.id).collect();
        self.put_deleted_node(DeletedNode { node, deleted_at: self.now(), services });
    }

    pub(super) fn purge_node(&mut self, id: NodeId) -> CommandResult {
        match self.deleted_nodes().contains_key(&id) {
            true => self.drop_deleted_node(id),
            false => self.drop_node(self.known_node(id)?.id),
        }
        Ok(Outcome::Done)
    }

    /// What would have ended meanwhile does not come back: expired attributes, and routes that only an earlier policy approved.
    pub(super) fn undelete_node(&mut self, id: NodeId) -> CommandResult {
        let row = self.deleted_nodes().get(&id).filter(|row| row.kept_until() > self.now());
        let DeletedNode { mut node, services, .. } =
            DeletedNode::clone(row.ok_or_else(|| not_found(ObjectKind::Node, id))?);
        node.user = node.user.filter(|user| self.user(*user).is_some());
        self.check_place_is_free(&node)?;

        // An import can give the key's id to another key, or the key to another node.
        let is_taken = |id| self.nodes().values().any(|other| other.pre_auth_key == Some(id));
        let key = node.pre_auth_key.and_then(|id| self.pre_auth_key(id));
        node.pre_auth_key = key.filter(|key| key.used && (key.reusable || !is_taken(key.id))).map(|key| key.id);
        node.attributes.retain(|_, attribute| attribute.expiry.is_none_or(|expiry| expiry > self.now()));
        node.withdraw_routes(&self.routes_without_rule(&node));
        self.drop_deleted_node(id);
        self.put_node(self.with_approvals(node));
        for service in services.into_iter().filter_map(|id| self.service_by_id(id).cloned()).collect::<Vec<_>>() {
            // Refused only if the service has no room for another host.
            _ = self.set_service_approval(&service.name, id, true);
        }
        self.complete_login_of(id);
        Ok(Outcome::Node(id))
    }

    fn check_place_is_free(&self, node: &Node) -> Result<(), Refusal> {
        if node.user.is_none() && !node.is_tagged() {
            return Err(invalid(ObjectKind::Node, reason::owner_deleted(&node.given_name)));
        }
        let on_machine = self.nodes_of_machine(&node.machine_key);
        let is_same_owner = |other: &&Arc<Node>| other.user == node.user || (other.is_tagged() && node.is_tagged());
        if let Some(other) = self.node_by_key(&node.node_key).or(on_machine.iter().find(is_same_owner)) {
            return Err(invalid(ObjectKind::Node, reason::registered_again(&node.given_name, other.id)));
        }
        if let Some(other) = self.node_by_name(&node.given_name) {
            return Err(Refusal::NameInUse { name: node.given_name.clone(), by: format!("node {}", other.id) });
        }
        self.check_not_a_service(&node.given_name)?;
        let mut addresses = node.ipv4.map(Into::into).into_iter().chain(node.ipv6.map(Into::into));
        addresses.try_for_each(|address| self.check_address_has_no_owner(address))
    }
}
