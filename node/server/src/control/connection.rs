//! HTTP/2 inside one Noise connection: requests, pings and GOAWAY.
//!
//! **Pings** find a process that is frozen while its kernel acknowledges whatever we send. They leave together with a
//! frame of the map stream, which wakes a phone anyway, or when [`ClientLink::ping`] asks for one.
//!
//! **GOAWAY** frees a client from a host that vanishes. Go keeps a dead connection in its pool until the kernel gives
//! up, 16 minutes later, and sends its next poll there. It never reuses one that has received GOAWAY, and lets the open
//! streams run on. So a connection is retired as soon as it has its request, and the next request is dialled anew.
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
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite};

use super::body::ControlResponse;
use crate::options::ServerLimits;
pub use link::ClientLink;
use link::Pinger;

/// Between GOAWAY and closing the connection.
pub(super) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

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
    answer: impl Fn(Request<RecvStream>) -> F,
    closing: impl Future<Output = ()>,
) -> Result<(), ConnectionError> {
    let (mut closing, mut pinger) = (pin!(closing), Pinger::new(link, limits));
    // Boxed, so that its memory is freed.
    match Box::pin(requests::serve(stream, &mut pinger, limits, answer, closing.as_mut())).await? {
        Some(mut stream) => stream.serve(&mut pinger, closing).await,
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
