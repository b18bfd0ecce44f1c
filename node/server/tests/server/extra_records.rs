//! `dns.extra_records_path` is watched.
#![allow(clippy::disallowed_methods, reason = "the test plays a program that edits the file")]

use std::{fs, os::unix::fs::symlink, path::Path, time::Duration};

use node::{Options, Server};
use state_machine::{Command, Settings, findings};

use crate::common::within;

fn records(name: &str) -> String {
    format!(r#"[{{"name": "{name}", "value": "100.64.0.9"}}, {{"name": "git", "type": "CNAME", "value": "{name}"}}]"#)
}

async fn start(folder: &Path) -> Server {
    Server::start(options(folder), world::real::world()).await.unwrap()
}

fn options(folder: &Path) -> Options {
    let (world, text) =
        (world::real::world(), "server_url: http://127.0.0.1\ndns: {magic_dns: false, extra_records_path: now/r.json}");
    let read = node::config::parse(text, &folder.join("c.yaml"), &Default::default(), &*world.disk).unwrap().options;
    let Options { settings, extra_records_path, .. } = read;
    Options { settings, extra_records_path, ..Options::new("hs1", folder.join("data")) }
}

async fn serves(server: &Server, name: &str) {
    let has_it = |settings: &Settings| {
        settings.extra_records.iter().map(|record| &record.name).eq([name]) && settings.dns_aliases["git"] == name
    };
    within(server.cluster().watch().wait_for(|state| has_it(state.settings()))).await.unwrap();
}

/// Until `hsraft status` would say this; none: nothing.
async fn reports(server: &Server, why: Option<&str>) {
    let cluster = server.cluster();
    let failure =
        || cluster.own_report().findings.into_iter().find(|it| it.code == findings::extra_records_failing::CODE);
    within(async {
        while !failure().map_or(why.is_none(), |found| why.is_some_and(|why| found.argument("error").contains(why))) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edits_apply_without_a_signal_and_a_broken_file_keeps_the_records() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    fs::create_dir(at("one")).unwrap();
    fs::write(at("one/r.json"), "").unwrap();
    symlink("one", at("now")).unwrap();
    let server = start(folder.path()).await;

    fs::write(at("now/r.json"), records("written")).unwrap();
    serves(&server, "written").await;

    // As Kubernetes updates a volume.
    fs::create_dir(at("two")).unwrap();
    fs::write(at("two/r.json"), records("swapped")).unwrap();
    symlink("two", at("next")).unwrap();
    fs::rename(at("next"), at("now")).unwrap();
    serves(&server, "swapped").await;

    // What somebody else has stored since is not undone by a file that says what it said before.
    let mut settings = (**server.cluster().latest().settings()).clone();
    settings.extra_records[0].name = "elsewhere".to_owned();
    for (text, why) in [("null", "is empty"), ("[{\n\"name\": ", "not valid YAML"), ("", "is empty")] {
        fs::write(at("now/r.json"), text).unwrap();
        reports(&server, Some(why)).await;
        serves(&server, "swapped").await;
    }
    assert_eq!(server.reload(&options(folder.path()), &Default::default()).await.unwrap().changes, []);
    reports(&server, Some("is empty")).await;
    server
        .cluster()
        .propose("api", Command::ApplySettings { settings: settings.clone() })
        .await
        .unwrap()
        .answer
        .unwrap();
    fs::write(at("now/r.json"), records("swapped")).unwrap();
    reports(&server, None).await;
    assert_eq!(**server.cluster().latest().settings(), settings);

    within(server.drain()).await;
    fs::write(at("now/r.json"), records("meanwhile")).unwrap();
    let server = start(folder.path()).await;
    // The edit leaves the record that came from the API.
    let has_both = |state: &std::sync::Arc<state_machine::State>| {
        let names = state.settings().extra_records.iter().map(|record| record.name.as_str());
        names.eq(["elsewhere", "meanwhile"]) && state.settings().dns_aliases["git"] == "meanwhile"
    };
    drop(within(server.cluster().watch().wait_for(has_both)).await.unwrap());
    within(server.drain()).await;
}
