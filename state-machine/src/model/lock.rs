use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tailcfg::Blob;
use tailnet_lock::UpdateHash;

use super::ids::NodeId;

/// `tailscale lock init` between its two requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingLock {
    pub node: NodeId,
    pub genesis: Blob,
}

/// A tailnet lock that was disabled. It is kept for the nodes that were offline then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DisabledLock {
    /// No longer secret: every node gets it.
    pub secret: Blob,
    /// The heads that those nodes may have.
    pub heads: BTreeSet<UpdateHash>,
}

/// What a node is told about tailnet lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockInfo {
    Head(UpdateHash),
    /// The node still enforces a lock that was disabled. It can follow a later one only after it has left that.
    Disabled,
}
