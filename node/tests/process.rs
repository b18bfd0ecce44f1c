//! The program itself, as a process: signals and exit codes.
#![allow(clippy::disallowed_methods, reason = "the test plays the operator, who writes files for another process")]

#[path = "process/backup.rs"]
mod backup;
#[path = "process/check.rs"]
mod check;
#[path = "process/failed_entry.rs"]
mod failed_entry;
#[path = "../../raft/tests/common/held_port.rs"]
mod held_port;
#[path = "process/import.rs"]
mod import;
#[path = "process/language.rs"]
mod language;
#[path = "process/logs.rs"]
mod logs;
#[path = "process/members.rs"]
mod members;
#[path = "process/recovery.rs"]
mod recovery;
#[path = "process/restart.rs"]
mod restart;
#[path = "process/restore.rs"]
mod restore;
#[path = "process/secrets.rs"]
mod secrets;
#[path = "process/settings.rs"]
mod settings;
#[path = "process/setup.rs"]
mod setup;
#[path = "process/volumes.rs"]
mod volumes;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
    sync::mpsc,
};

const TIMEOUT: Duration = Duration::from_secs(60);
const PROGRAM: &str = env!("CARGO_BIN_EXE_hsraft");

/// A running `hsraft serve` in a folder that goes with it.
struct Process {
    child: Child,
    lines: mpsc::Receiver<String>,
    folder: tempfile::TempDir,
}

impl Process {
    /// `more` is appended to a file that a laboratory member would have.
    async fn start(folder: tempfile::TempDir, config: &str, command: impl FnOnce(&Path) -> Command) -> Process {
        let path = folder.path().join("config.yaml");
        fs::write(&path, config).unwrap();
        let mut child = command(&path).stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap()).lines();
        let (tx, lines) = mpsc::channel(10_000);
        tokio::spawn(async move {
            while let Ok(Some(line)) = stderr.next_line().await {
                if tx.send(line).await.is_err() {
                    return;
                }
            }
        });
        Process { child, lines, folder }
    }

    /// The next line of the log that holds all of these.
    async fn wait_for_log(&mut self, wanted: &[&str]) -> String {
        let mut seen = Vec::new();
        let found = tokio::time::timeout(TIMEOUT, async {
            while let Some(line) = self.lines.recv().await {
                if wanted.iter().all(|text| line.contains(text)) {
                    return Some(line);
                }
                seen.push(line);
            }
            None
        })
        .await;
        found.ok().flatten().unwrap_or_else(|| panic!("{wanted:?} was not said, but: {seen:#?}"))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    async fn signal(&self, name: &str) {
        let pid = self.child.id().expect("it runs").to_string();
        assert!(Command::new("kill").args([&format!("-{name}"), &pid]).status().await.unwrap().success());
    }

    /// One word of the command line at this member.
    async fn word(&self, words: &[&str]) -> Result<String, String> {
        self.word_at("hsraft.sock", words).await
    }

    async fn word_at(&self, socket: &str, words: &[&str]) -> Result<String, String> {
        let output = Command::new(PROGRAM)
            .args(words)
            .args(["--socket", self.file(socket).to_str().unwrap()])
            .stdin(Stdio::null())
            .output()
            .await
            .unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    }
}

fn serve(config: &Path) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(["serve", "--config"]).arg(config).env_remove("RUST_LOG");
    command
}

const BASE: &str = "server_url: http://127.0.0.1
listen_addr: 127.0.0.1:0
metrics_listen_addr: 127.0.0.1:0
unix_socket: hsraft.sock
cluster:
  name: hs1
  data_dir: data
  peer_listen_addr: 127.0.0.1:0
  timing_check: warn
";

/// What `name=127.0.0.1:…` says in a line of the log.
fn address(line: &str, name: &str) -> String {
    let rest = line.split(&format!("{name}=")).nth(1).unwrap_or_else(|| panic!("no {name} in {line}"));
    rest.split_whitespace().next().unwrap().to_owned()
}

/// Shakes hands trusting only this certificate.
async fn shows(address: &str, pem: &str) -> bool {
    use rustls_pki_types::{CertificateDer, pem::PemObject};
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = world::real::world().net.connect(address).await.unwrap();
    let name = "hs.example.com".try_into().unwrap();
    tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, stream).await.is_ok()
}

async fn get(address: &str, path: &str) -> String {
    let mut stream = world::real::world().net.connect(address).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}

fn put_certificate(folder: &Path) -> String {
    let made = derp::SelfSigned::new(&["hs.example.com".to_owned()], &*world::real::world().clock).unwrap();
    fs::write(folder.join("cert.pem"), &made.certificate_pem).unwrap();
    fs::write(folder.join("key.pem"), made.key_pem.as_bytes()).unwrap();
    made.certificate_pem
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hang_up_takes_over_what_can_be_taken_over() {
    let folder = tempfile::tempdir().unwrap();
    let first = put_certificate(folder.path());
    fs::write(folder.path().join("policy.hujson"), "// one\n{}").unwrap();
    fs::write(folder.path().join("records.json"), "[]").unwrap();
    let config = format!(
        "{BASE}dns: {{base_domain: example.net, extra_records_path: records.json}}\n\
         tls_cert_path: cert.pem\ntls_key_path: key.pem\npolicy: {{mode: file, path: policy.hujson}}\n\
         log: {{level: info}}\n"
    );
    let mut process = Process::start(folder, &config, serve).await;
    let line = process.wait_for_log(&["serving", "client_addr"]).await;
    let (clients, metrics) = (address(&line, "client_addr"), address(&line, "metrics_addr"));
    assert!(shows(&clients, &first).await);
    let ready = get(&metrics, "/readyz?format=json").await;
    assert!(ready.starts_with("HTTP/1.1 200"), "{ready}");
    assert!(ready.contains(r#"{"name":"read_index","ok":true,"reason":"#), "{ready}");
    let ready = get(&metrics, "/readyz").await;
    assert!(ready.contains("[+]raft_leader ok: ") && ready.ends_with("ready\n"), "{ready}");
    let one = get(&metrics, "/readyz/cert").await;
    assert!(one.contains("[+]cert ok: server certificate valid for ") && !one.contains("raft_leader"), "{one}");

    // Everything moves, and one thing that cannot.
    let second = put_certificate(process.folder.path());
    fs::write(process.file("policy.hujson"), "// two\n{}").unwrap();
    let moved = config.replace("level: info", "level: debug").replace("name: hs1", "name: hs9");
    let moved = moved.replace("extra_records_path: records.json", "extra_records: [{name: a, value: 100.64.0.9}]");
    fs::write(process.file("config.yaml"), moved).unwrap();
    process.signal("HUP").await;
    let output = process.wait_for_log(&["reloaded in part"]).await;
    for taken in ["tls_cert_path", "dns.extra_records", "policy.path", "log.level: debug"] {
        assert!(output.split("refused=").next().unwrap().contains(taken), "{taken}: {output}");
    }
    assert!(output.contains("refused=\"nothing\"") && output.contains("needs_restart=\"cluster.name\""), "{output}");
    assert!(shows(&clients, &second).await && !shows(&clients, &first).await);
    assert_eq!(process.word(&["policy", "get"]).await.unwrap(), "// two\n{}\n");
    process.wait_for_log(&["DEBUG"]).await;

    // What cannot be used is named, and what is in force stays.
    fs::write(process.file("policy.hujson"), "{\"acls\": [}").unwrap();
    fs::write(process.file("cert.pem"), "nothing").unwrap();
    process.signal("HUP").await;
    let output = process.wait_for_log(&["reloaded in part"]).await;
    let refused = output.split("refused=").nth(1).unwrap();
    assert!(refused.contains("policy.path: ") && refused.contains("contains no certificate"), "{output}");
    assert!(shows(&clients, &second).await);
    assert_eq!(process.word(&["policy", "get"]).await.unwrap(), "// two\n{}\n");
    fs::write(process.file("config.yaml"), "server_url: [").unwrap();
    process.signal("HUP").await;
    process.wait_for_log(&["reload failed", "not valid YAML"]).await;

    process.signal("TERM").await;
    let ended = tokio::time::timeout(TIMEOUT, process.child.wait()).await.unwrap().unwrap();
    assert_eq!(ended.code(), Some(0));
}

/// The disk refuses what was to be kept: the process ends with 70 and nobody was told that it was.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disk_that_takes_nothing_more_ends_the_process_with_70() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("{BASE}dns: {{magic_dns: false}}\n");
    // Files may have 6 MB; who ignores the signal is told by an error of write.
    let limited = |config: &Path| {
        let mut command = Command::new("sh");
        command.args(["-c", "trap '' XFSZ; ulimit -f 12288; exec \"$0\" serve --config \"$1\"", PROGRAM]).arg(config);
        command
    };
    let mut process = Process::start(folder, &config, limited).await;
    process.wait_for_log(&["serving", "client_addr"]).await;

    let mut kept = 0;
    let text = process.file("policy.hujson");
    let complaint = loop {
        fs::write(&text, format!("// {kept} {}\n{{}}", "x".repeat(900_000))).unwrap();
        match process.word(&["policy", "set", "--file", text.to_str().unwrap()]).await {
            Ok(_) => kept += 1,
            Err(complaint) => break complaint,
        }
        assert!(kept < 100, "the limit does not bite");
    };
    assert!(kept > 0, "{complaint}");
    let ended = tokio::time::timeout(TIMEOUT, process.child.wait()).await.unwrap().unwrap();
    assert_eq!(ended.code(), Some(70), "{complaint}");

    // Without the limit it starts again and has everything it said it had.
    let Process { folder, .. } = process;
    let mut again = Process::start(folder, &config, serve).await;
    again.wait_for_log(&["serving", "client_addr"]).await;
    let text = again.word(&["policy", "get", "--number", &kept.to_string()]).await.unwrap();
    assert!(text.starts_with(&format!("// {} ", kept - 1)), "{}", &text[..40]);
}

#[tokio::test]
async fn the_sample_configuration_can_be_used() {
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/config/config.yaml");
    let output = Command::new(PROGRAM).args(["configtest", "--config"]).arg(sample).output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && printed.is_empty(), "{printed}");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "the configuration is valid\n");
}

#[tokio::test]
async fn configtest_and_serve_refuse_with_the_same_words_and_code() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("old.json"), r#"{"acls": [{"action": "accept", "src": ["ann"], "dst": ["*:*"]}]}"#)
        .unwrap();
    for (line, code, why) in [
        ("prefixes: {v4: 100.64.0.1/32}", 2, "c.yaml:11: prefixes.v4: "),
        ("acl_policy_path: old.json", 2, "hsraft policy convert"),
        ("tls_cert_path: old.json\ntls_key_path: old.json", 16, "c.yaml:11: tls_cert_path: "),
    ] {
        fs::write(folder.path().join("c.yaml"), format!("{BASE}dns: {{magic_dns: false}}\n{line}\n")).unwrap();
        let mut errors = Vec::new();
        for word in ["configtest", "serve"] {
            let mut command = Command::new(PROGRAM);
            command.arg(word).env("HEADSCALE_CONFIG", "c.yaml").current_dir(&folder).kill_on_drop(true);
            let output = tokio::time::timeout(TIMEOUT, command.output()).await.unwrap().unwrap();
            let printed = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.code() == Some(code) && printed.contains(why), "{word}: {printed}");
            errors.push(printed.lines().last().unwrap().to_owned());
        }
        assert_eq!(errors[0], errors[1]);
        assert!(!folder.path().join("data").exists());
    }
}

#[tokio::test]
async fn a_misspelled_restriction_fails_configtest() {
    let folder = tempfile::tempdir().unwrap();
    let oidc = "oidc: {issuer: 'https://127.0.0.1:9', client_id: hs, allowed_group: [dev]}";
    fs::write(folder.path().join("c.yaml"), format!("{BASE}dns: {{magic_dns: false}}\n{oidc}\n")).unwrap();
    for (line, succeeds) in [("configtest -c c.yaml", false), ("serve --migrate-only -c c.yaml", true)] {
        let output = Command::new(PROGRAM).args(line.split(' ')).current_dir(&folder).output().await.unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), succeeds, "{printed}");
        assert_eq!(printed.matches("did you mean oidc.allowed_groups?").count(), 1, "{printed}");
    }
}

#[tokio::test]
async fn a_repeated_key_is_the_only_error_and_both_lines_are_named() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("c.yaml"), format!("{BASE}cluster:\n  backup_dir: /backup/hsraft\n")).unwrap();
    let output =
        Command::new(PROGRAM).args(["configtest", "-c", "c.yaml"]).current_dir(&folder).output().await.unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2));
    assert!(printed.contains("c.yaml:10: cluster is already set in line 5"), "{printed}");
    assert!(!printed.contains("missing"), "{printed}");
}

#[tokio::test]
async fn deeply_nested_yaml_is_refused_by_every_command() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("deep.yaml"), "[".repeat(100_000)).unwrap();
    fs::write(folder.path().join("derp.yaml"), format!("{BASE}derp: {{paths: [deep.yaml]}}\n")).unwrap();
    for line in [
        "configtest --config deep.yaml",
        "configtest --config derp.yaml",
        "policy convert --file deep.yaml",
        "migrate config deep.yaml",
        "users list --config deep.yaml",
    ] {
        let output = Command::new(PROGRAM).args(line.split(' ')).current_dir(&folder).output().await.unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && printed.contains("nested more than 64 levels"), "{line}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn largest_policy_is_accepted_although_its_json_is_longer() {
    let config = format!("{BASE}dns: {{magic_dns: false}}\npolicy: {{mode: database}}\n");
    let mut process = Process::start(tempfile::tempdir().unwrap(), &config, serve).await;
    process.wait_for_log(&["serving", "client_addr"]).await;
    let file = process.file("policy.hujson");
    let set = ["policy", "set", "--file", file.to_str().unwrap()];
    let largest = format!("{{}}\n//{}\n", "\"".repeat((1 << 20) - 6));
    fs::write(&file, &largest).unwrap();
    process.word(&set).await.unwrap();
    assert!(process.word(&["policy", "get"]).await.unwrap().trim_end() == largest.trim_end());
    fs::write(&file, format!(" {largest}")).unwrap();
    process.word(&set).await.unwrap_err();
}
