//! The program opens what each release has stored, and keeps its JSON output, routes and metrics.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use chaos_tests::{harness, programs, torture::process_cluster::TIMEOUT};
use serde_json::Value;
use tempfile::TempDir;
use test_support::skip;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep},
};

/// The files of a release, and the commands that printed them.
const OUTPUTS: [(&str, &str); 12] = [
    ("apikeys.json", "apikeys list -o json"),
    ("client-id.json", "settings get oidc.client_id -o json"),
    ("federated-identities.json", "oauth-clients federated list -o json"),
    ("keys.json", "preauthkeys list -o json"),
    ("lock.json", "nodes lock status -o json"),
    ("nodes.json", "nodes list -o json"),
    ("oauth-clients.json", "oauth-clients list -o json"),
    ("policy.json", "policy get"),
    ("relays.json", "cluster relays list -o json"),
    ("search-domains.json", "settings get dns.search_domains -o json"),
    ("services.json", "services list -o json"),
    ("users.json", "users list -o json"),
];

const MEMBERS: [&str; 3] = ["one", "two", "three"];

/// Only the routes and metrics of the newest release bind.
const NEWEST: &str = "chaos-tests/released/bc28ab5";

#[tokio::test]
async fn data_directories_give_the_released_output() {
    for release in releases() {
        let folder = unpack(&release).await;
        let _member = serve(folder.path()).await;
        compare_outputs(&release, folder.path(), &[]).await;
    }
}

#[tokio::test]
async fn backups_restore_the_released_output() {
    for (release, backup) in releases().into_iter().flat_map(|it| [(it.clone(), "backup"), (it, "full.hsraft")]) {
        let folder = unpack(&release).await;
        std::fs::remove_dir_all(folder.path().join("data")).unwrap();
        std::fs::copy(release.join("recovery-key.txt"), folder.path().join("key.txt")).unwrap();
        let restore = format!("backup restore {backup} --data-dir data --name one --recovery-key-file key.txt");
        hsraft(folder.path(), &restore).await.unwrap();
        let _member = serve(folder.path()).await;
        // A restore revokes all join tokens, and with them the relay hosts that have not joined.
        compare_outputs(&release, folder.path(), &["relays.json"]).await;
    }
}

#[tokio::test]
async fn killed_clusters_apply_their_last_entries() {
    let isolate = repository().join("chaos-tests/tailscale/isolate.sh");
    if !Command::new(&isolate).arg("true").status().await.unwrap().success() {
        return skip("killed_clusters_apply_their_last_entries", "cannot create a network namespace");
    }
    for killed in killed_clusters() {
        let folder = untar(&killed, &["members.tar.gz"]).await;
        let members = MEMBERS.map(|name| folder.path().join(name));
        for member in &members {
            let left = raft::backup::inspect_folder(&member.join("data"), None, &world::real::world()).await.unwrap();
            assert!(left.applied < left.last.0, "{member:?} of {killed:?} has nothing to apply");
        }
        // The members know each other by fixed ports. The socket of the command line reaches into the namespace.
        let script =
            r#"for name; do (cd "$name"; exec setpriv --pdeathsig KILL "$0" serve --config config.yaml) & done; wait"#;
        let mut command = Command::new(&isolate);
        command.args(["sh", "-c", script]).arg(programs::hsraft().unwrap()).args(MEMBERS).current_dir(&folder);
        let mut all = command.stdin(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        for member in &members {
            until_serving(member, &mut all).await;
            compare_outputs(&killed, member, &[]).await;
        }
        hsraft(&members[0], "cluster verify").await.unwrap();
    }
}

#[tokio::test]
async fn backups_restore_the_released_output_of_an_earlier_time() {
    for killed in killed_clusters() {
        let (release, earlier) = (killed.parent().unwrap(), killed.join("earlier"));
        let (folder, backup) = (unpack(release).await, untar(&killed, &["backup.tar.gz"]).await);
        std::fs::remove_dir_all(folder.path().join("data")).unwrap();
        std::fs::copy(release.join("recovery-key.txt"), folder.path().join("key.txt")).unwrap();
        let (backup, at) = (backup.path().join("backup"), harness::read_text(&earlier.join("time.txt")));
        let restore = format!(
            "backup restore {} --at {} --keep-revocations none --data-dir data --name one --recovery-key-file key.txt",
            backup.display(),
            at.trim()
        );
        hsraft(folder.path(), &restore).await.unwrap();
        let _member = serve(folder.path()).await;
        compare_outputs(&earlier, folder.path(), &[]).await;
    }
}

#[test]
fn metrics_keep_their_names_and_types() {
    // Another test compares this page with the metrics of a running member.
    let reference = harness::read_text(&repository().join("docs/reference/metrics.md"));
    let second_cell = |name: &str| reference.split_once(&format!("\n| `{name}` | "))?.1.split(' ').next();
    // The row of an alias names the metric instead of a type.
    let has_type = |name: &str, kind: &str| {
        second_cell(name).is_some_and(|cell| cell == kind || second_cell(cell.trim_matches('`')) == Some(kind))
    };
    let metrics = harness::read_text(&repository().join(NEWEST).join("metrics.txt"));
    assert!(metrics.lines().count() > 50, "the list is cut off");
    for (name, kind) in metrics.lines().map(|line| line["# TYPE ".len()..].split_once(' ').unwrap()) {
        assert!(has_type(name, kind), "the {kind} {name} is gone");
    }
}

#[tokio::test]
async fn the_api_keeps_its_routes_parameters_and_fields() {
    let current = harness::read_text(&repository().join("admin/openapi.json"));
    let current = surface(&serde_json::from_str(&current).unwrap());
    let file = repository().join(NEWEST).join("openapi.yaml.gz");
    let text = Command::new("gzip").arg("-dc").arg(file).output().await.unwrap().stdout;
    let released = surface(&api::yaml::parse(std::str::from_utf8(&text).unwrap()).unwrap());
    assert!(released.len() > 50, "only {released:#?}");
    let missing = Vec::from_iter(released.difference(&current));
    assert!(missing.is_empty(), "programs may use these: {missing:#?}");
}

/// Each operation, and each parameter and field of its request and of its successful reply.
fn surface(document: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for (method, operation) in methods.as_object().unwrap() {
            // The names of path parameters are not sent.
            let route = Vec::from_iter(path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }));
            let route = format!("{method} {}", route.join("/"));
            let parameters = operation["parameters"].as_array().into_iter().flatten().filter(|it| it["in"] != "path");
            found.extend(parameters.map(|parameter| format!("{route} {} {}", parameter["in"], parameter["name"])));
            for (side, body) in [("request", &operation["requestBody"]), ("reply", &operation["responses"]["200"])] {
                let schema = &body["content"]["application/json"]["schema"];
                add_fields(document, schema, &format!("{route} {side}"), &[], &mut found);
            }
            found.insert(route);
        }
    }
    found
}

/// `within` has the schemas that lead here, because some contain themselves.
fn add_fields(document: &Value, schema: &Value, path: &str, within: &[&str], found: &mut BTreeSet<String>) {
    if let Some(reference) = schema["$ref"].as_str().filter(|reference| !within.contains(reference)) {
        let target = document.pointer(&reference[1..]).unwrap();
        add_fields(document, target, path, &[within, &[reference]].concat(), found);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        found.insert(format!("{path}.{name}"));
        add_fields(document, field, &format!("{path}.{name}"), within, found);
    }
    let variants = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|key| schema[key].as_array()).flatten();
    for inner in variants.chain(schema.get("items")).chain(schema.get("additionalProperties")) {
        add_fields(document, inner, path, within, found);
    }
}

async fn compare_outputs(release: &Path, folder: &Path, except: &[&str]) {
    let files = world::real::world().disk.list(release).unwrap();
    for file in files.iter().filter(|file| file.ends_with(".json") && !except.contains(&file.as_str())) {
        let (_, command) = OUTPUTS.iter().find(|(name, _)| name == file).unwrap_or_else(|| panic!("{file} is unknown"));
        let (released, printed) = (harness::read_text(&release.join(file)), hsraft(folder, command).await.unwrap());
        if !command.ends_with("-o json") {
            assert_eq!(printed.trim_end(), released.trim_end(), "{release:?}: {command}");
            continue;
        }
        let [released, printed] = [released, printed].map(|text| serde_json::from_str::<Value>(&text).unwrap());
        assert_eq!(first_difference(&released, &printed, ""), None, "{release:?}: {command}");
    }
}

/// A later program may print more fields.
fn first_difference(released: &Value, current: &Value, path: &str) -> Option<String> {
    match (released, current) {
        (Value::Object(old), Value::Object(new)) => old.iter().find_map(|(name, old)| match new.get(name) {
            Some(new) => first_difference(old, new, &format!("{path}.{name}")),
            // No client is connected here, and false is left out.
            None if name == "online" => None,
            None => Some(format!("{path}.{name} is gone")),
        }),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            old.iter().zip(new).find_map(|(old, new)| first_difference(old, new, &format!("{path}[]")))
        }
        _ => (released != current).then(|| format!("{path} was {released}, and is {current}")),
    }
}

pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn releases() -> Vec<PathBuf> {
    let folder = repository().join("chaos-tests/released");
    let names = world::real::world().disk.list(&folder).unwrap();
    let releases = Vec::from_iter(names.into_iter().map(|name| folder.join(name)).filter(|path| path.is_dir()));
    assert!(releases.len() >= 5, "{releases:?}");
    releases
}

fn killed_clusters() -> Vec<PathBuf> {
    let killed = Vec::from_iter(releases().into_iter().map(|it| it.join("killed")).filter(|path| path.is_dir()));
    assert!(killed.len() >= 2, "{killed:?}");
    killed
}

async fn untar(from: &Path, archives: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for archive in archives {
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"]).arg(from.join(archive)).current_dir(&folder);
        assert!(tar.status().await.unwrap().success());
    }
    folder
}

/// With free ports instead of those that the file names.
pub async fn unpack(release: &Path) -> TempDir {
    let (folder, world) = (untar(release, &["member.tar.gz", "backup.tar.gz"]).await, world::real::world());
    let (path, first) = (folder.path().join("config.yaml"), harness::free_ports(&world, 3).await.unwrap());
    let mut text = harness::read_text(&path);
    for (port, (key, released)) in
        (first..).zip([("\nlisten_addr: ", 18180), ("metrics_listen_addr: ", 19190), ("\"", 17543)])
    {
        text = text.replace(&format!("{key}127.0.0.1:{released}"), &format!("{key}127.0.0.1:{port}"));
    }
    world.disk.write(&path, text.as_bytes()).unwrap();
    folder
}

pub async fn serve(folder: &Path) -> Child {
    let mut member = start(folder);
    until_serving(folder, &mut member).await;
    member
}

pub fn start(folder: &Path) -> Child {
    let mut command = Command::new(programs::hsraft().unwrap());
    command.args(["serve", "--config", "config.yaml"]).current_dir(folder).stdin(Stdio::null()).kill_on_drop(true);
    command.spawn().unwrap()
}

pub async fn until_serving(folder: &Path, member: &mut Child) {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = hsraft(folder, "users list").await {
        assert!(Instant::now() < deadline && member.try_wait().unwrap().is_none(), "it does not serve: {error}");
        sleep(Duration::from_millis(50)).await;
    }
}

pub async fn hsraft(folder: &Path, words: &str) -> Result<String, String> {
    let mut command = Command::new(programs::hsraft().unwrap());
    command.args(words.split(' ')).args(["--config", "config.yaml"]).current_dir(folder).stdin(Stdio::null());
    let output = command.output().await.unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}
