//! The DNS configuration as a function of the viewer.
//!
//! What follows from the settings is serialised once, and the extra records are also compressed once. A [`DnsView`] is
//! the little that depends on the viewer, so two configurations are compared without writing them.

use std::{collections::BTreeMap, fmt::Write, net::IpAddr, sync::Arc};

use ::policy::NextDns;
use imbl::OrdMap;
use ipnet::IpNet;
use state_machine::{DnsNames, NodeId, Settings, State};
use tailcfg::{DnsConfig, DnsRecord};

use crate::{
    SharedChunk,
    atlas::Viewer,
    dns,
    field_inputs::FieldInputs,
    fields::Field,
    node::{self, RenderedNode},
    wire::{FrameBuilder, SharedBytes, to_bytes},
};

/// What all viewers share.
#[derive(PartialEq, Eq)]
pub(crate) struct SharedDns {
    servers: DnsConfig,
    servers_json: SharedBytes,
    has_next_dns: bool,
    /// Records with fixed addresses.
    records: Arc<SharedChunk>,
    /// The name of a node → its aliases.
    aliases: BTreeMap<String, Arc<Vec<String>>>,
    /// The zone of the nodes' names, with a leading dot.
    own_zone: Option<String>,
    /// Whether a node is told that it may have certificates for its own name.
    own_names: bool,
}

impl SharedDns {
    pub fn of(settings: &Settings) -> SharedDns {
        let (servers, names) = (dns::config(settings), DnsNames::of(settings));
        let lists = [&servers.resolvers, &servers.fallback_resolvers].into_iter().chain(servers.routes.values());
        let has_next_dns = lists.flatten().any(|resolver| NextDns::is_resolver(&resolver.addr));
        let records = names.records.iter().map(|(name, address)| to_bytes(&DnsRecord::new(name, *address)));
        SharedDns {
            servers_json: to_bytes(&servers),
            servers,
            has_next_dns,
            records: SharedChunk::new(records.collect()),
            aliases: names.of_nodes.into_iter().map(|(node, aliases)| (node, Arc::new(aliases))).collect(),
            own_zone: dns::own_zone(settings).map(|zone| format!(".{zone}")),
            own_names: !settings.node_certificates.is_off(),
        }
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
}

/// The configuration of one viewer.
#[derive(PartialEq, Eq)]
pub(crate) struct DnsView<'a> {
    shared: &'a Arc<SharedDns>,
    next_dns_profile: Option<&'a str>,
    /// Parameters for the URL of NextDNS, or none.
    next_dns_device: Vec<(&'static str, String)>,
    /// The aliases of the viewer and of its peers, with the addresses that it sees.
    aliases: Vec<(&'a str, IpAddr)>,
    certificate_name: Option<&'a str>,
}

impl Field for DnsField {
    type Value<'a> = DnsView<'a>;

    fn of(inputs: &FieldInputs, class: &Viewer) -> Self {
        DnsField {
            shared: inputs.shared.dns.clone(),
            alias_targets: inputs.alias_targets.clone(),
            is_target_seen: inputs.alias_targets.iter().map(|target| class.sees_class(target.class)).collect(),
        }
    }

    fn value<'a>(&'a self, viewer: &'a RenderedNode) -> DnsView<'a> {
        let shared = &self.shared;
        let mut aliases = Vec::new();
        for (target, is_seen) in self.alias_targets.iter().zip(&self.is_target_seen) {
            let addresses = &target.addresses[usize::from(viewer.facts.hides_ipv4)];
            for alias in target.aliases.iter().filter(|_| *is_seen || target.node == viewer.row.id) {
                aliases.extend(addresses.iter().map(|address| (alias.as_str(), address.addr())));
            }
        }
        let next_dns = shared.has_next_dns.then(|| NextDns::of(&viewer.facts.attributes));
        let has_device = next_dns.is_some_and(|next_dns| next_dns.device_info);
        DnsView {
            shared,
            next_dns_profile: next_dns.and_then(|next_dns| next_dns.profile),
            next_dns_device: if has_device { device_parameters(&viewer.row) } else { Vec::new() },
            aliases,
            certificate_name: shared.own_names.then(|| viewer.facts.name.trim_end_matches('.')),
        }
    }

    fn write(view: DnsView<'_>, frame: &mut FrameBuilder) {
        view.write(frame);
    }
}

impl DnsView<'_> {
    fn write(&self, frame: &mut FrameBuilder) {
        let shared = self.shared;
        let own = DnsConfig {
            cert_domains: self.certificate_name.map(str::to_owned).into_iter().collect(),
            exit_node_filtered_set: self.hidden_from_exit_users(shared),
            ..DnsConfig::default()
        };
        let (servers, own) = (self.servers_json(shared), to_bytes(&own));
        let objects = [&servers, &own].map(|object| &object[1..object.len() - 1]);
        let fields = objects.into_iter().filter(|fields| !fields.is_empty()).collect::<Vec<_>>().join(&b',');
        frame.page("DNSConfig", b"{");
        frame.text(&fields);
        let has_records = shared.records.json_bytes() > 0;
        if has_records || !self.aliases.is_empty() {
            frame.text(if fields.is_empty() { b"\"ExtraRecords\":[" } else { b",\"ExtraRecords\":[" });
            frame.chunk(&shared.records);
            for (at, (name, address)) in self.aliases.iter().enumerate() {
                frame.text(if has_records || at > 0 { b"," } else { b"" });
                frame.text(&to_bytes(&DnsRecord::new(name, *address)));
            }
            frame.text(b"]");
        }
        frame.text(b"}");
    }

    /// An exit node may see nodes that the policy hides from its users, so it answers neither their names nor their
    /// aliases for them.
    fn hidden_from_exit_users(&self, shared: &SharedDns) -> Vec<String> {
        let is_in_zone = |name: &str| shared.own_zone.as_ref().is_some_and(|zone| name.ends_with(zone));
        let aliases = self.aliases.iter().map(|(name, _)| *name).filter(|name| !is_in_zone(name));
        let mut names: Vec<String> = shared.own_zone.as_deref().into_iter().chain(aliases).map(str::to_owned).collect();
        names.dedup();
        names
    }

    fn servers_json(&self, shared: &SharedDns) -> SharedBytes {
        if self.next_dns_profile.is_none() && self.next_dns_device.is_empty() {
            return shared.servers_json.clone();
        }
        let mut servers = shared.servers.clone();
        let lists =
            [&mut servers.resolvers, &mut servers.fallback_resolvers].into_iter().chain(servers.routes.values_mut());
        for resolver in lists.flatten().filter(|resolver| NextDns::is_resolver(&resolver.addr)) {
            resolver.addr = next_dns_url(&resolver.addr, self.next_dns_profile, &self.next_dns_device);
        }
        to_bytes(&servers)
    }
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

/// `application/x-www-form-urlencoded`.
fn escape_query(text: &str) -> String {
    let mut escaped = String::new();
    for byte in text.bytes() {
        match byte {
            b' ' => escaped.push('+'),
            _ if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) => escaped.push(char::from(byte)),
            _ => _ = write!(escaped, "%{byte:02X}"),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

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
