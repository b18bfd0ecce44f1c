//! What a Headscale's configuration becomes when its server moves: one file for all members, what goes into the cluster
//! instead, and a list of everything that is otherwise from then on.
//!
//! Nothing is written here.

mod newer;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use world::Disk;
use yaml_serde::{Mapping, Value};

use super::{
    keys::{self, KnownKey},
    member_address::MachineContext,
    migrate,
    variables::{self, Variable},
    yaml::{self, at, put, take, text_at},
};
use crate::host::machine::LocalHost;

/// Where the member finds its files.
pub const FOLDER: &str = "/etc/hsraft";

/// Where the command line finds the member.
pub const SOCKET: &str = "/run/hsraft/hsraft.sock";

/// Where it keeps its data.
pub const DATA: &str = "/var/lib/hsraft";

/// The variable in which systemd tells a service where its secrets are.
pub const CREDENTIALS: &str = "CREDENTIALS_DIRECTORY";

/// What a configuration does not tell, but its database does.
#[derive(Debug, Default)]
pub struct DatabaseFacts {
    /// That release has other defaults.
    pub is_0_30: bool,
    pub policy: Option<String>,
}

/// What a move needs to know and to do.
#[derive(Debug, Default)]
pub struct MigrationPlan {
    /// The member's own configuration.
    pub config: String,
    /// The same for the import: no client port, no relay, no sign-in, so that nothing else connects.
    pub private_config: String,
    /// Files that the configuration still names; every member needs them.
    pub files: Vec<NamedFile>,
    /// What clients are shown, chain and key: the cluster keeps it for all members.
    pub certificate: Option<(String, String)>,
    pub policy: PolicySource,
    /// The key that clients know the server by.
    pub noise_key: PathBuf,
    /// Headscale's own file in today's keys, its environment laid over it: the import looks there for the database.
    pub source: Value,
    /// Where relative paths in it begin.
    pub folder: PathBuf,
    /// What is otherwise than in Headscale's file, a line each.
    pub changes: Vec<String>,
    /// Keys that mean nothing here, and why.
    pub left_out: Vec<String>,
    /// Keys whose meaning is unknown, or cannot be kept.
    pub unknown: Vec<String>,
    /// Whether the `derpMap` of the policy is among the files.
    pub has_moved_derp_map: bool,
}

/// A file beside the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFile {
    pub to: PathBuf,
    pub text: String,
}

/// Where Headscale takes its policy from.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum PolicySource {
    #[default]
    Database,
    /// Whatever else the database holds is of an earlier day; none: everybody may reach everybody.
    File(Option<String>),
}

/// What is read here of the trees that a member ignores.
const IN_IGNORED_TREES: &[&str] = &[
    "dns.certificates.enabled",
    "dns.certificates.zone",
    "dns.challenge.provider",
    "dns.challenge.provider.name",
    "dns.challenge.provider.api_token",
    "dns.challenge.provider.server",
    "dns.challenge.provider.key",
    "dns.challenge.provider.key_alg",
    "dns.challenge.provider.key_name",
    "database.type",
    "database.sqlite.path",
    "database.postgres.host",
    "database.postgres.port",
    "database.postgres.name",
    "database.postgres.user",
    "database.postgres.pass",
    "database.postgres.ssl",
];

/// Of a member that clients and others may reach, or that would reach out.
const PUBLIC_KEYS: &[&str] = &[
    "tls_letsencrypt_hostname",
    "acme_dns",
    "metrics_listen_addr",
    "grpc_allow_insecure",
    "derp.server",
    "oidc",
    "unix_socket",
    "unix_socket_permission",
];

/// Reads a file that the configuration names.
type Read<'a> = &'a dyn Fn(&Path) -> Result<String, String>;

/// Plans the move of a Headscale with this text in `folder`, and this environment. Refused when a file that it names cannot
/// be read, or when a member could not use what comes out.
pub fn plan(
    text: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    facts: Option<DatabaseFacts>,
    disk: &dyn Disk,
) -> Result<MigrationPlan, String> {
    let named = |path: &Path| match disk.read(&folder.join(path)) {
        Ok(Some(bytes)) => policy::saved_text::decode(&bytes).map_err(|error| format!("{}: {error}", path.display())),
        Ok(None) => Err(format!("{} does not exist", path.display())),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    };
    let mut plan = translated(text, folder, env, facts, &named)?;
    let read = |named: &Path| plan.files.iter().find(|file| file.to == named).map(|file| Ok(file.text.clone()));
    let around = |_: &Path| MachineContext { machine: Some(LocalHost::look(disk)), resident: None };
    let place = format!("{FOLDER}/config.yaml");
    let config = super::from_text_at(&plan.config, &place, Path::new(FOLDER), &BTreeMap::new(), &read, &around);
    let super::Config { warnings, replaced_prefix, not_for_founding, .. } =
        config.map_err(|error| error.to_string())?;
    // Every node would lose its address.
    if let Some(warning) = replaced_prefix {
        return Err(format!("{}; nodes would not keep their addresses", warning.text));
    }
    if let Some(why) = not_for_founding {
        return Err(why.problem.text);
    }
    plan.changes.extend(warnings.into_iter().map(|warning| warning.text));
    Ok(plan)
}

/// Enough of the configuration to find the database.
pub fn source(text: &str, env: &BTreeMap<String, String>) -> Result<Value, String> {
    read_source(text, env, &mut MigrationPlan::default())
}

fn read_source(text: &str, env: &BTreeMap<String, String>, plan: &mut MigrationPlan) -> Result<Value, String> {
    // Headscale 0.30 also reads HuJSON.
    let mut source = match policy::hujson::parse(text) {
        Ok(json) if json.is_object() => yaml::read_nested(&json.to_string())?,
        _ => yaml::read_nested(text)?,
    };
    overlay(&mut source, env, plan);
    migrate::migrate_value(&mut source, &mut plan.changes);
    newer::locate_files(&mut source, env.get(CREDENTIALS));
    Ok(source)
}

fn translated(
    text: &str,
    folder: &Path,
    env: &BTreeMap<String, String>,
    facts: Option<DatabaseFacts>,
    read: Read<'_>,
) -> Result<MigrationPlan, String> {
    let mut plan = MigrationPlan { folder: folder.to_owned(), ..MigrationPlan::default() };
    let mut source = read_source(text, env, &mut plan)?;
    // Earlier releases do not start without that section.
    let is_0_30 = facts.as_ref().map_or_else(|| !text.to_lowercase().contains("database"), |facts| facts.is_0_30);
    if is_0_30 {
        newer::add_defaults(&mut source, &mut plan.changes);
        newer::read_secrets(&mut source, read)?;
    }

    let noise_key = text_at(&source, "noise.private_key_path").ok_or(
        "noise.private_key_path is not set, but clients identify the server by that key; check that this is \
         Headscale's configuration file",
    )?;
    let key = read(Path::new(&noise_key)).map_err(|why| format!("noise.private_key_path: {why}"))?;
    if !key.trim().starts_with("privkey:") {
        return Err(format!("noise.private_key_path: {noise_key} does not contain a key of the form privkey:…"));
    }
    plan.noise_key = folder.join(noise_key);

    let mut config = Value::Mapping(Mapping::new());
    keep(&source, "", &mut config, &mut plan);
    newer::convert_dns_provider(&source, &mut config, &mut plan);
    inline_files(&mut config, read, &mut plan)?;
    if is_0_30 {
        newer::move_derp_map(facts.and_then(|facts| facts.policy), &mut config, &mut plan);
    }
    if let Some(socket) = text_at(&config, "unix_socket") {
        plan.changes.push(format!("the admin socket is now {SOCKET} instead of {socket}"));
    }
    // What reads the log was written for Headscale.
    if text_at(&config, "log.format").is_some_and(|format| format.eq_ignore_ascii_case("json")) {
        put(&mut config, "log.json_style", "headscale".into());
    }
    put(&mut config, "unix_socket", SOCKET.into());
    put(&mut config, "cluster.data_dir", DATA.into());
    plan.config = format!(
        "# Generated from Headscale's configuration. Use the same file on every member. For more settings, see\n# \
         /usr/share/doc/hsraft/config.yaml\n{}",
        write(&config)?
    );

    let mut private = config;
    PUBLIC_KEYS.iter().for_each(|key| take(&mut private, key));
    // Headscale still has its ports. With a certificate, gRPC would take its default one.
    ["listen_addr", "grpc_listen_addr"].iter().for_each(|key| put(&mut private, key, "127.0.0.1:0".into()));
    put(&mut private, "noise.private_key_path", plan.noise_key.display().to_string().into());
    // The migration measures the disk itself, once, while Headscale still serves.
    put(&mut private, "cluster.timing_check", "warn".into());
    plan.private_config = write(&private)?;
    plan.source = source;
    Ok(plan)
}

fn write(value: &Value) -> Result<String, String> {
    yaml_serde::to_string(value).map_err(|error| error.to_string())
}

/// Variables win over the file, as they do at Headscale.
fn overlay(source: &mut Value, env: &BTreeMap<String, String>, plan: &mut MigrationPlan) {
    for (name, variable) in variables::read(env) {
        let Some(rest) = name.strip_prefix(variables::HEADSCALE) else { continue };
        // In 0.30, two quotes clear a key, and a section is JSON.
        let value = |text: &str| match text {
            "\"\"" => "".into(),
            _ if text.starts_with('{') => api::yaml::parse(text).unwrap_or_else(|_| text.into()),
            _ => Value::from(text),
        };
        match (IN_IGNORED_TREES.iter().find(|key| variables::name_of(key) == rest), variable) {
            (Some(key), _) => put(source, key, value(&env[name])),
            (None, Variable::Key { path, text }) if !text.is_empty() && !keys::is_section(path) => {
                put(source, path, value(&text));
            }
            (None, Variable::Unknown { .. }) => plan.unknown.push(format!("variable {name:?}")),
            (None, _) => plan.left_out.push(format!("{name}: this variable has no effect in hsraft")),
        }
    }
}

/// Takes over what has a meaning here.
fn keep(from: &Value, above: &str, to: &mut Value, plan: &mut MigrationPlan) {
    let Value::Mapping(mapping) = from else { return };
    for (key, value) in mapping {
        let Some(name) = key.as_str().map(str::to_lowercase) else { continue };
        let path = if above.is_empty() { name } else { format!("{above}.{name}") };
        match keys::find(&path) {
            _ if yaml::is_empty(value) => {}
            // These come along in another way.
            Some(_)
                if ["noise.private_key_path", "database", "dns.certificates", "dns.challenge"]
                    .contains(&path.as_str()) => {}
            Some(KnownKey::Read(_)) => put(to, &path, value.clone()),
            // What was not wanted is not missed.
            Some(KnownKey::Retired(_)) if at(value, "enabled").unwrap_or(value).as_bool() == Some(false) => {}
            Some(KnownKey::Retired(retired)) => plan.left_out.push(format!("{path}: {}", retired.advice())),
            None if keys::is_section(&path) && value.is_mapping() => keep(value, &path, to, plan),
            None => plan.unknown.push(format!("configuration key {path:?}")),
        }
    }
}

/// One file fits all members, so what Headscale kept in others beside it goes into it, or into the cluster.
fn inline_files(config: &mut Value, read: Read<'_>, plan: &mut MigrationPlan) -> Result<(), String> {
    let named = |config: &Value, key: &str| -> Result<Option<(String, String)>, String> {
        let Some(path) = text_at(config, key) else { return Ok(None) };
        if path.contains('$') {
            return Err(format!(
                "{key}: {path} can be resolved only by Headscale's service; use the absolute path of the file"
            ));
        }
        let text = read(Path::new(&path)).map_err(|why| format!("{key}: {why}"))?;
        Ok(Some((path, text)))
    };
    if let (Some((path, chain)), Some((_, key))) = (named(config, "tls_cert_path")?, named(config, "tls_key_path")?) {
        let url = text_at(config, "server_url").and_then(|url| url::Url::parse(&url).ok());
        let name = url.and_then(|url| url.host_str().map(str::to_owned)).ok_or("server_url does not include a host")?;
        put(config, "cluster.certificate_name", name.into());
        plan.changes.push(format!(
            "all members serve the certificate from {path}; after each renewal, run: hsraft cluster cert set --cert FILE --key \
             FILE"
        ));
        plan.certificate = Some((chain, key));
    }
    take(config, "tls_cert_path");
    take(config, "tls_key_path");
    match text_at(config, "tls_letsencrypt_hostname") {
        Some(name) => plan.changes.push(format!(
            "the cluster orders a new certificate for {name} when it starts; clients cannot connect until it is issued"
        )),
        None => {
            let idle = ["acme_url", "acme_email", "tls_letsencrypt_challenge_type", "tls_letsencrypt_listen"];
            for key in idle {
                take(config, key);
            }
        }
    }

    // Headscale's default.
    let is_file = text_at(config, "policy.mode").is_none_or(|mode| mode.eq_ignore_ascii_case("file"));
    plan.policy = match is_file {
        true => PolicySource::File(named(config, "policy.path")?.filter(|(_, text)| !text.trim().is_empty()).map(
            |(path, text)| {
                plan.changes.push(format!(
                    "the policy from {path} is stored in the cluster; change it with: hsraft policy set"
                ));
                text
            },
        )),
        false => PolicySource::Database,
    };
    take(config, "policy.path");
    put(config, "policy.mode", "database".into());

    if let Some((path, text)) = named(config, "dns.extra_records_path")? {
        let records: Value = api::yaml::parse(&text).map_err(|error| format!("{path} is not JSON: {error}"))?;
        take(config, "dns.extra_records_path");
        put(config, "dns.extra_records", records);
        plan.changes.push(format!(
            "the records from {path} are now part of the configuration file, which is read again on reload"
        ));
    }
    if let Some((_, secret)) = named(config, "oidc.client_secret_path")? {
        take(config, "oidc.client_secret_path");
        put(config, "oidc.client_secret", secret.trim().into());
    }
    // Clients ask a relay for its key each time.
    take(config, "derp.server.private_key_path");

    let maps = at(config, "derp.paths").map(yaml::texts).unwrap_or_default();
    for (nth, path) in maps.iter().enumerate() {
        let text = read(Path::new(path)).map_err(|why| format!("derp.paths: {why}"))?;
        plan.files.push(NamedFile { to: Path::new(FOLDER).join(format!("derp-{}.yaml", nth + 1)), text });
    }
    if !maps.is_empty() {
        let named = plan.files.iter().map(|file| Value::from(file.to.display().to_string()));
        put(config, "derp.paths", Value::Sequence(named.collect()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADSCALE: &str = "\
server_url: https://hs.example.com
listen_addr: 0.0.0.0:443
metrics_listen_addr: 127.0.0.1:9090
grpc_listen_addr: 127.0.0.1:50443
noise:
  private_key_path: /var/lib/headscale/noise_private.key
prefixes: {v4: 100.64.0.0/10, v6: 'fd7a:115c:a1e0::/48', allocation: sequential}
derp:
  server:
    enabled: true
    region_id: 999
    region_code: headscale
    stun_listen_addr: 0.0.0.0:3478
    private_key_path: /var/lib/headscale/derp_server_private.key
  urls: [https://controlplane.tailscale.com/derpmap/default]
  paths: [derp-office.yaml]
disable_check_updates: false
ephemeral_node_inactivity_timeout: 30m
database:
  type: sqlite
  sqlite: {path: /var/lib/headscale/db.sqlite, write_ahead_log: true}
acme_url: https://acme.example.com
acme_email: ''
tls_letsencrypt_hostname: ''
tls_cert_path: tls/cert.pem
tls_key_path: /etc/headscale/tls/key.pem
log: {level: info, format: text}
policy: {mode: file, path: /etc/headscale/acl.hujson}
dns:
  magic_dns: true
  base_domain: ts.example.net
  override_local_dns: true
  nameservers: {global: [1.1.1.1], split: {}}
  extra_records_path: /etc/headscale/records.json
unix_socket: /var/run/headscale/headscale.sock
unix_socket_permission: '0770'
oidc:
  issuer: https://idp.example.com
  client_id: hs
  client_secret_path: /etc/headscale/oidc-secret
tuning: {batcher_workers: 4}
";

    /// Every file holds its own name, where it need not be anything else.
    fn planned(text: &str, env: &[(&str, &str)]) -> Result<MigrationPlan, String> {
        planned_with(text, env, None)
    }

    pub(super) fn planned_with(
        text: &str,
        env: &[(&str, &str)],
        facts: Option<DatabaseFacts>,
    ) -> Result<MigrationPlan, String> {
        let env = env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let read = |path: &Path| {
            let name = path.file_name().unwrap().to_str().unwrap();
            match name {
                "records.json" => {
                    Ok(r#"[{"name": "a.ts.example.net", "type": "A", "value": "100.64.0.9"}]"#.to_owned())
                }
                _ if name.ends_with(".key") => Ok(format!("privkey:{}", "07".repeat(32))),
                "absent" => Err("absent does not exist".to_owned()),
                _ => Ok(format!("{name}\n")),
            }
        };
        translated(text, Path::new("/etc/headscale"), &env, facts, &read)
    }

    pub(super) fn read(text: &str) -> super::super::Config {
        let file = |path: &Path| match path.extension().and_then(|end| end.to_str()) {
            Some("yaml") => Some(Ok("regions: {1: null}".to_owned())),
            _ => Some(Ok(format!("privkey:{}", "07".repeat(32)))),
        };
        super::super::from_text(text, "c", Path::new("/etc/hsraft"), &BTreeMap::new(), &file).unwrap()
    }

    #[test]
    fn a_packaged_headscale_becomes_one_file_for_all_members() {
        let plan = planned(HEADSCALE, &[]).unwrap();
        let config = read(&plan.config);
        assert_eq!(config.warnings, []);
        let options = config.options;
        assert_eq!(options.unix_socket.as_deref(), Some(Path::new(SOCKET)));
        assert_eq!((options.client_listen.port(), options.settings.base_domain.as_str()), (443, "ts.example.net"));
        assert_eq!(options.settings.ephemeral_inactivity_secs, 1_800);
        assert_eq!(options.settings.extra_records[0].name, "a.ts.example.net");
        assert_eq!(options.client_acme.unwrap().request.name, "hs.example.com");
        assert!(options.relay.is_some() && options.noise_private.is_none() && options.policy.is_none());
        assert!(plan.config.contains("client_secret: oidc-secret\n"), "{}", plan.config);

        assert_eq!(plan.certificate, Some(("cert.pem\n".into(), "key.pem\n".into())));
        assert_eq!(plan.policy, PolicySource::File(Some("acl.hujson\n".into())));
        let to = Path::new("/etc/hsraft/derp-1.yaml").to_owned();
        assert_eq!(plan.files, [NamedFile { to, text: "derp-office.yaml\n".into() }]);
        assert_eq!(plan.noise_key, Path::new("/var/lib/headscale/noise_private.key"));
        let left_out: Vec<&str> = plan.left_out.iter().filter_map(|line| Some(line.split_once(':')?.0)).collect();
        assert_eq!(left_out, ["derp.server.region_id", "tuning"]);
        assert!(plan.changes.iter().any(|line| line.contains("headscale.sock")), "{:?}", plan.changes);
    }

    #[test]
    fn until_everything_is_imported_only_the_import_reaches_it() {
        let plan = planned(HEADSCALE, &[]).unwrap();
        let options = read(&plan.private_config).options;
        assert!(options.client_listen.ip().is_loopback() && options.client_listen.port() == 0);
        assert!(options.relay.is_none() && options.metrics_listen.is_none() && options.oidc.is_none());
        assert_eq!(options.unix_socket.as_deref(), Some(Path::new("/var/lib/hsraft/hsraft.sock")));
        assert!(options.noise_private.is_some());
        // What the cluster is founded with is what the member's file says later.
        assert_eq!(options.settings, read(&plan.config).options.settings);
    }

    #[test]
    fn headscales_environment_wins_over_its_file() {
        let env = [
            ("HEADSCALE_SERVER_URL", "https://other.example.com"),
            ("HEADSCALE_DATABASE_SQLITE_PATH", "/srv/db"),
            ("HEADSCALE_NOISE_PRIVATE_KEY_PATH", "/srv/noise.key"),
            ("HEADSCALE_EPHEMERAL_NODE_INACTIVITY_TIMEOUT", "2h"),
            ("HEADSCALE_DNS_NAMESERVERS_SPLIT", r#"{"corp.example": ["10.0.0.1"]}"#),
        ];
        let plan = planned(HEADSCALE, &env).unwrap();
        let settings = read(&plan.config).options.settings;
        assert_eq!(
            (settings.server_url.as_str(), settings.ephemeral_inactivity_secs),
            ("https://other.example.com", 7_200)
        );
        assert_eq!(settings.split_dns["corp.example"], ["10.0.0.1"]);
        assert_eq!(text_at(&plan.source, "database.sqlite.path").as_deref(), Some("/srv/db"));
        assert_eq!(plan.noise_key, Path::new("/srv/noise.key"));
    }

    #[test]
    fn unknown_keys_and_variables_are_named() {
        let text =
            HEADSCALE.replace("  magic_dns:", "  blocklist: [a]\n  magic_dns:") + "approval: {on: true}\nunset: ''\n";
        let plan = planned(&text, &[("HEADSCALE_QUOTA", "1")]).unwrap();
        let expected = [
            r#"variable "HEADSCALE_QUOTA""#,
            r#"configuration key "dns.blocklist""#,
            r#"configuration key "approval""#,
        ];
        assert_eq!(plan.unknown, expected);
        assert_eq!(planned(HEADSCALE, &[]).unwrap().unknown, [""; 0]);
    }

    #[test]
    fn what_cannot_be_moved_is_said_before_anything_changes() {
        let refused = |from: &str, to: &str| planned(&HEADSCALE.replace(from, to), &[]).unwrap_err();
        for (from, to, output) in [
            ("private_key_path: /var/lib/headscale/noise_private.key", "x: y", "noise.private_key_path is not set"),
            ("/var/lib/headscale/noise_private.key", "/x/absent", "noise.private_key_path: absent does not exist"),
            ("/var/lib/headscale/noise_private.key", "/x/other", "does not contain a key"),
            ("/etc/headscale/oidc-secret", "${CREDENTIALS_DIRECTORY}/oidc", "oidc.client_secret_path"),
            ("/etc/headscale/acl.hujson", "absent", "policy.path: absent does not exist"),
            ("server_url:", "server_url: [", "YAML"),
        ] {
            let why = refused(from, to);
            assert!(why.contains(output), "{why}");
        }
    }
}
