//! Writes and linearizable reads, at the leader or through it.

pub mod forward;
pub mod propose;
pub mod read;
pub mod shared_reads;
