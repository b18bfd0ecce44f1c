//! Sets the cluster's timing to what the slowest voter needs.
//!
//! Each member derives its need from its round trips to the voters, its disk and its `cluster.timing`, and tells the
//! others in its answers to their probes. All take the largest. Nothing goes through the log: a cluster whose timing is
//! too fast to commit can still slow down.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use state_machine::mutants;
use tokio::time::{Instant, sleep};

use crate::{
    core::MemberCore,
    options::Timing,
    peers::link::{Link, PROBE_EVERY},
    timing_profile::SLOWEST,
};

/// A member that has been silent for longer no longer counts. Long enough to elect a successor for it.
const COUNTS_FOR: Duration = Duration::from_secs(10);
/// The timing slows down at once, and speeds up after this time: queues on a busy link come and go.
const HOLD: Duration = Duration::from_secs(5);

/// The slowest of the timings that were needed within [`HOLD`].
#[derive(Default)]
struct SlowestRecent(VecDeque<(Instant, Timing)>);

impl SlowestRecent {
    fn add(&mut self, needed: Timing, now: Instant) -> Timing {
        self.0.retain(|(at, earlier)| *earlier > needed && now - *at < HOLD);
        self.0.push_back((now, needed));
        self.0[0].1
    }
}

/// `fastest`: the configured timing.
pub async fn follow_network(core: Arc<MemberCore>, fastest: Timing) {
    let (mut recent, mut logged) = (SlowestRecent::default(), fastest);
    loop {
        let voters = core.status().voters;
        // A transfer fills the uplink's queue at once, and a lease on a LAN is over before three probes have shown that.
        let transfer_runs = core.dialer.links.transferred_at().is_some_and(|at| at.elapsed() < PROBE_EVERY * 4);
        let round_trip_of = if transfer_runs { Link::longest_round_trip } else { Link::round_trip };
        let measure = |link: &Link| {
            let theirs = link.response().map(|response| Timing { election_min_ms: response.election_min_ms });
            link.answered_within(COUNTS_FOR).then_some((round_trip_of(link), theirs))
        };
        let measured: Vec<_> = voters.iter().filter_map(|voter| core.dialer.links.get(*voter, measure)?).collect();
        let round_trip = measured.iter().filter_map(|(round_trip, _)| *round_trip).max().unwrap_or_default();
        let sync = core.metrics.store.pace.sustained();
        let own = Timing::needed(round_trip, sync).max(fastest);
        core.needed_timing.send_replace(own);

        let needed = measured.iter().filter_map(|(_, theirs)| *theirs).fold(own, Timing::max).min(SLOWEST);
        let timing = recent.add(needed, Instant::now());
        if !mutants::is_active("fixed-timing") {
            core.dialer.clock.set_timing(timing);
        }
        if timing.max(logged).election_min_ms >= timing.min(logged).election_min_ms * 3 / 2 {
            logged = timing;
            let (round_trip_ms, sync_ms) = (round_trip.as_millis() as u64, sync.as_millis() as u64);
            let election_timeout_ms = timing.election_min_ms;
            tracing::info!(election_timeout_ms, round_trip_ms, sync_ms, "Raft timing adjusted to network and disks");
        }
        sleep(if voters.len() > 1 { PROBE_EVERY / 2 } else { PROBE_EVERY * 2 }).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timing_slows_down_at_once_and_speeds_up_later() {
        let (mut recent, start) = (SlowestRecent::default(), Instant::now());
        let needs = [150, 660, 150, 300, 150, 150, 150, 150, 150].into_iter().zip(0..);
        let timings: Vec<u64> = needs
            .map(|(election_min_ms, secs)| recent.add(Timing { election_min_ms }, start + Duration::from_secs(secs)))
            .map(|timing| timing.election_min_ms)
            .collect();
        assert_eq!(timings, [150, 660, 660, 660, 660, 660, 300, 300, 150]);
    }
}
