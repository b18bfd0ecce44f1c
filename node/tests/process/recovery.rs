//! A restore beside the cluster that it replaces, and mistakes that need no restore.

use super::{
    backup::{LOGIN, run},
    members::{ended, json},
    restore::attempt,
    secrets::start,
    *,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_beside_a_running_cluster_needs_confirmation_and_then_stops_it() {
    let (mut old, _) = start(tempfile::tempdir().unwrap(), "").await;
    let (_, _, notices) = attempt(&old, "backup save without-key").await;
    assert!(notices.contains("the cluster has no recovery key"), "{notices}");
    fs::write(old.file("key"), run(&old, "key recovery create --force").await).unwrap();
    run(&old, "users create saved").await;
    let (_, _, notices) = attempt(&old, "backup save backup").await;
    assert!(!notices.contains("recovery key"), "{notices}");
    run(&old, "users create unsaved").await;

    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let restore = format!("backup restore backup --data-dir {} --name hs1 --recovery-key-file key", data.display());
    let (code, _, error) = attempt(&old, &restore).await;
    assert!(code != 0 && error.contains("HSR-4063") && error.contains("--rehearsal") && !data.exists(), "{error}");
    let (code, _, notices) = attempt(&old, &format!("{restore} --offline-peers-confirmed")).await;
    assert!(code == 0 && notices.contains("the old cluster has not stopped"), "{notices}");

    let (new, _) = start(folder, "").await;
    old.wait_for_log(&["HSR-3042"]).await;
    assert_eq!(ended(&mut old).await, Some(14));
    let report = fs::read_to_string(old.file("data/quarantine.txt")).unwrap();
    assert!(report.contains("unsaved") && !report.contains("\"saved\""), "{report}");
    assert_eq!(json(&new, &["users", "list"]).await[0]["name"], "saved");

    let Process { folder, .. } = old;
    let config = fs::read_to_string(folder.path().join("config.yaml")).unwrap();
    let mut again = Process::start(folder, &config, serve).await;
    again.wait_for_log(&["HSR-3042"]).await;
    assert_eq!(ended(&mut again).await, Some(14));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_node_comes_back_unless_it_was_deleted_permanently() {
    let (member, _) = start(tempfile::tempdir().unwrap(), "").await;
    run(&member, "users create alice").await;
    run(&member, &format!("debug create-node --user alice --name nas --key {LOGIN}")).await;
    run(&member, &format!("nodes register --user alice --key {LOGIN}")).await;
    let nodes = json(&member, &["nodes", "list"]).await;
    run(&member, "nodes delete --identifier nas --force").await;
    assert!(run(&member, "nodes deleted").await.contains(nodes[0]["ip_addresses"][0].as_str().unwrap()));
    run(&member, "nodes undelete --identifier nas").await;
    assert_eq!(json(&member, &["nodes", "list"]).await, nodes);

    run(&member, "nodes delete --identifier nas --force").await;
    run(&member, "nodes delete --identifier nas --permanent --force").await;
    let (code, _, error) = attempt(&member, "nodes undelete --identifier nas").await;
    assert!(code == 1 && error.contains("no deleted node"), "{error}");
}
