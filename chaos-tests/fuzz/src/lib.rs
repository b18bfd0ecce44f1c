//! Fuzz targets for the parsers of this project; `run.sh` runs them under libFuzzer.
//!
//! Each module has `check`, which panics if the parser does or if a property fails, and returns whether the input was
//! accepted; and `seeds`, valid inputs from which the fuzzer starts.

pub mod backups;
pub mod deltas;
pub mod derp_frames;
pub mod http2_frames;
pub mod hujson;
pub mod lock;
pub mod noise;
pub mod policy;
pub mod stun;
pub mod tokens;

/// One parser, or a family of them.
pub struct FuzzTarget {
    pub name: &'static str,
    pub check: fn(&[u8]) -> bool,
    pub seeds: fn() -> Vec<Vec<u8>>,
}

macro_rules! targets {
    ($($name:ident),*) => {
        &[$(FuzzTarget { name: stringify!($name), check: $name::check, seeds: $name::seeds }),*]
    };
}

/// Each has a program `examples/fuzz_NAME.rs`, so that libFuzzer scans the counters of one parser only.
pub const TARGETS: &[FuzzTarget] =
    targets![hujson, policy, derp_frames, stun, noise, http2_frames, tokens, backups, lock, deltas];

/// The same bytes in every run, so that a failure can be repeated.
fn fixed_entropy() -> world::Entropy {
    world::Entropy::new(|bytes| bytes.fill(0x5a))
}
