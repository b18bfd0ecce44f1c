//! The addresses that nodes and services had. Rules and DNS records may still name them, so they are reused last.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use crate::{Feature, indexes::AddressPair, model::Revision, state::State};

/// Of both families. Ephemeral nodes have as many again, so that jobs do not displace the address of a server.
const FREED_ADDRESSES_MAX: usize = 8_192;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FreedAddress {
    pub at: Revision,
    pub ephemeral: bool,
}

impl State {
    pub(crate) fn record_freed(&mut self, old: AddressPair, new: AddressPair, ephemeral: bool) {
        if old == new || !self.has(Feature::FreedAddressesLast) {
            return;
        }
        let freed =
            [old.0.filter(|_| old.0 != new.0).map(IpAddr::from), old.1.filter(|_| old.1 != new.1).map(IpAddr::from)];
        let (at, table, indexes) = (self.revision(), &mut self.tables.freed_addresses, &mut self.indexes.freed_by_age);
        for address in freed.into_iter().flatten().map(IpNet::from) {
            if let Some(earlier) = table.insert(address, FreedAddress { at, ephemeral }) {
                indexes[usize::from(earlier.ephemeral)].remove(&(earlier.at, address));
            }
            let index = &mut indexes[usize::from(ephemeral)];
            index.insert((at, address));
            if index.len() > FREED_ADDRESSES_MAX
                && let Some((_, oldest)) = index.remove_min()
            {
                table.remove(&oldest);
            }
        }
    }

    pub(crate) fn was_freed(&self, address: IpAddr) -> bool {
        self.tables.freed_addresses.contains_key(&IpNet::from(address))
    }

    pub(crate) fn highest_freed(&self, low: IpAddr, high: IpAddr) -> Option<IpAddr> {
        self.tables.freed_addresses.range(IpNet::from(low)..=IpNet::from(high)).next_back().map(|(net, _)| net.addr())
    }

    pub(crate) fn first_freed(&self, fits: impl Fn(IpAddr) -> bool) -> Option<IpAddr> {
        let oldest =
            self.indexes.freed_by_age.iter().filter_map(|index| index.iter().find(|(_, net)| fits(net.addr())));
        oldest.min().map(|(_, net)| net.addr())
    }
}
