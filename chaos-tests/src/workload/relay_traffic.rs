//! A device sends packets to all others through its home relay, so most of them must be forwarded.
//!
//! Like an idle `tailscaled`, it leaves a silent relay only when its DERP map changes. It chooses no home on the member with
//! its map stream, which is the arrangement that placement brings about.

use std::time::Duration;

use anyhow::Result;
use derp::{PrivateKey, client::DerpClient, frame::Frame, hello::ClientInfo};
use serde_json::Value;
use tokio::time::{interval, sleep, timeout};
use world::World;

use super::SimulationContext;
use crate::sim::member::CLIENT_PORT;

const SEND_EVERY: Duration = Duration::from_millis(500);
/// For each relay of a region (`derphttp_client.go`, `dialNodeTimeout`).
const DIAL_TIMEOUT: Duration = Duration::from_millis(1500);

pub fn key_of(device: u64) -> PrivateKey {
    PrivateKey::from_bytes([device as u8; 32])
}

pub async fn run(device: u64, world: &World, shared: &SimulationContext) -> Result<()> {
    loop {
        let regions = regions(device, shared);
        if let Some(home) = regions.get(device as usize % regions.len().max(1)) {
            shared.devices.borrow_mut().entry(device).or_default().relayed.get_or_insert_default();
            for relay in home["Nodes"].as_array().into_iter().flatten() {
                let address = format!("{}:{CLIENT_PORT}", relay["IPv4"].as_str().unwrap_or_default());
                let connect = async {
                    let stream = world.net.connect(&address).await.ok()?;
                    DerpClient::connect(stream, &key_of(device), &ClientInfo::default(), &world.entropy).await.ok()
                };
                if let Ok(Some(client)) = timeout(DIAL_TIMEOUT, connect).await {
                    let ended = exchange(client, device, home, shared).await;
                    tracing::debug!(device, address, ?ended, "relay connection ended");
                    break;
                }
            }
        }
        sleep(SEND_EVERY).await;
    }
}

/// Those that can be its home.
fn regions(device: u64, shared: &SimulationContext) -> Vec<Value> {
    let device = &shared.devices.borrow()[&device];
    let member = device.connected.map(|number| turmoil::lookup(format!("hs{number}")).to_string());
    let all = device.mirror.page("DERPMap").and_then(|map| map["Regions"].as_object()).into_iter().flatten();
    all.map(|(_, region)| region).filter(|it| it["Nodes"][0]["IPv4"].as_str() != member.as_deref()).cloned().collect()
}

async fn exchange(mut client: DerpClient, device: u64, home: &Value, shared: &SimulationContext) -> Result<()> {
    let peers =
        Vec::from_iter(shared.devices.borrow().keys().filter(|it| **it != device).map(|it| key_of(*it).public()));
    let mut pace = interval(SEND_EVERY);
    while regions(device, shared).contains(home) {
        tokio::select! { biased;
            _ = pace.tick() => {
                let frames = peers.iter().flat_map(|to| Frame::SendPacket { to: *to, packet: &device.to_be_bytes() }.to_vec());
                client.write(&Vec::from_iter(frames)).await?;
            }
            frame = client.next() => if let Frame::RecvPacket { packet, .. } = frame?.frame()? {
                let mut devices = shared.devices.borrow_mut();
                let counts = devices.entry(device).or_default().relayed.get_or_insert_default();
                *counts.entry(u64::from_be_bytes(packet.try_into()?)).or_default() += 1;
            },
        }
    }
    Ok(())
}
