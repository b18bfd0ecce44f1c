//! What the aliases of a policy meant in Headscale. It is computed from the rows as they were read, and from nothing
//! that the conversion has made.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use ipnet::IpNet;
use policy::{Ranges, is_exit_route};
use serde::Deserialize;
use serde_json::Value;
use state_machine::Timestamp;

use super::source_policy::SourcePolicy;
use crate::{
    read::{self, HeadscaleDatabase},
    release::Release,
    repair::moment,
};

/// Users, nodes and the policy of a Headscale.
pub(crate) struct SourceTailnet {
    pub release: Release,
    /// Empty, and without rules, if there was none.
    pub policy: SourcePolicy,
    pub allows_all: bool,
    /// The policy has the `@` that 0.23 did not know: somebody has converted it already.
    pub is_converted: bool,
    pub users: BTreeMap<u64, read::User>,
    pub nodes: Vec<SourceNode>,
    strips_mail_domain: Option<bool>,
    by_identifier: BTreeMap<String, u64>,
    by_name: BTreeMap<String, BTreeSet<u64>>,
    /// Indexes of `nodes`.
    of_user: BTreeMap<u64, Vec<usize>>,
    of_tag: BTreeMap<String, Vec<usize>>,
    of_address: BTreeMap<IpAddr, usize>,
}

pub(crate) struct SourceNode {
    pub id: u64,
    pub name: String,
    pub user: Option<u64>,
    /// From an administrator or a pre-auth key.
    pub assigned_tags: BTreeSet<String>,
    /// From `--advertise-tags`, whether they count or not.
    pub advertised_tags: BTreeSet<String>,
    /// The advertised tags that count.
    pub owned_tags: BTreeSet<String>,
    pub addresses: Vec<IpAddr>,
    /// Advertised and approved.
    pub routes: Vec<IpNet>,
    pub is_expired: bool,
}

#[derive(Default, Deserialize)]
struct ClientRequests {
    #[serde(rename = "RequestTags", default)]
    tags: Option<BTreeSet<String>>,
    #[serde(rename = "RoutableIPs", default)]
    routes: Option<Vec<String>>,
}

impl SourceTailnet {
    /// `strips_mail_domain` is `oidc.strip_email_domain` of 0.23, if it is known.
    pub fn new(
        database: &HeadscaleDatabase,
        document: Option<&Value>,
        strips_mail_domain: Option<bool>,
        now: Timestamp,
    ) -> SourceTailnet {
        let policy = document.map(|document| SourcePolicy::read(document, database.release)).unwrap_or_default();
        let has_bare_users = policy.aliases().any(|alias| is_bare(alias) && policy.net(alias).is_none());
        // 0.26 starts with such a policy only if HEADSCALE_POLICY_V1 selects the old engine.
        let release = if database.release == Release::V26 && has_bare_users { Release::V24 } else { database.release };
        let users = database.users.iter().filter(|user| user.deleted_at.is_empty());
        let mut tailnet = SourceTailnet {
            release,
            allows_all: document.is_none() || (!policy.has_rules && release >= Release::V27),
            is_converted: release == Release::V23
                && !has_bare_users
                && policy.aliases().any(|word| word.ends_with('@')),
            policy,
            users: users.filter_map(|user| Some((u64::try_from(user.id).ok()?, user.clone()))).collect(),
            nodes: nodes(database, release, now),
            strips_mail_domain,
            by_identifier: BTreeMap::new(),
            by_name: BTreeMap::new(),
            of_user: BTreeMap::new(),
            of_tag: BTreeMap::new(),
            of_address: BTreeMap::new(),
        };
        tailnet.index_users();
        tailnet.index_nodes();
        tailnet
    }

    fn index_users(&mut self) {
        for (id, user) in &self.users {
            for name in [&user.name, &user.email].into_iter().filter(|name| !name.is_empty()) {
                self.by_name.entry(name.clone()).or_default().insert(*id);
            }
            if !user.provider_identifier.is_empty() {
                self.by_identifier.entry(user.provider_identifier.clone()).or_insert(*id);
            }
        }
    }

    fn index_nodes(&mut self) {
        let owners: BTreeMap<String, BTreeSet<u64>> = (self.policy.tag_owners.iter())
            .map(|(tag, owners)| (tag.clone(), owners.iter().flat_map(|owner| self.users_of(owner)).collect()))
            .collect();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let may_advertise = match self.release {
                Release::V23 | Release::V24 => true,
                Release::V26 | Release::V27 => node.assigned_tags.is_empty(),
                Release::V28 | Release::V29 | Release::V30 => false,
            };
            let owns = |tag: &&String| owners.get(*tag).zip(node.user).is_some_and(|(all, user)| all.contains(&user));
            node.owned_tags = node.advertised_tags.iter().filter(owns).filter(|_| may_advertise).cloned().collect();
            for tag in node.assigned_tags.union(&node.owned_tags) {
                self.of_tag.entry(tag.clone()).or_default().push(index);
            }
            if let Some(user) = node.user {
                self.of_user.entry(user).or_default().push(index);
            }
            for address in &node.addresses {
                self.of_address.entry(*address).or_insert(index);
            }
        }
    }

    /// The user whom a name means. A name that several users have means nobody.
    pub fn user(&self, name: &str, is_group_member: bool) -> Option<u64> {
        let only = |name: &str| self.by_name.get(name).filter(|users| users.len() == 1)?.first().copied();
        let trimmed = name.strip_suffix('@').unwrap_or(name);
        if self.release > Release::V23 {
            let namesakes = self.by_name.get(trimmed).filter(|_| self.release >= Release::V30).into_iter().flatten();
            let by_mail = Vec::from_iter(namesakes.copied().filter(|id| self.users[id].email == trimmed));
            let by_mail = by_mail.first().copied().filter(|_| by_mail.len() == 1);
            return self.by_identifier.get(trimmed).copied().or(by_mail).or_else(|| only(trimmed));
        }
        let name = if self.is_converted { trimmed } else { name };
        // In groups, 0.23 turned a mail address into a name as it did at an OIDC login.
        match (is_group_member, self.strips_mail_domain) {
            (false, _) => only(name),
            (true, Some(strips)) => only(&name_of_mail(name, strips)),
            (true, None) => only(&name_of_mail(name, true)).or_else(|| only(&name_of_mail(name, false))),
        }
    }

    /// The users of a name or a group.
    fn users_of(&self, alias: &str) -> Vec<u64> {
        if let Some(domain) = alias.strip_prefix("user:*@").filter(|_| self.release >= Release::V30) {
            let is_in = |user: &read::User| {
                user.email.rsplit_once('@').is_some_and(|(_, own)| own.eq_ignore_ascii_case(domain))
            };
            return self.users.iter().filter(|(_, user)| is_in(user)).map(|(id, _)| *id).collect();
        }
        match self.policy.groups.get(alias) {
            Some(members) => members.iter().filter_map(|member| self.user(member, true)).collect(),
            None => self.user(alias, false).into_iter().collect(),
        }
    }

    /// The users who own a tag.
    pub fn tag_owners(&self) -> BTreeSet<u64> {
        self.policy.tag_owners.values().flatten().flat_map(|owner| self.users_of(owner)).collect()
    }

    /// Whether the node advertises a tag that the policy defines, whoever owns it.
    pub fn advertises_defined_tag(&self, node: &SourceNode) -> bool {
        node.advertised_tags.iter().any(|tag| self.policy.tag_owners.contains_key(tag))
    }

    /// The nodes that the name of a user matches.
    pub fn nodes_of_user(&self, user: u64) -> impl Iterator<Item = &SourceNode> {
        let is_tagged = |node: &SourceNode| {
            !node.assigned_tags.is_empty() || (self.release <= Release::V24 && self.advertises_defined_tag(node))
        };
        self.indexed(self.of_user.get(&user)).filter(move |node| !is_tagged(node))
    }

    /// Whether a word in a rule is a host or an address. Up to 0.25 a user with nodes came before a host of that name.
    pub fn is_net(&self, alias: &str) -> bool {
        let is_user = || self.user(alias, false).is_some_and(|user| self.nodes_of_user(user).next().is_some());
        self.policy.net(alias).is_some() && (self.release > Release::V24 || self.is_converted || !is_user())
    }

    /// The nodes that a user, group, tag or autogroup matches.
    pub fn nodes_of(&self, alias: &str) -> Vec<&SourceNode> {
        let is_tagged = |node: &SourceNode| {
            !node.assigned_tags.is_empty() || (self.release <= Release::V27 && self.advertises_defined_tag(node))
        };
        let users = || self.users_of(alias).into_iter();
        match alias {
            "autogroup:member" => self.nodes.iter().filter(|node| !is_tagged(node)).collect(),
            "autogroup:tagged" => self.nodes.iter().filter(|node| is_tagged(node)).collect(),
            _ if alias.starts_with("tag:") => self.indexed(self.of_tag.get(alias)).collect(),
            _ if alias.starts_with("group:") && self.release <= Release::V24 => {
                users().flat_map(|user| self.indexed(self.of_user.get(&user))).collect()
            }
            _ => users().flat_map(|user| self.nodes_of_user(user)).collect(),
        }
    }

    /// The addresses that an alias matches as a destination.
    pub fn destination(&self, alias: &str) -> Ranges {
        match (alias, self.policy.net(alias).filter(|_| self.is_net(alias))) {
            ("*" | "autogroup:danger-all", _) => Ranges::of_words(&["*".to_owned()]),
            ("autogroup:internet", _) => policy::internet(),
            (_, None) => addresses_of(self.nodes_of(alias)),
            (_, Some(net)) => {
                let includes_nodes = match self.release {
                    Release::V23 | Release::V24 | Release::V26 => true,
                    Release::V27 if self.policy.hosts.contains_key(alias) => true,
                    Release::V27 | Release::V28 => net.prefix_len() == net.max_prefix_len(),
                    Release::V29 | Release::V30 => false,
                };
                let inside = self.of_address.range(net.network()..=net.broadcast()).take_while(|_| includes_nodes);
                addresses_of(inside.map(|(_, index)| &self.nodes[*index])).with(&[Ranges::of(&[net])])
            }
        }
    }

    /// The addresses that an alias matches as a source.
    pub fn source(&self, alias: &str) -> Ranges {
        if alias != "*" || self.release < Release::V29 {
            return self.destination(alias);
        }
        let subnets: Vec<IpNet> = self.nodes.iter().flat_map(SourceNode::subnets).collect();
        policy::tailnet_addresses().with(&[Ranges::of(&subnets)])
    }

    /// An alias with which this release does not start, such as `ipset:…` in a database that hsraft exported.
    pub fn unknown_alias(&self) -> Option<&String> {
        let known = ["member", "tagged", "self", "internet", "danger-all"];
        let is_unknown = |alias: &&String| match alias.split_once(':') {
            Some(("autogroup", name)) => !known.contains(&name),
            Some((kind, _)) => ["ipset", "host", "user", "oidc"].contains(&kind),
            None => false,
        };
        // Headscale takes every word with an `@` for a user.
        let mut aliases = self.policy.aliases().filter(|alias| !alias.contains('@'));
        aliases.find(is_unknown).filter(|_| self.release > Release::V24 || self.is_converted)
    }

    fn indexed<'a>(&'a self, indexes: Option<&'a Vec<usize>>) -> impl Iterator<Item = &'a SourceNode> {
        indexes.into_iter().flatten().map(|index| &self.nodes[*index])
    }
}

impl SourceNode {
    pub fn subnets(&self) -> impl Iterator<Item = IpNet> {
        self.routes.iter().copied().filter(|route| !is_exit_route(route))
    }

    pub fn is_exit(&self) -> bool {
        self.routes.iter().any(is_exit_route)
    }
}

pub(crate) fn addresses_of<'a>(nodes: impl IntoIterator<Item = &'a SourceNode>) -> Ranges {
    let addresses = nodes.into_iter().flat_map(|node| &node.addresses);
    Ranges::of(&addresses.map(|address| IpNet::from(*address)).collect::<Vec<_>>())
}

fn is_bare(alias: &str) -> bool {
    alias != "*" && !alias.contains(['@', ':'])
}

fn name_of_mail(mail: &str, strips_domain: bool) -> String {
    let mail = mail.to_lowercase().replace('\'', "");
    let name = match mail.split_once('@') {
        Some((local, _)) if strips_domain && !local.is_empty() => local.to_owned(),
        _ => mail.replace('@', "."),
    };
    let is_invalid = |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '.';
    let mut result = String::new();
    let mut follows_invalid = false;
    for c in name.chars() {
        match is_invalid(c) {
            true if follows_invalid => {}
            true => result.push('-'),
            false => result.push(c),
        }
        follows_invalid = is_invalid(c);
    }
    result
}

fn nodes(database: &HeadscaleDatabase, release: Release, now: Timestamp) -> Vec<SourceNode> {
    let list = |json: &str| serde_json::from_str::<Vec<String>>(json).unwrap_or_default();
    let key_tags: BTreeMap<i64, &str> = database.pre_auth_keys.iter().map(|key| (key.id, &*key.tags)).collect();
    let mut enabled: BTreeMap<i64, Vec<String>> = BTreeMap::new();
    database.routes.iter().for_each(|(node, route)| enabled.entry(*node).or_default().push(route.clone()));
    let nets = |words: Vec<String>| -> BTreeSet<IpNet> {
        words.iter().filter_map(|word| word.trim().parse::<IpNet>().ok()).map(|net| net.trunc()).collect()
    };
    let node = |node: &read::Node| {
        let requests: ClientRequests = serde_json::from_str(&node.host_info).unwrap_or_default();
        let mut assigned_tags = list(&node.tags);
        // These releases looked at the key again whenever they evaluated the policy.
        if matches!(release, Release::V26 | Release::V27) {
            assigned_tags.extend(node.auth_key_id.and_then(|id| key_tags.get(&id)).into_iter().flat_map(|t| list(t)));
        }
        let approved = nets([list(&node.approved_routes), enabled.get(&node.id).cloned().unwrap_or_default()].concat());
        // Headscale approves the two routes of an exit node together.
        let is_approved =
            |route: &IpNet| approved.contains(route) || (is_exit_route(route) && approved.iter().any(is_exit_route));
        Some(SourceNode {
            id: u64::try_from(node.id).ok()?,
            name: if node.given_name.is_empty() { node.hostname.clone() } else { node.given_name.clone() },
            user: node.user_id.and_then(|id| u64::try_from(id).ok()),
            assigned_tags: assigned_tags.into_iter().collect(),
            advertised_tags: requests.tags.unwrap_or_default(),
            owned_tags: BTreeSet::new(),
            addresses: [&node.ipv4, &node.ipv6].iter().filter_map(|text| text.trim().parse().ok()).collect(),
            routes: nets(requests.routes.unwrap_or_default()).into_iter().filter(is_approved).collect(),
            is_expired: moment(&node.expiry).is_some_and(|expiry| expiry <= now),
        })
    };
    database.nodes.iter().filter(|node| node.deleted_at.is_empty()).filter_map(node).collect()
}
