//! `/api/v1/cluster/history`: what happened to the cluster.

use api::cluster::History;
use axum::Json as Reply;
use health::history::Filter;
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Severity, findings::FindingKind};

use crate::{
    context::Api,
    request::{Query, Shared, time_range},
    status::ApiError,
};

const ENTRIES_MAX: u64 = 1_000;

/// Filters for the history.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(crate) struct IncidentQuery {
    /// Leave out what had ended before this time (RFC 3339).
    since: Option<String>,
    /// Leave out what began after this time (RFC 3339).
    until: Option<String>,
    /// Only findings with this code.
    code: Option<String>,
    /// Only findings about this member, node or other object, by name.
    subject: Option<String>,
    /// The lowest severity. The default is `info`.
    severity: Option<Severity>,
    /// The maximum number of entries, at most 1,000. The latest are listed.
    limit: Option<u64>,
}

pub(crate) async fn list(Shared(api): Shared<Api>, query: Query<IncidentQuery>) -> Result<Reply<History>, ApiError> {
    if query.code.as_deref().is_some_and(|code| FindingKind::of(code).is_none()) {
        return Err(ApiError::invalid("code is not the code of a finding; see docs/reference/findings.md"));
    }
    let filter = Filter {
        time: time_range(query.since.as_deref(), query.until.as_deref())?,
        code: query.code.as_deref(),
        subject: query.subject.as_deref(),
        min_severity: query.severity.unwrap_or(Severity::Info),
        limit: query.limit.unwrap_or(ENTRIES_MAX).clamp(1, ENTRIES_MAX) as usize,
    };
    Ok(Reply(health::history::list(&*api.read(&query).await?, &filter, api.now())))
}
