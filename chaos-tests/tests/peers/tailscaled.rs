//! The real `tailscaled`: daemons log in and reach each other.

use std::{collections::BTreeSet, path::PathBuf, process::Stdio, time::Duration};

use chaos_tests::{
    programs::TailscalePrograms,
    torture::{
        cluster_network::ClusterNetwork,
        process_cluster::{ClusterPlan, ProcessCluster},
    },
};
use test_support::skip;
use tokio::{process::Command, time::Instant};

use crate::{
    daemon::{Daemon, greeter, isolate, isolate_with, until},
    trio,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_daemons_ping_each_other() {
    let Some(programs) = isolate("tailscaled::two_daemons_ping_each_other") else { return };
    let cluster = start(3).await;
    let one = log_in(&cluster, &programs, "daemon-one", 0, &[]).await;
    let two = log_in(&cluster, &programs, "daemon-two", 1, &[]).await;
    one.ping(&two.address().await).await;
    two.ping(&one.address().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_and_the_current_client_talk_after_a_restart_of_their_member() {
    let oldest = chaos_tests::programs::oldest_tailscale().unwrap();
    let test = "tailscaled::the_oldest_and_the_current_client_talk_after_a_restart_of_their_member";
    let Some(programs) = isolate_with(test, &["--interface"]) else {
        return;
    };
    let (mut cluster, port) = (start(1).await, greeter().await);
    let old = log_in(&cluster, &oldest, "old", 0, &[]).await;
    cluster.kill(0).await.unwrap();
    cluster.start_all().await.unwrap();
    let new = log_in(&cluster, &programs, "new", 0, &[]).await;
    for (from, to) in [(&old, new.address().await), (&new, old.address().await)] {
        let greeted = async || from.is_greeted(&to, port, Duration::from_secs(3)).await.then_some(()).ok_or(to.clone());
        until("a connection", greeted).await;
    }
}

/// A port that is not allowed is closed, an allowed one open, and when the policy changes it is the other way round.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_daemons_obey_the_policy() {
    let Some(programs) = isolate("tailscaled::two_daemons_obey_the_policy") else { return };
    let cluster = start(1).await;
    let (first, second) = (greeter().await, greeter().await);
    allow(&cluster, first).await;
    let one = log_in(&cluster, &programs, "daemon-one", 0, &[]).await;
    let two = log_in(&cluster, &programs, "daemon-two", 0, &[]).await;
    let address = two.address().await;

    let deadline = Instant::now() + Duration::from_secs(90);
    while !one.is_greeted(&address, first, Duration::from_secs(5)).await {
        assert!(Instant::now() < deadline, "an allowed port is dead; logs:\n{}", cluster.logs());
    }
    assert!(!one.is_greeted(&address, second, Duration::from_secs(3)).await, "a port that is not allowed lives");

    allow(&cluster, second).await;
    let changed = Instant::now();
    while !one.is_greeted(&address, second, Duration::from_secs(1)).await {
        assert!(changed.elapsed() < Duration::from_secs(20), "the new policy does not arrive");
    }
    println!("tailscaled: a port that the new policy allows lives {:?} after the change", changed.elapsed());
    assert!(!one.is_greeted(&address, first, Duration::from_secs(3)).await, "a port that is no longer allowed lives");
}

/// A rule with many sources arrives in pieces, which the client adds, replaces and removes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_filter_is_changed_piece_by_piece() {
    let Some(programs) = isolate("tailscaled::a_long_filter_is_changed_piece_by_piece") else { return };
    let cluster = start(1).await;
    let (port, always) = (greeter().await, greeter().await);
    let one = log_in(&cluster, &programs, "daemon-one", 0, &[]).await;
    let two = log_in(&cluster, &programs, "daemon-two", 0, &[]).await;
    let (source, target) = (one.address().await, two.address().await);
    let others: Vec<String> = (0..2000).map(|number| format!("10.{}.{}.1", number / 250, number % 250)).collect();
    let with_source = [&others[..], &[source]].concat();
    for (sources, is_allowed) in [(&with_source[..], true), (&others, false), (&with_source, true), (&[], false)] {
        let mut rules = vec![serde_json::json!({"action": "accept", "src": ["*"], "dst": [format!("*:{always}")]})];
        if !sources.is_empty() {
            rules.push(serde_json::json!({"action": "accept", "src": sources, "dst": [format!("{target}:{port}")]}));
        }
        set_policy(&cluster, &serde_json::json!({"acls": rules}).to_string()).await;
        until("the client has all sources", async || {
            let map = two.run(&["debug", "netmap"]).await?;
            let rules = serde_json::from_str::<serde_json::Value>(&map).unwrap()["PacketFilterRules"].take();
            let is_of_port = |rule: &&serde_json::Value| rule["DstPorts"][0]["Ports"]["First"] == port;
            let pieces: Vec<_> = rules.as_array().into_iter().flatten().filter(is_of_port).collect();
            let listed =
                pieces.iter().flat_map(|rule| rule["SrcIPs"].as_array().unwrap()).filter_map(|one| one.as_str());
            let listed: BTreeSet<&str> = listed.collect();
            let is_whole = listed.len() >= sources.len() && sources.iter().all(|one| listed.contains(&**one));
            let has_source = listed.iter().any(|one| one.starts_with("100."));
            let is_cut = pieces.len() > 1 || (sources.is_empty() && pieces.is_empty());
            (is_whole && is_cut && has_source == is_allowed).then_some(()).ok_or(format!("{} pieces", pieces.len()))
        })
        .await;
        let greeted = async |port| one.is_greeted(&target, port, Duration::from_secs(3)).await;
        until("the other rule holds", async || greeted(always).await.then_some(()).ok_or_else(String::new)).await;
        assert_eq!(greeted(port).await, is_allowed, "{} sources", sources.len());
    }
}

/// Peers are sent without `AllowedIPs` that only repeat their addresses, and without their machine key.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_and_whois_describe_a_peer() {
    let Some(programs) = isolate("tailscaled::status_and_whois_describe_a_peer") else { return };
    let cluster = start(1).await;
    let one = log_in(&cluster, &programs, "daemon-one", 0, &[]).await;
    let two = log_in(&cluster, &programs, "daemon-two", 0, &[]).await;
    let address = two.address().await;
    one.ping(&address).await;
    let json = async |daemon: &Daemon, words: &[&str]| -> serde_json::Value {
        serde_json::from_str(&daemon.until_it_works(words).await).unwrap()
    };
    let own = json(&two, &["status", "--json"]).await["Self"].take();
    let peer = json(&one, &["status", "--json"]).await["Peer"][own["PublicKey"].as_str().unwrap()].take();
    for field in ["ID", "HostName", "DNSName", "OS", "UserID", "TailscaleIPs", "AllowedIPs", "Created"] {
        assert!(!own[field].is_null() && peer[field] == own[field], "{field}: {peer}");
    }
    let node = json(&one, &["whois", "--json", &address]).await["Node"].take();
    assert_eq!((&node["AllowedIPs"], &node["Key"]), (&own["AllowedIPs"], &own["PublicKey"]));
}

/// A guest does not get the rules for `autogroup:admin`. A suspension takes all access, also if the leader dies next.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn role_and_suspension_decide_about_access() {
    let Some(programs) = isolate("tailscaled::role_and_suspension_decide_about_access") else { return };
    let mut cluster = start(3).await;
    let port = greeter().await;
    set_policy(&cluster, r#"{"acls": [{"action": "accept", "src": ["autogroup:admin"], "dst": ["*:*"]}]}"#).await;
    let leader = cluster.leader().await.unwrap();
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let server = log_in(&cluster, &programs, "server", one, &[]).await;
    let key = cluster.ask_by_command(one, &["preauthkeys", "create", "--user", "guest"]).await.unwrap();
    let url = format!("http://{}", cluster.members[other].address());
    let guest = Daemon::log_in(&programs, "laptop", &url, key.trim(), &[]).await;
    let address = server.address().await;
    let becomes = async |is_open: bool| {
        let deadline = Instant::now() + Duration::from_secs(90);
        while guest.is_greeted(&address, port, Duration::from_secs(3)).await != is_open {
            assert!(Instant::now() < deadline, "the port does not become open: {is_open}");
        }
    };
    assert!(!guest.is_greeted(&address, port, Duration::from_secs(3)).await, "a guest is an administrator");
    cluster.ask_by_command(one, &["users", "set-role", "guest", "admin"]).await.unwrap();
    becomes(true).await;

    cluster.ask_by_command(leader, &["users", "suspend", "guest"]).await.unwrap();
    cluster.kill(leader).await.unwrap();
    let killed = Instant::now();
    while server.until_it_works(&["status"]).await.contains("laptop") {
        assert!(killed.elapsed() < Duration::from_secs(60), "the node stays in its peer's map");
    }
    println!("tailscaled: a suspended user's node is gone {:?} after the leader was killed", killed.elapsed());
    assert!(!guest.is_greeted(&address, port, Duration::from_secs(3)).await, "a suspended user has access");

    cluster.ask(one, http::Method::POST, "/api/v1/cluster/users/guest/restore", None).await.unwrap();
    becomes(true).await;
}

/// SSH check mode: the connection is held until somebody approves it at another member; the next one is not held.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shell_waits_for_a_person() {
    let Some(programs) = isolate("tailscaled::a_shell_waits_for_a_person") else { return };
    let Some(ssh) = find_ssh() else { return skip("a_shell_waits_for_a_person", "ssh is not installed") };
    let cluster = start(3).await;
    let policy = r#"{
        "acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]}],
        "ssh": [{"action": "check", "checkPeriod": "1h", "src": ["autogroup:member"], "dst": ["autogroup:self"],
            "users": ["root", "autogroup:nonroot"]}],
    }"#;
    set_policy(&cluster, policy).await;
    let one = log_in(&cluster, &programs, "daemon-one", 0, &[]).await;
    let two = log_in(&cluster, &programs, "daemon-two", 1, &["--ssh"]).await;
    let address = two.address().await;
    // The path is there, whatever SSH makes of it.
    one.ping(&address).await;

    let shell = |words: &'static str| {
        let proxy = format!("ProxyCommand={} --socket={} nc %h %p", programs.cli.display(), one.socket);
        let mut ssh = Command::new(&ssh);
        ssh.args(["-T", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", &proxy]);
        // The user who runs the test may log in as himself.
        let user = std::env::var("USER").unwrap_or_else(|_| "root".to_owned());
        ssh.args(["-F", "/dev/null", "-l", &user, &address, words]).stdin(Stdio::null()).kill_on_drop(true);
        ssh
    };
    let held = shell("echo let-in").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The question shows up at another member than the one that holds the connection, and is answered there.
    let deadline = Instant::now() + Duration::from_secs(60);
    let id = loop {
        let printed = cluster.ask_by_command(2, &["auth", "ssh", "list", "-o", "json"]).await.unwrap();
        let checks: serde_json::Value = serde_json::from_str(&printed).unwrap();
        let waiting = checks.as_array().into_iter().flatten().find(|check| check["state"] == "waiting");
        if let Some(check) = waiting {
            assert_eq!((&check["source"], &check["destination"]), (&"daemon-one".into(), &"daemon-two".into()));
            break check["id"].as_str().unwrap().to_owned();
        }
        assert!(Instant::now() < deadline, "nobody asks; logs:\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(200)).await;
    };
    cluster.ask_by_command(2, &["auth", "ssh", "approve", &id]).await.unwrap();
    let ended =
        tokio::time::timeout(Duration::from_secs(60), held.wait_with_output()).await.expect("it goes on").unwrap();
    let actual = String::from_utf8_lossy(&ended.stderr).into_owned();
    assert!(String::from_utf8_lossy(&ended.stdout).contains("let-in"), "{actual}");
    assert!(
        actual.contains(&format!("hsraft auth ssh approve {id}")),
        "the connecting person is told what to do: {actual}"
    );

    let again = tokio::time::timeout(Duration::from_secs(60), shell("echo at-once").output()).await;
    let again = again.expect("the approval is remembered").unwrap();
    assert!(String::from_utf8_lossy(&again.stdout).contains("at-once"), "{}", String::from_utf8_lossy(&again.stderr));
}

/// The only address the daemon was given stops answering; the dial plan leads it to another member. Without the plan,
/// only the dead address is left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_dial_plan_survives_a_dead_address() {
    let Some(programs) = isolate("tailscaled::the_dial_plan_survives_a_dead_address") else { return };
    let mut trio = trio::Trio::up(None).await;
    let settings = (**trio.anybody().cluster().latest().settings()).clone();
    let with_plan = |dial_plan| state_machine::Command::ApplySettings {
        settings: state_machine::Settings { dial_plan, ..settings.clone() },
    };
    trio.done(with_plan(true)).await;
    let mut states = trio.anybody().cluster().watch();
    let received = states.wait_for(|state| state.members().values().all(|member| !member.addresses.is_empty()));
    tokio::time::timeout(trio::TIMEOUT, received).await.expect("all members tell where they are").unwrap();

    let name = "daemon-planned";
    let url = format!("http://127.0.0.1:{}", trio.client_port);
    let _daemon = Daemon::log_in(&programs, name, &url, &trio.auth_key, &[]).await;
    assert_eq!(trio.serving(name, None).await, 0, "it begins at the address it was told");

    let stopped = Instant::now();
    trio.stop(0).await;
    let second = trio.serving(name, Some(0)).await;
    println!("tailscaled: at {} {:?} after the one address it was told died", trio::address(second), stopped.elapsed());

    trio.done(with_plan(false)).await;
    // Two of three are left, and after this one; it still takes streams, and knows of none.
    let third = 3 - second;
    tokio::time::sleep(Duration::from_secs(2)).await;
    trio.stop(second).await;
    tokio::time::sleep(Duration::from_secs(8)).await;
    assert_eq!(trio.sessions(third), 0.0, "a plan that was taken back is not followed");
    trio.end().await;
}

async fn start(members: usize) -> ProcessCluster {
    ProcessCluster::up(ClusterPlan { members, ..ClusterPlan::three() }, ClusterNetwork::Loopback).await.unwrap()
}

async fn allow(cluster: &ProcessCluster, port: u16) {
    let policy = format!("{{\"acls\": [{{\"action\": \"accept\", \"src\": [\"*\"], \"dst\": [\"*:{port}\"]}}]}}");
    set_policy(cluster, &policy).await;
}

async fn set_policy(cluster: &ProcessCluster, policy: &str) {
    let body = serde_json::json!({ "policy": policy });
    let set = cluster.api(0).call(http::Method::PUT, "/api/v1/policy", Some(&body), Duration::from_secs(30)).await;
    set.unwrap();
}

async fn log_in(
    cluster: &ProcessCluster,
    programs: &TailscalePrograms,
    name: &str,
    member: usize,
    more: &[&str],
) -> Daemon {
    let url = format!("http://{}", cluster.members[member].address());
    Daemon::log_in(programs, name, &url, &cluster.auth_key, more).await
}

fn find_ssh() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os("SSH_CLIENT_PROGRAM") {
        return Some(PathBuf::from(named));
    }
    std::env::split_paths(&std::env::var_os("PATH")?).map(|folder| folder.join("ssh")).find(|file| file.is_file())
}
