//! The clock of the Raft engine, which runs slower on a slower network.
//!
//! openraft copies its timeouts when it starts, but reads the time only through its runtime (runtime.rs). So it is always
//! configured with [`Timing::lan`], and a clock at half speed doubles heartbeat interval, election timeout and lease
//! together, at once and without a write. Safety does not depend on any of them: reads are confirmed by a quorum.

use std::{
    cmp::Ordering,
    ops::{Add, AddAssign, Sub, SubAssign},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use tokio::{task::futures::TaskLocalFuture, time::Instant};

use crate::interface::options::Timing;

tokio::task_local! {
    /// openraft's runtime has no `self`, and a process may run several members. None: real time.
    static CURRENT: Option<EngineClock>;
}

/// One member's clock. Cheap to clone.
#[derive(Clone)]
pub struct EngineClock(Arc<Mutex<Rate>>);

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
        EngineClock(Arc::new(Mutex::new(Rate { timing, since: EngineInstant::from(Instant::now()) })))
    }

    fn rate(&self) -> MutexGuard<'_, Rate> {
        self.0.lock().expect("nobody panics while holding the rate")
    }

    /// The engine's timeouts in real time.
    pub fn timing(&self) -> Timing {
        self.rate().timing
    }

    pub fn set_timing(&self, timing: Timing) {
        let mut rate = self.rate();
        if rate.timing != timing {
            *rate = Rate { timing, since: rate.now() };
        }
    }

    /// Code of the engine in `future`, and the tasks it spawns, read this clock.
    pub fn scope<F: Future>(&self, future: F) -> TaskLocalFuture<Option<EngineClock>, F> {
        CURRENT.scope(Some(self.clone()), future)
    }

    pub fn sync_scope<T>(&self, call: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(Some(self.clone()), call)
    }
}

/// Passes the current task's clock on to a new task.
pub fn inherit<F: Future>(future: F) -> TaskLocalFuture<Option<EngineClock>, F> {
    CURRENT.scope(CURRENT.try_with(Clone::clone).ok().flatten(), future)
}

fn with_rate<T>(read: impl FnOnce(&Rate) -> T) -> Option<T> {
    CURRENT.try_with(|clock| clock.as_ref().map(|clock| read(&clock.rate()))).ok().flatten()
}

/// How long a span of the engine's time really takes at the current rate.
pub fn real_span(span: Duration) -> Duration {
    with_rate(|rate| span.saturating_mul(rate.divisor()) / Timing::lan().election_min_ms as u32).unwrap_or(span)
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
        with_rate(Rate::now).unwrap_or_else(|| Instant::now().into())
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
}
