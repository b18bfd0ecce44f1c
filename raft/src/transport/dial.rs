//! Channels to members.

use std::{io, sync::Arc, time::Duration};

use hyper_util::rt::TokioIo;
use state_machine::MemberId;
use tokio_rustls::client::TlsStream;
use tonic::transport::Endpoint;
use world::{BoxStream, Net};

use crate::{
    interface::options::Timing,
    pki::{MemberTls, member_name},
    runtime::{clock::EngineClock, drills::DrillController, task_group::TaskGroup},
    transport::{
        Client, MESSAGE_BYTES_MAX,
        address_book::AddressBook,
        hello::Greeter,
        link::{Lane, Links},
        proto::peers_client::PeersClient,
    },
};

/// Opens channels to members.
#[derive(Clone)]
pub struct Dialer {
    pub net: Arc<dyn Net>,
    pub tls: MemberTls,
    pub cluster_id: Arc<str>,
    pub book: AddressBook,
    pub greeter: Arc<Greeter>,
    pub tasks: TaskGroup,
    pub clock: EngineClock,
    pub links: Links,
    pub drills: DrillController,
}

impl Dialer {
    /// The cluster's timing now.
    pub fn timing(&self) -> Timing {
        self.clock.timing()
    }

    /// A member that was heard within this time counts as running.
    pub fn fresh(&self) -> Duration {
        (self.timing().election_max() * 4).max(Duration::from_secs(2))
    }

    /// Timeout of a small call to a member.
    pub fn timeout(&self, to: MemberId) -> Duration {
        let timing = self.timing();
        self.links.with(to, |link| link.timeout(timing))
    }

    pub fn may_compress(&self, to: MemberId) -> bool {
        self.links.get(to, |link| link.response().is_some()).unwrap_or(false)
    }

    /// The channel of a lane that all callers share.
    pub fn shared(&self, to: MemberId, lane: Lane) -> Client {
        self.links.with(to, |link| link.clients.entry(lane).or_insert_with(|| self.channel(to, lane)).clone())
    }

    /// The channel for small calls.
    pub fn control(&self, to: MemberId) -> Client {
        self.shared(to, Lane::Control)
    }

    /// A channel of its own; connects when it is first used and again after a failure. It sends no HTTP/2 pings, which
    /// would wait behind its data: link.rs notices a dead connection.
    pub fn channel(&self, to: MemberId, lane: Lane) -> Client {
        let dialer = self.clone();
        let connector = tower::service_fn(move |_: hyper::Uri| {
            let dialer = dialer.clone();
            Box::pin(async move { dialer.dial(to, lane).await.map(TokioIo::new) })
                as std::pin::Pin<Box<dyn Future<Output = io::Result<TokioIo<TlsStream<BoxStream>>>> + Send>>
        });
        let channel = Endpoint::from_shared(format!("http://{}", member_name(to, &self.cluster_id)))
            .expect("a member name is a host name")
            .executor(self.tasks.clone())
            .initial_stream_window_size(4 << 20)
            .initial_connection_window_size(8 << 20)
            .connect_with_connector_lazy(connector);
        PeersClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }
}
