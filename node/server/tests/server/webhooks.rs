//! Webhooks at real receivers: a chat robot, replies of any shape, and credentials in the URL.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use ring::hmac;
use serde_json::{Value, json};
use state_machine::{ApiKey, Command, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::common::*;

const SECRET: &str = "SECofTheRobot";

/// A DingTalk robot that replies with these error codes in turn. It hands on the text of each correctly signed message.
async fn robot(codes: Vec<u32>) -> (String, tokio::sync::mpsc::Receiver<String>) {
    let mut listener = world::real::world().net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let url = format!("http://{}/robot/send?access_token=t", listener.local_addr().unwrap());
    let (heard, texts) = tokio::sync::mpsc::channel(16);
    tokio::spawn(async move {
        for code in codes {
            let (mut stream, _) = listener.accept().await.unwrap();
            let (mut head, mut body) = (String::new(), Vec::new());
            while !head.ends_with("\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap().into());
            }
            while serde_json::from_slice::<Value>(&body).is_err() {
                body.push(stream.read_u8().await.unwrap());
            }
            let query = head.split(['?', ' ']).nth(2).unwrap();
            let query: std::collections::BTreeMap<_, _> = url::form_urlencoded::parse(query.as_bytes()).collect();
            let signed = format!("{}\n{SECRET}", query["timestamp"]);
            let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
            hmac::verify(&key, signed.as_bytes(), &STANDARD.decode(&*query["sign"]).unwrap()).unwrap();
            let reply = json!({ "errcode": code, "errmsg": "" }).to_string();
            let reply = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{reply}", reply.len());
            stream.write_all(reply.as_bytes()).await.unwrap();
            let body: Value = serde_json::from_slice(&body).unwrap();
            heard.send(body["text"]["content"].as_str().unwrap().to_owned()).await.unwrap();
        }
    });
    (url, texts)
}

/// Calls a path below `/api/v1/cluster` as an administrator.
async fn call(member: &Member, method: &str, path: &str, request: Value) -> String {
    let secret = "k".repeat(64);
    let key =
        ApiKey { prefix: "hooktester01".into(), secret_sha256: api::key_format::hash(&secret), ..ApiKey::default() };
    if member.server.cluster().latest().api_key_by_prefix(&key.prefix).is_none() {
        member.done(Command::CreateApiKey { key }).await;
    }
    let body = if request.is_null() { String::new() } else { request.to_string() };
    let head = format!(
        "{method} /api/v1/cluster/{path} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer hskey-api-hooktester01-{secret}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    member.http(&(head + &body)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_robot_that_refuses_first_hears_of_an_offline_node_and_its_key() {
    let member = Member::start().await;
    let cluster = member.server.cluster().clone();
    let settings = Settings { presence_grace_secs: 1, ..(**cluster.latest().settings()).clone() };
    member.done(Command::ApplySettings { settings }).await;
    let (url, mut texts) = robot(vec![130_101, 0]).await;
    let events = ["nodeOffline", "nodeKeyExpiringInOneDay"];
    let request = json!({ "url": url, "format": "dingtalk", "secret": SECRET, "events": events });
    let reply = call(&member, "POST", "webhooks", request).await;
    assert!(reply.starts_with("HTTP/1.1 200") && !reply.contains(SECRET), "{reply}");
    let holds_secret = |(_, row): (_, Vec<u8>)| row.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes());
    assert!(!cluster.latest().rows().any(holds_secret));

    let ann = Machine::new(1, "laptop");
    let mut connection = ann.dial(&member).await;
    ann.enter(&mut connection, &member.auth_key().await).await;
    let mut stream = connection.stream(&ann, "").await;
    stream.next().await.unwrap();
    connection.driver.abort();
    drop((stream, connection));
    let refused = within(texts.recv()).await.unwrap();
    assert!(refused.ends_with("Node laptop is offline (ann, 100.64.0.1)"), "{refused}");

    // No request causes the warning: the leader has to wake up for it.
    let state = cluster.latest();
    let expiry = Some(state.now().after(Duration::from_secs(24 * 3600 + 3)));
    member.done(Command::SetNodeExpiry { node: state.node_by_key(&ann.node_key).unwrap().id, expiry }).await;
    let mut taken = within(texts.recv()).await.unwrap();
    let added = taken.split_off(refused.len());
    assert_eq!(taken, refused, "what was refused is sent again");
    assert!(added.contains("The key of node laptop expires within a day"), "{added}");

    within(cluster.watch().wait_for(|state| state.node_events().is_empty())).await.unwrap();
    assert_eq!(member.metric("hsraft_webhook_requests_total{result=\"failed\"}"), 1.0);
    drop(cluster);
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_alone_decides_and_credentials_are_sent_but_not_shown() {
    let member = Member::start().await;
    let mut listener = member.world.net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let address = listener.local_addr().unwrap();
    let url = format!("http://ann:canary%2F@ü@{address}/hook");
    call(&member, "POST", "webhooks", json!({ "url": url })).await;
    let id = member.server.cluster().latest().webhooks().keys().next().unwrap().clone();
    let path = format!("webhooks/{id}/test");
    let long = "x".repeat(70_000);
    for (reply, expected) in [
        (format!("200 OK\r\ncontent-length: 70000\r\n\r\n{long}"), r#"{"status":200}"#),
        ("202 Accepted\r\ncontent-length: 9\r\n\r\nunending".to_owned(), r#"{"status":202}"#),
        ("200 OK\r\ntransfer-encoding: chunked\r\n\r\nno chunk\r\n".to_owned(), r#"{"status":200}"#),
        (format!("502 Bad Gateway\r\ncontent-length: 70000\r\n\r\n{long}"), "the receiver returned 502"),
    ] {
        // The connection stays open until the member has judged the reply.
        let receiver = async {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, String::new());
            while !request.ends_with("}]") {
                request.push(stream.read_u8().await.unwrap().into());
            }
            // The member may close the connection before the body is written.
            _ = stream.write_all(format!("HTTP/1.1 {reply}").as_bytes()).await;
            (request, stream)
        };
        let ((request, _stream), result) = tokio::join!(within(receiver), call(&member, "POST", &path, Value::Null));
        assert!(result.contains(expected) && !result.contains("canary"), "{result}");
        let header = format!("authorization: Basic {}\r\n", STANDARD.encode("ann:canary/@ü"));
        assert!(request.contains(&header) && !request.contains("canary"), "{request}");
    }

    let list = call(&member, "GET", "webhooks", Value::Null).await;
    assert!(list.contains(&format!("http://…@{address}/hook")), "{list}");
    let audit = call(&member, "GET", "audit", Value::Null).await;
    assert!(audit.contains(&address.to_string()) && !audit.contains("canary"), "{audit}");
    let refused = call(&member, "POST", "webhooks", json!({ "url": "https://ann:canary/1@example.com" })).await;
    assert!(refused.contains("is not a URL") && !refused.contains("canary"), "{refused}");
    within(member.server.drain()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_is_refused_for_its_content_is_sent_without_names() {
    let member = Member::start().await;
    let (url, mut texts) = robot(vec![430_102, 0]).await;
    call(&member, "POST", "webhooks", json!({ "url": url, "format": "dingtalk", "secret": SECRET })).await;
    member.auth_key().await;
    assert!(within(texts.recv()).await.unwrap().contains("ann"));
    let counts = within(texts.recv()).await.unwrap();
    assert!(counts.ends_with("1 more userCreated") && !counts.contains("ann"), "{counts}");
    member.metric_reaches("hsraft_webhook_requests_total{result=\"told\"}", 1.0).await;
}
