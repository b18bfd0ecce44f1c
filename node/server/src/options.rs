//! What one member is told at its start.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use api::settings::{ReloadRequest, SettingsReport};
use state_machine::{CertificateRequest, DerpRegion, Settings, Timestamp};
use url::Url;

use crate::process::service_manager::ServiceManager;

pub use admin::ConsoleFiles;

/// The options in effect, including those that the cluster stores.
pub type CurrentOptions = tokio::sync::watch::Receiver<std::sync::Arc<Options>>;

/// Everything [`Server::start`](crate::Server::start) needs beside a world.
#[derive(Clone, Debug)]
pub struct Options {
    /// Unique in the cluster: `hs1`.
    pub name: String,
    pub data_dir: PathBuf,
    /// Where the sealing key is kept; none: in the data folder.
    pub sealing_key: Option<PathBuf>,
    pub start: MemberStart,
    /// What all members share. Used when a cluster is founded; later only compared.
    pub settings: Settings,
    /// The Noise key of an older installation, to found a cluster its clients trust already.
    pub noise_private: Option<NoisePrivateKey>,
    /// The first policy of a new cluster.
    pub policy: Option<String>,
    /// The file that the extra records of the settings come from; it is watched.
    pub extra_records_path: Option<PathBuf>,
    /// The errors in the cluster-wide part of the files. With any, the member starts and applies no edit.
    pub shared_errors: Vec<String>,
    /// The file and line of each key that is set.
    pub places: BTreeMap<&'static str, String>,
    /// Takes the reloads that the API asks for.
    pub reloads: Option<tokio::sync::mpsc::Sender<PendingReload>>,
    /// DERP regions that are not ours.
    pub derp: DerpMapOptions,

    pub client_listen: SocketAddr,
    /// What this member serves besides the server's URL.
    pub extra_urls: Vec<Url>,
    /// Without another certificate, the relay and the client ports use a self-signed one.
    pub self_signed: bool,
    pub client_tls: Option<TlsFiles>,
    /// Instead of files: a certificate the cluster fetches.
    pub client_acme: Option<AcmeOptions>,
    /// Where its DNS-01 challenges are published.
    pub acme_dns: Option<AcmeDns>,
    /// How certificate authorities learn of the nodes' names; which way, [`Settings::node_certificates`] says.
    pub cert_dns: CertDnsOptions,
    /// A port of its own for gRPC; with the certificate of the client port unless [`Options::grpc_insecure`].
    pub grpc_listen: Option<SocketAddr>,
    /// Plain text on the gRPC port.
    pub grpc_insecure: bool,
    /// The URL of this very member, for people; may be empty.
    pub client_url: String,
    /// Where clients reach this member besides asking DNS; empty: what DNS says of the host of `client_url`.
    pub client_addresses: Vec<IpAddr>,
    pub metrics_listen: Option<SocketAddr>,
    pub unix_socket: Option<PathBuf>,
    pub unix_socket_mode: u32,
    /// Pages from these origins may ask the API from a browser; empty: none.
    pub allowed_origins: Vec<String>,
    /// Reverse proxies whose forwarding headers say where a request came from.
    pub trusted_proxies: Vec<ipnet::IpNet>,

    pub peer_listen: SocketAddr,
    /// `host:port` other members dial. Port 0: the port that was bound.
    pub peer_advertise: String,
    pub address_source: AddressSource,
    /// The fastest timing that the cluster may use.
    pub timing: raft::Timing,
    /// A silent voter is removed after so long, when a learner is ready to vote in its place; none: never.
    pub auto_remove_after: Option<Duration>,
    /// How long a joiner tries to be let in, and then to catch up to its own admission.
    pub join_within: Duration,
    /// Told how much of the state has come, while a newcomer receives it.
    pub arrival: Option<tokio::sync::watch::Sender<Option<raft::SnapshotProgress>>>,
    /// Told what a start is waiting for.
    pub service_manager: ServiceManager,
    /// The pages of the web console, which the binary embeds.
    pub console: ConsoleFiles,
    /// A new member whose disk is too slow for any timing is refused, not only warned.
    pub timing_must_hold: bool,
    /// Log entries between snapshots.
    pub snapshot_every: u64,
    /// How much room this member wants on its disk.
    pub space: raft::SpaceLimits,
    /// A folder where backups are kept.
    pub backup_dir: Option<PathBuf>,
    /// Whether drills may break this member on purpose.
    pub drills: bool,
    /// No drill begins within these spans: from, until.
    pub drills_freeze: Vec<(Timestamp, Timestamp)>,
    /// Another place where backups are kept; opened by whoever runs a real member, and preferred to the folder.
    pub backup_bucket: Option<BackupStore>,
    /// What the file and the environment say about a bucket, even if they name none. It completes a stored one.
    pub bucket_config: bucket::BucketConfig,

    /// The login provider people prove themselves at; none: they are let in on a server.
    pub oidc: Option<OidcOptions>,

    pub relay: Option<EmbeddedRelayOptions>,
    pub router_probes: RouterProbes,
    /// Whether this member moves clients away while it has many more than others.
    pub rebalance_clients: bool,
    pub limits: ServerLimits,
    /// Where Raft lives; `None`: the runtime that starts the server.
    pub raft_runtime: Option<tokio::runtime::Handle>,
    /// Where the relay lives; `None`: the runtime that starts the server.
    pub relay_runtime: Option<tokio::runtime::Handle>,
}

/// How subnet routers, service hosts and app connectors that have a standby are probed (`node.routes.ha`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RouterProbes {
    /// Zero: not at all.
    pub interval: Duration,
    pub timeout: Duration,
}

/// Where [`Options::peer_advertise`] comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressSource {
    /// From the configuration, or an address of this machine that it has used before.
    Configured,
    /// From the machine's interfaces; behind NAT, or with several networks, others may not reach it.
    Guessed,
    /// Found from outside (public_address.rs).
    Learned,
}

/// How a member with an empty data folder begins. With data it continues what it was.
#[derive(Clone, Debug)]
pub enum MemberStart {
    /// Founds a cluster of one.
    Found,
    /// Joins the members at these addresses.
    /// `replaces`: a member that is gone and whose place this one takes; empty for none.
    Join { addresses: Vec<String>, token: JoinTokenSecret, replaces: String },
    /// Refuses to start without data.
    Continue,
}

/// A join token. Its Debug form keeps the secret.
#[derive(Clone)]
pub struct JoinTokenSecret(pub String);

impl std::fmt::Debug for JoinTokenSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(…)")
    }
}

/// A Noise private key. Its Debug form keeps the secret.
#[derive(Clone)]
pub struct NoisePrivateKey(pub [u8; 32]);

impl std::fmt::Debug for NoisePrivateKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NoisePrivate(…)")
    }
}

/// A login provider that speaks OpenID Connect, and whom it may let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcOptions {
    /// As the provider itself writes it: `https://idp.example.com`.
    pub issuer: String,
    pub client_id: String,
    /// Empty for a public client.
    pub client_secret: OidcClientSecret,
    pub scope: Vec<String>,
    /// Added to the URL people are sent to.
    pub extra_params: BTreeMap<String, String>,
    /// Domains of mail addresses; empty: all.
    pub allowed_domains: Vec<String>,
    /// Groups of the provider, one of which is needed; empty: none is.
    pub allowed_groups: Vec<String>,
    /// Mail addresses; empty: all.
    pub allowed_users: Vec<String>,
    pub console: ConsoleRoles,
    /// The claim that names the user: its name, or a dotted path.
    pub username_claim: String,
    /// The same for the groups.
    pub groups_claim: String,
    /// Unknown keys below `oidc`. Each may be a restriction that is not in force, so nobody signs in at this member.
    pub misspelled: Vec<String>,
    /// Whether a mail address counts only when the provider has verified it.
    pub email_verified_required: bool,
    /// Whether a node's key ends with the token.
    pub use_expiry_from_token: bool,
    pub offboarding: bool,
    pub offboarding_interval: state_machine::CheckInterval,
    pub pkce: Pkce,
    /// Whether a member refuses to start while the provider cannot be reached.
    pub only_start_if_available: bool,
    /// A PEM file of authorities to trust instead of the system's (`SSL_CERT_FILE`).
    pub authorities: Option<PathBuf>,
}

/// Who has which role in the console: mail addresses, `oidc:<group>`, and for `user` also `*`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsoleRoles {
    pub owner: Vec<String>,
    pub admin: Vec<String>,
    pub network_admin: Vec<String>,
    pub it_admin: Vec<String>,
    pub read_only: Vec<String>,
    pub user: Vec<String>,
}

impl ConsoleRoles {
    /// Whether nobody has a role.
    pub fn is_empty(&self) -> bool {
        let ConsoleRoles { owner, admin, network_admin, it_admin, read_only, user } = self;
        [owner, admin, network_admin, it_admin, read_only, user].iter().all(|people| people.is_empty())
    }
}

/// How a code is bound to who asked for it (RFC 7636).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pkce {
    Off,
    S256,
    Plain,
}

/// The secret of an OAuth client. Its Debug form keeps the secret.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct OidcClientSecret(pub String);

impl std::fmt::Debug for OidcClientSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClientSecret(…)")
    }
}

/// A place for backups that somebody opened. Its Debug form is its name.
#[derive(Clone)]
pub struct BackupStore(pub Arc<dyn raft::backup::ObjectStorage>);

impl std::fmt::Debug for BackupStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.0.name())
    }
}

/// PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// A certificate from an authority of the public.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeOptions {
    pub request: CertificateRequest,
    /// Where the authority asks over plain HTTP (HTTP-01), and where others are told to use HTTPS.
    pub plain_listen: Option<SocketAddr>,
    /// A PEM file of authorities to trust, instead of the system's, when speaking to the authority (`SSL_CERT_FILE`).
    pub authorities: Option<PathBuf>,
    /// For authorities that admit their customers only.
    pub external_account: Option<ExternalAccount>,
}

/// An account with a certificate authority that an ACME account is bound to (RFC 8555, 7.3.4). Its Debug form keeps the
/// key.
#[derive(Clone, PartialEq, Eq)]
pub struct ExternalAccount {
    pub key_id: String,
    pub key: Vec<u8>,
}

impl std::fmt::Debug for ExternalAccount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ExternalAccount").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}

/// What is a member's own of the way nodes prove their names to certificate authorities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertDnsOptions {
    /// UDP and TCP; none: this member answers nobody.
    pub listen: Option<SocketAddr>,
    /// To whom the zone is delegated: names without a dot at the end.
    pub name_servers: Vec<String>,
    pub update: Option<DnsUpdate>,
}

/// `acme_dns`. Its Debug form keeps the secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeDns {
    pub provider: DnsProvider,
    /// Only for RFC 2136.
    pub server: String,
    pub zone: Option<String>,
    pub key_id: String,
    pub secret: TsigSecret,
    pub wait: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DnsProvider {
    Rfc2136,
    AliDns,
    DnsPod,
    Cloudflare,
}

/// A DNS server that is told by whoever leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsUpdate {
    /// `host:port`.
    pub server: String,
    /// Without a dot at the end, as the other name.
    pub zone: String,
    pub key_name: String,
    pub secret: TsigSecret,
}

/// A key shared with a DNS server. Its Debug form keeps the secret.
#[derive(Clone, PartialEq, Eq)]
pub struct TsigSecret(pub Vec<u8>);

impl std::fmt::Debug for TsigSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TsigSecret(…)")
    }
}

/// A reload through the API, and where its result goes. Whoever has read the files at the start carries it out.
pub type PendingReload = (ReloadRequest, tokio::sync::oneshot::Sender<Result<SettingsReport, String>>);

/// Regions by id; `None` takes a region of an earlier map away.
pub type DerpRegionMap = BTreeMap<u32, Option<DerpRegion>>;

/// Where DERP regions that are not ours come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DerpMapOptions {
    /// Of files (`derp.paths`); wins over what is fetched.
    pub fixed: DerpRegionMap,
    /// Fetched by the leader, in this order, later ones win (`derp.urls`).
    pub urls: Vec<Url>,
    /// Between two looks (`derp.update_frequency`).
    pub every: Duration,
    /// Between two probes of a region (`derp.probe_interval`); zero: none.
    pub probe_interval: Duration,
    /// A PEM file of authorities to trust instead of the system's (`SSL_CERT_FILE`).
    pub authorities: Option<PathBuf>,
}

impl Default for DerpMapOptions {
    fn default() -> DerpMapOptions {
        DerpMapOptions {
            fixed: DerpRegionMap::new(),
            urls: Vec::new(),
            every: Duration::from_secs(3 * 3600),
            probe_interval: Duration::ZERO,
            authorities: None,
        }
    }
}

impl DerpMapOptions {
    /// The regions of files alone.
    pub fn fixed_regions(&self) -> Vec<DerpRegion> {
        self.fixed.values().flatten().cloned().collect()
    }
}

/// The embedded relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmbeddedRelayOptions {
    /// A TLS listener of its own; `None`: only `/derp` on the client port.
    pub listen: Option<SocketAddr>,
    pub stun_listen: Option<SocketAddr>,
    /// `None` with [`EmbeddedRelayOptions::insecure_for_tests`]: self-signed.
    pub tls: Option<TlsFiles>,
    /// Where the relay's own key is kept; made when missing.
    pub key_path: PathBuf,
    /// Whether only nodes of the tailnet are admitted.
    pub verify_clients: bool,
    /// Whether other members may put the relay into the DERP map.
    pub advertise: bool,
    /// Region code and name; empty: the member's name.
    pub region_code: String,
    pub region_name: String,
    /// What clients dial and expect in the certificate.
    pub host_name: String,
    /// Literals, empty (ask DNS) or `none`.
    pub ipv4: String,
    pub ipv6: String,
    /// What clients dial; `None`: the port that was bound.
    pub port: Option<u16>,
    pub stun_port: Option<i32>,
    /// Clients shall not verify the certificate: laboratories only.
    pub insecure_for_tests: bool,
}

/// How much a stranger may take.
#[derive(Clone, Copy, Debug)]
pub struct ServerLimits {
    /// Open connections in all.
    pub connections_max: usize,
    /// Open connections and those that wait for their turn: what the limit of open files leaves for clients.
    pub sockets_max: usize,
    /// Connections of one address on which no node of the tailnet has spoken yet. A load balancer counts as one
    /// address.
    pub unauthenticated_per_address_max: usize,
    /// From the first byte of a connection to the end of its handshake.
    pub handshake: Duration,
    /// A request's body inside Noise.
    pub body_bytes_max: usize,
    /// A request's head.
    pub head_bytes_max: usize,
    /// How long a frame may wait for a client that does not read.
    pub stalled_client: Duration,
    /// First maps that have not reached their clients yet; each holds some hundred kilobytes. Further clients wait.
    pub unread_maps_max: usize,
    /// How long a client may take to close a map stream that it has replaced. One that stays open is another machine's.
    pub replaced_stream: Duration,
    /// How long a follow-up waits for a person.
    pub followup_hold: Duration,
    /// Between two batches of clients that are moved to members with fewer.
    pub rebalance_every: Duration,
    /// No client is moved while members differ by fewer clients.
    pub imbalance_min: usize,
    /// How long drain may take.
    pub drain: Duration,
    /// A map stream hears at least this often from us, or up to a fifth later.
    pub keep_alive: Duration,
    /// Clients are pinged so often by the clock, as simulated ones, which have no kernel; none: only beside frames of
    /// their map stream, because phones sleep.
    pub ping_clients: Option<Duration>,
}

impl Default for ServerLimits {
    fn default() -> ServerLimits {
        ServerLimits {
            connections_max: 65_536,
            sockets_max: usize::MAX,
            unauthenticated_per_address_max: 1_024,
            handshake: Duration::from_secs(10),
            body_bytes_max: 1 << 20,
            head_bytes_max: 16 << 10,
            stalled_client: Duration::from_secs(60),
            unread_maps_max: 1_024,
            replaced_stream: Duration::from_secs(5),
            followup_hold: Duration::from_secs(60),
            rebalance_every: Duration::from_secs(10),
            imbalance_min: 100,
            drain: Duration::from_secs(8),
            keep_alive: Duration::from_secs(50),
            ping_clients: None,
        }
    }
}

impl Options {
    /// The server's URL as in this member's file, and its extra URLs.
    pub fn urls(&self) -> Vec<String> {
        let extra = self.extra_urls.iter().map(|url| url.as_str().trim_end_matches('/').to_owned());
        [self.settings.server_url.clone()].into_iter().chain(extra).collect()
    }

    /// The ports for the extra URLs. If `listen_addr` does not have the port of the server's URL, a proxy has them.
    pub fn extra_ports(&self) -> Vec<SocketAddr> {
        let own = self.client_listen.port();
        let is_direct = Url::parse(&self.settings.server_url).is_ok_and(|url| url.port_or_known_default() == Some(own));
        let ports =
            self.extra_urls.iter().filter_map(Url::port_or_known_default).filter(|port| is_direct && *port != own);
        std::collections::BTreeSet::from_iter(ports)
            .into_iter()
            .map(|port| (self.client_listen.ip(), port).into())
            .collect()
    }

    /// Whether a client port serves plain HTTP. With a certificate, all of them serve TLS.
    pub fn serves_plain_http(&self, port: u16) -> bool {
        let is_meant = |url: &Url| url.scheme() == "http" && url.port_or_known_default() == Some(port);
        (self.client_tls.is_none() && self.client_acme.is_none()) || self.extra_urls.iter().any(is_meant)
    }

    /// The port for HTTP-01, unless that is a client port.
    pub fn challenge_port(&self) -> Option<SocketAddr> {
        self.client_acme
            .as_ref()?
            .plain_listen
            .filter(|it| self.extra_ports().iter().all(|extra| extra.port() != it.port()))
    }

    /// Whether clients find this member at port 80 of its own address, and may ask there if a captive portal lies between.
    pub fn answers_at_port_80(&self) -> bool {
        let speaks_tls = self.client_tls.is_some() || self.client_acme.is_some();
        let plain = self.client_acme.as_ref().and_then(|acme| acme.plain_listen);
        let ports = plain.into_iter().chain((!speaks_tls).then_some(self.client_listen));
        ports.into_iter().any(|addr| addr.port() == 80 && !addr.ip().is_loopback())
    }

    /// Where backups go; none: nowhere.
    pub fn backup_place(&self, world: &world::World) -> Option<Arc<dyn raft::backup::ObjectStorage>> {
        match (&self.backup_bucket, &self.backup_dir) {
            (Some(BackupStore(place)), _) => Some(place.clone()),
            (None, Some(folder)) => Some(raft::backup::folder(folder, &world.disk)),
            (None, None) => None,
        }
    }

    /// A member that founds (or continues) a cluster of one in `data_dir`, on free loopback ports, without relay,
    /// metrics or unix socket. What tests and simulations start from.
    pub fn new(name: &str, data_dir: impl Into<PathBuf>) -> Options {
        let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Options {
            name: name.to_owned(),
            data_dir: data_dir.into(),
            sealing_key: None,
            start: MemberStart::Found,
            settings: Settings {
                server_url: "http://127.0.0.1".to_owned(),
                base_domain: "example.ts.net".to_owned(),
                ..Settings::default()
            },
            noise_private: None,
            policy: None,
            extra_records_path: None,
            shared_errors: Vec::new(),
            places: BTreeMap::new(),
            reloads: None,
            derp: DerpMapOptions::default(),
            client_listen: anywhere,
            extra_urls: Vec::new(),
            self_signed: false,
            acme_dns: None,
            client_tls: None,
            client_acme: None,
            cert_dns: CertDnsOptions::default(),
            grpc_listen: None,
            grpc_insecure: false,
            client_url: String::new(),
            client_addresses: Vec::new(),
            metrics_listen: None,
            unix_socket: None,
            unix_socket_mode: 0o600,
            allowed_origins: Vec::new(),
            trusted_proxies: Vec::new(),
            peer_listen: anywhere,
            peer_advertise: "127.0.0.1:0".to_owned(),
            address_source: AddressSource::Configured,
            timing: raft::Timing::lan(),
            auto_remove_after: None,
            join_within: raft::JOIN_WITHIN,
            arrival: None,
            service_manager: ServiceManager::default(),
            console: ConsoleFiles::default(),
            timing_must_hold: true,
            snapshot_every: 10_000,
            space: raft::SpaceLimits::default(),
            backup_dir: None,
            drills: false,
            drills_freeze: Vec::new(),
            oidc: None,
            backup_bucket: None,
            bucket_config: bucket::BucketConfig::default(),
            relay: None,
            router_probes: RouterProbes::default(),
            rebalance_clients: true,
            limits: ServerLimits::default(),
            raft_runtime: None,
            relay_runtime: None,
        }
    }
}

/// A PEM file to trust instead of the system's.
pub(crate) fn authorities(options: &Options) -> Option<PathBuf> {
    let named = options.client_acme.as_ref().and_then(|acme| acme.authorities.clone());
    named.or_else(|| options.derp.authorities.clone())
}
