//! Keys of Headscale and of earlier versions that have another name here, or no effect.

use api::secrets;

use super::{KnownKey, find};

/// A key that is not read any more, or never was.
#[derive(Clone, Copy, Debug)]
pub enum Retired {
    /// Headscale's, without effect here; the reason.
    Ignored(&'static str),
    /// The same, with everything below it.
    IgnoredTree(&'static str),
    /// The new key, which gets its value.
    Renamed(&'static str),
    /// The same for Headscale 0.30's name of a key, which needs no warning.
    Alias(&'static str),
    /// The same, and how the meaning differs.
    Widened(&'static str, &'static str),
    /// A list whose items are `prefixes.v4` and `prefixes.v6`.
    Prefixes,
    /// The reason.
    Removed(&'static str),
}

use Retired::{Alias, Ignored, IgnoredTree, Prefixes, Removed, Renamed, Widened};

const NO_CACHE: &str = "certificates and the ACME account are stored encrypted in the cluster";

const NO_DATABASE: &str =
    "the state is stored in the replicated log; to import a Headscale database, run `hsraft migrate import`";

#[rustfmt::skip]
pub const RETIRED: &[(&str, Retired)] = &[
    ("derp.server.region_id", Ignored("each member is assigned a region ID when it joins, and never replaces a region of a DERP map")),
    ("derp.server.stun.enabled", Ignored("STUN is served when derp.server.stun_listen_addr is set")),
    ("oidc.enabled", Ignored("sign-in is offered when oidc.issuer is set")),
    ("disable_check_updates", Ignored("the server never checks for updates")),
    ("database", IgnoredTree(NO_DATABASE)),
    ("tls_letsencrypt_cache_dir", Ignored(NO_CACHE)),
    ("tls.cert_path", Alias("tls_cert_path")),
    ("tls.key_path", Alias("tls_key_path")),
    ("tls.acme.hostname", Alias("tls_letsencrypt_hostname")),
    ("tls.acme.challenge_type", Alias("tls_letsencrypt_challenge_type")),
    ("tls.acme.http_listen", Alias("tls_letsencrypt_listen")),
    ("tls.acme.url", Alias("acme_url")),
    ("tls.acme.email", Alias("acme_email")),
    ("tls.acme.cache_dir", Ignored(NO_CACHE)),
    ("dns.certificates", IgnoredTree("use cluster.cert_dns for the certificates of nodes")),
    ("dns.challenge", IgnoredTree("use acme_dns for the server's certificate, and cluster.cert_dns for those of nodes")),
    ("tailsql", IgnoredTree("there is no SQL database to query")),
    ("cli", IgnoredTree("only the CLI reads this section")),
    ("tuning", IgnoredTree("map updates are batched automatically")),
    ("preauth_keys.revoked_retention", Ignored("deleted keys are not kept")),
    ("acl_policy_path", Renamed("policy.path")),
    ("ephemeral_node_inactivity_timeout", Renamed("node.ephemeral.inactivity_timeout")),
    ("oidc.expiry", Widened("node.expiry", "which also applies to nodes that did not sign in through the identity provider")),
    ("allocation", Renamed("prefixes.allocation")),
    ("log_level", Renamed("log.level")),
    ("dns_config.magic_dns", Renamed("dns.magic_dns")),
    ("dns_config.base_domain", Renamed("dns.base_domain")),
    ("dns_config.override_local_dns", Renamed("dns.override_local_dns")),
    ("dns_config.nameservers", Renamed("dns.nameservers.global")),
    ("dns_config.restricted_nameservers", Renamed("dns.nameservers.split")),
    ("dns_config.domains", Renamed("dns.search_domains")),
    ("dns_config.extra_records", Renamed("dns.extra_records")),
    ("dns.nameservers.restricted", Renamed("dns.nameservers.split")),
    ("db_type", Renamed("database.type")),
    ("db_path", Renamed("database.sqlite.path")),
    ("db_host", Renamed("database.postgres.host")),
    ("db_port", Renamed("database.postgres.port")),
    ("db_name", Renamed("database.postgres.name")),
    ("db_user", Renamed("database.postgres.user")),
    (secrets::OLD_POSTGRES_PASSWORD, Renamed(secrets::POSTGRES_PASSWORD)),
    ("db_ssl", Renamed("database.postgres.ssl")),
    ("private_key_path", Removed("it belonged to a protocol that was removed; only noise.private_key_path is used")),
    ("node_update_check_interval", Removed("map updates are sent immediately")),
    ("changes_check_interval", Removed("map updates are sent immediately")),
    ("tls_client_auth_mode", Removed("clients are identified by their machine keys")),
    ("dns.use_username_in_magic_dns", Removed("MagicDNS names never contain the user name")),
    ("dns_config.use_username_in_magic_dns", Removed("MagicDNS names never contain the user name")),
    ("oidc.domain_map", Removed("users are not derived from email domains")),
    ("oidc.strip_email_domain", Removed("user names come from the identity provider (preferred_username)")),
    ("oidc.map_legacy_users", Removed("users are identified by the identity provider's ID, never by name")),
    ("ip_prefixes", Prefixes),
];

impl Retired {
    /// Today's name.
    pub fn new_key(self) -> Option<&'static str> {
        match self {
            Renamed(to) | Alias(to) | Widened(to, _) => Some(to),
            Prefixes => Some("prefixes.v4"),
            Ignored(_) | IgnoredTree(_) | Removed(_) => None,
        }
    }

    /// The same where that key is read.
    pub fn successor(self) -> Option<&'static str> {
        self.new_key().filter(|to| matches!(find(to), Some(KnownKey::Read(_))))
    }

    /// Whether `hsraft migrate config` takes it out of a file.
    pub fn is_migrated(self) -> bool {
        !matches!(self, Ignored(_) | IgnoredTree(_))
    }

    /// Why, or what to write instead.
    pub fn advice(self) -> String {
        match self {
            Ignored(why) | IgnoredTree(why) | Removed(why) => why.to_owned(),
            // `hsraft migrate config` still renames it, for the import.
            Renamed(to) if to.starts_with("database.") => NO_DATABASE.to_owned(),
            Renamed(to) => format!("use {to}"),
            Alias(to) => format!("it is Headscale 0.30's name for {to}"),
            Widened(to, difference) => format!("use {to}, {difference}"),
            Prefixes => "use prefixes.v4 and prefixes.v6".to_owned(),
        }
    }
}

/// Other keys than its successor with which an old key is not read. Headscale starts with such a file, and ignores it.
pub fn rivals(old: &str) -> &'static [&'static str] {
    match old.split('.').next() {
        Some("ip_prefixes") => &["prefixes.v6"],
        Some("dns_config") => &["dns.base_domain", "dns.magic_dns"],
        _ => &[],
    }
}

/// The key of an item of `ip_prefixes`.
pub fn prefix_key(prefix: &str) -> &'static str {
    if prefix.contains(':') { "prefixes.v6" } else { "prefixes.v4" }
}
