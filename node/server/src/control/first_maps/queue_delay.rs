//! Measures the queue on the uplink by pinging a few clients. That is the way that deltas take, through any proxy.

use std::{collections::VecDeque, time::Duration};

use state_machine::{NodeId, SessionId};
use tokio::time::Instant;
use world::Entropy;

use crate::control::streams::OpenStreams;

/// Their median counts: one or two may have a bad network of their own.
const CLIENTS: usize = 5;
/// Each client is replaced after this time, so that an unlucky choice does not last.
const PINGED_FOR: Duration = Duration::from_secs(10);
/// A client that takes so much longer than usual has probably gone.
const GONE: Duration = Duration::from_secs(3);
/// The oldest connection of so many is chosen. It has probably seen the uplink without a queue.
const CANDIDATES: usize = 4;
/// TCP sends a lost ping again after so long at the earliest.
const RETRANSMITTED: Duration = Duration::from_millis(200);

/// What the pings show. Without any answer the uplink counts as free.
#[derive(Clone, Copy, Debug, Default)]
pub struct UplinkState {
    /// How long packets wait.
    pub delay: Duration,
    /// Whether the pings of several clients seem to have been lost.
    pub is_lossy: bool,
}

#[cfg(test)]
impl UplinkState {
    pub fn with_delay(delay: Duration) -> UplinkState {
        UplinkState { delay, is_lossy: false }
    }
}

/// The streams that are pinged, and until when.
#[derive(Default)]
pub struct DelayProbes(VecDeque<(NodeId, SessionId, Instant)>);

impl DelayProbes {
    /// Pings to clients that are `receiving` a map would wait behind it.
    pub fn measure(
        &mut self,
        streams: &OpenStreams,
        entropy: &Entropy,
        receiving: impl Fn(NodeId) -> bool,
    ) -> UplinkState {
        for _ in self.0.len()..CLIENTS {
            let candidates = (0..CANDIDATES).filter_map(|_| streams.random(entropy));
            let unused = candidates.filter(|(node, ..)| self.0.iter().all(|(used, ..)| used != node));
            let until = Instant::now() + PINGED_FOR / 2 + entropy.jitter(PINGED_FOR / 2);
            let oldest = unused.min_by_key(|(.., link)| link.opened_at());
            self.0.extend(oldest.map(|(node, session, _)| (node, session, until)));
        }
        let mut delays = Vec::new();
        self.0.retain(|(node, session, until)| {
            let Some(link) = streams.link(*node, *session).filter(|_| !receiving(*node)) else { return false };
            let delay = link.measure_queue_delay();
            delays.extend(delay);
            Instant::now() < *until && delay < Some(GONE)
        });
        delays.sort_unstable();
        UplinkState {
            delay: delays.get(delays.len().saturating_sub(1) / 2).copied().unwrap_or_default(),
            is_lossy: delays.iter().filter(|delay| **delay >= RETRANSMITTED).count() > 1,
        }
    }
}
