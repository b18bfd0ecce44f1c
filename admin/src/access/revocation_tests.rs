//! A credential that was revoked while a member was cut off achieves nothing when the partition heals.

use std::sync::{Arc, atomic::Ordering};

use axum::{body::Body, http::Request};
use serde_json::{Value, json};
use state_machine::{Command, Delegation, Role, State, UserId};
use tower::ServiceExt;

use super::sample::{Sample, credential};
use crate::{backend::Backend, grpc};

const ADAM: UserId = UserId(2);

/// Each way in which adam's key loses its rights: a member that has missed it, and the HTTP and gRPC status.
async fn revocations() -> Vec<(Sample, Arc<State>, u16, &'static str)> {
    let mut cases = Vec::new();
    let base = Sample::new().await;
    let prefix = api::key_format::public_prefix(api::key_format::API, &base.keys["adam"]).to_owned();
    // Recording the first use would heal the partition too early.
    base.cluster.apply(Command::TouchApiKey { prefix: prefix.clone() }).unwrap();
    for (command, http, grpc) in [
        (Command::DeleteApiKey { prefix: prefix.clone() }, 401, "16"),
        (Command::ExpireApiKey { prefix }, 401, "16"),
        (Command::SuspendUser { user: ADAM }, 401, "16"),
        (Command::SetUserRole { user: ADAM, role: Role::Auditor, delegation: Delegation::default() }, 403, "7"),
    ] {
        let sample = base.fork();
        sample.cluster.apply(command).unwrap();
        cases.push((sample, base.cluster.latest(), http, grpc));
    }
    cases
}

/// Every route accepts one of these, so that it is the credential that is refused.
fn bodies() -> [Value; 14] {
    [
        json!({}),
        json!({ "note": "a", "user": "mia", "authId": "a", "approved": true }),
        json!({ "ipv4": "100.64.9.9" }),
        json!({ "endpointUrl": "https://hooks.example.com", "subscriptions": ["nodeCreated"] }),
        json!({ "role": "auditor" }),
        json!({ "approved": true }),
        json!({ "value": true }),
        json!({ "dns": [] }),
        json!({ "src": "7", "dst": "8" }),
        json!({ "searchPaths": [] }),
        json!({ "magicDNS": false }),
        json!({ "keyType": "client", "scopes": ["dns"] }),
        json!({ "nodes": ["7"], "change": { "delete": true } }),
        json!({ "add": [{ "name": "a.example.com", "value": "10.0.0.1" }] }),
    ]
}

fn path_of(template: &str) -> String {
    let segments = template.split('/').map(|segment| match segment {
        "{tailnet}" => "-",
        "backfillips" => "backfillips?confirmed=true",
        _ if segment.starts_with('{') => "7",
        _ => segment,
    });
    Vec::from_iter(segments).join("/")
}

#[tokio::test]
async fn every_route_that_writes_or_returns_a_secret_refuses_it() {
    let routes = Vec::from_iter(crate::route_tables::all().filter(|route| route.permission.writes));
    assert!(routes.len() > 100, "{}", routes.len());
    for (sample, stale, expected, _) in revocations().await {
        let entries = sample.cluster.committed().audit_log().len();
        for (route, has_key) in routes.iter().flat_map(|route| [(route, false), (route, true)]) {
            let mut statuses = Vec::new();
            for (number, body) in bodies().iter().enumerate() {
                let request = Request::builder().method(route.method).uri(path_of(route.path));
                let request = if has_key { request.header("idempotency-key", number) } else { request };
                sample.cluster.cut_off_at(stale.clone());
                statuses.push(sample.send("adam", request, body.to_string().into()).await.0);
            }
            let is_refused =
                statuses.contains(&expected) && statuses.iter().all(|status| [400, expected].contains(status));
            assert!(is_refused, "level {}, {} {}: {statuses:?}", stale.feature_level(), route.method, route.path);
        }
        assert_eq!(sample.cluster.committed().audit_log().len(), entries, "something was changed");
    }
}

#[tokio::test]
async fn every_grpc_method_that_writes_refuses_it() {
    let proto = include_str!("../../proto/headscale/v1/headscale.proto");
    let methods = proto.split("rpc ").skip(1).map(|rest| rest.split('(').next().unwrap().trim());
    let methods = Vec::from_iter(methods.filter(|method| grpc::permission_of_method(method).writes));
    assert!(methods.len() > 15, "{methods:?}");
    for (sample, stale, _, expected) in revocations().await {
        let router = sample.cluster.router(false);
        for method in &methods {
            let mut statuses = Vec::new();
            // Field 1 is absent, a number, or a text.
            for message in [&b""[..], b"\x08\x01", b"\x0a\x03mia"] {
                let request = Request::post(format!("/headscale.v1.HeadscaleService/{method}"))
                    .header("content-type", "application/grpc")
                    .header("authorization", format!("Bearer {}", sample.keys["adam"]));
                let frame = [&[0, 0, 0, 0, message.len() as u8], message].concat();
                sample.cluster.cut_off_at(stale.clone());
                let reply = router.clone().oneshot(request.body(Body::from(frame)).unwrap()).await.unwrap();
                // A success has its status in the trailers.
                statuses
                    .push(reply.headers().get("grpc-status").unwrap_or_else(|| panic!("{method} succeeded")).clone());
            }
            assert!(statuses.iter().any(|status| status == expected), "{method}: {statuses:?}");
        }
    }
}

#[tokio::test]
async fn an_access_token_loses_what_its_client_has_lost() {
    let (base, keys) = (Sample::new().await, "/api/v2/tailnet/-/keys");
    let options = |scope, tag| json!({ "keyType": "client", "scopes": [scope], "tags": [tag] });
    let client = base.done("POST", keys, options("auth_keys", "tag:prod")).await;
    let id = client["id"].as_str().unwrap();
    base.cluster.apply(Command::TouchApiKey { prefix: id.into() }).unwrap();
    let request = json!({ "client_secret": credential(&client), "tags": "tag:prod" });
    let token = base.done("POST", "/api/v2/oauth/token", request).await;
    for (scope, tag, expected) in
        [("auth_keys", "tag:prod", 200), ("dns", "tag:prod", 403), ("auth_keys", "tag:stage", 401)]
    {
        let sample = base.fork();
        sample.done("PUT", &format!("{keys}/{id}"), options(scope, tag)).await;
        sample.cluster.cut_off_at(base.cluster.latest());
        assert_eq!(sample.ask(token["access_token"].as_str().unwrap(), "POST", keys, json!({})).await.0, expected);
    }
}

#[tokio::test]
async fn a_write_needs_no_round_trip_for_its_credential() {
    let sample = Sample::new().await;
    let prefix = api::key_format::public_prefix(api::key_format::API, &sample.keys["adam"]).to_owned();
    sample.cluster.apply(Command::TouchApiKey { prefix }).unwrap();
    // One for the commit, and one more to look up a name.
    for (method, path, body, expected) in [
        ("POST", "user", json!({ "name": "new" }), 1),
        ("POST", "apikey", json!({}), 1),
        ("POST", "cluster/tokens", json!({}), 1),
        ("POST", "preauthkey", json!({ "user": "mia" }), 2),
        ("POST", "node/7/tags", json!({ "tags": ["tag:prod"] }), 2),
        ("POST", "cluster/members/hs1/draining", json!({}), 2),
        ("PUT", "policy", json!({ "policy": "{}" }), 2),
    ] {
        sample.cluster.round_trips.store(0, Ordering::Relaxed);
        sample.done_by("adam", method, &format!("/api/v1/{path}"), body).await;
        assert_eq!(sample.cluster.round_trips.load(Ordering::Relaxed), expected, "{path}");
    }
}
