//! Tailnets for the tests of this crate and of the API.

pub mod generator;
pub mod tailnet;
