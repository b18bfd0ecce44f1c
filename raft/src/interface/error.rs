//! Errors and exit codes.

use std::{io, path::Path};

use state_machine::{
    Refusal,
    codes::{self, ErrorCode},
};

use crate::interface::fatal::Fatal;

/// An error with its path, unless the text already names it.
fn at(path: &str, source: &io::Error) -> String {
    let message = source.to_string();
    if message.contains(path) { message } else { format!("{path}: {message}") }
}

/// A member could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(
        "storage integrity: {0}; this member cannot start; keep its data for analysis with hsraft member data set-aside, then \
         replace the member: hsraft join --replace"
    )]
    Integrity(String),
    #[error(
        "{0}; quarantine.txt in the data directory lists the lost changes; on a member that has not stopped, run: \
         hsraft cluster recover plan"
    )]
    Forked(String),
    #[error(
        "{0}; quarantine.txt in the data directory lists the lost changes; run hsraft member data set-aside, then join the \
         new cluster"
    )]
    Superseded(String),
    #[error(
        "the data directory belongs to another member or cluster: {0}; use another data_dir, or first run: hsraft member data \
         set-aside"
    )]
    OtherMember(String),
    #[error("a restore, a recovery or hsraft member data set-aside was interrupted in {0}; run the same command again")]
    Interrupted(String),
    #[error("join token: {why}")]
    Token { why: String, code: &'static ErrorCode },
    #[error(
        "the server at {0} is not a member of the token's cluster, or the CA was replaced after the token was created; check the address, then create a new token: hsraft member token create"
    )]
    WrongPin(String),
    #[error("no member could be reached: {0}; check the addresses and that a majority of members is up")]
    Unreachable(String),
    #[error("{0}; then run the same command again; the token was not used")]
    AddressUnreachable(String),
    #[error("version skew: {0}")]
    VersionSkew(String),
    #[error("{0}")]
    OlderCluster(String),
    /// Positive: this member's clock is behind.
    #[error("this host's clock is {0} ms behind the cluster's; synchronize it with NTP and join again")]
    Clock(i64),
    #[error("the member was admitted, but is still catching up with the log; it is safe to start it again")]
    CatchingUp,
    #[error("this member was removed from the cluster; run hsraft member data set-aside, then join with a new token")]
    Removed,
    /// CA generations: the other members', and the newest in this folder.
    #[error("{}", Fatal::Outdated { theirs: *.0, ours: *.1 })]
    Outdated(u64, u64),
    #[error(
        "refusing to create a cluster in this directory: {why}; run hsraft join again, with the same token or a new \
         one; to create a new cluster here anyway, first run: hsraft member data set-aside --data-dir {folder}"
    )]
    FoundingForbidden { why: &'static str, folder: String },
    #[error("the sealing key is missing: expected in {file}, but {why}")]
    SealingKeyMissing { why: &'static str, file: String },
    #[error("there is no member in {0}; create a cluster or join one")]
    NoMember(String),
    #[error("cannot listen on {address}: {source}")]
    Listen { address: String, source: io::Error },
    #[error("{}", at(path, source))]
    Disk { path: String, source: io::Error },
    #[error("{0}")]
    UnsuitableMachine(String),
    #[error("invalid option: {0}")]
    InvalidOption(String),
    /// The cluster refused this member.
    #[error("{why}")]
    Refused { why: String, code: &'static ErrorCode },
    #[error("raft: {0}")]
    Engine(String),
}

impl StartError {
    /// The process's exit code.
    pub fn exit_code(&self) -> i32 {
        self.codes().0
    }

    /// Its entry in the table of error codes.
    pub fn code(&self) -> &'static ErrorCode {
        self.codes().1
    }

    fn codes(&self) -> (i32, &'static ErrorCode) {
        match self {
            StartError::InvalidOption(_) => (2, &codes::START_OPTION),
            StartError::NoMember(_) => (2, &codes::START_NOTHING),
            StartError::Refused { code, .. }
                if [&codes::PROGRAM_TOO_OLD, &codes::UPGRADE_NOT_ROLLING].contains(code) =>
            {
                (13, code)
            }
            StartError::Refused { code, .. } => (2, code),
            StartError::Token { code, .. } => (10, code),
            StartError::WrongPin(_) => (11, &codes::START_WRONG_PIN),
            StartError::Unreachable(_) => (12, &codes::START_UNREACHABLE),
            StartError::AddressUnreachable(_) => (12, &codes::START_ADDRESS_UNREACHABLE),
            StartError::Outdated(..) => (12, &codes::START_OUTDATED),
            StartError::VersionSkew(_) => (13, &codes::START_SKEW),
            StartError::OlderCluster(_) => (13, &codes::UPGRADE_NOT_ROLLING),
            StartError::OtherMember(_) => (14, &codes::START_FOREIGN),
            StartError::Interrupted(_) => (14, &codes::START_INTERRUPTED),
            StartError::Removed => (14, &codes::START_REMOVED),
            StartError::FoundingForbidden { .. } => (14, &codes::START_NOT_FOR_FOUNDING),
            StartError::Clock(_) => (15, &codes::START_CLOCK),
            StartError::Listen { .. } => (16, &codes::START_PLACE),
            StartError::Disk { .. } => (16, &codes::START_DISK),
            StartError::UnsuitableMachine(_) => (16, &codes::START_UNFIT),
            StartError::SealingKeyMissing { .. } => (16, &codes::START_LOCKED),
            StartError::CatchingUp => (20, &codes::START_CATCHING_UP),
            StartError::Integrity(_) => (40, &codes::START_INTEGRITY),
            StartError::Forked(_) => (40, &codes::START_FORKED),
            StartError::Superseded(_) => (14, &codes::START_SUPERSEDED),
            StartError::Engine(_) => (70, &codes::START_FATAL),
        }
    }

    pub(crate) fn disk(path: &Path, source: io::Error) -> StartError {
        StartError::Disk { path: path.display().to_string(), source }
    }

    pub(crate) fn engine(error: impl std::fmt::Display) -> StartError {
        StartError::Engine(error.to_string())
    }
}

/// A member that ends for this reason has the exit code of the next start that finds it.
impl From<Fatal> for StartError {
    fn from(why: Fatal) -> StartError {
        match why {
            Fatal::Removed => StartError::Removed,
            Fatal::Outdated { theirs, ours } => StartError::Outdated(theirs, ours),
            Fatal::Quarantined(why) => StartError::Integrity(why),
            Fatal::Forked(why) => StartError::Forked(why.to_string()),
            Fatal::Superseded(why) => StartError::Superseded(why.to_string()),
            Fatal::ProgramTooOld { .. } => StartError::VersionSkew(why.to_string()),
            Fatal::OlderCluster(_) => StartError::OlderCluster(why.to_string()),
            Fatal::Failed(why) => StartError::Engine(why),
        }
    }
}

/// A command failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Retries continued until the deadline, or until the leader lost its quorum. One of them may have been written and
    /// may still be applied: the result is unknown until there is a quorum.
    #[error("no majority of the voters responded in time: {0}; check hsraft status")]
    Deadline(String),
    /// No attempt reached a log: the command was not written and never will be.
    #[error("cannot reach a majority of the voters: {0}; nothing was written; check hsraft status")]
    NoQuorum(String),
    /// The command was not written.
    #[error("the command is too large: {0} bytes, but the limit is {1}")]
    TooLarge(usize, usize),
    /// The command was not written.
    #[error("the leader cannot read the command: {0}; upgrade all members to the same version")]
    Malformed(String),
    /// Writes are refused now; the command was not written. The number is that of an error code.
    #[error("writes are refused: {why}")]
    Closed { code: u16, why: String },
    /// A precondition is missing. The number is that of an error code.
    #[error("{why}")]
    NotReady { code: u16, why: String },
    /// The request is not possible now.
    #[error("{0}")]
    Impossible(String),
    /// Refused by the state machine, or by the leader before that.
    #[error("{0}")]
    Refused(Refusal),
    #[error("this member is shutting down")]
    Stopped,
}

/// A read could not be confirmed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    #[error("no majority of the voters confirmed in time: {0}; check hsraft status")]
    Deadline(String),
    /// This member serves the state before an entry that it cannot apply.
    #[error("{0}")]
    EntryFailed(String),
    #[error("this member is shutting down")]
    Stopped,
}
