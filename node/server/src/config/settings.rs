//! The keys all members share, as [`Settings`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use ipnet::IpNet;
use state_machine::{AddressAllocation, Settings};
use url::Url;

use super::{
    document::{Document, ReadFile},
    keys,
    values::{self, Resolver},
};

/// `headscale` has a lower limit, but a client needs a minute to reconnect after a network failure.
const EPHEMERAL_MIN: Duration = Duration::from_secs(65);

/// Reads the shared keys; problems go into the document.
pub fn read(document: &mut Document, files: ReadFile<'_>) -> Settings {
    let server_url = server_url(document);
    let base_domain = base_domain(document, &server_url);
    let mut with_exit_node = BTreeMap::new();
    let global = document.value("dns.nameservers.global").unwrap_or_default();
    let nameservers = resolvers(document, "dns.nameservers.global", "", &global, &mut with_exit_node);
    let split_dns = split_dns(document, &mut with_exit_node);
    let override_local_dns = document.flag_if_set("dns.override_local_dns");
    if override_local_dns == Some(true) && nameservers.is_empty() {
        document.wrong(
            "dns.override_local_dns",
            "clients would have no resolver at all; list some in dns.nameservers.global or set false",
        );
    }
    let node_certificates = super::cert_dns::mode(document, &base_domain);
    let (v4, v6) = (prefix(document, "prefixes.v4"), prefix(document, "prefixes.v6"));
    Settings {
        prefix_v4: v4.and_then(|net| if let IpNet::V4(net) = net { Some(net) } else { None }),
        prefix_v6: v6.and_then(|net| if let IpNet::V6(net) = net { Some(net) } else { None }),
        allocation: document.choice("prefixes.allocation", [AddressAllocation::Sequential, AddressAllocation::Random]),
        server_url,
        base_domain,
        magic_dns: document.flag("dns.magic_dns"),
        override_local_dns: override_local_dns.unwrap_or(!nameservers.is_empty()),
        nameservers,
        split_dns,
        search_domains: document.list("dns.search_domains").into_iter().map(|name| undotted(&name)).collect(),
        extra_records: extra_records(document, files),
        dns_aliases: BTreeMap::new(),
        node_expiry_secs: document.duration("node.expiry").as_secs(),
        ephemeral_inactivity_secs: ephemeral(document).as_secs(),
        presence_grace_secs: document.duration("presence.grace").as_secs(),
        member_loss_grace_secs: document.duration("presence.member_loss_grace").as_secs(),
        randomize_client_port: document.flag("randomize_client_port"),
        logtail: document.flag("logtail.enabled"),
        taildrop: document.flag("taildrop.enabled"),
        dial_plan: document.flag("cluster.dial_plan"),
        audit_rows: audit_rows(document),
        node_approval: document.flag("node.approval"),
        node_certificates,
        auto_update: document.flag_if_set("auto_update.enabled"),
        latest_client: client_version(document, "auto_update.latest_version"),
        secure_client: client_version(document, "auto_update.secure_version"),
        with_exit_node,
        // `tasks::shared_settings` adds them.
        oidc: None,
    }
}

/// A version of Tailscale: `1.102.1`.
fn client_version(document: &mut Document, key: &str) -> String {
    let text = document.text(key).unwrap_or_default();
    let is_version = text.split('.').count() == 3 && text.split('.').all(|number| number.parse::<u32>().is_ok());
    if !text.is_empty() && !is_version {
        document.wrong(key, &format!("{text:?} is not a version of Tailscale, such as 1.102.1"));
    }
    text
}

fn server_url(document: &mut Document) -> String {
    let Some(text) = document.text("server_url") else {
        document.wrong("server_url", "missing: clients need a URL to log in at, for example https://hs.example.com");
        return String::new();
    };
    match Url::parse(&text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && url.host_str().is_some() => {
            text.trim_end_matches('/').to_owned()
        }
        _ => {
            document.wrong("server_url", &format!("{text:?} must start with https:// or http:// and name a host"));
            String::new()
        }
    }
}

fn base_domain(document: &mut Document, server_url: &str) -> String {
    let domain = undotted(&document.text("dns.base_domain").unwrap_or_default()).to_lowercase();
    if domain.is_empty() {
        if document.flag("dns.magic_dns") {
            document.wrong(
                "dns.base_domain",
                "missing: MagicDNS names need a domain; set one or write dns.magic_dns: false",
            );
        }
        return domain;
    }
    let host = Url::parse(server_url).ok().and_then(|url| url.host_str().map(str::to_lowercase)).unwrap_or_default();
    if host == domain {
        document
            .wrong("dns.base_domain", "is the host of server_url; choose another, or clients cannot find the server");
    } else if host.ends_with(&format!(".{domain}")) {
        document
            .wrong("dns.base_domain", "contains the host of server_url; choose a domain the server does not lie in");
    }
    domain
}

/// Within the only range that clients use, which is also the default.
fn prefix(document: &mut Document, key: &str) -> Option<IpNet> {
    if document.is_empty(key) && (document.has("prefixes.v4") || document.has("prefixes.v6")) {
        return None;
    }
    let range: IpNet = keys::key(key).default.parse().expect("a prefix");
    let net = document.parsed::<IpNet>(key)?.trunc();
    if !range.contains(&net) {
        document.wrong(key, &format!("{net} is outside {range}, the only range clients use; choose a part of it"));
        return None;
    }
    Some(net)
}

/// Resolvers clients understand: addresses, with a port or not, and `https://`. `suffix` is what they are for, empty for
/// all; those that are asked also beside an exit node are noted under it.
fn resolvers(
    document: &mut Document,
    key: &str,
    suffix: &str,
    value: &serde_yaml_ng::Value,
    with_exit_node: &mut BTreeMap<String, BTreeSet<String>>,
) -> Vec<String> {
    let Some(listed) = values::resolvers(value) else {
        document.wrong(key, "must be a list of addresses, or of {address: 10.0.0.53, use_with_exit_node: true}");
        return Vec::new();
    };
    let (good, bad): (Vec<_>, Vec<_>) = listed.into_iter().partition(|one| is_resolver(&one.address));
    for Resolver { address, .. } in bad {
        let of = if suffix.is_empty() { String::new() } else { format!("{suffix}: ") };
        document.odd(key, &format!("{of}{address:?} is neither an address nor an https:// URL, left out"));
    }
    let beside: BTreeSet<String> =
        good.iter().filter(|one| one.use_with_exit_node).map(|one| one.address.clone()).collect();
    if !beside.is_empty() {
        with_exit_node.insert(suffix.to_owned(), beside);
    }
    good.into_iter().map(|one| one.address).collect()
}

fn is_resolver(text: &str) -> bool {
    text.parse::<std::net::IpAddr>().is_ok()
        || text.parse::<std::net::SocketAddr>().is_ok()
        || Url::parse(text).is_ok_and(|url| url.scheme() == "https")
}

fn split_dns(
    document: &mut Document,
    with_exit_node: &mut BTreeMap<String, BTreeSet<String>>,
) -> BTreeMap<String, Vec<String>> {
    const KEY: &str = "dns.nameservers.split";
    let mut split = BTreeMap::new();
    let Some(value) = document.value(KEY) else { return split };
    let serde_yaml_ng::Value::Mapping(mapping) = value else {
        document.wrong(KEY, "must be a section of domains, each with a list of resolvers");
        return split;
    };
    for (suffix, list) in &mapping {
        match suffix.as_str() {
            Some(suffix) => {
                let suffix = undotted(suffix).to_lowercase();
                let servers = resolvers(document, KEY, &suffix, list, with_exit_node);
                split.insert(suffix, servers);
            }
            None => document.wrong(KEY, "must be a section of domains, each with a list of resolvers"),
        }
    }
    split
}

fn extra_records(document: &mut Document, read: ReadFile<'_>) -> Vec<state_machine::DnsRecord> {
    let (key, value) = match (document.value("dns.extra_records"), document.file("dns.extra_records_path", read)) {
        (Some(_), Some(_)) => {
            document.wrong("dns.extra_records", "conflicts with dns.extra_records_path; keep one of them");
            return Vec::new();
        }
        (Some(value), None) => ("dns.extra_records", value),
        (None, Some(text)) => match api::yaml::parse(&text) {
            Ok(value) => ("dns.extra_records_path", value),
            Err(error) => {
                document.wrong("dns.extra_records_path", &format!("the file is not JSON: {error}"));
                return Vec::new();
            }
        },
        (None, None) => return Vec::new(),
    };
    match values::records(&value) {
        Ok((records, left_out)) => {
            for name in left_out {
                document.odd(key, &format!("{name}: clients only answer A and AAAA, left out"));
            }
            records
        }
        Err(text) => {
            document.wrong(key, &text);
            Vec::new()
        }
    }
}

fn ephemeral(document: &mut Document) -> Duration {
    const KEY: &str = "node.ephemeral.inactivity_timeout";
    let span = document.duration(KEY);
    if span <= EPHEMERAL_MIN {
        document.wrong(KEY, "must be longer than 65s: clients need that long to notice a lost connection");
    }
    span
}

fn audit_rows(document: &mut Document) -> u64 {
    const KEY: &str = "cluster.audit_rows";
    let rows = document.parsed(KEY).unwrap_or(state_machine::AUDIT_ROWS_DEFAULT);
    if !(100..=1_000_000).contains(&rows) {
        document.wrong(KEY, "must be between 100 and 1000000; export older rows with hsraft audit export");
    }
    rows
}

fn undotted(name: &str) -> String {
    name.trim_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clients_are_told_comes_from_the_file() {
        let text = "server_url: https://hs.example.com\nauto_update: {enabled: false, latest_version: 1.102.1}\ndns:\n  \
                    magic_dns: false\n  nameservers:\n    global: [1.1.1.1, {address: 10.0.0.1, use_with_exit_node: true}]\n    \
                    split: {Corp.example.: [{address: 10.0.0.2, use_with_exit_node: true}, nonsense]}\n";
        let mut document = Document::read(text, "c.yaml", &BTreeMap::new());
        let settings = read(&mut document, &|_| None);
        assert_eq!(document.errors, []);
        assert!(document.warnings[0].text.contains("corp.example: \"nonsense\""), "{:?}", document.warnings);
        assert_eq!((settings.auto_update, settings.latest_client.as_str()), (Some(false), "1.102.1"));
        assert_eq!(settings.nameservers, ["1.1.1.1", "10.0.0.1"]);
        let beside = |suffix: &str, server: &str| settings.is_asked_with_exit_node(suffix, server);
        assert!(beside("", "10.0.0.1") && beside("corp.example", "10.0.0.2") && !beside("", "1.1.1.1"));

        for (line, why) in [
            ("auto_update: {latest_version: newest}", "is not a version of Tailscale"),
            ("dns: {magic_dns: false, nameservers: {global: [{addr: 10.0.0.1}]}}", "use_with_exit_node: true"),
        ] {
            let mut document =
                Document::read(&format!("server_url: https://hs.example.com\n{line}"), "c.yaml", &BTreeMap::new());
            read(&mut document, &|_| None);
            let message = document.errors.iter().map(ToString::to_string).collect::<String>();
            assert!(message.contains(why), "{line}: {message}");
        }
    }
}
