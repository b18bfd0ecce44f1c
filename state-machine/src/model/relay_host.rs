use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tailcfg::MachineKey;

use super::{DerpNode, DerpRegion, Timestamp};

/// A host that runs only a DERP and STUN region.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayHost {
    /// Unique; also the code of its region.
    pub name: String,
    /// Counted together with those of the members.
    pub region_id: u32,
    pub token_sha256: [u8; 32],
    pub token_expires_at: Timestamp,
    pub created_at: Timestamp,
    /// Absent until the token is used.
    pub joined: Option<RelayEndpoint>,
    /// It has not started yet or fails its probes, so maps leave it out.
    pub down: bool,
}

/// A relay host that has joined. Only its report can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayEndpoint {
    /// Its credential: the public key of its Noise connections.
    pub key: MachineKey,
    pub address: SocketAddr,
    pub stun_port: u16,
    pub report: RelayReport,
}

/// What a relay host says about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayReport {
    pub version: String,
    pub pin: CertificatePin,
    pub certificate_expires_at: Timestamp,
}

/// The SHA-256 of a self-signed certificate, by which clients recognize it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificatePin(pub [u8; 32]);

impl CertificatePin {
    /// That of Tailscale 1.84. Version 1.82 knows pins, but rejects the second certificate that relays send.
    pub const CAPABILITY_VERSION_MIN: u16 = 116;

    /// `CertName` in a DERP map.
    pub fn cert_name(self) -> String {
        self.0.iter().fold("sha256-raw:".to_owned(), |text, byte| format!("{text}{byte:02x}"))
    }
}

impl RelayHost {
    /// None until it has joined.
    pub fn region(&self) -> Option<DerpRegion> {
        let RelayEndpoint { address, stun_port, report, .. } = self.joined.as_ref()?;
        let ip_if = |has_family: bool| if has_family { address.ip().to_string() } else { "none".to_owned() };
        let node = DerpNode {
            name: format!("{}a", self.region_id),
            // Clients send no server name for an address, so a filter for domains has nothing to block.
            host_name: address.ip().to_string(),
            cert_name: report.pin.cert_name(),
            ipv4: ip_if(address.is_ipv4()),
            ipv6: ip_if(address.is_ipv6()),
            derp_port: address.port(),
            stun_port: (*stun_port).into(),
            ..DerpNode::default()
        };
        let (code, name) = (self.name.clone(), self.name.clone());
        Some(DerpRegion { id: self.region_id, code, name, nodes: vec![node], down: self.down, ..DerpRegion::default() })
    }
}
