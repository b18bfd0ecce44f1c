//! The keys and nodes that stay when a person or a key loses its access.

use api::types::ProgramKey;
use state_machine::{Node, Origin, State, UserId, counted};

pub(crate) const PRE_AUTH_KEY: &str = "pre-auth key";

/// The valid keys that a function selects by their origin and their own user.
pub(crate) fn program_keys(state: &State, is_meant: impl Fn(&Origin, Option<UserId>) -> bool) -> Vec<ProgramKey> {
    let row = |kind: &str, id: u64, prefix: &str, description: &str| ProgramKey {
        kind: kind.into(),
        id,
        prefix: prefix.into(),
        description: description.into(),
        expired: false,
    };

    let api_keys =
        state.api_keys().values().filter(|key| !key.is_expired(state.now()) && is_meant(&key.origin, key.user));
    let api_keys = api_keys.map(|key| {
        let client = if key.federation.is_some() { "federated identity" } else { "OAuth client" };
        row(if key.scopes.is_empty() { "API key" } else { client }, key.id.0, &key.prefix, &key.description)
    });
    let keys =
        state.pre_auth_keys().values().filter(|key| key.is_usable(state.now()) && is_meant(&key.origin, key.user));
    api_keys.chain(keys.map(|key| row(PRE_AUTH_KEY, key.id.0, &key.prefix, &key.description))).collect()
}

/// A warning for each key that outlives its creator.
pub(crate) fn still_valid(keys: &[ProgramKey], creator: &str) -> Vec<String> {
    keys.iter()
        .map(|key| {
            format!("{} {} (id {}) was created or changed by {creator} and stays valid", key.kind, key.prefix, key.id)
        })
        .collect()
}

/// One warning for the nodes that a function selects, if any of them has access.
pub(crate) fn nodes_with_access(state: &State, adder: &str, is_meant: impl Fn(&Node) -> bool) -> Option<String> {
    let nodes = state.nodes().values().filter(|node| is_meant(node) && !node.suspended && !state.is_expired(node.id));
    let names = Vec::from_iter(nodes.map(|node| node.given_name.as_str()));
    (!names.is_empty())
        .then(|| format!("{adder} added {} that can still connect: {}", counted(names.len(), "node"), names.join(", ")))
}

/// Warnings for all keys and nodes with such an origin.
pub(crate) fn all_from(state: &State, creator: &str, is_meant: impl Fn(&Origin) -> bool) -> Vec<String> {
    let mut warnings = still_valid(&program_keys(state, |origin, _| is_meant(origin)), creator);
    warnings.extend(nodes_with_access(state, creator, |node| is_meant(&node.origin)));
    warnings
}
