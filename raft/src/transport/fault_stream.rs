//! A stream between members that a drill can stall, like an unplugged cable.
//!
//! No data is lost and no error is returned: data waits and keep-alives time out. When the fault ends, streams that
//! were not given up continue, as TCP does after a partition.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use state_machine::MemberId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use world::BoxStream;

use crate::runtime::drills::DrillController;

/// The member at the other end; 0 until it is known.
#[derive(Clone, Default)]
pub struct StreamPeer(Arc<AtomicU64>);

impl StreamPeer {
    pub fn known(member: MemberId) -> StreamPeer {
        StreamPeer(Arc::new(AtomicU64::new(member.0)))
    }

    pub fn is(&self, member: MemberId) {
        self.0.store(member.0, Ordering::Release);
    }

    fn get(&self) -> Option<MemberId> {
        Some(MemberId(self.0.load(Ordering::Acquire))).filter(|member| member.0 != 0)
    }
}

/// The stream itself, or a stallable one where drills are allowed.
pub fn stallable(stream: BoxStream, drills: &DrillController, peer: StreamPeer) -> BoxStream {
    match drills.is_allowed() {
        true => Box::new(StallableStream { stream, drills: drills.clone(), peer }),
        false => stream,
    }
}

struct StallableStream {
    stream: BoxStream,
    drills: DrillController,
    peer: StreamPeer,
}

impl StallableStream {
    /// The stream, unless it is stalled.
    fn open(&mut self, context: &Context<'_>) -> Poll<Pin<&mut BoxStream>> {
        match self.drills.holds_up(self.peer.get(), context) {
            true => Poll::Pending,
            false => Poll::Ready(Pin::new(&mut self.stream)),
        }
    }
}

impl AsyncRead for StallableStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        std::task::ready!(self.open(context)).poll_read(context, buffer)
    }
}

impl AsyncWrite for StallableStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        std::task::ready!(self.open(context)).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        std::task::ready!(self.open(context)).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        std::task::ready!(self.open(context)).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        time::{Instant, timeout},
    };

    use super::*;
    use crate::runtime::{drills::Fault, task_group::TaskGroup};

    #[tokio::test(start_paused = true)]
    async fn data_sent_during_a_cut_arrives_later() {
        let (near, mut far) = tokio::io::duplex(64);
        let (drills, tasks) = (DrillController::allowed(), TaskGroup::here());
        let mut near = stallable(Box::new(near), &drills, StreamPeer::known(MemberId(2)));
        near.write_all(b"a").await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), b'a');

        drills.begin("d", "cli", Duration::from_secs(60)).unwrap();
        drills.inject("d", Fault::Cut(BTreeSet::new()), Duration::from_secs(7), &tasks).unwrap();
        far.write_all(b"b").await.unwrap();
        assert!(timeout(Duration::from_secs(1), near.read_u8()).await.is_err(), "nothing comes in");
        assert!(timeout(Duration::from_secs(1), near.write_all(b"c")).await.is_err(), "nothing goes out");
        let begun = Instant::now();
        assert_eq!(near.read_u8().await.unwrap(), b'b');
        assert_eq!(begun.elapsed().as_secs(), 5);
        near.write_all(b"c").await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), b'c');
    }
}
