//! A leader with a slow disk transfers its leadership.
//!
//! Every write waits for the leader's disk, but only for the faster half of the followers' disks. So when the
//! leader's latest syncs all take more than half of the shortest election timeout for ten seconds without
//! interruption, leadership goes to the voter with the fastest disk. Never when no voter is much faster, and at most
//! once a minute in the whole cluster: frequent changes of the leader cost more than a slow one.

use std::{sync::Arc, time::Duration};

use state_machine::MemberId;
use tokio::time::{Instant, sleep};

use crate::{
    interface::{options::Timing, status::Role},
    membership::MembershipManager,
};

/// Interval of the check; health reports arrive as often.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Short delays are ignored.
const SLOW_FOR: Duration = Duration::from_secs(10);
/// Minimum time between two transfers because of a slow disk, whoever led.
const HANDOVER_COOLDOWN: Duration = Duration::from_secs(60);

/// A voter that could lead instead.
#[derive(Clone, Copy, Debug)]
struct LeaderCandidate {
    id: MemberId,
    /// Its sync times; none: not reported recently.
    append_p99: Option<Duration>,
}

/// Input of the decision.
#[derive(Clone, Debug)]
struct DiskObservation {
    /// Half of the shortest election timeout.
    limit: Duration,
    /// This member's sync times; none: no recent writes.
    own_syncs: Option<Duration>,
    /// Time since any member last transferred its leadership because of a slow disk.
    stepped_aside_ago: Option<Duration>,
    /// Healthy voters that may lead.
    others: Vec<LeaderCandidate>,
}

/// Since when this leader's disk has been slow.
#[derive(Default)]
struct SlowDiskDetector {
    since: Option<Instant>,
}

impl SlowDiskDetector {
    /// The next leader; `None`: no change.
    fn slower_than_limit(&mut self, observation: &DiskObservation, now: Instant) -> Option<MemberId> {
        match observation.own_syncs {
            Some(time) if time > observation.limit => _ = self.since.get_or_insert(now),
            // Once slow, a disk counts as slow until it is clearly fast: no toggling around the limit.
            Some(time) if time > observation.limit / 2 => {}
            _ => self.since = None,
        }
        let slow_for = now.duration_since(self.since?);
        if slow_for < SLOW_FOR || observation.stepped_aside_ago.is_some_and(|ago| ago < HANDOVER_COOLDOWN) {
            return None;
        }
        let fast = observation
            .others
            .iter()
            .filter_map(|other| Some((other.append_p99?, other.id)))
            .filter(|(p99, _)| *p99 <= observation.limit / 2);
        fast.min().map(|(_, id)| id)
    }
}

/// Runs as long as the member does; acts only while it leads.
pub async fn watch(manager: Arc<MembershipManager>, configured: Timing) {
    let mut detector = SlowDiskDetector::default();
    loop {
        sleep(LOOK_EVERY).await;
        let status = manager.replica.status();
        if status.role != Role::Leader {
            detector = SlowDiskDetector::default();
            continue;
        }
        let observation = observe(&manager, configured);
        let Some(successor) = detector.slower_than_limit(&observation, Instant::now()) else { continue };
        detector = SlowDiskDetector::default();
        manager.health.tracker.note_stepping_aside();
        manager.replica.metrics.stepped_aside.inc();
        let append_p99_ms = manager.replica.metrics.store.pace.p99().unwrap_or_default().as_millis() as u64;
        let limit_ms = observation.limit.as_millis() as u64;
        tracing::warn!(append_p99_ms, limit_ms, %successor, "slow disk: transferring leadership");
        if let Err(error) = manager.hand_over_here(Some(successor)).await {
            tracing::warn!(error, %successor, "leadership transfer failed");
        }
    }
}

/// Judged by the configured timing: the current one follows the disk.
fn observe(manager: &MembershipManager, configured: Timing) -> DiskObservation {
    let (members, cluster_health) = (manager.health.availability(), manager.health.cluster_health());
    // A successor that is worse in another way would hand leadership back.
    let fit = |id: &MemberId| {
        *id != manager.replica.me
            && members.doubt(*id).is_none()
            && members.fitness(*id) >= members.fitness(manager.replica.me)
    };
    let other = |id: &MemberId| {
        let seen = cluster_health.members.get(id)?;
        let append_p99 = seen.report.as_ref().and_then(|report| report.append_p99_us).map(Duration::from_micros);
        Some(LeaderCandidate { id: *id, append_p99 })
    };
    DiskObservation {
        limit: configured.election_min() / 2,
        own_syncs: manager.replica.metrics.store.pace.current(),
        stepped_aside_ago: manager.health.tracker.stepped_aside_ago(),
        others: cluster_health.members.keys().filter(|id| fit(id)).filter_map(other).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second a word: how long the leader's appends take, in ms, or `-` for none. The other two voters' in `others`.
    /// In which second who took over.
    fn story(words: &str, others: [Option<u64>; 2], stepped_aside_secs_ago: Option<u64>) -> Option<(usize, u64)> {
        let start = Instant::now();
        let mut detector = SlowDiskDetector::default();
        let millis = |p99: Option<u64>| p99.map(Duration::from_millis);
        words.split_whitespace().enumerate().find_map(|(second, word)| {
            let elapsed = Duration::from_secs(second as u64);
            let observation = DiskObservation {
                limit: Duration::from_millis(75),
                own_syncs: millis(word.parse().ok()),
                stepped_aside_ago: stepped_aside_secs_ago.map(|ago| Duration::from_secs(ago) + elapsed),
                others: [2, 3]
                    .map(|id| LeaderCandidate { id: MemberId(id), append_p99: millis(others[id as usize - 2]) })
                    .to_vec(),
            };
            detector.slower_than_limit(&observation, start + elapsed).map(|id| (second, id.0))
        })
    }

    #[tokio::test]
    async fn leadership_moves_after_ten_slow_seconds() {
        let slow = "200 ".repeat(12);
        assert_eq!(story(&slow, [Some(5), Some(2)], None), Some((10, 3)));
        assert_eq!(story(&slow, [Some(2), Some(2)], None), Some((10, 2)), "as good as each other");
        assert_eq!(story(&slow, [None, Some(9)], None), Some((10, 3)), "who says nothing is not known to be fast");
        assert_eq!(story(&"75 ".repeat(100), [Some(2), Some(2)], None), None, "at the limit is not beyond it");
    }

    #[tokio::test]
    async fn limit_has_hysteresis() {
        let others = [Some(2), Some(2)];
        assert_eq!(story("80 60 50 40 60 70 38 60 74 50 60 60", others, None), Some((10, 2)));
        assert_eq!(story("80 80 80 80 37 80 80 80 80 80 80 80", others, None), None);
        assert_eq!(story("80 80 80 80 - 80 80 80 80 80 80 80", others, None), None, "idle is not slow");
        assert_eq!(story("60 60 60 60 60 60 60 60 60 60 60 60", others, None), None, "it never was slow");
    }

    #[tokio::test]
    async fn no_transfer_when_all_are_slow_or_during_cooldown() {
        let slow = "200 ".repeat(100);
        assert_eq!(story(&slow, [Some(190), Some(60)], None), None, "nobody is clearly fast");
        assert_eq!(story(&slow, [None, None], None), None);
        assert_eq!(story(&slow, [Some(3), Some(200)], Some(20)), Some((40, 2)));
        assert_eq!(story(&slow, [Some(3), Some(200)], Some(59)), Some((10, 2)));
    }

    #[tokio::test]
    async fn fastest_voter_is_chosen() {
        let others = [(2, 9), (3, 8)]
            .map(|(id, p99)| LeaderCandidate { id: MemberId(id), append_p99: Some(Duration::from_millis(p99)) });
        let observation = DiskObservation {
            limit: Duration::from_millis(75),
            own_syncs: Some(Duration::from_secs(2)),
            stepped_aside_ago: None,
            others: others.to_vec(),
        };
        let start = Instant::now();
        let mut detector = SlowDiskDetector::default();
        assert_eq!(detector.slower_than_limit(&observation, start), None);
        assert_eq!(detector.slower_than_limit(&observation, start + SLOW_FOR), Some(MemberId(3)));
    }
}
