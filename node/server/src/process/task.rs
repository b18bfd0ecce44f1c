//! What background tasks share.

use std::{panic::AssertUnwindSafe, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use prometheus::IntCounterVec;
use state_machine::Timestamp;
use world::{Backoff, Clock};

/// After a proposal that failed: nobody leads, or the leader has just changed.
pub const RETRY: Duration = Duration::from_millis(500);
/// After a panic: the first delay, and the longest.
const RESTART_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// Creates the task's future, at the start and after each panic.
type TaskFactory = Box<dyn Fn() -> BoxFuture<'static, ()> + Send>;

/// Runs a task. If it panics, it is restarted after a delay, and the member keeps running: the cause is usually in the
/// replicated state, so that otherwise all members would exit, again and again.
pub async fn restart_on_panic(what: &'static str, panics: IntCounterVec, begin: TaskFactory) {
    // Registered at zero, so that the first panic is an increase.
    let panics = panics.with_label_values(&[what]);
    let from_start = || Backoff::new(RESTART_BACKOFF.0, RESTART_BACKOFF.1);
    let mut backoff = from_start();
    loop {
        let begun = tokio::time::Instant::now();
        if AssertUnwindSafe(begin()).catch_unwind().await.is_ok() {
            return;
        }
        panics.inc();
        if begun.elapsed() > RESTART_BACKOFF.1 {
            // It ran well for a while: this panic is unrelated.
            backoff = from_start();
        }
        let pause = backoff.next_pause();
        tracing::error!(
            task = what,
            again_in_secs = pause.as_secs(),
            "a background task panicked and is being restarted; this is a bug, please report the preceding log lines"
        );
        tokio::time::sleep(pause).await;
    }
}

pub fn now(clock: &dyn Clock) -> Timestamp {
    Timestamp(clock.now_ms())
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    };

    use prometheus::Opts;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_chore_that_panics_begins_anew() {
        let panics = IntCounterVec::new(Opts::new("panics", "panics"), &["task"]).unwrap();
        let begun = Arc::new(AtomicU32::new(0));
        let counted = begun.clone();
        let task: TaskFactory = Box::new(move || {
            let before = counted.fetch_add(1, Ordering::Relaxed);
            async move {
                if before == 3 {
                    tokio::time::sleep(2 * RESTART_BACKOFF.1).await;
                }
                assert!(before > 3, "on purpose");
            }
            .boxed()
        });
        let since = tokio::time::Instant::now();
        restart_on_panic("loud", panics.clone(), task).await;
        assert_eq!((begun.load(Ordering::Relaxed), panics.with_label_values(&["loud"]).get()), (5, 4));
        let (in_a_row, good, after_it) = (1 + 2 + 4, 2 * RESTART_BACKOFF.1.as_secs(), 1);
        assert_eq!(since.elapsed().as_secs(), in_a_row + good + after_it);
    }
}
