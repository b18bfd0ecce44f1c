//! One request to a member, on a connection of its own.

use std::{net::SocketAddr, time::Duration};

use api::problem::Problem;
use bytes::Bytes;
use h2::RecvStream;
use state_machine::codes::{self, ErrorCode};
use tailcfg::MachineKey;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use url::Url;
use world::World;
use zeroize::Zeroizing;

use crate::{
    certificates::acme::error_chain,
    control::{
        CAPABILITY_VERSION_MIN, noise,
        relay_hosts::protocol::{HEARTBEAT, MemberAddress},
    },
};

/// A member needs up to nine seconds to find that it cannot reach a joining host.
const ANSWER_WITHIN: Duration = Duration::from_secs(20);
const SILENCE_MAX: Duration = HEARTBEAT.saturating_mul(3);
/// The keys of a million nodes.
const LINE_BYTES_MAX: usize = 40 << 20;
const WINDOW_BYTES: u32 = 1 << 20;

pub struct Caller {
    pub world: World,
    pub private_key: Zeroizing<[u8; 32]>,
    pub cluster_key: MachineKey,
}

/// The body of a successful response.
pub struct Lines {
    body: RecvStream,
    unread: Bytes,
    _connection: AbortOnDropHandle<Result<(), h2::Error>>,
}

impl Caller {
    pub async fn call(
        &self,
        member: &MemberAddress,
        path: &str,
        body: &impl serde::Serialize,
    ) -> Result<Lines, Problem> {
        let failed = |why: String| {
            let at = member.ip.map(|ip| format!(" at {ip}")).unwrap_or_default();
            unreachable(format!("cannot connect to {}{at}: {why}", member.url))
        };
        let body = serde_json::to_vec(body).expect("plain values become JSON");
        let answer = timeout(ANSWER_WITHIN, Box::pin(self.send(member, path, body))).await;
        let answer = answer.map_err(|_| failed("no response".into()))?;
        let (is_success, mut lines) = answer.map_err(|error| failed(error_chain(&*error)))?;
        if is_success {
            return Ok(lines);
        }
        let text = api::terminal::clean_line(&String::from_utf8_lossy(&lines.next().await?));
        let coded = text
            .rsplit_once(" [")
            .and_then(|(why, code)| Some(Problem::of(ErrorCode::find(code.trim_end_matches(']'))?, why)));
        Err(coded.unwrap_or_else(|| failed(text)))
    }

    async fn send(
        &self,
        member: &MemberAddress,
        path: &str,
        body: Vec<u8>,
    ) -> Result<(bool, Lines), Box<dyn std::error::Error + Send + Sync>> {
        let url = Url::parse(&member.url)?;
        let (host, port) = url.host_str().zip(url.port_or_known_default()).ok_or("it is not an HTTP URL")?;
        let address = member.ip.map_or_else(|| format!("{host}:{port}"), |ip| SocketAddr::new(ip, port).to_string());
        let mut stream = self.world.net.connect(&address).await?;
        if url.scheme() == "https" {
            // Noise authenticates the cluster, by the key in the token.
            stream = Box::new(api::client::unverified_tls(host, stream).await?);
        }
        let (own, cluster) = (&self.private_key, &self.cluster_key);
        let stream =
            noise::connect(stream, url.authority(), own, cluster, CAPABILITY_VERSION_MIN, &self.world.entropy).await?;
        let mut http = h2::client::Builder::new();
        http.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let (requests, connection) = http.handshake::<_, Bytes>(stream).await?;
        let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
        let request = http::Request::post(format!("https://{}{path}", url.authority())).body(())?;
        let (response, mut sending) = requests.ready().await?.send_request(request, false)?;
        sending.send_data(body.into(), true)?;
        let (head, body) = response.await?.into_parts();
        Ok((head.status.is_success(), Lines { body, unread: Bytes::new(), _connection }))
    }
}

impl Lines {
    /// The end of the body ends a line too.
    pub async fn next(&mut self) -> Result<Vec<u8>, Problem> {
        let mut line = Vec::new();
        while line.len() < LINE_BYTES_MAX {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                line.extend_from_slice(&self.unread.split_to(end + 1)[..end]);
                return Ok(line);
            }
            line.extend_from_slice(&std::mem::take(&mut self.unread));
            self.unread = match timeout(SILENCE_MAX, self.body.data()).await {
                Ok(Some(data)) => data.map_err(unreachable)?,
                Ok(None) if !line.is_empty() => return Ok(line),
                Ok(None) => return Err(unreachable("the member closed the connection")),
                Err(_) => return Err(unreachable("the member stopped responding")),
            };
            self.body.flow_control().release_capacity(self.unread.len()).map_err(unreachable)?;
        }
        Err(unreachable("the response is too long"))
    }
}

pub fn parse<T: serde::de::DeserializeOwned>(line: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(line)
        .map_err(|error| Problem::of(&codes::ANSWER_UNREADABLE, format!("cannot read the member's response: {error}")))
}

fn unreachable(why: impl std::fmt::Display) -> Problem {
    Problem::of(
        &codes::START_UNREACHABLE,
        format!("{why}; check that the cluster that issued the token is running at this URL"),
    )
}
