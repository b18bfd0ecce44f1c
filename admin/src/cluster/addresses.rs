//! `/api/v1/cluster/nodes` and `/users`: addresses and ranges that people choose, and nodes that wait for an approval.

use std::{collections::BTreeSet, net::IpAddr};

use api::{
    cluster::{UserRanges, UserRangesList},
    types::{Nodes, OneNode},
};
use axum::{Extension, Json as Reply, extract::Path};
use ipnet::IpNet;
use serde::Deserialize;
use state_machine::{Command, State};

use crate::{
    Api,
    auth::Caller,
    request::{Json, Query, Shared, StrictJson},
    status::ApiError,
    v1::{nodes, users},
};

/// The addresses that shall be, one of each family at most; a family that is not there stays as it is.
#[derive(Default, Deserialize)]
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
    let (mut ipv4, mut ipv6) = (None, None);
    for text in &request.addresses {
        let address: IpAddr = text
            .trim()
            .parse()
            .map_err(|_| ApiError::invalid(format!("{text:?} is not an address; write for example 100.64.0.7")))?;
        let twice = match address {
            IpAddr::V4(address) => ipv4.replace(address).is_some(),
            IpAddr::V6(address) => ipv6.replace(address).is_some(),
        };
        if twice {
            return Err(ApiError::invalid("a node has only one address of each family"));
        }
    }
    let node = nodes::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetNodeAddresses { node, ipv4, ipv6 }).await?;
    nodes::reply(&api.latest(), node)
}

/// Whether the node may come in.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ApproveNodeRequest {
    /// Required; its absence is an error.
    approved: Option<bool>,
}

/// `POST /cluster/nodes/{id}/approval`.
pub(crate) async fn approve(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): Json<ApproveNodeRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let approved = request.approved.ok_or_else(|| ApiError::invalid("approved is missing; it can be true or false"))?;
    let node = nodes::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetNodeApproval { node, approved }).await?;
    nodes::reply(&api.latest(), node)
}

/// `GET /cluster/nodes/waiting`: those that wait for an approval.
pub(crate) async fn waiting(Shared(api): Shared<Api>, query: Query) -> Result<Reply<Nodes>, ApiError> {
    let state = api.read(&query).await?;
    let waiting = state.nodes().values().filter(|node| node.unapproved);
    Ok(Reply(Nodes { nodes: waiting.map(|node| nodes::view(&state, node)).collect(), next: None }))
}

/// `GET /cluster/users/ranges`.
pub(crate) async fn ranges(Shared(api): Shared<Api>, query: Query) -> Result<Reply<UserRangesList>, ApiError> {
    let state = api.read(&query).await?;
    let users = state.users().values().filter(|user| !user.ranges.is_empty());
    Ok(Reply(UserRangesList { users: users.map(|user| view(user)).collect() }))
}

/// The ranges that shall be, all of them.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SetRangesRequest {
    ranges: Vec<String>,
}

/// `POST /cluster/users/{id}/ranges`.
pub(crate) async fn set_ranges(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetRangesRequest>,
) -> Result<Reply<UserRanges>, ApiError> {
    let read = |text: &String| {
        let alone = || text.trim().parse::<IpAddr>().ok().map(IpNet::from);
        let range = text.trim().parse::<IpNet>().ok().or_else(alone);
        range.ok_or_else(|| {
            ApiError::invalid(format!(
                "{text:?} is not an address range; write for example \
                                                       100.64.8.0/24"
            ))
        })
    };
    let ranges = request.ranges.iter().map(read).collect::<Result<BTreeSet<IpNet>, ApiError>>()?;
    let user = users::find(&*api.current().await?, &id)?.id;
    api.propose(&caller, Command::SetUserRanges { user, ranges }).await?;
    let state: std::sync::Arc<State> = api.latest();
    let user = state.user(user).ok_or_else(|| ApiError::not_found("the user was deleted in the meantime"))?;
    Ok(Reply(view(user)))
}

fn view(user: &state_machine::User) -> UserRanges {
    UserRanges { user: user.name.clone(), ranges: user.ranges.iter().map(ToString::to_string).collect() }
}
