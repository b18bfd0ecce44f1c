//! Records the [`Origin`] of keys and nodes, so that offboarding can list what a person or a key has left behind.

use crate::{Command, Feature, Outcome, State, model::*};

impl State {
    /// The origin of what this key creates. A deleted key is left out: it cannot be revoked again.
    pub(super) fn origin_through(&self, id: ApiKeyId) -> Origin {
        let Some(key) = self.api_keys().get(&id) else { return Origin::default() };
        let mut origin = key.origin.clone();
        origin.api_keys.retain(|id| self.api_keys().contains_key(id));
        origin.api_keys.insert(id);
        origin.users.extend(key.user);
        origin
    }

    /// The origin of the nodes that register with this key.
    pub(super) fn origin_of_nodes(&self, key: &PreAuthKey) -> Origin {
        let mut origin = key.origin.clone();
        origin.users.extend(key.user.filter(|_| self.has(Feature::Origins)));
        origin
    }

    pub(super) fn record_origin(&mut self, command: &Command, outcome: &Outcome, origin: Origin) {
        match (command, outcome) {
            _ if origin.is_empty() => {}
            (Command::CreateApiKey { .. } | Command::UpdateApiKey { .. }, Outcome::ApiKey(id)) => {
                let key = ApiKey::clone(&self.api_keys()[id]);
                self.put_api_key(ApiKey { origin: union(&key.origin, origin), ..key });
            }
            (Command::CreatePreAuthKey { .. }, Outcome::PreAuthKey(id)) => {
                self.put_pre_auth_key(PreAuthKey { origin, ..PreAuthKey::clone(&self.pre_auth_keys()[id]) });
            }
            // Whoever gives a machine of their own to another user still has it.
            (Command::FinishLogin { .. } | Command::FinishOwnLogin { .. }, Outcome::Registered(id))
            | (Command::MoveNode { .. }, Outcome::Node(id)) => {
                let node = Node::clone(&self.nodes()[id]);
                self.put_node(Node { origin: union(&node.origin, origin), ..node });
            }
            _ => {}
        }
    }

    /// Earlier levels recorded only the direct creator of a key. Keys are in the order of their ids, so parents come first.
    pub(super) fn derive_origins(&mut self) {
        for key in self.api_keys().clone().values().filter(|key| key.creator.is_some()) {
            self.put_api_key(ApiKey { origin: self.origin_by(&key.creator), ..ApiKey::clone(key) });
        }
        for key in self.pre_auth_keys().clone().values().filter(|key| key.creator.is_some()) {
            self.put_pre_auth_key(PreAuthKey { origin: self.origin_by(&key.creator), ..PreAuthKey::clone(key) });
        }
        for node in self.nodes().clone().values() {
            if let Some(key) = node.pre_auth_key.and_then(|id| self.pre_auth_key(id)) {
                let of_user = Origin { users: key.user.into_iter().collect(), ..Origin::default() };
                self.put_node(Node { origin: union(&key.origin, of_user), ..Node::clone(node) });
            }
        }
    }

    fn origin_by(&self, creator: &Option<Creator>) -> Origin {
        let parent = creator.as_ref().and_then(|creator| self.api_key_by_prefix(Creator::key_prefix(&creator.name)?));
        let mut origin = parent.map(|parent| self.origin_through(parent.id)).unwrap_or_default();
        origin.users.extend(creator.as_ref().and_then(|creator| creator.user));
        origin
    }
}

pub(super) fn union(known: &Origin, mut more: Origin) -> Origin {
    more.users.extend(&known.users);
    more.api_keys.extend(&known.api_keys);
    more
}
