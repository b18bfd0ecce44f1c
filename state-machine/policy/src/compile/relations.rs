//! The sources and targets of every rule, and who sees whom, by class.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};

use ipnet::IpNet;

use super::{
    bit_set::BitSet,
    classes::{ClassKey, ClassList},
    connectors::ConnectorRelations,
    filter::{COUNTERPARTS, Capabilities, RulePosition, rule_positions},
    indexed::{AliasId, Destination, IndexedDocument, IndexedRule, IndexedSources},
};
use crate::{posture::NODE_ADDRESSES, prefixes::Prefixes, ranges::Ranges, tailnet::is_exit_route};

/// Relations between classes. They depend on the class keys, not on the number of nodes.
#[derive(Debug)]
pub(crate) struct ClassRelations {
    pub rules: Vec<RuleClasses>,
    /// Class → the classes it sees.
    pub sees: Vec<BitSet>,
    /// Subnet routes of any node.
    pub subnets: BTreeSet<IpNet>,
    /// User → classes of the user's nodes; only where rules distinguish users.
    pub of_user: BTreeMap<u64, BitSet>,
    /// Route → classes that may use it through the primary.
    plain_users: BTreeMap<IpNet, BitSet>,
    /// Route → the rules with `via` that cover it.
    via_rules: BTreeMap<IpNet, BitSet>,
    pub connectors: ConnectorRelations,
    /// All source sets.
    pub source_sets: Vec<SourceSet>,
    /// Source set and protocol → position of the first rule with them.
    firsts: BTreeMap<(usize, Option<u8>), RulePosition>,
    /// The same for rules about a user's own nodes, by user.
    own_firsts: BTreeMap<(u64, usize, Option<u8>), RulePosition>,
}

/// The classes in one rule.
#[derive(Debug, Default)]
pub(crate) struct RuleClasses {
    /// By address, whatever their posture.
    pub named: BitSet,
    /// Those of them that meet a posture of the rule, if it has any.
    pub sources: BitSet,
    /// By address or by a route.
    pub reaching: BitSet,
    /// By address, by a route or as the host of a service.
    pub reached: BitSet,
    /// The classes with a tag of the rule's `via`.
    pub through: BitSet,
    /// Index in [`ClassRelations::source_sets`].
    pub source_set: usize,
    /// The targets as sources, for capabilities that need a counterpart.
    pub target_set: Option<usize>,
    /// User → the set of that user's nodes, for a rule with `autogroup:self`.
    pub own_sets: Arc<BTreeMap<u64, usize>>,
    /// The same nodes as targets: a posture does not apply to them. For capabilities that need a counterpart.
    pub own_target_sets: Arc<BTreeMap<u64, usize>>,
}

/// Sources in a packet filter. Equal sets are stored once.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SourceSet {
    pub tailnet: bool,
    pub anything: bool,
    /// Classes whose nodes are sources with all their addresses.
    pub classes: BitSet,
    /// Without addresses of these classes. See [`shared`].
    pub nets: Vec<Prefixes>,
    /// Under a posture: classes whose nodes are sources with their addresses in `within`.
    pub partly: BitSet,
    pub within: Vec<Prefixes>,
    /// Destinations that are ranges.
    pub internet: bool,
}

impl SourceSet {
    /// `*` includes the approved subnets, so naming one beside it gives the same set, and its rules are merged.
    fn without_implied(mut self, subnets: &BTreeSet<IpNet>) -> SourceSet {
        if self.tailnet {
            let others = |nets: Vec<IpNet>| BTreeSet::from_iter(nets).difference(subnets).copied().collect();
            self.nets = shared(self.nets.iter(), others);
        }
        self
    }

    pub fn is_empty(&self) -> bool {
        !self.tailnet
            && !self.anything
            && !self.internet
            && self.nets.is_empty()
            && self.classes.is_empty()
            && self.partly.is_empty()
    }

    /// Whether it lists the addresses of the nodes in one of the classes.
    pub fn lists(&self, classes: &BitSet) -> bool {
        self.classes.intersects(classes) || self.partly.intersects(classes)
    }
}

impl ClassRelations {
    pub fn new(program: &IndexedDocument, classes: &ClassList) -> ClassRelations {
        let living = || classes.iter().enumerate().filter(|(_, class)| !class.members.is_empty());
        let routes = living().flat_map(|(_, class)| &class.role.routes);
        let subnets: BTreeSet<IpNet> = routes.filter(|route| !is_exit_route(route)).copied().collect();
        let mut of_user: BTreeMap<u64, BitSet> = BTreeMap::new();
        for (number, class) in living().filter(|(_, class)| !class.role.tagged && program.needs_user) {
            of_user.entry(class.role.user).or_default().insert(number);
        }
        let index = ClassIndex::new(program, classes, &subnets);
        let mut table = ClassRelations {
            rules: Vec::with_capacity(program.rules.len()),
            sees: Vec::new(),
            subnets,
            of_user: BTreeMap::new(),
            plain_users: BTreeMap::new(),
            via_rules: BTreeMap::new(),
            connectors: ConnectorRelations::default(),
            source_sets: Vec::new(),
            firsts: BTreeMap::new(),
            own_firsts: BTreeMap::new(),
        };
        let mut sets: BTreeMap<SourceSet, usize> = BTreeMap::new();
        let mut intern = |table: &mut ClassRelations, set: SourceSet| {
            *sets.entry(set).or_insert_with_key(|set| {
                table.source_sets.push(set.clone());
                table.source_sets.len() - 1
            })
        };
        // Rules with equal sources share the set.
        let mut own_sets_of: BTreeMap<BitSet, Arc<BTreeMap<u64, usize>>> = BTreeMap::new();
        for (number, rule) in program.rules.iter().enumerate() {
            let named = index.sources(&rule.sources);
            let unmet = rule.requirement.and_then(|requirement| index.by_unmet.get(requirement));
            let sources = unmet.map_or_else(|| named.clone(), |unmet| named.without(unmet));
            let reaching = index.reaching(&rule.sources, &sources);
            let reached = index.reached(rule);
            let source_set = match rule.requirement {
                None => index.source_set(&rule.sources, &sources).without_implied(&table.subnets),
                Some(_) => index.source_set_under_posture(&rule.sources, &sources),
            };
            let source_set = intern(&mut table, source_set);
            let looks_back = program.app(rule).is_some_and(|app| looks_back(app));
            let target_set = looks_back.then(|| intern(&mut table, index.target_set(rule)));
            // Rules with `autogroup:self` or `via` are only in the filters of nodes that they concern.
            let only_own =
                !rule.targets.is_empty() && rule.targets.iter().all(|target| target.what == Destination::Own);
            if rule.via.is_none() && !only_own {
                for (protocol, at) in rule_positions(number, rule, false) {
                    table.firsts.entry((source_set, protocol)).or_insert(at);
                }
            }
            let (mut own_sets, mut own_target_sets) = (Arc::default(), Arc::default());
            if rule.targets.iter().any(|target| target.what == Destination::Own) {
                let mut sets_by_user = |classes: &BitSet| {
                    let sets = own_sets_of.entry(classes.clone()).or_insert_with(|| {
                        let own = of_user.iter().map(|(user, own)| (*user, own.both(classes)));
                        let own = own.filter(|(_, classes)| !classes.is_empty());
                        let of_classes = |classes| SourceSet { classes, ..SourceSet::default() };
                        Arc::new(own.map(|(user, classes)| (user, intern(&mut table, of_classes(classes)))).collect())
                    });
                    sets.clone()
                };
                own_sets = sets_by_user(&sources);
                if looks_back {
                    own_target_sets = sets_by_user(&named);
                }
                for (protocol, at) in rule_positions(number, rule, true) {
                    for (user, set) in own_sets.iter() {
                        table.own_firsts.entry((*user, *set, protocol)).or_insert(at);
                    }
                }
            }
            table.rules.push(RuleClasses {
                named,
                sources,
                reaching,
                reached,
                through: rule.via.as_ref().map(|tags| index.with_words(tags)).unwrap_or_default(),
                source_set,
                target_set,
                own_sets,
                own_target_sets,
            });
        }
        table.of_user = of_user;
        table.sees = table.visibility(program, classes.len());
        table.routes(program, classes);
        table.connectors = ConnectorRelations::new(program, &table.rules, classes);
        table
    }

    fn visibility(&self, program: &IndexedDocument, classes: usize) -> Vec<BitSet> {
        let mut sees = vec![BitSet::default(); classes];
        // Rules differ in ports more often than in classes.
        let mut pairs: BTreeMap<&BitSet, BitSet> = BTreeMap::new();
        for (rule, relation) in program.rules.iter().zip(&self.rules) {
            pairs.entry(&relation.reaching).or_default().add(&relation.reached);
            if rule.targets.iter().any(|target| target.what == Destination::Own) {
                for own in self.of_user.values() {
                    let sources = own.both(&relation.sources);
                    sources.iter().for_each(|class| sees[class].add(own));
                }
            }
        }
        for (reaching, reached) in pairs {
            reaching.iter().for_each(|class| sees[class].add(&reached));
        }
        for from in 0..classes {
            for to in sees[from].clone().iter() {
                sees[to].insert(from);
            }
        }
        sees
    }

    fn routes(&mut self, program: &IndexedDocument, classes: &ClassList) {
        let routes: BTreeSet<IpNet> = classes.iter().flat_map(|class| &class.role.routes).copied().collect();
        for route in routes {
            let (mut plain, mut via) = (BitSet::default(), BitSet::default());
            for (number, (rule, relation)) in program.rules.iter().zip(&self.rules).enumerate() {
                if targets_cover_route(rule, &route) {
                    match &rule.via {
                        None => plain.add(&relation.reaching),
                        Some(_) => via.insert(number),
                    }
                }
                if rule.via.is_none() && sources_cover_route(rule, &route) {
                    plain.add(&relation.reached);
                }
            }
            // Standby routers must see the primary.
            for (number, class) in classes.iter().enumerate() {
                if !is_exit_route(&route) && class.role.routes.binary_search(&route).is_ok() {
                    plain.insert(number);
                }
            }
            self.plain_users.insert(route, plain);
            if !via.is_empty() {
                self.via_rules.insert(route, via);
            }
        }
    }

    /// The position of the network rule with a source set in the filters of a class, as far as it is determined by
    /// rules that do not concern the class.
    pub fn first_of(&self, set: usize, protocol: Option<u8>, role: &ClassKey) -> Option<RulePosition> {
        let own = Some((role.user, set, protocol)).filter(|_| !role.tagged).and_then(|key| self.own_firsts.get(&key));
        let all = self.firsts.get(&(set, protocol));
        own.into_iter().chain(all).min().copied()
    }

    /// The set of a user's own nodes that may connect to this class.
    pub fn own_set(&self, relation: &RuleClasses, class: usize, role: &ClassKey) -> Option<usize> {
        let set = relation.own_sets.get(&role.user).filter(|_| !role.tagged && !relation.own_sets.is_empty())?;
        relation.named.contains(class).then_some(*set)
    }

    /// Whether a class may use a route through its primary.
    pub fn uses(&self, class: usize, route: &IpNet) -> bool {
        self.plain_users.get(route).is_some_and(|users| users.contains(class))
    }

    /// The classes of routers that a class must use for a route.
    pub fn steered(&self, class: usize, route: &IpNet) -> BitSet {
        let mut through = BitSet::default();
        let rules = self.via_rules.get(route).into_iter().flat_map(BitSet::iter).map(|number| &self.rules[number]);
        rules.filter(|rule| rule.reaching.contains(class)).for_each(|rule| through.add(&rule.through));
        through
    }
}

/// Whether a capability must also be granted in the other direction.
fn looks_back(app: &Capabilities) -> bool {
    COUNTERPARTS.iter().any(|(name, _)| app.contains_key(*name))
}

/// Whether the targets of a rule cover a part of a route.
fn targets_cover_route(rule: &IndexedRule, route: &IpNet) -> bool {
    rule.targets.iter().any(|target| match &target.what {
        Destination::Anything => true,
        Destination::Internet => is_exit_route(route),
        Destination::Own | Destination::Owners(_) => false,
        Destination::Nets(_, nets) => nets.covers_route(route),
    })
}

/// Whether the sources of a rule cover a part of a subnet route.
fn sources_cover_route(rule: &IndexedRule, route: &IpNet) -> bool {
    let sources = &rule.sources;
    !is_exit_route(route)
        && (sources.anything || sources.tailnet || sources.nets.iter().any(|(_, nets)| nets.overlaps(route)))
}

/// Finds classes by aliases and routes.
struct ClassIndex<'a> {
    classes: &'a ClassList,
    /// Alias → classes.
    by_word: Vec<BitSet>,
    /// Alias → classes that host a service which it matches.
    by_service_word: Vec<BitSet>,
    /// Requirement → classes that it keeps out.
    by_unmet: Vec<BitSet>,
    /// Alias of addresses → classes with an app route that overlaps them.
    by_app_destination: BTreeMap<AliasId, BitSet>,
    /// The same for subnet routes.
    by_subnet: BTreeMap<AliasId, BitSet>,
    /// Alias of addresses → those that no node can have; only if rules have postures.
    beyond_nodes: BTreeMap<AliasId, Prefixes>,
    /// The same for all subnet routes.
    subnets_beyond_nodes: Prefixes,
    connectors: BitSet,
    all: BitSet,
    with_subnets: BitSet,
    exits: BitSet,
}

impl<'a> ClassIndex<'a> {
    fn new(program: &IndexedDocument, classes: &'a ClassList, subnets: &BTreeSet<IpNet>) -> ClassIndex<'a> {
        let [mut by_word, mut by_service_word, mut by_unmet]: [Vec<BitSet>; 3] = Default::default();
        let [mut by_app_destination, mut by_subnet]: [BTreeMap<AliasId, BitSet>; 2] = Default::default();
        let mut connectors = BitSet::default();
        let (mut with_subnets, mut exits) = (BitSet::default(), BitSet::default());
        // Classes without members are kept, so that the indexes of others do not change. Nothing refers to them.
        for (number, class) in classes.iter().enumerate().filter(|(_, class)| !class.members.is_empty()) {
            let list = |index: &mut Vec<BitSet>, keys: &BitSet| {
                for key in keys.iter() {
                    index.resize(index.len().max(key + 1), BitSet::default());
                    index[key].insert(number);
                }
            };
            list(&mut by_word, &class.role.words);
            list(&mut by_unmet, &class.role.unmet);
            class.role.services.iter().for_each(|hosted| list(&mut by_service_word, &hosted.words));
            for (word, nets) in class.role.is_router().then(|| program.sets()).into_iter().flatten() {
                if nets.intersects(&class.role.subnets) {
                    by_subnet.entry(word).or_default().insert(number);
                }
                if class.role.is_connector() && nets.iter().any(|net| class.role.connects_to(net)) {
                    by_app_destination.entry(word).or_default().insert(number);
                }
            }
            if class.role.is_connector() {
                connectors.insert(number);
            }
            if !class.role.subnets.is_empty() {
                with_subnets.insert(number);
            }
            if class.role.is_exit {
                exits.insert(number);
            }
        }
        let living = classes.iter().enumerate().filter(|(_, class)| !class.members.is_empty());
        let all = living.map(|(number, _)| number).collect();
        let has_postures = !program.requirements.is_empty();
        let sets = has_postures.then(|| program.sets()).into_iter().flatten();
        let subnets = Vec::from_iter(subnets.iter().copied().filter(|_| has_postures));
        ClassIndex {
            classes,
            by_word,
            by_service_word,
            by_unmet,
            by_app_destination,
            by_subnet,
            beyond_nodes: sets.map(|(word, nets)| (word, beyond_nodes(&Ranges::of(nets)))).collect(),
            subnets_beyond_nodes: beyond_nodes(&Ranges::of(&subnets)),
            connectors,
            all,
            with_subnets,
            exits,
        }
    }

    fn word(&self, word: usize, into: &mut BitSet) {
        if let Some(classes) = self.by_word.get(word) {
            into.add(classes);
        }
    }

    fn with_words(&self, words: &BitSet) -> BitSet {
        let mut classes = BitSet::default();
        words.iter().for_each(|word| self.word(word, &mut classes));
        classes
    }

    /// By address.
    fn sources(&self, sources: &IndexedSources) -> BitSet {
        if sources.tailnet || sources.anything {
            return self.all.clone();
        }
        let mut classes = BitSet::default();
        sources
            .owners
            .iter()
            .chain(sources.nets.iter().map(|(word, _)| *word))
            .for_each(|word| self.word(word, &mut classes));
        classes
    }

    fn reaching(&self, sources: &IndexedSources, by_address: &BitSet) -> BitSet {
        let mut classes = by_address.clone();
        if sources.tailnet || sources.anything {
            classes.add(&self.with_subnets);
        }
        sources.nets.iter().filter_map(|(word, _)| self.by_subnet.get(word)).for_each(|more| classes.add(more));
        classes
    }

    /// The nodes that an alias matches, and the hosts of the services that it matches.
    fn nodes_and_hosts(&self, word: usize, into: &mut BitSet) {
        self.word(word, into);
        if let Some(hosts) = self.by_service_word.get(word) {
            into.add(hosts);
        }
    }

    /// By address, by a route or as the host of a service.
    fn reached(&self, rule: &IndexedRule) -> BitSet {
        let mut classes = BitSet::default();
        // Connectors, for their app routes.
        let mut connectors = BitSet::default();
        for target in &rule.targets {
            match &target.what {
                Destination::Anything => {
                    classes.add(&self.all);
                    connectors.add(&self.connectors);
                }
                Destination::Internet => {
                    classes.add(&self.exits);
                    connectors.add(&self.connectors);
                }
                Destination::Own => {}
                Destination::Owners(word) => self.nodes_and_hosts(*word, &mut classes),
                Destination::Nets(word, nets) => {
                    if rule.via.is_none() {
                        self.nodes_and_hosts(*word, &mut classes);
                    }
                    self.by_app_destination.get(word).into_iter().for_each(|more| connectors.add(more));
                    self.by_subnet.get(word).into_iter().for_each(|more| classes.add(more));
                    // An exit node serves public addresses, not private ones.
                    if nets.has_public_address() {
                        classes.add(&self.exits);
                    }
                }
            }
        }
        classes.add(&connectors);
        match &rule.via {
            None => classes,
            // Only routers with the tag, and only for their routes.
            Some(tags) => {
                let is_router = |class: &usize| {
                    let role = &self.classes[*class].role;
                    role.words.intersects(tags)
                        && (connectors.contains(*class)
                            || role.routes.iter().any(|route| targets_cover_route(rule, route)))
                };
                classes.iter().filter(is_router).collect()
            }
        }
    }

    fn source_set(&self, sources: &IndexedSources, by_address: &BitSet) -> SourceSet {
        if sources.anything {
            // `*` includes all other sources.
            return SourceSet { anything: true, ..SourceSet::default() };
        }
        let classes = self.with_words(&sources.owners);
        debug_assert!(sources.tailnet || classes.iter().all(|class| by_address.contains(class)));
        SourceSet {
            tailnet: sources.tailnet,
            nets: self.literals(&sources.nets, &classes),
            classes,
            ..SourceSet::default()
        }
    }

    /// A range would admit the nodes in it that fail the posture. So ranges lose all addresses that nodes can have, and
    /// the nodes that are `admitted` are listed one by one.
    fn source_set_under_posture(&self, sources: &IndexedSources, admitted: &BitSet) -> SourceSet {
        let mut owned = if sources.tailnet || sources.anything { admitted.clone() } else { BitSet::default() };
        owned.add(&self.with_words(&sources.owners));
        let partly = admitted.without(&owned);
        let merge = |nets: Vec<IpNet>| Ranges::of(&nets).each_prefix().collect();
        let within = shared(sources.nets.iter().map(|(_, nets)| nets).filter(|_| !partly.is_empty()), merge);
        let named = sources.nets.iter().map(|(word, _)| &self.beyond_nodes[word]);
        let nets = match sources.anything {
            true => vec![ALL_BEYOND_NODES.clone()],
            false => shared(named.chain(sources.tailnet.then_some(&self.subnets_beyond_nodes)), merge),
        };
        SourceSet { classes: owned.both(admitted), nets, partly, within, ..SourceSet::default() }
    }

    /// The address of a node that is in the set anyway is left out, so that equal sets are equal values.
    fn literals(&self, sets: &[(AliasId, Prefixes)], listed: &BitSet) -> Vec<Prefixes> {
        // The alias of an IP set does not tell which of its addresses a node has.
        let is_listed = |word: AliasId, nets: &[IpNet]| {
            matches!(nets, [net] if net.prefix_len() == net.max_prefix_len())
                && self.by_word.get(word).is_some_and(|owner| owner.intersects(listed))
        };
        let others = sets.iter().filter(|(word, nets)| !is_listed(*word, nets)).map(|(_, nets)| nets);
        shared(others, |nets| BTreeSet::from_iter(nets).into_iter().collect())
    }

    /// The targets of a rule as a source set.
    fn target_set(&self, rule: &IndexedRule) -> SourceSet {
        let (mut set, mut nets) = (SourceSet::default(), Vec::new());
        for target in &rule.targets {
            match &target.what {
                Destination::Anything => set.tailnet = true,
                Destination::Internet => set.internet = true,
                Destination::Own => {}
                Destination::Owners(word) => self.word(*word, &mut set.classes),
                Destination::Nets(word, literals) => nets.push((*word, literals.clone())),
            }
        }
        set.nets = self.literals(&nets, &set.classes);
        set
    }
}

/// Longer lists are not copied for each rule.
const MERGED_PREFIXES_MAX: usize = 16;

/// The long lists as they are, and the short ones merged, so that different spellings of the same sources are equal.
fn shared<'a>(lists: impl Iterator<Item = &'a Prefixes>, merge: impl Fn(Vec<IpNet>) -> Prefixes) -> Vec<Prefixes> {
    let (short, long): (Vec<_>, Vec<_>) = lists.partition(|nets| nets.len() <= MERGED_PREFIXES_MAX);
    let merged = Some(merge(short.into_iter().flat_map(|nets| nets.iter().copied()).collect()));
    let all = long.into_iter().cloned().chain(merged.filter(|nets| !nets.is_empty()));
    BTreeSet::from_iter(all).into_iter().collect()
}

fn beyond_nodes(ranges: &Ranges) -> Prefixes {
    ranges.without(&NODE_ADDRESSES).each_prefix().collect()
}

static ALL_BEYOND_NODES: LazyLock<Prefixes> = LazyLock::new(|| beyond_nodes(&Ranges::of_words(&["*".to_owned()])));
