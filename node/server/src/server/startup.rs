//! The steps of a start once the cluster runs: tasks, services and ports.

use std::{io, net::SocketAddr, sync::Arc};

use prometheus::Registry;
use raft::{Cluster, ProposeError};
use state_machine::{Command, MemberId, Timestamp};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;
use world::{DatagramSocket, Listener, World};
use zeroize::Zeroizing;

use super::{Addresses, StartError};
use crate::{
    certificates::{cert_dns, client_certificate, tls::ServedCertificate},
    control::{
        Control, ControlDependencies, atlas, client_notices, draining, duplicated_nodes, first_maps::FirstMaps,
        isolation, placement, presence::Presence, reports::Reports, rounds::Rounds, router_probes,
    },
    listen::{self, ClientServices, monitoring::MonitoringService},
    login::{self, provider::Provider},
    net::{PortState, ShutdownSignals, api_server, forwarded},
    observe::{
        Metrics,
        metrics::{cluster::ClusterMetrics, requests},
    },
    options::{Options, authorities},
    relay,
    server::tasks,
    stored_options::{StoredOptions, restart_on_change},
    webhooks::{self, sender},
};

/// What every part of a member is made from.
pub(super) struct ServerParts {
    /// Those of the file.
    pub options: Options,
    pub stored: Arc<StoredOptions>,
    pub world: World,
    pub cluster: Cluster,
    pub metrics: Metrics,
    pub settings: Arc<crate::settings::SettingsSync>,
    pub registry: Registry,
    pub tasks: TaskTracker,
    pub closing: ShutdownSignals,
}

impl ServerParts {
    /// A task that ends when the last connections are cut. If it panics, the member ends.
    pub(super) fn run(&self, what: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let (cut, task) = (self.closing.cut.clone(), self.cluster.vital(what, task));
        self.tasks.spawn(async move {
            cut.run_until_cancelled(task).await;
        });
    }

    /// The same for a port, which ends by itself.
    fn serve(&self, what: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.cluster.vital(what, task));
    }

    /// The same for a port that takes writes. Shutdown waits for it as for its connections: it may still accept one.
    fn serve_writes(&self, what: &'static str, control: &Control, task: impl Future<Output = ()> + Send + 'static) {
        self.serve(what, control.tasks.track_future(task));
    }

    async fn listen(
        &self,
        what: &'static str,
        addr: SocketAddr,
    ) -> Result<(Box<dyn Listener>, SocketAddr), StartError> {
        let listener = self.world.net.listen(addr).await.map_err(listen_error(what, addr))?;
        let bound = listener.local_addr().map_err(listen_error(what, addr))?;
        Ok((listener, bound))
    }

    pub(super) fn start_tasks(&self) {
        let ServerParts { cluster, world, stored, metrics, tasks, closing, .. } = self;
        tasks::start(cluster, world, stored.watch(), metrics, tasks, &closing.cut);
    }

    /// The control protocol, and what it needs: maps, presence, reports.
    pub(super) fn start_control(
        &self,
        noise_private: Zeroizing<[u8; 32]>,
        limiter: Arc<crate::net::ConnectionLimiter>,
    ) -> Arc<Control> {
        let ServerParts { cluster, world, metrics, .. } = self;
        let name = &self.options.name;
        let (atlas, redraw) = atlas::start(cluster.clone(), metrics.clone());
        self.run("atlas", redraw);
        let first_maps = FirstMaps::new(self.options.limits.unread_maps_max);
        let (rounds, send_deltas) = Rounds::start(atlas.clone(), first_maps.clone());
        self.run("map deltas", send_deltas);
        let (presence, propose) = Presence::start(cluster.clone(), name.clone(), metrics.clone());
        self.run("presence", propose);
        let (reports, batch) = Reports::start(cluster.clone(), name.clone(), metrics.clone());
        self.run("reports", batch);
        let control = Arc::new(Control::new(ControlDependencies {
            cluster: cluster.clone(),
            atlas,
            rounds,
            first_maps,
            presence,
            reports,
            clock: world.clock.clone(),
            entropy: world.entropy.clone(),
            limits: self.options.limits,
            metrics: metrics.clone(),
            options: self.stored.watch(),
            is_self_signed: self.options.self_signed,
            urls: self.options.urls(),
            net: world.net.clone(),
            trusted_proxies: self.options.trusted_proxies.clone(),
            name: name.clone(),
            noise_private,
            cut: self.closing.cut.clone(),
        }));
        cluster.report_findings("server URL", crate::control::redial::finding(&self.options));
        let (streams, metrics) = (|| control.streams.clone(), || control.metrics.clone());
        self.run(
            "first maps",
            crate::control::first_maps::follow_uplink(
                control.first_maps.clone(),
                streams(),
                limiter,
                control.entropy.clone(),
                metrics(),
            ),
        );
        self.run("draining", draining::watch(cluster.clone(), control.departure.clone()));
        let handles = isolation::Handles {
            cluster: cluster.clone(),
            isolation: control.isolation.clone(),
            streams: streams(),
            clock: control.clock.clone(),
            limits: control.limits,
            metrics: metrics(),
        };
        self.run("isolation", isolation::run(handles));
        self.run("duplicated nodes", duplicated_nodes::run(cluster.clone(), streams(), metrics()));
        let sources = client_notices::Sources {
            atlas: control.atlas.clone(),
            callers: control.callers.clone(),
            streams: streams(),
            refused_clients: control.refused_clients.clone(),
        };
        self.run("client notices", client_notices::run(cluster.clone(), control.name.clone(), sources));
        self.run("offered services", crate::control::offered_services::watch_nodes(control.clone()));
        crate::control::live_questions::serve(&control);
        self.run("map delivery", crate::control::delivery::run(cluster.clone(), control.rounds.clone(), streams()));
        self.run("login URLs", crate::control::login_url::report_unserved(cluster.clone(), self.options.urls()));
        let probing = control.clone();
        let probe = move |options: Arc<Options>| {
            let (control, probes) = (probing.clone(), options.router_probes);
            async move {
                if !probes.interval.is_zero() {
                    router_probes::run(control, probes).await;
                }
            }
        };
        self.run("router probes", restart_on_change(self.stored.watch(), |it| it.router_probes, probe));
        control
    }

    pub(super) fn start_placement(&self, control: &Arc<Control>, relay: Option<derp::Relay>) {
        let control = control.clone();
        let rebalance = move |options: Arc<Options>| {
            let Control { cluster, streams, first_maps, limits, metrics, .. } = &*control;
            let task = placement::run(
                cluster.clone(),
                streams.clone(),
                first_maps.clone(),
                *limits,
                metrics.clone(),
                relay.clone(),
            );
            async move {
                if options.rebalance_clients {
                    task.await;
                }
            }
        };
        self.run("rebalancing", restart_on_change(self.stored.watch(), |it| it.rebalance_clients, rebalance));
    }

    pub(super) fn start_relay(
        &self,
        prepared: Option<relay::PreparedRelay>,
    ) -> Result<Option<derp::Relay>, StartError> {
        let Some(prepared) = prepared else { return Ok(None) };
        let relay = prepared.start(self.cluster.clone(), &self.world, &self.tasks, &self.closing.stop);
        self.cluster.report_relay_key(relay.public_key().to_string());
        relay.metrics().register(&self.registry)?;
        Ok(Some(relay))
    }

    /// Serves the newest certificate, of the cluster or of files; the sender tells which files.
    pub(super) fn follow_certificate(
        &self,
        certificate: Option<Arc<ServedCertificate>>,
        extra: Arc<crate::certificates::extra::ExtraCertificates>,
        relay: Option<derp::Relay>,
    ) -> watch::Sender<client_certificate::CertificateFiles> {
        let (sender, files) = watch::channel(client_certificate::CertificateFiles::of(&self.options));
        let follow = client_certificate::CertificateFollower {
            cluster: self.cluster.clone(),
            world: self.world.clone(),
            certificate,
            files,
            extra,
            options: self.stored.watch(),
            relay,
            metrics: self.metrics.clone(),
            name: self.options.name.clone(),
        };
        follow.once();
        self.run("server certificate", follow.run());
        sender
    }

    /// The pages people sign in at.
    pub(super) fn login_pages(
        &self,
        control: &Arc<Control>,
        provider: Option<Arc<Provider>>,
        key: login::flow::Key,
    ) -> axum::Router {
        let (cluster, world, stop) = (self.cluster.clone(), self.world.clone(), self.closing.stop.clone());
        let (provider, follow) = login::current_provider::follow(cluster, world, self.stored.watch(), provider, stop);
        // A drain waits for the checks of users that have begun.
        self.run("sign-in", control.tasks.track_future(follow));
        let handler = login::flow::SignInHandler::new(control.clone(), provider, key);
        login::flow::router(Arc::new(handler)).merge(login::setup_pages::router(self.cluster.clone()))
    }

    /// Opens all ports: last, when everything behind them can serve.
    pub(super) async fn open_ports(
        &self,
        control: &Arc<Control>,
        services: ClientServices,
        certificate: Option<&Arc<ServedCertificate>>,
    ) -> Result<Addresses, StartError> {
        let ServerParts { options, world, cluster, metrics, closing, .. } = self;
        let api = admin::metered(services.api, control.callers.clone());
        let api = forwarded::with_client_address(api, control.proxies.clone());
        let services = ClientServices { api, ..services };
        let grpc = self.open_grpc(&services, certificate).await?;
        let addr = options.client_listen;
        // Before the admin socket: a change made there takes effect at the client port at once.
        let clients = world.net.listen_for_clients(addr).await.map_err(listen_error("clients", addr))?;
        let client = clients.local_addr().map_err(listen_error("clients", addr))?;
        let (port, client_port) = watch::channel(PortState::Closed("this member is starting".to_owned()));
        let dns = self.open_dns(&client_port).await?;
        let metrics_addr = self.open_metrics(control, certificate, client_port).await?;
        let plain = self.open_challenges().await?;
        self.open_admin_socket(control).await?;

        let (closed_reason, opened) = watch::channel(None);
        self.run(
            "door",
            listen::client_port::watch_conditions(
                cluster.clone(),
                control.isolation.clone(),
                control.public_key(),
                closed_reason,
            ),
        );
        let publisher =
            listen::client_port::PortStatusPublisher { cluster: cluster.clone(), metrics: metrics.clone(), port };
        for addr in options.extra_ports() {
            let listener =
                world.net.listen_for_clients(addr).await.map_err(listen_error("cluster.extra_urls", addr))?;
            let services =
                ClientServices { serves_plain_http: options.serves_plain_http(addr.port()), ..services.clone() };
            let (net, opened) = (world.net.clone(), opened.clone());
            let served = listen::client_port::clients(listener, services.into(), net, opened, None, closing.clone());
            self.serve_writes("clients", control, served);
        }
        let (services, net) = (Arc::new(services), world.net.clone());
        let served = listen::client_port::clients(clients, services, net, opened, Some(publisher), closing.clone());
        self.serve_writes("clients", control, served);
        Ok(Addresses { client, grpc, metrics: metrics_addr, plain, dns })
    }

    async fn open_grpc(
        &self,
        services: &ClientServices,
        certificate: Option<&Arc<ServedCertificate>>,
    ) -> Result<Option<SocketAddr>, StartError> {
        let Some(addr) = self.options.grpc_listen else { return Ok(None) };
        let (listener, bound) = self.listen("gRPC", addr).await?;
        let port = api_server::GrpcPort {
            api: services.api.clone(),
            tls: certificate.filter(|_| !self.options.grpc_insecure).map(ServedCertificate::config),
            limiter: services.limiter.clone(),
            limits: self.options.limits,
        };
        let served = api_server::grpc(listener, port, services.control.tasks.clone(), self.closing.clone());
        self.serve_writes("grpc", &services.control, served);
        Ok(Some(bound))
    }

    async fn open_dns(&self, client_port: &watch::Receiver<PortState>) -> Result<Option<SocketAddr>, StartError> {
        let Some(addr) = self.options.cert_dns.listen else { return Ok(None) };
        let (listener, socket) = dns_ports(addr, &self.world).await.map_err(listen_error("DNS", addr))?;
        let bound = listener.local_addr().map_err(listen_error("DNS", addr))?;
        let responder = Arc::new(cert_dns::serve::DnsResponder {
            cluster: self.cluster.clone(),
            options: self.stored.watch(),
            port: client_port.clone(),
            metrics: self.metrics.clone(),
        });
        self.run("DNS datagrams", cert_dns::serve::datagrams(socket, responder.clone()));
        let served = cert_dns::serve::streams(listener, responder, self.tasks.clone(), self.closing.clone());
        self.serve("DNS streams", served);
        Ok(Some(bound))
    }

    async fn open_metrics(
        &self,
        control: &Control,
        certificate: Option<&Arc<ServedCertificate>>,
        client_port: watch::Receiver<PortState>,
    ) -> Result<Option<SocketAddr>, StartError> {
        let Some(addr) = self.options.metrics_listen else { return Ok(None) };
        let (listener, bound) = self.listen("metrics", addr).await?;
        let monitoring = Arc::new(MonitoringService {
            cluster: self.cluster.clone(),
            atlas: control.atlas.clone(),
            world: self.world.clone(),
            metrics: self.metrics.clone(),
            cluster_metrics: ClusterMetrics::new(&self.registry)?,
            registry: self.registry.clone(),
            leaving: control.drain.clone(),
            data_dir: self.options.data_dir.clone(),
            certificate: certificate.cloned(),
            noise_key: control.public_key(),
            client_port,
            is_isolated: control.isolation.is_isolated(),
        });
        let limits = self.options.limits;
        let served = listen::metrics(listener, monitoring, limits, self.tasks.clone(), self.closing.clone());
        self.serve("metrics", served);
        Ok(Some(bound))
    }

    /// Where certificate authorities ask over plain HTTP.
    async fn open_challenges(&self) -> Result<Option<SocketAddr>, StartError> {
        let Some(addr) = self.options.challenge_port() else { return Ok(None) };
        let (listener, bound) = self.listen("authorities", addr).await?;
        let (cluster, limits) = (self.cluster.clone(), self.options.limits);
        let served = listen::challenge::plain(listener, cluster, limits, self.tasks.clone(), self.closing.clone());
        self.serve("challenges", served);
        Ok(Some(bound))
    }

    async fn open_admin_socket(&self, control: &Control) -> Result<(), StartError> {
        let ServerParts { options, world, .. } = self;
        let Some(listener) = admin_socket(options, world).await? else { return Ok(()) };
        let api = self.api(control, true);
        let served = listen::local(listener, api, options.limits, control.tasks.clone(), self.closing.clone());
        self.serve_writes("local", control, served);
        Ok(())
    }

    /// REST, the console and what else people use. `trusted`: it asks for no keys.
    pub(super) fn api(&self, control: &Control, trusted: bool) -> axum::Router {
        let ServerParts { options, world, .. } = self;
        let (entropy, clock) = (world.entropy.clone(), world.clock.clone());
        let sender = sender(&control.cluster, world, options);
        let (asking, ids) = (control.cluster.clone(), control.entropy.clone());
        let router = admin::RouterOptions {
            ask_client: Arc::new(move |node, question| {
                Box::pin(crate::control::live_questions::ask(asking.clone(), ids.u64(), node, question))
            }),
            send_test_event: Arc::new(move |webhook, by| {
                let sender = sender.clone();
                Box::pin(async move { webhooks::test(&sender, &webhook, &by).await })
            }),
            issuers: Arc::new(crate::login::issuers::IssuerHttp {
                cluster: control.cluster.clone(),
                world: world.clone(),
                authorities: authorities(options),
            }),
            random: Arc::new(move |bytes: &mut [u8]| entropy.fill(bytes)),
            now: Arc::new(move || Timestamp(clock.now_ms())),
            noise_key: control.public_key().to_string(),
            request_id_key: control.request_id_key,
            leaving: self.closing.stop.clone(),
            trusted,
            limits: control.callers.clone(),
            policy_file: options.policy.is_some(),
            config_files: self.settings.clone(),
            console: options.console.clone(),
            member_options: self.stored.clone(),
        };
        requests::with_metrics(admin::router(control.cluster.clone(), router), &control.metrics)
    }

    /// A new cluster does not serve without its policy: every node could reach all others.
    pub(super) async fn propose_first_policy(&self) -> Result<(), StartError> {
        let ServerParts { cluster, options, settings, .. } = self;
        let is_new = cluster.me() == MemberId(1) && cluster.status().voters.len() < 2 && settings.is_first_start();
        let Some(text) = options.policy.as_deref().filter(|_| is_new && cluster.latest().policy().is_none()) else {
            return Ok(());
        };
        let author = format!("{}{}", crate::config::replicated::FILE_OF, options.name);
        match cluster.propose(&options.name, Command::SetPolicy { text: text.into(), author }).await {
            Ok(applied) => applied.answer.map(drop).map_err(|refusal| StartError::Policy(refusal.to_string())),
            Err(error @ ProposeError::TooLarge(..)) => Err(StartError::Policy(error.to_string())),
            Err(error) => Err(raft::StartError::Engine(error.to_string()).into()),
        }
    }
}

/// None if the configuration has no such socket.
pub(super) async fn admin_socket(options: &Options, world: &World) -> Result<Option<Box<dyn Listener>>, StartError> {
    let Some(path) = &options.unix_socket else { return Ok(None) };
    let failed = || listen_error("the admin socket", path.display());
    if let Some(folder) = path.parent() {
        world.disk.create_dir_all(folder).map_err(failed())?;
    }
    world.net.listen_unix(path, options.unix_socket_mode).await.map(Some).map_err(failed())
}

fn listen_error<A: ToString>(what: &'static str, address: A) -> impl FnOnce(io::Error) -> StartError {
    let address = address.to_string();
    move |source| StartError::Listen { what, address, source }
}

/// One port for both; where any will do, one that is free for both.
async fn dns_ports(addr: SocketAddr, world: &World) -> io::Result<(Box<dyn Listener>, Box<dyn DatagramSocket>)> {
    let mut tries = 8;
    loop {
        let listener = world.net.listen(addr).await?;
        match world.net.udp(listener.local_addr()?).await {
            Ok(socket) => return Ok((listener, socket)),
            Err(_) if addr.port() == 0 && tries > 0 => tries -= 1,
            Err(error) => return Err(error),
        }
    }
}
