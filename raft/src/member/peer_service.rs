//! The gRPC service for other members.

use std::{
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::BytesMut;
use futures::{Stream, StreamExt, stream};
use state_machine::{MemberId, MemberState, mutants};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use crate::{
    encoding::{
        AppendResponse, DecodeError, PeerMethod, SnapshotHeader, WireFormat, WireVote, WireVoteRequest, decode, encode,
        types::{AppendRequest, Snapshot, TransferRequest, VoteRequest},
    },
    health::probe_stream::ProbeCodec,
    interface::status::SnapshotProgress,
    member::core::MemberCore,
    membership::join::{self, address, server},
    requests::propose,
    transport::{
        Caller, SNAPSHOT_BYTES_MAX,
        delta::Deltas,
        listen::PeerPort,
        proto::{Frame, ProbeFrames, peers_server::Peers},
    },
};

/// Heartbeats continue for this long on a connection that is closing, while the caller's probes open the next one. On a
/// full uplink that takes longer than the election timeout, and in a CA rotation all followers close at once.
const HEARTBEAT_LINGER: Duration = Duration::from_secs(20);

/// Answers other members.
#[derive(Clone)]
pub struct PeerService(pub Arc<MemberCore>);

type Frames<F = Frame> = Pin<Box<dyn Stream<Item = Result<F, Status>> + Send>>;

fn frame(data: impl Into<bytes::Bytes>) -> Frame {
    Frame::new(0, data)
}

fn malformed(error: DecodeError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}

/// Streams end when it is cancelled.
fn leaving<T>(request: &Request<T>) -> CancellationToken {
    request.extensions().get::<Caller>().map(|caller| caller.leaving.clone()).unwrap_or_default()
}

fn address_of<T>(request: &Request<T>) -> Option<SocketAddr> {
    request.extensions().get::<Caller>().map(|caller| caller.from)
}

/// The engine would panic at such a request. The copy stops itself at the next health report.
fn is_from_copy(core: &MemberCore, request: &AppendRequest, from: MemberId, address: Option<SocketAddr>) -> bool {
    let is_copy = core.health.contradicts_applied(request);
    address.filter(|_| is_copy).inspect(|address| core.replica.dialer.greeter.note_copy(from, *address, false));
    is_copy
}

impl PeerService {
    /// The calling member; removed members and unauthenticated callers are refused.
    fn member<T>(&self, request: &Request<T>) -> Result<MemberId, Status> {
        let caller = request
            .extensions()
            .get::<Caller>()
            .ok_or_else(|| Status::internal("connection without caller information"))?;
        self.admit(caller.member.ok_or_else(|| Status::unauthenticated("a member certificate is required"))?)
    }

    fn admit(&self, member: MemberId) -> Result<MemberId, Status> {
        let state = self.0.replica.latest.borrow();
        if state.member(member).is_some_and(|known| known.state == MemberState::Removed) {
            return Err(Status::permission_denied("this member was removed from the cluster"));
        }
        self.0.health.tracker.note_call();
        Ok(member)
    }

    fn vote_request(&self, data: &[u8]) -> Result<VoteRequest, Status> {
        Ok(decode::<WireVoteRequest>(data).map_err(malformed)?.into())
    }
}

impl PeerPort for PeerService {
    async fn answer_succession(&self, stream: impl world::Stream) -> std::io::Result<()> {
        self.0.lineage.answer_succession(stream).await
    }
}

#[tonic::async_trait]
impl Peers for PeerService {
    type AppendStream = Frames;
    type ProbeStream = Frames<ProbeFrames>;
    type ProposeStream = Frames;

    async fn append(&self, request: Request<Streaming<Frame>>) -> Result<Response<Frames>, Status> {
        let from = self.member(&request)?;
        let (core, leaving, address) = (self.0.clone(), leaving(&request), address_of(&request));
        let mut frames = request.into_inner();
        let Some(first) = leaving.run_until_cancelled(frames.message()).await.transpose()?.flatten() else {
            return Ok(Response::new(Box::pin(stream::empty())));
        };
        let are_heartbeats = first.kind == PeerMethod::Heartbeat as u32;
        let end = async move {
            leaving.cancelled().await;
            if are_heartbeats && !mutants::is_active("heartbeats-wait-for-handshake") {
                tokio::time::sleep(HEARTBEAT_LINGER).await;
            }
        };
        let frames = stream::iter([Ok(first)]).chain(frames.take_until(end)).boxed();
        let deltas = Arc::new(Mutex::new(Deltas::default()));
        let decoder = deltas.clone();
        let messages =
            frames.map(move |frame| frame.map(|frame| decoder.lock().expect("no panic while locked").decode(frame)));
        let requests = stream::unfold((messages, core), move |(mut messages, core)| async move {
            let data = messages.next().await?.ok()?;
            core.health.tracker.note_append(from);
            if are_heartbeats && mutants::is_active("heartbeat-waits-for-disk") {
                while !core.replica.metrics.store.pace.running_for().is_zero() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            }
            match data.and_then(|data| AppendRequest::from_wire(&data).map_err(malformed)) {
                // The leader sees the stream end and retries until there is space.
                Ok(request) if !request.entries.is_empty() && core.replica.disk_space().exhausted => {
                    tracing::debug!(member = %from, "disk full: refusing entries");
                    None
                }
                Ok(request) if is_from_copy(&core, &request, from, address) => None,
                Ok(request) => Some((request, (messages, core))),
                Err(status) => {
                    tracing::warn!(member = %from, error = status.message(), "invalid append request");
                    None
                }
            }
        });
        Ok(Response::new(Box::pin(self.0.replica.raft.stream_append(requests).map(move |result| match result {
            Ok(result) if are_heartbeats => {
                Ok(deltas.lock().expect("no panic while locked").encode(0, result.to_wire()))
            }
            Ok(result) => Ok(frame(result.to_wire())),
            Err(fatal) => Err(unavailable(fatal)),
        }))))
    }

    async fn probe(&self, request: Request<Streaming<ProbeFrames>>) -> Result<Response<Frames<ProbeFrames>>, Status> {
        let (from, leaving) = (self.member(&request)?, leaving(&request));
        let (service, mut codec) = (self.clone(), ProbeCodec::default());
        let requests = request.into_inner().take_until(leaving.cancelled_owned());
        Ok(Response::new(
            requests.map(move |request| codec.answer(&service.0.health, service.admit(from)?, request?)).boxed(),
        ))
    }

    async fn call(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let (from, address) = (self.member(&request)?, address_of(&request));
        let (kind, data) = (request.get_ref().kind, request.into_inner().into_data()?);
        let raft = &self.0.replica.raft;
        let call = PeerMethod::from_wire(kind).ok_or_else(|| Status::unimplemented(format!("call {kind}")))?;
        let answer = match call {
            PeerMethod::Vote => {
                world::failpoint!("peers.vote.before", |error| Err(unavailable(error)));
                let request = self.vote_request(&data)?;
                let answer = raft.call(|raft| async move { raft.vote(request).await }).await.map_err(unavailable)?;
                world::failpoint!("peers.vote.after", |error| Err(unavailable(error)));
                answer.to_wire()
            }
            PeerMethod::PreVote => {
                let request = self.vote_request(&data)?;
                raft.call(|raft| async move { raft.pre_vote(request).await }).await.map_err(unavailable)?.to_wire()
            }
            PeerMethod::Append | PeerMethod::Heartbeat => {
                let request = AppendRequest::from_wire(&data).map_err(malformed)?;
                if !request.entries.is_empty() && self.0.replica.disk_space().exhausted {
                    return Err(Status::resource_exhausted("the disk of this member is full"));
                }
                if is_from_copy(&self.0, &request, from, address) {
                    return Err(Status::data_loss("this member has applied other entries"));
                }
                let result = raft.call(|raft| async move { raft.append_entries(request).await }).await;
                encode(&AppendResponse::from(result.map_err(unavailable)?))
            }
            PeerMethod::TransferLeader => {
                world::failpoint!("peers.transfer.before", |error| Err(unavailable(error)));
                let request = TransferRequest::from_wire(&data).map_err(malformed)?;
                raft.call(|raft| async move { raft.handle_transfer_leader(request).await })
                    .await
                    .map_err(unavailable)?
                    .to_wire()
            }
            PeerMethod::RequestTransfer => {
                let to: Option<u64> = decode(&data).map_err(malformed)?;
                encode(&self.0.membership.hand_over_here(to.map(MemberId)).await)
            }
            PeerMethod::ReadIndex => encode(&self.0.requests.read_index_here().await),
            PeerMethod::Report => encode(&self.0.health.answer_report(from, decode(&data).map_err(malformed)?)),
            PeerMethod::Remember => encode(&self.0.health.remember(from)),
            PeerMethod::Probe => encode(&self.0.health.answer_probe(from)),
            PeerMethod::Discard => encode(&()),
            PeerMethod::DialBack => {
                encode(&address::dial_back(&self.0.membership, &decode(&data).map_err(malformed)?).await)
            }
            PeerMethod::AskClient => {
                let handler = self.0.client_questions.get().ok_or_else(|| unavailable("this member is starting"))?;
                handler(data).await.map_err(malformed)?
            }
            PeerMethod::TrySettings => {
                let handler = self.0.settings_trials.get().ok_or_else(|| unavailable("this member is starting"))?;
                handler(data).await.map_err(malformed)?
            }
            PeerMethod::Renew => encode(&self.0.keys.renew_here().await),
            PeerMethod::TakeSealingKey => {
                let successor = decode(&data).map_err(malformed)?;
                encode(&self.0.keys.take_successor(successor).await)
            }
        };
        Ok(Response::new(frame(answer)))
    }

    async fn relay(&self, request: Request<Streaming<Frame>>) -> Result<Response<Frame>, Status> {
        self.member(&request)?;
        let (leaving, mut frames) = (leaving(&request), request.into_inner());
        while let Some(packet) = leaving.run_until_cancelled(frames.message()).await.transpose()?.flatten() {
            // A member without a relay has no receiver.
            let _ = self.0.relay_packets.send(packet.data);
        }
        Ok(Response::new(Frame::default()))
    }

    async fn snapshot(&self, request: Request<Streaming<Frame>>) -> Result<Response<Frame>, Status> {
        self.member(&request)?;
        let mut frames = request.into_inner();
        let head = frames.message().await?.ok_or_else(|| Status::invalid_argument("snapshot without a header"))?;
        let head: SnapshotHeader = decode(&head.into_data()?).map_err(malformed)?;
        let vote = head.vote.ok_or_else(|| Status::invalid_argument("a snapshot without a vote"))?;
        let total = head.bytes;
        let meta = head.meta().map_err(malformed)?;
        let mut data = BytesMut::new();
        while let Some(piece) = frames.message().await? {
            let piece = piece.into_data()?;
            if data.len() + piece.len() > SNAPSHOT_BYTES_MAX {
                return Err(Status::resource_exhausted("the snapshot is too large"));
            }
            data.extend_from_slice(&piece);
            self.0.health.tracker.note_call();
            if let Some(arrival) = &self.0.arrival {
                arrival.send_replace(Some(SnapshotProgress { received: data.len() as u64, total }));
            }
        }
        world::failpoint!("peers.snapshot.received", |error| Err(unavailable(error)));
        let snapshot = Snapshot { meta, snapshot: data.freeze() };
        let response = self
            .0
            .replica
            .raft
            .call(|raft| async move { raft.install_full_snapshot(vote.into(), snapshot).await })
            .await
            .map_err(unavailable)?;
        Ok(Response::new(frame(encode(&WireVote::from(response.vote)))))
    }

    async fn propose(&self, request: Request<Streaming<Frame>>) -> Result<Response<Frames>, Status> {
        let from = self.member(&request)?;
        let leaving = leaving(&request);
        Ok(Response::new(Box::pin(propose::serve_proposals(
            self.0.requests.clone(),
            from,
            request.into_inner(),
            leaving,
        ))))
    }

    async fn join(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let caller = request
            .extensions()
            .get::<Caller>()
            .cloned()
            .ok_or_else(|| Status::internal("connection without caller information"))?;
        let Frame { kind, data, .. } = request.into_inner();
        Ok(Response::new(frame(match kind {
            join::SHARED_CONFIG_REQUEST => {
                encode(&server::serve_shared_config(&self.0.membership, &caller, &data).await)
            }
            address::ADDRESS_REQUEST => encode(&address::serve(&self.0.membership, &caller, &data).await),
            _ => encode(&server::serve(&self.0.membership, &caller, &data).await),
        })))
    }
}
