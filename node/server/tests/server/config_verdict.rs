//! Whatever `configtest` accepts, a member starts with; and what it refuses for a start's sake, no member starts with.
#![allow(clippy::disallowed_methods, reason = "the test plays the operator, who writes files")]

use std::{collections::BTreeMap, fs, path::Path};

use futures::StreamExt;
use node::{Server, config};
use sha2::{Digest, Sha256};

use crate::common::within;

/// Each key with values to choose from; the first is an ordinary one. `PORT` is one address and port for the whole
/// file, `LONG` is 300 letters. Nothing here makes a member contact another machine.
const KEYS: &[(&str, &[&str])] = &[
    ("server_url", &["http://127.0.0.1", "HTTPS://LocalHost:443/", "http://[::1]:1/x", "http://127.0.0.1/LONGLONG"]),
    ("listen_addr", &["PORT", "localhost:0", "127.0.0.1:0", "192.0.2.1:0"]),
    ("metrics_listen_addr", &["", "127.0.0.1:0", "PORT"]),
    ("grpc_listen_addr", &["127.0.0.1:0", "PORT", "nonsense"]),
    ("grpc_allow_insecure", &["false", "1"]),
    ("prefixes.v4", &["100.64.0.0/10", "", "100.65.11.0/23", "10.0.0.0/8", "100.64.0.0/30", "100.64.0.1/32"]),
    ("prefixes.v6", &["fd7a:115c:a1e0::/48", "", "fd00::/8", "fd7a:115c:a1e0::1/128"]),
    ("dns.base_domain", &["ts.example", "My_Net.Example.", "bücher.example", "-a.example", "a b", "LONG"]),
    ("dns.nameservers.global", &["", "1.1.1.1:53 tls://x", "https://doh.example/q", "https://doh.example/LONGLONG"]),
    ("dns.nameservers.split", &["", "{\"*.a.example\": [10.0.0.1], \".\": [10.0.0.1], LONG: [x], b: []}"]),
    ("dns.search_domains", &["", "A.example. LONG"]),
    ("dns.extra_records_path", &["", "empty", "records", "many-records"]),
    ("policy.path", &["", "empty", "policy", "old-policy", "text"]),
    ("derp.paths", &["", "empty", "map"]),
    ("derp.server.enabled", &["true", "no"]),
    ("derp.server.stun_listen_addr", &["", "PORT", "192.0.2.1:0"]),
    ("derp.server.private_key_path", &["", "new/derp.key", "text", "text/derp.key"]),
    ("derp.server.region_name", &["", "北京", "LONG"]),
    ("derp.server.ipv4", &["", "None", "LONG"]),
    ("tls_cert_path", &["cert.pem", "", "text", "absent"]),
    ("tls_key_path", &["key.pem", "text"]),
    ("unix_socket", &["", "new/s", "text/s", ".", "LONG"]),
    ("cluster.name", &["hs1", "HS 1"]),
    ("cluster.data_dir", &["data", "new/data", "text"]),
    ("cluster.peer_listen_addr", &["127.0.0.1:0", "PORT"]),
    ("cluster.derp_listen_addr", &["", "127.0.0.1:0", "PORT"]),
    ("cluster.client_url", &["", "HTTP://127.0.0.1:80/", "nonsense"]),
    ("cluster.sealing_key_path", &["", "new/sealing.key", "text/sealing.key", "text"]),
    ("cluster.backup_dir", &["", "backups", "text"]),
];

const FIXED: &str =
    "derp.probe_interval: 0\ncluster.timing_check: warn\ncluster.disk_low_mib: 1\ncluster.disk_reserve_mib: 1\n";

fn write_files(folder: &Path) {
    let made = derp::SelfSigned::new(&["localhost".to_owned()], &*world::real::world().clock).unwrap();
    let many: String = (0..5_000).map(|nth| format!("- {{name: n{nth}, value: 100.64.0.1}}\n")).collect();
    for (name, text) in [
        ("cert.pem", made.certificate_pem.as_str()),
        ("key.pem", made.key_pem.as_str()),
        ("empty", ""),
        ("text", "some text"),
        ("records", "[{name: A, value: '::1'}, {name: b, type: CNAME, value: a}, {name: '*', value: x}]"),
        ("many-records", &many),
        ("policy", r#"{"acls": [{"action": "accept", "src": ["ann@"], "dst": ["*:22"]}]}"#),
        ("old-policy", r#"{"acls": [{"action": "accept", "src": ["ann"], "dst": ["*:22"]}]}"#),
        ("map", "regions: {1: {nodes: [{name: a}, {name: a}, {stunonly: no}]}, 901: {nodes: [{name: a}]}}"),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }
}

/// The file and the variables of a case: one chosen value, and two more that the seed picks.
fn generate(seed: usize, chosen: (usize, usize)) -> (String, BTreeMap<String, String>) {
    let random = Sha256::digest(seed.to_string());
    let pick = |nth: usize| usize::from(random[nth]);
    let mut values = BTreeMap::from([(pick(0) % KEYS.len(), pick(1)), (pick(2) % KEYS.len(), pick(3))]);
    // Half of the cases differ in one value only, so that no other refusal hides it.
    values.retain(|_, _| seed % 2 == 1);
    values.insert(chosen.0, chosen.1);
    // An address of the loopback network that no other test has.
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let port = format!("127.{}.{high}.{low}:{}", 100 + seed % 100, 20_000 + seed);
    let (mut text, mut env) = (FIXED.to_owned(), BTreeMap::new());
    for (nth, (key, choices)) in KEYS.iter().enumerate() {
        let value = choices[values.get(&nth).map_or(0, |choice| choice % choices.len())];
        let value = value.replace("PORT", &port).replace("LONG", &"x".repeat(300));
        match (pick(nth % 32) % 4, value.is_empty()) {
            (0, false) => drop(env.insert(format!("HEADSCALE_{}", key.to_uppercase().replace('.', "_")), value)),
            _ => text += &format!("{key}: '{value}'\n"),
        }
    }
    (text, env)
}

/// Whether the case was accepted; none if it cannot even be read.
async fn run(seed: usize, chosen: (usize, usize)) -> Option<bool> {
    let (folder, world) = (tempfile::tempdir().unwrap(), world::real::world());
    write_files(folder.path());
    let (text, env) = generate(seed, chosen);
    let config = config::parse(&text, &folder.path().join("c.yaml"), &env, &*world.disk).ok()?;
    let verdict = config::verdict::judge(&config, &world).await;
    let started = within(Server::start(config.options.clone(), world)).await;
    let (accepted, refused) = (verdict.as_ref().err(), started.as_ref().err());
    assert_eq!(
        verdict.is_ok(),
        started.is_ok(),
        "seed {seed}: configtest: {accepted:?}\nserve: {refused:?}\n{text}{env:?}"
    );
    if let Ok(server) = started {
        let mut states = server.cluster().watch();
        let regions = config.options.derp.fixed_regions().len();
        let state = within(states.wait_for(|state| state.derp_regions().len() == regions)).await.unwrap().clone();
        assert_eq!(**state.settings(), config.options.settings, "seed {seed}");
        assert_eq!(state.policy().map(|policy| &*policy.text), config.options.policy.as_deref(), "seed {seed}");
        within(server.drain()).await;
    }
    Some(verdict.is_ok())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn configtest_and_a_start_agree() {
    let values = KEYS.iter().enumerate().flat_map(|(key, (_, choices))| (1..choices.len()).map(move |nth| (key, nth)));
    let cases = values.flat_map(|chosen| [chosen; 2]).enumerate();
    let runs = futures::stream::iter(cases).map(|(seed, chosen)| Box::pin(run(seed, chosen)));
    let verdicts: Vec<Option<bool>> = runs.buffer_unordered(4).collect().await;
    for verdict in [true, false] {
        let count = verdicts.iter().filter(|it| **it == Some(verdict)).count();
        assert!(count > verdicts.len() / 4, "only {count} of {} cases were {verdict}", verdicts.len());
    }
}
