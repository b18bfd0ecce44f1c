//! The clock of the Raft engine, which runs slower on a slower network.
//!
//! openraft copies its timeouts when it starts, but reads the time only through its runtime (runtime.rs). So it is always
//! configured with [`Timing::lan`], and a clock at half speed doubles heartbeat interval, election timeout and lease
//! together, at once and without a write. Safety does not depend on any of them: reads are confirmed by a quorum.

use std::{
    cmp::Ordering,
    ops::{Add, AddAssign, Sub, SubAssign},
    time::Duration,
};

use tokio::{sync::watch, task::futures::TaskLocalFuture, time::Instant};

use crate::interface::options::Timing;

tokio::task_local! {
    /// openraft's runtime has no `self`, and a process may run several members.
    static CURRENT: EngineClock;
}

/// One member's clock. Cheap to clone.
#[derive(Clone)]
pub struct EngineClock(watch::Sender<Rate>);

#[derive(Clone, Copy)]
struct Rate {
    timing: Timing,
    /// When the timing was set.
    since: EngineInstant,
}

impl Rate {
    fn now(&self) -> EngineInstant {
        let real = Instant::now();
        let passed = (real - self.since.real) * Timing::lan().election_min_ms as u32 / self.divisor();
        EngineInstant { engine: self.since.engine + passed, real }
    }

    fn divisor(&self) -> u32 {
        self.timing.election_min_ms.clamp(1, u32::MAX.into()) as u32
    }
}

impl EngineClock {
    pub fn new(timing: Timing) -> EngineClock {
        EngineClock(watch::Sender::new(Rate { timing, since: EngineInstant::from(Instant::now()) }))
    }

    /// The engine's timeouts in real time.
    pub fn timing(&self) -> Timing {
        self.0.borrow().timing
    }

    pub fn set_timing(&self, timing: Timing) {
        if self.timing() != timing {
            self.0.send_modify(|rate| *rate = Rate { timing, since: rate.now() });
        }
    }

    /// Code of the engine in `future`, and the tasks it spawns, read this clock.
    pub fn scope<F: Future>(&self, future: F) -> TaskLocalFuture<EngineClock, F> {
        CURRENT.scope(self.clone(), future)
    }

    pub fn sync_scope<T>(&self, call: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self.clone(), call)
    }
}

/// The current task's clock. Reads compare its readings, so tests fail where a task has none.
fn current() -> EngineClock {
    CURRENT.try_with(Clone::clone).unwrap_or_else(|error| {
        debug_assert!(false, "openraft runs outside the scope of its clock: {error}");
        EngineClock::new(Timing::lan())
    })
}

/// Passes the current task's clock on to a new task.
pub fn inherit<F: Future>(future: F) -> TaskLocalFuture<EngineClock, F> {
    current().scope(future)
}

/// Ends when the current task's clock reads `until`, however its rate changes meanwhile.
pub fn sleep_until(until: EngineInstant) -> impl Future<Output = ()> {
    let clock = current();
    async move {
        let mut rates = clock.0.subscribe();
        loop {
            let rate = *rates.borrow_and_update();
            let now = rate.now();
            if now >= until {
                return;
            }
            let left = (until - now).saturating_mul(rate.divisor()) / Timing::lan().election_min_ms as u32;
            // Rounding must not leave a remainder that takes no time.
            _ = tokio::time::timeout(left.max(Duration::from_micros(1)), rates.changed()).await;
        }
    }
}

/// A reading of the engine's clock.
#[derive(Clone, Copy, Debug)]
pub struct EngineInstant {
    engine: Instant,
    /// When it was taken; takes no part in comparisons.
    real: Instant,
}

impl EngineInstant {
    pub fn real(self) -> Instant {
        self.real
    }
}

impl From<Instant> for EngineInstant {
    fn from(real: Instant) -> EngineInstant {
        EngineInstant { engine: real, real }
    }
}

impl openraft::Instant for EngineInstant {
    fn now() -> EngineInstant {
        current().0.borrow().now()
    }

    fn checked_add(&self, span: Duration) -> Option<EngineInstant> {
        Some(EngineInstant { engine: self.engine.checked_add(span)?, ..*self })
    }

    fn checked_sub(&self, span: Duration) -> Option<EngineInstant> {
        Some(EngineInstant { engine: self.engine.checked_sub(span)?, ..*self })
    }
}

impl Ord for EngineInstant {
    fn cmp(&self, other: &EngineInstant) -> Ordering {
        self.engine.cmp(&other.engine)
    }
}

impl PartialOrd for EngineInstant {
    fn partial_cmp(&self, other: &EngineInstant) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for EngineInstant {
    fn eq(&self, other: &EngineInstant) -> bool {
        self.engine == other.engine
    }
}

impl Eq for EngineInstant {}

impl Add<Duration> for EngineInstant {
    type Output = EngineInstant;
    fn add(self, span: Duration) -> EngineInstant {
        EngineInstant { engine: self.engine + span, ..self }
    }
}

impl Sub<Duration> for EngineInstant {
    type Output = EngineInstant;
    fn sub(self, span: Duration) -> EngineInstant {
        EngineInstant { engine: self.engine - span, ..self }
    }
}

impl Sub for EngineInstant {
    type Output = Duration;
    fn sub(self, earlier: EngineInstant) -> Duration {
        self.engine.saturating_duration_since(earlier.engine)
    }
}

impl AddAssign<Duration> for EngineInstant {
    fn add_assign(&mut self, span: Duration) {
        self.engine += span;
    }
}

impl SubAssign<Duration> for EngineInstant {
    fn sub_assign(&mut self, span: Duration) {
        self.engine -= span;
    }
}

#[cfg(test)]
mod tests {
    use openraft::{AsyncRuntime, Instant as _};

    use super::*;
    use crate::runtime::SeededRuntime;

    #[tokio::test(start_paused = true)]
    async fn clock_slows_down_without_a_jump_and_spawned_tasks_inherit_it() {
        let (clock, second) = (EngineClock::new(Timing::lan()), Duration::from_secs(1));
        let start = clock.sync_scope(EngineInstant::now);
        tokio::time::advance(second).await;
        clock.set_timing(Timing::cautious());
        assert_eq!(clock.sync_scope(EngineInstant::now) - start, second);

        let task = clock.sync_scope(|| {
            SeededRuntime::spawn(async move {
                SeededRuntime::sleep(second).await;
                EngineInstant::now()
            })
        });
        let end = task.await.unwrap();
        assert_eq!((end - start, end.real() - start.real()), (second * 2, second * 3));
    }

    #[tokio::test(start_paused = true)]
    async fn timeout_follows_a_change_of_the_rate() {
        let second = Duration::from_secs(1);
        for (first, then, lasts_ms) in
            [(Timing::lan(), Timing::cautious(), 3000), (Timing::cautious(), Timing::lan(), 2500)]
        {
            let (clock, start) = (EngineClock::new(first), Instant::now());
            let timeout = clock.sync_scope(|| SeededRuntime::timeout(second * 2, std::future::pending::<()>()));
            let change = async {
                tokio::time::sleep(second).await;
                clock.set_timing(then);
            };
            assert!(tokio::join!(timeout, change).0.is_err());
            assert_eq!(start.elapsed().as_millis(), lasts_ms);
        }
    }

    #[test]
    #[should_panic(expected = "outside the scope of its clock")]
    fn reading_the_time_without_a_clock_fails() {
        EngineInstant::now();
    }
}
