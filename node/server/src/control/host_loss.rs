//! Moves the clients of a service host that has closed its map stream and opens no other.
//!
//! The operating system closes the connections of a `tailscaled` that was killed, so its member knows at once. A stream
//! that the member ends, or that is lost with the member, says nothing about the host: for those the leader waits a
//! probe's timeout (`control/router_probes.rs`).

use std::time::Duration;

use state_machine::{NodeId, SessionId, State};
use tokio::time::{Instant, sleep_until, timeout};

use super::Control;
use crate::control::router_probes;

/// A client that lost only its connection needs four round trips for a new stream, and half a second more if port 80
/// does not answer (`controlhttp/client.go`, `httpsFallbackDelay`). The move should be over within two seconds.
const RECONNECT: Duration = Duration::from_millis(900);
/// After an election, the member that has the new stream may repeat its report so much later than this one.
const AFTER_COMMIT: Duration = Duration::from_millis(400);
/// If the end of the stream is not committed by then, the next leader decides.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// To be run when the other side has closed the stream.
pub async fn report_unless_back(control: &Control, node: NodeId, ended: SessionId) {
    let closed_at = Instant::now();
    let session = |state: &State| state.presence(node)?.session.map(|session| session.id);
    let mut states = control.cluster.watch();
    if timeout(COMMIT_TIMEOUT, states.wait_for(|state| session(state) != Some(ended))).await.is_err() {
        return;
    }
    sleep_until((closed_at + RECONNECT).max(Instant::now() + AFTER_COMMIT)).await;
    // A proxy that restarts closes all connections, and their clients need longer when they come back together.
    if control.streams.have_many_ended_since(closed_at.checked_sub(RECONNECT).unwrap_or(closed_at)) {
        return;
    }
    let state = control.cluster.latest();
    let is_gone = state.presence(node).is_some_and(|presence| presence.session.is_none() && !presence.unresponsive);
    if is_gone && state.nodes_to_probe().contains(&node) {
        router_probes::report(control, node, None, false);
    }
}
