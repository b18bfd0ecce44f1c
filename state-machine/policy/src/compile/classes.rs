//! Groups nodes into classes: all rules treat the nodes of a class the same.

use std::{collections::BTreeMap, sync::Arc};

use ipnet::IpNet;

use super::{bit_set::BitSet, indexed::IndexedDocument};
use crate::{
    app_connector::is_app_route,
    ranges::{INTERNET, Ranges},
    service::PolicyService,
    tailnet::{PolicyNode, Tailnet, is_exit_route},
};

/// The index of a class in one [`NodeClasses`].
pub(crate) type ClassId = u32;

/// Nodes with equal keys belong to one class.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClassKey {
    /// The aliases that match the node.
    pub words: BitSet,
    /// Only where rules distinguish users; 0 for tagged nodes.
    pub user: u64,
    pub tagged: bool,
    /// Routes that it serves or could serve, without a connector's app routes.
    pub routes: Vec<IpNet>,
    /// The same without exit routes.
    pub subnets: Ranges,
    pub is_exit: bool,
    /// Indexes in [`IndexedDocument::requirements`]: those that keep it out of a rule.
    pub unmet: BitSet,
    /// The services that it hosts.
    pub services: Vec<HostedService>,
    /// Indexes of the apps of which it is a connector.
    pub apps: BitSet,
    /// The prefixes in destinations that overlap one of its app routes, sorted. Rules can tell no more about them.
    pub app_destinations: Vec<IpNet>,
}

/// A service, and the aliases that match it. They are not aliases of the host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostedService {
    pub service: Arc<PolicyService>,
    pub words: BitSet,
}

impl ClassKey {
    pub fn is_connector(&self) -> bool {
        !self.apps.is_empty()
    }

    /// Whether a prefix in a destination overlaps one of its app routes.
    pub fn connects_to(&self, net: &IpNet) -> bool {
        self.app_destinations.binary_search(net).is_ok()
    }

    /// Whether it serves a subnet or app route that overlaps a prefix in a destination.
    pub fn routes_subnet(&self, net: &IpNet) -> bool {
        self.subnets.overlaps(net) || self.connects_to(net)
    }

    /// Those of the prefixes in a destination that lead through it, as a router or as an exit node.
    pub fn routed<'a>(&'a self, nets: &'a [IpNet]) -> impl Iterator<Item = IpNet> {
        let nets = if self.is_router() { nets } else { &[] };
        nets.iter().copied().filter(|net| self.routes_subnet(net) || (self.is_exit && INTERNET.overlaps(net)))
    }

    pub fn is_router(&self) -> bool {
        !self.routes.is_empty() || !self.app_destinations.is_empty()
    }

    /// Whether it meets the postures of a rule whose sources name it.
    pub fn meets(&self, requirement: Option<usize>) -> bool {
        requirement.is_none_or(|requirement| !self.unmet.contains(requirement))
    }
}

/// By [`ClassId`]. An update copies only the part that it changes.
pub(crate) type ClassList = imbl::Vector<NodeClass>;

/// One class.
#[derive(Clone, Debug)]
pub(crate) struct NodeClass {
    pub role: Arc<ClassKey>,
    /// Sorted.
    pub members: Arc<Vec<u64>>,
}

/// All classes, and the class of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeClasses {
    pub list: ClassList,
    /// How many classes have no members.
    pub empty: usize,
    /// Sorted by node.
    of_node: Arc<Vec<(u64, ClassId)>>,
    by_role: Arc<BTreeMap<Arc<ClassKey>, ClassId>>,
}

impl NodeClasses {
    pub fn new(program: &IndexedDocument, tailnet: &Tailnet) -> NodeClasses {
        let mut sorter = ClassKeyBuilder { program, tailnet, users: BTreeMap::new(), tags: BTreeMap::new() };
        let mut by_role: BTreeMap<Arc<ClassKey>, ClassId> = BTreeMap::new();
        let mut list: Vec<(Arc<ClassKey>, Vec<u64>)> = Vec::new();
        let mut of_node = Vec::with_capacity(tailnet.nodes.len());
        // Most nodes serve nothing and have no address in the rules: their owner and failed postures decide.
        let mut plain: BTreeMap<(Option<u64>, &[String], BitSet), ClassId> = BTreeMap::new();
        for (id, node) in &tailnet.nodes {
            let mut classify = || {
                *by_role.entry(Arc::new(sorter.role(node))).or_insert_with_key(|role| {
                    list.push((role.clone(), Vec::new()));
                    (list.len() - 1) as ClassId
                })
            };
            let serves = !node.routes.is_empty() || !node.hosts.is_empty() || node.app_connector;
            let class = match serves || program.has_literals(node) {
                true => classify(),
                false => *plain.entry((node.user, &node.tags, program.failed_postures(node))).or_insert_with(classify),
            };
            list[class as usize].1.push(*id);
            of_node.push((*id, class));
        }
        let list = list.into_iter().map(|(role, members)| NodeClass { role, members: Arc::new(members) }).collect();
        NodeClasses { list, empty: 0, of_node: Arc::new(of_node), by_role: Arc::new(by_role) }
    }

    pub fn of(&self, node: u64) -> Option<ClassId> {
        let at = self.of_node.binary_search_by_key(&node, |(id, _)| *id).ok()?;
        Some(self.of_node[at].1)
    }

    /// Updates the classes after some nodes changed; `before` is the tailnet that they were made for.
    pub fn moved(&self, program: &IndexedDocument, before: &Tailnet, tailnet: &Tailnet, nodes: &[u64]) -> ClassChange {
        let mut sorter = ClassKeyBuilder { program, tailnet, users: BTreeMap::new(), tags: BTreeMap::new() };
        let mut moved = ClassChange { classes: self.clone(), touched: BitSet::default(), reshaped: false };
        for id in nodes {
            let old = moved.classes.of(*id);
            let new = tailnet.nodes.get(id).map(|node| moved.class_of_role(sorter.role(node)));
            // Lists of sources have the addresses of a node, and those of SSH rules once for each tag.
            let listed = |tailnet: &Tailnet| tailnet.nodes.get(id).map(|node| (node.ipv4, node.ipv6, node.tags.len()));
            if old != new || listed(before) != listed(tailnet) {
                old.into_iter().chain(new).for_each(|class| moved.touched.insert(class as usize));
            }
            if old != new {
                moved.place(*id, old, new);
            }
        }
        moved
    }

    /// Nodes that serve routes or could, class by class.
    pub fn routers(&self) -> impl Iterator<Item = u64> + '_ {
        let routers = self.list.iter().filter(|class| !class.role.routes.is_empty() || class.role.is_connector());
        routers.flat_map(|class| class.members.iter().copied())
    }
}

/// The classes after an update.
pub(crate) struct ClassChange {
    pub classes: NodeClasses,
    /// Classes whose members, or members' addresses, may have changed.
    pub touched: BitSet,
    /// Whether a class was added, or lost its last member: then the relations between classes must be computed again.
    pub reshaped: bool,
}

impl ClassChange {
    fn class_of_role(&mut self, role: ClassKey) -> ClassId {
        let classes = &mut self.classes;
        if let Some(class) = classes.by_role.get(&role) {
            return *class;
        }
        let (role, class) = (Arc::new(role), classes.list.len() as ClassId);
        classes.list.push_back(NodeClass { role: role.clone(), members: Arc::default() });
        classes.empty += 1;
        Arc::make_mut(&mut classes.by_role).insert(role, class);
        class
    }

    fn place(&mut self, id: u64, old: Option<ClassId>, new: Option<ClassId>) {
        let classes = &mut self.classes;
        let of_node = Arc::make_mut(&mut classes.of_node);
        match (of_node.binary_search_by_key(&id, |(id, _)| *id), new) {
            (Ok(at), Some(new)) => of_node[at].1 = new,
            (Ok(at), None) => _ = of_node.remove(at),
            (Err(at), Some(new)) => of_node.insert(at, (id, new)),
            (Err(_), None) => {}
        }
        if let Some(old) = old {
            let members = Arc::make_mut(&mut classes.list[old as usize].members);
            members.retain(|member| *member != id);
            classes.empty += usize::from(members.is_empty());
            self.reshaped |= members.is_empty();
        }
        if let Some(new) = new {
            let members = Arc::make_mut(&mut classes.list[new as usize].members);
            classes.empty -= usize::from(members.is_empty());
            self.reshaped |= members.is_empty();
            let at = members.binary_search(&id).unwrap_or_else(|at| at);
            members.insert(at, id);
        }
    }
}

/// Computes class keys; caches those of owners.
struct ClassKeyBuilder<'a> {
    program: &'a IndexedDocument,
    tailnet: &'a Tailnet,
    users: BTreeMap<u64, BitSet>,
    tags: BTreeMap<Vec<String>, BitSet>,
}

impl ClassKeyBuilder<'_> {
    fn role(&mut self, node: &PolicyNode) -> ClassKey {
        let (program, tailnet) = (self.program, self.tailnet);
        let mut words = if node.is_tagged() {
            match self.tags.get(&node.tags) {
                Some(words) => words.clone(),
                None => {
                    let words = program.words_of_tags(&node.tags);
                    self.tags.insert(node.tags.clone(), words.clone());
                    words
                }
            }
        } else {
            let of_user = |user: u64| tailnet.users.get(&user).map(|user| program.words_of_user(user));
            let user = node.user.unwrap_or(0);
            self.users.entry(user).or_insert_with(|| of_user(user).unwrap_or_default()).clone()
        };
        program.add_literals(node, &mut words);
        let tagged = node.is_tagged();
        let user = if program.needs_user && !tagged { node.user.unwrap_or(0) } else { 0 };
        let unmet = program.unmet_requirements(&words, &program.failed_postures(node));
        let services = node.hosts.iter().filter_map(|name| tailnet.services.get(name));
        let services = services
            .map(|service| HostedService { service: service.clone(), words: program.words_of_service(service) })
            .collect();
        let apps = program.apps.iter().enumerate().filter(|(_, app)| app.has_connector(node));
        let apps: BitSet = apps.map(|(number, _)| number).collect();
        let (app_routes, routes): (Vec<IpNet>, Vec<IpNet>) =
            node.routes.iter().partition(|route| !apps.is_empty() && is_app_route(route));
        let routed = Ranges::of(&app_routes);
        let named = if routed.is_empty() { &[][..] } else { &program.destination_nets };
        let app_destinations = named.iter().filter(|net| routed.overlaps(net)).copied().collect();
        let subnets = Ranges::of(&Vec::from_iter(routes.iter().copied().filter(|route| !is_exit_route(route))));
        ClassKey {
            words,
            user,
            tagged,
            is_exit: node.is_exit(),
            routes,
            subnets,
            unmet,
            services,
            apps,
            app_destinations,
        }
    }
}
