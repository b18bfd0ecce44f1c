//! Nodes that are gone, refused or waiting hear so in a way that clients show.

use http::StatusCode;
use serde_json::{Value, json};
use state_machine::{Command, Timestamp};

use crate::common::{Machine, Member, within};

/// Whether a client that reads this frame takes its key for expired, also with a clock that is hours behind.
fn asks_for_login(frame: &Value) -> bool {
    let expiry = frame["Node"]["KeyExpiry"].as_str().and_then(Timestamp::parse);
    expiry.is_some_and(|expiry| expiry.0 + 20 * 3600 * 1000 < Timestamp::parse(time_of(frame)).unwrap().0)
}

fn time_of(frame: &Value) -> &str {
    frame["ControlTime"].as_str().expect("every frame has its time")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_node_is_asked_to_log_in() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let ann = Machine::new(1, "laptop");
    let mut connection = ann.dial(&member).await;
    ann.enter(&mut connection, &key).await;
    let mut stream = connection.stream(&ann, "zstd").await;
    assert!(!asks_for_login(&stream.next().await.unwrap()));

    let id = member.server.cluster().latest().node_by_key(&ann.node_key).unwrap().id;
    member.done(Command::DeleteNode { node: id }).await;
    let last = stream.until(asks_for_login).await;
    assert_eq!(last["Node"]["Name"], "laptop.example.ts.net.");
    within(async { while stream.next().await.is_some() {} }).await;

    // It was away when that happened: the same.
    let mut again = connection.stream(&ann, "zstd").await;
    assert!(asks_for_login(&again.next().await.unwrap()));

    // A client in Rust does not look at the expiry; refused, it registers anew.
    assert_eq!(connection.update(&ann, &[("Stream", json!(true)), ("OmitPeers", json!(false))]).await.0, 404);
    assert_eq!(connection.update(&ann, &[]).await.0, StatusCode::NOT_FOUND);

    // Whoever knows a node key of another machine learns nothing by it.
    ann.enter(&mut connection, &key).await;
    let thief = Machine { private: [9; 32], ..ann.clone() };
    let mut strange = thief.dial(&member).await.stream(&thief, "zstd").await;
    let map = strange.next().await.unwrap();
    assert!(asks_for_login(&map) && map["Node"]["Name"] == "" && map.get("Peers").is_none(), "{map}");
    assert!(map["DERPMap"].is_object(), "a client that loses its relays does not get up again: {map}");
    drop((stream, again, strange, connection));
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_client_gets_its_map_when_its_node_is_undeleted() {
    let member = Member::start().await;
    let ann = Machine::new(1, "laptop");
    let mut connection = ann.dial(&member).await;
    ann.enter(&mut connection, &member.auth_key().await).await;
    let node = member.server.cluster().latest().node_by_key(&ann.node_key).unwrap().id;
    member.done(Command::DeleteNode { node }).await;
    let mut waiting = connection.stream(&ann, "zstd").await;
    assert!(asks_for_login(&waiting.next().await.unwrap()));

    member.done(Command::UndeleteNode { node }).await;
    assert!(within(waiting.next()).await.is_none());
    let mut stream = connection.stream(&ann, "zstd").await;
    assert!(!asks_for_login(&stream.next().await.unwrap()));
    drop((waiting, stream, connection));
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_node_is_offline_and_comes_back_without_a_login() {
    let member = Member::start().await;
    let key = member.auth_key().await;
    let (ann, bob) = (Machine::new(1, "laptop"), Machine::new(2, "desk"));
    let (mut of_ann, mut of_bob) = (ann.dial(&member).await, bob.dial(&member).await);
    ann.enter(&mut of_ann, &key).await;
    bob.enter(&mut of_bob, &key).await;
    let mut anns = of_ann.stream(&ann, "zstd").await;
    let mut bobs = of_bob.stream(&bob, "zstd").await;
    let id = member.server.cluster().latest().node_by_key(&bob.node_key).unwrap().id;
    let seen = |frame: &Value, online: bool| {
        let about_bob = |list: &Value| list.as_array().into_iter().flatten().any(|node| node["Online"] == online);
        ["Peers", "PeersChanged", "PeersChangedPatch"].iter().any(|list| about_bob(&frame[*list]))
    };
    anns.until(|frame| seen(frame, true)).await;

    member.done(Command::SetNodeExpiry { node: id, expiry: Some(Timestamp(0)) }).await;
    bobs.until(asks_for_login).await;
    anns.until(|frame| seen(frame, false)).await;
    assert!(!member.server.cluster().latest().is_online(id));

    member.done(Command::SetNodeExpiry { node: id, expiry: None }).await;
    let own = bobs.until(|frame| frame.get("Node").is_some()).await;
    assert_eq!(own["Node"].get("KeyExpiry"), None, "the same stream, and no login: {own}");
    anns.until(|frame| seen(frame, true)).await;
    drop((anns, bobs, of_ann, of_bob));
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_is_refused_or_waits_is_told_what_to_do() {
    let member = Member::start().await;
    let ann = Machine::new(1, "laptop");
    let mut connection = ann.dial(&member).await;
    let mut old = ann.registration();
    old["Version"] = json!(112);
    let answer = connection.register(&old).await;
    assert!(answer["Error"].as_str().unwrap().contains("update Tailscale to 1.80 or later"), "{answer}");
    let mut secret = ann.registration();
    secret["Auth"] = json!({"AuthKey": format!("hskey-client-{}-{}", "p".repeat(12), "s".repeat(64))});
    let answer = connection.register(&secret).await;
    assert!(answer["Error"].as_str().unwrap().contains("?baseURL="), "{answer}");

    // Where clients send people whose node waits for an approval.
    let page = member.get("/admin").await;
    assert!(page.starts_with("HTTP/1.1 200 ") && page.contains("hsraft nodes approve --identifier"), "{page}");
    let chinese =
        member.http("GET /admin HTTP/1.1\r\nHost: x\r\nAccept-Language: zh-CN\r\nConnection: close\r\n\r\n").await;
    assert!(chinese.contains("等待批准") && chinese.to_lowercase().contains("default-src 'none'"), "{chinese}");
    drop(connection);
    within(member.server.drain()).await;
}
