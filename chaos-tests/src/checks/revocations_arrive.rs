//! A committed policy reaches every Go device within a stated time, while a majority exists.
//!
//! Devices reach all members. One at a member that follows the leader has the policy with its next frame
//! (`policy_is_obeyed.rs`, `mirrors_equal_full_map.rs`). This bounds how long any other takes to get there.

use std::{collections::BTreeMap, time::Duration};

use super::{Checker, Observation};

/// After the last fault or repair. It is 15 s at the usual timing; here the timing may be the slowest, and a device may
/// arrive at an isolated member just after that has sent the others away.
const WITHIN: Duration = Duration::from_secs(45);
/// After its member's machine has vanished: the client's watchdog, and a dial.
const DEAD_STREAM_WITHIN: Duration = Duration::from_secs(125);

/// What a device gets from its map stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamFate {
    /// Its member reaches the leader.
    Current,
    /// Its member does not, or it has no stream.
    Stale,
    /// Its member's process is gone, and the device has not noticed.
    Dead,
}

#[derive(Default)]
pub struct RevocationsArrive {
    policy: u64,
    /// When the first policy was committed that a device has missed.
    behind_since: BTreeMap<u64, Duration>,
    /// When a device's stream died, until it has a current one; with the streams and frames it had received by then.
    dead_since: BTreeMap<u64, (Duration, [u64; 2])>,
    had_no_majority_at: Duration,
}

impl Checker for RevocationsArrive {
    fn name(&self) -> &'static str {
        "revocations arrive"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        let policies = sight.states.values().filter_map(|state| state.policy()).map(|policy| policy.number);
        let newest = policies.max().unwrap_or_default().max(self.policy);
        let is_new = std::mem::replace(&mut self.policy, newest) != newest;
        if !sight.liveness.has_majority {
            self.had_no_majority_at = sight.at;
        }
        let waits = |device: &u64| sight.stream_fates.get(device).is_some_and(|fate| *fate != StreamFate::Current);
        self.behind_since.retain(|device, _| waits(device));
        self.dead_since.retain(|device, _| waits(device));
        for (device, fate) in sight.stream_fates.iter().filter(|(device, _)| waits(device)) {
            if is_new {
                self.behind_since.entry(*device).or_insert(sight.at);
            }
            if *fate == StreamFate::Dead {
                // The watchdog starts again with another stream that dies, and with a frame that was under way.
                let received = sight.devices.get(device).map_or([0; 2], |it| [it.streams, it.mirror.frames()]);
                if self.dead_since.get(device).is_none_or(|(_, known)| *known != received) {
                    self.dead_since.insert(*device, (sight.at, received));
                }
            }
        }
        for (device, since) in &self.behind_since {
            let due = *since.max(&sight.liveness.undisturbed_from).max(&self.had_no_majority_at) + WITHIN;
            if sight.at > self.dead_since.get(device).map_or(due, |(died, _)| due.max(*died + DEAD_STREAM_WITHIN)) {
                let (late, fate) = (sight.at - *since, sight.stream_fates[device]);
                return Err(format!("device {device} lacks a policy of {late:.0?} ago; its stream is {fate:?}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::Command;

    use super::*;
    use crate::checks::fixture::{Fixture, apply, founded_state};

    /// The second at which the check fails, for a device whose stream has this fate for so long, and a policy at once.
    fn fails_at(fate: StreamFate, lasting: u64, has_majority: bool) -> Option<u64> {
        let (mut check, mut stage, mut state) = (RevocationsArrive::default(), Fixture::default(), founded_state());
        apply(&mut state, Command::SetPolicy { text: r#"{"acls":[]}"#.into(), author: "anna".into() });
        stage.show(1, &state);
        stage.liveness.has_majority = has_majority;
        (0..1000).find(|second| {
            stage.at = Duration::from_secs(*second);
            stage.stream_fates.insert(101, if *second < lasting { fate } else { StreamFate::Current });
            check.watch(&stage.sight()).is_err()
        })
    }

    #[test]
    fn a_device_that_keeps_an_old_policy_is_noticed() {
        assert_eq!(fails_at(StreamFate::Stale, 240, true), Some(46));
        assert_eq!(fails_at(StreamFate::Dead, 967, true), Some(126));
        assert_eq!(fails_at(StreamFate::Stale, 15, true), None);
        assert_eq!(fails_at(StreamFate::Dead, 121, true), None);
        assert_eq!(fails_at(StreamFate::Stale, 240, false), None);
    }
}
