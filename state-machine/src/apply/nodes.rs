//! Changes of nodes by administrators, and logouts.

use std::collections::BTreeSet;

use tailcfg::{MachineKey, NodeKey};

use super::{check_text, invalid, not_found};
use crate::{
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

const NOTE_BYTES_MAX: usize = 1_024;

impl State {
    /// Deletes an ephemeral node. Other nodes stay and need a new login.
    pub(super) fn log_out(&mut self, machine_key: &MachineKey, node_key: &NodeKey) -> CommandResult {
        let node = self.node_with_keys(machine_key, node_key)?;
        let id = node.id;
        if node.ephemeral {
            self.bequeath_name(id);
            self.drop_node(id);
            return Ok(Outcome::LoggedOut { node: id, deleted: true });
        }
        if !self.is_expired(id) {
            let expiry = Some(self.now());
            self.put_node(Node { expiry, ..node });
        }
        Ok(Outcome::LoggedOut { node: id, deleted: false })
    }

    pub(super) fn expire_sooner(
        &mut self,
        machine_key: &MachineKey,
        node_key: &NodeKey,
        expiry: Timestamp,
    ) -> CommandResult {
        let node = self.node_with_keys(machine_key, node_key)?;
        if node.expiry.is_some_and(|stored| stored <= expiry) || self.is_expired(node.id) {
            return Ok(Outcome::Unchanged);
        }
        let (id, expiry) = (node.id, Some(expiry.max(self.now())));
        self.put_node(Node { expiry, ..node });
        Ok(Outcome::Node(id))
    }

    pub(super) fn rename_node(&mut self, id: NodeId, name: String) -> CommandResult {
        let node = self.known_node(id)?;
        names::check_label(&name).map_err(|why| invalid(ObjectKind::Name, why))?;
        if self.node_by_name(&name).is_some_and(|other| other.id != id) {
            return Err(Refusal::Taken { what: ObjectKind::Name, name });
        }
        self.check_not_a_service(&name)?;
        self.replace_node(&node.clone(), Node { given_name: name, renamed: true, ..node })
    }

    /// A time in the past is stored as now.
    pub(super) fn set_node_expiry(&mut self, id: NodeId, expiry: Option<Timestamp>) -> CommandResult {
        let node = self.known_node(id)?;
        if self.is_expired(id) && expiry.is_some_and(|expiry| expiry <= self.now()) {
            return Ok(Outcome::Unchanged);
        }
        let expiry = expiry.map(|expiry| expiry.max(self.now()));
        let expiry_disabled = expiry.is_none() && self.has(crate::Feature::LastingDisabledExpiry);
        let was_expired = self.is_expired(id);
        let outcome = self.replace_node(&node.clone(), Node { expiry, expiry_disabled, ..node });
        if was_expired && self.has(crate::Feature::ExpiryCompletesLogin) {
            self.complete_login_of(id);
        }
        outcome
    }

    pub(super) fn set_node_approval(&mut self, id: NodeId, approved: bool) -> CommandResult {
        let node = self.known_node(id)?;
        self.replace_node(&node.clone(), Node { unapproved: !approved, ..node })
    }

    /// An empty note removes it.
    pub(super) fn set_node_note(&mut self, id: NodeId, note: String) -> CommandResult {
        let node = self.known_node(id)?;
        check_text(ObjectKind::Node, "note", &note, NOTE_BYTES_MAX)?;
        self.replace_node(&node.clone(), Node { note, ..node })
    }

    pub(super) fn diagnose_connection(&self, source: NodeId, destination: &str) -> CommandResult {
        self.known_node(source)?;
        check_text(ObjectKind::Node, "destination", destination, NOTE_BYTES_MAX).map(|_| Outcome::Done)
    }

    /// Replaces all tags. The user of a tagged node is kept, so that removing the tags restores it.
    pub(super) fn set_node_tags(&mut self, id: NodeId, tags: BTreeSet<String>, keeps_approvals: bool) -> CommandResult {
        let node = self.known_node(id)?;
        self.check_tags(&tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        self.check_tags_exist(&tags)?;
        if tags.is_empty() && node.user.is_none() {
            return Err(invalid(ObjectKind::Tag, reason::last_tag(id)));
        }
        let claimed_tags = node.claimed_tags.intersection(&tags).cloned().collect();
        let tagged = self.with_approvals(Node { tags, claimed_tags, ..node.clone() });
        if tagged == node {
            return Ok(Outcome::Unchanged);
        }
        self.put_node_keeping(tagged, keeps_approvals);
        Ok(Outcome::Node(id))
    }

    pub(super) fn move_node(&mut self, id: NodeId, user: UserId) -> CommandResult {
        let node = self.known_node(id)?;
        self.user(user).ok_or_else(|| not_found(ObjectKind::User, user))?;
        if node.is_tagged() {
            return Err(invalid(ObjectKind::Node, reason::node_is_tagged(id)));
        }
        self.replace_node(&node.clone(), Node { user: Some(user), ..node })
    }

    pub(super) fn known_node(&self, id: NodeId) -> Result<Node, Refusal> {
        self.node(id).map(|node| (**node).clone()).ok_or_else(|| not_found(ObjectKind::Node, id))
    }

    pub(super) fn replace_node(&mut self, old: &Node, new: Node) -> CommandResult {
        if *old == new {
            return Ok(Outcome::Unchanged);
        }
        let id = new.id;
        self.put_node(new);
        Ok(Outcome::Node(id))
    }

    pub(super) fn node_with_keys(&self, machine_key: &MachineKey, node_key: &NodeKey) -> Result<Node, Refusal> {
        let node = self.node_by_key(node_key).ok_or_else(|| not_found(ObjectKind::Node, node_key))?;
        match node.machine_key == *machine_key {
            true => Ok((**node).clone()),
            false => Err(Refusal::WrongMachine),
        }
    }
}
