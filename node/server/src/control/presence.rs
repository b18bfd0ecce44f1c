//! Reports the connected nodes to the cluster, in batches.
//!
//! Only the member that holds a stream knows of it. It says "opened" and "closed" with the stream's own id, so that a
//! late "closed" cannot undo a newer "opened" at another member. Nothing is lost while the cluster has no leader: what
//! was not committed is proposed again.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use raft::Cluster;
use state_machine::{Command, MemberId, NodeId, PresenceChange, SessionId, State, mutants};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, timeout_at},
};

use crate::observe::Metrics;

/// Changes in one command.
const BATCH_MAX: usize = 1024;
/// Between two commands: thousands of clients that reconnect after a restart need a few commands.
const GAP: Duration = Duration::from_millis(25);
/// While many clients connect: every batch costs a new atlas and the cached chunks of its nodes.
const BURST_GAP: Duration = Duration::from_millis(250);
const BURST_CHANGES_MIN: usize = 16;
/// After a command that failed.
const RETRY: Duration = Duration::from_millis(250);
/// Between two comparisons of the state with the open streams. The first must not come sooner: a client of the previous
/// run may need this long to reconnect, and stays online meanwhile.
const RECONCILE_EVERY: Duration = state_machine::Presence::CLIENT_TIMEOUT;

/// Where streams are announced. Cheap to clone.
#[derive(Clone)]
pub struct Presence {
    shared: Arc<PresenceQueue>,
}

#[derive(Default)]
struct PresenceQueue {
    /// At most two entries a stream, so the number of streams bounds it.
    waiting: Mutex<Vec<PendingChange>>,
    open: Mutex<BTreeSet<SessionId>>,
    news: Notify,
    committed: Notify,
    /// Whether a batch is under way.
    is_proposing: std::sync::atomic::AtomicBool,
}

struct PendingChange {
    change: PresenceChange,
    committed: Option<oneshot::Sender<()>>,
}

impl Presence {
    /// Starts the reporting task; the future runs until it is dropped.
    pub fn start(cluster: Cluster, by: String, metrics: Metrics) -> (Presence, impl Future<Output = ()>) {
        let presence = Presence { shared: Arc::default() };
        let task = send_changes(cluster, by, metrics, presence.shared.clone());
        (presence, task)
    }

    /// A stream was opened. The receiver hears when the cluster knows.
    pub fn opened(&self, node: NodeId, session: SessionId) -> oneshot::Receiver<()> {
        let (committed, receiver) = oneshot::channel();
        self.shared.open.lock().expect("no panic while locked").insert(session);
        self.push(PresenceChange { node, session, here: true }, Some(committed));
        receiver
    }

    /// A stream was closed, for whatever reason.
    pub fn closed(&self, node: NodeId, session: SessionId) {
        if mutants::is_active("goodbye-lost") {
            return;
        }
        self.shared.open.lock().expect("no panic while locked").remove(&session);
        self.push(PresenceChange { node, session, here: false }, None);
    }

    /// Waits until everything said so far is known, for a member that leaves.
    pub async fn settled(&self) {
        loop {
            let committed = self.shared.committed.notified();
            let idle = {
                let waiting = self.shared.waiting.lock().expect("no panic while locked");
                waiting.is_empty() && !self.shared.is_proposing.load(std::sync::atomic::Ordering::Relaxed)
            };
            if idle {
                return;
            }
            committed.await;
        }
    }

    fn push(&self, change: PresenceChange, committed: Option<oneshot::Sender<()>>) {
        self.shared.waiting.lock().expect("no panic while locked").push(PendingChange { change, committed });
        self.shared.news.notify_one();
    }
}

async fn send_changes(cluster: Cluster, by: String, metrics: Metrics, shared: Arc<PresenceQueue>) {
    clear_stale_sessions(&cluster, &by, &shared).await;
    let mut reconcile_at = Instant::now() + RECONCILE_EVERY;
    loop {
        if Instant::now() >= reconcile_at {
            close_unknown_sessions(&cluster.latest(), cluster.me(), &shared);
            reconcile_at = Instant::now() + RECONCILE_EVERY;
        }
        let mut batch: Vec<PendingChange> = {
            let mut waiting = shared.waiting.lock().expect("no panic while locked");
            let length = waiting.len().min(BATCH_MAX);
            shared.is_proposing.store(length > 0, std::sync::atomic::Ordering::Relaxed);
            waiting.drain(..length).collect()
        };
        if batch.is_empty() {
            let _ = timeout_at(reconcile_at, shared.news.notified()).await;
            continue;
        }
        let changes: Vec<PresenceChange> = batch.iter().map(|one| one.change).collect();
        // After a full batch more changes wait already.
        let gap = if (BURST_CHANGES_MIN..BATCH_MAX).contains(&changes.len()) { BURST_GAP } else { GAP };
        metrics.presence_batch.observe(changes.len() as f64);
        let command = Command::Presence { member: cluster.me(), changes };
        // The same batch again and again: order matters, and saying it twice does no harm.
        let mut is_logged = false;
        while let Err(error) = cluster.propose(&by, command.clone()).await {
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(%error, changes = batch.len(), "cannot report opened and closed map streams, retrying");
            }
            drop_ended_streams(&mut shared.waiting.lock().expect("no panic while locked"));
            tokio::time::sleep(RETRY).await;
        }
        for committed in batch.drain(..).filter_map(|one| one.committed) {
            // The stream may be over already.
            let _ = committed.send(());
        }
        shared.is_proposing.store(false, std::sync::atomic::Ordering::Relaxed);
        shared.committed.notify_waiters();
        tokio::time::sleep(gap).await;
    }
}

/// Forgets streams that began and ended while nothing could be reported. They would pile up, and once reported would
/// replace the streams that their clients have at other members by now.
fn drop_ended_streams(waiting: &mut Vec<PendingChange>) {
    let streams = |here: bool| -> BTreeSet<SessionId> {
        waiting.iter().filter(|one| one.change.here == here).map(|one| one.change.session).collect()
    };
    let ended = &streams(true) & &streams(false);
    waiting.retain(|one| !ended.contains(&one.change.session));
}

/// Ends the streams that the state lists at this member and that it does not have. A stream of the previous run can enter
/// its state after the start, while it catches up, and so can a proposal that had timed out.
fn close_unknown_sessions(state: &State, member: MemberId, shared: &PresenceQueue) {
    if mutants::is_active("sessions-not-reconciled") {
        return;
    }
    let open = shared.open.lock().expect("no panic while locked");
    let unknown = state.presences().iter().filter_map(|(node, presence)| {
        let session = presence.session.filter(|session| session.member == member && !open.contains(&session.id))?;
        let change = PresenceChange { node: *node, session: session.id, here: false };
        Some(PendingChange { change, committed: None })
    });
    shared.waiting.lock().expect("no panic while locked").extend(unknown);
}

/// A member that crashed has left streams in the state that no longer exist. Their nodes get the long grace, because
/// their clients are reconnecting.
async fn clear_stale_sessions(cluster: &Cluster, by: &str, shared: &PresenceQueue) {
    let member = cluster.me();
    let left_behind = |state: &State| {
        state.presences().values().any(|presence| presence.session.is_some_and(|session| session.member == member))
    };
    let mut is_logged = false;
    while left_behind(&cluster.latest()) {
        match cluster.propose(by, Command::ForgetSessions { member }).await {
            Ok(_) => return tracing::info!("cleared stale map streams from the previous run"),
            Err(error) => {
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(%error, "cannot clear stale map streams from the previous run, retrying");
                }
                drop_ended_streams(&mut shared.waiting.lock().expect("no panic while locked"));
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::member_loss::tests::tailnet;

    #[test]
    fn a_member_closes_only_its_own_sessions_that_have_no_stream() {
        let (state, presence) = (tailnet(), Presence { shared: Arc::default() });
        let closed_by = |member| -> Vec<PresenceChange> {
            presence.shared.waiting.lock().unwrap().clear();
            close_unknown_sessions(&state, MemberId(member), &presence.shared);
            presence.shared.waiting.lock().unwrap().iter().map(|pending| pending.change).collect()
        };
        let (node, session) = (NodeId(1), SessionId(5));
        let end = PresenceChange { node, session, here: false };
        assert_eq!(closed_by(1), [], "the session is at another member");
        assert_eq!(closed_by(3), [end], "the session is of the previous run");
        drop(presence.opened(node, session));
        assert_eq!(closed_by(3), []);
        presence.closed(node, session);
        assert_eq!(closed_by(3), [end], "its start was applied again after its end");
    }
}
