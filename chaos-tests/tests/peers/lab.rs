//! `hsraft lab` and drills, as an operator runs them.

use std::{process::Output, time::Duration};

use chaos_tests::{harness, programs};
use serde_json::Value;
use tokio::{process::Command, time::Instant};

use crate::daemon::{Daemon, isolate};

/// The folder of a lab that runs until this is dropped.
struct Lab(tempfile::TempDir);

impl Lab {
    async fn up(members: u16) -> Lab {
        let port = harness::free_ports(&world::real::world(), 10 * members).await.unwrap().to_string();
        let lab = Lab(tempfile::tempdir().unwrap());
        hsraft(&["lab", "up", "--members", &members.to_string(), "--dir", &lab.dir(), "--base-port", &port]).await;
        lab
    }

    fn dir(&self) -> String {
        self.0.path().display().to_string()
    }

    async fn status(&self) -> Value {
        self.json(&["lab", "status", "--dir", &self.dir()]).await.1
    }

    /// The exit code and the output of a command.
    async fn json(&self, words: &[&str]) -> (i32, Value) {
        let Output { status, stdout, stderr } = execute(&[words, &["-o", "json"]].concat()).await;
        let value = serde_json::from_slice(&stdout).unwrap_or_else(|error| {
            let log = |number| harness::read_text(&self.0.path().join(format!("hs{number}/hsraft.log")));
            let logs = [1, 2, 3].map(|number| harness::last_lines(&log(number))).join("\n---\n");
            panic!("{words:?}: {error}: {}\n{logs}", String::from_utf8_lossy(&stderr))
        });
        (status.code().unwrap(), value)
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let mut down = std::process::Command::new(programs::hsraft().unwrap());
        _ = down.args(["lab", "down", "--dir", &self.dir()]).output();
    }
}

async fn execute(words: &[&str]) -> Output {
    Command::new(programs::hsraft().unwrap()).args(words).kill_on_drop(true).output().await.unwrap()
}

/// Runs a command that must succeed.
async fn hsraft(words: &[&str]) -> String {
    let Output { status, stdout, stderr } = execute(words).await;
    assert!(status.success(), "{words:?}: {}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).unwrap()
}

/// A run whose baseline was slowed down by other tests injects no fault, so it is started again.
async fn drill(lab: &Lab, words: &[&str]) -> (i32, Value) {
    for _ in 0..5 {
        let (code, report) = run_once(lab, &[words, &["--writes", "200"]].concat()).await;
        if report["verdict"] != "VOID" {
            return (code, report);
        }
        nothing_was_lost(&report);
    }
    panic!("{words:?}: the baseline was too slow five times");
}

/// Runs a drill to its end; its exit code and report.
async fn run_once(lab: &Lab, words: &[&str]) -> (i32, Value) {
    let (dir, mut all) = (lab.dir(), vec!["cluster", "drill", "run"]);
    all.extend(words);
    all.extend(["--lab", &dir, "--steady", "2s", "--yes"]);
    lab.json(&all).await
}

/// What must hold however slow the machine is that runs this.
fn nothing_was_lost(report: &Value) {
    let (rpo, integrity) = (&report["measured"]["rpo"], &report["measured"]["integrity"]);
    assert_eq!(report["schema"], "hsraft.drill/v1");
    assert!(rpo["acked"].as_u64().unwrap() > 0, "{rpo}");
    assert_eq!((rpo["missing"].as_u64(), rpo["stale_reads"].as_u64()), (Some(0), Some(0)), "{rpo}");
    assert_eq!(integrity["state_hash_equal"], true, "{report:#}");
    assert_eq!(integrity["canaries_left_behind"], 0);
}

fn happened(report: &Value, kind: &str) -> bool {
    report["timeline"].as_array().unwrap().iter().any(|event| event["kind"] == kind)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drills_break_heal_and_judge() {
    let lab = Lab::up(3).await;

    let (_, report) = drill(&lab, &["leader-kill", "--hold", "500ms"]).await;
    nothing_was_lost(&report);
    assert!(happened(&report, "injected"), "{report:#}");
    assert!(report["measured"]["elections"].as_u64().unwrap() > 0, "another one led: {report:#}");

    let (_, report) = drill(&lab, &["partition-leader", "--hold", "3s"]).await;
    nothing_was_lost(&report);
    if report["aborted"].is_null() {
        assert_eq!(report["measured"]["figures"]["acknowledged_by_old_leader"]["max"], 0, "{report:#}");
    }

    let (_, report) = drill(&lab, &["follower-stop", "--hold", "1s"]).await;
    nothing_was_lost(&report);

    // Too few test writes: the figures mean nothing, and the verdict is VOID.
    let (code, report) = run_once(&lab, &["leader-transfer", "--writes", "20"]).await;
    nothing_was_lost(&report);
    assert_eq!((code, report["verdict"].as_str()), (20, Some("VOID")), "{report:#}");
    assert!(!happened(&report, "injected"), "{report:#}");
    assert!(report["measured"]["rpo"]["reads"].as_u64().unwrap() > 0, "no read was checked: {report:#}");

    // A second member goes down while the first is: it is broken off, and both are brought back.
    let words = ["follower-stop", "--hold", "60s"];
    let ((code, report), ()) = tokio::join!(drill(&lab, &words), kill_another(&lab));
    nothing_was_lost(&report);
    assert_eq!((code, report["verdict"].as_str()), (20, Some("ABORTED")), "{report:#}");
    assert!(happened(&report, "aborted"));
    let dir = lab.dir();
    hsraft(&["lab", "status", "--dir", &dir]).await;

    // Every run left a record; the last is shown as a page.
    let page = hsraft(&["cluster", "drill", "report", "--lab", &dir, "-o", "html"]).await;
    assert!(page.contains("ABORTED") && page.contains("<svg"), "{page}");
}

/// Once one member is down, kills another one.
async fn kill_another(lab: &Lab) {
    let (dir, begun) = (lab.dir(), Instant::now());
    while begun.elapsed() < Duration::from_secs(60) {
        let status = lab.status().await;
        let members = status["members"].as_array().unwrap();
        let runs = |member: &&Value| member["running"] == true;
        if let Some(down) = members.iter().position(|member| member["running"] == false) {
            let leader = &status["cluster"]["leader"];
            let other = members.iter().filter(runs).find(|member| member["name"] != *leader).unwrap_or(&members[down]);
            hsraft(&["lab", "kill", other["name"].as_str().unwrap(), "--dir", &dir]).await;
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("no member went down");
}

/// A drill's watch over a killed member starts it again, but for a laboratory that was taken down meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_takes_a_laboratory_down_finds_it_down() {
    let lab = Lab::up(1).await;
    let dir = lab.dir();
    let (kill, down) = (["lab", "kill", "hs1", "--dir", &dir], ["lab", "down", "--dir", &dir]);
    let revive = ["lab", "revive", "hs1", "--after", "2s", "--dir", &dir];
    let runs = async || lab.status().await["members"][0]["running"] == true;
    hsraft(&kill).await;
    assert!(!runs().await);
    hsraft(&revive).await;
    assert!(runs().await, "nobody took it down");

    hsraft(&kill).await;
    tokio::join!(hsraft(&revive), hsraft(&down));
    assert!(!runs().await);
}

/// The line that `lab up` prints, with the drill for an isolated member and the loss of every member in turn.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_of_the_lab_survives_any_member() {
    let Some(programs) = isolate("lab::a_client_of_the_lab_survives_any_member") else { return };
    let lab = Lab::up(3).await;
    let dir = lab.dir();
    let holder = async |but: &str| {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let status = lab.status().await;
            let mut members = status["cluster"]["members"].as_array().into_iter().flatten();
            if let Some(member) = members.find(|member| member["nodes"] == 1 && member["name"] != but) {
                return member["name"].as_str().unwrap().to_owned();
            }
            assert!(Instant::now() < deadline, "the client has no stream: {status:#}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let status = lab.status().await;
    let line: Vec<&str> = status["tailscale_up"].as_str().unwrap().split(' ').collect();
    let ["tailscale", "up", "--login-server", url, "--auth-key", key] = line[..] else { panic!("{line:?}") };
    let _daemon = Daemon::log_in(&programs, "laptop", url, key, &[]).await;

    let isolated = holder("").await;
    let (_, report) = drill(&lab, &["isolated-member"]).await;
    let figures = &report["measured"]["figures"];
    if report["aborted"].is_null() {
        assert_eq!((&figures["clients"]["max"], &figures["clients_left"]["max"]), (&1.into(), &0.into()), "{report:#}");
        holder(&isolated).await;
    }
    println!("tailscaled: left an isolated member after {} ms", figures["clients_back"]["max"]);

    for member in ["hs1", "hs2", "hs3"] {
        hsraft(&["lab", "kill", member, "--dir", &dir]).await;
        holder(member).await;
        hsraft(&["lab", "up", "--dir", &dir]).await;
    }
}
