//! tokio with a seedable random number generator and a clock of its own (runtime/clock.rs): the same type in production and in simulation.
//!
//! openraft needs random numbers for election timeouts, only through [`AsyncRuntime::thread_rng`]. A simulation runs on one thread, so a generator of that thread, seeded once, makes
//! everything repeatable. In a simulating process, random numbers from the operating system are refused: they would
//! silently make the seed meaningless.

pub(crate) mod clock;
pub(crate) mod cluster_clock;
pub mod drills;
pub(crate) mod task_group;

use std::{
    cell::RefCell,
    future::Future,
    io,
    pin::Pin,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, Either, Map, Select, select},
};
use openraft_rt::{AsyncRuntime, Instant as _, OptionalSend};
use openraft_rt_tokio::TokioRuntime;
use rand::{Rng, SeedableRng, rngs::SmallRng};

use crate::runtime::clock::{EngineInstant, inherit};

static SIMULATED: AtomicBool = AtomicBool::new(false);

thread_local! {
    static THREAD_RNG: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

/// Turns this process into a simulation and seeds the random numbers of this thread. On a thread without a seed they
/// panic from then on.
pub fn seed_thread(seed: u64) {
    SIMULATED.store(true, Ordering::SeqCst);
    THREAD_RNG.with(|rng| *rng.borrow_mut() = Some(SmallRng::seed_from_u64(seed)));
}

fn random_u64() -> u64 {
    THREAD_RNG.with(|rng| match &mut *rng.borrow_mut() {
        Some(rng) => rng.next_u64(),
        None => {
            assert!(
                !SIMULATED.load(Ordering::SeqCst),
                "this process is a simulation and this thread has no seed: call raft::runtime::seed_thread"
            );
            world::real::entropy().u64()
        }
    })
}

type Sleep = BoxFuture<'static, ()>;
type First<R, F> = Either<(R, Sleep), ((), Pin<Box<F>>)>;

/// The error of a timeout.
#[derive(Debug, thiserror::Error)]
#[error("the deadline has passed")]
pub struct Elapsed;

/// openraft's runtime: tokio, except for the random numbers and the time.
#[derive(Debug)]
pub struct SeededRuntime(TokioRuntime);

impl AsyncRuntime for SeededRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = EngineInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, F: Future<Output = R> + OptionalSend> =
        Map<Select<Pin<Box<F>>, Sleep>, fn(First<R, F>) -> Result<R, Elapsed>>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<F>(future: F) -> Self::JoinHandle<F::Output>
    where
        F: Future + OptionalSend + 'static,
        F::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(inherit(future))
    }

    fn sleep(span: Duration) -> Self::Sleep {
        Self::sleep_until(EngineInstant::now() + span)
    }

    fn sleep_until(until: Self::Instant) -> Self::Sleep {
        clock::sleep_until(until).boxed()
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(span: Duration, future: F) -> Self::Timeout<R, F> {
        Self::timeout_at(EngineInstant::now() + span, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(at: Self::Instant, future: F) -> Self::Timeout<R, F> {
        select(Box::pin(future), Self::sleep_until(at)).map(|first| match first {
            Either::Left((result, _)) => Ok(result),
            Either::Right(_) => Err(Elapsed),
        })
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(random_u64())
    }

    fn new(threads: usize) -> SeededRuntime {
        SeededRuntime(TokioRuntime::new(threads))
    }

    fn block_on<F, R>(&mut self, future: F) -> R
    where
        F: Future<Output = R>,
    {
        self.0.block_on(future)
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        TokioRuntime::spawn_blocking(work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_gives_same_numbers() {
        let draw = || {
            THREAD_RNG.with(|rng| *rng.borrow_mut() = Some(SmallRng::seed_from_u64(7)));
            [SeededRuntime::thread_rng().next_u64(), SeededRuntime::thread_rng().next_u64()]
        };
        let (first, second) = (draw(), draw());
        THREAD_RNG.with(|rng| *rng.borrow_mut() = None);
        assert_eq!(first, second);
        assert_ne!(first[0], first[1]);
    }
}
