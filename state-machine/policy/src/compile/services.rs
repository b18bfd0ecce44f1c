//! Which classes may use which service.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use super::{
    bit_set::BitSet,
    indexed::{AliasId, Destination, IndexedDocument},
    relations::ClassRelations,
};
use crate::{service::PolicyService, tailnet::Tailnet};

/// The services of each class, computed when first asked for. Valid as long as the relations and the services are.
#[derive(Debug, Default)]
pub(crate) struct ServiceAccess(OnceLock<Clients>);

#[derive(Debug)]
struct Clients {
    /// The classes that may use each service, sorted by its name.
    of_service: Vec<(Arc<PolicyService>, BitSet)>,
    by_class: Vec<OnceLock<Arc<[Arc<PolicyService>]>>>,
}

impl ServiceAccess {
    pub fn of_class(
        &self,
        program: &IndexedDocument,
        table: &ClassRelations,
        tailnet: &Tailnet,
        class: usize,
    ) -> Arc<[Arc<PolicyService>]> {
        if tailnet.services.is_empty() {
            return Arc::default();
        }
        let clients = self.0.get_or_init(|| Clients::new(program, table, tailnet));
        let permitted = clients.of_service.iter().filter(|(_, classes)| classes.contains(class));
        let list = || permitted.map(|(service, _)| service.clone()).collect();
        clients.by_class.get(class).map_or_else(Arc::default, |slot| slot.get_or_init(list).clone())
    }
}

impl Clients {
    /// A router counts as a client if the sources of a rule are behind it: it needs the route.
    fn new(program: &IndexedDocument, table: &ClassRelations, tailnet: &Tailnet) -> Clients {
        let mut of_all = BitSet::default();
        let mut by_word: BTreeMap<AliasId, BitSet> = BTreeMap::new();
        for (rule, relation) in program.rules.iter().zip(&table.rules) {
            // A grant of capabilities alone lets no packet through.
            for target in rule.targets.iter().filter(|_| rule.via.is_none() && !rule.traffic.is_empty()) {
                match &target.what {
                    Destination::Anything => of_all.add(&relation.reaching),
                    Destination::Owners(word) | Destination::Nets(word, _) => {
                        by_word.entry(*word).or_default().add(&relation.reaching);
                    }
                    Destination::Internet | Destination::Own => {}
                }
            }
        }
        let clients = |service: &Arc<PolicyService>| {
            let mut classes = of_all.clone();
            let words = program.words_of_service(service);
            words.iter().filter_map(|word| by_word.get(&word)).for_each(|more| classes.add(more));
            (service.clone(), classes)
        };
        let of_service = tailnet.services.values().map(clients).collect();
        Clients { of_service, by_class: vec![OnceLock::new(); table.sees.len()] }
    }
}

/// Whether a node that is not among `moved` hosts a service that differs between the tailnets.
pub(crate) fn changes_other_hosts(old: &Tailnet, new: &Tailnet, moved: &[u64]) -> bool {
    let differs = |name: &String| old.services.get(name) != new.services.get(name);
    new.nodes.values().any(|node| node.hosts.iter().any(differs) && !moved.contains(&node.id))
}
