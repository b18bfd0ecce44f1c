//! The files for operators' tools fit the program: Grafana boards, the Ansible role, the Helm chart and the image's start script.

use std::process::Command;

use test_support::skip;

use super::alerts::root;

/// Both are written in Python and need nothing but its standard library.
#[test]
fn boards_and_roles_fit_the_program() {
    if let Err(error) = Command::new("python3").arg("--version").output() {
        return skip("boards_and_roles_fit_the_program", &format!("python3 cannot be run: {error}"));
    }
    run("boards_and_roles_fit_the_program", Command::new("python3").args(["deploy/grafana/boards.py", "--check"]));
    run("boards_and_roles_fit_the_program", Command::new("python3").arg("deploy/ansible/tests/plan.py"));
}

#[test]
#[cfg(target_os = "linux")]
fn the_chart_fits_the_program() {
    let program = chaos_tests::programs::hsraft().unwrap();
    run("the_chart_fits_the_program", Command::new("bash").arg("deploy/kubernetes/test.sh").env("HSRAFT_BIN", program));
}

#[test]
#[cfg(target_os = "linux")]
fn the_start_script_creates_one_cluster() {
    run("the_start_script_creates_one_cluster", Command::new("bash").arg("deploy/container/test.sh"));
}

#[test]
#[cfg(target_os = "linux")]
fn the_start_script_works_on_volumes() {
    let program = chaos_tests::programs::hsraft().unwrap();
    let mut script = Command::new("bash");
    run("the_start_script_works_on_volumes", script.arg("deploy/container/volumes.sh").env("HSRAFT_BIN", program));
}

/// A script that lacks a tool prints `skipped: WHY`, which becomes a skip of the test.
fn run(test: &str, command: &mut Command) {
    let output = command.current_dir(root()).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    print!("{printed}");
    printed.lines().filter_map(|line| line.strip_prefix("skipped: ")).for_each(|why| skip(test, why));
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}
