//! The configuration file: Headscale's keys where they mean something here, and a `cluster:` section.
//!
//! An unknown key causes a warning, with file, line and the nearest key that exists. Keys that contradict each other
//! stop the start. Scalar keys can come from the environment (`HSRAFT_SERVER_URL`, or Headscale's
//! `HEADSCALE_SERVER_URL`), which wins over the file.

mod cert_dns;
mod certificate;
pub mod document;
pub mod from_headscale;
pub mod keys;
pub mod member_address;
pub mod migrate;
mod oidc;
mod probes;
#[cfg(test)]
mod reference;
mod relay;
mod settings;
pub mod shared;
mod spelling;
mod values;
mod yaml;

use std::{
    collections::BTreeMap,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use raft::Timing;
use state_machine::{
    Settings, Timestamp,
    codes::{self, ErrorCode},
};
use thiserror::Error;
use url::Url;
use world::Disk;

use crate::{
    machine::LocalHost,
    options::{MemberStart, NoisePrivateKey, Options, ServerLimits},
};
use certificate::{acme, cluster_certificate, tls};
pub use document::{ConfigProblem, ReadValues};
use document::{Document, ReadFile};
use member_address::{MachineContext, MemberAddress};
use relay::{derp_maps, relay};
pub use values::{derp_map, parse_duration};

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
    /// Those of the warnings that fail `configtest`: unknown keys below `oidc`. A member starts, and refuses sign-in.
    pub misspelled: Vec<ConfigProblem>,
    /// Why no cluster can be created with this file; members of an existing cluster do not need it.
    pub not_for_founding: Option<FoundingProblem>,
    /// The part of the file that joining members take over: without the keys of this machine.
    pub shared: String,
    pub values: ReadValues,
    noise_key: Option<PathBuf>,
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

/// How the server writes its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// `info`, or a filter as `RUST_LOG` takes it.
    pub level: String,
    pub json: bool,
}

impl LogOptions {
    /// What tracing is told: a level, or a filter as it stands in the file (`info,openraft=debug`).
    pub fn filter(&self) -> String {
        match self.level.to_lowercase().as_str() {
            level @ ("debug" | "trace") => format!("{level},openraft=info,h2=info,hyper=info"),
            // Headscale's words for what tracing calls error.
            "fatal" | "panic" => "error".to_owned(),
            _ => self.level.clone(),
        }
    }
}

/// Why a configuration cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    #[error("cannot read {}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("no such file: {}; give one with --config", path.display())]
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
    let unreadable = |source| ConfigError::Unreadable { path: path.to_owned(), source };
    let bytes = disk.read(path).map_err(unreadable)?.ok_or_else(|| ConfigError::Missing { path: path.to_owned() })?;
    let text = policy::saved_text::decode(&bytes)
        .map_err(|error| unreadable(std::io::Error::new(std::io::ErrorKind::InvalidData, error)))?;
    parse(&text, path, env, disk)
}

/// Reads the text of this file, which need not be there yet.
pub fn parse(text: &str, path: &Path, env: &BTreeMap<String, String>, disk: &dyn Disk) -> Result<Config, ConfigError> {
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
    let mut config = from_text_at(text, &path.display().to_string(), &folder, env, &read, &around)?;
    let data_dir = &config.options.data_dir;
    if !raft::has_identity(disk, data_dir) || raft::is_founding_pending(disk, data_dir) {
        let noise_key = unreadable_noise_key(&folder, &config, disk);
        let wrong = noise_key.map(|why| (&codes::CONFIG_WRONG, why));
        let wrong = wrong.or_else(|| Some((&codes::POLICY_REJECTED, refused_policy(config.options.policy.as_ref()?)?)));
        config.not_for_founding = wrong.map(|(code, text)| FoundingProblem {
            code,
            problem: ConfigProblem { place: path.display().to_string(), line: None, text },
        });
    }
    Ok(config)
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

/// Reads a text. `file` is how problems name it, `folder` where relative paths start, `read` opens files it names, `around`
/// knows the machine and whose a data folder is.
pub fn from_text_at(
    text: &str,
    file: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    around: &dyn Fn(&Path) -> MachineContext,
) -> Result<Config, ConfigError> {
    if let Some((line, why)) = spelling::mistake(text) {
        let problem = ConfigProblem { place: file.to_owned(), line: Some(line), text: why };
        return Err(ConfigError::Problems { problems: vec![problem] });
    }
    let mut document = Document::read(text, file, env);
    if document.is_unparsed {
        // Every required key would be reported as missing.
        return Err(ConfigError::Problems { problems: document.errors });
    }
    folder.clone_into(&mut document.folder);
    let d = &mut document;
    let settings = settings::read(d, read);
    let data_dir = d.path("cluster.data_dir").unwrap_or_default();
    let address = member_address::read(d, env.get("HOSTNAME").map(String::as_str), &around(&data_dir));
    let noise_key = d.text("noise.private_key_path").map(PathBuf::from);
    let options = member_options(d, env, read, settings, data_dir, address, noise_key.as_deref());
    let log = LogOptions { level: d.text("log.level").unwrap_or_default(), json: is_json(d) };
    let backup = backup_url(&mut document, env);
    if document.errors.is_empty() {
        let shared = shared::shared_part(text);
        Ok(Config {
            options,
            log,
            backup,
            warnings: document.warnings,
            misspelled: document.misspelled.into_iter().map(|(_, problem)| problem).collect(),
            not_for_founding: None,
            shared,
            values: document.values,
            noise_key,
        })
    } else {
        Err(ConfigError::Problems { problems: document.errors })
    }
}

fn member_options(
    d: &mut Document,
    env: &BTreeMap<String, String>,
    read: ReadFile<'_>,
    settings: Settings,
    data_dir: PathBuf,
    address: MemberAddress,
    noise_key: Option<&Path>,
) -> Options {
    let MemberAddress { name, peer_listen, peer_advertise, source: address_source } = address;
    let server = Url::parse(&settings.server_url).ok();
    let client_listen = d.address("listen_addr").expect("has a default");
    let client_tls = tls(d, "tls_cert_path", "tls_key_path");
    let client_acme = acme(d, env, client_listen, client_tls.is_some()).or_else(|| cluster_certificate(d));
    let speaks_tls = client_tls.is_some() || client_acme.is_some();
    if !speaks_tls && server.as_ref().is_some_and(|url| url.scheme() == "https") {
        d.odd("server_url", "is https, but this member speaks plain HTTP; something in front of it must terminate TLS");
    }
    let grpc_insecure = d.flag("grpc_allow_insecure");
    let grpc_listen = d.address("grpc_listen_addr").filter(|_| speaks_tls || grpc_insecure);
    let client_url = d.text("cluster.client_url").unwrap_or_default().trim_end_matches('/').to_owned();
    let derp = derp_maps(d, env, read);
    let client_addresses = client_addresses(d);
    let oidc = oidc::read(d, env, read);
    let cert_dns = cert_dns::read(d, &settings, env, read);
    Options {
        peer_advertise,
        address_source,
        relay: relay(d, &data_dir, server.as_ref(), &client_url, client_listen, speaks_tls),
        start: MemberStart::Found,
        noise_private: noise_key.and_then(read).and_then(|text| noise_private(&text.ok()?)),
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
        allowed_origins: d.list("http.cors.allowed_origins"),
        trusted_proxies: Vec::new(),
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
        backup_bucket: None,
        snapshot_every: d.parsed("cluster.snapshot_every").unwrap_or(0).max(100),
        router_probes: probes::router_probes(d),
        limits: ServerLimits::default(),
        raft_runtime: None,
        relay_runtime: None,
        settings,
        name,
        sealing_key: d.path("cluster.sealing_key_path"),
        data_dir,
    }
}

/// A format that does not exist has never stopped a start.
fn is_json(d: &mut Document) -> bool {
    const KEY: &str = "log.format";
    let format = d.text(KEY).unwrap_or_default().to_lowercase();
    if !matches!(format.as_str(), "text" | "json") {
        d.odd(KEY, &format!("{format:?} is neither text nor json; the log is written as text"));
    }
    d.noted(KEY, format == "json")
}

/// A bucket: where from the file, credentials from the file or, better, the environment.
fn backup_url(d: &mut Document, env: &BTreeMap<String, String>) -> Option<bucket::BucketConfig> {
    let url = d.text("cluster.backup_url");
    let mut way = bucket::BucketConfig::from_env(url.as_deref().unwrap_or_default(), env);
    for (key, value) in [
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
    url.as_ref()?;
    if d.has("cluster.backup_dir") {
        d.wrong("cluster.backup_dir", "conflicts with cluster.backup_url; backups go to one place, remove one of them");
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
                &format!("cannot read {text:?}; write for example 2026-12-20T00:00:00Z/2027-01-04T00:00:00Z"),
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
        d.wrong("cluster.auto_remove_after", "is shorter than a restart takes; write at least 1m, 24h is a good start");
    }
    Some(after)
}

fn client_addresses(d: &mut Document) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    for text in d.list("cluster.client_addresses") {
        match text.parse::<IpAddr>() {
            Ok(address) if !address.is_unspecified() && !address.is_multicast() => addresses.push(address),
            _ => {
                let text = format!("{text:?} is not an address clients can dial; write for example [203.0.113.7]");
                d.wrong("cluster.client_addresses", &text);
            }
        }
    }
    addresses
}

fn unix_socket_mode(d: &mut Document) -> u32 {
    let text = d.text("unix_socket_permission").unwrap_or_default();
    let digits = text.trim_start_matches("0o");
    match u32::from_str_radix(digits, 8) {
        Ok(mode) if mode <= 0o777 => mode,
        _ => {
            d.wrong("unix_socket_permission", &format!("{text:?} is not an octal mode such as \"0o770\""));
            0o600
        }
    }
}

/// The configured Noise key could not be read: clients that trust it would reject a cluster created without it.
fn unreadable_noise_key(folder: &Path, config: &Config, disk: &dyn Disk) -> Option<String> {
    let key = folder.join(config.noise_key.as_ref()?);
    if config.options.noise_private.is_some() {
        return None;
    }
    let shown = key.display();
    let why = match disk.read(&key) {
        Err(error) => error.to_string(),
        // As Headscale does: there is no server yet that clients would know.
        Ok(None) => return None,
        Ok(Some(_)) => format!("{shown} holds no key such as privkey:…"),
    };
    Some(format!(
        "noise.private_key_path: {why}; clients trust this key, so no cluster is founded without it: as root, install \
         -m 0640 -g hsraft {shown} /etc/hsraft/noise_private.key, and name that file; or remove the line, for a cluster \
         that no client knows yet"
    ))
}

/// The first policy could not be used: without one every node may reach all others.
fn refused_policy(text: &str) -> Option<String> {
    let error = policy::Policy::parse(text).and_then(|parsed| parsed.policy.check_alone()).err()?;
    Some(format!(
        "policy.path: {error}; no cluster is created without its policy; try with: hsraft policy check --file FILE"
    ))
}

/// Headscale's key file, so that a founded cluster keeps the trust of an older installation's clients.
fn noise_private(text: &str) -> Option<NoisePrivateKey> {
    let mut key = [0; 32];
    hex::decode_to_slice(text.trim().strip_prefix("privkey:")?, &mut key).ok()?;
    Some(NoisePrivateKey(key))
}

fn policy(d: &mut Document, read: ReadFile<'_>) -> Option<String> {
    match d.choice("policy.mode", [true, false]) {
        true => d.file("policy.path", read),
        false => None,
    }
}

#[cfg(test)]
mod tests;
