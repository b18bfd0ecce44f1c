//! The addresses of a node, and its approval.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use api::types::{Nodes, OneNode};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::Command;

use crate::{
    caller::Caller,
    context::Api,
    nodes,
    request::{Json, Path, Query, Shared, StrictJson},
    status::ApiError,
};

/// The new addresses, at most one for each family. The address of an omitted family is not changed.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetAddressesRequest {
    addresses: Vec<String>,
}

/// `POST /cluster/nodes/{id}/addresses`.
pub(crate) async fn set_addresses(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetAddressesRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let (ipv4, ipv6) = parse_addresses("node", &request.addresses)?;
    let node = nodes::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetNodeAddresses { node, ipv4, ipv6 }).await?;
    nodes::reply(&api.written(), node)
}

/// The addresses that a node or a service shall get: at most one of each family, in any order.
pub(crate) fn parse_addresses(owner: &str, texts: &[String]) -> Result<(Option<Ipv4Addr>, Option<Ipv6Addr>), ApiError> {
    let (mut ipv4, mut ipv6) = (None, None);
    for text in texts {
        let address: IpAddr = text.trim().parse().map_err(|_| {
            ApiError::invalid(format!("{text:?} is not an IP address; use an address such as 100.64.0.7"))
        })?;
        let twice = match address {
            IpAddr::V4(address) => ipv4.replace(address).is_some(),
            IpAddr::V6(address) => ipv6.replace(address).is_some(),
        };
        if twice {
            return Err(ApiError::invalid(format!("a {owner} can have only one IPv4 and one IPv6 address")));
        }
    }
    Ok((ipv4, ipv6))
}

/// Whether the node is approved.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["approved"]))]
pub(crate) struct ApproveNodeRequest {
    #[schemars(with = "bool")]
    approved: Option<bool>,
}

/// `POST /cluster/nodes/{id}/approval`.
pub(crate) async fn approve(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): Json<ApproveNodeRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let approved =
        request.approved.ok_or_else(|| ApiError::invalid("approved is missing; it must be true or false"))?;
    let node = nodes::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetNodeApproval { node, approved }).await?;
    nodes::reply(&api.written(), node)
}

/// `GET /cluster/nodes/waiting`: those that wait for an approval.
pub(crate) async fn waiting(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Nodes>, ApiError> {
    let state = api.read(&query).await?;
    let waiting = state.nodes().values().filter(|node| node.unapproved);
    Ok(Reply(Nodes { nodes: waiting.map(|node| nodes::view(&state, node, api.now())).collect(), next: None }))
}
