//! Which DERP map a node gets: that depends on its client and, if the members are a last resort, on its home region.

use std::collections::BTreeMap;

use state_machine::{Node, Settings};
use tailcfg::{DerpMap, DerpRegion};

use crate::{
    derp::{self, Topology},
    wire::{SharedBytes, to_bytes},
};

/// A client multiplies the latency by this, so that a member in its own LAN loses against a distant relay.
const LAST_RESORT_SCORE: f64 = 10_000.0;

#[derive(PartialEq, Eq)]
pub(crate) struct DerpMaps {
    pub usual: SharedBytes,
    by_home: BTreeMap<u32, SharedBytes>,
    without_pins: SharedBytes,
    /// The Rust client (0.6) never dials a region again after losing its connection, but makes it its home while the
    /// backup answers, and panics when the entry changes. It needs the region to disappear.
    without_backups: SharedBytes,
}

impl DerpMaps {
    pub fn new(settings: &Settings, topology: &Topology) -> DerpMaps {
        let map = derp::map(topology, true);
        let mut avoided = Vec::from_iter(derp::region_hosts(topology).map(|(id, _)| id));
        let has_other = map.regions.iter().any(|(id, region)| !avoided.contains(id) && can_be_home(region));
        avoided.retain(|_| settings.derp_last_resort && has_other);
        let for_home = |home| to_bytes(&avoiding(map.clone(), &avoided, home));
        DerpMaps {
            usual: for_home(0),
            by_home: avoided.iter().map(|home| (*home, for_home(*home))).collect(),
            without_backups: to_bytes(&without_pins(derp::map(topology, false))),
            without_pins: to_bytes(&without_pins(map)),
        }
    }

    pub fn json(&self, node: &Node) -> &[u8] {
        match node.accepts_pins() {
            true => self.by_home.get(&node.home_derp).unwrap_or(&self.usual),
            false if node.is_rust_client() => &self.without_backups,
            false => &self.without_pins,
        }
    }
}

fn can_be_home(region: &DerpRegion) -> bool {
    !region.avoid && !region.no_measure_no_home && region.nodes.iter().any(|node| !node.stun_only)
}

/// Go's netcheck mostly measures only the three nearest regions, so a score alone would not show it the others. It also
/// never leaves a busy home for which it has no measurement, so the home gets nothing but the score.
fn avoiding(mut map: DerpMap, avoided: &[u32], home: u32) -> DerpMap {
    for (id, region) in map.regions.iter_mut().filter(|(id, _)| avoided.contains(id)) {
        region.no_measure_no_home = *id != home;
        map.home_params.region_score.insert(*id, LAST_RESORT_SCORE);
    }
    map
}

/// The client would choose a pinned relay by its STUN, and then fail to connect. Without any other, STUN is still useful.
fn without_pins(mut map: DerpMap) -> DerpMap {
    let is_usable = |region: &DerpRegion| {
        region.nodes.first().is_none_or(|it| !it.cert_name.starts_with("sha256-raw:") || it.insecure_for_tests)
    };
    if map.regions.values().any(|region| is_usable(region) && can_be_home(region)) {
        map.regions.retain(|_, region| is_usable(region));
    }
    map
}
