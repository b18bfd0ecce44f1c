//! `init` and `join` without a file and without a service: they write the file, and somebody else runs the member.

use std::process::Output;

use super::*;

/// Ports of their own for several members on one machine; a service would have the machine to itself.
const OVERRIDES: [(&str, &str); 5] = [
    ("HSRAFT_LISTEN_ADDR", "127.0.0.1:0"),
    ("HSRAFT_CLUSTER_PEER_LISTEN_ADDR", "127.0.0.1:0"),
    ("HSRAFT_CLUSTER_TIMING_CHECK", "warn"),
    ("HSRAFT_LOG_FORMAT", "text"),
    ("HOSTNAME", ""),
];

fn command(folder: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(words).arg("--config").arg(folder.join("config.yaml"));
    command.envs(OVERRIDES).env_remove("RUST_LOG").stdin(Stdio::null());
    command
}

async fn run(folder: &Path, words: &[&str]) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = command(folder, words).output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (status.code(), text(stdout), text(stderr))
}

/// A member that runs by the file in its folder.
async fn running(folder: tempfile::TempDir, words: &[&str]) -> Process {
    let mut child = command(folder.path(), words).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut stderr = BufReader::new(child.stderr.take().unwrap()).lines();
    let (tx, lines) = mpsc::channel(10_000);
    tokio::spawn(async move {
        while let Ok(Some(line)) = stderr.next_line().await {
            if tx.send(line).await.is_err() {
                return;
            }
        }
    });
    let mut process = Process { child, lines, folder };
    process.wait_for_log(&["serving", "client_addr"]).await;
    process
}

async fn json(at: &Process, words: &[&str]) -> serde_json::Value {
    serde_json::from_str(&at.word_at("data/hsraft.sock", &[words, &["-o", "json"]].concat()).await.unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_machines_become_a_cluster_without_an_editor() {
    let (one, two) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let data = |folder: &tempfile::TempDir| folder.path().join("data").to_str().unwrap().to_owned();
    let (data_one, data_two) = (data(&one), data(&two));

    // What cannot be is refused and leaves nothing.
    let found = ["init", "https://10.0.0.1", "--name", "hs1", "--data-dir", &data_one];
    let (code, _, output) = run(one.path(), &found).await;
    assert!(code == Some(2) && output.contains("--cert FILE --key FILE"), "{code:?} {output}");
    assert!(fs::read_dir(one.path()).unwrap().next().is_none());

    // A file of somebody's whose policy is refused founds nothing either.
    let home = one.path().join("data");
    let text = format!(
        "server_url: http://127.0.0.1:8080\ndns: {{magic_dns: false}}\npolicy: {{path: p.hujson}}\ncluster: {{name: hs1, \
         data_dir: {}}}\n",
        home.display()
    );
    fs::write(one.path().join("config.yaml"), text).unwrap();
    fs::write(one.path().join("p.hujson"), "{\"acls\": [{\"action\": \"deny\"}]}").unwrap();
    for words in ["init", "serve"] {
        let (code, _, output) = run(one.path(), &[words]).await;
        assert!(
            code == Some(2) && output.contains("HSR-1012") && output.contains("policy.path: "),
            "{code:?} {output}"
        );
        assert!(!home.exists());
    }
    ["config.yaml", "p.hujson"].iter().for_each(|name| fs::remove_file(one.path().join(name)).unwrap());

    let found = ["init", "http://127.0.0.1:8080", "--name", "hs1", "--data-dir", &data_one];
    let (code, output, more) = run(one.path(), &found).await;
    assert_eq!(code, Some(0), "{more}");
    assert!(
        output.starts_with("hsraft serve --config ") && more.contains("hsraft member token create"),
        "{output}{more}"
    );
    let (code, output, more) = run(one.path(), &found).await;
    assert_eq!(code, Some(0), "as long as nobody has started it, it is only begun");
    assert!(!output.contains("hsrk1-"), "scripts read standard output");
    let key = more.split_whitespace().find(|word| word.starts_with("hsrk1-")).unwrap();
    let [key_file, backup] = ["key.txt", "first.hsfull"].map(|name| one.path().join(name).display().to_string());
    fs::write(&key_file, key).unwrap();

    let mut one = running(one, &["serve"]).await;
    one.word_at("data/hsraft.sock", &["backup", "save", &backup]).await.unwrap();
    one.word(&["backup", "verify", &backup, "--restore-dry-run", "--recovery-key-file", &key_file]).await.unwrap();
    let (code, _, output) = run(one.folder.path(), &found).await;
    assert!(
        code == Some(14) && output.contains("HSR-3024") && output.contains("hsraft member token create"),
        "{code:?} {output}"
    );
    let join_token = json(&one, &["member", "token", "create"]).await;
    let (address, token) = (join_token["addresses"][0].as_str().unwrap(), join_token["token"].as_str().unwrap());

    // Nothing is written for a token nobody knows, and it is not a matter of trying longer.
    let strange = format!("{}{}", &token[..token.len() - 4], "aaaa");
    let join = |token| ["join", address, "--token", token, "--name", "hs2", "--data-dir"];
    let (code, _, output) = run(two.path(), &[&join(&strange)[..], &[&data_two]].concat()).await;
    assert!(code == Some(10) && output.contains("hsraft member token create"), "{code:?} {output}");
    assert!(fs::read_dir(two.path()).unwrap().next().is_none());

    // Another program answers at the advertised address. The token is still good for the next attempt.
    let other = world::real::world().net.listen(([127, 0, 0, 78], 0).into()).await.unwrap();
    let (wrong, port) = (other.local_addr().unwrap().to_string(), other.local_addr().unwrap().port());
    let mut unreachable = command(two.path(), &[&join(token)[..], &[&data_two, "--advertise", &wrong]].concat());
    let refused =
        unreachable.env("HSRAFT_CLUSTER_PEER_LISTEN_ADDR", format!("127.0.0.77:{port}")).output().await.unwrap();
    let output = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(12), "{output}");
    for part in ["HSR-3027", &format!("this host at {wrong}"), &format!("connects from 127.0.0.1:{port}")] {
        assert!(output.contains(part), "{part}: {output}");
    }
    assert!(fs::read_dir(two.path()).unwrap().next().is_none());

    let mut two = running(two, &[&join(token)[..], &[&data_two]].concat()).await;
    two.wait_for_log(&["is a voter"]).await;
    let file = fs::read_to_string(two.file("config.yaml")).unwrap();
    assert!(file.contains("server_url: http://127.0.0.1:8080") && file.contains("name: hs2"), "{file}");
    assert_eq!(json(&two, &["member", "list"]).await["members"].as_array().unwrap().len(), 2);

    // A member of one cluster does not become one of another by a token.
    for process in [&mut one, &mut two] {
        process.signal("TERM").await;
        tokio::time::timeout(TIMEOUT, process.child.wait()).await.unwrap().unwrap();
    }
    let three = tempfile::tempdir().unwrap();
    let found = ["init", "http://127.0.0.1:8080", "--name", "hs3", "--data-dir", &data(&three)].map(str::to_owned);
    let (code, ..) = run(three.path(), &found.each_ref().map(String::as_str)).await;
    assert_eq!(code, Some(0));
    let (code, _, output) = run(three.path(), &["join", address, "--token", token]).await;
    assert!(
        code == Some(14) && output.contains("HSR-3014") && output.contains("the token is for cluster"),
        "{code:?} {output}"
    );
}

#[tokio::test]
async fn serve_creates_no_cluster_while_a_port_is_taken() {
    let (folder, world) = (tempfile::tempdir().unwrap(), world::real::world());
    let taken = world.net.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
    fs::write(folder.path().join("config.yaml"), format!("{BASE}dns: {{magic_dns: false}}\n")).unwrap();
    let mut serve = command(folder.path(), &["serve"]);
    let output = serve.env("HSRAFT_LISTEN_ADDR", taken.local_addr().unwrap().to_string()).output().await.unwrap();
    assert_eq!(output.status.code(), Some(16), "{output:?}");
    assert!(!raft::has_identity(&*world.disk, &folder.path().join("data")));
}
