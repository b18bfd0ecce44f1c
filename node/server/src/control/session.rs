//! The map stream of one node.
//!
//! A session remembers one pointer, the atlas it last drew from, and compares it with that of the last round whenever the
//! client can take a frame: a slow client gets one delta for the whole gap.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use netmap::{Atlas, Delta, MapFrame};
use state_machine::{LockInfo, NodeId, SessionId, State, mutants};
use tokio::{
    sync::{Notify, mpsc, oneshot},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{
    Control,
    c2n::HealthPolls,
    connection::ClientLink,
    first_maps::{Priority, Ticket},
    host_loss,
    lock::reminder::LockReminder,
    offered_services::ServicePolls,
    streams::StreamEntry,
    wire::{EncodedFrame, FrameEncoding},
};
use crate::control::rounds::Subscription;

/// A replaced stream whose client does not answer a ping within this time is dead.
const REPLACED_PING_TIMEOUT: Duration = Duration::from_secs(10);

/// One stream of one node.
pub struct Session {
    pub control: Arc<Control>,
    pub node: NodeId,
    pub id: SessionId,
    /// The key with which the stream was opened.
    pub node_key: tailcfg::NodeKey,
    pub coding: FrameEncoding,
    pub frames: mpsc::Sender<EncodedFrame>,
    /// Cancelled when the connection or the member leaves, and when the session has ended.
    pub leaving: CancellationToken,
    pub link: ClientLink,
    pub entry: StreamEntry,
    pub node_changed: Arc<Notify>,
}

/// Why a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SessionEnd {
    /// The client closed the stream or its connection.
    HungUp,
    /// This member shuts down.
    Drained,
    /// The same node opened a newer stream, here or at another member.
    Superseded,
    /// The node was deleted, or its key belongs to another machine now.
    Gone,
    /// The client did not read for too long.
    Stalled,
    /// The member stopped.
    Stopped,
    /// A frame could not be made.
    Broken,
    /// Cluster time was set back, so the client needs a whole map.
    ClockReset,
}

impl SessionEnd {
    fn label(self) -> &'static str {
        match self {
            SessionEnd::HungUp => "hung_up",
            SessionEnd::Drained => "drained",
            SessionEnd::Superseded => "superseded",
            SessionEnd::Gone => "gone",
            SessionEnd::Stalled => "stalled",
            SessionEnd::Stopped => "stopped",
            SessionEnd::Broken => "broken",
            SessionEnd::ClockReset => "clock_reset",
        }
    }
}

/// Whether the cluster knows this stream.
enum PresenceState {
    /// Reported, and not committed yet.
    Proposed(oneshot::Receiver<()>),
    /// Committed.
    Known,
    /// The node has a newer stream, and not for the first time. If two machines share its keys, ending this stream would
    /// only make them take turns. The future tells whether the client still reads it.
    Contested(BoxFuture<'static, bool>),
    /// It does: the stream is served beside the newer one.
    Duplicated,
    /// The client does not answer, and the stream is reported as closed. It is reported again if the client returns.
    Silent,
}

impl Session {
    /// Runs until the client disconnects, the member shuts down or the node no longer belongs to this client.
    pub async fn run(self) {
        let control = self.control.clone();
        control.metrics.sessions.inc();
        let over = self.leaving.clone().drop_guard();
        let mut first_map_at = None;
        let ended = self.serve(&mut first_map_at).await;
        control.metrics.sessions.dec();
        control.metrics.sessions_ended.with_label_values(&[ended.label()]).inc();
        tracing::debug!(node = %self.node, reason = ended.label(), "map stream ended");
        let (node, id) = (self.node, self.id);
        // `leaving` is also cancelled when the client closes the whole connection.
        let is_by_client = matches!(ended, SessionEnd::HungUp | SessionEnd::Drained)
            && !self.link.is_sent_away()
            && !*control.isolation.is_isolated().borrow();
        if let Some(at) = first_map_at.filter(|_| is_by_client && !control.drain.is_cancelled()) {
            self.entry.note_end(at.elapsed());
        }
        drop((over, self));
        let has_probes = !control.options.borrow().router_probes.interval.is_zero();
        if is_by_client && has_probes && control.cluster.latest().is_service_host(node) {
            control.drain.run_until_cancelled(Box::pin(host_loss::report_unless_back(&control, node, id))).await;
        }
    }

    /// The node's place in the queue for first maps, and whether it counts as connected while it waits there.
    ///
    /// Most do: otherwise they would go offline during a long wait, and every map would change as they come online one
    /// by one. Only a router that is not in use yet must not get traffic before it has its map.
    fn standing(&self) -> (Priority, bool) {
        let state = self.control.cluster.latest();
        if !serves_others(&state, self.node) {
            return (Priority::Ordinary, true);
        }
        (Priority::Router, state.presence(self.node).is_some_and(|presence| presence.online && !presence.unresponsive))
    }

    async fn serve(&self, first_map_at: &mut Option<Instant>) -> SessionEnd {
        // The request was answered from a state; the first map must not be older.
        let revision = self.control.cluster.latest().revision();
        let announce = || {
            let open = PresenceGuard { control: self.control.clone(), node: self.node, id: self.id };
            (open, PresenceState::Proposed(self.control.presence.opened(self.node, self.id)))
        };
        let (priority, is_connected) = self.standing();
        let announced = is_connected.then(announce);
        let mut lock = LockReminder::default();
        let rounds = match Box::pin(self.first_map(revision, priority)).await {
            Ok(first) => {
                lock.follow(first.state(), self.node);
                self.control.rounds.subscribe(self.node, self.id, first)
            }
            Err(ended) => return ended,
        };
        *first_map_at = Some(Instant::now());
        let (_open, mut presence_state) = announced.unwrap_or_else(announce);
        // Keep-alives are spread, so that clients that connected together do not stay in step.
        let spread_secs = (self.control.limits.keep_alive.as_secs() / 5).max(1);
        let spread = Duration::from_secs(self.control.entropy.below(spread_secs));
        let next_keep_alive = || Instant::now() + self.control.limits.keep_alive + spread;
        let mut keep_alive_at = pin!(tokio::time::sleep_until(next_keep_alive()));
        let (mut leaving, mut closed) = (pin!(self.leaving.cancelled()), pin!(self.frames.closed()));
        let (mut questions, mut service_polls) = (HealthPolls::default(), ServicePolls::default());
        let mut services_due = pin!(self.until_node_changed_or(Some(Instant::now())));
        loop {
            // Why the loop continues.
            let wake = tokio::select! { biased;
                () = &mut leaving => return SessionEnd::Drained,
                () = &mut closed => return SessionEnd::HungUp,
                () = self.link.until_silent(true), if !matches!(presence_state, PresenceState::Silent) => {
                    WakeReason::Silence
                }
                goes_on = self.until_settled(&mut presence_state) => match goes_on {
                    true => WakeReason::Presence,
                    false => return SessionEnd::Superseded,
                },
                () = &mut services_due => WakeReason::Services,
                goes_on = rounds.woken() => match goes_on {
                    true => WakeReason::Atlas,
                    false => return SessionEnd::Stopped,
                },
                info = lock.due() => WakeReason::Lock(info),
                () = &mut keep_alive_at => WakeReason::KeepAlive,
            };
            if wake == WakeReason::Silence {
                self.control.presence.closed(self.node, self.id);
                presence_state = PresenceState::Silent;
            }
            if let Some(ended) = self.check_presence(&mut presence_state, wake, &rounds) {
                return ended;
            }
            let sent = match wake {
                WakeReason::Presence | WakeReason::Silence => Ok(false),
                WakeReason::KeepAlive => self.keep_alive(&mut questions).await,
                WakeReason::Services => {
                    let sent = self.ask_for_services(&mut service_polls).await;
                    services_due.set(self.until_node_changed_or(service_polls.again_at()));
                    sent
                }
                WakeReason::Atlas => self.next_delta(&rounds, &mut lock).await,
                WakeReason::Lock(info) => self.repeat_lock_info(info).await,
            };
            match sent {
                Ok(true) => keep_alive_at.as_mut().reset(next_keep_alive()),
                Ok(false) => {}
                Err(ended) => return ended,
            }
        }
    }

    async fn first_map(&self, revision: state_machine::Revision, priority: Priority) -> Result<Atlas, SessionEnd> {
        let mut newest = self.control.atlas.clone();
        let turn = async {
            crate::control::atlas::wait_for_revision(&mut newest, revision).await.ok_or(SessionEnd::Stopped)?;
            self.wait_in_queue(priority).await
        };
        self.control.metrics.first_maps_waiting.inc();
        let turn = tokio::select! { biased;
            () = self.leaving.cancelled() => Err(SessionEnd::Drained),
            () = self.frames.closed() => Err(SessionEnd::HungUp),
            () = self.link.until_silent(true) => Err(SessionEnd::Stalled),
            turn = turn => turn,
        };
        self.control.metrics.first_maps_waiting.dec();
        let (ticket, permit) = (turn?, self.permit().await?);
        // Clients that start from the atlas of a round share its chunks, and their next delta.
        let paced = self.control.rounds.latest();
        let atlas = if paced.revision() >= revision { paced } else { newest.borrow().clone() };
        let started = Instant::now();
        let Some(map) = netmap::full_map_frame(&atlas, self.node, &self.control.moment()) else {
            return Err(SessionEnd::Gone);
        };
        self.control.metrics.full_map_seconds.observe(started.elapsed().as_secs_f64());
        let mut map = self.encode(&map)?;
        self.hold_until_delivered(ticket, &mut map);
        self.hand_over(permit, map, "full");
        Ok(atlas)
    }

    /// Go gives a stream up after two minutes without a frame, and would lose its place. It accepts keep-alives before
    /// the first map (`controlclient/direct.go`); clients that ask for no compression are not known to.
    async fn wait_in_queue(&self, priority: Priority) -> Result<Ticket, SessionEnd> {
        let mut ticket = self.control.first_maps.enter(self.node, priority);
        while tokio::time::timeout(self.control.limits.keep_alive, ticket.turn()).await.is_err() {
            if self.coding == FrameEncoding::Zstd {
                self.hand_over(self.permit().await?, self.coding.keep_alive().into(), "keep_alive");
            }
        }
        Ok(ticket)
    }

    /// Counts a map as under way until the client has it. One of a stalled or superseded stream stops counting: otherwise
    /// a few clients could keep all others from their maps.
    fn hold_until_delivered(&self, ticket: Ticket, map: &mut EncodedFrame) {
        ticket.sending(map.remaining());
        let (written, link, leaving) = (map.released(), self.link.clone(), self.leaving.clone());
        let delivered = tokio::time::timeout(self.control.limits.stalled_client, async move {
            written.await;
            link.ping().await;
            ticket.delivered();
        });
        self.control.tasks.spawn(leaving.run_until_cancelled_owned(delivered));
    }

    /// Waits until the client can take a frame, then compares with whatever is newest by then.
    async fn next_delta(&self, rounds: &Subscription, lock: &mut LockReminder) -> Result<bool, SessionEnd> {
        let permit = self.permit().await?;
        let Some((known, latest)) = rounds.advance() else { return Ok(false) };
        lock.follow(latest.state(), self.node);
        if mutants::is_active("delta-dropped") && latest.revision().0 > known.revision().0 + 40 {
            return Ok(false);
        }
        let sent = match netmap::delta(&known, &latest, self.node, &self.control.moment()) {
            Delta::Nothing => false,
            Delta::NodeDeleted => {
                if let Some(last_frame) = netmap::deleted_node_frame(&known, self.node, &self.control.moment()) {
                    self.send(permit, &last_frame.into(), "farewell")?;
                }
                return Err(SessionEnd::Gone);
            }
            Delta::Frame(frame) => {
                let frame = self.encode(&frame)?;
                self.control.first_maps.sending_delta(frame.remaining());
                if self.control.rounds.may_have_revoked_after(&known) {
                    self.link.confirm_changes_after(known.revision());
                }
                self.hand_over(permit, frame, "delta");
                true
            }
        };
        // Go may check the peers of a frame against the time of the frame before (`ipnlocal/expiry.go`). Peers that are
        // valid again then stay expired until its next map.
        if latest.state().now() < known.state().now() {
            return Err(SessionEnd::ClockReset);
        }
        Ok(sent)
    }

    async fn keep_alive(&self, questions: &mut HealthPolls) -> Result<bool, SessionEnd> {
        let permit = self.permit().await?;
        if let Some(question) = questions.instead_of_keep_alive(&self.control, self.node) {
            self.send(permit, &netmap::wire::ping(&question, &self.control.moment()).into(), "question")?;
            return Ok(true);
        }
        self.hand_over(permit, self.coding.keep_alive().into(), "keep_alive");
        Ok(true)
    }

    async fn repeat_lock_info(&self, info: LockInfo) -> Result<bool, SessionEnd> {
        let permit = self.permit().await?;
        self.send(permit, &netmap::wire::lock_info(info, &self.control.moment()).into(), "delta")?;
        Ok(true)
    }

    async fn ask_for_services(&self, polls: &mut ServicePolls) -> Result<bool, SessionEnd> {
        let Some(question) = polls.question(&self.control, self.node) else { return Ok(false) };
        let permit = self.permit().await?;
        self.send(permit, &netmap::wire::ping(&question, &self.control.moment()).into(), "question")?;
        Ok(true)
    }

    async fn until_node_changed_or(&self, deadline: Option<Instant>) {
        match deadline {
            Some(deadline) => _ = tokio::time::timeout_at(deadline, self.node_changed.notified()).await,
            None => self.node_changed.notified().await,
        }
    }

    /// Room for one frame.
    async fn permit(&self) -> Result<mpsc::Permit<'_, EncodedFrame>, SessionEnd> {
        if let Ok(permit) = self.frames.try_reserve() {
            return Ok(permit);
        }
        tokio::select! { biased;
            () = self.leaving.cancelled() => Err(SessionEnd::Drained),
            reserved = tokio::time::timeout(self.control.limits.stalled_client, self.frames.reserve()) => match reserved {
                Ok(Ok(permit)) => Ok(permit),
                Ok(Err(_)) => Err(SessionEnd::HungUp),
                Err(_) => Err(SessionEnd::Stalled),
            },
            // Its node must not stay online while this waits.
            () = self.link.until_silent(true), if !self.link.is_silent() => Err(SessionEnd::Stalled),
        }
    }

    fn send(&self, permit: mpsc::Permit<'_, EncodedFrame>, frame: &MapFrame, kind: &str) -> Result<(), SessionEnd> {
        self.hand_over(permit, self.encode(frame)?, kind);
        Ok(())
    }

    fn encode(&self, frame: &MapFrame) -> Result<EncodedFrame, SessionEnd> {
        self.coding.encode(frame).map_err(|error| {
            tracing::error!(node = %self.node, %error, "cannot write a map frame");
            SessionEnd::Broken
        })
    }

    fn hand_over(&self, permit: mpsc::Permit<'_, EncodedFrame>, frame: EncodedFrame, kind: &str) {
        self.control.metrics.frames.with_label_values(&["success", kind]).inc();
        self.control.metrics.frame_bytes.with_label_values(&[kind]).inc_by(frame.remaining() as u64);
        self.link.sending_frame();
        permit.send(frame);
    }

    /// Ends the session when a newer stream of the node is known, and reports the stream again when the cluster dropped
    /// it: that happens when this member did not respond for long.
    fn check_presence(
        &self,
        presence_state: &mut PresenceState,
        wake: WakeReason,
        rounds: &Subscription,
    ) -> Option<SessionEnd> {
        if matches!(presence_state, PresenceState::Proposed(_)) {
            return None;
        }
        let state = self.control.cluster.latest();
        let is_known = matches!(presence_state, PresenceState::Known);
        // A login with a new key must lock a copy out.
        if !is_known && state.node(self.node).is_some_and(|node| node.node_key != self.node_key) {
            return Some(SessionEnd::Superseded);
        }
        match state.presence(self.node).and_then(|presence| presence.session) {
            Some(session) if session.id == self.id => None,
            Some(_) if matches!(presence_state, PresenceState::Silent) => Some(SessionEnd::Superseded),
            None if matches!(presence_state, PresenceState::Silent) => None,
            Some(_) if !is_known => None,
            Some(_) if !self.entry.is_replaced_again() => Some(SessionEnd::Superseded),
            Some(_) => {
                let (link, wait) = (self.link.clone(), self.control.limits.replaced_stream);
                *presence_state = PresenceState::Contested(Box::pin(async move {
                    tokio::time::sleep(wait).await;
                    tokio::time::timeout(REPLACED_PING_TIMEOUT, link.ping()).await.is_ok()
                }));
                None
            }
            None if state.node(self.node).is_none() => None,
            // The other machine has left. A new stream tells the peers where this one is.
            None if !is_known => Some(SessionEnd::Superseded),
            // Just told, and yet not known: the cluster would not take it. Ask again when something has moved.
            None if wake == WakeReason::Presence => {
                rounds.wake_at_next_round();
                None
            }
            None => {
                *presence_state = PresenceState::Proposed(self.control.presence.opened(self.node, self.id));
                None
            }
        }
    }

    /// Waits for the open question about the stream, for ever if there is none. False: the stream is dead.
    async fn until_settled(&self, presence_state: &mut PresenceState) -> bool {
        *presence_state = match presence_state {
            PresenceState::Proposed(answer) => {
                // An error means that the presence task has ended, and with it the member.
                let _ = answer.await;
                PresenceState::Known
            }
            PresenceState::Contested(is_read) => {
                if !is_read.await {
                    return false;
                }
                self.entry.mark_duplicated();
                PresenceState::Duplicated
            }
            PresenceState::Silent => {
                self.link.until_silent(false).await;
                let state = self.control.cluster.latest();
                let session = state.presence(self.node).and_then(|presence| presence.session);
                let has_other_key = state.node(self.node).is_some_and(|node| node.node_key != self.node_key);
                if has_other_key || session.is_some_and(|session| session.id != self.id) {
                    return false;
                }
                PresenceState::Proposed(self.control.presence.opened(self.node, self.id))
            }
            PresenceState::Known | PresenceState::Duplicated => std::future::pending().await,
        };
        true
    }
}

/// Whether other nodes send traffic through this one, or are about to.
pub fn serves_others(state: &State, node: NodeId) -> bool {
    let Some(row) = state.node(node) else { return false };
    // A new host tells its services only after its first map. If such hosts were spread over a long queue, each would
    // cause a round for all clients before it.
    let offers_services = || !row.tags.is_empty() && !row.hostinfo.services_hash().is_empty();
    state.is_service_host(node)
        || row.enabled_routes().next().is_some()
        || row.hostinfo.is_app_connector()
        || offers_services()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WakeReason {
    Presence,
    Silence,
    Services,
    Atlas,
    Lock(LockInfo),
    KeepAlive,
}

/// Reports the end of the stream, however it ends.
struct PresenceGuard {
    control: Arc<Control>,
    node: NodeId,
    id: SessionId,
}

impl Drop for PresenceGuard {
    fn drop(&mut self) {
        self.control.presence.closed(self.node, self.id);
    }
}
