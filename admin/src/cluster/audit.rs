//! `/api/v1/cluster/audit`: who changed what, when and from where.

mod names;

use api::cluster::{AuditEntry, AuditPage, AuditRecord};
use axum::Json as Reply;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{
    context::Api,
    request::{Query, Shared, time_range},
    status::ApiError,
};

/// Maximum number of entries per reply.
const ROWS_MAX: u64 = 1_000;

/// Filters for the audit log. By default, the latest entries are listed. A filtered list has gaps, so its hash chain
/// cannot be verified.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct AuditQuery {
    /// Return the entries after this number.
    after: Option<u64>,
    /// Return the latest entries before this number.
    before: Option<u64>,
    /// Return the entries from this time on (RFC 3339).
    since: Option<String>,
    /// Return the entries up to this time (RFC 3339).
    until: Option<String>,
    /// The maximum number of entries, at most 1,000.
    limit: Option<u64>,
    /// Text to find in the name of the caller or of the user behind the caller's key.
    by: Option<String>,
    /// Text to find in the command.
    what: Option<String>,
    /// Text to find in the kind or id of a changed object. With `id`, the exact kind.
    object: Option<String>,
    /// The exact id of a changed object. The changes of a node include those of its attributes.
    id: Option<String>,
    /// Text to find anywhere in the entry.
    search: Option<String>,
    /// Include the names of the objects in the entries. `search` then also matches current names.
    names: bool,
}

/// `GET /audit`.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query<AuditQuery>) -> Result<Reply<AuditPage>, ApiError> {
    let state = api.read(&query).await?;
    let log = state.audit_log();
    let limit = query.limit.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX);
    let last = log.get_max().map_or(0, |(number, _)| *number);
    let first = log.get_min().map_or(0, |(number, _)| *number);
    let (id, object) = (query.id.as_deref(), query.object.as_deref());
    let filters = [("by", &query.by), ("what", &query.what), ("search", &query.search), ("object", &query.object)];
    let filters = filters.into_iter().filter(|(name, _)| id.is_none() || *name != "object");
    let filters: Vec<(&str, String)> =
        filters.filter_map(|(name, text)| Some((name, text.as_ref()?.to_lowercase()))).collect();
    let changed = |record: &serde_json::Value, id: &str| {
        let is_it = |change: &serde_json::Value| {
            let [kind, own] = ["object", "id"].map(|field| change[field].as_str().unwrap_or_default());
            (own == id && object.is_none_or(|object| kind == object))
                || (object == Some("node") && names::node_of_attribute(kind, own) == Some(id))
        };
        record["changes"].as_array().is_some_and(|changes| changes.iter().any(is_it))
    };
    let has_name = |record: &serde_json::Value, wanted: &str| {
        AuditRecord::deserialize(record).is_ok_and(|record| names::contain(&state, &record, wanted))
    };
    let fits = |text: &str| {
        // Most records are about other objects: they need not be read.
        if id.is_some_and(|id| !text.contains(id)) {
            return false;
        }
        (filters.is_empty() && id.is_none()) || {
            let record: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
            let holds = |value: &serde_json::Value, wanted: &str| {
                value.as_str().is_some_and(|text| text.to_lowercase().contains(wanted))
            };
            id.is_none_or(|id| changed(&record, id))
                && filters.iter().all(|(name, wanted)| match *name {
                    "search" => holds_anywhere(&record, wanted) || (query.names && has_name(&record, wanted)),
                    "object" => record["changes"].as_array().is_some_and(|changes| {
                        changes.iter().any(|change| holds(&change["object"], wanted) || holds(&change["id"], wanted))
                    }),
                    "by" => holds(&record["by"], wanted) || holds(&record["user"], wanted),
                    name => holds(&record[name], wanted),
                })
        }
    };
    let time = time_range(query.since.as_deref(), query.until.as_deref())?;
    let has_time = query.since.is_some() || query.until.is_some();
    let fits =
        |row: &state_machine::AuditRow| (!has_time || row.at().is_some_and(|at| time.contains(&at))) && fits(&row.text);
    let line = |row: &state_machine::AuditRow| {
        let before = state.audit_hash_before(row).map(hex::encode);
        let record = RawValue::from_string(row.text.to_string()).ok()?;

        Some(AuditEntry { before: before.unwrap_or_default(), hash: hex::encode(row.hash), record })
    };
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let rows: Vec<AuditEntry> = match query.after {
        Some(after) => {
            let from = after.saturating_add(1);
            log.range(from..).filter(|(_, row)| fits(row)).take(limit).filter_map(|(_, row)| line(row)).collect()
        }
        None => {
            let until = query.before.unwrap_or(u64::MAX);
            let latest = log.range(..until).rev().filter(|(_, row)| fits(row)).take(limit);
            let mut rows: Vec<AuditEntry> = latest.filter_map(|(_, row)| line(row)).collect();
            rows.reverse();
            rows
        }
    };
    let named = rows.iter().filter(|_| query.names);
    let named: Vec<AuditRecord> = named.filter_map(|row| serde_json::from_str(row.record.get()).ok()).collect();
    Ok(Reply(AuditPage { first, last, rows, names: names::of_records(&state, &named) }))
}

/// Whether a text stands in any value of a record; the text is in small letters.
fn holds_anywhere(value: &serde_json::Value, wanted: &str) -> bool {
    match value {
        serde_json::Value::String(text) => text.to_lowercase().contains(wanted),
        serde_json::Value::Array(values) => values.iter().any(|value| holds_anywhere(value, wanted)),
        serde_json::Value::Object(fields) => fields.values().any(|value| holds_anywhere(value, wanted)),
        _ => false,
    }
}
