//! All that decides what one source may do at one node.

use std::{collections::BTreeMap, net::IpAddr, ops::Range};

use api::policy::PlaceKind;
use policy::{Ranges, SshRule};

use super::{
    groups::Origin,
    inbound::{Inbound, Service},
    network::{Client, Families, Network, Peer, union},
};

/// Two nodes as each has the other in its map.
#[derive(PartialEq)]
pub(super) struct Peering {
    pub sender: Peer,
    pub receiver: Peer,
}

/// What a receiver's rules and both maps say about one source. Sources with equal links have equal access, and the
/// default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link {
    /// For each rule of the receiver's filter, the addresses of the source that it matches.
    rules: Vec<Families>,
    /// For each of its SSH rules, whether it matches the source.
    ssh_rules: Vec<bool>,
    pub receiver: Peer,
    /// The source is behind a router that the receiver does not use for it now.
    pub standby: bool,
}

impl Peering {
    /// `None` if they do not see each other.
    pub fn of(network: &Network, sender: &Client, receiver: &Client) -> Option<Peering> {
        Some(Peering { receiver: network.peer(sender, receiver)?, sender: network.peer(receiver, sender)? })
    }

    pub fn link(&self, origin: &Origin, receiver: &Client, inbound: &Inbound) -> Link {
        let (Peer { own, routed }, is_own) = (&self.sender, origin.kind == PlaceKind::Node);
        // No failover brings packets from a router's own subnet to it through another router.
        let is_local = |address| receiver.router.as_ref().is_some_and(|router| router.subnets.contains(address));
        let is_accepted = |address: &IpAddr| match is_own {
            true => own.has(*address),
            false => routed.now.contains(*address) || (routed.at_most.contains(*address) && !is_local(*address)),
        };
        let (ipv4, ipv6) = (origin.ipv4.filter(is_accepted), origin.ipv6.filter(is_accepted));
        let Some(address) = ipv4.or(ipv6) else { return Link::default() };
        let matched = |sources: &Ranges| Families {
            ipv4: ipv4.is_some_and(|address| sources.contains(address)),
            ipv6: ipv6.is_some_and(|address| sources.contains(address)),
        };
        Link {
            rules: inbound.rules.iter().map(|rule| matched(&rule.sources)).collect(),
            ssh_rules: inbound.ssh.iter().map(|rule| rule.principals.binary_search(&address).is_ok()).collect(),
            receiver: self.receiver.clone(),
            standby: !is_own && !routed.now.contains(address),
        }
    }
}

impl Link {
    /// For each rule of the policy that matches the source: its part of the filter, and a link to that part alone.
    pub fn by_rule(&self, inbound: &Inbound) -> impl Iterator<Item = (Range<usize>, Link)> {
        let mut end = 0;
        inbound.rules.chunk_by(|one, next| one.origin == next.origin).filter_map(move |chunk| {
            let part = end..end + chunk.len();
            end = part.end;
            let rules = self.rules.get(part.clone()).filter(|all| all.iter().any(|it| it.ipv4 || it.ipv6))?.to_vec();
            Some((part, Link { rules, ssh_rules: Vec::new(), receiver: self.receiver.clone(), standby: self.standby }))
        })
    }

    /// Where the receiver's filter allows each service, whether or not the sender has a route there.
    pub fn services<'a>(&self, inbound: &'a Inbound) -> BTreeMap<&'a Service, Ranges> {
        let mut services: BTreeMap<&Service, Vec<Ranges>> = BTreeMap::new();
        for (rule, matched) in inbound.rules.iter().zip(&self.rules).filter(|(_, it)| it.ipv4 || it.ipv6) {
            for (service, destinations) in &rule.allows {
                services.entry(service).or_default().push(matched.of(destinations));
            }
        }
        services.into_iter().map(|(service, destinations)| (service, union(destinations))).collect()
    }

    /// The SSH rules that match the source, in order.
    pub fn ssh_rules<'a>(&self, inbound: &'a Inbound) -> Vec<&'a SshRule> {
        inbound.ssh.iter().zip(&self.ssh_rules).filter(|(_, matches)| **matches).map(|(rule, _)| rule).collect()
    }
}
