//! `/api/v1/cluster/lock`: what operators see and decide of tailnet lock. Everything that is signed comes from nodes.

use std::collections::{BTreeMap, BTreeSet};

use api::lock::{LockKey, LockStatus};
use axum::{Extension, Json as Reply};
use health::{
    lock::{of_keys, problems, still_trusted, usable_signers},
    texts,
};
use state_machine::{
    Command, Node, State, UserId,
    access::Scope::{Cluster, Devices},
};

use crate::{
    caller::Caller,
    context::Api,
    permission::{read, write},
    request::{Query, Shared},
    route::{Route, routes},
    status::ApiError,
};

pub(crate) const ROUTES: &[Route] = routes! {
    GET "/api/v1/cluster/lock" => show, read(Devices).own(), "LockStatus", "Show tailnet lock: the trusted keys, and the nodes that are locked out";
    POST "/api/v1/cluster/lock/allow" => allow, write(Cluster), "AllowLock", "Let an administrator's node enable tailnet lock; only for owners";
    POST "/api/v1/cluster/lock/disallow" => disallow, write(Cluster), "DisallowLock", "Withdraw the permission to enable tailnet lock; only for owners";
    POST "/api/v1/cluster/lock/reset" => reset, write(Cluster), "ResetLock", "Discard tailnet lock without a secret, which cuts off the nodes that enforce it; only for owners";
};

type StatusReply = Result<Reply<LockStatus>, ApiError>;

async fn show(Shared(api): Shared<Api>, query: Query) -> StatusReply {
    Ok(Reply(status(&*api.read(&query).await?)))
}

async fn allow(Shared(api): Shared<Api>, Extension(caller): Extension<Caller>) -> StatusReply {
    change(&api, &caller, Command::AllowLock { allowed: true }).await
}

async fn disallow(Shared(api): Shared<Api>, Extension(caller): Extension<Caller>) -> StatusReply {
    change(&api, &caller, Command::AllowLock { allowed: false }).await
}

async fn reset(Shared(api): Shared<Api>, Extension(caller): Extension<Caller>) -> StatusReply {
    change(&api, &caller, Command::ResetLock).await
}

async fn change(api: &Api, caller: &Caller, command: Command) -> StatusReply {
    api.propose(caller, command).await?;
    Ok(Reply(status(&api.written())))
}

fn status(state: &State) -> LockStatus {
    let trusted = state.lock().into_iter().flat_map(|chain| &chain.authority().keys);
    let mut keys = BTreeMap::from_iter(trusted.map(|key| {
        let auth_key =
            key.is_for_auth_key().then(|| api::terminal::clean_line(key.auth_key_prefix().unwrap_or_default()));
        (key.public, LockKey { key: key.public.for_people(), votes: key.votes, auth_key, ..LockKey::default() })
    }));
    for node in state.nodes().values() {
        keys.entry(node.nl_key).and_modify(|key| key.nodes.push(node.given_name.clone()));
        if let Some(key) = node.signature().and_then(|signature| keys.get_mut(&signature.signer)) {
            key.signed_nodes += 1;
        }
    }
    let mut keys = Vec::from_iter(keys.into_values());
    keys.sort_by_cached_key(|key| (key.nodes.is_empty(), key.nodes.clone()));
    LockStatus {
        allowed: state.is_lock_allowed(),
        enabled: state.lock().is_some(),
        head: state.lock().map(|chain| chain.head().to_string()).unwrap_or_default(),
        enforcing_nodes: state.nodes().values().filter(|node| node.lock_head.is_some()).count(),
        signing_nodes: usable_signers(state).len(),
        keys,
        nodes: problems(state),
        warnings: texts(of_keys(state)),
    }
}

/// After a signing node was deleted.
pub(crate) fn after_deletion(state: &State, node: &Node) -> Vec<String> {
    if !is_signing(state, node) {
        return Vec::new();
    }
    texts([still_trusted(state, node)].into_iter().chain(of_keys(state)))
}

/// After these users have lost access or a role.
pub(crate) fn trusted_keys_of(state: &State, users: &BTreeSet<UserId>) -> Vec<String> {
    let nodes = state.signing_nodes().filter(|node| node.user.is_some_and(|user| users.contains(&user)));
    texts(nodes.map(|node| still_trusted(state, node)))
}

pub(crate) fn is_signing(state: &State, node: &Node) -> bool {
    state.lock().is_some_and(|chain| chain.authority().trusts(&node.nl_key))
}

#[cfg(test)]
mod tests;
