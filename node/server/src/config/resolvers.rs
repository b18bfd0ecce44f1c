//! Name servers: what clients can ask (`net/dns/resolver/forwarder.go`, `send`), in the spelling that they recognise.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use url::Url;

use super::{
    names,
    problem::Finding,
    tree::{Node, Value},
    values,
};

/// Clients do not resolve the name of a DNS-over-HTTPS server: they know the addresses of these providers, and compare
/// the whole URL (`net/dns/publicdns`, `DoHIPsOfBase`). Each has the path `/dns-query`, also at the names below it.
const DOH_PROVIDERS: [(&str, &[&str]); 6] = [
    ("cloudflare-dns.com", &["", "security.", "family."]),
    ("dns.google", &[""]),
    ("quad9.net", &["dns.", "dns10.", "dns11."]),
    ("dns.mullvad.net", &["", "adblock.", "base.", "extended.", "family.", "all."]),
    ("wikimedia-dns.org", &[""]),
    ("canadianshield.cira.ca", &["private.", "protected.", "family."]),
];

/// The resolver inside each client.
const MAGIC_DNS: Ipv4Addr = Ipv4Addr::new(100, 100, 100, 100);

const SHAPE: &str = "must be a list of addresses, or of {address: 10.0.0.53, use_with_exit_node: true}";

/// A name server, and whether it is asked also while a node uses an exit node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolver {
    pub address: String,
    pub use_with_exit_node: bool,
}

/// Reads a list of texts and of `{address: …, use_with_exit_node: true}`.
pub fn read(list: &Node, warnings: &mut Vec<Finding>) -> Result<Vec<Resolver>, Finding> {
    let mut resolvers = Vec::new();
    for item in list.items() {
        let (text, use_with_exit_node) = entry(item).ok_or_else(|| Finding::new(item.line, SHAPE))?;
        for word in values::words(text) {
            let mut warn =
                |why: &str| warnings.push(Finding::new(item.line, format!("{} {why}", names::shown_url(word))));
            match address(word, &mut warn) {
                Ok(address) => resolvers.push(Resolver { address, use_with_exit_node }),
                Err(why) => warn(&format!("{why}; ignored")),
            }
        }
    }
    Ok(resolvers)
}

fn entry(item: &Node) -> Option<(&str, bool)> {
    let Value::Map(fields) = &item.value else { return Some((item.text()?, false)) };
    let is_known = |key: &str| ["address", "use_with_exit_node"].iter().any(|name| name.eq_ignore_ascii_case(key));
    let beside = item.get("use_with_exit_node").map_or(Some(false), |flag| values::flag(flag.text()?))?;
    fields.iter().all(|(key, _)| is_known(key)).then_some((item.get("address")?.text()?, beside))
}

fn address(text: &str, warn: &mut dyn FnMut(&str)) -> Result<String, &'static str> {
    if let Some(socket) = names::ip(text).map(|ip| SocketAddr::new(ip, 53)).or_else(|| text.parse().ok()) {
        let (ip, port) = (socket.ip().to_canonical(), socket.port());
        if ip.is_unspecified() || ip.is_multicast() || port == 0 {
            return Err("is not an address that clients can query");
        }
        if ip == IpAddr::V4(MAGIC_DNS) {
            warn("is the client's own resolver, which cannot forward queries to itself; use another resolver");
        }
        return Ok(if port == 53 { ip.to_string() } else { SocketAddr::new(ip, port).to_string() });
    }
    match names::web_url(text) {
        Some(url) if url.scheme() == "https" => Ok(known_provider(&url).unwrap_or_else(|| {
            warn(
                "would fail every query: clients support DNS over HTTPS only for Cloudflare, Google, Quad9, NextDNS, \
                 Control D, Mullvad, Wikimedia and CIRA, at their standard URLs; use the resolver's IP address",
            );
            url.into()
        })),
        // Dialled through the tailnet, by address only.
        Some(url) if url.domain().is_none() => Ok(url.into()),
        _ if text.starts_with("tls://") => {
            Err("is DNS over TLS, which clients do not support; use the resolver's IP address")
        }
        _ => Err("is neither an IP address nor an https:// URL"),
    }
}

fn known_provider(url: &Url) -> Option<String> {
    let host = url.domain().filter(|_| url.port().is_none() && url.username().is_empty())?;
    let path = url.path().trim_matches('/');
    let profile = path.split('/').next().unwrap_or_default();
    let is_known = match host {
        // These two take anything after the id of a profile.
        "dns.nextdns.io" => {
            return hex::decode(profile).is_ok_and(|id| (1..=12).contains(&id.len())).then(|| url.to_string());
        }
        "dns.controld.com" => return Some(url.to_string()),
        "freedns.controld.com" => matches!(path, "p0" | "p1" | "p2" | "p3" | "family"),
        _ => {
            let has = |(name, below): &(&str, &[&str])| host.strip_suffix(name).is_some_and(|it| below.contains(&it));
            path == "dns-query" && DOH_PROVIDERS.iter().any(has)
        }
    };
    (is_known && url.query().is_none()).then(|| format!("https://{host}/{path}"))
}

#[cfg(test)]
mod tests {
    use super::{super::tree, *};

    fn read_text(text: &str) -> Result<(Vec<Resolver>, String), Finding> {
        let mut warnings = Vec::new();
        let resolvers = read(&tree::parse(text, &mut warnings)?, &mut warnings)?;
        Ok((resolvers, warnings.into_iter().map(|warning| warning.text).collect()))
    }

    #[test]
    fn resolvers_are_sent_as_clients_recognise_them_or_get_a_warning() {
        for (text, sent, warning) in [
            ("1.1.1.1:53", Some("1.1.1.1"), ""),
            ("[2001:DB8:0::53]", Some("2001:db8::53"), ""),
            ("[2001:db8::53]:5353", Some("[2001:db8::53]:5353"), ""),
            ("HTTPS://DNS.Google.:443/dns-query/", Some("https://dns.google/dns-query"), ""),
            ("https://dns.nextdns.io/abc123/laptop", Some("https://dns.nextdns.io/abc123/laptop"), ""),
            ("http://100.64.0.2:8053/q", Some("http://100.64.0.2:8053/q"), ""),
            ("https://dns.nextdns.io/my-id", Some("https://dns.nextdns.io/my-id"), "would fail every query"),
            ("https://doh.example/dns-query", Some("https://doh.example/dns-query"), "would fail every query"),
            ("100.100.100.100", Some("100.100.100.100"), "own resolver"),
            ("tls://1.1.1.1", None, "DNS over TLS"),
            ("ns.example", None, "ignored"),
            ("10.0.0.1:0", None, "ignored"),
        ] {
            let (resolvers, warnings) = read_text(&format!("['{text}']")).unwrap();
            assert_eq!(resolvers.first().map(|one| one.address.as_str()), sent, "{text}");
            assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{text}: {warnings}");
        }
    }

    #[test]
    fn entries_are_texts_or_sections() {
        let (resolvers, _) = read_text("['1.1.1.1, 9.9.9.9', {Address: 10.0.0.1, use_with_exit_node: yes}]").unwrap();
        let read: Vec<_> = resolvers.iter().map(|one| (one.address.as_str(), one.use_with_exit_node)).collect();
        assert_eq!(read, [("1.1.1.1", false), ("9.9.9.9", false), ("10.0.0.1", true)]);
        for bad in ["[{addr: 10.0.0.1}]", "[{address: 10.0.0.1, use_with_exit: true}]", "{a: b}", "[[x]]"] {
            assert_eq!(read_text(bad).unwrap_err().text, SHAPE, "{bad}");
        }
    }
}
