//! A budget of bytes for the requests that are under way.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use super::Source;

/// For all sources of a budget.
pub const TOTAL_BYTES_MAX: usize = 32 << 20;
/// For one of them. A thousand machines behind one address can wait for their logins with it.
pub const SOURCE_BYTES_MAX: usize = 16 << 20;
/// A source that has no more than this is served from a reserve when others have used up the budget.
pub const SMALL_BYTES_MAX: usize = 64 << 10;
/// That reserve, for strangers. Nodes and keys are only so many.
pub const RESERVE_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct MemoryBudget(Mutex<Held>);

#[derive(Default)]
struct Held {
    total: usize,
    by_source: BTreeMap<Source, usize>,
}

/// The bytes of one request; returned when it is dropped.
pub(super) struct Lease {
    budget: Arc<MemoryBudget>,
    pub source: Source,
    pub bytes: usize,
}

impl MemoryBudget {
    fn held(&self) -> MutexGuard<'_, Held> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lease {
    pub fn new(budget: &Arc<MemoryBudget>, source: Source) -> Lease {
        Lease { budget: budget.clone(), source, bytes: 0 }
    }

    /// On a refusal, whether the source has more than a small share.
    pub fn grow(&mut self, bytes: usize) -> Result<(), bool> {
        let mut held = self.budget.held();
        let (own, total) = (held.by_source.get(&self.source).unwrap_or(&0) + bytes, held.total + bytes);
        let fits = match own <= SMALL_BYTES_MAX {
            true => total <= TOTAL_BYTES_MAX + RESERVE_BYTES || !matches!(self.source, Source::Address(_)),
            false => own <= SOURCE_BYTES_MAX && total <= TOTAL_BYTES_MAX,
        };
        if !fits {
            return Err(own > SMALL_BYTES_MAX);
        }
        held.by_source.insert(self.source, own);
        held.total = total;
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let mut held = self.budget.held();
        held.total -= self.bytes;
        let left = held.by_source.remove(&self.source).unwrap_or_default() - self.bytes;
        held.by_source.extend((left > 0).then_some((self.source, left)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_sources_leave_room_for_small_ones_and_all_together_are_bounded() {
        let budget = Arc::default();
        let fill = |host: u32, bytes: usize, times: usize| {
            let mut lease = Lease::new(&budget, Source::Address(std::net::Ipv4Addr::from(host).into()));
            (0..times).for_each(|_| _ = lease.grow(bytes));
            lease
        };
        let large = Vec::from_iter((0..10).map(|host| fill(host, 1 << 20, 100)));
        assert_eq!(large[0].bytes, SOURCE_BYTES_MAX);
        assert_eq!(budget.held().total, TOTAL_BYTES_MAX);
        let small = Vec::from_iter((10..1_000).map(|host| fill(host, SMALL_BYTES_MAX, 2)));
        assert_eq!(small[0].bytes, SMALL_BYTES_MAX);
        assert_eq!(budget.held().total, TOTAL_BYTES_MAX + RESERVE_BYTES);
        drop((large, small));
        assert!(budget.held().total == 0 && budget.held().by_source.is_empty());
    }
}
