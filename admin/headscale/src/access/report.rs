//! Groups differences by rule, and gives their sources and destinations names.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    rc::Rc,
};

use serde::Serialize;

use super::{
    ComparedNode,
    permit::{self, Permit, Service},
    sets::{AddressSets, SetId},
};

/// Above this many names in one direction, the changes of a rule are joined: the report must not grow with the pairs of nodes.
const NAMES_MAX: usize = 1_000_000;

/// How many names a sentence has.
const NAMES_SHOWN: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// Allowed after the import only.
    Wider,
    /// Allowed in Headscale only.
    Narrower,
}

/// Connections from each source to each destination that only one side allows.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AccessChange {
    pub direction: Direction,
    /// The rule that allows them, as `acls[3]`; absent if the sources gain or lose all their access.
    pub rule: Option<String>,
    /// Names of nodes, or prefixes behind routers.
    pub sources: Vec<String>,
    /// Names of nodes, or `PREFIX via ROUTER`.
    pub destinations: Vec<String>,
    /// `tcp,udp:22`, `icmp`, `ssh as root`.
    pub traffic: Vec<String>,
    /// `IPv4` or `IPv6`, if connections between these nodes change for one family only.
    pub only: Option<&'static str>,
    /// False if several changes were joined, so that not every combination changes.
    pub exact: bool,
    /// All rules, where the changes of several had to be joined.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub joined_rules: Vec<String>,
}

impl AccessChange {
    pub(super) fn of_whole_nodes(direction: Direction, sources: Vec<String>) -> Option<AccessChange> {
        let (destinations, traffic, joined_rules) = Default::default();
        let change = AccessChange {
            direction,
            rule: None,
            sources,
            destinations,
            traffic,
            only: None,
            exact: true,
            joined_rules,
        };
        (!change.sources.is_empty()).then_some(change)
    }
}

impl fmt::Display for AccessChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sources = some_of(&self.sources);
        let (direction, can) = match self.direction {
            Direction::Wider => ("wider", "can now"),
            Direction::Narrower => ("narrower", "can no longer"),
        };
        let Some(rule) = &self.rule else { return write!(f, "{direction}: {sources} {can} connect to the tailnet") };
        let (destinations, traffic) = (some_of(&self.destinations), some_of(&self.traffic));
        write!(f, "{direction}: {rule}: {sources} {can} reach {destinations} ({traffic}")?;
        self.only.iter().try_for_each(|family| write!(f, "; {family} only"))?;
        f.write_str(if self.exact { ")" } else { "; not in every combination)" })
    }
}

/// `a, b, c, d, e and 7 more`.
pub fn some_of(names: &[String]) -> String {
    match names.split_at_checked(NAMES_SHOWN).filter(|(_, rest)| !rest.is_empty()) {
        Some((shown, rest)) => format!("{} and {} more", shown.join(", "), rest.len()),
        None => names.join(", "),
    }
}

/// A node by its index, and a segment of its routes; none for the node itself.
type Destination = (usize, Option<usize>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct GroupKey {
    direction: Direction,
    rule: Rc<str>,
    services: BTreeSet<Service>,
}

/// The differences that were found so far.
#[derive(Default)]
pub(super) struct Differences {
    /// The flag says that the destinations are behind routers.
    groups: BTreeMap<(GroupKey, SetId, bool), Vec<Destination>>,
}

/// Names by their indexes in [`Names`].
type NameList = Rc<BTreeSet<usize>>;

/// Sources, destinations and address families.
type Groups = BTreeMap<(GroupKey, NameList, NameList), BTreeSet<&'static str>>;

impl Differences {
    /// Records what differs at the nodes of a class, or at a segment behind them.
    pub fn add(&mut self, found: Vec<(Direction, Permit)>, class: &[usize], segment: Option<usize>) {
        let mut services: BTreeMap<(Direction, Rc<str>, SetId), BTreeSet<Service>> = BTreeMap::new();
        for (direction, permit) in found {
            services.entry((direction, permit.rule, permit.sources)).or_default().insert(permit.service);
        }
        for ((direction, rule, sources), services) in services {
            let key = (GroupKey { direction, rule, services }, sources, segment.is_some());
            self.groups.entry(key).or_default().extend(class.iter().map(|node| (*node, segment)));
        }
    }

    pub fn named(self, sets: &AddressSets, nodes: &[ComparedNode]) -> Vec<AccessChange> {
        let mut names = Names::new(sets, nodes);
        let mut groups = Groups::new();
        for ((key, sources, is_routed), destinations) in self.groups {
            let (family, mut sources) = names.sources(sources);
            // What a node sends to itself or to its own routes does not pass its filter.
            let only_destination = destinations.iter().all(|to| to.0 == destinations[0].0).then(|| destinations[0].0);
            if let Some(node) = only_destination.filter(|node| sources.contains(node)) {
                Rc::make_mut(&mut sources).remove(&node);
            }
            let only_source = sources.first().filter(|_| sources.len() == 1).copied();
            let destinations = names.destinations(destinations.into_iter().filter(|to| Some(to.0) != only_source));
            let is_between_nodes = !is_routed && sources.last().is_some_and(|name| *name < nodes.len());
            if !sources.is_empty() && !destinations.is_empty() {
                groups.entry((key, sources, destinations)).or_default().extend(is_between_nodes.then_some(family));
            }
        }
        let is_dual_stack = nodes.iter().any(|node| node.addresses.len() == 2);
        let change = |(key, from, to): (GroupKey, NameList, NameList), only, exact| AccessChange {
            direction: key.direction,
            rule: Some(key.rule.to_string()),
            sources: from.iter().map(|name| names.all[*name].clone()).collect(),
            destinations: to.iter().map(|name| names.all[*name].clone()).collect(),
            traffic: permit::describe(&key.services),
            only,
            exact,
            joined_rules: Vec::new(),
        };
        let size = |groups: &Groups| groups.keys().map(|(_, from, to)| from.len() + to.len()).sum::<usize>();
        let only = |families: BTreeSet<_>| families.first().copied().filter(|_| is_dual_stack && families.len() == 1);
        let (wider, narrower): (Groups, Groups) =
            groups.into_iter().partition(|((key, ..), _)| key.direction == Direction::Wider);
        let mut changes: Vec<AccessChange> = Vec::new();
        for groups in [wider, narrower] {
            if size(&groups) <= NAMES_MAX {
                changes.extend(groups.into_iter().map(|(group, families)| change(group, only(families), true)));
                continue;
            }
            let by_rule = joined(groups, Rc::clone);
            if size(&by_rule) <= NAMES_MAX {
                changes.extend(by_rule.into_keys().map(|group| change(group, None, false)));
                continue;
            }
            let joined_rules: Vec<String> = by_rule.keys().map(|(key, ..)| key.rule.to_string()).collect();
            let name: Rc<str> = some_of(&joined_rules).into();
            let all = joined(by_rule, |_| name.clone()).into_keys().map(|group| change(group, None, false));
            changes.extend(all.map(|change| AccessChange { joined_rules: joined_rules.clone(), ..change }));
        }
        changes.sort_by_cached_key(|change| change.rule.as_deref().map(rule_order));
        changes
    }
}

/// `acls[9]` comes before `acls[10]`.
fn rule_order(rule: &str) -> (String, usize) {
    let (section, index) = rule.split_once('[').unwrap_or((rule, ""));
    (section.to_owned(), index.trim_end_matches(']').parse().unwrap_or(0))
}

/// One group for each direction and each name that `name_of` gives the rules.
fn joined(groups: Groups, name_of: impl Fn(&Rc<str>) -> Rc<str>) -> Groups {
    type Joined = (BTreeSet<Service>, BTreeSet<usize>, BTreeSet<usize>);
    let mut joined: BTreeMap<(Direction, Rc<str>), Joined> = BTreeMap::new();
    for (key, from, to) in groups.into_keys() {
        let (services, sources, destinations) = joined.entry((key.direction, name_of(&key.rule))).or_default();
        services.extend(key.services);
        sources.extend(from.iter());
        destinations.extend(to.iter());
    }
    let group = |((direction, rule), (services, from, to)): (_, Joined)| {
        ((GroupKey { direction, rule, services }, Rc::new(from), Rc::new(to)), BTreeSet::new())
    };
    joined.into_iter().map(group).collect()
}

/// The names of the nodes, in their order, and after them those of prefixes.
struct Names<'a> {
    sets: &'a AddressSets,
    all: Vec<String>,
    node_at: BTreeMap<usize, usize>,
    prefixes: BTreeMap<String, usize>,
    sources: BTreeMap<SetId, (&'static str, NameList)>,
}

impl<'a> Names<'a> {
    fn new(sets: &'a AddressSets, nodes: &[ComparedNode]) -> Names<'a> {
        let all = nodes.iter().map(|node| node.new.given_name.clone()).collect();
        let mut node_at = BTreeMap::new();
        for (index, node) in nodes.iter().enumerate() {
            node_at.extend(node.addresses.iter().map(|address| (sets.segment(*address), index)));
        }
        Names { sets, all, node_at, prefixes: BTreeMap::new(), sources: BTreeMap::new() }
    }

    /// The family and the names of a set that has either nodes or subnets, of one family.
    fn sources(&mut self, set: SetId) -> (&'static str, NameList) {
        if let Some(known) = self.sources.get(&set) {
            return known.clone();
        }
        let segments = self.sets.segments(set);
        let family = if self.sets.start(segments[0]).is_ipv4() { "IPv4" } else { "IPv6" };
        let names = match self.sets.is_node(segments[0]) {
            true => segments.iter().filter_map(|segment| self.node_at.get(segment)).copied().collect(),
            false => self.sets.ranges(&segments).prefixes().iter().map(|net| self.prefix(net.to_string())).collect(),
        };
        self.sources.entry(set).or_insert((family, Rc::new(names))).clone()
    }

    fn destinations(&mut self, destinations: impl Iterator<Item = Destination>) -> NameList {
        let (mut names, mut routed) = (BTreeSet::new(), BTreeMap::<usize, Vec<usize>>::new());
        for (node, segment) in destinations {
            match segment {
                Some(segment) => routed.entry(node).or_default().push(segment),
                None => _ = names.insert(node),
            }
        }
        for (router, segments) in routed {
            let (mut ranges, mut words) = (self.sets.ranges(&segments), Vec::new());
            for (ipv4, word) in [(true, "the IPv4 internet"), (false, "the IPv6 internet")] {
                let internet = policy::internet().of_families(ipv4, !ipv4);
                if internet.without(&ranges).is_empty() {
                    ranges = ranges.without(&internet);
                    words.push(word.to_owned());
                }
            }
            words.extend(ranges.prefixes().iter().map(ToString::to_string));
            let router = self.all[router].clone();
            names.extend(words.into_iter().map(|word| self.prefix(format!("{word} via {router}"))));
        }
        Rc::new(names)
    }

    fn prefix(&mut self, name: String) -> usize {
        *self.prefixes.entry(name).or_insert_with_key(|name| {
            self.all.push(name.clone());
            self.all.len() - 1
        })
    }
}
