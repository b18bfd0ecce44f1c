//! One running member: what its tasks share, how it starts, and its public handle.

pub mod cluster;
pub mod core;
pub mod start;
