//! A success means that the declared state holds.

use serde_json::{Value, json};
use state_machine::{Command, NodeId, Settings};

use crate::{access::sample::Sample, backend::Backend};

/// One write in each line: `route | path | body | where to read | pointer | what must be there`.
///
/// The path and the place are below `/api`; `T` is the tailnet, and `NEW` the id in the reply. In the last column,
/// `-` means that it is gone, `past` a time that has come, and a number from 400 the status of a refusal.
const WRITES: &str = r#"
POST /api/v1/user | v1/user | {"name":"new","profilePicUrl":"https://x.org/a"} | v1/user/new | /user/profilePicUrl | "https://x.org/a"
POST /api/v1/user | v1/user | {"name":"new","role":"admin"} | v1/user | | 400
POST /api/v1/user/{oldId}/rename/{newName} | v1/user/7/rename/maya | {} | v1/user/7 | /user/name | "maya"
DELETE /api/v1/user/{id} | v1/user/10 | {} | v1/user/10 | | -
POST /api/v2/users/{userId}/role | v2/users/7/role | {"role":"auditor"} | v2/users/7 | /role | "auditor"
POST /api/v2/users/{userId}/suspend | v2/users/7/suspend | {} | v2/users/7 | /status | "suspended"
POST /api/v2/users/{userId}/restore | v2/users/9/restore | {} | v2/users/9 | /status | "idle"
DELETE /api/v1/node/{nodeId} | v1/node/7 | {} | v1/node/7 | | -
POST /api/v1/node/{nodeId}/tags | v1/node/7/tags | {"tags":["tag:prod"]} | v1/node/7 | /node/tags | ["tag:prod"]
POST /api/v1/node/{nodeId}/tags | v1/node/12/tags | {"tags":[]} | v1/node/12 | | 400
POST /api/v1/node/{nodeId}/approve_routes | v1/node/7/approve_routes | {"routes":["10.0.0.0/8"]} | v1/node/7 | /node/approvedRoutes | ["10.0.0.0/8"]
POST /api/v1/node/{nodeId}/expire | v1/node/7/expire | {"expiry":"2099-01-01T00:00:00Z"} | v1/node/7 | /node/expiry | "2099-01-01T00:00:00Z"
POST /api/v1/node/{nodeId}/expire | v1/node/7/expire?expiry=2098-01-01T00:00:00Z | {"expiry":"2099-01-01T00:00:00Z"} | v1/node/7 | | 400
POST /api/v1/node/{nodeId}/rename/{newName} | v1/node/7/rename/desk | {} | v1/node/7 | /node/givenName | "desk"
POST /api/v1/node/{nodeId}/note | v1/node/7/note | {"note":"rack 2"} | v1/node/7 | /node/note | "rack 2"
POST /api/v1/node/{nodeId}/user | v1/node/7/user | {"user":"olga"} | v1/node/7 | /node/user/name | "olga"
POST /api/v1/node/{nodeId}/user | v1/node/12/user | {"user":"olga"} | v1/node/12 | | 400
DELETE /api/v2/device/{deviceId} | v2/device/7 | {} | v2/device/7 | | -
POST /api/v2/device/{deviceId}/authorized | v2/device/11/authorized | {"authorized":false} | v2/device/11 | /authorized | false
POST /api/v2/device/{deviceId}/ip | v2/device/7/ip | {"ipv4":"100.64.9.9"} | v2/device/7 | /addresses/0 | "100.64.9.9"
POST /api/v2/device/{deviceId}/ip | v2/device/7/ip | {"ipv4":"100.64.9.9","ipv6":"fd7a:115c:a1e0::99"} | v2/device/7 | | 400
POST /api/v2/device/{deviceId}/name | v2/device/7/name | {"name":"desk"} | v2/device/7 | /name | "desk.tail.example.net"
POST /api/v2/device/{deviceId}/tags | v2/device/7/tags | {"tags":["tag:prod"]} | v2/device/7 | /tags | ["tag:prod"]
POST /api/v2/device/{deviceId}/tags | v2/device/11/tags | {"tags":[]} | v2/device/11 | | 400
POST /api/v2/device/{deviceId}/tags | v2/device/12/tags | {"tags":null} | v2/device/12 | | 400
POST /api/v2/device/{deviceId}/key | v2/device/7/key | {"keyExpiryDisabled":true} | v2/device/7 | /keyExpiryDisabled | true
POST /api/v2/device/{deviceId}/expire | v2/device/11/expire | {} | v2/device/11 | /expires | past
POST /api/v2/device/{deviceId}/routes | v2/device/7/routes | {"routes":["10.0.0.0/8"]} | v2/device/7/routes | /enabledRoutes | ["10.0.0.0/8"]
POST /api/v2/device/{deviceId}/attributes/{name} | v2/device/7/attributes/custom:b | {"value":2} | v2/device/7/attributes | /attributes/custom:b | 2
DELETE /api/v2/device/{deviceId}/attributes/{name} | v2/device/7/attributes/custom:a | {} | v2/device/7/attributes | /attributes/custom:a | -
PUT /api/v2/tailnet/{tailnet}/services/{name} | T/services/svc:db | {"ports":["tcp:5432"]} | T/services/svc:db | /ports | ["tcp:5432"]
PUT /api/v2/tailnet/{tailnet}/vip-services/{name} | T/vip-services/svc:web | {"comment":"x"} | T/services/svc:web | /comment | "x"
DELETE /api/v2/tailnet/{tailnet}/services/{name} | T/services/svc:web | {} | T/services/svc:web | | -
DELETE /api/v2/tailnet/{tailnet}/vip-services/{name} | T/vip-services/svc:web | {} | T/services/svc:web | | -
POST /api/v2/tailnet/{tailnet}/services/{name}/device/{deviceId}/approved | T/services/svc:web/device/10/approved | {"approved":true} | T/services/svc:web/device/10/approved | /approved | true
POST /api/v2/tailnet/{tailnet}/services/{name}/device/{deviceId}/approved | T/services/svc:web/device/11/approved | {"approved":false} | T/services/svc:web/device/11/approved | | 400
PUT /api/v1/policy | v1/policy | {"policy":"{} // new"} | v1/policy | /policy | "{} // new"
POST /api/v2/tailnet/{tailnet}/acl | T/acl | {"hosts":{"a":"10.0.0.1"}} | v1/policy | /policy | "{\"hosts\":{\"a\":\"10.0.0.1\"}}"
POST /api/v1/preauthkey | v1/preauthkey | {"user":"mia","reusable":true} | v1/preauthkey?user=mia | /preAuthKeys/1/reusable | true
POST /api/v1/preauthkey/expire | v1/preauthkey/expire | {"id":7} | v1/preauthkey?user=mia | /preAuthKeys/0/expiration | past
DELETE /api/v1/preauthkey | v1/preauthkey?id=7 | {} | v1/preauthkey?user=mia | /preAuthKeys/0 | -
POST /api/v1/apikey | v1/apikey | {"expiration":"2099-01-01T00:00:00Z"} | v1/apikey | /apiKeys/13/expiration | "2099-01-01T00:00:00Z"
POST /api/v1/apikey/expire | v1/apikey/expire | {"id":1} | v1/apikey | /apiKeys/0/expiration | past
DELETE /api/v1/apikey/{prefix} | v1/apikey/-?id=13 | {} | v1/apikey | /apiKeys/12 | -
POST /api/v2/tailnet/{tailnet}/keys | T/keys | {"expirySeconds":55,"capabilities":{"devices":{"create":{"tags":["tag:prod"]}}}} | T/keys/NEW | /expirySeconds | 55
PUT /api/v2/tailnet/{tailnet}/keys/{keyId} | T/keys/CLIENT | {"scopes":["dns"]} | T/keys/CLIENT | /scopes | ["dns"]
DELETE /api/v2/tailnet/{tailnet}/keys/{keyId} | T/keys/CLIENT | {} | T/keys/CLIENT | | -
POST /api/v2/tailnet/{tailnet}/dns/nameservers | T/dns/nameservers | {"dns":["9.9.9.9"],"magicDNS":true} | T/dns/nameservers | /dns | ["9.9.9.9"]
POST /api/v2/tailnet/{tailnet}/dns/nameservers | T/dns/nameservers | {"dns":["9.9.9.9"],"magicDNS":false} | T/dns/nameservers | | 400
POST /api/v2/tailnet/{tailnet}/dns/searchpaths | T/dns/searchpaths | {"searchPaths":["a.org"]} | T/dns/searchpaths | /searchPaths | ["a.org"]
PUT /api/v2/tailnet/{tailnet}/dns/split-dns | T/dns/split-dns | {"a.org":["10.0.0.1"]} | T/dns/split-dns | /a.org | ["10.0.0.1"]
PATCH /api/v2/tailnet/{tailnet}/dns/split-dns | T/dns/split-dns | {"a.org":["10.0.0.1"]} | T/dns/split-dns | /a.org | ["10.0.0.1"]
PATCH /api/v2/tailnet/{tailnet}/dns/split-dns | T/dns/split-dns | {"a.org":["10.0.0.1"],"A.org.":["10.0.0.2"]} | T/dns/split-dns | | 400
POST /api/v2/tailnet/{tailnet}/dns/preferences | T/dns/preferences | {"magicDNS":false} | T/dns/preferences | /magicDNS | false
POST /api/v2/tailnet/{tailnet}/dns/configuration | T/dns/configuration | {"searchPaths":["a.org"]} | T/dns/configuration | /searchPaths | ["a.org"]
PATCH /api/v2/tailnet/{tailnet}/settings | T/settings | {"aclsExternallyManagedOn":true} | T/settings | /aclsExternallyManagedOn | true
PATCH /api/v2/tailnet/{tailnet}/settings | T/settings | {"aclsExternalLink":"https://git.example"} | T/settings | /aclsExternalLink | "https://git.example"
PATCH /api/v2/tailnet/{tailnet}/settings | T/settings | {"aclsExternalLink":"javascript:alert(1)"} | T/settings | | 400
PATCH /api/v2/tailnet/{tailnet}/settings | T/settings | {"devicesKeyDurationDays":0} | T/settings | /devicesKeyDurationDays | 0
PATCH /api/v2/tailnet/{tailnet}/settings | T/settings | {"devicesApprovalOn":true,"usersApprovalOn":true} | T/settings | | 501
POST /api/v2/tailnet/{tailnet}/webhooks | T/webhooks | {"endpointUrl":"https://a.org/b","providerType":"slack","subscriptions":["userApproved"]} | v2/webhooks/NEW | /providerType | "slack"
POST /api/v2/tailnet/{tailnet}/webhooks | T/webhooks | {"endpointUrl":"https://a:b@a.org","subscriptions":["nodeCreated"]} | T/webhooks | | 400
POST /api/v2/tailnet/{tailnet}/webhooks | T/webhooks | {"endpointUrl":"https://a.org","providerType":"discord","subscriptions":["nodeCreated"]} | T/webhooks | | 400
PATCH /api/v2/webhooks/{endpointId} | v2/webhooks/HOOK | {"subscriptions":["categoryTailnetManagement"]} | v2/webhooks/HOOK | /subscriptions | ["categoryTailnetManagement"]
PATCH /api/v2/webhooks/{endpointId} | v2/webhooks/HOOK | {"subscriptions":[]} | v2/webhooks/HOOK | | 400
PATCH /api/v2/webhooks/{endpointId} | v2/webhooks/HOOK | {"subscriptions":["all"]} | v2/webhooks/HOOK | | 400
DELETE /api/v2/webhooks/{endpointId} | v2/webhooks/HOOK | {} | v2/webhooks/HOOK | | -
"#;

/// Writes that declare no state: they ask, start something, or complete a login.
const ACTIONS: [&str; 13] = [
    "/backfillips",
    "/update-client",
    "/rebalance",
    "/policy/check",
    "/acl/validate",
    "/node/register",
    "/debug/node",
    "/auth/register",
    "/auth/approve",
    "/auth/reject",
    "/prune",
    "/test",
    "/rotate",
];

fn writes() -> impl Iterator<Item = [&'static str; 6]> {
    WRITES.trim().lines().map(|line| Vec::from_iter(line.split('|').map(str::trim)).try_into().unwrap())
}

#[test]
fn every_write_of_headscales_and_tailscales_api_is_read_back() {
    for route in crate::route_tables::current().filter(|route| route.method != "GET") {
        let name = format!("{} {}", route.method, route.path);
        let is_exempt = route.path.starts_with("/api/v1/cluster/") || ACTIONS.iter().any(|end| name.ends_with(end));
        assert!(is_exempt || writes().any(|[route, ..]| route == name), "add {name} to WRITES");
    }
}

#[tokio::test]
async fn a_write_is_read_back_or_fails_and_changes_nothing() {
    let sample = Sample::new().await;
    let policy = json!({ "tagOwners": { "tag:stage": [], "tag:prod": [] }, "autoApprovers": { "services": { "svc:web": ["tag:prod"] } } });
    sample.done("POST", "/api/v2/tailnet/-/acl", policy).await;
    sample.done("PUT", "/api/v2/tailnet/-/services/svc:web", json!({})).await;
    sample.done("POST", "/api/v1/user", json!({ "name": "idle" })).await;
    sample.done("POST", "/api/v2/users/9/suspend", json!({})).await;
    sample.done("POST", "/api/v2/device/7/attributes/custom:a", json!({ "value": 1 })).await;
    let settings = Settings { node_expiry_secs: 3_600, ..Settings::clone(sample.cluster.latest().settings()) };
    sample.cluster.apply(Command::ApplySettings { settings }).unwrap();
    let hook = sample.done("POST", "/api/v1/cluster/webhooks", json!({ "url": "https://a.org" })).await;
    let client = api::key_format::public_prefix(api::key_format::API, &sample.keys["operator"]);

    for [route, path, body, place, pointer, expected] in writes() {
        let (sample, method) = (sample.fork(), route.split(' ').next().unwrap());
        let url = |path: &str, new: &str| {
            let path = path.strip_prefix("T/").map_or(path.to_owned(), |rest| format!("v2/tailnet/-/{rest}"));
            format!("/api/{path}")
                .replace("CLIENT", client)
                .replace("HOOK", hook["id"].as_str().unwrap())
                .replace("NEW", new)
        };
        let before = sample.ask("", "GET", &url(place, "none"), Value::Null).await;
        let (status, reply) = sample.ask("", method, &url(path, ""), serde_json::from_str(body).unwrap()).await;
        let new = reply["id"].as_str().or(reply["endpointId"].as_str()).unwrap_or_default();
        let after = sample.ask("", "GET", &url(place, new), Value::Null).await;
        let context = format!("{method} {path} {body}: {status} {reply}, then {after:?}");
        if let Ok(refusal @ 400..) = expected.parse::<u16>() {
            assert!(status == refusal && before == after, "{context}");
            continue;
        }
        let holds = |(status, read): &(u16, Value)| match (expected, read.pointer(pointer).filter(|_| *status == 200)) {
            ("-", found) => found.is_none(),
            ("past", found) => {
                let time = found.and_then(Value::as_str).and_then(state_machine::Timestamp::parse);
                time.is_some_and(|time| time <= sample.cluster.latest().now())
            }
            (_, found) => found == Some(&serde_json::from_str(expected).unwrap()),
        };
        assert!(status == 200 && !holds(&before) && holds(&after), "{context}");
    }
}

#[tokio::test]
async fn tags_and_routes_apply_in_any_order_for_a_caller_who_may_approve_routes() {
    let tags = ("/api/v2/device/7/tags", json!({ "tags": ["tag:prod"] }));
    let routes = ("/api/v2/device/7/routes", json!({ "routes": ["10.0.0.0/8"] }));
    let other_tags = ("/api/v1/node/7/tags", json!({ "tags": ["tag:stage"] }));
    let bulk =
        ("/api/v1/cluster/nodes/change", json!({ "nodes": ["7"], "change": { "tags": { "add": ["tag:prod"] } } }));
    let new_user = ("/api/v1/node/7/user", json!({ "user": "staging" }));
    let base = Sample::new().await;
    for (steps, is_kept) in [
        ([("adam", &tags), ("adam", &routes)], true),
        ([("adam", &routes), ("adam", &tags)], true),
        ([("adam", &routes), ("", &other_tags)], true),
        ([("adam", &routes), ("admin key", &bulk)], true),
        ([("adam", &routes), ("ivan", &tags)], false),
        ([("adam", &routes), ("adam", &new_user)], false),
    ] {
        let sample = base.fork();
        for (who, (path, body)) in steps {
            sample.done_by(who, "POST", path, body.clone()).await;
        }
        assert_eq!(
            sample.cluster.latest().node(NodeId(7)).unwrap().approved_routes.len(),
            usize::from(is_kept),
            "{steps:?}"
        );
    }
}

#[tokio::test]
async fn a_name_that_was_set_no_longer_follows_the_host_name() {
    let sample = Sample::new().await;
    sample.done("POST", "/api/v2/device/7/name", json!({ "name": "machine7" })).await;
    assert!(sample.cluster.latest().node(NodeId(7)).unwrap().renamed);
}

#[tokio::test]
async fn a_personal_key_creates_keys_of_its_user() {
    let (sample, keys) = (Sample::new().await, "/api/v2/tailnet/-/keys");
    let key = sample.done_by("adam", "POST", keys, json!({ "expirySeconds": 7_200 })).await;
    let [created, expires] =
        ["created", "expires"].map(|name| state_machine::Timestamp::parse(key[name].as_str().unwrap()).unwrap());
    assert_eq!((&key["userId"], expires.0 - created.0), (&json!("2"), 7_200_000));
    let client = sample.done_by("adam", "POST", keys, json!({ "keyType": "client", "scopes": ["dns"] })).await;
    assert_eq!(client["userId"], "2");
    assert_eq!(sample.ask("admin key", "POST", keys, json!({})).await.0, 400);
    let preauthorized = json!({ "capabilities": { "devices": { "create": { "preauthorized": true } } } });
    assert_eq!(sample.ask("dora", "POST", keys, preauthorized).await.0, 403);
}

#[tokio::test]
async fn a_rotated_secret_is_new_and_is_shown_once() {
    let sample = Sample::new().await;
    let request = json!({ "endpointUrl": "https://a.org", "providerType": "", "subscriptions": ["nodeCreated"] });
    let first = sample.done("POST", "/api/v2/tailnet/-/webhooks", request).await;
    let path = format!("/api/v2/webhooks/{}", first["endpointId"].as_str().unwrap());
    let second = sample.done("POST", &format!("{path}/rotate"), Value::Null).await;
    assert!(first["secret"].is_string() && second["secret"].is_string() && first["secret"] != second["secret"]);
    assert_eq!(sample.done("GET", &path, Value::Null).await.get("secret"), None);
}

#[tokio::test]
async fn only_the_programs_that_need_another_shape_get_it() {
    let sample = Sample::of(crate::fake_cluster::FakeCluster::new(), Default::default());
    let key = sample.done("POST", "/api/v1/preauthkey", json!({ "aclTags": ["tag:a"] })).await;
    let key = api::key_format::public_prefix(api::key_format::AUTH, key["preAuthKey"]["key"].as_str().unwrap());
    let lasting = state_machine::ApiKey { prefix: "imported".into(), ..Default::default() };
    sample.cluster.apply(Command::CreateApiKey { key: lasting }).unwrap();
    let (terraform, page, headplane) = (
        ("user-agent", "terraform-provider-tailscale/0.29"),
        ("referer", "https://ui.example"),
        ("user-agent", "Headplane/0.7"),
    );
    for (header, path, pointer, is_added) in [
        (headplane, "/api/v1/policy", "/updatedAt", true),
        (page, "/api/v1/policy", "/policy", true),
        (page, "/api/v1/preauthkey", "/preAuthKeys/0/expiration", true),
        (headplane, "/api/v1/apikey", "/apiKeys/0/expiration", true),
        (terraform, "/api/v2/tailnet/-/dns/configuration", "/searchPaths", false),
        (terraform, &format!("/api/v2/tailnet/-/keys/{key}"), "/tags", false),
    ] {
        for ((name, value), is_there) in [(header, is_added), (("user-agent", "curl/8"), !is_added)] {
            let (_, reply) = sample.send("", axum::http::Request::get(path).header(name, value), "".into()).await;
            assert_eq!(reply.pointer(pointer).is_some_and(|it| !it.is_null()), is_there, "{value} {path}: {reply}");
        }
    }
}
