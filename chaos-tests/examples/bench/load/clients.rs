//! Clients that hold a map stream, with the timeouts and the back-off of `tailscaled`.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use anyhow::Result;
use chaos_tests::client::{Connection, Identity, back_off};
use tokio::time::{Instant, timeout};
use world::World;

/// For dial and handshake (`controlhttp`).
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// What all clients have received.
#[derive(Default)]
pub struct Received {
    pub first_maps: Vec<Instant>,
    pub frames: usize,
    pub bytes: usize,
    pub last_frame: Option<Instant>,
    pub failed_attempts: usize,
}

/// Shared by all clients.
pub struct ClientContext {
    pub world: World,
    /// Clients fetch it once, not for every connection.
    pub server_key: [u8; 32],
    pub received: Mutex<Received>,
}

impl ClientContext {
    pub fn received(&self) -> MutexGuard<'_, Received> {
        self.received.lock().expect("no panic while locked")
    }
}

/// One node.
#[derive(Clone)]
pub struct LoadClient {
    pub context: Arc<ClientContext>,
    pub identity: Identity,
    pub server: String,
    pub auth_key: String,
}

impl LoadClient {
    pub async fn connect(&self) -> Result<Connection> {
        let connect = async {
            let stream = self.context.world.net.connect(&self.server).await?;
            Connection::over(stream, &self.server, &self.context.server_key, &self.identity).await
        };
        Ok(timeout(DIAL_TIMEOUT, connect).await??.of_go_client())
    }

    pub async fn register(self) -> Result<()> {
        self.connect().await?.register_with(&self.identity, &self.auth_key).await
    }

    /// Holds a stream until the task is aborted.
    pub async fn follow(self) {
        let mut has_map = false;
        for failures in 1.. {
            if let Err(error) = self.read_stream(&mut has_map).await {
                tracing::debug!(%error, "map stream failed");
                self.context.received().failed_attempts += 1;
            }
            tokio::time::sleep(back_off(failures, &self.context.world.entropy)).await;
        }
    }

    async fn read_stream(&self, has_map: &mut bool) -> Result<()> {
        let connection = self.connect().await?;
        let mut stream = connection.stream(&self.identity, true).await?;
        loop {
            let Some(bytes) = stream.skip().await? else { continue };
            let mut received = self.context.received();
            received.frames += 1;
            received.bytes += bytes;
            received.last_frame = Some(Instant::now());
            if !std::mem::replace(has_map, true) {
                received.first_maps.push(Instant::now());
            }
        }
    }
}
