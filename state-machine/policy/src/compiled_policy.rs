//! A policy, compiled for a tailnet.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    ops::Range,
    sync::{Arc, OnceLock},
};

use ipnet::IpNet;

use crate::{
    Policy,
    compile::{
        admission::Admission,
        attributes,
        bit_set::BitSet,
        classes::{ClassChange, NodeClasses},
        connectors::{self, PermittedApps},
        explain::{self, AccessVerdict, RuleExplanation, RuleId},
        filter::{Capabilities, FilterBuilder, FilterRule, FilterTemplate},
        indexed::IndexedDocument,
        relations::{ClassRelations, SourceSet},
        routes,
        services::{self, ServiceAccess},
        sources::SourceList,
        ssh::{self, SshCompiler, SshRule},
    },
    language::document::{CheckPeriod, Document},
    posture::PostureFailure,
    service::PolicyService,
    tailnet::Tailnet,
};

/// Packet filters, SSH rules, attributes, routes, and who sees whom. Cheap to clone.
///
/// Everything for nodes is rendered on demand, once per class.
#[derive(Clone, Debug)]
pub struct CompiledPolicy(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    program: Arc<IndexedDocument>,
    /// The same in all versions whose classes have the same ids.
    numbering: Arc<()>,
    tailnet: Tailnet,
    classes: NodeClasses,
    table: Arc<ClassRelations>,
    /// By index of the source set.
    sources: SourceLists,
    services: Arc<ServiceAccess>,
    /// By class; allocated when first needed, because most versions of a busy tailnet are replaced before that.
    rendered: Arc<OnceLock<Box<[Rendered]>>>,
    /// Valid until a class gains or loses a node.
    admission: Arc<OnceLock<Admission>>,
}

type SourceLists = Arc<[Arc<OnceLock<Arc<SourceList>>>]>;

/// What the nodes of one class get.
#[derive(Clone, Debug, Default)]
struct Rendered {
    template: OnceLock<Arc<FilterTemplate>>,
    ssh_rules: OnceLock<Arc<[SshRule]>>,
    attributes: OnceLock<Arc<Capabilities>>,
    apps: OnceLock<PermittedApps>,
}

impl Inner {
    fn rendered(&self, class: u32) -> Option<&Rendered> {
        self.rendered.get_or_init(|| vec![Rendered::default(); self.classes.list.len()].into()).get(class as usize)
    }

    /// The lists for the source sets of a later table: those that list no node of the `touched` classes are kept.
    fn sources_for(&self, table: &Arc<ClassRelations>, touched: &BitSet) -> SourceLists {
        if touched.is_empty() {
            return self.sources.clone();
        }
        let own = self.table.source_sets.iter().zip(self.sources.iter());
        if Arc::ptr_eq(table, &self.table) {
            return own.map(|(set, list)| if set.lists(touched) { Arc::default() } else { list.clone() }).collect();
        }
        let same_subnets = table.subnets == self.table.subnets;
        let kept: BTreeMap<&SourceSet, _> =
            own.filter(|(set, _)| !set.lists(touched) && (same_subnets || !set.tailnet)).collect();
        table.source_sets.iter().map(|set| kept.get(set).map_or_else(Arc::default, |list| (*list).clone())).collect()
    }
}

impl CompiledPolicy {
    /// Compiles a policy for a tailnet.
    pub fn compile(policy: &Policy, tailnet: Tailnet) -> CompiledPolicy {
        CompiledPolicy::new(Arc::new(policy.program()), tailnet)
    }

    /// Without a policy everything is allowed.
    pub fn unset(tailnet: Tailnet) -> CompiledPolicy {
        CompiledPolicy::new(Arc::new(IndexedDocument::new(Arc::new(Document::default()), true)), tailnet)
    }

    fn new(program: Arc<IndexedDocument>, tailnet: Tailnet) -> CompiledPolicy {
        let classes = NodeClasses::new(&program, &tailnet);
        let table = Arc::new(ClassRelations::new(&program, &classes.list));
        CompiledPolicy(Arc::new(Inner {
            program,
            numbering: Arc::default(),
            tailnet,
            classes,
            sources: table.source_sets.iter().map(|_| Arc::default()).collect(),
            table,
            services: Arc::default(),
            rendered: Arc::default(),
            admission: Arc::default(),
        }))
    }

    /// The same policy after the tailnet changed. `moved` are the nodes that were added, removed or changed, and all
    /// nodes of changed users; changed services are noticed. Costs what changed, unless a class was added or lost its
    /// last member.
    pub fn moved(&self, tailnet: Tailnet, moved: &[u64]) -> CompiledPolicy {
        let old = &*self.0;
        let same_services = old.tailnet.services.ptr_eq(&tailnet.services) || old.tailnet.services == tailnet.services;
        // With the same numbers, callers expect only the nodes in `moved` to change their class.
        if !same_services && services::changes_other_hosts(&old.tailnet, &tailnet, moved) {
            return CompiledPolicy::new(old.program.clone(), tailnet);
        }
        let ClassChange { classes, touched, reshaped } = old.classes.moved(&old.program, &old.tailnet, &tailnet, moved);
        if classes.empty * 2 > classes.list.len() {
            return CompiledPolicy::new(old.program.clone(), tailnet);
        }
        let table =
            if reshaped { Arc::new(ClassRelations::new(&old.program, &classes.list)) } else { old.table.clone() };
        // A connector that learns a route and a node that reports another version usually end here.
        let renders_alike = touched.is_empty() && old.tailnet.users.ptr_eq(&tailnet.users);
        CompiledPolicy(Arc::new(Inner {
            program: old.program.clone(),
            numbering: old.numbering.clone(),
            sources: old.sources_for(&table, &touched),
            services: if same_services && !reshaped { old.services.clone() } else { Arc::default() },
            rendered: if renders_alike { old.rendered.clone() } else { Arc::default() },
            admission: if touched.is_empty() { old.admission.clone() } else { Arc::default() },
            tailnet,
            classes,
            table,
        }))
    }

    /// What it was compiled for.
    pub fn tailnet(&self) -> &Tailnet {
        &self.0.tailnet
    }

    /// The class of a node; `None` if the node does not exist. Class ids are comparable only between versions with
    /// [`CompiledPolicy::same_numbers`].
    pub fn class_of(&self, node: u64) -> Option<u32> {
        self.0.classes.of(node)
    }

    /// How many classes there are.
    pub fn classes(&self) -> usize {
        self.0.classes.list.len()
    }

    /// Whether classes have the same ids in both. Then old classes also see each other in the same way in both.
    pub fn same_numbers(&self, other: &CompiledPolicy) -> bool {
        Arc::ptr_eq(&self.0.numbering, &other.0.numbering)
    }

    /// Whether a node has the same class id and the same attributes in both.
    pub fn same_class_and_attributes(&self, other: &CompiledPolicy, node: u64) -> bool {
        let class = self.class_of(node);
        class == other.class_of(node)
            && class.is_none_or(|class| self.attributes_of_class(class) == other.attributes_of_class(class))
    }

    /// Whether the same routes are offered to the same classes.
    pub fn same_routing(&self, other: &CompiledPolicy) -> bool {
        let (old, new) = (&*self.0, &*other.0);
        Arc::ptr_eq(&old.table, &new.table)
            && Arc::ptr_eq(&old.services, &new.services)
            && old.tailnet.primaries.ptr_eq(&new.tailnet.primaries)
            && old.tailnet.regional_routers == new.tailnet.regional_routers
            && old.classes.routers().eq(new.classes.routers())
            && old.classes.routers().all(|router| old.tailnet.nodes.get(&router) == new.tailnet.nodes.get(&router))
    }

    /// Whether they are the same.
    pub fn same(&self, other: &CompiledPolicy) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether nodes of one class see those of another.
    pub fn class_sees(&self, viewer: u32, peer: u32) -> bool {
        self.0.table.sees.get(viewer as usize).is_some_and(|seen| seen.contains(peer as usize))
    }

    /// The classes that a class sees.
    pub fn classes_seen_by(&self, viewer: u32) -> impl Iterator<Item = u32> {
        self.0.table.sees.get(viewer as usize).into_iter().flat_map(|seen| seen.iter()).map(|class| class as u32)
    }

    /// Whether a node sees another: one of them may connect to the other, or to its routes.
    pub fn sees(&self, viewer: u64, peer: u64) -> bool {
        let classes = (self.class_of(viewer), self.class_of(peer));
        viewer != peer && matches!(classes, (Some(viewer), Some(peer)) if self.class_sees(viewer, peer))
    }

    /// The packet filter of a class, without the nodes' own addresses.
    pub fn template(&self, class: u32) -> Arc<FilterTemplate> {
        let inner = &*self.0;
        let Some(slot) = inner.rendered(class) else { return Arc::default() };
        slot.template.get_or_init(|| Arc::new(self.template_of_rules(class, 0..inner.program.rules.len()))).clone()
    }

    fn template_of_rules(&self, class: u32, numbers: Range<usize>) -> FilterTemplate {
        let inner = &*self.0;
        let sources = |set: usize| self.sources(set);
        let drafter = FilterBuilder { program: &inner.program, table: &inner.table, sources: &sources };
        let (class, admission) = (class as usize, self.admission());
        let numbers = numbers.filter(|number| admission.admits(class, RuleId::Network(*number)));
        drafter.template(class, &inner.classes.list[class].role, numbers)
    }

    pub(crate) fn admission(&self) -> &Admission {
        let inner = &*self.0;
        inner
            .admission
            .get_or_init(|| Admission::new(&inner.program, &inner.table, &inner.classes.list, &inner.tailnet))
    }

    /// The rules that are left out of the map of a class, because it would exceed the [budget](crate::budget).
    pub fn omitted_rules(&self, class: u32) -> impl Iterator<Item = RuleId> {
        self.admission().omitted(class as usize)
    }

    /// The nodes that have [omitted rules](CompiledPolicy::omitted_rules), each with the first of them.
    pub fn nodes_with_omitted_rules(&self) -> impl Iterator<Item = (u64, RuleId)> {
        let classes = self.admission().first_omitted();
        classes.flat_map(|(class, rule)| self.0.classes.list[class].members.iter().map(move |node| (*node, rule)))
    }

    /// As the policy numbers it: `grants[3]`.
    pub fn rule_name(&self, rule: RuleId) -> String {
        match rule {
            RuleId::Network(number) => {
                crate::compile::explain::describe(self.0.program.document.rules.get(number)).rule
            }
            RuleId::Ssh(number) => format!("ssh[{number}]"),
        }
    }

    fn sources(&self, set: usize) -> Arc<SourceList> {
        let inner = &*self.0;
        let render = || {
            SourceList::render(&inner.table.source_sets[set], &inner.classes.list, &inner.tailnet, &inner.table.subnets)
        };
        inner.sources[set].get_or_init(|| Arc::new(render())).clone()
    }

    /// The packet filter of a node.
    pub fn filter(&self, node: u64) -> Vec<FilterRule> {
        let class = self.class_of(node);
        let node = self.0.tailnet.nodes.get(&node);
        class.zip(node).map_or_else(Vec::new, |(class, node)| self.template(class).filter(node))
    }

    /// The packet filter of a node, split by the rules of the policy that it comes from.
    pub fn filter_by_rule(&self, node: u64) -> Vec<(RuleId, Vec<FilterRule>)> {
        let Some((class, node)) = self.class_of(node).zip(self.0.tailnet.nodes.get(&node)) else { return Vec::new() };
        let rules = self.0.table.rules.iter().enumerate();
        let rules = rules.filter(|(_, it)| it.reached.contains(class as usize) || it.named.contains(class as usize));
        let parts = rules.filter_map(|(number, _)| {
            let part = self.template_of_rules(class, number..number + 1).filter(node);
            (!part.is_empty()).then_some((RuleId::Network(number), part))
        });
        parts.collect()
    }

    /// The SSH rules of a node, each with the rule of the policy that it comes from.
    pub fn ssh_by_rule(&self, node: u64) -> Vec<(RuleId, SshRule)> {
        self.class_of(node)
            .map(|class| self.ssh_compiler().by_rule(class as usize, self.admission()))
            .unwrap_or_default()
    }

    /// The rule, and the names of its postures.
    pub fn describe(&self, rule: RuleId) -> (RuleExplanation, Vec<String>) {
        let program = &self.0.program;
        let (explanation, postures) = match rule {
            RuleId::Network(number) => {
                let rule = program.written(&program.rules[number]);
                (explain::describe(rule), rule.map(|rule| &rule.postures))
            }
            RuleId::Ssh(number) => {
                let rule = &program.document.ssh[number];
                (explain::describe_ssh(number, rule), Some(&rule.postures))
            }
        };
        let postures = postures.into_iter().flat_map(BitSet::iter);
        (explanation, postures.map(|posture| program.document.names.postures.list[posture].name.clone()).collect())
    }

    /// The addresses and prefixes in the sources and destinations of the rules.
    pub fn named_prefixes(&self) -> Vec<IpNet> {
        self.named_sets().flatten().copied().collect()
    }

    /// The same prefixes, by the source or destination that names them.
    pub fn named_sets(&self) -> impl Iterator<Item = &[IpNet]> {
        self.0.program.document.sets_in_rules().map(|nets| &nets[..])
    }

    /// The SSH rules of a class.
    pub fn ssh_of_class(&self, class: u32) -> Arc<[SshRule]> {
        let Some(slot) = self.0.rendered(class) else { return Arc::from([]) };
        let rules = || self.ssh_compiler().by_rule(class as usize, self.admission());
        slot.ssh_rules.get_or_init(|| rules().into_iter().map(|(_, rule)| rule).collect()).clone()
    }

    /// The SSH rules of a node.
    pub fn ssh(&self, node: u64) -> Arc<[SshRule]> {
        self.class_of(node).map_or_else(|| Arc::from([]), |class| self.ssh_of_class(class))
    }

    fn ssh_compiler(&self) -> SshCompiler<'_> {
        let inner = &*self.0;
        SshCompiler {
            program: &inner.program,
            classes: &inner.classes,
            of_user: &inner.table.of_user,
            tailnet: &inner.tailnet,
        }
    }

    /// How long an approved check of `source` for `target` as `user` is valid; `None` without such a rule.
    pub fn ssh_check_period(&self, source: u64, target: u64, user: &str) -> Option<CheckPeriod> {
        ssh::check_period(&self.ssh_compiler(), source, target, user)
    }

    /// The attributes of a class from `nodeAttrs`.
    pub fn attributes_of_class(&self, class: u32) -> Arc<Capabilities> {
        let inner = &*self.0;
        let Some(slot) = inner.rendered(class) else { return Arc::default() };
        let role = &inner.classes.list[class as usize].role;
        slot.attributes.get_or_init(|| attributes::of_role(&inner.program, role)).clone()
    }

    /// The attributes of a node from `nodeAttrs`.
    pub fn attributes(&self, node: u64) -> Arc<Capabilities> {
        self.class_of(node).map_or_else(Arc::default, |class| self.attributes_of_class(class))
    }

    /// The services that a class may connect to, sorted by name.
    pub fn services_of_class(&self, viewer: u32) -> Arc<[Arc<PolicyService>]> {
        let inner = &*self.0;
        inner.services.of_class(&inner.program, &inner.table, &inner.tailnet, viewer as usize)
    }

    /// The apps that a class may use, in the order of the text, each with the connectors that answer its queries,
    /// online or not. Empty for connectors.
    pub fn apps_of_class(&self, viewer: u32) -> PermittedApps {
        let inner = &*self.0;
        let slot = if inner.program.apps.is_empty() { None } else { inner.rendered(viewer) };
        let apps = || connectors::apps_of_class(&inner.program, &inner.table, &inner.classes.list, viewer as usize);
        slot.map_or_else(Arc::default, |slot| slot.apps.get_or_init(apps).clone())
    }

    /// Whether the nodes of a class are app connectors.
    pub fn is_connector_class(&self, class: u32) -> bool {
        self.0.classes.list.get(class as usize).is_some_and(|class| class.role.is_connector())
    }

    /// What to tell a node about the postures that keep it out of a rule whose sources name it, in the order of the
    /// text. Postures whose `showAlerts` leave out clients are not listed.
    pub fn posture_failures(&self, node: u64) -> Vec<PostureFailure> {
        let inner = &*self.0;
        let Some(class) =
            Some(node).filter(|_| !inner.program.requirements.is_empty()).and_then(|node| self.class_of(node))
        else {
            return Vec::new();
        };
        let mut failed = BitSet::default();
        let unmet = &inner.classes.list[class as usize].role.unmet;
        unmet.iter().for_each(|requirement| failed.add(&inner.program.requirements[requirement].postures));
        let postures = failed.iter().map(|posture| &inner.program.document.names.postures.list[posture]);
        let shown = postures.filter(|posture| posture.warns_client);
        shown.filter_map(|posture| posture.failure(&inner.tailnet.nodes.get(&node)?.posture)).collect()
    }

    /// The routes a class of viewers in a region may use through a router, sorted.
    pub fn routes_for_class(&self, viewer: u32, region: u32, router: u64) -> Vec<IpNet> {
        let inner = &*self.0;
        let router = inner.tailnet.nodes.get(&router);
        let offered =
            |router| routes::offered(&inner.table, &inner.classes, &inner.tailnet, (viewer as usize, region), router);
        router.map_or_else(Vec::new, |router| offered(router))
    }

    /// The routes a class of viewers would get through a router if it were their only router, sorted.
    pub fn permitted_routes(&self, viewer: u32, router: u64) -> Vec<IpNet> {
        let inner = &*self.0;
        let router = inner.tailnet.nodes.get(&router);
        router.map_or_else(Vec::new, |router| {
            routes::permitted(&inner.table, &inner.classes, &inner.tailnet, viewer as usize, router)
        })
    }

    /// The routes a node outside all regions may use through another, sorted.
    pub fn routes(&self, viewer: u64, router: u64) -> Vec<IpNet> {
        self.class_of(viewer).map_or_else(Vec::new, |class| self.routes_for_class(class, 0, router))
    }

    /// The rules whose text matches packets from one address to another, or which rules nearly do.
    pub fn why(&self, source: IpAddr, target: IpAddr, port: Option<u16>, protocol: Option<u8>) -> AccessVerdict {
        let inner = &*self.0;
        explain::explain_access(&explain::AccessQuery {
            program: &inner.program,
            tailnet: &inner.tailnet,
            source,
            target,
            port,
            protocol,
        })
    }
}
