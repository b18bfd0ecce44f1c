//! How many first maps may be under way: a congestion window over all their connections.
//!
//! Nobody knows the rate of the uplink, and other traffic uses a changing part of it. As in LEDBAT (RFC 6817), the window
//! grows while packets wait less than a target and shrinks while they wait longer, so first maps take what others leave.
//! An uplink that drops packets instead of queueing them shows no delay. Therefore the window also stays near the size
//! from which a larger one delivered no more, and returns to that size while pings are lost.

use std::time::Duration;

use tokio::time::Instant;

use super::queue_delay::UplinkState;

pub const ADJUST_EVERY: Duration = Duration::from_millis(50);
/// In TCP's slow start a longer map has about as many bytes in flight, on average.
pub const MAP_WEIGHT_MAX: usize = 64 << 10;

/// Far below Raft's lease, and enough to keep the uplink busy between the bursts of new connections.
const DELAY_TARGET: Duration = Duration::from_millis(40);
const SIZE_INITIAL: f64 = 3.0 * MAP_WEIGHT_MAX as f64;
const SIZE_MIN: f64 = 0.5 * MAP_WEIGHT_MAX as f64;
/// The largest change in one adjustment while a map takes up to [`GAIN_HOLDS_FOR`]. The delay follows the window about
/// that much later, so more would oscillate.
const GAIN: f64 = 0.05;
const GAIN_HOLDS_FOR: Duration = Duration::from_millis(600);
/// The same until the delay first reaches its target.
const GAIN_AT_START: f64 = 0.12;
/// The window is at most so many times the one that last raised the throughput.
const HEADROOM: f64 = 2.0;
/// In bytes a second. A lower throughput is that of a few clients, and not of the uplink.
const THROUGHPUT_MIN: f64 = 100_000.0;
/// The share of that window which is kept while packets are lost.
const SHARE_WITH_LOSS: f64 = 0.75;
/// A throughput that is so many times the known one shows a better window, or other conditions.
const RISEN: f64 = 1.25;
const FALLEN: f64 = 0.6;
/// Shorter measurements of the throughput are mostly chance.
const ROUND_MIN: Duration = Duration::from_millis(200);
/// Longer rounds are those of clients that do not read.
const ROUND_MAX: Duration = Duration::from_secs(3);

/// What a map counts in the window; the most while its size is unknown.
pub fn weight(bytes: Option<usize>) -> usize {
    bytes.map_or(MAP_WEIGHT_MAX, |bytes| bytes.min(MAP_WEIGHT_MAX))
}

pub struct Window {
    size: f64,
    is_starting: bool,
    /// Of the last round: about what one map takes.
    map_time: Duration,
    is_congested: bool,
    /// Bytes a second, and the size that first delivered them.
    knee: (f64, f64),
    throughput_max: f64,
    round: Round,
}

/// One measurement of the throughput: until as many maps are delivered as were under way at its start.
struct Round {
    begun_at: Instant,
    size: f64,
    maps_left: usize,
    bytes: usize,
}

impl Window {
    pub fn new(now: Instant) -> Window {
        let round = Round { begun_at: now, size: SIZE_INITIAL, maps_left: 0, bytes: 0 };
        Window {
            size: SIZE_INITIAL,
            is_starting: true,
            map_time: GAIN_HOLDS_FOR,
            is_congested: false,
            knee: (0.0, SIZE_INITIAL),
            throughput_max: 0.0,
            round,
        }
    }

    /// The sum of [`weight`]s from which no further map begins.
    pub fn size(&self) -> usize {
        self.size as usize
    }

    pub fn is_congested(&self) -> bool {
        self.is_congested
    }

    /// While the uplink has room, an older map is held up by its own client, and should not keep others waiting.
    pub fn slow_after(&self) -> Duration {
        self.map_time * 2
    }

    /// How long so many bytes take at the highest throughput so far; none before one is measured.
    pub fn time_for(&self, bytes: usize) -> Option<Duration> {
        Duration::try_from_secs_f64(bytes as f64 / self.throughput_max).ok()
    }

    /// Once in [`ADJUST_EVERY`] while maps wait.
    pub fn adjust(&mut self, uplink: UplinkState) {
        // Some clients lose packets on their own networks, so loss alone does not shrink the window far.
        let room = match uplink.is_lossy && self.size > self.knee.1 * SHARE_WITH_LOSS {
            true => -1.0,
            false => (1.0 - uplink.delay.div_duration_f64(DELAY_TARGET)).max(-1.0),
        };
        self.is_congested = room < 0.0;
        // The handshakes at the beginning of a failover are no reason to be careful afterwards.
        self.is_starting &= !self.is_congested || self.size <= SIZE_INITIAL;
        let gain = match self.is_starting && !self.is_congested {
            true => GAIN_AT_START,
            false => GAIN * GAIN_HOLDS_FOR.div_duration_f64(self.map_time),
        };
        let size_max = (self.knee.1 * HEADROOM).max(SIZE_INITIAL);
        self.size = (self.size * (1.0 + gain * room)).clamp(SIZE_MIN, size_max);
    }

    pub fn delivered(&mut self, bytes: usize, still_under_way: usize, now: Instant) {
        let (took, round) = (now - self.round.begun_at, &mut self.round);
        round.bytes += bytes;
        round.maps_left = round.maps_left.saturating_sub(1);
        if round.maps_left > 0 || took < ROUND_MIN {
            return;
        }
        let throughput = round.bytes as f64 / took.as_secs_f64();
        self.map_time = took.clamp(GAIN_HOLDS_FOR, ROUND_MAX);
        self.throughput_max = self.throughput_max.max(throughput).max(THROUGHPUT_MIN);
        if throughput > self.knee.0 * RISEN || throughput < self.knee.0 * FALLEN {
            self.knee = (throughput, round.size);
        }
        self.round = Round { begun_at: now, size: self.size, maps_left: still_under_way + 1, bytes: 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An uplink, and connections that each send `MAP_WEIGHT_MAX` in a round trip if it lets them.
    struct Uplink {
        bytes_per_sec: f64,
        round_trip_secs: f64,
        queue_secs_max: f64,
    }

    /// Over the last 20 of 30 seconds: the share of the uplink that is used, the longest delay, and the most maps.
    fn simulate(uplink: &Uplink, map_bytes: usize) -> (f64, f64, usize) {
        let (start, step_secs) = (Instant::now(), 0.005);
        let (mut window, mut left, mut delays) = (Window::new(start), Vec::<f64>::new(), Vec::new());
        let (mut sent, mut delay_max, mut maps_max) = (0.0, 0.0_f64, 0);
        for step in 0..6000_usize {
            while left.len() * weight(Some(map_bytes)) < window.size() {
                left.push(map_bytes as f64);
            }
            let in_flight = (left.len() * weight(Some(map_bytes))) as f64;
            let delay = (in_flight / uplink.bytes_per_sec - uplink.round_trip_secs).clamp(0.0, uplink.queue_secs_max);
            let bytes = (in_flight / uplink.round_trip_secs).min(uplink.bytes_per_sec) * step_secs;
            let each = bytes / left.len() as f64;
            left.iter_mut().for_each(|left| *left -= each);
            while let Some(at) = left.iter().position(|left| *left <= 0.0) {
                left.remove(at);
                window.delivered(map_bytes, left.len(), start + Duration::from_secs_f64(step as f64 * step_secs));
            }
            delays.push(Duration::from_secs_f64(delay));
            if step % 10 == 0 {
                let age = ((uplink.round_trip_secs + delay) / step_secs) as usize;
                window.adjust(UplinkState::with_delay(delays[step.saturating_sub(age)]));
            }
            if step >= 2000 {
                (sent, delay_max, maps_max) = (sent + bytes, delay_max.max(delay), maps_max.max(left.len()));
            }
        }
        (sent / 20.0 / uplink.bytes_per_sec, delay_max, maps_max)
    }

    #[test]
    fn the_uplink_is_used_without_a_long_queue() {
        let sizes = [(5.0, 45_000), (5.0, 5_000), (100.0, 430_000), (100.0, 45_000), (200.0, 430_000)];
        for (mbit, map_bytes) in sizes {
            for (round_trip_secs, delay_max) in [(0.03, 0.16), (0.07, 0.16), (0.25, 0.35)] {
                let uplink = Uplink { bytes_per_sec: mbit * 125_000.0, round_trip_secs, queue_secs_max: 2.0 };
                let (used, delay, _) = simulate(&uplink, map_bytes);
                assert!(used > 0.9 && delay < delay_max, "{mbit} {map_bytes} {round_trip_secs}: {used} {delay}");
            }
        }
    }

    #[test]
    fn an_uplink_that_drops_packets_is_not_flooded() {
        let uplink = Uplink { bytes_per_sec: 12_500_000.0, round_trip_secs: 0.07, queue_secs_max: 0.0 };
        let (used, _, maps) = simulate(&uplink, 430_000);
        // Fourteen fill it.
        assert!(used > 0.9 && maps <= 56, "{used} {maps}");
    }

    #[test]
    fn loss_shrinks_the_window_only_a_little_below_what_was_useful() {
        let mut window = Window::new(Instant::now());
        (0..1000).for_each(|_| window.adjust(UplinkState::default()));
        assert_eq!(window.size() as f64, HEADROOM * SIZE_INITIAL);
        (0..1000).for_each(|_| window.adjust(UplinkState { is_lossy: true, ..UplinkState::default() }));
        assert!((0.7..0.85).contains(&(window.size() as f64 / SIZE_INITIAL)), "{}", window.size());
    }

    #[test]
    fn other_traffic_shrinks_the_window_but_does_not_close_it() {
        let mut window = Window::new(Instant::now());
        (0..1000).for_each(|_| window.adjust(UplinkState::with_delay(Duration::from_secs(1))));
        assert_eq!((window.size(), window.is_congested()), (MAP_WEIGHT_MAX / 2, true));
        (0..20).for_each(|_| window.adjust(UplinkState::default()));
        assert!(window.size() as f64 >= SIZE_INITIAL && !window.is_congested());
    }
}
