//! Tailnets for tests.

pub mod generator;
pub mod tailnet;
