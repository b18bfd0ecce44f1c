//! What the names of extra records and aliases mean.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use crate::model::{Member, Settings};

/// The extra records and aliases, with every name under which clients find them. Names are in lower case, without a dot
/// at either end.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DnsNames {
    /// Names with fixed addresses: the records in their order, then aliases of records.
    pub records: Vec<(String, IpAddr)>,
    /// The label of a node or service, which need not exist → the aliases that lead to it.
    pub of_nodes: BTreeMap<String, Vec<String>>,
    /// Aliases, as they are configured, that lead neither to a record nor to a possible name of a node.
    pub unresolved: Vec<String>,
}

impl DnsNames {
    pub fn of(settings: &Settings) -> DnsNames {
        let zone = Zone(normalize(&settings.base_domain));
        let mut names = DnsNames::default();
        let mut addresses: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
        for record in &settings.extra_records {
            addresses.entry(zone.short(&record.name)).or_default().push(record.value);
            names.records.extend(zone.forms(&record.name).map(|name| (name, record.value)));
        }
        let aliases = settings.dns_aliases.iter().map(|(alias, target)| (zone.short(alias), zone.short(target)));
        let aliases: BTreeMap<String, String> = aliases.collect();
        for (alias, target) in &settings.dns_aliases {
            let mut target = zone.short(target);
            // The limit ends cycles. `web` → `web` then means the node of that name.
            for _ in 0..CHAIN_MAX {
                let Some(next) = aliases.get(&target) else { break };
                target.clone_from(next);
            }
            let is_end = aliases.get(&target).is_none_or(|next| *next == target);
            match addresses.get(&target) {
                Some(found) => {
                    let forms = zone.forms(alias);
                    names
                        .records
                        .extend(forms.flat_map(|name| found.iter().map(move |address| (name.clone(), *address))));
                }
                None if is_end && !target.contains('.') => {
                    names.of_nodes.entry(target).or_default().extend(zone.forms(alias))
                }
                None => names.unresolved.push(alias.clone()),
            }
        }
        let mut seen = BTreeSet::new();
        names.records.retain(|record| seen.insert(record.clone()));
        names
    }
}

/// The name in `server_url`. Clients must be able to resolve it while the tailnet does not work for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerName {
    pub host: String,
    /// The configured name servers that answer for it: those of split DNS, or else the global ones.
    pub resolvers: Vec<String>,
    /// Without those: the addresses of a member in the dial plan. A client answers with one address of each family only,
    /// which is enough where it has the plan to find the others.
    pub addresses: Vec<IpAddr>,
}

impl ServerName {
    /// None if the URL has an address.
    pub fn of<'a>(settings: &Settings, mut members: impl Iterator<Item = &'a Arc<Member>>) -> Option<ServerName> {
        let authority = settings.server_url.split_once("://")?.1.split('/').next()?;
        let host = normalize(authority.split(':').next()?);
        if host.starts_with('[') || host.parse::<IpAddr>().is_ok() {
            return None;
        }
        let split = |domain| settings.split_dns.iter().find(|(suffix, _)| normalize(suffix) == domain);
        let resolvers = parent_domains(&host).find_map(split).map_or(&settings.nameservers, |(_, servers)| servers);
        let member = members.find(|member| resolvers.is_empty() && member.is_in_dial_plan(settings));
        let addresses = member.map(|member| member.addresses.clone()).unwrap_or_default();
        Some(ServerName { resolvers: resolvers.clone(), addresses, host })
    }

    /// Whether a route of split DNS for this domain, which may begin with `*.`, would get the queries for it.
    pub fn is_within(&self, domain: &str) -> bool {
        let domain = domain.strip_prefix("*.").unwrap_or(domain).trim_end_matches('.');
        parent_domains(&self.host).any(|parent| parent.eq_ignore_ascii_case(domain))
    }
}

/// The name itself, and then each domain above it.
pub fn parent_domains(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1))
}

/// The labels directly below the base domain that extra records and aliases have.
pub(crate) fn configured_labels(settings: &Settings) -> impl Iterator<Item = String> {
    let zone = Zone(normalize(&settings.base_domain));
    let names = settings.extra_records.iter().map(|record| &record.name).chain(settings.dns_aliases.keys());
    names.map(move |name| zone.short(name)).filter(|name| !name.contains('.'))
}

/// The labels that a node cannot choose for itself. The target of an alias is left to servers.
pub(crate) fn reserved_labels(settings: &Settings, is_server: bool) -> BTreeSet<String> {
    let zone = Zone(normalize(&settings.base_domain));
    let domains = settings.split_dns.keys().filter(|domain| domain.contains('.')).map(|name| zone.short(name));
    configured_labels(settings).chain(alias_targets(settings).filter(|_| !is_server)).chain(domains).collect()
}

pub(crate) fn alias_targets(settings: &Settings) -> impl Iterator<Item = String> {
    let zone = Zone(normalize(&settings.base_domain));
    settings.dns_aliases.values().map(move |name| zone.short(name))
}

/// How many aliases may lead to each other.
const CHAIN_MAX: usize = 8;

/// The base domain; may be empty.
struct Zone(String);

impl Zone {
    /// A name directly below the base domain without it; any other name whole.
    fn short(&self, name: &str) -> String {
        let name = normalize(name);
        match name.split_once('.') {
            Some((label, domain)) if domain == self.0 => label.to_owned(),
            _ => name,
        }
    }

    /// The name, and a name without a dot also below the base domain: resolvers append their search domains to it.
    fn forms(&self, name: &str) -> impl Iterator<Item = String> + use<> {
        let name = normalize(name);
        let below = (!name.contains('.') && !self.0.is_empty()).then(|| format!("{name}.{}", self.0));
        let is_name = !name.is_empty() && tailcfg::is_plain(&name);
        [Some(name), below].into_iter().flatten().filter(move |_| is_name)
    }
}

/// Clients compare names exactly, with queries in lower case.
pub(crate) fn normalize(name: &str) -> String {
    name.trim_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::DnsRecord;

    #[test]
    fn aliases_lead_to_records_or_to_nodes() {
        let address: IpAddr = "192.0.2.1".parse().unwrap();
        let record = |name: &str| DnsRecord { name: name.into(), kind: "A".into(), value: address };
        let aliases = [
            ("charts", "grafana.ts.example"),
            ("git.corp.example", "gitlab"),
            ("gitlab", "prod-1.ts.example"),
            ("outside", "example.com"),
            ("ping", "pong"),
            ("pong", "ping"),
        ];
        let names = DnsNames::of(&Settings {
            base_domain: "ts.example".into(),
            extra_records: vec![record("Grafana"), record("grafana.ts.example."), record("wiki.corp.example")],
            dns_aliases: aliases.map(|(alias, target)| (alias.to_owned(), target.to_owned())).into(),
            ..Settings::default()
        });
        let served: Vec<&str> = names.records.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(served, ["grafana", "grafana.ts.example", "wiki.corp.example", "charts", "charts.ts.example"]);
        assert_eq!(names.of_nodes.keys().collect::<Vec<_>>(), ["prod-1"]);
        assert_eq!(names.of_nodes["prod-1"], ["git.corp.example", "gitlab", "gitlab.ts.example"]);
        assert_eq!(names.unresolved, ["outside", "ping", "pong"]);
    }
}
