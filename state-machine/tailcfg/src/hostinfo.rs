//! The client's description of its machine (`tailcfg.Hostinfo`).
//!
//! It is stored as received, in the spelling of `tailcfg.go`, including fields that only newer clients know, and is
//! sent back to the node like that. [`hostinfo_for_peers`](crate::hostinfo_for_peers) selects the few fields that clients read of their peers.

use std::{collections::BTreeSet, time::Duration};

use ipnet::IpNet;
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

use crate::{
    hostinfo_limits::to_bounded_text,
    lenient::{FieldKind, MessageFields},
};

/// A Hostinfo: its text, and the fields that the server reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hostinfo {
    /// A JSON object without `NetInfo` and `null`, in the spelling of `tailcfg.go`. One that is too large is
    /// shortened, here and in the fields below: see [`Omission`](crate::Omission).
    pub raw: String,
    /// `Hostname`.
    pub hostname: String,
    /// `OS`.
    pub os: String,
    /// `IPNVersion`.
    pub ipn_version: String,
    /// `RoutableIPs`, host bits cleared.
    pub routable_ips: BTreeSet<IpNet>,
    /// `RequestTags`.
    pub request_tags: BTreeSet<String>,
    /// Whether `sshHostKeys` is not empty: the client runs Tailscale SSH.
    pub ssh_server: bool,
    /// `NetInfo.PreferredDERP`, the home region; absent without a NetInfo or while it is 0.
    pub preferred_derp: Option<u32>,
    /// The round trip to the home region, from `NetInfo.DERPLatency`: the faster of IPv4 and IPv6.
    pub derp_latency: Option<Duration>,
}

impl Hostinfo {
    fn from_normal(mut object: Map<String, Value>) -> Result<Hostinfo, &'static str> {
        let net_info = object.remove("NetInfo");
        let preferred_derp = net_info.as_ref().and_then(|info| info.get("PreferredDERP")).and_then(Value::as_u64);
        let raw = to_bounded_text(object);
        let ReadFields { hostname, os, ipn_version, routable_ips, request_tags, ssh_host_keys } =
            serde_json::from_str(&raw).map_err(|_| "Hostinfo has unusable fields")?;
        Ok(Hostinfo {
            hostname,
            os,
            ipn_version,
            routable_ips,
            request_tags,
            ssh_server: !ssh_host_keys.is_empty(),
            preferred_derp: preferred_derp.and_then(|id| u32::try_from(id).ok()).filter(|id| *id != 0),
            derp_latency: net_info.zip(preferred_derp).and_then(|(info, region)| derp_latency(&info, region)),
            raw,
        })
    }
}

fn derp_latency(net_info: &Value, region: u64) -> Option<Duration> {
    let seconds = ["v4", "v6"].map(|family| net_info["DERPLatency"][format!("{region}-{family}")].as_f64());
    // Clients give a probe up after seconds; one absurd value would spoil every average.
    seconds.into_iter().flatten().filter(|seconds| (0.0..60.0).contains(seconds)).map(Duration::from_secs_f64).min()
}

/// The fields that the server reads.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ReadFields {
    hostname: String,
    #[serde(rename = "OS")]
    os: String,
    #[serde(rename = "IPNVersion")]
    ipn_version: String,
    #[serde(rename = "RoutableIPs")]
    routable_ips: BTreeSet<IpNet>,
    request_tags: BTreeSet<String>,
    #[serde(rename = "sshHostKeys")]
    ssh_host_keys: Vec<String>,
}

impl<'de> Deserialize<'de> for Hostinfo {
    /// Expects the spelling of `tailcfg.go`, which [`from_client_json`](crate::from_client_json) ensures.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Hostinfo, D::Error> {
        Hostinfo::from_normal(Map::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// `DeviceModel` of a stored Hostinfo, such as `iPhone15,3`; empty if it has none.
pub fn device_model(raw: &str) -> String {
    let hostinfo: Value = serde_json::from_str(raw).unwrap_or_default();
    hostinfo["DeviceModel"].as_str().unwrap_or_default().to_owned()
}

/// `tailcfg.Hostinfo`.
pub(crate) const HOSTINFO: MessageFields = MessageFields {
    known: &[
        ("IPNVersion", FieldKind::Text),
        ("FrontendLogID", FieldKind::Text),
        ("BackendLogID", FieldKind::Text),
        ("OS", FieldKind::Text),
        ("OSVersion", FieldKind::Text),
        ("Container", FieldKind::Bool),
        ("Env", FieldKind::Text),
        ("Distro", FieldKind::Text),
        ("DistroVersion", FieldKind::Text),
        ("DistroCodeName", FieldKind::Text),
        ("App", FieldKind::Text),
        ("Desktop", FieldKind::Bool),
        ("Package", FieldKind::Text),
        ("DeviceModel", FieldKind::Text),
        ("PushDeviceToken", FieldKind::Text),
        ("Hostname", FieldKind::Text),
        ("ShieldsUp", FieldKind::Bool),
        ("ShareeNode", FieldKind::Bool),
        ("NoLogsNoSupport", FieldKind::Bool),
        ("RemoteConfig", FieldKind::Bool),
        ("WireIngress", FieldKind::Bool),
        ("IngressEnabled", FieldKind::Bool),
        ("AllowsUpdate", FieldKind::Bool),
        ("Machine", FieldKind::Text),
        ("GoArch", FieldKind::Text),
        ("GoArchVar", FieldKind::Text),
        ("GoVersion", FieldKind::Text),
        ("RoutableIPs", FieldKind::Prefixes),
        ("RequestTags", FieldKind::Texts),
        ("WoLMACs", FieldKind::Texts),
        ("Services", FieldKind::Objects(&SERVICE)),
        ("NetInfo", FieldKind::Object(&NET_INFO)),
        ("sshHostKeys", FieldKind::Texts),
        ("Cloud", FieldKind::Text),
        ("Userspace", FieldKind::Bool),
        ("UserspaceRouter", FieldKind::Bool),
        ("AppConnector", FieldKind::Bool),
        ("ServicesHash", FieldKind::Text),
        ("PeerRelay", FieldKind::Bool),
        ("ExitNodeID", FieldKind::Text),
        ("Location", FieldKind::Object(&LOCATION)),
        ("TPM", FieldKind::Object(&TPM)),
        ("StateEncrypted", FieldKind::Bool),
    ],
    keep_unknown: true,
};

/// `tailcfg.NetInfo`: only the home region is needed, so other fields may have any type.
const NET_INFO: MessageFields = MessageFields { known: &[("PreferredDERP", FieldKind::Unsigned)], keep_unknown: true };

/// `tailcfg.Service`.
const SERVICE: MessageFields = MessageFields {
    known: &[("Proto", FieldKind::Text), ("Port", FieldKind::Port), ("Description", FieldKind::Text)],
    keep_unknown: true,
};

/// `tailcfg.Location`.
const LOCATION: MessageFields = MessageFields {
    known: &[
        ("Country", FieldKind::Text),
        ("CountryCode", FieldKind::Text),
        ("City", FieldKind::Text),
        ("CityCode", FieldKind::Text),
        ("Latitude", FieldKind::Number),
        ("Longitude", FieldKind::Number),
        ("Priority", FieldKind::Integer),
    ],
    keep_unknown: true,
};

/// `tailcfg.TPMInfo`.
const TPM: MessageFields = MessageFields {
    known: &[
        ("Manufacturer", FieldKind::Text),
        ("Vendor", FieldKind::Text),
        ("Model", FieldKind::Integer),
        ("FirmwareVersion", FieldKind::Unsigned),
        ("SpecRevision", FieldKind::Integer),
        ("FamilyIndicator", FieldKind::Text),
    ],
    keep_unknown: true,
};
