//! What the injected faults mean for the map streams of Go devices.

use std::{collections::BTreeMap, time::Duration};

use super::run::Simulation;
use crate::{checks::revocations_arrive::StreamFate, workload::device};

/// Longer than a client's watchdog.
const TIMEOUT: Duration = Duration::from_secs(180);

impl Simulation<'_> {
    /// For each Go device that is switched on and registered. Rust devices cannot be moved by the server.
    pub fn stream_fates(&self) -> BTreeMap<u64, StreamFate> {
        let leader = self.leader();
        let devices = self.shared.devices.borrow();
        let fate = |device: &device::DeviceState| match device.connected {
            None => StreamFate::Stale,
            Some(server) if self.down.contains_key(&server) => StreamFate::Dead,
            Some(server) if self.shared.restarts_of(server) != device.server_restarts => StreamFate::Dead,
            Some(server) if leader.is_some_and(|leader| self.reach_each_other(server, leader)) => StreamFate::Current,
            Some(_) => StreamFate::Stale,
        };
        let of_go = devices.iter().filter(|(number, state)| device::is_go(**number) && !state.off);
        of_go.filter(|(_, state)| state.node.is_some()).map(|(number, state)| (*number, fate(state))).collect()
    }

    pub fn busiest_with_go_devices(&self) -> u64 {
        let devices = self.shared.devices.borrow();
        let streams = |machine: &u64| {
            devices
                .iter()
                .filter(|(number, state)| device::is_go(**number) && state.connected == Some(*machine))
                .count()
        };
        self.machines.keys().copied().max_by_key(streams).expect("there are machines")
    }

    /// Go sends its updates on other connections than its stream, so only TCP keep-alive finds out that the machine has
    /// been restarted. Nothing is learned by working meanwhile.
    pub fn wait_for_keep_alive_probes(&mut self) -> Result<(), String> {
        let are_alive = |this: &Self| this.stream_fates().values().all(|fate| *fate != StreamFate::Dead);
        self.shared.quiet.set(true);
        let waited = self.wait_for("devices stay on dead connections", TIMEOUT, are_alive);
        self.shared.quiet.set(false);
        waited
    }
}
