//! openraft's type table. Nothing of openraft leaves this crate.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use state_machine::CommandResult;

/// Bytes, serialised as such: a plain `Vec<u8>` would become a list of numbers. A command in the log is one: the bytes
/// of [`state_machine::codec`], encoded once by the leader.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Blob(pub Bytes);

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Blob, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Blob;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }
            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob(Bytes::copy_from_slice(bytes)))
            }
            fn visit_byte_buf<E: de::Error>(self, bytes: Vec<u8>) -> Result<Blob, E> {
                Ok(Blob(bytes.into()))
            }
        }
        deserializer.deserialize_byte_buf(Visitor)
    }
}

/// The result of applying an entry; none for entries without a command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ApplyResponse(pub Option<CommandResult>);

/// A node in Raft's membership.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftNode {
    /// `host:port` when the member joined. The members table of State takes precedence.
    pub address: String,
    /// Follows the log and is never promoted.
    pub learner_only: bool,
}

openraft::declare_raft_types!(
    pub Types:
        D = Blob,
        R = ApplyResponse,
        NodeId = u64,
        Node = RaftNode,
        AsyncRuntime = crate::runtime::SeededRuntime,
);

pub type LeaderId = openraft::type_config::alias::LeaderIdOf<Types>;
pub type Vote = openraft::type_config::alias::VoteOf<Types>;
pub type LogId = openraft::type_config::alias::LogIdOf<Types>;
pub type Entry = openraft::type_config::alias::EntryOf<Types>;
#[cfg(test)]
pub type EntryPayload = openraft::EntryPayload<Blob, Membership>;
pub type Membership = openraft::Membership<u64, RaftNode>;
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
pub type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Types>;
/// A whole snapshot in memory: State is held in memory as well, and serialised it is smaller.
pub type SnapshotData = Bytes;
pub type Snapshot = openraft::type_config::alias::SnapshotOf<Types, SnapshotData>;
pub type AppendRequest = openraft::raft::AppendEntriesRequest<Types>;
pub type AppendResult = openraft::raft::AppendResult<Types>;
pub type AppendError = openraft::raft::AppendError<Types>;
pub type VoteRequest = openraft::raft::VoteRequest<Types>;
pub type VoteResponse = openraft::raft::VoteResponse<Types>;
pub type TransferRequest = openraft::raft::TransferLeaderRequest<Types>;
pub type TransferResponse = openraft::raft::TransferLeaderResponse<Types>;

/// A log id from its three numbers.
pub fn log_id(term: u64, member: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: member }, index }
}
