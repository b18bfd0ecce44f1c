//! The DERP handshake: server key, client info, admission.

use std::time::Duration;

use tailcfg::NodeKey;
use thiserror::Error;
use tokio::{
    io::AsyncWriteExt,
    sync::watch,
    time::{Instant, timeout, timeout_at},
};
use world::BoxStream;

use crate::{
    admission::Admission,
    frame::{self, Frame, FrameError, FrameSender, HEADER_LEN, ParsedFrame},
    hello::{Channel, HelloError, PrivateKey},
    http::{ReadError, read_some},
};

/// An authenticated and admitted client.
pub(crate) struct AuthenticatedClient {
    pub(crate) key: NodeKey,
    /// For what the relay says about itself.
    pub(crate) channel: Channel,
    /// What was received together with the client info.
    pub(crate) rest: Vec<u8>,
}

/// Why a handshake failed.
#[derive(Debug, Error)]
pub(crate) enum HandshakeError {
    #[error("the TLS handshake failed")]
    Tls(#[source] std::io::Error),
    #[error("the request could not be read")]
    Request(#[source] ReadError),
    #[error("timed out")]
    Timeout,
    #[error("the connection was closed during the handshake")]
    Closed,
    #[error("the client info frame is malformed")]
    Frame(#[from] FrameError),
    #[error("the client info is invalid")]
    Hello(#[from] HelloError),
    #[error("the client uses the relay's own key")]
    OwnKey,
    #[error("the client's key is not allowed to use this relay")]
    NotAdmitted,
    #[error("too many connections")]
    Full,
}

impl HandshakeError {
    /// A label for metrics.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            HandshakeError::Tls(_) => "tls",
            HandshakeError::Request(ReadError::Timeout) | HandshakeError::Timeout => "timeout",
            HandshakeError::Request(ReadError::Head(_)) => "http",
            HandshakeError::Request(_) | HandshakeError::Closed => "closed",
            HandshakeError::Frame(_) => "bad_frame",
            HandshakeError::Hello(_) => "bad_hello",
            HandshakeError::OwnKey => "own_key",
            HandshakeError::NotAdmitted => "not_admitted",
            HandshakeError::Full => "full",
        }
    }
}

impl From<ReadError> for HandshakeError {
    fn from(error: ReadError) -> HandshakeError {
        match error {
            ReadError::Timeout => HandshakeError::Timeout,
            ReadError::Closed | ReadError::Io(_) => HandshakeError::Closed,
            ReadError::Head(_) => HandshakeError::Request(error),
        }
    }
}

/// Dependencies of the handshake.
pub(crate) struct ClientAuthenticator<'a> {
    pub(crate) own: &'a PrivateKey,
    pub(crate) admission: &'a dyn Admission,
    /// Changes when a key that was not admitted may be admitted now.
    pub(crate) rechecks: watch::Receiver<u64>,
    pub(crate) time_limit: Duration,
    pub(crate) within: Duration,
}

impl ClientAuthenticator<'_> {
    /// Writes `first` (an HTTP response or nothing) and the server key, reads the client info and checks admission.
    /// `early` are bytes of the client that were read already.
    pub(crate) async fn let_in(
        &mut self,
        stream: &mut BoxStream,
        mut first: Vec<u8>,
        early: Vec<u8>,
    ) -> Result<AuthenticatedClient, HandshakeError> {
        Frame::ServerKey(self.own.public()).encode(&mut first);
        let within = self.within;
        let newcomer =
            timeout(within, self.introduction(stream, &first, early)).await.unwrap_or(Err(HandshakeError::Timeout))?;
        if !self.admits(&newcomer.key).await {
            tracing::debug!(key = ?newcomer.key, "not admitted");
            return Err(HandshakeError::NotAdmitted);
        }
        Ok(newcomer)
    }

    async fn introduction(
        &self,
        stream: &mut BoxStream,
        first: &[u8],
        mut buffer: Vec<u8>,
    ) -> Result<AuthenticatedClient, HandshakeError> {
        stream.write_all(first).await.map_err(|_| HandshakeError::Closed)?;
        stream.flush().await.map_err(|_| HandshakeError::Closed)?;
        loop {
            match frame::next_frame(&buffer, FrameSender::UnauthenticatedClient)? {
                ParsedFrame::Frame { frame: Frame::ClientInfo { key, sealed }, used } => {
                    if key == self.own.public() {
                        return Err(HandshakeError::OwnKey);
                    }
                    let channel = Channel::new(self.own, &key)?;
                    // That it opens proves the key; nothing in it matters here.
                    channel.open_client_info(sealed)?;
                    buffer.drain(..used);
                    return Ok(AuthenticatedClient { key, channel, rest: buffer });
                }
                ParsedFrame::Frame { .. } | ParsedFrame::Skip { .. } => {
                    let kind = buffer.first().copied().unwrap_or_default();
                    return Err(FrameError::Content { kind, expected: "an introduction" }.into());
                }
                // The buffer grows with what arrives, not with what the header announces.
                ParsedFrame::Incomplete => read_some(stream, &mut buffer).await?,
            }
            debug_assert!(
                buffer.len() <= HEADER_LEN + 2 * frame::CLIENT_INFO_BYTES_MAX,
                "bounded by the frame's limit"
            );
        }
    }

    /// Unknown keys wait a little: the node's registration may not have been replicated to this member yet.
    async fn admits(&mut self, key: &NodeKey) -> bool {
        let until = Instant::now() + self.time_limit;
        loop {
            self.rechecks.mark_unchanged();
            if self.admission.admits(key) {
                return true;
            }
            if !matches!(timeout_at(until, self.rechecks.changed()).await, Ok(Ok(()))) {
                return false;
            }
        }
    }
}
