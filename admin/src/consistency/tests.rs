//! Repeated and conditional requests.

use std::time::Duration;

use axum::http::Request;
use serde_json::{Value, json};
use state_machine::{ApiRequest, Command, LogEntry, Refusal, RequestId, Revision, State};

use crate::{access::sample::Sample, backend::Backend};

async fn with_header(
    sample: &Sample,
    (name, value): (&str, &str),
    method: &str,
    path: &str,
    body: &Value,
) -> (u16, Value) {
    let request = Request::builder().method(method).uri(format!("/api/{path}")).header(name, value);
    sample.send("adam", request, body.to_string().into()).await
}

#[tokio::test]
async fn a_repetition_gets_the_same_reply_after_later_changes_and_a_restart() {
    let record = |host: u8| json!({ "name": format!("h{host}.example.com"), "value": format!("10.0.0.{host}") });
    let tags = |change: Value| json!({ "nodes": ["10"], "change": { "tags": change } });
    let (records, service) = ("v1/cluster/dns/records", "v2/tailnet/-/services/svc:web");
    let requests = [
        ("POST", "v1/user", json!({ "name": "first" })),
        ("POST", "v1/user/first/rename/second", json!({})),
        ("POST", "v1/preauthkey", json!({ "aclTags": ["tag:prod"] })),
        ("DELETE", "v1/preauthkey?id=13", json!({})),
        ("POST", "v1/cluster/users/second/ranges", json!({ "ranges": ["100.70.0.0/24"] })),
        ("DELETE", "v1/user/second", json!({})),
        ("POST", "v2/device/7/authorized", json!({ "authorized": true })),
        ("POST", "v1/node/machine7/rename/one", json!({})),
        ("POST", "v1/node/one/rename/two", json!({})),
        ("POST", "v1/cluster/nodes/7/approval", json!({ "approved": false })),
        ("POST", "v1/cluster/nodes/change", tags(json!({ "add": ["tag:prod"] }))),
        ("POST", "v1/cluster/nodes/change", tags(json!({ "remove": ["tag:stage"] }))),
        ("DELETE", "v1/node/10", json!({})),
        ("PATCH", records, json!({ "add": [record(1), record(2), record(3)] })),
        ("POST", "v2/tailnet/-/dns/nameservers", json!({ "dns": ["192.0.2.1"] })),
        ("PATCH", records, json!({ "add": [record(4), record(1)], "remove": [record(1), record(3)] })),
        ("POST", "v2/tailnet/-/dns/nameservers", json!({ "dns": [] })),
        ("PATCH", records, json!({ "remove": [record(2)] })),
        ("PUT", service, json!({ "ports": ["tcp:80"] })),
        ("PUT", service, json!({ "ports": ["tcp:443"] })),
        ("DELETE", service, json!({})),
        ("PUT", "v1/policy", json!({ "policy": "{}" })),
        ("POST", "v2/tailnet/-/acl", json!({ "acls": [] })),
        ("POST", "v1/cluster/policy/rollback", json!({})),
        ("POST", "v2/tailnet/-/acl", json!({ "grants": [] })),
    ];
    let (sample, mut replies) = (Sample::new().await, Vec::new());
    for (number, (method, path, body)) in requests.iter().enumerate() {
        replies.push(with_header(&sample, ("idempotency-key", &number.to_string()), method, path, body).await);
        assert_eq!(replies[number].0, 200, "{path}: {}", replies[number].1);
        sample.cluster.advance(Duration::from_secs(1));
    }
    sample.cluster.restart();
    let entries = sample.cluster.latest().audit_log().len();
    for (number, (method, path, body)) in requests.iter().enumerate() {
        let again = with_header(&sample, ("idempotency-key", &number.to_string()), method, path, body).await;
        assert_eq!(again, replies[number], "{method} {path}");
    }
    assert_eq!(sample.cluster.latest().audit_log().len(), entries, "a repetition changed something");
}

#[tokio::test]
async fn apply_remembers_an_idempotency_key_and_its_body_for_ten_minutes() {
    let mut state = State::clone(&Sample::new().await.cluster.latest());
    let start = state.now();
    let mut apply = |id, idempotent, secs| {
        let (api, at) = (
            Some(Box::new(ApiRequest { idempotent, ..ApiRequest::default() })),
            start.after(Duration::from_secs(secs)),
        );
        let entry = LogEntry { request: Some(id), at, by: "cli".into(), command: Command::Elapse, api };
        state.apply_entry(Revision(state.revision().0 + 1), &entry)
    };
    let [first, other_body] = [1, 2].map(|body| RequestId::of_key(u128::MAX, body, 0));
    apply(first, true, 0).unwrap();
    (0..20_000).for_each(|number| _ = apply(RequestId(1 << 64 | number), false, 1));
    assert_eq!(apply(other_body, true, 599), Err(Refusal::IdempotencyKeyReused));
    apply(RequestId(1 << 65), false, 601).unwrap();
    apply(other_body, true, 601).unwrap();
}

#[tokio::test]
async fn a_conditional_write_does_not_overwrite_another() {
    let sample = Sample::new().await;
    let put = async |header, comment| {
        with_header(&sample, header, "PUT", "v2/tailnet/-/services/svc:web", &json!({ "comment": comment })).await.0
    };
    assert_eq!([put(("if-none-match", "*"), "a").await, put(("if-none-match", "*"), "b").await], [200, 412]);
    let etag = format!("W/\"{}\"", sample.cluster.latest().service_version("svc:web"));
    assert_eq!([put(("if-match", &etag), "c").await, put(("if-match", &etag), "d").await], [200, 412]);
    assert_eq!(put(("if-match", "no ETag"), "e").await, 400);
    assert_eq!(sample.cluster.latest().service("svc:web").unwrap().comment, "c");
}
