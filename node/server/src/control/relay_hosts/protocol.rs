//! What a relay host and a member send each other: JSON, over HTTP/2 inside Noise.
//!
//! Hosts are upgraded apart from the members, so a new field needs a default.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use state_machine::{CertificatePin, RelayReport};
use tailcfg::NodeKey;

/// Takes a [`JoinRequest`] and returns a [`JoinReply`].
pub const JOIN: &str = "/machine/relay/join";
/// Takes a [`RelayReport`] and returns lines of [`Update`]. The first line has all keys.
pub const FOLLOW: &str = "/machine/relay/follow";
/// A member sends an empty line after so long without an update.
pub const HEARTBEAT: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
pub struct JoinRequest {
    #[serde(with = "hex")]
    pub secret: [u8; 32],
    /// None: only asks for the address that the member sees.
    pub endpoint: Option<(std::net::SocketAddr, u16, RelayReport)>,
}

#[derive(Serialize, Deserialize)]
pub struct JoinReply {
    pub name: String,
    pub source: IpAddr,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Update {
    pub admitted: BTreeSet<KeyHash>,
    pub revoked: BTreeSet<KeyHash>,
    /// Only when it has changed.
    pub cluster: Option<ClusterInfo>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterInfo {
    /// What the DERP map has for this host.
    pub pin: Option<CertificatePin>,
    pub members: Vec<MemberAddress>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct MemberAddress {
    pub url: String,
    /// Replaces the DNS records of the URL.
    pub ip: Option<IpAddr>,
}

/// Stands for a node key, so that a relay host learns only the keys of those who connect to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyHash(#[serde(with = "hex")] [u8; 16]);

impl KeyHash {
    pub fn of(key: &NodeKey) -> KeyHash {
        KeyHash(*Sha256::digest(key.0).first_chunk().expect("32 bytes have a first 16"))
    }
}
