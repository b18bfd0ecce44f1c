//! One member: start, serve, drain.

mod error;
mod raise;
pub mod restart;
mod startup;
pub mod tasks;

use std::{io, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use prometheus::Registry;
use raft::{Cluster, ClusterClock, StartMode};
use startup::ServerParts;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use world::World;
use zeroize::Zeroizing;

use crate::{
    certificates::{
        client_certificate,
        tls::{self, CertificateChain, CertificateSource, ServedCertificate},
    },
    control::{Control, noise},
    listen::ClientServices,
    login::{self, provider::Provider},
    net::{ConnectionLimiter, ShutdownSignals},
    observe::Metrics,
    options::{MemberStart, NoisePrivateKey, Options, ServerLimits},
    process::keys,
    relay,
    settings::{SettingsSync, extra_records},
    stored_options::StoredOptions,
};

pub use error::StartError;

/// A joiner's state arrives with a snapshot or the log; the Noise key is in it.
const NOISE_KEY_TIMEOUT: Duration = Duration::from_secs(60);
/// The first state of a member that joined a moment ago comes whole, over whatever network there is.
const FIRST_STATE_TIMEOUT: Duration = Duration::from_secs(600);
/// Limit of the leadership transfer at shutdown: writes pause for a moment instead of an election.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);
/// What stopping may take beyond [`ServerLimits::drain`].
const SHUTDOWN_GRACE: Duration = Duration::from_secs(7);
/// How long a start waits for the cluster to store what the file says.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(3);
/// For telling the cluster which streams have ended.
const TASKS_END_TIMEOUT: Duration = Duration::from_millis(500);

/// A running member.
pub struct Server {
    cluster: Cluster,
    control: Arc<Control>,
    relay: Option<derp::Relay>,
    pub(crate) certificate: Option<Arc<ServedCertificate>>,
    /// Where own certificates are read.
    pub(crate) files: watch::Sender<client_certificate::CertificateFiles>,
    registry: Registry,
    limits: ServerLimits,
    pub(crate) settings: Arc<SettingsSync>,
    /// Which file of extra records is watched.
    pub(crate) records_file: watch::Sender<Option<PathBuf>>,
    pub(crate) world: World,
    tasks: TaskTracker,
    closing: ShutdownSignals,
    addresses: Addresses,
    relay_addr: Option<SocketAddr>,
}

/// Where the ports of a member are.
struct Addresses {
    client: SocketAddr,
    grpc: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
    plain: Option<SocketAddr>,
    dns: Option<SocketAddr>,
}

impl Server {
    /// Starts a member, and returns when it serves. The only entry point, for production and simulation alike.
    ///
    /// Boxed, so that it is compiled here and not in each crate that polls it.
    pub fn start(options: Options, world: World) -> BoxFuture<'static, Result<Server, StartError>> {
        Box::pin(Server::assemble(options, world))
    }

    async fn assemble(options: Options, world: World) -> Result<Server, StartError> {
        let options = Box::pin(crate::host::public_address::confirm_before_join(options, &world)).await?;
        // From here on, nothing reads this host's clock alone.
        let clock = ClusterClock::new(world.clock.clone());
        let world = World { clock: Arc::new(clock.clone()), ..world };
        let registry = Registry::new();
        let metrics = Metrics::new(&registry)?;
        let placeholder = placeholder(&options, &world)?;
        let certificate = first_certificate(&options, placeholder.as_ref(), &world)?;
        let relay = prepare_relay(&options, placeholder.as_ref(), &world).await?;
        let provider = login_provider(&options, &world).await?;

        let facts = relay.as_ref().and_then(relay::PreparedRelay::facts);
        options.service_manager.set_status("reading the data directory");
        let cluster = Cluster::start_with_clock(raft_options(&options, facts, &world), &world, clock).await?;
        options.service_manager.set_status("waiting for the cluster's state from another member");
        let noise_private = noise_key(&cluster).await?;
        raise::wait(&cluster, &options, &world).await?;
        cluster.metrics().register(&registry)?;
        let settings = SettingsSync::new(&cluster, &options, world.disk.clone(), &metrics);

        let (tasks, closing) = (TaskTracker::new(), ShutdownSignals::default());
        let (stored, follow_options) = StoredOptions::start(&cluster, &world, tasks::without_secrets(&options));
        let parts = ServerParts { options, stored, world, cluster, metrics, settings, registry, tasks, closing };
        if let Err(refused) = parts.propose_first_policy().await {
            parts.cluster.shutdown().await;
            return Err(refused);
        }
        parts.run("stored options", follow_options);
        parts.start_tasks();
        let sign_in_key = login::flow::Key::of(&noise_private);
        let limiter = ConnectionLimiter::new(parts.options.limits, parts.metrics.clone());
        let control = parts.start_control(noise_private, limiter.clone());
        let relay_addr = relay.as_ref().and_then(relay::PreparedRelay::local_addr);
        let relay = parts.start_relay(relay)?;
        parts.start_placement(&control, relay.clone());
        let extra_certificates = crate::certificates::extra::ExtraCertificates::new(&parts.options);
        let files = parts.follow_certificate(certificate.clone(), extra_certificates.clone(), relay.clone());
        let tls = match (&relay, &certificate) {
            // On a shared port the relay's side of TLS spares its clients a round trip.
            (Some(relay), Some(_)) if relay_addr.is_none() => Some(tls::also_grpc(&relay.tls_config())),
            (Some(relay), None) if parts.options.self_signed => Some(tls::also_grpc(&relay.tls_config())),
            (_, certificate) => certificate.as_ref().map(ServedCertificate::config),
        };
        let pages = parts.login_pages(&control, provider, sign_in_key);
        let services = ClientServices {
            control: control.clone(),
            relay: relay.clone(),
            api: parts.api(&control, false).merge(pages),
            tls,
            extra_certificates,
            serves_plain_http: parts.options.serves_plain_http(parts.options.client_listen.port()),
            limiter,
        };
        let addresses = parts.open_ports(&control, services, certificate.as_ref()).await?;

        let ServerParts { options, world, cluster, registry, settings, tasks, closing, .. } = parts;
        let (applied, has_applied) = tokio::sync::oneshot::channel();
        let sync = settings.clone();
        tasks.spawn(closing.stop.clone().run_until_cancelled_owned(async move {
            sync.apply_at_start().await;
            _ = applied.send(());
            sync.follow().await;
        }));
        // So that a start that has ended has applied its edits. Without a quorum the task goes on by itself.
        drop(tokio::time::timeout(SETTINGS_TIMEOUT, has_applied).await);
        let (records_file, path) = watch::channel(options.extra_records_path.clone());
        let watcher = extra_records::RecordsWatcher {
            cluster: cluster.clone(),
            disk: world.disk.clone(),
            settings: settings.clone(),
            path,
        };
        tasks.spawn(closing.stop.clone().run_until_cancelled_owned(watcher.run()));
        tracing::info!(
            member = %cluster.me(),
            name = options.name,
            client_addr = %addresses.client,
            metrics_addr = addresses.metrics.map(tracing::field::display),
            "serving"
        );
        // The secrets in it have been used.
        let options = Options { noise_private: None, start: MemberStart::Continue, ..options };
        Ok(Server {
            settings,
            records_file,
            cluster,
            control,
            relay,
            certificate,
            files,
            registry,
            limits: options.limits,
            world,
            tasks,
            closing,
            addresses,
            relay_addr,
        })
    }

    /// Shuts down: closes the listeners, transfers leadership, disconnects the clients spread over some seconds, and
    /// cuts the rest. Within ten seconds by default, and in any case within fifteen.
    pub async fn drain(self) {
        tracing::info!("draining");
        let begun = tokio::time::Instant::now();
        let cap = self.limits.drain + SHUTDOWN_GRACE;
        match tokio::time::timeout(cap, self.leave()).await {
            Ok(()) => tracing::info!(millis = begun.elapsed().as_millis() as u64, "drained"),
            Err(_) => tracing::error!(?cap, "shutdown timed out; stopping anyway"),
        }
    }

    async fn leave(&self) {
        self.closing.stop.cancel();
        if self.cluster.is_leader() && self.cluster.status().voters.len() > 1 {
            let within =
                (self.cluster.timing().election_max() * 2).clamp(LEADER_TRANSFER_TIMEOUT, LEADER_TRANSFER_TIMEOUT * 3);
            match tokio::time::timeout(within, self.cluster.transfer_leader(None)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::info!(%error, "leadership transfer failed"),
                Err(_) => tracing::info!("leadership transfer timed out"),
            }
        }
        self.control.drain.cancel();
        self.control.tasks.close();
        let clients_leave = tokio::time::timeout(self.limits.drain, self.control.tasks.wait());
        match &self.relay {
            Some(relay) => {
                let _ = tokio::join!(clients_leave, relay.drain(self.limits.drain / 2));
            }
            None => {
                let _ = clients_leave.await;
            }
        }
        if tokio::time::timeout(TASKS_END_TIMEOUT, self.control.presence.settled()).await.is_err() {
            tracing::debug!("cannot report all ended map streams to the cluster");
        }
        self.closing.cut.cancel();
        self.tasks.close();
        if tokio::time::timeout(TASKS_END_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::debug!("some tasks did not stop in time");
        }
        self.cluster.shutdown().await;
    }

    /// Resolves when this member cannot go on; the process must exit.
    pub async fn fatal(&self) -> raft::Fatal {
        self.cluster.fatal().await
    }

    /// The log.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Where clients reach this member.
    pub fn client_addr(&self) -> SocketAddr {
        self.addresses.client
    }

    /// Where gRPC has a port of its own.
    pub fn grpc_addr(&self) -> Option<SocketAddr> {
        self.addresses.grpc
    }

    /// Where the relay listens by itself.
    pub fn relay_addr(&self) -> Option<SocketAddr> {
        self.relay_addr
    }

    /// Where metrics are served.
    pub fn metrics_addr(&self) -> Option<SocketAddr> {
        self.addresses.metrics
    }

    /// Where certificate authorities may ask about the nodes' names.
    pub fn dns_addr(&self) -> Option<SocketAddr> {
        self.addresses.dns
    }

    /// Where authorities ask over plain HTTP.
    pub fn plain_addr(&self) -> Option<SocketAddr> {
        self.addresses.plain
    }

    /// The embedded relay.
    pub fn relay(&self) -> Option<&derp::Relay> {
        self.relay.as_ref()
    }

    /// All metrics of this member.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The key clients expect.
    pub fn noise_key(&self) -> tailcfg::MachineKey {
        self.control.public_key()
    }
}

/// A server that is dropped without drain ends all its tasks.
impl Drop for Server {
    fn drop(&mut self) {
        self.closing.stop.cancel();
        self.closing.cut.cancel();
    }
}

/// The certificate that is served first: of files, or the placeholder.
fn first_certificate(
    options: &Options,
    placeholder: Option<&derp::SelfSigned>,
    world: &World,
) -> Result<Option<Arc<ServedCertificate>>, StartError> {
    match (&options.client_tls, placeholder) {
        (Some(files), _) => ServedCertificate::load(files, &*world.disk).map(Some).map_err(StartError::Certificate),
        (None, Some(made)) => placeholder_certificate(made).map(Some),
        (None, None) => Ok(None),
    }
}

/// Opens the relay's ports: the cluster is told of them before it starts.
async fn prepare_relay(
    options: &Options,
    placeholder: Option<&derp::SelfSigned>,
    world: &World,
) -> Result<Option<relay::PreparedRelay>, StartError> {
    let Some(relay) = &options.relay else { return Ok(None) };
    let (port, runtime) = (options.client_listen.port(), options.relay_runtime.clone());
    let prepared = relay::prepare(relay, &options.name, port, placeholder, runtime, world).await;
    let prepared =
        prepared.and_then(|it| if options.self_signed { it.self_signed(&options.data_dir, world) } else { Ok(it) });
    Ok(Some(prepared.map_err(StartError::Relay)?.at_port_80(options.answers_at_port_80())))
}

/// The self-signed certificate that is served until the first one is issued.
fn placeholder(options: &Options, world: &World) -> Result<Option<derp::SelfSigned>, StartError> {
    let name = options.client_acme.as_ref().map(|acme| acme.request.name.clone());
    let made = name.map(|name| derp::SelfSigned::new(&[name], &*world.clock)).transpose();
    made.map_err(|error| StartError::Certificate(io::Error::other(error)))
}

fn placeholder_certificate(made: &derp::SelfSigned) -> Result<Arc<ServedCertificate>, StartError> {
    let chain = CertificateChain::from_pem(made.certificate_pem.as_bytes(), made.key_pem.as_bytes());
    let chain = chain.map_err(|error| StartError::Certificate(io::Error::other(error)))?;
    Ok(ServedCertificate::new(chain, CertificateSource::Placeholder))
}

/// What `raft` is started with.
pub fn raft_options(options: &Options, relay: Option<state_machine::RelayInfo>, world: &World) -> raft::Options {
    let start = match &options.start {
        MemberStart::Found => {
            let noise = match &options.noise_private {
                Some(NoisePrivateKey(key)) => Zeroizing::new(*key),
                None => Zeroizing::new(world.entropy.bytes()),
            };
            let secrets = vec![(keys::NOISE.to_owned(), noise.to_vec())];
            StartMode::FoundIfEmpty { settings: Box::new(options.settings.clone()), secrets }
        }
        MemberStart::Join { addresses, token, replaces } => {
            StartMode::Join { address: addresses.clone(), token: token.0.clone(), replaces: replaces.clone() }
        }
        MemberStart::Continue => StartMode::Continue,
    };
    raft::Options {
        data_dir: options.data_dir.clone(),
        sealing_key: options.sealing_key.clone(),
        name: options.name.clone(),
        peer_listen: options.peer_listen,
        peer_advertise: options.peer_advertise.clone(),
        address_is_learned: options.address_source == crate::options::AddressSource::Learned,
        timing: options.timing,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        client_url: options.client_url.clone(),
        relay,
        start,
        snapshot_every: options.snapshot_every,
        feature_level: state_machine::FEATURE_LEVEL,
        space: options.space,
        auto_remove_after: options.auto_remove_after,
        join_within: options.join_within,
        arrival: options.arrival.clone(),
        drills: options.drills,
        backup: options.backup_place(world),
        runtime: options.raft_runtime.clone(),
    }
}

/// The provider people sign in at. Waited for only where the configuration says so.
async fn login_provider(options: &Options, world: &World) -> Result<Option<Arc<Provider>>, StartError> {
    let Some(oidc) = &options.oidc else { return Ok(None) };
    options.service_manager.set_status("contacting the identity provider");
    let provider = Arc::new(Provider::new(oidc.clone(), world.clone()));
    if oidc.only_start_if_available {
        provider.discover().await.map_err(StartError::LoginProvider)?;
    }
    Ok(Some(provider))
}

/// The cluster's Noise key, as soon as this member's state holds it.
async fn noise_key(cluster: &Cluster) -> Result<Zeroizing<[u8; 32]>, StartError> {
    let mut states = cluster.watch();
    let wait = async {
        loop {
            states.borrow_and_update();
            if let Some(key) = cluster.secret(keys::NOISE) {
                let mut private = Zeroizing::new([0; 32]);
                if key.len() != private.len() {
                    return Err(StartError::NoNoiseKey);
                }
                private.copy_from_slice(&key);
                return Ok(private);
            }
            states.changed().await.map_err(|_| StartError::NoNoiseKey)?;
        }
    };
    let is_known = cluster.latest().member(cluster.me()).is_some();
    let time_limit = if is_known { NOISE_KEY_TIMEOUT } else { FIRST_STATE_TIMEOUT };
    let private = tokio::select! { biased;
        found = tokio::time::timeout(time_limit, wait) => found.unwrap_or(Err(StartError::NoNoiseKey))?,
        why = cluster.fatal() => return Err(raft::StartError::from(why).into()),
    };
    tracing::info!(key = %noise::public_key(&private), "Noise key of the cluster");
    Ok(private)
}
