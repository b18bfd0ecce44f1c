//! Bounds the read indexes that a member asks for. Strangers cause reads, and each costs the leader a round of
//! heartbeats.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Semaphore;

/// So many requests run at once. Further readers wait, and share a result.
const REQUESTS_AT_ONCE: usize = 8;

/// The requests of one member.
pub struct SharedReads {
    turns: Semaphore,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    begun: u64,
    /// The number of the latest request that has succeeded, and its index.
    answered: (u64, u64),
}

impl Default for SharedReads {
    fn default() -> SharedReads {
        SharedReads { turns: Semaphore::new(REQUESTS_AT_ONCE), progress: Mutex::default() }
    }
}

impl SharedReads {
    /// The index from `request`, or from another request that began after this call. An earlier one could miss a write.
    pub async fn index<E>(&self, request: impl Future<Output = Result<u64, E>>) -> Result<u64, E> {
        let earlier = self.progress().begun;
        let _turn = self.turns.acquire().await;
        let number = {
            let mut progress = self.progress();
            if progress.answered.0 > earlier {
                return Ok(progress.answered.1);
            }
            progress.begun += 1;
            progress.begun
        };
        let index = request.await?;
        let mut progress = self.progress();
        progress.answered = progress.answered.max((number, index));
        Ok(index)
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, time::Duration};

    use futures::future::join_all;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn many_readers_cause_few_requests_and_none_gets_an_index_from_before_its_call() {
        let (reads, requests, start) = (SharedReads::default(), Cell::new(0), Instant::now());
        // One entry is committed in each millisecond.
        let committed = || start.elapsed().as_millis() as u64;
        let read = async |reader: u64| {
            sleep(Duration::from_millis(reader / 10)).await;
            let called_at = committed();
            let request = async {
                let (number, index) = (requests.replace(requests.get() + 1), committed());
                sleep(Duration::from_millis(60 + number % 5 * 10)).await;
                if number % 7 == 0 { Err(()) } else { Ok(index) }
            };
            let index = reads.index(request).await.ok()?;
            assert!(index >= called_at && committed() - called_at < 400, "{index} {called_at} {}", committed());
            Some(index)
        };
        let answered = join_all((0..10_000).map(read)).await.into_iter().flatten().count();
        assert!(requests.get() < 160 && answered > 9_970, "{} {answered}", requests.get());
    }
}
