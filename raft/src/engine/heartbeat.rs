//! Answers heartbeats, also while the disk is busy.
//!
//! openraft answers a heartbeat only when all earlier entries are synced, so slow disks would look like a lost quorum.

use std::{pin::pin, time::Duration};

use futures::FutureExt;
use openraft::errors::Fatal;
use state_machine::mutants;
use tokio::time::timeout;

use crate::{
    encoding::types::{AppendRequest, AppendResult, Types},
    member::core::MemberCore,
};

/// The engine's answer is preferred, since it also reports a log that lacks entries.
const ENGINE_ANSWERS_WITHIN: Duration = Duration::from_millis(20);
/// A disk that takes longer hangs, and its member must not count for a quorum.
const SYNC_MAX: Duration = Duration::from_secs(5);

impl MemberCore {
    /// The leader concludes from an answer only that this member has acknowledged no later leader. A vote is
    /// acknowledged after it is on disk, so the stored vote decides that as well as the engine does.
    pub async fn answer_heartbeat(&self, request: AppendRequest) -> Result<AppendResult, Fatal<Types>> {
        let (vote, previous) = (request.vote, request.prev_log_id);
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        let may_answer_early = request.entries.is_empty() && !mutants::is_active("heartbeat-waits-for-disk");
        let engine = self.raft.call(|raft| async move { raft.append_entries(request).await });
        let mut engine = pin!(engine.map(|response| match response {
            Ok(response) => Ok(response.into_stream_result(previous, last)),
            Err(error) => Err(error.into_fatal().unwrap_or(Fatal::Stopped)),
        }));
        if let Ok(result) = timeout(ENGINE_ANSWERS_WITHIN, &mut engine).await {
            return result;
        }
        let disk_works = self.metrics.store.pace.running_for() < SYNC_MAX;
        match may_answer_early && disk_works && self.log.stored_vote() == Some(vote) {
            true => Ok(Ok(previous)),
            false => engine.await,
        }
    }
}
