//! Packet filters: the rules, reduced to what concerns one node.
//!
//! Nodes of a class share a template. Only their own addresses differ.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use ipnet::IpNet;
use serde_json::Value;

use super::{
    classes::{ClassKey, HostedService},
    connectors::{DNS_PORT, opens_resolver},
    indexed::{AliasId, Destination, IndexedDocument, IndexedRule, IndexedTarget},
    relations::ClassRelations,
    sources::{SourceList, internet_words, word_of},
};
use crate::{language::ports::PolicyPorts, prefixes::Prefixes, ranges::Ranges, tailnet::PolicyNode};

/// Lets a node receive files from a peer with Taildrop (`tailcfg.PeerCapabilityFileSharingSend`).
pub const FILE_SEND: &str = "https://tailscale.com/cap/file-send";
/// Lets a node offer a peer as the target of files (`tailcfg.PeerCapabilityFileSharingTarget`).
pub(crate) const FILE_SHARING_TARGET: &str = "https://tailscale.com/cap/file-sharing-target";

/// A connector answers the queries of peers that its filter allows to reach the DNS port of these addresses over TCP
/// (`ipnlocal/peerapi.go`, `offersExitNodeOrAppConnectorAndPeerHasAutogroupInternet`).
const RESOLVER_PROBES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::new(0x2000, 0, 0, 0, 0, 0, 0, 0))];

/// Capabilities that the other end must get as well (`tailcfg.PeerCapabilityTaildriveSharer`, `…RelayTarget`).
pub(crate) const COUNTERPARTS: [(&str, &str); 3] = [
    ("tailscale.com/cap/drive", "tailscale.com/cap/drive-sharer"),
    ("tailscale.com/cap/relay", "tailscale.com/cap/relay-target"),
    (FILE_SEND, FILE_SHARING_TARGET),
];

/// Capability → values.
pub type Capabilities = BTreeMap<String, Vec<Value>>;

/// A rule in the filter of a node.
#[derive(Clone, Debug, PartialEq)]
pub enum FilterRule {
    /// Packets of these sources may reach these ports.
    Network {
        sources: Arc<SourceList>,
        /// `*`, an address, a prefix or `first-last`, and ports.
        destinations: Vec<(String, PolicyPorts)>,
        /// `None`: TCP, UDP and both ICMPs.
        protocol: Option<u8>,
    },
    /// Grants the sources capabilities for applications at these addresses.
    Application { sources: Arc<SourceList>, destinations: Vec<IpNet>, capabilities: Arc<Capabilities> },
}

/// The filter of a class.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FilterTemplate {
    pub(crate) rules: Vec<TemplateRule>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TemplateRule {
    Network { sources: Arc<SourceList>, entries: Vec<(DestinationTemplate, PolicyPorts)>, protocol: Option<u8> },
    Application { sources: Arc<SourceList>, entries: Vec<DestinationTemplate>, capabilities: Arc<Capabilities> },
}

/// A destination before the node is known.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DestinationTemplate {
    Anything,
    Internet,
    /// The node's own addresses.
    Mine,
    /// An address, a prefix or a range that leads to the node.
    Net(IpNet),
    /// Those of the prefixes that contain an address of the node.
    NetsOfMine(Prefixes),
    /// The node's own addresses inside the prefixes.
    MineIn(Prefixes),
}

/// Builds templates.
pub(crate) struct FilterBuilder<'a> {
    pub program: &'a IndexedDocument,
    pub table: &'a ClassRelations,
    /// Renders a source set.
    pub sources: &'a dyn Fn(usize) -> Arc<SourceList>,
}

/// The position of a rule: the index of its rule in the document, and an offset.
pub(crate) type RulePosition = (usize, usize);

#[derive(Default)]
struct FilterDraft {
    rules: BTreeMap<RulePosition, TemplateRule>,
    /// Source set and protocol → position.
    places: BTreeMap<(usize, Option<u8>), RulePosition>,
    /// The source sets that may already use the resolver of a connector.
    resolving: BTreeSet<usize>,
    /// By alias, because many rules may name one long list.
    sets: BTreeMap<AliasId, Vec<DestinationTemplate>>,
}

/// Offsets for the rules that follow from one rule of the document. Traffic comes first, protocol by protocol.
const RESOLVER_RULE_AT: usize = 1 << 19;
const APPLICATION_RULES_AT: usize = 1 << 20;
const OWN_NODE_RULES_AT: usize = 2 << 20;

impl FilterBuilder<'_> {
    /// What the rules with these indexes put into the filter of a class.
    pub fn template(&self, class: usize, role: &ClassKey, numbers: impl Iterator<Item = usize>) -> FilterTemplate {
        let mut draft = FilterDraft::default();
        for number in numbers {
            let (rule, relation) = (&self.program.rules[number], &self.table.rules[number]);
            let app = self.program.app(rule);
            if relation.reached.contains(class) {
                self.inbound(&mut draft, number, app, relation.source_set, role);
            }
            if let Some(looking_back) = relation.target_set.filter(|_| relation.sources.contains(class)) {
                let mine = entries_of_source(rule, role);
                self.add_counterpart_rules(&mut draft, (number, APPLICATION_RULES_AT + 1), app, looking_back, &mine);
            }
            if let Some(own) = self.table.own_set(relation, class, role) {
                self.of_own_nodes(&mut draft, number, app, own, role);
            }
            if let Some(own) =
                relation.own_target_sets.get(&role.user).filter(|_| !role.tagged && relation.sources.contains(class))
            {
                let at = (number, OWN_NODE_RULES_AT + APPLICATION_RULES_AT + 1);
                self.add_counterpart_rules(&mut draft, at, app, *own, &[DestinationTemplate::Mine]);
            }
        }
        FilterTemplate { rules: draft.rules.into_values().collect() }
    }

    fn inbound(
        &self,
        draft: &mut FilterDraft,
        number: usize,
        app: Option<&Arc<Capabilities>>,
        set: usize,
        role: &ClassKey,
    ) {
        let rule = &self.program.rules[number];
        let is_empty = self.table.source_sets[set].is_empty();
        let mut named = Vec::new();
        for target in rule.targets.iter().filter(|_| !is_empty && !rule.traffic.is_empty()) {
            let mut entries = entries_of_target(draft, target, role, rule.via.is_some());
            match rule.via {
                None => entries.extend(service_entries(target, role)),
                Some(_) => entries = entries.into_iter().flat_map(|entry| without_services(entry, role)).collect(),
            }
            named.extend(entries.into_iter().map(|entry| (entry, &target.ports)));
        }
        for (traffic, (_, at)) in rule.traffic.iter().zip(rule_positions(number, rule, false)) {
            let mut entries = Vec::new();
            for (entry, ports) in &named {
                let ports = if ports.is_empty() { &traffic.ports } else { ports };
                entries.extend(ports.iter().map(|ports| (entry.clone(), *ports)));
            }
            self.network(draft, role, at, set, entries, traffic.protocol);
        }
        if !is_empty && opens_resolver(rule, role) && draft.resolving.insert(set) {
            let port = PolicyPorts { first: DNS_PORT, last: DNS_PORT };
            let entries = RESOLVER_PROBES.map(|address| (DestinationTemplate::Net(address.into()), port));
            let at = RESOLVER_RULE_AT + if rule.own_first { OWN_NODE_RULES_AT } else { 0 };
            self.network(draft, role, (number, at), set, entries.into(), Some(6));
        }
        // Capabilities are also granted to sources that match no node yet, but not where a rule has no sources.
        let names_sources = self.program.written(rule).is_some_and(|written| !written.sources.is_empty());
        if let Some(app) = app.filter(|_| names_sources) {
            let entries = rule.targets.iter().flat_map(|target| app_entries(target, role)).collect();
            self.application(draft, (number, APPLICATION_RULES_AT), set, entries, app.clone());
        }
    }

    fn of_own_nodes(
        &self,
        draft: &mut FilterDraft,
        number: usize,
        app: Option<&Arc<Capabilities>>,
        set: usize,
        role: &ClassKey,
    ) {
        let rule = &self.program.rules[number];
        for (traffic, (_, at)) in rule.traffic.iter().zip(rule_positions(number, rule, true)) {
            let own = rule.targets.iter().filter(|target| target.what == Destination::Own);
            let ports = own.flat_map(|target| if target.ports.is_empty() { &traffic.ports } else { &target.ports });
            self.network(
                draft,
                role,
                at,
                set,
                ports.map(|ports| (DestinationTemplate::Mine, *ports)).collect(),
                traffic.protocol,
            );
        }
        if let Some(app) = app {
            let at = OWN_NODE_RULES_AT + APPLICATION_RULES_AT;
            self.application(draft, (number, at), set, vec![DestinationTemplate::Mine], app.clone());
        }
    }

    /// Rules with equal sources and protocol are merged, at the position of the first of them. That one counts even if
    /// it does not concern the node.
    fn network(
        &self,
        draft: &mut FilterDraft,
        role: &ClassKey,
        here: RulePosition,
        set: usize,
        entries: Vec<(DestinationTemplate, PolicyPorts)>,
        protocol: Option<u8>,
    ) {
        if entries.is_empty() {
            return;
        }
        let first = || self.table.first_of(set, protocol, role).map_or(here, |first| first.min(here));
        let at = *draft.places.entry((set, protocol)).or_insert_with(first);
        match draft.rules.get_mut(&at) {
            Some(TemplateRule::Network { entries: before, .. }) => before.extend(entries),
            _ => _ = draft.rules.insert(at, TemplateRule::Network { sources: (self.sources)(set), entries, protocol }),
        }
    }

    fn application(
        &self,
        draft: &mut FilterDraft,
        at: RulePosition,
        set: usize,
        entries: Vec<DestinationTemplate>,
        capabilities: Arc<Capabilities>,
    ) {
        if !entries.is_empty() {
            draft.rules.insert(at, TemplateRule::Application { sources: (self.sources)(set), entries, capabilities });
        }
    }

    fn add_counterpart_rules(
        &self,
        draft: &mut FilterDraft,
        at: RulePosition,
        app: Option<&Arc<Capabilities>>,
        set: usize,
        mine: &[DestinationTemplate],
    ) {
        if self.table.source_sets[set].is_empty() {
            return;
        }
        for (step, (name, counterpart)) in COUNTERPARTS.into_iter().enumerate() {
            if app.is_some_and(|app| app.contains_key(name)) {
                let capabilities = Arc::new(Capabilities::from([(counterpart.to_owned(), Vec::new())]));
                self.application(draft, (at.0, at.1 + step), set, mine.to_vec(), capabilities);
            }
        }
    }
}

/// The positions of the network rules of one rule: for all sources, or for the sources' own nodes.
pub(crate) fn rule_positions(
    number: usize,
    rule: &IndexedRule,
    own: bool,
) -> impl Iterator<Item = (Option<u8>, RulePosition)> {
    let base = if own != rule.own_first { OWN_NODE_RULES_AT } else { 0 };
    rule.traffic.iter().enumerate().map(move |(step, traffic)| (traffic.protocol, (number, base + step)))
}

fn entries_of_target(
    draft: &mut FilterDraft,
    target: &IndexedTarget,
    role: &ClassKey,
    via: bool,
) -> Vec<DestinationTemplate> {
    match &target.what {
        Destination::Anything => vec![DestinationTemplate::Anything],
        Destination::Internet if role.is_connector() || role.is_exit => {
            vec![DestinationTemplate::Internet]
        }
        Destination::Owners(word) if role.words.contains(*word) && !via => vec![DestinationTemplate::Mine],
        Destination::Nets(word, nets) => {
            let is_mine = role.words.contains(*word) && !via;
            match &nets[..] {
                [net] if is_mine => vec![DestinationTemplate::Net(*net)],
                _ if !role.is_router() => {
                    is_mine.then(|| DestinationTemplate::NetsOfMine(nets.clone())).into_iter().collect()
                }
                _ => {
                    let all = draft.sets.entry(*word).or_insert_with(|| entries_of_router(*word, nets, role));
                    all.iter()
                        .filter(|entry| is_mine || matches!(entry, DestinationTemplate::Net(_)))
                        .cloned()
                        .collect()
                }
            }
        }
        Destination::Internet | Destination::Owners(_) | Destination::Own => Vec::new(),
    }
}

/// The addresses of the hosted services that a target names. `*` needs none: it is sent as it is.
pub(super) fn service_entries(target: &IndexedTarget, role: &ClassKey) -> impl Iterator<Item = DestinationTemplate> {
    let is_named = |hosted: &HostedService, address: &IpAddr| match &target.what {
        Destination::Owners(word) => hosted.words.contains(*word),
        Destination::Nets(word, nets) => hosted.words.contains(*word) && nets.containing(*address).is_some(),
        Destination::Anything | Destination::Internet | Destination::Own => false,
    };
    let named = role
        .services
        .iter()
        .flat_map(move |hosted| hosted.service.addresses().filter(move |address| is_named(hosted, address)));
    named.map(|address| DestinationTemplate::Net(address.into()))
}

/// A rule with `via` leads through a router, so it must not open the services that the router hosts.
fn without_services(entry: DestinationTemplate, role: &ClassKey) -> Vec<DestinationTemplate> {
    let all = match &entry {
        DestinationTemplate::Anything => Ranges::of_words(&["*".to_owned()]),
        DestinationTemplate::Net(net) => Ranges::of(&[*net]),
        _ => return vec![entry],
    };
    let hosted = role.services.iter().flat_map(|hosted| hosted.service.addresses());
    let hosted: Vec<IpNet> = hosted.filter(|address| all.contains(*address)).map(IpNet::from).collect();
    match hosted.is_empty() {
        true => vec![entry],
        false => all.without(&Ranges::of(&hosted)).prefixes().into_iter().map(DestinationTemplate::Net).collect(),
    }
}

/// A prefix concerns a router whose route it overlaps. Which of the others has an address of the node depends on the node.
fn entries_of_router(word: AliasId, nets: &Prefixes, role: &ClassKey) -> Vec<DestinationTemplate> {
    let routed: Vec<IpNet> = role.routed(nets).collect();
    let others = || nets.iter().copied().filter(|net| routed.binary_search(net).is_err()).collect();
    let mine = role.words.contains(word).then(|| DestinationTemplate::NetsOfMine(others()));
    routed.into_iter().map(DestinationTemplate::Net).chain(mine).collect()
}

fn app_entries(target: &IndexedTarget, role: &ClassKey) -> Vec<DestinationTemplate> {
    let mut entries = match &target.what {
        Destination::Anything => {
            let hosted = role.services.iter().flat_map(|hosted| hosted.service.addresses());
            hosted.map(|address| DestinationTemplate::Net(address.into())).chain([DestinationTemplate::Mine]).collect()
        }
        Destination::Owners(word) if role.words.contains(*word) => vec![DestinationTemplate::Mine],
        Destination::Nets(word, nets) => {
            let mine = role.words.contains(*word).then(|| DestinationTemplate::MineIn(nets.clone()));
            role.routed(nets).filter(|net| role.routes_subnet(net)).map(DestinationTemplate::Net).chain(mine).collect()
        }
        _ => Vec::new(),
    };
    entries.extend(service_entries(target, role));
    entries
}

/// The addresses with which a node is a source of the rule.
fn entries_of_source(rule: &IndexedRule, role: &ClassKey) -> Vec<DestinationTemplate> {
    let sources = &rule.sources;
    if sources.tailnet || sources.anything || sources.owners.intersects(&role.words) {
        return vec![DestinationTemplate::Mine];
    }
    sources
        .nets
        .iter()
        .filter(|(word, _)| role.words.contains(*word))
        .map(|(_, nets)| DestinationTemplate::MineIn(nets.clone()))
        .collect()
}

impl FilterTemplate {
    /// The filter of one node.
    pub fn filter(&self, node: &PolicyNode) -> Vec<FilterRule> {
        // Most rules name the node's addresses, and formatting them is most of the work.
        let mine: Vec<IpAddr> = node.addresses().collect();
        let words: Vec<String> = mine.iter().map(IpAddr::to_string).collect();
        let mut rules = Vec::with_capacity(self.rules.len());
        rules.extend(self.rules.iter().filter_map(|rule| rule.of_node(&mine, &words)));
        rules
    }
}

impl TemplateRule {
    /// For a node with the addresses `mine`, which are written as `words`.
    fn of_node(&self, mine: &[IpAddr], words: &[String]) -> Option<FilterRule> {
        match self {
            TemplateRule::Network { sources, entries, protocol } => {
                let mut destinations = Vec::with_capacity(entries.len() * 2);
                for (entry, ports) in entries {
                    match entry {
                        DestinationTemplate::Anything => destinations.push(("*".to_owned(), *ports)),
                        DestinationTemplate::Internet => {
                            destinations.extend(internet_words().into_iter().map(|word| (word, *ports)))
                        }
                        DestinationTemplate::Mine => {
                            destinations.extend(words.iter().map(|word| (word.clone(), *ports)))
                        }
                        DestinationTemplate::Net(net) => destinations.push((word_of(net), *ports)),
                        DestinationTemplate::NetsOfMine(nets) => {
                            let own = mine.iter().filter_map(|address| nets.containing(*address));
                            destinations.extend(own.map(|net| (word_of(net), *ports)));
                        }
                        DestinationTemplate::MineIn(_) => {}
                    }
                }
                let rule = FilterRule::Network { sources: sources.clone(), destinations, protocol: *protocol };
                Some(rule)
                    .filter(|rule| matches!(rule, FilterRule::Network { destinations, .. } if !destinations.is_empty()))
            }
            TemplateRule::Application { sources, entries, capabilities } => {
                let mut destinations: Vec<IpNet> = Vec::new();
                for entry in entries {
                    match entry {
                        DestinationTemplate::Mine => {
                            destinations.extend(mine.iter().map(|address| IpNet::from(*address)))
                        }
                        DestinationTemplate::MineIn(nets) => {
                            let inside = mine.iter().filter(|address| nets.containing(**address).is_some());
                            destinations.extend(inside.map(|address| IpNet::from(*address)));
                        }
                        DestinationTemplate::Net(net) => destinations.push(*net),
                        DestinationTemplate::Anything
                        | DestinationTemplate::Internet
                        | DestinationTemplate::NetsOfMine(_) => {}
                    }
                }
                destinations.sort_unstable();
                destinations.dedup();
                let (sources, capabilities) = (sources.clone(), capabilities.clone());
                (!destinations.is_empty()).then_some(FilterRule::Application { sources, destinations, capabilities })
            }
        }
    }
}
