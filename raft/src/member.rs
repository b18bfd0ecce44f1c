//! One running member: what its tasks share, how it starts, and its public handle.

pub mod addresses;
pub mod certificates;
pub mod client_questions;
pub mod cluster;
pub mod core;
pub mod peer_service;
mod raise;
pub mod sealing_key;
pub mod start;
