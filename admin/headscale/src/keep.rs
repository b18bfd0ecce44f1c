//! Changes converted rows and the policy so that they allow here what they allowed in Headscale.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::convert::{AliasPlace, Converted, InexpressibleSsh};
use ipnet::IpNet;
use policy::{Policy, Ranges, Tailnet, name_key};
use state_machine::{Node, Timestamp, counted, policy_input};

use crate::{
    access::{
        some_of,
        source::{SourceNode, SourceTailnet, addresses_of},
    },
    release::Release,
    repair::ConvertedDatabase,
};

/// How many addresses are added to a policy at most. People have to maintain it, and its size is limited.
const ADDED_ADDRESSES_MAX: usize = 2_000;

/// Gives nodes the tags that Headscale derived whenever it evaluated the policy, and settles their expiry.
pub(crate) fn tags(made: &mut ConvertedDatabase, source: &SourceTailnet, now: Timestamp) {
    let old: BTreeMap<u64, &SourceNode> = source.nodes.iter().map(|node| (node.id, node)).collect();
    let mut gained: BTreeMap<(&String, &str), Vec<String>> = BTreeMap::new();
    let mut unlimited = Vec::new();
    for node in &mut made.rows.nodes {
        let Some(old) = old.get(&node.id.0) else { continue };
        for (tags, origin) in [(&old.assigned_tags, "of the pre-auth key"), (&old.owned_tags, "that was advertised")] {
            for tag in tags.iter().filter(|tag| policy::check_tag(tag).is_ok()) {
                if node.tags.insert(tag.clone()) {
                    gained.entry((tag, origin)).or_default().push(node.given_name.clone());
                }
            }
        }
        node.claimed_tags = node.tags.iter().filter(|tag| !old.assigned_tags.contains(*tag)).cloned().collect();
        // A tagged node does not expire, but one that has expired must not come back.
        // From 0.30 on, it has an expiry only if an administrator has turned that on.
        if source.release < Release::V30 && node.is_tagged() && !node.is_expired(now) && node.expiry.take().is_some() {
            unlimited.push(node.given_name.clone());
        }
    }
    for ((tag, origin), nodes) in gained {
        made.repairs.push(format!("{tag} {origin} is stored with {}", some_of(&nodes)));
    }
    if !unlimited.is_empty() {
        made.repairs.push(format!("tagged nodes do not expire, so the expiry of {} is removed", some_of(&unlimited)));
    }
}

/// Routes that waited for approval in Headscale keep waiting, although `autoApprovers` covers them.
pub(crate) fn unapproved_routes(made: &mut ConvertedDatabase, policy: &Policy, tailnet: &Tailnet) {
    let mut waiting = Vec::new();
    for node in &mut made.rows.nodes {
        let facts = policy_input::node(node, true);
        let user = facts.user.and_then(|user| tailnet.users.get(&user)).map(|user| &**user);
        let open = node.hostinfo.routable_ips.difference(&node.approved_routes);
        node.withdrawn_routes = open.filter(|route| policy.auto_approves(&facts, user, route)).copied().collect();
        waiting.extend(node.withdrawn_routes.iter().map(|route| format!("{route} of {}", node.given_name)));
    }
    if !waiting.is_empty() {
        made.repairs.push(format!(
            "unapproved routes stay unapproved, although autoApprovers covers them: {}; to approve them, run: hsraft \
             nodes approve-routes",
            some_of(&waiting)
        ));
    }
}

/// Rewrites the policy of `source` for the converted users and nodes.
pub(crate) struct PolicyRewriter<'a> {
    source: &'a SourceTailnet,
    tailnet: &'a Tailnet,
    nodes: BTreeMap<u64, &'a Node>,
    /// The user whom each name means in the cluster.
    called: BTreeMap<String, u64>,
    keeps_user_access: bool,
    /// Of an alias: what it matched only in Headscale.
    lost: BTreeMap<String, Vec<String>>,
    added_addresses: usize,
    pub warnings: BTreeSet<String>,
}

impl<'a> PolicyRewriter<'a> {
    pub fn new(source: &'a SourceTailnet, nodes: &'a [Node], tailnet: &'a Tailnet, keeps_user_access: bool) -> Self {
        PolicyRewriter {
            source,
            tailnet,
            nodes: nodes.iter().map(|node| (node.id.0, node)).collect(),
            called: tailnet.users.values().flat_map(|user| user.called().map(|name| (name, user.id))).collect(),
            keeps_user_access,
            lost: BTreeMap::new(),
            added_addresses: 0,
            warnings: BTreeSet::new(),
        }
    }

    /// A policy that is valid and has the same meaning here stays as it is.
    pub fn rewrite(&mut self, policy: &mut Converted) -> Result<(), String> {
        let release = self.source.release;
        if release <= Release::V26 && !self.source.is_converted {
            let reason = || format!("Headscale {release} did not read it");
            policy.comment_out(|section, field| (!was_read(section, field)).then(reason))?;
        }
        if !self.source.allows_all {
            policy.deny_without_rules()?;
        }
        policy.replace_aliases(|place, alias| {
            let mut words = vec![self.same_user(place, alias).unwrap_or_else(|| alias.to_owned())];
            words.extend(self.lost_addresses(place, alias));
            (words != [alias]).then_some(words)
        })?;
        if release <= Release::V24 {
            // One note for all, so that they do not hide those above.
            let others = policy.notes.len();
            policy.modernize_aliases()?;
            let count = policy.notes.drain(others..).count();
            policy.notes.extend((count > 0).then(|| format!("{} rewritten as NAME@", counted(count, "user name"))));
        }
        if Policy::parse(&policy.text).is_err() {
            policy.modernize(InexpressibleSsh::Remove)?;
        }
        Ok(())
    }

    /// The name in the cluster of the user whom an alias meant; `None` if it is no user or needs no change.
    fn same_user(&mut self, place: AliasPlace, alias: &str) -> Option<String> {
        let is_user_only = matches!(place, AliasPlace::GroupMember | AliasPlace::Owner);
        let is_name = alias != "*" && (alias.contains('@') || !alias.contains(':')) && !alias.contains('*');
        if !is_name || (!is_user_only && self.source.is_net(alias)) {
            return None;
        }
        let old = self.source.user(alias, place == AliasPlace::GroupMember);
        let new = self.called.get(&name_key(alias.strip_suffix('@').unwrap_or(alias))).copied();
        let spelled = |name: &str| if name.contains('@') { name.to_owned() } else { format!("{name}@") };
        let Some(user) = old.and_then(|old| self.tailnet.users.get(&old)) else {
            if let Some(user) = new.and_then(|new| self.tailnet.users.get(&new)) {
                self.warnings.insert(format!(
                    "{alias:?} in the policy matched no user in Headscale {}, where a name had to be exact and unique; \
                     it now matches user {} ({}): remove it if that is not intended",
                    self.source.release, user.id, user.name
                ));
            }
            return None;
        };
        if new == old {
            // A user came before a host of the same name.
            return (!is_user_only && self.source.policy.hosts.contains_key(alias)).then(|| spelled(alias));
        }
        let mut names = [&user.name, &user.email, &user.provider_id].into_iter();
        let name = names.find(|name| self.called.get(&name_key(name)) == Some(&user.id));
        if name.is_none() {
            self.warnings.insert(format!(
                "{alias:?} in the policy matched user {} ({}), but every name of that user now matches an older user: \
                 rename the user in Headscale",
                user.id, user.name
            ));
        }
        name.map(|name| spelled(name))
    }

    /// The addresses of the nodes that an alias of a rule matched in Headscale, and does not match here.
    fn lost_addresses(&mut self, place: AliasPlace, alias: &str) -> Vec<String> {
        let is_wildcard_target = place == AliasPlace::Destination && alias == "*";
        if !matches!(place, AliasPlace::Source | AliasPlace::Destination) || is_wildcard_target {
            return Vec::new();
        }
        if !self.lost.contains_key(alias) {
            let word = |net: IpNet| match net.prefix_len() == net.max_prefix_len() {
                true => net.addr().to_string(),
                false => net.to_string(),
            };
            self.lost.insert(alias.to_owned(), self.lost_ranges(alias).prefixes().into_iter().map(word).collect());
        }
        let words = &self.lost[alias];
        if self.added_addresses + words.len() > ADDED_ADDRESSES_MAX {
            self.warnings.insert(format!(
                "{alias:?} matched nodes in Headscale whose access cannot be preserved by adding their addresses to \
                 the policy: add their tags to its rules"
            ));
            return Vec::new();
        }
        self.added_addresses += words.len();
        words.clone()
    }

    fn lost_ranges(&self, alias: &str) -> Ranges {
        let source = self.source;
        let imported = || source.nodes.iter().filter(|node| self.nodes.contains_key(&node.id));
        if alias == "*" {
            return source.source(alias).both(&addresses_of(imported())).without(&policy::tailnet_addresses());
        }
        if let Some(net) = source.policy.net(alias).filter(|_| source.is_net(alias)) {
            let named = Ranges::of(&[net]);
            let lost = source.destination(alias).without(&named);
            // A prefix of all nodes also stands for those that join later.
            let [v4, v6] = [true, false].map(|ipv4| policy::tailnet_addresses().of_families(ipv4, !ipv4));
            let is_all = !lost.is_empty() && v4.without(&named).is_empty();
            return if is_all && addresses_of(imported()).without(&named).without(&lost).is_empty() {
                v6
            } else {
                lost
            };
        }
        let is_of_people = !alias.starts_with("tag:") && alias != "autogroup:tagged";
        // Headscale's own upgrade to 0.28 ends the access that a node with advertised tags had as its user's.
        if !is_of_people || (source.release > Release::V24 && !self.keeps_user_access) {
            return Ranges::default();
        }
        let is_tagged = |node: &&SourceNode| self.nodes.get(&node.id).is_some_and(|row| row.is_tagged());
        addresses_of(source.nodes_of(alias).into_iter().filter(is_tagged))
    }
}

/// Whether Headscale up to 0.26 knew a section, or a field of its rules. It skipped all others without a word.
fn was_read(section: &str, field: Option<&str>) -> bool {
    let known: &[&str] = match (field, section.to_ascii_lowercase().as_str()) {
        (None, _) => &["groups", "hosts", "tagOwners", "acls", "ssh", "autoApprovers", "tests", "sshTests"],
        (Some(_), "acls") => &["action", "proto", "src", "dst"],
        (Some(_), "ssh") => &["action", "src", "dst", "users", "checkPeriod"],
        (Some(_), _) => return true,
    };
    known.iter().any(|name| name.eq_ignore_ascii_case(field.unwrap_or(section)))
}
