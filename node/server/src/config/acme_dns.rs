//! `acme_dns`: where DNS-01 challenges for the server's certificate are published.

use std::{collections::BTreeMap, time::Duration};

use api::secrets::ACME_DNS_SECRET as SECRET;
use state_machine::AcmeChallengeKind;

use super::{
    cert_dns,
    document::{Document, ReadFile},
    names,
};
use crate::options::{AcmeDns, AcmeOptions, DnsProvider::*, TsigSecret};

const PROVIDER: &str = "acme_dns.provider";
const ZONE: &str = "acme_dns.zone";
const SERVER: &str = "acme_dns.server";
const KEY_ID: &str = "acme_dns.key_id";
const SECRET_PATH: &str = "acme_dns.secret_path";
const WAIT: &str = "acme_dns.wait";
const WAIT_MAX: Duration = Duration::from_secs(30 * 60);

pub fn read(
    d: &mut Document,
    acme: Option<&AcmeOptions>,
    env: &BTreeMap<String, String>,
    open: ReadFile<'_>,
) -> Option<AcmeDns> {
    let provider = d.choice(PROVIDER, [None, Some(Rfc2136), Some(AliDns), Some(DnsPod), Some(Cloudflare)]);
    let Some(acme) = acme.filter(|acme| acme.request.challenge == AcmeChallengeKind::Dns01) else {
        for key in [PROVIDER, ZONE, SERVER, KEY_ID, SECRET, SECRET_PATH, WAIT] {
            if d.has(key) && (key != PROVIDER || provider.is_some()) {
                d.odd(key, "has no effect unless tls_letsencrypt_challenge_type is DNS-01");
            }
            d.noted(key, None::<String>);
        }
        return None;
    };
    let Some(provider) = provider else {
        d.wrong(PROVIDER, "missing, but required for DNS-01; use rfc2136, alidns, dnspod or cloudflare");
        return None;
    };
    let mut text = |key: &str, is_needed: bool| {
        let text = d.text(key);
        match (&text, is_needed) {
            (None, true) => d.wrong(key, "missing, but required for this provider"),
            (Some(_), false) => d.odd(key, "has no effect for this provider"),
            _ => {}
        }
        text.filter(|_| is_needed)
    };
    let (server, key_id) =
        (text(SERVER, provider == Rfc2136), text(KEY_ID, provider != Cloudflare).unwrap_or_default());
    let server = server.map(|text| cert_dns::with_port(&text));
    if server == Some(None) {
        d.wrong(SERVER, "is not host:port; use a value such as 192.0.2.53:53");
    }
    let (name, zone) = (&acme.request.name, d.text(ZONE).map(|zone| names::domain(&zone).unwrap_or(zone)));
    if zone.as_ref().is_some_and(|zone| !format!(".{name}").ends_with(&format!(".{zone}"))) {
        d.wrong(ZONE, &format!("is not a zone that contains {name}"));
    }
    let wait =
        if d.is_empty(WAIT) { Duration::from_secs(if provider == Rfc2136 { 0 } else { 60 }) } else { d.duration(WAIT) };
    if d.noted(WAIT, wait) > WAIT_MAX {
        d.wrong(WAIT, "is longer than 30m");
    }
    if d.is_empty(SECRET) && d.is_empty(SECRET_PATH) {
        d.wrong(SECRET_PATH, "missing: specify a file that contains the secret");
    }
    let (key, secret) = d.secret(SECRET, SECRET_PATH, env, open)?;
    if provider != Rfc2136 && !secret.chars().all(|c| c.is_ascii_graphic()) {
        d.wrong(key, "must contain only the secret, without spaces or further lines");
    }
    let secret = if provider == Rfc2136 { cert_dns::tsig_secret(d, key, &secret)? } else { TsigSecret(secret.into()) };
    Some(AcmeDns { provider, server: server.flatten().unwrap_or_default(), zone, key_id, secret, wait })
}
