//! Tasks of one member, which end together.

use std::{future::Future, panic::AssertUnwindSafe, time::Duration};

use futures::FutureExt;
use tokio::runtime::Handle;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::interface::fatal::{Fatal, FatalSignal};

/// Spawns tasks that end together. Cheap to clone.
#[derive(Clone)]
pub struct TaskGroup {
    handle: Handle,
    stop: CancellationToken,
    tracker: TaskTracker,
}

impl TaskGroup {
    /// A new group on the current runtime.
    pub fn here() -> TaskGroup {
        TaskGroup { handle: Handle::current(), stop: CancellationToken::new(), tracker: TaskTracker::new() }
    }

    /// Runs `task` until it ends or the group does.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.clone();
        let guarded = async move {
            tokio::select! { biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        };
        self.tracker.spawn_on(guarded, &self.handle);
    }

    /// Ends all tasks at their next step.
    pub fn stop(&self) {
        self.stop.cancel();
        self.tracker.close();
    }

    /// Whether the group was told to end.
    pub fn is_stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Waits until all tasks have ended, with a timeout.
    pub async fn ended(&self, at_most: Duration) {
        if tokio::time::timeout(at_most, self.tracker.wait()).await.is_err() {
            tracing::warn!(left = self.tracker.len(), "Raft tasks did not stop in time");
        }
    }
}

/// Runs a task that the member depends on. If it panics, the failure is reported to `fatal` and the process ends and
/// restarts: a member without one of its tasks would be broken without anyone noticing.
pub async fn vital(what: &str, fatal: &FatalSignal, task: impl Future<Output = ()>) {
    // Its data is only used for the shutdown afterwards.
    if AssertUnwindSafe(task).catch_unwind().await.is_err() {
        fatal.report(Fatal::Failed(format!(
            "its task \"{what}\" panicked, which is a bug; the process restarts; please report the preceding log lines"
        )));
    }
}

/// hyper and tonic spawn their connections here.
impl<F> hyper::rt::Executor<F> for TaskGroup
where
    F: Future + Send + 'static,
    F::Output: Send,
{
    fn execute(&self, task: F) {
        self.spawn(async move {
            task.await;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn panic_of_a_vital_task_is_fatal() {
        let fatal = FatalSignal::default();
        vital("quiet", &fatal, async {}).await;
        assert_eq!(fatal.get(), None);
        vital("loud", &fatal, async { panic!("on purpose") }).await;
        assert!(matches!(fatal.wait().await, Fatal::Failed(why) if why.contains("\"loud\" panicked")));
    }
}
