//! What one stranger or node can take from a member.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use http::StatusCode;
use limits::throttle::{Activity, REFUSAL_DELAY};
use serde_json::{Value, json};
use state_machine::{Command, Finding, UserId, findings};
use tailcfg::NodeKey;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::Instant,
};

use crate::common::{Machine, Member, within};

async fn until_noticed(member: &Member, is_it: impl Fn(&Finding) -> bool) {
    within(async {
        while !member.server.cluster().own_report().findings.iter().any(&is_it) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
}

async fn until_throttled(member: &Member, who: &str, what: &str) {
    let names = |it: &Finding| {
        it.code == findings::source_throttled::CODE
            && it.subject.starts_with(who)
            && it.argument("activity").contains(what)
    };
    until_noticed(member, names).await;
}

fn log_bytes(member: &Member) -> f64 {
    member.metric("hsraft_raft_applied_bytes_total")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_pre_auth_keys_write_nothing_and_a_valid_one_from_the_same_address_works() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let ann = Machine::new(1, "laptop");
    let (mut connection, before) = (ann.dial(&member).await, log_bytes(&member));
    let (start, attempts) = (Instant::now(), 10 + Activity::RefusedRegistration.rate().burst);
    for attempt in 0..attempts {
        let mut request = ann.registration();
        let prefix = if attempt % 2 == 0 { "p" } else { "q" }.repeat(12);
        request["Auth"] = json!({"AuthKey": format!("hskey-auth-{prefix}-{attempt:064}")});
        request["Hostinfo"]["Padding"] = "x".repeat(30_000).into();
        assert_ne!(connection.register(&request).await["Error"], "");
    }
    assert!(log_bytes(&member) - before < 30_000.0);
    assert!(start.elapsed() >= REFUSAL_DELAY);
    until_throttled(&member, "address 127.0.0.1", "refused registrations").await;

    ann.enter(&mut connection, &key).await;
    let state = member.server.cluster().latest();
    let entry = &state.audit_log().values().next_back().unwrap().text;
    assert!(entry.contains(r#""by":"pre-auth key pppppppppppp","from":"127.0.0.1""#), "{entry}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_machine_starts_only_a_burst_of_logins() {
    let member = Member::start().await;
    let (stranger, ann) = (Machine::new(1, "stranger"), Machine::new(2, "laptop"));
    let (mut connection, mut started) = (stranger.dial(&member).await, 0);
    for key in 1..=100 {
        let request = Machine { node_key: NodeKey([key; 32]), ..stranger.clone() }.registration();
        match connection.post("/machine/register", &request).await {
            (StatusCode::OK, _) => started += 1,
            (status, text) => assert!(status == 429 && text.contains("HSR-2123"), "{status} {text}"),
        }
    }
    assert!((20..30).contains(&started), "{started}");
    assert_ne!(ann.dial(&member).await.register(&ann.registration()).await["AuthURL"], "");
    until_throttled(&member, "machine", "new logins").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_of_a_suspended_node_is_written_only_when_its_user_is_restored() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let ann = Machine::new(1, "laptop");
    let mut connection = ann.dial(&member).await;
    ann.enter(&mut connection, &key).await;
    member.done(Command::SuspendUser { user: UserId(1) }).await;
    let hostname = || member.server.cluster().latest().node_by_key(&ann.node_key).unwrap().hostname.clone();
    let renamed = [("Hostinfo", json!({"Hostname": "renamed"}))];
    let restore = async {
        until_throttled(&member, "node 1", "suspended").await;
        assert_eq!(hostname(), "laptop");
        member.done(Command::RestoreUser { user: UserId(1) }).await;
    };
    let ((status, _), ()) = tokio::join!(connection.update(&ann, &renamed), restore);
    assert_eq!((status, hostname().as_str()), (StatusCode::OK, "renamed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_ends_each_stream_after_its_first_map_is_named() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let ann = Machine::new(1, "laptop");
    ann.enter(&mut ann.dial(&member).await, &key).await;
    let reconnect = async {
        loop {
            let mut connection = ann.dial(&member).await;
            connection.stream(&ann, "zstd").await.next().await.unwrap();
            member.metric_reaches("hsraft_map_sessions_open", 0.0).await;
        }
    };
    let noticed = until_noticed(&member, |it| it.code == findings::node_reconnects::CODE && it.argument("id") == "1");
    tokio::select! { biased;
        () = noticed => {}
        () = reconnect => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_strangers_body_that_does_not_end_is_answered_at_every_route() {
    let member = Member::start().await;
    let document = member.get("/api/v1/openapi.json").await;
    let document: Value = serde_json::from_str(document.split_once("\r\n\r\n").unwrap().1).unwrap();
    let documented = document["paths"].as_object().unwrap().iter().flat_map(|(path, operations)| {
        let methods = operations.as_object().unwrap().keys().filter(|method| *method != "get");
        methods.map(move |method| format!("{} {}", method.to_uppercase(), path.replace(['{', '}'], "")))
    });
    let without_key = ["/api/v2/oauth/token", "/api/v2/oauth/token-exchange", "/register/confirm/x", "/verify"];
    let routes = BTreeSet::from_iter(documented.chain(without_key.map(|path| format!("POST {path}"))));
    assert!(routes.len() > 50, "{routes:?}");
    let ask = async |route: &String| {
        let mut stream = member.world.net.connect(&member.server.client_addr().to_string()).await.unwrap();
        let head = format!("{route} HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nx");
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut start = [0; 12];
        within(stream.read_exact(&mut start)).await.expect(route);
        // Signing out needs neither a session nor a body.
        let expected = if route == "DELETE /api/v1/cluster/session" { b"HTTP/1.1 2" } else { b"HTTP/1.1 4" };
        assert!(start.starts_with(expected), "{route}: {}", String::from_utf8_lossy(&start));
    };
    join_all(routes.iter().map(ask)).await;
}
