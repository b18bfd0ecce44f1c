//! The configuration file: Headscale's keys where they mean something here, and a `cluster:` section.
//!
//! A text becomes a tree with lines (`tree.rs`), then keys with the environment laid over them (`sources.rs`), which the
//! other files read through a `Document`. Errors and warnings name the file, the line and the key.
//! `trial.rs` and `verdict.rs` then make the checks of a start.

mod acme_dns;
mod cert_dns;
mod certificate;
mod derp_map;
mod document;
pub(crate) mod fallback;
pub mod from_headscale;
pub mod keys;
mod log;
pub mod member_address;
pub mod migrate;
mod names;
mod oidc;
pub(crate) mod overlay;
mod probes;
mod problem;
pub(crate) mod records;
#[cfg(test)]
mod reference;
mod relay;
pub(crate) mod replicated;
mod resolvers;
mod settings;
pub mod shared;
mod sources;
mod spelling;
pub mod stored;
mod tree;
mod trial;
mod values;
mod variables;
pub mod verdict;
mod yaml;

use std::{
    collections::BTreeMap,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use ipnet::IpNet;
use raft::Timing;
use state_machine::{
    Settings, Timestamp,
    codes::{self, ErrorCode},
};
use thiserror::Error;
use url::Url;
use world::Disk;

use crate::{
    host::machine::LocalHost,
    options::{MemberStart, NoisePrivateKey, Options, ServerLimits},
};
use certificate::{acme, cluster_certificate, tls};
pub use derp_map::{derp_map, read_derp_map};
pub use document::ReadValues;
use document::{Document, Places, ReadFile};
pub use log::{LogOptions, log_filter};
use member_address::{MachineContext, MemberAddress};
pub use problem::ConfigProblem;
use relay::{derp_maps, relay};
pub use values::parse_duration;

/// Where members keep their data unless the file says otherwise.
pub const DATA_DIR: &str = "/var/lib/hsraft";

/// A configuration that was read.
#[derive(Debug)]
pub struct Config {
    pub options: Options,
    pub log: LogOptions,
    /// A bucket for backups, to be opened by whoever runs a real member.
    pub backup: Option<bucket::BucketConfig>,
    pub warnings: Vec<ConfigProblem>,
    /// The warning about a prefix that clients cannot use.
    pub replaced_prefix: Option<ConfigProblem>,
    /// Those of the warnings that fail `configtest`: unknown keys below `oidc`. A member starts, and refuses sign-in.
    pub misspelled: Vec<ConfigProblem>,
    /// Why no cluster can be created with this file; members of an existing cluster do not need it.
    pub not_for_founding: Option<FoundingProblem>,
    /// The part of the file that joining members take over: without the keys of this machine.
    pub shared: String,
    pub values: ReadValues,
    places: Places,
    shared_errors: Vec<ConfigProblem>,
}

impl Config {
    /// Refuses what only a start accepts.
    pub fn strict(self) -> Result<Config, ConfigError> {
        if self.shared_errors.is_empty() {
            Ok(self)
        } else {
            Err(ConfigError::Problems { problems: self.shared_errors })
        }
    }
}

/// Something that only the creation of a cluster needs is missing or wrong.
#[derive(Debug)]
pub struct FoundingProblem {
    pub code: &'static ErrorCode,
    pub problem: ConfigProblem,
}

impl std::fmt::Display for FoundingProblem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.problem.fmt(f)
    }
}

/// Why a configuration cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    #[error("cannot read {}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("no such file: {}; specify the configuration file with --config", path.display())]
    Missing { path: PathBuf },
    #[error("{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Problems { problems: Vec<ConfigProblem> },
}

impl ConfigError {
    /// Its line in the table of codes.
    pub fn code(&self) -> &'static ErrorCode {
        match self {
            ConfigError::Unreadable { .. } => &codes::CONFIG_UNREADABLE,
            ConfigError::Missing { .. } => &codes::CONFIG_MISSING,
            ConfigError::Problems { .. } => &codes::CONFIG_WRONG,
        }
    }
}

/// Reads a file. Relative paths inside it start at its folder.
pub fn load(path: &Path, env: &BTreeMap<String, String>, disk: &dyn Disk) -> Result<Config, ConfigError> {
    load_for_start(path, env, disk)?.strict()
}

/// The same, but accepts errors in the cluster-wide settings of a member that has run before.
pub fn load_for_start(path: &Path, env: &BTreeMap<String, String>, disk: &dyn Disk) -> Result<Config, ConfigError> {
    let unreadable = |source| ConfigError::Unreadable { path: path.to_owned(), source };
    let bytes = disk.read(path).map_err(unreadable)?.ok_or_else(|| ConfigError::Missing { path: path.to_owned() })?;
    let text = policy::saved_text::decode(&bytes)
        .map_err(|error| unreadable(std::io::Error::new(std::io::ErrorKind::InvalidData, error)))?;
    parse_for_start(&text, path, env, disk)
}

/// Reads the text of this file, which need not be there yet.
pub fn parse(text: &str, path: &Path, env: &BTreeMap<String, String>, disk: &dyn Disk) -> Result<Config, ConfigError> {
    parse_for_start(text, path, env, disk)?.strict()
}

/// See [`load_for_start`].
pub fn parse_for_start(
    text: &str,
    path: &Path,
    env: &BTreeMap<String, String>,
    disk: &dyn Disk,
) -> Result<Config, ConfigError> {
    let folder = path.parent().unwrap_or(Path::new("")).to_owned();
    let read = |relative: &Path| {
        let bytes = disk.read(&folder.join(relative)).map_err(|error| error.to_string()).transpose()?;
        Some(bytes.and_then(|bytes| policy::saved_text::decode(&bytes).map_err(|error| error.to_string())))
    };
    let around = |data_dir: &Path| MachineContext {
        machine: Some(LocalHost::look(disk)),
        // A data folder that cannot be read is reported at the start.
        resident: raft::member_dir_info(disk, data_dir).ok().flatten(),
    };
    let founds = |data_dir: &Path| !raft::has_identity(disk, data_dir) || raft::is_founding_pending(disk, data_dir);
    read_text(text, &path.display().to_string(), &folder, env, &read, &around, &founds)
}

/// Reads a text that does not depend on the machine.
pub fn from_text(
    text: &str,
    file: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
) -> Result<Config, ConfigError> {
    from_text_at(text, file, folder, env, read, &|_| MachineContext::default())
}

/// Reads the text for a new cluster. `file` is how problems name it, `folder` where relative paths start, `read` opens
/// files it names, `around` knows the machine and whose a data folder is.
pub fn from_text_at(
    text: &str,
    file: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    around: &dyn Fn(&Path) -> MachineContext,
) -> Result<Config, ConfigError> {
    read_text(text, file, folder, env, read, around, &|_| true)
}

/// `founds`: whether a start with a data folder would create a cluster.
fn read_text(
    text: &str,
    file: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    around: &dyn Fn(&Path) -> MachineContext,
    founds: &dyn Fn(&Path) -> bool,
) -> Result<Config, ConfigError> {
    // Alone, or every required key would be reported as missing.
    let open = || Document::read(text, file, env).map_err(|error| ConfigError::Problems { problems: vec![error] });
    let read_all =
        |document| read_document(Document::within(document, folder), (text, file), env, read, around, founds);
    let refusal = match read_all(open()?) {
        Err(ConfigError::Problems { problems }) => problems,
        other => return other,
    };
    // A member that started while Headscale 0.30's names were unknown keeps starting.
    let mut document = open()?;
    let has_aliases = !document.aliased_keys().is_empty();
    document.ignore_aliases(&refusal[0].text);
    let config = has_aliases.then(|| read_all(document).ok()).flatten();
    config.filter(|config| !founds(&config.options.data_dir)).ok_or(ConfigError::Problems { problems: refusal })
}

fn read_document(
    mut document: Document,
    (text, file): (&str, &str),
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    around: &dyn Fn(&Path) -> MachineContext,
    founds: &dyn Fn(&Path) -> bool,
) -> Result<Config, ConfigError> {
    let folder = &document.folder.clone();
    let d = &mut document;
    let settings = settings::read(d, read);
    let data_dir = d.path("cluster.data_dir").unwrap_or_default();
    let fallback = (!founds(&data_dir)).then(|| fallback::Fallback::read(&data_dir, read)).flatten();
    let settings = fallback.as_ref().filter(|_| !d.errors.is_empty()).map_or(settings, fallback::Fallback::settings);
    let address = member_address::read(d, env.get("HOSTNAME").map(String::as_str), &around(&data_dir));
    let noise_key = noise_key(d, read);
    let options = member_options(d, env, read, settings, data_dir, address);
    let options = Options { noise_private: noise_key.as_ref().ok().cloned().flatten(), ..options };
    let (log, backup) = (log::read(d), own_bucket(d, &options.bucket_config));
    let can_start = !d.has_member_errors && fallback.is_some_and(|it| it.has_sign_in_rules || options.oidc.is_none());
    if !d.errors.is_empty() && !can_start {
        let migrated = d.has_old_keys.then(|| migrate::migrate(text).ok()).flatten().filter(|new| new.text != text);
        let left = migrated.map(|new| match read_text(&new.text, file, folder, env, read, around, founds) {
            Err(ConfigError::Problems { problems }) => problems.len(),
            _ => 0,
        });
        if left.is_some_and(|left| left < d.errors.len()) {
            d.errors[0].text += "; the file mixes old and new keys, so convert it first: hsraft migrate config";
        }
        return Err(ConfigError::Problems { problems: document.errors });
    }
    let founds = founds(&options.data_dir);
    let not_for_founding = match trial::refusal(d, &options, founds) {
        // The cluster has its settings and its policy, so the member starts.
        Some(FoundingProblem { problem, .. }) if !founds => {
            d.warnings.push(ConfigProblem {
                text: format!("{}; the cluster keeps its current value", problem.text),
                ..problem
            });
            None
        }
        refused => noise_key.err().filter(|_| founds).or(refused),
    };
    let Document { warnings, replaced_prefix, misspelled, values, places, errors: shared_errors, .. } = document;
    let options = Options {
        places: places.by_key(),
        shared_errors: shared_errors.iter().map(ToString::to_string).collect(),
        ..options
    };
    let misspelled = misspelled.into_iter().map(|(_, problem)| problem).collect();
    let shared = shared::shared_part(text);
    Ok(Config {
        options,
        log,
        backup,
        warnings,
        replaced_prefix,
        misspelled,
        not_for_founding,
        shared,
        values,
        places,
        shared_errors,
    })
}

fn member_options(
    d: &mut Document,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    settings: Settings,
    data_dir: PathBuf,
    address: MemberAddress,
) -> Options {
    let MemberAddress { name, peer_listen, peer_advertise, source: address_source } = address;
    let server = Url::parse(&settings.server_url).ok();
    let client_listen = d.address("listen_addr").expect("has a default");
    let client_tls = tls(d, "tls_cert_path", "tls_key_path");
    for key in d.aliased_keys().into_iter().filter(|key| keys::key(key).kind == keys::Kind::Path) {
        let path = d.text(key).unwrap_or_default();
        d.content(key, &path, read);
    }
    let client_acme = acme(d, env, client_listen, client_tls.is_some()).or_else(|| cluster_certificate(d));
    let speaks_tls = client_tls.is_some() || client_acme.is_some();
    if !speaks_tls && server.as_ref().is_some_and(|url| url.scheme() == "https") {
        d.odd("server_url", "uses https, but this member serves plain HTTP; a proxy in front of it must terminate TLS");
    }
    let grpc_insecure = d.flag("grpc_allow_insecure");
    let grpc_listen = match speaks_tls || grpc_insecure {
        true => d.address("grpc_listen_addr"),
        false => None,
    };
    let client_url = client_url(d);
    let derp = derp_maps(d, env, read);
    let client_addresses = client_addresses(d);
    let oidc = oidc::read(d, env, read);
    let cert_dns = cert_dns::read(d, &settings, env, read);
    let self_signed = d.flag("cluster.self_signed_certificate") && !speaks_tls;
    let relay = relay(d, &data_dir, server.as_ref(), &client_url, client_listen, speaks_tls || self_signed);
    if self_signed && relay.as_ref().is_none_or(|relay| relay.tls.is_some()) {
        d.odd("cluster.self_signed_certificate", "has no effect unless the relay is enabled and has no certificate");
    }
    Options {
        self_signed: self_signed && relay.as_ref().is_some_and(|relay| relay.tls.is_none()),
        extra_urls: d.usable_items("cluster.extra_urls", extra_url),
        acme_dns: acme_dns::read(d, client_acme.as_ref(), env, read),
        peer_advertise,
        address_source,
        relay,
        start: MemberStart::Found,
        noise_private: None,
        policy: policy(d, read),
        derp,
        oidc,
        client_listen,
        client_tls,
        client_acme,
        cert_dns,
        grpc_listen,
        grpc_insecure,
        client_url,
        client_addresses,
        metrics_listen: d.address("metrics_listen_addr"),
        unix_socket: Some(d.path("unix_socket").unwrap_or_else(|| data_dir.join("hsraft.sock"))),
        unix_socket_mode: unix_socket_mode(d),
        allowed_origins: d.usable_items("http.cors.allowed_origins", origin),
        trusted_proxies: d.usable_items("trusted_proxies", trusted_proxy),
        extra_records_path: d.path(records::PATH_KEY),
        shared_errors: Vec::new(),
        places: BTreeMap::new(),
        reloads: None,
        peer_listen,
        timing: d.choice("cluster.timing", [Timing::lan(), Timing::lan(), Timing::cautious(), Timing::wan()]),
        space: space(d),
        timing_must_hold: d.choice("cluster.timing_check", [true, false]),
        backup_dir: d.path("cluster.backup_dir"),
        drills: d.flag("cluster.drills"),
        drills_freeze: drills_freeze(d),
        auto_remove_after: auto_remove_after(d),
        join_within: raft::JOIN_WITHIN,
        arrival: None,
        service_manager: Default::default(),
        console: Default::default(),
        backup_bucket: None,
        bucket_config: bucket_config(d, bucket::BucketConfig::from_env("", env)),
        snapshot_every: d.parsed("cluster.snapshot_every").unwrap_or(0).max(100),
        router_probes: probes::router_probes(d),
        rebalance_clients: d.flag("cluster.rebalance_clients"),
        limits: ServerLimits::default(),
        raft_runtime: None,
        relay_runtime: None,
        settings,
        name,
        sealing_key: d.path("cluster.sealing_key_path"),
        data_dir,
    }
}

fn client_url(d: &mut Document) -> String {
    const KEY: &str = "cluster.client_url";
    let Some(text) = d.text(KEY) else { return String::new() };
    let url = names::web_url(&text).map(|url| names::base_url(&url));
    if url.is_none() {
        d.odd(
            KEY,
            &format!("{} must start with https:// or http:// and include a host; ignored", names::shown_url(&text)),
        );
    }
    d.noted(KEY, url.unwrap_or_default())
}

fn extra_url(text: &str) -> Result<Url, String> {
    let url = names::web_url(text).and_then(|url| names::base_url(&url).parse().ok());
    url.ok_or_else(|| "is not a URL such as http://203.0.113.1:8080".to_owned())
}

/// As browsers send it (RFC 6454, 6.2). Origins of other schemes, such as an app's, stay as they are written.
fn origin(text: &str) -> Result<String, String> {
    match names::web_url(text) {
        Some(url) => Ok(url.origin().ascii_serialization()),
        None if text == "*" || text == "null" || text.contains("://") => Ok(text.to_owned()),
        None => Err("is not an origin such as https://admin.example.com".to_owned()),
    }
}

fn trusted_proxy(text: &str) -> Result<IpNet, String> {
    match text.parse().ok().or_else(|| names::ip(text).map(IpNet::from)) {
        Some(network) if IpNet::prefix_len(&network) > 0 => Ok(network.trunc()),
        Some(_) => Err("would allow any client to spoof its address".to_owned()),
        None => Err("is neither an address nor a prefix".to_owned()),
    }
}

/// `way` with the keys that are set.
fn bucket_config(d: &mut Document, mut way: bucket::BucketConfig) -> bucket::BucketConfig {
    for (key, value) in [
        ("cluster.backup_url", &mut way.url),
        ("cluster.backup_s3.endpoint", &mut way.endpoint),
        ("cluster.backup_s3.region", &mut way.region),
        ("cluster.backup_s3.access_key_id", &mut way.access_key_id),
        (api::secrets::S3_SECRET_ACCESS_KEY, &mut *way.secret_access_key),
        ("cluster.backup_s3.addressing", &mut way.addressing),
        ("cluster.backup_s3.checksum", &mut way.checksum),
        ("cluster.backup_s3.instance_role", &mut way.instance_role),
        ("cluster.backup_s3.metadata_endpoint", &mut way.metadata_endpoint),
    ] {
        if let Some(text) = d.text(key) {
            *value = text;
        }
    }
    way.allow_http |= d.flag("cluster.backup_s3.allow_http");
    way
}

/// The bucket of the file, with credentials from the file or, better, the environment.
fn own_bucket(d: &mut Document, way: &bucket::BucketConfig) -> Option<bucket::BucketConfig> {
    let way = Some(way.clone()).filter(|way| !way.url.is_empty())?;
    if !d.is_empty("cluster.backup_dir") {
        d.wrong(
            "cluster.backup_dir",
            "conflicts with cluster.backup_url; only one backup target is supported, so remove one of them",
        );
    }
    if let Err(error) = bucket::open(&way) {
        d.wrong("cluster.backup_url", &error.to_string());
    }
    Some(way)
}

/// Both in MiB.
fn space(d: &mut Document) -> raft::SpaceLimits {
    let mut mebibytes = |key: &str| d.parsed::<u64>(key).unwrap_or_default().clamp(1, 1 << 20) << 20;
    raft::SpaceLimits {
        low_bytes: mebibytes("cluster.disk_low_mib"),
        reserve_bytes: mebibytes("cluster.disk_reserve_mib"),
    }
}

/// Times without drills: `2026-12-20T00:00:00Z/2027-01-04T00:00:00Z`.
fn drills_freeze(d: &mut Document) -> Vec<(Timestamp, Timestamp)> {
    let mut spans = Vec::new();
    for text in d.list("cluster.drills_freeze") {
        let ends = text.split_once('/').and_then(|(from, to)| Some((Timestamp::parse(from)?, Timestamp::parse(to)?)));
        match ends.filter(|(from, to)| from < to) {
            Some(span) => spans.push(span),
            None => d.wrong(
                "cluster.drills_freeze",
                &format!("cannot parse {text:?}; use a value such as 2026-12-20T00:00:00Z/2027-01-04T00:00:00Z"),
            ),
        }
    }
    spans
}

/// A shorter time would remove voters that only restart.
const AUTO_REMOVE_MIN: Duration = Duration::from_secs(60);

fn auto_remove_after(d: &mut Document) -> Option<Duration> {
    let after = Some(d.duration("cluster.auto_remove_after")).filter(|after| !after.is_zero())?;
    if after < AUTO_REMOVE_MIN {
        d.wrong(
            "cluster.auto_remove_after",
            "is shorter than a restart can take; use at least 1m (24h is a good starting point)",
        );
    }
    Some(after)
}

fn client_addresses(d: &mut Document) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    for text in d.list("cluster.client_addresses") {
        match names::ip(&text) {
            Some(address) if !address.is_unspecified() && !address.is_multicast() => addresses.push(address),
            _ => {
                let text = format!(
                    "{text:?} is not an address that clients can connect to; use a value such as [203.0.113.7]"
                );
                d.wrong("cluster.client_addresses", &text);
            }
        }
    }
    addresses
}

fn unix_socket_mode(d: &mut Document) -> u32 {
    const KEY: &str = "unix_socket_permission";
    let text = d.text(KEY).unwrap_or_default();
    let mode = u32::from_str_radix(text.trim_start_matches("0o"), 8).ok().filter(|mode| *mode <= 0o777);
    mode.unwrap_or_else(|| {
        d.odd(
            KEY,
            &format!("{text:?} is not an octal mode such as \"0770\"; access to the socket is limited to its owner"),
        );
        0o600
    })
}

/// Headscale's key file, so that a founded cluster keeps the trust of an older installation's clients. They would
/// reject a cluster that is created without it.
fn noise_key(d: &mut Document, read: ReadFile<'_>) -> Result<Option<NoisePrivateKey>, FoundingProblem> {
    const KEY: &str = "noise.private_key_path";
    let Some(path) = d.text(KEY) else { return Ok(None) };
    let shown = d.folder.join(&path).display().to_string();
    let why = match read(Path::new(&path)) {
        // As Headscale does: there is no server yet that clients would know.
        None => return Ok(None),
        Some(Err(why)) => why,
        Some(Ok(text)) => {
            let mut key = [0; 32];
            match text.trim().strip_prefix("privkey:").map(|digits| hex::decode_to_slice(digits, &mut key)) {
                Some(Ok(())) => return Ok(Some(NoisePrivateKey(key))),
                _ => format!("{shown} does not contain a key of the form privkey:…"),
            }
        }
    };
    let text = format!(
        "{why}; existing clients trust this key, so the cluster is not created without it: as root, run install -m \
         0640 -g hsraft {shown} /etc/hsraft/noise_private.key and set this key to the new path, or remove the line if \
         no client has used this server yet"
    );
    Err(FoundingProblem { code: &codes::CONFIG_WRONG, problem: d.places.problem(KEY, &text) })
}

/// With any other word Headscale runs without a policy. Here a file that is named stays in force.
fn is_policy_in_database(d: &mut Document) -> bool {
    const KEY: &str = "policy.mode";
    let mode = d.text(KEY).unwrap_or_default().to_lowercase();
    let is_database = matches!(mode.as_str(), "database" | "db");
    if !matches!(mode.as_str(), "database" | "file") {
        let read = if is_database { "database" } else { "file" };
        d.odd(KEY, &format!("{mode:?} is neither file nor database; treated as {read}"));
    }
    d.noted(KEY, is_database)
}

fn policy(d: &mut Document, read: ReadFile<'_>) -> Option<String> {
    const KEY: &str = "policy.path";
    if is_policy_in_database(d) {
        if !d.is_empty(KEY) {
            d.odd(
                KEY,
                "is ignored because policy.mode is database; to apply the file, run: hsraft policy set --file FILE",
            );
        }
        return None;
    }
    let text = d.file(KEY, read)?;
    // Headscale starts with it. Elsewhere it is refused like any invalid policy: a template may have failed.
    if text.trim().is_empty() && d.names_database {
        d.odd(KEY, "the file is empty, so no policy is set; without a policy, every node can reach every other node");
        return None;
    }
    Some(text)
}

#[cfg(test)]
mod tests;
