//! `cluster.cert_dns`: how certificate authorities learn that a node's name is its own.

use std::{collections::BTreeMap, net::SocketAddr};

use base64::{Engine, prelude::BASE64_STANDARD};
use state_machine::{NodeCertificateMode, Settings};
use url::Url;

use super::document::{Document, ReadFile};
use crate::options::{CertDnsOptions, DnsUpdate, TsigSecret};

const MODE: &str = "cluster.cert_dns.mode";
const LISTEN: &str = "cluster.cert_dns.listen_addr";
const SERVERS: &str = "cluster.cert_dns.name_servers";
const SERVER: &str = "cluster.cert_dns.update_server";
const ZONE: &str = "cluster.cert_dns.update_zone";
const KEY_NAME: &str = "cluster.cert_dns.tsig_key_name";
const SECRET: &str = api::secrets::TSIG_SECRET;
const SECRET_PATH: &str = "cluster.cert_dns.tsig_secret_path";
/// RFC 8945, section 6: as long as the hash, or not much shorter.
const SECRET_BYTES_MIN: usize = 16;

/// What all members share of it.
pub fn mode(d: &mut Document, base_domain: &str) -> NodeCertificateMode {
    let modes = [NodeCertificateMode::Off, NodeCertificateMode::Answered, NodeCertificateMode::Updated];
    let mode = d.choice(MODE, modes);
    if mode.is_off() {
        return mode;
    }
    if base_domain.is_empty() {
        d.wrong(MODE, "requires dns.base_domain, because certificates are issued for names in that domain");
        return NodeCertificateMode::Off;
    }
    let last = base_domain.rsplit('.').next().unwrap_or_default();
    let private =
        ["internal", "local", "localdomain", "lan", "home", "corp", "test", "invalid", "example", "localhost"];
    if !base_domain.contains('.') || private.contains(&last) || base_domain.ends_with("home.arpa") {
        d.odd(MODE, &format!("no public CA issues certificates for names in {base_domain}; only a private CA would"));
    }
    mode
}

/// What of it is this member's own.
pub fn read(
    d: &mut Document,
    settings: &Settings,
    env: &BTreeMap<String, String>,
    open: ReadFile<'_>,
) -> CertDnsOptions {
    let answers = [LISTEN, SERVERS];
    let updates = [SERVER, ZONE, KEY_NAME, SECRET, SECRET_PATH];
    let (unused, why): (Vec<&str>, &str) = match settings.node_certificates {
        NodeCertificateMode::Off => (answers.into_iter().chain(updates).collect(), "off"),
        NodeCertificateMode::Answered => (updates.to_vec(), "answer"),
        NodeCertificateMode::Updated => (answers.to_vec(), "update"),
    };
    for key in unused {
        if d.has(key) {
            d.odd(key, &format!("has no effect while {MODE} is {why}"));
        }
        d.noted(key, None::<String>);
    }
    match settings.node_certificates {
        NodeCertificateMode::Off => CertDnsOptions::default(),
        NodeCertificateMode::Answered => {
            let listen = d.address(LISTEN);
            if !d.has(LISTEN) {
                d.odd(
                    LISTEN,
                    "missing, so this member does not answer DNS queries and other members must; use a value such as \
                     0.0.0.0:53",
                );
            }
            let name_servers = name_servers(d, settings);
            CertDnsOptions { listen, name_servers: d.noted(SERVERS, name_servers), update: None }
        }
        NodeCertificateMode::Updated => {
            CertDnsOptions { update: update(d, settings, env, open), ..CertDnsOptions::default() }
        }
    }
}

/// As the zone above names them; without a word the host clients are told to log in at.
pub fn name_servers(d: &mut Document, settings: &Settings) -> Vec<String> {
    let named: Vec<String> = d.list(SERVERS).iter().map(|name| undotted(name)).collect();
    for name in named.iter().filter(|name| !is_name(name)) {
        d.wrong(SERVERS, &format!("{name:?} is not a valid DNS name, such as hs1.example.com"));
    }
    if !named.is_empty() {
        return named;
    }
    let url = Url::parse(&settings.server_url).ok();
    let host = url.and_then(|url| url.domain().map(str::to_lowercase));
    if host.is_none() {
        d.odd(SERVERS, "missing: list the name servers that the zone is delegated to");
    }
    host.into_iter().collect()
}

pub fn update(
    d: &mut Document,
    settings: &Settings,
    env: &BTreeMap<String, String>,
    open: ReadFile<'_>,
) -> Option<DnsUpdate> {
    let server = match d.text(SERVER) {
        None => {
            d.wrong(SERVER, &format!("missing, but required when {MODE} is update; use a value such as 192.0.2.53:53"));
            return None;
        }
        Some(text) => match with_port(&text) {
            Some(server) => server,
            None => {
                d.wrong(SERVER, &format!("{text:?} is not host:port; use a value such as 192.0.2.53:53"));
                return None;
            }
        },
    };
    let zone = d.text(ZONE).map_or_else(|| settings.base_domain.clone(), |zone| undotted(&zone));
    if !is_name(&zone) || !format!(".{}", settings.base_domain).ends_with(&format!(".{zone}")) {
        let domain = &settings.base_domain;
        d.wrong(ZONE, &format!("{zone:?} is not a zone that contains dns.base_domain ({domain})"));
        return None;
    }
    let zone = d.noted(ZONE, zone);
    let key_name = undotted(&d.text(KEY_NAME).unwrap_or_default());
    if !is_name(&key_name) {
        d.wrong(
            KEY_NAME,
            "missing or not a valid key name; updates must be signed, so create a key: tsig-keygen -a hmac-sha256 NAME",
        );
        return None;
    }
    let secret = secret(d, env, open)?;
    Some(DnsUpdate { server, zone, key_name, secret })
}

fn secret(d: &mut Document, env: &BTreeMap<String, String>, open: ReadFile<'_>) -> Option<TsigSecret> {
    if d.is_empty(SECRET) && d.is_empty(SECRET_PATH) {
        d.wrong(SECRET_PATH, "missing: specify a file that contains the base64 secret printed by tsig-keygen");
    }
    let (key, text) = d.secret(SECRET, SECRET_PATH, env, open)?;
    tsig_secret(d, key, &text)
}

pub(super) fn tsig_secret(d: &mut Document, key: &str, text: &str) -> Option<TsigSecret> {
    if statement(text, "algorithm").is_some_and(|name| !name.eq_ignore_ascii_case("hmac-sha256")) {
        d.wrong(key, "only hmac-sha256 is supported; create a key: tsig-keygen -a hmac-sha256 NAME");
        return None;
    }
    match BASE64_STANDARD.decode(statement(text, "secret").unwrap_or(text.trim())) {
        Ok(secret) if secret.len() >= SECRET_BYTES_MIN => Some(TsigSecret(secret)),
        Ok(_) => {
            d.wrong(
                key,
                &format!("is shorter than {SECRET_BYTES_MIN} bytes; create a key: tsig-keygen -a hmac-sha256 NAME"),
            );
            None
        }
        Err(_) => {
            let mistake = super::spelling::check(text).err();
            d.wrong(
                key,
                mistake.as_deref().unwrap_or("is not base64; use the secret exactly as tsig-keygen prints it"),
            );
            None
        }
    }
}

/// A value in the whole output of tsig-keygen: `key "name" { algorithm hmac-sha256; secret "…"; };`.
fn statement<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.split(['{', ';']).find_map(|statement| {
        let (word, value) = statement.trim().split_once(char::is_whitespace)?;
        word.eq_ignore_ascii_case(name).then(|| value.trim().trim_matches('"'))
    })
}

/// The usual port where none is given.
pub(super) fn with_port(text: &str) -> Option<String> {
    if let Ok(address) = text.parse::<std::net::IpAddr>() {
        return Some(SocketAddr::new(address, 53).to_string());
    }
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Some(address.to_string());
    }
    let (host, port) = text.rsplit_once(':').unwrap_or((text, "53"));
    (is_name(host) && port.parse::<u16>().is_ok_and(|port| port > 0)).then(|| format!("{host}:{port}"))
}

fn undotted(name: &str) -> String {
    super::names::domain(name).unwrap_or_else(|| name.trim_matches('.').to_owned())
}

fn is_name(name: &str) -> bool {
    super::names::domain(name).is_some()
}
