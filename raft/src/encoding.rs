//! Our own encoding for disk and network: a version byte, then MessagePack with field names.
//!
//! openraft's types change between versions; these do not. Fields are only ever added, with a default. Samples of each
//! released format are in `tests/old`.

#[cfg(test)]
mod samples;
pub mod types;

use std::collections::{BTreeMap, BTreeSet};

use openraft::{EntryPayload, raft::ConflictHint, vote::RaftVote};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

pub use crate::encoding::types::Blob;
use crate::encoding::types::{AppendError, RaftNode, log_id};

/// The version byte of everything below.
const VERSION: u8 = 1;

/// The bytes are not what they should be.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("nothing to decode")]
    Empty,
    #[error("written by a newer version of hsraft (format {0}); upgrade this member")]
    Version(u8),
    #[error("malformed: {0}")]
    Malformed(#[from] rmp_serde::decode::Error),
    #[error("checksum {found:08x} does not match {expected:08x}")]
    Checksum { expected: u32, found: u32 },
    #[error("inconsistent: {0}")]
    Contradiction(String),
}

impl From<DecodeError> for std::io::Error {
    fn from(error: DecodeError) -> std::io::Error {
        std::io::Error::new(std::io::ErrorKind::InvalidData, error)
    }
}

/// Writes `value` with its version.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    rmp_serde::encode::write_named(&mut bytes, value).expect("our own structs have only what MessagePack can carry");
    bytes
}

/// Reads what [`encode`] wrote.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (&version, body) = bytes.split_first().ok_or(DecodeError::Empty)?;
    if version != VERSION {
        return Err(DecodeError::Version(version));
    }
    Ok(rmp_serde::from_slice(body)?)
}

/// Before the checksum of a file. It is valid neither in MessagePack nor in UTF-8, so damage cannot make it a part of the value.
const CHECKSUM_MARK: u8 = 0xc1;

/// [`encode`] and a checksum.
pub fn encode_file<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = encode(value);
    let sum = crc32c::crc32c(&bytes);
    bytes.push(CHECKSUM_MARK);
    bytes.extend(sum.to_le_bytes());
    bytes
}

/// Reads [`encode_file`], or [`encode`].
pub fn decode_file<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let value = decode(bytes)?;
    let mut rest = &bytes[1..];
    rmp_serde::from_read::<_, serde::de::IgnoredAny>(&mut rest)?;
    let found = crc32c::crc32c(&bytes[..bytes.len() - rest.len()]);
    match *rest {
        [] => Ok(value),
        [CHECKSUM_MARK, a, b, c, d] => match u32::from_le_bytes([a, b, c, d]) {
            expected if expected == found => Ok(value),
            expected => Err(DecodeError::Checksum { expected, found }),
        },
        _ => Err(DecodeError::Contradiction("the checksum is not where it belongs".into())),
    }
}

/// [`types::LogId`] as stored and sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireLogId {
    #[serde(rename = "t")]
    pub term: u64,
    /// The leader that wrote the entry.
    #[serde(rename = "m")]
    pub member: u64,
    #[serde(rename = "i")]
    pub index: u64,
}

impl From<types::LogId> for WireLogId {
    fn from(id: types::LogId) -> WireLogId {
        WireLogId { term: id.leader_id.term, member: id.leader_id.node_id, index: id.index }
    }
}

impl From<WireLogId> for types::LogId {
    fn from(position: WireLogId) -> types::LogId {
        log_id(position.term, position.member, position.index)
    }
}

/// [`types::Vote`] as stored and sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireVote {
    pub term: u64,
    pub member: u64,
    pub committed: bool,
}

impl From<types::Vote> for WireVote {
    fn from(vote: types::Vote) -> WireVote {
        WireVote { term: vote.leader_id.term, member: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<WireVote> for types::Vote {
    fn from(ballot: WireVote) -> types::Vote {
        let leader = types::LeaderId { term: ballot.term, node_id: ballot.member };
        types::Vote::from_leader_id(leader, ballot.committed)
    }
}

/// Raft's membership as stored and sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireMembership {
    /// One set of voters, or two while one replaces the other.
    pub voters: Vec<BTreeSet<u64>>,
    #[serde(rename = "seats")]
    pub raft_nodes: BTreeMap<u64, WireRaftNode>,
}

/// [`types::RaftNode`] in our words.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireRaftNode {
    pub address: String,
    #[serde(default)]
    pub learner_only: bool,
}

impl From<&types::Membership> for WireMembership {
    fn from(membership: &types::Membership) -> WireMembership {
        let row = |raft_node: &RaftNode| WireRaftNode {
            address: raft_node.address.clone(),
            learner_only: raft_node.learner_only,
        };
        WireMembership {
            voters: membership.get_joint_config().clone(),
            raft_nodes: membership.nodes().map(|(id, raft_node)| (*id, row(raft_node))).collect(),
        }
    }
}

impl TryFrom<WireMembership> for types::Membership {
    type Error = DecodeError;
    fn try_from(seating: WireMembership) -> Result<types::Membership, DecodeError> {
        let raft_node = |row: WireRaftNode| RaftNode { address: row.address, learner_only: row.learner_only };
        let raft_nodes: BTreeMap<u64, RaftNode> =
            seating.raft_nodes.into_iter().map(|(id, row)| (id, raft_node(row))).collect();
        types::Membership::new(seating.voters, raft_nodes)
            .map_err(|error| DecodeError::Contradiction(error.to_string()))
    }
}

/// A membership and the entry that brought it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireStoredMembership {
    pub at: Option<WireLogId>,
    pub seating: WireMembership,
}

impl From<&types::StoredMembership> for WireStoredMembership {
    fn from(stored: &types::StoredMembership) -> WireStoredMembership {
        WireStoredMembership { at: stored.log_id().map(WireLogId::from), seating: stored.membership().into() }
    }
}

impl TryFrom<WireStoredMembership> for types::StoredMembership {
    type Error = DecodeError;
    fn try_from(stored: WireStoredMembership) -> Result<types::StoredMembership, DecodeError> {
        Ok(types::StoredMembership::new(stored.at.map(Into::into), stored.seating.try_into()?))
    }
}

/// One entry of the log.
#[derive(Serialize, Deserialize)]
struct WireEntry {
    #[serde(rename = "p")]
    position: WireLogId,
    #[serde(rename = "b")]
    body: WireEntryPayload,
}

#[derive(Serialize, Deserialize)]
enum WireEntryPayload {
    /// Written by every new leader.
    #[serde(rename = "n")]
    Blank,
    #[serde(rename = "c")]
    Command(Blob),
    #[serde(rename = "s")]
    Membership(WireMembership),
}

impl WireEntry {
    fn new(entry: &types::Entry) -> WireEntry {
        let body = match &entry.payload {
            EntryPayload::Blank => WireEntryPayload::Blank,
            EntryPayload::Normal(payload) => WireEntryPayload::Command(Blob(payload.0.clone())),
            EntryPayload::Membership(membership) => WireEntryPayload::Membership(membership.into()),
        };
        WireEntry { position: entry.log_id.into(), body }
    }

    fn entry(self) -> Result<types::Entry, DecodeError> {
        let payload = match self.body {
            WireEntryPayload::Blank => EntryPayload::Blank,
            WireEntryPayload::Command(blob) => EntryPayload::Normal(Blob(blob.0)),
            WireEntryPayload::Membership(seating) => EntryPayload::Membership(seating.try_into()?),
        };
        Ok(types::Entry { log_id: self.position.into(), payload })
    }
}

/// A log entry as a row on disk: CRC32C of the rest, then the entry.
pub fn entry_to_row(entry: &types::Entry) -> Vec<u8> {
    let mut row = vec![0; 4];
    row.push(VERSION);
    rmp_serde::encode::write_named(&mut row, &WireEntry::new(entry))
        .expect("an entry has only what MessagePack can carry");
    let sum = crc32c::crc32c(&row[4..]);
    row[..4].copy_from_slice(&sum.to_le_bytes());
    row
}

/// Reads what [`entry_to_row`] wrote; a flipped bit is an error.
pub fn entry_from_row(row: &[u8]) -> Result<types::Entry, DecodeError> {
    let (sum, body) = row.split_first_chunk::<4>().ok_or(DecodeError::Empty)?;
    let (expected, found) = (u32::from_le_bytes(*sum), crc32c::crc32c(body));
    if expected != found {
        return Err(DecodeError::Checksum { expected, found });
    }
    decode::<WireEntry>(body)?.entry()
}

/// Kinds of [`Frame`](crate::transport::proto::Frame)s that `PeerMethod` carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum PeerMethod {
    Vote = 1,
    PreVote = 2,
    Append = 3,
    TransferLeader = 4,
    ReadIndex = 5,
    RequestTransfer = 6,
    /// A health report (health.rs).
    Report = 7,
    /// Requests what is known of a member that is about to start (health.rs).
    Remember = 8,
    /// Measures the round trip, and asks what has arrived (transport/link.rs).
    Probe = 9,
    /// An append without entries, on a stream that carries nothing else.
    Heartbeat = 10,
    /// Bytes that are dropped, to open a connection or measure its throughput.
    Discard = 11,
    /// Asks whether a machine that wants to join can be reached (join/address.rs).
    DialBack = 12,
    /// A question to a Tailscale client, which this crate only passes on.
    AskClient = 13,
    /// Asks a member to try settings before they are stored; this crate only passes it on.
    TrySettings = 14,
    /// Requests a new certificate for this member (renewal.rs).
    Renew = 20,
    /// A sealing key to be put beside the one in force (rotation.rs).
    TakeSealingKey = 21,
}

impl PeerMethod {
    /// Reads a frame's kind.
    pub fn from_wire(kind: u32) -> Option<PeerMethod> {
        use PeerMethod::*;
        [
            Vote,
            PreVote,
            Append,
            TransferLeader,
            ReadIndex,
            RequestTransfer,
            Report,
            Remember,
            Probe,
            Heartbeat,
            Discard,
            DialBack,
            AskClient,
            TrySettings,
            Renew,
            TakeSealingKey,
        ]
        .into_iter()
        .find(|call| *call as u32 == kind)
    }
}

/// A type with an encoding of its own.
pub trait WireFormat: Sized {
    /// Encodes it.
    fn to_wire(&self) -> Vec<u8>;
    /// Decodes it.
    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError>;
}

#[derive(Serialize, Deserialize)]
struct AppendRequestRow {
    vote: WireVote,
    prev: Option<WireLogId>,
    entries: Vec<WireEntry>,
    commit: Option<WireLogId>,
}

impl WireFormat for types::AppendRequest {
    fn to_wire(&self) -> Vec<u8> {
        encode(&AppendRequestRow {
            vote: self.vote.into(),
            prev: self.prev_log_id.map(Into::into),
            entries: self.entries.iter().map(WireEntry::new).collect(),
            commit: self.leader_commit.map(Into::into),
        })
    }

    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError> {
        let row: AppendRequestRow = decode(bytes)?;
        Ok(types::AppendRequest {
            vote: row.vote.into(),
            prev_log_id: row.prev.map(Into::into),
            entries: row.entries.into_iter().map(WireEntry::entry).collect::<Result<_, _>>()?,
            leader_commit: row.commit.map(Into::into),
        })
    }
}

/// The response to an append that is sent as a call of its own.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AppendResponse {
    Success,
    PartialSuccess(Option<WireLogId>),
    Conflict,
    HigherVote(WireVote),
}

impl From<types::AppendResult> for AppendResponse {
    fn from(result: types::AppendResult) -> AppendResponse {
        match result {
            Ok(_) => AppendResponse::Success,
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote.into()),
        }
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AppendResultRow {
    Matches(Option<WireLogId>),
    Conflict(ConflictRow),
    HigherVote(WireVote),
}

#[derive(Serialize, Deserialize)]
struct ConflictRow {
    #[serde(flatten)]
    at: WireLogId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hint: Option<Vec<WireLogId>>,
}

impl WireFormat for types::AppendResult {
    fn to_wire(&self) -> Vec<u8> {
        encode(&match self {
            Ok(upto) => AppendResultRow::Matches(upto.map(Into::into)),
            Err(AppendError::Conflict { log_id, hint }) => AppendResultRow::Conflict(ConflictRow {
                at: (*log_id).into(),
                hint: hint.as_ref().map(|hint| hint.log_ids.iter().map(|id| (*id).into()).collect()),
            }),
            Err(AppendError::HigherVote(vote)) => AppendResultRow::HigherVote((*vote).into()),
        })
    }

    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(match decode(bytes)? {
            AppendResultRow::Matches(upto) => Ok(upto.map(Into::into)),
            AppendResultRow::Conflict(ConflictRow { at, hint }) => Err(AppendError::Conflict {
                log_id: at.into(),
                hint: hint.map(|ids| ConflictHint::new(ids.into_iter().map(Into::into).collect())),
            }),
            AppendResultRow::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

/// [`types::VoteRequest`] as sent.
#[derive(Serialize, Deserialize)]
pub struct WireVoteRequest {
    vote: WireVote,
    last: Option<WireLogId>,
    /// The leader that handed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    transfer_from: Option<WireVote>,
}

impl From<types::VoteRequest> for WireVoteRequest {
    fn from(request: types::VoteRequest) -> WireVoteRequest {
        WireVoteRequest {
            vote: request.vote.into(),
            last: request.last_log_id.map(Into::into),
            transfer_from: request.leadership_transfer_from.map(Into::into),
        }
    }
}

impl From<WireVoteRequest> for types::VoteRequest {
    fn from(request: WireVoteRequest) -> types::VoteRequest {
        types::VoteRequest {
            vote: request.vote.into(),
            last_log_id: request.last.map(Into::into),
            leadership_transfer_from: request.transfer_from.map(Into::into),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct VoteResponseRow {
    vote: WireVote,
    granted: bool,
    last: Option<WireLogId>,
}

impl WireFormat for types::VoteResponse {
    fn to_wire(&self) -> Vec<u8> {
        encode(&VoteResponseRow {
            vote: self.vote.into(),
            granted: self.vote_granted,
            last: self.last_log_id.map(Into::into),
        })
    }

    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError> {
        let row: VoteResponseRow = decode(bytes)?;
        Ok(types::VoteResponse {
            vote: row.vote.into(),
            vote_granted: row.granted,
            last_log_id: row.last.map(Into::into),
        })
    }
}

#[derive(Serialize, Deserialize)]
struct TransferRequestRow {
    from: WireVote,
    to: u64,
    last: Option<WireLogId>,
}

impl WireFormat for types::TransferRequest {
    fn to_wire(&self) -> Vec<u8> {
        encode(&TransferRequestRow {
            from: (*self.from_leader()).into(),
            to: *self.to_node_id(),
            last: self.last_log_id().map(|id| (*id).into()),
        })
    }

    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError> {
        let row: TransferRequestRow = decode(bytes)?;
        Ok(types::TransferRequest::new(row.from.into(), row.to, row.last.map(Into::into)))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TransferResponseRow {
    Accepted,
    VoteChanged { expected: WireVote, actual: WireVote },
    LogNotFlushed { expected: Option<WireLogId>, actual: Option<WireLogId> },
}

impl WireFormat for types::TransferResponse {
    fn to_wire(&self) -> Vec<u8> {
        use openraft::raft::TransferLeaderError::{LogNotFlushed, VoteChanged};
        encode(&match self {
            Ok(()) => TransferResponseRow::Accepted,
            Err(VoteChanged { expected, actual }) => {
                TransferResponseRow::VoteChanged { expected: (*expected).into(), actual: (*actual).into() }
            }
            Err(LogNotFlushed { expected, actual }) => TransferResponseRow::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        })
    }

    fn from_wire(bytes: &[u8]) -> Result<Self, DecodeError> {
        use openraft::raft::TransferLeaderError::{LogNotFlushed, VoteChanged};
        Ok(match decode(bytes)? {
            TransferResponseRow::Accepted => Ok(()),
            TransferResponseRow::VoteChanged { expected, actual } => {
                Err(VoteChanged { expected: expected.into(), actual: actual.into() })
            }
            TransferResponseRow::LogNotFlushed { expected, actual } => {
                Err(LogNotFlushed { expected: expected.map(Into::into), actual: actual.map(Into::into) })
            }
        })
    }
}

/// What stands before a snapshot's bytes, in a file as on the wire.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    pub last: Option<WireLogId>,
    pub seating: WireStoredMembership,
    /// The sender's vote; on the wire only.
    #[serde(default)]
    pub vote: Option<WireVote>,
    /// How many bytes follow; on the wire only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
}

impl SnapshotHeader {
    /// From openraft's meta.
    pub fn new(meta: &types::SnapshotMeta, vote: Option<types::Vote>) -> SnapshotHeader {
        SnapshotHeader {
            last: meta.last_log_id.map(Into::into),
            seating: (&meta.last_membership).into(),
            vote: vote.map(Into::into),
            bytes: None,
        }
    }

    /// To openraft's meta.
    pub fn meta(self) -> Result<types::SnapshotMeta, DecodeError> {
        Ok(types::SnapshotMeta { last_log_id: self.last.map(Into::into), last_membership: self.seating.try_into()? })
    }
}

/// Why a leader could not take a forwarded command or answer a read index.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaderRejection {
    /// Another member leads, if it is known; nothing was written.
    #[error("{}", .0.map_or("no leader known".to_owned(), |leader| format!("member {leader} is the leader")))]
    NotLeader(Option<u64>),
    /// Leads, but has no quorum; nothing was written. Retry soon.
    #[error("the leader has no quorum yet")]
    NotYet,
    /// May have been written: retry under the same request id.
    #[error("{0}")]
    Unknown(String),
    /// Writes are refused, with the number of the error code and the reason.
    #[error("{1}")]
    Closed(u16, String),
    /// Cannot be read or is too large.
    #[error("{0}")]
    Malformed(String),
}

/// Commands on their way to the leader: number, bytes of the entry (the leader stamps the time).
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ProposeBatch {
    pub commands: Vec<(u64, Blob)>,
}

/// Answers on their way back, by the numbers of the commands.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ResponseBatch {
    pub answers: Vec<(u64, Result<WireAppliedCommand, LeaderRejection>)>,
}

/// A command was applied at the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WireAppliedCommand {
    pub revision: u64,
    pub answer: Blob,
}
