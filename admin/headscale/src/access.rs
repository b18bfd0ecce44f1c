//! Compares who reaches whom in Headscale and after the import.
//!
//! Nodes that all rules treat alike are evaluated once, and sources are sets, so no step visits pairs of nodes.
//!
//! | module | content |
//! |---|---|
//! | [`source_policy`] [`source`] [`before`] | what Headscale allowed, by its own rules |
//! | [`after`] | what the cluster will allow, by the compiler that members use |
//! | [`sets`] [`permit`] | sets of addresses and ports, and their differences |
//! | [`names`] | names that give users new rights other than ports and logins |
//! | [`report`] | the differences with names |

mod after;
mod before;
pub(crate) mod names;
mod permit;
mod report;
mod sets;
pub(crate) mod source;
pub(crate) mod source_policy;

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use ipnet::IpNet;
use policy::{Policy, Ranges, Tailnet};
use state_machine::{Node, Timestamp};

pub use self::report::{AccessChange, Direction, some_of};
use self::{
    after::After,
    before::Before,
    permit::{OTHER_LOGIN, OWN_LOGIN, Permit},
    report::Differences,
    sets::{AddressSets, SetId},
    source::{SourceNode, SourceTailnet},
};

/// The name of the rule that allows everything where there are no rules.
const NO_RULES: &str = "no rules";

/// Every difference between the access in `source` and that of `nodes` under `policy`.
pub(crate) fn compare(
    source: &SourceTailnet,
    nodes: &[Node],
    tailnet: Tailnet,
    policy: Option<&Policy>,
    now: Timestamp,
) -> Vec<AccessChange> {
    let imported: BTreeMap<u64, &Node> = nodes.iter().map(|node| (node.id.0, node)).collect();
    let (mut present, mut lost, mut revived) = (Vec::new(), Vec::new(), Vec::new());
    for node in &source.nodes {
        match (node.is_expired, imported.get(&node.id).filter(|row| !row.is_expired(now))) {
            (false, Some(row)) => present.push(ComparedNode::new(node, row)),
            (false, None) => lost.push(node.name.clone()),
            (true, Some(_)) => revived.push(node.name.clone()),
            (true, None) => {}
        }
    }
    let mut comparison = Comparison::new(source, &present, After::new(policy, tailnet));
    let mut differences = Differences::default();
    for class in comparison.classes(&present) {
        comparison.compare_class(&present, &class, &mut differences);
    }
    let mut changes = differences.named(&comparison.sets, &present);
    changes.extend(AccessChange::of_whole_nodes(Direction::Wider, revived));
    changes.extend(AccessChange::of_whole_nodes(Direction::Narrower, lost));
    changes.sort_by_key(|change| (change.direction, change.rule.is_some()));
    changes
}

/// A node that can connect on both sides.
struct ComparedNode<'a> {
    old: &'a SourceNode,
    new: &'a Node,
    new_routes: Vec<IpNet>,
    /// Without an address that the node loses to another one.
    addresses: Vec<std::net::IpAddr>,
}

impl<'a> ComparedNode<'a> {
    fn new(old: &'a SourceNode, new: &'a Node) -> ComparedNode<'a> {
        let addresses = new.ipv4.map(Into::into).into_iter().chain(new.ipv6.map(Into::into)).collect();
        ComparedNode { old, new, new_routes: new.enabled_routes().collect(), addresses }
    }

    fn routes(&self) -> impl Iterator<Item = IpNet> {
        self.old.routes.iter().chain(&self.new_routes).copied()
    }
}

struct Comparison<'a> {
    sets: AddressSets,
    before: Before<'a>,
    after: After,
    /// The sources that are compared: nodes, and subnets behind routers.
    compared: SetId,
    subnets: SetId,
    /// For IPv4 and IPv6: the nodes, and the subnets.
    kinds: [[SetId; 2]; 2],
    logins: Vec<Rc<str>>,
}

impl<'a> Comparison<'a> {
    fn new(source: &'a SourceTailnet, nodes: &[ComparedNode], after: After) -> Comparison<'a> {
        let routes: BTreeSet<IpNet> = nodes.iter().flat_map(ComparedNode::routes).collect();
        let named = source.policy.aliases().filter_map(|alias| source.policy.net(alias));
        let named: BTreeSet<IpNet> = named.chain(after.compiled.named_prefixes()).chain(routes.clone()).collect();
        // Inside the range of the tailnet only nodes and routes can be reached.
        let tailnet = policy::tailnet_addresses();
        let named =
            named.iter().filter(|net| !tailnet.contains(net.addr()) || routes.iter().any(|r| is_inside(net, r)));
        let named = named.map(|net| Ranges::of(&[*net])).chain([policy::internet(), tailnet.clone()]);
        let mut sets = AddressSets::new(source.nodes.iter().flat_map(|node| node.addresses.iter().copied()), named);

        let addresses = sets.of_addresses(nodes.iter().flat_map(|node| &node.addresses));
        let subnets = sets.of_segments(routed_segments(&sets, &subnet_ranges(routes.into_iter())));
        let compared = sets.union([addresses, subnets]);
        let kinds = [true, false].map(|ipv4| {
            let family = sets.of_ranges(&Ranges::of_words(&["*".to_owned()]).of_families(ipv4, !ipv4));
            [addresses, subnets].map(|kind| sets.intersection(kind, family))
        });
        let logins = source.policy.ssh.iter().flat_map(|rule| &rule.users).chain(&after.ssh_users);
        let logins = logins.filter(|user| !user.starts_with("autogroup:"));
        let logins = logins.map(|user| if user.starts_with(OWN_LOGIN) { OWN_LOGIN } else { user.as_str() });
        let logins: BTreeSet<&str> = logins.chain(["root", OTHER_LOGIN]).collect();
        let logins: Vec<Rc<str>> = logins.into_iter().map(Rc::from).collect();
        let before = Before::new(source, &mut sets, compared, &logins);
        Comparison { sets, before, after, compared, subnets, kinds, logins }
    }

    /// Groups the nodes that have the same permits on both sides. A router is alone in its class.
    fn classes(&self, nodes: &[ComparedNode]) -> Vec<Vec<usize>> {
        let mut classes: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for (index, node) in nodes.iter().enumerate() {
            let targets =
                node.addresses.iter().map(|at| (at.is_ipv4(), self.before.targets_at(self.sets.segment(*at))));
            let router = node.routes().next().map(|_| index);
            let class = self.after.compiled.class_of(node.old.id);
            classes
                .entry((class, self.before.owner(node.old), router, Vec::from_iter(targets)))
                .or_default()
                .push(index);
        }
        classes.into_values().collect()
    }

    fn compare_class(&mut self, nodes: &[ComparedNode], class: &[usize], differences: &mut Differences) {
        let node = &nodes[class[0]];
        let filter = self.after.filter(&mut self.sets, node.old.id, self.compared, &self.logins);
        let new_permits = |sets: &AddressSets, segment: usize| -> Vec<Permit> {
            let there = filter.iter().filter(|(ranges, _)| ranges.contains(sets.start(segment)));
            there.map(|(_, permit)| permit.clone()).collect()
        };
        for address in &node.addresses {
            let segment = self.sets.segment(*address);
            let old = self.before.permits(&mut self.sets, node.old, segment);
            let new = new_permits(&self.sets, segment);
            differences.add(self.differences(segment, &old, &new), class, None);
        }
        if node.routes().next().is_none() {
            return;
        }
        let subnets = subnet_ranges(node.routes());
        let is_exit = node.routes().any(|route| policy::is_exit_route(&route));
        let internet = if is_exit { policy::internet().without(&subnets) } else { Ranges::default() };
        for (ranges, as_exit) in [(subnets, false), (internet, true)].into_iter().filter(|(at, _)| !at.is_empty()) {
            // Machines in subnets have no client, and so no list of peers and no exit node.
            let old_users = self.before.viewers(&mut self.sets, node.old, as_exit).unwrap_or(self.compared);
            let (old_users, new_users) = match as_exit {
                true => (
                    self.sets.difference(old_users, [self.subnets]),
                    self.after.exit_users(&mut self.sets, node.old.id),
                ),
                false => (self.sets.union([old_users, self.subnets]), self.compared),
            };
            for segment in routed_segments(&self.sets, &ranges) {
                let start = self.sets.start(segment);
                let old = self.before.permits(&mut self.sets, node.old, segment);
                let new = new_permits(&self.sets, segment);
                let mut usable = |mut permits: Vec<Permit>, users: SetId, routes: &[IpNet]| {
                    permits.retain(|_| routes.iter().any(|route| route.contains(&start)));
                    permits
                        .iter_mut()
                        .for_each(|permit| permit.sources = self.sets.intersection(permit.sources, users));
                    permits
                };
                let (old, new) = (usable(old, old_users, &node.old.routes), usable(new, new_users, &node.new_routes));
                differences.add(self.differences(segment, &old, &new), class, Some(segment));
            }
        }
    }

    /// Only sources of the destination's family are kept; nodes and subnets are listed apart.
    fn differences(&mut self, segment: usize, old: &[Permit], new: &[Permit]) -> Vec<(Direction, Permit)> {
        let kinds = self.kinds[usize::from(self.sets.start(segment).is_ipv6())];
        let mut found = Vec::new();
        for (direction, permits, others) in [(Direction::Wider, new, old), (Direction::Narrower, old, new)] {
            for permit in permit::difference(&mut self.sets, permits, others) {
                let sources = kinds.map(|kind| self.sets.intersection(permit.sources, kind));
                let sources = sources.into_iter().filter(|sources| *sources != sets::EMPTY);
                found.extend(sources.map(|sources| (direction, Permit { sources, ..permit.clone() })));
            }
        }
        found
    }
}

fn is_inside(net: &IpNet, route: &IpNet) -> bool {
    !policy::is_exit_route(route) && route.contains(net)
}

fn subnet_ranges(routes: impl Iterator<Item = IpNet>) -> Ranges {
    Ranges::of(&routes.filter(|route| !policy::is_exit_route(route)).collect::<Vec<_>>())
}

/// The segments in routes. The address of a node leads to that node, also inside a route.
fn routed_segments(sets: &AddressSets, ranges: &Ranges) -> Vec<usize> {
    sets.segments_in(ranges).into_iter().flatten().filter(|segment| !sets.is_node(*segment)).collect()
}
