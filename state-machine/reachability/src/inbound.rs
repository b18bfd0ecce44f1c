//! A node's packet filter and SSH rules, read as its client reads them (`wgengine/filter`, `ssh/tailssh`).

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use policy::{
    Capabilities, CompiledPolicy, FilterRule, PolicyPorts, Ranges, RuleExplanation, RuleId, SourceList, SshRule,
};

use super::{delivery::Packet, network::union};

pub(super) const ICMP: u8 = 1;
pub(super) const TCP: u8 = 6;
pub(super) const UDP: u8 = 17;
pub(super) const ICMPV6: u8 = 58;

/// A rule for these addresses lets its sources send DNS queries to an app connector. No packet has them as destination.
const DNS_MARKERS: [&str; 2] = ["0.0.0.0", "2000::"];

/// What a node accepts.
#[derive(Default, PartialEq)]
pub(super) struct Inbound {
    pub rules: Vec<InboundRule>,
    pub ssh: Arc<[SshRule]>,
    /// For each of `ssh`, from [`FilterReader::by_rule`].
    pub ssh_origins: Vec<RuleId>,
}

/// A rule of a packet filter.
#[derive(Clone, PartialEq)]
pub(super) struct InboundRule {
    /// From [`FilterReader::by_rule`].
    pub origin: Option<RuleId>,
    pub sources: Arc<Ranges>,
    /// Each service with the destinations where it is allowed.
    pub allows: Vec<(Service, Ranges)>,
}

/// What a rule allows at a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    /// Without a protocol: TCP and UDP.
    Ports { protocol: Option<u8>, ports: PolicyPorts },
    /// One value of a capability as JSON, or an empty text.
    App { name: String, value: String },
}

/// Reads filters. Nodes share their long lists of sources, so each is read once.
#[derive(Default)]
pub(super) struct FilterReader {
    /// By the list's address in memory, which holding the list keeps from being used again.
    sources: BTreeMap<usize, (Arc<SourceList>, Arc<Ranges>)>,
    is_by_rule: bool,
}

impl FilterReader {
    /// Keeps apart what comes from different rules of the policy.
    pub fn by_rule() -> FilterReader {
        FilterReader { is_by_rule: true, ..FilterReader::default() }
    }

    pub fn inbound(&mut self, compiled: &CompiledPolicy, node: u64) -> Inbound {
        let (ssh_origins, ssh) = match self.is_by_rule {
            true => {
                let (origins, rules): (_, Vec<_>) = compiled.ssh_by_rule(node).into_iter().unzip();
                (origins, rules.into())
            }
            false => (Vec::new(), compiled.ssh(node)),
        };
        Inbound { rules: self.filter(compiled, node), ssh, ssh_origins }
    }

    pub fn filter(&mut self, compiled: &CompiledPolicy, node: u64) -> Vec<InboundRule> {
        if !self.is_by_rule {
            return compiled.filter(node).iter().map(|rule| self.rule(rule)).collect();
        }
        let mut rules = Vec::new();
        for (origin, part) in compiled.filter_by_rule(node) {
            rules.extend(part.iter().map(|rule| InboundRule { origin: Some(origin), ..self.rule(rule) }));
        }
        rules
    }

    /// The rules of the policy by which a node's filter accepts a packet.
    pub fn accepting(&mut self, compiled: &CompiledPolicy, node: u64, packet: Packet) -> Vec<RuleExplanation> {
        let protocols = packet.protocols();
        let mut rules = compiled.filter_by_rule(node);
        rules.retain(|(_, filter)| {
            filter.iter().map(|rule| self.rule(rule)).any(|rule| {
                protocols.iter().any(|protocol| rule.accepts(packet.from, packet.to, *protocol, packet.port))
            })
        });
        rules.into_iter().map(|(rule, _)| compiled.describe(rule).0).collect()
    }

    pub fn rule(&mut self, rule: &FilterRule) -> InboundRule {
        let mut allows: BTreeMap<Service, Vec<Ranges>> = BTreeMap::new();
        let sources = match rule {
            FilterRule::Network { sources, destinations, protocol } => {
                for (word, ports) in destinations.iter().filter(|(word, _)| !DNS_MARKERS.contains(&word.as_str())) {
                    let service = Service::Ports { protocol: *protocol, ports: *ports };
                    allows.entry(service).or_default().push(Ranges::of_words(std::slice::from_ref(word)));
                }
                sources
            }
            FilterRule::Application { sources, destinations, capabilities } => {
                for (name, value) in named_values(capabilities) {
                    allows.entry(Service::App { name, value }).or_default().push(Ranges::of(destinations));
                }
                sources
            }
        };
        let read = || (sources.clone(), Arc::new(sources.ranges()));
        InboundRule {
            origin: None,
            sources: self.sources.entry(Arc::as_ptr(sources).addr()).or_insert_with(read).1.clone(),
            allows: allows.into_iter().map(|(service, destinations)| (service, union(destinations))).collect(),
        }
    }
}

/// Each name with each of its values as JSON; with an empty text if it has none.
pub(super) fn named_values(capabilities: &Capabilities) -> impl Iterator<Item = (String, String)> + '_ {
    capabilities.iter().flat_map(|(name, values)| {
        let values = values.iter().map(ToString::to_string).chain(values.is_empty().then(String::new));
        values.map(move |value| (name.clone(), value))
    })
}

impl InboundRule {
    /// The names of the capabilities that it gives one address at another.
    pub fn capabilities(&self, from: IpAddr, to: IpAddr) -> impl Iterator<Item = &String> {
        self.allows.iter().filter_map(move |(service, at)| match service {
            Service::App { name, .. } if self.sources.contains(from) && at.contains(to) => Some(name),
            _ => None,
        })
    }

    /// Whether it lets such a packet in. Without a port: to any port.
    pub fn accepts(&self, from: IpAddr, to: IpAddr, protocol: u8, port: Option<u16>) -> bool {
        let allows = |(service, at): &(Service, Ranges)| service.accepts(protocol, port) && at.contains(to);
        self.sources.contains(from) && self.allows.iter().any(allows)
    }
}

impl Service {
    /// Whether it includes such packets. Clients accept ICMP by every rule, whatever its protocol and ports.
    pub fn accepts(&self, asked: u8, port: Option<u16>) -> bool {
        let Service::Ports { protocol, ports } = self else { return false };
        let is_meant = protocol.map_or(matches!(asked, TCP | UDP), |protocol| protocol == asked);
        matches!(asked, ICMP | ICMPV6) || (is_meant && port.is_none_or(|port| ports.contains(port)))
    }
}

/// The rule that decides a login as `user`, if it allows it. `*` is a user whom no rule names.
pub(super) fn ssh_login<'a>(mut rules: impl Iterator<Item = &'a SshRule>, user: &str) -> Option<&'a SshRule> {
    // Such a rule is sent as a rejection, which clients apply to all users.
    let rejects = |rule: &SshRule| rule.enforce_recorder && rule.recorders.is_empty();
    rules.find(|rule| rejects(rule) || rule.allows_login_as(user)).filter(|rule| !rejects(rule))
}
