use serde::{Deserialize, Serialize};

/// An external DERP region (Headscale's `derp.urls` and `derp.paths`). The members' own regions are derived
/// from the members table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DerpRegion {
    /// 1..=65535; clients keep it in a UDP port.
    pub id: u32,
    pub code: String,
    pub name: String,
    pub nodes: Vec<DerpNode>,
    /// Clients neither measure it nor use it as home, but connect to peers there. Level 6, like all fields below.
    #[serde(skip_serializing_if = "is_false")]
    pub no_measure_no_home: bool,
    /// The same for clients before 1.82.
    #[serde(skip_serializing_if = "is_false")]
    pub avoid: bool,
    /// Its location, in millionths of a degree.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latitude: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longitude: Option<i32>,
    /// Clients multiply the measured latency by this many thousandths (`HomeParams.RegionScore`): below 1000 the region
    /// is preferred as home.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home_score: Option<u32>,
    /// Its relays fail their probes, so maps leave it out. Set by `Command::RegionHealth` alone.
    #[serde(skip_serializing_if = "is_false")]
    pub down: bool,
}

impl DerpRegion {
    /// The region as it was configured.
    pub fn without_health(&self) -> DerpRegion {
        DerpRegion { down: false, ..self.clone() }
    }
}

/// A default is not written, so that older rows keep their bytes.
fn is_false(value: &bool) -> bool {
    !*value
}

/// A relay of a region (`tailcfg.DERPNode`).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DerpNode {
    /// Unique in the whole map.
    pub name: String,
    pub host_name: String,
    pub cert_name: String,
    /// An IP address, empty (ask DNS) or `none`.
    pub ipv4: String,
    pub ipv6: String,
    /// 0 = 443.
    pub derp_port: u16,
    /// 0 = 3478, -1 = no STUN.
    pub stun_port: i32,
    pub stun_only: bool,
    pub can_port_80: bool,
    pub insecure_for_tests: bool,
}
