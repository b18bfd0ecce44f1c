//! The fuzz targets without a fuzzer.

use fuzz::TARGETS;

/// A fuzzer that starts from refused inputs tests little more than the first check.
#[test]
fn seeds_are_accepted_and_damaged_ones_do_not_panic() {
    for target in TARGETS {
        let seeds = (target.seeds)();
        assert!(seeds.len() >= 2 && !(target.check)(b""), "{}", target.name);
        for (number, seed) in seeds.iter().enumerate() {
            assert!((target.check)(seed), "{}: seed {number} is refused", target.name);
            let mut damaged = seed[..seed.len() * 2 / 3].to_vec();
            (target.check)(&damaged);
            damaged.clone_from(seed);
            damaged[number * 7 % seed.len()] ^= 0x81;
            (target.check)(&damaged);
        }
    }
}
