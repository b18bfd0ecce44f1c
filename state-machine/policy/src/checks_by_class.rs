//! Evaluates tests for classes of subjects instead of pairs of nodes, and limits their work. `apply` runs tests, and
//! nothing else happens meanwhile. Used from [`PolicyEdition::Third`](crate::PolicyEdition::Third) on.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use crate::{
    compile::{
        bit_set::BitSet,
        indexed::{Destination, IndexedDocument, IndexedRule},
    },
    language::{
        alias::Alias,
        document::{Document, Rule},
    },
    posture::admits,
    posture_attributes::PostureAttributes,
    ranges::Ranges,
    service::PolicyService,
    subjects::{Connection, PolicySubject, ViaRequirement, fits_port, fits_protocol, is_routed_via},
    tailnet::{PolicyNode, Tailnet, is_exit_route, is_tailnet},
};

/// The steps that all tests of a policy may take; a step is about one comparison of numbers. The limit and the costs
/// decide which policies are refused, so they are part of the edition.
const STEPS_MAX: u64 = 1_000_000_000;

/// The cost of comparing a name with those of a user.
const NAME_STEPS: usize = 30;

/// The cost of finding the class of a subject.
const SUBJECT_STEPS: usize = 100;

/// The tests have used up [`STEPS_MAX`].
pub(crate) struct TooMuchWork;

/// Which targets a source reaches.
#[derive(Clone, Copy)]
pub(crate) struct Reach {
    pub some: bool,
    pub all: bool,
}

/// Runs the tests of one policy in one tailnet.
pub(crate) struct ClassEvaluator<'a> {
    document: &'a Document,
    tailnet: &'a Tailnet,
    network: IndexedDocument,
    /// Without the other rules, which would divide the classes further.
    ssh: IndexedDocument,
    /// The addresses that routers of rules with `via` serve, their own included; `None` without such rules.
    behind_via: Option<Ranges>,
    steps: u64,
}

/// Rules cannot tell subjects with equal keys apart, except by `autogroup:self`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SubjectKey<'s> {
    words: BitSet,
    has_user: bool,
    has_tags: bool,
    has_address: bool,
    is_service: bool,
    /// Only where they matter beyond `words`.
    addresses: &'s [IpAddr],
    /// The mail address, if a test logs in with its local part.
    mail: Option<&'s str>,
}

type Classes<'s> = BTreeMap<SubjectKey<'s>, Vec<&'s PolicySubject>>;

impl<'a> ClassEvaluator<'a> {
    pub fn new(document: &'a Arc<Document>, tailnet: &'a Tailnet) -> ClassEvaluator<'a> {
        let via: Vec<&String> = document.rules.iter().flat_map(|rule| &rule.via).collect();
        let behind_via = (!via.is_empty()).then(|| {
            let routers = tailnet.nodes.values().filter(|node| node.tags.iter().any(|tag| via.contains(&tag)));
            let served = routers.flat_map(|node| node.addresses().map(Into::into).chain(node.routes.iter().copied()));
            Ranges::of(&served.filter(|route| !is_exit_route(route)).collect::<Vec<_>>())
        });
        let ssh = Document { names: document.names.clone(), ssh: document.ssh.clone(), ..Document::default() };
        let [network, ssh] = [document.clone(), Arc::new(ssh)].map(|document| IndexedDocument::new(document, false));
        ClassEvaluator { document, tailnet, network, ssh, behind_via, steps: 0 }
    }

    /// The postures that a source with these attributes fails.
    pub fn failed_postures(&mut self, attributes: &PostureAttributes) -> Result<BitSet, TooMuchWork> {
        let postures = &self.document.names.postures;
        self.spend(&[postures.conditions(), NAME_STEPS])?;
        Ok(postures.failed_by(attributes))
    }

    /// What each source reaches if it fails these postures, in any order. Without `targets`, each source is its own
    /// target.
    pub fn reach(
        &mut self,
        (sources, failed): (&[PolicySubject], &BitSet),
        targets: Option<&[PolicySubject]>,
        port: Option<u16>,
        protocols: &[u8],
    ) -> Result<Vec<Reach>, TooMuchWork> {
        self.spend_on_lookup(sources.len() + targets.map_or(0, <[_]>::len))?;
        let document = self.document;
        if !document.restricts {
            return Ok(vec![Reach { some: true, all: true }]);
        }
        let sources = self.classes(&self.network, sources, &[]);
        let classes = targets.map(|targets| self.classes(&self.network, targets, &[]));
        let open = open_targets(&document.rules, port, protocols);
        let scan = self.tailnet.nodes.len();
        let cost = |(rule, _): &(usize, usize)| if document.rules[*rule].via.is_empty() { 1 } else { scan + 1 };
        let (per_target, rules) = (open.iter().map(cost).sum::<usize>(), document.rules.len());
        let prefixes = |rule: &IndexedRule| rule.sources.nets.iter().map(|(_, nets)| nets.len()).sum::<usize>();
        let per_source = self.network.rules.iter().map(|rule| 1 + prefixes(rule)).sum();
        let target_classes = classes.as_ref().map_or(sources.len(), BTreeMap::len);
        self.spend(&[document.rules.iter().map(|rule| rule.targets.len() * rule.traffic.len()).sum()])?;
        self.spend(&[target_classes, per_target])?;
        self.spend(&[sources.len(), per_source])?;
        self.spend(&[sources.keys().filter(|key| !key.has_user && !key.has_tags).count(), scan])?;
        self.spend(&[sources.len(), target_classes, 1 + rules / 64])?;

        let is_own = |(rule, target): &&(usize, usize)| {
            document.rules[*rule].via.is_empty() && document.rules[*rule].targets[*target].alias == Alias::SelfNodes
        };
        let to_own: BitSet = open.iter().filter(is_own).map(|(rule, _)| *rule).collect();
        let rules_to = |key: &SubjectKey, target: &PolicySubject| self.rules_to(&open, key, target);
        let classes = classes.iter().flatten().map(|(key, members)| (rules_to(key, members[0]), two_owners(members)));
        let classes: Vec<(BitSet, Vec<&PolicySubject>)> = classes.collect();
        let by_user = by_user(targets.into_iter().flatten());
        let mut found = Vec::new();
        for (key, members) in &sources {
            let rules = self.rules_from(key, members[0], failed);
            let reaches_own = key.has_user && rules.intersects(&to_own);
            if targets.is_none() {
                let reaches = reaches_own || rules.intersects(&rules_to(key, members[0]));
                found.push(Reach { some: reaches, all: reaches });
                continue;
            }
            let some = classes.iter().any(|(to, _)| rules.intersects(to));
            let closed = classes.iter().filter(|(to, _)| !rules.intersects(to));
            let closed = two_owners(&closed.flat_map(|(_, owners)| owners).copied().collect::<Vec<_>>());
            found.extend(members.iter().map(|source| Reach {
                some: some || (reaches_own && by_user.contains_key(&owner(source))),
                all: closed.iter().all(|target| reaches_own && source.shares_user(target)),
            }));
        }
        Ok(found)
    }

    /// A pair that is allowed, with its rule, or one that is not. It takes no longer than [`Self::reach`] did.
    pub fn example<'s>(
        &self,
        (sources, failed): (&'s [PolicySubject], &BitSet),
        targets: Option<&'s [PolicySubject]>,
        port: Option<u16>,
        protocols: &[u8],
        is_allowed: bool,
    ) -> Option<([&'s PolicySubject; 2], Option<usize>)> {
        let rules = &self.document.rules;
        let open = open_targets(rules, port, protocols);
        let is_own = |(rule, target): &&(usize, usize)| rules[*rule].targets[*target].alias == Alias::SelfNodes;
        let to_own: BitSet = open.iter().filter(is_own).map(|(rule, _)| *rule).collect();
        let classes = self.classes(&self.network, targets.unwrap_or(sources), &[]);
        let classes = classes.iter().map(|(key, members)| (self.rules_to(&open, key, members[0]), two_owners(members)));
        let classes = Vec::from_iter(classes.filter(|_| self.document.restricts));
        for (key, members) in self.classes(&self.network, sources, &[]) {
            let (source, from) = (members[0], self.rules_from(&key, members[0], failed));
            let all = classes.iter().flat_map(|(to, owners)| owners.iter().map(move |target| (to, *target)));
            for (to, target) in all.filter(|(_, target)| targets.is_some() || *target == source) {
                let own = from.both(&to_own).iter().next().filter(|_| source.shares_user(target));
                let rule = from.both(to).iter().next().or(own);
                if rule.is_some() == is_allowed {
                    return Some(([source, target], rule));
                }
            }
        }
        None
    }

    /// A pair for each way in which SSH rules can treat a source and a target with these logins.
    pub fn ssh_pairs<'s>(
        &mut self,
        sources: &'s [PolicySubject],
        targets: &'s [PolicySubject],
        logins: &[&str],
    ) -> Result<Vec<(&'s PolicySubject, &'s PolicySubject)>, TooMuchWork> {
        self.spend_on_lookup(sources.len() + targets.len())?;
        let (sources, targets) = (self.classes(&self.ssh, sources, logins), self.classes(&self.ssh, targets, &[]));
        let names = |alias: &Alias| match alias {
            Alias::Group(group) => 1 + self.document.names.groups.get(group).map_or(0, Vec::len),
            _ => 1,
        };
        let per_pair = self
            .document
            .ssh
            .iter()
            .map(|rule| rule.users.len() + rule.sources.iter().chain(&rule.targets).map(names).sum::<usize>());
        let per_pair = 1 + per_pair.sum::<usize>();
        self.spend(&[sources.len(), targets.len(), logins.len(), per_pair, NAME_STEPS])?;

        let [sources, targets] = [&sources, &targets].map(|classes| {
            let classes = classes.values().map(|members| (two_owners(members), by_user(members.iter().copied())));
            classes.collect::<Vec<_>>()
        });
        let mut pairs = Vec::new();
        for (from, from_users) in &sources {
            for (to, to_users) in &targets {
                let mut all = from.iter().flat_map(|source| to.iter().map(move |target| (*source, *target)));
                pairs.extend(all.find(|(source, target)| !source.shares_user(target)));
                pairs.extend(from_users.iter().find_map(|(user, source)| Some((*source, *to_users.get(user)?))));
            }
        }
        Ok(pairs)
    }

    /// The cost of resolving a name, and of sorting the subjects that it matches.
    fn spend_on_lookup(&mut self, subjects: usize) -> Result<(), TooMuchWork> {
        self.spend(&[self.tailnet.users.len() * NAME_STEPS + self.tailnet.nodes.len() + subjects * SUBJECT_STEPS])
    }

    fn spend(&mut self, factors: &[usize]) -> Result<(), TooMuchWork> {
        let steps = factors.iter().fold(1_u64, |product, factor| product.saturating_mul(*factor as u64));
        self.steps = self.steps.saturating_add(steps);
        if self.steps > STEPS_MAX { Err(TooMuchWork) } else { Ok(()) }
    }

    fn classes<'s>(&self, index: &IndexedDocument, subjects: &'s [PolicySubject], logins: &[&str]) -> Classes<'s> {
        let mut classes = Classes::new();
        for subject in subjects {
            let mut words = subject.user.as_ref().map(|user| index.words_of_user(user)).unwrap_or_default();
            if let Some(name) = &subject.service {
                let service = PolicyService { name: name.clone(), tags: subject.tags.clone(), ipv4: None, ipv6: None };
                words.add(&index.words_of_service(&service));
            } else if !subject.tags.is_empty() {
                words.add(&index.words_of_tags(&subject.tags));
            }
            for address in &subject.addresses {
                let node = match *address {
                    IpAddr::V4(address) => PolicyNode { ipv4: Some(address), ..PolicyNode::default() },
                    IpAddr::V6(address) => PolicyNode { ipv6: Some(address), ..PolicyNode::default() },
                };
                index.add_literals(&node, &mut words);
            }
            let is_routed =
                |routed: &Ranges| subject.addresses.iter().any(|at| routed.contains(*at) || !is_tailnet(at));
            let is_alone = subject.is_address() || self.behind_via.as_ref().is_some_and(is_routed);
            let mail = subject.user.as_ref().map(|user| user.email.as_str());
            let key = SubjectKey {
                words,
                has_user: subject.user.is_some(),
                has_tags: !subject.tags.is_empty(),
                has_address: !subject.addresses.is_empty(),
                is_service: subject.service.is_some(),
                addresses: if is_alone { &subject.addresses } else { &[] },
                mail: mail.filter(|mail| mail.split_once('@').is_some_and(|(local, _)| logins.contains(&local))),
            };
            classes.entry(key).or_default().push(subject);
        }
        classes
    }

    /// The rules that have the subject as a source.
    fn rules_from(&self, key: &SubjectKey, source: &PolicySubject, failed: &BitSet) -> BitSet {
        if key.is_service {
            return BitSet::default();
        }
        let is_inside = source.is_source(self.document, self.tailnet, &Alias::Wildcard);
        let matches = |IndexedRule { sources, .. }: &IndexedRule| {
            sources.anything
                || (sources.tailnet && is_inside)
                || sources.owners.intersects(&key.words)
                || sources.nets.iter().any(|(word, _)| key.words.contains(*word))
        };
        let has_posture = source.has_posture();
        let is_admitted = |rule: &usize| !has_posture || admits(&self.document.rules[*rule].postures, failed);
        let rules = self.network.rules.iter().enumerate().filter(|(_, rule)| matches(rule));
        rules.map(|(rule, _)| rule).filter(is_admitted).collect()
    }

    /// The rules that lead to the subject by one of the `open` targets, other than `autogroup:self`.
    fn rules_to(&self, open: &[(usize, usize)], key: &SubjectKey, target: &PolicySubject) -> BitSet {
        let is_public = target.is(&self.document.names, &Alias::Internet);
        let routers = ViaRequirement::Expected;
        let connection = Connection { source: target, target, port: None, protocols: &[], routers };
        let leads_there = |(rule, index): &&(usize, usize)| {
            let is_meant = match &self.network.rules[*rule].targets[*index].what {
                Destination::Anything => true,
                Destination::Internet => is_public,
                Destination::Own => false,
                Destination::Owners(word) | Destination::Nets(word, _) => key.words.contains(*word),
            };
            let rule = &self.document.rules[*rule];
            is_meant && is_routed_via(self.document, self.tailnet, &rule.via, &rule.targets[*index].alias, &connection)
        };
        open.iter().filter(leads_there).map(|(rule, _)| *rule).collect()
    }
}

/// The indexes of the rules and their targets that allow the port with one of the protocols.
fn open_targets(rules: &[Rule], port: Option<u16>, protocols: &[u8]) -> Vec<(usize, usize)> {
    let mut open = Vec::new();
    for (number, rule) in rules.iter().enumerate() {
        let traffic: Vec<_> = rule.traffic.iter().filter(|traffic| fits_protocol(traffic, protocols)).collect();
        let targets = rule.targets.iter().enumerate();
        let targets = targets.filter(|(_, target)| traffic.iter().any(|traffic| fits_port(traffic, target, port)));
        open.extend(targets.map(|(index, _)| (number, index)));
    }
    open
}

/// What [`PolicySubject::shares_user`] compares.
type Owner<'s> = Option<(u64, &'s str)>;

fn owner(subject: &PolicySubject) -> Owner<'_> {
    subject.user.as_ref().map(|user| (user.id, user.name.as_str()))
}

/// One subject of each user.
fn by_user<'s>(subjects: impl Iterator<Item = &'s PolicySubject>) -> BTreeMap<Owner<'s>, &'s PolicySubject> {
    subjects.filter(|subject| subject.user.is_some()).map(|subject| (owner(subject), subject)).collect()
}

/// The first subject, and the first with another owner. If a user does not own all subjects, one of these shows it.
fn two_owners<'s>(subjects: &[&'s PolicySubject]) -> Vec<&'s PolicySubject> {
    let other = subjects.iter().find(|subject| owner(subject) != owner(subjects[0]));
    subjects.first().into_iter().chain(other).copied().collect()
}
