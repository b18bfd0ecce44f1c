//! Follows openraft: leader, term, and whether a leader still has its quorum.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use openraft::{ServerState, async_runtime::WatchReceiver};
use state_machine::{MemberId, mutants};
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use crate::{
    engine::handle::RaftHandle,
    interface::{
        fatal::{Fatal, FatalSignal},
        options::Timing,
        status::Leadership,
    },
    transport::{Dialer, link::PROBE_EVERY},
};

/// Checks in a row, a heartbeat apart, that must find the lease expired before a leader reports the loss of its quorum.
/// They are counted, not timed: a process that was frozen or starved of CPU first gets the time to receive what it
/// missed, and its clients are not refused for its own delay.
///
/// The earliest refusal is therefore the lease (the longest election timeout) plus seven heartbeats after the last
/// answer of a majority: 650 ms on a LAN, or twelve unanswered heartbeats. By then the other members have
/// elected another leader (450 to 600 ms).
const MISSED_CHECKS_MAX: u32 = 8;
/// The same while probes still pass between it and a majority: traffic that suddenly fills its uplink delays a
/// heartbeat for as long as TCP needs to send it again.
const MISSED_CHECKS_IN_CONTACT_MAX: u32 = 32;

/// Detects that a leader has lost its quorum.
#[derive(Default)]
struct QuorumMonitor {
    /// When the last heartbeat that a majority answered was sent.
    answered: Option<Instant>,
    /// The term it leads, and since when: a new leader has not been answered yet.
    leads: Option<(u64, Instant)>,
    /// Checks in a row that found the lease expired.
    deaf: u32,
}

impl QuorumMonitor {
    /// One check. `leading`: the term this member leads with other voters, and the last answer of a majority. Returns
    /// the time of the next check; none: when it becomes the leader.
    fn check(&mut self, leading: Option<(u64, Option<Instant>)>, timing: Timing, now: Instant) -> Option<Instant> {
        let Some((term, answered)) = leading else {
            (self.leads, self.deaf) = (None, 0);
            return None;
        };
        let since = match self.leads {
            Some((led, since)) if led == term => since,
            _ => {
                (self.leads, self.deaf) = (Some((term, now)), 0);
                now
            }
        };
        let expires = answered.map_or(since, |answered| answered.max(since)) + timing.election_max();
        let is_new = std::mem::replace(&mut self.answered, answered) < answered;
        if now < expires {
            self.deaf = 0;
            return Some(expires);
        }
        // Answers that come after the lease show a slow network, to which the timing is about to adjust.
        self.deaf = if is_new { 1 } else { self.deaf.saturating_add(1) };
        Some(now + timing.heartbeat())
    }

    fn alone(&self, is_in_contact: bool) -> bool {
        self.deaf >= if is_in_contact { MISSED_CHECKS_IN_CONTACT_MAX } else { MISSED_CHECKS_MAX }
    }
}

/// The term this member leads, when others vote as well, and when a majority last answered it.
fn leading(raft: &RaftHandle) -> Option<(u64, Option<Instant>)> {
    let answered = raft.metrics().borrow_watched().last_quorum_acked.map(|acked| acked.into_inner().real());
    // From the channel that wakes the monitor. openraft updates the other one later, so it may not show the election yet.
    let metrics = raft.server_metrics();
    let now = metrics.borrow_watched();
    let others = now.membership_config.membership().voter_ids().filter(|voter| *voter != now.id).count();
    (now.state == ServerState::Leader && others > 0).then_some((now.vote.leader_id.term, answered))
}

fn reaches_majority(raft: &RaftHandle, dialer: &Dialer) -> bool {
    let (me, membership) = {
        let metrics = raft.server_metrics();
        let now = metrics.borrow_watched();
        (now.id, now.membership_config.clone())
    };
    let within = dialer.timing().election_max() + PROBE_EVERY;
    let answers =
        |id: u64| id == me || dialer.links.get(MemberId(id), |link| link.in_contact_within(within)) == Some(true);
    let sets = membership.membership().get_joint_config();
    sets.iter().all(|voters| voters.iter().filter(|voter| answers(**voter)).count() > voters.len() / 2)
}

/// Forwards openraft's changes of leader, term and membership until the engine stops, then reports why.
pub async fn watch_engine(
    raft: RaftHandle,
    leadership: watch::Sender<Leadership>,
    changed: watch::Sender<u64>,
    fatal: FatalSignal,
    broken: FatalSignal,
    stopping: Arc<AtomicBool>,
    dialer: Dialer,
) {
    let mut metrics = raft.server_metrics();
    let mut monitor = QuorumMonitor::default();
    loop {
        let (term, leader, has_peers) = {
            let now = metrics.borrow_watched();
            let has_peers = now.membership_config.membership().nodes().any(|(id, _)| *id != now.id);
            (now.vote.leader_id.term, now.current_leader.map(MemberId), has_peers)
        };
        let next_check = monitor.check(leading(&raft), dialer.timing(), Instant::now());
        // A follower that still gets heartbeats refuses its vote, which a majority without this member may need. Probes
        // go on, so heartbeats resume as soon as a majority answers.
        let steps_back = monitor.deaf > 0 && !reaches_majority(&raft, &dialer);
        raft.set_heartbeats(has_peers, steps_back && !mutants::is_active("lone-leader-sends-heartbeats"));
        leadership.send_if_modified(|known| {
            let news = Leadership { term, leader, alone: monitor.alone(!steps_back) };
            let changed = *known != news;
            if news.alone && !known.alone {
                tracing::warn!(term, "leader without quorum: refusing writes");
            }
            *known = news;
            changed
        });
        tokio::select! { biased;
            news = metrics.changed() => match news {
                Ok(()) => changed.send_modify(|count| *count += 1),
                Err(_) => break,
            },
            () = sleep_until(next_check.unwrap_or_else(Instant::now)), if next_check.is_some() => {}
        }
    }
    // A failed disk also ends the engine; the task that watches the disk reports the more precise reason.
    if stopping.load(Ordering::SeqCst) || broken.get().is_some() {
        return;
    }
    let reason = match &raft.metrics().borrow_watched().running_state {
        Err(fatal) => fatal.to_string(),
        Ok(()) => "Raft engine stopped".into(),
    };
    fatal.report(Fatal::Failed(reason));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn quorum_loss_needs_several_checks() {
        let timing = Timing::lan();
        let (start, millis) = (Instant::now(), Duration::from_millis);
        let mut monitor = QuorumMonitor::default();
        assert_eq!(monitor.check(None, timing, start), None, "followers need no look");
        assert_eq!(monitor.check(Some((1, None)), timing, start), Some(start + millis(300)), "a new leader has time");
        assert_eq!(
            monitor.check(Some((1, Some(start + millis(200)))), timing, start + millis(300)),
            Some(start + millis(500))
        );
        // The process stood still for a minute: that alone says nothing.
        let mut now = start + Duration::from_secs(60);
        for _ in 1..MISSED_CHECKS_MAX {
            assert!(!monitor.alone(false));
            now = monitor.check(Some((1, Some(start + millis(200)))), timing, now).unwrap();
        }
        assert!(!monitor.alone(false));
        now = monitor.check(Some((1, Some(start + millis(200)))), timing, now).unwrap();
        assert!(monitor.alone(false));
        monitor.check(Some((1, Some(now))), timing, now);
        assert!(!monitor.alone(false), "a majority answers again");
        for _ in 0..MISSED_CHECKS_MAX {
            monitor.check(Some((1, None)), timing, now + millis(300));
        }
        assert!(monitor.alone(false));
        monitor.check(Some((2, None)), timing, now + millis(300));
        assert!(!monitor.alone(false), "another term begins anew");
        monitor.check(None, timing, now);
        assert!(!monitor.alone(false));
    }

    #[tokio::test(start_paused = true)]
    async fn leader_in_contact_with_a_majority_waits_longer() {
        let (timing, mut now) = (Timing::lan(), Instant::now());
        let mut monitor = QuorumMonitor::default();
        for missed in 0..=MISSED_CHECKS_IN_CONTACT_MAX {
            now = monitor.check(Some((1, None)), timing, now).unwrap();
            assert_eq!(monitor.alone(false), missed >= MISSED_CHECKS_MAX);
            assert_eq!(monitor.alone(true), missed == MISSED_CHECKS_IN_CONTACT_MAX);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn answers_after_the_lease_still_count() {
        let (timing, start) = (Timing::lan(), Instant::now());
        let mut monitor = QuorumMonitor::default();
        for check in 0..100 {
            // A round trip of seven heartbeats.
            let answered = (check >= 7).then(|| start + timing.heartbeat() * (check / 7 - 1) * 7);
            monitor.check(Some((1, answered)), timing, start + timing.heartbeat() * check);
            assert!(!monitor.alone(false), "check {check}");
        }
    }
}
