//! Cluster time moves only to times that the clocks of a majority have shown.

use std::collections::BTreeSet;

use super::{Checker, Observation};

/// Times are compared in steps of this length, and a neighbouring step counts: faults set each clock by up to two seconds,
/// several times in a run.
const STEP_MS: u64 = 15_000;

#[derive(Default)]
pub struct TimeFollowsMajority {
    shown: BTreeSet<u64>,
}

impl Checker for TimeFollowsMajority {
    fn name(&self) -> &'static str {
        "cluster time follows the majority"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        self.shown.insert(sight.majority_time_ms / STEP_MS);
        for (member, state) in sight.states.iter().filter(|(_, state)| state.is_founded()) {
            let step = state.now().0 / STEP_MS;
            if self.shown.range(step.saturating_sub(1)..=step + 1).next().is_none() {
                return Err(format!("it is {} at hs{member}", state.now()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::fixture::{Fixture, founded_state};

    #[test]
    fn a_time_that_the_clocks_never_showed_is_noticed() {
        let (state, mut fixture) = (founded_state(), Fixture::default());
        fixture.show(1, &state);
        for (offset_ms, is_right) in [(0, true), (60_000, false)] {
            let sight = Observation { majority_time_ms: state.now().0 + offset_ms, ..fixture.sight() };
            assert_eq!(TimeFollowsMajority::default().watch(&sight).is_ok(), is_right);
        }
    }
}
