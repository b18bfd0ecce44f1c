//! A tailnet with a user of each role, for the tests of authorization.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{Router, body::Body, http::Request};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use state_machine::{ClientRegistration, Command, CommandResult, NodeId, Timestamp};
use tower::ServiceExt;

use crate::{backend::Backend, fake_cluster::FakeCluster};

/// Name and role; the position is the id, from 1. The user's node has the same id.
pub const USERS: [(&str, &str); 9] = [
    ("olga", "owner"),
    ("adam", "admin"),
    ("nina", "network-admin"),
    ("ivan", "it-admin"),
    ("dora", "delegated-admin"),
    ("audrey", "auditor"),
    ("mia", "member"),
    // Managed by dora.
    ("staging", "member"),
    ("stranger", "member"),
];
pub const POLICY: &str =
    r#"{"tagOwners": {"tag:stage": [], "tag:prod": [], "tag:operator": [], "tag:proxy": ["tag:operator"]}}"#;
pub const NOTE: &str = "among administrators";

pub struct Sample {
    pub cluster: Arc<FakeCluster>,
    /// By the name of a user, and `admin key`, `user key`, `operator` and `users client`.
    pub keys: BTreeMap<&'static str, String>,
    routers: [Router; 2],
}

impl Sample {
    /// Nodes 10, 11 and 12 have `tag:stage`, `tag:prod`, and `tag:stage` with adam as their user.
    pub async fn new() -> Sample {
        Sample::at_level(state_machine::FEATURE_LEVEL).await
    }

    pub async fn at_level(level: u32) -> Sample {
        let mut sample = Sample::of(FakeCluster::at_level(level), BTreeMap::new());
        sample.done("PUT", "/api/v1/policy", json!({ "policy": POLICY })).await;
        for (name, _) in USERS {
            sample.done("POST", "/api/v1/user", json!({ "name": name })).await;
        }
        let owners = USERS.map(|(name, _)| json!({ "user": name }));
        let tagged =
            [json!({ "aclTags": ["tag:stage"] }), json!({ "aclTags": ["tag:prod"] }), json!({ "user": "adam" })];
        for (owner, id) in owners.into_iter().chain(tagged).zip(1..) {
            let key = sample.done("POST", "/api/v1/preauthkey", owner).await;
            sample.log_in(id, key["preAuthKey"]["key"].as_str().unwrap()).unwrap();
            let expiry = Some(sample.in_days(10));
            sample.cluster.apply(Command::SetNodeExpiry { node: NodeId(id.into()), expiry }).unwrap();
            sample.done("POST", &format!("/api/v1/node/{id}/note"), json!({ "note": NOTE })).await;
        }
        sample.done("POST", "/api/v1/node/12/tags", json!({ "tags": ["tag:stage"] })).await;
        for (name, role) in USERS {
            let role = match role {
                "delegated-admin" => json!({ "role": role, "users": ["staging", "adam"], "tags": ["tag:stage"] }),
                role => json!({ "role": role }),
            };
            sample.done("POST", &format!("/api/v1/cluster/users/{name}/role"), role).await;
        }
        let personal = USERS.map(|(name, _)| (name, json!({ "role": "personal", "user": name })));
        let others = [("admin key", json!({})), ("user key", json!({ "role": "user", "user": "adam" }))];
        for (name, request) in personal.into_iter().chain(others) {
            let key = sample.done("POST", "/api/v1/apikey", request).await;
            sample.keys.insert(name, key["apiKey"].as_str().unwrap().to_owned());
        }
        for (name, scopes) in
            [("operator", vec!["auth_keys", "devices:core", "oauth_keys", "services"]), ("users client", vec!["users"])]
        {
            let request = json!({ "keyType": "client", "scopes": scopes, "tags": ["tag:operator"] });
            let client = sample.done("POST", "/api/v2/tailnet/-/keys", request).await;
            sample.keys.insert(name, credential(&client).unwrap());
        }
        sample
    }

    pub fn of(cluster: Arc<FakeCluster>, keys: BTreeMap<&'static str, String>) -> Sample {
        Sample { routers: [cluster.router(false), cluster.router(true)], cluster, keys }
    }

    pub fn fork(&self) -> Sample {
        Sample::of(self.cluster.fork(), self.keys.clone())
    }

    pub fn in_days(&self, days: u64) -> Timestamp {
        self.cluster.latest().now().after(Duration::from_secs(days * 24 * 3600))
    }

    /// A machine presents a pre-auth key.
    pub fn log_in(&self, machine: u8, key: &str) -> CommandResult {
        let (prefix, secret) = api::key_format::split(api::key_format::AUTH, key).unwrap();
        let client = ClientRegistration {
            machine_key: tailcfg::MachineKey([machine; 32]),
            node_key: tailcfg::NodeKey(api::key_format::hash(&format!("{machine} {key}"))),
            hostname: format!("machine{machine}"),
            ..ClientRegistration::default()
        };
        self.cluster.apply(Command::RegisterWithKey {
            client,
            prefix: prefix.into(),
            secret_sha256: api::key_format::hash(secret),
        })
    }

    /// `who`: a name in `keys`, a key itself, or empty for the socket.
    pub async fn send(&self, who: &str, request: axum::http::request::Builder, body: Body) -> (u16, Value) {
        let key = self.keys.get(who).map_or(who, String::as_str);
        let request = request.header("authorization", format!("Bearer {key}")).body(body).unwrap();
        let answer = self.routers[usize::from(who.is_empty())].clone().oneshot(request).await.unwrap();
        let status = answer.status().as_u16();
        (status, serde_json::from_slice(&answer.into_body().collect().await.unwrap().to_bytes()).unwrap_or_default())
    }

    pub async fn ask(&self, who: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
        self.send(who, Request::builder().method(method).uri(path), body.to_string().into()).await
    }

    /// Through the socket.
    pub async fn done(&self, method: &str, path: &str, body: Value) -> Value {
        self.done_by("", method, path, body).await
    }

    pub async fn done_by(&self, who: &str, method: &str, path: &str, body: Value) -> Value {
        let (status, reply) = self.ask(who, method, path, body).await;
        assert_eq!(status, 200, "{method} {path}: {reply}");
        reply
    }
}

/// The API key or the secret of an OAuth client in a reply, as a bearer token.
pub fn credential(reply: &Value) -> Option<String> {
    let client = reply["key"].as_str().and_then(|key| key.strip_prefix("hskey-client-"));
    client.map(|rest| format!("hskey-api-{rest}")).or(reply["apiKey"].as_str().map(str::to_owned))
}
