//! App connectors with real daemons: a domain is resolved by a connector, and its traffic leaves through one.
//!
//! The name server and the web server are this test's own, on addresses that `isolate.sh --own-internet` provides.

use std::{net::Ipv4Addr, time::Duration};

use chaos_tests::programs::TailscalePrograms;
use tokio::{io::AsyncWriteExt, process::Command};

use crate::{
    daemon::{Daemon, isolate_with, until},
    tailnet::Tailnet,
};

const POLICY: &str = r#"{
    "tagOwners": {"tag:connector": ["alice@"]},
    "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [
        {"name": "git", "connectors": ["tag:connector"], "domains": ["example.com", "*.example.com"]},
    ]}}],
    "autoApprovers": {"routes": {"0.0.0.0/0": ["tag:connector"], "::/0": ["tag:connector"]}},
    "grants": [{"src": ["alice@"], "dst": ["autogroup:internet"], "ip": ["*"]}],
}"#;
const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 53);
/// The address of every name.
const WEB_SERVER: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 80);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_domain_leaves_through_either_connector() {
    let test = "app_connectors::a_domain_leaves_through_either_connector";
    let Some(programs) = isolate_with(test, &["--own-internet"]) else { return };
    lose_a_connector(programs, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_moves_the_domain() {
    let test = "app_connectors::the_next_leader_moves_the_domain";
    let Some(programs) = isolate_with(test, &["--own-internet"]) else { return };
    lose_a_connector(programs, true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_stays_with_its_subnet_router_after_a_dns_answer_and_after_a_rollback() {
    let test = "app_connectors::a_host_stays_with_its_subnet_router_after_a_dns_answer_and_after_a_rollback";
    let Some(programs) = isolate_with(test, &["--own-internet"]) else { return };
    serve_names().await;
    serve_web().await;
    let tailnet = Tailnet::up(programs, &POLICY.replace("autogroup:internet", "*")).await;
    let router = tailnet.join("router", "bob", &["--advertise-routes=203.0.113.64/26"]).await;
    tailnet.hsraft(&["nodes", "approve-routes", "--identifier", "1", "--routes", "203.0.113.64/26"]).await;
    let laptop = tailnet.join("laptop", "bob", &["--advertise-routes=203.0.113.64/27"]).await;
    let _connector = tailnet.join("connector", "tag:connector", &["--advertise-connector"]).await;
    let alice = tailnet.join("alice-laptop", "alice", &["--accept-dns", "--accept-routes"]).await;
    let is_carried_by = async |daemon: &Daemon| {
        until("the connection takes the expected way", async || {
            let caller = alice.exchange(&WEB_SERVER.to_string(), 80, "", Duration::from_secs(2)).await;
            if caller.contains(&format!("pid={},", daemon.pid())) { Ok(()) } else { Err(caller) }
        })
        .await;
    };

    until("the status names the learned address", async || {
        alice.run(&["dns", "query", "git.example.com"]).await?;
        let (Ok(status) | Err(status)) = tailnet.try_hsraft(&["status"]).await;
        if status.contains(&format!("already uses, such as {WEB_SERVER}/32")) { Ok(()) } else { Err(status) }
    })
    .await;
    is_carried_by(&router).await;

    let mistake = r#""203.0.113.0/24": ["autogroup:member"], "::/0""#;
    tailnet.set_policy(&POLICY.replace("autogroup:internet", "*").replace(r#""::/0""#, mistake)).await;
    is_carried_by(&laptop).await;
    tailnet.hsraft(&["policy", "rollback"]).await;
    is_carried_by(&router).await;
}

async fn lose_a_connector(programs: TailscalePrograms, kills_leader: bool) {
    serve_names().await;
    serve_web().await;
    let mut tailnet = Tailnet::up(programs, POLICY).await;
    let mut connectors = Vec::new();
    for name in ["connector1", "connector2"] {
        let connector = tailnet.join(name, "tag:connector", &[]).await;
        connector.run(&["set", "--advertise-connector"]).await.unwrap();
        connectors.push(connector);
    }
    let accept = ["--accept-dns", "--accept-routes"];
    let alice = tailnet.join("alice-laptop", "alice", &accept).await;
    let bob = tailnet.join("bob-laptop", "bob", &accept).await;

    for connector in &connectors {
        let resolver = resolver(connector).await;
        alice.until_it_prints(&["dns", "status"], |status| status.contains(&resolver)).await;
        let own = connector.run(&["dns", "status"]).await.unwrap();
        assert!(!own.contains("/dns-query"), "a connector would ask a connector: {own}");
    }
    let first = leaves_through(&alice, &connectors).await;

    let seen = bob.run(&["dns", "status"]).await.unwrap() + &bob.run(&["status", "--json"]).await.unwrap();
    assert!(!seen.contains("/dns-query") && !seen.contains(&WEB_SERVER.to_string()), "bob has no grant: {seen}");

    let mut lost = connectors.remove(first);
    let lost_resolver = resolver(&lost).await;
    if kills_leader {
        tailnet.kill_leader().await;
    }
    lost.kill().await;
    leaves_through(&alice, &connectors).await;
    alice.until_it_prints(&["dns", "status"], |status| !status.contains(&lost_resolver)).await;
}

/// How the connector's resolver begins in `tailscale dns status`.
async fn resolver(connector: &Daemon) -> String {
    format!("http://{}:", connector.address().await)
}

/// Resolves a name and connects, as a browser does, until one of `connectors` carries the connection; returns which.
async fn leaves_through(client: &Daemon, connectors: &[Daemon]) -> usize {
    let address = WEB_SERVER.to_string();
    let carrier = until("the connection leaves through a connector", async || {
        let answer = client.run(&["dns", "query", "git.example.com"]).await?;
        if !answer.contains("/dns-query") || !answer.contains(&address) {
            return Err(answer);
        }
        let caller = client.exchange(&address, 80, "", Duration::from_secs(2)).await;
        let is_caller = |connector: &Daemon| caller.contains(&format!("pid={},", connector.pid()));
        connectors.iter().position(is_caller).ok_or(format!("the web server was called by {caller:?}"))
    })
    .await;
    let learned = connectors[carrier].run(&["appc-routes", "--all"]).await.unwrap();
    assert!(learned.contains("git.example.com") && learned.contains(&address), "{learned}");
    carrier
}

/// Answers every query for an A record with [`WEB_SERVER`], and the others with nothing (RFC 1035, section 4.1).
async fn serve_names() {
    const HEADER_BYTES: usize = 12;
    let socket = world::real::world().net.udp((NAME_SERVER, 53).into()).await.unwrap();
    tokio::spawn(async move {
        let mut query = [0; 1500];
        while let Ok((length, from)) = socket.recv_from(&mut query).await {
            let name_bytes = query[HEADER_BYTES..length].iter().position(|byte| *byte == 0).unwrap() + 1;
            let question = &query[HEADER_BYTES..HEADER_BYTES + name_bytes + 4];
            let is_a = question[name_bytes..][..2] == [0, 1];
            let mut answer = [&query[..2], &[0x81, 0x80, 0, 1, 0, u8::from(is_a), 0, 0, 0, 0], question].concat();
            if is_a {
                // The question's name, type A, class IN, a lifetime of 60 seconds, and four bytes.
                answer.extend([0xc0, HEADER_BYTES as u8, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4]);
                answer.extend(WEB_SERVER.octets());
            }
            socket.send_to(&answer, from).await.unwrap();
        }
    });
}

/// Tells each caller which process made the connection. All daemons share the namespace, so an address would not tell.
async fn serve_web() {
    let mut listener = world::real::world().net.listen((WEB_SERVER, 80).into()).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, from)) = listener.accept().await {
            let caller = Command::new("ss").args(["-Htnp", "src", &from.to_string()]).output().await.unwrap();
            let _ = stream.write_all(&caller.stdout).await;
            let _ = stream.shutdown().await;
        }
    });
}
