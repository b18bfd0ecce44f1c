//! Ports that no other test takes, even while the member that listens on them restarts.

use std::{
    collections::VecDeque,
    net::{Ipv4Addr, SocketAddr},
    os::{linux::net::SocketAddrExt, unix::net as unix},
    sync::Mutex,
};

use anyhow::{Result, bail, ensure};
use world::World;

/// Above those of the console's tests, and below the ephemeral ports.
const FIRST_PORT: u16 = 19_000;
const BLOCK_PORTS: u16 = 100;
const BLOCKS: u16 = 130;

/// An abstract socket reserves each block: only one process can bind its name, which is free again when that ends.
static RESERVED: Mutex<VecDeque<unix::UnixDatagram>> = Mutex::new(VecDeque::new());
/// A long run gives its oldest blocks back; far fewer clusters run at the same time.
const RESERVED_MAX: usize = 60;

/// The first of `count` free ports in a row.
pub async fn free_ports(world: &World, count: u16) -> Result<u16> {
    ensure!(count <= BLOCK_PORTS, "at most {BLOCK_PORTS} ports can be reserved together");
    let start = world.entropy.below(BLOCKS.into()) as u16;
    'blocks: for block in start..start + BLOCKS {
        let base = FIRST_PORT + block % BLOCKS * BLOCK_PORTS;
        let name = unix::SocketAddr::from_abstract_name(format!("hsraft-test-ports-{base}"))?;
        let Ok(reservation) = unix::UnixDatagram::bind_addr(&name) else { continue };
        for port in base..base + count {
            if world.net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await.is_err() {
                continue 'blocks;
            }
        }
        let mut reserved = RESERVED.lock().expect("no panic while locked");
        reserved.push_front(reservation);
        reserved.truncate(RESERVED_MAX);
        return Ok(base);
    }
    bail!("no {count} free ports in a row")
}
