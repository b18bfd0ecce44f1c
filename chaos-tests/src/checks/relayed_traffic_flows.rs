//! Between any two devices that use the relays, packets pause for at most 20 seconds.

use std::{collections::BTreeMap, time::Duration};

use super::{Checker, Observation};

const GAP_MAX: Duration = Duration::from_secs(20);

/// By source and destination: the number of packets, and when it last changed.
#[derive(Default)]
pub struct RelayedTrafficFlows(BTreeMap<(u64, u64), (u64, Duration)>);

impl Checker for RelayedTrafficFlows {
    fn name(&self) -> &'static str {
        "relayed traffic flows"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        let users = || sight.devices.iter().filter_map(|(number, device)| Some((*number, device.relayed.as_ref()?)));
        let known = std::mem::take(&mut self.0);
        for (to, counts) in users() {
            for (from, _) in users().filter(|(from, _)| *from != to) {
                let count = counts.get(&from).copied().unwrap_or_default();
                let since = known.get(&(from, to)).filter(|(was, _)| *was == count).map_or(sight.at, |(_, at)| *at);
                if sight.at > since + GAP_MAX {
                    return Err(format!("device {to} has had no packet from device {from} since {since:.1?}"));
                }
                self.0.insert((from, to), (count, since));
            }
        }
        Ok(())
    }
}
