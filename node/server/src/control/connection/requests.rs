//! A connection that takes requests.

use std::{
    future::poll_fn,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use h2::{Ping, PingPong, Reason, RecvStream, SendStream, server::SendResponse};
use http::{Request, Response, header};
use hyper::body::Body as _;
use state_machine::mutants;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    CLOSE_TIMEOUT, ConnectionError,
    link::{Alarm, Pinger},
    single_stream::SingleStream,
    tap::{Handover, Tap},
};
use crate::{
    control::{
        body::{Body, ControlResponse},
        wire::WRITE_BYTES_MAX,
    },
    options::ServerLimits,
};

/// What a client may send before it is read. It is outside the budget for bodies, so it is the least that HTTP/2 has.
const WINDOW_BYTES: u32 = 65_535;

/// Serves until the connection ends, or is retired and has only a map stream left, which is returned.
pub(super) async fn serve<S: AsyncRead + AsyncWrite + Unpin, F: Future<Output = ControlResponse> + Send + 'static>(
    stream: S,
    pinger: &mut Pinger<'_>,
    limits: &ServerLimits,
    streams_max: u32,
    answer: impl Fn(Request<RecvStream>) -> F,
    closing: Pin<&mut impl Future<Output = ()>>,
) -> Result<Option<SingleStream<S>>, ConnectionError> {
    let ((stream, tap), begun) = (Tap::pair(stream), Instant::now());
    let handshake = h2::server::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buffer_size(WRITE_BYTES_MAX)
        .max_concurrent_streams(streams_max)
        .max_header_list_size(limits.head_bytes_max as u32)
        .handshake(stream);
    let mut http = timeout(limits.handshake, handshake).await.map_err(|_| ConnectionError::Silent)??;
    // The client sends its preface when it has the end of the Noise handshake.
    pinger.link.note_round_trip(begun.elapsed());
    let pings = http.ping_pong().expect("taken once");
    let (handlers, responses, retirement) = Default::default();
    let mut connection = Connection { http, pings, handlers, responses, retirement: Some(retirement), tap };
    let handover = tokio::select! { biased;
        handover = poll_fn(|context| connection.poll(context, pinger, &answer)) => handover?,
        () = closing => {
            connection.http.graceful_shutdown();
            // A request that crossed the GOAWAY is still answered.
            let rest = poll_fn(|context| connection.poll_requests(context, pinger, &answer));
            return timeout(CLOSE_TIMEOUT, rest).await.unwrap_or(Ok(())).map(|()| None);
        }
    };
    Ok(handover.and_then(|handover| connection.into_single_stream(handover)))
}

struct Connection<S> {
    http: h2::server::Connection<Tap<S>, Bytes>,
    pings: PingPong,
    handlers: JoinSet<Option<OpenResponse>>,
    responses: Vec<OpenResponse>,
    /// None once the connection is retired.
    retirement: Option<Alarm>,
    tap: Tap<S>,
}

/// A response whose head is sent.
struct OpenResponse {
    stream: SendStream<Bytes>,
    body: Body,
    sent: u64,
    /// What the handler wants to be kept until the end of the response.
    _kept: http::Extensions,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    fn poll<F: Future<Output = ControlResponse> + Send + 'static>(
        &mut self,
        context: &mut Context<'_>,
        pinger: &mut Pinger<'_>,
        answer: &impl Fn(Request<RecvStream>) -> F,
    ) -> Poll<Result<Option<Handover>, ConnectionError>> {
        loop {
            if pinger.begin_ping(context) {
                self.pings.send_ping(Ping::opaque())?;
            }
            if self.poll_requests(context, pinger, answer)?.is_ready() {
                return Poll::Ready(Ok(None));
            }
            if pinger.awaits_answer() && self.pings.poll_pong(context)?.is_ready() {
                pinger.answered();
            }
            let retire_at = pinger.link.retire_at().filter(|_| !mutants::is_active("connections-reused"));
            if self.retirement.take_if(|alarm| alarm.poll(retire_at, context).is_ready()).is_some() {
                self.http.graceful_shutdown();
            } else if let Some(handover) = self.handover() {
                return Poll::Ready(Ok(Some(handover)));
            } else {
                ready!(pinger.poll_timer(context))?;
            }
        }
    }

    /// Ready when the connection has ended.
    fn poll_requests<F: Future<Output = ControlResponse> + Send + 'static>(
        &mut self,
        context: &mut Context<'_>,
        pinger: &Pinger<'_>,
        answer: &impl Fn(Request<RecvStream>) -> F,
    ) -> Poll<Result<(), ConnectionError>> {
        loop {
            while let Poll::Ready(Some(answered)) = self.handlers.poll_join_next(context) {
                self.responses.extend(answered.ok().flatten());
            }
            self.responses.retain_mut(|response| response.poll_send(context).is_pending());
            let Some((request, respond)) = ready!(self.http.poll_accept(context)).transpose()? else {
                return Poll::Ready(Ok(()));
            };
            pinger.link.requested(&request);
            self.handlers.spawn(respond_with(Box::pin(answer(request)), respond));
        }
    }

    fn handover(&self) -> Option<Handover> {
        let [OpenResponse { stream, body: Body::Frames { .. }, sent, .. }] = &self.responses[..] else { return None };
        self.tap.handover(stream.stream_id().as_u32(), *sent).filter(|_| self.handlers.is_empty())
    }

    fn into_single_stream(self, handover: Handover) -> Option<SingleStream<S>> {
        let Connection { http, mut responses, tap, .. } = self;
        // First, so that it cannot tell the client that the stream was dropped.
        drop(http);
        let Body::Frames { sending, next } = responses.pop()?.body else { return None };
        Some(SingleStream::new(tap.into_inner()?, handover, sending, next))
    }
}

/// Sends the head of a response. None: the client has cancelled its request.
async fn respond_with(
    answer: impl Future<Output = ControlResponse>,
    mut respond: SendResponse<Bytes>,
) -> Option<OpenResponse> {
    let (mut head, body) = tokio::select! { biased;
        response = answer => response.into_parts(),
        _ = poll_fn(|context| respond.poll_reset(context)) => return None,
    };
    if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        head.headers.insert(header::CONTENT_LENGTH, length.into());
    }
    let kept = std::mem::take(&mut head.extensions);
    let stream = respond.send_response(Response::from_parts(head, ()), body.is_end_stream()).ok()?;
    Some(OpenResponse { stream, body, sent: 0, _kept: kept })
}

impl OpenResponse {
    /// Sends the body as fast as the client reads it. Ready at its end, or when the client has cancelled it.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        while !self.body.is_end_stream() {
            self.stream.reserve_capacity(1);
            while self.stream.capacity() == 0 {
                ready!(self.stream.poll_capacity(context)).unwrap_or(Err(Reason::STREAM_CLOSED.into()))?;
            }
            if let Poll::Ready(reason) = self.stream.poll_reset(context)? {
                return Poll::Ready(Err(reason.into()));
            }
            let Some(Ok(frame)) = ready!(Pin::new(&mut self.body).poll_frame(context)) else {
                return Poll::Ready(self.stream.send_data(Bytes::new(), true));
            };
            let data = frame.into_data().unwrap_or_default();
            self.sent += data.len() as u64;
            self.stream.send_data(data, self.body.is_end_stream())?;
        }
        Poll::Ready(Ok(()))
    }
}
