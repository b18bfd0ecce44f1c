//! Requests as programs for Tailscale's API send them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::ConnectInfo,
    http::{HeaderMap, Request, StatusCode},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use state_machine::{ClientRegistration, Command, PreAuthKey};
use tower::ServiceExt;

use crate::fake_cluster::FakeCluster;

/// One who calls: headers besides the usual.
#[derive(Clone, Copy)]
enum By<'a> {
    Socket,
    Nobody,
    Bearer(&'a str),
    Basic(&'a str, &'a str),
}

async fn send(
    cluster: &Arc<FakeCluster>,
    by: By<'_>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: String,
) -> (StatusCode, HeaderMap, String) {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    request = match by {
        By::Socket | By::Nobody => request,
        By::Bearer(text) => request.header("authorization", format!("Bearer {text}")),
        By::Basic(name, word) => {
            let both = BASE64_STANDARD.encode(format!("{name}:{word}"));
            request.header("authorization", format!("Basic {both}"))
        }
    };
    let mut request = request.body(Body::from(body)).unwrap();
    request.extensions_mut().insert(ConnectInfo(SocketAddr::from(([192, 0, 2, 7], 1))));
    let answer = cluster.router(matches!(by, By::Socket)).oneshot(request).await.unwrap();
    let (head, body) = answer.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    (head.status, head.headers, String::from_utf8(body.to_vec()).unwrap())
}

async fn call(cluster: &Arc<FakeCluster>, by: By<'_>, method: &str, path: &str, body: Value) -> (u16, Value) {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, _, text) = send(cluster, by, method, path, &[], body).await;
    (status.as_u16(), serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

async fn ok(cluster: &Arc<FakeCluster>, by: By<'_>, method: &str, path: &str, body: Value) -> Value {
    let (status, value) = call(cluster, by, method, path, body).await;
    assert_eq!(status, 200, "{method} {path}: {value}");
    value
}

/// Refused, in the form programs read.
async fn no(cluster: &Arc<FakeCluster>, by: By<'_>, method: &str, path: &str, body: Value, expected: u16) -> String {
    let (status, value) = call(cluster, by, method, path, body).await;
    assert_eq!((status, &value["status"]), (expected, &json!(expected)), "{method} {path}: {value}");
    value["message"].as_str().unwrap().to_owned()
}

/// Two nodes of tags, and a user.
fn tailnet() -> Arc<FakeCluster> {
    let cluster = FakeCluster::new();
    let user = Command::CreateUser {
        name: "ann".into(),
        display_name: "Ann".into(),
        email: "ann@example.com".into(),
        profile_pic_url: String::new(),
    };
    cluster.apply(user).unwrap();
    let key = PreAuthKey {
        prefix: "k".repeat(12),
        reusable: true,
        tags: ["tag:k8s".to_owned()].into(),
        ..PreAuthKey::default()
    };
    cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
    for number in [1, 2] {
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([number; 32]),
            node_key: tailcfg::NodeKey([number; 32]),
            hostname: format!("node{number}"),
            ..ClientRegistration::default()
        };
        let prefix = "k".repeat(12);
        cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256: [0; 32] }).unwrap();
    }
    cluster
}

/// Id and secret of a new client.
async fn client(cluster: &Arc<FakeCluster>, scopes: &[&str]) -> (String, String) {
    let request = json!({ "keyType": "client", "scopes": scopes, "tags": ["tag:k8s"], "description": "operator" });
    let made = ok(cluster, By::Socket, "POST", "/api/v2/tailnet/-/keys", request).await;
    assert_eq!((&made["keyType"], &made["description"]), (&json!("client"), &json!("operator")));
    let secret = made["key"].as_str().unwrap().to_owned();
    assert!(secret.starts_with("hskey-client-"));
    (made["id"].as_str().unwrap().to_owned(), secret)
}

async fn token(cluster: &Arc<FakeCluster>, form: &str, by: By<'_>) -> (u16, Value) {
    let headers = [("content-type", "application/x-www-form-urlencoded")];
    let (status, _, text) = send(cluster, by, "POST", "/api/v2/oauth/token", &headers, form.to_owned()).await;
    (status.as_u16(), serde_json::from_str(&text).unwrap())
}

async fn token_of(cluster: &Arc<FakeCluster>, scopes: &[&str]) -> String {
    let (id, secret) = client(cluster, scopes).await;
    let (status, reply) = token(cluster, "grant_type=client_credentials", By::Basic(&id, &secret)).await;
    assert_eq!((status, &reply["token_type"], &reply["expires_in"]), (200, &json!("Bearer"), &json!(3600)), "{reply}");
    reply["access_token"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_token_reaches_as_far_as_its_scopes() {
    let cluster = tailnet();
    let token = token_of(&cluster, &["devices:core:read", "dns"]).await;
    let by = By::Bearer(&token);
    assert_eq!(
        ok(&cluster, by, "GET", "/api/v2/tailnet/-/devices", Value::Null).await["devices"][1]["name"],
        "node2.tail.example.net"
    );
    ok(&cluster, by, "POST", "/api/v2/tailnet/-/dns/searchpaths", json!({ "searchPaths": ["corp.example.com"] })).await;
    for (method, path, body) in [
        ("DELETE", "/api/v2/device/1", Value::Null),
        ("POST", "/api/v2/device/1/name", json!({ "name": "desk" })),
        ("GET", "/api/v2/device/1/routes", Value::Null),
        ("GET", "/api/v2/tailnet/-/acl", Value::Null),
        ("GET", "/api/v2/tailnet/-/keys", Value::Null),
        ("POST", "/api/v2/tailnet/-/keys", json!({})),
        ("GET", "/api/v2/tailnet/-/users", Value::Null),
        ("PATCH", "/api/v2/tailnet/-/settings", json!({})),
    ] {
        let why = no(&cluster, by, method, path, body, 403).await;
        assert!(why.contains("scope"), "{why}");
    }
    let (_, reply) = call(&cluster, by, "GET", "/api/v1/node", Value::Null).await;
    assert_eq!(reply, "Unauthorized", "a token is for /api/v2 alone");
}

#[tokio::test]
async fn tokens_end_and_cannot_be_made_up() {
    let cluster = tailnet();
    let (id, secret) = client(&cluster, &["devices:core:read"]).await;
    let form = |more: &str| format!("grant_type=client_credentials&client_id={id}&client_secret={secret}{more}");
    let (status, reply) = token(&cluster, &form("&scope=devices:read"), By::Nobody).await;
    assert_eq!((status, &reply["scope"]), (200, &json!("devices:core:read")), "an older name for it: {reply}");
    let good = reply["access_token"].as_str().unwrap().to_owned();
    for (form, error, status) in [
        (form("&scope=all"), "invalid_scope", 400),
        (form("&scope=nonsense"), "invalid_scope", 400),
        (form("x"), "invalid_client", 401),
        (form("").replace(&id, "other-client"), "invalid_client", 401),
        ("grant_type=password".to_owned(), "unsupported_grant_type", 400),
        (String::new(), "invalid_client", 401),
    ] {
        let (told_status, reply) = token(&cluster, &form, By::Nobody).await;
        assert_eq!((told_status, &reply["error"]), (status, &json!(error)), "{form}");
    }
    let devices = "/api/v2/tailnet/-/devices";
    // Another end or another scope under the same signature, and other nonsense.
    let (claims, mac) = good.rsplit_once('.').unwrap();
    let wider = base64::engine::general_purpose::URL_SAFE_NO_PAD
        .encode(format!(r#"{{"k":"{id}","e":99999999999999,"s":["all"]}}"#));
    for bad in [
        format!("{}{wider}.{mac}", super::oauth::TOKEN),
        format!("{claims}."),
        format!("{claims}.{}", "A".repeat(43)),
        super::oauth::TOKEN.to_owned(),
        format!("{}{}", super::oauth::TOKEN, "x".repeat(9000)),
    ] {
        no(&cluster, By::Bearer(&bad), "GET", devices, Value::Null, 401).await;
    }
    // The secret of a client is no key for anything else, under no name.
    let as_key = secret.replace("hskey-client-", "hskey-api-");
    for text in [&secret, &as_key] {
        for path in ["/api/v1/node", "/api/v1/cluster/members"] {
            let (status, _) = call(&cluster, By::Bearer(text), "GET", path, Value::Null).await;
            assert!(status == 401 || status == 403, "{path}: {status}");
        }
    }
    no(&cluster, By::Basic(&as_key, ""), "GET", "/api/v2/tailnet/-/users", Value::Null, 403).await;
    ok(&cluster, By::Bearer(&good), "GET", devices, Value::Null).await;
    cluster.advance(Duration::from_secs(3601));
    no(&cluster, By::Bearer(&good), "GET", devices, Value::Null, 401).await;
    let (_, reply) = token(&cluster, &form(""), By::Nobody).await;
    let next = reply["access_token"].as_str().unwrap().to_owned();
    ok(&cluster, By::Bearer(&next), "GET", devices, Value::Null).await;
    ok(&cluster, By::Socket, "DELETE", &format!("/api/v2/tailnet/-/keys/{id}"), Value::Null).await;
    no(&cluster, By::Bearer(&next), "GET", devices, Value::Null, 401).await;
}

/// As `tailscale up --auth-key tskey-client-…?baseURL=…` goes about it.
#[tokio::test]
async fn a_clients_secret_is_an_auth_key_for_tailscale() {
    let cluster = tailnet();
    let request = json!({ "keyType": "client", "scopes": ["auth_keys"], "tags": ["tag:k8s"] });
    let made = ok(&cluster, By::Socket, "POST", "/api/v2/tailnet/-/keys", request).await;
    assert!(made["key"].as_str().unwrap().starts_with("hskey-client-"), "{made}");
    let (secret, server) = made["authKey"].as_str().unwrap().split_once("?baseURL=").unwrap();
    assert_eq!(server, crate::backend::Backend::latest(&*cluster).settings().server_url);
    let (status, reply) = token(&cluster, "grant_type=client_credentials", By::Basic("some-client-id", secret)).await;
    assert_eq!(status, 200, "{reply}");
    let create = json!({ "reusable": false, "ephemeral": true, "preauthorized": false, "tags": ["tag:k8s"] });
    let request = json!({ "capabilities": { "devices": { "create": create } } });
    let by = By::Bearer(reply["access_token"].as_str().unwrap());
    let key = ok(&cluster, by, "POST", "/api/v2/tailnet/-/keys", request).await;
    assert!(key["key"].as_str().unwrap().starts_with("hskey-auth-") && key.get("authKey").is_none(), "{key}");
    let (status, _) =
        token(&cluster, "grant_type=client_credentials", By::Basic("some-client-id", &format!("{secret}x"))).await;
    assert_eq!(status, 401);
}

/// The requests of a client whose secret has `?preauthorized=true&ephemeral=true` or the like appended.
#[tokio::test]
async fn an_attribute_that_lands_in_the_base_url_has_its_effect() {
    let cluster = tailnet();
    let target = async |path: &str| {
        let (status, headers, _) = send(&cluster, By::Nobody, "POST", path, &[], String::new()).await;
        (status == 307).then(|| headers["location"].to_str().unwrap().to_owned())
    };
    assert_eq!(target("/?preauthorized=true/api/v2/oauth/token").await.unwrap(), "/api/v2/oauth/token");
    assert_eq!(target("/?preauthorized=true/api/v2/tailnet/-/acl").await, None);

    let token = token_of(&cluster, &["auth_keys"]).await;
    let by = By::Bearer(&token);
    let create = json!({ "ephemeral": true, "preauthorized": false, "tags": ["tag:k8s"] });
    let request = json!({ "capabilities": { "devices": { "create": create } } });
    let keys = async |attribute: &str| target(&format!("/?{attribute}/api/v2/tailnet/-/keys")).await.unwrap();
    for (attribute, ephemeral, preauthorized) in
        [("preauthorized=true", true, true), ("ephemeral=0", false, false), ("", true, false)]
    {
        let key = ok(&cluster, by, "POST", &keys(attribute).await, request.clone()).await;
        let made = &key["capabilities"]["devices"]["create"];
        assert_eq!((&made["ephemeral"], &made["preauthorized"]), (&json!(ephemeral), &json!(preauthorized)), "{key}");
    }
    for (attribute, named) in [("reusable=true", "reusable"), ("ephemeral=perhaps", "true or false")] {
        let message = no(&cluster, by, "POST", &keys(attribute).await, request.clone(), 400).await;
        assert!(message.contains(named), "{message}");
    }
    no(&cluster, By::Nobody, "POST", &keys("preauthorized=true").await, request, 401).await;
    let client = json!({ "keyType": "client", "scopes": ["dns"] });
    no(&cluster, By::Socket, "POST", &keys("ephemeral=true").await, client, 400).await;
}

#[tokio::test]
async fn keys_come_and_go() {
    let cluster = tailnet();
    let keys = "/api/v2/tailnet/example.com/keys";
    let token = token_of(&cluster, &["auth_keys"]).await;
    let by = By::Bearer(&token);
    let create = |tags: Value| json!({ "capabilities": { "devices": { "create": { "reusable": true, "ephemeral": false, "preauthorized": true, "tags": tags } } }, "expirySeconds": 3600, "description": "ci" });
    let made = ok(&cluster, by, "POST", keys, create(json!(["tag:k8s"]))).await;
    let id = made["id"].as_str().unwrap();
    assert!(made["key"].as_str().unwrap().starts_with("hskey-auth-"), "{made}");
    let shown = ok(&cluster, by, "GET", &format!("{keys}/{id}"), Value::Null).await;
    assert!(shown.get("key").is_none());
    assert_eq!(
        (&shown["description"], &shown["expirySeconds"], &shown["invalid"]),
        (&json!("ci"), &json!(3600), &json!(false))
    );
    assert_eq!(shown["capabilities"]["devices"]["create"]["tags"], json!(["tag:k8s"]));
    // What the client does not carry it cannot give; what is not said is what it carries.
    no(&cluster, by, "POST", keys, create(json!(["tag:prod"])), 400).await;
    let made = ok(&cluster, by, "POST", keys, create(Value::Null)).await;
    assert_eq!(made["tags"], json!(["tag:k8s"]));
    no(&cluster, By::Socket, "POST", keys, create(json!([])), 400).await;
    // It sees keys for nodes alone, and makes no clients.
    let listed = ok(&cluster, by, "GET", keys, Value::Null).await;
    assert!(listed["keys"].as_array().unwrap().iter().all(|key| key["keyType"] == "auth"), "{listed}");
    no(&cluster, by, "POST", keys, json!({ "keyType": "client", "scopes": ["auth_keys"], "tags": ["tag:k8s"] }), 403)
        .await;
    ok(&cluster, by, "DELETE", &format!("{keys}/{id}"), Value::Null).await;
    no(&cluster, by, "GET", &format!("{keys}/{id}"), Value::Null, 404).await;
    no(&cluster, by, "DELETE", &format!("{keys}/{id}"), Value::Null, 404).await;
    no(&cluster, By::Socket, "POST", keys, json!({ "keyType": "federated" }), 400).await;
    no(
        &cluster,
        By::Socket,
        "POST",
        keys,
        json!({ "expirySeconds": -1, "capabilities": create(json!(["tag:k8s"]))["capabilities"] }),
        400,
    )
    .await;
    // Nobody gives away more than there is.
    let lesser = token_of(&cluster, &["oauth_keys"]).await;
    let request = json!({ "keyType": "client", "scopes": ["all"], "tags": ["tag:k8s"] });
    no(&cluster, By::Bearer(&lesser), "POST", keys, request, 403).await;
}

#[tokio::test]
async fn a_policy_is_written_over_the_one_that_was_seen() {
    let cluster = tailnet();
    let acl = "/api/v2/tailnet/-/acl";
    let read = async |accept: &str| {
        let (status, headers, text) =
            send(&cluster, By::Socket, "GET", acl, &[("accept", accept)], String::new()).await;
        assert_eq!(status, 200);
        (headers["etag"].to_str().unwrap().to_owned(), text)
    };
    let write = async |tag: &str, text: &str| {
        let headers = [("if-match", tag), ("content-type", "application/hujson")];
        send(&cluster, By::Socket, "POST", acl, &headers, text.to_owned()).await.0.as_u16()
    };
    let (tag, text) = read("application/json").await;
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["acls"][0]["dst"], json!(["*:*"]), "nothing was set");
    let ours = "{\n  // ours\n  \"acls\": [],\n}";
    assert_eq!(write("\"other\"", ours).await, 412);
    assert_eq!(write(&tag, ours).await, 200);
    assert_eq!(write("\"ts-default\"", "{}").await, 412, "there is one now");
    assert_eq!(write(&tag, "{}").await, 412, "it was replaced");
    let (tag, text) = read("application/hujson").await;
    assert_eq!(text, ours);
    let (_, json_text) = read("application/json").await;
    assert_eq!(serde_json::from_str::<Value>(&json_text).unwrap(), json!({ "acls": [] }));
    assert_eq!(write(&tag, "{").await, 400);
    assert_eq!(write("", "{}").await, 200, "without a tag the last one wins");
    let validate = "/api/v2/tailnet/-/acl/validate";
    assert_eq!(ok(&cluster, By::Socket, "POST", validate, json!({ "acls": [] })).await, json!({}));
    let reply = ok(&cluster, By::Socket, "POST", validate, json!({ "acls": [{ "action": "deny" }] })).await;
    assert!(reply["message"].is_string(), "{reply}");
    let fails = json!([{ "src": "tag:k8s", "accept": ["tag:k8s:22"] }]);
    assert!(ok(&cluster, By::Socket, "POST", validate, fails).await.get("message").is_some());
}

#[tokio::test]
async fn the_etag_is_the_hash_of_the_formatted_policy() {
    use sha2::{Digest, Sha256};

    let cluster = tailnet();
    let hash = |text: &str| format!("\"{}\"", hex::encode(Sha256::digest(text)));
    let write = async |tag: &str, text: &str| {
        let headers = [("if-match", tag)];
        let (status, headers, _) =
            send(&cluster, By::Socket, "POST", "/api/v2/tailnet/-/acl", &headers, text.to_owned()).await;
        (status == 200).then(|| headers["etag"].to_str().unwrap().to_owned())
    };
    let ours = "{\r\n  // ours\r\n  \"acls\": [ ]\r\n}";
    let tag = write("", ours).await.unwrap();
    assert_eq!(tag, hash("{\n\t// ours\n\t\"acls\": [],\n}\n"));
    assert!(write(&hash(ours), ours).await.is_some(), "the ETag of an older member");
    assert!(write(&format!("W/{tag}"), &ours.replace("ours", "theirs")).await.is_some());
    assert_eq!(write(&tag, ours).await, None, "a changed comment is a change");
}

#[tokio::test]
async fn devices_are_changed() {
    let cluster = tailnet();
    let by = By::Socket;
    ok(&cluster, by, "POST", "/api/v2/device/1/name", json!({ "name": "desk.tail.example.net" })).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/name", json!({ "name": "desk" })).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/tags", json!({ "tags": ["tag:web"] })).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/authorized", json!({ "authorized": true })).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/authorized", json!({ "authorized": false })).await;
    assert_eq!(ok(&cluster, by, "GET", "/api/v2/device/1", Value::Null).await["authorized"], false);
    ok(&cluster, by, "POST", "/api/v2/device/1/authorized", json!({ "authorized": true })).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/ip", json!({ "ipv4": "100.64.0.77" })).await;
    assert_eq!(ok(&cluster, by, "GET", "/api/v2/device/1", Value::Null).await["addresses"][0], "100.64.0.77");
    no(&cluster, by, "POST", "/api/v2/device/1/ip", json!({ "ipv4": "100.64.0" }), 400).await;
    ok(&cluster, by, "POST", "/api/v2/device/1/key", json!({ "keyExpiryDisabled": false })).await;
    let routes = ok(&cluster, by, "POST", "/api/v2/device/1/routes", json!({ "routes": ["10.0.0.0/24"] })).await;
    assert_eq!(routes, json!({ "advertisedRoutes": [], "enabledRoutes": ["10.0.0.0/24"] }));
    let ctx = ok(&cluster, by, "GET", "/api/v2/device/1?fields=all", Value::Null).await;
    assert_eq!(
        (&ctx["name"], &ctx["tags"], &ctx["keyExpiryDisabled"]),
        (&json!("desk.tail.example.net"), &json!(["tag:web"]), &json!(false))
    );
    assert_eq!((&ctx["enabledRoutes"], &ctx["user"]), (&json!(["10.0.0.0/24"]), &json!("tagged-devices")));
    ok(&cluster, by, "POST", "/api/v2/device/1/key", json!({ "keyExpiryDisabled": true })).await;
    ok(&cluster, by, "POST", "/api/v2/device/2/expire", Value::Null).await;
    let names = async |query: &str| {
        let listed = ok(&cluster, by, "GET", &format!("/api/v2/tailnet/-/devices?{query}"), Value::Null).await;
        listed["devices"]
            .as_array()
            .unwrap()
            .iter()
            .map(|one| one["hostname"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(names("tags=tag:web&tags=tag:none").await, ["node1"]);
    assert_eq!(names("tags=tag:web&isEphemeral=true").await, [""; 0]);
    assert_eq!(names("name=node2").await, ["node2"]);
    no(&cluster, by, "GET", "/api/v2/tailnet/-/devices?colour=red", Value::Null, 400).await;
    ok(&cluster, by, "GET", "/api/v2/device/1/attributes", Value::Null).await;
    ok(&cluster, by, "DELETE", "/api/v2/device/1", Value::Null).await;
    no(&cluster, by, "GET", "/api/v2/device/1", Value::Null, 404).await;
    assert!(no(&cluster, by, "GET", "/api/v2/tailnet/-/contacts", Value::Null, 501).await.contains("use a webhook"));
    no(&cluster, by, "GET", "/api/v2/nothing", Value::Null, 404).await;
}

#[tokio::test]
async fn dns_and_settings_are_shared() {
    let cluster = tailnet();
    let by = By::Socket;
    let dns = |what: &str| format!("/api/v2/tailnet/-/dns/{what}");
    // What was left out is not taken for emptiness.
    for what in ["nameservers", "searchpaths", "preferences", "configuration"] {
        no(&cluster, by, "POST", &dns(what), Value::Null, 400).await;
    }
    for what in ["nameservers", "searchpaths", "preferences"] {
        no(&cluster, by, "POST", &dns(what), json!({}), 400).await;
    }
    no(&cluster, by, "PUT", &dns("split-dns"), Value::Null, 400).await;
    let reply =
        ok(&cluster, by, "POST", &dns("nameservers"), json!({ "dns": ["1.1.1.1", "https://dns.example.com/q"] })).await;
    assert_eq!(reply, json!({ "dns": ["1.1.1.1", "https://dns.example.com/q"], "magicDNS": true }));
    no(&cluster, by, "POST", &dns("nameservers"), json!({ "dns": ["one"] }), 400).await;
    ok(&cluster, by, "PUT", &dns("split-dns"), json!({ "a.example.com": ["10.0.0.1"], "b.example.com": ["10.0.0.2"] }))
        .await;
    let split =
        ok(&cluster, by, "PATCH", &dns("split-dns"), json!({ "a.example.com": null, "c.example.com": ["10.0.0.3"] }))
            .await;
    assert_eq!(split, json!({ "b.example.com": ["10.0.0.2"], "c.example.com": ["10.0.0.3"] }));
    no(&cluster, by, "PATCH", &dns("split-dns"), json!({ "no domain": ["10.0.0.3"] }), 400).await;
    assert_eq!(
        ok(&cluster, by, "POST", &dns("preferences"), json!({ "magicDNS": false })).await,
        json!({ "magicDNS": false })
    );
    ok(&cluster, by, "POST", &dns("searchpaths"), json!({ "searchPaths": ["corp.example.com"] })).await;
    let all = ok(&cluster, by, "GET", &dns("configuration"), Value::Null).await;
    assert_eq!(
        (&all["nameservers"][0]["address"], &all["searchPaths"]),
        (&json!("1.1.1.1"), &json!(["corp.example.com"]))
    );
    assert_eq!(ok(&cluster, by, "POST", &dns("configuration"), all.clone()).await, all);
    let mut beside = all.clone();
    beside["splitDNS"]["b.example.com"][0]["useWithExitNode"] = json!(true);
    assert_eq!(ok(&cluster, by, "POST", &dns("configuration"), beside.clone()).await, beside);
    // A server that goes takes along what was said of it.
    ok(&cluster, by, "PATCH", &dns("split-dns"), json!({ "b.example.com": null })).await;
    ok(&cluster, by, "PATCH", &dns("split-dns"), json!({ "b.example.com": ["10.0.0.2"] })).await;
    assert_eq!(ok(&cluster, by, "GET", &dns("configuration"), Value::Null).await, all);
    no(&cluster, by, "POST", &dns("configuration"), json!({ "preferences": { "overrideLocalDNS": true } }), 400).await;
    let settings = "/api/v2/tailnet/-/settings";
    let reply = ok(
        &cluster,
        by,
        "PATCH",
        settings,
        json!({ "devicesKeyDurationDays": 30, "httpsEnabled": false, "aclsExternalLink": null }),
    )
    .await;
    assert_eq!(reply["devicesKeyDurationDays"], 30);
    assert_eq!(
        ok(&cluster, by, "PATCH", settings, json!({ "devicesApprovalOn": true })).await["devicesApprovalOn"],
        true
    );
    let reply = ok(&cluster, by, "PATCH", settings, json!({ "devicesAutoUpdatesOn": true })).await;
    assert_eq!(reply["devicesAutoUpdatesOn"], true);
    let regional = json!({ "routeSelection": "regional-routing-failover" });
    let mut reply = ok(&cluster, by, "PATCH", settings, regional).await;
    assert_eq!(reply["regionalRoutingOn"], true);
    assert_eq!(ok(&cluster, by, "PATCH", settings, reply.clone()).await, reply);
    reply["regionalRoutingOn"] = json!(false);
    no(&cluster, by, "PATCH", settings, reply, 400).await;
    no(&cluster, by, "PATCH", settings, json!({ "routeSelection": "nearest" }), 400).await;
    let reply = ok(&cluster, by, "PATCH", settings, json!({ "regionalRoutingOn": false })).await;
    assert_eq!(reply["routeSelection"], "active-passive-failover");
    no(&cluster, by, "PATCH", settings, json!({ "networkFlowLoggingOn": true }), 501).await;
    no(&cluster, by, "PATCH", settings, json!({ "devicesKeyDurationDays": -1 }), 400).await;
    no(&cluster, by, "PATCH", settings, json!({ "colour": "red" }), 400).await;
    let users = ok(&cluster, by, "GET", "/api/v2/tailnet/-/users", Value::Null).await;
    assert_eq!(
        (&users["users"][0]["loginName"], &users["users"][0]["deviceCount"]),
        (&json!("ann@example.com"), &json!(0))
    );
    assert_eq!(ok(&cluster, by, "GET", "/api/v2/users/1", Value::Null).await["displayName"], "Ann");
    no(&cluster, by, "GET", "/api/v2/users/9", Value::Null, 404).await;
}

/// Who has no key, or a user's, gets nothing; every row of the table leads somewhere.
#[tokio::test]
async fn strangers_are_told_nothing() {
    let cluster = tailnet();
    no(&cluster, By::Nobody, "GET", "/api/v2/tailnet/-/devices", Value::Null, 401).await;
    let made = ok(&cluster, By::Socket, "POST", "/api/v1/apikey", json!({ "role": "user", "user": "ann" })).await;
    let key = made["apiKey"].as_str().unwrap().to_owned();
    no(&cluster, By::Basic(&key, ""), "GET", "/api/v2/tailnet/-/devices", Value::Null, 403).await;
    let made = ok(&cluster, By::Socket, "POST", "/api/v1/apikey", json!({ "role": "read_only" })).await;
    let key = made["apiKey"].as_str().unwrap().to_owned();
    ok(&cluster, By::Basic(&key, ""), "GET", "/api/v2/tailnet/-/devices", Value::Null).await;
    no(&cluster, By::Basic(&key, ""), "DELETE", "/api/v2/device/1", Value::Null, 403).await;
    ok(&cluster, By::Basic(&key, ""), "POST", "/api/v2/tailnet/-/acl/validate", json!({})).await;
}

#[tokio::test]
async fn a_key_is_shown_as_it_was_requested() {
    let cluster = tailnet();
    for preauthorized in [false, true] {
        let create =
            json!({ "tags": ["tag:k8s"], "preauthorized": preauthorized, "reusable": true, "ephemeral": false });
        let request = json!({ "capabilities": { "devices": { "create": create } } });
        let made = ok(&cluster, By::Socket, "POST", "/api/v2/tailnet/-/keys", request.clone()).await;
        let path = format!("/api/v2/tailnet/-/keys/{}", made["id"].as_str().unwrap());
        assert_eq!(ok(&cluster, By::Socket, "GET", &path, Value::Null).await["capabilities"], request["capabilities"]);
        assert!(no(&cluster, By::Socket, "PUT", &path, request, 400).await.starts_with("only OAuth clients"));
    }
}

#[tokio::test]
async fn a_client_is_changed_but_never_beyond_the_caller() {
    let cluster = tailnet();
    let (id, secret) = client(&cluster, &["oauth_keys", "dns"]).await;
    let token = ok(&cluster, By::Basic(&id, &secret), "POST", "/api/v2/oauth/token", Value::Null).await;
    let (by, path) = (By::Bearer(token["access_token"].as_str().unwrap()), format!("/api/v2/tailnet/-/keys/{id}"));
    no(&cluster, by, "PUT", &path, json!({ "scopes": ["all"] }), 403).await;
    no(&cluster, by, "PUT", &path, json!({ "scopes": [] }), 400).await;
    no(&cluster, by, "PUT", &path, json!({ "scopes": ["dns"], "tags": ["tag:other"] }), 400).await;
    ok(&cluster, by, "GET", "/api/v2/tailnet/-/dns/nameservers", Value::Null).await;
    let changed = ok(&cluster, by, "PUT", &path, json!({ "scopes": ["oauth_keys"], "description": "less" })).await;
    assert_eq!((&changed["scopes"], &changed["description"]), (&json!(["oauth_keys"]), &json!("less")));
    no(&cluster, by, "GET", "/api/v2/tailnet/-/dns/nameservers", Value::Null, 403).await;
}

#[tokio::test]
async fn terraform_reads_name_servers_and_creates_a_policy_after_a_reset() {
    let cluster = FakeCluster::new();
    let (path, agent) = ("/api/v2/tailnet/-/dns/nameservers", [("user-agent", "terraform-provider-tailscale/dev")]);
    let usual = ok(&cluster, By::Socket, "GET", path, Value::Null).await;
    assert!(usual["magicDNS"].is_boolean());
    let (_, _, text) = send(&cluster, By::Socket, "GET", path, &agent, String::new()).await;
    assert_eq!(text, json!({ "dns": usual["dns"] }).to_string());
    for (seen, policy, status) in
        [("ts-default", "{}", 200), ("ts-default", "{}", 412), ("", "", 200), ("ts-default", "{}", 200)]
    {
        let answer =
            send(&cluster, By::Socket, "POST", "/api/v2/tailnet/-/acl", &[("if-match", seen)], policy.into()).await;
        assert_eq!(answer.0.as_u16(), status, "{}", answer.2);
    }
}
