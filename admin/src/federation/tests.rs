//! Federated identities through the API, with an issuer in memory.

mod exchange;
mod identities;
mod key_cache;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};

use axum::{Router, body::Body, extract::ConnectInfo, http::Request};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use ring::{
    rand::SystemRandom,
    signature::{self, EcdsaKeyPair, KeyPair},
};
use serde_json::{Value, json};
use tower::ServiceExt;
use url::Url;

use crate::{RouterOptions, context::Api, fake_cluster::FakeCluster, options::IssuerClient, router_over};

const ISSUER: &str = "https://issuer.example.com";
const DISCOVERY: &str = "https://issuer.example.com/.well-known/openid-configuration";
const JWKS: &str = "https://keys.example.com/jwks";
const SUBJECT: &str = "repo:acme/app:ref:refs/heads/main";
const KEYS: &str = "/api/v2/tailnet/-/keys";
const EXCHANGE: &str = "/api/v2/oauth/token-exchange";
/// When the fake cluster starts, in seconds.
const NOW: u64 = 1_767_225_600;

/// Serves documents by URL.
#[derive(Default)]
pub struct FakeIssuer {
    documents: Mutex<BTreeMap<String, Value>>,
    /// Whether it never answers.
    hangs: AtomicBool,
    fetches: AtomicUsize,
    reported: Mutex<Option<String>>,
}

impl IssuerClient for FakeIssuer {
    fn get<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, Result<Bytes, String>> {
        self.fetches.fetch_add(usize::from(url.as_str() == DISCOVERY), Relaxed);
        if self.hangs.load(Relaxed) {
            return Box::pin(std::future::pending());
        }
        let document = self.documents.lock().unwrap().get(url.as_str()).map(|document| document.to_string().into());
        Box::pin(std::future::ready(document.ok_or_else(|| "cannot connect".to_owned())))
    }

    fn report(&self, failure: Option<&str>) {
        *self.reported.lock().unwrap() = failure.map(str::to_owned);
    }
}

impl FakeIssuer {
    fn publish(&self, signers: &[&Signer]) {
        let documents = [(DISCOVERY, json!({ "issuer": ISSUER, "jwks_uri": JWKS })), (JWKS, key_set(signers))];
        *self.documents.lock().unwrap() = documents.map(|(url, document)| (url.to_owned(), document)).into();
    }
}

struct Signer {
    id: &'static str,
    /// 256 or 384.
    bits: u32,
    pair: EcdsaKeyPair,
}

impl Signer {
    fn new(id: &'static str, bits: u32) -> Signer {
        let algorithm = match bits {
            256 => &signature::ECDSA_P256_SHA256_FIXED_SIGNING,
            _ => &signature::ECDSA_P384_SHA384_FIXED_SIGNING,
        };
        let stored = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).unwrap();
        Signer { id, bits, pair: EcdsaKeyPair::from_pkcs8(algorithm, stored.as_ref(), &SystemRandom::new()).unwrap() }
    }

    fn public_key(&self) -> Value {
        let point = &self.pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        json!({ "kty": "EC", "kid": self.id, "crv": format!("P-{}", self.bits), "x": encode(x), "y": encode(y) })
    }

    /// A valid token, but for the changes to its claims.
    fn token(&self, changes: Value) -> String {
        self.token_with_header(json!({}), changes)
    }

    fn token_with_header(&self, header: Value, claims: Value) -> String {
        let header = changed(json!({ "alg": format!("ES{}", self.bits), "kid": self.id }), header);
        let claims = changed(json!({ "iss": ISSUER, "sub": SUBJECT, "aud": "hsraft", "exp": NOW + 300 }), claims);
        let signed = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
        format!("{signed}.{}", encode(self.pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap()))
    }
}

fn key_set(signers: &[&Signer]) -> Value {
    json!({ "keys": signers.iter().map(|signer| signer.public_key()).collect::<Vec<_>>() })
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// `null` removes a field.
fn changed(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

fn identity(changes: Value) -> Value {
    let identity = json!({
        "keyType": "federated", "issuer": ISSUER, "subject": "repo:acme/app:*", "audience": "hsraft",
        "scopes": ["auth_keys"], "tags": ["tag:ci"],
    });
    changed(identity, changes)
}

/// One member, and an issuer that publishes the key of `signer`.
struct Setup {
    cluster: Arc<FakeCluster>,
    issuer: Arc<FakeIssuer>,
    signer: Signer,
    member: Router,
}

impl Setup {
    fn new() -> Setup {
        let (cluster, issuer, signer) = (FakeCluster::new(), Arc::<FakeIssuer>::default(), Signer::new("one", 256));
        issuer.publish(&[&signer]);
        let options = RouterOptions { issuers: issuer.clone(), ..(*cluster.api(false).options).clone() };
        Setup { member: router_over(Api::new(cluster.clone(), options)), cluster, issuer, signer }
    }

    /// Through the unix socket.
    async fn administer(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        send(self.cluster.router(true), "", method, path, body.to_string()).await
    }

    /// The id of a new identity.
    async fn create(&self, changes: Value) -> String {
        let (status, made) = self.administer("POST", KEYS, identity(changes)).await;
        assert_eq!(status, 200, "{made}");
        made["id"].as_str().unwrap().to_owned()
    }

    async fn update(&self, id: &str, changes: Value) -> Value {
        let (status, updated) = self.administer("PUT", &format!("{KEYS}/{id}"), identity(changes)).await;
        assert_eq!(status, 200, "{updated}");
        updated
    }

    async fn call(&self, credential: &str, method: &str, path: &str, body: Value) -> (u16, Value) {
        send(self.member.clone(), credential, method, path, body.to_string()).await
    }

    /// With the fields that `tailscale up` sends. Returns the access token, or the status and the message.
    async fn exchange(&self, id: &str, jwt: &str) -> Result<String, String> {
        let form = format!("client_id={id}&code=&grant_type=authorization_code&jwt={jwt}");
        match send(self.member.clone(), "", "POST", EXCHANGE, form).await {
            (200, reply) => Ok(reply["access_token"].as_str().unwrap().to_owned()),
            (status, reply) => Err(format!("{status} {}", reply["message"].as_str().unwrap())),
        }
    }

    async fn create_auth_key(&self, access_token: &str, tag: &str) -> (u16, Value) {
        let request = json!({ "capabilities": { "devices": { "create": { "ephemeral": true, "tags": [tag] } } } });
        self.call(access_token, "POST", KEYS, request).await
    }
}

async fn send(router: Router, credential: &str, method: &str, path: &str, body: String) -> (u16, Value) {
    let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {credential}"));
    let request = request.extension(ConnectInfo(SocketAddr::from(([192, 0, 2, 7], 1))));
    let answer = router.oneshot(request.body(Body::from(body)).unwrap()).await.unwrap();
    let status = answer.status().as_u16();
    (status, serde_json::from_slice(&answer.into_body().collect().await.unwrap().to_bytes()).unwrap_or_default())
}

#[track_caller]
fn assert_refused(answer: Result<String, String>, start: &str) {
    let message = answer.expect_err(start);
    assert!(message.starts_with(start), "{message}");
}
