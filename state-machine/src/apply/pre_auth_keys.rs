//! Pre-auth keys, with which nodes join without a login.

use super::{api_keys::DESCRIPTION_BYTES_MAX, check_text, invalid, not_found};
use crate::{
    model::*,
    mutants, names,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// Beyond this number, the keys of finished jobs are removed before their time.
const SPENT_KEYS_MAX: usize = 4_096;

impl State {
    pub(super) fn create_pre_auth_key(&mut self, key: PreAuthKey) -> CommandResult {
        names::check_key_prefix(&key.prefix).map_err(|why| invalid(ObjectKind::PreAuthKey, why))?;
        self.check_tags(&key.tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        check_text(ObjectKind::PreAuthKey, "description", &key.description, DESCRIPTION_BYTES_MAX)?;
        if let Some(user) = key.user {
            self.user(user).ok_or_else(|| not_found(ObjectKind::User, user))?;
        } else if key.tags.is_empty() {
            return Err(invalid(ObjectKind::PreAuthKey, reason::key_owner_missing()));
        }
        self.check_not_suspended(key.user)?;
        if self.pre_auth_key_by_prefix(&key.prefix).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::PreAuthKey, name: key.prefix });
        }

        let facts = self.cluster_mut();
        facts.last_pre_auth_key += 1;
        let id = PreAuthKeyId(facts.last_pre_auth_key);
        let removable = !key.reusable && self.has(crate::Feature::SpentKeyRemoval);
        // With the proposer's time, the key gets the lifetime that was requested instead of the end.
        let created_at = self.now();
        let has_lifetime = key.created_at != Timestamp::default() && self.has(crate::Feature::ExactKeyLifetimes);
        let expiration =
            key.expiration.map(|end| if has_lifetime { created_at.after(end.since(key.created_at)) } else { end });
        self.put_pre_auth_key(PreAuthKey { id, used: false, removable, spent_at: None, created_at, expiration, ..key });
        self.limit_spent_keys();
        Ok(Outcome::PreAuthKey(id))
    }

    pub(super) fn expire_pre_auth_key(&mut self, id: PreAuthKeyId) -> CommandResult {
        let key = self.pre_auth_key(id).cloned().ok_or_else(|| not_found(ObjectKind::PreAuthKey, id))?;
        let now = self.now();
        if key.expiration.is_some_and(|expiration| expiration <= now) {
            return Ok(Outcome::Unchanged);
        }
        self.put_pre_auth_key(PreAuthKey { expiration: Some(now), ..(*key).clone() });
        Ok(Outcome::PreAuthKey(id))
    }

    pub(super) fn delete_pre_auth_key(&mut self, id: PreAuthKeyId) -> CommandResult {
        self.pre_auth_key(id).ok_or_else(|| not_found(ObjectKind::PreAuthKey, id))?;
        self.forget_pre_auth_key(id);
        Ok(Outcome::Done)
    }

    pub(super) fn prune_spent_keys(&mut self) -> CommandResult {
        let has_node =
            |id| self.indexes.nodes_by_pre_auth_key.range((id, NodeId(0))..=(id, NodeId(u64::MAX))).next().is_some();
        let spent = self
            .pre_auth_keys()
            .values()
            .filter(|key| !key.reusable && !key.is_usable(self.now()) && !has_node(key.id));
        let spent = Vec::from_iter(spent.map(|key| key.id));
        spent.iter().for_each(|id| self.drop_pre_auth_key(*id));
        super::changed(spent.len() as u64)
    }

    fn limit_spent_keys(&mut self) {
        let spent = self.indexes.spent_keys.clone();
        for (_, id) in spent.keys().take(spent.len().saturating_sub(SPENT_KEYS_MAX)) {
            self.forget_pre_auth_key(*id);
        }
    }

    /// Deletes the key. Nodes that were registered with it stay.
    pub(super) fn forget_pre_auth_key(&mut self, id: PreAuthKeyId) {
        let range = (id, NodeId(0))..=(id, NodeId(u64::MAX));
        let nodes: Vec<_> = self.indexes.nodes_by_pre_auth_key.range(range).map(|((_, node), ())| *node).collect();
        for node in nodes {
            if let Some(node) = self.node(node).cloned() {
                self.put_node(Node { pre_auth_key: None, ..(*node).clone() });
            }
        }
        self.drop_pre_auth_key(id);
    }

    /// The key, if it is valid now.
    pub(super) fn valid_pre_auth_key(&self, prefix: &str, secret_sha256: &[u8; 32]) -> Result<PreAuthKey, Refusal> {
        let key = self.pre_auth_key_by_prefix(prefix).ok_or(Refusal::KeyUnknown)?;
        if key.secret_sha256 != *secret_sha256 {
            return Err(Refusal::KeyUnknown);
        }
        if key.expiration.is_some_and(|expiration| expiration <= self.now()) {
            return Err(Refusal::KeyExpired);
        }
        if key.used && !key.reusable && !mutants::is_active("key-used-twice") {
            return Err(Refusal::KeyUsed);
        }
        self.check_not_suspended(key.user)?;
        Ok((**key).clone())
    }
}
