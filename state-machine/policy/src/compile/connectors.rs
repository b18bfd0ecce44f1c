//! Which classes may use which app connector, and its app routes.

use std::{collections::BTreeMap, sync::Arc};

use ipnet::IpNet;

use super::{
    bit_set::BitSet,
    classes::{ClassKey, ClassList},
    indexed::{Destination, IndexedDocument, IndexedRule},
    relations::{ClassRelations, RuleClasses},
};
use crate::{
    app_connector::{ConnectorApp, is_public_route},
    language::ports::PolicyPorts,
    prefixes::Prefixes,
    ranges::Ranges,
    subjects::fits_protocol,
};

pub(crate) const DNS_PORT: u16 = 53;

/// The apps that a class may use, each with the connectors that accept its queries.
pub type PermittedApps = Arc<[(Arc<ConnectorApp>, Vec<u64>)]>;

/// What rules allow at connectors. Empty without connectors.
#[derive(Debug, Default)]
pub(crate) struct ConnectorRelations {
    /// For each class of connectors: the classes whose queries it answers.
    resolvers: Vec<(usize, BitSet)>,
    /// Destinations and the connectors that `via` demands for them → the classes that may go there.
    users: BTreeMap<(AppRoutes, Option<BitSet>), BitSet>,
}

/// The app routes that a destination covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AppRoutes {
    All,
    Public,
    Overlapping(Prefixes),
}

/// The app routes that one class may use.
pub(crate) struct AppRouteAccess<'a> {
    plain: Covered,
    /// With the classes of connectors to use.
    steered: Vec<(Covered, &'a BitSet)>,
}

#[derive(Default)]
struct Covered {
    all: bool,
    public: bool,
    ranges: Ranges,
}

impl ConnectorRelations {
    pub fn new(program: &IndexedDocument, rules: &[RuleClasses], classes: &ClassList) -> ConnectorRelations {
        let living = classes.iter().enumerate().filter(|(_, class)| !class.members.is_empty());
        let connectors: Vec<(usize, &ClassKey)> =
            living.map(|(number, class)| (number, &*class.role)).filter(|(_, role)| role.is_connector()).collect();
        let mut relations = ConnectorRelations::default();
        if connectors.is_empty() {
            return relations;
        }
        for (number, role) in &connectors {
            let mut clients = BitSet::default();
            let opening = program.rules.iter().zip(rules).filter(|(rule, _)| opens_resolver(rule, role));
            opening.for_each(|(_, relation)| clients.add(&relation.sources));
            relations.resolvers.push((*number, clients));
        }
        let is_routed = |net: &IpNet| connectors.iter().any(|(_, role)| role.connects_to(net));
        let routed = program.sets().map(|(word, nets)| (word, nets.iter().copied().filter(is_routed).collect()));
        let routed: BTreeMap<usize, Prefixes> = routed.collect();
        for (rule, relation) in program.rules.iter().zip(rules) {
            let through: Option<BitSet> = rule.via.as_ref().map(|tags| {
                connectors.iter().filter(|(_, role)| role.words.intersects(tags)).map(|(number, _)| *number).collect()
            });
            let mut add =
                |routes| relations.users.entry((routes, through.clone())).or_default().add(&relation.reaching);
            for target in &rule.targets {
                match &target.what {
                    Destination::Anything => add(AppRoutes::All),
                    Destination::Internet => add(AppRoutes::Public),
                    Destination::Nets(word, _) if routed[word].is_empty() => {}
                    Destination::Nets(word, _) => add(AppRoutes::Overlapping(routed[word].clone())),
                    Destination::Own | Destination::Owners(_) => {}
                }
            }
        }
        relations
    }

    pub fn access_of(&self, class: usize) -> AppRouteAccess<'_> {
        let mut by_routers: BTreeMap<Option<&BitSet>, Vec<AppRoutes>> = BTreeMap::new();
        for ((routes, through), _) in self.users.iter().filter(|(_, users)| users.contains(class)) {
            by_routers.entry(through.as_ref()).or_default().push(routes.clone());
        }
        let plain = by_routers.remove(&None).map(|routes| Covered::of(&routes)).unwrap_or_default();
        let steered = by_routers.into_iter().filter_map(|(through, routes)| Some((Covered::of(&routes), through?)));
        AppRouteAccess { plain, steered: steered.collect() }
    }
}

impl AppRouteAccess<'_> {
    /// Whether the class may use the route through its primary.
    pub fn uses(&self, route: &IpNet) -> bool {
        self.plain.contains(route)
    }

    /// The classes of connectors that the class must use for the route.
    pub fn steered(&self, route: &IpNet) -> BitSet {
        let mut through = BitSet::default();
        self.steered.iter().filter(|(covered, _)| covered.contains(route)).for_each(|(_, more)| through.add(more));
        through
    }
}

impl Covered {
    fn of(list: &[AppRoutes]) -> Covered {
        let nets = list.iter().flat_map(|it| if let AppRoutes::Overlapping(nets) = it { &nets[..] } else { &[] });
        let ranges = Ranges::of(&Vec::from_iter(nets.copied()));
        Covered { all: list.contains(&AppRoutes::All), public: list.contains(&AppRoutes::Public), ranges }
    }

    fn contains(&self, route: &IpNet) -> bool {
        self.all || (self.public && is_public_route(route)) || self.ranges.overlaps(route)
    }
}

/// Whether a connector answers the queries of a rule's sources: the rule allows TCP or UDP to the internet through it,
/// or to its own DNS port. The latter serves apps with private addresses, whose clients need no access to the internet.
pub(crate) fn opens_resolver(rule: &IndexedRule, role: &ClassKey) -> bool {
    let is_via = rule.via.as_ref().is_none_or(|tags| role.words.intersects(tags));
    if !role.is_connector() {
        return false;
    }
    let traffic = || rule.traffic.iter().filter(|traffic| fits_protocol(traffic, &[6, 17]));
    let has_dns = |ports: &[PolicyPorts]| ports.iter().any(|ports| ports.contains(DNS_PORT));
    let (has_traffic, grants_dns) = (traffic().next().is_some(), traffic().any(|traffic| has_dns(&traffic.ports)));
    has_traffic
        && rule.targets.iter().any(|target| match &target.what {
            Destination::Anything | Destination::Internet => is_via,
            Destination::Owners(word) | Destination::Nets(word, _) => {
                rule.via.is_none() && role.words.contains(*word) && (grants_dns || has_dns(&target.ports))
            }
            Destination::Own => false,
        })
}

/// The apps of a class, in the order of the text. A connector uses none: it would ask itself.
pub(crate) fn apps_of_class(
    program: &IndexedDocument,
    table: &ClassRelations,
    classes: &ClassList,
    viewer: usize,
) -> PermittedApps {
    let mut connectors: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    let is_client = |clients: &BitSet| clients.contains(viewer) && !classes[viewer].role.is_connector();
    for (number, _) in table.connectors.resolvers.iter().filter(|(_, clients)| is_client(clients)) {
        let class = &classes[*number];
        class.role.apps.iter().for_each(|app| connectors.entry(app).or_default().extend(class.members.iter()));
    }
    let apps = connectors.into_iter().map(|(app, mut nodes)| {
        nodes.sort_unstable();
        (program.apps[app].clone(), nodes)
    });
    apps.collect()
}
