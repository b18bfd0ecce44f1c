//! A document with an index that finds the aliases which match a node.
//!
//! Every alias in the rules gets an id. The class key of a node contains the ids that match it. It depends only on the
//! node's owner and addresses, not on other nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use ipnet::IpNet;

use super::{attributes::AttributeCache, bit_set::BitSet, filter::Capabilities};
use crate::{
    app_connector::ConnectorApp,
    language::{
        alias::{AddressSet, Alias, UserRole},
        document::{Document, Rule, Section, SshUser, Target, Traffic},
        ports::PolicyPorts,
        ssh::is_several_people,
    },
    posture::admits,
    prefixes::Prefixes,
    service::PolicyService,
    tailnet::{PolicyNode, PolicyUser},
};

/// The id of an alias.
pub(crate) type AliasId = usize;

/// A document and its aliases.
#[derive(Debug)]
pub(crate) struct IndexedDocument {
    pub document: Arc<Document>,
    pub rules: Vec<IndexedRule>,
    pub ssh: Vec<IndexedSshRule>,
    pub attributes: Vec<IndexedAttributes>,
    /// Whether rules distinguish nodes of two users that match the same aliases.
    pub needs_user: bool,
    /// The different lists of postures that rules have.
    pub requirements: Vec<PostureRequirement>,
    /// [`Document::apps`].
    pub apps: Vec<Arc<ConnectorApp>>,
    /// The prefixes in destinations, sorted; only if there are apps.
    pub destination_nets: Vec<IpNet>,
    pub attribute_cache: AttributeCache,
    words: AliasIndex,
}

/// A rule with aliases as ids.
#[derive(Debug)]
pub(crate) struct IndexedRule {
    pub sources: IndexedSources,
    pub targets: Vec<IndexedTarget>,
    pub traffic: Vec<Traffic>,
    /// Index in [`Document::rules`]; `None` is the rule of a tailnet without rules.
    pub rule: Option<usize>,
    /// Whether the rule for a user's own nodes comes before the one for all other targets.
    pub own_first: bool,
    /// Aliases for the tags of the routers.
    pub via: Option<BitSet>,
    /// Index in [`IndexedDocument::requirements`].
    pub requirement: Option<usize>,
}

/// A list of postures, and the sources of all rules that have it. Other nodes are not divided into classes by it.
#[derive(Debug, Default)]
pub(crate) struct PostureRequirement {
    pub postures: BitSet,
    pub everybody: bool,
    pub sources: BitSet,
}

/// Collects requirements; equal lists are stored once.
#[derive(Default)]
struct Requirements {
    list: Vec<PostureRequirement>,
    numbers: BTreeMap<BitSet, usize>,
}

impl Requirements {
    fn add(&mut self, postures: &BitSet, sources: &IndexedSources) -> Option<usize> {
        if postures.is_empty() {
            return None;
        }
        let number = *self.numbers.entry(postures.clone()).or_insert_with(|| {
            self.list.push(PostureRequirement { postures: postures.clone(), ..PostureRequirement::default() });
            self.list.len() - 1
        });
        let requirement = &mut self.list[number];
        requirement.everybody |= sources.tailnet || sources.anything;
        requirement.sources.add(&sources.owners);
        sources.nets.iter().for_each(|(word, _)| requirement.sources.insert(*word));
        Some(number)
    }
}

/// A list of aliases as sources.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IndexedSources {
    /// `*`.
    pub tailnet: bool,
    /// `autogroup:danger-all`.
    pub anything: bool,
    /// Users, groups, tags and autogroups.
    pub owners: BitSet,
    /// Addresses and prefixes, each with its alias.
    pub nets: Vec<(AliasId, Prefixes)>,
}

#[derive(Debug)]
pub(crate) struct IndexedTarget {
    pub what: Destination,
    pub ports: Vec<PolicyPorts>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Destination {
    Anything,
    Internet,
    /// Nodes of the same user as the source.
    Own,
    /// Users, groups, tags, autogroups and services.
    Owners(AliasId),
    /// Addresses and prefixes.
    Nets(AliasId, Prefixes),
}

#[derive(Debug)]
pub(crate) struct IndexedSshRule {
    pub sources: BitSet,
    /// Without `autogroup:self`.
    pub targets: BitSet,
    pub own: bool,
    /// Aliases for the tags of the recorders.
    pub recorders: BitSet,
    pub local_parts: bool,
    /// Whether `autogroup:tagged` is a source.
    pub from_tagged: bool,
    /// Index in [`IndexedDocument::requirements`].
    pub requirement: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct IndexedAttributes {
    pub everybody: bool,
    pub targets: BitSet,
}

/// Aliases, with an index to find those of a node.
#[derive(Debug, Default)]
struct AliasIndex {
    numbers: BTreeMap<Alias, AliasId>,
    /// User name or mail address in lower case → users and groups.
    users: BTreeMap<String, Vec<AliasId>>,
    domains: BTreeMap<String, Vec<AliasId>>,
    /// Groups of the login provider, in its spelling.
    directories: BTreeMap<String, Vec<AliasId>>,
    tags: BTreeMap<String, AliasId>,
    services: BTreeMap<String, AliasId>,
    member: Vec<AliasId>,
    tagged: Vec<AliasId>,
    roles: Vec<(UserRole, AliasId)>,
    /// Prefix length → first bits → aliases. Addresses of both families as 128 bits.
    v4: BTreeMap<u8, BTreeMap<u32, Vec<AliasId>>>,
    v6: BTreeMap<u8, BTreeMap<u128, Vec<AliasId>>>,
}

impl IndexedDocument {
    /// The prefixes in all aliases.
    pub fn named_prefixes(&self) -> impl Iterator<Item = IpNet> {
        self.sets().flat_map(|(_, nets)| nets.iter().copied())
    }

    /// The aliases that stand for addresses.
    pub fn sets(&self) -> impl Iterator<Item = (AliasId, &Prefixes)> {
        self.words.numbers.iter().filter_map(|(alias, word)| match alias {
            Alias::Nets(set) => Some((*word, &set.nets)),
            _ => None,
        })
    }

    /// `unset`: no policy is set, and everything is allowed.
    pub fn new(document: Arc<Document>, unset: bool) -> IndexedDocument {
        let mut words = AliasIndex::default();
        let mut requirements = Requirements::default();
        let mut rules: Vec<IndexedRule> = Vec::with_capacity(document.rules.len());
        for (index, rule) in document.rules.iter().enumerate() {
            let via: BitSet = rule.via.iter().map(|tag| words.number(&document, &Alias::Tag(tag.clone()))).collect();
            let sources = words.sources(&document, &rule.sources);
            rules.push(IndexedRule {
                requirement: requirements.add(&rule.postures, &sources),
                sources,
                targets: rule.targets.iter().map(|target| words.target(&document, target)).collect(),
                traffic: rule.traffic.clone(),
                rule: Some(index),
                own_first: names_own_first(rule),
                via: (!rule.via.is_empty()).then_some(via),
            });
        }
        if !document.restricts {
            rules.push(allow_all_rule(unset));
        }
        let ssh = document.ssh.iter().map(|rule| {
            let targets: Vec<Alias> = rule.targets.iter().filter(|alias| !is_several_people(alias)).cloned().collect();
            let recorders = rule.recorders.iter().map(|tag| Alias::Tag(tag.clone())).collect::<Vec<_>>();
            let sources =
                IndexedSources { owners: words.owners(&document, &rule.sources), ..IndexedSources::default() };
            IndexedSshRule {
                requirement: requirements.add(&rule.postures, &sources),
                sources: sources.owners,
                targets: words.owners(&document, &targets),
                own: rule.targets.contains(&Alias::SelfNodes),
                recorders: words.owners(&document, &recorders),
                from_tagged: rule.sources.contains(&Alias::Tagged),
                local_parts: rule.users.iter().any(|user| matches!(user, SshUser::LocalPart(_))),
            }
        });
        let ssh: Vec<IndexedSshRule> = ssh.collect();
        let attributes = document.node_attributes.iter().map(|entry| {
            let everybody = entry.targets.contains(&Alias::Wildcard);
            let targets = entry.targets.iter().filter(|alias| **alias != Alias::Wildcard);
            IndexedAttributes { everybody, targets: targets.map(|alias| words.number(&document, alias)).collect() }
        });
        let attributes: Vec<IndexedAttributes> = attributes.collect();
        let own = |rule: &IndexedRule| rule.targets.iter().any(|target| target.what == Destination::Own);
        let needs_user = rules.iter().any(own) || ssh.iter().any(|rule| rule.own || rule.local_parts);
        let apps: Vec<Arc<ConnectorApp>> = document.apps.iter().cloned().map(Arc::new).collect();
        let targets = rules.iter().flat_map(|rule| &rule.targets).filter(|_| !apps.is_empty());
        let sets = targets
            .filter_map(|it| if let Destination::Nets(word, nets) = &it.what { Some((word, nets)) } else { None });
        let nets = BTreeMap::from_iter(sets).into_values().flat_map(|nets| nets.iter().copied());
        IndexedDocument {
            destination_nets: nets.collect::<BTreeSet<IpNet>>().into_iter().collect(),
            requirements: requirements.list,
            attribute_cache: AttributeCache::default(),
            document,
            rules,
            ssh,
            attributes,
            needs_user,
            apps,
            words,
        }
    }

    /// The aliases that match a service: its name, tags and addresses, but no autogroup.
    pub fn words_of_service(&self, service: &PolicyService) -> BitSet {
        let words = &self.words;
        let tags = service.tags.iter().filter_map(|tag| words.tags.get(tag));
        let mut bits: BitSet = tags.chain(words.services.get(&service.name)).copied().collect();
        service.addresses().for_each(|address| words.literals(address, |word| bits.insert(word)));
        bits
    }

    /// The postures that a node fails; none if no rule has a posture.
    pub fn failed_postures(&self, node: &PolicyNode) -> BitSet {
        match self.requirements.is_empty() {
            true => BitSet::default(),
            false => self.document.names.postures.failed_by(&node.posture),
        }
    }

    /// The requirements that keep a node with these aliases out of a rule whose sources name it.
    pub fn unmet_requirements(&self, words: &BitSet, failed: &BitSet) -> BitSet {
        let is_unmet = |(_, requirement): &(usize, &PostureRequirement)| {
            !admits(&requirement.postures, failed) && (requirement.everybody || requirement.sources.intersects(words))
        };
        self.requirements.iter().enumerate().filter(is_unmet).map(|(number, _)| number).collect()
    }

    /// The aliases that match the nodes of a user.
    pub fn words_of_user(&self, user: &PolicyUser) -> BitSet {
        self.words.of_user(user)
    }

    /// The aliases that match a node with these tags.
    pub fn words_of_tags(&self, tags: &[String]) -> BitSet {
        let words = &self.words;
        words.tagged.iter().copied().chain(tags.iter().filter_map(|tag| words.tags.get(tag).copied())).collect()
    }

    /// Adds the addresses and prefixes that contain an address of the node, and returns whether there are any.
    pub fn add_literals(&self, node: &PolicyNode, role: &mut BitSet) -> bool {
        let mut any = false;
        for address in node.addresses() {
            self.words.literals(address, |word| {
                role.insert(word);
                any = true;
            });
        }
        any
    }

    /// Whether an address or prefix of the policy contains an address of the node.
    pub fn has_literals(&self, node: &PolicyNode) -> bool {
        let mut any = false;
        node.addresses().for_each(|address| self.words.literals(address, |_| any = true));
        any
    }

    /// The rule of the document; `None` for the rule that a document without rules has.
    pub fn written(&self, rule: &IndexedRule) -> Option<&Rule> {
        rule.rule.map(|index| &self.document.rules[index])
    }

    /// The capabilities that a rule grants. A rule with `via` grants none.
    pub fn app(&self, rule: &IndexedRule) -> Option<&Arc<Capabilities>> {
        let written = self.written(rule).filter(|_| rule.via.is_none());
        written.map(|written| &written.app).filter(|app| !app.is_empty())
    }
}

/// The order of the two rules that follow from an ACL with `autogroup:self` and other targets: as in the text if all
/// targets are autogroups, otherwise the user's own nodes come last.
fn names_own_first(rule: &Rule) -> bool {
    let is_autogroup = |target: &Target| {
        matches!(target.alias, Alias::SelfNodes | Alias::Member | Alias::Tagged | Alias::Internet | Alias::Role(_))
    };
    rule.section == Section::Acls
        && rule.targets.first().is_some_and(|target| target.alias == Alias::SelfNodes)
        && rule.targets.iter().all(is_autogroup)
}

fn allow_all_rule(unset: bool) -> IndexedRule {
    IndexedRule {
        sources: IndexedSources { tailnet: !unset, anything: unset, ..IndexedSources::default() },
        targets: vec![IndexedTarget { what: Destination::Anything, ports: Vec::new() }],
        traffic: vec![Traffic { protocol: None, ports: vec![PolicyPorts::ALL] }],
        rule: None,
        own_first: false,
        via: None,
        requirement: None,
    }
}

impl AliasIndex {
    fn number(&mut self, document: &Document, alias: &Alias) -> AliasId {
        if let Some(word) = self.numbers.get(alias) {
            return *word;
        }
        let word = self.numbers.len();
        self.numbers.insert(alias.clone(), word);
        match alias {
            Alias::User(name) => self.users.entry(name.to_lowercase()).or_default().push(word),
            Alias::Domain(domain) => self.domains.entry(domain.to_lowercase()).or_default().push(word),
            Alias::OidcGroup(group) => self.directories.entry(group.clone()).or_default().push(word),
            Alias::Group(group) => {
                for member in document.names.groups.get(group).into_iter().flatten() {
                    match member {
                        Alias::User(name) => self.users.entry(name.to_lowercase()).or_default().push(word),
                        Alias::Domain(domain) => self.domains.entry(domain.to_lowercase()).or_default().push(word),
                        Alias::OidcGroup(group) => {
                            self.directories.entry(group.clone()).or_default().push(word);
                        }
                        _ => {}
                    }
                }
            }
            Alias::Tag(tag) => _ = self.tags.insert(tag.clone(), word),
            Alias::Service(name) => _ = self.services.insert(name.clone(), word),
            Alias::Member => self.member.push(word),
            Alias::Tagged => self.tagged.push(word),
            Alias::Role(role) => self.roles.push((*role, word)),
            Alias::Nets(nets) => nets.nets.iter().for_each(|net| self.add_net(net, word)),
            Alias::Wildcard | Alias::AnyAddress | Alias::Internet | Alias::SelfNodes => {}
        }
        word
    }

    fn add_net(&mut self, net: &IpNet, word: AliasId) {
        match net {
            IpNet::V4(net) => {
                let by_bits = self.v4.entry(net.prefix_len()).or_default();
                by_bits.entry(net.network().to_bits()).or_default().push(word);
            }
            IpNet::V6(net) => {
                let by_bits = self.v6.entry(net.prefix_len()).or_default();
                by_bits.entry(net.network().to_bits()).or_default().push(word);
            }
        }
    }

    fn sources(&mut self, document: &Document, aliases: &[Alias]) -> IndexedSources {
        let mut sources = IndexedSources::default();
        for alias in aliases {
            match alias {
                Alias::Wildcard => sources.tailnet = true,
                Alias::AnyAddress => sources.anything = true,
                Alias::Nets(AddressSet { nets, .. }) => {
                    sources.nets.push((self.number(document, alias), nets.clone()));
                }
                alias => sources.owners.insert(self.number(document, alias)),
            }
        }
        sources
    }

    fn target(&mut self, document: &Document, target: &Target) -> IndexedTarget {
        let what = match &target.alias {
            Alias::Wildcard | Alias::AnyAddress => Destination::Anything,
            Alias::Internet => Destination::Internet,
            Alias::SelfNodes => Destination::Own,
            alias @ Alias::Nets(nets) => Destination::Nets(self.number(document, alias), nets.nets.clone()),
            alias => Destination::Owners(self.number(document, alias)),
        };
        IndexedTarget { what, ports: target.ports.clone() }
    }

    fn owners(&mut self, document: &Document, aliases: &[Alias]) -> BitSet {
        let named = aliases.iter().filter(|alias| **alias != Alias::SelfNodes);
        named.map(|alias| self.number(document, alias)).collect()
    }

    fn of_user(&self, user: &PolicyUser) -> BitSet {
        let mut bits: BitSet = self.member.iter().copied().collect();
        for called in user.called() {
            self.users.get(&called).into_iter().flatten().for_each(|word| bits.insert(*word));
        }
        if let Some(domain) = user.domain() {
            self.domains.get(&domain.to_lowercase()).into_iter().flatten().for_each(|word| bits.insert(*word));
        }
        for group in &user.groups {
            self.directories.get(group).into_iter().flatten().for_each(|word| bits.insert(*word));
        }
        // An owner is an administrator too.
        self.roles.iter().filter(|(role, _)| user.role.is_in(*role)).for_each(|(_, word)| bits.insert(*word));
        bits
    }

    fn literals(&self, address: IpAddr, mut found: impl FnMut(AliasId)) {
        match address {
            IpAddr::V4(address) => {
                for (length, by_bits) in &self.v4 {
                    let kept = address.to_bits() & u32::MAX.checked_shl(32 - u32::from(*length)).unwrap_or(0);
                    by_bits.get(&kept).into_iter().flatten().for_each(|word| found(*word));
                }
            }
            IpAddr::V6(address) => {
                for (length, by_bits) in &self.v6 {
                    let kept = address.to_bits() & u128::MAX.checked_shl(128 - u32::from(*length)).unwrap_or(0);
                    by_bits.get(&kept).into_iter().flatten().for_each(|word| found(*word));
                }
            }
        }
    }
}
