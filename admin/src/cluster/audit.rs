//! `/api/v1/cluster/audit`: who changed what, when and from where.

use api::cluster::{AuditEntry, AuditPage, CHAIN_START};
use axum::Json as Reply;
use serde_json::value::RawValue;

use crate::{
    Api,
    request::{Query, Shared, number},
    status::ApiError,
};

/// Maximum number of entries per reply.
const ROWS_MAX: u64 = 1_000;

/// `GET /audit?after=&before=&limit=`: the latest, or the latest before a number, or what follows a number. `by`, `what`
/// and `object` pick records that hold the text there, `search` those that hold it anywhere, and `id` with `object` those
/// that changed exactly this object. Then rows between are missing, and the chain with them.
pub(crate) async fn list(Shared(api): Shared<Api>, query: Query) -> Result<Reply<AuditPage>, ApiError> {
    let state = api.read(&query).await?;
    let log = state.audit_log();
    let limit = query.get("limit").map(|text| number("row", text)).transpose()?.unwrap_or(ROWS_MAX).clamp(1, ROWS_MAX);
    let last = log.get_max().map_or(0, |(number, _)| *number);
    let first = log.get_min().map_or(0, |(number, _)| *number);
    let id = query.get("id");
    let names = if id.is_some() { ["by", "what", "search", ""] } else { ["by", "what", "search", "object"] };
    let filters: Vec<(&str, String)> =
        names.into_iter().filter_map(|name| Some((name, query.get(name)?.to_lowercase()))).collect();
    let changed = |record: &serde_json::Value, id: &str| {
        let object = query.get("object");
        let is_it =
            |change: &serde_json::Value| change["id"] == id && object.is_none_or(|object| change["object"] == object);
        record["changes"].as_array().is_some_and(|changes| changes.iter().any(is_it))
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
                    "search" => holds_anywhere(&record, wanted),
                    "object" => record["changes"].as_array().is_some_and(|changes| {
                        changes.iter().any(|change| holds(&change["object"], wanted) || holds(&change["id"], wanted))
                    }),
                    name => holds(&record[name], wanted),
                })
        }
    };
    let line = |row: &state_machine::AuditRow| {
        let before = log.get(&(row.number - 1)).map(|before| hex::encode(before.hash));
        let before = before.or_else(|| (row.number == 1).then(|| CHAIN_START.to_owned()));
        let record = RawValue::from_string(row.text.to_string()).ok()?;
        // The entry before the oldest one is deleted; only an earlier export contains its hash.
        Some(AuditEntry { before: before.unwrap_or_default(), hash: hex::encode(row.hash), record })
    };
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let rows: Vec<AuditEntry> = match query.get("after") {
        Some(after) => {
            let from = number("row", after)?.saturating_add(1);
            log.range(from..).filter(|(_, row)| fits(&row.text)).take(limit).filter_map(|(_, row)| line(row)).collect()
        }
        None => {
            let until = query.get("before").map(|text| number("row", text)).transpose()?.unwrap_or(u64::MAX);
            let latest = log.range(..until).rev().filter(|(_, row)| fits(&row.text)).take(limit);
            let mut rows: Vec<AuditEntry> = latest.filter_map(|(_, row)| line(row)).collect();
            rows.reverse();
            rows
        }
    };
    Ok(Reply(AuditPage { first, last, rows }))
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
