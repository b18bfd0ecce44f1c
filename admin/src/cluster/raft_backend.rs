//! Implements `Backend` for `raft::Cluster`.

use std::{sync::Arc, time::Duration};

use api::key_format::NewKey;
use futures::future::BoxFuture;
use health::RaftView;
use raft::{Cluster, DrillController, DrillError, Fault, ProposeError, ReadError};
use state_machine::{Command, CommandResult, MemberId, Proposer, RequestId, SealedSecret, State, Timestamp};

use crate::backend::{Backend, BackendError, RefusableResult};

impl From<ProposeError> for BackendError {
    fn from(error: ProposeError) -> BackendError {
        match error {
            ProposeError::NoQuorum(why) => BackendError::NoQuorum(why),
            ProposeError::Deadline(why) => BackendError::OutcomeUnknown(why),
            ProposeError::Stopped => BackendError::Stopped("it is shutting down".into()),
            ProposeError::Closed { code, why } => BackendError::WritesHalted(code, why),
            ProposeError::NotReady { code, why } => BackendError::NotReady(code, why),
            ProposeError::Refused(refusal) => BackendError::Refused(refusal),
            ProposeError::TooLarge(..) | ProposeError::Malformed(_) | ProposeError::Impossible(_) => {
                BackendError::InvalidRequest(error.to_string())
            }
        }
    }
}

impl From<ReadError> for BackendError {
    fn from(error: ReadError) -> BackendError {
        match error {
            ReadError::Deadline(why) | ReadError::EntryFailed(why) => BackendError::NoQuorum(why),
            ReadError::Stopped => BackendError::Stopped("it is shutting down".into()),
        }
    }
}

impl Backend for Cluster {
    fn latest(&self) -> Arc<State> {
        Cluster::latest(self)
    }

    fn watch(&self) -> tokio::sync::watch::Receiver<Arc<State>> {
        Cluster::watch(self)
    }

    fn confirm(&self) -> BoxFuture<'_, Result<Arc<State>, BackendError>> {
        Box::pin(async { Ok(Cluster::confirm(self).await?) })
    }

    fn propose<'a>(&'a self, by: &'a str, command: Command) -> BoxFuture<'a, Result<CommandResult, BackendError>> {
        Box::pin(async move { Ok(Cluster::propose(self, by, command).await?.answer) })
    }

    fn propose_as(
        &self,
        id: RequestId,
        by: Proposer,
        command: Command,
    ) -> BoxFuture<'_, Result<CommandResult, BackendError>> {
        Box::pin(async move { Ok(Cluster::propose_as(self, id, by, command).await?.answer) })
    }

    fn token_key(&self) -> [u8; 32] {
        Cluster::token_key(self)
    }

    fn new_request(&self) -> RequestId {
        Cluster::new_request(self)
    }

    fn seal(&self, name: &str, secret: &[u8]) -> Result<SealedSecret, BackendError> {
        Ok(Cluster::seal(self, name, secret))
    }

    fn confirm_time(&self) -> Duration {
        self.timing().election_max()
    }

    fn raft_view(&self) -> RaftView {
        RaftView::of(self)
    }

    fn join_credential(&self, random: crate::backend::Random) -> Result<NewKey, BackendError> {
        let token = Cluster::join_credential(self, move |bytes| random(bytes))?;
        Ok(NewKey { text: token.text(), secret_sha256: token.secret_sha256(), prefix: token.id.clone() })
    }

    fn secret(&self, name: &str) -> Option<Vec<u8>> {
        Cluster::secret(self, name).map(|secret| secret.to_vec())
    }

    fn transfer_leader(&self, to: Option<MemberId>) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async move { Ok(Cluster::transfer_leader(self, to).await?) })
    }

    fn full_backup(&self) -> Result<(String, Vec<u8>), BackendError> {
        Ok(Cluster::full_backup(self))
    }

    fn create_recovery_key(&self, by: Proposer) -> BoxFuture<'_, Result<String, BackendError>> {
        Box::pin(async move { Ok(Cluster::create_recovery_key(self, by).await?.to_string()) })
    }

    fn confirm_recovery_key<'a>(&'a self, text: &'a str, by: Proposer) -> BoxFuture<'a, RefusableResult<bool>> {
        Box::pin(async move { Ok(Cluster::confirm_recovery_key(self, text, by).await?) })
    }

    fn authorities(&self) -> Vec<raft::CaInfo> {
        Cluster::authorities(self)
    }

    fn renew_certificate(&self, member: MemberId) -> BoxFuture<'_, Result<(String, Timestamp), BackendError>> {
        Box::pin(async move {
            let renewed = Cluster::renew_certificate(self, member).await?;
            Ok((renewed.serial, Timestamp(renewed.not_after_ms)))
        })
    }

    fn rotate_authority(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<u64>> {
        Box::pin(async move { Ok(Cluster::rotate_authority(self, by).await?) })
    }

    fn rotate_sealing_key(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<raft::SealingKeyRotation>> {
        Box::pin(async move { Ok(Cluster::rotate_sealing_key(self, by).await?) })
    }

    fn rotate_data_key(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<(u32, usize)>> {
        Box::pin(async move { Ok(Cluster::rotate_data_key(self, by).await?) })
    }

    fn connect_to<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<MemberId, BackendError>> {
        Box::pin(async move { Ok(Cluster::connect_to(self, address).await?) })
    }

    fn skip_entry<'a>(&'a self, index: u64, by: &'a str) -> BoxFuture<'a, Result<raft::FailedEntry, BackendError>> {
        Box::pin(async move { Ok(Cluster::skip_entry(self, index, by).await?) })
    }

    fn compare_states(&self) -> BoxFuture<'_, Result<raft::StateComparison, BackendError>> {
        Box::pin(async move { Ok(Cluster::compare_states(self).await?) })
    }

    fn begin_scrub(&self) -> Result<raft::ScrubStatus, BackendError> {
        Ok(Cluster::begin_scrub(self))
    }

    fn scrubbing(&self) -> Result<raft::ScrubStatus, BackendError> {
        Ok(Cluster::scrubbing(self))
    }

    fn drills(&self) -> DrillController {
        Cluster::drills(self).clone()
    }

    fn inject(&self, drill: &str, fault: Fault, within: Duration) -> Result<(), DrillError> {
        Cluster::inject(self, drill, fault, within)
    }

    fn remove_member(&self, id: MemberId, force: bool, by: Proposer) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async move { Ok(Cluster::remove_member(self, id, force, by).await?) })
    }
}
