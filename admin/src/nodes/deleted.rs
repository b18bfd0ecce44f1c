//! Deleted nodes that can be brought back.

use api::{
    Empty,
    types::{DeletedNode, DeletedNodes, OneNode, WithWarnings},
};
use axum::{Extension, Json as Reply};
use state_machine::{Command, NodeId, State};

use crate::{
    caller::Caller,
    context::Api,
    nodes,
    policy_warnings::new_policy_warnings,
    request::{Path, Query, Shared},
    status::ApiError,
};

/// By id, or the one of that name that was deleted last.
fn find(state: &State, text: &str) -> Result<NodeId, ApiError> {
    let (rows, text) = (state.deleted_nodes(), text.trim());
    let by_name = || rows.values().filter(|row| row.node.given_name == text).max_by_key(|row| row.deleted_at);
    let row = text.parse().ok().and_then(|id| rows.get(&NodeId(id))).or_else(by_name);
    row.map(|row| row.node.id).ok_or_else(|| {
        ApiError::not_found(format!("no deleted node {text:?} can be brought back; see: hsraft nodes deleted"))
    })
}

/// `GET /cluster/deleted-nodes`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<DeletedNodes>, ApiError> {
    let state = api.read(&query).await?;
    let mut nodes = Vec::from_iter(state.deleted_nodes().values().map(|row| {
        let node = &row.node;
        let addresses = [node.ipv4.map(|it| it.to_string()), node.ipv6.map(|it| it.to_string())];
        let user = node.user.filter(|_| !node.is_tagged()).and_then(|user| state.user(user));
        DeletedNode {
            id: node.id.to_string(),
            name: node.given_name.clone(),
            user: user.map(|user| user.name.clone()).unwrap_or_default(),
            user_id: user.map(|user| user.id.to_string()).unwrap_or_default(),
            tags: node.tags.iter().cloned().collect(),
            ip_addresses: addresses.into_iter().flatten().collect(),
            deleted_at: Some(row.deleted_at),
            kept_until: Some(row.kept_until()),
        }
    }));
    nodes.sort_by_key(|node| std::cmp::Reverse(node.deleted_at));
    Ok(Reply(DeletedNodes { nodes }))
}

/// `POST /cluster/nodes/{id}/undelete`.
pub(crate) async fn undelete(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<OneNode>, ApiError> {
    let state = api.current().await?;
    // A repetition with the same idempotency key finds the node back already.
    let node = find(&state, &id).or_else(|error| nodes::find(&state, &id).map(|node| node.id).map_err(|_| error))?;
    api.propose(&caller, Command::UndeleteNode { node }).await?;
    nodes::reply(&api.written(), node)
}

/// `POST /cluster/nodes/{id}/purge`. A name means the node that has it now, if there is one.
pub(crate) async fn purge(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<WithWarnings<Empty>>, ApiError> {
    let before = api.current().await?;
    let existing = nodes::find(&before, &id);
    let node = match (&existing, find(&before, &id)) {
        (Err(_), Ok(deleted)) => deleted,
        _ => nodes::find(&before, &id)?.id,
    };
    api.propose(&caller, Command::PurgeNode { node }).await?;
    let after = api.written();
    let of_lock = existing.map(|node| crate::lock::after_deletion(&after, node)).unwrap_or_default();
    Ok(Reply(WithWarnings { reply: Empty {}, warnings: [new_policy_warnings(&before, &after), of_lock].concat() }))
}
