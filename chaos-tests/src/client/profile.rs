//! What a real machine reports: the fields that `tailscaled` 1.106.5 logs with `TS_DEBUG_MAP`, with generated values.

use std::net::{Ipv6Addr, SocketAddr};

use serde_json::{Value, json};
use world::Entropy;

pub const CAPABILITY_VERSION: u16 = 152;
const WIREGUARD_PORT: u16 = 41641;

#[derive(Clone)]
pub struct MachineProfile {
    pub home_relay: u32,
    /// The first is the one that STUN has found.
    pub endpoints: Vec<SocketAddr>,
    os: &'static str,
    log_id: [u8; 32],
    peer_api_ports: [u16; 2],
}

impl MachineProfile {
    /// A server has 1:1 NAT, and every second one runs Docker. Every second personal device has IPv6.
    pub fn generate(entropy: &Entropy, is_server: bool, home_relay: u32) -> MachineProfile {
        let ([a, b, c], mut public) = (entropy.bytes(), public_endpoint(entropy));
        let local = |ip: [u8; 4]| SocketAddr::from((ip, WIREGUARD_PORT));
        let mut endpoints = if is_server {
            public.set_port(WIREGUARD_PORT);
            vec![public, local([10, c / 32, a, b]), local([172, 17, 0, 1])]
        } else {
            let ipv6 = Ipv6Addr::from(0x240e << 112 | u128::from_be_bytes(entropy.bytes()) >> 16);
            vec![public, local([192, 168, a % 4, b]), (ipv6, WIREGUARD_PORT).into()]
        };
        endpoints.truncate(2 + usize::from(c % 2));
        MachineProfile {
            home_relay,
            endpoints,
            os: if is_server { "linux" } else { ["linux", "macOS", "windows"][entropy.below(3) as usize] },
            log_id: entropy.bytes(),
            // Hashes of its two addresses.
            peer_api_ports: [(); 2].map(|()| entropy.u64() as u16 | 1 << 15),
        }
    }

    /// Its NAT gives it another address.
    pub fn roam(&mut self, entropy: &Entropy) {
        self.endpoints[0] = public_endpoint(entropy);
    }

    pub(super) fn hostinfo(&self, hostname: &str) -> Value {
        json!({
            "IPNVersion": "1.106.5", "BackendLogID": hex::encode(self.log_id), "OS": self.os, "OSVersion": "5.15.0-130-generic",
            "Container": false, "Desktop": false, "Hostname": hostname, "Machine": "x86_64", "GoArch": "amd64",
            "GoArchVar": "v1", "GoVersion": "go1.27.5",
            "Services": [
                {"Proto": "peerapi4", "Port": self.peer_api_ports[0]},
                {"Proto": "peerapi6", "Port": self.peer_api_ports[1]},
                {"Proto": "peerapi-dns-proxy", "Port": 1},
            ],
            "NetInfo": {
                "MappingVariesByDestIP": false, "WorkingIPv6": false, "OSHasIPv6": true, "WorkingUDP": true,
                "WorkingICMPv4": false, "UPnP": false, "PMP": false, "PCP": false, "PreferredDERP": self.home_relay,
                "DERPLatency": {format!("{}-v4", self.home_relay): 0.071008465}, "FirewallMode": "nft-default",
            },
            "Userspace": false, "UserspaceRouter": false, "AppConnector": false, "StateEncrypted": false,
        })
    }
}

fn public_endpoint(entropy: &Entropy) -> SocketAddr {
    // 240.0.0.0/4 is reserved, so a real client beside the emulated ones sends nothing to a stranger.
    let [a, b, c, d] = entropy.bytes();
    ([240 + a % 15, b, c, d], 1024 + entropy.below(64_000) as u16).into()
}
