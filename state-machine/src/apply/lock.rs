//! Tailnet lock. Every member verifies each update and signature itself, and none has a key that could sign.

use std::{collections::BTreeSet, sync::Arc};

use tailcfg::Blob;
use tailnet_lock::{Chain, NodeSignature, Update, UpdateHash};

use crate::{ClientRegistration, CommandResult, Outcome, Refusal, State, lock::require, model::*, reason};

/// Beyond this, the oldest is forgotten.
const DISABLED_LOCKS_MAX: usize = 256;

impl State {
    pub(super) fn allow_lock(&mut self, allowed: bool) -> CommandResult {
        if allowed == self.is_lock_allowed() {
            return Ok(Outcome::Unchanged);
        }
        require(self.lock().is_none(), reason::lock_enabled)?;
        let cluster = self.cluster_mut();
        (cluster.lock_allowed, cluster.pending_lock) = (allowed, None);
        Ok(Outcome::Done)
    }

    fn check_administrator(&self, id: NodeId) -> Result<(), Refusal> {
        let node = self.active_node(id)?;
        let user = node.user.filter(|_| !node.is_tagged()).and_then(|user| self.user(user));
        require(
            user.is_some_and(|user| matches!(user.role, Role::Owner | Role::Admin)),
            reason::lock_needs_administrator,
        )
    }

    fn check_initiator(&self, node: NodeId) -> Result<(), Refusal> {
        require(self.lock().is_none(), reason::lock_enabled)?;
        require(self.is_lock_allowed(), reason::lock_not_allowed)?;
        self.check_administrator(node)
    }

    pub(super) fn begin_lock(&mut self, node: NodeId, genesis: Blob) -> CommandResult {
        self.check_initiator(node)?;
        Chain::new(&genesis)?;
        self.cluster_mut().pending_lock = Some(PendingLock { node, genesis });
        Ok(Outcome::Done)
    }

    /// A node that has joined or renewed its key since the list was made is locked out, like any later one.
    pub(super) fn enable_lock(&mut self, node: NodeId, signatures: Vec<Blob>) -> CommandResult {
        self.check_initiator(node)?;
        let pending = self.tables.cluster.pending_lock.as_ref().filter(|pending| pending.node == node);
        let chain = Chain::new(&pending.ok_or_else(|| Refusal::Lock(reason::lock_changed()))?.genesis)?;
        let mut signed = Vec::new();
        for key_signature in signatures {
            let signature = NodeSignature::decode(&key_signature)?;
            require(signature.replaced_keys().next().is_none(), reason::rotation_of_other_machine)?;
            signature.verify(chain.authority())?;
            signed.extend(
                self.node_by_key(&signature.node_key()).map(|node| Node { key_signature, ..Node::clone(node) }),
            );
        }
        require(signed.iter().any(|signed| signed.id == node), reason::lock_changed)?;
        self.cluster_mut().pending_lock = None;
        self.put_lock(Some(chain), signed);
        Ok(Outcome::Done)
    }

    pub(super) fn update_lock(&mut self, node: NodeId, updates: &[Blob], at_head: bool) -> CommandResult {
        self.active_node(node)?;
        let chain = self.enabled_lock()?;
        let Some(first) = updates.iter().find(|update| !chain.contains(&UpdateHash::of(update))) else {
            return Ok(Outcome::Unchanged);
        };
        // As a fork, the second of two simultaneous changes could undo the first, which was already acknowledged.
        require(!at_head || Update::decode(first)?.parent == Some(chain.head()), reason::lock_changed)?;
        let next = chain.extend(updates)?.ok_or_else(|| Refusal::Lock(reason::fork_has_lost()))?;
        self.put_lock(Some(next), Vec::new());
        Ok(Outcome::Done)
    }

    pub(super) fn sign_node(&mut self, sender: NodeId, key_signature: Blob) -> CommandResult {
        self.active_node(sender)?;
        let signature = NodeSignature::decode(&key_signature)?;
        require(signature.replaced_keys().next().is_none(), reason::rotation_of_other_machine)?;
        signature.verify(self.enabled_lock()?.authority())?;
        let node =
            self.node_by_key(&signature.node_key()).ok_or_else(|| Refusal::Lock(reason::signed_key_unknown()))?;
        if node.key_signature == key_signature {
            return Ok(Outcome::Unchanged);
        }
        self.put_node(Node { key_signature, ..Node::clone(node) });
        Ok(Outcome::Done)
    }

    /// The signature of a node after a registration. One that has become invalid on its way leaves the node locked out.
    pub(super) fn take_signature(&mut self, client: &ClientRegistration, known: Option<&Node>) -> Blob {
        let same_key = known.filter(|node| node.node_key == client.node_key);
        let checked = self.check_signature(&client.machine_key, &client.node_key, &client.key_signature).ok();
        let Some(signature) = checked.filter(|_| same_key.is_none_or(|node| node.locked_out)) else {
            return same_key.map(|node| node.key_signature.clone()).unwrap_or_default();
        };
        // Another user has logged in on the machine. Clients drop the node whose signature it has taken over.
        for key in signature.replaced_keys() {
            if let Some(other) = self.node_by_key(&key).filter(|other| Some(other.id) != known.map(|node| node.id)) {
                self.put_node(Node { key_signature: Blob::default(), ..Node::clone(other) });
            }
        }
        client.key_signature.clone()
    }

    pub(super) fn disable_lock(
        &mut self,
        node: NodeId,
        head: UpdateHash,
        secret: Blob,
        value: [u8; 32],
    ) -> CommandResult {
        self.active_node(node)?;
        if self.disabled_lock(&head).is_some_and(|lock| lock.secret == secret) {
            return Ok(Outcome::Unchanged);
        }
        let current = self.lock().filter(|chain| chain.authority().disablement_values.contains(&value));
        if current.is_none() {
            require(!self.is_in_chain(&head), reason::wrong_disablement_secret)?;
            // A restore has lost this lock, so only the clients can verify its secret.
            self.check_administrator(node)?;
        }
        let reported = self.nodes().values().filter_map(|node| node.lock_head);
        let reported =
            reported.filter(|it| self.is_unknown_head(it) || current.is_some_and(|chain| chain.contains(it)));
        let heads: BTreeSet<_> =
            reported.chain(current.into_iter().flat_map(Chain::recent_hashes)).chain([head]).collect();
        if current.is_some() {
            self.put_lock(None, Vec::new());
        }
        let locks = &mut self.tables.disabled_locks;
        let number = locks.get_max().map_or(0, |(last, _)| last + 1);
        locks.insert(number, Arc::new(DisabledLock { secret, heads }));
        if locks.len() > DISABLED_LOCKS_MAX {
            *locks = locks.without_min().1;
        }
        Ok(Outcome::Done)
    }

    pub(super) fn reset_lock(&mut self) -> CommandResult {
        self.enabled_lock()?;
        self.put_lock(None, Vec::new());
        Ok(Outcome::Done)
    }
}
