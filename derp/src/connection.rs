//! One client: reader, writer, limits.
//!
//! One task per client does both directions, each as far as it gets without waiting. Whole frames are read into a
//! buffer of the thread and routed from there, so an idle client owns no buffers; everything that waits for the client
//! is taken at once and handed to one write.

use std::{
    cell::RefCell,
    future::{Future, poll_fn},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use tailcfg::NodeKey;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep_until},
};
use world::BoxStream;

use crate::{
    frame::{
        self, CLIENT_FRAME_BYTES_MAX, Frame, FrameSender, ParsedFrame, PeerGoneReason,
        kind::{CLOSE_PEER, FORWARD_PACKET, WATCH_CONNS},
    },
    hub::{ConnectionId, Route},
    metrics::Metrics,
    options::RelayLimits,
    outbox::{Outbox, PacketKind},
    router::PacketRouter,
};

/// Why a connection that was let in ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectReason {
    /// The client closed it, or the network failed.
    HungUp,
    /// The client violated the protocol.
    BadFrame,
    /// The client sent a frame of a mesh, which only members may form, over their own connections.
    NotMesh,
    /// The client did not read for too long.
    WriteTimeout,
    /// Its key opened too many connections, and this was the least recently active.
    TooManyConnections,
    /// Its key is no longer admitted.
    NotAdmitted,
    /// The relay is shutting down, or the client should use another.
    Drained,
}

impl DisconnectReason {
    /// A label for metrics.
    pub fn label(self) -> &'static str {
        match self {
            DisconnectReason::HungUp => "hung_up",
            DisconnectReason::BadFrame => "bad_frame",
            DisconnectReason::NotMesh => "not_mesh",
            DisconnectReason::WriteTimeout => "write_timeout",
            DisconnectReason::TooManyConnections => "crowded",
            DisconnectReason::NotAdmitted => "not_admitted",
            DisconnectReason::Drained => "drained",
        }
    }
}

/// What a connection shares with all others.
#[derive(Clone)]
pub(crate) struct RelayContext {
    pub(crate) router: Arc<PacketRouter>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) limits: Arc<RelayLimits>,
}

/// The client at the other end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientIdentity {
    pub(crate) id: ConnectionId,
    pub(crate) key: NodeKey,
    /// Interval between keep-alives.
    pub(crate) keep_alive_every: Duration,
}

/// After this time a change of the client's home counts as a move, and not as part of its start.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

thread_local! {
    /// Size of the read buffer: the longest frame, and what one turn reads beyond it.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// An admitted client.
pub(crate) struct Connection {
    around: RelayContext,
    who: ClientIdentity,
    outbox: Arc<Outbox>,
    stream: BoxStream,
    reader: Reader,
    writer: Writer,
    timer: Pin<Box<Sleep>>,
    keep_alive_at: Instant,
    since: Instant,
    home: HomeTracker,
    not_here: PeerGoneRateLimit,
}

/// Whether this relay is the client's home; leaves the count when the connection ends, however it ends.
struct HomeTracker {
    metrics: Arc<Metrics>,
    is_home: bool,
}

impl HomeTracker {
    /// Whether the value changed.
    fn note(&mut self, is_home: bool) -> bool {
        let news = self.is_home != is_home;
        self.is_home = is_home;
        if news {
            self.metrics.current_home_connections.add(if is_home { 1 } else { -1 });
        }
        news
    }
}

impl Drop for HomeTracker {
    fn drop(&mut self) {
        self.note(false);
    }
}

#[derive(Default)]
struct Reader {
    /// The beginning of a frame.
    partial: Vec<u8>,
    /// Bytes of an unknown frame still to come.
    skip: usize,
}

#[derive(Default)]
struct Writer {
    bytes: Vec<u8>,
    written: usize,
    unflushed: bool,
    /// When the write timeout expires.
    stalled_until: Option<Instant>,
}

impl Connection {
    /// `partial` was received together with the client info.
    pub(crate) fn new(
        around: RelayContext,
        who: ClientIdentity,
        outbox: Arc<Outbox>,
        stream: BoxStream,
        partial: Vec<u8>,
    ) -> Connection {
        let since = Instant::now();
        let home = HomeTracker { metrics: around.metrics.clone(), is_home: false };
        let keep_alive_at = since + who.keep_alive_every;
        Connection {
            around,
            who,
            outbox,
            stream,
            reader: Reader { partial, skip: 0 },
            writer: Writer::default(),
            timer: Box::pin(sleep_until(keep_alive_at)),
            keep_alive_at,
            since,
            home,
            not_here: PeerGoneRateLimit::new(since),
        }
    }

    /// Serves the client to its end.
    pub(crate) async fn run(&mut self) -> DisconnectReason {
        // The socket does not signal readiness again for data that was read with the client info.
        let early = std::mem::take(&mut self.reader.partial);
        match self.process(&early) {
            Ok(used) => self.reader.partial = early[used..].to_vec(),
            Err(ended) => return ended,
        }
        drop(early);
        poll_fn(|cx| self.poll(cx)).await
    }

    /// What is left of the stream, to close it properly.
    pub(crate) fn into_stream(self) -> BoxStream {
        self.stream
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<DisconnectReason> {
        self.outbox.register(cx.waker());
        if let Some(why) = self.outbox.ended() {
            return Poll::Ready(why);
        }
        // Writes first: queued frames leave before more is read, also when all clients send at once.
        let done = self.write_ready(cx).and_then(|()| self.read_ready(cx)).and_then(|()| self.keep_time(cx));
        match done {
            Ok(()) => Poll::Pending,
            Err(why) => Poll::Ready(why),
        }
    }

    /// Writes until the socket would block or the outbox is empty.
    fn write_ready(&mut self, cx: &mut Context<'_>) -> Result<(), DisconnectReason> {
        let writer = &mut self.writer;
        loop {
            if writer.written == writer.bytes.len() {
                writer.bytes.clear();
                writer.written = 0;
                let taken = self.outbox.take(&mut writer.bytes, self.around.limits.write_bytes_per_turn);
                if writer.bytes.is_empty() {
                    break;
                }
                let metrics = &self.around.metrics;
                metrics.packets_sent.inc_by(taken.packets);
                metrics.bytes_sent.inc_by(writer.bytes.len() as u64);
                if taken.pongs > 0 {
                    metrics.sent_pong.inc_by(taken.pongs);
                }
            }
            match Pin::new(&mut self.stream).poll_write(cx, &writer.bytes[writer.written..]) {
                Poll::Ready(Ok(0)) | Poll::Ready(Err(_)) => return Err(DisconnectReason::HungUp),
                Poll::Ready(Ok(n)) => {
                    writer.written += n;
                    writer.unflushed = true;
                    writer.stalled_until = None;
                }
                Poll::Pending => {
                    self.blocked();
                    return Ok(());
                }
            }
        }
        if writer.unflushed {
            match Pin::new(&mut self.stream).poll_flush(cx) {
                Poll::Ready(Ok(())) => {
                    writer.unflushed = false;
                    writer.stalled_until = None;
                }
                Poll::Ready(Err(_)) => return Err(DisconnectReason::HungUp),
                Poll::Pending => {
                    self.blocked();
                    return Ok(());
                }
            }
        }
        // Idle clients own no buffer.
        writer.bytes = Vec::new();
        Ok(())
    }

    /// The socket's send buffer is full.
    fn blocked(&mut self) {
        if self.writer.stalled_until.is_some() {
            return;
        }
        let until = Instant::now() + self.around.limits.write_timeout;
        self.writer.stalled_until = Some(until);
        if until < self.timer.deadline() {
            self.timer.as_mut().reset(until);
        }
    }

    /// Reads and routes one turn's worth of frames.
    fn read_ready(&mut self, cx: &mut Context<'_>) -> Result<(), DisconnectReason> {
        let per_turn = self.around.limits.read_bytes_per_turn;
        let mut scratch = SCRATCH.take();
        scratch.resize(CLIENT_FRAME_BYTES_MAX + per_turn, 0);
        let result = self.read_into(cx, &mut scratch, per_turn);
        SCRATCH.set(scratch);
        result
    }

    fn read_into(&mut self, cx: &mut Context<'_>, scratch: &mut [u8], per_turn: usize) -> Result<(), DisconnectReason> {
        let start = self.reader.partial.len();
        let end = (start + per_turn).min(scratch.len());
        let mut filled = start;
        let mut hung_up = false;
        let mut more = false;
        loop {
            if filled == end {
                more = true;
                break;
            }
            let mut buffer = ReadBuf::new(&mut scratch[filled..end]);
            match Pin::new(&mut self.stream).poll_read(cx, &mut buffer) {
                Poll::Pending => break,
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => filled += buffer.filled().len(),
                Poll::Ready(_) => {
                    hung_up = true;
                    break;
                }
            }
        }
        if filled > start {
            scratch[..start].copy_from_slice(&self.reader.partial);
            let used = self.process(&scratch[..filled])?;
            self.reader.partial = scratch[used..filled].to_vec();
        }
        if hung_up {
            return Err(DisconnectReason::HungUp);
        }
        if more {
            // Yields to other clients: receivers must be able to write before their queues overflow.
            cx.waker().wake_by_ref();
        }
        Ok(())
    }

    fn keep_time(&mut self, cx: &mut Context<'_>) -> Result<(), DisconnectReason> {
        while self.timer.as_mut().poll(cx).is_ready() {
            let now = Instant::now();
            if self.writer.stalled_until.is_some_and(|until| until <= now) {
                self.around.metrics.sclient_write_timeouts.inc();
                return Err(DisconnectReason::WriteTimeout);
            }
            if self.keep_alive_at <= now {
                self.outbox.notify(&Frame::KeepAlive);
                self.keep_alive_at = now + self.who.keep_alive_every;
            }
            let next = self.writer.stalled_until.map_or(self.keep_alive_at, |until| until.min(self.keep_alive_at));
            self.timer.as_mut().reset(next);
        }
        Ok(())
    }

    /// Acts on all whole frames of `bytes`; returns how many bytes they were.
    fn process(&mut self, bytes: &[u8]) -> Result<usize, DisconnectReason> {
        let mut batch = Batch::default();
        let result = self.process_frames(bytes, &mut batch);
        batch.finish(&self.around.metrics);
        result
    }

    fn process_frames(&mut self, bytes: &[u8], batch: &mut Batch) -> Result<usize, DisconnectReason> {
        let mut at = 0;
        loop {
            let skipped = self.reader.skip.min(bytes.len() - at);
            at += skipped;
            self.reader.skip -= skipped;
            match frame::next_frame(&bytes[at..], FrameSender::Client) {
                Ok(ParsedFrame::Frame { frame, used }) => {
                    self.on_frame(frame, batch)?;
                    at += used;
                }
                Ok(ParsedFrame::Skip { kind: FORWARD_PACKET | WATCH_CONNS | CLOSE_PEER, .. }) => {
                    tracing::debug!(key = ?self.who.key, "closing the connection: the client requested a mesh \
                                                          operation, which this relay does not support");
                    return Err(DisconnectReason::NotMesh);
                }
                Ok(ParsedFrame::Skip { kind, used, payload }) => {
                    tracing::trace!(kind, payload, "skipping a frame of unknown type");
                    self.around.metrics.unknown_frames.inc();
                    at += used;
                    self.reader.skip = payload;
                }
                Ok(ParsedFrame::Incomplete) => return Ok(at),
                Err(error) => {
                    tracing::debug!(key = ?self.who.key, %error, "closing the connection: the client violated the \
                                                                  protocol");
                    return Err(DisconnectReason::BadFrame);
                }
            }
        }
    }

    fn on_frame(&mut self, frame: Frame<'_>, batch: &mut Batch) -> Result<(), DisconnectReason> {
        if !batch.spoke {
            batch.spoke = true;
            self.around.router.spoke(&self.who.key, self.who.id);
        }
        match frame {
            Frame::SendPacket { to, packet } => self.send(to, packet, batch),
            Frame::NotePreferred(home) => self.note_home(home),
            Frame::Ping(data) => {
                self.around.metrics.got_ping.inc();
                self.outbox.pong(data);
            }
            // Unsolicited: this relay does not send pings.
            Frame::Pong(_) => {}
            // Clients do not send these frames.
            _ => self.around.metrics.unknown_frames.inc(),
        }
        Ok(())
    }

    fn send(&mut self, to: NodeKey, packet: &[u8], batch: &mut Batch) {
        let kind = batch.count(packet);
        let key = self.who.key;
        let receiver = batch.receiver(to, || self.around.router.route(&key, &to));
        match receiver {
            Some(outbox) => push(outbox, &key, packet, kind, &self.around.metrics),
            None => {
                self.around.router.forward(&key, &to, packet);
                self.around.metrics.dropped("unknown_dest", label(kind), 1, packet.len() as u64);
                if kind == PacketKind::Disco && self.not_here.allows() {
                    self.around.metrics.peer_gone_not_here_frames.inc();
                    self.outbox.notify(&Frame::PeerGone { key: to, why: PeerGoneReason::NotHere });
                }
            }
        }
    }

    fn note_home(&mut self, home: bool) {
        self.outbox.is_home.store(home, std::sync::atomic::Ordering::Relaxed);
        let settled = self.since.elapsed() >= SETTLED_AFTER;
        if self.home.note(home) && settled {
            let metrics = &self.around.metrics;
            let moves = if home { &metrics.home_moves_in } else { &metrics.home_moves_out };
            moves.inc();
        }
    }
}

pub(crate) fn push(outbox: &Outbox, from: &NodeKey, packet: &[u8], kind: PacketKind, metrics: &Metrics) {
    let pushed = outbox.push_packet(from, packet, kind);
    if pushed.refused {
        metrics.dropped("gone_disconnected", label(kind), 1, packet.len() as u64);
    }
    if pushed.dropped_packets > 0 {
        metrics.dropped("queue_head", label(kind), pushed.dropped_packets, pushed.dropped_bytes);
    }
}

fn label(kind: PacketKind) -> &'static str {
    match kind {
        PacketKind::Disco => "disco",
        PacketKind::Other => "other",
    }
}

/// What is remembered while the frames of one read are routed, so that a run of packets to the same peer costs one
/// look-up and one wake-up.
#[derive(Default)]
struct Batch {
    spoke: bool,
    receiver: Option<(NodeKey, Option<Arc<Outbox>>)>,
    packets: u64,
    disco: u64,
    bytes: u64,
}

impl Batch {
    fn count(&mut self, packet: &[u8]) -> PacketKind {
        self.packets += 1;
        self.bytes += packet.len() as u64;
        if !frame::is_disco(packet) {
            return PacketKind::Other;
        }
        self.disco += 1;
        PacketKind::Disco
    }

    fn receiver(&mut self, to: NodeKey, route: impl FnOnce() -> Route<Arc<Outbox>>) -> Option<&Outbox> {
        if self.receiver.as_ref().is_none_or(|(key, _)| *key != to) {
            self.wake();
            let outbox = match route() {
                Route::To(outbox) => Some(outbox),
                Route::Unknown => None,
            };
            self.receiver = Some((to, outbox));
        }
        self.receiver.as_ref().and_then(|(_, outbox)| outbox.as_deref())
    }

    fn wake(&self) {
        if let Some((_, Some(outbox))) = &self.receiver {
            outbox.wake();
        }
    }

    fn finish(self, metrics: &Metrics) {
        self.wake();
        if self.packets == 0 {
            return;
        }
        metrics.packets_received.inc_by(self.packets);
        metrics.bytes_received.inc_by(self.bytes);
        for (kind, packets) in [(PacketKind::Disco, self.disco), (PacketKind::Other, self.packets - self.disco)] {
            if packets > 0 {
                metrics.packets_received_kind.with_label_values(&[label(kind)]).inc_by(packets);
            }
        }
    }
}

/// Limits PeerGone frames to one client: one a second, bursts of three (`derp_server.go`).
struct PeerGoneRateLimit {
    left: u32,
    refilled_at: Instant,
}

impl PeerGoneRateLimit {
    const BURST: u32 = 3;
    const EVERY: Duration = Duration::from_secs(1);

    fn new(now: Instant) -> PeerGoneRateLimit {
        PeerGoneRateLimit { left: PeerGoneRateLimit::BURST, refilled_at: now }
    }

    fn allows(&mut self) -> bool {
        let seconds = self.refilled_at.elapsed().as_secs();
        if seconds > 0 {
            self.left = PeerGoneRateLimit::BURST.min(self.left.saturating_add(seconds.min(3) as u32));
            self.refilled_at += PeerGoneRateLimit::EVERY * u32::try_from(seconds).unwrap_or(u32::MAX);
        }
        let allowed = self.left > 0;
        self.left = self.left.saturating_sub(1);
        allowed
    }
}
