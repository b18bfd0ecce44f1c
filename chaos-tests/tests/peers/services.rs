//! Services with real daemons: two hosts, a client with a grant, one without, and a node that nobody approved.

use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::{
    daemon::{Daemon, isolate, until},
    tailnet::{BASE_DOMAIN, Tailnet},
};

/// Everybody reaches the nodes themselves, so that Bob has the hosts in his map, where a route could show.
const POLICY: &str = r#"{
    "tagOwners": {"tag:web": ["alice@"], "tag:other": ["alice@"]},
    "autoApprovers": {"services": {"svc:web": ["tag:web"]}},
    "grants": [
        {"src": ["alice@"], "dst": ["svc:web"], "ip": ["tcp:80"]},
        {"src": ["autogroup:member"], "dst": ["tag:web", "tag:other"], "ip": ["tcp:22"]},
    ],
}"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_outlives_its_hosts() {
    let Some(programs) = isolate("services::a_service_outlives_its_hosts") else { return };
    drain_and_kill_hosts(Tailnet::up(programs, POLICY).await, async |_| {}).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_outlives_its_hosts_and_the_leader() {
    let Some(programs) = isolate("services::a_service_outlives_its_hosts_and_the_leader") else { return };
    drain_and_kill_hosts(Tailnet::up(programs, POLICY).await, Tailnet::kill_leader).await;
}

/// `during_drain` runs at the same time as `tailscale serve drain`.
async fn drain_and_kill_hosts(mut tailnet: Tailnet, during_drain: impl AsyncFnOnce(&mut Tailnet)) {
    tailnet.hsraft(&["services", "create", "web", "--port", "tcp:80"]).await;
    let (web1, web2, unapproved, alice, bob) = tokio::join!(
        host(&tailnet, "web1", "tag:web"),
        host(&tailnet, "web2", "tag:web"),
        host(&tailnet, "unapproved", "tag:other"),
        tailnet.join("laptop", "alice", &["--accept-dns"]),
        tailnet.join("desktop", "bob", &["--accept-dns"]),
    );
    let service = until_hosts_are(&tailnet, "unapproved not_approved, web1 serving, web2 serving").await;
    let addresses: Vec<&str> = service["addresses"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    let name = format!("web.{BASE_DOMAIN}");

    alice.until_it_prints(&["service", "list"], |list| list.contains(&name) && list.contains(addresses[0])).await;
    alice.until_it_prints(&["dns", "query", &name], |answer| answer.contains(addresses[0])).await;
    let first = until_served_by(&alice, addresses[0], &["web1", "web2"]).await;
    let second = if first == "web1" { "web2" } else { "web1" };
    let (drained, mut killed) = if first == "web1" { (web1, web2) } else { (web2, web1) };

    for outsider in [&bob, &unapproved] {
        let map = outsider.until_it_prints(&["debug", "netmap"], |map| map.contains("desktop")).await;
        for secret in [&name, addresses[0], addresses[1], "svc:web"] {
            assert!(!map.contains(&format!("\"{secret}\"")) && !map.contains(&format!("{secret}/")), "{secret}: {map}");
        }
        assert_eq!(request(outsider, addresses[0]).await, "");
    }

    tokio::join!(during_drain(&mut tailnet), drained.until_it_works(&["serve", "drain", "svc:web"]));
    until_served_by(&alice, addresses[0], &[second]).await;
    let hosts = |of_first: &str, of_second: &str| {
        let mut rows = [format!("{first} {of_first}"), format!("{second} {of_second}")];
        rows.sort();
        format!("unapproved not_approved, {}", rows.join(", "))
    };
    until_hosts_are(&tailnet, &hosts("drained", "serving")).await;

    drained.until_it_works(&["serve", "advertise", "svc:web"]).await;
    until_hosts_are(&tailnet, &hosts("serving", "serving")).await;
    until_served_by(&alice, addresses[0], &[second]).await;
    killed.kill().await;
    until_served_by(&alice, addresses[0], &[first]).await;
    // Before that, it would become the last host, which a service keeps.
    until_hosts_are(&tailnet, &hosts("serving", "offline")).await;

    // The node without an approval gets no traffic even when no other is left, and all of it once it is approved.
    drained.until_it_works(&["serve", "drain", "svc:web"]).await;
    until_hosts_are(&tailnet, &hosts("drained", "offline")).await;
    alice.until_it_prints(&["debug", "netmap"], |map| !map.contains(&format!("\"{}/32\"", addresses[0]))).await;
    assert_eq!(request(&alice, addresses[0]).await, "");
    tailnet.hsraft(&["services", "approve", "web", "unapproved"]).await;
    until_served_by(&alice, addresses[1], &["unapproved"]).await;
    // Without an interface, a client resolves names for its own connections in another way than for DNS queries.
    until_served_by(&alice, &name, &["unapproved"]).await;
}

/// A node that offers `svc:web`, with a web server behind it that answers with the node's name.
async fn host(tailnet: &Tailnet, name: &'static str, tag: &str) -> Daemon {
    let mut listener = tailnet.cluster.world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let backend = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut lines = BufReader::new(stream).lines();
            while lines.next_line().await.is_ok_and(|line| line.is_some_and(|line| !line.is_empty())) {}
            let response = format!("HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n{name}", name.len());
            let _ = lines.into_inner().write_all(response.as_bytes()).await;
        }
    });
    let daemon = tailnet.join(name, tag, &[]).await;
    daemon.until_it_works(&["serve", "--service=svc:web", "--http=80", &backend]).await;
    daemon
}

/// The body of the response to a request for the service; empty if there is none.
async fn request(client: &Daemon, destination: &str) -> String {
    let request = format!("GET / HTTP/1.0\r\nHost: web.{BASE_DOMAIN}\r\n\r\n");
    let response = client.exchange(destination, 80, &request, Duration::from_secs(2)).await;
    response.split_once("\r\n\r\n").unwrap_or_default().1.to_owned()
}

async fn until_served_by(client: &Daemon, destination: &str, hosts: &[&'static str]) -> &'static str {
    until(&format!("one of {hosts:?} answers at {destination}"), async || {
        let answer = request(client, destination).await;
        assert!(answer != "unapproved" || hosts == ["unapproved"], "a node without an approval gets traffic");
        hosts.iter().copied().find(|host| *host == answer).ok_or(answer)
    })
    .await
}

/// Waits until the hosts have these statuses, sorted by name; returns the service.
async fn until_hosts_are(tailnet: &Tailnet, expected: &str) -> Value {
    until(&format!("the hosts are {expected}"), async || {
        let service: Value =
            serde_json::from_str(&tailnet.try_hsraft(&["services", "show", "web", "-o", "json"]).await?).unwrap();
        let row = |host: &Value| format!("{} {}", host["name"].as_str().unwrap(), host["status"].as_str().unwrap());
        let mut rows: Vec<String> = service["hosts"].as_array().unwrap().iter().map(row).collect();
        rows.sort();
        if rows.join(", ") == expected { Ok(service) } else { Err(rows.join(", ")) }
    })
    .await
}
