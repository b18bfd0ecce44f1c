//! HTTP/2 inside one Noise connection: requests, pings and GOAWAY.
//!
//! **Pings** find a process that is frozen while its kernel acknowledges whatever we send. They leave together with a
//! frame of the map stream, which wakes a phone anyway, or when [`ClientLink::ping`] asks for one.
//!
//! **GOAWAY** frees a client from a host that vanishes. Go keeps a dead connection in its pool until the kernel gives
//! up, 16 minutes later, and sends its next poll there. It never reuses one that has received GOAWAY, and lets the open
//! streams run on. So a connection is retired as soon as it has its request, and the next request is dialled anew.
//!
//! **A limit of one stream** covers the round trip between the handshake and that GOAWAY. The limit leaves with the end of
//! the handshake, and Go counts an unanswered request against it even after cancelling it.
//!
//! A retired connection that has only its map stream left needs little of HTTP/2, and continues without `h2`.
//!
//! | module | content |
//! |---|---|
//! | [`link`] | what requests and sessions can ask of their connection, and when it is pinged |
//! | [`requests`] | a connection that takes requests, with `h2` |
//! | [`tap`] | follows the frames of `h2`, to find the moment at which its work can be taken over |
//! | [`single_stream`] | a connection with one map stream and nothing else |
//! | [`frames`] | reads the frames of HTTP/2 that these two need |

pub mod frames;
mod link;
mod requests;
mod single_stream;
mod tap;

use std::{io, pin::pin, time::Duration};

use h2::RecvStream;
use http::{HeaderMap, Request, header};
use state_machine::mutants;
use tokio::io::{AsyncRead, AsyncWrite};

use super::body::ControlResponse;
use crate::options::ServerLimits;
pub use link::ClientLink;
use link::Pinger;

/// Between GOAWAY and closing the connection.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A client that keeps its connection opens one map stream, and some updates and answers to pings beside it.
const STREAMS_MAX: u32 = 64;
/// From 1.90 on, Go repeats a request that exceeds the limit of streams on another connection. Before, the request fails.
const REPEATS_REQUESTS_SINCE: u16 = 130;

/// Whether a request with these headers is from Go's HTTP client.
pub(super) fn is_from_go(headers: &HeaderMap) -> bool {
    headers.get(header::USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"Go-http-client/"))
}

/// How many requests a client with this capability version may have open on one connection.
pub(super) fn streams_max(may_redial: bool, is_go: bool, version: u16) -> u32 {
    let dials_again = may_redial && is_go && version >= REPEATS_REQUESTS_SINCE;
    if dials_again && !mutants::is_active("second-stream-allowed") { 1 } else { STREAMS_MAX }
}

/// The time over which so many clients are disconnected: two milliseconds each, so that the other members can compute
/// maps for them (500 a second), and at most so long that all are gone in time.
pub fn spread(sessions: u64, limits: &crate::options::ServerLimits) -> Duration {
    Duration::from_millis(2 * sessions).min(limits.drain.saturating_sub(2 * CLOSE_TIMEOUT))
}

/// Why a connection ended by itself.
#[derive(Debug, thiserror::Error)]
pub enum ConnectionError {
    #[error("the client does not respond")]
    Silent,
    #[error(transparent)]
    Http2(#[from] h2::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Malformed(#[from] frames::MalformedFrame),
}

impl ConnectionError {
    /// Whether the client sent malformed bytes, as opposed to merely disconnecting.
    pub fn is_broken(&self) -> bool {
        let is_broken = |io: &io::Error| matches!(io.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof);
        match self {
            ConnectionError::Silent => false,
            ConnectionError::Http2(error) => error.get_io().map_or(!error.is_remote(), is_broken),
            ConnectionError::Io(error) => is_broken(error),
            ConnectionError::Malformed(_) => true,
        }
    }
}

/// Answers requests, each in a task of its own, until the client leaves or `closing` ends.
pub async fn serve<F: Future<Output = ControlResponse> + Send + 'static>(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    link: &ClientLink,
    limits: &ServerLimits,
    streams_max: u32,
    answer: impl Fn(Request<RecvStream>) -> F,
    closing: impl Future<Output = ()>,
) -> Result<(), ConnectionError> {
    let (mut closing, mut pinger) = (pin!(closing), Pinger::new(link, limits));
    // Boxed, so that its memory is freed.
    match Box::pin(requests::serve(stream, &mut pinger, limits, streams_max, answer, closing.as_mut())).await? {
        Some(mut stream) => stream.serve(&mut pinger, closing).await,
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
