//! The adapter to openraft: its log, state machine and network, and the timing that it runs with.

pub mod apply;
#[cfg(test)]
mod conformance;
pub mod failed_entry;
pub mod fingerprints;
pub mod handle;
pub mod leadership;
pub mod log;
pub mod network;
pub mod publish;
pub mod replica;
pub mod timing;
pub mod timing_profile;
