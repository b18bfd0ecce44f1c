//! Spreads a burst of TLS handshakes over at most 1.5 seconds.
//!
//! After a failover, hundreds of clients connect in the same moment. Answered at once, the handshakes overflow the queue of
//! a small uplink, and TCP repeats the lost ones at the same time again, until the clients give up.

use tokio::time::{Duration, Instant};

/// Per second. With a post-quantum key share and a certificate chain, this needs up to 5 Mbit/s.
const RATE_MIN: f64 = 125.0;
/// The rate of arrivals is averaged over this time.
const AVERAGE_OVER: Duration = Duration::from_secs(3);
/// Handshakes begin at this multiple of that rate, so a steady load does not wait, however high it is.
const HEADROOM: f64 = 2.5;
/// Time that was not used can be caught up with for so long.
const CREDIT: Duration = Duration::from_millis(24);

#[derive(Default)]
pub(super) struct HandshakePacer {
    /// Per second, as of the last arrival.
    arrivals: Option<(Instant, f64)>,
    next: Option<Instant>,
}

impl HandshakePacer {
    pub fn count_arrival(&mut self, now: Instant) {
        self.arrivals = Some((now, self.arrival_rate(now) + 1.0 / AVERAGE_OVER.as_secs_f64()));
    }

    /// How long the next handshake must wait.
    pub fn reserve(&mut self, now: Instant) -> Duration {
        let at = self.next.map_or(now, |next| next.max(now));
        let rate = (self.arrival_rate(now) * HEADROOM).max(RATE_MIN);
        self.next = Some(at + Duration::from_secs_f64(1.0 / rate));
        (at - now).saturating_sub(CREDIT)
    }

    fn arrival_rate(&self, now: Instant) -> f64 {
        self.arrivals.map_or(0.0, |(at, rate)| rate * (-(now - at).div_duration_f64(AVERAGE_OVER)).exp())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_of_any_size_is_spread_over_a_bounded_time() {
        for (burst, millis) in [(4, 0..1), (100, 750..800), (1_000, 1_450..1_550), (20_000, 1_450..1_550)] {
            let (mut pacer, start) = (HandshakePacer::default(), Instant::now());
            (0..burst).for_each(|_| pacer.count_arrival(start));
            let took = (0..burst).fold(start, |now, _| now + pacer.reserve(now)) - start;
            assert!(millis.contains(&took.as_millis()), "{burst} took {took:?}");
        }
    }

    #[test]
    fn a_steady_load_does_not_wait() {
        let (mut pacer, start) = (HandshakePacer::default(), Instant::now());
        let (mut waiting, mut free_at) = (0, start);
        for millis in 0..10_000 {
            let now = start + Duration::from_millis(millis);
            pacer.count_arrival(now);
            waiting += 1;
            while waiting > 0 && free_at <= now {
                (waiting, free_at) = (waiting - 1, now + pacer.reserve(now));
            }
            assert!((waiting, free_at) == (0, now) || millis < 4_000, "at {millis} ms");
        }
    }
}
