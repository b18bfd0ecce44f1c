//! The DNS configuration of a client (`tailcfg.DNSConfig`).

use std::{collections::BTreeMap, net::IpAddr};

use serde::Serialize;

use crate::text::{serialize_plain, serialize_plain_list};

/// The whole configuration; an absent field is empty, not unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DnsConfig {
    /// Used for names that match no route.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resolvers: Vec<DnsResolver>,
    /// Suffix → resolvers; an empty list is answered by the client itself.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub routes: BTreeMap<String, Vec<DnsResolver>>,
    /// Used where the operating system needs resolvers only to make routes work.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fallback_resolvers: Vec<DnsResolver>,
    /// Search domains, without a dot at the end.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "serialize_plain_list")]
    pub domains: Vec<String>,
    /// MagicDNS.
    #[serde(skip_serializing_if = "is_false")]
    pub proxied: bool,
    /// Names the node may ask certificates for.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "serialize_plain_list")]
    pub cert_domains: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_records: Vec<DnsRecord>,
    /// Names that the node does not answer for others as their exit node; with a leading dot, all names below.
    #[serde(skip_serializing_if = "Vec::is_empty", serialize_with = "serialize_plain_list")]
    pub exit_node_filtered_set: Vec<String>,
}

/// A resolver: an address, an address with a port, `https://…`, `tls://…` or `http://…` of an exit node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DnsResolver {
    #[serde(serialize_with = "serialize_plain")]
    pub addr: String,
    /// Whether it is also used while the node has an exit node that resolves names itself.
    #[serde(skip_serializing_if = "is_false")]
    pub use_with_exit_node: bool,
}

impl DnsResolver {
    /// `None` if a client could not read it: the Rust client would end its stream.
    pub fn new(addr: &str) -> Option<DnsResolver> {
        let is_url = ["https://", "http://", "tls://"].iter().any(|scheme| addr.starts_with(scheme));
        let is_address = addr.parse::<IpAddr>().is_ok() || addr.parse::<std::net::SocketAddr>().is_ok();
        let resolver = || DnsResolver { addr: addr.to_owned(), use_with_exit_node: false };
        ((is_url && crate::is_plain(addr)) || is_address).then(resolver)
    }
}

/// An additional A or AAAA record.
///
/// It has no `Type`, which then follows from the address: the dialer of a userspace client ignores records with one.
/// That dialer keeps the last record of a name, so IPv4 comes last (`ipnlocal/node_backend.go`, `extraDNS`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DnsRecord {
    #[serde(serialize_with = "serialize_plain")]
    pub name: String,
    pub value: IpAddr,
}

impl DnsRecord {
    pub fn new(name: &str, value: IpAddr) -> DnsRecord {
        DnsRecord { name: name.to_owned(), value }
    }
}

fn is_false(flag: &bool) -> bool {
    !flag
}
