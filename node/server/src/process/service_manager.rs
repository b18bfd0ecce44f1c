//! Reports to the service manager (sd_notify(3)): ready, reloading, stopping, a status line, the watchdog, and
//! requests for more time.
//!
//! Does nothing when `NOTIFY_SOCKET` is not set.

use std::{ffi::OsString, fmt, path::PathBuf, sync::Arc, time::Duration};

use raft::{Cluster, RaftStatus, Role};
use state_machine::{State, counted};
use tokio::{
    runtime::Handle,
    time::{Instant, sleep, timeout},
};
use world::{Disk, Net};

/// So much more time is asked for, and so often, while a start is working.
const START_EXTENSION: Duration = Duration::from_secs(60);
const ASK_EVERY: Duration = Duration::from_secs(5);
/// Whoever asks right after the start shall hear of a leader. Where there is none, the member serves all the same.
const LEADER_WITHIN: Duration = Duration::from_secs(3);
const WATCHDOG_EVERY: Duration = Duration::from_secs(1);
/// A fifth of a processor in that time. An idle member uses far less.
const BUSY_TICKS: u64 = 20;
const BUSY_MAX: Duration = Duration::from_secs(120);
/// How much processor time this process has used stands here.
const PROC_STAT: &str = "/proc/self/stat";

/// The notification socket. Cheap to clone.
#[derive(Clone, Default)]
pub struct ServiceManager(Option<Arc<NotifySocket>>);

struct NotifySocket {
    net: Arc<dyn Net>,
    socket: PathBuf,
}

impl ServiceManager {
    /// `socket`: what `NOTIFY_SOCKET` says.
    pub fn new(socket: Option<OsString>, net: &Arc<dyn Net>) -> ServiceManager {
        let socket = socket.filter(|socket| !socket.is_empty()).map(PathBuf::from);
        ServiceManager(socket.map(|socket| Arc::new(NotifySocket { net: net.clone(), socket })))
    }

    fn notify(&self, text: &str) {
        if let Some(NotifySocket { net, socket }) = self.0.as_deref()
            && let Err(error) = net.send_unix(socket, text.as_bytes())
        {
            tracing::debug!(%error, "sd_notify failed");
        }
    }

    /// What `systemctl status` shows; one line.
    pub fn set_status(&self, status: &str) {
        self.notify(&format!("STATUS={}", status.replace('\n', " ")));
    }

    /// Asks for more time as long as this process works: reading a large state takes as long as it takes, and one that
    /// hangs shall be ended.
    pub async fn extend_start(self, disk: Arc<dyn Disk>) {
        let mut before = None;
        while self.0.is_some() {
            let used = disk.read(PROC_STAT.as_ref()).ok().flatten().and_then(|stat| processor_time(&stat));
            if used.is_some() && used != before {
                self.notify(&format!("EXTEND_TIMEOUT_USEC={}", START_EXTENSION.as_micros()));
            }
            before = used;
            sleep(ASK_EVERY).await;
        }
    }

    /// It serves. From now on it says whom it follows, for as long as the task lives.
    pub async fn serves(self, cluster: Cluster) {
        if self.0.is_none() {
            return;
        }
        let mut statuses = cluster.watch_status();
        let _ = timeout(LEADER_WITHIN, statuses.wait_for(|status| status.leader.is_some())).await;
        self.notify("READY=1");
        let mut before = String::new();
        loop {
            let now = status_line(&statuses.borrow_and_update(), &cluster.latest());
            if now != before {
                self.set_status(&now);
                before = now;
            }
            if statuses.changed().await.is_err() {
                return;
            }
        }
    }

    /// Keeps the watchdog from ending this process while two runtimes make progress: the one that runs this, and `other`.
    ///
    /// A runtime that only computes is not restarted so soon: all members get the same work, and would stop together.
    pub async fn feed_watchdog(self, other: Handle, disk: Arc<dyn Disk>) {
        let used =
            || disk.read(PROC_STAT.as_ref()).ok().flatten().and_then(|stat| processor_time(&stat)).unwrap_or_default();
        while self.0.is_some() {
            let (turn, asked_at) = (other.spawn(async {}), Instant::now());
            loop {
                let before = used();
                sleep(WATCHDOG_EVERY).await;
                let has_run = turn.is_finished();
                if has_run || (used() >= before + BUSY_TICKS && asked_at.elapsed() < BUSY_MAX) {
                    self.notify("WATCHDOG=1");
                }
                if has_run {
                    break;
                }
            }
        }
    }

    /// Reads its files anew, until [`ServiceManager::ready`].
    pub fn reloads(&self) {
        self.notify("RELOADING=1");
    }

    pub fn ready(&self) {
        self.notify("READY=1");
    }

    pub fn stops(&self) {
        self.notify("STOPPING=1\nSTATUS=moving clients to other members");
    }
}

impl fmt::Debug for ServiceManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ServiceManager({:?})", self.0.as_deref().map(|listener| &listener.socket))
    }
}

/// In ticks, of `/proc/self/stat` (proc_pid_stat(5)): fields 14 and 15. The name before them may hold anything.
fn processor_time(stat: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(stat).ok()?;
    let mut fields = text.rsplit_once(')')?.1.split_whitespace().skip(11);
    let mut next = || fields.next()?.parse::<u64>().ok();
    Some(next()? + next()?)
}

/// The status line of `systemctl status`.
fn status_line(status: &RaftStatus, state: &State) -> String {
    let name = |id| state.member(id).map_or_else(|| format!("member {id}"), |member| member.name.clone());
    let voters = counted(status.voters.len(), "voter");
    let votes = if status.voters.contains(&status.me) { "" } else { "; not a voter yet" };
    match (status.role, status.leader) {
        (Role::Leader, _) => format!("leader; {voters}"),
        (_, Some(leader)) => format!("follower of {}; {voters}{votes}", name(leader)),
        (_, None) => format!("no leader: a majority of {voters} is needed; clients keep their maps"),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixDatagram;

    use state_machine::MemberId;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_start_that_works_gets_more_time() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("notify");
        let listener = UnixDatagram::bind(&path).unwrap();
        let heard = || {
            let mut bytes = [0; 200];
            let length = listener.recv(&mut bytes).unwrap();
            String::from_utf8_lossy(&bytes[..length]).into_owned()
        };
        let world = world::real::world();
        let manager = ServiceManager::new(Some(path.into()), &world.net);
        manager.set_status("two\nlines");
        assert_eq!(heard(), "STATUS=two lines");
        let asked = tokio::spawn(manager.clone().extend_start(world.disk.clone()));
        sleep(Duration::from_millis(1)).await;
        assert_eq!(heard(), "EXTEND_TIMEOUT_USEC=60000000");
        asked.abort();
        // Without a listener nothing goes on, and nothing fails.
        let nobody = ServiceManager::new(None, &world.net);
        nobody.extend_start(world.disk.clone()).await;
        ServiceManager::new(Some("/nowhere/notify".into()), &world.net).ready();
    }

    #[test]
    fn processor_time_is_found_behind_any_name() {
        let stat = b"7 (a) b (c) S 1 7 7 0 -1 4194560 100 0 0 0 31 11 0 0 20 0 1 0 5 0 0";
        assert_eq!(processor_time(stat), Some(42));
        assert_eq!(processor_time(b"7 (x) S 1"), None);
    }

    #[test]
    fn a_member_says_whom_it_follows() {
        let status = RaftStatus { me: MemberId(1), voters: vec![MemberId(1), MemberId(2)], ..RaftStatus::default() };
        let message = |status: RaftStatus| status_line(&status, &State::default());
        assert!(message(status.clone()).starts_with("no leader: a majority of 2"));
        assert_eq!(
            message(RaftStatus { leader: Some(MemberId(2)), ..status.clone() }),
            "follower of member 2; 2 voters"
        );
        let newcomer = RaftStatus { me: MemberId(3), leader: Some(MemberId(2)), ..status };
        assert_eq!(message(newcomer), "follower of member 2; 2 voters; not a voter yet");
    }
}
