//! The time of day, as a majority of the voters has it.
//!
//! A member reads this clock instead of its host's, so one wrong clock changes nothing: not the timestamps in the log, nor
//! backups, certificates or the expiry of keys. It runs with the monotonic clock, and is moved only as far as a majority
//! of the voters' clocks agree that it is wrong.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use state_machine::{MemberId, Timestamp, mutants};
use tokio::time::Instant;
use world::Clock;

/// A host's clock that is further from the majority's is not used.
pub const CLOCK_SKEW_LIMIT_MS: u64 = 2_000;
pub const FUTURE_LIMIT_MS: u64 = Timestamp::FUTURE_LIMIT.as_millis() as u64;
/// The other clock may have been set since an older reading.
const READING_COUNTS_FOR: Duration = Duration::from_secs(3);

/// How long ago a stored time was; none if it lies in the future, so that it never counts as recent.
pub fn age_ms(at_ms: u64, now_ms: u64) -> Option<u64> {
    (at_ms <= now_ms.saturating_add(FUTURE_LIMIT_MS)).then(|| now_ms.saturating_sub(at_ms))
}

/// How far the time can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockTrust {
    /// No majority has answered since the start, so it is the host's time.
    Unconfirmed,
    /// Counted on from the last time that a majority answered.
    Holdover,
    Confirmed,
}

/// One reading of the [`ClusterClock`], in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterTime {
    pub now_ms: u64,
    pub trust: ClockTrust,
    pub host_ms: u64,
    /// How far the host's clock is ahead of the majority's; none unless the time is confirmed.
    pub host_ahead_ms: Option<i64>,
}

/// One member's clock. Cheap to clone.
#[derive(Clone)]
pub struct ClusterClock {
    host: Arc<dyn Clock>,
    started: Instant,
    inner: Arc<Mutex<Inner>>,
}

/// Times are kept as offsets from the monotonic clock, which do not change while a clock runs.
#[derive(Default)]
struct Inner {
    me: MemberId,
    voters: Vec<MemberId>,
    readings: BTreeMap<MemberId, (Instant, Bounds)>,
    agreed: Option<i64>,
    /// The time of the stored State. Where the first clocks that answer disagree, the one nearest to it counts.
    stored: i64,
}

/// Another clock is known only to within the time that its reading was under way.
#[derive(Clone, Copy)]
struct Bounds {
    earliest: i64,
    latest: i64,
}

impl ClusterClock {
    pub fn new(host: Arc<dyn Clock>) -> ClusterClock {
        ClusterClock { host, started: Instant::now(), inner: Arc::default() }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no panic while locked")
    }

    fn offset_of(&self, time_ms: u64) -> i64 {
        time_ms.min(1 << 60) as i64 - self.started.elapsed().as_millis() as i64
    }

    pub(crate) fn start_as(&self, me: MemberId, stored_ms: u64) {
        let mut inner = self.inner();
        (inner.me, inner.stored) = (me, self.offset_of(stored_ms));
    }

    pub(crate) fn set_voters(&self, voters: impl Iterator<Item = u64>) {
        self.inner().voters = voters.map(MemberId).collect();
    }

    /// The clock of a member's host showed this time at most `delay` ago.
    pub(crate) fn record(&self, member: MemberId, host_ms: u64, delay: Duration) {
        let earliest = self.offset_of(host_ms);
        let bounds = Bounds { earliest, latest: earliest + delay.as_millis() as i64 };
        self.inner().readings.insert(member, (Instant::now(), bounds));
    }

    /// How far another host's clock is certainly ahead of this one's. A delay never looks like an offset.
    pub(crate) fn ahead_of_host_ms(&self, member: MemberId) -> Option<i64> {
        let (host, theirs) = (self.offset_of(self.host.now_ms()), self.inner().reading(member)?);
        Some(host.clamp(theirs.earliest, theirs.latest) - host)
    }

    pub fn read(&self) -> ClusterTime {
        let mut inner = self.inner();
        let host_ms = self.host.now_ms();
        let host = self.offset_of(host_ms);
        let majority = inner.majority(host);
        if let Some(Bounds { earliest, latest }) = majority {
            let agreed = inner.agreed.unwrap_or(inner.stored).clamp(earliest, latest);
            let is_near = host.abs_diff(agreed) <= CLOCK_SKEW_LIMIT_MS;
            inner.agreed = Some(if is_near { host.clamp(earliest, latest) } else { agreed });
        }
        let ahead = inner.agreed.map_or(0, |agreed| host - agreed);
        let uses_host = ahead.unsigned_abs() <= CLOCK_SKEW_LIMIT_MS || mutants::is_active("host-clock-trusted");
        ClusterTime {
            now_ms: if uses_host { host_ms } else { host_ms.saturating_add_signed(-ahead) },
            trust: match (majority, inner.agreed) {
                (Some(_), _) => ClockTrust::Confirmed,
                (None, Some(_)) => ClockTrust::Holdover,
                (None, None) => ClockTrust::Unconfirmed,
            },
            host_ms,
            host_ahead_ms: majority.map(|_| ahead),
        }
    }
}

impl Clock for ClusterClock {
    fn now_ms(&self) -> u64 {
        self.read().now_ms
    }
}

impl Inner {
    fn reading(&self, member: MemberId) -> Option<Bounds> {
        self.readings.get(&member).filter(|(at, _)| at.elapsed() < READING_COUNTS_FOR).map(|(_, bounds)| *bounds)
    }

    /// A majority says that it is no earlier than the one bound, and a majority that it is no later than the other. The two
    /// majorities share a clock, so the bounds are in order.
    fn majority(&self, host: i64) -> Option<Bounds> {
        let own = Bounds { earliest: host, latest: host };
        let known = self.voters.iter().filter_map(|id| if *id == self.me { Some(own) } else { self.reading(*id) });
        let (mut earliest, mut latest): (Vec<i64>, Vec<i64>) = known.map(|it| (it.earliest, it.latest)).unzip();
        earliest.sort_unstable_by(|one, other| other.cmp(one));
        latest.sort_unstable();
        let place = self.voters.len() / 2;
        Some(Bounds { earliest: *earliest.get(place)?, latest: latest[place] })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const NOW: u64 = 1_800_000_000_000;
    const YEAR: u64 = 365 * 86_400_000;

    struct Host(AtomicU64);

    impl Clock for Host {
        fn now_ms(&self) -> u64 {
            self.0.load(Ordering::Relaxed)
        }
    }

    fn first_of(voters: u64, host_ms: u64) -> (ClusterClock, Arc<Host>) {
        let host = Arc::new(Host(host_ms.into()));
        let clock = ClusterClock::new(host.clone());
        clock.start_as(MemberId(1), NOW - 3_600_000);
        clock.set_voters(1..=voters);
        (clock, host)
    }

    fn hear(clock: &ClusterClock, others: &[u64]) -> u64 {
        (2..).zip(others).for_each(|(member, time)| clock.record(MemberId(member), *time, Duration::ZERO));
        clock.now_ms()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_majority_moves_the_time() {
        for (voters, wrong) in (1..=7).flat_map(|voters| [NOW + YEAR, NOW + 5_000, 0].map(|wrong| (voters, wrong))) {
            for set in 0..1_u32 << voters {
                let (clock, host) = first_of(voters, NOW);
                assert_eq!(hear(&clock, &[NOW; 6]), NOW);
                let times: Vec<u64> = (0..voters).map(|nth| if set >> nth & 1 == 1 { wrong } else { NOW }).collect();
                host.0.store(times[0], Ordering::Relaxed);
                let expected = if u64::from(set.count_ones()) > voters / 2 { wrong } else { NOW };
                assert_eq!(hear(&clock, &times[1..]), expected, "{times:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_isolated_member_ignores_a_step_of_its_clock() {
        let (clock, host) = first_of(3, NOW);
        hear(&clock, &[NOW]);
        tokio::time::advance(Duration::from_secs(60)).await;
        host.0.store(NOW + YEAR, Ordering::Relaxed);
        assert_eq!((clock.now_ms(), clock.read().trust), (NOW + 60_000, ClockTrust::Holdover));
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_starts_ahead_is_corrected_by_one_other_of_three() {
        let (clock, _) = first_of(3, NOW + YEAR);
        assert_eq!(clock.read().trust, ClockTrust::Unconfirmed);
        assert_eq!(hear(&clock, &[NOW]), NOW);
        assert_eq!(clock.read().host_ahead_ms, Some(YEAR as i64));
    }

    #[tokio::test(start_paused = true)]
    async fn late_readings_and_learners_change_nothing() {
        let (clock, _) = first_of(3, NOW);
        hear(&clock, &[NOW, NOW, NOW + YEAR, NOW + YEAR, NOW + YEAR]);
        for member in [2, 3].map(MemberId) {
            clock.record(member, NOW - 6_000, Duration::from_millis(6_050));
            assert_eq!(clock.ahead_of_host_ms(member), Some(0));
        }
        assert_eq!((clock.now_ms(), clock.read().host_ahead_ms), (NOW, Some(0)));
    }
}
