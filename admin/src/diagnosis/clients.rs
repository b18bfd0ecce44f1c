//! What clients are asked, and how their answers are read.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use serde::{Deserialize, de::DeserializeOwned};
use state_machine::{NodeId, Revision};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::options::AskClient;

pub(super) use raft::{ClientQuestion, PingKind};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
/// After a lost handshake, WireGuard waits five seconds.
const PING_TIMEOUT: Duration = Duration::from_secs(8);
const PING_EVERY: Duration = Duration::from_millis(1300);
const PINGS: u32 = 6;
/// The first answers come through the relay even where a direct path exists.
const RELAYED_ANSWERS: usize = 4;

pub(super) enum Answer<T> {
    Silent,
    Unsupported,
    Given(T),
}

impl<T> Answer<T> {
    pub fn value(&self) -> Option<&T> {
        if let Answer::Given(value) = self { Some(value) } else { None }
    }
}

/// `ipn.Prefs`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Preferences {
    pub route_all: bool,
    pub shields_up: bool,
    #[serde(rename = "CorpDNS")]
    pub accepts_dns: bool,
    #[serde(rename = "ExitNodeID", default)]
    pub exit_node: String,
}

/// `health.State`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Health {
    pub warnings: Option<BTreeMap<String, HealthWarning>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct HealthWarning {
    pub text: String,
    pub impacts_connectivity: bool,
}

/// `tailcfg.PingResponse`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Pong {
    pub err: String,
    pub latency_seconds: f64,
    pub endpoint: String,
    pub peer_relay: String,
    #[serde(rename = "DERPRegionID")]
    pub region: u32,
}

/// `connreject.DebugRejectsResponse`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Refusals {
    pub enabled: bool,
    pub incoming: Option<Vec<RefusedFlow>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct RefusedFlow {
    pub src: SocketAddr,
    pub dst: SocketAddr,
    pub count: u32,
    pub reason: String,
    pub last: String,
}

/// What one client says about itself.
pub(super) struct ClientReport {
    pub has_map: bool,
    pub preferences: Answer<Preferences>,
    pub health: Answer<Health>,
}

pub(super) struct Clients(pub AskClient);

impl Clients {
    async fn ask<T: DeserializeOwned>(&self, node: NodeId, question: ClientQuestion) -> Answer<T> {
        match timeout(ANSWER_TIMEOUT, self.0(node, question)).await {
            Ok(Some(body)) => serde_json::from_str(&body).map_or(Answer::Unsupported, Answer::Given),
            _ => Answer::Silent,
        }
    }

    pub async fn preferences(&self, node: NodeId) -> Answer<Preferences> {
        self.ask(node, ClientQuestion::Preferences).await
    }

    pub async fn refusals(&self, node: NodeId) -> Answer<Refusals> {
        self.ask(node, ClientQuestion::Refusals).await
    }

    pub async fn report(&self, node: NodeId, revision: Revision) -> ClientReport {
        let (map, preferences, health) = futures::join!(
            self.ask::<()>(node, ClientQuestion::HasMap(revision)),
            self.preferences(node),
            self.ask(node, ClientQuestion::Health)
        );
        ClientReport { has_map: !matches!(map, Answer::Silent), preferences, health }
    }

    /// Repeats a ping until it is answered, and a relayed one a few more times. A lost ping is not reported.
    pub async fn ping(&self, from: NodeId, kind: PingKind, to: Option<IpAddr>) -> Option<Pong> {
        let (question, deadline) = (ClientQuestion::Ping(kind, to?), Instant::now() + PING_TIMEOUT);
        let mut pings = FuturesUnordered::from_iter((0..PINGS).map(|number| async move {
            sleep(PING_EVERY * number).await;
            serde_json::from_str::<Pong>(&self.0(from, question).await?).ok()
        }));
        let mut pongs = Vec::new();
        while let Ok(Some(pong)) = timeout_at(deadline, pings.next()).await {
            pongs.extend(pong);
            if pongs.len() == RELAYED_ANSWERS || pongs.last().is_some_and(|pong: &Pong| pong.region == 0) {
                break;
            }
        }
        pongs.pop()
    }
}
