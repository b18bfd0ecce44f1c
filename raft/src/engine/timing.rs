//! Sets the cluster's timing to what the slowest voter needs.
//!
//! Each member derives its need from its round trips to the voters, its disk and its `cluster.timing`, and tells the
//! others in its answers to their probes. All take the largest. Nothing goes through the log: a cluster whose timing is
//! too fast to commit can still slow down.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use state_machine::mutants;
use tokio::time::{Instant, sleep};

use crate::{
    engine::{
        replica::Replica,
        timing_profile::{ROUND_TRIP_MAX, SLOWEST},
    },
    interface::options::Timing,
    transport::link::{Link, PROBE_EVERY},
};

/// A member that has been silent for longer no longer counts. Long enough to elect a successor for it.
const COUNTS_FOR: Duration = Duration::from_secs(10);
/// The timing slows down at once, and speeds up after this time: queues on a busy link come and go.
const HOLD: Duration = Duration::from_secs(5);
/// A need that ends sooner is not held: a few lost probes in a row must not slow down a failover seconds later.
const LASTING: Duration = Duration::from_secs(1);
/// On a link that loses packets the timing changes every few seconds.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The timing that is needed now, or the slowest that was needed for [`LASTING`] within [`HOLD`].
#[derive(Default)]
struct SlowestRecent {
    needed: VecDeque<(Instant, Timing)>,
    held: VecDeque<(Instant, Timing)>,
}

impl SlowestRecent {
    fn add(&mut self, needed: Timing, now: Instant) -> Timing {
        self.needed.retain(|(at, _)| now - *at <= LASTING);
        let lasting = self.needed.iter().map(|(_, earlier)| *earlier).fold(needed, Timing::min);
        self.needed.push_back((now, needed));
        self.held.retain(|(at, earlier)| *earlier > lasting && now - *at < HOLD);
        self.held.push_back((now, lasting));
        needed.max(self.held[0].1)
    }
}

/// A transfer fills the uplink's queue at once, and a lease on a LAN ends before three probes have shown that. So one late
/// probe counts then, but only as far as the others need to arrive: it may have been a lost packet.
fn round_trip_of(link: &Link, transfer_runs: bool) -> Option<Duration> {
    let late = link.longest_round_trip().filter(|_| transfer_runs);
    link.round_trip().max(late.map(|late| late.min(ROUND_TRIP_MAX)))
}

/// `fastest`: the configured timing.
pub async fn follow_network(replica: Arc<Replica>, fastest: Timing) {
    let (mut recent, mut logged) = (SlowestRecent::default(), fastest);
    let mut log_from = Instant::now();
    loop {
        let voters = replica.status().voters;
        let transfer_runs = replica.dialer.links.transferred_at().is_some_and(|at| at.elapsed() < PROBE_EVERY * 4);
        let measure = |link: &Link| {
            let theirs = link.response().map(|response| Timing { election_min_ms: response.election_min_ms });
            link.answered_within(COUNTS_FOR).then_some((round_trip_of(link, transfer_runs), theirs))
        };
        let measured: Vec<_> = voters.iter().filter_map(|voter| replica.dialer.links.get(*voter, measure)?).collect();
        let round_trip = measured.iter().filter_map(|(round_trip, _)| *round_trip).max().unwrap_or_default();
        let sync = replica.metrics.store.pace.sustained();
        let own = Timing::needed(round_trip, sync).max(fastest);
        replica.needed_timing.send_replace(own);

        let needed = measured.iter().filter_map(|(_, theirs)| *theirs).fold(own, Timing::max).min(SLOWEST);
        let timing = recent.add(needed, Instant::now());
        if !mutants::is_active("fixed-timing") {
            replica.dialer.clock.set_timing(timing);
        }
        let has_changed = timing.max(logged).election_min_ms >= timing.min(logged).election_min_ms * 3 / 2;
        if has_changed && Instant::now() >= log_from {
            (logged, log_from) = (timing, Instant::now() + LOG_INTERVAL);
            let (round_trip_ms, sync_ms) = (round_trip.as_millis() as u64, sync.as_millis() as u64);
            let election_timeout_ms = timing.election_min_ms;
            tracing::info!(
                election_timeout_ms,
                round_trip_ms,
                sync_ms,
                "Raft timing adjusted to network and disk latency"
            );
        }
        sleep(if voters.len() > 1 { PROBE_EVERY / 2 } else { PROBE_EVERY * 2 }).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::link::Links;

    #[tokio::test]
    async fn one_late_probe_counts_during_a_transfer_up_to_a_limit() {
        for (samples, idle, during_transfer) in
            [([1, 1, 190], 1, 190), ([210, 604, 210], 210, 250), ([400; 3], 400, 400)]
        {
            let seen = Links::default().with(state_machine::MemberId(2), |link| {
                samples.into_iter().for_each(|took| link.answered(Duration::from_millis(took), None));
                [false, true].map(|transfer_runs| round_trip_of(link, transfer_runs).unwrap().as_millis())
            });
            assert_eq!(seen, [idle, during_transfer]);
        }
    }

    /// The timings for needs that are a second apart.
    fn timings<const N: usize>(needs: [u64; N]) -> Vec<u64> {
        let (mut recent, start) = (SlowestRecent::default(), Instant::now());
        let needs = needs.into_iter().zip(0..);
        needs
            .map(|(election_min_ms, secs)| recent.add(Timing { election_min_ms }, start + Duration::from_secs(secs)))
            .map(|timing| timing.election_min_ms)
            .collect()
    }

    #[tokio::test]
    async fn timing_slows_down_at_once_and_speeds_up_later() {
        assert_eq!(
            timings([150, 660, 660, 300, 300, 150, 150, 150, 150, 150]),
            [150, 660, 660, 660, 660, 660, 660, 300, 300, 150]
        );
    }

    #[tokio::test]
    async fn short_need_is_not_held() {
        assert_eq!(timings([500, 500, 1180, 500, 500]), [500, 500, 1180, 500, 500]);
    }
}
