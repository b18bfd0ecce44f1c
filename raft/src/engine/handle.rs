//! Calls to openraft that are safe to cancel.
//!
//! The first call that finds openraft 0.10.0-alpha.37 stopped joins its task for all others. If that call is dropped
//! meanwhile, by a timeout or a closed connection, every later call panics. So such a call runs to its end.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use futures::{FutureExt, Stream, StreamExt, future::BoxFuture};
use openraft::{
    RaftMetrics,
    async_runtime::WatchReceiver,
    errors::Fatal,
    metrics::RaftServerMetrics,
    raft::{AppendEntriesRequest, StreamAppendResult},
    type_config::alias::WatchReceiverOf,
};
use tokio::{runtime::Handle, task::JoinError};

use crate::{encoding::types::Types, engine::apply::Raft, runtime::clock::EngineClock};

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

    pub fn enable_ticks(&self, enabled: bool) {
        self.raft.runtime_config().tick(enabled);
    }

    pub fn pause_heartbeats(&self, paused: bool) {
        self.heartbeats_paused.store(paused, Ordering::Relaxed);
        self.raft.runtime_config().heartbeat(!paused);
    }

    pub fn are_heartbeats_paused(&self) -> bool {
        self.heartbeats_paused.load(Ordering::Relaxed)
    }

    /// Dropping the future cancels the call, unless the engine has stopped.
    pub async fn call<T: Send + 'static, F>(&self, call: impl FnOnce(Raft) -> F) -> T
    where
        F: Future<Output = T> + Send + 'static,
    {
        let mut guard = CallGuard { handle: self, unfinished: None };
        let result = guard.unfinished.insert(self.clock.scope(call(self.raft.clone())).boxed()).await;
        guard.unfinished = None;
        result
    }

    pub fn stream_append(
        self,
        requests: impl Stream<Item = AppendEntriesRequest<Types>> + Send + 'static,
    ) -> impl Stream<Item = Result<StreamAppendResult<Types>, Fatal<Types>>> {
        let results = self.clock.sync_scope(|| self.raft.stream_append(requests)).boxed();
        futures::stream::unfold((self, results), |(handle, results)| async move {
            let (result, results) = handle.call(|_| StreamExt::into_future(results)).await;
            Some((result?, (handle, results)))
        })
    }

    /// Stops the engine, whether or not the future is awaited.
    pub fn shutdown(&self) -> impl Future<Output = Result<(), JoinError>> + use<> {
        let raft = self.raft.clone();
        self.runtime.spawn(async move { raft.shutdown().await }).map(Result::flatten)
    }
}

struct CallGuard<'a, T: Send + 'static> {
    handle: &'a RaftHandle,
    unfinished: Option<BoxFuture<'static, T>>,
}

impl<T: Send + 'static> Drop for CallGuard<'_, T> {
    fn drop(&mut self) {
        let Some(call) = self.unfinished.take() else { return };
        let has_stopped = self.handle.metrics().borrow_watched().running_state.is_err();
        if has_stopped && !std::thread::panicking() {
            self.handle.runtime.spawn(call);
        }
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
        let handle = &member.core.raft;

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
