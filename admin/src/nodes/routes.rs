//! `/api/v1/cluster/routes`: routes by prefix, with the nodes that offer them.

use std::collections::BTreeMap;

use axum::Json as Reply;
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Serialize;
use state_machine::{Node, State};

use crate::{
    context::Api,
    named::Named,
    request::{Query, Shared},
    status::ApiError,
};

/// A list of routes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RouteList {
    routes: Vec<RouteInfo>,
}

/// A route. `0.0.0.0/0` represents both the IPv4 and the IPv6 exit route.
#[derive(Debug, Serialize, JsonSchema)]
struct RouteInfo {
    prefix: IpNet,
    exit: bool,
    nodes: Vec<RouteNode>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct RouteNode {
    #[serde(flatten)]
    node: Named,
    online: bool,
    expired: bool,
    offered: bool,
    approved: bool,
    /// Whether the node currently carries the route's traffic.
    serves: bool,
    /// Whether the node would take over if the serving node failed.
    next: bool,
}

/// `GET /cluster/routes`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<RouteList>, ApiError> {
    let state = api.read(&query).await?;
    let mut nodes: BTreeMap<IpNet, Vec<&Node>> = BTreeMap::new();
    for node in state.nodes().values() {
        for route in node.hostinfo.routable_ips.union(&node.approved_routes) {
            nodes.entry(*route).or_default().push(node);
        }
    }
    let is_second_exit = |prefix: &IpNet| prefix.prefix_len() == 0 && matches!(prefix, IpNet::V6(_));
    nodes.retain(|prefix, _| !is_second_exit(prefix));
    Ok(Reply(RouteList { routes: nodes.into_iter().map(|(prefix, nodes)| route(&state, prefix, &nodes)).collect() }))
}

/// `nodes` are in the order of their ids, as [`State`] chooses among them.
fn route(state: &State, prefix: IpNet, nodes: &[&Node]) -> RouteInfo {
    let exit = prefix.prefix_len() == 0;
    let is_enabled = |node: &Node| node.enabled_routes().any(|route| route == prefix) && !state.is_expired(node.id);
    let serves = |node: &Node| match exit {
        true => is_enabled(node),
        false => state.is_primary(node.id, &prefix) && !state.is_expired(node.id),
    };
    let could_follow = |node: &&&Node| !exit && state.is_online(node.id) && is_enabled(node) && !serves(node);
    let next = nodes.iter().find(could_follow).map(|node| node.id);
    let view = |node: &&Node| RouteNode {
        node: Named::node(node),
        online: state.is_online(node.id),
        expired: state.is_expired(node.id),
        offered: node.hostinfo.routable_ips.contains(&prefix),
        approved: node.approved_routes.contains(&prefix),
        serves: serves(node),
        next: next == Some(node.id),
    };
    RouteInfo { prefix, exit, nodes: nodes.iter().map(view).collect() }
}
