//! The sections that define names: groups, hosts and tagOwners.

use std::collections::BTreeMap;

use ipnet::IpNet;

use super::{
    alias::{self, Alias, DefinedNames},
    fields::{entries, text, texts},
    read::PolicyReader,
    tree::{LocatedKey, LocatedValue},
};
use crate::{edition::PolicyEdition, error::ReadError, tag::check_tag};

/// Accepts users as `user:NAME` or without an `@`, because a group cannot contain anything else.
fn member(reader: &mut PolicyReader, word: &str, at: u32) -> Alias {
    let word = word.trim();
    let bare = word.strip_prefix("user:").unwrap_or(word);
    if bare != word || !bare.contains('@') {
        let modern = alias::modern_user(word);
        reader.warn(at, format!("{word:?} is an old syntax for a user: use {modern:?}"));
    }
    let user = alias::user(bare);
    reader.mention(&user, at);
    user
}

pub(crate) fn groups(
    reader: &mut PolicyReader,
    value: Option<&LocatedValue>,
) -> Result<BTreeMap<String, Vec<Alias>>, ReadError> {
    let mut groups = BTreeMap::new();
    let given = value.map_or(Ok(&[][..]), |value| entries(value, "groups"))?;
    if reader.edition >= PolicyEdition::Second {
        given.iter().try_for_each(|(key, _)| check_group_name(key))?;
        refuse_groups_in_groups(given)?;
    }
    for (key, value) in given {
        let group = key.name.as_str();
        check_group_name(key)?;
        let mut members = Vec::new();
        for (word, at) in texts(value, group)? {
            let wrong = |what: String| ReadError::new(at, format!("groups[{group:?}]: {word:?}: {what}"));
            if word.starts_with("group:") {
                return Err(recursive(key, word, at));
            }
            if let Some(group) = word.strip_prefix("oidc:") {
                if group.trim().is_empty() {
                    let text =
                        "oidc: must be followed by a group of the identity provider, for example oidc:engineering";
                    reader.warn(at, text.into());
                }
                let directory = Alias::OidcGroup(group.to_owned());
                reader.mention(&directory, at);
                members.push(directory);
                continue;
            }
            if word.starts_with("tag:") || word.starts_with("autogroup:") || word.trim().is_empty() || word == "*" {
                return Err(wrong("group members must be users".into()).hint("write alice@example.com or alice@"));
            }
            members.push(match word.strip_prefix("user:*@") {
                Some(domain) => {
                    let domain = Alias::Domain(domain.to_owned());
                    reader.mention(&domain, at);
                    domain
                }
                None => member(reader, word, at),
            });
        }
        groups.insert(group.to_owned(), members);
    }
    Ok(groups)
}

fn check_group_name(key: &LocatedKey) -> Result<(), ReadError> {
    let group = key.name.as_str();
    match group.strip_prefix("group:").is_none_or(str::is_empty) {
        false => Ok(()),
        true => Err(ReadError::new(key.at, format!("groups[{group:?}]: group names must start with \"group:\""))
            .hint(format!("write \"group:{group}\""))),
    }
}

/// If several groups contain groups, the error names the last one by name, as in the hosted control plane.
fn refuse_groups_in_groups(given: &[(LocatedKey, LocatedValue)]) -> Result<(), ReadError> {
    let mut by_name: Vec<&(LocatedKey, LocatedValue)> = given.iter().collect();
    by_name.sort_by(|(a, _), (b, _)| b.name.cmp(&a.name));
    for (key, value) in by_name {
        let nested = texts(value, &key.name)?.into_iter().find(|(word, _)| word.trim().starts_with("group:"));
        if let Some((word, at)) = nested {
            return Err(recursive(key, word, at));
        }
    }
    Ok(())
}

fn recursive(group: &LocatedKey, member: &str, at: u32) -> ReadError {
    let message = format!("groups[{:?}]: {member:?}: group members cannot be recursive", group.name);
    ReadError::new(at, message).hint("list the users themselves")
}

pub(crate) fn hosts(value: Option<&LocatedValue>) -> Result<BTreeMap<String, IpNet>, ReadError> {
    let mut hosts = BTreeMap::new();
    for (key, value) in value.map_or(Ok(&[][..]), |value| entries(value, "hosts"))? {
        let name = key.name.as_str();
        if name.is_empty() || name.contains(['@', ':']) || name == "*" {
            let message = format!("hosts[{name:?}]: host names must not be empty, nor contain '@' or ':'");
            return Err(ReadError::new(key.at, message));
        }
        let word = text(value, name)?;
        let Some(net) = alias::net(word.trim()) else {
            return Err(ReadError::new(value.at, format!("hosts[{name:?}]: {word:?}: invalid address"))
                .hint("write an address or a prefix, such as 100.64.0.10 or 10.0.0.0/8; DNS names are not resolved"));
        };
        hosts.insert(name.to_owned(), net);
    }
    Ok(hosts)
}

/// Why a policy cannot define a tag. Tailscale and Headscale both want a letter first.
fn check_defined_tag(edition: PolicyEdition, tag: &str) -> Result<(), &'static str> {
    let name = tag.strip_prefix("tag:").unwrap_or_default();
    if !name.is_empty() && !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return Err("tag names must start with a letter, after 'tag:'");
    }
    if edition >= PolicyEdition::Third || name.is_empty() {
        return check_tag(tag);
    }
    match name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_.".contains(&c)) {
        true => Ok(()),
        false => Err("tag names can only contain numbers, letters, or dashes"),
    }
}

/// Two passes: an owner may be a tag that is defined later in the text.
pub(crate) fn tag_owners(
    reader: &mut PolicyReader,
    groups: &BTreeMap<String, Vec<Alias>>,
    value: Option<&LocatedValue>,
) -> Result<BTreeMap<String, Vec<Alias>>, ReadError> {
    let given = value.map_or(Ok(&[][..]), |value| entries(value, "tagOwners"))?;
    let mut names = DefinedNames { edition: reader.edition, groups: groups.clone(), ..DefinedNames::default() };
    for (key, _) in given {
        let tag = key.name.as_str();
        check_defined_tag(reader.edition, tag)
            .map_err(|what| ReadError::new(key.at, format!("tagOwners[{tag:?}]: {what}")))?;
        if !tag["tag:".len()..].bytes().all(|c| c.is_ascii_alphanumeric() || c == b'-') {
            let why = "tailscale up --advertise-tags accepts only letters, digits and dashes";
            reader
                .warn(key.at, format!("{tag:?} can be assigned only by a pre-auth key or by hsraft nodes tag: {why}"));
        }
        names.tag_owners.insert(tag.to_owned(), Vec::new());
    }
    let mut owners_of = BTreeMap::new();
    for (key, value) in given {
        let tag = key.name.as_str();
        let (mut owners, what) = (Vec::new(), format!("tagOwners[{tag:?}]"));
        for (word, at) in texts(value, tag)? {
            owners.push(owner(reader, &names, word, at, &what)?);
        }
        owners_of.insert(tag.to_owned(), owners);
    }
    Ok(owners_of)
}

/// Owners of tags and approvers of routes: users, groups, tags and the autogroups of nodes.
pub(crate) fn owner(
    reader: &mut PolicyReader,
    names: &DefinedNames,
    word: &str,
    at: u32,
    what: &str,
) -> Result<Alias, ReadError> {
    let wrong = |message: String| ReadError::new(at, format!("{what}: {message}"));
    let fits = |alias: &Alias| {
        !matches!(
            alias,
            Alias::Nets(_)
                | Alias::Service(_)
                | Alias::Wildcard
                | Alias::AnyAddress
                | Alias::Internet
                | Alias::SelfNodes
        )
    };
    match reader.alias(names, word, at) {
        Ok(alias) if fits(&alias) => Ok(alias),
        // Only users, groups and tags are allowed here, so this must be a user.
        Err(_) if !word.trim().is_empty() && !word.contains([':', '/', '%', ' ']) => Ok(member(reader, word, at)),
        Err(error) => Err(ReadError { hint: error.hint, ..wrong(error.message) }),
        Ok(_) => Err(wrong(format!("{word:?} is not allowed here")).hint("use users, groups or tags")),
    }
}
