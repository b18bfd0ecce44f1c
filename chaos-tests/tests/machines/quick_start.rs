//! The quick start, typed into one shell in a network namespace. It needs neither root nor systemd.

use std::{
    io::{BufRead, BufReader, Write},
    os::unix::fs::symlink,
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
    sync::Mutex,
};

use chaos_tests::programs;
use serde_json::Value;
use test_support::skip;

use crate::{
    page::{Outcome, Page, Terminal},
    repository,
};

#[test]
fn the_quick_start_survives_the_loss_of_its_leader() {
    let isolate = repository().join("chaos-tests/tailscale/isolate.sh");
    let probe = Command::new(&isolate).arg("true").output().unwrap();
    if !probe.status.success() {
        let why = format!("cannot create a network namespace: {}", String::from_utf8_lossy(&probe.stderr));
        return skip("the_quick_start_survives_the_loss_of_its_leader", &why);
    }
    let checkout = tempfile::tempdir().unwrap();
    let shell = Shell::start(&isolate, checkout.path());
    let json =
        |command: &str| -> Value { serde_json::from_str(&shell.run("", &format!("{command} -o json"))).unwrap() };
    let mut page = Page::open("get-started/quick-start.md", &shell);

    // Both ways in turn: the second continues with the cluster of the first.
    page.follow("Start the cluster");
    page.follow("Create a user and a key");
    page.follow("Connect a client");
    shell.wait_for("", "hsraft nodes list -o json", &|nodes| nodes.contains("\"online\": true"));

    // The page tells the reader to look up the leader, and continues with hs1.
    shell.wait_for("", "hsraft member transfer-leader --to hs1", &|_| true);
    page.follow("Kill the leader");
    let leader = json("hsraft member list")["summary"]["leader"].clone();
    assert!(leader == "hs2" || leader == "hs3", "{leader}");
    let has_new_name = |status: &str| status.contains("\"DNSName\": \"survivor.");
    shell.wait_for("", "tailscale --socket=lab/client.sock status --json", &has_new_name);

    page.follow("Restart the member");
    shell.wait_for("", "hsraft --socket lab/hs1/hsraft.sock nodes list", &|nodes| nodes.contains("survivor"));

    page.follow("Clean up");
    assert!(!checkout.path().join("lab").exists());
    page.finish();
}

/// A shell that keeps its variables and jobs from one block to the next.
struct Shell(Mutex<(Child, BufReader<ChildStdout>)>);

/// Ends the output of a script, followed by its exit code.
const END: &str = "end of script: ";

impl Shell {
    /// Starts in a directory that looks like a checkout after the build.
    fn start(isolate: &Path, checkout: &Path) -> Shell {
        let programs::TailscalePrograms { daemon, cli } = programs::tailscale().unwrap();
        assert!(
            Command::new("mkdir").args(["-p", "target/debug", "bin"]).current_dir(checkout).status().unwrap().success()
        );
        for (file, link) in [
            (repository().join("Makefile"), "Makefile"),
            (programs::hsraft().unwrap(), "target/debug/hsraft"),
            (daemon, "bin/tailscaled"),
            (cli, "bin/tailscale"),
        ] {
            symlink(file.canonicalize().unwrap(), checkout.join(link)).unwrap();
        }
        let mut child = Command::new(isolate)
            .arg("bash")
            .current_dir(checkout)
            .env_clear()
            // The runner of the suites uses it to stop the members if this test is killed.
            .envs(std::env::vars_os().filter(|(name, _)| name == "TEST_RUN_ID"))
            .env("HOME", checkout)
            .env("PATH", format!("{}/bin:{}", checkout.display(), std::env::var("PATH").unwrap()))
            // `make run` runs its real recipe, without the steps that have built the binary under test.
            .env("MAKEFLAGS", "ANNOUNCE=true PREPARE=true ROCKSDB=true PROGRAM=true")
            // The namespace has only a loopback interface; the client would wait for another.
            .env("TS_ASSUME_NETWORK_UP_FOR_TEST", "1")
            .env("TS_DISABLE_PORTMAPPER", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Shell(Mutex::new((child, output)))
    }
}

impl Terminal for Shell {
    fn execute(&self, _host: &str, script: &str) -> Outcome {
        let (child, output) = &mut *self.0.lock().unwrap();
        // A function that returns at the first failure; with `set -e` the shell itself would exit.
        let typed = format!(
            "step() {{\ntrap 'return 1' ERR\n{script}\n}}\nstep </dev/null 2>&1\necho \"{END}$?\"\ntrap - ERR\n"
        );
        child.stdin.as_mut().unwrap().write_all(typed.as_bytes()).unwrap();
        let mut printed = String::new();
        for line in output.lines().map(Result::unwrap) {
            match line.split_once(END) {
                Some((rest, code)) => return Outcome { succeeded: code == "0", printed: printed + rest },
                None => printed += &(line + "\n"),
            }
        }
        panic!("the shell exited during: {script}\n{printed}");
    }
}

impl Drop for Shell {
    /// Stops what a failed test left running.
    fn drop(&mut self) {
        let (child, _) = self.0.get_mut().unwrap_or_else(|poisoned| poisoned.into_inner());
        if let Some(mut input) = child.stdin.take() {
            let _ = input.write_all(b"{ kill $(jobs -p); target/debug/hsraft lab down; wait; } >/dev/null 2>&1\n");
        }
        let _ = child.wait();
    }
}
