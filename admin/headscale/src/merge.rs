//! Compares an import with the rows that the cluster already has.
//!
//! Clients reconnect while an import still runs, and change their own rows; so rows are identified by what never
//! changes, and an import can be repeated. Only the ids of API keys may be changed: an administrator may have created a
//! key before the import.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use state_machine::{ApiKeyId, ImportedRows, Node, Service};

use crate::access::some_of;

/// Takes rows away that are in the cluster, and gives API keys free numbers. What was done otherwise than in the
/// database is the answer; a row that is another one there is an error, and then nothing may be sent.
pub fn merge(rows: &mut ImportedRows, here: &ImportedRows) -> Result<Vec<String>, String> {
    let users: BTreeMap<_, _> = here.users.iter().map(|user| (user.id, user)).collect();
    let names: BTreeMap<&str, _> = here.users.iter().map(|user| (user.name.as_str(), user.id)).collect();
    for user in &rows.users {
        match (users.get(&user.id), names.get(user.name.as_str())) {
            (Some(known), _) if known.created_at != user.created_at => {
                return Err(other("user", user.id, &user.name, &known.name));
            }
            (None, Some(id)) => {
                return Err(other("user", user.id, &user.name, &format!("{} with id {id}", user.name)));
            }
            _ => {}
        }
    }
    let nodes: BTreeMap<_, _> = here.nodes.iter().map(|node| (node.id, node)).collect();
    for node in &rows.nodes {
        if let Some(known) = nodes.get(&node.id).filter(|known| known.machine_key != node.machine_key) {
            return Err(other("node", node.id, &node.given_name, &known.given_name));
        }
    }
    let keys: BTreeMap<_, _> = here.pre_auth_keys.iter().map(|key| (key.id, key)).collect();
    for key in &rows.pre_auth_keys {
        if let Some(known) = keys.get(&key.id).filter(|known| known.prefix != key.prefix) {
            return Err(other("pre-auth key", key.id, &key.prefix, &known.prefix));
        }
    }
    let mut repairs = Vec::new();
    for node in rows.nodes.iter().filter(|node| nodes.get(&node.id).is_some_and(|known| known.tags != node.tags)) {
        let tags = Vec::from_iter(node.tags.iter().map(String::as_str)).join(",");
        repairs.push(format!(
            "node {} ({}) already exists in the cluster with different tags and is left unchanged; in Headscale it has \
             [{tags}]; to change its tags, run: hsraft nodes tag",
            node.id, node.given_name
        ));
    }
    rows.users.retain(|user| !users.contains_key(&user.id));
    rows.nodes.retain(|node| !nodes.contains_key(&node.id));
    rows.pre_auth_keys.retain(|key| !keys.contains_key(&key.id));

    let prefixes: BTreeSet<_> = here.api_keys.iter().map(|key| key.prefix.as_str()).collect();
    rows.api_keys.retain(|key| !prefixes.contains(key.prefix.as_str()));
    let taken: BTreeSet<_> = here.api_keys.iter().map(|key| key.id).collect();
    let mut last = here.api_keys.iter().chain(&rows.api_keys).map(|key| key.id.0).max().unwrap_or_default();
    for key in rows.api_keys.iter_mut().filter(|key| taken.contains(&key.id)) {
        last += 1;
        repairs.push(format!(
            "API key {} ({}) gets id {last}, because the cluster already has a key {}",
            key.id, key.prefix, key.id
        ));
        key.id = ApiKeyId(last);
    }
    Ok(repairs)
}

/// Fails if new nodes have the names or addresses of services, which nodes and services share.
pub fn check_services(nodes: &[Node], services: &[Service]) -> Result<(), String> {
    let addresses = |ipv4: Option<_>, ipv6: Option<_>| ipv4.map(IpAddr::V4).into_iter().chain(ipv6.map(IpAddr::V6));
    let by_name: BTreeMap<&str, _> = services.iter().map(|it| (api::services::label(&it.name), &it.name)).collect();
    let by_address: BTreeMap<IpAddr, _> =
        services.iter().flat_map(|it| addresses(it.ipv4, it.ipv6).map(|address| (address, &it.name))).collect();
    let mut conflicts = Vec::new();
    for node in nodes {
        let name = by_name.get(node.given_name.as_str()).map(|service| format!("the name of {service}"));
        let taken = addresses(node.ipv4, node.ipv6)
            .filter_map(|address| Some(format!("the address {address} of {}", by_address.get(&address)?)));
        let conflict = |what| format!("node {} ({}) has {what}", node.id, node.given_name);
        conflicts.extend(name.into_iter().chain(taken).map(conflict));
    }
    if conflicts.is_empty() {
        return Ok(());
    }
    Err(format!(
        "imported nodes conflict with services: {}; nothing was changed. Delete these services with hsraft services \
         delete, and create them again after the import",
        some_of(&conflicts)
    ))
}

fn other(what: &str, id: impl std::fmt::Display, theirs: &str, ours: &str) -> String {
    format!(
        "{what} {id} is {theirs:?} in the database and {ours:?} in the cluster, and an import preserves ids; nothing \
         was changed. Delete the conflicting object from the cluster, or import into a new cluster before you create \
         users, nodes or pre-auth keys there"
    )
}
