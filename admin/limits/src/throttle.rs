//! How often a source may do something. Each member counts for itself.
//!
//! A source has a burst, which fills again at a steady rate. Where an activity writes to the log, its unit is a
//! kilobyte of the log, so that large entries count for more.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use state_machine::Command;
use tokio::time::Instant;

use super::Source;

/// The sources that are remembered. Beyond that, those that have used least are forgotten.
const ACCOUNTS_MAX: usize = 32_768;
/// For how long `hsraft status` names a source after it has exceeded a limit.
const REPORTED_FOR: Duration = Duration::from_secs(120);
/// How late a refused registration is answered when its address is beyond the limit.
pub const REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// The limit of an activity.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Completes "exceeds the limit for …".
    pub what: &'static str,
    /// Whom it is counted for.
    pub per: &'static str,
    pub burst: u32,
    /// The time in which one unit comes back.
    pub interval: Duration,
    /// For how long a request is delayed before it is refused.
    pub wait_max: Duration,
    /// Whether the unit is a kilobyte of the log, and not a request.
    pub counts_bytes: bool,
}

macro_rules! activities {
    ($($(#[$doc:meta])* $name:ident: $what:literal per $per:literal, $burst:literal $unit:ident, $ms:literal ms, wait $wait:literal s;)*) => {
        /// Something that a source can do any number of times.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Activity {
            $($(#[$doc])* $name,)*
        }

        impl Activity {
            pub const ALL: &[Activity] = &[$(Activity::$name),*];

            pub const fn rate(self) -> Rate {
                const KB: bool = true;
                const TIMES: bool = false;
                match self {
                    $(Activity::$name => Rate {
                        what: $what,
                        per: $per,
                        burst: $burst,
                        interval: Duration::from_millis($ms),
                        wait_max: Duration::from_secs($wait),
                        counts_bytes: $unit,
                    },)*
                }
            }
        }
    };
}

activities! {
    /// Refused by the budget of bytes, or ended by their deadline.
    OpenRequests: "unfinished requests" per "address, node or key", 30 TIMES, 500 ms, wait 0 s;
    FailedAuthentication: "wrong API keys" per "address", 30 TIMES, 500 ms, wait 0 s;
    /// Apart from API keys, so that failing jobs do not affect other callers behind the same NAT.
    RefusedIdToken: "refused ID tokens" per "address", 30 TIMES, 500 ms, wait 0 s;
    RefusedRegistration: "refused registrations" per "address", 30 TIMES, 500 ms, wait 0 s;
    Login: "new logins" per "address", 512 KB, 500 ms, wait 5 s;
    LoginOfMachine: "new logins" per "machine", 20 TIMES, 10_000 ms, wait 0 s;
    AllLogins: "new logins" per "member", 768 KB, 400 ms, wait 0 s;
    /// So that many addresses together cannot keep everybody out.
    LoginWhenBusy: "new logins while those of the member are at their limit" per "address", 3 TIMES, 60_000 ms, wait 0 s;
    SignIn: "sign-ins that begin" per "address", 30 TIMES, 500 ms, wait 0 s;
    /// Each is a request to the provider.
    SignInCallback: "sign-ins that return from the provider" per "address", 30 TIMES, 500 ms, wait 0 s;
    Registration: "new nodes" per "pre-auth key", 32_768 KB, 20 ms, wait 20 s;
    NodeWrite: "reports and other changes" per "node", 512 KB, 400 ms, wait 30 s;
    /// They are held, and written only when the node is admitted.
    ExcludedReport: "changes while it is unapproved, suspended or expired" per "node", 256 KB, 400 ms, wait 0 s;
    SshCheck: "SSH connections that need approval" per "node", 100 TIMES, 1_000 ms, wait 0 s;
    /// A connector reports all its routes each time it learns one. It sends its next update only when the last one is
    /// answered (`controlclient/auto.go`, `updateRoutine`), so a delay merges what it learns meanwhile.
    LearnedRoutes: "changes of routes" per "app connector", 8 TIMES, 1_000 ms, wait 30 s;
    /// Each costs a full map and two changes of presence.
    MapStream: "map streams" per "node", 60 TIMES, 1_000 ms, wait 5 s;
    /// `tailscale lock remove` signs thousands of nodes again.
    Signature: "changes of tailnet lock" per "signing node", 32_768 KB, 100 ms, wait 30 s;
    /// The check keeps a core busy.
    Disablement: "disablement secrets" per "member", 1 TIMES, 1_000 ms, wait 30 s;
    /// A new pin is a frame for every client.
    RelayReport: "changes of its certificate or ports" per "relay host", 1 TIMES, 15_000 ms, wait 0 s;
    SelfService: "changes of their own nodes and keys" per "user", 50 TIMES, 60_000 ms, wait 0 s;
    /// Each takes a lasting entry of the audit log.
    LimitedChange: "changes without the admin role" per "user or API key", 1_024 KB, 1_000 ms, wait 5 s;
    RoutineChange: "changes of nodes, keys and services by programs" per "API key", 32_768 KB, 5 ms, wait 5 s;
}

/// The source may try again after so long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Throttled(pub Duration);

impl Throttled {
    pub fn retry_after_secs(self) -> u64 {
        self.0.as_secs() + 1
    }
}

/// Counts what sources do.
#[derive(Default)]
pub struct Throttle(Mutex<Accounts>);

#[derive(Default)]
struct Accounts {
    /// When the source has its whole burst again.
    rested_at: BTreeMap<(Activity, Source), Instant>,
    /// How often it was refused or delayed lately, and when last.
    excesses: BTreeMap<(Activity, Source), (u64, Instant)>,
}

impl Throttle {
    /// Counts one request, or refuses it at once.
    pub fn try_pass(&self, activity: Activity, source: Source) -> Result<(), Throttled> {
        self.reserve(activity, source, 1, Duration::ZERO).map(drop)
    }

    /// Counts one request, after a delay if that is short enough.
    pub async fn pass(&self, activity: Activity, source: Source) -> Result<(), Throttled> {
        self.pass_bytes(activity, source, 0).await
    }

    /// The same for a request that writes this command.
    pub async fn pass_command(&self, activity: Activity, source: Source, command: &Command) -> Result<(), Throttled> {
        let bytes = if activity.rate().counts_bytes { state_machine::codec::command_bytes(command) } else { 0 };
        self.pass_bytes(activity, source, bytes).await
    }

    /// The same for one that writes so many bytes.
    pub async fn pass_bytes(&self, activity: Activity, source: Source, bytes: usize) -> Result<(), Throttled> {
        let rate = activity.rate();
        // One entry never takes the whole burst: the next, small one would wait for it.
        let units = if rate.counts_bytes { bytes.div_ceil(1 << 10).clamp(1, rate.burst as usize / 4) } else { 1 };
        let wait = self.reserve(activity, source, units as u32, rate.wait_max)?;
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    /// Whether [`Throttle::try_pass`] would refuse.
    pub fn is_exhausted(&self, activity: Activity, source: Source) -> bool {
        let rested_at = self.accounts().rested_at.get(&(activity, source)).copied();
        rested_at
            .is_some_and(|at| !wait_for(activity.rate(), at.saturating_duration_since(Instant::now()), 1).is_zero())
    }

    /// Has `hsraft status` name the source.
    pub fn note_excess(&self, activity: Activity, source: Source) {
        self.accounts().note_excess((activity, source), Instant::now());
    }

    /// The sources that have exceeded a limit lately, the most frequent first.
    pub fn excesses(&self) -> Vec<(Activity, Source)> {
        let mut accounts = self.accounts();
        accounts.excesses.retain(|_, (_, at)| at.elapsed() < REPORTED_FOR);
        let mut all = Vec::from_iter(accounts.excesses.iter().map(|(key, (count, _))| (*key, *count)));
        all.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        all.into_iter().map(|(key, _)| key).collect()
    }

    fn reserve(
        &self,
        activity: Activity,
        source: Source,
        units: u32,
        wait_max: Duration,
    ) -> Result<Duration, Throttled> {
        let (rate, key, now) = (activity.rate(), (activity, source), Instant::now());
        let mut accounts = self.accounts();
        let owed = accounts.rested_at.get(&key).map_or(Duration::ZERO, |at| at.saturating_duration_since(now));
        let wait = wait_for(rate, owed, units);
        // A connector that learns many routes, and callers that take turns, do nothing wrong.
        if !wait.is_zero() && !matches!(activity, Activity::LearnedRoutes | Activity::Disablement) {
            accounts.note_excess(key, now);
        }
        if wait > wait_max {
            return Err(Throttled(wait - wait_max));
        }
        make_room(&mut accounts.rested_at, |at| *at);
        accounts.rested_at.insert(key, now + owed + rate.interval * units);
        Ok(wait)
    }

    fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Accounts {
    fn note_excess(&mut self, key: (Activity, Source), now: Instant) {
        make_room(&mut self.excesses, |(count, _)| *count);
        let excess = self.excesses.entry(key).or_insert((0, now));
        *excess = (excess.0 + 1, now);
    }
}

fn wait_for(rate: Rate, owed: Duration, units: u32) -> Duration {
    (owed + rate.interval * units).saturating_sub(rate.interval * rate.burst)
}

/// Keeps the half with the highest values of a table that is full.
fn make_room<K: Ord, V, W: Ord>(table: &mut BTreeMap<K, V>, weight: impl Fn(&V) -> W) {
    if table.len() >= ACCOUNTS_MAX {
        let mut rows = Vec::from_iter(std::mem::take(table));
        rows.sort_by_key(|(_, value)| weight(value));
        table.extend(rows.into_iter().skip(ACCOUNTS_MAX / 2));
    }
}

#[cfg(test)]
mod tests {
    use state_machine::NodeId;

    use super::*;

    fn from(text: &str) -> Source {
        Source::address(text.parse().ok())
    }

    #[tokio::test(start_paused = true)]
    async fn each_activity_has_its_burst_and_then_its_rate_for_each_source() {
        for &activity in Activity::ALL {
            let (throttle, rate) = (Throttle::default(), activity.rate());
            let passing = |source| (0..2 * rate.burst).filter(|_| throttle.try_pass(activity, source).is_ok()).count();
            assert_eq!(passing(from("192.0.2.1")), rate.burst as usize, "{activity:?}");
            assert!(throttle.is_exhausted(activity, from("::ffff:192.0.2.1")));
            assert_eq!(passing(from("2001:db8::1")), rate.burst as usize);
            assert_eq!(passing(from("2001:db8::2")), 0, "the same network");
            tokio::time::advance(rate.interval).await;
            assert_eq!(passing(from("192.0.2.1")), 1, "{activity:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_reports_too_much_is_delayed_and_named() {
        let (throttle, node, start) = (Throttle::default(), Source::Node(NodeId(1)), Instant::now());
        let mut bytes = 0;
        while start.elapsed() < Duration::from_secs(300) {
            throttle.pass_bytes(Activity::NodeWrite, node, 60_000).await.unwrap();
            bytes += 60_000;
        }
        assert!((1_000_000..1_500_000).contains(&bytes), "{bytes}");
        assert_eq!(throttle.excesses(), [(Activity::NodeWrite, node)]);
        tokio::time::advance(REPORTED_FOR).await;
        assert_eq!(throttle.excesses(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn many_sources_do_not_make_it_forget_the_busiest() {
        let (throttle, activity) = (Throttle::default(), Activity::FailedAuthentication);
        while throttle.try_pass(activity, from("192.0.2.1")).is_ok() {}
        for node in 0..3 * ACCOUNTS_MAX as u64 {
            throttle.try_pass(activity, Source::Node(NodeId(node))).unwrap();
        }
        assert!(throttle.is_exhausted(activity, from("192.0.2.1")));
        assert!(throttle.accounts().rested_at.len() <= ACCOUNTS_MAX);
    }
}
