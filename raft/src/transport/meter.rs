//! A stream that counts its bytes, and that another task can close.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
};

use futures::task::AtomicWaker;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use world::BoxStream;

/// Bytes that have passed one end of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByteCounts {
    #[serde(rename = "r")]
    pub read: u64,
    #[serde(rename = "w")]
    pub written: u64,
}

/// What a stream shares with its observer.
#[derive(Default)]
pub struct Meter {
    read: AtomicU64,
    written: AtomicU64,
    blocked: AtomicBool,
    closed: AtomicBool,
    waker: AtomicWaker,
}

impl Meter {
    pub fn counts(&self) -> ByteCounts {
        ByteCounts { read: self.read.load(Relaxed), written: self.written.load(Relaxed) }
    }

    /// Whether the writer waits for the network.
    pub fn is_blocked(&self) -> bool {
        self.blocked.load(Relaxed)
    }

    /// Reads and writes fail from now on.
    pub fn close(&self) {
        self.closed.store(true, Relaxed);
        self.waker.wake();
    }

    pub fn is_closed(&self) -> bool {
        self.closed.load(Relaxed)
    }
}

pub fn metered(stream: BoxStream) -> (BoxStream, Arc<Meter>) {
    let meter = Arc::new(Meter::default());
    (Box::new(MeteredStream { stream, meter: meter.clone() }), meter)
}

struct MeteredStream {
    stream: BoxStream,
    meter: Arc<Meter>,
}

impl MeteredStream {
    /// One task reads and writes, so one waker is enough.
    fn open(&mut self, context: &Context<'_>) -> io::Result<Pin<&mut BoxStream>> {
        self.meter.waker.register(context.waker());
        match self.meter.is_closed() {
            true => Err(io::Error::new(io::ErrorKind::TimedOut, "the connection made no progress")),
            false => Ok(Pin::new(&mut self.stream)),
        }
    }
}

impl Drop for MeteredStream {
    fn drop(&mut self) {
        self.meter.closed.store(true, Relaxed);
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(self.open(context)?.poll_read(context, buffer))?;
        self.meter.read.fetch_add((buffer.filled().len() - before) as u64, Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let polled = self.open(context)?.poll_write(context, bytes);
        self.meter.blocked.store(polled.is_pending(), Relaxed);
        let written = ready!(polled)?;
        self.meter.written.fetch_add(written as u64, Relaxed);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open(context)?.poll_shutdown(context)
    }
}
