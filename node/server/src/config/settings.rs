//! The keys all members share, as [`Settings`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use ipnet::IpNet;
use state_machine::{AddressAllocation, RouteSelection, Settings};
use url::{Host, Url};

use super::{
    document::{Document, ReadFile},
    keys, names,
    problem::Finding,
    records::{self, ExtraRecords},
    resolvers::{self, Resolver},
    tree::Node,
};

/// `headscale` has a lower limit, but a client needs a minute to reconnect after a network failure.
const EPHEMERAL_MIN: Duration = Duration::from_secs(65);

const GLOBAL: &str = "dns.nameservers.global";

/// Reads the shared keys; problems go into the document.
pub fn read(document: &mut Document, files: ReadFile<'_>) -> Settings {
    let server_url = server_url(document);
    let base_domain = base_domain(document, &server_url);
    let mut with_exit_node = BTreeMap::new();
    let global = global_resolvers(document);
    let nameservers = addresses("", &global, &mut with_exit_node);
    let split_dns = split_dns(document, &mut with_exit_node);
    let override_local_dns = override_local_dns(document, !nameservers.is_empty());
    let ExtraRecords { records: extra_records, aliases: dns_aliases } = extra_records(document, files, &base_domain);
    let node_certificates = super::cert_dns::mode(document, &base_domain);
    let (v4, v6) = (prefix(document, "prefixes.v4"), prefix(document, "prefixes.v6"));
    Settings {
        options: Default::default(),
        prefix_v4: v4.and_then(|net| if let IpNet::V4(net) = net { Some(net) } else { None }),
        prefix_v6: v6.and_then(|net| if let IpNet::V6(net) = net { Some(net) } else { None }),
        allocation: document.choice("prefixes.allocation", [AddressAllocation::Sequential, AddressAllocation::Random]),
        server_url,
        base_domain,
        magic_dns: document.flag("dns.magic_dns"),
        override_local_dns,
        nameservers,
        split_dns,
        search_domains: document.usable_items("dns.search_domains", |text| {
            names::domain(text).ok_or_else(|| "is not a valid DNS name".to_owned())
        }),
        extra_records,
        dns_aliases,
        node_expiry_secs: node_expiry(document).as_secs(),
        ephemeral_inactivity_secs: ephemeral(document).as_secs(),
        presence_grace_secs: document.duration("presence.grace").as_secs(),
        member_loss_grace_secs: document.duration("presence.member_loss_grace").as_secs(),
        randomize_client_port: document.flag("randomize_client_port"),
        logtail: document.flag("logtail.enabled"),
        taildrop: document.flag("taildrop.enabled"),
        dial_plan: document.flag("cluster.dial_plan"),
        derp_last_resort: document.flag("derp.server.last_resort"),
        audit_rows: audit_rows(document),
        audit_retention_secs: document.duration("cluster.audit_retention").as_secs(),
        node_approval: document.flag("node.approval"),
        route_selection: document.choice(
            "node.routes.selection",
            [RouteSelection::ActivePassiveFailover, RouteSelection::RegionalRoutingFailover],
        ),
        policy_managed_externally: document.flag("policy.managed_externally"),
        policy_external_link: document.text("policy.external_link").unwrap_or_default(),
        download_url: download_url(document),
        tagged_name_pattern: tagged_name_pattern(document),
        node_certificates,
        auto_update: document.flag_if_set("auto_update.enabled"),
        latest_client: client_version(document, "auto_update.latest_version"),
        secure_client: client_version(document, "auto_update.secure_version"),
        with_exit_node,
        // `shared_settings` adds them.
        oidc: None,
        derp_overrides: None,
    }
}

/// A version of Tailscale: `1.102.1`.
fn client_version(document: &mut Document, key: &str) -> String {
    let text = document.text(key).unwrap_or_default();
    let is_version = text.split('.').count() == 3 && text.split('.').all(|number| number.parse::<u32>().is_ok());
    if !text.is_empty() && !is_version {
        document.wrong(key, &format!("{text:?} is not a Tailscale version such as 1.102.1"));
    }
    text
}

fn server_url(document: &mut Document) -> String {
    const KEY: &str = "server_url";
    let Some(text) = document.text(KEY) else {
        document.wrong(KEY, "missing: set the URL that clients use to log in, for example https://hs.example.com");
        return String::new();
    };
    // Headscale starts with a host that is no name, and so did earlier versions.
    let odd_host = || Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let Some(url) = names::web_url(&text).or_else(odd_host) else {
        document
            .wrong(KEY, &format!("{} must start with https:// or http:// and include a host", names::shown_url(&text)));
        return String::new();
    };
    let is_dialable = match url.host() {
        Some(Host::Domain(name)) => names::domain(name).is_some(),
        _ => url.host_str().and_then(names::ip).is_some_and(|ip| !ip.is_unspecified()),
    };
    if !is_dialable {
        document
            .odd(KEY, "clients cannot connect to this host; use the name or address at which they reach the server");
    }
    if !url.path().trim_matches('/').is_empty() {
        document.odd(
            KEY,
            "has a path, but clients request /ts2021 and /derp at the root; a proxy must also forward those paths",
        );
    }
    let has_more = !url.username().is_empty() || url.password().is_some() || text.contains(['?', '#']);
    if has_more {
        document.odd(KEY, "credentials, query and fragment are ignored, because clients append paths to this URL");
    }
    // A login provider compares the callback URL letter by letter with the one that is registered there.
    match text.split_once("://").filter(|_| !has_more && !document.is_empty("oidc.issuer")) {
        Some((_, rest)) => format!("{}://{}", url.scheme(), rest.trim_end_matches('/')),
        None => names::base_url(&url),
    }
}

fn base_domain(document: &mut Document, server_url: &str) -> String {
    let text = document.text("dns.base_domain").unwrap_or_default();
    if !text.is_empty() && names::domain(&text).is_none() && !document.flag("dns.magic_dns") {
        document.odd("dns.base_domain", &format!("{text:?} is not a valid DNS name; ignored"));
        return String::new();
    }
    // What is no name is refused by the state machine, which says why.
    let domain = names::domain(&text).unwrap_or_else(|| text.trim_matches('.').to_lowercase());
    if domain.is_empty() {
        if document.flag("dns.magic_dns") {
            document
                .wrong("dns.base_domain", "missing: MagicDNS requires a domain; set one, or set dns.magic_dns: false");
        }
        return domain;
    }
    let host = Url::parse(server_url).ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default();
    if host == domain {
        document.wrong(
            "dns.base_domain",
            "is the host of server_url; choose another domain, or clients cannot resolve the server",
        );
    } else if host.ends_with(&format!(".{domain}")) {
        document.wrong(
            "dns.base_domain",
            "contains the host of server_url; choose a domain that does not contain the server's name",
        );
    }
    domain
}

/// Within the only range that clients use, which is also the default.
fn prefix(document: &mut Document, key: &str) -> Option<IpNet> {
    if document.is_empty(key) && (document.has("prefixes.v4") || document.has("prefixes.v6")) {
        return None;
    }
    let range: IpNet = keys::key(key).default.parse().expect("a prefix");
    let written = document.parsed::<IpNet>(key)?;
    let net = written.trunc();
    if net.addr().is_ipv4() != range.addr().is_ipv4() {
        document.wrong(key, &format!("{net} belongs to the other address family; use a value such as {range}"));
        return None;
    }
    if !range.contains(&net) {
        document.odd(
            key,
            &format!("{net} is not within {range}, the only range clients use, so that range is used instead"),
        );
        document.replaced_prefix = document.warnings.last().cloned();
        return Some(range);
    }
    if net != written {
        document.odd(key, &format!("{written} is not the first address of its network; {net} is used"));
    }
    Some(net)
}

fn override_local_dns(document: &mut Document, has_resolvers: bool) -> bool {
    const KEY: &str = "dns.override_local_dns";
    let wanted = document.flag_if_set(KEY);
    if wanted == Some(true) && !has_resolvers {
        match document.node(GLOBAL) {
            Some(_) => document.odd(KEY, &format!("has no effect: clients cannot use any resolver in {GLOBAL}")),
            None => document
                .wrong(KEY, &format!("clients would have no resolver; add one to {GLOBAL}, or set this key to false")),
        }
    }
    has_resolvers && wanted != Some(false)
}

fn global_resolvers(document: &mut Document) -> Vec<Resolver> {
    let mut warnings = Vec::new();
    let list = document.node(GLOBAL).unwrap_or_default();
    let read = resolvers::read(&list, &mut warnings).inspect_err(|error| document.wrong_within(GLOBAL, error));
    document.odd_within(GLOBAL, warnings);
    read.unwrap_or_default()
}

/// `suffix` is what the resolvers are for, empty for all; those that are asked also beside an exit node are noted
/// under it.
fn addresses(
    suffix: &str,
    resolvers: &[Resolver],
    with_exit_node: &mut BTreeMap<String, BTreeSet<String>>,
) -> Vec<String> {
    for resolver in resolvers.iter().filter(|resolver| resolver.use_with_exit_node) {
        with_exit_node.entry(suffix.to_owned()).or_default().insert(resolver.address.clone());
    }
    let mut seen = BTreeSet::new();
    resolvers.iter().filter(|one| seen.insert(&one.address)).map(|one| one.address.clone()).collect()
}

fn split_dns(
    document: &mut Document,
    with_exit_node: &mut BTreeMap<String, BTreeSet<String>>,
) -> BTreeMap<String, Vec<String>> {
    const KEY: &str = "dns.nameservers.split";
    let mut warnings = Vec::new();
    let section = document.section(KEY);
    let routes = routes(&section, &mut warnings).inspect_err(|error| document.wrong_within(KEY, error));
    document.odd_within(KEY, warnings);
    let routes = routes.unwrap_or_default();
    routes.iter().map(|(suffix, resolvers)| (suffix.clone(), addresses(suffix, resolvers, with_exit_node))).collect()
}

fn routes(section: &Node, warnings: &mut Vec<Finding>) -> Result<BTreeMap<String, Vec<Resolver>>, Finding> {
    let why = || Finding::new(section.line, "must be a section of domains, each with a list of resolvers");
    let mut routes = BTreeMap::<String, Vec<Resolver>>::new();
    // People also write each domain as an item of a list.
    let sections = section.items().map(|item| item.entries().ok_or_else(why)).collect::<Result<Vec<_>, _>>()?;
    for (written, list) in sections.into_iter().flatten() {
        let mut warn = |why: &str| warnings.push(Finding::new(list.line, format!("{written:?} {why}")));
        // As other resolvers write "and everything below".
        let bare = written.trim().trim_start_matches(['*', '~']);
        let Some(suffix) = names::domain(bare) else {
            warn(&format!("is not a valid DNS name; ignored (resolvers for all names belong in {GLOBAL})"));
            continue;
        };
        if bare != written.trim() {
            warn(&format!(
                "is treated as {suffix}: clients do not support wildcards, and a domain includes all of its subdomains"
            ));
        }
        let of_domain =
            |finding: Finding| Finding::new(finding.line.or(list.line), format!("{suffix}: {}", finding.text));
        let mut of_list = Vec::new();
        let resolvers = resolvers::read(list, &mut of_list).map_err(of_domain)?;
        warnings.extend(of_list.into_iter().map(of_domain));
        // Without resolvers clients answer for the domain themselves, which only an empty list asks for.
        if !resolvers.is_empty() || list.is_empty() {
            routes.entry(suffix).or_default().extend(resolvers);
        }
    }
    Ok(routes)
}

fn extra_records(document: &mut Document, read: ReadFile<'_>, base_domain: &str) -> ExtraRecords {
    const KEY: &str = "dns.extra_records";
    match (document.node(KEY), document.file(records::PATH_KEY, read)) {
        (Some(_), Some(_)) => document.wrong(KEY, "conflicts with dns.extra_records_path; keep one of them"),
        (Some(list), None) => {
            let mut warnings = Vec::new();
            let read = records::read(&list, base_domain, &mut warnings);
            document.odd_within(KEY, warnings);
            return read.inspect_err(|error| document.wrong_within(KEY, error)).unwrap_or_default();
        }
        (None, Some(text)) => {
            let path = document.path(records::PATH_KEY).unwrap_or_default();
            match records::read_file(&text, &path.display().to_string(), base_domain) {
                Ok((records, warnings)) => {
                    document.warnings.extend(warnings);
                    return records;
                }
                Err(error) => document.errors.push(error),
            }
        }
        (None, None) => {}
    }
    ExtraRecords::default()
}

fn ephemeral(document: &mut Document) -> Duration {
    const KEY: &str = "node.ephemeral.inactivity_timeout";
    const TOO_SHORT: &str = "must be longer than 65s: clients need that long to notice a lost connection";
    // Headscale does not check the old key.
    let is_old = document.is_old(KEY);
    let span = if is_old { document.duration_or_default(KEY) } else { document.duration(KEY) };
    if span > EPHEMERAL_MIN {
        return span;
    }
    let default = keys::key(KEY).default;
    match is_old {
        true => document.odd(KEY, &format!("{TOO_SHORT}; {default} is used")),
        false => document.wrong(KEY, TOO_SHORT),
    }
    super::parse_duration(default).unwrap_or_default()
}

/// Headscale starts with a value that it cannot read. In other files a typo must not switch expiry off.
fn node_expiry(document: &mut Document) -> Duration {
    const KEY: &str = "node.expiry";
    if document.names_database { document.duration_or_default(KEY) } else { document.duration(KEY) }
}

fn download_url(d: &mut Document) -> String {
    const KEY: &str = "clients.download_url";
    let Some(text) = d.text(KEY) else { return String::new() };
    let is_plain = |url: &url::Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
    let Some(url) = names::web_url(&text).filter(|url| is_plain(url) && url.fragment().is_none()) else {
        d.wrong(KEY, "must be a URL without credentials or a query, such as https://mirror.example.com/tailscale");
        return String::new();
    };
    if url.scheme() == "http" {
        d.odd(KEY, "uses http, so anyone on the network path can replace programs that run as root");
    }
    url.as_str().trim_end_matches('/').to_owned()
}

fn tagged_name_pattern(d: &mut Document) -> String {
    const KEY: &str = "node.tagged_name_pattern";
    let text = d.text(KEY).unwrap_or_default();
    if let Err(error) = health::tailnet::name_pattern(&text) {
        d.wrong(KEY, &format!("is not a regular expression: {error}"));
    }
    text
}

fn audit_rows(document: &mut Document) -> u64 {
    const KEY: &str = "cluster.audit_rows";
    let rows = document.parsed(KEY).unwrap_or(state_machine::AUDIT_ROWS_DEFAULT);
    if !(100..=1_000_000).contains(&rows) {
        document.wrong(
            KEY,
            "must be between 100 and 1000000; to keep older entries, export them with hsraft cluster audit export",
        );
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_clients_are_told_comes_from_the_file() {
        let text = "server_url: https://hs.example.com\nauto_update: {enabled: false, latest_version: 1.102.1}\ndns:\n  \
                    magic_dns: false\n  nameservers:\n    global: [1.1.1.1, {address: 10.0.0.1, use_with_exit_node: true}]\n    \
                    split: {Corp.example.: [{address: 10.0.0.2, use_with_exit_node: true}, nonsense]}\n";
        let mut document = Document::read(text, "c.yaml", &BTreeMap::new()).unwrap();
        let settings = read(&mut document, &|_| None);
        assert_eq!(document.errors, []);
        assert!(document.warnings[0].text.contains("corp.example: \"nonsense\""), "{:?}", document.warnings);
        assert_eq!((settings.auto_update, settings.latest_client.as_str()), (Some(false), "1.102.1"));
        assert_eq!(settings.nameservers, ["1.1.1.1", "10.0.0.1"]);
        let beside = |suffix: &str, server: &str| settings.is_asked_with_exit_node(suffix, server);
        assert!(beside("", "10.0.0.1") && beside("corp.example", "10.0.0.2") && !beside("", "1.1.1.1"));

        for (line, why) in [
            ("auto_update: {latest_version: newest}", "is not a Tailscale version "),
            ("dns: {magic_dns: false, nameservers: {global: [{addr: 10.0.0.1}]}}", "use_with_exit_node: true"),
        ] {
            let mut document =
                Document::read(&format!("server_url: https://hs.example.com\n{line}"), "c.yaml", &BTreeMap::new())
                    .unwrap();
            read(&mut document, &|_| None);
            let message = document.errors.iter().map(ToString::to_string).collect::<String>();
            assert!(message.contains(why), "{line}: {message}");
        }
    }
}
