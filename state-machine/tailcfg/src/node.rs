//! A node in a map (`tailcfg.Node`, `tailcfg.PeerChange`).

use std::{collections::BTreeMap, net::SocketAddr};

use ipnet::IpNet;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::{
    Blob, DiscoKey, MachineKey, NodeKey, Time,
    text::{serialize_plain, serialize_plain_list},
};

/// Capabilities and their values; a capability without values has an empty list.
pub type CapMap = BTreeMap<String, Vec<Box<RawValue>>>;

/// A node. Absent fields are left out, never `null`.
///
/// The order of the fields saves 2 bytes of each compressed peer: values that seldom differ stand next to each other.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Node<'a> {
    /// Always written: Go notices later changes only if it knows a value.
    pub online: bool,
    pub user: u64,
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "serialize_plain_list")]
    pub tags: Vec<String>,
    /// The fully qualified name with a trailing dot.
    #[serde(serialize_with = "serialize_plain")]
    pub name: String,
    /// IPv4, then IPv6: the Rust client accepts only this order.
    pub addresses: Vec<IpNet>,
    /// The addresses, and the routes that it serves. Empty: the addresses alone (capability version 112).
    #[serde(rename = "AllowedIPs", skip_serializing_if = "Vec::is_empty")]
    pub allowed_ips: Vec<IpNet>,
    /// The subnet routes for which this node is the primary.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub primary_routes: Vec<IpNet>,
    pub machine_authorized: bool,
    #[serde(rename = "StableID", serialize_with = "serialize_plain")]
    pub stable_id: String,
    pub hostinfo: &'a RawValue,
    /// Never reused; below 2^53.
    #[serde(rename = "ID")]
    pub id: u64,
    pub created: Time,
    /// Absent: the key does not expire.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_expiry: Option<Time>,
    /// Only for nodes that are offline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_seen: Option<Time>,
    /// Written even if empty: an absent field would mean "no change".
    pub endpoints: Vec<SocketAddr>,
    #[serde(rename = "HomeDERP", skip_serializing_if = "is_zero")]
    pub home_derp: u32,
    #[serde(skip_serializing_if = "is_zero")]
    pub cap: u16,
    pub key: NodeKey,
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub key_signature: Blob,
    /// Only in the node's own entry: clients do not use the machine keys of peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<MachineKey>,
    #[serde(skip_serializing_if = "DiscoKey::is_zero")]
    pub disco_key: DiscoKey,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cap_map: CapMap,
    #[serde(skip_serializing_if = "is_false")]
    pub expired: bool,
    /// Only in the node's own entry.
    #[serde(rename = "StableTailnetID", skip_serializing_if = "String::is_empty")]
    pub stable_tailnet_id: String,
}

/// A change of a known peer, smaller than the whole node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PeerChange {
    #[serde(rename = "NodeID")]
    pub node_id: u64,
    /// 0 cannot be expressed.
    #[serde(rename = "DERPRegion", skip_serializing_if = "is_zero")]
    pub derp_region: u32,
    #[serde(skip_serializing_if = "is_zero")]
    pub cap: u16,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<Vec<SocketAddr>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<NodeKey>,
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub key_signature: Blob,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disco_key: Option<DiscoKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub online: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_seen: Option<Time>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_expiry: Option<Time>,
}

/// A user as clients show it (`tailcfg.UserProfile`); also stands for tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UserProfile {
    #[serde(rename = "ID")]
    pub id: u64,
    #[serde(serialize_with = "serialize_plain")]
    pub login_name: String,
    #[serde(serialize_with = "serialize_plain")]
    pub display_name: String,
    /// A valid URL, or absent: the Rust client ends its stream over an invalid one.
    #[serde(rename = "ProfilePicURL", skip_serializing_if = "String::is_empty", serialize_with = "serialize_plain")]
    pub profile_pic_url: String,
}

fn is_zero<T: Copy + Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

fn is_false(flag: &bool) -> bool {
    !flag
}
