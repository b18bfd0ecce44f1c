//! Finds the senders that match the same rules of a receiver, without testing each sender against each rule.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use policy::Ranges;

use super::{inbound::Inbound, network::Client};

/// For the IPv4 and the IPv6 address: equal if they match the same rules, and 0 if they match none.
pub(super) type Signature = [u32; 2];

pub(super) struct SourceIndex {
    /// Sorted, each with its sender.
    addresses: Vec<(IpAddr, usize)>,
    senders: usize,
    /// The indexes of `addresses` in each list of sources, by the list's address in memory.
    matches: BTreeMap<usize, (Arc<Ranges>, Vec<usize>)>,
}

impl SourceIndex {
    pub fn new<'a>(senders: impl ExactSizeIterator<Item = &'a Client>) -> SourceIndex {
        let mut index = SourceIndex { addresses: Vec::new(), senders: senders.len(), matches: BTreeMap::new() };
        for (sender, client) in senders.enumerate() {
            index.addresses.extend(client.ipv4.into_iter().chain(client.ipv6).map(|address| (address, sender)));
        }
        index.addresses.sort_unstable();
        index
    }

    /// Those of all senders, and how many matches that took.
    pub fn signatures(&mut self, filters: &[Inbound]) -> (Vec<Signature>, usize) {
        let (addresses, mut signatures) = (&self.addresses, vec![[0; 2]; self.senders]);
        let between = |(first, last): (IpAddr, IpAddr)| {
            (addresses.partition_point(|it| it.0 < first)..addresses.len())
                .take_while(move |at| addresses[*at].0 <= last)
        };
        // Each rule moves its matches from their signature to a new one.
        let (mut successors, mut matches) = (vec![0], 0);
        let mut split = |matched: &[usize]| {
            let first_new = successors.len() as u32;
            for (address, sender) in matched.iter().map(|at| addresses[*at]) {
                let signature: &mut u32 = &mut signatures[sender][usize::from(address.is_ipv6())];
                if successors[*signature as usize] < first_new {
                    successors[*signature as usize] = successors.len() as u32;
                    successors.push(0);
                }
                *signature = successors[*signature as usize];
            }
            matches += matched.len();
        };
        for sources in filters.iter().flat_map(|filter| &filter.rules).map(|rule| &rule.sources) {
            let find = || (sources.clone(), sources.ends().into_iter().flat_map(between).collect());
            split(&self.matches.entry(Arc::as_ptr(sources).addr()).or_insert_with(find).1);
        }
        for rule in filters.iter().flat_map(|filter| filter.ssh.iter()) {
            split(&Vec::from_iter(rule.principals.iter().flat_map(|address| between((*address, *address)))));
        }
        (signatures, matches)
    }
}
