//! The seeds of randomized tests, which are new for each commit.

use std::{ops::Range, process::Command, sync::OnceLock};

/// What one test may use; the table of suites gives the next run those after them.
const SEEDS_MAX: u64 = 10_000;

/// HSRAFT_TEST_SEED, or a number from the commit's hash. It is printed, so a failing test shows it.
pub fn first_seed() -> u64 {
    static SEED: OnceLock<u64> = OnceLock::new();
    let seed = *SEED.get_or_init(|| {
        let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../seed.sh")).output();
        let output = output.expect("tests run in a checkout");
        let seed = String::from_utf8_lossy(&output.stdout).trim().parse();
        seed.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)))
    });
    println!("HSRAFT_TEST_SEED={seed}");
    seed
}

/// So many, from [`first_seed`] on. A failing one comes first when HSRAFT_TEST_SEED is set to it.
pub fn seeds(count: u64) -> Range<u64> {
    assert!(count <= SEEDS_MAX, "a test may use {SEEDS_MAX} seeds");
    let first = first_seed();
    first..first + count
}

/// Checks `count` seeds, and more until `check` returns that the cases so far have reached all that they should.
///
/// Which seeds reach a rare case is chance, so a fixed number of them would fail now and then. The caller asserts
/// afterwards that all was reached.
pub fn check_seeds(count: u64, mut check: impl FnMut(u64) -> bool) {
    (1..).zip(seeds(SEEDS_MAX.min(50 * count))).any(|(done, seed)| check(seed) && done >= count);
}
