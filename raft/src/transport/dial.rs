//! Where a member is, and a channel to it.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use state_machine::{MemberId, State};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::transport::Endpoint;
use world::{BoxStream, Net};

use crate::{
    interface::options::Timing,
    pki::{MemberTls, member_name},
    runtime::{clock::EngineClock, drills::DrillController, task_group::TaskGroup},
    transport::{
        Client, EXPORTER_LABEL, MESSAGE_BYTES_MAX,
        fault_stream::{StreamPeer, stallable},
        link::{Lane, Links, connection_id},
        meter::metered,
        proto::peers_client::PeersClient,
    },
};

/// A further attempt begins beside one that is still open after this time: TCP would wait longer and longer, and miss the
/// end of a partition.
const ATTEMPT_EVERY: Duration = Duration::from_secs(1);
const ATTEMPTS: usize = 4;

/// Addresses of members: from State, or else from the time of the join.
#[derive(Clone)]
pub struct AddressBook {
    latest: watch::Receiver<Arc<State>>,
    heard: Arc<Mutex<BTreeMap<u64, String>>>,
}

impl AddressBook {
    pub fn new(latest: watch::Receiver<Arc<State>>, heard: impl IntoIterator<Item = (u64, String)>) -> AddressBook {
        AddressBook { latest, heard: Arc::new(Mutex::new(heard.into_iter().collect())) }
    }

    /// Stores the address from Raft's membership.
    pub fn hear(&self, member: MemberId, address: &str) {
        self.heard.lock().expect("nobody panics while holding the book").insert(member.0, address.into());
    }

    /// `host:port` of a member.
    pub fn address(&self, member: MemberId) -> Option<String> {
        let known = self.latest.borrow().member(member).map(|member| member.peer_address.clone());
        known
            .filter(|address| !address.is_empty())
            .or_else(|| self.heard.lock().expect("nobody panics while holding the book").get(&member.0).cloned())
    }
}

/// Opens channels to members.
#[derive(Clone)]
pub struct Dialer {
    pub net: Arc<dyn Net>,
    pub tls: MemberTls,
    pub cluster_id: Arc<str>,
    pub book: AddressBook,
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

    async fn dial(&self, to: MemberId, lane: Lane) -> io::Result<TokioIo<TlsStream<BoxStream>>> {
        let mut attempts = FuturesUnordered::new();
        for _ in 0..ATTEMPTS {
            attempts.push(self.attempt(to, lane));
            tokio::select! { biased;
                Some(result) = attempts.next() => {
                    return result.map(TokioIo::new).inspect_err(|error| {
                        tracing::debug!(member = %to, %error, "could not connect");
                    });
                }
                () = sleep(ATTEMPT_EVERY) => {}
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("member {to} did not respond")))
    }

    async fn attempt(&self, to: MemberId, lane: Lane) -> io::Result<TlsStream<BoxStream>> {
        let address = self
            .book
            .address(to)
            .ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("the address of member {to} is unknown")))?;
        let begun = Instant::now();
        let (stream, meter) =
            metered(stallable(self.net.connect(&address).await?, &self.drills, StreamPeer::known(to)));
        let name = ServerName::try_from(member_name(to, &self.cluster_id)).map_err(io::Error::other)?;
        let stream = TlsConnector::from(self.tls.client()).connect(name, stream).await?;
        let exporter = stream.get_ref().1.export_keying_material([0; 32], EXPORTER_LABEL, None);
        let id = connection_id(&exporter.map_err(io::Error::other)?);
        self.links.with(to, |link| link.connected(lane, id, meter, begun.elapsed()));
        Ok(stream)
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
            Box::pin(async move { dialer.dial(to, lane).await })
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
