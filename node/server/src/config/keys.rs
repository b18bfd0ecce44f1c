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
    /// Replicated; the file counts when a cluster is created and on reload.
    Cluster,
    /// Read by each member; meant to be the same in all files.
    Member,
    /// Differs between machines; joining members do not take it over.
    Machine,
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
        "The URL at which clients log in. All members answer under it: a name with one address per member, or a load balancer.").cluster().sample("https://hs.example.com"),
    declare("listen_addr", Address, "127.0.0.1:8080",
        "Client port: control protocol, API and, without cluster.derp_listen_addr, DERP.").sample("0.0.0.0:443"),
    declare("metrics_listen_addr", Address, "",
        "Port of /metrics, /metrics/nodes, /livez and /readyz; not opened unless set.").sample("127.0.0.1:9090"),
    declare("grpc_listen_addr", Address, "[::]:50443",
        "gRPC port for Headscale's command line. Opened only with a client certificate or grpc_allow_insecure.").sample("127.0.0.1:50443"),
    declare("grpc_allow_insecure", Flag, "false",
        "Serves gRPC without TLS.").commented("true"),
    declare("trusted_proxies", List, "[]",
        "Reverse proxies whose X-Forwarded-For names the client: addresses or prefixes.").commented("[127.0.0.1, \"::1\"]"),
    declare("noise.private_key_path", Path, "",
        "Headscale's Noise key, read when a cluster is created, so that clients of that server accept the new one.").changes(OnlyWhenCreated),
    declare("prefixes.v4", Prefix, "100.64.0.0/10",
        "IPv4 addresses of nodes; within 100.64.0.0/10. With only one prefix set there is none of the other family.").cluster().sample("100.64.0.0/10"),
    declare("prefixes.v6", Prefix, "fd7a:115c:a1e0::/48",
        "IPv6 addresses of nodes; within fd7a:115c:a1e0::/48.").cluster().sample("fd7a:115c:a1e0::/48"),
    declare("prefixes.allocation", Choice(&["sequential", "random"]), "sequential",
        "How addresses are chosen.").cluster().sample("sequential"),
    declare("derp.server.enabled", Flag, "(false; true with cluster.derp_listen_addr)",
        "Runs a DERP relay in this member, as a region of its own.").sample("true"),
    declare("derp.server.region_code", Text, "(cluster.name)",
        "Region code of this member's relay.").machine().commented("hs1"),
    declare("derp.server.region_name", Text, "(cluster.name)",
        "Region name of this member's relay.").machine().commented("hs1"),
    declare("derp.server.verify_clients", Flag, "true",
        "Only nodes of the tailnet may use the relay.").sample("true"),
    declare("derp.server.stun_listen_addr", Address, "",
        "STUN port (UDP).").sample("0.0.0.0:3478"),
    declare("derp.server.private_key_path", Path, "(derp.key in cluster.data_dir)",
        "The relay's key; created when missing."),
    declare("derp.server.automatically_add_embedded_derp_region", Flag, "true",
        "Lists the relay in the DERP map.").sample("true"),
    declare("derp.server.ipv4", Text, "(by DNS)",
        "IPv4 address of the relay in the DERP map; none: no IPv4.").machine().commented("203.0.113.1"),
    declare("derp.server.ipv6", Text, "(by DNS)",
        "IPv6 address of the relay in the DERP map; none: no IPv6.").machine().commented("2001:db8::1"),
    declare("derp.urls", List, "[]",
        "DERP maps that the leader fetches, following redirects. Later maps win; a map that cannot be fetched changes nothing. A region with nomeasurenohome: true is no node's home; homeparams.regionscore prefers regions (0.5) or avoids them (2).").sample("[]"),
    declare("derp.paths", List, "[]",
        "Files with DERP maps, in Headscale's or Tailscale's form; they win over derp.urls. (Restart when derp.urls is set.)").changes(Reload).sample("[]"),
    declare("derp.auto_update_enabled", Flag, "true",
        "false: fetches derp.urls only once (Headscale: false)."),
    declare("derp.update_frequency", Duration, "3h",
        "Interval for fetching derp.urls; at least 1m.").sample("3h"),
    declare("derp.probe_interval", Duration, "5s",
        "Interval for probing external relays; a region that fails three probes leaves the DERP map. 0: no probes."),
    declare("node.approval", Flag, "false",
        "Nodes added by a sign-in wait for: hsraft nodes approve").cluster().sample("false"),
    declare("node.expiry", Duration, "0",
        "Lifetime of node keys; 0: no expiry.").cluster().sample("0"),
    declare("node.ephemeral.inactivity_timeout", Duration, "30m",
        "Ephemeral nodes are deleted after this time offline; longer than 65s.").cluster().sample("30m"),
    declare("node.routes.ha.probe_interval", Duration, "3s",
        "Interval for probing subnet routers that have a standby. 0: no probes; a route moves when its router is offline."),
    declare("node.routes.ha.probe_timeout", Duration, "3s",
        "A router that does not answer a probe within this time loses its routes to a standby."),
    declare("acme_url", Url, "https://acme-v02.api.letsencrypt.org/directory",
        "Directory URL of the ACME server."),
    declare("acme_email", Text, "",
        "Contact address of the ACME account."),
    declare("acme_eab_key_id", Text, "",
        "Account at an authority that admits only its customers, such as ZeroSSL or Google. Needs acme_eab_hmac_key."),
    declare(secrets::ACME_EAB_HMAC_KEY, Text, "",
        "The key of that account in base64, as the authority shows it."),
    declare("tls_letsencrypt_hostname", Text, "",
        "Orders the client certificate for this name by ACME, once for all members. Without it, tls_cert_path or cluster.certificate_name this member serves plain HTTP.").sample("hs.example.com"),
    declare("tls_letsencrypt_challenge_type", Choice(&["HTTP-01", "TLS-ALPN-01"]), "HTTP-01",
        "ACME challenge: HTTP-01 needs port 80, TLS-ALPN-01 port 443."),
    declare("tls_letsencrypt_listen", Address, ":80",
        "Port for HTTP-01 challenges, which redirects everything else to HTTPS; none: not opened."),
    declare("tls_cert_path", Path, "",
        "Client certificate chain (PEM), read again when the file changes. Needs tls_key_path.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/tls/fullchain.pem"),
    declare("tls_key_path", Path, "",
        "Private key of tls_cert_path, readable for the user hsraft.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/tls/privkey.pem"),
    declare("log.level", Text, "info",
        "error, warn, info, debug, trace, or a filter such as node::control=debug,info. RUST_LOG wins.").changes(Reload).sample("info"),
    declare("log.format", Choice(&["text", "json"]), "text",
        "Format of log lines.").sample("text"),
    declare("log.json_style", Choice(&["hsraft", "headscale"]), "(hsraft; headscale in a file with ephemeral_node_inactivity_timeout)",
        "Names in the JSON log. headscale: levels in lower case, with time and message."),
    declare("policy.mode", Choice(&["file", "database"]), "file",
        "database: policy.path is not read.").sample("file"),
    declare("policy.path", File, "",
        "The first policy of a cluster. An empty file is refused, or is no policy beside Headscale's database section. Afterwards: hsraft policy set, or SIGHUP to apply the file.").changes(RestartWhenAddedOrRemoved).sample("\"\""),
    declare("dns.magic_dns", Flag, "true",
        "Names for nodes, such as laptop.tailnet.example.net.").cluster().sample("true"),
    declare("dns.base_domain", Text, "(required with dns.magic_dns)",
        "Domain of the nodes' names; must not contain the host of server_url.").cluster().sample("tailnet.example.net"),
    declare("dns.override_local_dns", Flag, "(true with dns.nameservers.global)",
        "Clients use only these resolvers.").cluster().sample("true"),
    declare("dns.nameservers.global", List, "[]",
        "Resolvers: addresses, https:// URLs, or {address: 10.0.0.53, use_with_exit_node: true}, which clients from 1.88 on also ask while they use an exit node.").cluster().sample("[1.1.1.1, 9.9.9.9]"),
    declare("dns.nameservers.split", Section, "{}",
        "Resolvers for single domains.").cluster().sample("{corp.example.com: [10.0.0.53]}"),
    declare("dns.search_domains", List, "[]",
        "Search domains beside dns.base_domain.").cluster().sample("[]"),
    declare("dns.extra_records", List, "[]",
        "Further records for clients: A, AAAA, and CNAME to a node or to another record. A name without a dot is also served below dns.base_domain.").cluster().sample("[{name: printer.tailnet.example.net, type: A, value: 100.64.0.9}]"),
    declare("dns.extra_records_path", File, "",
        "The same as a JSON file, instead of dns.extra_records. Edits apply within seconds, without a reload.").cluster(),
    declare("unix_socket", Path, "(hsraft.sock in cluster.data_dir)",
        "Admin socket for the command line on this machine.").sample("/run/hsraft/hsraft.sock"),
    declare("unix_socket_permission", Mode, "0o600",
        "File mode of unix_socket.").sample("\"0o770\""),
    declare("http.cors.allowed_origins", List, "[]",
        "Origins whose web pages may call the API.").sample("[]"),
    declare("oidc.issuer", Url, "",
        "OpenID Connect provider for sign-ins; without it nodes are added with hsraft nodes register.").commented("https://idp.example.com"),
    declare("oidc.client_id", Text, "(required with oidc.issuer)",
        "Client id at the provider.").commented("hsraft"),
    declare(secrets::OIDC_CLIENT_SECRET, Text, "",
        "Client secret."),
    declare("oidc.client_secret_path", File, "",
        "The same as a file; the path may name variables such as ${CREDENTIALS_DIRECTORY}.").commented("/etc/hsraft/oidc-secret"),
    declare("oidc.scope", List, "[openid, profile, email]",
        "Requested scopes.").cluster().commented("[openid, profile, email]"),
    declare("oidc.email_verified_required", Flag, "true",
        "An address counts only when the provider has verified it.").cluster(),
    declare("oidc.use_expiry_from_token", Flag, "false",
        "Node keys expire with the ID token.").cluster(),
    declare("oidc.extra_params", Section, "{}",
        "Further parameters of the authorization URL."),
    declare("oidc.allowed_domains", List, "[]",
        "Allowed domains of mail addresses; empty: all.").cluster().commented("[example.com]"),
    declare("oidc.allowed_groups", List, "[]",
        "Groups, one of which is required; empty: none.").cluster().commented("[]"),
    declare("oidc.allowed_users", List, "[]",
        "Allowed mail addresses; empty: all.").cluster().commented("[]"),
    declare("oidc.username_claim", Text, "preferred_username",
        "The claim that names the user.").cluster(),
    declare("oidc.groups_claim", Text, "groups",
        "The claim that lists the groups. A nested claim is a path, such as realm_access.roles; a claim whose own name has dots wins.").cluster(),
    declare("oidc.console.owner", List, "[]",
        "People who get the role owner at each sign-in: verified mail addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.admin", List, "[]",
        "People who get the role admin at each sign-in: verified mail addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.network_admin", List, "[]",
        "People who get the role network-admin at each sign-in: verified mail addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.it_admin", List, "[]",
        "People who get the role it-admin at each sign-in: verified mail addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.read_only", List, "[]",
        "People who get the role auditor at each sign-in: verified mail addresses or oidc:GROUP.").cluster(),
    declare("oidc.console.user", List, "[]",
        "Members who may manage their own machines in the console; * is everybody who may sign in.").cluster(),
    declare("oidc.only_start_if_oidc_is_available", Flag, "false",
        "The member starts only when the provider answers (Headscale: true)."),
    declare("oidc.pkce.enabled", Flag, "true",
        "Uses PKCE (Headscale: false)."),
    declare("oidc.pkce.method", Choice(&["S256", "plain"]), "S256",
        "PKCE method."),
    declare("logtail.enabled", Flag, "false",
        "Clients send their logs to Tailscale.").cluster().sample("false"),
    declare("taildrop.enabled", Flag, "true",
        "Clients can send files to each other.").cluster().sample("true"),
    declare("auto_update.enabled", Flag, "",
        "Whether new clients update themselves; unset: their user decides. A client keeps the first value it receives.").cluster().commented("true"),
    declare("auto_update.latest_version", Text, "",
        "Clients below this version show that an update is available.").cluster().commented("1.102.1"),
    declare("auto_update.secure_version", Text, "",
        "Clients below this version show that the update is urgent.").cluster().commented("1.98.2"),
    declare("randomize_client_port", Flag, "false",
        "Clients use a random WireGuard port.").cluster().sample("false"),
    declare("presence.grace", Duration, "10s",
        "A node whose map stream ended stays online for this time.").cluster().sample("10s"),
    declare("presence.member_loss_grace", Duration, "60s",
        "The same for the nodes of a member that failed.").cluster().sample("60s"),
    declare("cluster.name", Text, "(host name)",
        "Name of this member: a DNS label, unique in the cluster.").machine().commented("hs1"),
    declare("cluster.data_dir", Path, super::DATA_DIR,
        "Data folder.").sample("/var/lib/hsraft"),
    declare("cluster.peer_listen_addr", Address, "([::]:7443)",
        "Port for other members (mutual TLS). Open it to members only.").commented("0.0.0.0:7443"),
    declare("cluster.peer_advertise_addr", Text, "(found at init or join)",
        "host:port that other members dial. Clients get the same address for the relay, STUN and the dial plan where DNS points at the members.").machine().commented("10.0.0.1:7443"),
    declare("cluster.timing", Choice(&["auto", "lan", "cautious", "wan"]), "auto",
        "Raft timing follows round trips and disks by itself. This sets a lower limit of the election timeout for the whole cluster: 150 ms (auto, lan), 300 ms (cautious) or 1 s (wan).").sample("auto"),
    declare("cluster.timing_check", Choice(&["refuse", "warn"]), "refuse",
        "refuse: a new member whose disk takes more than 1 s to sync does not start (exit 16); warn: it logs a warning.").changes(OnlyWhenCreated).sample("refuse"),
    declare("cluster.auto_remove_after", Duration, "0",
        "Removes a voter that does not respond for this time, if a learner can replace it; at least 1m; 0: never.").commented("24h"),
    declare("cluster.snapshot_every", Number, "10000",
        "Log entries between snapshots; at least 100.").sample("10000"),
    declare("cluster.backup_dir", Path, "",
        "Folder for backups, the same at every member: hourly full backups, and the log every 10 s.").commented("/backup/hsraft"),
    declare("cluster.backup_url", Url, "",
        "Bucket for backups, instead of cluster.backup_dir.").commented("s3://backups/hsraft"),
    declare("cluster.backup_s3.endpoint", Url, "(AWS_ENDPOINT_URL)",
        "S3 endpoint.").commented("https://s3.example.com"),
    declare("cluster.backup_s3.region", Text, "(AWS_REGION)",
        "S3 region.").commented("eu-central-1"),
    declare("cluster.backup_s3.access_key_id", Text, "(AWS_ACCESS_KEY_ID)",
        "S3 credentials, better from the environment."),
    declare(secrets::S3_SECRET_ACCESS_KEY, Text, "(AWS_SECRET_ACCESS_KEY)",
        "S3 credentials, better from the environment."),
    declare("cluster.backup_s3.allow_http", Flag, "false",
        "Allows an endpoint without TLS."),
    declare("cluster.backup_s3.addressing", Choice(&["auto", "path", "virtual"]), "(auto)",
        "Where the bucket's name stands: path (https://s3.example.com/backups), virtual (https://backups.s3.example.com), or as the provider requires."),
    declare("cluster.backup_s3.checksum", Choice(&["auto", "sha256", "none"]), "(auto)",
        "Whether writes carry a checksum; auto: after the first that is refused without one."),
    declare("cluster.backup_s3.instance_role", Choice(&["aws", "alibaba", "tencent"]), "",
        "Takes the credentials of this machine's role instead of an access key."),
    declare("cluster.backup_s3.metadata_endpoint", Url, "(the cloud's own)",
        "Where the machine asks for the credentials of its role."),
    declare("cluster.sealing_key_path", Path, "(sealing.key in cluster.data_dir)",
        "The key that unseals the cluster's secrets (runbook certificates).").commented("/run/credentials/hsraft.service/sealing.key"),
    declare("cluster.disk_low_mib", Number, "256",
        "Below so much free space (MiB) changes are refused.").commented("256"),
    declare("cluster.disk_reserve_mib", Number, "64",
        "Space (MiB) that is reserved, to keep reading on a full disk.").commented("64"),
    declare("cluster.drills", Flag, "false",
        "Allows drills to inject faults into this member (runbook drills).").commented("true"),
    declare("cluster.drills_freeze", List, "[]",
        "Times without drills: from/until.").commented("[\"2026-12-20T00:00:00Z/2027-01-04T00:00:00Z\"]"),
    declare("cluster.audit_rows", Number, "10000",
        "Rows that the audit log keeps; 100 to 1000000.").cluster().commented("10000"),
    declare("cluster.certificate_name", Text, "",
        "The client certificate for this name is kept in the cluster and set with: hsraft cert set --cert FILE --key FILE").commented("hs.example.com"),
    declare("cluster.client_url", Url, "",
        "URL of this member alone; the relay's host name is taken from it.").machine().commented("https://hs1.example.com"),
    declare("cluster.client_addresses", List, "(by DNS of cluster.client_url, or the public address)",
        "Addresses at which clients reach this member, for cluster.dial_plan and its relay.").machine().commented("[203.0.113.1, \"2001:db8::1\"]"),
    declare("cluster.dial_plan", Flag, "false",
        "Sends the members' addresses to clients, which then need no DNS. Members that are drained or do not respond are left out. Only without a proxy, and with the same port everywhere.").cluster().sample("false"),
    declare("cluster.cert_dns.mode", Choice(&["off", "answer", "update"]), "off",
        "DNS for tailscale cert: answer (the members are name servers of dns.base_domain) or update (RFC 2136; runbook cert-dns).").cluster().commented("answer"),
    declare("cluster.cert_dns.listen_addr", Address, "",
        "answer: DNS port (UDP and TCP).").commented("0.0.0.0:53"),
    declare("cluster.cert_dns.name_servers", List, "(host of server_url)",
        "answer: names of the name servers.").commented("[hs1.example.com, hs2.example.com, hs3.example.com]"),
    declare("cluster.cert_dns.update_server", Text, "(required with update)",
        "update: the DNS server, port 53 unless given.").commented("ns1.example.com:53"),
    declare("cluster.cert_dns.update_zone", Text, "(dns.base_domain)",
        "update: the zone of dns.base_domain.").commented("ts.example.com"),
    declare("cluster.cert_dns.tsig_key_name", Text, "(required with update)",
        "update: name of the TSIG key (tsig-keygen -a hmac-sha256 NAME).").commented("hsraft"),
    declare(secrets::TSIG_SECRET, Text, "",
        "update: the TSIG key in base64, at least 16 bytes."),
    declare("cluster.cert_dns.tsig_secret_path", File, "",
        "The same as a file.").commented("/etc/hsraft/tsig"),
    declare("cluster.derp_listen_addr", Address, "",
        "A port of its own for the relay; without it DERP is served on listen_addr.").commented("0.0.0.0:8443"),
    declare("cluster.derp_host_name", Text, "(host of cluster.client_url or server_url)",
        "Host name of the relay, as in its certificate.").machine().commented("hs1.example.com"),
    declare("cluster.derp_port", Number, "(the port in use)",
        "Port of the relay in the DERP map.").commented("8443"),
    declare("cluster.derp_stun_port", Number, "(the port in use)",
        "STUN port in the DERP map.").commented("3478"),
    declare("cluster.derp_tls_cert_path", Path, "(tls_cert_path)",
        "Certificate chain of the relay (PEM).").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/derp-cert.pem"),
    declare("cluster.derp_tls_key_path", Path, "(tls_key_path)",
        "Private key of the relay's certificate.").changes(RestartWhenAddedOrRemoved).commented("/etc/hsraft/derp-key.pem"),
    declare("cluster.derp_insecure_for_tests", Flag, "false",
        "Clients do not verify the relay's certificate. For tests only."),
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
    /// The same, and how the meaning differs.
    Widened(&'static str, &'static str),
    /// A list whose items are `prefixes.v4` and `prefixes.v6`.
    Prefixes,
    /// The reason.
    Removed(&'static str),
}

use Retired::{Ignored, IgnoredTree, Prefixes, Removed, Renamed, Widened};

#[rustfmt::skip]
pub const RETIRED: &[(&str, Retired)] = &[
    ("derp.server.region_id", Ignored("each member gets a region id when it joins, and replaces no region of a DERP map")),
    ("derp.server.stun.enabled", Ignored("STUN is served when derp.server.stun_listen_addr is set")),
    ("oidc.enabled", Ignored("sign-in is offered when oidc.issuer is set")),
    ("disable_check_updates", Ignored("the server never checks for updates")),
    ("database", IgnoredTree("state lives in the replicated log; import a Headscale database with `hsraft import`")),
    ("tls_letsencrypt_cache_dir", Ignored("certificates and the ACME account are stored in the cluster, sealed")),
    ("cli", IgnoredTree("read by the command line, not by the server")),
    ("tuning", IgnoredTree("map updates are batched automatically")),
    ("preauth_keys", IgnoredTree("deleted keys are not kept")),
    ("acl_policy_path", Renamed("policy.path")),
    ("ephemeral_node_inactivity_timeout", Renamed("node.ephemeral.inactivity_timeout")),
    ("oidc.expiry", Widened("node.expiry", "which also applies to nodes that did not sign in with the provider")),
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
    ("private_key_path", Removed("the protocol it was for was removed; only noise.private_key_path is used")),
    ("node_update_check_interval", Removed("map updates are sent at once")),
    ("dns.use_username_in_magic_dns", Removed("names never contain the user")),
    ("dns_config.use_username_in_magic_dns", Removed("names never contain the user")),
    ("oidc.domain_map", Removed("users are not derived from mail domains")),
    ("oidc.strip_email_domain", Removed("a user is named as the provider names them (preferred_username)")),
    ("oidc.map_legacy_users", Removed("users are known by the provider's own id, never by name")),
    ("ip_prefixes", Prefixes),
];

impl Retired {
    /// Today's name.
    pub fn new_key(self) -> Option<&'static str> {
        match self {
            Renamed(to) | Widened(to, _) => Some(to),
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
            Renamed(to) => format!("write {to}"),
            Widened(to, difference) => format!("write {to}, {difference}"),
            Prefixes => "write prefixes.v4 and prefixes.v6".to_owned(),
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

/// How many letters to insert, drop or change. No key has a hundred.
pub fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.chars().take(100).enumerate() {
        let mut diagonal = row[0];
        row[0] = i + 1;
        for (j, y) in b.iter().enumerate() {
            let change = diagonal + usize::from(x != *y);
            diagonal = row[j + 1];
            row[j + 1] = change.min(row[j] + 1).min(diagonal + 1);
        }
    }
    row[b.len()]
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
        acme_eab_key_id tls_letsencrypt_hostname log.level dns.base_domain oidc.client_id oidc.username_claim \
        oidc.groups_claim auto_update.latest_version auto_update.secure_version cluster.name \
        cluster.peer_advertise_addr cluster.backup_s3.region cluster.backup_s3.access_key_id \
        cluster.certificate_name cluster.cert_dns.update_server cluster.cert_dns.update_zone \
        cluster.cert_dns.tsig_key_name cluster.derp_host_name";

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
