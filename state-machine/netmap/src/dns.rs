//! The part of the DNS configuration that follows from the settings: resolvers, zones and search domains.

use std::collections::BTreeMap;

use ipnet::{Ipv4Net, Ipv6Net};
use state_machine::{ServerName, Settings, parent_domains};
use tailcfg::{DnsConfig, DnsResolver, is_plain};

/// Without records, and without what `viewer_dns.rs` adds for each node.
pub(crate) fn config(settings: &Settings) -> DnsConfig {
    let global = resolvers(settings, "", &settings.nameservers);
    let (resolvers, fallback_resolvers) =
        if settings.override_local_dns { (global, Vec::new()) } else { (Vec::new(), global) };
    let domains = std::iter::once(&settings.base_domain).chain(&settings.search_domains);
    DnsConfig {
        resolvers,
        routes: routes(settings),
        fallback_resolvers,
        domains: domains.map(|name| bare(name)).filter(|name| is_name(name)).map(str::to_owned).collect(),
        proxied: settings.magic_dns,
        ..DnsConfig::default()
    }
}

/// Split DNS, and with MagicDNS the zones clients answer themselves: the base domain and the reverse zones.
fn routes(settings: &Settings) -> BTreeMap<String, Vec<DnsResolver>> {
    let mut routes = BTreeMap::new();
    for (suffix, servers) in &settings.split_dns {
        let (suffix, usable) = (bare(suffix), resolvers(settings, suffix, servers));
        // An empty list means that clients answer the suffix themselves, so it must be what was configured.
        if is_name(suffix) && (servers.is_empty() || !usable.is_empty()) {
            routes.insert(suffix.to_owned(), usable);
        }
    }
    if settings.magic_dns {
        let own = own_zone(settings).map(str::to_owned);
        let reverse4 = settings.prefix_v4.map(reverse_zones_v4).unwrap_or_default();
        let reverse6 = settings.prefix_v6.map(reverse_zones_v6).unwrap_or_default();
        for zone in own.into_iter().chain(reverse4).chain(reverse6) {
            routes.entry(zone).or_default();
        }
    }
    routes
}

/// Whether applications would not find a record of this name. The system asks Tailscale's resolver only for the domains
/// that have a route, unless its name servers are replaced. Clients from 1.106 on add such routes themselves.
pub(crate) fn lacks_route(config: &DnsConfig, name: &str, server: Option<&ServerName>) -> bool {
    config.resolvers.is_empty()
        && name.contains('.')
        && !parent_domains(name).any(|domain| config.routes.contains_key(domain))
        // The route would deny the names below it.
        && server.is_none_or(|server| server.host == name || !server.is_within(name))
}

/// The zone of the nodes' names. An exit node does not answer queries for it on behalf of other nodes: it may see nodes
/// that the policy hides from them.
pub(crate) fn own_zone(settings: &Settings) -> Option<&str> {
    Some(bare(&settings.base_domain)).filter(|zone| settings.magic_dns && is_name(zone))
}

fn resolvers(settings: &Settings, suffix: &str, addresses: &[String]) -> Vec<DnsResolver> {
    let resolver = |address: &String| {
        let use_with_exit_node = settings.is_asked_with_exit_node(suffix, address);
        Some(DnsResolver { use_with_exit_node, ..DnsResolver::new(address)? })
    };
    addresses.iter().filter_map(resolver).collect()
}

fn bare(name: &str) -> &str {
    name.trim_matches('.')
}

fn is_name(name: &str) -> bool {
    !name.is_empty() && is_plain(name)
}

/// The zones of whole octets in a prefix: `100.64.0.0/10` is `64.100.in-addr.arpa` to `127.100.in-addr.arpa`.
fn reverse_zones_v4(prefix: Ipv4Net) -> Vec<String> {
    let octets = prefix.trunc().addr().octets();
    zones(&octets, usize::from(prefix.prefix_len()), 8, |octet| octet.to_string(), "in-addr.arpa")
}

/// The zones of whole nibbles in a prefix.
fn reverse_zones_v6(prefix: Ipv6Net) -> Vec<String> {
    let octets = prefix.trunc().addr().octets();
    let nibbles: Vec<u8> = octets.iter().flat_map(|octet| [octet >> 4, octet & 15]).collect();
    zones(&nibbles, usize::from(prefix.prefix_len()), 4, |nibble| format!("{nibble:x}"), "ip6.arpa")
}

fn zones(digits: &[u8], length: usize, bits: usize, show: fn(u8) -> String, root: &str) -> Vec<String> {
    let whole = length / bits;
    let zone = |last: Option<u8>| {
        let labels = last.into_iter().chain(digits[..whole].iter().rev().copied()).map(show);
        labels.chain([root.to_owned()]).collect::<Vec<_>>().join(".")
    };
    match length % bits {
        0 => vec![zone(None)],
        rest => {
            let first = digits[whole];
            let last = first | (u8::MAX >> (8 - (bits - rest)));
            (first..=last).map(|digit| zone(Some(digit))).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reverse_zones_cover_the_prefix() {
        let v4 = |text: &str| reverse_zones_v4(text.parse().unwrap());
        assert_eq!(v4("100.64.0.0/10").len(), 64);
        assert_eq!(v4("100.64.0.0/10")[0], "64.100.in-addr.arpa");
        assert_eq!(v4("100.64.0.0/10")[63], "127.100.in-addr.arpa");
        assert_eq!(v4("10.1.2.0/24"), ["2.1.10.in-addr.arpa"]);
        assert_eq!(v4("100.64.0.4/32"), ["4.0.64.100.in-addr.arpa"]);
        assert_eq!(v4("100.64.0.4/31"), ["4.0.64.100.in-addr.arpa", "5.0.64.100.in-addr.arpa"]);
        let v6 = |text: &str| reverse_zones_v6(text.parse().unwrap());
        assert_eq!(v6("fd7a:115c:a1e0::/48"), ["0.e.1.a.c.5.1.1.a.7.d.f.ip6.arpa"]);
        assert_eq!(v6("fd7a:115c:a1e0::/47").len(), 2);
    }

    #[test]
    fn what_clients_cannot_read_is_left_out() {
        let settings = Settings {
            base_domain: "example.net".into(),
            nameservers: vec!["1.1.1.1".into(), "not an address".into()],
            split_dns: [
                ("corp.example.".to_owned(), vec!["10.0.0.1".to_owned()]),
                ("bad".to_owned(), vec!["x".to_owned()]),
                ("records.example".to_owned(), vec![]),
            ]
            .into(),
            search_domains: vec!["corp.example.".into(), "qu\"ote".into()],
            ..Settings::default()
        };
        let dns = config(&settings);
        assert_eq!(dns.fallback_resolvers.len(), 1);
        assert_eq!(dns.domains, ["example.net", "corp.example"]);
        assert_eq!(dns.routes["corp.example"].len(), 1);
        assert!(dns.routes["example.net"].is_empty() && dns.routes["records.example"].is_empty());
        assert!(!dns.routes.contains_key("bad"));
        assert!(config(&Settings { override_local_dns: true, ..settings }).fallback_resolvers.is_empty());
    }

    #[test]
    fn some_resolvers_stay_beside_an_exit_node() {
        let (corp, list) = ("corp.example".to_owned(), |text: &str| vec![text.to_owned(), "9.9.9.9".to_owned()]);
        let settings = Settings {
            nameservers: list("10.0.0.1"),
            split_dns: [(corp.clone(), list("10.0.0.1"))].into(),
            with_exit_node: [(corp.clone(), ["10.0.0.1".to_owned()].into())].into(),
            ..Settings::default()
        };
        let dns = config(&settings);
        let kept = |list: &[DnsResolver]| list.iter().map(|one| one.use_with_exit_node).collect::<Vec<_>>();
        assert_eq!(kept(&dns.routes[&corp]), [true, false]);
        assert_eq!(kept(&dns.fallback_resolvers), [false, false]);
    }
}
