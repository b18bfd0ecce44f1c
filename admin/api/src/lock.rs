//! The state of tailnet lock, and what it means for each node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use state_machine::{Finding, MessageLanguage, Node, State, counted, findings};

use crate::types::Id;

/// After so many renewals, a peer takes about three times the bytes of one that was just signed.
const LONG_SIGNATURE: usize = 4;

/// The state of tailnet lock.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LockStatus {
    /// Whether an owner has allowed `tailscale lock init`.
    pub allowed: bool,
    pub enabled: bool,
    /// The hash of the last update, as in `tailscale lock log`. Empty unless the lock is enabled.
    pub head: String,
    /// The number of nodes that last reported that they enforce a lock.
    pub enforcing_nodes: usize,
    /// The number of trusted keys that are on a node which is approved, and neither expired nor suspended.
    pub signing_nodes: usize,
    pub keys: Vec<LockKey>,
    /// The nodes that need attention, the most urgent first.
    pub nodes: Vec<LockedNode>,
    pub warnings: Vec<String>,
}

/// A trusted key.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LockKey {
    pub key: String,
    pub votes: u16,
    /// The names of the nodes that report it as their own.
    pub nodes: Vec<String>,
    /// The prefix of the pre-auth key for which it was created, if any.
    pub auth_key: Option<String>,
    /// The number of nodes whose signature depends on it.
    pub signed_nodes: usize,
}

/// A node that needs attention because of tailnet lock.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LockedNode {
    #[serde(with = "Id")]
    pub id: u64,
    pub name: String,
    pub problem: LockProblem,
    /// The command that solves the problem, or shows more.
    pub command: String,
}

/// What is wrong with a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LockProblem {
    UnknownLock,
    LockedOut,
    NoRotationKey,
    CannotRenew,
    LongSignature,
    NotCurrent,
}

impl LockedNode {
    pub fn of(state: &State, node: &Node) -> Option<LockedNode> {
        use LockProblem::*;
        let (signature, is_online) = (node.signature(), || state.is_online(node.id));
        let renews = node.expiry.is_some() && !node.ephemeral;
        let (problem, command) = if node.lock_head.is_some_and(|head| state.is_unknown_head(&head)) && is_online() {
            (UnknownLock, "tailscale lock disable SECRET".into())
        } else if node.locked_out {
            (LockedOut, node.sign_command())
        } else if state.is_lock_allowed() && node.nl_key.is_zero() {
            (NoRotationKey, "systemctl restart tailscaled".into())
        } else if renews && signature.as_ref().is_some_and(|it| it.rotation_key != Some(node.nl_key)) {
            (CannotRenew, node.sign_command())
        } else if signature.is_some_and(|it| it.replaced_keys().count() >= LONG_SIGNATURE) {
            (LongSignature, node.sign_command())
        } else if state.lock().is_some_and(|chain| node.lock_head != Some(chain.head())) && is_online() {
            (NotCurrent, "tailscale lock status".into())
        } else {
            return None;
        };
        Some(LockedNode { id: node.id.0, name: node.given_name.clone(), problem, command })
    }

    pub fn finding(&self) -> Finding {
        let finding = match self.problem {
            LockProblem::UnknownLock => findings::lock_unknown,
            LockProblem::LockedOut => findings::locked_out,
            LockProblem::NoRotationKey => findings::lock_key_unknown,
            LockProblem::CannotRenew => findings::lock_cannot_renew,
            LockProblem::LongSignature => findings::lock_signature_long,
            LockProblem::NotCurrent => findings::lock_not_current,
        };
        finding(&self.name, self.id, &self.command)
    }

    /// Without the node's name.
    pub fn text(&self) -> String {
        self.finding().text_without_node(MessageLanguage::English)
    }
}

impl LockStatus {
    /// What to know before the node with this name is deleted.
    pub fn deletion_warning(&self, name: &str) -> Option<String> {
        let key = &self.keys.iter().find(|key| key.nodes == [name])?.key;
        Some(match self.keys.iter().filter(|key| !key.nodes.is_empty()).count() - 1 {
            0 => format!(
                "{name} is the only signing node of tailnet lock that you can see; without one, no node can be \
                 signed. First run on it, with the key of another node: tailscale lock add KEY"
            ),
            others => format!(
                "{name} is a signing node of tailnet lock, beside {}. Its key stays trusted until you run on another \
                 one: tailscale lock remove {key}",
                counted(others, "other")
            ),
        })
    }
}
