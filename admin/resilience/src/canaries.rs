//! Clients that write and read all the time while faults are injected, and the log of what they were answered.
//!
//! Each has a home member. Every write has a unique name; without an answer it is unknown whether it was applied.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use crate::{Operation, OperationKind, Through};

/// How long a client uses another member before it returns.
const AWAY: Duration = Duration::from_secs(1);
/// Pause after a failure: refused connections fail at once.
const PAUSE: Duration = Duration::from_millis(10);
/// Between two looks at the log.
const LOOK: Duration = Duration::from_millis(2);

/// A member as one test client reaches it.
pub trait TestMember: Send + 'static {
    /// Writes or registers this name, or looks for it with a linearizable read; returns whether it is there.
    fn run(&mut self, kind: OperationKind, name: &str) -> impl Future<Output = Result<bool, String>> + Send;
}

/// What all clients do together.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    pub writers_per_member: usize,
    pub writes_per_second: u64,
    pub reads_per_second: u64,
    pub registrations_per_second: u64,
    /// After an error a client uses another member for a while, as real ones do; otherwise it stays at its own.
    pub failover: bool,
}

/// The operations of all clients, in the order of their answers.
#[derive(Clone)]
pub struct OperationLog {
    begun: Instant,
    operations: Arc<Mutex<Vec<Operation>>>,
}

impl OperationLog {
    /// An empty one; its time begins now.
    pub fn begin() -> OperationLog {
        OperationLog { begun: Instant::now(), operations: Arc::default() }
    }

    /// Microseconds since it began.
    pub fn now(&self) -> u64 {
        self.begun.elapsed().as_micros() as u64
    }

    /// Everything so far.
    pub fn operations(&self) -> MutexGuard<'_, Vec<Operation>> {
        self.operations.lock().expect("no panic while locked")
    }

    /// Adds an operation that was answered now: `Ok(false)` is a read that did not find what was acknowledged.
    pub fn record(&self, kind: OperationKind, via: usize, begun: u64, name: &str, result: Result<bool, String>) {
        let (ok, stale) = (result == Ok(true), result == Ok(false));
        let why = result.err().or_else(|| stale.then(|| format!("{name} was acknowledged and not found")));
        let serial = if kind == OperationKind::Write { name.to_owned() } else { String::new() };
        let mut operations = self.operations();
        let answered = self.now();
        operations.push(Operation { kind, via, begun, answered, ok, stale, serial, why: why.unwrap_or_default() });
    }

    /// The newest acknowledged write.
    pub fn newest(&self) -> Option<String> {
        let operations = self.operations();
        let newest = operations.iter().rev().find(|op| op.kind == OperationKind::Write && op.ok);
        newest.map(|op| op.serial.clone())
    }

    /// How many operations of a kind succeeded.
    pub fn count(&self, kind: OperationKind) -> usize {
        self.operations().iter().filter(|op| op.kind == kind && op.ok).count()
    }

    /// How many reads lacked what had been acknowledged before.
    pub fn stale(&self) -> usize {
        self.operations().iter().filter(|op| op.stale).count()
    }

    /// Waits for the first answer to a write that began after `since`; none in time: nothing.
    pub async fn wait_for_write(&self, since: u64, through: Through, within: Duration) -> Option<u64> {
        let deadline = Instant::now() + within;
        while Instant::now() < deadline {
            {
                let operations = self.operations();
                let recent = operations.iter().rev().take_while(|op| op.answered >= since);
                let written = recent.filter(|op| {
                    op.kind == OperationKind::Write && op.ok && op.begun >= since && through.includes(op.via)
                });
                if let Some(first) = written.last() {
                    return Some(first.answered);
                }
            }
            sleep(LOOK).await;
        }
        None
    }
}

/// The test clients of a cluster; dropping this stops them.
pub struct Canaries {
    pub log: OperationLog,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Canaries {
    /// Names begin with `prefix`. `connect` makes a client for one member; it should dial with its first call.
    pub fn start<M: TestMember>(prefix: &str, members: usize, load: Load, connect: impl Fn(usize) -> M) -> Canaries {
        let mut canaries =
            Canaries { log: OperationLog::begin(), stop: watch::Sender::new(false), tasks: JoinSet::new() };
        for (kind, clients, rate) in [
            (OperationKind::Write, members * load.writers_per_member, load.writes_per_second),
            (OperationKind::Read, members, load.reads_per_second),
            (OperationKind::Register, 1, load.registrations_per_second),
        ] {
            for number in (0..clients).filter(|_| rate > 0) {
                let every = Duration::from_micros(1_000_000 * clients as u64 / rate);
                let canary = Canary {
                    members: (0..members).map(&connect).collect(),
                    prefix: prefix.into(),
                    kind,
                    number,
                    failover: load.failover,
                };
                canaries.add(|log, stop| canary.work(every, clients, log, stop));
            }
        }
        canaries
    }

    /// Another task, which ends when the receiver changes.
    pub fn add<F>(&mut self, task: impl FnOnce(OperationLog, watch::Receiver<bool>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.spawn(task(self.log.clone(), self.stop.subscribe()));
    }

    /// Lets each finish its current operation.
    pub async fn stop(mut self) -> OperationLog {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
        self.log
    }
}

/// One client.
struct Canary<M> {
    members: Vec<M>,
    prefix: String,
    kind: OperationKind,
    number: usize,
    failover: bool,
}

impl<M: TestMember> Canary<M> {
    async fn work(mut self, every: Duration, clients: usize, log: OperationLog, mut stop: watch::Receiver<bool>) {
        // Spread over the interval, so that they do not start at the same moment.
        sleep(every.mul_f64(self.number as f64 / clients as f64)).await;
        let mut pace = interval(every);
        // They stay spread after an outage that has held them all up.
        pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let home = self.number % self.members.len();
        let (mut at, mut left_home) = (home, None::<Instant>);
        for serial in 0_u64.. {
            tokio::select! { biased;
                _ = stop.changed() => return,
                _ = pace.tick() => {}
            }
            if left_home.is_some_and(|left| left.elapsed() >= AWAY) {
                (at, left_home) = (home, None);
            }
            let own = format!("{}{}-{serial}", self.prefix, self.number);
            // Nodes need an owner and reads something to find: both begin after the first write.
            let name = match (self.kind, log.newest()) {
                (OperationKind::Write, _) | (OperationKind::Register, Some(_)) => own,
                (OperationKind::Read, Some(newest)) => newest,
                (_, None) => continue,
            };
            let begun = log.now();
            let result = self.members[at].run(self.kind, &name).await;
            let is_done = result == Ok(true);
            log.record(self.kind, at, begun, &name, result);
            if !is_done {
                if self.failover {
                    at = (at + 1) % self.members.len();
                    left_home.get_or_insert_with(Instant::now);
                }
                sleep(PAUSE).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// A member in memory: it is down, or it knows what was written anywhere.
    struct FakeMember {
        is_down: bool,
        is_old: bool,
        names: Arc<Mutex<BTreeSet<String>>>,
    }

    impl TestMember for FakeMember {
        async fn run(&mut self, kind: OperationKind, name: &str) -> Result<bool, String> {
            sleep(Duration::from_millis(1)).await;
            let mut names = self.names.lock().unwrap();
            match kind {
                _ if self.is_down => Err("refused".into()),
                OperationKind::Read => Ok(names.contains(name) && !self.is_old),
                OperationKind::Write => Ok(names.insert(name.into())),
                OperationKind::Register => Ok(true),
            }
        }
    }

    async fn operations(failover: bool, down: Option<usize>, old: Option<usize>) -> Vec<Operation> {
        let names = Arc::default();
        let load = Load {
            writers_per_member: 1,
            writes_per_second: 90,
            reads_per_second: 30,
            registrations_per_second: 1,
            failover,
        };
        let connect = |member| FakeMember {
            is_down: Some(member) == down,
            is_old: Some(member) == old,
            names: Arc::clone(&names),
        };
        let canaries = Canaries::start("t-", 3, load, connect);
        let written = canaries.log.wait_for_write(0, Through::Only(2), Duration::from_secs(5)).await;
        assert!(written.is_some());
        sleep(Duration::from_secs(5)).await;
        let log = canaries.stop().await;
        let operations = log.operations().clone();
        assert!(operations.is_sorted_by_key(|op| op.answered));
        operations
    }

    #[tokio::test(start_paused = true)]
    async fn clients_write_read_and_register_at_their_rates() {
        let operations = operations(false, None, None).await;
        assert_eq!(operations.iter().find(|op| !op.ok), None);
        for (kind, least) in [(OperationKind::Write, 440), (OperationKind::Read, 140), (OperationKind::Register, 4)] {
            let count = operations.iter().filter(|op| op.kind == kind).count();
            assert!((least..least + 40).contains(&count), "{kind:?}: {count}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_leaves_a_member_that_is_down_and_returns() {
        let through_down = |operations: &[Operation]| operations.iter().filter(|op| op.via == 0).count();
        let (stay, leave) = (operations(false, Some(0), None).await, operations(true, Some(0), None).await);
        assert!(stay.iter().all(|op| op.ok == (op.via != 0)));
        // Once a second each of its writer, its reader and the one that registers.
        assert!((8..=20).contains(&through_down(&leave)), "{}", through_down(&leave));
        assert!(through_down(&stay) > 100);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_that_lacks_an_acknowledged_write_is_stale() {
        let operations = operations(false, None, Some(1)).await;
        assert!(operations.iter().any(|op| op.stale));
        assert!(operations.iter().all(|op| op.stale == (op.kind == OperationKind::Read && op.via == 1)));
    }
}
