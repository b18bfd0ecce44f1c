//! Options of one member.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use state_machine::{RelayInfo, Settings};
use tokio::sync::watch;
use world::ObjectStorage;

use crate::interface::status::SnapshotProgress;

/// Default port for connections between members.
pub const PEER_PORT: u16 = 7443;

/// Default of [`Options::join_within`].
pub const JOIN_WITHIN: Duration = Duration::from_secs(60);

/// Everything [`Cluster::start`](crate::Cluster::start) needs beside a world.
#[derive(Clone)]
pub struct Options {
    /// The member's folder: identity, database, snapshots.
    pub data_dir: PathBuf,
    /// File of the sealing key when it is kept outside that folder (a systemd credential, a memory disk); none: in the
    /// folder.
    pub sealing_key: Option<PathBuf>,
    /// `hs1`; unique in the cluster.
    pub name: String,
    /// Address to listen on for other members.
    pub peer_listen: SocketAddr,
    /// `host:port` at which other members connect. Port 0 stands for the bound port.
    pub peer_advertise: String,
    /// That address was found from outside, behind NAT; the folder keeps it for later starts.
    pub address_is_learned: bool,
    /// The fastest timing that the cluster may use; it slows down by itself as network and disks require.
    pub timing: Timing,
    /// Version of the program, for people.
    pub version: String,
    /// Highest feature level this program applies: [`state_machine::FEATURE_LEVEL`]; differs only in upgrade tests.
    pub feature_level: u32,
    /// Client URL of this member alone; may be empty.
    pub client_url: String,
    pub relay: Option<RelayInfo>,
    pub start: StartMode,
    /// A silent voter is removed after this time when a learner can replace it; none: never.
    pub auto_remove_after: Option<Duration>,
    /// Timeout for the join request, and then for catching up.
    pub join_within: Duration,
    /// Receives the progress of the first snapshot while a new member joins.
    pub arrival: Option<watch::Sender<Option<SnapshotProgress>>>,
    /// Log entries between two snapshots.
    pub snapshot_every: u64,
    /// Limits for free disk space.
    pub space: SpaceLimits,
    /// Whether drills may inject faults into this member.
    pub drills: bool,
    /// Storage for the cluster's backups; none: this member makes none.
    pub backup: Option<Arc<dyn ObjectStorage>>,
    /// Raft's own runtime in production; none: the current runtime.
    pub runtime: Option<tokio::runtime::Handle>,
}

/// Limits for free disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpaceLimits {
    /// Below this many free bytes, writes are refused.
    pub low_bytes: u64,
    /// Size of the reserve.
    pub reserve_bytes: u64,
}

impl Default for SpaceLimits {
    /// RocksDB's write-ahead logs are bounded to 64 MiB and its write buffers to as much; a snapshot is written beside
    /// the one before.
    fn default() -> SpaceLimits {
        SpaceLimits { low_bytes: 256 << 20, reserve_bytes: 64 << 20 }
    }
}

#[cfg(test)]
impl Options {
    /// A member on the loopback interface.
    pub(crate) fn for_tests(name: &str, folder: &std::path::Path, start: StartMode) -> Options {
        Options {
            data_dir: folder.into(),
            sealing_key: None,
            name: name.into(),
            peer_listen: "127.0.0.1:0".parse().unwrap(),
            peer_advertise: "127.0.0.1:0".into(),
            address_is_learned: false,
            timing: Timing::cautious(),
            version: "0.0.0-test".into(),
            client_url: String::new(),
            relay: None,
            start,
            snapshot_every: 1000,
            feature_level: state_machine::FEATURE_LEVEL,
            space: SpaceLimits::default(),
            auto_remove_after: None,
            join_within: JOIN_WITHIN,
            arrival: None,
            backup: None,
            drills: false,
            runtime: None,
        }
    }
}

/// What a start does with an empty folder.
#[derive(Clone)]
pub enum StartMode {
    /// Continue, or found a cluster when the folder is empty. The secrets are sealed before they enter the log.
    FoundIfEmpty { settings: Box<Settings>, secrets: Vec<(String, Vec<u8>)> },
    /// Continue, or join a cluster when the folder is empty.
    /// `replaces`: name of a dead member that this one replaces; empty for none.
    Join { address: Vec<String>, token: String, replaces: String },
    /// Continue, or fail.
    Continue,
}

/// Heartbeat interval and election timeouts, which keep their proportions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timing {
    /// The shortest election timeout.
    pub election_min_ms: u64,
}

impl Timing {
    /// One data centre: a crashed leader is replaced in 0.5 to 0.65 s.
    pub const fn lan() -> Timing {
        Timing { election_min_ms: 150 }
    }

    /// Noisy neighbours: about 1.2 s.
    pub const fn cautious() -> Timing {
        Timing { election_min_ms: 300 }
    }

    /// About 4 s.
    pub const fn wan() -> Timing {
        Timing { election_min_ms: 1000 }
    }

    pub const fn heartbeat(self) -> Duration {
        Duration::from_millis(self.election_min_ms / 3)
    }

    pub const fn election_min(self) -> Duration {
        Duration::from_millis(self.election_min_ms)
    }

    /// Also the leader's lease.
    pub const fn election_max(self) -> Duration {
        Duration::from_millis(self.election_min_ms * 2)
    }
}
