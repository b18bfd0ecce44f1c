//! Fault injection for drills, with timers that end every fault.
//!
//! Only members whose configuration allows it take part. A driver opens a *session*, which it must renew, and injects
//! faults into it, each with a duration. The member itself enforces both times: a driver that dies or is cut off leaves
//! no fault behind. No fault loses acknowledged data: connections stall as on a broken cable, syncs take longer, the
//! disk is reported full before anything is written, the process ends as by `kill -9`.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Waker},
    time::Duration,
};

use state_machine::MemberId;
use tokio::time::Instant;

use crate::runtime::task_group::TaskGroup;

/// A session ends at most this long after the driver's last request.
pub const SESSION_MAX: Duration = Duration::from_secs(60);
/// No fault lasts longer.
pub const FAULT_MAX: Duration = Duration::from_secs(300);
/// Longest delay of a sync.
pub const SLOW_MAX: Duration = Duration::from_secs(10);
/// Delay before the process ends or vanishes, so that the response can be sent.
pub const CRASH_AFTER: Duration = Duration::from_millis(50);

/// A fault of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The process ends at once, as by `kill -9`; its supervisor restarts it.
    Crash,
    /// No traffic from and to these members; empty: all of them.
    Cut(BTreeSet<MemberId>),
    /// No traffic from and to members and clients, and no connection is closed. The driver cannot reach the member
    /// either, so the session lasts as long as this fault.
    Vanish,
    /// Adds this delay to every sync.
    SlowDisk(Duration),
    /// The disk is reported full.
    FullDisk,
}

impl Fault {
    /// `crash`, `cut`, `vanish`, `slow-disk` or `full-disk`.
    pub fn name(&self) -> &'static str {
        match self {
            Fault::Crash => "crash",
            Fault::Cut(_) => "cut",
            Fault::Vanish => "vanish",
            Fault::SlowDisk(_) => "slow-disk",
            Fault::FullDisk => "full-disk",
        }
    }
}

/// Why a drill request was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DrillError {
    #[error("drills are disabled on this member; set cluster.drills: true in its configuration and restart it")]
    Forbidden,
    #[error(
        "drill {id} by {by} is running on this member; wait for it to finish, or stop it: hsraft cluster drill stop"
    )]
    Busy { id: String, by: String },
    #[error("drill {0} is not running on this member: it has finished, or its session timed out")]
    NoSession(String),
    #[error("{0}")]
    Unfit(String),
}

/// The current session and its faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DrillView {
    pub allowed: bool,
    /// Id, driver, and remaining time unless renewed.
    pub session: Option<(String, String, Duration)>,
    /// Faults, and how long each still lasts.
    pub faults: Vec<(Fault, Duration)>,
}

/// Fault injection of one member. Cheap to clone.
#[derive(Clone, Default)]
pub struct DrillController(Option<Arc<Shared>>);

#[derive(Default)]
struct Shared {
    /// Whether there may be a fault; the only check while there is none.
    any: AtomicBool,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    session: Option<Session>,
    faults: Vec<(Fault, Instant)>,
    /// Tasks of stalled streams.
    wakers: Vec<Waker>,
}

struct Session {
    id: String,
    by: String,
    until: Instant,
}

impl Inner {
    /// Removes expired faults. Returns whether any was removed.
    fn expire(&mut self, now: Instant) -> bool {
        let before = self.faults.len();
        if self.session.as_ref().is_some_and(|session| session.until <= now) {
            let id = self.session.take().map(|session| session.id);
            tracing::warn!(drill = id, "drill session timed out; removing all faults");
        }
        if self.session.is_none() {
            self.faults.clear();
        }
        self.faults.retain(|(_, until)| *until > now);
        before != self.faults.len()
    }

    fn wake(&mut self) {
        self.wakers.drain(..).for_each(Waker::wake);
    }
}

impl DrillController {
    /// For a member that does not allow drills.
    pub fn forbidden() -> DrillController {
        DrillController(None)
    }

    /// For a member that allows drills.
    pub fn allowed() -> DrillController {
        DrillController(Some(Arc::default()))
    }

    pub fn is_allowed(&self) -> bool {
        self.0.is_some()
    }

    fn shared(&self) -> Result<&Arc<Shared>, DrillError> {
        self.0.as_ref().ok_or(DrillError::Forbidden)
    }

    /// Opens a session, or extends the one with this id to `within` from now.
    pub fn begin(&self, id: &str, by: &str, within: Duration) -> Result<(), DrillError> {
        if within.is_zero() || within > SESSION_MAX {
            return Err(DrillError::Unfit(format!(
                "a session can last at most {} s; renew it while the drill is running",
                SESSION_MAX.as_secs()
            )));
        }
        let mut inner = self.shared()?.now();
        let until = Instant::now() + within;
        match &mut inner.session {
            Some(session) if session.id == id => session.until = until,
            Some(Session { id, by, .. }) => return Err(DrillError::Busy { id: id.clone(), by: by.clone() }),
            none => {
                tracing::info!(drill = id, by, "drill started");
                *none = Some(Session { id: id.into(), by: by.into(), until });
            }
        }
        Ok(())
    }

    /// Injects a fault for a limited time, within a session. `tasks` are the member's.
    pub fn inject(&self, id: &str, fault: Fault, within: Duration, tasks: &TaskGroup) -> Result<(), DrillError> {
        let shared = self.shared()?;
        if within.is_zero() || within > FAULT_MAX {
            return Err(DrillError::Unfit(format!("a fault can last at most {} s", FAULT_MAX.as_secs())));
        }
        if matches!(fault, Fault::SlowDisk(by) if by > SLOW_MAX) {
            return Err(DrillError::Unfit(format!("a sync can be delayed by at most {} s", SLOW_MAX.as_secs())));
        }
        let mut inner = shared.now();
        inner.in_session(id)?;
        tracing::warn!(drill = id, fault = fault.name(), ?within, "injecting a fault for a drill");
        if fault == Fault::Crash {
            tasks.spawn(async {
                tokio::time::sleep(CRASH_AFTER).await;
                // No destructors and no flush, as after a power failure of the process.
                std::process::abort();
            });
            return Ok(());
        }
        let (shared, id) = (shared.clone(), id.to_owned());
        if fault == Fault::Vanish {
            tasks.spawn(async move {
                tokio::time::sleep(CRASH_AFTER).await;
                {
                    let mut inner = shared.now();
                    let Some(session) = inner.session.as_mut().filter(|session| session.id == id) else { return };
                    session.until += within;
                    shared.add(&mut inner, fault, within);
                }
                shared.watch().await;
            });
            return Ok(());
        }
        shared.add(&mut inner, fault, within);
        drop(inner);
        tasks.spawn(async move { shared.watch().await });
        Ok(())
    }

    /// Ends all faults; the session goes on.
    pub fn heal(&self, id: &str) -> Result<(), DrillError> {
        let mut inner = self.shared()?.now();
        inner.in_session(id)?;
        inner.faults.clear();
        tracing::info!(drill = id, "healed");
        inner.wake();
        Ok(())
    }

    /// Ends the session and all faults. An empty id ends whatever is under way.
    pub fn end(&self, id: &str) -> Result<(), DrillError> {
        let mut inner = self.shared()?.now();
        if id.is_empty() && inner.session.is_none() {
            return Ok(());
        }
        if !id.is_empty() {
            inner.in_session(id)?;
        }
        let drill = inner.session.take().map(|session| session.id);
        tracing::info!(drill, "drill ended");
        inner.faults.clear();
        inner.wake();
        Ok(())
    }

    /// What is under way.
    pub fn look(&self) -> DrillView {
        let Some(shared) = &self.0 else { return DrillView::default() };
        let now = Instant::now();
        let inner = shared.now();
        DrillView {
            allowed: true,
            session: inner.session.as_ref().map(|s| (s.id.clone(), s.by.clone(), s.until.duration_since(now))),
            faults: inner.faults.iter().map(|(fault, until)| (fault.clone(), until.duration_since(now))).collect(),
        }
    }

    /// Whether a stream from or to this member is stalled; then `context` is woken when it may continue. Before a
    /// caller is authenticated, only a cut from all members stalls it.
    pub fn holds_up(&self, peer: Option<MemberId>, context: &Context<'_>) -> bool {
        let Some(mut inner) = self.broken() else { return false };
        let cut = inner.faults.iter().any(|(fault, _)| match (fault, peer) {
            (Fault::Vanish, _) => true,
            (Fault::Cut(from), _) if from.is_empty() => true,
            (Fault::Cut(from), Some(peer)) => from.contains(&peer),
            _ => false,
        });
        if cut && !inner.wakers.iter().any(|waker| waker.will_wake(context.waker())) {
            inner.wakers.push(context.waker().clone());
        }
        cut
    }

    /// Called by the writer's thread before a sync: delays it until the fault's time is over or the fault ends.
    pub fn hold_sync(&self) {
        let begun = Instant::now();
        while let Some(by) = self.slow_disk()
            && let Some(left) = by.checked_sub(begun.elapsed()).filter(|left| !left.is_zero())
        {
            std::thread::park_timeout(left.min(LOOK));
        }
    }

    fn slow_disk(&self) -> Option<Duration> {
        let inner = self.broken()?;
        inner.faults.iter().find_map(|(fault, _)| match fault {
            Fault::SlowDisk(by) => Some(*by),
            _ => None,
        })
    }

    /// Whether connections of clients are to stand still.
    pub fn has_vanished(&self) -> bool {
        self.broken().is_some_and(|inner| inner.faults.iter().any(|(fault, _)| *fault == Fault::Vanish))
    }

    /// Whether the disk is to be reported full.
    pub fn disk_is_full(&self) -> bool {
        self.broken().is_some_and(|inner| inner.faults.iter().any(|(fault, _)| *fault == Fault::FullDisk))
    }

    /// The current faults; none, and cheap, while there are none.
    fn broken(&self) -> Option<MutexGuard<'_, Inner>> {
        let shared = self.0.as_ref()?;
        shared.any.load(Ordering::Acquire).then(|| shared.now())
    }
}

/// Interval at which a delayed sync checks whether the fault has ended.
const LOOK: Duration = Duration::from_millis(20);

impl Inner {
    fn in_session(&self, id: &str) -> Result<(), DrillError> {
        match &self.session {
            Some(session) if session.id == id => Ok(()),
            _ => Err(DrillError::NoSession(id.into())),
        }
    }
}

impl Shared {
    fn add(&self, inner: &mut Inner, fault: Fault, within: Duration) {
        inner.faults.retain(|(other, _)| other.name() != fault.name());
        inner.faults.push((fault, Instant::now() + within));
        self.any.store(true, Ordering::Release);
    }

    /// The current state, without expired faults.
    fn now(&self) -> MutexGuard<'_, Inner> {
        let mut inner = self.inner.lock().expect("nobody panics while holding the faults");
        if inner.expire(Instant::now()) {
            inner.wake();
        }
        if inner.faults.is_empty() {
            self.any.store(false, Ordering::Release);
        }
        inner
    }

    /// Ends faults in time: stalled streams are not polled.
    async fn watch(&self) {
        loop {
            let next = {
                let inner = self.now();
                let session = inner.session.as_ref().map(|session| session.until);
                match inner.faults.iter().map(|(_, until)| *until).chain(session).min() {
                    Some(next) if !inner.faults.is_empty() => next,
                    _ => return,
                }
            };
            tokio::time::sleep_until(next).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use futures::{future::poll_fn, task::noop_waker};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn cut(members: &[u64]) -> Fault {
        Fault::Cut(members.iter().copied().map(MemberId).collect())
    }

    fn held(drills: &DrillController, peer: u64) -> bool {
        drills.holds_up(Some(MemberId(peer)), &Context::from_waker(&noop_waker()))
    }

    #[tokio::test(start_paused = true)]
    async fn members_without_drills_are_unaffected() {
        let (drills, tasks) = (DrillController::forbidden(), TaskGroup::here());
        assert_eq!(drills.begin("d", "cli", SECOND), Err(DrillError::Forbidden));
        assert_eq!(drills.inject("d", cut(&[]), SECOND, &tasks), Err(DrillError::Forbidden));
        assert!(!held(&drills, 2) && !drills.disk_is_full() && !drills.look().allowed);
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_drill_at_a_time() {
        let (drills, tasks) = (DrillController::allowed(), TaskGroup::here());
        assert!(matches!(drills.inject("a", cut(&[]), SECOND, &tasks), Err(DrillError::NoSession(_))));
        drills.begin("a", "alice", SECOND * 10).unwrap();
        assert!(matches!(drills.begin("b", "bob", SECOND), Err(DrillError::Busy { .. })));
        for (fault, within) in
            [(cut(&[]), FAULT_MAX * 2), (cut(&[]), Duration::ZERO), (Fault::SlowDisk(SLOW_MAX * 2), SECOND)]
        {
            assert!(matches!(drills.inject("a", fault, within, &tasks), Err(DrillError::Unfit(_))));
        }
        assert!(drills.begin("a", "alice", SESSION_MAX * 2).is_err());
        drills.inject("a", cut(&[3]), SECOND, &tasks).unwrap();
        assert!(held(&drills, 3) && !held(&drills, 2));
        assert!(!drills.holds_up(None, &Context::from_waker(&noop_waker())));
        assert!(matches!(drills.heal("b"), Err(DrillError::NoSession(_))));
        drills.heal("a").unwrap();
        assert!(!held(&drills, 3));
        drills.inject("a", Fault::FullDisk, SECOND, &tasks).unwrap();
        assert!(drills.disk_is_full());
        drills.end("a").unwrap();
        assert!(!drills.disk_is_full());
        drills.begin("b", "bob", SECOND).unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn faults_end_after_their_time() {
        let (drills, tasks) = (DrillController::allowed(), TaskGroup::here());
        drills.begin("a", "alice", SECOND * 60).unwrap();
        drills.inject("a", cut(&[]), SECOND * 5, &tasks).unwrap();
        let begun = Instant::now();
        // A stream that stands still is woken by nobody else.
        poll_fn(|context| if drills.holds_up(None, context) { Poll::Pending } else { Poll::Ready(()) }).await;
        assert_eq!(begun.elapsed().as_secs(), 5);
    }

    #[tokio::test(start_paused = true)]
    async fn faults_end_when_the_operator_disconnects() {
        let (drills, tasks) = (DrillController::allowed(), TaskGroup::here());
        drills.begin("a", "alice", SECOND * 3).unwrap();
        drills.inject("a", cut(&[]), SECOND * 100, &tasks).unwrap();
        let begun = Instant::now();
        tokio::time::sleep(SECOND * 2).await;
        drills.begin("a", "alice", SECOND * 3).unwrap();
        poll_fn(|context| if drills.holds_up(None, context) { Poll::Pending } else { Poll::Ready(()) }).await;
        assert_eq!(begun.elapsed().as_secs(), 5);
        assert_eq!(drills.look(), DrillView { allowed: true, ..DrillView::default() });
        drills.begin("b", "bob", SECOND).unwrap();
    }
}
