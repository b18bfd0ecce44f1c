//! A policy as Headscale reads it. Aliases stay words, because their meaning depends on the release. Our own parser is
//! not used: it refuses what old releases took, and a mistake of it would be on both sides of the comparison.

use std::collections::BTreeMap;

use api::policy::convert::{field, parse_net};
use ipnet::IpNet;
use policy::PolicyPorts;
use serde_json::Value;

use crate::release::Release;

#[derive(Debug, Default)]
pub(crate) struct SourcePolicy {
    pub groups: BTreeMap<String, Vec<String>>,
    pub tag_owners: BTreeMap<String, Vec<String>>,
    pub hosts: BTreeMap<String, IpNet>,
    /// Whether it has a section for rules.
    pub has_rules: bool,
    pub rules: Vec<SourceRule>,
    pub ssh: Vec<SourceSshRule>,
    /// The aliases that get something else than ports and logins, each after its place, such as `tagOwners`.
    pub rights: Vec<(String, String)>,
}

/// An ACL or a grant.
#[derive(Debug, Default)]
pub(crate) struct SourceRule {
    /// `acls[3]`.
    pub name: String,
    pub sources: Vec<String>,
    pub targets: Vec<(String, Vec<Traffic>)>,
    pub via: Vec<String>,
}

/// A protocol, or the default ones, and ports.
pub(crate) type Traffic = (Option<u8>, PolicyPorts);

#[derive(Debug)]
pub(crate) struct SourceSshRule {
    pub name: String,
    pub sources: Vec<String>,
    pub targets: Vec<String>,
    pub users: Vec<String>,
    pub check: bool,
}

impl SourcePolicy {
    /// What cannot be read allows nothing.
    pub fn read(document: &Value, release: Release) -> SourcePolicy {
        let entries = |name: &str| field(document, name).as_object().into_iter().flatten();
        let lists = |name: &str| entries(name).map(|(key, value)| (key.clone(), words(value))).collect();
        let numbered = |section: &Value, name: &'static str| -> Vec<(String, Value)> {
            let rules = section.as_array().into_iter().flatten().enumerate();
            rules.map(|(index, rule)| (format!("{name}[{index}]"), rule.clone())).collect()
        };
        let acls = field(document, "acls");
        let grants = if release >= Release::V29 { field(document, "grants") } else { &Value::Null };
        let mut rules: Vec<SourceRule> = numbered(acls, "acls").into_iter().map(acl).collect();
        rules.extend(numbered(grants, "grants").into_iter().map(grant));
        let ssh = numbered(field(document, "ssh"), "ssh").into_iter().map(|(name, rule)| SourceSshRule {
            name,
            sources: words(field(&rule, "src")),
            targets: words(field(&rule, "dst")),
            users: words(field(&rule, "users")),
            check: field(&rule, "action").as_str().map(str::trim) == Some("check"),
        });
        let mut rights = Vec::new();
        let mut add =
            |place: &str, list: &Value| rights.extend(words(list).into_iter().map(|alias| (place.to_owned(), alias)));
        entries("tagOwners").for_each(|(tag, owners)| add(&format!("tagOwners[{tag:?}]"), owners));
        let approvers = field(document, "autoApprovers");
        let routes = field(approvers, "routes").as_object().into_iter().flatten().map(|(_, owners)| owners);
        routes.chain([field(approvers, "exitNode")]).for_each(|owners| add("autoApprovers", owners));
        for (name, rule) in numbered(grants, "grants").iter().filter(|(_, rule)| !field(rule, "app").is_null()) {
            add(name, field(rule, "src"));
            add(name, field(rule, "dst"));
        }
        let attributes = if release >= Release::V29 { field(document, "nodeAttrs") } else { &Value::Null };
        numbered(attributes, "nodeAttrs").iter().for_each(|(name, entry)| add(name, field(entry, "target")));
        SourcePolicy {
            rights,
            groups: lists("groups"),
            tag_owners: lists("tagOwners"),
            hosts: entries("hosts").filter_map(|(name, net)| Some((name.clone(), parse_net(net.as_str()?)?))).collect(),
            has_rules: !acls.is_null() || !grants.is_null(),
            rules,
            ssh: ssh.collect(),
        }
    }

    /// Every alias in groups, owners of tags and rules.
    pub fn aliases(&self) -> impl Iterator<Item = &String> {
        let named = self.groups.values().chain(self.tag_owners.values()).flatten();
        let rules = self.rules.iter().flat_map(|rule| rule.sources.iter().chain(rule.targets.iter().map(|to| &to.0)));
        named.chain(rules).chain(self.ssh.iter().flat_map(|rule| rule.sources.iter().chain(&rule.targets)))
    }

    /// The prefix of a host, an address or a prefix.
    pub fn net(&self, alias: &str) -> Option<IpNet> {
        self.hosts.get(alias).copied().or_else(|| parse_net(alias.trim_matches(['[', ']'])))
    }
}

fn acl((name, rule): (String, Value)) -> SourceRule {
    let protocol = match field(&rule, "proto") {
        Value::Number(number) => protocol(&number.to_string()),
        other => protocol(other.as_str().unwrap_or_default()),
    };
    let target = |word: String| {
        let (alias, ports) = word.rsplit_once(':')?;
        Some((alias.trim().to_owned(), traffic(protocol?, ports)))
    };
    let targets = words(field(&rule, "dst")).into_iter().filter_map(target).collect();
    SourceRule { name, sources: words(field(&rule, "src")), targets, via: Vec::new() }
}

fn grant((name, rule): (String, Value)) -> SourceRule {
    let allowed = words(field(&rule, "ip")).into_iter().filter_map(|word| {
        let (name, ports) = word.rsplit_once(':').unwrap_or(("", &word));
        Some(traffic(protocol(name)?, ports))
    });
    let allowed: Vec<Traffic> = allowed.flatten().collect();
    let targets = words(field(&rule, "dst")).into_iter().map(|alias| (alias, allowed.clone())).collect();
    SourceRule { name, sources: words(field(&rule, "src")), targets, via: words(field(&rule, "via")) }
}

fn words(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(|word| word.trim().to_owned()).collect()
}

/// `Some(None)`: the default protocols.
fn protocol(name: &str) -> Option<Option<u8>> {
    match name.trim().to_ascii_lowercase().as_str() {
        "" | "*" => Some(None),
        "ip-in-ip" => protocol("ipv4"),
        "icmpv6" => protocol("ipv6-icmp"),
        name => name.parse().ok().or_else(|| (0..=u8::MAX).find(|n| policy::protocol_name(*n) == name)).map(Some),
    }
}

fn traffic(protocol: Option<u8>, ports: &str) -> Vec<Traffic> {
    let range = |text: &str| match text.split_once('-').unwrap_or((text, text)) {
        ("*", _) => Some(PolicyPorts::ALL),
        (first, last) => Some(PolicyPorts { first: first.parse().ok()?, last: last.parse().ok()? }),
    };
    ports.split(',').filter_map(|text| Some((protocol, range(text.trim())?))).collect()
}
