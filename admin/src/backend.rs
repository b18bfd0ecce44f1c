//! The interface between handlers and the cluster, so that tests can use a plain State.

use std::{sync::Arc, time::Duration};

use api::key_format::NewKey;
use futures::future::BoxFuture;
use health::RaftView;
use raft::{DrillController, DrillError, Fault};
use state_machine::{Command, CommandResult, MemberId, Proposer, Refusal, RequestId, SealedSecret, State, Timestamp};

/// Fills bytes with randomness.
pub type Random = Arc<dyn Fn(&mut [u8]) + Send + Sync>;

/// Why a request to the cluster failed.
#[derive(Clone, Debug, PartialEq)]
pub enum BackendError {
    /// Nothing changed: no leader, or no majority behind it. Trying again is safe.
    NoQuorum(String),
    /// The answer did not come in time; the change may have happened.
    OutcomeUnknown(String),
    /// The request is invalid (no such member, the last voter, …).
    InvalidRequest(String),
    /// The state machine, or the leader before proposing, refused the command.
    Refused(Refusal),
    /// This member is stopping or broken.
    Stopped(String),
    /// Nothing changed: no changes are taken now, under this code and for this reason.
    WritesHalted(u16, String),
    /// Nothing changed: something has to be done first, under this code and for this reason.
    NotReady(u16, String),
}

/// The reply of the cluster, a refusal, or the reason why the outcome is unknown.
pub type RefusableResult<T> = Result<Result<T, Refusal>, BackendError>;

/// The cluster as the handlers see it.
pub trait Backend: Send + Sync + 'static {
    /// What this member has applied; may lag.
    fn latest(&self) -> Arc<State>;
    /// The same whenever it changes; slow watchers skip some.
    fn watch(&self) -> tokio::sync::watch::Receiver<Arc<State>>;
    /// Certainly current.
    fn confirm(&self) -> BoxFuture<'_, Result<Arc<State>, BackendError>>;
    /// Returns once this member has applied it.
    fn propose<'a>(&'a self, by: &'a str, command: Command) -> BoxFuture<'a, Result<CommandResult, BackendError>>;
    /// The same under an id: a request that comes twice, at any member, is applied once.
    fn propose_as(
        &self,
        id: RequestId,
        by: Proposer,
        command: Command,
    ) -> BoxFuture<'_, Result<CommandResult, BackendError>>;

    /// Changes with the sealing key.
    fn token_key(&self) -> [u8; 32];

    /// An id that no other request has.
    fn new_request(&self) -> RequestId;
    /// How long [`Backend::confirm`] may take on the cluster's network.
    fn confirm_time(&self) -> Duration {
        Duration::ZERO
    }
    /// Who leads, who votes, who lags.
    fn raft_view(&self) -> RaftView;
    /// A join token made of these random bytes; its id is the prefix. It is not stored yet.
    fn join_credential(&self, random: Random) -> Result<NewKey, BackendError>;
    /// Hands leadership to a member, or to the best one.
    fn transfer_leader(&self, to: Option<MemberId>) -> BoxFuture<'_, Result<(), BackendError>>;
    /// The latest state as a backup file, and what to call it.
    fn full_backup(&self) -> Result<(String, Vec<u8>), BackendError>;
    /// Makes the key that opens backups; shown once.
    fn create_recovery_key(&self, by: Proposer) -> BoxFuture<'_, Result<String, BackendError>>;
    /// Finds out which other member is at this address, and uses it from now on.
    fn connect_to<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, Result<MemberId, BackendError>> {
        Box::pin(async { Err(BackendError::InvalidRequest("there is no other member".into())) })
    }
    /// Has all members continue without the log entry at which they wait.
    fn skip_entry<'a>(&'a self, _index: u64, _by: &'a str) -> BoxFuture<'a, Result<raft::FailedEntry, BackendError>> {
        Box::pin(async { Err(BackendError::InvalidRequest("there is no log".into())) })
    }
    /// Has all members compare their states at one log index.
    fn compare_states(&self) -> BoxFuture<'_, Result<raft::StateComparison, BackendError>> {
        Box::pin(async { Err(BackendError::InvalidRequest("there are no members to compare".into())) })
    }
    /// Starts to verify this member's disk, unless that is running already.
    fn begin_scrub(&self) -> Result<raft::ScrubStatus, BackendError> {
        self.scrubbing()
    }
    /// The progress of that verification.
    fn scrubbing(&self) -> Result<raft::ScrubStatus, BackendError> {
        Err(BackendError::InvalidRequest("there is no disk to verify".into()))
    }
    /// Fault injection of this member.
    fn drills(&self) -> DrillController;
    /// Injects a fault into this member for a limited time, within the session of a drill.
    fn inject(&self, drill: &str, fault: Fault, within: Duration) -> Result<(), DrillError>;
    /// An encrypted secret as State stores it.
    fn seal(&self, name: &str, secret: &[u8]) -> Result<SealedSecret, BackendError>;
    /// A secret of the current state, decrypted.
    fn secret(&self, name: &str) -> Option<Vec<u8>>;
    /// Records that the recovery key was written down; false if the text is not the current key.
    fn confirm_recovery_key<'a>(&'a self, text: &'a str, by: Proposer) -> BoxFuture<'a, RefusableResult<bool>>;
    /// The certificate authorities that members trust.
    fn authorities(&self) -> Vec<raft::CaInfo>;
    /// A new certificate for a member: serial and end.
    fn renew_certificate(&self, member: MemberId) -> BoxFuture<'_, Result<(String, Timestamp), BackendError>>;
    /// Replaces the certificate authority; returns the new generation.
    fn rotate_authority(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<u64>>;
    /// All secrets under a new data key; its id, and how many.
    fn rotate_data_key(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<(u32, usize)>>;
    /// The same with another sealing key at every member, and another recovery key.
    fn rotate_sealing_key(&self, by: Proposer) -> BoxFuture<'_, RefusableResult<raft::SealingKeyRotation>>;
    /// Takes a member out of the cluster, for ever. Refused when the rest could not go on, unless `force`.
    fn remove_member(&self, id: MemberId, force: bool, by: Proposer) -> BoxFuture<'_, Result<(), BackendError>>;
}
