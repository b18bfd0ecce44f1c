//! A whole cluster in one thread, from one seed.
//!
//! A run has two phases. In the *fault phase* (`storm`) operators and devices work while the nemesis injects faults,
//! and all invariants are checked. Then every fault is repaired and the *recovery phase* (`calm`) begins: all members
//! must serve again by themselves, end at the same revision, and have kept everything that was acknowledged.
//!
//! | file | holds |
//! |---|---|
//! | `plan.rs` | what to simulate, how it ended |
//! | `run.rs` | the phases of a run |
//! | `faults.rs` | injecting faults and repairing them |
//! | `liveness.rs` | when the cluster must be able to commit |
//! | `membership.rs` | members join, leave and are replaced |
//! | `rolling_restart.rs` | members are restarted as planned |
//! | `maintenance.rs` | certificates, CAs and keys are rotated; backups are restored on trial |
//! | `member.rs`, `host.rs` | a member's process, a machine |
//! | `net.rs`, `disk.rs`, `clock.rs`, `object_store.rs` | the traits of `world`, simulated |
//! | `wide_area.rs` | distance, loss and limited uplinks between members |
//! | `trace.rs` | a hash over everything that happened |

pub mod clock;
pub mod disk;
mod faults;
pub mod host;
mod liveness;
mod maintenance;
pub mod member;
mod membership;
pub mod net;
pub mod object_store;
pub mod plan;
mod rolling_restart;
mod run;
mod streams;
pub mod trace;
pub mod wide_area;

pub use plan::{SeedClass, SimulationPlan, SimulationReport};
pub use run::run;
