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
        attributes,
        classes::NodeClasses,
        explain::{self, AccessVerdict, RuleExplanation},
        filter::{Capabilities, FilterBuilder, FilterRule, FilterTemplate},
        indexed::{Destination, IndexedDocument},
        relations::{ClassRelations, SourceSet},
        routes,
        sources::SourceList,
        ssh::{self, SshCompiler, SshRule},
    },
    language::document::{CheckPeriod, Document},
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
    subnets: Vec<IpNet>,
    /// By index of the source set.
    sources: Vec<Arc<OnceLock<Arc<SourceList>>>>,
    /// By class.
    templates: Vec<OnceLock<Arc<FilterTemplate>>>,
    ssh_rules: Vec<OnceLock<Arc<[SshRule]>>>,
    attributes: Vec<OnceLock<Arc<Capabilities>>>,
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
        let sources = table.source_sets.iter().map(|_| Arc::default()).collect();
        CompiledPolicy::of(program, Arc::default(), tailnet, classes, table, sources)
    }

    fn of(
        program: Arc<IndexedDocument>,
        numbering: Arc<()>,
        tailnet: Tailnet,
        classes: NodeClasses,
        table: Arc<ClassRelations>,
        sources: Vec<Arc<OnceLock<Arc<SourceList>>>>,
    ) -> CompiledPolicy {
        let count = classes.list.len();
        let subnets = table.subnets.iter().copied().collect();
        let (templates, ssh_rules) = (vec![OnceLock::new(); count], vec![OnceLock::new(); count]);
        let attributes = vec![OnceLock::new(); count];
        CompiledPolicy(Arc::new(Inner {
            program,
            numbering,
            tailnet,
            classes,
            table,
            subnets,
            sources,
            templates,
            ssh_rules,
            attributes,
        }))
    }

    /// The same policy after the tailnet changed. `moved` are the nodes that were added, removed or changed, and all
    /// nodes of changed users. Costs what changed, unless a class was added or lost its last member.
    pub fn moved(&self, tailnet: Tailnet, moved: &[u64]) -> CompiledPolicy {
        let old = &*self.0;
        let change = old.classes.moved(&old.program, &tailnet, moved);
        if change.classes.empty() * 2 > change.classes.list.len() {
            return CompiledPolicy::new(old.program.clone(), tailnet);
        }
        if !change.reshaped {
            let keep = |(set, written): (&SourceSet, &Arc<OnceLock<Arc<SourceList>>>)| match set
                .classes
                .intersects(&change.touched)
            {
                true => Arc::default(),
                false => written.clone(),
            };
            let sources = old.table.source_sets.iter().zip(&old.sources).map(keep).collect();
            let (program, numbering) = (old.program.clone(), old.numbering.clone());
            return CompiledPolicy::of(program, numbering, tailnet, change.classes, old.table.clone(), sources);
        }
        let table = ClassRelations::new(&old.program, &change.classes.list);
        let same_subnets = table.subnets == old.table.subnets;
        let reusable = |set: &SourceSet| !set.classes.intersects(&change.touched) && (same_subnets || !set.tailnet);
        let old_sets = old.table.source_sets.iter().zip(&old.sources).filter(|(set, _)| reusable(set));
        let written: BTreeMap<&SourceSet, &Arc<OnceLock<Arc<SourceList>>>> = old_sets.collect();
        let sources =
            table.source_sets.iter().map(|set| written.get(set).map_or_else(Arc::default, |kept| (*kept).clone()));
        let sources = sources.collect();
        let (program, numbering) = (old.program.clone(), old.numbering.clone());
        CompiledPolicy::of(program, numbering, tailnet, change.classes, Arc::new(table), sources)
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
            && old.tailnet.primaries.ptr_eq(&new.tailnet.primaries)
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
        let Some(slot) = inner.templates.get(class as usize) else { return Arc::default() };
        slot.get_or_init(|| Arc::new(self.template_of_rules(class, 0..inner.program.rules.len()))).clone()
    }

    fn template_of_rules(&self, class: u32, numbers: Range<usize>) -> FilterTemplate {
        let inner = &*self.0;
        let sources = |set: usize| self.sources(set);
        let drafter = FilterBuilder { program: &inner.program, table: &inner.table, sources: &sources };
        drafter.template(class as usize, &inner.classes.list[class as usize].role, numbers)
    }

    fn sources(&self, set: usize) -> Arc<SourceList> {
        let inner = &*self.0;
        let render =
            || SourceList::render(&inner.table.source_sets[set], &inner.classes.list, &inner.tailnet, &inner.subnets);
        inner.sources[set].get_or_init(|| Arc::new(render())).clone()
    }

    /// The packet filter of a node.
    pub fn filter(&self, node: u64) -> Vec<FilterRule> {
        let class = self.class_of(node);
        let node = self.0.tailnet.nodes.get(&node);
        class.zip(node).map_or_else(Vec::new, |(class, node)| self.template(class).filter(node))
    }

    /// The packet filter of a node, split by the rules of the policy that it comes from.
    pub fn filter_by_rule(&self, node: u64) -> Vec<(RuleExplanation, Vec<FilterRule>)> {
        let Some((class, node)) = self.class_of(node).zip(self.0.tailnet.nodes.get(&node)) else { return Vec::new() };
        let program = &self.0.program;
        let parts = program.rules.iter().enumerate().filter_map(|(number, rule)| {
            let part = self.template_of_rules(class, number..number + 1).filter(node);
            (!part.is_empty()).then(|| (explain::describe(program.written(rule)), part))
        });
        parts.collect()
    }

    /// The addresses and prefixes in the sources and destinations of the rules.
    pub fn named_prefixes(&self) -> Vec<IpNet> {
        let mut prefixes = Vec::new();
        for rule in &self.0.program.rules {
            prefixes.extend(rule.sources.nets.iter().map(|(_, net)| *net));
            for target in &rule.targets {
                if let Destination::Nets(_, nets) = &target.what {
                    prefixes.extend_from_slice(nets);
                }
            }
        }
        prefixes
    }

    /// The SSH rules of a class.
    pub fn ssh_of_class(&self, class: u32) -> Arc<[SshRule]> {
        let Some(slot) = self.0.ssh_rules.get(class as usize) else { return Arc::from([]) };
        slot.get_or_init(|| self.ssh_compiler().of_class(class as usize).into()).clone()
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
        let Some(slot) = inner.attributes.get(class as usize) else { return Arc::default() };
        let role = &inner.classes.list[class as usize].role;
        slot.get_or_init(|| Arc::new(attributes::of_role(&inner.program, role))).clone()
    }

    /// The attributes of a node from `nodeAttrs`.
    pub fn attributes(&self, node: u64) -> Arc<Capabilities> {
        self.class_of(node).map_or_else(Arc::default, |class| self.attributes_of_class(class))
    }

    /// The routes a class of viewers may use through a router, sorted.
    pub fn routes_for_class(&self, viewer: u32, router: u64) -> Vec<IpNet> {
        let inner = &*self.0;
        let router = inner.tailnet.nodes.get(&router);
        let offered = |router| routes::offered(&inner.table, &inner.classes, &inner.tailnet, viewer as usize, router);
        router.map_or_else(Vec::new, |router| offered(router))
    }

    /// The routes a class of viewers would get through a router if it were their only router, sorted.
    pub fn permitted_routes(&self, viewer: u32, router: u64) -> Vec<IpNet> {
        let inner = &*self.0;
        let router = inner.tailnet.nodes.get(&router);
        router.map_or_else(Vec::new, |router| routes::permitted(&inner.table, &inner.classes, viewer as usize, router))
    }

    /// The routes a node may use through another, sorted.
    pub fn routes(&self, viewer: u64, router: u64) -> Vec<IpNet> {
        self.class_of(viewer).map_or_else(Vec::new, |class| self.routes_for_class(class, router))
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
