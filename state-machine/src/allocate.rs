//! Chooses the address of a new node or service.
//!
//! Sequential: the lowest address that was not given since the last wrap, so that an address is not reused while it is
//! still known for its last node. Random: from the seed in the registration, because apply must be deterministic. Both
//! search the free ranges of the prefix in O(log n).
//!
//! Addresses come from a user's ranges, or from the pools of the policy (`ipPool`). Nodes of others use these ranges
//! only when everything else is full.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::{free_ranges::FreeRanges, model::*, mutants, outcome::Refusal, state::State};

/// The ranges that contain every prefix for tailnet addresses; clients accept no others.
pub(crate) const CGNAT: &str = "100.64.0.0/10";
pub(crate) const ULA: &str = "fd7a:115c:a1e0::/48";

/// Clients answer DNS at 100.100.100.100; ChromeOS uses 100.115.92.0/23.
const RESERVED_V4: [(u128, u128); 2] = [
    (Ipv4Addr::new(100, 100, 100, 100).to_bits() as u128, Ipv4Addr::new(100, 100, 100, 100).to_bits() as u128),
    (Ipv4Addr::new(100, 115, 92, 0).to_bits() as u128, Ipv4Addr::new(100, 115, 93, 255).to_bits() as u128),
];

/// Further ranges that Tailscale reserves ("Reserved IP addresses" in its documentation). Used only when nothing else
/// is free, because a prefix may lie in them.
const TAILSCALE_RESERVED_V4: [[u8; 4]; 2] = [[100, 100, 0, 0], [100, 100, 100, 0]];

/// Alibaba Cloud's internal services, which every machine there uses. A node with such an address would get the
/// queries that its peers send to them.
const CLOUD_SERVICES: [(&str, &[[u8; 4]]); 4] = [
    ("Alibaba Cloud's DNS resolvers", &[[100, 100, 2, 136], [100, 100, 2, 138]]),
    ("Alibaba Cloud's package mirrors", &[[100, 100, 2, 148], [100, 100, 2, 158]]),
    ("Alibaba Cloud's metadata service", &[[100, 100, 100, 200]]),
    (
        "Alibaba Cloud's time servers",
        &[
            [100, 100, 3, 1],
            [100, 100, 3, 2],
            [100, 100, 3, 3],
            [100, 100, 5, 1],
            [100, 100, 5, 2],
            [100, 100, 5, 3],
            [100, 100, 61, 88],
        ],
    ),
];

/// Alibaba Cloud has more services here, at addresses that differ by region. Used only when nothing else is free, or
/// when a range or pool lies in it.
const CLOUD_SERVICE_RANGE: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 100, 0, 0), 16);

fn cloud_service_at(address: Ipv4Addr) -> Option<&'static str> {
    CLOUD_SERVICES.iter().find(|(_, addresses)| addresses.contains(&address.octets())).map(|(name, _)| *name)
}

impl Node {
    /// The service of a cloud provider that has the same address. The node got it by an import, or before level 7.
    pub fn conflicting_cloud_service(&self) -> Option<&'static str> {
        cloud_service_at(self.ipv4?)
    }
}

/// The IPv6 counterpart of 100.100.100.100.
const RESERVED_V6: [(u128, u128); 1] = {
    let dns = Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0, 0, 0, 0, 0x53).to_bits();
    [(dns, dns)]
};

/// Addresses behind 4via6 subnet routers (`tsaddr.TailscaleViaRange`). Postures do not restrict them as sources.
const VIA_RANGE: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0xfd7a, 0x115c, 0xa1e0, 0xb1a, 0, 0, 0, 0), 64);

/// The usable addresses of a prefix: without the network and broadcast address and those reserved by clients.
pub(crate) fn free_in_v4(prefix: Ipv4Net) -> FreeRanges {
    let (network, broadcast) = (u128::from(prefix.network().to_bits()), u128::from(prefix.broadcast().to_bits()));
    match broadcast.saturating_sub(network) {
        0 | 1 => FreeRanges::default(),
        _ => FreeRanges::new(network + 1, broadcast - 1, &RESERVED_V4),
    }
}

/// The same for IPv6.
pub(crate) fn free_in_v6(prefix: Ipv6Net) -> FreeRanges {
    let (network, last) = (prefix.network().to_bits(), prefix.broadcast().to_bits());
    match last.saturating_sub(network) {
        0 | 1 => FreeRanges::default(),
        _ => FreeRanges::new(network + 1, last - 1, &RESERVED_V6),
    }
}

/// Addresses chosen for a node, but not assigned yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ChosenAddresses {
    pub ipv4: Option<Ipv4Addr>,
    pub ipv6: Option<Ipv6Addr>,
}

/// The sources of addresses for an owner's nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct AddressPools {
    /// Tried in order; empty: the whole prefix.
    pub own: Vec<IpNet>,
    /// Ranges of others, used last.
    kept: Vec<IpNet>,
}

/// First and last address, both included.
type AddressRange = (u128, u128);

impl AddressPools {
    fn spans(nets: &[IpNet], ipv4: bool) -> Vec<AddressRange> {
        let span = |net: &IpNet| match net {
            IpNet::V4(net) if ipv4 => Some((net.network().to_bits().into(), net.broadcast().to_bits().into())),
            IpNet::V6(net) if !ipv4 => Some((net.network().to_bits(), net.broadcast().to_bits())),
            _ => None,
        };
        nets.iter().filter_map(span).collect()
    }

    fn own_text(&self, ipv4: bool) -> String {
        let family = self.own.iter().filter(|net| matches!(net, IpNet::V4(_)) == ipv4);
        family.map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

impl State {
    /// The service of a cloud provider because of which no node gets this address.
    pub(crate) fn service_reserving(&self, address: Ipv4Addr) -> Option<&'static str> {
        cloud_service_at(address).filter(|_| self.has(crate::Feature::CloudServiceAddresses))
    }

    /// The range of 4via6 routes, if no node or service gets an address in it.
    pub(crate) fn reserved_via_range(&self) -> Option<IpNet> {
        self.has(crate::Feature::ViaRangeReserved).then_some(VIA_RANGE.into())
    }

    /// For a node of this owner.
    pub(crate) fn reach_of(&self, user: Option<UserId>, tags: &BTreeSet<String>) -> AddressPools {
        let owner = user.filter(|_| tags.is_empty()).and_then(|user| self.user(user));
        let mut own: Vec<IpNet> = owner.map(|user| user.ranges.iter().copied().collect()).unwrap_or_default();
        let policy = self.policy_in_force();
        if let Some(policy) = policy.filter(|_| own.is_empty()) {
            let tags: Vec<String> = tags.iter().cloned().collect();
            let user = owner.map(|user| self.inventory_user(user));
            own = policy.pools_of(&tags, user.as_ref());
        }
        let others = self.indexes.users_with_ranges.keys().filter_map(|user| self.user(*user));
        let mut kept: Vec<IpNet> = others.flat_map(|user| user.ranges.iter().copied()).collect();
        kept.extend(policy.into_iter().flat_map(|policy| policy.pools()));
        if self.has(crate::Feature::ReservedAddresses) {
            kept.extend(TAILSCALE_RESERVED_V4.map(|first| IpNet::V4(Ipv4Net::new_assert(first.into(), 24))));
        }
        AddressPools { own, kept: disjoint(&kept) }
    }

    /// Chooses one address of each family that the tailnet has. Changes nothing.
    pub(crate) fn choose_addresses(&self, reach: &AddressPools, seed: u64) -> Result<ChosenAddresses, Refusal> {
        Ok(ChosenAddresses { ipv4: self.choose_ipv4(reach, seed)?, ipv6: self.choose_ipv6(reach, seed)? })
    }

    /// Stores where the sequential search continues. Call it after the node is stored.
    pub(crate) fn addresses_given(&mut self, chosen: ChosenAddresses, reach: &AddressPools) {
        if self.settings().allocation != AddressAllocation::Sequential {
            return;
        }
        let from_all = |ipv4| AddressPools::spans(&reach.own, ipv4).is_empty();
        let facts = self.cluster_mut();
        facts.last_ipv4 = chosen.ipv4.filter(|_| from_all(true)).or(facts.last_ipv4);
        facts.last_ipv6 = chosen.ipv6.filter(|_| from_all(false)).or(facts.last_ipv6);
    }

    pub(crate) fn choose_ipv4(&self, reach: &AddressPools, seed: u64) -> Result<Option<Ipv4Addr>, Refusal> {
        let Some(prefix) = self.settings().prefix_v4 else { return Ok(None) };
        let free = &self.indexes.free_ipv4;
        let last = self.tables.cluster.last_ipv4.map(|address| address.to_bits().into());
        let mut start = self.start_of_search(free, last, seed);
        if mutants::is_active("hash-order") {
            start += mutants::hash_order(4);
        }
        if mutants::is_active("address-given-twice")
            && seed.is_multiple_of(4)
            && let Some(address) = self.nodes().values().find_map(|node| node.ipv4)
        {
            return Ok(Some(address));
        }
        if mutants::is_active("service-address-given-twice")
            && seed.is_multiple_of(4)
            && let Some(address) = self.services().values().find_map(|service| service.ipv4)
        {
            return Ok(Some(address));
        }
        // Addresses that end in .0 are valid, but old devices take them for the address of a network.
        let found = self.search(free, start, reach, true, seed, |address| address & 0xff != 0);
        let found = found.ok_or_else(|| exhausted(reach, true, prefix.to_string()))?;
        Ok(Some(Ipv4Addr::from_bits(found as u32)))
    }

    pub(crate) fn choose_ipv6(&self, reach: &AddressPools, seed: u64) -> Result<Option<Ipv6Addr>, Refusal> {
        let Some(prefix) = self.settings().prefix_v6 else { return Ok(None) };
        let free = &self.indexes.free_ipv6;
        let last = self.tables.cluster.last_ipv6.map(Ipv6Addr::to_bits);
        let start = self.start_of_search(free, last, seed);
        let found = self.search(free, start, reach, false, seed, |_| true);
        let found = found.ok_or_else(|| exhausted(reach, false, prefix.to_string()))?;
        Ok(Some(Ipv6Addr::from_bits(found)))
    }

    /// In the owner's ranges the lowest free address, or one by the seed; otherwise from `start` on, first outside the
    /// ranges of others.
    fn search(
        &self,
        free: &FreeRanges,
        start: u128,
        reach: &AddressPools,
        ipv4: bool,
        seed: u64,
        fits: impl Fn(u128) -> bool + Copy,
    ) -> Option<u128> {
        let own = AddressPools::spans(&reach.own, ipv4);
        let is_allowed = |address: u128| !ipv4 || self.service_reserving(Ipv4Addr::from_bits(address as u32)).is_none();
        let via = Vec::from_iter(self.reserved_via_range().filter(|_| !ipv4));
        if own.is_empty() {
            let outside = |nets: &[IpNet]| {
                let leave_out = AddressPools::spans(&disjoint(&[nets, &via].concat()), ipv4);
                let usable = |address| fits(address) && is_allowed(address);
                let is_outside = |address| !leave_out.iter().any(|(low, high)| (*low..=*high).contains(&address));
                first_free_address(free, start, &leave_out, |address| {
                    usable(address) && !self.was_freed(address_of(address, ipv4))
                })
                .or_else(|| self.longest_free(free, ipv4, |address| usable(address) && is_outside(address)))
            };
            let avoids_cloud = ipv4 && self.has(crate::Feature::CloudServiceAddresses);
            let with_cloud = avoids_cloud.then(|| disjoint(&[&reach.kept[..], &[CLOUD_SERVICE_RANGE.into()]].concat()));
            return with_cloud
                .and_then(|nets| outside(&nets))
                .or_else(|| outside(&reach.kept))
                .or_else(|| outside(&[]));
        }
        // A range of a single address is used as it is, also when it ends in .0. The first address of an IPv6 network
        // belongs to its routers (RFC 4291, 2.6.1).
        let usable = |(low, high): AddressRange, address| {
            (low..=high).contains(&address)
                && is_allowed(address)
                && (low == high || (fits(address) && (ipv4 || address != low)))
        };
        let unused = own.iter().find_map(|&(low, high)| {
            let start = match self.settings().allocation {
                // Continues through a pool that has more addresses than are remembered.
                AddressAllocation::Sequential => {
                    self.highest_freed(address_of(low, ipv4), address_of(high, ipv4)).map_or(low, bits_of)
                }
                AddressAllocation::Random => low + mix_seed(seed) % (high - low).saturating_add(1),
            };
            let mut rest = vec![(0, low.saturating_sub(1)), (high.saturating_add(1), u128::MAX)];
            let within = AddressPools::spans(&via, ipv4).into_iter().map(|via| (via.0.max(low), via.1.min(high)));
            rest.splice(1..1, within.filter(|(first, last)| first <= last));
            first_free_address(free, start, &rest, |address| {
                usable((low, high), address) && !self.was_freed(address_of(address, ipv4))
            })
        });
        let is_via = |address| via.iter().any(|range| range.contains(&address_of(address, ipv4)));
        unused.or_else(|| {
            self.longest_free(free, ipv4, |address| own.iter().any(|range| usable(*range, address)) && !is_via(address))
        })
    }

    fn longest_free(&self, free: &FreeRanges, ipv4: bool, fits: impl Fn(u128) -> bool) -> Option<u128> {
        self.first_freed(|address| address.is_ipv4() == ipv4 && free.has(bits_of(address)) && fits(bits_of(address)))
            .map(bits_of)
    }

    /// The prefixes, pools and ranges of users that have at most a tenth of their addresses left, with that number.
    pub fn nearly_full_pools(&self) -> Vec<(String, u128)> {
        let prefixes = [self.settings().prefix_v4.map(IpNet::from), self.settings().prefix_v6.map(IpNet::from)];
        let of_users = self.indexes.users_with_ranges.keys().filter_map(|id| self.user(*id));
        let mut pools = BTreeSet::from([Vec::from_iter(prefixes.into_iter().flatten())]);
        pools.extend(of_users.map(|user| Vec::from_iter(user.ranges.iter().copied())));
        pools.extend(self.policy_in_force().into_iter().flat_map(|policy| policy.pools()).map(|pool| vec![pool]));
        let usage = |own: &[IpNet], ipv4| {
            let (spans, free) = (
                AddressPools::spans(&disjoint(own), ipv4),
                if ipv4 { &self.indexes.free_ipv4 } else { &self.indexes.free_ipv6 },
            );
            let size: u128 = spans.iter().map(|(low, high)| high - low).sum();
            let left: u128 = spans
                .iter()
                .map(|(low, high)| {
                    free.count(*low, *high) - u128::from(low < high && free.has(*low) && low & 0xff == 0)
                })
                .sum();
            // Single addresses are meant to be taken.
            (size > 0 && left <= size / 10)
                .then(|| (AddressPools { own: own.to_vec(), kept: Vec::new() }.own_text(ipv4), left))
        };
        pools.iter().flat_map(|own| [usage(own, true), usage(own, false)]).flatten().collect()
    }

    fn start_of_search(&self, free: &FreeRanges, last: Option<u128>, seed: u64) -> u128 {
        let Some((low, high)) = free.span() else { return 0 };
        match self.settings().allocation {
            AddressAllocation::Sequential => last.map_or(low, |last| last.saturating_add(1)),
            AddressAllocation::Random => low + mix_seed(seed) % (high - low + 1),
        }
    }
}

fn address_of(bits: u128, ipv4: bool) -> IpAddr {
    if ipv4 { Ipv4Addr::from_bits(bits as u32).into() } else { Ipv6Addr::from_bits(bits).into() }
}

fn bits_of(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The same addresses as sorted prefixes that do not overlap.
fn disjoint(nets: &[IpNet]) -> Vec<IpNet> {
    let mut nets = IpNet::aggregate(&nets.to_vec());
    nets.sort_unstable();
    nets
}

fn exhausted(reach: &AddressPools, ipv4: bool, prefix: String) -> Refusal {
    let own = reach.own_text(ipv4);
    Refusal::AddressesExhausted { prefix: if own.is_empty() { prefix } else { own } }
}

/// The first free and suitable address from `start` upwards, then from the beginning; never one in `leave_out`, which
/// is sorted.
fn first_free_address(
    free: &FreeRanges,
    start: u128,
    leave_out: &[AddressRange],
    fits: impl Fn(u128) -> bool,
) -> Option<u128> {
    let upwards = |from: u128, to: u128| {
        let mut from = from;
        loop {
            let found = free.at_or_after(from).filter(|found| *found <= to)?;
            let within = leave_out.partition_point(|(_, high)| *high < found);
            from = match leave_out.get(within) {
                Some((low, high)) if *low <= found => high.checked_add(1)?,
                _ if fits(found) => return Some(found),
                _ => found.checked_add(1)?,
            };
        }
    };
    upwards(start, u128::MAX).or_else(|| upwards(free.lowest()?, start))
}

/// Expands a seed to 128 bits (two rounds of splitmix64), so that similar seeds do not lead to adjacent addresses.
pub(crate) fn mix_seed(seed: u64) -> u128 {
    let round = |state: u64| {
        let mut z = state;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    };
    const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
    let (first, second) = (seed.wrapping_add(STEP), seed.wrapping_add(STEP.wrapping_mul(2)));
    u128::from(round(first)) << 64 | u128::from(round(second))
}
