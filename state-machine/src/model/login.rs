use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use tailcfg::{Blob, MachineKey, NlKey, NodeKey};

use super::{
    ids::{LoginId, NodeId},
    node::Hostinfo,
    time::Timestamp,
};

/// A login that waits for a user. Any member can finish it, and answer the waiting client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub id: LoginId,
    pub machine_key: MachineKey,
    pub node_key: NodeKey,
    /// Zero unless an existing node logs in again.
    pub old_node_key: NodeKey,
    pub nl_key: NlKey,
    #[serde(default, skip_serializing_if = "Blob::is_empty")]
    pub key_signature: Blob,
    pub hostname: String,
    pub hostinfo: Hostinfo,
    pub capability_version: u16,
    pub ephemeral: bool,
    /// The expiry of the key that the client asks for; it can only be earlier.
    #[serde(default)]
    pub expiry: Option<Timestamp>,
    /// Where the request came from: all else that it says about the machine is the client's claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<IpAddr>,
    pub created_at: Timestamp,
    /// When it is removed: 7 days after it began, 15 minutes after it was finished (below level 6: after it began).
    pub expires_at: Timestamp,
    pub result: LoginResult,
}

/// The state of a login.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoginResult {
    Waiting,
    /// Finished: the node that was registered. Kept until it expires, for clients that ask another member.
    Registered(NodeId),
    /// Rejected; the reason is shown to the client.
    Rejected(String),
}
