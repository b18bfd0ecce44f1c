//! A retired connection with one map stream, which is how `tailscaled` stays connected for days.
//!
//! After the final GOAWAY no stream is opened, so no header is ever read or written again. What is left is data, flow
//! control and pings. `h2` would keep more than 30 KB of buffers and tables for them, most of what a client costs.

use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::mpsc,
    time::timeout,
};

use super::{
    CLOSE_TIMEOUT, ConnectionError,
    frames::{self, END_OR_ACK, FRAME_BYTES_DEFAULT, FrameEvent, FrameScanner, MalformedFrame, SendLimits, U31_MAX},
    link::Pinger,
    tap::Handover,
};
use crate::control::wire::{EncodedFrame, WRITE_BYTES_MAX};

/// Clients send only short frames now.
const READ_BYTES: usize = 512;
/// With so many buffers unsent nothing is read: a client that pings and does not read must not fill the memory.
const UNSENT_MAX: usize = 256;
/// So many buffers are enough for a delta.
const UNSENT_KEPT: usize = 8;

pub(super) struct SingleStream<S> {
    io: S,
    id: u32,
    limits: SendLimits,
    /// The updates of the stream's window, minus its data.
    credit: i64,
    incoming: FrameScanner,
    sending: EncodedFrame,
    /// None once the end of the stream is queued.
    next: Option<mpsc::Receiver<EncodedFrame>>,
    /// Whole frames of HTTP/2, in pieces.
    unsent: VecDeque<Bytes>,
    is_flushed: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> SingleStream<S> {
    pub fn new(io: S, handover: Handover, sending: EncodedFrame, next: mpsc::Receiver<EncodedFrame>) -> Self {
        let (Handover { id, limits, credit }, incoming) = (handover, FrameScanner::new(FRAME_BYTES_DEFAULT));
        let (next, unsent) = (Some(next), VecDeque::new());
        SingleStream { io, id, limits, credit, incoming, sending, next, unsent, is_flushed: true }
    }

    /// Serves until the stream ends, or for a moment after `closing` has.
    pub async fn serve(
        &mut self,
        pinger: &mut Pinger<'_>,
        closing: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<(), ConnectionError> {
        let mut served = poll_fn(|context| self.poll(context, pinger));
        tokio::select! { biased;
            ended = &mut served => ended,
            () = closing => Box::pin(timeout(CLOSE_TIMEOUT, served)).await.unwrap_or(Ok(())),
        }
    }

    fn poll(&mut self, context: &mut Context<'_>, pinger: &mut Pinger<'_>) -> Poll<Result<(), ConnectionError>> {
        loop {
            if self.poll_read(context, pinger)?.is_ready() {
                return Poll::Ready(Ok(()));
            }
            let has_paused_reading = self.unsent.len() >= UNSENT_MAX;
            if pinger.begin_ping(context) {
                self.unsent.extend([frames::head(frames::PING, 0, 0, 8), Bytes::from_static(&[0; 8])]);
            }
            if self.poll_write(context)?.is_ready() {
                return Poll::Ready(Ok(()));
            }
            if !has_paused_reading || self.unsent.len() >= UNSENT_MAX {
                ready!(pinger.poll_timer(context))?;
            }
        }
    }

    /// Ready when the client has ended the stream or the connection.
    fn poll_read(&mut self, context: &mut Context<'_>, pinger: &Pinger<'_>) -> Poll<Result<(), ConnectionError>> {
        let mut space = [0; READ_BYTES];
        while self.unsent.len() < UNSENT_MAX {
            let mut read = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut self.io).poll_read(context, &mut read))?;
            let mut bytes = read.filled();
            if bytes.is_empty() {
                return Poll::Ready(Ok(()));
            }
            while let Some(event) = self.incoming.next(&mut bytes)? {
                self.limits.update(event);
                match event {
                    FrameEvent::Reset { stream } if stream == self.id => return Poll::Ready(Ok(())),
                    FrameEvent::WindowUpdate { stream, bytes } if stream == self.id => self.credit += i64::from(bytes),
                    FrameEvent::Settings => self.unsent.push_back(frames::head(frames::SETTINGS, END_OR_ACK, 0, 0)),
                    FrameEvent::Ping { is_answer: true, .. } => pinger.answered(),
                    FrameEvent::Ping { payload, .. } => {
                        self.unsent.extend([frames::head(frames::PING, END_OR_ACK, 0, 8), payload.to_vec().into()]);
                    }
                    // Frames of later streams are ignored (RFC 9113, 6.8); the client repeats them on another connection.
                    _ => {}
                }
                if self.windows().iter().any(|window| *window > i64::from(U31_MAX)) {
                    return Poll::Ready(Err(MalformedFrame("window too large").into()));
                }
            }
        }
        Poll::Pending
    }

    /// Ready when the stream has ended and all is written.
    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A ping leaves in the same packet as the data that follows it.
        let mut is_taking = self.is_flushed;
        loop {
            if is_taking {
                self.take_data(context);
                if self.unsent.is_empty() {
                    self.unsent.shrink_to(UNSENT_KEPT);
                    return if self.next.is_some() {
                        Poll::Pending
                    } else {
                        Pin::new(&mut self.io).poll_shutdown(context)
                    };
                }
            }
            self.is_flushed = false;
            while let Some(bytes) = self.unsent.front_mut() {
                match ready!(Pin::new(&mut self.io).poll_write(context, bytes))? {
                    written if written == bytes.len() => _ = self.unsent.pop_front(),
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => bytes.advance(written),
                }
            }
            ready!(Pin::new(&mut self.io).poll_flush(context))?;
            (self.is_flushed, is_taking) = (true, true);
        }
    }

    /// Queues as much of the next map frame as the windows and one write allow.
    fn take_data(&mut self, context: &mut Context<'_>) {
        if self.sending.remaining() == 0 {
            match self.next.as_mut().map(|next| next.poll_recv(context)) {
                Some(Poll::Ready(Some(frame))) => self.sending = frame,
                Some(Poll::Ready(None)) => {
                    self.next = None;
                    return self.unsent.push_back(frames::head(frames::DATA, END_OR_ACK, self.id, 0));
                }
                Some(Poll::Pending) | None => return,
            }
        }
        let windows = self.windows().map(|window| usize::try_from(window).unwrap_or(0));
        let mut left = windows.into_iter().fold(self.sending.remaining().min(WRITE_BYTES_MAX), usize::min);
        self.credit -= left as i64;
        self.limits.connection_window -= left as i64;
        while left > 0 {
            let length = left.min(self.limits.frame_bytes_max);
            self.unsent.push_back(frames::head(frames::DATA, 0, self.id, length));
            self.sending.take_parts(length, |part| self.unsent.push_back(part));
            left -= length;
        }
    }

    fn windows(&self) -> [i64; 2] {
        [self.limits.connection_window, self.limits.initial_window + self.credit]
    }
}
