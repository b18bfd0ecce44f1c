//! Aliases: what `src` and `dst` can contain.

use std::{collections::BTreeMap, net::IpAddr};

use ipnet::IpNet;

use crate::{
    edition::PolicyEdition, error::or_convert, posture::Postures, prefixes::Prefixes, service::check_service_name,
};

/// A name for nodes or addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alias {
    /// `*`: the tailnet as a source, everything as a destination.
    Wildcard,
    /// `autogroup:danger-all`: every address there is.
    AnyAddress,
    /// `autogroup:internet`: the addresses that exit nodes route.
    Internet,
    /// `autogroup:member`: nodes of users.
    Member,
    /// `autogroup:tagged`: nodes of tags.
    Tagged,
    /// `autogroup:self`: other nodes of the source's user.
    SelfNodes,
    /// `autogroup:admin`, `autogroup:owner`: nodes of users in a role.
    Role(UserRole),
    /// A user by name or mail address, without an `@` at its end.
    User(String),
    /// `user:*@domain`: the users of a mail domain, as it was written.
    Domain(String),
    /// `oidc:…`: a group of the login provider. Only valid as a member of a group.
    OidcGroup(String),
    /// A group, with its name's `group:`.
    Group(String),
    /// A tag, with its name's `tag:`.
    Tag(String),
    /// A service, with its name's `svc:`. Only valid as a destination.
    Service(String),
    /// A host, an address, a prefix or an ipset. It does not include other addresses of the same node.
    Nets(AddressSet),
}

/// Addresses and prefixes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressSet {
    /// As written: the name of a host, or the address itself.
    pub name: String,
    /// Without host bits.
    pub nets: Prefixes,
}

/// The role of a user, as far as policies need it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum UserRole {
    #[default]
    Member,
    Auditor,
    ItAdmin,
    NetworkAdmin,
    Admin,
    Owner,
}

impl UserRole {
    const NAMES: [(UserRole, &str); 5] = [
        (UserRole::Owner, "owner"),
        (UserRole::Admin, "admin"),
        (UserRole::NetworkAdmin, "network-admin"),
        (UserRole::ItAdmin, "it-admin"),
        (UserRole::Auditor, "auditor"),
    ];

    /// The role of `autogroup:NAME`.
    pub fn named(name: &str) -> Option<UserRole> {
        UserRole::NAMES.iter().find(|it| it.1 == name).map(|it| it.0)
    }

    fn name(self) -> &'static str {
        UserRole::NAMES.iter().find(|it| it.0 == self).map_or("member", |it| it.1)
    }

    /// Whether a user with this role is in the autogroup of another. Only `autogroup:admin` has two roles.
    pub fn is_in(self, group: UserRole) -> bool {
        self == group || (self, group) == (UserRole::Owner, UserRole::Admin)
    }
}

/// The names that a policy defines, for reading aliases.
#[derive(Clone, Debug, Default)]
pub(crate) struct DefinedNames {
    pub edition: PolicyEdition,
    /// `group:…` → users as in [`Alias::User`].
    pub groups: BTreeMap<String, Vec<Alias>>,
    /// Host → its addresses.
    pub hosts: BTreeMap<String, IpNet>,
    /// `ipset:…` → its addresses.
    pub ip_sets: BTreeMap<String, Prefixes>,
    /// `tag:…` → its owners.
    pub tag_owners: BTreeMap<String, Vec<Alias>>,
    pub postures: Postures,
}

/// Why a text is not a valid alias.
#[derive(Clone, Debug)]
pub(crate) struct AliasError {
    pub message: String,
    pub hint: Option<String>,
}

impl AliasError {
    fn new(message: String) -> AliasError {
        AliasError { message, hint: None }
    }
}

impl DefinedNames {
    /// Parses an alias. The flag says that the spelling is deprecated.
    pub fn alias(&self, word: &str) -> Result<(Alias, Option<String>), AliasError> {
        let word = word.trim();
        let plain = |alias| Ok((alias, None));
        if let Some(name) = word.strip_prefix("autogroup:") {
            return auto_group(name, self.edition).map(|alias| (alias, None)).ok_or_else(|| AliasError {
                message: format!("unknown autogroup {word:?}"),
                hint: Some(
                    "valid names are autogroup:member, tagged, self, internet, danger-all, owner, admin, network-admin, \
                     it-admin and auditor; hsraft policy convert replaces those that only Tailscale has".into(),
                ),
            });
        }
        if word == "*" {
            return plain(Alias::Wildcard);
        }
        if word.starts_with("group:") {
            return match self.groups.contains_key(word) {
                true => plain(Alias::Group(word.to_owned())),
                false => Err(AliasError {
                    message: format!("group not found: {word:?}"),
                    hint: Some(match word.contains('@') {
                        true => format!(
                            "for a group of the identity provider, write {:?}",
                            word.replacen("group:", "oidc:", 1)
                        ),
                        false => format!("define it: \"groups\": {{ {word:?}: [\"alice@example.com\"] }}"),
                    }),
                }),
            };
        }
        if word.starts_with("tag:") {
            return match self.tag_owners.contains_key(word) {
                true => plain(Alias::Tag(word.to_owned())),
                false => Err(AliasError {
                    message: format!("tag not found: {word:?}"),
                    hint: Some(or_convert(&format!("define it: \"tagOwners\": {{ {word:?}: [] }}"))),
                }),
            };
        }
        if let Some(domain) = word.strip_prefix("user:*@") {
            return plain(Alias::Domain(domain.to_owned()));
        }
        if let Some(name) = word.strip_prefix("user:").filter(|name| !name.is_empty()) {
            let modern = modern_user(name);
            return Ok((user(name), Some(format!("{word:?} is an old syntax: use {modern:?}"))));
        }
        if word.starts_with("ipset:") {
            return match self.ip_sets.get(word) {
                Some(nets) => plain(Alias::Nets(AddressSet { name: word.to_owned(), nets: nets.clone() })),
                None => Err(AliasError::new(format!("ipset not found: {word:?}"))),
            };
        }
        if word.starts_with("svc:") && self.edition >= PolicyEdition::Third {
            check_service_name(word).map_err(|what| AliasError::new(format!("{word:?}: {what}")))?;
            return plain(Alias::Service(word.to_owned()));
        }
        if word.starts_with("posture:") && self.edition >= PolicyEdition::Third {
            return Err(AliasError::new(format!("{word:?}: a posture belongs in the srcPosture of a rule")));
        }
        if word.starts_with("svc:") || word.starts_with("posture:") {
            let kind = if word.starts_with("svc:") { "services" } else { "device postures" };
            return Err(AliasError::new(format!("{word:?}: {kind} are not supported")));
        }
        if word.contains('@') {
            return plain(user(word));
        }
        let host = word.strip_prefix("host:").unwrap_or(word);
        if let Some(net) = self.hosts.get(host).copied().or_else(|| net(word)) {
            return plain(Alias::Nets(AddressSet { name: word.to_owned(), nets: Prefixes::from_iter([net]) }));
        }
        let name = !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        let hint = format!("for a user write {:?}; a host must be defined in \"hosts\"", modern_user(word));
        Err(AliasError { message: format!("{word:?}: invalid address"), hint: name.then(|| or_convert(&hint)) })
    }
}

/// Removes the brackets of `[fd7a::1]:22`, the usual notation for addresses with ports. Headscale also reads
/// `[fd7a::]/48`.
pub(crate) fn without_brackets(edition: PolicyEdition, host: &str) -> String {
    match host.strip_prefix('[').and_then(|host| host.rsplit_once(']')) {
        Some((inside, "")) => inside.to_owned(),
        Some((inside, length)) if edition >= PolicyEdition::Third && length.starts_with('/') => {
            format!("{inside}{length}")
        }
        _ => host.to_owned(),
    }
}

/// Parses a user.
pub(crate) fn user(word: &str) -> Alias {
    let name = word.trim();
    Alias::User(name.strip_suffix('@').unwrap_or(name).to_owned())
}

/// The current spelling of a user.
pub(crate) fn modern_user(name: &str) -> String {
    let name = name.strip_prefix("user:").unwrap_or(name);
    if name.contains('@') { name.to_owned() } else { format!("{name}@") }
}

fn auto_group(name: &str, edition: PolicyEdition) -> Option<Alias> {
    Some(match name {
        "danger-all" => Alias::AnyAddress,
        "internet" => Alias::Internet,
        // The plural is the spelling of early policies.
        "member" | "members" => Alias::Member,
        "tagged" => Alias::Tagged,
        "self" => Alias::SelfNodes,
        _ => Alias::Role(
            UserRole::named(name).filter(|role| *role >= UserRole::Admin || edition >= PolicyEdition::Fourth)?,
        ),
    })
}

/// An address or a prefix. Host bits are dropped, as the hosted control plane does.
pub(crate) fn net(word: &str) -> Option<IpNet> {
    let net = word.parse::<IpNet>().ok().or_else(|| word.parse::<IpAddr>().ok().map(IpNet::from))?;
    Some(net.trunc())
}

impl std::fmt::Display for Alias {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Alias::Wildcard => f.write_str("*"),
            Alias::AnyAddress => f.write_str("autogroup:danger-all"),
            Alias::Internet => f.write_str("autogroup:internet"),
            Alias::Member => f.write_str("autogroup:member"),
            Alias::Tagged => f.write_str("autogroup:tagged"),
            Alias::SelfNodes => f.write_str("autogroup:self"),
            Alias::Role(role) => write!(f, "autogroup:{}", role.name()),
            Alias::User(name) if name.contains('@') => f.write_str(name),
            Alias::User(name) => write!(f, "{name}@"),
            Alias::Domain(domain) => write!(f, "user:*@{domain}"),
            Alias::OidcGroup(group) => write!(f, "oidc:{group}"),
            Alias::Group(name) | Alias::Tag(name) | Alias::Service(name) | Alias::Nets(AddressSet { name, .. }) => {
                f.write_str(name)
            }
        }
    }
}
