//! Members calling members: gRPC over mutual TLS 1.3.
//!
//! | module | holds |
//! |---|---|
//! | [`address_book`] | where a member may be |
//! | [`connect`], [`dial`] | a connection to it, and the channels that use those |
//! | [`hello`] | the first exchange on a connection, which stops a copy of a member |
//! | [`link`], [`meter`] | round trip, throughput and progress of the connections to each member |
//! | [`compress`] | compression of large frames |
//! | [`delta`] | frames that hold only what has changed |
//! | [`deadline`] | deadlines that move while a transfer makes progress |
//! | [`listen`] | accepting connections and learning who calls |
//! | [`fault_stream`] | a stream that a drill can stall |
//!
//! Identities are proved by certificates: a server must present the certificate of the member that was addressed, and a
//! caller is the member in its client certificate. Callers without one may only ask to join.

pub mod address_book;
mod compress;
pub mod connect;
pub mod deadline;
pub mod delta;
mod dial;
mod fault_stream;
pub mod hello;
pub mod link;
pub mod listen;
mod meter;

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use state_machine::MemberId;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::encoding::{PeerMethod, decode};

pub use dial::Dialer;

/// Generated from `proto/peers.proto`.
#[allow(clippy::all, missing_docs)]
pub mod proto {
    tonic::include_proto!("hsraft.peers");
}

/// A channel to one member.
pub type Client = proto::peers_client::PeersClient<tonic::transport::Channel>;

/// Calls a method of a member. Silence and an answer that cannot be read are errors like any other.
pub async fn call<A: DeserializeOwned>(
    mut client: Client,
    method: PeerMethod,
    data: impl Into<Bytes>,
    within: Duration,
) -> Result<A, Status> {
    let frame = proto::Frame::new(method as u32, data);
    let answer = timeout(within, client.call(frame)).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("no answer in time"))??;
    decode(&answer.into_inner().data).map_err(|error| Status::internal(error.to_string()))
}

/// Largest message of any method.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Largest command; several fit into a message.
pub const COMMAND_BYTES_MAX: usize = 4 << 20;
/// Largest snapshot a member takes.
pub const SNAPSHOT_BYTES_MAX: usize = 2 << 30;
/// Snapshots travel in pieces of this size.
pub const SNAPSHOT_PIECE_BYTES: usize = 256 << 10;

/// Forwarded packets that wait for the relay; beyond that the oldest are dropped.
pub const RELAY_PACKETS_MAX: usize = 256;

/// RFC 5705 label of the keying material a proof is made over.
pub const EXPORTER_LABEL: &[u8] = b"EXPERIMENTAL hsraft join v1";

/// The caller of a connection, authenticated by its certificate.
#[derive(Clone, Debug)]
pub struct Caller {
    /// None: no client certificate; may only ask to join.
    pub member: Option<MemberId>,
    pub from: SocketAddr,
    /// Cancelled when this connection is about to close; its streams then end by themselves.
    pub leaving: CancellationToken,
}
