use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use ipnet::{Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};

use super::{member::SealedSecret, sign_in::SignInRules};

/// Settings that all members share. Set by `ApplySettings`, because configuration files may differ between members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// `prefixes.v4`; within 100.64.0.0/10.
    pub prefix_v4: Option<Ipv4Net>,
    /// `prefixes.v6`; within fd7a:115c:a1e0::/48.
    pub prefix_v6: Option<Ipv6Net>,
    /// `prefixes.allocation`.
    pub allocation: AddressAllocation,
    /// `server_url`: the base of login URLs.
    pub server_url: String,
    /// `dns.base_domain`, without a dot at either end.
    pub base_domain: String,
    /// `dns.magic_dns`.
    pub magic_dns: bool,
    /// `dns.override_local_dns`.
    pub override_local_dns: bool,
    /// `dns.nameservers.global`: addresses or `https://` URLs.
    pub nameservers: Vec<String>,
    /// `dns.nameservers.split`: suffix → resolvers.
    pub split_dns: BTreeMap<String, Vec<String>>,
    /// `dns.search_domains`.
    pub search_domains: Vec<String>,
    /// `dns.extra_records`.
    pub extra_records: Vec<DnsRecord>,
    /// The `CNAME` entries of `dns.extra_records`: alias → name of a node or of another record. Lower case, without a
    /// dot at either end.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub dns_aliases: BTreeMap<String, String>,
    /// `node.expiry` in seconds; 0 = node keys do not expire.
    pub node_expiry_secs: u64,
    /// `node.ephemeral.inactivity_timeout` in seconds.
    pub ephemeral_inactivity_secs: u64,
    /// How long a node is shown as online after its stream has ended.
    pub presence_grace_secs: u64,
    /// The same if its member has failed: the client needs time to notice.
    pub member_loss_grace_secs: u64,
    /// `randomize_client_port`.
    pub randomize_client_port: bool,
    /// `logtail.enabled`.
    pub logtail: bool,
    /// `taildrop.enabled`.
    pub taildrop: bool,
    /// `cluster.dial_plan`: clients get the members' addresses and no longer depend on DNS.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dial_plan: bool,
    /// `derp.server.last_resort`: clients avoid the members' regions while there is another one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub derp_last_resort: bool,
    /// `cluster.audit_rows`: how many routine entries the audit log keeps, and at least how many others.
    #[serde(skip_serializing_if = "is_default_audit_rows")]
    pub audit_rows: u64,
    /// `cluster.audit_retention` in seconds: how long it keeps the changes that people make.
    #[serde(skip_serializing_if = "is_default_audit_retention")]
    pub audit_retention_secs: u64,
    /// `node.approval`: nodes that join by a login provider need the approval of an administrator.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub node_approval: bool,
    /// `node.routes.selection`.
    #[serde(skip_serializing_if = "RouteSelection::is_default")]
    pub route_selection: RouteSelection,
    /// `policy.managed_externally`: the console warns those who edit the policy.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub policy_managed_externally: bool,
    /// `policy.external_link`: where it is managed; empty, or an `http` or `https` URL.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub policy_external_link: String,
    /// `cluster.cert_dns.mode`: whether nodes can get certificates for their names, and which DNS server has the
    /// records for ACME.
    #[serde(skip_serializing_if = "NodeCertificateMode::is_off")]
    pub node_certificates: NodeCertificateMode,
    /// `auto_update.enabled`: the default for new clients; absent: clients decide themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_update: Option<bool>,
    /// `auto_update.latest_version`: older clients show that an update is available; empty: no message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub latest_client: String,
    /// `auto_update.secure_version`: older clients show an urgent security update; empty: no message.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub secure_client: String,
    /// Name servers that are also used while a node has an exit node: those of `nameservers` under an empty key, those
    /// of `split_dns` under the suffix.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub with_exit_node: BTreeMap<String, BTreeSet<String>>,
    /// Absent until a member with a login provider has stored its rules; until then each member follows its file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oidc: Option<SignInRules>,
    /// `derp.paths` beside `derp.urls`: replaces or removes fetched regions. While it is absent, the leader's file counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub derp_overrides: Option<BTreeMap<u32, Option<super::DerpRegion>>>,
    /// `clients.download_url`: a mirror of the clients' packages; empty, or an `http` or `https` URL.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub download_url: String,
    /// `node.tagged_name_pattern`: a regular expression; empty: any name will do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tagged_name_pattern: String,
    /// By configuration key: values that replace those in the members' files. Only the members interpret them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub options: BTreeMap<String, StoredOption>,
}

/// The value of a configuration key, written as in an environment variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoredOption {
    Text(String),
    Sealed(SealedSecret),
}

impl StoredOption {
    /// The key that names the identity provider.
    pub const ISSUER: &str = "oidc.issuer";
}

/// A secret is shown by a part of its random nonce, so that a change can be seen.
impl std::fmt::Display for StoredOption {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            StoredOption::Text(text) => f.write_str(text),
            StoredOption::Sealed(secret) => {
                write!(
                    f,
                    "(sealed {})",
                    String::from_iter(secret.nonce.iter().take(3).map(|byte| format!("{byte:02x}")))
                )
            }
        }
    }
}

impl Settings {
    /// The stored options that concern the identity provider.
    pub fn provider_options(&self) -> Vec<(&String, &StoredOption)> {
        self.options.iter().filter(|(key, _)| key.starts_with("oidc.")).collect()
    }

    /// Clients older than this are told that an update is available.
    pub fn announced_client(&self) -> Option<super::ClientVersion> {
        super::ClientVersion::parse(&self.latest_client).max(super::ClientVersion::parse(&self.secure_client))
    }

    /// Whether a name server is also used while a node has an exit node. `suffix` is empty for the global ones.
    pub fn is_asked_with_exit_node(&self, suffix: &str, server: &str) -> bool {
        self.with_exit_node.get(suffix).is_some_and(|servers| servers.contains(server))
    }
}

/// The default is not written, so that the row has the same bytes as in older programs.
fn is_default_audit_rows(rows: &u64) -> bool {
    *rows == AUDIT_ROWS_DEFAULT
}

pub(crate) fn is_default_audit_retention(secs: &u64) -> bool {
    *secs == AUDIT_RETENTION_DEFAULT_SECS
}

/// Covers a leap year.
const AUDIT_RETENTION_DEFAULT_SECS: u64 = 366 * 24 * 3600;

/// The default length of the audit log; a row takes about half a kilobyte.
pub const AUDIT_ROWS_DEFAULT: u64 = 10_000;

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            prefix_v4: Some("100.64.0.0/10".parse().expect("a prefix")),
            prefix_v6: Some("fd7a:115c:a1e0::/48".parse().expect("a prefix")),
            allocation: AddressAllocation::Sequential,
            server_url: String::new(),
            base_domain: String::new(),
            magic_dns: true,
            override_local_dns: false,
            nameservers: Vec::new(),
            split_dns: BTreeMap::new(),
            search_domains: Vec::new(),
            extra_records: Vec::new(),
            dns_aliases: BTreeMap::new(),
            node_expiry_secs: 0,
            ephemeral_inactivity_secs: 30 * 60,
            presence_grace_secs: 10,
            member_loss_grace_secs: 60,
            randomize_client_port: false,
            logtail: false,
            taildrop: true,
            dial_plan: false,
            derp_last_resort: false,
            audit_rows: AUDIT_ROWS_DEFAULT,
            audit_retention_secs: AUDIT_RETENTION_DEFAULT_SECS,
            node_approval: false,
            route_selection: RouteSelection::default(),
            policy_managed_externally: false,
            policy_external_link: String::new(),
            node_certificates: NodeCertificateMode::Off,
            auto_update: None,
            latest_client: String::new(),
            secure_client: String::new(),
            with_exit_node: BTreeMap::new(),
            oidc: None,
            derp_overrides: None,
            download_url: String::new(),
            tagged_name_pattern: String::new(),
            options: BTreeMap::new(),
        }
    }
}

/// Which of the routers of a subnet a client uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(inline)]
pub enum RouteSelection {
    /// All clients use the same router.
    #[default]
    ActivePassiveFailover,
    /// A client uses a router in its home region, if one is healthy.
    RegionalRoutingFailover,
}

impl RouteSelection {
    pub fn is_default(&self) -> bool {
        *self == RouteSelection::default()
    }
}

/// Which DNS server answers for the TXT records with which nodes get certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeCertificateMode {
    /// None: nodes cannot get certificates.
    #[default]
    Off,
    /// Every member, from State.
    Answered,
    /// An external DNS server that the leader updates (RFC 2136).
    Updated,
}

impl NodeCertificateMode {
    pub fn is_off(&self) -> bool {
        *self == NodeCertificateMode::Off
    }
}

/// How the address of a new node is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AddressAllocation {
    /// The lowest address that was not given since the last wrap.
    #[default]
    Sequential,
    /// Random, by the seed in the registration.
    Random,
}

/// An additional record for MagicDNS (`tailcfg.DNSRecord`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DnsRecord {
    pub name: String,
    /// `A` or `AAAA`.
    pub kind: String,
    pub value: IpAddr,
}
