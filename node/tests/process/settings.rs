//! Edits of the files, and the commands for settings, as an operator uses them.

use super::{backup::run, restore::attempt, *};

fn config(more: &str) -> String {
    format!("{BASE}dns.base_domain: example.net\npolicy.path: policy\n{more}\n")
}

async fn start(folder: tempfile::TempDir, more: &str) -> Process {
    let mut member = Process::start(folder, &config(more), serve).await;
    member.wait_for_log(&["serving", "client_addr"]).await;
    member
}

async fn with_two_nodes(more: &str) -> Process {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("policy"), "{}").unwrap();
    let member = start(folder, more).await;
    run(&member, "users create alice").await;
    for number in 1..=2 {
        run(&member, &format!("debug create-node --user alice --name node --key hskey-authreq-{number:024}")).await;
        run(&member, &format!("nodes register --user alice --key hskey-authreq-{number:024}")).await;
    }
    member
}

async fn restart(mut member: Process, more: &str) -> Process {
    member.child.kill().await.unwrap();
    start(member.folder, more).await
}

async fn prints(member: &Process, line: &str, wanted: &str) {
    let until = tokio::time::Instant::now() + TIMEOUT;
    while let (_, printed, notices) = attempt(member, line).await
        && !printed.contains(wanted)
    {
        assert!(tokio::time::Instant::now() < until, "{line} does not print {wanted:?}:\n{printed}{notices}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_applies_edits_and_survives_an_invalid_one() {
    let member = with_two_nodes("prefixes: {v4: 100.80.0.0/16, v6: 'fd7a:115c:a1e0::/48'}").await;
    fs::write(member.file("policy"), r#"{"grants": []}"#).unwrap();
    prints(&member, "settings reload --dry-run", "losing access: 2").await;
    assert_eq!(run(&member, "policy get").await, "{}\n");

    let member = restart(member, "node.expiry: soon").await;
    prints(&member, "status", "config.yaml:12: node.expiry: invalid duration").await;
    assert_eq!(attempt(&member, "configtest --config config.yaml").await.0, 2);
    assert_eq!(run(&member, "settings get prefixes.v4").await, "100.80.0.0/16\n");

    let member = restart(member, "prefixes: {v6: 'fd7a:115c:a1e0::/48'}").await;
    prints(&member, "policy get", "grants").await;
    prints(&member, "settings history", "prefixes.v4: 100.80.0.0/16 → (none)").await;
    prints(&member, "settings list", "file of hs1").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collision_is_listed_with_the_command_that_resolves_it() {
    let member = with_two_nodes("").await;
    prints(&member, "settings set dns.base_domain other.net --dry-run", "Nodes renamed: 2").await;
    run(&member, r#"settings set dns.extra_records [{"name":"api","value":"10.0.0.1"}]"#).await;
    run(&member, "settings set node.expiry 30d").await;
    let edits = "node.expiry: 7d\ndns.extra_records: [{name: file, value: 10.0.0.2}]";
    fs::write(member.file("config.yaml"), config(edits)).unwrap();
    let (code, printed, _) = attempt(&member, "settings reload").await;
    assert!(code == 1 && printed.contains("Changed dns.extra_records[file]"), "{printed}");
    prints(&member, "settings get dns.extra_records", "10.0.0.1").await;

    let remedy = "settings reload --overwrite node.expiry";
    prints(&member, "status", remedy).await;
    assert!(run(&member, remedy).await.contains("node.expiry: 30d → 7d"));
    assert!(run(&member, "settings rollback").await.contains("node.expiry: 7d → 30d"));
    assert!(run(&member, "settings reload").await.contains("No change"));
    for (line, why) in [
        ("node.expiri 1d", "did you mean"),
        ("listen_addr :1", "only in the configuration file"),
        ("node.expiry soon", "invalid duration"),
    ] {
        let (code, _, error) = attempt(&member, &format!("settings set {line}")).await;
        assert!(code == 1 && error.contains(why), "{error}");
    }
}
