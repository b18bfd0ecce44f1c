//! Connections of clients during the drill in which this member's host seems to have vanished.
//!
//! Nothing is read or written, and a connection that the member gives up stays open until the fault ends: its end would
//! tell the client what a vanished host cannot.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use raft::drills::DrillController;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};
use world::BoxStream;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The stream itself where drills are not allowed.
pub(super) fn may_vanish(stream: BoxStream, drills: &DrillController) -> BoxStream {
    match drills.is_allowed() {
        true => Box::new(VanishingStream { stream: Some(stream), drills: drills.clone(), timers: [None, None] }),
        false => stream,
    }
}

struct VanishingStream {
    /// Taken when it is dropped.
    stream: Option<BoxStream>,
    drills: DrillController,
    /// For reading and for writing, which different tasks may do.
    timers: [Option<Pin<Box<Sleep>>>; 2],
}

impl VanishingStream {
    fn open(&mut self, is_write: bool, context: &mut Context<'_>) -> Poll<Pin<&mut BoxStream>> {
        let timer = &mut self.timers[usize::from(is_write)];
        while self.drills.has_vanished() {
            ready!(timer.get_or_insert_with(|| Box::pin(sleep(CHECK_EVERY))).as_mut().poll(context));
            *timer = None;
        }
        Poll::Ready(Pin::new(self.stream.as_mut().expect("present until dropped")))
    }
}

impl Drop for VanishingStream {
    fn drop(&mut self) {
        if self.drills.has_vanished()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let (stream, drills) = (self.stream.take(), self.drills.clone());
            runtime.spawn(async move {
                while drills.has_vanished() {
                    sleep(CHECK_EVERY).await;
                }
                drop(stream);
            });
        }
    }
}

impl AsyncRead for VanishingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.open(false, context)).poll_read(context, buffer)
    }
}

impl AsyncWrite for VanishingStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.open(true, context)).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.open(true, context)).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.as_ref().is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.open(true, context)).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.open(true, context)).poll_shutdown(context)
    }
}
