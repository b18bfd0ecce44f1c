//! Compares the access under two policies, for each pair of groups of nodes.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::{Access, AccessChange, AccessKind, Place, PlaceKind, PolicyImpact};
use ipnet::IpNet;
use policy::Ranges;
use state_machine::{Command, NodeId, State};

use super::{
    difference::Permissions,
    groups::{self, AddressCells, Group, Origin},
    inbound::{FilterReader, named_values},
    labels::{Labels, group_members},
    link::{Link, Peering},
    network::{Client, Network, union},
    places,
    services::{ServiceLink, ServiceReader, ServiceView},
    source_index::SourceIndex,
};

/// Bounds the time of a comparison to some seconds. A step is about as long as one look at two classes.
const STEPS_MAX: usize = 1_000_000_000;
/// The steps for one source at one node, for each rule there, for each route of the two, and for one difference.
const LINK_STEPS: usize = 30;
const RULE_STEPS: usize = 4;
const ROUTE_STEPS: usize = 100;
const DIFFERENCE_STEPS: usize = 200;
/// Bounds the memory of the answer.
const CHANGES_MAX: usize = 100_000;

/// Compares a policy with the one in force. `Err`: it is refused, or there is too much to compare.
pub fn of(state: &State, text: &str) -> Result<PolicyImpact, String> {
    within(state, text, STEPS_MAX)
}

/// [`of`] with another limit.
pub(super) fn within(state: &State, text: &str, steps: usize) -> Result<PolicyImpact, String> {
    // Setting a policy also approves routes and chooses their primaries.
    let command = Command::SetPolicy { text: text.into(), author: "impact".to_owned() };
    let after = state.preview(command).map_err(|refusal| refusal.to_string())?;

    let (old, new) = (Network::of(state), Network::of(&after));
    let groups = groups::groups(state, &[&old, &new]);
    let mut comparison = Comparison::new([&old, &new], &groups, steps)?;
    for receiver in 0..groups.len() {
        comparison.compare_access_to(receiver)?;
    }
    for (old, new) in ServiceReader::new(&old).views().zip(ServiceReader::new(&new).views()) {
        comparison.compare_access_to_service([&old, &new])?;
    }
    for group in 0..groups.len() {
        comparison.compare_maps_with(group)?;
        comparison.compare_own_map(group);
    }
    let omitted = state.nodes().keys().map(|id| id.0).filter(|id| !old.clients.contains_key(id));
    let omitted = groups::named_nodes(state, omitted);
    let nodes_losing_access = comparison.nodes_losing_access();
    // The name of a group whose members change would be ambiguous.
    let (before, mut members) = (group_members(state, &old), group_members(&after, &new));
    members.retain(|name, users| before.get(name).is_none_or(|old| old == users));
    let mut labels = Labels::new(state, &old, members).with_exceptions();
    let changes = comparison.into_changes(&mut labels)?;
    Ok(PolicyImpact { nodes_losing_access, changes, kinds: groups.len(), omitted, sets: labels.sets })
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Difference {
    gained: Vec<Access>,
    lost: Vec<Access>,
}

impl Difference {
    /// `beyond(a, b)` is what there is under policy `a` and not under policy `b`.
    fn of<T>([old, new]: &[T; 2], beyond: impl Fn(&T, &T) -> Vec<Access>) -> Difference {
        Difference { gained: beyond(new, old), lost: beyond(old, new) }
    }

    fn is_empty(&self) -> bool {
        self.gained.is_empty() && self.lost.is_empty()
    }
}

type Change = (Vec<u32>, Place, Difference);

/// The sources that have one difference at one node.
#[derive(Default)]
struct Sources {
    /// Groups, with their own addresses.
    own: Vec<usize>,
    /// Routers, with addresses behind them.
    behind: BTreeMap<(usize, PlaceKind), Vec<Ranges>>,
}

/// Groups are named by their index. Arrays of two hold what belongs to the old and to the new policy.
struct Comparison<'a> {
    networks: [&'a Network; 2],
    groups: &'a [Group],
    /// The first node of each group.
    firsts: Vec<[&'a Client; 2]>,
    /// For each group, the sources behind it.
    behind: Vec<Vec<Origin>>,
    reader: FilterReader,
    /// Of `firsts`.
    index: SourceIndex,
    /// A bit for each pair of groups between which access changes, in either direction.
    changed_pairs: Vec<u64>,
    /// Groups with the services at which their access changes.
    explained: BTreeSet<(usize, &'a str)>,
    /// Sources and their difference → destinations.
    changes: BTreeMap<Change, Vec<u32>>,
    /// The same for services. Nodes of one group may have different hosts, so the sources are nodes.
    service_changes: BTreeMap<(Vec<u64>, Place, Difference), Vec<&'a str>>,
    /// A difference without destinations → the groups that have it.
    own_changes: BTreeMap<Difference, Vec<u32>>,
    steps_left: usize,
}

impl<'a> Comparison<'a> {
    fn new(networks: [&'a Network; 2], groups: &'a [Group], steps_left: usize) -> Result<Comparison<'a>, String> {
        let firsts: Vec<_> = groups.iter().map(|group| networks.map(|it| &it.clients[&group.nodes[0]])).collect();
        let mut comparison = Comparison {
            networks,
            groups,
            index: SourceIndex::new(firsts.iter().map(|[old, _]| *old)),
            firsts,
            behind: Vec::new(),
            reader: FilterReader::default(),
            changed_pairs: Vec::new(),
            explained: BTreeSet::new(),
            changes: BTreeMap::new(),
            service_changes: BTreeMap::new(),
            own_changes: BTreeMap::new(),
            steps_left,
        };
        let pairs = groups.len() * groups.len();
        comparison.spend(pairs * 4)?;
        comparison.changed_pairs = vec![0; pairs.div_ceil(64)];
        // Setting a policy withdraws no approval, so the new routes include the old ones.
        let cells = AddressCells::of(&networks);
        let routers = comparison.firsts.iter().map(|[_, new]| new.router.as_ref());
        comparison.behind = routers.map(|router| router.map(|it| cells.behind(it)).unwrap_or_default()).collect();
        Ok(comparison)
    }

    fn nodes_losing_access(&self) -> usize {
        let mut loses = vec![false; self.groups.len()];
        let groups = self.changes.keys().filter(|(.., it)| !it.lost.is_empty()).flat_map(|(groups, ..)| groups);
        groups.for_each(|group| loses[*group as usize] = true);
        let nodes = self.groups.iter().zip(loses).filter(|(_, loses)| *loses).flat_map(|(group, _)| &group.nodes);
        let of_services =
            self.service_changes.keys().filter(|(.., it)| !it.lost.is_empty()).flat_map(|(nodes, ..)| nodes);
        BTreeSet::from_iter(nodes.chain(of_services)).len()
    }

    fn spend(&mut self, steps: usize) -> Result<(), String> {
        self.steps_left = self.steps_left.saturating_sub(steps);
        match self.steps_left > 0 && self.changes.len() + self.service_changes.len() <= CHANGES_MAX {
            true => Ok(()),
            false => Err(format!(
                "the policies distinguish {} groups of nodes, with too many connections between them to compare; check \
                 individual connections with: hsraft policy why",
                self.groups.len()
            )),
        }
    }

    /// The node that stands for `group` towards the first node of `towards`, unless they are peers under neither policy.
    fn peer_of(&self, group: usize, towards: usize) -> Option<[&'a Client; 2]> {
        let others = self.firsts[towards];
        let nodes = match group == towards {
            true => self.groups[group].other_than(others[0].id).map(|id| self.networks.map(|it| &it.clients[&id]))?,
            false => self.firsts[group],
        };
        (0..2).any(|side| self.networks[side].are_peers(others[side], nodes[side])).then_some(nodes)
    }

    /// The word and the bit in `changed_pairs`.
    fn pair_bit(&self, one: usize, other: usize) -> (usize, u64) {
        let pair = one.min(other) * self.groups.len() + one.max(other);
        (pair / 64, 1 << (pair % 64))
    }

    /// Traffic, logins and capabilities from all groups to one.
    fn compare_access_to(&mut self, receiver: usize) -> Result<(), String> {
        let (networks, to) = (self.networks, self.firsts[receiver]);
        let inbound = networks.map(|network| self.reader.inbound(&network.compiled, to[0].id));
        let rules: usize = inbound.iter().map(|inbound| inbound.rules.len() + inbound.ssh.len()).sum();
        let has_same_rules = inbound[0] == inbound[1];
        // Most sources share their links with others, so each pair of links is compared once.
        let mut compared: BTreeMap<_, Option<usize>> = BTreeMap::new();
        let mut found: Vec<(Difference, Sources)> = Vec::new();
        let mut numbers: BTreeMap<Difference, usize> = BTreeMap::new();
        let (signatures, matches) = self.index.signatures(&inbound);
        self.spend(matches * RULE_STEPS)?;
        let mut known: BTreeMap<_, Option<usize>> = BTreeMap::new();
        for (sender, signature) in signatures.into_iter().enumerate() {
            if signature == [0; 2] && self.behind[sender].is_empty() {
                continue;
            }
            let Some(from) = self.peer_of(sender, receiver) else { continue };
            let (word, bit) = self.pair_bit(sender, receiver);
            let traits = |side: usize| {
                Some((from[side].traits_towards(to[side])?, networks[side].are_peers(to[side], from[side])))
            };
            let key = traits(0).zip(traits(1)).map(|traits| (signature, traits));
            if let Some(number) = key.and_then(|key| known.get(&key)) {
                if let Some(number) = number {
                    found[*number].1.own.push(sender);
                    self.changed_pairs[word] |= bit;
                }
                continue;
            }
            let peerings = [0, 1].map(|side| Peering::of(networks[side], from[side], to[side]));
            let routers = [from[1], to[1]].into_iter().filter_map(|node| node.router.as_ref());
            let mut steps =
                routers.map(|router| router.routes.len() + router.rivals.len()).sum::<usize>() * ROUTE_STEPS;
            if has_same_rules && peerings[0] == peerings[1] {
                known.extend(key.map(|key| (key, None)));
                self.spend(steps + RULE_STEPS)?;
                continue;
            }
            for origin in [&Origin::own(from[1])].into_iter().chain(&self.behind[sender]) {
                steps += LINK_STEPS + rules * RULE_STEPS;
                let links: [Link; 2] = [0, 1].map(|side| {
                    peerings[side].as_ref().map(|it| it.link(origin, to[side], &inbound[side])).unwrap_or_default()
                });
                let number = *compared.entry((links, origin.families())).or_insert_with_key(|(links, families)| {
                    let sides = [0, 1].map(|side| Permissions::of(to[side], &inbound[side], &links[side]));
                    let services = sides[0].services() + sides[1].services();
                    steps += DIFFERENCE_STEPS + services * LINK_STEPS;
                    if sides[0].is_identical(&sides[1]) {
                        return None;
                    }
                    steps += services * (DIFFERENCE_STEPS + services * RULE_STEPS);
                    let difference = Difference::of(&sides, |here, there| here.beyond(there, *families));
                    (!difference.is_empty()).then(|| {
                        *numbers.entry(difference).or_insert_with_key(|difference| {
                            found.push((difference.clone(), Sources::default()));
                            found.len() - 1
                        })
                    })
                });
                known.extend(key.map(|key| (key, number)));
                let Some((_, sources)) = number.map(|number| &mut found[number]) else { continue };
                match origin.kind {
                    PlaceKind::Node => sources.own.push(sender),
                    kind => sources.behind.entry((sender, kind)).or_default().push(origin.addresses.clone()),
                }
                self.changed_pairs[word] |= bit;
            }
            self.spend(steps)?;
        }
        for (difference, sources) in found {
            let mut by_place = BTreeMap::from([(Place::default(), sources.own)]);
            for ((router, kind), addresses) in sources.behind {
                by_place.entry(places::of_sources(kind, &union(addresses))).or_default().push(router);
            }
            for (place, senders) in by_place.into_iter().filter(|(_, senders)| !senders.is_empty()) {
                self.add(&senders, place, difference.clone(), receiver);
            }
        }
        Ok(())
    }

    fn compare_access_to_service(&mut self, service: [&ServiceView<'a>; 2]) -> Result<(), String> {
        let mut compared: BTreeMap<_, Difference> = BTreeMap::new();
        let mut found: BTreeMap<(Place, Difference), Vec<u64>> = BTreeMap::new();
        let rules: usize = service.iter().map(|it| it.filters[0].rules.len()).sum();
        let has_equal_hosts = service.iter().all(|it| it.has_equal_hosts());
        let serving = BTreeSet::from_iter(self.networks.iter().flat_map(|it| it.serving_hosts(service[0].name())));
        for sender in 0..self.groups.len() {
            let from = self.firsts[sender];
            if ![0, 1].into_iter().any(|side| service[side].is_open_to(from[side])) {
                continue;
            }
            let mut by_hosts: BTreeMap<[Option<u64>; 2], Vec<u64>> = BTreeMap::new();
            let nodes = &self.groups[sender].nodes;
            let are_alike = has_equal_hosts && !nodes.iter().any(|id| serving.contains(&NodeId(*id)));
            for alike in nodes.chunks(if are_alike { nodes.len() } else { 1 }) {
                let host =
                    |side: usize| service[side].host_for(&self.networks[side].clients[&alike[0]]).map(|it| it.id);
                by_hosts.entry([0, 1].map(host)).or_default().extend(alike);
            }
            let links = by_hosts.len() * (1 + self.behind[sender].len());
            self.spend(self.groups[sender].nodes.len() * LINK_STEPS + links * (LINK_STEPS + rules * RULE_STEPS))?;
            for (hosts, nodes) in by_hosts {
                let mut behind: BTreeMap<(PlaceKind, Difference), Vec<Ranges>> = BTreeMap::new();
                for origin in [&Origin::own(from[1])].into_iter().chain(&self.behind[sender]) {
                    let links: [ServiceLink; 2] = [0, 1].map(|side| {
                        let host = hosts[side].map(|host| &self.networks[side].clients[&host]);
                        service[side].link(from[side], origin, host)
                    });
                    let difference =
                        compared.entry((links, origin.families())).or_insert_with_key(|(links, families)| {
                            let sides = [0, 1].map(|side| {
                                let (service, ServiceLink { filter, link }) = (service[side], &links[side]);
                                Permissions::of(&service.destination, &service.filters[*filter], link)
                            });
                            Difference::of(&sides, |here, there| here.beyond(there, *families))
                        });
                    if !difference.is_empty() {
                        behind.entry((origin.kind, difference.clone())).or_default().push(origin.addresses.clone());
                    }
                }
                for ((kind, difference), addresses) in behind {
                    found.entry((places::of_sources(kind, &union(addresses)), difference)).or_default().extend(&nodes);
                    self.explained.insert((sender, service[0].name()));
                }
            }
        }
        for ((place, difference), mut nodes) in found {
            nodes.sort_unstable();
            self.service_changes.entry((nodes, place, difference)).or_default().push(service[0].name());
        }
        Ok(())
    }

    /// Whether access from one group changes to a service that the other hosts.
    fn is_explained_by_service(&self, viewer: usize, host: usize) -> bool {
        let mut hosted =
            self.networks.iter().flat_map(|it| &it.compiled.tailnet().nodes[&self.groups[host].nodes[0]].hosts);
        hosted.any(|name| self.explained.contains(&(viewer, name.as_str())))
    }

    /// Whether other groups see one, and their routes to it, where no change of access says so already.
    fn compare_maps_with(&mut self, peer: usize) -> Result<(), String> {
        let (networks, to) = (self.networks, self.firsts[peer]);
        let mut found: BTreeMap<Difference, Vec<usize>> = BTreeMap::new();
        for viewer in 0..self.groups.len() {
            let sees =
                |side: usize| networks[side].compiled.class_sees(to[side].class, self.firsts[viewer][side].class);
            if to.iter().all(|it| it.router.is_none()) && sees(0) == sees(1) {
                continue;
            }
            let (word, bit) = self.pair_bit(viewer, peer);
            let Some(from) = self.peer_of(viewer, peer).filter(|_| self.changed_pairs[word] & bit == 0) else {
                continue;
            };
            let sides = [0, 1].map(|side| {
                (networks[side].are_peers(from[side], to[side]), networks[side].routes(from[side], to[side]))
            });
            let is_explained = || {
                sides[0].1 == sides[1].1
                    && (self.is_explained_by_service(viewer, peer) || self.is_explained_by_service(peer, viewer))
            };
            if sides[0] != sides[1] && !is_explained() {
                let difference = Difference::of(&sides, |(sees, routes), (saw, other_routes)| {
                    let mut beyond = routes_beyond(AccessKind::Route, routes, other_routes);
                    beyond.extend((*sees && !*saw).then(|| Access { kind: AccessKind::Peer, ..Access::default() }));
                    beyond
                });
                found.entry(difference).or_default().push(viewer);
                self.spend(LINK_STEPS)?;
            }
        }
        for (difference, viewers) in found {
            self.add(&viewers, Place::default(), difference, peer);
        }
        Ok(())
    }

    /// The attributes, approvals and apps of a group.
    fn compare_own_map(&mut self, group: usize) {
        let sides = [0, 1].map(|side| {
            let (node, compiled) = (self.firsts[group][side], &self.networks[side].compiled);
            let named = |kind, (name, value)| Access { kind, name, value, ..Access::default() };
            let attributes = compiled.attributes_of_class(node.class);
            let mut all: BTreeSet<Access> =
                named_values(&attributes).map(|it| named(AccessKind::Attribute, it)).collect();
            let hosted = compiled.tailnet().nodes[&node.id].hosts.iter();
            all.extend(hosted.map(|name| named(AccessKind::Hosting, (name.clone(), String::new()))));
            // Also with expired connectors only: the client's DNS queries for the domains still go to them.
            for (app, _) in compiled.apps_of_class(node.class).iter() {
                all.insert(named(AccessKind::Connector, (app.name.clone(), app.domains.join(" "))));
            }
            (all, node.router.as_ref().map(|router| router.routes.as_slice()).unwrap_or_default())
        });
        let difference = Difference::of(&sides, |(all, routes), (others, other_routes)| {
            all.difference(others).cloned().chain(routes_beyond(AccessKind::Approval, routes, other_routes)).collect()
        });
        if !difference.is_empty() {
            self.own_changes.entry(difference).or_default().push(group as u32);
        }
    }

    fn add(&mut self, senders: &[usize], from: Place, difference: Difference, receiver: usize) {
        let senders = senders.iter().map(|group| *group as u32).collect();
        self.changes.entry((senders, from, difference)).or_default().push(receiver as u32);
    }

    fn into_changes(self, labels: &mut Labels) -> Result<Vec<AccessChange>, String> {
        let texts = |all: &[Access]| all.iter().map(ToString::to_string).collect();
        let own = self.own_changes.into_iter().map(|(it, groups)| ((groups, Place::default(), it), Vec::new()));
        let change = |sources, from, destinations, Difference { gained, lost }| AccessChange {
            sources,
            from,
            destinations,
            gains: texts(&gained),
            loses: texts(&lost),
            gained,
            lost,
        };
        let mut changes = Vec::new();
        for ((senders, from, difference), receivers) in join_single_nodes(self.groups, self.changes).chain(own) {
            let sources = labels.of_groups(self.groups, &senders)?;
            changes.push(change(sources, from, labels.of_groups(self.groups, &receivers)?, difference));
        }
        for ((senders, from, difference), services) in self.service_changes {
            changes.push(change(labels.of_nodes(&senders)?, from, labels.of_services(services), difference));
        }
        changes.sort_by(|a, b| {
            (a.from.kind, &a.destinations, &a.sources).cmp(&(b.from.kind, &b.destinations, &b.sources))
        });
        Ok(changes)
    }
}

/// A node does not connect to itself, so "from all others" is the same change at each group of one node.
fn join_single_nodes(all: &[Group], changes: BTreeMap<Change, Vec<u32>>) -> impl Iterator<Item = (Change, Vec<u32>)> {
    let mut joined: BTreeMap<Change, (Vec<u32>, Vec<u32>)> = BTreeMap::new();
    for ((senders, from, difference), receivers) in changes {
        let is_single = matches!(receivers[..], [only] if all[only as usize].nodes.len() == 1);
        let with_itself = groups::merged(&senders, if is_single { &receivers } else { &[] });
        let ends = joined.entry((with_itself, from, difference)).or_default();
        *ends = (groups::merged(&ends.0, &senders), groups::merged(&ends.1, &receivers));
    }
    joined.into_iter().map(|((_, from, difference), (senders, receivers))| ((senders, from, difference), receivers))
}

fn routes_beyond(kind: AccessKind, routes: &[IpNet], others: &[IpNet]) -> Vec<Access> {
    let places = places::of_routes(routes.iter().copied().filter(|route| !others.contains(route)));
    places.into_iter().map(|to| Access { kind, to, ..Access::default() }).collect()
}
