//! Which row a full table drops: one of the source that has the most, so that nobody can displace the rows of others.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
};

/// The rows of the source that has the most, in their order. Of equal sources, the one whose row comes first.
pub(crate) fn of_largest_source<R, S: Ord>(rows: impl IntoIterator<Item = R>, source: impl Fn(&R) -> S) -> Vec<R> {
    let mut by_source: BTreeMap<S, (usize, Vec<R>)> = BTreeMap::new();
    for (position, row) in rows.into_iter().enumerate() {
        by_source.entry(source(&row)).or_insert((position, Vec::new())).1.push(row);
    }
    let largest = by_source.into_values().min_by_key(|(first, rows)| (std::cmp::Reverse(rows.len()), *first));
    largest.map(|(_, rows)| rows).unwrap_or_default()
}

/// Who counts as one source: an IPv4 address, or the IPv6 /64 that one host may use as a whole.
pub fn address_block(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
        ipv4 => ipv4,
    }
}
