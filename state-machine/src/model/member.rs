use std::{collections::BTreeMap, net::IpAddr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::{ids::MemberId, time::Timestamp};

/// A server of the cluster. Raft decides who votes (`raft::Cluster::members`); this is the data that members share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    pub id: MemberId,
    /// Unique among members that are not removed: `hs1`.
    pub name: String,
    /// `host:port` other members dial.
    pub peer_address: String,
    /// The URL of this member for clients and administrators; empty if it is reached only by the shared name.
    pub client_url: String,
    /// Version of the program, for people.
    pub version: String,
    /// The highest feature level its program can apply.
    pub feature_level: u32,
    /// Its DERP server; absent if it runs none.
    pub relay: Option<RelayInfo>,
    /// The id of its DERP region, never reused: 901, 902, ….
    pub region_id: u32,
    pub joined_at: Timestamp,
    pub state: MemberState,
    /// The leader has not heard from it for too long: its relay is left out of the DERP map until it is back.
    pub silent: bool,
    /// No other member reaches its relay any more, so that is left out of the DERP map.
    #[serde(skip_serializing_if = "is_false")]
    pub relay_down: bool,
    /// How often it was started; zero before its first start. Never falls.
    pub incarnation: u64,
    /// The intended role. Raft's membership follows it.
    pub role: MemberRole,
    /// It is about to stop: it gives up leadership, reports that it is not ready, and sends its clients away.
    pub draining: bool,
    /// It shall vote even if the number of voters becomes even.
    #[serde(skip_serializing_if = "is_false")]
    pub insist: bool,
    /// Addresses for clients beside DNS, in order of preference: candidates of the dial plan.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<IpAddr>,
    /// What its configuration file last said, as a hash for each shared setting. Tells an edit of the file from a change
    /// that was made elsewhere.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub file_hashes: BTreeMap<String, u64>,
}

impl Member {
    /// Whether clients are given its addresses.
    pub fn is_in_dial_plan(&self, settings: &super::Settings) -> bool {
        let serves = self.state == MemberState::Active && !self.silent && !self.draining;
        settings.dial_plan && serves && !self.addresses.is_empty()
    }
}

/// A default is not written, so that older rows keep their bytes.
fn is_false(value: &bool) -> bool {
    !*value
}

/// Whether a member still belongs to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    #[default]
    Active,
    /// Removed permanently: requests with this id are refused even with a valid certificate.
    Removed,
}

/// The address of a member's relay: the node of its region in the DERP map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelayInfo {
    pub region_code: String,
    pub region_name: String,
    pub host_name: String,
    /// An IP address, empty or `none`.
    pub ipv4: String,
    pub ipv6: String,
    pub derp_port: u16,
    /// -1 = no STUN.
    pub stun_port: i32,
    pub can_port_80: bool,
    /// Clients do not verify the certificate; only for tests.
    pub insecure_for_tests: bool,
    /// Of a self-signed certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<super::CertificatePin>,
}

impl RelayInfo {
    /// Its own address, or else its host name. A self-signed certificate is for this name.
    pub fn own_host(&self) -> &str {
        [&self.ipv4, &self.ipv6].into_iter().find(|text| text.parse::<IpAddr>().is_ok()).unwrap_or(&self.host_name)
    }
}

/// A join token: `hsr1.…`. Valid for one use unless `uses` says otherwise; expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The public 8 characters; unique.
    pub id: String,
    /// SHA-256 of the secret part, which is shown only once.
    pub secret_sha256: [u8; 32],
    /// Only a member of this name may use it; empty = any.
    pub name: String,
    pub role: MemberRole,
    pub created_at: Timestamp,
    pub expires_at: Timestamp,
    /// The member that used it.
    pub used_by: Option<MemberId>,
    /// The CA that it contains ([`crate::CertificateAuthority::generation`]); set by apply.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub generation: u64,
    /// How many members it admits; zero means one. With more than one, [`JoinToken::used`] counts.
    #[serde(default, skip_serializing_if = "is_none")]
    pub uses: u32,
    /// How many members it has admitted, if `uses` is more than one.
    #[serde(default, skip_serializing_if = "is_none")]
    pub used: u32,
    /// Networks from which it may be used; empty: all. Checked by the member that receives the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<IpNet>,
}

impl JoinToken {
    /// Whether it cannot admit another member.
    pub fn is_spent(&self) -> bool {
        if self.uses > 1 { self.used >= self.uses } else { self.used_by.is_some() }
    }
}

fn is_none(count: &u32) -> bool {
    *count == 0
}

/// A default is not written, so that older rows keep their bytes.
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The role of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    #[default]
    Voter,
    /// Receives the log but does not vote.
    Learner,
}

/// A secret of the cluster, encrypted with the cluster's sealing key before it enters the log. State cannot read it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSecret {
    /// The id of the key.
    pub key_id: u32,
    #[serde(with = "serde_bytes_vec")]
    pub nonce: Vec<u8>,
    #[serde(with = "serde_bytes_vec")]
    pub ciphertext: Vec<u8>,
}

impl std::fmt::Debug for SealedSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SealedSecret")
    }
}

/// Serialises bytes as bytes: a plain `Vec<u8>` would become a list of numbers.
pub(super) mod serde_bytes_vec {
    use serde::{Deserializer, Serializer, de};

    pub fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Vec<u8>;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("bytes")
            }
            fn visit_bytes<E: de::Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
                Ok(bytes.to_vec())
            }
            fn visit_seq<A: de::SeqAccess<'de>>(self, mut list: A) -> Result<Vec<u8>, A::Error> {
                let mut bytes = Vec::new();
                while let Some(byte) = list.next_element()? {
                    bytes.push(byte);
                }
                Ok(bytes)
            }
        }
        deserializer.deserialize_byte_buf(Visitor)
    }
}
