//! The tailnet in the types of the policy compiler.

use std::{collections::BTreeSet, sync::Arc};

use imbl::OrdMap;

use crate::{
    apply::Feature,
    model::{self, UserId},
    state::State,
};

/// A node for the policy, without the services that it hosts.
pub fn node(node: &model::Node, online: bool) -> policy::PolicyNode {
    policy::PolicyNode { posture: posture_attributes(node), ..without_posture(node, online) }
}

fn without_posture(node: &model::Node, online: bool) -> policy::PolicyNode {
    policy::PolicyNode {
        routes: node.enabled_routes().collect(),
        online,
        app_connector: node.hostinfo.is_app_connector(),
        ..owner(node)
    }
}

/// As much of a node as automatic approvers read. A tagged node has no user.
pub(crate) fn owner(node: &model::Node) -> policy::PolicyNode {
    policy::PolicyNode {
        id: node.id.0,
        user: node.user.filter(|_| !node.is_tagged()).map(|user| user.0),
        tags: node.tags.iter().cloned().collect(),
        ipv4: node.ipv4,
        ipv6: node.ipv6,
        ..policy::PolicyNode::default()
    }
}

/// A service for the policy.
pub fn service(service: &model::Service) -> policy::PolicyService {
    let (name, tags) = (service.name.clone(), service.tags.clone());
    policy::PolicyService { name, tags, ipv4: service.ipv4, ipv6: service.ipv6 }
}

fn posture_attributes(node: &model::Node) -> policy::PostureAttributes {
    let custom = node.attributes.iter().map(|(name, attribute)| (name.clone(), attribute.value.clone()));
    policy::PostureAttributes::new(&node.hostinfo.raw, custom.collect())
}

impl State {
    /// Users, services, nodes and primary routes. Reads all rows: for setting a policy, and for questions.
    pub fn inventory(&self) -> policy::Tailnet {
        self.inventory_by(State::inventory_node)
    }

    /// The users that a person means by an id, a name or an email address; a number is always an id.
    pub fn find_users(&self, text: &str) -> Vec<&Arc<model::User>> {
        if let Some(user) = text.parse().ok().and_then(|id| self.user(model::UserId(id))) {
            return vec![user];
        }
        let is_called = |user: &&Arc<model::User>| !text.is_empty() && (user.name == text || user.email == text);
        let exact = Vec::from_iter(self.users().values().filter(is_called));
        // As the policy compares names; the exact spelling still tells apart users from before that was checked.
        if exact.is_empty() { self.users_called(text).collect() } else { exact }
    }

    /// As much of [`State::inventory`] as this policy reads. Attributes for postures take half of the time.
    pub fn inventory_for(&self, policy: &policy::Policy) -> policy::Tailnet {
        self.inventory_by(if policy.has_postures() { State::inventory_node } else { State::node_without_posture })
    }

    fn inventory_by(&self, convert: fn(&State, &model::Node) -> policy::PolicyNode) -> policy::Tailnet {
        let included = self.nodes().values().filter(|row| !row.is_excluded());
        policy::Tailnet {
            nodes: included.map(|row| (row.id.0, Arc::new(convert(self, row)))).collect(),
            primaries: self.primaries().iter().map(|(route, node)| (*route, node.0)).collect(),
            regional_routers: self.inventory_regional_routers(),
            ..self.inventory_of_users()
        }
    }

    /// [`State::regional_routers`] for [`State::inventory`].
    pub fn inventory_regional_routers(&self) -> OrdMap<(u32, ipnet::IpNet), Vec<u64>> {
        let mut all = OrdMap::new();
        for (route, regions) in self.regional_routers() {
            for (region, routers) in regions.iter() {
                all.insert((*region, *route), routers.iter().map(|node| node.0).collect());
            }
        }
        all
    }

    /// As much of [`State::inventory`] as checking this policy needs.
    pub fn inventory_to_check(&self, policy: &policy::Policy) -> policy::Tailnet {
        if policy.checks_need_nodes() { self.inventory() } else { self.inventory_of_users() }
    }

    /// [`State::inventory`] without nodes.
    pub fn inventory_of_users(&self) -> policy::Tailnet {
        let users = self.users().values().map(|row| (row.id.0, Arc::new(self.inventory_user(row)))).collect();
        policy::Tailnet { users, services: self.inventory_services(), ..policy::Tailnet::default() }
    }

    /// The services for [`State::inventory`]. States share the map until a name, tag or address changes.
    pub fn inventory_services(&self) -> OrdMap<String, Arc<policy::PolicyService>> {
        self.indexes.policy_services.clone()
    }

    /// What postures read of a node: its Hostinfo and its custom attributes.
    pub fn posture_attributes(&self, node: &model::Node) -> policy::PostureAttributes {
        posture_attributes(node)
    }

    /// A user for [`State::inventory`].
    pub fn inventory_user(&self, row: &model::User) -> policy::PolicyUser {
        let mut taken_names = BTreeSet::new();
        if self.has(Feature::UniqueUserNames) {
            taken_names = row.name_keys();
            taken_names.retain(|name| self.users_called(name).next().is_some_and(|oldest| oldest.id < row.id));
        }
        policy::PolicyUser {
            id: row.id.0,
            name: row.name.clone(),
            email: row.email.clone(),
            provider_id: row.provider_id.clone(),
            groups: row.groups.clone(),
            role: self.role_in_policy(row),
            taken_names,
        }
    }

    /// Before users had roles, the first one was the owner and all others were administrators.
    pub fn role_in_policy(&self, row: &model::User) -> policy::UserRole {
        match self.has(Feature::UserRoles) {
            true => row.role.in_policy(),
            false if self.founder() == Some(row.id) => policy::UserRole::Owner,
            false => policy::UserRole::Admin,
        }
    }

    /// The first user.
    pub fn founder(&self) -> Option<UserId> {
        self.users().keys().next().copied()
    }

    /// A node for [`State::inventory`]; `None` while it is excluded: policies ignore it.
    pub fn in_inventory(&self, row: &model::Node) -> Option<policy::PolicyNode> {
        (!row.is_excluded()).then(|| self.inventory_node(row))
    }

    /// Converts a node. Policies ask only of routers whether they are online, so all other nodes are shown as online.
    pub fn inventory_node(&self, row: &model::Node) -> policy::PolicyNode {
        policy::PolicyNode { posture: posture_attributes(row), ..self.node_without_posture(row) }
    }

    fn node_without_posture(&self, row: &model::Node) -> policy::PolicyNode {
        let router = row.enabled_routes().next().is_some();
        let is_there = match self.has(Feature::ExpiredRoutersOffline) {
            true => self.is_online(row.id),
            false => self.is_connected(row.id),
        };
        let mut node = without_posture(row, !router || is_there);
        node.hosts = self.services_hosted_by(row.id).cloned().collect();
        node.app_connector &= self.has(Feature::AppConnectors);
        node
    }

    /// The current policy, parsed once; absent if none was set or if this program cannot read it (an older one may have
    /// accepted it).
    pub fn policy_in_force(&self) -> Option<&policy::Policy> {
        self.indexes.policy.get()
    }
}
