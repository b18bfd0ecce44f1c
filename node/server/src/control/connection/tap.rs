//! Follows the frames between `h2` and the client. `h2` shows neither its windows nor whether it has written all it has,
//! and both are needed to continue without it.

use std::{
    collections::BTreeMap,
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frames::{FRAME_BYTES_DEFAULT, FrameEvent, FrameScanner, MalformedFrame, SendLimits, U31_MAX};

/// `PRI * HTTP/2.0…`, which `h2` checks.
const PREFACE_BYTES: usize = 24;
/// More than `h2` accepts; it resets the others a moment later.
const STREAMS_MAX: usize = 1024;

/// A stream that `h2` and its owner share.
pub(super) struct Tap<S>(Arc<Mutex<Tapped<S>>>);

struct Tapped<S> {
    stream: S,
    /// None after a frame that was not understood: then `h2` keeps the connection, or ends it.
    seen: Option<Seen>,
    /// Whether the last read found nothing; `h2` reads only when it has handled every frame.
    is_drained: bool,
    /// Whether a flush has completed since the last write.
    is_flushed: bool,
}

struct Seen {
    preface_left: usize,
    incoming: FrameScanner,
    outgoing: FrameScanner,
    limits: SendLimits,
    open: BTreeMap<u32, OpenStream>,
    highest_stream: u32,
    /// Of the last GOAWAY; that of the first is the highest id there is.
    last_stream: u32,
}

#[derive(Default)]
struct OpenStream {
    updates: i64,
    sent: u64,
}

/// What continues without `h2`.
pub(super) struct Handover {
    pub id: u32,
    pub limits: SendLimits,
    /// The updates of the stream's window, minus its data.
    pub credit: i64,
}

impl<S> Tap<S> {
    /// Two handles: one for `h2`, one for its owner.
    pub fn pair(stream: S) -> (Tap<S>, Tap<S>) {
        let seen = Seen {
            preface_left: PREFACE_BYTES,
            incoming: FrameScanner::new(FRAME_BYTES_DEFAULT),
            outgoing: FrameScanner::new(usize::MAX),
            limits: SendLimits::default(),
            open: BTreeMap::new(),
            highest_stream: 0,
            last_stream: U31_MAX,
        };
        let shared = Arc::new(Mutex::new(Tapped { stream, seen: Some(seen), is_drained: false, is_flushed: false }));
        (Tap(shared.clone()), Tap(shared))
    }

    /// Some if no stream can be opened any more, this is the only open one, all of the `sent` bytes that `h2` was given
    /// for it are written, and `h2` holds no part of a frame.
    pub fn handover(&self, id: u32, sent: u64) -> Option<Handover> {
        let tapped = self.lock();
        let seen = tapped.seen.as_ref().filter(|_| tapped.is_drained && tapped.is_flushed)?;
        let stream = seen.open.get(&id).filter(|stream| seen.open.len() == 1 && stream.sent == sent)?;
        let is_idle = seen.incoming.is_between_frames() && seen.outgoing.is_between_frames();
        let credit = stream.updates.saturating_sub_unsigned(sent);
        (is_idle && seen.last_stream < U31_MAX).then_some(Handover { id, limits: seen.limits, credit })
    }

    /// None while the other handle exists.
    pub fn into_inner(self) -> Option<S> {
        Some(Arc::into_inner(self.0)?.into_inner().unwrap_or_else(PoisonError::into_inner).stream)
    }

    fn lock(&self) -> MutexGuard<'_, Tapped<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seen {
    fn read(&mut self, bytes: &[u8]) -> Result<(), MalformedFrame> {
        let (preface, mut bytes) = bytes.split_at(self.preface_left.min(bytes.len()));
        self.preface_left -= preface.len();
        while let Some(event) = self.incoming.next(&mut bytes)? {
            self.limits.update(event);
            match event {
                FrameEvent::Headers { stream, .. } if stream > self.highest_stream && stream <= self.last_stream => {
                    if self.open.len() == STREAMS_MAX {
                        return Err(MalformedFrame("too many streams"));
                    }
                    self.highest_stream = stream;
                    self.open.insert(stream, OpenStream::default());
                }
                FrameEvent::Reset { stream } => _ = self.open.remove(&stream),
                FrameEvent::WindowUpdate { stream, bytes } => {
                    self.open.entry(stream).and_modify(|open| open.updates += i64::from(bytes));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn written(&mut self, mut bytes: &[u8]) -> Result<(), MalformedFrame> {
        while let Some(event) = self.outgoing.next(&mut bytes)? {
            if let FrameEvent::Data { stream, bytes, .. } = event {
                self.limits.connection_window -= bytes as i64;
                self.open.entry(stream).and_modify(|open| open.sent += bytes as u64);
            }
            match event {
                FrameEvent::Headers { stream, is_end: true }
                | FrameEvent::Data { stream, is_end: true, .. }
                | FrameEvent::Reset { stream } => _ = self.open.remove(&stream),
                FrameEvent::GoAway { last_stream } => {
                    self.last_stream = last_stream;
                    self.open.retain(|stream, _| *stream <= last_stream);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Tap<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (mut tapped, before) = (self.lock(), into.filled().len());
        let read = Pin::new(&mut tapped.stream).poll_read(context, into);
        tapped.is_drained = read.is_pending();
        tapped.seen.take_if(|seen| seen.read(&into.filled()[before..]).is_err());
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Tap<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut tapped = self.lock();
        tapped.is_flushed = false;
        let written = ready!(Pin::new(&mut tapped.stream).poll_write(context, bytes))?;
        tapped.seen.take_if(|seen| seen.written(&bytes[..written]).is_err());
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut tapped = self.lock();
        let flushed = Pin::new(&mut tapped.stream).poll_flush(context);
        tapped.is_flushed = flushed.is_ready();
        flushed
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().stream).poll_shutdown(context)
    }
}
