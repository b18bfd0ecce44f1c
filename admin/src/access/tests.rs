//! What each role reaches, by examples.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::ConnectInfo,
    http::{Request as HttpRequest, StatusCode},
};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use state_machine::{ClientRegistration, Command, NodeId, PreAuthKey, UserId};
use tower::ServiceExt;

use super::sample::{NOTE, Sample, credential};
use crate::{backend::Backend, fake_cluster::FakeCluster};
use api::cluster::AuditPage;

/// A call from 192.0.2.7 with a key, or by the socket without one.
async fn call(cluster: &Arc<FakeCluster>, key: &str, method: &str, path: &str, body: Value) -> (StatusCode, Value) {
    let mut request = HttpRequest::builder().method(method).uri(path);
    if !key.is_empty() {
        request = request.header("authorization", format!("Bearer {key}"));
    }
    let mut request = request.body(Body::from(body.to_string())).unwrap();
    request.extensions_mut().insert(ConnectInfo(SocketAddr::from(([192, 0, 2, 7], 1))));
    let answer = cluster.router(key.is_empty()).oneshot(request).await.unwrap();
    let status = answer.status();
    let body = answer.into_body().collect().await.unwrap().to_bytes();
    (status, serde_json::from_slice(&body).unwrap_or_default())
}

#[tokio::test]
async fn a_note_is_set_by_administrators_and_found() {
    let (cluster, key) = tailnet().await;
    let (path, note) = ("/api/v1/node/1/note", json!({"note": "Printer, 二楼"}));
    assert_eq!(call(&cluster, &key, "POST", path, note.clone()).await.0, 403);
    assert_eq!(call(&cluster, "", "POST", path, note.clone()).await.1["node"]["note"], note["note"]);
    assert_eq!(call(&cluster, "", "POST", path, json!({"notes": "typo"})).await.0, 400);
    let (_, found) = call(&cluster, "", "GET", "/api/v1/node?search=printer", Value::Null).await;
    assert_eq!(found["nodes"].as_array().unwrap().len(), 1, "{found}");
    assert_eq!(found["nodes"][0]["note"], note["note"]);
}

/// Users ann and bob with a node each, one of tags, and a key of ann's.
async fn tailnet() -> (Arc<FakeCluster>, String) {
    let cluster = FakeCluster::new();
    for (number, name) in [(1u8, "ann"), (2, "bob"), (3, "web")] {
        let user = Command::CreateUser {
            name: name.into(),
            display_name: String::new(),
            email: String::new(),
            profile_pic_url: String::new(),
        };
        cluster.apply(user).unwrap();
        let key = PreAuthKey {
            prefix: format!("{number}").repeat(12),
            secret_sha256: [number; 32],
            user: Some(UserId(number.into())),
            tags: if name == "web" { ["tag:web".to_owned()].into() } else { Default::default() },
            ..PreAuthKey::default()
        };
        let prefix = key.prefix.clone();
        cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([number; 32]),
            node_key: tailcfg::NodeKey([number; 32]),
            hostname: format!("{name}s"),
            ..ClientRegistration::default()
        };
        cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256: [number; 32] }).unwrap();
    }
    let (status, made) = call(&cluster, "", "POST", "/api/v1/apikey", json!({ "role": "user", "user": "ann" })).await;
    assert_eq!(status, 200, "{made}");
    (cluster, made["apiKey"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn a_users_key_reaches_what_is_the_users() {
    let (cluster, key) = tailnet().await;
    let names = |nodes: &Value| {
        let nodes = nodes["nodes"].as_array().unwrap().iter();
        nodes.map(|node| node["givenName"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    for query in ["", "?user=bob", "?user=2&user=bob", "?consistency=local&user="] {
        let (status, nodes) = call(&cluster, &key, "GET", &format!("/api/v1/node{query}"), json!({})).await;
        assert_eq!((status.as_u16(), names(&nodes)), (200, vec!["anns".to_owned()]), "{query}");
    }
    let (_, users) = call(&cluster, &key, "GET", "/api/v1/user?name=bob", json!({})).await;
    assert_eq!((users["users"].as_array().unwrap().len(), &users["users"][0]["name"]), (1, &json!("ann")));
    let (_, keys) = call(&cluster, &key, "GET", "/api/v1/preauthkey", json!({})).await;
    assert_eq!(keys["preAuthKeys"].as_array().unwrap().len(), 1, "{keys}");

    let table = [
        ("GET", "/api/v1/node/1", json!({}), 200),
        ("GET", "/api/v1/node/2", json!({}), 404),
        ("GET", "/api/v1/node/bobs", json!({}), 404),
        ("GET", "/api/v1/node/%62obs", json!({}), 404),
        ("GET", "/api/v1/node/3", json!({}), 404),
        ("POST", "/api/v1/node/2/expire", json!({}), 404),
        ("DELETE", "/api/v1/node/3", json!({}), 404),
        ("DELETE", "/api/v1/machine/2", json!({}), 404),
        ("POST", "/api/v1/node/1/rename/desk", json!({}), 200),
        ("POST", "/api/v1/node/1/tags", json!({ "tags": ["tag:x"] }), 403),
        ("POST", "/api/v1/node/1/approve_routes", json!({ "routes": ["0.0.0.0/0"] }), 403),
        ("POST", "/api/v1/node/1/user", json!({ "user": "bob" }), 403),
        ("POST", "/api/v1/user", json!({ "name": "eve" }), 403),
        ("POST", "/api/v1/preauthkey", json!({ "user": "2" }), 403),
        ("POST", "/api/v1/preauthkey", json!({ "aclTags": ["tag:x"] }), 403),
        ("POST", "/api/v1/preauthkey", json!({ "user": "1", "aclTags": ["tag:x"] }), 403),
        ("POST", "/api/v1/preauthkey", json!({ "user": "ann" }), 200),
        ("POST", "/api/v1/preauthkey/expire", json!({ "id": "2" }), 404),
        ("DELETE", "/api/v1/preauthkey?id=3", json!({}), 404),
        ("POST", "/api/v1/preauthkey/expire", json!({ "id": "1" }), 200),
        ("GET", "/api/v1/apikey", json!({}), 403),
        ("POST", "/api/v1/apikey", json!({}), 403),
        ("GET", "/api/v1/policy", json!({}), 403),
        ("GET", "/api/v1/cluster/audit", json!({}), 403),
        ("GET", "/api/v1/health", json!({}), 200),
        ("GET", "/api/v1/nothing", json!({}), 404),
    ];
    for (method, path, body, expected) in table {
        let (status, response) = call(&cluster, &key, method, path, body).await;
        assert_eq!(status.as_u16(), expected, "{method} {path}: {response}");
    }
    cluster.apply(Command::DeleteNode { node: state_machine::NodeId(1) }).unwrap();
    cluster.apply(Command::DeleteUser { user: UserId(1) }).unwrap();
    assert_eq!(call(&cluster, &key, "GET", "/api/v1/node", json!({})).await.0, 401, "the key goes with its user");
}

#[tokio::test]
async fn the_audit_log_says_who_and_holds_no_secret() {
    let (cluster, key) = tailnet().await;
    call(&cluster, &key, "POST", "/api/v1/node/1/rename/desk", json!({})).await;
    let (_, made) = call(&cluster, &key, "POST", "/api/v1/preauthkey", json!({ "user": "ann" })).await;
    let secret = made["preAuthKey"]["key"].as_str().unwrap().rsplit('-').next().unwrap().to_owned();
    let (status, log) = call(&cluster, "", "GET", "/api/v1/cluster/audit", json!({})).await;
    assert_eq!(status, 200);
    let lines: AuditPage = serde_json::from_value(log.clone()).unwrap();
    let own = &key["hskey-api-".len() + 13..];
    for text in [secret.as_str(), own, "secret_sha256"] {
        assert!(!log.to_string().contains(text), "{log}");
    }
    let renamed = log["rows"].as_array().unwrap().iter().find(|row| row["record"]["what"] == "rename node").unwrap();
    let by = renamed["record"]["by"].as_str().unwrap();
    assert!(by.starts_with("api key ") && renamed["record"]["from"] == "192.0.2.7", "{renamed}");
    assert_eq!(renamed["record"]["changes"][0]["before"]["name"], "anns");
    assert_eq!((lines.first, lines.last), (1, lines.rows.len() as u64));
    // Pages and filters.
    let (_, page) = call(&cluster, "", "GET", "/api/v1/cluster/audit?after=2&limit=2", json!({})).await;
    assert_eq!(page["rows"].as_array().unwrap().len(), 2);
    assert_eq!(page["rows"][0]["record"]["number"], 3);
    let (_, found) = call(&cluster, "", "GET", "/api/v1/cluster/audit?by=api%20key&object=node", json!({})).await;
    assert_eq!(found["rows"].as_array().unwrap().len(), 1, "{found}");
    let (status, _) = call(&cluster, "", "GET", "/api/v1/cluster/audit?after=x", json!({})).await;
    assert_eq!(status, 400);
}

const KEYS: &str = "/api/v2/tailnet/-/keys";

#[tokio::test]
async fn owner_of_a_node_only_shortens_its_expiry() {
    let sample = Sample::new().await;
    let (soon, later) = (sample.in_days(1).to_string(), sample.in_days(2).to_string());
    sample.done_by("mia", "POST", "/api/v1/node/7/expire", json!({ "expiry": soon })).await;
    for _ in ["while it is valid", "after an administrator has expired it"] {
        let before = sample.cluster.latest().node(NodeId(7)).unwrap().expiry;
        for (path, body) in [
            ("node/7/expire", json!({ "expiry": later })),
            ("node/7/expire?disableExpiry=true", json!({})),
            ("machine/7/expire", json!({ "disableExpiry": true })),
            ("cluster/nodes/change", json!({ "nodes": ["7"], "change": { "expiry": "never" } })),
            ("cluster/nodes/change", json!({ "restore": [{ "id": "7", "expiry": later }] })),
        ] {
            assert_eq!(sample.ask("mia", "POST", &format!("/api/v1/{path}"), body).await.0, 403, "{path}");
        }
        assert_eq!(sample.cluster.latest().node(NodeId(7)).unwrap().expiry, before);
        sample.done("POST", "/api/v1/node/7/expire", json!({})).await;
    }
}

#[tokio::test]
async fn only_a_preauthorized_key_approves() {
    let sample = Sample::new().await;
    sample.done("PATCH", "/api/v2/tailnet/-/settings", json!({ "devicesApprovalOn": true })).await;
    sample.done("POST", "/api/v1/cluster/nodes/7/approval", json!({ "approved": false })).await;
    let tagged = |preauthorized| json!({ "capabilities": { "devices": { "create": { "tags": ["tag:prod"], "preauthorized": preauthorized } } } });
    for (who, path, body, machine, waits) in [
        ("mia", "/api/v1/preauthkey", json!({ "user": "mia" }), 7, true),
        ("mia", "/api/v1/preauthkey", json!({ "user": "mia" }), 20, true),
        ("", "/api/v1/preauthkey", json!({ "user": "mia", "preauthorized": false }), 21, true),
        ("", KEYS, tagged(false), 22, true),
        ("", KEYS, tagged(true), 23, false),
        // Approved machines that get other tags.
        ("", KEYS, tagged(false), 8, true),
        ("", KEYS, tagged(true), 9, false),
        ("", "/api/v1/preauthkey", json!({ "user": "mia" }), 7, false),
    ] {
        let reply = sample.done_by(who, "POST", path, body).await;
        sample.log_in(machine, reply["key"].as_str().or(reply["preAuthKey"]["key"].as_str()).unwrap()).unwrap();
        let nodes = sample.cluster.latest().nodes_of_machine(&tailcfg::MachineKey([machine; 32]));
        assert_eq!(nodes[0].unapproved, waits, "{reply}");
    }
    let request = json!({ "user": "mia", "preauthorized": true });
    assert_eq!(sample.ask("mia", "POST", "/api/v1/preauthkey", request).await.0, 403);
}

#[tokio::test(start_paused = true)]
async fn members_have_quotas() {
    let sample = Sample::new().await;
    let mut statuses = Vec::new();
    for _ in 0..21 {
        statuses.push(sample.ask("mia", "POST", "/api/v1/preauthkey", json!({ "user": "mia" })).await.0);
    }
    for number in 0..31 {
        statuses.push(sample.ask("mia", "POST", &format!("/api/v1/node/7/rename/name{number}"), json!({})).await.0);
    }
    assert_eq!(statuses, [vec![200; 20], vec![429], vec![200; 30], vec![429]].concat());
    tokio::time::advance(Duration::from_secs(60)).await;
    sample.done_by("mia", "POST", "/api/v1/node/7/rename/again", json!({})).await;
}

#[tokio::test]
async fn notes_and_login_ids_are_not_shown_to_who_may_not_use_them() {
    let sample = Sample::new().await;
    let id = "hskey-authreq-aaaaaaaaaaaaaaaaaaaaaaaa";
    sample.done("POST", "/api/v1/debug/node", json!({ "user": "mia", "key": id, "name": "new" })).await;
    for (who, path, text, is_shown) in [
        ("mia", "node/7", NOTE, false),
        ("mia", "cluster/nodes/7", NOTE, false),
        ("mia", "node?search=administrators", "machine7", false),
        ("dora", "node/8", NOTE, true),
        ("audrey", "cluster/logins", id, false),
        ("nina", "cluster/logins", id, false),
        ("ivan", "cluster/logins", id, true),
    ] {
        let reply = sample.done_by(who, "GET", &format!("/api/v1/{path}"), json!({})).await;
        assert_eq!(reply.to_string().contains(text), is_shown, "{who} {path}: {reply}");
    }
}

#[tokio::test]
async fn suspension_refuses_own_keys_and_names_those_for_programs() {
    let sample = Sample::new().await;
    let made = sample.done_by("adam", "POST", "/api/v1/apikey", json!({ "description": "backup job" })).await;
    let program = credential(&made).unwrap();
    sample.done_by(&program, "POST", KEYS, json!({ "keyType": "client", "scopes": ["dns"] })).await;
    let own = sample.done_by("adam", "POST", "/api/v1/preauthkey", json!({ "user": "adam" })).await;
    let own = own["preAuthKey"]["key"].as_str().unwrap();
    let session = sample.done_by("adam", "POST", "/api/v1/cluster/session", json!({})).await;
    let listed = sample.done("GET", "/api/v1/apikey", json!({})).await;
    let newest: Vec<_> = listed["apiKeys"].as_array().unwrap().iter().rev().take(2).collect();
    assert_eq!((&newest[0]["role"], &newest[0]["createdBy"]["user"]), (&json!("oauth_client"), &json!("adam")));
    assert_eq!(newest[1]["description"], "backup job");

    let suspend = "/api/v1/cluster/users/adam/suspend";
    let reply = sample.done("POST", suspend, json!({})).await;
    let kinds: Vec<_> = reply["programKeys"].as_array().unwrap().iter().map(|key| key["kind"].clone()).collect();
    assert_eq!((json!(kinds), &reply["nodes"]), (json!(["API key", "OAuth client"]), &json!(1)));
    assert_eq!(reply["taggedNodes"], json!(["machine12"]));
    for (key, status) in [("adam", 401), ("user key", 401), (session["token"].as_str().unwrap(), 401), (&program, 200)]
    {
        assert_eq!(sample.ask(key, "GET", "/api/v1/node", json!({})).await.0, status, "{key}");
    }
    assert!(matches!(sample.log_in(30, own), Err(state_machine::Refusal::UserSuspended { .. })));
    assert_eq!(sample.done("GET", "/api/v2/users/2", json!({})).await["status"], "suspended");

    sample.done("POST", suspend, json!({ "expireKeys": true })).await;
    sample.done("POST", "/api/v2/users/2/restore", json!({})).await;
    assert_eq!(sample.ask(&program, "GET", "/api/v1/node", json!({})).await.0, 401);
    sample.done_by("adam", "GET", "/api/v1/node", json!({})).await;
    sample.log_in(30, own).unwrap();
}

#[tokio::test]
async fn request_that_is_held_open_does_not_outlast_a_suspension() {
    let sample = Sample::new().await;
    let (reading, is_reading) = tokio::sync::oneshot::channel();
    let (send, sent) = tokio::sync::oneshot::channel();
    let body = Body::from_stream(futures::stream::once(async {
        reading.send(()).unwrap();
        sent.await
    }));
    let held = sample.send("adam", HttpRequest::builder().method("POST").uri("/api/v1/apikey"), body);
    let ((status, _), ()) = tokio::join!(held, async {
        is_reading.await.unwrap();
        sample.done("POST", "/api/v1/cluster/users/adam/suspend", json!({})).await;
        send.send("{}").unwrap();
    });
    assert_eq!(status, 401);
}

#[tokio::test]
async fn client_uses_the_tags_that_its_tags_own() {
    let sample = Sample::new().await;
    let own = json!({ "tags": ["tag:operator"] });
    assert_eq!(sample.ask("operator", "POST", "/api/v2/device/11/tags", own.clone()).await.0, 403, "it has tag:prod");
    sample.done("POST", "/api/v1/node/11/tags", own).await;
    for (tag, of_key, of_device) in [("tag:proxy", 200, 200), ("tag:operator", 200, 200), ("tag:stage", 400, 403)] {
        let key = json!({ "capabilities": { "devices": { "create": { "tags": [tag] } } } });
        assert_eq!(sample.ask("operator", "POST", KEYS, key).await.0, of_key, "{tag}");
        assert_eq!(
            sample.ask("operator", "POST", "/api/v2/device/11/tags", json!({ "tags": [tag] })).await.0,
            of_device
        );
    }
    let services = sample.done_by("operator", "GET", "/api/v2/tailnet/-/vip-services", json!({})).await;
    assert_eq!(services, json!({ "vipServices": [] }));
}

#[tokio::test]
async fn field_that_would_be_ignored_is_refused_and_named() {
    let sample = Sample::new().await;
    let create = |create: Value| json!({ "capabilities": { "devices": { "create": create } } });
    let revision = sample.cluster.latest().revision();
    for (path, body, field) in [
        ("/api/v1/apikey", json!({ "readOnly": true }), "readOnly"),
        ("/api/v1/apikey", json!({ "scopes": ["dns:read"] }), "scopes"),
        ("/api/v1/apikey?role=read_only", json!({}), "role"),
        ("/api/v1/apikey", json!({ "description": "oidc olga" }), "description"),
        ("/api/v1/preauthkey", json!({ "user": "mia", "expiry": "2026-01-02T00:00:00Z" }), "expiry"),
        ("/api/v1/preauthkey", json!({ "user": "mia", "tags": ["tag:stage"] }), "tags"),
        ("/api/v1/node/1/approve_routes", json!({ "route": ["10.0.0.0/8"] }), "route"),
        ("/api/v1/machine/1/tags", json!({ "tag": ["tag:stage"] }), "tag"),
        ("/api/v1/cluster/tokens", json!({ "ttl": 5 }), "ttl"),
        ("/api/v1/cluster/webhooks", json!({ "url": "https://hooks.example.com/a", "event": ["node"] }), "event"),
        ("/api/v1/cluster/users/mia/ranges", json!({ "range": ["100.64.8.0/24"] }), "range"),
        (KEYS, create(json!({ "tags": ["tag:stage"], "singleUse": true })), "capabilities.devices.create.singleUse"),
        (KEYS, json!({ "tags": ["tag:stage"] }), "tags"),
        (KEYS, json!({ "scopes": ["dns"] }), "scopes"),
        ("/api/v2/device/1/routes", json!({ "enabledRoutes": ["10.0.0.0/8"] }), "enabledRoutes"),
        ("/api/v2/tailnet/-/dns/configuration", json!({ "nameserver": [] }), "nameserver"),
        ("/api/v2/tailnet/-/dns/configuration", json!({ "magicDNS": true }), "magicDNS"),
        ("/api/v2/tailnet/-/dns/configuration", json!([]), "not a list"),
        ("/api/v1/apikey", json!([null, "read_only"]), "not a list"),
        ("/api/v2/tailnet/-/acl?dryRun=true", json!({ "acls": [] }), "dryRun"),
        ("/api/v2/oauth/token", json!({ "scopes": "dns:read" }), "scopes"),
        ("/api/v1/cluster/session", json!({ "role": "read_only" }), "role"),
        ("/api/v1/cluster/policy/rollback", json!({ "version": 1 }), "version"),
        ("/api/v1/cluster/import", json!({ "api_keys": [{ "id": 90, "rol": "read_only" }] }), "rol"),
    ] {
        let (status, reply) = sample.ask("", "POST", path, body).await;
        assert!(status == 400 && reply["message"].as_str().unwrap().contains(field), "{path} {field}: {reply}");
    }
    assert_eq!(sample.ask("", "PUT", "/api/v1/policy", json!({ "policy": "{}", "dryRun": true })).await.0, 400);
    assert_eq!(sample.cluster.latest().revision(), revision);
    sample.done("POST", "/api/v1/node/1/approve_routes", json!({ "nodeId": "1", "routes": [] })).await;
    let key = sample
        .done("POST", "/api/v1/preauthkey", json!({ "user": "mia", "acl_tags": ["tag:stage"], "used": false }))
        .await;
    assert_eq!(key["preAuthKey"]["aclTags"], json!(["tag:stage"]));
    let client =
        sample.done("POST", KEYS, json!({ "keyType": "client", "scopes": ["dns"], "expirySeconds": 86_400 })).await;
    assert_eq!(client["expires"], sample.in_days(1).to_string());
}

#[tokio::test]
async fn idempotency_key_covers_the_body_and_revives_no_secret() {
    let sample = Sample::new().await;
    let repeat = async |method: &str, path: &str, body: Value| {
        let request = HttpRequest::builder().method(method).uri(path).header("idempotency-key", "one");
        sample.send("admin key", request, body.to_string().into()).await
    };
    assert_eq!(repeat("PUT", "/api/v1/policy", json!({ "policy": "{}" })).await.0, 200);
    assert_eq!(repeat("PUT", "/api/v1/policy", json!({ "policy": "{\"acls\": []}" })).await.0, 422);

    let first = repeat("POST", "/api/v1/apikey", json!({})).await;
    assert_eq!(repeat("POST", "/api/v1/apikey", json!({})).await, first);
    assert_eq!(repeat("POST", "/api/v1/apikey", json!({ "role": "read_only" })).await.0, 422);
    let key = credential(&first.1).unwrap();
    sample.done("DELETE", &format!("/api/v1/apikey/{key}"), json!({})).await;
    sample.cluster.advance(Duration::from_secs(11 * 60));
    // Any later request makes the cluster forget the first answer.
    assert_eq!(repeat("POST", "/api/v1/user", json!({ "name": "later" })).await.0, 200);
    let (status, again) = repeat("POST", "/api/v1/apikey", json!({})).await;
    assert!(status == 200 && again != first.1, "{again}");
    assert_eq!(sample.ask(&key, "GET", "/api/v1/node", json!({})).await.0, 401);
}

#[tokio::test]
async fn member_without_a_quorum_shows_no_webhook_to_a_key() {
    let sample = Sample::new().await;
    sample.cluster.quorum.store(false, std::sync::atomic::Ordering::Relaxed);
    assert_eq!(sample.ask("admin key", "GET", "/api/v1/cluster/webhooks", json!({})).await.0, 503);
}

#[tokio::test]
async fn upgrade_says_who_loses_what() {
    let sample = Sample::of(FakeCluster::at_level(6), Default::default());
    for (name, email) in [("olga", "shared@example.com"), ("adam", ""), ("guest", "Shared@example.com")] {
        sample.done("POST", "/api/v1/user", json!({ "name": name, "email": email })).await;
    }
    let policy =
        r#"{"acls": [{"action": "accept", "src": ["autogroup:admin", "shared@example.com"], "dst": ["*:*"]}]}"#;
    sample.done("PUT", "/api/v1/policy", json!({ "policy": policy })).await;
    assert_eq!(
        sample.done("GET", "/api/v1/cluster/upgrade", json!({})).await["losses"],
        json!([
            "adam loses the rules for autogroup:admin",
            "guest loses the rules for autogroup:admin",
            "guest loses the rules for shared@example.com, which will match only olga",
        ])
    );

    let member = (**sample.cluster.latest().members().values().next().unwrap()).clone();
    let member = state_machine::Member { feature_level: state_machine::FEATURE_LEVEL, ..member };
    sample.cluster.apply(Command::AnnounceMember { member }).unwrap();
    sample.done("POST", "/api/v1/cluster/upgrade/finalize", json!({ "now": true, "admins": ["adam", "olga"] })).await;
    let roles: Vec<_> = sample.cluster.latest().users().values().map(|user| user.role.name()).collect();
    assert_eq!(roles, ["owner", "admin", "member"]);
    let checked = sample.done("POST", "/api/v1/policy/check", json!({ "policy": policy })).await;
    assert!(checked["warnings"].to_string().contains("matches only the oldest"), "{checked}");
}
