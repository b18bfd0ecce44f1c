//! The test writes of a drill, and its entry in the audit log.

use api::{Empty, cluster::DrillWrites};
use axum::{Extension, Json as Reply};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::{Command, DrillWriter};

use super::check_id;
use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Path, Query, Shared},
    status::ApiError,
};

/// One test write.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DrillWriteRequest {
    writer: u32,
    serial: u32,
}

pub async fn add(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(drill): Path<String>,
    Json(request): Json<DrillWriteRequest>,
) -> Result<Reply<Empty>, ApiError> {
    check_id(&drill)?;
    let DrillWriteRequest { writer, serial } = request;
    api.propose(&caller, Command::DrillWrite { drill, writer, serial }).await?;
    Ok(Reply(Empty {}))
}

/// Selects test writes.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct DrillWritesQuery {
    /// Only those of this writer.
    writer: Option<u32>,
}

pub async fn list(
    Shared(api): Shared<Api>,
    Path(drill): Path<String>,
    query: Query<DrillWritesQuery>,
) -> Result<Reply<DrillWrites>, ApiError> {
    let (mut writes, tag) = (DrillWrites::of(&*api.current().await?), DrillWriter::tag(&drill));
    writes.ranges.retain(|it| it.drill == tag && query.writer.is_none_or(|writer| writer == it.writer));
    Ok(Reply(writes))
}

/// How a drill ended.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
pub struct RecordDrillRequest {
    verdict: String,
}

pub async fn record(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Path(drill): Path<String>,
    Json(request): Json<RecordDrillRequest>,
) -> Result<Reply<Empty>, ApiError> {
    check_id(&drill)?;
    api.propose(&caller, Command::RecordDrill { drill, verdict: request.verdict }).await?;
    Ok(Reply(Empty {}))
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn test_writes_keep_their_gaps_and_leave_one_audit_entry() {
        use serde_json::json;

        let sample = crate::access::sample::Sample::new().await;
        let state = || crate::backend::Backend::latest(&*sample.cluster);
        let before = state().audit_log().len();
        for serial in [0, 2, 1, 1, 4, u32::MAX] {
            sample.done("POST", "/api/v1/cluster/drill/d/writes", json!({ "serial": serial })).await;
        }
        assert!(state().drill_writes().flat_map(|[.., first, last]| first..=last).eq([0, 1, 2, 4, u32::MAX]));
        assert_eq!(sample.done("GET", "/api/v1/cluster/drill/e/writes", json!(null)).await["ranges"], json!([]));
        sample.done("POST", "/api/v1/cluster/drill/d/result", json!({ "verdict": "PASS" })).await;
        assert_eq!((state().drill_writes().count(), state().audit_log().len()), (0, before + 1));
    }
}
