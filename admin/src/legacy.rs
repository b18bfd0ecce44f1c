//! Paths Headscale had once and consoles still ask for: `/machine` (until 0.22) and `/routes` (until 0.25).
//!
//! Each calls the current operation. Replies have a `Deprecation` header (RFC 9745).

use std::collections::BTreeSet;

use api::{
    Empty,
    types::{self, Node},
};
use axum::{
    Extension, Json as Reply, Router,
    extract::Request,
    http::{HeaderValue, header::HeaderName},
    middleware::{self, Next},
    response::Response,
};
use ipnet::IpNet;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};
use state_machine::{
    Command, NodeId, State, Timestamp,
    access::Scope::{Devices, Routes},
};

use crate::{
    caller::Caller,
    context::Api,
    logins::v1 as logins,
    nodes::{
        pages::{self, NodeListQuery},
        v1 as nodes,
    },
    permission::{read, write},
    request::{Json, Path, Query, Shared, StrictJson, number},
    route::{self, Route, V1, routes},
    status::ApiError,
};

type Prefixes = BTreeSet<IpNet>;

/// Paths that Headscale has removed.
pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/machine" => machines, read(Devices).delegated();
    POST "/api/v1/machine/register" => register, write(Devices).delegated();
    GET "/api/v1/machine/{id}" => machine, read(Devices).own();
    DELETE "/api/v1/machine/{id}" => nodes::delete, write(Devices).own();
    POST "/api/v1/machine/{id}/tags" => tags, write(Devices).delegated();
    POST "/api/v1/machine/{id}/expire" => expire, write(Devices).own();
    POST "/api/v1/machine/{id}/rename/{name}" => rename, write(Devices).own();
    POST "/api/v1/machine/{id}/user" => give, write(Devices).delegated();
    GET "/api/v1/machine/{id}/routes" => routes_of, read(Routes).own();
    GET "/api/v1/node/{id}/routes" => routes_of, read(Routes).own();
    GET "/api/v1/routes" => all_routes, read(Routes);
    POST "/api/v1/routes/{id}/enable" => enable, write(Routes);
    POST "/api/v1/routes/{id}/disable" => disable, write(Routes);
    DELETE "/api/v1/routes/{id}" => forget, write(Routes);
};

pub(crate) fn router() -> Router<Api> {
    route::router(V1, ROUTES).layer(middleware::from_fn(mark))
}

/// 2023-09-01, when Headscale took the first of them away, as RFC 9745 writes it.
const GONE_SINCE: HeaderValue = HeaderValue::from_static("@1693526400");

async fn mark(request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    tracing::debug!(path, "a console is using a deprecated API path");
    let mut response = next.run(request).await;
    response.headers_mut().insert(HeaderName::from_static("deprecation"), GONE_SINCE);
    response
}

/// Go's zero time, by which Headscale said "never" while it had these paths.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// A node as scripts for `/machine` read it. Times are whole seconds: jq's `fromdateiso8601` takes no fraction, and
/// Python before 3.11 only three or six digits.
fn machine_from(node: Node) -> Value {
    let whole = |time: Option<Timestamp>| time.map(|time| Timestamp(time.0 / 1000 * 1000));
    let (expiry, last_seen, created_at) = (whole(node.expiry), whole(node.last_seen), whole(node.created_at));
    let mut machine = serde_json::json!(Node { expiry, last_seen, created_at, ..node });
    if expiry.is_none() {
        machine["expiry"] = NEVER.into();
    }
    machine
}

/// Reply around one node, under the name it had.
#[derive(Serialize)]
pub(crate) struct MachineReply {
    machine: Value,
}

type OneMachine = Result<Reply<MachineReply>, ApiError>;

fn renamed(Reply(reply): Reply<types::OneNode>) -> Reply<MachineReply> {
    Reply(MachineReply { machine: machine_from(reply.node) })
}

async fn machines(Shared(api): Shared<Api>, query: Query<NodeListQuery>) -> Result<Response, ApiError> {
    Ok(pages::asked(api.read(&query).await?, &query, api.now())?.written_as("machines", machine_from))
}

async fn machine(shared: Shared<Api>, id: Path<String>, query: Query) -> OneMachine {
    nodes::one(shared, id, query).await.map(renamed)
}

async fn register(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    query: Query<logins::RegisterQuery>,
    request: Json<logins::LoginRequest>,
) -> OneMachine {
    logins::register_by_key(shared, caller, query, request).await.map(renamed)
}

async fn tags(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    id: Path<String>,
    request: StrictJson<nodes::SetTagsRequest>,
) -> OneMachine {
    nodes::set_tags(shared, caller, id, request).await.map(|Reply(output)| renamed(Reply(output.reply)))
}

async fn expire(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    id: Path<String>,
    query: Query<nodes::ExpireNodeRequest>,
    request: Json<nodes::ExpireNodeRequest>,
) -> OneMachine {
    nodes::expire(shared, caller, id, query, request).await.map(renamed)
}

async fn rename(shared: Shared<Api>, caller: Extension<Caller>, names: Path<(String, String)>) -> OneMachine {
    nodes::rename(shared, caller, names).await.map(renamed)
}

async fn give(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    id: Path<String>,
    query: Query<nodes::MoveNodeRequest>,
    request: Json<nodes::MoveNodeRequest>,
) -> OneMachine {
    nodes::move_to_user(shared, caller, id, query, request).await.map(|Reply(output)| renamed(Reply(output.reply)))
}

/// One prefix at one node, as a row of its own.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LegacyRoute {
    #[serde(with = "types::Id")]
    id: u64,
    node: Node,
    /// The same, for consoles before 0.23.
    machine: Value,
    prefix: String,
    advertised: bool,
    enabled: bool,
    is_primary: bool,
    #[serde(with = "types::Moment")]
    created_at: Option<Timestamp>,
    #[serde(with = "types::Moment")]
    updated_at: Option<Timestamp>,
    #[serde(with = "types::Moment")]
    deleted_at: Option<Timestamp>,
}

/// Reply around routes.
#[derive(Serialize)]
pub(crate) struct LegacyRoutesReply {
    routes: Vec<LegacyRoute>,
}

/// A route's number: the same at every member and after every restart, as long as node and prefix are. 48 bits, so that
/// JavaScript keeps it.
pub(crate) fn route_id(node: NodeId, prefix: &IpNet) -> u64 {
    let hash = Sha256::digest(format!("{node} {prefix}"));
    hash[..6].iter().fold(0, |id, byte| id << 8 | u64::from(*byte)).max(1)
}

fn of_node(state: &State, node: &state_machine::Node) -> Vec<LegacyRoute> {
    let shown = nodes::view(state, node, state.now());
    let known: BTreeSet<IpNet> = node.hostinfo.routable_ips.union(&node.approved_routes).copied().collect();
    let row = |prefix: IpNet| {
        let served = shown.subnet_routes.contains(&prefix.to_string());
        LegacyRoute {
            id: route_id(node.id, &prefix),
            node: shown.clone(),
            machine: machine_from(shown.clone()),
            prefix: prefix.to_string(),
            advertised: node.hostinfo.routable_ips.contains(&prefix),
            enabled: node.approved_routes.contains(&prefix),
            // Exit routes have no primary.
            is_primary: served && prefix.prefix_len() > 0,
            created_at: Some(node.created_at),
            updated_at: Some(node.created_at),
            deleted_at: None,
        }
    };
    known.into_iter().map(row).collect()
}

async fn all_routes(Shared(api): Shared<Api>, query: Query) -> Result<Reply<LegacyRoutesReply>, ApiError> {
    let state = api.read(&query).await?;
    Ok(Reply(LegacyRoutesReply { routes: state.nodes().values().flat_map(|node| of_node(&state, node)).collect() }))
}

async fn routes_of(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<LegacyRoutesReply>, ApiError> {
    let state = api.read(&query).await?;
    let node = nodes::find(&state, &id)?;
    Ok(Reply(LegacyRoutesReply { routes: of_node(&state, node) }))
}

async fn enable(shared: Shared<Api>, caller: Extension<Caller>, id: Path<String>) -> Result<Reply<Empty>, ApiError> {
    change(shared, caller, id, |routes| (routes, BTreeSet::new())).await
}

async fn disable(shared: Shared<Api>, caller: Extension<Caller>, id: Path<String>) -> Result<Reply<Empty>, ApiError> {
    change(shared, caller, id, |routes| (BTreeSet::new(), routes)).await
}

/// A route its node still offers comes back by itself; what can be taken away is the approval.
async fn forget(shared: Shared<Api>, caller: Extension<Caller>, id: Path<String>) -> Result<Reply<Empty>, ApiError> {
    disable(shared, caller, id).await
}

async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    to_approve_and_withdraw: fn(Prefixes) -> (Prefixes, Prefixes),
) -> Result<Reply<Empty>, ApiError> {
    let id = number("route", &id)?;
    let state = api.current().await?;
    let found = state.nodes().values().find_map(|node| {
        let known = node.hostinfo.routable_ips.union(&node.approved_routes);
        known.copied().find(|prefix| route_id(node.id, prefix) == id).map(|prefix| (node, prefix))
    });
    let (node, prefix) =
        found.ok_or_else(|| ApiError::not_found(format!("route {id} not found; see: hsraft nodes list-routes")))?;
    let (approve, withdraw) = to_approve_and_withdraw(nodes::parse_routes(&[prefix.to_string()])?);
    api.propose(&caller, Command::EditRoutes { node: node.id, approve: Some(approve), withdraw: Some(withdraw) })
        .await?;
    Ok(Reply(Empty {}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_a_machine_are_whole_seconds_and_never_null() {
        assert_eq!(machine_from(Node::default())["expiry"], "0001-01-01T00:00:00Z");
        let time = Some(Timestamp(1_767_225_600_120));
        let machine = machine_from(Node { expiry: time, last_seen: time, created_at: time, ..Node::default() });
        for field in ["expiry", "lastSeen", "createdAt"] {
            assert_eq!(machine[field], "2026-01-01T00:00:00Z", "{field}");
        }
    }

    #[test]
    fn numbers_of_routes_stay() {
        let prefix: IpNet = "10.0.0.0/24".parse().unwrap();
        assert_eq!(route_id(NodeId(7), &prefix), route_id(NodeId(7), &prefix));
        assert_ne!(route_id(NodeId(7), &prefix), route_id(NodeId(8), &prefix));
        assert!(route_id(NodeId(7), &prefix) < 1 << 48);
    }
}
