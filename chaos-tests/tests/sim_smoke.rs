//! The simulator itself can fail. The table of suites runs its seeds and scripts.

use std::process::Command;

use chaos_tests::sim::SimulationReport;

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
fn the_fault_phase_continues_until_the_leader_has_changed_and_a_member_was_replaced() {
    let (passed, printed) = simulate("--reproduce 8 --class rough --storm 1");
    assert!(passed, "{printed}");
    let report = |printed: &str| serde_json::from_str::<SimulationReport>(printed.trim()).expect(printed);
    let whole = report(&printed);
    assert!(whole.leaders >= 2 && whole.strikes.len() >= 5, "{printed}");

    let faults = Vec::from_iter(whole.strikes.iter().map(usize::to_string)).join(",");
    let (_, printed) = simulate(&format!("--reproduce 8 --class rough --storm 1 --only {faults}"));
    assert_eq!(report(&printed).strikes, whole.strikes, "--minimise must reach the later faults");
}

#[test]
fn a_recorded_run_can_be_replayed() {
    let trace = tempfile::NamedTempFile::new().unwrap();
    let trace = trace.path().display();
    let (passed, printed) = simulate(&format!("--reproduce 1 --storm 1 --trace {trace}"));
    assert!(passed, "{printed}");
    let (passed, printed) = simulate(&format!("replay {trace} --only fault,repair --from 1 --at 0.5"));
    assert!(passed && printed.contains(" fault ") && !printed.contains(" statuses "), "{printed}");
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
