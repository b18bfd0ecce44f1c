//! All access from one subject to another, by the rule that allows it.

use std::collections::{BTreeMap, BTreeSet};

use api::policy::{Access, Place, PlaceKind};
use policy::{Ranges, RuleId};
use state_machine::State;

use super::{
    difference::Permissions,
    groups::{self, AddressCells, Group, Origin},
    inbound::{FilterReader, Inbound, ssh_login},
    labels::TOO_LARGE,
    link::{Link, Peering},
    network::{Client, Families, Network, union},
    places,
    services::{ServiceReader, ServiceView},
    source_index::SourceIndex,
    subject::Subject,
};

/// Bounds the time to some seconds. A step is about as long as one look at two classes.
const STEPS_MAX: usize = 1_000_000_000;
const RULE_STEPS: usize = 4;
const LINK_STEPS: usize = 30;
const ROUTE_STEPS: usize = 100;
const EVALUATION_STEPS: usize = 1000;
/// Bounds the memory of the answer.
const FLOWS_MAX: usize = 100_000;

/// What a rule allows each source at each receiver other than itself.
pub(super) struct Flow<'a> {
    pub rule: RuleId,
    /// All with the same `to` and `standby`.
    pub access: Vec<Access>,
    pub from: Place,
    /// Indexes of [`Flows::groups`].
    pub senders: Vec<u32>,
    pub receivers: Vec<u32>,
    /// Instead of `receivers`.
    pub services: Vec<&'a str>,
}

pub(super) struct Flows<'a> {
    network: &'a Network,
    /// Each lies wholly inside or outside each subject.
    pub groups: Vec<Group>,
    services: Vec<ServiceView<'a>>,
    cells: AddressCells,
    reader: FilterReader,
}

struct Sender<'a> {
    group: u32,
    client: &'a Client,
    /// Its own addresses come last.
    origins: Vec<Origin>,
}

impl<'a> Flows<'a> {
    /// For questions between these subjects.
    pub fn new(state: &State, network: &'a Network, subjects: [&Subject; 2]) -> Flows<'a> {
        let services = match subjects.iter().all(|it| it.services.is_empty()) {
            true => Vec::new(),
            false => {
                ServiceReader::new(network).views_by_rule(|name| subjects.iter().any(|it| it.services.contains(name)))
            }
        };
        let unequal = Vec::from_iter(services.iter().filter(|service| !service.has_equal_hosts()));
        let hosts = BTreeSet::from_iter(services.iter().flat_map(|it| network.serving_hosts(it.name())).map(|id| id.0));
        let groups = groups::groups_by(state, &[network], |client| {
            let own_hosts = Vec::from_iter(unequal.iter().map(|service| service.host_for(client).map(|host| host.id)));
            (subjects.map(|it| it.nodes.contains(&client.id)), hosts.get(&client.id), own_hosts)
        });
        Flows { network, groups, services, cells: AddressCells::of(&[network]), reader: FilterReader::by_rule() }
    }

    pub fn groups_of(&self, subject: &Subject) -> impl Iterator<Item = u32> {
        (0..).zip(&self.groups).filter(|(_, it)| subject.nodes.contains(&it.nodes[0])).map(|(group, _)| group)
    }

    pub fn between(&mut self, from: &Subject, to: &Subject) -> Result<Vec<Flow<'a>>, String> {
        let (network, senders, mut collector) = (self.network, self.senders(from), Collector::default());
        let mut index = SourceIndex::new(senders.iter().map(|sender| sender.client));
        for (group, Group { nodes, .. }) in (0..).zip(&self.groups) {
            let (receiver, is_whole) = (&network.clients[&nodes[0]], to.nodes.contains(&nodes[0]));
            if !is_whole && (receiver.router.is_none() || to.addresses.is_empty()) {
                continue;
            }
            // A node is also paired with itself, so that "everybody" does not become "all but one" at each.
            let is_peer = |sender: &Sender| network.compiled.class_sees(receiver.class, sender.client.class);
            if !senders.iter().any(is_peer) {
                continue;
            }
            let inbound = &self.reader.inbound(&network.compiled, receiver.id);
            let (signatures, matches) = index.signatures(std::slice::from_ref(inbound));
            let (mut arrivals, mut known) = (Arrivals::default(), BTreeMap::new());
            for (sender, signature) in senders.iter().zip(signatures) {
                if (signature == [0; 2] && sender.client.router.is_none()) || !is_peer(sender) {
                    continue;
                }
                let key = sender.client.traits_towards(receiver).map(|traits| (signature, traits));
                if let Some(allowances) = key.and_then(|key| known.get(&key)) {
                    arrivals.add(Vec::as_slice(allowances), sender.group, &sender.origins[0]);
                    continue;
                }
                let mut peer = network.as_peer(sender.client, receiver, !is_whole || !to.is_without_routes);
                let back = network.as_peer(receiver, sender.client, sender.origins[0].kind != PlaceKind::Node);
                if !is_whole {
                    peer.own = Families::default();
                    peer.routed.now = peer.routed.now.both(&to.addresses);
                    peer.routed.at_most = peer.routed.at_most.both(&to.addresses);
                }
                let peering = Peering { sender: back, receiver: peer };
                for origin in sender.origins.iter().filter(|it| it.kind == PlaceKind::Node || sender.group != group) {
                    let link = peering.link(origin, receiver, inbound);
                    let allowances =
                        collector.follow(&mut arrivals, (sender.group, origin), receiver, (0, inbound), link)?;
                    known.extend(key.map(|key| (key, allowances)));
                }
                let routers = [sender.client, receiver].into_iter().filter_map(|node| node.router.as_ref());
                collector.steps += routers.map(|it| it.routes.len() + it.rivals.len()).sum::<usize>() * ROUTE_STEPS;
            }
            collector.steps += senders.len() + matches * RULE_STEPS;
            for key in arrivals.into_keys() {
                collector.found.entry(key).or_default().0.push(group);
            }
        }
        for service in self.services.iter().filter(|service| to.services.contains(service.name())) {
            let mut arrivals = Arrivals::default();
            for Sender { group, client, origins } in senders.iter().filter(|it| service.is_open_to(it.client)) {
                let host = service.host_for(client).or(service.is_served_by(client).then_some(*client));
                for origin in origins {
                    let way = service.link(client, origin, host);
                    let filter = (way.filter, &service.filters[way.filter]);
                    collector.follow(&mut arrivals, (*group, origin), &service.destination, filter, way.link)?;
                }
            }
            for key in arrivals.into_keys() {
                collector.found.entry(key).or_default().1.push(service.name());
            }
        }
        Ok(collector.into_flows(&self.groups))
    }

    fn senders(&self, subject: &Subject) -> Vec<Sender<'a>> {
        let sender = |(group, Group { nodes, .. }): (u32, &Group)| {
            let client = &self.network.clients[&nodes[0]];
            let is_whole = subject.nodes.contains(&client.id);
            let router = client
                .router
                .as_ref()
                .filter(|_| if is_whole { !subject.is_without_routes } else { !subject.addresses.is_empty() });
            let mut origins = router.map(|router| self.cells.behind(router)).unwrap_or_default();
            if is_whole {
                origins.push(Origin::own(client));
            } else {
                origins.iter_mut().for_each(|origin| origin.addresses = origin.addresses.both(&subject.addresses));
                origins.retain(|origin| !origin.addresses.is_empty());
            }
            (!origins.is_empty()).then_some(Sender { group, client, origins })
        };
        (0..).zip(&self.groups).filter_map(sender).collect()
    }
}

/// An index of [`Collector::allowances`], and its sources.
type FlowKey = (usize, Place, Vec<u32>);

#[derive(Default)]
struct Collector<'a> {
    allowances: Vec<(RuleId, Vec<Access>)>,
    numbers: BTreeMap<(RuleId, Vec<Access>), usize>,
    /// The groups and the services that receive it.
    found: BTreeMap<FlowKey, (Vec<u32>, Vec<&'a str>)>,
    steps: usize,
}

/// What arrives at one receiver, by allowance.
#[derive(Default)]
struct Arrivals {
    /// Filter, the start of a rule's part of it or none for SSH, and link → allowances.
    evaluated: BTreeMap<(usize, Option<usize>, Link, Families), Vec<usize>>,
    own: BTreeMap<usize, Vec<u32>>,
    behind: BTreeMap<(usize, u32, PlaceKind), Vec<Ranges>>,
}

impl Arrivals {
    fn add(&mut self, allowances: &[usize], sender: u32, origin: &Origin) {
        for allowance in allowances {
            match origin.kind {
                PlaceKind::Node => self.own.entry(*allowance).or_default().push(sender),
                kind => self.behind.entry((*allowance, sender, kind)).or_default().push(origin.addresses.clone()),
            }
        }
    }

    fn into_keys(self) -> impl Iterator<Item = FlowKey> {
        let mut behind: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for ((allowance, router, kind), addresses) in self.behind {
            behind.entry((allowance, places::of_sources(kind, &union(addresses)))).or_default().push(router);
        }
        let own = self.own.into_iter().map(|(allowance, senders)| (allowance, Place::default(), senders));
        own.chain(behind.into_iter().map(|((allowance, place), routers)| (allowance, place, routers)))
    }
}

impl<'a> Collector<'a> {
    /// Adds the allowances of one source to `arrivals`, and returns them.
    fn follow(
        &mut self,
        arrivals: &mut Arrivals,
        (sender, origin): (u32, &Origin),
        receiver: &Client,
        (filter, inbound): (usize, &Inbound),
        link: Link,
    ) -> Result<Vec<usize>, String> {
        let mut all = Vec::new();
        self.steps += LINK_STEPS + (inbound.rules.len() + inbound.ssh.len()) * RULE_STEPS;
        let ssh = (!link.ssh_rules(inbound).is_empty()).then(|| (None, link.clone()));
        for (part, link) in link.by_rule(inbound).map(|(part, link)| (Some(part), link)).chain(ssh) {
            self.steps += LINK_STEPS;
            let key = (filter, part.as_ref().map(|part| part.start), link, origin.families());
            let allowances = arrivals.evaluated.entry(key).or_insert_with_key(|(.., link, families)| {
                self.steps += EVALUATION_STEPS;
                self.number(match part {
                    Some(part) => traffic(
                        receiver,
                        &Inbound { rules: inbound.rules[part].to_vec(), ..Inbound::default() },
                        link,
                        *families,
                    ),
                    None => logins(receiver, inbound, link),
                })
            });
            all.extend_from_slice(allowances);
        }
        arrivals.add(&all, sender, origin);
        if self.steps <= STEPS_MAX && self.found.len() <= FLOWS_MAX { Ok(all) } else { Err(TOO_LARGE.into()) }
    }

    fn number(&mut self, all: Vec<(RuleId, Access)>) -> Vec<usize> {
        let mut by_place: BTreeMap<_, Vec<Access>> = BTreeMap::new();
        for (rule, access) in all {
            by_place.entry((rule, access.to.clone(), access.standby)).or_default().push(access);
        }
        let number = |((rule, _, _), access)| {
            *self.numbers.entry((rule, access)).or_insert_with_key(|allowance| {
                self.allowances.push(allowance.clone());
                self.allowances.len() - 1
            })
        };
        by_place.into_iter().map(number).collect()
    }

    fn into_flows(self, groups: &[Group]) -> Vec<Flow<'a>> {
        let mut flows = Vec::new();
        for ((allowance, from, senders), (mut receivers, services)) in self.found {
            if let [only] = senders[..]
                && groups[only as usize].nodes.len() == 1
                && receivers == [only]
            {
                receivers.clear();
            }
            for (receivers, services) in [(receivers, Vec::new()), (Vec::new(), services)] {
                if receivers.len() + services.len() > 0 {
                    let (rule, access) = self.allowances[allowance].clone();
                    flows.push(Flow {
                        rule,
                        access,
                        from: from.clone(),
                        senders: senders.clone(),
                        receivers,
                        services,
                    });
                }
            }
        }
        flows
    }
}

/// `part` is what one rule of the policy puts into the filter.
fn traffic(receiver: &Client, part: &Inbound, link: &Link, families: Families) -> Vec<(RuleId, Access)> {
    let [all, nothing] = [link, &Link::default()].map(|link| Permissions::of(receiver, part, link));
    all.beyond(&nothing, families).into_iter().filter_map(|access| Some((part.rules[0].origin?, access))).collect()
}

/// The first SSH rule that matches decides, and any other rule may open the port.
fn logins(receiver: &Client, inbound: &Inbound, link: &Link) -> Vec<(RuleId, Access)> {
    let [all, nothing] = [link, &Link::default()].map(|link| Permissions::of(receiver, inbound, link));
    let with_rule = |login: Access| {
        let rule = ssh_login(link.ssh_rules(inbound).into_iter(), &login.name)?;
        Some((inbound.ssh_origins[inbound.ssh.iter().position(|it| std::ptr::eq(it, rule))?], login))
    };
    all.logins_beyond(&nothing).into_iter().filter_map(with_rule).collect()
}
