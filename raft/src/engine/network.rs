//! openraft's network: append, vote, snapshot, hand-over.
//!
//! Heartbeats and votes, entries, and snapshots each have their own connection ([`Lane`]). Appends and snapshots have no
//! deadline: they fail when their connection stops making progress (link.rs). Every failure is reported
//! as "unreachable", which makes openraft back off; its other kind of error is retried at once.

use std::future::Future;

use futures::{FutureExt, Stream, StreamExt, stream};
use openraft::{
    AnyError, OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    base::{BoxFuture, BoxStream},
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::SnapshotResponse,
};
use state_machine::{MemberId, mutants};
use tokio::{
    sync::mpsc::{self, error::TrySendError},
    time::timeout,
};
use tonic::{Status, Streaming, transport::Channel};

use crate::{
    encoding::{
        PeerMethod, SnapshotHeader, WireFormat, WireVote, decode, encode,
        types::{
            AppendRequest, AppendResponse, AppendResult, RaftNode, Snapshot, SnapshotData, TransferRequest,
            TransferResponse, Types, Vote, VoteRequest, VoteResponse,
        },
    },
    engine::voter_logs::VoterLogs,
    storage::snapshot::SnapshotTransfers,
    transport::{
        Dialer, SNAPSHOT_PIECE_BYTES,
        link::Lane,
        proto::{Frame, peers_client::PeersClient},
    },
};

/// Makes connections for openraft.
pub struct PeerNetwork {
    dialer: Dialer,
    snapshot_transfers: SnapshotTransfers,
    voter_logs: VoterLogs,
}

impl PeerNetwork {
    pub fn new(dialer: Dialer, snapshot_transfers: SnapshotTransfers) -> PeerNetwork {
        PeerNetwork { dialer, snapshot_transfers, voter_logs: VoterLogs::default() }
    }

    fn connection(&self, to: u64, node: &RaftNode, lane: Lane) -> PeerConnection {
        let (dialer, to) = (self.dialer.clone(), MemberId(to));
        dialer.book.set_initial(to, &node.address);
        let client = if lane == Lane::Snapshot { dialer.channel(to, lane) } else { dialer.shared(to, lane) };
        let (snapshot_transfers, voter_logs) = (self.snapshot_transfers.clone(), self.voter_logs.clone());
        PeerConnection { dialer, to, lane, client, snapshot_transfers, voter_logs, at_rest: None }
    }
}

impl RaftNetworkFactory<Types> for PeerNetwork {
    type Network = PeerConnection;

    async fn new_client(&mut self, to: u64, node: &RaftNode) -> PeerConnection {
        self.connection(to, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, to: u64, node: &RaftNode) -> PeerConnection {
        self.connection(to, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, to: u64, node: &RaftNode) -> PeerConnection {
        self.connection(to, node, Lane::Snapshot)
    }
}

/// One connection to one member.
pub struct PeerConnection {
    dialer: Dialer,
    to: MemberId,
    lane: Lane,
    client: PeersClient<Channel>,
    snapshot_transfers: SnapshotTransfers,
    voter_logs: VoterLogs,
    /// An idle stream, reused by the next appends. openraft opens one for each heartbeat, which takes six messages
    /// instead of two.
    at_rest: Option<AppendExchange>,
}

/// A stream of appends and their answers.
struct AppendExchange {
    requests: mpsc::Sender<Frame>,
    answers: Streaming<Frame>,
}

impl AppendExchange {
    /// Sends the first request; returns it when the stream has been closed.
    fn resume(mut self, first: Frame) -> Result<AppendExchange, Frame> {
        // Nothing is unanswered, so any message means that the stream has ended.
        if self.answers.message().now_or_never().is_some() {
            return Err(first);
        }
        match self.requests.try_send(first) {
            Ok(()) => Ok(self),
            Err(TrySendError::Full(first) | TrySendError::Closed(first)) => Err(first),
        }
    }
}

/// Opens a stream of appends with its first request.
async fn open(client: &mut PeersClient<Channel>, first: Frame) -> Result<AppendExchange, Status> {
    let (requests, body) = mpsc::channel(PIPELINE);
    requests.try_send(first).expect("the channel was made a line ago");
    let answers = client.append(tokio_stream::wrappers::ReceiverStream::new(body)).await?.into_inner();
    Ok(AppendExchange { requests, answers })
}

fn unreachable(error: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(error.to_string())))
}

impl PeerConnection {
    fn append_frame(&self, request: &AppendRequest) -> Frame {
        let method = if self.lane == Lane::Control { PeerMethod::Heartbeat } else { PeerMethod::Append };
        Frame::new(method as u32, request.to_wire()).compressed_if(self.dialer.may_compress(self.to))
    }

    fn append_failed(&self, error: impl ToString) -> RPCError<Types> {
        if self.lane == Lane::Log {
            self.dialer.links.with(self.to, |link| link.append_failed());
        }
        unreachable(error)
    }

    /// A small call, on the connection that is always open for those.
    async fn call<Q: WireFormat, A: WireFormat>(&self, call: PeerMethod, request: &Q) -> Result<A, RPCError<Types>> {
        let (dialer, to) = (&self.dialer, self.to);
        let (mut client, within) = match mutants::is_active("vote-dials-anew") {
            true => (dialer.channel(to, Lane::Background), dialer.timing().election_min() * 3 / 4),
            false => (dialer.control(to), dialer.timeout(to)),
        };
        let frame = Frame::new(call as u32, request.to_wire());
        let answer = timeout(within, client.call(frame)).await.map_err(|_| unreachable("no response in time"))?;
        let frame = answer.map_err(|status| unreachable(status.message()))?.into_inner();
        A::from_wire(&frame.data).map_err(unreachable)
    }

    /// For the mutant `sub-quorum-commit`: a member that does not answer counts as having everything.
    fn append_and_hope<'s, S>(&'s mut self, input: S) -> BoxStream<'s, Result<AppendResult, RPCError<Types>>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        let results = stream::unfold((self, input), move |(connection, mut input)| async move {
            let request = input.next().await?;
            let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
            let result = match connection.call::<_, AppendResponse>(PeerMethod::Append, &request).await {
                Ok(answer) => answer.into_stream_result(request.prev_log_id, last),
                Err(_) => Ok(last),
            };
            Some((Ok(result), (connection, input)))
        });
        Box::pin(results)
    }
}

impl RaftNetworkV2<Types> for PeerConnection {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendRequest,
        _: RPCOption,
    ) -> Result<AppendResponse, RPCError<Types>> {
        self.call(PeerMethod::Append, &request).await
    }

    async fn vote(&mut self, request: VoteRequest, _: RPCOption) -> Result<VoteResponse, RPCError<Types>> {
        let response = self.call(PeerMethod::Vote, &request).await?;
        self.voter_logs.note_vote(self.to, &request, &response);
        Ok(response)
    }

    async fn pre_vote(&mut self, request: VoteRequest, _: RPCOption) -> Result<VoteResponse, RPCError<Types>> {
        self.call(PeerMethod::PreVote, &request).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferRequest,
        _: RPCOption,
    ) -> Result<TransferResponse, RPCError<Types>> {
        self.call(PeerMethod::TransferLeader, &request).await
    }

    /// Pipelined replication. Three rules that openraft expects and does not state:
    ///
    /// 1. The first request is taken before anything is dialled. openraft's back-off sleeps inside `input`, before its
    ///    first item; a transport that dials first and fails fast never comes to it, and both spin.
    /// 2. `input` belongs to the returned stream. All sessions to one member share one state behind it, and hyper
    ///    polls a request body until the HTTP/2 stream is gone: given `input` itself, it would steal requests from the
    ///    next session. So requests are pulled while answers are awaited, and handed over by a bounded channel.
    /// 3. An end with requests unanswered is an error.
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RPCError<Types>>>, RPCError<Types>>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let mut input = input;
            if mutants::is_active("sub-quorum-commit") {
                return Ok(self.append_and_hope(input));
            }
            let Some(first) = input.next().await else {
                return Ok(Box::pin(stream::empty()) as BoxStream<'s, _>);
            };
            if self.lane == Lane::Log
                && let Some(matching) = self.voter_logs.confirm(self.to, &first)
            {
                return Ok(Box::pin(stream::iter([Ok(Ok(Some(matching)))])) as BoxStream<'s, _>);
            }
            let first = self.append_frame(&first);
            let resumed = match self.at_rest.take() {
                Some(exchange) => exchange.resume(first),
                None => Err(first),
            };
            let exchange = match resumed {
                Ok(exchange) => exchange,
                Err(first) => {
                    open(&mut self.client, first).await.map_err(|status| self.append_failed(status.message()))?
                }
            };
            let session = AppendSession { input, asked_all: false, exchange, connection: self, unanswered: 1 };
            let results = stream::unfold(Some(session), |session| async move { session?.next().await });
            Ok(Box::pin(results) as BoxStream<'s, _>)
        })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let failed = |why: &str| StreamingError::Unreachable(Unreachable::new(&AnyError::error(why)));
        let data = snapshot.snapshot;
        let size = data.len();
        let head = SnapshotHeader { bytes: Some(size as u64), ..SnapshotHeader::new(&snapshot.meta, Some(vote)) };
        let (head, compress) = (Frame::new(0, encode(&head)), self.dialer.may_compress(self.to));
        // A member that was rolled back a moment ago must refuse the header: it would install compressed pieces as they are.
        let head = if compress { head.compress() } else { head };
        let pieces = (0..size).step_by(SNAPSHOT_PIECE_BYTES).map(move |start| {
            Frame::new(1, data.slice(start..(start + SNAPSHOT_PIECE_BYTES).min(size))).compressed_if(compress)
        });
        // Attempts to reach a member that is down must not keep the log from being purged.
        let is_up = self.dialer.links.get(self.to, |link| link.answered_within(self.dialer.fresh()));
        let _transfer = (is_up == Some(true)).then(|| self.snapshot_transfers.begin());
        let answer = tokio::select! { biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            answer = self.client.snapshot(stream::iter(std::iter::once(head).chain(pieces))) => answer,
        };
        let frame = answer.map_err(|status| failed(status.message()))?.into_inner();
        let ballot: WireVote = decode(&frame.data).map_err(|error| failed(&error.to_string()))?;
        Ok(SnapshotResponse::new(ballot.into()))
    }
}

/// Requests on their way at once.
const PIPELINE: usize = 16;

struct AppendSession<'s, S> {
    input: S,
    /// `input` has ended; answers may still come.
    asked_all: bool,
    exchange: AppendExchange,
    /// Takes the exchange back when everything was answered.
    connection: &'s mut PeerConnection,
    unanswered: usize,
}

enum Event {
    Answer(Result<Option<Frame>, Status>),
    /// A request was sent, or there are no more.
    Request(bool),
}

impl<S: Stream<Item = AppendRequest> + Unpin> AppendSession<'_, S> {
    async fn event(&mut self) -> Event {
        let AppendSession { input, exchange, asked_all, connection, unanswered } = self;
        let has_deadline = mutants::is_active("append-deadline");
        let deadline = async { tokio::time::sleep(connection.dialer.timing().election_min()).await };
        tokio::select! { biased;
            answer = exchange.answers.message() => Event::Answer(answer),
            more = pass_on(input, &exchange.requests, connection), if !*asked_all => Event::Request(more),
            () = deadline, if has_deadline && *unanswered > 0 => Event::Answer(Err(Status::deadline_exceeded("late"))),
        }
    }

    /// The next result, and the session unless it is over.
    async fn next(mut self) -> Option<(Result<AppendResult, RPCError<Types>>, Option<Self>)> {
        let failure = loop {
            if self.asked_all && self.unanswered == 0 {
                self.connection.at_rest = Some(self.exchange);
                return None;
            }
            match self.event().await {
                Event::Request(true) => self.unanswered += 1,
                Event::Request(false) => self.asked_all = true,
                Event::Answer(Ok(Some(frame))) => {
                    self.unanswered = self.unanswered.saturating_sub(1);
                    match AppendResult::from_wire(&frame.data) {
                        // No more responses follow a rejection on this stream.
                        Ok(no @ Err(_)) => return Some((Ok(no), None)),
                        Ok(result) => return Some((Ok(result), Some(self))),
                        Err(error) => break error.to_string(),
                    }
                }
                Event::Answer(Ok(None)) if self.unanswered == 0 => return None,
                Event::Answer(Ok(None)) => break "append: closed early".to_owned(),
                Event::Answer(Err(status)) => break status.message().to_owned(),
            }
        };
        Some((Err(self.connection.append_failed(failure)), None))
    }
}

/// Forwards one request when the channel has capacity. False when there are no more, or the channel is closed.
async fn pass_on<S: Stream<Item = AppendRequest> + Unpin>(
    input: &mut S,
    requests: &mpsc::Sender<Frame>,
    connection: &PeerConnection,
) -> bool {
    // Reserve first: a request taken from `input` must not be lost when another branch of the select wins.
    let Ok(permit) = requests.reserve().await else { return false };
    match input.next().await {
        Some(request) => {
            permit.send(connection.append_frame(&request));
            true
        }
        None => false,
    }
}
