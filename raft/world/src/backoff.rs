//! Pauses between attempts.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// Pauses that double up to a limit. They have no jitter, so that a seed of the simulation repeats.
#[derive(Debug)]
pub struct Backoff(ExponentialBackoff);

impl Backoff {
    pub fn new(first: Duration, longest: Duration) -> Backoff {
        Backoff(ExponentialBuilder::new().with_min_delay(first).with_max_delay(longest).without_max_times().build())
    }

    pub fn next_pause(&mut self) -> Duration {
        self.0.next().expect("the number of pauses has no limit")
    }
}
