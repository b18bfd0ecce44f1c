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
    document::{Document, ReadFile},
    values::derp_map,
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
            "clients reach relays over TLS only, and server_url is http: this relay is left out of the DERP map; use \
             https, or set cluster.derp_listen_addr",
        );
    }
    let bound = listen.unwrap_or(client_listen);
    let host = d
        .text("cluster.derp_host_name")
        .or_else(|| face.and_then(|url| url.host_str().map(ToOwned::to_owned)))
        .unwrap_or_else(|| bound.ip().to_string());
    let host = d.noted("cluster.derp_host_name", host);
    let literal = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    // With an address for a name there is nothing to ask DNS for.
    let (ipv4, ipv6) = match literal {
        Some(IpAddr::V4(v4)) => (v4.to_string(), "none".to_owned()),
        Some(IpAddr::V6(v6)) => ("none".to_owned(), v6.to_string()),
        None => (String::new(), String::new()),
    };
    let stun_listen = d.address("derp.server.stun_listen_addr");
    let port = match d.parsed("cluster.derp_port") {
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
        ipv4: d.text("derp.server.ipv4").unwrap_or(ipv4),
        ipv6: d.text("derp.server.ipv6").unwrap_or(ipv6),
        port,
        stun_port: d.parsed("cluster.derp_stun_port"),
        insecure_for_tests,
    })
}

/// With a shorter interval the map's server could take this for an attack.
const DERP_EVERY_MIN: Duration = Duration::from_secs(60);
/// A hundred years: never again.
const NEVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// `derp.paths`, `derp.urls`.
pub fn derp_maps(d: &mut Document, env: &BTreeMap<String, String>, read: ReadFile<'_>) -> DerpMapOptions {
    let mut urls = Vec::new();
    for text in d.list("derp.urls") {
        match Url::parse(&text) {
            Ok(url) if matches!(url.scheme(), "http" | "https") && url.host_str().is_some() => urls.push(url),
            _ => d.wrong("derp.urls", &format!("{text:?} must start with https:// or http:// and name a host")),
        }
    }
    let every = match d.flag("derp.auto_update_enabled") {
        true => d.duration("derp.update_frequency").max(DERP_EVERY_MIN),
        false => NEVER,
    };
    let authorities = env.get("SSL_CERT_FILE").map(PathBuf::from);
    let probe_interval = super::probes::interval(d, "derp.probe_interval");
    DerpMapOptions { fixed: derp_regions(d, read), urls, every, probe_interval, authorities }
}

/// `derp.paths`: a later file wins, a `null` region takes an earlier one away.
fn derp_regions(d: &mut Document, read: ReadFile<'_>) -> DerpRegionMap {
    let mut regions = DerpRegionMap::new();
    for path in d.list("derp.paths") {
        match d.content("derp.paths", &path, read).as_deref().map(derp_map) {
            Some(Ok(map)) => regions.extend(map),
            Some(Err(why)) => d.wrong("derp.paths", &format!("{path}: {why}")),
            None => {}
        }
    }
    d.noted("derp.paths", regions)
}
