//! In data from 0.1.0 every user is in `autogroup:admin`, so a person chooses who stays there before it is served.

use std::{path::Path, time::Duration};

use chaos_tests::torture::process_cluster::TIMEOUT;
use raft::{Cluster, Options, StartMode, Timing};
use serde_json::Value;
use state_machine::Command;
use tokio::time::{sleep, timeout};

use crate::released::{hsraft, repository, serve, start, unpack, until_serving};

const RELEASE: &str = "chaos-tests/released/d730167";
const LEVEL: u32 = 6;
const POLICY: &str = r#"{"acls": [{"action": "accept", "src": ["autogroup:admin"], "dst": ["*:*"]}]}"#;

/// With its level as the highest, Raft does not raise the data.
async fn set_policy_as_the_release(folder: &Path) {
    let options = Options {
        data_dir: folder.join("data"),
        sealing_key: None,
        name: "one".into(),
        peer_listen: "127.0.0.1:0".parse().unwrap(),
        peer_advertise: "127.0.0.1:0".into(),
        address_is_learned: false,
        timing: Timing::cautious(),
        version: "0.1.0".into(),
        client_url: String::new(),
        relay: None,
        start: StartMode::Continue,
        snapshot_every: 1000,
        feature_level: LEVEL,
        space: Default::default(),
        auto_remove_after: None,
        join_within: raft::JOIN_WITHIN,
        arrival: None,
        backup: None,
        drills: false,
        runtime: None,
    };
    let member = Cluster::start(options, &world::real::world()).await.unwrap();
    let command = Command::SetPolicy { text: POLICY.into(), author: "test".into() };
    member.propose("test", command).await.unwrap().answer.unwrap();
    member.shutdown().await;
}

async fn json(folder: &Path, words: &str) -> Value {
    serde_json::from_str(&hsraft(folder, &format!("{words} -o json")).await.unwrap()).unwrap()
}

async fn assert_bob_is_admin_and_rollback_is_possible(folder: &Path) {
    let users = json(folder, "users list").await;
    assert_eq!([&users[0]["role"], &users[1]["role"]], ["owner", "admin"]);
    assert_eq!(json(folder, "cluster upgrade status").await["feature_level"], state_machine::SERVING_LEVEL);
}

#[tokio::test]
async fn a_start_and_a_restore_ask_who_stays_an_administrator() {
    let release = repository().join(RELEASE);
    let (prepared, first, second) = (unpack(&release).await, unpack(&release).await, unpack(&release).await);
    let (first, second) = (first.path(), second.path());
    set_policy_as_the_release(prepared.path()).await;
    // This process may hold the lock of the directory for a moment longer, so the member gets a copy.
    for folder in [first, second] {
        std::fs::remove_dir_all(folder.join("data")).unwrap();
    }
    let mut copy = tokio::process::Command::new("cp");
    assert!(copy.arg("-a").arg(prepared.path().join("data")).arg(first).status().await.unwrap().success());

    let mut member = start(first);
    let asks = async {
        while !hsraft(first, "users list").await.unwrap_err().contains("finalize --admins") {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(TIMEOUT, asks).await.unwrap();
    let status = hsraft(first, "cluster upgrade status").await.unwrap();
    assert!(status.contains("bob loses the rules for autogroup:admin"), "{status}");
    let refused = hsraft(first, "cluster upgrade finalize --force --admins bbo").await.unwrap_err();
    assert!(refused.contains("nothing was changed"), "{refused}");
    hsraft(first, "cluster upgrade finalize --force --admins bob").await.unwrap();
    until_serving(first, &mut member).await;
    let repeated = hsraft(first, "cluster upgrade finalize --force --now --admins bob").await.unwrap_err();
    assert!(repeated.contains("set-role"), "{repeated}");
    assert_bob_is_admin_and_rollback_is_possible(first).await;
    member.kill().await.unwrap();

    std::fs::copy(release.join("recovery-key.txt"), second.join("key.txt")).unwrap();
    let saved = first.join("data/pre-upgrade.hsfull");
    let restore = format!("backup restore {} --data-dir data --name one --recovery-key-file key.txt", saved.display());
    let refused = hsraft(second, &restore).await.unwrap_err();
    assert!(refused.contains("HSR-1206"), "{refused}");
    hsraft(second, &format!("{restore} --admins bob")).await.unwrap();
    let _member = serve(second).await;
    assert_bob_is_admin_and_rollback_is_possible(second).await;
}
