//! The permits that the cluster will give at a destination, read from the packet filters and SSH rules that the node
//! will get.

use std::{collections::BTreeMap, net::IpAddr, rc::Rc, sync::Arc};

use policy::{CompiledPolicy, FilterRule, Policy, Ranges, SourceList, Tailnet};

use super::{
    NO_RULES,
    permit::{OWN_LOGIN, Permit, Service},
    sets::{AddressSets, SetId},
    source_policy::SourcePolicy,
};
use crate::release::Release;

pub(super) struct After {
    pub compiled: CompiledPolicy,
    /// The policy once for each SSH rule, without the others: compiled rules do not say where they come from.
    ssh: Vec<(Rc<str>, CompiledPolicy)>,
    /// The `users` of all SSH rules, as written.
    pub ssh_users: Vec<String>,
    /// By the address of the list, which `compiled` keeps.
    sources: BTreeMap<*const SourceList, SetId>,
    destinations: BTreeMap<String, Ranges>,
}

/// The filter of a node: destinations, and what is allowed there.
pub(super) type Filter = Vec<(Ranges, Permit)>;

impl After {
    pub fn new(policy: Option<&Policy>, tailnet: Tailnet) -> After {
        let ssh = policy.map(|policy| single_ssh_rules(policy, &tailnet)).unwrap_or_default();
        let compiled = match policy {
            Some(policy) => CompiledPolicy::compile(policy, tailnet),
            None => CompiledPolicy::unset(tailnet),
        };
        let document = policy.and_then(|policy| policy::hujson::parse(policy.text()).ok()).unwrap_or_default();
        let ssh_users =
            SourcePolicy::read(&document, Release::V29).ssh.into_iter().flat_map(|rule| rule.users).collect();
        After { compiled, ssh, ssh_users, sources: BTreeMap::new(), destinations: BTreeMap::new() }
    }

    /// `compared` are the sources that matter, `logins` the SSH users.
    pub fn filter(&mut self, sets: &mut AddressSets, node: u64, compared: SetId, logins: &[Rc<str>]) -> Filter {
        let mut filter = Filter::new();
        for (rule, parts) in self.compiled.filter_by_rule(node) {
            let (rule, _) = self.compiled.describe(rule);
            let rule: Rc<str> = if rule.at == 0 { NO_RULES.into() } else { rule.rule.into() };
            for part in parts {
                let FilterRule::Network { sources, destinations, protocol } = part else { continue };
                let sources = *self.sources.entry(Arc::as_ptr(&sources)).or_insert_with(|| {
                    let all = sets.of_ranges(&Ranges::of_words(sources.words()));
                    sets.intersection(all, compared)
                });
                for (word, ports) in destinations {
                    let ranges = self.destinations.entry(word);
                    let ranges = ranges.or_insert_with_key(|word| Ranges::of_words(std::slice::from_ref(word)));
                    for service in Service::of_traffic(protocol, ports) {
                        filter.push((ranges.clone(), Permit { sources, service, rule: rule.clone() }));
                    }
                }
            }
        }
        let own = self.compiled.tailnet().nodes.get(&node).into_iter().flat_map(|node| node.addresses());
        let own = Ranges::of(&own.map(Into::into).collect::<Vec<_>>());
        for (name, compiled) in &self.ssh {
            // With `localpart:` there is a rule for each user; they are joined.
            let mut principals: BTreeMap<Service, Vec<SetId>> = BTreeMap::new();
            for rule in compiled.ssh(node).iter() {
                let all = sets.of_addresses(&rule.principals);
                let has_local_part = rule.users.keys().any(|user| !logins.iter().any(|login| **login == **user));
                let allows =
                    |login: &&Rc<str>| rule.allows_login_as(login) || (&***login == OWN_LOGIN && has_local_part);
                for login in logins.iter().filter(allows) {
                    principals.entry(Service::Login { user: login.clone(), check: rule.check }).or_default().push(all);
                }
            }
            for (service, each) in principals {
                let all = sets.union(each);
                let sources = sets.intersection(all, compared);
                filter.push((own.clone(), Permit { sources, service, rule: name.clone() }));
            }
        }
        filter
    }

    /// The nodes to which a router is offered as an exit node.
    pub fn exit_users(&self, sets: &mut AddressSets, router: u64) -> SetId {
        let is_offered = |class| self.compiled.permitted_routes(class, router).iter().any(policy::is_exit_route);
        let offered: Vec<bool> = (0..).take(self.compiled.classes()).map(is_offered).collect();
        let nodes = self.compiled.tailnet().nodes.values();
        let users = nodes.filter(|node| self.compiled.class_of(node.id).is_some_and(|class| offered[class as usize]));
        sets.of_addresses(&users.flat_map(|node| node.addresses()).collect::<Vec<IpAddr>>())
    }
}

fn single_ssh_rules(policy: &Policy, tailnet: &Tailnet) -> Vec<(Rc<str>, CompiledPolicy)> {
    let document = policy::hujson::parse(policy.text()).unwrap_or_default();
    let section = |name: &str| api::policy::convert::field(&document, name);
    let rules = section("ssh").as_array().into_iter().flatten().enumerate();
    let alone = |(index, rule)| {
        let text = serde_json::json!({"groups": section("groups"), "tagOwners": section("tagOwners"), "acls": [], "ssh": [rule]});
        let parsed = Policy::parse_stored(&text.to_string()).ok()?;
        Some((format!("ssh[{index}]").into(), CompiledPolicy::compile(&parsed, tailnet.clone())))
    };
    rules.filter_map(alone).collect()
}
