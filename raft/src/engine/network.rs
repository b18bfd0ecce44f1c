//! openraft's network: append, vote, snapshot, hand-over.
//!
//! Heartbeats and votes, entries, and snapshots each have their own connection ([`Lane`]). Appends and snapshots have no
//! deadline: they fail when their connection stops making progress (link.rs). Every failure is reported
//! as "unreachable", which makes openraft back off; its other kind of error is retried at once.

use std::{future::Future, time::Duration};

use futures::{FutureExt, Stream, StreamExt, stream};
use openraft::{
    AnyError, OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    base::{BoxFuture, BoxStream},
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::SnapshotResponse,
};
use state_machine::{MemberId, mutants};
use tokio::{sync::mpsc, time::timeout};
use tonic::{Status, Streaming, transport::Channel};

use crate::{
    encoding::{
        PeerMethod, SnapshotHeader, WireFormat, WireVote, WireVoteRequest, decode, encode,
        types::{
            AppendRequest, AppendResult, RaftNode, Snapshot, SnapshotData, TransferRequest, TransferResponse, Types,
            Vote, VoteRequest, VoteResponse,
        },
    },
    storage::snapshot::SnapshotTransfers,
    transport::{
        Dialer, SNAPSHOT_PIECE_BYTES,
        delta::Deltas,
        link::Lane,
        proto::{Frame, peers_client::PeersClient},
    },
};

/// openraft sends the next heartbeat only when the last one has ended, and never ends one itself.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(10);

type AppendResults<'a> = BoxStream<'a, Result<AppendResult, RPCError<Types>>>;

/// Makes connections for openraft.
pub struct PeerNetwork {
    dialer: Dialer,
    snapshot_transfers: SnapshotTransfers,
}

impl PeerNetwork {
    pub fn new(dialer: Dialer, snapshot_transfers: SnapshotTransfers) -> PeerNetwork {
        PeerNetwork { dialer, snapshot_transfers }
    }

    fn connection(&self, to: u64, node: &RaftNode, lane: Lane) -> PeerConnection {
        let (dialer, to) = (self.dialer.clone(), MemberId(to));
        dialer.book.set_initial(to, &node.address);
        let client = if lane == Lane::Snapshot { dialer.channel(to, lane) } else { dialer.shared(to, lane) };
        PeerConnection { dialer, to, lane, client, snapshot_transfers: self.snapshot_transfers.clone(), at_rest: None }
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
    /// An idle stream, reused by the next appends. openraft opens one for each heartbeat, which takes six messages
    /// instead of two.
    at_rest: Option<AppendExchange>,
}

/// A stream of appends and their answers.
struct AppendExchange {
    requests: mpsc::Sender<Frame>,
    answers: Streaming<Frame>,
    deltas: Deltas,
}

impl AppendExchange {
    fn if_open(mut self) -> Option<AppendExchange> {
        // Nothing is unanswered, so any message means that the stream has ended.
        (self.answers.message().now_or_never().is_none() && !self.requests.is_closed()).then_some(self)
    }
}

fn unreachable(error: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(error.to_string())))
}

/// Never resolves without a limit.
async fn overdue(within: Option<Duration>) -> Status {
    match within {
        Some(within) => tokio::time::sleep(within).await,
        None => std::future::pending().await,
    }
    Status::deadline_exceeded("no response in time")
}

impl PeerConnection {
    fn append_frame(&self, request: &AppendRequest, deltas: &mut Deltas) -> Frame {
        match self.lane {
            Lane::Control => deltas.encode(PeerMethod::Heartbeat as u32, request.to_wire()),
            _ => Frame::new(PeerMethod::Append as u32, request.to_wire())
                .compressed_if(self.dialer.may_compress(self.to)),
        }
    }

    fn append_failed(&self, error: impl ToString) -> RPCError<Types> {
        if self.lane == Lane::Log {
            self.dialer.links.with(self.to, |link| link.append_failed());
        }
        unreachable(error)
    }

    /// A small call, on the connection that is always open for those.
    async fn call<A: WireFormat>(&self, call: PeerMethod, request: Vec<u8>) -> Result<A, RPCError<Types>> {
        let (dialer, to) = (&self.dialer, self.to);
        let (mut client, within) = match mutants::is_active("vote-dials-anew") {
            true => (dialer.channel(to, Lane::Background), dialer.timing().election_min() * 3 / 4),
            false => (dialer.control(to), dialer.timeout(to)),
        };
        let frame = Frame::new(call as u32, request);
        let answer = timeout(within, client.call(frame)).await.map_err(|_| unreachable("no response in time"))?;
        let frame = answer.map_err(|status| unreachable(status.message()))?.into_inner();
        A::from_wire(&frame.data).map_err(unreachable)
    }

    async fn append_one(&mut self, request: AppendRequest) -> Result<AppendResult, RPCError<Types>> {
        let mut results = self.append_all(stream::iter([request])).await?;
        results.next().await.unwrap_or_else(|| Err(unreachable("append: closed early")))
    }

    /// Pipelined replication.
    ///
    /// `input` belongs to the returned stream: hyper would poll a request body until the HTTP/2 stream is gone. So
    /// requests are pulled while answers are awaited, and handed over by a bounded channel. An end with requests
    /// unanswered is an error.
    async fn append_all<S>(&mut self, mut input: S) -> Result<AppendResults<'_>, RPCError<Types>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        let Some(first) = input.next().await else { return Ok(Box::pin(stream::empty())) };
        let resumed = self.at_rest.take().and_then(AppendExchange::if_open);
        let exchange = match resumed {
            Some(mut exchange) => {
                let first = self.append_frame(&first, &mut exchange.deltas);
                exchange.requests.try_send(first).map_err(|error| self.append_failed(error))?;
                exchange
            }
            None => self.open(&first).await.map_err(|status| self.append_failed(status.message()))?,
        };
        let session = AppendSession { input, asked_all: false, exchange, connection: self, unanswered: 1 };
        Ok(Box::pin(stream::unfold(Some(session), |session| async move { session?.next().await })))
    }

    /// Opens a stream of appends with its first request.
    async fn open(&mut self, first: &AppendRequest) -> Result<AppendExchange, Status> {
        let ((requests, body), mut deltas) = (mpsc::channel(PIPELINE), Deltas::default());
        requests.try_send(self.append_frame(first, &mut deltas)).expect("the channel is new");
        let deadline = overdue(self.append_timeout());
        tokio::select! { biased;
            response = self.client.append(tokio_stream::wrappers::ReceiverStream::new(body)) => {
                Ok(AppendExchange { requests, answers: response?.into_inner(), deltas })
            }
            status = deadline => Err(status),
        }
    }

    /// How long an append may go unanswered although its connection works.
    fn append_timeout(&self) -> Option<Duration> {
        match self.lane {
            _ if mutants::is_active("append-deadline") => Some(self.dialer.timing().election_min()),
            Lane::Control if mutants::is_active("late-heartbeat-dropped") => Some(self.dialer.timing().heartbeat()),
            Lane::Control => Some(HEARTBEAT_TIMEOUT),
            _ => None,
        }
    }

    /// For the mutant `sub-quorum-commit`: a member that does not answer counts as having everything.
    fn append_and_hope<'s, S>(&'s mut self, input: S) -> AppendResults<'s>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        let results = stream::unfold((self, input), move |(connection, mut input)| async move {
            let request = input.next().await?;
            let (last, within) = (request.last_log_id(), connection.dialer.timeout(connection.to));
            let result = timeout(within, connection.append_one(request)).await.ok().and_then(Result::ok);
            Some((Ok(result.unwrap_or(Ok(last))), (connection, input)))
        });
        Box::pin(results)
    }
}

impl RaftNetworkV2<Types> for PeerConnection {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, request: AppendRequest, _: RPCOption) -> Result<AppendResult, RPCError<Types>> {
        self.append_one(request).await
    }

    async fn vote(&mut self, request: VoteRequest, _: RPCOption) -> Result<VoteResponse, RPCError<Types>> {
        self.call(PeerMethod::Vote, encode(&WireVoteRequest::from(request))).await
    }

    async fn pre_vote(&mut self, request: VoteRequest, _: RPCOption) -> Result<VoteResponse, RPCError<Types>> {
        self.call(PeerMethod::PreVote, encode(&WireVoteRequest::from(request))).await
    }

    async fn transfer_leader(
        &mut self,
        request: TransferRequest,
        _: RPCOption,
    ) -> Result<TransferResponse, RPCError<Types>> {
        self.call(PeerMethod::TransferLeader, request.to_wire()).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Result<AppendResults<'s>, RPCError<Types>>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        match mutants::is_active("sub-quorum-commit") {
            true => Box::pin(async move { Ok(self.append_and_hope(input)) }),
            false => Box::pin(self.append_all(input)),
        }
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
        let within = connection.append_timeout().filter(|_| *unanswered > 0);
        tokio::select! { biased;
            answer = exchange.answers.message() => Event::Answer(answer),
            more = pass_on(input, &exchange.requests, &mut exchange.deltas, connection), if !*asked_all => Event::Request(more),
            status = overdue(within) => Event::Answer(Err(status)),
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
                    let data = self.exchange.deltas.decode(frame).map_err(|status| status.message().to_owned());
                    match data.and_then(|data| AppendResult::from_wire(&data).map_err(|error| error.to_string())) {
                        // No more responses follow a rejection on this stream.
                        Ok(no @ Err(_)) => return Some((Ok(no), None)),
                        Ok(result) => return Some((Ok(result), Some(self))),
                        Err(error) => break error,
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
    deltas: &mut Deltas,
    connection: &PeerConnection,
) -> bool {
    // Reserve first: a request taken from `input` must not be lost when another branch of the select wins.
    let Ok(permit) = requests.reserve().await else { return false };
    match input.next().await {
        Some(request) => {
            permit.send(connection.append_frame(&request, deltas));
            true
        }
        None => false,
    }
}
