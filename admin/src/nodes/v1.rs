//! `/api/v1/node`: the machines of the tailnet.

use std::{collections::BTreeSet, sync::Arc};

use api::{
    Empty,
    types::{self, Changes, Node, Nodes, OneNode, RegisterMethod, WithWarnings},
};
use axum::{Extension, Json as Reply, http::HeaderMap};
use ipnet::IpNet;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, NodeId, State, Timestamp};

use super::pages::{self, NodeListQuery};
use crate::{
    caller::Caller,
    context::Api,
    keys::pre_auth_keys,
    policy_warnings::new_policy_warnings,
    polled::{self, Polled},
    request::{Json, Path, Query, Shared, StrictJson, either},
    status::ApiError,
    users,
};

/// A node as the wire shows it.
pub(crate) fn view(state: &State, node: &state_machine::Node, now: Timestamp) -> Node {
    let user = match node.is_tagged() {
        true => Some(users::tagged_devices()),
        false => node.user.and_then(|id| state.user(id)).map(|user| users::view(user)),
    };
    let tags: Vec<String> = node.tags.iter().cloned().collect();
    Node {
        id: node.id.0,
        machine_key: node.machine_key.to_string(),
        node_key: node.node_key.to_string(),
        disco_key: if node.disco_key.is_zero() { String::new() } else { node.disco_key.to_string() },
        ip_addresses: addresses(node),
        name: node.hostname.clone(),
        user,
        // Consoles show null as 1970; Headscale answers the time of registration.
        last_seen: state.last_seen(node.id, now).or(Some(node.created_at)),
        expiry: node.expiry,
        pre_auth_key: node
            .pre_auth_key
            .and_then(|id| state.pre_auth_keys().get(&id))
            .map(|key| pre_auth_keys::view(state, key)),
        created_at: Some(node.created_at),
        register_method: match node.register_method {
            state_machine::RegisterMethod::AuthKey => RegisterMethod::AuthKey,
            state_machine::RegisterMethod::Cli => RegisterMethod::Cli,
            state_machine::RegisterMethod::Oidc => RegisterMethod::Oidc,
        },
        given_name: node.given_name.clone(),
        online: state.is_online(node.id),
        approved_routes: texts(&node.approved_routes),
        available_routes: texts(&node.hostinfo.routable_ips),
        subnet_routes: texts(&served(state, node)),
        forced_tags: tags.clone(),
        tags,
        valid_tags: Vec::new(),
        invalid_tags: Vec::new(),
        warnings: health::nodes::warnings(state, node),
        note: node.note.clone(),
        os: node.hostinfo.os.clone(),
        client_version: node.hostinfo.ipn_version.clone(),
    }
}

fn addresses(node: &state_machine::Node) -> Vec<String> {
    let v4 = node.ipv4.map(|address| address.to_string());
    let v6 = node.ipv6.map(|address| address.to_string());
    v4.into_iter().chain(v6).collect()
}

fn texts(routes: &BTreeSet<IpNet>) -> Vec<String> {
    routes.iter().map(ToString::to_string).collect()
}

/// What the node serves when it is there: subnet routes it is primary for, and its approved exit routes.
pub(super) fn served(state: &State, node: &state_machine::Node) -> BTreeSet<IpNet> {
    let routes = node.enabled_routes().filter(|_| !state.is_expired(node.id));
    routes.filter(|route| route.prefix_len() == 0 || state.is_primary(node.id, route)).collect()
}

/// Finds a node by id or given name.
pub(crate) fn find<'a>(state: &'a State, text: &str) -> Result<&'a Arc<state_machine::Node>, ApiError> {
    let by_id = text.trim().parse().ok().and_then(|id| state.node(NodeId(id)));
    by_id
        .or_else(|| state.node_by_name(text.trim()))
        .ok_or_else(|| ApiError::not_found(format!("node not found: {text:?}; see: hsraft nodes list")))
}

/// One node, as every change answers.
pub(crate) fn reply(state: &State, id: NodeId) -> Result<Reply<OneNode>, ApiError> {
    let node = state.node(id).ok_or_else(|| ApiError::not_found("node not found"))?;
    Ok(Reply(OneNode { node: view(state, node, state.now()) }))
}

/// `GET /node`.
pub(crate) async fn list(
    Shared(api): Shared<Api>,
    headers: HeaderMap,
    query: Query<NodeListQuery>,
) -> Result<Polled<Nodes>, ApiError> {
    let pages = pages::asked(api.read(&query).await?, &query, api.now())?;
    Ok(polled::answer(&headers, &pages.version(), || pages.written("nodes")))
}

/// The whole list that [`list`] streams.
pub(crate) async fn list_all(api: &Api, query: &Query<NodeListQuery>) -> Result<Vec<Node>, ApiError> {
    Ok(pages::asked(api.read(query).await?, query, api.now())?.collect())
}

/// `GET /node/{id}`.
pub(crate) async fn one(
    Shared(api): Shared<Api>,
    Path(id): Path<String>,
    query: Query,
) -> Result<Reply<OneNode>, ApiError> {
    let state = api.read(&query).await?;
    let id = find(&state, &id)?.id;
    let node = state.node(id).ok_or_else(|| ApiError::not_found("node not found"))?;
    Ok(Reply(OneNode { node: view(&state, node, api.now()) }))
}

/// `DELETE /node/{id}`.
pub(crate) async fn delete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let before = api.current().await?;
    let node = find(&before, &id)?;
    api.propose(&caller, Command::DeleteNode { node: node.id }).await?;
    let after = api.written();
    let warnings = [new_policy_warnings(&before, &after), crate::lock::after_deletion(&after, node)].concat();
    Ok(Reply(WithWarnings { reply: Empty {}, warnings }))
}

/// The complete list of tags for the node.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct SetTagsRequest {
    pub tags: BTreeSet<String>,
}

/// `POST /node/{id}/tags`.
pub(crate) async fn set_tags(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<SetTagsRequest>,
) -> Result<Reply<WithWarnings<OneNode>>, ApiError> {
    if request.tags.is_empty() {
        let state = shared.current().await?;
        let node = find(&state, &id)?;
        if node.tags.is_empty() {
            let Reply(reply) = reply(&state, node.id)?;
            return Ok(Reply(WithWarnings { reply, warnings: Vec::new() }));
        }
        return Err(ApiError::invalid(
            "cannot remove all tags: a tagged node has no user to fall back to; log in again on the node to assign it \
             to a user",
        ));
    }
    change_owner(shared, caller, &id, |node| Command::SetNodeTags { node, tags: request.tags }).await
}

async fn change_owner(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    id: &str,
    command: impl FnOnce(NodeId) -> Command,
) -> Result<Reply<WithWarnings<OneNode>>, ApiError> {
    let before = shared.current().await?;
    let Reply(reply) = change(shared.clone(), caller, id, command).await?;
    let after = shared.written();
    let mut warnings = new_policy_warnings(&before, &after);
    warnings.extend(health::nodes::ended_approvals(&before, &after, NodeId(reply.node.id)));
    Ok(Reply(WithWarnings { reply, warnings }))
}

/// The complete list of approved routes for the node.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct ApproveRoutesRequest {
    pub routes: Vec<String>,
}

/// `POST /node/{id}/approve_routes`.
pub(crate) async fn approve_routes(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    Json(request): StrictJson<ApproveRoutesRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let routes = parse_routes(&request.routes)?;
    change(shared, caller, &id, |node| Command::ApproveRoutes { node, routes }).await
}

/// Reads prefixes or single addresses. An exit node is offered for both families or not at all.
pub(crate) fn parse_routes(texts: &[String]) -> Result<BTreeSet<IpNet>, ApiError> {
    let mut routes = BTreeSet::new();
    for text in texts.iter().map(|text| text.trim()).filter(|text| !text.is_empty()) {
        let route = text.parse::<IpNet>().or_else(|_| text.parse().map(|address: std::net::IpAddr| address.into()));
        let route = route
            .map_err(|_| ApiError::invalid(format!("{text:?} is not a route; use a prefix such as 10.0.0.0/24")))?;
        routes.insert(api::prefixes::network_of(route).map_err(ApiError::invalid)?);
    }
    if routes.iter().any(|route| route.prefix_len() == 0) {
        routes.extend(["0.0.0.0/0", "::/0"].map(|text| text.parse::<IpNet>().expect("a prefix")));
    }
    Ok(routes)
}

/// The new expiry of the node key.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ExpireNodeRequest {
    #[serde(with = "types::Moment")]
    pub expiry: Option<Timestamp>,
    pub disable_expiry: bool,
}

/// `POST /node/{id}/expire`: now, or at `expiry`, or never. In the query as 0.29 has it, in the body as 0.30.
pub(crate) async fn expire(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    query: Query<ExpireNodeRequest>,
    Json(request): Json<ExpireNodeRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    if query.expiry.zip(request.expiry).is_some_and(|(one, other)| one != other) {
        return Err(ApiError::invalid("the query and the body have different expiries; send only one"));
    }
    let never = request.disable_expiry || query.disable_expiry;
    let expiry = match (query.expiry.or(request.expiry), never) {
        (Some(_), true) => return Err(ApiError::invalid("set an expiry or disable it, not both")),
        (None, true) => None,
        (at, false) => Some(at.unwrap_or_else(|| shared.now())),
    };
    change(shared, caller, &id, |node| Command::SetNodeExpiry { node, expiry }).await
}

/// `POST /node/{id}/rename/{name}`.
pub(crate) async fn rename(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path((id, name)): Path<(String, String)>,
) -> Result<Reply<OneNode>, ApiError> {
    change(shared, caller, &id, |node| Command::RenameNode { node, name }).await
}

/// The new note. An empty string removes the note.
#[derive(Default, Deserialize, JsonSchema)]
#[schemars(extend("required" = ["note"]))]
pub(crate) struct SetNoteRequest {
    #[schemars(with = "String")]
    note: Option<String>,
}

/// `POST /node/{id}/note`.
pub(crate) async fn set_note(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    Json(body): Json<SetNoteRequest>,
) -> Result<Reply<OneNode>, ApiError> {
    let note =
        body.note.ok_or_else(|| ApiError::invalid("note is missing; send an empty string to remove the note"))?;
    change(shared, caller, &id, |node| Command::SetNodeNote { node, note }).await
}

/// The new owner, by id or name.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct MoveNodeRequest {
    #[serde(with = "types::NameOrId")]
    pub user: String,
}

/// `POST /node/{id}/user`: gives the node to another user.
pub(crate) async fn move_to_user(
    shared: Shared<Api>,
    caller: Extension<Caller>,
    Path(id): Path<String>,
    query: Query<MoveNodeRequest>,
    Json(request): Json<MoveNodeRequest>,
) -> Result<Reply<WithWarnings<OneNode>>, ApiError> {
    let user = users::find(&*shared.current().await?, either(&query.user, &request.user))?.id;
    change_owner(shared, caller, &id, |node| Command::MoveNode { node, user }).await
}

/// The confirmation that the request requires.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct BackfillQuery {
    pub confirmed: bool,
}

/// `POST /node/backfillips?confirmed=true`: addresses for nodes that lack one.
pub(crate) async fn backfill(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    query: Query<BackfillQuery>,
) -> Result<Reply<Changes>, ApiError> {
    if !query.confirmed {
        return Err(ApiError::invalid("not confirmed, aborting; pass confirmed=true"));
    }
    let before = api.current().await?;
    api.propose(&caller, Command::BackfillAddresses { seed: api.seed() }).await?;
    Ok(Reply(Changes { changes: address_changes(&before, &api.written()) }))
}

fn address_changes(before: &State, after: &State) -> Vec<String> {
    let mut changes = Vec::new();
    for (id, node) in after.nodes() {
        let had = before.node(*id).map(|node| addresses(node)).unwrap_or_default();
        let has = addresses(node);
        let name = &node.given_name;
        changes.extend(
            has.iter()
                .filter(|address| !had.contains(address))
                .map(|address| format!("assigned {address} to node {id} ({name})")),
        );
        changes.extend(
            had.iter()
                .filter(|address| !has.contains(address))
                .map(|address| format!("removed {address} from node {id} ({name})")),
        );
    }
    changes
}

async fn change(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    id: &str,
    command: impl FnOnce(NodeId) -> Command,
) -> Result<Reply<OneNode>, ApiError> {
    let node = find(&*api.current().await?, id)?.id;
    api.propose(&caller, command(node)).await?;
    reply(&api.written(), node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_routes_travel_together() {
        let routes = parse_routes(&["10.1.2.3/8".into(), " ".into(), "::/0".into(), "192.0.2.7".into()]).unwrap();
        let texts: Vec<_> = routes.iter().map(ToString::to_string).collect();
        assert_eq!(texts, ["0.0.0.0/0", "10.0.0.0/8", "192.0.2.7/32", "::/0"]);
        assert!(parse_routes(&["everywhere".into()]).is_err());
        assert!(parse_routes(&[]).unwrap().is_empty());
    }
}
