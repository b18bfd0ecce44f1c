//! Workload identity federation: the real client joins with the ID token of a mock issuer.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::Full;
use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use rcgen::{KeyPair, SigningKey};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinHandle};

use crate::{
    daemon::{Daemon, isolate, until},
    tailnet::Tailnet,
};

const POLICY: &str =
    r#"{"tagOwners": {"tag:ci": [], "tag:prod": []}, "grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"]}]}"#;
const SUBJECT: &str = "repo:acme/app:ref:refs/heads/main";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_joins_with_its_id_token() {
    let Some(programs) = isolate("federation::a_job_joins_with_its_id_token") else { return };
    let (tailnet, issuer) = (Tailnet::up(programs, POLICY).await, Issuer::start().await);
    let identity = Identity::create(&tailnet, &issuer).await;
    let token = issuer.token(&identity, json!({}));
    // The same token at every member.
    let mut jobs = Vec::new();
    for member in 0..3 {
        let name = format!("job{member}");
        let job = Daemon::start(&tailnet.programs, &name, &[]).await;
        identity.up(&job, &name, &member_url(&tailnet, member), &token, "tag:ci").await.unwrap();
        assert_traceable(&tailnet, &identity, &name).await;
        jobs.push(job);
    }
    jobs[0].ping(&jobs[2].address().await).await;
    let late = assert_refusals(&tailnet, &issuer, &identity).await;
    for member in 0..3 {
        let log = tailnet.cluster.log(member);
        assert!(!log.contains(token.rsplit('.').next().unwrap()) && !log.contains("eyJ"), "a token is in the log");
    }

    // The key of a job that has ended is deleted when the next one starts.
    let finished = node(&tailnet, "job0").await["preAuthKey"]["id"].clone();
    jobs[0].run(&["logout"]).await.unwrap();
    identity.up(&late, "late", &tailnet.url(), &token, "tag:ci").await.unwrap();
    until("the spent key is deleted", async || {
        let keys = tailnet.api(Method::GET, "/api/v1/preauthkey", None).await;
        let is_left = keys["preAuthKeys"].as_array().unwrap().iter().any(|key| key["id"] == finished);
        if is_left { Err(keys.to_string()) } else { Ok(()) }
    })
    .await;

    tailnet.hsraft(&["oauth-clients", "federated", "delete", "--id", &identity.id]).await;
    let printed = identity.up(&jobs[0], "job0", &tailnet.url(), &token, "tag:ci").await.unwrap_err();
    assert!(printed.contains("no federated identity has this client id"), "{printed}");
    jobs[1].ping(&jobs[2].address().await).await;
}

/// The leader dies while a member fetches the issuer's keys for a job. That one `tailscale up` still succeeds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_joins_while_the_leader_is_killed() {
    let Some(programs) = isolate("federation::a_job_joins_while_the_leader_is_killed") else { return };
    let (mut tailnet, issuer) = (Tailnet::up(programs, POLICY).await, Issuer::start().await);
    let identity = Identity::create(&tailnet, &issuer).await;
    let leader = tailnet.cluster.leader().await.unwrap();
    let (url, token) = (member_url(&tailnet, (leader + 2) % 3), issuer.token(&identity, json!({})));
    let job = Daemon::start(&tailnet.programs, "job", &[]).await;

    issuer.gate.send_replace(Gate::Closed);
    let (joined, ()) = tokio::join!(identity.up(&job, "job", &url, &token, "tag:ci"), async {
        let mut gate = issuer.gate.subscribe();
        let asked = tokio::time::timeout(crate::trio::TIMEOUT, gate.wait_for(|gate| *gate == Gate::Waiting)).await;
        drop(asked.expect("a member asks the issuer"));
        tailnet.cluster.kill(leader).await.unwrap();
        issuer.gate.send_replace(Gate::Open);
    });
    joined.unwrap();
    assert_traceable(&tailnet, &identity, "job").await;
    assert_refusals(&tailnet, &issuer, &identity).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_issuer_needs_cached_or_stored_keys() {
    let Some(programs) = isolate("federation::an_unreachable_issuer_needs_cached_or_stored_keys") else { return };
    let (tailnet, mut issuer) = (Tailnet::up(programs, POLICY).await, Issuer::start().await);
    let identity = Identity::create(&tailnet, &issuer).await;
    let token = issuer.token(&identity, json!({}));
    let job = Daemon::start(&tailnet.programs, "job", &[]).await;
    let join_at = async |member| {
        identity.up(&job, "job", &member_url(&tailnet, member), &token, "tag:ci").await?;
        job.run(&["logout"]).await
    };
    join_at(0).await.unwrap();
    issuer.stop().await;
    join_at(0).await.unwrap();
    let printed = join_at(1).await.unwrap_err();
    assert!(printed.contains("cannot fetch the public keys of the issuer"), "{printed}");
    until("the status names the cause", async || {
        let status = tailnet.try_hsraft(&["status"]).await.unwrap_or_else(|printed| printed);
        let cause = format!("{}/.well-known/openid-configuration: cannot connect", issuer.url);
        if status.contains(&cause) { Ok(()) } else { Err(status) }
    })
    .await;

    let file = tailnet.cluster.root().join("jwks.json");
    tailnet.cluster.world.disk.write(&file, issuer.keys.to_string().as_bytes()).unwrap();
    tailnet
        .hsraft(&["oauth-clients", "federated", "update", "--id", &identity.id, "--jwks", file.to_str().unwrap()])
        .await;
    join_at(1).await.unwrap();
    let listed = tailnet.hsraft(&["oauth-clients", "federated", "list"]).await;
    assert!(["(stored keys)", "runner=hosted", &identity.audience].iter().all(|it| listed.contains(it)), "{listed}");
}

/// The node leads to its key, and the audit log from the key to the subject of the token.
async fn assert_traceable(tailnet: &Tailnet, identity: &Identity, name: &str) {
    let node = node(tailnet, name).await;
    let (key, workload) = (&node["preAuthKey"], format!("federated identity {} ({SUBJECT})", identity.id));
    assert_eq!((&node["tags"], &key["ephemeral"]), (&json!(["tag:ci"]), &json!(true)), "{node}");
    let log = tailnet.api(Method::GET, "/api/v1/cluster/audit?by=federated", None).await;
    let records = log["rows"].as_array().unwrap().iter().map(|entry| &entry["record"]);
    let creators: Vec<_> = records.filter(|it| it["changes"][0]["id"] == key["id"]).map(|it| &it["by"]).collect();
    assert_eq!(creators, [&json!(workload)], "{log}");
}

/// Returns the daemon that was turned away.
async fn assert_refusals(tailnet: &Tailnet, issuer: &Issuer, identity: &Identity) -> Daemon {
    let job = Daemon::start(&tailnet.programs, "refused", &[]).await;
    let token = |changes| issuer.token(identity, changes);
    let valid = token(json!({}));
    let [header, claims, _] = valid.split('.').collect::<Vec<_>>()[..] else { panic!("a JWT has three parts") };
    for (token, tag, reason) in [
        (token(json!({ "exp": now_secs() - 1 })), "tag:ci", "the ID token expired at"),
        (token(json!({ "nbf": now_secs() + 1800 })), "tag:ci", "the ID token is not valid before"),
        (token(json!({ "aud": "sts.example" })), "tag:ci", "another audience, 'sts.example'"),
        (token(json!({ "sub": "repo:other/app:x" })), "tag:ci", "another subject, 'repo:other/app:x'"),
        (token(json!({ "iss": "https://other.example" })), "tag:ci", "another issuer, 'https://other.example'"),
        (token(json!({ "runner": "own" })), "tag:ci", "the claim 'runner' of the ID token is 'own'"),
        (format!("{}.{claims}.", encode(r#"{"alg":"none"}"#)), "tag:ci", "the ID token is not signed"),
        (format!("{header}.{claims}.{}", encode([1; 64])), "tag:ci", "the signature of the ID token does not match"),
        (valid.clone(), "tag:prod", "requested tags [tag:prod] are invalid or not permitted"),
    ] {
        let printed = identity.up(&job, "refused", &tailnet.url(), &token, tag).await.expect_err(reason);
        assert!(printed.contains(reason) && !printed.contains("repo:acme"), "{printed}");
    }
    assert_eq!(node(tailnet, "refused").await, Value::Null);
    job
}

async fn node(tailnet: &Tailnet, name: &str) -> Value {
    let nodes = tailnet.api(Method::GET, "/api/v1/node", None).await;
    nodes["nodes"].as_array().unwrap().iter().find(|node| node["givenName"] == name).cloned().unwrap_or_default()
}

fn member_url(tailnet: &Tailnet, member: usize) -> String {
    format!("http://{}", tailnet.cluster.members[member].address())
}

struct Identity {
    id: String,
    audience: String,
}

impl Identity {
    async fn create(tailnet: &Tailnet, issuer: &Issuer) -> Identity {
        let line = format!(
            "oauth-clients federated create --issuer {} --subject repo:acme/app:* --claim runner=hosted --scope auth_keys \
             --tag tag:ci -o json",
            issuer.url
        );
        let made: Value = serde_json::from_str(&tailnet.hsraft(&line.split(' ').collect::<Vec<_>>()).await).unwrap();
        Identity { id: made["id"].as_str().unwrap().into(), audience: made["audience"].as_str().unwrap().into() }
    }

    /// One `tailscale up`. It never has `--audience`, with which the client would ask a cloud's metadata service.
    async fn up(&self, job: &Daemon, name: &str, url: &str, token: &str, tag: &str) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("token");
        world::real::world().disk.write(&file, format!("{token}\n").as_bytes()).unwrap();
        let token = format!("--id-token=file:{}", file.display());
        let flags = ["--login-server", url, "--client-id", &self.id, &token, "--advertise-tags", tag];
        job.run(&[&["up", "--reset", "--hostname", name, "--accept-dns=false", "--timeout=60s"], &flags[..]].concat())
            .await
    }
}

/// Whether the issuer answers.
#[derive(Clone, Copy, PartialEq)]
enum Gate {
    Open,
    Closed,
    /// Closed, with a request waiting.
    Waiting,
}

/// An issuer for workloads: its configuration has no endpoint for signing in.
struct Issuer {
    url: String,
    pair: KeyPair,
    keys: Value,
    gate: watch::Sender<Gate>,
    task: JoinHandle<()>,
}

impl Issuer {
    async fn start() -> Issuer {
        let mut listener = world::real::world().net.listen("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let pair = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        let keys =
            json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "1", "x": encode(pair.public_key_raw()) }] });
        let documents = Arc::new(json!({
            "/.well-known/openid-configuration": { "issuer": url, "jwks_uri": format!("{url}/keys") },
            "/keys": keys,
        }));
        let gate = watch::Sender::new(Gate::Open);
        let for_task = gate.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                if *for_task.borrow() == Gate::Closed {
                    for_task.send_replace(Gate::Waiting);
                    for_task.subscribe().wait_for(|gate| *gate == Gate::Open).await.unwrap();
                }
                let documents = documents.clone();
                let answer = service_fn(move |request: Request<_>| {
                    let body = Full::new(Bytes::from(documents[request.uri().path()].to_string()));
                    std::future::ready(Response::builder().body(body))
                });
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
            }
        });
        Issuer { url, pair, keys, gate, task }
    }

    /// Returns when its port is closed.
    async fn stop(&mut self) {
        self.task.abort();
        (&mut self.task).await.unwrap_err();
    }

    /// A token that the identity accepts, but for the changes to its claims.
    fn token(&self, identity: &Identity, changes: Value) -> String {
        let mut claims = json!({
            "iss": self.url, "sub": SUBJECT, "aud": [identity.audience], "runner": "hosted",
            "nbf": now_secs(), "exp": now_secs() + 3600,
        });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let signed = format!("{}.{}", encode(r#"{"alg":"EdDSA","kid":"1"}"#), encode(claims.to_string()));
        format!("{signed}.{}", encode(self.pair.sign(signed.as_bytes()).unwrap()))
    }
}

fn now_secs() -> u64 {
    world::real::world().clock.now_ms() / 1000
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}
