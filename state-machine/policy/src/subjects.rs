//! What an alias can match: a node, a service, or a user or tag without nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use ipnet::IpNet;

use crate::{
    app_connector::{is_app_route, is_public_route},
    language::{
        alias::{Alias, DefinedNames},
        document::{Document, Rule, Target, Traffic},
        ports::{DEFAULT_PROTOCOLS, PolicyPorts},
    },
    posture,
    ranges::INTERNET,
    service::PolicyService,
    tailnet::{PolicyNode, PolicyUser, Tailnet, is_exit_route, is_tailnet, name_key},
};

/// One end of a connection.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PolicySubject {
    /// Absent for tagged nodes and for addresses outside the tailnet.
    pub user: Option<Arc<PolicyUser>>,
    pub tags: Vec<String>,
    pub addresses: Vec<IpAddr>,
    /// The name, if it is a service.
    pub service: Option<String>,
}

impl PolicySubject {
    pub fn of_node(tailnet: &Tailnet, node: &PolicyNode) -> PolicySubject {
        let user = node.user.filter(|_| !node.is_tagged()).and_then(|user| tailnet.users.get(&user).cloned());
        PolicySubject { user, tags: node.tags.clone(), addresses: node.addresses().collect(), service: None }
    }

    pub fn of_service(service: &PolicyService) -> PolicySubject {
        let (tags, addresses) = (service.tags.clone(), service.addresses().collect());
        PolicySubject { user: None, tags, addresses, service: Some(service.name.clone()) }
    }

    /// An address, and the node or service that has it.
    pub fn at(tailnet: &Tailnet, address: IpAddr) -> PolicySubject {
        let node = tailnet.node_at(address).map(|node| PolicySubject::of_node(tailnet, node));
        let owner = node.or_else(|| tailnet.service_at(address).map(|service| PolicySubject::of_service(service)));
        PolicySubject { addresses: vec![address], ..owner.unwrap_or_default() }
    }

    /// Whether only its address is known.
    pub fn is_address(&self) -> bool {
        self.user.is_none() && self.tags.is_empty() && self.service.is_none()
    }

    /// Whether postures apply to it as a source.
    pub fn has_posture(&self) -> bool {
        !self.is_address() || self.addresses.iter().any(posture::applies_to)
    }

    /// The nodes of the users that are meant, user by user. A user without nodes stands for itself.
    fn of_users(tailnet: &Tailnet, is_meant: impl Fn(&PolicyUser) -> bool) -> Vec<PolicySubject> {
        let users = tailnet.users.values().filter(|user| is_meant(user));
        let mut own: BTreeMap<u64, (&Arc<PolicyUser>, Vec<PolicySubject>)> =
            users.map(|user| (user.id, (user, Vec::new()))).collect();
        for node in tailnet.nodes.values().filter(|node| !node.is_tagged()) {
            if let Some((_, nodes)) = node.user.and_then(|user| own.get_mut(&user)) {
                nodes.push(PolicySubject::of_node(tailnet, node));
            }
        }
        let subjects = own.into_values().flat_map(|(user, nodes)| match nodes.is_empty() {
            true => vec![PolicySubject { user: Some(user.clone()), ..PolicySubject::default() }],
            false => nodes,
        });
        subjects.collect()
    }

    /// Everything that an alias matches. Users and tags without nodes count as well; an unknown user counts only if no
    /// users are known at all. Empty if the alias matches nobody.
    pub fn meant(names: &DefinedNames, tailnet: &Tailnet, alias: &Alias) -> Vec<PolicySubject> {
        match alias {
            Alias::Tag(tag) => {
                let nodes = tailnet.nodes.values().filter(|node| node.tags.contains(tag));
                let parties: Vec<PolicySubject> = nodes.map(|node| PolicySubject::of_node(tailnet, node)).collect();
                match parties.is_empty() {
                    true => vec![PolicySubject { tags: vec![tag.clone()], ..PolicySubject::default() }],
                    false => parties,
                }
            }
            Alias::Tagged => {
                let nodes = tailnet.nodes.values().filter(|node| node.is_tagged());
                nodes.map(|node| PolicySubject::of_node(tailnet, node)).collect()
            }
            Alias::Service(name) => vec![match tailnet.services.get(name) {
                Some(service) => PolicySubject::of_service(service),
                None => PolicySubject { service: Some(name.clone()), ..PolicySubject::default() },
            }],
            Alias::Nets(nets) => nets.nets.iter().map(|net| PolicySubject::at(tailnet, net.addr())).collect(),
            Alias::Wildcard => tailnet.nodes.values().map(|node| PolicySubject::of_node(tailnet, node)).collect(),
            Alias::User(name) if tailnet.users.is_empty() => {
                let email = if name.contains('@') { name.clone() } else { String::new() };
                let user = Arc::new(PolicyUser { name: name.clone(), email, ..PolicyUser::default() });
                vec![PolicySubject { user: Some(user), ..PolicySubject::default() }]
            }
            Alias::Group(group) if tailnet.users.is_empty() => {
                let members = names.groups.get(group).into_iter().flatten();
                members.flat_map(|member| PolicySubject::meant(names, tailnet, member)).collect()
            }
            Alias::Group(group) => {
                let (mut called, mut others) = (BTreeSet::new(), Vec::new());
                for member in names.groups.get(group).into_iter().flatten() {
                    match member {
                        Alias::User(name) => _ = called.insert(name_key(name)),
                        other => others.push(other),
                    }
                }
                PolicySubject::of_users(tailnet, |user| {
                    user.called().any(|name| called.contains(&name))
                        || others.iter().any(|member| means_user(names, member, user))
                })
            }
            alias => PolicySubject::of_users(tailnet, |user| means_user(names, alias, user)),
        }
    }

    /// Whether an alias matches this subject, except where that depends on the other end.
    pub fn is(&self, names: &DefinedNames, alias: &Alias) -> bool {
        match alias {
            Alias::Wildcard | Alias::AnyAddress => true,
            Alias::Internet => self.is_address() && self.addresses.iter().any(is_public),
            Alias::SelfNodes => false,
            Alias::Tag(tag) => self.tags.contains(tag),
            Alias::Tagged => !self.tags.is_empty() && self.service.is_none(),
            Alias::Service(name) => self.service.as_ref() == Some(name),
            Alias::Nets(nets) => self.addresses.iter().any(|address| nets.nets.containing(*address).is_some()),
            alias => self.user.as_ref().is_some_and(|user| means_user(names, alias, user)),
        }
    }

    /// Whether both are nodes of one user.
    pub fn shares_user(&self, other: &PolicySubject) -> bool {
        match (&self.user, &other.user) {
            (Some(a), Some(b)) => a.id == b.id && a.name == b.name,
            _ => false,
        }
    }

    /// Whether an alias matches this subject as a source: `*` is the tailnet and its subnet routes, not the internet.
    pub fn is_source(&self, document: &Document, tailnet: &Tailnet, alias: &Alias) -> bool {
        let inside = || {
            let is_behind = |node: &PolicyNode, address: &IpAddr| {
                let mut routes = node.routes.iter().filter(|route| !is_exit_route(route) && route.contains(address));
                routes.any(|route| !is_app_route(route) || !document.is_connector(node))
            };
            let known =
                |address: &IpAddr| is_tailnet(address) || tailnet.nodes.values().any(|node| is_behind(node, address));
            self.user.is_some() || !self.tags.is_empty() || self.addresses.iter().any(known)
        };
        self.service.is_none() && self.is(&document.names, alias) && (*alias != Alias::Wildcard || inside())
    }
}

/// Whether an alias matches a user.
pub(crate) fn means_user(names: &DefinedNames, alias: &Alias, user: &PolicyUser) -> bool {
    match alias {
        Alias::User(name) => user.is_called(name),
        Alias::Domain(domain) => user.domain().is_some_and(|own| own.to_lowercase() == domain.to_lowercase()),
        Alias::Group(group) => {
            names.groups.get(group).into_iter().flatten().any(|member| means_user(names, member, user))
        }
        Alias::OidcGroup(group) => user.groups.contains(group),
        Alias::Member => true,
        Alias::Role(role) => user.role.is_in(*role),
        _ => false,
    }
}

fn is_public(address: &IpAddr) -> bool {
    INTERNET.contains(*address)
}

/// Which parts of a rule match a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RuleMatch {
    pub source: bool,
    pub target: bool,
    /// For a target that matches.
    pub port: bool,
    pub protocol: bool,
    /// A router of the rule's `via` serves the target, or the rule has no `via`.
    pub via: bool,
    /// The source meets none of the rule's postures. [`match_rule`] knows no attributes and leaves it false.
    pub fails_posture: bool,
}

impl RuleMatch {
    pub fn all(self) -> bool {
        self.source && self.target && self.port && self.protocol && self.via && !self.fails_posture
    }

    /// How many parts match, other than the posture.
    pub fn count(self) -> usize {
        [self.source, self.target, self.port, self.protocol, self.via].into_iter().filter(|fits| *fits).count()
    }
}

/// A connection.
pub(crate) struct Connection<'a> {
    pub source: &'a PolicySubject,
    pub target: &'a PolicySubject,
    /// `None`: any port.
    pub port: Option<u16>,
    /// One of these is enough.
    pub protocols: &'a [u8],
    pub routers: ViaRequirement,
}

/// Which routers a rule with `via` needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ViaRequirement {
    /// None: `via` is ignored.
    Any,
    /// Existing ones; a tag without nodes counts as a router, because a policy may be written before the first machine
    /// joins.
    Expected,
    /// Existing ones.
    Present,
}

/// Compares a rule with a connection.
pub(crate) fn match_rule(document: &Document, tailnet: &Tailnet, rule: &Rule, connection: &Connection) -> RuleMatch {
    let names = &document.names;
    let mut fit = RuleMatch {
        source: rule.sources.iter().any(|alias| connection.source.is_source(document, tailnet, alias)),
        via: rule.via.is_empty(),
        ..RuleMatch::default()
    };
    // A grant of capabilities alone is compared once, and fits no protocol.
    for traffic in rule.traffic.iter().map(Some).chain(rule.traffic.is_empty().then_some(None)) {
        let protocol = traffic.is_some_and(|traffic| fits_protocol(traffic, connection.protocols));
        for target in &rule.targets {
            let own = || connection.source.shares_user(connection.target);
            let meant =
                if target.alias == Alias::SelfNodes { own() } else { connection.target.is(names, &target.alias) };
            let port = meant && traffic.is_none_or(|traffic| fits_port(traffic, target, connection.port));
            let via = is_routed_via(document, tailnet, &rule.via, &target.alias, connection);
            let this = RuleMatch { source: fit.source, target: meant, port, protocol, via, fails_posture: false };
            if this.count() > fit.count() {
                fit = this;
            }
        }
    }
    fit
}

/// Whether the traffic includes one of the protocols.
pub(crate) fn fits_protocol(traffic: &Traffic, protocols: &[u8]) -> bool {
    match traffic.protocol {
        Some(protocol) => protocols.contains(&protocol),
        None => protocols.iter().any(|protocol| DEFAULT_PROTOCOLS.contains(protocol)),
    }
}

/// Whether the traffic to the target includes the port; `None`: any port.
pub(crate) fn fits_port(traffic: &Traffic, target: &Target, port: Option<u16>) -> bool {
    let ports: &[PolicyPorts] = if target.ports.is_empty() { &traffic.ports } else { &target.ports };
    ports.iter().any(|ports| port.is_none_or(|port| ports.contains(port)))
}

/// Whether a router with one of the tags serves the target. A rule with `via` allows no connections to nodes of users
/// and tags, only to addresses behind its routers.
pub(crate) fn is_routed_via(
    document: &Document,
    tailnet: &Tailnet,
    via: &[String],
    alias: &Alias,
    connection: &Connection,
) -> bool {
    if via.is_empty() || connection.routers == ViaRequirement::Any {
        return true;
    }
    if connection.target.service.is_some() {
        return false;
    }
    let is_named = |address: &&IpAddr| match alias {
        Alias::Wildcard => true,
        Alias::Internet => is_public(address),
        Alias::Nets(nets) => nets.nets.containing(**address).is_some(),
        _ => false,
    };
    let mut addresses = connection.target.addresses.iter().filter(is_named);
    let has_tag = |node: &&Arc<PolicyNode>| node.tags.iter().any(|tag| via.contains(tag));
    let mut routers = tailnet.nodes.values().filter(has_tag).peekable();
    if connection.routers == ViaRequirement::Expected && routers.peek().is_none() {
        return addresses.next().is_some();
    }
    let routers: Vec<&Arc<PolicyNode>> = routers.collect();
    addresses.any(|address| {
        routers.iter().any(|router| {
            let is_connector = document.is_connector(router);
            let is_own = *alias != Alias::Internet && router.addresses().any(|own| own == *address);
            let is_covered = |route: &&IpNet| {
                route_covers(alias, route) || (is_connector && *alias == Alias::Internet && is_public_route(route))
            };
            let is_behind = |route: &IpNet| route.contains(address) && (!is_exit_route(route) || is_public(address));
            // A connector has the rule in its filter before it has learned a route.
            (is_own && is_connector && *alias == Alias::Wildcard)
                || router.routes.iter().filter(is_covered).any(|route| is_own || is_behind(route))
        })
    })
}

/// Whether a route covers a part of the alias.
fn route_covers(alias: &Alias, route: &IpNet) -> bool {
    match alias {
        Alias::Wildcard => true,
        Alias::Internet => is_exit_route(route),
        Alias::Nets(nets) => nets.nets.covers_route(route),
        _ => false,
    }
}
