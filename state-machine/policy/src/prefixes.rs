//! The prefixes of a host or an IP set, stored once however many rules name them.

use std::{cmp::Ordering, net::IpAddr, ops::Deref, sync::Arc};

use ipnet::IpNet;

use crate::ranges::{INTERNET, Ranges};

/// A sorted list of prefixes; cheap to clone. The searches need prefixes that do not overlap, as those of a set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Prefixes {
    nets: Arc<[IpNet]>,
    /// Whether it is a set that was made from `autogroup:internet`.
    is_internet: bool,
}

impl Prefixes {
    /// The same addresses as a part of `autogroup:internet`, which exit nodes deliver.
    pub fn of_internet(self) -> Prefixes {
        Prefixes { is_internet: self.has_public_address(), ..self }
    }

    pub fn is_internet(&self) -> bool {
        self.is_internet
    }

    /// Whether, as a destination, it lets nodes use exit nodes.
    pub fn offers_exit_nodes(&self) -> bool {
        self.is_internet || self.has_exit_route()
    }

    /// The prefix that has the address.
    pub fn containing(&self, address: IpAddr) -> Option<&IpNet> {
        self.first_between(address, address)
    }

    pub fn overlaps(&self, net: &IpNet) -> bool {
        self.first_between(net.network(), net.broadcast()).is_some()
    }

    /// Whether both have an address in common. Costs as much as the shorter one is long.
    pub fn intersects(&self, ranges: &Ranges) -> bool {
        match self.len() <= ranges.len() {
            true => self.iter().any(|net| ranges.overlaps(net)),
            false => ranges.each_range().any(|(first, last)| self.first_between(first, last).is_some()),
        }
    }

    pub fn has_public_address(&self) -> bool {
        self.intersects(&INTERNET)
    }

    /// Whether it has `0.0.0.0/0` or `::/0`.
    pub fn has_exit_route(&self) -> bool {
        let starts = [IpAddr::from([0; 4]), IpAddr::from([0_u8; 16])];
        starts.into_iter().filter_map(|start| self.containing(start)).any(|net| net.prefix_len() == 0)
    }

    /// Whether, as a destination, it gives a node a route. Exit routes come as a
    /// pair, because clients take only a peer with both for an exit node.
    pub fn covers_route(&self, route: &IpNet) -> bool {
        if route.prefix_len() == 0 { self.offers_exit_nodes() } else { self.overlaps(route) }
    }

    fn first_between(&self, first: IpAddr, last: IpAddr) -> Option<&IpNet> {
        self.get(self.partition_point(|net| net.broadcast() < first)).filter(|net| net.network() <= last)
    }
}

impl Deref for Prefixes {
    type Target = [IpNet];

    fn deref(&self) -> &[IpNet] {
        &self.nets
    }
}

impl FromIterator<IpNet> for Prefixes {
    fn from_iter<I: IntoIterator<Item = IpNet>>(nets: I) -> Prefixes {
        Prefixes { nets: nets.into_iter().collect(), is_internet: false }
    }
}

impl Ord for Prefixes {
    fn cmp(&self, other: &Prefixes) -> Ordering {
        let nets = if Arc::ptr_eq(&self.nets, &other.nets) { Ordering::Equal } else { self.nets.cmp(&other.nets) };
        nets.then(self.is_internet.cmp(&other.is_internet))
    }
}

impl PartialOrd for Prefixes {
    fn partial_cmp(&self, other: &Prefixes) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Prefixes {
    fn eq(&self, other: &Prefixes) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Prefixes {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ranges::overlap;

    #[test]
    fn searches_agree_with_a_scan() {
        let words = "0.0.0.0/0 8.0.0.0/7 9.0.0.0/8 10.0.0.0/8 10.1.0.0/16 10.2.0.1/32 ::/0 2001:db8::/32 fd00::1/128";
        let all: Vec<IpNet> = words.split(' ').map(|word| word.parse().unwrap()).collect();
        for chosen in 0..1 << all.len() {
            let nets: Vec<IpNet> = (0..all.len()).filter(|at| chosen >> at & 1 == 1).map(|at| all[at]).collect();
            let set: Prefixes = Ranges::of(&nets).each_prefix().collect();
            assert_eq!(set.has_exit_route(), nets.iter().any(|net| net.prefix_len() == 0));
            assert_eq!(set.has_public_address(), nets.iter().any(|net| INTERNET.overlaps(net)));
            for net in &all {
                let overlaps = nets.iter().any(|own| overlap(own, net));
                assert_eq!([set.overlaps(net), set.intersects(&Ranges::of(&[*net]))], [overlaps; 2]);
                assert_eq!(set.containing(net.addr()), set.iter().find(|own| own.contains(&net.addr())));
            }
        }
    }
}
