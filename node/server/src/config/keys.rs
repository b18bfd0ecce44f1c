//! Every configuration key, declared once: parsing, defaults, what a reload cannot apply, what a joining member takes over,
//! the sample file and the reference page follow from this table. Keys with secret values are named in [`secrets`].

use api::secrets;

/// One key that is read.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    /// Dotted, in lower case.
    pub path: &'static str,
    pub kind: Kind,
    /// A literal of the kind, or words in parentheses when it depends on something else; empty: none.
    pub default: &'static str,
    pub help: &'static str,
    pub scope: Scope,
    pub change: Change,
    pub sample: Sample,
}

/// How a value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Text,
    Url,
    Flag,
    Number,
    Duration,
    /// `host:port` or `:port`.
    Address,
    /// Relative to the file's folder.
    Path,
    /// A path whose content is the value.
    File,
    Prefix,
    /// An octal file mode.
    Mode,
    List,
    /// Everything below the key belongs to it.
    Section,
    Choice(&'static [&'static str]),
}

/// For whom a value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Replicated; the file counts when a cluster is created and when it is edited.
    Cluster,
    /// The cluster can store it, and then all members use that value at once. Otherwise each member reads its file.
    Stored(Group),
    /// Read by each member; meant to be the same in all files.
    Member,
    /// Differs between machines; joining members do not take it over.
    Machine,
}

/// Keys that are read together. While the cluster stores one of them, the files' values of the others do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    Provider,
    /// The exception: what is not stored comes from the member, whose cloud may have its own endpoint or role.
    Bucket,
    AcmeAccount,
    AcmeDns,
    DnsUpdate,
    DerpUpdates,
    RelayProbes,
    RouterProbes,
    Origins,
    DrillsFreeze,
    Rebalancing,
    AutoRemove,
}

/// When a changed value counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Reload,
    Restart,
    /// On reload, but adding or removing the key needs a restart.
    RestartWhenAddedOrRemoved,
    /// Only when a member or a cluster is created.
    OnlyWhenCreated,
}

/// How the sample file shows a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample {
    Value(&'static str),
    Commented(&'static str),
    Absent,
}

const fn declare(path: &'static str, kind: Kind, default: &'static str, help: &'static str) -> Key {
    Key { path, kind, default, help, scope: Scope::Member, change: Change::Restart, sample: Sample::Absent }
}

impl Key {
    /// The default, where it is a value and no words for people.
    pub fn literal(&self) -> Option<&'static str> {
        Some(self.default).filter(|text| !text.is_empty() && !text.starts_with('('))
    }

    /// What a value looks like.
    pub fn example(&self) -> &'static str {
        match self.sample {
            Sample::Value(text) | Sample::Commented(text) => text,
            Sample::Absent => self.default,
        }
    }

    /// A key of the replicated settings.
    const fn cluster(self) -> Key {
        Key { scope: Scope::Cluster, change: Change::Reload, ..self }
    }
    const fn stored(self, group: Group) -> Key {
        Key { scope: Scope::Stored(group), ..self }
    }
    const fn machine(self) -> Key {
        Key { scope: Scope::Machine, ..self }
    }
    const fn changes(self, change: Change) -> Key {
        Key { change, ..self }
    }
    const fn sample(self, value: &'static str) -> Key {
        Key { sample: Sample::Value(value), ..self }
    }
    const fn commented(self, value: &'static str) -> Key {
        Key { sample: Sample::Commented(value), ..self }
    }
}

use Change::{OnlyWhenCreated, Reload, RestartWhenAddedOrRemoved};
use Kind::{Address, Choice, Duration, File, Flag, List, Mode, Number, Path, Prefix, Section, Text, Url};

/// In the order of the reference page and the sample file.
#[rustfmt::skip]
pub const KEYS: &[Key] = &[
    declare("server_url", Url, "(required)",
        "The URL that clients use to log in. It must reach every member: use a DNS name with one address per member, or a load balancer.").cluster().sample("https://hs.example.com"),
    declare("listen_addr", Address, "127.0.0.1:8080",
        "Address of the client port, which serves the control protocol, the API and, unless cluster.derp_listen_addr is set, DERP.").sample("0.0.0.0:443"),
    declare("metrics_listen_addr", Address, "",
        "Address that serves /metrics, /metrics/nodes, /livez and /readyz. If unset, the port is not opened.").sample("127.0.0.1:9090"),
    declare("grpc_listen_addr", Address, "[::]:50443",
        "Address of the gRPC API for Headscale's CLI. The port is opened only when TLS is configured or grpc_allow_insecure is true.").sample("127.0.0.1:50443"),
    declare("grpc_allow_insecure", Flag, "false",
        "Serve gRPC without TLS.").commented("true"),
    declare("trusted_proxies", List, "[]",
        "Addresses or prefixes of reverse proxies whose X-Forwarded-For header is trusted.").commented("[127.0.0.1, \"::1\"]"),
    declare("noise.private_key_path", Path, "",
        "Path to Headscale's Noise key. It is read when the cluster is created, so that existing Headscale clients accept the new server.").changes(OnlyWhenCreated),
    declare("prefixes.v4", Prefix, "100.64.0.0/10",
        "IPv4 range for node addresses, within 100.64.0.0/10. If only one of the two prefixes is set, nodes get no address of the other family.").cluster().sample("100.64.0.0/10"),
    declare("prefixes.v6", Prefix, "fd7a:115c:a1e0::/48",
        "IPv6 range for node addresses, within fd7a:115c:a1e0::/48.").cluster().sample("fd7a:115c:a1e0::/48"),
    declare("prefixes.allocation", Choice(&["sequential", "random"]), "sequential",
        "How addresses are assigned to new nodes.").cluster().sample("sequential"),
    declare("derp.server.enabled", Flag, "(false; true with cluster.derp_listen_addr)",
        "Run the embedded DERP relay. Each member's relay is a separate region.").sample("true"),
    declare("derp.server.region_code", Text, "(cluster.name)",
        "Region code of this member's relay.").machine().commented("hs1"),
    declare("derp.server.region_name", Text, "(cluster.name)",
        "Region name of this member's relay.").machine().commented("hs1"),
    declare("derp.server.verify_clients", Flag, "true",
        "Allow only nodes of this tailnet to use the relay.").sample("true"),
    declare("derp.server.stun_listen_addr", Address, "",
        "UDP address of the STUN server. If unset, STUN is not served.").sample("0.0.0.0:3478"),
    declare("derp.server.private_key_path", Path, "(derp.key in cluster.data_dir)",
        "Path to the relay's private key. The file is created if it does not exist."),
    declare("derp.server.automatically_add_embedded_derp_region", Flag, "true",
        "Add this member's relay to the DERP map.").sample("true"),
    declare("derp.server.last_resort", Flag, "false",
        "Make clients use the members' relays only while no relay host or external region responds.").cluster().commented("true"),
    declare("derp.server.ipv4", Text, "(resolved through DNS)",
        "IPv4 address of the relay in the DERP map. Set it to none to disable IPv4.").machine().commented("203.0.113.1"),
    declare("derp.server.ipv6", Text, "(resolved through DNS)",
        "IPv6 address of the relay in the DERP map. Set it to none to disable IPv6.").machine().commented("2001:db8::1"),
    declare("derp.urls", List, "[]",
        "URLs of DERP maps, which the leader fetches. Later maps override earlier ones, and a failed fetch changes nothing. In a map, nomeasurenohome: true keeps nodes from choosing a region as their home, and homeparams.regionscore makes a region more (0.5) or less (2) preferred.").sample("[]"),
    declare("derp.paths", List, "[]",
        "Files that contain DERP maps in Headscale's or Tailscale's format. They override derp.urls.").cluster().sample("[]"),
    declare("derp.auto_update_enabled", Flag, "true",
        "Fetch derp.urls periodically. If false, they are fetched only once. Headscale's default is false.").stored(Group::DerpUpdates),
    declare("derp.update_frequency", Duration, "3h",
        "How often derp.urls is fetched. The minimum is 1m.").sample("3h").stored(Group::DerpUpdates),
    declare("derp.probe_interval", Duration, "5s",
        "How often external relays are probed. A region that fails three probes is removed from the DERP map. 0 disables probing.").stored(Group::RelayProbes),
    declare("node.approval", Flag, "false",
        "Require approval (hsraft nodes approve) for nodes that are added by a sign-in.").cluster().sample("false"),
    declare("node.expiry", Duration, "0",
        "Lifetime of node keys. 0 means that keys do not expire.").cluster().sample("0"),
    declare("node.ephemeral.inactivity_timeout", Duration, "30m",
        "How long an ephemeral node can be offline before it is deleted. Must be longer than 65s.").cluster().sample("30m"),
    declare("node.tagged_name_pattern", Text, "",
        "Regular expression that the whole name of each tagged node should match, such as [a-z]+-[a-z]+-[0-9]{3}. hsraft status names the nodes that differ, except ephemeral ones.").cluster(),
    declare("node.routes.selection", Choice(&["active-passive-failover", "regional-routing-failover"]), "active-passive-failover",
        "Which router of a subnet clients use: all the same one, or each one in its home region if there is a healthy one.").cluster(),
    declare("node.routes.ha.probe_interval", Duration, "3s",
        "How often subnet routers, service hosts and app connectors that have a standby are probed. 0 disables probing, and the standby then takes over only when the node goes offline.").stored(Group::RouterProbes),
    declare("node.routes.ha.probe_timeout", Duration, "3s",
        "How long a node has to answer a probe before its standby takes over.").stored(Group::RouterProbes),
    declare("acme_url", Url, "https://acme-v02.api.letsencrypt.org/directory",
        "Directory URL of the ACME server."),
    declare("acme_email", Text, "",
        "Contact email address for the ACME account."),
    declare("acme_eab_key_id", Text, "",
        "Key ID for external account binding, which CAs such as ZeroSSL and Google require. Requires acme_eab_hmac_key.").stored(Group::AcmeAccount),
    declare(secrets::ACME_EAB_HMAC_KEY, Text, "",
        "HMAC key for external account binding, in base64 as provided by the CA.").stored(Group::AcmeAccount),
    declare("acme_dns.provider", Choice(&["none", "rfc2136", "alidns", "dnspod", "cloudflare"]), "none",
        "Where DNS-01 challenges for the server certificate are published.").stored(Group::AcmeDns),
    declare("acme_dns.zone", Text, "(the name without its first label)",
        "DNS zone that contains the name.").stored(Group::AcmeDns),
    declare("acme_dns.server", Text, "(required for rfc2136)",
        "DNS server to send RFC 2136 updates to. The default port is 53.").stored(Group::AcmeDns),
    declare("acme_dns.key_id", Text, "(required except for cloudflare)",
        "TSIG key name, Alibaba Cloud AccessKey ID or Tencent Cloud SecretId.").stored(Group::AcmeDns),
    declare(secrets::ACME_DNS_SECRET, Text, "",
        "TSIG secret, AccessKey secret, SecretKey or Cloudflare API token.").stored(Group::AcmeDns),
    declare("acme_dns.secret_path", File, "",
        "Path to a file that contains that secret."),
    declare("acme_dns.wait", Duration, "(60s; 0 for rfc2136)",
        "Time between publishing a record and its validation, at most 30m. With rfc2136, the zone's name servers are also polled.").stored(Group::AcmeDns),
    declare("tls_letsencrypt_hostname", Text, "",
        "Obtain the server certificate for this name or public IP address through ACME. All members share the certificate. If none of this key, tls_cert_path and cluster.certificate_name is set, the member serves plain HTTP.").sample("hs.example.com"),
    declare("tls_letsencrypt_challenge_type", Choice(&["HTTP-01", "TLS-ALPN-01", "DNS-01"]), "HTTP-01",
        "ACME challenge type. HTTP-01 requires port 80, TLS-ALPN-01 requires port 443, and DNS-01 requires the acme_dns section."),
    declare("tls_letsencrypt_listen", Address, ":80",
        "Address that answers HTTP-01 challenges and redirects all other requests to HTTPS. Set it to none to keep the port closed."),
    declare("tls_cert_path", Path, "",
        "Path to the server certificate chain in PEM format. The file is reloaded when it changes. Requires tls_key_path.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/tls/fullchain.pem"),
    declare("tls_key_path", Path, "",
        "Path to the private key for tls_cert_path. The hsraft user must be able to read it.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/tls/privkey.pem"),
    declare("log.level", Text, "info",
        "Log level: error, warn, info, debug, trace, or a filter such as node::control=debug,info. RUST_LOG takes precedence.").changes(Reload).sample("info"),
    declare("log.format", Choice(&["text", "json"]), "text",
        "Format of the log output.").sample("text"),
    declare("log.json_style", Choice(&["hsraft", "headscale"]), "(hsraft, or headscale if the file sets ephemeral_node_inactivity_timeout)",
        "Field style of the JSON log. The headscale style uses lowercase levels and the fields time and message."),
    declare("policy.mode", Choice(&["file", "database"]), "file",
        "If set to database, policy.path is ignored.").sample("file"),
    declare("policy.path", File, "",
        "Path to the policy. A reload or a restart applies edits of that file. An empty file is rejected, unless the configuration has Headscale's database section, in which case it means no policy.").cluster().changes(RestartWhenAddedOrRemoved).sample("\"\""),
    declare("policy.managed_externally", Flag, "false",
        "Make the console warn that the policy is managed elsewhere, such as in Git or by Terraform. Changes remain possible.").cluster(),
    declare("policy.external_link", Url, "",
        "URL that this warning links to.").cluster(),
    declare("dns.magic_dns", Flag, "true",
        "Enable MagicDNS, which gives nodes names such as laptop.tailnet.example.net.").cluster().sample("true"),
    declare("dns.base_domain", Text, "(required with dns.magic_dns)",
        "Domain of the MagicDNS names. The host of server_url must not be in this domain.").cluster().sample("tailnet.example.net"),
    declare("dns.override_local_dns", Flag, "(true with dns.nameservers.global)",
        "Make clients use only the resolvers in dns.nameservers.global instead of their local ones.").cluster().sample("true"),
    declare("dns.nameservers.global", List, "[]",
        "DNS resolvers for clients. Each is an IP address, an https:// URL, or an entry such as {address: 10.0.0.53, use_with_exit_node: true}, which clients 1.88 and later also query while they use an exit node.").cluster().sample("[1.1.1.1, 9.9.9.9]"),
    declare("dns.nameservers.split", Section, "{}",
        "DNS resolvers for specific domains (split DNS).").cluster().sample("{corp.example.com: [10.0.0.53]}"),
    declare("dns.search_domains", List, "[]",
        "Search domains in addition to dns.base_domain.").cluster().sample("[]"),
    declare("dns.extra_records", List, "[]",
        "Additional DNS records for clients: A, AAAA, or a CNAME that points to a node or another record. A name without a dot is also served under dns.base_domain.").cluster().sample("[{name: printer.tailnet.example.net, type: A, value: 100.64.0.9}]"),
    declare("dns.extra_records_path", File, "",
        "Path to a JSON file to use instead of dns.extra_records. Changes to the file apply within seconds, without a reload.").cluster(),
    declare("unix_socket", Path, "(hsraft.sock in cluster.data_dir)",
        "Path of the admin socket, which the CLI uses on this host.").sample("/run/hsraft/hsraft.sock"),
    declare("unix_socket_permission", Mode, "0o600",
        "File mode of unix_socket.").sample("\"0o770\""),
    declare("http.cors.allowed_origins", List, "[]",
        "Origins that are allowed to call the API from a browser (CORS).").sample("[]").stored(Group::Origins),
    declare("oidc.issuer", Url, "",
        "Issuer URL of the OpenID Connect identity provider. If unset, register nodes with a pre-auth key or with hsraft nodes register.").commented("https://idp.example.com").stored(Group::Provider),
    declare("oidc.client_id", Text, "(required with oidc.issuer)",
        "Client ID registered with the identity provider.").commented("hsraft").stored(Group::Provider),
    declare(secrets::OIDC_CLIENT_SECRET, Text, "",
        "Client secret registered with the identity provider.").stored(Group::Provider),
    declare("oidc.client_secret_path", File, "",
        "Path to a file that contains the client secret. The path can include variables such as ${CREDENTIALS_DIRECTORY}.").commented("/etc/hsraft/oidc-secret"),
    declare("oidc.scope", List, "[openid, profile, email]",
        "Scopes to request from the identity provider.").cluster().commented("[openid, profile, email]"),
    declare("oidc.email_verified_required", Flag, "true",
        "Accept an email address only if the identity provider has verified it.").cluster(),
    declare("oidc.use_expiry_from_token", Flag, "false",
        "Make node keys expire when the ID token expires.").cluster(),
    declare("oidc.offboarding.enabled", Flag, "false",
        "Check users with the identity provider regularly, and end the access of those whom it refuses. Turning this off deletes the stored refresh tokens.").cluster(),
    declare("oidc.offboarding.interval", Duration, "1h",
        "Time between two checks of a user, from 1m to 24h.").cluster(),
    declare("oidc.extra_params", Section, "{}",
        "Additional parameters for the authorization URL.").stored(Group::Provider),
    declare("oidc.allowed_domains", List, "[]",
        "Email domains that are allowed to sign in. An empty list allows all domains.").cluster().commented("[example.com]"),
    declare("oidc.allowed_groups", List, "[]",
        "Users must be in one of these groups to sign in. If the list is empty, no group is required.").cluster().commented("[]"),
    declare("oidc.allowed_users", List, "[]",
        "Email addresses that are allowed to sign in. An empty list allows all addresses.").cluster().commented("[]"),
    declare("oidc.username_claim", Text, "preferred_username",
        "The claim that contains the user name.").cluster(),
    declare("oidc.groups_claim", Text, "groups",
        "The claim that lists the user's groups. For a nested claim, use a path such as realm_access.roles. A claim whose name contains the dots takes precedence.").cluster(),
    declare("oidc.console.owner", List, "[]",
        "Users who receive the owner role at each sign-in, as verified email addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.admin", List, "[]",
        "Users who receive the admin role at each sign-in, as verified email addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.network_admin", List, "[]",
        "Users who receive the network-admin role at each sign-in, as verified email addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.it_admin", List, "[]",
        "Users who receive the it-admin role at each sign-in, as verified email addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.read_only", List, "[]",
        "Users who receive the auditor role at each sign-in, as verified email addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.user", List, "[]",
        "Users who can manage their own nodes in the console. * matches everyone who is allowed to sign in.").cluster(),
    declare("oidc.only_start_if_oidc_is_available", Flag, "false",
        "Refuse to start if the identity provider is unreachable. Headscale's default is true."),
    declare("oidc.pkce.enabled", Flag, "true",
        "Use PKCE. Headscale's default is false.").stored(Group::Provider),
    declare("oidc.pkce.method", Choice(&["S256", "plain"]), "S256",
        "PKCE challenge method.").stored(Group::Provider),
    declare("clients.download_url", Url, "",
        "URL of a directory with the Tailscale clients, to use instead of Tailscale's download site. See docs/tailnet/invitations.md.").cluster(),
    declare("logtail.enabled", Flag, "false",
        "Allow clients to send their logs to Tailscale.").cluster().sample("false"),
    declare("taildrop.enabled", Flag, "true",
        "Allow clients to send files to each other with Taildrop.").cluster().sample("true"),
    declare("auto_update.enabled", Flag, "",
        "Whether new clients update themselves automatically. If unset, each user decides. A client keeps the first value that it receives.").cluster().commented("true"),
    declare("auto_update.latest_version", Text, "",
        "Clients older than this version report that an update is available, and are updated if they allow it.").cluster().commented("1.102.1"),
    declare("auto_update.secure_version", Text, "",
        "Clients older than this version report that an urgent update is available, and are updated if they allow it.").cluster().commented("1.98.2"),
    declare("randomize_client_port", Flag, "false",
        "Make clients use a random WireGuard port.").cluster().sample("false"),
    declare("presence.grace", Duration, "10s",
        "How long a node stays online after its map stream ends.").cluster().sample("10s"),
    declare("presence.member_loss_grace", Duration, "60s",
        "How long a node stays online after its member fails. From feature level 8, this is added to the 120 seconds that a client needs to notice.").cluster().sample("60s"),
    declare("cluster.name", Text, "(host name)",
        "Name of this member. It must be a DNS label that is unique in the cluster.").machine().commented("hs1"),
    declare("cluster.data_dir", Path, super::DATA_DIR,
        "Path of the data directory.").sample("/var/lib/hsraft"),
    declare("cluster.peer_listen_addr", Address, "([::]:7443)",
        "Address of the peer port, which other members connect to with mutual TLS. Allow access from members only.").commented("0.0.0.0:7443"),
    declare("cluster.peer_advertise_addr", Text, "(detected by init or join)",
        "The host:port that other members use to connect to this member. If DNS points directly at the members, clients receive the same address for the relay, STUN and the dial plan.").machine().commented("10.0.0.1:7443"),
    declare("cluster.timing", Choice(&["auto", "lan", "cautious", "wan"]), "auto",
        "Lower limit of the election timeout for the whole cluster: 150 ms (auto, lan), 300 ms (cautious) or 1 s (wan). Above this limit, Raft timing adapts to network and disk latency automatically.").sample("auto"),
    declare("cluster.timing_check", Choice(&["refuse", "warn"]), "refuse",
        "What a new member does if its disk takes more than 1 s to sync: exit with code 16 (refuse) or log a warning (warn).").changes(OnlyWhenCreated).sample("refuse"),
    declare("cluster.auto_remove_after", Duration, "0",
        "Remove a voter that has been unreachable for this long, if a learner can replace it. The minimum is 1m. 0 disables automatic removal.").commented("24h").stored(Group::AutoRemove),
    declare("cluster.snapshot_every", Number, "10000",
        "Number of log entries between snapshots. The minimum is 100.").sample("10000"),
    declare("cluster.backup_dir", Path, "",
        "Directory for backups, which must be the same on every member. A full backup is written every hour, and the log is archived every 10 s.").commented("/backup/hsraft"),
    declare("cluster.backup_url", Url, "",
        "S3 bucket for backups, as an alternative to cluster.backup_dir.").commented("s3://backups/hsraft").stored(Group::Bucket),
    declare("cluster.backup_s3.endpoint", Url, "(AWS_ENDPOINT_URL)",
        "URL of the S3 endpoint.").commented("https://s3.example.com").stored(Group::Bucket),
    declare("cluster.backup_s3.region", Text, "(AWS_REGION)",
        "S3 region.").commented("eu-central-1").stored(Group::Bucket),
    declare("cluster.backup_s3.access_key_id", Text, "(AWS_ACCESS_KEY_ID)",
        "S3 credentials. Prefer the environment variable to the configuration file.").stored(Group::Bucket),
    declare(secrets::S3_SECRET_ACCESS_KEY, Text, "(AWS_SECRET_ACCESS_KEY)",
        "S3 credentials. Prefer the environment variable to the configuration file.").stored(Group::Bucket),
    declare("cluster.backup_s3.allow_http", Flag, "false",
        "Allow an S3 endpoint that does not use TLS.").stored(Group::Bucket),
    declare("cluster.backup_s3.addressing", Choice(&["auto", "path", "virtual", "domain"]), "(auto)",
        "Bucket addressing style: path (https://s3.example.com/backups), virtual (https://backups.s3.example.com), domain (the endpoint is a domain bound to the bucket), or auto to use the style that the provider requires.").stored(Group::Bucket),
    declare("cluster.backup_s3.checksum", Choice(&["auto", "sha256", "none"]), "(auto)",
        "Whether uploads include a checksum. With auto, checksums are sent once the server has rejected an upload without one.").stored(Group::Bucket),
    declare("cluster.backup_s3.instance_role", Choice(&["aws", "alibaba", "tencent"]), "",
        "Use the credentials of this host's instance role instead of an access key."),
    declare("cluster.backup_s3.metadata_endpoint", Url, "(the cloud provider's default)",
        "URL of the metadata service that provides the instance role's credentials."),
    declare("cluster.sealing_key_path", Path, "(sealing.key in cluster.data_dir)",
        "Path to the sealing key, which decrypts the cluster's secrets. See docs/cluster/key-rotation.md.").commented("/run/credentials/hsraft.service/sealing.key"),
    declare("cluster.disk_low_mib", Number, "256",
        "Writes are refused when free disk space falls below this many MiB.").commented("256"),
    declare("cluster.disk_reserve_mib", Number, "64",
        "Disk space in MiB that is reserved so that the member can keep serving reads when the disk is full.").commented("64"),
    declare("cluster.drills", Flag, "false",
        "Allow drills to inject faults into this member. See docs/cluster/drills.md.").commented("true"),
    declare("cluster.drills_freeze", List, "[]",
        "Periods during which drills are not allowed, each written as START/END.").commented("[\"2026-12-20T00:00:00Z/2027-01-04T00:00:00Z\"]").stored(Group::DrillsFreeze),
    declare("cluster.audit_rows", Number, "10000",
        "Number of entries by nodes and jobs that the audit log keeps, and the least number of others, from 100 to 1000000.").cluster().commented("10000"),
    declare("cluster.audit_retention", Duration, "366d",
        "How long the audit log keeps the changes that people make, and the backup location keeps its copy.").cluster().commented("366d"),
    declare("cluster.certificate_name", Text, "",
        "Serve the certificate that the cluster stores for this name. Upload it with hsraft cert set --cert FILE --key FILE.").commented("hs.example.com"),
    declare("cluster.client_url", Url, "",
        "URL that reaches only this member. The relay's host name is derived from it.").machine().commented("https://hs1.example.com"),
    declare("cluster.client_addresses", List, "(resolved from cluster.client_url, or the public address)",
        "Addresses that clients use to reach this member. They are used for cluster.dial_plan and for the member's relay.").machine().commented("[203.0.113.1, \"2001:db8::1\"]"),
    declare("cluster.extra_urls", List, "[]",
        "URLs to serve in addition to server_url, such as an earlier one that nodes still use. If listen_addr has the port of server_url, their ports are opened too.").commented("[\"http://203.0.113.1:8080\"]"),
    declare("cluster.self_signed_certificate", Flag, "false",
        "While no other certificate is configured, generate one for the relay and pin it in the DERP map. The client ports then accept both TLS and plain HTTP.").commented("true"),
    declare("cluster.dial_plan", Flag, "false",
        "Send the members' addresses to clients, so that they can reconnect without DNS. Drained and unreachable members are omitted. Enable this only if there is no proxy and all members use the same port.").cluster().sample("false"),
    declare("cluster.rebalance_clients", Flag, "true",
        "Gradually move clients to other members if their home relay is on this one, or if it has many more clients than others. See docs/cluster/load-balancers.md.").commented("true").stored(Group::Rebalancing),
    declare("cluster.cert_dns.mode", Choice(&["off", "answer", "update"]), "off",
        "How DNS challenges for tailscale cert are published: answer (the members are the name servers for dns.base_domain) or update (RFC 2136). See docs/tailnet/https-certificates.md.").cluster().commented("answer"),
    declare("cluster.cert_dns.listen_addr", Address, "",
        "In answer mode, the address of the DNS port (UDP and TCP).").commented("0.0.0.0:53"),
    declare("cluster.cert_dns.name_servers", List, "(host of server_url)",
        "In answer mode, the host names of the name servers.").commented("[hs1.example.com, hs2.example.com, hs3.example.com]"),
    declare("cluster.cert_dns.update_server", Text, "(required in update mode)",
        "In update mode, the DNS server to send updates to. The default port is 53.").commented("ns1.example.com:53").stored(Group::DnsUpdate),
    declare("cluster.cert_dns.update_zone", Text, "(dns.base_domain)",
        "In update mode, the zone that contains dns.base_domain.").commented("ts.example.com").stored(Group::DnsUpdate),
    declare("cluster.cert_dns.tsig_key_name", Text, "(required in update mode)",
        "In update mode, the name of the TSIG key (tsig-keygen -a hmac-sha256 NAME).").commented("hsraft").stored(Group::DnsUpdate),
    declare(secrets::TSIG_SECRET, Text, "",
        "In update mode, the TSIG secret in base64. It must be at least 16 bytes long.").stored(Group::DnsUpdate),
    declare("cluster.cert_dns.tsig_secret_path", File, "",
        "Path to a file that contains the TSIG secret.").commented("/etc/hsraft/tsig"),
    declare("cluster.derp_listen_addr", Address, "",
        "Separate address for the relay. If unset, DERP is served on listen_addr.").commented("0.0.0.0:8443"),
    declare("cluster.derp_host_name", Text, "(host of cluster.client_url or server_url)",
        "Host name of the relay. It must match the relay's certificate.").machine().commented("hs1.example.com"),
    declare("cluster.derp_port", Number, "(the listening port)",
        "Port of the relay in the DERP map.").commented("8443"),
    declare("cluster.derp_stun_port", Number, "(the listening port)",
        "STUN port of the relay in the DERP map.").commented("3478"),
    declare("cluster.derp_tls_cert_path", Path, "(tls_cert_path)",
        "Path to the relay's certificate chain in PEM format.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/derp-cert.pem"),
    declare("cluster.derp_tls_key_path", Path, "(tls_key_path)",
        "Path to the private key for the relay's certificate.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/derp-key.pem"),
    declare("cluster.derp_insecure_for_tests", Flag, "false",
        "Make clients skip verification of the relay's certificate. Use this only for tests."),
];

/// A key that is not read any more, or never was.
#[derive(Clone, Copy, Debug)]
pub enum Retired {
    /// Headscale's, without effect here; the reason.
    Ignored(&'static str),
    /// The same, with everything below it.
    IgnoredTree(&'static str),
    /// The new key, which gets its value.
    Renamed(&'static str),
    /// The same for Headscale 0.30's name of a key, which needs no warning.
    Alias(&'static str),
    /// The same, and how the meaning differs.
    Widened(&'static str, &'static str),
    /// A list whose items are `prefixes.v4` and `prefixes.v6`.
    Prefixes,
    /// The reason.
    Removed(&'static str),
}

use Retired::{Alias, Ignored, IgnoredTree, Prefixes, Removed, Renamed, Widened};

const NO_CACHE: &str = "certificates and the ACME account are stored encrypted in the cluster";

const NO_DATABASE: &str =
    "the state is stored in the replicated log; to import a Headscale database, run `hsraft import`";

#[rustfmt::skip]
pub const RETIRED: &[(&str, Retired)] = &[
    ("derp.server.region_id", Ignored("each member is assigned a region ID when it joins, and never replaces a region of a DERP map")),
    ("derp.server.stun.enabled", Ignored("STUN is served when derp.server.stun_listen_addr is set")),
    ("oidc.enabled", Ignored("sign-in is offered when oidc.issuer is set")),
    ("disable_check_updates", Ignored("the server never checks for updates")),
    ("database", IgnoredTree(NO_DATABASE)),
    ("tls_letsencrypt_cache_dir", Ignored(NO_CACHE)),
    ("tls.cert_path", Alias("tls_cert_path")),
    ("tls.key_path", Alias("tls_key_path")),
    ("tls.acme.hostname", Alias("tls_letsencrypt_hostname")),
    ("tls.acme.challenge_type", Alias("tls_letsencrypt_challenge_type")),
    ("tls.acme.http_listen", Alias("tls_letsencrypt_listen")),
    ("tls.acme.url", Alias("acme_url")),
    ("tls.acme.email", Alias("acme_email")),
    ("tls.acme.cache_dir", Ignored(NO_CACHE)),
    ("dns.certificates", IgnoredTree("use cluster.cert_dns for the certificates of nodes")),
    ("dns.challenge", IgnoredTree("use acme_dns for the server's certificate, and cluster.cert_dns for those of nodes")),
    ("tailsql", IgnoredTree("there is no SQL database to query")),
    ("cli", IgnoredTree("only the CLI reads this section")),
    ("tuning", IgnoredTree("map updates are batched automatically")),
    ("preauth_keys.revoked_retention", Ignored("deleted keys are not kept")),
    ("acl_policy_path", Renamed("policy.path")),
    ("ephemeral_node_inactivity_timeout", Renamed("node.ephemeral.inactivity_timeout")),
    ("oidc.expiry", Widened("node.expiry", "which also applies to nodes that did not sign in through the identity provider")),
    ("allocation", Renamed("prefixes.allocation")),
    ("log_level", Renamed("log.level")),
    ("dns_config.magic_dns", Renamed("dns.magic_dns")),
    ("dns_config.base_domain", Renamed("dns.base_domain")),
    ("dns_config.override_local_dns", Renamed("dns.override_local_dns")),
    ("dns_config.nameservers", Renamed("dns.nameservers.global")),
    ("dns_config.restricted_nameservers", Renamed("dns.nameservers.split")),
    ("dns_config.domains", Renamed("dns.search_domains")),
    ("dns_config.extra_records", Renamed("dns.extra_records")),
    ("dns.nameservers.restricted", Renamed("dns.nameservers.split")),
    ("db_type", Renamed("database.type")),
    ("db_path", Renamed("database.sqlite.path")),
    ("db_host", Renamed("database.postgres.host")),
    ("db_port", Renamed("database.postgres.port")),
    ("db_name", Renamed("database.postgres.name")),
    ("db_user", Renamed("database.postgres.user")),
    (secrets::OLD_POSTGRES_PASSWORD, Renamed(secrets::POSTGRES_PASSWORD)),
    ("db_ssl", Renamed("database.postgres.ssl")),
    ("private_key_path", Removed("it belonged to a protocol that was removed; only noise.private_key_path is used")),
    ("node_update_check_interval", Removed("map updates are sent immediately")),
    ("changes_check_interval", Removed("map updates are sent immediately")),
    ("tls_client_auth_mode", Removed("clients are identified by their machine keys")),
    ("dns.use_username_in_magic_dns", Removed("MagicDNS names never contain the user name")),
    ("dns_config.use_username_in_magic_dns", Removed("MagicDNS names never contain the user name")),
    ("oidc.domain_map", Removed("users are not derived from email domains")),
    ("oidc.strip_email_domain", Removed("user names come from the identity provider (preferred_username)")),
    ("oidc.map_legacy_users", Removed("users are identified by the identity provider's ID, never by name")),
    ("ip_prefixes", Prefixes),
];

impl Retired {
    /// Today's name.
    pub fn new_key(self) -> Option<&'static str> {
        match self {
            Renamed(to) | Alias(to) | Widened(to, _) => Some(to),
            Prefixes => Some("prefixes.v4"),
            Ignored(_) | IgnoredTree(_) | Removed(_) => None,
        }
    }

    /// The same where that key is read.
    pub fn successor(self) -> Option<&'static str> {
        self.new_key().filter(|to| matches!(find(to), Some(KnownKey::Read(_))))
    }

    /// Whether `hsraft config migrate` takes it out of a file.
    pub fn is_migrated(self) -> bool {
        !matches!(self, Ignored(_) | IgnoredTree(_))
    }

    /// Why, or what to write instead.
    pub fn advice(self) -> String {
        match self {
            Ignored(why) | IgnoredTree(why) | Removed(why) => why.to_owned(),
            // `hsraft config migrate` still renames it, for the import.
            Renamed(to) if to.starts_with("database.") => NO_DATABASE.to_owned(),
            Renamed(to) => format!("use {to}"),
            Alias(to) => format!("it is Headscale 0.30's name for {to}"),
            Widened(to, difference) => format!("use {to}, {difference}"),
            Prefixes => "use prefixes.v4 and prefixes.v6".to_owned(),
        }
    }
}

/// Other keys than its successor with which an old key is not read. Headscale starts with such a file, and ignores it.
pub fn rivals(old: &str) -> &'static [&'static str] {
    match old.split('.').next() {
        Some("ip_prefixes") => &["prefixes.v6"],
        Some("dns_config") => &["dns.base_domain", "dns.magic_dns"],
        _ => &[],
    }
}

/// The key of an item of `ip_prefixes`.
pub fn prefix_key(prefix: &str) -> &'static str {
    if prefix.contains(':') { "prefixes.v6" } else { "prefixes.v4" }
}

/// What is known of a path.
#[derive(Clone, Copy, Debug)]
pub enum KnownKey {
    Read(&'static Key),
    Retired(Retired),
}

/// What a dotted, lower-case path is: a key, or something in the tree of one.
pub fn find(path: &str) -> Option<KnownKey> {
    let is_below = |tree: &str| path.strip_prefix(tree).is_some_and(|rest| rest.starts_with('.'));
    let read = KEYS.iter().find(|key| key.path == path || key.kind == Section && is_below(key.path));
    let mut retired = RETIRED.iter();
    read.map(KnownKey::Read).or_else(|| {
        let found = retired.find(|(key, why)| *key == path || matches!(why, IgnoredTree(_)) && is_below(key));
        found.map(|(_, retired)| KnownKey::Retired(*retired))
    })
}

/// The declaration of a key that this program reads.
pub fn key(path: &str) -> &'static Key {
    KEYS.iter().find(|key| key.path == path).unwrap_or_else(|| unreachable!("{path} is not declared"))
}

/// All keys, also those that are not read.
pub fn paths() -> impl Iterator<Item = &'static str> {
    KEYS.iter().map(|key| key.path).chain(RETIRED.iter().map(|(path, _)| *path))
}

/// Whether some known key lies below `path`.
pub fn is_section(path: &str) -> bool {
    first_below(path).is_some()
}

pub fn first_below(path: &str) -> Option<&'static str> {
    paths().find(|key| key.strip_prefix(path).is_some_and(|rest| rest.starts_with('.')))
}

/// The known key that looks most like `path`, if any does.
pub fn nearest(path: &str) -> Option<&'static str> {
    let leaf = path.rsplit('.').next().unwrap_or(path);
    let ignored = RETIRED.iter().filter(|(_, retired)| !retired.is_migrated()).map(|(key, _)| *key);
    KEYS.iter()
        .map(|key| key.path)
        .chain(ignored)
        .map(|key| {
            let same_leaf = key.rsplit('.').next() == Some(leaf) && leaf.len() > 3;
            (if same_leaf { 1 } else { distance(path, key) }, key)
        })
        .min()
        .filter(|(distance, key)| *distance <= 2.max(key.len() / 4))
        .map(|(_, key)| key)
}

/// How many letters to insert, drop or change. For a much longer `a` it is only an upper bound, which costs nothing.
pub fn distance(a: &str, b: &str) -> usize {
    if a.len() > 2 * b.len() + 8 { a.len() } else { strsim::levenshtein(a, b) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_key_is_what_a_person_meant() {
        for (typed, meant) in [
            ("server_ulr", Some("server_url")),
            ("listenaddr", Some("listen_addr")),
            ("dns.nameserver.global", Some("dns.nameservers.global")),
            ("dns.nameservers.restricted", None),
            ("magic_dns", Some("dns.magic_dns")),
            ("cluster.peer_listen", Some("cluster.peer_listen_addr")),
            ("something.else.entirely", None),
        ] {
            assert_eq!(nearest(typed), meant, "{typed}");
        }
    }

    #[test]
    fn trees_own_what_lies_below() {
        let read = |path| matches!(find(path), Some(KnownKey::Read(_)));
        assert!(read("dns.nameservers.split.corp.example.com") && !read("dns.nameservers.splits"));
        assert!(matches!(find("database.sqlite.path"), Some(KnownKey::Retired(IgnoredTree(_)))));
        assert!(find("databases").is_none());
        assert!(is_section("dns") && is_section("derp.server") && !is_section("dnss"));
    }

    /// Keys of free text whose values anybody may see.
    const PUBLIC_TEXTS: &str = "\
        derp.server.region_code derp.server.region_name derp.server.ipv4 derp.server.ipv6 acme_email \
        acme_dns.zone acme_dns.server acme_dns.key_id \
        acme_eab_key_id tls_letsencrypt_hostname log.level dns.base_domain oidc.client_id oidc.username_claim \
        oidc.groups_claim auto_update.latest_version auto_update.secure_version cluster.name \
        cluster.peer_advertise_addr cluster.backup_s3.region cluster.backup_s3.access_key_id \
        cluster.certificate_name cluster.cert_dns.update_server cluster.cert_dns.update_zone \
        cluster.cert_dns.tsig_key_name cluster.derp_host_name node.tagged_name_pattern";

    #[test]
    fn every_text_is_declared_secret_or_known_to_be_public() {
        for key in KEYS {
            let is_secret = secrets::SETTINGS.contains(&key.path);
            let is_public = PUBLIC_TEXTS.split(' ').any(|path| path == key.path);
            assert!(key.kind != Text || is_secret != is_public, "add {} to api::secrets or to PUBLIC_TEXTS", key.path);
            // `true` and `false` are never masked.
            assert!(key.kind == Flag || secrets::is_secret_name(key.path) == is_secret, "{}", key.path);
        }
    }
}
