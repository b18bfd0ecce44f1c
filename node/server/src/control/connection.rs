//! HTTP/2 inside one Noise connection: requests, pings and GOAWAY.
//!
//! **Pings** find a process that is frozen while its kernel acknowledges whatever we send. They leave together with a
//! frame of the map stream, which wakes a phone anyway, or when [`ClientLink::ping`] asks for one.
//!
//! **GOAWAY** frees a client from a host that vanishes. Go keeps a dead connection in its pool until the kernel gives
//! up, 16 minutes later, and sends its next poll there. It never reuses one that has received GOAWAY, and lets the open
//! streams run on. So a connection is retired as soon as it has its request, and the next request is dialled anew.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use h2::{Ping, RecvStream, server::SendResponse};
use http::{Request, Response, header};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use state_machine::mutants;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::Notify,
    time::{Instant, sleep_until, timeout},
};

use super::{body::ControlResponse, wire::WRITE_BYTES_MAX};
use crate::options::ServerLimits;

/// A client that was heard from so shortly before a frame gets no ping with it.
const HEARD: Duration = Duration::from_secs(10);
/// For the answer; as long as the kernel waits for an acknowledgement (`world::real::KeepAlivePolicy::CLIENTS`).
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// The same where clients are pinged by the clock.
const PERIODIC_PING_TIMEOUT: Duration = Duration::from_secs(15);
/// A registration is followed at once by the first poll, which may use its connection for this long.
const AFTER_REGISTRATION: Duration = Duration::from_secs(2);
/// Go also pools a connection whose request was cancelled during the dial. Other clients have asked by then.
const UNUSED: Duration = Duration::from_secs(10);
/// Go opens one stream, some updates and answers to pings beside it.
const STREAMS_MAX: u32 = 64;
/// A whole request of the largest size, without waiting for a round trip.
const WINDOW_BYTES: u32 = 1 << 20;
/// Between GOAWAY and closing the connection.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// What requests and sessions can ask of their connection. Cheap to clone.
#[derive(Clone)]
pub struct ClientLink(Arc<SharedLink>);

struct SharedLink {
    /// Whether the client's login URL lets it dial again within two minutes (`redial.rs`).
    may_redial: bool,
    is_go: AtomicBool,
    wants_ping: AtomicBool,
    is_sent_away: AtomicBool,
    wishes: Mutex<Wishes>,
    wished: Notify,
    answered: Notify,
}

struct Wishes {
    heard_at: Instant,
    retire: bool,
}

impl ClientLink {
    pub fn new(may_redial: bool) -> ClientLink {
        ClientLink(Arc::new(SharedLink {
            may_redial,
            is_go: AtomicBool::new(false),
            wants_ping: AtomicBool::new(false),
            is_sent_away: AtomicBool::new(false),
            wishes: Mutex::new(Wishes { heard_at: Instant::now(), retire: false }),
            wished: Notify::new(),
            answered: Notify::new(),
        }))
    }

    /// Whether the client can be made to dial again. The Rust client (0.6) sends its updates on the connection of its
    /// stream alone, and stops for good after six failed dials; of other implementations nothing is known.
    pub fn can_move(&self) -> bool {
        self.0.may_redial && self.0.is_go.load(Ordering::Relaxed)
    }

    /// A frame of the map stream is about to leave. It wakes the connection, so that a ping is in the same packet.
    pub fn sending_frame(&self) {
        if self.wishes().heard_at.elapsed() >= HEARD {
            self.0.wants_ping.store(true, Ordering::Relaxed);
        }
    }

    /// Returns when the client has answered a ping; never if it does not.
    pub async fn ping(&self) {
        let answered = self.0.answered.notified();
        self.0.wants_ping.store(true, Ordering::Relaxed);
        self.0.wished.notify_one();
        answered.await;
    }

    /// Makes the client dial anew for its next request, if it can.
    pub fn retire(&self) {
        self.wishes().retire = self.can_move();
        self.0.wished.notify_one();
    }

    /// Notes that this member is about to end the connection.
    pub fn mark_sent_away(&self) {
        self.0.is_sent_away.store(true, Ordering::Release);
    }

    /// Whether this member ends the connection, as opposed to the client or the network.
    pub fn is_sent_away(&self) -> bool {
        self.0.is_sent_away.load(Ordering::Acquire)
    }

    fn wishes(&self) -> MutexGuard<'_, Wishes> {
        self.0.wishes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a request. Returns when the connection is to be retired; none: never.
    fn requested<B>(&self, request: &Request<B>) -> Option<Instant> {
        let agent = request.headers().get(header::USER_AGENT);
        let is_go = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Go-http-client/"));
        self.0.is_go.store(is_go, Ordering::Relaxed);
        let now = Instant::now();
        self.wishes().heard_at = now;
        let delay = if request.uri().path() == "/machine/register" { AFTER_REGISTRATION } else { Duration::ZERO };
        self.can_move().then_some(now + delay)
    }
}

/// Why a connection ended by itself.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    #[error("the client does not respond")]
    Silent,
    #[error(transparent)]
    Http2(#[from] h2::Error),
}

impl ConnectionError {
    /// Whether the client sent malformed bytes, as opposed to merely disconnecting.
    pub fn is_broken(&self) -> bool {
        let ConnectionError::Http2(error) = self else { return false };
        match error.get_io() {
            Some(io) => matches!(io.kind(), std::io::ErrorKind::InvalidData | std::io::ErrorKind::UnexpectedEof),
            None => !error.is_remote(),
        }
    }
}

/// Answers requests, each in a task of its own, until the client leaves or `closing` ends.
pub async fn serve<F: Future<Output = ControlResponse> + Send + 'static>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    link: &ClientLink,
    limits: &ServerLimits,
    answer: impl Fn(Request<RecvStream>) -> F,
    closing: impl Future<Output = ()>,
) -> Result<(), ConnectionError> {
    let mut connection = Box::pin(handshake(stream, limits)).await?;
    let mut pings = connection.ping_pong().expect("taken once");
    let ping_timeout = if limits.ping_clients.is_some() { PERIODIC_PING_TIMEOUT } else { PING_TIMEOUT };
    let mut pinged_at: Option<Instant> = None;
    let mut retire_at = link.0.may_redial.then(|| Instant::now() + UNUSED);
    let (mut closing, mut wished) = (pin!(closing), pin!(link.0.wished.notified()));
    let mut timer = pin!(sleep_until(Instant::now()));
    let wants_ping = || link.0.wants_ping.load(Ordering::Relaxed);
    loop {
        let now = Instant::now();
        let (wants_retire, heard_at) = {
            let wishes = link.wishes();
            (wishes.retire, wishes.heard_at)
        };
        if (wants_retire || retire_at.is_some_and(|at| at <= now)) && !mutants::is_active("connections-reused") {
            connection.graceful_shutdown();
        }
        retire_at = retire_at.filter(|at| *at > now);
        let periodic = limits.ping_clients.map(|interval| heard_at + interval);
        match pinged_at {
            Some(at) if at + ping_timeout <= now => return Err(ConnectionError::Silent),
            None if wants_ping() || periodic.is_some_and(|at| at <= now) => {
                pings.send_ping(Ping::opaque())?;
                pinged_at = Some(now);
            }
            _ => {}
        }
        let due = [retire_at, pinged_at.map(|at| at + ping_timeout).or(periodic)].into_iter().flatten().min();
        if let Some(due) = due {
            timer.as_mut().reset(due);
        }
        let ping_wanted = poll_fn(|_| if wants_ping() { Poll::Ready(()) } else { Poll::Pending });
        tokio::select! { biased;
            () = ping_wanted, if pinged_at.is_none() => {}
            accepted = connection.accept() => {
                let Some((request, respond)) = accepted.transpose()? else { return Ok(()) };
                retire_at = link.requested(&request);
                // Boxed, so that a map stream does not keep the memory of the largest handler.
                tokio::spawn(respond_with(Box::pin(answer(request)), respond));
            }
            pong = poll_fn(|context| pings.poll_pong(context)), if pinged_at.is_some() => {
                pong?;
                pinged_at = None;
                link.wishes().heard_at = Instant::now();
                link.0.wants_ping.store(false, Ordering::Relaxed);
                link.0.answered.notify_waiters();
            }
            () = &mut wished => wished.set(link.0.wished.notified()),
            () = &mut timer, if due.is_some() => {}
            () = &mut closing => break,
        }
    }
    connection.graceful_shutdown();
    let rest = async {
        // A request that crossed the GOAWAY is still answered.
        while let Some((request, respond)) = connection.accept().await.transpose()? {
            tokio::spawn(respond_with(Box::pin(answer(request)), respond));
        }
        Ok(())
    };
    timeout(CLOSE_TIMEOUT, Box::pin(rest)).await.unwrap_or(Ok(()))
}

async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    limits: &ServerLimits,
) -> Result<h2::server::Connection<S, Bytes>, ConnectionError> {
    let handshake = h2::server::Builder::new()
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buffer_size(WRITE_BYTES_MAX)
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(limits.head_bytes_max as u32)
        .handshake(stream);
    Ok(timeout(limits.handshake, handshake).await.map_err(|_| ConnectionError::Silent)??)
}

/// Sends a response as fast as the client reads it. None: the client has cancelled its request.
async fn respond_with(answer: impl Future<Output = ControlResponse>, mut respond: SendResponse<Bytes>) -> Option<()> {
    let (mut head, mut body) = tokio::select! { biased;
        response = answer => response.into_parts(),
        _ = poll_fn(|context| respond.poll_reset(context)) => return None,
    };
    if let Some(length) = body.size_hint().exact().filter(|length| *length > 0) {
        head.headers.insert(header::CONTENT_LENGTH, length.into());
    }
    let mut stream = respond.send_response(Response::from_parts(head, ()), body.is_end_stream()).ok()?;
    while !body.is_end_stream() {
        stream.reserve_capacity(1);
        let has_room = poll_fn(|context| {
            while stream.capacity() == 0 {
                if !matches!(ready!(stream.poll_capacity(context)), Some(Ok(_))) {
                    return Poll::Ready(None);
                }
            }
            Poll::Ready(Some(()))
        });
        has_room.await?;
        let next = tokio::select! { biased;
            _ = poll_fn(|context| stream.poll_reset(context)) => return None,
            next = body.frame() => next,
        };
        let Some(Ok(frame)) = next else { return stream.send_data(Bytes::new(), true).ok() };
        stream.send_data(frame.into_data().ok()?, body.is_end_stream()).ok()?;
    }
    Some(())
}

#[cfg(test)]
mod tests;
