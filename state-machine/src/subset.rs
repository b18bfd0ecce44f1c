//! A part of a state, for callers who may see only some objects.

use std::sync::Arc;

use crate::{
    model::*,
    state::{State, Tables},
};

impl State {
    /// A state for reading that has only these rows, the settings, and the logins, whose ids are secrets. It has
    /// no services, of which only the policy lets anybody know, and no custom attributes.
    pub fn subset(
        &self,
        users: impl IntoIterator<Item = Arc<User>>,
        nodes: impl IntoIterator<Item = Arc<Node>>,
        pre_auth_keys: impl IntoIterator<Item = Arc<PreAuthKey>>,
    ) -> State {
        let mut tables = Tables {
            clock: self.tables.clock,
            cluster: self.tables.cluster.clone(),
            settings: self.tables.settings.clone(),
            members: self.tables.members.clone(),
            derp_regions: self.tables.derp_regions.clone(),
            relay_hosts: self.tables.relay_hosts.clone(),
            users: users.into_iter().map(|user| (user.id, user)).collect(),
            nodes: nodes.into_iter().map(|node| (node.id, without_attributes(node))).collect(),
            pre_auth_keys: pre_auth_keys.into_iter().map(|key| (key.id, key)).collect(),
            ..Tables::default()
        };
        tables.user_checks = tables.users.keys().filter_map(|id| Some((*id, self.user_check(*id)?.clone()))).collect();
        for (id, node) in &tables.nodes {
            tables.presences.extend(self.presence(*id).map(|presence| (*id, presence.clone())));
            let served = node.enabled_routes().filter(|route| self.primaries().get(route) == Some(id));
            tables.primaries.extend(served.map(|route| (route, *id)));
            for route in self.primary_routes(node).into_iter().filter(|route| self.primaries().get(route) != Some(id)) {
                let regions = Arc::make_mut(tables.regional_routers.entry(route).or_default());
                regions.insert(self.affinity(*id).region, vec![*id]);
            }
            tables.client_updates.extend(self.client_update(*id).map(|row| (*id, row.clone())));
        }
        let mut subset = State::of(tables);
        // Without their indexes, which only apply reads.
        subset.tables.logins = self.tables.logins.clone();
        subset.tables.disabled_locks = self.tables.disabled_locks.clone();
        subset.indexes.lock.clone_from(&self.indexes.lock);
        subset.is_subset = true;
        subset
    }

    /// Whether this is the result of [`State::subset`], in which a missing row may exist after all.
    pub fn is_subset(&self) -> bool {
        self.is_subset
    }
}

fn without_attributes(mut node: Arc<Node>) -> Arc<Node> {
    if !node.attributes.is_empty() {
        Arc::make_mut(&mut node).attributes.clear();
    }
    node
}
