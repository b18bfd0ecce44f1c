//! A restore to an earlier time: the revocations that it would undo, and its trace in the audit log.

use serde_json::Value;

use super::{
    backup::run,
    members::json,
    secrets::{call, files_below, start},
    *,
};

/// The exit code, standard output and standard error.
pub(super) async fn attempt(member: &Process, line: &str) -> (i32, String, String) {
    let mut command = Command::new(PROGRAM);
    command.args(line.split_whitespace()).arg("--socket").arg(member.file("hsraft.sock")).stdin(Stdio::null());
    let output = command.current_dir(member.folder.path()).output().await.unwrap();
    let [printed, notices] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), printed, notices)
}

async fn last_entry(member: &Process) -> Value {
    json(member, &["cluster", "audit", "tail", "-n", "1"]).await[0].take()
}

/// Waits until the copy of the audit log has the last entry; the Raft log is archived before that.
async fn audit_copy(member: &Process) -> String {
    let wanted = format!("\"number\":{},", last_entry(member).await["number"]);
    // A quarter of `audit_rows` is copied without waiting for the next full backup.
    for _ in 0..25 {
        run(member, "apikeys create").await;
    }
    let copied = async {
        loop {
            let mut files = files_below(&member.file("backups"));
            files.retain(|file| file.to_string_lossy().ends_with(".jsonl.zst"));
            let lines = files.iter().flat_map(|file| zstd::decode_all(&fs::read(file).unwrap()[..]).unwrap());
            let lines = String::from_utf8(lines.collect()).unwrap();
            if lines.contains(&wanted) {
                return lines;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, copied).await.expect("the audit log is copied")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocations_are_listed_and_kept_on_request_and_an_export_reports_the_fork() {
    let (old, _) = start(tempfile::tempdir().unwrap(), "  backup_dir: backups\n  audit_rows: 100\n").await;
    fs::write(old.file("key"), run(&old, "key recovery create --force").await).unwrap();
    let key = run(&old, "apikeys create").await;
    run(&old, "users create alice").await;
    audit_copy(&old).await;
    let at = state_machine::Timestamp((world::real::world().clock.now_ms() / 1000 + 1) * 1000);
    while world::real::world().clock.now_ms() <= at.0 + 1000 {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    run(&old, "apikeys delete --id 1 --force").await;
    run(&old, "users suspend alice --force").await;
    let copy = audit_copy(&old).await;
    let last = copy.lines().count();
    assert!(run(&old, "cluster audit export").await.starts_with(&copy));

    for (flags, status, is_suspended) in
        [("", 200, false), ("--keep-revocations api-keys", 401, false), ("--keep-revocations all", 401, true)]
    {
        let folder = tempfile::tempdir().unwrap();
        let target =
            format!("--data-dir {}/data --name hs1 --recovery-key-file key --rehearsal", folder.path().display());
        let (code, _, notices) = attempt(&old, &format!("backup restore backups --at {at} {target} {flags}")).await;
        assert!(
            code == 0 && notices.contains("was deleted") && notices.contains("user alice was suspended"),
            "{notices}"
        );
        assert_eq!(notices.contains("the restore undoes"), !is_suspended, "{notices}");

        let (new, address) = start(folder, "").await;
        assert_eq!(call(&address, "GET /api/v1/node", &key).await.0, status);
        assert_eq!(json(&new, &["users", "list"]).await[0]["suspended"] == true, is_suspended);
        let (code, entries, error) = attempt(&new, &format!("cluster audit export --after {last}")).await;
        assert!(code == 1 && error.contains("a restore has undone") && entries.contains("restored_after"), "{error}");
        fs::write(new.file("export"), format!("{copy}{entries}")).unwrap();
        let (code, _, error) = attempt(&new, "cluster audit verify export").await;
        assert!(code == 1 && error.contains("HSR-2025") && !error.contains("modified"), "{error}");
        run(&new, "cluster audit verify").await;

        let warns = async || attempt(&new, "status").await.1.contains("hsraft key rotate --sealing-key");
        assert!(warns().await);
        run(&new, "key rotate --sealing-key --force").await;
        assert!(!warns().await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_reports_discarded_entries_and_fails() {
    let (member, _) = start(tempfile::tempdir().unwrap(), "  audit_rows: 100\n").await;
    run(&member, "users create alice").await;
    let last = last_entry(&member).await["number"].take();
    for _ in 0..104 {
        run(&member, "preauthkeys create --user alice --ephemeral").await;
    }
    let (code, entries, error) = attempt(&member, &format!("cluster audit export --after {last}")).await;
    assert!(code == 1 && error.contains("were discarded") && error.contains("HSR-2025"), "{error}");
    assert_eq!(entries.matches("create pre auth key").count(), 100, "{entries}");
    assert!(run(&member, "cluster audit export").await.contains("create user"));
}
