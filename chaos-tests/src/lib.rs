//! Tests of the whole server: in a deterministic simulation, and with real processes and real faults.
//!
//! Three levels, cheapest first: scripts and unit tests are in the pure crates; [`sim`] runs clusters from one seed
//! in simulated time; [`torture`] starts real processes, with the helpers of [`harness`]. Start reading at [`sim`].

#[cfg(not(tokio_unstable))]
compile_error!(
    "the simulation needs RUSTFLAGS to contain `--cfg tokio_unstable` (see .cargo/config.toml): without it turmoil \
     cannot seed tokio and no run could be repeated; a RUSTFLAGS variable in the environment overrides that file"
);

pub mod checks;
pub mod client;
pub mod fault_env;
pub mod harness;
pub mod history;
pub mod monotonic_clock;
pub mod nemesis;
pub mod programs;
pub mod sim;
pub mod torture;
pub mod workload;
