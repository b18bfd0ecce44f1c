//! Limits for what a policy expands to.
//!
//! A short text can multiply two long lists, and every member would then run out of memory at the same entry of the
//! log. So a new policy is measured before it is proposed. The sizes are estimates that may change with any release,
//! which is why apply does not use them.

use std::{
    collections::BTreeSet,
    ops::{Add, Mul},
};

use serde_json::Value;

use crate::{
    CompiledPolicy, RuleId,
    checks::range_named,
    compile::{
        admission::{Demand, Part},
        filter::Capabilities,
    },
    error::ReadError,
    language::{
        alias::Alias,
        document::{Document, NodeAttributes, Rule},
    },
};

/// The memory for the parsed policy and its indexes.
pub const POLICY_MEMORY_MAX: u64 = 48 << 20;
/// The memory for the rules of all maps, for up to [`BASE_NODES`] nodes. It grows in proportion beyond that.
pub const MAPS_MEMORY_MAX: u64 = 128 << 20;
/// The rules and attributes in the map of one node, as JSON. It grows in the same way, to four times as much.
pub const MAP_BYTES_MAX: u64 = 16 << 20;
/// The size of a tailnet for which the limits are given.
pub const BASE_NODES: usize = 1_000;
/// The prefixes of all IP sets.
pub const SET_PREFIXES_MAX: usize = 200_000;
/// The addresses that all tests of `*` and of prefixes look at.
pub const TEST_ADDRESSES_MAX: usize = 5_000_000;

/// Bytes in memory: of a name in a list, of a prefix with its place in the index, and of a rule without its lists.
const NAME: usize = 160;
const PREFIX: usize = 160;
const RULE: usize = 600;
/// A rule with `autogroup:self` has this for each user and protocol.
const OWN_RULE: usize = 16;

/// What a policy expands to in one tailnet, with the limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicySize {
    pub policy: Usage,
    pub all_maps: Usage,
    pub largest_map: Usage,
    /// A node that has the largest map.
    pub largest_node: Option<u64>,
}

/// Estimated bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    pub limit: u64,
    /// The part of the policy that takes most of them, such as `grants[3]`.
    pub largest_part: Option<String>,
}

/// Bytes in the JSON of one map, and in the memory of a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub map: u64,
    pub memory: u64,
}

impl Add for Cost {
    type Output = Cost;

    fn add(self, other: Cost) -> Cost {
        Cost { map: self.map.saturating_add(other.map), memory: self.memory.saturating_add(other.memory) }
    }
}

impl Mul<usize> for Cost {
    type Output = Cost;

    fn mul(self, times: usize) -> Cost {
        Cost { map: self.map.saturating_mul(times as u64), memory: self.memory.saturating_mul(times as u64) }
    }
}

pub(crate) fn maps_limit(nodes: usize) -> Cost {
    let scaled = |limit: u64| limit * nodes.max(BASE_NODES) as u64 / BASE_NODES as u64;
    Cost { map: scaled(MAP_BYTES_MAX).min(4 * MAP_BYTES_MAX), memory: scaled(MAPS_MEMORY_MAX) }
}

/// The limits that do not depend on the tailnet.
pub(crate) fn check_document(document: &Document) -> Result<(), ReadError> {
    Measured::of_document(document).within(POLICY_MEMORY_MAX, "the policy would take", "of memory")?;
    let per_range = document.sets_in_rules().map(|nets| nets.len()).sum::<usize>()
        + document.rules.iter().map(|rule| rule.aliases().count()).sum::<usize>();
    let mut addresses = 0;
    for test in &document.tests {
        let wildcards = test.accept.iter().chain(&test.deny).filter(|word| word.contains("*:") || word.contains("*]"));
        addresses += range_named(document, &test.source).map_or(0, |nets| nets.len() + per_range);
        addresses += wildcards.count() * per_range;
        if addresses > TEST_ADDRESSES_MAX {
            let message = format!(
                "tests[{}]: the tests up to this one would look at more than {TEST_ADDRESSES_MAX} addresses",
                test.index
            );
            return Err(
                ReadError::new(test.at, message).hint("name single addresses in them instead of * and prefixes")
            );
        }
    }
    Ok(())
}

/// The limits for the maps of the tailnet that the document was compiled for.
pub(crate) fn check_maps(document: &Document, compiled: &CompiledPolicy) -> Result<PolicySize, ReadError> {
    let (admission, limit) = (compiled.admission(), maps_limit(compiled.tailnet().nodes.len()));
    let measured = |demand: Demand| Measured {
        bytes: demand.bytes,
        largest: demand.largest.and_then(|(bytes, part)| {
            let (name, at) = match part {
                Part::Rule(RuleId::Network(number)) => document.rules.get(number).map(name_of)?,
                Part::Rule(RuleId::Ssh(number)) => (format!("ssh[{number}]"), document.ssh[number].at),
                Part::Attributes(number) => (format!("nodeAttrs[{number}]"), document.node_attributes[number].at),
            };
            Some((bytes, name, at))
        }),
    };
    let (largest, largest_node) = admission.largest;
    let of_node = format!("in the map of node {}", largest_node.unwrap_or_default());
    Ok(PolicySize {
        policy: Measured::of_document(document).within(POLICY_MEMORY_MAX, "the policy would take", "of memory")?,
        largest_map: measured(largest).within(limit.map, "the rules would take", &of_node)?,
        all_maps: measured(admission.all).within(limit.memory, "the maps of all nodes would take", "of memory")?,
        largest_node,
    })
}

#[derive(Default)]
struct Measured {
    bytes: u64,
    /// Bytes, name and position.
    largest: Option<(u64, String, u32)>,
}

impl Measured {
    fn of_document(document: &Document) -> Measured {
        let mut sum = Measured::default();
        let names = &document.names;
        for (name, nets) in &names.ip_sets {
            sum.add(nets.len() * PREFIX, || (format!("ipsets[{name:?}]"), 0));
        }
        let lists = names.groups.values().chain(names.tag_owners.values());
        let defined = names.hosts.len() + lists.map(|list| 1 + list.len()).sum::<usize>();
        sum.add(defined * NAME, || ("groups, hosts and tagOwners".to_owned(), 0));

        // Rules hold lists of names as one bit for each name of the policy.
        let of_ssh = document.ssh.iter().flat_map(|rule| rule.sources.iter().chain(&rule.targets));
        let of_attributes = document.node_attributes.iter().flat_map(|entry| entry.targets.iter());
        let aliases = document.rules.iter().flat_map(Rule::aliases).chain(of_ssh).chain(of_attributes);
        let bits = (BTreeSet::from_iter(aliases).len() + names.tag_owners.len()) / 8;
        for rule in &document.rules {
            let is_own = rule.targets.iter().any(|target| target.alias == Alias::SelfNodes);
            let ports = rule.traffic.iter().map(|it| &it.ports).chain(rule.targets.iter().map(|it| &it.ports));
            let bytes = RULE
                + (rule.aliases().count() + rule.via.len()) * NAME
                + (1 + usize::from(!rule.via.is_empty())) * bits
                + ports.map(|ports| 64 + 8 * ports.len()).sum::<usize>()
                + usize::from(is_own) * rule.traffic.len() * OWN_RULE * BASE_NODES
                + of_capabilities(&rule.app).memory as usize;
            sum.add(bytes, || name_of(rule));
        }
        for (number, rule) in document.ssh.iter().enumerate() {
            let words = rule.sources.len() + rule.targets.len() + rule.users.len() + rule.accept_env.len();
            sum.add(RULE + (words + rule.recorders.len()) * NAME + 3 * bits, || (format!("ssh[{number}]"), rule.at));
        }
        for (number, entry) in document.node_attributes.iter().enumerate() {
            let bytes = RULE + entry.targets.len() * NAME + bits + of_attributes_in(document, entry);
            sum.add(bytes, || (format!("nodeAttrs[{number}]"), entry.at));
        }
        // Each expectation of a test may fail, with a message that repeats its names.
        for test in &document.tests {
            let messages = test.accept.iter().chain(&test.deny).map(|word| 2 * NAME + test.source.len() + word.len());
            sum.add(RULE + messages.sum::<usize>(), || (format!("tests[{}]", test.index), test.at));
        }
        for test in &document.ssh_tests {
            let logins = || test.accept.iter().chain(&test.check).chain(&test.deny);
            let (count, bytes) =
                (logins().count(), logins().map(|it| NAME + test.source.len() + it.len()).sum::<usize>());
            let targets = test.targets.iter().map(|target| {
                let addresses = if let Alias::Nets(set) = target { set.nets.len() } else { 1 };
                addresses * NAME + bytes + count * target.to_string().len()
            });
            sum.add(RULE + targets.sum::<usize>(), || (format!("sshTests[{}]", test.index), test.at));
        }
        sum
    }

    fn add(&mut self, bytes: usize, part: impl FnOnce() -> (String, u32)) {
        let bytes = bytes as u64;
        self.bytes += bytes;
        if bytes > self.largest.as_ref().map_or(0, |(most, ..)| *most) {
            let (name, at) = part();
            self.largest = Some((bytes, name, at));
        }
    }

    fn within(self, limit: u64, what: &str, place: &str) -> Result<Usage, ReadError> {
        if self.bytes <= limit {
            return Ok(Usage { bytes: self.bytes, limit, largest_part: self.largest.map(|(_, name, _)| name) });
        }
        let (most, name, at) = self.largest.unwrap_or_default();
        let (bytes, limit, most) = (shown(self.bytes), shown(limit), shown(most));
        let message = format!(
            "{what} about {bytes} {place}, and at most {limit} are allowed; the largest part is {name} with {most}"
        );
        Err(ReadError::new(at, message).hint(
            "the lists of a rule are multiplied: shorten one of them, write ranges of ports and wider prefixes, or \
             merge rules that differ only in src",
        ))
    }
}

/// Bytes for people.
pub fn shown(bytes: u64) -> String {
    if bytes < 10 << 20 {
        format!("{} KiB", bytes.div_ceil(1 << 10))
    } else {
        format!("{} MiB", bytes.div_ceil(1 << 20))
    }
}

fn name_of(rule: &Rule) -> (String, u32) {
    (format!("{}[{}]", rule.section.name(), rule.index), rule.at)
}

/// Each connector tag of an app is compared with each target of its entry.
fn of_attributes_in(document: &Document, entry: &NodeAttributes) -> usize {
    let apps = document.apps.iter().filter(|app| std::sync::Arc::ptr_eq(&app.targets, &entry.targets));
    of_attributes(entry).memory as usize + apps.map(|app| app.connectors.len() * entry.targets.len()).sum::<usize>()
}

pub(crate) fn of_attributes(entry: &NodeAttributes) -> Cost {
    entry.attributes.iter().fold(of_capabilities(&entry.app), |sum, name| sum + of_key(name))
}

pub(crate) fn of_capabilities(app: &Capabilities) -> Cost {
    let values = app.values().flatten().map(of_value);
    app.keys().map(|name| of_key(name)).chain(values).fold(Cost::default(), Add::add)
}

fn of_key(name: &str) -> Cost {
    Cost { map: 8, memory: 112 } + Cost { map: 1, memory: 1 } * name.len()
}

fn of_value(value: &Value) -> Cost {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => Cost { map: 24, memory: 32 },
        Value::String(text) => Cost { map: 3, memory: 56 } + Cost { map: 1, memory: 1 } * text.len(),
        Value::Array(items) => items.iter().map(of_value).fold(Cost { map: 3, memory: 48 }, Add::add),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| of_key(name) + of_value(value));
            fields.fold(Cost { map: 3, memory: 560 }, Add::add)
        }
    }
}
