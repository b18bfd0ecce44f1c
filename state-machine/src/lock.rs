//! Reads the state of tailnet lock; `apply/lock.rs` changes it.

use std::sync::Arc;

use tailcfg::{Blob, MachineKey, NodeKey};
use tailnet_lock::{Chain, NodeSignature, UpdateHash};

use crate::{Reason, Refusal, State, model::*, reason};

impl From<tailnet_lock::Error> for Refusal {
    fn from(error: tailnet_lock::Error) -> Refusal {
        Refusal::Lock(reason::lock_verification(error))
    }
}

pub(crate) fn require(holds: bool, otherwise: impl FnOnce() -> Reason) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::Lock(otherwise())) }
}

impl State {
    /// Present while tailnet lock is enabled.
    pub fn lock(&self) -> Option<&Chain> {
        self.indexes.lock.as_deref()
    }

    pub fn enabled_lock(&self) -> Result<&Chain, Refusal> {
        self.lock().ok_or_else(|| Refusal::Lock(reason::lock_not_enabled()))
    }

    /// Whether an owner has allowed `tailscale lock init`.
    pub fn is_lock_allowed(&self) -> bool {
        self.tables.cluster.lock_allowed
    }

    /// The node that has begun `tailscale lock init`.
    pub fn lock_initiator(&self) -> Option<&Arc<Node>> {
        self.node(self.tables.cluster.pending_lock.as_ref()?.node)
    }

    pub fn pending_genesis(&self) -> Option<UpdateHash> {
        self.tables.cluster.pending_lock.as_ref().map(|pending| UpdateHash::of(&pending.genesis))
    }

    /// The nodes that report a trusted key as their own.
    pub fn signing_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        let of =
            |chain: &Chain| std::collections::BTreeSet::from_iter(chain.authority().keys.iter().map(|key| key.public));
        self.lock()
            .map(of)
            .into_iter()
            .flat_map(|keys| self.nodes().values().filter(move |node| keys.contains(&node.nl_key)))
    }

    pub(crate) fn locks_out(&self, node: &Node) -> bool {
        self.lock().is_some_and(|chain| !node.signature().is_some_and(|it| chain.authority().trusts(&it.signer)))
    }

    pub fn lock_info(&self, node: &Node) -> Option<LockInfo> {
        match node.lock_head.and_then(|head| self.disabled_lock(&head)) {
            Some(_) => Some(LockInfo::Disabled),
            None => self.lock().map(|chain| LockInfo::Head(chain.head())),
        }
    }

    /// Whether [`State::lock_info`] is the same for all nodes that have not changed.
    pub fn has_same_lock(&self, other: &State) -> bool {
        self.lock().map(Chain::head) == other.lock().map(Chain::head)
            && self.tables.disabled_locks.diff(&other.tables.disabled_locks).next().is_none()
    }

    /// Whether it belongs neither to the current lock nor to a disabled one, as after a restore.
    pub fn is_unknown_head(&self, head: &UpdateHash) -> bool {
        !self.is_in_chain(head) && self.disabled_lock(head).is_none()
    }

    /// For a node with this head. Clients verify a secret themselves, so the latest one is worth trying for any head.
    pub fn disablement_secret(&self, head: &UpdateHash) -> Option<&Blob> {
        let latest = self.tables.disabled_locks.values().next_back().filter(|_| self.lock().is_none());
        self.disabled_lock(head).or(latest).map(|lock| &lock.secret)
    }

    pub(crate) fn is_in_chain(&self, head: &UpdateHash) -> bool {
        self.lock().is_some_and(|chain| chain.contains(head))
    }

    pub(crate) fn disabled_lock(&self, head: &UpdateHash) -> Option<&Arc<DisabledLock>> {
        self.tables.disabled_locks.values().rfind(|lock| lock.heads.contains(head)).filter(|_| !self.is_in_chain(head))
    }

    /// Whether a machine may have this signature for this node key.
    pub fn check_signature(
        &self,
        machine: &MachineKey,
        key: &NodeKey,
        encoded: &[u8],
    ) -> Result<NodeSignature, Refusal> {
        let chain = self.enabled_lock()?;
        let signature = NodeSignature::decode(encoded)?;
        require(signature.node_key() == *key, reason::signature_of_other_key)?;
        // A node can write any key into its own rotations, and all clients would then drop the peer that has it.
        let is_own = |(at, key)| self.node_by_key(&key).map_or(at > 0, |node| node.machine_key == *machine);
        require(signature.replaced_keys().enumerate().all(is_own), reason::rotation_of_other_machine)?;
        signature.verify(chain.authority())?;
        Ok(signature)
    }

    /// What `tailscale lock remove` signs again. It shows nodes that the policy hides, so only signing nodes get it.
    pub fn signatures_by(&self, signer: &[u8], asker: &Node) -> Result<Vec<&Blob>, Refusal> {
        self.active_node(asker.id)?;
        require(self.enabled_lock()?.authority().trusts(&asker.nl_key), reason::not_a_signing_node)?;
        let is_affected =
            |node: &&Arc<Node>| !node.locked_out && node.signature().is_some_and(|it| it.signer.0 == signer);
        Ok(self.nodes().values().filter(is_affected).map(|node| &node.key_signature).collect())
    }

    /// A node that may change the lock. It may be locked out: after a revocation, signing nodes sign themselves.
    pub fn active_node(&self, id: NodeId) -> Result<&Arc<Node>, Refusal> {
        let node = self.node(id).filter(|node| !node.is_excluded() && !self.is_expired(id));
        node.ok_or_else(|| Refusal::Lock(reason::lock_node_inactive()))
    }
}
