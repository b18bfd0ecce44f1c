//! Clients that hold a map stream, and count what they receive.

use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::Result;
use chaos_tests::client::{MapStream, stream::QUESTION_BYTES_MAX};
use tokio::time::Instant;

use super::services::Offer;
use crate::nodes::Node;

/// What all clients have received.
#[derive(Default)]
pub struct Received {
    pub first_maps: Vec<Instant>,
    pub frames: usize,
    pub bytes: usize,
    pub last_frame: Option<Instant>,
}

/// Shared by all clients.
#[derive(Clone, Default)]
pub struct Counters(Arc<Mutex<Received>>);

impl Counters {
    pub fn received(&self) -> MutexGuard<'_, Received> {
        self.0.lock().expect("no panic while locked")
    }
}

#[derive(Clone)]
pub struct LoadClient {
    pub counters: Counters,
    pub node: Arc<Node>,
    /// Present if it hosts a service.
    pub offer: Option<Arc<Offer>>,
}

impl LoadClient {
    /// With the hash of what it offers now.
    pub async fn report(&self) -> Result<()> {
        self.node.edit().services_hash = self.offer.as_ref().map(|offer| offer.hash()).unwrap_or_default();
        self.node.report().await
    }

    /// Holds a stream until the task is aborted.
    pub async fn follow(self) {
        let first_map = std::sync::Once::new();
        let poll = || async {
            let connection = self.node.client.connection().await?;
            let mut stream = connection.stream(&self.node.identity(), true).await?;
            loop {
                let Some(bytes) = self.read_frame(&mut stream).await? else { continue };
                self.node.client.received_map();
                let mut received = self.counters.received();
                received.frames += 1;
                received.bytes += bytes;
                received.last_frame = Some(Instant::now());
                first_map.call_once(|| received.first_maps.push(Instant::now()));
            }
        };
        self.node.keep_polling(poll).await;
    }

    /// The length of the next frame; none for a keep-alive or a question. A host answers those about its services.
    async fn read_frame(&self, stream: &mut MapStream) -> Result<Option<usize>> {
        let Some(offer) = &self.offer else { return stream.skip().await };
        let length = stream.next_length().await?;
        if length > QUESTION_BYTES_MAX {
            return stream.skip().await;
        }
        let frame: serde_json::Value = serde_json::from_slice(&stream.next().await?)?;
        match frame["PingRequest"]["URL"].as_str() {
            Some(url) if url.contains("/health/") => return Ok(None),
            Some(url) => self.node.client.connection().await?.answer(url, &offer.answer()).await?,
            None => {}
        }
        Ok(frame.get("KeepAlive").is_none().then_some(length))
    }
}
