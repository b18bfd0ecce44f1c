//! The DNS configuration as a function of the viewer.
//!
//! What follows from the settings is serialised once, and the extra records are also compressed once. A [`DnsView`] is
//! the little that depends on the viewer, so two configurations are compared without writing them.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, OnceLock},
};

use ::policy::NextDns;
use imbl::OrdMap;
use ipnet::IpNet;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use state_machine::{DnsNames, NodeId, ServerName, Settings, State};
use tailcfg::{DnsConfig, DnsRecord};

use crate::{
    SharedChunk,
    atlas::Viewer,
    connectors::{self, AppRoute},
    dns,
    field_inputs::FieldInputs,
    fields::{Field, NotCompared},
    node::{self, RenderedNode},
    services::AccessibleServices,
    wire::{FrameBuilder, ListBuilder, fields_of, to_bytes},
};

/// What all viewers share.
#[derive(PartialEq, Eq)]
pub(crate) struct SharedDns {
    servers: DnsConfig,
    /// The names of records that need a route of their own, unless they are in the domain of an app.
    unrouted: Vec<String>,
    /// The fields of `servers`, with those routes.
    servers_json: Arc<SharedChunk>,
    /// Without its addresses, which few viewers get.
    server: Option<ServerName>,
    base_domain: String,
    has_next_dns: bool,
    /// Records with fixed addresses.
    records: Arc<SharedChunk>,
    /// The name of a node or service → its aliases.
    aliases: BTreeMap<String, Arc<Vec<String>>>,
    /// The zone of the nodes' names, with a leading dot.
    own_zone: Option<String>,
    /// Whether a node is told that it may have certificates for its own name.
    own_names: bool,
}

impl SharedDns {
    pub fn of(settings: &Settings) -> SharedDns {
        let (servers, mut names) = (dns::config(settings), DnsNames::of(settings));
        names.records.sort_by_key(|(_, address)| address.is_ipv4());
        let lists = [&servers.resolvers, &servers.fallback_resolvers].into_iter().chain(servers.routes.values());
        let has_next_dns = lists.flatten().any(|resolver| NextDns::is_resolver(&resolver.addr));
        let records = names.records.iter().map(|(name, address)| to_bytes(&DnsRecord::new(name, *address)));
        let server = ServerName::of(settings, std::iter::empty());
        let unrouted = names.records.iter().map(|(name, _)| name.clone());
        let unrouted = Vec::from_iter(unrouted.filter(|name| dns::lacks_route(&servers, name, server.as_ref())));
        SharedDns {
            servers_json: fields_chunk(&with_routes(servers.clone(), unrouted.iter().map(String::as_str))),
            unrouted,
            server,
            base_domain: settings.base_domain.trim_matches('.').to_owned(),
            servers,
            has_next_dns,
            records: SharedChunk::new(records.collect()),
            aliases: names.of_nodes.into_iter().map(|(node, aliases)| (node, Arc::new(aliases))).collect(),
            own_zone: dns::own_zone(settings).map(|zone| format!(".{zone}")),
            own_names: !settings.node_certificates.is_off(),
        }
    }

    /// The name of a node or service with this label, without a dot at its end.
    pub fn full_name(&self, label: &str) -> String {
        if self.base_domain.is_empty() { label.to_owned() } else { format!("{label}.{}", self.base_domain) }
    }

    pub fn aliases_of(&self, label: &str) -> &[String] {
        self.aliases.get(label).map_or(&[], |aliases| aliases)
    }

    /// Whether a name is in the zone of the nodes' names.
    pub fn is_in_zone(&self, name: &str) -> bool {
        self.own_zone.as_ref().is_some_and(|zone| name.ends_with(zone))
    }

    /// The nodes that have aliases, by id.
    pub fn targets(&self, state: &State, nodes: &OrdMap<NodeId, Arc<RenderedNode>>) -> Vec<AliasTarget> {
        let target = |(name, aliases): (&String, &Arc<Vec<String>>)| {
            let RenderedNode { row, facts, .. } = &**nodes.get(&state.node_by_name(name)?.id)?;
            let addresses = [facts.hides_ipv4, true].map(|only_ipv6| node::addresses(row, only_ipv6));
            Some(AliasTarget { node: row.id, class: facts.class, aliases: aliases.clone(), addresses })
        };
        let mut targets: Vec<AliasTarget> = self.aliases.iter().filter_map(target).collect();
        targets.sort_by_key(|target| target.node);
        targets
    }
}

/// A node that has aliases.
#[derive(PartialEq, Eq)]
pub(crate) struct AliasTarget {
    node: NodeId,
    class: u32,
    aliases: Arc<Vec<String>>,
    /// For viewers with IPv4, and for those without.
    addresses: [Vec<IpNet>; 2],
}

/// `DNSConfig`.
#[derive(PartialEq)]
pub(crate) struct DnsField {
    shared: Arc<SharedDns>,
    alias_targets: Arc<Vec<AliasTarget>>,
    /// For each of them, whether the class sees it.
    is_target_seen: Vec<bool>,
    services: Arc<AccessibleServices>,
    apps: Vec<AppRoute>,
    /// Present if it is in the domain of one of the apps.
    server: Option<ServerName>,
    /// The shared resolvers and routes with those of the apps, rendered on demand.
    servers_json: NotCompared<OnceLock<Arc<SharedChunk>>>,
}

/// The configuration of one viewer.
#[derive(PartialEq)]
pub(crate) struct DnsView<'a> {
    apps: &'a [AppRoute],
    server: Option<&'a ServerName>,
    service_records: &'a Arc<SharedChunk>,
    /// Both follow from the other fields.
    service_names_outside_zone: NotCompared<&'a [String]>,
    servers_json: NotCompared<&'a OnceLock<Arc<SharedChunk>>>,
    shared: &'a Arc<SharedDns>,
    next_dns_profile: Option<&'a str>,
    /// Parameters for the URL of NextDNS, or none.
    next_dns_device: Vec<(&'static str, String)>,
    /// The aliases of the viewer and of its peers, with the addresses that it sees.
    aliases: Vec<(&'a str, IpAddr)>,
    /// Its own name, then those of the services that it hosts.
    certificate_names: Vec<String>,
}

impl Field for DnsField {
    type Value<'a> = DnsView<'a>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        let apps = connectors::apps_of(inputs, class);
        let is_in_app =
            |server: &&ServerName| apps.iter().flat_map(|it| &it.app.domains).any(|it| server.is_within(it));
        DnsField {
            server: inputs.shared.server_name.as_ref().filter(is_in_app).cloned(),
            shared: inputs.shared.dns.clone(),
            alias_targets: inputs.alias_targets.clone(),
            is_target_seen: inputs.alias_targets.iter().map(|target| class.sees_class(target.class)).collect(),
            services: inputs.services_of(class),
            apps,
            servers_json: NotCompared::default(),
        }
    }

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> DnsView<'a> {
        let shared = &self.shared;
        let mut aliases = Vec::new();
        for (target, is_seen) in self.alias_targets.iter().zip(&self.is_target_seen) {
            let addresses = &target.addresses[usize::from(viewer.facts.hides_ipv4)];
            for alias in target.aliases.iter().filter(|_| *is_seen || target.node == viewer.row.id) {
                aliases.extend(addresses.iter().rev().map(|address| (alias.as_str(), address.addr())));
            }
        }
        let next_dns = shared.has_next_dns.then(|| NextDns::of(&viewer.facts.attributes));
        let has_device = next_dns.is_some_and(|next_dns| next_dns.device_info);
        let mut certificate_names = Vec::new();
        if shared.own_names {
            certificate_names.push(viewer.facts.name.trim_end_matches('.').to_owned());
            certificate_names.extend(viewer.facts.hosted.iter().map(|hosted| shared.full_name(hosted.service.label())));
        }
        DnsView {
            apps: &self.apps,
            server: self.server.as_ref(),
            service_records: &self.services.records,
            service_names_outside_zone: NotCompared(&self.services.names_outside_zone),
            servers_json: NotCompared(&self.servers_json.0),
            shared,
            next_dns_profile: next_dns.and_then(|next_dns| next_dns.profile),
            next_dns_device: if has_device { device_parameters(&viewer.row) } else { Vec::new() },
            aliases,
            certificate_names,
        }
    }

    fn write(view: DnsView<'_>, frame: &mut FrameBuilder) {
        view.write(frame);
    }
}

impl DnsView<'_> {
    fn write(&self, frame: &mut FrameBuilder) {
        frame.page("DNSConfig", b"{");
        frame.body(&self.servers_json());
        frame.body(&fields_chunk(&DnsConfig {
            cert_domains: self.certificate_names.clone(),
            exit_node_filtered_set: self.hidden_from_exit_users(),
            ..DnsConfig::default()
        }));
        let mut records = ListBuilder::new(frame, "ExtraRecords");
        records.chunk(&self.shared.records);
        records.chunk(self.service_records);
        self.aliases.iter().for_each(|(name, address)| records.item(&to_bytes(&DnsRecord::new(name, *address))));
        if let Some(ServerName { host, addresses, .. }) = self.server {
            addresses.iter().for_each(|address| records.item(&to_bytes(&DnsRecord::new(host, *address))));
        }
        records.finish();
        frame.text(b"}");
    }

    /// An exit node may see nodes and services that the policy hides from its users, so it answers neither their names
    /// nor their aliases for them.
    fn hidden_from_exit_users(&self) -> Vec<String> {
        let services = self.service_names_outside_zone.0.iter().map(String::as_str);
        let aliases = self.aliases.iter().map(|(name, _)| *name).filter(|name| !self.shared.is_in_zone(name));
        let zone = self.shared.own_zone.as_deref().into_iter();
        let mut names: Vec<String> = zone.chain(services).chain(aliases).map(str::to_owned).collect();
        names.dedup();
        names
    }

    fn servers_json(&self) -> Arc<SharedChunk> {
        let SharedDns { servers, unrouted, server, .. } = &**self.shared;
        let lacks_route = |servers: &DnsConfig, name: &str| dns::lacks_route(servers, name, server.as_ref());
        let with_apps = |own_names: &[&str]| {
            let mut servers = servers.clone();
            connectors::add_routes(&mut servers.routes, self.apps, self.server);
            let names = unrouted.iter().map(String::as_str).chain(own_names.iter().copied());
            let names = Vec::from_iter(names.filter(|name| lacks_route(&servers, name)));
            with_routes(servers, names.into_iter())
        };
        let services = self.service_names_outside_zone.0.iter().map(String::as_str);
        let own_names = services.chain(self.aliases.iter().map(|(name, _)| *name));
        let own_names = Vec::from_iter(own_names.filter(|name| lacks_route(servers, name)));
        if self.next_dns_profile.is_none() && self.next_dns_device.is_empty() && own_names.is_empty() {
            return match self.apps.is_empty() {
                true => self.shared.servers_json.clone(),
                false => self.servers_json.0.get_or_init(|| fields_chunk(&with_apps(&[]))).clone(),
            };
        }
        let mut servers = with_apps(&own_names);
        let lists =
            [&mut servers.resolvers, &mut servers.fallback_resolvers].into_iter().chain(servers.routes.values_mut());
        for resolver in lists.flatten().filter(|resolver| NextDns::is_resolver(&resolver.addr)) {
            resolver.addr = next_dns_url(&resolver.addr, self.next_dns_profile, &self.next_dns_device);
        }
        fields_chunk(&servers)
    }
}

/// A route without resolvers makes the client answer from its records.
fn with_routes<'a>(mut config: DnsConfig, names: impl Iterator<Item = &'a str>) -> DnsConfig {
    config.routes.extend(names.map(|name| (name.to_owned(), Vec::new())));
    config
}

fn fields_chunk(config: &DnsConfig) -> Arc<SharedChunk> {
    SharedChunk::new(vec![fields_of(&to_bytes(config)).into()])
}

/// The parameters by which NextDNS tells devices apart in its logs; Headscale sends the same.
fn device_parameters(node: &state_machine::Node) -> Vec<(&'static str, String)> {
    let address = node.ipv4.map(IpAddr::from).or(node.ipv6.map(IpAddr::from));
    let names = [("device_model", node.hostinfo.os.clone()), ("device_name", node.hostname.clone())];
    address.map(|address| ("device_ip", address.to_string())).into_iter().chain(names).collect()
}

/// A profile replaces the path and the parameters of the configured URL.
fn next_dns_url(configured: &str, profile: Option<&str>, device: &[(&str, String)]) -> String {
    let url = profile.map_or_else(|| configured.to_owned(), |profile| format!("{}/{profile}", NextDns::URL));
    if device.is_empty() {
        return url;
    }
    let (path, query) = url.split_once('?').unwrap_or((&url, ""));
    let is_kept =
        |pair: &&str| !pair.is_empty() && !device.iter().any(|(name, _)| pair.split('=').next() == Some(*name));
    let own = device.iter().map(|(name, value)| format!("{name}={}", escape_query(value)));
    let mut pairs: Vec<String> = query.split('&').filter(is_kept).map(str::to_owned).chain(own).collect();
    pairs.sort();
    format!("{path}?{}", pairs.join("&"))
}

/// As Go's `url.QueryEscape`. `form_urlencoded` differs from it in `*` and `~`.
fn escape_query(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b' ');
    utf8_percent_encode(text, ESCAPED).to_string().replace(' ', "+")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_parameter_is_escaped_as_go_does() {
        // One character in 61 is enough to meet every byte that UTF-8 has.
        for character in ('\0'..'\u{800}').chain(('\u{800}'..=char::MAX).step_by(61)) {
            let text = character.to_string();
            let expected = match character {
                ' ' => "+".to_owned(),
                _ if character.is_ascii_alphanumeric() || "-_.~".contains(character) => text.clone(),
                _ => text.bytes().map(|byte| format!("%{byte:02X}")).collect(),
            };
            assert_eq!(escape_query(&text), expected);
        }
    }

    #[test]
    fn the_url_of_next_dns_names_the_profile_and_the_device() {
        let configured = "https://dns.nextdns.io/aa11?x=1&device_name=old";
        let device = [("device_ip", "fd7a::1".to_owned()), ("device_name", "Ann's \"Mac\" & é".to_owned())];
        let parameters = "device_ip=fd7a%3A%3A1&device_name=Ann%27s+%22Mac%22+%26+%C3%A9";
        assert_eq!(next_dns_url(configured, None, &[]), configured);
        assert_eq!(next_dns_url(configured, Some("bb22"), &[]), "https://dns.nextdns.io/bb22");
        assert_eq!(next_dns_url(configured, None, &device), format!("https://dns.nextdns.io/aa11?{parameters}&x=1"));
        assert_eq!(
            next_dns_url(configured, Some("bb22"), &device),
            format!("https://dns.nextdns.io/bb22?{parameters}")
        );
        assert!(!NextDns::is_resolver("https://dns.nextdns.io.example/aa11"));
    }
}
