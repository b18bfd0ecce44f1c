//! The REST API as a program uses it: one member, one key, one connection kept alive.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::SendRequest;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::Instant};
use world::World;

/// The largest reply we read.
const REPLY_BYTES_MAX: usize = 64 << 20;

/// Client for one member's API.
pub struct ApiClient {
    world: World,
    address: String,
    api_key: String,
    connection: Option<(SendRequest<Full<Bytes>>, JoinSet<()>)>,
}

impl ApiClient {
    /// Nothing is dialled before the first call.
    pub fn new(world: &World, address: &str, api_key: &str) -> ApiClient {
        ApiClient { world: world.clone(), address: address.into(), api_key: api_key.into(), connection: None }
    }

    /// `GET`.
    pub async fn get(&mut self, path: &str, within: Duration) -> Result<Value> {
        self.call(Method::GET, path, None, within).await
    }

    /// `POST` with a JSON body.
    pub async fn post(&mut self, path: &str, body: &Value, within: Duration) -> Result<Value> {
        self.call(Method::POST, path, Some(body), within).await
    }

    /// Whether a linearizable read finds a user of this name.
    pub async fn has_user(&mut self, name: &str, within: Duration) -> Result<bool> {
        let reply = self.get(&format!("/api/v1/user?name={name}&consistency=linearizable"), within).await?;
        Ok(reply["users"].as_array().is_some_and(|users| !users.is_empty()))
    }

    /// Connects if there is no connection. After an error no request was sent.
    pub async fn dial(&mut self, within: Duration) -> Result<()> {
        let dialled = tokio::time::timeout(within, self.connected()).await;
        dialled.unwrap_or_else(|_| bail!("no connection within {within:?}"))
    }

    async fn connected(&mut self) -> Result<()> {
        if self.connection.as_ref().is_none_or(|(requests, _)| requests.is_closed()) {
            let stream = self.world.net.connect(&self.address).await?;
            let (requests, driver) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
            let mut tasks = JoinSet::new();
            tasks.spawn(async move {
                let _ = driver.await;
            });
            self.connection = Some((requests, tasks));
        }
        Ok(())
    }

    /// One call; after an error the next one dials anew.
    pub async fn call(&mut self, method: Method, path: &str, body: Option<&Value>, within: Duration) -> Result<Value> {
        let reply = self.send(method, path, &[], body, within).await?;
        let place = || format!("{path} at {}", self.address);
        if !reply.status().is_success() {
            self.connection = None;
            return Err(anyhow::anyhow!("{}: {}", reply.status(), String::from_utf8_lossy(reply.body()).trim())
                .context(place()));
        }
        serde_json::from_slice(reply.body()).context("the reply is not JSON").with_context(place)
    }

    /// The same with more headers, and whatever the status.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, String)],
        body: Option<&Value>,
        within: Duration,
    ) -> Result<Response<Bytes>> {
        let called = tokio::time::timeout(within, self.try_call(method, path, headers, body)).await;
        let called = called.unwrap_or_else(|_| bail!("no answer within {within:?}"));
        if called.is_err() {
            self.connection = None;
        }
        called.with_context(|| format!("{path} at {}", self.address))
    }

    async fn try_call(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, String)],
        body: Option<&Value>,
    ) -> Result<Response<Bytes>> {
        self.connected().await?;
        let (requests, _) = self.connection.as_mut().expect("made above");
        let body = body.map(serde_json::to_vec).transpose()?.unwrap_or_default();
        let request = headers
            .iter()
            .fold(Request::builder(), |request, (name, value)| request.header(*name, value))
            .method(method)
            .uri(path)
            .header("Host", &self.address)
            .header("Authorization", format!("Bearer {}", self.api_key))
            .header("Content-Type", "application/json")
            .body(Full::new(Bytes::from(body)))?;
        requests.ready().await?;
        let response = requests.send_request(request).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, REPLY_BYTES_MAX).collect().await;
        let body = body.map_err(|error| anyhow::anyhow!("the reply broke off: {error}"))?.to_bytes();
        Ok(Response::from_parts(head, body))
    }
}

/// Writes again and again under new names until a write is answered; how long that took.
pub async fn write_gap(api: &mut ApiClient, name: &str) -> Result<Duration> {
    let begun = Instant::now();
    for attempt in 0.. {
        let body = json!({ "name": format!("{name}-{attempt}") });
        match api.post("/api/v1/user", &body, Duration::from_secs(15)).await {
            Ok(_) => break,
            Err(error) if begun.elapsed() > Duration::from_secs(30) => return Err(error),
            Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
    Ok(begun.elapsed())
}
