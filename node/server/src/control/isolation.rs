//! A member that has no quorum, or is stale, lets its clients look for a better one.
//!
//! It cannot tell whether it is cut off or the whole cluster has lost its quorum, but its clients can find out. In a
//! *round* it closes its client port for a moment and ends some map streams. Those clients dial the other members; if
//! none takes them, they come back and are served. `isolation/schedule.rs` decides who goes when.

mod schedule;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use http::StatusCode;
use raft::{Cluster, Quorum};
use schedule::Schedule;
use state_machine::{MemberState, NodeId, codes, mutants};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};
use world::Clock;

use super::{
    body::{ControlResponse, error_response},
    connection::ClientLink,
    redial,
};
use crate::{
    control::{connection, streams::OpenStreams},
    observe::metrics::Metrics,
    options::ServerLimits,
};

const CHECK_EVERY: Duration = Duration::from_millis(500);
/// A quorum that is missing for longer than this, and than some election timeouts, is lost and not being elected.
const PATIENCE: Duration = Duration::from_secs(4);
/// The port stays closed for so long after the last client was sent away. Go dials again within 15 ms.
const CLOSED_FOR: Duration = Duration::from_secs(2);
/// From one round to the next, at least. A dial that finds this port closed and the other hosts gone is repeated after
/// 5 to 6 s with a dial plan and after 10 s without: at both times the port is open.
const ROUND_EVERY: Duration = Duration::from_secs(7);
/// The same once clients have come back: a refused dial costs them seconds, and probably no member has a quorum. A
/// multiple of the other, so that members still close together.
const ROUND_EVERY_AFTER_RETURN: Duration = Duration::from_secs(28);
/// A client that gets its 503 dials again within this time.
const REDIAL_WITHIN: Duration = Duration::from_millis(600);
/// The client port closes within this time. Clients disconnected earlier would reconnect here.
pub const PORT_CLOSES_WITHIN: Duration = Duration::from_millis(200);
/// A request that takes longer without a quorum is waiting for one.
const REQUEST_PATIENCE: Duration = Duration::from_millis(500);
/// Another member that answered a probe so recently is on this side of a partition.
const REACHED_WITHIN_MS: u64 = 3_000;

/// What requests and the client port share with [`run`].
#[derive(Default)]
pub struct Isolation {
    is_isolated: watch::Sender<bool>,
    port_closed: watch::Sender<bool>,
    /// Changes while a round has the port closed. Each receiver is a request that waits for that.
    rounds: watch::Sender<()>,
}

impl Isolation {
    /// Whether a round wants the client port closed.
    pub fn port_closed(&self) -> watch::Receiver<bool> {
        self.port_closed.subscribe()
    }

    /// Whether the member has been without a quorum for longer than an election takes.
    pub fn is_isolated(&self) -> watch::Receiver<bool> {
        self.is_isolated.subscribe()
    }

    /// The answer to a request. One that needs the missing quorum is refused while the port is closed: the client
    /// repeats it at once, and would otherwise dial the same address. A client that `has_stream` here asks for no round:
    /// it has come back from one, or gets its turn.
    pub async fn answer_or_send_away(
        &self,
        link: &ClientLink,
        has_stream: impl Fn() -> bool,
        answer: impl Future<Output = ControlResponse>,
    ) -> ControlResponse {
        if !link.can_move() {
            return answer.await;
        }
        let sent_away = async {
            sleep(REQUEST_PATIENCE).await;
            loop {
                let _ = self.is_isolated.subscribe().wait_for(|is_isolated| *is_isolated).await;
                if has_stream() {
                    sleep(CHECK_EVERY).await;
                } else if self.next_round().await {
                    return;
                }
            }
        };
        let response = tokio::select! { biased;
            response = answer => {
                if response.status() != StatusCode::SERVICE_UNAVAILABLE {
                    return response;
                }
                if !has_stream() {
                    self.next_round().await;
                }
                response
            }
            () = sent_away => {
                let message = "this member has no quorum; trying the other members";
                error_response(StatusCode::SERVICE_UNAVAILABLE, &codes::NO_QUORUM, message)
            }
        };
        link.retire();
        response
    }

    /// Asks for a round, and waits until it has closed the port. False as soon as the member has a quorum.
    async fn next_round(&self) -> bool {
        let (mut is_isolated, mut rounds) = (self.is_isolated.subscribe(), self.rounds.subscribe());
        tokio::select! { biased;
            _ = is_isolated.wait_for(|is_isolated| !is_isolated) => false,
            _ = rounds.changed() => true,
        }
    }
}

/// What the task works with.
pub struct Handles {
    pub cluster: Cluster,
    pub isolation: Arc<Isolation>,
    pub streams: Arc<OpenStreams>,
    pub clock: Arc<dyn Clock>,
    pub limits: ServerLimits,
    pub metrics: Metrics,
}

/// Runs as long as the member does.
pub async fn run(handles: Handles) {
    let cluster = &handles.cluster;
    let mut had_quorum_at = Instant::now();
    loop {
        sleep(CHECK_EVERY).await;
        if !is_cut_off(cluster) {
            had_quorum_at = Instant::now();
        } else if is_stale(cluster) || had_quorum_at.elapsed() >= PATIENCE.max(cluster.timing().election_max() * 3) {
            handles.isolation.is_isolated.send_replace(true);
            run_rounds(&handles).await;
            handles.isolation.is_isolated.send_replace(false);
            had_quorum_at = Instant::now();
        }
    }
}

fn is_stale(cluster: &Cluster) -> bool {
    cluster.behind_for() >= raft::STALE_AFTER
}

/// A stalled cluster is stalled at every member, and a cluster of one has no other.
fn is_cut_off(cluster: &Cluster) -> bool {
    (is_stale(cluster)
        || matches!(cluster.quorum(), Quorum::NoLeader | Quorum::LeaderAlone | Quorum::LeaderUnreachable))
        && cluster.latest().members().values().filter(|member| member.state == MemberState::Active).count() > 1
        && !mutants::is_active("isolated-keeps-clients")
}

async fn run_rounds(handles: &Handles) {
    let Handles { cluster, isolation, streams, .. } = handles;
    let mut schedule = Schedule::new(cluster.latest().nodes().len(), Instant::now());
    let mut last_round: Option<Instant> = None;
    while is_cut_off(cluster) {
        let movable = streams.movable();
        let connected: BTreeSet<NodeId> = movable.iter().map(|(node, _)| *node).collect();
        let in_company = has_company(cluster);
        schedule.observe(&connected, in_company, Instant::now());
        // Members on one side of a partition close together, by the clock, or their clients would move among them.
        let every = if schedule.clients_came_back() { ROUND_EVERY_AFTER_RETURN } else { ROUND_EVERY };
        let phase = Duration::from_millis(handles.clock.now_ms() % every.as_millis() as u64);
        let is_time =
            if in_company { phase < CHECK_EVERY * 2 } else { last_round.is_none_or(|at| at.elapsed() >= every) };
        let chosen = if is_time { schedule.choose(&connected, Instant::now()) } else { BTreeSet::new() };
        if is_time && (in_company || !chosen.is_empty() || isolation.rounds.receiver_count() > 0) {
            last_round = Some(Instant::now());
            let leaving: Vec<_> = movable.into_iter().filter(|(node, _)| chosen.contains(node)).collect();
            run_round(handles, leaving.into_iter().map(|(_, leaving)| leaving).collect()).await;
            // However long that took, the port stays open for a while.
            last_round = last_round.max(Instant::now().checked_sub(ROUND_EVERY / 2));
        }
        sleep(CHECK_EVERY).await;
    }
}

/// Whether this member reaches another, which has no quorum either and may have clients to send away.
fn has_company(cluster: &Cluster) -> bool {
    let state = cluster.latest();
    !is_stale(cluster)
        && state.online().next().is_some()
        && redial::url_allows_redial(&state.settings().server_url)
        && cluster.links().values().any(|link| link.round_trip_us.is_some() && link.silent_ms < REACHED_WITHIN_MS)
}

async fn run_round(handles: &Handles, streams: Vec<tokio_util::sync::CancellationToken>) {
    if !streams.is_empty() {
        tracing::warn!(
            clients = streams.len(),
            "{}; sending clients to the other members, and serving those that return",
            if is_stale(&handles.cluster) { "this member is stale" } else { "no quorum" }
        );
    }
    handles.metrics.clients_sent_away.inc();
    handles.isolation.port_closed.send_replace(true);
    sleep(PORT_CLOSES_WITHIN).await;
    handles.isolation.rounds.send_replace(());
    let (start, spread) = (Instant::now(), connection::spread(streams.len() as u64, &handles.limits));
    for (nth, stream) in streams.iter().enumerate() {
        sleep_until(start + spread.mul_f64(nth as f64 / streams.len() as f64)).await;
        if !is_cut_off(&handles.cluster) {
            break;
        }
        stream.cancel();
    }
    let until = Instant::now() + CLOSED_FOR;
    while Instant::now() < until && is_cut_off(&handles.cluster) {
        if Instant::now() + REDIAL_WITHIN < until {
            handles.isolation.rounds.send_replace(());
        }
        sleep(PORT_CLOSES_WITHIN).await;
    }
    handles.isolation.port_closed.send_replace(false);
}
