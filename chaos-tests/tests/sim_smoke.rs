//! The simulator itself can fail. The table of suites runs its seeds and scripts.

use std::process::Command;

/// Whether it passed, and what it printed.
fn simulate(arguments: &str) -> (bool, String) {
    let output = Command::new(chaos_tests::programs::simulator().unwrap()).args(arguments.split(' ')).output().unwrap();
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn disks_that_lie_are_caught() {
    let (passed, printed) = simulate("--seeds 4 --from 1 --storm 15 --lying-disks");
    assert!(!passed && printed.contains("FAILED"), "an invariant is broken; the run is not void: {printed}");
    assert!(printed.contains("reproduce: "), "a failing seed says how to see it again: {printed}");
}

#[test]
fn a_mutant_counts_only_if_its_own_invariant_breaks() {
    let (passed, printed) = simulate("mutants --mutant address-given-twice --from 1");
    assert!(passed, "{printed}");
    let other_fault = "--script leader-loses-unsynced-entries --lying-disks --from 1 --within 2";
    let (passed, printed) = simulate(&format!("mutants --mutant offboarding-leaves-nodes {other_fault}"));
    assert!(!passed && printed.contains("does not find offboarding-leaves-nodes"), "{printed}");
    assert!(printed.contains("| 0 of 2 | ") && !printed.contains("| 0 of 2 |  |"), "another one is broken: {printed}");
}
