//! Decides which rules fit into the map of each class, before any of them is expanded.
//!
//! A policy is within the [budget] when it is set, but nodes and routes are added later. Rules are
//! admitted in the order of the filter, so every member leaves out the same ones. A rule only allows, so a map without
//! it allows less. Of SSH rules the first match decides, so all rules after an omitted one are omitted too.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    attributes,
    bit_set::BitSet,
    classes::{ClassKey, ClassList},
    explain::RuleId,
    filter::{COUNTERPARTS, service_entries},
    indexed::{AliasId, Destination, IndexedDocument, IndexedRule, IndexedSshRule, IndexedTarget},
    relations::{ClassRelations, RuleClasses, SourceSet},
};
use crate::{
    budget::{self, Cost},
    language::document::{SshRule, SshUser},
    tailnet::Tailnet,
};

const RULE: Cost = Cost { map: 48, memory: 128 };
/// An address or prefix with a range of ports.
const DESTINATION: Cost = Cost { map: 64, memory: 40 };
/// In memory it is an address, a text, and a part of two JSON lists.
const SOURCE: Cost = Cost { map: 22, memory: 120 };
const SSH_RULE: Cost = Cost { map: 320, memory: 1_000 };
const SSH_ADDRESS: Cost = Cost { map: 34, memory: 52 };
const SSH_WORD: Cost = Cost { map: 8, memory: 120 };

/// A node has at most so many addresses.
const FAMILIES: usize = 2;
/// The ranges of `autogroup:internet`.
const INTERNET_RANGES: usize = 7;
/// The prefixes into which the two addresses of a service cut a range.
const PREFIXES_AROUND_SERVICE: usize = 32 + 128;

/// The rules that are left out, and the size that the maps would have with them.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    /// By class: network rules and SSH rules.
    omitted: BTreeMap<usize, [BitSet; 2]>,
    /// The memory for all maps.
    pub all: Demand,
    /// The largest map, and one of its nodes.
    pub largest: (Demand, Option<u64>),
}

/// Bytes, and the part of the policy that takes most of them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Demand {
    pub bytes: u64,
    pub largest: Option<(u64, Part)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Rule(RuleId),
    /// An entry of `nodeAttrs`.
    Attributes(usize),
}

impl Demand {
    fn add(&mut self, bytes: u64, part: Part) {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.largest.is_none_or(|(most, _)| bytes > most) {
            self.largest = Some((bytes, part));
        }
    }
}

impl Admission {
    pub fn new(program: &IndexedDocument, table: &ClassRelations, classes: &ClassList, tailnet: &Tailnet) -> Admission {
        let nodes: Vec<usize> = classes.iter().map(|class| class.members.len()).collect();
        let roles: Vec<&ClassKey> = classes.iter().map(|class| &*class.role).collect();
        let mut ledger = Ledger {
            limit: budget::maps_limit(tailnet.nodes.len()),
            sources: table.source_sets.iter().map(|set| SOURCE * source_count(set, table, &nodes)).collect(),
            maps: vec![(0, Demand::default()); classes.len()],
            ..Ledger::default()
        };
        ledger.add_attributes(program, roles.iter().enumerate().filter(|(class, _)| nodes[*class] > 0));

        let mut filters = FilterEstimate { routed: BTreeMap::new(), item: Item::default() };
        for (number, (rule, relation)) in program.rules.iter().zip(&table.rules).enumerate() {
            let shape = RuleShape::of(program, rule);
            let mut concerned = relation.reached.clone();
            if relation.target_set.is_some() || !relation.own_sets.is_empty() {
                concerned.add(&relation.named);
            }
            for class in concerned.iter() {
                let item = filters.item(table, (rule, relation, &shape), class, roles[class]);
                ledger.offer(class, RuleId::Network(number), item);
            }
            ledger.finish_rule(RuleId::Network(number));
        }

        let mut ssh: Vec<_> = program.ssh.iter().zip(&program.document.ssh).enumerate().collect();
        ssh.sort_by_key(|(_, (_, rule))| !rule.check);
        let tags = |class: usize| classes[class].members.iter().map(|id| tailnet.nodes[id].tags.len().max(1)).sum();
        let tags: Vec<usize> = (0..classes.len()).filter(|_| !ssh.is_empty()).map(tags).collect();
        for (number, (code, rule)) in ssh {
            let listed = if code.from_tagged { &tags } else { &nodes };
            let estimate = SshEstimate::new((code, rule), table, &roles, listed);
            for class in (0..classes.len()).filter(|class| nodes[*class] > 0) {
                let item = Item { own: estimate.cost(class), sources: Vec::new() };
                ledger.offer(class, RuleId::Ssh(number), &item);
            }
            ledger.finish_rule(RuleId::Ssh(number));
        }

        let maps =
            ledger.maps.iter().zip(classes).map(|((_, demand), class)| (*demand, class.members.first().copied()));
        let largest = maps.max_by_key(|(demand, node)| (demand.bytes, node.map(std::cmp::Reverse))).unwrap_or_default();
        Admission { largest, ..ledger.admission }
    }

    pub fn admits(&self, class: usize, rule: RuleId) -> bool {
        self.omitted.get(&class).is_none_or(|[network, ssh]| match rule {
            RuleId::Network(number) => !network.contains(number),
            RuleId::Ssh(number) => !ssh.contains(number),
        })
    }

    pub fn omitted(&self, class: usize) -> impl Iterator<Item = RuleId> {
        let sets = self.omitted.get(&class).into_iter();
        sets.flat_map(|[network, ssh]| network.iter().map(RuleId::Network).chain(ssh.iter().map(RuleId::Ssh)))
    }

    /// The classes with omitted rules, each with the first.
    pub fn first_omitted(&self) -> impl Iterator<Item = (usize, RuleId)> {
        self.omitted.keys().filter_map(|class| Some((*class, self.omitted(*class).next()?)))
    }
}

/// What one rule adds to the map of one class.
#[derive(Default)]
struct Item {
    own: Cost,
    sources: Vec<Sources>,
}

/// A rule of the filter, by its source set.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sources {
    /// With its protocol. It is merged with an earlier one that has the same.
    Network(usize, Option<u8>),
    Application(usize),
}

impl Sources {
    fn set(self) -> usize {
        let (Sources::Network(set, _) | Sources::Application(set)) = self;
        set
    }
}

/// What has been admitted so far.
#[derive(Default)]
struct Ledger {
    limit: Cost,
    /// By source set.
    sources: Vec<Cost>,
    /// By class: the bytes that were admitted, and those that were offered.
    maps: Vec<(u64, Demand)>,
    memory: u64,
    /// The memory that the current rule has asked for.
    offered: u64,
    /// The source sets that are in some map, and those that a rule has asked for.
    rendered: BitSet,
    requested: BitSet,
    /// The classes whose filters have such a rule.
    merged: BTreeMap<Sources, BitSet>,
    admission: Admission,
}

impl Ledger {
    /// Attributes also restrict, so they are never omitted.
    fn add_attributes<'a>(
        &mut self,
        program: &IndexedDocument,
        roles: impl Iterator<Item = (usize, &'a &'a ClassKey)>,
    ) {
        let costs: Vec<Cost> = program.document.node_attributes.iter().map(budget::of_attributes).collect();
        let (mut copies, mut seen) = (vec![0; costs.len()], BTreeSet::new());
        for (class, role) in roles.filter(|_| !costs.is_empty()) {
            let entries = attributes::entries_of(program, role);
            let is_new = !seen.contains(&entries);
            for entry in entries.iter() {
                self.maps[class].0 += costs[entry].map;
                self.maps[class].1.add(costs[entry].map, Part::Attributes(entry));
                copies[entry] += usize::from(is_new);
            }
            seen.insert(entries);
        }
        for (entry, (cost, copies)) in costs.into_iter().zip(copies).enumerate() {
            self.admission.all.add((cost * copies).memory, Part::Attributes(entry));
        }
        self.memory = self.admission.all.bytes;
    }

    fn offer(&mut self, class: usize, rule: RuleId, item: &Item) {
        if item.own == Cost::default() {
            return;
        }
        let (mut cost, mut lists) = (item.own, 0);
        for (at, sources) in item.sources.iter().enumerate() {
            let set = sources.set();
            if !self.merged.get(sources).is_some_and(|classes| classes.contains(class)) {
                cost = cost + RULE + Cost { memory: 0, ..self.sources[set] };
            }
            if !self.rendered.contains(set) && item.sources[..at].last().is_none_or(|before| before.set() != set) {
                lists += self.sources[set].memory;
            }
            if !self.requested.contains(set) {
                self.requested.insert(set);
                self.offered = self.offered.saturating_add(self.sources[set].memory);
            }
        }
        self.offered = self.offered.saturating_add(cost.memory);
        let (used, demand) = &mut self.maps[class];
        demand.add(cost.map, Part::Rule(rule));
        let after = cost + Cost { map: *used, memory: self.memory + lists };
        let follows_omitted = matches!(rule, RuleId::Ssh(_))
            && self.admission.omitted.get(&class).is_some_and(|[_, ssh]| !ssh.is_empty());
        if after.map > self.limit.map || after.memory > self.limit.memory || follows_omitted {
            let [network, ssh] = self.admission.omitted.entry(class).or_default();
            return match rule {
                RuleId::Network(number) => network.insert(number),
                RuleId::Ssh(number) => ssh.insert(number),
            };
        }
        (*used, self.memory) = (after.map, after.memory);
        for sources in &item.sources {
            self.rendered.insert(sources.set());
            if matches!(sources, Sources::Network(..)) {
                self.merged.entry(*sources).or_default().insert(class);
            }
        }
    }

    fn finish_rule(&mut self, rule: RuleId) {
        self.admission.all.add(std::mem::take(&mut self.offered), Part::Rule(rule));
    }
}

fn source_count(set: &SourceSet, table: &ClassRelations, nodes: &[usize]) -> usize {
    let nodes: usize = set.classes.iter().chain(set.partly.iter()).map(|class| nodes[class]).sum();
    let ranges =
        if set.tailnet { 6 + table.subnets.len() } else { 0 } + usize::from(set.internet) * 2 * INTERNET_RANGES;
    1 + nodes * FAMILIES + ranges + set.nets.iter().map(|nets| nets.len()).sum::<usize>()
}

/// What is the same for all classes.
struct RuleShape {
    /// The ranges of ports of a grant.
    ports: usize,
    app: Option<Cost>,
    counterparts: usize,
}

impl RuleShape {
    fn of(program: &IndexedDocument, rule: &IndexedRule) -> RuleShape {
        let app = program.app(rule);
        RuleShape {
            ports: rule.traffic.iter().map(|traffic| traffic.ports.len()).sum(),
            // Filters refer to the capabilities in the document.
            app: app.map(|app| Cost { memory: 0, ..budget::of_capabilities(app) }),
            counterparts: COUNTERPARTS
                .iter()
                .filter(|(name, _)| app.is_some_and(|app| app.contains_key(*name)))
                .count(),
        }
    }
}

/// Follows [`FilterBuilder`](super::filter::FilterBuilder), and errs on the high side.
struct FilterEstimate {
    /// Class and alias → how many of its prefixes lead through the class.
    routed: BTreeMap<(usize, AliasId), usize>,
    item: Item,
}

impl FilterEstimate {
    fn item(
        &mut self,
        table: &ClassRelations,
        (rule, relation, shape): (&IndexedRule, &RuleClasses, &RuleShape),
        class: usize,
        role: &ClassKey,
    ) -> &Item {
        self.item.own = Cost::default();
        self.item.sources.clear();
        if relation.reached.contains(class) {
            let (mut named, mut with_ports) = (0, 0_usize);
            for target in &rule.targets {
                let count = self.destinations(target, rule.via.is_some(), class, role);
                named += count;
                with_ports = with_ports.saturating_add(count * (shape.ports + target.ports.len()));
            }
            let has_sources = !table.source_sets[relation.source_set].is_empty();
            self.add_rules(rule, shape, relation.source_set, named, if has_sources { with_ports } else { 0 });
            if role.is_connector() {
                self.item.own = self.item.own + DESTINATION * FAMILIES;
                self.item.sources.push(Sources::Network(relation.source_set, Some(6)));
            }
        }
        if let Some(set) = table.own_set(relation, class, role) {
            let own = rule.targets.iter().filter(|target| target.what == Destination::Own);
            let ports: usize = own.map(|target| shape.ports + target.ports.len()).sum();
            self.add_rules(rule, shape, set, FAMILIES, ports * FAMILIES);
        }
        let looking_back = relation.target_set.iter().chain(relation.own_target_sets.get(&role.user));
        for set in looking_back.filter(|_| relation.sources.contains(class)) {
            self.item.own = self.item.own + DESTINATION * (shape.counterparts * (FAMILIES + rule.sources.nets.len()));
            self.item.sources.extend(std::iter::repeat_n(Sources::Application(*set), shape.counterparts));
        }
        &self.item
    }

    fn add_rules(&mut self, rule: &IndexedRule, shape: &RuleShape, set: usize, named: usize, with_ports: usize) {
        if with_ports > 0 {
            self.item.own = self.item.own + DESTINATION * with_ports;
            self.item.sources.extend(rule.traffic.iter().map(|traffic| Sources::Network(set, traffic.protocol)));
        }
        if let Some(app) = shape.app {
            self.item.own = self.item.own + DESTINATION * named + app;
            self.item.sources.push(Sources::Application(set));
        }
    }

    fn destinations(&mut self, target: &IndexedTarget, via: bool, class: usize, role: &ClassKey) -> usize {
        let own = |word: &AliasId| if role.words.contains(*word) { FAMILIES } else { 0 };
        let named = match &target.what {
            Destination::Anything => 1 + role.services.len(),
            Destination::Internet if role.is_connector() || role.is_exit => INTERNET_RANGES,
            Destination::Internet | Destination::Own => 0,
            Destination::Owners(word) => own(word),
            Destination::Nets(word, nets) if nets.len() > 16 && role.is_router() => {
                own(word) + *self.routed.entry((class, *word)).or_insert_with(|| role.routed(nets).count())
            }
            Destination::Nets(word, nets) => own(word) + role.routed(nets).count(),
        };
        match via {
            true if named > 0 => named + role.services.len() * PREFIXES_AROUND_SERVICE,
            _ => named + service_entries(target, role).count(),
        }
    }
}

/// Follows [`SshCompiler`](super::ssh::SshCompiler), and errs on the high side.
struct SshEstimate<'a> {
    code: &'a IndexedSshRule,
    table: &'a ClassRelations,
    roles: &'a [&'a ClassKey],
    /// By class: how often its nodes are listed as sources.
    sources: Vec<usize>,
    /// The same for all classes, and for the tagged ones.
    all: usize,
    tagged: usize,
    /// A rule without its sources.
    empty: Cost,
}

impl<'a> SshEstimate<'a> {
    fn new(
        (code, rule): (&'a IndexedSshRule, &SshRule),
        table: &'a ClassRelations,
        roles: &'a [&'a ClassKey],
        listed: &[usize],
    ) -> SshEstimate<'a> {
        let classes = || roles.iter().zip(listed.iter().copied());
        let is_source = |role: &ClassKey| role.words.intersects(&code.sources) && role.meets(code.requirement);
        let sources: Vec<usize> = classes().map(|(role, nodes)| if is_source(role) { nodes } else { 0 }).collect();
        let recorders: usize =
            classes().filter(|(role, _)| role.words.intersects(&code.recorders)).map(|it| it.1).sum();
        let users = rule.users.iter().map(|user| if let SshUser::Name(name) = user { 2 * name.len() } else { 0 });
        let words = users.chain(rule.accept_env.iter().map(String::len));
        let words = words.map(|bytes| SSH_WORD + Cost { map: 1, memory: 2 } * bytes);
        SshEstimate {
            all: sources.iter().sum(),
            tagged: roles.iter().zip(&sources).filter(|(role, _)| role.tagged).map(|it| it.1).sum(),
            empty: words.fold(SSH_RULE + SSH_ADDRESS * (recorders * FAMILIES), |sum, word| sum + word),
            code,
            table,
            roles,
            sources,
        }
    }

    fn cost(&self, class: usize) -> Cost {
        let (code, role) = (self.code, self.roles[class]);
        let rules = |count: usize, sources: usize| {
            (self.empty * count.min(sources) + SSH_ADDRESS * (sources * FAMILIES)) * (1 + usize::from(code.local_parts))
        };
        let own = || {
            let classes = self.table.of_user.get(&role.user).into_iter().flat_map(BitSet::iter);
            rules(1, if role.tagged { self.tagged } else { classes.map(|class| self.sources[class]).sum() })
        };
        let as_target = match role.words.intersects(&code.targets) {
            true => rules(if code.local_parts { self.table.of_user.len() + 1 } else { 1 }, self.all),
            false if code.local_parts && self.sources[class] > 0 => own(),
            false => Cost::default(),
        };
        if code.own && !role.tagged { as_target + own() } else { as_target }
    }
}
