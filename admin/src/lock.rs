//! `/api/v1/cluster/lock`: what operators see and decide of tailnet lock. Everything that is signed comes from nodes.

use std::collections::{BTreeMap, BTreeSet};

use api::lock::{LockKey, LockProblem, LockStatus, LockedNode};
use axum::{Extension, Json as Reply};
use state_machine::{Command, Node, State, UserId, tailnet_lock::KEYS_MAX};

use crate::{
    Api,
    access::{
        Scope::{Cluster, Devices},
        read, write,
    },
    auth::Caller,
    nodes::warnings::first_few,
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
        warnings: key_warnings(state),
    }
}

fn problems(state: &State) -> Vec<LockedNode> {
    let mut nodes = Vec::from_iter(state.nodes().values().filter_map(|node| LockedNode::of(state, node)));
    nodes.sort_by_key(|node| node.problem);
    nodes
}

/// Every node is behind for a moment after each update, so only the lock's own status shows that.
fn is_lasting(node: &LockedNode) -> bool {
    node.problem != LockProblem::NotCurrent
}

pub(crate) fn problem_of(state: &State, node: &Node) -> Option<LockedNode> {
    LockedNode::of(state, node).filter(is_lasting)
}

/// For `hsraft status`.
pub(crate) fn warnings(state: &State) -> Vec<String> {
    let nodes = Vec::from_iter(problems(state).into_iter().filter(is_lasting));
    let line = |node: &LockedNode| format!("node {} ({}): {}", node.id, node.name, node.text());
    let kinds = nodes.chunk_by(|one, next| one.problem == next.problem);
    // A provider offboards users, and keys expire, without a reply in which that could be said.
    let inactive = state.signing_nodes().filter(|node| state.active_node(node.id).is_err());
    let inactive =
        inactive.map(|node| format!("{} has lost its access, but {}", node.given_name, still_trusted(state, node)));
    let problems = kinds.flat_map(|nodes| first_few(nodes.iter().map(line)));
    problems.chain(first_few(inactive)).chain(key_warnings(state)).collect()
}

/// One for each key.
fn usable_signers(state: &State) -> Vec<&Node> {
    let nodes = Vec::from_iter(state.signing_nodes().filter(|node| state.active_node(node.id).is_ok()));
    // Any node can report a key, which is public. The oldest one is least likely to have copied it.
    BTreeMap::from_iter(nodes.into_iter().rev().map(|node| (node.nl_key, &**node))).into_values().collect()
}

fn key_warnings(state: &State) -> Vec<String> {
    let Some(chain) = state.lock().filter(|_| !state.is_subset()) else { return Vec::new() };
    let few = match usable_signers(state)[..] {
        [] => {
            Some("tailnet lock has no usable signing node, so no node can be signed; see docs/tailnet/lock.md".into())
        }
        [only] => Some(format!(
            "{} is the only usable signing node of tailnet lock; run on it, with the key of another node: tailscale \
             lock add KEY",
            only.given_name
        )),
        _ => None,
    };
    let count = chain.authority().keys.len();
    let many = (count >= KEYS_MAX * 3 / 4).then(|| {
        format!("tailnet lock trusts {count} of at most {KEYS_MAX} keys; remove those of old auth keys: tailscale lock remove KEY")
    });
    few.into_iter().chain(many).collect()
}

/// After a signing node was deleted.
pub(crate) fn after_deletion(state: &State, node: &Node) -> Vec<String> {
    if !is_signing(state, node) {
        return Vec::new();
    }
    [still_trusted(state, node)].into_iter().chain(key_warnings(state)).collect()
}

/// After these users have lost access or a role.
pub(crate) fn trusted_keys_of(state: &State, users: &BTreeSet<UserId>) -> Vec<String> {
    let nodes = state.signing_nodes().filter(|node| node.user.is_some_and(|user| users.contains(&user)));
    first_few(nodes.map(|node| still_trusted(state, node)))
}

/// Only the node says that the key is its own. One that names another node's key must not get that key removed.
fn still_trusted(state: &State, node: &Node) -> String {
    let (name, key) = (&node.given_name, node.nl_key.for_people());
    match state.signing_nodes().find(|other| other.nl_key == node.nl_key && other.machine_key != node.machine_key) {
        Some(other) => format!(
            "{name} and {} both report the trusted key {key} of tailnet lock as their own; before you remove it, see \
             which one has it with: tailscale lock status",
            other.given_name
        ),
        None => format!("the key of {name} is still trusted; run on a signing node: tailscale lock remove {key}"),
    }
}

pub(crate) fn is_signing(state: &State, node: &Node) -> bool {
    state.lock().is_some_and(|chain| chain.authority().trusts(&node.nl_key))
}

#[cfg(test)]
mod tests;
