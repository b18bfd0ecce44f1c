//! Addresses of nodes and ranges of users that an administrator sets. An address always has one owner.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::IpNet;

use super::{changed, invalid, not_found};
use crate::{
    Reason,
    allocate::{AddressPools, ChosenAddresses},
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    reason,
    state::State,
};

/// The maximum number of ranges per user.
const RANGES_MAX: usize = 16;

impl State {
    /// Sets the addresses of a node. They may lie in the range of another user: the administrator decides.
    pub(super) fn set_node_addresses(
        &mut self,
        id: NodeId,
        ipv4: Option<Ipv4Addr>,
        ipv6: Option<Ipv6Addr>,
    ) -> CommandResult {
        let node = self.known_node(id)?;
        if ipv4.is_none() && ipv6.is_none() {
            return Err(invalid(ObjectKind::Node, reason::no_address_given(id)));
        }
        if let Some(address) = ipv4.filter(|address| node.ipv4 != Some(*address)) {
            self.check_address_is_free(address.into())?;
        }
        if let Some(address) = ipv6.filter(|address| node.ipv6 != Some(*address)) {
            self.check_address_is_free(address.into())?;
        }
        let chosen = Node { ipv4: ipv4.or(node.ipv4), ipv6: ipv6.or(node.ipv6), ..node.clone() };
        self.replace_node(&node, chosen)
    }

    /// Refuses an address that a service has.
    pub(super) fn check_not_of_service(&self, address: IpAddr) -> Result<(), Refusal> {
        let Some(AddressOwner::Service(id)) = self.address_owner(address) else { return Ok(()) };
        let service = self.service_by_id(id).map(|service| service.name.clone()).unwrap_or_default();
        Err(Refusal::AddressOfService { address: address.to_string(), service })
    }

    pub(super) fn check_address_has_no_owner(&self, address: IpAddr) -> Result<(), Refusal> {
        if let Some(AddressOwner::Node(node)) = self.address_owner(address) {
            return Err(Refusal::AddressTaken { address: address.to_string(), node });
        }
        self.check_not_of_service(address)
    }

    /// Whether a node or service that does not have the address may choose it.
    pub(super) fn check_address_is_free(&self, address: IpAddr) -> Result<(), Refusal> {
        self.check_address_has_no_owner(address)?;
        let unfit = |why: Reason| Err(Refusal::AddressRejected { address: address.to_string(), reason: why });
        if let IpAddr::V4(address) = address
            && let Some(service) = self.service_reserving(address)
        {
            return unfit(reason::address_of_cloud_service(service));
        }
        if let Some(range) = self.reserved_via_range().filter(|range| range.contains(&address)) {
            return unfit(reason::address_in_via_range(range));
        }
        let (prefix, free) = match address {
            IpAddr::V4(one) => {
                (self.settings().prefix_v4.map(IpNet::from), self.indexes.free_ipv4.has(one.to_bits().into()))
            }
            IpAddr::V6(one) => (self.settings().prefix_v6.map(IpNet::from), self.indexes.free_ipv6.has(one.to_bits())),
        };
        match prefix {
            None => unfit(reason::no_prefix_of_family()),
            Some(prefix) if !prefix.contains(&address) => unfit(reason::outside_prefix(prefix)),
            Some(_) if !free => unfit(reason::address_reserved()),
            Some(_) => Ok(()),
        }
    }

    /// Gives every node and service the addresses that the prefixes require, and removes those of families without a
    /// prefix.
    pub(super) fn backfill_addresses(&mut self, seed: u64) -> CommandResult {
        // On a copy of the state, because the prefix may turn out to be too small.
        let mut draft = self.clone();
        let families = (self.settings().prefix_v4.is_some(), self.settings().prefix_v6.is_some());
        let mut count = 0;
        for node in self.nodes().values().filter(|node| (node.ipv4.is_some(), node.ipv6.is_some()) != families) {
            let (pools, kept) =
                (draft.reach_of(node.user, &node.tags), ChosenAddresses { ipv4: node.ipv4, ipv6: node.ipv6 });
            let ChosenAddresses { ipv4, ipv6 } =
                draft.complete_addresses(kept, &pools, seed.wrapping_add(node.id.0))?;
            draft.put_node(Node { ipv4, ipv6, ..(**node).clone() });
            count += 1;
        }
        for service in self.services().values().filter(|it| (it.ipv4.is_some(), it.ipv6.is_some()) != families) {
            let pools = draft.reach_of(None, &service.tags.iter().cloned().collect());
            let kept = ChosenAddresses { ipv4: service.ipv4, ipv6: service.ipv6 };
            let ChosenAddresses { ipv4, ipv6 } =
                draft.complete_addresses(kept, &pools, seed.wrapping_sub(service.id.0))?;
            draft.put_service(Service { ipv4, ipv6, ..(**service).clone() });
            count += 1;
        }
        *self = draft;
        changed(count)
    }

    /// One address of each family that the tailnet has: the kept one, or a free one. The caller must store them.
    pub(super) fn complete_addresses(
        &mut self,
        kept: ChosenAddresses,
        pools: &AddressPools,
        seed: u64,
    ) -> Result<ChosenAddresses, Refusal> {
        let chosen = ChosenAddresses {
            ipv4: if kept.ipv4.is_none() { self.choose_ipv4(pools, seed)? } else { None },
            ipv6: if kept.ipv6.is_none() { self.choose_ipv6(pools, seed)? } else { None },
        };
        self.addresses_given(chosen, pools);
        Ok(ChosenAddresses {
            ipv4: kept.ipv4.filter(|_| self.settings().prefix_v4.is_some()).or(chosen.ipv4),
            ipv6: kept.ipv6.filter(|_| self.settings().prefix_v6.is_some()).or(chosen.ipv6),
        })
    }

    /// Replaces the whole list. Existing nodes keep their addresses.
    pub(super) fn set_user_ranges(&mut self, id: UserId, ranges: BTreeSet<IpNet>) -> CommandResult {
        let user = self.user(id).cloned().ok_or_else(|| not_found(ObjectKind::User, id))?;
        let ranges: BTreeSet<IpNet> = ranges.iter().map(IpNet::trunc).collect();
        if ranges.len() > RANGES_MAX {
            return Err(invalid(ObjectKind::User, reason::too_many_ranges(ranges.len(), RANGES_MAX)));
        }
        for range in &ranges {
            let prefix = match range {
                IpNet::V4(_) => self.settings().prefix_v4.map(IpNet::from),
                IpNet::V6(_) => self.settings().prefix_v6.map(IpNet::from),
            };
            let why = match prefix {
                Some(prefix) if prefix.contains(range) => continue,
                Some(prefix) => reason::outside_prefix(prefix),
                None => reason::no_prefix_of_family(),
            };
            return Err(Refusal::AddressRejected { address: range.to_string(), reason: why });
        }
        if user.ranges == ranges {
            return Ok(Outcome::Unchanged);
        }
        self.put_user(User { ranges, ..(*user).clone() });
        Ok(Outcome::User(id))
    }
}
