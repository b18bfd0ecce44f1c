//! What the replicated state says about one connection, for its live diagnosis.

use std::net::IpAddr;

use api::policy::AccessExplanation;
use ipnet::IpNet;
use policy::is_exit_route;
use state_machine::{Node, State};

use super::{
    delivery::{node_at, service_at},
    network::{INTERNET, Network},
    subject::Subject,
    why::{self, AccessParty},
};

pub struct Connection<'a> {
    pub source: &'a Node,
    /// The node that gets the packets, or would if its route were usable.
    pub receiver: Option<&'a Node>,
    pub path: Path,
    /// None for a domain, and for a service that is not defined.
    pub address: Option<IpAddr>,
    pub policy: AccessExplanation,
}

/// How packets get to the destination.
#[derive(Clone, Copy, PartialEq)]
pub enum Path {
    Node,
    Subnet(IpNet),
    /// Only the source knows which one it has selected.
    ExitNode,
    Service,
    App,
    None,
}

impl<'a> Connection<'a> {
    pub fn find(
        state: &'a State,
        source: &str,
        destination: &str,
        protocol: Option<&str>,
    ) -> Result<Connection<'a>, String> {
        let node = match why::find_one(state, source) {
            Some(AccessParty::Node(node)) => Some(node),
            Some(AccessParty::Address(address)) => node_at(state, address),
            _ => None,
        };
        let node = node.ok_or_else(|| format!("the source {source:?} is not a node; see: hsraft nodes list"))?;
        let (network, (host, _)) = (Network::of(state), why::split_port(destination)?);
        if Subject::find(state, &network, host).is_ok_and(|subject| subject.is_owner) {
            return Err(format!("{host:?} stands for several nodes; name one of them, or use hsraft policy why"));
        }
        let policy = why::answer(state, &network, source, destination, protocol)?;
        let address = policy.destination.address.parse().ok();
        let through = || policy.through.iter().filter_map(|name| state.node_by_name(name)).map(|node| &**node);
        let (path, receiver) = match address {
            None if policy.apps.is_empty() => (Path::Service, None),
            None => (Path::App, through().next()),
            Some(address) if let Some(node) = node_at(state, address) => (Path::Node, Some(node)),
            Some(address) if service_at(state, address).is_some() => (Path::Service, through().next()),
            Some(address) if policy.allowed => {
                let routers = through().flat_map(|router| {
                    let (class, region) = (network.compiled.class_of(node.id.0), state.affinity(node.id).region);
                    let routes = class.map(|class| network.compiled.routes_for_class(class, region, router.id.0));
                    routes.into_iter().flatten().map(move |route| (route, router))
                });
                best_route(address, routers).unwrap_or((Path::ExitNode, None))
            }
            Some(address) => {
                let routers =
                    state.nodes().values().flat_map(|it| it.hostinfo.routable_ips.iter().map(|route| (*route, &**it)));
                best_route(address, routers)
                    .unwrap_or((if INTERNET.contains(address) { Path::ExitNode } else { Path::None }, None))
            }
        };
        if receiver.is_some_and(|receiver| receiver.id == node.id) {
            return Err(format!("this connection does not leave {}; name another source", node.given_name));
        }
        Ok(Connection { source: node, receiver, path, address, policy })
    }
}

fn best_route<'a>(
    address: IpAddr,
    routes: impl Iterator<Item = (IpNet, &'a Node)>,
) -> Option<(Path, Option<&'a Node>)> {
    let routes = routes.filter(|(route, _)| !is_exit_route(route) && route.contains(&address));
    let (route, router) = routes.max_by_key(|(route, it)| (it.approved_routes.contains(route), route.prefix_len()))?;
    Some((Path::Subnet(route), Some(router)))
}
