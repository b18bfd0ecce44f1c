//! The way into the log for what clients and browsers ask for. What the confirmed state refuses is not proposed, and
//! the rest is throttled by its source.

use std::sync::Arc;

use http::StatusCode;
use limits::{
    Source,
    throttle::{Activity, Throttled},
};
use raft::{AppliedCommand, ProposeError, ReadError};
use state_machine::{ApplyContext, Command, CommandResult, Node, NodeReport, Refusal, State, codes};

use super::{
    Control,
    body::{ControlResponse, error_response, retry_after},
    reports::{self, ReportNotCommitted},
};

/// Why a request has changed nothing, or is not known to have.
#[derive(Debug, thiserror::Error)]
pub enum NotWritten {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("too many {}; try again in {} s", .0.rate().what, .1.retry_after_secs())]
    Throttled(Activity, Throttled),
    #[error("{0}")]
    NoQuorum(String),
}

impl From<ProposeError> for NotWritten {
    fn from(error: ProposeError) -> NotWritten {
        NotWritten::NoQuorum(error.to_string())
    }
}

impl From<ReadError> for NotWritten {
    fn from(error: ReadError) -> NotWritten {
        NotWritten::NoQuorum(error.to_string())
    }
}

impl From<ReportNotCommitted> for NotWritten {
    fn from(error: ReportNotCommitted) -> NotWritten {
        NotWritten::NoQuorum(error.to_string())
    }
}

impl NotWritten {
    /// The response where a route has no form of its own for the cause.
    pub fn response(&self) -> ControlResponse {
        match self {
            NotWritten::Refused(refusal) => error_response(StatusCode::CONFLICT, refusal.code(), refusal),
            NotWritten::Throttled(_, wait) => retry_after(
                error_response(StatusCode::TOO_MANY_REQUESTS, &codes::THROTTLED, self),
                wait.retry_after_secs(),
            ),
            NotWritten::NoQuorum(why) => error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, why),
        }
    }
}

/// Whose limit a command counts against.
#[derive(Clone, Copy, Debug)]
pub enum Charge {
    To(Activity, Source),
    /// A login of a machine that is not a node. Machine keys cost nothing, and addresses little.
    NewLogin {
        machine: Source,
        address: Source,
    },
    /// The request that it belongs to has been counted.
    Counted,
}

impl Charge {
    pub fn to_node(node: &Node) -> Charge {
        Charge::To(Activity::NodeWrite, Source::Node(node.id))
    }
}

impl Control {
    /// Proposes a command for a caller who is not an administrator. The answer in the result is a success.
    pub async fn propose_for(&self, by: &str, charge: Charge, command: Command) -> Result<AppliedCommand, NotWritten> {
        // This member may lag, so only a confirmed state refuses.
        if self.preview(&self.cluster.latest(), &command).is_err() {
            self.preview(&*self.cluster.confirm().await?, &command)?;
        }
        self.propose_previewed(by, charge, command).await
    }

    /// The same for a command that the caller has tried with [`Control::preview`].
    pub async fn propose_previewed(
        &self,
        by: &str,
        charge: Charge,
        command: Command,
    ) -> Result<AppliedCommand, NotWritten> {
        self.charge(charge, state_machine::codec::command_bytes(&command)).await?;
        let applied = self.cluster.propose(by, command).await?;
        applied.answer.as_ref().map_err(Refusal::clone)?;
        Ok(applied)
    }

    /// What a state answers to a command. This member's clock may be wrong and the state's time may be old, so it is a
    /// refusal only if it is one at both times.
    pub fn preview(&self, state: &State, command: &Command) -> CommandResult {
        let at = |at| state.clone().apply(ApplyContext { at, revision: state.revision() }, command.clone());
        at(state.now()).or_else(|_| at(self.now().max(state.now())))
    }

    /// Counts a request that writes so many bytes, after a delay if that is short enough.
    pub async fn charge(&self, charge: Charge, bytes: usize) -> Result<(), NotWritten> {
        let pass = async |activity, source| {
            let passed = self.callers.throttle.pass_bytes(activity, source, bytes).await;
            passed.map_err(|wait| NotWritten::Throttled(activity, wait))
        };
        match charge {
            Charge::To(activity, source) => pass(activity, source).await,
            Charge::Counted => Ok(()),
            Charge::NewLogin { machine, address } => {
                pass(Activity::LoginOfMachine, machine).await?;
                pass(Activity::Login, address).await?;
                match pass(Activity::AllLogins, Source::Everybody).await {
                    Ok(()) => Ok(()),
                    Err(_) => pass(Activity::LoginWhenBusy, address).await,
                }
            }
        }
    }

    /// Writes what a node reports. That of a node which may not write is dropped, so callers ask such a node nothing, and
    /// hold what it would not repeat with [`Control::until_writable`].
    pub async fn report(&self, report: NodeReport) -> Result<(), NotWritten> {
        let state = self.cluster.latest();
        if state.node(report.node).is_none_or(|node| !may_write(&state, node)) {
            tracing::debug!(node = %report.node, "ignored a report of a node that is deleted, unapproved, suspended or expired");
            return Ok(());
        }
        self.charge(Charge::To(Activity::NodeWrite, Source::Node(report.node)), reports::weight(&report)).await?;
        Ok(self.reports.submit(report).await?)
    }

    /// Waits until the node may write, is deleted or has another key. A client does not repeat what it has reported,
    /// so its report must wait with it.
    pub async fn until_writable(&self, node: &Node) {
        let is_over = |state: &Arc<State>| {
            state.node(node.id).is_none_or(|now| now.node_key != node.node_key || may_write(state, now))
        };
        _ = self.cluster.watch().wait_for(is_over).await;
    }
}

/// Whether the node is approved, its user is not suspended, and its key has not expired.
pub fn may_write(state: &State, node: &Node) -> bool {
    !node.is_excluded() && !state.is_expired(node.id)
}
