//! `hsraft member check` on a host that has no configuration file yet.

use std::{net::TcpListener, process::Output};

use super::PROGRAM;

fn check(arguments: &[&str]) -> Output {
    let home = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new(PROGRAM);
    command
        .args(["member", "check"])
        .args(arguments)
        .env_clear()
        .env("HOME", home.path())
        .current_dir(&home)
        .output()
        .unwrap()
}

#[test]
fn disk_and_network_are_checked_without_a_configuration() {
    let member = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = member.local_addr().unwrap().to_string();
    let output = check(&["disk,net", "--members", &address, "-o", "json"]);
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("MiB free in /var/lib") && report.contains(&address), "{output:?}");
}

#[test]
fn other_checks_and_a_named_file_need_the_configuration() {
    for arguments in [&[][..], &["disk,dns"], &["disk", "--config", "missing.yaml"]] {
        let output = check(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("HSR-3005"), "{output:?}");
    }
}
