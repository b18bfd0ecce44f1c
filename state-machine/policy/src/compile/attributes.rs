//! Node attributes from `nodeAttrs`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use super::{bit_set::BitSet, classes::ClassKey, filter::Capabilities, indexed::IndexedDocument};
use crate::attribute_effects::{DISABLE_HYBRID_HANDSHAKES, DISABLE_IPV4, RANDOMIZE_CLIENT_PORT};

/// Classes that the same entries apply to share their attributes.
#[derive(Debug, Default)]
pub(crate) struct AttributeCache(Mutex<BTreeMap<BitSet, Weak<Capabilities>>>);

/// The indexes of the entries that apply to a class.
pub(crate) fn entries_of(program: &IndexedDocument, role: &ClassKey) -> BitSet {
    let entries = program.attributes.iter().enumerate();
    entries
        .filter(|(_, code)| code.everybody || code.targets.intersects(&role.words))
        .map(|(number, _)| number)
        .collect()
}

/// The attributes of all nodes of a class: attribute → values, mostly none.
pub(crate) fn of_role(program: &IndexedDocument, role: &ClassKey) -> Arc<Capabilities> {
    let entries = entries_of(program, role);
    let mut cache = program.attribute_cache.0.lock().unwrap_or_else(PoisonError::into_inner);
    cache.get(&entries).and_then(Weak::upgrade).unwrap_or_else(|| {
        let attributes = Arc::new(merge(program, &entries));
        cache.insert(entries, Arc::downgrade(&attributes));
        attributes
    })
}

fn merge(program: &IndexedDocument, entries: &BitSet) -> Capabilities {
    let mut attributes = Capabilities::new();
    for (number, entry) in program.document.node_attributes.iter().enumerate() {
        // A client reads it only from its peer's entry, and two nodes that disagree cannot connect.
        if entry.attributes.iter().any(|name| name == DISABLE_HYBRID_HANDSHAKES) {
            attributes.entry(DISABLE_HYBRID_HANDSHAKES.to_owned()).or_default();
        }
        if entries.contains(number) {
            for attribute in &entry.attributes {
                attributes.entry(attribute.clone()).or_default();
            }
            for (name, values) in &entry.app {
                attributes.entry(name.clone()).or_default().extend(values.iter().cloned());
            }
        }
    }
    if program.document.randomize_client_port {
        attributes.entry(RANDOMIZE_CLIENT_PORT.to_owned()).or_default();
    }
    if program.document.disable_ipv4 {
        attributes.entry(DISABLE_IPV4.to_owned()).or_default();
    }
    attributes
}
