//! What this member knows of the way to each other member: round trip, throughput, and whether connections make progress.
//!
//! No call has a deadline for its total time, since nobody knows how long a megabyte takes. Instead each member is probed
//! several times a second (transport/probes.rs), and its answer says how many bytes it has read from and written to each of this
//! member's connections. A connection whose bytes stop arriving is closed, which ends its calls.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use state_machine::MemberId;
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::{
    interface::{options::Timing, status::Quorum},
    transport::{
        Client,
        connect::{DialBackoff, DialFailure},
        meter::{ByteCounts, Meter},
    },
};

/// Interval of the probes, or the round trip where that is longer.
pub const PROBE_EVERY: Duration = Duration::from_millis(250);
/// The round trip is the shortest of this many samples: a lost packet delays one of them, distance delays all.
const SAMPLES: usize = 3;
/// No sample counts as longer in [`Link::timeout`].
const SAMPLE_MAX: Duration = Duration::from_secs(2);
/// The same for a sample that no other confirms: it may span the time in which the other member was frozen or cut off,
/// and must not delay closing a connection that dies next.
const LONE_SAMPLE_MAX: Duration = Duration::from_millis(400);
/// So many bytes that have not arrived are a transfer; fewer are ordinary traffic.
const BACKLOG_BYTES: u64 = 16 << 10;
/// A transfer may pause for as long as it has run, up to this: closing its connection would throw the work away.
const TRANSFER_PAUSE_MAX: Duration = Duration::from_secs(10);
/// Shorter transfers say little about the throughput.
const MEASURABLE: Duration = Duration::from_secs(1);
/// For so long after a failed append, bytes that move are sent again and are no progress.
const REPEATS_FOR: Duration = Duration::from_secs(1);

/// What a connection is for. Each has its own, so that none waits behind another's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Heartbeats, votes, probes and other small calls; always open.
    Control,
    /// Log entries and forwarded commands; always open, so that a new leader need not dial.
    Log,
    Snapshot,
    /// Relay packets and throughput tests: no write waits for these.
    Background,
}

/// The answer to a probe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProbeResponse {
    /// The caller's connections by id, as the answering end has counted them.
    pub connections: Vec<(u64, ByteCounts)>,
    /// The shortest election timeout that the answering member needs.
    pub election_min_ms: u64,
    /// From the leader only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum: Option<Quorum>,
    /// It is sending a large entry or a snapshot, and that makes progress.
    pub transferring: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberFacts>,
    /// Always true. Without it, 0.4.0 would not use a stream for further probes.
    pub takes_streams: bool,
}

/// What a member says of itself in each answer to a probe, because others must act on it sooner than on a health report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberFacts {
    /// See [`Greeter::process`](super::hello::Greeter::process).
    #[serde(rename = "p")]
    pub process: u64,
    /// Its host's clock, in milliseconds since 1970.
    #[serde(rename = "t")]
    pub clock_ms: u64,
    #[serde(rename = "a")]
    pub applied: u64,
    /// It is current, and its disk works and has space.
    #[serde(rename = "w")]
    pub can_write: bool,
    /// Members with which it has connections in both directions.
    #[serde(rename = "c")]
    pub connected: Vec<u64>,
}

/// The way from one member to another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkHealth {
    pub round_trip_us: Option<u64>,
    /// Of the last large transfer or throughput test.
    pub bits_per_second: Option<u64>,
    /// Time since the last answer, or since the first attempt.
    pub silent_ms: u64,
}

/// All links of one member. Cheap to clone.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    outgoing: BTreeMap<MemberId, Link>,
    /// Connections of other members to this one, with their ids.
    incoming: Vec<(MemberId, u64, Arc<Meter>)>,
}

impl Links {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().expect("nobody panics while holding the links")
    }

    /// The link to a member. A new one is probed from now on.
    pub fn with<T>(&self, to: MemberId, change: impl FnOnce(&mut Link) -> T) -> T {
        change(self.inner().outgoing.entry(to).or_insert_with(Link::new))
    }

    pub fn get<T>(&self, to: MemberId, read: impl FnOnce(&Link) -> T) -> Option<T> {
        self.inner().outgoing.get(&to).map(read)
    }

    /// Something of every link.
    pub fn map<T>(&self, read: impl Fn(&Link) -> T) -> BTreeMap<MemberId, T> {
        self.inner().outgoing.iter().map(|(to, link)| (*to, read(link))).collect()
    }

    pub fn remove(&self, to: MemberId) {
        let removed = self.inner().outgoing.remove(&to);
        removed.iter().flat_map(|link| &link.connections).for_each(|connection| connection.meter.close());
    }

    pub fn accepted(&self, from: MemberId, id: u64, meter: Arc<Meter>) {
        let Inner { outgoing, incoming } = &mut *self.inner();
        if let Some(link) = outgoing.get_mut(&from) {
            link.backoff = None;
        }
        incoming.retain(|(.., meter)| !meter.is_closed());
        incoming.push((from, id, meter));
    }

    pub fn probed_by(&self, caller: MemberId) {
        if let Some(link) = self.inner().outgoing.get_mut(&caller) {
            link.probed_at = Some(Instant::now());
        }
    }

    /// For [`ProbeResponse::connections`].
    pub fn counts_for(&self, caller: MemberId) -> Vec<(u64, ByteCounts)> {
        let inner = self.inner();
        let open = inner.incoming.iter().filter(|(from, _, meter)| *from == caller && !meter.is_closed());
        open.map(|(_, id, meter)| (*id, meter.counts())).collect()
    }

    /// When a transfer of this member last made progress.
    pub fn sent_at(&self) -> Option<Instant> {
        self.inner().outgoing.values().filter_map(Link::sent_at).max()
    }

    /// The same for transfers of all members that answer.
    pub fn transferred_at(&self) -> Option<Instant> {
        self.inner().outgoing.values().filter_map(|link| link.sent_at.max(link.peer_sent_at)).max()
    }
}

/// The way to one member.
pub struct Link {
    /// Of the lanes that are always open.
    pub clients: BTreeMap<Lane, Client>,
    /// Of the last dial, unless the member has answered since.
    pub failure: Option<DialFailure>,
    /// From a failed dial until either member has connected to the other.
    pub backoff: Option<DialBackoff>,
    /// To the stream of probes; closed when that has ended.
    pub reports: Option<mpsc::Sender<PendingReport>>,
    connections: Vec<Connection>,
    created_at: Instant,
    answered_at: Option<Instant>,
    /// When the other member's last probe arrived.
    probed_at: Option<Instant>,
    response: Option<ProbeResponse>,
    round_trips: VecDeque<Duration>,
    /// Bits a second, and when that was measured.
    throughput: Option<(u64, Instant)>,
    sent_at: Option<Instant>,
    peer_sent_at: Option<Instant>,
    append_failed_at: Option<Instant>,
}

struct Connection {
    id: u64,
    lane: Lane,
    meter: Arc<Meter>,
    /// Bytes written when the current probe was sent; none: the connection is newer than the probe.
    written_before_probe: Option<u64>,
    /// What had arrived at the other end and at this one, at the last answer.
    arrived: (u64, u64),
    progress_at: Instant,
    /// When the current transfer was first seen, and what had arrived by then.
    transfer: Option<(Instant, u64)>,
}

impl Connection {
    /// Compares both ends; true when a transfer made progress.
    fn compare(&mut self, theirs: ByteCounts, now: Instant) -> bool {
        let (ours, before) = (self.meter.counts(), self.arrived);
        self.arrived = (theirs.read, ours.read);
        let backlog = self.written_before_probe.unwrap_or_default().saturating_sub(theirs.read);
        let sending = backlog == 0 || theirs.read > before.0;
        let receiving = ours.read >= theirs.written || ours.read > before.1;
        if !sending || !receiving {
            return false;
        }
        self.progress_at = now;
        let is_transfer = backlog >= BACKLOG_BYTES || self.meter.is_blocked();
        self.transfer = self.transfer.or(Some((now, theirs.read))).filter(|_| is_transfer);
        is_transfer
    }

    fn is_stalled(&self, timeout: Duration, now: Instant) -> bool {
        let has_run = self.transfer.map_or(Duration::ZERO, |(since, _)| self.progress_at - since);
        now - self.progress_at >= timeout + has_run.min(TRANSFER_PAUSE_MAX)
    }
}

impl Link {
    fn new() -> Link {
        Link {
            clients: BTreeMap::new(),
            failure: None,
            backoff: None,
            reports: None,
            connections: Vec::new(),
            created_at: Instant::now(),
            answered_at: None,
            probed_at: None,
            response: None,
            round_trips: VecDeque::new(),
            throughput: None,
            sent_at: None,
            peer_sent_at: None,
            append_failed_at: None,
        }
    }

    /// `round_trip`: as measured by the handshake.
    pub fn connected(&mut self, lane: Lane, id: u64, meter: Arc<Meter>, round_trip: Duration) {
        let (arrived, progress_at) = ((0, 0), Instant::now());
        let connection =
            Connection { id, lane, meter, written_before_probe: None, arrived, progress_at, transfer: None };
        self.connections.push(connection);
        self.backoff = None;
        if lane == Lane::Control {
            self.sample(round_trip);
        }
    }

    pub fn is_connected(&self, lane: Lane) -> bool {
        self.connections.iter().any(|connection| connection.lane == lane && !connection.meter.is_closed())
    }

    /// The process that last answered on the connection that is still open.
    pub fn connected_process(&self) -> Option<u64> {
        let was_answered = |one: &Connection| one.lane == Lane::Control && !one.meter.is_closed() && one.arrived.0 > 0;
        let process = self.response.as_ref()?.member.as_ref()?.process;
        self.connections.iter().any(was_answered).then_some(process)
    }

    /// Whether each member's probes reach the other.
    pub fn works_both_ways(&self, timing: Timing) -> bool {
        let within = self.timeout(timing);
        self.answered_within(within) && self.probed_at.is_some_and(|at| at.elapsed() < within)
    }

    fn sample(&mut self, round_trip: Duration) {
        if self.round_trips.len() == SAMPLES {
            self.round_trips.pop_front();
        }
        self.round_trips.push_back(round_trip);
    }

    pub fn begin_probe(&mut self) {
        for connection in &mut self.connections {
            connection.written_before_probe = Some(connection.meter.counts().written);
        }
    }

    /// The probe was answered after this time.
    pub fn answered(&mut self, took: Duration, response: Option<ProbeResponse>) {
        let now = Instant::now();
        let has_dialled = |one: &Connection| one.lane == Lane::Control && one.written_before_probe.is_none();
        if !self.connections.iter().any(has_dialled) {
            self.sample(took);
        }
        let repeats = self.append_failed_at.is_some_and(|at| now - at < REPEATS_FOR);
        for connection in &mut self.connections {
            let Some(response) = &response else {
                connection.progress_at = now;
                continue;
            };
            let theirs = response.connections.iter().find(|(id, _)| *id == connection.id);
            let moved = theirs.is_some_and(|(_, theirs)| connection.compare(*theirs, now));
            if connection.lane == Lane::Control && theirs.is_some() {
                connection.progress_at = now;
            }
            let Some((since, start)) = connection.transfer.filter(|_| moved && !repeats) else { continue };
            if matches!(connection.lane, Lane::Log | Lane::Snapshot) {
                self.sent_at = Some(now);
                if now - since >= MEASURABLE {
                    let bytes = connection.arrived.0.saturating_sub(start);
                    self.throughput = Some((bits_per_second(bytes, now - since), now));
                }
            }
        }
        if response.as_ref().is_some_and(|response| response.transferring) {
            self.peer_sent_at = Some(now);
        }
        (self.answered_at, self.response, self.failure) = (Some(now), response, None);
    }

    /// Closes the connections that have stopped making progress; returns their lanes.
    pub fn close_stalled(&mut self, timeout: Duration) -> Vec<Lane> {
        let now = Instant::now();
        self.connections.retain(|connection| !connection.meter.is_closed());
        let stalled = self.connections.extract_if(.., |connection| connection.is_stalled(timeout, now));
        stalled.inspect(|connection| connection.meter.close()).map(|connection| connection.lane).collect()
    }

    /// How long a small call may take, and how long a connection may make no progress: enough for TCP to send a lost
    /// packet again twice.
    pub fn timeout(&self, timing: Timing) -> Duration {
        let mut samples: Vec<_> = self.round_trips.iter().copied().collect();
        samples.sort_unstable();
        let longest = samples.pop().unwrap_or_default().min(LONE_SAMPLE_MAX);
        let confirmed = samples.pop().unwrap_or_default().min(SAMPLE_MAX);
        Duration::from_secs(1) + timing.election_max().max(longest.max(confirmed) * 4)
    }

    pub fn append_failed(&mut self) {
        self.append_failed_at = Some(Instant::now());
    }

    pub fn measured(&mut self, bytes: u64, took: Duration) {
        self.throughput = Some((bits_per_second(bytes, took), Instant::now()));
    }

    pub fn throughput_age(&self) -> Option<Duration> {
        self.throughput.map(|(_, at)| at.elapsed())
    }

    pub fn round_trip(&self) -> Option<Duration> {
        self.round_trips.iter().min().copied()
    }

    /// The longest of the recent samples: the first sign of a queue on the way, or a lost packet.
    pub fn longest_round_trip(&self) -> Option<Duration> {
        self.round_trips.iter().max().copied()
    }

    pub fn silent_for(&self) -> Duration {
        self.answered_at.unwrap_or(self.created_at).elapsed()
    }

    pub fn answered_within(&self, span: Duration) -> bool {
        self.answered_at.is_some_and(|at| at.elapsed() < span)
    }

    /// A probe of the other member counts too: it sends one after the answer to its last, on another connection.
    pub fn in_contact_within(&self, span: Duration) -> bool {
        self.answered_at.max(self.probed_at).is_some_and(|at| at.elapsed() < span)
    }

    /// The last answer. A member that gives one also reads compressed frames.
    pub fn response(&self) -> Option<&ProbeResponse> {
        self.response.as_ref()
    }

    /// When a transfer to this member last made progress.
    pub fn sent_at(&self) -> Option<Instant> {
        self.sent_at
    }

    pub fn health(&self) -> LinkHealth {
        LinkHealth {
            round_trip_us: self.round_trip().map(|round_trip| round_trip.as_micros() as u64),
            bits_per_second: self.throughput.map(|(rate, _)| rate),
            silent_ms: self.silent_for().as_millis() as u64,
        }
    }
}

fn bits_per_second(bytes: u64, took: Duration) -> u64 {
    (u128::from(bytes) * 8_000_000 / took.as_micros().max(100)) as u64
}

/// The id of a connection, equal at both ends: part of its TLS keying material.
pub fn connection_id(exporter: &[u8; 32]) -> u64 {
    // Of constant length on the wire, so that simulations repeat.
    u64::from_be_bytes(*exporter.first_chunk().expect("32 bytes have a first 8")) | 1 << 63
}

/// A health report that waits for the next probe.
pub struct PendingReport {
    pub report: Bytes,
    /// Gets the encoded response and the round trip.
    pub reply: oneshot::Sender<(Bytes, Duration)>,
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncWriteExt, time::advance};

    use super::*;
    use crate::transport::meter::metered;

    const TIMEOUT: Duration = Duration::from_secs(2);
    const SECOND: Duration = Duration::from_secs(1);

    /// A link whose connection for the log has written so many bytes, and the ends of that connection.
    async fn link_with_written(bytes: usize) -> (Link, world::BoxStream, tokio::io::DuplexStream) {
        let (near, far) = tokio::io::duplex(1 << 20);
        let (mut stream, meter) = metered(Box::new(near));
        let mut link = Link::new();
        link.connected(Lane::Log, 7, meter, Duration::ZERO);
        stream.write_all(&vec![0; bytes]).await.unwrap();
        (link, stream, far)
    }

    /// A second later the other end reports these counts; returns the lanes that were closed.
    async fn probe(link: &mut Link, read: u64, written: u64) -> Vec<Lane> {
        link.begin_probe();
        advance(SECOND).await;
        let connections = vec![(7, ByteCounts { read, written })];
        link.answered(SECOND, Some(ProbeResponse { connections, ..ProbeResponse::default() }));
        link.close_stalled(TIMEOUT)
    }

    #[tokio::test(start_paused = true)]
    async fn slow_transfer_stays_open_until_it_stops() {
        let (mut link, mut stream, _far) = link_with_written(1 << 20).await;
        for second in 1..=60 {
            assert_eq!(probe(&mut link, second * 10_000, 0).await, []);
        }
        assert_eq!((link.health().bits_per_second, link.sent_at()), (Some(80_000), Some(Instant::now())));
        for _ in 1..(TIMEOUT + TRANSFER_PAUSE_MAX).as_secs() {
            assert_eq!(probe(&mut link, 600_000, 0).await, []);
        }
        assert_eq!(probe(&mut link, 600_000, 0).await, [Lane::Log]);
        assert_eq!(stream.write_all(b"x").await.unwrap_err().kind(), std::io::ErrorKind::TimedOut);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_stays_open_and_one_that_loses_answers_does_not() {
        let (mut link, _stream, _far) = link_with_written(100).await;
        for _ in 0..10 {
            assert_eq!(probe(&mut link, 100, 0).await, []);
        }
        assert_eq!(link.sent_at(), None);
        assert_eq!(probe(&mut link, 100, 30).await, []);
        assert_eq!(probe(&mut link, 100, 30).await, [Lane::Log]);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_to_an_older_member_live_as_long_as_it_answers() {
        let (mut link, _stream, _far) = link_with_written(1 << 20).await;
        advance(TIMEOUT).await;
        link.answered(SECOND, None);
        assert_eq!(link.close_stalled(TIMEOUT), []);
        advance(TIMEOUT).await;
        assert_eq!(link.close_stalled(TIMEOUT), [Lane::Log]);
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_follows_one_slow_answer_only_part_of_the_way() {
        let mut link = Link::new();
        let seen = [8, 8, 1700, 8, 1500, 3000, 3000].map(|took| {
            link.answered(Duration::from_millis(took), None);
            link.timeout(Timing::lan()).as_millis()
        });
        assert_eq!(seen, [1300, 1300, 2600, 2600, 7000, 7000, 9000]);
    }

    #[tokio::test(start_paused = true)]
    async fn round_trip_ignores_two_slow_answers_and_follows_three() {
        let (mut link, millis) = (Link::new(), Duration::from_millis);
        let seen = [70, 400, 400, 71, 250, 251, 252, 1].map(|took| {
            link.answered(millis(took), None);
            link.round_trip().unwrap().as_millis()
        });
        assert_eq!(seen, [70, 70, 70, 71, 71, 71, 250, 1]);
    }
}
