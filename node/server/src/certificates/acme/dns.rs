//! Publishes the TXT record of a DNS-01 challenge (RFC 8555, section 8.4).

use std::time::Duration;

use dns_update::{DnsRecord, DnsRecordType, DnsUpdater};
use world::World;

use crate::{
    certificates::cert_dns::{
        propagation,
        update::{RecordChange, send_update},
    },
    options::{AcmeDns, DnsProvider, DnsUpdate},
};

/// The lowest that the free plans of AliDNS and DNSPod accept.
const TTL_SECS: u32 = 600;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The library waits for as long as a provider's `Retry-After` says.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// Leaves other records of that name alone. `name` is that of the certificate.
pub async fn change(dns: &AcmeDns, change: RecordChange, name: &str, value: &str, world: &World) -> Result<(), String> {
    let (zone, owner) = (zone_of(name, dns.zone.as_deref()), format!("_acme-challenge.{name}"));
    let (id, secret) = (&dns.key_id, String::from_utf8_lossy(&dns.secret.0));
    let (none, timeout) = (None::<&str>, Some(REQUEST_TIMEOUT));
    let updater = match dns.provider {
        DnsProvider::AliDns => DnsUpdater::new_alidns(id, &secret, none, none, none, timeout),
        DnsProvider::DnsPod => DnsUpdater::new_tencentcloud(id, &secret, none, none, timeout),
        DnsProvider::Cloudflare => DnsUpdater::new_cloudflare(&secret, timeout),
        DnsProvider::Rfc2136 => {
            let key_name = id.trim_end_matches('.').to_owned();
            let server =
                DnsUpdate { server: dns.server.clone(), zone: zone.into(), key_name, secret: dns.secret.clone() };
            send_update(&server, change, &owner, value, world).await.map_err(|error| match error {
                crate::certificates::cert_dns::update::UpdateError::Unproved { server, reason } => {
                    format!("{server} rejected the TSIG key ({reason})")
                }
                other => super::error_chain(&other),
            })?;
            if change == RecordChange::Add
                && let Err(why) = propagation::wait(&server, &owner, value, world).await
            {
                tracing::warn!(why, "not all name servers were seen to have the DNS-01 record; continuing anyway");
            }
            return Ok(());
        }
    };
    let (kind, records) = (DnsRecordType::TXT, vec![DnsRecord::TXT(value.to_owned())]);
    let sent = Box::pin(async {
        match change {
            RecordChange::Add => updater?.add_to_rrset(&owner, kind, TTL_SECS, records, zone).await,
            RecordChange::Remove => updater?.remove_from_rrset(&owner, kind, records, zone).await,
        }
    });
    let sent = tokio::time::timeout(CHANGE_TIMEOUT, sent).await.map_err(|_| "no response in time")?;
    sent.map_err(|error| explain(dns.provider, &error).replace(&*secret, "…").chars().take(300).collect())
}

fn explain(provider: DnsProvider, error: &dns_update::Error) -> String {
    match (provider, error) {
        // The library drops the body, which has the reason.
        (DnsProvider::AliDns, dns_update::Error::NotFound) => {
            "AliDNS answered 404, as it does for an unknown AccessKey ID; check acme_dns.key_id".to_owned()
        }
        _ => error.to_string(),
    }
}

#[test]
fn a_wrong_key_id_of_alidns_is_named() {
    assert!(explain(DnsProvider::AliDns, &dns_update::Error::NotFound).contains("acme_dns.key_id"));
    assert!(!explain(DnsProvider::Cloudflare, &dns_update::Error::NotFound).contains("acme_dns.key_id"));
}

/// The name of an extra URL may be outside the configured zone.
fn zone_of<'a>(name: &'a str, configured: Option<&'a str>) -> &'a str {
    let parent = name.split_once('.').map(|(_, parent)| parent).filter(|parent| parent.contains('.'));
    configured.filter(|zone| format!(".{name}").ends_with(&format!(".{zone}"))).or(parent).unwrap_or(name)
}

#[test]
fn the_zone_is_the_configured_one_or_the_parent() {
    assert_eq!(zone_of("a.b.example.com", Some("example.com")), "example.com");
    assert_eq!(zone_of("hs.my-example.com", Some("example.com")), "my-example.com");
    assert_eq!(zone_of("example.com", None), "example.com");
}
