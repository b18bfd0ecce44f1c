//! Stops openraft's ticks while they have nothing to do.
//!
//! The engine looks at its timers a hundred times a second, which is most of what an idle member does. A leader needs
//! that only for heartbeats, which this task sends instead. A follower needs it only when the leader falls silent: ticks
//! resume before the shortest election timeout has passed, so no election begins later than it would.

use std::sync::Arc;

use openraft::{ServerState, async_runtime::WatchReceiver};
use state_machine::MemberId;
use tokio::time::{Instant, sleep_until};

use crate::{engine::handle::RaftHandle, member::core::MemberCore, transport::link::PROBE_EVERY};

/// Leaves the engine to itself when the task ends.
struct ResumeTicks<'a>(&'a RaftHandle);

impl Drop for ResumeTicks<'_> {
    fn drop(&mut self) {
        self.0.enable_ticks(true);
    }
}

pub async fn tick_when_needed(core: Arc<MemberCore>) {
    let (raft, _resume) = (&core.raft, ResumeTicks(&core.raft));
    let (mut metrics, mut is_ticking) = (raft.server_metrics(), true);
    loop {
        let (leads, is_only_member, leader) = {
            let now = metrics.borrow_watched();
            let is_only_member = now.membership_config.membership().nodes().all(|(id, _)| *id == now.id);
            (now.state == ServerState::Leader, is_only_member, now.current_leader.map(MemberId))
        };
        let (timing, now) = (core.dialer.timing(), Instant::now());
        let heard_at = leader.and_then(|leader| core.health.appended_at(leader));
        let quiet_until = heard_at.map(|at| at + timing.election_min()).filter(|until| *until > now);
        let needs_ticks = !leads && quiet_until.is_none();
        if std::mem::replace(&mut is_ticking, needs_ticks) != needs_ticks {
            raft.enable_ticks(needs_ticks);
        }
        if leads && !is_only_member && !raft.are_heartbeats_paused() {
            // It fails only when the engine has stopped, which ends this loop.
            let _ = raft.call(|raft| async move { raft.trigger().heartbeat().await }).await;
        }
        let next = if leads { now + timing.heartbeat() } else { quiet_until.unwrap_or(now + timing.election_min()) };
        tokio::select! { biased;
            news = metrics.changed() => if news.is_err() { return },
            // The timing may become faster meanwhile.
            () = sleep_until(next.min(now + PROBE_EVERY)), if !(leads && is_only_member) => {}
        }
    }
}
