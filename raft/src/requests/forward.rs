//! Streams over which this member passes commands to the leader.

use std::{collections::BTreeMap, sync::Mutex};

use bytes::Bytes;
use openraft::errors::{ForwardReason, ForwardToLeader};
use state_machine::{CommandResult, MemberId, codec};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;

use crate::{
    encoding::{self, Blob, LeaderRejection, ProposeBatch, ResponseBatch, decode, encode, types::Types},
    transport::{Dialer, link::Lane, proto::Frame},
};

/// Commands in flight to one leader, or in progress for one member.
pub const IN_FLIGHT: usize = 1024;
/// Commands or responses per frame.
pub const BATCH_COMMANDS_MAX: usize = 256;
/// Size limit of a frame.
const FRAME_BYTES: usize = 1 << 20;

/// Why openraft refers to another member.
pub fn rejection_of_forward(forward: ForwardToLeader<Types>) -> LeaderRejection {
    match forward.reason {
        ForwardReason::LeaseExpired => LeaderRejection::NotYet,
        ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => LeaderRejection::NotLeader(forward.leader_id),
    }
}

/// The streams to current and former leaders.
#[derive(Default)]
pub struct ProposalForwarder {
    streams: Mutex<BTreeMap<MemberId, mpsc::Sender<PendingProposal>>>,
}

struct PendingProposal {
    entry: Bytes,
    reply: oneshot::Sender<Result<encoding::WireAppliedCommand, LeaderRejection>>,
}

impl ProposalForwarder {
    pub async fn pass(
        &self,
        dialer: &Dialer,
        to: MemberId,
        entry: Bytes,
    ) -> Result<(u64, CommandResult), LeaderRejection> {
        let (reply, answer) = oneshot::channel();
        let gone = || LeaderRejection::Unknown(format!("connection to leader {to} closed"));
        world::failpoint!("forward.send.before", |error: std::io::Error| Err(LeaderRejection::Unknown(
            error.to_string()
        )));
        let stream = self.stream(dialer, to);
        stream.send(PendingProposal { entry, reply }).await.map_err(|_| gone())?;
        let applied = answer.await.map_err(|_| gone())??;
        world::failpoint!("forward.answered", |error: std::io::Error| Err(LeaderRejection::Unknown(error.to_string())));
        let answer = codec::decode_answer(&applied.answer.0)
            .map_err(|error| LeaderRejection::Unknown(format!("answer: {error}")))?;
        Ok((applied.revision, answer))
    }

    fn stream(&self, dialer: &Dialer, to: MemberId) -> mpsc::Sender<PendingProposal> {
        let mut streams = self.streams.lock().expect("nobody panics while holding the lanes");
        if let Some(stream) = streams.get(&to).filter(|stream| !stream.is_closed()) {
            return stream.clone();
        }
        let (stream, proposals) = mpsc::channel(IN_FLIGHT);
        let (dialer, tasks) = (dialer.clone(), dialer.tasks.clone());
        tasks.spawn(async move {
            if let Err(why) = forward_proposals(&dialer, to, proposals).await {
                tracing::debug!(member = %to, why, "forwarding stopped");
            }
        });
        streams.insert(to, stream.clone());
        stream
    }
}

/// One stream to one leader until it breaks; pending proposals then fail.
async fn forward_proposals(
    dialer: &Dialer,
    to: MemberId,
    mut proposals: mpsc::Receiver<PendingProposal>,
) -> Result<(), String> {
    let mut waiting: BTreeMap<u64, oneshot::Sender<Result<encoding::WireAppliedCommand, LeaderRejection>>> =
        BTreeMap::new();
    let mut packed: Vec<PendingProposal> = Vec::new();
    let mut number = 0;
    let (frames, body) = mpsc::channel::<Frame>(8);
    let opened = dialer.shared(to, Lane::Log).propose(ReceiverStream::new(body)).await;
    let mut answers = opened.map_err(|status| status.message().to_string())?.into_inner();
    loop {
        tokio::select! { biased;
            answer = answers.message() => {
                let frame = answer.map_err(|status| status.message().to_string())?.ok_or("closed")?;
                let batch: ResponseBatch = decode(&frame.data).map_err(|error| error.to_string())?;
                for (number, answer) in batch.answers {
                    if let Some(reply) = waiting.remove(&number) {
                        let _ = reply.send(answer);
                    }
                }
            }
            permit = frames.reserve(), if !packed.is_empty() => {
                let permit = permit.map_err(|_| "closed")?;
                let mut batch = ProposeBatch::default();
                let mut bytes = 0;
                let fits = packed.iter().take_while(|proposal| { bytes += proposal.entry.len(); bytes <= FRAME_BYTES }).count();
                for proposal in packed.drain(..fits.max(1)) {
                    number += 1;
                    batch.commands.push((number, Blob(proposal.entry)));
                    waiting.insert(number, proposal.reply);
                }
                permit.send(Frame::new(0, encode(&batch)).compressed_if(dialer.may_compress(to)));
            }
            some = proposals.recv_many(&mut packed, BATCH_COMMANDS_MAX), if packed.is_empty() && waiting.len() < IN_FLIGHT => {
                if some == 0 {
                    return Ok(());
                }
            }
        }
    }
}
