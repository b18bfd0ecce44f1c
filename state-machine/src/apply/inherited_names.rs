//! A container that is killed leaves its ephemeral node behind, and its successor would get a numbered name. The name
//! passes only between nodes with the same pre-auth key, owner and host name, and never from a node that is connected.

use std::{sync::Arc, time::Duration};

use crate::{Feature, model::*, names, retired_names::Claimant, state::State};

/// A successor may start so long before its predecessor is known to have gone: in a rolling update, or if the host has
/// vanished. An older node of the same kind is another replica, whose name people already use.
const OVERLAP_MAX: Duration = Duration::from_secs(600);

impl State {
    /// For a node that has just registered.
    pub(super) fn inherit_name(&mut self, id: NodeId) {
        let Some(node) = self.node(id).cloned() else { return };
        let mut earlier = self.replicas_of(&node).into_iter().take_while(|other| other.id != id);
        if let Some(gone) = earlier.find(|other| self.has_gone(other)) {
            self.pass_name(&gone, &node);
        }
    }

    /// For a node that has gone offline, or is about to be removed.
    pub(super) fn bequeath_name(&mut self, id: NodeId) {
        let Some(node) = self.node(id).cloned() else { return };
        let end = self.last_seen(id, self.now()).unwrap_or(node.created_at);
        let later = self.replicas_of(&node).into_iter().skip_while(|other| other.id != id);
        let successors = later.filter(|other| other.id > id && end.since(other.created_at) <= OVERLAP_MAX);
        if let Some(successor) = successors.filter(|other| !self.has_gone(other)).max_by_key(|other| other.id) {
            self.pass_name(&node, &successor);
        }
    }

    /// The node and those like it, in the order of the numbers in their names.
    fn replicas_of(&self, node: &Node) -> Vec<Arc<Node>> {
        let can_pass =
            |node: &Node| node.ephemeral && !node.renamed && node.pre_auth_key.is_some() && !node.is_excluded();
        if !self.has(Feature::InheritedNames) || !can_pass(node) {
            return Vec::new();
        }
        let kind = |it: &Node| (it.pre_auth_key, it.user, it.tags.clone(), it.hostname.clone());
        let label = self.label_of(&node.hostname);
        let named = names::first_names(&label).filter_map(|name| self.node_by_name(&name));
        named.filter(|other| can_pass(other) && kind(other) == kind(node)).cloned().collect()
    }

    /// A node that has only just registered has had no time to open its stream.
    fn has_gone(&self, node: &Node) -> bool {
        let presence = self.known_presence(node.id);
        let idle = self.now().since(presence.last_seen.unwrap_or(node.created_at));
        presence.session.is_none()
            && (presence.online || idle >= Duration::from_secs(self.settings().presence_grace_secs))
    }

    fn pass_name(&mut self, from: &Node, to: &Node) {
        // Names are unique at every step.
        let spare = self.unique_name(&self.label_of(&from.hostname), None, Claimant::of(from));
        self.put_node(Node { given_name: spare, ..from.clone() });
        self.put_node(Node { given_name: from.given_name.clone(), ..to.clone() });
        self.put_node(Node { given_name: to.given_name.clone(), ..from.clone() });
    }
}
