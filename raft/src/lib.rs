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

mod apply;
pub mod backup;
pub mod certificate_chain;
mod certificates;
mod cluster;
#[cfg(test)]
mod conformance;
mod core;
pub mod data_dir;
mod deadline;
mod disk_space;
pub mod drills;
mod encode;
#[cfg(test)]
mod encode_samples;
mod engine;
mod engine_clock;
mod error;
mod fatal;
mod fingerprints;
mod forward;
mod founding;
mod health;
mod identity;
mod join;
mod keyring;
mod log;
mod metrics;
mod options;
mod peers;
mod pki;
mod propose;
mod publish;
mod quarantine;
mod quorum;
mod raft_handle;
mod read;
mod renewal;
pub mod restart;
mod rotation;
pub mod runtime;
mod scrub;
mod seal;
mod snapshot;
mod start;
mod status;
mod store;
mod task_group;
mod tasks;
pub mod timing_profile;
mod token;
mod types;
mod upgrade;

pub use certificates::CaInfo;
pub use cluster::{Cluster, JoinTokenRequest};
pub use disk_space::{DiskSpace, SpaceLimits};
pub use drills::{DrillController, DrillError, DrillView, Fault};
pub use error::{ProposeError, ReadError, StartError};
pub use fatal::Fatal;
pub use fingerprints::{Fingerprint, StateAgreement};
pub use health::{ClientCertificate, ClusterHealth, HealthReport, MemberCertificate, MemberHealth};
pub use identity::{MemberDirInfo, has_identity, is_founding_pending, member_dir_info};
pub use join::{
    SharedConfig,
    address::{AddressCheck, check_address, find_own_address},
    client::fetch_shared_config,
};
pub use keyring::check_sealing_key;
pub use log::LogEntryInfo;
pub use metrics::Metrics;
pub use options::{JOIN_WITHIN, Options, PEER_PORT, StartMode, Timing};
pub use peers::link::LinkHealth;
pub use propose::AppliedCommand;
pub use quorum::Quorum;
pub use renewal::RenewedCertificate;
pub use rotation::SealingKeyRotation;
pub use scrub::{ScrubReport, ScrubStatus, verify_folder};
pub use start::prepare;
pub use status::{RaftStatus, RelayAddresses, ReplicationProgress, Role, SnapshotProgress};
pub use tasks::{integrity::StateComparison, membership::CLOCK_SKEW_LIMIT_MS};
pub use token::token_cluster_id;
pub use world::{World, real::permission};
