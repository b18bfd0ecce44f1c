//! What the tests of every crate share. It has no dependencies, so the pure crates can use it.

mod seeds;
mod skip;

pub use seeds::{check_seeds, first_seed, seeds};
pub use skip::skip;
