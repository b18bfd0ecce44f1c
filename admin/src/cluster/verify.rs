//! Compares the states of all members, verifies the checksums of this member's disk, and skips an entry that fails.

use api::{
    Empty,
    cluster::{MemberStateHash, ScrubReport, ScrubStatus, SkippedEntry, StateComparisonReply},
};
use axum::{Extension, Json as Reply};
use raft::{StateAgreement, StateComparison};
use schemars::JsonSchema;
use serde::Deserialize;
use state_machine::State;

use crate::{
    caller::Caller,
    context::Api,
    request::{Json, Shared},
    status::ApiError,
};

fn compared(state: &State, comparison: &StateComparison) -> StateComparisonReply {
    let members: Vec<MemberStateHash> = comparison
        .members
        .iter()
        .map(|(id, print, agreement)| MemberStateHash {
            id: id.0,
            name: state.member(*id).map(|member| member.name.clone()).unwrap_or_default(),
            hash: print.map(|print| format!("{:016x}", print.hash)),
            verdict: match agreement {
                // One member alone agrees with itself.
                _ if print.is_some() && comparison.members.len() == 1 => "same",
                StateAgreement::Unknown => "unknown",
                StateAgreement::Same => "same",
                StateAgreement::Differs => "differs",
                StateAgreement::NoMajority => "no_majority",
            }
            .into(),
        })
        .collect();
    let same = !members.is_empty() && members.iter().all(|member| member.verdict == "same");
    StateComparisonReply { revision: comparison.revision, same, members }
}

/// `POST /cluster/verify`: all members take a fingerprint of their state at one log index.
pub(crate) async fn compare(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<StateComparisonReply>, ApiError> {
    tracing::info!(by = caller.by, "comparing states");
    let comparison = api.backend.compare_states().await?;
    Ok(Reply(compared(&api.backend.latest(), &comparison)))
}

/// The log entry to skip.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct SkipEntryRequest {
    /// As `hsraft status` shows it.
    index: u64,
}

/// `POST /cluster/skip-entry`. No key can be confirmed while the members wait, so it works only on the socket.
pub(crate) async fn skip_entry(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(SkipEntryRequest { index }): Json<SkipEntryRequest>,
) -> Result<Reply<SkippedEntry>, ApiError> {
    let raft::FailedEntry { index, command, by } = api.backend.skip_entry(index, &caller.by).await?;
    Ok(Reply(SkippedEntry { index, command, by }))
}

/// `POST /cluster/scrub`: begins to read the disk of the member that answers, unless it is being read.
pub(crate) async fn begin_scrub(
    Shared(api): Shared<Api>,
    Extension(caller): Extension<Caller>,
    Json(_): Json<Empty>,
) -> Result<Reply<ScrubStatus>, ApiError> {
    tracing::info!(by = caller.by, "verifying the disk");
    Ok(Reply(progress(api.backend.begin_scrub()?)))
}

/// `GET /cluster/scrub`: the progress of the verification.
pub(crate) async fn scrub(Shared(api): Shared<Api>) -> Result<Reply<ScrubStatus>, ApiError> {
    Ok(Reply(progress(api.backend.scrubbing()?)))
}

fn progress(raft::ScrubStatus { running, last, error }: raft::ScrubStatus) -> ScrubStatus {
    let report = |report| {
        let raft::ScrubReport { at_ms, took_ms, entries, rows, bytes, revision, state_hash, compared, bad_snapshots } =
            report;
        ScrubReport { at_ms, took_ms, entries, rows, bytes, revision, state_hash, compared, bad_snapshots }
    };
    ScrubStatus { running, last: last.map(report), error }
}

#[cfg(test)]
mod tests {
    use raft::Fingerprint;
    use state_machine::MemberId;

    use super::*;

    #[test]
    fn who_did_not_tell_is_not_taken_for_the_same() {
        let print = Some(Fingerprint { revision: 9, hash: 7 });
        let mut comparison = StateComparison {
            revision: 9,
            members: vec![(MemberId(1), print, StateAgreement::Same), (MemberId(2), None, StateAgreement::Unknown)],
        };
        let output = compared(&State::default(), &comparison);
        assert!(!output.same && output.members[1].hash.is_none());
        assert_eq!(output.members[0].hash.as_deref(), Some("0000000000000007"));
        comparison.members.pop();
        comparison.members[0].2 = StateAgreement::Unknown;
        assert!(compared(&State::default(), &comparison).same, "a member alone");
    }
}
