//! Limits how often a node's advertised routes are written.
//!
//! An app connector reports all its routes each time it learns one, and each report would be a log entry and a new
//! map for its peers. A client sends its next update only when the last one is answered (`controlclient/auto.go`,
//! `updateRoutine`), so a delayed answer merges the routes that it learns meanwhile, and none is lost.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use state_machine::NodeId;
use tokio::time::{Instant, sleep_until};

/// Updates that pass without a delay after a quiet time: a web page brings a few new addresses at once.
const BURST: u32 = 8;
/// Between further updates.
const INTERVAL: Duration = Duration::from_secs(1);

/// For each node that has changed its routes lately, the time at which it has its full burst again.
#[derive(Default)]
pub struct RoutePacing(Mutex<BTreeMap<NodeId, Instant>>);

impl RoutePacing {
    /// Returns when the node may report routes.
    pub async fn turn(&self, node: NodeId) {
        while let Err(later) = self.take_turn(node, Instant::now()) {
            sleep_until(later).await;
        }
    }

    fn take_turn(&self, node: NodeId, now: Instant) -> Result<(), Instant> {
        let mut nodes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.retain(|_, rested_at| *rested_at > now);
        let rested_at = nodes.entry(node).or_insert(now);
        let wait = (*rested_at - now).saturating_sub(INTERVAL * (BURST - 1));
        if !wait.is_zero() {
            return Err(now + wait);
        }
        *rested_at += INTERVAL;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_passes_and_the_rest_waits() {
        let (pacing, start) = (RoutePacing::default(), Instant::now());
        let mut passed_at = Vec::new();
        for node in [[1; 11].as_slice(), &[2]].concat() {
            pacing.turn(NodeId(node)).await;
            passed_at.push(start.elapsed().as_secs());
        }
        assert_eq!(passed_at, [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 3, 3]);

        tokio::time::sleep(INTERVAL * BURST).await;
        assert_eq!(pacing.take_turn(NodeId(3), Instant::now()), Ok(()));
        assert_eq!(pacing.0.lock().unwrap().len(), 1, "quiet nodes are forgotten");
    }
}
