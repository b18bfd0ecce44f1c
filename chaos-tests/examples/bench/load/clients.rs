//! Clients that hold a map stream, with the timeouts and the back-off of `tailscaled`.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use anyhow::Result;
use chaos_tests::client::{Connection, Identity, MapStream, back_off};
use tokio::time::{Instant, timeout};
use world::World;

use super::services::Offer;

/// For dial and handshake (`controlhttp`).
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);

/// No frame with a question is longer.
const QUESTION_BYTES_MAX: usize = 640;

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
    /// Present if it hosts a service.
    pub offer: Option<Arc<Offer>>,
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

    /// With the hash of what it offers now.
    pub fn current_identity(&self) -> Identity {
        Identity {
            services_hash: self.offer.as_ref().map(|offer| offer.hash()).unwrap_or_default(),
            ..self.identity.clone()
        }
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
        let mut stream = connection.stream(&self.current_identity(), true).await?;
        loop {
            let Some(bytes) = self.read_frame(&mut stream).await? else { continue };
            let mut received = self.context.received();
            received.frames += 1;
            received.bytes += bytes;
            received.last_frame = Some(Instant::now());
            if !std::mem::replace(has_map, true) {
                received.first_maps.push(Instant::now());
            }
        }
    }

    /// The length of the next frame; none for a keep-alive. A host answers the server's questions, which are short.
    async fn read_frame(&self, stream: &mut MapStream) -> Result<Option<usize>> {
        let Some(offer) = &self.offer else { return stream.skip().await };
        let length = stream.next_length().await?;
        if length > QUESTION_BYTES_MAX {
            return stream.skip().await;
        }
        let frame: serde_json::Value = serde_json::from_slice(&stream.next().await?)?;
        if let Some(url) = frame["PingRequest"]["URL"].as_str() {
            self.connect().await?.answer(url, &offer.answer()).await?;
        }
        Ok(frame.get("KeepAlive").is_none().then_some(length))
    }
}
