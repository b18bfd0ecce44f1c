//! A whole cluster in one thread, from one seed.
//!
//! A run has two phases. In the *fault phase* (`storm`) operators and devices work while the nemesis injects faults,
//! and all invariants are checked. Then every fault is repaired and the *recovery phase* (`calm`) begins: all members
//! must serve again by themselves, end at the same revision, and have kept everything that was acknowledged.
//!
//! | module | holds |
//! |---|---|
//! | [`plan`] | what to simulate, how it ended |
//! | [`mod@run`] | the phases of a run |
//! | [`scripts`], [`mutants`] | fixed schedules of faults, and the deliberate errors that they must find |
//! | [`faults`] | injecting faults and repairing them |
//! | [`partial_failures`] | members that are wrong rather than dead, and how the cluster must cope |
//! | [`disasters`] | old copies, recoveries and restores, after everything else |
//! | [`liveness`], [`availability`] | when the cluster must be able to commit |
//! | [`membership`] | members join, leave and are replaced |
//! | [`rolling_restart`] | members are restarted as planned |
//! | [`maintenance`] | certificates, CAs and keys are rotated; backups are restored on trial |
//! | [`member`], [`host`] | a member's process, a machine |
//! | [`net`], [`disk`], [`clock`], [`object_store`] | the traits of `world`, simulated |
//! | [`wide_area`] | distance, loss and limited uplinks between members |
//! | [`edge`] | public addresses, firewalls and DNS |
//! | [`trace`] | a hash over everything that happened |

mod availability;
pub mod clock;
pub mod disasters;
pub mod disk;
pub mod edge;
mod faults;
pub mod host;
mod liveness;
mod maintenance;
pub mod member;
mod membership;
pub mod mutants;
pub mod net;
pub mod object_store;
pub mod partial_failures;
pub mod plan;
mod rolling_restart;
mod run;
pub mod scripts;
mod streams;
pub mod trace;
pub mod wide_area;

pub use plan::{SeedClass, SimulationPlan, SimulationReport};
pub use run::run;
