//! The timing that a network and a disk need, and how both are measured before a member runs.
//!
//! An election takes two round trips and two syncs, and a leader's lease must outlast two round trips. A running cluster
//! applies [`Timing::needed`] to what its members measure (engine/timing.rs).

use std::{io, path::Path, time::Duration};

use tokio::time::{Instant, timeout};
use world::{Disk, Net};

use crate::interface::{options::Timing, sync_latency::percentile};

/// The slowest timing: a leader is replaced in about 8 s.
pub const SLOWEST: Timing = Timing { election_min_ms: 2000 };
/// The longest round trip between members that is tested.
pub const ROUND_TRIP_MAX: Duration = Duration::from_millis(250);
/// With slower syncs elections may not finish even at the slowest timing.
pub const SYNC_MAX: Duration = Duration::from_secs(1);
/// Syncs within this time need no more than [`Timing::lan`].
pub const FAST_SYNC: Duration = Duration::from_millis(15);

/// Summary of measured durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LatencyStats {
    pub count: usize,
    pub p50: Duration,
    pub p99: Duration,
    pub max: Duration,
}

impl LatencyStats {
    /// `None` of nothing.
    pub fn of(mut spans: Vec<Duration>) -> Option<LatencyStats> {
        spans.sort_unstable();
        let max = *spans.last()?;
        let p50 = percentile(&spans, 50)?;
        let p99 = percentile(&spans, 99)?;
        Some(LatencyStats { count: spans.len(), p50, p99, max })
    }
}

/// Syncs a small append below `folder` again and again, at most `count` times and for `within` altogether. `None` where
/// no real disk is. Holds up the thread.
pub fn time_appends(
    disk: &dyn Disk,
    folder: &Path,
    count: usize,
    within: Duration,
) -> io::Result<Option<LatencyStats>> {
    Ok(LatencyStats::of(disk.time_syncs(folder, count, within)?))
}

/// Opens connections to `host:port`, `count` of them, each within `within`; how long that takes is one round trip.
pub async fn time_round_trips(net: &dyn Net, to: &str, count: usize, within: Duration) -> io::Result<LatencyStats> {
    let mut spans = Vec::with_capacity(count);
    for _ in 0..count.max(1) {
        let begun = Instant::now();
        timeout(within, net.connect(to)).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        spans.push(begun.elapsed());
    }
    Ok(LatencyStats::of(spans).expect("there is at least one"))
}

impl Timing {
    /// That of a LAN up to 10 ms; beyond that the election timeout grows by a little more than twice the delay.
    pub fn needed(round_trip: Duration, sync: Duration) -> Timing {
        let delay = round_trip.saturating_add(sync.saturating_sub(FAST_SYNC)).min(SLOWEST.election_max());
        let beyond_lan_ms = (delay.as_millis() as u64).saturating_sub(10);
        // Rounded, so that jitter does not change it all the time.
        Timing { election_min_ms: Timing::lan().election_min_ms + beyond_lan_ms * 15 / 70 * 10 }.min(SLOWEST)
    }

    /// How long writes pause at most when the leader fails: its lease, an election timeout, the election, and a write.
    pub fn failover(self, round_trip: Duration) -> Duration {
        self.election_max() * 2 + self.heartbeat() + round_trip * 5
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timing_follows_round_trip_and_disk() {
        let millis = Duration::from_millis;
        for (round_trip, sync, election_min_ms) in
            [(0, 0, 150), (14, 15, 150), (70, 2, 270), (200, 2, 550), (250, 2, 660), (1, 500, 1170), (1, 5000, 2000)]
        {
            assert_eq!(Timing::needed(millis(round_trip), millis(sync)), Timing { election_min_ms });
        }
        assert_eq!(Timing::needed(Duration::MAX, Duration::MAX), SLOWEST);
        for (round_trip, goal) in [(1, 700), (70, 2000), (200, 4000)].map(|(trip, goal)| (millis(trip), millis(goal))) {
            let timing = Timing::needed(round_trip, Duration::ZERO);
            assert!(timing.failover(round_trip) <= goal && timing.election_max() > round_trip * 4, "{timing:?}");
        }
    }

    #[tokio::test]
    async fn real_disks_and_sockets_are_measured() {
        let world = world::real::world();
        let folder = tempfile::tempdir().unwrap();
        let spans = time_appends(&*world.disk, folder.path(), 8, Duration::from_secs(60)).unwrap().unwrap();
        assert_eq!(spans.count, 8);
        assert!(spans.p50 > Duration::ZERO && spans.p50 <= spans.p99 && spans.p99 <= spans.max, "{spans:?}");
        assert_eq!(world.disk.list(folder.path()).unwrap(), Vec::<String>::new(), "nothing is left behind");
        assert!(time_appends(&*world.disk, &folder.path().join("missing"), 8, Duration::from_secs(60)).is_err());

        let mut listener = world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let to = listener.local_addr().unwrap().to_string();
        let accept = async { while listener.accept().await.is_ok() {} };
        let trips = tokio::select! {
            trips = time_round_trips(&*world.net, &to, 5, Duration::from_secs(60)) => trips.unwrap(),
            () = accept => unreachable!("it accepts for ever"),
        };
        assert_eq!(trips.count, 5);
    }
}
