//! A part of a state, for callers who may see only some objects.

use std::sync::Arc;

use crate::{
    model::*,
    state::{State, Tables},
};

impl State {
    /// A state for reading that has only these rows, the settings, and the logins, whose ids are secrets.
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
            users: users.into_iter().map(|user| (user.id, user)).collect(),
            nodes: nodes.into_iter().map(|node| (node.id, node)).collect(),
            pre_auth_keys: pre_auth_keys.into_iter().map(|key| (key.id, key)).collect(),
            ..Tables::default()
        };
        for (id, node) in &tables.nodes {
            tables.presences.extend(self.presence(*id).map(|presence| (*id, presence.clone())));
            let served = node.enabled_routes().filter(|route| self.primaries().get(route) == Some(id));
            tables.primaries.extend(served.map(|route| (route, *id)));
        }
        let mut subset = State::of(tables);
        // Without their indexes, which only apply reads.
        subset.tables.logins = self.tables.logins.clone();
        subset
    }
}
