//! The path of a command into the log: directly when this member leads, otherwise over a stream to the leader
//! (forward.rs), which adds the timestamp.
//!
//! All attempts of one request share one request id, so the state machine applies it once. An attempt ends early when
//! the leadership changes. A leader without quorum accepts nothing new ([`ProposeError::NoQuorum`]); entries it has
//! already written may still be committed by the next leader, so their result is unknown ([`ProposeError::Deadline`]).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use openraft::errors::{ClientWriteError, RaftError};
use state_machine::{
    Command, CommandResult, LogEntry, MemberId, Proposer, RequestId, Revision, Timestamp, codec, codes, mutants,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use world::Backoff;

use crate::{
    encoding::{self, Blob, LeaderRejection, ProposeBatch, ResponseBatch, decode, encode, types::Types},
    engine::{failed_entry::skipped_by, publish::WaitError},
    interface::{error::ProposeError, status::Leadership},
    requests::{
        Requests,
        forward::{BATCH_COMMANDS_MAX, IN_FLIGHT, rejection_of_forward},
    },
    transport::{COMMAND_BYTES_MAX, deadline::Deadline, proto::Frame},
};

/// A command that was applied.
#[derive(Clone, Debug)]
pub struct AppliedCommand {
    /// Where in the log.
    pub revision: Revision,
    pub answer: CommandResult,
}

/// Timeout of all attempts together, unless a large transfer makes progress meanwhile.
pub const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

impl Requests {
    /// Gets a command into the log and waits until this member has applied it.
    ///
    /// Boxed: the task of every client connection holds this future, and rarely needs it.
    pub fn propose<'a>(
        self: &'a Arc<Self>,
        request: RequestId,
        by: impl Into<Proposer>,
        command: Command,
    ) -> BoxFuture<'a, Result<AppliedCommand, ProposeError>> {
        let proposed = self.propose_until(
            request,
            by.into(),
            command,
            Deadline::after(PROPOSE_TIMEOUT, &self.replica.dialer.links),
        );
        async move {
            self.replica.metrics.proposals.inc();
            proposed.await.inspect_err(|_| self.replica.metrics.proposal_failures.inc())
        }
        .boxed()
    }

    async fn propose_until(
        self: &Arc<Self>,
        request: RequestId,
        Proposer { by, api }: Proposer,
        command: Command,
        deadline: Deadline,
    ) -> Result<AppliedCommand, ProposeError> {
        if let Some(failed) = self.replica.failed_entry().filter(|_| skipped_by(&by, &command).is_none()) {
            return Err(ProposeError::Closed { code: codes::ENTRY_FAILED.number, why: failed.advice("this member") });
        }
        // An older leader would drop the fields it does not know.
        if command.feature_level() > 0
            && let Err(refusal) = self.admits(&command).await
        {
            return Ok(AppliedCommand { revision: self.replica.latest.borrow().revision(), answer: Err(refusal) });
        }
        let mut entry = LogEntry { request: Some(request), at: Timestamp(0), by, command, api };
        let mut bytes = Bytes::from(codec::encode_entry(&entry));
        if bytes.len() > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLarge(bytes.len(), COMMAND_BYTES_MAX));
        }
        let mut leadership = self.replica.leadership.clone();
        let mut attempts = Attempts { why: "no leader known".into(), ..Attempts::default() };
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        while !deadline.has_passed() {
            if self.replica.tasks.is_stopped() {
                return Err(ProposeError::Stopped);
            }
            let seen = *leadership.borrow_and_update();
            if seen.alone {
                attempts.why = NO_QUORUM.into();
                break;
            }
            if mutants::is_active("retry-without-request-id") {
                entry.request = Some(self.replica.new_request());
                bytes = Bytes::from(codec::encode_entry(&entry));
            }
            let leader = attempts.hint.take().or(seen.leader).or_else(|| self.guess(&mut attempts.guesses));
            let rejection = match leader {
                None => LeaderRejection::NotLeader(None),
                Some(leader) => {
                    let attempt = async {
                        match leader == self.replica.me {
                            true => self.write_here(entry.clone()).await,
                            false => self.forwarder.pass(&self.replica.dialer, leader, bytes.clone()).await,
                        }
                    };
                    match attempt_until(&deadline, leader, attempt, seen, &mut leadership).await {
                        Ok((revision, answer)) => return self.once_applied(revision, answer, &deadline).await,
                        Err(rejection) => rejection,
                    }
                }
            };
            attempts.learn(rejection, leader, self)?;
            if let Ok(Err(_engine_stopped)) = timeout(backoff.next_pause(), leadership.changed()).await {
                return Err(ProposeError::Stopped);
            }
        }
        Err(match attempts.sent {
            true => ProposeError::Deadline(attempts.why),
            false => ProposeError::NoQuorum(attempts.why),
        })
    }

    /// Whom to ask when no leader is known: one member after the other, since any of them may know the leader.
    /// Otherwise a member whose address changed would wait for a leader that cannot reach it. The first round asks
    /// nobody: usually the news is on its way.
    fn guess(&self, guesses: &mut usize) -> Option<MemberId> {
        *guesses += 1;
        let others = self.replica.others();
        (*guesses > 1 && !others.is_empty()).then(|| others[*guesses % others.len()])
    }

    async fn once_applied(
        &self,
        revision: u64,
        answer: CommandResult,
        until: &Deadline,
    ) -> Result<AppliedCommand, ProposeError> {
        let revision = Revision(revision);
        if mutants::is_active("answer-before-applied") {
            return Ok(AppliedCommand { revision, answer });
        }
        match self.replica.published.at_least(revision, until).await {
            Ok(_) => Ok(AppliedCommand { revision, answer }),
            Err(WaitError::Stopped) => Err(ProposeError::Stopped),
            Err(WaitError::Deadline) => {
                Err(ProposeError::Deadline(format!("written, but this member has not applied {revision} yet")))
            }
        }
    }

    /// Adds the timestamp and writes the entry, if this member leads.
    async fn write_here(self: &Arc<Self>, mut entry: LogEntry) -> Result<(u64, CommandResult), LeaderRejection> {
        if let Err(refusal) = self.admits(&entry.command).await {
            let leader = self.replica.leadership.borrow().leader;
            return match leader == Some(self.replica.me) {
                true => Ok((self.replica.latest.borrow().revision().0, Err(refusal))),
                false => Err(LeaderRejection::NotLeader(leader.map(|leader| leader.0))),
            };
        }
        world::failpoint!("propose.write.before", |error: std::io::Error| Err(LeaderRejection::Unknown(
            error.to_string()
        )));
        if self.replica.leadership.borrow().leader == Some(self.replica.me)
            && let Some(closed) = self.replica.closed_to(&entry)
        {
            return Err(closed);
        }
        entry.at = self.replica.stamp().ok_or(LeaderRejection::NotYet)?;
        let payload = Blob(codec::encode_entry(&entry).into());
        let mut leadership = self.replica.leadership.clone();
        let write = self.replica.raft.call(|raft| async move { raft.client_write(payload).await });
        let response = tokio::select! { biased;
            response = write => response.map_err(rejection_of)?,
            // The entry is in this log and, as far as this member knows, in no other.
            _ = leadership.wait_for(|now| now.alone) => return Err(LeaderRejection::Unknown(NO_QUORUM.into())),
        };
        let answer = response.data.0.ok_or_else(|| LeaderRejection::Unknown("no result for the entry".into()))?;
        Ok((response.log_id.index, answer))
    }
}

/// What the attempts of one request have shown so far.
#[derive(Default)]
struct Attempts {
    /// The leader, according to the member asked last.
    hint: Option<MemberId>,
    guesses: usize,
    /// Why the last one failed.
    why: String,
    /// Whether one of them may have reached a log.
    sent: bool,
    /// Until when a leader that refuses writes may transfer its leadership.
    closed_until: Option<Instant>,
}

impl Attempts {
    /// An error when further attempts are useless.
    fn learn(
        &mut self,
        rejection: LeaderRejection,
        asked: Option<MemberId>,
        requests: &Requests,
    ) -> Result<(), ProposeError> {
        self.why = rejection.to_string();
        match rejection {
            LeaderRejection::Malformed(what) => return Err(ProposeError::Malformed(what)),
            LeaderRejection::NotLeader(other) => self.hint = other.map(MemberId).filter(|other| asked != Some(*other)),
            LeaderRejection::NotYet => {}
            LeaderRejection::Unknown(what) if mutants::is_active("no-second-attempt") => {
                return Err(ProposeError::Deadline(what));
            }
            LeaderRejection::Unknown(_) => self.sent = true,
            LeaderRejection::Closed(code, why) => {
                // A leader with a full disk transfers its leadership if another voter can take it.
                let until = *self.closed_until.get_or_insert(Instant::now() + HAND_OVER_WITHIN);
                if Instant::now() >= until || requests.replica.status().voters.len() <= 1 {
                    return Err(ProposeError::Closed { code, why });
                }
            }
        }
        Ok(())
    }
}

/// Ends an attempt early when the member that was asked stops leading.
async fn attempt_until<T>(
    deadline: &Deadline,
    leader: MemberId,
    attempt: impl Future<Output = Result<T, LeaderRejection>>,
    seen: Leadership,
    leadership: &mut watch::Receiver<Leadership>,
) -> Result<T, LeaderRejection> {
    tokio::select! { biased;
        outcome = deadline.run(attempt) => outcome.unwrap_or_else(|| {
            Err(LeaderRejection::Unknown(format!("no response from leader {leader}")))
        }),
        _ = leadership.wait_for(|now| *now != seen && (now.leader != Some(leader) || now.alone)) => {
            Err(LeaderRejection::Unknown(format!("member {leader} lost its leadership")))
        }
    }
}

/// Reason given by a leader without quorum.
const NO_QUORUM: &str = "this member is the leader but has no quorum; try another member";
/// Time for a leader that accepts no writes to transfer its leadership.
const HAND_OVER_WITHIN: Duration = Duration::from_secs(3);
/// Pause between attempts, unless the leadership changes earlier.
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

fn rejection_of(error: RaftError<Types, ClientWriteError<Types>>) -> LeaderRejection {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => rejection_of_forward(forward),
        RaftError::APIError(other) => LeaderRejection::Unknown(other.to_string()),
        RaftError::Fatal(fatal) => LeaderRejection::Unknown(fatal.to_string()),
    }
}

/// The leader's side of [`super::forward`]: writes commands and responds in batches. Never forwards again.
pub fn serve_proposals(
    requests: Arc<Requests>,
    from: MemberId,
    mut frames: Streaming<Frame>,
    leaving: CancellationToken,
) -> impl Stream<Item = Result<Frame, Status>> + Send {
    let (sender, receiver) = mpsc::channel(8);
    let tasks = requests.replica.tasks.clone();
    tasks.spawn(async move {
        let mut running = FuturesUnordered::new();
        let mut open = true;
        while open || !running.is_empty() {
            tokio::select! { biased;
                Some(done) = running.next(), if !running.is_empty() => {
                    let mut batch = ResponseBatch { answers: vec![done] };
                    while batch.answers.len() < BATCH_COMMANDS_MAX
                        && let Some(Some(done)) = running.next().now_or_never()
                    {
                        batch.answers.push(done);
                    }
                    let frame = Frame::new(0, encode(&batch));
                    if sender.send(Ok(frame)).await.is_err() {
                        return;
                    }
                }
                // The connection ends; the other side opens another one.
                () = leaving.cancelled(), if open => open = false,
                frame = frames.message(), if open && running.len() < IN_FLIGHT => {
                    let batch = match frame {
                        Ok(Some(frame)) => decode_batch(frame),
                        _ => { open = false; continue }
                    };
                    match batch {
                        Ok(batch) => {
                            requests.replica.metrics.forwarded.inc_by(batch.commands.len() as u64);
                            for (number, command) in batch.commands {
                                let requests = requests.clone();
                                running.push(async move { (number, write(&requests, command.0).await) });
                            }
                        }
                        Err(status) => {
                            tracing::warn!(member = %from, error = status.message(), "invalid forwarded commands");
                            let _ = sender.send(Err(status)).await;
                            return;
                        }
                    }
                }
            }
        }
    });
    ReceiverStream::new(receiver)
}

fn decode_batch(frame: Frame) -> Result<ProposeBatch, Status> {
    decode(&frame.into_data()?).map_err(|error| Status::invalid_argument(error.to_string()))
}

async fn write(requests: &Arc<Requests>, bytes: Bytes) -> Result<encoding::WireAppliedCommand, LeaderRejection> {
    let entry = codec::decode_entry(&bytes).map_err(|error| LeaderRejection::Malformed(error.to_string()))?;
    world::failpoint!("forward.take.before", |error: std::io::Error| Err(LeaderRejection::Unknown(error.to_string())));
    let (revision, answer) = requests.write_here(entry).await?;
    world::failpoint!("forward.answer.before", |error: std::io::Error| Err(LeaderRejection::Unknown(
        error.to_string()
    )));
    Ok(encoding::WireAppliedCommand { revision, answer: Blob(codec::encode_answer(&answer).into()) })
}
