use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use super::{ids::ServiceId, node::Node, time::Timestamp};

/// A node that was deleted and can still be brought back. It has no access.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedNode {
    /// Without what its client reports again.
    pub node: Node,
    pub deleted_at: Timestamp,
    /// The services for which an administrator had approved it.
    pub services: BTreeSet<ServiceId>,
}

/// How long a deleted node can be brought back.
const DELETED_NODE_RETENTION: Duration = Duration::from_secs(7 * 24 * 3_600);

impl DeletedNode {
    pub fn kept_until(&self) -> Timestamp {
        self.deleted_at.after(DELETED_NODE_RETENTION)
    }
}
