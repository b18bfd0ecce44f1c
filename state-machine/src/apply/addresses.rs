//! Addresses of nodes and ranges of users that an administrator sets. An address always belongs to one node.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use ipnet::IpNet;

use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Outcome, Refusal},
    state::State,
};

use super::{invalid, not_found};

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
            return Err(invalid(ObjectKind::Node, format!("no address for node {id} is given")));
        }
        if let Some(address) = ipv4.filter(|address| node.ipv4 != Some(*address)) {
            self.check_choice(id, address.into(), self.node_by_ipv4(address).map(|other| other.id))?;
        }
        if let Some(address) = ipv6.filter(|address| node.ipv6 != Some(*address)) {
            self.check_choice(id, address.into(), self.node_by_ipv6(address).map(|other| other.id))?;
        }
        let chosen = Node { ipv4: ipv4.or(node.ipv4), ipv6: ipv6.or(node.ipv6), ..node.clone() };
        self.replace_node(&node, chosen)
    }

    fn check_choice(&self, id: NodeId, address: IpAddr, owner: Option<NodeId>) -> Result<(), Refusal> {
        if let Some(node) = owner.filter(|owner| *owner != id) {
            return Err(Refusal::AddressTaken { address: address.to_string(), node });
        }
        let unfit = |why: String| Err(Refusal::AddressUnfit { address: address.to_string(), why });
        if let IpAddr::V4(address) = address
            && let Some(service) = self.service_reserving(address)
        {
            return unfit(format!("it is reserved for {service}"));
        }
        let (prefix, free) = match address {
            IpAddr::V4(one) => {
                (self.settings().prefix_v4.map(IpNet::from), self.indexes.free_ipv4.has(one.to_bits().into()))
            }
            IpAddr::V6(one) => (self.settings().prefix_v6.map(IpNet::from), self.indexes.free_ipv6.has(one.to_bits())),
        };
        match prefix {
            None => unfit("the tailnet has no prefix of that family".into()),
            Some(prefix) if !prefix.contains(&address) => unfit(format!("it is outside {prefix}")),
            Some(_) if !free => unfit("clients, or the prefix itself, keep it for themselves".into()),
            Some(_) => Ok(()),
        }
    }

    /// Replaces the whole list. Existing nodes keep their addresses.
    pub(super) fn set_user_ranges(&mut self, id: UserId, ranges: BTreeSet<IpNet>) -> CommandResult {
        let user = self.user(id).cloned().ok_or_else(|| not_found(ObjectKind::User, id))?;
        let ranges: BTreeSet<IpNet> = ranges.iter().map(IpNet::trunc).collect();
        if ranges.len() > RANGES_MAX {
            return Err(invalid(ObjectKind::User, format!("{} ranges; a user has at most {RANGES_MAX}", ranges.len())));
        }
        for range in &ranges {
            let prefix = match range {
                IpNet::V4(_) => self.settings().prefix_v4.map(IpNet::from),
                IpNet::V6(_) => self.settings().prefix_v6.map(IpNet::from),
            };
            let why = match prefix {
                Some(prefix) if prefix.contains(range) => continue,
                Some(prefix) => format!("it is outside {prefix}"),
                None => "the tailnet has no prefix of that family".into(),
            };
            return Err(Refusal::AddressUnfit { address: range.to_string(), why });
        }
        if user.ranges == ranges {
            return Ok(Outcome::Unchanged);
        }
        self.put_user(User { ranges, ..(*user).clone() });
        Ok(Outcome::User(id))
    }
}
