//! The certificate that clients are shown: from files, from an authority, or kept by the cluster.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
};

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as URL_SAFE_NO_PAD};
use state_machine::{AcmeChallengeKind, CertificateRequest};

use super::{document::Document, names};
use crate::{
    certificates::acme::MANUAL_CERTIFICATE,
    options::{AcmeOptions, ExternalAccount, TlsFiles},
};

/// Two keys that go together.
pub fn tls(d: &mut Document, cert: &str, key: &str) -> Option<TlsFiles> {
    match (d.path(cert), d.path(key)) {
        (Some(cert), Some(key)) => Some(TlsFiles { cert, key }),
        (None, None) => None,
        (Some(_), None) => {
            d.wrong(cert, &format!("requires {key}"));
            None
        }
        (None, Some(_)) => {
            d.odd(key, &format!("has no effect without {cert}"));
            None
        }
    }
}

/// `tls_letsencrypt_…` and `acme_…`, with Headscale's defaults.
pub fn acme(
    d: &mut Document,
    env: &BTreeMap<String, String>,
    client_listen: SocketAddr,
    has_files: bool,
) -> Option<AcmeOptions> {
    const PLAIN: &str = "tls_letsencrypt_listen";
    let host = "tls_letsencrypt_hostname";
    let kind = "tls_letsencrypt_challenge_type";
    let challenge = d.choice(kind, [AcmeChallengeKind::Http01, AcmeChallengeKind::TlsAlpn01, AcmeChallengeKind::Dns01]);
    let directory = d.text("acme_url").unwrap_or_default();
    let email = d.text("acme_email").unwrap_or_default();
    let has_plain = d.text(PLAIN).is_some_and(|text| !text.eq_ignore_ascii_case("none"));
    let written = d.text(host)?;
    let name = names::host(&written).unwrap_or_default();
    check_directory(d, &directory);
    if has_files {
        d.wrong(host, "conflicts with tls_cert_path and tls_key_path; keep one of them");
    }
    let is_address = name.parse::<IpAddr>().is_ok();
    if is_address && challenge == AcmeChallengeKind::Dns01 {
        d.wrong(kind, "cannot validate an IP address; use TLS-ALPN-01 or HTTP-01");
    }
    if !name.contains('.') && !is_address {
        d.wrong(host, &format!("{written:?} is not a valid DNS name, such as hs.example.com"));
    }
    if name.parse().is_ok_and(crate::host::public_address::is_private)
        && directory == super::keys::key("acme_url").default
    {
        let text =
            "is not a valid DNS name or a public address, which Let's Encrypt requires; for your own CA, set acme_url";
        d.wrong(host, &format!("{written:?} {text}"));
    }
    let plain_listen = if has_plain && challenge == AcmeChallengeKind::Http01 { d.address(PLAIN) } else { None };
    if challenge == AcmeChallengeKind::TlsAlpn01 && client_listen.port() != 443 {
        d.odd(
            kind,
            "the ACME server connects to port 443, but listen_addr uses another port; forward TLS connections from \
             port 443 to this member",
        );
    }
    if challenge == AcmeChallengeKind::Http01 && plain_listen.is_none_or(|addr| addr.port() != 80) {
        d.odd(
            kind,
            "the ACME server connects to port 80, but tls_letsencrypt_listen uses another port; forward port 80 to \
             this member",
        );
    }
    let request = CertificateRequest { name, directory, email, challenge };
    let authorities = env.get("SSL_CERT_FILE").map(PathBuf::from);
    Some(AcmeOptions { request, plain_listen, authorities, external_account: external_account(d) })
}

pub fn check_directory(d: &mut Document, directory: &str) {
    if names::web_url(directory).is_none() {
        let shown = names::shown_url(directory);
        d.wrong(
            "acme_url",
            &format!("{shown} is not the URL of an ACME directory; omit this key to use Let's Encrypt"),
        );
    }
}

/// `acme_eab_…`, as ZeroSSL and Google give them out.
pub fn external_account(d: &mut Document) -> Option<ExternalAccount> {
    const ID: &str = "acme_eab_key_id";
    const KEY: &str = api::secrets::ACME_EAB_HMAC_KEY;
    let (key_id, key) = match (d.text(ID), d.text(KEY)) {
        (None, None) => return None,
        (Some(id), Some(key)) => (id, key),
        (Some(_), None) => {
            d.wrong(ID, &format!("requires {KEY}"));
            return None;
        }
        (None, Some(_)) => {
            d.wrong(KEY, &format!("requires {ID}"));
            return None;
        }
    };
    let plain = key.trim_end_matches('=').replace('+', "-").replace('/', "_");
    match URL_SAFE_NO_PAD.decode(plain) {
        Ok(key) if !key.is_empty() => Some(ExternalAccount { key_id, key }),
        _ => {
            d.wrong(KEY, "is not base64; use the key exactly as the CA provides it");
            None
        }
    }
}

/// A certificate that people give to the cluster, for all members at once.
pub fn cluster_certificate(d: &mut Document) -> Option<AcmeOptions> {
    const KEY: &str = "cluster.certificate_name";
    let written = d.text(KEY)?;
    let name = names::host(&written).unwrap_or_else(|| written.to_lowercase());
    if !name.is_ascii() {
        d.wrong(KEY, &format!("{written:?} is not a valid DNS name, such as hs.example.com"));
    }
    if let Some(other) = ["tls_cert_path", "tls_letsencrypt_hostname"].into_iter().find(|other| !d.is_empty(other)) {
        d.wrong(KEY, &format!("conflicts with {other}; keep one of them"));
    }
    let request =
        CertificateRequest { name, directory: MANUAL_CERTIFICATE.to_owned(), ..CertificateRequest::default() };
    Some(AcmeOptions { request, plain_listen: None, authorities: None, external_account: None })
}
