//! Taildrop between two users' real daemons, which a grant allows in one direction.

use std::path::Path;

use chaos_tests::{harness, programs::TailscalePrograms};

use crate::{
    daemon::{Daemon, isolate, until},
    tailnet::Tailnet,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grant_lets_one_user_send_files_to_another() {
    let Some(programs) = isolate("taildrop::a_grant_lets_one_user_send_files_to_another") else { return };
    send_files(programs, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_grant_outlives_the_leader() {
    let Some(programs) = isolate("taildrop::the_grant_outlives_the_leader") else { return };
    send_files(programs, true).await;
}

async fn send_files(programs: TailscalePrograms, kills_leader: bool) {
    let mut tailnet = Tailnet::up(programs, r#"{"grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"]}]}"#).await;
    let alice = tailnet.join("alice-laptop", "alice", &[]).await;
    let bob = tailnet.join("bob-laptop", "bob", &[]).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("notes.txt");
    tailnet.cluster.world.disk.write(&file, CONTENT.as_bytes()).unwrap();

    alice.ping(&bob.address().await).await;
    bob.ping(&alice.address().await).await;
    is_refused(&alice, "bob-laptop", &file).await;

    tailnet.set_policy(&policy("alice@", "bob@")).await;
    if kills_leader {
        tailnet.kill_leader().await;
    }
    arrives(&alice, &bob, "bob-laptop", &file).await;
    is_refused(&bob, "alice-laptop", &file).await;

    tailnet.set_policy(&policy("bob@", "alice@")).await;
    arrives(&bob, &alice, "alice-laptop", &file).await;
    is_refused(&alice, "bob-laptop", &file).await;
}

const CONTENT: &str = "notes for the meeting";

/// Only the capability: Taildrop needs no open port.
fn policy(sender: &str, receiver: &str) -> String {
    let app = serde_json::json!({ "tailscale.com/cap/file-send": [{}] });
    serde_json::json!({ "grants": [{ "src": [sender], "dst": [receiver], "app": app }] }).to_string()
}

async fn send(sender: &Daemon, target: &str, file: &Path) -> Result<String, String> {
    sender.run(&["file", "cp", file.to_str().unwrap(), &format!("{target}:")]).await
}

async fn arrives(sender: &Daemon, receiver: &Daemon, target: &str, file: &Path) {
    until(&format!("{target} takes the file"), async || send(sender, target, file).await).await;
    let inbox = tempfile::tempdir().unwrap();
    receiver.run(&["file", "get", inbox.path().to_str().unwrap()]).await.unwrap();
    assert_eq!(harness::read_text(&inbox.path().join("notes.txt")), CONTENT);
}

async fn is_refused(sender: &Daemon, target: &str, file: &Path) {
    let complaint = send(sender, target, file).await.expect_err("no grant allows this direction");
    assert!(complaint.contains("owned by a different user"), "{complaint}");
}
