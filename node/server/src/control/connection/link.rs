//! What requests and sessions can ask of their connection, and when it is pinged.

use std::{
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures::task::AtomicWaker;
use http::Request;
use state_machine::{Presence, Revision};
use tokio::{
    sync::Notify,
    time::{Instant, Sleep, sleep_until},
};

use super::{ConnectionError, is_from_go};
use crate::options::ServerLimits;

/// A client that was heard from so shortly before a frame gets no ping with it.
pub(super) const HEARD: Duration = Duration::from_secs(10);
/// A client that has not answered a ping by then has probably not received the frame either.
const ANSWER_WITHIN: Duration = Duration::from_millis(700);
/// Without an answer by then, the client counts as silent. Its connection stays for as long as the client itself would
/// keep it: a phone without signal would not learn of the end, and would wait for its own timeout.
const PING_TIMEOUT: Duration = Duration::from_secs(30);
/// The same where clients are pinged by the clock.
const PERIODIC_PING_TIMEOUT: Duration = Duration::from_secs(15);
/// A registration is followed at once by the first poll, which may use its connection for this long.
pub(super) const AFTER_REGISTRATION: Duration = Duration::from_secs(2);
/// Go also pools a connection whose request was cancelled during the dial. Other clients have asked by then.
pub(super) const UNUSED: Duration = Duration::from_secs(10);
/// An older round trip says nothing about the queues on the way now.
const ROUND_TRIP_FRESH: Duration = Duration::from_secs(1);

/// What requests and sessions can ask of their connection. Cheap to clone.
#[derive(Clone)]
pub struct ClientLink(Arc<SharedLink>);

struct SharedLink {
    /// Whether the client's login URL lets it dial again within two minutes (`redial.rs`).
    may_redial: bool,
    opened_at: Instant,
    is_go: AtomicBool,
    is_sent_away: AtomicBool,
    state: Mutex<LinkState>,
    connection: AtomicWaker,
    /// Notified when a ping is answered, and when the client falls silent.
    answered: Notify,
}

struct LinkState {
    heard_at: Instant,
    retire_at: Option<Instant>,
    wants_ping: bool,
    /// When the ping that is not answered yet was sent.
    pinged_at: Option<Instant>,
    pings_answered: u64,
    is_silent: bool,
    /// The client's revision before the revocations that the unanswered ping confirms, and before those that the next will.
    unconfirmed: [Option<Revision>; 2],
    /// The last round trip, and when it ended.
    round_trip: Option<(Duration, Instant)>,
    shortest_round_trip: Duration,
}

impl ClientLink {
    pub fn new(may_redial: bool) -> ClientLink {
        let now = Instant::now();
        ClientLink(Arc::new(SharedLink {
            may_redial,
            opened_at: now,
            is_go: AtomicBool::new(false),
            is_sent_away: AtomicBool::new(false),
            state: Mutex::new(LinkState {
                heard_at: now,
                retire_at: may_redial.then(|| now + UNUSED),
                wants_ping: false,
                pinged_at: None,
                pings_answered: 0,
                is_silent: false,
                unconfirmed: [None; 2],
                round_trip: None,
                shortest_round_trip: Duration::MAX,
            }),
            connection: AtomicWaker::new(),
            answered: Notify::new(),
        }))
    }

    /// Whether the client can be made to dial again. The Rust client (0.6) sends its updates on the connection of its
    /// stream alone, and stops for good after six failed dials; of other implementations nothing is known.
    pub fn can_move(&self) -> bool {
        self.0.may_redial && self.0.is_go.load(Ordering::Relaxed)
    }

    pub fn opened_at(&self) -> Instant {
        self.0.opened_at
    }

    /// A frame of the map stream is about to leave. It wakes the connection, so that a ping is in the same packet.
    pub fn sending_frame(&self) {
        let mut state = self.state();
        state.wants_ping |= state.pinged_at.is_none() && state.heard_at.elapsed() >= HEARD;
    }

    /// The next frame may revoke access, so it takes a ping along even if the client has just been heard.
    pub fn confirm_changes_after(&self, known: Revision) {
        let mut state = self.state();
        state.wants_ping = true;
        state.unconfirmed[1].get_or_insert(known);
    }

    /// Whether a frame with changes up to that revision may not have arrived.
    pub fn may_lack(&self, revision: Revision) -> bool {
        let state = self.state();
        state.unconfirmed.iter().flatten().any(|known| *known < revision)
            || state.pinged_at.is_some_and(|at| at.elapsed() >= ANSWER_WITHIN)
    }

    /// Returns when the client has answered a ping that left after this call, and so has received all before it; never
    /// if it does not.
    pub async fn ping(&self) {
        let awaited = {
            let mut state = self.state();
            state.wants_ping = true;
            state.pings_answered + 1 + u64::from(state.pinged_at.is_some())
        };
        self.0.connection.wake();
        loop {
            let answered = self.0.answered.notified();
            if self.state().pings_answered >= awaited {
                return;
            }
            answered.await;
        }
    }

    /// Whether the answer to a ping is overdue.
    pub fn is_silent(&self) -> bool {
        self.state().is_silent
    }

    /// Returns when [`ClientLink::is_silent`] has this value.
    pub async fn until_silent(&self, is_silent: bool) {
        loop {
            let changed = self.0.answered.notified();
            if self.is_silent() == is_silent {
                return;
            }
            changed.await;
        }
    }

    /// How much longer than at best a round trip takes now; none if that is not known. Also begins the next ping, so
    /// that repeated calls follow the delay.
    pub fn measure_queue_delay(&self) -> Option<Duration> {
        let mut state = self.state();
        let last = state.round_trip.filter(|(_, at)| at.elapsed() < ROUND_TRIP_FRESH).map(|(took, _)| took);
        let overdue = state.pinged_at.map(|at| at.elapsed()).filter(|waited| *waited > state.shortest_round_trip);
        state.wants_ping |= state.pinged_at.is_none();
        self.0.connection.wake();
        Some(last.max(overdue)?.saturating_sub(state.shortest_round_trip))
    }

    /// Makes the client dial anew for its next request, if it can.
    pub fn retire(&self) {
        if self.can_move() {
            self.state().retire_at = Some(Instant::now());
            self.0.connection.wake();
        }
    }

    /// Notes that this member is about to end the connection.
    pub fn mark_sent_away(&self) {
        self.0.is_sent_away.store(true, Ordering::Release);
    }

    /// Whether this member ends the connection, as opposed to the client or the network.
    pub fn is_sent_away(&self) -> bool {
        self.0.is_sent_away.load(Ordering::Acquire)
    }

    /// Notes a request, which decides when the connection is retired.
    pub(super) fn requested<B>(&self, request: &Request<B>) {
        self.0.is_go.store(is_from_go(request.headers()), Ordering::Relaxed);
        let (mut state, now) = (self.state(), Instant::now());
        let delay = if request.uri().path() == "/machine/register" { AFTER_REGISTRATION } else { Duration::ZERO };
        (state.heard_at, state.retire_at) = (now, self.can_move().then_some(now + delay));
    }

    /// None: never.
    pub(super) fn retire_at(&self) -> Option<Instant> {
        self.state().retire_at
    }

    pub(super) fn note_round_trip(&self, took: Duration) {
        let mut state = self.state();
        state.round_trip = Some((took, Instant::now()));
        state.shortest_round_trip = state.shortest_round_trip.min(took);
    }

    fn state(&self) -> MutexGuard<'_, LinkState> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tells a connection when to send a ping, and when the answer is too late.
pub(super) struct Pinger<'a> {
    pub link: &'a ClientLink,
    every: Option<Duration>,
    alarm: Alarm,
}

impl<'a> Pinger<'a> {
    pub fn new(link: &'a ClientLink, limits: &ServerLimits) -> Pinger<'a> {
        Pinger { link, every: limits.ping_clients, alarm: Alarm::default() }
    }

    /// Whether the caller must send a ping now. Its task is woken when the link wants something.
    pub fn begin_ping(&mut self, context: &mut Context<'_>) -> bool {
        self.link.0.connection.register(context.waker());
        let mut state = self.link.state();
        let is_due = state.wants_ping || self.every.is_some_and(|every| state.heard_at.elapsed() >= every);
        if state.pinged_at.is_some() || !is_due {
            return false;
        }
        (state.wants_ping, state.pinged_at) = (false, Some(Instant::now()));
        state.unconfirmed = [state.unconfirmed[1], None];
        true
    }

    pub fn awaits_answer(&self) -> bool {
        self.link.state().pinged_at.is_some()
    }

    pub fn answered(&self) {
        let mut state = self.link.state();
        let Some(pinged_at) = state.pinged_at.take() else { return };
        (state.heard_at, state.is_silent) = (Instant::now(), false);
        state.pings_answered += 1;
        state.unconfirmed[0] = None;
        drop(state);
        self.link.note_round_trip(pinged_at.elapsed());
        self.link.0.answered.notify_waiters();
    }

    /// Ready when the next ping is due or the client has fallen silent, and with an error when it has given up itself.
    pub fn poll_timer(&mut self, context: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        let state = self.link.state();
        let timeout = if self.every.is_some() { PERIODIC_PING_TIMEOUT } else { PING_TIMEOUT };
        let (due, result) = match state.pinged_at {
            Some(at) if state.is_silent => (Some(at + Presence::CLIENT_TIMEOUT), Err(ConnectionError::Silent)),
            Some(at) => (Some(at + timeout), Ok(())),
            None if state.wants_ping => return Poll::Ready(Ok(())),
            None => (self.every.map(|every| state.heard_at + every), Ok(())),
        };
        drop(state);
        ready!(self.alarm.poll(due, context));
        if self.awaits_answer() {
            self.link.state().is_silent = true;
            self.link.0.answered.notify_waiters();
        }
        Poll::Ready(result)
    }
}

/// A timer that takes no memory while it is not set.
#[derive(Default)]
pub(super) struct Alarm(Option<Pin<Box<Sleep>>>);

impl Alarm {
    pub fn poll(&mut self, due: Option<Instant>, context: &mut Context<'_>) -> Poll<()> {
        if due.is_some_and(|due| due <= Instant::now()) {
            return Poll::Ready(());
        }
        if self.0.as_ref().map(|timer| timer.deadline()) != due {
            self.0 = due.map(|due| Box::pin(sleep_until(due)));
        }
        self.0.as_mut().map_or(Poll::Pending, |timer| timer.as_mut().poll(context))
    }
}
