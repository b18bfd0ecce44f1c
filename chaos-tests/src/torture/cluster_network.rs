//! Where members run: on the loopback address, or in network namespaces that the caller has made.

use std::path::Path;

use anyhow::{Context, Result};
use tokio::process::Command;
use world::World;

use crate::harness;

/// Ports a member takes.
const PORTS: u16 = 5;

/// Where one member listens.
#[derive(Clone, Debug)]
pub struct MemberAddress {
    pub host: String,
    pub client: u16,
    pub peer: u16,
    pub metrics: u16,
    pub derp: u16,
    pub stun: u16,
    /// Its network namespace; none: this process's.
    pub namespace: Option<String>,
}

impl MemberAddress {
    /// With the ports from `base` on.
    pub fn at(host: String, base: u16) -> MemberAddress {
        let [client, peer, metrics, derp, stun] = [0, 1, 2, 3, 4].map(|offset| base + offset);
        MemberAddress { host, client, peer, metrics, derp, stun, namespace: None }
    }
}

/// Where a cluster runs.
#[derive(Clone, Debug)]
pub enum ClusterNetwork {
    Loopback,
    /// Addresses in a network that the caller has made.
    Given(Vec<MemberAddress>),
}

impl ClusterNetwork {
    /// Addresses for so many members.
    pub async fn places(&self, world: &World, members: usize) -> Result<Vec<MemberAddress>> {
        match self {
            ClusterNetwork::Loopback => {
                let base = harness::free_ports(world, PORTS * members as u16).await?;
                Ok((0..members as u16)
                    .map(|member| MemberAddress::at("127.0.0.1".into(), base + PORTS * member))
                    .collect())
            }
            ClusterNetwork::Given(places) => Ok(places.get(..members).context("too few addresses")?.to_vec()),
        }
    }

    /// A command in the member's network namespace.
    pub fn command(&self, place: &MemberAddress, program: &Path) -> Command {
        match &place.namespace {
            None => Command::new(program),
            Some(namespace) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", namespace]).arg(program);
                command
            }
        }
    }
}
