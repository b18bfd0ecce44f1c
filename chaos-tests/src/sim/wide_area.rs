//! Distance, jitter, loss and limited uplinks between members, on top of turmoil's network.
//!
//! A sender puts the time of arrival in front of each segment, and the receiver holds the segment until then. All
//! connections of a member share the queue of its uplink, so bulk data delays heartbeats as it does on a real link.

use std::{
    collections::BTreeMap,
    io,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, BytesMut};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

const SEGMENT_BYTES_MAX: usize = 2896;
/// TCP/IP headers of a segment.
const OVERHEAD_BYTES: usize = 52;
/// Time of arrival in microseconds, and length.
const HEADER_BYTES: usize = 8 + 2;
/// A sender waits while its last segment is further back in the queue, as congestion control would make it.
const QUEUE_MAX: Duration = Duration::from_millis(100);
/// Linux's shortest retransmission timeout.
const RETRANSMIT_AFTER: Duration = Duration::from_millis(200);

/// What the network between members is like now.
#[derive(Clone, Debug)]
pub struct Conditions {
    /// Between two members, unless one of them is `far`.
    pub round_trip: Duration,
    /// One member, and its round trip to the others.
    pub far: Option<(u64, Duration)>,
    /// Each segment takes up to this many percent longer.
    pub jitter_percent: u32,
    /// Segments of a thousand that are lost and sent again.
    pub loss_permille: u32,
    pub uplink_kbit: u64,
    /// A member whose uplink is filled by other traffic.
    pub congested: Option<u64>,
}

impl Conditions {
    /// Other traffic leaves a quarter of the bandwidth, keeps the queue this long, and makes it overflow.
    const CONGESTED_QUEUE: Duration = Duration::from_millis(200);
    const CONGESTED_LOSS_PERMILLE: u32 = 20;

    pub fn round_trip_between(&self, one: u64, other: u64) -> Duration {
        self.far.filter(|(far, _)| [one, other].contains(far)).map_or(self.round_trip, |(_, round_trip)| round_trip)
    }

    pub fn longest_round_trip(&self) -> Duration {
        let queue = self.congested.map_or(Duration::ZERO, |_| Conditions::CONGESTED_QUEUE);
        self.far.map_or(self.round_trip, |(_, far)| far.max(self.round_trip)) + queue
    }

    /// How long the bytes occupy an uplink.
    pub fn time_to_send(&self, bytes: usize) -> Duration {
        Duration::from_micros(bytes as u64 * 8000 / self.uplink_kbit)
    }
}

/// The network of one run. Cheap to clone.
#[derive(Clone)]
pub struct WideArea(Arc<Mutex<Inner>>);

struct Inner {
    conditions: Conditions,
    /// When each member's uplink has sent everything.
    idle_at: BTreeMap<u64, Duration>,
    rng: SmallRng,
}

impl WideArea {
    pub fn new(conditions: Conditions, seed: u64) -> WideArea {
        let inner = Inner { conditions, idle_at: BTreeMap::new(), rng: SmallRng::seed_from_u64(seed) };
        WideArea(Arc::new(Mutex::new(inner)))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("no panic while locked")
    }

    pub fn conditions(&self) -> Conditions {
        self.inner().conditions.clone()
    }

    pub fn change(&self, change: impl FnOnce(&mut Conditions)) {
        change(&mut self.inner().conditions);
    }

    /// Queues a segment; returns when it leaves the uplink, and when it arrives.
    fn send(&self, from: u64, to: u64, bytes: usize, now: Duration) -> (Duration, Duration) {
        let Inner { conditions, idle_at, rng } = &mut *self.inner();
        let (share, queue, overflow) = match conditions.congested == Some(from) {
            true => (4, Conditions::CONGESTED_QUEUE, Conditions::CONGESTED_LOSS_PERMILLE),
            false => (1, Duration::ZERO, 0),
        };
        let idle_at = idle_at.entry(from).or_default();
        *idle_at = now.max(*idle_at) + conditions.time_to_send(bytes + OVERHEAD_BYTES) * share;
        let round_trip = conditions.round_trip_between(from, to);
        let mut delay = queue + round_trip / 2 * (100 + rng.random_range(0..=conditions.jitter_percent)) / 100;
        if rng.random_range(0..1000) < conditions.loss_permille + overflow {
            delay += round_trip + queue + RETRANSMIT_AFTER;
        }
        (*idle_at, *idle_at + delay)
    }
}

/// A connection between two members.
pub struct WideAreaStream<S> {
    inner: S,
    network: WideArea,
    from: u64,
    to: u64,
    /// A segment with its header that `inner` has not taken yet.
    outgoing: BytesMut,
    write_after: Option<Pin<Box<Sleep>>>,
    incoming: BytesMut,
    /// Bytes at the start of `incoming` that have arrived.
    readable: usize,
    read_after: Option<Pin<Box<Sleep>>>,
}

fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

fn poll_timer(timer: &mut Option<Pin<Box<Sleep>>>, context: &mut Context<'_>) -> Poll<()> {
    if let Some(running) = timer {
        ready!(running.as_mut().poll(context));
        *timer = None;
    }
    Poll::Ready(())
}

impl<S: AsyncWrite + Unpin> WideAreaStream<S> {
    pub fn new(inner: S, network: WideArea, from: u64, to: u64) -> WideAreaStream<S> {
        let (outgoing, incoming) = (BytesMut::new(), BytesMut::new());
        WideAreaStream {
            inner,
            network,
            from,
            to,
            outgoing,
            write_after: None,
            incoming,
            readable: 0,
            read_after: None,
        }
    }

    fn poll_outgoing(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            let written = ready!(Pin::new(&mut self.inner).poll_write(context, &self.outgoing))?;
            self.outgoing.advance(written);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WideAreaStream<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.readable == 0 {
            ready!(poll_timer(&mut this.read_after, context));
            if let Some(mut header) = this.incoming.get(..HEADER_BYTES) {
                let (arrives, length) = (Duration::from_micros(header.get_u64()), usize::from(header.get_u16()));
                if arrives > now() {
                    this.read_after = Some(Box::pin(sleep(arrives - now())));
                    continue;
                }
                if this.incoming.len() >= HEADER_BYTES + length {
                    this.incoming.advance(HEADER_BYTES);
                    this.readable = length;
                    continue;
                }
            }
            let mut space = [0; HEADER_BYTES + SEGMENT_BYTES_MAX];
            let mut space = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut this.inner).poll_read(context, &mut space))?;
            if space.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.incoming.extend_from_slice(space.filled());
        }
        let length = this.readable.min(buffer.remaining());
        buffer.put_slice(&this.incoming.split_to(length));
        this.readable -= length;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WideAreaStream<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_outgoing(context))?;
        ready!(poll_timer(&mut this.write_after, context));
        let segment = &bytes[..bytes.len().min(SEGMENT_BYTES_MAX)];
        let (leaves, arrives) = this.network.send(this.from, this.to, segment.len(), now());
        if leaves > now() + QUEUE_MAX {
            this.write_after = Some(Box::pin(sleep(leaves - now() - QUEUE_MAX)));
        }
        this.outgoing.extend((arrives.as_micros() as u64).to_be_bytes());
        this.outgoing.extend((segment.len() as u16).to_be_bytes());
        this.outgoing.extend_from_slice(segment);
        // What remains is sent by the next write or flush.
        let _ = this.poll_outgoing(context)?;
        Poll::Ready(Ok(segment.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_outgoing(context))?;
        Pin::new(&mut self.inner).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_outgoing(context))?;
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_queue_on_the_uplink_and_then_travel() {
        let millis = Duration::from_millis;
        let conditions = Conditions {
            round_trip: millis(70),
            far: Some((3, millis(200))),
            jitter_percent: 0,
            loss_permille: 0,
            uplink_kbit: 1000,
            congested: None,
        };
        let network = WideArea::new(conditions, 1);
        let ten_ms_of_data = 1250 - OVERHEAD_BYTES;
        assert_eq!(network.send(1, 2, ten_ms_of_data, millis(0)), (millis(10), millis(45)));
        assert_eq!(network.send(1, 3, ten_ms_of_data, millis(0)), (millis(20), millis(120)), "behind the first");
        assert_eq!(network.send(2, 1, ten_ms_of_data, millis(0)), (millis(10), millis(45)), "another uplink");
        network.change(|conditions| conditions.loss_permille = 1000);
        assert_eq!(network.send(1, 2, ten_ms_of_data, millis(100)), (millis(110), millis(415)), "sent again");
    }
}
