//! The routes of the console, over a plain State.

mod manual;

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc, time::Duration};

use api::key_format;
use axum::{
    body::{Body, Bytes},
    extract::ConnectInfo,
    http::{HeaderMap, Request},
};
use futures::StreamExt;
use http_body_util::BodyExt;
use serde_json::{Value, json};
use state_machine::{
    ClientRegistration, Command, Hostinfo, LoginId, MemberId, NodeId, PreAuthKey, PresenceChange, SessionId, Timestamp,
    UserId,
};
use tower::ServiceExt;

use crate::{backend::Backend, fake_cluster::FakeCluster};

struct Answer {
    status: u16,
    headers: HeaderMap,
    bytes: Bytes,
}

impl Answer {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.bytes).unwrap_or_default()
    }

    fn head(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

/// A cluster and how somebody calls it: with a key from 192.0.2.7, or by the socket without one.
#[derive(Clone)]
struct Client {
    cluster: Arc<FakeCluster>,
    key: String,
}

impl Client {
    async fn ask(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        let mut request = Request::builder().method(method).uri(path);
        if !self.key.is_empty() {
            request = request.header("authorization", format!("Bearer {}", self.key));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let mut request = request.body(Body::from(body.to_owned())).unwrap();
        request.extensions_mut().insert(ConnectInfo(SocketAddr::from(([192, 0, 2, 7], 1))));
        let answer = self.cluster.router(self.key.is_empty()).oneshot(request).await.unwrap();
        let (parts, body) = answer.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        Answer { status: parts.status.as_u16(), headers: parts.headers, bytes }
    }

    async fn get(&self, path: &str) -> Value {
        let answer = self.ask("GET", path, &[], "").await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.json());
        answer.json()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let answer = self.ask("POST", path, &[], &body.to_string()).await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.json());
        answer.json()
    }

    fn with(&self, key: &str) -> Client {
        Client { key: key.to_owned(), ..self.clone() }
    }

    /// A new API key.
    async fn key(&self, body: Value) -> Client {
        self.with(self.post("/api/v1/apikey", body).await["apiKey"].as_str().unwrap())
    }
}

fn route(text: &str) -> ipnet::IpNet {
    text.parse().unwrap()
}

/// Users ann and bob; ann's `laptop` is online, bob's `phone` is not, `web-1` and `web-2` are tagged and offer a route.
fn tailnet() -> Client {
    let cluster = FakeCluster::new();
    for name in ["ann", "bob"] {
        let user = Command::CreateUser {
            name: name.into(),
            display_name: String::new(),
            email: format!("{name}@example.com"),
            profile_pic_url: String::new(),
        };
        cluster.apply(user).unwrap();
    }
    let nodes =
        [("laptop", Some(1), "linux"), ("phone", Some(2), "iOS"), ("web-1", None, "linux"), ("web-2", None, "linux")];
    for (number, (name, user, os)) in (1u8..).zip(nodes) {
        let key = PreAuthKey {
            prefix: format!("{number}").repeat(12),
            user: user.map(UserId),
            tags: if user.is_none() { ["tag:web".to_owned()].into() } else { BTreeSet::new() },
            ..PreAuthKey::default()
        };
        let prefix = key.prefix.clone();
        cluster.apply(Command::CreatePreAuthKey { key }).unwrap();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([number; 32]),
            node_key: tailcfg::NodeKey([number; 32]),
            hostname: name.into(),
            hostinfo: Hostinfo {
                raw: r#"{"OSVersion":"12","DeviceModel":"X1"}"#.into(),
                os: os.into(),
                ipn_version: "1.90.4".into(),
                routable_ips: if user.is_none() { [route("10.0.0.0/24")].into() } else { BTreeSet::new() },
                ..Hostinfo::default()
            },
            ..ClientRegistration::default()
        };
        cluster.apply(Command::RegisterWithKey { client, prefix, secret_sha256: [0; 32] }).unwrap();
    }
    let client = Client { cluster, key: String::new() };
    client.presence(1, true);
    client
}

impl Client {
    fn presence(&self, node: u64, here: bool) {
        let change = PresenceChange { node: NodeId(node), session: SessionId(node), here };
        self.cluster.apply(Command::Presence { member: MemberId(1), changes: vec![change] }).unwrap();
    }

    async fn names(&self, query: &str) -> Vec<String> {
        let page = self.get(&format!("/api/v1/cluster/nodes?{query}")).await;
        page["nodes"].as_array().unwrap().iter().map(|node| node["name"].as_str().unwrap().to_owned()).collect()
    }
}

#[tokio::test]
async fn the_files_are_open_and_guarded() {
    let anybody = tailnet().with("nonsense");
    let moved = anybody.ask("GET", "/console", &[], "").await;
    assert_eq!((moved.status, moved.head("location")), (308, "/console/"));
    let page = anybody.ask("GET", "/console/", &[], "").await;
    assert_eq!((page.status, page.head("cache-control")), (200, "no-cache"));
    let policy = page.head("content-security-policy");
    assert!(policy.contains("connect-src 'self' https://hs.example.com https://hs1.example.com;"), "{policy}");
    let html = std::str::from_utf8(&page.bytes).unwrap();
    let script = html.split("src=\"./").nth(1).unwrap().split('"').next().unwrap();
    let plain = anybody.ask("GET", &format!("/console/{script}"), &[], "").await;
    assert_eq!(plain.head("content-type"), "text/javascript; charset=utf-8");
    assert!(plain.head("cache-control").contains("immutable") && plain.head("content-encoding").is_empty());
    let packed = anybody.ask("GET", &format!("/console/{script}"), &[("accept-encoding", "br, gzip")], "").await;
    let mut unpacked = Vec::new();
    std::io::Read::read_to_end(&mut flate2::read::GzDecoder::new(&packed.bytes[..]), &mut unpacked).unwrap();
    assert!(unpacked == plain.bytes && packed.bytes.len() < plain.bytes.len() / 2);
    for (path, kind) in [("worker.js", "text/javascript; charset=utf-8"), ("icon.svg", "image/svg+xml")] {
        let file = anybody.ask("GET", &format!("/console/{path}"), &[], "").await;
        assert_eq!((file.status, file.head("content-type"), file.head("cache-control")), (200, kind, "no-cache"));
    }
    let missing = anybody.ask("GET", "/console/assets/none.js", &[], "").await;
    assert!(missing.status == 404 && !missing.head("content-security-policy").is_empty());

    let browser = anybody.ask("GET", "/", &[("accept", "text/html,*/*")], "").await;
    assert_eq!((browser.status, browser.head("location")), (303, "/console/"));
    assert_eq!(anybody.ask("GET", "/", &[("accept", "*/*")], "").await.status, 200);
    assert_eq!(anybody.ask("GET", "/favicon.ico", &[], "").await.head("content-type"), "image/svg+xml");
}

const SESSION: &str = "/api/v1/cluster/session";

#[tokio::test]
async fn a_session_is_what_its_key_is() {
    let local = tailnet();
    let ann = local.key(json!({ "role": "user", "user": "ann" })).await;
    let admin = local.key(json!({})).await;
    let opened = admin.ask("POST", SESSION, &[], "{}").await;
    let session = opened.json();
    assert_eq!((opened.status, &session["role"], &session["user"]), (200, &json!("admin"), &Value::Null));
    assert!(admin.key.starts_with(session["name"].as_str().unwrap()));
    assert_eq!(session["members"], json!([{ "name": "hs1", "url": "https://hs1.example.com" }]));
    let cookie = opened.head("set-cookie");
    assert!(cookie.ends_with("; HttpOnly; SameSite=Strict; Secure; Path=/api/v1/cluster/session"), "{cookie}");

    let signed_in = local.with(session["token"].as_str().unwrap());
    signed_in.get("/api/v1/apikey").await;
    signed_in.get("/api/v2/tailnet/-/devices").await;
    signed_in.post("/api/v1/user", json!({ "name": "carl" })).await;
    let log = signed_in.get("/api/v1/cluster/audit?limit=1").await;
    let by = log["rows"][0]["record"]["by"].as_str().unwrap();
    assert!(by.starts_with("api key ") && admin.key.contains(&by["api key ".len()..]), "{log}");

    // A reload has the cookie only; no other path reads it.
    let nobody = local.with("-");
    let pair = [("cookie", cookie.split(';').next().unwrap())];
    assert_eq!(nobody.ask("GET", SESSION, &pair, "").await.status, 200);
    assert_eq!(nobody.ask("GET", "/api/v1/apikey", &pair, "").await.status, 401);
    let out = nobody.ask("GET", SESSION, &[], "").await;
    assert!(out.status == 401 && !out.json()["next"].as_str().unwrap().starts_with('/'), "{}", out.json());
    assert_eq!(
        nobody.ask("DELETE", SESSION, &[], "").await.head("set-cookie"),
        "hsraft_console=; HttpOnly; SameSite=Strict; Secure; Path=/api/v1/cluster/session; Max-Age=0"
    );

    let own = ann.ask("POST", SESSION, &[], "").await.json();
    assert_eq!((&own["role"], &own["user"]), (&json!("user"), &json!({ "id": "1", "name": "ann" })));
    let own = local.with(own["token"].as_str().unwrap());
    assert_eq!(own.names("").await, ["laptop"]);
    assert_eq!(own.ask("GET", "/api/v1/apikey", &[], "").await.status, 403);

    // It ends by itself, and with its key.
    let mut forged = signed_in.clone();
    forged.key.truncate(forged.key.len() - 1);
    assert_eq!(forged.ask("GET", SESSION, &[], "").await.status, 401);
    local.cluster.advance(Duration::from_secs(11 * 3600));
    let renewed = signed_in.get(SESSION).await;
    local.cluster.advance(Duration::from_secs(2 * 3600));
    assert_eq!(signed_in.ask("GET", "/api/v1/apikey", &[], "").await.status, 401);
    let renewed = local.with(renewed["token"].as_str().unwrap());
    renewed.get("/api/v1/apikey").await;
    let (prefix, _) = key_format::split(key_format::API, &admin.key).unwrap();
    local.cluster.apply(Command::ExpireApiKey { prefix: prefix.to_owned() }).unwrap();
    assert_eq!(renewed.ask("GET", "/api/v1/apikey", &[], "").await.status, 401);
}

#[tokio::test]
async fn a_request_that_comes_twice_changes_once() {
    let local = tailnet();
    let admin = local.key(json!({})).await;
    let session = admin.ask("POST", SESSION, &[], "").await.json();
    // At another member, after signing in.
    let same = local.with(session["token"].as_str().unwrap());
    let once = [("idempotency-key", "a1-b2")];
    let twice = async |method: &str, path: &str, body: &str| {
        let answers = [admin.ask(method, path, &once, body).await, same.ask(method, path, &once, body).await];
        for answer in &answers {
            assert_eq!(answer.status, 200, "{method} {path}: {}", answer.json());
        }
        answers.map(|answer| answer.json())
    };
    let [first, again] = twice("POST", "/api/v1/user", r#"{"name":"carl"}"#).await;
    assert_eq!(first, again);
    assert_eq!(admin.ask("POST", "/api/v1/user", &[], r#"{"name":"carl"}"#).await.status, 409, "another request");
    let [first, again] = twice("POST", "/api/v1/preauthkey", r#"{"user":"ann"}"#).await;
    assert_eq!(first["preAuthKey"]["key"], again["preAuthKey"]["key"]);
    let [first, again] = twice("POST", "/api/v1/apikey", "{}").await;
    assert_eq!(first, again);
    local.with(first["apiKey"].as_str().unwrap()).get("/api/v1/apikey").await;
    twice("DELETE", "/api/v1/user/3", "").await;
    assert_eq!(admin.ask("DELETE", "/api/v1/user/3", &[], "").await.status, 404);

    let acl = "/api/v2/tailnet/-/acl";
    let seen = admin.ask("GET", acl, &[], "").await;
    let headers = [once[0], ("if-match", seen.head("etag"))];
    for text in [r#"{"acls":[]}"#; 2] {
        assert_eq!(same.ask("POST", acl, &headers, text).await.status, 200);
    }
    assert_eq!(same.ask("POST", acl, &headers[1..], r#"{"acls":[]}"#).await.status, 412);
    assert_eq!(local.cluster.latest().policy_history().len(), 1);

    // Somebody else's key of the same text is another one.
    let other = local.key(json!({})).await;
    assert_eq!(other.ask("POST", "/api/v1/user", &once, r#"{"name":"dora"}"#).await.status, 200);
    for wrong in ["", "a b", &"x".repeat(65)] {
        let answer = admin.ask("POST", "/api/v1/user", &[("idempotency-key", wrong)], r#"{"name":"eve"}"#).await;
        assert_eq!(answer.status, 400, "{wrong:?}");
    }
}

#[tokio::test]
async fn nodes_are_found_sorted_and_counted() {
    let local = tailnet();
    local
        .cluster
        .apply(Command::SetNodeExpiry { node: NodeId(2), expiry: Some(Timestamp(1_767_300_000_000)) })
        .unwrap();
    let table: [(&str, &[&str]); 22] = [
        ("", &["laptop", "phone", "web-1", "web-2"]),
        ("order=desc", &["web-2", "web-1", "phone", "laptop"]),
        ("sort=owner", &["laptop", "phone", "web-1", "web-2"]),
        ("sort=owner&order=desc", &["web-1", "web-2", "phone", "laptop"]),
        ("sort=system", &["phone", "laptop", "web-1", "web-2"]),
        ("sort=expires", &["phone", "laptop", "web-1", "web-2"]),
        ("sort=seen&order=desc&limit=1", &["laptop"]),
        ("sort=address&offset=1&limit=2", &["phone", "web-1"]),
        ("offset=9", &[]),
        ("search=WEB+100.64.0.3", &["web-1"]),
        ("search=ann%40example", &["laptop"]),
        ("search=tag:web+linux+1.90", &["web-1", "web-2"]),
        ("search=laptop+phone", &[]),
        ("state=online", &["laptop"]),
        ("state=offline&limit=2", &["phone", "web-1"]),
        ("state=expiring", &["phone"]),
        ("state=routes", &["web-1", "web-2"]),
        ("user=2", &["phone"]),
        ("user=ann", &["laptop"]),
        ("tag=tag:web&ids=3,1", &["web-1"]),
        ("os=iOS", &["phone"]),
        ("preAuthKey=4", &["web-2"]),
    ];
    for (query, expected) in table {
        assert_eq!(local.names(query).await, expected, "{query}");
    }
    let page = local.get("/api/v1/cluster/nodes?state=routes&os=linux&limit=1&facets=true").await;
    assert_eq!((&page["total"], page["nodes"].as_array().unwrap().len()), (&json!(2), 1));
    let counts = json!({ "all": 3, "online": 1, "offline": 2, "expired": 0, "expiring": 0, "unapproved": 0, "unsigned": 0, "routes": 2, "warnings": 0 });
    assert_eq!(page["counts"], counts);
    let users = json!([{ "id": "1", "name": "ann", "count": 1 }, { "id": "2", "name": "bob", "count": 1 }]);
    let systems = json!([{ "name": "linux", "count": 3 }, { "name": "iOS", "count": 1 }]);
    let (tags, versions) = (json!([{ "name": "tag:web", "count": 2 }]), json!([{ "name": "1.90", "count": 4 }]));
    let facets = json!({ "users": users, "tags": tags, "systems": systems, "versions": versions });
    assert_eq!(page["facets"], facets);
    for wrong in ["sort=size", "state=happy", "order=up", "limit=x", "ids=x", "user=nobody"] {
        let status = local.ask("GET", &format!("/api/v1/cluster/nodes?{wrong}"), &[], "").await.status;
        assert!((400..500).contains(&status), "{wrong}");
    }

    // Of others a user's key learns nothing, in no part of the answer.
    let ann = local.key(json!({ "role": "user", "user": "ann" })).await;
    let own = ann.get("/api/v1/cluster/nodes?user=2&facets=true").await;
    assert_eq!((&own["counts"]["all"], &own["nodes"][0]["name"]), (&json!(1), &json!("laptop")));
    assert!(!own.to_string().contains("bob") && !own.to_string().contains("tag:web"), "{own}");
    assert_eq!(ann.get("/api/v1/cluster/nodes/1").await["node"]["name"], "laptop");
    assert_eq!(ann.ask("GET", "/api/v1/cluster/nodes/2", &[], "").await.status, 404);
}

#[tokio::test]
async fn a_node_with_all_that_is_known() {
    let local = tailnet();
    let node = local.get("/api/v1/cluster/nodes/laptop").await["node"].clone();
    let expected = json!({
        "id": "1", "name": "laptop", "hostname": "laptop", "user": { "id": "1", "name": "ann" }, "tags": [],
        "os": "linux", "osVersion": "12", "model": "X1", "clientVersion": "1.90.4", "ssh": false, "online": true,
        "note": "",
        "domainName": "laptop.tail.example.net", "registerMethod": "auth_key", "preAuthKeyId": "1", "member": "hs1",
        "relay": null, "endpoints": [], "warningTexts": [], "warnings": 0, "servedRoutes": [], "expiry": null,
    });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&node[name], value, "{name}");
    }
    assert_eq!(local.ask("GET", "/api/v1/cluster/nodes/none", &[], "").await.status, 404);
}

const CHANGE: &str = "/api/v1/cluster/nodes/change";

#[tokio::test]
async fn one_change_of_many_nodes_and_back() {
    let local = tailnet();
    let all = ["1", "2", "3", "4"];
    let before = local.get("/api/v1/cluster/nodes").await["nodes"].clone();
    let table = [
        (json!({ "tags": { "add": ["tag:x"], "remove": ["tag:web"] } }), 4, 0),
        (json!({ "tags": { "set": ["tag:y"] } }), 4, 0),
        // Tagged nodes have no owner.
        (json!({ "user": "bob" }), 1, 2),
        (json!({ "routes": { "approve": "offered" } }), 2, 0),
        (json!({ "routes": { "approve": ["0.0.0.0/0"], "withdraw": "all" } }), 4, 0),
        (json!({ "expiry": "now" }), 4, 0),
        (json!({ "expiry": "2027-01-01T00:00:00Z" }), 4, 0),
        (json!({ "approved": false }), 4, 0),
    ];
    for (change, changed, refused) in table {
        let done = local.post(CHANGE, json!({ "nodes": all, "change": change })).await;
        assert_eq!((&done["changed"], done["refused"].as_array().unwrap().len()), (&json!(changed), refused), "{done}");
        assert_ne!(local.get("/api/v1/cluster/nodes").await["nodes"], before, "{change}");
        let undone = local.post(CHANGE, json!({ "restore": done["before"] })).await;
        assert_eq!((&undone["changed"], &undone["refused"]), (&json!(changed), &json!([])), "{change}: {undone}");
        assert_eq!(local.get("/api/v1/cluster/nodes").await["nodes"], before, "{change}");
    }
    for wrong in [
        json!({ "nodes": all }),
        json!({ "nodes": all, "change": { "approved": true, "user": "1" } }),
        json!({ "nodes": all, "change": { "delete": false } }),
        json!({ "nodes": all, "change": { "routes": { "approve": "every" } } }),
        json!({ "nodes": all, "change": { "expiry": "soon" } }),
        json!({ "nodes": vec!["1"; 1001], "change": { "approved": true } }),
        json!({ "nodes": all, "change": { "approved": true }, "restore": [{ "id": "1" }] }),
    ] {
        assert_eq!(local.ask("POST", CHANGE, &[], &wrong.to_string()).await.status, 400, "{wrong}");
    }

    let ann = local.key(json!({ "role": "user", "user": "ann" })).await;
    let tags = json!({ "nodes": ["1"], "change": { "tags": { "add": ["tag:x"] } } }).to_string();
    assert_eq!(ann.ask("POST", CHANGE, &[], &tags).await.status, 403);
    let gone = ann.post(CHANGE, json!({ "nodes": ["1", "2"], "change": { "delete": true } })).await;
    assert_eq!((&gone["changed"], &gone["refused"][0]["hsr"]), (&json!(1), &json!("HSR-1001")), "{gone}");
    let again = local.post(CHANGE, json!({ "nodes": ["1", "2"], "change": { "delete": true } })).await;
    assert_eq!((&again["changed"], &again["refused"]), (&json!(1), &json!([])), "what is gone is no refusal");
}

#[tokio::test]
async fn a_repeated_change_still_knows_the_way_back() {
    let local = tailnet();
    let once = [("idempotency-key", "c3")];
    for (change, field, was) in [
        (json!({ "tags": { "add": ["tag:x"] } }), "tags", json!(["tag:web"])),
        (json!({ "routes": { "approve": "offered" } }), "approvedRoutes", json!([])),
        (json!({ "expiry": "now" }), "expiry", Value::Null),
    ] {
        let path = format!("{CHANGE}?{field}");
        let body = json!({ "nodes": ["3"], "change": change }).to_string();
        let first = local.ask("POST", &path, &once, &body).await.json();
        assert_eq!((&first["changed"], &first["before"][0][field]), (&json!(1), &was), "{first}");
        let rows = local.cluster.latest().audit_log().len();
        assert_eq!(local.ask("POST", &path, &once, &body).await.json(), first);
        assert_eq!(local.cluster.latest().audit_log().len(), rows, "nothing changed the second time");
    }
}

#[tokio::test]
async fn logins_wait_and_routes_have_a_successor() {
    let local = tailnet();
    let client = ClientRegistration {
        machine_key: tailcfg::MachineKey([1; 32]),
        node_key: tailcfg::NodeKey([9; 32]),
        hostname: "new".into(),
        source: Some([203, 0, 113, 9].into()),
        ..ClientRegistration::default()
    };
    let begin = Command::BeginLogin { client, id: LoginId("x".repeat(24)) };
    local.cluster.apply(begin).unwrap();
    let logins = local.get("/api/v1/cluster/logins").await;
    assert_eq!(logins["logins"][0]["sourceAddress"], "203.0.113.9");
    let (login, node) = (&logins["logins"][0], json!({ "id": "1", "name": "laptop" }));
    assert_eq!((&login["hostname"], &login["node"], &login["id"]), (&json!("new"), &node, &json!("x".repeat(24))));
    local.post("/api/v1/auth/reject", json!({ "authId": login["id"] })).await;
    assert_eq!(local.get("/api/v1/cluster/logins").await["logins"], json!([]));

    for node in [3, 4] {
        let routes = [route("10.0.0.0/24"), route("0.0.0.0/0")].into();
        local.cluster.apply(Command::ApproveRoutes { node: NodeId(node), routes }).unwrap();
        local.presence(node, true);
    }
    let reply = local.get("/api/v1/cluster/routes").await;
    assert_eq!(reply["routes"].as_array().unwrap().len(), 2, "one for both exit routes: {reply}");
    assert_eq!((&reply["routes"][0]["prefix"], &reply["routes"][0]["exit"]), (&json!("0.0.0.0/0"), &json!(true)));
    let next = |reply: &Value, name: &str| {
        let nodes = reply["routes"][1]["nodes"].as_array().unwrap().clone();
        let mut found = nodes.into_iter().filter(|node| node[name] == true);
        found.next().map(|node| node["id"].as_str().unwrap().to_owned())
    };
    assert_eq!((next(&reply, "serves").as_deref(), next(&reply, "next").as_deref()), (Some("3"), Some("4")));
    // What was foretold happens.
    local.cluster.apply(Command::DeleteNode { node: NodeId(3) }).unwrap();
    let reply = local.get("/api/v1/cluster/routes").await;
    assert_eq!((next(&reply, "serves").as_deref(), next(&reply, "next")), (Some("4"), None));
}

#[tokio::test]
async fn who_reaches_a_node() {
    let local = tailnet();
    let policy = r#"{"acls": [
        {"action": "accept", "src": ["ann@example.com"], "dst": ["tag:web:443"]},
        {"action": "accept", "src": ["tag:web"], "dst": ["tag:web:5432"]}], "tagOwners": {"tag:web": []}}"#;
    let set = local.ask("PUT", "/api/v1/policy", &[], &json!({ "policy": policy }).to_string()).await;
    assert_eq!(set.status, 200, "{}", set.json());
    let reach = local.get("/api/v1/cluster/policy/reach?node=3").await;
    let from = json!([
        { "nodes": { "count": 1, "names": ["laptop"], "sets": [0] }, "what": ["443"] },
        { "nodes": { "count": 1, "names": ["web-2"], "sets": [1] }, "what": ["5432"] },
    ]);
    assert_eq!(reach["from"], from);
    assert_eq!(reach["to"], json!([{ "nodes": { "count": 1, "names": ["web-2"], "sets": [1] }, "what": ["5432"] }]));
    assert_eq!(local.ask("GET", "/api/v1/cluster/policy/reach", &[], "").await.status, 400);
}

#[tokio::test]
async fn the_log_is_searched_and_read_backwards() {
    let local = tailnet();
    for (node, name) in [(1, "desk"), (2, "pocket"), (1, "laptop")] {
        local.cluster.apply(Command::RenameNode { node: NodeId(node), name: name.into() }).unwrap();
    }
    let numbers = async |query: &str| {
        let page = local.get(&format!("/api/v1/cluster/audit?{query}")).await;
        let rows = page["rows"].as_array().unwrap().clone();
        rows.iter().map(|row| row["record"]["number"].as_u64().unwrap()).collect::<Vec<u64>>()
    };
    let last = numbers("limit=1").await[0];
    assert_eq!(numbers("object=node&id=1&what=rename").await, [last - 2, last]);
    assert_eq!(numbers("search=POCKET").await, [last - 1]);
    assert_eq!(numbers(&format!("before={last}&limit=2")).await, [last - 2, last - 1]);
    assert_eq!(numbers("object=node&id=99").await, [0; 0]);
}

#[tokio::test]
async fn the_log_names_objects_and_callers_also_after_their_deletion() {
    let local = tailnet();
    let deploy = local.key(json!({ "description": "deploy job" })).await;
    deploy.post(CHANGE, json!({ "nodes": ["3"], "change": { "routes": { "approve": "offered" } } })).await;
    deploy.post(CHANGE, json!({ "nodes": ["1"], "change": { "user": "bob" } })).await;
    let prefix = key_format::public_prefix(key_format::API, &deploy.key);
    let path = "/api/v1/cluster/audit?by=api+key";
    assert_eq!(local.get(path).await.get("names"), None);
    let found = local.get(&format!("{path}&names=true&search=WEB-1")).await;
    assert_eq!(found["rows"].as_array().unwrap().len(), 1, "{found}");

    let expected = json!({
        "caller": { prefix: "deploy job" },
        "node": { "1": "laptop", "3": "web-1" },
        "user": { "1": "ann", "2": "bob" },
    });
    assert_eq!(local.get(&format!("{path}&names=true")).await["names"], expected);
    local.cluster.apply(Command::DeleteNode { node: NodeId(3) }).unwrap();
    local.cluster.apply(Command::DeleteApiKey { prefix: prefix.to_owned() }).unwrap();
    assert_eq!(local.get(&format!("{path}&names=true")).await["names"], expected);
}

#[tokio::test]
async fn rows_mark_unresponsive_routers_and_duplicated_nodes() {
    let local = tailnet();
    local.cluster.apply(Command::ApproveRoutes { node: NodeId(3), routes: [route("10.0.0.0/24")].into() }).unwrap();
    local.presence(3, true);
    let failed = Command::RouterHealth { node: NodeId(3), session: Some(SessionId(3)), responds: false };
    local.cluster.apply(failed).unwrap();
    let report = Some(raft::HealthReport { duplicated_nodes: vec![NodeId(1)], ..Default::default() });
    let contact = raft::MemberHealth { report, ..Default::default() };
    local.cluster.contacts.lock().unwrap().push((MemberId(2), contact));
    let page = local.get("/api/v1/cluster/nodes").await;
    let marked = |field: &str| -> Vec<&Value> {
        page["nodes"].as_array().unwrap().iter().filter(|row| row[field] == true).map(|row| &row["name"]).collect()
    };
    assert_eq!(marked("unresponsive"), ["web-1"]);
    assert_eq!(marked("duplicated"), ["laptop"]);
}

#[tokio::test]
async fn a_network_admin_edits_dns_records() {
    const RECORDS: &str = "/api/v1/cluster/dns/records";
    let local = tailnet();
    let admin = local.key(json!({ "role": "network_admin" })).await;
    let edit = async |body: Value| admin.ask("PATCH", RECORDS, &[], &body.to_string()).await;
    let record = |name: &str, value: &str| json!({ "name": name, "value": value });
    let (v4, v6) = (record("wiki.example.com", "100.64.0.7"), record("wiki.example.com", "fd7a::7"));
    let added = edit(json!({ "add": [record(" Wiki.Example.com. ", "100.64.0.7"), v4, v6] })).await;
    assert_eq!(added.json(), json!({ "records": [v4, v6] }));
    for wrong in [record("two words", "100.64.0.7"), record("", "100.64.0.7"), record("a.example.com", "b.example")] {
        assert_eq!(edit(json!({ "remove": [v6], "add": [wrong] })).await.status, 400, "{wrong}");
    }
    assert_eq!(edit(json!({ "remove": [v4] })).await.status, 200);
    assert_eq!(local.get(RECORDS).await, json!({ "records": [v6] }));
}

#[tokio::test]
async fn events_about_the_cluster() {
    let local = tailnet();
    let path = "/api/v1/cluster/events?kinds=change,presence,nodes,waiting,status&alive=1";
    let answer = local.cluster.router(true).oneshot(Request::get(path).body(Body::empty()).unwrap()).await.unwrap();
    let mut body = answer.into_body().into_data_stream();
    let mut rest = String::new();
    let mut next = async || loop {
        if let Some((event, more)) = rest.split_once("\n\n").map(|(event, more)| (event.to_owned(), more.to_owned())) {
            rest = more;
            let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
            match (field("event: "), field("data: ")) {
                (Some(kind), Some(data)) => return (kind, serde_json::from_str::<Value>(&data).unwrap()),
                _ => continue,
            }
        }
        let piece = tokio::time::timeout(Duration::from_secs(9), body.next()).await.unwrap().unwrap().unwrap();
        rest += std::str::from_utf8(&piece).unwrap();
    };
    let (kind, status) = next().await;
    assert_eq!((kind.as_str(), &status["verdict"], &status["me"]), ("status", &json!("healthy"), &json!("hs1")));
    assert!(status["now"].is_string());
    assert_eq!(next().await, ("waiting".into(), json!({ "logins": 0, "nodes": 0, "sshChecks": 0 })));
    local.presence(2, true);
    assert_eq!(next().await.0, "presence");
    local.cluster.apply(Command::SetNodeApproval { node: NodeId(2), approved: false }).unwrap();
    assert_eq!(next().await.0, "change");
    assert_eq!(next().await, ("waiting".into(), json!({ "logins": 0, "nodes": 1, "sshChecks": 0 })));
    let status = local.get("/api/v1/cluster/status").await;
    assert!(status["now"].is_string() && status["verdict"] == "healthy");
    for wrong in ["kinds=all", "alive=0", "alive=61"] {
        assert_eq!(local.ask("GET", &format!("/api/v1/cluster/events?{wrong}"), &[], "").await.status, 400, "{wrong}");
    }
    let reader = local.key(json!({ "role": "read_only" })).await;
    let change = json!({ "nodes": ["1"], "change": { "approved": true } }).to_string();
    assert_eq!(reader.ask("POST", CHANGE, &[], &change).await.status, 403, "a reader changes nothing");
}
