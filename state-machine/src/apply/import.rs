//! Imports rows from another server's database with their ids, completely or not at all.

use std::{collections::BTreeSet, sync::Arc};

use super::{changed, check_text, invalid, not_found, register::check_hostinfo, users::TAGGED_DEVICES};
use crate::{
    Reason,
    command::ImportedRows,
    model::*,
    names,
    outcome::{CommandResult, ObjectKind, Refusal},
    reason,
    state::State,
};

/// JSON readers keep integers up to 53 bits.
const ID_MAX: u64 = 1 << 53;

impl State {
    /// Imports a batch. Rows that exist with the same content are skipped, so that an interrupted import can be
    /// repeated; a row with other content refuses the whole batch.
    pub(super) fn import(&mut self, batch: ImportedRows) -> CommandResult {
        let mut next = self.clone();
        let mut count = 0;
        for user in batch.users {
            count += u64::from(next.import_user(user)?);
        }
        for key in batch.pre_auth_keys {
            count += u64::from(next.import_pre_auth_key(key)?);
        }
        for key in batch.api_keys {
            count += u64::from(next.import_api_key(key)?);
        }
        let mut used_keys: BTreeSet<PreAuthKeyId> =
            self.nodes().values().filter_map(|node| node.pre_auth_key).collect();
        for node in batch.nodes {
            let (id, seen) = (node.id, batch.last_seen.get(&node.id).copied());
            if next.import_node(node, &mut used_keys)? {
                count += 1;
                next.put_presence(id, Presence { last_seen: seen, ..Presence::default() });
            }
        }
        *self = next;
        changed(count)
    }

    fn import_user(&mut self, user: User) -> Result<bool, Refusal> {
        if let Some(known) = self.user(user.id) {
            return unchanged_or_taken(**known == user, ObjectKind::User, user.id);
        }
        check_id(ObjectKind::User, user.id.0)?;
        if user.id.0 == TAGGED_DEVICES {
            return Err(invalid(ObjectKind::User, reason::user_id_reserved(TAGGED_DEVICES)));
        }
        if user.name.is_empty() {
            return Err(invalid(ObjectKind::User, reason::user_name_missing(user.id)));
        }
        check_text(ObjectKind::User, "name", &user.name, 255)?;
        check_text(ObjectKind::User, "display name", &user.display_name, 255)?;
        check_text(ObjectKind::User, "email", &user.email, 255)?;
        check_text(ObjectKind::User, "identity", &user.provider_id, 1_024)?;
        check_text(ObjectKind::User, "picture", &user.profile_pic_url, 2_048)?;
        self.check_role(user.role, &user.delegation)?;
        if self.user_by_name(&user.name).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::User, name: user.name });
        }
        let facts = self.cluster_mut();
        facts.last_user = facts.last_user.max(user.id.0);
        self.put_user(user);
        Ok(true)
    }

    /// The row of a key without the hash that was added when the key was first used here: a repeated import must not
    /// fail because somebody used the key in between.
    fn without_learned_hash(hash: [u8; 32], (known, given): (&Option<String>, &Option<String>)) -> [u8; 32] {
        let same_key = known.is_some() && known == given;
        if same_key { [0; 32] } else { hash }
    }

    fn import_pre_auth_key(&mut self, key: PreAuthKey) -> Result<bool, Refusal> {
        if let Some(known) = self.pre_auth_key(key.id) {
            let secret_sha256 = Self::without_learned_hash(known.secret_sha256, (&known.bcrypt, &key.bcrypt));
            let unproved = PreAuthKey { secret_sha256, ..(**known).clone() };
            return unchanged_or_taken(unproved == key, ObjectKind::PreAuthKey, key.id);
        }
        check_id(ObjectKind::PreAuthKey, key.id.0)?;
        names::check_key_prefix(&key.prefix).map_err(|why| invalid(ObjectKind::PreAuthKey, why))?;
        self.check_tags(&key.tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        check_bcrypt(ObjectKind::PreAuthKey, &key.bcrypt)?;
        match key.user {
            Some(user) => drop(self.user(user).ok_or_else(|| not_found(ObjectKind::User, user))?),
            None if key.tags.is_empty() => {
                return Err(invalid(ObjectKind::PreAuthKey, reason::imported_key_owner_missing(key.id)));
            }
            None => {}
        }
        if self.pre_auth_key_by_prefix(&key.prefix).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::PreAuthKey, name: key.prefix });
        }
        let facts = self.cluster_mut();
        facts.last_pre_auth_key = facts.last_pre_auth_key.max(key.id.0);
        self.put_pre_auth_key(key);
        Ok(true)
    }

    fn import_api_key(&mut self, key: ApiKey) -> Result<bool, Refusal> {
        if let Some(known) = self.api_keys().get(&key.id) {
            // `last_seen` may have been updated since.
            let secret_sha256 = Self::without_learned_hash(known.secret_sha256, (&known.bcrypt, &key.bcrypt));
            let unused = ApiKey { last_seen: key.last_seen, secret_sha256, ..(**known).clone() };
            return unchanged_or_taken(unused == key, ObjectKind::ApiKey, key.id);
        }
        check_id(ObjectKind::ApiKey, key.id.0)?;
        names::check_key_prefix(&key.prefix).map_err(|why| invalid(ObjectKind::ApiKey, why))?;
        check_bcrypt(ObjectKind::ApiKey, &key.bcrypt)?;
        super::api_keys::check_federation(&key)?;
        if self.api_key_by_prefix(&key.prefix).is_some() {
            return Err(Refusal::Taken { what: ObjectKind::ApiKey, name: key.prefix });
        }
        let facts = self.cluster_mut();
        facts.last_api_key = facts.last_api_key.max(key.id.0);
        self.put_api_key(key);
        Ok(true)
    }

    /// `used_keys` are those that have let a node in.
    fn import_node(&mut self, node: Node, used_keys: &mut BTreeSet<PreAuthKeyId>) -> Result<bool, Refusal> {
        // Only a signing node can admit a node to a locked tailnet.
        let unsigned =
            |node| Node { key_signature: tailcfg::Blob::default(), locked_out: false, lock_head: None, ..node };
        let node = unsigned(node);
        if let Some(known) = self.node(node.id) {
            return unchanged_or_taken(unsigned(Node::clone(known)) == node, ObjectKind::Node, node.id);
        }
        self.check_import_of_node(&node, used_keys)?;
        used_keys.extend(node.pre_auth_key);
        self.drop_deleted_node(node.id);
        let facts = self.cluster_mut();
        facts.last_node = facts.last_node.max(node.id.0);
        // The sequential search for addresses continues after the imported ones.
        facts.last_ipv4 = facts.last_ipv4.max(node.ipv4);
        facts.last_ipv6 = facts.last_ipv6.max(node.ipv6);
        self.put_node(node);
        Ok(true)
    }

    fn check_import_of_node(&self, node: &Node, used_keys: &BTreeSet<PreAuthKeyId>) -> Result<(), Refusal> {
        let wrong = |why: Reason| invalid(ObjectKind::Node, reason::in_node(node.id).because(why));
        check_id(ObjectKind::Node, node.id.0)?;
        if node.machine_key.is_zero() || node.node_key.is_zero() {
            return Err(wrong(reason::imported_node_keys_missing()));
        }
        if node.ipv4.is_none() && node.ipv6.is_none() {
            return Err(wrong(reason::address_missing()));
        }
        names::check_label(&node.given_name).map_err(&wrong)?;
        self.check_tags(&node.tags).map_err(|why| invalid(ObjectKind::Tag, why))?;
        check_text(ObjectKind::Node, "host name", &node.hostname, 255)?;
        check_hostinfo(&node.hostinfo)?;
        super::attributes::check_attributes(node)?;
        if node.offered.clone().bounded() != node.offered {
            return Err(wrong(reason::too_many_offers()));
        }
        let user = node.user;
        if user.is_some_and(|user| self.user(user).is_none()) || (user.is_none() && !node.is_tagged()) {
            return Err(wrong(reason::owner_missing()));
        }
        if let Some(id) = node.pre_auth_key {
            let key = self.pre_auth_key(id).ok_or_else(|| not_found(ObjectKind::PreAuthKey, id))?;
            if !key.used || (!key.reusable && used_keys.contains(&id)) {
                return Err(wrong(reason::key_did_not_register(id)));
            }
        }
        let exits: BTreeSet<_> = node.approved_routes.iter().filter(|route| route.prefix_len() == 0).collect();
        if exits.len() == 1 || node.approved_routes.iter().any(|route| *route != route.trunc()) {
            return Err(wrong(reason::malformed_approvals()));
        }
        let automatic_exits = exits.iter().filter_map(|route| node.auto_approved.get(route)).collect::<Vec<_>>();
        if node.auto_approved.keys().any(|route| !node.approved_routes.contains(route))
            || !(automatic_exits.is_empty() || matches!(automatic_exits[..], [v4, v6] if v4 == v6))
        {
            return Err(wrong(reason::malformed_automatic_approvals()));
        }
        let taken = |other: Option<&Arc<Node>>| match other {
            Some(other) => Err(Refusal::Taken { what: ObjectKind::Node, name: other.given_name.clone() }),
            None => Ok(()),
        };
        taken(self.node_by_key(&node.node_key))?;
        taken(self.node_by_name(&node.given_name))?;
        self.check_not_a_service(&node.given_name)?;
        let mut addresses = node.ipv4.map(Into::into).into_iter().chain(node.ipv6.map(Into::into));
        addresses.try_for_each(|address| self.check_not_of_service(address))?;
        let other = node.ipv4.and_then(|address| self.node_by_ipv4(address));
        match other.or_else(|| node.ipv6.and_then(|address| self.node_by_ipv6(address))) {
            Some(other) => Err(wrong(reason::address_of_other_node(other.id))),
            None => Ok(()),
        }
    }

    /// Stores the SHA-256 of a key that was just verified with its slow hash.
    pub(super) fn learn_api_key(&mut self, prefix: &str, secret_sha256: [u8; 32]) -> CommandResult {
        let key = self.api_key_by_prefix(prefix).cloned().ok_or_else(|| not_found(ObjectKind::ApiKey, prefix))?;
        let learned = store_secret_hash(key.bcrypt.is_some(), key.secret_sha256, secret_sha256)?;
        if learned {
            self.put_api_key(ApiKey { secret_sha256, ..(*key).clone() });
        }
        changed(u64::from(learned))
    }

    /// The same for a pre-auth key.
    pub(super) fn learn_pre_auth_key(&mut self, prefix: &str, secret_sha256: [u8; 32]) -> CommandResult {
        let key = self.pre_auth_key_by_prefix(prefix).cloned().ok_or(Refusal::KeyUnknown)?;
        let learned = store_secret_hash(key.bcrypt.is_some(), key.secret_sha256, secret_sha256)?;
        if learned {
            self.put_pre_auth_key(PreAuthKey { secret_sha256, ..(*key).clone() });
        }
        changed(u64::from(learned))
    }
}

/// Whether the hash must be stored. An existing hash is never replaced.
fn store_secret_hash(has_slow_proof: bool, known: [u8; 32], new: [u8; 32]) -> Result<bool, Refusal> {
    match known {
        known if known == new => Ok(false),
        known if has_slow_proof && known == [0; 32] => Ok(true),
        _ => Err(Refusal::KeyUnknown),
    }
}

fn unchanged_or_taken(is_same: bool, what: ObjectKind, id: impl ToString) -> Result<bool, Refusal> {
    match is_same {
        true => Ok(false),
        false => Err(Refusal::Taken { what, name: id.to_string() }),
    }
}

fn check_id(what: ObjectKind, id: u64) -> Result<(), Refusal> {
    match (1..ID_MAX).contains(&id) {
        true => Ok(()),
        false => Err(invalid(what, reason::id_range(id))),
    }
}

/// `$2b$10$…` with 60 characters, or `$argon2id$…`.
fn check_bcrypt(what: ObjectKind, hash: &Option<String>) -> Result<(), Refusal> {
    // Above cost 14 a check takes seconds.
    let cost = |hash: &str| hash.get(4..6).and_then(|cost| cost.parse::<u32>().ok());
    let fits = |hash: &String| {
        hash.len() == 60 && hash.starts_with("$2") && hash.is_ascii() && cost(hash).is_some_and(|cost| cost <= 14)
    };
    // Its costs are bounded where it is verified.
    let is_newer = |hash: &String| is_argon2id(hash) && hash.is_ascii() && hash.len() <= 255;
    match hash.as_ref().is_none_or(|hash| fits(hash) || is_newer(hash)) {
        true => Ok(()),
        false => Err(invalid(what, reason::not_bcrypt())),
    }
}
