//! Calls to openraft, each in the scope of the engine's clock.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use futures::{FutureExt, Stream, StreamExt};
use openraft::{RaftMetrics, errors::Fatal, metrics::RaftServerMetrics, type_config::alias::WatchReceiverOf};
use tokio::{runtime::Handle, task::JoinError};

use crate::{
    encoding::types::{AppendRequest, AppendResult, Types},
    engine::apply::Raft,
    runtime::clock::EngineClock,
};

/// The only way to a running openraft. Cheap to clone.
#[derive(Clone)]
pub struct RaftHandle {
    raft: Raft,
    runtime: Handle,
    clock: EngineClock,
    heartbeats_paused: Arc<AtomicBool>,
}

impl RaftHandle {
    /// For an engine that runs on the current runtime, by this clock.
    pub fn new(raft: Raft, clock: EngineClock) -> RaftHandle {
        RaftHandle { raft, runtime: Handle::current(), clock, heartbeats_paused: Arc::default() }
    }

    pub fn metrics(&self) -> WatchReceiverOf<Types, RaftMetrics<Types>> {
        self.raft.metrics()
    }

    pub fn server_metrics(&self) -> WatchReceiverOf<Types, RaftServerMetrics<Types>> {
        self.raft.server_metrics()
    }

    /// `has_peers`: without other members, the timer would only wake the process.
    pub fn set_heartbeats(&self, has_peers: bool, paused: bool) {
        self.heartbeats_paused.store(paused, Ordering::Relaxed);
        let (config, enabled) = (self.raft.runtime_config(), has_peers && !paused);
        if config.is_heartbeat_enabled() != enabled {
            config.heartbeat(enabled);
        }
    }

    pub fn are_heartbeats_paused(&self) -> bool {
        self.heartbeats_paused.load(Ordering::Relaxed)
    }

    /// Boxed, because openraft's futures are large.
    pub async fn call<T, F: Future<Output = T> + Send + 'static>(&self, call: impl FnOnce(Raft) -> F) -> T {
        self.clock.scope(call(self.raft.clone())).boxed().await
    }

    pub fn stream_append<S: Stream<Item = AppendRequest> + Send + 'static>(
        &self,
        requests: S,
    ) -> impl Stream<Item = Result<AppendResult, Fatal<Types>>> + use<S> {
        let (clock, mut results) =
            (self.clock.clone(), self.clock.sync_scope(|| self.raft.stream_append(requests)).boxed());
        futures::stream::poll_fn(move |context| clock.sync_scope(|| results.poll_next_unpin(context)))
    }

    /// Stops the engine, whether or not the future is awaited.
    pub fn shutdown(&self) -> impl Future<Output = Result<(), JoinError>> + use<> {
        let raft = self.raft.clone();
        self.runtime.spawn(self.clock.scope(async move { raft.shutdown().await })).map(Result::flatten)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        interface::options::{Options, StartMode},
        member::cluster::Cluster,
    };

    #[tokio::test]
    async fn call_dropped_while_the_engine_stops_does_not_break_later_calls() {
        let folder = tempfile::tempdir().unwrap();
        let founding = StartMode::FoundIfEmpty { settings: Box::default(), secrets: vec![] };
        let options = Options::for_tests("hs1", folder.path(), founding);
        let member = Cluster::start(options, &world::real::world()).await.unwrap();
        let handle = &member.core.replica.raft;

        // openraft's own shutdown is the one call that is certain to be the first to join.
        let mut joining = Box::pin(handle.call(|raft| async move { raft.shutdown().await }));
        assert!((&mut joining).now_or_never().is_none());
        member.fatal().await;
        drop(joining);

        let later = handle.call(|raft| async move { raft.is_initialized().await }).await;
        assert_eq!(later, Err(Fatal::Stopped));
        member.shutdown().await;
    }
}
