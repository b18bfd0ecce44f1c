//! One running member: what its tasks share, how it starts, and its public handle.

pub mod client_questions;
pub mod cluster;
pub mod core;
pub mod start;
