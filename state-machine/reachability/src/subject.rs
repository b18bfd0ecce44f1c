//! What a name in a question stands for.

use std::collections::BTreeSet;

use ipnet::IpNet;
use policy::Ranges;
use state_machine::{Node, State};

use super::{
    labels::{ALL, MEMBERS, group_members},
    network::Network,
    why::{AccessParty, find_one},
};

const NAME_BYTES_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Subject {
    /// With all that is behind them, and whether or not they can connect.
    pub nodes: BTreeSet<u64>,
    pub users: BTreeSet<u64>,
    pub services: BTreeSet<String>,
    /// Behind other routers.
    pub addresses: Ranges,
    /// Whether it names nodes by their owners.
    pub is_owner: bool,
    /// Leaves out what is behind `nodes`.
    pub is_without_routes: bool,
}

impl Subject {
    pub fn everything(state: &State, network: &Network) -> Subject {
        let tailnet = network.compiled.tailnet();
        let (users, services) = (tailnet.users.keys().copied().collect(), tailnet.services.keys().cloned().collect());
        Subject { users, services, ..Subject::of_nodes(state, |_| true) }
    }

    pub fn find(state: &State, network: &Network, name: &str) -> Result<Subject, String> {
        let (name, policy, tailnet) = (name.trim(), state.policy_in_force(), network.compiled.tailnet());
        if name.len() > NAME_BYTES_MAX {
            return Err(format!("a name can have at most {NAME_BYTES_MAX} bytes"));
        }
        let undefined = |list| format!("the policy does not define {name:?}; see: hsraft policy {list} list");
        Ok(match find_one(state, name) {
            Some(AccessParty::Node(node)) => Subject { nodes: [node.id.0].into(), ..Subject::default() },
            Some(AccessParty::Service(it, _)) => Subject { services: [it.name.clone()].into(), ..Subject::default() },
            Some(AccessParty::Address(address)) => Subject::of_addresses(state, network, &[address.into()]),
            None if name == ALL => Subject::everything(state, network),
            None if name == MEMBERS => Subject::of_users(state, tailnet.users.keys().copied().collect()),
            None if name.starts_with("group:") => {
                Subject::of_users(state, group_members(state, network).remove(name).ok_or_else(|| undefined("groups"))?)
            }
            None if name.starts_with("tag:") => {
                let tags = Vec::from_iter(name.split('+').map(str::to_owned));
                let mut subject = Subject::of_nodes(state, |node| {
                    node.tags.contains(name) || tags.iter().all(|tag| node.tags.contains(tag))
                });
                let services = tailnet.services.values().filter(|it| tags.iter().all(|tag| it.tags.contains(tag)));
                subject.services = services.map(|service| service.name.clone()).collect();
                let is_defined = policy.is_some_and(|policy| tags.iter().all(|tag| policy.has_tag(tag)));
                if !is_defined && subject.nodes.is_empty() && subject.services.is_empty() {
                    return Err(undefined("tag-owners"));
                }
                subject
            }
            None if let Ok(prefix) = name.parse() => {
                let prefix = api::prefixes::exact(prefix)?;
                Subject::of_addresses(state, network, &[prefix])
            }
            None => match (
                &state.find_users(name.trim_end_matches('@'))[..],
                policy.and_then(|it| it.addresses_named(name)),
            ) {
                ([user], _) => Subject::of_users(state, [user.id.0].into()),
                (_, Some(prefixes)) => Subject::of_addresses(state, network, prefixes),
                ([_, _, ..], _) => {
                    return Err(format!("{name:?} matches several users; use an email address or a node"));
                }
                _ => {
                    return Err(format!(
                        "{name:?} is not a node, user, group, tag, service or subnet; see: hsraft nodes list"
                    ));
                }
            },
        })
    }

    fn of_nodes(state: &State, is_meant: impl Fn(&Node) -> bool) -> Subject {
        let nodes = state.nodes().values().filter(|node| is_meant(node)).map(|node| node.id.0).collect();
        Subject { nodes, is_owner: true, ..Subject::default() }
    }

    fn of_users(state: &State, users: BTreeSet<u64>) -> Subject {
        let nodes =
            Subject::of_nodes(state, |node| !node.is_tagged() && node.user.is_some_and(|it| users.contains(&it.0)));
        Subject { users, ..nodes }
    }

    fn of_addresses(state: &State, network: &Network, prefixes: &[IpNet]) -> Subject {
        let addresses = Ranges::of(prefixes);
        let nodes = Subject::of_nodes(state, |node| {
            node.ipv4.is_some_and(|it| addresses.contains(it.into()))
                || node.ipv6.is_some_and(|it| addresses.contains(it.into()))
        });
        let services = network.compiled.tailnet().services.values();
        let services = services.filter(|it| it.addresses().any(|address| addresses.contains(address)));
        let services = services.map(|service| service.name.clone()).collect();
        Subject { services, addresses, is_owner: false, ..nodes }
    }

    /// Its nodes that cannot connect.
    pub fn omitted(&self, network: &Network) -> impl Iterator<Item = u64> {
        self.nodes.iter().copied().filter(|node| !network.clients.contains_key(node))
    }
}
