//! Runs long computations so that maps and heartbeats keep their threads.

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::Semaphore,
};

/// For work that grows with the pairs of nodes, and in the worst case takes seconds.
pub static LONG: Queue = Queue::new();
/// For work that grows with the nodes or the policy.
pub static SHORT: Queue = Queue::new();

/// Runs one computation at a time.
pub struct Queue(Semaphore);

impl Queue {
    #[expect(clippy::new_without_default, reason = "only statics are created")]
    pub const fn new() -> Queue {
        Queue(Semaphore::const_new(1))
    }

    pub async fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        // The simulation has one thread.
        if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
            return work();
        }
        let _turn = self.0.acquire().await;
        tokio::task::block_in_place(work)
    }
}
