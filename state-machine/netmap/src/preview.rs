//! The effect of a policy, without a server: for `hsraft policy preview` and for comparing with captured maps.
//!
//! A scenario is a policy and a small tailnet in which all nodes are online. The oldest router is the primary, and
//! the oldest approved host of a service serves all nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use ::policy::{
    AttributeValue, CompiledPolicy, Policy, PolicyError, PolicyNode, PolicyUser, PostureAttributes, Tailnet, UserRole,
    is_exit_route,
};
use ipnet::IpNet;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use state_machine::{Role, Service, policy_input};

use crate::{
    capability, connectors, filter,
    node_routes::{self, NodeRoutes},
    services::{self, ServiceDetails},
    ssh,
};

/// A policy and a tailnet. Other fields of a scenario file are ignored.
#[derive(Debug, Deserialize)]
pub struct Scenario {
    /// HuJSON.
    policy: String,
    #[serde(default)]
    tailnet: ScenarioTailnet,
    #[serde(default)]
    users: Vec<ScenarioUser>,
    nodes: BTreeMap<String, ScenarioNode>,
    /// By name, with `svc:`.
    #[serde(default)]
    services: BTreeMap<String, ScenarioService>,
    /// Names, oldest first. Nodes that are not named are younger.
    #[serde(default)]
    creation_order: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
struct ScenarioTailnet {
    #[serde(default)]
    settings: ScenarioSettings,
}

#[derive(Debug, Default, Deserialize)]
struct ScenarioSettings {
    #[serde(default)]
    devices_auto_updates_on: bool,
}

#[derive(Debug, Deserialize)]
struct ScenarioUser {
    id: u64,
    name: String,
    #[serde(default)]
    email: String,
    /// If no user has one, the first is the owner and all others are administrators.
    #[serde(default)]
    role: Option<Role>,
}

#[derive(Debug, Deserialize)]
struct ScenarioNode {
    user: Option<String>,
    #[serde(default)]
    tags: Option<Vec<String>>,
    ipv4: Option<std::net::Ipv4Addr>,
    ipv6: Option<std::net::Ipv6Addr>,
    #[serde(default)]
    advertised_routes: Option<Vec<IpNet>>,
    #[serde(default)]
    approved_routes: Option<Vec<IpNet>>,
    /// The services that it offers.
    #[serde(default)]
    services: Vec<String>,
    #[serde(default)]
    app_connector: bool,
    /// What its client reports, for the `node:` attributes of postures: `OS`, `IPNVersion`, ….
    #[serde(default)]
    hostinfo: Map<String, Value>,
    /// Custom posture attributes, by their names with `custom:`.
    #[serde(default)]
    attributes: BTreeMap<String, AttributeValue>,
}

#[derive(Debug, Deserialize)]
struct ScenarioService {
    ipv4: Option<std::net::Ipv4Addr>,
    ipv6: Option<std::net::Ipv6Addr>,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    ports: Vec<String>,
    /// The nodes that an administrator has approved, by name.
    #[serde(default)]
    approved_hosts: Vec<String>,
}

/// The result for each node, by name: `packet_filter`, `peers`, `allowed_ips`, `primary_routes`, `ssh_rules` and
/// `cap_map`, as JSON; and `connector_domains` and `failed_postures` where a node has any. An invalid policy is refused.
pub fn preview(scenario: &Scenario) -> Result<Map<String, Value>, PolicyError> {
    let policy = Policy::parse(&scenario.policy)?.policy;
    let (tailnet, ids) = scenario.tailnet(&policy);
    policy.check(&tailnet)?;
    let compiled = CompiledPolicy::compile(&policy, tailnet);
    let entry = |name: &String, id: &u64| (name.clone(), preview_node(scenario, &compiled, &ids, *id));
    Ok(ids.iter().map(|(name, id)| entry(name, id)).collect())
}

impl Scenario {
    fn states_roles(&self) -> bool {
        self.users.iter().any(|user| user.role.is_some())
    }

    /// A service that the scenario defines.
    fn service(&self, name: &str) -> Service {
        let ScenarioService { ipv4, ipv6, tags, ports, .. } = &self.services[name];
        let (tags, ports) = (tags.clone(), ports.clone());
        Service { name: name.to_owned(), ipv4: *ipv4, ipv6: *ipv6, tags, ports, ..Service::default() }
    }

    /// The tailnet, and node name → id.
    fn tailnet(&self, policy: &Policy) -> (Tailnet, BTreeMap<String, u64>) {
        let ordered = self.creation_order.iter().filter(|name| self.nodes.contains_key(*name));
        let others = self.nodes.keys().filter(|name| !self.creation_order.contains(name));
        let ids: BTreeMap<String, u64> = ordered.chain(others).cloned().zip(1..).collect();
        let mut tailnet = Tailnet::default();
        let first = self.users.iter().map(|user| user.id).min();
        for user in &self.users {
            let role = match self.states_roles() {
                true => user.role.unwrap_or_default().in_policy(),
                false if Some(user.id) == first => UserRole::Owner,
                false => UserRole::Admin,
            };
            let row = PolicyUser {
                id: user.id,
                name: user.name.clone(),
                email: user.email.clone(),
                role,
                ..PolicyUser::default()
            };
            tailnet.users.insert(user.id, row.into());
        }
        if self.states_roles() {
            tailnet.resolve_shared_names();
        }
        let service = |name: &String| (name.clone(), Arc::new(policy_input::service(&self.service(name))));
        tailnet.services = self.services.keys().map(service).collect();
        for (name, node) in &self.nodes {
            let id = ids[name];
            let user = node.user.as_ref().and_then(|name| self.users.iter().find(|user| user.name == *name));
            let mut tags = node.tags.clone().unwrap_or_default();
            tags.sort();
            let user = user.filter(|_| tags.is_empty()).map(|user| user.id);
            let mut row =
                PolicyNode { id, user, tags, ipv4: node.ipv4, ipv6: node.ipv6, online: true, ..PolicyNode::default() };
            row.app_connector = node.app_connector;
            row.posture = PostureAttributes::new(&json!(node.hostinfo).to_string(), node.attributes.clone());
            let offered = tailnet.services.values().filter(|service| node.services.contains(&service.name));
            let hosted = offered.filter(|service| {
                row.is_tagged()
                    && (self.services[&service.name].approved_hosts.contains(name)
                        || policy.approves_service_host(service, &row))
            });
            row.hosts = hosted.map(|service| service.name.clone()).collect();
            let user = user.and_then(|user| tailnet.users.get(&user));
            row.routes = node.routes(|route| policy.auto_approves(&row, user.map(|user| &**user), route));
            for route in row.routes.iter().filter(|route| !is_exit_route(route)) {
                let serves = tailnet.primaries.get(route).is_none_or(|primary| id < *primary);
                if serves {
                    tailnet.primaries.insert(*route, id);
                }
            }
            tailnet.nodes.insert(id, row.into());
        }
        (tailnet, ids)
    }
}

impl ScenarioNode {
    /// Advertised and approved, by hand or by the policy.
    fn routes(&self, auto_approved: impl Fn(&IpNet) -> bool) -> Vec<IpNet> {
        let approved = self.approved_routes.as_deref().unwrap_or_default();
        let is_approved = |route: &&IpNet| approved.contains(route) || auto_approved(route);
        let advertised = self.advertised_routes.iter().flatten().filter(is_approved);
        let mut routes: Vec<IpNet> = advertised.map(IpNet::trunc).collect();
        routes.sort();
        routes.dedup();
        routes
    }
}

fn preview_node(scenario: &Scenario, compiled: &CompiledPolicy, ids: &BTreeMap<String, u64>, id: u64) -> Value {
    let node = &compiled.tailnet().nodes[&id];
    let attributes = compiled.attributes(id);
    let filters = parsed(&filter::page(&compiled.filter(id)));
    let ssh_policy = parsed(&ssh::page(&compiled.ssh(id)));
    let user = node.user.and_then(|user| compiled.tailnet().users.get(&user));
    let is_admin = !scenario.states_roles() || user.is_some_and(|user| user.role >= UserRole::Admin);
    let of_all = capability::default_set(scenario.tailnet.settings.devices_auto_updates_on, true);
    let mut capabilities = capability::of_node(&of_all, is_admin, &attributes);
    let only_ipv6 = node_routes::hides_ipv4(node.ipv6.is_some(), &attributes);
    let class = compiled.class_of(id).unwrap_or(u32::MAX);
    let accessible: Vec<Service> =
        compiled.services_of_class(class).iter().map(|one| scenario.service(&one.name)).collect();
    for service in &accessible {
        let addresses: Vec<_> = services::addresses(service, only_ipv6).collect();
        let details = serde_json::value::to_raw_value(&ServiceDetails::of(service, &addresses));
        capabilities.insert(format!("{}{}", services::SERVICE_PREFIX, service.label()), details.into_iter().collect());
    }
    let hosted: Vec<Service> = node.hosts.iter().map(|name| scenario.service(name)).collect();
    services::add_host_capability(&mut capabilities, hosted.iter(), only_ipv6);
    if node.app_connector {
        capabilities.entry(connectors::STORE_ROUTES.to_owned()).or_default();
    }
    let host_of = |service: &Service| {
        let host = compiled.tailnet().nodes.values().find(|host| host.hosts.contains(&service.name));
        host.filter(|_| !node.hosts.contains(&service.name)).map(|host| host.id)
    };
    let served: Vec<(&Service, Option<u64>)> = accessible.iter().map(|service| (service, host_of(service))).collect();
    let own = NodeRoutes::of_self(
        &node_routes::addresses(node, only_ipv6),
        &node.routes,
        node_routes::primaries_of(compiled, node),
    );
    let peers = ids.iter().filter(|(_, peer)| compiled.sees(id, **peer)).map(|(name, peer)| {
        let row = &compiled.tailnet().nodes[peer];
        // A node without an IPv4 address does not get those of others.
        let only_ipv6 = only_ipv6 || node_routes::hides_ipv4(row.ipv6.is_some(), &compiled.attributes(*peer));
        let mut routes = compiled.routes(id, *peer);
        let through_peer = served.iter().filter(|(_, host)| *host == Some(*peer));
        routes.extend(through_peer.flat_map(|(service, _)| services::addresses(service, only_ipv6)).map(IpNet::from));
        let view = NodeRoutes::of_peer(&node_routes::addresses(row, only_ipv6), &routes);
        let peer = json!({
            "allowed_ips": view.allowed_ips, "primary_routes": view.primary_routes, "cap_map": view.peer_capabilities(),
        });
        (name.clone(), peer)
    });
    let mut result = json!({
        "packet_filter": filters["base"],
        "peers": peers.collect::<Map<_, _>>(),
        "allowed_ips": own.allowed_ips,
        "primary_routes": own.primary_routes,
        "ssh_rules": ssh_policy["rules"],
        "cap_map": capabilities,
    });
    let domains = connector_domains(compiled, ids, class);
    if !domains.is_empty() {
        result["connector_domains"] = json!(domains);
    }
    let failures = compiled.posture_failures(id);
    if !failures.is_empty() {
        result["failed_postures"] = failures.into_iter().map(|failure| (failure.posture, failure.conditions)).collect();
    }
    result
}

/// Domain → the names of the connectors that resolve it for a class.
fn connector_domains<'a>(
    compiled: &CompiledPolicy,
    ids: &'a BTreeMap<String, u64>,
    class: u32,
) -> BTreeMap<String, BTreeSet<&'a String>> {
    let mut domains: BTreeMap<String, BTreeSet<&String>> = BTreeMap::new();
    for (app, permitted) in compiled.apps_of_class(class).iter() {
        let names: Vec<&String> = ids.iter().filter(|(_, id)| permitted.contains(id)).map(|(name, _)| name).collect();
        for domain in &app.domains {
            domains.entry(connectors::suffix_of(domain).to_owned()).or_default().extend(&names);
        }
    }
    domains
}

fn parsed(page: &[u8]) -> Value {
    serde_json::from_slice(page).expect("what this crate has written")
}
