//! Limits the requests of background work, without delaying people who sign in.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use tokio::{
    sync::Mutex,
    time::{Instant, sleep_until},
};

/// Evenly spaced checks stay within it. They bunch up after a slow commit or a slow response.
const REQUESTS_PER_SECOND: usize = 8;

tokio::task_local! {
    /// When the latest requests began.
    static RECENT: Arc<Mutex<VecDeque<Instant>>>;
}

/// All requests that `work` makes to the provider share one limit.
pub async fn rate_limited<T>(work: impl Future<Output = T>) -> T {
    RECENT.scope(Arc::default(), work).await
}

pub(super) async fn wait_for_turn() {
    let Ok(recent) = RECENT.try_with(Arc::clone) else { return };
    // The lock is the queue.
    let mut recent = recent.lock().await;
    if recent.len() == REQUESTS_PER_SECOND {
        sleep_until(recent[0] + Duration::from_secs(1)).await;
        recent.pop_front();
    }
    recent.push_back(Instant::now());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_background_requests_wait() {
        let burst = async || {
            let start = Instant::now();
            let request = async |_| {
                wait_for_turn().await;
                start.elapsed().as_secs()
            };
            futures::future::join_all((0..24).map(request)).await
        };
        assert_eq!(burst().await, [0; 24]);
        assert_eq!(rate_limited(burst()).await, [[0; 8], [1; 8], [2; 8]].concat());
    }
}
