//! What a stolen disk or backup gives its holder.

use serde_json::Value;

use super::{backup::run, members::json, *};

/// A member, and its address for clients. `more` continues the section `cluster`.
pub(super) async fn start(folder: tempfile::TempDir, more: &str) -> (Process, String) {
    let mut member = Process::start(folder, &format!("{BASE}{more}dns: {{magic_dns: false}}\n"), serve).await;
    let line = member.wait_for_log(&["serving", "client_addr"]).await;
    (member, address(&line, "client_addr"))
}

/// The status and the body.
pub(super) async fn call(address: &str, start: &str, key: &str) -> (u16, Value) {
    let request = format!("{start} HTTP/1.0\r\nHost: x\r\nAuthorization: Bearer {}\r\n\r\n", key.trim());
    let (mut stream, mut reply) = (world::real::world().net.connect(address).await.unwrap(), String::new());
    stream.write_all(request.as_bytes()).await.unwrap();
    tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut reply)).await.unwrap().unwrap();
    let body = serde_json::from_str(reply.split_once("\r\n\r\n").unwrap().1).unwrap_or_default();
    (reply.split(' ').nth(1).unwrap().parse().unwrap(), body)
}

/// In the order of their names.
pub(super) fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let mut files = Vec::from_iter(entries.flat_map(|entry| files_below(&entry.unwrap().path())));
    files.sort();
    files
}

fn find(bytes: &[u8], part: &[u8]) -> Option<usize> {
    bytes.windows(part.len()).position(|window| window == part)
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}")).to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_the_data_directory_nor_a_backup_has_a_secret_in_plain_text() {
    let folder = tempfile::tempdir().unwrap();
    let noise_key = "HowClientsRecognizeTheirServer0A";
    let digits = String::from_iter(noise_key.bytes().map(|byte| format!("{byte:02x}")));
    fs::write(folder.path().join("noise.key"), format!("privkey:{digits}")).unwrap();
    let (mut member, _) = start(folder, "  disk_reserve_mib: 4\nnoise: {private_key_path: noise.key}\n").await;
    run(&member, "users create unencrypted").await;
    let secrets = [
        noise_key.to_owned(),
        digits,
        run(&member, "key recovery create --force").await,
        run(&member, "apikeys create").await,
        run(&member, "preauthkeys create --user unencrypted").await,
        text(&json(&member, &["member", "token", "create"]).await["token"]),
        text(&json(&member, &["oauth-clients", "create", "--scope", "dns"]).await["key"]),
        text(&json(&member, &["cluster", "webhooks", "create", "http://127.0.0.1:9/"]).await["secret"]),
    ];
    run(&member, &format!("backup save {}", member.file("backup").display())).await;
    // The rows are then still in RocksDB's log, which is not compressed.
    member.child.kill().await.unwrap();
    let disk = Vec::from_iter(files_below(&member.file("data")).iter().flat_map(|file| fs::read(file).unwrap()));
    let file = fs::read(member.file("backup")).unwrap();
    let backup = zstd::decode_all(&file[find(&file, b"\x28\xb5\x2f\xfd").unwrap()..file.len() - 4]).unwrap();
    for bytes in [&disk, &backup] {
        assert!(find(bytes, b"unencrypted").is_some());
        for secret in secrets.iter().map(|secret| secret.trim()) {
            assert_eq!(find(bytes, &secret.as_bytes()[secret.len() - 16..]), None, "{secret}");
        }
    }
    let sealing_key = raft::backup::sealing_key_of(&member.file("data/sealing.key"), &world::real::world()).unwrap();
    assert_eq!(find(&backup, sealing_key.bytes()), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_cluster_issues_no_valid_token_after_the_sealing_key_is_rotated() {
    let (member, live) = start(tempfile::tempdir().unwrap(), "").await;
    let key = run(&member, "apikeys create").await;
    let secret = text(&json(&member, &["oauth-clients", "create", "--scope", "all"]).await["key"]);
    let (from, folder) = (member.folder.path().display(), tempfile::tempdir().unwrap());
    run(&member, &format!("backup save {from}/backup")).await;
    let flags = format!("--data-dir {}/data --name hs1 --rehearsal", folder.path().display());
    run(&member, &format!("backup restore {from}/backup {flags} --sealing-key-file {from}/data/sealing.key")).await;
    let (_copy, stolen) = start(folder, "").await;

    let statuses = async |issuer: &str| {
        let session = call(issuer, "POST /api/v1/cluster/session", &key).await.1;
        let grant = call(issuer, &format!("POST /api/v2/oauth/token?client_secret={secret}"), "").await.1;
        [
            call(&live, "GET /api/v1/node", &text(&session["token"])).await.0,
            call(&live, "GET /api/v2/tailnet/-/devices", &text(&grant["access_token"])).await.0,
        ]
    };
    assert_eq!(statuses(&stolen).await, [200; 2]);
    run(&member, "key recovery create --force").await;
    run(&member, "key rotate --sealing-key --force").await;
    assert_eq!([statuses(&stolen).await, statuses(&live).await], [[401; 2], [200; 2]]);
}
