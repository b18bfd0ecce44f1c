//! Node attributes from `nodeAttrs`.

use super::{classes::ClassKey, filter::Capabilities, indexed::IndexedDocument};
use crate::attribute_effects::{DISABLE_HYBRID_HANDSHAKES, DISABLE_IPV4, RANDOMIZE_CLIENT_PORT};

/// The attributes of all nodes of a class: attribute → values, mostly none.
pub(crate) fn of_role(program: &IndexedDocument, role: &ClassKey) -> Capabilities {
    let mut attributes = Capabilities::new();
    for (code, entry) in program.attributes.iter().zip(&program.document.node_attributes) {
        // A client reads it only from its peer's entry, and two nodes that disagree cannot connect.
        if entry.attributes.iter().any(|name| name == DISABLE_HYBRID_HANDSHAKES) {
            attributes.entry(DISABLE_HYBRID_HANDSHAKES.to_owned()).or_default();
        }
        if code.everybody || code.targets.intersects(&role.words) {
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
