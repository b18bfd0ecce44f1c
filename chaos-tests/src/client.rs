//! A small Tailscale client: key, Noise, HTTP/2, register, updates and the map stream.
//!
//! It writes its requests by hand, as `tailscaled` spells them, and has a Noise of its own: a client built from the
//! server's types would agree with the server's mistakes.

pub mod dial;
pub mod go;
pub mod noise;
pub mod profile;
pub mod stream;
pub mod tls;

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::FutureExt;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Limited};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use state_machine::tailnet_lock::{UpdateHash, testing::Signer};
use tailcfg::{Blob, DiscoKey, NlKey, NodeKey};
use tokio::task::JoinSet;
use world::{BoxStream, Entropy, World};

pub use stream::MapStream;

/// The capability version we claim (`tailcfg.CurrentCapabilityVersion` of Tailscale 1.80).
pub const CAPABILITY_VERSION: u16 = 113;

/// The largest answer to a request that is not a stream.
const ANSWER_BYTES_MAX: usize = 4 << 20;
/// These are asked with GET.
const LOCK_PATHS: &str = "/machine/tka/";
const LOCK_TIMEOUT: Duration = Duration::from_secs(60);

/// Dial, handshake and any answer that is not held (`controlhttp`: ten seconds for dial and handshake).
const TIMEOUT: Duration = Duration::from_secs(10);

/// One installation: what a daemon keeps in its state folder.
#[derive(Clone)]
pub struct Identity {
    /// The private half; proved by Noise.
    pub machine_private: [u8; 32],
    pub node_key: NodeKey,
    pub disco_key: DiscoKey,
    pub hostname: String,
    /// `Hostinfo.ServicesHash`; empty if it hosts no service.
    pub services_hash: String,
    pub advertised_routes: Vec<String>,
    pub lock_head: Option<UpdateHash>,
    /// What it claims without a profile.
    pub capability_version: u16,
    /// Absent: it reports as little as it can, as version 1.80.
    pub profile: Option<profile::MachineProfile>,
}

impl Identity {
    /// Fresh keys. Simulated nodes never encrypt for each other, so public keys without private ones will do.
    pub fn new(entropy: &Entropy, hostname: &str) -> Identity {
        Identity {
            machine_private: entropy.bytes(),
            node_key: NodeKey(entropy.bytes()),
            disco_key: DiscoKey(entropy.bytes()),
            hostname: hostname.to_string(),
            services_hash: String::new(),
            advertised_routes: Vec::new(),
            lock_head: None,
            capability_version: CAPABILITY_VERSION,
            profile: None,
        }
    }

    fn version(&self) -> u16 {
        if self.profile.is_some() { profile::CAPABILITY_VERSION } else { self.capability_version }
    }

    fn hostinfo(&self) -> Value {
        let mut hostinfo = match &self.profile {
            Some(profile) => profile.hostinfo(&self.hostname),
            None => json!({
                "IPNVersion": "1.80.0", "OS": "linux", "OSVersion": "6.1", "Hostname": self.hostname,
                "GoArch": "amd64", "Services": [], "RequestTags": [], "NetInfo": null,
            }),
        };
        if !self.advertised_routes.is_empty() {
            hostinfo["RoutableIPs"] = json!(self.advertised_routes);
        }
        if !self.services_hash.is_empty() {
            hostinfo["ServicesHash"] = self.services_hash.as_str().into();
        }
        hostinfo
    }
}

/// What came of a registration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterOutcome {
    Accepted,
    /// A person must open this URL.
    OpenUrl(String),
    /// The node key has expired.
    KeyExpired,
    Refused(String),
}

/// One Noise connection to one member, with HTTP/2 inside.
pub struct Connection {
    requests: h2::client::SendRequest<Bytes>,
    authority: String,
    /// Whether it introduces itself as Go does, and waits for answers as long.
    is_go: bool,
    /// Requests without the head of a response, also those that were cancelled.
    unanswered: AtomicUsize,
    /// The pumps and the driver of HTTP/2; they die with the connection.
    _tasks: JoinSet<()>,
}

impl Connection {
    /// `GET /key`, `POST /ts2021`, Noise, HTTP/2.
    pub async fn open(world: &World, server: &str, identity: &Identity) -> Result<Connection> {
        tokio::time::timeout(TIMEOUT, Connection::open_patiently(world, server, identity))
            .await
            .with_context(|| format!("{server} did not answer in time"))?
    }

    async fn open_patiently(world: &World, server: &str, identity: &Identity) -> Result<Connection> {
        let control_key = fetch_key(world, server).await.context("could not fetch the key")?;
        let stream = world.net.connect(server).await?;
        Connection::over(stream, server, &control_key, identity).await
    }

    /// `POST /ts2021`, Noise, HTTP/2 over an open stream, to a server whose key is known.
    pub async fn over(
        stream: BoxStream,
        server: &str,
        control_key: &[u8; 32],
        identity: &Identity,
    ) -> Result<Connection> {
        Connection::establish(stream, server, control_key, identity, false).await
    }

    /// The same as `tailscaled`: the server answers its first request with GOAWAY.
    pub async fn of_go_client(
        stream: BoxStream,
        server: &str,
        control_key: &[u8; 32],
        identity: &Identity,
    ) -> Result<Connection> {
        Connection::establish(stream, server, control_key, identity, true).await
    }

    async fn establish(
        stream: BoxStream,
        server: &str,
        control_key: &[u8; 32],
        identity: &Identity,
        is_go: bool,
    ) -> Result<Connection> {
        let (handshake, initiation) =
            noise::Handshake::initiate(&identity.machine_private, control_key, identity.version())?;

        let mut tasks = JoinSet::new();
        let upgraded = upgrade(stream, server, &initiation, is_go, &mut tasks).await.context("could not upgrade")?;
        let plain = noise::connect(TokioIo::new(upgraded), handshake, &mut tasks).await?;

        // The defaults of Go's HTTP/2 client.
        let (requests, driver) = h2::client::Builder::new()
            .max_frame_size(1 << 20)
            .initial_window_size(4 << 20)
            .initial_connection_window_size(1 << 30)
            // Go assumes 100 until it has the server's limit, and repeats a refused request on another connection.
            .initial_max_send_streams(if is_go { 1 } else { usize::MAX })
            .handshake(plain)
            .await
            .context("HTTP/2 did not start")?;
        tasks.spawn(async move {
            // Ends with the connection; a pending request gets the error.
            let _ = driver.await;
        });
        Ok(Connection { requests, authority: server.to_string(), is_go, unanswered: 0.into(), _tasks: tasks })
    }

    /// For requests that no client would send.
    pub fn requests(&self) -> h2::client::SendRequest<Bytes> {
        self.requests.clone()
    }

    /// `host:port`, as it was dialled.
    pub fn server(&self) -> &str {
        &self.authority
    }

    /// False after GOAWAY, and once it is known to be closed. That the other end is gone may not be known.
    pub fn takes_requests(&self) -> bool {
        !matches!(self.requests.clone().ready().now_or_never(), Some(Err(_)))
    }

    /// Whether the server's limit of streams allows another request beside those of so many callers. Go also counts a
    /// cancelled request until the server has shown that it is alive.
    pub fn has_free_stream(&self, callers: usize) -> bool {
        callers.max(self.unanswered.load(Ordering::Relaxed)) < self.requests.current_max_send_streams()
    }

    fn timeout(&self) -> Duration {
        if self.is_go { stream::WATCHDOG } else { TIMEOUT }
    }

    /// [`Connection::open`] for a new device, which must be let in.
    pub async fn open_registered(world: &World, server: &str, identity: &Identity, key: &str) -> Result<Connection> {
        let connection = Connection::open(world, server, identity).await?;
        connection.register_with(identity, key).await?;
        Ok(connection)
    }

    /// Registers with a pre-auth key; anything but being let in is an error.
    pub async fn register_with(&self, identity: &Identity, auth_key: &str) -> Result<()> {
        let outcome = self.register(identity, Some(auth_key)).await?;
        ensure!(outcome == RegisterOutcome::Accepted, "not let in: {outcome:?}");
        Ok(())
    }

    /// Registers, with a pre-auth key or without.
    pub async fn register(&self, identity: &Identity, auth_key: Option<&str>) -> Result<RegisterOutcome> {
        let mut request = json!({
            "Version": identity.version(),
            "NodeKey": identity.node_key.to_string(),
            "OldNodeKey": NodeKey::default().to_string(),
            "NLKey": NlKey(UpdateHash::of(&identity.machine_private).0).to_string(),
            "Expiry": "0001-01-01T00:00:00Z",
            "Followup": "",
            "Hostinfo": identity.hostinfo(),
            "Ephemeral": false,
            "NodeKeySignature": null,
        });
        if let Some(key) = auth_key {
            request["Auth"] = json!({ "AuthKey": key });
        }
        let answer = self.post_for_json("/machine/register", &request).await?;
        let error = answer["Error"].as_str().unwrap_or_default();
        let url = answer["AuthURL"].as_str().unwrap_or_default();
        // The order in which Go looks at the answer.
        Ok(if !error.is_empty() {
            RegisterOutcome::Refused(error.to_string())
        } else if answer["NodeKeyExpired"] == true {
            RegisterOutcome::KeyExpired
        } else if !url.is_empty() {
            RegisterOutcome::OpenUrl(url.to_string())
        } else {
            RegisterOutcome::Accepted
        })
    }

    /// As `tailscale logout` does: with an expiry in the past.
    pub async fn log_out(&self, identity: &Identity) -> Result<()> {
        let node_key = identity.node_key.to_string();
        let request = json!({ "Version": identity.version(), "NodeKey": node_key, "Expiry": "1970-01-01T00:02:03Z" });
        let answer = self.post_for_json("/machine/register", &request).await?;
        ensure!(answer["Error"].as_str().is_none_or(str::is_empty), "the logout was refused: {answer}");
        Ok(())
    }

    /// Reports endpoints and the home relay; returns once the server has stored them.
    pub async fn update(&self, identity: &Identity, endpoints: &[SocketAddr], home_derp: u32) -> Result<()> {
        let mut hostinfo = identity.hostinfo();
        hostinfo["NetInfo"]["PreferredDERP"] = home_derp.into();
        hostinfo["NetInfo"]["WorkingUDP"] = true.into();
        let request = json!({
            "Version": identity.version(),
            "Compress": "zstd",
            "NodeKey": identity.node_key.to_string(),
            "DiscoKey": identity.disco_key.to_string(),
            "Stream": false,
            "OmitPeers": true,
            "TKAHead": identity.lock_head,
            "Hostinfo": hostinfo,
            "Endpoints": endpoints,
            "EndpointTypes": vec![1; endpoints.len()],
        });
        let body = self.post("/machine/map", &request).await?;
        ensure!(body.is_empty(), "an update is answered with an empty body, not {} bytes", body.len());
        Ok(())
    }

    /// Opens the map stream. `compress`: as Go does; otherwise plain, as the Rust client does.
    pub async fn stream(&self, identity: &Identity, compress: bool) -> Result<MapStream> {
        let request = json!({
            "Version": identity.version(),
            "Compress": if compress { "zstd" } else { "" },
            "KeepAlive": true,
            "NodeKey": identity.node_key.to_string(),
            "DiscoKey": identity.disco_key.to_string(),
            "Stream": true,
            "OmitPeers": false,
            "TKAHead": identity.lock_head,
            "Hostinfo": identity.hostinfo(),
        });
        let response = tokio::time::timeout(self.timeout(), self.send("/machine/map", &request))
            .await
            .context("the map stream did not start in time")??;
        let status = response.status();
        ensure!(status == StatusCode::OK, "the map stream was refused with {status}");
        Ok(MapStream::new(response.into_body(), compress))
    }

    /// Answers a c2n question of the server, at the URL of its `PingRequest`.
    pub async fn answer(&self, url: &str, answer: &Value) -> Result<()> {
        let response = format!("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n{answer}");
        let url: http::Uri = url.parse()?;
        let sent = tokio::time::timeout(self.timeout(), self.send_bytes(url.path(), response.into()));
        let status = sent.await.context("the answer was not taken in time")??.status();
        ensure!(status.is_success(), "the answer was refused with {status}");
        Ok(())
    }

    /// A request of tailnet lock, such as `sign`.
    pub async fn lock(&self, identity: &Identity, path: &str, mut request: Value) -> Result<Value> {
        request["NodeKey"] = identity.node_key.to_string().into();
        self.post_for_json(&format!("{LOCK_PATHS}{path}"), &request).await
    }

    /// `tailscale lock init`; returns the head.
    pub async fn enable_lock(&self, identity: &Identity, signer: &Signer) -> Result<UpdateHash> {
        let genesis = signer.genesis(1, &[]);
        let needed = self.lock(identity, "init/begin", json!({ "GenesisAUM": genesis })).await?;
        let mut signatures = serde_json::Map::new();
        for node in needed["NeedSignatures"].as_array().context("no list of nodes")? {
            let rotation_key: Blob = serde_json::from_value(node["RotationPubkey"].clone())?;
            let signature = signer.sign_node(
                serde_json::from_value(node["NodePublic"].clone())?,
                Some(NlKey(rotation_key[..].try_into()?)),
            );
            signatures.insert(node["NodeID"].to_string(), json!(signature.encode()));
        }
        self.lock(identity, "init/finish", json!({ "Signatures": signatures })).await?;
        Ok(UpdateHash::of(&genesis))
    }

    async fn post_for_json(&self, path: &str, request: &Value) -> Result<Value> {
        let body = self.post(path, request).await?;
        serde_json::from_slice(&body).with_context(|| format!("{path} did not answer JSON"))
    }

    /// Any request; an answer other than 200 is an error.
    pub async fn post(&self, path: &str, request: &Value) -> Result<Vec<u8>> {
        let answer = async {
            let response = self.send(path, request).await?;
            let status = response.status();
            let body = stream::collect(response.into_body(), ANSWER_BYTES_MAX).await?;
            if status != StatusCode::OK {
                bail!("{path} answered {status}: {}", String::from_utf8_lossy(&body).trim());
            }
            Ok(body)
        };
        let limit = if path.starts_with(LOCK_PATHS) { LOCK_TIMEOUT } else { self.timeout() };
        tokio::time::timeout(limit, answer).await.with_context(|| format!("{path} did not answer in time"))?
    }

    async fn send(&self, path: &str, request: &Value) -> Result<Response<h2::RecvStream>> {
        self.send_bytes(path, serde_json::to_vec(request)?.into()).await
    }

    async fn send_bytes(&self, path: &str, body: Bytes) -> Result<Response<h2::RecvStream>> {
        let method = if path.starts_with(LOCK_PATHS) { "GET" } else { "POST" };
        let mut head = Request::builder().method(method).uri(format!("https://{}{path}", self.authority)).body(())?;
        if self.is_go {
            head.headers_mut().insert(http::header::USER_AGENT, http::HeaderValue::from_static("Go-http-client/2.0"));
        }
        let mut requests = self.requests.clone().ready().await?;
        let (response, mut send) = requests.send_request(head, false)?;
        send.send_data(body, true)?;
        self.unanswered.fetch_add(1, Ordering::Relaxed);
        let response = response.await?;
        self.unanswered.fetch_sub(1, Ordering::Relaxed);
        Ok(response)
    }
}

/// `GET /key`: the public half of the cluster's Noise key.
pub async fn fetch_key(world: &World, server: &str) -> Result<[u8; 32]> {
    fetch_key_over(world.net.connect(server).await?, server).await
}

/// The same over an open stream.
pub async fn fetch_key_over(stream: BoxStream, server: &str) -> Result<[u8; 32]> {
    let (mut requests, driver) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let _ = driver.await;
    });
    let request =
        Request::get(format!("/key?v={CAPABILITY_VERSION}")).header("Host", server).body(Empty::<Bytes>::new())?;
    let response = requests.send_request(request).await?;
    ensure!(response.status() == StatusCode::OK, "/key answered {}", response.status());
    let body = Limited::new(response.into_body(), 64 << 10).collect().await;
    let body = body.map_err(|error| anyhow::anyhow!("/key broke off: {error}"))?.to_bytes();
    let answer: Value = serde_json::from_slice(&body).context("/key did not answer JSON")?;
    let key = answer["publicKey"].as_str().context("/key has no publicKey")?;
    Ok(key.parse::<tailcfg::MachineKey>().map_err(|error| anyhow::anyhow!("{key:?}: {error}"))?.0)
}

/// `POST /ts2021` up to the 101.
async fn upgrade(
    stream: BoxStream,
    server: &str,
    initiation: &[u8],
    is_go: bool,
    tasks: &mut JoinSet<()>,
) -> Result<hyper::upgrade::Upgraded> {
    use base64::Engine;
    let (mut requests, driver) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tasks.spawn(async move {
        let _ = driver.with_upgrades().await;
    });
    let mut request = Request::post("/ts2021")
        .header("Host", server)
        .header("Upgrade", "tailscale-control-protocol")
        .header("Connection", "upgrade")
        .header("X-Tailscale-Handshake", base64::engine::general_purpose::STANDARD.encode(initiation))
        .header("Content-Length", "0")
        .body(Empty::<Bytes>::new())?;
    if is_go {
        request.headers_mut().insert(http::header::USER_AGENT, http::HeaderValue::from_static("Go-http-client/1.1"));
    }
    let response = requests.send_request(request).await?;
    ensure!(response.status() == StatusCode::SWITCHING_PROTOCOLS, "/ts2021 answered {}", response.status());
    Ok(hyper::upgrade::on(response).await?)
}
