//! A deadline that moves while a large entry or a snapshot is on its way between members.
//!
//! The log keeps its order, so on a slow link every write waits for the large one before it. That is slow, not a failure.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::transport::link::Links;

/// After the last progress: time for the rest of the transfer, a sync and the answer.
const AFTER_PROGRESS: Duration = Duration::from_secs(5);
/// The largest command reaches four followers at 1 Mbit/s in half of this.
const EXTENSION_MAX: Duration = Duration::from_secs(300);

pub struct Deadline {
    links: Links,
    earliest: Instant,
    latest: Option<Instant>,
}

impl Deadline {
    pub fn after(within: Duration, links: &Links) -> Deadline {
        let earliest = Instant::now() + within;
        Deadline { links: links.clone(), earliest, latest: Some(earliest + EXTENSION_MAX) }
    }

    /// Moves for as long as there is progress.
    pub fn without_limit(self) -> Deadline {
        Deadline { latest: None, ..self }
    }

    fn at(&self) -> Instant {
        if Instant::now() < self.earliest {
            return self.earliest;
        }
        let moved = self.links.transferred_at().map_or(self.earliest, |at| at + AFTER_PROGRESS);
        self.latest.map_or(moved, |latest| moved.min(latest))
    }

    pub fn has_passed(&self) -> bool {
        Instant::now() >= self.at()
    }

    /// The result of `future`; none when the deadline passes first.
    pub async fn run<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let passed = async {
            while !self.has_passed() {
                sleep_until(self.at()).await;
            }
        };
        tokio::select! { biased;
            result = future => Some(result),
            () = passed => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use state_machine::MemberId;

    use super::*;
    use crate::transport::link::ProbeResponse;

    /// How long a deadline of ten seconds lasts while the leader reports a transfer for so many seconds.
    async fn lasts(transfer_secs: u64) -> u64 {
        let (links, start) = (Links::default(), Instant::now());
        let deadline = Deadline::after(Duration::from_secs(10), &links);
        let transfer = async {
            for _ in 0..transfer_secs {
                tokio::time::sleep(Duration::from_secs(1)).await;
                let response = ProbeResponse { transferring: true, ..ProbeResponse::default() };
                links.with(MemberId(1), |link| link.answered(Duration::ZERO, Some(response)));
            }
            pending::<()>().await;
        };
        assert_eq!(deadline.run(transfer).await, None);
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn deadline_moves_with_progress_up_to_a_limit() {
        assert_eq!([lasts(0).await, lasts(2).await, lasts(60).await, lasts(1000).await], [10, 10, 65, 310]);
    }
}
