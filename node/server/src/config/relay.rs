//! The relay of this member, and the maps of others.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use url::Url;

use super::{
    certificate::tls,
    derp_map::{read_derp_map, relay_address},
    document::{Document, ReadFile},
    names,
    problem::Finding,
};
use crate::options::{DerpMapOptions, DerpRegionMap, EmbeddedRelayOptions};

/// `derp.server` and `cluster.derp_…`.
pub fn relay(
    d: &mut Document,
    data_dir: &Path,
    server: Option<&Url>,
    client_url: &str,
    client_listen: SocketAddr,
    client_tls: bool,
) -> Option<EmbeddedRelayOptions> {
    let listen = d.address("cluster.derp_listen_addr");
    let enabled = d.flag_if_set("derp.server.enabled").unwrap_or(listen.is_some());
    if !d.noted("derp.server.enabled", enabled) {
        return None;
    }
    let own = Url::parse(client_url).ok();
    let face = own.as_ref().or(server);
    let insecure_for_tests = d.flag("cluster.derp_insecure_for_tests");
    let tls = tls(d, "cluster.derp_tls_cert_path", "cluster.derp_tls_key_path")
        .or_else(|| tls(d, "tls_cert_path", "tls_key_path"));
    // What the cluster fetches for clients is shown by the relay as well.
    let fetched = client_tls && tls.is_none();
    if listen.is_some() && tls.is_none() && !fetched && !insecure_for_tests {
        d.wrong(
            "cluster.derp_listen_addr",
            "clients verify the relay's certificate: set cluster.derp_tls_cert_path and cluster.derp_tls_key_path \
             (or tls_cert_path and tls_key_path), or for tests cluster.derp_insecure_for_tests: true",
        );
    }
    // Headscale starts with this too, and hands out a relay nobody can reach.
    let unreachable =
        listen.is_none() && !client_tls && face.is_some_and(|url| url.scheme() == "http") && !insecure_for_tests;
    if unreachable {
        d.odd(
            "derp.server.enabled",
            "clients connect to relays only over TLS, but server_url uses http, so this relay is omitted from the DERP \
             map; use https, or set cluster.self_signed_certificate: true",
        );
    }
    let bound = listen.unwrap_or(client_listen);
    let (host, port_of_host) = host_name(d).unwrap_or_else(|| {
        let of_url = face.and_then(Url::host_str).map(|host| names::host(host).unwrap_or_else(|| host.to_owned()));
        (of_url.unwrap_or_else(|| bound.ip().to_string()), None)
    });
    let host = d.noted("cluster.derp_host_name", host);
    // The address in the server's URL is that of one member. The others find their own (relay/address.rs).
    let is_shared = own.is_none()
        && d.is_empty("cluster.derp_host_name")
        && d.is_empty("derp.server.ipv4")
        && d.is_empty("derp.server.ipv6");
    let literal = names::ip(&host).filter(|ip| !is_shared || ip.is_loopback());
    // With an address for a name there is nothing to ask DNS for.
    let (ipv4, ipv6) = match literal {
        Some(IpAddr::V4(v4)) => (v4.to_string(), "none".to_owned()),
        Some(IpAddr::V6(v6)) => ("none".to_owned(), v6.to_string()),
        None => (String::new(), String::new()),
    };
    let stun_listen = d.address("derp.server.stun_listen_addr");
    let port = match d.parsed("cluster.derp_port").or(port_of_host) {
        Some(port) => Some(port),
        None if listen.is_some() => None,
        None => face.and_then(Url::port_or_known_default),
    };
    let port = d.noted("cluster.derp_port", port);
    Some(EmbeddedRelayOptions {
        listen,
        stun_listen,
        tls,
        key_path: d.path("derp.server.private_key_path").unwrap_or_else(|| data_dir.join("derp.key")),
        verify_clients: d.flag("derp.server.verify_clients"),
        advertise: d.flag("derp.server.automatically_add_embedded_derp_region") && !unreachable,
        region_code: d.text("derp.server.region_code").unwrap_or_default(),
        region_name: d.text("derp.server.region_name").unwrap_or_default(),
        host_name: host,
        ipv4: address(d, "derp.server.ipv4", IpAddr::is_ipv4).unwrap_or(ipv4),
        ipv6: address(d, "derp.server.ipv6", IpAddr::is_ipv6).unwrap_or(ipv6),
        port,
        stun_port: d.parsed("cluster.derp_stun_port"),
        insecure_for_tests,
    })
}

fn host_name(d: &mut Document) -> Option<(String, Option<u16>)> {
    const KEY: &str = "cluster.derp_host_name";
    let text = d.text(KEY)?;
    let read = names::host_and_port(&text);
    match &read {
        _ if names::host(&text).is_some() => {}
        Some((host, _)) => {
            d.odd(
                KEY,
                &format!(
                    "{text:?} contains more than a host name; treated as {host}, and any port as cluster.derp_port"
                ),
            );
        }
        None => d.odd(KEY, &format!("{text:?} is neither a DNS name nor an IP address; ignored")),
    }
    read
}

/// What Headscale's sample files have had there, and people forget to replace.
const SAMPLE_ADDRESSES: [&str; 3] = ["1.2.3.4", "198.51.100.1", "2001:db8::1"];

fn address(d: &mut Document, key: &str, is_family: fn(&IpAddr) -> bool) -> Option<String> {
    let address = relay_address(&d.text(key)?, is_family).unwrap_or_else(|why| {
        d.odd(key, &why);
        String::new()
    });
    if SAMPLE_ADDRESSES.contains(&address.as_str()) {
        d.odd(
            key,
            &format!(
                "{address} is an example address, but clients would connect to it; use this member's address, or \
                 remove the key"
            ),
        );
    }
    Some(d.noted(key, address))
}

/// With a shorter interval the map's server could take this for an attack.
const DERP_EVERY_MIN: Duration = Duration::from_secs(60);
/// A hundred years: never again.
const NEVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// `derp.paths`, `derp.urls`.
pub fn derp_maps(d: &mut Document, env: &BTreeMap<String, String>, read: ReadFile<'_>) -> DerpMapOptions {
    let mut urls = Vec::new();
    for (line, text) in d.items("derp.urls") {
        match Url::parse(&text) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => urls.push(url),
            _ => {
                let why = format!("{} must start with https:// or http:// and include a host", names::shown_url(&text));
                d.wrong_within("derp.urls", &Finding::new(line, why));
            }
        }
    }
    let every = update_interval(d, !urls.is_empty());
    let authorities = env.get("SSL_CERT_FILE").map(PathBuf::from);
    let probe_interval = super::probes::interval(d, "derp.probe_interval");
    DerpMapOptions { fixed: derp_regions(d, read), urls, every, probe_interval, authorities }
}

/// How often `derp.urls` are fetched.
pub fn update_interval(d: &mut Document, has_urls: bool) -> std::time::Duration {
    let every = match d.flag("derp.auto_update_enabled") {
        true => d.duration_or_default("derp.update_frequency"),
        false => NEVER,
    };
    if every < DERP_EVERY_MIN && has_urls {
        d.odd("derp.update_frequency", "is shorter than the minimum; 1m is used");
    }
    every.clamp(DERP_EVERY_MIN, NEVER)
}

/// `derp.paths`: a later file wins, a `null` region takes an earlier one away.
fn derp_regions(d: &mut Document, read: ReadFile<'_>) -> DerpRegionMap {
    let mut regions = DerpRegionMap::new();
    for path in d.list("derp.paths") {
        let Some(text) = d.content("derp.paths", &path, read) else { continue };
        match read_derp_map(&text, &d.folder.join(&path).display().to_string()) {
            Ok((map, warnings)) => {
                if map.is_empty() {
                    d.odd("derp.paths", &format!("{path} contains no regions"));
                }
                d.warnings.extend(warnings);
                regions.extend(map);
            }
            Err(error) => d.errors.push(error),
        }
    }
    d.noted("derp.paths", regions)
}
