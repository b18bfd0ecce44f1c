//! Carries questions between members, outside the log: to Tailscale clients, and about settings that are to be tried.

use std::{net::IpAddr, sync::OnceLock, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use state_machine::{MemberId, Revision};

use super::cluster::Cluster;
use crate::{
    encoding::{DecodeError, PeerMethod, decode, encode},
    transport::{self, link::Lane},
};

/// Part of the protocol between members: add variants only at the end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum ClientQuestion {
    /// Answered once the client has received the changes up to this revision.
    HasMap(Revision),
    Preferences,
    Health,
    Refusals,
    Ping(PingKind, IpAddr),
    /// Starts an update of the client. With `force`, also during an SSH session.
    Update {
        force: bool,
    },
}

/// `tailcfg.PingType`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum PingKind {
    /// Finds the path, outside the tunnel.
    Disco,
    /// Goes through the tunnel to the other client.
    Tsmp,
    /// Goes through the packet filter to the operating system.
    Icmp,
}

impl PingKind {
    pub fn name(self) -> &'static str {
        match self {
            PingKind::Disco => "disco",
            PingKind::Tsmp => "TSMP",
            PingKind::Icmp => "ICMP",
        }
    }
}

pub type Handler = Box<dyn Fn(Bytes) -> BoxFuture<'static, Result<Vec<u8>, DecodeError>> + Send + Sync>;

fn handler<Q: DeserializeOwned, A: Serialize + 'static>(
    answer: impl Fn(Q) -> BoxFuture<'static, A> + Send + Sync + 'static,
) -> Handler {
    Box::new(move |data| {
        let answer = decode(&data).map(&answer);
        Box::pin(async move { Ok(encode(&answer?.await)) })
    })
}

impl Cluster {
    /// Sets what answers [`Cluster::ask_client_at`] here. It must not keep the cluster alive.
    pub fn serve_client_questions<Q: DeserializeOwned, A: Serialize + 'static>(
        &self,
        answer: impl Fn(Q) -> BoxFuture<'static, A> + Send + Sync + 'static,
    ) {
        self.core.client_questions.get_or_init(|| handler(answer));
    }

    /// The same for [`Cluster::try_settings_at`].
    pub fn serve_settings_trials<Q: DeserializeOwned, A: Serialize + 'static>(
        &self,
        answer: impl Fn(Q) -> BoxFuture<'static, A> + Send + Sync + 'static,
    ) {
        self.core.settings_trials.get_or_init(|| handler(answer));
    }

    /// The member may be this one. `None` if it does not respond in time.
    pub async fn ask_client_at<A: DeserializeOwned>(
        &self,
        member: MemberId,
        question: &impl Serialize,
        within: Duration,
    ) -> Option<A> {
        self.ask_at(member, (PeerMethod::AskClient, &self.core.client_questions), encode(question), within).await
    }

    /// The same.
    pub async fn try_settings_at<A: DeserializeOwned>(
        &self,
        member: MemberId,
        settings: &impl Serialize,
        within: Duration,
    ) -> Option<A> {
        self.ask_at(member, (PeerMethod::TrySettings, &self.core.settings_trials), encode(settings), within).await
    }

    async fn ask_at<A: DeserializeOwned>(
        &self,
        member: MemberId,
        (method, own): (PeerMethod, &OnceLock<Handler>),
        data: Vec<u8>,
        within: Duration,
    ) -> Option<A> {
        if member == self.core.replica.me {
            let answer = tokio::time::timeout(within, own.get()?(data.into())).await;
            return decode(&answer.ok()?.ok()?).ok();
        }
        // These calls are long, and must not use up the streams of heartbeats.
        transport::call(self.core.replica.dialer.shared(member, Lane::Log), method, data, within).await.ok()
    }
}
