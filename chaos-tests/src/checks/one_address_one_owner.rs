//! An address belongs to one node or service, which keeps its addresses as long as it lives.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use imbl::{OrdMap, ordmap::DiffItem};
use state_machine::{AddressOwner, Node, NodeId, Service};

use super::{Checker, Observation};

type Addresses = (Option<Ipv4Addr>, Option<Ipv6Addr>);

/// Follows the rows of every member, and remembers which addresses every owner was first seen with.
#[derive(Default)]
pub struct OneAddressOneOwner {
    first: BTreeMap<AddressOwner, Addresses>,
    known: BTreeMap<u64, MemberRows>,
}

#[derive(Default)]
struct MemberRows {
    nodes: OrdMap<NodeId, Arc<Node>>,
    services: OrdMap<String, Arc<Service>>,
    owners: BTreeMap<IpAddr, AddressOwner>,
}

/// The rows that a table has lost and gained; a changed row is both.
#[derive(Default)]
struct RowChanges {
    gone: Vec<(AddressOwner, Addresses)>,
    come: Vec<(AddressOwner, Addresses)>,
}

impl RowChanges {
    fn add<K: Ord + Clone, V: PartialEq>(
        &mut self,
        old: &OrdMap<K, Arc<V>>,
        new: &OrdMap<K, Arc<V>>,
        read: impl Fn(&V) -> (AddressOwner, Addresses),
    ) {
        for item in old.diff(new) {
            match item {
                DiffItem::Add(_, row) => self.come.push(read(row)),
                DiffItem::Remove(_, row) => self.gone.push(read(row)),
                DiffItem::Update { old: (_, old), new: (_, new) } => {
                    self.gone.push(read(old));
                    self.come.push(read(new));
                }
            }
        }
    }
}

fn each((ipv4, ipv6): Addresses) -> impl Iterator<Item = IpAddr> {
    ipv4.map(IpAddr::V4).into_iter().chain(ipv6.map(IpAddr::V6))
}

impl Checker for OneAddressOneOwner {
    fn name(&self) -> &'static str {
        "one address, one owner"
    }

    fn watch(&mut self, sight: &Observation<'_>) -> Result<(), String> {
        for (member, state) in sight.states {
            let (known, mut changes) = (self.known.entry(*member).or_default(), RowChanges::default());
            changes.add(&known.nodes, state.nodes(), |it| (AddressOwner::Node(it.id), (it.ipv4, it.ipv6)));
            changes.add(&known.services, state.services(), |it| (AddressOwner::Service(it.id), (it.ipv4, it.ipv6)));
            for address in changes.gone.into_iter().flat_map(|(_, addresses)| each(addresses)) {
                known.owners.remove(&address);
            }
            for (owner, addresses) in changes.come {
                for address in each(addresses) {
                    if let Some(other) = known.owners.insert(address, owner) {
                        return Err(format!("member {member}: {address} belongs to {other:?} and {owner:?}"));
                    }
                }
                let first = self.first.entry(owner).or_insert(addresses);
                if *first != addresses {
                    return Err(format!("{owner:?} had {first:?} and has {addresses:?}"));
                }
            }
            (known.nodes, known.services) = (state.nodes().clone(), state.services().clone());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use state_machine::State;

    use super::*;
    use crate::checks::fixture::{Fixture, create_service, create_user, founded_state, register};

    fn verdict(states: &[&State]) -> Result<(), String> {
        let mut stage = Fixture::default();
        states.iter().zip(1..).for_each(|(state, member)| stage.show(member, state));
        OneAddressOneOwner::default().watch(&stage.sight())
    }

    /// Two histories of one cluster, in each of which the first address has another owner.
    fn with_node_and_with_service() -> (State, State) {
        let mut one = founded_state();
        let user = create_user(&mut one, "anna");
        let mut other = one.clone();
        register(&mut one, user, 1);
        create_service(&mut other, "svc:shop");
        (one, other)
    }

    #[test]
    fn an_address_of_a_node_and_a_service_is_noticed() {
        let (one, other) = with_node_and_with_service();
        verdict(&[&one]).and(verdict(&[&other])).unwrap();
        let both = State::from_rows(one.rows().chain(other.rows())).unwrap();
        assert!(verdict(&[&both]).unwrap_err().contains("belongs to Node(NodeId(1)) and Service(ServiceId(1))"));
    }

    #[test]
    fn an_owner_with_other_addresses_at_another_member_is_noticed() {
        let (mut one, mut other) = with_node_and_with_service();
        create_service(&mut one, "svc:shop");
        assert!(verdict(&[&one, &other]).unwrap_err().starts_with("Service(ServiceId(1)) had"));
        register(&mut other, state_machine::UserId(1), 1);
        assert!(verdict(&[&one, &other]).unwrap_err().starts_with("Node(NodeId(1)) had"));
    }
}
