//! The sources of filter rules: a list of addresses, prefixes and ranges, rendered once for all nodes that need it.

use std::{collections::BTreeSet, net::IpAddr, sync::OnceLock};

use ipnet::IpNet;

use super::{bit_set::BitSet, classes::ClassList, relations::SourceSet};
use crate::{
    ranges::{INTERNET, Ranges},
    tailnet::Tailnet,
};

/// The addresses of a tailnet: 100.64.0.0/10 without what Chrome OS uses for itself, and Tailscale's own prefix.
const TAILNET: [&str; 3] = ["100.64.0.0-100.115.91.255", "100.115.94.0-100.127.255.255", "fd7a:115c:a1e0::/48"];

/// A list of sources.
#[derive(Debug, Default)]
pub struct SourceList {
    /// The entries before and after the addresses of nodes, which become text only when that is asked for.
    before: Vec<String>,
    nodes: Vec<IpAddr>,
    after: Vec<String>,
    words: OnceLock<Vec<String>>,
    json: OnceLock<String>,
}

impl PartialEq for SourceList {
    fn eq(&self, other: &SourceList) -> bool {
        let has_same_parts = || (&self.before, &self.nodes, &self.after) == (&other.before, &other.nodes, &other.after);
        std::ptr::eq(self, other) || (self.len() == other.len() && (has_same_parts() || self.json() == other.json()))
    }
}

impl SourceList {
    pub(crate) fn render(
        set: &SourceSet,
        classes: &ClassList,
        tailnet: &Tailnet,
        subnets: &BTreeSet<IpNet>,
    ) -> SourceList {
        let mut words: Vec<String> = Vec::new();
        if set.anything {
            return SourceList { before: vec!["*".to_owned()], ..SourceList::default() };
        }
        if set.tailnet {
            words.extend(TAILNET.map(str::to_owned));
            words.extend(subnets.iter().map(word_of));
        }
        if set.internet {
            words.extend(internet_words());
        }
        // Ordered by node id, so that the list does not depend on the classes.
        let addresses = |listed: &BitSet| {
            let mut members: Vec<u64> =
                listed.iter().flat_map(|class| classes[class].members.iter().copied()).collect();
            members.sort_unstable();
            members.into_iter().filter_map(|member| tailnet.nodes.get(&member)).flat_map(|node| node.addresses())
        };
        let is_within = |address: &IpAddr| set.within.iter().any(|nets| nets.containing(*address).is_some());
        let nodes = addresses(&set.classes).chain(addresses(&set.partly).filter(is_within)).collect();
        let after =
            BTreeSet::from_iter(set.nets.iter().flat_map(|nets| nets.iter())).into_iter().map(word_of).collect();
        let list = SourceList { before: words, nodes, after, ..SourceList::default() };
        match set.tailnet && !set.nets.is_empty() {
            true => {
                SourceList { before: BTreeSet::from_iter(list.texts()).into_iter().collect(), ..SourceList::default() }
            }
            false => list,
        }
    }

    fn len(&self) -> usize {
        self.before.len() + self.nodes.len() + self.after.len()
    }

    fn texts(&self) -> Vec<String> {
        let nodes = self.nodes.iter().map(ToString::to_string);
        self.before.iter().cloned().chain(nodes).chain(self.after.iter().cloned()).collect()
    }

    /// The addresses of all entries.
    pub fn ranges(&self) -> Ranges {
        let nodes = Ranges::of(&Vec::from_iter(self.nodes.iter().map(|address| IpNet::from(*address))));
        nodes.with(&[Ranges::of_words(&self.before), Ranges::of_words(&self.after)])
    }

    /// The entries: `*`, an address, a prefix without host bits, or `first-last`.
    pub fn words(&self) -> &[String] {
        self.words.get_or_init(|| self.texts())
    }

    /// The entries as a JSON list, rendered once. No entry needs an escape.
    pub fn json(&self) -> &str {
        self.json.get_or_init(|| match self.len() == 0 {
            true => "[]".to_owned(),
            false => format!("[\"{}\"]", self.words().join("\",\"")),
        })
    }
}

/// What `*` stands for as a source, beside subnet routes.
pub fn tailnet_addresses() -> Ranges {
    Ranges::of_words(&TAILNET.map(str::to_owned))
}

/// A prefix, or an address alone.
pub(crate) fn word_of(net: &IpNet) -> String {
    match net.prefix_len() == net.max_prefix_len() {
        true => net.addr().to_string(),
        false => net.to_string(),
    }
}

/// The public internet.
pub(crate) fn internet_words() -> Vec<String> {
    INTERNET.each_range().map(|(first, last)| format!("{first}-{last}")).collect()
}
