//! Architecture rules that Cargo and clippy cannot check.

#[path = "house/alerts.rs"]
mod alerts;
#[path = "house/features.rs"]
mod features;
#[path = "house/inputs.rs"]
mod inputs;
#[path = "house/levels.rs"]
mod levels;
#[path = "house/modules.rs"]
mod modules;
#[path = "house/operators.rs"]
mod operators;
#[path = "house/packages.rs"]
mod packages;

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

const SHARED_FEATURES: &str = "workspace-hack";
/// Every crate may depend on these, but only for its tests.
const FOR_TESTS: [&str; 2] = [SHARED_FEATURES, "test-support"];

/// Which crate may depend on which. What is not listed is forbidden.
const MAY_DEPEND_ON: &[(&str, &[&str])] = &[
    ("tailcfg", &[]),
    ("policy", &[]),
    ("permission", &[]),
    ("dial", &[]),
    ("failpoint", &[]),
    ("mutants", &[]),
    ("rust-client", &[]),
    ("test-support", &[]),
    (SHARED_FEATURES, &["failpoint", "mutants"]),
    ("world", &["dial", "failpoint", "permission"]),
    ("bucket", &["world"]),
    ("tailnet-lock", &["tailcfg"]),
    ("state-machine", &["mutants", "policy", "tailcfg", "tailnet-lock"]),
    ("netmap", &["policy", "state-machine", "tailcfg"]),
    ("raft", &["state-machine", "world"]),
    ("derp", &["tailcfg", "world"]),
    ("resilience", &[]),
    ("console-files", &[]),
    ("api", &["dial", "permission", "policy", "state-machine"]),
    ("cli", &["api", "netmap", "policy", "resilience", "state-machine"]),
    ("headscale", &["api", "policy", "state-machine", "tailcfg"]),
    ("limits", &["api", "state-machine", "tailcfg"]),
    ("health", &["api", "policy", "raft", "state-machine", "tailcfg"]),
    // The last three only in tests.
    ("reachability", &["api", "policy", "state-machine", "tailcfg", "headscale", "health", "netmap"]),
    // The command line, the console and the databases only in tests.
    (
        "admin",
        &[
            "api",
            "cli",
            "console-files",
            "headscale",
            "health",
            "limits",
            "policy",
            "raft",
            "reachability",
            "state-machine",
            "tailcfg",
        ],
    ),
    (
        "server",
        &[
            "admin",
            "api",
            "bucket",
            "derp",
            "health",
            "limits",
            "netmap",
            "policy",
            "raft",
            "state-machine",
            "tailcfg",
            "world",
        ],
    ),
    (
        "node",
        &[
            "api",
            "bucket",
            "cli",
            "console-files",
            "derp",
            "headscale",
            "policy",
            "raft",
            "server",
            "state-machine",
            "world",
        ],
    ),
    (
        "chaos-tests",
        &[
            "api",
            "bucket",
            "cli",
            "derp",
            "limits",
            "netmap",
            "policy",
            "raft",
            "resilience",
            "server",
            "state-machine",
            "tailcfg",
            "world",
        ],
    ),
    ("fuzz", &["api", "bucket", "derp", "policy", "raft", "server", "state-machine", "world"]),
];

/// Crates without input and output: their whole dependency tree is checked.
const PURE: &[&str] = &["tailcfg", "tailnet-lock", "policy", "state-machine", "netmap"];
const OUTSIDE: &[&str] = &[
    "async-std",
    "axum",
    "fastrand",
    "getrandom",
    "h2",
    "hyper",
    "mio",
    "openraft",
    "rand",
    "reqwest",
    "ring",
    "rocksdb",
    "rustls",
    "smol",
    "socket2",
    "tempfile",
    "tokio",
    "tonic",
    "tower",
    "tracing",
    "tracing-subscriber",
    "turmoil",
    "world",
];

/// Dependencies that only some crates may use: the others go through those.
const ONLY_IN: &[(&str, &[&str])] = &[
    ("openraft", &["raft"]),
    ("openraft-rt", &["raft"]),
    ("openraft-rt-tokio", &["raft"]),
    // Members among themselves; and the service of Headscale's command line.
    ("tonic", &["raft", "admin"]),
    ("turmoil", &["chaos-tests"]),
    ("tailscale", &["rust-client"]),
    ("getrandom", &["world"]),
    ("socket2", &["world"]),
    // Never in a simulation: only the real composition root and the command line open a bucket.
    ("object_store", &["bucket"]),
];

#[test]
fn dependencies_point_inwards() {
    let allowed: BTreeMap<_, _> = MAY_DEPEND_ON.iter().copied().collect();
    for package in packages() {
        let name = package["name"].as_str().unwrap();
        let allowed = allowed.get(name).unwrap_or_else(|| panic!("{name} is missing in MAY_DEPEND_ON"));
        for dependency in package["dependencies"].as_array().unwrap() {
            if FOR_TESTS.iter().any(|name| dependency["name"] == *name) && dependency["kind"] == "dev" {
                continue;
            }
            let is_ours = dependency["path"].is_string();
            let dependency = dependency["name"].as_str().unwrap();
            assert!(!is_ours || allowed.contains(&dependency), "{name} must not depend on {dependency}");
        }
    }
}

#[test]
fn guests_stay_in_their_room() {
    for package in packages().iter().filter(|package| package["name"] != SHARED_FEATURES) {
        let name = package["name"].as_str().unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            let client_index = dependency["name"].as_str().unwrap();
            for (only, rooms) in ONLY_IN {
                assert!(
                    client_index != *only || rooms.contains(&name),
                    "{name} must not use {client_index}: only {rooms:?} may"
                );
            }
        }
    }
}

#[test]
fn pure_crates_stay_pure() {
    for name in PURE {
        for dependency in tree(name) {
            assert!(!OUTSIDE.contains(&dependency.as_str()), "{name} reaches outside through {dependency}");
        }
    }
}

#[test]
fn the_relay_knows_no_state() {
    let tree = tree("derp");
    for stranger in ["state-machine", "raft", "admin", "netmap", "policy", "openraft"] {
        assert!(!tree.contains(stranger), "derp must not know {stranger}, not even through another crate");
    }
}

/// A changed help text builds neither Raft nor RocksDB.
#[test]
fn the_command_line_knows_http_only() {
    let tree = tree("cli");
    for heavy in ["raft", "openraft", "rocksdb", "world", "axum", "tonic", "rusqlite", "tokio-postgres", "admin"] {
        assert!(!tree.contains(heavy), "the command line must not build {heavy}");
    }
}

#[test]
fn every_crate_obeys_the_one_table_of_lints() {
    for package in packages() {
        let name = package["name"].as_str().unwrap();
        let manifest = read(package["manifest_path"].as_str().unwrap());
        let lints = manifest.split("[lints]").nth(1).unwrap_or_else(|| panic!("{name} has no [lints]"));
        assert!(lints.trim_start().starts_with("workspace = true"), "{name} has lints of its own");
    }
}

/// A closer `clippy.toml` replaces the root's instead of adding to it, so it must repeat the root's bans.
#[test]
fn closer_clippy_files_repeat_the_bans() {
    let root = bans(include_str!("../../clippy.toml"));
    assert!(root.contains("std::time::SystemTime::now"), "the root clippy.toml bans the wall clock");
    for package in packages() {
        let folder = std::path::Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        let closer = folder.join("clippy.toml");
        if closer.exists() {
            let closer_bans = bans(&read(closer.to_str().unwrap()));
            let missing: Vec<_> = root.difference(&closer_bans).collect();
            assert!(missing.is_empty(), "{} forgets {missing:?}", closer.display());
        }
    }
}

/// Every refusal has a code from the table. At the command line the type ensures that; what
/// Tailscale's clients and browsers are told, and what a process prints before it ends, is checked here.
#[test]
fn every_refusal_has_a_code() {
    // Probes are no refusals: `/readyz` answers 503 by design.
    let probes = ["node/server/src/listen/monitoring.rs", "node/server/src/login/mockoidc.rs"];
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut seen = 0;
    for file in sources(root, &["node/src", "node/server/src", "admin/src", "admin/api/src", "admin/cli/src"]) {
        // Tests stand last in a file, or in files of their own.
        if file.ends_with("tests.rs") || file.ends_with("script_tests.rs") {
            continue;
        }
        let name = file.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
        let text = read(file.to_str().unwrap());
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        assert!(!code.contains("codes::NOT_DONE"), "{name}: HSR-9001 says nothing; choose or make a better line");
        if probes.contains(&name.as_str()) {
            continue;
        }
        for (at, _) in code.match_indices("text(StatusCode::").chain(code.match_indices("!(\"hsraft: ")) {
            let call: String = code[at..].chars().take(120).collect();
            let fine = ["text(StatusCode::OK", "text(StatusCode::FOUND", "!(\"hsraft: {}\", language.describe("];
            let is_fine = fine.iter().any(|fine| call.starts_with(fine)) || call.contains("[{code}]");
            assert!(is_fine, "{name} refuses without a code: {call}");
            seen += 1;
        }
    }
    assert!(seen > 3, "this test looks for the wrong words");
}

/// A mutant that is missing in the table, or whose script is, would never be run.
#[test]
fn every_mutant_in_the_source_has_a_script() {
    use chaos_tests::sim::{mutants, scripts};
    let mut in_source = BTreeSet::new();
    for package in packages().iter().filter(|package| package["name"] != "rust-client") {
        let folder = std::path::Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        for file in sources(folder, &["src"]) {
            let text = read(file.to_str().unwrap());
            in_source.extend(text.split("is_active(\"").skip(1).map(|rest| rest.split('"').next().unwrap().to_owned()));
        }
    }
    let scripts = scripts::all();
    let scripted = mutants::ALL.iter().filter(|mutant| scripts.iter().any(|script| script.name == mutant.script));
    assert_eq!(in_source, scripted.map(|mutant| mutant.name.to_owned()).collect());
}

/// Every Rust file below some folders.
fn sources(root: &std::path::Path, folders: &[&str]) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    let mut left: Vec<_> = folders.iter().map(|folder| root.join(folder)).collect();
    let disk = world::real::world().disk;
    while let Some(place) = left.pop() {
        for name in disk.list(&place).unwrap() {
            let path = place.join(&name);
            match path.extension() {
                Some(end) if end == "rs" => found.push(path),
                None if path.is_dir() && name != "node_modules" => left.push(path),
                _ => {}
            }
        }
    }
    found
}

fn bans(text: &str) -> BTreeSet<String> {
    let mut bans = BTreeSet::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        if let Some(path) = line.split("path = \"").nth(1).and_then(|rest| rest.split('"').next()) {
            bans.insert(path.to_string());
        }
    }
    bans
}

fn packages() -> Vec<serde_json::Value> {
    let metadata = cargo(&["metadata", "--no-deps", "--format-version=1"]);
    let metadata: serde_json::Value = serde_json::from_str(&metadata).unwrap();
    metadata["packages"].as_array().unwrap().clone()
}

/// Everything a crate is built from, itself left out.
fn tree(name: &str) -> BTreeSet<String> {
    let tree = cargo(&["tree", "-p", name, "-e", "normal", "--prefix", "none", "--format", "{p}"]);
    tree.lines().skip(1).filter_map(|line| line.split(' ').next()).map(String::from).collect()
}

fn cargo(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO")).args(args).current_dir(env!("CARGO_MANIFEST_DIR")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn read(path: &str) -> String {
    let world = world::real::world();
    let bytes = world.disk.read(std::path::Path::new(path)).unwrap().unwrap_or_else(|| panic!("no {path}"));
    String::from_utf8(bytes).unwrap()
}
