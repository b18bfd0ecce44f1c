//! What callers of this crate pass in and get back, and every other module uses: options, errors, status and metrics.

pub mod error;
pub mod fatal;
pub mod metrics;
pub mod options;
pub mod status;
pub mod sync_latency;
