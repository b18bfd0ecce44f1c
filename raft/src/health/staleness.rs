//! For how long this member has lacked entries that another one has applied, whatever the reason.
//!
//! The member that has applied the most is never stale, so a fault that all members share makes none of them stale.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// A member that is behind for this long must not serve clients. Lost packets delay an entry for less.
pub const STALE_AFTER: Duration = Duration::from_secs(5);
/// Beyond these, one mark stands for all the newer ones.
const MARKS_MAX: usize = 256;

/// Log indexes that others have applied, each with when that became known; ascending.
#[derive(Default)]
pub struct Staleness(VecDeque<(u64, Instant)>);

impl Staleness {
    pub fn note_applied_elsewhere(&mut self, index: u64) {
        if self.0.back().is_none_or(|(newest, _)| *newest < index) {
            let replaced = if self.0.len() == MARKS_MAX { self.0.pop_back() } else { None };
            self.0.push_back((index, replaced.map_or_else(Instant::now, |(_, at)| at)));
        }
    }

    /// Zero if this member had applied as much when it last looked.
    pub fn newest(&self) -> u64 {
        self.0.back().map_or(0, |(index, _)| *index)
    }

    pub fn behind_for(&mut self, applied: u64) -> Duration {
        while self.0.pop_front_if(|(index, _)| *index <= applied).is_some() {}
        self.0.front().map(|(_, at)| at.elapsed()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_age_of_the_oldest_missing_entry_counts_and_not_their_number() {
        let (mut staleness, second) = (Staleness::default(), Duration::from_secs(1));
        for round in 1..=20 {
            staleness.note_applied_elsewhere(round * 50_000);
            tokio::time::advance(second).await;
            assert_eq!(staleness.behind_for((round - 1) * 50_000), second);
        }
        tokio::time::advance(second * 9).await;
        staleness.note_applied_elsewhere(1_000_000);
        assert_eq!(staleness.behind_for(999_999), second * 10);
        assert_eq!(staleness.behind_for(1_000_000), Duration::ZERO);
    }
}
