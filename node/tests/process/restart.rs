//! `hsraft member restart` at all members in the same moment, as when a package reaches all machines at once.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use tokio::task::JoinHandle;

use super::{
    members::{json, three},
    *,
};

/// What systemd does: who ended is started again. Ends with `over`.
fn supervise(process: Process, over: Arc<AtomicBool>) -> (Arc<tempfile::TempDir>, JoinHandle<()>) {
    let Process { mut child, mut lines, folder } = process;
    let folder = Arc::new(folder);
    let (config, pid) = (folder.path().join("config.yaml"), folder.path().join("pid"));
    fs::write(&pid, child.id().unwrap().to_string()).unwrap();
    tokio::spawn(async move { while lines.recv().await.is_some() {} });
    let supervisor = tokio::spawn(async move {
        loop {
            assert_eq!(child.wait().await.unwrap().code(), Some(0));
            if over.load(Ordering::Relaxed) {
                return;
            }
            let mut again = serve(&config);
            child = again.stdin(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
            fs::write(&pid, child.id().unwrap().to_string()).unwrap();
        }
    });
    (folder, supervisor)
}

async fn hsraft(folder: &Path, words: &[&str]) -> Result<String, String> {
    let mut command = Command::new(PROGRAM);
    command.args(words).arg("--socket").arg(folder.join("hsraft.sock")).stdin(Stdio::null());
    let output = command.kill_on_drop(true).output().await.unwrap();
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// Makes users as fast as it can, each until somebody says that it is there.
async fn write(folders: Vec<Arc<tempfile::TempDir>>, over: Arc<AtomicBool>) -> BTreeSet<String> {
    let mut written = BTreeSet::new();
    for nth in 0.. {
        if over.load(Ordering::Relaxed) {
            break;
        }
        let name = format!("user{nth}");
        for folder in folders.iter().cycle().skip(nth) {
            match hsraft(folder.path(), &["users", "create", &name]).await {
                Ok(_) => break,
                // An answer that was lost.
                Err(why) if why.contains("HSR-1002") => break,
                Err(_) => {}
            }
        }
        written.insert(name);
    }
    written
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_restart_in_the_same_moment_take_turns_and_lose_nothing() {
    let (members, _) = three("").await;
    let before = json(&members[0], &["member", "list"]).await;
    let over = Arc::new(AtomicBool::new(false));
    let (folders, supervisors): (Vec<_>, Vec<_>) =
        members.into_iter().map(|process| supervise(process, over.clone())).unzip();
    let writer = tokio::spawn(write(folders.clone(), over.clone()));

    let restarts = folders.iter().map(|folder| async move {
        let at = |name: &str| folder.path().join(name).display().to_string();
        // Whoever is away when this one begins to be is drained.
        let command = format!(
            "{PROGRAM} member list -o json --socket {} > {} && kill -TERM $(cat {})",
            at("hsraft.sock"),
            at("seen"),
            at("pid")
        );
        hsraft(folder.path(), &["member", "restart", "--data-dir", &at("data"), "--command", &command]).await
    });
    for output in tokio::time::timeout(2 * TIMEOUT, futures::future::join_all(restarts)).await.unwrap() {
        assert!(output.as_ref().is_ok_and(|output| output.contains("was restarted and runs ")), "{output:?}");
    }
    over.store(true, Ordering::Relaxed);
    let written = writer.await.unwrap();

    for folder in &folders {
        let seen: serde_json::Value = serde_json::from_slice(&fs::read(folder.path().join("seen")).unwrap()).unwrap();
        let drained = seen["members"].as_array().unwrap().iter().filter(|member| member["draining"] == true);
        assert_eq!(drained.count(), 1, "{seen}");
    }
    let read = |text: String| serde_json::from_str::<serde_json::Value>(&text).unwrap();
    let after = read(hsraft(folders[0].path(), &["member", "list", "-o", "json"]).await.unwrap());
    for (old, new) in before["members"].as_array().unwrap().iter().zip(after["members"].as_array().unwrap()) {
        assert_eq!(new["incarnation"].as_u64(), old["incarnation"].as_u64().map(|times| times + 1), "{new}");
        assert!(new["draining"] != true && new["role"] == "voter", "{new}");
    }
    let users = read(hsraft(folders[1].path(), &["users", "list", "-o", "json"]).await.unwrap());
    let known: BTreeSet<String> =
        users.as_array().unwrap().iter().map(|user| user["name"].as_str().unwrap().to_owned()).collect();
    assert!(!written.is_empty() && known == written, "{written:?} were written, {known:?} are there");

    for folder in &folders {
        let pid = fs::read_to_string(folder.path().join("pid")).unwrap();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().await.unwrap().success());
    }
    for supervisor in supervisors {
        tokio::time::timeout(TIMEOUT, supervisor).await.unwrap().unwrap();
    }
}

/// Killed in the middle, the command leaves a drained member; that one notices, and goes back to work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_turn_ends_with_whoever_had_it() {
    let (mut members, _) = three("").await;
    let data = members[1].file("data").display().to_string();
    let mut command = Command::new(PROGRAM);
    command.args(["member", "restart", "--data-dir", &data, "--command", "sleep 20", "--socket"]);
    // `sleep` outlives the test, and must not hold its output open.
    command.stdout(Stdio::null()).stderr(Stdio::null());
    let mut restart = command.arg(members[1].file("hsraft.sock")).kill_on_drop(true).spawn().unwrap();
    let is_draining = async |at: &Process| {
        let reply = json(at, &["member", "list"]).await;
        reply["members"].as_array().unwrap().iter().any(|member| member["draining"] == true)
    };
    tokio::time::timeout(TIMEOUT, async { while !is_draining(&members[0]).await {} }).await.unwrap();
    restart.kill().await.unwrap();
    members[1].wait_for_log(&["was interrupted"]).await;
    tokio::time::timeout(TIMEOUT, async { while is_draining(&members[0]).await {} }).await.unwrap();
}
