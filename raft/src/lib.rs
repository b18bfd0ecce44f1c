//! Raft consensus, storage and transport of a cluster. The public API is [`Cluster`].
//!
//! A member starts with [`Cluster::start`], proposes commands with [`Cluster::propose`] and follows the State with
//! [`Cluster::watch`]. Nothing of openraft leaves this crate. State and Command are opaque here, except to `apply.rs`
//! and where the members table is read.
//!
//! | file | content |
//! |---|---|
//! | `cluster.rs`, `options.rs`, `error.rs`, `fatal.rs` | public API, options, errors and exit codes |
//! | `start.rs`, `start/`, `founding.rs`, `join.rs`, `join/`, `token.rs` | a member starts; founds a cluster or joins one |
//! | `core.rs`, `tasks/` | what a member's tasks share, and the tasks |
//! | `propose.rs`, `forward.rs`, `read.rs`, `deadline.rs` | the path of a command into the log; linearizable reads |
//! | `apply.rs`, `publish.rs`, `snapshot.rs` | openraft's state machine, the published State, snapshots |
//! | `raft_handle.rs` | calls to openraft that are safe to cancel |
//! | `log.rs`, `store/` | openraft's log on one RocksDB |
//! | `peers/` | gRPC between members |
//! | `pki.rs`, `renewal.rs`, `certificates.rs`, `certificate_chain.rs` | the cluster's CA, member certificates, certificates for clients |
//! | `seal.rs`, `keyring.rs`, `rotation.rs`, `identity.rs` | sealed secrets, sealing keys, the identity of this member |
//! | `backup/` | backups: made, read, and restored |
//! | `health.rs`, `quorum.rs`, `status.rs`, `engine.rs`, `metrics.rs` | health of all members, whether the cluster can commit, status of this member |
//! | `fingerprints.rs`, `quarantine.rs`, `scrub.rs`, `disk_space.rs` | damaged State or disk, free disk space |
//! | `upgrade.rs`, `restart.rs` | rolling upgrades and restarts |
//! | `data_dir.rs`, `data_dir/` | what a data folder holds; its files are set aside, replaced or deleted |
//! | `timing_profile.rs`, `engine_clock.rs` | the timing that a network needs; how the engine follows it |
//! | `drills.rs` | fault injection for drills |
//! | `types.rs`, `runtime.rs`, `encode.rs`, `task_group.rs` | openraft's type table, seedable runtime, encoding, tasks that end together |
//!
//! Each module only uses modules below it: `tasks/` know [`core::MemberCore`], which knows no task.

pub mod backup;
mod encoding;
mod engine;
mod health;
mod integrity;
mod interface;
mod member;
mod membership;
mod pki;
mod requests;
pub mod runtime;
mod sealing;
mod storage;
mod transport;

pub use engine::{log::LogEntryInfo, timing_profile};
pub use health::{ClientCertificate, ClusterHealth, HealthReport, MemberCertificate, MemberHealth};
pub use integrity::{
    damage::StateComparison,
    fingerprints::{Fingerprint, StateAgreement},
    scrub::{ScrubReport, ScrubStatus, verify_folder},
};
pub use interface::{
    error::{ProposeError, ReadError, StartError},
    fatal::Fatal,
    metrics::Metrics,
    options::{JOIN_WITHIN, Options, PEER_PORT, SpaceLimits, StartMode, Timing},
    status::{Quorum, RaftStatus, RelayAddresses, ReplicationProgress, Role, SnapshotProgress},
};
pub use member::{
    cluster::{Cluster, JoinTokenRequest},
    start::prepare,
};
pub use membership::{
    join::{
        SharedConfig,
        address::{AddressCheck, check_address, find_own_address},
        client::fetch_shared_config,
    },
    token::token_cluster_id,
    voters::CLOCK_SKEW_LIMIT_MS,
};
pub use pki::{certificate_chain, operations::CaInfo, renewal::RenewedCertificate};
pub use requests::propose::AppliedCommand;
pub use runtime::drills::{self, DrillController, DrillError, DrillView, Fault};
pub use sealing::{keyring::check_sealing_key, rotation::SealingKeyRotation};
pub use storage::{
    data_dir,
    disk_space::DiskSpace,
    identity::{MemberDirInfo, has_identity, is_founding_pending, member_dir_info},
    restart,
};
pub use transport::link::LinkHealth;
pub use world::{World, real::permission};
