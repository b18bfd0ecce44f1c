//! Sets of addresses as ranges: merged, cut, and converted back to prefixes.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::LazyLock,
};

use ipnet::{IpNet, IpSubnets, Ipv4Subnets, Ipv6Subnets};

/// Addresses of both families; ranges are sorted and do not touch.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ranges {
    v4: Vec<(u128, u128)>,
    v6: Vec<(u128, u128)>,
}

impl Ranges {
    pub fn of(nets: &[IpNet]) -> Ranges {
        let (mut v4, mut v6) = (Vec::new(), Vec::new());
        for net in nets {
            match net {
                IpNet::V4(net) => v4.push((net.network().to_bits().into(), net.broadcast().to_bits().into())),
                IpNet::V6(net) => v6.push((net.network().to_bits(), net.broadcast().to_bits())),
            }
        }
        Ranges { v4: joined(v4), v6: joined(v6) }
    }

    /// The addresses of words of a packet filter: `*`, an address, a prefix or `first-last`.
    pub fn of_words(words: &[String]) -> Ranges {
        let (mut v4, mut v6) = (Vec::new(), Vec::new());
        for word in words {
            let ends = match (word.split_once('-'), word.parse::<IpAddr>()) {
                (_, Ok(address)) => Some((address, address)),
                (Some((first, last)), _) => first.parse().ok().zip(last.parse().ok()),
                (None, _) => word.parse::<IpNet>().ok().map(|net| (net.network(), net.broadcast())),
            };
            match ends {
                Some((IpAddr::V4(first), IpAddr::V4(last))) => v4.push((first.to_bits().into(), last.to_bits().into())),
                Some((IpAddr::V6(first), IpAddr::V6(last))) => v6.push((first.to_bits(), last.to_bits())),
                _ if word == "*" => return Ranges { v4: vec![(0, u32::MAX.into())], v6: vec![(0, u128::MAX)] },
                _ => {}
            }
        }
        Ranges { v4: joined(v4), v6: joined(v6) }
    }

    /// `None` if it ends before it begins, or in another family.
    pub fn between(first: IpAddr, last: IpAddr) -> Option<Ranges> {
        match (first, last) {
            (IpAddr::V4(first), IpAddr::V4(last)) if first <= last => {
                Some(Ranges { v4: vec![(first.to_bits().into(), last.to_bits().into())], v6: Vec::new() })
            }
            (IpAddr::V6(first), IpAddr::V6(last)) if first <= last => {
                Some(Ranges { v4: Vec::new(), v6: vec![(first.to_bits(), last.to_bits())] })
            }
            _ => None,
        }
    }

    pub fn with(self, others: &[Ranges]) -> Ranges {
        let all = || std::iter::once(&self).chain(others);
        let v4 = joined(all().flat_map(|ranges| ranges.v4.iter().copied()).collect());
        Ranges { v4, v6: joined(all().flat_map(|ranges| ranges.v6.iter().copied()).collect()) }
    }

    pub fn without(&self, other: &Ranges) -> Ranges {
        Ranges { v4: cut(&self.v4, &other.v4), v6: cut(&self.v6, &other.v6) }
    }

    /// The addresses that are in both.
    pub fn both(&self, other: &Ranges) -> Ranges {
        self.without(&self.without(other))
    }

    /// The addresses of the chosen families.
    pub fn of_families(&self, ipv4: bool, ipv6: bool) -> Ranges {
        let kept = |ranges: &[(u128, u128)], keep: bool| if keep { ranges.to_vec() } else { Vec::new() };
        Ranges { v4: kept(&self.v4, ipv4), v6: kept(&self.v6, ipv6) }
    }

    pub fn is_empty(&self) -> bool {
        self.v4.is_empty() && self.v6.is_empty()
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.has_range(address, address)
    }

    /// Whether it has all addresses of the prefix.
    pub(crate) fn contains_all(&self, net: &IpNet) -> bool {
        self.has_range(net.network(), net.broadcast())
    }

    /// Whether it has an address of the prefix.
    pub(crate) fn overlaps(&self, net: &IpNet) -> bool {
        self.has_range(net.broadcast(), net.network())
    }

    /// Whether one range starts at or before the one address, and ends at or after the other of the same family.
    fn has_range(&self, start: IpAddr, end: IpAddr) -> bool {
        let bits = |address| match address {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => address.to_bits(),
        };
        let (ranges, start, end) = (if start.is_ipv4() { &self.v4 } else { &self.v6 }, bits(start), bits(end));
        ranges.get(ranges.partition_point(|(_, last)| *last < end)).is_some_and(|(first, _)| *first <= start)
    }

    /// How many ranges it has.
    pub(crate) fn len(&self) -> usize {
        self.v4.len() + self.v6.len()
    }

    /// First and last addresses, IPv4 first.
    pub fn ends(&self) -> Vec<(IpAddr, IpAddr)> {
        self.each_range().collect()
    }

    pub(crate) fn each_range(&self) -> impl Iterator<Item = (IpAddr, IpAddr)> {
        let v4 = |bits: u128| IpAddr::V4(Ipv4Addr::from_bits(bits as u32));
        let v6 = |bits: u128| IpAddr::V6(Ipv6Addr::from_bits(bits));
        let first = self.v4.iter().map(move |(first, last)| (v4(*first), v4(*last)));
        first.chain(self.v6.iter().map(move |(first, last)| (v6(*first), v6(*last))))
    }

    /// The smallest list of prefixes that covers exactly these addresses.
    pub fn prefixes(&self) -> Vec<IpNet> {
        self.each_prefix().collect()
    }

    pub(crate) fn each_prefix(&self) -> impl Iterator<Item = IpNet> {
        let subnets = self.each_range().filter_map(|ends| match ends {
            (IpAddr::V4(first), IpAddr::V4(last)) => Some(IpSubnets::from(Ipv4Subnets::new(first, last, 0))),
            (IpAddr::V6(first), IpAddr::V6(last)) => Some(IpSubnets::from(Ipv6Subnets::new(first, last, 0))),
            _ => None,
        });
        subnets.flatten()
    }
}

/// A set that is changed many times. A change costs what it adds or removes, not what the set has.
#[derive(Default)]
pub(crate) struct RangesBuilder([BTreeMap<u128, u128>; 2]);

impl RangesBuilder {
    pub fn add(&mut self, ranges: &Ranges) {
        self.remove(ranges);
        self.0[0].extend(ranges.v4.iter().copied());
        self.0[1].extend(ranges.v6.iter().copied());
    }

    pub fn remove(&mut self, ranges: &Ranges) {
        for (own, holes) in self.0.iter_mut().zip([&ranges.v4, &ranges.v6]) {
            for &(first, last) in holes {
                while let Some((&from, &to)) = own.range(..=last).next_back().filter(|(_, to)| **to >= first) {
                    own.remove(&from);
                    own.extend((from < first).then(|| (from, first - 1)));
                    own.extend((to > last).then(|| (last + 1, to)));
                }
            }
        }
    }

    pub fn finish(self) -> Ranges {
        let [v4, v6] = self.0.map(|ranges| joined(ranges.into_iter().collect()));
        Ranges { v4, v6 }
    }
}

fn joined(mut ranges: Vec<(u128, u128)>) -> Vec<(u128, u128)> {
    ranges.sort_unstable();
    let mut joined: Vec<(u128, u128)> = Vec::with_capacity(ranges.len());
    for (first, last) in ranges {
        match joined.last_mut() {
            Some(before) if first <= before.1.saturating_add(1) => before.1 = before.1.max(last),
            _ => joined.push((first, last)),
        }
    }
    joined
}

fn cut(ranges: &[(u128, u128)], holes: &[(u128, u128)]) -> Vec<(u128, u128)> {
    let mut left = Vec::new();
    for &(first, last) in ranges {
        let mut next = Some(first);
        let later = &holes[holes.partition_point(|(_, to)| *to < first)..];
        for &(from, to) in later.iter().take_while(|(from, _)| *from <= last) {
            left.extend(next.filter(|next| *next < from).map(|next| (next, from - 1)));
            next = to.checked_add(1);
        }
        left.extend(next.filter(|next| *next <= last).map(|next| (next, last)));
    }
    left
}

/// Whether two prefixes share an address.
pub(crate) fn overlap(a: &IpNet, b: &IpNet) -> bool {
    a.contains(b) || b.contains(a)
}

/// The public internet as `autogroup:internet` means it: all but private, tailnet and link-local addresses.
pub fn internet() -> Ranges {
    INTERNET.clone()
}

pub(crate) static INTERNET: LazyLock<Ranges> = LazyLock::new(|| {
    let net = |text: &str| text.parse::<IpNet>().expect("a prefix");
    let private = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "169.254.0.0/16", "100.64.0.0/10"];
    Ranges::of(&[net("0.0.0.0/0"), net("2000::/3")]).without(&Ranges::of(&private.map(net)))
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_internet_is_what_captures_say() {
        let shown: Vec<String> = internet().ends().iter().map(|(first, last)| format!("{first}-{last}")).collect();
        assert_eq!(
            shown,
            [
                "0.0.0.0-9.255.255.255",
                "11.0.0.0-100.63.255.255",
                "100.128.0.0-169.253.255.255",
                "169.255.0.0-172.15.255.255",
                "172.32.0.0-192.167.255.255",
                "192.169.0.0-255.255.255.255",
                "2000::-3fff:ffff:ffff:ffff:ffff:ffff:ffff:ffff",
            ]
        );
    }

    #[test]
    fn sets_are_joined_and_cut() {
        let nets = |words: &[&str]| Ranges::of(&words.iter().map(|word| word.parse().unwrap()).collect::<Vec<_>>());
        assert_eq!(nets(&["10.0.0.0/9", "10.128.0.0/9"]), nets(&["10.0.0.0/8"]));
        let cut = nets(&["10.0.0.0/8", "fd00::/64"]).without(&nets(&["10.64.0.0/10"]));
        assert_eq!(cut, nets(&["10.0.0.0/10", "10.128.0.0/9", "fd00::/64"]));
        assert_eq!(cut.prefixes().len(), 3);
        assert_eq!(nets(&["::/0"]).without(&nets(&["::/1"])), nets(&["8000::/1"]));
        assert!(nets(&["::/0"]).without(&nets(&["::/0"])).is_empty());
        let ends = nets(&["10.0.0.0/32", "10.0.0.3/32"]);
        assert_eq!(nets(&["10.0.0.0/30"]).without(&ends), nets(&["10.0.0.1/32", "10.0.0.2/32"]));
        assert_eq!(cut.both(&nets(&["10.0.0.0/9", "11.0.0.0/8"])), nets(&["10.0.0.0/10"]));
    }

    #[test]
    fn a_builder_agrees_with_joining_and_cutting() {
        for seed in test_support::seeds(200) {
            let (mut builder, mut expected) = (RangesBuilder::default(), Ranges::default());
            let mut bits = seed;
            for _ in 0..12 {
                bits = bits.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let [kind, one, other, ..] = bits.to_be_bytes();
                let address = |last: u8| IpAddr::from([10, 0, 0, last % 32]);
                let (one, other) = (address(one), address(other));
                let operand = Ranges::between(one.min(other), one.max(other)).unwrap();
                if kind % 2 == 0 {
                    builder.add(&operand);
                    expected = expected.with(&[operand]);
                } else {
                    builder.remove(&operand);
                    expected = expected.without(&operand);
                }
            }
            assert_eq!(builder.finish(), expected, "seed {seed}");
        }
    }

    #[test]
    fn words_of_filters_are_read() {
        let contains = |word: &str| Ranges::of_words(&[word.to_owned()]).contains("100.64.0.9".parse().unwrap());
        for word in ["*", "100.64.0.9", "100.64.0.0/10", "100.64.0.0-100.64.0.9"] {
            assert!(contains(word), "{word}");
        }
        for word in ["100.64.0.1", "10.0.0.0/8", "100.64.0.10-100.64.0.11", "fd7a::/16", "fd7a::1-fd7a::9", "x"] {
            assert!(!contains(word), "{word}");
        }
    }
}
