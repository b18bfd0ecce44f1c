//! Lays the options that the cluster stores over those of a member's file. They have the same readers.

use std::collections::{BTreeMap, BTreeSet};

use state_machine::Settings;

use super::{
    ConfigProblem, acme_dns, cert_dns, certificate,
    document::Document,
    keys::{Group, KEYS, Scope},
    oidc, probes, relay,
};
use crate::{
    certificates::acme::MANUAL_CERTIFICATE,
    options::{AcmeOptions, OidcOptions, Options},
};

/// The options in effect at one member.
pub struct Overlaid {
    pub options: Options,
    /// The stored bucket, which is not opened yet.
    pub bucket: Option<bucket::BucketConfig>,
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

pub fn group_of(key: &str) -> Option<Group> {
    KEYS.iter().find_map(|it| match it.scope {
        Scope::Stored(group) if it.path == key => Some(group),
        _ => None,
    })
}

/// `values` are the stored options, with their secrets opened.
pub fn overlay(file: &Options, settings: &Settings, values: &BTreeMap<String, String>) -> Overlaid {
    let (mut options, mut bucket, env) = (file.clone(), None, BTreeMap::new());
    let text = serde_json::to_string(values).expect("texts");
    let mut document = match Document::read(&text, "", &env) {
        Ok(document) => document,
        Err(error) => return Overlaid { options, bucket, errors: vec![error.text], warnings: Vec::new() },
    };
    // Whoever changes settings must not read the member's files.
    let (d, open) = (&mut document, &|_: &std::path::Path| None);
    for group in BTreeSet::from_iter(values.keys().filter_map(|key| group_of(key))) {
        match group {
            Group::Provider => options.oidc = provider(d, file),
            Group::Bucket => bucket = stored_bucket(d, file),
            Group::AcmeServer => {
                let directory = d.text("acme_url").unwrap_or_default();
                certificate::check_directory(d, &directory);
                change_acme(d, "acme_url", &mut options, |acme| acme.request.directory = directory);
            }
            Group::AcmeContact => {
                let email = d.text("acme_email").unwrap_or_default();
                change_acme(d, "acme_email", &mut options, |acme| acme.request.email = email);
            }
            Group::AcmeAccount => {
                let account = certificate::external_account(d);
                change_acme(d, "acme_eab_key_id", &mut options, |acme| acme.external_account = account);
            }
            Group::AcmeDns => options.acme_dns = acme_dns::read(d, file.client_acme.as_ref(), &env, open),
            Group::NameServers => options.cert_dns.name_servers = cert_dns::name_servers(d, settings),
            Group::DnsUpdate => options.cert_dns.update = cert_dns::update(d, settings, &env, open),
            Group::DerpUpdates => options.derp.every = relay::update_interval(d, true),
            Group::RelayProbes => options.derp.probe_interval = probes::interval(d, "derp.probe_interval"),
            Group::RouterProbes => options.router_probes = probes::router_probes(d),
            Group::Origins => options.allowed_origins = d.usable_items("http.cors.allowed_origins", super::origin),
            Group::DrillsFreeze => options.drills_freeze = super::drills_freeze(d),
            Group::Rebalancing => options.rebalance_clients = d.flag("cluster.rebalance_clients"),
            Group::AutoRemove => options.auto_remove_after = super::auto_remove_after(d),
        }
    }
    let texts = |problems: Vec<ConfigProblem>| problems.into_iter().map(|problem| problem.text).collect();
    Overlaid { options, bucket, errors: texts(document.errors), warnings: texts(document.warnings) }
}

fn change_acme(d: &mut Document, key: &'static str, options: &mut Options, change: impl FnOnce(&mut AcmeOptions)) {
    match options.client_acme.as_mut().filter(|acme| acme.request.directory != MANUAL_CERTIFICATE) {
        Some(acme) => change(acme),
        None => d.odd(key, "has no effect without tls_letsencrypt_hostname"),
    }
}

fn provider(d: &mut Document, file: &Options) -> Option<OidcOptions> {
    for key in ["oidc.issuer", "oidc.client_id"] {
        if d.is_empty(key) {
            d.wrong(key, "missing; the cluster stores the issuer, the client ID and the secret together");
        }
    }
    // A restriction that is misspelled in the file is not in force, whichever provider is asked.
    let misspelled = file.oidc.as_ref().map(|oidc| oidc.misspelled.clone()).unwrap_or_default();
    let authorities = crate::options::authorities(file);
    Some(OidcOptions { misspelled, authorities, ..oidc::read(d, &BTreeMap::new(), &|_| None)? })
}

fn stored_bucket(d: &mut Document, file: &Options) -> Option<bucket::BucketConfig> {
    let mut own = file.bucket_config.clone();
    if d.has("cluster.backup_s3.access_key_id") {
        (own.instance_role, own.session_token, own.secret_access_key) = Default::default();
    }
    let config = super::bucket_config(d, own);
    if config.url.is_empty() {
        d.wrong("cluster.backup_url", "missing; set it together with the other keys of the bucket");
    }
    Some(config).filter(|config| !config.url.is_empty())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{
        super::{from_text, keys::Kind},
        *,
    };

    const FILE: &str = "server_url: https://hs.example.com
tls_letsencrypt_hostname: hs.example.com
tls_letsencrypt_challenge_type: DNS-01
acme_dns: {provider: cloudflare, secret: of-file}
dns: {base_domain: ts.example.net}
oidc: {issuer: 'https://old.example.com', client_id: old, client_secret: of-file}
cluster: {backup_s3: {endpoint: 'https://internal.example.com', instance_role: alibaba}}";

    fn overlaid(values: &[(&str, &str)]) -> Overlaid {
        let file = from_text(FILE, "", Path::new(""), &BTreeMap::new(), &|_| None).unwrap().options;
        overlay(&file, &file.settings, &values.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect())
    }

    #[test]
    fn every_stored_key_changes_the_options() {
        const SECRET: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
        let base = [
            ("oidc.issuer", "https://idp.example.com"),
            ("oidc.client_id", "a"),
            ("cluster.backup_url", "s3://a"),
            ("acme_eab_key_id", "a"),
            ("acme_eab_hmac_key", SECRET),
            ("acme_dns.provider", "rfc2136"),
            ("acme_dns.server", "192.0.2.1"),
            ("acme_dns.key_id", "a"),
            ("acme_dns.secret", SECRET),
            ("cluster.cert_dns.update_server", "192.0.2.1"),
            ("cluster.cert_dns.tsig_key_name", "a"),
            ("cluster.cert_dns.tsig_secret", SECRET),
        ];
        let before = overlaid(&base);
        assert_eq!(before.errors, [""; 0]);
        let parts = |it: &Overlaid| {
            let Options { oidc, client_acme, acme_dns, cert_dns, .. } = it.options.clone();
            (format!("{:?}", it.options), oidc, client_acme, acme_dns, cert_dns, it.bucket.clone())
        };
        for key in KEYS.iter().filter(|key| matches!(key.scope, Scope::Stored(_))) {
            let value = match (key.path, key.kind) {
                ("cluster.drills_freeze", _) => "2026-12-20T00:00:00Z/2027-01-04T00:00:00Z",
                ("cluster.cert_dns.update_zone", _) => "example.net",
                ("acme_dns.zone" | "cluster.cert_dns.name_servers", _) => "example.com",
                (path, _) if api::secrets::SETTINGS.contains(&path) => "YWJjZGVmZ2hpamtsbW5vcA==",
                (_, Kind::Flag) => ["true", "false"][usize::from(key.default == "true")],
                (_, Kind::Choice(names)) => names[names.len() - 1],
                (_, Kind::Url | Kind::List) => "https://other.example.com",
                (_, Kind::Section) => r#"{"prompt": "login"}"#,
                (_, Kind::Duration) => "7m",
                _ => "other",
            };
            let after = overlaid(&[&base[..], &[(key.path, value)]].concat());
            assert!(parts(&after) != parts(&before) && after.errors.is_empty(), "{}: {:?}", key.path, after.errors);
        }
    }

    #[test]
    fn a_stored_provider_never_gets_the_secret_of_the_file() {
        let oidc = overlaid(&[("oidc.issuer", "https://new.example.com"), ("oidc.client_id", "new")]).options.oidc;
        assert_eq!(oidc.unwrap().client_secret.0, "");
        assert!(overlaid(&[("oidc.client_secret", "new")]).errors[0].contains("oidc.issuer: missing"));
    }

    #[test]
    fn a_stored_bucket_uses_the_members_endpoint_and_role_unless_it_has_its_own() {
        let url = ("cluster.backup_url", "s3://backups");
        let bucket = overlaid(&[url]).bucket.unwrap();
        assert_eq!((&*bucket.endpoint, &*bucket.instance_role), ("https://internal.example.com", "alibaba"));
        assert_eq!(overlaid(&[url, ("cluster.backup_s3.access_key_id", "a")]).bucket.unwrap().instance_role, "");
    }
}
