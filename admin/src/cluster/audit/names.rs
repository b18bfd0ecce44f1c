//! Names for the ids in audit records. Records are hash-chained and cannot change, so names are looked up when read.

use std::collections::{BTreeMap, BTreeSet};

use api::cluster::{AuditChange, AuditRecord};
use serde_json::Value;
use state_machine::{ApiKeyId, MemberId, NodeId, PreAuthKeyId, State, UserId};

use crate::users;

/// Fields that hold ids, and the kind of object that they refer to.
const REFERENCES: [(&str, &str); 8] = [
    ("user", "user"),
    ("created_by_user", "user"),
    ("manages_users", "user"),
    ("pre_auth_key", "pre-auth key"),
    ("source", "node"),
    ("target", "node"),
    ("approved_hosts", "node"),
    ("used_by", "member"),
];

/// The names of what these records mention, by kind and id. `records` are in the order of the log.
pub(super) fn of_records(state: &State, records: &[AuditRecord]) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut names = BTreeMap::<String, BTreeMap<String, String>>::new();
    let mut insert = |(kind, id): (String, String), name| names.entry(kind).or_default().insert(id, name);
    let mut deleted = BTreeSet::new();
    for object in records.iter().flat_map(mentioned).collect::<BTreeSet<_>>() {
        match current_name(state, &object.0, &object.1) {
            Some(name) => _ = insert(object, name),
            None => _ = deleted.insert(object),
        }
    }
    // The record of a deletion has all fields, and follows the records that mention the object.
    let later = state.audit_log().range(records.first().map_or(0, |record| record.number)..);
    let mut deletions = later.filter(|(_, row)| row.text.contains(r#""after":null"#));
    while !deleted.is_empty()
        && let Some((_, row)) = deletions.next()
    {
        let changes = serde_json::from_str::<AuditRecord>(&row.text).map(|record| record.changes).unwrap_or_default();
        for (object, name) in changes.iter().flat_map(last_names) {
            if deleted.remove(&object) {
                insert(object, name);
            }
        }
    }
    names.values_mut().for_each(|names| names.retain(|_, name| !name.is_empty()));
    names
}

/// Whether the current name of something in a record contains this text, which is in lower case.
pub(super) fn contain(state: &State, record: &AuditRecord, wanted: &str) -> bool {
    let mut names = mentioned(record).into_iter().filter_map(|(kind, id)| current_name(state, &kind, &id));
    names.any(|name| name.to_lowercase().contains(wanted))
}

/// The kinds and ids in a record that can have a name.
fn mentioned(record: &AuditRecord) -> Vec<(String, String)> {
    let prefix = state_machine::Creator::key_prefix(&record.by);
    let mut found: Vec<(&str, &str)> = prefix.map(|prefix| ("caller", prefix)).into_iter().collect();
    for change in &record.changes {
        if ["user", "node", "pre-auth key", "api key", "member"].contains(&change.object.as_str()) {
            found.push((&change.object, &change.id));
        }
        found.extend(node_of_attribute(&change.object, &change.id).map(|node| ("node", node)));
        for fields in change.before.iter().chain(&change.after) {
            for (field, kind) in REFERENCES {
                let Some(value) = fields.get(field) else { continue };
                let ids = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                found.extend(ids.iter().filter_map(Value::as_str).map(|id| (kind, id)));
            }
        }
    }
    found.into_iter().map(|(kind, id)| (kind.to_owned(), id.to_owned())).collect()
}

/// The id of an attribute is that of its node, a slash, and its name.
pub(super) fn node_of_attribute<'a>(object: &str, id: &'a str) -> Option<&'a str> {
    id.split_once('/').filter(|_| object == "attribute").map(|(node, _)| node)
}

/// None if the object does not exist; empty for a caller without a description.
fn current_name(state: &State, kind: &str, id: &str) -> Option<String> {
    if kind == "caller" {
        return state.api_key_by_prefix(id).map(|key| key.description.clone());
    }
    let id = id.parse().ok()?;
    match kind {
        "user" => state.user(UserId(id)).map(|user| users::view(user).name),
        "node" => state.node(NodeId(id)).map(|node| node.given_name.clone()),
        "member" => state.member(MemberId(id)).map(|member| member.name.clone()),
        "api key" => state.api_keys().get(&ApiKeyId(id)).map(|key| key_name(&key.description, &key.prefix)),
        "pre-auth key" => state.pre_auth_key(PreAuthKeyId(id)).map(|key| key_name(&key.description, &key.prefix)),
        _ => None,
    }
}

/// What an object was called when this change deleted it.
fn last_names(change: &AuditChange) -> Vec<((String, String), String)> {
    let (Some(fields), None) = (&change.before, &change.after) else { return Vec::new() };
    let field = |name: &str| fields.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let (object, description, prefix) =
        ((change.object.clone(), change.id.clone()), field("description"), field("prefix"));
    match change.object.as_str() {
        "user" | "node" if !field("name").is_empty() => vec![(object, field("name"))],
        "pre-auth key" if !prefix.is_empty() => vec![(object, key_name(&description, &prefix))],
        "api key" if !prefix.is_empty() => {
            vec![(object, key_name(&description, &prefix)), (("caller".to_owned(), prefix), description)]
        }
        _ => Vec::new(),
    }
}

/// Anybody can give a key any description, so the prefix stays beside it.
fn key_name(description: &str, prefix: &str) -> String {
    if description.is_empty() { prefix.to_owned() } else { format!("{description} ({prefix})") }
}
