//! Status of this member in Raft.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use state_machine::MemberId;

/// Role of a member in Raft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Leader,
    Follower,
    Candidate,
    /// Follows the log and does not vote.
    #[default]
    Learner,
    /// The engine has stopped.
    Stopped,
}

/// One member as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ReplicationProgress {
    /// The last log index it is known to have on disk.
    pub matched: Option<u64>,
    /// Entries it is behind.
    pub lag: u64,
    /// Since it was last heard from.
    pub last_contact: Option<Duration>,
}

/// Progress of the first snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotProgress {
    /// Bytes received.
    pub received: u64,
    /// Total size, if known.
    pub total: Option<u64>,
}

/// The addresses of a relay in the DERP map: each an address, `none`, or empty for "ask DNS".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RelayAddresses {
    pub ipv4: String,
    pub ipv6: String,
}

/// Where this member stands in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RaftStatus {
    pub cluster_id: String,
    pub me: MemberId,
    pub role: Role,
    pub term: u64,
    pub leader: Option<MemberId>,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    pub snapshot: Option<u64>,
    pub purged: Option<u64>,
    /// All voters; of both sets in a joint configuration.
    pub voters: Vec<MemberId>,
    pub learners: Vec<MemberId>,
    /// One set of voters is replacing another.
    pub joint: bool,
    /// All members but this one; on the leader only.
    pub members: BTreeMap<MemberId, ReplicationProgress>,
    /// Since a majority was last heard from; on the leader only.
    pub quorum_contact: Option<Duration>,
}

impl RaftStatus {
    /// Whether this leader heard from a member that recently.
    pub fn heard_within(&self, member: MemberId, fresh: Duration) -> bool {
        let contact = self.members.get(&member).and_then(|progress| progress.last_contact);
        contact.is_some_and(|silence| silence < fresh)
    }
}

/// Who leads, as far as this member knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    pub leader: Option<MemberId>,
    /// This member is the leader, but has no quorum: nothing can be acknowledged now.
    pub alone: bool,
}

/// Whether a write at this member would be committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Quorum {
    Available,
    /// Entries wait behind a large transfer that makes progress.
    Slow,
    /// A majority answers the leader, but entries wait and none commits.
    Stalled,
    /// The leader does not reach a majority.
    LeaderAlone,
    /// This member and the leader it knows do not reach each other.
    LeaderUnreachable,
    #[default]
    #[serde(other)]
    NoLeader,
}

impl Quorum {
    pub fn can_commit(self) -> bool {
        matches!(self, Quorum::Available | Quorum::Slow)
    }
}
