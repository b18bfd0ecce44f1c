//! Raft consensus, storage and transport of a cluster. The public API is [`Cluster`].
//!
//! A member starts with [`Cluster::start`], proposes commands with [`Cluster::propose`] and follows the State with
//! [`Cluster::watch`]. Nothing of openraft leaves this crate. It proposes the commands that concern members, keys and
//! certificates; all others it only passes on and applies.
//!
//! | module | subject | handle |
//! |---|---|---|
//! | [`interface`] | options, errors and exit codes, status, metrics | |
//! | [`runtime`] | tasks that end together, the cluster's time of day, the engine's clock and randomness, fault injection for drills | |
//! | [`encoding`] | openraft's types, and their form on disk and on the wire | |
//! | [`storage`] | the data directory: RocksDB, snapshots, the member's identity, free space | |
//! | [`sealing`] | sealed secrets and sealing keys | |
//! | [`pki`] | the cluster's CA, member certificates, certificates for clients | |
//! | [`transport`] | gRPC between members, and measurement of the links | `Dialer` |
//! | [`engine`] | the adapter to openraft: log, state machine, network, timing | `Replica` |
//! | [`health`] | health of all members, and whether the cluster can commit | `HealthMonitor` |
//! | [`requests`] | the path of a command into the log; linearizable reads | `Requests` |
//! | [`integrity`] | scrubbing, comparison of States, quarantine | `Integrity` |
//! | [`keys`] | renewal of the member's certificate, rotation of the sealing key | `Keys` |
//! | [`membership`] | founding, joining, addresses, voters, choice of the leader, removal | `MembershipManager` |
//! | [`backup`] | backups: made, read and restored | `Lineage` |
//! | [`member`] | the start, the service for other members, and the public API | [`Cluster`] |
//!
//! A file imports only from its own subject and from those listed before it.

pub mod backup;
mod encoding;
mod engine;
mod health;
mod integrity;
mod interface;
mod keys;
mod member;
mod membership;
mod pki;
mod requests;
pub mod runtime;
mod sealing;
mod storage;
mod transport;

pub use engine::{
    failed_entry::FailedEntry,
    fingerprints::{Fingerprint, StateAgreement},
    log::LogEntryInfo,
    timing_profile,
};
pub use health::{
    ClientCertificate, ClusterHealth, Detour, HealthReport, MemberCertificate, MemberHealth, PortProbe, PublicPort,
    staleness::STALE_AFTER, write_check::PreviousRun,
};
pub use integrity::{
    damage::StateComparison,
    scrub::{ScrubReport, ScrubStatus, verify_folder},
};
pub use interface::{
    error::{ProposeError, ReadError, StartError},
    fatal::{Abandoned, Fatal},
    metrics::Metrics,
    options::{JOIN_WITHIN, Options, PEER_PORT, SpaceLimits, StartMode, Timing},
    status::{Quorum, RaftStatus, RelayAddresses, ReplicationProgress, Role, SnapshotProgress},
};
pub use keys::rotation::SealingKeyRotation;
pub use member::{
    certificates::CaInfo,
    client_questions::{ClientQuestion, PingKind},
    cluster::{Cluster, JoinTokenRequest},
    start::{prepare, prepare_recovery_key},
};
pub use membership::{
    join::{
        SharedConfig,
        address::{AddressCheck, check_address, find_own_address},
        client::fetch_shared_config,
    },
    token::token_cluster_id,
};
pub use pki::{certificate_chain, renewal::RenewedCertificate};
pub use requests::propose::AppliedCommand;
pub use runtime::{
    cluster_clock::{CLOCK_SKEW_LIMIT_MS, ClockTrust, ClusterClock, ClusterTime},
    drills::{self, DrillController, DrillError, DrillView, Fault},
};
pub use sealing::keyring::check_sealing_key;
pub use storage::{
    data_dir,
    disk_space::DiskSpace,
    identity::{MemberDirInfo, has_identity, is_founding_pending, member_dir_info},
    restart,
};
pub use transport::{
    connect::{DialFailure, DialStep},
    delta::{apply_delta, make_delta},
    hello::StoppedCopy,
    link::LinkHealth,
};
pub use world::{World, real::permission};
