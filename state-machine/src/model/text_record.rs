use serde::{Deserialize, Serialize};

use super::{
    ids::{NodeId, ServiceId},
    time::Timestamp,
};

/// A TXT record with which a node gets a certificate for its name (`tailcfg.go, SetDNSRequest`; RFC 8555, section 8.4).
/// A row, so that every member can answer for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TextRecord {
    /// `_acme-challenge.` and the fully qualified name of the node or service; lower case, no trailing dot.
    pub name: String,
    /// The digest for the ACME challenge: 43 URL-safe characters.
    pub value: String,
    pub node: NodeId,
    /// The service whose name it is; each of its hosts may have records at the same time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceId>,
    pub set_at: Timestamp,
    /// The record ends at this time.
    pub ends_at: Timestamp,
    /// An external DNS server must get the record, and must remove it at the end.
    pub elsewhere: bool,
    /// The external DNS server has confirmed the record.
    pub acknowledged: bool,
}

impl TextRecord {
    /// The prefix of the node's name.
    pub const PREFIX: &str = "_acme-challenge.";

    /// The key of the row: a name may have several values.
    pub fn key(name: &str, value: &str) -> String {
        format!("{name} {value}")
    }
}
