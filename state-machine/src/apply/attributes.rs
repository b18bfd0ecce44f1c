//! Custom posture attributes of nodes.

use super::{check_text, invalid, not_found};
use crate::{
    model::*,
    outcome::{CommandResult, ObjectKind, Refusal},
    reason,
    state::State,
};

pub(crate) const ATTRIBUTES_MAX: usize = 100;
const COMMENT_BYTES_MAX: usize = 1_024;

impl State {
    /// Replaces the value, the expiry and the comment.
    pub(super) fn set_node_attribute(&mut self, id: NodeId, name: String, attribute: CustomAttribute) -> CommandResult {
        let node = self.known_node(id)?;
        check_attribute(&name, &attribute)?;
        if let Some(expiry) = attribute.expiry.filter(|expiry| *expiry <= self.now()) {
            let why = reason::attribute_expired(expiry);
            return Err(invalid(ObjectKind::Attribute, why));
        }
        let mut next = node.clone();
        next.attributes.insert(name, attribute);
        check_count(&next)?;
        self.replace_node(&node, next)
    }

    pub(super) fn delete_node_attribute(&mut self, id: NodeId, name: &str) -> CommandResult {
        let node = self.known_node(id)?;
        let mut next = node.clone();
        let missing = || not_found(ObjectKind::Attribute, &name[..name.floor_char_boundary(255)]);
        next.attributes.remove(name).ok_or_else(missing)?;
        self.replace_node(&node, next)
    }

    pub(super) fn expire_attributes(&mut self, id: NodeId) {
        let (Ok(mut node), now) = (self.known_node(id), self.now()) else { return };
        node.attributes.retain(|_, attribute| attribute.expiry.is_none_or(|expiry| expiry > now));
        self.put_node(node);
    }
}

/// For an imported node.
pub(super) fn check_attributes(node: &Node) -> Result<(), Refusal> {
    check_count(node)?;
    node.attributes.iter().try_for_each(|(name, attribute)| check_attribute(name, attribute))
}

fn check_attribute(name: &str, attribute: &CustomAttribute) -> Result<(), Refusal> {
    ::policy::check_attribute(name, &attribute.value)
        .map_err(|why| invalid(ObjectKind::Attribute, reason::attribute_syntax(why)))?;
    check_text(ObjectKind::Attribute, "comment", &attribute.comment, COMMENT_BYTES_MAX)
}

fn check_count(node: &Node) -> Result<(), Refusal> {
    if node.attributes.len() > ATTRIBUTES_MAX {
        let why = reason::too_many_attributes(ATTRIBUTES_MAX);
        return Err(invalid(ObjectKind::Attribute, why));
    }
    Ok(())
}
