//! The handles of all subjects of a running member. A task gets only those that it uses.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::sync::{broadcast, watch};

use crate::{
    backup::Lineage,
    engine::{handle::RaftHandle, replica::Replica},
    health::monitor::HealthMonitor,
    integrity::Integrity,
    interface::status::SnapshotProgress,
    keys::Keys,
    membership::MembershipManager,
    requests::Requests,
    runtime::task_group::TaskGroup,
    storage::DatabaseClosed,
};

pub struct MemberCore {
    pub replica: Arc<Replica>,
    pub health: Arc<HealthMonitor>,
    pub requests: Arc<Requests>,
    pub integrity: Arc<Integrity>,
    pub keys: Arc<Keys>,
    pub membership: Arc<MembershipManager>,
    pub lineage: Arc<Lineage>,
    pub arrival: Option<watch::Sender<Option<SnapshotProgress>>>,
    /// What other members forward for this member's relay.
    pub relay_packets: broadcast::Sender<bytes::Bytes>,
    pub client_questions: std::sync::OnceLock<super::client_questions::Handler>,
    pub settings_trials: std::sync::OnceLock<super::client_questions::Handler>,
    pub backup_storage: watch::Sender<crate::backup::CurrentStorage>,
    pub closed: DatabaseClosed,
    /// What the member waits for while its data is below the serving level.
    pub raise_obstacle: tokio::sync::watch::Sender<String>,
}

/// Shuts the member down when the last handle is dropped.
pub struct ShutdownGuard {
    pub raft: RaftHandle,
    pub tasks: TaskGroup,
    pub stopping: Arc<AtomicBool>,
}

impl Drop for ShutdownGuard {
    fn drop(&mut self) {
        self.tasks.stop();
        if !self.stopping.swap(true, Ordering::SeqCst) {
            drop(self.raft.shutdown());
        }
    }
}
