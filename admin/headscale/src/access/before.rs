//! The permits that Headscale gave at a destination.

use std::{collections::BTreeMap, rc::Rc};

use policy::{PolicyPorts, Ranges};

use super::{
    NO_RULES,
    permit::{OTHER_LOGIN, OWN_LOGIN, Permit, Service},
    sets::{AddressSets, EMPTY, SetId},
    source::{SourceNode, SourceTailnet},
    source_policy::{SourceSshRule, Traffic},
};
use crate::release::Release;

const SELF: &str = "autogroup:self";

/// The rules, indexed by their destinations.
pub(super) struct Before<'a> {
    source: &'a SourceTailnet,
    /// Each alias that is a destination: its addresses, and what rules allow there.
    targets: Vec<Target>,
    /// Segment → indexes of the targets that contain it.
    targets_at: BTreeMap<usize, Vec<usize>>,
    /// What rules allow from a user's own nodes.
    own: Vec<Permit>,
    /// What holds only at routers with one of the tags, and at which destination.
    via: Vec<(&'a [String], &'a str, Vec<Permit>)>,
    /// What SSH rules with `localpart:` allow at their own sources.
    at_sources: Vec<(SetId, Vec<Permit>)>,
}

struct Target {
    addresses: SetId,
    covers_internet: bool,
    permits: Vec<Permit>,
}

impl<'a> Before<'a> {
    /// `compared` are the sources that matter, `logins` the SSH users.
    pub fn new(source: &'a SourceTailnet, sets: &mut AddressSets, compared: SetId, logins: &[Rc<str>]) -> Before<'a> {
        let mut known: BTreeMap<&str, SetId> = BTreeMap::new();
        let mut sources = |sets: &mut AddressSets, aliases: &'a [String]| {
            let mut of =
                |alias: &'a String| *known.entry(alias).or_insert_with(|| sets.of_ranges(&source.source(alias)));
            let each: Vec<SetId> = aliases.iter().map(&mut of).collect();
            let all = sets.union(each);
            sets.intersection(all, compared)
        };
        let mut by_alias: BTreeMap<&str, Vec<Permit>> = BTreeMap::new();
        let (mut via, mut at_sources) = (Vec::new(), Vec::new());
        if source.allows_all {
            by_alias.insert("*", network_permits(NO_RULES, compared, &[(None, PolicyPorts::ALL)]));
        }
        for rule in &source.policy.rules {
            let sources = sources(sets, &rule.sources);
            for (alias, traffic) in &rule.targets {
                let permits = network_permits(&rule.name, sources, traffic);
                match rule.via.is_empty() {
                    true => by_alias.entry(alias).or_default().extend(permits),
                    false => via.push((rule.via.as_slice(), alias.as_str(), permits)),
                }
            }
        }
        for rule in &source.policy.ssh {
            let sources = sources(sets, &rule.sources);
            let permits = ssh_permits(source, sets, rule, sources, logins);
            rule.targets.iter().for_each(|alias| by_alias.entry(alias).or_default().extend(permits.clone()));
            let has_local_parts = rule.users.iter().any(|user| user.starts_with("localpart:"));
            if has_local_parts && rule.targets.iter().any(|alias| alias != SELF) {
                at_sources.push((sources, permits));
            }
        }
        let own = by_alias.remove(SELF).unwrap_or_default();
        let (mut targets, mut targets_at) = (Vec::new(), BTreeMap::<usize, Vec<usize>>::new());
        for (alias, permits) in by_alias {
            let ranges = source.destination(alias);
            for segment in sets.segments_in(&ranges).into_iter().flatten() {
                targets_at.entry(segment).or_default().push(targets.len());
            }
            let covers = |ipv4: bool| policy::internet().of_families(ipv4, !ipv4).without(&ranges).is_empty();
            let covers_internet = covers(true) || covers(false);
            targets.push(Target { addresses: sets.of_ranges(&ranges), covers_internet, permits });
        }
        Before { source, targets, targets_at, own, via, at_sources }
    }

    /// The targets that contain a segment. Nodes without routes have equal permits if these and their
    /// [`Before::owner`] are equal.
    pub fn targets_at(&self, segment: usize) -> &[usize] {
        self.targets_at.get(&segment).map_or(&[], Vec::as_slice)
    }

    /// The user of a node, where rules distinguish users.
    pub fn owner(&self, node: &SourceNode) -> Option<u64> {
        let is_needed = !self.own.is_empty() || !self.at_sources.is_empty();
        node.user.filter(|_| is_needed && node.assigned_tags.is_empty())
    }

    /// At an address of the node, or in one of its routes.
    pub fn permits(&self, sets: &mut AddressSets, node: &SourceNode, segment: usize) -> Vec<Permit> {
        let targets = self.targets_at(segment).iter();
        let mut permits: Vec<Permit> = targets.flat_map(|target| &self.targets[*target].permits).cloned().collect();
        let via = self.via.iter().filter(|(tags, ..)| tags.iter().any(|tag| node.assigned_tags.contains(tag)));
        for (_, alias, allowed) in via.filter(|_| !node.routes.is_empty()) {
            if self.routed(node, alias).contains(sets.start(segment)) {
                permits.extend(allowed.iter().cloned());
            }
        }
        if !sets.is_node(segment) {
            permits.retain(|permit| !matches!(permit.service, Service::Login { .. }));
        } else if let Some(user) = self.owner(node) {
            let own = sets.of_addresses(self.source.nodes_of_user(user).flat_map(|node| &node.addresses));
            let at_sources = self.at_sources.iter().filter(|(sources, _)| sets.contains(*sources, segment));
            for permit in self.own.iter().chain(at_sources.flat_map(|(_, permits)| permits)).collect::<Vec<_>>() {
                permits.push(Permit { sources: sets.intersection(permit.sources, own), ..permit.clone() });
            }
        }
        permits
    }

    /// The sources that could use the subnets of a router, or the router as an exit node; `None`: all that its filter
    /// lets in. A client can use only routers that it sees, and Headscale did not show all of them.
    pub fn viewers(&self, sets: &mut AddressSets, router: &SourceNode, as_exit: bool) -> Option<SetId> {
        let release = self.source.release;
        if release == Release::V26 || (release > Release::V26 && !as_exit) {
            return None;
        }
        let own: Vec<usize> = router.addresses.iter().map(|address| sets.segment(*address)).collect();
        let routes = match release < Release::V26 {
            true => router.routes.iter().map(|route| sets.segment(route.network())).collect(),
            false => {
                sets.segments_in(&Ranges::of(&router.subnets().collect::<Vec<_>>())).into_iter().flatten().collect()
            }
        };
        let reached = [own.clone(), routes].concat();
        let mut viewers = Vec::new();
        for target in &self.targets {
            let is_reached = (target.covers_internet && router.is_exit())
                || reached.iter().any(|segment| sets.contains(target.addresses, *segment));
            for permit in target.permits.iter().filter(|permit| !matches!(permit.service, Service::Login { .. })) {
                viewers.extend(is_reached.then_some(permit.sources));
                viewers.extend(own.iter().any(|own| sets.contains(permit.sources, *own)).then_some(target.addresses));
            }
        }
        viewers.extend(self.via.iter().flat_map(|(.., permits)| permits).map(|permit| permit.sources));
        viewers.extend(own.iter().flat_map(|own| self.permits(sets, router, *own)).map(|permit| permit.sources));
        viewers.sort_unstable();
        viewers.dedup();
        Some(sets.union(viewers))
    }

    /// The addresses of a rule with `via` that a router lets through.
    fn routed(&self, router: &SourceNode, alias: &str) -> Ranges {
        let named = if alias == "*" { policy::tailnet_addresses() } else { self.source.destination(alias) };
        if alias == "autogroup:internet" {
            return if router.is_exit() { named } else { Ranges::default() };
        }
        let subnets = Ranges::of(&router.subnets().collect::<Vec<_>>());
        if named.both(&subnets).is_empty() { Ranges::default() } else { named }
    }
}

fn network_permits(rule: &str, sources: SetId, traffic: &[Traffic]) -> Vec<Permit> {
    let rule: Rc<str> = rule.into();
    let services = traffic.iter().flat_map(|(protocol, ports)| Service::of_traffic(*protocol, *ports));
    services.filter(|_| sources != EMPTY).map(|service| Permit { sources, service, rule: rule.clone() }).collect()
}

fn ssh_permits(
    source: &SourceTailnet,
    sets: &mut AddressSets,
    rule: &SourceSshRule,
    sources: SetId,
    logins: &[Rc<str>],
) -> Vec<Permit> {
    let names = |name: &str| rule.users.iter().any(|user| user == name);
    // Before 0.29 a check let everybody in at once. Before 0.27 `autogroup:nonroot` was taken for a user's name.
    let check = rule.check && source.release >= Release::V29;
    let non_root = names("autogroup:nonroot") && (source.release >= Release::V27 || source.is_converted);
    let mut permits = Vec::new();
    for login in logins {
        let is_for_all = names(OTHER_LOGIN) || names(login) || (non_root && &**login != "root");
        let sources = if is_for_all {
            sources
        } else {
            let is_login = |local: &str| match &**login {
                OWN_LOGIN => !logins.iter().any(|named| &**named == local),
                login => local == login,
            };
            let domains = rule.users.iter().filter_map(|user| user.strip_prefix("localpart:*@"));
            let mut nodes = Vec::new();
            for domain in domains.filter(|_| source.release >= Release::V29) {
                let is_meant = |mail: &str| {
                    mail.rsplit_once('@')
                        .is_some_and(|(local, rest)| is_login(local) && rest.eq_ignore_ascii_case(domain))
                };
                let users = source.users.iter().filter(|(_, user)| is_meant(&user.email));
                nodes.extend(users.flat_map(|(id, _)| source.nodes_of_user(*id)));
            }
            let own = sets.of_addresses(nodes.iter().flat_map(|node| &node.addresses));
            sets.intersection(sources, own)
        };
        let service = Service::Login { user: login.clone(), check };
        permits.extend((sources != EMPTY).then(|| Permit { sources, service, rule: rule.name.as_str().into() }));
    }
    permits
}
