//! What maps contain about a node beside its row: one table that gives each fact with the inputs that it reads.
//!
//! The nodes to render again after a change follow from that table.

use std::{collections::BTreeSet, sync::Arc};

use ::policy::{Capabilities, CompiledPolicy, PolicyNode, UserRole};
use ipnet::IpNet;
use state_machine::{Affinity, LockInfo, Node, NodeId, State, Timestamp};

use crate::{
    atlas::changed_keys,
    connectors::Connector,
    feature_messages::describe_postures,
    node::node_fqdn,
    node_routes, profiles,
    service_hosts::{self, HostedService},
};

macro_rules! node_info {
    (|$state:ident, $policy:ident, $row:ident| $($(#[$doc:meta])* $name:ident: $kind:ty, from [$($input:ident),*] = $value:expr;)*) => {
        /// What maps contain about a node beside its row.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub(crate) struct NodeInfo {
            $($(#[$doc])* pub $name: $kind,)*
        }

        const INPUTS: &[Input] = &[$($(Input::$input,)*)*];

        impl NodeInfo {
            pub fn of($state: &State, $policy: &CompiledPolicy, $row: &Node) -> NodeInfo {
                NodeInfo { $($name: $value,)* }
            }

            /// Whether the facts that come from the policy are the same under this one.
            pub fn holds_under(&self, $state: &State, $policy: &CompiledPolicy, $row: &Node) -> bool {
                true $(&& (![$(Input::$input),*].contains(&Input::Policy) || self.$name == $value))*
            }
        }
    };
}

node_info! { |state, policy, row|
    /// The fully qualified name.
    name: String, from [Row, BaseDomain] = node_fqdn(state, row);
    /// The user id in maps.
    owner: u64, from [Row, User] = profiles::owner(state, row);
    online: bool, from [Presence, Expiry] = state.is_online(row.id);
    /// Only for nodes that are offline.
    last_seen: Option<Timestamp>, from [Presence, Expiry] = last_seen(state, row.id);
    expired: bool, from [Expiry] = state.is_expired(row.id);
    /// What it is told about tailnet lock.
    lock: Option<LockInfo>, from [Row, Lock] = state.lock_info(row);
    /// Advertised and approved routes.
    routes: Vec<IpNet>, from [Row] = row.enabled_routes().collect::<Vec<_>>();
    /// The subnet routes for which it is the primary.
    primary_routes: Vec<IpNet>, from [Row, Primaries] = state.primary_routes(row);
    /// Whether its user is an owner or an administrator.
    is_admin: bool, from [Row, User] = is_admin(state, row);
    /// The services of which it is a host, by name.
    hosted: Vec<HostedService>, from [Hosts, Services] = service_hosts::hosted_by(state, row.id);
    /// What decides its own host of each service.
    affinity: Affinity, from [Row, Presence] = state.affinity(row.id);
    /// What the policy is told about it ([`State::in_inventory`]).
    in_policy: Option<Arc<PolicyNode>>, from [Row, Presence, Expiry, Hosts, FeatureLevel] =
        policy.tailnet().nodes.get(&row.id.0).cloned();
    /// The class in the compiled policy.
    class: u32, from [Policy] = policy.class_of(row.id.0).unwrap_or(NO_CLASS);
    /// The attributes from the policy.
    attributes: Arc<Capabilities>, from [Policy] = policy.attributes(row.id.0);
    /// Whether the policy hides its IPv4 address.
    hides_ipv4: bool, from [Row, Policy] = node_routes::hides_ipv4(row.ipv6.is_some(), &policy.attributes(row.id.0));
    /// Present if it is a connector of an app.
    connector: Option<Connector>, from [Row, Presence, Expiry, Policy] = Connector::of(state, policy, row);
    /// The postures that keep it out of rules.
    failed_postures: Option<String>, from [Row, User, Policy] = describe_postures(&policy.posture_failures(row.id.0));
}

/// The class that sees nothing, and that nothing sees.
const NO_CLASS: u32 = u32::MAX;

/// A part of the state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Input {
    Row,
    Presence,
    Expiry,
    Primaries,
    User,
    /// Which services a node hosts.
    Hosts,
    /// The definitions and placements of those services.
    Services,
    BaseDomain,
    FeatureLevel,
    Lock,
    Policy,
}

impl Input {
    /// Adds the nodes for which it differs.
    fn add_changed(self, old: &State, new: &State, nodes: &mut BTreeSet<NodeId>) {
        match self {
            Input::Row => nodes.extend(changed_keys(old.nodes(), new.nodes())),
            Input::Presence => nodes.extend(changed_keys(old.presences(), new.presences())),
            Input::Expiry => nodes.extend(changed_keys(old.expired(), new.expired())),
            Input::Primaries => {
                for state in [old, new] {
                    let moved = changed_keys(old.primaries(), new.primaries());
                    nodes.extend(moved.filter_map(|route| state.primaries().get(&route)));
                    let moved = changed_keys(old.regional_routers(), new.regional_routers());
                    let regions = moved.filter_map(|route| state.regional_routers().get(&route));
                    nodes.extend(regions.flat_map(|regions| regions.values()).filter_map(|routers| routers.first()));
                }
            }
            Input::User => changed_keys(old.users(), new.users()).for_each(|user| {
                nodes.extend(old.nodes_of_user(user).chain(new.nodes_of_user(user)).map(|node| node.id));
            }),
            Input::Hosts => nodes.extend(changed_keys(old.hosts(), new.hosts()).map(|(node, _)| node)),
            Input::Services => {
                let placed = changed_keys(old.placements(), new.placements());
                for name in changed_keys(old.services(), new.services()).chain(placed) {
                    let offers = new.offers().range((name.clone(), NodeId(0))..=(name, NodeId(u64::MAX)));
                    nodes.extend(offers.map(|((_, node), ())| *node));
                }
            }
            Input::BaseDomain if old.settings().base_domain == new.settings().base_domain => {}
            Input::FeatureLevel if old.feature_level() == new.feature_level() => {}
            Input::Lock if old.has_same_lock(new) => {}
            Input::BaseDomain | Input::FeatureLevel | Input::Lock => nodes.extend(new.nodes().keys()),
            // The compiled policy names them when it is updated; after it is compiled again, `holds_under` does.
            Input::Policy => {}
        }
    }
}

/// The nodes for which an input differs.
pub(crate) fn changed_nodes(old: &State, new: &State) -> BTreeSet<NodeId> {
    let mut nodes = BTreeSet::new();
    let inputs: BTreeSet<Input> = INPUTS.iter().copied().collect();
    inputs.into_iter().for_each(|input| input.add_changed(old, new, &mut nodes));
    nodes
}

impl NodeInfo {
    /// The class by which it sees others. A node with an expired key learns nothing about the tailnet.
    pub fn viewer_class(&self) -> u32 {
        if self.expired { NO_CLASS } else { self.class }
    }

    /// Whether it offers to be an app connector, and the cluster supports them.
    pub fn offers_connector(&self) -> bool {
        self.in_policy.as_ref().is_some_and(|node| node.app_connector)
    }

    /// The user id that the node sees for itself.
    pub fn own_user(&self, row: &Node) -> u64 {
        profiles::self_user_id(self.owner, row)
    }
}

/// A connected node counts as seen until its key expired.
fn last_seen(state: &State, node: NodeId) -> Option<Timestamp> {
    let presence = state.presence(node).filter(|_| !state.is_online(node))?;
    presence.last_seen.max(state.expired().get(&node).copied().filter(|_| presence.online))
}

fn is_admin(state: &State, row: &Node) -> bool {
    let user = row.user.filter(|_| !row.is_tagged()).and_then(|user| state.user(user));
    user.is_some_and(|user| user.role.in_policy() >= UserRole::Admin)
}
