//! The connection pool of `tailscaled` (`control/ts2021/client.go`).
//!
//! It keeps one connection, and uses it for every request until it has received GOAWAY or is known to be closed. A
//! request that times out does not close it: after its watchdog the client polls again on the same dead connection.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use tokio::{sync::Mutex, time::timeout};
use world::World;

use super::{
    Connection, Identity,
    dial::{self, DnsName},
    fetch_key_over,
};

/// What Go gives dial and handshake together.
const DIAL_AND_HANDSHAKE: Duration = Duration::from_secs(10);

pub struct GoClient {
    world: World,
    identity: Identity,
    /// Held during a dial: Go makes one at a time.
    pool: Mutex<Pool>,
}

struct Pool {
    name: DnsName,
    /// Fetched once.
    server_key: Option<[u8; 32]>,
    connection: Option<Arc<Connection>>,
}

impl GoClient {
    pub fn new(world: World, identity: Identity, name: DnsName) -> GoClient {
        GoClient { world, identity, pool: Mutex::new(Pool { name, server_key: None, connection: None }) }
    }

    /// The connection for the next request. A stream on it lives as long as the caller keeps it.
    pub async fn connection(&self) -> Result<Arc<Connection>> {
        let mut pool = self.pool.lock().await;
        if let Some(connection) = pool.connection.as_ref().filter(|connection| connection.takes_requests()) {
            return Ok(connection.clone());
        }
        let addresses = pool.name.cached(&self.world.entropy);
        let server_key = match pool.server_key {
            Some(key) => key,
            None => {
                let (server, stream) = dial::connect_racing(&self.world, &addresses).await?;
                *pool.server_key.insert(timeout(DIAL_AND_HANDSHAKE, fetch_key_over(stream, &server)).await??)
            }
        };
        let connect = async {
            let (server, stream) = dial::connect_racing(&self.world, &addresses).await?;
            Connection::over(stream, &server, &server_key, &self.identity).await
        };
        let connection = timeout(DIAL_AND_HANDSHAKE, connect).await.context("no server in time")??;
        Ok(pool.connection.insert(Arc::new(connection.of_go_client())).clone())
    }

    /// The kernel has reported a reset of this connection; for a network that has no kernel.
    pub async fn reset(&self, connection: &Arc<Connection>) {
        self.pool.lock().await.connection.take_if(|pooled| Arc::ptr_eq(pooled, connection));
    }
}
