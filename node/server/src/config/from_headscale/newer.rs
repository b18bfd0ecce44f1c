//! What Headscale 0.30 has added to the configuration: defaults, secrets in files, DNS providers, and a DERP map in the
//! policy.

use std::path::Path;

use api::{policy::convert::is_key, secrets};
use yaml_serde::Value;

use super::{CREDENTIALS, FOLDER, MigrationPlan, NamedFile, PolicySource, Read};
use crate::config::yaml::{self, at, put, take, text_at};

const PROVIDER: &str = "dns.challenge.provider";

/// The keys whose value may be `file:PATH`.
const SECRETS: [&str; 4] = [
    secrets::OIDC_CLIENT_SECRET,
    secrets::POSTGRES_PASSWORD,
    "dns.challenge.provider.api_token",
    "dns.challenge.provider.key",
];

/// Those that differ from ours.
const DEFAULTS: [(&str, &str); 6] = [
    ("noise.private_key_path", "/var/lib/headscale/noise_private.key"),
    ("listen_addr", "0.0.0.0:8080"),
    ("prefixes.v4", "100.64.0.0/10"),
    ("prefixes.v6", "fd7a:115c:a1e0::/48"),
    ("dns.base_domain", "tailnet.internal"),
    ("derp.urls", "https://controlplane.tailscale.com/derpmap/default"),
];

/// Completes the paths of the database and of secrets. `credentials` is the folder that systemd gives the service.
pub(super) fn locate_files(source: &mut Value, credentials: Option<&String>) {
    if text_at(source, "database.sqlite.path").is_none() {
        put(source, "database.sqlite.path", "/var/lib/headscale/db.sqlite".into());
    }
    let Some(folder) = credentials else { return };
    for key in SECRETS.into_iter().chain(["oidc.client_secret_path"]) {
        if let Some(text) = text_at(source, key) {
            let text = text.replace(&format!("${{{CREDENTIALS}}}"), folder).replace(&format!("${CREDENTIALS}"), folder);
            put(source, key, text.into());
        }
    }
}

/// An empty text or list clears a key, while a key without a value has its default.
pub(super) fn add_defaults(source: &mut Value, changes: &mut Vec<String>) {
    for (key, default) in DEFAULTS {
        if at(source, key).is_none_or(Value::is_null) {
            put(source, key, if key == "derp.urls" { vec![default].into() } else { default.into() });
            changes.push(format!("{key} is set to {default}, which is the default of Headscale 0.30"));
        }
    }
}

pub(super) fn read_secrets(source: &mut Value, read: Read<'_>) -> Result<(), String> {
    for key in SECRETS {
        if let Some(path) = text_at(source, key).as_deref().and_then(|text| text.strip_prefix("file:")) {
            let secret =
                read(Path::new(path)).map_err(|why| format!("{key}: {why}; use the absolute path of the file"))?;
            put(source, key, secret.trim().into());
        }
    }
    Ok(())
}

/// One provider of Headscale publishes the challenges for both the server's certificate and those of nodes.
pub(super) fn convert_dns_provider(source: &Value, config: &mut Value, plan: &mut MigrationPlan) {
    let setting = |name: &str| text_at(source, &format!("{PROVIDER}.{name}")).unwrap_or_default();
    let (name, algorithm) = (setting("name"), setting("key_alg"));
    let is_rfc2136 = name == "rfc2136" && algorithm.trim_end_matches('.').eq_ignore_ascii_case("hmac-sha256");
    let called = if name == "rfc2136" { format!("{name} with {algorithm}") } else { name.clone() };
    let mut copy = |config: &mut Value, fixed: (&str, &str), pairs: &[(&str, &str)]| {
        put(config, fixed.0, fixed.1.into());
        pairs.iter().for_each(|(key, from)| put(config, key, setting(from).into()));
        plan.changes.push(format!("{PROVIDER} became {}: {}", fixed.0, fixed.1));
    };
    let zone = text_at(source, "dns.certificates.zone");

    let is_dns01 =
        text_at(config, "tls_letsencrypt_challenge_type").is_some_and(|it| it.eq_ignore_ascii_case("DNS-01"));
    if is_dns01 && text_at(config, "tls_letsencrypt_hostname").is_some() && at(config, "acme_dns").is_none() {
        if is_rfc2136 {
            let pairs =
                [("acme_dns.server", "server"), ("acme_dns.key_id", "key_name"), (secrets::ACME_DNS_SECRET, "key")];
            copy(config, ("acme_dns.provider", "rfc2136"), &pairs);
        } else if name == "cloudflare" {
            copy(config, ("acme_dns.provider", "cloudflare"), &[(secrets::ACME_DNS_SECRET, "api_token")]);
        } else {
            take(config, "tls_letsencrypt_challenge_type");
            plan.unknown.push(format!("DNS provider {called:?} for the server's certificate (HTTP-01 would be used)"));
        }
    }

    let is_on = |value: &Value| value.as_bool() == Some(true) || matches!(value.as_str(), Some("true" | "1"));
    if at(source, "dns.certificates.enabled").is_some_and(is_on) {
        if is_rfc2136 {
            let (server, key_name) = ("cluster.cert_dns.update_server", "cluster.cert_dns.tsig_key_name");
            let pairs = [(server, "server"), (key_name, "key_name"), (secrets::TSIG_SECRET, "key")];
            copy(config, ("cluster.cert_dns.mode", "update"), &pairs);
            zone.into_iter().for_each(|zone| put(config, "cluster.cert_dns.update_zone", zone.into()));
        } else {
            plan.unknown.push(format!("DNS provider {called:?} for the certificates of nodes (see cluster.cert_dns)"));
        }
    }
    for (section, known) in
        [("dns.certificates", "enabled zone"), ("dns.challenge", "provider propagation_timeout resolvers")]
    {
        let names =
            at(source, section).and_then(Value::as_mapping).into_iter().flatten().filter(|(_, it)| !yaml::is_empty(it));
        let names = names.filter_map(|(name, _)| name.as_str()).filter(|name| !known.split(' ').any(|it| it == *name));
        plan.unknown.extend(names.map(|name| format!("configuration key {:?}", format!("{section}.{name}"))));
    }
}

/// The policy's regions override all others, so they become the last file. `stored` is the policy of the database.
pub(super) fn move_derp_map(stored: Option<String>, config: &mut Value, plan: &mut MigrationPlan) {
    let text = match &plan.policy {
        PolicySource::File(text) => text.clone(),
        PolicySource::Database => stored,
    };
    let policy = text.and_then(|text| policy::hujson::parse(&text).ok()).unwrap_or_default();
    let field =
        |of: &serde_json::Value, name| Some(of.as_object()?.iter().find(|(key, _)| is_key(key, name))?.1.clone());
    let Some(map) = field(&policy, "derpMap") else { return };
    if field(&map, "OmitDefaultRegions") == Some(true.into()) {
        plan.files.clear();
        take(config, "derp.urls");
        put(config, "derp.server.automatically_add_embedded_derp_region", false.into());
    }
    let to = Path::new(FOLDER).join("derp-policy.json");
    plan.changes.push(format!("the derpMap of the policy is now in {}", to.display()));
    let regions = field(&map, "Regions").unwrap_or_else(|| serde_json::json!({}));
    plan.files.push(NamedFile { to, text: format!("{:#}\n", serde_json::json!({ "Regions": regions })) });
    put(config, "derp.paths", plan.files.iter().map(|file| Value::from(file.to.display().to_string())).collect());
    plan.has_moved_derp_map = true;
}

#[cfg(test)]
mod tests {
    use state_machine::NodeCertificateMode;

    use super::{
        super::{
            DatabaseFacts,
            tests::{planned_with, read},
        },
        *,
    };

    fn planned(more: &str, env: &[(&str, &str)], policy: &str) -> MigrationPlan {
        let facts = DatabaseFacts { is_0_30: true, policy: Some(policy.to_owned()) };
        planned_with(&format!("server_url: https://hs.example.com\n{more}"), env, Some(facts)).unwrap()
    }

    #[test]
    fn a_file_with_only_the_url_gets_headscales_defaults() {
        let plan = planned("prefixes: {v4: , v6: ''}\ntailsql: {enabled: false}\n", &[], "");
        let options = read(&plan.config).options;
        assert_eq!(
            (options.settings.base_domain.as_str(), options.client_listen.to_string()),
            ("tailnet.internal", "0.0.0.0:8080".into())
        );
        assert!(options.settings.prefix_v4.is_some() && options.settings.prefix_v6.is_none());
        assert!(
            plan.config.contains("derpmap/default") && !planned("derp: {urls: []}", &[], "").config.contains("derpmap")
        );
        assert_eq!(text_at(&plan.source, "database.sqlite.path").unwrap(), "/var/lib/headscale/db.sqlite");
        assert_eq!((plan.unknown.len(), plan.left_out.len()), (0, 0));
    }

    #[test]
    fn the_file_may_be_hujson() {
        let text = "// a comment\n{\"server_url\": \"https://hs.example.com\", /* another */ \"log\": {\"level\": \"debug\",},}";
        let plan = planned_with(text, &[], Some(DatabaseFacts { is_0_30: true, policy: None })).unwrap();
        assert!(plan.config.contains("level: debug") && plan.unknown.is_empty(), "{plan:?}");
    }

    #[test]
    fn certificates_and_secrets_come_along() {
        let more = "tls: {cert_path: cert.pem, key_path: key.pem, acme: {hostname: '', challenge_type: HTTP-01}}\n\
                    oidc: {issuer: 'https://idp.example.com', client_id: a, client_secret: 'file:${CREDENTIALS_DIRECTORY}/oidc'}";
        let plan = planned(more, &[(CREDENTIALS, "/run/credentials/headscale")], "");
        assert_eq!(plan.certificate, Some(("cert.pem\n".into(), "key.pem\n".into())));
        let rehearsal = read(&plan.private_config).options;
        let ports = crate::config::verdict::ports(&rehearsal).into_iter().filter(|port| port.address.port() != 0);
        assert_eq!(
            Vec::from_iter(ports.map(|port| port.key)),
            ["cluster.peer_listen_addr"],
            "the others are Headscale's"
        );
        assert!(plan.config.contains("client_secret: oidc\n") && plan.unknown.is_empty(), "{plan:?}");
    }

    #[test]
    fn a_dns_provider_is_converted_or_named() {
        let more = "tls: {acme: {hostname: hs.example.com, challenge_type: DNS-01}}\n\
                    dns: {base_domain: ts.example.net, certificates: {enabled: true, zone: example.net}}";
        let rfc2136 = r#"{"name": "rfc2136", "server": "192.0.2.53:53", "key_name": "hs", "key_alg": "hmac-sha256",
                          "key": "MDEyMzQ1Njc4OWFiY2RlZg=="}"#;
        for (provider, for_server, for_nodes) in [
            (rfc2136, true, true),
            (&rfc2136.replace("sha256", "sha512"), false, false),
            (r#"{"name": "cloudflare", "api_token": "file:/run/token"}"#, true, false),
            (r#"{"name": "hetzner"}"#, false, false),
        ] {
            let plan = planned(more, &[("HEADSCALE_DNS_CHALLENGE_PROVIDER", provider)], "");
            let options = read(&plan.config).options;
            assert_eq!(options.acme_dns.is_some(), for_server, "{provider}");
            assert_eq!(options.settings.node_certificates == NodeCertificateMode::Updated, for_nodes, "{provider}");
            assert_eq!(plan.unknown.len(), usize::from(!for_server) + usize::from(!for_nodes), "{:?}", plan.unknown);
        }
    }

    #[test]
    fn the_derp_map_of_the_policy_becomes_a_file() {
        let region = r#"{"RegionID": 900, "RegionCode": "a", "Nodes": [{"Name": "a", "RegionID": 900, "HostName": "a.example.com"}]}"#;
        for omits in [false, true] {
            let policy = format!(
                r#"{{"derpMap": {{"OmitDefaultRegions": {omits}, "Regions": {{"1": null, "900": {region}}}}}}}"#
            );
            let plan = planned("policy: {mode: database}\nderp: {paths: [own.yaml]}", &[], &policy);
            assert_eq!(
                (plan.files.len(), plan.config.contains("derpmap/default")),
                (if omits { 1 } else { 2 }, !omits)
            );
            let regions = crate::config::derp_map::derp_map(&plan.files.last().unwrap().text).unwrap();
            assert!(plan.has_moved_derp_map && regions[&1].is_none() && regions[&900].is_some());
        }
    }
}
