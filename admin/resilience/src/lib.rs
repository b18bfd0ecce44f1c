//! How a cluster bears faults: what the drills of the command line and the torture tests have in common.
//!
//! | module | holds |
//! |---|---|
//! | [`canaries`] | clients that write and read all the time, and their log |
//! | [`operation`] | one operation of theirs; outages, rates and latencies that follow from many |
//! | [`audit`] | acknowledged writes against what the members hold |
//! | [`figure`] | measured values against their limits |
//! | [`limits`] | what the cluster promises |
//!
//! How members are reached and broken is up to the caller.

mod audit;
mod canaries;
mod figure;
pub mod limits;
mod operation;

pub use audit::{WriteAudit, compare};
pub use canaries::{Canaries, Load, OperationLog, TestMember};
pub use figure::{Figure, Goal, GoalResult, Limits, Statistic, check, percentile};
pub use operation::{
    GAP_US, Operation, OperationKind, Through, failures, latencies, longest_gap, rate, recovered_at, total_gaps,
};
