//! The connection pool and the reconnect loop of `tailscaled` (`control/ts2021/client.go`, `controlclient/auto.go`).
//!
//! It keeps one connection, and uses it for every request until it has received GOAWAY, is known to be closed or has no
//! free stream. A request that times out does not close it, so the client may poll again on the same dead connection.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout, timeout_at},
};
use world::{BoxStream, Entropy, World};

use super::{
    Connection, Identity,
    dial::{self, DnsName},
    fetch_key_over,
    tls::ClientTls,
};

/// What Go gives dial and handshake together.
const DIAL_AND_HANDSHAKE: Duration = Duration::from_secs(10);

pub struct GoClient {
    world: World,
    identity: Identity,
    tls: Option<ClientTls>,
    /// Polls since the last map, with the current one.
    failures: AtomicU32,
    /// Held during a dial: Go makes one at a time.
    pool: Mutex<Pool>,
}

struct Pool {
    name: DnsName,
    /// Takes the place of the name.
    dial_plan: Option<Vec<String>>,
    /// Fetched once.
    server_key: Option<[u8; 32]>,
    connection: Option<Arc<Connection>>,
}

impl GoClient {
    pub fn new(world: World, identity: Identity, name: DnsName) -> GoClient {
        let pool = Mutex::new(Pool { name, dial_plan: None, server_key: None, connection: None });
        GoClient { world, identity, tls: None, failures: 0.into(), pool }
    }

    pub fn with_tls(self, tls: ClientTls) -> GoClient {
        GoClient { tls: Some(tls), ..self }
    }

    /// As a daemon that has connected before.
    pub fn with_server_key(mut self, key: [u8; 32]) -> GoClient {
        self.pool.get_mut().server_key = Some(key);
        self
    }

    pub async fn set_dial_plan(&self, addresses: Vec<String>) {
        self.pool.lock().await.dial_plan = Some(addresses);
    }

    /// Polls for ever. `poll` holds one stream, and calls [`GoClient::received_map`] when it has a map. `failed` is told
    /// why a poll has ended without one.
    pub async fn keep_polling<F>(&self, mut poll: impl FnMut() -> F, mut failed: impl FnMut(anyhow::Error)) -> !
    where
        F: Future<Output = Result<()>>,
    {
        loop {
            self.failures.fetch_add(1, Ordering::Relaxed);
            let ended = poll().await;
            let had_map = self.failures.fetch_max(1, Ordering::Relaxed) == 0;
            if let (Err(error), false) = (ended, had_map) {
                failed(error);
            }
            sleep(back_off(self.failures.load(Ordering::Relaxed), &self.world.entropy)).await;
        }
    }

    pub fn received_map(&self) {
        self.failures.store(0, Ordering::Relaxed);
    }

    /// The connection for the next request. A stream on it lives as long as the caller keeps it.
    pub async fn connection(&self) -> Result<Arc<Connection>> {
        let mut pool = self.pool.lock().await;
        if let Some(connection) = &pool.connection
            && connection.takes_requests()
            && connection.has_free_stream(Arc::strong_count(connection) - 1)
        {
            return Ok(connection.clone());
        }
        let addresses = pool.dial_plan.clone().unwrap_or_else(|| pool.name.cached(&self.world.entropy));
        let server_key = match pool.server_key {
            Some(key) => key,
            None => {
                let (server, stream) = self.dial(&addresses, Instant::now() + DIAL_AND_HANDSHAKE).await?;
                let key = timeout(DIAL_AND_HANDSHAKE, fetch_key_over(stream, &server)).await;
                *pool.server_key.insert(key.context("/key timed out")??)
            }
        };
        let deadline = Instant::now() + DIAL_AND_HANDSHAKE;
        let (server, stream) = self.dial(&addresses, deadline).await?;
        let connection = Connection::of_go_client(stream, &server, &server_key, &self.identity);
        let connection = timeout_at(deadline, connection).await.context("the Noise handshake timed out")??;
        Ok(pool.connection.insert(Arc::new(connection)).clone())
    }

    async fn dial(&self, addresses: &[String], deadline: Instant) -> Result<(String, BoxStream)> {
        let dialled = timeout_at(deadline, dial::connect_racing(&self.world, addresses)).await;
        let (server, stream) =
            dialled.context("the TCP handshake timed out")?.context("no member accepts connections")?;
        let Some(tls) = &self.tls else { return Ok((server, stream)) };
        let secured = timeout_at(deadline, tls.secure(stream, &server)).await;
        secured.context("the TLS handshake timed out")?.context("the TLS handshake failed")
    }

    /// The kernel has reported a reset of this connection; for a network that has no kernel.
    pub async fn reset(&self, connection: &Arc<Connection>) {
        self.pool.lock().await.connection.take_if(|pooled| Arc::ptr_eq(pooled, connection));
    }
}

/// Go's wait before the next attempt: n² · 10 ms up to 30 s, give or take half (`util/backoff`).
fn back_off(failures: u32, entropy: &Entropy) -> Duration {
    let failures = u64::from(failures);
    let wait = (failures * failures * 10).min(30_000);
    Duration::from_millis(wait / 2 + entropy.below(wait + 1))
}
