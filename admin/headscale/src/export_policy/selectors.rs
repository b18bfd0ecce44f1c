//! Translates selectors into those of Headscale 0.29 that match the same nodes, or fewer.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use api::{
    policy::convert::{field, parse_net},
    transfer::ExportedTailnet,
};
use ipnet::IpNet;
use policy::{Policy, PolicyUser, Ranges, Tailnet, UserRole, name_key};
use serde_json::Value;

use super::strings;

/// Where a selector stands, as far as Headscale treats the places differently.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    GroupMember,
    /// Of a tag, or an approver. Headscale takes no autogroups.
    Owner,
    Rule,
    SshDestination,
    /// Headscale fails on a user who does not exist.
    AttributeTarget,
}

pub(super) struct Selectors<'a> {
    policy: &'a Policy,
    groups: &'a Value,
    hosts: &'a Value,
    /// The users, and the nodes that are exported.
    pub tailnet: Tailnet,
    /// Name → the users whom it means here.
    ours: BTreeMap<String, Vec<u64>>,
    /// The same in Headscale, which minds case, trusts every name, and does not start if one is ambiguous.
    theirs: BTreeMap<String, Vec<u64>>,
    /// The addresses of services and of nodes that are not exported. Headscale will give them to new nodes.
    vacated: Ranges,
}

impl<'a> Selectors<'a> {
    pub fn new(policy: &'a Policy, document: &'a Value, exported: &ExportedTailnet) -> Selectors<'a> {
        let tailnet = tailnet(exported);
        let (mut ours, mut theirs) = (BTreeMap::<_, Vec<u64>>::new(), BTreeMap::<_, Vec<u64>>::new());
        for user in tailnet.users.values() {
            user.called().for_each(|name| ours.entry(name).or_default().push(user.id));
            let names = BTreeSet::from([&user.name, &user.email]).into_iter().filter(|name| !name.is_empty());
            names.for_each(|name| theirs.entry(name.clone()).or_default().push(user.id));
        }
        let from_provider = tailnet.users.values().filter(|user| !user.provider_id.is_empty());
        theirs.extend(from_provider.map(|user| (user.provider_id.clone(), vec![user.id])));
        let excluded = exported.rows.nodes.iter().filter(|node| !node.may_serve()).map(|node| (node.ipv4, node.ipv6));
        let vacated = excluded.chain(exported.services.iter().map(|service| (service.ipv4, service.ipv6)));
        let vacated = vacated.flat_map(|(ipv4, ipv6)| [ipv4.map(IpAddr::V4), ipv6.map(IpAddr::V6)]).flatten();
        let vacated = Ranges::of(&vacated.map(IpNet::from).collect::<Vec<_>>());
        let (groups, hosts) = (field(document, "groups"), field(document, "hosts"));
        Selectors { policy, groups, hosts, tailnet, ours, theirs, vacated }
    }

    /// Headscale's selectors for one of ours. `reasons` gets a clause if their meaning differs, now or later.
    pub fn translate(&self, word: &str, place: Place, reasons: &mut BTreeSet<String>) -> Vec<String> {
        let word = if word.trim() == "autogroup:members" { "autogroup:member" } else { word.trim() };
        let mut without = |reason: String| {
            reasons.insert(reason);
            Vec::new()
        };
        let is_computed = word.strip_prefix("autogroup:").and_then(UserRole::named).is_some()
            || word.starts_with("user:*@")
            || (place == Place::GroupMember && word.starts_with("oidc:"));
        let is_member = word == "autogroup:member";
        let needs_users = match place {
            Place::Owner => is_member,
            Place::AttributeTarget => self.members(word).iter().any(|member| self.users(member).is_empty()),
            _ => false,
        };
        match word {
            _ if word.starts_with("svc:") => without(format!("Headscale has no services ({word})")),
            // Only a policy of an earlier release has it, and it allows no logins here.
            _ if place == Place::SshDestination && (is_computed || is_member) => {
                without(format!("{word} would allow logins on other users' nodes"))
            }
            "autogroup:tagged" if place == Place::Owner => without(format!("Headscale does not accept {word} here")),
            // Headscale reads every selector with an `@` as a user.
            _ if is_computed || needs_users || (word.starts_with("group:") && word.contains('@')) => {
                reasons.insert(format!("{word} is replaced by the users that it matches now"));
                self.spell_all(self.users(word), reasons)
            }
            _ if word == "*" || ["autogroup:", "group:", "tag:"].iter().any(|kind| word.starts_with(kind)) => {
                vec![word.to_owned()]
            }
            _ if word.starts_with("ipset:") => {
                let nets = self.policy.ip_set(word).unwrap_or_default();
                reasons.insert(format!("{word} is replaced by its addresses"));
                nets.iter().filter(|net| !self.is_vacated(net)).map(short).collect()
            }
            _ if word.contains('@')
                || word.starts_with("user:")
                || matches!(place, Place::GroupMember | Place::Owner) =>
            {
                self.user(word, place, reasons)
            }
            _ => match word.strip_prefix("host:").unwrap_or(word) {
                host if self.net(host).is_some_and(|net| self.is_vacated(&net)) => {
                    without(format!("Headscale could give the address {word} to a new node"))
                }
                host => vec![host.to_owned()],
            },
        }
    }

    /// The users whom a selector matches here.
    pub fn users(&self, word: &str) -> BTreeSet<u64> {
        let matching = |is_meant: &dyn Fn(&PolicyUser) -> bool| {
            self.tailnet.users.values().filter(|user| is_meant(user)).map(|user| user.id).collect()
        };
        match word.trim() {
            "autogroup:member" | "autogroup:members" | "autogroup:self" => matching(&|_| true),
            word if let Some(role) = word.strip_prefix("autogroup:").and_then(UserRole::named) => {
                matching(&|user| user.role.is_in(role))
            }
            word if word.starts_with("group:") => {
                self.members(word).into_iter().flat_map(|it| self.users(it)).collect()
            }
            word if let Some(group) = word.strip_prefix("oidc:") => matching(&|user| user.groups.contains(group)),
            word if let Some(domain) = word.strip_prefix("user:*@") => {
                matching(&|user| user.email.split_once('@').is_some_and(|(_, own)| name_key(own) == name_key(domain)))
            }
            word => self.ours.get(&name_key(user_name(word))).into_iter().flatten().copied().collect(),
        }
    }

    /// Whether Headscale accepts `SELECTOR:PORT` in a test.
    pub fn is_testable(&self, target: &str) -> bool {
        let (selector, port) = target.rsplit_once(':').unwrap_or_default();
        let is_prefix = self.net(selector).is_some_and(|net| net.prefix_len() < net.max_prefix_len());
        port.parse::<u16>().is_ok_and(|port| port > 0) && !is_prefix && !selector.contains('/')
    }

    /// A selector that means this user in Headscale, and nobody else.
    pub fn spelling(&self, user: u64) -> Option<String> {
        let row = &self.tailnet.users[&user];
        let is_unique = |name: &&String| self.theirs.get(*name).is_some_and(|users| *users == [user]);
        [&row.name, &row.email, &row.provider_id].into_iter().find(is_unique).map(|name| with_at(name))
    }

    fn members(&self, word: &str) -> Vec<&str> {
        strings(&self.groups[word])
    }

    fn user(&self, word: &str, place: Place, reasons: &mut BTreeSet<String>) -> Vec<String> {
        let (name, ours) = (user_name(word), self.users(word));
        let theirs = self.theirs.get(name).map(Vec::as_slice).unwrap_or_default();
        if ours.iter().eq(theirs) && (theirs.len() == 1 || (theirs.is_empty() && place != Place::AttributeTarget)) {
            return vec![if word.ends_with('@') { format!("{name}@") } else { with_at(name) }];
        }
        reasons.extend(ours.is_empty().then(|| format!("{word} matches no user here")));
        self.spell_all(ours, reasons)
    }

    fn spell_all(&self, users: BTreeSet<u64>, reasons: &mut BTreeSet<String>) -> Vec<String> {
        let spell = |user: u64| {
            let spelling = self.spelling(user);
            reasons.extend(spelling.is_none().then(|| format!("no name means only user {user} in Headscale")));
            spelling
        };
        users.into_iter().filter_map(spell).collect()
    }

    /// The prefix of an address or a host.
    pub fn net(&self, word: &str) -> Option<IpNet> {
        parse_net(self.hosts[word].as_str().unwrap_or(word).trim())
    }

    fn is_vacated(&self, net: &IpNet) -> bool {
        Ranges::of(&[*net]).without(&self.vacated).is_empty()
    }
}

fn tailnet(exported: &ExportedTailnet) -> Tailnet {
    let mut tailnet = Tailnet::default();
    for user in &exported.rows.users {
        let role = user.role.in_policy();
        let (name, email, provider_id) = (user.name.clone(), user.email.clone(), user.provider_id.clone());
        let (id, groups) = (user.id.0, user.groups.clone());
        let user = PolicyUser { id, name, email, provider_id, groups, role, ..PolicyUser::default() };
        tailnet.users.insert(id, Arc::new(user));
    }
    tailnet.resolve_shared_names();
    let nodes = exported.rows.nodes.iter().filter(|node| node.may_serve());
    tailnet.nodes = nodes.map(|node| (node.id.0, Arc::new(state_machine::policy_input::node(node, true)))).collect();
    tailnet
}

fn user_name(word: &str) -> &str {
    let name = word.strip_prefix("user:").unwrap_or(word);
    name.strip_suffix('@').unwrap_or(name)
}

fn with_at(name: &str) -> String {
    if name.contains('@') { name.to_owned() } else { format!("{name}@") }
}

fn short(net: &IpNet) -> String {
    if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.to_string() }
}
