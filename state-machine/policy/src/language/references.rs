//! Names in a policy that match nobody: users who left or were renamed, tags without nodes, addresses that no node has.
//!
//! They are no errors, because a policy may be written before users and machines join. They are reported as warnings.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::IpAddr,
};

use super::alias::{AddressSet, Alias, UserRole};
use crate::tailnet::{Tailnet, is_tailnet, name_key};

/// A name and its position.
#[derive(Clone, Debug)]
pub(crate) struct Reference {
    pub at: u32,
    pub alias: Alias,
}

/// A name that matches nobody.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedName {
    /// As policies write it.
    pub name: String,
    pub kind: UnmatchedKind,
    /// The lines that contain it, starting at 1.
    pub lines: Vec<u32>,
}

/// What the name should have matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnmatchedKind {
    User,
    /// Users of a mail domain.
    Domain,
    /// A group of the login provider.
    Directory,
    /// A tag that no node has. Policies are often written before their machines join.
    Tag,
    /// An address of the tailnet that no node has.
    Address,
    /// A service that is not defined.
    Service,
    /// A role that no user has.
    Role,
    /// A name that several users have. It matches only the oldest.
    SharedName,
    /// A user name from the identity provider that looks like an email address, but is no verified one.
    UnverifiedAddress,
}

impl Reference {
    /// Whether it is a service, or an address that a node can have.
    pub fn is_service_or_address(&self) -> bool {
        matches!(&self.alias, Alias::Service(_))
            || matches!(&self.alias, Alias::Nets(nets) if address_of(nets).is_some())
    }

    /// Whether a name can match nobody.
    pub fn can_be_unmatched(alias: &Alias) -> bool {
        match alias {
            Alias::User(_)
            | Alias::Domain(_)
            | Alias::OidcGroup(_)
            | Alias::Tag(_)
            | Alias::Role(_)
            | Alias::Service(_) => true,
            Alias::Nets(nets) => address_of(nets).is_some(),
            _ => false,
        }
    }
}

/// The single address of an alias, if nodes can have it. 100.100.100.100 is answered by every client itself.
fn address_of(nets: &AddressSet) -> Option<IpAddr> {
    let is_service = |address: &IpAddr| ["100.100.100.100", "fd7a:115c:a1e0::53"].contains(&&*address.to_string());
    match &nets.nets[..] {
        [net] if net.prefix_len() == net.max_prefix_len() => {
            Some(net.addr()).filter(|address| is_tailnet(address) && !is_service(address))
        }
        _ => None,
    }
}

/// The names that match nobody, in the order of the text.
pub(crate) fn unmatched_names(mentions: &[Reference], text: &str, tailnet: &Tailnet) -> Vec<UnmatchedName> {
    let known = KnownNames::of(tailnet);
    let mut places: BTreeMap<&Alias, Vec<u32>> = BTreeMap::new();
    for Reference { at, alias } in mentions {
        places.entry(alias).or_default().push(*at);
    }
    let mut absent: Vec<(u32, &Alias, UnmatchedKind, Vec<u32>)> = Vec::new();
    for (alias, mut at) in places {
        if let Some(kind) = known.unmatched_kind(alias) {
            at.sort_unstable();
            absent.push((at[0], alias, kind, at));
        }
    }
    absent.sort_by_key(|(first, ..)| *first);
    let breaks: Vec<u32> = text.match_indices('\n').map(|(at, _)| at as u32).collect();
    let line_of = |at: u32| breaks.partition_point(|line_break| *line_break < at) as u32 + 1;
    let named = absent.into_iter().map(|(_, alias, kind, at)| {
        let mut lines: Vec<u32> = at.into_iter().map(line_of).collect();
        lines.dedup();
        UnmatchedName { name: alias.to_string(), kind, lines }
    });
    named.collect()
}

/// All names of a tailnet.
struct KnownNames<'a> {
    /// In lower case, as users are compared.
    users: BTreeSet<String>,
    shared: BTreeSet<&'a String>,
    unverified: BTreeSet<String>,
    roles: BTreeSet<UserRole>,
    domains: BTreeSet<String>,
    directories: BTreeSet<&'a str>,
    tags: BTreeSet<&'a str>,
    addresses: BTreeSet<IpAddr>,
    services: BTreeSet<&'a str>,
}

impl KnownNames<'_> {
    fn of(tailnet: &Tailnet) -> KnownNames<'_> {
        let (users, nodes) = (|| tailnet.users.values(), || tailnet.nodes.values());
        let services = || tailnet.services.values();
        let tags = nodes().flat_map(|node| &node.tags).chain(services().flat_map(|service| &service.tags));
        let of_services = services().flat_map(|service| service.addresses());
        KnownNames {
            users: users().flat_map(|user| user.called()).collect(),
            shared: users().flat_map(|user| &user.taken_names).collect(),
            unverified: users().filter(|user| user.name.contains('@')).map(|user| name_key(&user.name)).collect(),
            roles: users().map(|user| user.role).collect(),
            domains: users().filter_map(|user| user.domain()).map(str::to_lowercase).collect(),
            directories: users().flat_map(|user| &user.groups).map(String::as_str).collect(),
            tags: tags.map(String::as_str).collect(),
            addresses: nodes().flat_map(|node| node.addresses()).chain(of_services).collect(),
            services: tailnet.services.keys().map(String::as_str).collect(),
        }
    }

    fn unmatched_kind(&self, alias: &Alias) -> Option<UnmatchedKind> {
        let (kind, is_known) = match alias {
            Alias::User(name) if self.shared.contains(&name_key(name)) => (UnmatchedKind::SharedName, false),
            Alias::User(name) if self.users.contains(&name_key(name)) => return None,
            Alias::User(name) if self.unverified.contains(&name_key(name)) => (UnmatchedKind::UnverifiedAddress, false),
            Alias::User(_) => (UnmatchedKind::User, false),
            Alias::Role(role) => (UnmatchedKind::Role, self.roles.iter().any(|held| held.is_in(*role))),
            Alias::Domain(domain) => (UnmatchedKind::Domain, self.domains.contains(&domain.to_lowercase())),
            Alias::OidcGroup(group) => (UnmatchedKind::Directory, self.directories.contains(group.as_str())),
            Alias::Tag(tag) => (UnmatchedKind::Tag, self.tags.contains(tag.as_str())),
            Alias::Service(name) => (UnmatchedKind::Service, self.services.contains(name.as_str())),
            Alias::Nets(nets) => {
                (UnmatchedKind::Address, address_of(nets).is_none_or(|address| self.addresses.contains(&address)))
            }
            _ => return None,
        };
        (!is_known).then_some(kind)
    }
}

/// Further lines are not listed.
const LINES_SHOWN: usize = 8;

impl fmt::Display for UnmatchedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = if self.lines.len() == 1 { "line" } else { "lines" };
        let mut lines: Vec<String> = self.lines.iter().take(LINES_SHOWN).map(u32::to_string).collect();
        if self.lines.len() > LINES_SHOWN {
            lines.push(format!("and {} more", self.lines.len() - LINES_SHOWN));
        }
        let lines = lines.join(", ");
        let what = match self.kind {
            UnmatchedKind::SharedName => {
                let what = "is the name or email address of several users, and matches only the oldest of them";
                return write!(f, "{word} {lines}: {} {what}; see: hsraft users list", self.name);
            }
            UnmatchedKind::Role => "no user has this role (hsraft users set-role)",
            UnmatchedKind::User => "no user has this name or email address",
            UnmatchedKind::UnverifiedAddress => {
                "a user has this name, but the identity provider has not verified it as that user's email address; have \
                 it send email_verified (Entra ID: the optional claims email and xms_edov), or give the user a name \
                 without @ and use that: hsraft users rename"
            }
            UnmatchedKind::Domain => "no user has an email address in this domain",
            UnmatchedKind::Directory => "no user who has signed in is in this group",
            UnmatchedKind::Tag => "no node has this tag",
            UnmatchedKind::Service => "no service has this name (hsraft services create)",
            UnmatchedKind::Address => "no node has this address",
        };
        write!(f, "{word} {lines}: {} matches nothing: {what}", self.name)
    }
}
