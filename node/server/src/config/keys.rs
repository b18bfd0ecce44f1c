//! What is declared of a configuration key, and how one is looked up.

mod retired;
mod table;

pub use retired::{RETIRED, Retired, prefix_key, rivals};
pub use table::KEYS;

/// One key that is read.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// Dotted, in lower case.
    pub path: &'static str,
    pub kind: Kind,
    /// A literal of the kind, or words in parentheses when it depends on something else; empty: none.
    pub default: &'static str,
    pub help: &'static str,
    pub scope: Scope,
    pub change: Change,
    pub sample: Sample,
}

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Text,
    Url,
    Flag,
    Number,
    Duration,
    /// `host:port` or `:port`.
    Address,
    /// Relative to the file's folder.
    Path,
    /// A path whose content is the value.
    File,
    Prefix,
    /// An octal file mode.
    Mode,
    List,
    /// Everything below the key belongs to it.
    Section,
    Choice(&'static [&'static str]),
}

/// For whom a value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Replicated; the file counts when a cluster is created and when it is edited.
    Cluster,
    /// The cluster can store it, and then all members use that value at once. Otherwise each member reads its file.
    Stored(Group),
    /// Read by each member, and must be the same in all files. The text says why the cluster does not store it.
    Equal(&'static str),
    /// Read by each member; a joining member takes it over, but may change it.
    Member,
    /// Differs between machines; joining members do not take it over.
    Machine,
}

/// Keys that are read together. While the cluster stores one of them, the files' values of the others do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    Provider,
    /// The exception: what is not stored comes from the member, whose cloud may have its own endpoint or role.
    Bucket,
    AcmeServer,
    AcmeContact,
    AcmeAccount,
    AcmeDns,
    NameServers,
    DnsUpdate,
    DerpUpdates,
    RelayProbes,
    RouterProbes,
    Origins,
    DrillsFreeze,
    Rebalancing,
    AutoRemove,
}

/// When a changed value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Reload,
    Restart,
    /// On reload, but adding or removing the key needs a restart.
    RestartWhenAddedOrRemoved,
    /// Only when a member or a cluster is created.
    OnlyWhenCreated,
}

/// How the sample file shows a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample {
    Value(&'static str),
    Commented(&'static str),
    Absent,
}

const fn declare(path: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Key {
    Key { path, kind, default, help, scope: Scope::Member, change: Change::Restart, sample: Sample::Absent }
}

impl Key {
    /// The default, where it is a value and no words for people.
    pub fn literal(&self) -> Option<&'static str> {
        Some(self.default).filter(|text| !text.is_empty() && !text.starts_with('('))
    }

    /// What a value looks like.
    pub fn example(&self) -> &'static str {
        match self.sample {
            Sample::Value(text) | Sample::Commented(text) => text,
            Sample::Absent => self.default,
        }
    }

    /// A key of the replicated settings.
    const fn cluster(self) -> Key {
        Key { scope: Scope::Cluster, change: Change::Reload, ..self }
    }
    const fn stored(self, group: Group) -> Key {
        Key { scope: Scope::Stored(group), ..self }
    }
    const fn equal(self, why: &'static str) -> Key {
        Key { scope: Scope::Equal(why), ..self }
    }
    const fn machine(self) -> Key {
        Key { scope: Scope::Machine, ..self }
    }
    const fn changes(self, change: Change) -> Key {
        Key { change, ..self }
    }
    const fn sample(self, value: &'static str) -> Key {
        Key { sample: Sample::Value(value), ..self }
    }
    const fn commented(self, value: &'static str) -> Key {
        Key { sample: Sample::Commented(value), ..self }
    }
}

/// What is known of a path.
#[derive(Clone, Copy, Debug)]
pub enum KnownKey {
    Read(&'static Key),
    Retired(Retired),
}

/// What a dotted, lower-case path is: a key, or something in the tree of one.
pub fn find(path: &str) -> Option<KnownKey> {
    let is_below = |tree: &str| path.strip_prefix(tree).is_some_and(|rest| rest.starts_with('.'));
    let read = KEYS.iter().find(|key| key.path == path || key.kind == Kind::Section && is_below(key.path));
    let mut retired = RETIRED.iter();
    read.map(KnownKey::Read).or_else(|| {
        let found = retired.find(|(key, why)| *key == path || matches!(why, Retired::IgnoredTree(_)) && is_below(key));
        found.map(|(_, retired)| KnownKey::Retired(*retired))
    })
}

/// The declaration of a key that this program reads.
pub fn key(path: &str) -> &'static Key {
    KEYS.iter().find(|key| key.path == path).unwrap_or_else(|| unreachable!("{path} is not declared"))
}

/// All keys, also those that are not read.
pub fn paths() -> impl Iterator<Item = &'static str> {
    KEYS.iter().map(|key| key.path).chain(RETIRED.iter().map(|(path, _)| *path))
}

/// Whether some known key lies below `path`.
pub fn is_section(path: &str) -> bool {
    first_below(path).is_some()
}

pub fn first_below(path: &str) -> Option<&'static str> {
    paths().find(|key| key.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}

/// The known key that looks most like `path`, if any does.
pub fn nearest(path: &str) -> Option<&'static str> {
    let leaf = path.rsplit('.').next().unwrap_or(path);
    let ignored = RETIRED.iter().filter(|(_, retired)| !retired.is_migrated()).map(|(key, _)| *key);
    KEYS.iter()
        .map(|key| key.path)
        .chain(ignored)
        .map(|key| {
            let same_leaf = key.rsplit('.').next() == Some(leaf) && leaf.len() > 3;
            (if same_leaf { 1 } else { distance(path, key) }, key)
        })
        .min()
        .filter(|(distance, key)| *distance <= 2.max(key.len() / 4))
        .map(|(_, key)| key)
}

/// How many letters to insert, drop or change. For a much longer `a` it is only an upper bound, which costs nothing.
pub fn distance(a: &str, b: &str) -> usize {
    if a.len() > 2 * b.len() + 8 { a.len() } else { strsim::levenshtein(a, b) }
}

#[cfg(test)]
mod tests {
    use api::secrets;

    use super::*;

    #[test]
    fn the_nearest_key_is_what_a_person_meant() {
        for (typed, meant) in [
            ("server_ulr", Some("server_url")),
            ("listenaddr", Some("listen_addr")),
            ("dns.nameserver.global", Some("dns.nameservers.global")),
            ("dns.nameservers.restricted", None),
            ("magic_dns", Some("dns.magic_dns")),
            ("cluster.peer_listen", Some("cluster.peer_listen_addr")),
            ("something.else.entirely", None),
        ] {
            assert_eq!(nearest(typed), meant, "{typed}");
        }
    }

    #[test]
    fn trees_own_what_lies_below() {
        let read = |path| matches!(find(path), Some(KnownKey::Read(_)));
        assert!(read("dns.nameservers.split.corp.example.com") && !read("dns.nameservers.splits"));
        assert!(matches!(find("database.sqlite.path"), Some(KnownKey::Retired(Retired::IgnoredTree(_)))));
        assert!(find("databases").is_none());
        assert!(is_section("dns") && is_section("derp.server") && !is_section("dnss"));
    }

    /// Keys of free text whose values anybody may see.
    const PUBLIC_TEXTS: &str = "\
        derp.server.region_code derp.server.region_name derp.server.ipv4 derp.server.ipv6 acme_email \
        acme_dns.zone acme_dns.server acme_dns.key_id \
        acme_eab_key_id tls_letsencrypt_hostname log.level dns.base_domain oidc.client_id oidc.username_claim \
        oidc.groups_claim auto_update.latest_version auto_update.secure_version cluster.name \
        cluster.peer_advertise_addr cluster.backup_s3.region cluster.backup_s3.access_key_id \
        cluster.certificate_name cluster.cert_dns.update_server cluster.cert_dns.update_zone \
        cluster.cert_dns.tsig_key_name cluster.derp_host_name node.tagged_name_pattern";

    #[test]
    fn every_text_is_declared_secret_or_known_to_be_public() {
        for key in KEYS {
            let is_secret = secrets::SETTINGS.contains(&key.path);
            let is_public = PUBLIC_TEXTS.split(' ').any(|path| path == key.path);
            assert!(
                key.kind != Kind::Text || is_secret != is_public,
                "add {} to api::secrets or to PUBLIC_TEXTS",
                key.path
            );
            // `true` and `false` are never masked.
            assert!(key.kind == Kind::Flag || secrets::is_secret_name(key.path) == is_secret, "{}", key.path);
        }
    }
}
