//! One scenario of `make network`, so that real members and clients meet latency and NAT in CI.

use std::{io::Write, process::Command};

use chaos_tests::programs;

use crate::{hosts, repository};

#[test]
fn clients_outlast_a_vanished_leader_at_70_ms_behind_nat() {
    let tools = ["python3", "dnsmasq", "nft", "ping", "tc"];
    if !hosts::can_start("clients_outlast_a_vanished_leader_at_70_ms_behind_nat", &tools) {
        return;
    }
    let mut work = tempfile::tempdir_in("/var/tmp").unwrap();
    let mut package = tempfile::Builder::new().suffix(".deb").tempfile_in(&work).unwrap();
    package.write_all(hosts::package()).unwrap();
    let clients = programs::tailscale().unwrap();
    // Below those of `make network`, and not one that a killed run has left behind.
    let is_free = |subnet: &u8| !std::fs::exists(format!("/run/netns/hsraft-10-77-{subnet}")).unwrap();
    let subnet = (50..100).find(is_free).expect("a subnet without a namespace in `ip netns`");

    let mut run = Command::new(repository().join("chaos-tests/network/run.py"));
    run.arg("--deb").arg(package.path()).arg("--tailscale").arg(clients.daemon.parent().unwrap());
    let status = run.arg("--work").arg(work.path()).args(["--subnet", &subnet.to_string(), "smoke"]).status().unwrap();
    work.disable_cleanup(!status.success());
    assert!(status.success(), "the scenario failed; its logs stay in {}", work.path().display());
}
